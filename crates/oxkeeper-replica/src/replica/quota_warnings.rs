//! Reports the quotas that writes exceed, in the log and as events.

use std::collections::BTreeSet;

use oxkeeper_state::quota::Exceeded;

use super::Now;
use crate::observe::events::{Event, EventLog, Kind, Subject};

/// Each limit is reported at most once in a period of this many ms.
const PERIOD_MS: u64 = 60_000;
/// Maximum number of reports in one period. Clients can set any number of quotas.
const MAX_REPORTS: usize = 32;

#[derive(Debug, Default)]
pub(super) struct QuotaWarnings {
    period_end_ms: u64,
    /// The paths and the names of the limits that were reported in this period.
    reported: BTreeSet<(String, &'static str)>,
}

impl QuotaWarnings {
    #[cold]
    pub fn report(&mut self, now: Now, exceeded: Exceeded, events: &EventLog) {
        if self.period_end_ms <= now.mono_ms {
            self.period_end_ms = now.mono_ms + PERIOD_MS;
            self.reported.clear();
        }
        let Exceeded { path, unit, usage, limit_name, limit } = exceeded;
        let subject = Subject::znode(path.as_bytes());
        let path = subject.path.clone().unwrap_or_default();
        if self.reported.len() < MAX_REPORTS && self.reported.insert((path.clone(), limit_name)) {
            // Alerts match this line of Apache ZooKeeper.
            let path = path.escape_debug();
            tracing::warn!(
                name: oxkeeper_state::EXPECTED_WARNING,
                "Quota exceeded: {path} [current {unit}={usage}, {limit_name}={limit}]"
            );
            let message = format!("A write exceeded a quota with {limit_name}={limit}.");
            let usage = usage.unsigned_abs();
            events.record(now, Event::about(Kind::QuotaExceeded, message, usage, subject));
        }
    }
}
