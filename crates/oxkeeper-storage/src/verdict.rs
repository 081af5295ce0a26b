//! Decides whether a history is complete. A start, a reload, the periodic check of a running server
//! and `oxkeeper check` all call [`Evidence::verdict`].
//!
//! The first row that applies decides. `last` is the zxid at which the snapshot and the logs end.
//!
//! | row | log directory | watermark | records after a damaged part | verdict |
//! |---|---|---|---|---|
//! | 0 | [damaged](crate::damage) | any | any | lost, with the whole history |
//! | 1 | older, and lacks the later records | any | any | lost, up to an unknown zxid |
//! | 2 | unmarked, without a record | any | any | lost, up to an unknown zxid |
//! | 3 | current, without a record | none | any | lost, up to an unknown zxid |
//! | 4 | any | above `last` | any | lost, up to the watermark or those records |
//! | 5 | any | none or outdated | yes | lost, up to those records |
//! | 6 | any | any | beyond one batch | lost, up to those records |
//! | 7 | any | any | any | new, if there is no snapshot and no transaction |
//! | 8 | any | any | any | complete |
//!
//! The load itself decides row 0, because damage ends it before `last` is known. That includes a
//! gap, which it finds with the [continuity](crate::continuity) rule. Source: `docs/spec/storage-formats.md` 7.1.

use oxkeeper_proto::{Epoch, Zxid};

use crate::acknowledged::{self, Found, Watermark};
use crate::disk::Disk;
use crate::epochs::current_epoch;
use crate::error::StorageError;
use crate::pairing::LogDirectory;

/// The first explanation of a log that ends before the watermark, with its remedy. No evidence
/// tells it from a real loss, and it is the more common cause.
pub const MAY_BE_A_COPY: &str = "The files may be a copy of a running server, or older files that \
                                 were copied next to a newer file `acknowledged`. If so, start \
                                 each restored server once with oxkeeper.acceptLostTail=true";

/// The small files that show how far a history once reached.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Evidence {
    /// The file `acknowledged`.
    pub watermark: Found,
    /// currentEpoch, or 0 without that file.
    pub current_epoch: Epoch,
    /// The log directory, according to the files `pair-data` and `pair-logs`.
    pub logs: LogDirectory,
}

/// How far the snapshots and logs reach.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct End {
    /// Whether there is a usable snapshot.
    pub has_snapshot: bool,
    /// The zxid of the last readable transaction, or else of the snapshot. Without either, 0 or -1.
    pub last: Zxid,
    /// The intact records that follow a damaged part of the newest log.
    pub stranded: Option<Stranded>,
}

/// Intact records after a damaged part of the newest log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Stranded {
    /// The zxid of the last of them.
    pub last: Zxid,
    /// Whether they end so near the damage that one interrupted batch can have left them.
    pub is_within_batch: bool,
}

/// Whether a history has every transaction that its server has acknowledged.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Verdict {
    /// There is no history, and nothing shows that there was one.
    New,
    /// Nothing is known to be missing.
    Complete,
    /// Transactions are missing from the end.
    Lost {
        /// The last transaction that may have been acknowledged. If that is unknown, this is the
        /// highest possible zxid of the server's epoch.
        to: Zxid,
        /// Set if the whole log directory is missing.
        logs: Option<MissingLogs>,
    },
}

/// The reason why the log directory lacks the history that the snapshot directory expects.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MissingLogs {
    /// The directory has no transaction.
    Empty,
    /// The server has written its logs elsewhere since it last used this directory.
    Outdated,
}

impl MissingLogs {
    /// Describes the directory, as a clause.
    pub fn describe(self) -> &'static str {
        match self {
            MissingLogs::Empty => "this server had transaction logs, but the directory has none",
            MissingLogs::Outdated => {
                "this server has written newer transaction logs to another directory"
            }
        }
    }
}

impl Evidence {
    /// Reads the evidence, and changes no file. Call it before reading the logs, because a running
    /// server advances both. `record_limit` is the maximum length of a transaction.
    pub fn read<D: Disk>(disk: &D, record_limit: usize) -> Result<Evidence, StorageError> {
        let evidence = Evidence::without_markers(disk)?;
        Ok(Evidence { logs: LogDirectory::read(disk, record_limit)?, ..evidence })
    }

    /// As [`Evidence::read`], for a tool that may see only one of a server's two directories.
    pub fn without_markers<D: Disk>(disk: &D) -> Result<Evidence, StorageError> {
        Ok(Evidence {
            watermark: acknowledged::read(disk)?,
            current_epoch: current_epoch(disk)?.unwrap_or(0),
            logs: LogDirectory::Unpaired,
        })
    }

    /// The watermark, unless it is missing, damaged or outdated.
    pub fn valid_watermark(&self) -> Option<Watermark> {
        self.watermark.valid_in(self.current_epoch)
    }

    /// Rows 1 to 3 of the [table](self), which do not depend on the end of the history.
    pub(crate) fn missing_logs(&self) -> Option<MissingLogs> {
        match (self.logs, self.watermark) {
            (LogDirectory::Older { has_later_records: false }, _) => Some(MissingLogs::Outdated),
            // A watermark proves nothing here. An earlier start may have left it below the mount.
            (LogDirectory::Unmarked { has_records: false }, _)
            | (LogDirectory::Current { has_records: false }, Found::Missing | Found::Damaged) => {
                Some(MissingLogs::Empty)
            }
            _ => None,
        }
    }

    /// Judges a history that reaches to `end`, by the [table](self). It does no I/O.
    pub fn verdict(&self, end: End) -> Verdict {
        // An empty server may have zxid -1, which must not make a watermark of 0 look like a loss.
        let last = end.last.max(Zxid::ZERO);
        let logs = self.missing_logs();
        let unknown = Zxid::new(self.current_epoch.max(last.epoch()), Zxid::COUNTER_END);
        let watermark = self.valid_watermark().map(|it| it.zxid);
        let acknowledged = watermark.filter(|zxid| last < *zxid);
        // The watermark shows that no record of such a batch was acknowledged.
        let is_torn = |it: &Stranded| it.is_within_batch && watermark.is_some_and(|at| at <= last);
        let stranded = end.stranded.filter(|it| !is_torn(it)).map(|it| it.last);
        match logs.map(|_| unknown).max(acknowledged).max(stranded) {
            Some(to) => Verdict::Lost { to, logs },
            None if !end.has_snapshot && last == Zxid::ZERO => Verdict::New,
            None => Verdict::Complete,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::LogDirectory::{Current, Older, Unmarked, Unpaired};
    use super::*;

    const EPOCH: Epoch = 3;

    /// The rows of the module's table that describe a combination, each with its verdict. The
    /// conditions exclude each other, so their order does not matter.
    fn rows(evidence: Evidence, end: End) -> Vec<(usize, Verdict)> {
        let Evidence { watermark, logs, .. } = evidence;
        let valid = match watermark {
            Found::Intact(it) if EPOCH <= it.epoch => Some(it.zxid),
            _ => None,
        };
        let is_outdated = logs == Older { has_later_records: false };
        let is_unmarked = logs == Unmarked { has_records: false };
        let is_emptied =
            logs == Current { has_records: false } && !matches!(watermark, Found::Intact(_));
        let has_logs = !is_outdated && !is_unmarked && !is_emptied;
        let is_short = valid.is_some_and(|zxid| end.last < zxid && Zxid::ZERO < zxid);
        let is_covered = valid.is_some() && !is_short;
        let is_far = end.stranded.is_some_and(|it| !it.is_within_batch);
        let is_whole = has_logs
            && (is_covered && !is_far || valid.or(end.stranded.map(|it| it.last)).is_none());
        let is_empty = !end.has_snapshot && end.last <= Zxid::ZERO;

        let unknown = |logs| Verdict::Lost { to: Zxid::new(EPOCH, Zxid::COUNTER_END), logs };
        let stranded = end.stranded.map(|it| it.last);
        let lost = |to: Option<Zxid>| Verdict::Lost { to: to.unwrap_or_default(), logs: None };
        let table = [
            (is_outdated, unknown(Some(MissingLogs::Outdated))),
            (is_unmarked, unknown(Some(MissingLogs::Empty))),
            (is_emptied, unknown(Some(MissingLogs::Empty))),
            (has_logs && is_short, lost(valid.max(stranded))),
            (has_logs && valid.is_none() && stranded.is_some(), lost(stranded)),
            (has_logs && is_covered && is_far, lost(stranded)),
            (is_whole && is_empty, Verdict::New),
            (is_whole && !is_empty, Verdict::Complete),
        ];
        let numbered = (1..).zip(table);
        numbered.filter(|(_, (applies, _))| *applies).map(|(row, (_, it))| (row, it)).collect()
    }

    fn all_evidence() -> Vec<Evidence> {
        let mut watermarks = vec![Found::Missing, Found::Damaged];
        for zxid in [Zxid::ZERO, Zxid::new(2, 5), Zxid::new(2, 10), Zxid::new(2, 15)] {
            let epochs = [EPOCH - 1, EPOCH, EPOCH + 1];
            watermarks.extend(epochs.map(|epoch| Found::Intact(Watermark::new(zxid, epoch))));
        }
        let mut directories = vec![Unpaired];
        for has_records in [false, true] {
            let older = Older { has_later_records: has_records };
            directories.extend([Unmarked { has_records }, Current { has_records }, older]);
        }
        let with = |logs| {
            watermarks.iter().map(move |it| Evidence { watermark: *it, current_epoch: EPOCH, logs })
        };
        directories.into_iter().flat_map(with).collect()
    }

    fn all_ends() -> Vec<End> {
        let mut tails = vec![None];
        for last in [Zxid::new(2, 12), Zxid::new(2, 20)] {
            tails.extend([false, true].map(|it| Some(Stranded { last, is_within_batch: it })));
        }
        let mut ends = Vec::new();
        for last in [Zxid(-1), Zxid::ZERO, Zxid::new(2, 10)] {
            for has_snapshot in [false, true] {
                ends.extend(tails.iter().map(|it| End { has_snapshot, last, stranded: *it }));
            }
        }
        ends
    }

    #[test]
    fn every_combination_has_exactly_one_row_and_gets_its_verdict() {
        let mut used = std::collections::BTreeSet::new();
        for evidence in all_evidence() {
            for end in all_ends() {
                let found = rows(evidence, end);
                let [(row, verdict)] = found[..] else { panic!("{evidence:?} {end:?}: {found:?}") };
                assert_eq!(evidence.verdict(end), verdict, "row {row}: {evidence:?} {end:?}");
                used.insert(row);
            }
        }
        assert_eq!(Vec::from_iter(used), Vec::from_iter(1..=8));
    }
}
