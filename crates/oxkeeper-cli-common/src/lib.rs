//! The parts that all commands of the `oxkeeper` program share, so that they take the same flags
//! and report results and failures in the same way. The commands themselves are in the crates
//! `oxkeeper`, `oxkeeper-scripts` and `oxkeeper-bench`.
//!
//! | item | job |
//! |---|---|
//! | [`Failure`] | an error message with a hint and an exit code |
//! | [`ServersArgs`], [`servers`] | `--connect`, `--context`, `--auth` and the TLS and SASL flags |
//! | [`context`] | ensembles that the user has saved under a name |
//! | [`OutputArgs`] | the flag `-o json` |
//! | [`output`], [`out!`], [`outln!`], [`errln!`] | JSON, and printing that never panics |
//! | [`Table`], [`terminal`] | tables and text that fit the terminal |
//! | [`Activity`] | the progress of any work that takes more than a second |
//! | [`Out`], [`Format`], [`Verdict`] | buffered output and exit codes of commands that read files |
//! | [`ProgressBar`] | the progress of reading a long file |
//! | [`variables`] | environment variables, and the super user's credentials in them |
//! | [`passwords`] | the servers that may receive the passwords in variables |
//! | [`time`] | dates in output |
//! | [`point_in_time`] | times and zxids as users type them |
//! | [`signals`] | the signals after which a command cleans up |
//! | [`error_codes`] | the explanations of client errors and of exit codes |
//! | [`help`] | the structure of help texts, for man pages and the command reference |
//!
//! This crate is internal to Oxkeeper, and its API may change in any release.

// `println!` and its relatives panic on a closed pipe. Use `outln!` and `errln!` instead.
#![warn(clippy::print_stdout, clippy::print_stderr, clippy::dbg_macro)]

mod access;
mod activity;
pub mod context;
pub mod error_codes;
mod failure;
pub mod help;
mod outcome;
pub mod output;
pub mod passwords;
pub mod point_in_time;
mod progress;
mod runtime;
pub mod servers;
pub mod signals;
mod stdout;
mod table;
pub mod terminal;
pub mod time;
pub mod variables;

pub use access::AccessArgs;
pub use activity::Activity;
pub use failure::{Failure, NO_LOCATION};
pub use outcome::{Format, OutputArgs, Verdict};
pub use progress::ProgressBar;
pub use runtime::{block_on, single_threaded_runtime};
pub use servers::ServersArgs;
pub use stdout::Out;
pub use table::Table;
