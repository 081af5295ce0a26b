//! Handles handshakes and disconnects, and the life of local sessions.
//!
//! Source: `docs/spec/client-protocol.md` 2 and 17.2.

use std::sync::Arc;

use oxkeeper_proto::extensions::PROBE_SESSION;
use oxkeeper_proto::quorum::Request;
use oxkeeper_proto::{Encode, OpCode, SessionId};

use super::in_flight::{InFlight, InFlightKind};
use super::proposals::Requester;
use super::protocol::request_packet;
use super::work::Resume;
use super::{NewSessions, Now, Output, Replica};
use crate::client::Client;
use crate::observe::ended::Reason;
use crate::session::{Due, Owner};
use crate::shared::Service;

/// Ids that are never given to a session. In a handshake, 0 asks for a new session.
const RESERVED_SESSIONS: [SessionId; 2] = [0, PROBE_SESSION];

impl Replica {
    /// Handles a handshake that asks for a new session.
    pub(super) fn create_session(
        &mut self,
        now: Now,
        client: Arc<Client>,
        timeout_ms: i32,
        out: &mut Vec<Output>,
    ) {
        let is_global = !self.makes_local_sessions();
        if !self.accepts_handshake(now, is_global, timeout_ms) {
            return self.connections.close(&client);
        }
        let session = self.new_session_id();
        if !self.admits_session(now, &client, session) {
            return self.connections.close(&client);
        }
        self.connections.add(&client);
        if is_global {
            let kind = InFlightKind::Connect { timeout_ms };
            self.in_flight.push(session, InFlight { xid: 0, client, kind });
            self.make_global(now, session, timeout_ms, out);
        } else {
            self.local_sessions.insert(session, timeout_ms, Some(Owner::Local), now.mono_ms);
            self.establish(now, &client, session, timeout_ms);
        }
    }

    /// Handles a handshake that asks for an existing session.
    pub(super) fn on_resume(
        &mut self,
        now: Now,
        client: Arc<Client>,
        resume: Resume,
        out: &mut Vec<Output>,
    ) {
        if self.drops_banned_handshake(&client, &resume) {
            return self.connections.close(&client);
        }
        let Resume { session, timeout_ms, has_valid_password } = resume;
        let state = self.shared.state.read();
        let (is_global, is_ending) = (state.session(session).is_some(), state.is_ending(session));
        drop(state);
        // A client that has stopped waiting may have resumed its session at another server since.
        let is_abandoned = client.is_closing() && !self.local_sessions.contains(session);
        if is_abandoned || !self.accepts_handshake(now, is_global, timeout_ms) {
            if self.serving.service() == Service::Full && has_valid_password {
                // The client is alive and may know no other server, so its session must not expire.
                if self.is_leader() {
                    self.touch(session, None, now.mono_ms);
                } else {
                    self.touches.insert(session, timeout_ms);
                }
            }
            return self.connections.close(&client);
        }
        self.connections.add(&client);
        // Apache ZooKeeper also closes the old connection before it checks the password.
        self.disconnect_session(session);
        if is_ending || session == PROBE_SESSION || !has_valid_password {
            self.refuse(&client);
        } else if self.local_sessions.touch(session, Some(timeout_ms), now.mono_ms) {
            self.resume_session(now, &client, session, timeout_ms, out);
        } else if self.serving.is_read_only() {
            self.refuse(&client);
        } else if self.is_leader() {
            self.resume_at_leader(now, client, resume, out);
        } else {
            self.resume_at_learner(now, client, resume, out);
        }
    }

    /// Whether a session can be served now. A global session needs contact with a quorum.
    fn accepts_handshake(&self, now: Now, is_global: bool, timeout_ms: i32) -> bool {
        match self.serving.service() {
            Service::None => false,
            Service::ReadOnly => !is_global,
            Service::Full => !(is_global && self.is_out_of_contact(now, timeout_ms)),
        }
    }

    pub(super) fn makes_local_sessions(&self) -> bool {
        self.config.ensemble.new_sessions != NewSessions::Global
    }

    /// Makes a local session global, so that it can create ephemerals. Returns false if
    /// `localSessionsUpgradingEnabled` is off.
    pub(super) fn upgrade_session(
        &mut self,
        now: Now,
        client: &Client,
        out: &mut Vec<Output>,
    ) -> bool {
        if self.config.ensemble.new_sessions == NewSessions::Local {
            return false;
        }
        self.local_sessions.remove(client.session());
        self.require_lease(client, client.timeout_ms());
        self.make_global(now, client.session(), client.timeout_ms(), out);
        true
    }

    /// Proposes or forwards the createSession that makes a session known to the whole ensemble.
    fn make_global(
        &mut self,
        now: Now,
        session: SessionId,
        timeout_ms: i32,
        out: &mut Vec<Output>,
    ) {
        let (op, body) = (OpCode::CreateSession.code(), timeout_ms.to_bytes());
        if let Some(leading) = &mut self.leading {
            leading.tracker.insert(session, timeout_ms, Some(Owner::Local), now.mono_ms);
            let from = Requester { session, ..Requester::SERVER };
            let created = self.propose(now, from, op, &body, out);
            assert!(created.is_ok(), "the server's own createSession always prepares");
        } else {
            let packet = request_packet(Request { session, cxid: 0, op, body: &body }, None);
            self.zab_input(now, oxkeeper_zab::Input::Forward(packet), out);
        }
    }

    fn new_session_id(&mut self) -> SessionId {
        loop {
            let id = self.next_session;
            self.next_session = self.next_session.wrapping_add(1);
            if !RESERVED_SESSIONS.contains(&id) {
                return id;
            }
        }
    }

    /// Answers a handshake with success, and makes the connection the session's current one.
    pub(super) fn establish(
        &mut self,
        now: Now,
        client: &Arc<Client>,
        session: SessionId,
        timeout_ms: i32,
    ) {
        // If the client has disconnected while its session was being created, the session expires.
        if !self.connections.contains(client) {
            return;
        }
        let is_global = !self.local_sessions.contains(session);
        if is_global && self.lease_has_ended(now, timeout_ms) || self.bans.contains_key(&session) {
            return self.connections.close(client);
        }
        let read_only = self.serving.is_read_only();
        client.establish(&self.shared, session, timeout_ms, read_only, now.mono_ms);
        // A connection that has just ended ignores `establish`, so its timeout is still zero. Do
        // not make it the session's connection, or that zero would be reported to the leader.
        if client.session() == session {
            self.connections.set_current(client);
            self.session_ends.reconnected(session);
            if is_global {
                self.require_lease(client, timeout_ms);
            }
        }
        self.connections.wake(client);
    }

    /// Answers a handshake by reporting that the session has expired.
    pub(super) fn refuse(&mut self, client: &Arc<Client>) {
        client.refuse(self.serving.is_read_only());
        self.connections.wake(client);
    }

    /// Tells the client that its session has expired, if the session's close is committed.
    /// Otherwise only closes the connection, and the client retries. An uncommitted close may be
    /// lost in a leader change, and a client that had started a new session would then find its own
    /// old lock.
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
        if may_survive { self.connections.close(client) } else { self.refuse(client) }
    }

    pub(super) fn on_disconnected(&mut self, client: &Client) {
        if self.connections.remove(client) {
            self.save_last_heartbeat(client);
        }
    }

    /// Closes the session's current connection on this server, if any. The session lives on.
    pub(super) fn disconnect_session(&mut self, session: SessionId) {
        if let Some(client) = self.connections.take_current(session) {
            self.save_last_heartbeat(&client);
            self.connections.close(&client);
        }
    }

    /// Saves the last heartbeat of a connection that no longer serves its session. Expiry checks
    /// and reports to the leader can no longer read the heartbeat from the connection.
    fn save_last_heartbeat(&mut self, client: &Client) {
        if let Some(former) = &mut self.former_leading {
            former.tracker.touch(client.session(), None, client.heard_ms());
        }
        if self.local_sessions.contains(client.session()) {
            self.local_sessions.touch(client.session(), None, client.heard_ms());
        } else if self.is_leader() {
            self.touch(client.session(), None, client.heard_ms());
        } else if self.touches.is_active(client) {
            self.touches.insert(client.session(), client.timeout_ms());
        }
    }

    /// Leader: records a heartbeat of a global session. Returns whether the session is alive.
    pub(super) fn touch(
        &mut self,
        session: SessionId,
        timeout_ms: Option<i32>,
        at_ms: u64,
    ) -> bool {
        self.leading.as_mut().is_some_and(|it| it.tracker.touch(session, timeout_ms, at_ms))
    }

    /// Ends a local session at its client's request, unless the session has a newer connection.
    pub(super) fn end_local_session(&mut self, now: Now, session: SessionId, client: &Client) {
        if self.connections.current(session).is_none_or(|current| current.id == client.id) {
            if self.local_sessions.contains(session) {
                self.record_ended_local_session(now, session, Reason::Closed);
            }
            self.local_sessions.remove(session);
            self.connections.take_current(session);
        }
    }

    pub(super) fn expire_local_sessions(&mut self, now: Now) {
        let heard = |due: Due| self.connections.current(due.session).map(|it| it.heard_ms());
        let budget = self.shared.settings.maintenance.expiry_checks;
        let expired = self.local_sessions.expired(now.mono_ms, budget, heard, |_| 0);
        self.record_expiries(now, expired.len());
        for session in expired {
            tracing::info!(
                session = format_args!("{session:#x}"),
                "A local session expired, because its client sent nothing within the session \
                 timeout"
            );
            self.record_ended_local_session(now, session, Reason::Expired);
            self.local_sessions.remove(session);
            self.connections.close_current(session);
        }
    }
}
