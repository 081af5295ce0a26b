//! The queue of data that waits to be written to one quorum connection, and its size limit.
//!
//! The queue holds buffers of packets and snapshot streams, in the order in which they were sent.
//! A peer that does not read is disconnected when the buffers exceed the limit, so it cannot fill
//! this server's memory. The limit grows by the size of the peer's synchronization: a peer that
//! receives a large snapshot does read, however slowly, and proposals pile up meanwhile.
//!
//! The server writes the queue to a socket, and the simulator to its simulated network.

use std::collections::VecDeque;
use std::fmt;

use bytes::Bytes;
use oxkeeper_replica::guard::Pressure;

/// Maximum number of buffers in a batch, which the server writes with one system call.
const MAX_BATCH_BUFFERS: usize = 64;

/// The time between two looks at the progress of a [transfer](crate::transfer).
pub const PROGRESS_INTERVAL_MS: u64 = 100;

/// The queue has exceeded its limit. The caller must close the connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Overflow {
    /// Bytes that wait to be written.
    pub bytes: usize,
}

impl fmt::Display for Overflow {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "the other server does not read fast enough: {} bytes are waiting to be sent to it",
            self.bytes
        )
    }
}

impl std::error::Error for Overflow {}

/// The next thing to write.
#[derive(Debug, PartialEq, Eq)]
pub enum Work<S> {
    /// Consecutive buffers. They count against the limit until [`OutboxQueue::written`].
    Batch(VecDeque<Bytes>),
    /// A snapshot stream. The writer calls [`OutboxQueue::allow`] for each chunk that it produces.
    Snapshot(S),
}

#[derive(Debug)]
enum Entry<S> {
    Buffer(Bytes),
    Snapshot(S),
}

/// The largest unwritten buffer that would by itself overflow the queue while memory is scarce.
#[derive(Clone, Copy, Debug, Default)]
struct Exempt {
    len: usize,
    /// The number of bytes that must be written until this buffer has left the queue.
    remaining: usize,
}

/// The queue of one direction of one connection. `S` produces a snapshot stream.
#[derive(Debug)]
pub struct OutboxQueue<S> {
    entries: VecDeque<Entry<S>>,
    /// Bytes of the buffers that are queued or being written.
    bytes: usize,
    limit: usize,
    /// A quarter of the first value of `limit`.
    scarce_limit: usize,
    /// The bytes of a DIFF that are not written yet.
    history: usize,
    /// The buffer that passes in addition to the limit, if there is one.
    exempt: Exempt,
    /// True while a batch or snapshot is being written. Nothing else may use the socket then.
    is_writing: bool,
}

impl<S> OutboxQueue<S> {
    /// An empty queue in which at most `limit` bytes may wait.
    pub fn new(limit: usize) -> Self {
        OutboxQueue {
            entries: VecDeque::new(),
            bytes: 0,
            limit,
            scarce_limit: limit / 4,
            history: 0,
            exempt: Exempt::default(),
            is_writing: false,
        }
    }

    /// Whether a sender may write to the socket directly, without overtaking anything.
    pub fn is_idle(&self) -> bool {
        !self.is_writing && self.entries.is_empty()
    }

    /// The number of queued buffers and snapshots.
    pub fn queued(&self) -> usize {
        self.entries.len()
    }

    /// Bytes of the buffers that are queued or being written.
    pub fn bytes(&self) -> usize {
        self.bytes
    }

    /// The current limit for [`OutboxQueue::bytes`].
    pub fn limit(&self) -> usize {
        self.limit
    }

    /// Raises the limit by the size of a DIFF or of a snapshot chunk.
    pub fn allow(&mut self, bytes: usize) {
        self.limit = self.limit.saturating_add(bytes);
    }

    /// Like [`OutboxQueue::allow`], for a DIFF, which also passes while the memory is scarce. It is
    /// in memory already, and the peer would only ask for it again.
    pub fn allow_history(&mut self, bytes: usize) {
        self.allow(bytes);
        self.history += bytes;
    }

    /// Queues the part of a buffer that the socket has not taken. `pressure` is called only for a
    /// long queue. Scarce memory leaves room for a DIFF and a quarter of the first limit.
    ///
    /// # Errors
    ///
    /// Fails if the limit is exceeded. One large buffer of any size does not count, because it may
    /// hold a transaction from a server with a higher `jute.maxbuffer`.
    pub fn push(
        &mut self,
        buffer: Bytes,
        pressure: impl FnOnce() -> Pressure,
    ) -> Result<(), Overflow> {
        let bytes = self.bytes + buffer.len();
        let scarce_limit = self.limit.min(self.scarce_limit + self.history);
        // A DIFF has its own allowance, which is part of `scarce_limit`.
        let exempt = match scarce_limit.max(self.exempt.len) < buffer.len() {
            true => Exempt { len: buffer.len(), remaining: bytes },
            false => self.exempt,
        };
        let counted = bytes - exempt.len;
        if scarce_limit < counted {
            let limit = match pressure() {
                Pressure::Spare => self.limit.saturating_mul(2),
                Pressure::Normal => self.limit,
                Pressure::Scarce => scarce_limit,
            };
            if limit < counted {
                return Err(Overflow { bytes });
            }
        }
        (self.bytes, self.exempt) = (bytes, exempt);
        self.entries.push_back(Entry::Buffer(buffer));
        Ok(())
    }

    /// Queues a snapshot stream. Later buffers wait for its end.
    pub fn push_snapshot(&mut self, snapshot: S) {
        self.entries.push_back(Entry::Snapshot(snapshot));
    }

    /// Takes the next batch or snapshot to write. The previous one must be completely written.
    pub fn next_work(&mut self) -> Option<Work<S>> {
        let mut batch = VecDeque::new();
        self.is_writing = !self.entries.is_empty();
        while batch.len() < MAX_BATCH_BUFFERS {
            match self.entries.pop_front() {
                Some(Entry::Buffer(buffer)) => batch.push_back(buffer),
                Some(Entry::Snapshot(snapshot)) if batch.is_empty() => {
                    return Some(Work::Snapshot(snapshot));
                }
                Some(snapshot) => {
                    self.entries.push_front(snapshot);
                    break;
                }
                None => break,
            }
        }
        (!batch.is_empty()).then_some(Work::Batch(batch))
    }

    /// The socket has taken a whole batch of this many bytes.
    pub fn written(&mut self, bytes: usize) {
        self.history = self.history.saturating_sub(bytes);
        self.bytes -= bytes;
        self.exempt = match self.exempt.remaining.saturating_sub(bytes) {
            0 => Exempt::default(),
            remaining => Exempt { remaining, ..self.exempt },
        };
    }

    /// Empties the queue, and returns its content for the caller to drop. Dropping a snapshot
    /// stream can take long.
    pub fn take(&mut self) -> OutboxQueue<S> {
        std::mem::replace(self, OutboxQueue::new(self.limit))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn buffer(len: usize) -> Bytes {
        Bytes::from(vec![0; len])
    }

    #[test]
    fn nothing_overtakes_a_snapshot_or_a_batch_that_is_being_written() {
        let mut queue = OutboxQueue::new(100);
        assert_eq!(queue.push(buffer(1), Pressure::default), Ok(()));
        queue.push_snapshot("snapshot");
        assert_eq!(queue.push(buffer(2), Pressure::default), Ok(()));
        assert_eq!(queue.next_work(), Some(Work::Batch([buffer(1)].into())));
        assert_eq!(queue.next_work(), Some(Work::Snapshot("snapshot")));
        assert_eq!(queue.next_work(), Some(Work::Batch([buffer(2)].into())));
        assert!(!queue.is_idle());
        assert_eq!(queue.next_work(), None);
        assert!(queue.is_idle());
    }

    #[test]
    fn scarce_memory_leaves_a_quarter_of_the_limit_beside_a_diff() {
        let mut queue = OutboxQueue::<()>::new(40);
        queue.allow_history(30);
        assert_eq!(
            queue
                .push(buffer(30), || Pressure::Scarce)
                .and(queue.push(buffer(10), || Pressure::Scarce)),
            Ok(())
        );
        queue.written(30);
        assert_eq!(queue.push(buffer(1), || Pressure::Scarce), Err(Overflow { bytes: 11 }));
    }

    #[test]
    fn spare_memory_doubles_the_limit() {
        let mut queue = OutboxQueue::<()>::new(40);
        for _ in 0..8 {
            assert_eq!(queue.push(buffer(10), || Pressure::Spare), Ok(()));
        }
        assert_eq!(queue.push(buffer(1), || Pressure::Spare), Err(Overflow { bytes: 81 }));
    }

    #[test]
    fn one_buffer_of_any_size_passes_between_others_until_it_is_written() {
        let mut queue = OutboxQueue::<()>::new(40);
        for len in [4, 500, 6] {
            assert_eq!(queue.push(buffer(len), || Pressure::Scarce), Ok(()));
        }
        assert!(queue.next_work().is_some());
        assert_eq!(queue.push(buffer(1), || Pressure::Scarce), Err(Overflow { bytes: 511 }));
        assert_eq!(queue.push(buffer(500), Pressure::default), Err(Overflow { bytes: 1010 }));
        queue.written(510);
        assert_eq!(queue.push(buffer(10), || Pressure::Scarce), Ok(()));
        assert_eq!(queue.push(buffer(1), || Pressure::Scarce), Err(Overflow { bytes: 11 }));
        assert_eq!(queue.push(buffer(300), || Pressure::Scarce), Ok(()));
    }
}
