//! The command `watchers`: the watches of all kinds.
//!
//! The watches are searched one page at a time. The answer therefore has every watch that exists
//! from its start to its end, and may have those that come or go meanwhile.

use std::sync::Arc;
use std::time::Duration;

use axum::http::StatusCode;
use oxkeeper_proto::SessionId;
use oxkeeper_state::watch::{FoundWatch, WatchSearch};
use serde::Serialize;
use tokio::task::spawn_blocking;

use super::queries::{QueryError, Server, number};
use super::show::Query;
use super::subtree_sizes::path_parameter;

/// The budget of one page, in paths and watches.
const PAGE: usize = 2048;
/// The pause after a page. The locks are not fair, so without it the search could take them again
/// before a waiting thread has woken up.
const PAUSE: Duration = Duration::from_micros(50);
/// Maximum number of watches in an answer. A larger `limit` is lowered to this.
const MAX_LISTED: usize = 100_000;

/// The answer.
#[derive(Serialize)]
pub(super) struct Watchers {
    total: usize,
    truncated: bool,
    watches: Vec<Watch>,
}

#[derive(Serialize)]
struct Watch {
    path: Arc<str>,
    session: String,
    kind: &'static str,
}

/// Answers `GET /commands/watchers` and the `oxsu` query of that name. The caller is authorized.
/// Dropping the future ends the search.
pub(super) async fn answer(server: Server, query: Query) -> Result<Watchers, QueryError> {
    let (top, session) = (path_parameter(&query)?.map(str::to_owned), session_parameter(&query)?);
    let limit = number(&query, "limit", 0..=1_000_000, 10_000)?.min(MAX_LISTED);
    let interrupted =
        |_| QueryError::new(StatusCode::SERVICE_UNAVAILABLE, "The search was interrupted");

    let port = server.port.clone();
    let begin = move || {
        let connections = port.clients().into_iter().map(|client| (client.id, client.session()));
        let wanted = connections.filter(|(_, of)| *of != 0 && session.is_none_or(|it| it == *of));
        WatchSearch::new(top.as_deref(), wanted, limit)
    };
    let mut search = spawn_blocking(begin).await.map_err(interrupted)?;
    let mut is_complete = false;
    while !is_complete {
        let shared = server.port.shared.clone();
        let step = move || {
            // The replica locks the watches once for each transaction. The state's lock keeps
            // this search from getting a page in between every two transactions of a batch.
            let state = shared.state.read();
            let is_complete = search.step(&shared.watches.lock(), PAGE);
            drop(state);
            std::thread::sleep(PAUSE);
            (search, is_complete)
        };
        (search, is_complete) = spawn_blocking(step).await.map_err(interrupted)?;
    }
    let finish = move || {
        let (total, found) = search.finish();
        let show = |FoundWatch { path, session, kind }| Watch {
            path,
            session: format!("{session:#x}"),
            kind,
        };
        let watches: Vec<_> = found.into_iter().map(show).collect();
        Watchers { total, truncated: watches.len() < total, watches }
    };
    spawn_blocking(finish).await.map_err(interrupted)
}

/// Returns the parameter `session`, which is hexadecimal after `0x`, and otherwise decimal.
pub(super) fn session_parameter(query: &Query) -> Result<Option<SessionId>, QueryError> {
    let Some(text) = query.get("session") else { return Ok(None) };
    let session = match text.strip_prefix("0x") {
        // The sessions of a server with an id above 127 are negative.
        Some(digits) => u64::from_str_radix(digits, 16).map(u64::cast_signed),
        None => text.parse(),
    };
    session.map(Some).map_err(|_| {
        let text = "The parameter `session` must be a session id, such as 0x100000a3c2f0001";
        QueryError::new(StatusCode::BAD_REQUEST, text)
    })
}
