//! Lists the sessions of an ensemble with their ephemeral znodes, which any one member knows.

use std::collections::{BTreeMap, BTreeSet};

use oxkeeper_api::queries::{EPHEMERAL_PAGE, SESSION_PAGE};

use super::pages::{self, Range, Rest};
use super::{Detail, Selection};
use crate::answers::{Dump, SessionId};
use crate::ensemble::{DUMP, Inspector, QueryError, Server, Unreachable};
use crate::missing_answers::{MissingAnswers, hidden_paths};

#[derive(Default)]
pub(super) struct Owner {
    pub timeout_ms: Option<i64>,
    /// The number of all its ephemerals.
    pub count: u64,
    /// The selected ephemerals.
    pub paths: Vec<String>,
}

#[derive(Default)]
pub(super) struct Owners {
    pub sessions: BTreeMap<SessionId, Owner>,
    /// The ephemerals that are not listed.
    pub rest: Rest,
    /// Whether the owners lack their timeouts, and count only the listed ephemerals.
    pub lacks_counts: bool,
}

/// Returns the ids of all open sessions, or `None` if no member lists them.
pub async fn open_sessions(
    inspector: &Inspector,
    servers: &[Server],
) -> Option<BTreeSet<SessionId>> {
    let wanted = Selection { ephemerals: Detail::Count, ..Selection::default() };
    let owners = ask(inspector, servers, &wanted, &mut MissingAnswers::default()).await?;
    Some(owners.sessions.into_keys().collect())
}

/// Returns the ephemeral znodes of `sessions` with their owners, or `None` if no member lists all.
pub(crate) async fn ephemerals_of(
    inspector: &Inspector,
    servers: &[Server],
    sessions: &BTreeSet<SessionId>,
) -> Option<Vec<(SessionId, String)>> {
    let sessions = Some(sessions.clone());
    let wanted = Selection { sessions, ephemerals: Detail::List, ..Selection::default() };
    let owners = ask(inspector, servers, &wanted, &mut MissingAnswers::default()).await;
    let owners = owners.filter(|it| it.rest.hidden == 0)?.sessions;
    let paths = |(id, owner): (_, Owner)| owner.paths.into_iter().map(move |path| (id, path));
    Some(owners.into_iter().flat_map(paths).collect())
}

/// Asks one member after the other until one answers. `dump` is the last resort.
pub(super) async fn ask<'a>(
    inspector: &Inspector,
    servers: &'a [Server],
    wanted: &Selection,
    gaps: &mut MissingAnswers<'a>,
) -> Option<Owners> {
    if wanted.ephemerals == Detail::Nothing {
        return None;
    }
    // The leader is never behind, and only its `dump` has all sessions.
    let mut servers = Vec::from_iter(servers);
    servers.sort_by_key(|server| (!server.leads(), !server.is_working()));
    let mut errors = Vec::new();
    for server in servers {
        match in_pages(inspector, server, wanted).await {
            Ok(owners) => {
                if owners.rest.hidden > 0 {
                    gaps.add("all ephemeral znodes", server, hidden_paths(owners.rest.hidden));
                }
                return Some(owners);
            }
            Err(error) => errors.push((server, error)),
        }
    }
    for index in 0..errors.len() {
        let (server, error) = &mut errors[index];
        if !error.allows_fallback() {
            continue;
        }
        *error = match inspector.ask(server, &DUMP).await {
            Ok(dump) => return Some(of_dump(dump, wanted)),
            Err(error) => error,
        };
        // A list that is too long for one member would only burden the others too.
        if server.is_working() && matches!(error, QueryError::Unreachable(Unreachable::Timeout(_)))
        {
            errors.truncate(index + 1);
            break;
        }
    }
    errors.sort_by_key(|(server, _)| server.id);
    errors.into_iter().for_each(|(server, error)| gaps.add("the ephemeral znodes", server, error));
    None
}

async fn in_pages(
    inspector: &Inspector,
    server: &Server,
    wanted: &Selection,
) -> Result<Owners, QueryError> {
    let (mut sessions, mut rest) = (BTreeMap::new(), Rest::default());
    let lacks_counts = wanted.is_by_path();
    if !lacks_counts {
        let command = SESSION_PAGE.request();
        pages::list(inspector, server, command, (wanted, Range::default()), |id, row| {
            let owner = Owner {
                timeout_ms: Some(row.timeout_ms.into()),
                count: row.ephemerals,
                paths: Vec::new(),
            };
            sessions.insert(id, owner);
        })
        .await?;
    }
    if wanted.ephemerals == Detail::List {
        let (command, range) = (EPHEMERAL_PAGE.request(), wanted.range(&wanted.from.ephemerals));
        rest = pages::list(inspector, server, command, (wanted, range), |id, row| {
            sessions.entry(id).or_default().paths.push(row.path);
        })
        .await?;
    }
    for Owner { count, paths, .. } in sessions.values_mut() {
        // An ephemeral that was created during the listing is not counted, and may appear twice.
        paths.sort_unstable();
        paths.dedup();
        *count = (*count).max(paths.len() as u64);
    }
    Ok(Owners { sessions, rest, lacks_counts })
}

fn of_dump(dump: Dump, wanted: &Selection) -> Owners {
    let mut owners = Owners::default();
    for (id, timeout_ms) in dump.sessions {
        owners.sessions.entry(id).or_default().timeout_ms = timeout_ms;
    }
    for (id, paths) in dump.ephemerals {
        let owner = owners.sessions.entry(id).or_default();
        owner.count = paths.len() as u64;
        if wanted.ephemerals == Detail::List {
            let paths = paths.into_iter().filter(|path| wanted.has_path(path));
            owner.paths = paths.take(wanted.limit.unwrap_or(usize::MAX)).collect();
        }
    }
    owners
}
