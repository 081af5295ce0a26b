//! Distributions of times and counts for operators, recorded without a lock.

use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};

/// The number of buckets for each power of two. A quantile is thus off by at most 1/16.
const SUB_BUCKETS: usize = 8;
/// The buckets cover values up to 2^36 (two years in ms). Larger values go into the last bucket.
const OCTAVES: usize = 34;
/// One bucket for each value below [`SUB_BUCKETS`], then `SUB_BUCKETS` for each power of two.
const BUCKETS: usize = SUB_BUCKETS * OCTAVES;
/// The number of parts of the sliding window. [`Summary::rotate`] drops the oldest.
pub const PARTS: usize = 5;

/// A distribution, usually of milliseconds: the count, sum and extremes since [`Summary::reset`],
/// and quantiles over a sliding window. Recording costs a few relaxed atomic operations.
pub struct Summary {
    count: AtomicU64,
    sum: AtomicU64,
    /// The smallest value, or `u64::MAX` before the first value.
    min: AtomicU64,
    max: AtomicU64,
    /// The part of the window that is written to.
    part: AtomicUsize,
    window: Box<[[AtomicU64; BUCKETS]; PARTS]>,
}

/// Values that are recorded in one update. The quantiles treat every value as equal to `last`.
#[derive(Clone, Copy, Debug, Default)]
pub struct Group {
    count: u64,
    sum: u64,
    min: u64,
    max: u64,
    last: u64,
}

impl Group {
    /// Adds one value to the group.
    pub fn add(&mut self, value: u64) {
        self.min = if self.count == 0 { value } else { self.min.min(value) };
        self.max = self.max.max(value);
        self.sum += value;
        self.count += 1;
        self.last = value;
    }
}

/// A summary at one moment.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct Distribution {
    /// The number of values since the last reset.
    pub count: u64,
    /// The sum of the values.
    pub sum: u64,
    /// The smallest value, or 0 if there is none.
    pub min: u64,
    /// The largest value, or 0 if there is none.
    pub max: u64,
    /// The [`QUANTILES`] of the sliding window, or `None` if the window is empty.
    pub quantiles: [Option<u64>; 5],
}

/// The quantiles that [`Distribution::quantiles`] reports, in thousandths.
pub const QUANTILES: [u64; 5] = [500, 900, 950, 990, 999];

impl Default for Summary {
    fn default() -> Self {
        Summary {
            count: AtomicU64::new(0),
            sum: AtomicU64::new(0),
            min: AtomicU64::new(u64::MAX),
            max: AtomicU64::new(0),
            part: AtomicUsize::new(0),
            window: Box::new([const { [const { AtomicU64::new(0) }; BUCKETS] }; PARTS]),
        }
    }
}

impl std::fmt::Debug for Summary {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        self.read().fmt(f)
    }
}

impl Summary {
    /// Records one value.
    pub fn record(&self, value: u64) {
        self.record_many(value, 1);
    }

    /// Records the same value `times` times.
    pub fn record_many(&self, value: u64, times: u64) {
        let sum = value.saturating_mul(times);
        self.record_group(&Group { count: times, sum, min: value, max: value, last: value });
    }

    /// Records a group of values in one update.
    pub fn record_group(&self, group: &Group) {
        let Group { count, sum, min, max, last } = *group;
        if count == 0 {
            return;
        }
        self.count.fetch_add(count, Ordering::Relaxed);
        if sum > 0 {
            self.sum.fetch_add(sum, Ordering::Relaxed);
        }
        // Concurrent stores may lose a minimum or maximum, which is acceptable for statistics.
        if min < self.min.load(Ordering::Relaxed) {
            self.min.store(min, Ordering::Relaxed);
        }
        if max > self.max.load(Ordering::Relaxed) {
            self.max.store(max, Ordering::Relaxed);
        }
        let part = self.part.load(Ordering::Relaxed) % PARTS;
        self.window[part][bucket(last)].fetch_add(count, Ordering::Relaxed);
    }

    /// Drops the oldest part of the window. If this is never called, quantiles cover all values.
    pub fn rotate(&self) {
        let next = (self.part.load(Ordering::Relaxed) + 1) % PARTS;
        clear(&self.window[next]);
        self.part.store(next, Ordering::Relaxed);
    }

    /// Forgets all values.
    pub fn reset(&self) {
        self.count.store(0, Ordering::Relaxed);
        self.sum.store(0, Ordering::Relaxed);
        self.min.store(u64::MAX, Ordering::Relaxed);
        self.max.store(0, Ordering::Relaxed);
        self.window.iter().for_each(clear);
    }

    /// Returns the current distribution. A concurrently recorded value may be partly included.
    pub fn read(&self) -> Distribution {
        let mut totals = [0; BUCKETS];
        for part in self.window.iter() {
            for (total, one) in totals.iter_mut().zip(part) {
                *total += one.load(Ordering::Relaxed);
            }
        }
        let count: u64 = totals.iter().sum();
        let (min, max) = (self.min.load(Ordering::Relaxed), self.max.load(Ordering::Relaxed));
        let quantile = |thousandths: u64| {
            let rank = (count * thousandths).div_ceil(1000).max(1);
            let mut seen = 0;
            let found = totals.iter().position(|one| {
                seen += one;
                rank <= seen
            });
            found.map(|index| middle(index).clamp(min.min(max), max))
        };
        Distribution {
            count: self.count.load(Ordering::Relaxed),
            sum: self.sum.load(Ordering::Relaxed),
            min: if min == u64::MAX { 0 } else { min },
            max,
            quantiles: QUANTILES.map(quantile),
        }
    }
}

fn clear(part: &[AtomicU64; BUCKETS]) {
    part.iter().for_each(|bucket| bucket.store(0, Ordering::Relaxed));
}

/// Returns a value's bucket. Values below [`SUB_BUCKETS`] each have their own bucket, and above
/// that the leading bits decide.
fn bucket(value: u64) -> usize {
    if value < SUB_BUCKETS as u64 {
        return value as usize;
    }
    let octave = (value.ilog2() - SUB_BUCKETS.ilog2()) as usize;
    let sub_bucket = (value >> octave) as usize % SUB_BUCKETS;
    ((octave + 1) * SUB_BUCKETS + sub_bucket).min(BUCKETS - 1)
}

/// A value in the middle of a bucket.
fn middle(bucket: usize) -> u64 {
    if bucket < SUB_BUCKETS {
        return bucket as u64;
    }
    let octave = bucket / SUB_BUCKETS - 1;
    let low = ((SUB_BUCKETS + bucket % SUB_BUCKETS) as u64) << octave;
    low + ((1 << octave) - 1) / 2
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_middle_of_a_values_bucket_is_within_a_sixteenth_of_it() {
        for value in (0..2000).chain((1..36).map(|bits| (1u64 << bits) - 1)) {
            let middle = middle(bucket(value));
            assert!(middle.abs_diff(value) * 16 <= value, "{value} is {middle}");
        }
        assert_eq!(bucket(u64::MAX), BUCKETS - 1);
    }

    #[test]
    fn count_sum_extremes_and_quantiles_are_those_of_the_values() {
        let summary = Summary::default();
        assert_eq!(summary.read(), Distribution::default());
        for value in 1..=100 {
            summary.record(value);
        }
        let read = summary.read();
        assert_eq!((read.count, read.sum, read.min, read.max), (100, 5050, 1, 100));
        for (found, wanted) in read.quantiles.into_iter().zip([50, 90, 95, 99, 100]) {
            assert!(found.unwrap().abs_diff(wanted) * 16 <= wanted, "{found:?} is not {wanted}");
        }
        summary.reset();
        assert_eq!(summary.read(), Distribution::default());
    }

    #[test]
    fn a_value_leaves_the_quantiles_after_five_rotations_but_never_the_sum() {
        let summary = Summary::default();
        summary.record_many(7, 3);
        for _ in 1..PARTS {
            summary.rotate();
            assert_eq!(summary.read().quantiles, [Some(7); 5]);
        }
        summary.rotate();
        let read = summary.read();
        assert_eq!(read.quantiles, [None; 5]);
        assert_eq!((read.count, read.sum), (3, 21));
    }
}
