//! Reads a connection's input. What has no memory stays in the socket.

use std::cell::RefCell;
use std::future::poll_fn;
use std::io;
use std::pin::{Pin, pin};
use std::task::{Context, Poll, ready};

use oxkeeper_host::tcp;
use oxkeeper_replica::Progress;
use tokio::io::{AsyncRead, ReadBuf};
use tokio::time::{Instant, timeout};

use super::{STALL_LIMIT, Task, waits};
use crate::client::close_reason::CloseReason;
use crate::client::liveness;
use crate::net::stream::ReadHalf;

/// Maximum number of bytes that are read at once.
pub(super) const READ_AT_ONCE: usize = 64 << 10;

thread_local! {
    /// A read buffer that all connections of a thread share. Input is copied from here to its
    /// connection.
    static ARRIVAL: RefCell<Box<[u8]>> = RefCell::new(vec![0; READ_AT_ONCE].into());
}

/// How long a client whose large request holds a grant has kept the server waiting.
pub(super) struct Upload {
    since: Instant,
    /// When the client last sent or read anything.
    moved: Instant,
}

/// Appends up to `limit` bytes that have arrived to `input`; says how many that was, 0 at the end.
pub(super) fn poll_read(
    half: &mut ReadHalf,
    input: &mut Vec<u8>,
    limit: usize,
    context: &mut Context<'_>,
) -> Poll<io::Result<usize>> {
    ARRIVAL.with_borrow_mut(|arrival| {
        let mut arrival = ReadBuf::new(&mut arrival[..limit.min(READ_AT_ONCE)]);
        ready!(Pin::new(half).poll_read(context, &mut arrival))?;
        input.extend_from_slice(arrival.filled());
        Poll::Ready(Ok(arrival.filled().len()))
    })
}

/// Why the input has ended, if `read` says that it has.
pub(super) fn end_of_input(read: io::Result<usize>) -> Option<CloseReason> {
    match read {
        Ok(0) => Some(CloseReason::ClosedByClient),
        Ok(_) => None,
        Err(error) => Some(error.into()),
    }
}

impl Task<'_> {
    /// Removes the input that a turn has consumed, and fits the buffer to what it may hold.
    pub(super) fn discard_input(&mut self, progress: &Progress) {
        let (rest, free) = (&self.input[progress.consumed..], self.free_bytes());
        let needed = if rest.is_empty() { 0 } else { rest.len().max(progress.granted + free) };
        let is_too_small = self.input.capacity() < progress.granted;
        if is_too_small || 2 * needed < self.input.capacity() {
            // Resizing in place would leave holes in the heap that are too small for other input.
            let mut input = Vec::with_capacity(needed);
            input.extend_from_slice(rest);
            self.input = input;
        } else {
            self.input.drain(..progress.consumed);
        }
        self.granted = progress.granted;
        if !progress.holds_grant || 0 < progress.consumed && !progress.is_partial {
            self.upload = None;
        }
        if progress.holds_grant && self.upload.is_none() {
            let now = Instant::now();
            self.upload = Some(Upload { since: now, moved: now });
        }
    }

    fn free_bytes(&self) -> usize {
        self.port.shared.settings.flow.free_bytes
    }

    /// The bytes that may be read without spare memory, even if no turn takes them.
    pub(super) fn allowed_input(&self) -> usize {
        self.granted.max(self.free_bytes()).saturating_sub(self.input.len())
    }

    /// Reads the [allowed input](Self::allowed_input) that has arrived, without waiting.
    pub(super) async fn read_allowed_input(&mut self) {
        let (None, limit @ 1..) = (&self.input_end, self.allowed_input()) else { return };
        let Task { read_half, input, .. } = self;
        let read = poll_fn(|context| Poll::Ready(poll_read(read_half, input, limit, context)));
        if let Poll::Ready(read) = read.await {
            self.input_end = end_of_input(read);
            // The task may be about to wait for input, and must take this first.
            self.socket.notify.notify_one();
        }
    }

    /// Waits for input or a wake-up.
    pub(super) async fn wait_for_input(&mut self) -> Result<(), CloseReason> {
        if self.input_end.is_some() {
            // A wake-up may be due for input that was read just before the end.
            let is_woken = pin!(self.socket.notify.notified()).enable();
            return self.input_end.take_if(|_| !is_woken).map_or(Ok(()), Err);
        }
        let least = match (self.granted + self.free_bytes()).saturating_sub(self.input.len()) {
            // The head of a request above `jute.maxbuffer` is read without a turn.
            0 => self.free_bytes(),
            least => least,
        };
        // Reading far beyond a large request would make its buffer double.
        let is_large = READ_AT_ONCE < self.granted;
        let Task { read_half, input, port, has_queued, .. } = self;
        let read = poll_fn(|context| {
            let share = if is_large { Some(0) } else { waits::input_share(port) };
            let limit = share.unwrap_or(READ_AT_ONCE).max(least);
            let read = poll_read(read_half, input, limit, context);
            *has_queued &= read.is_ready();
            read
        });
        let read = tokio::select! {
            biased;
            () = self.socket.notify.notified() => return Ok(()),
            read = read => read,
        };
        let len = self.input.len();
        self.has_long_pipeline =
            self.free_bytes() <= len && 2 * liveness::next_frame_len(&self.input) < len;
        self.note_movement();
        if liveness::begins_long_request(&self.input) {
            self.keep_alive();
        }
        end_of_input(read).map_or(Ok(()), Err)
    }

    /// Like [`Self::wait_for_input`] for a request that holds a grant.
    pub(super) async fn wait_for_upload(&mut self) -> Result<(), CloseReason> {
        timeout(STALL_LIMIT / 4, self.wait_for_input()).await.unwrap_or(Ok(()))?;
        self.check_upload()
    }

    /// Whether input has arrived in the socket since the last call.
    pub(super) fn has_socket_filled(&mut self) -> bool {
        let unread = self.ask_socket(tcp::unread_bytes);
        std::mem::replace(&mut self.unread, unread) < unread
    }

    /// Whether a request waits for the server alone. A client that has stopped in the middle of a
    /// request, although it could send more, may be dead.
    pub(super) fn has_waiting_request(&mut self) -> bool {
        let missing = (4 + liveness::next_frame_len(&self.input)).saturating_sub(self.input.len());
        missing == 0
            || self.has_socket_filled()
            || missing <= self.unread
            || self.ask_socket(tcp::may_block_sender)
    }

    /// Notes that the client has sent or read something.
    pub(super) fn note_movement(&mut self) {
        if let Some(upload) = &mut self.upload {
            upload.moved = Instant::now();
        }
    }

    /// Fails if others wait for the grant of this client's request, and the client has stalled or
    /// has needed a whole session timeout.
    pub(super) fn check_upload(&self) -> Result<(), CloseReason> {
        let is_slow = |upload: &Upload| {
            STALL_LIMIT <= upload.moved.elapsed()
                || STALL_LIMIT.max(liveness::timeout(self.client)) <= upload.since.elapsed()
        };
        match self.upload.as_ref().is_some_and(is_slow) && self.client.delays_requests() {
            true => Err(CloseReason::StalledRequest),
            false => Ok(()),
        }
    }
}
