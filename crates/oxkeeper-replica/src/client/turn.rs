//! Limits how much work one connection may do at a time, so that it cannot starve other clients.
//!
//! A *turn* is one stretch of request handling under the state's lock. A connection that has used
//! it up queues for its next one. A client that pipelines many requests thus gets the same share as
//! any other busy client, and delays another client's request by only a few turns.
//!
//! The replica task also answers reads, if they were queued behind a write. It serves many
//! connections under the write lock, so it leaves costly reads and waits to the connection's task.

use oxkeeper_state::serve::work;

use crate::flow::limits::FlowLimits;

/// A turn's work is [`FlowLimits::step_work`] divided by this: about 200 plain reads, or 256 KiB.
const TURNS_PER_STEP: usize = 8;

/// The work that one connection may do before it yields, in [`oxkeeper_state::serve::work`] units.
#[derive(Debug)]
pub(super) struct Turn {
    length: usize,
    /// See [`Self::limit`].
    limit: usize,
    spent: usize,
    /// Whether the connection's own task takes the turn.
    pub is_task: bool,
    /// Whether the turn ended with a read that is queued for the memory of its reply.
    pub awaits_memory: bool,
    /// Whether the turn ended with work left that can continue in the next turn.
    interrupted: bool,
}

impl Turn {
    pub fn of_task(limits: &FlowLimits) -> Turn {
        Turn { limit: limits.step_work.max(1), is_task: true, ..Turn::of_replica(limits) }
    }

    pub fn of_replica(limits: &FlowLimits) -> Turn {
        let length = (limits.step_work / TURNS_PER_STEP).max(1);
        let (is_task, awaits_memory, interrupted) = (false, false, false);
        Turn { length, limit: length, spent: 0, is_task, awaits_memory, interrupted }
    }

    /// The bytes of replies that one turn copies.
    pub fn bytes(&self) -> usize {
        work::copyable(self.length)
    }

    /// The work so far, in whole turns. One costly read can do the work of several.
    pub fn used(&self) -> usize {
        self.spent / self.length
    }

    /// The most work that one read may do. Work already spent is not deducted, so that a read
    /// behaves the same anywhere in a pipeline.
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
        self.interrupted |= self.length <= self.spent;
        !self.interrupted
    }
}
