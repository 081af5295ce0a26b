//! Notices the reads of child lists that are near or above `jute.maxbuffer`, and other replies that
//! are above it.
//!
//! The server sends a list of any size, but a Java client drops its connection if a reply exceeds
//! its own `jute.maxbuffer`. The server's setting is the best estimate of that limit.

use std::net::SocketAddr;

use oxkeeper_proto::{OpCode, Reader, SessionId};
use oxkeeper_state::State;
use parking_lot::Mutex;

use crate::observe::events::Subject;

/// Maximum number of lists that wait for [`LargeLists::take`]. Reads of others are only counted.
const MAX_WAITING: usize = 8;
/// Maximum number of operations of a multiRead that are examined.
const MAX_PARTS: usize = 256;

/// Returns the size from which a child list counts as large: three quarters of `jute.maxbuffer`.
#[inline]
pub fn min_bytes(max_buffer: usize) -> u64 {
    (max_buffer as u64 * 3).div_ceil(4)
}

/// The reads of one large child list.
#[derive(Debug)]
pub struct ListReads {
    /// The parent znode, and the client that has read the largest list.
    pub subject: Subject,
    /// The largest size of the list.
    pub bytes: u64,
    /// The number of reads.
    pub count: u64,
}

/// The reads that monitoring has not reported yet.
#[derive(Debug, Default)]
pub struct LargeLists {
    lists: Mutex<Vec<ListReads>>,
    /// The last reply above the limit that had no large list, and its size.
    reply: Mutex<Option<(Subject, u64)>>,
}

impl LargeLists {
    /// Returns the reads since the last call.
    pub fn take(&self) -> Vec<ListReads> {
        std::mem::take(&mut self.lists.lock())
    }

    /// Returns the last reply above `jute.maxbuffer` since the last call, and its size.
    pub fn take_reply(&self) -> Option<(Subject, u64)> {
        self.reply.lock().take()
    }

    /// Records a reply of this many `bytes`, which is above `jute.maxbuffer`.
    #[cold]
    pub(crate) fn note_reply(
        &self,
        client: (SocketAddr, SessionId),
        op: i32,
        body: &[u8],
        bytes: u64,
    ) {
        let op = OpCode::from_code(op);
        let is_first_path = op == Some(OpCode::MultiRead);
        // The header of a multiRead's first operation has 9 bytes.
        let path = body.get(if is_first_path { 9 } else { 0 }..).unwrap_or_default();
        let znode = Reader::new(path).string().map(|path| Subject::znode(path.as_bytes()));
        let subject = Subject { is_first_path, ..znode.unwrap_or_default() };
        *self.reply.lock() = Some((subject.sent_by(client, op), bytes));
    }

    fn add(&self, subject: Subject, bytes: u64) {
        let mut waiting = self.lists.lock();
        if let Some(reads) = waiting.iter_mut().find(|it| it.subject.path == subject.path) {
            reads.count += 1;
            if reads.bytes < bytes {
                (reads.subject, reads.bytes) = (subject, bytes);
            }
        } else if waiting.len() < MAX_WAITING {
            waiting.push(ListReads { subject, bytes, count: 1 });
        }
    }

    /// Records the child lists of at least `min_bytes` that a request of `client` has read, and
    /// returns their number. Call it only after a large reply.
    #[cold]
    pub(crate) fn note_read(
        &self,
        state: &State,
        min_bytes: u64,
        client: (SocketAddr, SessionId),
        op: i32,
        body: &[u8],
    ) -> u64 {
        let mut count = 0;
        let (op, mut reader) = (OpCode::from_code(op), Reader::new(body));
        let mut note = |path: &str| {
            let bytes = state.tree.lookup(path).map_or(0, |node| state.tree.child_list_bytes(node));
            if min_bytes <= bytes {
                count += 1;
                self.add(Subject::znode(path.as_bytes()).sent_by(client, op), bytes);
            }
        };
        match op {
            Some(OpCode::GetChildren | OpCode::GetChildren2) => {
                reader.string().iter().for_each(|path| note(path));
            }
            Some(OpCode::MultiRead) => {
                let parts = std::iter::from_fn(|| {
                    let (op, _done, _error) = (reader.int().ok()?, reader.bool(), reader.int());
                    let (path, _watch) = (reader.string().ok()?, reader.bool());
                    Some((op, path))
                });
                let lists =
                    parts.take(MAX_PARTS).filter(|(op, _)| *op == OpCode::GetChildren.code());
                lists.for_each(|(_, path)| note(&path));
            }
            _ => {}
        }
        count
    }
}
