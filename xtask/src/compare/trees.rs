//! Large trees: restarts and memory, a follower that begins with nothing, a parent of very many.

use std::fs::{self, File};
use std::io::Read;
use std::path::{Path, PathBuf};
use std::thread;
use std::time::{Duration, Instant};

use super::Effort;
use super::bench::Bench;
use super::load::warm;
use super::servers::{Ensemble, Kind};
use super::table::{Goal, Measure, Samples};
use crate::tools::{self, Outcome, cargo, target_dir};

/// Where the znodes are in a data directory.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Form {
    Snapshot,
    /// Behind an empty snapshot.
    Log,
}

/// A number of znodes in words.
pub fn znodes(count: u64) -> String {
    format!("{} M znodes", count as f64 / 1e6)
}

/// Snapshots and logs with so many znodes of 100 bytes below one parent. They are made once.
fn files(count: u64, form: Form) -> Outcome<Vec<PathBuf>> {
    let directory = target_dir().join(format!("compare/{form:?}-{count}").to_lowercase());
    if !directory.exists() {
        let unfinished = directory.with_extension(std::process::id().to_string());
        let mut fill =
            cargo(&["run", "-q", "--release", "-p", "oxkeeper-storage", "--example", "fill", "--"]);
        tools::run(
            fill.arg(&unfinished)
                .arg(count.to_string())
                .args((form == Form::Log).then_some("--log")),
        )?;
        fs::rename(unfinished, &directory)?;
    }
    let all = fs::read_dir(directory.join("version-2"))?.flatten().map(|entry| entry.path());
    Ok(all
        .filter(|path| path.file_stem().is_some_and(|it| it == "snapshot" || it == "log"))
        .collect())
}

/// Reads a file and does nothing with it: it is in the page cache then.
fn read(path: &Path) -> Outcome {
    let (mut file, mut buffer) = (File::open(path)?, vec![0; 256 << 10]);
    while file.read(&mut buffer)? > 0 {}
    Ok(())
}

/// Servers that are not running; the first two have the znodes.
pub fn filled(kind: Kind, servers: usize, count: u64, form: Form) -> Outcome<Ensemble> {
    let mut ensemble = Ensemble::new(kind, servers)?;
    for server in &mut ensemble.servers {
        server.heap_mib = server.heap_mib.max(count * 12 * 1024 / 10_000_000);
    }
    for file in files(count, form)? {
        read(&file)?;
        for server in ensemble.servers.iter().take(2) {
            fs::create_dir_all(server.version_2())?;
            let own = server.version_2().join(file.file_name().unwrap_or_default());
            // Apache's writes a snapshot of the same name again, in place.
            if kind == Kind::Apache && form == Form::Snapshot {
                fs::copy(&file, &own)?;
                File::open(own)?.sync_all()?;
            } else {
                fs::hard_link(&file, own)?;
            }
        }
    }
    Ok(ensemble)
}

/// What a restart should reach: seconds from a snapshot, seconds from the log, resident MiB.
pub type RestartGoals = [Goal; 3];
/// With a million znodes.
pub const MILLION: RestartGoals =
    [Goal::AtMost(0.6, 0.35), Goal::AtMost(0.8, 0.5), Goal::AtMost(150.0, 135.0)];
/// With ten.
pub const TEN_MILLION: RestartGoals =
    [Goal::AtMost(6.0, 3.5), Goal::AtMost(8.0, 5.0), Goal::AtMost(1554.0, 1350.0)];

/// A standalone server until its first reply. The limit is the time to read its files.
pub fn restart(kind: Kind, count: u64, goals: RestartGoals, samples: &mut Samples) -> Outcome {
    for (form, from, goal) in
        [(Form::Snapshot, "a snapshot", goals[0]), (Form::Log, "the log", goals[1])]
    {
        let time =
            Measure::new(format!("**restart with {} from {from}**", znodes(count)), "s", goal);
        if kind == Kind::Bare {
            let (files, start) = (files(count, form)?, Instant::now());
            files.iter().try_for_each(|file| read(file))?;
            samples.add(kind, time, start.elapsed().as_secs_f64());
            continue;
        }
        let mut ensemble = filled(kind, 1, count, form)?;
        let start = Instant::now();
        ensemble.start()?;
        samples.add(kind, time, start.elapsed().as_secs_f64());
        let memory =
            Measure::new(format!("resident with {} from {from}", znodes(count)), "MiB", goals[2]);
        samples.add(kind, memory, ensemble.servers[0].resident_mib()?);
    }
    Ok(())
}

/// An empty follower joins while the others take 10,000 writes a second.
pub fn join(kind: Kind, effort: &Effort, samples: &mut Samples) -> Outcome {
    let count = 3 * effort.znodes;
    let mut ensemble = filled(kind, 3, count, Form::Snapshot)?;
    let mut late = ensemble.servers.remove(2);
    ensemble.start()?;
    let bench =
        Bench::new(&ensemble.connect(), "write").with("--connections", 64).with("--outstanding", 8);
    if kind == Kind::Apache {
        warm(&bench, kind, effort)?;
    }
    let bench = bench.with("--rate", 10_000).with("--timeout", "60s").with("--duration", "10m");
    let running = bench.flag("--keep").after(2).spawn()?;
    // By then the measured time has just begun.
    thread::sleep(Duration::from_millis(2500));
    let took = late.start().and_then(|()| late.wait_serving());
    let writes = running.interrupt()?.latency()?;
    let words = format!("**an empty follower joins {} under 10,000 writes/s**", znodes(count));
    samples.add(kind, Measure::new(words, "s", Goal::AtMost(4.0, 2.0)), took?.as_secs_f64());
    let measure = |part, goal| Measure::new(format!("writes while it joins: {part}"), "ms", goal);
    samples.add(kind, measure("p99.9", Goal::AtMost(4.0, 4.0)), writes.p999_us / 1000.0);
    samples.add(kind, measure("longest", Goal::AtMost(60.0, 30.0)), writes.max_us / 1000.0);
    Ok(())
}

/// The children of one parent are listed once a second beside a client that writes; then one client deletes them.
pub fn children(kind: Kind, effort: &Effort, samples: &mut Samples) -> Outcome {
    let mut ensemble = Ensemble::new(kind, 1)?;
    ensemble.servers[0].heap_mib = 2000;
    ensemble.start()?;
    let server = &ensemble.servers[0];
    let list = |count: u64| {
        Bench::new(&server.address(), "list")
            .with("--root", "/wide")
            .with("--znodes", count)
            .with("--timeout", "60s")
    };
    list(effort.znodes).flag("--keep").without_load()?;
    let before = server.reset_peak()?;
    let paced = |bench: Bench, rate: u32| {
        bench.with("--connections", 1).with("--rate", rate).with("--duration", "4s").flag("--keep")
    };
    let other = paced(Bench::new(&server.address(), "write"), 500).spawn()?;
    let listed = paced(list(1), 1).run()?.latency()?;
    let other = other.finish()?.latency()?;
    let peak = server.peak_mib()? - before;
    let start = Instant::now();
    list(1).without_load()?;
    let many = znodes(effort.znodes);
    for (words, unit, value) in [
        (format!("**getChildren of {many}, p50**"), "ms", listed.p50_us / 1000.0),
        ("meanwhile: another client's longest write".to_owned(), "ms", other.max_us / 1000.0),
        ("meanwhile: most memory beyond that before".to_owned(), "MiB", peak),
        (format!("**one client deletes {many}**"), "s", start.elapsed().as_secs_f64()),
    ] {
        samples.add(kind, Measure::new(words, unit, Goal::None), value);
    }
    Ok(())
}
