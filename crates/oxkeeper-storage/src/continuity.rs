//! The rule for log continuity, which the loader, DIFFs and backups share.
//!
//! Within an epoch, zxids are consecutive, so a missing record is obvious. A new epoch counts from
//! 1 again, which hides how the previous epoch ended. The file `seams` therefore stores the zxid
//! that precedes each recent log. The logs listed there have no internal gap either, even at a
//! change of epoch, because their only writer, [`TxnLog`](crate::TxnLog), never skips a
//! transaction. Source: `docs/spec/storage-formats.md` 7.2 and 10.5.

use std::collections::BTreeMap;

use oxkeeper_proto::Zxid;

use crate::acknowledged;
use crate::disk::{Dir, Disk, DiskError};
use crate::epochs::current_epoch;
use crate::log_reader::{LogRecord, log_files};
use crate::text_file::{self, Content};
use crate::{StorageError, names};

/// Name of the file that stores [`PreviousZxids`], in the log directory.
pub const SEAMS: &str = "seams";
const TITLE: &str = "oxkeeper seams 1";
/// Maximum number of logs listed in `seams`. Every log roll rewrites that file, so it must stay
/// small. An older, unlisted log is treated as if Apache ZooKeeper had written it.
const MAX_ENTRIES: usize = 4096;
/// Maximum number of purged logs that one log roll drops from `seams`. Each costs a system call.
const MAX_DROPPED_PER_ROLL: usize = 64;

/// Whether a log record directly follows a given transaction.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Continuity {
    /// No transaction is missing between the given transaction and the record.
    Proven,
    /// The record begins an epoch, and nothing shows how the previous epoch ended. The caller must
    /// find other evidence, such as a digest.
    Unproven,
    /// Transactions are missing, or the record continues another history. Holds a zxid that is
    /// known to have preceded the record, if there is one.
    Gap(Option<Zxid>),
}

/// Maps the first zxid of each log to the zxid before it. It is stored in the file `seams`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct PreviousZxids(BTreeMap<Zxid, Zxid>);

impl PreviousZxids {
    /// Reads the file `seams`. Returns an empty map if it is missing, and `None` if it is damaged.
    pub fn read<D: Disk>(disk: &D) -> Result<Option<PreviousZxids>, DiskError> {
        Ok(match text_file::read(disk, Dir::Logs, SEAMS, TITLE)? {
            Content::Missing => Some(PreviousZxids::default()),
            Content::Damaged => None,
            Content::Lines(lines) => {
                let pairs: Option<BTreeMap<Zxid, Zxid>> = lines.iter().map(|l| pair(l)).collect();
                pairs.map(PreviousZxids)
            }
        })
    }

    /// Reads `seams` while a server may be running. Returns an empty map if the file is damaged, or
    /// if another program used the directory after Oxkeeper and may have replaced the logs.
    pub fn read_current<D: Disk>(disk: &D) -> Result<PreviousZxids, StorageError> {
        let epoch = current_epoch(disk)?.unwrap_or(0);
        Ok(match acknowledged::read(disk)?.valid_in(epoch) {
            Some(_) => PreviousZxids::read(disk)?.unwrap_or_default(),
            None => PreviousZxids::default(),
        })
    }

    /// The first zxid of the newest listed log.
    pub(crate) fn newest(&self) -> Option<Zxid> {
        self.0.keys().next_back().copied()
    }

    /// Whether the log that begins with `first` is listed, which proves that Oxkeeper wrote it.
    pub fn has_file(&self, first: Zxid) -> bool {
        self.0.contains_key(&first)
    }

    /// Whether the log that begins with `first` is listed as following `zxid` or an earlier
    /// transaction. The older logs then have no record after `zxid`.
    pub(crate) fn follows_at_most(&self, first: Zxid, zxid: Zxid) -> bool {
        self.0.get(&first).is_some_and(|previous| *previous <= zxid)
    }

    /// Records that the new log starting at `first` follows the zxid `previous`. Also drops some
    /// entries of purged logs, and rewrites `seams`, which is durable after the next directory
    /// sync. The cost does not depend on the number of logs.
    pub fn begin_file<D: Disk>(
        &mut self,
        disk: &D,
        first: Zxid,
        previous: Zxid,
    ) -> Result<(), DiskError> {
        self.forget_purged(disk);
        self.0.insert(first, previous);
        while self.0.len() > MAX_ENTRIES {
            self.0.pop_first();
        }
        let line = |(first, previous): (&Zxid, &Zxid)| format!("{:x} {:x}", first.0, previous.0);
        let lines: Vec<String> = self.0.iter().map(line).collect();
        text_file::write(disk, Dir::Logs, SEAMS, TITLE, &lines)
    }

    /// Forgets the oldest logs if they are gone. A purge removes logs oldest first, so the
    /// directory need not be listed.
    fn forget_purged<D: Disk>(&mut self, disk: &D) {
        let is_gone = |first: Zxid| {
            disk.open(Dir::Logs, &names::log(first)).is_err_and(|error| error.is_not_found())
        };
        for _ in 0..MAX_DROPPED_PER_ROLL {
            match self.0.first_entry() {
                Some(oldest) if is_gone(*oldest.key()) => oldest.remove(),
                _ => break,
            };
        }
    }

    /// Lists the directory and drops the entries of missing logs, without writing the file.
    ///
    /// Returns the logs without an entry, such as those of Apache ZooKeeper, in ascending order.
    /// Each comes with the highest zxid that can precede it in a history that was loaded from the
    /// snapshot `loaded`.
    pub fn prune<D: Disk>(
        &mut self,
        disk: &D,
        loaded: Zxid,
    ) -> Result<Vec<(Zxid, Zxid)>, StorageError> {
        let there = Vec::from_iter(log_files(disk)?.into_iter().map(|(first, _)| first));
        self.0.retain(|first, _| there.binary_search(first).is_ok());
        let with_previous = |(index, first): (usize, &Zxid)| {
            let before = Zxid(first.0 - 1);
            (*first, if index == 0 { before.min(loaded) } else { before })
        };
        let all = there.iter().enumerate().map(with_previous);
        Ok(all.filter(|(first, _)| !self.has_file(*first)).collect())
    }

    /// Drops the entries of the logs that a truncation to `last` has removed.
    pub(crate) fn forget_after(&mut self, last: Zxid) {
        self.0.retain(|first, _| *first <= last);
    }

    /// Whether the ascending `logs` include every known log with a transaction after `snapshot`,
    /// and reach back to it. The history ends at `last`. The known logs are the listed ones and the
    /// `unlisted` ones from [`PreviousZxids::prune`].
    pub(crate) fn is_complete(
        &self,
        snapshot: Zxid,
        last: Zxid,
        unlisted: &[(Zxid, Zxid)],
        logs: &[Zxid],
    ) -> bool {
        let mut end = last;
        while snapshot < end {
            let listed = self.0.range(..=end).next_back().map(|(first, before)| (*first, *before));
            let unlisted = unlisted[..unlisted.partition_point(|(first, _)| *first <= end)].last();
            let unlisted = unlisted.copied().filter(|(first, _)| !self.has_file(*first));
            let Some((first, previous)) = listed.max(unlisted) else {
                // The rest is in logs that this server no longer knows.
                return logs.first().is_some_and(|first| *first <= end);
            };
            if logs.binary_search(&first).is_err() {
                return false;
            }
            end = previous.min(Zxid(first.0 - 1));
        }
        true
    }

    /// Decides whether `record` directly follows the transaction or snapshot `previous`.
    pub fn continuity(&self, previous: Zxid, record: &LogRecord<'_>) -> Continuity {
        if record.zxid.is_next(previous) {
            Continuity::Proven
        } else if record.zxid.may_follow(previous) {
            self.across_epochs(previous, record)
        } else {
            Continuity::Gap(None)
        }
    }

    /// Decides whether `record`, the first of its epoch, directly follows `previous`.
    pub(crate) fn across_epochs(&self, previous: Zxid, record: &LogRecord<'_>) -> Continuity {
        if record.previous_in_file.is_none() && record.file_zxid < record.zxid {
            // A log is named after its first record, so the record `file_zxid` is missing.
            return Continuity::Gap(Some(record.file_zxid));
        }
        let Some(before_file) = self.0.get(&record.file_zxid) else { return Continuity::Unproven };
        let expected = record.previous_in_file.unwrap_or(*before_file);
        if expected == previous || (previous.counter() == 0 && expected < previous) {
            // A zxid with counter 0 is no transaction, so it need not equal `expected`. It names
            // the snapshot of a leader that had proposed nothing yet.
            Continuity::Proven
        } else if expected.epoch() == record.zxid.epoch() {
            // The log began after a snapshot with counter 0, whose last transaction is unknown.
            Continuity::Unproven
        } else {
            Continuity::Gap(Some(expected))
        }
    }
}

fn pair(line: &str) -> Option<(Zxid, Zxid)> {
    let (first, previous) = line.split_once(' ')?;
    let number = |text| u64::from_str_radix(text, 16).ok().map(|zxid| Zxid(zxid as i64));
    Some((number(first)?, number(previous)?))
}
