//! The results of all jobs, and the summary that decides whether the run passed.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use super::lists::AllowedSkips;
use super::stages::{Scope, Selection, Stage};
use crate::tools::{Failure, Outcome};

/// A test or stage that did not run.
pub struct Skip {
    pub test: String,
    pub reason: String,
}

/// The result of one job.
pub struct Record {
    pub stage: Stage,
    pub name: String,
    pub took: Duration,
    pub outcome: Outcome,
    pub skips: Vec<Skip>,
    /// The lines of a failed job's log that the summary repeats.
    pub causes: Vec<String>,
}

/// Collects results from all threads.
pub struct Report {
    pub selection: Selection,
    logs: PathBuf,
    start: Instant,
    records: Mutex<Vec<Record>>,
    /// Stages that this machine or checkout cannot run, with the reasons.
    skipped_stages: Mutex<BTreeMap<Stage, String>>,
}

impl Report {
    /// Jobs write their output to files in the directory `logs`, which must exist.
    pub fn new(selection: Selection, logs: PathBuf) -> Report {
        let (records, skipped_stages) = Default::default();
        Report { selection, logs, start: Instant::now(), records, skipped_stages }
    }

    pub fn logs(&self) -> &Path {
        &self.logs
    }

    /// Whether the stage is selected and not skipped, and no stage that it needs has failed.
    pub fn may_run(&self, stage: Stage) -> bool {
        self.selection.has(stage) && self.why_skipped(stage).is_none()
    }

    fn why_skipped(&self, stage: Stage) -> Option<String> {
        let blocks = |record: &&Record| record.outcome.is_err() && stage.needs(record.stage);
        let failed = lock(&self.records).iter().find(blocks).map(|record| record.stage.name());
        let blocked = failed.map(|name| format!("the stage {name} failed"));
        blocked.or_else(|| lock(&self.skipped_stages).get(&stage).cloned())
    }

    /// Marks a stage as one that cannot run.
    pub fn skip(&self, stage: Stage, reason: impl Into<String>) {
        lock(&self.skipped_stages).insert(stage, reason.into());
    }

    /// Runs a part of a stage in this process and records its result.
    pub fn step<T>(&self, stage: Stage, name: &str, f: impl FnOnce() -> Outcome<T>) -> Option<T> {
        if !self.may_run(stage) {
            return None;
        }
        let start = Instant::now();
        let (value, outcome) = match f() {
            Ok(value) => (Some(value), Ok(())),
            Err(failure) => (None, Err(failure)),
        };
        let (name, took) = (name.to_owned(), start.elapsed());
        let (skips, causes) = Default::default();
        self.add(Record { stage, name, took, outcome, skips, causes }, true);
        value
    }

    /// Records a result. With `show`, also prints it as a line of progress.
    pub fn add(&self, record: Record, show: bool) {
        if show {
            let result = match &record.outcome {
                Ok(()) => "passed".to_owned(),
                Err(failure) => format!("FAILED ({failure})"),
            };
            let (stage, took) = (record.stage.name(), record.took.as_secs_f64());
            self.show(&format!("{stage}: {}: {result} in {took:.1} s", record.name));
        }
        lock(&self.records).push(record);
    }

    /// Prints a line of progress, with the time since the start.
    pub fn show(&self, line: &str) {
        eprintln!("[{:>4} s] {line}", self.start.elapsed().as_secs());
    }

    /// Prints the stages, the skips and the failures. With `strict`, a skip that is not in
    /// `allowed` fails the run.
    pub fn summary(&self, allowed: &AllowedSkips, strict: bool) -> Outcome {
        let mut skips = self.print_stages();
        let mut records = lock(&self.records);
        skips.extend(records.iter_mut().flat_map(|record| record.skips.drain(..)));
        let mut unlisted = 0;
        for Skip { test, reason } in &skips {
            let listed = allowed.allows(test, reason);
            unlisted += usize::from(!listed);
            println!(
                "skipped ({}): {test}: {reason}",
                if listed { "allowed" } else { "NOT ALLOWED" }
            );
        }
        let mut failed = 0;
        for Record { stage, name, outcome, causes, .. } in records.iter() {
            if let Err(failure) = outcome {
                failed += 1;
                println!("FAILED: {}: {name}: {failure}", stage.name());
                for line in causes {
                    println!("    {line}");
                }
            }
        }
        records.sort_by_key(|record| Reverse(record.took));
        let line =
            |record: &Record| format!("{:>8.2} {}\n", record.took.as_secs_f64(), record.name);
        fs::write(self.logs.join("durations.txt"), records.iter().map(line).collect::<String>())?;
        match self.selection.scope {
            Scope::Short => println!(
                "This run tested the command from outside. `cargo xtask test --more` runs the \
                 tests of the libraries, the simulator and the other suites, and `--external` \
                 those that need root, Java or other programs."
            ),
            Scope::More | Scope::External => println!(
                "This was one of three parts of the first tier, which `.ci/run` runs in turn. \
                 `cargo xtask test --all` runs every test."
            ),
            Scope::Whole => {}
        }
        if failed > 0 {
            return Err(Failure(format!("{failed} of {} jobs failed", records.len())));
        }
        if strict && unlisted > 0 {
            return Err(Failure(format!("{unlisted} skips are not in .ci/allowed-skips.txt")));
        }
        Ok(())
    }

    /// Prints one line for each stage, and returns the stages that were skipped.
    fn print_stages(&self) -> Vec<Skip> {
        println!("\n{:<18} {:>6} {:>8}  result", "stage", "jobs", "seconds");
        let mut skips = Vec::new();
        let (mut passed, mut failed) = (0, 0);
        for &stage in self.selection.stages() {
            let reason = self.why_skipped(stage);
            let records = lock(&self.records);
            let own: Vec<&Record> = records.iter().filter(|record| record.stage == stage).collect();
            let result = if own.iter().any(|record| record.outcome.is_err()) {
                failed += 1;
                "FAILED"
            } else if reason.is_some() || own.is_empty() {
                let reason = reason.unwrap_or_else(|| "it ran no job".to_owned());
                skips.push(Skip { test: format!("stage {}", stage.name()), reason });
                "skipped"
            } else {
                passed += 1;
                "passed"
            };
            let took = own.iter().map(|record| record.took).sum::<Duration>().as_secs_f64();
            println!("{:<18} {:>6} {took:>8.1}  {result}", stage.name(), own.len());
        }
        let total = self.start.elapsed().as_secs_f64();
        println!("{:<18} {:>6} {total:>8.1}  wall time; jobs run in parallel", "total", "");
        println!("stages: {passed} passed, {failed} failed, {} skipped", skips.len());
        skips
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn report(stage: Stage) -> (Report, tempfile::TempDir) {
        let logs = tempfile::tempdir().unwrap();
        (Report::new(Selection::new(&[stage], Scope::Whole), logs.path().to_owned()), logs)
    }

    #[test]
    fn an_unlisted_skip_fails_only_a_strict_run() {
        let allowed = AllowedSkips::read().unwrap();
        let (report, _logs) = report(Stage::Pairs);
        report.skip(Stage::Pairs, "no release is tagged");
        assert!(report.summary(&allowed, true).is_ok());
        report.skip(Stage::Pairs, "some other reason");
        assert!(report.summary(&allowed, false).is_ok());
        assert!(report.summary(&allowed, true).is_err());
    }

    #[test]
    fn a_failed_stage_fails_the_run_and_stops_the_stages_that_need_it() {
        let (report, _logs) = report(Stage::Sim);
        assert!(report.may_run(Stage::Sim));
        assert_eq!(report.step::<()>(Stage::Build, "cargo", || Err("broken".into())), None);
        assert!(!report.may_run(Stage::Sim));
        assert!(report.summary(&AllowedSkips::read().unwrap(), false).is_err());
    }
}
