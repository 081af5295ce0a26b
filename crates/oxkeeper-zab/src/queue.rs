//! Queues of proposals that wait for the disk, a commit or NEWLEADER. Each counts its bytes, so
//! that a slow disk or peer is noticed before the memory runs out.
//!
//! The leader may have a higher `jute.maxbuffer` than this server, so one proposal of any size
//! passes in addition to a queue's limit; see [`QueueSize`].
//!
//! All other collections are bounded too: votes and reported histories by the number of members, a
//! learner's commits by their proposals, and its unsent ACKs by the unflushed appends. Deferred
//! commits are a range. `links` limits links and syncs, and `history` the cached proposals.

use std::collections::VecDeque;

use oxkeeper_proto::Zxid;
use oxkeeper_proto::jute::DEFAULT_MAX_BUFFER;

use crate::Proposal;

/// The default of [`crate::Limits::queued_bytes`]. A disk that writes 100 MB/s is 5 s behind at
/// this limit, so `syncLimit` is about to end the role anyway.
pub const MAX_QUEUED_BYTES: usize = 512 << 20;
/// The approximate number of bytes that a queued proposal uses in addition to its payload.
const OVERHEAD: usize = 100;
/// A transaction of more bytes than this needs a raised `jute.maxbuffer`.
const LARGE_BYTES: usize = 2 * DEFAULT_MAX_BUFFER + OVERHEAD;

/// The bytes of the entries of a queue.
#[derive(Clone, Debug, Default, Hash)]
pub struct QueueSize {
    total: usize,
    /// The sizes of the entries above [`LARGE_BYTES`], ascending.
    large: Vec<usize>,
}

impl QueueSize {
    /// Counts an entry of this many bytes.
    pub fn add(&mut self, bytes: usize) {
        self.total += bytes;
        if LARGE_BYTES < bytes {
            self.large.insert(self.large.partition_point(|other| *other < bytes), bytes);
        }
    }

    /// Stops counting an entry that was added with this many bytes.
    pub fn remove(&mut self, bytes: usize) {
        self.total -= bytes;
        if let Ok(at) = self.large.binary_search(&bytes) {
            self.large.remove(at);
        }
    }

    /// The bytes of all entries.
    pub fn total(&self) -> usize {
        self.total
    }

    /// The bytes that count against the queue's limit: all but the largest entry above
    /// [`LARGE_BYTES`]. Otherwise one write could end the roles of all followers.
    pub fn counted(&self) -> usize {
        self.total - self.large.last().unwrap_or(&0)
    }
}

impl Proposal {
    /// The bytes that this proposal counts against [`crate::Limits::queued_bytes`] in any queue.
    pub fn queued_bytes(&self) -> usize {
        self.payload.len() + OVERHEAD
    }
}

/// Proposals in zxid order.
#[derive(Clone, Debug, Default, Hash)]
pub struct ProposalQueue {
    proposals: VecDeque<Proposal>,
    size: QueueSize,
}

impl ProposalQueue {
    pub fn push_back(&mut self, proposal: Proposal) {
        self.size.add(proposal.queued_bytes());
        self.proposals.push_back(proposal);
    }

    pub fn pop_front(&mut self) -> Option<Proposal> {
        let proposal = self.proposals.pop_front()?;
        self.size.remove(proposal.queued_bytes());
        Some(proposal)
    }

    /// Takes the oldest proposal if it has this zxid.
    pub fn pop_front_if(&mut self, zxid: Zxid) -> Option<Proposal> {
        if self.front()?.zxid == zxid { self.pop_front() } else { None }
    }

    /// The sum of [`Proposal::queued_bytes`] over the queue.
    pub fn bytes(&self) -> usize {
        self.size.total()
    }

    /// See [`QueueSize::counted`].
    pub fn counted_bytes(&self) -> usize {
        self.size.counted()
    }
}

impl std::ops::Deref for ProposalQueue {
    type Target = VecDeque<Proposal>;

    fn deref(&self) -> &VecDeque<Proposal> {
        &self.proposals
    }
}

impl IntoIterator for ProposalQueue {
    type Item = Proposal;
    type IntoIter = std::collections::vec_deque::IntoIter<Proposal>;

    fn into_iter(self) -> Self::IntoIter {
        self.proposals.into_iter()
    }
}

/// A proposal on its way to the disk.
#[derive(Clone, Debug, Hash)]
pub struct Append {
    pub zxid: Zxid,
    bytes: usize,
    /// When the append was requested.
    pub at_ms: u64,
}

/// Appends that are not durable yet.
#[derive(Clone, Debug, Default, Hash)]
pub struct Unflushed {
    appends: VecDeque<Append>,
    size: QueueSize,
}

impl Unflushed {
    pub fn appended(&mut self, proposal: &Proposal, at_ms: u64) {
        let bytes = proposal.queued_bytes();
        self.size.add(bytes);
        self.appends.push_back(Append { zxid: proposal.zxid, bytes, at_ms });
    }

    /// Removes the appends up to `zxid`, which are durable now.
    pub fn flushed(&mut self, zxid: Zxid) {
        while let Some(append) = self.appends.pop_front_if(|append| append.zxid <= zxid) {
            self.size.remove(append.bytes);
        }
    }

    /// The oldest append with a zxid above `zxid`.
    pub fn oldest_after(&self, zxid: Zxid) -> Option<&Append> {
        match self.oldest()? {
            oldest if zxid < oldest.zxid => Some(oldest),
            _ => self.appends.get(self.appends.partition_point(|append| append.zxid <= zxid)),
        }
    }

    pub fn oldest(&self) -> Option<&Append> {
        self.appends.front()
    }

    /// The sum of [`Proposal::queued_bytes`] over the queue.
    pub fn bytes(&self) -> usize {
        self.size.total()
    }

    /// See [`QueueSize::counted`].
    pub fn counted_bytes(&self) -> usize {
        self.size.counted()
    }
}
