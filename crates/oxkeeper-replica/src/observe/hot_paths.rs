//! Finds the paths that this server's clients use most, while an operator asks for them.
//!
//! A caller opens a [`Sampling`]. While there is one, each connection chooses a random share of its
//! requests, and appends their operations to a lock-free queue. The callers empty that queue into
//! one table for each of them, so no client ever waits for a table. Without a caller, a request
//! costs one relaxed atomic load.
//!
//! A request is chosen with the probability 1 / *period*, and then counts as *period* requests.
//! The estimates are therefore unbiased, however the period changes. It is 1 at low rates. On a
//! busy server it grows so that at most about [`SAMPLES_PER_SECOND`] operations are queued.

mod pattern;
mod table;

use std::net::SocketAddr;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicU64, AtomicUsize};
use std::sync::{Arc, mpsc};

use oxkeeper_proto::client::Id;
use oxkeeper_proto::{OpCode, SessionId};
use oxkeeper_state::State;
use oxkeeper_state::auth::AuthSettings;
use oxkeeper_state::targets::{Target, Targets, result_bytes};
use parking_lot::Mutex;

use table::Table;
pub use table::{HotClient, HotPath, MAX_PATHS};

/// Up to this rate of operations all are counted, because the server has CPU time to spare.
const EXACT_PER_SECOND: u64 = 10_000;
/// At most about this many operations of a busier server are sampled. Each costs a few µs.
pub const SAMPLES_PER_SECOND: u64 = 2_000;
/// Maximum number of samplings at a time. Each has a table that every sample is added to.
pub const MAX_SAMPLINGS: usize = 16;
/// How often a caller should call [`Sampling::collect`], in ms.
pub const COLLECT_INTERVAL_MS: u64 = 100;

/// How often the period is derived from the rate of operations, in ms.
const ADJUST_INTERVAL_MS: u64 = 100;
/// The period at least doubles after this many samples between two adjustments, as in a burst.
const BURST_SAMPLES: u64 = 2048;
/// The least period of a server that is too busy for exact counts.
const MIN_BUSY_PERIOD: u64 = (EXACT_PER_SECOND / SAMPLES_PER_SECOND).next_power_of_two();
/// Upper bound of the period, far above what any real rate needs.
const MAX_PERIOD: u64 = 1 << 20;
/// Maximum number of queued samples. Further ones count only towards the total of requests.
const MAX_QUEUED: usize = 16_384;
/// Of a request with more operations than this, about this many are chosen at random.
const MAX_SAMPLES_PER_REQUEST: usize = 1024;
/// A longer path is cut to this many bytes, which bounds the memory of the queue and the tables.
const MAX_PATH_BYTES: usize = 512;

/// One operation that was chosen.
#[derive(Debug)]
struct Sample {
    path: Box<str>,
    /// Whether the server appends a sequence number to `path`.
    is_sequential: bool,
    is_write: bool,
    bytes: u64,
    /// The number of operations that this sample stands for.
    weight: u64,
    session: SessionId,
    address: SocketAddr,
}

/// The request that a connection passes to [`HotPaths::record`].
pub(crate) struct Request<'a> {
    pub op: OpCode,
    pub body: &'a [u8],
    pub session: SessionId,
    pub address: SocketAddr,
    pub ids: &'a [Id],
    pub settings: &'a AuthSettings,
    pub state: &'a State,
}

/// The decision to sample a request.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Chosen {
    period: u64,
    random: u64,
}

/// A power of two, or 0 while nobody samples. Every request reads it, so it shares its cache line
/// with nothing that is written often.
#[derive(Debug, Default)]
#[repr(align(128))]
struct Period(AtomicU64);

/// The sampler of one server.
#[derive(Debug)]
pub struct HotPaths {
    period: Period,
    queue: mpsc::Sender<Sample>,
    queued: AtomicUsize,
    /// The number of samples since the period was last adjusted.
    taken: AtomicU64,
    /// The weight of the samples that have found the queue full since it was last emptied.
    dropped: AtomicU64,
    /// Only callers take this lock. Connections never do.
    collector: Mutex<Collector>,
}

#[derive(Debug)]
struct Collector {
    queue: mpsc::Receiver<Sample>,
    /// The table of each open sampling, by the sampling's id.
    tables: Vec<(u64, Table)>,
    next_id: u64,
    /// When the period was last adjusted, in monotonic ms, and the operations since then.
    adjusted_ms: u64,
    operations: u64,
}

/// The result of a [`Sampling`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Report {
    /// The estimated number of operations on all paths.
    pub requests: u64,
    /// The busiest paths, the busiest first.
    pub paths: Vec<HotPath>,
}

/// One caller's count of the requests. Dropping it ends the count.
#[derive(Debug)]
pub struct Sampling {
    sampler: Arc<HotPaths>,
    id: u64,
}

impl Default for HotPaths {
    fn default() -> HotPaths {
        let (sender, queue) = mpsc::channel();
        let collector =
            Collector { queue, tables: Vec::new(), next_id: 0, adjusted_ms: 0, operations: 0 };
        HotPaths {
            period: Period::default(),
            queue: sender,
            queued: AtomicUsize::new(0),
            taken: AtomicU64::new(0),
            dropped: AtomicU64::new(0),
            collector: Mutex::new(collector),
        }
    }
}

/// The output function of the SplitMix64 generator. It turns a counter into random bits.
#[inline]
fn mix(counter: u64) -> u64 {
    let z = counter.wrapping_add(1).wrapping_mul(0x9e37_79b9_7f4a_7c15);
    let z = (z ^ z >> 30).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    let z = (z ^ z >> 27).wrapping_mul(0x94d0_49bb_1331_11eb);
    z ^ z >> 31
}

impl HotPaths {
    /// Begins to count requests, or returns `None` if [`MAX_SAMPLINGS`] callers do so already.
    /// `now_ms` is monotonic.
    pub fn begin(self: &Arc<Self>, now_ms: u64) -> Option<Sampling> {
        let mut collector = self.collector.lock();
        if collector.tables.len() == MAX_SAMPLINGS {
            return None;
        }
        // The samples so far belong only to the earlier callers.
        self.drain(&mut collector);
        if collector.tables.is_empty() {
            self.adjust(&mut collector, 1, now_ms);
        }
        let id = collector.next_id;
        collector.next_id += 1;
        collector.tables.push((id, Table::default()));
        Some(Sampling { sampler: self.clone(), id })
    }

    /// Whether any caller counts requests now.
    pub fn is_sampling(&self) -> bool {
        self.period.0.load(Relaxed) != 0
    }

    /// Decides whether to sample the `nth` request of a connection. The choice is pseudo-random,
    /// because taking every n-th request would miss parts of a periodic pattern.
    #[inline]
    pub(crate) fn choose(&self, connection: u64, nth: u64) -> Option<Chosen> {
        let period = self.period.0.load(Relaxed);
        if period == 0 {
            return None;
        }
        let random = mix(connection.rotate_left(36) ^ nth);
        (random & (period - 1) == 0).then_some(Chosen { period, random })
    }

    /// Queues the operations of a chosen request.
    pub(crate) fn record(&self, Chosen { period, mut random }: Chosen, request: &Request<'_>) {
        let Request { op, body, session, address, ids, settings, state } = *request;
        let Targets { operations, omitted } = Targets::of(op, body);
        let decoded = operations.len() as u64;
        let thinning = operations.len().div_ceil(MAX_SAMPLES_PER_REQUEST) as u64;
        for target in &operations {
            random = mix(random);
            if !random.is_multiple_of(thinning) {
                continue;
            }
            // The decoded operations also stand for the omitted ones. Rounding is random.
            let share = period * thinning * (decoded + omitted as u64);
            let weight = (share + (random >> 32) % decoded) / decoded;
            let (path, is_sequential, is_write, bytes) = match target {
                Target::Read(read) => {
                    (&read.path, false, false, result_bytes(state, read, settings, ids))
                }
                Target::Write { path, is_sequential, bytes } => {
                    (path, *is_sequential, true, *bytes)
                }
            };
            let is_sequential = is_sequential && path.len() <= MAX_PATH_BYTES;
            let (path, bytes) = (shorten(path), bytes as u64);
            self.push(Sample { path, is_sequential, is_write, bytes, weight, session, address });
        }
    }

    fn push(&self, sample: Sample) {
        if self.taken.fetch_add(1, Relaxed) % BURST_SAMPLES == BURST_SAMPLES - 1 {
            // A period of 0 stays 0. If a caller has just changed the period, its value holds.
            let period = self.period.0.load(Relaxed);
            let longer = if period == 1 { MIN_BUSY_PERIOD } else { MAX_PERIOD.min(2 * period) };
            let _ = self.period.0.compare_exchange(period, longer, Relaxed, Relaxed);
        }
        if self.queued.fetch_add(1, Relaxed) < MAX_QUEUED {
            self.queue.send(sample).expect("the sampler owns the receiver");
        } else {
            self.queued.fetch_sub(1, Relaxed);
            self.dropped.fetch_add(sample.weight, Relaxed);
        }
    }

    /// Moves the queued samples to all tables.
    fn drain(&self, collector: &mut Collector) {
        let Collector { queue, tables, operations, .. } = collector;
        let mut path = String::new();
        for sample in queue.try_iter().take(MAX_QUEUED) {
            self.queued.fetch_sub(1, Relaxed);
            *operations += sample.weight;
            pattern::write(&sample.path, sample.is_sequential, &mut path);
            tables.iter_mut().for_each(|(_, table)| table.add(&path, &sample));
        }
        let dropped = self.dropped.swap(0, Relaxed);
        *operations += dropped;
        tables.iter_mut().for_each(|(_, table)| table.requests += dropped);
    }

    fn adjust(&self, collector: &mut Collector, period: u64, now_ms: u64) {
        (collector.adjusted_ms, collector.operations) = (now_ms, 0);
        self.taken.store(0, Relaxed);
        self.period.0.store(period, Relaxed);
    }

    /// Removes the table of a sampling. Connections stop sampling when the last one is gone.
    fn end(&self, collector: &mut Collector, id: u64) -> Option<Table> {
        let at = collector.tables.iter().position(|(of, _)| *of == id)?;
        let (_, table) = collector.tables.swap_remove(at);
        if collector.tables.is_empty() {
            self.period.0.store(0, Relaxed);
            self.drain(collector);
        }
        Some(table)
    }
}

/// Copies `path`, or its first [`MAX_PATH_BYTES`] and an ellipsis.
fn shorten(path: &str) -> Box<str> {
    if path.len() <= MAX_PATH_BYTES {
        return path.into();
    }
    let end = (0..=MAX_PATH_BYTES).rfind(|end| path.is_char_boundary(*end)).unwrap_or(0);
    [&path[..end], "..."].concat().into()
}

impl Sampling {
    /// Counts the queued samples, and adapts the period to the rate of requests. Call it about
    /// every [`COLLECT_INTERVAL_MS`], on a thread that serves no clients.
    pub fn collect(&self, now_ms: u64) {
        let mut collector = self.sampler.collector.lock();
        self.sampler.drain(&mut collector);
        let elapsed_ms = now_ms.saturating_sub(collector.adjusted_ms);
        if ADJUST_INTERVAL_MS <= elapsed_ms {
            let rate = collector.operations.saturating_mul(1000) / elapsed_ms;
            let period = match rate {
                ..=EXACT_PER_SECOND => 1,
                _ => rate.div_ceil(SAMPLES_PER_SECOND).min(MAX_PERIOD).next_power_of_two(),
            };
            self.sampler.adjust(&mut collector, period, now_ms);
        }
    }

    /// Ends the count, and returns the `limit` busiest paths.
    pub fn finish(self, limit: usize) -> Report {
        let mut collector = self.sampler.collector.lock();
        self.sampler.drain(&mut collector);
        let table = self.sampler.end(&mut collector, self.id).expect("a sampling has a table");
        drop(collector);
        Report { requests: table.requests, paths: table.busiest(limit) }
    }
}

impl Drop for Sampling {
    fn drop(&mut self) {
        self.sampler.end(&mut self.sampler.collector.lock(), self.id);
    }
}

#[cfg(test)]
mod tests;
