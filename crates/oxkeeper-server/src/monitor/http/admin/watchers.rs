//! The command `watchers`: the watches of all kinds.
//!
//! The watches are searched one page at a time. The answer therefore has every watch that exists
//! from its start to its end, and may have those that come or go meanwhile.

use axum::http::StatusCode;
use oxkeeper_api::queries::answers;
use oxkeeper_api::queries::answers::Watchers;
use oxkeeper_proto::SessionId;
use oxkeeper_state::watch::{FoundWatch, WatchSearch};

use super::queries::{QueryError, Server, blocking, in_steps, number};
use super::show::Query;
use super::subtree_sizes::path_parameter;

/// The budget of one page, in paths and watches.
const PAGE: usize = 2048;
/// Maximum number of watches in an answer. A larger `limit` is lowered to this.
const MAX_LISTED: usize = 100_000;

/// Answers `GET /commands/watchers` and the `oxsu` query of that name. The caller is authorized.
/// Dropping the future ends the search.
pub(super) async fn answer(server: Server, query: Query) -> Result<Watchers, QueryError> {
    let (top, session) = (path_parameter(&query)?.map(str::to_owned), session_parameter(&query)?);
    let limit = number(&query, "limit", 0..=1_000_000, 10_000)?.min(MAX_LISTED);

    let port = server.port.clone();
    let begin = move || {
        let connections = port.clients().into_iter().map(|client| (client.id, client.session()));
        let wanted = connections.filter(|(_, of)| *of != 0 && session.is_none_or(|it| it == *of));
        WatchSearch::new(top.as_deref(), wanted, limit)
    };
    let steps = in_steps(&server, blocking(begin).await?, |search, server| {
        let shared = &server.port.shared;
        // The replica locks the watches once for each transaction. The state's lock keeps this
        // search from getting a page in between every two transactions of a batch.
        let _state = shared.state.read();
        search.step(&shared.watches.lock(), PAGE).then_some(())
    });
    let (search, ()) = steps.await?;
    let finish = move || {
        let (total, found) = search.finish();
        let show = |FoundWatch { path, session, kind }| answers::FoundWatch {
            path,
            session: format!("{session:#x}"),
            kind: kind.into(),
        };
        let watches: Vec<_> = found.into_iter().map(show).collect();
        Watchers { total, truncated: watches.len() < total, watches }
    };
    blocking(finish).await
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
