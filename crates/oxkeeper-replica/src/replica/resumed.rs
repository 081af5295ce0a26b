//! Keeps the writes of a session's earlier connections apart from those of its current one.
//!
//! A learner recognizes the result of a write only by session and xid, and clients may restart
//! their xids on each connection. Before a learner forwards the first request of a resumed
//! session, it therefore sends a sync of its own, the *barrier*. When that is done, every write
//! that the leader accepted from an earlier connection has been applied here. A write that reaches
//! the leader later fails with `SessionMoved`, which closes a connection and never answers it.
//! Source: `docs/spec/client-protocol.md` 3.3.

use std::sync::Arc;

use bytes::Bytes;
use oxkeeper_proto::SessionId;
use oxkeeper_state::watch::WatcherId;

use super::work::Work;
use super::{Input, Now, Output, Replica};
use crate::client::Client;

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

    /// Puts a barrier before the next request of each connection that this learner has kept through
    /// a leadership transfer. The new leader reports moved sessions before it answers a barrier.
    pub(super) fn require_barriers(&mut self) {
        self.resumed.extend(self.sessions.values().map(|client| (client.id, Vec::new())));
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
}
