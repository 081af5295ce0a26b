//! A learner as its leader sees it.

use std::collections::VecDeque;

use bytes::Bytes;
use oxkeeper_proto::identity::Identity;
use oxkeeper_proto::quorum::{Packet, PacketKind};
use oxkeeper_proto::{Epoch, ServerId, Zxid};

use crate::error::Misbehaved;
use crate::{Effect, LearnerCapabilities, LearnerStatus, LinkId, Output, SyncKind};

/// Bytes in a millisecond that a learner is believed to read and write of a snapshot at least: 16 MB/s.
const SNAPSHOT_BYTES_PER_MS: u64 = 16_000;

/// Pings in a row without an answer, after which a learner that speaks of other things is given up.
const MAX_PINGS: usize = 2000;

/// How far a learner has come.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub enum Stage {
    /// Connected; FOLLOWERINFO or OBSERVERINFO must come.
    #[default]
    New,
    /// Has reported; the epoch is not final yet.
    WaitingForEpoch,
    /// ACKEPOCH must come.
    LeaderInfoSent,
    /// A quorum must acknowledge the epoch first.
    WaitingForSync,
    /// The log is being read for it.
    ReadingLog,
    /// Gets everything; the ACK of NEWLEADER must come.
    NewLeaderSent,
    /// Has acknowledged; a quorum must, too.
    Acknowledged,
    /// Serves.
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

/// Commits that wait. An epoch's commits have no gaps, so the first and the last say all, but for those that
/// change the members.
#[derive(Clone, Debug, Default, Hash)]
pub struct DeferredCommits {
    range: Option<(Zxid, Zxid)>,
    /// With the leader that each change names.
    changes: Vec<(Zxid, ServerId)>,
}

impl DeferredCommits {
    /// `leader`: of the members that this commit puts in force.
    pub fn push(&mut self, zxid: Zxid, leader: Option<ServerId>) {
        let first = self.range.map_or(zxid, |(first, last)| {
            assert_eq!(last.next(), Some(zxid), "every zxid is committed, in order");
            first
        });
        self.range = Some((first, zxid));
        self.changes.extend(leader.map(|leader| (zxid, leader)));
    }

    /// The packets that were held.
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

/// The commit of a change of members, with the leader that they follow from then on.
pub fn commit_and_activate(zxid: Zxid, leader: ServerId) -> Packet {
    let data = Bytes::copy_from_slice(&leader.to_be_bytes());
    Packet::with(PacketKind::CommitAndActivate, zxid, data)
}

/// A snapshot on its way to a learner, as the driver reports it.
#[derive(Clone, Copy, Debug, Hash)]
struct Streamed {
    bytes: u64,
    ended: bool,
    /// When the last bytes left.
    at_ms: u64,
}

/// Shows after which sync a learner still followed this leader. The arrival of a packet does not show
/// that, because it may have waited in a socket for any time. The answer to a later packet does.
///
/// Answers come in the order of the pings, one for each ping that was sent after UPTODATE. Answers to
/// earlier pings, which not all learners send, come before the ACK of UPTODATE.
#[derive(Clone, Debug, Default, Hash)]
struct Proof {
    /// The number of that sync, once the ACK of UPTODATE has come.
    sync: Option<u64>,
    /// The number of syncs before UPTODATE was sent.
    syncs_before_up_to_date: u64,
    /// The unanswered pings since UPTODATE.
    pings: VecDeque<Ping>,
    /// When UPTODATE was sent, in ms.
    up_to_date_ms: u64,
    /// See [`Link::followed_ms`].
    followed_ms: Option<u64>,
}

#[derive(Clone, Copy, Debug, Hash)]
struct Ping {
    /// The last proposal before it.
    proposed: Zxid,
    /// The number of syncs before it.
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

    /// The learner has logged a proposal, so it has read the pings before that too.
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
    /// Known from its first packet on.
    pub server: Option<ServerId>,
    pub observer: bool,
    pub capabilities: LearnerCapabilities,
    /// Of these COMMITs the last, not sent yet.
    pub committed: Option<Zxid>,
    /// The identity that it has reported. `None` if it ignores ensemble ids.
    pub identity: Option<Identity>,
    /// The number of heartbeat intervals that have ended since its last packet.
    pub missed_heartbeats: u64,
    /// Its acceptedEpoch: it follows no older leader.
    pub promised: Epoch,
    /// How it is being synchronized.
    pub sync: Option<SyncKind>,
    /// Its last logged zxid, from ACKEPOCH.
    pub last_zxid: Zxid,
    /// The first reports of its snapshot make this, the ACK of NEWLEADER ends it.
    streamed: Option<Streamed>,
    /// What shows since when it must still have followed this leader.
    proof: Proof,
    /// From when on its silence counts.
    heard_ms: u64,
    /// Longest silence while it does not serve.
    init_limit_ms: u64,
    /// Longest silence allowed.
    limit_ms: u64,
    /// The limit from its next sign of life on.
    next_limit_ms: u64,
    /// Commits made between NEWLEADER and UPTODATE.
    pub deferred_commits: DeferredCommits,
    /// Last proposal sent, and since when one has been waiting for its ACK.
    sent: Zxid,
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

    /// Records the capabilities that an ACK announces.
    pub fn read_capabilities(&mut self, id: LinkId, ack: &Packet, out: &mut Vec<Output>) {
        let before = self.capabilities;
        self.capabilities.read_ack(ack);
        if self.capabilities.moved_sessions && !before.moved_sessions {
            out.push(Output::Replica(Effect::SendMovedSessions(id)));
        }
    }

    /// A sign of life.
    pub fn heard(&mut self, now_ms: u64) {
        self.heard_ms = now_ms;
        self.limit_ms = self.next_limit_ms;
        self.missed_heartbeats = 0;
    }

    /// Whether it is known to have followed this leader after the sync with this number arrived.
    pub fn followed_since(&self, sync: u64) -> bool {
        self.forwards() && Some(sync) <= self.proof.sync
    }

    /// The latest time at which the learner is known to have followed this leader, in ms.
    pub fn followed_ms(&self) -> Option<u64> {
        self.proof.followed_ms
    }

    /// Whether it has acknowledged UPTODATE and answered every ping since.
    pub fn has_answered_all(&self) -> bool {
        self.proof.sync.is_some() && self.proof.pings.is_empty()
    }

    /// A ping is sent after the proposal `proposed`, and after this many syncs.
    pub fn pinged(&mut self, proposed: Zxid, syncs: u64, now_ms: u64) {
        if self.stage == Stage::UpToDate {
            self.proof.pings.push_back(Ping { proposed, syncs, sent_ms: now_ms });
        }
    }

    /// A PING with this zxid has arrived. It answers the oldest ping, unless it is unsolicited.
    pub fn answered_ping(&mut self, zxid: Zxid) {
        if zxid != crate::UNSOLICITED {
            self.proof.answered();
        }
    }

    /// The learner has echoed a time that this leader sent to it.
    pub fn echoed(&mut self, sent_ms: u64) {
        self.proof.followed_ms = self.proof.followed_ms.max(Some(sent_ms));
    }

    /// It acknowledges UPTODATE: from here on its answers are to pings sent behind that.
    pub fn acknowledged_up_to_date(&mut self) {
        if self.stage == Stage::UpToDate {
            self.proof.begin();
        }
    }

    /// It may serve. It has had no reason to speak since its ACK: it has its time to answer, and the
    /// shorter limit starts with its next words.
    pub fn up_to_date(&mut self, now_ms: u64, limit_ms: u64, syncs: u64) {
        assert_eq!(self.stage, Stage::Acknowledged, "UPTODATE follows the ACK of NEWLEADER");
        self.stage = Stage::UpToDate;
        self.proof.syncs_before_up_to_date = syncs;
        self.proof.up_to_date_ms = now_ms;
        self.heard_ms = now_ms;
        self.next_limit_ms = limit_ms;
    }

    /// It has made the leader's history durable.
    pub fn acknowledged(&mut self) {
        self.stage = Stage::Acknowledged;
        self.streamed = None;
        self.proof.followed_ms = Some(self.heard_ms);
    }

    /// The driver reports how far its snapshot is.
    pub fn streamed(&mut self, now_ms: u64, bytes: u64, ended: bool) {
        if self.stage != Stage::NewLeaderSent || self.sync != Some(SyncKind::Snap) {
            return;
        }
        let before = self.streamed;
        let progress = before.is_none_or(|before| before.bytes < bytes || !before.ended && ended);
        if progress {
            self.streamed = Some(Streamed { bytes, ended, at_ms: now_ms });
        }
    }

    /// Is a snapshot for it under way, or being read and written by it?
    pub fn gets_snapshot(&self) -> bool {
        self.streamed.is_some()
    }

    /// Registered for live traffic?
    pub fn forwards(&self) -> bool {
        matches!(self.stage, Stage::NewLeaderSent | Stage::Acknowledged | Stage::UpToDate)
    }

    /// Does it count for the quorum of a leader that serves? What a socket takes of a snapshot proves
    /// nothing about the other end: only its own words count, for as long as without a snapshot.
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
            let allowance_ms = if ended { bytes / SNAPSHOT_BYTES_PER_MS } else { 0 };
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
