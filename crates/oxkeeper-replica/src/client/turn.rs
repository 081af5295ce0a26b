//! Limits how much work one connection may do at a time, so that it cannot starve other clients.
//!
//! A *turn* is one stretch of request handling under the state's lock. After
//! [`FlowLimits::turn_work`] units of work, the connection's task unlocks and yields to all other
//! tasks. A client that pipelines many requests thus gets the same share as any other busy client,
//! and delays another client's request by only a few turns.
//!
//! The replica task also answers reads, if they were queued behind a write. It serves many
//! connections under the write lock, so its turns are shorter. Each connection's task does the
//! rest.
//!
//! While many connections have much to do, the driver first gives each a *brief* turn. That is
//! enough for a ping or a few small requests. A connection with more work then queues for a full
//! turn.

use crate::flow::limits::FlowLimits;

/// The replica task's work limit for one connection is `turn_work` divided by this.
const REPLICA_DIVISOR: usize = 8;
/// The work limit of a brief turn is `turn_work` divided by this: about 25 plain reads, or 32 KiB.
const BRIEF_DIVISOR: usize = 64;

/// The work that one connection may do before it yields, in [`oxkeeper_state::serve::work`] units.
#[derive(Debug)]
pub(super) struct Turn {
    limit: usize,
    spent: usize,
    /// Whether the turn has the whole limit. A shorter one leaves costly reads to a full one.
    pub is_full: bool,
    /// Whether the turn ended with work left that can continue in the next turn.
    interrupted: bool,
}

impl Turn {
    pub fn of_task(limits: &FlowLimits) -> Turn {
        Turn { limit: limits.turn_work.max(1), spent: 0, is_full: true, interrupted: false }
    }

    pub fn of_replica(limits: &FlowLimits) -> Turn {
        Turn::shortened(limits, REPLICA_DIVISOR)
    }

    pub fn brief(limits: &FlowLimits) -> Turn {
        Turn::shortened(limits, BRIEF_DIVISOR)
    }

    fn shortened(limits: &FlowLimits, divisor: usize) -> Turn {
        let limit = (limits.turn_work / divisor).max(1);
        Turn { limit, spent: 0, is_full: false, interrupted: false }
    }

    /// The most work that one read may do. Work already spent is not deducted, so that a read
    /// behaves the same anywhere in a pipeline. A whole turn can therefore cost twice this limit.
    pub fn limit(&self) -> usize {
        self.limit
    }

    pub fn spent(&self) -> usize {
        self.spent
    }

    pub fn spend(&mut self, work: usize) {
        self.spent += work;
    }

    /// Ends the turn although there is more to do.
    pub fn interrupt(&mut self) {
        self.interrupted = true;
    }

    pub fn is_interrupted(&self) -> bool {
        self.interrupted
    }

    /// Whether one more request may be handled in this turn. If not, the turn is interrupted.
    pub fn admits_more(&mut self) -> bool {
        self.interrupted |= self.limit <= self.spent;
        !self.interrupted
    }
}
