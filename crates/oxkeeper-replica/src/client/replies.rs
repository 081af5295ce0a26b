//! Replies to queued requests, in the order of the requests.
//!
//! The replica completes the write or sync at the front of the queue. The reads that follow it are
//! answered in one of two ways:
//!
//! - If another write or sync follows them, they [take effect at once](super::before_write),
//!   because they must not see that write.
//! - Otherwise they are answered while the output and the server's output budget have capacity, and
//!   the [turn](super::turn) lasts. The rest is deferred to the connection's task. That takes no
//!   input meanwhile, so no later write of the session can be applied first.

use std::sync::atomic::Ordering;

use oxkeeper_proto::client::ReplyHeader;
use oxkeeper_proto::{ErrorCode, OpCode, Zxid};
use oxkeeper_state::State;
use oxkeeper_state::apply::Outcome;
use oxkeeper_state::reply::put_reply;
use oxkeeper_state::serve::work;

use super::queue::{Pending, Waiting};
use super::reads::ReadRequest;
use super::turn::Turn;
use super::{Client, ConnectionPhase, Inner};
use crate::shared::Shared;

impl Client {
    /// Answers the applied write `xid` and the reads queued after it. If the outcome is
    /// `SessionMoved`, closes the connection instead.
    pub(crate) fn complete(
        &self,
        shared: &Shared,
        state: &State,
        xid: i32,
        outcome: &Outcome,
        now_us: u64,
    ) {
        let mut inner = self.inner.lock();
        if inner.is_closing() {
            return;
        }
        let (since_us, op) = match inner.pending.front() {
            Some(&Waiting { since_us, request: Pending::Write { xid: waiting, op, .. } })
                if waiting == xid =>
            {
                (since_us, op)
            }
            _ => return inner.out_of_order(self, format_args!("the write with xid {xid}")),
        };
        if is_session_moved(outcome) {
            inner.phase = ConnectionPhase::Closing;
            return;
        }
        shared.metrics.updatelatency.record(ms_between(since_us, now_us));
        shared.metrics.write_latency.record(now_us.saturating_sub(since_us), 1);
        inner.pending.pop(shared);
        inner.meter.note_write(shared, outcome);
        put_reply(inner.out.frames(), xid, state.last_zxid(), op, outcome);
        inner.answered(shared, state.last_zxid(), since_us, now_us);
        if op == OpCode::CloseSession.code() {
            inner.phase = ConnectionPhase::Closing;
        }
        inner.drain(self, shared, state, now_us);
    }

    /// Answers the oldest sync, which has completed, and the reads after it.
    pub(crate) fn complete_sync(&self, shared: &Shared, state: &State, now_us: u64) {
        let mut inner = self.inner.lock();
        if inner.is_closing() {
            return;
        }
        if !matches!(inner.pending.front(), Some(Waiting { request: Pending::Sync { .. }, .. })) {
            return inner.out_of_order(self, format_args!("a sync"));
        }
        let Some(Waiting { since_us, request: Pending::Sync { xid, body, .. } }) =
            inner.pending.pop(shared)
        else {
            unreachable!("the front of the queue is a sync");
        };
        let header = ReplyHeader { xid, zxid: state.last_zxid().0, err: 0 };
        inner.out.put_reply(header, |out| out.extend_from_slice(&body));
        inner.answered(shared, state.last_zxid(), since_us, now_us);
        inner.drain(self, shared, state, now_us);
    }

    /// Fails the write `xid` without a transaction. The reply keeps its place in the order.
    pub(crate) fn fail(
        &self,
        shared: &Shared,
        state: &State,
        xid: i32,
        code: ErrorCode,
        now_us: u64,
    ) {
        self.decide(shared, state, xid, Pending::Failed { xid, code, close: false }, now_us);
    }

    /// Answers a local session's closeSession `xid` after earlier requests, without a transaction.
    pub(crate) fn end(&self, shared: &Shared, state: &State, xid: i32, now_us: u64) {
        self.decide(shared, state, xid, Pending::Ended { xid }, now_us);
    }

    fn decide(&self, shared: &Shared, state: &State, xid: i32, answer: Pending, now_us: u64) {
        let mut inner = self.inner.lock();
        if inner.is_closing() {
            return;
        }
        if !inner.pending.decide(shared, xid, answer) {
            return inner.out_of_order(self, format_args!("the write with xid {xid}"));
        }
        inner.drain(self, shared, state, now_us);
    }
}

/// The latency as Apache ZooKeeper counts it: both times are first rounded down to whole ms.
fn ms_between(since_us: u64, now_us: u64) -> u64 {
    (now_us / 1000).saturating_sub(since_us / 1000)
}

/// Whether the leader refused the request because its session has moved to another server.
fn is_session_moved(outcome: &Outcome) -> bool {
    let moved = ErrorCode::SessionMoved.code();
    match outcome {
        Outcome::Failed(code) => *code == moved,
        Outcome::MultiFailed(codes) => codes.contains(&moved),
        _ => false,
    }
}

impl Inner {
    /// Closes the connection because the result of `request` arrived before the result of an
    /// earlier request. The replica answers in order, so this is a bug, and debug builds panic. A
    /// release build keeps serving, because a client could otherwise use the bug to end the server.
    fn out_of_order(&mut self, client: &Client, request: std::fmt::Arguments<'_>) {
        tracing::error!(
            "Closing {client:?}: {request} was completed out of order. This is a bug in Oxkeeper"
        );
        self.phase = ConnectionPhase::Closing;
        debug_assert!(false, "{request} of {client:?} was completed out of order");
    }

    /// Calls [`Self::drain_in_turn`] with the replica's lower work limit.
    pub(super) fn drain(&mut self, client: &Client, shared: &Shared, state: &State, now_us: u64) {
        let turn = &mut Turn::of_replica(&shared.settings.flow);
        self.drain_in_turn(client, shared, state, now_us, turn);
        self.out.measure(shared);
    }

    /// Answers queued requests up to the first write or sync in flight. If the output is full or
    /// `turn` is used up, the rest is deferred. Stops after a reply that closes the connection.
    /// The caller must measure the output at the end of the turn.
    pub(super) fn drain_in_turn(
        &mut self,
        client: &Client,
        shared: &Shared,
        state: &State,
        now_us: u64,
        turn: &mut Turn,
    ) {
        let limits = &shared.settings.flow;
        let mut group = ReplyGroup::default();
        self.pending.resume(shared);
        while !self.is_closing() && !self.pending.is_empty() {
            if self.out.is_full(limits) && !self.pending.has_in_flight() {
                self.pending.defer(shared);
                break;
            }
            let Some(Waiting { since_us, request }) = self.pending.pop_decided(shared) else {
                break;
            };
            let is_read = matches!(request, Pending::Read { .. });
            if let Err(request) = self.answer(client, shared, state, request, turn) {
                self.pending.put_back(Waiting { since_us, request });
                self.pending.defer(shared);
                break;
            }
            turn.spend(work::REQUEST);
            if since_us != group.since_us {
                group.flush(shared, now_us);
                group = ReplyGroup { since_us, ..ReplyGroup::default() };
            }
            group.requests += 1;
            group.reads += u64::from(is_read);
            let latency_ms = ms_between(since_us, now_us);
            self.stats.answered(state.last_zxid(), now_us / 1000, latency_ms);
            if self.out.is_too_long(shared) {
                self.cut_off_slow_reader(client);
            }
        }
        if self.has_more_output() {
            self.wake.set_paused(true);
        }
        group.flush(shared, now_us);
        self.read.flush_reads();
        self.meter.flush(shared);
        self.pending.shrink_after_burst();
        self.count_input(shared);
    }

    /// Appends the reply to a request that needs nothing from the replica. Returns the request as
    /// the error if it is a read that must wait.
    fn answer(
        &mut self,
        client: &Client,
        shared: &Shared,
        state: &State,
        request: Pending,
        turn: &mut Turn,
    ) -> Result<(), Pending> {
        match request {
            Pending::Read { header, ref body, .. } if !self.pending.has_in_flight() => {
                if !self.try_read(ReadRequest { client, shared, state, header, body }, turn) {
                    return Err(request);
                }
                if let Pending::Read { body, .. } = request {
                    client.connection.free(body.into());
                }
            }
            Pending::Read { header, ref body, expected, pin, .. } => {
                let read = ReadRequest { client, shared, state, header, body };
                self.read_before_write(read, expected, pin, turn);
            }
            Pending::Failed { xid, code, close } => {
                // Unknown operations are answered with zxid -1, failed authentication with 0.
                let zxid = match (close, code) {
                    (true, ErrorCode::Unimplemented) => -1,
                    (true, _) => 0,
                    (false, _) => state.last_zxid().0,
                };
                self.out.put_header(ReplyHeader { xid, zxid, err: code.code() });
                self.meter.failed(shared, code.code());
                if close {
                    self.phase = ConnectionPhase::Closing;
                }
            }
            Pending::Ended { xid } => {
                self.out.put_header(ReplyHeader { xid, zxid: state.last_zxid().0, err: 0 });
                self.phase = ConnectionPhase::Closing;
            }
            Pending::Authed { xid } => self.out.put_header(ReplyHeader { xid, zxid: 0, err: 0 }),
            Pending::Write { .. } | Pending::Sync { .. } => {
                unreachable!("a request in flight is answered by the replica")
            }
        }
        Ok(())
    }

    fn answered(&mut self, shared: &Shared, zxid: Zxid, since_us: u64, now_us: u64) {
        ReplyGroup { since_us, requests: 1, reads: 0 }.flush(shared, now_us);
        self.stats.answered(zxid, now_us / 1000, ms_between(since_us, now_us));
    }
}

/// Requests that arrived together and are answered together. They are counted in one update,
/// because all connections share the counters, and CPUs would contend for them on every request.
#[derive(Default)]
struct ReplyGroup {
    since_us: u64,
    requests: u64,
    /// How many of the requests are reads.
    reads: u64,
}

impl ReplyGroup {
    fn flush(&self, shared: &Shared, now_us: u64) {
        let ReplyGroup { since_us, requests, reads } = *self;
        if requests == 0 {
            return;
        }
        let latency_ms = ms_between(since_us, now_us);
        shared.add_outstanding(-(requests as i64));
        shared.stats.sent.fetch_add(requests, Ordering::Relaxed);
        shared.stats.answered(latency_ms, requests);
        if reads > 0 {
            shared.metrics.readlatency.record_many(latency_ms, reads);
            shared.metrics.read_latency.record(now_us.saturating_sub(since_us), reads);
        }
    }
}
