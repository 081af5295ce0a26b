//! Jobs: child processes with a time limit, whose output goes to a log file.

use std::fs::{self, File};
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Command, ExitStatus};
use std::time::{Duration, Instant, SystemTime};
use std::{mem, thread};

use super::report::{Record, Report, Skip};
use super::stages::Stage;
use crate::install;
use crate::tools::{Failure, Outcome, command, in_parallel, shown};

/// Time limit of a job that sets no other. It only ends a job that hangs.
const DEFAULT_LIMIT: Duration = Duration::from_secs(30 * 60);
/// Time between the signal that asks a job to stop and the signal that kills it.
const GRACE: Duration = Duration::from_secs(10);
/// Number of lines that a failed job shows from the end of its log.
const SHOWN_LINES: usize = 250;
/// Maximum number of lines from the log of a failed job that the summary repeats.
const MAX_CAUSE_LINES: usize = 12;
/// The summary cuts each of these lines after this many characters.
const MAX_CAUSE_WIDTH: usize = 400;

/// A command that belongs to a stage.
pub struct Job {
    stage: Stage,
    name: String,
    command: Command,
    limit: Duration,
    /// The job is one Rust test: it passes without a line on the terminal.
    is_rust_test: bool,
}

impl Job {
    /// The command finds the installed tools on its `PATH`.
    pub fn new(stage: Stage, name: impl Into<String>, mut command: Command) -> Job {
        command.env("PATH", install::search_path());
        Job { stage, name: name.into(), command, limit: DEFAULT_LIMIT, is_rust_test: false }
    }

    /// One Rust test. It gets a process group, so that its servers end with it at the time limit.
    pub fn rust_test(stage: Stage, name: String, mut command: Command, limit: Duration) -> Job {
        command.process_group(0);
        Job { limit, is_rust_test: true, ..Job::new(stage, name, command) }
    }

    pub fn stage(&self) -> Stage {
        self.stage
    }

    pub fn name(&self) -> &str {
        &self.name
    }

    pub fn is_rust_test(&self) -> bool {
        self.is_rust_test
    }

    /// Replaces the default time limit.
    pub fn with_limit(self, limit: Duration) -> Job {
        Job { limit, ..self }
    }

    /// Lowers the job's priority, so that it uses only the CPU time that the tests leave.
    pub fn in_background(self) -> Job {
        let mut nice = command("nice", &["-n", "15"]);
        nice.arg(self.command.get_program()).args(self.command.get_args());
        nice.envs(self.command.get_envs().filter_map(|(name, value)| Some((name, value?))));
        if let Some(directory) = self.command.get_current_dir() {
            nice.current_dir(directory);
        }
        Job { command: nice, ..self }
    }

    /// Runs the job and records its result. Returns its output if it passed.
    pub fn run(mut self, report: &Report) -> Option<String> {
        if !report.may_run(self.stage) {
            return None;
        }
        let log = self.log_path(report.logs());
        let start = Instant::now();
        let mut outcome = self.wait(&log);
        let output = String::from_utf8_lossy(&fs::read(&log).unwrap_or_default()).into_owned();
        if self.is_rust_test && outcome.is_ok() && !output.contains("running 1 test\n") {
            outcome = Err(Failure::from("the test binary has no test of this name"));
        }
        let passed = outcome.is_ok();
        if !passed {
            let lines: Vec<&str> = output.lines().collect();
            let end = lines[lines.len().saturating_sub(SHOWN_LINES)..].join("\n");
            let log = keep(&log).unwrap_or(log);
            eprintln!("\n--- $ {}\n{end}\n--- whole log: {}", shown(&self.command), log.display());
        }
        let record = Record {
            stage: self.stage,
            skips: skips(&self.name, &output),
            causes: if passed { Vec::new() } else { causes(&output) },
            name: self.name,
            took: start.elapsed(),
            outcome,
        };
        report.add(record, !(self.is_rust_test && passed));
        passed.then_some(output)
    }

    fn log_path(&self, directory: &Path) -> PathBuf {
        let name = self.name.replace(|c: char| !c.is_ascii_alphanumeric() && c != '_', "-");
        directory.join(format!("{}-{name:.200}.log", self.stage.name()))
    }

    fn wait(&mut self, log: &Path) -> Outcome {
        let file = File::create(log)?;
        let spawned = self.command.stdout(file.try_clone()?).stderr(file).spawn();
        let mut child = spawned.map_err(|error| format!("cannot start: {error}"))?;
        let target = format!("{}{}", if self.is_rust_test { "-" } else { "" }, child.id());
        let mut wait_for = |limit: Duration| -> Outcome<Option<ExitStatus>> {
            let start = Instant::now();
            loop {
                let status = child.try_wait()?;
                if status.is_some() || limit < start.elapsed() {
                    return Ok(status);
                }
                // Most Rust tests end within milliseconds, so the first pauses are short.
                let pause = start.elapsed() / 10 + Duration::from_millis(1);
                thread::sleep(pause.min(Duration::from_millis(100)));
            }
        };
        if let Some(status) = wait_for(self.limit)? {
            return if status.success() { Ok(()) } else { Err(Failure(status.to_string())) };
        }
        // On SIGINT, pytest still stops the servers of its fixtures.
        let signals: &[&str] = if self.is_rust_test { &["KILL"] } else { &["INT", "KILL"] };
        for signal in signals {
            command("sh", &["-c", &format!("kill -s {signal} -- {target}")]).status()?;
            if wait_for(GRACE)?.is_some() {
                break;
            }
        }
        Err(Failure(format!("stopped at its time limit of {} s", self.limit.as_secs())))
    }
}

/// Runs the jobs in their order, `workers` of them at a time.
pub fn run_all(jobs: Vec<Job>, workers: usize, report: &Report) {
    in_parallel(jobs, workers, |job| _ = job.run(report));
}

/// Copies the log of a failed job to where no later run overwrites it, and returns the copy's path.
fn keep(log: &Path) -> Option<PathBuf> {
    let directory = log.with_file_name("failed");
    let now = SystemTime::UNIX_EPOCH.elapsed().ok()?.as_secs();
    let copy = directory.join(format!("{now}-{}", log.file_name()?.display()));
    fs::create_dir_all(directory).and_then(|()| fs::copy(log, &copy)).ok()?;
    Some(copy)
}

/// Finds the lines that say why a job has failed: a panic with its message, and pytest's summary.
fn causes(output: &str) -> Vec<String> {
    const STARTS: [&str; 3] = ["FAILED ", "ERROR ", "The files of this run are kept"];
    let mut follows_panic = false;
    let is_cause = |line: &&str| {
        let is_panic = line.starts_with("thread '") && line.contains(" panicked at ");
        mem::replace(&mut follows_panic, is_panic)
            || is_panic
            || STARTS.iter().any(|start| line.starts_with(start))
    };
    let lines = output.lines().filter(is_cause).take(MAX_CAUSE_LINES);
    lines.map(|line| line.chars().take(MAX_CAUSE_WIDTH).collect()).collect()
}

/// Finds the skipped tests in the output of a job.
///
/// Rust's test harness prints `test NAME ... ignored, REASON`. A Rust test that cannot run prints
/// `skipped: REASON`. The pytest plugin prints `skipped test: ID<tab>REASON`.
fn skips(job: &str, output: &str) -> Vec<Skip> {
    let skip = |line: &str| {
        let (test, reason) = if let Some(rest) = line.strip_prefix("skipped test: ") {
            let (id, reason) = rest.split_once('\t')?;
            (id.to_owned(), reason)
        } else if let Some(reason) = line.strip_prefix("skipped: ") {
            (job.to_owned(), reason)
        } else {
            let (name, rest) = line.strip_prefix("test ")?.split_once(" ... ignored")?;
            let test = if job.ends_with(name) { job.to_owned() } else { name.to_owned() };
            (test, rest.strip_prefix(", ").unwrap_or("ignored without a reason"))
        };
        Some(Skip { test, reason: reason.to_owned() })
    };
    output.lines().filter_map(skip).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_form_of_a_skip_is_found() {
        let output = "test a::b ... ignored, measures\ntest src/lib.rs - (line 3) ... ignored\n\
                      skipped: no IPv6\nskipped test: x.py::y[1]\tneeds root\ntest c ... ok\n";
        let found = skips("crate a::b", output);
        let found: Vec<_> = found.iter().map(|skip| (&*skip.test, &*skip.reason)).collect();
        let expected = [
            ("crate a::b", "measures"),
            ("src/lib.rs - (line 3)", "ignored without a reason"),
            ("crate a::b", "no IPv6"),
            ("x.py::y[1]", "needs root"),
        ];
        assert_eq!(found, expected);
    }

    #[test]
    fn the_causes_of_a_failure_are_panics_and_the_summary_of_pytest() {
        let output = "running 1 test\nthread 'a' (7) panicked at a.rs:1:2:\nno leader\nnote: x\n\
                      E   assert 1 == 2\nFAILED x.py::y - assert 1 == 2\n1 failed\n";
        let expected =
            ["thread 'a' (7) panicked at a.rs:1:2:", "no leader", "FAILED x.py::y - assert 1 == 2"];
        assert_eq!(causes(output), expected);
    }

    #[test]
    fn the_log_of_a_failure_outlives_the_next_run() {
        let directory = tempfile::tempdir().unwrap();
        let log = directory.path().join("job.log");
        fs::write(&log, "first").unwrap();
        let kept = keep(&log).unwrap();
        fs::write(&log, "second").unwrap();
        assert_eq!(fs::read_to_string(kept).unwrap(), "first");
    }

    #[test]
    fn a_job_is_stopped_at_its_time_limit() {
        let sleep = command("sleep", &["100"]);
        let mut job = Job::rust_test(Stage::Test, "sleep".into(), sleep, Duration::from_millis(50));
        let failure = job.wait(Path::new("/dev/null")).unwrap_err();
        assert!(failure.0.contains("time limit"), "{failure}");
    }
}
