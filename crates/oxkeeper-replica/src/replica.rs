//! The replica: inputs in, outputs out, commits applied in batches.
//!
//! It is a standalone server or an ensemble member (`Mode`); above that difference all is shared:
//! sessions, the order of replies, application. A driver calls [`Replica::handle`] for everything that
//! has arrived, then [`Replica::finish`] once, then performs the outputs in order.

mod acks;
mod apply;
mod backlog;
mod clients;
mod closes;
mod hold;
mod in_flight;
mod keeper;
mod lag;
mod leases;
mod local;
mod move_records;
mod moves;
mod pause;
mod reap;
mod restore;
mod resumed;
mod roles;
pub mod slow_readers;
mod work;

use std::collections::VecDeque;
use std::sync::Arc;

use bytes::Bytes;
use oxkeeper_proto::client::Id;
use oxkeeper_proto::{Epochs, ServerId, SessionId};
use oxkeeper_state::State;
use oxkeeper_state::prepare::{Prepare, PrepareSettings};
use oxkeeper_state::watch::WatcherId;
use oxkeeper_zab::{
    DiskRequest, ElectionRequest, History, LinkId, LogRead, Membership, PortRequest, Proposal, Zab,
};

use crate::Map;
use crate::activity::Tally;
use crate::audit::Audit;
use crate::client::Client;
use crate::client::statistics::Lengths;
use crate::session::SessionTracker;
use crate::shared::{Service, Shared, StateId};
use crate::solo::Solo;

use backlog::Backlog;
use hold::Hold;
use in_flight::{InFlight, PendingSync};
use lag::FollowerLag;
pub use local::NewSessions;
use moves::Moves;
use pause::Pause;
pub use restore::Restored;
use work::Work;

/// A server that has found no leader for so long serves those that only read, if it may; a tick if that is longer.
const READ_ONLY_AFTER_MS: u64 = 2_000;
/// So many watchers are told of a change before its author; more of them, afterwards.
const NOTIFIED_FIRST: usize = 32;
/// An empty buffer that is reused keeps capacity for at most this many items, so that a burst does
/// not pin memory.
pub(crate) const MAX_IDLE_CAPACITY: usize = 1 << 16;

/// The two clocks, read by the driver.
#[derive(Clone, Copy, Debug)]
pub struct Now {
    /// Monotonic, for deadlines, in ms.
    pub mono_ms: u64,
    /// The same in us, for statistics.
    pub mono_us: u64,
    /// Wall clock, for stats of znodes, in ms since 1970.
    pub wall_ms: i64,
}

impl Now {
    /// Clocks that know whole ms only.
    pub const fn from_ms(mono_ms: u64, wall_ms: i64) -> Now {
        Now { mono_ms, mono_us: mono_ms * 1000, wall_ms }
    }
}

/// What happened.
#[derive(Debug)]
pub enum Input {
    /// Something of the protocol between servers, or of the disk.
    Zab(oxkeeper_zab::Input),
    /// Answer to `Truncate` and `Reload`: the tree as loaded, and its history.
    Reloaded(Box<State>, History),
    /// A snapshot stream was read to its end; the tree it makes.
    SnapshotReceived(Box<State>),
    /// A client asks for a session.
    Connect {
        /// The connection.
        client: Arc<Client>,
        /// 0 for a new one.
        session: SessionId,
        /// `None` if it has the wrong length.
        password: Option<[u8; 16]>,
        /// Negotiated.
        timeout_ms: i32,
    },
    /// A client's write.
    Request {
        /// The connection.
        client: Arc<Client>,
        /// Echoed in the reply.
        xid: i32,
        /// Operation number.
        op: i32,
        /// Request record.
        body: Bytes,
        /// The connection's identities when the request arrived.
        ids: Arc<Vec<Id>>,
    },
    /// A client's sync.
    Sync {
        /// The connection.
        client: Arc<Client>,
        /// Echoed in the reply.
        xid: i32,
        /// Request record (the path).
        body: Bytes,
    },
    /// A connection ended.
    Disconnected(Arc<Client>),
    /// Let another member lead: this one, or the best.
    Handover(Option<ServerId>),
    /// This is to be the tree from now on, here and on all members. [`Replica::restored`] says how it went.
    Restore(Box<State>),
}

/// What must be done, in order, by who does it.
#[derive(Debug)]
pub enum Output {
    /// By the election port.
    Election(ElectionRequest),
    /// By the quorum port.
    Port(PortRequest),
    /// By the disk's queue.
    Disk(DiskRequest),
    /// By a reader of the log, beside the queue.
    ReadLog(LogRead),
    /// By everyone who has to do with other members: they are these from now on.
    Members(Box<Membership>),
    /// By a connection: it has output, or may go on with its input.
    Wake(Arc<Client>),
    /// By a connection, when those before have had their turn: it has notifications.
    Notify(Arc<Client>),
}

/// What a replica needs to know besides [`crate::ClientPortSettings`].
#[derive(Clone, Debug)]
pub struct ReplicaConfig {
    /// Rules of preparation (quotas, TTL nodes, digests).
    pub prepare: PrepareSettings,
    /// Container and TTL reaping interval (`znode.container.checkIntervalMs`), in ms.
    pub reap_interval_ms: u64,
    /// At most so many deletions a minute (`znode.container.maxPerMinute`).
    pub reap_per_minute: u32,
    /// `leaderServes`: does a leader accept clients?
    pub leader_serves: bool,
    /// Of an ensemble's member.
    pub ensemble: EnsembleRules,
    /// The audit log, if there is one.
    pub audit: Option<Arc<dyn Audit>>,
}

/// What only a member of an ensemble needs to know.
#[derive(Clone, Copy, Debug)]
pub struct EnsembleRules {
    /// `localSessionsEnabled` and `localSessionsUpgradingEnabled`.
    pub new_sessions: NewSessions,
    /// `readonlymode.enabled`: are clients that only read served without a quorum?
    pub read_only_mode: bool,
    /// `standaloneEnabled`: are there two voters at least?
    pub standalone_enabled: bool,
    /// `multiAddress.enabled`: may a member have several addresses?
    pub multi_address: bool,
}

/// As Apache's are without any setting.
impl Default for EnsembleRules {
    fn default() -> EnsembleRules {
        EnsembleRules {
            new_sessions: NewSessions::Global,
            read_only_mode: false,
            standalone_enabled: true,
            multi_address: false,
        }
    }
}

/// How proposals become commits.
#[derive(Debug)]
enum Mode {
    Solo(Solo),
    Ensemble(Box<Zab>),
}

/// For whom the leader is asked whether a session lives.
#[derive(Debug)]
enum Revalidating {
    /// A connection; its timeout is negotiated.
    Client { client: Arc<Client>, timeout_ms: i32 },
    /// An observer that this follower serves.
    Observer(LinkId),
    /// A connection that has ended. Its answer must not resume a later one, whose own REVALIDATE
    /// could then take the session back after the client has moved on.
    Gone,
}

/// The learners of a leader, or the observers of a follower.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct LearnerCounts {
    /// All of them.
    pub learners: usize,
    /// Synchronized followers.
    pub followers: usize,
    /// Synchronized observers.
    pub observers: usize,
    /// Synchronized followers without a vote.
    pub strangers: usize,
}

/// One server.
#[derive(Debug)]
pub struct Replica {
    shared: Arc<Shared>,
    config: ReplicaConfig,
    mode: Mode,
    prepare: Prepare,
    tracker: SessionTracker,
    /// Sessions that only this server knows.
    local: SessionTracker,
    /// Connections with an established session, or about to have one.
    clients: Map<WatcherId, Arc<Client>>,
    /// The connection that serves a session here.
    sessions: Map<SessionId, Arc<Client>>,
    /// The submitted and unanswered requests of each session, oldest first.
    in_flight: Map<SessionId, VecDeque<InFlight>>,
    /// Empty queues for `in_flight`, kept for their memory.
    spare_queues: Vec<VecDeque<InFlight>>,
    /// The syncs that are not done yet, oldest first.
    syncs: VecDeque<PendingSync>,
    /// The number of syncs that are done, which is also the number of the first one in `syncs`.
    syncs_done: u64,
    /// Learner: connections from the previous role that have not passed their barrier, with their
    /// waiting work.
    resumed: Map<WatcherId, Vec<Work>>,
    /// Sessions that have moved between this server and others.
    moves: Moves,
    /// Leader or standalone server: work that waits while the server is congested.
    backlog: Backlog,
    /// Leader or standalone server: the sessions that it closes in steps.
    closes: closes::Closes,
    /// Leader: how far its slowest follower is behind.
    lag: FollowerLag,
    /// Those who ask the leader whether a session lives, in the order in which they asked.
    revalidating: Map<SessionId, Vec<Revalidating>>,
    next_session: SessionId,
    /// Sessions heard of since touches were last reported to the leader, with their timeouts: those whose
    /// connection has ended, and those of observers that this follower serves.
    touched: Map<SessionId, i32>,
    /// Encoded touches that did not fit into the last PING reply.
    unreported_touches: Bytes,
    /// Committed, not yet applied.
    to_apply: Vec<Proposal>,
    /// Waiting for `InstallSnapshot`.
    received: Option<Box<State>>,
    restored: Restored,
    /// What was applied and is not entered into [`Shared::activity`] yet.
    written: Tally,
    /// A proposal whose acknowledgements are timed.
    timed: Option<acks::Timed>,
    /// Connections to wake at the end of the batch.
    woken: Vec<Arc<Client>>,
    /// Those that have notifications, and perhaps more.
    notified: Vec<Arc<Client>>,
    /// Empty between inputs; kept for its memory.
    zab_out: Vec<oxkeeper_zab::Output>,
    /// The state that learners are sent of whom Zab spoke last.
    stream_state: StateId,
    /// When to look for containers next; only while leading.
    next_reap_ms: u64,
    /// The search for containers and TTL znodes to delete, and what it has found.
    reaping: reap::Reaper,
    /// Since when touches were last reported to the leader, in ms.
    touched_ms: u64,
    /// Of the proposals made here.
    proposal_sizes: Lengths,
    /// Whom the current role serves; a leader perhaps its peers alone.
    service: Service,
    /// Monotonic ms at which service ended, or the server began without.
    unavailable_since_ms: u64,
    /// Monotonic ms at which the search for a leader began, while it goes on.
    looking_since_ms: Option<u64>,
    /// Monotonic ms at which the current role was found.
    elected_ms: u64,
    /// Clients wait for the next role,
    pause: Option<Pause>,
    /// which has begun to serve.
    resumes: bool,
    /// Set while the pause is one through an election. Nothing is applied meanwhile.
    hold: Option<Hold>,
    /// The renewal of this server's lease, and the leases that it has granted as the leader.
    leases: leases::Leases,
}

impl Replica {
    /// A standalone server on the state in `shared`. It serves at once.
    pub fn solo(
        shared: Arc<Shared>,
        config: ReplicaConfig,
        now: Now,
        out: &mut Vec<Output>,
    ) -> Replica {
        let last_zxid = shared.state.read().last_zxid();
        let mut replica = Replica::new(shared, config, Mode::Solo(Solo::new(last_zxid)), now);
        replica.start_serving(now, None, true);
        replica.finish(now, out);
        replica
    }

    /// A member of an ensemble on the state in `shared`, all of whose logged transactions are applied.
    /// It starts looking for a leader.
    pub fn member(
        shared: Arc<Shared>,
        config: ReplicaConfig,
        zab: oxkeeper_zab::Config,
        epochs: Epochs,
        history: History,
        now: Now,
        out: &mut Vec<Output>,
    ) -> Replica {
        let mut zab_out = Vec::new();
        let lag = FollowerLag::new(zab.sync_limit * zab.tick_ms);
        let zab = Zab::new(zab, epochs, history, now.mono_ms, &mut zab_out);
        let mode = Mode::Ensemble(Box::new(zab));
        let mut replica = Replica::new(shared, config, mode, now);
        replica.lag = lag;
        replica.note_election(now);
        replica.perform(zab_out, now, out);
        replica.finish(now, out);
        replica
    }

    fn new(shared: Arc<Shared>, config: ReplicaConfig, mode: Mode, now: Now) -> Replica {
        let settings = &shared.settings;
        let tick_ms = settings.tick_ms;
        let tracker = SessionTracker::new(tick_ms);
        let prepare = Prepare::new(&shared.state.read(), config.prepare.clone());
        let next_session = oxkeeper_proto::ids::first_session_id(settings.server, now.wall_ms);
        Replica {
            shared,
            config,
            mode,
            prepare,
            tracker,
            local: SessionTracker::new(tick_ms),
            clients: Map::default(),
            sessions: Map::default(),
            in_flight: Map::default(),
            spare_queues: Vec::new(),
            syncs: VecDeque::new(),
            syncs_done: 0,
            resumed: Map::default(),
            moves: Moves::default(),
            backlog: Backlog::default(),
            closes: closes::Closes::default(),
            lag: FollowerLag::default(),
            revalidating: Map::default(),
            next_session,
            touched: Map::default(),
            unreported_touches: Bytes::new(),
            to_apply: Vec::new(),
            received: None,
            restored: Restored::Never,
            written: Tally::default(),
            timed: None,
            woken: Vec::new(),
            notified: Vec::new(),
            zab_out: Vec::new(),
            stream_state: StateId::default(),
            next_reap_ms: u64::MAX,
            reaping: reap::Reaper::default(),
            touched_ms: now.mono_ms,
            proposal_sizes: Lengths::default(),
            service: Service::None,
            unavailable_since_ms: now.mono_ms,
            looking_since_ms: None,
            elected_ms: now.mono_ms,
            pause: None,
            resumes: false,
            hold: None,
            leases: leases::Leases::default(),
        }
    }

    /// Notes when a search for a leader begins and ends, and ends read-only mode when it must.
    fn note_election(&mut self, now: Now) {
        if self.service == Service::ReadOnly && !self.has_exact_tree() {
            self.stop_serving(now);
        }
        let Mode::Ensemble(zab) = &self.mode else { return };
        let looking = zab.state() == oxkeeper_proto::quorum::ServerState::Looking;
        match (looking, self.looking_since_ms) {
            (true, None) => self.looking_since_ms = Some(now.mono_ms),
            (false, Some(since_ms)) => {
                self.looking_since_ms = None;
                self.elected_ms = now.mono_ms;
                self.shared.metrics.election_time.record(now.mono_ms.saturating_sub(since_ms));
                if self.service == Service::ReadOnly {
                    self.stop_serving(now);
                }
            }
            _ => {}
        }
    }

    /// Takes one input. Outputs may follow only from [`Self::finish`].
    pub fn handle(&mut self, now: Now, input: Input, out: &mut Vec<Output>) {
        self.admit(now, Work::Input(input), out);
    }

    fn on_input(&mut self, now: Now, input: Input, out: &mut Vec<Output>) {
        match input {
            Input::Zab(input) => self.on_zab(now, input, out),
            Input::Reloaded(state, history) => {
                self.replace_state(*state);
                self.zab_input(now, oxkeeper_zab::Input::Reloaded(history), out);
            }
            Input::SnapshotReceived(state)
                if self.zab().is_some_and(Zab::doubts_leader)
                    && crate::lineage::are_unrelated(&self.shared.state.read(), &state) =>
            {
                self.zab_input(now, oxkeeper_zab::Input::SnapshotUnrelated, out);
            }
            Input::SnapshotReceived(state) => {
                self.received = Some(state);
                self.zab_input(now, oxkeeper_zab::Input::SnapshotReceived, out);
            }
            Input::Connect { client, session, password, timeout_ms } => {
                self.on_connect(now, client, session, password, timeout_ms, out);
            }
            Input::Request { client, xid, op, body, ids } => {
                self.on_request(now, client, xid, op, body, ids, out);
            }
            Input::Sync { client, xid, body } => self.on_sync(now, client, xid, body, out),
            Input::Disconnected(client) => self.on_disconnected(&client),
            Input::Handover(to) => self.hand_over(now, to, out),
            Input::Restore(state) => self.restore(now, state, out),
        }
    }

    /// Applies what was committed and wakes the connections that have output. Call after a batch of
    /// inputs.
    pub fn finish(&mut self, now: Now, out: &mut Vec<Output>) {
        self.check_hold(now);
        self.resume(now, out);
        self.release_backlog(now, out);
        self.apply_committed(now);
        self.continue_closes(now, out);
        // Watchers hear of a change before its author, as everybody is used to, unless there are very many.
        if self.notified.len() <= NOTIFIED_FIRST {
            out.extend(self.notified.drain(..).map(Output::Wake));
        }
        out.extend(self.woken.drain(..).map(Output::Wake));
        out.extend(self.notified.drain(..).map(Output::Notify));
        self.woken.shrink_to(MAX_IDLE_CAPACITY);
        self.notified.shrink_to(MAX_IDLE_CAPACITY);
    }

    /// When [`Self::on_timeout`] must be called, in monotonic ms.
    pub fn next_timeout(&self) -> Option<u64> {
        let zab = match &self.mode {
            Mode::Ensemble(zab) => zab.next_timeout(),
            Mode::Solo(_) => None,
        };
        let expiry = if self.expires_sessions() { self.tracker.next_deadline() } else { None };
        let reap = (self.next_reap_ms != u64::MAX).then_some(self.next_reap_ms);
        let local = self.local.next_deadline();
        let pause = self.pause_timeout_ms();
        let hold = self.hold.as_ref().and_then(Hold::next_timeout);
        [zab, expiry, reap, local, self.read_only_from_ms(), pause, hold, self.closes.next_ms]
            .into_iter()
            .flatten()
            .chain(self.lease_timeout_ms())
            .chain(self.next_report_ms())
            .min()
    }

    /// When clients that only read are to be served, if no leader is found until then. Never while
    /// the tree is not exact.
    fn read_only_from_ms(&self) -> Option<u64> {
        let waits = self.config.ensemble.read_only_mode && self.service == Service::None;
        let grace_ms = READ_ONLY_AFTER_MS.max(self.shared.settings.tick_ms);
        let since_ms = self.looking_since_ms.filter(|_| waits && self.has_exact_tree())?;
        Some(since_ms + grace_ms)
    }

    /// Whether the tree is the state after one zxid, rather than that of a fuzzy snapshot whose
    /// overlapping transactions are still missing.
    fn has_exact_tree(&self) -> bool {
        self.zab().is_none_or(Zab::has_exact_tree) && self.shared.state.read().is_exact()
    }

    /// A deadline has passed.
    pub fn on_timeout(&mut self, now: Now, out: &mut Vec<Output>) {
        if let Mode::Ensemble(zab) = &mut self.mode
            && zab.next_timeout().is_some_and(|at| at <= now.mono_ms)
        {
            let mut zab_out = std::mem::take(&mut self.zab_out);
            zab.on_timeout(now.mono_ms, &mut zab_out);
            self.note_election(now);
            self.perform(zab_out, now, out);
        }
        self.check_lease(now, out);
        if self.expires_sessions() {
            self.expire_sessions(now, out);
        }
        if self.proposes() {
            self.reap_containers(now, out);
        }
        // The step runs in `finish`, which sets the next time.
        self.closes.next_ms.take_if(|at_ms| *at_ms <= now.mono_ms);
        self.check_restore();
        self.expire_local_sessions(now);
        if self.pause_timeout_ms().is_some_and(|at_ms| at_ms <= now.mono_ms) {
            self.stop_serving(now);
        }
        if self.read_only_from_ms().is_some_and(|at_ms| at_ms <= now.mono_ms) {
            self.serve_readers(now);
        }
    }

    /// Whether this server makes proposals now: it is standalone or leads, serves, and is not paused.
    fn proposes(&self) -> bool {
        self.is_serving() && self.leading() && !self.is_paused()
    }

    /// Whether this server decides about session expiry now. A leader that has been removed could
    /// not propose the closeSession, and would refuse a session that lives on at its successor.
    fn expires_sessions(&self) -> bool {
        self.proposes() && !self.zab().is_some_and(Zab::is_retiring)
    }

    /// Standalone counts as leading.
    fn leading(&self) -> bool {
        match &self.mode {
            Mode::Solo(_) => true,
            Mode::Ensemble(zab) => zab.state() == oxkeeper_proto::quorum::ServerState::Leading,
        }
    }

    /// Whether this server is an observer that is connected to an observer master.
    fn is_behind_master(&self) -> bool {
        self.zab()
            .and_then(Zab::observer_master)
            .is_some_and(|master| Some(master) != self.leader())
    }

    // ---- for operators

    /// The part shared with connections.
    pub fn shared(&self) -> &Arc<Shared> {
        &self.shared
    }

    /// The state that a [`PortRequest::SnapshotToLearner`] of the
    /// last step speaks of. The role may have ended since, and the state taken in what no quorum vouches for.
    pub fn stream_state(&self) -> StateId {
        self.stream_state
    }

    /// See [`Prepare::overlay_capacity`].
    pub fn overlay_capacity(&self) -> usize {
        self.prepare.overlay_capacity()
    }

    /// The Zab state machine of an ensemble member.
    pub fn zab(&self) -> Option<&Zab> {
        match &self.mode {
            Mode::Ensemble(zab) => Some(zab),
            Mode::Solo(_) => None,
        }
    }

    /// `standalone`, `leader`, `follower` or `observer`; `None` while there is no role.
    pub fn mode_name(&self) -> Option<&'static str> {
        use oxkeeper_proto::quorum::ServerState;
        match &self.mode {
            Mode::Solo(_) => Some("standalone"),
            Mode::Ensemble(zab) => match zab.state() {
                ServerState::Looking => None,
                ServerState::Following => Some("follower"),
                ServerState::Leading => Some("leader"),
                ServerState::Observing => Some("observer"),
            },
        }
    }

    /// The leader of the current role.
    pub fn leader(&self) -> Option<ServerId> {
        self.zab()?.leader()
    }

    /// Where the role stands.
    pub fn phase(&self) -> Option<oxkeeper_zab::Phase> {
        self.zab().map(Zab::phase)
    }

    /// Live sessions and their expiry buckets; meaningful on a leader or standalone server.
    pub fn tracker(&self) -> &SessionTracker {
        &self.tracker
    }

    /// Lengths of the proposals that were made here.
    pub fn proposal_sizes(&self) -> Lengths {
        self.proposal_sizes
    }

    /// Does the current role serve clients as they want it?
    pub fn is_serving(&self) -> bool {
        self.service == Service::Full && !self.is_between_roles()
    }

    /// Whom it serves. Clients that are only held through an election do not count.
    pub fn service(&self) -> Service {
        if self.holds_clients() { Service::None } else { self.service }
    }

    /// Sessions that only this server knows.
    pub fn local_sessions(&self) -> &SessionTracker {
        &self.local
    }

    /// Syncs of this server's clients that are not done yet.
    pub fn pending_syncs(&self) -> usize {
        self.syncs.len()
    }

    /// Who is connected to this server to learn from it.
    pub fn learner_counts(&self) -> LearnerCounts {
        let mut counts = LearnerCounts::default();
        let Some(zab) = self.zab() else { return counts };
        for learner in zab.learners() {
            counts.learners += 1;
            match (learner.up_to_date, learner.observer) {
                (false, _) => {}
                (true, true) => counts.observers += 1,
                (true, false) if zab.members().committed().is_voter(learner.server) => {
                    counts.followers += 1;
                }
                (true, false) => counts.strangers += 1,
            }
        }
        counts
    }

    /// Proposals not yet committed.
    pub fn outstanding_proposals(&self) -> usize {
        match &self.mode {
            Mode::Solo(solo) => solo.outstanding(),
            Mode::Ensemble(zab) => zab.outstanding(),
        }
    }

    /// As [`Self::queue_wake`], of one that was told something: it may have been too much.
    fn queue_answered(
        shared: &Shared,
        clients: &Map<WatcherId, Arc<Client>>,
        woken: &mut Vec<Arc<Client>>,
        client: &Arc<Client>,
    ) {
        Self::queue_wake(woken, client);
        for gone in slow_readers::cut_off(shared, clients) {
            Self::queue_wake(woken, &gone);
        }
    }

    /// Closes a connection once its queued output is written.
    fn close_client(&mut self, client: &Arc<Client>) {
        client.close();
        Self::queue_wake(&mut self.woken, client);
    }

    fn queue_wake(woken: &mut Vec<Arc<Client>>, client: &Arc<Client>) {
        if client.needs_wake() {
            woken.push(client.clone());
        }
    }
}
