//! Removing what no start would need. Source: `docs/spec/storage-formats.md` 11.

use oxkeeper_proto::Zxid;

use crate::disk::{Disk, DiskFile, Place};
use crate::error::StorageError;
use crate::log_hold::LogHold;
use crate::log_reader::log_files;
use crate::snapshot_reader::{Nowhere, looks_valid, read_snapshot, snapshot_files};

/// Fewest snapshots that are kept.
pub const MIN_RETAIN: usize = 3;

/// What a purge removed.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Purged {
    /// Names of snapshots.
    pub snapshots: Vec<String>,
    /// Names of logs.
    pub logs: Vec<String>,
}

/// Keeps the newest `retain` valid snapshots (at least 3) and all that is needed to start from the
/// oldest of them; removes the rest. Removes nothing if there is no valid snapshot. Logs that a
/// backup has not uploaded yet stay, within the limit of its [`LogHold`].
///
/// Takes no lock. In a running server it belongs into the queue of the thread that owns the log, so that
/// neither a cut nor an adoption is under way. What [`seams`](crate::seams) says of the logs that go is
/// dropped when the next log begins.
pub fn purge<D: Disk>(disk: &D, retain: usize) -> Result<Purged, StorageError> {
    purge_if(disk, retain, |_| true)
}

/// As [`purge`], but also keeps the newest snapshot whose checksums are right, and removes nothing
/// if there is none. It reads a whole snapshot, which takes too long for the log thread.
/// `max_len` is the longest string or buffer accepted.
pub fn purge_verified<D: Disk>(
    disk: &D,
    retain: usize,
    max_len: usize,
) -> Result<Purged, StorageError> {
    purge_if(disk, retain, |name| read_snapshot(disk, name, &mut Nowhere, max_len).is_ok())
}

fn purge_if<D: Disk>(
    disk: &D,
    retain: usize,
    is_intact: impl Fn(&str) -> bool,
) -> Result<Purged, StorageError> {
    let mut purged = Purged::default();
    let snapshots = snapshot_files(disk)?;
    let (mut oldest, mut kept) = (None, 0);
    let mut has_intact = false;
    for (zxid, name) in &snapshots {
        if (kept < retain.max(MIN_RETAIN) || !has_intact) && looks_valid(disk, name)? {
            (oldest, kept) = (Some(*zxid), kept + 1);
            has_intact = has_intact || is_intact(name);
        }
    }
    let Some(oldest) = oldest.filter(|_| has_intact) else { return Ok(purged) };
    for (_, name) in snapshots.into_iter().filter(|(zxid, _)| *zxid < oldest).rev() {
        disk.remove(Place::Snapshots, &name)?;
        purged.snapshots.push(name);
    }
    // Durable before the logs go: an old snapshot must not outlive the records after it.
    disk.sync_dir(Place::Snapshots)?;
    let logs = log_files(disk)?;
    // The last log that begins at or below the oldest snapshot has the records after it.
    let needed = first_needed(&logs, oldest);
    let held = held_logs(disk, &logs[..(needed + 1).min(logs.len())])?;
    for (_, name) in logs.into_iter().take(needed - held) {
        disk.remove(Place::Logs, &name)?;
        purged.logs.push(name);
    }
    disk.sync_dir(Place::Logs)?;
    Ok(purged)
}

/// The index of the last log that begins at or below `zxid`.
fn first_needed(logs: &[(Zxid, String)], zxid: Zxid) -> usize {
    logs.iter().take_while(|(first, _)| *first <= zxid).count().saturating_sub(1)
}

/// The number of logs that a backup still needs before the last one of `logs`.
fn held_logs<D: Disk>(disk: &D, logs: &[(Zxid, String)]) -> Result<usize, StorageError> {
    let Some(hold) = LogHold::read(disk)? else { return Ok(0) };
    let held = &logs[first_needed(logs, hold.from)..logs.len().saturating_sub(1)];
    let mut bytes = 0;
    for (_, name) in held {
        bytes += disk.open(Place::Logs, name)?.len()?;
        if hold.limit < bytes {
            tracing::warn!(
                "Purging transaction logs that the backup has not uploaded, because they exceed \
                 oxkeeper.backup.maxPendingSize ({} bytes). Unless another member has them, the \
                 backup will have a gap and restart with a snapshot",
                hold.limit
            );
            return Ok(0);
        }
    }
    Ok(held.len())
}
