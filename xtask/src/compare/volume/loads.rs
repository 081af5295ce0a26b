//! The throughput on slow volumes.

use super::pipelines::{Pipelines, Quiet};
use super::{Ensembles, MEASURED, WARM_UP, followers_first};
use crate::compare::Effort;
use crate::compare::servers::Ensemble;
use crate::compare::table::{Goal, Measure, Samples};
use crate::tools::Outcome;

/// The size of a write of the import, in bytes.
const IMPORT_SIZE: usize = 10_000;

/// The names of the loads that the README shows.
pub const ONE_WRITER: &str = "1 writer";
pub const MANY_WRITERS: &str = "256 writers";
pub const MULTI_READS: &str = "One session that mixes writes and multiReads";

#[derive(Clone, Copy)]
enum Load {
    /// Clients that wait for each reply.
    Writers {
        count: usize,
        size: usize,
    },
    MultiReads,
    Mixed,
    Import,
    ImportBesideHealthCheck,
}

/// Each load with its line in the table, and its goal.
const LOADS: [(&str, Load, Goal); 8] = [
    (ONE_WRITER, Load::Writers { count: 1, size: 100 }, Goal::TimesMore(0.95, 1.0)),
    ("16 writers", Load::Writers { count: 16, size: 100 }, Goal::TimesMore(1.5, 2.0)),
    (MANY_WRITERS, Load::Writers { count: 256, size: 100 }, Goal::TimesMore(2.0, 4.0)),
    ("32 writers of 4 KiB", Load::Writers { count: 32, size: 4096 }, Goal::TimesMore(2.0, 3.0)),
    (MULTI_READS, Load::MultiReads, Goal::TimesMore(2.0, 3.0)),
    ("Four sessions with deep, mixed pipelines", Load::Mixed, Goal::TimesMore(2.0, 3.0)),
    ("An import alone", Load::Import, Goal::None),
    ("An import beside a health check", Load::ImportBesideHealthCheck, Goal::TimesMore(2.0, 3.0)),
];

/// Measures each load in all its rounds.
pub fn measure(ensembles: &mut Ensembles, effort: &Effort, samples: &mut Samples) -> Outcome {
    for (words, load, goal) in LOADS {
        for _ in 0..effort.rounds {
            ensembles.in_turns(|kind, ensemble| {
                samples.add(kind, Measure::new(words, "/s", goal), load.run(ensemble)?);
                Ok(())
            })?;
            // An import writes hundreds of megabytes a second, and the volumes are in memory.
            if matches!(load, Load::Import | Load::ImportBesideHealthCheck) {
                ensembles.for_each_volume(|volume| volume.reclaim())?;
            }
        }
    }
    Ok(())
}

impl Load {
    /// Returns the requests per second.
    fn run(self, ensemble: &Ensemble) -> Outcome<f64> {
        match self {
            Load::Writers { count, size } => writers(ensemble, count, size),
            Load::MultiReads => Pipelines::with_multi_reads().run(ensemble),
            Load::Mixed => Pipelines::mixed().run(ensemble),
            Load::Import => Pipelines::writes(IMPORT_SIZE).run(ensemble),
            Load::ImportBesideHealthCheck => {
                Ok(Pipelines::writes(IMPORT_SIZE).run_beside(&Quiet::health_check(), ensemble)?.0)
            }
        }
    }
}

fn writers(ensemble: &Ensemble, count: usize, size: usize) -> Outcome<f64> {
    let ports = followers_first(ensemble)?;
    let addresses: Vec<_> =
        ports.iter().take(count).map(|port| format!("127.0.0.1:{port}")).collect();
    let bench = ensemble.bench(&addresses.join(","), "write").with("--connections", count);
    let bench = bench.with("--size", size).with("--znodes", 8).after_time(WARM_UP);
    Ok(bench.with("--duration", format!("{}ms", MEASURED.as_millis())).run()?.throughput)
}
