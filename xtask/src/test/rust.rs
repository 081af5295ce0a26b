//! Builds the workspace once, and turns each Rust test into a job.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use super::job::Job;
use super::lists::LeftOut;
use super::report::Report;
use super::stages::{Scope, Stage};
use crate::tools::{self, Failure, Outcome, command, output, root, target_dir};

/// The Cargo profile of everything that is tested.
const PROFILE: &str = "quick";
/// Time limit of one Rust test.
const TEST_LIMIT: Duration = Duration::from_secs(600);
/// Schedules of each random Zab test in the first tier. The second tier uses the test's default.
const SHORT_ZAB_SEEDS: &str = "300";
/// The package whose `java::` and `gssapi::` tests belong to stages of their own.
const SECURITY: &str = "oxkeeper-security";
/// The package that only the stage `operator` builds, because its dependencies take minutes.
const OPERATOR: &str = "oxkeeper-operator";
/// The test target of the crate `oxkeeper`, which is the only one that the short part builds.
/// The others are all named `it`, and take as long to compile as the server's own crates.
const COMMAND_TESTS: &str = "command";
/// The arguments of the build with Kerberos.
const KERBEROS_TARGETS: [&str; 6] =
    ["--features", "oxkeeper/gssapi", "--bin", "oxkeeper", "--test", "it"];

/// A Cargo subcommand on the whole workspace, in the profile of the tests.
///
/// Selecting single packages would change the features of dependencies and build them again.
pub fn cargo(subcommand: &str, args: &[&str]) -> Command {
    let mut cargo = cargo_in_profile(subcommand);
    cargo.args(["--workspace", "--locked"]).args(args);
    cargo
}

/// A Cargo subcommand in the profile of the tests.
pub fn cargo_in_profile(subcommand: &str) -> Command {
    let mut cargo = tools::cargo(&[subcommand, "--quiet", "--profile", PROFILE]);
    cargo.env("PATH", crate::install::search_path());
    cargo
}

/// A Cargo subcommand that links the programs statically, as the images need them.
/// The stage `operator` builds only the operator, and the other stages build all else.
fn cargo_build(stage: Stage, subcommand: &str, args: &[&str]) -> Command {
    let mut cargo = cargo_in_profile(subcommand);
    match stage {
        Stage::Operator => cargo.args(["--package", OPERATOR]),
        _ => cargo.args(["--workspace", "--exclude", OPERATOR]),
    };
    cargo.arg("--locked").args(args);
    cargo.env("RUSTC_WORKSPACE_WRAPPER", root().join("xtask/link-static"));
    cargo
}

/// The path of a program of the workspace after a build.
pub fn program(name: &str) -> PathBuf {
    target_dir().join(PROFILE).join(name)
}

/// The server under test. It is a copy, because a build with Kerberos replaces the original.
pub fn server() -> PathBuf {
    target_dir().join("tested/oxkeeper")
}

/// An executable that contains Rust tests.
pub struct TestBinary {
    /// The package's directory, in which Cargo would run the tests.
    directory: PathBuf,
    executable: PathBuf,
    /// The part that runs those of its tests that need no other program.
    basic_part: Scope,
}

/// Builds the programs and the Rust tests that the selected stages run, except for the operator.
pub fn build(report: &Report) -> Vec<TestBinary> {
    // Selecting targets, unlike packages, keeps the features of all libraries. Examples also turn
    // on those of dev-dependencies, so all three builds share the libraries.
    let targets: &[&str] = if report.selection.scope == Scope::Short {
        &["--bin", "oxkeeper", "--test", COMMAND_TESTS]
    } else if report.selection.has(Stage::Test) || report.selection.has(Stage::Java) {
        &["--bins", "--tests"]
    } else {
        &["--bins", "--examples"]
    };
    build_server_and(targets, report)
}

/// Builds the server, the testbed, and the Rust tests if they are selected, with the compiler's
/// incremental cache. That makes the first build slower and the later ones faster.
pub fn build_incrementally(report: &Report) -> Vec<TestBinary> {
    // One small example turns on the features of dev-dependencies, as in `build`.
    let more = if report.selection.has(Stage::Test) { "--tests" } else { "--example=greeting" };
    let incremental = "--config=profile.quick.incremental=true";
    // The cache works by codegen units, so with one unit each change would compile a whole crate.
    let units = "--config=profile.quick.codegen-units=256";
    let args = [incremental, units, "--bin=oxkeeper", "--bin=oxkeeper-testbed", more];
    build_server_and(&args, report)
}

fn build_server_and(targets: &[&str], report: &Report) -> Vec<TestBinary> {
    let Some(binaries) = build_targets(Stage::Build, targets, report) else { return Vec::new() };
    report.step(Stage::Build, "copy the server", || copy(&program("oxkeeper"), &server()));
    binaries
}

/// Builds the server and the integration tests with Kerberos, and returns the Rust Kerberos test.
pub fn build_with_kerberos(report: &Report) -> Option<Job> {
    let binaries = build_targets(Stage::Kerberos, &KERBEROS_TARGETS, report)?;
    report.step(Stage::Kerberos, "find the Rust test", || {
        let binary = binaries.iter().find(|binary| binary.package() == SECURITY);
        let binary = binary.ok_or("the security crate has no integration tests")?;
        let test = "gssapi::kerberos_proves_clients_and_servers";
        Ok(binary.job(Stage::Kerberos, test, |_| {}))
    })
}

/// Builds the operator, and returns its Rust tests.
pub fn build_operator(report: &Report) -> Option<Vec<Job>> {
    let binaries = build_targets(Stage::Operator, &["--bins", "--tests"], report)?;
    let list = || tests(&binaries, &LeftOut::default(), Scope::Whole);
    report.step(Stage::Operator, "list the tests", list)
}

fn build_targets(stage: Stage, targets: &[&str], report: &Report) -> Option<Vec<TestBinary>> {
    Job::new(stage, "cargo build", cargo_build(stage, "build", targets)).run(report)?;
    // The second run builds nothing. It keeps Cargo's JSON messages out of the first run's log.
    report.step(stage, "find the test binaries", || {
        let messages = output(cargo_build(stage, "build", targets).arg("--message-format=json"))?;
        Ok(messages.lines().filter_map(TestBinary::from_message).collect())
    })
}

/// Copies a program. The target is replaced, not overwritten, because it may be running.
fn copy(from: &Path, to: &Path) -> Outcome {
    let temporary = to.with_extension("new");
    fs::create_dir_all(to.parent().unwrap_or(to))?;
    fs::copy(from, &temporary).map_err(|error| format!("{}: {error}", from.display()))?;
    Ok(fs::rename(temporary, to)?)
}

/// The doctests of all crates.
pub fn doctests() -> Job {
    // With --quiet alone, the harness would print dots instead of the names of ignored tests.
    let args = ["--doc", "--no-fail-fast", "--", "--format", "pretty"];
    Job::new(Stage::Test, "doctests", cargo_build(Stage::Test, "test", &args))
}

/// One job for each Rust test. A process for each test gives it a time limit and its own log.
///
/// A test with `#[ignore = "needs ..."]` is external, and runs although it is ignored.
pub fn tests(binaries: &[TestBinary], left_out: &LeftOut, scope: Scope) -> Outcome<Vec<Job>> {
    let mut jobs = Vec::new();
    for binary in binaries {
        let with_needs = binary.tests_with_needs()?;
        for test in binary.list(&[])? {
            let stage = match binary.package() {
                SECURITY if test.starts_with("java::") => Stage::Java,
                OPERATOR => Stage::Operator,
                _ => Stage::Test,
            };
            let has_needs = stage == Stage::Java || with_needs.contains(&test);
            let part = if has_needs { Scope::External } else { binary.basic_part };
            if left_out.contains(&binary.name_of(&test)) || !scope.includes_test(part) {
                continue;
            }
            jobs.push(binary.job(stage, &test, |test| {
                if has_needs {
                    test.arg("--include-ignored");
                }
                if stage == Stage::Test && scope != Scope::Whole {
                    test.env("SEEDS", SHORT_ZAB_SEEDS);
                }
            }));
        }
    }
    if jobs.is_empty() { Err(Failure::from("the build contains no test")) } else { Ok(jobs) }
}

/// Finds the tests that the harness reports as ignored because they need something.
fn ignored_for_needs(output: &str) -> Vec<String> {
    let lines = output.lines().filter_map(|line| line.strip_prefix("test "));
    let tests = lines.filter_map(|line| line.split_once(" ... ignored, needs "));
    tests.map(|(test, _)| test.to_owned()).collect()
}

impl TestBinary {
    /// Reads one of Cargo's JSON messages, if it announces a test executable.
    fn from_message(line: &str) -> Option<TestBinary> {
        let message: serde_json::Value = serde_json::from_str(line).ok()?;
        if message["profile"]["test"] != true {
            return None;
        }
        let is_short = message["target"]["name"] == COMMAND_TESTS;
        Some(TestBinary {
            basic_part: if is_short { Scope::Short } else { Scope::More },
            directory: Path::new(message["manifest_path"].as_str()?).parent()?.to_owned(),
            executable: message["executable"].as_str()?.into(),
        })
    }

    /// The names of the tests that the harness lists with these options.
    fn list(&self, options: &[&str]) -> Outcome<Vec<String>> {
        let mut list = command(&self.executable, &["--list", "--format", "terse"]);
        let list = output(list.args(options))?;
        Ok(list.lines().filter_map(|line| line.strip_suffix(": test")).map(String::from).collect())
    }

    /// The names of the tests with `#[ignore = "needs ..."]`.
    fn tests_with_needs(&self) -> Outcome<Vec<String>> {
        let ignored = self.list(&["--ignored"])?;
        if ignored.is_empty() {
            return Ok(ignored);
        }
        // A list has no reasons. A run of only the ignored tests prints them, and runs nothing.
        let mut run = command(&self.executable, &["--format", "pretty", "--exact"]);
        Ok(ignored_for_needs(&output(run.args(ignored))?))
    }

    fn package(&self) -> &str {
        self.directory.file_name().and_then(|name| name.to_str()).unwrap_or_default()
    }

    /// The name of a test in the summary and in the lists of `.ci/`.
    fn name_of(&self, test: &str) -> String {
        format!("{} {test}", self.package())
    }

    fn job(&self, stage: Stage, test: &str, adjust: impl FnOnce(&mut Command)) -> Job {
        // With one thread, the harness would print the test's name and its output on one line.
        let args = ["--exact", test, "--nocapture", "--test-threads=2"];
        let mut command = command(&self.executable, &args);
        command.current_dir(&self.directory).env("CARGO_MANIFEST_DIR", &self.directory);
        adjust(&mut command);
        Job::rust_test(stage, self.name_of(test), command, TEST_LIMIT)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_test_that_is_ignored_for_a_need_is_external() {
        let output = "running 3 tests\ntest a::b ... ignored, needs promtool\n\
                      test c ... ignored, a measurement\ntest d ... ignored\n";
        assert_eq!(ignored_for_needs(output), ["a::b"]);
    }
}
