//! Saves the intact records of a damaged log into a new file.

use std::fs::{self, File, OpenOptions};
use std::io::{self, BufWriter, Write};
use std::path::{Path, PathBuf};

use oxkeeper_host::units::count;
use oxkeeper_proto::Zxid;
use oxkeeper_proto::txn::Payload;
use oxkeeper_storage::StorageError;
use oxkeeper_storage::error::LogProblem;
use oxkeeper_storage::log_file::{DEFAULT_RECORD_LIMIT, HEADER, LogFile, RECORD_END, put_record};

use super::missing_end;
use super::repair_steps::steps;
use super::scan::{EndReason, Ending, consequence, scan};
use crate::Error;
use crate::files::{self, Kind};
use crate::progress::{Progress, TrackedFile};

/// The steps for a log that has lost its end and has no other damage.
const WITHOUT_END: &str = "\
The remaining records are intact and need no repair.

A member of an ensemble gets the missing transactions from the leader when it starts.

For a standalone server, restore the log from a backup. If you have none, accept the loss: start \
the server once with this setting, as its usual user, or put the setting into zoo.cfg for one \
start.
  oxkeeper server -Doxkeeper.acceptLostTail=true zoo.cfg";

/// Options of a [`repair()`].
#[derive(Clone, Copy, Debug, Default)]
pub struct RepairOptions<'a> {
    /// The new file, which must not exist. The default is `repaired.NAME` in the log's directory.
    pub target: Option<&'a Path>,
    /// Also keeps records that can be decoded although their checksum is wrong.
    pub accept_damaged: bool,
}

/// The result of a [`repair()`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Repaired {
    /// The log has no damaged record, and no file was written.
    NotNeeded,
    /// No intact record precedes the damage, and no file was written.
    NothingToSave,
    /// The records before the damage are in this new file.
    SavedTo(PathBuf),
}

/// Copies the records before the damage into a new file. The log itself stays unchanged.
///
/// `explain` receives the findings and the operator's next steps, one paragraph at a time.
pub fn repair(
    path: &Path,
    options: RepairOptions<'_>,
    progress: &dyn Progress,
    explain: &mut dyn FnMut(&str),
) -> Result<Repaired, Error> {
    if path.is_dir() {
        return Err(Error::IsDirectory(path.to_owned()));
    }
    let (directory, evidence) = (files::directory_of(path), missing_end::evidence(path));
    let ending = scan(path, progress, |_, _, payload| {
        Payload::decode(payload).map(drop).map_err(LogProblem::Record)
    })?;
    let Some(problem) = ending.problem() else {
        explain(&match missing_end::describe(path, directory, ending.last, evidence) {
            Some(loss) => format!("{}: {loss}\n{WITHOUT_END}", path.display()),
            None => format!("{} is intact{}", path.display(), unfinished(&ending)),
        });
        return Ok(Repaired::NotNeeded);
    };
    explain(&format!("{}: {problem}", path.display()));
    if let Some(consequence) = consequence(path, directory) {
        explain(&consequence);
    }
    let highest = ending.behind.as_ref().map(|behind| behind.last).max(ending.last);
    if ending.last.is_none() && !options.accept_damaged {
        explain("No intact record precedes the damage, so there is nothing to save.");
        if Kind::Log.zxid(path).is_some() {
            explain(&steps(path, None, highest));
        }
        return Ok(Repaired::NothingToSave);
    }
    let target = options.target.map_or_else(|| default_target(path), Path::to_owned);
    let saved = save(path, &target, options.accept_damaged, progress)?;
    explain(&saved.text(path, &target));
    explain(&steps(path, (saved.records > 0).then_some(target.as_path()), highest));
    Ok(Repaired::SavedTo(target))
}

fn unfinished(ending: &Ending) -> &'static str {
    match ending.reason {
        EndReason::Unfinished => {
            ", apart from an incomplete last record, which the server ignores. Nothing to repair."
        }
        _ => ". Nothing to repair.",
    }
}

/// `repaired.log.5` for `log.5`: a server would read a name that begins with `log.`, beside the
/// damaged one.
fn default_target(path: &Path) -> PathBuf {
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
                ", including {} with a wrong checksum, whose data may be wrong",
                count(self.accepted, "record")
            );
        }
        text += &format!(".\nLater records were not copied. {} is unchanged.", path.display());
        text
    }
}

fn save(
    path: &Path,
    target: &Path,
    accept_damaged: bool,
    progress: &dyn Progress,
) -> Result<Saved, Error> {
    let failed = |error: io::Error| Error::Write(target.to_owned(), error);
    let log = LogFile::new(TrackedFile::open(path, progress)?, false, DEFAULT_RECORD_LIMIT)?;
    let file = OpenOptions::new().write(true).create_new(true).open(target).map_err(failed)?;
    // The server must be able to write the new file, even if root has run this command.
    let access = path.metadata().and_then(|old| oxkeeper_common::files::copy_access(&old, &file));
    let saved = access.map_err(failed).and_then(|()| copy(log, file, target, accept_damaged));
    if saved.is_err() {
        // A partial copy would pass for a repaired log, and lose more than the damage does.
        let _ = fs::remove_file(target);
    }
    saved
}

/// Copies the records before the damage into `file`, which has the path `target`.
fn copy(
    mut log: LogFile<TrackedFile>,
    file: File,
    target: &Path,
    accept_damaged: bool,
) -> Result<Saved, Error> {
    let failed = |error: io::Error| Error::Write(target.to_owned(), error);
    let mut out = BufWriter::with_capacity(1 << 20, file);
    out.write_all(&HEADER).map_err(failed)?;
    let (mut saved, mut record) = (Saved::default(), Vec::new());
    loop {
        let found = match log.step_as_is() {
            Ok(Some(found)) => found,
            Ok(None) | Err(StorageError::Log { .. }) => break,
            Err(error) => return Err(error.into()),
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
        let target = default_target(Path::new("/data/version-2/log.5"));
        assert_eq!(target, Path::new("/data/version-2/repaired.log.5"));
        assert_eq!(Kind::Log.zxid(&target), None);
    }
}
