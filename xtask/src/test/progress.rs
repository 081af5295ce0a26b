//! Says during the long phases of a run how far they are, and how long they may still take.

use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::mpsc::{self, RecvTimeoutError};
use std::thread;
use std::time::{Duration, Instant};

use super::job::Job;
use super::report::Report;
use crate::tools::in_parallel;

const INTERVAL: Duration = Duration::from_secs(60);
/// Any other job takes about as long as this many Rust tests.
const RUST_TESTS_PER_JOB: usize = 40;

/// Runs `work`, and prints the result of `describe` every minute until it ends.
pub fn during<T>(
    report: &Report,
    describe: impl Fn() -> String + Send,
    work: impl FnOnce() -> T,
) -> T {
    thread::scope(|scope| {
        let (_running, end) = mpsc::channel::<()>();
        scope.spawn(move || {
            while end.recv_timeout(INTERVAL) == Err(RecvTimeoutError::Timeout) {
                report.show(&describe());
            }
        });
        work()
    })
}

/// Runs the jobs in their order, `workers` of them at a time, and estimates the remaining time.
pub fn run_all(mut jobs: Vec<Job>, workers: usize, report: &Report) {
    jobs.retain(|job| report.may_run(job.stage()));
    let weight = |job: &Job| if job.is_rust_test() { 1 } else { RUST_TESTS_PER_JOB };
    let (total, done, start) = (jobs.iter().map(weight).sum(), AtomicUsize::new(0), Instant::now());
    let run = |job: Job| {
        let weight = weight(&job);
        job.run(report);
        done.fetch_add(weight, Ordering::Relaxed);
    };
    let describe = || estimate(done.load(Ordering::Relaxed), total, start.elapsed());
    during(report, describe, || in_parallel(jobs, workers, run));
}

fn estimate(done: usize, total: usize, elapsed: Duration) -> String {
    match (elapsed.as_secs() as usize * (total - done)).checked_div(done) {
        None => "No test has finished yet.".to_owned(),
        Some(seconds) => format!(
            "The tests are {} % done. At this pace, they need about {} min more.",
            100 * done / total,
            seconds.div_ceil(60)
        ),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_estimate_continues_the_pace_so_far() {
        let elapsed = Duration::from_secs(120);
        assert_eq!(estimate(0, 0, elapsed), "No test has finished yet.");
        assert_eq!(
            estimate(50, 200, elapsed),
            "The tests are 25 % done. At this pace, they need about 6 min more."
        );
    }
}
