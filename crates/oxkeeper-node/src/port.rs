//! The node's side of the quorum port. It has at most one leader link and one listener at a time,
//! and collects the packets of a step in one buffer per link.

use std::collections::BTreeMap;

use oxkeeper_proto::quorum::{Packet, PacketKind, put_payload_packet};
use oxkeeper_proto::{Encode, Zxid};
use oxkeeper_replica::Input;
use oxkeeper_state::StateLoader;
use oxkeeper_zab::{Input as Z, LinkId, Proposal, is_receipt};

use crate::node::Driver;

/// Identifies one role of this process: a period of leading, or of following one leader.
///
/// A role connects at most once and listens at most once. The events of its link and listener carry
/// its id, so that a later role can ignore them.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct RoleId(u64);

/// An event on the quorum port. It belongs to one role.
pub enum PortEvent {
    /// The connection to the leader is established.
    LeaderConnected,
    /// Packets from the leader, in order. A SNAP packet ends the batch, and the snapshot follows.
    FromLeader(Vec<Packet>),
    /// More of the snapshot stream after a SNAP packet, or of a large transaction, has arrived.
    SnapshotProgress,
    /// The whole snapshot stream has arrived, and its signature is correct.
    SnapshotReceived(Box<StateLoader>),
    /// The connection to the leader has failed or ended. This is the last event of its role.
    LeaderClosed,
    /// The port cannot be opened.
    ListenFailed,
    /// A learner connected.
    LearnerConnected(LinkId),
    /// Packets of a learner, in order.
    FromLearner(LinkId, Vec<Packet>),
    /// More of a snapshot, a DIFF or a backlog has left; see [`crate::transfer`].
    SnapshotStreamed {
        /// The learner's link.
        link: LinkId,
        /// The bytes that have left so far.
        bytes: u64,
        /// Whether the transfer is complete.
        ended: bool,
    },
    /// A learner's link ended. The last event of that link.
    LearnerClosed(LinkId),
}

impl std::fmt::Debug for PortEvent {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            PortEvent::LeaderConnected => write!(f, "leader connected"),
            PortEvent::FromLeader(packets) => write!(f, "from leader {packets:?}"),
            PortEvent::SnapshotProgress => write!(f, "snapshot progress"),
            PortEvent::SnapshotReceived(_) => write!(f, "snapshot received"),
            PortEvent::LeaderClosed => write!(f, "leader closed"),
            PortEvent::ListenFailed => write!(f, "listen failed"),
            PortEvent::LearnerConnected(link) => write!(f, "learner {link} connected"),
            PortEvent::FromLearner(link, packets) => write!(f, "from learner {link} {packets:?}"),
            PortEvent::SnapshotStreamed { link, bytes, ended } => {
                write!(f, "transfer to learner {link}: {bytes} bytes, ended {ended}")
            }
            PortEvent::LearnerClosed(link) => write!(f, "learner {link} closed"),
        }
    }
}

impl PortEvent {
    /// The number of packets in the event, or `None` if it is not an arrival of packets.
    pub fn packets(&self) -> Option<usize> {
        match self {
            PortEvent::FromLeader(packets) | PortEvent::FromLearner(_, packets) => {
                Some(packets.len())
            }
            _ => None,
        }
    }
}

/// Maximum capacity reserved in the send buffer for a learner. The send buffer for the leader
/// reserves at most 1/16 of this.
const MAX_RESERVED_BYTES: usize = 1 << 20;

/// Buffered INFORM packets. All observers share one buffer, because there may be many of them.
#[derive(Debug, Default)]
struct Informs {
    /// The links that receive the packets, in ascending order.
    links: Vec<LinkId>,
    packets: Vec<u8>,
}

/// Connections to the leader or from learners, as the node sees them.
#[derive(Debug, Default)]
pub(crate) struct Port {
    /// The current or last role. Events of earlier roles are ignored.
    role: RoleId,
    /// Whether `role` has ended. It is reset when the next role connects or listens.
    ended: bool,
    to_leader: Vec<u8>,
    to_learners: BTreeMap<LinkId, Vec<u8>>,
    /// The links whose buffers hold the end of a transfer.
    transfers: Vec<LinkId>,
    /// The size of recent writes to a learner. A buffer for proposals reserves this capacity.
    typical_bytes: usize,
    informs: Informs,
    /// zxid of the SNAP packet whose stream is arriving.
    snap_zxid: Zxid,
}

impl Port {
    /// Begins a role. Events of earlier roles are ignored from now on.
    pub fn next_role(&mut self) -> RoleId {
        self.role.0 += 1;
        self.ended = false;
        self.role
    }

    /// The current role.
    pub fn role(&self) -> RoleId {
        self.role
    }

    /// Ends the current role. Its remaining events are ignored.
    pub fn end_role(&mut self) {
        self.ended = true;
    }

    /// Buffers a packet for the leader.
    pub fn send_to_leader(&mut self, packet: &Packet) {
        packet.encode(&mut self.to_leader);
    }

    /// Buffers a packet for a learner.
    pub fn send_to_learner(&mut self, link: LinkId, packet: &Packet, driver: &mut impl Driver) {
        packet.encode(self.buffer_of(link, driver));
        if matches!(packet.known_kind(), Some(PacketKind::NewLeader | PacketKind::UpToDate)) {
            self.transfers.push(link);
        }
    }

    /// Buffers a proposal for a learner.
    pub fn propose(&mut self, link: LinkId, proposal: &Proposal, driver: &mut impl Driver) {
        let typical_bytes = self.typical_bytes;
        let out = self.buffer_of(link, driver);
        out.reserve(typical_bytes.saturating_sub(out.len()));
        put_payload_packet(out, PacketKind::Proposal, proposal.zxid, &proposal.payload);
    }

    /// Returns a learner's buffer. Its buffered INFORM packets are sent first, to keep the order.
    fn buffer_of(&mut self, link: LinkId, driver: &mut impl Driver) -> &mut Vec<u8> {
        let Informs { links, packets } = &self.informs;
        if !packets.is_empty() && links.binary_search(&link).is_ok() {
            self.flush_informs(driver);
        }
        self.to_learners.entry(link).or_default()
    }

    /// Buffers a committed proposal as an INFORM packet for the observers on `links`.
    pub fn inform(&mut self, links: Vec<LinkId>, proposal: &Proposal, driver: &mut impl Driver) {
        if self.informs.links != links {
            self.flush_informs(driver);
            self.informs.links = links;
        }
        let Informs { links, packets } = &mut self.informs;
        if packets.is_empty() && !self.to_learners.is_empty() {
            // The packets that are already buffered for these observers must precede the INFORM.
            for link in links {
                if let Some(before) = self.to_learners.remove(link) {
                    driver.send_to_learner(*link, before);
                }
            }
        }
        put_payload_packet(packets, PacketKind::Inform, proposal.zxid, &proposal.payload);
    }

    /// Sends the buffered INFORM packets to the observers.
    pub fn flush_informs(&mut self, driver: &mut impl Driver) {
        if !self.informs.packets.is_empty() {
            let packets = std::mem::take(&mut self.informs.packets);
            driver.send_to_learners(&self.informs.links, packets.into());
        }
    }

    /// Sends all buffered packets.
    pub fn flush_all(&mut self, driver: &mut impl Driver) {
        self.flush(driver);
        self.flush_informs(driver);
    }

    /// Sends the buffered packets, one write per link. INFORM packets wait for `flush_informs`.
    pub fn flush(&mut self, driver: &mut impl Driver) {
        if !self.to_leader.is_empty() {
            // The next batch probably has a similar size.
            let next = Vec::with_capacity(self.to_leader.len().min(MAX_RESERVED_BYTES / 16));
            driver.send_to_leader(std::mem::replace(&mut self.to_leader, next));
        }
        while let Some((link, packets)) = self.to_learners.pop_first() {
            self.typical_bytes = packets
                .len()
                .clamp(self.typical_bytes - self.typical_bytes / 8, MAX_RESERVED_BYTES);
            driver.send_to_learner(link, packets);
        }
        self.transfers.drain(..).for_each(|link| driver.watch_transfer(link));
    }

    /// Converts an event to inputs for the replica and passes them to `take`, which returns whether
    /// the role continues. Inputs of a role that has ended are dropped.
    pub fn inputs(&mut self, role: RoleId, event: PortEvent, mut take: impl FnMut(Input) -> bool) {
        if role != self.role {
            return;
        }
        let Port { ended, snap_zxid, .. } = self;
        let mut take = |input| {
            if !*ended {
                *ended = !take(input);
            }
        };
        match event {
            PortEvent::LeaderConnected => take(Input::Zab(Z::LeaderConnected)),
            PortEvent::FromLeader(packets) => {
                for packet in packets {
                    if packet.known_kind() == Some(PacketKind::Snap) {
                        *snap_zxid = packet.zxid;
                    }
                    take(Input::Zab(Z::FromLeader(packet)));
                }
            }
            PortEvent::SnapshotProgress => take(Input::Zab(Z::SnapshotProgress)),
            PortEvent::SnapshotReceived(loader) => match loader.finish(*snap_zxid) {
                Ok(state) => take(Input::SnapshotReceived(Box::new(state))),
                Err(reason) => {
                    tracing::error!(
                        reason,
                        "The snapshot from the leader is not a valid tree. This server discards it \
                         and will synchronize again"
                    );
                    take(Input::Zab(Z::LeaderClosed));
                }
            },
            PortEvent::LeaderClosed => take(Input::Zab(Z::LeaderClosed)),
            // A leader that cannot listen steps down. An observer master ignores `StepDown`, and
            // keeps following without observers.
            PortEvent::ListenFailed => take(Input::Zab(Z::StepDown)),
            PortEvent::LearnerConnected(link) => take(Input::Zab(Z::LearnerConnected(link))),
            PortEvent::FromLearner(link, mut packets) => {
                advance_receipts(&mut packets);
                for packet in packets {
                    take(Input::Zab(Z::FromLearner(link, packet)));
                }
            }
            PortEvent::SnapshotStreamed { link, bytes, ended } => {
                take(Input::Zab(Z::SnapshotStreamed { link, bytes, ended }));
            }
            PortEvent::LearnerClosed(link) => take(Input::Zab(Z::LearnerClosed(link))),
        }
    }
}

/// Moves each request for a receipt before the REQUEST that it follows, which has arrived too. The
/// receipt then does not wait behind that request's proposal, so a narrow link carries the next
/// request at the same time.
fn advance_receipts(packets: &mut [Packet]) {
    for at in 1..packets.len() {
        if is_receipt(&packets[at]) && packets[at - 1].kind == PacketKind::Request as i32 {
            packets.swap(at - 1, at);
        }
    }
}
