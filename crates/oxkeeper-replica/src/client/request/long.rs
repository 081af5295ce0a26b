//! Receives a multiRead above `jute.maxbuffer` in parts, within the budget for long requests.
//!
//! Source: `docs/spec/keeper-extensions.md` 2.

use oxkeeper_proto::client::RequestHeader;
use oxkeeper_proto::keeper::Features;
use oxkeeper_state::serve::work;

use super::{Batch, split_request};
use crate::client::{Inner, Progress};
use crate::flow::input_budget::Share;
use crate::flow::pause::{Limit, Pause};

/// A client is closed if it stops sending an oversized request for this long while other such
/// requests wait for memory. The value is half of ClickHouse's timeout for a reply.
const STALL_LIMIT_MS: u64 = 5000;

/// A request above `jute.maxbuffer`, from its first bytes until it is answered.
pub(in crate::client) struct LongRequest {
    pub share: Share,
    header: RequestHeader,
    /// The body so far. It moves to the queue when it is complete.
    body: Vec<u8>,
    missing: usize,
    /// When the server took the request's first bytes, and its latest bytes. Reset to `None` when
    /// the request has to wait for the memory budget.
    times_ms: Option<(u64, u64)>,
}

impl Inner {
    /// Whether the next input continues a request above `jute.maxbuffer`.
    pub(super) fn is_in_long_request(&self) -> bool {
        self.long_request.as_ref().is_some_and(|request| request.missing > 0)
    }

    /// Shows the body that [`Self::take_long_body`] would return.
    pub(super) fn long_body(&self) -> Option<&[u8]> {
        self.long_request.as_ref().map(|request| &*request.body).filter(|body| !body.is_empty())
    }

    /// Returns the body of a long request that has just become complete.
    pub(super) fn take_long_body(&mut self) -> Option<Box<[u8]>> {
        let request = self.long_request.as_mut().filter(|request| !request.body.is_empty())?;
        Some(std::mem::take(&mut request.body).into())
    }

    /// Releases the budget of a long request that has been answered.
    pub(in crate::client) fn release_long_request(&mut self) {
        if self.long_request.is_some() && !self.is_in_long_request() && self.pending.is_empty() {
            self.long_request = None;
        }
    }
}

impl Batch<'_> {
    /// Starts to receive the next, incomplete frame of `buf` in parts, if the frame exceeds
    /// `jute.maxbuffer`. [`Self::next_request`] has already checked its length and operation.
    pub(super) fn begin_long_request(
        &mut self,
        inner: &mut Inner,
        buf: &[u8],
        progress: &mut Progress,
    ) {
        let Some((prefix, frame)) = buf[progress.consumed..].split_first_chunk() else { return };
        let len = u32::from_be_bytes(*prefix) as usize;
        if inner.features == Features::NONE || len <= self.max_frame(inner) {
            return;
        }
        let Ok((xid, op, body)) = split_request(inner, frame) else { return };
        if progress.consumed > 0 {
            // One `on_input` call takes whole frames or a partial frame, never both.
            self.turn.interrupt();
        }
        if progress.consumed > 0 || !inner.pending.is_empty() {
            progress.pause = Some(Pause::EarlierRequests);
            return;
        }
        let xid = inner.wide_xids.as_mut().map_or(xid as i32, |xids| xids.narrow(xid, op));
        let header_bytes = frame.len() - body.len();
        inner.long_request = Some(Box::new(LongRequest {
            share: self.shared.output_budget.long_requests.join(len),
            header: RequestHeader { xid, op },
            body: Vec::new(),
            missing: len - header_bytes,
            times_ms: None,
        }));
        progress.consumed = 4 + header_bytes;
        self.continue_long_request(inner, body, progress);
    }

    /// Takes the next bytes of the long request from `buf`, and queues it when it is complete.
    pub(super) fn continue_long_request(
        &mut self,
        inner: &mut Inner,
        buf: &[u8],
        progress: &mut Progress,
    ) {
        let request = inner.long_request.as_mut().expect("a long request has begun");
        let (part, now_ms) = (&buf[..buf.len().min(request.missing)], self.now_ms());
        progress.is_partial = true;
        if !part.is_empty() && !request.share.grow(part.len(), &self.client.connection) {
            request.times_ms = None;
            progress.pause = Some(Pause::Limit(Limit::ServerQueue));
            return;
        }
        let (began_ms, last_ms) = request.times_ms.get_or_insert((now_ms, now_ms));
        if !part.is_empty() {
            *last_ms = now_ms;
            self.client.keep_alive(now_ms);
        }
        let is_slow = *last_ms + STALL_LIMIT_MS <= now_ms
            || *began_ms + STALL_LIMIT_MS.max(self.client.timeout_ms() as u64) <= now_ms;
        request.body.extend_from_slice(part);
        request.missing -= part.len();
        progress.consumed += part.len();
        self.turn.spend(work::copy(part.len()));
        if request.missing == 0 {
            let header = request.header;
            inner.stats.received += 1;
            progress.close = self.request(inner, header, &[]).err();
            progress.pause = Some(Pause::Turn);
            self.turn.interrupt();
        } else if is_slow && request.share.delays_others() {
            progress.close = Some(
                "the client sends a long multiRead too slowly, and other clients wait for the \
                 memory that it holds"
                    .to_owned(),
            );
        }
    }
}
