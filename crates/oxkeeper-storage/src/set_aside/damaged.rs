//! Sets aside all files of a directory that cannot be loaded. It reads no log and no snapshot.

use oxkeeper_proto::{Epoch, Zxid};

use super::note::Note;
use super::{Cause, Entry, Evidence, Unfinished, files_to_keep, list, name_of, remove_incomplete};
use crate::HistoryRelation;
use crate::acknowledged::{self, ACKNOWLEDGED, Found};
use crate::continuity::SEAMS;
use crate::disk::{Dir, Disk, DiskFile, ignore_missing};
use crate::epochs::{ACCEPTED, CURRENT};
use crate::error::StorageError;
use crate::identity::ENSEMBLE;
use crate::names::{self, dir_of};

/// The files that such an entry keeps in addition to the logs and snapshots.
pub(super) const SMALL_FILES: [(Dir, &str); 5] = [
    (Dir::Snapshots, ACCEPTED),
    (Dir::Snapshots, CURRENT),
    (Dir::Snapshots, ENSEMBLE),
    (Dir::Logs, ACKNOWLEDGED),
    (Dir::Logs, SEAMS),
];

/// The files of a damaged directory, linked under the names of an entry.
pub(crate) struct Kept(Option<Unfinished>);

impl Kept {
    /// Durably completes the entry. Until then, [`remove_incomplete`] takes it back.
    pub fn complete<D: Disk>(self, disk: &D) -> Result<(), StorageError> {
        self.0.map_or(Ok(()), |entry| entry.complete(disk).map(drop))
    }
}

/// Begins an entry for the files that the snapshot of a leader in `epoch` is about to replace.
pub(crate) fn begin<D: Disk>(disk: &D, epoch: Epoch) -> Result<Kept, StorageError> {
    remove_incomplete(disk)?;
    let files = files_to_keep(disk, true)?;
    // A crash may have interrupted the replacement after the entry was complete.
    if list(disk)?.last().is_some_and(|entry| has_all(disk, entry, &files)) {
        return Ok(Kept(None));
    }
    let acknowledged = match acknowledged::read(disk)? {
        Found::Intact(watermark) => Some(watermark.zxid),
        Found::Missing | Found::Damaged => None,
    };
    let named = files.iter().filter_map(|(it, _)| names::snapshot_zxid(it).or(names::log_zxid(it)));
    let note = Note {
        cause: Cause::Snap,
        zxid: Zxid::new(epoch, 0),
        relation: HistoryRelation::Unknown,
        evidence: Some(Evidence::Damaged),
        last: named.chain(acknowledged).max().unwrap_or_default(),
        fingerprint: 0,
        time_ms: disk.now_ms(),
        files,
    };
    let entry = Unfinished::link(disk, note)?;
    for (dir, name) in SMALL_FILES {
        ignore_missing(disk.link(dir, name, &name_of(entry.number, name)))?;
    }
    Ok(Kept(Some(entry)))
}

/// Whether `entry` is one of damaged files, and has a hard link to each of `files`.
fn has_all<D: Disk>(disk: &D, entry: &Entry, files: &[(String, u64)]) -> bool {
    let is_linked = |name: &str| {
        let id = |file: &str| disk.open(dir_of(name), file).ok()?.id();
        id(name).is_some_and(|live| id(&name_of(entry.number, name)) == Some(live))
    };
    entry.evidence == Some(Evidence::Damaged) && files.iter().all(|(name, _)| is_linked(name))
}
