//! `oxkeeper log`: dumps, verifies and repairs transaction logs with [`oxkeeper_data_files::log`].

mod set_aside;

use std::path::PathBuf;

use clap::{Args, Subcommand};
use oxkeeper_cli_common::{Failure, Out, OutputArgs, ProgressBar, Verdict, errln, outln, output};
use oxkeeper_data_files::files::{self, Kind};
use oxkeeper_data_files::log::{self, DumpOptions, RepairOptions, Repaired};
use serde::Serialize;
use serde_json::json;

use crate::errors;

const AFTER_HELP: &str = "\
These commands read the transaction logs (log.*) of Oxkeeper and of Apache ZooKeeper. A directory \
(dataDir, dataLogDir, or the version-2 directory in either) stands for all logs in it. The server \
may be running. Only `set-aside remove` changes or deletes existing files.

Exit codes: 0 success; 1 a log is damaged; 2 wrong arguments, or a file cannot be read or written.

Examples:
  oxkeeper log verify /var/lib/oxkeeper
  oxkeeper log dump --path /app/leader /var/lib/oxkeeper
  oxkeeper log dump -o json log.1 | jq 'select(.type == \"delete\")'
  oxkeeper log repair /var/lib/oxkeeper/version-2/log.100000001";

const REPAIR_HELP: &str = "\
Copies the records before the damage into a new file, and prints the steps to start the server \
with it. The damaged log is not changed, so running this loses nothing. If you follow the steps, \
the server loses all later writes that no snapshot contains, and needs \
oxkeeper.acceptLostTail=true for one start.

A member of an ensemble needs no repair while the other members are serving. See \"A member \
has damaged files\" in the manual.

Exit codes: 0 the new file was written, or no record is damaged; 1 there is no intact record to \
save; 2 wrong arguments, or a file cannot be read or written.";

/// Dump, verify and repair transaction logs
#[derive(Args, Debug)]
#[command(after_help = AFTER_HELP)]
pub struct LogArgs {
    #[command(subcommand)]
    task: Task,
}

#[derive(Subcommand, Debug)]
enum Task {
    /// Print the transactions, one per line
    #[command(after_help = "With -o json, each line is one object, and znode data is in base64.")]
    Dump(DumpArgs),
    /// Check that every record is intact and that no transaction is missing
    #[command(after_help = "With -o json, each log is one object on a line of its own.")]
    Verify(VerifyArgs),
    /// Save the records before the damage in a log to a new file
    #[command(after_help = REPAIR_HELP)]
    Repair(RepairArgs),
    /// List, extract or remove old data that a server kept when its data was replaced
    SetAside(set_aside::SetAsideArgs),
}

#[derive(Args, Debug)]
struct DumpArgs {
    /// Transaction logs, or directories that contain them
    #[arg(value_name = "FILE", required = true)]
    files: Vec<PathBuf>,
    /// Print only the transactions that affect this znode or its descendants
    #[arg(long, value_name = "PATH", value_parser = znode_path)]
    path: Option<String>,
    #[command(flatten)]
    output: OutputArgs,
}

#[derive(Args, Debug)]
struct VerifyArgs {
    /// Transaction logs, or directories that contain them
    #[arg(value_name = "FILE", required = true)]
    files: Vec<PathBuf>,
    /// The server's dataDir, if the logs are in a separate dataLogDir. Its snapshots can cover a gap
    #[arg(long, value_name = "DIR")]
    data_dir: Option<PathBuf>,
    #[command(flatten)]
    output: OutputArgs,
}

#[derive(Args, Debug)]
struct RepairArgs {
    /// The damaged log
    #[arg(value_name = "FILE")]
    file: PathBuf,
    /// The new file, which must not exist [default: repaired.NAME next to the log, which servers
    /// ignore]
    #[arg(long, value_name = "FILE")]
    to: Option<PathBuf>,
    /// Also keep records that can be decoded although their checksum is wrong. Their data may be
    /// wrong, and nothing will detect that later
    #[arg(long)]
    accept_damaged: bool,
    #[command(flatten)]
    output: OutputArgs,
}

/// Refuses a path that could match no transaction, which would look like a znode without changes.
fn znode_path(text: &str) -> Result<String, String> {
    match text.starts_with('/') {
        true => Ok(text.to_owned()),
        false => Err(format!("the path must start with /, as in /{text}")),
    }
}

/// Prints `value` as one line of JSON. Unlike [`Out`], this survives a closed pipe, so the exit
/// code still gives the verdict.
pub fn print_json_line(value: &impl Serialize) {
    output::print_verbatim(&output::json_line(value));
}

/// Runs one of the subcommands.
pub fn run(args: &LogArgs) -> Result<Verdict, Failure> {
    match &args.task {
        Task::Dump(args) => dump(args),
        Task::Verify(args) => verify(args),
        Task::Repair(args) => repair(args),
        Task::SetAside(args) => set_aside::run(args),
    }
}

fn dump(args: &DumpArgs) -> Result<Verdict, Failure> {
    let json = args.output.is_json();
    let options = DumpOptions { subtree: args.path.as_deref(), json, error_name: errors::name };
    let mut out = Out::new();
    let (mut verdict, mut has_printed) = (Verdict::Fine, false);
    for path in files::all(Kind::Log, &args.files)? {
        let mut print = |line: &str| {
            has_printed = true;
            if json { out.json_text(line) } else { out.line(line) }
        };
        let ending = log::dump(&path, options, &ProgressBar, &mut print);
        let Some(ending) = files::unless_purged(ending, &path, &args.files)? else { continue };
        out.flush();
        if let Some(problem) = ending.problem() {
            errln!(
                "error: {}: {problem}\n  The output lacks the rest of this log. `oxkeeper log \
                 verify` shows what the damage means for the server.",
                path.display()
            );
            verdict = Verdict::Wrong;
        }
    }
    if let Some(path) = args.path.as_ref().filter(|_| !has_printed) {
        errln!("No transaction that was read affects {path} or its descendants.");
    }
    Ok(verdict)
}

fn verify(args: &VerifyArgs) -> Result<Verdict, Failure> {
    let mut verdict = Verdict::Fine;
    log::verify_all(&args.files, args.data_dir.as_deref(), &ProgressBar, &mut |report| {
        verdict = verdict.and(Verdict::of(report.whole));
        match args.output.is_json() {
            true => print_json_line(report),
            false => outln!("{}", report.text()),
        }
    })?;
    Ok(verdict)
}

fn repair(args: &RepairArgs) -> Result<Verdict, Failure> {
    let options = RepairOptions { target: args.to.as_deref(), accept_damaged: args.accept_damaged };
    let mut explanation = Vec::new();
    let mut explain = |text: &str| match args.output.is_json() {
        true => explanation.push(text.trim().to_owned()),
        false => outln!("{text}"),
    };
    let repaired = log::repair(&args.file, options, &ProgressBar, &mut explain)?;
    if args.output.is_json() {
        let (outcome, saved) = match &repaired {
            Repaired::NotNeeded => ("not-needed", None),
            Repaired::NothingToSave => ("nothing-to-save", None),
            Repaired::SavedTo(path) => {
                ("saved", Some(log::verify(path, None, None, &ProgressBar)?))
            }
        };
        print_json_line(&json!({
            "file": args.file.to_string_lossy(),
            "outcome": outcome,
            "saved": saved,
            "explanation": explanation,
        }));
    }
    Ok(Verdict::of(repaired != Repaired::NothingToSave))
}
