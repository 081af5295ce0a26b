//! One server's protocol state: which role it plays, and how roles follow each other.
//!
//! LOOKING, then FOLLOWING, OBSERVING or LEADING, then, when that ends for whatever reason, a stop in
//! which the disk catches up, and LOOKING again. Source: `docs/spec/quorum-protocol.md` 4.

mod failover;
mod identity;

use std::hash::{Hash, Hasher};

use oxkeeper_proto::ensemble::EnsembleConfig;
use oxkeeper_proto::failover::SUSPECTING;
use oxkeeper_proto::quorum::{Notification, Packet, PacketKind, ServerState};
use oxkeeper_proto::{Epoch, Epochs, ServerId, Zxid};

use crate::capabilities::LeaderCapabilities;
use crate::clients::Clients;
use crate::core::{Core, DiskAnswer, MembersChanged};
use crate::election::{Election, Vote};
use crate::error::Lost;
use crate::leader::Leader;
use crate::learner::{Learner, SyncKind};
use crate::links::{LearnerStatus, LinkEvent, Links, SyncCounts};
use crate::membership::stays_voter;
use crate::queue::ProposalQueue;
use crate::{Config, DiskRequest, History, Input, LinkId, Membership, Output, Phase, PortRequest};

/// A leader that turns this server away at once is not asked again at once: the pause before the next
/// election grows by this with each failure, in ms.
const PAUSE_MS: u64 = 50;
/// A server that has not served for so long no longer waits for members that were proposed and are not in its
/// log.
const FORGET_MS: u64 = 90_000;
/// An observer that no master has served for so long turns to the leader itself, and to a master only every fourth
/// time: a leader may need several such servers at once.
const MASTERS_ALONE_MS: u64 = 3_000;
/// Longest pause, in ms.
const LONGEST_PAUSE_MS: u64 = 200;
/// A leader that left leadership to whomever the others elect is no candidate for so many ticks.
const ASIDE_TICKS: u64 = 2;

/// Spreads numbers over all of their range: neighbours go far apart.
fn mix(number: u64) -> u64 {
    let mixed = (number ^ (number >> 32)).wrapping_mul(0x9E37_79B9_7F4A_7C15);
    (mixed ^ (mixed >> 32)).wrapping_mul(0xD6E8_FEB8_6659_FD93)
}

#[derive(Clone, Debug, Hash)]
enum Role {
    Looking,
    Learning(Box<Learner>),
    Leading(Box<Leader>),
    /// The role has ended; the disk must answer everything it was asked before the next vote, and
    /// after failures in a row some time must pass.
    Stopping,
}

/// The parts of an ended role that decide what happens next.
#[derive(Default)]
struct EndedRole {
    /// Proposals that are logged but not committed.
    pending: ProposalQueue,
    /// The server to which leadership was transferred.
    heir: Option<ServerId>,
}

/// One server's Zab state machine; see the crate's documentation for the driver's duties.
#[derive(Clone, Debug)]
pub struct Zab {
    core: Core,
    election: Election,
    role: Role,
    vote: Vote,
    /// Whom to follow next without an election: a leader that gives way has named it.
    next_vote: Option<Vote>,
    /// Until when this server does not vote, so that another one leads.
    aside_until_ms: Option<u64>,
    last_sync: Option<SyncKind>,
    /// Why the last role ended.
    last_loss: Option<Lost>,
    sync_counts: SyncCounts,
    elections: u64,
    /// Roles in a row that ended before they served.
    failures: u64,
    /// Observer: how often it has turned to a master.
    masters_tried: u64,
    /// When the next election may begin.
    look_at_ms: u64,
    /// When the last role ended in which this server served, or it started.
    idle_since_ms: u64,
}

/// What decides how the server goes on, and nothing else: two that hash alike do the same from now on, but
/// for the pause before an election. Counts and reasons for operators are left out, as is what the next
/// election clears.
impl Hash for Zab {
    fn hash<H: Hasher>(&self, hasher: &mut H) {
        let Zab {
            core,
            election,
            role,
            vote,
            next_vote,
            aside_until_ms,
            masters_tried,
            last_sync: _,
            last_loss: _,
            sync_counts: _,
            elections: _,
            failures: _,
            look_at_ms: _,
            idle_since_ms: _,
        } = self;
        (core, role, vote, next_vote, masters_tried, aside_until_ms.is_some()).hash(hasher);
        matches!(role, Role::Learning(_)).then_some(core.leader).hash(hasher);
        election.hash(matches!(role, Role::Looking), hasher);
    }
}

impl Role {
    /// The links to those that this server serves.
    fn links(&self) -> Option<&Links> {
        match self {
            Role::Leading(leader) => Some(&leader.links),
            Role::Learning(learner) => learner.observers.as_ref().map(|observers| &observers.links),
            Role::Looking | Role::Stopping => None,
        }
    }
}

impl Zab {
    /// A server with this on its disk. It starts LOOKING.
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
            aside_until_ms: None,
            last_sync: None,
            last_loss: None,
            sync_counts: SyncCounts::default(),
            elections: 0,
            failures: 0,
            masters_tried: 0,
            look_at_ms: now_ms,
            idle_since_ms: now_ms,
        };
        zab.on_recovery(recover, out);
        if !zab.is_recovering() {
            zab.look(out);
        }
        zab
    }

    // ---- for operators and the replica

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
    pub fn restores(&self) -> bool {
        matches!(&self.role, Role::Leading(leader) if leader.restores())
    }

    /// Whether this leader has named its successor, and will propose nothing more.
    pub fn retires(&self) -> bool {
        matches!(&self.role, Role::Leading(leader) if leader.retires())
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
    pub fn gives_way(&self) -> bool {
        matches!(&self.role, Role::Leading(leader) if leader.gives_way())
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

    // ---- time

    /// When [`Self::on_timeout`] must be called, in ms.
    pub fn next_timeout(&self) -> Option<u64> {
        match &self.role {
            Role::Looking => {
                let votes_ms = self.aside_until_ms.unwrap_or(u64::MAX);
                Some(self.election.next_timeout().min(votes_ms))
            }
            Role::Learning(learner) => Some(learner.next_timeout()),
            Role::Leading(leader) => Some(leader.next_timeout(&self.core)),
            Role::Stopping => self.core.disk_idle().then_some(self.look_at_ms),
        }
    }

    /// A deadline has passed.
    pub fn on_timeout(&mut self, now_ms: u64, out: &mut Vec<Output>) {
        self.core.pass_time(now_ms);
        let votes_again = self.aside_until_ms.take_if(|until_ms| *until_ms <= now_ms).is_some();
        if matches!(self.role, Role::Looking) && (self.forget_members(out) || votes_again) {
            self.look(out);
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
        self.follow_members(out);
    }

    // ---- inputs

    /// Takes one input; appends what must be done.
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
                }
            }
            (Input::MayFound(may_found), _) => {
                core.members.may_found = may_found;
                self.count_votes(out);
            }
            (Input::SendVote(_), Role::Stopping) => {}
            (Input::SendVote(to), _) => {
                self.election.tell(&self.core.members, to, (self.state(), self.vote), out);
            }
            (Input::Recovery(requested), _) => self.on_recovery(requested, out),

            (Input::Flushed(zxid), _) => self.on_disk(DiskAnswer::Flushed(zxid), out),
            (Input::AcceptedEpochSaved(it), _) => self.on_disk(DiskAnswer::AcceptedEpoch(it), out),
            (Input::CurrentEpochSaved(it), _) => self.on_disk(DiskAnswer::CurrentEpoch(it), out),
            (Input::IdentitySaved, _) => self.on_disk(DiskAnswer::Identity, out),
            (Input::SnapshotSaved, _) => self.on_disk(DiskAnswer::Snapshot, out),
            (Input::Reloaded(history), _) => self.on_disk(DiskAnswer::Reloaded(history), out),
            (Input::TruncateFailed, _) => self.on_disk(DiskAnswer::CannotCut, out),
            (Input::LogRead { link, proposals }, _) => {
                self.on_disk(DiskAnswer::LogRead { link, proposals }, out);
            }

            (Input::LeaderConnected, Learning(learner)) => learner.on_connected(core, out),
            (Input::LeaderClosed, Learning(learner)) => {
                result = Err(Lost::LeaderClosed(learner.serving_server()));
            }
            (Input::FromLeader(it), Learning(learner)) => result = learner.receive(core, it, out),
            (Input::SnapshotProgress, Learning(learner)) => learner.heard(core),
            (Input::SnapshotReceived, Learning(learner)) => learner.on_snapshot_received(core, out),
            (Input::SnapshotUnrelated, Learning(learner)) => {
                result = learner.keep_unrelated_history(core, out).map_err(|it| learner.lost(it));
            }
            (Input::Forward(packet), Learning(learner)) => learner.forward(packet, out),
            (Input::Sync(packet), Learning(learner)) => learner.local_sync(packet, out),
            (Input::PingReply { zxid, touches }, Learning(learner)) if learner.is_up_to_date() => {
                out.push(Output::to_leader(Packet::with(PacketKind::Ping, zxid, touches)));
            }

            (Input::Propose(it), Leading(leader)) => result = leader.propose(core, it, out),
            (Input::Sync(packet), Leading(leader)) if leader.serving() => {
                leader.local_sync(core, &packet, out);
            }
            // A retiring leader must keep its links until the learners have read whom to follow.
            (Input::StepDown, Leading(leader)) if leader.retires() || leader.restores() => {}
            (Input::StepDown, Leading(_)) => result = Err(Lost::ZxidsUsedUp),
            (Input::Handover(wanted), Leading(leader)) => leader.hand_over(core, wanted, out),
            (Input::Restore { above }, Leading(leader)) => leader.restore(core, above, out),

            (Input::LearnerConnected(link), _) => self.on_link(link, LinkEvent::Connected, out),
            (Input::LearnerClosed(link), _) => self.on_link(link, LinkEvent::Closed, out),
            (Input::FromLearner(link, it), _) => self.on_link(link, LinkEvent::Packet(it), out),
            (Input::SnapshotStreamed { link, bytes, ended }, _) => {
                self.on_link(link, LinkEvent::Streamed { bytes, ended }, out);
            }
            (Input::ToLearner(link, packet), role) => {
                if let Some(links) = role.links() {
                    links.send(link, packet, out);
                }
            }

            // The input was meant for a role that has ended. An effect has told the replica so.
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
        self.follow_members(out);
        self.note_serving(out);
    }

    fn on_notification(&mut self, from: ServerId, n: Notification, out: &mut Vec<Output>) {
        if !self.admits(from, &n, out) {
            return;
        }
        self.core.note_history(from, &n);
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
        self.note_suspicion(from, &n, out);
        self.follow_members(out);
        self.note_serving(out);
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
                    observers.on_link(&self.core, link, event, out);
                }
            }
            Role::Looking | Role::Stopping => {}
        }
    }

    /// What others may count on.
    ///
    /// After synchronization the vote names the new epoch, so that all members answer joiners alike.
    fn note_serving(&mut self, out: &mut Vec<Output>) {
        self.election.set_abstains(self.abstains());
        // A learner that waits for a commit before it serves must vouch for its leader already: that
        // commit may need the member that asks.
        if self.serving() || matches!(&self.role, Role::Learning(role) if role.is_up_to_date()) {
            self.vote.peer_epoch = i64::from(self.core.current);
        }
        if self.serving() {
            self.failures = 0;
            self.aside_until_ms = None;
            if self.core.identities.is_recovery() {
                self.end_recovery(out);
            }
        }
    }

    fn abstains(&self) -> bool {
        self.core.lost_tail.is_some() || self.aside_until_ms.is_some()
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

    // ---- members

    /// A server that looks for a leader takes over newer members from whoever tells of them; one that has a
    /// leader hears of them from that.
    fn learn_members(&mut self, n: &Notification, out: &mut Vec<Output>) {
        let overruled = self.is_overruled() && matches!(self.role, Role::Stopping);
        let looks = overruled || matches!(self.role, Role::Looking);
        let Some(text) = n.config.as_deref().filter(|_| looks) else { return };
        let newest = self.core.members.committed().version;
        let members = &self.core.members;
        if !members.is_dynamic() || text == members.text() || !self.trusts_members(n) {
            return;
        }
        // What cannot be read is ignored; the vote still counts.
        let config =
            std::str::from_utf8(text).ok().and_then(|text| EnsembleConfig::parse(text).ok());
        if let Some(config) = config.filter(|config| newest < config.version) {
            self.core.activate_members(config, None, out);
            self.follow_members(out);
        }
    }

    /// Members that were proposed, and are not in this server's log, are none that a quorum of the old ones has
    /// acknowledged, if such a quorum elects this server. At first it tries to win theirs, too, which completes
    /// the change; but they may be of no help. True: it waits for them no longer.
    fn forget_members(&mut self, out: &mut Vec<Output>) -> bool {
        let patient =
            self.core.now_ms < self.idle_since_ms + FORGET_MS && !self.core.needs_newer_joiner();
        if patient || !self.core.members.forget_unlogged(self.core.marks.applied()) {
            return false;
        }
        out.push(Output::Members(Box::new(self.core.members.clone())));
        true
    }

    /// Other members are in force: does this server still play the same part under the same leader?
    /// Source: `docs/spec/quorum-protocol.md` 15.4, 15.5.
    fn follow_members(&mut self, out: &mut Vec<Output>) {
        let Some(MembersChanged { before, leader }) = self.core.take_change() else { return };
        let (me, members) = (self.core.config.me, &self.core.members);
        let zxid = self.core.marks.applied();
        let named = leader.map(|leader| Vote { leader, zxid, ..self.vote });
        match &self.role {
            // The votes so far were given to other members.
            Role::Looking => self.look(out),
            Role::Stopping => {}
            Role::Learning(learner) => {
                let stays = match leader {
                    Some(leader) => leader == learner.leader,
                    None => stays_voter(&before, members.committed(), learner.leader),
                };
                if !stays || learner.observer != members.observes(me) {
                    self.next_vote = named;
                    self.end_role(Lost::MembersChanged, out);
                }
            }
            // The others leave it once they have heard who leads them; then it follows.
            Role::Leading(_) => self.next_vote = named.filter(|vote| vote.leader != me),
        }
    }

    // ---- roles

    fn look(&mut self, out: &mut Vec<Output>) {
        self.role = Role::Looking;
        if self.core.clients == Clients::Paused {
            self.core.clients.disconnect(out);
        }
        self.election.set_abstains(self.abstains());
        self.publish_identity();
        if let Some(acknowledged) = self.core.lost_tail {
            tracing::warn!(
                "This server has acknowledged transactions up to zxid {acknowledged}, but its log \
                 ends at zxid {}. It cannot vote until a leader has synchronized it, so the other \
                 members must form a quorum without it. Until they do, keep the data directories \
                 of all members",
                self.core.marks.applied()
            );
        }
        let (current, last) = self.core.claimed_history();
        let elected = self.election.start(self.core.at(), last, current, out);
        self.elected(elected, out);
    }

    fn elected(&mut self, elected: Option<Vote>, out: &mut Vec<Output>) {
        let Some(vote) = elected else { return };
        if self.core.only_follows() && vote.leader == self.core.config.me {
            // Members without data have elected it. It waits for the survivor instead.
            return self.end_role(Lost::Overruled, out);
        }
        let observer = self.core.members.observes(self.core.config.me);
        if self.core.is_in_memory() && !observer {
            // Others will count on it: first its disk must have what it tells them.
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
        self.election.set_silent(None);
        let config = &self.core.config;
        tracing::info!(
            server = config.me,
            leader = vote.leader,
            zxid = %vote.zxid,
            round = vote.round,
            "A leader is elected"
        );
        if vote.leader == config.me {
            assert!(self.core.lost_tail.is_none(), "who lacks what it acknowledged does not lead");
            self.core.leader = LeaderCapabilities::own(config);
            let leader = Leader::new(&mut self.core, self.failures, out);
            self.role = Role::Leading(Box::new(leader));
        } else {
            self.core.leader = LeaderCapabilities::default();
            if observer && self.core.config.observers.in_memory {
                self.core.keep_in_memory();
            }
            let master = if observer { self.next_master(vote.leader) } else { None };
            let learner = Learner::new(&self.core, vote, observer, master, self.failures, out);
            self.role = Role::Learning(Box::new(learner));
        }
        self.election.tell_askers(&self.core.members, self.state(), vote, out);
    }

    /// Whom an observer turns to in the leader's stead: each of the other voters in turn, in an order of its
    /// own. The leader has no port for that. `None`: to the leader itself, also if the others do not help for
    /// long: perhaps none of them serves observers, or none serves at all, because this server is to be a voter
    /// by a change that is under way, and the leader waits for its word.
    fn next_master(&mut self, leader: ServerId) -> Option<ServerId> {
        let rules = self.core.config.observers;
        let idle = self.idle_since_ms + MASTERS_ALONE_MS <= self.core.now_ms;
        let in_vain = idle && !self.failures.is_multiple_of(4);
        if !rules.masters || in_vain || self.core.members.is_voter(self.core.config.me) {
            return None;
        }
        let voters = self.core.members.committed().voters();
        let mut masters: Vec<_> = voters.filter(|voter| *voter != leader).collect();
        masters.sort_by_key(|id| mix(rules.seed ^ *id as u64));
        let turn = self.masters_tried as usize;
        self.masters_tried += 1;
        masters.get(turn % masters.len().max(1)).copied()
    }

    /// How long this observer waits before it looks for a leader: a fleet that has lost its own must not
    /// come back all at once.
    fn observer_pause_ms(&self) -> u64 {
        let rules = self.core.config.observers;
        let masters = self.core.members.committed().voters().count().saturating_sub(1) as u64;
        let all_tried = !rules.masters || self.masters_tried.is_multiple_of(masters.max(1));
        let reconnect_delay_ms = if all_tried { rules.reconnect_delay_ms } else { 0 };
        let draw = mix(rules.seed.wrapping_add(self.elections)) >> 32;
        let part = |limit_ms: u64| (draw * limit_ms.min(u64::from(u32::MAX))) >> 32;
        part(rules.election_delay_ms) + part(reconnect_delay_ms)
    }

    fn end_if_lost(&mut self, result: Result<(), Lost>, out: &mut Vec<Output>) {
        if let Err(lost) = result {
            self.end_role(lost, out);
        }
    }

    /// Ends the role. What it has logged but not committed goes to the tree, for tree and log must
    /// agree when the server votes next; whether it survives is decided by the next leader.
    fn end_role(&mut self, lost: Lost, out: &mut Vec<Output>) {
        let hold_until_ms = self.hold_until_ms(&lost);
        self.schedule_election();
        let EndedRole { pending, heir } = self.close_role(&lost, out);
        tracing::info!(
            server = self.core.config.me,
            reason = %lost,
            "This server is leaving the role that it took after the last election"
        );
        if let Some(leader) = heir {
            self.next_vote = Some(Vote { leader, zxid: self.core.marks.applied(), ..self.vote });
        }
        let history_is_in_doubt = matches!(lost, Lost::Recovering | Lost::Overruled);
        let clients = &mut self.core.clients;
        match (*clients, hold_until_ms) {
            (Clients::Served, Some(until_ms)) => clients.hold(self.core.current, until_ms, out),
            // Paused clients would see the uncommitted proposals that are applied below.
            (Clients::Served, None) if heir.is_some() && pending.is_empty() => clients.pause(out),
            (Clients::Held { .. }, _) if !history_is_in_doubt => {}
            _ => clients.disconnect(out),
        }
        self.last_loss = Some(lost);
        for proposal in pending {
            self.core.apply(proposal, out);
        }
        self.finish_stop(out);
    }

    /// Sets the earliest time of the election that follows the current role.
    fn schedule_election(&mut self) {
        self.look_at_ms = self.core.now_ms + (PAUSE_MS * self.failures).min(LONGEST_PAUSE_MS);
        if self.state() == ServerState::Observing {
            self.look_at_ms += self.observer_pause_ms();
        }
        if self.serving() {
            self.idle_since_ms = self.core.now_ms;
        } else {
            self.failures += 1;
        }
    }

    /// Closes the links of the current role, keeps its statistics, and enters [`Role::Stopping`].
    fn close_role(&mut self, lost: &Lost, out: &mut Vec<Output>) -> EndedRole {
        (self.last_sync, self.sync_counts) = (self.last_sync_kind(), self.sync_counts());
        match std::mem::replace(&mut self.role, Role::Stopping) {
            Role::Learning(learner) => {
                if learner.observers.is_some() {
                    out.push(Output::Port(PortRequest::StopListening));
                }
                out.push(Output::Port(PortRequest::CloseLeader));
                let heir = if let Lost::HandedOver(to) = lost { Some(*to) } else { None };
                EndedRole { heir, pending: learner.into_pending() }
            }
            Role::Leading(leader) => {
                if *lost == Lost::NoQuorum {
                    leader.forbid_hold(&self.core, out);
                }
                out.push(Output::Port(PortRequest::StopListening));
                self.core.log.set_extended(false);
                if leader.steps_aside() {
                    self.aside_until_ms = Some(self.core.now_ms + self.core.ticks_ms(ASIDE_TICKS));
                }
                EndedRole { heir: leader.heir(), pending: leader.into_outstanding() }
            }
            Role::Looking | Role::Stopping => EndedRole::default(),
        }
    }

    /// Goes on to the election once the disk has caught up.
    fn finish_stop(&mut self, out: &mut Vec<Output>) {
        if !matches!(self.role, Role::Stopping) || !self.core.disk_idle() {
            return;
        }
        if self.core.adopted_unsaved {
            // The tree came from a leader, the disk has not seen it.
            self.core.disk(DiskRequest::Reload, out);
        } else if self.is_recovering() && self.core.accepted < self.core.identities.used_epoch {
            // As a promise, the epoch also binds another survivor that leads the recovery.
            self.core.disk(DiskRequest::SaveAcceptedEpoch(self.core.identities.used_epoch), out);
        } else if self.look_at_ms <= self.core.now_ms {
            let leads = |vote: &Vote| vote.leader == self.core.config.me;
            let lacks = self.core.lost_tail.is_some();
            match self.next_vote.take().filter(|vote| !leads(vote) || !lacks) {
                Some(vote) => self.elected(Some(vote), out),
                None => self.look(out),
            }
        }
    }
}
