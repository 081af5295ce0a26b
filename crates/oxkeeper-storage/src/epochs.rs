//! The files acceptedEpoch and currentEpoch. Source: `docs/spec/storage-formats.md` 10.1.

mod prepared;

use oxkeeper_proto::{Epoch, Epochs, Zxid};

pub use self::prepared::EpochPreparer;
use crate::acknowledged;
use crate::disk::{Dir, Disk, ignore_missing, read_small, replace_file};
use crate::error::{EpochProblem, StorageError};

/// Name of the file with the newest epoch that the server has promised to follow.
pub const ACCEPTED: &str = "acceptedEpoch";
/// Name of the file with the epoch of the last leader whose history the server has.
pub const CURRENT: &str = "currentEpoch";
/// The file that [`EpochFiles::announce_current`] writes. Apache ZooKeeper leaves the same file if
/// it crashes between writing currentEpoch and renaming it.
const CURRENT_TMP: &str = "currentEpoch.tmp";
/// Temporary name under which a new currentEpoch is written. [`CURRENT_TMP`] cannot be reused for
/// this, because a restart needs its contents until the new currentEpoch is durable.
const CURRENT_NEW: &str = "currentEpoch.new";
/// The contents of currentEpoch while a damaged directory is being replaced.
const BEING_REPLACED: &[u8] = b"being replaced";
/// Maximum number of bytes read from an epoch file. No valid epoch is longer.
const LIMIT: usize = 64;

fn text(epoch: Epoch) -> Vec<u8> {
    epoch.to_string().into_bytes()
}

/// Reads currentEpoch. Returns `None` if the file is missing, holds no number, or exceeds
/// acceptedEpoch. [`EpochFiles::load`] reports the last two cases as errors.
pub(crate) fn current_epoch<D: Disk>(disk: &D) -> Result<Option<Epoch>, StorageError> {
    let files = EpochFiles::new(disk.clone());
    let (current, accepted) = (files.read_number(CURRENT)?, files.accepted()?);
    Ok(current.filter(|current| accepted.is_none_or(|accepted| *current <= accepted)))
}

/// The files acceptedEpoch and currentEpoch. Each save is durable when it returns.
#[derive(Clone, Debug)]
pub(crate) struct EpochFiles<D: Disk> {
    disk: D,
}

impl<D: Disk> EpochFiles<D> {
    /// Creates a handle for the epoch files of `disk`, without any I/O.
    pub fn new(disk: D) -> Self {
        EpochFiles { disk }
    }

    /// See [`ClosedDirectory::load_epochs`](crate::ClosedDirectory::load_epochs).
    pub fn load(&self, last: Zxid) -> Result<Epochs, StorageError> {
        let epochs = self.check(last)?;
        if self.read(CURRENT)? != Some(epochs.current) {
            self.write_current(epochs.current)?;
        }
        if self.read(ACCEPTED)?.is_none() {
            self.save_accepted(epochs.accepted)?;
        }
        Ok(epochs)
    }

    /// Returns the result of [`Self::load`], and changes no file.
    pub fn check(&self, last: Zxid) -> Result<Epochs, StorageError> {
        // A server that no leader has synchronized has zxid -1, which counts as epoch 0.
        let of_history = last.max(Zxid::ZERO).epoch();
        let current = match self.read(CURRENT)? {
            None => of_history,
            Some(current) if current < of_history => self.announced_current(current, last)?,
            Some(current) => current,
        };
        // A server has always accepted its current epoch, so use at least that. Apache ZooKeeper
        // uses only the history's epoch, and fails if currentEpoch is higher.
        let accepted = self.read(ACCEPTED)?.unwrap_or(of_history.max(current));
        if accepted < current {
            return Err(
                self.problem(ACCEPTED, EpochProblem::AcceptedBehindCurrent { accepted, current })
            );
        }
        Ok(Epochs { accepted, current })
    }

    /// Reads acceptedEpoch. Returns `None` if the file is missing or holds no number.
    pub fn accepted(&self) -> Result<Option<Epoch>, StorageError> {
        self.read_number(ACCEPTED)
    }

    /// Durably makes currentEpoch unreadable until the next [`Self::write`]. No server, of any
    /// release or of Apache ZooKeeper, then starts with the history in this directory.
    pub fn invalidate_current(&self) -> Result<(), StorageError> {
        replace_file(&self.disk, Dir::Snapshots, CURRENT_NEW, CURRENT, BEING_REPLACED)?;
        Ok(self.disk.sync_dir(Dir::Snapshots)?)
    }

    /// Saves acceptedEpoch.
    pub fn save_accepted(&self, epoch: Epoch) -> Result<(), StorageError> {
        if !prepared::install(&self.disk, ACCEPTED, epoch)? {
            replace_file(&self.disk, Dir::Snapshots, "acceptedEpoch.tmp", ACCEPTED, &text(epoch))?;
        }
        Ok(self.disk.sync_dir(Dir::Snapshots)?)
    }

    /// Resets currentEpoch to 0, for a server without a snapshot and without a log.
    pub fn forget_current(&self) -> Result<(), StorageError> {
        if let Some(current) = current_epoch(&self.disk)?.filter(|current| *current > 0) {
            tracing::warn!(
                "Resetting currentEpoch from {current} to 0, because this server has no snapshot \
                 and no transaction log. It will copy its data from the leader"
            );
            self.load(Zxid::ZERO)?;
            self.write(0)?;
        }
        Ok(())
    }

    /// Saves currentEpoch at startup, when no log is open yet.
    fn write_current(&self, epoch: Epoch) -> Result<(), StorageError> {
        // Raise the watermark's epoch first: startup ignores a watermark older than currentEpoch.
        acknowledged::raise_epoch(&self.disk, epoch)?;
        self.write(epoch)
    }

    /// Saves currentEpoch. The watermark must already have this epoch, or a start would ignore it.
    pub fn write(&self, epoch: Epoch) -> Result<(), StorageError> {
        if !prepared::install(&self.disk, CURRENT, epoch)? {
            replace_file(&self.disk, Dir::Snapshots, CURRENT_NEW, CURRENT, &text(epoch))?;
        }
        self.disk.sync_dir(Dir::Snapshots)?;
        // The new currentEpoch is durable, so the file from `announce_current` is obsolete.
        Ok(ignore_missing(self.disk.remove(Dir::Snapshots, CURRENT_TMP))?)
    }

    /// Writes `epoch` to `currentEpoch.tmp` before transactions of that epoch are logged. If the
    /// server crashes before [`Self::write`], this file lets [`Self::load`] accept a log
    /// that is ahead of currentEpoch.
    pub fn announce_current(&self, epoch: Epoch) -> Result<(), StorageError> {
        // Replace the file atomically, because a restart may still need its previous contents.
        let temporary = format!("{CURRENT_TMP}.tmp");
        if !prepared::install(&self.disk, CURRENT_TMP, epoch)? {
            replace_file(&self.disk, Dir::Snapshots, &temporary, CURRENT_TMP, &text(epoch))?;
        }
        Ok(self.disk.sync_dir(Dir::Snapshots)?)
    }

    /// Calls [`Self::announce_current`], unless the current or announced epoch is at least `epoch`.
    /// Call this before publishing a snapshot of `epoch`. Does nothing on a standalone server,
    /// which has no epoch files.
    pub fn cover(&self, epoch: Epoch) -> Result<(), StorageError> {
        let Some(current) = current_epoch(&self.disk)? else { return Ok(()) };
        if self.read_number(CURRENT_TMP)?.unwrap_or(0).max(current) < epoch {
            self.announce_current(epoch)?;
        }
        Ok(())
    }

    /// Returns currentEpoch for a history that is ahead of the file's value `current`.
    fn announced_current(&self, current: Epoch, last: Zxid) -> Result<Epoch, StorageError> {
        match self.read_number(CURRENT_TMP)? {
            // Use the epoch of the last zxid. The announced epoch may be higher, and would let this
            // server win an election against a server that really has reached that epoch. The last
            // zxid's epoch is safe: a log with a record of an epoch also has all earlier records.
            //
            // currentEpoch 0 stays, because it tells peers that no leader has synced this server.
            Some(epoch) if last.epoch() <= epoch && current == 0 => Ok(0),
            Some(epoch) if last.epoch() <= epoch => Ok(last.epoch()),
            _ => Err(self.problem(CURRENT, EpochProblem::BehindHistory { current, last })),
        }
    }

    /// As [`Self::read`], but a file without a number counts as missing.
    fn read_number(&self, name: &str) -> Result<Option<Epoch>, StorageError> {
        match self.read(name) {
            Err(StorageError::Epoch { .. }) => Ok(None),
            read => read,
        }
    }

    fn read(&self, name: &str) -> Result<Option<Epoch>, StorageError> {
        let bytes = match read_small(&self.disk, Dir::Snapshots, name, LIMIT) {
            Ok(bytes) => bytes,
            Err(error) if error.is_not_found() => return Ok(None),
            Err(error) => return Err(error.into()),
        };
        let line = bytes.split(|byte| *byte == b'\n').next().unwrap_or_default();
        let text = String::from_utf8_lossy(line);
        match text.trim_end_matches('\r').parse() {
            Ok(epoch) => Ok(Some(epoch)),
            Err(_) => {
                let found = text.chars().take(20).collect();
                Err(self.problem(name, EpochProblem::NotANumber { found }))
            }
        }
    }

    fn problem(&self, name: &str, problem: EpochProblem) -> StorageError {
        StorageError::Epoch { file: self.disk.path(Dir::Snapshots, name), problem }
    }
}
