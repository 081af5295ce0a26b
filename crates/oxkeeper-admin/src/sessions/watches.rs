//! Lists the watches of a server with `watchers`, or else with `wchc`, which omits child watches.

use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::Selection;
use crate::answers::{SessionId, session_id};
use crate::ensemble::{Inspector, OwnCommand, QueryError, Server, WATCHES};
use crate::join_all;

/// The number of watches that is requested if the caller wants all. An answer with many more would
/// exceed the size that a client accepts, so the shorter list without kinds is used then.
const MAX_WATCHES_WITH_KINDS: usize = 100_000;

/// One watch of a session.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
pub struct Watch {
    /// The watched path.
    pub path: String,
    /// `data`, `exists`, `children`, `persistent` or `persistent_recursive`, if the server says.
    pub kind: Option<String>,
}

/// The watches of one server.
pub(super) struct List {
    pub watches: Vec<(SessionId, Watch)>,
    /// Why the list has neither kinds nor child watches, if that is so.
    pub lacks_kinds: Option<String>,
    /// Why the list ends early, if it does.
    pub cut_off: Option<String>,
}

/// The answer to `watchers`.
#[derive(Deserialize)]
struct Watchers {
    total: usize,
    truncated: bool,
    watches: Vec<Entry>,
}

#[derive(Deserialize)]
struct Entry {
    path: String,
    session: String,
    kind: String,
}

/// Asks all servers at the same time. The answers are in their order.
pub(super) async fn ask_all(
    inspector: &Arc<Inspector>,
    servers: &[Server],
    wanted: &Selection,
) -> Vec<Result<List, QueryError>> {
    let mut asked = Vec::new();
    for server in servers {
        asked.push(ask(inspector.clone(), server.clone(), wanted.clone()));
    }
    join_all(asked).await
}

async fn ask(
    inspector: Arc<Inspector>,
    server: Server,
    wanted: Selection,
) -> Result<List, QueryError> {
    let limit = wanted.max_watches.unwrap_or(MAX_WATCHES_WITH_KINDS);
    let mut command = OwnCommand::restricted("watchers").with("limit", limit);
    if let Some(path) = &wanted.path {
        command = command.with("path", path);
    }
    if let Some(id) = wanted.session {
        command = command.with("session", format!("{id:#x}"));
    }
    let reason = match inspector.ask_own::<Watchers>(&server, &command).await {
        Ok(answer) if answer.truncated && wanted.max_watches.is_none() => {
            format!("{} watches are too many to list with their kinds", answer.total)
        }
        Ok(answer) => {
            let cut_off = answer.truncated.then(|| cut_off(answer.watches.len(), answer.total));
            let watches = answer.watches.into_iter().filter_map(|Entry { path, session, kind }| {
                Some((session_id(&session)?, Watch { path, kind: Some(kind) }))
            });
            return Ok(List { watches: watches.collect(), lacks_kinds: None, cut_off });
        }
        Err(reason) => reason.to_string(),
    };
    let mut watches = Vec::new();
    for (id, paths) in inspector.ask(&server, &WATCHES).await? {
        if wanted.session.is_none_or(|wanted| wanted == id) {
            let paths = paths.into_iter().filter(|path| wanted.has_path(path));
            watches.extend(paths.map(|path| (id, Watch { path, kind: None })));
        }
    }
    let limit = wanted.max_watches.unwrap_or(usize::MAX);
    let cut_off = (watches.len() > limit).then(|| cut_off(limit, watches.len()));
    watches.truncate(limit);
    Ok(List { watches, lacks_kinds: Some(reason), cut_off })
}

fn cut_off(listed: usize, total: usize) -> String {
    format!("only {listed} of {total} are listed. Select a path or a session")
}
