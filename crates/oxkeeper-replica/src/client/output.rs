//! The output buffer of one connection, and the accounting of its size.

use std::sync::atomic::Ordering;

use oxkeeper_proto::client::{ConnectResponse, EventKind, ReplyHeader};
use oxkeeper_proto::client::{XID_NOTIFICATION, put_frame, put_notification};
use oxkeeper_proto::{Encode, Zxid};

use super::Client;
use super::backlog::Backlog;
use super::budget::{Charge, LARGE_OUTPUT};
use super::statistics::FrameSizes;
use crate::limits::FlowLimits;
use crate::shared::Shared;

/// A client is a slow reader once it leaves this many bytes of [unpaced](Outgoing::unpaced_len)
/// output, such as notifications, unread. The output of all slow readers together is bounded.
pub const SLOW_READER_BYTES: usize = 1 << 20;
/// A client is closed if its unsent output that back-pressure cannot limit, such as notifications,
/// exceeds this many bytes. The limit is raised to twice `jute.maxbuffer` if that is larger.
const MAX_UNPACED_BYTES: usize = 64 << 20;
/// Bytes of a reply before its body: the length prefix, xid, zxid and error code.
pub(super) const REPLY_HEAD: usize = 20;

/// Maximum capacity that an empty output buffer reserves in advance.
const MAX_RESERVED_BYTES: usize = 16 << 10;

/// Encoded frames that the connection's writer has not taken yet.
#[derive(Debug, Default)]
pub(super) struct Outgoing {
    bytes: Vec<u8>,
    /// How many of `bytes` are already counted in the statistics of frame sizes.
    measured: usize,
    /// The size of the last output that was taken. An empty buffer reserves this capacity.
    typical_bytes: usize,
    /// How many of `bytes` are replies to reads that back-pressure has let through.
    paced: usize,
    /// Older output that must be sent before `bytes`. An empty backlog is stored as `None`.
    backlog: Option<Box<Backlog>>,
    /// Bytes that were reserved for the next reply.
    reserved: usize,
    /// Bytes that were reserved for replies but not used. They count as output until the output is
    /// taken, because a refused multiRead has a short reply but still costs the time and memory.
    dropped: usize,
    /// The share of this output in the budget.
    charge: Charge,
    taken: Taken,
    /// The notifications held back while a read is answered in steps. `None` at other times.
    held: Option<Box<Held>>,
}

/// Notifications that wait for a read to end. They are dropped if the connection closes first.
#[derive(Debug, Default)]
struct Held {
    bytes: Vec<u8>,
    /// How many of `bytes` [`Outgoing::measure`] has counted.
    measured: usize,
    /// Whether the output ends with a part of the read's reply.
    is_in_frame: bool,
}

/// Output that the connection's writer has taken and still holds in memory.
#[derive(Debug, Default)]
struct Taken {
    charge: Charge,
    /// The bytes of this output that back-pressure does not bound, such as notifications (see
    /// [`Outgoing::unpaced_len`]). 0 if the output is too small to count towards the budget.
    unpaced: usize,
}

impl Outgoing {
    /// Bytes that back-pressure does not bound: notifications, replies to writes, and replies to
    /// reads that turned out larger than expected. Only these can get a client closed.
    pub fn unpaced_len(&self) -> usize {
        self.bytes.len() - self.paced + self.backlog_bytes() + self.held_bytes()
    }

    /// Like [`Self::unpaced_len`], including what the writer has taken and not yet written.
    pub fn unread(&self) -> usize {
        self.unpaced_len() + self.taken.unpaced
    }

    /// Bytes that the writer has not taken yet, as the budget counts them.
    fn queued(&self) -> usize {
        self.bytes.len() + self.dropped + self.backlog_bytes() + self.held_bytes()
    }

    /// Reserves about `bytes` in the output budget for a reply. Returns false if the reply must
    /// wait. In that case `client` is woken when the budget has capacity again.
    pub fn reserve(&mut self, shared: &Shared, client: &Client, bytes: usize) -> bool {
        let total = self.queued() + bytes;
        if total < LARGE_OUTPUT {
            return true;
        }
        let waiter = (client.id, &client.connection);
        let granted = shared.output_budget.reserve(&mut self.charge, total, waiter);
        self.reserved = if granted { bytes } else { 0 };
        granted
    }

    /// Cancels the last [`Self::reserve`], because the reply will not be built yet.
    pub fn cancel_reservation(&mut self) {
        self.reserved = 0;
    }

    /// Replaces the last reservation in the budget with the appended reply's real size, `bytes`.
    pub fn settle(&mut self, shared: &Shared, bytes: usize) {
        self.dropped += std::mem::take(&mut self.reserved).saturating_sub(bytes);
        self.charge.set(&shared.output_budget, self.queued());
    }

    /// Whether this output, or the output that the writer holds, counts towards the budget.
    pub fn is_charged(&self) -> bool {
        !self.charge.is_empty() || !self.taken.charge.is_empty()
    }

    /// Releases the charge for the output that the writer has written and freed.
    pub fn written(&mut self) {
        self.taken = Taken::default();
    }

    /// Notes that the last `bytes` of the output were let through by back-pressure.
    pub fn note_paced(&mut self, bytes: usize) {
        self.paced += bytes;
    }

    pub fn has_backlog(&self) -> bool {
        self.backlog.is_some()
    }

    fn backlog_bytes(&self) -> usize {
        self.backlog.as_ref().map_or(0, |backlog| backlog.stored_bytes())
    }

    /// Moves the output to the backlog. The last `bytes` of the output are the reply to `request`.
    /// If an equal request has had the same reply, the two replies share one stored body.
    pub fn move_to_backlog(&mut self, shared: &Shared, request: (i32, Box<[u8]>), bytes: usize) {
        self.record_sizes(shared);
        let before = self.backlog_bytes();
        let (head, body) = self.bytes.split_at(self.bytes.len() - bytes + REPLY_HEAD);
        self.backlog.get_or_insert_default().push(head, request, body);
        shared.unread.fetch_add(self.backlog_bytes() - before, Ordering::Relaxed);
        self.bytes.clear();
        (self.measured, self.paced) = (0, 0);
    }

    /// The bytes that the buffers occupy, including unused capacity.
    pub fn capacity(&self) -> usize {
        self.bytes.capacity() + self.backlog_bytes() + self.held_bytes()
    }

    /// Frees the buffer if it is empty.
    pub fn shrink(&mut self) {
        if self.bytes.is_empty() {
            self.bytes = Vec::new();
        }
    }

    /// Whether so much output is unsent that the client's requests must wait.
    pub fn is_full(&self, limits: &FlowLimits) -> bool {
        self.bytes.len() + self.dropped > limits.output_bytes || self.has_backlog()
    }

    /// Whether so much [unpaced](Self::unpaced_len) output is unsent that the client is closed.
    pub fn is_too_long(&self, shared: &Shared) -> bool {
        self.unpaced_len()
            > MAX_UNPACED_BYTES.max(shared.settings.limits.max_buffer.saturating_mul(2))
    }

    /// Moves the output to `into`, which must be empty. A backlog is taken first, in parts.
    pub fn take(&mut self, into: &mut Vec<u8>) {
        debug_assert!(into.is_empty());
        self.written();
        if let Some(backlog) = &mut self.backlog {
            backlog.take(into, SLOW_READER_BYTES);
            if backlog.is_empty() {
                into.extend_from_slice(&self.bytes);
                let taken = Taken { charge: std::mem::take(&mut self.charge), unpaced: 0 };
                *self = Outgoing { taken, ..Outgoing::default() };
            }
            return;
        }
        if !self.bytes.is_empty() {
            self.typical_bytes = self.bytes.len().min(MAX_RESERVED_BYTES);
        }
        if !self.charge.is_empty() {
            let unpaced = self.unpaced_len();
            self.taken = Taken { charge: std::mem::take(&mut self.charge), unpaced };
        }
        std::mem::swap(&mut self.bytes, into);
        (self.measured, self.paced, self.dropped) = (0, 0, 0);
    }

    /// Drops the output. What the writer has already taken is still in memory, and in the budget.
    pub fn discard(&mut self) {
        let taken = Taken { charge: std::mem::take(&mut self.taken.charge), unpaced: 0 };
        *self = Outgoing { taken, ..Outgoing::default() };
    }

    /// Appends the response to a handshake. As in Apache ZooKeeper, the size statistics omit it.
    pub fn put_connect_response(&mut self, response: &ConnectResponse) {
        put_frame(&mut self.bytes, |out| response.encode(out));
        self.measured = self.bytes.len();
    }

    /// Appends a reply without a body.
    pub fn put_header(&mut self, header: ReplyHeader) {
        self.put_reply(header, |_| {});
    }

    /// Appends a reply whose body is written by `body`.
    pub fn put_reply(&mut self, header: ReplyHeader, body: impl FnOnce(&mut Vec<u8>)) {
        put_frame(self.frames(), |out| {
            header.encode(out);
            body(out);
        });
    }

    /// Appends a watch notification. It reserves no extra capacity, because thousands of
    /// connections may be notified at once.
    pub fn put_notification(&mut self, zxid: Zxid, kind: EventKind, path: &str) {
        let out = self.held.as_mut().map_or(&mut self.bytes, |held| &mut held.bytes);
        put_notification(out, zxid, kind, path);
    }

    /// Keeps further notifications out of the output until [`Self::release_notifications`].
    pub fn hold_notifications(&mut self) {
        assert!(!self.has_backlog(), "no read begins while the output is full");
        self.held.get_or_insert_default();
    }

    /// Inserts the held notifications `before_last` bytes before the end of the output.
    /// [`Self::measure`] must not have counted those last bytes yet.
    pub fn release_notifications(&mut self, before_last: usize) {
        if let Some(held) = self.held.take() {
            let at = self.bytes.len() - before_last;
            self.bytes.splice(at..at, held.bytes);
        }
    }

    fn held_bytes(&self) -> usize {
        self.held.as_ref().map_or(0, |held| held.bytes.len())
    }

    /// Appends a reply frame that was built elsewhere, if possible without copying it.
    pub fn put_long_reply(&mut self, reply: Vec<u8>) {
        match self.bytes.is_empty() {
            true => self.bytes = reply,
            false => self.bytes.extend_from_slice(&reply),
        }
    }

    /// Appends a part of a reply frame, while notifications are held. The first part must include
    /// the frame's header.
    pub fn put_part(&mut self, shared: &Shared, part: Vec<u8>) {
        self.record_sizes(shared);
        if let Some(len) = part.first_chunk().filter(|_| !self.is_in_frame()) {
            let mut sizes = FrameSizes::default();
            sizes.add(u32::from_be_bytes(*len) as usize, false);
            shared.metrics.response_bytes.fetch_add(sizes.replies, Ordering::Relaxed);
            shared.stats.responses(&sizes);
            self.held.get_or_insert_default().is_in_frame = true;
        }
        self.note_paced(part.len());
        self.put_long_reply(part);
        self.measured = self.bytes.len();
    }

    /// Whether [`Self::put_part`] has begun a frame that is not complete.
    pub fn is_in_frame(&self) -> bool {
        self.held.as_ref().is_some_and(|held| held.is_in_frame)
    }

    /// Queues notification frames to be sent when the current read ends.
    pub fn hold(&mut self, notifications: &[u8]) {
        self.held.get_or_insert_default().bytes.extend_from_slice(notifications);
    }

    /// Returns the buffer, to which the caller must append only whole frames.
    pub fn frames(&mut self) -> &mut Vec<u8> {
        if self.bytes.is_empty() {
            self.bytes.reserve(self.typical_bytes);
        }
        &mut self.bytes
    }

    /// Counts the newly appended frames in the budget and the statistics. Call it once per batch.
    pub fn measure(&mut self, shared: &Shared) {
        self.charge.set(&shared.output_budget, self.queued());
        let mut new = self.bytes.len() - self.measured;
        if let Some(held) = &mut self.held {
            new += held.bytes.len() - std::mem::replace(&mut held.measured, held.bytes.len());
        }
        if SLOW_READER_BYTES <= self.unread() {
            shared.unread.fetch_add(new, Ordering::Relaxed);
        }
        self.record_sizes(shared);
    }

    fn record_sizes(&mut self, shared: &Shared) {
        let mut new = &self.bytes[self.measured..];
        let mut sizes = FrameSizes::default();
        while let Some((len, rest)) = new.split_first_chunk::<4>() {
            let (frame, rest) = rest.split_at(u32::from_be_bytes(*len) as usize);
            sizes.add(frame.len(), frame.starts_with(&XID_NOTIFICATION.to_be_bytes()));
            new = rest;
        }
        if sizes.replies > 0 {
            shared.metrics.response_bytes.fetch_add(sizes.replies, Ordering::Relaxed);
        }
        shared.stats.responses(&sizes);
        self.measured = self.bytes.len();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_notification_reserves_little_capacity_after_long_replies() {
        let mut out = Outgoing::default();
        out.frames().resize(MAX_RESERVED_BYTES, 0);
        out.take(&mut Vec::new());
        out.put_notification(Zxid::ZERO, EventKind::NodeDataChanged, "/watched");
        let len = out.unpaced_len();
        assert!(out.capacity() <= 2 * len, "{} for {len}", out.capacity());
    }
}
