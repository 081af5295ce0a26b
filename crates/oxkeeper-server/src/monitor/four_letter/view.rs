//! The facts about a server that the four-letter commands and the AdminServer show.

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::sync::Arc;

use oxkeeper_host::machine;
use oxkeeper_proto::ensemble::EnsembleConfig;
use oxkeeper_proto::keeper::Features;
use oxkeeper_proto::{ServerId, SessionId, Zxid};
use oxkeeper_replica::client::statistics::{Latency, Lengths};
use oxkeeper_zab::Vote;

use super::report::Report;
use crate::config::{Compat, ServerConfig};
use crate::monitor::metrics::Metric;
use crate::quorum::quorum_links::LearnerConnection;
use oxkeeper_host::control_group::{self, GroupMemory};

/// A member's current leader and Zab phase.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Place {
    /// This server.
    pub me: ServerId,
    /// The leader that this server follows, or its own id if it leads.
    pub leader: Option<ServerId>,
    /// `election`, `discovery`, `synchronization` or `broadcast`.
    pub phase: &'static str,
}

/// The ensemble, as one member sees it. It is also known without a quorum.
#[derive(Clone, Debug)]
pub struct Quorum {
    /// The active configuration.
    pub members: Arc<EnsembleConfig>,
    /// See [`oxkeeper_zab::Zab::vote`].
    pub vote: Option<Vote>,
    /// The other members with a working connection. `None` if the replica is too busy to say.
    pub reachable: Option<Vec<ServerId>>,
}

/// An observer that learns from this server.
#[derive(Clone, Debug)]
pub struct Observer {
    /// Its id.
    pub server: ServerId,
    /// Its connection.
    pub connection: LearnerConnection,
}

/// A running server, as operators see it. Methods may block, so they are not called on a thread
/// that serves clients. They hold each lock only for a short time.
pub trait ServerView {
    /// Whether the server serves clients, which needs a known leader and a loaded tree.
    fn serving(&self) -> bool;
    /// For `srvr`, `stat`, `mntr`, `isro`.
    fn summary(&self) -> Summary;
    /// Client connections, this one included; for `stat` and `cons`. With `sessions`, only theirs.
    fn connections(&self, sessions: Option<&BTreeSet<SessionId>>) -> Vec<Connection>;
    /// For `conf`.
    fn conf(&self) -> Conf<'_>;
    /// Metrics in the order to print, without the `zk_` of their names; for `mntr`.
    fn metrics(&self) -> Vec<Metric>;
    /// Whether the Prometheus provider is configured, which changes the format of `mntr`.
    fn prometheus(&self) -> bool {
        false
    }
    /// The features that ClickHouse would detect if it connected now; for `ftfl`.
    fn keeper_features(&self) -> Features {
        Features::NONE
    }
    /// For `oxst`; `None` if the server is too busy to tell.
    fn report(&self) -> Option<Report> {
        None
    }
    /// Returns the leader and the Zab phase, for `leader` and `zabstate`. Only members have them.
    fn place(&self) -> Option<Place> {
        None
    }
    /// For `zabstate`; `None` on a standalone server. It may wait briefly for a silent peer.
    fn quorum(&self) -> Option<Quorum> {
        None
    }
    /// For `observers`.
    fn observers(&self) -> Vec<Observer> {
        Vec::new()
    }
    /// For `observer_connection_stat_reset`.
    fn reset_observer_statistics(&self) {}
    /// For `last_snapshot`: its zxid, and when it was written in s since 1970.
    fn last_snapshot(&self) -> Option<(Zxid, i64)> {
        None
    }
    /// For `dump`.
    fn dump(&self) -> Dump;
    /// Returns the reason why the watches cannot be listed as a whole, if there is one.
    fn refuses_watch_list(&self, _is_by_session: bool) -> Option<&'static str> {
        None
    }
    /// The sorted paths of the data and exists watches of each connection's session; for `wchc`.
    fn watches_by_session(&self) -> Shown<WatchesBySession>;
    /// The sessions with a data or exists watch, sorted by path; for `wchp`.
    fn watches_by_path(&self) -> Shown<Vec<(String, Vec<SessionId>)>>;
    /// For `wchs`.
    fn watch_summary(&self) -> WatchSummary;
    /// For `dirs`.
    fn directory_sizes(&self) -> DirectorySizes;
    /// Tree digests of the past; for `hash`.
    fn digests(&self) -> Vec<(Zxid, u64)>;
    /// For `envi`.
    fn environment(&self) -> Environment {
        Environment::gather(Compat::DEFAULT)
    }
    /// For `gtmk`.
    fn trace_mask(&self) -> i64;
    /// For `stmk`.
    fn set_trace_mask(&self, mask: i64);
    /// For `srst`.
    fn reset_server_statistics(&self);
    /// For `crst`.
    fn reset_connection_statistics(&self);
}

/// The role in which a server works.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[allow(missing_docs)]
pub enum Mode {
    Standalone,
    Leader,
    Follower,
    Observer,
    ReadOnly,
}

impl Mode {
    /// Its name in `Mode:` and `zk_server_state`.
    pub fn name(self) -> &'static str {
        match self {
            Mode::Standalone => "standalone",
            Mode::Leader => "leader",
            Mode::Follower => "follower",
            Mode::Observer => "observer",
            Mode::ReadOnly => "read-only",
        }
    }
}

/// The server in a few lines.
#[derive(Clone, Debug, PartialEq)]
pub struct Summary {
    /// The version that the server reports.
    pub version: String,
    /// Smallest latency since the last reset, in ms; 0 before the first request.
    pub latency_min_ms: u64,
    /// Mean latency in ms.
    pub latency_avg_ms: f64,
    /// Largest latency in ms.
    pub latency_max_ms: u64,
    /// Packets from clients.
    pub received: u64,
    /// Packets to clients.
    pub sent: u64,
    /// Connections, the one that asks included.
    pub connections: usize,
    /// Requests not yet answered.
    pub outstanding: u64,
    /// Last zxid applied.
    pub zxid: Zxid,
    /// Role.
    pub mode: Mode,
    /// Znodes.
    pub node_count: u64,
    /// Leader only: sizes of proposals.
    pub proposal_sizes: Option<Lengths>,
    /// Members only: `<state> - <phase>[ - <diff|snap|trunc>]`, for `zk_peer_state`.
    pub peer_state: Option<String>,
    /// On an observer, the server that it learns from, for `zk_observer_master_id`.
    pub observer_master: Option<ServerId>,
}

/// A client connection.
#[derive(Clone, Debug, PartialEq)]
pub struct Connection {
    /// The client.
    pub remote: SocketAddr,
    /// Whether the client has connected to `secureClientPort`.
    pub secure: bool,
    /// The NIO interest set that Apache ZooKeeper shows: 1 for reading, 4 for writing, 5 for both,
    /// and 0 during a four-letter command. This server reports 1 with a session, and 0 without.
    pub interest: u8,
    /// Requests not yet answered.
    pub queued: u64,
    /// Packets received.
    pub received: u64,
    /// Packets sent.
    pub sent: u64,
    /// The connection's session, once it has one.
    pub session: Option<ConnectionSession>,
}

/// A connection's session and its last request.
#[derive(Clone, Debug, PartialEq)]
pub struct ConnectionSession {
    /// The session.
    pub id: SessionId,
    /// Short name of the last operation, such as `GETD`; `NA` before the first.
    pub last_operation: &'static str,
    /// When the connection was made, in ms since 1970.
    pub established_ms: i64,
    /// Session timeout in ms.
    pub timeout_ms: i32,
    /// Number of the last request; negative: none to show.
    pub last_cxid: i64,
    /// zxid in the last reply.
    pub last_zxid: Zxid,
    /// When the last reply was made, in ms of a monotonic clock.
    pub last_response_ms: u64,
    /// The times between requests and their replies.
    pub latency: Latency,
}

/// Bytes in the files below a directory.
#[derive(Clone, Copy, Debug)]
pub struct DirectorySizes {
    /// The size of the snapshot directory.
    pub data: u64,
    /// The size of the transaction log directory.
    pub log: u64,
}

/// The configuration in effect.
#[derive(Clone, Debug)]
pub struct Conf<'a> {
    /// The configuration of the start, with the changes that reloads have applied.
    pub config: &'a ServerConfig,
    /// The sizes of the data directories.
    pub sizes: DirectorySizes,
    /// The members of the ensemble, or `None` on a standalone server.
    pub member: Option<Arc<EnsembleConfig>>,
}

/// The paths that each connection watches, with its session.
pub type WatchesBySession = Vec<(SessionId, Vec<Arc<str>>)>;

/// The part of a list of paths that the caller may see.
#[derive(Clone, Debug, PartialEq)]
pub struct Shown<T> {
    /// That part.
    pub list: T,
    /// The number of paths that [`oxkeeper_state::visibility`] has left out.
    pub hidden_paths: usize,
}

impl<T> Shown<T> {
    /// Converts the list.
    pub fn map<U>(self, convert: impl FnOnce(T) -> U) -> Shown<U> {
        Shown { list: convert(self.list), hidden_paths: self.hidden_paths }
    }
}

/// Sessions, ephemeral nodes, connections.
#[derive(Clone, Debug, PartialEq)]
pub struct Dump {
    /// The local sessions by time of expiry, if local sessions are enabled.
    pub local: Option<Vec<Bucket<SessionId>>>,
    /// Sessions.
    pub sessions: Sessions,
    /// Ephemeral nodes by session, sorted.
    pub ephemerals: Shown<Vec<(SessionId, Vec<String>)>>,
    /// Connections by the time at which they are closed unless they begin a session.
    pub connections: Vec<Bucket<(SocketAddr, SessionId)>>,
}

/// Sessions as the role sees them.
#[derive(Clone, Debug, PartialEq)]
pub enum Sessions {
    /// A leader or standalone server: by time of expiry.
    Expiring(Vec<Bucket<SessionId>>),
    /// A learner: sessions and timeouts in ms.
    Known(Vec<(SessionId, i32)>),
}

/// A group of sessions or connections that expire at the same time.
#[derive(Clone, Debug, PartialEq)]
pub struct Bucket<T> {
    /// The time of expiry, in ms since 1970.
    pub expires_ms: i64,
    /// The sessions or connections.
    pub entries: Vec<T>,
}

/// Data and exist watches, summed up.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct WatchSummary {
    /// Connections that watch.
    pub connections: usize,
    /// Paths watched.
    pub paths: usize,
    /// Watches.
    pub total: usize,
}

/// The keys and values that `envi` shows.
#[derive(Clone, Debug, PartialEq)]
pub struct Environment(pub Vec<(&'static str, String)>);

impl Environment {
    /// Gathers the values of this process under Apache ZooKeeper's keys. Those that only a JVM has
    /// are `<NA>`.
    pub fn gather(compat: &Compat) -> Environment {
        let system = rustix::system::uname();
        let text = |value: &std::ffi::CStr| value.to_string_lossy().into_owned();
        let variable = |name: &str| std::env::var(name).unwrap_or_else(|_| "<NA>".to_owned());
        let memory = Memory::look();
        let none = || "<NA>".to_owned();
        let architecture = match std::env::consts::ARCH {
            "x86_64" => "amd64",
            other => other,
        };
        let directory =
            std::env::current_dir().map_or_else(|_| none(), |d| d.display().to_string());
        let (free, max, total) = match compat.memory_is_of_jvm {
            true => ("jvm.memory.free", "jvm.memory.max", "jvm.memory.total"),
            false => ("os.memory.free", "os.memory.max", "os.memory.total"),
        };
        Environment(vec![
            ("zookeeper.version", compat.version()),
            ("host.name", text(system.nodename())),
            ("java.version", none()),
            ("java.vendor", none()),
            ("java.home", none()),
            ("java.class.path", none()),
            ("java.library.path", none()),
            ("java.io.tmpdir", std::env::temp_dir().display().to_string()),
            ("java.compiler", none()),
            ("os.name", text(system.sysname())),
            ("os.arch", architecture.to_owned()),
            ("os.version", text(system.release())),
            ("user.name", variable("USER")),
            ("user.home", variable("HOME")),
            ("user.dir", directory),
            (free, megabytes(memory.free)),
            (max, megabytes(memory.max)),
            (total, megabytes(memory.total)),
        ])
    }
}

/// The memory figures of `envi`, in bytes, as far as they are known. Apache ZooKeeper reports its
/// Java heap here, which is all the memory that it may use.
struct Memory {
    /// The memory that is still available to this process.
    free: Option<u64>,
    /// The maximum that this process may use.
    max: Option<u64>,
    /// The total memory of the machine.
    total: Option<u64>,
}

impl Memory {
    /// Reads the memory of the machine and the limit of this process's control group.
    fn look() -> Memory {
        let (free, total) = (machine::available_memory(), machine::total_memory());
        let group = control_group::own_memory();
        match group.filter(|group| total.is_none_or(|total| group.limit < total)) {
            Some(GroupMemory { limit, used, .. }) => {
                let left = limit.saturating_sub(used);
                let free = Some(free.map_or(left, |free| free.min(left)));
                Memory { free, max: Some(limit), total }
            }
            None => Memory { free, max: total, total },
        }
    }
}

/// How much memory this process may use at most.
pub(crate) struct MemoryLimit {
    /// `None`: not known.
    pub bytes: Option<u64>,
}

impl MemoryLimit {
    /// Reads the current limit.
    pub fn look() -> MemoryLimit {
        MemoryLimit { bytes: Memory::look().max }
    }
}

fn megabytes(bytes: Option<u64>) -> String {
    bytes.map_or_else(|| "<NA>".to_owned(), |bytes| format!("{}MB", bytes >> 20))
}
