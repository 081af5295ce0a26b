//! Lists who has changed a subtree, from the transactions in the backup.

use std::cmp::Reverse;

use oxkeeper_admin::sessions::Selection;
use oxkeeper_data_files::backups::query::{Query, select};
use oxkeeper_data_files::backups::subtree_changes::{Cause, Entry, Filter, Operation, Scope, find};
use oxkeeper_data_files::progress::NoProgress;

use super::frame;
use super::store::{self, Period};
use crate::pages::data::path_form;
use crate::pages::{lists, sessions};
use crate::request::{Outcome, Request};
use crate::view::format::{count, duration, grouped, now_ms, quote, time};
use crate::view::{Block, Cell, Field, Panel, Span, Table, Tone, href};

/// The kinds of change, each with its value and its label in the form.
const KINDS: [(Option<Operation>, &str, &str); 5] = [
    (Some(Operation::Delete), "delete", "Deletes"),
    (Some(Operation::Create), "create", "Creates"),
    (Some(Operation::SetData), "set-data", "Data changes"),
    (Some(Operation::SetAcl), "set-acl", "ACL changes"),
    (None, "all", "All changes"),
];

pub async fn show(request: Request) -> Outcome {
    let (path, period) = (request.path()?, Period::of(&request)?);
    let (operation, kind, _) =
        *KINDS.iter().find(|it| it.1 == request.get("kind")).unwrap_or(&KINDS[0]);
    let with_churn = !request.get("churn").is_empty();
    let page = frame("Changes", "changes", request.get("path"))
        .subtitle("Who has changed or deleted this subtree? The largest change comes first");
    let form = path_form("changes", "At or below", path, "Show")
        .hidden("at", request.get("at"))
        .field(Field::choice("kind", "Kind", kind, KINDS.map(|(_, name, label)| (name, label))))
        .field(period.field())
        .field(Field::checkbox("churn", "With ephemeral and sequential znodes", with_churn));
    let panel = Panel::new("changes", "Changes in the backup");
    let Some(opener) = &request.app.options.backups else {
        return Ok(page.full(panel.with(store::missing())).into());
    };
    let (top, timeline, (since, until)) = (path.to_owned(), opener.timeline, period.bounds());
    let read = store::read(opener, move |store, catalog, cancel| {
        let query = Query { path: &top, since, until };
        let selection =
            select(store, catalog, timeline, query, now_ms()).map_err(|error| error.to_string())?;
        let filter = Filter {
            operations: Vec::from_iter(operation),
            skip_churn: !with_churn,
            ..Filter::default()
        };
        let changes = find(store, &selection, &filter, &NoProgress, cancel);
        let caveats = store::caveats(&selection, &changes.ending);
        Ok((changes, selection.manifest.timeline, caveats, store::coverage(&selection)))
    });
    let only = operation.map(|_| format!(" --kind {kind}")).unwrap_or_default();
    let command = store::command(
        opener,
        &format!("history {} --recursive{only} {}", quote(path), period.flags()),
    );
    let read = read.await;
    let panel = panel.source(now_ms(), command).with(form);
    let (mut changes, timeline, caveats, coverage) = match read {
        Ok(read) => read,
        Err(error) => return Ok(page.full(panel.with(Block::notice(Tone::Bad, &error))).into()),
    };
    changes.entries.sort_by_key(|entry| Reverse((entry.count, entry.last.zxid)));
    let gaps = changes.gaps.iter().map(|gap| {
        format!("The backup has a gap from {} to {}", time(gap.from.time_ms), time(gap.to.time_ms))
    });
    let omitted = (changes.omitted > 0)
        .then(|| format!(" {} smaller or older entries are not shown.", grouped(changes.omitted)));
    let panel = panel
        .problems(caveats.into_iter().chain(gaps))
        .table_or(
            table(&request, &changes.entries).await,
            Block::empty("No such changes", "Choose another kind, path or time."),
        )
        .with(Block::footnote(&(coverage + &omitted.unwrap_or_default())));
    let servers: Vec<_> =
        request.app.options.inspector.connect.servers.iter().map(ToString::to_string).collect();
    let largest = changes
        .entries
        .first()
        .filter(|entry| entry.operation == Operation::Delete && !entry.may_begin_earlier);
    let undo = largest.and_then(|entry| {
        let command = entry.undo_command(&servers.join(","), timeline, &opener.flags)?;
        let explanation = format!(
            "This command returns {} to zxid {}, just before the first of its znodes was deleted at {}. \
             It also reverts later changes there. Add --dry-run to see the plan without writing.",
            entry.path,
            entry.before?,
            time(entry.first.time_ms)
        );
        let explanation = Block::Paragraph(vec![Span::plain(explanation)]);
        Some(
            Panel::new("undo", "Undo the largest delete")
                .with(explanation)
                .with(Block::code(&command)),
        )
    });
    Ok(undo.into_iter().fold(page.full(panel), |page, undo| page.full(undo)).into())
}

async fn table(request: &Request, entries: &[Entry]) -> Table {
    let mut table = Table::new(&["Time", "Change", "Path", "Session", "Client"]);
    if entries.is_empty() {
        return table;
    }
    // The backup has only session ids. The members may still know the clients behind them.
    let connections = Selection::connections();
    let (open, ended) =
        tokio::join!(lists::clients(&request.app, &connections), lists::ended(&request.app));
    for entry in entries {
        let id = format!("{:#x}", entry.session);
        let known = open.value.sessions.get(&entry.session).map(|it| (&it.from, &it.identities));
        let known = known.or_else(|| {
            ended.value.sessions.iter().find(|it| it.id == id).map(|it| (&it.from, &it.identities))
        });
        let client = match known {
            Some((from, identities)) => sessions::client(from.as_deref(), identities.as_deref()),
            None if ended.value.is_known && open.value.has_all_connections => {
                Span::muted("no member remembers it").into()
            }
            None => Cell::unknown().note("not all members list their open and ended sessions"),
        };
        let change = match entry.operation {
            Operation::Create => format!("Created {}", count(entry.count, "znode")),
            Operation::Delete => format!("Deleted {}", count(entry.count, "znode")),
            Operation::SetData => count(entry.count, "data change"),
            Operation::SetAcl => count(entry.count, "ACL change"),
        };
        let scope = match entry.scope {
            Scope::At => String::new(),
            Scope::Below => format!("Below this znode, such as {}", entry.examples.join(", ")),
            Scope::AtAndBelow => {
                format!("With its descendants, such as {}", entry.examples.join(", "))
            }
        };
        let length =
            Some(entry.last.time_ms.saturating_sub(entry.first.time_ms)).filter(|ms| *ms >= 1000);
        let history =
            href("history", &[("path", &entry.path), ("at", &entry.first.time_ms.to_string())]);
        table.row([
            Cell::from(time(entry.first.time_ms))
                .note(length.map(|ms| format!("for {}", duration(ms))).unwrap_or_default()),
            Span::strong(change).into(),
            Cell::from(Span::code(entry.path.as_str()).to(history)).note(scope),
            author(entry.session, entry.cause),
            client,
        ]);
    }
    table
}

/// The session that has made a change, or the server.
pub fn author(session: i64, cause: Cause) -> Cell {
    match cause {
        Cause::Reaper => Cell::from("The server").note("An empty container, or an expired TTL"),
        _ if session == 0 => "The server".into(),
        Cause::SessionEnd => {
            Cell::from(Span::session(&format!("{session:#x}"))).note("The session ended")
        }
        Cause::Request | Cause::Multi => Span::session(&format!("{session:#x}")).into(),
    }
}
