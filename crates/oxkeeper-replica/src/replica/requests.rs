//! Submits the writes and syncs of this server's clients, and answers them in request order.

use std::sync::Arc;

use oxkeeper_proto::client::perms;
use oxkeeper_proto::quorum::Request;
use oxkeeper_proto::txn::{Payload, Txn};
use oxkeeper_proto::{Decode, ErrorCode, OpCode, SessionId};
use oxkeeper_state::State;
use oxkeeper_state::memory::rules::Verdict;
use oxkeeper_state::prepare::{Growth, makes_ephemeral, may_change_members, parses};
use oxkeeper_state::state::CONFIG_NODE;
use oxkeeper_state::watch::WatcherId;

use super::in_flight::{Awaits, InFlight, InFlightKind, PendingSync, Write};
use super::proposals::Requester;
use super::protocol::request_packet;
use super::work::{Answer, ClientRequest, refused_outcome};
use super::{Now, Output, RefusedWrite, Replica, Sequencer, Serving};
use crate::client::Client;
use crate::observe::denials::DeniedRequest;

impl Replica {
    /// Whether a write or sync of this connection may run. If not, the connection is closed, now or
    /// with the reply to its closeSession. A connection that is no longer current may have lost
    /// earlier requests, so its later ones must not take effect.
    pub(super) fn accepts_request(&mut self, client: &Arc<Client>) -> bool {
        if !self.connections.is_current(client) {
            self.connections.close(client);
            return false;
        }
        !(self.makes_local_sessions() && self.in_flight.ends_local_session(client))
    }

    /// Proposes a client's write, forwards it to the leader, or answers it without a transaction.
    pub(super) fn on_write(
        &mut self,
        now: Now,
        client: Arc<Client>,
        xid: i32,
        request: ClientRequest,
        out: &mut Vec<Output>,
    ) {
        let (session, op) = (client.session(), request.op);
        let is_local = self.local_sessions.contains(session);
        if is_local && request.closes_session() {
            return self.decide(now, client, xid, Answer::EndLocalSession);
        }
        if self.serving.is_read_only() {
            return self.decide(now, client, xid, Answer::Code(ErrorCode::NotReadOnly));
        }
        if op == OpCode::Handover.code() {
            return self.on_transfer_request(now, client, xid, &request, out);
        }
        let from = Requester { session, cxid: xid, ids: &request.ids, ..Requester::SERVER };
        if let Some((verdict, Growth { operations, .. })) =
            self.guard_verdict(now, from, Some(&client), op, &request.body)
        {
            if let Verdict::Close(_) = verdict {
                return self.close_for_guard(&client);
            }
            out.push(Output::Refused(RefusedWrite::Local { connection: client.id, xid }));
            self.audit_write(session, &client, request, refused_outcome(operations));
            return self.decide(now, client, xid, Answer::Refused { operations });
        }
        let needs_upgrade = is_local && makes_ephemeral(op, &request.body);
        let is_refused = needs_upgrade && !self.upgrade_session(now, &client, out);
        if matches!(self.serving, Serving::No) {
            // Proposing the session's upgrade has ended this server's role and closed the client.
            return;
        }
        if self.is_leader() {
            return self.propose_write(now, client, xid, request, out);
        }
        if !parses(op, &request.body) {
            return self.decide(now, client, xid, Answer::Code(ErrorCode::MarshallingError));
        }
        // The leader does not know a local session, so it reports `SessionExpired` for an
        // ephemeral. That error is corrected here, except in the results of a multi.
        let is_multi = op == OpCode::Multi.code() || op == OpCode::KeeperMulti.code();
        let error_override =
            (is_refused && !is_multi).then_some(ErrorCode::EphemeralOnLocalSession);
        let forwarded = Request { session, cxid: xid, op, body: &request.body };
        let packet = request_packet(forwarded, Some(request.ids.clone()));
        if !request.closes_session() && self.connections.is_stale(&client) {
            self.disconnect_session(session);
            // The session has moved, so the leader would fail the write with `SessionMoved`. That
            // error can also close the session's new connection if it has the same xid in flight.
            // So drop the write, except with `electionHoldTime=0`, which promises the same zxids as
            // Apache ZooKeeper.
            if self.zab().is_some_and(|zab| zab.failover().hold_ms > 0) {
                return;
            }
        } else {
            let kind = InFlightKind::Write(Write { awaits: Awaits::Any, error_override, request });
            self.in_flight.push(session, InFlight { xid, client, kind });
        }
        self.zab_input(now, oxkeeper_zab::Input::Forward(packet), out);
    }

    /// Handles a client's request to transfer leadership. The body is the id of the new leader, or
    /// -1 to let this server choose. A successful reply only means that the transfer is attempted.
    fn on_transfer_request(
        &mut self,
        now: Now,
        client: Arc<Client>,
        xid: i32,
        request: &ClientRequest,
        out: &mut Vec<Output>,
    ) {
        let settings = &self.shared.settings.auth;
        let allowed = may_change_members(&self.shared.state.read(), settings, &request.ids);
        let to = i64::from_bytes(&request.body);
        let code = match self.zab().filter(|zab| zab.serving() && self.is_leader()) {
            None => ErrorCode::Unimplemented,
            Some(_) if !allowed => ErrorCode::NoAuth,
            Some(zab) => match to {
                Ok(-1) => ErrorCode::Ok,
                Ok(to) if zab.members().is_voter(to) && zab.follows_now(to) => ErrorCode::Ok,
                _ => ErrorCode::BadArguments,
            },
        };
        if code == ErrorCode::NoAuth {
            let (session, address) = (client.session(), Some(client.peer));
            let denied = DeniedRequest { op: request.op, session, address, ids: &request.ids };
            self.shared.denials.note(denied, CONFIG_NODE, perms::WRITE);
        }
        self.decide(now, client, xid, Answer::Code(code));
        if code == ErrorCode::Ok {
            self.transfer_leadership(now, to.ok().filter(|to| *to != -1), out);
        }
    }

    pub(super) fn on_sync(
        &mut self,
        now: Now,
        client: Arc<Client>,
        xid: i32,
        body: &[u8],
        out: &mut Vec<Output>,
    ) {
        if self.serving.is_read_only() {
            // In read-only mode the connection answers syncs itself, except during shutdown.
            return self.connections.close(&client);
        }
        let share = self.shared.settings.flow.fair_work;
        self.loads.add(&self.shared.fairness, share, client.session(), body.len(), now.mono_ms);
        let kind = InFlightKind::Sync { number: self.in_flight.next_sync_number() };
        self.in_flight.push(client.session(), InFlight { xid, client: client.clone(), kind });
        self.submit_sync(now, &client, xid, body, None, out);
    }

    /// Starts a sync on behalf of a connection. See [`PendingSync::barrier_of`].
    pub(super) fn submit_sync(
        &mut self,
        now: Now,
        client: &Client,
        xid: i32,
        body: &[u8],
        barrier_of: Option<WatcherId>,
        out: &mut Vec<Output>,
    ) {
        let session = client.session();
        match &self.sequencer {
            Sequencer::Standalone(standalone) => {
                let after = Some(standalone.proposed());
                self.in_flight.push_sync(PendingSync { session, after, barrier_of });
                let shared = self.shared.clone();
                self.finish_standalone_syncs(now, &shared.state.read());
            }
            Sequencer::Ensemble(_) => {
                self.in_flight.push_sync(PendingSync { session, after: None, barrier_of });
                let request = Request { session, cxid: xid, op: OpCode::Sync.code(), body };
                let packet = request_packet(request, Some(client.identities()));
                self.zab_input(now, oxkeeper_zab::Input::Sync(packet), out);
            }
        }
    }

    /// Completes an ensemble member's oldest sync. Apply all committed transactions first.
    pub(super) fn on_sync_done(&mut self, now: Now, out: &mut Vec<Output>) {
        let Some(sync) = self.in_flight.pop_sync_if(|_| true) else {
            tracing::warn!(
                "Ignoring the leader's answer to a sync that this server did not request"
            );
            return;
        };
        if let Some(connection) = sync.barrier_of {
            self.release_connection(sync.session, connection);
            for work in self.connections.pass_barrier(connection) {
                self.admit_client_work(now, work, out);
            }
        } else {
            let shared = self.shared.clone();
            self.answer_in_turn(now, &shared.state.read(), sync.session);
        }
    }

    /// Standalone server: completes each sync whose preceding writes are all applied. Call this
    /// before any later write is applied.
    pub(super) fn finish_standalone_syncs(&mut self, now: Now, state: &State) {
        let is_done = |sync: &PendingSync| sync.after.is_some_and(|it| it <= state.last_zxid());
        while let Some(sync) = self.in_flight.pop_sync_if(is_done) {
            match sync.barrier_of {
                Some(connection) => self.release_connection(sync.session, connection),
                None => self.answer_in_turn(now, state, sync.session),
            }
        }
    }

    /// Answers a write without a transaction, after the session's earlier requests.
    pub(super) fn decide(&mut self, now: Now, client: Arc<Client>, xid: i32, answer: Answer) {
        let session = client.session();
        self.in_flight.push(session, InFlight { xid, client, kind: InFlightKind::Decided(answer) });
        let shared = self.shared.clone();
        self.answer_in_turn(now, &shared.state.read(), session);
    }

    /// Removes and returns the request that this transaction answers, if this server submitted it.
    ///
    /// Call this before the transaction is applied to `state`. The session's earlier requests are
    /// answered here, and the reads queued behind them must not see the transaction.
    pub(super) fn take_in_flight(
        &mut self,
        now: Now,
        state: &State,
        payload: &Payload<'_>,
    ) -> Option<InFlight> {
        let session = payload.header.client_id;
        if matches!(payload.txn, Txn::Error(code) if code == ErrorCode::SessionMoved.code())
            && self.is_proven_owner(session)
        {
            // The leader has refused a write of an earlier connection, which may have the same xid.
            return None;
        }
        let (earlier, answered) = self.in_flight.take_answered(&payload.header)?;
        for request in earlier {
            if reports_moved_session(&payload.txn) {
                // The transaction may belong to an older connection of the session, so it does not
                // prove that the leader has processed this request.
                self.connections.close(&request.client);
            } else {
                // If the request is a sync, the leader received it before this write. All that the
                // sync waits for is thus applied, even if its SYNC packet has not arrived.
                self.answer(now, state, session, request);
            }
        }
        Some(answered)
    }

    /// Answers the session's requests in order, until one still waits for its result.
    pub(super) fn answer_in_turn(&mut self, now: Now, state: &State, session: SessionId) {
        while let Some(request) = self.in_flight.pop_ready(session) {
            self.answer(now, state, session, request);
        }
    }

    /// Answers a dequeued request for which there is no transaction.
    fn answer(&mut self, now: Now, state: &State, session: SessionId, request: InFlight) {
        let InFlight { xid, client, kind } = request;
        match kind {
            InFlightKind::Sync { .. } => client.complete_sync(&self.shared, state, now.mono_us),
            InFlightKind::Decided(Answer::Code(code)) => {
                client.fail(&self.shared, state, xid, code, now.mono_us);
            }
            InFlightKind::Decided(Answer::Refused { operations }) => {
                let outcome = refused_outcome(operations);
                client.complete(&self.shared, state, xid, &outcome, now.mono_us);
            }
            InFlightKind::Decided(Answer::EndLocalSession) => {
                self.end_local_session(now, session, &client);
                client.end(&self.shared, state, xid, now.mono_us);
            }
            // The leader has skipped the request, so its result is unknown.
            InFlightKind::Connect { .. } | InFlightKind::Write(_) => client.close(),
        }
        self.connections.wake_for_reply(&self.shared, &client);
    }

    /// Gives up all requests of a session, and closes their connections.
    pub(super) fn abandon_in_flight(&mut self, session: SessionId) {
        for request in self.in_flight.remove(session) {
            self.connections.close(&request.client);
        }
    }
}

/// Whether the transaction, or any part of a multi, failed with `SessionMoved`.
fn reports_moved_session(txn: &Txn<'_>) -> bool {
    match txn {
        Txn::Error(code) => *code == ErrorCode::SessionMoved.code(),
        Txn::Multi(parts) => parts.iter().any(reports_moved_session),
        _ => false,
    }
}
