//! One log, read to where it ends or is damaged.

use std::path::Path;

use oxkeeper_proto::txn::TxnHeader;
use oxkeeper_proto::{Decode, Zxid};
use oxkeeper_storage::error::LogProblem;
use oxkeeper_storage::log_file::{DEFAULT_RECORD_LIMIT, EndOfLog, LogFile, Step};
use oxkeeper_storage::{Behind, StorageError, look_behind_in};

use crate::data::files::{self, Kind, Watched};
use crate::failure::Failure;

/// What was found behind the last whole record.
#[derive(Debug)]
pub struct Ending {
    /// Where the whole records end.
    pub offset: u64,
    /// The last of them.
    pub last: Option<Zxid>,
    /// What ends them.
    pub why: Why,
    /// Whole records further on, which no server comes to.
    pub behind: Option<Behind>,
}

/// What ends the records of a log.
#[derive(Debug, PartialEq, Eq)]
pub enum Why {
    /// Nothing more was written.
    Whole,
    /// A record was begun and not finished, as by a server that died: a start drops it.
    Unfinished,
    /// No server gets beyond this; in words.
    Damaged(String),
}

impl Ending {
    /// What is wrong, if anything is, in words.
    pub fn problem(&self) -> Option<String> {
        let behind = self.behind.as_ref().map(|behind| {
            let Behind { first, last, offset, .. } = behind;
            format!("whole records, {first} to {last}, stand behind it from byte {offset} on")
        });
        let at = self.offset;
        match (&self.why, behind) {
            (Why::Damaged(what), None) => Some(format!("damaged at byte {at}: {what}")),
            (Why::Damaged(what), Some(behind)) => {
                Some(format!("damaged at byte {at}: {what}; {behind}"))
            }
            (_, Some(behind)) => Some(format!(
                "damaged at byte {at}: a server takes this for the end of the log, but {behind}"
            )),
            _ => None,
        }
    }
}

/// What the damage of a log means for a start, if another log follows it.
pub fn consequence(path: &Path) -> Option<String> {
    let next = files::next_log(path)?;
    let before = Zxid(next.0 - 1);
    Some(match files::snapshot_of(path, before) {
        // A start reads the log that ends exactly at its snapshot, to find the first record after it.
        Some(snapshot) if Kind::Snapshot.zxid(&snapshot) == Some(before) => format!(
            "{} holds all of this log, so `oxkeeper log repair` loses nothing.",
            snapshot.display()
        ),
        Some(snapshot) => format!(
            "No start needs this log as long as {} is whole: that holds all of it.",
            snapshot.display()
        ),
        None => format!(
            "The next log goes on at {next}: a start needs a snapshot of {before} or later."
        ),
    })
}

/// Gives every whole record, as offset, header and payload, to `each`, whose error says why no server
/// could apply it.
pub fn scan(
    path: &Path,
    mut each: impl FnMut(u64, &TxnHeader, &[u8]) -> Result<(), LogProblem>,
) -> Result<Ending, Failure> {
    let newest = files::next_log(path).is_none();
    let mut last = None;
    let mut log = match LogFile::new(Watched::open(path)?, newest, DEFAULT_RECORD_LIMIT) {
        Ok(log) => log,
        Err(error) => return damaged(error, 0, None),
    };
    let why = loop {
        let offset = log.position();
        match log.step() {
            Ok(Step::Record { payload, .. }) => {
                let header = TxnHeader::from_bytes(payload).map_err(LogProblem::Record);
                match header.and_then(|header| each(offset, &header, payload).map(|()| header)) {
                    Ok(header) => last = Some(Zxid(header.zxid)),
                    Err(problem) => {
                        break Ending { offset, ..ended(Why::Damaged(words(&problem))) };
                    }
                }
            }
            Ok(Step::End(EndOfLog::EndOfFile)) => {
                return Ok(Ending { offset, last, ..ended(Why::Whole) });
            }
            Ok(Step::End(end)) => {
                let why = if end.is_unfinished() { Why::Unfinished } else { Why::Whole };
                break Ending { offset, ..ended(why) };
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
    let file = Watched::open(path)?;
    let before = before.unwrap_or(Zxid::ZERO);
    let behind = look_behind_in(file, why.offset, before, files::LONGEST);
    Ok(Ending { last, behind: behind.map_err(|error| Failure::usage(error.to_string()))?, ..why })
}

fn ended(why: Why) -> Ending {
    Ending { offset: 0, last: None, why, behind: None }
}

fn damaged(error: StorageError, offset: u64, last: Option<Zxid>) -> Result<Ending, Failure> {
    match error {
        StorageError::Disk(error) => Err(files::cannot(&error)),
        StorageError::Log { problem, .. } => {
            Ok(Ending { offset, last, ..ended(Why::Damaged(words(&problem))) })
        }
        error => Err(Failure::usage(error.to_string())),
    }
}

/// The problem for somebody who looks at a file, not for a server that starts.
fn words(problem: &LogProblem) -> String {
    match problem {
        LogProblem::ShortHeader { len: 0 } => {
            "the file is empty: no transaction was ever written to it".to_owned()
        }
        LogProblem::Magic { found: 0x5a4b_534e } => {
            "this is a snapshot; `oxkeeper snapshot` reads it".to_owned()
        }
        LogProblem::Length { found, .. } => {
            format!("a record claims a length of {found} bytes, and none so long is there")
        }
        LogProblem::LoneCheck => format!(
            "{problem}; Apache ZooKeeper 3.8 wrote it and starts no more, Oxkeeper does with \
             -Doxkeeper.skipLoneChecks=true"
        ),
        problem => problem.to_string(),
    }
}
