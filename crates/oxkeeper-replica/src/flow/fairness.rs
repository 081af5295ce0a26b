//! Keeps a heavy client's pipeline short while a quiet client is active.
//!
//! All writes pass through one log, so a quiet client's write waits for everything that is in flight
//! before it. Nothing can overtake there. A heavy client's requests therefore wait in its own
//! connection, beyond a fixed *window* of work in flight.
//!
//! Every member applies every transaction, so each sees by itself that a quiet session is writing,
//! wherever that session is connected. It also sees the reads and syncs of its own clients.
//!
//! With slow disks or long links, the window alone would allow only a low rate, although requests
//! then mostly wait and delay nobody. So heavy clients may exceed the window while they stay below a
//! fixed *floor rate*, at which no queue builds up. Nothing here measures or estimates a latency.
//!
//! A pipeline of large reads delays others in another way: it never leaves its thread idle, so each
//! step of a quiet client's request waits for one of its turns. While another session is active,
//! such a connection has shorter turns, and rests between them.

use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicI64, AtomicU64};

use oxkeeper_proto::SessionId;
use oxkeeper_state::serve::work;

use crate::Map;
use crate::flow::pause::{Limit, Pause};

/// The sessions are compared after each period of this length.
const PERIOD_MS: u64 = 100;
/// A session is quiet if another one has done at least this many times its work in a period.
const QUIET_RATIO: usize = 8;
/// Each period with a quiet session keeps the window in force for this much longer.
const EXTENSION_MS: u64 = 1_000;
/// The window is lifted this long after the last quiet request, at the latest.
const MAX_HOLD_MS: u64 = 5_000;
/// The window, in shares (`FlowLimits::fair_work`): about 140 small writes, or 160 KiB.
const WINDOW_SHARES: usize = 8;
/// The floor rate is one share in this many µs: about 45,000 small writes, or 50 MB, in a second.
const SHARE_US: u64 = 400;
/// The most that a connection may have in flight at the floor rate, in shares: about 3 MB. This much
/// of the rate can also be saved up, because an uneven disk answers in bursts.
const MAX_SHARES: usize = 150;
/// A connection rests after a turn with this many bytes of replies.
const LARGE_READS_BYTES: usize = 512 << 10;
/// The table of sessions keeps this capacity between periods.
const KEPT_SESSIONS: usize = 1024;

/// Writes and syncs, as they count towards the window.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Load {
    pub requests: usize,
    pub bytes: usize,
    /// The operations in multis.
    pub parts: usize,
}

impl Load {
    fn work(self, counts_bytes: bool) -> usize {
        let copying = if counts_bytes { work::copy(self.bytes) } else { 0 };
        self.requests * work::REQUEST + self.parts * work::REQUEST / 2 + copying
    }
}

/// The window of one server, and the activity that its connections report.
#[derive(Debug, Default)]
pub(crate) struct Fairness {
    /// Until when the window is in force for a quiet writer, and for a quiet reader, in monotonic
    /// ms. A read does not pass through the log, so the bytes in flight do not delay it.
    writer_until_ms: AtomicU64,
    reader_until_ms: AtomicU64,
    /// When the floor rate has paid for all that heavy connections have sent, in monotonic µs.
    paid_at_us: AtomicU64,
    /// A session that has sent a single read in the current period, or 0.
    reader: AtomicI64,
    /// A session that has recently written or sent a single read, and until when that counts.
    active: AtomicI64,
    active_until_ms: AtomicU64,
}

impl Fairness {
    /// Returns whether bytes count towards the window, or `None` if it is not in force.
    fn counts_bytes(&self, now_ms: u64) -> Option<bool> {
        let has_writer = now_ms < self.writer_until_ms.load(Relaxed);
        (has_writer || now_ms < self.reader_until_ms.load(Relaxed)).then_some(has_writer)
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

    /// The most work that a connection may have in flight, if it is limited now. Here and below,
    /// `share` is `FlowLimits::fair_work`.
    pub fn limit(&self, share: usize, now_ms: u64) -> Option<usize> {
        self.counts_bytes(now_ms).map(|_| MAX_SHARES * share)
    }

    /// Returns why the next write or sync of a connection with `own` in flight must wait. Such a
    /// connection always has a request in flight, whose reply wakes it. `all` returns the server's
    /// load.
    pub fn pause(
        &self,
        share: usize,
        own: Load,
        all: impl FnOnce() -> Load,
        now_us: u64,
    ) -> Option<Pause> {
        let counts_bytes = self.counts_bytes(now_us / 1000)?;
        let own = own.work(counts_bytes);
        if own <= share || own.max(all().work(counts_bytes)) < WINDOW_SHARES * share {
            return None;
        }
        if MAX_SHARES * share <= own {
            return Some(Pause::Limit(Limit::Fairness));
        }
        let until_us = self.paid_at_us.load(Relaxed);
        (now_us < until_us).then_some(Pause::Delay { limit: Limit::Fairness, until_us })
    }

    /// Counts a write or sync towards the floor rate, if it makes its connection's load `own` heavy.
    pub fn charge(&self, share: usize, request: Load, own: Load, now_us: u64) {
        let Some(counts_bytes) = self.counts_bytes(now_us / 1000) else { return };
        if share < own.work(counts_bytes) {
            let cost_us = request.work(counts_bytes) as u64 * SHARE_US / share as u64;
            let max_us = MAX_SHARES as u64 * SHARE_US;
            // A debt comes from requests within the window, and is bounded like the savings.
            let pay = |at_us: u64| {
                (at_us.max(now_us.saturating_sub(max_us)) + cost_us).min(now_us + max_us)
            };
            self.paid_at_us.update(Relaxed, Relaxed, pay);
        }
    }
}

/// The work of each session in the current period. The replica owns it.
#[derive(Debug, Default)]
pub(crate) struct SessionLoads {
    work: Map<SessionId, usize>,
    period_end_ms: u64,
}

impl SessionLoads {
    /// Counts an applied write or a sync of this many bytes.
    pub fn add(
        &mut self,
        fairness: &Fairness,
        share: usize,
        session: SessionId,
        bytes: usize,
        now_ms: u64,
    ) {
        if self.period_end_ms <= now_ms {
            self.end_period(fairness, share, now_ms);
            fairness.note_active(session, now_ms);
        }
        *self.work.entry(session).or_default() += Load { requests: 1, bytes, parts: 0 }.work(true);
    }

    #[cold]
    fn end_period(&mut self, fairness: &Fairness, share: usize, now_ms: u64) {
        let most = self.work.values().copied().max().unwrap_or(0);
        let reader = fairness.reader.swap(0, Relaxed);
        let has_reader = reader != 0 && !self.work.contains_key(&reader);
        for (least, until_ms) in [
            (self.work.values().copied().min(), &fairness.writer_until_ms),
            (has_reader.then_some(work::REQUEST), &fairness.reader_until_ms),
        ] {
            if least.is_some_and(|least| share.max(least * QUIET_RATIO) <= most) {
                let extended_ms = until_ms.load(Relaxed).max(self.period_end_ms) + EXTENSION_MS;
                until_ms.store(extended_ms.min(self.period_end_ms + MAX_HOLD_MS), Relaxed);
            }
        }
        self.work.clear();
        self.work.shrink_to(KEPT_SESSIONS);
        self.period_end_ms = now_ms + PERIOD_MS;
    }
}
