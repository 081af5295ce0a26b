//! Decides when a request to the device completes.

use std::f64::consts::TAU;
use std::time::{Duration, Instant};

use rand::RngExt;
use serde::Deserialize;

/// Cloud volumes count a request once for each part of this many bytes.
const REQUEST_UNIT: usize = 256 << 10;
/// An idle device saves up its caps for this long, so that single requests are not delayed.
const BURST: Duration = Duration::from_millis(10);
/// Maximum latency in seconds. A log-normal distribution has no upper bound.
const MAX_LATENCY_S: f64 = 60.0;

/// The speed of reads and writes. A flush takes no time, as on cloud volumes.
#[derive(Clone, Copy, Debug, Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Speed {
    /// The median time of a request, in microseconds. Any number of requests run in parallel.
    latency_us: u64,
    /// The standard deviation of the latency's logarithm. With 0 the latency is constant, and with
    /// 1 one request in a hundred takes ten times the median.
    sigma: f64,
    /// The cap on requests, or 0 for none.
    requests_per_s: u64,
    /// The cap on bytes, or 0 for none.
    bytes_per_s: u64,
}

/// Applies a [`Speed`] to a series of requests.
pub struct Pacer {
    pub speed: Speed,
    /// The time at which the caps have admitted all requests so far.
    admitted: Instant,
}

impl Pacer {
    pub fn new(now: Instant) -> Pacer {
        Pacer { speed: Speed::default(), admitted: now }
    }

    /// Returns when a request for `len` bytes completes that arrives at `now`.
    pub fn completion(&mut self, now: Instant, len: usize, rng: &mut impl RngExt) -> Instant {
        let Speed { latency_us, sigma, requests_per_s, bytes_per_s } = self.speed;
        let seconds = |count: usize, cap| if cap == 0 { 0.0 } else { count as f64 / cap as f64 };
        let cost =
            seconds(len.div_ceil(REQUEST_UNIT), requests_per_s).max(seconds(len, bytes_per_s));
        let earliest = now.checked_sub(BURST).unwrap_or(now);
        let start = if cost == 0.0 { earliest } else { self.admitted.max(earliest) };
        self.admitted = start + Duration::from_secs_f64(cost);
        let factor = if sigma == 0.0 { 1.0 } else { (sigma * standard_normal(rng)).exp() };
        let latency = (latency_us as f64 / 1e6 * factor).min(MAX_LATENCY_S);
        self.admitted.max(now) + Duration::from_secs_f64(latency)
    }
}

/// Draws from the standard normal distribution, with the Box-Muller transform.
fn standard_normal(rng: &mut impl RngExt) -> f64 {
    let (radius, angle): (f64, f64) = (rng.random(), rng.random());
    (-2.0 * (1.0 - radius).ln()).sqrt() * (TAU * angle).cos()
}

#[cfg(test)]
mod tests {
    use rand::SeedableRng;
    use rand_chacha::ChaCha8Rng;

    use super::*;

    /// The sorted milliseconds of 10,000 requests for `len` bytes that arrive together.
    fn times_ms(speed: Speed, len: usize) -> Vec<u128> {
        let (now, mut rng) = (Instant::now(), ChaCha8Rng::seed_from_u64(1));
        let mut pacer = Pacer { speed, admitted: now };
        let time = |_| (pacer.completion(now, len, &mut rng) - now).as_millis();
        let mut times: Vec<_> = (0..10_000).map(time).collect();
        times.sort_unstable();
        times
    }

    #[test]
    fn requests_without_caps_run_in_parallel() {
        let times = times_ms(Speed { latency_us: 3000, ..Speed::default() }, 4096);
        assert_eq!((times[0], times[9999]), (3, 3));
    }

    #[test]
    fn an_uneven_latency_keeps_its_median_and_has_a_long_tail() {
        let times = times_ms(Speed { latency_us: 100_000, sigma: 1.0, ..Speed::default() }, 4096);
        assert!((95..105).contains(&times[5000]) && (900..1150).contains(&times[9900]));
    }

    #[test]
    fn the_tighter_cap_decides() {
        let speed = Speed { requests_per_s: 1000, bytes_per_s: 10_000_000, ..Speed::default() };
        assert_eq!(times_ms(speed, 1000)[9999], 10_000);
        assert_eq!(times_ms(speed, 100_000)[9999], 100_000);
    }
}
