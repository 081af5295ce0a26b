//! Small disks, which other programs fill at times, and memory that holds only one tree.
//!
//! A write beyond the size succeeds, because failed writes are a fault of their own. The levels are
//! checked here. They reach the replica only in runs with [`Feature::Guard`].

use std::collections::BTreeSet;

use oxkeeper_storage::mem_disk::Capacity;
use oxkeeper_storage::{Dir, Disk, names};

use crate::cluster::Cluster;
use crate::features::Feature;
use crate::rng::Rng;
use crate::world::World;

/// Selects an RNG stream of its own.
const STREAM: u64 = 0x7370_6163_655f_706c;
/// After the faults, a disk has more free bytes than this.
pub const PLENTY: u64 = 1 << 39;

/// The disks of a run with [`Feature::SmallDisks`].
#[derive(Clone, Copy, Debug)]
pub struct SpacePlan {
    /// The size of each volume, in bytes.
    pub total: u64,
    /// `autopurge.snapRetainCount`, or `None` if only an operator purges.
    pub retain: Option<usize>,
}

impl SpacePlan {
    /// The plan of a seed.
    pub fn of(seed: u64) -> SpacePlan {
        let mut rng = Rng::new(seed ^ STREAM);
        let total = rng.pick(&[32, 64, 128, 512]) << 10;
        SpacePlan { total, retain: rng.pick(&[None, Some(3), Some(3), Some(3), Some(20)]) }
    }
}

impl Cluster {
    /// The plan for the disks, if they have a size in this run.
    pub fn small_disks(&self) -> Option<SpacePlan> {
        self.plan.features.has(Feature::SmallDisks).then_some(self.plan.disk.space)
    }

    /// The names of a server's logs and snapshots, for [`crate::check::kept::check_reclaimed`].
    pub fn history_files(&self, server: usize) -> BTreeSet<String> {
        let dirs = self.small_disks().into_iter().flat_map(|_| [Dir::Logs, Dir::Snapshots]);
        let all = dirs.flat_map(|dir| self.servers[server].disk.list(dir).unwrap_or_default());
        all.filter(|name| names::log_zxid(name).or(names::snapshot_zxid(name)).is_some()).collect()
    }
}

impl World<'_> {
    /// Lets other programs take or free space on a server's disk.
    pub fn vary_space(&mut self, server: usize) {
        let Some(SpacePlan { total, .. }) = self.cluster.small_disks() else { return };
        let capacity = match self.cluster.now < self.cluster.plan.faults_end {
            true => {
                let free =
                    total.saturating_sub(self.cluster.servers[server].disk.mem.used(Dir::Logs));
                let left = self.rng.pick(&[0, total / 12, total / 6, total / 4, total, total]);
                Capacity { total, foreign: free.saturating_sub(left), is_enforced: false }
            }
            false => Capacity { total: 2 * PLENTY, foreign: 0, is_enforced: false },
        };
        self.cluster.servers[server].disk.mem.set_capacity(capacity);
    }

    /// Notes that a server has abandoned a snapshot. On a small disk, the backup may then lack one.
    pub fn note_abandoned_snapshot(&mut self, server: usize) {
        let space = self.cluster.servers[server].disk.mem.space(Dir::Snapshots);
        if space.is_some_and(|space| space.free < PLENTY) {
            self.checks.backup.snapshot_skipped_at = self.cluster.now;
            if self.uploads.as_ref().is_some_and(|it| it.uploaders().any(|(at, _)| at == server)) {
                self.checks.backup.uploader_skipped_at = self.cluster.now;
            }
        }
    }
}
