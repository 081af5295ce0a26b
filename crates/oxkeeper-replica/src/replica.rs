//! The replica: the single task of a server that orders and applies all writes.
//!
//! A driver calls [`Replica::handle`] for each input that has arrived, then [`Replica::finish`]
//! once, and then performs the outputs in order. `docs/internals/write-path.md` follows a request
//! through these files.

// These modules hold parts of the replica's state, and have no access to `Replica` itself.
mod connections;
mod departed;
mod in_flight;
mod interface;
mod leading;
mod quota_warnings;
mod role_events;
mod sequencer;
mod serving;
pub mod slow_readers;
mod stale_owners;
mod timing;
mod touches;
mod work;

// These modules add the methods of `Replica` that involve several parts of its state.
mod apply;
mod bans;
mod controls;
mod deadlines;
mod dispatch;
mod guarding;
mod leases;
mod lost_logs;
mod maintenance;
mod moves;
mod notifications;
mod old_tree;
mod proposals;
mod protocol;
mod reports;
mod requests;
mod restore;
mod roles;
mod session_ends;
mod sessions;

use std::sync::Arc;

use oxkeeper_proto::quorum::ServerState;
use oxkeeper_proto::{Epochs, ServerId, SessionId, Zxid};
use oxkeeper_state::State;
use oxkeeper_zab::{History, Proposal, Zab};

use crate::client::statistics::Lengths;
use crate::flow::fairness::SessionLoads;
use crate::guard::Pressure;
use crate::guard::levels::Guarding;
use crate::observe::activity::Tally;
use crate::observe::events::EventLog;
use crate::session::SessionTracker;
use crate::shared::{Service, Shared, StateId};
pub use crate::time::Now;
use connections::Connections;
use deadlines::FormerLeading;
use in_flight::RequestQueues;
pub use interface::{
    EnsembleRules, Input, LearnerCounts, NewSessions, Output, RefusedWrite, ReplicaConfig,
};
use leading::Leading;
use leases::Leases;
pub use restore::Restored;
pub use role_events::FailedJoin;
use role_events::RoleEvents;
use sequencer::{Sequencer, Standalone};
use serving::Serving;
use session_ends::SessionEnds;
use timing::{AckSample, RoleTimes};
use touches::Touches;

/// An empty buffer that is reused keeps capacity for at most this many items, so that a burst does
/// not pin memory.
const MAX_IDLE_CAPACITY: usize = 1 << 16;

/// A standalone server or an ensemble member, without its I/O.
#[derive(Debug)]
pub struct Replica {
    shared: Arc<Shared>,
    config: ReplicaConfig,
    sequencer: Sequencer,
    serving: Serving,
    /// Set while this server serves as the leader or as a standalone server. Any input to Zab can
    /// end the role, even a proposal, so code must check this field again after each one.
    leading: Option<Leading>,
    former_leading: Option<FormerLeading>,
    connections: Connections,
    /// Whether the leader under which this server last began to serve logs move records, and sends
    /// TURNED before it refuses a write. Zab forgets a leader's capabilities before the replica has
    /// applied that leader's last commits.
    leader_reports_moves: bool,
    in_flight: RequestQueues,
    /// The sessions that only this server knows. See [`NewSessions`].
    local_sessions: SessionTracker,
    /// The sessions that an operator is closing, which get no connection here.
    bans: bans::Bans,
    quota_warnings: quota_warnings::QuotaWarnings,
    /// When the silent owner of an ephemeral znode may be logged again, in monotonic ms.
    next_stale_owner_ms: u64,
    next_session: SessionId,
    touches: Touches,
    loads: SessionLoads,
    leases: Leases,
    guarding: Guarding,
    lost_logs: lost_logs::LostLogs,
    memory_pressure: Pressure,
    /// The proposals that are ready to be applied to the tree, in zxid order.
    to_apply: Vec<Proposal>,
    /// An upper bound on the zxids in the tree. Unlike the tree's own last zxid, it does not advance
    /// to the start of a new epoch.
    last_applied: Zxid,
    /// The state from the leader's snapshot or from a restore, until Zab asks to install it.
    received: Option<Box<State>>,
    /// Set while the state is only a placeholder for the next tree.
    dropped_tree: Option<old_tree::DroppedTree>,
    restored: Restored,
    /// The buffer for Zab's outputs, which is reused to save allocations.
    zab_out: Vec<oxkeeper_zab::Output>,
    /// See [`Replica::stream_state`].
    stream_state: StateId,
    times: RoleTimes,
    statistics: Statistics,
    role_events: RoleEvents,
    session_ends: SessionEnds,
}

/// Measurements that only the metrics use.
#[derive(Debug, Default)]
struct Statistics {
    /// The applied writes that are not added to [`Shared::activity`] yet.
    written: Tally,
    ack_sample: AckSample,
    proposal_sizes: Lengths,
}

impl Replica {
    /// Creates a standalone server on the state in `shared`. It serves at once, unless
    /// [`ReplicaConfig::awaits_founding`] is set.
    pub fn standalone(
        shared: Arc<Shared>,
        config: ReplicaConfig,
        now: Now,
        out: &mut Vec<Output>,
    ) -> Replica {
        let standalone = Standalone::new(shared.state.read().last_zxid());
        let mut replica = Replica::new(shared, config, Sequencer::Standalone(standalone), now);
        if !replica.config.awaits_founding {
            replica.start_serving(now, None, true);
        }
        replica.finish(now, out);
        replica
    }

    /// Creates an ensemble member, which starts to look for a leader. All logged transactions must
    /// be applied to the state in `shared`.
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
        let zab = Zab::new(zab, epochs, history, now.mono_ms, &mut zab_out);
        let mut replica = Replica::new(shared, config, Sequencer::Ensemble(Box::new(zab)), now);
        replica.perform(zab_out, now, out);
        replica.finish(now, out);
        replica
    }

    fn new(shared: Arc<Shared>, config: ReplicaConfig, sequencer: Sequencer, now: Now) -> Replica {
        let settings = &shared.settings;
        let last_applied = shared.state.read().last_zxid();
        let owners = shared.state.read().owner_rules();
        Replica {
            config,
            role_events: RoleEvents::new(now, settings.server, sequencer.zab()),
            session_ends: SessionEnds::default(),
            sequencer,
            serving: Serving::No,
            leading: None,
            former_leading: None,
            connections: Connections::default(),
            leader_reports_moves: false,
            in_flight: RequestQueues::default(),
            local_sessions: SessionTracker::new(settings.tick_ms),
            bans: bans::Bans::default(),
            quota_warnings: quota_warnings::QuotaWarnings::default(),
            next_stale_owner_ms: 0,
            next_session: owners.first_session_id(settings.server, now.wall_ms),
            touches: Touches::default(),
            loads: SessionLoads::default(),
            leases: Leases::default(),
            guarding: Guarding::default(),
            lost_logs: Default::default(),
            memory_pressure: Pressure::default(),
            to_apply: Vec::new(),
            last_applied,
            received: None,
            dropped_tree: None,
            restored: Restored::Never,
            zab_out: Vec::new(),
            stream_state: StateId::default(),
            times: RoleTimes::new(now.mono_ms),
            statistics: Statistics::default(),
            shared,
        }
    }

    /// Applies the committed transactions, and wakes the connections that have output. Call it
    /// after each batch of inputs.
    pub fn finish(&mut self, now: Now, out: &mut Vec<Output>) {
        self.check_hold(now);
        self.resume(now, out);
        self.release_backlog(now, out);
        self.apply_committed(now);
        self.continue_closes(now, out);
        self.connections.flush_wakes(out);
    }

    /// When [`Self::on_timeout`] must be called, in monotonic ms.
    pub fn next_timeout(&self) -> Option<u64> {
        let timeouts = [
            self.zab().and_then(Zab::next_timeout),
            self.next_maintenance_ms(),
            self.leading.as_ref().and_then(|leading| leading.bursts.next_timeout()),
            self.local_sessions.next_deadline(),
            self.serving.next_timeout(),
            self.read_only_from_ms(),
            self.lease_timeout_ms(),
            self.next_report_ms(),
        ];
        timeouts.into_iter().flatten().min()
    }

    /// Handles all deadlines that have passed.
    pub fn on_timeout(&mut self, now: Now, out: &mut Vec<Output>) {
        self.check_zab_timeout(now, out);
        self.check_lease(now, out);
        self.run_maintenance(now, out);
        self.check_restore();
        self.expire_local_sessions(now);
        self.check_time_without_leader(now);
    }

    /// Whether this server is standalone or was elected as the leader. It may not serve yet.
    fn is_leader(&self) -> bool {
        self.zab().is_none_or(|zab| zab.state() == ServerState::Leading)
    }

    /// Whether this server makes proposals now.
    fn proposes(&self) -> bool {
        matches!(self.serving, Serving::Full) && self.is_leader()
    }

    /// Whether this server is an observer that is connected to an observer master.
    fn is_behind_master(&self) -> bool {
        let master = self.zab().and_then(Zab::observer_master);
        master.is_some() && master != self.leader()
    }

    /// Returns the id of the connection that `session` has to this server.
    pub fn connection_of(&self, session: SessionId) -> Option<u64> {
        self.connections.current(session).map(|client| client.id)
    }

    /// The part of the server that the connections share with the replica.
    pub fn shared(&self) -> &Arc<Shared> {
        &self.shared
    }

    /// The history of this server's elections and other events. The driver adds those of the disk.
    pub fn events(&self) -> &Arc<EventLog> {
        &self.role_events.log
    }

    /// The last attempt to take a role, if it has failed and this member has not served since.
    pub fn failed_join(&self) -> Option<&FailedJoin> {
        self.role_events.failed_join.as_ref()
    }

    /// The id of the state that the latest `SnapshotToLearner` output must send. The current id may
    /// differ: if the role has ended since that output, uncommitted proposals were applied.
    pub fn stream_state(&self) -> StateId {
        self.stream_state
    }

    /// The Zab state machine of an ensemble member.
    pub fn zab(&self) -> Option<&Zab> {
        self.sequencer.zab()
    }

    /// `standalone`, `leader`, `follower` or `observer`. It is `None` during an election.
    pub fn mode_name(&self) -> Option<&'static str> {
        match self.zab().map(Zab::state) {
            None => Some("standalone"),
            Some(ServerState::Looking) => None,
            Some(ServerState::Following) => Some("follower"),
            Some(ServerState::Leading) => Some("leader"),
            Some(ServerState::Observing) => Some("observer"),
        }
    }

    /// The leader of the current role.
    pub fn leader(&self) -> Option<ServerId> {
        self.zab()?.leader()
    }

    /// The phase of Zab that this member is in.
    pub fn phase(&self) -> Option<oxkeeper_zab::Phase> {
        self.zab().map(Zab::phase)
    }

    /// Whether this server has an established role. Read-only mode does not count.
    pub fn is_serving(&self) -> bool {
        self.serving.has_role()
    }

    /// Whether this member keeps its clients connected through an election.
    pub fn holds_clients(&self) -> bool {
        matches!(self.serving, Serving::Waiting { hold: Some(_), .. })
    }

    /// Which clients are served, for monitoring. Clients that wait for an election do not count.
    pub fn service(&self) -> Service {
        if self.holds_clients() { Service::None } else { self.serving.service() }
    }

    /// Whether this leader is transferring leadership to another member.
    pub fn is_transferring(&self) -> bool {
        self.zab().is_some_and(Zab::is_transferring)
    }

    /// The global sessions and their expiry times. Only a leader or standalone server has them.
    pub fn tracker(&self) -> Option<&SessionTracker> {
        self.leading.as_ref().map(|leading| &leading.tracker)
    }

    /// The sessions that only this server knows.
    pub fn local_sessions(&self) -> &SessionTracker {
        &self.local_sessions
    }

    /// See [`oxkeeper_state::prepare::Prepare::overlay_capacity`].
    pub fn overlay_capacity(&self) -> usize {
        self.leading.as_ref().map_or(0, |leading| leading.prepare.overlay_capacity())
    }

    /// Estimated bytes of the requests that wait because this server is congested.
    pub fn backlog_bytes(&self) -> usize {
        self.leading.as_ref().map_or(0, |leading| leading.backlog.bytes())
    }

    /// Whether the leader has set requests aside until a session has finished closing.
    pub fn has_parked_requests(&self) -> bool {
        self.leading.as_ref().is_some_and(|leading| !leading.backlog.parked().is_empty())
    }

    /// The sizes of the proposals that this server has made.
    pub fn proposal_sizes(&self) -> Lengths {
        self.statistics.proposal_sizes
    }

    /// The number of proposals that are not committed yet.
    pub fn outstanding_proposals(&self) -> usize {
        self.sequencer.outstanding()
    }

    /// The number of unfinished syncs, both from local clients and sent on their behalf (barriers).
    pub fn pending_syncs(&self) -> usize {
        self.in_flight.pending_syncs()
    }

    /// Counts the learners that are connected to this server.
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
                (true, false) => counts.non_voting_followers += 1,
            }
        }
        counts
    }
}
