//! Read-only queries for the replica and for monitoring.

use oxkeeper_proto::quorum::{NO_VOTE, ServerState};
use oxkeeper_proto::{Epoch, ServerId, Zxid};

use super::{Role, Vote, Zab};
use crate::links::{LearnerStatus, Links, SyncCounts};
use crate::{LeaderCapabilities, LinkId, Lost, Membership, Phase, SyncKind};

impl Zab {
    /// The state that this server reports in notifications.
    pub fn state(&self) -> ServerState {
        match &self.role {
            Role::Looking | Role::Stopping => ServerState::Looking,
            Role::Learning(learner) if learner.observer => ServerState::Observing,
            Role::Learning(_) => ServerState::Following,
            Role::Leading(_) => ServerState::Leading,
        }
    }

    /// The current phase of the protocol.
    pub fn phase(&self) -> Phase {
        match &self.role {
            Role::Looking | Role::Stopping => Phase::Election,
            Role::Learning(learner) => learner.phase(),
            Role::Leading(leader) => leader.phase(),
        }
    }

    /// The current leader, which may be this server.
    pub fn leader(&self) -> Option<ServerId> {
        match &self.role {
            Role::Looking | Role::Stopping => None,
            Role::Learning(learner) => Some(learner.leader),
            Role::Leading(_) => Some(self.core.config.me),
        }
    }

    /// This server's currentEpoch.
    pub fn epoch(&self) -> Epoch {
        self.core.current
    }

    /// This server's acceptedEpoch.
    pub fn accepted_epoch(&self) -> Epoch {
        self.core.accepted
    }

    /// zxid of the last transaction given to `Apply`.
    pub fn applied(&self) -> Zxid {
        self.core.marks.applied()
    }

    /// Whether the current role serves clients.
    pub fn serving(&self) -> bool {
        match &self.role {
            Role::Looking | Role::Stopping => false,
            Role::Learning(learner) => learner.serving(),
            Role::Leading(leader) => leader.serving(),
        }
    }

    /// Whether the disk has still to answer a request, or to flush a transaction.
    pub fn waits_for_disk(&self) -> bool {
        !self.core.disk_idle()
    }

    /// Whether this server's vote counts in an election now.
    pub fn has_vote(&self) -> bool {
        self.core.members.is_voter(self.core.config.me) && !self.abstains()
    }

    /// The voters that may have data, while this server is empty and looks for a leader. It helps
    /// to found no ensemble until each of them has shown that it is empty too.
    pub fn voters_that_may_have_data(&self) -> Vec<ServerId> {
        match self.role {
            Role::Looking => self.election.awaited_by_founding(&self.core.members),
            _ => Vec::new(),
        }
    }

    /// The other voters that this server lacks. A leader lacks those that have not introduced
    /// themselves on its quorum port. Another server lacks those without an election connection,
    /// and during an election also those that have sent no vote.
    pub fn missing_voters(&self) -> Vec<ServerId> {
        let is_present = |id| match self.role {
            Role::Leading(_) => self.learners().any(|learner| learner.server == id),
            Role::Looking => self.election.is_connected(id) && self.election.has_vote_of(id),
            Role::Learning(_) | Role::Stopping => self.election.is_connected(id),
        };
        let others = self.core.members.voters().filter(|id| *id != self.core.config.me);
        others.filter(|id| !is_present(*id)).collect()
    }

    /// The voters whose votes for this server do not count, because they have lost their data.
    pub fn emptied_voters(&self) -> Vec<ServerId> {
        let members = &self.core.members;
        members.voters().filter(|id| members.voted.has_lost_data(*id)).collect()
    }

    /// Whether the tree is exactly the result of the applied transactions, as far as Zab knows.
    /// False between a SNAP and the start of serving, and while a recovery overrules the history.
    pub fn has_exact_tree(&self) -> bool {
        !self.core.fuzzy && !self.is_overruled()
    }

    /// The zxid of the next proposal. `None` if this server may not propose, or has no zxid left.
    pub fn next_zxid(&self) -> Option<Zxid> {
        match &self.role {
            Role::Leading(leader) => leader.next_zxid(&self.core),
            _ => None,
        }
    }

    /// The number of proposals that are appended but not committed.
    pub fn outstanding(&self) -> usize {
        match &self.role {
            Role::Leading(leader) => leader.outstanding(),
            Role::Learning(learner) => learner.outstanding(),
            _ => 0,
        }
    }

    /// The learners of this leader, or the observers of this observer master.
    pub fn learners(&self) -> impl Iterator<Item = LearnerStatus> + '_ {
        self.role.links().into_iter().flat_map(Links::learners)
    }

    /// The learner on `link`, unless the link is closed or the learner has sent no packet yet.
    pub fn learner(&self, link: LinkId) -> Option<LearnerStatus> {
        self.role.links()?.get(&link)?.status(link)
    }

    /// The capabilities of the leader of the current or last role, which may be this server.
    pub fn leader_capabilities(&self) -> LeaderCapabilities {
        self.core.leader
    }

    /// Leader: how many proposals each of its voters has still to acknowledge.
    pub fn lags(&self) -> Vec<(ServerId, u64)> {
        match &self.role {
            Role::Leading(leader) => leader.lags(),
            _ => Vec::new(),
        }
    }

    /// Leader: the last zxid that it and all voters that receive its proposals have logged.
    pub fn logged_by_all(&self) -> Zxid {
        match &self.role {
            Role::Leading(leader) => leader.logged_by_all(&self.core),
            _ => Zxid::ZERO,
        }
    }

    /// Counts the synchronizations of learners that are in progress.
    pub fn syncing(&self) -> SyncCounts {
        self.role.links().map(Links::syncing).unwrap_or_default()
    }

    /// Whether this leader has a restore in progress.
    pub fn is_restoring(&self) -> bool {
        matches!(&self.role, Role::Leading(leader) if leader.is_restoring())
    }

    /// Whether this leader has given up leadership, and will propose nothing more.
    pub fn is_retiring(&self) -> bool {
        matches!(&self.role, Role::Leading(leader) if leader.is_retiring())
    }

    /// The server that this observer is connected to, which may be the leader.
    pub fn observer_master(&self) -> Option<ServerId> {
        match &self.role {
            Role::Learning(learner) if learner.observer => Some(learner.serving_server()),
            _ => None,
        }
    }

    /// The current membership.
    pub fn members(&self) -> &Membership {
        &self.core.members
    }

    /// True if this server leads, and `server` is this server or a live, up-to-date follower.
    pub fn follows_now(&self, server: ServerId) -> bool {
        match &self.role {
            Role::Leading(leader) => leader.follows_now(&self.core, server),
            _ => false,
        }
    }

    /// Whether this leader has begun to transfer leadership.
    pub fn is_transferring(&self) -> bool {
        matches!(&self.role, Role::Leading(leader) if leader.is_transferring())
    }

    /// How this server was brought up to date last, if it is or was a learner.
    pub fn last_sync_kind(&self) -> Option<SyncKind> {
        match &self.role {
            Role::Learning(learner) => learner.sync.or(self.last_sync),
            _ => self.last_sync,
        }
    }

    /// Learners brought up to date by this server, by kind.
    pub fn sync_counts(&self) -> SyncCounts {
        let mut counts = self.sync_counts;
        if let Some(links) = self.role.links() {
            counts += links.sync_counts;
        }
        counts
    }

    /// The number of elections that this server has finished.
    pub fn elections(&self) -> u64 {
        self.elections
    }

    /// How often a learner could not join because its history was newer than the leader's epoch.
    /// Both the learner and the leader count it. Any value above 0 means that members lost data.
    pub fn refused_newer_histories(&self) -> u64 {
        self.core.refused_newer
    }

    /// The last zxid that this server has acknowledged, if its log has lost that transaction. The
    /// server then cannot vote until the other members elect a leader that synchronizes it.
    pub fn lost_tail(&self) -> Option<Zxid> {
        self.core.lost_tail
    }

    /// Why the last role ended; `None` if none has yet.
    pub fn last_loss(&self) -> Option<&Lost> {
        self.last_loss.as_ref()
    }

    /// The number of roles that have ended. When it rises, [`Self::last_loss`] has the reason.
    pub fn ended_roles(&self) -> u64 {
        self.ended_roles
    }

    /// The vote that this server proposes during an election, or the one that elected its leader.
    /// `None` between a role and the next election, and while this server has no candidate.
    pub fn vote(&self) -> Option<Vote> {
        match &self.role {
            Role::Looking => Some(self.election.own_vote()).filter(|it| it.leader != NO_VOTE),
            Role::Stopping => None,
            Role::Learning(_) | Role::Leading(_) => Some(self.vote),
        }
    }

    /// The servers at the other end of this server's quorum links, each with the time of its last
    /// packet in ms. A leader that has sent nothing yet is left out.
    pub fn quorum_contacts(&self) -> Vec<(ServerId, u64)> {
        let links = self.role.links().into_iter().flat_map(|links| links.values());
        let learners = links.filter_map(|link| Some((link.server?, link.heard_ms())));
        let leader = match &self.role {
            Role::Learning(learner) => learner.heard_ms().map(|ms| (learner.serving_server(), ms)),
            _ => None,
        };
        learners.chain(leader).collect()
    }

    /// Whether this server asks for a SNAP, because a TRUNC has failed or a DIFF was too large.
    pub fn needs_snapshot(&self) -> bool {
        self.core.needs_snapshot
    }

    /// The bytes in the fullest queue of unflushed, uncommitted or unsynchronized proposals.
    pub fn queued_bytes(&self) -> usize {
        self.uncommitted_bytes().max(self.core.unflushed.bytes())
    }

    /// The bytes of the proposals that wait for a commit, or for the end of a synchronization.
    pub fn uncommitted_bytes(&self) -> usize {
        match &self.role {
            Role::Learning(learner) => learner.queued_bytes(),
            Role::Leading(leader) => leader.queued_bytes(),
            Role::Looking | Role::Stopping => 0,
        }
    }

    /// `syncLimit` in milliseconds.
    pub fn sync_limit_ms(&self) -> u64 {
        self.core.ticks_ms(self.core.config.sync_limit)
    }

    /// The limit on [`Self::queued_bytes`] without [spare memory](crate::Input::SpareMemory).
    pub fn queue_limit(&self) -> usize {
        self.core.config.limits.queued_bytes
    }
}
