//! Replies that had to be built although the connection's output was full.
//!
//! Reads that precede a write of their session must be answered before that write is applied. The
//! write is admitted only if their replies are expected to be small, but another session can grow
//! the znodes in the meantime. Thousands of reads of one such znode would then take gigabytes, so
//! equal reply bodies are stored once. The number of distinct bodies is bounded by the writes in
//! flight.

use std::collections::VecDeque;

use bytes::Bytes;

use crate::Map;

/// Output in order, as chunks that may share their memory.
#[derive(Debug, Default)]
pub(super) struct Backlog {
    chunks: VecDeque<Bytes>,
    /// The latest reply body for each operation and request body.
    bodies: Map<(i32, Box<[u8]>), Bytes>,
    stored_bytes: usize,
}

impl Backlog {
    /// Bytes that were stored since the backlog began, counting shared bodies once.
    pub fn stored_bytes(&self) -> usize {
        self.stored_bytes
    }

    pub fn is_empty(&self) -> bool {
        self.chunks.is_empty()
    }

    /// Appends `head`, and then `body`, which is the body of the reply to `request`.
    pub fn push(&mut self, head: &[u8], request: (i32, Box<[u8]>), body: &[u8]) {
        self.stored_bytes += head.len();
        self.chunks.push_back(Bytes::copy_from_slice(head));
        let stored = self.bodies.entry(request).or_default();
        if stored[..] != *body {
            self.stored_bytes += body.len();
            *stored = Bytes::copy_from_slice(body);
        }
        self.chunks.push_back(stored.clone());
    }

    /// Moves whole frames to `into` until it is longer than `limit` or the backlog is empty.
    pub fn take(&mut self, into: &mut Vec<u8>, limit: usize) {
        while into.len() <= limit && !self.is_empty() {
            // Take chunks in pairs, a head and its body, so that `into` ends at a frame boundary.
            self.chunks.drain(..2).for_each(|chunk| into.extend_from_slice(&chunk));
        }
    }
}
