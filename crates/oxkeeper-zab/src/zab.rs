//! One server's state machine, which passes inputs and timeouts to the election or to its role.
//!
//! A server is LOOKING, and then FOLLOWING, OBSERVING or LEADING. When that role ends, it waits for
//! its disk to catch up, and is LOOKING again. Source: `docs/spec/quorum-protocol.md` 4.

mod damage;
mod failover;
mod identity;
mod members;
mod roles;
mod status;

use std::hash::{Hash, Hasher};

use oxkeeper_proto::failover::SUSPECTING;
use oxkeeper_proto::quorum::{Notification, Packet, PacketKind};
use oxkeeper_proto::{Epoch, Epochs, ServerId};

use crate::core::{Core, DiskAnswer};
use crate::election::{Election, Vote};
use crate::error::Lost;
use crate::leader::Leader;
use crate::learner::{Learner, SyncKind};
use crate::links::{LinkEvent, Links, SyncCounts};
use crate::{Config, History, Input, LinkId, Output};

#[derive(Clone, Debug, Hash)]
enum Role {
    Looking,
    Learning(Box<Learner>),
    Leading(Box<Leader>),
    /// The role has ended. The next election waits for the disk to be idle, and for any backoff.
    Stopping,
}

/// One server's Zab state machine; see the crate's documentation for the driver's duties.
#[derive(Clone, Debug)]
pub struct Zab {
    core: Core,
    election: Election,
    role: Role,
    vote: Vote,
    /// The next leader, if it is known without an election, as after a transfer or a reconfig.
    next_vote: Option<Vote>,
    /// After stepping down, this server does not vote until this time, so that another one leads.
    abstain_until_ms: Option<u64>,
    /// The epoch that this server led last, and when Apache ZooKeeper would have ended it, in ms.
    last_leadership: Option<(Epoch, u64)>,
    last_sync: Option<SyncKind>,
    /// Why the last role ended.
    last_loss: Option<Lost>,
    /// The number of roles that have ended.
    ended_roles: u64,
    sync_counts: SyncCounts,
    elections: u64,
    /// The number of consecutive roles that ended before they served.
    failures: u64,
    /// How many of them were leaderships whose wait for a quorum has expired.
    expired_waits: u64,
    /// How often this observer has tried to connect to an observer master.
    masters_tried: u64,
    /// The leader under which this server has last served.
    previous_leader: Option<ServerId>,
    /// When the next election may begin.
    election_at_ms: u64,
    /// When this server last stopped serving, or when it started.
    idle_since_ms: u64,
    recovery_request: identity::RecoveryRequest,
}

/// `oxkeeper-explore` merges states with equal hashes, so this covers the fields that decide
/// behavior. It leaves out statistics, backoff, and the state that the next election resets.
impl Hash for Zab {
    fn hash<H: Hasher>(&self, hasher: &mut H) {
        let Zab {
            core,
            election,
            role,
            vote,
            next_vote,
            abstain_until_ms,
            masters_tried,
            last_leadership: _,
            last_sync: _,
            last_loss: _,
            ended_roles: _,
            sync_counts: _,
            elections: _,
            failures: _,
            expired_waits: _,
            previous_leader: _,
            election_at_ms: _,
            idle_since_ms: _,
            recovery_request: _,
        } = self;
        (core, role, vote, next_vote, masters_tried, abstain_until_ms.is_some()).hash(hasher);
        matches!(role, Role::Learning(_)).then_some(core.leader).hash(hasher);
        election.hash(matches!(role, Role::Looking), hasher);
    }
}

impl Role {
    /// The links to this server's learners, if it is the leader or an observer master.
    fn links(&self) -> Option<&Links> {
        match self {
            Role::Leading(leader) => Some(&leader.links),
            Role::Learning(learner) => learner.observers.as_ref().map(|observers| &observers.links),
            Role::Looking | Role::Stopping => None,
        }
    }
}

impl Zab {
    /// Creates a server from the epochs and the history on its disk. It starts LOOKING.
    pub fn new(
        config: Config,
        epochs: Epochs,
        history: History,
        now_ms: u64,
        out: &mut Vec<Output>,
    ) -> Zab {
        let election = Election::new(config.me, config.fast_election);
        let recover = config.members.identity.as_ref().is_some_and(|identity| identity.recover);
        let recover = recover.then_some(config.members.recover_above);
        let vote = Vote {
            leader: config.me,
            zxid: history.last_zxid,
            round: 0,
            peer_epoch: i64::from(epochs.current),
        };
        let mut zab = Zab {
            core: Core::new(config, epochs, history, now_ms),
            election,
            role: Role::Looking,
            vote,
            next_vote: None,
            abstain_until_ms: None,
            last_leadership: None,
            last_sync: None,
            last_loss: None,
            ended_roles: 0,
            sync_counts: SyncCounts::default(),
            elections: 0,
            failures: 0,
            expired_waits: 0,
            masters_tried: 0,
            previous_leader: None,
            election_at_ms: now_ms,
            idle_since_ms: now_ms,
            recovery_request: Default::default(),
        };
        zab.on_recovery(recover, out);
        if !zab.is_recovering() {
            zab.start_election(out);
        }
        zab
    }

    /// When [`Self::on_timeout`] must be called, in ms.
    pub fn next_timeout(&self) -> Option<u64> {
        match &self.role {
            Role::Looking => {
                let votes_ms = self.abstain_until_ms.unwrap_or(u64::MAX);
                Some(self.election.next_timeout().min(votes_ms))
            }
            Role::Learning(learner) => Some(learner.next_timeout()),
            Role::Leading(leader) => Some(leader.next_timeout(&self.core)),
            Role::Stopping => self.core.disk_idle().then_some(self.election_at_ms),
        }
    }

    /// Handles all deadlines that have passed.
    pub fn on_timeout(&mut self, now_ms: u64, out: &mut Vec<Output>) {
        self.core.pass_time(now_ms);
        let votes_again = self.abstain_until_ms.take_if(|until_ms| *until_ms <= now_ms).is_some();
        if matches!(self.role, Role::Looking) && (self.forget_members(out) || votes_again) {
            self.start_election(out);
        }
        match &mut self.role {
            Role::Looking => {
                let elected = self.election.on_timeout(self.core.at(), out);
                self.elected(elected, out);
            }
            Role::Learning(learner) => {
                let result = learner.on_timeout(&self.core, out);
                self.end_if_lost(result, out);
                self.check_leader_silence(out);
            }
            Role::Leading(leader) => {
                let result = leader.on_timeout(&mut self.core, out);
                self.end_if_lost(result, out);
            }
            Role::Stopping => self.finish_stop(out),
        }
        self.apply_members_change(out);
    }

    /// Handles one input, and appends the resulting actions to `out`.
    pub fn handle(&mut self, now_ms: u64, input: Input, out: &mut Vec<Output>) {
        use Role::{Leading, Learning};
        self.core.pass_time(now_ms);
        let core = &mut self.core;
        let mut result = Ok(());
        match (input, &mut self.role) {
            (Input::Notified { from, notification }, _) => {
                return self.on_notification(from, notification, out);
            }
            (Input::ElectionLink { peer, up }, _) => {
                self.election.set_link(now_ms, peer, up);
                if !up {
                    self.forget_peer(peer);
                    // The election may have been waiting only for this peer's vote.
                    self.count_votes(out);
                    self.leave_hopeless_role(out);
                } else if !matches!(self.role, Role::Stopping) {
                    self.election.greet(&self.core.members, peer, (self.state(), self.vote), out);
                }
            }
            (Input::MayFound(may_found), _) => {
                core.members.may_found = may_found;
                self.count_votes(out);
            }
            (Input::RecentFsyncs(mean_ms), _) => core.fsync_ms = mean_ms,
            (Input::SpareMemory(is_spare), _) => core.has_spare_memory = is_spare,
            (Input::ScarceMemory(is_scarce), _) => core.is_memory_scarce = is_scarce,
            (Input::SendVote(_), Role::Stopping) => {}
            (Input::SendVote(to), _) => {
                self.election.send_vote(&self.core.members, to, (self.state(), self.vote), out);
            }
            (Input::Recovery(requested), _) => self.on_recovery(requested, out),

            (Input::Flushed(zxid), _) => self.on_disk(DiskAnswer::Flushed(zxid), out),
            (Input::AcceptedEpochSaved(it), _) => self.on_disk(DiskAnswer::AcceptedEpoch(it), out),
            (Input::CurrentEpochSaved(it), _) => self.on_disk(DiskAnswer::CurrentEpoch(it), out),
            (Input::IdentitySaved, _) => self.on_disk(DiskAnswer::Identity, out),
            (Input::SnapshotSaved, _) => self.on_disk(DiskAnswer::Snapshot, out),
            (Input::DamagedReplaced(it), _) => self.on_disk(DiskAnswer::DamagedReplaced(it), out),
            (Input::NoRoomToReplace, _) => self.on_disk(DiskAnswer::NoRoomToReplace, out),
            (Input::Reloaded(history), _) => self.on_disk(DiskAnswer::Reloaded(history), out),
            (Input::LogTruncated(zxid), _) => self.on_disk(DiskAnswer::LogTruncated(zxid), out),
            (Input::TruncateFailed, _) => self.on_disk(DiskAnswer::TruncateFailed, out),
            (Input::LogRead { link, proposals }, _) => {
                self.on_disk(DiskAnswer::LogRead { link, proposals }, out);
            }

            (Input::LeaderConnected, Learning(learner)) => learner.on_connected(core, out),
            (Input::LeaderClosed, Learning(learner)) => {
                result = Err(Lost::LeaderClosed(learner.serving_server()));
            }
            (Input::FromLeader(it), Learning(learner)) => result = learner.receive(core, it, out),
            (Input::SnapshotProgress, Learning(learner)) => {
                learner.heard(core);
                learner.report_progress(core, out);
            }
            (Input::SnapshotReceived, Learning(learner)) => learner.on_snapshot_received(core, out),
            (Input::SnapshotUnrelated, Learning(learner)) => {
                result = learner.keep_unrelated_history(core, out).map_err(|it| learner.lost(it));
            }
            (Input::Forward(packet), Learning(learner)) => learner.forward(core, packet, out),
            (Input::Sync(packet), Learning(learner)) => learner.local_sync(core, packet, out),
            (Input::PingReply { zxid, touches }, Learning(learner)) if learner.is_up_to_date() => {
                out.push(Output::to_leader(Packet::with(PacketKind::Ping, zxid, touches)));
            }

            (Input::Propose(it), Leading(leader)) => result = leader.propose(core, it, out),
            (Input::Sync(packet), Leading(leader)) if leader.serving() => {
                leader.local_sync(core, &packet, out);
            }
            // A retiring leader must keep its links until the learners have read whom to follow.
            (Input::StepDown, Leading(leader)) if leader.is_retiring() || leader.is_restoring() => {
            }
            (Input::StepDown, Leading(_)) => result = Err(Lost::ZxidsUsedUp),
            (Input::Handover(wanted), Leading(leader)) => leader.hand_over(core, wanted, out),
            (Input::Restore { above }, Leading(leader)) => leader.restore(core, above, out),

            (Input::LearnerConnected(link), _) => self.on_link(link, LinkEvent::Connected, out),
            (Input::LearnerClosed(link), _) => self.on_link(link, LinkEvent::Closed, out),
            (Input::Request(it), _) => self.on_link(it.link, LinkEvent::Request(it), out),
            (Input::FromLearner(link, it), _) => self.on_link(link, LinkEvent::Packet(it), out),
            (Input::SnapshotStreamed { link, bytes, ended }, _) => {
                self.on_link(link, LinkEvent::Streamed { bytes, ended }, out);
            }
            (Input::ToLearner(link, packet), role) => {
                if let Some(links) = role.links() {
                    links.send(link, packet, out);
                }
            }

            // The input is for a role that has ended or does not serve. The replica learns of a
            // role's end from `StopServing`, `Pause` or `Hold`.
            (
                Input::LeaderConnected
                | Input::LeaderClosed
                | Input::FromLeader(_)
                | Input::SnapshotProgress
                | Input::SnapshotReceived
                | Input::SnapshotUnrelated
                | Input::Forward(_)
                | Input::Sync(_)
                | Input::PingReply { .. }
                | Input::Propose(_)
                | Input::StepDown
                | Input::Handover(_)
                | Input::Restore { .. },
                _,
            ) => {}
        }
        self.end_if_lost(result, out);
        self.apply_members_change(out);
        self.note_serving(out);
    }

    fn on_notification(&mut self, from: ServerId, n: Notification, out: &mut Vec<Output>) {
        let may_be_replayed = self.election.note_heard(from);
        if !self.admits(from, &n, out) {
            return;
        }
        self.core.note_history(from, &n);
        self.election.note_data(&self.core.members, from, &n);
        self.learn_members(&n, out);
        if n.state == SUSPECTING {
            self.answer_suspicion(from, &n, out);
        } else if matches!(self.role, Role::Stopping) {
            return self.election.keep_early(self.core.at(), from, n);
        } else {
            let (at, state) = (self.core.at(), self.state());
            let elected = self.election.on_notification(at, from, &n, state, self.vote, out);
            self.elected(elected, out);
        }
        if !may_be_replayed {
            self.note_suspicion(from, &n, out);
        }
        self.leave_hopeless_role(out);
        self.apply_members_change(out);
        self.note_serving(out);
    }

    /// Ends a role that is still waiting for its first contact, if later votes show that it waits in
    /// vain. The others may need this server to elect a leader.
    fn leave_hopeless_role(&mut self, out: &mut Vec<Output>) {
        let is_waiting = match &self.role {
            Role::Learning(learner) => learner.heard_ms().is_none(),
            Role::Leading(leader) => leader.awaits_learners(),
            Role::Looking | Role::Stopping => false,
        };
        if is_waiting && self.election.is_superseded(&self.core.members, self.vote) {
            self.election.rejoin();
            self.end_role(Lost::Superseded(self.vote.leader), out);
        }
    }

    /// Ends the election, if one is running and the votes so far decide it.
    fn count_votes(&mut self, out: &mut Vec<Output>) {
        if matches!(self.role, Role::Looking) {
            let elected = self.election.decide(self.core.at());
            self.elected(elected, out);
        }
    }

    fn on_link(&mut self, link: LinkId, event: LinkEvent, out: &mut Vec<Output>) {
        match &mut self.role {
            Role::Leading(leader) => {
                let result = leader.on_link(&mut self.core, link, event, out);
                self.end_if_lost(result, out);
            }
            Role::Learning(learner) => {
                if let Some(observers) = &mut learner.observers {
                    observers.on_link(&self.core, link, event, &mut learner.uplink, out);
                }
            }
            Role::Looking | Role::Stopping => {}
        }
    }

    /// Updates the vote after an input, and ends backoff and recovery once this server serves.
    /// After synchronization the vote names the new epoch, so that a joining server gets the same
    /// answer from all members.
    fn note_serving(&mut self, out: &mut Vec<Output>) {
        self.election.set_abstains(self.abstains());
        // Put the new epoch into the vote even if this learner still waits for a commit before it
        // serves. A joining member needs that vote to find the leader, and the commit may need that
        // member's ACK.
        if self.serving() || matches!(&self.role, Role::Learning(role) if role.is_up_to_date()) {
            self.vote.peer_epoch = i64::from(self.core.current);
        }
        if self.serving() {
            (self.failures, self.expired_waits) = (0, 0);
            self.abstain_until_ms = None;
            if self.core.identities.is_recovery() {
                self.complete_recovery(out);
            }
        }
    }

    fn abstains(&self) -> bool {
        self.core.lost_tail.is_some() || self.abstain_until_ms.is_some()
    }

    fn on_disk(&mut self, answer: DiskAnswer, out: &mut Vec<Output>) {
        let core = &mut self.core;
        core.on_disk(&answer);
        let result = match &mut self.role {
            Role::Learning(learner) => learner.on_disk(core, answer, out),
            Role::Leading(leader) => leader.on_disk(core, answer, out),
            Role::Looking | Role::Stopping => Ok(()),
        };
        self.end_if_lost(result, out);
        self.finish_stop(out);
    }
}
