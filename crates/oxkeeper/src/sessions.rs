//! `oxkeeper sessions`: the sessions of an ensemble, with their ephemeral znodes and watches.

mod close;
mod ended;
mod limits;
mod watches;

use std::collections::{BTreeMap, BTreeSet};
use std::process::ExitCode;
use std::sync::Arc;

use clap::{ArgGroup, Args};
use oxkeeper_admin::answers::{SessionId, host};
use oxkeeper_admin::ensemble::{Ensemble, Inspector};
use oxkeeper_admin::sessions::{Clients, Detail, Selection, Session, lists_in_pages};
use oxkeeper_api::rate::Rate;
use oxkeeper_cli_common::variables::super_auth;
use oxkeeper_cli_common::{Activity, Failure, OutputArgs, Table, block_on, output};
use oxkeeper_config::rate_limits::parse_rate;
use oxkeeper_host::units::{duration, plain_count};
use oxkeeper_live_tree::path::contains;

pub use self::watches::{WatchesArgs, watches};
use crate::ask::AskArgs;
use crate::listing;

const SESSIONS_HELP: &str = "\
Oxkeeper always answers the super user (--auth, --jaas or --cert). Otherwise each server needs an \
AdminServer, or cons, dump and wchc in its 4lw.commands.whitelist.

A session without an address has lost its connection, unless a note says that a server is missing. \
It expires after its timeout, and its ephemeral znodes are then deleted.

Identities, child watches and --ended need Oxkeeper and the super user. Oxkeeper also shows only to \
the super user the paths below a znode that not everybody may read. Each server remembers the \
last 1,024 closed sessions since it started, and at least as many expired ones.

--close, --limit and --limits need the super user too. --close disconnects the client, and ends \
its session once the client has noticed that, or else after the session timeout. --limit applies \
to each server separately, until that server restarts.

Columns:
  AGE      Age of the connection
  WAITING  Outstanding requests
  BYTES    Size of the requests and replies, if the server counts it
  -        The servers do not report this value

Exit codes:
  0  The list is complete, or the change was made
  1  The list or the change is incomplete, or the change failed
  2  The arguments are wrong
  3  No serving server was found, or with --ended, no server answered

Examples:
  oxkeeper sessions                              All sessions, by number of watches
  oxkeeper sessions --path /app/locks/leader     The holder of this lock
  oxkeeper sessions --from 10.0.0.7 --long       The sessions of one host, with their znodes
  oxkeeper sessions --by-host                    One line for each host
  oxkeeper sessions --session 0x1a2b1841e400000  Everything that one session holds
  oxkeeper sessions --ended --long               Why sessions were closed or expired
  oxkeeper sessions --close 0x1a2b1841e400000    End one session, and free its locks
  oxkeeper sessions --close --from 10.0.0.7      End the sessions of one host
  oxkeeper sessions --close --identity sasl:app  End the sessions of one user
  oxkeeper sessions --limit 100 --from 10.0.0.7  Slow a host to 100 requests per second";

/// Replaces an empty table if answers are missing, because the table would claim too much.
const NOTHING_KNOWN: &str = "Nothing was found, but some answers are missing.\n";

const NO_SUCH_SESSION: &str =
    "The session was not found. Add --ended to see whether it has ended.\n";

/// List client sessions and what they hold, close them, or limit their rate
#[derive(Args, Debug)]
#[command(after_help = SESSIONS_HELP)]
#[command(group(ArgGroup::new("control").conflicts_with_all(["by_host", "ended", "path", "long"])))]
pub struct SessionsArgs {
    #[command(flatten)]
    filter: Filter,
    /// Print one line for each client host
    #[arg(long, conflicts_with = "long")]
    by_host: bool,
    /// List the sessions that ended recently, newest first, with the reason
    #[arg(long, conflicts_with_all = ["by_host", "path"])]
    ended: bool,
    /// Close the session with this id, or those of --from or --identity, and delete their ephemeral
    /// znodes
    #[arg(long, group = "control", value_name = "ID", value_parser = listing::session)]
    #[allow(clippy::option_option, reason = "this is how clap declares an optional value")]
    close: Option<Option<SessionId>>,
    /// Only list the sessions that --close would close
    #[arg(long, requires = "close", conflicts_with_all = ["limit", "limits"])]
    dry_run: bool,
    /// Close without waiting for the client, which may then still believe that it holds a lock
    #[arg(long, requires = "close", conflicts_with_all = ["limit", "limits"])]
    force: bool,
    /// Delay the clients of --from or --identity above this rate per second: requests (100), bytes
    /// (1MiB), both (100,1MiB), or off
    #[arg(long, group = "control", conflicts_with = "session")]
    #[arg(value_name = "RATE", value_parser = parse_rate)]
    limit: Option<Rate>,
    /// The identity for --close or --limit, as --long shows it, such as digest:app
    #[arg(long, value_name = "NAME", requires = "control")]
    #[arg(conflicts_with_all = ["from", "limits", "session", "by_host", "ended", "path", "long"])]
    identity: Option<String>,
    /// List the rate limits, and how many requests they have delayed
    #[arg(long, group = "control", conflicts_with_all = ["from", "session"])]
    limits: bool,
    #[command(flatten)]
    output: OutputArgs,
    #[command(flatten)]
    ask: AskArgs,
}

#[derive(Args, Debug)]
struct Filter {
    /// Show only entries for this znode and its descendants
    #[arg(long, value_name = "PATH", value_parser = listing::absolute_path)]
    path: Option<String>,
    /// Show only clients with this IP address, or this IP:PORT
    #[arg(long, value_name = "ADDRESS")]
    from: Option<String>,
    /// Show only the session with this hexadecimal id
    #[arg(long, value_name = "ID", value_parser = listing::session)]
    session: Option<SessionId>,
    /// List each session's identities and ephemeral znodes, or the sessions that watch each path
    #[arg(long, short)]
    long: bool,
}

impl Filter {
    fn has_path(&self, path: &str) -> bool {
        self.path.as_deref().is_none_or(|top| contains(top, path))
    }

    /// Whether to show details, as is always done for a single session.
    fn is_long(&self) -> bool {
        self.long || self.session.is_some()
    }

    fn has_address(&self, from: Option<&str>) -> bool {
        let Some(wanted) = &self.from else { return true };
        from.is_some_and(|from| from == wanted || host(from) == wanted)
    }

    fn has_session(&self, session: &Session) -> bool {
        let mut paths = session.ephemerals.iter().chain(&session.watches);
        self.has_address(session.from.as_deref())
            && (self.path.is_none() || paths.any(|path| self.has_path(path)))
    }

    /// Returns the least that the servers must send to decide [`Self::has_session`].
    fn selection(&self) -> Selection {
        let detail = if self.path.is_some() { Detail::List } else { Detail::Count };
        Selection {
            sessions: self.session.map(|id| [id].into()),
            path: self.path.clone(),
            ephemerals: detail,
            watches: detail,
            ..Selection::connections()
        }
    }

    /// Limits `wanted` to the matching sessions if it would list the paths of all the others too.
    async fn narrow(
        &self,
        wanted: &mut Selection,
        inspector: &Arc<Inspector>,
        ensemble: &Ensemble,
    ) {
        let lists_all = wanted.sessions.is_none()
            && wanted.path.is_none()
            && [wanted.ephemerals, wanted.watches].contains(&Detail::List);
        let is_selective = self.path.is_some() || self.from.is_some();
        if lists_all && is_selective && lists_in_pages(inspector, &ensemble.servers).await {
            let mut found = Clients::ask(inspector, ensemble, &self.selection()).await;
            found.sessions.retain(|_, session| self.has_session(session));
            wanted.sessions = found.gaps.is_empty().then(|| found.sessions.into_keys().collect());
        }
    }
}

/// Asks all servers. Fails if none gives the list, because an empty table would claim that there
/// are no sessions. JSON output is still an array then.
fn collect(
    ask: &AskArgs,
    format: OutputArgs,
    filter: &Filter,
    mut wanted: Selection,
) -> Result<Clients, Failure> {
    let inspector = ask.or_auth(super_auth).inspector()?;
    let activity = Activity::start("Querying the servers");
    let clients = block_on(async {
        let ensemble = listing::serving(&inspector).await?;
        filter.narrow(&mut wanted, &inspector, &ensemble).await;
        let clients = Clients::ask(&inspector, &ensemble, &wanted).await;
        let wants_sessions = wanted.ephemerals != Detail::Nothing;
        let has_sessions = clients.has_connections || clients.has_ephemerals;
        if clients.has_watches || (has_sessions && wants_sessions) {
            return Ok(clients);
        }
        let what = if wants_sessions { "sessions" } else { "watches" };
        let failure = Failure::new(format!("the servers are serving, but none lists its {what}"));
        Err(failure.hint(clients.gaps.join("\n")))
    })?;
    drop(activity);
    if clients.is_err() && format.is_json() {
        output::print("[]\n");
    }
    clients
}

/// Prints a result with its `gaps` and other `problems`. Only gaps make the command fail.
fn print(result: &str, gaps: &[String], problems: &[String], format: OutputArgs) -> ExitCode {
    let others = problems.iter().filter(|problem| !gaps.contains(problem));
    let all: Vec<_> = gaps.iter().chain(others).cloned().collect();
    let heading = if gaps.is_empty() { "" } else { "This list is incomplete:\n" };
    listing::print(result, &format!("{heading}{}", listing::notes(&all)), format, gaps.is_empty())
}

fn ephemeral_count(session: &Session) -> usize {
    session.ephemeral_count.unwrap_or(0) as usize
}

fn watch_count(session: &Session) -> usize {
    session.watch_kinds.len().max(session.watch_count.unwrap_or(0) as usize)
}

/// Formats a number of ephemeral znodes and one of watches, each as `-` if it is unknown.
fn counts(clients: &Clients, ephemerals: usize, watches: usize) -> [String; 2] {
    [clients.has_ephemerals.then_some(ephemerals), clients.has_watches.then_some(watches)]
        .map(output::or_dash)
}

/// Formats the line of a session's identities, or nothing if it has none or they are unknown.
fn identities(identities: &Option<Vec<String>>) -> String {
    let known = identities.as_ref().filter(|known| !known.is_empty());
    known.map_or(String::new(), |all| listing::detail(&format!("Identities: {}", all.join(", "))))
}

/// Runs `oxkeeper sessions`.
pub fn sessions(args: &SessionsArgs) -> Result<ExitCode, Failure> {
    if args.close.is_some() {
        return close::run(args);
    }
    if args.limit.is_some() || args.limits {
        return limits::run(args);
    }
    if args.ended {
        return ended::run(args);
    }
    let filter = &args.filter;
    let mut wanted = filter.selection();
    if args.output.is_json() {
        // JSON has all the paths of each matching session.
        (wanted.path, wanted.ephemerals, wanted.watches) = (None, Detail::List, Detail::List);
    } else if filter.session.is_some() {
        (wanted.ephemerals, wanted.watches) = (Detail::List, Detail::List);
    } else if filter.long {
        wanted.ephemerals = Detail::List;
    }
    let mut clients = collect(&args.ask, args.output, filter, wanted)?;
    clients.sessions.retain(|_, session| filter.has_session(session));
    let mut sessions: Vec<_> = clients.sessions.values().collect();
    sessions.sort_by_key(|session| {
        std::cmp::Reverse((watch_count(session), ephemeral_count(session), session.requests))
    });
    let result = match (args.output.is_json(), args.by_host) {
        (true, _) => output::json(&sessions),
        _ if sessions.is_empty() && !clients.gaps.is_empty() => NOTHING_KNOWN.to_owned(),
        _ if sessions.is_empty() && filter.session.is_some() => NO_SUCH_SESSION.to_owned(),
        (false, true) => hosts(&clients, &sessions) + &totals(&clients, &sessions),
        (false, false) => session_table(&clients, &sessions, filter) + &totals(&clients, &sessions),
    };
    let problems = if filter.is_long() { &clients.problems } else { &clients.gaps };
    Ok(print(&result, &clients.gaps, problems, args.output))
}

/// Returns the lines below a session's row. Watches are listed only for a single session.
fn details(session: &Session, filter: &Filter) -> String {
    let mut text = identities(&session.identities);
    let ephemerals = session.ephemerals.iter().filter(|path| filter.has_path(path));
    text.extend(ephemerals.map(|path| listing::detail(path)));
    for watch in &session.watch_kinds {
        if filter.session.is_some() && filter.has_path(&watch.path) {
            let kind = watch.kind.as_ref().map_or(String::new(), |kind| format!(" ({kind})"));
            text += &listing::detail(&format!("Watch{kind}: {}", watch.path));
        }
    }
    text
}

fn session_table(clients: &Clients, sessions: &[&Session], filter: &Filter) -> String {
    let header = [
        "SESSION",
        "FROM",
        "SERVER",
        ">AGE",
        ">TIMEOUT",
        ">EPHEMERALS",
        ">WATCHES",
        ">REQUESTS",
        ">WAITING",
        ">BYTES",
    ];
    let row = |session: &&Session| {
        let [ephemerals, watches] = counts(clients, ephemeral_count(session), watch_count(session));
        let first = vec![
            session.id.clone(),
            output::or_dash(session.from.as_ref()),
            output::or_dash(session.server.as_ref()),
            output::or_dash(session.age_ms.map(duration)),
            output::or_dash(session.timeout_ms.map(duration)),
            ephemerals,
            watches,
            output::or_dash(session.requests),
            output::or_dash(session.outstanding),
            output::or_dash(session.bytes.map(output::size)),
        ];
        (first, if filter.is_long() { details(session, filter) } else { String::new() })
    };
    let (rows, below): (Vec<_>, Vec<_>) = sessions.iter().map(row).unzip();
    let optional = ["TIMEOUT", "BYTES", "SERVER", "WAITING", "AGE", "REQUESTS"];
    Table::new(&header, rows).hosts("SERVER").optional(optional).details(below).text()
}

fn totals(clients: &Clients, sessions: &[&Session]) -> String {
    let hosts: BTreeSet<_> =
        sessions.iter().filter_map(|session| Some(host(session.from.as_ref()?))).collect();
    let sum =
        |count: fn(&Session) -> usize| sessions.iter().map(|session| count(session)).sum::<usize>();
    let mut text = format!("\n{}", plain_count(sessions.len(), "session"));
    for (is_known, before, count, noun) in [
        (clients.has_connections, " from", hosts.len(), "host"),
        (clients.has_ephemerals, ",", sum(ephemeral_count), "ephemeral znode"),
        (clients.has_watches, ",", sum(watch_count), "watch"),
    ] {
        if is_known {
            text += &format!("{before} {}", plain_count(count, noun));
        }
    }
    text + ".\n"
}

fn hosts(clients: &Clients, sessions: &[&Session]) -> String {
    let mut hosts: BTreeMap<&str, [usize; 5]> = BTreeMap::new();
    for session in sessions {
        let sums = hosts.entry(session.from.as_deref().map_or("-", host)).or_default();
        let own = [
            1,
            ephemeral_count(session),
            watch_count(session),
            session.requests.unwrap_or(0) as usize,
            session.outstanding.unwrap_or(0) as usize,
        ];
        sums.iter_mut().zip(own).for_each(|(sum, own)| *sum += own);
    }
    let mut rows: Vec<_> = hosts.into_iter().collect();
    rows.sort_by_key(|(_, sums)| std::cmp::Reverse(*sums));
    let header = ["HOST", ">SESSIONS", ">EPHEMERALS", ">WATCHES", ">REQUESTS", ">WAITING"];
    let row = |(host, [sessions, ephemerals, watches, requests, waiting]): (&str, [usize; 5])| {
        let [ephemerals, watches] = counts(clients, ephemerals, watches);
        let [requests, waiting] =
            [requests, waiting].map(|sum| output::or_dash(clients.has_connections.then_some(sum)));
        vec![host.to_owned(), sessions.to_string(), ephemerals, watches, requests, waiting]
    };
    output::table(&header, rows.into_iter().map(row))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn filter(path: Option<&str>, from: Option<&str>) -> Filter {
        let owned = |text: Option<&str>| text.map(str::to_owned);
        Filter { path: owned(path), from: owned(from), session: None, long: false }
    }

    #[test]
    fn a_path_stands_for_what_is_below_it_and_not_for_its_neighbours() {
        let app = filter(Some("/app/"), None);
        assert!(app.has_path("/app") && app.has_path("/app/x") && !app.has_path("/apple"));
        assert!(filter(Some("/"), None).has_path("/x"));
    }

    #[test]
    fn clients_are_found_by_host_with_or_without_port() {
        assert!(filter(None, Some("10.0.0.7")).has_address(Some("10.0.0.7:5")));
        assert!(filter(None, Some("10.0.0.7:5")).has_address(Some("10.0.0.7:5")));
        assert!(filter(None, Some("::1")).has_address(Some("[::1]:5")));
        assert!(!filter(None, Some("10.0.0.7")).has_address(Some("10.0.0.70:5")));
        assert!(!filter(None, Some("10.0.0.7")).has_address(None));
    }
}
