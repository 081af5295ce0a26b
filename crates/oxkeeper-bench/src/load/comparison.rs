//! Compares one of ClickHouse Keeper's operations with the standard requests that do the same.
//!
//! The standard requests are fully pipelined: all are sent before the first reply is awaited. Both
//! ways run by turns on the same connection, and every result is checked. They are measured with
//! raw frames, where the client costs least, and through the client library, as applications do it.

mod frames;
mod library;

use std::io;
use std::time::{Duration, Instant};

use oxkeeper_cli_common::{Failure, output};
use oxkeeper_client::keeper::Feature;
use serde::Serialize;
use tokio::time::timeout;

use self::frames::Frames;
use self::library::Library;
use super::dataset::Dataset;
use super::progress::Progress;
use super::{Plan, Workload, interrupt};

/// Minimum number of measured rounds, however short `--duration` is.
const MIN_ROUNDS: usize = 5;

/// The result of a run. This is also its JSON form.
#[derive(Debug, Serialize)]
pub struct Comparison {
    workload: &'static str,
    server: String,
    znodes: u64,
    size: usize,
    /// The number of times that each way was measured.
    rounds: usize,
    interrupted: bool,
    raw_frames: Medians,
    client_library: Medians,
}

/// The median times of both ways, with one kind of client.
#[derive(Debug, Serialize)]
struct Medians {
    standard_ms: f64,
    extension_ms: f64,
    /// The standard time divided by the extension's.
    ratio: f64,
}

/// The times of one round: the standard way and the extension with raw frames, then both with the
/// client library.
type Round = [Duration; 4];

impl Medians {
    /// Summarizes the times at `index` and `index + 1` of `rounds`, which must not be empty.
    fn of(rounds: &[Round], index: usize) -> Medians {
        let median_ms = |index: usize| {
            let mut times: Vec<_> = rounds.iter().map(|round| round[index]).collect();
            times.sort_unstable();
            (times[(times.len() - 1) / 2] + times[times.len() / 2]).as_secs_f64() * 1000.0 / 2.0
        };
        let (standard_ms, extension_ms) = (median_ms(index), median_ms(index + 1));
        Medians { standard_ms, extension_ms, ratio: standard_ms / extension_ms }
    }
}

impl Comparison {
    /// Returns the result as text for a terminal.
    pub fn table(&self) -> String {
        let Comparison { workload, server, znodes, size, rounds, .. } = self;
        let rows = [("raw frames", &self.raw_frames), ("client library", &self.client_library)];
        let rows = rows.map(|(client, Medians { standard_ms, extension_ms, ratio })| {
            let times = [standard_ms, extension_ms].map(|ms| format!("{ms:.3}"));
            [client.to_owned()].into_iter().chain(times).chain([format!("{ratio:.2}")]).collect()
        });
        let table = output::table(&["client", ">pipelined ms", ">extension ms", ">ratio"], rows);
        let interrupted = if self.interrupted { " (interrupted)" } else { "" };
        format!(
            "{workload}: {znodes} children of {size} bytes, medians of {rounds} rounds\
             {interrupted}, {server}\n\n{table}"
        )
    }
}

/// Measures the workload of `plan` at its first server. `dataset` must have created the znodes.
pub async fn run(
    plan: &Plan,
    dataset: &mut Dataset,
    progress: Progress,
) -> Result<Comparison, Failure> {
    let server = plan.servers[0].to_string();
    let failed = |error: io::Error| {
        Failure::new(format!("the {} workload failed at {server}: {error}", plan.workload.name()))
    };
    let _activity = progress.activity("Running the benchmark");
    let library = within(plan, Library::open(plan)).await.map_err(failed)?;
    let feature = if removes(plan) { Feature::RemoveRecursive } else { Feature::ListWithData };
    let mut rounds = Vec::new();
    let measure = async {
        if !within(plan, library.offers(feature)).await? {
            return Err(io::Error::other(
                "the server does not offer this extension of ClickHouse Keeper. Use Oxkeeper \
                 servers with oxkeeper.keeperExtensions=true, and no znode /keeper",
            ));
        }
        let mut frames = within(plan, Frames::open(plan)).await?;
        let measured = repeat(plan, dataset, &mut frames, &library, &mut rounds).await;
        frames.close().await;
        measured
    };
    let result = tokio::select! {
        result = measure => result.map(|()| false),
        () = interrupt() => Ok(true),
    };
    library.close().await;
    let interrupted = result.map_err(failed)?;
    if rounds.is_empty() {
        return Err(Failure::new("interrupted before a whole round was measured"));
    }
    Ok(Comparison {
        workload: plan.workload.name(),
        server,
        znodes: plan.znodes,
        size: plan.size,
        rounds: rounds.len(),
        interrupted,
        raw_frames: Medians::of(&rounds, 0),
        client_library: Medians::of(&rounds, 2),
    })
}

fn removes(plan: &Plan) -> bool {
    plan.workload == Workload::RemoveRecursive
}

/// Runs the rounds of the warm-up, and then appends the measured ones to `rounds`.
async fn repeat(
    plan: &Plan,
    dataset: &mut Dataset,
    frames: &mut Frames,
    library: &Library,
    rounds: &mut Vec<Round>,
) -> io::Result<()> {
    let (began, root) = (Instant::now(), plan.data_root());
    while rounds.len() < MIN_ROUNDS || began.elapsed() < plan.warmup + plan.duration {
        let is_measured = plan.warmup <= began.elapsed();
        let mut round = Round::default();
        for (index, time) in round.iter_mut().enumerate() {
            let (is_raw, is_extended) = (index < 2, index % 2 == 1);
            // The znodes may have been created through another server.
            within(plan, library.sync(&root)).await?;
            let mut check = Check::new(plan);
            let start = Instant::now();
            let step = async {
                match (removes(plan), is_raw) {
                    (false, true) => frames.read(&root, is_extended, &mut check).await,
                    (false, false) => library.read(&root, is_extended, &mut check).await,
                    (true, true) => frames.remove(&root, is_extended, plan.znodes).await,
                    (true, false) => library.remove(&root, is_extended, plan.znodes).await,
                }
            };
            within(plan, step).await.map_err(explain)?;
            *time = start.elapsed();
            if !removes(plan) {
                check.finish()?;
            } else if within(plan, library.exists(&root)).await? {
                return Err(io::Error::other(format!("{root} still exists after its removal")));
            } else {
                dataset.refill().await?;
            }
        }
        if is_measured {
            rounds.push(round);
        }
    }
    Ok(())
}

async fn within<T>(plan: &Plan, step: impl Future<Output = io::Result<T>>) -> io::Result<T> {
    let late = |_| io::Error::other(format!("a step exceeded --timeout of {:?}", plan.timeout));
    timeout(plan.timeout, step).await.map_err(late)?
}

/// Adds advice to the errors that a server returns for too large a subtree.
fn explain(error: io::Error) -> io::Error {
    use oxkeeper_client::Error::Refused;
    use oxkeeper_client::ErrorCode::{BadArguments, NotEmpty};
    io::Error::other(match error.get_ref().and_then(|inner| inner.downcast_ref()) {
        Some(Refused(NotEmpty)) => {
            "the subtree does not fit into one transaction (jute.maxbuffer), or has other znodes. \
             Use fewer --znodes, or a short, new --root"
        }
        Some(Refused(BadArguments)) => {
            "the list exceeds multiRead.maxResponseBytes. Use fewer --znodes or a smaller --size"
        }
        _ => return error,
    })
}

/// Checks that a read returns each of the numbered children once, with the right data.
struct Check {
    data: Vec<u8>,
    /// Whether each child has been returned, by its number.
    seen: Vec<bool>,
    /// The number of results that have a wrong name or wrong data, or are duplicates.
    wrong: usize,
}

impl Check {
    fn new(plan: &Plan) -> Check {
        Check { data: plan.data(), seen: vec![false; plan.znodes as usize], wrong: 0 }
    }

    fn child(&mut self, name: &str, data: Option<&[u8]>) {
        let number = name.strip_prefix('n').and_then(|digits| digits.parse::<usize>().ok());
        match number.and_then(|number| self.seen.get_mut(number)) {
            Some(seen) if !*seen && data.unwrap_or_default() == self.data => *seen = true,
            _ => self.wrong += 1,
        }
    }

    fn finish(&self) -> io::Result<()> {
        let (missing, wrong) = (self.seen.iter().filter(|seen| !**seen).count(), self.wrong);
        if missing + wrong == 0 {
            return Ok(());
        }
        Err(io::Error::other(format!(
            "a read returned {wrong} unexpected children and missed {missing}. Check that --root \
             has no znodes of another run"
        )))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_missing_duplicate_or_wrong_child_fails_the_check() {
        let passes = |children: &[(&str, &str)]| {
            let mut check = Check::new(&Plan { znodes: 2, size: 2, ..Plan::example() });
            children.iter().for_each(|(name, data)| check.child(name, Some(data.as_bytes())));
            check.finish().is_ok()
        };
        assert!(passes(&[("n001", "ab"), ("n000", "ab")]));
        assert!(!passes(&[("n001", "ab")]));
        assert!(!passes(&[("n001", "ab"), ("n001", "ab")]));
        assert!(!passes(&[("n001", "ab"), ("n000", "ax")]));
        assert!(!passes(&[("n001", "ab"), ("n000", "ab"), ("n002", "ab")]));
    }

    #[test]
    fn the_ratio_is_that_of_the_medians() {
        let rounds = [[9, 1, 0, 0], [8, 2, 0, 0], [500, 3, 0, 0]];
        let medians = Medians::of(&rounds.map(|round| round.map(Duration::from_secs)), 0);
        assert_eq!((medians.standard_ms, medians.extension_ms, medians.ratio), (9e3, 2e3, 4.5));
    }
}
