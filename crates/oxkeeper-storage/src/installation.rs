//! Replaces the whole history with a leader's snapshot, atomically with respect to crashes.
//!
//! ```text
//! adopting:  epoch <currentEpoch>
//!            <name of the snapshot> <length> <checksum of its end>
//!            <name of a log or snapshot to remove>*
//! ```
//!
//! The marker file `adopting` is durable before the snapshot gets its final name, and is removed
//! last. A startup that finds the marker finishes removing the old files. Startup keeps the old
//! files and just removes the marker if the snapshot is missing or damaged, or if another program
//! has used the directory in the meantime. Source: `docs/spec/storage-formats.md` 10.6.

use std::collections::BTreeSet;

use oxkeeper_proto::Zxid;

use crate::continuity::SEAMS;
use crate::disk::{Dir, Disk, DiskError, ignore_missing};
use crate::epochs::current_epoch;
use crate::error::StorageError;
use crate::log_reader::log_files;
use crate::names;
use crate::snapshot_reader::snapshot_files;
use crate::snapshot_writer::{CompleteSnapshot, Fingerprint};
use crate::text_file::{self, Content};

/// Name of the marker file, in the snapshot directory.
pub const ADOPTING: &str = "adopting";
const TITLE: &str = "oxkeeper adoption 1";

/// A snapshot installation in progress.
#[derive(Clone, Debug)]
pub(crate) struct Installation {
    /// Name of the new snapshot.
    pub snapshot: String,
    /// Zxid of the new snapshot.
    pub zxid: Zxid,
    /// The files to remove, in order.
    obsolete: Vec<String>,
}

impl Installation {
    /// Durably writes the marker file. Next, publish `snapshot` and call [`Installation::finish`].
    pub fn begin<D: Disk>(disk: &D, snapshot: &CompleteSnapshot<D>) -> Result<Self, StorageError> {
        let (name, zxid) = (snapshot.name(), snapshot.zxid());
        let obsolete = obsolete_files(disk, &name, zxid)?;
        let mut lines = vec![
            format!("epoch {}", current_epoch(disk)?.unwrap_or(0)),
            format!("{name} {}", snapshot.fingerprint()?.as_str()),
        ];
        lines.extend(obsolete.iter().cloned());
        text_file::write(disk, Dir::Snapshots, ADOPTING, TITLE, &lines)?;
        disk.sync_dir(Dir::Snapshots)?;
        Ok(Installation { snapshot: name, zxid, obsolete })
    }

    /// Removes the old logs and snapshots, then the marker file. The caller must have published the
    /// new snapshot, and set the durable watermark to the snapshot's zxid.
    pub fn finish<D: Disk>(&self, disk: &D) -> Result<(), StorageError> {
        // After a crash, the snapshot's name may be visible but not yet durable.
        disk.sync_dir(Dir::Snapshots)?;
        let mut order_matters = true;
        let mut unsynced = BTreeSet::new();
        for name in &self.obsolete {
            let dir = names::dir_of(name);
            // A purge may have removed the file already.
            ignore_missing(disk.remove(dir, name))?;
            if order_matters {
                disk.sync_dir(dir)?;
            } else {
                unsynced.insert(dir);
            }
            // After the first log that begins at or before the snapshot, removal order is
            // irrelevant: older files are never replayed. They may be thousands, so sync only once.
            order_matters &= names::log_zxid(name).is_none_or(|first| self.zxid < first);
        }
        unsynced.into_iter().try_for_each(|dir| disk.sync_dir(dir))?;
        ignore_missing(disk.remove(Dir::Logs, SEAMS))?;
        disk.sync_dir(Dir::Logs)?;
        remove_marker(disk)?;
        Ok(())
    }

    /// Returns the installation that a crash interrupted, if its snapshot was published and nothing
    /// has been written since. Changes no file.
    pub fn interrupted<D: Disk>(disk: &D) -> Result<Option<Self>, StorageError> {
        match text_file::read(disk, Dir::Snapshots, ADOPTING, TITLE)? {
            Content::Missing | Content::Damaged => Ok(None),
            Content::Lines(lines) => Self::confirmed(disk, &lines),
        }
    }

    fn confirmed<D: Disk>(disk: &D, lines: &[String]) -> Result<Option<Self>, StorageError> {
        let [epoch, installed, obsolete @ ..] = lines else { return Ok(None) };
        let Some((snapshot, fingerprint)) = installed.split_once(' ') else { return Ok(None) };
        let Some(zxid) = names::snapshot_zxid(snapshot) else { return Ok(None) };
        // If the epoch has changed, a new log may have reused a name in `obsolete`.
        if *epoch != format!("epoch {}", current_epoch(disk)?.unwrap_or(0)) {
            return Ok(None);
        }
        match disk.open(Dir::Snapshots, snapshot).and_then(|file| Fingerprint::of(&file)) {
            Ok(found) if found.as_str() == fingerprint => {}
            Err(error) if !error.is_not_found() => return Err(error.into()),
            _ => return Ok(None),
        }
        let present = obsolete_files(disk, snapshot, zxid)?;
        let obsolete: BTreeSet<&String> = obsolete.iter().collect();
        let known = present.iter().all(|name| obsolete.contains(name));
        let snapshot = snapshot.to_owned();
        Ok(known.then_some(Installation { snapshot, zxid, obsolete: present }))
    }
}

/// Durably removes the marker file `adopting`.
fn remove_marker<D: Disk>(disk: &D) -> Result<(), DiskError> {
    ignore_missing(disk.remove(Dir::Snapshots, ADOPTING))?;
    disk.sync_dir(Dir::Snapshots)
}

/// Lists all snapshots and logs except `kept` in removal order: newer snapshots, logs from newest
/// to oldest, then older snapshots. The order makes a crash safe even for Apache ZooKeeper, which
/// ignores the marker file: `kept` becomes the newest snapshot before any log is removed, and the
/// log after `kept` never has a gap.
fn obsolete_files<D: Disk>(disk: &D, kept: &str, zxid: Zxid) -> Result<Vec<String>, StorageError> {
    let mut snapshots = snapshot_files(disk)?;
    snapshots.retain(|(_, name)| name != kept);
    let older = snapshots.iter().position(|(at, _)| *at < zxid).unwrap_or(snapshots.len());
    let older = snapshots.split_off(older);
    let newest_logs_first = log_files(disk)?.into_iter().rev();
    let all = snapshots.into_iter().chain(newest_logs_first).chain(older);
    Ok(all.map(|(_, name)| name).collect())
}
