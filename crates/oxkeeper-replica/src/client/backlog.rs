//! Output that shares its memory, and is copied only as the connection's socket takes it.
//!
//! There are two kinds of such output:
//!
//! - Notifications, which are [stored once for all connections](super::fanout).
//! - The [bodies of outgrown replies](crate::flow::reply_bodies), which are stored once too.
//!
//! A backlog also has the gaps of [pinned reads](super::pinned), at which taking it stops.

use std::collections::VecDeque;
use std::sync::Arc;

use super::fanout::{HEAD_BYTES, Notification, Selection};
use super::pinned::PinnedRead;
use crate::flow::budget::LARGE_OUTPUT;
use crate::flow::reply_bodies::ReplyBody;

/// One call of [`Backlog::take`] ends once it has more bytes than this.
const MAX_TAKEN_BYTES: usize = 1 << 20;
/// A shared body is copied in parts of this many bytes, which need no reservation of their own.
const BODY_PART_BYTES: usize = LARGE_OUTPUT / 2;

/// Output in order, as chunks that may share their memory.
#[derive(Debug, Default)]
pub(super) struct Backlog {
    chunks: VecDeque<Chunk>,
    sizes: Sizes,
    /// The sum of [`Selection::memory`].
    gap_bytes: usize,
    /// The number of chunks that are a [`Chunk::Body`] or a [`Chunk::Pinned`].
    replies: usize,
}

#[derive(Debug)]
enum Chunk {
    /// Ordinary output, of which back-pressure has let `paced` bytes through.
    Own {
        bytes: Vec<u8>,
        paced: usize,
    },
    /// The body of the reply whose head ends the previous chunk, and how much of it was taken.
    Body {
        body: Arc<ReplyBody>,
        taken: usize,
    },
    Notifications(Selection),
    /// The place of a reply that is not built yet.
    Pinned(Box<PinnedRead>),
}

/// The bytes in a backlog.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Sizes {
    /// The bytes that are stored for this connection alone.
    pub own: usize,
    /// How many of `own` back-pressure has let through.
    pub paced: usize,
    /// The bytes of the shared bodies.
    pub bodies: usize,
    /// The bytes of the shared notifications.
    pub notifications: usize,
}

impl Backlog {
    pub fn sizes(&self) -> Sizes {
        self.sizes
    }

    pub fn is_empty(&self) -> bool {
        self.chunks.is_empty()
    }

    /// Whether there is a shared body or a pinned read. Each has a reservation of its own.
    pub fn has_replies(&self) -> bool {
        self.replies > 0
    }

    /// The pinned read whose reply is the next output.
    pub fn next_pinned(&mut self) -> Option<&mut PinnedRead> {
        if let Chunk::Pinned(read) = self.chunks.front_mut()? { Some(read) } else { None }
    }

    pub fn push_pinned(&mut self, read: Box<PinnedRead>) {
        self.chunks.push_back(Chunk::Pinned(read));
        self.replies += 1;
    }

    /// Replaces [`Self::next_pinned`] with its reply.
    pub fn replace_pinned(&mut self, reply: Vec<u8>) {
        assert!(self.next_pinned().is_some(), "only the next output is built");
        self.replies -= 1;
        self.sizes.own += reply.len();
        self.sizes.paced += reply.len();
        self.chunks[0] = Chunk::Own { paced: reply.len(), bytes: reply };
    }

    /// The bytes that the list of chunks takes.
    pub fn overhead(&self) -> usize {
        self.chunks.capacity() * size_of::<Chunk>() + self.gap_bytes
    }

    pub fn oldest_notifications(&self) -> Option<&Selection> {
        self.chunks.iter().find_map(|chunk| match chunk {
            Chunk::Notifications(selection) => Some(selection),
            Chunk::Own { .. } | Chunk::Body { .. } | Chunk::Pinned(_) => None,
        })
    }

    /// Appends ordinary output, of which back-pressure has let `paced` bytes through.
    pub fn push_own(&mut self, mut bytes: Vec<u8>, paced: usize) {
        if bytes.is_empty() {
            return;
        }
        if bytes.len() < LARGE_OUTPUT {
            bytes.shrink_to_fit();
        }
        self.sizes.own += bytes.len();
        self.sizes.paced += paced;
        self.chunks.push_back(Chunk::Own { bytes, paced });
    }

    pub fn push_body(&mut self, body: Arc<ReplyBody>) {
        self.sizes.bodies += body.bytes.len();
        self.replies += 1;
        self.chunks.push_back(Chunk::Body { body, taken: 0 });
    }

    pub fn push_notification(&mut self, notification: &mut Notification<'_>) {
        let before = self.overhead();
        let mut is_added = false;
        if let Some(Chunk::Notifications(last)) = self.chunks.back_mut() {
            self.gap_bytes -= last.memory();
            is_added = last.extend(notification);
            self.gap_bytes += last.memory();
        }
        if !is_added {
            self.chunks.push_back(Chunk::Notifications(Selection::of(notification)));
        }
        if self.sizes.notifications == 0 {
            // One part may be left in the socket.
            notification.growth += notification.part_bytes;
        }
        self.sizes.notifications += notification.frame.len();
        notification.growth += self.overhead().saturating_sub(before);
    }

    /// Appends a backlog that has only notifications.
    pub fn append(&mut self, later: Backlog) {
        debug_assert!(!later.has_replies() && later.sizes.paced == 0);
        self.chunks.extend(later.chunks);
        self.sizes.own += later.sizes.own;
        self.sizes.notifications += later.sizes.notifications;
        self.gap_bytes += later.gap_bytes;
    }

    /// Moves the oldest output to `into`, with about `part_bytes` of shared notifications at most.
    pub fn take(&mut self, into: &mut Vec<u8>, mut part_bytes: usize) {
        while into.len() <= MAX_TAKEN_BYTES
            && let Some(chunk) = self.chunks.front_mut()
        {
            match chunk {
                Chunk::Pinned(_) => return,
                // A large reply is taken by itself, which needs no copy.
                Chunk::Own { bytes, .. } if LARGE_OUTPUT <= bytes.len() && !into.is_empty() => {
                    return;
                }
                Chunk::Own { bytes, paced } => {
                    self.sizes.own -= bytes.len();
                    self.sizes.paced -= *paced;
                    match into.is_empty() {
                        true => std::mem::swap(into, bytes),
                        false => into.extend_from_slice(bytes),
                    }
                }
                Chunk::Body { .. } if BODY_PART_BYTES <= into.len() => return,
                Chunk::Body { body, taken } => {
                    let part = &body.bytes[*taken..body.bytes.len().min(*taken + BODY_PART_BYTES)];
                    into.extend_from_slice(part);
                    self.sizes.bodies -= part.len();
                    *taken += part.len();
                    if *taken == body.bytes.len() {
                        self.replies -= 1;
                        self.chunks.pop_front();
                    }
                    return;
                }
                Chunk::Notifications(selection) => {
                    into.reserve(self.sizes.notifications.min(part_bytes + HEAD_BYTES));
                    let bytes = selection.take(into, part_bytes);
                    self.sizes.notifications -= bytes;
                    part_bytes = part_bytes.saturating_sub(bytes);
                    if !selection.is_empty() {
                        return;
                    }
                    self.gap_bytes -= selection.memory();
                }
            }
            self.chunks.pop_front();
        }
    }
}
