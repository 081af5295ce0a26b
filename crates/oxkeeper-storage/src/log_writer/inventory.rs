//! Lets a running server notice that its files were deleted, moved or replaced.
//!
//! A server can append to a deleted log for days, and its tree then exists only in memory. The
//! check saves no data, because an accident looks like the first half of a restore. Source:
//! `docs/spec/storage-formats.md` 10.14.

use std::io::ErrorKind;

use oxkeeper_proto::{Epoch, Zxid};

use super::TxnLog;
use crate::acknowledged::{ACKNOWLEDGED, Found, Watermark};
use crate::disk::{Dir, Disk, DiskError, Link};
use crate::epochs::{ACCEPTED, CURRENT, current_epoch};
use crate::error::StorageError;
use crate::identity::ENSEMBLE;
use crate::log_reader::{files_from, log_files};
use crate::pairing::LogDirectory;
use crate::snapshot_reader::snapshot_files;
use crate::verdict::{End, Evidence, Verdict};

/// Whether the next start of a server would find its data.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum FileState {
    /// No file is known to be missing.
    #[default]
    Intact,
    /// Files were deleted.
    Deleted,
    /// Other files have taken the place of the server's, as after a move to another disk, a restore
    /// or a late mount.
    Replaced,
    /// A `version-2` directory does not exist.
    MissingDirectory,
    /// The server may not write a directory, or may not read one of its files.
    NoAccess,
}

/// The files that a start would need, as far as they exist.
#[derive(Clone, Debug, Default)]
pub struct Inventory {
    /// The directories that are missing or not writable, with the error.
    unusable: Vec<(Dir, DiskError)>,
    /// The error of a file that this user may not read.
    unreadable: Option<DiskError>,
    snapshot: Option<Zxid>,
    /// The first zxids of the logs from that snapshot on, ascending.
    logs: Vec<Zxid>,
    has_epoch_files: bool,
    has_identity: bool,
    current_epoch: Option<Epoch>,
}

impl Inventory {
    /// Lists the directories. It can run in parallel with the log. Returns `None` after an error
    /// that says nothing about the files, such as a lack of descriptors.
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
        // The log knows whether this file is its own, but not whether a start could read it.
        inventory.has(disk, Dir::Logs, ACKNOWLEDGED)?;
        inventory.add_small_files(disk)?;
        Some(inventory)
    }

    /// Looks for the small files whose loss makes a server forget a promise.
    pub(super) fn add_small_files<D: Disk>(&mut self, disk: &D) -> Option<()> {
        self.has_epoch_files =
            self.has(disk, Dir::Snapshots, ACCEPTED)? && self.has(disk, Dir::Snapshots, CURRENT)?;
        self.has_identity = self.has(disk, Dir::Snapshots, ENSEMBLE)?;
        self.current_epoch = current_epoch(disk).ok().flatten();
        Some(())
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

impl<D: Disk> TxnLog<D> {
    /// Compares a recent `inventory` with the files that this server has written. Call it every few
    /// seconds. Logs and returns the state if it has changed.
    pub fn check_files(
        &mut self,
        inventory: &Inventory,
    ) -> Result<Option<FileState>, StorageError> {
        if [self.judge(inventory), self.files.state] == [FileState::Intact; 2] {
            return Ok(None);
        }
        self.follow_moved_watermark()?;
        // The log may have changed the files since the inventory was taken.
        let Some(inventory) = Inventory::take(&self.disk) else { return Ok(None) };
        self.files.unusable = inventory.unusable.iter().map(|(dir, _)| *dir).collect();
        let state = self.judge(&inventory);
        let is_news = std::mem::replace(&mut self.files.state, state) != state;
        Ok(is_news.then_some(state).inspect(|_| log_state(state, &inventory)))
    }

    /// The result of the last [`TxnLog::check_files`].
    pub fn file_state(&self) -> FileState {
        self.files.state
    }

    /// Lists the directories, and returns whether they have every transaction of this server.
    pub fn has_whole_history(&self) -> bool {
        Inventory::take(&self.disk).is_some_and(|it| it.unusable.is_empty() && self.is_whole(&it))
    }

    fn judge(&self, inventory: &Inventory) -> FileState {
        if inventory.unusable.iter().any(|(_, error)| error.is_not_found()) {
            FileState::MissingDirectory
        } else if !inventory.unusable.is_empty() {
            FileState::NoAccess
        } else if self.has_replaced_file()
            || self.has_foreign_files(inventory)
            || self.has_other_epoch(inventory)
        {
            FileState::Replaced
        } else if self.watermark_link() == Link::Missing
            || !self.has_own_small_files(inventory)
            || !self.is_whole(inventory)
        {
            FileState::Deleted
        } else if inventory.unreadable.is_some() {
            FileState::NoAccess
        } else {
            FileState::Intact
        }
    }

    /// Whether the newest snapshot or log comes from another program. An older one only counts if
    /// the watermark is gone too: a clean-up deletes the oldest files first, but a restore does
    /// not.
    pub(super) fn has_foreign_files(&self, inventory: &Inventory) -> bool {
        let own_log = self.previous_zxids.newest().max(self.unlisted.last().map(|it| it.0));
        let is_other = |found: Option<Zxid>, own| found.is_some() && found != own;
        let differs = is_other(inventory.snapshot, self.files.snapshot)
            || is_other(inventory.logs.last().copied(), own_log);
        self.files.snapshot < inventory.snapshot
            || differs && self.watermark_link() == Link::Missing
    }

    fn has_other_epoch(&self, inventory: &Inventory) -> bool {
        let both = self.files.epochs.zip(inventory.current_epoch);
        both.is_some_and(|(own, found)| own.current != found)
    }

    pub(super) fn has_own_small_files(&self, inventory: &Inventory) -> bool {
        (self.files.epochs.is_none() || inventory.has_epoch_files)
            && (self.files.identity.is_none() || inventory.has_identity)
            && !self.has_other_epoch(inventory)
    }

    /// Whether a start would find every transaction, including those that are logged next.
    fn is_whole(&self, inventory: &Inventory) -> bool {
        let has_logs = |snapshot| {
            self.previous_zxids.is_complete(snapshot, self.synced, &self.unlisted, &inventory.logs)
        };
        let last = match inventory.snapshot {
            Some(snapshot) if has_logs(snapshot) => self.synced.max(snapshot),
            snapshot => snapshot.unwrap_or_default(),
        };
        // The server knows better than its small files how far its history reaches.
        let watermark = Found::Intact(Watermark::new(self.synced, 0));
        let evidence = Evidence { watermark, current_epoch: 0, logs: LogDirectory::Unpaired };
        let end = End { has_snapshot: inventory.snapshot.is_some(), last, stranded: None };
        let is_lost = match evidence.verdict(end) {
            Verdict::Lost { .. } => true,
            // A tree without transactions can still have znodes, from its snapshot.
            Verdict::New => self.files.snapshot.is_some(),
            Verdict::Complete => false,
        };
        !is_lost && self.log_link() == Link::Same
    }
}

fn log_state(state: FileState, inventory: &Inventory) {
    const RUNBOOK: &str = "See \"Data files are missing\" in the manual";
    const CHOICE: &str = "It keeps serving from memory, but writes are refused while no quorum has \
                          an intact open log. If you are restoring files or have mounted \
                          a volume late, restart the server when the files are in place. \
                          Otherwise run `oxkeeper save` on this host before the next restart";
    let error =
        inventory.unusable.first().map(|(_, error)| error).or(inventory.unreadable.as_ref());
    match (state, error) {
        (FileState::Deleted, _) => tracing::error!(
            "Data files of this server were deleted while it was running. {CHOICE}. {RUNBOOK}"
        ),
        (FileState::Replaced, _) => tracing::error!(
            "Data files of this server were moved or replaced while it was running. {CHOICE}. \
             {RUNBOOK}"
        ),
        (_, Some(error)) => tracing::error!(
            "This server would not find its data after a restart: {error}. It keeps serving from \
             memory. {RUNBOOK}"
        ),
        (_, None) => tracing::info!("The data files of this server are complete again"),
    }
}
