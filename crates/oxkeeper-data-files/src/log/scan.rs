//! Reads one log up to its end or its first damage.
//!
//! A running server may append to the log meanwhile. The scan then covers at least the records that
//! were complete when it began.

use std::path::Path;
use std::thread::sleep;
use std::time::Duration;

use oxkeeper_proto::txn::TxnHeader;
use oxkeeper_proto::{Decode, Zxid};
use oxkeeper_storage::error::LogProblem;
use oxkeeper_storage::log_file::{
    DEFAULT_RECORD_LIMIT, EndOfLog, LogFile, RECORD_OVERHEAD, Step, put_record,
};
use oxkeeper_storage::{DiskFile, RealFile, StorageError, StrandedRecords, find_stranded};

use crate::files::{self, Kind};
use crate::progress::{Progress, TrackedFile};
use crate::{Error, MAX_RECORD_BYTES};

/// How long a server that has just created a log may take to write its header.
const HEADER_PAUSE: Duration = Duration::from_millis(200);

/// Where and why the intact records of a log end.
#[derive(Debug)]
pub struct Ending {
    /// The position after the last intact record, in bytes.
    pub offset: u64,
    /// The zxid of the last intact record.
    pub last: Option<Zxid>,
    /// The reason why the records end.
    pub reason: EndReason,
    /// Intact records after the damage, which no server reaches.
    pub behind: Option<StrandedRecords>,
}

/// The reason why the records of a log end.
#[derive(Debug, PartialEq, Eq)]
pub enum EndReason {
    /// Nothing more was written.
    Whole,
    /// A record was begun and not finished, as by a server that died: a start drops it.
    Unfinished,
    /// No server can read beyond this point. The text describes the damage.
    Damaged(String),
}

impl Ending {
    /// Describes the damage, if there is any.
    pub fn problem(&self) -> Option<String> {
        let behind = self.behind.as_ref().map(|behind| {
            let StrandedRecords { first, last, offset, .. } = behind;
            format!("intact records ({first} to {last}) follow from byte {offset}")
        });
        let at = self.offset;
        match (&self.reason, behind) {
            (EndReason::Damaged(what), None) => Some(format!("damaged at byte {at}: {what}")),
            (EndReason::Damaged(what), Some(behind)) => {
                Some(format!("damaged at byte {at}: {what}; {behind}"))
            }
            (_, Some(behind)) => Some(format!(
                "damaged at byte {at}: this looks like the end of the log, but {behind}"
            )),
            _ => None,
        }
    }
}

/// Explains whether a server can start despite damage in this log. `None` for the newest log.
pub fn consequence(path: &Path, data_dir: &Path) -> Option<String> {
    let next = files::next_log(path)?;
    let before = Zxid(next.0 - 1);
    Some(match files::snapshot_in(data_dir, before) {
        // A start reads the log that ends exactly at its snapshot, to find the first record after it.
        Some(snapshot) if Kind::Snapshot.zxid(&snapshot) == Some(before) => format!(
            "{} contains every transaction of this log, so `oxkeeper log repair` loses nothing.",
            snapshot.display()
        ),
        Some(snapshot) => format!(
            "The server does not need this log as long as {} is intact, because that snapshot \
             contains all of its transactions.",
            snapshot.display()
        ),
        None => format!(
            "The next log starts at {next}. The server can apply it only if its dataDir has a \
             snapshot of {before} or later."
        ),
    })
}

/// Passes the offset, header and payload of every intact record to `each`. An error from `each`
/// says why no server could apply the record, and ends the scan as damage.
pub fn scan(
    path: &Path,
    progress: &dyn Progress,
    mut each: impl FnMut(u64, &TxnHeader, &[u8]) -> Result<(), LogProblem>,
) -> Result<Ending, Error> {
    let newest = files::next_log(path).is_none();
    let mut last = None;
    // This handle stays readable if the log is purged during the scan.
    let current = RealFile::open(path)?;
    let open = || -> Result<_, Error> {
        Ok(LogFile::new(TrackedFile::open(path, progress)?, newest, DEFAULT_RECORD_LIMIT))
    };
    let mut log = open()?;
    if log.is_err() && newest {
        sleep(HEADER_PAUSE);
        log = open()?;
    }
    let mut log = match log {
        Ok(log) => log,
        Err(error) => return damaged(error, 0, None),
    };
    let mut is_rejected = false;
    let reason = loop {
        let offset = log.position();
        match log.step() {
            Ok(Step::Record { payload, .. }) => {
                let header = TxnHeader::from_bytes(payload).map_err(LogProblem::Record);
                match header.and_then(|header| each(offset, &header, payload).map(|()| header)) {
                    Ok(header) => last = Some(Zxid(header.zxid)),
                    Err(problem) => {
                        is_rejected = true;
                        break Ending { offset, ..ended(EndReason::Damaged(describe(&problem))) };
                    }
                }
            }
            Ok(Step::End(EndOfLog::EndOfFile)) => {
                return Ok(Ending { offset, last, ..ended(EndReason::Whole) });
            }
            Ok(Step::End(end)) => {
                let reason =
                    if end.is_unfinished() { EndReason::Unfinished } else { EndReason::Whole };
                break Ending { offset, ..ended(reason) };
            }
            // Written under a greater limit, and whole.
            Err(StorageError::Log { problem: LogProblem::TooLong { len, .. }, .. }) => {
                log.raise_limit(len);
            }
            Err(error) => break damaged(error, offset, last)?,
        }
    };
    // A log that begins with damage: its name says what stood there.
    let before = last.or(Kind::Log.zxid(path).map(|first| Zxid(first.0 - 1)));
    let before = before.unwrap_or(Zxid::ZERO);
    let behind = match TrackedFile::open(path, progress) {
        Err(error) if error.is_not_found() => None,
        file => find_stranded(file?, reason.offset, before, MAX_RECORD_BYTES)?,
    };
    // A server writes in order. If it has appended the later records during this scan, it has also
    // completed the record where the scan ended, whereas damage stays. So this check comes last.
    if !is_rejected && has_intact_record(&current, reason.offset)? {
        return Ok(Ending { offset: reason.offset, last, ..ended(EndReason::Whole) });
    }
    Ok(Ending { last, behind, ..reason })
}

/// Whether a complete record with a correct checksum starts at `offset` now.
fn has_intact_record(file: &RealFile, offset: u64) -> Result<bool, Error> {
    // A record is a checksum of 8 bytes, a length of 4, the payload and an end byte.
    let mut length = [0; 4];
    file.read_at(&mut length, offset + 8)?;
    let len = u32::from_be_bytes(length) as usize;
    if len == 0 || MAX_RECORD_BYTES < len || file.len()? < offset + (len + RECORD_OVERHEAD) as u64 {
        return Ok(false);
    }
    let (mut found, mut intact) = (vec![0; len + RECORD_OVERHEAD], Vec::new());
    file.read_at(&mut found, offset)?;
    put_record(&mut intact, &found[12..12 + len]);
    Ok(found == intact)
}

fn ended(reason: EndReason) -> Ending {
    Ending { offset: 0, last: None, reason, behind: None }
}

fn damaged(error: StorageError, offset: u64, last: Option<Zxid>) -> Result<Ending, Error> {
    match error {
        StorageError::Disk(error) => Err(error.into()),
        StorageError::Log { problem, .. } => {
            Ok(Ending { offset, last, ..ended(EndReason::Damaged(describe(&problem))) })
        }
        error => Err(error.into()),
    }
}

/// Describes a problem for an operator who examines the file, not for a starting server.
fn describe(problem: &LogProblem) -> String {
    match problem {
        LogProblem::ShortHeader { len: 0 } => "the file is empty".to_owned(),
        LogProblem::Magic { found: 0x5a4b_534e } => {
            "this is a snapshot, not a transaction log. Read it with `oxkeeper snapshot`".to_owned()
        }
        LogProblem::Length { found, .. } => {
            format!(
                "a record claims a length of {found} bytes, but no intact record of that length \
                 follows"
            )
        }
        LogProblem::LoneCheck => format!(
            "{problem}. Apache ZooKeeper 3.8 writes such a record and then cannot start. Oxkeeper \
             skips it, and loses nothing, with -Doxkeeper.skipLoneChecks=true"
        ),
        problem => problem.to_string(),
    }
}
