//! Distributions of short times, which the reference counts in whole milliseconds: for percentiles over any window that
//! Prometheus is asked for.

use std::sync::atomic::{AtomicU64, Ordering};

/// Buckets of one power of two.
const SUB_BUCKETS: usize = 4;
/// Times up to 2^25 us, half a minute, are told apart.
const OCTAVES: usize = 25;
const BUCKETS: usize = SUB_BUCKETS * OCTAVES;

/// Counts times since the start. A record is two relaxed additions.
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
    /// So many took this long.
    pub fn record(&self, us: u64, times: u64) {
        let us = us.min(u32::MAX.into());
        self.sum_us.fetch_add(us * times, Ordering::Relaxed);
        self.buckets[bucket(us)].fetch_add(times, Ordering::Relaxed);
    }

    /// Everything at this moment.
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
    /// Number of times.
    pub fn count(&self) -> u64 {
        self.buckets.iter().sum()
    }

    /// Their sum in seconds.
    pub fn sum(&self) -> f64 {
        self.sum_us as f64 / 1e6
    }

    /// Number, sum and percentiles in us, for who asks once.
    pub fn in_short(&self) -> [(&'static str, u64); 5] {
        [
            ("cnt", self.count()),
            ("sum", self.sum_us),
            ("p50", self.percentile(500)),
            ("p99", self.percentile(990)),
            ("p999", self.percentile(999)),
        ]
    }

    /// In us, at most a quarter too long; 0 without any.
    fn percentile(&self, thousandths: u64) -> u64 {
        let rank = (self.count() * thousandths).div_ceil(1000).max(1);
        let mut seen = 0;
        let found = self.buckets.iter().position(|count| {
            seen += count;
            rank <= seen
        });
        found.map_or(0, |bucket| end(bucket + 1))
    }

    /// Limits in seconds, and how many took no longer: for each power of two.
    pub fn cumulative(&self) -> impl Iterator<Item = (f64, u64)> + '_ {
        (2..=OCTAVES).map(|octaves| {
            let below = octaves * SUB_BUCKETS;
            (end(below) as f64 / 1e6, self.buckets[..below].iter().sum())
        })
    }
}

/// Times from 0 to [`SUB_BUCKETS`] us have a bucket each, then the leading bits decide. What is exactly as long as a limit is
/// below it, as Prometheus wants it.
fn bucket(us: u64) -> usize {
    let us = us.saturating_sub(1);
    if us < SUB_BUCKETS as u64 {
        return us as usize;
    }
    let octave = (us.ilog2() - SUB_BUCKETS.ilog2()) as usize;
    let sub_bucket = (us >> octave) as usize % SUB_BUCKETS;
    ((octave + 1) * SUB_BUCKETS + sub_bucket).min(BUCKETS - 1)
}

/// The longest time in the buckets before this one, in us.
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
