//! Lists the sessions of an ensemble, with their connections, ephemeral znodes and watches.

mod by_path;
mod ended;
mod ephemerals;
mod pages;
mod selection;
mod watches;

use std::collections::BTreeMap;
use std::sync::Arc;

use serde::{Serialize, Serializer};

pub use self::ended::{Ended, EndedSession};
pub(crate) use self::ephemerals::ephemerals_of;
pub use self::ephemerals::open_sessions;
pub use self::pages::lists_in_pages;
pub use self::selection::{Detail, Positions, Selection};
pub use self::watches::Watch;
use crate::activity::Activity;
use crate::answers::settings::Settings;
use crate::answers::{Connection, Mode, SessionId};
use crate::ensemble::{Ensemble, Inspector, QueryError, SETTINGS, Server};
use crate::missing_answers::{MissingAnswers, hidden_paths};
use crate::{join_all, now_ms};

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
    /// The failed requests on this connection, by the name of the error.
    pub errors: Option<BTreeMap<String, u64>>,
    /// The number of all its ephemeral znodes.
    pub ephemeral_count: Option<u64>,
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
    /// Whether any server has counted the ephemeral znodes.
    pub has_ephemerals: bool,
    /// Whether any server has counted or listed its watches.
    pub has_watches: bool,
    /// Where the lists of a single session continue, if [`Selection::limit`] has ended them.
    #[serde(skip)]
    pub next: Positions,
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
        let (mut gaps, mut details) = (MissingAnswers::default(), MissingAnswers::default());
        let (mut wanted, mut found_owners, mut found_watches) = (wanted, None, None);
        let found;
        if wanted.is_by_path() {
            found = by_path::ask(inspector, (all, &servers), wanted, &mut gaps).await;
            (wanted, found_owners) = (&found.wanted, Some(found.owners));
            found_watches = Some(found.watches);
        }
        let owners = async {
            match found_owners {
                Some(owners) => owners,
                None => ephemerals::ask(inspector, all, wanted, &mut gaps).await,
            }
        };
        let (connections, owners, activities, settings) = tokio::join!(
            connections(inspector, &servers, wanted),
            owners,
            Activity::ask_all(inspector, &ours, wanted.sessions.as_ref()),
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
            has_ephemerals: owners.is_some(),
            ..Clients::default()
        };
        let owners = owners.unwrap_or_default();
        clients.next.ephemerals = owners.rest.next;
        for (id, owner) in owners.sessions {
            let session = clients.session(id);
            (session.timeout_ms, session.ephemerals) = (owner.timeout_ms, owner.paths);
            session.ephemeral_count = Some(owner.count);
        }
        for (server, answer) in servers.iter().zip(connections) {
            let connections = gaps.take("the connections", server, answer);
            if connections.is_some() && wanted.details && server.is_apache() {
                details.add("the client identities", server, QueryError::Apache);
            }
            clients.add_connections(server, connections.unwrap_or_default());
        }
        let mut counted = Vec::new();
        for (server, activity) in ours.iter().zip(activities) {
            let Ok(activity) = activity else { continue };
            counted.extend(activity.is_own.then(|| server.name()));
            if !clients.add_details(activity) {
                details.add("the client identities", server, QueryError::NeedsSuperUser);
            }
        }
        let mut watched = servers.clone();
        watched.retain(|server| match wanted.watches {
            _ if found_watches.is_some() => true,
            Detail::Nothing => false,
            Detail::Count if counted.contains(&server.name()) => false,
            _ => wanted.only_session().is_none_or(|id| clients.may_be_at(id, server)),
        });
        clients.has_watches = match wanted.watches {
            Detail::Nothing => false,
            Detail::Count => watched.is_empty() || !counted.is_empty(),
            Detail::List => watched.is_empty(),
        };
        let lists = match found_watches {
            Some(lists) => lists,
            None => watches::ask_all(inspector, &watched, wanted).await,
        };
        for (server, answer) in watched.iter().zip(lists) {
            let Some(list) = gaps.take("the watches", server, answer) else { continue };
            if let Some(reason) = &list.cut_off {
                gaps.add("all watches", server, reason);
            }
            if list.hidden > 0 {
                gaps.add("all watches", server, hidden_paths(list.hidden));
            }
            if let Some(reason) = &list.lacks_kinds {
                details.add("the child watches", server, reason);
            }
            clients.add_watches(server, list);
        }
        clients.sessions.retain(|id, _| wanted.has_session(*id));
        for session in clients.sessions.values_mut() {
            session.ephemeral_count =
                session.ephemeral_count.or(clients.has_ephemerals.then_some(0));
            session.watch_kinds.sort();
            session.watch_kinds.dedup();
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

    /// Whether `server` may have the connection of a session, and therefore its watches.
    fn may_be_at(&self, id: SessionId, server: &Server) -> bool {
        match self.sessions.get(&id).and_then(|session| session.server.as_ref()) {
            Some(name) => *name == server.name(),
            None => !self.has_all_connections,
        }
    }

    fn add_watches(&mut self, server: &Server, list: watches::List) {
        self.has_watches = true;
        self.next.watches = self.next.watches.take().or(list.next);
        for (id, watch) in list.watches {
            self.session(id).watch_kinds.push(watch);
        }
        let Some(counts) = list.counts else { return };
        for (id, count) in counts.into_iter().filter(|(_, count)| *count > 0) {
            self.session(id).watch_count.get_or_insert(count);
        }
        let name = Some(server.name());
        for session in self.sessions.values_mut().filter(|session| session.server == name) {
            session.watch_count.get_or_insert(0);
        }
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
                (session.bytes, session.errors) = (client.counts.bytes(), client.errors);
                (session.watch_count, session.identities) = (client.watches, client.identities);
            }
        }
        has_identities
    }
}

/// Asks all servers at the same time for the wanted connections. The answers are in their order.
async fn connections(
    inspector: &Arc<Inspector>,
    servers: &[Server],
    wanted: &Selection,
) -> Vec<Result<Vec<Connection>, QueryError>> {
    let mut asked = Vec::new();
    for server in servers {
        let (inspector, server, ids) = (inspector.clone(), server.clone(), wanted.sessions.clone());
        asked.push(async move { inspector.connections(&server, ids.as_ref()).await });
    }
    join_all(asked).await
}
