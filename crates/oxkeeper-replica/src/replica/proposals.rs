//! Turns writes into proposals, on a leader or a standalone server.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use oxkeeper_proto::client::Id;
use oxkeeper_proto::{Decode, ErrorCode, OpCode, SessionId, Zxid};
use oxkeeper_state::prepare::{SessionCheck, WriteRequest};
use oxkeeper_zab::{DiskRequest, Forwarded, LinkId, Proposal};

use super::in_flight::{Awaits, InFlight, InFlightKind, Write};
use super::work::{Answer, ClientRequest};
use super::{Now, Output, RefusedWrite, Replica, Sequencer};
use crate::client::Client;
use crate::observe::denials::DeniedRequest;
use crate::session::Owner;

/// A local session of this server may do anything but create ephemerals.
const LOCAL_SESSION: SessionCheck =
    SessionCheck { any: Ok(()), ephemeral: Err(ErrorCode::EphemeralOnLocalSession) };
/// A session that the leader does not know may be a learner's local session, so it may do anything
/// but create ephemerals.
const UNKNOWN_SESSION: SessionCheck =
    SessionCheck { any: Ok(()), ephemeral: Err(ErrorCode::SessionExpired) };

/// The sender of a request that is being prepared.
#[derive(Clone, Copy)]
pub(super) struct Requester<'a> {
    pub session: SessionId,
    pub cxid: i32,
    pub ids: &'a [Id],
    pub check: SessionCheck,
    /// See [`WriteRequest::reads_root_checks`].
    pub reads_root_checks: bool,
}

impl Requester<'_> {
    /// The sender of the requests that the server makes itself.
    pub const SERVER: Requester<'static> = Requester {
        session: 0,
        cxid: 0,
        ids: &[],
        check: SessionCheck::LIVE,
        reads_root_checks: true,
    };
}

impl Replica {
    /// Proposes a write of one of this server's own clients.
    pub(super) fn propose_write(
        &mut self,
        now: Now,
        client: Arc<Client>,
        xid: i32,
        request: ClientRequest,
        out: &mut Vec<Output>,
    ) {
        let Some(leading) = &mut self.leading else { return self.connections.close(&client) };
        let (session, closes) = (client.session(), request.closes_session());
        let is_local = self.local_sessions.contains(session);
        let write = |awaits, request| {
            let kind = InFlightKind::Write(Write { awaits, error_override: None, request });
            InFlight { xid, client: client.clone(), kind }
        };
        if closes
            && !self.in_flight.contains(session)
            && leading.closes.attach_request(session, xid)
        {
            return self.in_flight.push(session, write(Awaits::Any, request));
        }
        match leading.tracker.check(session, Owner::Local) {
            Ok(()) => {}
            Err(_) if is_local => {}
            // The session is closing, and the connection is closed when the closeSession is
            // applied. Until then the write stays queued, so that no later request is answered
            // before it.
            Err(ErrorCode::SessionExpired) if leading.tracker.contains(session) => {
                return self.in_flight.push(session, write(Awaits::Nothing, request));
            }
            Err(_) => return self.connections.close(&client),
        }
        if closes && self.sequencer.next_zxid().is_some() {
            leading.tracker.set_closing(session);
        }
        let check = if is_local { LOCAL_SESSION } else { SessionCheck::LIVE };
        let from = Requester { session, cxid: xid, ids: &request.ids, check, ..Requester::SERVER };
        match self.prepare(now, from, request.op, &request.body, out) {
            Ok(Some(proposal)) => {
                // The write is queued first, because submitting the proposal may end the role.
                self.in_flight.push(session, write(Awaits::From(proposal.zxid), request));
                self.submit(now, proposal, out);
                self.propose_repeated_deletes(now, out);
            }
            // This leader proposes nothing more, so the write waits for the next leader.
            Ok(None) if self.connections.is_current(&client) => {
                self.in_flight.push(session, write(Awaits::Nothing, request));
            }
            Ok(None) => {}
            Err(code) => self.decide(now, client, xid, Answer::Code(code)),
        }
    }

    /// Proposes a write that a learner has forwarded. A write that fails gets an error transaction,
    /// because the learner waits for a transaction with its session and cxid.
    pub(super) fn propose_forwarded(
        &mut self,
        now: Now,
        request: &Forwarded,
        out: &mut Vec<Output>,
    ) {
        let (session, cxid) = (request.session, request.cxid);
        let may_be_local = self.may_be_local_elsewhere(session);
        let Some(leading) = &mut self.leading else { return };
        let closes = request.op == OpCode::CloseSession.code();
        if closes && leading.closes.attach_request(session, cxid) {
            return;
        }
        let owner = Owner::Learner(request.link);
        let mut check = SessionCheck::LIVE;
        if request.op == OpCode::CreateSession.code() {
            let timeout_ms = i32::from_bytes(request.body()).unwrap_or(0);
            leading.tracker.insert(session, timeout_ms, Some(owner), now.mono_ms);
        } else if may_be_local && !leading.tracker.contains(session) {
            check = UNKNOWN_SESSION;
        } else if let Err(code) = leading.tracker.check(session, owner) {
            check = SessionCheck::failed(code);
        }
        if closes {
            // A closeSession is accepted even from a server that the session has left.
            leading.tracker.set_closing(session);
        } else if check.any == Err(ErrorCode::SessionMoved) {
            // Always fail with `SessionMoved`. Any other result could be taken as the answer to a
            // write with the same xid on the session's current connection.
            return self.refuse_as_moved(now, request.link, session, cxid, out);
        }
        let reads_root_checks = request.reads_root_checks();
        let mut from = Requester { session, cxid, ids: request.ids(), check, reads_root_checks };
        // The learner may have no guard, or may not have applied the latest writes yet.
        if check.any.is_ok()
            && self.guard_verdict(now, from, None, request.op, request.body()).is_some()
        {
            let refused = self.sequencer.next_zxid().map(RefusedWrite::Forwarded);
            out.extend(refused.map(Output::Refused));
            from.check = SessionCheck::failed(ErrorCode::BadArguments);
        }
        if let Err(code) = self.propose(now, from, request.op, request.body(), out) {
            self.propose_error(now, session, cxid, code, out);
        }
    }

    /// Whether `session` could be a local session of another server.
    fn may_be_local_elsewhere(&self, session: SessionId) -> bool {
        self.makes_local_sessions()
            && !oxkeeper_state::are_of_one_server(session, self.next_session)
    }

    /// Proposes the error transaction for a forwarded write that did not fit into the backlog.
    pub(super) fn fail_throttled(
        &mut self,
        now: Now,
        link: LinkId,
        session: SessionId,
        cxid: i32,
        out: &mut Vec<Output>,
    ) {
        // If the link is closed, the learner no longer waits for the transaction.
        if self.zab().is_some_and(|zab| zab.learner(link).is_some())
            && let Some(leading) = &mut self.leading
        {
            match leading.tracker.check(session, Owner::Learner(link)) {
                Err(ErrorCode::SessionMoved) => self.refuse_as_moved(now, link, session, cxid, out),
                _ => self.propose_error(now, session, cxid, ErrorCode::ThrottledOp, out),
            }
        }
    }

    /// Proposes a closeSession. `cxid` is the request that it answers, or 0 for an expiry.
    pub(super) fn propose_close(
        &mut self,
        now: Now,
        session: SessionId,
        cxid: i32,
        out: &mut Vec<Output>,
    ) {
        let from = Requester { session, cxid, ..Requester::SERVER };
        let closed = self.propose(now, from, OpCode::CloseSession.code(), &[], out);
        assert!(closed.is_ok(), "a closeSession without a body always prepares");
    }

    /// Prepares a request and proposes its transaction. Returns the zxid, or `None` if this leader
    /// can propose nothing more. An error means that the request was refused without using a zxid.
    pub(super) fn propose(
        &mut self,
        now: Now,
        from: Requester<'_>,
        op: i32,
        body: &[u8],
        out: &mut Vec<Output>,
    ) -> Result<Option<Zxid>, ErrorCode> {
        let Some(proposal) = self.prepare(now, from, op, body, out)? else { return Ok(None) };
        let zxid = proposal.zxid;
        self.submit(now, proposal, out);
        self.propose_repeated_deletes(now, out);
        Ok(Some(zxid))
    }

    /// Turns a request into the next transaction, which the caller must submit. Returns `None` if
    /// this leader can propose nothing more.
    fn prepare(
        &mut self,
        now: Now,
        Requester { session, cxid, ids, check, reads_root_checks }: Requester<'_>,
        op: i32,
        body: &[u8],
        out: &mut Vec<Output>,
    ) -> Result<Option<Proposal>, ErrorCode> {
        let (Some(zxid), Some(leading)) = (self.next_zxid(now, out), &mut self.leading) else {
            return Ok(None);
        };
        let time_ms = now.wall_ms;
        let request =
            WriteRequest { session, cxid, op, body, ids, zxid, time_ms, reads_root_checks };
        let zab = self.sequencer.zab();
        let prepared =
            leading.prepare_request(&request, check, &self.shared, zab, &self.config.ensemble);
        if let Some(exceeded) = leading.prepare.take_exceeded_quota() {
            self.quota_warnings.report(now, *exceeded, &self.role_events.log);
        }
        if let Some(denial) = leading.prepare.take_denial() {
            let address = self.connections.current(session).map(|client| client.peer);
            let request = DeniedRequest { op, session, address, ids };
            self.shared.denials.note(request, &denial.path, denial.wanted);
        }
        if let Some((path, owner)) = leading.prepare.take_occupied() {
            self.report_stale_owner(now, &path, owner);
        }
        prepared.map(Some)
    }

    /// Proposes explicit deletes after a closeSession whose list of ephemerals did not fit into its
    /// record. Stops when the queues are full. Other writes wait until all the deletes are
    /// proposed.
    pub(super) fn propose_repeated_deletes(&mut self, now: Now, out: &mut Vec<Output>) {
        while self.leading.as_ref().is_some_and(|leading| leading.prepare.has_repeated_deletes())
            && self.proposes()
            && !self.queues_are_full()
            && let (Some(zxid), Some(leading)) = (self.next_zxid(now, out), &mut self.leading)
        {
            let payload =
                leading.prepare.repeated_deletes(&self.shared.state.read(), zxid, now.wall_ms);
            self.submit(now, Proposal { zxid, payload }, out);
        }
    }

    /// Proposes an error transaction, which uses a zxid and changes nothing.
    pub(super) fn propose_error(
        &mut self,
        now: Now,
        session: SessionId,
        cxid: i32,
        code: ErrorCode,
        out: &mut Vec<Output>,
    ) {
        if let (Some(zxid), Some(leading)) = (self.next_zxid(now, out), &mut self.leading) {
            let payload = leading.prepare.error(session, cxid, zxid, now.wall_ms, code);
            self.submit(now, Proposal { zxid, payload }, out);
        }
    }

    /// Returns the next zxid. If there is none, as at the end of an epoch, the leader steps down.
    pub(super) fn next_zxid(&mut self, now: Now, out: &mut Vec<Output>) -> Option<Zxid> {
        let next = self.sequencer.next_zxid();
        if next.is_none() {
            self.zab_input(now, oxkeeper_zab::Input::StepDown, out);
        }
        next
    }

    /// Passes a prepared transaction to the sequencer, which logs and replicates it.
    pub(super) fn submit(&mut self, now: Now, proposal: Proposal, out: &mut Vec<Output>) {
        self.statistics.proposal_sizes.record(proposal.payload.len());
        match &mut self.sequencer {
            Sequencer::Standalone(standalone) => {
                standalone.propose(proposal.clone());
                out.push(Output::Disk(DiskRequest::Append(proposal)));
            }
            Sequencer::Ensemble(zab) => {
                let followers = zab.learners().filter(|it| it.up_to_date && !it.observer);
                let links = followers.map(|follower| follower.link);
                self.statistics.ack_sample.begin(proposal.zxid, now.mono_ms, links);
                let leading = self.leading.as_mut().expect("only a leader prepares proposals");
                leading.bursts.proposed(&proposal, now.mono_ms);
                self.shared.metrics.proposal_count.fetch_add(1, Ordering::Relaxed);
                self.zab_input(now, oxkeeper_zab::Input::Propose(proposal), out);
            }
        }
    }
}
