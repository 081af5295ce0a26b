//! The error of operations that change an ensemble or its files.

/// An operation was refused or has failed.
#[derive(Debug, thiserror::Error)]
#[error("{what}")]
pub struct Error {
    /// Whether the request or its execution was at fault.
    pub kind: ErrorKind,
    /// What went wrong, for the operator.
    pub what: String,
    /// What the operator can do about it.
    pub hint: Option<String>,
}

/// The class of an [`Error`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ErrorKind {
    /// The request itself is wrong, and repeating it cannot succeed.
    InvalidInput,
    /// The state of the servers or files prevents the operation.
    Failed,
}

impl Error {
    /// An error of the kind [`ErrorKind::Failed`].
    pub fn failed(what: impl Into<String>) -> Error {
        Error { kind: ErrorKind::Failed, what: what.into(), hint: None }
    }

    /// An error of the kind [`ErrorKind::InvalidInput`].
    pub fn invalid(what: impl Into<String>) -> Error {
        Error { kind: ErrorKind::InvalidInput, ..Error::failed(what) }
    }

    /// Adds what the operator can do about it.
    pub fn hint(self, hint: impl Into<String>) -> Error {
        Error { hint: Some(hint.into()), ..self }
    }
}
