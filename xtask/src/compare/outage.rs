//! Times without service: after the leader is killed, and at a cold start.

use std::thread;
use std::time::{Duration, Instant};

use super::bench::Bench;
use super::servers::{Ensemble, Kind};
use super::table::{Goal, Measure, Samples};
use super::{Effort, load, probe};
use crate::tools::Outcome;

/// The name of the measure of a failover.
pub const FAILOVER: &str = "Longest pause in acknowledged writes after `kill -9` of the leader";
/// How long a load runs before its leader is killed.
const BEFORE_KILL: Duration = Duration::from_secs(2);
const COLD_START_LIMIT: Duration = Duration::from_secs(60);

/// Kills the leader -9 under a steady load; the gap is the load's longest time without an acknowledged write.
pub fn failover(kind: Kind, effort: &Effort, samples: &mut Samples) -> Outcome {
    let mut ensemble = Ensemble::new(kind, 3)?.start()?;
    let steady = Bench::new(&ensemble.connect(), "write").with("--connections", 16);
    load::warm(&steady, kind, effort)?;
    for _ in 0..effort.kills {
        let running = steady.clone().with("--duration", "8s").spawn()?;
        thread::sleep(BEFORE_KILL);
        let leader = ensemble.leader()?;
        ensemble.servers[leader].kill();
        let report = running.finish()?;
        samples.add(
            kind,
            Measure::new(FAILOVER, "ms", Goal::NeverAbove(120.0, 40.0)),
            report.longest_gap_ms,
        );
        ensemble.servers[leader].start()?;
        ensemble.wait_serving()?;
    }
    Ok(())
}

/// Three servers with empty directories, started at once.
pub fn cold_start(kind: Kind, samples: &mut Samples) -> Outcome {
    let mut ensemble = Ensemble::new(kind, 3)?;
    let ports: Vec<u16> = ensemble.servers.iter().map(|server| server.port).collect();
    let start = Instant::now();
    for server in &mut ensemble.servers {
        server.start()?;
    }
    let written = probe::first_write(&ports, COLD_START_LIMIT)?;
    let took_ms = (written - start).as_secs_f64() * 1000.0;
    let words = "Time from starting three servers to the first write";
    samples.add(kind, Measure::new(words, "ms", Goal::AtMost(800.0, 300.0)), took_ms);
    Ok(())
}
