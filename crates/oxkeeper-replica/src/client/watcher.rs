//! Queues a connection's watch notifications, and reports how much of them is unread.

use super::fanout::Notification;
use super::{Client, Inner, output};
use crate::shared::Shared;

/// A client is far behind if it has left this many bytes unread.
const FAR_BEHIND_BYTES: usize = 4 << 20;

impl Client {
    /// Queues a notification. A client that has left too much unread is closed instead. Returns
    /// the result of [`Self::needs_wake`].
    pub(crate) fn deliver(&self, shared: &Shared, notification: &mut Notification<'_>) -> bool {
        let mut inner = self.inner.lock();
        if inner.is_closing() {
            // A connection that has had its final reply, or was replaced, gets no more output.
        } else if inner.out.is_too_long(shared) {
            inner.cut_off_slow_reader(self);
        } else {
            inner.out.put_notification(shared, notification);
            inner.stats.sent += 1;
            notification.receivers += 1;
        }
        inner.wake.claim()
    }

    /// Whether the output is taken in parts. The task should keep receiving input between them.
    pub fn has_backlog(&self) -> bool {
        self.inner.lock().out.has_backlog()
    }

    /// Whether the next output is a reply that [`Self::on_input`] has yet to build.
    pub fn awaits_pinned_read(&self) -> bool {
        self.inner.lock().out.next_gap().is_some()
    }

    /// Whether the client has left so many notifications unread that they should not be parked.
    pub fn is_slow_reader(&self) -> bool {
        output::SLOW_READER_BYTES <= self.unread()
    }

    /// Whether so many notifications wait that sending them is more urgent than new requests.
    pub fn is_far_behind(&self) -> bool {
        FAR_BEHIND_BYTES <= self.unread()
    }

    /// Records the bytes that the kernel could not send, after [`Self::output_written`] has asked
    /// for them. Unless they are 0, they count as unread until the next call.
    pub fn note_unsent(&self, bytes: usize) {
        self.inner.lock().out.note_unsent(bytes);
    }

    /// Bytes of unsent output that back-pressure does not bound.
    pub(crate) fn unread(&self) -> usize {
        self.inner.lock().out.unread()
    }

    /// The memory that [`Self::unread`] takes for this connection alone, also in the kernel.
    pub(crate) fn unread_memory(&self) -> usize {
        self.inner.lock().out.unread_memory()
    }

    /// The bytes of shared notifications that the server has stored since the oldest one that this
    /// client has not read.
    pub(crate) fn lag(&self, shared: &Shared) -> u64 {
        self.inner.lock().out.lag(shared)
    }

    /// Closes the connection and discards its unsent output.
    pub(crate) fn cut_off(&self) {
        self.inner.lock().cut_off();
    }
}

impl Inner {
    pub(super) fn cut_off(&mut self) {
        self.phase = super::ConnectionPhase::Closing;
        self.out.discard();
    }

    pub(super) fn cut_off_slow_reader(&mut self, client: &Client) {
        let bytes = self.out.unpaced_len();
        tracing::warn!(
            "Closing {client:?}: the client does not read fast enough, and {bytes} bytes of watch \
             notifications and replies are waiting for it"
        );
        self.cut_off();
    }
}
