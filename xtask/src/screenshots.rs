//! `cargo xtask screenshots`: makes the manual's images of the web console.

use std::env;

use crate::install;
use crate::tools::{self, Outcome, cargo, command};

/// Runs `compat.console screenshots` with `args`, against `$OXKEEPER_BIN` or else a release build.
pub fn run(args: &[String]) -> Outcome {
    install::run()?;
    install::browser()?;
    install::screenshot_font()?;
    // The images show latencies and memory, which an unoptimized server would misrepresent.
    if env::var_os("OXKEEPER_BIN").is_none() {
        tools::run(&mut cargo(&["build", "--release", "-p", "oxkeeper"]))?;
    }
    tools::run(command(install::python(), &["-m", "compat.console", "screenshots"]).args(args))
}
