//! Counts the memory of watches and connections, and refuses the connections that grow most.
//!
//! Connections set watches without the replica, and can add many megabytes between two of its
//! steps. The table therefore applies the guard's [rules] itself.
//! Source: `docs/spec/guard.md` 4.

use std::cmp::Reverse;

use oxkeeper_proto::client::Id;

use super::entries::PathEntry;
use super::{WatchTable, WatcherId};
use crate::memory::rules::{self, Addition, Refusal, WatchMemory};
use crate::memory::{CONNECTION_BYTES, Thresholds, identity_bytes};

/// The bytes of a watched path without its text: its entry, and the allocator's header and
/// rounding.
const PATH_BYTES: usize = size_of::<PathEntry>() + 16;

/// The bytes that a watch on `path` adds to the account of its connection.
pub fn watch_bytes(path: &str) -> i64 {
    (PATH_BYTES + 24 + path.len()) as i64
}

pub(super) fn connection_bytes(ids: &[Id]) -> usize {
    CONNECTION_BYTES + ids.iter().map(identity_bytes).sum::<usize>()
}

/// The growth of one connection since the memory became low.
#[derive(Debug, Default)]
pub(super) struct Account {
    /// It is negative if watches have fired, so that the client can set them again.
    bytes: i64,
    /// The [`Limit::period`] to which `bytes` belongs.
    period: u64,
    /// Whether it was a culprit at its last request to grow.
    is_refused: bool,
}

impl Account {
    #[inline]
    pub fn add(&mut self, bytes: i64, limit: &Limit) {
        if limit.memory.low_since.is_some() {
            (self.bytes, self.period) = (self.grown(limit) + bytes, limit.period);
        }
    }

    fn grown(&self, limit: &Limit) -> i64 {
        if self.period == limit.period { self.bytes } else { 0 }
    }
}

/// The guard's state in the watch table.
#[derive(Debug)]
pub(super) struct Limit {
    memory: WatchMemory,
    is_enforced: bool,
    /// Increases when the memory is no longer low, which resets all accounts.
    period: u64,
    /// The refusals that are not reported yet: their number, and the last refused connection.
    refusals: Option<(u64, WatcherId)>,
}

impl Default for Limit {
    fn default() -> Limit {
        let none = Thresholds::NONE;
        let memory = WatchMemory { thresholds: none, own: none, low_since: None, peak: 0 };
        Limit { memory, is_enforced: false, period: 0, refusals: None }
    }
}

impl WatchTable {
    /// The live bytes of the watches.
    pub fn watch_bytes(&self) -> usize {
        self.paths.len() * PATH_BYTES + self.by_path.allocation_size() + self.bytes
    }

    /// The live bytes of the registered connections, with their identities.
    pub fn connection_bytes(&self) -> usize {
        self.connection_bytes
    }

    /// Sets the thresholds for the watches and connections, by this server's `own` limit and by its
    /// `machine`. If they are not enforced, refusals are only counted.
    pub fn set_thresholds(&mut self, own: Thresholds, machine: Thresholds, is_enforced: bool) {
        self.limit.memory.own = own;
        self.limit.memory.thresholds = own.min(machine);
        self.limit.is_enforced = is_enforced;
        self.update_period();
    }

    /// Decides whether a connection may grow by `bytes`. `is_needless` is asked before a refusal,
    /// and says that the connection already has what it asks for.
    #[inline]
    pub fn admit(
        &mut self,
        watcher: WatcherId,
        addition: Addition,
        bytes: i64,
        is_needless: impl FnOnce(&WatchTable) -> bool,
    ) -> Result<(), Refusal> {
        let used = self.update_period();
        if rules::fits(self.limit.memory.thresholds, used, bytes) || is_needless(self) {
            return Ok(());
        }
        self.admit_when_short(watcher, addition, bytes, used)
    }

    #[cold]
    fn admit_when_short(
        &mut self,
        id: WatcherId,
        addition: Addition,
        bytes: i64,
        used: i64,
    ) -> Result<(), Refusal> {
        let Some(&slot) = self.by_id.get(&id) else { return Ok(()) };
        let (who, limit) = (self.watchers.get_mut(slot), &mut self.limit);
        if who.ids.iter().any(Id::is_super) {
            return Ok(());
        }
        let grown = who.account.grown(limit);
        let refusal = rules::judge_addition(&limit.memory, used, addition, grown, bytes);
        who.account.is_refused = refusal == Some(Refusal::Culprit);
        let Some(refusal) = refusal else { return Ok(()) };
        limit.refusals = Some((limit.refusals.map_or(1, |(count, _)| count + 1), id));
        if limit.is_enforced { Err(refusal) } else { Ok(()) }
    }

    /// Begins or ends a period of low memory if that is due. Returns the live bytes.
    #[inline]
    fn update_period(&mut self) -> i64 {
        let used = (self.watch_bytes() + self.connection_bytes) as i64;
        if self.limit.memory.thresholds.low() <= used {
            self.limit.memory.low_since.get_or_insert(used);
            self.limit.memory.peak = self.limit.memory.peak.max(used);
        } else if self.limit.memory.low_since.take().is_some() {
            self.limit.period += 1;
            self.limit.memory.peak = 0;
        }
        used
    }

    /// Returns the number of refusals since the last call, and the connection of the last one.
    pub fn take_refusals(&mut self) -> Option<(u64, WatcherId)> {
        self.limit.refusals.take()
    }

    /// The `count` connections that have grown most, with their growth and whether they are
    /// refused.
    pub fn largest_watchers(&self, count: usize) -> Vec<(WatcherId, i64, bool)> {
        let all = self.watchers.iter();
        let all = all.map(|it| (it.id, it.account.grown(&self.limit), it.account.is_refused));
        let mut grown: Vec<_> = all.filter(|(_, bytes, _)| *bytes > 0).collect();
        grown.sort_by_key(|(_, bytes, _)| Reverse(*bytes));
        grown.truncate(count);
        grown
    }

    /// Frees the memory that the removal of very many watches has left unused.
    pub fn shrink(&mut self) {
        self.paths.shrink();
    }
}
