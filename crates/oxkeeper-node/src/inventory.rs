//! Lists the data files, so that a running server notices if they are deleted.
//!
//! A server can append to a deleted log for days, and its tree then exists only in memory.
//! Source: `docs/spec/storage-formats.md` 10.14.

use std::io::ErrorKind;

use oxkeeper_proto::Zxid;
use oxkeeper_storage::acknowledged::ACKNOWLEDGED;
use oxkeeper_storage::epochs::{ACCEPTED, CURRENT};
use oxkeeper_storage::identity::ENSEMBLE;
use oxkeeper_storage::log_reader::{files_from, log_files};
use oxkeeper_storage::snapshot_reader::snapshot_files;
use oxkeeper_storage::{Dir, Disk, DiskError};

/// The small files whose loss makes a server forget a promise.
const SMALL_FILES: [(Dir, &str); 4] = [
    (Dir::Logs, ACKNOWLEDGED),
    (Dir::Snapshots, ACCEPTED),
    (Dir::Snapshots, CURRENT),
    (Dir::Snapshots, ENSEMBLE),
];

/// Whether the next start of a server would find its data.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum FileState {
    /// No file is known to be missing.
    #[default]
    Intact,
    /// Files were deleted, and the server is saving its data again.
    Deleted,
    /// A `version-2` directory does not exist.
    MissingDirectory,
    /// The server may not write a directory, or may not read one of its files.
    NoAccess,
}

/// The files that a start would need, as far as they exist.
#[derive(Clone, Debug, Default)]
pub struct Inventory {
    /// The directories that are missing or not writable, with the error.
    pub(crate) unusable: Vec<(Dir, DiskError)>,
    /// The error of a file that this user may not read.
    pub(crate) unreadable: Option<DiskError>,
    pub(crate) snapshot: Option<Zxid>,
    /// The first zxids of the logs from that snapshot on, ascending.
    pub(crate) logs: Vec<Zxid>,
    pub(crate) small_files: Vec<&'static str>,
}

impl Inventory {
    /// Lists the directories. It can run in parallel with the disk queue. Returns `None` after an
    /// error that says nothing about the files, such as a lack of descriptors.
    pub fn take<D: Disk>(disk: &D) -> Option<Inventory> {
        let mut inventory = Inventory::default();
        for dir in [Dir::Snapshots, Dir::Logs] {
            inventory.unusable.extend(disk.check_access(dir).err().map(|error| (dir, error)));
        }
        if !inventory.unusable.is_empty() {
            return Some(inventory);
        }
        let snapshot = snapshot_files(disk).ok()?.into_iter().next();
        let from = snapshot.as_ref().map_or(Zxid::ZERO, |(zxid, _)| Zxid(zxid.0.saturating_add(1)));
        let logs = files_from(log_files(disk).ok()?, from);
        if let Some((zxid, name)) = snapshot
            && inventory.has(disk, Dir::Snapshots, &name)?
        {
            inventory.snapshot = Some(zxid);
        }
        for (first, name) in logs {
            if inventory.has(disk, Dir::Logs, &name)? {
                inventory.logs.push(first);
            }
        }
        for (dir, name) in SMALL_FILES {
            if inventory.has(disk, dir, name)? {
                inventory.small_files.push(name);
            }
        }
        Some(inventory)
    }

    /// Whether a file exists. Notes if it cannot be read.
    fn has<D: Disk>(&mut self, disk: &D, dir: Dir, name: &str) -> Option<bool> {
        match disk.open(dir, name) {
            Ok(_) => Some(true),
            Err(error) if error.is_not_found() => Some(false),
            Err(error) if error.source.kind() == ErrorKind::PermissionDenied => {
                self.unreadable = Some(error);
                Some(true)
            }
            Err(_) => None,
        }
    }
}
