//! Encodes the tree as the snapshot stream for a learner, in short steps under the state's read
//! lock. Source: `docs/spec/quorum-protocol.md` 10.6.

use std::sync::Arc;

use oxkeeper_replica::{Shared, StateId};
use oxkeeper_state::Walk;

use crate::snapshot::{StepSize, begin_walk};

/// The result of one step of a snapshot stream.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StreamStep {
    /// More bytes follow.
    More,
    /// The stream is complete. The caller sends the signature next.
    End,
    /// The stream must not be completed, for one of two reasons:
    /// - The state was replaced, or has applied uncommitted proposals. The learner would take them
    ///   for committed, although a later leader may truncate them.
    /// - The stream is so slow that the old znode versions kept for it exceed their memory limit.
    Outdated,
}

/// A snapshot stream.
pub struct TreeStream {
    shared: Arc<Shared>,
    /// The state that is to be sent.
    state_id: StateId,
    /// See [`TreeStream::imitate_fuzzy`].
    fuzzy: bool,
    /// The walk over the tree, which the first step begins.
    walk: Option<Walk>,
}

impl std::fmt::Debug for TreeStream {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("TreeStream").field("begun", &self.walk.is_some()).finish_non_exhaustive()
    }
}

/// Limits the work under the read lock, and the size of a chunk.
const SIZE: StepSize = StepSize { nodes: 512, bytes: 64 * 1024, chunk: 256 * 1024 };

impl TreeStream {
    /// Prepares a stream. `state_id` identifies the state for which the SNAP packet was built. The
    /// tree is first read for the first chunk, so the snapshot may be newer than the packet's zxid.
    pub fn new(shared: Arc<Shared>, state_id: StateId) -> TreeStream {
        TreeStream { shared, state_id, fuzzy: false, walk: None }
    }

    /// Makes the stream fuzzy for tests; see [`Walk::imitate_fuzzy`]. Call it before any step.
    #[cfg(feature = "test-support")]
    pub fn imitate_fuzzy(&mut self) {
        self.fuzzy = true;
    }

    /// Appends the next chunk of about 256 KiB to `out`.
    pub fn next_chunk(&mut self, out: &mut Vec<u8>) -> StreamStep {
        let start = out.len();
        while out.len() - start < SIZE.chunk {
            match self.step(SIZE.nodes, SIZE.bytes, out) {
                StreamStep::More => {}
                end => return end,
            }
        }
        StreamStep::More
    }

    /// Appends at most `nodes` znodes or table entries, and stops after about `bytes` bytes.
    pub fn step(&mut self, nodes: u32, bytes: usize, out: &mut Vec<u8>) -> StreamStep {
        let state = self.shared.state.read();
        if self.shared.state_id() != self.state_id {
            return StreamStep::Outdated;
        }
        let walk = self
            .walk
            .get_or_insert_with(|| begin_walk(&self.shared, &state, Walk::begin, self.fuzzy));
        if walk.is_abandoned() {
            tracing::warn!(
                "Abandoned sending a snapshot to a learner, because znodes change faster than the \
                 learner receives them. The learner will connect again. If this repeats, check the \
                 network or reduce the write load"
            );
            return StreamStep::Outdated;
        }
        match walk.step_tables(nodes, bytes, out) && walk.step(&state, nodes, bytes, out) {
            true => StreamStep::End,
            false => StreamStep::More,
        }
    }
}
