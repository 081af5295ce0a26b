//! Tells a data directory from its copy, and a mounted backup folder from its empty mount point.

use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::Path;

use oxkeeper_common::bounded;
use oxkeeper_config::{BackupLocation, BackupStoreConfig};
use oxkeeper_storage::{Dir, Disk};

use crate::{OpenError, Remote, is_backup_folder};

/// Returns the [`directory`](oxkeeper_backup::origin::Site::directory) of a server's site.
///
/// A copy on the same machine has another device or inode number. A cloned machine has the same
/// numbers, but another boot id.
pub fn directory_id(disk: &impl Disk) -> String {
    let boot = bounded::read_to_string("/proc/sys/kernel/random/boot_id").unwrap_or_default();
    let metadata = fs::metadata(disk.path(Dir::Logs, ""));
    let (device, inode) = metadata.map_or((0, 0), |metadata| (metadata.dev(), metadata.ino()));
    format!("{}:{device:x}:{inode:x}", boot.trim())
}

/// Returns the mount point of the store's file system, if the store is a folder that exists.
pub fn mount_point(config: &BackupStoreConfig) -> Option<String> {
    let Ok(BackupLocation::Folder(top)) = config.check() else { return None };
    let top = top.canonicalize().ok()?;
    let device = |path: &Path| path.metadata().ok().map(|metadata| metadata.dev());
    let own = device(&top);
    Some(top.ancestors().take_while(|path| device(path) == own).last()?.display().to_string())
}

/// Opens a folder that has held the backup on the file system at `mount`. It is never created
/// again, because the backup would then go to the disk below a missing mount.
pub(crate) fn reopen_folder(config: &BackupStoreConfig, mount: &str) -> Result<Remote, OpenError> {
    let store = crate::open(config).map_err(|error| {
        OpenError::Unavailable(format!(
            "{error}. If the folder was deleted on purpose, create it again to begin a new backup"
        ))
    })?;
    let is_unmounted = |now: String| now != mount && Path::new(mount).starts_with(now);
    if let Ok(BackupLocation::Folder(top)) = config.check()
        && !is_backup_folder(&top)
        && mount_point(config).is_some_and(is_unmounted)
    {
        return Err(OpenError::Unavailable(format!(
            "the backup folder {} is empty, and no file system is mounted at {mount} any more. \
             Mount it, or create the subfolder timeline-1 to begin a new backup on this disk",
            top.display()
        )));
    }
    Ok(store)
}
