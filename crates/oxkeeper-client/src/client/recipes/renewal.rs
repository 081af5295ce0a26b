//! The write by which all holders of one session renew its lease together.

use std::panic::AssertUnwindSafe;
use std::time::{Duration, Instant};

use tokio::sync::Mutex;

use super::retry::is_transient;
use crate::ErrorCode::{NoAuth, NoNode};
use crate::client::session::Effect;
use crate::client::{lock, multi};
use crate::{ANY_VERSION, Client, Error, OpCode, Operation, Reply};

/// The latest renewal of a session. The mutex is held while the next one is pending.
///
/// [`Client`] must be unwind safe, which Tokio's mutex is not. A panic cannot leave a partial value
/// here, because the value is only replaced whole.
#[derive(Debug, Default)]
pub(in crate::client) struct Renewals(AssertUnwindSafe<Mutex<Option<Renewal>>>);

/// One write, with its result.
#[derive(Clone, Debug)]
pub(super) struct Renewal {
    /// The number of the connection that was current when the write was sent.
    pub(super) connection: u64,
    pub(super) sent: Instant,
    answered: Instant,
    /// The earliest time at which the session can expire, unless the connection is read-only.
    pub(super) until: Result<Option<Instant>, Error>,
}

/// Returns a renewal that was sent within `interval` or answered after this call. If there is none,
/// it sends one with a check of `path`.
pub(super) async fn renew(client: &Client, path: &str, interval: Duration) -> Renewal {
    let asked = Instant::now();
    let mut latest = client.shared.renewals.0.lock().await;
    let sent = Instant::now();
    let (connection, until) = {
        let lease = lock(&client.shared.lease);
        (lease.connection, lease.end_after_write(sent))
    };
    if let Some(it) = latest.as_ref().filter(|it| it.connection == connection) {
        let is_recent = sent < it.sent + interval && !it.until.as_ref().is_err_and(is_transient);
        if is_recent || asked < it.answered {
            return it.clone();
        }
    }
    let until = check(client, path).await.map(|()| until);
    latest.insert(Renewal { connection, sent, answered: Instant::now(), until }).clone()
}

/// Sends a write that changes nothing. It succeeds once a quorum has logged it, even if `path` is
/// missing or unreadable.
fn check(client: &Client, path: &str) -> Reply<()> {
    let shared = client.shared.clone();
    let check = [Operation::Check { path, version: ANY_VERSION }];
    let read = move |body: Vec<u8>| match multi::outcomes(&body, &shared) {
        Ok(_) | Err(Error::Multi { code: NoNode | NoAuth, .. }) => Ok(()),
        Err(Error::Multi { code, .. }) => Err(Error::Refused(code)),
        Err(error) => Err(error),
    };
    let body = multi::Operations(&check, &client.shared);
    client.ask(OpCode::Multi, &body, Effect::RenewLease, read)
}
