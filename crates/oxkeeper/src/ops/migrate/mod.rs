//! `oxkeeper migrate`: from Apache ZooKeeper to Oxkeeper, one server at a time, and back.
//!
//! | module | what it does |
//! |---|---|
//! | `check`, `flags`, `running`, `versions` | what is there now, and what to change first |
//! | `plan`, `steps` | the order and the commands |
//! | `verify` | after each step: is all as before? |
//! | `compare`, `trees` | in what two trees differ |
//! | `import` | from servers that cannot be joined: a copy that follows |
//!
//! Only `import` writes, and only to where it copies to.

mod check;
mod compare;
mod flags;
mod import;
mod plan;
mod running;
mod steps;
mod trees;
mod verify;
mod versions;

use std::process::ExitCode;

use clap::{Args, Subcommand};

use super::check::{Finding, Level};
use super::show;
use crate::failure::Failure;

const AFTER_HELP: &str = "\
Replace the servers of a live ensemble one at a time, each on its own data directory:
  oxkeeper migrate check /etc/zookeeper/conf/zoo.cfg    on each host: what to change first
  oxkeeper migrate plan --connect zk1:2181 --on systemd the order and the commands
  oxkeeper migrate verify --connect zk1:2181            after each step, before the next
docs/migrate.md tells all of it, with the way back.";

/// Move an ensemble from Apache ZooKeeper to Oxkeeper without a stop, or back
#[derive(Args, Debug)]
#[command(after_help = AFTER_HELP)]
pub struct MigrateArgs {
    #[command(subcommand)]
    command: Command,
}

#[derive(Subcommand, Debug)]
enum Command {
    Check(check::CheckArgs),
    Plan(plan::PlanArgs),
    Verify(verify::VerifyArgs),
    Compare(compare::CompareArgs),
    Import(import::ImportArgs),
}

/// Runs it.
pub fn run(args: &MigrateArgs) -> Result<ExitCode, Failure> {
    match &args.command {
        Command::Check(args) => check::run(args),
        Command::Plan(args) => plan::run(args),
        Command::Verify(args) => verify::run(args),
        Command::Compare(args) => compare::run(args),
        Command::Import(args) => import::run(args),
    }
}

/// Prints findings; the exit code is that of the worst: 0 all is well, 1 warnings, 2 problems.
fn tell(findings: &[Finding]) -> Level {
    let text: String = findings.iter().map(|finding| format!("{finding}\n")).collect();
    show::print(&text);
    findings.iter().map(|finding| finding.level).max().unwrap_or(Level::Ok)
}
