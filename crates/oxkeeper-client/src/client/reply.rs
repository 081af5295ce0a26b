//! The future of a pending request.

use std::fmt;
use std::pin::Pin;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use tokio::sync::{mpsc, oneshot};

use super::session::Call;
use crate::Error;

/// What the server answered: the body of the reply.
pub(super) type Answer = Result<Vec<u8>, Error>;

/// Makes of the answer what the request was for.
type Read<T> = Box<dyn FnOnce(Answer) -> Result<T, Error> + Send>;

/// A future for the result of a request. It resolves to `Result<T, Error>`.
///
/// The request was queued when the method returned, so it is sent whether or not you await this
/// future. Dropping the future does not cancel the request. It borrows nothing from the client.
///
/// # Panics
///
/// Panics if it is polled again after it has completed.
#[must_use = "the request is sent anyway, but only its reply says whether it succeeded"]
pub struct Reply<T> {
    /// As a handle does, it keeps the session's task.
    _calls: mpsc::UnboundedSender<Call>,
    answer: oneshot::Receiver<Answer>,
    read: Option<Read<T>>,
}

/// The error for a request whose session task no longer runs.
pub(super) fn runtime_gone() -> Error {
    Error::ConnectionLoss("the Tokio runtime of the client has shut down".to_owned())
}

impl<T> Reply<T> {
    pub(super) fn new(
        calls: &mpsc::UnboundedSender<Call>,
        answer: oneshot::Receiver<Answer>,
        read: impl FnOnce(Answer) -> Result<T, Error> + Send + 'static,
    ) -> Reply<T> {
        Reply { _calls: calls.clone(), answer, read: Some(Box::new(read)) }
    }

    /// Waits for the result for at most `limit`.
    ///
    /// # Errors
    ///
    /// Returns the request's own error, or [`Error::Timeout`] when `limit` has passed. A timeout
    /// neither cancels the request nor closes the connection.
    pub async fn within(self, limit: Duration) -> Result<T, Error> {
        tokio::time::timeout(limit, self).await.unwrap_or(Err(Error::Timeout))
    }
}

impl<T> Future for Reply<T> {
    type Output = Result<T, Error>;

    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Result<T, Error>> {
        let ended = |_| Err(runtime_gone());
        let answer = ready!(Pin::new(&mut self.answer).poll(cx)).unwrap_or_else(ended);
        let read = self.read.take().expect("a future is not polled after its end");
        Poll::Ready(read(answer))
    }
}

impl<T> fmt::Debug for Reply<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Reply").finish_non_exhaustive()
    }
}
