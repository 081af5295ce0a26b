//! Runs `oxkeeper bench` and reads its result.

use std::collections::BTreeMap;
use std::process::{Child, Command, Stdio};
use std::thread;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use serde::Deserialize;

use crate::tools::{Failure, Outcome, output, oxkeeper, shown};

/// What a run reports; the other fields are not used here.
#[derive(Debug, Deserialize)]
pub struct Report {
    /// When the measured time began, in ms since 1970.
    began_ms: f64,
    duration_s: f64,
    /// Operations that succeeded, per second.
    pub throughput: f64,
    latency: BTreeMap<String, Latency>,
    errors: BTreeMap<String, u64>,
    /// Longest time without an acknowledgement.
    pub longest_gap_ms: f64,
}

/// Latencies of one kind of operation.
#[derive(Clone, Copy, Debug, Deserialize)]
pub struct Latency {
    count: u64,
    /// Half are faster.
    pub p50_us: f64,
    /// 99 % are faster.
    pub p99_us: f64,
    /// 99.9 % are faster.
    pub p999_us: f64,
    /// The slowest.
    pub max_us: f64,
}

impl Report {
    /// Latencies of the operation that the load consists of.
    pub fn latency(&self) -> Outcome<Latency> {
        let most = self.latency.values().max_by_key(|latency| latency.count);
        most.copied().ok_or_else(|| Failure::from("the bench reports no operation"))
    }

    /// Latencies of one kind of operation.
    pub fn latency_of(&self, kind: &str) -> Outcome<Latency> {
        self.latency
            .get(kind)
            .copied()
            .ok_or_else(|| Failure(format!("the bench reports no {kind}")))
    }
}

/// A load to run.
#[derive(Clone, Debug)]
pub struct Bench {
    words: Vec<String>,
    warm_up: Duration,
}

impl Bench {
    /// A load on these servers, on znodes of 100 bytes if nothing else is said; "mix" and a name is one of the mixes.
    pub fn new(connect: &str, workload: &str) -> Bench {
        Bench::of(workload).with("--connect", connect)
    }

    /// The same on what answers at once and does nothing.
    pub fn bare(workload: &str) -> Bench {
        Bench::of(workload).flag("--bare")
    }

    fn of(workload: &str) -> Bench {
        let (option, name) =
            workload.strip_prefix("mix ").map_or(("--workload", workload), |mix| ("--mix", mix));
        Bench {
            words: ["bench", "--json", option, name].map(str::to_owned).into(),
            warm_up: Duration::ZERO,
        }
    }

    /// Adds an option with its value.
    #[must_use]
    pub fn with(mut self, option: &str, value: impl ToString) -> Bench {
        self.words.extend([option.to_owned(), value.to_string()]);
        self
    }

    /// Adds an option without value.
    #[must_use]
    pub fn flag(mut self, option: &str) -> Bench {
        self.words.push(option.to_owned());
        self
    }

    /// The first seconds are not measured.
    #[must_use]
    pub fn after(self, warmup_s: u64) -> Bench {
        self.after_time(Duration::from_secs(warmup_s))
    }

    /// This time at the start is not measured.
    #[must_use]
    pub fn after_time(self, warm_up: Duration) -> Bench {
        Bench { warm_up, ..self }
    }

    fn command(&self) -> Command {
        let mut command = Command::new(oxkeeper());
        command.args(&self.words).args(["--warmup", &format!("{}ms", self.warm_up.as_millis())]);
        command
    }

    /// Starts it in the background.
    pub fn spawn(&self) -> Outcome<Running> {
        let mut command = self.command();
        command.stdin(Stdio::null()).stdout(Stdio::piped());
        let shown = shown(&command);
        let child = command.spawn().map_err(|error| format!("cannot run `{shown}`: {error}"))?;
        Ok(Running { child, shown })
    }

    /// Runs one that only makes its znodes, and removes them unless they are to be kept.
    pub fn without_load(self) -> Outcome {
        output(&mut self.with("--duration", "0s").command()).map(drop)
    }

    /// Runs it, and reads a gauge meanwhile. Returns the readings of the measured time, each behind its time in seconds.
    pub fn run_reading(
        &self,
        gauge: impl Fn() -> Outcome<f64>,
    ) -> Outcome<(Report, Vec<(f64, f64)>)> {
        let (mut running, mut readings) = (self.spawn()?, Vec::new());
        while running.child.try_wait()?.is_none() {
            let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
            readings.push((now.as_secs_f64(), gauge()?));
            thread::sleep(Duration::from_millis(100));
        }
        let report = running.finish()?;
        readings
            .retain(|(at, _)| (0.0..report.duration_s).contains(&(at - report.began_ms / 1000.0)));
        Ok((report, readings))
    }

    /// Runs it to its end.
    pub fn run(&self) -> Outcome<Report> {
        self.spawn()?.finish()
    }
}

/// A load under way.
pub struct Running {
    child: Child,
    shown: String,
}

impl Running {
    /// Ends it now, as Ctrl-C does, and reads its report.
    pub fn interrupt(self) -> Outcome<Report> {
        Command::new("kill").args(["-INT", &self.child.id().to_string()]).status()?;
        self.finish()
    }

    /// Waits for its end and reads its report.
    pub fn finish(self) -> Outcome<Report> {
        let output = self.child.wait_with_output()?;
        if !output.status.success() {
            return Err(Failure(format!("`{}`: {}", self.shown, output.status)));
        }
        let text = String::from_utf8_lossy(&output.stdout);
        let line = text.lines().rev().find(|line| line.starts_with('{')).unwrap_or_default();
        let report: Report = serde_json::from_str(line)
            .map_err(|error| Failure(format!("`{}` printed {line:?}: {error}", self.shown)))?;
        if !report.errors.is_empty() {
            println!("  requests have failed: {:?}", report.errors);
        }
        Ok(report)
    }
}
