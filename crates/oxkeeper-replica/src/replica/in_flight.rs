//! The requests of each session that this server has submitted and not answered yet.
//!
//! Writes, syncs and refusals of a session share one queue and are answered from its front only.
//! A connection therefore gets its replies in request order, in whatever order the leader's
//! commits and SYNC packets arrive. Source: `docs/spec/client-protocol.md` 3.3.

use std::collections::VecDeque;
use std::sync::Arc;

use bytes::Bytes;
use oxkeeper_proto::txn::TxnHeader;
use oxkeeper_proto::{ErrorCode, OpCode, SessionId, Zxid};
use oxkeeper_state::watch::WatcherId;

use super::work::{Action, Answer, ClientRequest, ClientWork};
use crate::Map;
use crate::client::Client;

/// The body of a sync request for the path `/`.
pub(super) const SYNC_ROOT: Bytes = Bytes::from_static(b"\0\0\0\x01/");
/// Maximum number of empty request queues kept for reuse, to save allocations.
const MAX_SPARE_QUEUES: usize = 128;
/// A queue with a larger capacity is freed, not reused, so that a burst does not pin memory.
const MAX_SPARE_QUEUE_CAPACITY: usize = 16;

/// A request that waits for its transaction, for the leader's SYNC, or for earlier replies.
#[derive(Debug)]
pub(super) struct InFlight {
    pub xid: i32,
    pub client: Arc<Client>,
    pub kind: InFlightKind,
}

#[derive(Debug)]
pub(super) enum InFlightKind {
    /// A ConnectRequest for a new session.
    Connect { timeout_ms: i32 },
    /// A request that becomes a transaction.
    Write(Write),
    /// A sync. `number` is its position among all syncs of this server, which complete in order.
    Sync { number: u64 },
    /// A request whose answer is known without a transaction.
    Decided(Answer),
}

/// A write that waits for its transaction.
#[derive(Debug)]
pub(super) struct Write {
    pub awaits: Awaits,
    /// The error to report in place of any error in the transaction.
    pub error_override: Option<ErrorCode>,
    /// The request itself, kept for the audit log or to send it to the next leader.
    pub request: ClientRequest,
}

/// Restricts which transaction may answer a write, in addition to matching its session and xid.
#[derive(Clone, Copy, Debug)]
pub(super) enum Awaits {
    /// Any transaction with the write's session and xid. A learner does not know the zxid, and
    /// relies on the invariant of [`super::connections`]. A leader uses this variant for a
    /// closeSession whose session is already being closed in steps.
    Any,
    /// A transaction with at least this zxid. Earlier ones were proposed before the write.
    From(Zxid),
    /// No transaction: the write was not proposed, and waits for the next leader or a disconnect.
    Nothing,
}

/// A sync that is not done yet. Syncs of one server complete in the order of their submission.
#[derive(Debug)]
pub(super) struct PendingSync {
    pub session: SessionId,
    /// On a standalone server, the sync is done when this zxid is applied.
    pub after: Option<Zxid>,
    /// The connection whose requests wait for this internal sync. `None` if a client sent the sync.
    pub barrier_of: Option<WatcherId>,
}

impl InFlight {
    /// Whether the transaction answers this request. `header` must belong to the same session.
    fn is_answered_by(&self, header: &TxnHeader) -> bool {
        match &self.kind {
            // The session is new, so it has no other transactions.
            InFlightKind::Connect { .. } => true,
            InFlightKind::Write(write) => {
                // The xid alone is ambiguous, so compare the kind too. A client may use xid 0,
                // which servers also use to expire a session or to make a local session global.
                let opens = header.kind == OpCode::CreateSession.code();
                let closes = header.kind == OpCode::CloseSession.code();
                let failed = header.kind == OpCode::Error.code();
                let kind_fits = !opens && (closes == write.request.closes_session() || failed);
                let zxid_fits = match write.awaits {
                    Awaits::Any => true,
                    Awaits::From(zxid) => zxid.0 <= header.zxid,
                    Awaits::Nothing => false,
                };
                self.xid == header.cxid && kind_fits && zxid_fits
            }
            InFlightKind::Sync { .. } | InFlightKind::Decided(_) => false,
        }
    }

    /// Whether the request can be answered as soon as all earlier requests are.
    fn is_ready(&self, syncs_done: u64) -> bool {
        match self.kind {
            InFlightKind::Connect { .. } | InFlightKind::Write(_) => false,
            InFlightKind::Sync { number } => number < syncs_done,
            InFlightKind::Decided(_) => true,
        }
    }

    pub fn closes_session(&self) -> bool {
        matches!(&self.kind, InFlightKind::Write(write) if write.request.closes_session())
    }

    /// Converts the request back into work, to submit it to the next leader.
    pub fn into_work(self) -> ClientWork {
        let InFlight { xid, client, kind } = self;
        let action = match kind {
            InFlightKind::Connect { timeout_ms } => Action::CreateSession { timeout_ms },
            InFlightKind::Write(write) => Action::Write { xid, request: write.request },
            // Any path will do: the leader ignores it, and the connection has kept the real one.
            InFlightKind::Sync { .. } => Action::Sync { xid, body: SYNC_ROOT },
            InFlightKind::Decided(answer) => Action::Decided { xid, answer },
        };
        ClientWork { client, action }
    }
}

/// All requests in flight.
#[derive(Debug, Default)]
pub(super) struct RequestQueues {
    /// Each session's unanswered requests, oldest first. Empty queues are removed.
    queues: Map<SessionId, VecDeque<InFlight>>,
    /// Empty queues, kept for reuse.
    spare_queues: Vec<VecDeque<InFlight>>,
    /// The syncs and barriers that are not done yet, oldest first.
    syncs: VecDeque<PendingSync>,
    /// The count of completed syncs, and thus the sequence number of the first entry in `syncs`.
    syncs_done: u64,
}

impl RequestQueues {
    /// Appends a request to the queue of its session.
    pub fn push(&mut self, session: SessionId, request: InFlight) {
        let spare = || self.spare_queues.pop().unwrap_or_default();
        self.queues.entry(session).or_insert_with(spare).push_back(request);
    }

    pub fn contains(&self, session: SessionId) -> bool {
        self.queues.contains_key(&session)
    }

    /// The requests of a session, oldest first.
    pub fn of(&self, session: SessionId) -> impl DoubleEndedIterator<Item = &InFlight> {
        self.queues.get(&session).into_iter().flatten()
    }

    /// The clients that wait for a new session, each with the session's id and timeout.
    pub fn new_sessions(&self) -> impl Iterator<Item = (&Client, (SessionId, i32))> {
        self.queues.iter().filter_map(|(session, queue)| match queue.front()? {
            InFlight { client, kind: InFlightKind::Connect { timeout_ms }, .. } => {
                Some((&**client, (*session, *timeout_ms)))
            }
            _ => None,
        })
    }

    /// Whether the last request of this connection closes its local session.
    pub fn ends_local_session(&self, client: &Client) -> bool {
        self.of(client.session()).next_back().is_some_and(|last| {
            let ends = matches!(last.kind, InFlightKind::Decided(Answer::EndLocalSession));
            ends && last.client.id == client.id
        })
    }

    /// Finds the request that the transaction answers. Removes and returns the session's earlier
    /// requests and that request, or returns `None` if no request matches.
    pub fn take_answered(&mut self, header: &TxnHeader) -> Option<(Vec<InFlight>, InFlight)> {
        let queue = self.queues.get_mut(&header.client_id)?;
        let position = queue.iter().position(|request| request.is_answered_by(header))?;
        let earlier = queue.drain(..position).collect();
        let answered = queue.pop_front()?;
        if queue.is_empty() {
            self.recycle_queue(header.client_id);
        }
        Some((earlier, answered))
    }

    /// Removes and returns the session's oldest request, if that request can be answered now.
    pub fn pop_ready(&mut self, session: SessionId) -> Option<InFlight> {
        let queue = self.queues.get_mut(&session)?;
        let request = queue.pop_front_if(|request| request.is_ready(self.syncs_done))?;
        if queue.is_empty() {
            self.recycle_queue(session);
        }
        Some(request)
    }

    fn recycle_queue(&mut self, session: SessionId) {
        let queue = self.queues.remove(&session);
        let wanted = self.spare_queues.len() < MAX_SPARE_QUEUES;
        let small = |queue: &VecDeque<InFlight>| queue.capacity() <= MAX_SPARE_QUEUE_CAPACITY;
        self.spare_queues.extend(queue.filter(|queue| wanted && small(queue)));
    }

    pub fn remove(&mut self, session: SessionId) -> VecDeque<InFlight> {
        self.queues.remove(&session).unwrap_or_default()
    }

    /// Removes and returns the requests of all sessions.
    pub fn take_all(&mut self) -> Map<SessionId, VecDeque<InFlight>> {
        self.syncs.clear();
        std::mem::take(&mut self.queues)
    }

    pub fn clear(&mut self) {
        let RequestQueues { queues, syncs, spare_queues: _, syncs_done: _ } = self;
        queues.clear();
        syncs.clear();
    }

    pub fn pending_syncs(&self) -> usize {
        self.syncs.len()
    }

    /// The number that the next [`Self::push_sync`] gives to its sync.
    pub fn next_sync_number(&self) -> u64 {
        self.syncs_done + self.syncs.len() as u64
    }

    pub fn push_sync(&mut self, sync: PendingSync) {
        self.syncs.push_back(sync);
    }

    /// Marks the oldest sync as done and returns it, if it satisfies `is_done`.
    pub fn pop_sync_if(&mut self, is_done: impl Fn(&PendingSync) -> bool) -> Option<PendingSync> {
        self.syncs.pop_front_if(|sync| is_done(sync)).inspect(|_| self.syncs_done += 1)
    }
}
