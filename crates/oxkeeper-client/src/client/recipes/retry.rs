//! Repeats the requests of the recipes across lost connections.

use std::time::Duration;

use crate::{Client, Error, ErrorCode, Reply, State};

/// Pause before a request is repeated, so that a server that keeps refusing it is not flooded.
pub(super) const PAUSE: Duration = Duration::from_millis(50);

/// Returns whether the same request may succeed later in this session.
pub(super) fn is_transient(error: &Error) -> bool {
    use ErrorCode::{NotReadOnly, SessionMoved, ThrottledOp};
    matches!(
        error,
        Error::ConnectionLoss(_) | Error::Refused(NotReadOnly | SessionMoved | ThrottledOp)
    )
}

/// Waits for a connection that is not read-only. Fails if the session has ended.
pub(super) async fn writable(client: &Client) -> Result<(), Error> {
    let mut states = client.states();
    let state = states.wait_for(|state| *state == State::Connected || state.is_final()).await;
    // After its runtime has shut down, a client keeps its last state.
    match state.is_ok_and(|state| !state.is_final()) && !client.calls.is_closed() {
        true => Ok(()),
        false => Err(client.ended()),
    }
}

/// Sends a request until it has a lasting result. It must be safe to execute the request twice.
pub(super) async fn repeat<T>(client: &Client, send: impl Fn() -> Reply<T>) -> Result<T, Error> {
    loop {
        writable(client).await?;
        match send().await {
            Err(error) if is_transient(&error) => {}
            result => return result,
        }
        tokio::time::sleep(PAUSE).await;
    }
}

/// Turns the error for a missing znode into `None`.
pub(super) fn if_exists<T>(result: Result<T, Error>) -> Result<Option<T>, Error> {
    match result {
        Err(Error::Refused(ErrorCode::NoNode)) => Ok(None),
        result => result.map(Some),
    }
}
