//! Writes the outgoing packets and snapshots of one quorum connection.
//!
//! The sender hands over whole buffers. While nothing is queued they go straight into the socket,
//! on the sender's thread, without blocking: that takes one system call and no change of threads.
//! Bytes that the socket does not take are queued, and a task writes them as the peer reads. A
//! snapshot stream is produced piece by piece on a blocking thread, and later packets wait until it
//! has ended.
//!
//! The queue and its size limit are [`oxkeeper_node::outbox`], which the simulator runs too.

use std::collections::VecDeque;
use std::io::{self, IoSlice};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use bytes::{Buf, Bytes};
use oxkeeper_node::outbox::{OutboxQueue, PROGRESS_INTERVAL_MS, Work};
use oxkeeper_node::transfer::{Progress, Transfer};
use oxkeeper_node::{StreamStep, TreeStream};
use oxkeeper_proto::jute::put_string;
use oxkeeper_proto::snapshot::SNAP_SIGNATURE;
use parking_lot::Mutex;
use tokio::sync::Notify;
use tokio::task::spawn_blocking;

use crate::base::memory::MemoryMeter;
use crate::net::stream::WriteHalf;

/// Produces the body of a snapshot (sessions, ACL table, nodes and their end), piece by piece.
///
/// Called and dropped on a thread that may block. Source: `docs/spec/quorum-protocol.md` 10.6.
pub trait SnapshotSource: Send {
    /// Appends the next piece, some hundred KiB, to `out`.
    fn next_chunk(&mut self, out: &mut Vec<u8>) -> StreamStep;
}

impl SnapshotSource for TreeStream {
    fn next_chunk(&mut self, out: &mut Vec<u8>) -> StreamStep {
        TreeStream::next_chunk(self, out)
    }
}

struct Sending {
    queue: OutboxQueue<Box<dyn SnapshotSource>>,
    transfer: Transfer,
    /// Whether the last buffer may end with a SNAP packet, which its stream must follow directly.
    expects_snapshot: bool,
    closed: bool,
    /// Why we closed, unless the owner asked for it.
    failure: Option<String>,
}

/// The traffic of one connection since it was opened, or since its counters were reset.
#[derive(Clone, Copy, Debug)]
pub struct Traffic {
    /// Buffers that wait to be written.
    pub queued: usize,
    /// The bytes in the queued buffers.
    pub queued_bytes: usize,
    /// The limit of `queued_bytes`.
    pub limit_bytes: usize,
    /// Packets received.
    pub received: u64,
    /// The number of buffers sent. Packets that are sent together count as one.
    pub sent: u64,
}

/// The outgoing side of one connection.
pub(crate) struct Outbox {
    received: AtomicU64,
    sent: AtomicU64,
    /// The bytes that the socket has taken.
    written: AtomicU64,
    half: WriteHalf,
    sending: Mutex<Sending>,
    wake: Notify,
    memory: Arc<MemoryMeter>,
}

impl Outbox {
    /// Starts the writing task; must be called on the runtime.
    pub(crate) fn start(half: WriteHalf, limit: usize, memory: Arc<MemoryMeter>) -> Arc<Outbox> {
        let queue = OutboxQueue::new(limit);
        let outbox = Arc::new(Outbox {
            received: AtomicU64::new(0),
            sent: AtomicU64::new(0),
            written: AtomicU64::new(0),
            half,
            sending: Mutex::new(Sending {
                queue,
                transfer: Transfer::default(),
                expects_snapshot: false,
                closed: false,
                failure: None,
            }),
            wake: Notify::new(),
            memory,
        });
        tokio::spawn(outbox.clone().write_queue());
        outbox
    }

    /// Counts received packets.
    pub(crate) fn received(&self, packets: usize) {
        self.received.fetch_add(packets as u64, Ordering::Relaxed);
    }

    /// Returns the statistics of the connection, for monitoring.
    pub(crate) fn traffic(&self) -> Traffic {
        let sending = self.sending.lock();
        Traffic {
            queued: sending.queue.queued(),
            queued_bytes: sending.queue.bytes(),
            limit_bytes: sending.queue.limit(),
            received: self.received.load(Ordering::Relaxed),
            sent: self.sent.load(Ordering::Relaxed),
        }
    }

    /// Resets the counters of received and sent packets.
    pub(crate) fn reset_traffic(&self) {
        self.received.store(0, Ordering::Relaxed);
        self.sent.store(0, Ordering::Relaxed);
    }

    /// Sends a buffer. After a failure or close it is dropped: the reader reports the end.
    pub(crate) fn send(&self, buffer: Bytes) {
        let mut sending = self.sending.lock();
        sending.expects_snapshot = false;
        self.send_locked(&mut sending, &buffer);
    }

    /// Sends a heartbeat from another thread, unless it could end up inside a snapshot.
    pub(crate) fn send_heartbeat(&self, heartbeat: &Bytes) {
        let mut sending = self.sending.lock();
        if !sending.expects_snapshot {
            self.send_locked(&mut sending, heartbeat);
        }
    }

    fn send_locked(&self, sending: &mut Sending, buffer: &Bytes) {
        if sending.closed || buffer.is_empty() {
            return;
        }
        self.sent.fetch_add(1, Ordering::Relaxed);
        sending.transfer.offer(buffer.len());
        match self.write_directly(sending, buffer) {
            Ok(written) if written == buffer.len() => {}
            Ok(written) => {
                match sending.queue.push(buffer.slice(written..), || self.memory.pressure()) {
                    Ok(()) => self.wake.notify_one(),
                    Err(overflow) => self.fail(sending, overflow.to_string()),
                }
            }
            Err(error) => self.fail(sending, error.to_string()),
        }
    }

    /// Sends the packets that synchronize a learner. However large they are, they do not count
    /// towards the queue's limit for later packets.
    pub(crate) fn send_history(&self, buffer: Bytes) {
        let mut sending = self.sending.lock();
        sending.queue.allow_history(buffer.len());
        sending.expects_snapshot = true;
        self.send_locked(&mut sending, &buffer);
    }

    /// Sends a snapshot: what the source produces, then the signature.
    pub(crate) fn send_snapshot(&self, source: Box<dyn SnapshotSource>) {
        let mut sending = self.sending.lock();
        if !sending.closed {
            sending.transfer.begin_snapshot();
            sending.queue.push_snapshot(source);
            self.wake.notify_one();
        }
    }

    /// Returns a task that reports how everything that was sent so far leaves this server.
    pub(crate) fn watch_transfer(
        self: Arc<Outbox>,
        report: impl Fn(Progress),
    ) -> impl Future<Output = ()> {
        self.sending.lock().transfer.extend();
        async move {
            loop {
                tokio::time::sleep(Duration::from_millis(PROGRESS_INTERVAL_MS)).await;
                // The kernel's buffer holds megabytes, which take a narrow link many seconds.
                let left = self.written.load(Ordering::Relaxed).saturating_sub(self.unsent_bytes());
                let progress = match &mut *self.sending.lock() {
                    sending if sending.closed || sending.transfer.has_ended() => return,
                    sending => sending.transfer.advance(left),
                };
                progress.into_iter().for_each(&report);
            }
        }
    }

    /// The bytes that the socket has taken and not sent yet, as far as the kernel tells.
    fn unsent_bytes(&self) -> u64 {
        #[cfg(target_os = "linux")]
        if let Ok(bytes) = oxkeeper_host::tcp::unsent_bytes(self.half.socket()) {
            return bytes as u64;
        }
        0
    }

    fn write_directly(&self, sending: &Sending, buffer: &[u8]) -> io::Result<usize> {
        if !sending.queue.is_idle() {
            return Ok(0);
        }
        match self.half.try_write(buffer) {
            Err(error) if error.kind() == io::ErrorKind::WouldBlock => Ok(0),
            result => result.inspect(|written| self.count_written(*written)),
        }
    }

    fn count_written(&self, bytes: usize) {
        self.written.fetch_add(bytes as u64, Ordering::Relaxed);
    }

    /// Closes the connection; the reader sees its end at once. `failure`: why, if the owner did not
    /// ask for it.
    pub(crate) fn close(&self, failure: Option<String>) {
        let mut sending = self.sending.lock();
        if !sending.closed {
            self.shut(&mut sending, failure);
        }
    }

    /// True once the connection was closed from this side.
    pub(crate) fn is_closed(&self) -> bool {
        self.sending.lock().closed
    }

    /// Why this side closed the connection, if it was not asked to.
    pub(crate) fn failure(&self) -> Option<String> {
        self.sending.lock().failure.clone()
    }

    fn fail(&self, sending: &mut Sending, reason: String) {
        self.shut(sending, Some(reason));
    }

    fn shut(&self, sending: &mut Sending, failure: Option<String>) {
        sending.closed = true;
        sending.failure = failure;
        self.half.shut_down_both();
        self.wake.notify_one();
    }

    async fn write_queue(self: Arc<Outbox>) {
        while let Some(work) = self.next_work().await {
            let result = match work {
                Work::Batch(mut batch) => {
                    let len: usize = batch.iter().map(Bytes::len).sum();
                    let result = self.write_all(&mut batch).await;
                    self.sending.lock().queue.written(len);
                    result
                }
                Work::Snapshot(tree) => self.write_tree(tree).await,
            };
            if let Err(error) = result {
                self.close(Some(error.to_string()));
            }
        }
        let unsent = self.sending.lock().queue.take();
        // A snapshot source can hold much memory, so it is freed on a blocking thread.
        spawn_blocking(move || drop(unsent));
    }

    /// Waits for something to write; `None` after the close.
    async fn next_work(&self) -> Option<Work<Box<dyn SnapshotSource>>> {
        loop {
            {
                let mut sending = self.sending.lock();
                if sending.closed {
                    return None;
                }
                let work = sending.queue.next_work();
                if work.is_some() {
                    return work;
                }
            }
            self.wake.notified().await;
        }
    }

    async fn write_all(&self, batch: &mut VecDeque<Bytes>) -> io::Result<()> {
        while !batch.is_empty() {
            let slices: Vec<_> = batch.iter().map(|buffer| IoSlice::new(buffer)).collect();
            match self.half.try_write_vectored(&slices) {
                Ok(0) => return Err(io::ErrorKind::WriteZero.into()),
                Ok(written) => {
                    self.count_written(written);
                    advance(batch, written);
                }
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => {
                    self.half.writable().await?;
                }
                Err(error) => return Err(error),
            }
        }
        Ok(())
    }

    /// Writes one piece while the next is being produced.
    async fn write_tree(&self, source: Box<dyn SnapshotSource>) -> io::Result<()> {
        let mut next = Some(spawn_blocking(move || produce(source)));
        while let Some(producing) = next {
            let (source, mut piece) = producing.await.map_err(io::Error::other)??;
            next = source.map(|source| spawn_blocking(move || produce(source)));
            if next.is_none() {
                put_string(&mut piece, SNAP_SIGNATURE);
            }
            {
                let mut sending = self.sending.lock();
                sending.queue.allow(piece.len());
                sending.transfer.produce(piece.len(), next.is_none());
            }
            self.write_all(&mut VecDeque::from([Bytes::from(piece)])).await?;
        }
        Ok(())
    }
}

fn advance(batch: &mut VecDeque<Bytes>, mut written: usize) {
    while let Some(front) = batch.front_mut() {
        if written < front.len() {
            front.advance(written);
            return;
        }
        written -= front.len();
        batch.pop_front();
    }
}

/// The source, if it has more to produce, and the piece that it has just produced.
type Piece = (Option<Box<dyn SnapshotSource>>, Vec<u8>);

/// Produces the next piece of a snapshot. After the last one, the source is dropped on this thread.
fn produce(mut source: Box<dyn SnapshotSource>) -> io::Result<Piece> {
    let mut piece = Vec::new();
    match source.next_chunk(&mut piece) {
        StreamStep::More => Ok((Some(source), piece)),
        StreamStep::End => Ok((None, piece)),
        StreamStep::Outdated => Err(io::Error::other(
            "the snapshot transfer was abandoned, because this server's data was replaced or \
             changed faster than it could be sent",
        )),
    }
}
