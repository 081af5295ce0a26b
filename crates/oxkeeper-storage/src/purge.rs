//! Removes snapshots and logs that are no longer needed. Source: `docs/spec/storage-formats.md` 11.

mod background;
pub mod urgent;

use std::collections::VecDeque;

use oxkeeper_proto::Zxid;

pub use self::background::{PurgeJob, PurgeStep, Purger};
use crate::disk::{Dir, Disk, DiskFile};
use crate::error::StorageError;
use crate::log_reader::log_files;
use crate::pinned_logs::PinnedLogs;
use crate::real_disk::RemovedFile;
use crate::snapshot_reader::{Discard, looks_valid, read_snapshot, snapshot_files};

/// Minimum number of snapshots that a purge keeps.
pub const MIN_RETAIN: usize = 3;
/// A step ends once it has freed this many bytes, because freeing blocks occupies the disk.
const MAX_STEP_BYTES: u64 = 4 << 20;

/// The files that a purge has removed.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Purged {
    /// Names of snapshots.
    pub snapshots: Vec<String>,
    /// Names of logs.
    pub logs: Vec<String>,
}

/// Removes old snapshots and logs. Keeps the newest `retain` valid snapshots (at least 3), and the
/// logs needed to start from any of them. Removes nothing if there is no valid snapshot. Also keeps
/// the logs that a backup has not uploaded yet, up to [`PinnedLogs::limit`].
///
/// Takes no lock, so neither a TRUNC nor the installation of a snapshot may run meanwhile. A server
/// uses a [`Purger`] instead.
pub fn purge<D: Disk>(disk: &D, retain: usize) -> Result<Purged, StorageError> {
    purge_if(disk, retain, |_| true)
}

/// As [`purge`], but also keeps the newest snapshot whose checksums are right, and removes nothing
/// if there is none. It reads a whole snapshot, which a running server does not do.
/// `max_len` is the longest string or buffer accepted.
pub fn purge_verified<D: Disk>(
    disk: &D,
    retain: usize,
    max_len: usize,
) -> Result<Purged, StorageError> {
    purge_if(disk, retain, |name| read_snapshot(disk, name, &mut Discard, max_len).is_ok())
}

fn purge_if<D: Disk>(
    disk: &D,
    retain: usize,
    is_intact: impl Fn(&str) -> bool,
) -> Result<Purged, StorageError> {
    let mut purged = Purged::default();
    let mut plan = Plan::new(disk, Keep::usual(retain), is_intact)?;
    while !plan.is_done() {
        plan.remove_some(disk, usize::MAX, &mut purged)?;
    }
    Ok(purged)
}

/// The files that a purge keeps.
#[derive(Clone, Copy, Debug)]
pub struct Keep {
    /// The number of valid snapshots, which are kept with the logs that they need.
    pub snapshots: usize,
    /// Whether the logs that a backup has not uploaded are kept, up to [`PinnedLogs::limit`].
    pub pinned_logs: bool,
    /// The last zxid of the log, if no log file is open. A log that ends with the oldest kept
    /// snapshot is then removed too, even if it is the newest.
    pub log_end: Option<Zxid>,
}

impl Keep {
    /// The same files that Apache ZooKeeper keeps for `retain`, and those that a backup needs.
    pub fn usual(retain: usize) -> Keep {
        Keep { snapshots: retain.max(MIN_RETAIN), pinned_logs: true, log_end: None }
    }
}

/// The files that a purge has yet to remove, oldest first.
#[derive(Debug, Default)]
struct Plan {
    snapshots: VecDeque<String>,
    logs: VecDeque<String>,
    /// The logs that a backup still needed when this plan was made.
    pin: Option<PinnedLogs>,
    /// A large file that is removed, but not freed yet.
    removed: Option<RemovedFile>,
}

impl Plan {
    /// Lists the directories and chooses the files. Changes nothing.
    fn new<D: Disk>(
        disk: &D,
        keep: Keep,
        is_intact: impl Fn(&str) -> bool,
    ) -> Result<Plan, StorageError> {
        let snapshots = snapshot_files(disk)?;
        let (mut oldest, mut kept) = (None, 0);
        let mut has_intact = false;
        for (zxid, name) in &snapshots {
            if (kept < keep.snapshots || !has_intact) && looks_valid(disk, name)? {
                (oldest, kept) = (Some(*zxid), kept + 1);
                has_intact = has_intact || is_intact(name);
            }
        }
        let Some(oldest) = oldest.filter(|_| has_intact) else { return Ok(Plan::default()) };
        Plan::before(disk, snapshots, oldest, keep)
    }

    /// Chooses the files that a start from the snapshot `oldest` does not need.
    fn before<D: Disk>(
        disk: &D,
        snapshots: Vec<(Zxid, String)>,
        oldest: Zxid,
        keep: Keep,
    ) -> Result<Plan, StorageError> {
        let older = snapshots.into_iter().filter(|(zxid, _)| *zxid < oldest).rev();
        let mut logs = log_files(disk)?;
        // Replay from snapshot `oldest` starts in the last log that begins at or below its zxid.
        let mut needed = first_needed(&logs, oldest);
        if let Some(end) = keep.log_end.filter(|end| logs.iter().all(|(first, _)| first <= end)) {
            // This entry stands for the next log. The last entry is never removed.
            logs.push((Zxid(end.0.saturating_add(1)), String::new()));
            needed = first_needed(&logs, Zxid(oldest.0.saturating_add(1)));
        }
        let pin = PinnedLogs::read(disk)?.filter(|_| keep.pinned_logs);
        let pinned = count_pinned(disk, pin, &logs[..(needed + 1).min(logs.len())])?;
        Ok(Plan {
            snapshots: older.map(|(_, name)| name).collect(),
            logs: logs.into_iter().take(needed - pinned).map(|(_, name)| name).collect(),
            pin,
            removed: None,
        })
    }

    fn is_done(&self) -> bool {
        self.snapshots.is_empty() && self.logs.is_empty() && self.removed.is_none()
    }

    /// Whether a backup now pins more logs than when the plan was made.
    fn has_outdated_pin<D: Disk>(&self, disk: &D) -> Result<bool, StorageError> {
        let pins_more = |now: PinnedLogs| self.pin.is_none_or(|then| now.from < then.from);
        Ok(PinnedLogs::read(disk)?.is_some_and(pins_more))
    }

    /// Durably removes planned snapshots, or logs if no snapshot is left to remove. It stops once
    /// it has removed `max_files` files or [`MAX_STEP_BYTES`]. A larger file takes several calls.
    fn remove_some<D: Disk>(
        &mut self,
        disk: &D,
        max_files: usize,
        purged: &mut Purged,
    ) -> Result<(), StorageError> {
        if let Some(file) = self.removed.take() {
            self.removed = file.free(MAX_STEP_BYTES);
            return Ok(());
        }
        // A snapshot must not outlive the logs that it needs, so persist all snapshot removals
        // before removing a log. An interrupted purge may have left such a removal unsynced.
        if self.snapshots.is_empty() && !self.logs.is_empty() && purged.logs.is_empty() {
            disk.sync_dir(Dir::Snapshots)?;
        }
        let (dir, planned, removed) = match self.snapshots.is_empty() {
            false => (Dir::Snapshots, &mut self.snapshots, &mut purged.snapshots),
            true => (Dir::Logs, &mut self.logs, &mut purged.logs),
        };
        let (mut files, mut bytes, mut result) = (0, 0_u64, Ok(()));
        while let Some(name) = planned.front() {
            let len = disk.open(dir, name).and_then(|file| file.len()).unwrap_or(0);
            result = if len > MAX_STEP_BYTES {
                disk.remove_gradually(dir, name).map(|file| self.removed = file)
            } else {
                disk.remove(dir, name)
            };
            if result.is_err() {
                break;
            }
            removed.extend(planned.pop_front());
            (files, bytes) = (files + 1, bytes.saturating_add(len));
            if max_files <= files || MAX_STEP_BYTES <= bytes {
                break;
            }
        }
        // Sync even after an error. Otherwise a power loss could bring a removed file back after a
        // snapshot installation, which only cleans up the files that it sees.
        if files > 0 {
            disk.sync_dir(dir)?;
        }
        Ok(result?)
    }
}

/// The index of the last log that begins at or below `zxid`.
fn first_needed(logs: &[(Zxid, String)], zxid: Zxid) -> usize {
    logs.iter().take_while(|(first, _)| *first <= zxid).count().saturating_sub(1)
}

/// Counts the `logs` that a backup needs, excluding the newest. Returns 0 above the pin's limit.
fn count_pinned<D: Disk>(
    disk: &D,
    pin: Option<PinnedLogs>,
    logs: &[(Zxid, String)],
) -> Result<usize, StorageError> {
    let Some(pin) = pin else { return Ok(0) };
    let pinned = &logs[first_needed(logs, pin.from)..logs.len().saturating_sub(1)];
    let mut bytes = 0;
    for (_, name) in pinned {
        bytes += disk.open(Dir::Logs, name)?.len()?;
        if pin.limit < bytes {
            tracing::warn!(
                "Purging transaction logs that the backup has not uploaded, because they exceed \
                 oxkeeper.backup.maxPendingSize ({} bytes). Unless another member has them, the \
                 backup will have a gap and restart with a snapshot",
                pin.limit
            );
            return Ok(0);
        }
    }
    Ok(pinned.len())
}
