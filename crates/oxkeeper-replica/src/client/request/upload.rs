//! Grants the memory for a large request while most of it is still in its socket.
//!
//! Large writes that arrive, large reads, and writes in flight each have a separate limit. A slow
//! sender thus takes no capacity from the log, and a slow log does not delay a setWatches.

use super::limits::{goes_to_replica, waits_for_barrier};
use super::{Batch, split_request};
use crate::client::{Client, Inner, Progress};
use crate::flow::admission::{Class, Grant};
use crate::flow::pause::{Limit, Pause};
use crate::shared::Shared;

/// A shorter request is light. Its socket can hold all of it, so it arrives quickly.
const LIGHT_BYTES: usize = 256 << 10;

/// The memory of a connection's requests that are not in flight.
#[derive(Debug, Default)]
pub(in crate::client) struct Upload {
    /// The grant of a large request, from before it arrives until it is answered or in flight.
    pub grant: Grant,
    /// The length of the first frame of the input with its prefix, once that may arrive, or 0.
    len: usize,
    /// The bytes of input that the driver holds.
    held: usize,
    /// Covers the input and the queued reads, as far as they are neither free nor granted.
    spare: Grant,
}

impl Upload {
    /// The bytes of input that were left after the last turn.
    pub fn held(&self) -> usize {
        self.held
    }

    /// Notes that a frame has been consumed. It keeps its grant if it `is_queued_read`.
    pub(super) fn note_taken(&mut self, is_queued_read: bool) {
        self.len = 0;
        if !is_queued_read {
            self.grant = Grant::default();
        }
    }

    /// Whether the grant belongs to a request that has arrived.
    pub(super) fn is_answering(&self) -> bool {
        self.len == 0 && 0 < self.grant.bytes()
    }

    /// Lets the first `len` bytes of the input arrive.
    pub(super) fn allow(&mut self, len: usize) {
        self.len = len;
    }
}

impl Inner {
    /// Notes at the end of a turn that `left` bytes of the input are not consumed.
    pub(super) fn note_input(&mut self, shared: &Shared, left: usize, progress: &mut Progress) {
        self.upload.held = left;
        self.count_input(shared);
        progress.granted = self.upload.len;
        progress.holds_grant = 0 < self.upload.grant.bytes();
    }

    /// Releases the grant of a read that has been answered, and counts the remaining requests.
    pub(in crate::client) fn count_input(&mut self, shared: &Shared) {
        if self.upload.is_answering() && self.pending.is_empty() {
            self.upload.note_taken(false);
        }
        let bytes = self.upload.held + self.pending.waiting_bytes();
        let bytes = bytes.saturating_sub(self.upload.grant.bytes());
        let free = shared.settings.flow.free_bytes;
        // Rounding keeps most requests away from the counter, which all threads share.
        let bytes = bytes.saturating_sub(free).next_multiple_of(free.max(1));
        self.upload.spare.overdraw(&shared.spare, bytes, Class::Heavy);
        self.upload.spare.shrink_to(bytes, Class::Heavy);
    }
}

impl Client {
    /// Notes that the socket is full, so that the driver holds `bytes` of input without calling
    /// [`Self::on_input`]. The connection also gives up its share of `globalOutstandingLimit`.
    pub fn hold_input(&self, shared: &Shared, bytes: usize) {
        let mut inner = self.inner.lock();
        (inner.upload.held, inner.held_back) = (bytes, None);
        inner.count_input(shared);
    }

    /// Whether other connections wait for memory that a large request of this one holds.
    pub fn delays_requests(&self) -> bool {
        self.inner.lock().upload.grant.delays_others()
    }
}

impl Batch<'_> {
    /// Lets the rest of the incomplete frame at the end of `buf` arrive, or pauses the connection.
    pub(super) fn admit_upload(&self, inner: &mut Inner, buf: &[u8], progress: &mut Progress) {
        let (input, shared) = (&buf[progress.consumed..], self.shared);
        let Some((prefix, head)) = input.split_first_chunk() else { return };
        let len = u32::from_be_bytes(*prefix) as usize;
        if input.len() < shared.settings.flow.free_bytes
            || 0 < inner.upload.len
            || self.max_frame(inner) < len
            || split_request(inner, head).is_err()
        {
            return;
        }
        progress.pause = waits_for_barrier(inner, head).then_some(Pause::Barrier);
        progress.pause = progress.pause.or_else(|| self.delay(inner, len, input));
        if progress.pause.is_none() {
            let queue =
                if goes_to_replica(inner, head) { &shared.uploads } else { &shared.large_reads };
            let (bytes, place) = ((len, Class::of(len, LIGHT_BYTES)), &mut inner.request_place);
            let connection = &self.client.connection;
            match inner.upload.grant.grow_or_queue(queue, bytes, place, connection) {
                true => inner.upload.allow(4 + len),
                false => progress.pause = Some(Pause::Limit(Limit::ServerQueue)),
            }
        }
    }
}
