//! The ways in which reading or writing a backup fails.

use oxkeeper_proto::Zxid;
use oxkeeper_storage::{DiskError, StorageError};

use crate::store::StoreError;

/// Why a backup could not be read or written.
#[derive(Clone, Debug, thiserror::Error)]
#[non_exhaustive]
pub enum Error {
    /// The store did not carry out a request. The backup itself may be intact.
    #[error("{0}")]
    Store(StoreError),
    /// An object is missing, damaged, truncated, or belongs to another backup.
    #[error("the object {name} {problem}")]
    Object {
        /// The object's name, relative to the URL of the backup.
        name: String,
        /// The rest of the sentence.
        problem: String,
    },
    /// Another writer has replaced the manifest since it was read.
    #[error("another process has changed the manifest of timeline {timeline} at the same time")]
    Conflict {
        /// The timeline's number.
        timeline: u32,
    },
    /// The restored tree is not the one that the server had.
    #[error(
        "the restored tree differs from the server's at zxid {zxid}: the server recorded {what} \
         {recorded}, but the backup gives {restored}"
    )]
    Mismatch {
        /// Where they were compared.
        zxid: Zxid,
        /// `digest` or `znode count`.
        what: &'static str,
        /// The server's value.
        recorded: u64,
        /// The value of the restored tree.
        restored: u64,
    },
    /// A local file could not be read or written.
    #[error("{0}")]
    Local(String),
}

impl Error {
    /// Whether the backup is at fault, rather than the store, a key or the local disk.
    pub fn is_damage(&self) -> bool {
        matches!(self, Error::Object { .. } | Error::Mismatch { .. })
    }

    pub(crate) fn object(name: &str, problem: impl Into<String>) -> Error {
        Error::Object { name: name.to_owned(), problem: problem.into() }
    }
}

impl From<StoreError> for Error {
    fn from(error: StoreError) -> Error {
        match error {
            StoreError::NotFound(name) => Error::object(&name, "is missing"),
            error => Error::Store(error),
        }
    }
}

impl From<StorageError> for Error {
    fn from(error: StorageError) -> Error {
        Error::Local(error.to_string())
    }
}

impl From<DiskError> for Error {
    fn from(error: DiskError) -> Error {
        Error::Local(error.to_string())
    }
}
