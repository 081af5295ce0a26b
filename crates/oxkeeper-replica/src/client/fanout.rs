//! Stores a watch notification once for all the connections that receive it.
//!
//! A connection with little output gets a copy of the notification. For all others it is appended
//! to a shared [`Block`], and each of them keeps a [`Selection`] of that block's frames. A range of
//! frames has a constant size. If watches or ACLs leave gaps, it takes one more bit for each frame.
//!
//! The frames are copied out in *parts* as the socket takes them. The more connections a server
//! has, the smaller a part is, so that one part for each connection always fits into memory.

use std::ops::Range;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicU64, AtomicUsize};
use std::sync::{Arc, Weak};

use oxkeeper_proto::Zxid;
use oxkeeper_proto::client::{EventKind, put_notification};
use parking_lot::{Mutex, RwLock};

use super::statistics::FrameSizes;
use crate::replica::slow_readers;
use crate::shared::Shared;

/// A block has room for this many of the largest parts, unless one frame needs more.
const PARTS_IN_BLOCK: usize = 8;
/// The number of connections does not make a part smaller than this many bytes.
const MIN_PART_BYTES: usize = 1 << 10;
/// The bytes of a notification before its path. A part never ends within them.
pub(super) const HEAD_BYTES: usize = 32;
/// After a gap of more frames than this, a new selection is smaller than the bits for the gap.
const MAX_GAP: usize = 512;

/// The shared notifications of one server.
#[derive(Debug, Default)]
pub(crate) struct Blocks {
    /// The block to which frames are appended. It is freed when every connection has read it.
    newest: Mutex<Weak<Block>>,
    memory: Arc<AtomicUsize>,
    /// The bytes of all frames that were ever stored.
    stored: AtomicU64,
}

/// Notification frames in the order in which they were fired.
#[derive(Debug)]
struct Block {
    /// Take this lock after all others.
    frames: RwLock<Frames>,
    /// The bytes of the frames of all earlier blocks.
    position: u64,
    memory: usize,
    total: Arc<AtomicUsize>,
}

#[derive(Debug)]
struct Frames {
    bytes: Vec<u8>,
    /// The start of each frame in `bytes`, and the end of the last one.
    bounds: Vec<u32>,
}

impl Blocks {
    /// The bytes of all blocks that some connection has not read.
    pub fn memory(&self) -> usize {
        self.memory.load(Relaxed)
    }

    /// Appends a frame. Returns its block and its index there.
    fn store(&self, frame: &[u8], block_bytes: usize) -> (Arc<Block>, usize) {
        let mut newest = self.newest.lock();
        let position = self.stored.fetch_add(frame.len() as u64, Relaxed);
        let has_room =
            |block: &Arc<Block>| block.frames.read().bytes.len() + frame.len() <= block_bytes;
        let block = newest.upgrade().filter(has_room).unwrap_or_else(|| {
            let capacity = block_bytes.max(frame.len());
            let memory = capacity + block_bytes / HEAD_BYTES * size_of::<u32>();
            self.memory.fetch_add(memory, Relaxed);
            let frames = Frames { bytes: Vec::with_capacity(capacity), bounds: vec![0] };
            let block = Arc::new(Block {
                frames: frames.into(),
                position,
                memory,
                total: self.memory.clone(),
            });
            *newest = Arc::downgrade(&block);
            block
        });
        let index = {
            let Frames { bytes, bounds } = &mut *block.frames.write();
            bytes.extend_from_slice(frame);
            bounds.push(bytes.len() as u32);
            bounds.len() - 2
        };
        (block, index)
    }
}

impl Drop for Block {
    fn drop(&mut self) {
        self.total.fetch_sub(self.memory, Relaxed);
    }
}

/// One event on its way to its watchers. It is added to the server's counters when it is dropped.
pub(crate) struct Notification<'a> {
    shared: &'a Shared,
    pub(super) frame: Vec<u8>,
    stored: Option<(Arc<Block>, usize)>,
    /// The size of a part, in bytes.
    pub(super) part_bytes: usize,
    /// The number of connections that have received this notification.
    pub(super) receivers: u64,
    /// The bytes that it has added to the unread output, at most.
    pub(super) growth: usize,
}

impl<'a> Notification<'a> {
    /// Encodes an event for a server with this many `connections`.
    pub fn new(
        shared: &'a Shared,
        connections: usize,
        zxid: Zxid,
        kind: EventKind,
        path: &str,
    ) -> Self {
        let flow = &shared.settings.flow;
        let share = slow_readers::limit(shared) / 4 / connections.max(1);
        let part_bytes = share.max(MIN_PART_BYTES).min(flow.notification_part_bytes);
        let mut frame = Vec::new();
        put_notification(&mut frame, zxid, kind, path);
        Notification { shared, frame, stored: None, part_bytes, receivers: 0, growth: 0 }
    }

    /// Returns the frame's block and its index there. The first call stores the frame.
    fn stored(&mut self) -> &(Arc<Block>, usize) {
        self.stored.get_or_insert_with(|| {
            // A frame that does not fit leaves up to its own size unused in the previous block.
            self.growth += 2 * self.frame.len();
            let block_bytes = PARTS_IN_BLOCK * self.shared.settings.flow.notification_part_bytes;
            self.shared.notifications.store(&self.frame, block_bytes)
        })
    }
}

impl Drop for Notification<'_> {
    fn drop(&mut self) {
        if self.receivers > 0 {
            let mut sizes = FrameSizes::default();
            sizes.add(self.frame.len() - 4, true);
            sizes.notifications *= self.receivers;
            self.shared.stats.responses(&sizes);
            self.shared.stats.sent.fetch_add(self.receivers, Relaxed);
            self.shared.unread.fetch_add(self.growth, Relaxed);
        }
    }
}

/// The frames of one block that one connection has still to send.
#[derive(Debug)]
pub(super) struct Selection {
    block: Arc<Block>,
    frames: Range<usize>,
    /// The frame to which the first bit of `skipped` belongs.
    base: usize,
    /// A bit for each frame up to the last gap, which is set if the frame is for other connections.
    skipped: Vec<u64>,
    /// The bytes of the first frame that were taken.
    taken: usize,
}

impl Selection {
    pub fn of(notification: &mut Notification<'_>) -> Selection {
        let (block, base) = notification.stored().clone();
        Selection { block, frames: base..base + 1, base, skipped: Vec::new(), taken: 0 }
    }

    /// Adds a later notification. Returns false if it needs a new selection.
    pub fn extend(&mut self, notification: &mut Notification<'_>) -> bool {
        let ((block, index), end) = (notification.stored(), self.frames.end);
        if !Arc::ptr_eq(block, &self.block) || !(end..end + MAX_GAP).contains(index) {
            self.skipped.shrink_to_fit();
            return false;
        }
        let (mut bit, gap_end) = (end - self.base, index - self.base);
        while bit < gap_end {
            let bits = (gap_end - bit).min(64 - bit % 64);
            self.skipped.resize(bit / 64 + 1, 0);
            self.skipped[bit / 64] |= u64::MAX >> (64 - bits) << (bit % 64);
            bit += bits;
        }
        self.frames.end = index + 1;
        true
    }

    pub fn is_empty(&self) -> bool {
        self.frames.is_empty()
    }

    /// The bytes that the gaps take.
    pub fn memory(&self) -> usize {
        self.skipped.capacity() * size_of::<u64>()
    }

    /// The bytes that were stored for any connection, from the first frame of this selection on.
    pub fn lag(&self, blocks: &Blocks) -> u64 {
        let offset = self.block.frames.read().bounds[self.frames.start];
        blocks.stored.load(Relaxed) - self.block.position - u64::from(offset)
    }

    /// Moves up to `limit` bytes to `into`, or a few more to end the head of a frame. Returns how
    /// many bytes that was.
    pub fn take(&mut self, into: &mut Vec<u8>, limit: usize) -> usize {
        let Frames { bytes, bounds } = &*self.block.frames.read();
        let mut moved = 0;
        while moved < limit && !self.frames.is_empty() {
            let (index, bit) = (self.frames.start, self.frames.start - self.base);
            if self.skipped.get(bit / 64).is_none_or(|word| word >> (bit % 64) & 1 == 0) {
                let rest = &bytes[bounds[index] as usize + self.taken..bounds[index + 1] as usize];
                let len = rest.len().min((limit - moved).max(HEAD_BYTES));
                into.extend_from_slice(&rest[..len]);
                moved += len;
                if len < rest.len() {
                    self.taken += len;
                    break;
                }
            }
            (self.frames.start, self.taken) = (index + 1, 0);
        }
        moved
    }
}
