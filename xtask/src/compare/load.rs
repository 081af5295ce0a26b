//! What a load consists of, what it should reach, and how it is measured.

use std::fs::{self, File};
use std::os::unix::fs::FileExt;
use std::time::Instant;

use super::bench::{Bench, Report};
use super::servers::{Ensemble, Kind};
use super::table::{Goal, Measure, Samples, cell, median, number};
use super::{Effort, Row};
use crate::tools::{Failure, Outcome, target_dir};

/// A warming run that brings less than this is no gain.
const GAIN: f64 = 1.03;
const WARMING_SECONDS: u64 = 3;
/// Of a run that finds the limit.
const LIMIT_TIME: &str = "2s";

/// The names of the loads that the summary shows.
pub const WRITES: &str = "Write 100 B";
pub const READS: &str = "Read 100 B";
pub const LOCKS: &str = "Lock recipe (create, list, delete)";

/// A load on fresh servers.
pub struct Load {
    /// The row that it belongs to.
    pub row: Row,
    /// Its line in the table.
    pub words: &'static str,
    /// Is it measured when two builds are compared?
    pub guarded: bool,
    servers: usize,
    workload: &'static str,
    /// Clients.
    pub connections: usize,
    outstanding: usize,
    size: usize,
    persistent: bool,
    /// Of throughput, latency (p99.9) and processor time per operation.
    goals: [Goal; 3],
}

/// What most loads have in common: an ensemble, pipelines of eight, 100 bytes.
const PIPELINES: Load = Load {
    row: Row::Load,
    words: "",
    guarded: false,
    servers: 3,
    workload: "write",
    connections: 64,
    outstanding: 8,
    size: 100,
    persistent: false,
    goals: [Goal::None, Goal::Share(1.0 / 3.0, 0.2), Goal::None],
};
/// Many clients that wait for each answer.
const CLIENTS: Load = Load { row: Row::Clients, outstanding: 1, ..PIPELINES };

/// A mix of requests, see `oxkeeper bench --mix`.
const fn mix(words: &'static str, workload: &'static str, connections: usize) -> Load {
    let goals = [Goal::None; 3];
    Load { row: Row::Mixes, words, workload, connections, goals, ..CLIENTS }
}

/// All loads.
pub const LOADS: &[Load] = &[
    Load {
        words: WRITES,
        guarded: true,
        goals: [Goal::TimesMore(5.5, 8.0), Goal::Share(1.0 / 3.0, 0.2), Goal::AtMost(8.0, 5.0)],
        ..PIPELINES
    },
    Load {
        words: "Write 1 KiB",
        size: 1024,
        goals: [Goal::TimesMore(4.5, 6.0), Goal::Share(1.0 / 3.0, 0.2), Goal::None],
        ..PIPELINES
    },
    Load {
        words: "Create 100 B",
        workload: "create",
        goals: [Goal::TimesMore(5.0, 7.0), Goal::Share(1.0 / 3.0, 0.2), Goal::None],
        ..PIPELINES
    },
    Load {
        words: "90 % reads and 10 % writes, 1 KiB",
        workload: "mixed",
        size: 1024,
        goals: [Goal::TimesMore(6.5, 8.0), Goal::Share(1.0 / 3.0, 0.2), Goal::None],
        ..PIPELINES
    },
    Load {
        words: READS,
        guarded: true,
        workload: "read",
        goals: [Goal::TimesMore(7.0, 10.0), Goal::None, Goal::Share(0.25, 0.125)],
        ..PIPELINES
    },
    Load {
        words: "Create and delete",
        guarded: true,
        workload: "create-delete",
        goals: [Goal::TimesMore(4.0, 6.0), Goal::Share(1.0 / 3.0, 0.2), Goal::AtMost(20.0, 12.0)],
        ..CLIENTS
    },
    Load {
        words: LOCKS,
        workload: "lock",
        goals: [Goal::TimesMore(4.0, 6.0), Goal::Share(1.0 / 3.0, 0.2), Goal::None],
        ..CLIENTS
    },
    Load {
        words: "Open and close a session",
        guarded: true,
        workload: "session",
        goals: [Goal::TimesMore(4.0, 6.0), Goal::Share(1.0 / 3.0, 0.2), Goal::AtMost(80.0, 50.0)],
        ..CLIENTS
    },
    Load {
        words: "Notify 1,000 one-time watchers",
        workload: "watch",
        connections: 1000,
        goals: [Goal::TimesMore(2.5, 4.0), Goal::None, Goal::AtMost(10.0, 10.0)],
        ..CLIENTS
    },
    Load {
        words: "Notify 1,000 persistent watchers",
        workload: "watch",
        persistent: true,
        connections: 1000,
        goals: [Goal::OfLimit(0.9, 0.97), Goal::None, Goal::None],
        ..CLIENTS
    },
    Load {
        words: "Write 100 B, standalone server",
        servers: 1,
        goals: [Goal::TimesMore(2.5, 4.0), Goal::Share(1.0 / 3.0, 0.2), Goal::None],
        ..CLIENTS
    },
    mix("read: 90 % getData, 10 % getChildren", "mix read", 32),
    mix("hot: getData of one znode", "mix hot", 32),
    mix("list: 75 % getChildren, 25 % getData", "mix list", 32),
    mix("write: 60 % create or delete, 40 % setData", "mix write", 32),
    mix("churn: 80 % create or delete, 20 % setData", "mix churn", 32),
    mix("production", "mix production", 32),
    mix("production, 640 clients", "mix production", 640),
    mix("multi: half are multis of 5 to 15 operations", "mix multi", 32),
    mix("large-multi: multis of 10 to 30 operations", "mix large-multi", 32),
    mix("large-data: production with 1 to 4 KiB", "mix large-data", 32),
];

impl Load {
    /// Enters a run: operations a second, p99.9 in us, the servers' processor time for one in us.
    pub fn enter(&self, kind: Kind, figures: (f64, f64, Option<f64>), samples: &mut Samples) {
        let (words, [rate, tail, cost]) = (self.words, self.goals);
        let (throughput, p999_us, cpu_us) = figures;
        samples.add(kind, Measure::new(words, "/s", rate), throughput);
        // What sets the limit does not say when it has sent a notification.
        if kind != Kind::Bare || self.workload != "watch" {
            samples.add(kind, Measure::new(tail_of(words), "ms", tail), p999_us / 1000.0);
        }
        if let Some(cpu_us) = cpu_us {
            samples.add(kind, Measure::new(cpu_of(words), "us", cost), cpu_us);
        }
    }

    /// Which mix it is; empty if none.
    pub fn mix(&self) -> &'static str {
        self.workload.strip_prefix("mix ").unwrap_or_default()
    }

    /// The load on these servers, all of them.
    pub fn bench(&self, ensemble: &Ensemble) -> Bench {
        self.load(ensemble.bench(&ensemble.connect(), self.workload))
    }

    fn load(&self, bench: Bench) -> Bench {
        let bench = bench.with("--connections", self.connections);
        let bench = bench.with("--outstanding", self.outstanding);
        let bench = if self.persistent { bench.flag("--persistent") } else { bench };
        // A mix has its own sizes.
        if self.row == Row::Mixes { bench } else { bench.with("--size", self.size) }
    }
}

/// The name of a load's p99.9 latency.
fn tail_of(load: &str) -> String {
    format!("{load}: p99.9")
}

fn cpu_of(load: &str) -> String {
    format!("{load}: CPU")
}

/// The table for the manual: a line for each load and kind of server.
pub fn table(samples: &Samples, kinds: &[Kind]) -> String {
    let mut text = String::from(
        "| workload | server | operations per second | p99.9 latency | CPU per operation |\n\
         |---|---|--:|--:|--:|\n",
    );
    for load in LOADS {
        let measured = kinds.iter().filter(|kind| !samples.values(load.words, **kind).is_empty());
        for (nth, kind) in measured.enumerate() {
            let middle = |measure: String, unit: &str| {
                let median = samples.median(&measure, *kind);
                median.map_or_else(|| "-".to_owned(), |value| format!("{} {unit}", number(value)))
            };
            text += &format!(
                "| {} | {} | {} | {} | {} |\n",
                if nth == 0 { load.words } else { "" },
                kind.title(),
                cell(samples.values(load.words, *kind), ""),
                cell(samples.values(&tail_of(load.words), *kind), "ms"),
                middle(cpu_of(load.words), "µs"),
            );
        }
    }
    text
}

/// The ensembles of those kinds that have one, all at the same time: so their runs can follow each other within seconds.
fn started(kinds: &[Kind], servers: usize, effort: &Effort) -> Outcome<Vec<(Kind, Ensemble)>> {
    let start = |kind: &Kind| {
        let ensemble = Ensemble::new(*kind, servers)?.over_tls(effort.certificates.as_ref())?;
        Ok((*kind, ensemble.start()?))
    };
    kinds.iter().filter(|kind| kind.has_servers()).map(start).collect()
}

/// Is the limit measured? It speaks no TLS.
fn with_limit(kinds: &[Kind], effort: &Effort) -> bool {
    kinds.contains(&Kind::Bare) && effort.certificates.is_none()
}

/// All loads of a row, each in all its rounds.
pub fn measure(row: Row, kinds: &[Kind], effort: &Effort, samples: &mut Samples) -> Outcome {
    let loads: Vec<_> = LOADS.iter().filter(|load| load.row == row).collect();
    for loads in loads.chunk_by(|one, other| one.servers == other.servers) {
        let mut ensembles = started(kinds, loads[0].servers, effort)?;
        for load in loads {
            for (kind, ensemble) in &ensembles {
                warm(&load.bench(ensemble), *kind, effort)?;
            }
            for _ in 0..effort.rounds {
                for (kind, ensemble) in &ensembles {
                    let bench = load.bench(ensemble).after(1).with("--duration", effort.duration());
                    let (report, cpu_us) = with_cpu(ensemble, &bench)?;
                    load.enter(
                        *kind,
                        (report.throughput, report.latency()?.p999_us, Some(cpu_us)),
                        samples,
                    );
                }
                // What a run leaves to do must not always hit the same kind.
                ensembles.reverse();
                if with_limit(kinds, effort) {
                    let report = load
                        .load(Bench::bare(load.workload))
                        .with("--duration", LIMIT_TIME)
                        .run()?;
                    load.enter(
                        Kind::Bare,
                        (report.throughput, report.latency()?.p999_us, None),
                        samples,
                    );
                }
            }
        }
    }
    Ok(())
}

/// One connection to the leader with one request at a time.
pub fn single(kinds: &[Kind], effort: &Effort, samples: &mut Samples) -> Outcome {
    let ensembles = started(kinds, 3, effort)?;
    for (workload, goal) in [("write", Goal::Share(0.58, 0.45)), ("read", Goal::Share(0.7, 0.5))] {
        let measure = Measure::new(format!("Median latency of a {workload}"), "us", goal);
        let mut benches = Vec::new();
        for (kind, ensemble) in &ensembles {
            // Many requests are needed to warm a JVM, so it is warmed with the full load on all servers.
            let full = ensemble.bench(&ensemble.connect(), workload);
            warm(&full.with("--connections", 64).with("--outstanding", 8), *kind, effort)?;
            let leader = ensemble.servers[ensemble.leader()?].address();
            benches.push((
                *kind,
                ensemble.bench(&leader, workload).with("--duration", effort.duration()),
            ));
        }
        if with_limit(kinds, effort) {
            benches.push((Kind::Bare, Bench::bare(workload).with("--duration", LIMIT_TIME)));
        }
        for _ in 0..effort.rounds {
            for (kind, bench) in &benches {
                let report = bench.clone().with("--connections", 1).run()?;
                samples.add(*kind, measure.clone(), report.latency()?.p50_us);
            }
            if with_limit(kinds, effort) && workload == "write" {
                let measure = Measure::new(
                    "Disk: median time to overwrite and flush 4 KiB",
                    "us",
                    Goal::None,
                );
                samples.add(Kind::Bare, measure, flush_us(4096, 0)?);
                let measure =
                    Measure::new("Disk: appends with a flush every 256 KiB", "MB/s", Goal::None);
                samples.add(
                    Kind::Bare,
                    measure,
                    f64::from(256 << 10) / flush_us(256 << 10, 256 << 10)?,
                );
            }
        }
    }
    Ok(())
}

/// How long the servers' disk takes for a write of `len` bytes, `stride` behind the one before, and its fdatasync.
fn flush_us(len: usize, stride: u64) -> Outcome<f64> {
    let path = target_dir().join("compare-flush");
    let file = File::create(&path)?;
    let (bytes, mut times) = (vec![1; len], Vec::new());
    for number in 0..500 {
        let start = Instant::now();
        file.write_all_at(&bytes, number * stride)?;
        file.sync_data()?;
        times.push(start.elapsed().as_secs_f64() * 1e6);
    }
    fs::remove_file(path)?;
    median(&times).ok_or_else(|| Failure::from("nothing was flushed"))
}

/// Runs a load until two runs in a row bring no gain in throughput, within bounds. What is compiled beforehand needs one.
pub fn warm(bench: &Bench, kind: Kind, effort: &Effort) -> Outcome {
    let bench = bench.clone().with("--duration", format!("{WARMING_SECONDS}s"));
    let mut best = 0.0;
    let mut without_gain = 0;
    let runs = if kind == Kind::Apache { effort.warming_runs } else { 1 };
    for _ in 0..runs {
        let throughput = bench.run()?.throughput;
        without_gain = if throughput > best * GAIN { 0 } else { without_gain + 1 };
        best = throughput.max(best);
        println!("  warming: {throughput:.0} operations/s");
        if without_gain == 2 {
            break;
        }
    }
    Ok(())
}

/// Runs a load; returns its report and the servers' CPU time per operation in microseconds. What it costs them to make
/// and remove the load's znodes and sessions does not count.
pub fn with_cpu(ensemble: &Ensemble, bench: &Bench) -> Outcome<(Report, f64)> {
    let (report, readings) = bench.run_reading(|| Ok(ensemble.cpu_time()?.as_secs_f64()))?;
    let [(begun, before), .., (ended, after)] = readings[..] else {
        return Err(Failure::from("the load was too short to tell its processor time"));
    };
    let cpu_us = (after - before) / (ended - begun) * 1e6 / report.throughput;
    Ok((report, cpu_us))
}
