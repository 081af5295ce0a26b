//! The steps that free space on a disk that is about to be full.
//!
//! Nothing else may change the history meanwhile, so a server calls them on its log thread, while
//! its [`Purger`](super::Purger) is suspended. Source: `docs/spec/storage-formats.md` 11.

use oxkeeper_proto::Zxid;

use super::{Keep, MIN_RETAIN, Plan, Purged};
use crate::disk::{Dir, Disk, DiskFile};
use crate::error::StorageError;
use crate::installation::ADOPTING;
use crate::set_aside;
use crate::snapshot_reader::snapshot_files;

/// Removes the files that `keep` does not name. If that leaves fewer snapshots than a usual purge,
/// it also keeps the newest one for which `is_intact` is true, or everything if there is none.
pub fn purge<D: Disk>(
    disk: &D,
    keep: Keep,
    is_intact: impl Fn(&str) -> bool,
) -> Result<Purged, StorageError> {
    let mut plan = Plan::new(disk, keep, |_| true)?;
    if !plan.is_done() && keep.snapshots.min(snapshot_files(disk)?.len()) < MIN_RETAIN {
        plan = Plan::new(disk, keep, is_intact)?;
    }
    let mut purged = Purged::default();
    while !plan.is_done() {
        plan.remove_some(disk, usize::MAX, &mut purged)?;
        plan.removed = None;
    }
    Ok(purged)
}

/// Runs a usual purge on a directory that could not be loaded for lack of space. Does nothing
/// during the installation of a snapshot, when the directory has files of two histories.
pub fn purge_unloaded<D: Disk>(
    disk: &D,
    retain: usize,
    max_len: usize,
) -> Result<(), StorageError> {
    if disk.open(Dir::Snapshots, ADOPTING).is_err_and(|error| error.is_not_found()) {
        super::purge_verified(disk, retain, max_len)?;
    }
    Ok(())
}

/// Returns the bytes on the file system of `dir` that a purge would remove if it kept only a
/// snapshot of `zxid`, which need not exist yet.
pub fn bytes_before<D: Disk>(
    disk: &D,
    dir: Dir,
    zxid: Zxid,
    keep: Keep,
) -> Result<u64, StorageError> {
    let plan = Plan::before(disk, snapshot_files(disk)?, zxid, keep)?;
    let mut bytes = 0;
    for (of, names) in [(Dir::Snapshots, plan.snapshots), (Dir::Logs, plan.logs)] {
        if of == dir || disk.one_volume() {
            bytes += names.iter().flat_map(|name| disk.open(of, name)?.len()).sum::<u64>();
        }
    }
    Ok(bytes)
}

/// Frees the padding or the unfinished record at the end of the newest log. The arguments come from
/// [`Loaded::log_tail`](crate::Loaded::log_tail).
pub fn trim_log<D: Disk>(disk: &D, name: &str, end: u64) -> Result<(), StorageError> {
    let is_longer = disk.open(Dir::Logs, name).and_then(|it| it.len()).is_ok_and(|len| end < len);
    if is_longer && !set_aside::shares_log(disk, name)? {
        let file = disk.open_for_write(Dir::Logs, name)?;
        file.set_len(end)?;
        file.sync()?;
    }
    Ok(())
}
