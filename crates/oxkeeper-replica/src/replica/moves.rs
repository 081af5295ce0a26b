//! Tells a learner that a session has moved away from it, and acts on that news.
//!
//! The connection that a session has left may stay open. A write on it fails, but the learner would
//! answer it with any transaction of the new connection that has the same xid. So the leader, or
//! the observer master, sends TURNED to the previous server before any such transaction. The old
//! connection can still read, and is closed when it writes.
//! Source: `docs/spec/client-protocol.md` 3.3.

use std::collections::BTreeSet;

use bytes::Bytes;
use oxkeeper_proto::quorum::{Packet, PacketKind, Request, decode_turned};
use oxkeeper_proto::{Encode, OpCode, SessionId, Zxid};
use oxkeeper_state::watch::WatcherId;
use oxkeeper_zab::LinkId;

use super::move_records::MoveRecords;
use super::{Now, Output, Replica};
use crate::Map;
use crate::session::Owner;

/// What a server knows about moved sessions during one role.
#[derive(Debug, Default)]
pub(super) struct Moves {
    /// Learner: its open connections whose sessions have moved to another server.
    pub left: BTreeSet<WatcherId>,
    /// Observer master: where the sessions are served that were resumed through it. The leader
    /// cannot tell a master and its observers apart, because they share one link.
    pub owners: Map<SessionId, Owner>,
    /// The moves that the leader has logged.
    pub records: MoveRecords,
}

impl Moves {
    /// If an observer's packet is a write of a session that is served elsewhere, returns the
    /// session and its owner.
    fn late_write(&self, link: LinkId, packet: &Packet) -> Option<(SessionId, Owner)> {
        if self.owners.is_empty() || packet.known_kind() != Some(PacketKind::Request) {
            return None;
        }
        let Request { session, op, .. } = Request::decode(packet.data.as_deref()?).ok()?;
        let owner = *self.owners.get(&session)?;
        // Every sync must be answered, and a leader accepts a closeSession from any server.
        let exempt = [OpCode::Sync.code(), OpCode::CloseSession.code()].contains(&op);
        (!exempt && owner != Owner::Learner(link)).then_some((session, owner))
    }
}

impl Replica {
    /// Records that a session was resumed at this server or at one of its learners, and tells the
    /// learner that served it before. If that one is unknown, it notifies all other learners.
    pub(super) fn move_session(
        &mut self,
        now: Now,
        session: SessionId,
        to: Owner,
        out: &mut Vec<Output>,
    ) {
        let from = if self.leading() {
            let from = self.tracker.owner(session);
            self.tracker.set_owner(session, to);
            from
        } else if self.zab().is_some_and(|zab| zab.learners().next().is_some()) {
            self.moves.owners.insert(session, to)
        } else {
            self.moves.owners.remove(&session)
        };
        let may_have_it = |link: &LinkId| {
            let learner = Owner::Learner(*link);
            learner != to && from.is_none_or(|from| from == learner)
        };
        for link in self.links_that_track_moves().into_iter().filter(may_have_it) {
            self.send_turned(now, link, session.to_bytes().into(), out);
        }
    }

    /// Records the move at an observer master before it sends REVALIDATE. From that packet on the
    /// leader accepts every write of the session from this link, so a late write of an earlier
    /// connection, here or at one of the observers, must not follow it.
    pub(super) fn begin_move(
        &mut self,
        now: Now,
        session: SessionId,
        to: Owner,
        out: &mut Vec<Output>,
    ) {
        // An attempt to resume a local session of another server fails, and leaves it where it is.
        if self.shared.state.read().session(session).is_some() {
            self.let_go(session);
            self.move_session(now, session, to, out);
        }
    }

    /// Tells a learner of this leader about all sessions that were resumed elsewhere in this role.
    pub(super) fn send_all_turned(&mut self, now: Now, link: LinkId, out: &mut Vec<Output>) {
        let sessions: Vec<_> = self.tracker.moved_from(Owner::Learner(link)).collect();
        let per_packet = self.shared.settings.limits.max_buffer / size_of::<SessionId>();
        for sessions in sessions.chunks(per_packet.max(1)) {
            let mut data = Vec::new();
            sessions.iter().for_each(|session| session.encode(&mut data));
            self.send_turned(now, link, data.into(), out);
        }
    }

    /// The links of the learners that understand TURNED.
    fn links_that_track_moves(&self) -> Vec<LinkId> {
        let learners = self.zab().into_iter().flat_map(|zab| zab.learners());
        learners.filter(|it| it.capabilities.moved_sessions).map(|it| it.link).collect()
    }

    fn send_turned(&mut self, now: Now, link: LinkId, sessions: Bytes, out: &mut Vec<Output>) {
        let packet = Packet::with(PacketKind::Turned, Zxid::ZERO, sessions);
        self.zab_input(now, oxkeeper_zab::Input::ToLearner(link, packet), out);
    }

    /// Handles the data of a TURNED packet: these sessions have moved away from this learner.
    pub(super) fn on_turned(&mut self, now: Now, sessions: &Bytes, out: &mut Vec<Output>) {
        decode_turned(sessions).for_each(|session| self.on_session_left(session));
        for link in self.links_that_track_moves() {
            self.send_turned(now, link, sessions.clone(), out);
        }
    }

    /// A session has moved away from this server. Its connection here may only read from now on.
    pub(super) fn on_session_left(&mut self, session: SessionId) {
        self.moves.left.extend(self.sessions.get(&session).map(|client| client.id));
        if self.config.audit.is_none() {
            return self.abandon_in_flight(session);
        }
        // A write that the leader took before the move must still reach the audit log.
        for request in self.in_flight.get(&session).into_iter().flatten() {
            request.client.close();
            Self::queue_wake(&mut self.woken, &request.client);
        }
    }

    /// Closes the connections whose sessions have moved away, and forgets all moves. Call it when a
    /// role ends and clients stay: the next leader does not know who owns a session.
    pub(super) fn close_left_connections(&mut self) {
        let Moves { left, records, .. } = std::mem::take(&mut self.moves);
        let last_applied = self.shared.state.read().last_zxid();
        // Without its move record, the session's earlier connection may look like the current one.
        records.unconfirmed(last_applied).for_each(|session| self.let_go(session));
        for connection in left {
            let session = self.clients.get(&connection).map(|client| client.session());
            let serves = |session: &SessionId| {
                self.sessions.get(session).is_some_and(|current| current.id == connection)
            };
            if let Some(session) = session.filter(serves) {
                self.let_go(session);
            }
        }
    }

    /// Inspects a learner's packet before the protocol gets it. Returns false if it must be
    /// dropped, because it is an observer's write for a session that has left that observer.
    pub(super) fn admits_learner_packet(
        &mut self,
        now: Now,
        link: LinkId,
        packet: &Packet,
        out: &mut Vec<Output>,
    ) -> bool {
        let Some((session, owner)) = self.moves.late_write(link, packet) else { return true };
        let learner = self.zab().and_then(|zab| zab.learner(link));
        if learner.is_some_and(|it| it.capabilities.moved_sessions) {
            self.send_turned(now, link, session.to_bytes().into(), out);
            return false;
        }
        // An Apache ZooKeeper observer stalls unless each of its writes gets a transaction. That
        // transaction must not answer a request of the session's current connection.
        match owner {
            Owner::Local => self.let_go(session),
            Owner::Learner(link) => self.send_turned(now, link, session.to_bytes().into(), out),
        }
        true
    }
}
