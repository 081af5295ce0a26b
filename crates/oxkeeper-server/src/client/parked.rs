//! Holds *parked* output: bytes that a client's full socket has not taken, and that have been moved
//! out of the way of other replies.
//!
//! Parked output does not count towards the budget for replies, so no read waits for it. It is cut
//! into blocks, and equal blocks are stored once for all connections. A thousand stalled clients
//! that have asked for the same znode thus cost one copy of it, as with the response cache of
//! Apache ZooKeeper.

use std::collections::{HashMap, VecDeque};
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicU64, AtomicUsize};
use std::sync::{Arc, Weak};

use parking_lot::Mutex;

/// Maximum size of a block, in bytes.
const BLOCK_BYTES: usize = 64 << 10;
/// Bytes that a block takes in addition to its content, roughly.
const BLOCK_OVERHEAD: usize = 128;
/// Bytes that a queue takes for each of its blocks, including unused capacity.
const ENTRY_BYTES: usize = 16;
/// Bytes in which equal replies differ: the length, an xid of up to 64 bits, the zxid and the
/// error.
const HEAD_BYTES: usize = 24;
/// Shorter frames are stored together, because sharing their bodies would save nothing.
const MIN_SHARED_FRAME: usize = 512;
/// Maximum parked output of one connection, in bytes. Equal replies take almost no memory, so this
/// limits the time that the server spends on building replies which are not read.
const MAX_QUEUE_BYTES: usize = 1 << 30;

/// The memory for the parked output of all connections.
pub struct Pool {
    limit: AtomicUsize,
    used: AtomicUsize,
    /// How often a block did not fit.
    refusals: AtomicU64,
    /// The blocks by their checksum. Dropping a block takes this lock.
    blocks: Mutex<HashMap<u32, Weak<Block>>>,
    /// See [`Pool::wait_for_turn`].
    turn: tokio::sync::Mutex<()>,
}

/// Other memory of a stalled connection, which counts towards the pool until this value is dropped.
struct Reservation {
    pool: Arc<Pool>,
    bytes: usize,
}

/// No more output can be parked.
#[derive(Debug, PartialEq, Eq)]
pub struct Full;

struct Block {
    bytes: Box<[u8]>,
    checksum: u32,
    pool: Arc<Pool>,
}

/// One use of a block in a [`Queue`].
struct Entry(Arc<Block>);

impl Pool {
    /// Creates an empty pool that holds up to `limit` bytes.
    pub fn new(limit: usize) -> Arc<Pool> {
        Arc::new(Pool {
            limit: limit.into(),
            used: 0.into(),
            refusals: 0.into(),
            blocks: Mutex::default(),
            turn: ().into(),
        })
    }

    /// Changes the limit for further output.
    pub fn set_limit(&self, limit: usize) {
        self.limit.store(limit, Relaxed);
    }

    /// The bytes that the pool takes.
    pub fn memory(&self) -> usize {
        self.used.load(Relaxed)
    }

    /// Lets the callers pass one by one, with all other tasks in between. All clients that send
    /// without reading thus get about as much time as one busy client.
    pub async fn wait_for_turn(&self) {
        let _turn = self.turn.lock().await;
        tokio::task::yield_now().await;
    }

    fn charge(&self, bytes: usize, limit: usize) -> Result<(), Full> {
        let fits = |used| Some(used + bytes).filter(|sum| *sum <= limit);
        self.used.try_update(Relaxed, Relaxed, fits).map(drop).map_err(|_| Full)
    }

    /// Stores `bytes`, unless an equal block exists.
    fn store(self: &Arc<Self>, bytes: &[u8]) -> Result<Entry, Full> {
        let checksum = crc32fast::hash(bytes);
        let candidate = self.blocks.lock().get(&checksum).and_then(Weak::upgrade);
        let equal = candidate.filter(|block| *block.bytes == *bytes);
        let cost = ENTRY_BYTES + if equal.is_some() { 0 } else { BLOCK_OVERHEAD + bytes.len() };
        self.charge(cost, self.limit.load(Relaxed))?;
        Ok(Entry(equal.unwrap_or_else(|| {
            let block = Arc::new(Block { bytes: bytes.into(), checksum, pool: self.clone() });
            self.blocks.lock().insert(checksum, Arc::downgrade(&block));
            block
        })))
    }
}

impl Drop for Reservation {
    fn drop(&mut self) {
        self.pool.used.fetch_sub(self.bytes, Relaxed);
    }
}

impl Drop for Entry {
    fn drop(&mut self) {
        self.0.pool.used.fetch_sub(ENTRY_BYTES, Relaxed);
    }
}

impl Drop for Block {
    fn drop(&mut self) {
        self.pool.used.fetch_sub(BLOCK_OVERHEAD + self.bytes.len(), Relaxed);
        let mut blocks = self.pool.blocks.lock();
        // Another block with the same checksum may have replaced this one.
        if blocks.get(&self.checksum).is_some_and(|block| block.strong_count() == 0) {
            blocks.remove(&self.checksum);
        }
        if blocks.is_empty() {
            blocks.shrink_to_fit();
        }
    }
}

/// The parked output of one connection, in order.
#[derive(Default)]
pub struct Queue {
    entries: VecDeque<Entry>,
    /// The bytes of all entries.
    bytes: usize,
    /// The bytes of the first entry that the socket has taken.
    written: usize,
    /// The memory that this queue has added to the pool.
    added: usize,
    /// The pool's count of refusals when this queue last grew, plus its own refusals since.
    known_refusals: u64,
    _buffer: Option<Reservation>,
}

impl Queue {
    /// Creates the queue of a connection whose stream buffers up to `bytes` more, as TLS does.
    pub fn new(pool: &Arc<Pool>, bytes: usize) -> Result<Queue, Full> {
        pool.charge(bytes, pool.limit.load(Relaxed)).inspect_err(|Full| {
            pool.refusals.fetch_add(1, Relaxed);
        })?;
        Ok(Queue { _buffer: Some(Reservation { pool: pool.clone(), bytes }), ..Queue::default() })
    }

    /// Appends one block.
    pub fn push(&mut self, pool: &Arc<Pool>, block: &[u8]) -> Result<(), Full> {
        if MAX_QUEUE_BYTES <= self.bytes {
            return Err(Full);
        }
        let entry = pool.store(block).inspect_err(|Full| {
            pool.refusals.fetch_add(1, Relaxed);
            self.known_refusals += 1;
        })?;
        self.known_refusals = pool.refusals.load(Relaxed);
        self.added += if Arc::strong_count(&entry.0) == 1 { block.len() } else { 0 };
        self.bytes += block.len();
        self.entries.push_back(entry);
        Ok(())
    }

    /// The next bytes to write, or `None` if the queue is empty.
    pub fn front(&self) -> Option<&[u8]> {
        self.entries.front().map(|entry| &entry.0.bytes[self.written..])
    }

    /// Removes `bytes` from the front. Returns by how many bytes that exceeds the queue.
    pub fn advance(&mut self, bytes: usize) -> usize {
        self.written += bytes;
        while let Some(entry) = self.entries.pop_front_if(|it| it.0.bytes.len() <= self.written) {
            self.written -= entry.0.bytes.len();
            self.bytes -= entry.0.bytes.len();
        }
        self.added = self.added.min(self.bytes);
        if self.entries.is_empty() { std::mem::take(&mut self.written) } else { 0 }
    }

    /// Whether this queue has filled over a quarter of a pool that has refused another queue, and
    /// that is still mostly full.
    pub fn displaces_others(&self, pool: &Pool) -> bool {
        pool.limit.load(Relaxed) / 4 < self.added
            && pool.limit.load(Relaxed) / 4 * 3 < pool.memory()
            && self.known_refusals < pool.refusals.load(Relaxed)
    }
}

/// Cuts one output buffer into blocks, so that equal reply bodies give equal blocks.
///
/// A buffer may begin within a reply that is sent in parts. Its bytes are then misread as lengths,
/// which only prevents sharing.
#[derive(Default)]
pub struct Cutter {
    /// The start of the frame in which the last block began.
    frame: usize,
}

impl Cutter {
    /// Returns the block that begins at `from`, which must be within `output` and never decrease.
    pub fn block<'a>(&mut self, output: &'a [u8], from: usize) -> &'a [u8] {
        let frame_len = |at: usize| {
            let len = output[at..].first_chunk().map_or(0, |len| u32::from_be_bytes(*len));
            (len as usize).saturating_add(4).min(output.len() - at)
        };
        while self.frame + frame_len(self.frame) <= from {
            self.frame += frame_len(self.frame);
        }
        let (body, mut end) = (self.frame + HEAD_BYTES, self.frame + frame_len(self.frame));
        if MIN_SHARED_FRAME <= end - self.frame {
            let blocks = (from + 1).saturating_sub(body).div_ceil(BLOCK_BYTES);
            return &output[from..end.min(body + blocks * BLOCK_BYTES)];
        }
        while let len @ 1..MIN_SHARED_FRAME = frame_len(end)
            && end + len - from <= BLOCK_BYTES
        {
            end += len;
        }
        &output[from..end]
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn reply(xid: u8, len: u32) -> Vec<u8> {
        let body = (16..len).map(|at| (at % 251) as u8);
        len.to_be_bytes().into_iter().chain([xid; 16]).chain(body).collect()
    }

    fn park(pool: &Arc<Pool>, output: &[u8], mut from: usize) -> Queue {
        let (mut queue, mut cutter) = (Queue::default(), Cutter::default());
        while from < output.len() {
            let block = cutter.block(output, from);
            if queue.push(pool, block).is_err() {
                break;
            }
            from += block.len();
        }
        queue
    }

    #[test]
    fn output_comes_back_unchanged_wherever_it_begins() {
        let pool = Pool::new(1 << 20);
        let whole = [16, 600, 20, 20, 150_000, 150_000, 30].map(|len| reply(7, len)).concat();
        for start in [0, 1, 19, 20, 43, 44, 45, 70_000, whole.len() - 2] {
            for mut queue in [park(&pool, &whole, start), park(&pool, &whole[start..], 0)] {
                let mut sent = Vec::new();
                while let Some(front) = queue.front() {
                    let len = front.len().min(9_999);
                    sent.extend_from_slice(&front[..len]);
                    assert_eq!(queue.advance(len), 0);
                }
                assert!(sent == whole[start..], "from byte {start}");
            }
        }
        assert_eq!((pool.memory(), pool.blocks.lock().len()), (0, 0));
    }

    #[test]
    fn equal_replies_are_stored_once_wherever_they_are_in_the_output() {
        let pool = Pool::new(10 << 20);
        let output = |xid| [reply(0, 16 + u32::from(xid)), reply(xid, 300_000)].concat();
        let _queues: Vec<_> = (0..10).map(|xid| park(&pool, &output(xid), 0)).collect();
        assert!(pool.memory() < 310_000, "{}", pool.memory());
    }

    /// TLS reports bytes as written that it encrypted before they were parked.
    #[test]
    fn a_write_may_reach_beyond_the_queue() {
        assert_eq!(park(&Pool::new(1 << 20), &reply(1, 996), 0).advance(1_200), 200);
    }

    #[test]
    fn a_queue_may_fill_the_pool_until_another_needs_it() {
        let pool = Pool::new(300_000);
        let queue = park(&pool, &reply(1, 400_000), 0);
        assert!(pool.memory() <= 300_000 && !queue.displaces_others(&pool));
        assert_eq!(Queue::default().push(&pool, &vec![1; BLOCK_BYTES]), Err(Full));
        assert!(queue.displaces_others(&pool));
    }
}
