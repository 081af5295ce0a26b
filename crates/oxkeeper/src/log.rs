//! `oxkeeper log`: dumps, verifies and repairs transaction logs with [`oxkeeper_data::log`].

mod set_aside;

use std::path::PathBuf;

use clap::{Args, Subcommand};
use oxkeeper_cli::{Failure, Format, Out, ProgressBar, Verdict};
use oxkeeper_data::files::{self, Kind};
use oxkeeper_data::log::{self, DumpOptions, RepairOptions, Repaired};

use crate::errors;

const AFTER_HELP: &str = "\
FILE is a log (log.*), or a directory (dataDir, dataLogDir, or the version-2 in it) for all logs in
it. A server may run on the same files. Only `set-aside remove` changes a file that is there.

Exit code: 0 all is whole, 1 something is damaged, 2 wrong arguments or a file that cannot be read.

Examples:
  oxkeeper log verify /var/lib/zookeeper
  oxkeeper log dump --path /app/leader log.100000001     who changed this znode, and when?
  oxkeeper log dump -o json log.1 | jq 'select(.type == \"delete\")'
  oxkeeper log repair log.100000001                      writes repaired.log.100000001 beside it";

/// Read, check and repair transaction logs
#[derive(Args, Debug)]
#[command(after_help = AFTER_HELP)]
pub struct LogArgs {
    #[command(subcommand)]
    task: Task,
}

#[derive(Subcommand, Debug)]
enum Task {
    /// Show every transaction, one a line
    Dump(DumpArgs),
    /// Check that every record is whole and none is missing
    Verify(VerifyArgs),
    /// Save what is whole of a damaged log into a new file beside it
    Repair(RepairArgs),
    /// List, extract or remove the histories that a leader or a restore has replaced
    SetAside(set_aside::SetAsideArgs),
}

#[derive(Args, Debug)]
struct DumpArgs {
    /// Logs, or directories
    #[arg(value_name = "FILE", required = true)]
    files: Vec<PathBuf>,
    /// Only what concerns this znode and those below it
    #[arg(long, value_name = "PATH")]
    path: Option<String>,
    /// Text, or JSON with the data in base64
    #[arg(short, long, value_name = "FORMAT", default_value = "text")]
    output: Format,
}

#[derive(Args, Debug)]
struct VerifyArgs {
    /// Logs, or directories
    #[arg(value_name = "FILE", required = true)]
    files: Vec<PathBuf>,
    /// Text or JSON
    #[arg(short, long, value_name = "FORMAT", default_value = "text")]
    output: Format,
}

#[derive(Args, Debug)]
struct RepairArgs {
    /// A damaged log
    #[arg(value_name = "FILE")]
    file: PathBuf,
    /// The new file [default: repaired.NAME beside it, a name that no server looks at]
    #[arg(long, value_name = "FILE")]
    to: Option<PathBuf>,
    /// Also keep records that can be read although their checksum is wrong: their data may be wrong
    #[arg(long)]
    accept_damaged: bool,
}

/// `oxkeeper log …`
pub fn run(args: &LogArgs) -> Result<Verdict, Failure> {
    match &args.task {
        Task::Dump(args) => dump(args),
        Task::Verify(args) => verify(args),
        Task::Repair(args) => repair(args),
        Task::SetAside(args) => set_aside::run(args),
    }
}

fn dump(args: &DumpArgs) -> Result<Verdict, Failure> {
    let json = args.output == Format::Json;
    let options = DumpOptions { subtree: args.path.as_deref(), json, error_name: errors::name };
    let mut out = Out::new();
    let mut verdict = Verdict::Fine;
    for path in files::all(Kind::Log, &args.files)? {
        let mut print = |line: &str| if json { out.json_text(line) } else { out.line(line) };
        let ending = log::dump(&path, options, &ProgressBar, &mut print)?;
        out.flush();
        if let Some(problem) = ending.problem() {
            eprintln!("error: {}: {problem}. What is shown is not all of it.", path.display());
            verdict = Verdict::Wrong;
        }
    }
    Ok(verdict)
}

/// Verifies all files, in the order in which a server reads them.
fn verify(args: &VerifyArgs) -> Result<Verdict, Failure> {
    let mut out = Out::new();
    let (mut verdict, mut previous) = (Verdict::Fine, None);
    for path in files::all(Kind::Log, &args.files)? {
        let report = log::verify(&path, previous, &ProgressBar)?;
        previous = report.last.or(previous);
        verdict = verdict.and(Verdict::of(report.whole));
        match args.output {
            Format::Json => out.json(&report),
            Format::Text => out.line(report.text()),
        }
        out.flush();
    }
    Ok(verdict)
}

fn repair(args: &RepairArgs) -> Result<Verdict, Failure> {
    let options = RepairOptions { target: args.to.as_deref(), accept_damaged: args.accept_damaged };
    // The output is buffered, so a closed pipe cannot end the process before the file is complete.
    let mut out = Out::new();
    let repaired = log::repair(&args.file, options, &ProgressBar, &mut |text| out.line(text))?;
    Ok(Verdict::of(repaired != Repaired::NothingToSave))
}
