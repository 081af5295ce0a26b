//! Starts and stops serving clients when this server gains or loses its role as leader or learner.
//! No other file changes the [`Serving`] state, and no other file creates or drops [`Leading`].
//!
//! Clients stay connected through a leadership transfer or an election, and their new requests wait
//! for the next leader. Requests that the old leader left unanswered are requeued ahead of the new
//! requests, once they are known to be uncommitted. That moment differs between the two cases:
//!
//! - In a transfer it is the end of the old role, because the leader has committed all proposals.
//! - In an election it is the start of the next role. Until then nothing is applied, so clients
//!   read only committed data. Applying the new history then answers the writes that survived.
//!
//! Source: `docs/spec/quorum-protocol.md` 15.8, `docs/spec/failover.md` 3.

use std::sync::atomic::Ordering;

use oxkeeper_proto::keeper::Features;
use oxkeeper_proto::{ErrorCode, ServerId, Zxid};
use oxkeeper_zab::Zab;

use super::in_flight::InFlight;
use super::serving::Hold;
use super::work::{Action, ClientWork};
use super::{Leading, Now, Output, Replica, Serving};
use crate::observe::events::{Event, Kind};
use crate::session::Owner;
use crate::shared::Service;

/// Read-only mode begins after this time without a leader, or after one tick if that is longer.
const READ_ONLY_AFTER_MS: u64 = 2_000;

/// The way in which the next leader is found.
#[derive(Clone, Copy)]
pub(super) enum LeaderChange {
    Transfer,
    Election(oxkeeper_zab::Hold),
}

// Starting and stopping.
impl Replica {
    /// Begins to serve in an established role. A standalone server has no epoch, and leads.
    pub(super) fn start_serving(&mut self, now: Now, epoch: Option<u32>, leading: bool) {
        let capabilities = self.zab().map(Zab::leader_capabilities);
        self.leader_reports_moves = capabilities.is_some_and(|leader| leader.move_records);
        self.end_hold(now);
        let mut state = self.shared.state.write();
        // The tree is no longer fuzzy, because a role starts to serve only with a complete history.
        state.mark_exact();
        if let Some(epoch) = epoch {
            // Advance to the start of the epoch, which the leader reports as its zxid, so that a
            // client that has seen this zxid is accepted here. No earlier transaction is missing.
            state.begin_epoch(epoch);
        }
        self.write_config_node(now, &mut state);
        if leading {
            state.remove_orphan_ephemerals();
        }
        drop(state);
        self.leading =
            leading.then(|| Leading::new(&self.shared, &self.config, self.zab(), now.mono_ms));
        let leader = capabilities.filter(|_| !leading);
        self.defer_reads_for_closes(leader.is_none_or(|leader| leader.ending_sessions));
        self.offer_keeper_writes(leader.is_none_or(|leader| leader.keeper_writes));
        self.serving = self.serving.take_paused_work().map_or(Serving::Full, Serving::Resuming);
        self.begin_reports(now);
        self.update_guard(now);
        self.shared.set_serving_since(now.mono_ms);
        if let Some(zab) = self.zab() {
            self.times.record_start(leading, zab.state(), now.mono_ms, &self.shared.metrics);
        }
        let for_peers_only = leading && epoch.is_some() && !self.config.leader_serves;
        if for_peers_only {
            self.close_clients(now, Serving::Full);
        }
        self.shared.set_has_role(true);
        self.shared.set_is_leading(leading);
        self.shared.set_service(if for_peers_only { Service::None } else { Service::Full });
    }

    /// Closes all connections, and refuses new ones. Global sessions live on.
    pub(super) fn stop_serving(&mut self, now: Now) {
        if self.is_serving() {
            self.times.unavailable_since_ms = now.mono_ms;
        }
        self.shared.set_service(Service::None);
        self.shared.set_has_role(false);
        self.stop_leading();
        self.close_clients(now, Serving::No);
    }

    fn stop_leading(&mut self) {
        self.shared.set_is_leading(false);
        if let Some((former, work)) = self.leading.take().map(Leading::end) {
            self.former_leading = self.zab().is_some().then_some(former);
            self.drop_work(work);
        }
    }

    /// Closes all connections, forgets their requests, and enters the state `next`.
    fn close_clients(&mut self, now: Now, next: Serving) {
        let sessions = self.connections.sessions().len();
        if self.holds_clients() && sessions > 0 {
            tracing::info!(
                "Disconnecting {sessions} clients that were waiting for the next leader. Either no \
                 leader was established in time (oxkeeper.electionHoldTime), or this server cannot \
                 tell which of their writes were committed"
            );
            self.count_hold_disconnects(sessions);
        }
        if self.zab().is_some() && !self.serving.is_read_only() && matches!(next, Serving::No) {
            self.record_disconnects(now, sessions, "The member had left the quorum.");
        }
        self.record_dropped_local_sessions(now);
        let paused = std::mem::replace(&mut self.serving, next).take_paused_work();
        self.drop_work(paused.unwrap_or_default());
        if let Some(former) = &mut self.former_leading {
            // These clients must reconnect, so the next leader gives them a whole timeout.
            self.connections.sessions().for_each(|(session, _)| former.tracker.remove(session));
        }
        self.connections.close_all();
        self.local_sessions.clear();
        self.in_flight.clear();
        self.touches.clear();
    }

    /// Drops waiting requests. A connection whose handshake was waiting is closed here, because
    /// [`super::Connections`] does not know it yet.
    fn drop_work(&mut self, work: impl IntoIterator<Item = ClientWork>) {
        for ClientWork { client, action } in work {
            if matches!(action, Action::CreateSession { .. } | Action::ResumeSession(_)) {
                self.connections.close(&client);
            }
        }
    }

    /// Sets whether reads wait for sessions that are being closed in steps. Pass false if there is
    /// no leader that finishes such closes, or the reads would wait forever.
    fn defer_reads_for_closes(&mut self, defer: bool) {
        // The lock ensures that no connection is about to defer a read because of the old value.
        let state = self.shared.state.write();
        self.shared.closes_finish.store(defer, Ordering::Relaxed);
        let releases_reads = !defer && state.has_ending_sessions();
        drop(state);
        if releases_reads {
            self.connections.wake_deferred();
        }
    }

    /// Sets whether ClickHouse Keeper's writes are offered. A client reads the feature flags once
    /// per connection, so withdrawing the offer closes the connections that have received it.
    /// Source: `docs/spec/keeper-extensions.md` 4.
    fn offer_keeper_writes(&mut self, served: bool) {
        if !self.shared.set_leader_serves_keeper_writes(served) || served {
            return;
        }
        let clients = self.connections.iter();
        let promised: Vec<_> =
            clients.filter(|client| client.keeper_features() == Features::ALL).cloned().collect();
        if !promised.is_empty() {
            tracing::warn!(
                name: oxkeeper_state::EXPECTED_WARNING,
                "Closing {} connections that were offered ClickHouse Keeper's write operations, \
                 because the new leader cannot serve them. It is Apache ZooKeeper or an older \
                 Oxkeeper, or has oxkeeper.keeperExtensions=false. The clients will reconnect \
                 without these operations",
                promised.len()
            );
        }
        for client in promised {
            if self.connections.is_current(&client) {
                self.disconnect_session(client.session());
            }
            self.connections.close(&client);
        }
    }
}

// Keeping clients connected while the leader changes.
impl Replica {
    /// Transfers leadership to another member, if this server is the leader.
    pub(super) fn transfer_leadership(
        &mut self,
        now: Now,
        to: Option<ServerId>,
        out: &mut Vec<Output>,
    ) {
        if self.zab().and_then(Zab::next_zxid).is_some_and(|next| next.counter() == 1) {
            // A transfer needs a transaction in the current epoch, so propose one without effect.
            self.propose_error(now, 0, 0, ErrorCode::Unimplemented, out);
        }
        self.zab_input(now, oxkeeper_zab::Input::Handover(to), out);
    }

    /// Leader: stops proposing, and lets new requests wait.
    pub(super) fn drain(&mut self, now: Now) {
        self.serving = Serving::Draining(self.pause(now));
    }

    /// Stops proposing, and returns all requests that have not been submitted yet.
    fn pause(&mut self, now: Now) -> Vec<ClientWork> {
        self.times.unavailable_since_ms = now.mono_ms;
        let mut work = self.serving.take_paused_work().unwrap_or_default();
        work.extend(self.leading.iter_mut().flat_map(Leading::stop_proposing));
        work
    }

    /// Ends the role, and keeps its clients connected for the next one.
    pub(super) fn wait_for_leader(&mut self, now: Now, change: LeaderChange) {
        self.apply_committed(now);
        if self.serving.service() != Service::Full {
            return self.stop_serving(now);
        }
        let work = self.pause(now);
        self.stop_leading();
        self.disconnect_moved_sessions();
        let (until_ms, hold) = match change {
            LeaderChange::Transfer => (now.mono_ms + self.shared.settings.tick_ms, None),
            LeaderChange::Election(hold) if hold.follows_silence => {
                (hold.until_ms, Some(Hold::default()))
            }
            LeaderChange::Election(oxkeeper_zab::Hold { until_ms, .. }) => {
                (until_ms, Some(Hold::new(&self.connections, now.mono_ms, until_ms)))
            }
        };
        self.serving = Serving::Waiting { work, until_ms, hold };
        if !self.holds_clients() {
            // Requeue now, or a transaction of the next role could answer these requests.
            self.requeue_unanswered(now);
        }
    }

    /// Applies the new role's history. If clients were kept connected through the election (a
    /// *hold*), requeues their unanswered requests.
    fn end_hold(&mut self, now: Now) {
        let held = self.holds_clients();
        if let Serving::Waiting { hold, .. } = &mut self.serving {
            *hold = None;
        }
        self.apply_committed(now);
        if held {
            self.disconnect_moved_sessions();
            self.requeue_unanswered(now);
            self.shared.metrics.election_holds_total.fetch_add(1, Ordering::Relaxed);
        }
    }

    fn disconnect_moved_sessions(&mut self) {
        let last_applied = self.shared.state.read().last_zxid();
        for session in self.connections.forget_moves(last_applied) {
            self.disconnect_session(session);
        }
    }

    /// Requeues the requests that the last leader left unanswered, ahead of newer requests.
    fn requeue_unanswered(&mut self, now: Now) {
        let mut unanswered = Vec::new();
        for (session, requests) in self.in_flight.take_all() {
            if let Some(client) = self.connections.current(session)
                && !self.local_sessions.contains(session)
                && self.shared.state.read().session(session).is_none()
            {
                // The upgrade of this local session was not committed, so it is local again.
                let timeout_ms = client.timeout_ms();
                self.local_sessions.insert(session, timeout_ms, Some(Owner::Local), now.mono_ms);
            }
            let is_connected = |request: &InFlight| self.connections.contains(&request.client);
            unanswered.extend(requests.into_iter().filter(is_connected).map(InFlight::into_work));
        }
        unanswered.extend(self.connections.take_work_before_barriers());
        unanswered.extend(self.connections.take_handshakes());
        let waiting = self.serving.paused_work().expect("requests are requeued only in a pause");
        waiting.splice(..0, unanswered);
    }

    /// Submits the waiting requests, if the next role has begun to serve.
    pub(super) fn resume(&mut self, now: Now, out: &mut Vec<Output>) {
        if !matches!(self.serving, Serving::Resuming(_)) {
            return;
        }
        if self.is_behind_master() && !self.leader_reports_moves {
            // Disconnect all clients, because neither the log nor this observer's master says which
            // sessions have moved since the last role ended.
            return self.close_clients(now, Serving::Full);
        }
        let waiting = std::mem::replace(&mut self.serving, Serving::Full).take_paused_work();
        self.renew_barriers(now, out);
        for work in waiting.unwrap_or_default() {
            self.admit_client_work(now, work, out);
        }
    }

    /// Disconnects the clients that must not wait for the election any longer.
    pub(super) fn check_hold(&mut self, now: Now) {
        while let Serving::Waiting { hold: Some(hold), .. } = &mut self.serving
            && let Some(session) = hold.pop_overdue(now.mono_ms)
        {
            self.count_hold_disconnects(usize::from(self.connections.current(session).is_some()));
            self.disconnect_session(session);
        }
        if matches!(self.serving, Serving::Waiting { .. })
            && let reaches_quorum = self.zab().is_some_and(Zab::may_reach_quorum)
            && let Serving::Waiting { hold: Some(hold), .. } = &mut self.serving
            && hold.is_cut_off(now.mono_ms, reaches_quorum)
        {
            self.stop_serving(now);
        }
    }

    fn count_hold_disconnects(&self, connections: usize) {
        let counter = &self.shared.metrics.election_hold_disconnects_total;
        counter.fetch_add(connections as u64, Ordering::Relaxed);
    }
}

// Serving without a leader.
impl Replica {
    /// Disconnects the clients that have waited too long for a leader, and begins read-only mode.
    pub(super) fn check_time_without_leader(&mut self, now: Now) {
        if matches!(self.serving, Serving::Waiting { until_ms, .. } if until_ms <= now.mono_ms) {
            self.stop_serving(now);
        }
        if self.read_only_from_ms().is_some_and(|at_ms| at_ms <= now.mono_ms) {
            tracing::warn!(
                name: oxkeeper_state::EXPECTED_WARNING,
                "This server has no quorum. Until it has one, it serves only read-only clients, \
                 and its data may be out of date"
            );
            self.offer_keeper_writes(false);
            self.defer_reads_for_closes(false);
            let event = Event::new(Kind::ReadOnly, "Began to serve only read-only clients.");
            let cause = Some("No leader was found.".to_owned());
            self.events().record(now, Event { cause, epoch: self.zab().map(Zab::epoch), ..event });
            self.serving = Serving::ReadOnly;
            self.shared.set_serving_since(now.mono_ms);
            self.shared.set_service(Service::ReadOnly);
        }
    }

    /// When read-only mode begins if no leader is found. `None` if the mode cannot begin, for
    /// example because the tree is still fuzzy.
    pub(super) fn read_only_from_ms(&self) -> Option<u64> {
        let waits = self.config.ensemble.read_only_mode && matches!(self.serving, Serving::No);
        let may_serve = waits && self.has_exact_tree() && !self.lacks_data();
        let since_ms = self.times.looking_since_ms.filter(|_| may_serve)?;
        Some(since_ms + READ_ONLY_AFTER_MS.max(self.shared.settings.tick_ms))
    }

    /// Whether the tree is empty although data may exist elsewhere. Clients must not see it then.
    fn lacks_data(&self) -> bool {
        self.zab().is_some_and(|zab| {
            let members = zab.members();
            let has_evidence = members.has_served() || !zab.voters_that_may_have_data().is_empty();
            zab.applied() <= Zxid::ZERO && (has_evidence || !members.may_found)
        })
    }

    /// Times elections. Ends read-only mode when a leader is elected, or when the tree is fuzzy or
    /// lacks data that may exist elsewhere.
    pub(super) fn note_election(&mut self, now: Now) {
        let Some(state) = self.zab().map(Zab::state) else { return };
        let is_elected = self.times.update(state, now.mono_ms, &self.shared.metrics);
        if self.serving.is_read_only()
            && (is_elected || !self.has_exact_tree() || self.lacks_data())
        {
            self.stop_serving(now);
        }
    }

    /// Whether the tree is exactly the state after some zxid. False if the tree comes from a fuzzy
    /// snapshot, and transactions that overlap the snapshot are still missing.
    fn has_exact_tree(&self) -> bool {
        !self.has_dropped_tree()
            && self.zab().is_none_or(|zab| zab.has_exact_tree() && !zab.is_damaged())
            && self.shared.state.read().is_exact()
    }
}
