//! Counts the memory of watches and connections, and refuses the connections that grow most.
//!
//! Connections set watches without the replica, and can add many megabytes between two of its
//! steps. The table therefore applies the guard's thresholds itself.
//! Source: `docs/spec/guard.md` 4.

use std::cmp::Reverse;

use oxkeeper_proto::ErrorCode;
use oxkeeper_proto::client::Id;

use super::entries::PathEntry;
use super::{WatchTable, WatcherId};
use crate::memory::{CONNECTION_BYTES, Thresholds, identity_bytes};

/// The bytes of a watched path without its text: its entry, and the allocator's header and
/// rounding.
const PATH_BYTES: usize = size_of::<PathEntry>() + 16;
/// Every connection may grow by this many bytes, which is enough to log in and to wait for locks.
const MIN_SHARE: i64 = 4 << 10;
/// The code with which clients report a lost connection, and which they therefore all retry.
pub const CONNECTION_LOSS: i32 = -4;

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

/// The bytes that a watch on `path` adds to the account of its connection.
pub fn watch_bytes(path: &str) -> i64 {
    (PATH_BYTES + 24 + path.len()) as i64
}

pub(super) fn connection_bytes(ids: &[Id]) -> usize {
    CONNECTION_BYTES + ids.iter().map(identity_bytes).sum::<usize>()
}

/// Whether the memory is not short if `bytes` are added to `used`. An ordinary watch may cross the
/// threshold, so that the level says that some are refused.
fn fits(thresholds: Thresholds, used: i64, bytes: i64) -> bool {
    used + (bytes - MIN_SHARE).max(0) < thresholds.short()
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

/// The growth of one connection since the memory became low.
#[derive(Debug, Default)]
pub(super) struct Account {
    /// It is negative if watches have fired, so that the client can set them again.
    bytes: i64,
    /// The [`Limit::period`] to which `bytes` belongs.
    period: u64,
    /// Whether it was a culprit at its last request to grow.
    is_refused: bool,
}

impl Account {
    #[inline]
    pub fn add(&mut self, bytes: i64, limit: &Limit) {
        if limit.low_since.is_some() {
            (self.bytes, self.period) = (self.grown(limit) + bytes, limit.period);
        }
    }

    fn grown(&self, limit: &Limit) -> i64 {
        if self.period == limit.period { self.bytes } else { 0 }
    }
}

/// The guard's state in the watch table.
#[derive(Debug)]
pub(super) struct Limit {
    /// The lower of `own` and the thresholds that follow from the machine's available memory.
    thresholds: Thresholds,
    /// The thresholds that follow from this server's own limit.
    own: Thresholds,
    is_enforced: bool,
    /// The live bytes of the table when the memory became low, for as long as it is low.
    low_since: Option<i64>,
    /// The most live bytes that the table has had since then.
    peak: i64,
    /// Increases when the memory is no longer low, which resets all accounts.
    period: u64,
    /// The refusals that are not reported yet: their number, and the last refused connection.
    refusals: Option<(u64, WatcherId)>,
}

impl Default for Limit {
    fn default() -> Limit {
        let (thresholds, own) = (Thresholds::NONE, Thresholds::NONE);
        Limit {
            thresholds,
            own,
            is_enforced: false,
            low_since: None,
            peak: 0,
            period: 0,
            refusals: None,
        }
    }
}

impl Limit {
    /// How much a connection may have grown by `thresholds`, while `used` bytes are live.
    fn share(&self, thresholds: Thresholds, addition: Addition, used: i64) -> i64 {
        let share = thresholds.share(used);
        let share = match addition {
            Addition::RestoredWatches => 2 * share,
            // The growth of all connections counts twice. A leak with many connections would
            // otherwise take nearly all that is left.
            Addition::Watches | Addition::Identities => {
                let grown = (used - self.low_since.unwrap_or(used)).max(0);
                thresholds.share(used + grown).max(share / 64)
            }
        };
        share.max(MIN_SHARE)
    }
}

impl WatchTable {
    /// The live bytes of the watches.
    pub fn watch_bytes(&self) -> usize {
        self.paths.len() * PATH_BYTES + self.by_path.allocation_size() + self.bytes
    }

    /// The live bytes of the registered connections, with their identities.
    pub fn connection_bytes(&self) -> usize {
        self.connection_bytes
    }

    /// Sets the thresholds for the watches and connections, by this server's `own` limit and by its
    /// `machine`. If they are not enforced, refusals are only counted.
    pub fn set_thresholds(&mut self, own: Thresholds, machine: Thresholds, is_enforced: bool) {
        self.limit.own = own;
        self.limit.thresholds = own.min(machine);
        self.limit.is_enforced = is_enforced;
        self.update_period();
    }

    /// Decides whether a connection may grow by `bytes`. `is_needless` is asked before a refusal,
    /// and says that the connection already has what it asks for.
    #[inline]
    pub fn admit(
        &mut self,
        watcher: WatcherId,
        addition: Addition,
        bytes: i64,
        is_needless: impl FnOnce(&WatchTable) -> bool,
    ) -> Result<(), Refusal> {
        let used = self.update_period();
        if fits(self.limit.thresholds, used, bytes) || is_needless(self) {
            return Ok(());
        }
        self.admit_when_short(watcher, addition, bytes, used)
    }

    #[cold]
    fn admit_when_short(
        &mut self,
        id: WatcherId,
        addition: Addition,
        bytes: i64,
        used: i64,
    ) -> Result<(), Refusal> {
        let Some(&slot) = self.by_id.get(&id) else { return Ok(()) };
        let (who, limit) = (self.watchers.get_mut(slot), &mut self.limit);
        if who.ids.iter().any(Id::is_super) {
            return Ok(());
        }
        let grown = who.account.grown(limit) + bytes;
        let exceeds = |thresholds| limit.share(thresholds, addition, used) < grown;
        // A client that was disconnected must get the watches back that it has had.
        let returns = addition == Addition::RestoredWatches
            && (used + bytes <= limit.peak || grown <= limit.own.allowance());
        let lacks_room = !fits(limit.own, used, bytes) && exceeds(limit.own) && !returns;
        who.account.is_refused = match addition {
            Addition::RestoredWatches => lacks_room,
            _ => exceeds(limit.thresholds) && limit.thresholds.allowance() < grown,
        };
        let refusal = match who.account.is_refused {
            true => Refusal::Culprit,
            false if lacks_room => Refusal::NoRoom,
            false => return Ok(()),
        };
        limit.refusals = Some((limit.refusals.map_or(1, |(count, _)| count + 1), id));
        if limit.is_enforced { Err(refusal) } else { Ok(()) }
    }

    /// Begins or ends a period of low memory if that is due. Returns the live bytes.
    #[inline]
    fn update_period(&mut self) -> i64 {
        let used = (self.watch_bytes() + self.connection_bytes) as i64;
        if self.limit.thresholds.low() <= used {
            self.limit.low_since.get_or_insert(used);
            self.limit.peak = self.limit.peak.max(used);
        } else if self.limit.low_since.take().is_some() {
            self.limit.period += 1;
            self.limit.peak = 0;
        }
        used
    }

    /// Returns the number of refusals since the last call, and the connection of the last one.
    pub fn take_refusals(&mut self) -> Option<(u64, WatcherId)> {
        self.limit.refusals.take()
    }

    /// The `count` connections that have grown most, with their growth and whether they are
    /// refused.
    pub fn largest_watchers(&self, count: usize) -> Vec<(WatcherId, i64, bool)> {
        let all = self.watchers.iter();
        let all = all.map(|it| (it.id, it.account.grown(&self.limit), it.account.is_refused));
        let mut grown: Vec<_> = all.filter(|(_, bytes, _)| *bytes > 0).collect();
        grown.sort_by_key(|(_, bytes, _)| Reverse(*bytes));
        grown.truncate(count);
        grown
    }

    /// Frees the memory that the removal of very many watches has left unused.
    pub fn shrink(&mut self) {
        self.paths.shrink();
    }
}
