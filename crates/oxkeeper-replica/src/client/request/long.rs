//! Receives a multiRead above `jute.maxbuffer` in parts, once all of its memory is granted.
//!
//! Source: `docs/spec/keeper-extensions.md` 2.

use oxkeeper_proto::client::RequestHeader;
use oxkeeper_proto::keeper::Features;
use oxkeeper_state::serve::work;

use super::{Batch, split_request};
use crate::client::{Inner, Progress};
use crate::flow::admission::Class;
use crate::flow::pause::{Limit, Pause};

/// A shorter request is light, so that the largest requests do not delay it.
const LIGHT_BYTES: usize = 16 << 20;
/// The bytes of a long request that the driver may hold at once.
const PART_BYTES: usize = 64 << 10;

/// A request above `jute.maxbuffer`, while it arrives.
pub(in crate::client) struct LongRequest {
    header: RequestHeader,
    /// The body so far. It moves to the queue when it is complete.
    body: Vec<u8>,
    missing: usize,
}

impl Inner {
    /// Shows the body that [`Self::take_long_body`] would return.
    pub(super) fn long_body(&self) -> Option<&[u8]> {
        self.long_request.as_ref().map(|request| &*request.body)
    }

    /// Returns the body of a long request that has just become complete.
    pub(super) fn take_long_body(&mut self) -> Option<Box<[u8]>> {
        Some(self.long_request.take()?.body.into())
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
        let (requests, place) = (&self.shared.large_reads, &mut inner.request_place);
        let bytes = (len, Class::of(len, LIGHT_BYTES));
        if !inner.upload.grant.grow_or_queue(requests, bytes, place, &self.client.connection) {
            progress.pause = Some(Pause::Limit(Limit::ServerQueue));
            return;
        }
        inner.upload.allow(PART_BYTES);
        let xid = inner.wide_xids.as_mut().map_or(xid as i32, |xids| xids.narrow(xid, op));
        let header_bytes = frame.len() - body.len();
        inner.long_request = Some(Box::new(LongRequest {
            header: RequestHeader { xid, op },
            body: Vec::new(),
            missing: len - header_bytes,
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
        let part = &buf[..buf.len().min(request.missing)];
        progress.is_partial = true;
        if !part.is_empty() {
            self.client.keep_alive(self.now_ms());
        }
        request.body.extend_from_slice(part);
        request.missing -= part.len();
        progress.consumed += part.len();
        self.turn.spend(work::copy(part.len()));
        if request.missing == 0 {
            let header = request.header;
            inner.stats.received += 1;
            progress.close = self.request(inner, header, &[]).err();
            inner.long_request = None;
            inner.upload.note_taken(inner.pending.ends_with_read());
            progress.pause = Some(Pause::Turn);
            self.turn.interrupt();
        }
    }
}
