//! Writes the server's own outbox queue ([`oxkeeper_node::outbox`]) to the simulated network, as the
//! server's writer task writes it to a socket.

use std::collections::VecDeque;

use bytes::Bytes;
use oxkeeper_node::outbox::{OutboxQueue, PROGRESS_INTERVAL_MS, Work};
use oxkeeper_node::transfer::{Progress, Transfer};
use oxkeeper_node::{PortEvent, StreamStep, TreeStream};
use oxkeeper_proto::jute::put_string;
use oxkeeper_proto::quorum::PacketKind;
use oxkeeper_proto::snapshot::SNAP_SIGNATURE;

use crate::cluster::Cluster;
use crate::faults::network;
use crate::net::{ConnId, Message};
use crate::server::Mail;
use crate::world::{Event, World};

/// The time between two looks at the progress of a transfer, in µs.
pub const PROGRESS_INTERVAL: u64 = PROGRESS_INTERVAL_MS * 1_000;

#[derive(Debug)]
struct Tree {
    source: TreeStream,
    /// Made, and not taken by the socket yet.
    piece: Vec<u8>,
    /// The signature is in it.
    last: bool,
    /// The next piece is being made.
    making: bool,
}

/// The work that the writer has taken from the queue.
#[derive(Debug)]
enum Writing {
    /// The unwritten rest of a batch, and the size of the whole batch.
    Batch(VecDeque<Bytes>, usize),
    Tree(Box<Tree>),
}

/// The queue of one direction, and its writer.
#[derive(Debug)]
pub struct Outbox {
    queue: OutboxQueue<Box<Tree>>,
    writing: Option<Writing>,
    transfer: Transfer,
    /// The bytes that the socket has taken.
    written: u64,
}

impl Default for Outbox {
    fn default() -> Outbox {
        Outbox::new(usize::MAX)
    }
}

impl Outbox {
    /// An outbox in which at most `limit` bytes may wait.
    pub fn new(limit: usize) -> Outbox {
        Outbox {
            queue: OutboxQueue::new(limit),
            writing: None,
            transfer: Transfer::default(),
            written: 0,
        }
    }

    /// Does nothing wait?
    pub fn is_empty(&self) -> bool {
        self.queue.is_idle()
    }

    /// Drops what waits.
    pub fn clear(&mut self) {
        *self = Outbox::new(self.queue.limit());
    }

    /// The writer's work. It takes the next from the queue if it has none.
    fn work(&mut self) -> Option<&mut Writing> {
        if self.writing.is_none() {
            self.writing = self.queue.next_work().map(|work| match work {
                Work::Batch(batch) => {
                    let bytes = batch.iter().map(Bytes::len).sum();
                    Writing::Batch(batch, bytes)
                }
                Work::Snapshot(tree) => Writing::Tree(tree),
            });
        }
        self.writing.as_mut()
    }
}

/// Whether `packets` begin with the DIFF, TRUNC or SNAP that synchronizes a learner.
fn starts_synchronization(packets: &[u8]) -> bool {
    let kinds = [PacketKind::Diff, PacketKind::Trunc, PacketKind::Snap];
    kinds.iter().any(|kind| packets.starts_with(&(*kind as i32).to_be_bytes()))
}

impl Cluster {
    /// Bytes that the socket takes now, or `None` if it is full.
    fn socket_capacity(&self, id: ConnId, end: usize) -> Option<usize> {
        let window = self.plan.shape.window;
        let conn = self.conns.get(&id)?;
        let rate = self.net.lines.rate(conn.nodes[1 - end], conn.nodes[end]);
        let pipe = &conn.pipes[end];
        let mut room = window.saturating_sub(pipe.bytes);
        if let Some(rate) = rate {
            // A narrow line does not hold much either, and brings it bit by bit.
            room =
                room.min((rate as usize / 20).saturating_sub(pipe.bytes)).min(rate as usize / 100);
        }
        (room > 0 || pipe.bytes == 0).then_some(room.max(1))
    }
}

impl World<'_> {
    /// Sends a buffer: as much as the sockets take at once, the rest as they do.
    pub(super) fn send_bounded(&mut self, id: ConnId, end: usize, message: Message) {
        let Message::Bytes(buffer) = message else { return };
        let mut buffer = Bytes::from(buffer);
        let Some(conn) = self.cluster.conns.get_mut(&id) else { return };
        let Outbox { queue, transfer, .. } = &mut conn.pipes[end].outbox;
        transfer.offer(buffer.len());
        if starts_synchronization(&buffer) {
            queue.allow(buffer.len());
        }
        if queue.is_idle() {
            while let Some(capacity) =
                self.cluster.socket_capacity(id, end).filter(|_| !buffer.is_empty())
            {
                let part = buffer.split_to(capacity.min(buffer.len()));
                self.write_to_socket(id, end, part.to_vec());
            }
        }
        let Some(conn) = self.cluster.conns.get_mut(&id).filter(|_| !buffer.is_empty()) else {
            return;
        };
        match conn.pipes[end].outbox.queue.push(buffer, Default::default) {
            Ok(()) => self.pump(id, end),
            Err(overflow) => {
                self.note(|| format!("link {id} is cut off: {overflow}"));
                self.summary.count_fault("link cut off: its peer does not read");
                self.ledger.full_queue_at = Some(self.cluster.now);
                self.cut_off(id, end);
            }
        }
    }

    /// The sender's side closes a connection on its own: as `Outbox::fail`.
    fn cut_off(&mut self, id: ConnId, end: usize) {
        if let Some(conn) = self.cluster.conns.get_mut(&id) {
            conn.pipes[end].outbox.clear();
        }
        self.send(id, end, Message::End);
        self.give_up(id, 1 - end);
        if let Some(conn) = self.cluster.conns.get_mut(&id) {
            conn.broken = true;
        }
    }

    /// Sends a tree; what is sent later waits.
    pub fn send_tree(&mut self, id: ConnId, source: TreeStream) {
        let now = self.cluster.now;
        let Some(conn) = self.cluster.conns.get_mut(&id).filter(|conn| conn.open[1]) else {
            return;
        };
        let tree = Tree { source, piece: Vec::new(), last: false, making: false };
        conn.pipes[0].outbox.transfer.begin_snapshot();
        conn.pipes[0].outbox.queue.push_snapshot(Box::new(tree));
        self.summary.streams += 1;
        let [learner, leader] = conn.nodes;
        self.ledger.snapshot_at.extend([(learner, now), (leader, now)]);
        network::stream_begins(self, id, leader, learner);
        self.pump(id, 0);
    }

    /// Fills the sockets from what waits.
    pub fn pump(&mut self, id: ConnId, end: usize) {
        while let Some(bytes) = self.next_to_socket(id, end) {
            self.write_to_socket(id, end, bytes);
        }
    }

    fn write_to_socket(&mut self, id: ConnId, end: usize, bytes: Vec<u8>) {
        if let Some(conn) = self.cluster.conns.get_mut(&id) {
            conn.pipes[end].outbox.written += bytes.len() as u64;
        }
        self.put_on_way(id, end, Message::Bytes(bytes));
    }

    /// The next bytes that the socket takes.
    fn next_to_socket(&mut self, id: ConnId, end: usize) -> Option<Vec<u8>> {
        self.cluster.conns.get_mut(&id)?.pipes[end].outbox.work()?;
        let capacity = self.cluster.socket_capacity(id, end)?;
        let outbox = &mut self.cluster.conns.get_mut(&id)?.pipes[end].outbox;
        match outbox.writing.as_mut()? {
            Writing::Batch(batch, bytes) => {
                let buffer = batch.front_mut()?;
                let part = buffer.split_to(capacity.min(buffer.len())).to_vec();
                if buffer.is_empty() {
                    batch.pop_front();
                }
                if batch.is_empty() {
                    outbox.queue.written(*bytes);
                    outbox.writing = None;
                }
                Some(part)
            }
            Writing::Tree(tree) if !tree.piece.is_empty() => {
                let part = take(&mut tree.piece, capacity);
                if tree.piece.is_empty() && tree.last {
                    outbox.writing = None;
                }
                Some(part)
            }
            Writing::Tree(tree) => {
                if !tree.making {
                    tree.making = true;
                    let delay = match self.cluster.faults.slow_stream == Some(id) {
                        true => network::delay_slow_stream(self, id),
                        false => self.rng.between(50, 3_000),
                    };
                    self.after(delay, Event::Stream { conn: id });
                }
                None
            }
        }
    }

    /// Begins to report how everything leaves that was sent to a learner so far.
    pub fn watch_transfer(&mut self, id: ConnId) {
        if let Some(conn) = self.cluster.conns.get_mut(&id) {
            conn.pipes[0].outbox.transfer.extend();
            self.after(PROGRESS_INTERVAL, Event::Transfer { conn: id });
        }
    }

    /// Reports the progress of a transfer, if there is any.
    pub fn report_transfer(&mut self, id: ConnId) {
        let Some(conn) = self.cluster.conns.get_mut(&id) else { return };
        let (server, role) = (conn.nodes[1], conn.roles[1]);
        let Outbox { transfer, written, .. } = &mut conn.pipes[0].outbox;
        let is_open = conn.open[1] && self.cluster.servers[server].is_running(conn.incarnations[1]);
        if !is_open || transfer.has_ended() {
            return;
        }
        if let Some(Progress { bytes, ended }) = transfer.advance(*written) {
            let event = PortEvent::SnapshotStreamed { link: id, bytes, ended };
            self.mail(server, Mail::Port { role, event });
        }
        self.after(PROGRESS_INTERVAL, Event::Transfer { conn: id });
    }

    /// Streams are made by other threads than the one that ends a role: they may go on while it does.
    pub fn streams_go_on(&mut self, server: usize) {
        let incarnation = self.cluster.servers[server].incarnation;
        let streams: Vec<_> = (self.cluster.conns.iter())
            .filter(|(_, conn)| {
                (conn.nodes[1], conn.incarnations[1]) == (server, incarnation)
                    && matches!(conn.pipes[0].outbox.writing, Some(Writing::Tree(_)))
            })
            .map(|(id, _)| *id)
            .collect();
        for id in streams {
            let steps = self.rng.pick(&[0, 1, 1_000]);
            for _ in 0..steps {
                self.stream_step(id);
            }
        }
    }

    /// The next piece of a snapshot stream is made.
    pub fn stream_step(&mut self, id: ConnId) {
        let nodes = self.rng.between(1, 24) as u32;
        let Some(conn) = self.cluster.conns.get_mut(&id) else { return };
        let outbox = &mut conn.pipes[0].outbox;
        let Some(Writing::Tree(tree)) = outbox.writing.as_mut() else { return };
        if !std::mem::replace(&mut tree.making, false) {
            return;
        }
        match tree.source.step(nodes, 4096, &mut tree.piece) {
            StreamStep::More => {}
            StreamStep::End => {
                put_string(&mut tree.piece, SNAP_SIGNATURE);
                tree.last = true;
                let [learner, leader] = conn.nodes;
                let process = self.cluster.servers[leader].process.as_ref();
                let last = process.map(|process| process.shared.state.read().last_zxid());
                self.cluster.servers[learner].fuzzy_until = last.unwrap_or_default();
            }
            // A stream that is not completed takes the connection with it.
            StreamStep::Outdated => {
                self.summary.count_fault("outdated stream");
                return self.cut_off(id, 0);
            }
        }
        outbox.queue.allow(tree.piece.len());
        outbox.transfer.produce(tree.piece.len(), tree.last);
        self.pump(id, 0);
    }
}

fn take(buffer: &mut Vec<u8>, most: usize) -> Vec<u8> {
    if buffer.len() <= most {
        return std::mem::take(buffer);
    }
    let rest = buffer.split_off(most);
    std::mem::replace(buffer, rest)
}
