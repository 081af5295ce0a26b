//! The state and the deadlines of the link to one learner.

use std::collections::VecDeque;

use bytes::Bytes;
use oxkeeper_proto::extensions::UNSOLICITED;
use oxkeeper_proto::identity::Identity;
use oxkeeper_proto::quorum::{Packet, PacketKind};
use oxkeeper_proto::{Epoch, ServerId, Zxid};

use crate::error::Misbehaved;
use crate::{Effect, LearnerCapabilities, LearnerStatus, LinkId, Output, SyncKind};

/// The lowest rate at which a learner is assumed to load and save its history: 16 MB/s.
const SNAPSHOT_BYTES_PER_MS: u64 = 16_000;

/// A learner with more unanswered pings than this is disconnected, even if it sends other packets.
const MAX_PINGS: usize = 2000;

/// The stages of a link, in order.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub enum Stage {
    /// Waiting for FOLLOWERINFO or OBSERVERINFO.
    #[default]
    New,
    /// The learner has reported its acceptedEpoch, but the new epoch is not chosen yet.
    WaitingForEpoch,
    /// Waiting for the learner's ACKEPOCH.
    LeaderInfoSent,
    /// Waiting for a quorum of ACKEPOCH, or for an observer master to catch up with the learner.
    WaitingForSync,
    /// The proposals that the learner lacks are being read from the log on disk.
    ReadingLog,
    /// The learner receives the broadcast, but has not acknowledged NEWLEADER.
    NewLeaderSent,
    /// The learner has acknowledged NEWLEADER, but a quorum has not.
    Acknowledged,
    /// UPTODATE is sent, so the learner may serve.
    UpToDate,
}

impl Stage {
    pub fn name(self) -> &'static str {
        match self {
            Stage::New => "waiting for FOLLOWERINFO or OBSERVERINFO",
            Stage::WaitingForEpoch => "waiting for an epoch",
            Stage::LeaderInfoSent => "waiting for ACKEPOCH",
            Stage::WaitingForSync => "waiting for a quorum of ACKEPOCH",
            Stage::ReadingLog => "reading the log",
            Stage::NewLeaderSent => "waiting for the ACK of NEWLEADER",
            Stage::Acknowledged => "waiting for a quorum of NEWLEADER acks",
            Stage::UpToDate => "serving",
        }
    }
}

/// The commits to send after UPTODATE. An epoch's commits have no gaps, so a range suffices.
#[derive(Clone, Debug, Default, Hash)]
pub struct DeferredCommits {
    range: Option<(Zxid, Zxid)>,
    /// The reconfigs in the range, each with its designated leader.
    changes: Vec<(Zxid, ServerId)>,
}

impl DeferredCommits {
    /// Adds the next commit. For a reconfig, `leader` is its designated leader.
    pub fn push(&mut self, zxid: Zxid, leader: Option<ServerId>) {
        let first = self.range.map_or(zxid, |(first, last)| {
            assert_eq!(last.next(), Some(zxid), "every zxid is committed, in order");
            first
        });
        self.range = Some((first, zxid));
        self.changes.extend(leader.map(|leader| (zxid, leader)));
    }

    /// Takes the commits as packets, in order.
    pub fn take(&mut self) -> impl Iterator<Item = Packet> + use<> {
        let DeferredCommits { range, changes } = std::mem::take(self);
        let (first, last) = range.unwrap_or((Zxid(1), Zxid(0)));
        (first.0..=last.0).map(Zxid).map(move |zxid| {
            let change = changes.iter().find(|(at, _)| *at == zxid);
            change.map_or(Packet::bare(PacketKind::Commit, zxid), |(_, leader)| {
                commit_and_activate(zxid, *leader)
            })
        })
    }
}

/// Builds the packet that commits a reconfig and names its designated leader.
pub fn commit_and_activate(zxid: Zxid, leader: ServerId) -> Packet {
    let data = Bytes::copy_from_slice(&leader.to_be_bytes());
    Packet::with(PacketKind::CommitAndActivate, zxid, data)
}

/// The history or the backlog on its way to a learner, as the driver reports it.
#[derive(Clone, Copy, Debug, Hash)]
struct Streamed {
    bytes: u64,
    ended: bool,
    /// When the stream last made progress.
    at_ms: u64,
}

/// Evidence of how recently a learner still followed this leader. A packet's arrival time proves
/// nothing, as it may have waited in a socket. But an answer is always newer than its ping.
///
/// Each ping after UPTODATE gets one answer, in order. Answers to earlier pings, which not all
/// learners send, arrive before the ACK of UPTODATE.
#[derive(Clone, Debug, Default, Hash)]
struct Proof {
    /// The serial number of the newest sync for which the learner has confirmed this leader. `None`
    /// until the ACK of UPTODATE.
    sync: Option<u64>,
    /// The number of sync requests that the leader had received when it sent UPTODATE.
    syncs_before_up_to_date: u64,
    /// The unanswered pings since UPTODATE.
    pings: VecDeque<Ping>,
    /// When UPTODATE was sent, in ms.
    up_to_date_ms: u64,
    /// See [`Link::read_ms`].
    followed_ms: Option<u64>,
    /// See [`Link::echoed`].
    echoed_ms: Option<u64>,
}

#[derive(Clone, Copy, Debug, Hash)]
struct Ping {
    /// The last proposal before this ping.
    proposed: Zxid,
    /// The number of sync requests that the leader had received when it sent this ping.
    syncs: u64,
    sent_ms: u64,
}

impl Proof {
    fn begin(&mut self) {
        self.shows(self.syncs_before_up_to_date, self.up_to_date_ms);
    }

    fn answered(&mut self) {
        if self.sync.is_some()
            && let Some(ping) = self.pings.pop_front()
        {
            self.shows(ping.syncs, ping.sent_ms);
        }
    }

    /// Counts the ACK of `zxid` as proof that the learner has read all pings sent before `zxid`.
    fn acked(&mut self, zxid: Zxid) {
        let before = self.pings.iter().take_while(|ping| ping.proposed < zxid).last();
        if let Some(ping) = before.filter(|_| self.sync.is_some()) {
            self.shows(ping.syncs, ping.sent_ms);
        }
    }

    fn shows(&mut self, sync: u64, sent_ms: u64) {
        self.followed_ms = self.followed_ms.max(Some(sent_ms));
        self.sync = self.sync.max(Some(sync));
    }
}

/// A connection from a learner.
#[derive(Clone, Debug, Default, Hash)]
pub struct Link {
    pub stage: Stage,
    /// The learner's id, known from its first packet.
    pub server: Option<ServerId>,
    pub observer: bool,
    pub capabilities: LearnerCapabilities,
    /// The zxid of a cumulative COMMIT that is not sent yet.
    pub committed: Option<Zxid>,
    /// The identity that the learner has reported. `None` if it ignores ensemble ids.
    pub identity: Option<Identity>,
    /// The number of heartbeat intervals that have ended since the learner's last packet.
    pub missed_heartbeats: u64,
    /// The learner's acceptedEpoch. It follows no leader of an older epoch.
    pub promised: Epoch,
    /// The kind of synchronization, once it is chosen.
    pub sync: Option<SyncKind>,
    /// The learner's last logged zxid, from ACKEPOCH.
    pub last_zxid: Zxid,
    /// The progress of the transfer that ends with NEWLEADER or UPTODATE, from the driver's first
    /// report until the ACK of that packet.
    streamed: Option<Streamed>,
    proof: Proof,
    /// The time from which the learner's silence is measured.
    heard_ms: u64,
    /// `initLimit`, the longest silence allowed during synchronization.
    init_limit_ms: u64,
    /// The longest silence that is allowed now.
    limit_ms: u64,
    /// Replaces `limit_ms` when the next packet arrives.
    next_limit_ms: u64,
    /// Commits made between NEWLEADER and UPTODATE.
    pub deferred_commits: DeferredCommits,
    /// The last proposal sent on this link.
    sent: Zxid,
    /// When the wait for the next ACK began, in ms. `None` if no ACK is awaited.
    unacked_since_ms: Option<u64>,
}

impl Link {
    pub fn new(now_ms: u64, limit_ms: u64) -> Link {
        Link {
            heard_ms: now_ms,
            init_limit_ms: limit_ms,
            limit_ms,
            next_limit_ms: limit_ms,
            ..Link::default()
        }
    }

    /// Returns `None` until the learner has sent its server id.
    pub fn status(&self, id: LinkId) -> Option<LearnerStatus> {
        Some(LearnerStatus {
            link: id,
            server: self.server?,
            observer: self.observer,
            up_to_date: self.stage == Stage::UpToDate,
            capabilities: self.capabilities,
        })
    }

    /// Records the capabilities that an ACK announces. When the learner first announces
    /// `moved_sessions`, asks the replica to send it the sessions that have moved.
    pub fn read_capabilities(&mut self, id: LinkId, ack: &Packet, out: &mut Vec<Output>) {
        let before = self.capabilities;
        self.capabilities.read_ack(ack);
        if self.capabilities.moved_sessions && !before.moved_sessions {
            out.push(Output::Replica(Effect::SendMovedSessions(id)));
        }
    }

    /// Restarts the timeout, because a packet has arrived.
    pub fn heard(&mut self, now_ms: u64) {
        self.heard_ms = now_ms;
        self.limit_ms = self.next_limit_ms;
        self.missed_heartbeats = 0;
    }

    /// When the learner's last packet arrived, or UPTODATE was sent, in ms.
    pub fn heard_ms(&self) -> u64 {
        self.heard_ms
    }

    /// Whether the learner is known to have followed this leader after sync number `sync` arrived.
    pub fn followed_since(&self, sync: u64) -> bool {
        self.forwards() && Some(sync) <= self.proof.sync
    }

    /// The latest time at which the learner is known to have followed this leader, in ms.
    pub fn followed_ms(&self) -> Option<u64> {
        self.proof.followed_ms.max(self.proof.echoed_ms)
    }

    /// When the newest packet that the learner is known to have read on this link was sent, in ms.
    pub fn read_ms(&self) -> Option<u64> {
        self.proof.followed_ms
    }

    /// Whether the learner has acknowledged UPTODATE and answered every ping since.
    pub fn has_answered_all(&self) -> bool {
        self.proof.sync.is_some() && self.proof.pings.is_empty()
    }

    /// Records a sent ping, with the last proposed zxid and the number of syncs received so far.
    pub fn pinged(&mut self, proposed: Zxid, syncs: u64, now_ms: u64) {
        if self.stage == Stage::UpToDate {
            self.proof.pings.push_back(Ping { proposed, syncs, sent_ms: now_ms });
        }
    }

    /// A PING with this zxid has arrived. It answers the oldest ping, unless it is unsolicited.
    pub fn answered_ping(&mut self, zxid: Zxid) {
        if zxid != UNSOLICITED {
            self.proof.answered();
        }
    }

    /// Records that the learner has echoed the timestamp `sent_ms`, and so still followed then.
    pub fn echoed(&mut self, sent_ms: u64) {
        self.proof.echoed_ms = self.proof.echoed_ms.max(Some(sent_ms));
    }

    /// Records the ACK of UPTODATE. All later answers belong to pings sent after UPTODATE.
    pub fn acknowledged_up_to_date(&mut self) {
        if self.stage == Stage::UpToDate {
            self.proof.begin();
            if self.streamed.take().is_some() {
                // The proposals since UPTODATE have waited behind the backlog.
                self.unacked_since_ms = self.unacked_since_ms.map(|_| self.heard_ms);
            }
        }
    }

    /// Records that UPTODATE is sent. The learner had nothing to send since its ACK, so its timeout
    /// restarts. The shorter `limit_ms` applies only from its next packet on.
    pub fn up_to_date(&mut self, now_ms: u64, limit_ms: u64, syncs: u64) {
        assert_eq!(self.stage, Stage::Acknowledged, "UPTODATE follows the ACK of NEWLEADER");
        self.stage = Stage::UpToDate;
        self.proof.syncs_before_up_to_date = syncs;
        self.proof.up_to_date_ms = now_ms;
        self.heard_ms = now_ms;
        self.next_limit_ms = limit_ms;
    }

    /// Records the ACK of NEWLEADER: the learner has made the leader's history durable.
    pub fn acknowledged(&mut self) {
        self.stage = Stage::Acknowledged;
        self.streamed = None;
        self.proof.followed_ms = Some(self.heard_ms);
    }

    /// Records the progress of a transfer. What follows it is no progress, because a learner whose
    /// disk hangs goes on reading.
    pub fn streamed(&mut self, now_ms: u64, bytes: u64, ended: bool) {
        let gets_backlog = self.stage == Stage::UpToDate && self.proof.sync.is_none();
        if self.stage != Stage::NewLeaderSent && !gets_backlog {
            return;
        }
        let before = self.streamed;
        let progress = before.is_none_or(|before| before.bytes < bytes || !before.ended && ended);
        if progress {
            self.streamed = Some(Streamed { bytes, ended, at_ms: now_ms });
        }
    }

    /// Whether the learner is receiving, loading or saving a transfer.
    pub fn gets_transfer(&self) -> bool {
        self.streamed.is_some()
    }

    /// Whether the learner has been sent the history, and so receives the broadcast.
    pub fn forwards(&self) -> bool {
        matches!(self.stage, Stage::NewLeaderSent | Stage::Acknowledged | Stage::UpToDate)
    }

    /// Whether the learner counts for the leader's quorum. During a transfer it must have sent
    /// a packet recently, because its socket may accept data even if its process hangs.
    pub fn alive(&self, now_ms: u64) -> bool {
        self.forwards() && (self.streamed.is_none() || now_ms < self.silent_ms())
    }

    pub fn sent(&mut self, zxid: Zxid, now_ms: u64) {
        self.sent = zxid;
        if self.stage == Stage::UpToDate {
            self.unacked_since_ms.get_or_insert(now_ms);
        }
    }

    pub fn acked(&mut self, zxid: Zxid, now_ms: u64) {
        self.unacked_since_ms = (zxid < self.sent).then_some(now_ms);
        self.proof.acked(zxid);
    }

    pub fn deadline_ms(&self) -> u64 {
        let silent = self.silent_ms();
        if let Some(Streamed { bytes, ended, at_ms }) = self.streamed {
            let is_saving = ended && self.stage == Stage::NewLeaderSent;
            let allowance_ms = if is_saving { bytes / SNAPSHOT_BYTES_PER_MS } else { 0 };
            return silent.max(at_ms + self.init_limit_ms + allowance_ms);
        }
        self.unacked_since_ms.map_or(silent, |since| silent.min(since + self.limit_ms))
    }

    pub fn check_deadline(&self, now_ms: u64) -> Result<(), Misbehaved> {
        if MAX_PINGS < self.proof.pings.len() {
            Err(Misbehaved::Silent(now_ms - self.proof.pings[0].sent_ms))
        } else if now_ms < self.deadline_ms() {
            Ok(())
        } else if self.silent_ms() <= now_ms {
            Err(Misbehaved::Silent(now_ms - self.heard_ms))
        } else {
            Err(Misbehaved::Slow(self.limit_ms))
        }
    }

    fn silent_ms(&self) -> u64 {
        self.heard_ms + self.limit_ms
    }
}
