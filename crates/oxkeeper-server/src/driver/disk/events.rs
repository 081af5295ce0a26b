//! Records slow fsyncs and snapshots in the server's history of events.

use std::sync::Arc;
use std::time::Duration;

use oxkeeper_replica::events::{Event, EventLog};

use crate::base::clock::Clock;

/// An fsync that takes this long is an event. Clients notice it well below the default of
/// `fsync.warningthresholdms`, which decides about the log line.
const SLOW_FSYNC: Duration = Duration::from_millis(100);

/// The access of the disk's threads to the history.
#[derive(Clone)]
pub struct DiskEvents {
    log: Arc<EventLog>,
    clock: Clock,
}

impl DiskEvents {
    /// Records into `log`. The replica must use the same `clock`.
    pub fn new(log: Arc<EventLog>, clock: Clock) -> DiskEvents {
        DiskEvents { log, clock }
    }

    pub(super) fn synced(&self, took: Duration) {
        if SLOW_FSYNC <= took {
            self.log.record(self.clock.now(), Event::slow_fsync(took.as_millis() as u64));
        }
    }

    pub(super) fn wrote_snapshot(&self, took: Duration) {
        self.log.record(self.clock.now(), Event::snapshot(took.as_millis() as u64));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_fsync_is_an_event_from_100_ms_on() {
        let clock = Clock::start();
        let events = DiskEvents::new(Arc::new(EventLog::new(clock.now())), clock);
        events.synced(Duration::from_micros(99_999));
        events.synced(Duration::from_millis(100));
        let entries = events.log.read(clock.now(), 0).entries;
        assert_eq!(entries.iter().map(|it| it.event.duration_ms).collect::<Vec<_>>(), [Some(100)]);
    }
}
