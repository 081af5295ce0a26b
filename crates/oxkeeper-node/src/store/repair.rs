//! Saves a running server's data again after its files were deleted.
//!
//! A missing directory is never created: its volume may be unmounted, and new files would then hide
//! that. The server goes on with its open log until the directory is back.

use oxkeeper_proto::identity::Identity;
use oxkeeper_proto::{Epochs, Zxid};
use oxkeeper_storage::acknowledged::ACKNOWLEDGED;
use oxkeeper_storage::epochs::{ACCEPTED, CURRENT};
use oxkeeper_storage::identity::{self, ENSEMBLE, Stored};
use oxkeeper_storage::{Dir, Disk, StorageError};

use super::{Done, Store};
use crate::inventory::{FileState, Inventory};

const RUNBOOK: &str = "See \"Data files are missing\" in the manual";

/// The contents of the small files, and the result of the last check.
#[derive(Debug, Default)]
pub(super) struct Files {
    pub epochs: Option<Epochs>,
    pub identity: Option<Identity>,
    state: FileState,
    is_data_dir_unusable: bool,
    /// Only a snapshot from this zxid on counts. A directory that has come back may be an old copy.
    snapshot_from: Option<Zxid>,
}

impl Files {
    pub fn can_take_snapshots(&self) -> bool {
        !self.is_data_dir_unusable
    }

    fn lacks_small_file(&self, inventory: &Inventory) -> bool {
        let has_epochs = self.epochs.is_some();
        let expected = [
            (ACKNOWLEDGED, true),
            (ACCEPTED, has_epochs),
            (CURRENT, has_epochs),
            (ENSEMBLE, self.identity.is_some()),
        ];
        expected.iter().any(|(name, exists)| *exists && !inventory.small_files.contains(name))
    }
}

impl<D: Disk> Store<D> {
    /// Takes note of the small files that the start has found or written.
    pub(crate) fn remember_small_files(&mut self, epochs: Option<Epochs>) {
        self.files.epochs = epochs;
        if let Ok(Stored::Identity(identity)) = identity::read(&self.disk) {
            self.files.identity = Some(identity);
        }
    }

    /// Compares a recent `inventory` with the files that this server has written, and writes deleted
    /// ones again. Call it every few seconds, between two batches.
    pub fn check_files(
        &mut self,
        inventory: &Inventory,
        done: &mut impl FnMut(Done<D>),
    ) -> Result<(), StorageError> {
        if self.replacing || [self.judge(inventory), self.files.state] == [FileState::Intact; 2] {
            return Ok(());
        }
        // This queue may have changed the files since the inventory was taken.
        let Some(inventory) = Inventory::take(&self.disk) else { return Ok(()) };
        let is_unusable = |dir| inventory.unusable.iter().any(|(unusable, _)| *unusable == dir);
        self.files.is_data_dir_unusable = is_unusable(Dir::Snapshots);
        self.log.keep_file_open(is_unusable(Dir::Logs));
        if self.files.state == FileState::MissingDirectory && inventory.unusable.is_empty() {
            self.files.snapshot_from = Some(self.log.synced());
            self.restore_small_files(&inventory)?;
        }
        let state = self.judge(&inventory);
        let is_news = std::mem::replace(&mut self.files.state, state) != state;
        if is_news {
            log_state(state, &inventory);
            done(Done::Files(state));
        }
        if state == FileState::Intact {
            self.files.snapshot_from = None;
        }
        if state != FileState::Deleted {
            return Ok(());
        }
        self.restore_small_files(&inventory)?;
        // The snapshot may lack transactions that were logged but not applied. Then another follows.
        if !self.has_history(&inventory) && self.space.running.is_none() && !self.reloaded {
            self.restart_interval();
            self.begin_snapshot(done)?;
        }
        Ok(())
    }

    /// Returns `zxid` if a load would not reach it, because history files were deleted.
    pub(super) fn lost_by_deletion(&self, zxid: Zxid) -> Option<Zxid> {
        (!self.has_history(&Inventory::take(&self.disk)?)).then_some(zxid)
    }

    fn judge(&self, inventory: &Inventory) -> FileState {
        if inventory.unusable.iter().any(|(_, error)| error.is_not_found()) {
            FileState::MissingDirectory
        } else if !inventory.unusable.is_empty() {
            FileState::NoAccess
        } else if self.files.lacks_small_file(inventory) || !self.has_history(inventory) {
            FileState::Deleted
        } else if inventory.unreadable.is_some() {
            FileState::NoAccess
        } else {
            FileState::Intact
        }
    }

    fn has_history(&self, inventory: &Inventory) -> bool {
        match inventory.snapshot {
            Some(snapshot) if Some(snapshot) < self.files.snapshot_from => false,
            Some(snapshot) => self.log.has_logs_after(snapshot, &inventory.logs),
            None => self.log.synced() <= Zxid::ZERO,
        }
    }

    /// The watermark comes first. With its epochs but without it, a restarted member would take an
    /// empty history for the one that it has acknowledged.
    fn restore_small_files(&mut self, inventory: &Inventory) -> Result<(), StorageError> {
        self.log.restore_files()?;
        if !self.files.lacks_small_file(inventory) {
            return Ok(());
        }
        if let Some(identity) = &self.files.identity {
            identity::save(&self.disk, identity)?;
        }
        let Some(epochs) = self.files.epochs else { return Ok(()) };
        self.epochs.restore(epochs)?;
        // During a synchronization, the history can be ahead of currentEpoch.
        let last = self.log.appended().max(inventory.snapshot.unwrap_or(Zxid::ZERO));
        self.epochs.cover(last.epoch())
    }
}

fn log_state(state: FileState, inventory: &Inventory) {
    let error =
        inventory.unusable.first().map(|(_, error)| error).or(inventory.unreadable.as_ref());
    match (state, error) {
        (FileState::Deleted, _) => tracing::error!(
            "Data files of this server were deleted while it was running. It is saving its data \
             again, and must not be restarted until then. {RUNBOOK}"
        ),
        (_, Some(error)) => tracing::error!(
            "This server would not find its data after a restart: {error}. It keeps serving from \
             memory. {RUNBOOK}"
        ),
        (_, None) => tracing::info!("The data files of this server are complete again"),
    }
}
