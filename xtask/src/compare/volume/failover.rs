//! The pause in writes on slow volumes when the leader is killed.

use std::thread;
use std::time::{Duration, Instant};

use super::Ensembles;
use crate::compare::Effort;
use crate::compare::servers::Ensemble;
use crate::compare::table::{Goal, Measure, Samples};
use crate::tools::{Failure, Outcome};

/// The name of the measure.
pub const FAILOVER: &str =
    "Longest pause in acknowledged writes on slow volumes after `kill -9` of the leader";
/// How long the load runs before the kill, and after the election.
const STEADY: Duration = Duration::from_secs(1);
const ELECTION_LIMIT: Duration = Duration::from_secs(60);
/// More frequent questions would take processor time from the election.
const POLL_INTERVAL: Duration = Duration::from_millis(200);
/// Maximum number of kills in a round. The restart of a JVM takes seconds.
const MAX_KILLS: usize = 2;

pub fn measure(ensembles: &mut Ensembles, effort: &Effort, samples: &mut Samples) -> Outcome {
    for _ in 0..effort.rounds * effort.kills.min(MAX_KILLS) {
        ensembles.in_turns(|kind, ensemble| {
            let measure = Measure::new(FAILOVER, "ms", Goal::Share(1.0, 0.1));
            samples.add(kind, measure, pause_ms(ensemble)?);
            Ok(())
        })?;
    }
    Ok(())
}

/// Kills the leader under 16 writers, starts it again, and returns the longest gap in their writes.
fn pause_ms(ensemble: &mut Ensemble) -> Outcome<f64> {
    let leader = ensemble.leader()?;
    let writers = ensemble.bench(&ensemble.connect(), "write").with("--connections", 16);
    let limit = format!("{}s", (ELECTION_LIMIT + 2 * STEADY).as_secs());
    let running = writers.with("--znodes", 8).with("--duration", limit).spawn()?;
    thread::sleep(STEADY);
    ensemble.servers[leader].kill();
    let elected = wait_for_election(ensemble);
    thread::sleep(STEADY);
    let report = running.interrupt();
    elected?;
    ensemble.servers[leader].start()?;
    ensemble.wait_serving()?;
    Ok(report?.longest_gap_ms)
}

fn wait_for_election(ensemble: &Ensemble) -> Outcome {
    let deadline = Instant::now() + ELECTION_LIMIT;
    while Instant::now() < deadline {
        thread::sleep(POLL_INTERVAL);
        if ensemble.leader().is_ok() {
            return Ok(());
        }
    }
    Err(Failure(format!("no leader was elected within {ELECTION_LIMIT:?}")))
}
