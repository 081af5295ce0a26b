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

/// The bounds on all allowances together, as divisors of the margin.
#[derive(Clone, Copy)]
pub enum Bound {
    /// For a session that began while the memory was short. A leak through many short sessions
    /// stops here, and leaves memory for the locks of the older ones.
    NewSession = 8,
    /// For any other session.
    OldSession = 4,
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

    /// Whether the allowances of all sessions together have reached a bound.
    pub fn are_allowances_spent(&self, used: i64, bound: Bound) -> bool {
        self.full_since.is_some_and(|since| self.limit.margin / bound as i64 <= used - since)
    }

    /// Whether the allowances have taken twice their bound, so that forwarded writes are refused.
    fn are_allowances_overdrawn(&self, used: i64) -> bool {
        let bound = self.limit.margin / Bound::OldSession as i64;
        self.are_allowances_spent(used - bound, Bound::OldSession)
    }

    /// Whether a host that has grown by `bytes` has had its share.
    pub fn is_above_host_share(&self, bytes: i64, used: i64) -> bool {
        let share = self.thresholds.share(used).max(8 * self.thresholds.allowance());
        Level::Short <= self.memory && share <= bytes
    }

    /// The growth above which a session is a culprit. `is_late` says whether it began while the
    /// memory was short.
    pub fn max_growth(&self, used: i64, is_late: bool) -> i64 {
        if is_late { self.thresholds.allowance() } else { self.thresholds.culprit_bytes(used) }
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
        if grows && self.max_growth(used, writer.host_grown.is_some()) < writer.grown + bytes {
            return Some(Verdict::Refuse(Resource::Memory));
        }
        let lacks_disk = self.disk == Level::Full && growth.stores;
        if writer.is_forwarded {
            // A learner with this guard closes the connection long before these limits.
            if lacks_disk && SMALL_WRITE_BYTES < len {
                return Some(Verdict::Refuse(Resource::Disk));
            }
            let lacks_memory = grows && self.are_allowances_overdrawn(used);
            return lacks_memory.then_some(Verdict::Refuse(Resource::Memory));
        }
        if lacks_disk {
            return Some(Verdict::Close(Resource::Disk));
        }
        let is_spent = match writer.host_grown {
            Some(bytes) => {
                self.are_allowances_spent(used, Bound::NewSession)
                    || self.is_above_host_share(bytes, used)
            }
            None => self.are_allowances_spent(used, Bound::OldSession),
        };
        (grows && is_spent).then_some(Verdict::Close(Resource::Memory))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn new_sessions_leave_allowances_for_the_older_ones() {
        let (since, margin) = (100 << 20, 8 << 20);
        let limit = Thresholds { margin, ..Thresholds::NONE };
        let full_since = Some(since);
        let rules =
            Rules { memory: Level::Full, thresholds: limit, limit, full_since, ..Rules::default() };
        let verdicts = |spent| {
            [Some(0), None].map(|host_grown| {
                let writer = Writer { grown: 0, host_grown, may_log: true, is_forwarded: false };
                rules.verdict(
                    since + spent,
                    writer,
                    100,
                    &Growth { bytes: 100, ..Growth::default() },
                )
            })
        };
        let closed = Some(Verdict::Close(Resource::Memory));
        assert_eq!(verdicts(0), [None, None]);
        assert_eq!(verdicts(margin / 8), [closed, None]);
        assert_eq!(verdicts(margin / 4), [closed, closed]);
    }
}
