//! The links from a leader or an observer master to its learners.
//!
//! Source: `docs/spec/quorum-protocol.md` 9.3, 10, 12.

mod identity;
mod link;

use std::collections::BTreeMap;
use std::ops::{Deref, DerefMut};

use bytes::Bytes;
use oxkeeper_proto::extensions::DEADLINES;
use oxkeeper_proto::failover::CONFIRMATION;
use oxkeeper_proto::quorum::{LearnerInfo, PROTOCOL_VERSION, Packet, PacketKind};
use oxkeeper_proto::{Decode, Epoch, ServerId, Zxid};

use crate::capabilities::{LeaderCapabilities, LearnerCapabilities};
use crate::core::Core;
use crate::error::{CloseReason, Misbehaved};
use crate::history::{Choice, SnapPolicy};
use crate::uplink::{is_receipt, receipt};
use crate::{Effect, Forwarded, LinkId, LogRead, Output, PortRequest, Proposal, SyncKind};
pub use link::{Link, Stage, commit_and_activate};

/// The highest epoch accepted from a peer. It keeps zxids positive; no real ensemble reaches it.
pub const MAX_EPOCH: Epoch = i32::MAX as Epoch - 1;
/// The limit on unanswered syncs. A learner that exceeds it is disconnected. The syncs of local
/// clients are bounded by the request limits of their connections.
pub const MAX_SYNCS: usize = 1 << 20;
/// The limit on links, including those that have not sent their first packet.
const MAX_LINKS: usize = 4_096;

/// An event on the link to a learner; see the matching variants of [`crate::Input`].
pub enum LinkEvent {
    Connected,
    Closed,
    Packet(Packet),
    Request(Forwarded),
    Streamed { bytes: u64, ended: bool },
}

/// The origin of a sync request.
#[derive(Clone, Copy, Debug, Hash)]
pub enum SyncFor {
    /// A client of this server.
    Local,
    /// A client of the learner on this link.
    Link(LinkId),
}

impl SyncFor {
    /// Answers the sync. `out` must already hold every commit that the client has to see first.
    pub fn done(self, out: &mut Vec<Output>) {
        match self {
            SyncFor::Local => out.push(Output::Replica(Effect::SyncDone)),
            SyncFor::Link(id) => {
                out.push(Output::to_learner(id, Packet::bare(PacketKind::Sync, Zxid::ZERO)));
            }
        }
    }
}

/// Counts of synchronizations by kind, for operators.
#[derive(Clone, Copy, Debug, Default, Hash)]
#[allow(missing_docs)]
pub struct SyncCounts {
    pub diff: u64,
    pub trunc: u64,
    pub snap: u64,
}

impl SyncCounts {
    fn add(&mut self, kind: SyncKind) {
        match kind {
            SyncKind::Diff => self.diff += 1,
            SyncKind::Trunc => self.trunc += 1,
            SyncKind::Snap => self.snap += 1,
        }
    }
}

impl std::ops::AddAssign for SyncCounts {
    fn add_assign(&mut self, other: SyncCounts) {
        self.diff += other.diff;
        self.trunc += other.trunc;
        self.snap += other.snap;
    }
}

/// A learner, as seen by its leader or observer master.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LearnerStatus {
    /// The learner's link.
    pub link: LinkId,
    /// The learner's server id.
    pub server: ServerId,
    /// Whether the learner has connected as an observer.
    pub observer: bool,
    /// Whether the learner has been sent UPTODATE.
    pub up_to_date: bool,
    /// The extensions that the learner has announced so far.
    pub capabilities: LearnerCapabilities,
}

/// The links by id, with the operations that leaders and observer masters share.
#[derive(Clone, Debug, Default, Hash)]
pub struct Links {
    links: BTreeMap<LinkId, Link>,
    /// How learners were synchronized.
    pub sync_counts: SyncCounts,
    /// The number of sync requests that the leader has received. Each ping remembers this count.
    pub syncs: u64,
}

impl Deref for Links {
    type Target = BTreeMap<LinkId, Link>;

    fn deref(&self) -> &BTreeMap<LinkId, Link> {
        &self.links
    }
}

impl DerefMut for Links {
    fn deref_mut(&mut self) -> &mut BTreeMap<LinkId, Link> {
        &mut self.links
    }
}

impl Links {
    /// The learners that have sent their server id, in the order of their links.
    pub fn learners(&self) -> impl Iterator<Item = LearnerStatus> + '_ {
        self.links.iter().filter_map(|(id, link)| link.status(*id))
    }

    /// Counts the synchronizations in progress.
    pub fn syncing(&self) -> SyncCounts {
        let mut counts = SyncCounts::default();
        let syncing = self.links.values().filter(|link| link.stage == Stage::NewLeaderSent);
        syncing.filter_map(|link| link.sync).for_each(|kind| counts.add(kind));
        counts
    }

    /// Adds a new link, or closes it if there are too many.
    pub fn connected(&mut self, core: &Core, id: LinkId, out: &mut Vec<Output>) {
        if MAX_LINKS <= self.links.len() {
            let reason = CloseReason::TooMany(MAX_LINKS);
            out.push(Output::Port(PortRequest::CloseLearner { link: id, reason }));
            return;
        }
        let limit_ms = core.ticks_ms(core.config.init_limit);
        self.links.insert(id, Link::new(core.now_ms, limit_ms));
    }

    /// Closes a link if it is still open.
    pub fn close(&mut self, link: LinkId, reason: CloseReason, out: &mut Vec<Output>) {
        if self.links.remove(&link).is_some() {
            out.push(Output::Port(PortRequest::CloseLearner { link, reason }));
        }
    }

    /// Checks that the link may forward requests, and records its activity. Returns false if the
    /// link is closed.
    pub fn accept_request(&mut self, request: &Forwarded, now_ms: u64) -> Result<bool, Misbehaved> {
        let Some(link) = self.links.get_mut(&request.link) else { return Ok(false) };
        link.heard(now_ms);
        if link.stage != Stage::UpToDate {
            return Err(unexpected(link.stage, &request.packet));
        }
        Ok(true)
    }

    /// Builds the reason for closing the link of a learner that has misbehaved.
    pub fn blame(&self, id: LinkId, error: Misbehaved) -> CloseReason {
        let server = self.links.get(&id).and_then(|link| link.server);
        CloseReason::Misbehaved { server, error }
    }

    /// The links of `server` other than its newest link `id`, which makes them stale.
    pub fn others_of(&self, server: ServerId, id: LinkId) -> Vec<LinkId> {
        let same = |(other, link): &(&LinkId, &Link)| link.server == Some(server) && **other != id;
        self.links.iter().filter(same).map(|(other, _)| *other).collect()
    }

    /// The links that are at exactly this stage.
    pub fn at(&self, stage: Stage) -> Vec<LinkId> {
        let there = self.links.iter().filter(|(_, link)| link.stage == stage);
        there.map(|(id, _)| *id).collect()
    }

    /// The links that have missed their deadline, among those for which `has_deadline` holds.
    pub fn late(
        &self,
        now_ms: u64,
        has_deadline: impl Fn(&Link) -> bool,
    ) -> Vec<(LinkId, Misbehaved)> {
        let timed = self.links.iter().filter(|(_, link)| has_deadline(link));
        timed.filter_map(|(id, link)| Some((*id, link.check_deadline(now_ms).err()?))).collect()
    }

    /// Records the progress of the transfer to a learner.
    pub fn streamed(&mut self, core: &Core, id: LinkId, bytes: u64, ended: bool) {
        if let Some(link) = self.links.get_mut(&id) {
            link.streamed(core.now_ms, bytes, ended);
        }
    }

    /// Sends DIFF, TRUNC or SNAP with the applied history, but not NEWLEADER. Returns false if
    /// nothing was sent: either the link is closed, or the log on disk must be read first. This
    /// method requests that read; call it again with the result in `logged`.
    pub fn send_history(
        &mut self,
        core: &Core,
        id: LinkId,
        logged: Option<&[Proposal]>,
        out: &mut Vec<Output>,
    ) -> bool {
        let Some(link) = self.links.get_mut(&id) else { return false };
        let (from, last) = (link.last_zxid, core.marks.applied());
        let policy = match (core.config.force_snapshot_sync, link.capabilities.holds_clients) {
            (true, _) => SnapPolicy::Always,
            (false, true) => SnapPolicy::Avoid,
            (false, false) => SnapPolicy::Default,
        };
        let choice = core.log.choose(from, last, policy, logged);
        let (sync, kind, zxid, missing) = match choice {
            Choice::ReadLog { to } => {
                link.stage = Stage::ReadingLog;
                out.push(Output::ReadLog(LogRead { link: id, from, to }));
                return false;
            }
            Choice::Diff(zxid, missing) => (SyncKind::Diff, PacketKind::Diff, zxid, missing),
            Choice::Trunc(zxid, missing) => (SyncKind::Trunc, PacketKind::Trunc, zxid, missing),
            Choice::Snap => (SyncKind::Snap, PacketKind::Snap, last, Vec::new()),
        };
        self.sync_counts.add(sync);
        out.push(Output::to_learner(id, Packet::bare(kind, zxid)));
        if kind == PacketKind::Snap {
            out.push(Output::Port(PortRequest::SnapshotToLearner(id)));
        }
        for proposal in missing {
            let commit = Packet::bare(PacketKind::Commit, proposal.zxid);
            out.push(Output::proposal(id, proposal));
            out.push(Output::to_learner(id, commit));
        }
        link.sync = Some(sync);
        link.stage = Stage::NewLeaderSent;
        true
    }

    /// Sends UPTODATE, which allows the learner to serve. See
    /// [`LeaderCapabilities::old_link_ends_at`].
    pub fn up_to_date(
        &mut self,
        core: &Core,
        id: LinkId,
        old_link_ends_at: Option<Zxid>,
        out: &mut Vec<Output>,
    ) {
        let Some(link) = self.links.get_mut(&id) else { return };
        link.up_to_date(core.now_ms, core.ticks_ms(core.config.sync_limit), self.syncs);
        let leader = LeaderCapabilities { old_link_ends_at, ..core.leader };
        out.push(Output::to_learner(id, leader.up_to_date(core.expiry_delay_marker())));
        // Older Apache ZooKeeper followers cannot handle a commit between NEWLEADER and UPTODATE.
        for packet in link.deferred_commits.take() {
            out.push(Output::to_learner(id, packet));
        }
    }

    /// Pings all learners that have been sent the history. `proposed` is the last proposal so far.
    pub fn ping(&mut self, proposed: Zxid, now_ms: u64, out: &mut Vec<Output>) {
        let ping = Packet::bare(PacketKind::Ping, proposed);
        for (id, link) in self.links.iter_mut().filter(|(_, link)| link.forwards()) {
            assert!(link.server.is_some(), "a synchronized learner has sent its id");
            link.pinged(proposed, self.syncs, now_ms);
            out.push(Output::to_learner(*id, ping.clone()));
        }
    }

    /// Pings the voters that have not confirmed this leader since sync number `sync` arrived. Skips
    /// voters that still have a ping to answer.
    pub fn confirm(&mut self, core: &Core, sync: u64, proposed: Zxid, out: &mut Vec<Output>) {
        for (id, link) in &mut self.links {
            let votes = link.server.is_some_and(|server| core.members.is_voter(server));
            if votes && link.has_answered_all() && !link.followed_since(sync) {
                link.pinged(proposed, self.syncs, core.now_ms);
                // Ask for an answer without a session list, which is costly to build.
                let data = link.capabilities.confirmation_pings.then(|| CONFIRMATION.into());
                let ping = Packet { data, ..Packet::bare(PacketKind::Ping, proposed) };
                out.push(Output::to_learner(*id, ping));
            }
        }
    }

    /// Sends a packet to a learner that is up to date, and drops it otherwise.
    pub fn send(&self, id: LinkId, packet: Packet, out: &mut Vec<Output>) {
        if self.links.get(&id).is_some_and(|link| link.stage == Stage::UpToDate) {
            out.push(Output::to_learner(id, packet));
        }
    }
}

/// Decodes and validates FOLLOWERINFO or OBSERVERINFO.
pub fn learner_info(core: &Core, packet: &Packet) -> Result<LearnerInfo, Misbehaved> {
    let data = packet.data.as_deref().unwrap_or_default();
    let info = LearnerInfo::from_bytes(data)
        .map_err(|error| Misbehaved::Malformed { packet: "FOLLOWERINFO", error })?;
    let (server, promised) = (info.server, packet.zxid.epoch());
    if server == core.config.me || MAX_EPOCH < promised {
        let got = format!("server id {server} or accepted epoch {promised:#x}");
        return Err(Misbehaved::Unexpected { phase: Stage::New.name(), got });
    }
    let (theirs, ours) = (info.config_version, core.members.committed().version);
    if ours < theirs {
        return Err(Misbehaved::NewerConfig { server, theirs, ours });
    }
    Ok(info)
}

/// Passes a serving learner's PING, REVALIDATE or DEADLINES on to the replica, and ignores any
/// other packet. A request for a receipt is answered here.
pub fn on_session_packet(link: LinkId, packet: Packet, out: &mut Vec<Output>) {
    use PacketKind::*;
    if is_receipt(&packet) {
        return out.push(Output::to_learner(link, receipt()));
    }
    if packet.kind == DEADLINES {
        return out.push(Output::Replica(Effect::Deadlines(packet.data.unwrap_or_default())));
    }
    let Some(kind) = packet.known_kind() else { return };
    let data = packet.data.unwrap_or_default();
    match kind {
        Ping if data.is_empty() => {}
        Ping => out.push(Output::Replica(Effect::Touched { link, touches: data })),
        Revalidate => out.push(Output::Replica(Effect::Revalidate { link, data })),
        Request | Proposal | Ack | Commit | Sync | Inform | CommitAndActivate | NewLeader
        | FollowerInfo | UpToDate | Diff | Trunc | Snap | ObserverInfo | LeaderInfo | AckEpoch
        | InformAndActivate | Handover | Turned | Identity | Heartbeat => {}
    }
}

/// Builds LEADERINFO, which announces the epoch.
pub fn leader_info(epoch: Epoch) -> Packet {
    let data = Bytes::copy_from_slice(&PROTOCOL_VERSION.to_be_bytes());
    Packet::with(PacketKind::LeaderInfo, Zxid::new(epoch, 0), data)
}

/// Builds the packet that sends an observer a committed reconfig and its designated leader.
pub fn inform_and_activate(proposal: &Proposal, leader: ServerId) -> Packet {
    let mut data = leader.to_be_bytes().to_vec();
    data.extend_from_slice(&proposal.payload);
    Packet::with(PacketKind::InformAndActivate, proposal.zxid, Bytes::from(data))
}

/// The error for a packet that is not allowed at this stage.
pub fn unexpected(stage: Stage, packet: &Packet) -> Misbehaved {
    let got = match packet.known_kind() {
        Some(kind) => format!("{kind:?}"),
        None => format!("packet type {}", packet.kind),
    };
    Misbehaved::Unexpected { phase: stage.name(), got }
}
