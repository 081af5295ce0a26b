//! `cargo xtask test`: installs the tools, builds the workspace once, and runs checks and tests.
//!
//! Without arguments it builds only the command, and tests it from outside. `--more` and
//! `--external` run the rest of the first tier on the same build, and CI runs all three in turn.
//! `--all` runs both tiers. A run has three phases, and each keeps all cores busy:
//!
//! 1. The build, in parallel with the downloads and the quick checks.
//! 2. The tests, several at a time. Most of them wait for servers, so Clippy, rustdoc, the
//!    simulator and the explorer run in parallel with them, at a low priority.
//! 3. The stages of the second tier.

mod checks;
mod job;
mod lists;
mod matching;
mod progress;
mod report;
mod rust;
mod stages;
mod suites;

use std::{env, fs, thread};

use clap::Args;

use self::job::Job;
use self::lists::{AllowedSkips, LeftOut};
use self::report::Report;
use self::rust::TestBinary;
use self::stages::{Scope, Selection, Stage};
use self::suites::Suites;
use crate::tools::{self, Outcome, cargo, command, target_dir};
use crate::{image, install, manual};

/// Seeds of the simulator in the first tier, and in the whole stage. They are fixed, so that a
/// failure belongs to the change under test. `cargo xtask sim --fresh` tries new ones.
const SHORT_SIM_SEEDS: &str = "0..50";
const WHOLE_SIM_SEEDS: &str = "0..1000";
const BUILD_TIME: &str = "The build is running. A first one can take 6 minutes on two cores.";

#[derive(Args)]
pub struct TestArgs {
    /// Run only these stages, whole, after the stages that they need
    #[arg(group = "scope")]
    stages: Vec<Stage>,
    /// Instead, run the first tier's other tests that need only Rust and Python: the Rust tests of
    /// the libraries, the simulator, the explorer and the other suites
    #[arg(long, group = "scope")]
    more: bool,
    /// Instead, run the rest of the first tier: the linters, and the tests that need root, Java or
    /// other programs. It installs those, with `apt-get` if necessary
    #[arg(long, group = "scope")]
    external: bool,
    /// Run both tiers: whole suites, more seeds, Kerberos, applications, upgrades and campaigns
    #[arg(long, group = "scope")]
    all: bool,
    /// With `--all`, leave out these stages
    #[arg(long, value_name = "STAGES", value_delimiter = ',', requires = "all")]
    except: Vec<Stage>,
    /// Run only the tests of the named stages whose names contain WORD. It builds only what they
    /// need, and incrementally
    #[arg(short = 'k', value_name = "WORD", requires = "stages")]
    word: Option<String>,
    /// Number of tests that run at a time [default: one more than the number of cores]
    #[arg(long)]
    jobs: Option<usize>,
    /// Rounds of the black-box fault tests; 50 is the full campaign [default: 3; first tier: 1]
    #[arg(long)]
    rounds: Option<u32>,
    /// Kinds of server for the black-box suites
    #[arg(long, default_value = "oxkeeper")]
    kinds: String,
}

impl TestArgs {
    fn selection(&self) -> Selection {
        let flags =
            [(self.more, Scope::More), (self.external, Scope::External), (self.all, Scope::Whole)];
        let scope = flags.iter().find(|(is_set, _)| *is_set).map_or(Scope::Short, |flag| flag.1);
        Selection::new(&self.stages, scope).without(&self.except)
    }
}

/// Runs the selected stages and prints the summary.
pub fn run(args: &TestArgs) -> Outcome {
    let selection = args.selection();
    if selection.scope.is_basic() {
        // Other runs install a missing Python. This one must not fail for it after the build.
        install::interpreter()?;
    }
    let left_out = if selection.is_whole() { LeftOut::default() } else { LeftOut::second_tier()? };
    let allowed = AllowedSkips::read()?;
    // The parts have jobs of the same names, and CI keeps the logs of all.
    let logs = target_dir().join(match selection.scope {
        Scope::More => "test-logs/more",
        Scope::External => "test-logs/external",
        Scope::Short | Scope::Whole => "test-logs",
    });
    fs::create_dir_all(&logs)?;
    eprintln!("The output of each job goes to a file in {}.", logs.display());
    let report = Report::new(selection, logs);
    let suites = Suites { args, report: &report, left_out: &left_out };
    let cores = thread::available_parallelism().map_or(1, usize::from);
    let workers = args.jobs.unwrap_or(cores + 1);
    let is_ci = env::var("CI").is_ok_and(|ci| ci == "true");
    if let Some(word) = &args.word {
        matching::run(word, &suites, workers)?;
        return report.summary(&allowed, is_ci);
    }

    let binaries = install_and_build(&report);
    run_tests(&binaries, &suites, workers)?;
    run_second_tier(&suites, workers);
    // Each application starts several JVMs, which would disturb the timing of the campaigns.
    let applications = report.step(Stage::Applications, "list the tests", || suites.applications());
    job::run_all(applications.unwrap_or_default(), 1, &report);
    let guest = report.step(Stage::CgroupV2, "install QEMU and a kernel", || suites.cgroup_v2());
    job::run_all(guest.unwrap_or_default(), 1, &report);
    // Some of these tests measure how soon a page shows a failure, so they also run one at a time.
    let console = report.step(Stage::Console, "install a browser", || suites.console());
    job::run_all(console.unwrap_or_default(), 1, &report);
    let clients = report.step(Stage::Clients, "install the clients", || suites.clients());
    job::run_all(clients.unwrap_or_default(), workers, &report);
    run_heavy_stages(&report, cores);
    let packages = report.step(Stage::Packages, "get the packages", || suites.packages());
    job::run_all(packages.unwrap_or_default(), 1, &report);
    compare_with_last_release(&report);
    report.summary(&allowed, is_ci)
}

fn install_and_build(report: &Report) -> Vec<TestBinary> {
    thread::scope(|scope| {
        scope.spawn(|| {
            checks::fmt().run(report);
            if report.selection.scope.is_basic() {
                report.step(Stage::Install, "pytest", install::python_packages);
            } else {
                report.step(Stage::Install, "tools", install::run);
            }
            checks::python(report);
            checks::deny(report);
            checks::workflows(report);
            report.step(Stage::Manual, "site and links", manual::run);
        });
        progress::during(report, || BUILD_TIME.to_owned(), || rust::build(report))
    })
}

fn run_tests(binaries: &[TestBinary], suites: &Suites<'_>, workers: usize) -> Outcome {
    let report = suites.report;
    let scope = report.selection.scope;
    let seeds = if scope == Scope::Whole { WHOLE_SIM_SEEDS } else { SHORT_SIM_SEEDS };
    let sim = command(rust::program("oxkeeper-sim"), &["--seeds", seeds]);
    let explore = command(rust::program("oxkeeper-explore"), &["--short"]);
    let background = checks::compiler_checks().into_iter().chain([
        Job::new(Stage::Sim, format!("seeds {seeds}"), sim),
        Job::new(Stage::Explore, "short run", explore),
    ]);
    thread::scope(|threads| {
        threads.spawn(|| {
            // Cargo locks the target directory, so its commands take turns on this thread.
            if scope.includes_test(Scope::More) {
                rust::doctests().run(report);
            }
            job::run_all(background.map(Job::in_background).collect(), 1, report);
        });
        report.step(Stage::Image, "the images", || image::build_for_tests(&rust::server()));
        let mut jobs = Vec::new();
        if report.may_run(Stage::Test) || report.may_run(Stage::Java) {
            jobs = rust::tests(binaries, suites.left_out, scope)?;
        }
        jobs.extend(suites.jobs()?);
        progress::run_all(jobs, workers, report);
        Ok(())
    })
}

fn run_second_tier(suites: &Suites<'_>, workers: usize) {
    let report = suites.report;
    thread::scope(|scope| {
        scope.spawn(|| job::run_all(suites::campaigns().into(), 1, report));
        scope.spawn(|| {
            if report.step(Stage::Kerberos, "install a KDC", install::kerberos).is_some()
                && let Some(rust_test) = rust::build_with_kerberos(report)
            {
                job::run_all(vec![rust_test, suites.kerberos()], 1, report);
            }
            let jobs = report.step(Stage::Clickhouse, "install chDB", || suites.clickhouse());
            job::run_all(jobs.unwrap_or_default(), 1, report);
        });
        let jobs = report.step(Stage::Upgrade, "build earlier releases", || suites.upgrade());
        job::run_all(jobs.unwrap_or_default(), workers, report);
    });
}

/// Runs the stages that keep all cores busy. They would disturb the campaigns, which measure time.
fn run_heavy_stages(report: &Report, cores: usize) {
    job::run_all(rust::build_operator(report).unwrap_or_default(), cores, report);
    Job::new(Stage::Fuzzing, "short run", cargo(&["xtask", "fuzz", "--short"])).run(report);
    let mutations = cargo(&["xtask", "mutations", "--columns", "test", "--sample", "20"]);
    Job::new(Stage::Mutations, "sample", mutations).run(report);
}

/// Prints how speed has changed since the last tag. It runs last, because it needs an idle
/// machine. The figures are not judged: machines are too noisy for that.
fn compare_with_last_release(report: &Report) {
    match command("git", &["describe", "--tags", "--abbrev=0", "--match", "v[0-9]*"]).output() {
        Ok(found) if found.status.success() => {
            let tag = String::from_utf8_lossy(&found.stdout);
            let args = ["xtask", "compare", "--against", tag.trim(), "--pairs", "5"];
            report.step(Stage::Pairs, tag.trim(), || tools::run(&mut cargo(&args)));
        }
        _ => report.skip(Stage::Pairs, "no release is tagged"),
    }
}
