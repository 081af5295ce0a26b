//! Output that shares its memory, and is copied only as the connection's socket takes it.
//!
//! There are two kinds of such output:
//!
//! - Notifications, which are [stored once for all connections](super::fanout).
//! - Replies that had to be built although the connection's output was full. Reads that precede a
//!   write of their session must be answered before that write is applied. The write is admitted
//!   only if their replies are expected to be small, but another session can grow the znodes in the
//!   meantime. Thousands of reads of one such znode would then take gigabytes, so equal reply bodies
//!   are stored once. The number of distinct bodies is bounded by the writes in flight.
//!
//! A backlog also has the gaps of [pinned reads](super::pinned), at which taking it stops.

use std::collections::VecDeque;

use bytes::Bytes;

use super::budget::LARGE_OUTPUT;
use super::fanout::{HEAD_BYTES, Notification, Selection};
use super::pinned::PinnedRead;
use crate::Map;

/// One call of [`Backlog::take`] ends once it has more bytes than this.
const MAX_TAKEN_BYTES: usize = 1 << 20;

/// Output in order, as chunks that may share their memory.
#[derive(Debug, Default)]
pub(super) struct Backlog {
    chunks: VecDeque<Chunk>,
    /// Present while there is a [`Chunk::Reply`].
    replies: Option<Box<Replies>>,
    sizes: Sizes,
    /// The sum of [`Selection::memory`].
    gap_bytes: usize,
    /// The number of chunks that are a [`Chunk::Pinned`].
    pinned: usize,
}

#[derive(Debug)]
enum Chunk {
    /// Ordinary output, of which back-pressure has let `paced` bytes through.
    Own {
        bytes: Vec<u8>,
        paced: usize,
    },
    /// Output that ends with the head of a reply, and the body of that reply.
    Reply {
        head: Box<[u8]>,
        body: Bytes,
    },
    Notifications(Selection),
    /// The place of a reply that is not built yet.
    Pinned(Box<PinnedRead>),
}

#[derive(Debug, Default)]
struct Replies {
    /// The latest reply body for each operation and request body.
    bodies: Map<(i32, Box<[u8]>), Bytes>,
    chunks: usize,
    /// Bytes that were stored since the first reply, counting shared bodies once.
    stored_bytes: usize,
}

/// The bytes in a backlog.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Sizes {
    /// The bytes that are stored for this connection alone.
    pub own: usize,
    /// How many of `own` back-pressure has let through.
    pub paced: usize,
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

    /// Whether a reply was added with [`Self::push_reply`] and not taken yet, or is not built yet.
    pub fn has_replies(&self) -> bool {
        self.replies.is_some() || self.pinned > 0
    }

    /// The pinned read whose reply is the next output.
    pub fn next_pinned(&mut self) -> Option<&mut PinnedRead> {
        if let Chunk::Pinned(read) = self.chunks.front_mut()? { Some(read) } else { None }
    }

    pub fn push_pinned(&mut self, read: Box<PinnedRead>) {
        self.chunks.push_back(Chunk::Pinned(read));
        self.pinned += 1;
    }

    /// Replaces [`Self::next_pinned`] with its reply.
    pub fn replace_pinned(&mut self, reply: Vec<u8>) {
        assert!(self.next_pinned().is_some(), "only the next output is built");
        self.pinned -= 1;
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
            Chunk::Own { .. } | Chunk::Reply { .. } | Chunk::Pinned(_) => None,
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

    /// Appends `head`, and then `body`, which is the body of the reply to `request`. Returns how
    /// many bytes it has stored.
    pub fn push_reply(&mut self, head: &[u8], request: (i32, Box<[u8]>), body: &[u8]) -> usize {
        let replies = self.replies.get_or_insert_default();
        let mut bytes = head.len();
        let stored = replies.bodies.entry(request).or_default();
        if stored[..] != *body {
            bytes += body.len();
            *stored = Bytes::copy_from_slice(body);
        }
        self.chunks.push_back(Chunk::Reply { head: head.into(), body: stored.clone() });
        replies.chunks += 1;
        replies.stored_bytes += bytes;
        self.sizes.own += bytes;
        bytes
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
                Chunk::Reply { head, body } => {
                    into.extend_from_slice(head);
                    into.extend_from_slice(body);
                    let is_last = |replies: &mut Box<Replies>| {
                        replies.chunks -= 1;
                        replies.chunks == 0
                    };
                    self.sizes.own -= self.replies.take_if(is_last).map_or(0, |it| it.stored_bytes);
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
