//! The active configuration of the ensemble, and the proposed one during a reconfig.
//!
//! A reconfig is a transaction. From its proposal until its activation, every decision needs a
//! quorum of the old members *and* one of the new. So no election or commit is known to only one
//! side. All code that depends on the members asks the server's one [`Membership`].
//! Source: `docs/spec/quorum-protocol.md` 3.3, 15.

use std::hash::{Hash, Hasher};
use std::sync::Arc;

use bytes::Bytes;
use oxkeeper_proto::ensemble::EnsembleConfig;
use oxkeeper_proto::{ServerId, Zxid};

use crate::{IdentityAtStart, Voted};

/// The active configuration, and a newer one while that is proposed or announced.
#[derive(Clone, Debug)]
pub struct Membership {
    committed: Arc<EnsembleConfig>,
    /// A configuration that is newer than `committed`, and not active yet.
    proposed: Option<Arc<EnsembleConfig>>,
    /// The configuration from the log, kept while an unversioned configuration file overrides it.
    logged: Option<Arc<EnsembleConfig>>,
    /// Whether the members can change while the server runs (`reconfigEnabled`).
    dynamic: bool,
    /// The text of `committed`, as notifications carry it.
    text: Bytes,
    /// Tracks which members may have voted before, and which of these have lost their data.
    pub voted: Voted,
    /// Which ensemble this is, read once by [`Zab::new`](crate::Zab::new). With `None` the server
    /// ignores ensemble ids, as Apache ZooKeeper does.
    pub identity: Option<IdentityAtStart>,
    /// The highest epoch in the backup, or 0. If [`IdentityAtStart::recover`] is set, the ensemble
    /// must continue in a higher epoch.
    pub recover_above: oxkeeper_proto::Epoch,
    /// Whether the tree held any non-ephemeral znodes created by clients when this server started.
    pub has_znodes: bool,
    /// Whether this server, while it has no data, may help to found a new ensemble by leading or by
    /// following an empty leader. True by default; see [`Input::MayFound`](crate::Input::MayFound).
    pub may_found: bool,
}

/// Hashes each configuration by its version, which is unique because it is the zxid of a reconfig.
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
    /// A static membership (`reconfigEnabled=false`), which ignores configurations from peers.
    pub fn fixed(ensemble: EnsembleConfig) -> Membership {
        Membership::new(ensemble, None, false)
    }

    /// A membership that can change. `last_seen` is the newest configuration that this server has
    /// logged or received. It is ignored unless it is newer than `committed`.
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

    /// Whether the files of this server show that it has served before, even if its data is gone:
    /// it knows of voters, or an ensemble has given its member list a version.
    pub fn has_served(&self) -> bool {
        !self.voted.is_lenient() && (!self.voted.ids().is_empty() || 0 < self.committed.version)
    }

    /// The active configuration.
    pub fn committed(&self) -> &Arc<EnsembleConfig> {
        &self.committed
    }

    /// The configuration that is proposed but not active yet.
    pub fn proposed(&self) -> Option<&Arc<EnsembleConfig>> {
        self.proposed.as_ref()
    }

    /// The proposed configuration if there is one, and otherwise the active one.
    pub fn last_seen(&self) -> &Arc<EnsembleConfig> {
        self.proposed.as_ref().unwrap_or(&self.committed)
    }

    /// Whether the members can change while the server runs (`reconfigEnabled`).
    pub fn is_dynamic(&self) -> bool {
        self.dynamic
    }

    /// The text of [`Membership::committed`].
    pub fn text(&self) -> &Bytes {
        &self.text
    }

    /// Whether the servers for which `has` holds are a quorum of both the old and the new members.
    pub fn is_quorum(&self, mut has: impl FnMut(ServerId) -> bool) -> bool {
        self.committed.is_quorum(&mut has)
            && self.proposed.as_ref().is_none_or(|config| config.is_quorum(&mut has))
    }

    /// Whether the servers that `has` accepts are a quorum of the old or of the new members. One
    /// quorum suffices for joining an established leader: that leader has already won the quorums
    /// it needs, and may know that the reconfig has failed.
    pub fn is_quorum_of_either(&self, mut has: impl FnMut(ServerId) -> bool) -> bool {
        self.committed.is_quorum(&mut has)
            || self.proposed.as_ref().is_some_and(|config| config.is_quorum(&mut has))
    }

    /// Adds the current voters to `voted`, so that one that later reports no history counts as
    /// having lost its data. Returns whether any was added.
    pub(crate) fn serve(&mut self) -> bool {
        let voters: Vec<_> = self.voters().collect();
        self.voted.serves_with(voters.into_iter())
    }

    /// Whether `server` is a voter in the active or the proposed configuration.
    pub fn is_voter(&self, server: ServerId) -> bool {
        self.committed.is_voter(server)
            || self.proposed.as_ref().is_some_and(|config| config.is_voter(server))
    }

    /// Whether `server` is a member of the active or the proposed configuration.
    pub fn contains(&self, server: ServerId) -> bool {
        self.committed.servers.contains_key(&server)
            || self.proposed.as_ref().is_some_and(|config| config.servers.contains_key(&server))
    }

    /// The voters of the active and the proposed configuration, each once.
    pub fn voters(&self) -> impl Iterator<Item = ServerId> + '_ {
        let new = self.proposed.iter().flat_map(|config| config.voters());
        self.committed.voters().chain(new.filter(|id| !self.committed.is_voter(*id)))
    }

    /// Whether `server` is an observer in the active configuration. False for a non-member, which
    /// joins as a non-voting follower.
    pub fn observes(&self, server: ServerId) -> bool {
        self.committed.servers.contains_key(&server) && !self.committed.is_voter(server)
    }

    /// Treats a reconfig found in the log at startup as proposed, as it may have been acknowledged.
    ///
    /// An unversioned configuration file comes from an operator, and overrides the log until a peer
    /// supplies a versioned configuration. If the peer's configuration is older than `logged`,
    /// decisions need a quorum of each.
    pub fn recover(&mut self, logged: EnsembleConfig) {
        if self.committed.version != 0 {
            self.propose(logged);
        } else {
            self.logged = Some(Arc::new(logged));
        }
    }

    /// Records `config` as proposed and returns true, if it is newer than all known configurations.
    pub(crate) fn propose(&mut self, config: EnsembleConfig) -> bool {
        let newer = self.dynamic && self.last_seen().version < config.version;
        if newer {
            self.proposed = Some(Arc::new(config));
        }
        newer
    }

    /// Drops the proposed configuration and returns true, if its zxid is beyond the log's end
    /// `last`. If the old members elect this server, no quorum of them has acknowledged that
    /// reconfig.
    pub(crate) fn forget_unlogged(&mut self, last: Zxid) -> bool {
        self.proposed.take_if(|proposed| last.0 < proposed.version).is_some()
    }

    /// Resets the configuration's version to 0, so that any versioned configuration replaces it.
    /// Used when a recovery replaces this ensemble, as versions of two ensembles are not
    /// comparable.
    pub(crate) fn forget_version(&mut self) {
        if self.dynamic {
            Arc::make_mut(&mut self.committed).version = 0;
            self.text = self.committed.to_string().into();
            (self.proposed, self.logged) = (None, None);
        }
    }

    /// Records the configuration from NEWLEADER. A newer proposed configuration is dropped, because
    /// its reconfig has failed. Returns true if anything has changed.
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

    /// Activates `config`. Returns the previous configuration, or `None` if `config` is not newer.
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
