//! Queries about a member whose files are damaged.

use oxkeeper_proto::ServerId;

use super::Zab;

impl Zab {
    /// Whether this server's files are damaged, and no leader's snapshot has replaced them yet.
    pub fn is_damaged(&self) -> bool {
        self.core.damaged.is_some()
    }

    /// Whether this server pauses because the leader's snapshot did not fit on its disk.
    pub fn lacks_room(&self) -> bool {
        self.core.damaged.is_some_and(|damaged| self.core.now_ms < damaged.retry_at_ms)
    }

    /// The silent voters that may count a promise which this server has lost. It joins no leader
    /// until they have answered, or until `initLimit` has passed since its start.
    pub fn voters_that_may_hold_a_promise(&self) -> Vec<ServerId> {
        let waits = self.core.damaged.is_some_and(|it| self.core.now_ms < it.promise_ends_ms);
        let mut missing = if waits { self.missing_voters() } else { Vec::new() };
        missing.retain(|id| !self.election.is_connected(*id));
        missing
    }
}
