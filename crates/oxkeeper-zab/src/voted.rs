//! Members that have voted, and have forgotten it.
//!
//! A server that has lost its disk looks as new as one that never ran. But those beside it know: it may have
//! acknowledged what they lack, so its vote must not help them to lead without that.
//! Source: `docs/spec/quorum-protocol.md` 4.2.

use std::collections::{BTreeMap, BTreeSet};
use std::hash::{Hash, Hasher};

use oxkeeper_proto::ServerId;

/// What a server knows of the others' votes.
#[derive(Clone, Debug, Default)]
pub struct Voted {
    /// Participants of all lists by which this server has served: they may have voted.
    ids: BTreeSet<ServerId>,
    /// Those of them that have no history, as they have said themselves, and until when that is believed, in ms.
    empty: BTreeMap<ServerId, u64>,
    /// Their votes count all the same, as with Apache's servers.
    lenient: bool,
    /// Their votes count because an operator has declared the majority lost.
    recovery: bool,
}

/// Without times.
impl Hash for Voted {
    fn hash<H: Hasher>(&self, hasher: &mut H) {
        let Voted { ids, empty, lenient, recovery } = self;
        (ids, lenient, recovery).hash(hasher);
        empty.keys().for_each(|id| id.hash(hasher));
    }
}

impl Voted {
    /// What was noted before this start. `lenient`: every vote counts.
    pub fn new(ids: BTreeSet<ServerId>, lenient: bool) -> Voted {
        Voted { ids, empty: BTreeMap::new(), lenient, recovery: false }
    }

    /// To be noted for later starts.
    pub fn ids(&self) -> &BTreeSet<ServerId> {
        &self.ids
    }

    /// This server serves with these participants. True: some are new.
    pub(crate) fn serves_with(&mut self, voters: impl Iterator<Item = ServerId>) -> bool {
        let before = self.ids.len();
        self.ids.extend(voters);
        before < self.ids.len()
    }

    /// A member tells that it has a history, or that no leader has ever brought it up to date. That is believed
    /// for a while only: it may have been brought up to date since, and the vote that says so may have been
    /// replaced on its way by one for another server. Who leads asks again, with the epoch.
    pub(crate) fn reports_history(&mut self, server: ServerId, has_history: bool, until_ms: u64) {
        if has_history {
            self.empty.remove(&server);
        } else if self.ids.contains(&server) && !self.lenient {
            self.empty.insert(server, until_ms);
        }
    }

    /// Time has passed.
    pub(crate) fn expire(&mut self, now_ms: u64) {
        if !self.empty.is_empty() {
            self.empty.retain(|_, until_ms| now_ms < *until_ms);
        }
    }

    /// During a recovery, the votes of empty members count.
    pub(crate) fn set_recovery(&mut self, recovery: bool) {
        self.recovery = recovery;
    }

    /// Has it lost what it may have acknowledged?
    pub(crate) fn has_lost_data(&self, server: ServerId) -> bool {
        !self.recovery && self.empty.contains_key(&server)
    }
}
