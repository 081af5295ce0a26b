//! Checks that every record of a log is intact and that no transaction is missing.

use std::path::{Path, PathBuf};

use oxkeeper_host::units::{count, size};
use oxkeeper_proto::{DecodeError, OpCode, Zxid};
use oxkeeper_storage::error::LogProblem;
use serde::Serialize;

use super::missing_end;
use super::scan::{EndReason, consequence, scan};
use crate::Error;
use crate::files::{self, Kind};
use crate::progress::Progress;
use crate::text::opt_zxid_text;

/// Where a record's type stands in its payload.
const TYPE_AT: usize = 28;
/// Gaps that are listed one by one.
const LISTED: usize = 10;

/// The result of verifying one log.
#[derive(Debug, Serialize)]
pub struct Report {
    /// The path of the log.
    pub file: String,
    /// Whether no problem was found.
    pub whole: bool,
    /// The number of intact records.
    pub records: u64,
    /// The zxid of the first intact record.
    #[serde(serialize_with = "opt_zxid_text")]
    pub first: Option<Zxid>,
    /// The zxid of the last intact record.
    #[serde(serialize_with = "opt_zxid_text")]
    pub last: Option<Zxid>,
    /// The size of the header and the intact records.
    pub bytes: u64,
    /// A record was begun at the end and not finished.
    pub unfinished: bool,
    /// A description of each problem.
    pub problems: Vec<String>,
    /// Says that the log ends before the last acknowledged transaction. It is then not whole.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub warning: Option<String>,
}

/// Follows the order of transactions.
struct Order<'a> {
    /// The directory with the snapshots.
    data_dir: &'a Path,
    previous: Option<Zxid>,
    problems: Vec<String>,
    more: u64,
}

impl Order<'_> {
    fn next(&mut self, offset: u64, zxid: Zxid) {
        if let Some(previous) = self.previous.replace(zxid)
            && previous.0 + 1 != zxid.0
        {
            self.gap(offset, previous, zxid);
        }
    }

    fn gap(&mut self, offset: u64, previous: Zxid, zxid: Zxid) {
        let before = Zxid(zxid.0 - 1);
        let problem = if zxid <= previous {
            format!(
                "at byte {offset}: transaction {zxid} is out of order, because it follows \
                 {previous}"
            )
        } else if before.counter() == 0 || files::snapshot_in(self.data_dir, before).is_some() {
            // A new epoch, or what is missing came from the leader as a snapshot.
            return;
        } else if files::snapshot_in(self.data_dir, Zxid::ZERO).is_none() {
            format!(
                "at byte {offset}: {zxid} follows {previous}, so the transactions in between are \
                 missing from the logs. A snapshot of {before} or later would have them, but this \
                 directory has no snapshots. Name the server's dataDir with --data-dir."
            )
        } else {
            format!(
                "at byte {offset}: {zxid} follows {previous}, so the transactions in between are \
                 missing. The server can start only if its dataDir has a snapshot of {before} or \
                 later."
            )
        };
        if self.problems.len() < LISTED {
            self.problems.push(problem);
        } else {
            self.more += 1;
        }
    }
}

/// Verifies the logs that `arguments` name, which may be directories, and passes each report to
/// `each`. The logs of one directory are read in zxid order. Gaps are looked for only between logs
/// that follow each other in their directory. `data_dir` has the snapshots, if they are not beside
/// the logs.
pub fn verify_all(
    arguments: &[PathBuf],
    data_dir: Option<&Path>,
    progress: &dyn Progress,
    each: &mut dyn FnMut(&Report),
) -> Result<(), Error> {
    let mut paths = files::all(Kind::Log, arguments)?;
    if let Some(data_dir) = data_dir {
        files::in_directory(Kind::Snapshot, data_dir)?;
    }
    for logs in paths.chunk_by_mut(|one, other| one.parent() == other.parent()) {
        // A shell sorts `log.*` alphabetically, which puts log.100 before log.32.
        logs.sort_by_key(|log| Kind::Log.zxid(log));
        let (mut expected, mut previous) = (None, None);
        for log in logs {
            if expected.is_none() || expected != Kind::Log.zxid(log) {
                previous = None;
            }
            let report = verify(log, data_dir, previous, progress);
            let Some(report) = files::unless_purged(report, log, arguments)? else {
                expected = None;
                continue;
            };
            (expected, previous) = (files::next_log(log), report.last.or(previous));
            each(&report);
        }
    }
    Ok(())
}

/// The zxid of the newest snapshot, if `log` is the oldest log and begins after it. A start then
/// goes from that snapshot straight to `log`.
fn snapshot_before(log: &Path, data_dir: &Path) -> Option<Zxid> {
    let first = Kind::Log.zxid(log)?;
    let snapshot = Kind::Snapshot.zxid(&files::snapshot_in(data_dir, Zxid::ZERO)?)?;
    let logs = files::directly_in(Kind::Log, files::directory_of(log)).ok()?;
    (snapshot < first && Kind::Log.zxid(logs.first()?) == Some(first)).then_some(snapshot)
}

/// Verifies one log. `previous` is the last zxid of the logs before it, for finding gaps.
pub fn verify(
    path: &Path,
    data_dir: Option<&Path>,
    previous: Option<Zxid>,
    progress: &dyn Progress,
) -> Result<Report, Error> {
    let data_dir = data_dir.unwrap_or(files::directory_of(path));
    let previous = previous.or_else(|| snapshot_before(path, data_dir));
    let mut order = Order { data_dir, previous, problems: Vec::new(), more: 0 };
    let (mut records, mut first) = (0, None);
    let evidence = missing_end::evidence(path);
    let ending = scan(path, progress, |offset, header, _| {
        known(header.kind)?;
        let zxid = Zxid(header.zxid);
        order.next(offset, zxid);
        first.get_or_insert(zxid);
        records += 1;
        Ok(())
    })?;
    let mut problems = order.problems;
    if let (Some(named), Some(first)) = (Kind::Log.zxid(path), first)
        && named != first
    {
        problems.push(format!("the log starts with {first}, but its name says {named}"));
    }
    if order.more > 0 {
        problems.push(format!("{} of this kind", count(order.more, "more problem")));
    }
    if let Some(problem) = ending.problem() {
        problems.push(problem);
        problems.extend(consequence(path, data_dir));
    }
    let warning = missing_end::describe(path, data_dir, ending.last, evidence);
    Ok(Report {
        file: path.display().to_string(),
        whole: problems.is_empty() && warning.is_none(),
        records,
        first,
        last: ending.last,
        bytes: ending.offset,
        unfinished: ending.reason == EndReason::Unfinished,
        problems,
        warning,
    })
}

/// Whether a server knows this type of transaction. What a right checksum covers is what was written, so
/// no more of it is decoded.
fn known(kind: i32) -> Result<(), LogProblem> {
    match OpCode::from_code(kind).filter(|op| op.is_transaction()) {
        // Whole, but it stops every server.
        Some(OpCode::Check) => Err(LogProblem::LoneCheck),
        Some(_) => Ok(()),
        None => Err(LogProblem::Record(DecodeError::BadValue {
            what: "transaction type",
            value: kind.into(),
            at: TYPE_AT,
        })),
    }
}

impl Report {
    /// Formats the report for people, without a final line end.
    pub fn text(&self) -> String {
        let mut text = format!("{}: {}", self.file, if self.whole { "intact" } else { "DAMAGED" });
        text += &format!(", {}", count(self.records, "record"));
        if let (Some(first), Some(last)) = (self.first, self.last) {
            text += &format!(", {first} to {last}");
        }
        text += &format!(", {}", size(self.bytes));
        if self.unfinished && self.whole {
            text += &format!(
                "\n  The last record, at byte {}, was never written completely. That is usual \
                 after a crash, and the server ignores it.",
                self.bytes
            );
        }
        for problem in self.problems.iter().chain(&self.warning) {
            text += &format!("\n  {problem}");
        }
        text
    }
}
