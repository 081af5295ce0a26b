//! Who belongs to the ensemble, and who is about to.
//!
//! A change of members is a transaction. From the moment it is proposed until it is in force, whatever
//! needs a quorum needs one of the old members *and* one of the new: so no leader can be elected, and
//! nothing committed, that only one side knows of. Everything that depends on who the members are asks the
//! one [`Membership`] of a server.
//! Source: `docs/spec/quorum-protocol.md` 3.3, 15.

use std::hash::{Hash, Hasher};
use std::sync::Arc;

use bytes::Bytes;
use oxkeeper_proto::ensemble::EnsembleConfig;
use oxkeeper_proto::{ServerId, Zxid};

use crate::{IdentityAtStart, Voted};

/// The configuration in force and, while there is one, the newer one that is proposed or announced.
#[derive(Clone, Debug)]
pub struct Membership {
    committed: Arc<EnsembleConfig>,
    /// Newer than `committed`.
    proposed: Option<Arc<EnsembleConfig>>,
    /// What the log names, while an operator's list without a version stands instead.
    logged: Option<Arc<EnsembleConfig>>,
    /// Can it change while the server runs (`reconfigEnabled`)?
    dynamic: bool,
    /// The text of `committed`, as notifications carry it.
    text: Bytes,
    /// Who of them may have voted, and has forgotten it.
    pub voted: Voted,
    /// Which ensemble this is, read once by [`Zab::new`](crate::Zab::new). With `None` the server
    /// ignores ensemble ids, as Apache ZooKeeper does.
    pub identity: Option<IdentityAtStart>,
    /// With [`IdentityAtStart::recover`], the highest epoch that the backup has seen, or 0.
    pub recover_above: oxkeeper_proto::Epoch,
    /// Whether the tree held znodes of clients at the start, other than ephemeral ones.
    pub has_znodes: bool,
    /// Whether this server, while it has no data, may lead or follow a leader that has none either.
    /// It is true by default, and [`Input::MayFound`](crate::Input::MayFound) changes it.
    pub may_found: bool,
}

/// A version is the zxid that made it: equal ones have equal members.
impl Hash for Membership {
    fn hash<H: Hasher>(&self, hasher: &mut H) {
        let Membership {
            committed,
            proposed,
            logged,
            voted,
            has_znodes,
            may_found,
            dynamic: _,
            text: _,
            identity: _,
            recover_above: _,
        } = self;
        let versions = [proposed, logged].map(|config| config.as_ref().map(|it| it.version));
        (committed.version, versions, voted, has_znodes, may_found).hash(hasher);
    }
}

impl Membership {
    /// Members that stay as the configuration file has them (`reconfigEnabled=false`): what peers say of
    /// others is ignored.
    pub fn fixed(ensemble: EnsembleConfig) -> Membership {
        Membership::new(ensemble, None, false)
    }

    /// Members that can change. `last_seen`: the newest configuration that this server has logged or been
    /// told of, if that is newer than the one in force.
    pub fn dynamic(committed: EnsembleConfig, last_seen: Option<EnsembleConfig>) -> Membership {
        Membership::new(committed, last_seen, true)
    }

    fn new(
        committed: EnsembleConfig,
        last_seen: Option<EnsembleConfig>,
        dynamic: bool,
    ) -> Membership {
        let proposed = last_seen.filter(|config| committed.version < config.version).map(Arc::new);
        let text = committed.to_string().into();
        Membership {
            committed: Arc::new(committed),
            proposed,
            logged: None,
            dynamic,
            text,
            voted: Voted::default(),
            identity: None,
            recover_above: 0,
            has_znodes: false,
            may_found: true,
        }
    }

    /// The configuration in force.
    pub fn committed(&self) -> &Arc<EnsembleConfig> {
        &self.committed
    }

    /// The one that is about to replace it.
    pub fn proposed(&self) -> Option<&Arc<EnsembleConfig>> {
        self.proposed.as_ref()
    }

    /// The newest of both.
    pub fn last_seen(&self) -> &Arc<EnsembleConfig> {
        self.proposed.as_ref().unwrap_or(&self.committed)
    }

    /// Can members change while the server runs?
    pub fn is_dynamic(&self) -> bool {
        self.dynamic
    }

    /// The text of [`Membership::committed`].
    pub fn text(&self) -> &Bytes {
        &self.text
    }

    /// Do these servers form a quorum, of the old members as well as of the new?
    pub fn is_quorum(&self, mut has: impl FnMut(ServerId) -> bool) -> bool {
        self.committed.is_quorum(&mut has)
            && self.proposed.as_ref().is_none_or(|config| config.is_quorum(&mut has))
    }

    /// Do these servers form a quorum of one side at least? Enough for who looks for an established leader: that
    /// has the quorums that it needs, and may know that a proposal came to nothing.
    pub fn is_quorum_of_either(&self, mut has: impl FnMut(ServerId) -> bool) -> bool {
        self.committed.is_quorum(&mut has)
            || self.proposed.as_ref().is_some_and(|config| config.is_quorum(&mut has))
    }

    /// This server serves, and with it all that have a vote. True: that is news for some.
    pub(crate) fn serve(&mut self) -> bool {
        let voters: Vec<_> = self.voters().collect();
        self.voted.serves_with(voters.into_iter())
    }

    /// Has the server a vote, by the old configuration or by the new?
    pub fn is_voter(&self, server: ServerId) -> bool {
        self.committed.is_voter(server)
            || self.proposed.as_ref().is_some_and(|config| config.is_voter(server))
    }

    /// Is the server a member of either?
    pub fn contains(&self, server: ServerId) -> bool {
        self.committed.servers.contains_key(&server)
            || self.proposed.as_ref().is_some_and(|config| config.servers.contains_key(&server))
    }

    /// All that have a vote by either, each once.
    pub fn voters(&self) -> impl Iterator<Item = ServerId> + '_ {
        let new = self.proposed.iter().flat_map(|config| config.voters());
        self.committed.voters().chain(new.filter(|id| !self.committed.is_voter(*id)))
    }

    /// Is the server an observer by the configuration in force? One that is no member follows without a
    /// vote instead.
    pub fn observes(&self, server: ServerId) -> bool {
        self.committed.servers.contains_key(&server) && !self.committed.is_voter(server)
    }

    /// What the log has says more than the files do: a change was logged, perhaps acknowledged, and not put in
    /// force before this server ended. Files without a version were written by an operator, who may have
    /// his reasons to name other members than the log: they stand as they are, until others tell of members with
    /// a version. Those may be older than the log's, and are then no more than half of a quorum, too.
    pub fn recover(&mut self, logged: EnsembleConfig) {
        if self.committed.version != 0 {
            self.propose(logged);
        } else {
            self.logged = Some(Arc::new(logged));
        }
    }

    /// A transaction proposes these members: those that are older than what is known change nothing. True:
    /// they are new.
    pub(crate) fn propose(&mut self, config: EnsembleConfig) -> bool {
        let newer = self.dynamic && self.last_seen().version < config.version;
        if newer {
            self.proposed = Some(Arc::new(config));
        }
        newer
    }

    /// This server's log ends at `last`. A change that it does not hold is none that a quorum has acknowledged,
    /// if a quorum of the old members elects this server: it came to nothing. True: there was one.
    pub(crate) fn forget_unlogged(&mut self, last: Zxid) -> bool {
        self.proposed.take_if(|proposed| last.0 < proposed.version).is_some()
    }

    /// Keeps the members but drops their version, so that any established configuration is newer.
    /// Versions of an overruled ensemble mean nothing in the one that replaces it.
    pub(crate) fn forget_version(&mut self) {
        if self.dynamic {
            Arc::make_mut(&mut self.committed).version = 0;
            self.text = self.committed.to_string().into();
            (self.proposed, self.logged) = (None, None);
        }
    }

    /// A leader announces with NEWLEADER what it has seen last. That holds even if this server has seen a
    /// newer one: such a proposal came to nothing. True: something has changed.
    pub(crate) fn announce(&mut self, config: EnsembleConfig) -> bool {
        self.logged = None;
        if !self.dynamic || self.last_seen().version == config.version {
            return false;
        }
        let newer = self.committed.version < config.version;
        let changes = newer || self.proposed.is_some();
        self.proposed = newer.then(|| Arc::new(config));
        changes
    }

    /// Puts a configuration in force. Returns the one before, or `None` if this one is not newer.
    pub(crate) fn activate(&mut self, config: EnsembleConfig) -> Option<Arc<EnsembleConfig>> {
        if !self.dynamic || config.version <= self.committed.version {
            return None;
        }
        let newer = |other: &Arc<EnsembleConfig>| config.version < other.version;
        self.proposed = self.proposed.take().or(self.logged.take()).filter(newer);
        self.text = config.to_string().into();
        Some(std::mem::replace(&mut self.committed, Arc::new(config)))
    }
}

/// Whether `server` is a voter with the same quorum addresses in both configurations.
pub fn stays_voter(old: &EnsembleConfig, new: &EnsembleConfig, server: ServerId) -> bool {
    let [old, new] = [old, new].map(|it| it.servers.get(&server).filter(|_| it.is_voter(server)));
    old.zip(new).is_some_and(|(old, new)| old.quorum_addresses().eq(new.quorum_addresses()))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn config(voters: &[ServerId], version: i64) -> EnsembleConfig {
        let lines: String =
            voters.iter().map(|id| format!("server.{id}=h{id}:1:2:participant\n")).collect();
        EnsembleConfig::parse(&format!("{lines}version={version:x}")).unwrap()
    }

    #[test]
    fn while_a_change_is_under_way_both_sides_must_agree() {
        let mut members = Membership::dynamic(config(&[1, 2, 3], 1), None);
        assert!(members.is_quorum(|id| id < 3));
        assert!(members.propose(config(&[3, 4, 5], 2)));
        assert!(!members.is_quorum(|id| id < 3), "a quorum of the old alone");
        assert!(!members.is_quorum(|id| id > 3), "a quorum of the new alone");
        assert!(members.is_quorum(|id| id > 1 && id < 5));
        assert_eq!(members.voters().collect::<Vec<_>>(), [1, 2, 3, 4, 5]);
        assert!(members.activate(config(&[3, 4, 5], 2)).is_some());
        assert!(members.is_quorum(|id| id > 3) && members.proposed().is_none());
    }

    #[test]
    fn only_a_leader_takes_back_what_was_proposed() {
        let mut members = Membership::dynamic(config(&[1], 5), Some(config(&[2], 9)));
        assert!(!members.propose(config(&[3], 7)), "older than what was seen");
        assert!(members.announce(config(&[3], 7)));
        assert_eq!(members.last_seen().version, 7);
        assert!(members.announce(config(&[1], 5)));
        assert!(members.proposed().is_none());
        assert!(members.activate(config(&[1], 5)).is_none(), "in force already");
    }

    #[test]
    fn a_change_found_in_the_log_needs_both_sides() {
        let mut members = Membership::dynamic(config(&[1, 2, 3], 5), None);
        members.recover(config(&[3, 4, 5], 9));
        assert_eq!(members.committed().version, 5);
        assert!(!members.is_quorum(|id| id > 2) && members.is_quorum(|id| id > 1));
    }

    #[test]
    fn fixed_members_stay() {
        let mut members = Membership::fixed(config(&[1], 0));
        assert!(!members.propose(config(&[2], 9)) && !members.announce(config(&[2], 9)));
        assert!(members.activate(config(&[2], 9)).is_none());
    }
}
