//! The rows that are measured on slow volumes, with delayed links between the members.
//!
//! Rows share one ensemble of each kind where they can, because warming up the JVMs takes long.

mod failover;
mod loads;
mod neighbours;
mod pipelines;

use std::time::Duration;

pub use self::failover::FAILOVER;
pub use self::loads::{MANY_WRITERS, MULTI_READS, ONE_WRITER};
use self::pipelines::Pipelines;
use super::servers::{Ensemble, Kind};
use super::table::Samples;
use super::testbed::{self, Volume, VolumeArgs};
use super::{Effort, Row};
use crate::tools::{Failure, Outcome};

/// The start of each run, which is not measured.
const WARM_UP: Duration = Duration::from_millis(400);
/// The measured time of each run. Shorter runs of an import vary too much.
const MEASURED: Duration = Duration::from_secs(5);

/// An ensemble of each kind, which is started when a row needs it.
pub struct Ensembles {
    kinds: Vec<Kind>,
    volumes: VolumeArgs,
    running: Vec<(Kind, Ensemble)>,
}

impl Ensembles {
    pub fn new(kinds: &[Kind], volumes: &VolumeArgs) -> Ensembles {
        Ensembles { kinds: kinds.to_vec(), volumes: volumes.clone(), running: Vec::new() }
    }

    /// Measures one of the rows on slow volumes, in all rounds.
    pub fn measure(&mut self, row: Row, effort: &Effort, samples: &mut Samples) -> Outcome {
        if effort.certificates.is_some() {
            return Err(Failure::from("the rows on slow volumes are not measured with TLS"));
        }
        let outcome = self.start_and_measure(row, effort, samples);
        // A failover leaves JVMs that are no longer warm.
        if outcome.is_err() || row == Row::VolumeFailover {
            self.stop();
        }
        outcome
    }

    /// Ends the servers, and removes their volumes.
    pub fn stop(&mut self) {
        self.running.clear();
    }

    fn start_and_measure(&mut self, row: Row, effort: &Effort, samples: &mut Samples) -> Outcome {
        if row == Row::VolumeFailover {
            // Apache ZooKeeper reads its newest log before an election. The large logs of other
            // rows would lengthen its pause.
            self.stop();
            self.start(|ensemble| warm_up_writes(ensemble, effort.warming_runs))?;
            return failover::measure(self, effort, samples);
        }
        if self.running.is_empty() {
            self.start(|ensemble| warm_up(ensemble, effort))?;
        }
        match row {
            Row::Volume => loads::measure(self, effort, samples),
            Row::Neighbours => neighbours::measure(self, effort, samples),
            _ => unreachable!("{row:?} is not measured on slow volumes"),
        }
    }

    /// Starts the ensembles, and warms up the JVMs before the volumes become slow.
    fn start(&mut self, warm_up: impl Fn(&Ensemble) -> Outcome) -> Outcome {
        testbed::build()?;
        let volumes = self.volumes.clone();
        for &kind in &self.kinds {
            let ensemble = if volumes.local_disk {
                Ensemble::new(kind, 3)?.start()?
            } else {
                Ensemble::on_volumes(kind, &volumes)?.start()?
            };
            pipelines::create_znodes(&ensemble)?;
            if kind == Kind::Apache {
                println!("  warming up the JVMs");
                warm_up(&ensemble)?;
            }
            self.running.push((kind, ensemble));
        }
        self.for_each_volume(|volume| volume.slow_down(&volumes))
    }

    /// Runs one round for each kind. The order changes, so that the work that a run leaves behind
    /// does not always hit the same kind.
    fn in_turns(&mut self, mut run: impl FnMut(Kind, &mut Ensemble) -> Outcome) -> Outcome {
        self.running.reverse();
        self.running.iter_mut().try_for_each(|(kind, ensemble)| run(*kind, ensemble))
    }

    fn for_each_volume(&mut self, action: impl Fn(&mut Volume) -> Outcome) -> Outcome {
        let servers = self.running.iter_mut().flat_map(|(_, ensemble)| &mut ensemble.servers);
        servers.filter_map(|server| server.volume.as_mut()).try_for_each(action)
    }
}

/// Lets a JVM compile the code of writes, and then that of all other requests of the loads.
fn warm_up(ensemble: &Ensemble, effort: &Effort) -> Outcome {
    warm_up_writes(ensemble, 3 * effort.warming_runs)?;
    (0..effort.warming_runs * 2 / 3).try_for_each(|_| Pipelines::mixed().run(ensemble).map(drop))
}

fn warm_up_writes(ensemble: &Ensemble, seconds: usize) -> Outcome {
    let writes = ensemble.bench(&ensemble.connect(), "write").with("--znodes", 8);
    let writes = writes.with("--connections", 64).with("--outstanding", 8);
    writes.with("--duration", format!("{seconds}s")).run().map(drop)
}

/// The client ports, with that of the leader last. A single client therefore uses a follower.
fn followers_first(ensemble: &Ensemble) -> Outcome<Vec<u16>> {
    let mut ports: Vec<_> = ensemble.servers.iter().map(|server| server.port).collect();
    ports.rotate_left(ensemble.leader()? + 1);
    Ok(ports)
}
