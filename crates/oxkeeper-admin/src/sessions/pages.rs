//! Reads the listings that Oxkeeper gives one bounded page at a time.

use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::Value;

use super::Selection;
use crate::answers::{SessionId, session_id};
use crate::ensemble::{Inspector, OwnCommand, QueryError, Server};

/// Up to this many sessions are listed one by one. For more, one listing of all is faster.
const MAX_SEPARATE_SESSIONS: usize = 64;

#[derive(Deserialize)]
pub(super) struct Page {
    rows: Vec<Row>,
    next: Option<String>,
    #[serde(default)]
    pub has_kinds: bool,
}

/// A row of any of the listings.
#[derive(Default, Deserialize)]
#[serde(default)]
pub(super) struct Row {
    session: String,
    pub path: String,
    pub kind: Option<String>,
    pub timeout_ms: Option<i64>,
    pub ephemerals: u64,
    pub watches: u64,
}

/// Whether the commands that copy a whole list are worth trying after this error. They are not
/// sent to a server that is merely slow or busy.
pub(super) fn allows_fallback(error: &QueryError) -> bool {
    !matches!(error, QueryError::Unreachable(_) | QueryError::Rejected(_))
}

/// Like [`Inspector::ask_own`], but also reaches a server of which only the AdminServer answers.
pub(super) async fn ask<T: DeserializeOwned>(
    inspector: &Inspector,
    server: &Server,
    command: &OwnCommand,
) -> Result<T, QueryError> {
    let Some(admin) = server.admin.as_ref().filter(|_| server.unreachable.is_some()) else {
        return inspector.ask_own(server, command).await;
    };
    if server.is_apache() {
        return Err(QueryError::Apache);
    }
    let answer = inspector.ask_admin(admin, &command.to_string()).await;
    let answer = answer.map_err(|error| match error.to_string() {
        // These words are Apache ZooKeeper's, and cannot change.
        text if text.starts_with("Unknown command") => QueryError::BadAnswer(text),
        text => QueryError::Rejected(text),
    })?;
    serde_json::from_value(Value::Object(answer))
        .map_err(|error| QueryError::BadAnswer(error.to_string()))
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
pub(super) async fn list(
    inspector: &Inspector,
    server: &Server,
    command: OwnCommand,
    (wanted, range): (&Selection, Range<'_>),
    mut take: impl FnMut(SessionId, Row),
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
            let Page { rows, next, .. } = ask(inspector, server, &command).await?;
            for row in rows {
                if let Some(id) = session_id(&row.session).filter(|id| wanted.has_session(*id)) {
                    take(id, row);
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
    let probe = OwnCommand::open("session_page").with("limit", 1);
    for server in servers {
        if server.is_working() && ask::<Page>(inspector, server, &probe).await.is_err() {
            return false;
        }
    }
    true
}
