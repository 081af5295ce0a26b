//! Detects members that have voted before and have since lost their data.
//!
//! A server that has lost its disk looks new, but its peers remember it. It may have acknowledged
//! writes that a candidate lacks, so its vote must not count.
//! Source: `docs/spec/quorum-protocol.md` 4.2.

use std::collections::{BTreeMap, BTreeSet};
use std::hash::{Hash, Hasher};

use oxkeeper_proto::ServerId;

/// The members that may have voted before, and those of them that now report no history.
#[derive(Clone, Debug, Default)]
pub struct Voted {
    /// The voters of all configurations in which this server has served.
    ids: BTreeSet<ServerId>,
    /// The members in `ids` that have reported no history, and when each report expires, in ms.
    empty: BTreeMap<ServerId, u64>,
    /// Whether the votes of empty members always count, as in Apache ZooKeeper.
    lenient: bool,
    /// Whether the votes of empty members count because an operator has requested a recovery.
    recovery: bool,
}

/// Hashes everything except the expiry times in `empty`.
impl Hash for Voted {
    fn hash<H: Hasher>(&self, hasher: &mut H) {
        let Voted { ids, empty, lenient, recovery } = self;
        (ids, lenient, recovery).hash(hasher);
        empty.keys().for_each(|id| id.hash(hasher));
    }
}

impl Voted {
    /// Starts with the stored [`Self::ids`]. With `lenient`, the votes of empty members count.
    pub fn new(ids: BTreeSet<ServerId>, lenient: bool) -> Voted {
        Voted { ids, empty: BTreeMap::new(), lenient, recovery: false }
    }

    /// Whether the operator has accepted that members without their data vote.
    pub fn is_lenient(&self) -> bool {
        self.lenient
    }

    /// The members that may have voted. The driver stores them for the next start.
    pub fn ids(&self) -> &BTreeSet<ServerId> {
        &self.ids
    }

    /// Records the voters with which this server serves. Returns whether any of them is new.
    pub(crate) fn serves_with(&mut self, voters: impl Iterator<Item = ServerId>) -> bool {
        let before = self.ids.len();
        self.ids.extend(voters);
        before < self.ids.len()
    }

    /// Records whether a member has a history. A report of no history expires at `until_ms`,
    /// because this server may never hear that the member has been synchronized since. Expiry is
    /// safe, because a new leader checks again with ACKEPOCH.
    pub(crate) fn reports_history(&mut self, server: ServerId, has_history: bool, until_ms: u64) {
        if has_history {
            self.empty.remove(&server);
        } else if self.ids.contains(&server) && !self.lenient {
            self.empty.insert(server, until_ms);
        }
    }

    /// Drops the expired reports.
    pub(crate) fn expire(&mut self, now_ms: u64) {
        if !self.empty.is_empty() {
            self.empty.retain(|_, until_ms| now_ms < *until_ms);
        }
    }

    /// During a recovery, the votes of empty members count.
    pub(crate) fn set_recovery(&mut self, recovery: bool) {
        self.recovery = recovery;
    }

    /// Whether `server` has lost writes that it may have acknowledged, so that its vote is void.
    pub(crate) fn has_lost_data(&self, server: ServerId) -> bool {
        !self.recovery && self.empty.contains_key(&server)
    }
}
