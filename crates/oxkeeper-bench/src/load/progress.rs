//! Reports the progress of a benchmark on standard error.

use std::io::IsTerminal;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use oxkeeper_cli_common::{Activity, OutputArgs, errln};

use super::thread::Control;

/// How much progress is reported.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Progress {
    /// Nothing, for a script that collects JSON results.
    Silent,
    /// The current step, as other commands report it.
    Steps,
    /// The current step, and the throughput of every second of the run.
    EverySecond,
}

impl Progress {
    /// Chooses the level. `is_requested` is the flag `--progress`.
    pub fn new(is_requested: bool, format: OutputArgs) -> Progress {
        if is_requested || std::io::stderr().is_terminal() {
            Progress::EverySecond
        } else if format.is_json() {
            Progress::Silent
        } else {
            Progress::Steps
        }
    }

    /// Reports a step until the result is dropped.
    pub fn activity(self, message: &str) -> Option<Activity> {
        (self != Progress::Silent).then(|| Activity::start(message))
    }

    /// Reports the warm-up and the measurement. The future never completes.
    pub async fn report_run(self, control: &Control) {
        if self != Progress::EverySecond {
            let _activity = self.activity("Running the benchmark");
            return std::future::pending().await;
        }
        let (mut before, mut at) = (control.done.load(Relaxed), control.clock.now());
        loop {
            tokio::time::sleep(Duration::from_secs(1)).await;
            let (done, now) = (control.done.load(Relaxed), control.clock.now());
            let from = control.from_ns.load(Relaxed);
            let phase = match now.checked_sub(from) {
                Some(measured) => format!("{:>4.0} s", measured as f64 / 1e9),
                None => "warm-up".to_owned(),
            };
            let rate = (done - before) as f64 / ((now - at) as f64 / 1e9);
            errln!(
                "{phase:>7} {rate:>9.0}/s  errors {}  connections {}",
                control.failed.load(Relaxed),
                control.connected.load(Relaxed)
            );
            (before, at) = (done, now);
        }
    }
}
