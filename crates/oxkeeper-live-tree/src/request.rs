//! Requests for one znode, and the meaning of their errors.

use std::pin::Pin;

use oxkeeper_client::{Acl, Client, Error, ErrorCode, Reply, Stat};

/// A znode as a server shows it.
pub(crate) struct Content {
    pub data: Option<Vec<u8>>,
    pub stat: Stat,
    pub acl: Vec<Acl>,
}

/// Requests the data and the ACL of a znode at once. `watch` sets a watch on the data.
pub(crate) fn read(
    client: &Client,
    path: &str,
    watch: bool,
) -> impl Future<Output = Result<Content, Error>> + use<> {
    let (data, acl) = (client.get_data(path, watch), client.get_acl(path));
    async move {
        match (data.await, acl.await) {
            (Ok((data, stat)), Ok((acl, _))) => Ok(Content { data, stat, acl }),
            (_, Err(gone @ Error::Refused(ErrorCode::NoNode))) => Err(gone),
            (Err(error), _) | (_, Err(error)) => Err(error),
        }
    }
}

/// A write of any kind whose reply has not been awaited yet.
pub(crate) type Sent = Pin<Box<dyn Future<Output = Result<(), Error>> + Send>>;

pub(crate) fn sent<T: 'static>(reply: Reply<T>) -> Sent {
    Box::pin(async move { reply.await.map(drop) })
}

/// Whether the reply is lost, so that the request may or may not have been carried out.
pub fn is_lost(error: &Error) -> bool {
    matches!(error, Error::ConnectionLoss(_) | Error::Timeout)
}

/// Whether the reply is lost or the session has ended.
pub(crate) fn is_disconnected(error: &Error) -> bool {
    is_lost(error)
        || matches!(error, Error::AuthFailed(_) | Error::Refused(ErrorCode::SessionExpired))
}

/// Whether the same request may succeed later, possibly on another connection.
pub(crate) fn may_retry(error: &Error) -> bool {
    match error {
        Error::Refused(code) | Error::Multi { code, .. } => matches!(
            code,
            ErrorCode::SessionExpired | ErrorCode::SessionMoved | ErrorCode::ThrottledOp
        ),
        _ => is_lost(error),
    }
}

/// Returns the index and the code of the operation that the servers have refused, if any.
///
/// # Errors
///
/// Passes on the errors that are no answer to the request, such as a lost connection.
pub(crate) fn refusal<T>(answer: Result<T, Error>) -> Result<Option<(usize, ErrorCode)>, Error> {
    match answer {
        Ok(_) => Ok(None),
        Err(error) if may_retry(&error) => Err(error),
        Err(Error::Multi { at, code }) => Ok(Some((at, code))),
        Err(Error::Refused(code)) => Ok(Some((0, code))),
        Err(error) => Err(error),
    }
}
