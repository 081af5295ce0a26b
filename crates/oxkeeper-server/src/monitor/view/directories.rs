//! Gathers the metrics that need access to the data directories. A hung disk does not block it.

use std::path::Path;
use std::time::Duration;

use super::identity::list_set_aside;
use super::probe::{Probe, Reading};
use crate::config::{DataConfig, ServerConfig};
use crate::monitor::metrics::{Metric, MetricValue};

/// Maximum time that a scrape waits for the disk before it reports the previous values.
const TIMEOUT: Duration = Duration::from_secs(1);

/// Measures the disk space of `dataDir` and `dataLogDir`, and the histories that were set aside.
pub(super) struct Directories(Probe<Vec<Metric>>);

impl Directories {
    pub fn new(config: &ServerConfig) -> Directories {
        let (data, is_member) = (config.data.clone(), config.quorum.is_some());
        Directories(Probe::new(TIMEOUT, move || measure(&data, is_member)))
    }

    /// Returns the metrics. Blocks for at most [`TIMEOUT`].
    pub fn metrics(&self) -> Vec<Metric> {
        let Reading { latest, pending } = self.0.read();
        let mut metrics = latest.unwrap_or_default();
        let pending = MetricValue::Real(pending.as_secs_f64());
        metrics.push(Metric::new("disk_probe_pending_seconds", pending));
        metrics
    }
}

fn measure(data: &DataConfig, is_member: bool) -> Vec<Metric> {
    let spaces =
        [("data", Space::of(&data.snapshot_dir())), ("log", Space::of(&data.txn_log_dir()))];
    let mut metrics = Vec::new();
    let mut push = |name, value: fn(&Space) -> i64| {
        for (key, space) in &spaces {
            metrics.extend(space.as_ref().map(|space| Metric::integer(name, value(space)).of(key)));
        }
    };
    push("disk_free_bytes", |space| space.free);
    push("disk_used_bytes", |space| space.used);
    push("disk_total_bytes", |space| space.total);
    if is_member {
        let histories = list_set_aside(data);
        let important = histories.iter().filter(|history| history.needs_attention).count();
        let bytes = histories.iter().map(|history| history.bytes as i64).sum();
        metrics.push(Metric::integer("set_aside_histories", important as i64));
        metrics.push(Metric::integer("set_aside_bytes", bytes));
    }
    metrics
}

/// The space of a file system, in bytes.
struct Space {
    /// The free space without the blocks that are reserved for root.
    free: i64,
    used: i64,
    total: i64,
}

impl Space {
    /// Returns `None` if the directory is inaccessible, or if its file system reports no size.
    fn of(directory: &Path) -> Option<Space> {
        let disk = rustix::fs::statvfs(directory).ok().filter(|disk| disk.f_blocks > 0)?;
        let bytes =
            |blocks: u64| i64::try_from(blocks.saturating_mul(disk.f_frsize)).unwrap_or(i64::MAX);
        Some(Space {
            free: bytes(disk.f_bavail),
            used: bytes(disk.f_blocks.saturating_sub(disk.f_bfree)),
            total: bytes(disk.f_blocks),
        })
    }
}
