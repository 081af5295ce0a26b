//! What the four-letter words need to see of a server.

use std::net::SocketAddr;
use std::sync::Arc;

use oxkeeper_host::machine;
use oxkeeper_proto::ensemble::EnsembleConfig;
use oxkeeper_proto::keeper::Features;
use oxkeeper_proto::{ServerId, SessionId, Zxid};
use oxkeeper_replica::client::statistics::{Latency, Lengths};
use oxkeeper_zab::Vote;

use super::report::{Details, Report};
use crate::config::{Compat, ServerConfig};
use crate::monitor::metrics::Metric;
use crate::quorum::quorum_links::LearnerConnection;
use oxkeeper_host::control_group::{self, GroupMemory};

/// Is there a leader, and what part has this server? Members only.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Place {
    /// This server.
    pub me: ServerId,
    /// Whom it follows; itself, if it leads.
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
    /// Are clients served (a leader is known, the tree is loaded)?
    fn serving(&self) -> bool;
    /// For `srvr`, `stat`, `mntr`, `isro`.
    fn summary(&self) -> Summary;
    /// Client connections, this one included; for `stat` and `cons`.
    fn connections(&self) -> Vec<Connection>;
    /// For `conf`.
    fn conf(&self) -> Conf<'_>;
    /// Metrics in the order to print, without the `zk_` of their names; for `mntr`.
    fn metrics(&self) -> Vec<Metric>;
    /// Is the Prometheus provider configured? It changes the forms that `mntr` shows.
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
    /// Returns the further keys of the answer to `oxst`.
    fn details(&self) -> Details {
        Details::default()
    }
    /// For `leader` and `zabstate`.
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
    /// The sorted paths of the data and exists watches of each connection's session; for `wchc`.
    fn watches_by_session(&self) -> Vec<(SessionId, Vec<Arc<str>>)>;
    /// The sessions with a data or exists watch, sorted by path; for `wchp`.
    fn watches_by_path(&self) -> Vec<(String, Vec<SessionId>)>;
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
    /// What it says it is.
    pub version: &'static str,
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
    /// Observers only: who serves this one, for `zk_observer_master_id`.
    pub observer_master: Option<ServerId>,
}

/// A client connection.
#[derive(Clone, Debug, PartialEq)]
pub struct Connection {
    /// The client.
    pub remote: SocketAddr,
    /// Did it come in by the port for TLS alone?
    pub secure: bool,
    /// What is awaited: 1 input, 4 room for output, 5 both; 0 for one that serves a word.
    pub interest: u8,
    /// Requests not yet answered.
    pub queued: u64,
    /// Packets received.
    pub received: u64,
    /// Packets sent.
    pub sent: u64,
    /// What is known once a session is there.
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
    /// From requests to their replies.
    pub latency: Latency,
}

/// Bytes in the files below a directory.
#[derive(Clone, Copy, Debug)]
pub struct DirectorySizes {
    /// Of snapshots.
    pub data: u64,
    /// Of logs.
    pub log: u64,
}

/// The configuration in effect.
#[derive(Clone, Debug)]
pub struct Conf<'a> {
    /// The configuration of the start, with the changes that reloads have applied.
    pub config: &'a ServerConfig,
    /// Of its directories.
    pub sizes: DirectorySizes,
    /// Members only.
    pub member: Option<Arc<EnsembleConfig>>,
}

/// Sessions, ephemeral nodes, connections.
#[derive(Clone, Debug, PartialEq)]
pub struct Dump {
    /// Sessions that only this server knows, by time of expiry, if it makes any.
    pub local: Option<Vec<Bucket<SessionId>>>,
    /// Sessions.
    pub sessions: Sessions,
    /// Ephemeral nodes by session, sorted.
    pub ephemerals: Vec<(SessionId, Vec<String>)>,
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

/// What expires at one time.
#[derive(Clone, Debug, PartialEq)]
pub struct Bucket<T> {
    /// In ms since 1970.
    pub expires_ms: i64,
    /// What expires.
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

/// The process's surroundings, key and value.
#[derive(Clone, Debug, PartialEq)]
pub struct Environment(pub Vec<(&'static str, String)>);

impl Environment {
    /// Looks at this process. Keys are the reference's; what belongs to a Java machine is `<NA>`.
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
            ("zookeeper.version", compat.version.to_owned()),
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

/// Memory in bytes, as far as known. The reference tells of its heap, which is all it may use.
struct Memory {
    /// Not used by anybody yet.
    free: Option<u64>,
    /// What this process can have at most.
    max: Option<u64>,
    /// What the machine has.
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
    /// As it is now.
    pub fn look() -> MemoryLimit {
        MemoryLimit { bytes: Memory::look().max }
    }
}

fn megabytes(bytes: Option<u64>) -> String {
    bytes.map_or_else(|| "<NA>".to_owned(), |bytes| format!("{}MB", bytes >> 20))
}
