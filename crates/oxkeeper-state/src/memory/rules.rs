//! The guard's rules for writes, watches, identities and sessions, as functions without state.
//!
//! They follow the order of `docs/spec/guard.md` 3 and 4. The replica and the watch table keep the
//! accounts. **Add a rule only if it replaces another one.**

use oxkeeper_proto::{ErrorCode, OpCode};

use super::{CONNECTION_BYTES, Level, SESSION_BYTES, Thresholds};
use crate::prepare::Growth;

/// The requests that take nothing from an allowance of log space, apart from deletes.
const FREE: [OpCode; 3] = [OpCode::CloseSession, OpCode::CreateSession, OpCode::Reconfig];
/// The error for a forwarded write of up to this many bytes would take nearly as much log space.
const SMALL_WRITE_BYTES: usize = 2 << 10;
/// A host's share is at least this many allowances.
const HOST_ALLOWANCES: i64 = 8;
/// Every connection may grow by this many bytes, which is enough to log in and to wait for locks.
const MIN_CONNECTION_SHARE: i64 = 4 << 10;
/// However much all connections have grown, each may have this fraction of a session's share.
const CONNECTION_SHARE_DIVISOR: i64 = 64;
/// Every connection may have identities of this many bytes, so that ordinary logins always work.
const FREE_IDENTITY_BYTES: usize = 2 << 10;
/// Every host may have this many new sessions, so that an operator can connect and clean up.
const MIN_HOST_SESSIONS: usize = 32;
/// The code with which clients report a lost connection, and which they therefore all retry.
pub const CONNECTION_LOSS: i32 = -4;

// ---- Writes

/// The levels by which writes and sessions are judged.
#[derive(Clone, Copy, Debug)]
pub struct Levels {
    /// The level of the memory.
    pub memory: Level,
    /// The level of the disks.
    pub disk: Level,
    /// The thresholds for the live bytes of the state: the lower of `limit`, and of those that
    /// follow from the machines of a quorum.
    pub thresholds: Thresholds,
    /// The thresholds of the voter with the smallest own limit.
    pub limit: Thresholds,
    /// The live bytes when `limit` became full. The bound on all allowances counts from there, so
    /// that they also work on a server that has started with too little memory.
    pub full_since: Option<i64>,
}

impl Default for Levels {
    fn default() -> Levels {
        Levels {
            memory: Level::Normal,
            disk: Level::Normal,
            thresholds: Thresholds::NONE,
            limit: Thresholds::NONE,
            full_since: None,
        }
    }
}

impl Levels {
    /// Whether any write can be refused.
    #[inline]
    pub fn are_short(&self) -> bool {
        Level::Short <= self.memory.max(self.disk)
    }
}

/// The resource that a write or a session does not get.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[allow(missing_docs)]
pub enum Resource {
    Memory,
    Disk,
}

/// What happens to a write that does not pass.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Verdict {
    /// The write fails with BadArguments, from which many clients do not recover.
    Refuse(Resource),
    /// The connection is closed, from which all clients recover. Its session is no culprit.
    Close(Resource),
}

/// The accounts of the session that writes.
#[derive(Clone, Copy, Debug)]
pub struct Writer {
    /// Its growth in bytes since the memory became low.
    pub grown: i64,
    /// If the session began while the memory was short, the allowances that its host has used.
    pub host_grown: Option<i64>,
    /// Whether its allowance of log space covers this write.
    pub may_log: bool,
    /// Whether a learner has forwarded the write. The leader cannot close such a connection.
    pub is_forwarded: bool,
}

/// Whether a write is paid from its session's allowance of log space.
pub fn takes_log_allowance(levels: &Levels, op: i32, growth: &Growth) -> bool {
    let is_cleanup = !growth.stores && !growth.may_fail && growth.bytes < 0;
    Level::Short <= levels.disk && !is_cleanup && !FREE.map(OpCode::code).contains(&op)
}

/// The growth above which a session is a culprit while `used` bytes are live. `is_late` says
/// whether it began while the memory was short.
pub fn max_growth(levels: &Levels, used: i64, is_late: bool) -> i64 {
    let allowance = levels.thresholds.allowance();
    if is_late { allowance } else { levels.thresholds.share(used).max(allowance) }
}

/// Whether the allowances of all sessions together have reached their bound.
pub fn are_allowances_spent(levels: &Levels, used: i64, is_late: bool) -> bool {
    levels.full_since.is_some_and(|since| levels.limit.all_allowances(is_late) <= used - since)
}

/// Whether a host that has grown by `bytes` has had its share.
pub fn is_above_host_share(levels: &Levels, used: i64, bytes: i64) -> bool {
    let share = levels.thresholds.share(used).max(HOST_ALLOWANCES * levels.thresholds.allowance());
    Level::Short <= levels.memory && share <= bytes
}

/// Judges a write of `len` bytes with the effect `growth`, while `used` bytes are live.
pub fn judge_write(
    levels: &Levels,
    used: i64,
    writer: Writer,
    len: usize,
    growth: &Growth,
) -> Option<Verdict> {
    // A check changes nothing, and the holder of a lock knows what its failure means.
    if !writer.may_log || levels.disk == Level::Full && growth.only_checks {
        return Some(Verdict::Refuse(Resource::Disk));
    }
    // Even a culprit may rewrite its znodes while some budget is left for their stats.
    let bytes = growth.bytes + if levels.memory == Level::Full { growth.stat_bytes } else { 0 };
    let grows = Level::Short <= levels.memory && 0 < bytes;
    let is_late = writer.host_grown.is_some();
    if grows && max_growth(levels, used, is_late) < writer.grown + bytes {
        return Some(Verdict::Refuse(Resource::Memory));
    }
    let lacks_disk = levels.disk == Level::Full && growth.stores;
    if writer.is_forwarded {
        // A learner with this guard closes the connection long before these limits.
        if lacks_disk && SMALL_WRITE_BYTES < len {
            return Some(Verdict::Refuse(Resource::Disk));
        }
        let beyond_bound = used - levels.limit.all_allowances(false);
        let lacks_memory = grows && are_allowances_spent(levels, beyond_bound, false);
        return lacks_memory.then_some(Verdict::Refuse(Resource::Memory));
    }
    if lacks_disk {
        return Some(Verdict::Close(Resource::Disk));
    }
    let is_spent = are_allowances_spent(levels, used, is_late)
        || writer.host_grown.is_some_and(|bytes| is_above_host_share(levels, used, bytes));
    (grows && is_spent).then_some(Verdict::Close(Resource::Memory))
}

// ---- Watches and identities

/// The memory of one member's watches and connections, in bytes.
#[derive(Clone, Copy, Debug)]
pub struct WatchMemory {
    /// The lower of `own` and the thresholds that follow from the machine's limit.
    pub thresholds: Thresholds,
    /// The thresholds that follow from this server's own limit.
    pub own: Thresholds,
    /// The live bytes when the memory became low, for as long as it is low.
    pub low_since: Option<i64>,
    /// The most live bytes since then.
    pub peak: i64,
}

/// The ways in which a connection grows.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Addition {
    /// It sets new watches.
    Watches,
    /// It restores the watches of its session's last connection. A refusal keeps the client from
    /// reconnecting, so it gets a larger share.
    RestoredWatches,
    /// It authenticates.
    Identities,
}

/// The reason why a connection may not grow.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Refusal {
    /// The connection has grown much, or the watches that it restores do not fit.
    Culprit,
    /// Nothing is left even for a small growth. The caller must close the connection.
    NoRoom,
}

impl Refusal {
    /// The error code of the reply.
    pub(crate) fn code(self) -> i32 {
        match self {
            Refusal::Culprit => ErrorCode::BadArguments.code(),
            Refusal::NoRoom => CONNECTION_LOSS,
        }
    }
}

/// Whether the memory is not short if `bytes` are added to `used`. An ordinary watch may cross the
/// threshold, so that the level says that some are refused.
#[inline]
pub fn fits(thresholds: Thresholds, used: i64, bytes: i64) -> bool {
    used + (bytes - MIN_CONNECTION_SHARE).max(0) < thresholds.short()
}

/// Judges an addition of `bytes` that does not [fit](fits), while `used` bytes are live. The
/// connection has `grown` by this much since the memory became low.
pub fn judge_addition(
    memory: &WatchMemory,
    used: i64,
    addition: Addition,
    grown: i64,
    bytes: i64,
) -> Option<Refusal> {
    let grown = grown + bytes;
    let exceeds_share = |thresholds: Thresholds| {
        let share = match addition {
            Addition::RestoredWatches => 2 * thresholds.share(used),
            // The growth of all connections counts twice. A leak with many connections would
            // otherwise take nearly all that is left.
            Addition::Watches | Addition::Identities => {
                let all_grown = (used - memory.low_since.unwrap_or(used)).max(0);
                let least = thresholds.share(used) / CONNECTION_SHARE_DIVISOR;
                thresholds.share(used + all_grown).max(least)
            }
        };
        share.max(MIN_CONNECTION_SHARE) < grown
    };
    let lacks_room = !fits(memory.own, used, bytes) && exceeds_share(memory.own);
    if addition == Addition::RestoredWatches {
        // A client that was disconnected must get the watches back that it has had.
        let returns = used + bytes <= memory.peak || grown <= memory.own.allowance();
        return (lacks_room && !returns).then_some(Refusal::Culprit);
    }
    if exceeds_share(memory.thresholds) && memory.thresholds.allowance() < grown {
        return Some(Refusal::Culprit);
    }
    lacks_room.then_some(Refusal::NoRoom)
}

/// Whether a connection may have identities of this many `bytes` without being judged.
pub fn are_identities_free(bytes: usize) -> bool {
    bytes <= FREE_IDENTITY_BYTES
}

// ---- Sessions

/// The bytes of `count` new sessions. Each counts with a connection, because its client may resume
/// it at any time.
pub fn session_bytes(count: usize) -> i64 {
    (count * (SESSION_BYTES + CONNECTION_BYTES)) as i64
}

/// Whether a host with `count` new sessions gets no further one, while `used` bytes are live.
pub fn has_too_many_sessions(levels: &Levels, used: i64, count: usize) -> bool {
    MIN_HOST_SESSIONS <= count && is_above_host_share(levels, used, session_bytes(count))
}

#[cfg(test)]
mod tests;
