//! Why a request failed.

use oxkeeper_proto::{DecodeError, ErrorCode};
use thiserror::Error;

/// Why a request failed. The [crate's documentation](crate#errors) says when it is safe to retry.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
pub enum Error {
    /// The server refused the request with this code.
    ///
    /// [`ErrorCode::SessionExpired`] means that the session has ended, by expiry or by
    /// [`Client::close`](crate::Client::close). All later requests fail in the same way.
    ///
    /// For one of [ClickHouse Keeper's extensions](crate::keeper), [`ErrorCode::Unimplemented`]
    /// means that the server does not offer it on this connection, so the request was not sent.
    #[error("{0}")]
    Refused(ErrorCode),
    /// The SASL login failed, or the server rejected the credentials. The client stops, and all
    /// later requests fail in the same way. The server's log has the reason.
    #[error("{0}")]
    AuthFailed(String),
    /// The server answered with an error code that [`ErrorCode`] does not have.
    #[error("the server returned the unknown error code {0}")]
    Unknown(i32),
    /// One operation of a [`Client::multi`](crate::Client::multi) failed, so none was applied.
    #[error("the multi was not applied, because its operation at index {at} failed: {code}")]
    Multi {
        /// The index of the first operation that failed, from 0.
        at: usize,
        /// Why that operation failed.
        code: ErrorCode,
    },
    /// The connection was lost, or no server could be reached. A request that was already sent may
    /// or may not have been executed. The client keeps trying to reconnect.
    #[error("connection lost: {0}")]
    ConnectionLoss(String),
    /// No reply arrived before the limit of [`Reply::within`](crate::Reply::within). The request
    /// may still be executed.
    #[error("the request timed out without a reply from the server")]
    Timeout,
    /// The server's reply cannot be decoded.
    #[error("not a valid reply: {0}")]
    BadReply(String),
}

impl Error {
    /// Returns the error's number in other ZooKeeper clients, such as -101 for `NoNode`, -4 for a
    /// lost connection and -122 for a timeout.
    pub fn code(&self) -> i32 {
        const CONNECTION_LOSS: i32 = -4;
        const REQUEST_TIMEOUT: i32 = -122;
        match self {
            Error::Refused(code) | Error::Multi { code, .. } => code.code(),
            Error::Unknown(code) => *code,
            Error::AuthFailed(_) => ErrorCode::AuthFailed.code(),
            Error::ConnectionLoss(_) => CONNECTION_LOSS,
            Error::Timeout => REQUEST_TIMEOUT,
            Error::BadReply(_) => ErrorCode::MarshallingError.code(),
        }
    }

    pub(crate) fn of_code(code: i32) -> Error {
        ErrorCode::from_code(code).map_or(Error::Unknown(code), Error::Refused)
    }
}

impl From<DecodeError> for Error {
    fn from(error: DecodeError) -> Error {
        Error::BadReply(error.to_string())
    }
}
