//! The page Sessions, with its three lists: open sessions, ended sessions and watches.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use oxkeeper_admin::sessions::{Clients, Detail, EndedSession, Selection, Session};

use super::data::path_form;
use super::lists;
use super::paging::Paging;
use crate::request::{Outcome, Request};
use crate::view::format::{duration, grouped, quote, time};
use crate::view::{Block, Cell, Field, Form, Link, Page, Panel, Span, Table, Tone};

/// Maximum number of watches that one page takes from each member.
const MAX_WATCHES: usize = 10_000;
/// The number of sessions that are named for one watched path.
const NAMED_WATCHERS: usize = 3;

fn frame(title: &str, route: &str) -> Page {
    let tab = |(title, to): (&str, &str)| Link::new(title, to.to_owned()).current(to == route);
    let tabs = [("Open", "sessions"), ("Ended", "ended"), ("Watches", "watches")].map(tab);
    Page { tabs: tabs.into(), ..Page::new(title) }
}

fn filter_form(route: &'static str, request: &Request) -> Form {
    Form::get(route, "Filter").field(Field::text(
        "filter",
        "Id, host or identity",
        request.get("filter"),
    ))
}

/// Whether `filter` is empty, or part of one of `texts`.
fn matches<'a>(filter: &str, texts: impl IntoIterator<Item = &'a String>) -> bool {
    texts.into_iter().any(|text| text.contains(filter.trim()))
}

/// The address of a session's client, with its identities below it.
pub fn client(from: Option<&str>, identities: Option<&[String]>) -> Cell {
    Cell::known(from, Span::plain).note(identities.unwrap_or_default().join(", "))
}

/// Like [`client`], and says so if the session has no connection.
pub fn connection(clients: &Clients, session: &Session) -> Cell {
    match &session.from {
        None if clients.has_all_connections => Span::badge(Tone::Warning, "disconnected").into(),
        from => client(from.as_deref(), session.identities.as_deref()),
    }
}

pub fn reason(session: &EndedSession) -> Span {
    Span::badge(
        if session.reason == "closed" { Tone::Neutral } else { Tone::Warning },
        session.reason.as_str(),
    )
}

pub async fn open(request: Request) -> Outcome {
    let list = lists::clients(
        &request.app,
        &Selection { ephemerals: Detail::Count, ..Selection::connections() },
    )
    .await;
    let (clients, filter, paging) = (&list.value, request.get("filter"), Paging::of(&request)?);
    let is_wanted = |it: &&Session| {
        matches(filter, [&it.id].into_iter().chain(&it.from).chain(it.identities.iter().flatten()))
    };
    let mut sessions: Vec<_> = clients.sessions.values().filter(is_wanted).collect();
    let order = request.get("order");
    sessions.sort_by_key(|session| match order {
        "ephemerals" => Reverse(session.ephemeral_count.unwrap_or(0)),
        "watches" => Reverse(session.watch_count.unwrap_or(0)),
        "newest" => Reverse(u64::MAX - session.age_ms.map_or(u64::MAX, i64::unsigned_abs)),
        _ => Reverse(session.requests.unwrap_or(0)),
    });
    let titles = [
        "Session",
        "Client",
        "Member",
        ">Connected for",
        ">Timeout",
        ">Ephemerals",
        ">Watches",
        ">Requests",
    ];
    let mut table = Table::new(&titles);
    for session in paging.rows(&sessions) {
        table.row([
            Span::session(&session.id).into(),
            connection(clients, session),
            Cell::known(session.server.clone(), Span::plain),
            Cell::known(session.age_ms, duration),
            Cell::known(session.timeout_ms, duration),
            Cell::known(session.ephemeral_count, grouped),
            Cell::known(session.watch_count, grouped),
            Cell::known(session.requests, grouped),
        ]);
    }
    let nothing = match clients.has_connections || clients.has_ephemerals {
        true => Block::empty(
            "No sessions",
            "Each client that connects, and matches the filter, appears here.",
        ),
        false => Block::empty("Unavailable", "No member has listed its sessions."),
    };
    let orders = [
        ("requests", "Requests"),
        ("ephemerals", "Ephemerals"),
        ("watches", "Watches"),
        ("newest", "Newest"),
    ];
    let mut panel = Panel::new("sessions", "Open sessions")
        .source(list.read_ms, "oxkeeper sessions")
        .with(
            filter_form("sessions", &request).field(Field::choice("order", "Order", order, orders)),
        )
        .problems(&clients.problems)
        .table_or(table, nothing);
    if !sessions.is_empty() {
        panel.push(paging.links(
            sessions.len(),
            "sessions",
            &[("filter", filter), ("order", order)],
        ));
    }
    Ok(frame("Sessions", "sessions").subtitle("What does each client hold?").full(panel).into())
}

pub async fn ended(request: Request) -> Outcome {
    let list = lists::ended(&request.app).await;
    let (ended, filter, paging) = (&list.value, request.get("filter"), Paging::of(&request)?);
    let is_wanted = |it: &&EndedSession| {
        matches(
            filter,
            [&it.id, &it.reason].into_iter().chain(&it.from).chain(it.identities.iter().flatten()),
        )
    };
    let mut sessions: Vec<_> = ended.sessions.iter().filter(is_wanted).collect();
    if super::paging::PAGE_ROWS < sessions.len() {
        // Routine closes must not push an expiry off the first page.
        sessions.sort_by_key(|it| it.reason != "expired");
    }
    let mut table = Table::new(&["Session", "Ended", "Client", "Reason", "Details", ">Ephemerals"]);
    for session in paging.rows(&sessions) {
        table.row([
            Span::session(&session.id).into(),
            time(session.ended_ms).into(),
            client(session.from.as_deref(), session.identities.as_deref()),
            reason(session).into(),
            session.message.as_str().into(),
            Cell::known(session.ephemerals, grouped),
        ]);
    }
    let nothing = match ended.is_known {
        true => Block::empty(
            "No ended sessions",
            "Each member remembers the last 1,024 of each kind since it started.",
        ),
        false => Block::empty("Unavailable", "No member has listed its ended sessions."),
    };
    let mut panel = Panel::new("ended", "Ended sessions")
        .source(list.read_ms, "oxkeeper sessions --ended")
        .with(filter_form("ended", &request))
        .problems(&ended.problems)
        .table_or(table, nothing);
    if !sessions.is_empty() {
        panel.push(paging.links(sessions.len(), "ended", &[("filter", filter)]));
    }
    Ok(frame("Ended sessions", "ended").subtitle("Why did that session end?").full(panel).into())
}

pub async fn watches(request: Request) -> Outcome {
    let (path, paging) = (request.path()?, Paging::of(&request)?);
    let wanted = Selection { limit: Some(MAX_WATCHES), ..Selection::watches_below(path) };
    let list = lists::clients(&request.app, &wanted).await;
    let mut watchers: BTreeMap<_, Vec<&Session>> = BTreeMap::new();
    for session in list.value.sessions.values() {
        session
            .watch_kinds
            .iter()
            .for_each(|watch| watchers.entry(watch).or_default().push(session));
    }
    let mut watchers = Vec::from_iter(watchers);
    watchers.sort_by_key(|(_, sessions)| Reverse(sessions.len()));
    let mut table = Table::new(&["Path", "Kind", ">Sessions", "Clients"]);
    for (watch, sessions) in paging.rows(&watchers) {
        let mut named = Vec::new();
        for session in sessions.iter().take(NAMED_WATCHERS) {
            let name = session.from.as_deref().unwrap_or(&session.id).into();
            named.extend([Span { text: name, ..Span::session(&session.id) }, Span::plain(" ")]);
        }
        let more = sessions.len().saturating_sub(NAMED_WATCHERS);
        named.extend((more > 0).then(|| Span::muted(format!("and {} more", grouped(more as u64)))));
        table.row([
            Span::znode(&watch.path).into(),
            kind(watch.kind.as_deref()),
            grouped(sessions.len() as u64).into(),
            named.into(),
        ]);
    }
    let nothing = match list.value.has_watches {
        true => Block::empty(
            "No watches",
            "Watches at or below this path appear here, with their sessions.",
        ),
        false => Block::empty("Unavailable", "No member has listed its watches."),
    };
    let mut panel = Panel::new("watches", "Watched paths")
        .source(list.read_ms, format!("oxkeeper watches --path {}", quote(path)))
        .with(path_form("watches", "At or below", path, "Show"))
        .problems(&list.value.problems)
        .table_or(table, nothing);
    if !watchers.is_empty() {
        panel.push(paging.links(watchers.len(), "watches", &[("path", path)]));
    }
    Ok(frame("Watches", "watches").subtitle("Who is waiting for a change?").full(panel).into())
}

/// The kind of a watch. The lists without kinds have only those that `getData` and `exists` set.
pub fn kind(kind: Option<&str>) -> Cell {
    kind.unwrap_or("data or exists").replace('_', " ").into()
}
