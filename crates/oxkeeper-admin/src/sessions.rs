//! Lists the sessions of an ensemble, with their connections, ephemeral znodes and watches.

mod ended;
mod watches;

use std::collections::BTreeMap;
use std::sync::Arc;

use oxkeeper_live_tree::path::contains;
use serde::{Serialize, Serializer};

pub use self::ended::{Ended, EndedSession};
pub use self::watches::Watch;
use crate::activity::Activity;
use crate::answers::{Connection, Dump, Mode, SessionId};
use crate::ensemble::{CONNECTIONS, DUMP, Ensemble, Inspector, QueryError, SETTINGS, Server};
use crate::now_ms;
use crate::problems::Problems;
use crate::settings::Settings;

/// The parts of the session list that a caller needs. Connections are always listed.
#[derive(Clone, Debug, Default)]
pub struct Selection {
    /// Only this session.
    pub session: Option<SessionId>,
    /// Only the ephemeral znodes and the watches at or below this path.
    pub path: Option<String>,
    /// Whether to list ephemeral znodes, and sessions without a connection.
    pub ephemerals: bool,
    /// Whether to list watches.
    pub watches: bool,
    /// Maximum number of watches to take from one server. With `None`, all are listed.
    pub max_watches: Option<usize>,
    /// Whether to add each connection's identities, traffic and number of watches.
    pub details: bool,
}

impl Selection {
    /// Everything about all sessions.
    pub fn all() -> Selection {
        Selection { ephemerals: true, watches: true, ..Selection::connections() }
    }

    /// Only the connections with their details, which is cheap for the servers.
    pub fn connections() -> Selection {
        Selection { details: true, ..Selection::default() }
    }

    /// Everything about one session.
    pub fn session(id: SessionId) -> Selection {
        Selection { session: Some(id), ..Selection::all() }
    }

    /// The connections, and the watches at or below `path`.
    pub fn watches_below(path: &str) -> Selection {
        Selection { path: Some(path.to_owned()), watches: true, ..Selection::default() }
    }

    fn has_path(&self, path: &str) -> bool {
        self.path.as_deref().is_none_or(|top| contains(top, path))
    }
}

/// One session. A field is `None` if no server reports it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub struct Session {
    /// The session id, in hexadecimal.
    pub id: String,
    /// The address of the client, or `None` if no server that answered has its connection.
    pub from: Option<String>,
    /// The name of the server that has its connection.
    pub server: Option<String>,
    /// The age of the connection.
    pub age_ms: Option<i64>,
    /// The negotiated session timeout.
    pub timeout_ms: Option<i64>,
    /// The number of requests on this connection.
    pub requests: Option<u64>,
    /// The number of requests in progress.
    pub outstanding: Option<u64>,
    /// The size of the requests and replies on this connection.
    pub bytes: Option<u64>,
    /// The abbreviation of the last operation, such as `GETD`.
    pub last_operation: Option<String>,
    /// The paths of its ephemeral znodes.
    pub ephemerals: Vec<String>,
    /// The paths that it watches, each once.
    pub watches: Vec<String>,
    /// Its watches with their kinds. A path can have several.
    pub watch_kinds: Vec<Watch>,
    /// The number of all its watches, as its server counts them.
    pub watch_count: Option<u64>,
    /// The identities of its connection, such as `digest:alice`.
    pub identities: Option<Vec<String>>,
}

/// The sessions that all servers report.
#[derive(Clone, Debug, Default, Serialize)]
pub struct Clients {
    /// The sessions by their ids. They are serialized as a list.
    #[serde(serialize_with = "values")]
    pub sessions: BTreeMap<SessionId, Session>,
    /// Whether any server has listed its connections.
    pub has_connections: bool,
    /// Whether every member has, so that a session without an address has no connection.
    pub has_all_connections: bool,
    /// Whether any server has listed the ephemeral znodes.
    pub has_ephemerals: bool,
    /// Whether any server has listed its watches.
    pub has_watches: bool,
    /// The sentences of `problems` that say that a server's whole list is missing or cut off.
    pub gaps: Vec<String>,
    /// The `gaps`, and then the details that servers do not give: identities and child watches.
    pub problems: Vec<String>,
}

fn values<S: Serializer>(all: &BTreeMap<SessionId, Session>, to: S) -> Result<S::Ok, S::Error> {
    to.collect_seq(all.values())
}

/// Whether a server's answer to `conf` shows that it has only a plaintext or only a TLS port.
fn has_one_client_port(settings: &Settings) -> bool {
    ["clientPort", "secureClientPort"]
        .iter()
        .any(|key| settings.get(*key).is_some_and(|it| it == "-1"))
}

/// Returns an address without its port and without brackets.
pub fn host(address: &str) -> &str {
    let host = address.rsplit_once(':').map_or(address, |(host, _)| host);
    host.trim_start_matches('[').trim_end_matches(']')
}

impl Clients {
    /// Asks the servers of an ensemble from [`Inspector::look`].
    pub async fn ask(
        inspector: &Arc<Inspector>,
        ensemble: &Ensemble,
        wanted: &Selection,
    ) -> Clients {
        let all = &ensemble.servers[..];
        // A leader with `leaderServes=no` has no clients that could be missing.
        let mut servers = all.to_vec();
        servers.retain(|server| !server.leads_without_clients());
        let mut ours = servers.clone();
        ours.retain(|server| wanted.details && server.is_ours());
        // Apache ZooKeeper's `cons` lists only the connections of the port that was asked.
        let mut by_port = servers.clone();
        by_port.retain(|server| server.is_apache() && server.admin.is_none());
        let (connections, watches, dumps, activities, settings) = tokio::join!(
            inspector.ask_all(&servers, &CONNECTIONS),
            watches::ask_all(inspector, if wanted.watches { &servers[..] } else { &[] }, wanted),
            inspector.ask_all(if wanted.ephemerals { all } else { &[] }, &DUMP),
            Activity::ask_all(inspector, &ours),
            inspector.ask_all(&by_port, &SETTINGS),
        );
        let has_all_ports = settings.iter().all(|it| it.as_ref().is_ok_and(has_one_client_port));
        let is_member = |it: &Server| it.is_working() && it.mode() != Some(Mode::Standalone);
        let lacks_members = ensemble.config.is_none() && all.iter().any(is_member);
        let mut clients = Clients {
            has_connections: connections.iter().any(Result::is_ok),
            has_all_connections: has_all_ports
                && !lacks_members
                && connections.iter().all(Result::is_ok),
            has_ephemerals: dumps.iter().any(Result::is_ok),
            has_watches: watches.iter().any(Result::is_ok),
            ..Clients::default()
        };
        let (mut gaps, mut details) = (Problems::default(), Problems::default());
        let dump = fullest(all, dumps, &mut gaps);
        for (id, timeout_ms) in dump.sessions {
            clients.session(id).timeout_ms = timeout_ms;
        }
        for (id, mut paths) in dump.ephemerals {
            paths.retain(|path| wanted.has_path(path));
            clients.session(id).ephemerals = paths;
        }
        for (server, answer) in servers.iter().zip(connections) {
            let connections = gaps.take("the connections", server, answer);
            if connections.is_some() && wanted.details && server.is_apache() {
                details.add("the client identities", server, QueryError::Apache);
            }
            clients.add_connections(server, connections.unwrap_or_default());
        }
        for (server, answer) in servers.iter().zip(watches) {
            let Some(list) = gaps.take("the watches", server, answer) else { continue };
            if let Some(reason) = list.cut_off {
                gaps.add("all watches", server, reason);
            }
            if let Some(reason) = list.lacks_kinds {
                details.add("the child watches", server, reason);
            }
            for (id, watch) in list.watches {
                clients.session(id).watch_kinds.push(watch);
            }
        }
        for (server, activity) in ours.iter().zip(activities) {
            if activity.is_ok_and(|activity| !clients.add_details(activity)) {
                details.add("the client identities", server, QueryError::NeedsSuperUser);
            }
        }
        clients.sessions.retain(|id, _| wanted.session.is_none_or(|wanted| wanted == *id));
        for session in clients.sessions.values_mut() {
            session.watch_kinds.sort();
            session.watches = session.watch_kinds.iter().map(|watch| watch.path.clone()).collect();
            session.watches.dedup();
        }
        clients.gaps = gaps.sentences();
        if lacks_members {
            clients.gaps.push(
                "The member list could not be read, so only the servers in --connect were asked."
                    .to_owned(),
            );
        }
        clients.problems = [clients.gaps.clone(), details.sentences()].concat();
        clients
    }

    fn session(&mut self, id: SessionId) -> &mut Session {
        let new = || Session { id: format!("{id:#x}"), ..Session::default() };
        self.sessions.entry(id).or_insert_with(new)
    }

    fn add_connections(&mut self, server: &Server, connections: Vec<Connection>) {
        let now = now_ms();
        for connection in connections {
            let Some(id) = connection.session else { continue };
            let session = self.session(id);
            session.from = Some(connection.from);
            session.server = Some(server.name());
            session.age_ms = connection.since_ms.map(|since| now.saturating_sub(since).max(0));
            session.timeout_ms = connection.timeout_ms.or(session.timeout_ms);
            session.requests = Some(connection.received);
            session.outstanding = Some(connection.outstanding);
            session.last_operation = connection.last_operation;
        }
    }

    /// Adds the details of one server's connections, and returns whether they had identities.
    fn add_details(&mut self, activity: Activity) -> bool {
        let has_identities = activity.has_identities();
        for (id, client) in activity.clients {
            if let Some(session) = self.sessions.get_mut(&id) {
                session.bytes = client.counts.bytes();
                (session.watch_count, session.identities) = (client.watches, client.identities);
            }
        }
        has_identities
    }
}

/// Returns the most complete dump. Every server has all ephemeral znodes, so one answer is enough,
/// but only the leader knows all sessions.
fn fullest<'a>(
    servers: &'a [Server],
    dumps: Vec<Result<Dump, QueryError>>,
    gaps: &mut Problems<'a>,
) -> Dump {
    let is_missing = dumps.iter().all(Result::is_err);
    let mut best = Dump::default();
    for (server, dump) in servers.iter().zip(dumps) {
        let leads = matches!(server.mode(), Some(Mode::Leader | Mode::Standalone));
        match dump {
            Ok(dump) if leads || best == Dump::default() => best = dump,
            Err(reason) if is_missing => gaps.add("the ephemeral znodes", server, reason),
            _ => {}
        }
    }
    best
}
