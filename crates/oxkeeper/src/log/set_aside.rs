//! `oxkeeper log set-aside`: lists, extracts and removes the histories that a server has set aside.

use std::path::{Path, PathBuf};

use clap::{Args, Subcommand};
use oxkeeper_cli::{Failure, Format, Out, Verdict, time};
use oxkeeper_data::directory;
use oxkeeper_data::text::{count, shell_word, size};
use oxkeeper_storage::set_aside::{self, Cause, Entry, Evidence};
use oxkeeper_storage::{RealDisk, StorageError};
use serde_json::json;

const AFTER_HELP: &str = "\
When a leader or a restore replaces a server's history, the server keeps the old one as a numbered
entry in its data directory. These commands may be used while the server runs.

Examples:
  oxkeeper log set-aside list /var/lib/zookeeper
  oxkeeper log set-aside extract /var/lib/zookeeper 1 --to set-aside-1
  oxkeeper log set-aside remove /var/lib/zookeeper 1";

#[derive(Args, Debug)]
#[command(after_help = AFTER_HELP)]
pub struct SetAsideArgs {
    #[command(subcommand)]
    task: Task,
}

#[derive(Subcommand, Debug)]
enum Task {
    /// Show the entries, oldest first
    List {
        #[command(flatten)]
        directories: Directories,
        /// Text or JSON
        #[arg(short, long, value_name = "FORMAT", default_value = "text")]
        output: Format,
    },
    /// Copy an entry into a new data directory, and check that it loads
    Extract {
        #[command(flatten)]
        directories: Directories,
        /// The number of the entry
        number: u64,
        /// The new data directory. It must not exist, or be empty
        #[arg(long, value_name = "DIR")]
        to: PathBuf,
    },
    /// Delete an entry for good
    Remove {
        #[command(flatten)]
        directories: Directories,
        /// The number of the entry
        number: u64,
    },
}

#[derive(Args, Debug)]
struct Directories {
    /// The server's dataDir, or the version-2 in it
    #[arg(value_name = "DIR")]
    data_dir: PathBuf,
    /// The server's dataLogDir, if it has one
    #[arg(long, value_name = "DIR")]
    log_dir: Option<PathBuf>,
}

impl Directories {
    fn open(&self) -> Result<RealDisk, Failure> {
        let log_dir = self.log_dir.as_ref().unwrap_or(&self.data_dir);
        RealDisk::open_unlocked(configured(&self.data_dir), configured(log_dir)).map_err(failed)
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
            Failure::usage(format!("there is no entry {number}"))
                .hint(format!("`oxkeeper log set-aside list {}` shows them.", self.arguments()))
        })?;
        let missing = set_aside::missing_files(&disk, number).map_err(failed)?;
        if let (Some(name), None) = (missing.first(), &self.log_dir) {
            return Err(Failure::usage(format!("{name} is missing"))
                .hint("Name the server's dataLogDir with --log-dir."));
        }
        Ok((disk, entry))
    }
}

/// Strips a trailing `version-2`, which zoo.cfg leaves out.
fn configured(directory: &Path) -> &Path {
    let inner = directory.ends_with("version-2") && !directory.join("version-2").is_dir();
    directory.parent().filter(|_| inner).unwrap_or(directory)
}

fn failed(error: StorageError) -> Failure {
    Failure::usage(error.to_string())
}

/// Runs one of the commands.
pub fn run(args: &SetAsideArgs) -> Result<Verdict, Failure> {
    match &args.task {
        Task::List { directories, output } => list(directories, *output),
        Task::Extract { directories, number, to } => extract(directories, *number, to),
        Task::Remove { directories, number } => {
            let (disk, entry) = directories.entry(*number)?;
            set_aside::remove(&disk, *number).map_err(failed)?;
            Out::new()
                .line(format_args!("Removed entry {number}, the history up to {}.", entry.last));
            Ok(Verdict::Fine)
        }
    }
}

fn list(directories: &Directories, format: Format) -> Result<Verdict, Failure> {
    let entries = set_aside::list(&directories.open()?).map_err(failed)?;
    let mut out = Out::new();
    if entries.is_empty() && format == Format::Text {
        out.line("No history is set aside.");
    }
    for entry in entries {
        let Entry { number, last, replaced_by, .. } = entry;
        if format == Format::Json {
            out.json(&json!({
                "number": number,
                "note": entry.path,
                "first": entry.first.to_string(),
                "last": last.to_string(),
                "bytes": entry.bytes,
                "time": entry.time_ms.map(time::iso),
                "cause": entry.cause.map(Cause::as_str),
                "replaced_by": replaced_by.to_string(),
                "lineage": entry.lineage.as_str(),
                "evidence": entry.evidence.map(Evidence::as_str),
                "needs_attention": entry.needs_attention(),
            }));
            continue;
        }
        let kind = if entry.needs_attention() { "NEEDS ATTENTION" } else { "routine" };
        let when = entry.time_ms.map(|ms| format!(", set aside {}", time::iso(ms)));
        let (when, bytes) = (when.unwrap_or_default(), size(entry.bytes));
        out.line(format_args!("Entry {number}: history up to {last}, {bytes}{when}"));
        out.line(format_args!("  {kind}: {}. To open it:", entry.reason()));
        let arguments = directories.arguments();
        out.line(format_args!(
            "    oxkeeper log set-aside extract {arguments} {number} --to set-aside-{number}"
        ));
    }
    Ok(Verdict::Fine)
}

fn extract(directories: &Directories, number: u64, to: &Path) -> Result<Verdict, Failure> {
    let (disk, entry) = directories.entry(number)?;
    if to.read_dir().is_ok_and(|mut files| files.next().is_some()) {
        return Err(Failure::usage(format!("{} is not empty", to.display()))
            .hint("Nothing is overwritten: choose a new directory with --to."));
    }
    let target = RealDisk::open(to, to, true).map_err(failed)?;
    set_aside::extract(&disk, number, &target).map_err(failed)?;
    let loaded = directory::load_copy(&target).map_err(|error| {
        Failure::new(format!("the files are in {}, but they do not load: {error}", to.display()))
    })?;
    for warning in &loaded.warnings {
        eprintln!("warning: {warning}");
    }
    let (last, znodes) = (loaded.last_zxid, loaded.state.tree.len());
    let mut out = Out::new();
    out.line(format_args!(
        "{} is a data directory with {}, up to {last}. Use it as the dataDir of a standalone \
         server, or compare it with the ensemble by `oxkeeper migrate compare`.",
        to.display(),
        count(znodes as u64, "znode")
    ));
    if last < entry.last {
        out.line(format_args!("The entry is DAMAGED: it reached {} when it was made.", entry.last));
    }
    Ok(Verdict::of(entry.last <= last))
}
