//! Applies committed transactions in batches, and queues their replies and watch notifications.

use std::sync::atomic::Ordering;

use oxkeeper_proto::failover::{SERVER_CXID, is_move_record};
use oxkeeper_proto::txn::Payload;
use oxkeeper_proto::{ErrorCode, OpCode, SessionId, Zxid};
use oxkeeper_state::prepare::keeper_outcome;
use oxkeeper_state::{Outcome, State};
use oxkeeper_zab::Proposal;

use super::in_flight::{InFlight, InFlightKind, Write};
use super::leading::closes::is_step;
use super::notifications::Notifications;
use super::session_ends::Size;
use super::timing::CommitLatencies;
use super::work::ClientRequest;
use super::{Now, Replica};
use crate::audit::{self, AuditEvent, Deletions};
use crate::client::Client;
use crate::observe::activity::CountWrites;

/// Maximum number of transactions that are applied under one write lock. It bounds the wait of
/// reads.
const SLICE: usize = 64;
/// A run of transactions under one write lock also ends at this many bytes, because one multi can
/// change thousands of znodes.
const SLICE_BYTES: usize = 256 << 10;
/// Prefetching into the CPU cache pays off only for slices with more transactions than this.
const PREFETCH_THRESHOLD: usize = 4;

/// Splits `proposals` into the slices that are each applied under one hold of the state's lock.
fn slices(mut proposals: &[Proposal]) -> impl Iterator<Item = &[Proposal]> {
    std::iter::from_fn(move || {
        let mut bytes = 0;
        let fits = |proposal: &&Proposal| {
            let before = bytes;
            bytes += proposal.payload.len();
            before < SLICE_BYTES
        };
        let len = proposals.iter().take(SLICE).take_while(fits).count();
        proposals.split_off(..len).filter(|slice| !slice.is_empty())
    })
}

pub(super) fn is_keeper_write(op: i32) -> bool {
    OpCode::from_code(op).is_some_and(OpCode::is_keeper_extension)
}

/// Whether the transaction is a client's write, and not the upkeep of sessions or containers.
fn is_client_write(state: &State, payload: &Payload<'_>) -> bool {
    let header = &payload.header;
    let of_session = [OpCode::CreateSession, OpCode::CloseSession].map(OpCode::code);
    header.client_id != 0
        && !of_session.contains(&header.kind)
        && !is_move_record(payload)
        && !is_step(state, header)
}

impl Replica {
    /// Applies everything committed so far, answers the clients concerned and notifies watchers.
    pub(super) fn apply_committed(&mut self, now: Now) {
        if self.to_apply.is_empty() || self.holds_clients() {
            return;
        }
        let mut proposals = std::mem::take(&mut self.to_apply);
        let shared = self.shared.clone();
        let leading = self.is_serving() && self.is_leader() && self.zab().is_some();
        if self.zab().is_some() {
            let commits = match leading {
                true => &shared.metrics.commit_count,
                false => &shared.metrics.learner_commit_received_count,
            };
            commits.fetch_add(proposals.len() as u64, Ordering::Relaxed);
        }
        let mut latencies = CommitLatencies::new(&shared.metrics, leading);
        for slice in slices(&proposals) {
            let payloads = slice.iter().map(|proposal| {
                Payload::decode(&proposal.payload)
                    .expect("payloads are read before they are logged or proposed")
            });
            let payloads: Vec<Payload<'_>> = payloads.collect();
            let mut state = shared.state.write();
            if !self.is_serving() {
                // These proposals may be uncommitted, and a later leader may truncate them. The new
                // id cancels any snapshot in progress, which must not contain them.
                shared.next_state_id();
            }
            if payloads.len() > PREFETCH_THRESHOLD {
                state.prefetch(payloads.iter());
            }
            for (payload, proposal) in payloads.iter().zip(slice) {
                if is_client_write(&state, payload) {
                    let (session, bytes) = (payload.header.client_id, proposal.payload.len());
                    let share = shared.settings.flow.fair_work;
                    self.loads.add(&shared.fairness, share, session, bytes, now.mono_ms);
                }
                self.apply(now, &mut state, payload);
                let time_ms = payload.header.time_ms;
                // Transactions from before this role would distort the latency metrics.
                if self.is_serving() {
                    latencies.add(now.wall_ms.saturating_sub(time_ms).max(0).unsigned_abs());
                }
            }
            self.guarding.applied(state.live_bytes());
        }
        latencies.record();
        self.statistics.written.flush_writes();
        self.last_applied = proposals.last().map_or(self.last_applied, |last| last.zxid);
        if let Some(leading) = &mut self.leading {
            leading.prepare.applied(self.last_applied);
        }
        proposals.clear();
        proposals.shrink_to(super::MAX_IDLE_CAPACITY);
        self.to_apply = proposals;
        self.update_guard_if_outdated(now);
    }

    /// Applies all proposals that Zab has released, because a snapshot must contain them. During an
    /// election the proposals may be uncommitted, so the waiting clients are disconnected first.
    pub(super) fn apply_before_snapshot(&mut self, now: Now) {
        if self.holds_clients() && !self.to_apply.is_empty() {
            self.stop_serving(now);
        }
        self.apply_committed(now);
    }

    fn apply(&mut self, now: Now, state: &mut State, payload: &Payload<'_>) {
        let header = payload.header;
        let (was_ending, is_step) = (state.is_ending(header.client_id), is_step(state, &header));
        let request = if is_step { None } else { self.take_in_flight(now, state, payload) };
        let size = Size::before(state, &header);
        let outcome = self.apply_to(state, payload, request.is_some());
        self.note_applied(now, state, payload, (size, was_ending), request.as_ref());
        if let Some(request) = request {
            self.complete(now, state, payload, request, outcome);
            self.answer_in_turn(now, state, header.client_id);
        }
        if header.kind == OpCode::CloseSession.code() {
            self.on_session_closed(header.client_id);
            if was_ending {
                self.connections.wake_deferred();
            }
        } else if !was_ending && state.is_ending(header.client_id) {
            self.on_session_ending(header.client_id);
        } else if is_move_record(payload)
            && self.connections.move_records().apply(header.client_id, Zxid(header.zxid))
        {
            self.on_session_left(header.client_id);
        } else if header.kind == OpCode::CreateSession.code() && header.cxid == SERVER_CXID {
            self.on_timeout_raised(state, header.client_id);
        }
        self.finish_standalone_syncs(now, state);
    }

    /// Answers a request with the outcome of its transaction.
    fn complete(
        &mut self,
        now: Now,
        state: &State,
        payload: &Payload<'_>,
        request: InFlight,
        outcome: Outcome,
    ) {
        let header = &payload.header;
        let InFlight { xid, client, kind } = request;
        match kind {
            InFlightKind::Connect { timeout_ms } if header.kind == OpCode::CreateSession.code() => {
                self.establish(now, &client, header.client_id, timeout_ms);
            }
            // The leader has refused to create the session.
            InFlightKind::Connect { .. } => self.connections.close(&client),
            // A closeSession is forwarded even after its session has moved. Any other transaction
            // with its xid then belongs to the session's new connection.
            InFlightKind::Write(Write { request, .. })
                if request.closes_session()
                    && header.kind != OpCode::CloseSession.code()
                    && self.connections.is_stale(&client) =>
            {
                self.connections.close(&client);
            }
            InFlightKind::Write(Write { error_override, request, awaits: _ }) => {
                let outcome = match (error_override, outcome) {
                    (Some(code), Outcome::Failed(_)) => Outcome::Failed(code.code()),
                    (_, outcome) if is_keeper_write(request.op) => {
                        // A transaction that does not match the request belongs to an earlier
                        // connection of the session.
                        let moved = Outcome::Failed(ErrorCode::SessionMoved.code());
                        keeper_outcome(request.op, &request.body, &payload.txn, outcome)
                            .unwrap_or(moved)
                    }
                    (_, outcome) => outcome,
                };
                client.complete(&self.shared, state, xid, &outcome, now.mono_us);
                self.connections.wake_for_reply(&self.shared, &client);
                self.connections.wake_before_watchers(&client);
                self.audit_write(header.client_id, &client, request, outcome);
            }
            InFlightKind::Sync { .. } | InFlightKind::Decided(_) => {
                unreachable!("no transaction answers a sync or a decided request")
            }
        }
    }

    pub(super) fn audit_write(
        &self,
        session: SessionId,
        client: &Client,
        ClientRequest { op, body, ids }: ClientRequest,
        outcome: Outcome,
    ) {
        let Some(audit) = &self.config.audit else { return };
        let peer = client.peer.ip();
        let event = AuditEvent::Write { session, peer, ids, op, body, outcome };
        audit::record(&**audit, &self.shared.metrics, event);
    }

    /// Changes the state and fires its watches. The caller holds the write lock, so no client can
    /// read the change before its notification is queued.
    fn apply_to(&mut self, state: &mut State, payload: &Payload<'_>, answers: bool) -> Outcome {
        let shared = &self.shared;
        let mut fired = [0; 4];
        let mut watches = shared.watches.lock();
        let mut notifier = Notifications {
            shared,
            watches: &mut watches,
            connections: &mut self.connections,
            writer: payload.header.client_id,
            fired: &mut fired,
        };
        let mut notifier = CountWrites {
            activity: &shared.activity,
            tally: &self.statistics.written,
            changes: &mut notifier,
        };
        let outcome = match &self.config.audit {
            Some(audit)
                if payload.header.kind == OpCode::CloseSession.code()
                    || is_step(state, &payload.header) =>
            {
                let session = payload.header.client_id;
                let (audit, metrics) = (&**audit, &shared.metrics);
                let mut changes = Deletions { audit, metrics, session, changes: &mut notifier };
                state.apply(payload, &mut changes, answers)
            }
            _ => state.apply(payload, &mut notifier, answers),
        };
        drop(watches);
        let metrics = &shared.metrics;
        let (created, deleted) = state.take_ttl_counts();
        if created + deleted > 0 {
            metrics.ttl_node_created_count.fetch_add(created, Ordering::Relaxed);
            metrics.ttl_node_deleted_count.fetch_add(deleted, Ordering::Relaxed);
        }
        let summaries = [
            &metrics.node_created_watch_count,
            &metrics.node_deleted_watch_count,
            &metrics.node_changed_watch_count,
            &metrics.node_children_watch_count,
        ];
        for (summary, fired) in summaries.into_iter().zip(fired).filter(|(_, fired)| *fired > 0) {
            summary.record(fired);
        }
        outcome
    }

    /// Handles the start of a large session's close in steps. The client is disconnected before its
    /// ephemerals (its locks) disappear, unless it is waiting for its own closeSession.
    fn on_session_ending(&mut self, session: SessionId) {
        if !self.in_flight.of(session).any(InFlight::closes_session) {
            self.disconnect_session(session);
            self.abandon_in_flight(session);
        }
    }

    fn on_session_closed(&mut self, session: SessionId) {
        if let Some(leading) = &mut self.leading {
            leading.tracker.remove(session);
        }
        self.connections.set_owner(session, None);
        self.connections.close_current(session);
        // The remaining requests cannot succeed, and may never get a transaction.
        self.abandon_in_flight(session);
    }
}

#[cfg(test)]
mod tests {
    use oxkeeper_proto::Zxid;

    use super::*;

    #[test]
    fn a_slice_ends_after_64_transactions_or_after_a_large_one() {
        let sizes = [vec![100; 70], vec![SLICE_BYTES; 2], vec![100]].concat();
        let proposal = |size| Proposal { zxid: Zxid(1), payload: vec![0; size].into() };
        let proposals: Vec<_> = sizes.into_iter().map(proposal).collect();
        assert_eq!(slices(&proposals).map(<[_]>::len).collect::<Vec<_>>(), [64, 7, 1, 1]);
    }
}
