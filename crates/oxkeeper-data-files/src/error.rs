//! The error of this crate.

use std::io;
use std::path::PathBuf;

use oxkeeper_storage::{DiskError, StorageError};

use crate::files::Kind;

/// A file or directory could not be found, read or written.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum Error {
    /// This directory could not be listed.
    #[error("cannot list {}: {}", .0.display(), .1)]
    List(PathBuf, #[source] io::Error),
    /// This directory has no file of this kind.
    #[error("{} has no {}", .0.display(), .1.plural())]
    NoFiles(PathBuf, Kind),
    /// A single log was expected, but this is a directory.
    #[error("{} is a directory", .0.display())]
    IsDirectory(PathBuf),
    /// The log cannot be applied to this snapshot, because its name does not say where to begin.
    #[error("the name of {} is not snapshot.ZXID, so its place in a history is unknown", .0.display())]
    NoZxid(PathBuf),
    /// This new file could not be written.
    #[error("cannot write {}: {}", .0.display(), .1)]
    Write(PathBuf, #[source] io::Error),
    /// A file could not be opened or read.
    #[error(transparent)]
    Disk(#[from] DiskError),
    /// The storage layer refused a file for another reason.
    #[error(transparent)]
    Storage(#[from] StorageError),
}

impl Error {
    /// Whether a file could not be opened because it does not exist.
    pub fn is_not_found(&self) -> bool {
        matches!(self, Error::Disk(error) if error.is_not_found())
    }
}
