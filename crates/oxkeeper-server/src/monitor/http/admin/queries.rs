//! Runs the commands that are asynchronous functions, for the AdminServer and for `oxsu`.
//!
//! Such a command gets a [`Server`] and its parameters, and returns a value that serializes as a
//! JSON object. It runs on a runtime thread, so it must move long work to `spawn_blocking`, in
//! short steps, because it is dropped when its caller disconnects. This module limits its time and
//! concurrency, and leaves the serialization to a blocking thread.

use std::fmt::Display;
use std::future::Future;
use std::ops::RangeInclusive;
use std::pin::Pin;
use std::str::FromStr;
use std::sync::Arc;
use std::time::Duration;

use axum::http::StatusCode;
use oxkeeper_state::State;
use oxkeeper_state::visibility::Visibility;
use serde::Serialize;
use tokio::sync::Semaphore;
use tokio::time::timeout;

use super::show::{Fields, Query};
use super::{Answer, Content, json};
use crate::client::port::ClientPort;
use crate::monitor::view::Inspector;

/// Maximum time that a command waits for its turn.
const QUEUE_LIMIT: Duration = Duration::from_secs(10);
/// Maximum time that a command runs. The longest sample of `hot_paths` fits.
const RUN_LIMIT: Duration = Duration::from_secs(70);
/// The pause after a step. The locks are not fair, so without it a search could take them again
/// before a waiting writer has woken up.
pub(super) const PAUSE: Duration = Duration::from_micros(50);

/// The running server that a command reads.
#[derive(Clone)]
pub(super) struct Server {
    /// The client connections, and through `port.shared` the state and the watches.
    pub port: Arc<ClientPort>,
    /// The configuration and the replica.
    pub inspector: Arc<Inspector>,
    /// Whether the caller may see what only private commands show, such as identities.
    pub is_authorized: bool,
}

/// Why a command has no answer. The text becomes the answer's `error`.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct QueryError {
    /// The status of the AdminServer's response, and the answer's `error_code`.
    pub status: StatusCode,
    pub text: String,
}

impl Server {
    /// Returns the paths of `state` that the caller may see.
    pub fn visibility<'a>(&'a self, state: &'a State) -> Visibility<'a> {
        Visibility::new(state, &self.port.shared.settings.auth, self.is_authorized)
    }
}

impl QueryError {
    pub fn new(status: StatusCode, text: impl Into<String>) -> QueryError {
        QueryError { status, text: text.into() }
    }

    fn answer(self) -> Answer {
        let mut answer = Answer::error(self.status, self.text);
        answer.fields.insert("error_code".to_owned(), self.status.as_u16().into());
        answer
    }
}

/// Returns the parameter `name` as a number within `range`, or `default` if it is absent.
pub(super) fn number<T: FromStr + PartialOrd + Display>(
    query: &Query,
    name: &str,
    range: RangeInclusive<T>,
    default: T,
) -> Result<T, QueryError> {
    let Some(text) = query.get(name) else { return Ok(default) };
    text.parse().ok().filter(|value| range.contains(value)).ok_or_else(|| {
        let (min, max) = range.into_inner();
        let text = format!("The parameter `{name}` must be a whole number from {min} to {max}");
        QueryError::new(StatusCode::BAD_REQUEST, text)
    })
}

/// A group of commands that share a limit on their concurrency, so that the slow ones cannot keep
/// the quick ones waiting.
#[derive(Clone, Copy)]
pub(super) enum Cost {
    /// Copies a bounded history.
    History,
    /// Copies counters, or one page of a long list.
    Page,
    /// Mostly waits, and has a bounded answer.
    Sample,
    /// Visits every watch or znode, and may have a large answer.
    Walk,
}

/// The permits of each [`Cost`]. A command holds one until its answer is serialized.
pub struct QueryPermits {
    history: Arc<Semaphore>,
    page: Arc<Semaphore>,
    sample: Arc<Semaphore>,
    walk: Arc<Semaphore>,
}

impl Default for QueryPermits {
    fn default() -> Self {
        let permits = |count| Arc::new(Semaphore::new(count));
        QueryPermits {
            history: permits(4),
            page: permits(2),
            sample: permits(16),
            walk: permits(2),
        }
    }
}

impl QueryPermits {
    fn of(&self, cost: Cost) -> Arc<Semaphore> {
        match cost {
            Cost::History => self.history.clone(),
            Cost::Page => self.page.clone(),
            Cost::Sample => self.sample.clone(),
            Cost::Walk => self.walk.clone(),
        }
    }
}

/// Serializes a command's result, followed by the given fields.
pub(super) type Render = Box<dyn FnOnce(&Fields) -> String + Send>;
/// A running command whose result type is erased.
pub(super) type Pending = Pin<Box<dyn Future<Output = Result<Render, QueryError>> + Send>>;
/// Starts a command.
pub(super) type Start = fn(Server, Query) -> Pending;

/// Erases the result type of a command, so that it fits into the table of commands.
pub(super) fn erase<T: Serialize + Send + 'static>(
    _declaration: oxkeeper_api::queries::Query<T>,
    command: impl Future<Output = Result<T, QueryError>> + Send + 'static,
) -> Pending {
    Box::pin(async move { Ok(render(command.await?)) })
}

/// Postpones the serialization of `value`, which must serialize as a JSON object.
pub(super) fn render(value: impl Serialize + Send + 'static) -> Render {
    #[derive(Serialize)]
    struct Joined<'a, T> {
        #[serde(flatten)]
        value: T,
        #[serde(flatten)]
        fields: &'a Fields,
    }
    Box::new(move |fields: &Fields| json::text(&Joined { value, fields }))
}

/// Runs bounded work that takes locks on a blocking thread.
pub(super) async fn blocking<T: Send + 'static>(
    work: impl FnOnce() -> T + Send + 'static,
) -> Result<T, QueryError> {
    tokio::task::spawn_blocking(work).await.map_err(|_| {
        QueryError::new(StatusCode::SERVICE_UNAVAILABLE, "The command was interrupted")
    })
}

/// Repeats `step` on a blocking thread, with pauses, until it returns a result. Dropping the future
/// ends the search after the current step.
pub(super) async fn in_steps<S: Send + 'static, T: Send + 'static>(
    server: &Server,
    mut search: S,
    step: fn(&mut S, &Server) -> Option<T>,
) -> Result<(S, T), QueryError> {
    loop {
        let server = server.clone();
        let work = move || {
            let result = step(&mut search, &server);
            std::thread::sleep(PAUSE);
            (search, result)
        };
        match blocking(work).await? {
            (finished, Some(result)) => return Ok((finished, result)),
            (unfinished, None) => search = unfinished,
        }
    }
}

/// Runs a command when it is its turn.
pub(super) async fn run(server: Server, cost: Cost, start: Start, query: Query) -> Answer {
    let unavailable = |text: &str| QueryError::new(StatusCode::SERVICE_UNAVAILABLE, text).answer();
    let permits = server.inspector.query_permits.of(cost);
    let Ok(Ok(permit)) = timeout(QUEUE_LIMIT, permits.acquire_owned()).await else {
        return unavailable("The server is busy with other diagnostic commands. Try again later");
    };
    match timeout(RUN_LIMIT, start(server, query)).await {
        Ok(Ok(render)) => {
            let render: Render = Box::new(move |fields: &Fields| {
                let _permit = permit;
                render(fields)
            });
            Answer {
                content: Some(Box::new(Content::Render(render))),
                ..Answer::status(StatusCode::OK)
            }
        }
        Ok(Err(error)) => error.answer(),
        Err(_) => unavailable("The command did not finish in time. Try again later"),
    }
}
