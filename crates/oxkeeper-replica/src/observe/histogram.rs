//! Histograms of durations in microseconds, where Apache ZooKeeper has only whole milliseconds.
//! Prometheus can compute percentiles over any time window from them.

use std::sync::atomic::{AtomicU64, Ordering};

/// The number of buckets for each power of two.
const SUB_BUCKETS: usize = 4;
/// The buckets cover durations up to 2^26 µs (67 s). Longer durations go into the last bucket.
const OCTAVES: usize = 25;
const BUCKETS: usize = SUB_BUCKETS * OCTAVES;

/// Counts durations since the start. Recording one costs two relaxed atomic additions.
#[derive(Debug)]
pub struct Histogram {
    sum_us: AtomicU64,
    buckets: [AtomicU64; BUCKETS],
}

impl Default for Histogram {
    fn default() -> Histogram {
        Histogram { sum_us: AtomicU64::new(0), buckets: [const { AtomicU64::new(0) }; BUCKETS] }
    }
}

impl Histogram {
    /// Records a duration of `us` microseconds, `times` times.
    pub fn record(&self, us: u64, times: u64) {
        let us = us.min(u32::MAX.into());
        self.sum_us.fetch_add(us * times, Ordering::Relaxed);
        self.buckets[bucket(us)].fetch_add(times, Ordering::Relaxed);
    }

    /// Returns a copy of the current counts.
    pub fn read(&self) -> Times {
        Times {
            sum_us: self.sum_us.load(Ordering::Relaxed),
            buckets: std::array::from_fn(|at| self.buckets[at].load(Ordering::Relaxed)),
        }
    }
}

/// A histogram at one moment.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Times {
    sum_us: u64,
    buckets: [u64; BUCKETS],
}

impl Times {
    /// The number of recorded durations.
    pub fn count(&self) -> u64 {
        self.buckets.iter().sum()
    }

    /// The sum of the durations, in seconds.
    pub fn sum(&self) -> f64 {
        self.sum_us as f64 / 1e6
    }

    /// The count, and the sum and percentiles in microseconds, for outputs without buckets.
    pub fn in_short(&self) -> [(&'static str, u64); 5] {
        [
            ("cnt", self.count()),
            ("sum", self.sum_us),
            ("p50", self.percentile(500)),
            ("p99", self.percentile(990)),
            ("p999", self.percentile(999)),
        ]
    }

    /// Returns a percentile in microseconds, at most 25 % too high, or 0 if nothing was recorded.
    fn percentile(&self, thousandths: u64) -> u64 {
        let rank = (self.count() * thousandths).div_ceil(1000).max(1);
        let mut seen = 0;
        let found = self.buckets.iter().position(|count| {
            seen += count;
            rank <= seen
        });
        found.map_or(0, |bucket| end(bucket + 1))
    }

    /// Returns the upper bound in microseconds and the count of each bucket that is not empty.
    pub fn buckets(&self) -> Vec<(u64, u64)> {
        (1..=BUCKETS).map(end).zip(self.buckets).filter(|(_, count)| *count > 0).collect()
    }

    /// For each power of two, returns the bound in seconds and the number of durations up to it.
    pub fn cumulative(&self) -> impl Iterator<Item = (f64, u64)> + '_ {
        (2..=OCTAVES).map(|octaves| {
            let below = octaves * SUB_BUCKETS;
            (end(below) as f64 / 1e6, self.buckets[..below].iter().sum())
        })
    }
}

/// Returns the bucket of a duration. Up to [`SUB_BUCKETS`] µs each value has its own bucket, and
/// above that the leading bits decide. Upper bounds are inclusive, as Prometheus requires.
fn bucket(us: u64) -> usize {
    let us = us.saturating_sub(1);
    if us < SUB_BUCKETS as u64 {
        return us as usize;
    }
    let octave = (us.ilog2() - SUB_BUCKETS.ilog2()) as usize;
    let sub_bucket = (us >> octave) as usize % SUB_BUCKETS;
    ((octave + 1) * SUB_BUCKETS + sub_bucket).min(BUCKETS - 1)
}

/// The inclusive upper bound of the bucket before `bucket`, in microseconds.
fn end(bucket: usize) -> u64 {
    if bucket <= SUB_BUCKETS {
        return bucket as u64;
    }
    let octave = bucket / SUB_BUCKETS - 1;
    ((SUB_BUCKETS + bucket % SUB_BUCKETS) as u64) << octave
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_time_is_in_the_bucket_whose_end_is_the_next_above_it() {
        for us in 1..5000 {
            let bucket = bucket(us);
            assert!(end(bucket) < us && us <= end(bucket + 1), "{us} us are in bucket {bucket}");
        }
    }

    #[test]
    fn percentiles_and_limits_are_those_of_the_times() {
        let histogram = Histogram::default();
        histogram.record(100, 99);
        histogram.record(5_000, 1);
        let times = histogram.read();
        assert_eq!((times.count(), times.sum_us), (100, 9_900 + 5_000));
        assert_eq!((times.percentile(500), times.percentile(999)), (112, 5120));
        let limits: Vec<_> = times.cumulative().collect();
        let at = |limit: f64| limits.iter().find(|(end, _)| *end == limit).unwrap().1;
        assert_eq!((at(0.000_064), at(0.000_128), at(0.004_096), at(0.008_192)), (0, 99, 99, 100));
    }
}
