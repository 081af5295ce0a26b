//! Counts or lists the watches of a server: in pages if it can, or else with `watchers`, or else
//! with `wchc`, which omits child watches.

use std::collections::BTreeMap;
use std::sync::Arc;

use oxkeeper_api::queries::answers::FoundWatch;
use oxkeeper_api::queries::{WATCH_COUNT_PAGE, WATCH_PAGE, WATCHERS};
use serde::Serialize;

use super::pages::{self, Range};
use super::{Detail, Selection};
use crate::answers::{SessionId, session_id};
use crate::ensemble::{Inspector, QueryError, Server, WATCHES};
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
#[derive(Default)]
pub(super) struct List {
    /// The number of all watches of each session that has any, if that is known.
    pub counts: Option<BTreeMap<SessionId, u64>>,
    /// The position of the next watches, if the list ends early and can be continued.
    pub next: Option<String>,
    pub watches: Vec<(SessionId, Watch)>,
    /// Why the list has neither kinds nor child watches, if that is so.
    pub lacks_kinds: Option<String>,
    /// Why the list ends early, if it does.
    pub cut_off: Option<String>,
    /// The number of watches that the server does not show to this caller.
    pub hidden: u64,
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
    match in_pages(&inspector, &server, &wanted).await {
        Err(error) if error.allows_fallback() => at_once(&inspector, &server, &wanted).await,
        result => result,
    }
}

/// Counts the watches of each wanted session, if `server` lists in pages.
pub(super) async fn counts(
    inspector: &Inspector,
    server: &Server,
    wanted: &Selection,
) -> Result<BTreeMap<SessionId, u64>, QueryError> {
    let mut counts = BTreeMap::new();
    let command = WATCH_COUNT_PAGE.request();
    pages::list(inspector, server, command, (wanted, Range::default()), |id, row| {
        counts.insert(id, row.watches);
    })
    .await?;
    Ok(counts)
}

async fn in_pages(
    inspector: &Inspector,
    server: &Server,
    wanted: &Selection,
) -> Result<List, QueryError> {
    let mut list = List::default();
    if !wanted.is_by_path() {
        list.counts = Some(counts(inspector, server, wanted).await?);
    }
    if wanted.watches == Detail::List {
        let (server, command) = match authorized(inspector, server).await {
            Ok(server) => (server, WATCH_PAGE.request().authorized()),
            Err(reason) => {
                list.lacks_kinds = Some(reason.to_string());
                (server.clone(), WATCH_PAGE.request())
            }
        };
        let range = wanted.range(&wanted.from.watches);
        let rest = pages::list(inspector, &server, command, (wanted, range), |id, row| {
            list.watches.push((id, Watch { path: row.path, kind: row.kind.map(String::from) }));
        })
        .await?;
        (list.next, list.hidden) = (rest.next, rest.hidden);
        if list.next.is_some() && wanted.only_session().is_none() {
            let listed = list.watches.len();
            list.cut_off =
                Some(format!("the list ends after {listed}. Select a path or a session"));
        }
    }
    Ok(list)
}

/// Returns `server` as it must be asked to show all kinds of watches. Its client port may accept a
/// login that HTTP cannot carry.
async fn authorized(inspector: &Inspector, server: &Server) -> Result<Server, QueryError> {
    let probe = WATCH_PAGE.request().authorized().with("session", 0);
    let mut server = server.clone();
    while inspector.ask_own(&server, &probe).await?.has_kinds != Some(true) {
        server
            .admin
            .take()
            .filter(|_| server.address.is_some())
            .ok_or(QueryError::NeedsSuperUser)?;
    }
    Ok(server)
}

async fn at_once(
    inspector: &Inspector,
    server: &Server,
    wanted: &Selection,
) -> Result<List, QueryError> {
    let limit = wanted.limit.unwrap_or(MAX_WATCHES_WITH_KINDS);
    let mut command = WATCHERS.request().with("limit", limit);
    if let Some(path) = &wanted.path {
        command = command.with("path", path);
    }
    if let Some(id) = wanted.only_session() {
        command = command.with("session", format!("{id:#x}"));
    }
    let reason = match inspector.ask_own(server, &command).await {
        Ok(answer) if answer.truncated && wanted.limit.is_none() => {
            format!("{} watches are too many to list with their kinds", answer.total)
        }
        Ok(answer) => {
            let cut_off = answer.truncated.then(|| cut_off(answer.watches.len(), answer.total));
            let watches =
                answer.watches.into_iter().filter_map(|FoundWatch { path, session, kind }| {
                    Some((
                        session_id(&session)?,
                        Watch { path: path.to_string(), kind: Some(kind.into()) },
                    ))
                });
            return Ok(List { watches: watches.collect(), cut_off, ..List::default() });
        }
        Err(reason) => reason.to_string(),
    };
    let (mut watches, mut counts) = (Vec::new(), BTreeMap::new());
    for (id, paths) in inspector.ask(server, &WATCHES).await? {
        counts.insert(id, paths.len() as u64);
        if wanted.watches == Detail::List && wanted.has_session(id) {
            let paths = paths.into_iter().filter(|path| wanted.has_path(path));
            watches.extend(paths.map(|path| (id, Watch { path, kind: None })));
        }
    }
    let limit = wanted.limit.unwrap_or(usize::MAX);
    let cut_off = (watches.len() > limit).then(|| cut_off(limit, watches.len()));
    watches.truncate(limit);
    Ok(List {
        watches,
        lacks_kinds: Some(reason),
        cut_off,
        counts: Some(counts),
        ..List::default()
    })
}

fn cut_off(listed: usize, total: usize) -> String {
    format!("only {listed} of {total} are listed. Select a path or a session")
}
