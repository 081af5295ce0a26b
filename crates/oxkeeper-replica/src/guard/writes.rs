//! Decides whether a write passes while the memory or a disk is short.
//!
//! Source: `docs/spec/guard.md` 3.

use oxkeeper_state::memory::Thresholds;
use oxkeeper_state::prepare::Growth;

use super::Level;

/// The error for a forwarded write of up to this many bytes would take nearly as much log space.
const SMALL_WRITE_BYTES: usize = 2 << 10;

/// The resource that a write does not get.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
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

/// The levels and thresholds by which writes are judged.
#[derive(Clone, Copy, Debug)]
pub struct Rules {
    pub memory: Level,
    pub disk: Level,
    /// The thresholds for the live bytes of the state: the lower of `limit`, and of those that
    /// follow from the available memory of a quorum's machines.
    pub thresholds: Thresholds,
    /// The thresholds of the voter with the smallest limit.
    pub limit: Thresholds,
    /// The live bytes when `limit` became full. The bound on all allowances counts from there, so
    /// that they also work on a server that has started with too little memory.
    pub full_since: Option<i64>,
}

impl Default for Rules {
    fn default() -> Rules {
        let ((memory, disk), none) = (Default::default(), Thresholds::NONE);
        Rules { memory, disk, thresholds: none, limit: none, full_since: None }
    }
}

impl Rules {
    /// Whether any write can be refused.
    #[inline]
    pub fn apply(&self) -> bool {
        Level::Short <= self.memory.max(self.disk)
    }

    /// Whether the allowances of all sessions together have reached their bound, `times` over.
    pub fn are_allowances_spent(&self, used: i64, times: i64) -> bool {
        self.full_since.is_some_and(|since| times * (self.limit.margin / 4) <= used - since)
    }

    /// Whether a host that has grown by `bytes` has had its share.
    pub fn is_above_host_share(&self, bytes: i64, used: i64) -> bool {
        let share = self.thresholds.share(used).max(8 * self.thresholds.allowance());
        Level::Short <= self.memory && share <= bytes
    }

    /// Judges a request of `len` bytes with the effect `growth`, while `used` bytes are live.
    pub fn verdict(
        &self,
        used: i64,
        writer: Writer,
        len: usize,
        growth: &Growth,
    ) -> Option<Verdict> {
        // A check changes nothing, and the holder of a lock knows what its failure means.
        if !writer.may_log || self.disk == Level::Full && growth.only_checks {
            return Some(Verdict::Refuse(Resource::Disk));
        }
        // Even a culprit may rewrite its znodes while some budget is left for their stats.
        let bytes = growth.bytes + if self.memory == Level::Full { growth.stat_bytes } else { 0 };
        let grows = Level::Short <= self.memory && 0 < bytes;
        let max_bytes = match writer.host_grown {
            Some(_) => self.thresholds.allowance(),
            None => self.thresholds.culprit_bytes(used),
        };
        if grows && max_bytes < writer.grown + bytes {
            return Some(Verdict::Refuse(Resource::Memory));
        }
        let lacks_disk = self.disk == Level::Full && growth.stores;
        if writer.is_forwarded {
            // A learner with this guard closes the connection long before these limits.
            if lacks_disk && SMALL_WRITE_BYTES < len {
                return Some(Verdict::Refuse(Resource::Disk));
            }
            let lacks_memory = grows && self.are_allowances_spent(used, 2);
            return lacks_memory.then_some(Verdict::Refuse(Resource::Memory));
        }
        if lacks_disk {
            return Some(Verdict::Close(Resource::Disk));
        }
        let is_spent = self.are_allowances_spent(used, 1)
            || writer.host_grown.is_some_and(|bytes| self.is_above_host_share(bytes, used));
        (grows && is_spent).then_some(Verdict::Close(Resource::Memory))
    }
}
