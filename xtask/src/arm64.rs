//! `cargo xtask arm64`: tests the arm64 build on an x86-64 machine, under QEMU.

use std::path::{self, PathBuf};
use std::process::Command;

use clap::{Args, ValueEnum};

use crate::binary::{self, Kind, Target};
use crate::cross::{self, arm64_emulator};
use crate::install;
use crate::tools::{self, Failure, Outcome, command};

/// The crates whose Rust tests run, without the prefix `oxkeeper-`.
const CORES: [&str; 8] =
    ["proto", "zab", "state", "storage", "backup", "replica", "node", "operator-core"];
/// Schedules of each random Zab test, and rounds of each fault test. Emulation is slow.
const SHORT_RUNS: [(&str, &str); 2] = [("SEEDS", "300"), ("ROUNDS", "1")];
/// An emulated server is too slow to keep this test's sessions of 2 seconds under its load.
const TOO_FAST_FOR_EMULATION: &str = "--deselect=blackbox/test_back_pressure.py::\
                                      test_a_burst_of_large_writes_waits_and_keeps_its_sessions";

#[derive(Clone, Copy, ValueEnum)]
enum Part {
    /// The Rust tests of the cores
    Cores,
    /// An ensemble of one arm64 and two x86-64 members
    Ensemble,
    /// The tests in compat/blackbox
    Blackbox,
}

#[derive(Args)]
pub struct Arm64Args {
    /// Run only these parts [default: all]
    parts: Vec<Part>,
    /// Cargo's profile for the servers
    #[arg(long, default_value = "dist")]
    profile: String,
    /// Test this static arm64 executable instead of building one
    #[arg(long, value_name = "FILE")]
    binary: Option<PathBuf>,
    /// Use this static x86-64 executable in the ensemble instead of building one
    #[arg(long, value_name = "FILE")]
    host_binary: Option<PathBuf>,
}

/// Runs all selected parts, and fails if any of them has failed.
pub fn run(args: &Arm64Args) -> Outcome {
    if Target::host()? == Target::Arm64 {
        return Err("this machine needs no emulation; run `cargo xtask test` instead".into());
    }
    cross::install_tools(Target::Arm64)?;
    // Fail before the builds if this machine cannot emulate.
    tools::output(&mut command(arm64_emulator(), &["true"]))?;
    let parts = if args.parts.is_empty() { Part::value_variants() } else { &args.parts };
    let mut failures = Vec::new();
    for part in parts {
        let mut tests = match part {
            Part::Cores => cores()?,
            Part::Ensemble => {
                let mut tests = pytest("compat/arm64", args.server(Target::Amd64)?)?;
                tests.env("OXKEEPER_ARM64_BIN", args.server(Target::Arm64)?);
                tests
            }
            Part::Blackbox => pytest("compat/blackbox", args.server(Target::Arm64)?)?,
        };
        failures.extend(tools::run(tests.envs(SHORT_RUNS)).err().map(|failure| failure.0));
    }
    if failures.is_empty() { Ok(()) } else { Err(Failure(failures.join("\n"))) }
}

impl Arm64Args {
    /// Builds the static server for `target` unless one is given, and returns its path.
    fn server(&self, target: Target) -> Outcome<PathBuf> {
        let given = if target == Target::Arm64 { &self.binary } else { &self.host_binary };
        match given {
            Some(file) => {
                binary::check(file, Kind::Static, target)?;
                Ok(path::absolute(file)?)
            }
            // Tests call the server by its name, which Cargo's own file has.
            None => {
                Ok(binary::build(Kind::Static, target, &self.profile)?.with_file_name("oxkeeper"))
            }
        }
    }
}

fn cores() -> Outcome<Command> {
    let mut cargo = binary::cargo("test", Target::Arm64, "quick", &binary::path_flags()?)?;
    cargo.args(CORES.map(|core| format!("--package=oxkeeper-{core}")));
    cargo.args(["--tests", "--no-fail-fast", "--config"]);
    cargo.arg(format!("target.{}.runner=[{:?}]", Target::Arm64.triple(), arm64_emulator()));
    Ok(cargo)
}

fn pytest(folder: &str, server: PathBuf) -> Outcome<Command> {
    install::run()?;
    let mut pytest = command(arm64_emulator(), &[]);
    pytest.arg(install::python()).args(["-m", "pytest", folder, TOO_FAST_FOR_EMULATION]);
    pytest.env("OXKEEPER_BIN", server).env("PATH", install::search_path());
    Ok(pytest)
}
