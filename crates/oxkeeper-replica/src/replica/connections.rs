//! Owns this server's client connections, and its knowledge of sessions that have moved.
//!
//! # Invariant
//!
//! **A session writes through one connection at a time.** Once a read, write or sync of a newer
//! connection has completed, on any server, no write of an older connection takes effect. A
//! transaction answers only the connection that sent its request. There are three exceptions:
//!
//! - The leader accepts a closeSession from any server.
//! - An Apache ZooKeeper server neither sends nor understands TURNED (see below). If it is the
//!   leader or the old server, a new transaction can answer a write of the old connection.
//! - An observer master forwards the late writes of an Apache ZooKeeper observer, which would
//!   otherwise stall. Such a write can take effect, so the newer connection is given up.
//!
//! Within one server, only the session's *current* connection may submit requests. Across servers,
//! the leader fails a write with `SessionMoved` unless it comes from the session's owner. That is
//! not enough, because a learner matches a transaction to a request only by session and xid, and
//! clients may restart their xids on each connection. Five mechanisms close the remaining gaps:
//!
//! - A write of the old connection may still be in flight, so the new connection first waits for a
//!   sync, the *barrier*. The handshake, pings and authentication do not wait.
//! - The old server could match a new transaction to an old request, so the leader first sends it a
//!   TURNED packet, which says that the session has moved.
//! - TURNED can be lost together with the leader, so the leader also logs a
//!   [move record](move_records). With `electionHoldTime=0` it logs none, because an election then
//!   closes all connections.
//! - The leader sees an observer master and its observers as one owner, so the master tracks the
//!   real owners and drops late writes.
//! - The reply to a REVALIDATE can outlive its connection, so [`Revalidation::Gone`] consumes it.
//!
//! [`super::moves`] sends the packets. Source: `docs/spec/client-protocol.md` 3.3.

mod move_records;

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use oxkeeper_proto::{SessionId, Zxid};
use oxkeeper_state::watch::WatcherId;
use oxkeeper_zab::LinkId;

use super::work::{Action, ClientWork, Resume};
use super::{MAX_IDLE_CAPACITY, Output, slow_readers};
use crate::Map;
use crate::client::Client;
use crate::client::fanout::Notification;
use crate::session::Owner;
use crate::shared::Shared;
use move_records::MoveRecords;

/// Up to this many watchers are woken before the client that made the change, which is the order
/// that applications are used to. More watchers would delay the reply, so they are woken after it.
const MAX_NOTIFIED_FIRST: usize = 32;

#[derive(Debug, Default)]
pub(super) struct Connections {
    /// The connections whose handshake has begun to run. A queued handshake is not listed yet.
    open: Map<WatcherId, Arc<Client>>,
    /// The current connection of each session that this server serves.
    current: Map<SessionId, Arc<Client>>,
    /// Learner: the unanswered REVALIDATE packets of each session, oldest first.
    revalidations: Map<SessionId, Vec<Revalidation>>,
    /// Learner: the connections kept through a leader change, with their queued requests. Each must
    /// complete a sync with the new leader (its *barrier*) before those requests run.
    before_barrier: Map<WatcherId, Vec<ClientWork>>,
    moves: Moves,
    /// The connections to wake at the end of the batch.
    woken: Vec<Arc<Client>>,
    /// The connections to wake at the end of the batch because they have watch notifications.
    notified: Vec<Arc<Client>>,
}

/// The session moves that this server has seen during its current role.
#[derive(Debug, Default)]
struct Moves {
    /// Learner: the open connections whose sessions have moved to another server.
    stale: BTreeSet<WatcherId>,
    /// Observer master: the server that owns each session that was resumed through this master.
    owners: Map<SessionId, Owner>,
    records: MoveRecords,
}

/// The recipient of the leader's reply to a REVALIDATE packet.
#[derive(Debug)]
pub(super) enum Revalidation {
    /// A client of this server, with its negotiated session timeout.
    Client { client: Arc<Client>, timeout_ms: i32 },
    /// An observer that this follower serves.
    Observer(LinkId),
    /// A connection that has ended. The leader's reply is discarded, and must not resume a later
    /// connection. The later connection's own REVALIDATE would still be in flight, and could take
    /// the session back after the client has moved to another server.
    Gone,
}

/// The result of [`Connections::check_barrier`].
pub(super) enum Barrier {
    /// The request may go on.
    Passed(ClientWork),
    /// The request was queued. The caller must send a sync (the barrier) for this connection.
    Needed(Arc<Client>),
    /// The request was queued behind the connection's barrier, a sync that is already in flight.
    Pending,
}

// Connections and their sessions.
impl Connections {
    pub fn add(&mut self, client: &Arc<Client>) {
        self.open.insert(client.id, client.clone());
    }

    pub fn contains(&self, client: &Client) -> bool {
        self.open.contains_key(&client.id)
    }

    pub fn by_id(&self, id: WatcherId) -> Option<&Arc<Client>> {
        self.open.get(&id)
    }

    pub fn iter(&self) -> impl ExactSizeIterator<Item = &Arc<Client>> {
        self.open.values()
    }

    /// The sessions that this server serves, with their current connections.
    pub fn sessions(&self) -> impl ExactSizeIterator<Item = (SessionId, &Arc<Client>)> {
        self.current.iter().map(|(session, client)| (*session, client))
    }

    pub fn current(&self, session: SessionId) -> Option<&Arc<Client>> {
        self.current.get(&session)
    }

    pub fn is_current(&self, client: &Client) -> bool {
        self.current(client.session()).is_some_and(|current| current.id == client.id)
    }

    pub fn set_current(&mut self, client: &Arc<Client>) {
        self.current.insert(client.session(), client.clone());
    }

    /// Removes the session's current connection, which can then submit no more requests.
    pub fn take_current(&mut self, session: SessionId) -> Option<Arc<Client>> {
        self.current.remove(&session)
    }

    /// Forgets a closed connection. Returns true if it was its session's current connection.
    pub fn remove(&mut self, client: &Client) -> bool {
        self.open.remove(&client.id);
        self.moves.stale.remove(&client.id);
        let session = client.revalidates.load(Ordering::Relaxed);
        for waiting in self.revalidations.get_mut(&session).into_iter().flatten() {
            if matches!(waiting, Revalidation::Client { client: it, .. } if it.id == client.id) {
                *waiting = Revalidation::Gone;
            }
        }
        self.is_current(client) && self.take_current(client.session()).is_some()
    }

    /// Closes a connection once its queued output is written.
    pub fn close(&mut self, client: &Arc<Client>) {
        client.close();
        self.wake(client);
    }

    /// Closes the current connection of a session that has ended.
    pub fn close_current(&mut self, session: SessionId) {
        if let Some(client) = self.take_current(session) {
            self.close(&client);
        }
    }

    /// Closes all connections, and forgets their requests and all moves.
    pub fn close_all(&mut self) {
        let Self { open, current, revalidations, before_barrier, moves, woken: _, notified: _ } =
            self;
        current.clear();
        revalidations.clear();
        before_barrier.clear();
        *moves = Moves::default();
        std::mem::take(open).values().for_each(|client| self.close(client));
    }
}

// Resumed and moved sessions.
impl Connections {
    /// Records that a REVALIDATE is about to be sent to the leader.
    pub fn begin_revalidation(&mut self, session: SessionId, recipient: Revalidation) {
        if let Revalidation::Client { client, .. } = &recipient {
            client.revalidates.store(session, Ordering::Relaxed);
        }
        self.revalidations.entry(session).or_default().push(recipient);
    }

    /// Removes the session's oldest pending REVALIDATE, which the leader's next reply answers.
    pub fn end_revalidation(&mut self, session: SessionId) -> Option<Revalidation> {
        let mut waiting = self.revalidations.remove(&session)?;
        let oldest = waiting.remove(0);
        if !waiting.is_empty() {
            self.revalidations.insert(session, waiting);
        }
        Some(oldest)
    }

    /// The sessions and timeouts of the clients that wait for the reply to a REVALIDATE.
    pub fn resuming_sessions(&self) -> impl Iterator<Item = (SessionId, i32)> {
        self.revalidations.iter().filter_map(|(session, waiting)| match waiting.last()? {
            Revalidation::Client { timeout_ms, .. } => Some((*session, *timeout_ms)),
            Revalidation::Observer(_) | Revalidation::Gone => None,
        })
    }

    /// Gives up all revalidations, and returns the handshakes of the clients that waited for one.
    pub fn take_handshakes(&mut self) -> impl Iterator<Item = ClientWork> + use<> {
        std::mem::take(&mut self.revalidations).into_iter().flat_map(|(session, waiting)| {
            waiting.into_iter().filter_map(move |recipient| match recipient {
                Revalidation::Client { client, timeout_ms } => {
                    let resume = Resume { session, timeout_ms, has_valid_password: true };
                    Some(ClientWork { client, action: Action::ResumeSession(resume) })
                }
                Revalidation::Observer(_) | Revalidation::Gone => None,
            })
        })
    }

    /// Makes the connection's next write or sync wait for a sync with the leader (a barrier).
    pub fn require_barrier(&mut self, client: &Client) {
        self.before_barrier.insert(client.id, Vec::new());
    }

    /// Queues the request if its connection must first sync with the new leader (the barrier).
    pub fn check_barrier(&mut self, work: ClientWork) -> Barrier {
        let Some(waiting) = self.before_barrier.get_mut(&work.client.id) else {
            return Barrier::Passed(work);
        };
        if waiting.is_empty() && matches!(work.action, Action::Disconnect) {
            self.before_barrier.remove(&work.client.id);
            return Barrier::Passed(work);
        }
        let first = waiting.is_empty().then(|| work.client.clone());
        waiting.push(work);
        first.map_or(Barrier::Pending, Barrier::Needed)
    }

    /// Records that the connection's barrier is done, and returns the requests that waited for it.
    pub fn pass_barrier(&mut self, connection: WatcherId) -> Vec<ClientWork> {
        self.before_barrier.remove(&connection).unwrap_or_default()
    }

    /// Cancels all required barrier syncs, and returns the requests that waited for them.
    pub fn take_work_before_barriers(&mut self) -> impl Iterator<Item = ClientWork> + use<> {
        std::mem::take(&mut self.before_barrier).into_values().flatten()
    }

    /// Records that the session has moved to another server. Its connection here may only read.
    pub fn mark_stale(&mut self, session: SessionId) {
        self.moves.stale.extend(self.current.get(&session).map(|client| client.id));
    }

    /// Whether the connection's session has moved to another server.
    pub fn is_stale(&self, client: &Client) -> bool {
        self.moves.stale.contains(&client.id)
    }

    /// Observer master: the server that owns `session`, if it was resumed through this master.
    pub fn owner(&self, session: SessionId) -> Option<Owner> {
        self.moves.owners.get(&session).copied()
    }

    /// Observer master: sets or forgets the owner of a session, and returns the previous one.
    pub fn set_owner(&mut self, session: SessionId, owner: Option<Owner>) -> Option<Owner> {
        match owner {
            Some(owner) => self.moves.owners.insert(session, owner),
            None => self.moves.owners.remove(&session),
        }
    }

    pub fn move_records(&mut self) -> &mut MoveRecords {
        &mut self.moves.records
    }

    /// Forgets all moves, because the role ends and the next leader does not know the owners.
    /// Returns the sessions that the caller must disconnect: sessions that have moved away, and
    /// sessions whose move to this server may be missing from the next leader's history.
    pub fn forget_moves(&mut self, last_applied: Zxid) -> Vec<SessionId> {
        let Moves { stale, records, owners: _ } = std::mem::take(&mut self.moves);
        let stale = stale.iter().filter_map(|connection| self.open.get(connection));
        let moved = stale.filter(|client| self.is_current(client)).map(|client| client.session());
        records.unconfirmed(last_applied).chain(moved).collect()
    }
}

// Waking the connections' tasks.
impl Connections {
    /// Wakes a connection at the end of the batch.
    pub fn wake(&mut self, client: &Arc<Client>) {
        queue_wake(&mut self.woken, client);
    }

    /// Wakes a connection that has a new reply, and enforces the limit on unread output.
    pub fn wake_for_reply(&mut self, shared: &Shared, client: &Arc<Client>) {
        self.wake(client);
        slow_readers::disconnect_slowest(shared, &self.open).iter().for_each(|it| self.wake(it));
    }

    /// If many watchers must be woken, wakes `client` first, so that the reply to its write is not
    /// delayed. This applies even if `client` is already queued as a watcher.
    pub fn wake_before_watchers(&mut self, client: &Arc<Client>) {
        if MAX_NOTIFIED_FIRST < self.notified.len() {
            self.woken.push(client.clone());
        }
    }

    /// Wakes the connections whose reads have waited for the end of another session.
    pub fn wake_deferred(&mut self) {
        for client in self.open.values().filter(|client| client.has_deferred_requests()) {
            queue_wake(&mut self.woken, client);
        }
    }

    /// Queues a watch notification.
    pub fn notify(&mut self, shared: &Shared, to: WatcherId, notification: &mut Notification<'_>) {
        if let Some(client) = self.open.get(&to)
            && client.deliver(shared, notification)
        {
            self.notified.push(client.clone());
        }
    }

    /// Enforces the limit on unread output after new notifications.
    pub fn limit_unread(&mut self, shared: &Shared) {
        for slow in slow_readers::disconnect_slowest(shared, &self.open) {
            queue_wake(&mut self.notified, &slow);
        }
    }

    /// Appends the outputs that wake the connections of this batch.
    pub fn flush_wakes(&mut self, out: &mut Vec<Output>) {
        if self.notified.len() <= MAX_NOTIFIED_FIRST {
            out.extend(self.notified.drain(..).map(Output::Wake));
        }
        out.extend(self.woken.drain(..).map(Output::Wake));
        out.extend(self.notified.drain(..).map(Output::Notify));
        self.woken.shrink_to(MAX_IDLE_CAPACITY);
        self.notified.shrink_to(MAX_IDLE_CAPACITY);
    }
}

fn queue_wake(queue: &mut Vec<Arc<Client>>, client: &Arc<Client>) {
    if client.needs_wake() {
        queue.push(client.clone());
    }
}
