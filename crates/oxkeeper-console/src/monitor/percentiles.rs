//! The p99 latencies of the members, each with the time that it covers.

use std::collections::BTreeMap;
use std::sync::Arc;

use oxkeeper_admin::answers::Metrics;
use oxkeeper_admin::ensemble::{Inspector, Server};
use oxkeeper_api::queries::LATENCIES;
use oxkeeper_api::queries::answers::Latencies;
use parking_lot::Mutex;

/// The time that a percentile covers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Period {
    /// The time since the last poll.
    Poll,
    /// The sliding window of Apache ZooKeeper's Prometheus provider.
    Window,
    /// The time since the member started, or since its statistics were reset.
    Lifetime,
}

/// The p99 of reads, writes and fsyncs, in milliseconds.
pub type P99s = [Option<(Period, f64)>; 3];

/// Reads the percentiles in `mntr`, for a member that does not give its histograms.
pub fn reported(metrics: &Metrics) -> P99s {
    let names = [
        ("read_latency_us", "readlatency"),
        ("write_latency_us", "updatelatency"),
        ("fsync_us", "sync_processor_queue_flush_time_ms"),
    ];
    names.map(|(in_us, in_ms)| match metrics.p99(in_us) {
        Some(us) => Some((Period::Lifetime, us / 1000.0)),
        None if metrics.text(&format!("p99_{in_ms}")).is_some() => {
            Some((Period::Lifetime, metrics.p99(in_ms)?))
        }
        None => Some((Period::Window, metrics.p99(in_ms)?)),
    })
}

/// The upper bound of a bucket in microseconds, and its count since the member started.
type Bucket = (u64, u64);

/// The histograms of the last poll, by the name of the member.
#[derive(Default)]
pub struct Histograms(Mutex<BTreeMap<String, [Vec<Bucket>; 3]>>);

impl Histograms {
    /// Returns the percentiles since the last call, for each member that gives its histograms.
    pub async fn poll(
        &self,
        inspector: &Arc<Inspector>,
        servers: &[Server],
    ) -> BTreeMap<String, P99s> {
        // A member that refuses `mntr` would refuse this command too.
        let servers = Vec::from_iter(servers.iter().filter(|it| !it.metrics.is_empty()).cloned());
        let answers = inspector.ask_own_all(&servers, &LATENCIES.request()).await;
        let mut kept = self.0.lock();
        let (before, mut found) = (std::mem::take(&mut *kept), BTreeMap::new());
        for (name, answer) in servers.iter().map(Server::name).zip(answers) {
            let Ok(Latencies { read_latency, write_latency, fsync }) = answer else { continue };
            let now = [read_latency, write_latency, fsync];
            let p99 = |at: usize| Some((Period::Poll, p99_ms(&before.get(&name)?[at], &now[at])?));
            found.insert(name.clone(), [0, 1, 2].map(p99));
            kept.insert(name, now);
        }
        found
    }
}

/// Returns `None` if there was no operation in between, or if a restart has lowered a count.
fn p99_ms(before: &[Bucket], now: &[Bucket]) -> Option<f64> {
    let mut added = BTreeMap::from_iter(now.iter().copied());
    for (bound, old) in before {
        let count = added.get_mut(bound)?;
        *count = count.checked_sub(*old)?;
    }
    let mut slower = added.values().copied().fold(0, u64::saturating_add) / 100;
    for (bound_us, count) in added.into_iter().rev() {
        match slower.checked_sub(count) {
            Some(rest) => slower = rest,
            None => return Some(bound_us as f64 / 1000.0),
        }
    }
    None
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_long_fast_past_does_not_hide_a_slow_interval() {
        let before = [(1000, 1_000_000)];
        assert_eq!(p99_ms(&before, &[(1000, 1_000_098), (64_000, 2)]), Some(64.0));
        assert_eq!(p99_ms(&before, &[(1000, 1_000_099), (64_000, 1)]), Some(1.0));
        assert_eq!((p99_ms(&before, &before), p99_ms(&before, &[(1000, 5)])), (None, None));
    }

    #[test]
    fn a_reported_percentile_has_the_period_of_its_provider() {
        let mntr = "zk_cnt_read_latency_us 1\nzk_p99_read_latency_us 500\n\
                    zk_updatelatency_count 1\nzk_updatelatency{quantile=\"0.99\"} 7";
        let expected = [Some((Period::Lifetime, 0.5)), Some((Period::Window, 7.0)), None];
        assert_eq!(reported(&Metrics::of_text(&mntr.replace(' ', "\t"))), expected);
    }
}
