//! Gathers the facts that need access to the data directories. A hung disk does not block it.

use std::path::Path;
use std::time::Duration;

use super::identity::list_set_aside;
use super::probe::{Probe, Reading};
use crate::config::{DataConfig, ServerConfig};
use crate::monitor::four_letter::report::SetAside;
use crate::monitor::metrics::{Metric, MetricValue};

/// Maximum time that a query waits for the disk before it reports the previous values.
const TIMEOUT: Duration = Duration::from_secs(1);

/// Measures the disk space of `dataDir` and `dataLogDir`, and the histories that were set aside.
pub(super) struct Directories(Probe<Disks>);

/// The last measurement that has finished.
#[derive(Clone, Default)]
pub(super) struct Disks {
    pub data: Option<Space>,
    pub log: Option<Space>,
    /// `None` if no measurement has finished yet.
    pub set_aside: Option<Vec<SetAside>>,
    /// For how long a newer measurement has been blocked, or zero.
    pub pending: Duration,
}

impl Directories {
    pub fn new(config: &ServerConfig) -> Directories {
        let data = config.data.clone();
        Directories(Probe::new(TIMEOUT, move || measure(&data)))
    }

    /// Measures the directories. Blocks for at most [`TIMEOUT`].
    pub fn read(&self) -> Disks {
        let Reading { latest, pending } = self.0.read();
        Disks { pending, ..latest.unwrap_or_default() }
    }
}

fn measure(data: &DataConfig) -> Disks {
    Disks {
        data: Space::of(&data.snapshot_dir()),
        log: Space::of(&data.txn_log_dir()),
        set_aside: Some(list_set_aside(data)),
        pending: Duration::ZERO,
    }
}

impl Disks {
    pub fn metrics(&self, is_member: bool) -> Vec<Metric> {
        let mut metrics = Vec::new();
        let mut push = |name, value: fn(Space) -> i64| {
            for (key, space) in [("data", self.data), ("log", self.log)] {
                metrics.extend(space.map(|space| Metric::integer(name, value(space)).of(key)));
            }
        };
        push("disk_free_bytes", |space| space.free);
        push("disk_used_bytes", |space| space.used);
        push("disk_total_bytes", |space| space.total);
        if is_member && let Some(histories) = &self.set_aside {
            let important = histories.iter().filter(|history| history.needs_attention).count();
            let bytes = histories.iter().map(|history| history.bytes as i64).sum();
            metrics.push(Metric::integer("set_aside_histories", important as i64));
            metrics.push(Metric::integer("set_aside_bytes", bytes));
        }
        let pending = MetricValue::Real(self.pending.as_secs_f64());
        metrics.push(Metric::new("disk_probe_pending_seconds", pending));
        metrics
    }
}

/// The space of a file system, in bytes.
#[derive(Clone, Copy)]
pub(super) struct Space {
    /// The free space without the blocks that are reserved for root.
    pub free: i64,
    pub used: i64,
    total: i64,
    /// `None` if the file system has no fixed number of inodes.
    pub free_inodes: Option<u64>,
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
            free_inodes: (disk.f_files > 0).then_some(disk.f_favail),
        })
    }
}
