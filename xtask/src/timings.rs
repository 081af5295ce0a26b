//! `cargo xtask timings`: times every feature through its commands and pages.

use std::env;

use crate::install;
use crate::tools::{self, Outcome, cargo, command};

/// Runs `compat.timings` with `args`, against `$OXKEEPER_BIN` or else the build for distribution.
pub fn run(args: &[String]) -> Outcome {
    install::run()?;
    if env::var_os("OXKEEPER_BIN").is_none() {
        tools::run(&mut cargo(&["build", "-q", "--profile", "dist", "-p", "oxkeeper"]))?;
    }
    let mut timings = command(install::python(), &["-m", "compat.timings"]);
    tools::run(timings.env("OXKEEPER_BIN", tools::oxkeeper()).args(args))
}
