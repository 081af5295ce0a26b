//! Large trees: restarts and memory, a follower that begins with nothing, a parent of very many.

use std::fmt;
use std::fs::{self, File};
use std::io::Read;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::thread;
use std::time::{Duration, Instant};

use super::bench::Bench;
use super::load::warm;
use super::servers::{Ensemble, Kind};
use super::table::{Goal, Measure, Samples};
use super::{Effort, snapshot};
use crate::tools::{self, Outcome, cargo, target_dir};

/// Where the znodes are in a data directory.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Form {
    Snapshot,
    /// Behind an empty snapshot.
    Log,
}

/// What znodes look like; see the example `fill` of the storage crate.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Shape {
    /// 100 bytes each, below one parent.
    Plain,
    /// Long names, little data, many parents.
    Production,
}

/// Znodes to measure with.
#[derive(Clone, Copy, Debug)]
pub struct Tree {
    count: u64,
    shape: Shape,
}

impl fmt::Display for Tree {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let shape = if self.shape == Shape::Production { " production-like" } else { "" };
        write!(f, "{} M{shape} znodes", self.count as f64 / 1e6)
    }
}

/// So many znodes get a heap of 12 GiB; a JVM is not tried with more.
const JVM_ZNODES: u64 = 10_000_000;

impl Tree {
    /// So many znodes of 100 bytes.
    pub fn plain(count: u64) -> Tree {
        Tree { count, shape: Shape::Plain }
    }

    /// Snapshots and logs with it. They are made once.
    fn files(self, form: Form) -> Outcome<Vec<PathBuf>> {
        let Tree { count, shape } = self;
        let directory =
            target_dir().join(format!("compare/{shape:?}-{form:?}-{count}").to_lowercase());
        if !directory.exists() {
            let unfinished = directory.with_extension(std::process::id().to_string());
            let mut fill = cargo(&[
                "run",
                "-q",
                "--release",
                "-p",
                "oxkeeper-storage",
                "--example",
                "fill",
                "--",
            ]);
            tools::run(
                fill.arg(&unfinished)
                    .arg(count.to_string())
                    .args((form == Form::Log).then_some("--log"))
                    .args((shape == Shape::Production).then_some("--production")),
            )?;
            fs::rename(unfinished, &directory)?;
        }
        let all = fs::read_dir(directory.join("version-2"))?.flatten().map(|entry| entry.path());
        Ok(all
            .filter(|path| path.file_stem().is_some_and(|it| it == "snapshot" || it == "log"))
            .collect())
    }

    /// Servers that are not running; the first two have the znodes.
    pub fn servers(self, kind: Kind, servers: usize, form: Form) -> Outcome<Ensemble> {
        let mut ensemble = Ensemble::new(kind, servers)?;
        for server in &mut ensemble.servers {
            server.heap_mib = server.heap_mib.max(self.count * 12 * 1024 / JVM_ZNODES);
        }
        for file in self.files(form)? {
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
}

/// Reads a file and does nothing with it: it is in the page cache then.
fn read(path: &Path) -> Outcome {
    let (mut file, mut buffer) = (File::open(path)?, vec![0; 256 << 10]);
    while file.read(&mut buffer)? > 0 {}
    Ok(())
}

/// Drops a file, or all files below a directory, from the page cache, as a reboot does.
pub fn evict(path: &Path) -> Outcome {
    if path.is_dir() {
        return fs::read_dir(path)?.try_for_each(|entry| evict(&entry?.path()));
    }
    // The kernel drops only clean pages.
    let file = File::open(path)?;
    file.sync_all()?;
    let mut dd = Command::new("dd");
    tools::output(dd.args(["iflag=nocache", "count=0", "status=none"]).stdin(file)).map(drop)
}

/// What a restart should reach: seconds from a snapshot, seconds from the log, resident MiB.
pub type RestartGoals = [Goal; 3];
/// With a million znodes.
pub const MILLION: RestartGoals =
    [Goal::AtMost(0.6, 0.35), Goal::AtMost(0.8, 0.5), Goal::AtMost(150.0, 135.0)];
/// With ten.
pub const TEN_MILLION: RestartGoals =
    [Goal::AtMost(6.0, 3.5), Goal::AtMost(8.0, 5.0), Goal::AtMost(1554.0, 1350.0)];

/// Restarts from both forms.
pub fn restarts(kind: Kind, tree: Tree, goals: RestartGoals, samples: &mut Samples) -> Outcome {
    let [snapshot, log, resident] = goals;
    restart(kind, tree, Form::Snapshot, [snapshot, resident], samples)?;
    restart(kind, tree, Form::Log, [log, resident], samples)
}

/// A standalone server with a cold page cache until its first reply, and its memory then. The limit
/// is the time to read its files.
fn restart(kind: Kind, tree: Tree, form: Form, goals: [Goal; 2], samples: &mut Samples) -> Outcome {
    let from = if form == Form::Log { "the log" } else { "a snapshot" };
    let time = Measure::new(format!("Restart with {tree}, from {from}"), "s", goals[0]);
    if kind == Kind::Bare {
        let files = tree.files(form)?;
        files.iter().try_for_each(|file| evict(file))?;
        let start = Instant::now();
        files.iter().try_for_each(|file| read(file))?;
        samples.add(kind, time, start.elapsed().as_secs_f64());
        return Ok(());
    }
    let ensemble = tree.servers(kind, 1, form)?;
    evict(&ensemble.servers[0].data())?;
    let start = Instant::now();
    let ensemble = ensemble.start()?;
    samples.add(kind, time, start.elapsed().as_secs_f64());
    let memory = Measure::new(format!("Resident memory with {tree}, from {from}"), "MiB", goals[1]);
    samples.add(kind, memory, ensemble.servers[0].resident_mib()?);
    Ok(())
}

/// Restart, join and snapshot with trees of four sizes and both shapes, in all rounds.
pub fn scale(kind: Kind, effort: &Effort, samples: &mut Samples) -> Outcome {
    let fit = |znodes: u64| kind != Kind::Apache || znodes <= JVM_ZNODES;
    for shape in [Shape::Plain, Shape::Production] {
        for count in
            [1, 3, 10, 30].map(|times| times * effort.znodes).into_iter().filter(|it| fit(*it))
        {
            let tree = Tree { count, shape };
            for _ in 0..effort.rounds {
                restart(kind, tree, Form::Snapshot, [Goal::None; 2], samples)?;
                if kind.has_servers() && fit(3 * count) {
                    Join { tree, rate: 5000, goals: [Goal::None; 3] }
                        .measure(kind, effort, samples)?;
                }
            }
            if kind.has_servers() {
                snapshot::measure(kind, tree, effort, samples)?;
            }
        }
    }
    Ok(())
}

/// An empty follower joins while the others take writes.
pub struct Join {
    tree: Tree,
    /// Writes a second.
    rate: u32,
    /// Of its time in seconds; of the writes' p99.9 and of the longest, in ms.
    goals: [Goal; 3],
}

impl Join {
    /// The one that has goals.
    pub fn usual(effort: &Effort) -> Join {
        let goals = [Goal::AtMost(4.0, 2.0), Goal::AtMost(4.0, 4.0), Goal::AtMost(60.0, 30.0)];
        Join { tree: Tree::plain(3 * effort.znodes), rate: 10_000, goals }
    }

    /// One round.
    pub fn measure(self, kind: Kind, effort: &Effort, samples: &mut Samples) -> Outcome {
        let Join { tree, rate, goals: [time, tail, longest] } = self;
        let mut ensemble = tree.servers(kind, 3, Form::Snapshot)?;
        // As whoever has a large tree must: its transfer may take longer than the usual 20 s.
        ensemble.servers.iter_mut().for_each(|server| server.set("initLimit", "150"));
        let mut late = ensemble.servers.remove(2);
        let ensemble = ensemble.start()?;
        let bench = Bench::new(&ensemble.connect(), "write")
            .with("--connections", 64)
            .with("--outstanding", 8);
        if kind == Kind::Apache {
            warm(&bench, kind, effort)?;
        }
        let bench = bench.with("--rate", rate).with("--timeout", "60s").flag("--keep");
        let before = bench.clone().with("--duration", "2s").after(2).run()?.latency()?;
        let running = bench.with("--duration", "10m").after(2).spawn()?;
        // By then the measured time has just begun.
        thread::sleep(Duration::from_millis(2500));
        let took = late.start().and_then(|()| late.wait_serving());
        let writes = running.interrupt()?.latency()?;
        let words = format!("Time for an empty follower to join {tree}, at {rate} writes/s");
        samples.add(kind, Measure::new(words, "s", time), took?.as_secs_f64());
        for (part, goal, us) in [
            ("p99.9 before the follower joins", Goal::None, before.p999_us),
            ("p99.9 while it joins", tail, writes.p999_us),
            ("maximum while it joins", longest, writes.max_us),
        ] {
            let words = format!("Write latency with {tree}: {part}");
            samples.add(kind, Measure::new(words, "ms", goal), us / 1000.0);
        }
        Ok(())
    }
}

/// The children of one parent are listed once a second beside a client that writes; then one client deletes them.
pub fn children(kind: Kind, effort: &Effort, samples: &mut Samples) -> Outcome {
    let mut ensemble = Ensemble::new(kind, 1)?;
    ensemble.servers[0].heap_mib = 2000;
    let ensemble = ensemble.start()?;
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
    let many = Tree::plain(effort.znodes);
    for (words, unit, value) in [
        (format!("Median latency of getChildren for {many}"), "ms", listed.p50_us / 1000.0),
        (
            "Longest write of another client during that time".to_owned(),
            "ms",
            other.max_us / 1000.0,
        ),
        ("Peak additional memory during that time".to_owned(), "MiB", peak),
        (format!("Time for one client to delete {many}"), "s", start.elapsed().as_secs_f64()),
    ] {
        samples.add(kind, Measure::new(words, unit, Goal::None), value);
    }
    Ok(())
}
