//! Moves a session to a new connection, and keeps the invariant of [`super::connections`].
//!
//! 1. The new server asks the leader with a REVALIDATE packet, unless it is the leader itself.
//! 2. The leader logs a move record, changes the owner, and sends TURNED to the previous server.
//!    The old connection can still read there, and is closed when it writes.
//! 3. The new server answers the handshake, and sends a sync of its own, the *barrier*. The
//!    connection's reads and writes wait for it, so they see every write of earlier connections. A
//!    lock recipe relies on that when it lists the parent after losing the reply to its create.
//!
//! Source: `docs/spec/client-protocol.md` 3.3, `docs/spec/failover.md` 4.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use bytes::Bytes;
use oxkeeper_proto::extensions::PROBE_SESSION;
use oxkeeper_proto::failover::{MOVE_CXID, SERVER_CXID, last_move_of, revalidate_reply};
use oxkeeper_proto::quorum::{
    Packet, PacketKind, RevalidateReply, RevalidateRequest, decode_turned,
};
use oxkeeper_proto::{Decode, Encode, ErrorCode, OpCode, SessionId, Zxid};
use oxkeeper_state::State;
use oxkeeper_state::watch::WatcherId;
use oxkeeper_zab::Input::{Forward, ToLearner};
use oxkeeper_zab::{Forwarded, LinkId, Zab};

use super::connections::Revalidation;
use super::in_flight::SYNC_ROOT;
use super::proposals::Requester;
use super::protocol::revalidate_packet;
use super::work::{Action, ClientWork, Resume};
use super::{Now, Output, Replica};
use crate::client::Client;
use crate::session::Owner;
use crate::shared::Service;

// Step 1: asking the leader.
impl Replica {
    pub(super) fn resume_at_leader(
        &mut self,
        now: Now,
        client: Arc<Client>,
        resume: Resume,
        out: &mut Vec<Output>,
    ) {
        let (session, timeout_ms) = (resume.session, resume.timeout_ms);
        if !self.touch(session, Some(timeout_ms), now.mono_ms) {
            self.refuse_once_closed(now, &client, session);
        } else if self.log_raised_timeout(now, session, timeout_ms, out)
            && self.log_move(now, session, Owner::Local, out)
        {
            self.move_session(now, session, Owner::Local, out);
            let last_move = self.last_move();
            self.connections.move_records().resumed(session, last_move);
            self.resume_session(now, &client, session, timeout_ms, out);
        } else if let Some(waiting) = self.serving.paused_work() {
            waiting.push(ClientWork { client, action: Action::ResumeSession(resume) });
        } else {
            self.connections.close(&client);
        }
    }

    pub(super) fn resume_at_learner(
        &mut self,
        now: Now,
        client: Arc<Client>,
        resume: Resume,
        out: &mut Vec<Output>,
    ) {
        let (session, timeout_ms) = (resume.session, resume.timeout_ms);
        self.connections.begin_revalidation(session, Revalidation::Client { client, timeout_ms });
        self.begin_move(now, session, Owner::Local, out);
        let data = RevalidateRequest { session, timeout_ms }.to_bytes();
        self.zab_input(now, Forward(revalidate_packet(data)), out);
    }

    /// Observer master: records a session's move before sending REVALIDATE. After that packet, the
    /// leader accepts every write of the session from this link. The master must therefore already
    /// stop the writes of earlier connections, whether they are local or on an observer.
    fn begin_move(&mut self, now: Now, session: SessionId, to: Owner, out: &mut Vec<Output>) {
        // Only global sessions move. Resuming another server's local session fails without effect.
        if self.shared.state.read().session(session).is_some() {
            self.disconnect_session(session);
            self.move_session(now, session, to, out);
        }
    }

    /// Answers a learner's REVALIDATE, or forwards it if this server is an observer master.
    pub(super) fn on_revalidate(
        &mut self,
        now: Now,
        link: LinkId,
        data: &Bytes,
        out: &mut Vec<Output>,
    ) {
        let Ok(RevalidateRequest { session, timeout_ms }) = RevalidateRequest::from_bytes(data)
        else {
            tracing::warn!(link, "Ignoring a truncated REVALIDATE packet from a learner");
            return;
        };
        if session == PROBE_SESSION {
            return self.on_probe(now, link, data, out);
        }
        self.shared.metrics.revalidate_count.fetch_add(1, Ordering::Relaxed);
        if !self.is_leader() {
            self.connections.begin_revalidation(session, Revalidation::Observer(link));
            self.begin_move(now, session, Owner::Learner(link), out);
            return self.zab_input(now, Forward(revalidate_packet(data.clone())), out);
        }
        if self.leading.is_none() {
            // A restored tree is being saved, and its sessions are not tracked yet. The role ends
            // next, and the learner then closes the connection.
            return;
        }
        let valid = self.touch(session, Some(timeout_ms), now.mono_ms);
        if valid {
            if !self.log_raised_timeout(now, session, timeout_ms, out)
                || !self.log_move(now, session, Owner::Learner(link), out)
            {
                // The role ends, and the learner asks the next leader or closes the connection.
                return;
            }
            self.move_session(now, session, Owner::Learner(link), out);
            // The client is now at the learner, so close any connection that it still has here.
            self.disconnect_session(session);
        }
        let reply = revalidate_reply(RevalidateReply { session, valid }, self.last_move());
        self.zab_input(now, ToLearner(link, revalidate_packet(reply)), out);
    }

    /// Learner: passes the leader's reply to a REVALIDATE on to the waiting client or observer.
    pub(super) fn on_revalidated(&mut self, now: Now, data: &Bytes, out: &mut Vec<Output>) {
        let Ok(RevalidateReply { session, valid }) = RevalidateReply::from_bytes(data) else {
            tracing::warn!(
                "The leader sent a truncated REVALIDATE packet. Clients that are waiting to resume \
                 their sessions must connect again"
            );
            let handshakes = self.connections.take_handshakes();
            return handshakes.for_each(|work| self.connections.close(&work.client));
        };
        if session == PROBE_SESSION {
            return self.on_probe_reply(now, data, out);
        }
        let Some(recipient) = self.connections.end_revalidation(session) else { return };
        if valid {
            self.disconnect_session(session);
        }
        let is_ending = self.shared.state.read().is_ending(session);
        match recipient {
            Revalidation::Gone => {}
            // Apache ZooKeeper and earlier releases report a partly closed session as valid.
            Revalidation::Client { client, .. } if is_ending => self.refuse(&client),
            Revalidation::Client { client, timeout_ms } if valid => {
                self.move_session(now, session, Owner::Local, out);
                self.connections.move_records().resumed(session, last_move_of(data));
                self.resume_session(now, &client, session, timeout_ms, out);
            }
            Revalidation::Client { client, .. } => self.refuse_once_closed(now, &client, session),
            Revalidation::Observer(link) => {
                if valid {
                    self.move_session(now, session, Owner::Learner(link), out);
                }
                self.zab_input(now, ToLearner(link, revalidate_packet(data.clone())), out);
            }
        }
    }
}

// Step 2: stopping the writes of the old connection.
impl Replica {
    /// Leader: proposes a transaction that logs the session's move, if move records are enabled. No
    /// record is needed if the session stays on its server or leaves the leader, because the old
    /// server then closes the old connection itself. Returns false if this leader can propose
    /// nothing more. The session must then not be resumed.
    fn log_move(&mut self, now: Now, session: SessionId, to: Owner, out: &mut Vec<Output>) -> bool {
        let from = self.tracker().and_then(|tracker| tracker.owner(session));
        // With observer masters, one link can lead to several servers.
        let all_moves = self.zab().is_some_and(|zab| zab.leader_capabilities().all_moves);
        let stays = from == Some(to) && !all_moves;
        if !self.leader_reports_moves || stays || from == Some(Owner::Local) {
            return true;
        }
        let (Some(zxid), Some(leading)) = (self.next_zxid(now, out), &mut self.leading) else {
            return false;
        };
        leading.last_move = Some(zxid);
        self.propose_error(now, session, MOVE_CXID, ErrorCode::SessionMoved, out);
        self.is_serving()
    }

    /// Leader: logs a timeout that is longer than the logged one, by repeating the createSession.
    /// Otherwise the next leader could expire the session while its client still waits for a frozen
    /// server. Returns false if this leader can propose nothing more.
    fn log_raised_timeout(
        &mut self,
        now: Now,
        session: SessionId,
        timeout_ms: i32,
        out: &mut Vec<Output>,
    ) -> bool {
        let logged_ms = self.shared.state.read().session(session);
        if !self.leader_reports_moves || logged_ms.is_none_or(|logged_ms| timeout_ms <= logged_ms) {
            return true;
        }
        let from = Requester { session, cxid: SERVER_CXID, ..Requester::SERVER };
        let (op, body) = (OpCode::CreateSession.code(), timeout_ms.to_bytes());
        matches!(self.propose(now, from, op, &body, out), Ok(Some(_))) && self.is_serving()
    }

    /// Gives the session's connection the lease of a raised timeout, which every later leader knows
    /// now that it is committed.
    pub(super) fn on_timeout_raised(&mut self, state: &State, session: SessionId) {
        if let Some(client) = self.connections.current(session).cloned()
            && let Some(logged_ms) = state.session(session)
        {
            self.require_lease(&client, logged_ms.min(client.timeout_ms()));
        }
    }

    fn last_move(&self) -> Option<Zxid> {
        self.leading.as_ref()?.last_move
    }

    /// Records the session's new owner, and sends TURNED to the learner that owned it before. If
    /// the previous owner is unknown, all other learners get the packet.
    fn move_session(&mut self, now: Now, session: SessionId, to: Owner, out: &mut Vec<Output>) {
        let from = if let Some(leading) = &mut self.leading {
            let from = leading.tracker.owner(session);
            leading.tracker.set_owner(session, to);
            from
        } else {
            let has_observers = self.zab().is_some_and(|zab| zab.learners().next().is_some());
            self.connections.set_owner(session, has_observers.then_some(to))
        };
        let may_have_it = |link: &LinkId| {
            let learner = Owner::Learner(*link);
            learner != to && from.is_none_or(|from| from == learner)
        };
        for link in self.links_that_track_moves().into_iter().filter(may_have_it) {
            self.send_moved(now, link, session.to_bytes().into(), out);
        }
    }

    /// The links of the learners that understand TURNED, the notice that a session has moved.
    fn links_that_track_moves(&self) -> Vec<LinkId> {
        let learners = self.zab().into_iter().flat_map(Zab::learners);
        learners.filter(|it| it.capabilities.moved_sessions).map(|it| it.link).collect()
    }

    /// Leader: sends a learner all sessions that were resumed on other servers in this role.
    pub(super) fn send_all_moved(&mut self, now: Now, link: LinkId, out: &mut Vec<Output>) {
        let Some(tracker) = self.tracker() else { return };
        let sessions: Vec<_> = tracker.moved_from(Owner::Learner(link)).collect();
        let per_packet = self.shared.settings.limits.max_buffer / size_of::<SessionId>();
        for sessions in sessions.chunks(per_packet.max(1)) {
            let mut data = Vec::new();
            sessions.iter().for_each(|session| session.encode(&mut data));
            self.send_moved(now, link, data.into(), out);
        }
    }

    fn send_moved(&mut self, now: Now, link: LinkId, sessions: Bytes, out: &mut Vec<Output>) {
        let packet = Packet::with(PacketKind::Turned, Zxid::ZERO, sessions);
        self.zab_input(now, ToLearner(link, packet), out);
    }

    /// Handles a TURNED packet, which lists the `sessions` that have moved away from this learner.
    pub(super) fn on_sessions_moved(&mut self, now: Now, sessions: &Bytes, out: &mut Vec<Output>) {
        decode_turned(sessions).for_each(|session| self.on_session_left(session));
        for link in self.links_that_track_moves() {
            self.send_moved(now, link, sessions.clone(), out);
        }
    }

    /// Handles a session's move to another server. Its connection here may only read from now on.
    pub(super) fn on_session_left(&mut self, session: SessionId) {
        self.session_ends.reconnected(session);
        self.connections.mark_stale(session);
        if self.config.audit.is_none() {
            return self.abandon_in_flight(session);
        }
        // The requests stay queued, so that a write that the leader has accepted is still audited.
        self.in_flight.of(session).for_each(|request| self.connections.close(&request.client));
    }

    /// Leader: refuses a write from a learner that does not own the session.
    pub(super) fn refuse_as_moved(
        &mut self,
        now: Now,
        link: LinkId,
        session: SessionId,
        cxid: i32,
        out: &mut Vec<Output>,
    ) {
        // A learner ignores the refusal unless it knows of the move. No move was logged if the
        // owner got the session by being the first to write after a leader change.
        let learner = self.zab().and_then(|zab| zab.learner(link));
        if self.leader_reports_moves && learner.is_some_and(|it| it.capabilities.moved_sessions) {
            self.send_moved(now, link, session.to_bytes().into(), out);
        }
        self.propose_error(now, session, cxid, ErrorCode::SessionMoved, out);
    }

    /// Whether a `SessionMoved` error that is applied now cannot belong to any request that the
    /// session has in flight here. The refusal of such a request follows a move record or TURNED,
    /// either of which makes its connection stale.
    pub(super) fn is_proven_owner(&self, session: SessionId) -> bool {
        let may_write =
            |client| self.connections.is_current(client) && !self.connections.is_stale(client);
        self.leader_reports_moves && self.in_flight.of(session).all(|it| may_write(&it.client))
    }

    /// Observer master: returns true if the request must not reach the leader. This applies to a
    /// write that an observer forwards after the session has moved away from that observer.
    pub(super) fn drops_late_write(
        &mut self,
        now: Now,
        request: &Forwarded,
        out: &mut Vec<Output>,
    ) -> bool {
        let (link, session) = (request.link, request.session);
        let Some(owner) = self.connections.owner(session) else { return false };
        // Every sync must be answered, and a leader accepts a closeSession from any server.
        let exempt = [OpCode::Sync.code(), OpCode::CloseSession.code()].contains(&request.op);
        if exempt || owner == Owner::Learner(link) {
            return false;
        }
        // If the link is closed, its observer no longer waits for a transaction.
        let learner = self.zab().and_then(|zab| zab.learner(link));
        if learner.is_none_or(|it| it.capabilities.moved_sessions) {
            self.send_moved(now, link, session.to_bytes().into(), out);
            return true;
        }
        // An Apache ZooKeeper observer stalls unless each of its writes gets a transaction. That
        // transaction must not answer a request of the session's current connection.
        match owner {
            Owner::Local => self.disconnect_session(session),
            Owner::Learner(link) => self.send_moved(now, link, session.to_bytes().into(), out),
        }
        false
    }
}

// Step 3: the barrier, a sync that makes the new connection wait for the session's earlier writes.
impl Replica {
    /// Serves an existing session on a new connection. The handshake is answered at once.
    pub(super) fn resume_session(
        &mut self,
        now: Now,
        client: &Arc<Client>,
        session: SessionId,
        timeout_ms: i32,
        out: &mut Vec<Output>,
    ) {
        // A local session writes only through this server, so `in_flight` has all its open writes.
        let may_have_writes =
            !self.local_sessions.contains(session) || self.in_flight.contains(session);
        let needs_barrier = may_have_writes && self.serving.service() == Service::Full;
        client.set_awaits_barrier(needs_barrier);
        self.establish(now, client, session, timeout_ms);
        if client.session() != session {
            return;
        }
        // A future leader may know only the timeout that is logged so far, so the lease must use
        // that timeout if it is shorter.
        let logged_ms = self.shared.state.read().session(session);
        if let Some(logged_ms) = logged_ms.filter(|ms| *ms < timeout_ms) {
            self.require_lease(client, logged_ms);
        }
        if needs_barrier {
            self.send_barrier(now, client, out);
        }
    }

    pub(super) fn send_barrier(&mut self, now: Now, client: &Client, out: &mut Vec<Output>) {
        self.submit_sync(now, client, SERVER_CXID, &SYNC_ROOT, Some(client.id), out);
    }

    /// Prepares the connections kept through a leader change. Unanswered barriers (internal syncs)
    /// are sent again. On a learner, every other connection needs a barrier before its next write
    /// or sync, because the leader reports all missed session moves before it answers a barrier.
    pub(super) fn renew_barriers(&mut self, now: Now, out: &mut Vec<Output>) {
        let clients: Vec<_> = self.connections.sessions().map(|(_, it)| it.clone()).collect();
        for client in clients {
            if client.awaits_barrier() {
                self.send_barrier(now, &client, out);
            } else if !self.is_leader() {
                self.connections.require_barrier(&client);
            }
        }
    }

    /// Lets a resumed connection continue, now that the session's earlier writes are applied.
    pub(super) fn release_connection(&mut self, session: SessionId, connection: WatcherId) {
        if let Some(client) =
            self.connections.current(session).filter(|it| it.id == connection).cloned()
        {
            client.set_awaits_barrier(false);
            self.connections.wake(&client);
            // Requests that are still queued belong to an earlier connection, and were lost.
            self.abandon_in_flight(session);
        }
    }
}
