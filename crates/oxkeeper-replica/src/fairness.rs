//! Keeps a heavy client's pipeline short while a quiet client is active.
//!
//! All writes pass through one log, so a quiet client's write waits for everything that is in flight
//! before it. Nothing can overtake there. A heavy client's requests therefore wait in its own
//! connection, beyond a *window* of work in flight.
//!
//! Every member applies every transaction, so each sees by itself that a quiet session is writing,
//! wherever that session is connected. It also sees the reads and syncs of its own clients.
//!
//! The window grows with the shortest recent latency of a write. With slow disks or long links, a
//! deep pipeline is needed for throughput, and adds little to a latency that is high anyway.
//!
//! A pipeline of large reads delays others in another way: it never leaves its thread idle, so each
//! step of a quiet client's request waits for one of its turns. While another session is active,
//! such a connection has shorter turns, and rests between them.

use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicI64, AtomicU64, AtomicUsize};

use oxkeeper_proto::SessionId;
use oxkeeper_state::serve::work;

use crate::Map;
use crate::shared::Shared;

/// The sessions are compared after each period of this length.
const PERIOD_MS: u64 = 100;
/// A session is quiet if another one has done at least this many times its work in a period.
const QUIET_RATIO: usize = 8;
/// Each period with a quiet session keeps the window in force for this much longer.
const EXTENSION_MS: u64 = 1_000;
/// The window is lifted this long after the last quiet request, at the latest.
const MAX_HOLD_MS: u64 = 5_000;
/// A latency is remembered for one to two times this long, or until there are newer ones.
const LATENCY_PERIOD_MS: u64 = 10_000;
/// The window has one share (`FlowLimits::fair_work`) for this many microseconds of latency. A unit
/// of work takes about one microsecond, so a full window adds about half to the latency.
const MICROSECONDS_PER_SHARE: u64 = 320;
/// The smallest window, in shares.
const MIN_WINDOW_SHARES: usize = 4;
/// A connection rests after a turn with this many bytes of replies.
const LARGE_READS_BYTES: usize = 512 << 10;
/// The table of sessions keeps this capacity between periods.
const KEPT_SESSIONS: usize = 1024;

/// The work of this many writes or syncs, with these totals of bytes and of operations in multis.
pub(crate) fn work_of(requests: usize, bytes: usize, parts: usize) -> usize {
    requests * work::REQUEST + work::copy(bytes) + parts * work::REQUEST / 2
}

/// The window of one server, and the measurements that its connections contribute.
#[derive(Debug)]
pub(crate) struct Fairness {
    /// Until when the window is in force, in monotonic ms.
    until_ms: AtomicU64,
    window: AtomicUsize,
    /// The shortest latency of a write in the current latency period, or `u64::MAX`.
    latency_us: AtomicU64,
    /// A session that has sent a single read in the current period, or 0.
    reader: AtomicI64,
    /// A session that has recently written or sent a single read, and until when that counts.
    active: AtomicI64,
    active_until_ms: AtomicU64,
}

impl Default for Fairness {
    fn default() -> Fairness {
        Fairness {
            until_ms: 0.into(),
            window: 0.into(),
            latency_us: u64::MAX.into(),
            reader: 0.into(),
            active: 0.into(),
            active_until_ms: 0.into(),
        }
    }
}

impl Fairness {
    /// Records the latency of a write. Only the replica calls this.
    pub fn note_latency(&self, latency_us: u64) {
        if latency_us < self.latency_us.load(Relaxed) {
            self.latency_us.store(latency_us, Relaxed);
        }
    }

    /// Records a read that was not part of a pipeline, and whose reply has this many bytes.
    pub fn note_read(&self, session: SessionId, bytes: usize, now_ms: u64) {
        if LARGE_READS_BYTES <= bytes {
            return;
        }
        if self.reader.load(Relaxed) == 0 {
            self.reader.store(session, Relaxed);
        }
        self.note_active(session, now_ms);
    }

    /// All threads read these fields, so they are written only once in a period.
    fn note_active(&self, session: SessionId, now_ms: u64) {
        if self.active_until_ms.load(Relaxed) + PERIOD_MS <= now_ms + EXTENSION_MS {
            self.active.store(session, Relaxed);
            self.active_until_ms.store(now_ms + EXTENSION_MS, Relaxed);
        }
    }

    /// Whether a connection whose turn has read this many bytes must rest before its next request.
    pub fn must_rest(&self, session: SessionId, bytes: usize, now_ms: u64) -> bool {
        LARGE_READS_BYTES <= bytes
            && now_ms < self.active_until_ms.load(Relaxed)
            && self.active.load(Relaxed) != session
    }
}

impl Shared {
    /// The work that this server's heavy connections may have in flight, if it is limited now.
    pub fn fair_window(&self, now_ms: u64) -> Option<usize> {
        let Fairness { until_ms, window, .. } = &self.fairness;
        (now_ms < until_ms.load(Relaxed)).then(|| window.load(Relaxed))
    }

    /// Whether the next write or sync of a connection with `own` work in flight must wait. Such a
    /// connection always has a request in flight, whose reply wakes it.
    pub(crate) fn exceeds_fair_share(&self, own: usize, now_ms: u64) -> bool {
        let all = || work_of(self.outstanding() as usize, self.admitted_bytes(), 0);
        self.settings.flow.fair_work < own
            && self.fair_window(now_ms).is_some_and(|window| window <= own.max(all()))
    }
}

/// The work of each session in the current period. The replica owns it.
#[derive(Debug, Default)]
pub(crate) struct SessionLoads {
    work: Map<SessionId, usize>,
    period_end_ms: u64,
    latency_end_ms: u64,
    /// The shortest latency of the last latency period that had a write.
    earlier_latency_us: Option<u64>,
}

impl SessionLoads {
    /// Counts an applied write or a sync of this many bytes.
    pub fn add(&mut self, shared: &Shared, session: SessionId, bytes: usize, now_ms: u64) {
        if self.period_end_ms <= now_ms {
            self.end_period(shared, now_ms);
            shared.fairness.note_active(session, now_ms);
        }
        *self.work.entry(session).or_default() += work_of(1, bytes, 0);
    }

    #[cold]
    fn end_period(&mut self, shared: &Shared, now_ms: u64) {
        let (fairness, share) = (&shared.fairness, shared.settings.flow.fair_work);
        let reader = fairness.reader.swap(0, Relaxed);
        if reader != 0 {
            self.work.entry(reader).or_insert(work::REQUEST);
        }
        let latency_us = self.shortest_latency_us(fairness, now_ms);
        let shares = (latency_us / MICROSECONDS_PER_SHARE) as usize;
        fairness.window.store(shares.max(MIN_WINDOW_SHARES) * share, Relaxed);
        if let (Some(least), Some(most)) = (self.work.values().min(), self.work.values().max())
            && share.max(least * QUIET_RATIO) <= *most
        {
            let until_ms = fairness.until_ms.load(Relaxed).max(self.period_end_ms) + EXTENSION_MS;
            fairness.until_ms.store(until_ms.min(self.period_end_ms + MAX_HOLD_MS), Relaxed);
        }
        self.work.clear();
        self.work.shrink_to(KEPT_SESSIONS);
        self.period_end_ms = now_ms + PERIOD_MS;
    }

    /// The shortest recent latency of a write on this server, or 0 if it has had none.
    fn shortest_latency_us(&mut self, fairness: &Fairness, now_ms: u64) -> u64 {
        let current = Some(fairness.latency_us.load(Relaxed)).filter(|us| *us < u64::MAX);
        if self.latency_end_ms <= now_ms && current.is_some() {
            self.latency_end_ms = now_ms + LATENCY_PERIOD_MS;
            self.earlier_latency_us = current;
            fairness.latency_us.store(u64::MAX, Relaxed);
        }
        current.into_iter().chain(self.earlier_latency_us).min().unwrap_or(0)
    }
}
