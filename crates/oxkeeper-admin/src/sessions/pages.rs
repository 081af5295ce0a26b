//! Reads the listings that Oxkeeper gives one bounded page at a time.

use oxkeeper_common::queries::answers::{Page, Row};
use oxkeeper_common::queries::{Request, SESSION_PAGE};
use serde::de::DeserializeOwned;

use super::Selection;
use crate::answers::{SessionId, session_id};
use crate::ensemble::{Inspector, QueryError, Server};

/// Up to this many sessions are listed one by one. For more, one listing of all is faster.
const MAX_SEPARATE_SESSIONS: usize = 64;

/// Whether the commands that copy a whole list are worth trying after this error. They are not
/// sent to a server that is merely slow or busy.
pub(super) fn allows_fallback(error: &QueryError) -> bool {
    !matches!(error, QueryError::Unreachable(_) | QueryError::Rejected(_))
}

/// The part of a listing to read.
#[derive(Clone, Copy, Default)]
pub(super) struct Range<'a> {
    pub path: Option<&'a str>,
    /// The position that an earlier call has returned.
    pub from: Option<&'a str>,
    /// The listing stops after the page that reaches this many rows.
    pub limit: Option<usize>,
}

/// Passes the rows of the `wanted` sessions to `take`. Returns the position at which to continue,
/// if the limit has stopped the listing.
pub(super) async fn list<T: DeserializeOwned>(
    inspector: &Inspector,
    server: &Server,
    command: Request<Page<T>>,
    (wanted, range): (&Selection, Range<'_>),
    mut take: impl FnMut(SessionId, T),
) -> Result<Option<String>, QueryError> {
    let command = range.path.into_iter().fold(command, |it, path| it.with("path", path));
    let command = range.limit.into_iter().fold(command, |it, limit| it.with("limit", limit));
    let commands = match &wanted.sessions {
        Some(ids) if ids.len() <= MAX_SEPARATE_SESSIONS => {
            ids.iter().map(|id| command.clone().with("session", id)).collect()
        }
        _ => vec![command],
    };
    let mut taken = 0;
    for command in commands {
        let mut from = range.from.map(str::to_owned);
        loop {
            let command = from.iter().fold(command.clone(), |it, from| it.with("from", from));
            let Page { rows, next, .. } = inspector.ask_own(server, &command).await?;
            for Row { session, item } in rows {
                if let Some(id) = session_id(&session).filter(|id| wanted.has_session(*id)) {
                    take(id, item);
                    taken += 1;
                }
            }
            from = match next {
                None => break,
                _ if next == from => {
                    return Err(QueryError::BadAnswer("the list does not advance".to_owned()));
                }
                _ if range.limit.is_some_and(|limit| limit <= taken) => return Ok(next),
                _ => next,
            };
        }
    }
    Ok(None)
}

/// Whether the servers list in pages, so that asking twice for a part costs less than asking once
/// for everything.
pub async fn lists_in_pages(inspector: &Inspector, servers: &[Server]) -> bool {
    let probe = SESSION_PAGE.request().with("limit", 1);
    for server in servers {
        if server.is_working() && inspector.ask_own(server, &probe).await.is_err() {
            return false;
        }
    }
    true
}
