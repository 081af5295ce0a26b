//! The command `watchers`: the watches of all kinds.
//!
//! The watches are searched one page at a time. The answer therefore has every watch that exists
//! from its start to its end, and may have those that come or go meanwhile.

use std::collections::BTreeSet;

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
    let (top, sessions) = (path_parameter(&query)?.map(str::to_owned), sessions_parameter(&query)?);
    let limit = number(&query, "limit", 0..=1_000_000, 10_000)?.min(MAX_LISTED);

    let Server { port, inspector, .. } = server.clone();
    let begin = move || {
        let clients = inspector.clients_of(&port, sessions.as_ref());
        let connections = clients.iter().map(|client| (client.id, client.session()));
        WatchSearch::new(top.as_deref(), connections.filter(|(_, session)| *session != 0), limit)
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

/// Returns the sessions of the parameter `session`, or else of the comma-separated `sessions`.
pub(super) fn sessions_parameter(query: &Query) -> Result<Option<BTreeSet<SessionId>>, QueryError> {
    let ids = match (query.get("session"), query.get("sessions")) {
        (Some(one), _) => {
            session_id(one).map(|id| [id].into()).ok_or("`session` must be a session id")
        }
        (None, Some(list)) => {
            let ids: Option<_> = list.split_terminator(',').map(session_id).collect();
            ids.ok_or("`sessions` must be a comma-separated list of session ids")
        }
        (None, None) => return Ok(None),
    };
    ids.map(Some).map_err(|rule| {
        let text = format!("The parameter {rule}, such as 0x100000a3c2f0001");
        QueryError::new(StatusCode::BAD_REQUEST, text)
    })
}

/// Parses an id, which is hexadecimal after `0x`, and otherwise decimal.
fn session_id(text: &str) -> Option<SessionId> {
    match text.strip_prefix("0x") {
        // The sessions of a server with an id above 127 are negative.
        Some(digits) => u64::from_str_radix(digits, 16).map(u64::cast_signed).ok(),
        None => text.parse().ok(),
    }
}
