//! Measures how long the log thread is occupied with one batch of work.

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use oxkeeper_replica::metrics::RecentMax;

/// The value of [`LongestHold::begun_us`] between two holds.
const IDLE: u64 = u64::MAX;

/// The longest hold of the log thread in the last minute. A hold in progress counts too, so that a
/// disk that hangs shows at once.
#[derive(Debug)]
pub struct LongestHold {
    origin: Instant,
    /// When the hold in progress began, in microseconds since `origin`.
    begun_us: AtomicU64,
    ended: RecentMax,
}

impl Default for LongestHold {
    fn default() -> Self {
        LongestHold {
            origin: Instant::now(),
            begun_us: AtomicU64::new(IDLE),
            ended: RecentMax::default(),
        }
    }
}

/// A hold in progress. It ends when this is dropped.
pub(super) struct Hold<'a>(&'a LongestHold);

impl LongestHold {
    /// Begins a hold. Only one may be in progress at a time.
    pub(super) fn begin(&self) -> Hold<'_> {
        self.begun_us.store(self.now_us(), Ordering::Release);
        Hold(self)
    }

    /// Returns the longest hold, in microseconds.
    pub fn read_us(&self) -> u64 {
        self.read_at(self.now_us())
    }

    /// Returns the duration of the hold in progress, or zero.
    pub fn in_progress(&self) -> Duration {
        Duration::from_micros(self.now_us().saturating_sub(self.begun_us.load(Ordering::Acquire)))
    }

    /// Forgets the holds that have ended.
    pub(super) fn reset(&self) {
        self.ended.reset();
    }

    fn read_at(&self, now_us: u64) -> u64 {
        let in_progress = now_us.saturating_sub(self.begun_us.load(Ordering::Acquire));
        in_progress.max(self.ended.read_us(now_us))
    }

    fn end_at(&self, now_us: u64) {
        self.ended.record(now_us, now_us.saturating_sub(self.begun_us.load(Ordering::Relaxed)));
        self.begun_us.store(IDLE, Ordering::Release);
    }

    fn now_us(&self) -> u64 {
        self.origin.elapsed().as_micros() as u64
    }
}

impl Drop for Hold<'_> {
    fn drop(&mut self) {
        self.0.end_at(self.0.now_us());
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_hold_counts_while_it_lasts_and_for_a_minute_after_it() {
        let longest = LongestHold::default();
        assert_eq!(longest.read_at(500), 0);
        longest.begun_us.store(1_000, Ordering::Relaxed);
        assert_eq!(longest.read_at(1_300), 300);
        longest.end_at(1_700);
        assert_eq!(longest.read_at(60_000_000), 700);
        assert_eq!(longest.read_at(80_000_000), 0);
    }
}
