//! What waits: for the disk, for a commit, for NEWLEADER. Each of these queues knows its bytes, so that
//! a disk or a peer that does not keep up is noticed before memory ends.
//!
//! What else grows is bounded by something: votes and remembered histories by the number of members, a
//! learner's commits by the proposals that they name, its ACKs to come by what the disk has to write, a
//! link's held commits are a range, links and syncs have limits of their own in `leader`, the memory of
//! committed proposals its own in `history`.

use std::collections::VecDeque;

use oxkeeper_proto::Zxid;

use crate::Proposal;

/// Bytes that may wait in one place, if nothing else is said ([`crate::Limits::queued_bytes`]). A disk that
/// writes 100 MB a second is 5 s behind then, and `syncLimit` is about to end the role anyway.
pub const MAX_QUEUED_BYTES: usize = 512 << 20;
/// What a proposal takes beside its payload, about.
const OVERHEAD: usize = 100;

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
    bytes: usize,
}

impl ProposalQueue {
    pub fn push_back(&mut self, proposal: Proposal) {
        self.bytes += proposal.queued_bytes();
        self.proposals.push_back(proposal);
    }

    pub fn pop_front(&mut self) -> Option<Proposal> {
        let proposal = self.proposals.pop_front()?;
        self.bytes -= proposal.queued_bytes();
        Some(proposal)
    }

    /// Takes the oldest if it is this one.
    pub fn pop_front_if(&mut self, zxid: Zxid) -> Option<Proposal> {
        if self.front()?.zxid == zxid { self.pop_front() } else { None }
    }

    /// Bytes held, about.
    pub fn bytes(&self) -> usize {
        self.bytes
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
    /// When it was given to the disk.
    pub at_ms: u64,
}

/// Appends that are not durable yet.
#[derive(Clone, Debug, Default, Hash)]
pub struct Unflushed {
    appends: VecDeque<Append>,
    bytes: usize,
}

impl Unflushed {
    pub fn appended(&mut self, proposal: &Proposal, at_ms: u64) {
        let bytes = proposal.queued_bytes();
        self.bytes += bytes;
        self.appends.push_back(Append { zxid: proposal.zxid, bytes, at_ms });
    }

    /// Everything up to here is durable.
    pub fn flushed(&mut self, zxid: Zxid) {
        while let Some(append) = self.appends.pop_front_if(|append| append.zxid <= zxid) {
            self.bytes -= append.bytes;
        }
    }

    /// The oldest.
    pub fn oldest(&self) -> Option<&Append> {
        self.appends.front()
    }

    /// Bytes held, about.
    pub fn bytes(&self) -> usize {
        self.bytes
    }
}
