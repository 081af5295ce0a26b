//! The counters and rate limits of the AdminServer, which the metrics show.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Instant;

use oxkeeper_replica::Summary;
use parking_lot::Mutex;

/// The counters of the AdminServer, and the state of its rate limits.
#[derive(Debug, Default)]
pub struct AdminStats {
    /// The number of plaintext requests on a port that also accepts TLS.
    pub insecure: AtomicU64,
    pub snapshot_errors: AtomicU64,
    pub snapshots_limited: AtomicU64,
    pub restore_errors: AtomicU64,
    pub restores_limited: AtomicU64,
    /// The duration of each restore, in ms.
    pub restore_time: Summary,
    pub last_snapshot: Mutex<Option<Instant>>,
    /// When a refused download of a snapshot was last logged.
    pub last_refused_snapshot: Mutex<Option<Instant>>,
    pub last_restore: Mutex<Option<Instant>>,
    /// Held while a restore is in progress, so that a second one is refused.
    pub restoring: Arc<tokio::sync::Mutex<()>>,
}

impl AdminStats {
    /// Names and values.
    pub fn counters(&self) -> [(&'static str, u64); 5] {
        let load = |counter: &AtomicU64| counter.load(Ordering::Relaxed);
        [
            ("insecure_admin_count", load(&self.insecure)),
            ("snapshot_error_count", load(&self.snapshot_errors)),
            ("snapshot_rate_limited_count", load(&self.snapshots_limited)),
            ("restore_error_count", load(&self.restore_errors)),
            ("restore_rate_limited_count", load(&self.restores_limited)),
        ]
    }
}
