//! Bounds the work that is done for one connection while the state is locked.
//!
//! A connection's task works in turns. When a turn has spent [`FlowLimits::turn_work`], the task
//! releases the lock and lets all other tasks run before it continues. So a deep pipeline gets the
//! same share as any other busy connection, and delays a single request by a few turns.
//!
//! The replica answers reads too, those that waited for a write. It does so for many connections
//! under the write lock, so it does less for each, and leaves the rest to the connection's task.

use crate::limits::FlowLimits;

/// The replica's turn for a connection is this many times shorter than the task's.
const REPLICA_DIVISOR: usize = 8;

/// The work of one turn, in the units of [`oxkeeper_state::serve::work`].
#[derive(Debug)]
pub(super) struct Turn {
    limit: usize,
    spent: usize,
    /// Whether this is a turn of the connection's task. No other may answer a read in steps.
    pub of_task: bool,
    /// Whether work is left that waits for nothing but the next turn.
    interrupted: bool,
}

impl Turn {
    pub fn of_task(limits: &FlowLimits) -> Turn {
        Turn { limit: limits.turn_work.max(1), spent: 0, of_task: true, interrupted: false }
    }

    pub fn of_replica(limits: &FlowLimits) -> Turn {
        let limit = (limits.turn_work / REPLICA_DIVISOR).max(1);
        Turn { limit, spent: 0, of_task: false, interrupted: false }
    }

    /// The most work that one read may do. It does not depend on what was spent, so that a read is
    /// answered in the same way anywhere in a pipeline. A turn can therefore take twice its limit.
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
