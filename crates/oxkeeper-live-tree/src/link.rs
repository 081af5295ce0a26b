//! A session with its rules for waiting and for repeating requests, and the meaning of errors.

use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use oxkeeper_client::keeper::Feature;
use oxkeeper_client::{Client, Error, ErrorCode};
use tokio::time::timeout;

use crate::path::{graft, is_system};

/// How often requests are repeated without any reply in between. A request that loses the
/// connection each time is probably the cause.
const MAX_REPEATS: u32 = 3;

/// The path of a znode, and the error of a request for it.
pub type Failed = (String, Error);

/// A request that has been sent, and whose reply has not been awaited yet.
pub(crate) type Pending<T> = Pin<Box<dyn Future<Output = Result<T, Error>> + Send>>;

/// A session that may have a chroot.
#[derive(Clone)]
pub struct Remote {
    /// The session.
    pub client: Client,
    /// The chroot of its connect string, or an empty string.
    pub chroot: String,
}

impl Remote {
    /// Its link, with the rules of [`Link::new`].
    pub fn link(&self) -> Link<'_> {
        Link { chroot: &self.chroot, ..Link::new(&self.client) }
    }
}

/// A session, and the rules for its requests on many znodes.
#[derive(Clone)]
pub struct Link<'a> {
    /// The session.
    pub client: &'a Client,
    /// The chroot of the client's connect string, or an empty string.
    pub chroot: &'a str,
    /// Whether to use those of ClickHouse Keeper's extensions that the servers offer.
    pub extensions: bool,
    /// How long a reply may take.
    pub reply_limit: Option<Duration>,
    /// How long to wait for a lost connection. With `None`, no request is repeated.
    pub reconnect_limit: Option<Duration>,
    /// Receives the progress messages.
    pub progress: Arc<dyn Fn(&str) + Send + Sync + 'a>,
}

impl<'a> Link<'a> {
    /// The link of a client without a chroot. It uses no extensions, reports no progress, and waits
    /// for a lost connection until the session timeout has passed.
    pub fn new(client: &'a Client) -> Link<'a> {
        let (reconnect_limit, progress) = (client.session_timeout(), Arc::new(|_: &str| ()));
        Link { client, chroot: "", extensions: false, reply_limit: None, reconnect_limit, progress }
    }

    /// The same link for a caller that must look at the znodes again before it repeats a request.
    #[must_use]
    pub fn without_repeats(&self) -> Link<'a> {
        Link { reconnect_limit: None, ..self.clone() }
    }

    /// Whether `path` is one of the servers' own znodes. Below a chroot, `/zookeeper` is an
    /// ordinary znode.
    pub fn is_system(&self, path: &str) -> bool {
        is_system(&graft(self.chroot, path))
    }

    /// The subtrees of the servers, which a command leaves out unless the user names them.
    pub fn system_subtrees(&self) -> Vec<&'static str> {
        Vec::from_iter(self.chroot.is_empty().then_some("/zookeeper"))
    }

    /// Whether the servers offer `feature`, and this link may use it for the znode `path`.
    pub(crate) async fn offers(&self, feature: Feature, path: &str) -> Result<bool, Failed> {
        Ok(self.extensions && self.retry(path, || self.client.features()).await?.has(feature))
    }

    /// Awaits `reply` for at most [`Link::reply_limit`].
    pub(crate) async fn wait<T>(
        &self,
        reply: impl Future<Output = Result<T, Error>>,
    ) -> Result<T, Error> {
        match self.reply_limit {
            Some(limit) => timeout(limit, reply).await.unwrap_or(Err(Error::Timeout)),
            None => reply.await,
        }
    }

    /// Sends the requests of `ask` for the znode `path`, and again after a lost connection.
    pub async fn retry<T, F>(&self, path: &str, ask: impl Fn() -> F) -> Result<T, Failed>
    where
        F: Future<Output = Result<T, Error>>,
    {
        let mut repeats = 0;
        loop {
            match self.wait(ask()).await {
                Ok(answer) => return Ok(answer),
                Err(error) => self.recover((path.to_owned(), error), &mut repeats).await?,
            }
        }
    }

    /// Waits until the server has caught up with the leader.
    pub(crate) async fn sync(&self) -> Result<(), Failed> {
        self.retry("/", || self.client.sync("/")).await
    }

    /// Whether a request that has failed with `error` is repeated in this session.
    pub(crate) fn may_repeat(&self, error: &Error) -> bool {
        let is_final = matches!(error, Error::Timeout | Error::Refused(ErrorCode::SessionExpired));
        self.reconnect_limit.is_some() && may_retry(error) && !is_final
    }

    /// Waits until requests can be repeated after `failed`, or else returns that failure. The
    /// caller resets `repeats` at each reply.
    pub(crate) async fn recover(&self, failed: Failed, repeats: &mut u32) -> Result<(), Failed> {
        *repeats += 1;
        let limit = self.reconnect_limit.unwrap_or_default();
        let is_back = self.may_repeat(&failed.1)
            && *repeats <= MAX_REPEATS
            && timeout(limit, self.client.connected()).await == Ok(Ok(()));
        if is_back { Ok(()) } else { Err(failed) }
    }
}

/// Whether the reply is lost, so that the request may or may not have been carried out.
pub fn is_lost(error: &Error) -> bool {
    matches!(error, Error::ConnectionLoss(_) | Error::Timeout)
}

/// Whether the error concerns the connection or the session, and says nothing about the znode.
pub(crate) fn is_interruption(error: &Error) -> bool {
    may_retry(error) || matches!(error, Error::AuthFailed(_))
}

/// Whether the same request may succeed later, possibly in another session.
pub(crate) fn may_retry(error: &Error) -> bool {
    match error {
        Error::Refused(code) | Error::Multi { code, .. } => matches!(
            code,
            ErrorCode::SessionExpired | ErrorCode::SessionMoved | ErrorCode::ThrottledOp
        ),
        _ => is_lost(error),
    }
}

/// Drops the path of a failure.
pub(crate) fn cause((_, error): Failed) -> Error {
    error
}
