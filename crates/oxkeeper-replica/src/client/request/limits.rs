//! Decides whether a connection may take its next request, or why it must [pause](Pause).

use std::sync::Arc;

use oxkeeper_proto::OpCode;

use super::{Batch, count, split_request};
use crate::client::{ConnectionPhase, Inner, Progress, barrier};
use crate::flow::admission::Class;
use crate::flow::pause::{Limit, Pause};

/// Bytes that a request in flight takes in addition to its frame and identities, roughly.
const REQUEST_OVERHEAD: usize = 100;

impl Batch<'_> {
    /// Returns why the connection must wait, whatever its next request is.
    pub(super) fn pause_of_connection(&self, inner: &mut Inner) -> Option<Pause> {
        let limits = &self.shared.settings.limits;
        let flow = &self.shared.settings.flow;
        match inner.phase {
            ConnectionPhase::Connecting => return Some(Pause::Handshake),
            _ if inner.login.is_some() => return Some(Pause::Login),
            ConnectionPhase::Closing => return None,
            _ if inner.pending.is_deferred() => return Some(Pause::Replies),
            _ => {}
        }
        // Throttle only if a request is pending, so each connection can always have one.
        if !inner.pending.is_empty() {
            let outstanding = self.shared.outstanding();
            if 0 < limits.throttle_max_requests && limits.throttle_max_requests <= outstanding {
                count(&self.shared.metrics.request_throttle_wait_count);
                inner.throttled_since_ms.get_or_insert(self.now_ms());
                return Some(Pause::Limit(Limit::Throttle));
            }
            if inner.upload.is_answering() {
                return Some(Pause::EarlierRequests);
            }
            let lacks_spare = || !self.shared.has_spare_input(1);
            if inner.pending.is_full(flow)
                || flow.free_bytes < inner.pending.waiting_bytes() && lacks_spare()
            {
                return Some(Pause::Limit(Limit::ConnectionQueue));
            }
            // Without equal shares, the connection that is answered first would take all places.
            let sharers = Arc::strong_count(&self.shared.held_back) - 1;
            if limits.global_outstanding < outstanding.max((sharers * inner.pending.len()) as i64) {
                return Some(Pause::Limit(Limit::Outstanding));
            }
        }
        inner.out.is_full(flow).then_some(Pause::Limit(Limit::Output))
    }

    /// Returns why `frame`, the first request of `input`, must wait. A write or sync that need not
    /// wait has its bytes reserved afterwards.
    pub(super) fn pause_of_request(
        &mut self,
        inner: &mut Inner,
        frame: &[u8],
        input: &[u8],
    ) -> Option<Pause> {
        if waits_for_barrier(inner, frame) {
            return Some(Pause::Barrier);
        }
        if !self.turn.admits_more() {
            return Some(Pause::Turn);
        }
        if let Some(delay) = self.delay(inner, frame.len(), input) {
            return Some(delay);
        }
        if !inner.pending.is_empty() && self.reads_system_path(inner, frame) {
            // This read may enable Keeper's features, which must not affect queued requests.
            return Some(Pause::EarlierRequests);
        }
        if !goes_to_replica(inner, frame) {
            return None;
        }
        if !inner.pending.plan_reads(self.shared, self.state, self.turn) {
            return Some(Pause::Limit(Limit::QueuedReads));
        }
        let shared = self.shared;
        let share = shared.settings.flow.fair_work;
        if let Some(pause) =
            shared.fairness.pause(share, inner.pending.load(), || shared.load(), self.now_us)
        {
            return Some(pause);
        }
        (!self.reserve(inner, frame)).then_some(Pause::Limit(Limit::ServerQueue))
    }

    /// Counts a limit once for each request that it holds back. `buf` is the input of this call.
    pub(super) fn count_pause(&self, inner: &mut Inner, progress: &Progress, buf: &[u8]) {
        let has_input = progress.consumed < buf.len();
        let limit = if has_input { progress.pause.and_then(Pause::limit) } else { None };
        if limit == Some(Limit::Outstanding) {
            inner.held_back.get_or_insert_with(|| self.shared.held_back.clone());
        } else if progress.pause != Some(Pause::Turn) {
            inner.held_back = None;
        }
        let before = std::mem::replace(&mut inner.limited_by, limit);
        if let Some(limit) = limit
            && (progress.consumed > 0 || before != Some(limit))
        {
            let metrics = &self.shared.metrics;
            metrics.connection_pauses.add(limit);
            let until_us = progress.pause.and_then(Pause::until_us).unwrap_or(0);
            match limit {
                Limit::Rate => metrics.rate_limit_waits.add(until_us.saturating_sub(self.now_us)),
                Limit::Guard => metrics.guard_waits.add(until_us.saturating_sub(self.now_us)),
                _ => {}
            }
        }
    }

    /// Gets the grant for a write or sync. Returns false if the connection must wait for it.
    fn reserve(&mut self, inner: &mut Inner, frame: &[u8]) -> bool {
        // The identities travel to the leader with every request.
        let ids: usize = inner.ids.iter().map(|id| id.scheme.len() + id.id.len()).sum();
        self.frame_bytes = frame.len() + ids + REQUEST_OVERHEAD;
        let (flow, Inner { pending, request_place: place, .. }) =
            (&self.shared.settings.flow, inner);
        let bytes = pending.bytes_to_grant(flow, self.frame_bytes);
        let class = Class::of(pending.bytes() + self.frame_bytes, flow.light_connection_bytes);
        let (requests, connection) = (&self.shared.admission, &self.client.connection);
        // A place that the frame had before it was complete is in another queue.
        place.take_if(|place| !place.is_in(requests));
        pending.grant.grow_or_queue(requests, (bytes, class), place, connection)
    }
}

/// Whether the request must wait until the earlier writes of its resumed session are applied.
pub(super) fn waits_for_barrier(inner: &Inner, frame: &[u8]) -> bool {
    inner.awaits_barrier
        && split_request(inner, frame).is_ok_and(|(_, op, _)| !barrier::is_exempt(op))
}

/// Whether `frame` is a write or a sync.
pub(super) fn goes_to_replica(inner: &Inner, frame: &[u8]) -> bool {
    let op = split_request(inner, frame).ok().and_then(|(_, op, _)| OpCode::from_code(op));
    inner.phase == ConnectionPhase::Established
        && op.is_some_and(|op| op.needs_quorum() || op == OpCode::CloseSession)
}
