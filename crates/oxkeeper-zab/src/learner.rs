//! The learner: a follower or an observer of one leader.
//!
//! It passes through discovery, synchronization and broadcast, and acknowledges only durable data.
//! It saves acceptedEpoch before ACKEPOCH, the committed history and then currentEpoch before the
//! ACK of NEWLEADER, and each proposal before its own ACK.
//! Source: `docs/spec/quorum-protocol.md` 9.2, 10.7, 10.8, 11.4, 11.5.

mod broadcast;
mod discovery;
mod identity;
mod synchronization;

use std::collections::{BTreeMap, VecDeque};

use bytes::Bytes;
use oxkeeper_proto::ensemble::EnsembleConfig;
use oxkeeper_proto::extensions::NOT_HEARD;
use oxkeeper_proto::failover::Heartbeat;
use oxkeeper_proto::identity::Identity;
use oxkeeper_proto::quorum::{Packet, PacketKind};
use oxkeeper_proto::{Epoch, ServerId, Zxid};

use crate::capabilities::heartbeat_answer;
use crate::core::{Core, DiskAnswer};
use crate::election::Vote;
use crate::error::{Lost, Misbehaved};
use crate::failover::Silence;
use crate::observer_master::ObserverMaster;
use crate::queue::{ProposalQueue, QueueSize};
use crate::uplink::Uplink;
use crate::{Output, PortRequest};

/// How a learner was brought up to date.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[allow(missing_docs)]
pub enum SyncKind {
    Diff,
    Trunc,
    Snap,
}

/// The stages of a learner, in order.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
enum Step {
    /// Waiting for the connection.
    #[default]
    Connecting,
    /// FOLLOWERINFO or OBSERVERINFO is sent. Waiting for LEADERINFO.
    LeaderInfo,
    /// acceptedEpoch is being written. ACKEPOCH will then report `current` as the currentEpoch.
    SavingAccepted { epoch: Epoch, current: Option<Epoch> },
    /// Waiting for DIFF, TRUNC or SNAP.
    FirstPacket { epoch: Epoch },
    /// The snapshot that follows SNAP is arriving.
    Receiving { epoch: Epoch, zxid: Zxid },
    /// The log is being truncated. Packets wait in `buffered`.
    Truncating { epoch: Epoch, zxid: Zxid },
    /// Waiting for NEWLEADER. With `memory`, commits bypass the log and a snapshot is saved later.
    Synchronizing { epoch: Epoch, memory: bool },
    /// NEWLEADER has come; the history is being made durable.
    SavingHistory { epoch: Epoch, snapshot: bool },
    /// currentEpoch is being written. NEWLEADER is acknowledged next.
    SavingCurrent { epoch: Epoch },
    /// Waiting for UPTODATE.
    Acknowledged { epoch: Epoch },
    /// UPTODATE has arrived, and the learner serves clients. It may first have to apply
    /// the transactions up to `Learner::exact_at`.
    Broadcast,
}

/// A follower or observer.
#[derive(Clone, Debug, Default, Hash)]
pub struct Learner {
    pub leader: ServerId,
    /// The observer master that serves this observer in place of the leader.
    pub master: Option<ServerId>,
    /// Set while this follower is an observer master.
    pub observers: Option<Box<ObserverMaster>>,
    /// The requests that wait for the link to the leader.
    pub uplink: Uplink,
    /// The vote that elected the leader, with the leader's history at that time.
    vote: Vote,
    /// Whether this is an observer, which gets INFORM instead of PROPOSAL and COMMIT.
    pub observer: bool,
    step: Step,
    /// The epoch that the leader has announced, or 0 until LEADERINFO arrives.
    epoch: Epoch,
    /// The identity that the leader has announced. `None` if it ignores ensemble ids.
    leader_identity: Option<Identity>,
    /// The zxid that must be applied before clients are served: the end of a fuzzy snapshot, or of
    /// the proposals that may answer held clients. `None` if there is nothing to wait for.
    exact_at: Option<Zxid>,
    /// The kind of synchronization, once the leader has chosen it.
    pub sync: Option<SyncKind>,
    /// The configuration from NEWLEADER, which UPTODATE activates.
    announced: Option<EnsembleConfig>,
    /// Proposals that came during synchronization and are not logged yet.
    unlogged: ProposalQueue,
    /// The commits received for the proposals in `unlogged`, in order.
    commits: VecDeque<Zxid>,
    /// Proposals that are appended but not committed. Empty before UPTODATE.
    pending: ProposalQueue,
    /// The zxids that are appended but not acknowledged.
    unacked: VecDeque<Zxid>,
    /// The last zxid received so far, for detecting gaps.
    last_seen: Zxid,
    /// Packets that arrived while the log was being truncated.
    buffered: VecDeque<Packet>,
    buffered_size: QueueSize,
    heard_ms: u64,
    limit_ms: u64,
    /// When this learner may next tell its leader that the history is still arriving.
    next_report_ms: u64,
    /// Measures the leader's silence against the timeout that the leader has announced.
    pub silence: Silence,
    /// Voters that report having lost contact with this leader, and when each report expires.
    pub lost_by: BTreeMap<ServerId, u64>,
    /// The factor on the leader's timeout during synchronization. Heartbeats queue behind a
    /// snapshot, so the factor doubles with each failed attempt until a slow snapshot gets through.
    backoff: u64,
}

impl Learner {
    /// Connects to the elected leader, or to the observer master `master` if there is one.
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

    pub fn serving(&self) -> bool {
        self.is_up_to_date() && self.exact_at.is_none()
    }

    /// Whether UPTODATE has come.
    pub fn is_up_to_date(&self) -> bool {
        self.step == Step::Broadcast
    }

    pub fn phase(&self) -> crate::Phase {
        match self.step {
            Step::Broadcast if self.serving() => crate::Phase::Broadcast,
            Step::Connecting | Step::LeaderInfo | Step::SavingAccepted { .. } => {
                crate::Phase::Discovery
            }
            _ => crate::Phase::Synchronization,
        }
    }

    /// Consumes the learner, and returns the proposals that are appended but not committed.
    pub fn into_pending(self) -> ProposalQueue {
        self.pending
    }

    /// The number of proposals that are appended but not committed.
    pub fn outstanding(&self) -> usize {
        self.pending.len()
    }

    /// When this learner leaves a silent leader: `initLimit` or `syncLimit` after the last packet.
    pub fn deadline_ms(&self) -> u64 {
        self.heard_ms + self.limit_ms
    }

    /// When the leader's last packet other than a heartbeat arrived, in ms.
    pub fn last_packet_ms(&self) -> u64 {
        self.heard_ms
    }

    /// The next deadline of any kind.
    pub fn next_timeout(&self) -> u64 {
        let observers = self.observers.as_ref().map(|observers| observers.next_timeout());
        observers.into_iter().chain(self.silence.next_check_ms()).fold(self.deadline_ms(), u64::min)
    }

    /// Handles all deadlines that have passed.
    pub fn on_timeout(&mut self, core: &Core, out: &mut Vec<Output>) -> Result<(), Lost> {
        if self.deadline_ms() <= core.now_ms {
            return Err(self.lost(Misbehaved::Silent(self.limit_ms)));
        }
        if let Some(observers) = &mut self.observers {
            observers.on_timeout(core, out);
        }
        Ok(())
    }

    /// Restarts the timeouts, because data has arrived from the leader.
    pub fn heard(&mut self, core: &Core) {
        self.heard_ms = core.now_ms;
        self.silence.end(core.now_ms);
    }

    /// When the leader's last packet or heartbeat arrived, in ms. `None` before LEADERINFO.
    pub fn heard_ms(&self) -> Option<u64> {
        let has_heard = !matches!(self.step, Step::Connecting | Step::LeaderInfo);
        has_heard.then(|| self.heard_ms.max(self.silence.ended_ms))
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

    /// Whether this learner wants its silent leader replaced. It waits longer with a slow disk, and
    /// until `syncLimit` with a busy one. It could win the election, and all clients would then
    /// wait for that disk.
    pub fn suspects_leader(&self, core: &Core) -> bool {
        let wait_ms = match core.disk_idle() {
            true => core.slow_fsyncs_wait_ms().into(),
            false => core.ticks_ms(core.config.sync_limit),
        };
        self.silence.is_too_long()
            && self.heard_ms.max(self.silence.ended_ms) + wait_ms <= core.now_ms
    }

    /// Handles another voter's report that the leader is silent. A joining learner may not know the
    /// leader's timeout yet, so it judges the silence by the local `oxkeeper.leaderTimeout`.
    pub fn join_suspicion(&mut self, core: &Core) {
        let timeout_ms = u64::from(core.config.failover.leader_timeout_ms);
        let is_silent =
            timeout_ms > 0 && self.heard_ms.max(self.silence.ended_ms) + timeout_ms <= core.now_ms;
        if is_silent && !self.is_up_to_date() && !self.silence.is_too_long() {
            self.silence = Silence::join(timeout_ms, core.now_ms);
        }
    }

    /// The leader's newest known epoch, as an `i64` for comparison with election notifications.
    pub fn leader_epoch(&self) -> i64 {
        self.vote.peer_epoch.max(self.epoch.into())
    }

    /// The server that this learner is connected to: its observer master or the leader.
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
        if matches!(kind, Some(PacketKind::Proposal | PacketKind::Inform)) {
            self.report_progress(core, out);
        }
        self.on_packet(core, packet, out).map_err(|error| self.lost(error))?;
        self.check_queues(core)
    }

    /// Reads the transferee from HANDOVER, and returns the reason for ending this role.
    fn on_handover(&self, core: &Core, packet: &Packet) -> Lost {
        let id = packet.data.as_deref().and_then(|data| data.try_into().ok());
        match id.map(ServerId::from_be_bytes) {
            Some(transferee) if core.members.committed().is_voter(transferee) => {
                Lost::HandedOver(transferee)
            }
            _ => self.lost(unexpected("serving", packet)),
        }
    }

    /// Fails if a queue exceeds its limit. `commits` and `unacked` are bounded by `unlogged` and by
    /// the unflushed appends. A hanging disk needs no check here: the leader misses the ACKs and
    /// closes the link, and the next election waits for the disk.
    fn check_queues(&self, core: &mut Core) -> Result<(), Lost> {
        core.check_disk_bytes()?;
        let bytes = self.uplink.waiting_bytes();
        if Uplink::capacity(core) < bytes / 2 {
            return Err(Lost::TooMuchQueued { leader: self.leader, bytes });
        }
        let bytes = self.unlogged.counted_bytes()
            + self.pending.counted_bytes()
            + self.buffered_size.counted();
        if bytes <= core.queue_capacity() {
            return Ok(());
        }
        if matches!(self.step, Step::Synchronizing { memory: false, .. }) {
            // The DIFF does not fit into the queue, so ask for a snapshot next time.
            core.needs_snapshot = true;
        }
        Err(Lost::TooMuchQueued { leader: self.leader, bytes })
    }

    /// The bytes that wait for a commit, for NEWLEADER or for a truncation.
    pub fn queued_bytes(&self) -> usize {
        self.unlogged.bytes() + self.pending.bytes() + self.buffered_size.total()
    }

    /// Keeps a packet until the log is truncated. A ping only restarts the timeout, and is dropped.
    fn buffer(&mut self, packet: Packet) {
        if packet.known_kind() != Some(PacketKind::Ping) {
            self.buffered_size.add(packet.data.as_ref().map_or(0, Bytes::len) + 100);
            self.buffered.push_back(packet);
        }
    }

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
            DiskAnswer::Snapshot | DiskAnswer::DamagedReplaced(_) => {
                self.on_snapshot_saved(core, out);
            }
            DiskAnswer::NoRoomToReplace => return Err(Lost::NoRoomToReplace),
            // A refused `TruncateLog` is answered with the reloaded history.
            DiskAnswer::Reloaded(_) if self.has_failed_to_truncate(core) => {
                core.needs_snapshot = true;
                return Err(Lost::TruncateFailed(self.leader));
            }
            DiskAnswer::Reloaded(_) | DiskAnswer::LogTruncated(_) => {
                return self.on_truncated(core, out).map_err(|error| self.lost(error));
            }
            DiskAnswer::TruncateFailed => return Err(Lost::TruncateFailed(self.leader)),
            DiskAnswer::LogRead { link, proposals } => {
                if let Some(observers) = &mut self.observers {
                    observers.on_log_read(core, link, proposals, out);
                }
            }
        }
        Ok(())
    }

    /// Passes a packet from the leader to the handler for the current step.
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
                self.buffer(packet);
                Ok(())
            }
            Step::LeaderInfo => self.on_leader_info(core, &packet, out),
            Step::FirstPacket { epoch } => self.on_first(core, epoch, &packet, out),
            Step::Synchronizing { epoch, memory: true } => {
                self.on_memory_mode(core, epoch, packet, out)
            }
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
}

fn unexpected(phase: &'static str, packet: &Packet) -> Misbehaved {
    let got = match packet.known_kind() {
        Some(kind) => format!("{kind:?} {}", packet.zxid),
        None => format!("packet type {}", packet.kind),
    };
    Misbehaved::Unexpected { phase, got }
}
