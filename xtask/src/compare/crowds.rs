//! Very many connections: what they and their watches take, and how fast they are back.

use super::Effort;
use super::bench::{Bench, Report};
use super::load::with_cpu;
use super::servers::{Ensemble, Kind};
use super::table::{Goal, Measure, Samples};
use crate::tools::{Failure, Outcome};

/// Watches of each connection.
const WATCHES: usize = 100;

/// All measures, each on fresh servers. A JVM is not warmed, and its memory includes garbage.
pub fn measure(kind: Kind, effort: &Effort, samples: &mut Samples) -> Outcome {
    // A little less than twice as many: 20,000 is a usual limit of descriptors.
    connections(kind, 2 * effort.crowd - 100, samples)?;
    watches(kind, effort.crowd, samples)?;
    storm(kind, effort.crowd, samples)
}

fn started(kind: Kind, servers: usize) -> Outcome<Ensemble> {
    let mut ensemble = Ensemble::new(kind, servers)?;
    for server in ensemble.servers.iter_mut().filter(|_| kind == Kind::Apache) {
        // Apache's is 50 otherwise, and most of a crowd waits for seconds until it knocks again.
        server.set("clientPortListenBacklog", "16384");
    }
    ensemble.start()
}

fn crowd(bench: Bench, count: usize) -> Bench {
    bench
        .with("--connections", count)
        .with("--timeout", "120s")
        .with("--duration", "4s")
        .flag("--keep")
}

/// Runs a load on one fresh server; returns by how many bytes that has grown at its end.
fn growth(kind: Kind, bench: impl FnOnce(&str) -> Bench) -> Outcome<(Report, f64)> {
    let ensemble = started(kind, 1)?;
    let resident = || ensemble.servers[0].resident_mib();
    let before = resident()?;
    let (report, readings) = bench(&ensemble.connect()).run_reading(resident)?;
    let (_, after) = readings.last().ok_or_else(|| Failure::from("memory was not read"))?;
    Ok((report, (after - before) * f64::from(1 << 20)))
}

fn connections(kind: Kind, count: usize, samples: &mut Samples) -> Outcome {
    let reads = |at: &str, rate: usize| crowd(Bench::new(at, "read"), count).with("--rate", rate);
    let (_, bytes) = growth(kind, |at| reads(at, 1))?;
    let idle = Measure::new(
        format!("Memory for each of {count} idle connections"),
        "B",
        Goal::AtMost(4096.0, 4096.0),
    );
    samples.add(kind, idle, bytes / count as f64);
    let ensemble = started(kind, 1)?;
    let (report, cpu_us) = with_cpu(&ensemble, &reads(&ensemble.connect(), count).after(3))?;
    for (part, unit, value) in [
        ("replies", "/s", report.throughput),
        ("p99 latency", "ms", report.latency()?.p99_us / 1000.0),
        ("CPU per read", "us", cpu_us),
    ] {
        let words = format!("One read per second on each connection: {part}");
        samples.add(kind, Measure::new(words, unit, Goal::None), value);
    }
    Ok(())
}

fn watches(kind: Kind, count: usize, samples: &mut Samples) -> Outcome {
    let watch = |at: &str| crowd(Bench::new(at, "watch"), count).flag("--persistent");
    let settled_s = if kind == Kind::Apache { 25 } else { 4 };
    let (_, few) = growth(kind, |at| watch(at).after(settled_s))?;
    let (report, many) =
        growth(kind, |at| watch(at).with("--idle-watches", WATCHES).after(settled_s))?;
    let words = format!("Memory for a watch, with {WATCHES} on each of {count} connections");
    samples.add(
        kind,
        Measure::new(words, "B", Goal::AtMost(24.0, 24.0)),
        (many - few) / (count * WATCHES) as f64,
    );
    for (words, us) in [
        ("Notification of all these connections, p99", report.latency_of("event")?.p99_us),
        ("Latency of the write that causes it, median", report.latency_of("write")?.p50_us),
    ] {
        samples.add(kind, Measure::new(words, "ms", Goal::None), us / 1000.0);
    }
    Ok(())
}

fn storm(kind: Kind, count: usize, samples: &mut Samples) -> Outcome {
    let ensemble = started(kind, 3)?;
    // A process of its own: among the crowd it would wait for its turn in the client.
    let other =
        Bench::new(&ensemble.connect(), "read").with("--connections", 3).with("--rate", 300);
    let other = other.with("--duration", "10m").with("--timeout", "120s").flag("--keep").spawn()?;
    let report = crowd(Bench::new(&ensemble.connect(), "reconnect"), count).after(2).run();
    let other = other.interrupt()?.latency()?;
    let words = format!("Reconnect of {count} clients at once, p99");
    samples.add(
        kind,
        Measure::new(words, "s", Goal::AtMost(1.0, 1.0)),
        report?.latency_of("return")?.p99_us / 1e6,
    );
    let reads = Measure::new(
        "Other clients' reads while they connect, reconnect and close, p99",
        "ms",
        Goal::AtMost(10.0, 10.0),
    );
    samples.add(kind, reads, other.p99_us / 1000.0);
    Ok(())
}
