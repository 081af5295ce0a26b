//! A follower that serves observers in place of the leader, to reduce the leader's load.
//!
//! It synchronizes them from its committed history ([`Links`]), relays commits to them, and
//! forwards their requests. It waits for no quorum, because the epoch is established already.
//! Source: `docs/spec/quorum-protocol.md` 16.1.

use std::collections::VecDeque;

use oxkeeper_proto::identity::Identity;
use oxkeeper_proto::quorum::{Packet, PacketKind};
use oxkeeper_proto::{Epoch, OpCode, ServerId, Zxid};

use crate::core::Core;
use crate::error::{CloseReason, Misbehaved};
use crate::links::{
    Link, LinkEvent, Links, MAX_SYNCS, Stage, SyncFor, inform_and_activate, leader_info,
    learner_info, on_session_packet, unexpected,
};
use crate::uplink::Uplink;
use crate::{Forwarded, LinkId, Output, PortRequest, Proposal};

/// The part of a follower that serves observers.
#[derive(Clone, Debug, Hash)]
pub struct ObserverMaster {
    /// The leader's epoch.
    epoch: Epoch,
    /// The leader's identity, which this server passes on to its observers.
    pub identity: Identity,
    pub links: Links,
    /// The origins of the syncs that the leader has not answered, oldest first.
    syncs: VecDeque<SyncFor>,
    next_ping_ms: u64,
    /// Until when this server caches more than `commitLogCount` proposals for joining observers.
    pub holds_end_ms: u64,
}

impl ObserverMaster {
    /// Opens the observer master port.
    pub fn new(core: &Core, epoch: Epoch, identity: Identity, out: &mut Vec<Output>) -> Self {
        out.push(Output::Port(PortRequest::ListenForObservers));
        Self {
            epoch,
            identity,
            links: Links::default(),
            syncs: VecDeque::new(),
            next_ping_ms: core.next_ping_ms(),
            holds_end_ms: core.now_ms + core.config.failover.hold_ms,
        }
    }

    /// The next deadline of any kind.
    pub fn next_timeout(&self) -> u64 {
        self.links.values().map(Link::deadline_ms).fold(self.next_ping_ms, u64::min)
    }

    /// Closes the links that have timed out, and sends the pings that are due.
    pub fn on_timeout(&mut self, core: &Core, out: &mut Vec<Output>) {
        for (id, error) in self.links.late(core.now_ms, |_| true) {
            self.misbehaved(id, error, out);
        }
        if self.next_ping_ms <= core.now_ms {
            self.next_ping_ms = core.next_ping_ms();
            self.links.ping(core.marks.applied(), core.now_ms, out);
        }
    }

    /// Handles an event on a link. An observer that misbehaves loses its link.
    pub fn on_link(
        &mut self,
        core: &Core,
        id: LinkId,
        event: LinkEvent,
        uplink: &mut Uplink,
        out: &mut Vec<Output>,
    ) {
        match event {
            LinkEvent::Connected => self.links.connected(core, id, out),
            LinkEvent::Closed => drop(self.links.remove(&id)),
            LinkEvent::Streamed { bytes, ended } => self.links.streamed(core, id, bytes, ended),
            // Ignore the ensemble id that an observer reports: only voters help to confirm an id.
            LinkEvent::Packet(packet) if packet.kind == PacketKind::Identity as i32 => {}
            LinkEvent::Request(request) => {
                if let Err(error) = self.on_request(core, request, uplink, out) {
                    self.misbehaved(id, error, out);
                }
            }
            LinkEvent::Packet(packet) => {
                if let Err(error) = self.packet(core, id, packet, uplink, out) {
                    self.misbehaved(id, error, out);
                }
            }
        }
    }

    fn misbehaved(&mut self, id: LinkId, error: Misbehaved, out: &mut Vec<Output>) {
        self.links.close(id, self.links.blame(id, error), out);
    }

    fn packet(
        &mut self,
        core: &Core,
        id: LinkId,
        packet: Packet,
        uplink: &mut Uplink,
        out: &mut Vec<Output>,
    ) -> Result<(), Misbehaved> {
        let Some(link) = self.links.get_mut(&id) else { return Ok(()) };
        link.heard(core.now_ms);
        match (link.stage, packet.known_kind()) {
            (Stage::New, Some(PacketKind::ObserverInfo)) => self.on_info(core, id, &packet, out)?,
            (Stage::LeaderInfoSent, Some(PacketKind::AckEpoch)) => {
                link.last_zxid = packet.zxid;
                link.stage = Stage::WaitingForSync;
                self.synchronize(core, id, None, out);
            }
            (Stage::NewLeaderSent, Some(PacketKind::Ack)) => {
                link.acknowledged();
                self.links.up_to_date(core, id, None, out);
            }
            // This is the ACK of UPTODATE, because observers acknowledge no proposals.
            (Stage::UpToDate, Some(PacketKind::Ack)) => {
                link.read_capabilities(id, &packet, out);
                link.acknowledged_up_to_date();
            }
            (Stage::UpToDate, Some(PacketKind::Ping)) => {
                link.answered_ping(packet.zxid);
                on_session_packet(id, packet, out);
            }
            (Stage::UpToDate, Some(PacketKind::Request)) => {
                let request = Forwarded::decode(id, packet).map_err(|(_, error)| error)?;
                self.on_request(core, request, uplink, out)?;
            }
            (Stage::UpToDate, _) => on_session_packet(id, packet, out),
            // The observer shows that it is still loading or saving the history.
            (Stage::NewLeaderSent, Some(PacketKind::Ping)) => {}
            (stage, _) => return Err(unexpected(stage, &packet)),
        }
        Ok(())
    }

    fn on_info(
        &mut self,
        core: &Core,
        id: LinkId,
        packet: &Packet,
        out: &mut Vec<Output>,
    ) -> Result<(), Misbehaved> {
        self.links.exchange_identities(core, id, packet, &self.identity, out)?;
        let server = learner_info(core, packet)?.server;
        for other in self.links.others_of(server, id) {
            self.links.close(other, CloseReason::ConnectedAgain(server), out);
        }
        if let Some(link) = self.links.get_mut(&id) {
            link.server = Some(server);
            link.observer = true;
            link.stage = Stage::LeaderInfoSent;
            out.push(Output::to_learner(id, leader_info(self.epoch)));
        }
        Ok(())
    }

    /// Continues a synchronization with the proposals that were read from the log on disk.
    pub fn on_log_read(
        &mut self,
        core: &Core,
        id: LinkId,
        proposals: Option<Vec<Proposal>>,
        out: &mut Vec<Output>,
    ) {
        if self.links.get(&id).is_some_and(|link| link.stage == Stage::ReadingLog) {
            self.synchronize(core, id, Some(&proposals.unwrap_or_default()), out);
        }
    }

    fn synchronize(
        &mut self,
        core: &Core,
        id: LinkId,
        logged: Option<&[Proposal]>,
        out: &mut Vec<Output>,
    ) {
        let identity = Some(&core.identities.own).filter(|own| own.confirmed().is_some());
        self.links.disregard_unrelated_history(core, id, identity);
        let Some(link) = self.links.get_mut(&id) else { return };
        let ours = core.marks.applied();
        if ours < link.last_zxid && link.last_zxid.epoch() == self.epoch {
            if link.last_zxid.counter() != 0 {
                // The observer is ahead, with proposals that are or will be committed. A TRUNC
                // would show its clients an older state, so wait until `committed` has caught up.
                return;
            }
            // Counter 0 only marks the start of the epoch, so the observer is not really ahead.
            link.last_zxid = ours;
        }
        if self.links.send_history(core, id, logged, out) {
            let members = core.members.committed().to_string();
            let zxid = Zxid::new(self.epoch, 0);
            out.push(Output::to_learner(id, Packet::with(PacketKind::NewLeader, zxid, members)));
        }
    }

    /// Relays a commit to the observers. For a reconfig, `new_leader` is its designated leader.
    pub fn committed(
        &mut self,
        core: &Core,
        proposal: Proposal,
        new_leader: Option<ServerId>,
        out: &mut Vec<Output>,
    ) {
        let (mut observers, mut caught_up) = (Vec::new(), Vec::new());
        for (id, link) in self.links.iter() {
            if link.forwards() {
                observers.push(*id);
            } else if link.stage == Stage::WaitingForSync && link.last_zxid <= proposal.zxid {
                caught_up.push(*id);
            }
        }
        match new_leader {
            None => Output::inform(observers, &proposal, out),
            Some(leader) => {
                let packet = inform_and_activate(&proposal, leader);
                out.extend(observers.iter().map(|id| Output::to_learner(*id, packet.clone())));
            }
        }
        for id in caught_up {
            self.synchronize(core, id, None, out);
        }
    }

    /// Forwards an observer's request to the leader. It must be decoded first, because a malformed
    /// request would make the leader disconnect this follower.
    fn on_request(
        &mut self,
        core: &Core,
        request: Forwarded,
        uplink: &mut Uplink,
        out: &mut Vec<Output>,
    ) -> Result<(), Misbehaved> {
        if !self.links.accept_request(&request, core.now_ms)? {
            return Ok(());
        }
        let bytes = uplink.waiting_bytes();
        if Uplink::capacity(core) < bytes {
            let got = format!("request ({bytes} bytes of requests are already waiting)");
            return Err(Misbehaved::Unexpected { phase: "congested", got });
        }
        if request.op == OpCode::Sync.code() {
            if MAX_SYNCS <= self.syncs.len() {
                return Err(Misbehaved::TooManySyncs(MAX_SYNCS));
            }
            self.syncs.push_back(SyncFor::Link(request.link));
        }
        // An Apache ZooKeeper observer needs all its writes to be committed in their order.
        match self.links.get(&request.link).is_some_and(|link| link.capabilities.ending_sessions) {
            true => uplink.send(core, request.packet, out),
            false => uplink.send_in_order(core, request.packet, out),
        }
        Ok(())
    }

    /// Records that the sync of a local client is forwarded to the leader.
    pub fn local_sync(&mut self) {
        self.syncs.push_back(SyncFor::Local);
    }

    /// Passes the leader's answer to the sender of the oldest sync, unless that sender has left.
    pub fn synced(&mut self, out: &mut Vec<Output>) {
        match self.syncs.pop_front() {
            Some(SyncFor::Link(id)) if !self.links.contains_key(&id) => {}
            Some(who) => who.done(out),
            None => tracing::warn!(
                "Ignoring the leader's answer to a sync that this server did not request"
            ),
        }
    }
}
