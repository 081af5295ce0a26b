//! The output buffer of one connection, and the accounting of its size.

use std::sync::atomic::Ordering;

use oxkeeper_proto::Encode;
use oxkeeper_proto::client::{ConnectResponse, ReplyHeader, XID_NOTIFICATION, put_frame};

use super::backlog::{Backlog, Sizes};
use super::fanout::{HEAD_BYTES, Notification};
use super::pinned::PinnedRead;
use super::statistics::FrameSizes;
use crate::flow::admission::{Class, Grant};
use crate::flow::budget::LARGE_OUTPUT;
use crate::flow::limits::FlowLimits;
use crate::shared::Shared;

/// A client is a slow reader once it leaves this many bytes of [unpaced](Outgoing::unpaced_len)
/// output, such as notifications, unread.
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
    /// Bytes that were reserved for replies but not used. They count as output until the output is
    /// taken, because a refused multiRead has a short reply but still costs the time and memory.
    dropped: usize,
    /// Covers [`Self::queued`] unless that is below [`FlowLimits::free_bytes`].
    pub reservation: Grant,
    taken: Taken,
    /// The notifications held back while a read is answered in steps. `None` at other times.
    held: Option<Box<Held>>,
    /// The bytes of shared notifications that are taken at once; see [`super::fanout`].
    part_bytes: usize,
    /// The bytes of notifications that were copied since the socket was last checked for them.
    unchecked: usize,
    /// The bytes of notifications that wait in the kernel, because the client does not read.
    unsent: usize,
}

/// Notifications that wait for a read to end. They are dropped if the connection closes first.
#[derive(Debug, Default)]
struct Held {
    notifications: Backlog,
    /// Whether the output ends with a part of the read's reply.
    is_in_frame: bool,
}

/// Output that the connection's writer has taken and still holds in memory.
#[derive(Debug, Default)]
struct Taken {
    reservation: Grant,
    /// The bytes of this output that back-pressure does not bound, such as notifications (see
    /// [`Outgoing::unpaced_len`]).
    unpaced: usize,
}

impl Outgoing {
    /// Bytes that back-pressure does not bound: notifications and replies to writes. Only these get
    /// a client closed as a slow reader.
    pub fn unpaced_len(&self) -> usize {
        let unpaced = |sizes: Sizes| sizes.own - sizes.paced + sizes.notifications;
        self.bytes.len() - self.paced + self.sum(|backlog| unpaced(backlog.sizes()))
    }

    /// Like [`Self::unpaced_len`], including what the writer has taken and not yet written.
    pub fn unread(&self) -> usize {
        self.unpaced_len() + self.taken.unpaced
    }

    /// The memory that [`Self::unread`] takes, with the kernel's and without the shared blocks.
    pub fn unread_memory(&self) -> usize {
        self.unread() - self.sum(|it| it.sizes().notifications)
            + self.sum(Backlog::overhead)
            + self.unsent
    }

    /// See [`Client::lag`].
    pub fn lag(&self, shared: &Shared) -> u64 {
        let held = self.held.as_ref().map(|held| &held.notifications);
        let mut backlogs = self.backlog.as_deref().into_iter().chain(held);
        backlogs
            .find_map(Backlog::oldest_notifications)
            .map_or(0, |it| it.lag(&shared.notifications))
    }

    /// Adds up a size of the backlog and of the held notifications.
    fn sum(&self, size: impl Fn(&Backlog) -> usize) -> usize {
        self.backlog.as_deref().map_or(0, &size)
            + self.held.as_ref().map_or(0, |held| size(&held.notifications))
    }

    /// Bytes that the writer has not taken yet, as the budget counts them.
    pub fn queued(&self) -> usize {
        self.bytes.len() + self.dropped + self.sum(|backlog| backlog.sizes().own)
    }

    /// Notes that a reply has `bytes`, although `reserved` bytes were asked for it.
    pub fn note_dropped(&mut self, reserved: usize, bytes: usize) {
        if LARGE_OUTPUT <= reserved {
            self.dropped += reserved.saturating_sub(bytes);
        }
    }

    /// Whether this output, or the output that the writer holds, counts towards the budget.
    pub fn is_charged(&self) -> bool {
        0 < self.reservation.bytes() + self.taken.reservation.bytes() || self.has_kept_replies()
    }

    /// Whether the backlog has a shared body or a pinned read.
    fn has_kept_replies(&self) -> bool {
        self.backlog.as_ref().is_some_and(|backlog| backlog.has_replies())
    }

    /// Releases the reservation of the output that the writer has written and freed. Returns
    /// whether [`Self::note_unsent`] is due.
    pub fn written(&mut self) -> bool {
        self.taken = Taken::default();
        self.part_bytes / 2 < self.unchecked
    }

    /// Records the unsent bytes in the socket, which may include replies.
    pub fn note_unsent(&mut self, bytes: usize) {
        self.unsent = bytes.min(std::mem::take(&mut self.unchecked));
    }

    /// Notes that the last `bytes` of the output were let through by back-pressure.
    pub fn note_paced(&mut self, bytes: usize) {
        self.paced += bytes;
    }

    pub fn has_backlog(&self) -> bool {
        self.backlog.is_some()
    }

    /// Moves `bytes` to the end of the backlog, and returns the backlog.
    fn extend_backlog(&mut self) -> &mut Backlog {
        let backlog = self.backlog.get_or_insert_default();
        if !self.bytes.is_empty() {
            backlog.push_own(std::mem::take(&mut self.bytes), self.paced);
            (self.measured, self.paced) = (0, 0);
        }
        backlog
    }

    /// Replaces the body of the last reply, which has `bytes` and has outgrown its reservation, by
    /// a shared one. If there is no memory for that, drops the reply and returns false.
    #[must_use]
    pub fn share_last_reply(&mut self, shared: &Shared, bytes: usize) -> bool {
        let budget = &shared.output_budget;
        let is_small = self.queued() < LARGE_OUTPUT && !self.has_kept_replies();
        let start = self.bytes.len() - bytes;
        self.reservation.shrink_to(self.queued() - bytes + REPLY_HEAD, Class::Heavy);
        let body = budget.bodies.share(&self.bytes[start + REPLY_HEAD..], || {
            let mut reservation = Grant::default();
            let expected = if is_small { bytes } else { 0 };
            budget.cover(&mut reservation, expected, bytes).then_some(reservation)
        });
        let Some(body) = body else {
            self.bytes.truncate(start);
            self.bytes.shrink_to_fit();
            return false;
        };
        self.record_sizes(shared);
        self.bytes.truncate(start + REPLY_HEAD);
        self.bytes.shrink_to_fit();
        self.note_paced(REPLY_HEAD);
        self.extend_backlog().push_body(body);
        true
    }

    /// The bytes that the buffers occupy, including unused capacity.
    pub fn capacity(&self) -> usize {
        self.bytes.capacity() + self.sum(|backlog| backlog.sizes().own + backlog.overhead())
    }

    /// Frees the buffer if it is empty.
    pub fn shrink(&mut self) {
        if self.bytes.is_empty() {
            self.bytes = Vec::new();
        }
    }

    /// Whether so much output is unsent that the client's requests must wait.
    pub fn is_full(&self, limits: &FlowLimits) -> bool {
        let older = match &self.backlog {
            None => 0,
            Some(backlog) if backlog.has_replies() => return true,
            Some(backlog) => backlog.sizes().own + backlog.sizes().notifications,
        };
        older + self.bytes.len() + self.dropped > limits.output_bytes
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
        if self.has_backlog() {
            return self.take_from_backlog(into);
        }
        if !self.bytes.is_empty() {
            self.typical_bytes = self.bytes.len().min(MAX_RESERVED_BYTES);
        }
        let unpaced = self.bytes.len() - self.paced;
        self.taken = Taken { reservation: std::mem::take(&mut self.reservation), unpaced };
        std::mem::swap(&mut self.bytes, into);
        (self.measured, self.paced, self.dropped) = (0, 0, 0);
    }

    fn take_from_backlog(&mut self, into: &mut Vec<u8>) {
        // A socket with unsent notifications takes nothing, so its writer waits with a few bytes.
        let part_bytes = if self.unsent > 0 { 0 } else { self.part_bytes };
        let backlog = self.extend_backlog();
        let before = backlog.sizes();
        backlog.take(into, part_bytes.max(HEAD_BYTES));
        let after = backlog.sizes();
        self.unchecked += before.notifications - after.notifications;
        self.dropped = 0;
        let reservation = match self.backlog.take_if(|backlog| backlog.is_empty()) {
            Some(_) => std::mem::take(&mut self.reservation),
            None => self.reservation.split_off(before.own - after.own),
        };
        let paced = before.paced + before.bodies - after.paced - after.bodies;
        self.taken = Taken { reservation, unpaced: into.len() - paced };
    }

    /// Drops the output. What the writer has already taken is still in memory, and in the budget.
    pub fn discard(&mut self) {
        let taken = Taken { reservation: std::mem::take(&mut self.taken.reservation), unpaced: 0 };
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

    /// Appends a watch notification. It is copied only to short output, and without extra capacity,
    /// because thousands of connections may be notified at once.
    pub fn put_notification(&mut self, shared: &Shared, notification: &mut Notification<'_>) {
        self.part_bytes = notification.part_bytes;
        if let Some(held) = &mut self.held {
            return held.notifications.push_notification(notification);
        }
        self.record_sizes(shared);
        let len = notification.frame.len();
        if self.has_backlog() || self.part_bytes / 4 < self.bytes.len() - self.paced + len {
            return self.extend_backlog().push_notification(notification);
        }
        self.bytes.extend_from_slice(&notification.frame);
        self.measured += len;
        self.unchecked += len;
        notification.growth += len;
    }

    /// Keeps further notifications out of the output until [`Self::release_notifications`].
    pub fn hold_notifications(&mut self) {
        self.held.get_or_insert_default();
    }

    /// Inserts the held notifications `before_last` bytes before the end of the output.
    /// [`Self::measure`] must not have counted those last bytes yet.
    pub fn release_notifications(&mut self, shared: &Shared, before_last: usize) {
        let Some(held) = self.held.take().filter(|it| !it.notifications.is_empty()) else { return };
        let last = self.bytes.split_off(self.bytes.len() - before_last);
        let last_paced = self.paced.min(before_last);
        self.paced -= last_paced;
        self.record_sizes(shared);
        self.extend_backlog().append(held.notifications);
        (self.bytes, self.paced) = (last, last_paced);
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

    /// Leaves a gap for the reply to `read`. All later output waits until it is filled.
    pub fn put_gap(&mut self, shared: &Shared, read: Box<PinnedRead>) {
        self.record_sizes(shared);
        self.extend_backlog().push_pinned(read);
    }

    /// The read of the first gap, if all output before it was taken.
    pub fn next_gap(&mut self) -> Option<&mut PinnedRead> {
        self.backlog.as_mut()?.next_pinned()
    }

    /// Puts the reply to [`Self::next_gap`] in its place.
    pub fn fill_gap(&mut self, shared: &Shared, reply: Vec<u8>, reservation: Grant) {
        record_frames(shared, &reply);
        self.backlog.get_or_insert_default().replace_pinned(reply);
        self.reservation.absorb(reservation);
    }

    /// Queues notification frames to be sent when the current read ends.
    pub fn hold(&mut self, shared: &Shared, notifications: Vec<u8>) {
        record_frames(shared, &notifications);
        shared.unread.fetch_add(notifications.len(), Ordering::Relaxed);
        self.held.get_or_insert_default().notifications.push_own(notifications, 0);
    }

    /// Returns the buffer, to which the caller must append only whole frames.
    pub fn frames(&mut self) -> &mut Vec<u8> {
        if self.bytes.is_empty() {
            self.bytes.reserve(self.typical_bytes.min(FlowLimits::DEFAULT.free_bytes));
        }
        &mut self.bytes
    }

    /// Reserves the usual capacity for a pipeline's replies, which the task writes at once.
    pub fn expect_replies(&mut self) {
        self.bytes.reserve(self.typical_bytes.saturating_sub(self.bytes.len()));
    }

    /// Counts the newly appended frames in the budget and the statistics, and returns the unused
    /// part of the reservation. Call it once per batch.
    pub fn measure(&mut self, shared: &Shared) {
        // Rounding keeps most replies to writes away from the counter, which all threads share.
        let (queued, free) = (self.queued(), shared.settings.flow.free_bytes.max(1));
        let bytes = if queued < free { 0 } else { queued.next_multiple_of(free) };
        shared.output_budget.overdraw(&mut self.reservation, bytes);
        self.reservation.shrink_to(bytes, Class::Heavy);
        if SLOW_READER_BYTES <= self.unread() {
            shared.unread.fetch_add(self.bytes.len() - self.measured, Ordering::Relaxed);
        }
        self.record_sizes(shared);
    }

    fn record_sizes(&mut self, shared: &Shared) {
        if self.measured < self.bytes.len() {
            record_frames(shared, &self.bytes[self.measured..]);
            self.measured = self.bytes.len();
        }
    }
}

/// Counts whole frames in the server's statistics.
fn record_frames(shared: &Shared, mut new: &[u8]) {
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
}

#[cfg(test)]
mod tests {
    use oxkeeper_proto::Zxid;
    use oxkeeper_proto::client::EventKind;
    use oxkeeper_state::State;

    use super::*;
    use crate::ClientPortSettings;

    #[test]
    fn a_notification_reserves_little_capacity_after_long_replies() {
        let mut out = Outgoing::default();
        out.frames().resize(MAX_RESERVED_BYTES, 0);
        out.take(&mut Vec::new());
        let shared = Shared::new(State::new(1), ClientPortSettings::default(), 1);
        let kind = EventKind::NodeDataChanged;
        out.put_notification(
            &shared,
            &mut Notification::new(&shared, 1, Zxid::ZERO, kind, "/watched"),
        );
        let len = out.unpaced_len();
        assert!(out.capacity() <= 2 * len, "{} for {len}", out.capacity());
    }
}
