//! Turns the totals in one server's metrics into counts for the recent past.

use std::collections::VecDeque;
use std::time::{Duration, Instant};

use oxkeeper_api::report::Recent;

use crate::answers::Metrics;
use crate::diagnosis::fsync_p99;
use crate::ensemble::{Server, Tracked};
use crate::thresholds::{REFUSED_CONNECTIONS, SLOW_FSYNC_MS};

const MINUTE: Duration = Duration::from_secs(60);
const TEN_MINUTES: Duration = Duration::from_secs(600);
/// The time over which the fsync latency is averaged.
const FSYNC_WINDOW: Duration = Duration::from_secs(10);

/// Whether a second reading of the metrics could change the findings of `server`.
pub(super) fn is_needed(server: &Server) -> bool {
    let slowest_ms = server.metrics.number("max_fsynctime").or_else(|| fsync_p99(server));
    let refused = counter(&server.metrics, "connection_rejected");
    // The Prometheus provider has no maximum, but Oxkeeper has its longest wait of the last minute.
    let wait_ms = server.metrics.number("log_thread_hold_seconds_max").map(|it| it * 1000.0);
    slowest_ms > Some(SLOW_FSYNC_MS)
        || wait_ms > Some(SLOW_FSYNC_MS)
        || (server.evidence().is_none() && refused >= Some(REFUSED_CONNECTIONS))
}

/// Reads a counter, whose name ends in `_total` from Apache ZooKeeper 3.10 on.
fn counter(metrics: &Metrics, name: &str) -> Option<u64> {
    metrics.count(name).or_else(|| metrics.count(&format!("{name}_total")))
}

#[derive(Default)]
pub(super) struct Trend {
    fsyncs: Growth,
    fsync_us: Growth,
    elections: Growth,
    expired: Growth,
    refused: Growth,
}

impl Trend {
    pub fn update(&mut self, metrics: &Metrics, now: Instant, tracked: &mut Tracked) {
        let recent =
            |growth: &mut Growth, name| growth.add(counter(metrics, name), now).recent(now);
        tracked.elections = recent(&mut self.elections, "looking_count");
        tracked.expired_sessions = recent(&mut self.expired, "stale_sessions_expired");
        tracked.refused_connections = recent(&mut self.refused, "connection_rejected");

        let summary = |name: &str, us_per_unit| {
            let names = [format!("sum_{name}"), format!("{name}_sum")];
            let sum = names.iter().find_map(|name| metrics.count(name))?;
            Some((metrics.seen(name)?, sum.saturating_mul(us_per_unit)))
        };
        let (count, sum) = summary("fsync_us", 1).or_else(|| summary("fsynctime", 1000)).unzip();
        // The two totals must restart together, although only one of them may have dropped.
        if count < self.fsyncs.total() || sum < self.fsync_us.total() {
            (self.fsyncs, self.fsync_us) = Default::default();
        }
        let count = self.fsyncs.add(count, now).within(FSYNC_WINDOW, now);
        let sum = self.fsync_us.add(sum, now).within(FSYNC_WINDOW, now);
        tracked.fsyncs = count;
        tracked.mean_fsync_ms = (count > 0).then(|| sum as f64 / count as f64 / 1000.0);
    }
}

/// The increases of one total during the last ten minutes.
#[derive(Default)]
struct Growth {
    last: Option<(Instant, u64)>,
    increases: VecDeque<(Instant, u64)>,
}

impl Growth {
    fn total(&self) -> Option<u64> {
        self.last.map(|(_, total)| total)
    }

    /// Notes a reading. An increase over more than a minute is left out, as it cannot be dated.
    fn add(&mut self, total: Option<u64>, now: Instant) -> &Growth {
        self.increases.retain(|(time, _)| now - *time < TEN_MINUTES);
        if let Some(total) = total
            && let Some((time, before)) = self.last.replace((now, total))
            && before < total
            && now - time <= MINUTE
        {
            self.increases.push_back((now, total - before));
        }
        self
    }

    fn within(&self, window: Duration, now: Instant) -> u64 {
        let recent = self.increases.iter().filter(|(time, _)| now - *time < window);
        recent.map(|(_, increase)| *increase).fold(0, u64::saturating_add)
    }

    fn recent(&self, now: Instant) -> Recent {
        let mut recent = Recent::default();
        recent.last_minute = self.within(MINUTE, now);
        recent.last_10_minutes = self.within(TEN_MINUTES, now);
        recent.age_ms = self.increases.back().map(|(time, _)| (now - *time).as_millis() as u64);
        recent
    }
}
