//! Completes the entries, and keeps the largest and the newest of them.

use std::cmp::Ordering;

use oxkeeper_proto::Zxid;

use super::{Entry, Filter, MAX_PAUSE_MS};

/// The entries of the result so far.
pub(super) struct Kept {
    limit: usize,
    skip_churn: bool,
    /// The earliest state of the current range that can be restored.
    exact_from: Zxid,
    /// The time before which transactions are unknown, unless the backup begins with this range.
    start_ms: Option<i64>,
    entries: Vec<Entry>,
    /// The number of entries that were added.
    added: u64,
    /// The number of changes in them.
    changes: u64,
}

impl Kept {
    pub fn new(&Filter { limit, skip_churn, .. }: &Filter) -> Kept {
        let entries = Vec::new();
        Kept {
            limit,
            skip_churn,
            exact_from: Zxid::ZERO,
            start_ms: None,
            entries,
            added: 0,
            changes: 0,
        }
    }

    /// Describes the range from which the next entries come.
    pub fn begin_range(&mut self, exact_from: Zxid, start_ms: Option<i64>) {
        (self.exact_from, self.start_ms) = (exact_from, start_ms);
    }

    pub fn add(&mut self, mut entry: Entry) {
        // Whole entries are left out, so that a deleted subtree includes its sequential znodes.
        if self.skip_churn && entry.is_churn {
            return;
        }
        // Before the first transaction of an epoch, this is the state in which the epoch began.
        let before = Zxid(entry.first.zxid.0.saturating_sub(1));
        entry.before = (self.exact_from <= before).then_some(before);
        entry.may_begin_earlier =
            self.start_ms.is_some_and(|ms| entry.first.time_ms <= ms.saturating_add(MAX_PAUSE_MS));
        self.added += 1;
        self.changes += entry.count;
        self.entries.push(entry);
        if self.limit.saturating_mul(2) < self.entries.len() {
            self.shrink();
        }
    }

    /// Returns the entries oldest first, the number of omitted ones, and the number of all changes.
    pub fn finish(mut self) -> (Vec<Entry>, u64, u64) {
        self.shrink();
        self.entries.sort_by(|one, other| {
            one.first.zxid.cmp(&other.first.zxid).then_with(|| newest_first(other, one))
        });
        let omitted = self.added - self.entries.len() as u64;
        (self.entries, omitted, self.changes)
    }

    fn shrink(&mut self) {
        if self.entries.len() <= self.limit {
            return;
        }
        self.entries.sort_by(|one, other| {
            other.count.cmp(&one.count).then_with(|| newest_first(one, other))
        });
        self.entries[self.limit.div_ceil(2)..].sort_by(newest_first);
        self.entries.truncate(self.limit);
    }
}

/// The entries of one multi have the same zxid, so their paths and kinds decide.
fn newest_first(one: &Entry, other: &Entry) -> Ordering {
    (other.last.zxid, &other.path, other.operation as u8).cmp(&(
        one.last.zxid,
        &one.path,
        one.operation as u8,
    ))
}
