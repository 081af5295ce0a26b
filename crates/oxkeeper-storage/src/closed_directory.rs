//! The writes to a data directory whose log is not open: at a start, or by a tool that creates it.
//!
//! The process has acknowledged nothing yet, so no watermark can be missing. Once the log is open,
//! only its [`TxnLog`](crate::TxnLog) publishes snapshots and writes epochs.

use oxkeeper_proto::{Epochs, Zxid};

use crate::disk::Disk;
use crate::epochs::EpochFiles;
use crate::error::StorageError;
use crate::snapshot_writer::CompleteSnapshot;

/// A data directory before its log is opened.
#[derive(Clone, Debug)]
pub struct ClosedDirectory<D: Disk>(EpochFiles<D>);

impl<D: Disk> ClosedDirectory<D> {
    /// Creates a handle for `disk`, without any I/O. No server may be running on it.
    pub fn new(disk: D) -> Self {
        ClosedDirectory(EpochFiles::new(disk))
    }

    /// Gives `snapshot` its final name, and returns that name. It must hold the loaded history.
    pub fn publish(&self, snapshot: CompleteSnapshot<D>) -> Result<String, StorageError> {
        snapshot.publish()
    }

    /// Reads both epochs, after the history was loaded up to `last`. Missing files are created with
    /// the epoch of `last`. Files that contradict the history or each other are an error, because a
    /// server that forgot an epoch could follow an old leader.
    pub fn load_epochs(&self, last: Zxid) -> Result<Epochs, StorageError> {
        self.0.load(last)
    }

    /// Resets currentEpoch to 0 at a start that has found no snapshot and no log. The server would
    /// otherwise win elections with an epoch whose history it lacks. acceptedEpoch still binds it.
    pub fn forget_current_epoch(&self) -> Result<(), StorageError> {
        self.0.forget_current()
    }
}
