//! `oxkeeper sessions` and `oxkeeper watches`: who holds what, from where, since when, and what it costs.

use std::collections::{BTreeMap, BTreeSet};
use std::process::ExitCode;
use std::sync::Arc;
use std::time::{SystemTime, UNIX_EPOCH};

use clap::{Args, ValueEnum};
use oxkeeper_admin::activity::Activity;
use oxkeeper_admin::answers::{Connection, Dump, SessionId};
use oxkeeper_admin::ensemble::{
    CONNECTIONS, DUMP, Ensemble, Inspector, QueryError, Server, WATCHES,
};
use oxkeeper_cli::{AskArgs, Failure, block_on, output};
use serde::Serialize;

const SESSIONS_HELP: &str = "\
A session without an address has no connection now: it ends after its timeout, and its ephemeral
znodes with it. BYTES: of its requests and their replies, as far as the server counts them. AGE is
that of the connection.

Examples:
  oxkeeper sessions                           all, those with most watches first
  oxkeeper sessions --path /app/locks/leader  who holds this lock?
  oxkeeper sessions --from 10.0.0.7 --long    with the ephemeral znodes of each
  oxkeeper sessions --by-host                 one line a host";

const WATCHES_HELP: &str = "\
Servers tell of watches for data and existence, not of those for children.

Examples:
  oxkeeper watches                    the paths that are watched most first
  oxkeeper watches --path /app --long with the sessions that watch each path";

/// Show who has a session: from where, since when, with which ephemeral znodes and watches
#[derive(Args, Debug)]
#[command(after_help = SESSIONS_HELP)]
pub struct SessionsArgs {
    #[command(flatten)]
    ask: AskArgs,
    #[command(flatten)]
    filter: Filter,
    /// One line for each host that sessions come from
    #[arg(long, conflicts_with = "long")]
    by_host: bool,
}

/// Show which znodes are watched, and by whom
#[derive(Args, Debug)]
#[command(after_help = WATCHES_HELP)]
pub struct WatchesArgs {
    #[command(flatten)]
    ask: AskArgs,
    #[command(flatten)]
    filter: Filter,
}

#[derive(Args, Debug)]
struct Filter {
    /// Only what concerns this znode and those below it
    #[arg(long, value_name = "PATH")]
    path: Option<String>,
    /// Only clients of this host, or of this host:port
    #[arg(long, value_name = "ADDRESS")]
    from: Option<String>,
    /// With the znodes, or the sessions, of each line
    #[arg(long, short)]
    long: bool,
    /// Shape of the output
    #[arg(long, short, value_enum, default_value = "table")]
    output: Output,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum Output {
    Table,
    Json,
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

/// What all servers tell of their clients.
#[derive(Debug, Default)]
struct Clients {
    sessions: BTreeMap<SessionId, Session>,
    /// Servers that did not tell, and why.
    untold: BTreeSet<String>,
    serves: bool,
}

impl Clients {
    async fn ask(inspector: &Arc<Inspector>) -> Clients {
        let ensemble = inspector.look(&inspector.find().await).await;
        let servers = &ensemble.servers;
        let (connections, watches, dumps, activities) = tokio::join!(
            inspector.ask_all(servers, &CONNECTIONS),
            inspector.ask_all(servers, &WATCHES),
            inspector.ask_all(servers, &DUMP),
            Activity::ask_all(inspector, servers),
        );
        let mut clients = Clients { serves: ensemble.serves(), ..Clients::default() };
        let dump = clients.fullest(&ensemble, dumps);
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
            self.untold.insert(format!("{}: {why}", server.name()));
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

    fn notes(&self) -> String {
        self.untold.iter().map(|note| format!("! {note}\n")).collect()
    }

    fn exit_code(&self) -> ExitCode {
        match (self.serves, self.untold.is_empty()) {
            (false, _) => 3.into(),
            (true, false) => 1.into(),
            (true, true) => ExitCode::SUCCESS,
        }
    }
}

/// `oxkeeper sessions`
pub fn sessions(args: &SessionsArgs) -> Result<ExitCode, Failure> {
    let inspector = args.ask.inspector()?;
    let mut clients = block_on(Clients::ask(&inspector))?;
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
    match filter.output {
        Output::Json => {
            output::print(&output::json(&sessions));
            // What is missing must not be among the data.
            eprint!("{}", clients.notes());
        }
        Output::Table if args.by_host => {
            output::print(&(hosts(&sessions) + &totals(&sessions) + &clients.notes()));
        }
        Output::Table => {
            let table = session_table(&sessions, filter);
            output::print(&(table + &totals(&sessions) + &clients.notes()));
        }
    }
    Ok(clients.exit_code())
}

fn session_table(sessions: &[&Session], filter: &Filter) -> String {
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
        let first = vec![
            session.id.clone(),
            output::or_dash(session.from.as_ref()),
            output::or_dash(session.server.as_ref()),
            output::or_dash(session.age_ms.map(output::time)),
            output::or_dash(session.timeout_ms.map(output::time)),
            session.ephemerals.len().to_string(),
            session.watches.len().to_string(),
            output::or_dash(session.requests),
            output::or_dash(session.outstanding),
            output::or_dash(session.bytes.map(output::bytes)),
        ];
        let is_shown = |path: &&String| filter.long && filter.has_path(path);
        let below = session.ephemerals.iter().filter(is_shown);
        let below = below
            .map(|path| format!("  {}\n", path.replace(oxkeeper_files::escape::is_unsafe, "?")));
        (first, below.collect::<String>())
    };
    let (rows, below): (Vec<_>, Vec<_>) = sessions.iter().map(row).unzip();
    with_details(&output::table(&header, rows), &below)
}

/// A table with lines of their own below some rows.
fn with_details(table: &str, below: &[String]) -> String {
    let mut lines = table.lines();
    let mut text = lines.next().map(|header| format!("{header}\n")).unwrap_or_default();
    for (line, below) in lines.zip(below) {
        text += &format!("{line}\n{below}");
    }
    text
}

fn totals(sessions: &[&Session]) -> String {
    let hosts: BTreeSet<_> =
        sessions.iter().filter_map(|session| Some(host(session.from.as_ref()?))).collect();
    let sum =
        |count: fn(&Session) -> usize| sessions.iter().map(|session| count(session)).sum::<usize>();
    format!(
        "\n{} from {}, {}, {}.\n",
        output::counted(sessions.len(), "session"),
        output::counted(hosts.len(), "host"),
        output::counted(sum(|session| session.ephemerals.len()), "ephemeral znode"),
        output::counted(sum(|session| session.watches.len()), "watch")
    )
}

fn hosts(sessions: &[&Session]) -> String {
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
    let row = |(host, sums): (&str, [usize; 5])| {
        std::iter::once(host.to_owned()).chain(sums.iter().map(ToString::to_string)).collect()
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

/// `oxkeeper watches`
pub fn watches(args: &WatchesArgs) -> Result<ExitCode, Failure> {
    let inspector = args.ask.inspector()?;
    let clients = block_on(Clients::ask(&inspector))?;
    let watched = watched(&clients, &args.filter);
    if args.filter.output == Output::Json {
        output::print(&output::json(&watched));
        eprint!("{}", clients.notes());
        return Ok(clients.exit_code());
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
    let table = output::table(&[">WATCHES", "PATH"], rows);
    let count: usize = watched.iter().map(|watched| watched.by.len()).sum();
    let sessions: BTreeSet<_> = watched.iter().flat_map(|watched| &watched.by).collect();
    let totals = format!(
        "\n{} of {} by {}.\n",
        output::counted(count, "watch"),
        output::counted(watched.len(), "znode"),
        output::counted(sessions.len(), "session")
    );
    output::print(&(with_details(&table, &below) + &totals + &clients.notes()));
    Ok(clients.exit_code())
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
        Filter { path: owned(path), from: owned(from), long: false, output: Output::Table }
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
