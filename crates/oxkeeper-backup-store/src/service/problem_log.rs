//! Logs each problem of the uploader when it begins, rarely while it lasts, and its end.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use oxkeeper_common::escape;

use super::{Phase, Shared};

/// The time between two warnings about a problem that lasts.
const REPEAT: Duration = Duration::from_secs(600);
/// A problem must be absent for this long to count as ended, so that one which comes and goes does
/// not fill the log.
const SETTLE: Duration = Duration::from_secs(10);
/// The longest time between two looks at the problems.
const MAX_PAUSE: Duration = Duration::from_secs(1);

/// Logs until the service stops.
pub(super) fn run(shared: &Shared) {
    // When each problem was last logged, and last seen.
    let mut known = BTreeMap::new();
    while shared.sleep((shared.config.interval / 2).min(MAX_PAUSE)) == Phase::Running {
        let (problems, now) = (shared.state.lock().upload_problems(), Instant::now());
        for (problem, text) in problems {
            let logged = known.get(&problem).map(|(logged, _)| *logged);
            let recently = logged.filter(|logged| now < *logged + REPEAT);
            if recently.is_none() {
                tracing::warn!("{}", escape::field(&text));
            }
            known.insert(problem, (recently.unwrap_or(now), now));
        }
        known.retain(|problem, (_, seen)| {
            let has_ended = *seen + SETTLE <= now;
            if has_ended {
                tracing::info!("The backup no longer reports the problem {}", problem.name());
            }
            !has_ended
        });
    }
}
