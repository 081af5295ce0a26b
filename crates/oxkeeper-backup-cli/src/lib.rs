//! The subcommands of `oxkeeper backup` other than `run`, and the flags with which any command
//! opens a backup.
//!
//! Each command's module declares the flags and the help, calls [`oxkeeper_backup`], and
//! prints the result. Its function `run` takes a reference to its flags and returns an [`Outcome`].
//!
//! | module | job |
//! |---|---|
//! | `status` | says whether the backup works |
//! | `now` | takes one exact snapshot of a live ensemble |
//! | `list` | shows what can be restored |
//! | `verify` | restores chains in memory, and records the results |
//! | `restore` | writes the data directory of a new ensemble (`restore --to`) |
//! | `into` | puts a subtree back into a live ensemble (`restore --into`) |
//! | `history` | shows every change of a znode, or the grouped changes of a subtree |
//! | `prune` | applies the retention, or deletes a timeline |
//! | `policy` | shows or changes the retention and the encryption that a timeline demands |
//! | [`backup`] | `--store`, `--time` and `--zxid`, and the errors of reading a backup |
//! | [`source`] | `--until` and `--path`, and the snapshot, directory or backup that they apply to |
//! | `common` | times, the default timeline, and the layout of reports |
//!
//! This crate is internal to Oxkeeper, and its API may change in any release.

// `println!` and its relatives panic on a closed pipe. Use `outln!` and `errln!` instead.
#![warn(clippy::print_stdout, clippy::print_stderr, clippy::dbg_macro)]

pub mod backup;
mod common;
mod history;
mod into;
mod list;
mod now;
mod policy;
mod prune;
mod restore;
pub mod source;
mod status;
mod timeline;
mod verify;

use clap::Subcommand;
use oxkeeper_cli_common::{Failure, Verdict};

/// The result of a subcommand. [`Verdict::Wrong`] is a bad finding that it has already printed.
pub type Outcome = Result<Verdict, Failure>;

#[allow(missing_docs, reason = "the doc comment of each struct is the summary of its subcommand")]
#[derive(Subcommand, Debug)]
pub enum Task {
    Status(Box<status::StatusArgs>),
    Now(Box<now::NowArgs>),
    List(Box<list::ListArgs>),
    Verify(Box<verify::VerifyArgs>),
    Restore(Box<restore::RestoreArgs>),
    History(Box<history::HistoryArgs>),
    Prune(Box<prune::PruneArgs>),
    Policy(Box<policy::PolicyArgs>),
}

/// Runs the subcommand.
pub fn run(task: &Task) -> Outcome {
    match task {
        Task::Status(args) => status::run(args),
        Task::Now(args) => now::run(args),
        Task::List(args) => list::run(args),
        Task::Verify(args) => verify::run(args),
        Task::Restore(args) => restore::run(args),
        Task::History(args) => history::run(args),
        Task::Prune(args) => prune::run(args),
        Task::Policy(args) => policy::run(args),
    }
}
