//! Reads the listings that Oxkeeper gives one bounded page at a time.

use oxkeeper_api::queries::answers::{Page, Row};
use oxkeeper_api::queries::{Request, SESSION_PAGE};
use serde::de::DeserializeOwned;

use super::Selection;
use crate::answers::{SessionId, session_id};
use crate::ensemble::{Inspector, QueryError, Server};

/// The paths of up to this many sessions are listed one by one. For more, one listing is faster.
const MAX_SEPARATE_SESSIONS: usize = 64;

/// The part of a listing to read.
#[derive(Clone, Copy, Default)]
pub(super) struct Range<'a> {
    pub path: Option<&'a str>,
    /// The position that an earlier call has returned.
    pub from: Option<&'a str>,
    /// The listing stops after the page that reaches this many rows.
    pub limit: Option<usize>,
    /// Whether the listing has a row for each path. Otherwise it has one for each session.
    pub has_paths: bool,
}

/// The part of a listing that was not read.
#[derive(Default)]
pub(super) struct Rest {
    /// The position at which to continue, if the limit has stopped the listing.
    pub next: Option<String>,
    /// The number of rows that the server does not show to this caller.
    pub hidden: u64,
}

/// Passes the rows of the `wanted` sessions to `take`.
pub(super) async fn list<T: DeserializeOwned>(
    inspector: &Inspector,
    server: &Server,
    command: Request<Page<T>>,
    (wanted, range): (&Selection, Range<'_>),
    mut take: impl FnMut(SessionId, T),
) -> Result<Rest, QueryError> {
    let command = range.path.into_iter().fold(command, |it, path| it.with("path", path));
    let command = range.limit.into_iter().fold(command, |it, limit| it.with("limit", limit));
    let commands = match &wanted.sessions {
        Some(ids) if range.has_paths && ids.len() <= MAX_SEPARATE_SESSIONS => {
            ids.iter().map(|id| command.clone().with("session", id)).collect()
        }
        ids => vec![command.about(ids.as_ref())],
    };
    let (mut taken, mut hidden) = (0, 0);
    for command in commands {
        let mut from = range.from.map(str::to_owned);
        loop {
            let command = from.iter().fold(command.clone(), |it, from| it.with("from", from));
            // Once the credentials have not helped, they are not tried for further pages.
            let Page { rows, next, hidden_paths, .. } = match hidden {
                0 => {
                    inspector
                        .ask_in_detail(server, &command, |it| it.hidden_paths.is_some())
                        .await?
                }
                _ => inspector.ask_own(server, &command).await?,
            };
            hidden += hidden_paths.unwrap_or(0);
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
                _ if range.limit.is_some_and(|limit| limit <= taken) => {
                    return Ok(Rest { next, hidden });
                }
                _ => next,
            };
        }
    }
    Ok(Rest { next: None, hidden })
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
