//! The writes to the other files of an open log's directory: snapshots, epochs and the ensemble id.
//!
//! Another program may delete or replace files at any time. A start that then finds a new snapshot,
//! log or epoch without the watermark would take a short history for complete. So every write that
//! adds such a file begins with [`TxnLog::claim`], which restores the watermark.
//! Source: `docs/spec/storage-formats.md` 10.14.

use oxkeeper_proto::identity::Identity;
use oxkeeper_proto::{Epoch, Epochs, Zxid};

use super::TxnLog;
use super::inventory::{FileState, Inventory};
use crate::acknowledged::{self, ACKNOWLEDGED, Found, WatermarkWriter};
use crate::disk::{Dir, Disk, DiskFile, Link, is_disk_full};
use crate::epochs::EpochFiles;
use crate::error::StorageError;
use crate::identity::{self, Stored};
use crate::log_reader::LogReader;
use crate::names;
use crate::pairing::Pairing;
use crate::snapshot_reader::snapshot_files;
use crate::snapshot_writer::CompleteSnapshot;

/// The files that the server has found or written, apart from its logs.
#[derive(Debug, Default)]
pub(super) struct Files {
    /// The contents of the epoch files. A standalone server has none.
    pub epochs: Option<Epochs>,
    pub identity: Option<Identity>,
    /// The newest snapshot of this server. A newer one comes from another program.
    pub snapshot: Option<Zxid>,
    /// Set after copies have replaced files. Only a snapshot from this zxid on makes up for them.
    pub replaced_until: Option<Zxid>,
    /// True if the volume gives one file several inode numbers, which then prove nothing.
    pub has_unstable_ids: bool,
    /// The result of the last [`TxnLog::check_files`].
    pub state: FileState,
    /// The directories that were missing or not writable at the last check.
    pub unusable: Vec<Dir>,
}

impl<D: Disk> TxnLog<D> {
    /// Takes note of the small files that a member's start has found or written.
    pub fn remember_small_files(&mut self, epochs: Option<Epochs>) {
        self.files.epochs = epochs;
        if let Ok(Stored::Identity(identity)) = identity::read(&self.disk) {
            self.files.identity = Some(identity);
        }
    }

    /// Durably saves acceptedEpoch. A learner calls this before it sends ACKEPOCH. A leader calls
    /// this once a quorum has reported its epochs.
    pub fn save_accepted_epoch(&mut self, epoch: Epoch) -> Result<(), StorageError> {
        self.claim()?;
        self.epoch_files().save_accepted(epoch)?;
        self.files.epochs = self.files.epochs.map(|it| Epochs { accepted: epoch, ..it });
        Ok(())
    }

    /// Durably announces `epoch` before its transactions are logged. After a crash before
    /// [`TxnLog::save_current_epoch`], a start then accepts a log that is ahead of currentEpoch.
    pub fn announce_current_epoch(&mut self, epoch: Epoch) -> Result<(), StorageError> {
        self.claim()?;
        self.epoch_files().announce_current(epoch)
    }

    /// Durably saves currentEpoch. A learner calls this once its history is durable, before it
    /// acknowledges NEWLEADER. A leader calls this once a quorum has sent ACKEPOCH.
    ///
    /// It first syncs the log and resets the watermark, so that no transaction beyond the end of
    /// the log counts as acknowledged.
    pub fn save_current_epoch(&mut self, epoch: Epoch) -> Result<(), StorageError> {
        self.sync()?;
        self.claim()?;
        if self.pairing == Pairing::Lost {
            self.pairing.pair(&self.disk, None).map_err(|error| self.poison(error.into()))?;
        }
        let known = self.watermark.watermark().zxid.min(self.synced);
        let durable = if self.options.force_sync { self.synced } else { known };
        self.watermark.set(durable, epoch).map_err(|error| self.poison(error.into()))?;
        self.epoch_files().write(epoch)?;
        self.files.epochs = self.files.epochs.map(|it| Epochs { current: epoch, ..it });
        // The files may have been deleted during the sync of the watermark.
        self.claim()
    }

    /// Durably saves the file `ensemble`.
    pub fn save_identity(&mut self, identity: Identity) -> Result<(), StorageError> {
        self.claim()?;
        identity::save(&self.disk, &identity)?;
        self.files.identity = Some(identity);
        Ok(())
    }

    /// Whether the server may write a snapshot by itself. It may not if its directory is unusable,
    /// or holds files that another program has put there, which may be a restore or a late mount.
    pub fn may_publish(&self) -> bool {
        !self.files.unusable.contains(&Dir::Snapshots)
            && self.files.state != FileState::Replaced
            && !self.has_replaced_file()
    }

    /// Whether the watermark or the open log was deleted or replaced. Unlike
    /// [`TxnLog::check_files`], this lists no directory.
    pub fn has_lost_open_file(&self) -> bool {
        [self.watermark_link(), self.log_link()] != [Link::Same; 2]
    }

    /// Whether the open log was deleted or replaced, so that a start would not find its records.
    pub fn has_lost_open_log(&self) -> bool {
        self.log_link() != Link::Same
    }

    /// Whether a start has found transactions missing, which no leader has sent again yet.
    pub fn has_lost_tail(&self) -> bool {
        self.synced < self.watermark.watermark().zxid
    }

    /// Prepares for a snapshot. If the open log was deleted or replaced, the next record begins a
    /// new one, so that the snapshot and that log are a whole history.
    ///
    /// Returns the reason if no snapshot can be taken, but the server can go on.
    pub fn prepare_snapshot(&mut self) -> Result<Option<StorageError>, StorageError> {
        if let Some(refusal) = refusal_of(self.claim())? {
            return Ok(Some(refusal));
        }
        if self.log_link() != Link::Same && !self.files.unusable.contains(&Dir::Logs) {
            self.end_file()?;
        }
        Ok(None)
    }

    /// Gives a snapshot of this history its final name, and returns that name. It also writes the
    /// small files again if they are missing. Returns `None` if the unfinished file was deleted, or
    /// if the directory cannot take it.
    ///
    /// Unless an operator has asked for the snapshot, check [`TxnLog::may_publish`] first.
    pub fn publish(
        &mut self,
        snapshot: CompleteSnapshot<D>,
    ) -> Result<Option<String>, StorageError> {
        if !snapshot.is_in_place() {
            tracing::warn!("The {snapshot:?} was deleted or moved before it was complete");
            return Ok(None);
        }
        let refusal = match self.prepare_snapshot()? {
            None => refusal_of(self.restore_small_files())?,
            refusal => refusal,
        };
        if let Some(refusal) = refusal {
            tracing::warn!("Discarded the {snapshot:?}: {refusal}");
            return Ok(None);
        }
        let zxid = snapshot.zxid();
        if self.appended < zxid {
            // The tree is ahead of the log, as on an observer with `syncEnabled=false`. Raise the
            // epoch files first: the server refuses to start from a snapshot of a newer epoch.
            self.epoch_files().cover(zxid.epoch())?;
        }
        self.watermark.keep_above(zxid).map_err(|error| self.poison(error.into()))?;
        let name = match snapshot.publish() {
            Err(StorageError::SnapshotWrite(error)) if error.is_not_found() => return Ok(None),
            published => published?,
        };
        self.files.snapshot = self.files.snapshot.max(Some(zxid));
        self.files.replaced_until.take_if(|until| *until <= zxid);
        if !self.files.unusable.contains(&Dir::Logs) {
            self.pairing.renew(&self.disk, self.synced)?;
        }
        Ok(Some(name))
    }

    /// Closes the log for a [`load`](crate::load::load) of the running server. If files are
    /// missing, the watermark then makes that load report the loss.
    pub fn prepare_reload(&mut self) -> Result<(), StorageError> {
        self.sync()?;
        self.claim()?;
        self.end_file()?;
        // With `forceSync=no`, the watermark lags.
        if !self.options.force_sync && !self.has_whole_history() {
            let watermark = self.watermark.watermark();
            self.watermark.set(watermark.zxid.max(self.synced), watermark.epoch)?;
        }
        Ok(())
    }

    /// Continues the history that a reload has found, which ends at `last`.
    pub fn reopen(&mut self, last: Zxid) -> Result<(), StorageError> {
        let opened = TxnLog::open(self.disk.clone(), self.options.clone(), last)?;
        let before = std::mem::replace(self, opened).files;
        // The load has read the present files, so it no longer matters who has put them there.
        self.files = Files { snapshot: self.files.snapshot, replaced_until: None, ..before };
        Ok(())
    }

    /// Makes the lock and the watermark this server's own, if they were deleted or replaced.
    ///
    /// Fails with [`StorageError::Directory`] if the directory now holds a later history, as a
    /// volume does that was mounted late. This server's files could overwrite parts of it. It also
    /// fails if another process has locked the directory.
    pub(super) fn claim(&mut self) -> Result<(), StorageError> {
        let link = self.watermark_link();
        if link != Link::Same || self.files.state == FileState::Replaced {
            self.refuse_later_history()?;
        }
        self.disk.renew_locks()?;
        if link == Link::Same || self.disk.check_access(Dir::Logs).is_err() {
            return Ok(());
        }
        if link == Link::Replaced
            || Inventory::take(&self.disk).is_some_and(|it| self.has_foreign_files(&it))
        {
            self.files.replaced_until = Some(self.synced);
        }
        if let Some(open) = self.file.as_ref().filter(|_| !self.options.force_sync) {
            // The watermark must not be more durable than the log.
            let synced = open.file.sync();
            synced.map_err(|error| self.poison(error.into()))?;
        }
        let own = self.watermark.watermark();
        self.watermark = WatermarkWriter::open(&self.disk, own.zxid.max(self.synced), own.epoch)?;
        self.pairing = Pairing::Lost;
        Ok(self.pairing.pair(&self.disk, None)?)
    }

    /// Continues the watermark in a copy that has replaced it, if that copy is up to date. Such a
    /// copy cannot be a restore of an older state. A start then notices that it lacks later writes.
    pub(super) fn follow_moved_watermark(&mut self) -> Result<(), StorageError> {
        let own = Found::Intact(self.watermark.watermark());
        let is_moved = self.watermark_link() == Link::Replaced
            && acknowledged::read(&self.disk).is_ok_and(|copy| copy == own)
            && self.refuse_later_history().is_ok();
        if is_moved { self.claim() } else { Ok(()) }
    }

    /// A file that cannot be read is no evidence of a later history.
    fn refuse_later_history(&self) -> Result<(), StorageError> {
        let own = self.synced.max(self.files.snapshot.unwrap_or_default());
        let snapshot = snapshot_files(&self.disk).unwrap_or_default().into_iter().next();
        let snapshot = snapshot.filter(|(zxid, _)| own < *zxid);
        let snapshot = snapshot.map(|(_, name)| self.disk.path(Dir::Snapshots, &name));
        let log = || {
            let from = Zxid(own.0.saturating_add(1));
            let reader = LogReader::new(self.disk.clone(), from, self.options.record_limit);
            Some(reader.ok()?.next_record().ok()??.file.to_owned())
        };
        let Some(path) = snapshot.or_else(log) else { return Ok(()) };
        let reason = format!(
            "this file has appeared while the server was running, and has transactions after the \
             server's last one, {own}. The server does not write its own data over that history. \
             If you have restored these files or mounted their volume late, restart the server to \
             load them. Otherwise move them away"
        );
        Err(StorageError::Directory { path, reason })
    }

    /// Writes `ensemble` and the epoch files again if they are missing. Call [`TxnLog::claim`]
    /// first.
    pub(super) fn restore_small_files(&mut self) -> Result<(), StorageError> {
        let mut found = Inventory::default();
        if found.add_small_files(&self.disk).is_none() || self.has_own_small_files(&found) {
            return Ok(());
        }
        if let Some(identity) = &self.files.identity {
            identity::save(&self.disk, identity)?;
        }
        let Some(epochs) = self.files.epochs else { return Ok(()) };
        // A reload that has found no currentEpoch has left the watermark in epoch 0.
        let own = self.watermark.watermark();
        let raised = self.watermark.set(own.zxid, own.epoch.max(epochs.current));
        raised.map_err(|error| self.poison(error.into()))?;
        let files = self.epoch_files();
        files.save_accepted(epochs.accepted)?;
        files.write(epochs.current)?;
        // During a synchronization, the history can be ahead of currentEpoch.
        files.cover(self.appended.max(self.files.snapshot.unwrap_or_default()).epoch())
    }

    /// Whether a copy or another file has taken the place of a file that the server has written.
    pub(super) fn has_replaced_file(&self) -> bool {
        self.files.replaced_until.is_some()
            || [self.watermark_link(), self.log_link()].contains(&Link::Replaced)
    }

    pub(super) fn watermark_link(&self) -> Link {
        self.link(ACKNOWLEDGED, self.watermark.file())
    }

    /// Whether the open log, if there is one, still has its name.
    pub(super) fn log_link(&self) -> Link {
        let link = |file| self.link(&names::log(self.file_zxid), file);
        self.file.as_ref().map_or(Link::Same, |open| link(&*open.file))
    }

    fn link(&self, name: &str, file: &D::File) -> Link {
        match Link::of(&self.disk, Dir::Logs, name, file) {
            Link::Replaced if self.files.has_unstable_ids => Link::Same,
            link => link,
        }
    }

    fn epoch_files(&self) -> EpochFiles<D> {
        EpochFiles::new(self.disk.clone())
    }
}

/// Separates the errors that leave the history as it was: a later history, another process's lock,
/// and a full disk. They must not end a server whose memory may hold the only copy of its data.
fn refusal_of(result: Result<(), StorageError>) -> Result<Option<StorageError>, StorageError> {
    match &result {
        Err(StorageError::Directory { .. }) => Ok(result.err()),
        Err(StorageError::Disk(error)) if is_disk_full(error) && !error.op.starts_with("sync") => {
            Ok(result.err())
        }
        _ => result.map(|()| None),
    }
}

/// Returns the zxid of the newest snapshot file, whether or not it is intact.
pub(super) fn newest_snapshot<D: Disk>(disk: &D) -> Result<Option<Zxid>, StorageError> {
    Ok(snapshot_files(disk)?.first().map(|(zxid, _)| *zxid))
}
