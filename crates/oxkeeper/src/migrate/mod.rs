//! `oxkeeper migrate`: one module for each subcommand. The logic is in [`oxkeeper_admin::migrate`].

mod check;
mod compare;
mod convert;
mod deployment;
mod findings;
mod import;
mod plan;
mod verify;

use std::process::ExitCode;

use clap::{Args, Subcommand};
use oxkeeper_cli_common::Failure;

const AFTER_HELP: &str = "\
Oxkeeper can join an ensemble of Apache ZooKeeper 3.7.1 to 3.10 and uses the same data files. \
You replace one server at a time while the others keep serving, and you can roll back in the same \
way. Take a backup first. See \"Migrating from Apache ZooKeeper\" in the manual.

ClickHouse Keeper cannot share an ensemble with Oxkeeper. Take over its data with `convert`, or \
with `import`.

Examples:
  oxkeeper migrate check /etc/zookeeper/conf/zoo.cfg    on each host: find what to change first
  oxkeeper migrate plan --connect zk1:2181              print the order and the commands
  oxkeeper migrate verify --connect zk1:2181            run after each server";

/// Migrate an ensemble from Apache ZooKeeper without downtime, or roll back
#[derive(Args, Debug)]
#[command(after_help = AFTER_HELP)]
pub struct MigrateArgs {
    #[command(subcommand)]
    command: Command,
}

#[derive(Subcommand, Debug)]
enum Command {
    Check(check::CheckArgs),
    Plan(Box<plan::PlanArgs>),
    Verify(verify::VerifyArgs),
    Compare(compare::CompareArgs),
    Import(import::ImportArgs),
    Convert(convert::ConvertArgs),
}

/// Runs one of the subcommands.
pub fn run(args: &MigrateArgs) -> Result<ExitCode, Failure> {
    match &args.command {
        Command::Check(args) => check::run(args),
        Command::Plan(args) => plan::run(args),
        Command::Verify(args) => verify::run(args),
        Command::Compare(args) => compare::run(args),
        Command::Import(args) => import::run(args),
        Command::Convert(args) => convert::run(args),
    }
}
