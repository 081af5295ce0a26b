//! Findings about the time that clients wait, by cause.

use oxkeeper_api::report::Wait;
use oxkeeper_host::units::{count, duration};

use crate::ensemble::Server;
use crate::problem::{Kind, Problem, Severity};
use crate::thresholds::{BURST_PAUSE_MS, MIN_FSYNCS, VERY_SLOW_ROUND_TRIP_MS, WAITED_MS};

/// The waits of the last minute for one cause. One long wait is no evidence of a lasting cause.
struct Waited {
    count: u64,
    ms: u64,
    is_ongoing: bool,
}

impl Waited {
    fn of(wait: Wait) -> Option<Waited> {
        let (count, ms) = (wait.count.last_minute, wait.ms.last_minute);
        let is_ongoing = wait.count.age_ms.is_some_and(|ms| ms < BURST_PAUSE_MS);
        (count >= MIN_FSYNCS && ms >= WAITED_MS).then_some(Waited { count, ms, is_ongoing })
    }
}

/// Reports a slow link to the leader, and rate limits that delay clients.
pub(super) fn problems(server: &Server) -> Vec<Problem> {
    let Some(waits) = server.evidence().and_then(|it| it.waits) else { return Vec::new() };
    let mut found = Vec::new();
    if let Some(Waited { count: trips, ms, is_ongoing }) = Waited::of(waits.network) {
        let text = format!(
            "its link to the leader is slow: {} in the last minute took {} ms on average, and each \
             write of its clients needs one",
            count(trips, "slow round trip"),
            ms / trips
        );
        let advice = "Check the latency, the packet loss and the bandwidth between the two hosts, \
                      and whether the leader's CPU is throttled";
        let severity = Severity::problem_if(is_ongoing && ms / trips >= VERY_SLOW_ROUND_TRIP_MS);
        found.push(Problem::of(server, Kind::SlowNetwork, text).advise(advice).rated(severity));
    }
    if let Some(waited) = Waited::of(waits.rate_limit) {
        let text = format!(
            "a rate limit has delayed {} by {} in total in the last minute",
            count(waited.count, "request"),
            duration(waited.ms)
        );
        let advice = "`oxkeeper sessions --limits` shows the super user the limits";
        found.push(
            Problem::of(server, Kind::RateLimited, text).advise(advice).rated(Severity::Warning),
        );
    }
    found
}

/// Describes the slow fsyncs of the last minute, and says whether they go on.
pub(super) fn of_disk(server: &Server) -> Option<(String, bool)> {
    let Waited { count: fsyncs, ms, is_ongoing } = Waited::of(server.evidence()?.waits?.disk)?;
    let text = format!(
        "{} in the last minute took {} in total",
        count(fsyncs, "slow fsync"),
        duration(ms)
    );
    Some((text, is_ongoing))
}

/// Returns a sentence about the delays that the guard has imposed on all servers.
pub(super) fn of_guard(servers: &[Server]) -> Option<String> {
    let waits = servers.iter().filter_map(|it| Waited::of(it.evidence()?.waits?.guard));
    let ms = waits.map(|it| it.ms).reduce(u64::saturating_add)?;
    Some(format!(". The guard has delayed clients by {} in total in the last minute", duration(ms)))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::diagnosis::outlook_tests::{ensemble, recent};

    #[test]
    fn a_round_trip_below_a_second_is_not_rounded_to_zero() {
        let network = json!({"count": recent(50, 50, 1), "ms": recent(39_300, 39_300, 1)});
        let servers = ensemble(3, &json!({"waits": {"network": network}})).servers;
        assert!(problems(&servers[0])[0].evidence.contains("786 ms on average"));
    }
}
