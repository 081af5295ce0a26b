//! Paces the requests that a learner forwards to its leader or observer master.
//!
//! ACKs, heartbeats, probes and session reports share the link with these requests, and cannot
//! overtake bytes that are already in a socket or a proxy. Requests therefore wait here, and only a
//! [`Window`] of them is on the link. The learner finds out what has arrived by asking for a
//! *receipt*: a REVALIDATE for the session 0, which every kind of leader answers at once.
//! Source: `docs/spec/quorum-protocol.md` 13.1.

mod window;

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;

use bytes::Bytes;
use oxkeeper_proto::quorum::{Packet, PacketKind, Request};
use oxkeeper_proto::{OpCode, SessionId, Zxid};

use crate::Output;
use crate::core::Core;
use crate::queue::QueueSize;
use window::Window;

/// The session id that marks a REVALIDATE as a receipt. No client gets this id.
const RECEIPT_SESSION: SessionId = 0;
/// This many bytes of requests may wait even if the queue limit is lower, as it is in tests.
const MIN_CAPACITY_BYTES: usize = 32 << 20;

/// Whether the packet is a receipt, or asks for one.
pub fn is_receipt(packet: &Packet) -> bool {
    packet.kind == PacketKind::Revalidate as i32 && session_of(packet) == Some(RECEIPT_SESSION)
}

/// Builds a receipt, which says that [`RECEIPT_SESSION`] is not valid.
pub fn receipt() -> Packet {
    Packet::with(PacketKind::Revalidate, Zxid(-1), Bytes::from_static(&[0; 9]))
}

/// Asks for a receipt, by resuming [`RECEIPT_SESSION`] with the timeout 0.
fn receipt_request() -> Output {
    Output::to_leader(Packet::with(PacketKind::Revalidate, Zxid(-1), Bytes::from_static(&[0; 12])))
}

/// The session of a REQUEST or a REVALIDATE.
fn session_of(packet: &Packet) -> Option<SessionId> {
    packet.data.as_ref()?.first_chunk().copied().map(SessionId::from_be_bytes)
}

fn is_sync(packet: &Packet) -> bool {
    let data = packet.data.as_deref().unwrap_or_default();
    packet.kind == PacketKind::Request as i32
        && Request::decode(data).is_ok_and(|request| request.op == OpCode::Sync.code())
}

/// Syncs keep their order, because their answers carry no id. A sync also follows each earlier
/// REVALIDATE, so that its answer follows the move record.
fn blocks_syncs(packet: &Packet) -> bool {
    packet.kind == PacketKind::Revalidate as i32 || is_sync(packet)
}

/// The size of the encoded packet.
fn wire_bytes(packet: &Packet) -> usize {
    let ids = packet.auth.iter().flat_map(|ids| ids.iter());
    let id_bytes: usize = ids.map(|id| 8 + id.scheme.len() + id.id.len()).sum();
    20 + packet.data.as_ref().map_or(0, Bytes::len) + id_bytes
}

/// The REQUEST and REVALIDATE packets that wait for the link. They are lost with the role, like the
/// packets that are on the link.
#[derive(Clone, Debug, Default, Hash)]
pub struct Uplink {
    window: Window,
    /// The packets by their turn and their serial number. Empty unless the window is full.
    ///
    /// A packet's turn is that of its session's previous packet plus the size of that packet, so
    /// the sessions share the link equally (start-time fair queueing).
    waiting: BTreeMap<(u64, u64), Packet>,
    serial: u64,
    /// The turn that a session gets if it has no waiting packet.
    turn: u64,
    /// The latest turn of any packet that no sync may overtake.
    sync_turn: u64,
    waiting_size: QueueSize,
    /// The number of waiting packets that no sync may overtake.
    sync_blockers: usize,
    /// The number of waiting packets of each session that has any, and its next turn.
    sessions: BTreeMap<Option<SessionId>, (usize, u64)>,
    /// The bytes that have overtaken the waiting requests since the last receipt.
    overtaking_bytes: usize,
}

impl Uplink {
    /// Sends or queues a packet. Unless it is bulk data, it may overtake other sessions' requests.
    pub fn send(&mut self, core: &Core, packet: Packet, out: &mut Vec<Output>) {
        if packet.kind != PacketKind::Request as i32 && self.may_overtake(&packet) {
            out.push(Output::to_leader(packet));
        } else if self.window.is_full(core)
            && self.overtaking_bytes + wire_bytes(&packet) <= window::overtaking_bytes(core)
            && self.may_overtake(&packet)
        {
            self.overtaking_bytes += wire_bytes(&packet);
            out.push(Output::to_leader(packet));
        } else {
            self.send_from_turn(core, packet, self.turn, out);
        }
    }

    /// Sends or queues a packet, which overtakes no other.
    pub fn send_in_order(&mut self, core: &Core, packet: Packet, out: &mut Vec<Output>) {
        let last_turn = self.waiting.last_key_value().map_or(0, |((turn, _), _)| *turn);
        self.send_from_turn(core, packet, last_turn.max(self.turn), out);
    }

    /// Sends a packet if the window allows it. Otherwise queues it for `turn` or a later one.
    fn send_from_turn(&mut self, core: &Core, packet: Packet, turn: u64, out: &mut Vec<Output>) {
        let bytes = wire_bytes(&packet);
        if self.window.is_full(core) {
            let (count, next_turn) = self.sessions.entry(session_of(&packet)).or_default();
            let turn = turn.max(*next_turn).max(if is_sync(&packet) { self.sync_turn } else { 0 });
            (*count, *next_turn) = (*count + 1, turn + bytes as u64);
            if blocks_syncs(&packet) {
                self.sync_blockers += 1;
                self.sync_turn = self.sync_turn.max(turn);
            }
            self.waiting_size.add(bytes);
            self.serial += 1;
            self.waiting.insert((turn, self.serial), packet);
            return;
        }
        if self.window.restart_if_idle(core, bytes) {
            out.push(receipt_request());
        }
        self.transmit(core, packet, bytes, out);
    }

    /// Handles a receipt, and sends the packets that fit into the window now.
    pub fn on_receipt(&mut self, core: &Core, out: &mut Vec<Output>) {
        self.window.on_receipt(core);
        self.overtaking_bytes = 0;
        while !self.window.is_full(core)
            && let Some(((turn, _), packet)) = self.waiting.pop_first()
        {
            let bytes = wire_bytes(&packet);
            // The turn always advances, or sessions with one request at a time could starve others.
            self.turn = turn.max(self.turn + bytes.div_ceil(self.sessions.len()) as u64);
            self.waiting_size.remove(bytes);
            self.sync_blockers -= usize::from(blocks_syncs(&packet));
            if let Entry::Occupied(mut session) = self.sessions.entry(session_of(&packet)) {
                session.get_mut().0 -= 1;
                if session.get().0 == 0 {
                    session.remove();
                }
            }
            self.transmit(core, packet, bytes, out);
        }
    }

    /// The bytes of the waiting packets that count against [`Self::capacity`].
    pub fn waiting_bytes(&self) -> usize {
        self.waiting_size.counted()
    }

    /// An observer master disconnects an observer that forwards a request while more than this many
    /// bytes wait. The master's own clients are held back long before that.
    pub fn capacity(core: &Core) -> usize {
        core.config.limits.queued_bytes.max(MIN_CAPACITY_BYTES)
    }

    /// A session's packets keep their order, or a write of an old connection could take effect
    /// after the session was resumed.
    fn may_overtake(&self, packet: &Packet) -> bool {
        !self.sessions.contains_key(&session_of(packet))
            && (self.sync_blockers == 0 || !is_sync(packet))
    }

    fn transmit(&mut self, core: &Core, packet: Packet, bytes: usize, out: &mut Vec<Output>) {
        out.push(Output::to_leader(packet));
        if self.window.sent(core, bytes) {
            out.push(receipt_request());
        }
    }
}
