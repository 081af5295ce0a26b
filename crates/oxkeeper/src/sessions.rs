//! `oxkeeper sessions` and `oxkeeper watches`: the sessions of an ensemble, with their ephemeral
//! znodes and watches.

use std::collections::{BTreeMap, BTreeSet};
use std::process::ExitCode;
use std::sync::Arc;
use std::time::{SystemTime, UNIX_EPOCH};

use clap::Args;
use oxkeeper_admin::activity::Activity;
use oxkeeper_admin::answers::{Connection, Dump, SessionId};
use oxkeeper_admin::ensemble::{
    CONNECTIONS, DUMP, Ensemble, Inspector, QueryError, Server, WATCHES,
};
use oxkeeper_cli::{AskArgs, Failure, OutputArgs, Table, block_on, out, output, terminal};
use oxkeeper_host::units::{duration, plain_count, short_size};
use oxkeeper_scripts::environment;
use serde::Serialize;

use crate::status::require_serving;

const SESSIONS_HELP: &str = "\
Oxkeeper always answers the super user (--auth, --jaas or --cert). Otherwise each server needs an \
AdminServer, or cons, dump and wchc in its 4lw.commands.whitelist.

A session without an address has lost its connection, unless a note says that a server is missing. \
It expires after its timeout, and its ephemeral znodes are then deleted.

Columns:
  AGE      Age of the connection
  WAITING  Outstanding requests
  BYTES    Size of the requests and replies, if the server counts it
  -        The servers do not report this value

Exit codes:
  0  The list is complete
  1  The list is incomplete
  2  The arguments are wrong
  3  No serving server was found

Examples:
  oxkeeper sessions                           All sessions, by number of watches
  oxkeeper sessions --path /app/locks/leader  The holder of this lock
  oxkeeper sessions --from 10.0.0.7 --long    The sessions of one host, with their ephemeral znodes
  oxkeeper sessions --by-host                 One line for each host";

const WATCHES_HELP: &str = "\
Lists data and existence watches. Servers do not report child watches. Oxkeeper always answers \
the super user (--auth, --jaas or --cert). Otherwise each server needs an AdminServer, or cons and \
wchc in its 4lw.commands.whitelist.

Exit codes:
  0  The list is complete
  1  The list is incomplete
  2  The arguments are wrong
  3  No serving server was found

Examples:
  oxkeeper watches                     All watched paths, by number of watches
  oxkeeper watches --path /app --long  The watches under /app, with their sessions";

/// Replaces an empty table if answers are missing, because the table would claim too much.
const NOTHING_KNOWN: &str = "Nothing was found, but some answers are missing.\n";

/// List client sessions, with their ephemeral znodes and watches
#[derive(Args, Debug)]
#[command(after_help = SESSIONS_HELP)]
pub struct SessionsArgs {
    #[command(flatten)]
    filter: Filter,
    /// Print one line for each client host
    #[arg(long, conflicts_with = "long")]
    by_host: bool,
    #[command(flatten)]
    output: OutputArgs,
    #[command(flatten)]
    ask: AskArgs,
}

/// List watched znodes and the sessions that watch them
#[derive(Args, Debug)]
#[command(after_help = WATCHES_HELP)]
pub struct WatchesArgs {
    #[command(flatten)]
    filter: Filter,
    #[command(flatten)]
    output: OutputArgs,
    #[command(flatten)]
    ask: AskArgs,
}

#[derive(Args, Debug)]
struct Filter {
    /// Show only entries for this znode and its descendants
    #[arg(long, value_name = "PATH", value_parser = absolute_path)]
    path: Option<String>,
    /// Show only clients with this IP address, or this IP:PORT
    #[arg(long, value_name = "ADDRESS")]
    from: Option<String>,
    /// List the ephemeral znodes of each session, or the sessions that watch each path
    #[arg(long, short)]
    long: bool,
}

fn absolute_path(path: &str) -> Result<String, &'static str> {
    path.starts_with('/').then(|| path.to_owned()).ok_or("the path must start with /")
}

impl Filter {
    fn has_path(&self, path: &str) -> bool {
        let Some(wanted) = &self.path else { return true };
        let wanted = wanted.trim_end_matches('/');
        path.strip_prefix(wanted).is_some_and(|rest| rest.is_empty() || rest.starts_with('/'))
    }

    fn has_address(&self, from: Option<&str>) -> bool {
        let Some(wanted) = &self.from else { return true };
        from.is_some_and(|from| from == wanted || host(from) == wanted)
    }
}

/// An address without its port and without brackets.
fn host(address: &str) -> &str {
    let host = address.rsplit_once(':').map_or(address, |(host, _)| host);
    host.trim_start_matches('[').trim_end_matches(']')
}

/// A session, as far as it is told of.
#[derive(Debug, Default, Serialize)]
struct Session {
    id: String,
    /// Of the client; none: it is not connected.
    from: Option<String>,
    server: Option<String>,
    age_ms: Option<i64>,
    timeout_ms: Option<i64>,
    requests: Option<u64>,
    outstanding: Option<u64>,
    bytes: Option<u64>,
    last_operation: Option<String>,
    ephemerals: Vec<String>,
    watches: Vec<String>,
}

/// The sessions that all servers report.
#[derive(Debug, Default)]
struct Clients {
    sessions: BTreeMap<SessionId, Session>,
    /// The servers that did not answer a query, each with the reason.
    gaps: BTreeSet<String>,
    /// Whether any server has listed its connections.
    has_connections: bool,
    /// Whether any server has listed the ephemeral znodes.
    has_ephemerals: bool,
    /// Whether any server has listed its watches.
    has_watches: bool,
}

impl Clients {
    /// Asks all servers. With `watches_only`, ephemeral znodes and traffic are left out.
    ///
    /// Fails if no server gives the list, because an empty table would claim that there are no
    /// sessions. JSON output is still an array then.
    fn collect(ask: &AskArgs, format: OutputArgs, watches_only: bool) -> Result<Clients, Failure> {
        let inspector = ask.or_auth(environment::super_auth).inspector()?;
        let activity = oxkeeper_cli::Activity::start("Querying the servers");
        let clients = block_on(async {
            let ensemble = inspector.look(&inspector.find().await).await;
            require_serving(&ensemble)?;
            let clients = Clients::ask(&inspector, &ensemble, watches_only).await;
            let has_sessions = clients.has_connections || clients.has_ephemerals;
            if clients.has_watches || (has_sessions && !watches_only) {
                return Ok(clients);
            }
            let what = if watches_only { "watches" } else { "sessions" };
            let failure =
                Failure::new(format!("the servers are serving, but none lists its {what}"));
            Err(failure.hint(Vec::from_iter(clients.gaps).join("\n")))
        })?;
        drop(activity);
        if clients.is_err() && format.is_json() {
            output::print("[]\n");
        }
        clients
    }

    async fn ask(inspector: &Arc<Inspector>, ensemble: &Ensemble, watches_only: bool) -> Clients {
        let servers = &ensemble.servers;
        let for_details = if watches_only { &servers[..0] } else { &servers[..] };
        let (connections, watches, dumps, activities) = tokio::join!(
            inspector.ask_all(servers, &CONNECTIONS),
            inspector.ask_all(servers, &WATCHES),
            inspector.ask_all(for_details, &DUMP),
            Activity::ask_all(inspector, for_details),
        );
        let mut clients = Clients {
            has_connections: connections.iter().any(Result::is_ok),
            has_ephemerals: dumps.iter().any(Result::is_ok),
            has_watches: watches.iter().any(Result::is_ok),
            ..Clients::default()
        };
        let is_member =
            |server: &Server| server.is_working() && server.mode() != Some("standalone");
        if ensemble.config.is_none() && servers.iter().any(is_member) {
            let gap =
                "the member list could not be read, so only the servers in --connect were asked";
            clients.gaps.insert(gap.to_owned());
        }
        let dump = clients.fullest(ensemble, dumps);
        for (id, timeout_ms) in dump.sessions {
            clients.session(id).timeout_ms = timeout_ms;
        }
        for (id, paths) in dump.ephemerals {
            clients.session(id).ephemerals = paths;
        }
        for (server, connections) in servers.iter().zip(connections) {
            clients.add_connections(server, connections);
        }
        for (server, watches) in servers.iter().zip(watches) {
            for (id, paths) in clients.told(server, watches) {
                clients.session(id).watches.extend(paths);
            }
        }
        for (id, client) in activities.into_iter().flatten().flat_map(|activity| activity.clients) {
            if let Some(session) = clients.sessions.get_mut(&id) {
                session.bytes = client.counts.bytes();
            }
        }
        clients
    }

    fn session(&mut self, id: SessionId) -> &mut Session {
        let new = || Session { id: format!("{id:#x}"), ..Session::default() };
        self.sessions.entry(id).or_insert_with(new)
    }

    /// The answer, or nothing and a note.
    fn told<T: Default>(&mut self, server: &Server, answer: Result<T, QueryError>) -> T {
        answer.unwrap_or_else(|why| {
            // A leader with `leaderServes=no` has no clients that could be missing.
            if !server.leads_without_clients() {
                self.gaps.insert(format!("{}: {why}", server.name()));
            }
            T::default()
        })
    }

    /// Every server has all ephemerals; the leader also knows all sessions.
    fn fullest(&mut self, ensemble: &Ensemble, dumps: Vec<Result<Dump, QueryError>>) -> Dump {
        let leads = |server: &Server| matches!(server.mode(), Some("leader" | "standalone"));
        let mut best = Dump::default();
        let mut refused = Vec::new();
        for (server, dump) in ensemble.servers.iter().zip(dumps) {
            match dump {
                Ok(dump) if leads(server) || best == Dump::default() => best = dump,
                Ok(_) => {}
                Err(why) => refused.push((server, why)),
            }
        }
        // One that tells is enough.
        if refused.len() == ensemble.servers.len() {
            for (server, why) in refused {
                self.told::<()>(server, Err(why));
            }
        }
        best
    }

    fn add_connections(&mut self, server: &Server, answer: Result<Vec<Connection>, QueryError>) {
        let now =
            SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default().as_millis() as i64;
        for connection in self.told(server, answer) {
            let Some(id) = connection.session else { continue };
            let session = self.session(id);
            session.from = Some(connection.from);
            session.server = Some(server.name());
            session.age_ms = connection.since_ms.map(|since| (now - since).max(0));
            session.timeout_ms = connection.timeout_ms.or(session.timeout_ms);
            session.requests = Some(connection.received);
            session.outstanding = Some(connection.outstanding);
            session.last_operation = connection.last_operation;
        }
    }

    /// Prints the result with notes about its gaps, and returns the exit code.
    fn print(&self, result: &str, format: OutputArgs) -> ExitCode {
        output::print(result);
        if self.gaps.is_empty() {
            return ExitCode::SUCCESS;
        }
        let notes: String = self.gaps.iter().map(|gap| format!("! {gap}\n")).collect();
        let notes = format!("This list is incomplete:\n{notes}");
        match format.is_json() {
            true => output::print_to_stderr(&notes),
            false => out!("{}", terminal::fit(&notes)),
        }
        ExitCode::FAILURE
    }

    /// Formats a number of ephemeral znodes and one of watches, each as `-` if it is unknown.
    fn counts(&self, ephemerals: usize, watches: usize) -> [String; 2] {
        [self.has_ephemerals.then_some(ephemerals), self.has_watches.then_some(watches)]
            .map(output::or_dash)
    }
}

/// Runs `oxkeeper sessions`.
pub fn sessions(args: &SessionsArgs) -> Result<ExitCode, Failure> {
    let mut clients = Clients::collect(&args.ask, args.output, false)?;
    let filter = &args.filter;
    clients.sessions.retain(|_, session| {
        let mut paths = session.ephemerals.iter().chain(&session.watches);
        filter.has_address(session.from.as_deref())
            && (filter.path.is_none() || paths.any(|path| filter.has_path(path)))
    });
    let mut sessions: Vec<_> = clients.sessions.values().collect();
    sessions.sort_by_key(|session| {
        std::cmp::Reverse((session.watches.len(), session.ephemerals.len(), session.requests))
    });
    let result = match (args.output.is_json(), args.by_host) {
        (true, _) => output::json(&sessions),
        _ if sessions.is_empty() && !clients.gaps.is_empty() => NOTHING_KNOWN.to_owned(),
        (false, true) => hosts(&clients, &sessions) + &totals(&clients, &sessions),
        (false, false) => session_table(&clients, &sessions, filter) + &totals(&clients, &sessions),
    };
    Ok(clients.print(&result, args.output))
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
        let [ephemerals, watches] = clients.counts(session.ephemerals.len(), session.watches.len());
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
            output::or_dash(session.bytes.map(short_size)),
        ];
        let is_shown = |path: &&String| filter.long && filter.has_path(path);
        let below = session.ephemerals.iter().filter(is_shown);
        let below = below
            .map(|path| format!("  {}\n", path.replace(oxkeeper_files::escape::is_unsafe, "?")));
        (first, below.collect::<String>())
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
        (clients.has_ephemerals, ",", sum(|session| session.ephemerals.len()), "ephemeral znode"),
        (clients.has_watches, ",", sum(|session| session.watches.len()), "watch"),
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
            session.ephemerals.len(),
            session.watches.len(),
            session.requests.unwrap_or(0) as usize,
            session.outstanding.unwrap_or(0) as usize,
        ];
        sums.iter_mut().zip(own).for_each(|(sum, own)| *sum += own);
    }
    let mut rows: Vec<_> = hosts.into_iter().collect();
    rows.sort_by_key(|(_, sums)| std::cmp::Reverse(*sums));
    let header = ["HOST", ">SESSIONS", ">EPHEMERALS", ">WATCHES", ">REQUESTS", ">WAITING"];
    let row = |(host, [sessions, ephemerals, watches, requests, waiting]): (&str, [usize; 5])| {
        let [ephemerals, watches] = clients.counts(ephemerals, watches);
        let [requests, waiting] =
            [requests, waiting].map(|sum| output::or_dash(clients.has_connections.then_some(sum)));
        vec![host.to_owned(), sessions.to_string(), ephemerals, watches, requests, waiting]
    };
    output::table(&header, rows.into_iter().map(row))
}

/// A watched znode.
#[derive(Debug, Serialize)]
struct Watched {
    path: String,
    /// Session and, where it is known, address.
    by: Vec<(String, Option<String>)>,
}

/// Runs `oxkeeper watches`.
pub fn watches(args: &WatchesArgs) -> Result<ExitCode, Failure> {
    let clients = Clients::collect(&args.ask, args.output, true)?;
    let watched = watched(&clients, &args.filter);
    if args.output.is_json() {
        return Ok(clients.print(&output::json(&watched), args.output));
    }
    if watched.is_empty() && !clients.gaps.is_empty() {
        return Ok(clients.print(NOTHING_KNOWN, args.output));
    }
    let below = |watched: &Watched| match args.filter.long {
        true => watched
            .by
            .iter()
            .map(|(id, from)| format!("  {id}  {}\n", output::or_dash(from.as_ref())))
            .collect::<String>(),
        false => String::new(),
    };
    let below: Vec<_> = watched.iter().map(below).collect();
    let rows =
        watched.iter().map(|watched| vec![watched.by.len().to_string(), watched.path.clone()]);
    let table = Table::new(&[">WATCHES", "PATH"], rows).wrapped().details(below).text();
    let count: usize = watched.iter().map(|watched| watched.by.len()).sum();
    let sessions: BTreeSet<_> = watched.iter().flat_map(|watched| &watched.by).collect();
    let totals = format!(
        "\n{} on {}, set by {}.\n",
        plain_count(count, "watch"),
        plain_count(watched.len(), "znode"),
        plain_count(sessions.len(), "session")
    );
    Ok(clients.print(&(table + &totals), args.output))
}

fn watched(clients: &Clients, filter: &Filter) -> Vec<Watched> {
    let mut paths: BTreeMap<&String, Vec<_>> = BTreeMap::new();
    let is_meant = |session: &&Session| filter.has_address(session.from.as_deref());
    for session in clients.sessions.values().filter(is_meant) {
        for path in session.watches.iter().filter(|path| filter.has_path(path)) {
            paths.entry(path).or_default().push((session.id.clone(), session.from.clone()));
        }
    }
    let mut watched: Vec<_> =
        paths.into_iter().map(|(path, by)| Watched { path: path.clone(), by }).collect();
    watched.sort_by_key(|watched| std::cmp::Reverse(watched.by.len()));
    watched
}

#[cfg(test)]
mod tests {
    use super::*;

    fn filter(path: Option<&str>, from: Option<&str>) -> Filter {
        let owned = |text: Option<&str>| text.map(str::to_owned);
        Filter { path: owned(path), from: owned(from), long: false }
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
