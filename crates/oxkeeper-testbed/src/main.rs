//! Gives tests and benchmarks the disks and links of a cloud, on one machine. It is internal.
//!
//! Each subcommand prints the line `{}` when it is ready, and ends when its standard input is
//! closed. It therefore cleans up even if the program that started it is killed.
//! `compat/support/testbed.py` and `xtask/src/compare/testbed.rs` are the callers.

mod link;
mod volume;

use std::io::{self, Write};
use std::process::ExitCode;

use clap::Parser;

/// Slow volumes and delayed links for tests and benchmarks
#[derive(Parser)]
enum Cli {
    /// Mount a file system on a slow device in memory that can lose power. It needs root
    Volume(volume::VolumeArgs),
    /// Forward TCP connections on loopback, with a delay in both directions
    Link(link::LinkArgs),
}

fn main() -> ExitCode {
    let outcome = match Cli::parse() {
        Cli::Volume(args) => volume::run(&args),
        Cli::Link(args) => link::run(&args),
    };
    match outcome {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("oxkeeper-testbed: {error}");
            ExitCode::FAILURE
        }
    }
}

/// Prints one line of JSON for the caller.
fn reply(value: &serde_json::Value) -> io::Result<()> {
    writeln!(io::stdout(), "{value}")
}
