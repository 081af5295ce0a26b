//! `oxkeeper log set-aside`: lists, extracts and removes the histories that a server has set aside.

use std::path::{Path, PathBuf};

use clap::{Args, Subcommand};
use oxkeeper_cli_common::{Activity, Failure, OutputArgs, Verdict, errln, outln, time};
use oxkeeper_data_files::directory;
use oxkeeper_data_files::files::configured_dir;
use oxkeeper_data_files::text::shell_word;
use oxkeeper_host::units::{count, size};
use oxkeeper_storage::set_aside::{self, Cause, Entry, Evidence};
use oxkeeper_storage::{RealDisk, StorageError};
use serde_json::json;

use super::print_json_line;

const AFTER_HELP: &str = "\
A server's history is its transaction logs and snapshots. When a leader, a recovery or a restore \
replaces it, the server keeps the old files as a numbered entry in its data directories. Of an \
uncommitted tail, it keeps only those transactions, in dataLogDir. An entry \
that needs attention may be the last copy of committed writes. The server may be running while \
you use these commands.

Examples:
  oxkeeper log set-aside list /var/lib/oxkeeper
  oxkeeper log set-aside extract /var/lib/oxkeeper 1 --to set-aside-1
  oxkeeper log set-aside remove /var/lib/oxkeeper 1";

#[derive(Args, Debug)]
#[command(after_help = AFTER_HELP)]
pub struct SetAsideArgs {
    #[command(subcommand)]
    task: Task,
}

#[derive(Subcommand, Debug)]
enum Task {
    /// List the entries, oldest first
    List {
        #[command(flatten)]
        directories: Directories,
        #[command(flatten)]
        output: OutputArgs,
    },
    /// Copy an entry into a new data directory, and check that it loads
    Extract {
        #[command(flatten)]
        directories: Directories,
        /// The number of the entry
        number: u64,
        /// The new data directory. If it exists, it must be empty
        #[arg(long, value_name = "DIR")]
        to: PathBuf,
        #[command(flatten)]
        output: OutputArgs,
    },
    /// Delete an entry permanently. The server's current data is not affected
    Remove {
        #[command(flatten)]
        directories: Directories,
        /// The number of the entry
        number: u64,
        #[command(flatten)]
        output: OutputArgs,
    },
}

#[derive(Args, Debug)]
struct Directories {
    /// The server's dataDir, or the version-2 directory in it
    #[arg(value_name = "DIR")]
    data_dir: PathBuf,
    /// The server's dataLogDir, if it has one
    #[arg(long, value_name = "DIR")]
    log_dir: Option<PathBuf>,
}

impl Directories {
    fn open(&self) -> Result<RealDisk, Failure> {
        let log_dir = self.log_dir.as_ref().unwrap_or(&self.data_dir);
        RealDisk::open_unlocked(configured_dir(&self.data_dir), configured_dir(log_dir))
            .map_err(failed)
    }

    /// The arguments that name the same directories.
    fn arguments(&self) -> String {
        let log_dir = self.log_dir.as_ref().map(|dir| format!(" --log-dir {}", shell_word(dir)));
        shell_word(&self.data_dir) + &log_dir.unwrap_or_default()
    }

    /// Opens the directories and finds an entry whose files are all in them.
    fn entry(&self, number: u64) -> Result<(RealDisk, Entry), Failure> {
        let disk = self.open()?;
        let entries = set_aside::list(&disk).map_err(failed)?;
        let entry = entries.into_iter().find(|entry| entry.number == number).ok_or_else(|| {
            Failure::usage(format!("there is no set-aside entry {number}")).hint(format!(
                "Run `oxkeeper log set-aside list {}` to see the entries.",
                self.arguments()
            ))
        })?;
        let missing = set_aside::missing_files(&disk, number).map_err(failed)?;
        if let (Some(name), None) = (missing.first(), &self.log_dir) {
            return Err(Failure::usage(format!("the file {name} of entry {number} is missing"))
                .hint("If the server has a dataLogDir, name it with --log-dir."));
        }
        Ok((disk, entry))
    }
}

fn failed(error: StorageError) -> Failure {
    Failure::usage(error.to_string())
}

/// Runs one of the commands.
pub fn run(args: &SetAsideArgs) -> Result<Verdict, Failure> {
    match &args.task {
        Task::List { directories, output } => list(directories, *output),
        Task::Extract { directories, number, to, output } => {
            extract(directories, *number, to, *output)
        }
        Task::Remove { directories, number, output } => {
            let (disk, Entry { last, .. }) = directories.entry(*number)?;
            set_aside::remove(&disk, *number).map_err(failed)?;
            match output.is_json() {
                true => print_json_line(&json!({"removed": number, "last": last.to_string()})),
                false => outln!("Removed entry {number}, the history up to {last}."),
            }
            Ok(Verdict::Fine)
        }
    }
}

fn list(directories: &Directories, output: OutputArgs) -> Result<Verdict, Failure> {
    let entries = set_aside::list(&directories.open()?).map_err(failed)?;
    if entries.is_empty() && !output.is_json() {
        outln!("No history is set aside.");
    }
    for entry in entries {
        let Entry { number, last, replaced_by, .. } = entry;
        if output.is_json() {
            print_json_line(&json!({
                "number": number,
                "note": entry.path,
                "first": entry.first.to_string(),
                "last": last.to_string(),
                "bytes": entry.bytes,
                "time": entry.time_ms.map(time::iso),
                "cause": entry.cause.map(Cause::as_str),
                "replaced_by": replaced_by.to_string(),
                "lineage": entry.relation.as_str(),
                "evidence": entry.evidence.map(Evidence::as_str),
                "only_tail": entry.is_tail,
                "needs_attention": entry.needs_attention(),
            }));
            continue;
        }
        let kind = if entry.needs_attention() { "NEEDS ATTENTION" } else { "routine" };
        let when = entry.time_ms.map(|ms| format!(", set aside {}", time::iso(ms)));
        let (when, bytes) = (when.unwrap_or_default(), size(entry.bytes));
        let start = if entry.is_tail { format!(" after {replaced_by}") } else { String::new() };
        outln!("Entry {number}: history{start} up to {last}, {bytes}{when}");
        outln!("  {kind}: {}. To open it:", entry.reason());
        let arguments = directories.arguments();
        outln!("    oxkeeper log set-aside extract {arguments} {number} --to set-aside-{number}");
    }
    Ok(Verdict::Fine)
}

fn extract(
    directories: &Directories,
    number: u64,
    to: &Path,
    output: OutputArgs,
) -> Result<Verdict, Failure> {
    let (disk, entry) = directories.entry(number)?;
    if to.read_dir().is_ok_and(|mut files| files.next().is_some()) {
        return Err(Failure::usage(format!("{} is not empty", to.display()))
            .hint("Nothing was changed. Choose a new directory with --to."));
    }
    let activity = Activity::start(format!("Copying entry {number} to {}", to.display()));
    let target = RealDisk::open(to, to, true).map_err(failed)?;
    let is_whole = set_aside::extract(&disk, number, &target).map_err(|error| {
        failed(error).hint(format!(
            "The entry is unchanged, and the copy in {} is incomplete. Remove the copy before you \
             try again.",
            to.display()
        ))
    })?;
    if !is_whole {
        return Err(Failure::new(format!(
            "entry {number} has only the transactions after {}, and the server no longer has the \
             history before them",
            entry.replaced_by
        ))
        .hint(format!(
            "They were copied to a log file. Read them with `oxkeeper log dump {}`.",
            shell_word(to)
        )));
    }
    activity.set_message("Checking that the copy loads");
    let loaded = directory::load_copy(&target).map_err(|error| {
        Failure::new(format!("the files were copied to {}, but do not load: {error}", to.display()))
            .hint(
                "The entry is unchanged. Check the copy with `oxkeeper log verify` and `oxkeeper \
                 snapshot verify`.",
            )
    })?;
    drop(activity);
    for warning in &loaded.warnings {
        errln!("warning: {warning}");
    }
    let (last, znodes) = (loaded.last_zxid, loaded.state.tree.len());
    let is_complete = entry.last <= last;
    if output.is_json() {
        print_json_line(&json!({
            "number": number,
            "directory": to.to_string_lossy(),
            "znodes": znodes,
            "last": last.to_string(),
            "complete": is_complete,
        }));
        return Ok(Verdict::of(is_complete));
    }
    outln!(
        "{} is now a data directory with {}, up to zxid {last}. Use it as the dataDir of a \
         standalone server, or compare it with the ensemble by running `oxkeeper migrate compare`.",
        to.display(),
        count(znodes as u64, "znode")
    );
    if !is_complete {
        outln!(
            "The entry is DAMAGED: it reached {} when it was set aside, and the transactions \
             after {last} are missing from the copy.",
            entry.last
        );
    }
    Ok(Verdict::of(is_complete))
}
