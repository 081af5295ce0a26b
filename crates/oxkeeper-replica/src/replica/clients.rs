//! What clients ask of the replica: sessions, writes, syncs.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use bytes::Bytes;
use oxkeeper_proto::client::Id;
use oxkeeper_proto::ids::session_password;
use oxkeeper_proto::quorum::{Packet, PacketKind, Request, RevalidateRequest};
use oxkeeper_proto::{Encode, ErrorCode, OpCode, SessionId, Zxid};
use oxkeeper_state::prepare::{Members, Prepared, SessionCheck, WriteRequest, parses};
use oxkeeper_state::watch::WatcherId;
use oxkeeper_zab::{DiskRequest, Proposal};

use super::acks::Timed;
use super::in_flight::{Answer, Asked, InFlight, InFlightKind, PendingSync, Write};
use super::leases::PROBE_SESSION;
use super::local::NO_EPHEMERALS;
use super::work::Work;
use super::{Input, Mode, Now, Output, Replica, Revalidating};
use crate::client::Client;
use crate::session::{Due, Owner};
use crate::shared::Service;

/// Session ids that mean something else.
const RESERVED_SESSIONS: [SessionId; 2] = [0, PROBE_SESSION];

/// On whose behalf a request is prepared.
#[derive(Clone, Copy)]
pub(super) struct Requester<'a> {
    pub session: SessionId,
    pub cxid: i32,
    pub ids: &'a [Id],
    pub check: SessionCheck,
}

impl Requester<'_> {
    /// The server itself.
    pub(super) const SERVER: Requester<'static> =
        Requester { session: 0, cxid: 0, ids: &[], check: SessionCheck::LIVE };
}

impl Replica {
    pub(super) fn on_connect(
        &mut self,
        now: Now,
        client: Arc<Client>,
        session: SessionId,
        password: Option<[u8; 16]>,
        timeout_ms: i32,
        out: &mut Vec<Output>,
    ) {
        // Without a quorum nobody can be given a session that others would know, nor keep one.
        let alone = self.service == Service::ReadOnly;
        let needs_others = |replica: &Replica| match session {
            0 => !replica.makes_local_sessions(),
            session => replica.shared.state.read().session(session).is_some(),
        };
        let is_cut_off = alone || self.is_out_of_contact(now, timeout_ms);
        if self.service == Service::None || is_cut_off && needs_others(self) {
            if self.service == Service::Full
                && session != 0
                && password == Some(session_password(session))
            {
                // The client is alive, and may know no other server.
                if self.leading() {
                    self.tracker.touch(session, None, now.mono_ms);
                } else {
                    self.touched.insert(session, timeout_ms);
                }
            }
            client.close();
            Self::queue_wake(&mut self.woken, &client);
            return;
        }
        self.clients.insert(client.id, client.clone());
        if session == 0 {
            match self.makes_local_sessions() {
                true => self.create_local_session(now, &client, timeout_ms),
                false => self.create_session(now, client, timeout_ms, out),
            }
            return;
        }
        // The reference closes the old connection before it looks at the password.
        self.let_go(session);
        let is_ending = self.shared.state.read().is_ending(session);
        if is_ending || session == PROBE_SESSION || password != Some(session_password(session)) {
            self.refuse(&client);
        } else if self.local.touch(session, Some(timeout_ms), now.mono_ms) {
            self.resume_session(now, &client, session, timeout_ms, out);
        } else if alone {
            self.refuse(&client);
        } else if self.leading() {
            if !self.tracker.touch(session, Some(timeout_ms), now.mono_ms) {
                self.refuse_once_closed(now, &client, session);
            } else if self.log_move(now, session, Owner::Local, out) {
                self.move_session(now, session, Owner::Local, out);
                self.moves.records.resumed(session, self.moves.records.proposed);
                self.resume_session(now, &client, session, timeout_ms, out);
            } else if self.is_paused() {
                let connect = Input::Connect { client, session, password, timeout_ms };
                self.admit(now, Work::Input(connect), out);
            } else {
                self.close_client(&client);
            }
        } else {
            client.revalidates.store(session, Ordering::Relaxed);
            self.begin_move(now, session, Owner::Local, out);
            let asks = Revalidating::Client { client, timeout_ms };
            self.revalidating.entry(session).or_default().push(asks);
            let data = RevalidateRequest { session, timeout_ms }.to_bytes();
            let packet = Packet::with(PacketKind::Revalidate, Zxid(-1), data);
            self.zab_input(now, oxkeeper_zab::Input::Forward(packet), out);
        }
    }

    fn create_session(
        &mut self,
        now: Now,
        client: Arc<Client>,
        timeout_ms: i32,
        out: &mut Vec<Output>,
    ) {
        let session = self.new_session_id();
        let kind = InFlightKind::Connect { timeout_ms };
        self.remember(session, InFlight { xid: 0, client, kind });
        self.make_global(now, session, timeout_ms, out);
    }

    /// Lets the whole ensemble know a session of this server.
    pub(super) fn make_global(
        &mut self,
        now: Now,
        session: SessionId,
        timeout_ms: i32,
        out: &mut Vec<Output>,
    ) {
        let op = OpCode::CreateSession.code();
        let body = timeout_ms.to_bytes();
        if self.leading() {
            self.tracker.insert(session, timeout_ms, Some(Owner::Local), now.mono_ms);
            let from = Requester { session, ..Requester::SERVER };
            let created = self.propose(now, from, op, &body, out);
            assert!(created.is_ok(), "a createSession of our own making always prepares");
        } else {
            let packet = request_packet(Request { session, cxid: 0, op, body: &body }, None);
            self.zab_input(now, oxkeeper_zab::Input::Forward(packet), out);
        }
    }

    pub(super) fn new_session_id(&mut self) -> SessionId {
        loop {
            let id = self.next_session;
            self.next_session = self.next_session.wrapping_add(1);
            if !RESERVED_SESSIONS.contains(&id) {
                return id;
            }
        }
    }

    pub(super) fn establish(
        &mut self,
        now: Now,
        client: &Arc<Client>,
        session: SessionId,
        timeout_ms: i32,
    ) {
        // The client may have gone while its session was being made; the session then expires.
        if !self.clients.contains_key(&client.id) {
            return;
        }
        let is_global = !self.local.contains(session);
        if is_global && self.lease_has_ended(now, timeout_ms) {
            return self.close_client(client);
        }
        let read_only = self.service == Service::ReadOnly;
        client.establish(&self.shared, session, timeout_ms, read_only, now.mono_ms);
        // A connection that has just ended takes neither the session nor its timeout. Reporting it
        // to the leader would set the session's timeout to zero.
        if client.session() == session {
            self.sessions.insert(session, client.clone());
            if is_global {
                self.require_lease(client, timeout_ms);
            }
        }
        Self::queue_wake(&mut self.woken, client);
    }

    pub(super) fn refuse(&mut self, client: &Arc<Client>) {
        client.refuse(self.service == Service::ReadOnly);
        Self::queue_wake(&mut self.woken, client);
    }

    /// Answers the handshake of a session that the leader has given up. Until its close is committed,
    /// another leader may keep the session, and a client that has started a new one would find its
    /// old lock. The connection is then only closed, and the client asks again.
    pub(super) fn refuse_once_closed(
        &mut self,
        now: Now,
        client: &Arc<Client>,
        session: SessionId,
    ) {
        self.apply_committed(now);
        let state = self.shared.state.read();
        let may_survive = state.session(session).is_some() && !state.is_ending(session);
        drop(state);
        if may_survive { self.close_client(client) } else { self.refuse(client) }
    }

    pub(super) fn on_disconnected(&mut self, client: &Arc<Client>) {
        self.clients.remove(&client.id);
        self.moves.left.remove(&client.id);
        let session = client.session();
        if self.sessions.get(&session).is_some_and(|current| current.id == client.id) {
            self.sessions.remove(&session);
            self.keep_sign_of_life(client);
        }
        let asked = client.revalidates.load(Ordering::Relaxed);
        for asks in self.revalidating.get_mut(&asked).into_iter().flatten() {
            if matches!(asks, Revalidating::Client { client: other, .. } if other.id == client.id) {
                *asks = Revalidating::Gone;
            }
        }
    }

    /// Closes the connection that serves a session here, if there is one: the session has turned, or seems
    /// to have turned, to another.
    pub(super) fn let_go(&mut self, session: SessionId) {
        if let Some(old) = self.sessions.remove(&session) {
            self.keep_sign_of_life(&old);
            old.close();
            Self::queue_wake(&mut self.woken, &old);
        }
    }

    /// While a connection serves its session, its last sign of life is read from itself.
    fn keep_sign_of_life(&mut self, client: &Client) {
        if self.local.contains(client.session()) {
            self.local.touch(client.session(), None, client.heard_ms());
        } else if self.leading() {
            self.tracker.touch(client.session(), None, client.heard_ms());
        } else if self.touched_ms <= client.heard_ms() + 1 {
            self.touched.insert(client.session(), client.timeout_ms());
        }
    }

    /// Is the session of this connection served on it? Not if the role that took a request has ended, and not
    /// if the session has another connection by now: what is late then must not follow what was lost.
    fn serves(&self, client: &Client) -> bool {
        let serving = self.sessions.get(&client.session());
        self.service != Service::None && serving.is_some_and(|current| current.id == client.id)
    }

    /// Whether a write or sync of this connection is to be carried out. If not, the connection is
    /// closed, now or with the reply to an earlier request.
    pub(super) fn accepts_request(&mut self, client: &Arc<Client>) -> bool {
        if !self.serves(client) {
            self.close_client(client);
            return false;
        }
        !(self.makes_local_sessions() && self.is_ending_local_session(client))
    }

    #[allow(clippy::too_many_arguments)]
    pub(super) fn on_request(
        &mut self,
        now: Now,
        client: Arc<Client>,
        xid: i32,
        op: i32,
        body: Bytes,
        ids: Arc<Vec<Id>>,
        out: &mut Vec<Output>,
    ) {
        let session = client.session();
        if !self.accepts_request(&client) {
            return;
        }
        let closes = op == OpCode::CloseSession.code();
        let local = self.local.contains(session);
        if local && closes {
            return self.decide(now, client, xid, Answer::EndLocalSession);
        }
        if self.service == Service::ReadOnly {
            return self.decide(now, client, xid, Answer::Code(ErrorCode::NotReadOnly));
        }
        if op == OpCode::Handover.code() {
            return self.on_handover_request(now, client, xid, &body, &ids, out);
        }
        let request = Request { session, cxid: xid, op, body: &body };
        let refused = local && self.refuses_ephemeral(now, &client, request, out);
        if self.service == Service::None {
            // The proposal that makes the session global has ended the role and closed the client.
            return;
        }
        if self.leading() {
            return self.propose_write(now, client, xid, Asked { op, body, ids }, out);
        }
        if !parses(op, &body) {
            return self.decide(now, client, xid, Answer::Code(ErrorCode::MarshallingError));
        }
        // The leader does not know the session, and has another error; of a multi it tells each part's.
        let own = refused && op != OpCode::Multi.code() && op != OpCode::KeeperMulti.code();
        let instead = own.then_some(ErrorCode::EphemeralOnLocalSession);
        let packet = request_packet(request, Some(ids.clone()));
        let asked = Asked { op, body, ids };
        let kind = InFlightKind::Write(Write { closes, not_before: Zxid::ZERO, instead, asked });
        if !closes && self.moves.left.contains(&client.id) {
            // The leader fails the write with `SessionMoved`, which would close the connection too.
            self.let_go(session);
            // That error would also close the new connection, if it has the same xid in flight. It
            // is requested only with `electionHoldTime=0`, which keeps Apache ZooKeeper's zxids.
            if self.zab().is_some_and(|zab| zab.failover().hold_ms > 0) {
                return;
            }
        } else {
            self.remember(session, InFlight { xid, client, kind });
        }
        self.zab_input(now, oxkeeper_zab::Input::Forward(packet), out);
    }

    /// Proposes the write of a client of this leader or standalone server.
    fn propose_write(
        &mut self,
        now: Now,
        client: Arc<Client>,
        xid: i32,
        asked: Asked,
        out: &mut Vec<Output>,
    ) {
        let session = client.session();
        let closes = asked.op == OpCode::CloseSession.code();
        let local = self.local.contains(session);
        let write = |not_before, asked| {
            let kind = InFlightKind::Write(Write { closes, not_before, instead: None, asked });
            InFlight { xid, client: client.clone(), kind }
        };
        if closes
            && !self.in_flight.contains_key(&session)
            && self.adopt_close_request(session, xid)
        {
            return self.remember(session, write(Zxid::ZERO, asked));
        }
        match self.tracker.check(session, Owner::Local) {
            Ok(()) => {}
            Err(_) if local => {}
            // The session is closing, and the connection is closed when that is applied. Until
            // then the write stays queued, so that no later request is answered before it.
            Err(ErrorCode::SessionExpired) if self.tracker.contains(session) => {
                return self.remember(session, write(Zxid(i64::MAX), asked));
            }
            Err(_) => return self.close_client(&client),
        }
        let Some(zxid) = self.next_zxid(now, out) else {
            // This leader proposes nothing more. The write waits for the next one, or ends with its
            // connection.
            if self.serves(&client) {
                self.remember(session, write(Zxid(i64::MAX), asked));
            }
            return;
        };
        if closes {
            self.tracker.set_closing(session);
        }
        let check = if local { NO_EPHEMERALS } else { SessionCheck::LIVE };
        let from = Requester { session, cxid: xid, ids: &asked.ids, check };
        match self.prepare_request(now, from, asked.op, &asked.body, zxid) {
            Ok(proposal) => {
                // First, because the proposal may end the role.
                self.remember(session, write(zxid, asked));
                self.submit(now, proposal, out);
                self.propose_repeated_deletes(now, out);
            }
            Err(code) => self.decide(now, client, xid, Answer::Code(code)),
        }
    }

    pub(super) fn on_sync(
        &mut self,
        now: Now,
        client: Arc<Client>,
        xid: i32,
        body: Bytes,
        out: &mut Vec<Output>,
    ) {
        if !self.accepts_request(&client) {
            return;
        }
        if self.service == Service::ReadOnly {
            // The connection answers syncs itself in this mode, unless the server is shutting down.
            return self.close_client(&client);
        }
        let kind = InFlightKind::Sync { number: self.syncs_done + self.syncs.len() as u64 };
        self.remember(client.session(), InFlight { xid, client: client.clone(), kind });
        self.submit_sync(now, &client, xid, &body, None, out);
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
        match &self.mode {
            Mode::Solo(solo) => {
                self.syncs.push_back(PendingSync { session, after: solo.proposed(), barrier_of });
                let shared = self.shared.clone();
                self.finish_solo_syncs(now, &shared.state.read());
            }
            Mode::Ensemble(_) => {
                self.syncs.push_back(PendingSync { session, after: Zxid::ZERO, barrier_of });
                let request = Request { session, cxid: xid, op: OpCode::Sync.code(), body };
                let packet = request_packet(request, Some(client.identities()));
                self.zab_input(now, oxkeeper_zab::Input::Sync(packet), out);
            }
        }
    }

    /// Prepares a request and proposes the transaction. Leader and standalone only. An error means
    /// that no transaction was made (and no zxid used).
    pub(super) fn propose(
        &mut self,
        now: Now,
        from: Requester<'_>,
        op: i32,
        body: &[u8],
        out: &mut Vec<Output>,
    ) -> Result<(), ErrorCode> {
        let Some(zxid) = self.next_zxid(now, out) else { return Ok(()) };
        let proposal = self.prepare_request(now, from, op, body, zxid)?;
        self.submit(now, proposal, out);
        self.propose_repeated_deletes(now, out);
        Ok(())
    }

    /// Turns a request into the transaction `zxid`, which the caller must submit.
    fn prepare_request(
        &mut self,
        now: Now,
        from: Requester<'_>,
        op: i32,
        body: &[u8],
        zxid: Zxid,
    ) -> Result<Proposal, ErrorCode> {
        self.shared.metrics.prep_processor_request_queued.fetch_add(1, Ordering::Relaxed);
        if op == OpCode::CloseSession.code()
            && let Some(beginning) = self.begin_close_in_steps(now, from, zxid)
        {
            return Ok(beginning);
        }
        let prepared = {
            let state = self.shared.state.read();
            let Requester { session, cxid, ids, check } = from;
            let time_ms = now.wall_ms;
            let request = WriteRequest { session, cxid, op, body, ids, zxid, time_ms };
            match &self.mode {
                Mode::Ensemble(zab)
                    if op == OpCode::Reconfig.code() && zab.members().is_dynamic() =>
                {
                    let members = Members {
                        last_seen: zab.members().last_seen(),
                        changing: zab.members().proposed().is_some(),
                        min_voters: if self.config.ensemble.standalone_enabled { 2 } else { 1 },
                        multi_address: self.config.ensemble.multi_address,
                        follows: &|server| zab.follows_now(server),
                    };
                    self.prepare.prepare_reconfig(&state, &request, check, &members)
                }
                _ => self.prepare.prepare_checked(&state, &request, check),
            }
        };
        if let Some(path) = self.prepare.take_over_quota() {
            self.shared.activity.over_quota(&path);
        }
        match prepared {
            Prepared::Txn(payload) => Ok(Proposal { zxid, payload }),
            Prepared::Refused(code) => Err(code),
        }
    }

    /// Proposes the deletes that follow a closeSession whose paths did not fit into its record, as
    /// many as the queues take. The server counts as congested until all are proposed.
    pub(super) fn propose_repeated_deletes(&mut self, now: Now, out: &mut Vec<Output>) {
        while self.prepare.has_repeated_deletes()
            && self.proposes()
            && !self.queues_are_full()
            && let Some(zxid) = self.next_zxid(now, out)
        {
            let state = self.shared.state.read();
            let payload = self.prepare.repeated_deletes(&state, zxid, now.wall_ms);
            drop(state);
            self.submit(now, Proposal { zxid, payload }, out);
        }
    }

    /// Proposes a failed request: it takes a zxid and its learner waits for it.
    pub(super) fn propose_error(
        &mut self,
        now: Now,
        session: SessionId,
        cxid: i32,
        code: ErrorCode,
        out: &mut Vec<Output>,
    ) {
        let Some(zxid) = self.next_zxid(now, out) else { return };
        let payload = self.prepare.error(session, cxid, zxid, now.wall_ms, code);
        self.submit(now, Proposal { zxid, payload }, out);
    }

    /// The next zxid, or `None` when this epoch's are used up: the leader then steps down.
    pub(super) fn next_zxid(&mut self, now: Now, out: &mut Vec<Output>) -> Option<Zxid> {
        let next = match &self.mode {
            Mode::Solo(solo) => Some(solo.next_zxid()),
            Mode::Ensemble(zab) => zab.next_zxid(),
        };
        if next.is_none() {
            self.zab_input(now, oxkeeper_zab::Input::StepDown, out);
        }
        next
    }

    pub(super) fn submit(&mut self, now: Now, proposal: Proposal, out: &mut Vec<Output>) {
        self.proposal_sizes.record(proposal.payload.len());
        match &mut self.mode {
            Mode::Solo(solo) => {
                solo.propose(proposal.clone());
                out.push(Output::Disk(DiskRequest::Append(proposal)));
            }
            Mode::Ensemble(zab) => {
                let learners = zab.learners().filter(|learner| learner.up_to_date);
                let voters = learners.filter(|learner| !learner.observer);
                let links = voters.map(|learner| learner.link);
                Timed::begin(&mut self.timed, proposal.zxid, now, links);
                self.lag.proposed(&proposal, zab.queue_limit(), now.mono_ms);
                self.shared.metrics.proposal_count.fetch_add(1, Ordering::Relaxed);
                self.zab_input(now, oxkeeper_zab::Input::Propose(proposal), out);
            }
        }
    }

    pub(super) fn expire_sessions(&mut self, now: Now, out: &mut Vec<Output>) {
        if self.tracker.next_deadline().is_none_or(|deadline| now.mono_ms < deadline) {
            return;
        }
        let sessions = &self.sessions;
        // A client whose write waits for the end of another session can neither ping nor reconnect.
        let writes_wait = self.writes_wait_for_close();
        let heard = |due: Due| match writes_wait && self.backlog.has_work_of(due.session) {
            true => Some(now.mono_ms),
            false => match sessions.get(&due.session) {
                Some(client) => Some(client.heard_ms()),
                None => self.leases.timeout_start_ms(&due, self.shared.settings.tick_ms),
            },
        };
        let budget = self.shared.settings.maintenance.expiry_checks;
        let ephemerals = |session| self.shared.state.read().ephemerals_count_of(session);
        for session in self.tracker.expired(now.mono_ms, budget, heard, ephemerals) {
            tracing::info!(
                session = format_args!("{session:#x}"),
                "A session expired, because its client sent nothing within the session timeout"
            );
            self.shared.metrics.stale_sessions_expired.fetch_add(1, Ordering::Relaxed);
            self.admit(now, Work::Expire(session), out);
        }
    }

    /// Proposes the end of a session on the server's own account.
    pub(super) fn close_session(&mut self, now: Now, session: SessionId, out: &mut Vec<Output>) {
        self.close_session_for(now, session, 0, out);
    }

    /// Proposes the closeSession that answers the request `cxid` of the session.
    pub(super) fn close_session_for(
        &mut self,
        now: Now,
        session: SessionId,
        cxid: i32,
        out: &mut Vec<Output>,
    ) {
        let op = OpCode::CloseSession.code();
        let from = Requester { session, cxid, ..Requester::SERVER };
        let closed = self.propose(now, from, op, &[], out);
        assert!(closed.is_ok(), "a closeSession without a body always prepares");
    }
}

fn request_packet(request: Request<'_>, ids: Option<Arc<Vec<Id>>>) -> Packet {
    let mut data = Vec::with_capacity(16 + request.body.len());
    request.encode(&mut data);
    Packet { kind: PacketKind::Request as i32, zxid: Zxid(-1), data: Some(data.into()), auth: ids }
}
