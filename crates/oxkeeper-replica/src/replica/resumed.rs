//! Keeps the writes of a session's earlier connections apart from those of its current one.
//!
//! A learner recognizes the result of a write only by session and xid, and clients may restart
//! their xids on each connection. Before a learner forwards the first request of a resumed
//! session, it therefore sends a sync of its own, the *barrier*. When that is done, every write
//! that the leader accepted from an earlier connection has been applied here. A write that reaches
//! the leader later fails with `SessionMoved`, which closes a connection and never answers it.
//! Source: `docs/spec/client-protocol.md` 3.3.

use std::collections::BTreeSet;
use std::sync::Arc;

use bytes::Bytes;
use oxkeeper_proto::quorum::{Packet, PacketKind, Request};
use oxkeeper_proto::{Encode, OpCode, SessionId, Zxid};
use oxkeeper_state::watch::WatcherId;
use oxkeeper_zab::LinkId;

use super::work::Work;
use super::{Input, Mode, Now, Output, Replica};
use crate::Map;
use crate::client::Client;
use crate::session::Owner;

/// The record of a sync request for the path `/`.
pub(super) const SYNC_ROOT: Bytes = Bytes::from_static(b"\0\0\0\x01/");

impl Replica {
    /// Serves a session that the leader has revalidated on a new connection of this learner.
    pub(super) fn resume_at_learner(
        &mut self,
        now: Now,
        client: &Arc<Client>,
        session: SessionId,
        timeout_ms: i32,
    ) {
        self.establish(now, client, session, timeout_ms);
        if self.clients.contains_key(&client.id) {
            self.resumed.insert(client.id, Vec::new());
        }
    }

    /// Keeps the work of a connection that has not passed its barrier, and returns any other work.
    /// The first request starts the barrier, so a connection that only reads never needs one.
    pub(super) fn wait_for_barrier(
        &mut self,
        now: Now,
        work: Work,
        out: &mut Vec<Output>,
    ) -> Option<Work> {
        let Some(client) = work.client().filter(|_| !self.resumed.is_empty()) else {
            return Some(work);
        };
        let Some(waiting) = self.resumed.get_mut(&client.id) else { return Some(work) };
        if !waiting.is_empty() {
            waiting.push(work);
            return None;
        }
        if matches!(work, Work::Input(Input::Disconnected(_))) {
            self.resumed.remove(&client.id);
            return Some(work);
        }
        let client = client.clone();
        waiting.push(work);
        self.submit_sync(now, &client, 0, &SYNC_ROOT, Some(client.id), out);
        None
    }

    /// Submits the requests that a resumed connection has sent while its barrier was pending.
    pub(super) fn on_barrier_passed(
        &mut self,
        now: Now,
        session: SessionId,
        connection: WatcherId,
        out: &mut Vec<Output>,
    ) {
        let waiting = self.resumed.remove(&connection).expect("a barrier is passed once");
        if self.sessions.get(&session).is_some_and(|current| current.id == connection) {
            // Any request still queued is one of an earlier connection that the leader never got.
            self.abandon_in_flight(session);
        }
        for work in waiting {
            self.admit(now, work, out);
        }
    }

    /// Records where a session is served that was resumed at this follower or at one of its
    /// observers.
    pub(super) fn note_resumed_at(&mut self, session: SessionId, owner: Owner) {
        if self.zab().is_some_and(|zab| zab.learners().next().is_some()) {
            self.observed.owners.insert(session, owner);
        } else {
            self.observed.forget(session);
        }
    }

    /// Inspects a packet that an observer sent to this follower. Returns false if it must be
    /// dropped, because it is a write of a session that has left that observer.
    pub(super) fn admits_observer_packet(
        &mut self,
        now: Now,
        link: LinkId,
        packet: &Packet,
        out: &mut Vec<Output>,
    ) -> bool {
        // Only Oxkeeper puts data into the ACK of UPTODATE.
        if packet.known_kind() == Some(PacketKind::Ack)
            && packet.data.as_ref().is_some_and(|data| !data.is_empty())
            && let Mode::Ensemble(zab) = &self.mode
        {
            let links = &mut self.observed.oxkeeper_links;
            links.retain(|known| zab.learners().any(|learner| learner.link == *known));
            links.insert(link);
        }
        let Some((session, owner)) = self.observed.moved_session(link, packet) else { return true };
        if self.observed.oxkeeper_links.contains(&link) {
            self.close_connection_at(now, Owner::Learner(link), session, out);
            return false;
        }
        // An Apache ZooKeeper observer stalls unless each of its writes gets a transaction. That
        // transaction must not answer a request of the session's current connection.
        self.close_connection_at(now, owner, session, out);
        true
    }

    /// Closes the connection that serves a session at this server or at one of its observers.
    fn close_connection_at(
        &mut self,
        now: Now,
        server: Owner,
        session: SessionId,
        out: &mut Vec<Output>,
    ) {
        match server {
            Owner::Local => self.let_go(session),
            Owner::Learner(link) => {
                let turned = Packet::with(PacketKind::Turned, Zxid::ZERO, session.to_bytes());
                self.zab_input(now, oxkeeper_zab::Input::ToLearner(link, turned), out);
            }
        }
    }
}

/// Where the sessions are served that were resumed through an observer master. The leader cannot
/// tell the master and its observers apart, because they share one link, so the master detects the
/// late writes of their earlier connections itself.
#[derive(Debug, Default)]
pub(super) struct ObservedSessions {
    owners: Map<SessionId, Owner>,
    /// The links of the observers that are Oxkeeper servers and understand TURNED.
    oxkeeper_links: BTreeSet<LinkId>,
}

impl ObservedSessions {
    /// Forgets where a session is served.
    pub fn forget(&mut self, session: SessionId) {
        self.owners.remove(&session);
    }

    /// If the packet is a write of a session that is served elsewhere, returns session and owner.
    fn moved_session(&self, link: LinkId, packet: &Packet) -> Option<(SessionId, Owner)> {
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
