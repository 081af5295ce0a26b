//! The longest duration of the last minute, recorded without a lock and without a clock.

use std::sync::atomic::{AtomicU64, Ordering};

/// Length of one period of the window, in microseconds.
const PERIOD_US: u64 = 10_000_000;
/// Number of periods in the window, including the current one.
const PERIODS: usize = 7;
/// The low bits of a slot that hold the duration, which is capped at 2^34 µs (4.8 hours).
const DURATION_BITS: u32 = 34;
const MAX_DURATION_US: u64 = (1 << DURATION_BITS) - 1;

/// The longest duration that was recorded in the last 60 to 70 seconds.
///
/// The caller supplies the time, and must use the same monotonic clock for all calls. Reading
/// changes nothing, so several monitoring systems see the same value.
#[derive(Debug, Default)]
pub struct RecentMax {
    /// Each slot has a period's number in the high bits, and the period's longest duration in the
    /// low bits. A later period thus compares greater, and replaces the slot's earlier period.
    slots: [AtomicU64; PERIODS],
}

impl RecentMax {
    /// Records a duration that ended at `now_us`. This is one load unless it sets a new maximum.
    #[inline]
    pub fn record(&self, now_us: u64, duration_us: u64) {
        let period = now_us / PERIOD_US;
        let slot = &self.slots[(period % PERIODS as u64) as usize];
        let value = period << DURATION_BITS | duration_us.min(MAX_DURATION_US);
        if slot.load(Ordering::Relaxed) < value {
            slot.fetch_max(value, Ordering::Relaxed);
        }
    }

    /// Returns the longest duration in the window that ends at `now_us`, in microseconds, or 0 if
    /// there is none.
    pub fn read_us(&self, now_us: u64) -> u64 {
        let oldest = (now_us / PERIOD_US).saturating_sub(PERIODS as u64 - 1);
        let values = self.slots.iter().map(|slot| slot.load(Ordering::Relaxed));
        let recent = values.filter(|value| oldest <= value >> DURATION_BITS);
        recent.map(|value| value & MAX_DURATION_US).max().unwrap_or(0)
    }

    /// Forgets all durations.
    pub fn reset(&self) {
        self.slots.iter().for_each(|slot| slot.store(0, Ordering::Relaxed));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SECOND: u64 = 1_000_000;

    #[test]
    fn a_duration_is_reported_for_at_least_60_and_at_most_70_seconds() {
        for at in [0, 10 * SECOND - 1, 1234 * SECOND] {
            let max = RecentMax::default();
            assert_eq!(max.read_us(at), 0);
            max.record(at, 700);
            max.record(at, 3);
            max.record(at + 30 * SECOND, 20);
            assert_eq!(max.read_us(at + 60 * SECOND), 700);
            assert_eq!(max.read_us(at + 70 * SECOND), 20);
            assert_eq!(max.read_us(at + 100 * SECOND), 0);
        }
    }

    #[test]
    fn a_short_duration_replaces_an_expired_long_one_in_its_slot() {
        let max = RecentMax::default();
        max.record(0, u64::MAX);
        assert_eq!(max.read_us(0), MAX_DURATION_US);
        max.record(70 * SECOND, 1);
        assert_eq!(max.read_us(70 * SECOND), 1);
        max.reset();
        assert_eq!(max.read_us(70 * SECOND), 0);
    }
}
