//! Finds the members of an ensemble, and asks each of them for its state. The result has the same
//! form for Oxkeeper and Apache ZooKeeper, however a server was asked.
//!
//! The AdminServer is asked first, then the client port with four-letter commands. Of these, `srvr`
//! and Oxkeeper's `oxst` need no whitelist. All servers are asked in parallel, and no query takes
//! longer than [`Inspector::limit`]. The module `discovery` finds the client addresses.
//! If the whitelist lacks a command, the module `super_user` asks with the credentials instead.

mod catch_up;
mod discovery;
mod groups;
mod leader;
mod own_command;
mod server;
mod super_user;
mod tracked;

use std::collections::BTreeSet;
use std::io;
use std::sync::Arc;
use std::time::Duration;

use oxkeeper_api::report;
use oxkeeper_client::{Access, ConnectString, HostPort, Target};
use oxkeeper_proto::ensemble::EnsembleConfig;
use oxkeeper_proto::{ServerId, Zxid};
use tokio::net::TcpStream;
use tokio::time::timeout;

pub(crate) use self::discovery::configured_addresses;
pub use self::groups::{State, name_list};
pub(crate) use self::groups::{ensembles_among, voters_in};
pub use self::server::{Server, Unreachable, is_ours, lag, read_srvr};
pub use self::tracked::{LastKnown, Tracked};
use crate::admin_server::{Admin, AdminAddress, AdminError, Answer, DEFAULT_PORT};
use crate::answers::settings::{self, Settings};
use crate::answers::{
    self, Connection, Dump, HIDDEN_PATHS, Metrics, Mode, Phase, SessionId, Summary,
};
use crate::four_letter::{self, Refusal};
use crate::join_all;
use crate::local_process;
use crate::text::server_list;

/// The timeout for an AdminServer at the default port, which the user has not named.
const GUESS_LIMIT: Duration = Duration::from_millis(700);

/// How long to wait for an answer to plaintext before testing whether the port expects TLS.
const TLS_PROBE_DELAY: Duration = Duration::from_millis(500);

/// Finds the members of an ensemble and queries them.
#[derive(Debug)]
pub struct Inspector {
    /// The servers that the user has named. One member is enough for most configurations.
    pub connect: ConnectString,
    /// The TLS settings and credentials for all servers.
    pub access: Access,
    /// The AdminServers. If there is none, Apache ZooKeeper's default port is tried at every host.
    pub admins: Vec<AdminAddress>,
    /// The timeout of one query to one server.
    pub limit: Duration,
}

/// A query that both an AdminServer and a four-letter command can answer.
pub struct Question<T> {
    command: &'static str,
    word: &'static str,
    of_json: fn(&Answer) -> T,
    of_text: fn(&str) -> T,
}

/// Asks for the metrics (`mntr`).
pub const METRICS: Question<Metrics> = Question {
    command: "monitor",
    word: "mntr",
    of_json: Metrics::of_json,
    of_text: Metrics::of_text,
};
/// Asks for the client connections (`cons`).
pub const CONNECTIONS: Question<Vec<Connection>> = Question {
    command: "connections",
    word: "cons",
    of_json: Connection::all_of_json,
    of_text: Connection::all_of_text,
};
/// Asks for the sessions and their ephemeral znodes (`dump`).
pub const DUMP: Question<Dump> =
    Question { command: "dump", word: "dump", of_json: Dump::of_json, of_text: Dump::of_text };
/// Asks for the watched paths of each session (`wchc`).
pub const WATCHES: Question<std::collections::BTreeMap<SessionId, Vec<String>>> = Question {
    command: "watches",
    word: "wchc",
    of_json: answers::watches_of_json,
    of_text: answers::watches_of_text,
};

/// Asks for the main settings (`conf`).
pub const SETTINGS: Question<Settings> = Question {
    command: "configuration",
    word: "conf",
    of_json: settings::of_json,
    of_text: settings::of_text,
};

/// Asks for recent digests of the tree (`hash`).
pub const DIGESTS: Question<std::collections::BTreeMap<Zxid, i64>> = Question {
    command: "hash",
    word: "hash",
    of_json: answers::digests_of_json,
    of_text: answers::digests_of_text,
};

/// Asks for the release (`envi`), which a server gives even if it does not serve clients.
const VERSION: Question<Option<String>> = Question {
    command: "environment",
    word: "envi",
    of_json: |answer| answer.get("zookeeper.version")?.as_str().map(answers::version),
    of_text: |text| {
        text.lines().find_map(|line| line.strip_prefix("zookeeper.version=")).map(answers::version)
    },
};

/// The reason why a [`Question`] or another command was not answered.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum QueryError {
    /// It is not in the whitelist, and no AdminServer answers.
    #[error(
        "it does not allow the four-letter command {0}. Add {0} to its 4lw.commands.whitelist, \
         name its AdminServer with --admin, or, for Oxkeeper, pass the super user's --auth"
    )]
    NotWhitelisted(&'static str),
    /// It is not in the whitelist, and the query as the super user has failed too.
    #[error(
        "{word} is not in its 4lw.commands.whitelist, and asking as the super user failed: {reason}"
    )]
    SuperUser {
        /// The four-letter command.
        word: &'static str,
        /// Why the query failed.
        reason: String,
    },
    /// The server closed the connection in place of an answer.
    #[error("it closed the connection without an answer. This host may be at maxClientCnxns")]
    Closed,
    /// The server runs, but does not serve.
    #[error("it is running, but not serving clients")]
    NotServing,
    /// The client address of the server is not known.
    #[error("its client address is unknown. Name all members in --connect")]
    NoAddress,
    /// The command is one of Oxkeeper's own.
    #[error("Apache ZooKeeper does not have this feature")]
    Apache,
    /// The server is a release of Oxkeeper without the command of this name.
    #[error("this release of Oxkeeper does not have the command {0}")]
    OldRelease(&'static str),
    /// The command needs the super user, and no credentials were given.
    #[error("this needs the super user's credentials (--auth, --jaas or --cert)")]
    NeedsSuperUser,
    /// The server did not accept the credentials as the super user's, for this reason.
    #[error("this needs the super user, but {0}")]
    Denied(String),
    /// The command needs no credentials, but the server offers no way to ask it without them.
    #[error(
        "this needs mntr in 4lw.commands.whitelist, an AdminServer (--admin), or the super user's \
         credentials (--auth, --jaas or --cert)"
    )]
    NotOpen,
    /// The server refused a parameter with this message, as every other server would.
    #[error("{0}")]
    BadParameter(String),
    /// The server refused the command with this message, for example because it is busy.
    #[error("{0}")]
    Rejected(String),
    /// The answer does not have the expected form.
    #[error("the answer cannot be read: {0}")]
    BadAnswer(String),
    /// The server could not be reached.
    #[error(transparent)]
    Unreachable(#[from] Unreachable),
}

/// The servers of one ensemble.
#[derive(Clone, Debug, Default)]
pub struct Ensemble {
    /// None: a single server, or nobody could say.
    pub config: Option<EnsembleConfig>,
    /// The members in the order of their ids, or the named servers if `config` is `None`.
    pub servers: Vec<Server>,
}

impl Ensemble {
    /// Returns the leader, or the standalone server.
    pub fn leader(&self) -> Option<&Server> {
        self.servers.iter().find(|server| server.leads() || server.mode() == Some(Mode::Standalone))
    }

    /// Returns the ids of the running servers that follow the leader without being members.
    pub fn non_members(&self) -> BTreeSet<ServerId> {
        let named = self.servers.iter().filter(|server| server.is_non_member && server.serves());
        let reported = self.servers.iter().flat_map(|server| &server.reported().non_members);
        let mut ids: BTreeSet<_> =
            named.filter_map(|server| server.id).chain(reported.copied()).collect();
        // During a change, either of these member lists may be the newer one.
        ids.retain(|id| !self.config.as_ref().is_some_and(|it| it.servers.contains_key(id)));
        ids.retain(|id| !self.leader().is_some_and(|it| it.reported().voters.contains(id)));
        ids
    }

    /// Returns a copy without the subtrees, sessions and hosts that the guards have named to the
    /// super user, or `None` if there are none.
    pub fn without_guard_users(&self) -> Option<Ensemble> {
        let has_any = self.servers.iter().any(|server| server.tracked.guard.is_some());
        let mut copy = has_any.then(|| self.clone())?;
        copy.servers.iter_mut().for_each(|server| server.tracked.guard = None);
        Some(copy)
    }

    /// Does any of them take requests of every kind?
    pub fn serves(&self) -> bool {
        self.servers.iter().any(Server::serves)
    }
}

/// Advises how to reach those of `servers` whose address was not found, if there are any.
pub(crate) fn unknown_addresses(servers: &[Server]) -> Option<String> {
    let unknown = servers.iter().filter(|server| !server.is_known());
    let ids: Vec<_> = unknown.filter_map(|server| server.id).collect();
    (!ids.is_empty()).then(|| {
        format!(
            "The member list has no client address for {}. Name all members in --connect.",
            server_list(&ids)
        )
    })
}

/// Orders servers for an expensive query that any one of them can answer, to spare the leader.
pub(crate) fn followers_first(servers: &[Server]) -> Vec<&Server> {
    let mut servers: Vec<_> = servers.iter().collect();
    servers.sort_by_key(|server| (!server.serves(), server.leads()));
    servers
}

impl Inspector {
    /// Asks all servers that were `found` for their role, their metrics and their report.
    pub async fn look(self: &Arc<Self>, found: &Ensemble) -> Ensemble {
        self.look_with(found, self.identify_admins(&found.servers)).await
    }

    /// Like [`Inspector::look`], but asks no AdminServer.
    pub async fn look_at_client_ports(self: &Arc<Self>, found: &Ensemble) -> Ensemble {
        self.look_with(found, async { Vec::new() }).await
    }

    async fn look_with(
        self: &Arc<Self>,
        found: &Ensemble,
        admins: impl Future<Output = Vec<AdminIdentity>>,
    ) -> Ensemble {
        // The leader's zxid is read here and the followers' again in `examine`, so a follower
        // that has not reached the leader's zxid by then really lags.
        let (mut servers, admins) = tokio::join!(self.introduce_all(found), admins);
        let admin_of = |server: &Server| {
            let found = admins.iter().find(|admin| admin.is_of(server, &servers));
            (found.map(|found| found.admin.clone()), found.and_then(|found| found.phase))
        };
        let admins: Vec<_> = servers.iter().map(admin_of).collect();
        for (server, (admin, phase)) in servers.iter_mut().zip(admins) {
            // Without an AdminServer, the report tells whether a synchronization is under way.
            let reported = server.report.as_ref().and_then(|report| report.phase);
            let phase = phase.or(reported.filter(|phase| *phase == Phase::Synchronization));
            (server.admin, server.phase) = (admin, phase);
        }
        let asked = servers.into_iter().map(|server| self.clone().examine(server));
        self.let_catch_up(Ensemble { config: found.config.clone(), servers: join_all(asked).await })
            .await
    }

    /// Asks all servers that were `found` for their role, in parallel.
    pub(crate) async fn introduce_all(self: &Arc<Self>, found: &Ensemble) -> Vec<Server> {
        let ask = |server: &Server| {
            let spec = found.config.as_ref().zip(server.id);
            let spec = spec.and_then(|(config, id)| config.servers.get(&id));
            let election = spec.and_then(|spec| spec.election_addresses().next());
            let (inspector, server) = (self.clone(), server.clone());
            async move {
                let mut server = inspector.clone().introduce_member(server).await;
                // The client port may be a wrong guess, or a firewall may reject connections to it.
                if server.unreachable == Some(Unreachable::Refused)
                    && let Some(election) = election
                    && inspector.accepts_connections(&election).await
                {
                    server.unreachable = Some(refused_but_running("election port"));
                }
                server
            }
        };
        let mut servers = join_all(found.servers.iter().map(ask)).await;
        let leader = found.config.as_ref().and_then(|config| leader::deduce(config, &servers));
        for server in &mut servers {
            server.is_deduced_leader = leader.is_some() && server.id == leader;
        }
        servers
    }

    async fn accepts_connections(&self, address: &HostPort) -> bool {
        let connect = async {
            let target = Target::resolve(address).await.ok()?.into_iter().next()?;
            // A wildcard address would lead to this machine, not to the member.
            let address = Some(target.address).filter(|at| !at.ip().is_unspecified())?;
            TcpStream::connect(address).await.ok()
        };
        matches!(timeout(self.limit, connect).await, Ok(Some(_)))
    }

    /// Asks one server through its AdminServer, with the four-letter command, or as the super user.
    pub async fn ask<T>(&self, server: &Server, question: &Question<T>) -> Result<T, QueryError> {
        let asked = async {
            if let Some(admin) = &server.admin
                && let Ok(answer) = admin.get(&self.access, question.command).await
            {
                return Ok((question.of_json)(&answer));
            }
            let address = server.address.as_ref().ok_or(QueryError::NoAddress)?;
            // Another server's answer, or the silence of a TLS port, must not pass for a result.
            match &server.unreachable {
                None => {}
                Some(Unreachable::Refused | Unreachable::Timeout(_)) => {
                    self.srvr(address).await?;
                }
                Some(unreachable) => return Err(unreachable.clone().into()),
            }
            let answer = four_letter::ask_any(&self.access, address, question.word).await;
            let answer = answer.map_err(Unreachable::from)?;
            match Refusal::of(&answer) {
                Some(Refusal::NotWhitelisted) => self.ask_as_super_user(server, question).await,
                Some(Refusal::NotServing) => Err(QueryError::NotServing),
                // Every other command ends even an empty list with a newline.
                None if answer.is_empty() && question.word != DIGESTS.word => {
                    Err(QueryError::Closed)
                }
                None => Ok((question.of_text)(&answer)),
            }
        };
        timeout(self.limit, asked).await.unwrap_or(Err(Unreachable::Timeout(self.limit).into()))
    }

    /// Asks for the metrics, and again as the super user if the server has hidden its namespaces.
    pub async fn all_metrics(&self, server: &Server) -> Result<Metrics, QueryError> {
        let metrics = self.ask(server, &METRICS).await?;
        if metrics.count(HIDDEN_PATHS).is_none() {
            return Ok(metrics);
        }
        let all = timeout(self.limit, self.ask_as_super_user(server, &METRICS)).await;
        Ok(all.ok().and_then(Result::ok).unwrap_or(metrics))
    }

    /// Asks all servers at the same time; the answers are in their order.
    pub async fn ask_all<T: Send + 'static>(
        self: &Arc<Self>,
        servers: &[Server],
        question: &'static Question<T>,
    ) -> Vec<Result<T, QueryError>> {
        let ask = |server: &Server| {
            let (inspector, server) = (self.clone(), server.clone());
            async move { inspector.ask(&server, question).await }
        };
        join_all(servers.iter().map(ask)).await
    }

    /// What a command of the AdminServer tells that no word does.
    pub async fn ask_admin(&self, admin: &Admin, command: &str) -> Result<Answer, AdminError> {
        let asked = timeout(self.limit, admin.get(&self.access, command)).await;
        asked.unwrap_or_else(|_| Err(io::Error::from(io::ErrorKind::TimedOut).into()))
    }

    async fn srvr(&self, address: &HostPort) -> Result<Summary, Unreachable> {
        let asked = timeout(self.limit, four_letter::ask_any(&self.access, address, "srvr"));
        let answer = tokio::select! {
            answer = asked => answer.map_err(|_| Unreachable::Timeout(self.limit))?,
            true = self.is_silent_tls_port(address) => return Err(Unreachable::PlaintextRejected),
        };
        let is_rejected = match &answer {
            Ok(answer) => is_tls_rejection(answer),
            Err(error) => error.kind() == io::ErrorKind::ConnectionReset,
        };
        if is_rejected && !self.access.is_tls() {
            return Err(Unreachable::PlaintextRejected);
        }
        read_srvr(&answer?)
    }

    /// Whether a port that is slow to answer plaintext expects TLS. Apache ZooKeeper waits there
    /// for the five bytes of a record header, so it rejects a four-letter command only if another
    /// byte follows.
    async fn is_silent_tls_port(&self, address: &HostPort) -> bool {
        if self.access.is_tls() {
            return false;
        }
        tokio::time::sleep(TLS_PROBE_DELAY.min(self.limit / 2)).await;
        let answer = four_letter::ask_any(&self.access, address, "srvr\n").await;
        answer.is_ok_and(|answer| is_tls_rejection(&answer))
    }

    /// Asks a server the commands that need no whitelist: `srvr` and `oxst`.
    pub async fn introduce(self: Arc<Self>, mut server: Server) -> Server {
        let Some(address) = &server.address else { return server };
        match self.srvr(address).await {
            Ok(summary) => server.summary = summary,
            Err(error) => server.unreachable = Some(error),
        }
        if server.may_have_report() {
            let asked = four_letter::ask_any(&self.access, address, report::COMMAND);
            if let Ok(answer) = timeout(self.limit, asked).await {
                server.add_report(&answer.unwrap_or_default());
            }
        }
        server
    }

    /// As [`Inspector::introduce`], but discards the answers if they come from a server with
    /// another id, so that no member is counted twice.
    pub(crate) async fn introduce_member(self: Arc<Self>, member: Server) -> Server {
        let server = self.introduce(member.clone()).await;
        match server.report.as_ref().and_then(|report| report.server_id) {
            Some(id) if server.id != Some(id) => {
                Server { unreachable: Some(Unreachable::OtherServer(id)), ..member }
            }
            _ if member.id.is_some() && server.mode() == Some(Mode::Standalone) => {
                Server { unreachable: Some(Unreachable::Standalone), ..member }
            }
            _ => server,
        }
    }

    /// Adds the metrics and the memory of a server that has been introduced.
    async fn examine(self: Arc<Self>, mut server: Server) -> Server {
        let is_heard = server.address.is_some() && server.unreachable.is_none();
        match &server.admin {
            None if !is_heard => return server,
            // A firewall may block the client port, but not the AdminServer.
            Some(admin) if !is_heard => {
                if let Ok(answer) = self.ask_admin(admin, "server_stats").await {
                    (server.summary, server.unreachable) = (Summary::of_json(&answer), None);
                } else if server.unreachable == Some(Unreachable::Refused) {
                    server.unreachable = Some(refused_but_running("AdminServer"));
                }
            }
            // The AdminServer of a leader with `leaderServes=no` knows its role.
            Some(admin) if server.mode().is_none() && server.rejects_report => {
                if let Ok(answer) = self.ask_admin(admin, "server_stats").await {
                    let mut summary = Summary::of_json(&answer);
                    if summary.mode.take() == Some(Mode::Leader) {
                        (server.summary, server.is_deduced_leader) = (summary, true);
                    }
                }
            }
            _ => {}
        }
        if server.leads_without_clients() && server.summary.version.is_none() {
            server.summary.version = self.ask(&server, &VERSION).await.unwrap_or_default();
        }
        server.metrics = self.ask(&server, &METRICS).await.unwrap_or_default();
        server.memory = match (server.reported().memory_bytes, &server.address) {
            (None, Some(address)) => resident(address).await,
            (reported, _) => reported,
        };
        if server.memory.is_none()
            && let Some(admin) = &server.admin
            && let Ok(environment) = self.ask_admin(admin, "environment").await
        {
            server.memory = heap(&environment);
        }
        // Later than the leader was asked: see `look`.
        if let (Some(address), Some(Mode::Follower | Mode::Observer)) =
            (&server.address, server.mode())
            && is_heard
            && let Ok(summary) = self.srvr(address).await
        {
            server.summary = summary;
        }
        server
    }

    /// Asks the AdminServers which servers they belong to.
    async fn identify_admins(self: &Arc<Self>, servers: &[Server]) -> Vec<AdminIdentity> {
        let default = [AdminAddress::Port(DEFAULT_PORT)];
        let (places, limit) = match self.admins.is_empty() {
            true => (&default[..], self.limit.min(GUESS_LIMIT)),
            false => (&self.admins[..], self.limit),
        };
        let hosts = servers.iter().filter_map(|server| Some(&server.address.as_ref()?.host));
        let admins: BTreeSet<Admin> = places
            .iter()
            .flat_map(|place| match place {
                AdminAddress::Port(port) => {
                    hosts.clone().map(|host| Admin::new(host, *port)).collect()
                }
                AdminAddress::At(admin) => vec![admin.clone()],
            })
            .collect();
        let asked = admins.into_iter().map(|admin| self.clone().identify(admin, limit));
        join_all(asked).await.into_iter().flatten().collect()
    }

    async fn identify(self: Arc<Self>, admin: Admin, limit: Duration) -> Option<AdminIdentity> {
        let asked = async {
            let state = admin.get(&self.access, "zabstate").await.ok()?;
            let port = match state.get("client_address") {
                Some(address) => address.as_str()?.rsplit(':').next()?.parse().ok(),
                None => {
                    let settings = admin.get(&self.access, "configuration").await;
                    let port =
                        settings.ok().and_then(|settings| settings.get("client_port")?.as_u64());
                    port.and_then(|port| u16::try_from(port).ok())
                }
            };
            let phase = state.get("zabstate").and_then(|phase| phase.as_str());
            Some(AdminIdentity {
                id: state.get("myid").and_then(|id| id.as_i64()),
                port: port.filter(|port| *port != 0 && !self.access.is_tls()),
                phase: phase.and_then(Phase::read),
                admin: admin.clone(),
                is_guess: self.admins.is_empty(),
            })
        };
        timeout(limit, asked).await.ok().flatten()
    }
}

/// What an AdminServer says of itself.
struct AdminIdentity {
    admin: Admin,
    id: Option<ServerId>,
    /// For clients without TLS, if this is where they are asked.
    port: Option<u16>,
    phase: Option<Phase>,
    /// Whether it was found at the default port, and not named by the user.
    is_guess: bool,
}

impl AdminIdentity {
    /// Whether this AdminServer belongs to `server`, judged by its id, or else by its host. A server
    /// of another ensemble may have the same host and id, but then it has another client port.
    fn is_of(&self, server: &Server, all: &[Server]) -> bool {
        let port = server.address.as_ref().map(|address| address.port);
        let ports = self.port.zip(port);
        if ports.is_some_and(|(own, port)| own != port) {
            return false;
        }
        // A neighbour at the default port must not stand in for a server that is down.
        if self.is_guess && ports.is_none() && server.unreachable == Some(Unreachable::Refused) {
            return false;
        }
        if let (Some(id), Some(other)) = (self.id, server.id) {
            return id == other;
        }
        let is_here = |other: &Server| {
            other.address.as_ref().is_some_and(|other| other.host == self.admin.at.host)
        };
        let is_alone = || all.iter().filter(|other| is_here(other)).count() == 1;
        is_here(server) && (ports.is_some() || is_alone())
    }
}

/// Whether `answer` is what a TLS port sends in reply to plaintext: nothing, or an alert record.
fn is_tls_rejection(answer: &str) -> bool {
    answer.is_empty() || answer.starts_with("\x15\x03")
}

/// Describes a server whose client port refuses connections, although its `other` port is open.
fn refused_but_running(other: &str) -> Unreachable {
    Unreachable::Other(format!(
        "its {other} is open, but the client address refuses connections. The server is still \
         starting, uses another client port, or is behind a firewall. Name its client address in \
         --connect"
    ))
}

/// Returns the resident memory of the server at `address`, if it runs on this machine.
async fn resident(address: &HostPort) -> Option<u64> {
    let target = Target::resolve(address).await.ok()?.into_iter().next()?;
    let owner = local_process::listener(target.address);
    let owner = owner.filter(|owner| local_process::may_be_server(owner.pid))?;
    oxkeeper_host::process::resident_bytes(owner.pid)
}

/// The part of a Java heap that is used.
fn heap(environment: &Answer) -> Option<u64> {
    let text = |name: &str| environment.get(name).and_then(|value| value.as_str());
    // Others tell of their machine.
    text("java.version").filter(|version| *version != "<NA>")?;
    let bytes = |name| text(name)?.strip_suffix("MB")?.parse::<u64>().ok().map(|mb| mb << 20);
    bytes("os.memory.total")?.checked_sub(bytes("os.memory.free")?)
}

#[cfg(test)]
mod tests;
