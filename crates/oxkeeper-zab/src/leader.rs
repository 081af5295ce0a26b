//! The leader: wins an epoch, brings learners up to date, orders and commits proposals.
//!
//! Source: `docs/spec/quorum-protocol.md` 9.3, 10, 11, 12.

mod discovery;
mod forming;
mod handover;
mod heartbeats;
mod identity;
mod members;
mod requests;
mod restore;
mod synchronization;

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use oxkeeper_proto::identity::Identity;
use oxkeeper_proto::quorum::{Packet, PacketKind};
use oxkeeper_proto::{Epoch, ServerId, Zxid};

use crate::core::{Core, DiskAnswer};
use crate::error::{CloseReason, Fault, Lost, Misbehaved};
use crate::history::HistorySummary;
use crate::links::{self, Link, LinkEvent, Links, Stage, SyncFor};
use crate::queue::ProposalQueue;
use crate::{Forwarded, LinkId, Output, PortRequest, Proposal};
use forming::Waits;
use handover::Handover;
use heartbeats::Heartbeats;
use restore::Restore;

/// The stages of a leader. It passes through them in this order, and repeats none.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
enum Wait {
    /// A quorum must report its accepted epochs.
    #[default]
    Epoch,
    /// A quorum must acknowledge the epoch. This server writes acceptedEpoch meanwhile.
    EpochAcks,
    /// currentEpoch is being written, after a changed identity or during a reconfig. Most leaders
    /// skip this stage.
    SavingCurrent,
    /// A quorum must acknowledge NEWLEADER. This server writes currentEpoch meanwhile.
    NewLeaderAcks,
    /// The leader serves clients.
    Broadcast,
}

impl Wait {
    fn name(self) -> &'static str {
        match self {
            Wait::Epoch => "waiting for the followers to report their accepted epochs",
            Wait::EpochAcks => "waiting for a quorum of ACKEPOCH",
            Wait::SavingCurrent => "writing currentEpoch",
            Wait::NewLeaderAcks => "waiting for a quorum of NEWLEADER acks",
            Wait::Broadcast => "serving",
        }
    }
}

/// A sync request that is not answered yet.
#[derive(Clone, Copy, Debug, Hash)]
struct Sync {
    /// The newest proposal when the sync arrived.
    after: Zxid,
    /// The zxid that must be committed before the sync is answered. It equals `after`, except that
    /// the sync of a resumed session waits only for that session's proposals.
    awaited: Zxid,
    /// The sync's serial number. A quorum must confirm this leader after the sync has arrived.
    number: u64,
    who: SyncFor,
}

/// The state of a server while it leads.
#[derive(Clone, Debug, Default, Hash)]
pub struct Leader {
    wait: Wait,
    /// The new epoch. It can still rise until a quorum has reported its accepted epochs.
    epoch: Epoch,
    /// Participants that reported an epoch, this server included.
    reported: BTreeSet<ServerId>,
    /// This server's history when it started to lead: no learner may have a newer one.
    summary: HistorySummary,
    /// The identity that this leader announces to its learners.
    identity: Identity,
    /// Whether a learner on which an operator has run `oxkeeper recover` has connected.
    has_recovering_learner: bool,
    epoch_acks: BTreeSet<ServerId>,
    new_leader_acks: BTreeSet<ServerId>,
    pub links: Links,
    /// The link over which each learner last began to serve. It may be closed.
    last_links: BTreeMap<ServerId, LinkId>,
    proposed: Zxid,
    committed: Zxid,
    outstanding: ProposalQueue,
    /// Last zxid each voter has logged in this epoch.
    acked: BTreeMap<ServerId, Zxid>,
    /// The unanswered syncs, oldest first.
    syncs: VecDeque<Sync>,
    /// The serial number of the newest sync that had to wait for a quorum to confirm this leader.
    unconfirmed_sync: u64,
    heartbeats: Heartbeats,
    /// Set once this leader gives up leadership, after which it commits nothing. The role ends at
    /// this time, unless the learners leave earlier.
    retires_ms: Option<u64>,
    handover: Option<Handover>,
    restore: Option<Restore>,
    /// The deadlines until this leader serves.
    waits: Waits,
    next_ping_ms: u64,
    /// Until when members that have not rejoined since the election may keep clients connected.
    holds_end_ms: Option<u64>,
}

impl Leader {
    /// Starts to lead: opens the quorum port and reports its own epoch.
    /// `expired_waits` counts the waits for a quorum that have expired since this server served.
    pub fn new(core: &mut Core, expired_waits: u64, out: &mut Vec<Output>) -> Leader {
        out.push(Output::Port(PortRequest::Listen));
        let mut leader = Leader {
            wait: Wait::Epoch,
            epoch: core.accepted.max(core.seen_epoch).saturating_add(1),
            reported: BTreeSet::from([core.config.me]),
            summary: core.summary(),
            identity: Self::first_identity(core),
            proposed: core.marks.applied(),
            committed: core.marks.applied(),
            waits: Waits::new(core, expired_waits),
            next_ping_ms: core.next_ping_ms(),
            ..Leader::default()
        };
        leader.check_epoch(core, out);
        leader
    }

    pub fn serving(&self) -> bool {
        self.wait == Wait::Broadcast
    }

    pub fn phase(&self) -> crate::Phase {
        match self.wait {
            Wait::Broadcast => crate::Phase::Broadcast,
            Wait::NewLeaderAcks => crate::Phase::Synchronization,
            _ => crate::Phase::Discovery,
        }
    }

    /// See [`crate::Zab::next_zxid`].
    pub fn next_zxid(&self, core: &Core) -> Option<Zxid> {
        let last = core.config.limits.last_counter;
        let next = self.proposed.next().filter(|next| next.counter() <= last);
        next.filter(|_| self.serving() && !self.is_retiring() && !self.is_restoring())
    }

    /// Whether this leader has given up leadership, and only waits for its learners to leave.
    pub fn is_retiring(&self) -> bool {
        self.retires_ms.is_some()
    }

    /// Bytes of the proposals without a quorum yet.
    pub fn queued_bytes(&self) -> usize {
        self.outstanding.bytes()
    }

    /// The number of proposals without a quorum yet.
    pub fn outstanding(&self) -> usize {
        self.outstanding.len()
    }

    /// How many proposals each voter has still to acknowledge.
    pub fn lags(&self) -> Vec<(ServerId, u64)> {
        let lag = |acked: &Zxid| match acked.epoch() == self.proposed.epoch() {
            true => u64::from(self.proposed.counter().saturating_sub(acked.counter())),
            false => u64::from(self.proposed.counter()),
        };
        self.acked.iter().map(|(server, acked)| (*server, lag(acked))).collect()
    }

    /// See [`crate::Zab::logged_by_all`].
    pub fn logged_by_all(&self, core: &Core) -> Zxid {
        let followers = self.links.values().filter(|link| link.forwards() && !link.observer);
        let voters = followers.filter_map(|it| it.server).filter(|id| core.members.is_voter(*id));
        let logged = voters.map(|id| self.acked.get(&id).copied().unwrap_or_default());
        logged.fold(core.marks.flushed(), Zxid::min)
    }

    /// Consumes the leader, and returns the proposals that are appended but not committed.
    pub fn into_outstanding(self) -> ProposalQueue {
        self.outstanding
    }

    // ---- time

    /// The next deadline of any kind.
    pub fn next_timeout(&self, core: &Core) -> u64 {
        let mut next = self.next_ping_ms.min(core.disk_deadline_ms().unwrap_or(u64::MAX));
        let others = [self.retires_ms, self.handover_timeout_ms(), self.heartbeats.next_ms];
        next = others.into_iter().flatten().fold(next, u64::min);
        if !self.serving() {
            next = next.min(self.wait_deadline_ms(core));
        }
        let waiting = self.links.values().filter(|link| self.has_deadline(link));
        waiting.map(Link::deadline_ms).fold(next, u64::min)
    }

    /// Handles all deadlines that have passed.
    pub fn on_timeout(&mut self, core: &mut Core, out: &mut Vec<Output>) -> Result<(), Lost> {
        // Step down if the disk hangs. Otherwise the followers would keep committing, and this log
        // would fall ever further behind. This server votes again only after its disk responds.
        core.check_disk_time()?;
        self.check_restore_deadline(core)?;
        self.check_waits(core)?;
        if self.retires_ms.is_some_and(|at_ms| at_ms <= core.now_ms) {
            return Err(match self.handover {
                Some(Handover::Announced(Some(transferee))) => Lost::HandedOver(transferee),
                Some(_) => Lost::SteppedDown,
                None => Lost::MembersChanged,
            });
        }
        self.advance_handover(core, out);
        self.note_quorum_contact(core);
        let late = self.links.late(core.now_ms, |link| self.has_deadline(link));
        for (id, error) in late {
            self.misbehaved(id, error, out);
        }
        if self.next_ping_ms <= core.now_ms {
            self.next_ping_ms = core.next_ping_ms();
            self.links.ping(self.proposed, core.now_ms, out);
        }
        self.keep_history_for_learners(core);
        self.check_heartbeats(core, out);
        self.check_quorum(core)
    }

    /// Whether the link can time out. A learner that waits for UPTODATE has nothing to send.
    fn has_deadline(&self, link: &Link) -> bool {
        self.serving() || link.stage != Stage::Acknowledged
    }

    /// Fails if this leader has lost its quorum. Waiting would not help, because a server joins
    /// only a leader that a quorum confirms.
    fn check_quorum(&mut self, core: &Core) -> Result<(), Lost> {
        if !self.serving() {
            return self.check_forming_quorum(core);
        }
        if self.transferee().is_some() {
            return self.check_learners_left();
        }
        // A server that is connected as an observer sends no ACKs, so it does not count here. If a
        // pending reconfig needs it as a voter, only a new election can complete that reconfig.
        let observes =
            |id| self.links.values().any(|link| link.server == Some(id) && link.observer);
        let is_changing = core.members.proposed().is_some();
        let alive = |id| self.is_alive(core, id) && !(is_changing && observes(id));
        if core.members.is_quorum(alive) { Ok(()) } else { Err(Lost::NoQuorum) }
    }

    /// See [`crate::Zab::quorum_followed_ms`].
    pub fn quorum_followed_ms(&self, core: &Core, asking: Option<LinkId>) -> Option<u64> {
        // Without a leader timeout, a follower stays until syncLimit or until its connection ends.
        let has_no_timeout = core.config.failover.leader_timeout_ms == 0;
        let stays_ms = if has_no_timeout { core.ticks_ms(core.config.sync_limit) } else { 0 };
        let voters = self.links.iter().filter_map(|(id, link)| {
            let followed_ms = link.followed_ms().map(|ms| core.now_ms.min(ms + stays_ms));
            let server = link.server.filter(|server| core.members.is_voter(*server))?;
            Some((server, if asking == Some(*id) { u64::MAX } else { followed_ms? }))
        });
        let voters: Vec<_> = voters.chain([(core.config.me, u64::MAX)]).collect();
        let had_quorum = |at_ms: &u64| {
            core.members
                .is_quorum(|id| voters.iter().any(|(voter, ms)| *voter == id && at_ms <= ms))
        };
        voters.iter().map(|(_, ms)| *ms).filter(had_quorum).max()
    }

    /// Whether `server` is this leader, or has a link that is [`Link::alive`].
    fn is_alive(&self, core: &Core, server: ServerId) -> bool {
        let alive = |link: &Link| link.server == Some(server) && link.alive(core.now_ms);
        server == core.config.me || self.links.values().any(alive)
    }

    /// Whether `server` is this leader, or a live follower that is up to date. A follower that is
    /// still synchronizing may never finish, which would block a reconfig that depends on it.
    pub fn follows_now(&self, core: &Core, server: ServerId) -> bool {
        let follows = |link: &Link| {
            let ready = link.stage == Stage::UpToDate && !link.observer;
            link.server == Some(server) && ready && link.alive(core.now_ms)
        };
        server == core.config.me || self.links.values().any(follows)
    }

    // ---- links

    /// Handles an event on a link. A learner that misbehaves loses its link.
    pub fn on_link(
        &mut self,
        core: &mut Core,
        link: LinkId,
        event: LinkEvent,
        out: &mut Vec<Output>,
    ) -> Result<(), Lost> {
        match event {
            LinkEvent::Connected if self.saves_restored_tree() => {
                let reason = CloseReason::Restoring;
                out.push(Output::Port(PortRequest::CloseLearner { link, reason }));
            }
            LinkEvent::Connected => self.links.connected(core, link, out),
            LinkEvent::Streamed { bytes, ended } => self.links.streamed(core, link, bytes, ended),
            LinkEvent::Closed => {
                self.note_quorum_contact(core);
                self.heartbeats.closed_read_ms =
                    self.links.remove(&link).and_then(|it| it.read_ms());
                self.forget_syncs(link);
                self.check_quorum(core)?;
            }
            LinkEvent::Packet(packet) => {
                let result = self.packet(core, link, packet, out);
                self.after_packet(core, link, result, out)?;
            }
            LinkEvent::Request(request) => {
                let result = self.on_request(core, request, out).map_err(Fault::Link);
                self.after_packet(core, link, result, out)?;
            }
        }
        Ok(())
    }

    /// Acts on the result of handling a packet, and continues whatever the packet has unblocked.
    fn after_packet(
        &mut self,
        core: &mut Core,
        link: LinkId,
        result: Result<(), Fault>,
        out: &mut Vec<Output>,
    ) -> Result<(), Lost> {
        match result {
            Ok(()) => {}
            Err(Fault::Link(error)) => self.misbehaved(link, error, out),
            Err(Fault::Role(lost)) => return Err(lost),
        }
        self.answer_syncs(core, out);
        self.advance_restore(core, out);
        self.check_quorum(core)
    }

    fn forget_syncs(&mut self, link: LinkId) {
        self.syncs.retain(|sync| !matches!(sync.who, SyncFor::Link(id) if id == link));
    }

    fn misbehaved(&mut self, id: LinkId, error: Misbehaved, out: &mut Vec<Output>) {
        let reason = self.links.blame(id, error);
        self.close(id, reason, out);
    }

    fn close(&mut self, link: LinkId, reason: CloseReason, out: &mut Vec<Output>) {
        self.links.close(link, reason, out);
        self.forget_syncs(link);
    }

    fn packet(
        &mut self,
        core: &mut Core,
        id: LinkId,
        packet: Packet,
        out: &mut Vec<Output>,
    ) -> Result<(), Fault> {
        let Some(link) = self.links.get_mut(&id) else { return Ok(()) };
        if packet.kind == PacketKind::Heartbeat as i32 && link.stage != Stage::New {
            // A heartbeat does not extend syncLimit, because a learner that hangs still sends it.
            self.on_heartbeat(core, id, &packet);
            return Ok(());
        }
        link.heard(core.now_ms);
        match (link.stage, packet.known_kind()) {
            (Stage::New, Some(PacketKind::FollowerInfo | PacketKind::ObserverInfo)) => {
                self.on_info(core, id, &packet, out)?;
            }
            (Stage::LeaderInfoSent, Some(PacketKind::AckEpoch)) => {
                self.on_ack_epoch(core, id, &packet, out)?;
            }
            (Stage::NewLeaderSent, Some(PacketKind::Ack)) => {
                self.on_new_leader_ack(core, id, packet.zxid, out)?;
            }
            // Older Apache ZooKeeper followers acknowledge proposals even before UPTODATE.
            (Stage::Acknowledged | Stage::UpToDate, Some(PacketKind::Ack)) => {
                link.read_capabilities(id, &packet, out);
                self.on_ack(core, id, packet.zxid, out)?;
            }
            (Stage::UpToDate, Some(PacketKind::Ping)) => {
                link.answered_ping(packet.zxid);
                self.answer_syncs(core, out);
                self.confirm_leadership(core, out);
                links::on_session_packet(id, packet, out);
            }
            (Stage::UpToDate, Some(PacketKind::Request)) => {
                let request = Forwarded::decode(id, packet).map_err(|(_, error)| error)?;
                self.on_request(core, request, out)?;
            }
            (Stage::UpToDate, Some(PacketKind::Handover)) => {
                link.capabilities.read_handover();
                self.advance_handover(core, out);
            }
            (stage, Some(PacketKind::Identity)) if stage != Stage::New => {
                self.on_identity(core, id, &packet, out)?;
            }
            // The learner shows that it is still loading or saving the history.
            (Stage::NewLeaderSent | Stage::Acknowledged, Some(PacketKind::Ping)) => {}
            (Stage::UpToDate, _) => links::on_session_packet(id, packet, out),
            (stage, _) => return Err(links::unexpected(stage, &packet).into()),
        }
        Ok(())
    }

    pub fn on_disk(
        &mut self,
        core: &mut Core,
        answer: DiskAnswer,
        out: &mut Vec<Output>,
    ) -> Result<(), Lost> {
        self.check_restored(&answer)?;
        match answer {
            DiskAnswer::Flushed(_) => self.on_flushed(core, out),
            DiskAnswer::AcceptedEpoch(_) => self.on_accepted_saved(core, out),
            DiskAnswer::CurrentEpoch(_) => self.on_current_saved(core, out),
            DiskAnswer::Identity => self.advance_identity(core, out),
            DiskAnswer::LogRead { link, proposals } => {
                self.on_log_read(core, link, proposals, out);
            }
            // These answer a restore, which is handled above, or a request of an earlier role.
            DiskAnswer::Snapshot
            | DiskAnswer::DamagedReplaced(_)
            | DiskAnswer::NoRoomToReplace
            | DiskAnswer::Reloaded(_)
            | DiskAnswer::LogTruncated(_)
            | DiskAnswer::TruncateFailed => {}
        }
        self.advance_restore(core, out);
        Ok(())
    }

    /// Advances to a later stage. No stage repeats, so an epoch is announced and served only once.
    fn enter(&mut self, wait: Wait) {
        assert!(self.wait < wait, "{wait:?} comes before {:?}", self.wait);
        self.wait = wait;
    }

    /// Advances to a stage that waits for the learners, for at most `initLimit`.
    fn enter_for_init_limit(&mut self, core: &Core, wait: Wait) {
        self.enter(wait);
        self.waits.restart(core);
    }

    // ---- broadcast

    /// Sends a prepared transaction to the followers and logs it. Fails if a queue overflows.
    pub fn propose(
        &mut self,
        core: &mut Core,
        proposal: Proposal,
        out: &mut Vec<Output>,
    ) -> Result<(), Lost> {
        assert_eq!(Some(proposal.zxid), self.next_zxid(core), "every allocated zxid is proposed");
        self.proposed = proposal.zxid;
        core.propose_members(&proposal, out);
        if !Self::waits_for_change(core, proposal.zxid) {
            self.send_proposal(core, &proposal, out);
        }
        self.outstanding.push_back(proposal.clone());
        core.append(proposal, out);
        let bytes = self.outstanding.bytes();
        if core.config.limits.queued_bytes < bytes {
            return Err(Lost::QuorumTooSlow { bytes });
        }
        core.check_disk_bytes()
    }

    /// Sends a proposal to every follower that has already been sent its DIFF, TRUNC or SNAP.
    fn send_proposal(&mut self, core: &Core, proposal: &Proposal, out: &mut Vec<Output>) {
        for (id, link) in self.links.iter_mut() {
            if link.forwards() && !link.observer {
                link.sent(proposal.zxid, core.now_ms);
                out.push(Output::proposal(*id, proposal.clone()));
            }
        }
    }

    /// Counts the flush of this server's own log as its ACK.
    fn on_flushed(&mut self, core: &mut Core, out: &mut Vec<Output>) {
        let me = core.config.me;
        if self.serving() && core.members.is_voter(me) {
            let flushed = core.marks.flushed().min(self.proposed);
            self.acked.insert(me, flushed);
            self.commit_acknowledged(core, flushed, out);
        }
    }

    fn on_ack(
        &mut self,
        core: &mut Core,
        id: LinkId,
        zxid: Zxid,
        out: &mut Vec<Output>,
    ) -> Result<(), Misbehaved> {
        // An ACK with counter 0 acknowledges UPTODATE.
        let Some(link) = self.links.get_mut(&id) else { return Ok(()) };
        if zxid.counter() == 0 {
            link.acknowledged_up_to_date();
            self.note_heartbeat_support(core, id, out);
            self.confirm_leadership(core, out);
            return Ok(());
        }
        link.acked(zxid, core.now_ms);
        let server = link.server.unwrap_or_default();
        if !link.observer {
            self.record_ack(core, server, zxid)?;
            self.commit_acknowledged(core, zxid, out);
        }
        Ok(())
    }

    /// Records that `server` has logged `zxid`, and thus all earlier proposals too.
    fn record_ack(&mut self, core: &Core, server: ServerId, zxid: Zxid) -> Result<(), Misbehaved> {
        if self.proposed < zxid {
            return Err(Misbehaved::AckOfUnproposed { proposed: self.proposed, got: zxid });
        }
        if core.members.is_voter(server) {
            let acked = self.acked.entry(server).or_insert(zxid);
            *acked = (*acked).max(zxid);
        }
        Ok(())
    }

    /// Commits, in zxid order, the outstanding proposals up to `up_to` that now have a quorum.
    /// Later ones have gained no ACK, and are checked only if a reconfig changes the quorum.
    fn commit_acknowledged(&mut self, core: &mut Core, mut up_to: Zxid, out: &mut Vec<Output>) {
        if !self.serving() {
            return;
        }
        self.keep_history_for_learners(core);
        while !self.is_retiring()
            && let Some(head) = self.outstanding.front().filter(|head| head.zxid <= up_to)
        {
            let zxid = head.zxid;
            let logged = |id: ServerId| self.acked.get(&id).is_some_and(|acked| zxid <= *acked);
            if !core.members.is_quorum(logged) {
                break;
            }
            let Some(proposal) = self.outstanding.pop_front() else { break };
            if self.commit(core, proposal, out) {
                // Later proposals may have a quorum among the new members.
                up_to = self.proposed;
            }
        }
        self.send_commits(out);
        self.advance_handover(core, out);
        self.advance_restore(core, out);
    }

    /// Commits and applies a proposal. Returns whether it has activated a new configuration.
    fn commit(&mut self, core: &mut Core, proposal: Proposal, out: &mut Vec<Output>) -> bool {
        let zxid = proposal.zxid;
        assert!(self.committed < zxid && zxid <= self.proposed, "commits leave in zxid order");
        self.answer_syncs_before(zxid, out);
        self.committed = zxid;
        if core.members.is_dynamic()
            && let Some(members) = proposal.members()
        {
            self.send_commits(out);
            self.activate(core, members, &proposal, out);
            core.apply(proposal, out);
            self.answer_syncs(core, out);
            return true;
        }
        let mut observers = Vec::new();
        let commit = Packet::bare(PacketKind::Commit, zxid);
        for (id, link) in self.links.iter_mut() {
            if !link.forwards() {
                continue;
            }
            if link.observer {
                observers.push(*id);
            } else if link.stage == Stage::UpToDate && link.capabilities.cumulative_acks {
                link.committed = Some(zxid);
            } else if link.stage == Stage::UpToDate {
                out.push(Output::to_learner(*id, commit.clone()));
            } else {
                link.deferred_commits.push(zxid, None);
            }
        }
        Output::inform(observers, &proposal, out);
        core.apply(proposal, out);
        if !self.syncs.is_empty() {
            // A learner must get the earlier commits before the answer to its sync.
            self.send_commits(out);
            self.answer_syncs(core, out);
        }
        false
    }

    /// Sends the pending cumulative COMMIT of each link.
    fn send_commits(&mut self, out: &mut Vec<Output>) {
        for (id, link) in self.links.iter_mut() {
            let commit = link.committed.take().map(|zxid| Packet::bare(PacketKind::Commit, zxid));
            out.extend(commit.map(|commit| Output::to_learner(*id, commit)));
        }
    }
}
