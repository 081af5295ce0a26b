//! The commands that list sessions, ephemerals and watches one bounded page at a time.
//!
//! The server keeps nothing between two pages: the caller passes the `next` of an answer as `from`.
//! An entry that exists during the whole listing appears exactly once.
//! Source: `docs/spec/operations.md` 3.7.

use std::collections::{BTreeMap, BTreeSet};

use oxkeeper_api::queries::answers::{Ephemeral, Page as Listed, Row, Session, Watch, WatchCount};
use oxkeeper_proto::SessionId;
use oxkeeper_state::page::{EphemeralCursor, Page};
use oxkeeper_state::path::contains;
use oxkeeper_state::watch::{ListedWatch, Modes, WatcherId};

use super::queries::{PAUSE, QueryError, Server, blocking, number};
use super::show::Query;
use super::watchers::sessions_parameter;

/// The number of entries that one step visits under the locks.
const STEP: usize = 1024;
/// Maximum number of steps for one answer, which may therefore be empty without being the last.
const MAX_STEPS: usize = 64;
/// An answer ends with the step that reaches this many rows. A larger `limit` is lowered to this.
const MAX_ROWS: usize = 4096;
/// An answer also ends with the step that reaches this many bytes of paths.
const MAX_PATH_BYTES: usize = 256 << 10;

/// A position in any of the listings. Callers treat it as opaque text.
type Cursor = u128;

/// The parameters that all listings have.
struct Wanted {
    sessions: Option<BTreeSet<SessionId>>,
    top: Option<String>,
    from: Option<Cursor>,
    limit: usize,
}

impl Wanted {
    fn of(query: &Query) -> Result<Wanted, QueryError> {
        let from = number(query, "from", 0..=Cursor::MAX, 0)?;
        Ok(Wanted {
            sessions: sessions_parameter(query)?,
            top: query.get("path").cloned(),
            from: query.contains_key("from").then_some(from),
            limit: number(query, "limit", 1..=usize::MAX, MAX_ROWS)?.min(MAX_ROWS),
        })
    }

    fn has(&self, session: SessionId) -> bool {
        self.sessions.as_ref().is_none_or(|wanted| wanted.contains(&session))
    }

    fn only_session(&self) -> Option<SessionId> {
        self.sessions.as_ref().filter(|ids| ids.len() == 1)?.first().copied()
    }

    /// The wanted connections with their sessions.
    fn connections(&self, server: &Server) -> BTreeMap<WatcherId, SessionId> {
        let clients = server.inspector.clients_of(&server.port, self.sessions.as_ref());
        let all = clients.iter().map(|client| (client.id, client.session()));
        all.filter(|(_, session)| *session != 0).collect()
    }

    /// Fills an answer. `step` gets a cursor and a budget, and takes the locks. It returns `None`
    /// in place of an item that the caller may not see. Blocks.
    fn fill<T>(
        &self,
        path_bytes: fn(&T) -> usize,
        mut step: impl FnMut(Option<Cursor>, usize) -> Page<(SessionId, Option<T>), Cursor>,
    ) -> Listed<T> {
        let (mut rows, mut next, mut bytes, mut hidden_paths) = (Vec::new(), self.from, 0, None);
        for _ in 0..MAX_STEPS {
            // If most entries do not match or are hidden, short steps make little progress.
            let has_several = self.sessions.as_ref().is_some_and(|ids| 1 < ids.len());
            let is_sparse = self.top.is_some() || has_several || hidden_paths.is_some();
            let budget = if is_sparse { STEP } else { STEP.min(self.limit - rows.len()) };
            let page = step(next, budget);
            for (session, item) in page.items.into_iter().filter(|(id, _)| self.has(*id)) {
                let Some(item) = item else {
                    *hidden_paths.get_or_insert(0) += 1;
                    continue;
                };
                bytes += path_bytes(&item);
                rows.push(Row { session: format!("{session:#x}"), item });
            }
            next = page.next;
            if next.is_none() || self.limit <= rows.len() || MAX_PATH_BYTES <= bytes {
                break;
            }
            std::thread::sleep(PAUSE);
        }
        Listed { rows, next: next.map(|cursor| cursor.to_string()), has_kinds: None, hidden_paths }
    }
}

/// Answers `session_page`: the global sessions, each with the number of its ephemerals.
pub(super) async fn sessions(server: Server, query: Query) -> Result<Listed<Session>, QueryError> {
    let wanted = Wanted::of(&query)?;
    blocking(move || {
        wanted.fill(
            |_| 0,
            |from, budget| {
                let state = server.port.shared.state.read();
                let from = from.map(|it| it as SessionId);
                let page = match &wanted.sessions {
                    Some(ids) => {
                        let mut rest = ids.range(from.unwrap_or(SessionId::MIN)..).copied();
                        let find = |id| {
                            state.sessions_page(Some(id), 1).items.pop().filter(|it| it.0 == id)
                        };
                        let items = rest.by_ref().take(budget).filter_map(find).collect();
                        Page { items, next: rest.next() }
                    }
                    None => state.sessions_page(from, budget),
                };
                let row = |(id, timeout_ms)| {
                    let ephemerals = state.ephemerals_count_of(id) as u64;
                    (id, Some(Session { timeout_ms, ephemerals }))
                };
                let next = page.next.map(|id| id.cast_unsigned().into());
                Page { items: page.items.into_iter().map(row).collect(), next }
            },
        )
    })
    .await
}

/// Answers `ephemeral_page`: the ephemerals, session by session.
pub(super) async fn ephemerals(
    server: Server,
    query: Query,
) -> Result<Listed<Ephemeral>, QueryError> {
    let wanted = Wanted::of(&query)?;
    let decode = |it: Cursor| EphemeralCursor { session: (it >> 32) as SessionId, slot: it as u32 };
    let encode = |it: EphemeralCursor| {
        Cursor::from(it.session.cast_unsigned()) << 32 | Cursor::from(it.slot)
    };
    let first = wanted.sessions.as_ref().and_then(BTreeSet::first);
    let first = first.map(|&session| EphemeralCursor { session, slot: 0 });
    blocking(move || {
        wanted.fill(
            |it: &Ephemeral| it.path.len(),
            |from, budget| {
                let from = from.map(decode).or(first);
                let state = server.port.shared.state.read();
                let Page { mut items, next } = state.ephemerals_page(from, budget);
                items.retain(|(_, path)| wanted.top.as_ref().is_none_or(|top| contains(top, path)));
                let mut visibility = server.visibility(&state);
                let row = |(id, path): (_, String)| {
                    (id, visibility.shows(&path).then_some(Ephemeral { path }))
                };
                let precedes_wanted = |next: &EphemeralCursor| {
                    wanted.sessions.as_ref().is_none_or(|ids| Some(&next.session) <= ids.last())
                };
                Page {
                    items: items.into_iter().map(row).collect(),
                    next: next.filter(precedes_wanted).map(encode),
                }
            },
        )
    })
    .await
}

/// Answers `watch_count_page`: the number of watches of each of this server's connections.
pub(super) async fn watch_counts(
    server: Server,
    query: Query,
) -> Result<Listed<WatchCount>, QueryError> {
    let wanted = Wanted::of(&query)?;
    blocking(move || {
        let connections = wanted.connections(&server);
        wanted.fill(
            |_| 0,
            |from, budget| {
                let table = server.port.shared.watches.lock();
                let mut rest = connections.range(from.unwrap_or(0) as WatcherId..);
                let some = rest.by_ref().take(budget);
                let rows = some.map(|(id, session)| {
                    (*session, Some(WatchCount { watches: table.count_of(*id) as u64 }))
                });
                Page { items: rows.collect(), next: rest.next().map(|(id, _)| Cursor::from(*id)) }
            },
        )
    })
    .await
}

/// Answers `watch_page`. A caller that is not authorized gets only what `wchc` shows.
pub(super) async fn watches(server: Server, query: Query) -> Result<Listed<Watch>, QueryError> {
    let wanted = Wanted::of(&query)?;
    blocking(move || {
        let shared = &server.port.shared;
        let only = wanted.only_session().map(|_| wanted.connections(&server).into_keys().last());
        let listed = wanted.fill(
            |it: &Watch| it.path.len(),
            |from, budget| {
                let (top, from) = (wanted.top.as_deref(), from.unwrap_or(0) as u64);
                // The replica locks the watches once for each transaction. The state's lock keeps
                // this listing from getting a step in between every two transactions of a batch.
                let (state, table) = (shared.state.read(), shared.watches.lock());
                let page = match only {
                    Some(None) => Page { items: Vec::new(), next: None },
                    Some(Some(newest)) => table.watches_page_of(newest, top, from, budget),
                    None => table.watches_page(top, from, budget),
                };
                drop(table);
                let mut visibility = server.visibility(&state);
                let shown = Vec::from_iter(page.items.iter().map(|it| visibility.shows(&it.path)));
                drop(state);
                let mut items = Vec::new();
                for (ListedWatch { watcher, path, modes }, is_shown) in
                    page.items.into_iter().zip(shown)
                {
                    let session = server.port.client(watcher).map(|client| client.session());
                    let Some(session) = session.filter(|id| *id != 0) else { continue };
                    let row =
                        |kind| (session, is_shown.then(|| Watch { path: path.clone(), kind }));
                    if server.is_authorized {
                        items.extend(modes.kinds().map(|kind| Some(kind.into())).map(row));
                    } else if modes.intersects(Modes::DATA_TABLE) {
                        items.push(row(None));
                    }
                }
                Page { items, next: page.next.map(Cursor::from) }
            },
        );
        Listed { has_kinds: Some(server.is_authorized), ..listed }
    })
    .await
}
