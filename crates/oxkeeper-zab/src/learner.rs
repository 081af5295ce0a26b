//! The learner: a follower or an observer of one leader.
//!
//! Discovery, synchronization, broadcast. What must be durable before what is acknowledged:
//! acceptedEpoch before ACKEPOCH; the committed history, then currentEpoch, before the ACK of
//! NEWLEADER; each proposal before its own ACK.
//! Source: `docs/spec/quorum-protocol.md` 9.2, 10.7, 10.8, 11.4, 11.5.

mod identity;
mod synchronization;

use std::collections::{BTreeMap, VecDeque};

use bytes::Bytes;
use oxkeeper_proto::ensemble::EnsembleConfig;
use oxkeeper_proto::failover::{CONFIRMATION, Heartbeat};
use oxkeeper_proto::identity::Identity;
use oxkeeper_proto::quorum::{LearnerInfo, PROTOCOL_VERSION, Packet, PacketKind, ack_epoch_data};
use oxkeeper_proto::{Encode, Epoch, ServerId, Zxid};

use crate::capabilities::heartbeat_answer;
use crate::core::{Core, DiskAnswer};
use crate::election::Vote;
use crate::error::{Lost, Misbehaved};
use crate::failover::{NOT_HEARD, Silence};
use crate::links::{MAX_EPOCH, SyncFor};
use crate::observer_master::ObserverMaster;
use crate::queue::ProposalQueue;
use crate::{DiskRequest, Effect, Output, PortRequest, Proposal};

/// How a learner was brought up to date.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[allow(missing_docs)]
pub enum SyncKind {
    Diff,
    Trunc,
    Snap,
}

/// How far the learner has come, or what it waits for.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
enum Step {
    /// Waiting for the connection.
    #[default]
    Connecting,
    /// FOLLOWERINFO or OBSERVERINFO is sent.
    LeaderInfo,
    /// acceptedEpoch is being written; then ACKEPOCH with this currentEpoch.
    SavingAccepted { epoch: Epoch, current: Option<Epoch> },
    /// DIFF, TRUNC or SNAP must come.
    FirstPacket { epoch: Epoch },
    /// The stream behind SNAP is arriving.
    Receiving { epoch: Epoch, zxid: Zxid },
    /// The log is being cut; packets wait in `held`.
    Truncating { epoch: Epoch, zxid: Zxid },
    /// Until NEWLEADER. In memory mode commits go to the tree at once, and a snapshot follows.
    Synchronizing { epoch: Epoch, memory: bool },
    /// NEWLEADER has come; the history is being made durable.
    SavingHistory { epoch: Epoch, snapshot: bool },
    /// currentEpoch is being written; then the ACK of NEWLEADER.
    SavingCurrent { epoch: Epoch },
    /// Waiting for UPTODATE.
    Acknowledged { epoch: Epoch },
    /// Up to date, and serving unless `exact_at` is set.
    Broadcast,
}

/// A follower or observer.
#[derive(Clone, Debug, Default, Hash)]
pub struct Learner {
    /// The leader.
    pub leader: ServerId,
    /// Who serves this observer in the leader's stead.
    pub master: Option<ServerId>,
    /// Those whom this follower serves in the leader's stead, once it serves.
    pub observers: Option<Box<ObserverMaster>>,
    /// The vote that made it the leader, with its history then.
    vote: Vote,
    /// Not a voter: gets INFORM instead of PROPOSAL and COMMIT.
    pub observer: bool,
    step: Step,
    /// The epoch that the leader has announced; 0 before.
    epoch: Epoch,
    /// The identity that the leader has announced. `None` if it ignores ensemble ids.
    leader_identity: Option<Identity>,
    /// The commit that makes a fuzzy tree exact. Clients are not served before it is applied.
    exact_at: Option<Zxid>,
    /// How it was synchronized.
    pub sync: Option<SyncKind>,
    /// The members that came with NEWLEADER, in force with UPTODATE.
    announced: Option<EnsembleConfig>,
    /// Proposals that came during synchronization and are not logged yet.
    remembered: ProposalQueue,
    /// Commits for them, in order.
    commits: VecDeque<Zxid>,
    /// Appended, not yet committed. In broadcast only.
    pending: ProposalQueue,
    /// Appended, not yet acknowledged.
    unacked: VecDeque<Zxid>,
    /// The last zxid of the history so far, for the check against holes.
    last_seen: Zxid,
    /// Packets that arrived while the log was being cut.
    held: VecDeque<Packet>,
    held_bytes: usize,
    heard_ms: u64,
    limit_ms: u64,
    /// The leader's silence, measured against its own timeout.
    pub silence: Silence,
    /// Voters that have lost this leader, and until when each report counts, in ms.
    pub lost_by: BTreeMap<ServerId, u64>,
    /// Multiplies the leader's timeout during synchronization. It doubles with each failed attempt,
    /// because heartbeats wait behind a snapshot, and a slow one must get through in the end.
    backoff: u64,
}

impl Learner {
    /// Connects to the elected leader; an observer perhaps to a master of observers.
    pub fn new(
        core: &Core,
        vote: Vote,
        observer: bool,
        master: Option<ServerId>,
        failures: u64,
        out: &mut Vec<Output>,
    ) -> Learner {
        out.push(Output::Port(match master {
            Some(master) => PortRequest::ConnectMaster(master),
            None => PortRequest::ConnectLeader(vote.leader),
        }));
        Learner {
            leader: vote.leader,
            master,
            vote,
            observer,
            last_seen: core.marks.applied(),
            heard_ms: core.now_ms,
            limit_ms: core.ticks_ms(core.config.init_limit),
            backoff: 1 << failures.min(10),
            ..Learner::default()
        }
    }

    /// Serving clients?
    pub fn serving(&self) -> bool {
        self.is_up_to_date() && self.exact_at.is_none()
    }

    /// Whether UPTODATE has come.
    pub fn is_up_to_date(&self) -> bool {
        self.step == Step::Broadcast
    }

    /// For operators.
    pub fn phase(&self) -> crate::Phase {
        match self.step {
            Step::Broadcast if self.serving() => crate::Phase::Broadcast,
            Step::Connecting | Step::LeaderInfo | Step::SavingAccepted { .. } => {
                crate::Phase::Discovery
            }
            _ => crate::Phase::Synchronization,
        }
    }

    /// Proposals appended but not committed, for the end of the role.
    pub fn into_pending(self) -> ProposalQueue {
        self.pending
    }

    /// Appended, not committed.
    pub fn outstanding(&self) -> usize {
        self.pending.len()
    }

    /// When silence becomes too long.
    pub fn deadline_ms(&self) -> u64 {
        self.heard_ms + self.limit_ms
    }

    /// The next deadline of any kind.
    pub fn next_timeout(&self) -> u64 {
        let observers = self.observers.as_ref().map(|observers| observers.next_timeout());
        observers.into_iter().chain(self.silence.next_check_ms()).fold(self.deadline_ms(), u64::min)
    }

    /// A deadline has passed.
    pub fn on_timeout(&mut self, core: &Core, out: &mut Vec<Output>) -> Result<(), Lost> {
        if self.deadline_ms() <= core.now_ms {
            return Err(self.lost(Misbehaved::Silent(self.limit_ms)));
        }
        if let Some(observers) = &mut self.observers {
            observers.on_timeout(core, out);
        }
        Ok(())
    }

    /// A sign of life.
    pub fn heard(&mut self, core: &Core) {
        self.heard_ms = core.now_ms;
        self.silence.end(core.now_ms);
    }

    /// A heartbeat shows that the leader's process runs. It does not extend `syncLimit`.
    fn on_heartbeat(&mut self, core: &mut Core, packet: &Packet, out: &mut Vec<Output>) {
        let is_synchronized = matches!(self.step, Step::Acknowledged { .. } | Step::Broadcast);
        let watches = core.config.failover.leader_timeout_ms > 0;
        match Heartbeat::of(packet) {
            Some(heartbeat) if is_synchronized => {
                core.leader.read_heartbeat(heartbeat);
                if watches {
                    if packet.zxid == NOT_HEARD && heartbeat.timeout_ms > 0 {
                        self.silence.is_one_way = true;
                    } else {
                        self.silence = Silence::new(heartbeat.timeout_ms.into());
                    }
                    out.push(Output::to_leader(heartbeat_answer(heartbeat)));
                }
            }
            Some(heartbeat) if watches => {
                self.silence = Silence::new(u64::from(heartbeat.timeout_ms) * self.backoff);
            }
            Some(_) | None => {}
        }
        self.silence.end(core.now_ms);
    }

    /// Another voter suspects the leader. A learner that is still joining may not have received the
    /// leader's timeout, so it agrees if the leader has been silent for its own timeout.
    pub fn join_suspicion(&mut self, core: &Core) {
        let timeout_ms = u64::from(core.config.failover.leader_timeout_ms);
        let is_silent =
            timeout_ms > 0 && self.heard_ms.max(self.silence.ended_ms) + timeout_ms <= core.now_ms;
        if is_silent && !self.is_up_to_date() && !self.silence.is_too_long() {
            self.silence = Silence::join(timeout_ms, core.now_ms);
        }
    }

    /// The newest epoch that the leader is known to have, as notifications carry it.
    pub fn leader_epoch(&self) -> i64 {
        self.vote.peer_epoch.max(self.epoch.into())
    }

    /// The server at the other end.
    pub fn serving_server(&self) -> ServerId {
        self.master.unwrap_or(self.leader)
    }

    pub fn lost(&self, error: Misbehaved) -> Lost {
        Lost::Leader { leader: self.serving_server(), error }
    }

    /// Handles a packet from the leader.
    pub fn receive(
        &mut self,
        core: &mut Core,
        packet: Packet,
        out: &mut Vec<Output>,
    ) -> Result<(), Lost> {
        let kind = packet.known_kind();
        if kind == Some(PacketKind::Handover) && packet.data.is_some() && self.is_up_to_date() {
            return Err(self.on_handover(core, &packet));
        }
        if kind == Some(PacketKind::Heartbeat) {
            self.on_heartbeat(core, &packet, out);
            return Ok(());
        }
        self.on_packet(core, packet, out).map_err(|error| self.lost(error))?;
        self.check_queues(core)
    }

    /// Sends a request to the leader, or drops it if this learner does not serve yet.
    pub fn forward(&self, packet: Packet, out: &mut Vec<Output>) {
        if self.serving() {
            out.push(Output::to_leader(packet));
        }
    }

    /// Forwards the sync of a local client.
    pub fn local_sync(&mut self, packet: Packet, out: &mut Vec<Output>) {
        if let Some(observers) = &mut self.observers {
            observers.local_sync();
        }
        self.forward(packet, out);
    }

    /// The leader says whom to follow instead of it: why this role ends.
    fn on_handover(&self, core: &Core, packet: &Packet) -> Lost {
        let id = packet.data.as_deref().and_then(|data| data.try_into().ok());
        match id.map(ServerId::from_be_bytes) {
            Some(heir) if core.members.committed().is_voter(heir) => Lost::HandedOver(heir),
            _ => self.lost(unexpected("serving", packet)),
        }
    }

    /// Is what waits within its bounds? `commits` and `unacked` follow `remembered` and what the disk
    /// has to write. (That its disk hangs the leader notices, by ACKs that do not come, and closes the
    /// link; the role's end waits for the disk.)
    fn check_queues(&self, core: &mut Core) -> Result<(), Lost> {
        core.check_disk_bytes()?;
        let bytes = self.queued_bytes();
        if bytes <= core.config.limits.queued_bytes {
            return Ok(());
        }
        if matches!(self.step, Step::Synchronizing { memory: false, .. }) {
            // There is more to catch up with than can be remembered: next time as a snapshot.
            core.needs_snapshot = true;
        }
        Err(Lost::TooMuchQueued { leader: self.leader, bytes })
    }

    /// Bytes of what is not committed, or waits for NEWLEADER or for a cut of the log.
    pub fn queued_bytes(&self) -> usize {
        self.remembered.bytes() + self.pending.bytes() + self.held_bytes
    }

    /// Keeps a packet until the log is cut. A ping was a sign of life, and is done with.
    fn hold(&mut self, packet: Packet) {
        if packet.known_kind() != Some(PacketKind::Ping) {
            self.held_bytes += packet.data.as_ref().map_or(0, Bytes::len) + 100;
            self.held.push_back(packet);
        }
    }

    /// The disk has carried out something.
    pub fn on_disk(
        &mut self,
        core: &mut Core,
        answer: DiskAnswer,
        out: &mut Vec<Output>,
    ) -> Result<(), Lost> {
        match answer {
            DiskAnswer::Flushed(_) => self.on_flushed(core, out),
            DiskAnswer::AcceptedEpoch(epoch) => {
                return self.on_accepted_saved(core, epoch, out).map_err(|error| self.lost(error));
            }
            DiskAnswer::CurrentEpoch(epoch) => self.on_current_saved(core, epoch, out),
            DiskAnswer::Identity => self.on_identity_saved(core, out),
            DiskAnswer::Snapshot => self.on_snapshot_saved(core, out),
            DiskAnswer::Reloaded(_) => {
                return self.on_truncated(core, out).map_err(|error| self.lost(error));
            }
            DiskAnswer::CannotCut => return Err(Lost::CannotCut(self.leader)),
            DiskAnswer::LogRead { link, proposals } => {
                if let Some(observers) = &mut self.observers {
                    observers.on_log_read(core, link, proposals, out);
                }
            }
        }
        Ok(())
    }

    /// The connection stands: introduce ourselves.
    pub fn on_connected(&mut self, core: &Core, out: &mut Vec<Output>) {
        if self.step != Step::Connecting {
            return;
        }
        self.heard(core);
        let info = LearnerInfo {
            server: core.config.me,
            protocol: PROTOCOL_VERSION,
            config_version: core.members.committed().version,
        };
        let kind = if self.observer { PacketKind::ObserverInfo } else { PacketKind::FollowerInfo };
        let mut data = info.to_bytes();
        if let Some(identity) = core.identities.claim() {
            identity.encode(&mut data);
        }
        let mut packet = Packet::with(kind, Zxid::new(core.accepted, 0), data);
        packet.auth = core.expiry_delay_marker().map(|marker| vec![marker].into());
        out.push(Output::to_leader(packet));
        self.step = Step::LeaderInfo;
    }

    /// A packet of the leader.
    fn on_packet(
        &mut self,
        core: &mut Core,
        packet: Packet,
        out: &mut Vec<Output>,
    ) -> Result<(), Misbehaved> {
        self.heard(core);
        if packet.kind == PacketKind::Identity as i32 && core.identities.is_enabled() {
            return self.on_identity(core, &packet, out);
        }
        match self.step {
            Step::Truncating { .. } => {
                self.hold(packet);
                Ok(())
            }
            Step::LeaderInfo => self.on_leader_info(core, &packet, out),
            Step::FirstPacket { epoch } => self.on_first(core, epoch, &packet, out),
            Step::Synchronizing { epoch, memory: true } => self.on_memory(core, epoch, packet, out),
            Step::Synchronizing { epoch, memory: false } => {
                self.on_log_mode(core, Some(epoch), packet, out)
            }
            Step::SavingHistory { .. } | Step::SavingCurrent { .. } => {
                self.on_log_mode(core, None, packet, out)
            }
            Step::Acknowledged { epoch } => {
                if packet.known_kind() == Some(PacketKind::UpToDate) {
                    core.leader.read_up_to_date(&packet);
                    core.note_expiry_delay(&packet);
                    self.on_up_to_date(core, epoch, out)
                } else {
                    self.on_log_mode(core, None, packet, out)
                }
            }
            Step::Broadcast => {
                self.on_broadcast(core, packet, out)?;
                self.serve_if_exact(core, out);
                Ok(())
            }
            Step::Connecting | Step::SavingAccepted { .. } | Step::Receiving { .. } => {
                Err(unexpected("waiting", &packet))
            }
        }
    }

    fn on_leader_info(
        &mut self,
        core: &mut Core,
        packet: &Packet,
        out: &mut Vec<Output>,
    ) -> Result<(), Misbehaved> {
        if packet.known_kind() != Some(PacketKind::LeaderInfo) {
            return Err(unexpected("waiting for LEADERINFO", packet));
        }
        let epoch = packet.zxid.epoch();
        if MAX_EPOCH < epoch {
            return Err(unexpected("waiting for LEADERINFO", packet));
        }
        self.check_leader_identity(core)?;
        self.check_origin(core, epoch, out)?;
        if epoch < core.accepted {
            // A master may not have heard of the new leader yet.
            if self.master.is_none() {
                self.turned_away(core, epoch);
            }
            return Err(Misbehaved::OldEpoch { accepted: core.accepted, got: epoch });
        }
        self.epoch = epoch;
        if epoch == core.accepted {
            // Promised before: this ack does not count, but synchronization goes on.
            self.ack_epoch(core, epoch, None, out)?;
        } else {
            // A quorum of ACKEPOCHs must know all that was acknowledged before.
            let current = core.lost_tail.is_none().then_some(core.claimed_history().0);
            self.step = Step::SavingAccepted { epoch, current };
            core.disk(DiskRequest::SaveAcceptedEpoch(epoch), out);
        }
        Ok(())
    }

    /// Not only a promise, also the history is newer than this leader: the operator must know.
    fn turned_away(&self, core: &mut Core, epoch: Epoch) {
        let (leader, me) = (self.leader, core.config.me);
        if epoch < core.claimed_history().0 && core.refuse_newer(leader, epoch) {
            tracing::error!(
                "Refusing to follow leader {leader}: its epoch {epoch:#x} is older than the \
                 history of this server {me} (epoch {:#x}, last zxid {}, accepted epoch {:#x}). \
                 Have other members lost their data? Keep this server's data directory, which may \
                 hold the only copy of committed writes. See \"A majority has lost its data\" in \
                 the manual",
                core.current,
                core.marks.applied(),
                core.accepted
            );
        }
    }

    fn ack_epoch(
        &mut self,
        core: &Core,
        epoch: Epoch,
        current: Option<Epoch>,
        out: &mut Vec<Output>,
    ) -> Result<(), Misbehaved> {
        self.check_leader(core, current)?;
        let data = ack_epoch_data(current);
        let last = if core.wants_snapshot() { Zxid::ZERO } else { core.claimed_history().1 };
        out.push(Output::to_leader(Packet::with(PacketKind::AckEpoch, last, data)));
        self.step = Step::FirstPacket { epoch };
        Ok(())
    }

    /// A leader refuses learners that are ahead of it. To one that needs a snapshot and says that it
    /// has nothing it cannot do that, so the learner does. An established leader's vote names its own
    /// epoch, and is past this question, as is an ACK that does not count.
    fn check_leader(&self, core: &Core, counts: Option<Epoch>) -> Result<(), Misbehaved> {
        let (theirs, ours) = (self.vote.zxid, core.marks.applied());
        let behind = self.vote.peer_epoch == i64::from(core.current) && theirs < ours;
        let behind = behind && !core.identities.is_abandoned();
        if core.needs_snapshot && counts.is_some() && behind {
            return Err(Misbehaved::BehindLearner { epoch: core.current, theirs, ours });
        }
        Ok(())
    }

    /// acceptedEpoch is durable.
    fn on_accepted_saved(
        &mut self,
        core: &Core,
        saved: Epoch,
        out: &mut Vec<Output>,
    ) -> Result<(), Misbehaved> {
        match self.step {
            Step::SavingAccepted { epoch, current } if epoch == saved => {
                self.ack_epoch(core, epoch, current, out)
            }
            _ => Ok(()),
        }
    }

    /// A quorum has this history: serve. What came since NEWLEADER is logged and committed now.
    fn on_up_to_date(
        &mut self,
        core: &mut Core,
        epoch: Epoch,
        out: &mut Vec<Output>,
    ) -> Result<(), Misbehaved> {
        assert_eq!(core.current, epoch, "currentEpoch is durable before the epoch is served");
        assert!(!core.adopted_unsaved, "so is the history");
        if let Some(config) = self.announced.take()
            && !self.awaits_commit(Zxid(config.version))
        {
            core.activate_members(config, None, out);
        }
        out.push(Output::to_leader(core.leader.ack_up_to_date(epoch)));
        self.step = Step::Broadcast;
        if core.fuzzy {
            // The snapshot was made before UPTODATE, so it holds nothing beyond the proposals
            // received so far. Their commits may come behind UPTODATE.
            self.exact_at = Some(self.last_seen);
            core.note_voters(out);
        } else {
            core.serve(epoch, false, out);
        }
        for proposal in std::mem::take(&mut self.remembered) {
            self.log(core, proposal, out);
        }
        for zxid in std::mem::take(&mut self.commits) {
            self.commit(core, zxid, None, out)?;
        }
        match self.exact_at {
            Some(_) => self.serve_if_exact(core, out),
            None => self.serve_observers(core, out),
        }
        Ok(())
    }

    /// Begins to serve once the commits that a fuzzy tree was waiting for are applied.
    fn serve_if_exact(&mut self, core: &mut Core, out: &mut Vec<Output>) {
        if self.exact_at.take_if(|zxid| *zxid <= core.marks.applied()).is_some() {
            core.serve(self.epoch, false, out);
            self.serve_observers(core, out);
        }
    }

    fn serve_observers(&mut self, core: &Core, out: &mut Vec<Output>) {
        if core.config.observers.masters && !self.observer {
            let identity = self.leader_identity.clone().unwrap_or_default();
            self.observers = Some(Box::new(ObserverMaster::new(core, self.epoch, identity, out)));
        }
    }

    /// Is it proposed and not committed? Apache's leaders announce members that are no more than that with
    /// NEWLEADER; to put them in force would be to forget the quorum of the old ones.
    fn awaits_commit(&self, zxid: Zxid) -> bool {
        self.remembered.iter().skip(self.commits.len()).any(|proposal| proposal.zxid == zxid)
    }

    fn log(&mut self, core: &mut Core, proposal: Proposal, out: &mut Vec<Output>) {
        if !self.observer {
            self.unacked.push_back(proposal.zxid);
        }
        self.pending.push_back(proposal.clone());
        core.append(proposal, out);
    }

    /// `new_leader`: of the members that this commit puts in force.
    fn commit(
        &mut self,
        core: &mut Core,
        zxid: Zxid,
        new_leader: Option<ServerId>,
        out: &mut Vec<Output>,
    ) -> Result<(), Misbehaved> {
        let Some(proposal) = self.pending.pop_front_if(zxid) else {
            let oldest = self.pending.front().map(|proposal| proposal.zxid);
            return Err(Misbehaved::CommitOutOfOrder { oldest, got: zxid });
        };
        match &mut self.observers {
            None => core.apply(proposal, out),
            Some(observers) => {
                core.apply(proposal.clone(), out);
                observers.committed(core, proposal, new_leader, out);
            }
        }
        Ok(())
    }

    fn on_broadcast(
        &mut self,
        core: &mut Core,
        packet: Packet,
        out: &mut Vec<Output>,
    ) -> Result<(), Misbehaved> {
        use PacketKind::*;
        let Some(kind) = packet.known_kind() else { return Ok(()) };
        match kind {
            Proposal if !self.observer => {
                let proposal = self.proposal(core, packet.zxid, packet.data, out)?;
                self.log(core, proposal, out);
            }
            Commit if !self.observer => {
                while core.leader.cumulative_acks
                    && let Some(earlier) = self.pending.front().map(|proposal| proposal.zxid)
                    && earlier < packet.zxid
                {
                    self.commit(core, earlier, None, out)?;
                }
                self.commit(core, packet.zxid, None, out)?;
            }
            CommitAndActivate if !self.observer => {
                let leader = Self::activate(core, &packet, self.pending.front(), out)?;
                self.commit(core, packet.zxid, leader, out)?;
            }
            Inform | InformAndActivate if self.observer => {
                let proposal = self.read_inform(core, &packet, out)?;
                self.log(core, proposal, out);
                self.commit(core, packet.zxid, None, out)?;
            }
            Ping if packet.data.as_deref() == Some(CONFIRMATION) => {
                out.push(Output::to_leader(Packet::bare(Ping, packet.zxid)));
            }
            Ping => out.push(Output::Replica(Effect::Pinged(packet.zxid))),
            Revalidate => {
                out.push(Output::Replica(Effect::Revalidated(packet.data.unwrap_or_default())));
            }
            Sync => match &mut self.observers {
                None => SyncFor::Local.done(out),
                Some(observers) => observers.synced(out),
            },
            Turned => {
                out.push(Output::Replica(Effect::Turned(packet.data.unwrap_or_default())));
            }
            Handover => {
                out.push(Output::to_leader(Packet::bare(Handover, packet.zxid)));
            }
            // Observers get no proposals; what else there is does not concern a learner that serves.
            Proposal | Commit | CommitAndActivate | Inform | InformAndActivate | Request | Ack
            | NewLeader | FollowerInfo | UpToDate | Diff | Trunc | Snap | ObserverInfo
            | LeaderInfo | AckEpoch | Identity | Heartbeat => {}
        }
        Ok(())
    }
}

fn unexpected(phase: &'static str, packet: &Packet) -> Misbehaved {
    let got = match packet.known_kind() {
        Some(kind) => format!("{kind:?} {}", packet.zxid),
        None => format!("packet type {}", packet.kind),
    };
    Misbehaved::Unexpected { phase, got }
}
