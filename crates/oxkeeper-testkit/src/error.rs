//! The errors of test servers.

use std::io;

use oxkeeper_server::{Failure, StartError};

/// Why an operation on a test server failed.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum Error {
    /// No port or no temporary directory is available.
    #[error("cannot prepare a port or a temporary directory: {0}")]
    Io(#[from] io::Error),
    /// The server has no setting of this name.
    #[error("there is no setting {key}{}", .closest.map(|key| format!(". Did you mean {key}?")).unwrap_or_default())]
    UnknownSetting {
        /// The name that was given.
        key: String,
        /// The most similar setting, if there is one.
        closest: Option<&'static str>,
    },
    /// The test server chooses this setting itself.
    #[error("{0} cannot be set, because a test server chooses its own ports and directories")]
    ReservedSetting(String),
    /// An ensemble cannot have this many servers.
    #[error("an ensemble has 1 to 255 servers, not {0}")]
    EnsembleSize(usize),
    /// The server did not start, for example because of a wrong setting.
    #[error(transparent)]
    Start(Box<StartError>),
    /// The server has failed, for example because its disk is full.
    #[error(transparent)]
    Failed(#[from] Failure),
    /// The operation needs a running server, or a running majority of an ensemble.
    #[error("the server is stopped, or too few servers of the ensemble are running")]
    NotRunning,
    /// No session has this id. It may have ended already.
    #[error("there is no session {0:#x}")]
    NoSuchSession(i64),
    /// The event that the text names did not happen within a minute.
    #[error("timed out waiting for {0}")]
    Timeout(&'static str),
}

impl From<StartError> for Error {
    fn from(error: StartError) -> Error {
        Error::Start(Box::new(error))
    }
}
