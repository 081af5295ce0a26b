//! `oxkeeper watches`: the watched znodes, and the sessions that watch them.

use std::collections::{BTreeMap, BTreeSet};
use std::process::ExitCode;

use clap::Args;
use oxkeeper_admin::sessions::{Clients, Detail, Selection};
use oxkeeper_cli_common::{Failure, OutputArgs, Table, output};
use oxkeeper_host::units::plain_count;
use serde::Serialize;

use super::{Filter, NOTHING_KNOWN, collect, print};
use crate::ask::AskArgs;
use crate::listing;

const AFTER_HELP: &str = "\
Oxkeeper lists all watches with their kinds for the super user (--auth, --jaas or --cert). \
Otherwise, and for Apache ZooKeeper, the list has no kinds and no child watches, and each server \
needs an AdminServer, or cons and wchc in its 4lw.commands.whitelist.

Exit codes:
  0  Every server listed its watches. A note says if child watches are missing
  1  The list is incomplete
  2  The arguments are wrong
  3  No serving server was found

Examples:
  oxkeeper watches                              All watched paths, by number of watches
  oxkeeper watches --path /app --long           The watches under /app, with their sessions
  oxkeeper watches --session 0x1a2b1841e400000  The watches of one session";

/// List watched znodes and the sessions that watch them
#[derive(Args, Debug)]
#[command(after_help = AFTER_HELP)]
pub struct WatchesArgs {
    #[command(flatten)]
    filter: Filter,
    #[command(flatten)]
    output: OutputArgs,
    #[command(flatten)]
    ask: AskArgs,
}

/// A watched znode.
#[derive(Debug, Default, Serialize)]
struct Watched {
    path: String,
    /// Each watching session once, with its address if that is known.
    by: Vec<(String, Option<String>)>,
    /// Each watch. A session can have several kinds on one znode.
    watches: Vec<Watcher>,
}

#[derive(Debug, Serialize)]
struct Watcher {
    session: String,
    from: Option<String>,
    kind: Option<String>,
}

/// Runs `oxkeeper watches`.
pub fn watches(args: &WatchesArgs) -> Result<ExitCode, Failure> {
    let wanted = Selection {
        ephemerals: Detail::Nothing,
        watches: Detail::List,
        details: false,
        ..args.filter.selection()
    };
    let clients = collect(&args.ask, args.output, &args.filter, wanted)?;
    let watched = watched(&clients, &args.filter);
    let result = match args.output.is_json() {
        true => output::json(&watched),
        false if watched.is_empty() && !clients.gaps.is_empty() => NOTHING_KNOWN.to_owned(),
        false => text(&watched, args.filter.long),
    };
    Ok(print(&result, &clients.gaps, &clients.problems, args.output))
}

fn text(watched: &[Watched], is_long: bool) -> String {
    let line = |Watcher { session, from, kind }: &Watcher| {
        let kind = kind.as_ref().map_or(String::new(), |kind| format!("  {kind}"));
        listing::detail(&format!("{session}  {}{kind}", output::or_dash(from.as_ref())))
    };
    let below = |it: &Watched| it.watches.iter().filter(|_| is_long).map(line).collect();
    let kinds = |it: &Watched| {
        let kinds = it.watches.iter().map(|watch| watch.kind.as_deref().unwrap_or("-"));
        Vec::from_iter(kinds.collect::<BTreeSet<_>>()).join(",")
    };
    let all = || watched.iter().flat_map(|it| &it.watches);
    let rows = watched.iter();
    let table = match all().any(|watch| watch.kind.is_some()) {
        true => {
            let row = |it: &Watched| vec![it.watches.len().to_string(), kinds(it), it.path.clone()];
            Table::new(&[">WATCHES", "KINDS", "PATH"], rows.map(row))
        }
        false => {
            let row = |it: &Watched| vec![it.watches.len().to_string(), it.path.clone()];
            Table::new(&[">WATCHES", "PATH"], rows.map(row))
        }
    };
    let sessions: BTreeSet<_> = all().map(|watch| &watch.session).collect();
    format!(
        "{}\n{} on {}, set by {}.\n",
        table.wrapped().details(watched.iter().map(below).collect()).text(),
        plain_count(all().count(), "watch"),
        plain_count(watched.len(), "znode"),
        plain_count(sessions.len(), "session")
    )
}

fn watched(clients: &Clients, filter: &Filter) -> Vec<Watched> {
    let mut paths: BTreeMap<&String, Watched> = BTreeMap::new();
    for session in clients.sessions.values().filter(|it| filter.has_address(it.from.as_deref())) {
        for path in &session.watches {
            paths.entry(path).or_default().by.push((session.id.clone(), session.from.clone()));
        }
        for watch in &session.watch_kinds {
            paths.entry(&watch.path).or_default().watches.push(Watcher {
                session: session.id.clone(),
                from: session.from.clone(),
                kind: watch.kind.clone(),
            });
        }
    }
    let named = paths.into_iter().map(|(path, watched)| Watched { path: path.clone(), ..watched });
    let mut watched: Vec<_> = named.collect();
    watched.sort_by_key(|watched| std::cmp::Reverse(watched.watches.len()));
    watched
}
