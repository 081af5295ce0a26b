//! The errors after which a running server must not acknowledge anything.

use std::sync::Arc;

use oxkeeper_storage::StorageError;

/// An unrecoverable error of a running server.
///
/// After a failed write or fsync the content of the disk is unknown, and after a panic the state
/// in memory is. Only a new start, which reads the disk again, can recover.
///
/// The text begins as Apache ZooKeeper's does, because log alerts match "Severe unrecoverable
/// error".
#[derive(Clone, Debug, thiserror::Error)]
#[error("Severe unrecoverable error, from thread : {thread}: {cause}")]
#[non_exhaustive]
pub struct Failure {
    /// The name of the thread that met the error.
    pub thread: String,
    /// The error itself.
    pub cause: FailureCause,
}

/// The kinds of [`Failure`].
#[derive(Clone, Debug, thiserror::Error)]
#[non_exhaustive]
pub enum FailureCause {
    /// An operation on the log, a snapshot or another file of the data directory failed.
    #[error("{0}")]
    Storage(Arc<StorageError>),
    /// The replica task or the log thread panicked with this message.
    #[error("the thread panicked: {0}")]
    Panic(String),
}

impl From<StorageError> for FailureCause {
    fn from(error: StorageError) -> FailureCause {
        FailureCause::Storage(Arc::new(error))
    }
}

impl Failure {
    /// Returns the exit code of `oxkeeper server` for this failure.
    pub fn exit_code(&self) -> i32 {
        match &self.cause {
            FailureCause::Storage(error) => error.exit_code(),
            FailureCause::Panic(_) => 1,
        }
    }
}

/// A function that ends the process after a [`Failure`]. It runs on the thread that failed.
pub type OnFatal = fn(&Failure) -> !;
