//! `oxkeeper log repair`: the whole records of a damaged log, in a file of its own.

use std::fs::OpenOptions;
use std::io::{self, BufWriter, Write};
use std::path::{Path, PathBuf};

use oxkeeper_proto::Zxid;
use oxkeeper_proto::txn::Payload;
use oxkeeper_storage::StorageError;
use oxkeeper_storage::error::LogProblem;
use oxkeeper_storage::log_file::{DEFAULT_RECORD_LIMIT, HEADER, LogFile, RECORD_END, put_record};

use super::repair_steps::steps;
use super::scan::{Ending, Why, consequence, scan};
use super::{RepairArgs, missing_end};
use crate::data::files::{Kind, Watched};
use crate::data::output::Out;
use crate::data::{Verdict, count};
use crate::failure::Failure;

/// The steps for a log that has lost its end and has no other damage.
const WITHOUT_END: &str = "\
The records that are left need no repair. A member of an ensemble gets the others from its leader.
For a single server, restore the log from a backup, or accept the loss for one start:
  oxkeeper server -Doxkeeper.acceptLostTail=true zoo.cfg";

/// Writes the new file, and tells what is in it and what is not.
pub fn run(args: &RepairArgs) -> Result<Verdict, Failure> {
    let path = &args.file;
    if path.is_dir() {
        let what = format!("{} is a directory", path.display());
        return Err(
            Failure::usage(what).hint("Name the damaged log; `oxkeeper log verify` finds it.")
        );
    }
    let acknowledged = missing_end::acknowledged(path);
    let ending =
        scan(path, |_, _, payload| Payload::decode(payload).map(drop).map_err(LogProblem::Record))?;
    // All of it appears at the end, when the new file is there.
    let mut out = Out::new();
    let Some(problem) = ending.problem() else {
        match missing_end::describe(path, ending.last, acknowledged) {
            Some(loss) => out.line(format_args!("{}: {loss}\n{WITHOUT_END}", path.display())),
            None => out.line(format_args!("{} is whole{}", path.display(), unfinished(&ending))),
        }
        return Ok(Verdict::Fine);
    };
    out.line(format_args!("{}: {problem}", path.display()));
    if let Some(consequence) = consequence(path) {
        out.line(consequence);
    }
    let highest = ending.behind.as_ref().map(|behind| behind.last).max(ending.last);
    if ending.last.is_none() && !args.accept_damaged {
        out.line("No whole record stands before that, so there is nothing to save.");
        if Kind::Log.zxid(path).is_some() {
            out.line(steps(path, None, highest));
        }
        return Ok(Verdict::Wrong);
    }
    let target = args.to.clone().unwrap_or_else(|| beside(path));
    let saved = save(path, &target, args.accept_damaged)?;
    out.line(saved.text(path, &target));
    out.line(steps(path, Some(target.as_path()).filter(|_| saved.records > 0), highest));
    Ok(Verdict::Fine)
}

fn unfinished(ending: &Ending) -> &'static str {
    match ending.why {
        Why::Unfinished => "; a start drops the unfinished record at its end. Nothing to repair.",
        _ => ". Nothing to repair.",
    }
}

/// `repaired.log.5` for `log.5`: a server would read a name that begins with `log.`, beside the
/// damaged one.
fn beside(path: &Path) -> PathBuf {
    let name = path.file_name().unwrap_or_default().to_string_lossy();
    path.with_file_name(format!("repaired.{name}"))
}

/// What was written.
#[derive(Debug, Default)]
struct Saved {
    records: u64,
    /// Of them, those with a wrong checksum.
    accepted: u64,
    last: Option<Zxid>,
}

impl Saved {
    fn text(&self, path: &Path, target: &Path) -> String {
        let mut text = format!("Wrote {}: {}", target.display(), count(self.records, "record"));
        if let Some(last) = self.last {
            text += &format!(", up to {last}");
        }
        if self.accepted > 0 {
            text += &format!(
                "; {} had a wrong checksum and may hold wrong data",
                count(self.accepted, "record")
            );
        }
        text += &format!(
            ".\n{} is unchanged, and only it has the records after the damage.",
            path.display()
        );
        text
    }
}

fn save(path: &Path, target: &Path, accept_damaged: bool) -> Result<Saved, Failure> {
    let failed = |error: io::Error| {
        let what = format!("cannot write {}: {error}", target.display());
        match error.kind() {
            io::ErrorKind::AlreadyExists => {
                Failure::usage(what).hint("Nothing is overwritten: choose another name with --to.")
            }
            _ => Failure::usage(what),
        }
    };
    let mut log = LogFile::new(Watched::open(path)?, false, DEFAULT_RECORD_LIMIT)
        .map_err(|error| Failure::usage(error.to_string()))?;
    let file = OpenOptions::new().write(true).create_new(true).open(target).map_err(failed)?;
    // The server must be able to write the new file, even if root has run this command.
    path.metadata().and_then(|old| oxkeeper_files::copy_access(&old, &file)).map_err(failed)?;
    let mut out = BufWriter::with_capacity(1 << 20, file);
    out.write_all(&HEADER).map_err(failed)?;
    let (mut saved, mut record) = (Saved::default(), Vec::new());
    loop {
        let found = match log.step_as_is() {
            Ok(Some(found)) => found,
            Ok(None) | Err(StorageError::Log { .. }) => break,
            Err(error) => return Err(Failure::usage(error.to_string())),
        };
        record.clear();
        put_record(&mut record, found.payload);
        let right = found.checksum.to_be_bytes() == record[..8];
        let Ok(payload) = Payload::decode(found.payload) else { break };
        if found.end != Some(RECORD_END) || !(right || accept_damaged) {
            break;
        }
        out.write_all(&record).map_err(failed)?;
        saved.records += 1;
        saved.accepted += u64::from(!right);
        saved.last = Some(Zxid(payload.header.zxid));
    }
    let file = out.into_inner().map_err(|error| failed(error.into_error()))?;
    file.sync_all().map_err(failed)?;
    Ok(saved)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_server_takes_the_new_file_for_a_log() {
        let target = beside(Path::new("/data/version-2/log.5"));
        assert_eq!(target, Path::new("/data/version-2/repaired.log.5"));
        assert_eq!(Kind::Log.zxid(&target), None);
    }
}
