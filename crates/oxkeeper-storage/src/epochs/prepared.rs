//! Epoch files that are written before the election that needs them.
//!
//! Saving an epoch takes two fsyncs: one of the new file, and one of the directory after the
//! rename. The next epoch is almost always the present one plus one, so its files are written and
//! synced in advance, as `tmp-<name>.<epoch>`. A prepared
//! file gets that name only once its content is durable, and never changes afterwards. No server
//! reads it as an epoch file, and startup removes it. Source: `docs/spec/storage-formats.md` 10.1.

use oxkeeper_proto::Epoch;

use super::{ACCEPTED, CURRENT, CURRENT_TMP, EpochFiles, LIMIT, text};
use crate::disk::{Dir, Disk, DiskError, DiskFile, ignore_missing, read_small};
use crate::error::StorageError;
use crate::names::TEMPORARY;

/// Name of a prepared file until its content is durable.
const UNSYNCED: &str = "tmp-next-epoch";
/// With less free space than this, nothing is prepared.
const MIN_FREE_BYTES: u64 = 64 << 10;

fn prepared_name(name: &str, epoch: Epoch) -> String {
    format!("{TEMPORARY}{name}.{epoch}")
}

/// Renames the file that was prepared for `epoch` to `name`. The caller must sync the directory.
/// Returns false, and changes nothing, if that file is missing or damaged.
pub(super) fn install<D: Disk>(disk: &D, name: &str, epoch: Epoch) -> Result<bool, DiskError> {
    let prepared = prepared_name(name, epoch);
    if !read_small(disk, Dir::Snapshots, &prepared, LIMIT).is_ok_and(|it| it == text(epoch)) {
        return Ok(false);
    }
    match disk.rename(Dir::Snapshots, &prepared, name) {
        Err(error) if error.is_not_found() => Ok(false),
        renamed => renamed.map(|()| true),
    }
}

/// Writes the next epoch's files in advance, in parallel with the log thread. A directory must have
/// only one preparer.
#[derive(Debug)]
pub struct EpochPreparer<D: Disk> {
    files: EpochFiles<D>,
    /// The epoch for which files were prepared last.
    prepared: Option<Epoch>,
}

impl<D: Disk> EpochPreparer<D> {
    /// Creates a preparer for `disk`, without any I/O.
    pub fn new(disk: D) -> Self {
        EpochPreparer { files: EpochFiles::new(disk), prepared: None }
    }

    /// Writes the files of the next epoch unless they exist. Call this about once a second. Does
    /// nothing if acceptedEpoch and currentEpoch are missing or differ.
    ///
    /// # Errors
    ///
    /// A failed write or sync, after which the server must stop.
    pub fn prepare(&mut self) -> Result<(), StorageError> {
        let Some(next) = self.next_epoch() else { return Ok(()) };
        let earlier = self.prepared.replace(next).filter(|earlier| *earlier != next);
        for name in [ACCEPTED, CURRENT, CURRENT_TMP] {
            if let Some(earlier) = earlier {
                // If epoch `earlier` was skipped, its file is left. Startup retries the removal.
                let _ = self.files.disk.remove(Dir::Snapshots, &prepared_name(name, earlier));
            }
            // The temporary file may vanish: the log thread removes it when reloading the history.
            ignore_missing(self.write(&prepared_name(name, next), next))?;
        }
        Ok(())
    }

    fn next_epoch(&self) -> Option<Epoch> {
        let (current, accepted) =
            (self.files.read(CURRENT).ok()??, self.files.read(ACCEPTED).ok()??);
        current.checked_add(1).filter(|_| current == accepted)
    }

    fn write(&self, name: &str, epoch: Epoch) -> Result<(), DiskError> {
        let disk = &self.files.disk;
        if !disk.open(Dir::Snapshots, name).is_err_and(|error| error.is_not_found()) {
            return Ok(());
        }
        if disk.space(Dir::Snapshots).is_some_and(|space| space.free < MIN_FREE_BYTES) {
            return Ok(());
        }
        // Ignore a failure to create the file, such as a lack of descriptors or permissions.
        // Nothing was written, and an election also works without the prepared file.
        let Ok(file) = disk.create(Dir::Snapshots, UNSYNCED) else { return Ok(()) };
        file.write_at(&text(epoch), 0)?;
        file.sync()?;
        disk.rename(Dir::Snapshots, UNSYNCED, name)
    }
}
