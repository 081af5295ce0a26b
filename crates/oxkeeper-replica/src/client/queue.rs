//! The requests of one connection that wait for their answers, in the order in which they came.
//!
//! A write or sync is queued behind a read only once that read is *planned*: its reply is reserved,
//! and it fits into a turn or has a pin. The plans end with the last write or sync in flight.

use std::collections::VecDeque;
use std::sync::atomic::Ordering;

use oxkeeper_proto::ErrorCode;
use oxkeeper_proto::client::RequestHeader;
use oxkeeper_state::State;
use oxkeeper_state::serve::work;

use super::estimate::{self, Estimate, FIXED_BYTES};
use super::turn::Turn;
use crate::flow::admission::{Class, Grant};
use crate::flow::fairness::Load;
use crate::flow::limits::FlowLimits;
use crate::flow::pins::Pin;
use crate::shared::Shared;

/// A connection with this many unanswered requests takes no more input.
const MAX_REQUESTS: usize = 4096;
/// A queue keeps the capacity for this many requests.
const KEPT_REQUESTS: usize = 16;

/// A request that is not answered yet.
#[derive(Debug)]
pub(super) enum Pending {
    /// A write that the replica is handling. `large` is its share of `largeRequestMaxBytes`.
    /// `parts` estimates its work: the operations of a multi, plus the descendants that it removes.
    Write { xid: i32, op: i32, large: i64, parts: u32, bytes: usize },
    /// A sync that the replica is handling. `body` is the path that its reply echoes.
    Sync { xid: i32, body: Box<[u8]>, bytes: usize },
    /// A read that waits for earlier requests. `expected` estimates the size of its reply, and
    /// `work` its cost. Both are 0 until a write or sync is about to be queued after the read. A
    /// read that is too costly to be answered at once gets a `pin` instead.
    Read { header: RequestHeader, body: Box<[u8]>, expected: usize, work: usize, pin: Option<Pin> },
    /// An error reply that waits for earlier replies.
    Failed { xid: i32, code: ErrorCode, close: bool },
    /// The reply to a successful auth request, which waits for earlier replies.
    Authed { xid: i32 },
    /// The reply to the closeSession of a local session, which waits for earlier replies.
    Ended { xid: i32 },
}

impl Pending {
    /// Whether the request waits for a result from the replica.
    fn is_in_flight(&self) -> bool {
        matches!(self, Pending::Write { .. } | Pending::Sync { .. })
    }

    /// Bytes that count towards the connection's limit.
    fn bytes(&self) -> usize {
        match self {
            Pending::Read { body, .. } => body.len(),
            Pending::Write { bytes, .. } | Pending::Sync { bytes, .. } => *bytes,
            Pending::Failed { .. } | Pending::Authed { .. } | Pending::Ended { .. } => 0,
        }
    }

    /// The number of znodes in a multi or a recursive removal, or 0 for other requests.
    fn parts(&self) -> usize {
        if let Pending::Write { parts, .. } = self { *parts as usize } else { 0 }
    }

    /// Stops counting the request towards `largeRequestMaxBytes`.
    fn release_large_bytes(&self, shared: &Shared) {
        if let Pending::Write { large: large @ 1.., .. } = self {
            shared.large_bytes.fetch_sub(*large, Ordering::Relaxed);
        }
    }
}

/// A queued request and its arrival time.
#[derive(Debug)]
pub(super) struct Waiting {
    /// The arrival time, in monotonic microseconds.
    pub since_us: u64,
    pub request: Pending,
}

/// Sums over the requests in a queue.
#[derive(Debug, Default)]
struct Totals {
    /// Number of writes and syncs.
    in_flight: usize,
    /// Number of znodes in multis and recursive removals.
    parts: usize,
    bytes: usize,
    /// How many of `bytes` belong to writes and syncs.
    bytes_in_flight: usize,
    /// Estimated bytes of the replies to reads.
    expected: usize,
    /// Estimated work of the reads.
    work: usize,
    /// Covers `expected`, unless that is below [`FlowLimits::free_bytes`].
    reservation: Grant,
}

impl Totals {
    /// Decides how a read is answered that has a write behind it. Returns its expected bytes and
    /// work, and its pin if it needs one. Returns `None` if the write must wait for the read.
    fn plan_read(
        &mut self,
        shared: &Shared,
        state: &State,
        (op, body): (i32, &[u8]),
        largest_write: usize,
    ) -> Option<(usize, usize, Option<Pin>)> {
        let limits = &shared.settings.flow;
        let fits = |bytes, work| {
            self.expected + bytes <= limits.output_bytes && self.work + work <= limits.step_work
        };
        // Even a pinned read is parsed at once.
        let parsing = work::REQUEST + work::parse(body.len());
        if !fits(0, parsing) {
            return None;
        }
        let Estimate { bytes, work, can_pin } =
            estimate::of_read(state, op, body, largest_write, limits.step_work)?;
        let work = work.filter(|work| fits(bytes, *work));
        let is_cheap = work.is_some_and(|work| work <= Turn::of_replica(limits).limit());
        if can_pin
            && !is_cheap
            && let Some(pin) = shared.pins.plan(&shared.output_budget, bytes)
        {
            return Some((FIXED_BYTES, parsing, Some(pin)));
        }
        let work = work?;
        let total = self.expected + bytes;
        let is_reserved = total < limits.free_bytes
            || shared.output_budget.plan(&mut self.reservation, total, bytes);
        is_reserved.then_some((bytes, work, None))
    }

    /// Takes a request out of the sums.
    fn remove(&mut self, shared: &Shared, request: &Pending) {
        self.bytes -= request.bytes();
        if let Pending::Read { expected, work, .. } = request {
            self.expected -= expected;
            self.work -= work;
        } else if request.is_in_flight() {
            self.in_flight -= 1;
            self.parts -= request.parts();
            request.release_large_bytes(shared);
            self.bytes_in_flight -= request.bytes();
        }
    }
}

/// A connection's unanswered requests, oldest first. The first one is a write or sync in flight,
/// unless the queue is being drained or is [deferred](Self::defer).
#[derive(Debug, Default)]
pub(super) struct RequestQueue {
    requests: VecDeque<Waiting>,
    totals: Totals,
    /// The size in bytes of the largest write or sync queued since `totals.in_flight` was last 0.
    largest_write: usize,
    deferred: bool,
    /// Covers [`Self::bytes_to_grant`].
    pub grant: Grant,
}

/// The requests after the last write or sync, newest first.
fn after_last_write(requests: &mut VecDeque<Waiting>) -> impl Iterator<Item = &mut Pending> {
    let newest_first = requests.iter_mut().rev().map(|waiting| &mut waiting.request);
    newest_first.take_while(|request| !request.is_in_flight())
}

impl RequestQueue {
    pub fn is_empty(&self) -> bool {
        self.requests.is_empty()
    }

    pub fn len(&self) -> usize {
        self.requests.len()
    }

    /// Bytes of the requests.
    pub fn bytes(&self) -> usize {
        self.totals.bytes
    }

    /// The bytes of the writes and syncs in flight that need a grant, if `more` are added.
    pub fn bytes_to_grant(&self, limits: &FlowLimits, more: usize) -> usize {
        (self.totals.bytes_in_flight + more).saturating_sub(limits.free_bytes)
    }

    /// Returns the part of the grant that no request needs. The oldest bytes go first, so that a
    /// heavy connection keeps no part of the light pool.
    pub fn trim_grant(&mut self, limits: &FlowLimits) {
        self.grant.shrink_to(self.bytes_to_grant(limits, 0), Class::Light);
    }

    /// The memory of the requests that are not in flight.
    pub fn waiting_bytes(&self) -> usize {
        let Totals { in_flight, bytes, bytes_in_flight, .. } = self.totals;
        bytes - bytes_in_flight + (self.len() - in_flight) * size_of::<Waiting>()
    }

    /// Whether the connection must wait before it takes another request. Operations in queued
    /// multis are limited too, because the replica prepares, and later applies, all of them in one
    /// step.
    pub fn is_full(&self, limits: &FlowLimits) -> bool {
        MAX_REQUESTS <= self.requests.len()
            || limits.connection_bytes <= self.totals.bytes
            || limits.step_work < self.totals.parts * work::REQUEST
    }

    /// The writes and syncs in flight.
    pub fn load(&self) -> Load {
        let Totals { in_flight, bytes, parts, .. } = self.totals;
        if in_flight == 0 { Load::default() } else { Load { requests: in_flight, bytes, parts } }
    }

    /// Queues a write or a sync, and counts it towards the floor rate of heavy clients.
    pub fn push_in_flight(&mut self, shared: &Shared, since_us: u64, request: Pending) {
        let load = Load { requests: 1, bytes: request.bytes(), parts: request.parts() };
        self.push(since_us, request);
        shared.fairness.charge(shared.settings.flow.fair_work, load, self.load(), since_us);
    }

    /// Whether the queue holds a write or a sync.
    pub fn has_in_flight(&self) -> bool {
        self.totals.in_flight > 0
    }

    /// Frees the queue's capacity if it is empty.
    pub fn shrink(&mut self) {
        if self.requests.is_empty() {
            self.requests = VecDeque::new();
        }
    }

    /// Like [`Self::shrink`], but keeps a small capacity.
    pub fn shrink_after_burst(&mut self) {
        if KEPT_REQUESTS < self.requests.capacity() {
            self.shrink();
        }
    }

    /// The bytes that the queue and the bodies of its requests occupy.
    pub fn memory(&self) -> usize {
        let body = |waiting: &Waiting| match &waiting.request {
            Pending::Sync { body, .. } | Pending::Read { body, .. } => body.len(),
            Pending::Write { .. }
            | Pending::Failed { .. }
            | Pending::Authed { .. }
            | Pending::Ended { .. } => 0,
        };
        let bodies = self.requests.iter().map(body).sum::<usize>();
        self.requests.capacity() * size_of::<Waiting>() + bodies
    }

    pub fn push(&mut self, since_us: u64, request: Pending) {
        assert!(!self.deferred, "a connection takes no input while its replies are deferred");
        if request.is_in_flight() {
            let before = if self.has_in_flight() { self.largest_write } else { 0 };
            self.largest_write = before.max(request.bytes());
            self.totals.in_flight += 1;
            self.totals.bytes_in_flight += request.bytes();
            self.totals.parts += request.parts();
        }
        self.totals.bytes += request.bytes();
        self.requests.push_back(Waiting { since_us, request });
    }

    /// Whether the newest request is a read.
    pub fn ends_with_read(&self) -> bool {
        matches!(self.requests.back(), Some(Waiting { request: Pending::Read { .. }, .. }))
    }

    pub fn front(&self) -> Option<&Waiting> {
        self.requests.front()
    }

    /// Removes the front, and releases what it has reserved.
    pub fn pop(&mut self, shared: &Shared) -> Option<Waiting> {
        let waiting = self.requests.pop_front()?;
        self.totals.remove(shared, &waiting.request);
        self.trim_grant(&shared.settings.flow);
        self.drop_plans_unless_needed();
        Some(waiting)
    }

    /// Returns the part of the reservation that belongs to reads that have left the queue.
    pub fn take_unneeded_reservation(&mut self) -> Grant {
        let Totals { reservation, expected, .. } = &mut self.totals;
        reservation.split_off(reservation.bytes().saturating_sub(*expected))
    }

    /// Drops all plans once no write or sync is in flight. The reads may then wait for the budget,
    /// so they must hold no part of it.
    fn drop_plans_unless_needed(&mut self) {
        if self.has_in_flight() {
            return;
        }
        self.totals.reservation.shrink_to(0, Class::Light);
        if 0 < std::mem::take(&mut self.totals.expected) {
            self.totals.work = 0;
            for request in after_last_write(&mut self.requests) {
                if let Pending::Read { expected, work, pin, .. } = request {
                    (*expected, *work, *pin) = (0, 0, None);
                }
            }
        }
    }

    /// Removes the first request, unless it waits for a result from the replica.
    pub fn pop_decided(&mut self, shared: &Shared) -> Option<Waiting> {
        if self.front()?.request.is_in_flight() { None } else { self.pop(shared) }
    }

    /// Puts a read back at the front, if it could not be answered after [`Self::pop_decided`].
    pub fn put_back(&mut self, waiting: Waiting) {
        let Pending::Read { body, expected: 0, .. } = &waiting.request else {
            unreachable!("only a read without a plan can be left unanswered")
        };
        self.totals.bytes += body.len();
        self.requests.push_front(waiting);
    }

    /// Whether a write or sync may be queued behind the newest reads. Each of them must fit the
    /// limits or get a pin. They are planned only here, so other reads do not pay for estimates.
    pub fn plan_reads(&mut self, shared: &Shared, state: &State, turn: &mut Turn) -> bool {
        let mut is_planned = true;
        for request in after_last_write(&mut self.requests) {
            let Pending::Read { header, body, expected, work, pin } = request else { continue };
            if state.has_ending_sessions() {
                // The read may have to wait until a closing session's ephemerals are deleted.
                is_planned = false;
            } else if *expected == 0 {
                turn.spend(work::parse(body.len()));
                match self.totals.plan_read(shared, state, (header.op, body), self.largest_write) {
                    Some(plan) => (*expected, *work, *pin) = plan,
                    None => is_planned = false,
                }
                self.totals.expected += *expected;
                self.totals.work += *work;
            }
            if !is_planned {
                break;
            }
        }
        if !is_planned {
            self.release_unused_pins();
        }
        is_planned
    }

    /// Frees the pins of the reads that have no write behind them, for other connections.
    fn release_unused_pins(&mut self) {
        for request in after_last_write(&mut self.requests) {
            if let Pending::Read { expected, work, pin: pin @ Some(_), .. } = request {
                self.totals.expected -= std::mem::take(expected);
                self.totals.work -= std::mem::take(work);
                *pin = None;
            }
        }
    }

    /// Replaces the write `xid` with `answer`, which is sent after the earlier replies. Returns
    /// whether the queue has such a write.
    #[must_use]
    pub fn decide(&mut self, shared: &Shared, xid: i32, answer: Pending) -> bool {
        let mut requests = self.requests.iter_mut().map(|waiting| &mut waiting.request);
        let found =
            requests.find(|it| matches!(it, Pending::Write { xid: its, .. } if *its == xid));
        let Some(request) = found else { return false };
        self.totals.remove(shared, request);
        *request = answer;
        self.trim_grant(&shared.settings.flow);
        self.drop_plans_unless_needed();
        true
    }

    /// Notes that the remaining requests wait only for the client to read, or for the connection's
    /// next turn. They do not count towards `globalOutstandingLimit` meanwhile, or a slow reader
    /// would throttle all clients.
    pub fn defer(&mut self, shared: &Shared) {
        if !std::mem::replace(&mut self.deferred, true) {
            shared.add_outstanding(-(self.len() as i64));
        }
    }

    /// Undoes [`Self::defer`].
    pub fn resume(&mut self, shared: &Shared) {
        if std::mem::take(&mut self.deferred) {
            shared.add_outstanding(self.len() as i64);
        }
    }

    pub fn is_deferred(&self) -> bool {
        self.deferred
    }

    /// Drops all requests unanswered, but keeps their grant. They stay in the queues of the leader
    /// and the disk, so a client could otherwise exceed every limit by reconnecting.
    pub fn abandon(&mut self, shared: &Shared) {
        self.resume(shared);
        shared.add_outstanding(-(self.len() as i64));
        let RequestQueue { requests, grant, .. } = std::mem::take(self);
        requests.iter().for_each(|waiting| waiting.request.release_large_bytes(shared));
        self.grant = grant;
    }
}
