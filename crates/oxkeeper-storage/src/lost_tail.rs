//! Detects and handles acknowledged transactions that are missing from the end of the log. Source:
//! `docs/spec/storage-formats.md` 7.1.

use std::fmt;

use oxkeeper_proto::Zxid;

use crate::acknowledged::{Watermark, WatermarkWriter};
use crate::disk::{Dir, Disk, DiskFile};
use crate::error::StorageError;
use crate::load::{LoadOptions, OnLostTail};
use crate::log_file::{BATCH_LIMIT, EndOfLog, RECORD_OVERHEAD};
use crate::log_reader::{LogReader, sync_tail};
use crate::names;
use crate::pairing::{self, MissingLogs};
use crate::tail::{self, StrandedRecords};

/// Describes transactions that were written, but are missing from the end of the history.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LostTail {
    /// Path of the newest log, or of the log directory if there is no log.
    pub file: String,
    /// The byte offset in `file` at which the readable records end.
    pub offset: u64,
    /// A description of the bytes at `offset`.
    pub found: String,
    /// The zxid of the last readable transaction.
    pub last: Zxid,
    /// The last transaction that is known to have been written. If the whole log directory is
    /// missing, this is the highest possible zxid of the server's epoch.
    pub to: Zxid,
}

impl fmt::Display for LostTail {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let LostTail { file, offset, found, last, to } = self;
        if to.counter() == Zxid::COUNTER_END {
            return write!(f, "{file}: {found}. Any transactions after {last} are missing");
        }
        write!(f, "{file}, byte {offset}: the last readable transaction is {last}; {found}. ")?;
        if last.epoch() == to.epoch() {
            match to.0 - last.0.max(-1) {
                1 => write!(f, "Transaction {to} was written, but is missing"),
                missing => write!(
                    f,
                    "{missing} transactions that were written, {:#x} to {to}, are missing",
                    last.0 + 1
                ),
            }
        } else {
            write!(f, "The transactions that were written after {last}, up to {to}, are missing")
        }
    }
}

/// The state after a replay, used to detect transactions missing from the end of the log.
pub(crate) struct EndOfHistory<'a, D: Disk> {
    pub disk: &'a D,
    pub options: &'a LoadOptions,
    pub reader: LogReader<D>,
    /// The durable watermark. `None` if it is missing, damaged, or outdated by another program.
    pub watermark: Option<Watermark>,
    /// Set if the log directory is not the one that this server has last written.
    pub missing_logs: Option<MissingLogs>,
    /// currentEpoch.
    pub epoch: u32,
    /// Last zxid of the history.
    pub last: Zxid,
}

impl<D: Disk> EndOfHistory<'_, D> {
    /// Makes the end of the log durable, and handles lost transactions according to [`OnLostTail`].
    /// Returns the highest lost zxid, but only under [`OnLostTail::Report`].
    pub fn recover(&self, warnings: &mut Vec<String>) -> Result<Option<Zxid>, StorageError> {
        let stranded = self.find_stranded()?;
        let lost = self.lost_to(stranded.as_ref());
        if let Some(to) = lost {
            self.handle_loss(to, stranded.as_ref(), warnings)?;
        }
        self.warn_of_unfinished(warnings);
        self.make_durable(stranded.is_some() && lost.is_none())?;
        self.remove_empty_newest(warnings)?;
        Ok(lost.filter(|_| self.options.on_lost_tail == OnLostTail::Report))
    }

    /// Fails if transactions are missing from the end of the log. Changes no file.
    pub fn check(&self) -> Result<(), StorageError> {
        let stranded = self.find_stranded()?;
        let Some(to) = self.lost_to(stranded.as_ref()) else { return Ok(()) };
        Err(StorageError::LostTail(self.describe(to, stranded.as_ref())))
    }

    fn find_stranded(&self) -> Result<Option<StrandedRecords>, StorageError> {
        let Some((name, end)) = self.reader.newest_end() else { return Ok(None) };
        let file = self.disk.open(Dir::Logs, name)?;
        tail::find_stranded(file, *end, self.last, self.options.record_limit)
    }

    /// Returns the highest zxid that was written but is now missing, or `None` if no loss is known.
    fn lost_to(&self, stranded: Option<&StrandedRecords>) -> Option<Zxid> {
        // An empty server may have zxid -1, which must not make a watermark of 0 look like a loss.
        let last = self.last.max(Zxid::ZERO);
        let acknowledged =
            self.watermark.map(|watermark| watermark.zxid).filter(|zxid| last < *zxid);
        let stranded =
            stranded.filter(|stranded| acknowledged.is_some() || !self.is_torn(stranded));
        let epoch_end = Zxid::new(self.epoch.max(last.epoch()), Zxid::COUNTER_END);
        let unknown = self.missing_logs.map(|_| epoch_end);
        acknowledged.max(stranded.map(|stranded| stranded.last)).max(unknown)
    }

    /// Whether the `stranded` records may belong to an unacknowledged batch that a power loss
    /// interrupted. True if the watermark is valid and they end within one batch length of the
    /// damage. The caller must check that the watermark is not above the last readable transaction.
    fn is_torn(&self, stranded: &StrandedRecords) -> bool {
        let batch = (BATCH_LIMIT + self.options.record_limit + RECORD_OVERHEAD) as u64;
        let end = self.reader.newest_end().map_or(0, |(_, end)| *end);
        self.watermark.is_some() && stranded.end - end <= batch
    }

    fn handle_loss(
        &self,
        to: Zxid,
        stranded: Option<&StrandedRecords>,
        warnings: &mut Vec<String>,
    ) -> Result<(), StorageError> {
        let lost = self.describe(to, stranded);
        match self.options.on_lost_tail {
            OnLostTail::Refuse => return Err(StorageError::LostTail(lost)),
            // A restart must detect the loss again until all missing transactions are back.
            OnLostTail::Report => self.set_watermark(to)?,
            OnLostTail::Accept => {}
        }
        let aside = match self.reader.newest_end() {
            Some((name, end)) => self.truncate(name, *end)?,
            None => None,
        };
        let kept = aside.map_or_else(String::new, |name| {
            let path = self.disk.path(Dir::Logs, &name);
            format!(" The rest of the log file was saved in {path}.")
        });
        if self.options.on_lost_tail == OnLostTail::Accept {
            self.set_watermark(self.last)?;
            if self.missing_logs.is_some() {
                pairing::pair(self.disk, None)?;
            }
            warnings.push(format!(
                "{lost}. Starting anyway, because oxkeeper.acceptLostTail=true is set. Clients \
                 may have been told that the missing writes succeeded. Remove the setting before \
                 the next start.{kept}"
            ));
        } else {
            warnings.push(format!(
                "{lost}. This member gets the missing transactions from the leader, and does not \
                 vote until then. If no member has them, for example because you restored an \
                 older backup on all members, start each once with oxkeeper.acceptLostTail=true \
                 to accept the loss.{kept}"
            ));
        }
        Ok(())
    }

    /// Moves any data after `end` from the log to a `damaged.*` file, and returns that file's name.
    fn truncate(&self, name: &str, end: u64) -> Result<Option<String>, StorageError> {
        let aside = tail::save_damaged(self.disk, name, end)?;
        if aside.is_some() {
            let file = self.disk.open_for_write(Dir::Logs, name)?;
            file.set_len(end)?;
            file.sync()?;
        }
        Ok(aside)
    }

    fn set_watermark(&self, zxid: Zxid) -> Result<(), StorageError> {
        let mut writer = WatermarkWriter::open(self.disk, self.last, self.epoch)?;
        Ok(writer.set(zxid, self.epoch)?)
    }

    fn describe(&self, to: Zxid, stranded: Option<&StrandedRecords>) -> LostTail {
        let directory = (self.disk.path(Dir::Logs, ""), 0);
        if to.counter() == Zxid::COUNTER_END {
            let cause = self.missing_logs.map_or(
                "an earlier start has found that this server's transaction logs are gone",
                MissingLogs::describe,
            );
            let found = format!("{cause}. Check dataLogDir, and that its volume is mounted");
            return LostTail { file: directory.0, offset: 0, found, last: self.last, to };
        }
        let (file, offset) = match self.reader.newest_end() {
            Some((name, end)) => (self.disk.path(Dir::Logs, name), *end),
            None => directory,
        };
        LostTail { file, offset, found: self.describe_end(stranded), last: self.last, to }
    }

    fn describe_end(&self, stranded: Option<&StrandedRecords>) -> String {
        let aside = self.reader.newest_end().map(|(name, end)| names::damaged(name, *end));
        let list = self.disk.list(Dir::Logs).unwrap_or_default();
        let unfinished = self.reader.unfinished().iter().find(|unfinished| unfinished.newest);
        match (stranded, unfinished) {
            (Some(StrandedRecords { first, offset, .. }), _) => {
                format!("after a damaged part, intact records resume at byte {offset} with {first}")
            }
            (None, Some(unfinished)) => format!("the next record {}", why(unfinished.end)),
            (None, None) if let Some(name) = self.reader.empty_newest() => {
                format!("{} is empty", self.disk.path(Dir::Logs, name))
            }
            (None, None) if aside.as_ref().is_some_and(|aside| list.contains(aside)) => {
                let aside = aside.unwrap_or_default();
                format!(
                    "an earlier start moved the rest of the file to {}",
                    self.disk.path(Dir::Logs, &aside)
                )
            }
            (None, None) if self.reader.newest_end().is_none() => "there is no log".to_owned(),
            (None, None) => {
                "no record follows, so the log was truncated or a newer log file is missing"
                    .to_owned()
            }
        }
    }

    fn warn_of_unfinished(&self, warnings: &mut Vec<String>) {
        for unfinished in self.reader.unfinished() {
            warnings.push(format!(
                "{} ends at byte {} with a record that {}, as is usual after a crash. The record \
                 and the rest of that file are ignored.",
                self.disk.path(Dir::Logs, &unfinished.name),
                unfinished.offset,
                why(unfinished.end)
            ));
        }
    }

    /// Makes the end of the newest log durable, and removes a partly written record, which would
    /// stop a later reader. If `torn` is true, also removes the rest of the partly written batch.
    fn make_durable(&self, torn: bool) -> Result<(), StorageError> {
        let Some((name, end)) = self.reader.newest_end() else { return Ok(()) };
        let torn_record = self
            .reader
            .unfinished()
            .iter()
            .any(|unfinished| unfinished.newest && unfinished.end == EndOfLog::Torn);
        sync_tail(self.disk, name, *end, torn || torn_record, self.options.record_limit)
    }

    fn remove_empty_newest(&self, warnings: &mut Vec<String>) -> Result<(), StorageError> {
        let Some(name) = self.reader.empty_newest() else { return Ok(()) };
        self.disk.remove(Dir::Logs, name)?;
        self.disk.sync_dir(Dir::Logs)?;
        warnings.push(format!("Removed the empty log {}.", self.disk.path(Dir::Logs, name)));
        Ok(())
    }
}

fn why(end: EndOfLog) -> &'static str {
    match end {
        EndOfLog::Torn => "was never written completely",
        EndOfLog::NoEndByte => "has no end marker",
        EndOfLog::Truncated | EndOfLog::EndOfFile | EndOfLog::Padding => "is truncated",
    }
}
