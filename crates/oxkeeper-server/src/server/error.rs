//! The reasons why a server does not start.

use oxkeeper_storage::StorageError;

use crate::auth::security::SecurityError;
use crate::base::failure::Failure;
use crate::config::LoadError;
use crate::monitor::http::HttpError;
use crate::net::listen::BindError;
use crate::quorum::election_links::ElectionError;

/// Why a server did not start.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum StartError {
    /// The configuration is wrong, or a data directory that it names cannot be used.
    #[error(transparent)]
    Config(#[from] LoadError),
    /// The data cannot be locked or loaded.
    #[error("{0}")]
    Storage(#[from] StorageError),
    /// A client port cannot be opened.
    #[error(transparent)]
    Bind(#[from] BindError),
    /// The election port cannot be opened.
    #[error(transparent)]
    Election(#[from] ElectionError),
    /// The port of the AdminServer or of the metrics cannot be opened.
    #[error(transparent)]
    Http(#[from] HttpError),
    /// Keys, certificates or logins cannot be used.
    #[error(transparent)]
    Security(#[from] SecurityError),
    /// The audit log cannot be opened.
    #[error("cannot write the audit log (oxkeeper.audit.file): {0}")]
    Audit(std::io::Error),
    /// The operating system refused a thread or a file descriptor.
    #[error(
        "cannot start the server's threads: {0}. Check the limits on processes, open files and \
         memory"
    )]
    System(#[from] std::io::Error),
    /// The server failed while it was starting.
    #[error(transparent)]
    Failed(#[from] Failure),
}

impl StartError {
    /// Returns the exit code of `oxkeeper server` for this error (`docs/spec/operations.md` 9.1).
    pub fn exit_code(&self) -> i32 {
        match self {
            StartError::Config(error) => error.exit_code(),
            StartError::Storage(error) => error.exit_code(),
            StartError::Election(error) => error.exit_code(),
            StartError::Http(error) => error.exit_code(),
            StartError::Failed(failure) => failure.exit_code(),
            StartError::Security(_) => 2,
            StartError::Bind(_) | StartError::Audit(_) | StartError::System(_) => 1,
        }
    }
}
