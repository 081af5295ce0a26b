//! The data that the connection tasks share with the replica task.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicI64, AtomicU8, AtomicU64, AtomicUsize, Ordering};

use oxkeeper_api::settings::{KeeperSettings, LimitSettings};
use oxkeeper_proto::keeper::Features;
use oxkeeper_state::State;
use oxkeeper_state::auth::AuthSettings;
use oxkeeper_state::watch::WatchTable;
use parking_lot::{Mutex, RwLock};

use crate::client::fanout::Blocks;
use crate::client::statistics::{FrameSizes, Lengths};
use crate::flow::admission::Admission;
use crate::flow::budget::OutputBudget;
use crate::flow::fairness::{Fairness, Load};
use crate::flow::limits::{ConnectionThrottle, FlowLimits};
use crate::flow::pins::Pins;
use crate::flow::rate_limits::RateLimits;
use crate::guard::Guard;
use crate::lease::Lease;
use crate::observe::activity::Activity;
use crate::observe::denials::Denials;
use crate::observe::hot_paths::HotPaths;
use crate::observe::large_lists::{self, LargeLists};
use crate::observe::metrics::Metrics;
use crate::observe::usage::Usage;

/// Settings of the client port.
#[derive(Clone, Debug)]
pub struct ClientPortSettings {
    /// This server's id, which is a part of its session ids. A standalone server uses 1.
    pub server: i64,
    /// `tickTime`: the granularity of session expiry, in ms.
    pub tick_ms: u64,
    /// Shortest session timeout granted, in ms.
    pub min_session_timeout_ms: i32,
    /// Longest session timeout granted, in ms.
    pub max_session_timeout_ms: i32,
    /// The authentication schemes, the super user and `skipACL`.
    pub auth: AuthSettings,
    /// The configurable limits and throttles.
    pub limits: LimitSettings,
    /// `oxkeeper.activity`: whether traffic is counted for each namespace.
    pub activity: bool,
    /// Limits of the back-pressure. Tests lower them, to reach them with small requests.
    pub flow: FlowLimits,
    /// Bounds on one step of reaping, expiry or closing a large session. Tests lower them.
    pub maintenance: MaintenanceLimits,
    /// Settings of ClickHouse Keeper's extensions.
    pub keeper: KeeperSettings,
}

/// The settings of a standalone server with `tickTime=2000`.
impl Default for ClientPortSettings {
    fn default() -> Self {
        ClientPortSettings {
            server: 1,
            tick_ms: 2000,
            min_session_timeout_ms: 4000,
            max_session_timeout_ms: 40_000,
            auth: AuthSettings::default(),
            limits: LimitSettings::DEFAULT,
            activity: true,
            flow: FlowLimits::DEFAULT,
            maintenance: MaintenanceLimits::DEFAULT,
            keeper: KeeperSettings::default(),
        }
    }
}

/// Bounds on the replica's background work in one step. The remaining work continues a millisecond
/// later, so that clients are served in between.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct MaintenanceLimits {
    /// Maximum number of container and TTL znodes that are checked for reaping.
    pub reap_search: usize,
    /// Maximum number of container and TTL znodes whose deletion is proposed.
    pub reap_deletions: usize,
    /// Maximum number of sessions that are checked for expiry. A session that has expired counts
    /// as several, and each of its ephemerals as one more.
    pub expiry_checks: usize,
    /// A session with at most this many ephemerals is closed in a single transaction, if the list of
    /// their paths fits into it.
    pub close_at_once: usize,
    /// Maximum number of ephemerals that one step deletes for a session above `close_at_once`.
    pub close_deletions: usize,
}

impl MaintenanceLimits {
    /// The limits of a real server. Each allows one or a few milliseconds of work.
    pub const DEFAULT: MaintenanceLimits = MaintenanceLimits {
        reap_search: 2048,
        reap_deletions: 512,
        expiry_checks: 2048,
        close_at_once: 10_000,
        close_deletions: 512,
    };
}

/// Counters of the client port since the last reset.
#[derive(Debug, Default)]
pub struct Stats {
    /// Frames received, four-letter words included.
    pub received: AtomicU64,
    /// Frames sent.
    pub sent: AtomicU64,
    /// Requests answered, for the average latency.
    pub answered: AtomicU64,
    /// Sum of latencies, in ms.
    pub latency_sum_ms: AtomicU64,
    /// Smallest latency in ms; `u64::MAX` before the first request.
    pub latency_min_ms: AtomicU64,
    /// Largest latency in ms.
    pub latency_max_ms: AtomicU64,
    /// Bytes of the last reply or notification, without its length prefix, or -1 before the first.
    pub response_last: AtomicI64,
    /// Bytes of the smallest reply or notification, or -1 before the first.
    pub response_min: AtomicI64,
    /// Bytes of the largest reply or notification, or -1 before the first.
    pub response_max: AtomicI64,
    /// Bytes of all notifications, without length prefixes.
    pub notification_bytes: AtomicU64,
}

impl Stats {
    /// Records `requests` answered requests with the same latency.
    pub fn answered(&self, latency_ms: u64, requests: u64) {
        self.answered.fetch_add(requests, Ordering::Relaxed);
        if latency_ms > 0 {
            self.latency_sum_ms.fetch_add(latency_ms * requests, Ordering::Relaxed);
        }
        // Concurrent stores may lose a minimum or maximum, which is acceptable for statistics.
        if latency_ms < self.latency_min_ms.load(Ordering::Relaxed) {
            self.latency_min_ms.store(latency_ms, Ordering::Relaxed);
        }
        if latency_ms > self.latency_max_ms.load(Ordering::Relaxed) {
            self.latency_max_ms.store(latency_ms, Ordering::Relaxed);
        }
    }

    /// Records the sizes of sent frames. Concurrent calls may lose a minimum or maximum.
    pub fn responses(&self, sizes: &FrameSizes) {
        let Lengths { last, min, max } = sizes.lengths;
        if last < 0 {
            return;
        }
        if sizes.notifications > 0 {
            self.notification_bytes.fetch_add(sizes.notifications, Ordering::Relaxed);
        }
        self.response_last.store(last, Ordering::Relaxed);
        let least = self.response_min.load(Ordering::Relaxed);
        if least < 0 || min < least {
            self.response_min.store(min, Ordering::Relaxed);
        }
        if max > self.response_max.load(Ordering::Relaxed) {
            self.response_max.store(max, Ordering::Relaxed);
        }
    }

    /// Resets all counters.
    pub fn reset(&self) {
        for counter in [
            &self.received,
            &self.sent,
            &self.answered,
            &self.latency_sum_ms,
            &self.latency_max_ms,
            &self.notification_bytes,
        ] {
            counter.store(0, Ordering::Relaxed);
        }
        for size in [&self.response_last, &self.response_min, &self.response_max] {
            size.store(-1, Ordering::Relaxed);
        }
        self.latency_min_ms.store(u64::MAX, Ordering::Relaxed);
    }
}

/// Which clients a server serves.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[repr(u8)]
pub enum Service {
    /// The server serves no clients, for example because it has no role.
    #[default]
    None,
    /// The server has had no leader for a while, and serves read-only clients from its own tree
    /// (`docs/spec/client-protocol.md` 17.1).
    ReadOnly,
    /// The server serves all clients.
    Full,
}

/// Identifies a generation of the state. It changes when the whole state is replaced, and when an
/// uncommitted proposal is applied. A walk over the tree must stop when the id changes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct StateId(u64);

impl From<StateId> for u64 {
    fn from(id: StateId) -> u64 {
        id.0
    }
}

/// The part of a server that many threads see.
#[derive(Debug)]
pub struct Shared {
    /// The replicated state: many readers, one writer (the replica).
    pub state: RwLock<State>,
    /// Watches of local connections.
    pub watches: Mutex<WatchTable>,
    /// Settings that do not change while the server runs.
    pub settings: ClientPortSettings,
    /// The settings for auth requests: `settings.auth`, with the super user of the last reload.
    pub logins: RwLock<oxkeeper_state::auth::AuthSettings>,
    /// Counters of the client port that the four-letter words show.
    pub stats: Stats,
    /// All other counters and distributions.
    pub metrics: Metrics,
    /// Counts of operations, and the traffic of each namespace.
    pub activity: Activity,
    /// The traffic and the failed requests of each client host.
    pub usage: Usage,
    /// Samples the paths of requests while an operator asks for the busiest ones.
    pub hot_paths: Arc<HotPaths>,
    /// The reads of child lists near `jute.maxbuffer`.
    pub large_lists: LargeLists,
    /// The reasons why requests have failed with NoAuth.
    pub denials: Denials,
    /// Refuses growth before the memory or the disk ends.
    pub guard: Guard,
    /// Limits how long sessions are served without contact with the ensemble.
    pub(crate) lease: Lease,
    /// When the server last began to serve clients, in monotonic ms.
    serving_since_ms: AtomicU64,
    /// Token bucket in front of new sessions.
    pub connection_throttle: Mutex<ConnectionThrottle>,
    /// The rate limits of single addresses and identities.
    pub rate_limits: RateLimits,
    /// The current [`StateId`]. It changes only under the state's write lock.
    state_id: AtomicU64,
    /// The current [`Service`], as a number.
    service: AtomicU8,
    has_role: AtomicBool,
    is_leading: AtomicBool,
    /// Whether the server is shutting down, and will never serve again.
    shutting_down: AtomicBool,
    /// Requests taken from clients and not answered yet.
    outstanding: AtomicI64,
    /// Counts the connections that share `globalOutstandingLimit`, because it holds them back.
    pub(crate) held_back: Arc<()>,
    /// Bounds the bytes of the writes and syncs in flight.
    pub(crate) admission: Arc<Admission>,
    /// Bounds the bytes of large writes until they are in flight.
    pub(crate) uploads: Arc<Admission>,
    /// Bounds the bytes of large reads until they are answered.
    pub(crate) large_reads: Arc<Admission>,
    /// See [`FlowLimits::spare_bytes`].
    pub(crate) spare: Arc<Admission>,
    /// Shortens the pipelines of heavy connections while quiet clients are active.
    pub(crate) fairness: Fairness,
    pub(crate) pins: Pins,
    /// Whether the leader supports ClickHouse Keeper's writes, which is true if this server leads.
    /// The flag changes only under the state's write lock.
    leader_serves_keeper_writes: AtomicBool,
    /// Whether the leader will finish closing partly closed sessions, so reads may wait for them.
    pub(crate) closes_finish: AtomicBool,
    /// Bounds the unsent output of all connections.
    pub output_budget: OutputBudget,
    /// The notifications that connections share.
    pub(crate) notifications: Blocks,
    /// Bytes of large requests in flight.
    pub(crate) large_bytes: AtomicI64,
    /// Bytes by which the unread output may have grown since its total was last checked.
    pub(crate) unread: AtomicUsize,
}

impl Shared {
    /// Creates the shared part of a server that does not serve yet. `seed` is the hash seed of the
    /// watch table, which clients must not know.
    ///
    /// # Panics
    ///
    /// If `flow.server_bytes`, or a maintenance limit other than `close_at_once`, is 0.
    pub fn new(state: State, settings: ClientPortSettings, seed: u64) -> Self {
        let step = settings.maintenance;
        let work =
            [step.reap_search, step.reap_deletions, step.expiry_checks, step.close_deletions];
        assert!(!work.contains(&0), "a limit of 0 would allow no progress");
        assert!(settings.flow.server_bytes > 0, "a limit of 0 bytes would admit no request");
        let stats = Stats::default();
        stats.reset();
        Shared {
            logins: RwLock::new(settings.auth.clone()),
            state: RwLock::new(state),
            watches: Mutex::new(WatchTable::new(seed)),
            connection_throttle: Mutex::new(ConnectionThrottle::new(&settings.limits)),
            output_budget: OutputBudget::new(
                settings.limits.unsent_output_bytes,
                settings.limits.max_buffer.saturating_mul(4),
            ),
            admission: Admission::new(settings.flow.light_server_bytes, settings.flow.server_bytes),
            uploads: Admission::new(settings.flow.upload_bytes / 2, settings.flow.upload_bytes),
            large_reads: Admission::new(settings.flow.upload_bytes / 2, settings.flow.upload_bytes),
            spare: Admission::new(0, settings.flow.spare_bytes),
            activity: Activity::new(settings.activity),
            usage: Usage::new(seed),
            rate_limits: RateLimits::default(),
            hot_paths: Arc::default(),
            large_lists: LargeLists::default(),
            denials: Denials::default(),
            guard: Guard::default(),
            lease: Lease::unlimited(settings.tick_ms),
            settings,
            stats,
            metrics: Metrics::default(),
            serving_since_ms: AtomicU64::new(0),
            state_id: AtomicU64::new(0),
            service: AtomicU8::new(Service::None as u8),
            has_role: AtomicBool::new(false),
            is_leading: AtomicBool::new(false),
            shutting_down: AtomicBool::new(false),
            outstanding: AtomicI64::new(0),
            held_back: Arc::default(),
            fairness: Fairness::default(),
            pins: Pins::default(),
            leader_serves_keeper_writes: AtomicBool::new(false),
            closes_finish: AtomicBool::new(false),
            notifications: Blocks::default(),
            large_bytes: AtomicI64::new(0),
            unread: AtomicUsize::new(0),
        }
    }

    /// The most work that a connection may have in flight, if it is limited now.
    pub fn fair_limit(&self, now_ms: u64) -> Option<usize> {
        self.fairness.limit(self.settings.flow.fair_work, now_ms)
    }

    /// The writes and syncs of all connections that are in flight.
    pub(crate) fn load(&self) -> Load {
        Load { requests: self.outstanding() as usize, bytes: self.admitted_bytes(), parts: 0 }
    }

    /// The size from which a child list counts as large.
    #[inline]
    pub fn large_list_bytes(&self) -> u64 {
        large_lists::min_bytes(self.settings.limits.max_buffer)
    }

    /// The features of ClickHouse Keeper that a new connection is offered now.
    pub fn keeper_features(&self) -> Features {
        match self.leader_serves_keeper_writes.load(Ordering::Relaxed) {
            _ if !self.settings.keeper.enabled => Features::NONE,
            true => Features::ALL,
            false => Features::READS,
        }
    }

    /// Records whether the leader supports Keeper's writes, and returns the previous value. The
    /// state's write lock ensures that no connection is about to advertise the previous value.
    pub(crate) fn set_leader_serves_keeper_writes(&self, serves: bool) -> bool {
        let _state = self.state.write();
        self.leader_serves_keeper_writes.swap(serves, Ordering::Relaxed)
    }

    /// Whether less than [`FlowLimits::spare_bytes`] divided by `divisor` is in use.
    pub fn has_spare_input(&self, divisor: usize) -> bool {
        !self.spare.has_reached(divisor)
    }

    /// Bytes that are granted to requests which this server has not finished.
    pub fn admitted_bytes(&self) -> usize {
        self.admission.bytes()
    }

    /// Which clients the server serves now.
    pub fn service(&self) -> Service {
        if self.shutting_down.load(Ordering::Acquire) {
            return Service::None;
        }
        match self.service.load(Ordering::Acquire) {
            service if service == Service::Full as u8 => Service::Full,
            service if service == Service::ReadOnly as u8 => Service::ReadOnly,
            _ => Service::None,
        }
    }

    /// Stops serving new clients for good, even if the replica begins another role.
    pub fn shut_down(&self) {
        self.shutting_down.store(true, Ordering::Release);
    }

    /// Whether [`Self::shut_down`] has been called.
    pub fn is_shutting_down(&self) -> bool {
        self.shutting_down.load(Ordering::Acquire)
    }

    /// The id of the current state. It does not change while the state is locked.
    pub fn state_id(&self) -> StateId {
        StateId(self.state_id.load(Ordering::Acquire))
    }

    /// Changes the state's id, which invalidates all walks over the tree that are in progress.
    pub(crate) fn next_state_id(&self) {
        self.state_id.fetch_add(1, Ordering::AcqRel);
    }

    pub(crate) fn set_service(&self, service: Service) {
        self.service.store(service as u8, Ordering::Release);
    }

    /// Whether the server is standalone or synchronized with a quorum, so that its tree has only
    /// committed transactions. A leader with `leaderServes=no` has a role, but no [`Service`].
    pub fn has_role(&self) -> bool {
        self.has_role.load(Ordering::Acquire)
    }

    pub(crate) fn set_has_role(&self, has_role: bool) {
        self.has_role.store(has_role, Ordering::Release);
    }

    /// Whether the server is standalone, or the established leader of its ensemble.
    pub fn is_leading(&self) -> bool {
        self.is_leading.load(Ordering::Acquire)
    }

    pub(crate) fn set_is_leading(&self, is_leading: bool) {
        self.is_leading.store(is_leading, Ordering::Release);
    }

    /// When the server last began to serve clients, in monotonic ms. Valid only while it serves.
    pub fn serving_since_ms(&self) -> u64 {
        self.serving_since_ms.load(Ordering::Relaxed)
    }

    pub(crate) fn set_serving_since(&self, now_ms: u64) {
        self.serving_since_ms.store(now_ms, Ordering::Relaxed);
    }

    /// Requests taken from clients and not answered yet.
    pub fn outstanding(&self) -> i64 {
        self.outstanding.load(Ordering::Relaxed).max(0)
    }

    pub(crate) fn add_outstanding(&self, requests: i64) {
        self.outstanding.fetch_add(requests, Ordering::Relaxed);
    }
}
