//! Application of committed transactions: one writer, in batches, and the replies that follow.

use std::sync::atomic::Ordering;

use oxkeeper_proto::client::EventKind;
use oxkeeper_proto::failover::is_move_record;
use oxkeeper_proto::txn::{Payload, TxnHeader};
use oxkeeper_proto::{ErrorCode, OpCode, SessionId, Zxid};
use oxkeeper_state::prepare::keeper_outcome;
use oxkeeper_state::watch::Notifier;
use oxkeeper_state::{Outcome, State};
use oxkeeper_zab::Proposal;

use super::closes::is_step;
use super::in_flight::{Asked, InFlight, InFlightKind, Write};
use super::{Mode, Now, Replica};
use crate::activity::CountWrites;
use crate::audit::{self, AuditEvent, Deletions};
use crate::client::Client;
use crate::metrics::Metrics;

/// Transactions applied before readers get a turn: bounds how long a read can wait.
const SLICE: usize = 64;
/// A slice also ends once it has this many bytes, because one multi can change thousands of znodes.
const SLICE_BYTES: usize = 256 << 10;
/// So many are applied at once: what they need of the tree would hardly be read side by side.
const FEW: usize = 4;

/// How long transactions took from their proposal to here. Neighbours most often took as long: they are
/// recorded together.
struct Latencies<'a> {
    metrics: &'a Metrics,
    leading: bool,
    took_ms: u64,
    /// So many took as long, and are not recorded yet.
    times: u64,
}

impl Latencies<'_> {
    fn add(&mut self, took_ms: u64) {
        if took_ms != self.took_ms {
            self.record();
            (self.took_ms, self.times) = (took_ms, 0);
        }
        self.times += 1;
    }

    /// Records those that are not yet; to be called at the end.
    fn record(&self) {
        self.metrics.propagation_latency.record_many(self.took_ms, self.times);
        match self.leading {
            true => self.metrics.proposal_latency.record_many(self.took_ms, self.times),
            false => self.metrics.commit_propagation_latency.record_many(self.took_ms, self.times),
        }
    }
}

/// Splits `proposals` into the slices that are each applied under one hold of the state's lock.
fn slices(mut proposals: &[Proposal]) -> impl Iterator<Item = &[Proposal]> {
    std::iter::from_fn(move || {
        let mut bytes = 0;
        let has_room = |proposal: &&Proposal| {
            let before = bytes;
            bytes += proposal.payload.len();
            before < SLICE_BYTES
        };
        let len = proposals.iter().take(SLICE).take_while(has_room).count();
        proposals.split_off(..len).filter(|slice| !slice.is_empty())
    })
}

fn is_keeper_write(op: i32) -> bool {
    OpCode::from_code(op).is_some_and(OpCode::is_keeper_extension)
}

impl Replica {
    /// Applies everything committed so far, answers the clients concerned and notifies watchers.
    pub(super) fn apply_committed(&mut self, now: Now) {
        if self.to_apply.is_empty() || self.holds_clients() {
            return;
        }
        let mut proposals = std::mem::take(&mut self.to_apply);
        let shared = self.shared.clone();
        let leading = self.is_serving() && self.leading() && matches!(self.mode, Mode::Ensemble(_));
        if matches!(self.mode, Mode::Ensemble(_)) {
            let commits = match leading {
                true => &shared.metrics.commit_count,
                false => &shared.metrics.learner_commit_received_count,
            };
            commits.fetch_add(proposals.len() as u64, Ordering::Relaxed);
        }
        let mut latencies = Latencies { metrics: &shared.metrics, leading, took_ms: 0, times: 0 };
        for slice in slices(&proposals) {
            let payloads = slice.iter().map(|proposal| {
                Payload::decode(&proposal.payload)
                    .expect("payloads are read before they are logged or proposed")
            });
            let payloads: Vec<Payload<'_>> = payloads.collect();
            let mut state = shared.state.write();
            if !self.is_serving() {
                // No quorum vouches for these: a later leader may cut them off the log again. A
                // periodic snapshot under way is named after an earlier zxid and would keep them.
                shared.next_state_id();
            }
            if payloads.len() > FEW {
                state.prefetch(payloads.iter());
            }
            for payload in &payloads {
                let time_ms = self.apply(now, &mut state, payload);
                // What is older than the role was not waited for.
                if self.is_serving() {
                    latencies.add(now.wall_ms.saturating_sub(time_ms).max(0).unsigned_abs());
                }
            }
        }
        latencies.record();
        self.written.flush_writes();
        if let Some(last) = proposals.last() {
            self.prepare.applied(last.zxid);
        }
        proposals.clear();
        proposals.shrink_to(super::MAX_IDLE_CAPACITY);
        self.to_apply = proposals;
    }

    /// Returns when the transaction was made, in ms since 1970.
    fn apply(&mut self, now: Now, state: &mut State, payload: &Payload<'_>) -> i64 {
        let header = payload.header;
        let (was_ending, is_step) = (state.is_ending(header.client_id), is_step(state, &header));
        let request = if is_step { None } else { self.take_in_flight(now, state, payload) };
        let outcome = self.apply_to(state, payload, request.is_some());
        if let Some(request) = request {
            self.complete(now, state, payload, request, outcome);
            self.answer_in_turn(now, state, header.client_id);
        }
        if header.kind == OpCode::CloseSession.code() {
            self.session_closed(&header);
            if was_ending {
                self.wake_deferred_clients();
            }
        } else if !was_ending && state.is_ending(header.client_id) {
            self.on_session_ending(header.client_id);
        } else if is_move_record(payload) {
            self.on_move_record(header.client_id, Zxid(header.zxid));
        }
        self.finish_solo_syncs(now, state);
        header.time_ms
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
            InFlightKind::Connect { .. } => self.close_client(&client),
            InFlightKind::Write(Write { instead, asked, .. }) => {
                let outcome = match (instead, outcome) {
                    (Some(code), Outcome::Failed(_)) => Outcome::Failed(code.code()),
                    (_, outcome) if is_keeper_write(asked.op) => {
                        // A transaction that does not fit is a late one of an earlier connection.
                        let moved = Outcome::Failed(ErrorCode::SessionMoved.code());
                        keeper_outcome(asked.op, &asked.body, &payload.txn, outcome)
                            .unwrap_or(moved)
                    }
                    (_, outcome) => outcome,
                };
                client.complete(&self.shared, state, xid, &outcome, now.mono_us);
                Self::queue_answered(&self.shared, &self.clients, &mut self.woken, &client);
                if self.notified.len() > super::NOTIFIED_FIRST {
                    // It may be among them; its reply must not wait for theirs.
                    self.woken.push(client.clone());
                }
                self.audit_write(header.client_id, &client, asked, outcome);
            }
            InFlightKind::Sync { .. } | InFlightKind::Decided(_) => {
                unreachable!("no transaction answers a sync or a decided request")
            }
        }
    }

    fn audit_write(
        &self,
        session: SessionId,
        client: &Client,
        Asked { op, body, ids }: Asked,
        outcome: Outcome,
    ) {
        let Some(audit) = &self.config.audit else { return };
        let peer = client.peer.ip();
        let event = AuditEvent::Write { session, peer, ids, op, body, outcome };
        audit::record(&**audit, &self.shared.metrics, event);
    }

    /// The state's part: its watches fire while it is locked, so that nobody sees a change untold.
    fn apply_to(&mut self, state: &mut State, payload: &Payload<'_>, answers: bool) -> Outcome {
        let shared = &self.shared;
        let (clients, notified) = (&self.clients, &mut self.notified);
        let mut fired = [0; 4];
        let mut watches = shared.watches.lock();
        let mut notifier =
            Notifier::new(&mut watches, &shared.settings.auth, |watcher, zxid, kind, path| {
                match kind {
                    EventKind::NodeCreated => fired[0] += 1,
                    EventKind::NodeDeleted => fired[1] += 1,
                    EventKind::NodeDataChanged => fired[2] += 1,
                    EventKind::NodeChildrenChanged => fired[3] += 1,
                }
                if let Some(client) = clients.get(&watcher) {
                    client.notify(shared, zxid, kind, path);
                    Self::queue_answered(shared, clients, notified, client);
                }
            });
        let mut notifier = CountWrites {
            activity: &shared.activity,
            tally: &self.written,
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

    fn session_closed(&mut self, header: &TxnHeader) {
        let session = header.client_id;
        self.tracker.remove(session);
        self.moves.owners.remove(&session);
        if let Some(client) = self.sessions.remove(&session) {
            self.close_client(&client);
        }
        // Later requests cannot succeed, and a leader proposes nothing for those of its own clients.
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
