//! Handles and describes acknowledged transactions that are missing from the end of the log.
//! Source: `docs/spec/storage-formats.md` 7.1.

use std::fmt;

use oxkeeper_proto::Zxid;

use crate::acknowledged::WatermarkWriter;
use crate::disk::{Dir, Disk, DiskFile};
use crate::error::StorageError;
use crate::load::{LoadOptions, OnLostTail};
use crate::log_file::{BATCH_LIMIT, EndOfLog, RECORD_OVERHEAD};
use crate::log_reader::{LogReader, sync_tail};
use crate::names;
use crate::pairing;
use crate::tail::{self, StrandedRecords};
use crate::verdict::{End, Evidence, MAY_BE_A_COPY, MissingLogs, Stranded, Verdict};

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

impl LostTail {
    /// Names the likely causes, each with its remedy, for a server that cannot get the transactions
    /// from a leader.
    pub(crate) fn advice(&self) -> String {
        let causes = match self.to.counter() {
            Zxid::COUNTER_END => "If you have restored older files on purpose, or".to_owned(),
            _ => format!(
                "{MAY_BE_A_COPY}. Otherwise a log file was removed, truncated or damaged: put it \
                 back, or restore a backup. If you"
            ),
        };
        format!(
            "{causes} have neither the logs nor a backup, start once with \
             -Doxkeeper.acceptLostTail=true. The server then keeps all earlier transactions and \
             loses the missing ones. Any remains of them are saved in a file named damaged.* in \
             the log directory"
        )
    }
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
    /// The small files, as they were before the replay.
    pub evidence: Evidence,
    /// Whether the replay began with a snapshot.
    pub has_snapshot: bool,
    /// Last zxid of the history.
    pub last: Zxid,
}

impl<D: Disk> EndOfHistory<'_, D> {
    /// Makes the end of the log durable, and handles lost transactions according to [`OnLostTail`].
    /// Returns the verdict on the history as it was found.
    pub fn recover(&self, warnings: &mut Vec<String>) -> Result<Verdict, StorageError> {
        let (verdict, stranded) = self.judge()?;
        let mut is_torn = stranded.is_some();
        if let Verdict::Lost { to, logs } = verdict {
            self.handle_loss(self.describe(to, logs, stranded.as_ref()), logs, warnings)?;
            is_torn = false;
        }
        self.warn_of_unfinished(warnings);
        self.make_durable(is_torn)?;
        self.remove_empty_newest(warnings)?;
        Ok(verdict)
    }

    /// Fails if transactions are missing from the end of the log. Changes no file.
    pub fn check(&self) -> Result<(), StorageError> {
        let (Verdict::Lost { to, logs }, stranded) = self.judge()? else { return Ok(()) };
        Err(StorageError::LostTail(self.describe(to, logs, stranded.as_ref())))
    }

    /// Returns the verdict, and any intact records after the end of the newest log.
    fn judge(&self) -> Result<(Verdict, Option<StrandedRecords>), StorageError> {
        let mut end = End { has_snapshot: self.has_snapshot, last: self.last, stranded: None };
        let mut records = None;
        if let Some((name, offset)) = self.reader.newest_end() {
            let limit = self.options.record_limit;
            let batch = (BATCH_LIMIT + limit + RECORD_OVERHEAD) as u64;
            records =
                tail::find_stranded(self.disk.open(Dir::Logs, name)?, *offset, self.last, limit)?;
            end.stranded = records
                .as_ref()
                .map(|it| Stranded { last: it.last, is_within_batch: it.end - offset <= batch });
        }
        Ok((self.evidence.verdict(end), records))
    }

    fn handle_loss(
        &self,
        lost: LostTail,
        logs: Option<MissingLogs>,
        warnings: &mut Vec<String>,
    ) -> Result<(), StorageError> {
        match self.options.on_lost_tail {
            OnLostTail::Refuse => return Err(StorageError::LostTail(lost)),
            // A restart must detect the loss again until all missing transactions are back.
            OnLostTail::Report => self.set_watermark(lost.to)?,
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
            if logs.is_some() {
                pairing::pair(self.disk, None)?;
            }
            warnings.push(format!(
                "{lost}. Starting anyway, because oxkeeper.acceptLostTail=true is set. Clients \
                 may have been told that the missing writes succeeded. Remove the setting before \
                 the next start.{kept}"
            ));
        } else {
            let copy = match lost.to.counter() {
                Zxid::COUNTER_END => String::new(),
                _ => format!(" {MAY_BE_A_COPY}."),
            };
            warnings.push(format!(
                "{lost}.{copy} This member gets the missing transactions from the leader, and does \
                 not vote until then. If no member has them, start each once with \
                 oxkeeper.acceptLostTail=true to accept the loss.{kept}"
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
        let epoch = self.evidence.current_epoch;
        Ok(WatermarkWriter::open(self.disk, self.last, epoch)?.set(zxid, epoch)?)
    }

    fn describe(
        &self,
        to: Zxid,
        logs: Option<MissingLogs>,
        stranded: Option<&StrandedRecords>,
    ) -> LostTail {
        let directory = (self.disk.path(Dir::Logs, ""), 0);
        if to.counter() == Zxid::COUNTER_END {
            let cause = logs.map_or(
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
            (None, None) => "no record follows".to_owned(),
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
        sync_tail(self.disk, name, *end, torn || torn_record, self.reader.last_len())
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
