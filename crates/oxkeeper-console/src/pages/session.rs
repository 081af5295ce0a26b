//! The page of one session: its client and what it holds, or why it has ended.

use std::collections::BTreeMap;

use hyper::StatusCode;
use oxkeeper_admin::sessions::{Clients, EndedSession, Positions, Selection, Session};

use super::lists;
use super::paging::PAGE_ROWS;
use super::sessions::{client, connection, kind, reason};
use crate::request::{Outcome, Problem, Request};
use crate::view::format::{ago, date_time, duration, grouped, size};
use crate::view::{Block, Cell, Link, Page, Panel, Span, Table, href};

pub async fn show(request: Request) -> Outcome {
    let id = request
        .get("id")
        .strip_prefix("0x")
        .and_then(|digits| u64::from_str_radix(digits, 16).ok());
    let id = id.ok_or_else(|| {
        Problem::bad_request("A session id is hexadecimal, as in 0x100000e557a0000.")
    })? as i64;
    let name = format!("{id:#x}");
    let page = Page::new(format!("Session {name}"));
    let command = format!("oxkeeper sessions --session {name}");
    let position = |name| Ok::<_, Problem>(request.number::<u128>(name)?.map(|it| it.to_string()));
    let from = Positions { ephemerals: position("ephemerals")?, watches: position("watches")? };
    let list = lists::clients(
        &request.app,
        &Selection { limit: Some(PAGE_ROWS), from: from.clone(), ..Selection::session(id) },
    )
    .await;
    if let Some(session) = list.value.sessions.get(&id) {
        let panel = |id, title| Panel::new(id, title).source(list.read_ms, command.as_str());
        let facts = panel("session", "Connection")
            .with(facts(&list.value, session))
            .problems(&list.value.problems);
        let watches_panel = panel("watches", "Watches")
            .source(list.read_ms, format!("oxkeeper watches --session {name}"));
        let held = [
            ephemerals(panel("ephemerals", "Ephemeral znodes"), &list.value, session, &from),
            watches(watches_panel, &list.value, session, &from),
        ];
        return Ok(page.subtitle("This session is open").stack(5, [facts]).stack(7, held).into());
    }
    let ended = lists::ended(&request.app).await;
    let panel = Panel::new("session", "End").source(ended.read_ms, "oxkeeper sessions --ended");
    if let Some(session) = ended.value.sessions.iter().find(|session| session.id == name) {
        return Ok(page
            .subtitle("This session has ended")
            .stack(7, [panel.with(end(session))])
            .into());
    }
    let (status, what, explanation) = match (list.value.has_all_connections, ended.value.is_known) {
        (true, true) => (
            StatusCode::NOT_FOUND,
            "No member reports this session",
            "It is not among the open sessions, nor among the ended ones that the members remember.",
        ),
        (true, false) => (
            StatusCode::NOT_FOUND,
            "This session has no connection",
            "Whether and why it has ended is unavailable.",
        ),
        (false, _) => (
            StatusCode::OK,
            "Unavailable",
            "The session may be open on a member that has not listed its connections.",
        ),
    };
    let panel = panel.problems(list.value.gaps.iter().chain(&ended.value.problems));
    Ok(page.status(status).full(panel.with(Block::empty(what, explanation))).into())
}

fn facts(clients: &Clients, session: &Session) -> Block {
    Block::facts([
        ("Client", connection(clients, session)),
        ("Member", Cell::known(session.server.clone(), Span::plain)),
        ("Connected for", Cell::known(session.age_ms, duration)),
        ("Timeout", Cell::known(session.timeout_ms, duration)),
        ("Requests", Cell::known(session.requests, grouped)),
        ("Failed requests", Cell::known(session.errors.as_ref(), failures)),
        ("Waiting requests", Cell::known(session.outstanding, grouped)),
        ("Traffic", Cell::known(session.bytes, size)),
        ("Last operation", Cell::known(session.last_operation.clone(), Span::code)),
    ])
}

fn failures(errors: &BTreeMap<String, u64>) -> Cell {
    let each = errors.iter().map(|(name, count)| format!("{} {name}", grouped(*count)));
    Cell::from(grouped(errors.values().sum::<u64>())).note(Vec::from_iter(each).join(", "))
}

fn end(session: &EndedSession) -> Block {
    let moment = |ms| Cell::from(date_time(ms)).note(ago(ms));
    Block::facts([
        ("Reason", Cell::from(reason(session)).note(&session.message)),
        ("Ended", moment(session.ended_ms)),
        ("Last contact", Cell::known(session.last_contact_ms, moment)),
        ("Client", client(session.from.as_deref(), session.identities.as_deref())),
        ("Member", Cell::known(session.server.clone(), Span::plain)),
        ("Timeout", Cell::known(session.timeout_ms, duration)),
        ("Ephemeral znodes", Cell::known(session.ephemerals, grouped)),
    ])
}

fn ephemerals(panel: Panel, clients: &Clients, session: &Session, from: &Positions) -> Panel {
    let mut table = Table::new(&["Path"]);
    session.ephemerals.iter().for_each(|path| table.row([Span::znode(path).into()]));
    let part = Part {
        name: "ephemerals",
        is_known: clients.has_ephemerals,
        shown: session.ephemerals.len() as u64,
        total: session.ephemeral_count.unwrap_or(0),
        is_first: from.ephemerals.is_none(),
        next: clients.next.ephemerals.as_deref(),
    };
    part.finish(
        panel,
        table,
        session,
        "The locks and registrations of this session would appear here.",
    )
}

fn watches(panel: Panel, clients: &Clients, session: &Session, from: &Positions) -> Panel {
    let mut table = Table::new(&["Path", "Kind"]);
    for watch in &session.watch_kinds {
        table.row([Span::znode(&watch.path).into(), kind(watch.kind.as_deref())]);
    }
    let part = Part {
        name: "watches",
        // Only the member with the connection knows them.
        is_known: clients.has_watches && clients.gaps.is_empty() || session.watch_count == Some(0),
        shown: session.watch_kinds.len() as u64,
        total: session.watch_count.unwrap_or(0),
        is_first: from.watches.is_none(),
        next: clients.next.watches.as_deref(),
    };
    part.finish(panel, table, session, "The paths that this session watches would appear here.")
}

/// The part of a session's list that the page shows.
struct Part<'a> {
    /// The parameter that holds the position in this list.
    name: &'static str,
    is_known: bool,
    shown: u64,
    total: u64,
    is_first: bool,
    next: Option<&'a str>,
}

impl Part<'_> {
    fn finish(self, panel: Panel, table: Table, session: &Session, explanation: &str) -> Panel {
        let nothing = match self.is_known {
            true if self.total == 0 => Block::empty("None", explanation),
            true => Block::empty("None listed", explanation),
            false => Block::empty("Unavailable", "No member has listed them."),
        };
        let id = ("id", session.id.as_str());
        let first = (!self.is_first).then(|| Link::new("First", href("session", &[id])));
        let next =
            self.next.map(|next| Link::new("Next", href("session", &[id, (self.name, next)])));
        let links: Vec<_> = first.into_iter().chain(next).collect();
        let mut panel = panel.table_or(table, nothing);
        if self.shown < self.total || !links.is_empty() {
            let caption = format!("{} of {} are shown", grouped(self.shown), grouped(self.total));
            panel.push(Block::Links(caption.into(), links));
        }
        panel
    }
}
