//! `cargo xtask test STAGE -k WORD`: the shortest way from an edit to the result of a few tests.

use super::job::{self, Job};
use super::lists::LeftOut;
use super::rust;
use super::stages::{Scope, Stage};
use super::suites::{CLICKHOUSE_TESTS, FOLDERS, KERBEROS_TESTS, Suites};
use crate::tools::{Failure, Outcome};
use crate::{image, install};

/// Runs the tests of the named stages that match `word`. A stage without such a test fails.
pub fn run(word: &str, suites: &Suites<'_>, workers: usize) -> Outcome {
    let (report, stages) = (suites.report, &suites.args.stages);
    let folders = |stage: Stage| {
        Vec::from_iter(FOLDERS.iter().filter(|(of, _)| *of == stage).map(|(_, folder)| *folder))
    };
    if let Some(stage) = stages.iter().find(|it| **it != Stage::Test && folders(**it).is_empty()) {
        return Err(Failure(format!("the stage {} runs only whole; leave out -k", stage.name())));
    }
    report.step(Stage::Install, "tools", install::run);
    let binaries = rust::build_incrementally(report);
    report.step(Stage::Image, "the images", || image::build_for_tests(&rust::server()));

    let rust_tests = report.step(Stage::Test, "find the tests", || {
        let mut tests = rust::tests(&binaries, &LeftOut::default(), Scope::Whole)?;
        tests.retain(|test| test.stage() == Stage::Test && test.name().contains(word));
        if tests.is_empty() { Err(Failure(format!("no test matches {word}"))) } else { Ok(tests) }
    });
    let mut jobs = rust_tests.unwrap_or_default();
    for stage in stages.iter().copied().filter(|stage| *stage != Stage::Test) {
        let mut pytest = suites.pytest(stage);
        pytest.args(folders(stage)).args(["-k", word]);
        pytest.args([KERBEROS_TESTS, CLICKHOUSE_TESTS].map(|file| format!("--ignore={file}")));
        jobs.push(Job::new(stage, format!("-k {word}"), pytest));
    }
    job::run_all(jobs, workers, report);
    Ok(())
}
