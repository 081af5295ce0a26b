//! Measures how many bytes of large proposals the slowest connected follower has not logged.
//!
//! A quorum can commit without that follower. If the leader went on at the quorum's pace, the
//! follower's queues would overflow and it would be disconnected, so the leader holds requests back
//! while the follower is far behind. Small proposals are not counted: an ordinary workload never
//! waits for a minority.

use std::collections::VecDeque;

use oxkeeper_proto::Zxid;
use oxkeeper_zab::{Proposal, Zab};

/// A proposal is large if it exceeds this many bytes.
const LARGE_BYTES: usize = 16 << 10;
/// With the tiny queues of tests, a proposal is also large if fewer than this many fit into one.
const LARGE_PER_QUEUE: usize = 2048;

/// The large proposals of the current leader that some follower has not acknowledged.
#[derive(Debug, Default)]
pub struct FollowerLag {
    proposals: VecDeque<Large>,
    bytes: usize,
    /// The zxid of the newest proposal of any size.
    proposed: Zxid,
}

#[derive(Debug)]
struct Large {
    counter: u32,
    bytes: usize,
    proposed_ms: u64,
}

impl FollowerLag {
    /// The lag as of the last [`Self::update`], plus what was proposed since.
    pub fn bytes(&self) -> usize {
        self.bytes
    }

    /// Records a new proposal.
    pub fn proposed(&mut self, proposal: &Proposal, queue_limit: usize, now_ms: u64) {
        self.proposed = proposal.zxid;
        // Count bytes as the follower's queues do, so that the allowed lag always fits into them.
        let bytes = proposal.queued_bytes();
        if LARGE_BYTES.min(queue_limit / LARGE_PER_QUEUE) < bytes {
            self.bytes += bytes;
            let counter = proposal.zxid.counter();
            self.proposals.push_back(Large { counter, bytes, proposed_ms: now_ms });
        }
    }

    /// Forgets the proposals that every connected voter has logged, or that are older than
    /// `syncLimit`.
    pub fn update(&mut self, zab: &Zab, now_ms: u64) {
        if self.proposals.is_empty() {
            return;
        }
        let (lags, proposed) = (zab.lags(), u64::from(self.proposed.counter()));
        // A voter that has acknowledged nothing in this epoch has no entry.
        let lag_of = |id| lags.iter().find(|(of, _)| *of == id).map_or(proposed, |(_, lag)| *lag);
        let voters = zab.members().committed().voters().filter(|id| zab.follows_now(*id));
        let logged = proposed.saturating_sub(voters.map(lag_of).max().unwrap_or(0));
        // The time limit also covers a follower that got a proposal during its synchronization,
        // and so never acknowledges it.
        let done = |large: &mut Large| {
            u64::from(large.counter) <= logged || large.proposed_ms + zab.sync_limit_ms() <= now_ms
        };
        while let Some(large) = self.proposals.pop_front_if(done) {
            self.bytes -= large.bytes;
        }
    }
}
