//! Limits the speed at which a flood of writes can fill the queues of the slowest voter.
//!
//! A quorum can commit a whole queue of large proposals in less time than a healthy member needs
//! for one slow fsync. The leader therefore proposes at most half a queue per period beyond what
//! every voter has logged, including itself. That is 64 MiB/s with 256 MiB of memory. Older
//! proposals do not count, so writes keep this rate however slow a minority is, and a member that
//! cannot follow is disconnected when its queue is full.
//!
//! Once the data takes half of the memory, the queues shrink, and the rate with them. It is lower
//! still during a SNAP, because a queue must then hold all proposals until the snapshot is saved.

use std::collections::VecDeque;

use oxkeeper_proto::Zxid;
use oxkeeper_zab::{Proposal, Zab};

use crate::guard::Guard;

/// A proposal counts for this long, or for a tick if that is shorter.
const PERIOD_MS: u64 = 500;
/// With little memory, a SNAP may last for this many periods before it has filled half a queue.
const SNAP_PERIODS: usize = 32;

/// The recent proposals of the current leader that some voter may not have logged.
#[derive(Debug)]
pub struct Bursts {
    groups: VecDeque<Group>,
    bytes: usize,
    max_bytes: usize,
    period_ms: u64,
}

/// The proposals of one millisecond.
#[derive(Debug)]
struct Group {
    last: Zxid,
    bytes: usize,
    expires_ms: u64,
}

impl Bursts {
    /// Creates the limit for a leader. A standalone server has none.
    pub fn new(zab: Option<&Zab>, tick_ms: u64) -> Bursts {
        let max_bytes = zab.map_or(usize::MAX, |zab| zab.queue_limit() / 2);
        Bursts { groups: VecDeque::new(), bytes: 0, max_bytes, period_ms: PERIOD_MS.min(tick_ms) }
    }

    /// Whether further proposals must wait, at least until the next [`Self::update`].
    pub fn is_full(&self) -> bool {
        self.max_bytes < self.bytes
    }

    /// When [`Self::update`] is due, even if no ACK arrives.
    pub fn next_timeout(&self) -> Option<u64> {
        self.groups.front().filter(|_| self.is_full()).map(|group| group.expires_ms)
    }

    /// Records a new proposal.
    pub fn proposed(&mut self, proposal: &Proposal, now_ms: u64) {
        // Count bytes as the queues do, so that a burst always fits into them.
        let (last, bytes) = (proposal.zxid, proposal.queued_bytes());
        let expires_ms = now_ms + self.period_ms;
        self.bytes += bytes;
        match self.groups.back_mut().filter(|group| group.expires_ms == expires_ms) {
            Some(group) => (group.last, group.bytes) = (last, group.bytes + bytes),
            None => self.groups.push_back(Group { last, bytes, expires_ms }),
        }
    }

    /// Forgets the proposals that are older than the period, or that every voter has logged.
    pub fn update(&mut self, zab: &Zab, guard: &Guard, now_ms: u64) {
        let usual = zab.queue_limit() / 2;
        self.max_bytes = match guard.fit(usual) {
            fitted if usual / 2 < fitted => usual,
            _ if zab.syncing().snap > 0 => usual / SNAP_PERIODS,
            fitted => fitted,
        };
        // Only a flood pays for looking at the links.
        let logged = if self.max_bytes / 2 < self.bytes { zab.logged_by_all() } else { Zxid::ZERO };
        let is_done = |group: &mut Group| group.last <= logged || group.expires_ms <= now_ms;
        while let Some(group) = self.groups.pop_front_if(is_done) {
            self.bytes -= group.bytes;
        }
    }
}
