//! `oxkeeper log`: what stands in transaction logs, whether it is whole, and what can be saved.

mod dump;
mod missing_end;
mod repair;
mod repair_steps;
mod scan;
mod set_aside;
mod verify;

use std::path::PathBuf;

pub use self::dump::acls;
use clap::{Args, Subcommand};

use super::{Format, Verdict};
use crate::failure::Failure;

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
        Task::Dump(args) => dump::run(args),
        Task::Verify(args) => verify::run(args),
        Task::Repair(args) => repair::run(args),
        Task::SetAside(args) => set_aside::run(args),
    }
}
