//! Back-pressure at a leader or standalone server: requests wait while too many bytes are queued.
//!
//! The leader cannot stop reading a learner's link, because the link also carries the ACKs that
//! drain the leader's queues. The leader keeps the requests instead, unprepared and in arrival
//! order, together with the syncs after them. Source: `docs/spec/client-protocol.md` 16.

mod parked;

use std::collections::VecDeque;

use oxkeeper_proto::client::Id;
use oxkeeper_proto::{ErrorCode, OpCode, SessionId};
use oxkeeper_zab::LinkId;

use crate::Map;
use crate::replica::work::{Action, Answer, ClientWork, Work};
use parked::Parked;

/// Above this size of the backlog, further writes fail with `ThrottledOp` instead of being kept.
/// Apache ZooKeeper followers with default limits never forward that much.
const MAX_BACKLOG_BYTES: usize = 1 << 30;
/// Above this size of the backlog, a learner that sends another request is disconnected. Reaching
/// it takes about a million throttled requests on top of [`MAX_BACKLOG_BYTES`].
const DISCONNECT_BYTES: usize = MAX_BACKLOG_BYTES + (256 << 20);
/// Estimated memory of a backlog entry without its request body and identities.
const ENTRY_BYTES: usize = 256;

/// Work that waits until the leader's queues have drained.
#[derive(Debug, Default)]
pub struct Backlog {
    entries: VecDeque<Entry>,
    /// Older entries, set aside until a session has closed. `bytes` and `sessions` include them.
    parked: Parked,
    bytes: usize,
    /// The number of entries per session. Sessions without entries are removed.
    sessions: Map<SessionId, usize>,
    /// The same for the handshakes that resume a session with its password.
    handshakes: Map<SessionId, usize>,
    /// Whether the oldest entry waits for the end of a session, and nothing may overtake it.
    pub is_stalled: bool,
}

#[derive(Debug)]
struct Entry {
    work: Work,
    session: Option<SessionId>,
    bytes: usize,
}

/// Why a piece of work may have to wait in the backlog.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Class {
    /// The work makes a proposal, and may be refused if the backlog is full.
    Write,
    /// The work makes a proposal that opens or closes a session.
    Session,
    /// The work makes no proposal, but must not overtake any earlier work.
    Ordered,
    /// The work resumes a session, and must not overtake earlier work of that session.
    Resume,
}

impl Backlog {
    /// The estimated memory of all entries.
    pub fn bytes(&self) -> usize {
        self.bytes
    }

    pub fn parked(&self) -> &Parked {
        &self.parked
    }

    /// The oldest work, ignoring entries that were set aside in `parked`.
    pub fn oldest(&self) -> Option<&Work> {
        self.entries.front().map(|entry| &entry.work)
    }

    /// Whether a request of the session waits here.
    pub fn has_work_of(&self, session: SessionId) -> bool {
        self.sessions.contains_key(&session)
    }

    /// Whether the session's client can neither ping nor reconnect, because its handshake waits
    /// here, or because its write waits for another session to close.
    pub fn silences(&self, session: SessionId) -> bool {
        self.handshakes.contains_key(&session)
            || self.waits_for_close() && self.has_work_of(session)
    }

    /// Whether some work waits for the end of a session.
    pub fn waits_for_close(&self) -> bool {
        self.is_stalled || !self.parked.is_empty()
    }

    /// Whether `work` is subject to queuing: it makes a proposal, or must follow a queued entry.
    pub fn applies_to(&self, work: &Work) -> bool {
        let (class, session, _) = classify(work);
        match class {
            Class::Write | Class::Session => true,
            Class::Ordered => !self.entries.is_empty() || self.parked.precedes(work),
            Class::Resume => session.is_some_and(|session| self.has_work_of(session)),
        }
    }

    /// Appends work. If the backlog is full, a write is replaced by its refusal.
    ///
    /// # Errors
    ///
    /// If the backlog exceeds [`DISCONNECT_BYTES`], returns the link of the learner to disconnect.
    pub fn push(&mut self, mut work: Work) -> Result<(), LinkId> {
        let (class, session, mut bytes) = classify(&work);
        if let Some(link) = work.link().filter(|_| DISCONNECT_BYTES < self.bytes) {
            return Err(link);
        }
        if class == Class::Write && MAX_BACKLOG_BYTES < self.bytes {
            (work, bytes) = (throttle(work), 0);
        }
        bytes += ENTRY_BYTES;
        self.bytes += bytes;
        if let Some(session) = session {
            *self.sessions.entry(session).or_default() += 1;
        }
        if let Some(session) = work.resumed_session() {
            *self.handshakes.entry(session).or_default() += 1;
        }
        self.entries.push_back(Entry { work, session, bytes });
        Ok(())
    }

    pub fn pop(&mut self) -> Option<Work> {
        self.entries.pop_front().map(|entry| self.release(entry))
    }

    pub fn pop_parked(&mut self) -> Option<Work> {
        self.parked.pop().map(|entry| self.release(entry))
    }

    /// Stops counting an entry that was removed, and returns its work.
    fn release(&mut self, Entry { work, session, bytes }: Entry) -> Work {
        self.bytes -= bytes;
        if let Some(session) = session {
            count_down(&mut self.sessions, session);
        }
        if let Some(session) = work.resumed_session() {
            count_down(&mut self.handshakes, session);
        }
        if self.bytes == 0 {
            // A burst must not pin its memory.
            *self = Backlog::default();
        }
        work
    }

    pub fn park_oldest(&mut self) {
        self.parked.push(self.entries.pop_front().expect("the backlog has an oldest entry"));
    }

    /// Moves the entries that waited for a session to close back to the front, to be checked again.
    pub fn unpark(&mut self) {
        self.parked.take().into_iter().rev().for_each(|entry| self.entries.push_front(entry));
    }

    /// Returns the work of local clients, and drops the rest. Learners keep their requests until
    /// they are answered, and the next leader expires sessions by its own clock.
    pub fn into_client_work(mut self) -> impl Iterator<Item = ClientWork> {
        self.unpark();
        self.entries
            .into_iter()
            .filter_map(|entry| if let Work::Client(work) = entry.work { Some(work) } else { None })
    }
}

/// Decrements the count of `key`, and removes the key when it reaches zero.
fn count_down<K: Eq + std::hash::Hash>(counts: &mut Map<K, usize>, key: K) {
    let count = counts.get_mut(&key).expect("every entry is counted");
    *count -= 1;
    if *count == 0 {
        counts.remove(&key);
    }
}

/// Returns the work's class, session and size in bytes. A handshake that resumes the returned
/// session must wait for this work.
fn classify(work: &Work) -> (Class, Option<SessionId>, usize) {
    match work {
        Work::Client(ClientWork { client, action }) => match action {
            Action::CreateSession { .. } => (Class::Session, None, 0),
            Action::ResumeSession(resume) => (Class::Resume, Some(resume.session), 0),
            Action::Write { request, .. } => {
                (class_of_op(request.op), Some(client.session()), request.body.len())
            }
            Action::Sync { body, .. } => (Class::Ordered, Some(client.session()), body.len()),
            Action::Decided { .. } => (Class::Ordered, Some(client.session()), 0),
            // No session, so that a reconnecting client does not wait for its own disconnect.
            Action::Disconnect => (Class::Ordered, None, 0),
        },
        Work::Forwarded(forwarded) => {
            let id_bytes = |id: &Id| size_of::<Id>() + id.scheme.len() + id.id.len();
            let bytes =
                forwarded.data().len() + forwarded.ids().iter().map(id_bytes).sum::<usize>();
            (class_of_op(forwarded.op), Some(forwarded.session), bytes)
        }
        Work::Revalidate { session, packet, .. } => {
            (Class::Resume, Some(*session), packet.data.as_ref().map_or(0, |data| data.len()))
        }
        Work::Throttled { session, .. } => (Class::Write, Some(*session), 0),
        // No session, so that an attempt to resume the expired session fails without waiting.
        Work::Expire(_) => (Class::Session, None, 0),
    }
}

/// Every operation but sync makes a proposal. An unknown one makes an error transaction.
fn class_of_op(op: i32) -> Class {
    match OpCode::from_code(op) {
        Some(OpCode::Sync) => Class::Ordered,
        Some(OpCode::CreateSession | OpCode::CloseSession) => Class::Session,
        _ => Class::Write,
    }
}

/// Replaces a write by its refusal, which needs no memory for the request body.
fn throttle(work: Work) -> Work {
    match work {
        Work::Client(ClientWork { client, action: Action::Write { xid, .. } }) => {
            let action = Action::Decided { xid, answer: Answer::Code(ErrorCode::ThrottledOp) };
            Work::Client(ClientWork { client, action })
        }
        Work::Forwarded(it) => {
            Work::Throttled { link: it.link, session: it.session, cxid: it.cxid }
        }
        Work::Client(_) | Work::Revalidate { .. } | Work::Throttled { .. } | Work::Expire(_) => {
            work
        }
    }
}
