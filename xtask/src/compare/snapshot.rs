//! Writes to an empty server, to a full one, and to that while it takes a snapshot.
//!
//! The snapshot is asked for at the AdminServer, which answers when it is complete; no other is taken.

use std::thread;
use std::time::{Duration, Instant};

use super::bench::{Bench, Report};
use super::load::warm;
use super::servers::{Ensemble, Kind};
use super::table::{Goal, Measure, Samples};
use super::trees::{Form, Tree};
use super::{Effort, probe};
use crate::tools::Outcome;

/// Of the p99.9 with a tree over that without.
const FLAT: Goal = Goal::AtMost(1.3, 1.2);

/// All rounds, on the same two standalone servers: a large tree takes a JVM longer to load than to measure.
pub fn measure(kind: Kind, tree: Tree, effort: &Effort, samples: &mut Samples) -> Outcome {
    let mut full = tree.servers(kind, 1, Form::Snapshot)?;
    let admin_port = full.servers[0].with_admin_server()?;
    let (full, on_full) = warmed(full, kind, effort)?;
    let mut empty = Ensemble::named("empty", kind, 1)?;
    empty.servers[0].heap_mib = full.servers[0].heap_mib;
    let (_empty, on_empty) = warmed(empty, kind, effort)?;
    let p999_ms = |report: Report| report.latency().map(|latency| latency.p999_us / 1000.0);
    let run = |bench: &Bench| {
        p999_ms(bench.clone().with("--duration", effort.duration()).after(1).run()?)
    };
    for _ in 0..effort.rounds {
        let (without, with) = (run(&on_empty)?, run(&on_full)?);
        let running = on_full.clone().with("--duration", "30m").after(1).spawn()?;
        thread::sleep(Duration::from_secs(1));
        let start = Instant::now();
        let took = probe::snapshot(admin_port).map(|()| start.elapsed().as_secs_f64());
        let during = running.interrupt();
        let words = format!("Time for a snapshot of {tree}");
        samples.add(kind, Measure::new(words, "s", Goal::None), took?);
        let during = p999_ms(during?)?;
        for (part, unit, goal, value) in [
            ("on an empty server", "ms", Goal::None, without),
            ("with the data", "ms", Goal::None, with),
            ("during the snapshot", "ms", Goal::None, during),
            ("with the data, relative to the empty server", "x", FLAT, with / without),
            ("during the snapshot, relative to the empty server", "x", FLAT, during / without),
        ] {
            let words = format!("Write p99.9 ({tree}) {part}");
            samples.add(kind, Measure::new(words, unit, goal), value);
        }
    }
    Ok(())
}

/// Starts a server that takes no snapshot by itself, and warms it with the returned load.
fn warmed(mut alone: Ensemble, kind: Kind, effort: &Effort) -> Outcome<(Ensemble, Bench)> {
    alone.servers[0].set("snapCount", "2000000000");
    alone.servers[0].set("snapSizeLimitInKb", "-1");
    let alone = alone.start()?;
    let bench = Bench::new(&alone.connect(), "write").with("--root", "/written").flag("--keep");
    let bench = bench.with("--znodes", 1000).with("--connections", 64).with("--timeout", "60s");
    warm(&bench, kind, effort)?;
    Ok((alone, bench))
}
