//! Chores of the workspace: the tests, their parts, the measurements and the release.

mod arm64;
mod binary;
mod compare;
mod cross;
mod dist;
mod earlier;
mod fuzz;
mod image;
mod install;
mod loc;
mod manual;
mod mutations;
mod notices;
mod publish;
mod release;
mod screenshots;
mod test;
mod timings;
mod tools;
mod tree;

use std::process::ExitCode;

use clap::{Args, Parser, Subcommand};

use crate::tools::Outcome;

/// Chores of the workspace
#[derive(Parser)]
#[command(name = "cargo xtask", bin_name = "cargo xtask")]
struct Cli {
    #[command(subcommand)]
    chore: Chore,
}

#[derive(Subcommand)]
enum Chore {
    /// Build the command and test it from outside; CI adds `--more` and `--external`, and `--all` runs every test
    Test(test::TestArgs),
    /// Test the arm64 build under emulation, alone and in an ensemble with x86-64 members
    Arm64(arm64::Arm64Args),
    /// Only install what the black-box tests, `compare` and the API check need
    Install,
    /// Simulate whole ensembles from seeds: `cargo xtask sim --seeds 0..1000 --servers 5`
    Sim(Forwarded),
    /// Try every short run of three servers: `cargo xtask explore --short`
    Explore(Forwarded),
    /// Run every fuzz target for a while; needs a nightly toolchain, except with `--short`
    Fuzz(fuzz::FuzzArgs),
    /// Measure Apache ZooKeeper 3.10.0 and Oxkeeper side by side and write docs/performance.md
    Compare(compare::CompareArgs),
    /// Time every feature through its commands and pages, each beside a baseline
    Timings(Forwarded),
    /// Break rules of the cores one at a time, in a copy, and tell who notices
    Mutations(mutations::MutationsArgs),
    /// Build a container image, without an engine: `cargo xtask image tutorial`
    Image(image::ImageArgs),
    /// Build the release: tarball, deb, rpm, Python wheel, images, Helm charts and the operator
    Dist(dist::DistArgs),
    /// Set the version everywhere, for the commit of a release
    Release(release::ReleaseArgs),
    /// Run a step of the workflow that a release's tag starts
    Publish(publish::PublishArgs),
    /// Check the dependencies for security advisories
    Advisories,
    /// Lines of code by crate, tests by level
    Loc,
    /// Build the manual as a site with search, and check all links
    Manual,
    /// Make the manual's images of the web console, from an ensemble under load
    Screenshots(Forwarded),
}

#[derive(Args)]
struct Forwarded {
    /// Arguments of the program; `-- --help` lists them
    #[arg(trailing_var_arg = true, allow_hyphen_values = true)]
    args: Vec<String>,
}

impl Forwarded {
    /// Runs the release build of a package's program with these arguments.
    fn run(&self, package: &str) -> Outcome {
        let run = ["run", "--quiet", "--release", "-p", package, "--bin", package, "--"];
        tools::run(tools::cargo(&run).args(&self.args))
    }
}

fn main() -> ExitCode {
    let outcome = match Cli::parse().chore {
        Chore::Test(args) => test::run(&args),
        Chore::Arm64(args) => arm64::run(&args),
        Chore::Advisories => publish::check_advisories(),
        Chore::Install => install::run(),
        Chore::Sim(args) => args.run("oxkeeper-sim"),
        Chore::Explore(args) => args.run("oxkeeper-explore"),
        Chore::Fuzz(args) => fuzz::run(&args),
        Chore::Compare(args) => compare::run(&args),
        Chore::Timings(args) => timings::run(&args.args),
        Chore::Mutations(args) => mutations::run(&args),
        Chore::Image(args) => image::run(&args),
        Chore::Dist(args) => dist::run(&args),
        Chore::Release(args) => release::run(&args),
        Chore::Publish(args) => publish::run(&args),
        Chore::Loc => loc::run(),
        Chore::Manual => manual::run(),
        Chore::Screenshots(args) => screenshots::run(&args.args),
    };
    match outcome {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("error: {error}");
            ExitCode::FAILURE
        }
    }
}
