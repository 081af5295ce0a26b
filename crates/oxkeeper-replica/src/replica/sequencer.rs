//! Assigns zxids to proposals and decides when they are committed.

use std::collections::VecDeque;

use oxkeeper_proto::Zxid;
use oxkeeper_zab::{Proposal, Zab};

use super::MAX_IDLE_CAPACITY;

/// Requests wait while the proposals that are not committed exceed this many bytes.
/// Even a slow disk can write this amount well within `syncLimit`.
const MAX_PROPOSED_BYTES: usize = 32 << 20;

/// Commits proposals, either on a standalone server or through Zab in an ensemble.
#[derive(Debug)]
pub(super) enum Sequencer {
    /// A proposal is committed once it is on this server's disk.
    Standalone(Standalone),
    /// A proposal is committed once it is on the disks of a quorum.
    Ensemble(Box<Zab>),
}

impl Sequencer {
    pub fn zab(&self) -> Option<&Zab> {
        match self {
            Sequencer::Standalone(_) => None,
            Sequencer::Ensemble(zab) => Some(zab),
        }
    }

    /// The zxid of the next proposal, or `None` if this server cannot propose.
    pub fn next_zxid(&self) -> Option<Zxid> {
        match self {
            Sequencer::Standalone(standalone) => Some(standalone.next_zxid()),
            Sequencer::Ensemble(zab) => zab.next_zxid(),
        }
    }

    /// The number of proposals that are not committed yet.
    pub fn outstanding(&self) -> usize {
        match self {
            Sequencer::Standalone(standalone) => standalone.pending.len(),
            Sequencer::Ensemble(zab) => zab.outstanding(),
        }
    }

    /// The bytes of the proposals that are not committed yet.
    pub fn uncommitted_bytes(&self) -> usize {
        match self {
            Sequencer::Standalone(standalone) => standalone.bytes,
            Sequencer::Ensemble(zab) => zab.uncommitted_bytes(),
        }
    }

    /// Whether proposals must wait for the quorum, or for the disk of a standalone server.
    pub fn is_full(&self) -> bool {
        match self {
            Sequencer::Standalone(standalone) => MAX_PROPOSED_BYTES < standalone.bytes,
            Sequencer::Ensemble(zab) => {
                MAX_PROPOSED_BYTES.min(zab.queue_limit() / 4) < zab.uncommitted_bytes()
            }
        }
    }
}

/// Numbers proposals and releases them when they are durable.
#[derive(Debug)]
pub(super) struct Standalone {
    proposed: Zxid,
    pending: VecDeque<Proposal>,
    /// The payload bytes of `pending`.
    bytes: usize,
}

impl Standalone {
    /// Creates a sequencer whose first proposal follows `last_zxid`.
    pub fn new(last_zxid: Zxid) -> Self {
        Standalone { proposed: last_zxid, pending: VecDeque::new(), bytes: 0 }
    }

    /// The zxid of the next proposal. When the counter is exhausted, the next epoch begins without
    /// an election.
    pub fn next_zxid(&self) -> Zxid {
        self.proposed.next().unwrap_or_else(|| Zxid::new(self.proposed.epoch() + 1, 1))
    }

    /// The zxid of the newest proposal.
    pub fn proposed(&self) -> Zxid {
        self.proposed
    }

    /// Queues a proposal, whose zxid must be [`Self::next_zxid`].
    pub fn propose(&mut self, proposal: Proposal) {
        assert_eq!(proposal.zxid, self.next_zxid(), "proposals are numbered without gaps");
        self.proposed = proposal.zxid;
        if self.pending.is_empty() {
            self.pending.shrink_to(MAX_IDLE_CAPACITY);
        }
        self.bytes += proposal.payload.len();
        self.pending.push_back(proposal);
    }

    /// Removes and returns the proposals up to `zxid`, which have become durable.
    pub fn flushed(&mut self, zxid: Zxid) -> impl Iterator<Item = Proposal> + '_ {
        let durable = self.pending.partition_point(|proposal| proposal.zxid <= zxid);
        self.bytes -= self.pending.range(..durable).map(|it| it.payload.len()).sum::<usize>();
        self.pending.drain(..durable)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use bytes::Bytes;

    #[test]
    fn nothing_is_released_before_it_is_durable() {
        let mut standalone = Standalone::new(Zxid(4));
        for zxid in 5..8 {
            assert_eq!(standalone.next_zxid(), Zxid(zxid));
            standalone.propose(Proposal { zxid: Zxid(zxid), payload: Bytes::new() });
        }
        let released: Vec<_> = standalone.flushed(Zxid(6)).map(|proposal| proposal.zxid).collect();
        assert_eq!(released, [Zxid(5), Zxid(6)]);
        assert_eq!(standalone.pending.len(), 1);
    }
}
