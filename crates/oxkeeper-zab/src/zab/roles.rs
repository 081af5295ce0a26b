//! Begins and ends roles.
//!
//! Source: `docs/spec/quorum-protocol.md` 4.

use oxkeeper_proto::quorum::ServerState;
use oxkeeper_proto::{ServerId, Zxid};

use super::{Leader, Learner, Role, Vote, Zab};
use crate::clients::Clients;
use crate::queue::ProposalQueue;
use crate::{DiskRequest, LeaderCapabilities, Lost, Output, PortRequest};

/// Each role that fails before serving adds this delay to the next election, so that a leader that
/// refuses this server is not retried in a tight loop.
const BACKOFF_STEP_MS: u64 = 50;
/// The maximum delay that failed roles add before the next election.
const MAX_BACKOFF_MS: u64 = 200;
/// After this long without serving, an observer bypasses the observer masters and dials the leader
/// in three of four attempts. The share is high because a reconfig that makes observers voters may
/// need several of them connected at once.
const MASTERS_ONLY_MS: u64 = 3_000;
/// A leader that steps down without naming the next leader does not vote for this many ticks.
const ABSTAIN_TICKS: u64 = 2;

/// Hashes a number, so that neighboring inputs give unrelated results.
fn mix(number: u64) -> u64 {
    let mixed = (number ^ (number >> 32)).wrapping_mul(0x9E37_79B9_7F4A_7C15);
    (mixed ^ (mixed >> 32)).wrapping_mul(0xD6E8_FEB8_6659_FD93)
}

/// The parts of an ended role that decide what happens next.
#[derive(Default)]
struct EndedRole {
    /// Proposals that are logged but not committed.
    pending: ProposalQueue,
    /// The server to which leadership was transferred.
    transferee: Option<ServerId>,
}

impl Zab {
    pub(super) fn start_election(&mut self, out: &mut Vec<Output>) {
        self.role = Role::Looking;
        if matches!(self.core.clients, Clients::Paused { .. }) {
            self.core.clients.disconnect(out);
        }
        self.election.set_abstains(self.abstains());
        self.publish_identity();
        self.election.await_all_until(self.core.damaged.map_or(0, |it| it.promise_ends_ms));
        // The driver logs damage, because only it knows the file.
        if let Some(acknowledged) = self.core.lost_tail.filter(|_| self.core.damaged.is_none()) {
            let extent = match acknowledged.counter() {
                Zxid::COUNTER_END => "in its missing log directory".to_owned(),
                _ => format!("up to zxid {acknowledged}"),
            };
            tracing::warn!(
                "This server has acknowledged transactions {extent}, but its log ends at zxid {}. \
                 It cannot vote until a leader has synchronized it, so the other members must form \
                 a quorum without it. Until they do, keep the data directories of all members",
                self.core.marks.applied()
            );
        }
        let (current, last) = self.core.claimed_history();
        let elected = self.election.start(self.core.at(), last, current, out);
        self.elected(elected, out);
    }

    pub(super) fn elected(&mut self, elected: Option<Vote>, out: &mut Vec<Output>) {
        let Some(vote) = elected else { return };
        if self.core.only_follows() && vote.leader == self.core.config.me {
            // Empty members have elected this server, but the member that is recovering must lead.
            return self.end_role(Lost::Overruled, out);
        }
        let observer = self.core.members.observes(self.core.config.me);
        if self.core.is_in_memory() && !observer {
            // This observer becomes a voter, so it must first make its history durable.
            (self.role, self.next_vote) = (Role::Stopping, Some(vote));
            let epoch = self.core.current;
            self.core.keep_on_disk(epoch, out);
            if self.core.current < epoch {
                self.core.disk(DiskRequest::SaveCurrentEpoch(epoch), out);
            }
            return;
        }
        self.elections += 1;
        self.vote = vote;
        self.election.finish();
        let config = &self.core.config;
        tracing::info!(
            server = config.me,
            leader = vote.leader,
            zxid = %vote.zxid,
            round = vote.round,
            "A leader is elected"
        );
        if vote.leader == config.me {
            assert!(self.core.lost_tail.is_none(), "a server with a lost tail does not lead");
            self.core.leader = LeaderCapabilities::own(config);
            let leader = Leader::new(&mut self.core, self.expired_waits, out);
            self.role = Role::Leading(Box::new(leader));
        } else {
            self.core.leader = LeaderCapabilities::default();
            if observer && self.core.config.observers.in_memory && self.core.damaged.is_none() {
                self.core.keep_in_memory();
            }
            // An observer master must spare the observers that hold clients a SNAP, like a leader.
            let has_holds = self.core.config.failover.hold_ms > 0;
            self.core
                .log
                .set_extended(self.core.config.observers.masters && !observer && has_holds);
            let master = if observer { self.next_master(vote.leader) } else { None };
            let learner = Learner::new(&self.core, vote, observer, master, self.failures, out);
            self.role = Role::Learning(Box::new(learner));
        }
        self.election.notify_askers(&self.core.members, self.state(), vote, out);
    }

    /// Chooses the follower that this observer tries next as its observer master. Each observer
    /// cycles through the followers in its own shuffled order. The leader has no master port.
    ///
    /// Returns `None` to connect directly to the leader. This is also the fallback if the followers
    /// keep failing: they may not accept observers, or a pending reconfig may make this server a
    /// voter for which the leader waits.
    fn next_master(&mut self, leader: ServerId) -> Option<ServerId> {
        let rules = self.core.config.observers;
        let idle = self.idle_since_ms + MASTERS_ONLY_MS <= self.core.now_ms;
        let tries_leader = idle && !self.failures.is_multiple_of(4);
        if !rules.masters || tries_leader || self.core.members.is_voter(self.core.config.me) {
            return None;
        }
        let voters = self.core.members.committed().voters();
        let mut masters: Vec<_> = voters.filter(|voter| *voter != leader).collect();
        if masters.len() > 1 && self.core.now_ms < self.core.hold_ends_ms {
            // The previous leader may be silent, and held clients cannot wait for that timeout.
            masters.retain(|voter| Some(*voter) != self.previous_leader);
        }
        masters.sort_by_key(|id| mix(rules.seed ^ *id as u64));
        let turn = self.masters_tried as usize;
        self.masters_tried += 1;
        masters.get(turn % masters.len().max(1)).copied()
    }

    /// A random delay before this observer's next election, so that observers reconnect gradually.
    fn observer_pause_ms(&self) -> u64 {
        let rules = self.core.config.observers;
        let masters = self.core.members.committed().voters().count().saturating_sub(1) as u64;
        let all_tried = !rules.masters || self.masters_tried.is_multiple_of(masters.max(1));
        let reconnect_delay_ms = if all_tried { rules.reconnect_delay_ms } else { 0 };
        let draw = mix(rules.seed.wrapping_add(self.elections)) >> 32;
        let part = |limit_ms: u64| (draw * limit_ms.min(u64::from(u32::MAX))) >> 32;
        part(rules.election_delay_ms) + part(reconnect_delay_ms)
    }

    pub(super) fn end_if_lost(&mut self, result: Result<(), Lost>, out: &mut Vec<Output>) {
        if let Err(lost) = result {
            self.end_role(lost, out);
        }
    }

    /// Ends the role. Its uncommitted proposals are applied, because the tree and the log must
    /// agree when this server votes. The next leader decides whether they survive.
    pub(super) fn end_role(&mut self, lost: Lost, out: &mut Vec<Output>) {
        let hold = self.hold_after(&lost);
        let was_direct = matches!(&self.role, Role::Learning(learner) if learner.master.is_none());
        if let (Role::Leading(leader), Lost::NoQuorum, None) = (&self.role, &lost, hold) {
            leader.forbid_hold(&self.core, out);
        }
        self.note_end_of_leadership(&lost);
        self.schedule_election();
        if hold.is_some_and(|hold| hold.follows_silence) {
            // An observer's configured delay must not make a needless election cost its clients.
            self.election_at_ms = self.election_at_ms.min(self.core.now_ms + MAX_BACKOFF_MS);
        }
        if let Some(damaged) = self.core.damaged {
            self.election_at_ms = self.election_at_ms.max(damaged.retry_at_ms);
        }
        let EndedRole { pending, transferee } = self.close_role(&lost, out);
        tracing::info!(
            server = self.core.config.me,
            reason = %lost,
            "This server is leaving the role that it took after the last election"
        );
        if let Some(leader) = transferee {
            self.next_vote = Some(Vote { leader, zxid: self.core.marks.applied(), ..self.vote });
        }
        let history_is_in_doubt = matches!(lost, Lost::Recovering | Lost::Overruled);
        let clients = &mut self.core.clients;
        match (*clients, hold) {
            (Clients::Served, Some(hold)) => {
                self.core.hold_ends_ms = hold.until_ms;
                clients.hold(self.core.current, was_direct, hold, out);
            }
            // Keep clients only if `pending` is empty, or they would see uncommitted proposals.
            (Clients::Served, None) if transferee.is_some() && pending.is_empty() => {
                clients.pause(self.core.current, out)
            }
            (Clients::Held { .. }, _) if !history_is_in_doubt => {}
            _ => clients.disconnect(out),
        }
        self.last_loss = Some(lost);
        self.ended_roles += 1;
        for proposal in pending {
            self.core.apply(proposal, out);
        }
        self.finish_stop(out);
    }

    /// Sets the earliest time of the election that follows the current role.
    fn schedule_election(&mut self) {
        self.election_at_ms =
            self.core.now_ms + (BACKOFF_STEP_MS * self.failures).min(MAX_BACKOFF_MS);
        if self.state() == ServerState::Observing {
            self.election_at_ms += self.observer_pause_ms();
        }
        if self.serving() {
            self.idle_since_ms = self.core.now_ms;
            self.previous_leader = self.leader();
        } else {
            self.failures += 1;
        }
    }

    /// Closes the links of the current role, keeps its statistics, and enters [`Role::Stopping`].
    fn close_role(&mut self, lost: &Lost, out: &mut Vec<Output>) -> EndedRole {
        (self.last_sync, self.sync_counts) = (self.last_sync_kind(), self.sync_counts());
        self.expired_waits += u64::from(matches!(lost, Lost::NoQuorumInTime { .. }));
        self.core.log.set_extended(false);
        match std::mem::replace(&mut self.role, Role::Stopping) {
            Role::Learning(learner) => {
                if learner.observers.is_some() {
                    out.push(Output::Port(PortRequest::StopListening));
                }
                out.push(Output::Port(PortRequest::CloseLeader));
                let transferee = if let Lost::HandedOver(to) = lost { Some(*to) } else { None };
                EndedRole { transferee, pending: learner.into_pending() }
            }
            Role::Leading(leader) => {
                out.push(Output::Port(PortRequest::StopListening));
                if leader.steps_down() {
                    self.abstain_until_ms =
                        Some(self.core.now_ms + self.core.ticks_ms(ABSTAIN_TICKS));
                }
                EndedRole { transferee: leader.transferee(), pending: leader.into_outstanding() }
            }
            Role::Looking | Role::Stopping => EndedRole::default(),
        }
    }

    /// Whether the stream of a leader's snapshot is arriving.
    pub fn receives_snapshot(&self) -> bool {
        matches!(&self.role, Role::Learning(learner) if learner.receives_snapshot())
    }

    /// Records that the replica has freed its tree while it waits for a snapshot or a reload. If
    /// the role ends without a new tree, the history is reloaded.
    pub fn note_dropped_tree(&mut self) {
        self.core.has_unsaved_tree = true;
    }

    /// Goes on to the election once the disk has caught up.
    pub(super) fn finish_stop(&mut self, out: &mut Vec<Output>) {
        if !matches!(self.role, Role::Stopping) || !self.core.disk_idle() {
            return;
        }
        if self.core.has_unsaved_tree {
            // The tree has changes that were never saved, so return to the history on disk.
            self.core.disk(DiskRequest::Reload, out);
        } else if self.is_recovering() && self.core.accepted < self.core.identities.used_epoch {
            // Raise acceptedEpoch to the backup's epoch, so the next leader picks a higher one.
            self.core.disk(DiskRequest::SaveAcceptedEpoch(self.core.identities.used_epoch), out);
        } else if self.election_at_ms <= self.core.now_ms {
            let leads = |vote: &Vote| vote.leader == self.core.config.me;
            let lacks = self.core.lost_tail.is_some();
            match self.next_vote.take().filter(|vote| !leads(vote) || !lacks) {
                Some(vote) => self.elected(Some(vote), out),
                None => self.start_election(out),
            }
        }
    }
}
