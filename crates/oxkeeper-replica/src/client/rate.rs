//! Delays the requests of a connection that has a [rate limit](crate::flow::rate_limits).
//!
//! A client gives up a connection that is silent, or whose ping stays unanswered. No request
//! therefore waits for long, and pings are answered ahead of the delayed requests.
//! Source: `docs/spec/controls.md` 3.

use std::sync::Arc;

use oxkeeper_proto::client::{ReplyHeader, XID_PING};
use oxkeeper_proto::{OpClass, OpCode};

use super::request::{Batch, next_frame, split_request};
use super::{ConnectionPhase, Inner};
use crate::flow::limits::FlowLimits;
use crate::flow::pause::{Limit, Pause};
use crate::flow::rate_limits::{Bucket, MAX_DELAY_US};

/// The requests with which a client keeps, resumes or ends its session are never delayed.
const EXEMPT: [OpCode; 6] = {
    use OpCode::{Auth, CloseSession, Ping, Sasl, SetWatches, SetWatches2};
    [Ping, CloseSession, Auth, Sasl, SetWatches, SetWatches2]
};
/// A request waits for at most the session timeout divided by this.
const DELAYS_PER_TIMEOUT: u64 = 6;
/// While the guard closes connections, a new one waits this many µs with its first write.
const FIRST_WRITE_US: u64 = 1_000_000;
/// With this many bytes of input, the driver may have left a ping in the socket.
const DEEP_PIPELINE_BYTES: usize = FlowLimits::DEFAULT.free_bytes;
/// Such a connection gets up to this many replies to unseen pings in one session timeout.
const HEARTBEATS_PER_TIMEOUT: u64 = 16;

/// The rate limits of one connection.
#[derive(Debug, Default)]
pub(super) struct Pacer {
    /// The generation of the limits and the number of identities for which `buckets` was chosen.
    chosen_for: (u64, usize),
    buckets: Vec<Arc<Bucket>>,
    /// The number of the request that was counted last, and when it may be served, in µs.
    slot: Option<(u64, u64)>,
    /// The bytes of replies that were counted so far. They delay the request after them.
    counted_reply_bytes: u64,
    /// The pings in the input that have had their replies.
    answered_pings: usize,
    /// The earliest time of the next reply to an unseen ping, in µs.
    next_heartbeat_us: u64,
}

impl Batch<'_> {
    /// Returns the delay of the first request of `input`, if it must wait. That request has `len`
    /// bytes, not all of which need to have arrived.
    #[inline]
    pub(super) fn delay(&self, inner: &mut Inner, len: usize, input: &[u8]) -> Option<Pause> {
        let frame = &input[4..input.len().min(4 + len)];
        if inner.meter.penalty.is_some()
            && opcode(inner, frame).is_some_and(|op| !EXEMPT.contains(&op))
            && let Some(until_us) = inner.penalty_end_us(self.now_us, len)
        {
            self.client.keep_alive(self.now_us / 1000);
            return Some(Pause::Delay { limit: Limit::Guard, until_us });
        }
        if self.shared.guard.is_exhausted()
            && let Some(until_us) = self.first_write_us(inner, frame)
        {
            self.client.keep_alive(self.now_us / 1000);
            return Some(Pause::Delay { limit: Limit::Guard, until_us });
        }
        match self.shared.rate_limits.generation() {
            0 => None,
            generation => {
                let until_us = self.pace(inner, generation, (frame, len), input)?;
                Some(Pause::Delay { limit: Limit::Rate, until_us })
            }
        }
    }

    /// Returns until when a write on a new connection waits, in µs. The guard may close the
    /// connection for it, and a client that returned at once would loop and fill the log.
    #[cold]
    fn first_write_us(&self, inner: &Inner, frame: &[u8]) -> Option<u64> {
        let is_write = inner.phase == ConnectionPhase::Established
            && opcode(inner, frame).is_some_and(|op| op.class() == OpClass::Write);
        let delay_us = FIRST_WRITE_US.min(self.timeout_us() / DELAYS_PER_TIMEOUT);
        let until_us = inner.stats.established_ms * 1000 + delay_us;
        (is_write && self.now_us < until_us).then_some(until_us)
    }

    #[cold]
    fn pace(
        &self,
        inner: &mut Inner,
        generation: u64,
        (frame, len): (&[u8], usize),
        input: &[u8],
    ) -> Option<u64> {
        let op = opcode(inner, frame).filter(|_| inner.phase == ConnectionPhase::Established)?;
        let pacer = inner.pacer.get_or_insert_default();
        if pacer.chosen_for != (generation, inner.ids.len()) {
            pacer.chosen_for = (generation, inner.ids.len());
            pacer.buckets = self.shared.rate_limits.buckets_of(self.client.peer.ip(), &inner.ids);
            pacer.counted_reply_bytes = inner.stats.read_bytes;
        }
        if pacer.buckets.is_empty() || EXEMPT.contains(&op) {
            return None;
        }
        let number = inner.meter.reset_requests + inner.stats.received;
        pacer.slot.take_if(|(counted, _)| *counted != number);
        let (_, at_us) = *pacer.slot.get_or_insert_with(|| {
            let counted = std::mem::replace(&mut pacer.counted_reply_bytes, inner.stats.read_bytes);
            let bytes = len as u64 + inner.stats.read_bytes - counted;
            let at_us = pacer.buckets.iter().map(|it| it.reserve(self.now_us, bytes)).max();
            let longest_us = MAX_DELAY_US.min(self.timeout_us() / DELAYS_PER_TIMEOUT);
            (number, at_us.unwrap_or(0).min(self.now_us + longest_us))
        });
        (self.now_us < at_us).then(|| {
            self.answer_pings(inner, input);
            at_us
        })
    }

    /// Answers the new pings in `input`, which begins with a delayed request.
    fn answer_pings(&self, inner: &mut Inner, input: &[u8]) {
        let (mut rest, mut pings) = (input, 0_usize);
        while let Ok(Some(frame)) = next_frame(rest, usize::MAX) {
            pings += usize::from(opcode(inner, frame) == Some(OpCode::Ping));
            rest = &rest[4 + frame.len()..];
        }
        let Some(pacer) = &mut inner.pacer else { return };
        let mut replies = pings.saturating_sub(pacer.answered_pings);
        pacer.answered_pings += replies;
        if DEEP_PIPELINE_BYTES <= input.len() && pacer.next_heartbeat_us <= self.now_us {
            pacer.next_heartbeat_us = self.now_us + self.timeout_us() / HEARTBEATS_PER_TIMEOUT;
            replies = replies.max(1);
        }
        for _ in 0..replies {
            // The reply has no zxid, because it overtakes requests and shows nothing of the tree.
            inner.out.put_header(ReplyHeader { xid: XID_PING, zxid: -1, err: 0 });
            inner.stats.sent += 1;
        }
        self.client.keep_alive(self.now_us / 1000);
    }

    fn timeout_us(&self) -> u64 {
        u64::from(self.client.timeout_ms().unsigned_abs()) * 1000
    }
}

impl Inner {
    /// Returns whether the ping that is being taken from the input has had its reply.
    pub(super) fn take_answered_ping(&mut self) -> bool {
        let Some(pacer) = self.pacer.as_mut().filter(|it| it.answered_pings > 0) else {
            return false;
        };
        pacer.answered_pings -= 1;
        true
    }
}

fn opcode(inner: &Inner, frame: &[u8]) -> Option<OpCode> {
    OpCode::from_code(split_request(inner, frame).ok()?.1)
}
