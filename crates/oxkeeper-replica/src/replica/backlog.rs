//! Back-pressure at a leader or standalone server: requests wait while too many bytes are queued.
//!
//! The leader cannot stop reading a learner's link, because the link also carries the ACKs that
//! drain its queues. It keeps the requests instead, unprepared and in arrival order, together with
//! the syncs after them. Source: `docs/spec/client-protocol.md` 16.

mod parked;

use std::collections::VecDeque;

use oxkeeper_proto::client::Id;
use oxkeeper_proto::ids::session_password;
use oxkeeper_proto::quorum::{PacketKind, Request, RevalidateRequest};
use oxkeeper_proto::{Decode, ErrorCode, OpCode, SessionId};
use oxkeeper_zab::{CloseReason, LinkId, Misbehaved, PortRequest};

use super::in_flight::Answer;
use super::work::Work;
use super::{Input, Mode, Now, Output, Replica};
use crate::Map;
use crate::session::Owner;
use parked::Parked;

/// Requests wait while more bytes of proposals than this lack a quorum or are not on disk. It is
/// small enough for a slow disk to write it well within `syncLimit`.
const MAX_PROPOSED_BYTES: usize = 32 << 20;
/// Above this size of the backlog, further writes fail with `ThrottledOp` instead of being kept.
/// It holds all that Apache ZooKeeper followers forward with their default limits.
const MAX_BACKLOG_BYTES: usize = 1 << 30;
/// Above this size of the backlog, a learner that sends another request is disconnected. Only about
/// a million unanswered requests beyond [`MAX_BACKLOG_BYTES`] get it there.
const DISCONNECT_BYTES: usize = MAX_BACKLOG_BYTES + (256 << 20);
/// Estimated memory of a backlog entry without its request body and identities.
const ENTRY_BYTES: usize = 256;

/// Work that waits until the leader's queues have drained.
#[derive(Debug, Default)]
pub(super) struct Backlog {
    entries: VecDeque<Entry>,
    /// Older entries that wait for the end of a session. `bytes` and `sessions` include them.
    parked: Parked,
    bytes: usize,
    /// The number of entries of each session that has any.
    sessions: Map<SessionId, usize>,
}

#[derive(Debug)]
struct Entry {
    work: Work,
    session: SessionId,
    bytes: usize,
}

/// Why a piece of work may have to wait in the backlog.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Class {
    /// It makes a proposal, and may be refused if the backlog is full.
    Write,
    /// It makes a proposal that opens or closes a session.
    Session,
    /// It makes no proposal, but must not overtake any earlier work.
    Ordered,
    /// It resumes a session, and must not overtake earlier work of that session.
    Resume,
}

impl Backlog {
    fn push(&mut self, work: Work, session: SessionId, body_bytes: usize) {
        let bytes = ENTRY_BYTES + body_bytes;
        self.bytes += bytes;
        *self.sessions.entry(session).or_default() += 1;
        self.entries.push_back(Entry { work, session, bytes });
    }

    fn pop(&mut self) -> Option<Work> {
        self.entries.pop_front().map(|entry| self.release(entry))
    }

    /// Stops counting an entry that was removed, and returns its work.
    fn release(&mut self, Entry { work, session, bytes }: Entry) -> Work {
        self.bytes -= bytes;
        let count = self.sessions.get_mut(&session).expect("every entry is counted");
        *count -= 1;
        if *count == 0 {
            self.sessions.remove(&session);
        }
        if self.sessions.is_empty() {
            // A burst must not pin its memory.
            *self = Backlog::default();
        }
        work
    }

    /// Whether a request of the session waits here.
    pub fn has_work_of(&self, session: SessionId) -> bool {
        self.sessions.contains_key(&session)
    }

    /// Returns the parked entries to the front, where each is checked again.
    pub fn unpark(&mut self) {
        self.parked.take().into_iter().rev().for_each(|entry| self.entries.push_front(entry));
    }

    /// Empties the backlog and returns the work of local clients. Learners keep their requests
    /// until they are answered, and the next leader expires sessions by its own clock.
    pub fn take_local(&mut self) -> impl Iterator<Item = Work> + use<> {
        self.unpark();
        let entries = std::mem::take(self).entries.into_iter();
        entries.map(|entry| entry.work).filter(|work| work.client().is_some())
    }
}

impl Replica {
    /// Whether this is a leader or standalone server that takes no further request for now.
    pub fn is_congested(&self) -> bool {
        let waits_for_close = self.prepare.has_repeated_deletes() || self.closes.holds_writes();
        (self.queues_are_full() || waits_for_close) && self.proposes()
    }

    /// Whether proposals must wait for the disk, the quorum or a slow follower.
    pub(super) fn queues_are_full(&self) -> bool {
        match &self.mode {
            Mode::Solo(solo) => MAX_PROPOSED_BYTES < solo.queued_bytes(),
            Mode::Ensemble(zab) => {
                let limit = zab.queue_limit();
                let full = MAX_PROPOSED_BYTES.min(limit / 4) < zab.queued_bytes();
                full || limit / 2 < self.lag.bytes()
            }
        }
    }

    /// Estimated bytes of the requests that wait because this server is congested.
    pub fn backlog_bytes(&self) -> usize {
        self.backlog.bytes
    }

    /// Whether some requests wait for the end of a session, while those of other sessions go on.
    pub fn has_parked_requests(&self) -> bool {
        !self.backlog.parked.is_empty()
    }

    /// Whether later writes of other sessions may be committed before `work`. Apache ZooKeeper needs
    /// the writes that it forwards in one order, also as an observer behind an observer master.
    fn may_be_overtaken(&self, work: &Work) -> bool {
        let (Some(link), Some(zab)) = (work.link(), self.zab()) else { return true };
        let is_linked = |server| zab.learners().any(|learner| learner.server == server);
        let members = zab.members().committed();
        // The work of a closed link is dropped when it runs, so its order does not matter.
        zab.learner(link).is_none_or(|it| it.capabilities.ending_sessions)
            && members.servers.keys().all(|id| members.is_voter(*id) || is_linked(*id))
    }

    /// Whether the work waits for the end of a session, or must follow other work that does.
    fn is_blocked(&self, work: &Work) -> bool {
        self.backlog.parked.precedes(work)
            || self.must_wait_for_close(work)
            || self.exceeds_close_limits(work)
    }

    /// Keeps work that must wait for the leader's queues to drain, and returns any other work.
    pub(super) fn wait_if_congested(
        &mut self,
        now: Now,
        work: Work,
        out: &mut Vec<Output>,
    ) -> Option<Work> {
        let empty = self.backlog.entries.is_empty();
        if empty && !self.is_congested() && !self.is_blocked(&work) {
            return Some(work);
        }
        let Some((class, session, bytes)) = classify(&work) else { return Some(work) };
        let waits = match class {
            Class::Write | Class::Session => true,
            Class::Ordered => !empty || self.backlog.parked.precedes(&work),
            Class::Resume => self.backlog.has_work_of(session),
        };
        if !waits {
            return Some(work);
        }
        if class == Class::Resume && is_authenticated(&work) {
            // The client is alive now, however long its handshake has to wait.
            self.tracker.touch(session, None, now.mono_ms);
        }
        if DISCONNECT_BYTES < self.backlog.bytes
            && let Work::Input(Input::Zab(oxkeeper_zab::Input::FromLearner(link, _))) = work
        {
            self.disconnect_flooding_learner(now, link, out);
        } else if class == Class::Write && MAX_BACKLOG_BYTES < self.backlog.bytes {
            self.backlog.push(throttle(work), session, 0);
        } else {
            self.backlog.push(work, session, bytes);
        }
        None
    }

    /// Runs waiting work, oldest first, until the server is congested again.
    pub(super) fn release_backlog(&mut self, now: Now, out: &mut Vec<Output>) {
        if let Mode::Ensemble(zab) = &self.mode {
            self.lag.update(zab, now.mono_ms);
        }
        self.propose_repeated_deletes(now, out);
        self.closes.holds_backlog = false;
        while let Some(oldest) = self.backlog.entries.front()
            && !self.is_congested()
        {
            if !self.is_blocked(&oldest.work) {
                let work = self.backlog.pop().expect("the backlog has an oldest entry");
                self.run(now, work, out);
            } else if self.may_be_overtaken(&oldest.work) {
                let Backlog { entries, parked, .. } = &mut self.backlog;
                parked.push(entries.pop_front().expect("the backlog has an oldest entry"));
            } else {
                self.closes.holds_backlog = true;
                return;
            }
        }
    }

    /// Runs the parked closes whose turn has come. Unlike [`Backlog::unpark`], it does not check
    /// thousands of others again that still have to wait.
    pub(super) fn release_parked_closes(&mut self, now: Now, out: &mut Vec<Output>) {
        while let Some(oldest) = self.backlog.parked.oldest()
            && !self.exceeds_close_limits(oldest)
        {
            if self.is_congested() || self.must_wait_for_close(oldest) {
                return self.backlog.unpark();
            }
            let entry = self.backlog.parked.pop().expect("there is an oldest entry");
            let work = self.backlog.release(entry);
            self.run(now, work, out);
        }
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
        if !self.zab().is_some_and(|zab| zab.learners().any(|learner| learner.link == link)) {
            // The learner has closed its clients' connections along with the link.
            return;
        }
        let code = match self.tracker.check(session, Owner::Learner(link)) {
            Err(ErrorCode::SessionMoved) => ErrorCode::SessionMoved,
            _ => ErrorCode::ThrottledOp,
        };
        self.propose_error(now, session, cxid, code, out);
    }

    fn disconnect_flooding_learner(&mut self, now: Now, link: LinkId, out: &mut Vec<Output>) {
        let learner = self.zab().and_then(|zab| zab.learners().find(|it| it.link == link));
        // Without a learner the link is closed already.
        let Some(learner) = learner else { return };
        let got = format!("request ({} bytes of requests are already waiting)", self.backlog.bytes);
        let error = Misbehaved::Unexpected { phase: "congested", got };
        let reason = CloseReason::Misbehaved { server: Some(learner.server), error };
        out.push(Output::Port(PortRequest::CloseLearner { link, reason }));
        self.zab_input(now, oxkeeper_zab::Input::LearnerClosed(link), out);
    }
}

/// Returns the class, the session and the size of work that may have to wait. Everything else,
/// such as ACKs, pings and malformed packets, is handled at once.
fn classify(work: &Work) -> Option<(Class, SessionId, usize)> {
    Some(match work {
        Work::Input(Input::Connect { session: 0, .. }) => (Class::Session, 0, 0),
        Work::Input(Input::Connect { session, .. }) => (Class::Resume, *session, 0),
        Work::Input(Input::Request { client, op, body, .. }) => {
            (class_of_op(*op), client.session(), body.len())
        }
        Work::Input(Input::Sync { client, body, .. }) => {
            (Class::Ordered, client.session(), body.len())
        }
        // Session 0, so that a client that reconnects does not wait for its own disconnection.
        Work::Input(Input::Disconnected(_)) => (Class::Ordered, 0, 0),
        Work::Input(Input::Zab(oxkeeper_zab::Input::FromLearner(_, packet))) => {
            let data = packet.data.as_deref()?;
            match packet.known_kind()? {
                PacketKind::Request => {
                    let request = Request::decode(data).ok()?;
                    let ids = packet.auth.iter().flat_map(|ids| ids.iter());
                    let id_bytes = |id: &Id| size_of::<Id>() + id.scheme.len() + id.id.len();
                    let bytes = data.len() + ids.map(id_bytes).sum::<usize>();
                    (class_of_op(request.op), request.session, bytes)
                }
                PacketKind::Revalidate => {
                    let request = RevalidateRequest::from_bytes(data).ok()?;
                    (Class::Resume, request.session, data.len())
                }
                _ => return None,
            }
        }
        Work::Input(_) => return None,
        Work::Decided { client, .. } => (Class::Ordered, client.session(), 0),
        Work::Throttled { session, .. } => (Class::Write, *session, 0),
        // Session 0, because an attempt to resume the session fails without waiting.
        Work::Expire(_) => (Class::Session, 0, 0),
    })
}

/// Whether an attempt to resume a session has the right password. A learner checks the password
/// before it sends a REVALIDATE.
fn is_authenticated(work: &Work) -> bool {
    match work {
        Work::Input(Input::Connect { session, password, .. }) => {
            *password == Some(session_password(*session))
        }
        _ => true,
    }
}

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
        Work::Input(Input::Request { client, xid, .. }) => {
            Work::Decided { client, xid, answer: Answer::Code(ErrorCode::ThrottledOp) }
        }
        Work::Input(Input::Zab(oxkeeper_zab::Input::FromLearner(link, packet))) => {
            let request = Request::decode(packet.data.as_deref().unwrap_or_default())
                .expect("the request was decoded when it was classified");
            Work::Throttled { link, session: request.session, cxid: request.cxid }
        }
        work => work,
    }
}
