//! `oxkeeper migrate`: one module for each subcommand. The logic is in [`oxkeeper_admin::migrate`].

mod check;
mod compare;
mod import;
mod plan;
mod verify;

use std::process::ExitCode;

use clap::{Args, Subcommand, ValueEnum};
use oxkeeper_admin::migrate::steps;
use oxkeeper_admin::{Finding, Level};
use oxkeeper_cli::{Failure, output};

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
    output::print(&text);
    findings.iter().map(|finding| finding.level).max().unwrap_or(Level::Ok)
}

/// What runs the servers.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum Platform {
    /// A unit on each host
    Systemd,
    /// Docker Compose
    Docker,
    /// A StatefulSet
    Kubernetes,
}

impl From<Platform> for steps::Platform {
    fn from(platform: Platform) -> steps::Platform {
        match platform {
            Platform::Systemd => steps::Platform::Systemd,
            Platform::Docker => steps::Platform::Docker,
            Platform::Kubernetes => steps::Platform::Kubernetes,
        }
    }
}
