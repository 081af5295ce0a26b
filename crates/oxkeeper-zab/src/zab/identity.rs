//! Ensemble ids in elections, and the recovery after the loss of a majority of the disks.
//!
//! Source: `docs/spec/quorum-protocol.md` 4.3, 4.4.

use oxkeeper_proto::identity::{EnsembleId, Identity, Standing};
use oxkeeper_proto::quorum::{Notification, ServerState};
use oxkeeper_proto::{Epoch, ServerId, Zxid};

use super::{Role, Zab};
use crate::error::Lost;
use crate::history::HistorySummary;
use crate::identity::{RECOVERY_EPOCH_GAP, Relation};
use crate::links::MAX_EPOCH;
use crate::{DiskRequest, Output};

/// Maximum number of servers of other ensembles to remember. Configured members are always added.
const MAX_FOREIGN: usize = 16;

/// What has become of the last request for recovery on this server.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct RecoveryRequest {
    /// The currentEpoch when the server took it up.
    began_in: Epoch,
    /// The epoch in which it has ended. The request's file may be read once more after that.
    ended_in: Option<Epoch>,
    is_dropped: bool,
}

impl Zab {
    /// The id of this server's ensemble, once a quorum has stored it.
    pub fn ensemble_id(&self) -> Option<EnsembleId> {
        self.core.identities.own.confirmed()
    }

    /// The identity that this server sends to its peers.
    pub fn identity(&self) -> &Identity {
        &self.core.identities.own
    }

    /// Connected members that belong to another ensemble, and are refused for that reason.
    pub fn foreign_members(&self) -> Vec<(ServerId, EnsembleId)> {
        self.core.identities.foreign.iter().map(|(server, id)| (*server, *id)).collect()
    }

    /// Whether an operator has run `oxkeeper recover` on this server, and it does not serve yet.
    pub fn is_recovering(&self) -> bool {
        self.core.identities.own.recovering
    }

    /// Whether the last request for recovery on this server has ended without skipping epochs.
    pub fn has_dropped_recovery(&self) -> bool {
        self.recovery_request.is_dropped
    }

    /// Whether `oxkeeper recover` on another member has made this server give up its history.
    pub fn is_overruled(&self) -> bool {
        self.core.identities.is_abandoned()
    }

    /// Leaders without an ensemble id that the recovery on this server refuses to follow.
    pub fn refused_without_id(&self) -> Vec<ServerId> {
        self.core.identities.refused_leader.into_iter().collect()
    }

    /// Whether the driver must compare a received tree with this server's own; see
    /// [`Input::SnapshotUnrelated`](crate::Input::SnapshotUnrelated).
    pub fn doubts_leader(&self) -> bool {
        matches!(&self.role, Role::Learning(learner) if learner.doubted(&self.core).is_some())
    }

    /// Handles the sender's ensemble id. Returns false if the election must ignore this vote.
    pub(super) fn admits(
        &mut self,
        from: ServerId,
        n: &Notification,
        out: &mut Vec<Output>,
    ) -> bool {
        let was_recovery = self.core.identities.is_recovery();
        let had_joined = self.core.identities.recovering_peers.remove(&from);
        self.publish_identity();
        let identities = &mut self.core.identities;
        let Some(theirs) = n.identity.as_ref().filter(|_| identities.is_enabled()) else {
            identities.foreign.remove(&from);
            return true;
        };
        let members = &self.core.members;
        match identities.relation(theirs) {
            // The recovering sender need not be a voter here, as a reconfig may have removed it.
            Relation::Overrules if members.is_voter(from) || members.is_dynamic() => {
                self.abandon(from, n, out);
            }
            Relation::Overrules | Relation::Foreign => {
                // An unknown sender may be a member that was added before this server lost its
                // data. Remember only a few such senders, because they can claim any server id.
                if members.contains(from)
                    || members.is_dynamic() && identities.foreign.len() < MAX_FOREIGN
                {
                    identities.note_foreign(from, theirs.id);
                }
                // The answer lets the peer report the conflict, or abandon its history.
                let current = (self.state(), self.vote);
                self.election.answer_foreign(self.core.at(), from, n, current, out);
                return false;
            }
            Relation::Compatible
                if identities.is_rival(theirs, n.peer_epoch, self.core.current) =>
            {
                // A leader needs the sender's history to refuse it as a learner, and to log that.
                self.core.note_history(from, n);
                let current = (self.state(), self.vote);
                self.election.answer_foreign(self.core.at(), from, n, current, out);
                return false;
            }
            Relation::Compatible if theirs.recovering && members.is_voter(from) => {
                self.join_recovery(from, n, had_joined, out);
                if !was_recovery && self.core.identities.is_recovery() {
                    self.choose_epoch_again(out);
                }
            }
            Relation::Compatible => {}
        }
        self.core.identities.foreign.remove(&from);
        self.publish_identity();
        true
    }

    /// Whether the configuration in a notification may replace this server's. Versions are zxids,
    /// so they can be compared only within one ensemble.
    pub(super) fn trusts_members(&self, n: &Notification) -> bool {
        let own = &self.core.identities.own;
        match &n.identity {
            Some(theirs) if theirs.standing == Standing::Abandoned => false,
            Some(theirs) if own.standing == Standing::Abandoned => {
                theirs.confirmed().is_some_and(|id| id != own.id)
            }
            Some(theirs) => !own.recovering || theirs.id == own.id,
            None => !own.recovering && own.standing != Standing::Abandoned,
        }
    }

    /// Handles a peer of this ensemble that runs `oxkeeper recover`. The newest surviving history
    /// must win, so this server also counts the votes of empty members, unless the peer votes for a
    /// history that is newer than this server's.
    fn join_recovery(
        &mut self,
        from: ServerId,
        n: &Notification,
        had_joined: bool,
        out: &mut Vec<Output>,
    ) {
        if self.is_overruled() {
            return;
        }
        // A vote is normally an upper bound on the sender's history. A FOLLOWING sender's vote is
        // not: it only names the leader, whose history may be older.
        let is_comparable = had_joined || n.state != ServerState::Following as i32;
        let voted_for = HistorySummary { epoch: n.peer_epoch, last: n.zxid };
        if is_comparable && voted_for <= self.core.summary() {
            self.core.identities.recovering_peers.insert(from);
        }
        let confirmed = Identity { standing: Standing::Confirmed, ..self.identity().clone() };
        self.core.save_identity(confirmed, out);
    }

    /// Stops leading if the epoch was chosen before this server heard of the recovery. That epoch
    /// lacks the [`RECOVERY_EPOCH_GAP`], so members that lost their data may have used it before,
    /// and their votes would now establish it again.
    fn choose_epoch_again(&mut self, out: &mut Vec<Output>) {
        if matches!(&self.role, Role::Leading(leader) if leader.awaits_epoch_acks()) {
            self.end_role(Lost::Recovering, out);
        }
    }

    /// Gives up this server's history, because a recovery has overruled it.
    fn abandon(&mut self, by: ServerId, n: &Notification, out: &mut Vec<Output>) {
        if self.core.current == 0 && self.core.marks.applied() <= Zxid::ZERO {
            // An empty server may still have learned the configuration of the overruled ensemble.
            if n.config.as_ref() != Some(self.core.members.text()) {
                self.core.members.forget_version();
            }
            let abstained = self.core.claimed_history().1 < Zxid::ZERO;
            self.core.identities.helps_recovery = true;
            if abstained && matches!(self.role, Role::Looking) {
                self.start_election(out);
            }
            return;
        }
        tracing::warn!(
            "`oxkeeper recover` has overruled this server's history (ensemble id {}, last zxid \
             {}), as server {by} reports. This server will set its data aside and copy the data of \
             the recovered ensemble",
            self.identity().id,
            self.core.marks.applied()
        );
        let id = self.identity().id;
        let abandoned = Identity { id, standing: Standing::Abandoned, ..Identity::default() };
        self.core.save_identity(abandoned, out);
        self.end_recovery(out);
        self.core.identities.foreign.clear();
        self.core.members.forget_version();
        self.next_vote = None;
        self.end_role(Lost::Overruled, out);
    }

    /// An operator requests a recovery from this server's history, or has withdrawn the request.
    pub(super) fn on_recovery(&mut self, request: Option<Epoch>, out: &mut Vec<Output>) {
        // Ignore an epoch near `MAX_EPOCH`: with no epochs left, the ensemble would stop for good.
        let usable = |epoch| if epoch < MAX_EPOCH - 2 * RECOVERY_EPOCH_GAP { epoch } else { 0 };
        let request = request.map(usable);
        let in_progress = self.is_recovering().then_some(self.core.identities.used_epoch);
        if request == in_progress || !self.core.identities.is_enabled() {
            return;
        }
        let Some(used_epoch) = request else {
            tracing::warn!("The request for recovery was withdrawn or has expired");
            return self.end_recovery(out);
        };
        if let Err(reason) = self.check_recovery() {
            if self.recovery_request.ended_in != Some(self.core.current) {
                self.report_dropped_recovery(reason);
            }
            return out.push(Output::Disk(DiskRequest::EndRecovery));
        }
        let identity = self.core.identities.confirmed_alone();
        tracing::warn!(
            "This server is recovering ensemble {} from its own history (last zxid {}). The votes \
             of members without data now count, and members of any other ensemble will set their \
             data aside",
            identity.id,
            self.core.marks.applied()
        );
        self.core.save_identity(identity, out);
        self.core.identities.own.recovering = true;
        self.core.identities.used_epoch = used_epoch;
        self.recovery_request =
            RecoveryRequest { began_in: self.core.current, ..Default::default() };
        self.next_vote = None;
        self.end_role(Lost::Recovering, out);
    }

    fn check_recovery(&self) -> Result<(), &'static str> {
        if self.serving() {
            Err("this server's ensemble has a quorum")
        } else if !self.core.members.committed().is_voter(self.core.config.me) {
            Err("this server is not a participant, so it cannot lead")
        } else if self.core.damaged.is_some() {
            Err("this server's files are damaged")
        } else if self.core.marks.applied() <= Zxid::ZERO {
            Err("this server has no data")
        } else {
            Ok(())
        }
    }

    fn report_dropped_recovery(&mut self, reason: &str) {
        tracing::error!(
            "The request of `oxkeeper recover` was dropped, because {reason}. No epochs were \
             skipped, so zxids of lost members may be used again. If the ensemble needed the \
             recovery, see \"A recovery was dropped\" in the manual"
        );
        self.recovery_request.is_dropped = true;
        self.recovery_request.ended_in = Some(self.core.current);
    }

    /// Ends the recovery, now that this server serves.
    pub(super) fn complete_recovery(&mut self, out: &mut Vec<Output>) {
        if self.is_recovering() {
            self.recovery_request.ended_in = Some(self.core.current);
            if self.core.current < self.recovery_request.began_in.saturating_add(RECOVERY_EPOCH_GAP)
            {
                self.report_dropped_recovery(
                    "the other members had elected a leader without it. This server now has that \
                     leader's data, and its own later writes are only in the safety copy",
                );
            }
        }
        self.end_recovery(out);
    }

    /// Ends the recovery, if there is one.
    fn end_recovery(&mut self, out: &mut Vec<Output>) {
        let identities = &mut self.core.identities;
        identities.recovering_peers.clear();
        identities.refused_leader = None;
        let was_recovering = std::mem::take(&mut identities.own.recovering);
        self.publish_identity();
        if was_recovering {
            out.push(Output::Disk(DiskRequest::EndRecovery));
            // Replace the last notification, which still announces the recovery and which may be
            // waiting for a connection.
            self.election.notify_voters(&self.core.members, (self.state(), self.vote), out);
        }
    }

    /// Forgets the ensemble id and recovery that `peer` reported, as its election link has closed.
    pub(super) fn forget_peer(&mut self, peer: ServerId) {
        self.core.identities.foreign.remove(&peer);
        if !matches!(self.role, Role::Leading(_)) {
            self.core.identities.recovering_peers.remove(&peer);
        }
        self.publish_identity();
    }

    /// Updates the identity that notifications carry, and whether the votes of empty members count.
    pub(super) fn publish_identity(&mut self) {
        self.election.set_identity(self.core.identities.claim());
        self.core.members.voted.set_recovery(self.core.identities.is_recovery());
    }
}
