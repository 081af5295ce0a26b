//! Requests on many znodes. They are pipelined, and repeated after a lost connection.
//!
//! A znode that the servers refuse is noted, and the work goes on. A reply that stays lost ends it.

mod copying;
mod delete;
pub mod import;
mod list;
mod pages;
mod prefetch;
mod protect;
mod prune;

use std::collections::VecDeque;
use std::time::{Duration, Instant};

use oxkeeper_client::{Client, Error, ErrorCode};
use tokio::time::timeout;

pub use self::list::{Sizes, Subtree};
pub use self::pages::Page;
pub use self::prefetch::Prefetch;
pub use self::protect::{Change, Descendants, Protected, WithAcl};
pub use self::prune::{Criteria, Deleter, Selection};
use crate::request::is_lost;

/// Maximum number of znodes with pending requests.
const WINDOW: usize = 256;
/// How often a request is repeated. One that loses the connection each time is probably the cause.
const RETRIES: usize = 3;
/// The shortest time between two updates of the progress message.
const PROGRESS_INTERVAL: Duration = Duration::from_millis(100);

/// The path of a znode, and the error of a request for it.
pub type Failed = (String, Error);

/// A session, and the rules for its requests on many znodes.
pub struct Bulk<'a> {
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
    pub progress: Box<dyn Fn(&str) + Send + Sync + 'a>,
}

impl Bulk<'_> {
    /// Sends only standard requests, repeats none, and reports no progress.
    pub fn new(client: &Client) -> Bulk<'_> {
        let (reply_limit, reconnect_limit, progress) = (None, None, Box::new(|_: &str| ()));
        Bulk { client, chroot: "", extensions: false, reply_limit, reconnect_limit, progress }
    }

    /// Updates the progress message, unless that was last done, at `last`, a moment ago.
    fn report(&self, last: &mut Option<Instant>, message: impl FnOnce() -> String) {
        if last.is_none_or(|last| last.elapsed() >= PROGRESS_INTERVAL) {
            *last = Some(Instant::now());
            (self.progress)(&message());
        }
    }

    /// Sends the requests that `ask` makes for each item, many at a time, and passes the answers to
    /// `take` in the same order. After a lost connection, unanswered requests are sent again.
    ///
    /// `verb`, such as "Deleting", begins the progress message. With `None`, there is no message.
    pub async fn each<I, T, E, F: Future<Output = Result<T, Error>>>(
        &self,
        verb: Option<&str>,
        items: Vec<I>,
        ask: impl Fn(&I) -> F,
        mut take: impl FnMut(I, Result<T, Error>) -> Result<(), E>,
    ) -> Result<(), E> {
        let (all, mut reported) = (items.len(), None);
        let mut requests = items.into_iter().map(|item| (ask(&item), item));
        let (mut pending, mut is_recovering) = (VecDeque::new(), false);
        for number in 1..=all {
            // A new request must not overtake a lost one, as a child would its parent.
            is_recovering &= !pending.is_empty();
            if !is_recovering {
                pending.extend(requests.by_ref().take(WINDOW - pending.len()));
            }
            if let Some(verb) = verb {
                self.report(&mut reported, || format!("{verb} znode {number} of {all}"));
            }
            let (reply, item) = pending.pop_front().expect("each item has a request");
            let mut answer = self.wait(reply).await;
            match answer {
                Err(Error::ConnectionLoss(_)) => is_recovering = self.reconnect_limit.is_some(),
                // This request was made before the loss was seen, so it may have overtaken others.
                Err(Error::Refused(_)) if is_recovering => answer = self.wait(ask(&item)).await,
                _ => {}
            }
            let answer = self.retry(async { answer }, || ask(&item)).await;
            take(item, answer)?;
        }
        Ok(())
    }

    /// Awaits `reply` for at most [`Bulk::reply_limit`].
    async fn wait<T>(&self, reply: impl Future<Output = Result<T, Error>>) -> Result<T, Error> {
        let limit = self.reply_limit.unwrap_or(Duration::MAX);
        timeout(limit, reply).await.unwrap_or(Err(Error::Timeout))
    }

    /// Awaits `reply`. If the connection is lost and comes back, `again` repeats the request.
    async fn retry<T, F>(
        &self,
        reply: impl Future<Output = F::Output>,
        again: impl Fn() -> F,
    ) -> Result<T, Error>
    where
        F: Future<Output = Result<T, Error>>,
    {
        let mut answer = self.wait(reply).await;
        for _ in 0..RETRIES {
            if let (Err(Error::ConnectionLoss(_)), Some(wait)) = (&answer, self.reconnect_limit)
                && timeout(wait, self.client.connected()).await == Ok(Ok(()))
            {
                answer = self.wait(again()).await;
            }
        }
        answer
    }
}

/// Returns the value of an answer, or `None` if the znode is gone or has been added to `refused`.
/// Fails if the reply is lost.
pub fn known<T>(
    path: &str,
    answer: Result<T, Error>,
    refused: &mut Vec<Failed>,
) -> Result<Option<T>, Failed> {
    match answer {
        Ok(found) => Ok(Some(found)),
        Err(Error::Refused(ErrorCode::NoNode)) => Ok(None),
        Err(error) => note(path.to_owned(), error, refused).map(|()| None),
    }
}

/// Adds an error to `refused`, or returns it if the reply is lost.
fn note(path: String, error: Error, refused: &mut Vec<Failed>) -> Result<(), Failed> {
    if is_lost(&error) {
        return Err((path, error));
    }
    refused.push((path, error));
    Ok(())
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;
    use std::future::ready;

    use oxkeeper_client::Settings;
    use oxkeeper_testkit::TestServer;

    use super::*;

    /// Each item stands for the creation of a child of the item before it.
    #[tokio::test]
    async fn dependent_requests_succeed_although_some_are_lost() {
        let server = TestServer::start().unwrap();
        let settings = Settings::new(&server.connect_string()).unwrap();
        let client = Client::connect(settings).await.unwrap();
        let bulk = Bulk { reconnect_limit: Some(Duration::from_secs(60)), ..Bulk::new(&client) };
        for lost in [0..1, 10..20, 300..300 + WINDOW] {
            let (sent, created) = (Cell::new(0), Cell::new(0));
            let create = |depth: &usize| {
                ready(if lost.contains(&sent.replace(sent.get() + 1)) {
                    Err(Error::ConnectionLoss(String::new()))
                } else if *depth == created.get() {
                    Ok(created.replace(depth + 1))
                } else {
                    Err(Error::Refused(ErrorCode::NoNode))
                })
            };
            let done = bulk.each(None, (0..1000).collect(), create, |_, it| it.map(drop)).await;
            assert_eq!((done, created.get(), sent.get()), (Ok(()), 1000, 1000 + WINDOW));
        }
    }
}
