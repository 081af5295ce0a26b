//! Caches the newest committed proposals, and chooses DIFF, TRUNC or SNAP for a learner.
//!
//! Source: `docs/spec/quorum-protocol.md` 10.1 to 10.4.

use std::collections::VecDeque;

use oxkeeper_proto::Zxid;

use crate::Proposal;

/// Maximum number of cached proposals while the cache is [extended](CommittedLog::set_extended).
/// This also bounds how long the leader blocks while it builds a DIFF.
const EXTENDED_LIMIT: usize = 65_536;

/// The newest committed proposals, ascending.
#[derive(Clone, Debug, Default, Hash)]
pub struct CommittedLog {
    proposals: VecDeque<Proposal>,
    bytes: usize,
    limit: usize,
    max_bytes: usize,
    is_extended: bool,
}

/// The end of a server's history. A newer history compares as greater.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct HistorySummary {
    /// The currentEpoch, as an `i64` like in notifications.
    pub epoch: i64,
    /// The last logged zxid.
    pub last: Zxid,
}

impl std::fmt::Display for HistorySummary {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "epoch {:#x}, last zxid {}", self.epoch, self.last)
    }
}

/// How a learner is synchronized.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Choice {
    /// Send these proposals, which bring the learner up to the zxid.
    Diff(Zxid, Vec<Proposal>),
    /// The learner truncates its log after the zxid, and then gets these proposals.
    Trunc(Zxid, Vec<Proposal>),
    /// Send the whole tree.
    Snap,
    /// First read the proposals between the learner's last zxid and the cache from the log on disk.
    ReadLog {
        /// Oldest zxid in memory.
        to: Zxid,
    },
}

/// When a learner gets a snapshot although the proposals that it lacks are available.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SnapPolicy {
    /// `forceSnapshotSync` is set.
    Always,
    /// If it has uncommitted proposals of an earlier epoch, as in Apache ZooKeeper.
    Default,
    /// Never, because a snapshot would disconnect the clients that it holds. It has served in this
    /// epoch or the previous one, so its log has the zxid that a TRUNC names.
    Avoid,
}

impl CommittedLog {
    /// Keeps at most `limit` proposals, and at most `max_bytes` of payload unless only one is left.
    pub fn new(limit: usize, max_bytes: usize, recent: Vec<Proposal>) -> CommittedLog {
        let mut log = CommittedLog { limit: limit.max(1), max_bytes, ..CommittedLog::default() };
        recent.into_iter().for_each(|proposal| log.push(proposal));
        log
    }

    /// Appends a committed proposal.
    pub fn push(&mut self, proposal: Proposal) {
        self.bytes += proposal.payload.len();
        self.proposals.push_back(proposal);
        self.trim();
    }

    /// Sets whether more proposals are kept than usual, because a learner is about to need them.
    pub(crate) fn set_extended(&mut self, is_extended: bool) {
        if std::mem::replace(&mut self.is_extended, is_extended) && !is_extended {
            self.trim();
            self.proposals.shrink_to_fit();
        }
    }

    fn trim(&mut self) {
        let limit = if self.is_extended { self.limit.max(EXTENDED_LIMIT) } else { self.limit };
        while self.proposals.len() > limit
            || (self.bytes > self.max_bytes && self.proposals.len() > 1)
        {
            if let Some(oldest) = self.proposals.pop_front() {
                self.bytes -= oldest.payload.len();
            }
        }
    }

    /// Removes the proposals after `zxid`, which were never committed.
    pub fn truncate(&mut self, zxid: Zxid) {
        while let Some(last) = self.proposals.pop_back_if(|last| zxid < last.zxid) {
            self.bytes -= last.payload.len();
        }
    }

    /// Empties the cache after the tree was replaced.
    pub fn clear(&mut self) {
        self.proposals.clear();
        self.bytes = 0;
    }

    /// Chooses DIFF, TRUNC or SNAP. `learner` is the learner's last zxid, and `last` this server's.
    /// `logged` holds proposals from the log on disk: `None` if not read yet, empty if unreadable.
    pub fn choose(
        &self,
        learner: Zxid,
        last: Zxid,
        policy: SnapPolicy,
        logged: Option<&[Proposal]>,
    ) -> Choice {
        let min = self.proposals.front().map_or(last, |proposal| proposal.zxid);
        let max = self.proposals.back().map_or(last, |proposal| proposal.zxid);
        if policy == SnapPolicy::Always {
            Choice::Snap
        } else if last == learner {
            Choice::Diff(learner, Vec::new())
        } else if max < learner && learner.counter() != 0 {
            Choice::Trunc(max, Vec::new())
        } else if min <= learner && learner <= max {
            scan(self.proposals.iter(), learner, max, policy)
        } else if learner < min {
            match logged {
                None => Choice::ReadLog { to: min },
                Some(logged) => self.with_logged(learner, max, min, logged, policy),
            }
        } else {
            Choice::Snap
        }
    }

    /// Combines the log on disk and the cached proposals, for a learner that is behind the cache.
    fn with_logged(
        &self,
        learner: Zxid,
        max: Zxid,
        min: Zxid,
        logged: &[Proposal],
        policy: SnapPolicy,
    ) -> Choice {
        // `logged` must cover everything from the learner's zxid to the start of the cache, which
        // may have advanced since the read was requested. If the cache starts a new epoch, the two
        // must overlap, because a zxid does not show where the previous epoch ended.
        let reaches_back = logged.first().is_some_and(|first| first.zxid <= learner);
        let reaches_memory =
            logged.last().is_some_and(|last| min <= last.zxid || last.zxid.0 + 1 == min.0);
        if !reaches_back || !reaches_memory {
            return Choice::Snap;
        }
        // After a start from a fresh snapshot the cache is empty, so the log must supply `max` too.
        let empty = self.proposals.is_empty();
        let only_logged = |zxid: Zxid| if empty { zxid <= max } else { zxid < min };
        let from_log = logged.iter().filter(|proposal| only_logged(proposal.zxid));
        scan(from_log.chain(self.proposals.iter()), learner, max, policy)
    }
}

/// Walks the proposals from the learner's last zxid on (`docs/spec/quorum-protocol.md` 10.3).
fn scan<'a>(
    proposals: impl Iterator<Item = &'a Proposal>,
    learner: Zxid,
    max: Zxid,
    policy: SnapPolicy,
) -> Choice {
    let mut before = None;
    let mut proposals = proposals.peekable();
    while let Some(proposal) = proposals.next_if(|proposal| proposal.zxid < learner) {
        before = Some(proposal.zxid);
    }
    let Some(first) = proposals.peek() else {
        return if learner.counter() == 0 { Choice::Diff(max, Vec::new()) } else { Choice::Snap };
    };
    if first.zxid == learner {
        proposals.next();
        Choice::Diff(max, proposals.cloned().collect())
    } else if learner.counter() == 0 {
        Choice::Diff(max, proposals.cloned().collect())
    } else if (first.zxid.epoch() == learner.epoch() || policy == SnapPolicy::Avoid)
        && let Some(before) = before
    {
        // The learner has a proposal that was never committed.
        Choice::Trunc(before, proposals.cloned().collect())
    } else {
        Choice::Snap
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use bytes::Bytes;

    fn log(zxids: &[(u32, u32)]) -> CommittedLog {
        CommittedLog::new(500, usize::MAX, proposals(zxids))
    }

    fn proposals(zxids: &[(u32, u32)]) -> Vec<Proposal> {
        let proposal = |(epoch, counter): &(u32, u32)| Proposal {
            zxid: Zxid::new(*epoch, *counter),
            payload: Bytes::new(),
        };
        zxids.iter().map(proposal).collect()
    }

    fn z(epoch: u32, counter: u32) -> Zxid {
        Zxid::new(epoch, counter)
    }

    #[test]
    fn a_learner_with_the_same_history_gets_an_empty_diff() {
        let log = log(&[(1, 1), (1, 2)]);
        assert_eq!(
            log.choose(z(1, 2), z(1, 2), SnapPolicy::Default, None),
            Choice::Diff(z(1, 2), vec![])
        );
    }

    #[test]
    fn a_learner_behind_gets_what_it_lacks_and_diff_names_the_last() {
        let log = log(&[(1, 1), (1, 2), (1, 3)]);
        assert_eq!(
            log.choose(z(1, 1), z(2, 0), SnapPolicy::Default, None),
            Choice::Diff(z(1, 3), proposals(&[(1, 2), (1, 3)]))
        );
    }

    #[test]
    fn a_learner_ahead_is_cut_back() {
        let log = log(&[(1, 1), (1, 2)]);
        assert_eq!(
            log.choose(z(1, 5), z(1, 2), SnapPolicy::Default, None),
            Choice::Trunc(z(1, 2), vec![])
        );
    }

    #[test]
    fn an_uncommitted_tail_gets_a_trunc_within_an_epoch_and_a_snap_across_epochs() {
        let log = log(&[(1, 1), (1, 2), (2, 1)]);
        assert_eq!(log.choose(z(1, 5), z(2, 1), SnapPolicy::Default, None), Choice::Snap);
        let log = self::log(&[(1, 1), (1, 2), (1, 4), (1, 5)]);
        assert_eq!(
            log.choose(z(1, 3), z(1, 5), SnapPolicy::Default, None),
            Choice::Trunc(z(1, 2), proposals(&[(1, 4), (1, 5)]))
        );
    }

    #[test]
    fn a_learner_at_an_epochs_start_has_nothing_to_cut() {
        let log = log(&[(1, 1), (1, 2), (3, 1)]);
        assert_eq!(
            log.choose(z(2, 0), z(3, 1), SnapPolicy::Default, None),
            Choice::Diff(z(3, 1), proposals(&[(3, 1)]))
        );
    }

    #[test]
    fn the_log_on_disk_fills_in_only_without_a_gap() {
        let log = log(&[(1, 4), (1, 5)]);
        let choose =
            |logged: &[Proposal]| log.choose(z(1, 1), z(1, 5), SnapPolicy::Default, Some(logged));
        assert_eq!(
            log.choose(z(1, 1), z(1, 5), SnapPolicy::Default, None),
            Choice::ReadLog { to: z(1, 4) }
        );
        assert_eq!(choose(&[]), Choice::Snap);
        assert_eq!(choose(&proposals(&[(1, 1), (1, 2)])), Choice::Snap);
        assert_eq!(choose(&proposals(&[(1, 2), (1, 3)])), Choice::Snap);
        assert_eq!(
            choose(&proposals(&[(1, 1), (1, 2), (1, 3)])),
            Choice::Diff(z(1, 5), proposals(&[(1, 2), (1, 3), (1, 4), (1, 5)]))
        );
    }

    #[test]
    fn an_empty_memory_leaves_the_last_proposal_to_the_log() {
        let log = log(&[]);
        assert_eq!(
            log.choose(z(1, 1), z(1, 3), SnapPolicy::Default, None),
            Choice::ReadLog { to: z(1, 3) }
        );
        let logged = proposals(&[(1, 1), (1, 2), (1, 3)]);
        assert_eq!(
            log.choose(z(1, 1), z(1, 3), SnapPolicy::Default, Some(&logged)),
            Choice::Diff(z(1, 3), proposals(&[(1, 2), (1, 3)]))
        );
    }

    #[test]
    fn the_log_on_disk_must_overlap_a_memory_that_begins_with_an_epoch() {
        // The log was read up to 1.2. Meanwhile the cache has dropped 1.2 and 1.3.
        let log = log(&[(2, 1), (2, 2)]);
        let choose =
            |logged: &[Proposal]| log.choose(z(1, 1), z(2, 2), SnapPolicy::Default, Some(logged));
        assert_eq!(choose(&proposals(&[(1, 1), (1, 2)])), Choice::Snap);
        assert_eq!(
            choose(&proposals(&[(1, 1), (1, 2), (1, 3), (2, 1)])),
            Choice::Diff(z(2, 2), proposals(&[(1, 2), (1, 3), (2, 1), (2, 2)]))
        );
    }
}
