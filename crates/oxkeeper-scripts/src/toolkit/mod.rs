//! Apache ZooKeeper's transaction log and snapshot tools, with their options, output and exit
//! codes. Source: `docs/spec/operations.md` 6.2.

mod comparer;
mod options;
mod recursive_summary;
mod snapshot;
mod txn_log;

use std::path::Path;
use std::process::ExitCode;

use oxkeeper_cli_common::{Failure, Out, ProgressBar, errln};
use oxkeeper_data_files::snapshot::Damage;
use oxkeeper_data_files::snapshot::tree::Tree;

/// How a tool ends early: a text for standard error, and the exit code.
#[derive(Debug, PartialEq, Eq)]
struct End {
    text: String,
    code: u8,
}

impl End {
    fn new(code: u8, text: impl Into<String>) -> End {
        End { text: text.into(), code }
    }
}

/// Where the reference would show an exception.
impl From<Failure> for End {
    fn from(failure: Failure) -> End {
        End::new(1, failure.to_string())
    }
}

impl From<oxkeeper_data_files::Error> for End {
    fn from(error: oxkeeper_data_files::Error) -> End {
        Failure::from(error).into()
    }
}

fn end(result: Result<(), End>) -> ExitCode {
    match result {
        Ok(()) => ExitCode::SUCCESS,
        Err(End { text, code }) => {
            if !text.is_empty() {
                errln!("{text}");
            }
            code.into()
        }
    }
}

/// `zkTxnLogToolkit.sh`
pub(crate) fn txn_log(words: &[String]) -> ExitCode {
    end(txn_log::run(words))
}

/// `zkSnapShotToolkit.sh`
pub(crate) fn snapshot(words: &[String]) -> ExitCode {
    end(snapshot::run(words))
}

/// `zkSnapshotComparer.sh`
pub(crate) fn comparer(words: &[String]) -> ExitCode {
    end(comparer::run(words))
}

/// `zkSnapshotRecursiveSummaryToolkit.sh`
pub(crate) fn recursive_summary(words: &[String]) -> ExitCode {
    end(recursive_summary::run(words))
}

/// The document of `zkSnapShotToolkit.sh -json`, for `oxkeeper snapshot export --ncdu`.
pub fn export_ncdu(path: &Path) -> Result<Option<Damage>, Failure> {
    let (tree, damage) = Tree::read(path, false, &ProgressBar)?;
    snapshot::print_json(&tree, &mut Out::new());
    Ok(damage)
}

/// A whole tree. Damage behind the znodes, which the reference does not look for, is told.
fn load(path: &Path, with_data: bool) -> Result<(Tree, Result<(), End>), End> {
    let (tree, damage) = Tree::read(path, with_data, &ProgressBar)?;
    match damage {
        None => Ok((tree, Ok(()))),
        Some(damage) => {
            let end = End::new(1, format!("error: {}: {damage}", path.display()));
            if damage.is_after_the_znodes() { Ok((tree, Err(end))) } else { Err(end) }
        }
    }
}
