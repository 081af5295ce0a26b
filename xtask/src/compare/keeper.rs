//! The real ClickHouse Keeper compared with a standalone Oxkeeper, on this machine's disk and on a
//! slow volume. `compat/keeper/real.py` runs the Keeper that chDB embeds.

use std::time::{Duration, Instant};

use super::Effort;
use super::bench::Bench;
use super::load::with_cpu;
use super::servers::{Ensemble, Kind, Server};
use super::table::{Goal, Measure, Samples};
use super::testbed::{self, VolumeArgs};
use super::trees::{Tree, evict};
use crate::install;
use crate::tools::{Failure, Outcome};

/// The columns of the row, whatever `--kinds` says.
pub const KINDS: [Kind; 2] = [Kind::Keeper, Kind::Oxkeeper];

/// The coordination settings that differ from Keeper's defaults. `force_sync` stays on.
const SETTINGS: [(&str, &str); 4] = [
    // One log entry holds a batch of requests.
    ("write_log_entry_version", "1"),
    // By default, a flush waits until 5 ms have passed since the previous one.
    ("min_time_between_fsyncs_ms", "0"),
    // A flush then needs no commit of the file system's journal.
    ("changelog_prefill_next_file", "1"),
    // Several threads can load a snapshot that has chunks.
    ("snapshot_nodes_per_chunk", "100000"),
];

/// The embedded Keeper serves about 62 connections at a time, including those that are closing.
const CONNECTIONS: usize = 48;
const WARM_UP: Duration = Duration::from_millis(500);
/// The measured time of each run.
const MEASURED: &str = "2s";

struct Load {
    name: &'static str,
    workload: &'static str,
    connections: usize,
    outstanding: usize,
}

const fn load(name: &'static str, workload: &'static str, clients: (usize, usize)) -> Load {
    Load { name, workload, connections: clients.0, outstanding: clients.1 }
}

const MANY_CLIENTS: [Load; 4] = [
    load("pipelined writes", "write", (CONNECTIONS, 8)),
    load("pipelined reads", "read", (CONNECTIONS, 8)),
    load("pipelined mix", "mixed", (CONNECTIONS, 8)),
    load("writers that wait", "write", (CONNECTIONS, 1)),
];

const ONE_CLIENT: [Load; 2] =
    [load("a single write", "write", (1, 1)), load("a single read", "read", (1, 1))];

/// Each group of loads, with Keeper's `use_new_dispatcher` for it. The new dispatcher sleeps
/// between polls, so the old one answers a single client sooner.
const GROUPS: [(&[Load], bool); 2] = [(&MANY_CLIENTS, true), (&ONE_CLIENT, false)];

/// Measures the whole row, in all rounds.
pub fn measure(volumes: &VolumeArgs, effort: &Effort, samples: &mut Samples) -> Outcome {
    if effort.certificates.is_some() {
        return Err(Failure::from("Keeper is not measured with TLS"));
    }
    install::keeper()?;
    GROUPS.into_iter().try_for_each(|group| run(group, None, effort, samples))?;
    if !volumes.local_disk {
        testbed::build()?;
        GROUPS.into_iter().try_for_each(|group| run(group, Some(volumes), effort, samples))?;
    }
    KINDS.into_iter().try_for_each(|kind| restarts(kind, effort, samples))
}

fn start(kind: Kind, volumes: Option<&VolumeArgs>, new_dispatcher: bool) -> Outcome<Ensemble> {
    let mut ensemble = Ensemble::standalone(kind, volumes)?;
    if kind == Kind::Keeper {
        SETTINGS.iter().for_each(|(key, value)| ensemble.servers[0].set(key, value));
        ensemble.servers[0].set("use_new_dispatcher", if new_dispatcher { "1" } else { "0" });
    }
    ensemble.start()
}

fn bench(ensemble: &Ensemble, load: &Load) -> Bench {
    let bench = Bench::new(&ensemble.connect(), load.workload).with("--duration", MEASURED);
    bench.with("--connections", load.connections).with("--outstanding", load.outstanding)
}

/// Runs the loads on both kinds by turns, on slow volumes or on this machine's disk.
fn run(
    (loads, new_dispatcher): (&[Load], bool),
    volumes: Option<&VolumeArgs>,
    effort: &Effort,
    samples: &mut Samples,
) -> Outcome {
    let mut running = Vec::new();
    for kind in KINDS {
        let mut ensemble = start(kind, volumes, new_dispatcher)?;
        // Large writes take Keeper to its next log file, which it has prefilled meanwhile.
        bench(&ensemble, &MANY_CLIENTS[0]).with("--size", 8192).run()?;
        if let Some((volume, args)) = ensemble.servers[0].volume.as_mut().zip(volumes) {
            volume.slow_down(args)?;
        }
        running.push((kind, ensemble));
    }
    let disk = if volumes.is_some() { "Slow volume" } else { "Fast disk" };
    // Reads do not reach the disk.
    for load in loads.iter().filter(|load| volumes.is_none() || load.workload != "read") {
        for _ in 0..effort.rounds {
            for (kind, ensemble) in &running {
                let (report, cpu_us) =
                    with_cpu(ensemble, &bench(ensemble, load).after_time(WARM_UP))?;
                let latency = report.latency()?;
                let figures = if load.connections == 1 {
                    [(": p50", "us", latency.p50_us), (": p99", "us", latency.p99_us)]
                } else {
                    [("", "/s", report.throughput), (": CPU per operation", "us", cpu_us)]
                };
                for (suffix, unit, value) in figures {
                    let name = format!("{disk}, {}{suffix}", load.name);
                    samples.add(*kind, Measure::new(name, unit, Goal::None), value);
                }
            }
            // The work that a run leaves behind must not always hit the same kind.
            running.reverse();
        }
    }
    Ok(())
}

/// Restarts a server without znodes, which shows the cost of Python and of the engine around
/// Keeper, and then with a large tree.
fn restarts(kind: Kind, effort: &Effort, samples: &mut Samples) -> Outcome {
    let mut ensemble = start(kind, None, true)?;
    let server = &mut ensemble.servers[0];
    let mut in_all_rounds = |server: &mut Server, content: &str| {
        (0..effort.rounds).try_for_each(|_| restart(kind, server, content, samples))
    };
    in_all_rounds(server, "no znodes")?;
    let fill = Bench::new(&server.address(), "list").with("--znodes", effort.znodes);
    fill.with("--timeout", "60s").flag("--keep").without_load()?;
    let tree = Tree::plain(effort.znodes);
    in_all_rounds(server, &tree.to_string())?;
    if kind == Kind::Keeper {
        server.set("use_lsmt_storage", "1");
        in_all_rounds(server, &format!("{tree} in Keeper's LSM storage"))?;
    }
    Ok(())
}

fn restart(kind: Kind, server: &mut Server, content: &str, samples: &mut Samples) -> Outcome {
    server.stop()?;
    evict(&server.data())?;
    let start = Instant::now();
    server.start()?;
    server.wait_serving()?;
    let time = Measure::new(format!("Restart with {content}"), "s", Goal::None);
    samples.add(kind, time, start.elapsed().as_secs_f64());
    let memory = Measure::new(format!("Resident memory with {content}"), "MiB", Goal::None);
    samples.add(kind, memory, server.resident_mib()?);
    Ok(())
}
