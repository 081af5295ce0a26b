//! Recognizes the damage that a leader can repair, and replaces the damaged files by its snapshot.
//!
//! A directory is *damaged* if the contents of its files, or the lack of one, stop a load. An error
//! of the disk, an exceeded limit and a newer format are no damage: the files may be intact.
//! Source: `docs/spec/storage-formats.md` 7.3.

use oxkeeper_proto::identity::Identity;
use oxkeeper_proto::{Epoch, Epochs};

use crate::acknowledged::{self, ACKNOWLEDGED, Found, WatermarkWriter};
use crate::continuity::SEAMS;
use crate::disk::{Dir, Disk, ignore_missing, is_disk_full, read_small, sync_both};
use crate::epochs::{EpochFiles, current_epoch};
use crate::error::{LogProblem, SnapshotProblem, StorageError};
use crate::installation::ADOPTING;
use crate::load::remove_temporary;
use crate::log_reader::log_files;
use crate::snapshot_reader::{Discard, looks_valid, read_snapshot, snapshot_files};
use crate::snapshot_writer::CompleteSnapshot;
use crate::{MAX_RECORD_BYTES, identity, log_file, names, pairing, set_aside, snapshot_writer};

/// The length of the magic number and the version at the start of a log or snapshot.
const MAGIC_AND_VERSION: usize = 8;
/// The value of [`Damage::file`] if no snapshot is valid.
const ALL_SNAPSHOTS: &str = "snapshot.*";

/// The reason why a directory cannot be loaded, and what is still known about it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Damage {
    /// The name of the file at which the load has stopped, or `snapshot.*` if no snapshot is valid.
    pub file: String,
    /// The problem and its position, for the log. It may name a znode.
    pub description: String,
    /// The highest epochs that the intact files show. The true ones may be higher.
    pub epochs: Epochs,
    /// Whether `epochs.accepted` is the true acceptedEpoch.
    pub has_accepted_epoch: bool,
    /// Whether there are logs, and all of them begin in epoch 0, as those of a standalone server do.
    pub has_standalone_logs: bool,
}

impl Damage {
    /// Returns `None` unless `error`, which has stopped a load of `disk`, shows damage. Fails if
    /// a later release may have written the files.
    pub(crate) fn of<D: Disk>(
        disk: &D,
        error: &StorageError,
    ) -> Result<Option<Damage>, StorageError> {
        let Some((file, description)) = describe(error) else { return Ok(None) };
        if let Some(file) = file_in_newer_format(disk)? {
            return Err(StorageError::NewerFormat { file });
        }
        let watermark = match acknowledged::read(disk)? {
            Found::Intact(watermark) => watermark.epoch,
            Found::Missing | Found::Damaged => 0,
        };
        let current = current_epoch(disk)?.unwrap_or(0).max(watermark);
        let accepted = EpochFiles::new(disk.clone()).accepted()?;
        let newest_log = log_files(disk)?.pop();
        Ok(Some(Damage {
            file: file.rsplit('/').next().unwrap_or_default().to_owned(),
            description,
            epochs: Epochs { accepted: accepted.unwrap_or(0).max(current), current },
            // If an epoch file contradicts another file, either of the two may be wrong.
            has_accepted_epoch: accepted.is_some() && !matches!(error, StorageError::Epoch { .. }),
            has_standalone_logs: newest_log.is_some_and(|(first, _)| first.epoch() == 0),
        }))
    }
}

/// Returns the file and a description without advice, if `error` is a kind of damage.
fn describe(error: &StorageError) -> Option<(&str, String)> {
    use LogProblem::{Checksum, Length, Magic, ShortHeader};
    Some(match error {
        // With any other problem, the record matches its checksum.
        StorageError::Log {
            file,
            offset,
            problem: problem @ (ShortHeader { .. } | Magic { .. } | Length { .. } | Checksum { .. }),
        } => (file, format!("{file}, byte {offset}: {problem}")),
        StorageError::Hole { file, offset, found, previous, evidence } => {
            (file, format!("{file}, byte {offset}: {}", evidence.describe(*previous, *found)))
        }
        StorageError::Unbridged { snapshot, why, reached, .. } => {
            (snapshot, format!("{why}. The logs can replace that snapshot only up to {reached}"))
        }
        StorageError::AllSnapshotsBad { problems, .. } => {
            (ALL_SNAPSHOTS, format!("no snapshot is valid. The newest one: {}", problems.first()?))
        }
        StorageError::NoSnapshot { directory, log } => (
            ALL_SNAPSHOTS,
            format!(
                "{directory} has no valid snapshot, but {log} has transactions. Only a directory \
                 of ZooKeeper 3.4 that never had one needs snapshot.trust.empty=true instead"
            ),
        ),
        StorageError::Epoch { file, problem } => (file, format!("{file}: {problem}")),
        _ => return None,
    })
}

/// Returns the path of the newest log or snapshot if it has a later version, or unknown sections.
fn file_in_newer_format<D: Disk>(disk: &D) -> Result<Option<String>, StorageError> {
    let is_newer = |found: &[u8], known: &[u8]| {
        found.starts_with(&known[..4]) && &known[..MAGIC_AND_VERSION] < found
    };
    if let Some((_, name)) = log_files(disk)?.last()
        && is_newer(&read_small(disk, Dir::Logs, name, MAGIC_AND_VERSION)?, &log_file::HEADER)
    {
        return Ok(Some(disk.path(Dir::Logs, name)));
    }
    let Some((_, name)) = snapshot_files(disk)?.into_iter().next() else { return Ok(None) };
    let is_unknown = match read_snapshot(disk, &name, &mut Discard, MAX_RECORD_BYTES) {
        Err(StorageError::Snapshot { problem, .. }) => match problem {
            SnapshotProblem::Header { magic, version } => {
                let found = [magic.to_be_bytes(), version.to_be_bytes()].concat();
                is_newer(&found, &snapshot_writer::HEADER)
            }
            // Every section ends with a marker. Bytes without one are no section.
            SnapshotProblem::Sections { .. } => looks_valid(disk, &name)?,
            _ => false,
        },
        read => read.map(|_| false)?,
    };
    Ok(is_unknown.then(|| disk.path(Dir::Snapshots, &name)))
}

/// The leader's history that takes the place of a damaged one.
#[derive(Clone, Debug)]
pub struct NewHistory {
    /// The leader's epoch, which becomes acceptedEpoch and currentEpoch.
    pub epoch: Epoch,
    /// The contents of the file `ensemble`, if they change.
    pub identity: Option<Identity>,
}

/// Sets all files of a damaged directory aside, and replaces them by the snapshot that `write`
/// produces. Returns the snapshot's name. No log may be open on `disk`.
///
/// Returns `None`, and leaves the damaged files as they were, if the disk cannot hold both them and
/// the snapshot. `write` reports that with `None` too. After a crash or an error, the directory is
/// either still damaged, or completely replaced.
pub fn replace<D: Disk>(
    disk: &D,
    new: &NewHistory,
    write: impl FnOnce() -> Result<Option<CompleteSnapshot<D>>, StorageError>,
) -> Result<Option<String>, StorageError> {
    remove_temporary(disk)?;
    let kept = match set_aside::damaged::begin(disk, new.epoch) {
        Err(StorageError::Disk(error)) if is_disk_full(&error) && !error.op.starts_with("sync") => {
            None
        }
        kept => Some(kept?),
    };
    let snapshot = if kept.is_some() { write()? } else { None };
    let Some((kept, snapshot)) = kept.zip(snapshot) else {
        set_aside::remove_incomplete(disk)?;
        return Ok(None);
    };
    kept.complete(disk)?;

    let epochs = EpochFiles::new(disk.clone());
    epochs.invalidate_current()?;
    epochs.save_accepted(new.epoch)?;
    remove_history(disk)?;
    let zxid = snapshot.zxid();
    let name = snapshot.publish()?;
    WatermarkWriter::open(disk, zxid, new.epoch)?;
    pairing::pair(disk, None)?;
    if let Some(identity) = &new.identity {
        identity::save(disk, identity)?;
    }
    epochs.write(new.epoch)?;
    Ok(Some(name))
}

/// Durably removes the logs and snapshots, and the small files that describe them.
fn remove_history<D: Disk>(disk: &D) -> Result<(), StorageError> {
    for (_, name) in snapshot_files(disk)?.into_iter().chain(log_files(disk)?) {
        disk.remove(names::dir_of(&name), &name)?;
    }
    for (dir, name) in [(Dir::Logs, ACKNOWLEDGED), (Dir::Logs, SEAMS), (Dir::Snapshots, ADOPTING)] {
        ignore_missing(disk.remove(dir, name))?;
    }
    Ok(sync_both(disk)?)
}
