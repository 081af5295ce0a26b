//! Lists the changes below a path in a backup, grouped so that a recursive delete is one entry.
//!
//! Only transactions are read, and no snapshot. The entries therefore have no data, and nothing is
//! known about the changes in a gap.
//!
//! | module | job |
//! |---|---|
//! | `changes` | extracts the changes from a transaction, and recognizes churn |
//! | `bursts` | collects the changes that one session makes without a pause |
//! | `split` | divides such a burst into its subtrees |
//! | `entry` | describes a group of changes, and the command that undoes it |
//! | `kept` | keeps the largest and the newest entries |

mod bursts;
mod changes;
mod entry;
mod kept;
mod split;
#[cfg(test)]
mod tests;

use std::path::Path;

use oxkeeper_backup::manifest::{Range, Segment};
use oxkeeper_backup::read::Reader;
use oxkeeper_backup::{Error, Store, Until, catalog};
use oxkeeper_proto::Zxid;
use oxkeeper_proto::txn::Payload;

use self::bursts::Bursts;
use self::changes::Extractor;
pub use self::entry::{Entry, Moment, Scope};
use self::kept::Kept;
use crate::backups::query::{Cancel, Ending, Query, Selection};
pub use crate::backups::znode_history::{Cause, Operation};
use crate::progress::{Progress, counter};

/// A longer pause between two changes of a session begins a new entry, in ms.
pub const MAX_PAUSE_MS: i64 = 5000;

/// The entries to keep.
#[derive(Clone, Debug)]
pub struct Filter {
    /// The kinds of change. An empty list selects all.
    pub operations: Vec<Operation>,
    /// Leaves out the entries for which [`Entry::is_churn`] is true.
    pub skip_churn: bool,
    /// Maximum number of entries. Half of those that are kept are the largest, and half the newest.
    pub limit: usize,
}

impl Default for Filter {
    fn default() -> Filter {
        Filter { operations: Vec::new(), skip_churn: false, limit: 100 }
    }
}

/// Transactions that the backup lacks, between two of its ranges.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Gap {
    /// The end of the earlier range.
    pub from: Moment,
    /// The start of the later range.
    pub to: Moment,
}

/// The changes of a subtree in a span.
#[derive(Clone, Debug)]
pub struct Changes {
    /// The entries, in the order of their first changes.
    pub entries: Vec<Entry>,
    /// The number of entries that [`Filter::limit`] has left out.
    pub omitted: u64,
    /// The number of changes in all entries, including the omitted ones.
    pub changes: u64,
    /// The gaps in the span, oldest first.
    pub gaps: Vec<Gap>,
    /// The last transaction of the span that was read.
    pub read_to: Option<Moment>,
    /// Whether the whole span was read.
    pub ending: Ending,
}

/// Lists the changes at and below the path that `selection` names. This blocks until it is done or
/// cancelled.
pub fn find(
    store: &dyn Store,
    selection: &Selection<'_>,
    filter: &Filter,
    progress: &dyn Progress,
    cancel: &Cancel,
) -> Changes {
    let Selection { manifest, query, .. } = *selection;
    let logs = manifest.restorable().flat_map(|range| &range.logs);
    let bytes = logs.filter(|log| is_wanted(query, log)).map(|log| log.stored_bytes);
    let name = catalog::folder(manifest.timeline);
    let progress = counter(progress, Path::new(&name), bytes.fold(0, u64::saturating_add));
    let store = cancel.guard(store);
    let reader = Reader::new(&store, manifest).with_progress(&progress);
    let mut scan = Scan::new(query, filter);
    let (mut gaps, mut error) = (Vec::new(), None);
    let mut earlier: Option<&Range> = None;
    for range in manifest.restorable() {
        let to = Moment { time_ms: range.from_ms(), zxid: range.first().zxid };
        let follows_gap = earlier.is_some();
        if let Some(earlier) = earlier.replace(range) {
            if query.ends_within(earlier) {
                break;
            }
            if !query.is_before_start(to.time_ms, to.zxid) {
                let from = Moment { time_ms: earlier.to_ms(), zxid: earlier.end.last };
                gaps.push(Gap { from, to });
            }
        }
        match scan.read_range(reader, range, follows_gap) {
            Ok(true) => {}
            result => {
                error = result.err();
                break;
            }
        }
    }
    let read_to = scan.read_to;
    let (entries, omitted, changes) = scan.kept.finish();
    Changes { entries, omitted, changes, gaps, read_to, ending: Ending::of(error) }
}

/// Whether `log` may have a transaction that is not before the start of `query`.
fn is_wanted(query: Query<'_>, log: &Segment) -> bool {
    !query.is_before_start(log.latest_ms, log.last)
}

/// Turns transactions into entries.
struct Scan<'a> {
    query: Query<'a>,
    extractor: Extractor<'a>,
    bursts: Bursts,
    kept: Kept,
    read_to: Option<Moment>,
}

impl<'a> Scan<'a> {
    fn new(query: Query<'a>, filter: &'a Filter) -> Scan<'a> {
        Scan {
            query,
            extractor: Extractor::new(query.path, &filter.operations),
            bursts: Bursts::default(),
            kept: Kept::new(filter),
            read_to: None,
        }
    }

    /// Reads the part of `range` that lies in the span. Returns whether the span goes on after it.
    fn read_range(
        &mut self,
        reader: Reader<'_>,
        range: &Range,
        follows_gap: bool,
    ) -> Result<bool, Error> {
        let (query, first) = (self.query, range.first());
        let last = if let Until::Zxid(zxid) = query.until { zxid } else { range.end.last };
        let next = Zxid(first.zxid.0.saturating_add(1));
        // The time from which the range is read, if the transactions before it are not.
        let (mut start_ms, is_cut) = match query.since {
            _ if !query.is_before_start(range.from_ms(), next) => {
                (follows_gap.then_some(range.from_ms()), false)
            }
            Until::Time(since) => (Some(since), true),
            _ => (None, true),
        };
        self.kept.begin_range(first.exact_from, start_ms);
        let mut is_finished = false;
        let mut visit = |payload: &Payload<'_>| {
            let (time_ms, zxid) = (payload.header.time_ms, Zxid(payload.header.zxid));
            is_finished = query.is_after_end(time_ms, zxid);
            if is_finished {
                // Only an error stops the reader.
                return Err(Error::Local(String::new()));
            }
            if !query.is_before_start(time_ms, zxid) {
                if is_cut && start_ms.is_none() {
                    start_ms = Some(time_ms);
                    self.kept.begin_range(first.exact_from, start_ms);
                }
                self.add(payload);
            }
            Ok(())
        };
        let (zxids, wanted) = ((first.zxid, last), |log: &Segment| is_wanted(query, log));
        let result =
            reader.some_transactions(range, zxids, &wanted, &mut |_, error| Err(error), &mut visit);
        self.bursts.close_all(&mut self.kept);
        if is_finished { Ok(false) } else { result.map(|()| true) }
    }

    fn add(&mut self, payload: &Payload<'_>) {
        let moment = Moment { time_ms: payload.header.time_ms, zxid: Zxid(payload.header.zxid) };
        self.read_to = Some(moment);
        self.extractor.each_change(payload, &mut |change| {
            self.bursts.add(change, moment, &mut self.kept);
        });
    }
}
