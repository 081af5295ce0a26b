//! Read-only queries for the replica and for monitoring.

use oxkeeper_proto::quorum::ServerState;
use oxkeeper_proto::{Epoch, ServerId, Zxid};

use super::{Role, Zab};
use crate::links::{LearnerStatus, Links, SyncCounts};
use crate::{LeaderCapabilities, LinkId, Lost, Membership, Phase, SyncKind};

impl Zab {
    /// What the server is doing, as peers are told.
    pub fn state(&self) -> ServerState {
        match &self.role {
            Role::Looking | Role::Stopping => ServerState::Looking,
            Role::Learning(learner) if learner.observer => ServerState::Observing,
            Role::Learning(_) => ServerState::Following,
            Role::Leading(_) => ServerState::Leading,
        }
    }

    /// Where the role stands.
    pub fn phase(&self) -> Phase {
        match &self.role {
            Role::Looking | Role::Stopping => Phase::Election,
            Role::Learning(learner) => learner.phase(),
            Role::Leading(leader) => leader.phase(),
        }
    }

    /// The leader followed, or this server.
    pub fn leader(&self) -> Option<ServerId> {
        match &self.role {
            Role::Looking | Role::Stopping => None,
            Role::Learning(learner) => Some(learner.leader),
            Role::Leading(_) => Some(self.core.config.me),
        }
    }

    /// currentEpoch.
    pub fn epoch(&self) -> Epoch {
        self.core.current
    }

    /// acceptedEpoch.
    pub fn accepted_epoch(&self) -> Epoch {
        self.core.accepted
    }

    /// zxid of the last transaction given to `Apply`.
    pub fn applied(&self) -> Zxid {
        self.core.marks.applied()
    }

    /// Are clients served?
    pub fn serving(&self) -> bool {
        match &self.role {
            Role::Looking | Role::Stopping => false,
            Role::Learning(learner) => learner.serving(),
            Role::Leading(leader) => leader.serving(),
        }
    }

    /// Whether the tree is exactly the result of the transactions applied to it, as far as the
    /// protocol knows. It is not from a SNAP until the server serves, nor while it is overruled.
    pub fn has_exact_tree(&self) -> bool {
        !self.core.fuzzy && !self.is_overruled()
    }

    /// Leader that serves: zxid of the next proposal; `None` at the counter's end.
    pub fn next_zxid(&self) -> Option<Zxid> {
        match &self.role {
            Role::Leading(leader) => leader.next_zxid(&self.core),
            _ => None,
        }
    }

    /// Proposed (or, at a follower, logged), not committed.
    pub fn outstanding(&self) -> usize {
        match &self.role {
            Role::Leading(leader) => leader.outstanding(),
            Role::Learning(learner) => learner.outstanding(),
            _ => 0,
        }
    }

    /// Leader: its learners. Follower: the observers that it serves.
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

    /// Learners that are being brought up to date now.
    pub fn syncing(&self) -> SyncCounts {
        self.role.links().map(Links::syncing).unwrap_or_default()
    }

    /// Is this a leader that takes over a tree, and has not come to that yet?
    pub fn is_restoring(&self) -> bool {
        matches!(&self.role, Role::Leading(leader) if leader.is_restoring())
    }

    /// Whether this leader has named its successor, and will propose nothing more.
    pub fn is_retiring(&self) -> bool {
        matches!(&self.role, Role::Leading(leader) if leader.is_retiring())
    }

    /// Observer: the server that serves it, be it the leader.
    pub fn observer_master(&self) -> Option<ServerId> {
        match &self.role {
            Role::Learning(learner) if learner.observer => Some(learner.serving_server()),
            _ => None,
        }
    }

    /// Who belongs to the ensemble.
    pub fn members(&self) -> &Membership {
        &self.core.members
    }

    /// Leader: is the server up to date and connected, so that it can acknowledge what comes? (It is itself.)
    pub fn follows_now(&self, server: ServerId) -> bool {
        match &self.role {
            Role::Leading(leader) => leader.follows_now(&self.core, server),
            _ => false,
        }
    }

    /// Does this server lead, and is it about to give leadership away?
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

    /// Elections this server has finished.
    pub fn elections(&self) -> u64 {
        self.elections
    }

    /// How often a history newer than a leader's epoch was refused: of a learner by this server as
    /// leader, or this server's own by a leader. Anything but 0 means that members have lost data.
    pub fn refused_newer_histories(&self) -> u64 {
        self.core.refused_newer
    }

    /// The zxid up to which this server had acknowledged, if its disk has lost the end of that: it
    /// has no vote, and must be brought up to date by a leader that others have elected. `None`: it is
    /// a full member.
    pub fn lost_tail(&self) -> Option<Zxid> {
        self.core.lost_tail
    }

    /// Why the last role ended; `None` if none has yet.
    pub fn last_loss(&self) -> Option<&Lost> {
        self.last_loss.as_ref()
    }

    /// Did a leader ask for a cut of the log that could not be made, so that only a snapshot can bring
    /// this server in line?
    pub fn needs_snapshot(&self) -> bool {
        self.core.needs_snapshot
    }

    /// Bytes in the fullest of its queues: not on disk, not committed, or not synchronized yet.
    pub fn queued_bytes(&self) -> usize {
        let of_role = match &self.role {
            Role::Learning(learner) => learner.queued_bytes(),
            Role::Leading(leader) => leader.queued_bytes(),
            Role::Looking | Role::Stopping => 0,
        };
        of_role.max(self.core.unflushed.bytes())
    }

    /// Most that may be in any of them: [`Limits::queued_bytes`](crate::Limits::queued_bytes).
    pub fn queue_limit(&self) -> usize {
        self.core.config.limits.queued_bytes
    }
}
