//! `oxkeeper backup`. The subcommand `run` is here, because it uses the server's log, signals and
//! metrics. The others are in [`oxkeeper_backup_cli`], which does not depend on the server.

mod run;

use clap::{Args, Subcommand};
use oxkeeper_backup_cli::Outcome;

const AFTER_HELP: &str = "\
A backup is a folder or a bucket that holds snapshots and the transactions between them, so that \
any point in time can be restored. Servers upload to it continuously if their zoo.cfg sets \
oxkeeper.backup.url. Name the backup with --store, or with --config and that zoo.cfg.

A backup has one timeline for each history that was uploaded to it. A restored or newly formed \
ensemble begins a new timeline, and never changes the others. A chain is one snapshot and the \
transactions up to the next.

Exit codes: 0 success; 1 a failure, or damage in the backup; 2 wrong arguments.

Examples:
  oxkeeper backup status --config zoo.cfg
  oxkeeper backup list --config zoo.cfg
  oxkeeper backup verify --store /mnt/backup/zk
  oxkeeper backup history /prod/config --config zoo.cfg
  oxkeeper backup restore --config zoo.cfg --into zk1:2181 --path /prod --time \"1 hour ago\"
  oxkeeper backup restore --config zoo.cfg --to /var/lib/oxkeeper";

/// Back up an ensemble, and restore it to any point in time
#[derive(Args, Debug)]
#[command(after_help = AFTER_HELP)]
pub struct BackupArgs {
    #[command(subcommand)]
    task: Task,
}

#[derive(Subcommand, Debug)]
enum Task {
    Run(Box<run::RunArgs>),
    #[command(flatten)]
    Other(oxkeeper_backup_cli::Task),
}

/// Runs the subcommand.
pub fn run(args: &BackupArgs) -> Outcome {
    match &args.task {
        Task::Run(args) => run::run(args),
        Task::Other(task) => oxkeeper_backup_cli::run(task),
    }
}
