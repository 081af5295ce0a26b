//! `cargo xtask compare`: Apache ZooKeeper 3.10.0 and Oxkeeper by turns on one machine, with one zoo.cfg and one load.
//!
//! The kinds take turns in each round, under loads in changing order, so that a machine that changes its mood changes
//! it for both; only the rows snapshot and scale are measured for one kind after the other.
//! A JVM is warmed until two runs in a row bring no gain. Medians over the rounds go into the table.

mod against;
mod aged_tree;
mod bench;
mod crowds;
mod etcd;
mod headline;
mod keeper;
mod load;
mod outage;
mod page;
mod probe;
mod servers;
mod session;
mod snapshot;
mod table;
mod testbed;
mod tls;
mod training;
mod trees;
mod volume;

use clap::{Args, ValueEnum};

use self::servers::Kind;
use self::table::Samples;
use self::testbed::VolumeArgs;
use self::tls::Certificates;
use self::trees::{Join, Tree};
use self::volume::Ensembles;
use crate::tools::{self, Failure, Outcome, cargo};
use crate::{earlier, install};

/// A group of measures that share their set-up.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum Row {
    /// On slow volumes: 1 to 256 writers, deep mixed pipelines, an import; needs root
    Volume,
    /// On slow volumes, with constant and with uneven latency: a heavy client beside a quiet one
    Neighbours,
    /// On slow volumes: longest gap in acknowledged writes when the leader is killed
    VolumeFailover,
    /// Lists of children that were created together, and of children that were created among others
    AgedTree,
    /// 64 connections with eight requests each: throughput, p99.9, CPU per operation
    Load,
    /// Many clients that wait for each answer: znodes, locks, sessions, watches
    Clients,
    /// Requests of many kinds, in the shares of ClickHouse's stress test of its Keeper
    Mixes,
    /// One connection, one outstanding request: p50
    Single,
    /// A million znodes: resident memory, time to restart
    Memory,
    /// The same with ten million; takes 16 GiB
    Large,
    /// An empty follower joins three million znodes under writes
    Join,
    /// A million children of one parent: listed, deleted
    Children,
    /// 10,000 to 20,000 connections: memory, a million watches, all back at once
    Crowds,
    /// Longest gap in acknowledged writes when the leader is killed
    Failover,
    /// Cold start of three servers until the first write is acknowledged
    ColdStart,
    /// Writes during a snapshot of ten million znodes; takes 16 GiB
    Snapshot,
    /// Restart, join and snapshot with 1 to 30 million znodes of two shapes; takes 16 GiB, and 40 of disk
    Scale,
    /// ClickHouse Keeper and a standalone Oxkeeper, also on a slow volume; ignores --kinds; needs root
    Keeper,
}

impl Row {
    /// Whether it is measured on slow volumes.
    fn is_on_volumes(self) -> bool {
        matches!(self, Row::Volume | Row::Neighbours | Row::VolumeFailover)
    }

    /// Whether the page names its command under `volume-method` instead of `method`.
    fn has_own_method(self) -> bool {
        self.is_on_volumes() || self == Row::AgedTree
    }
}

/// Measure Apache ZooKeeper 3.10.0 and Oxkeeper side by side
#[derive(Args)]
pub struct CompareArgs {
    /// Rows to measure. Each replaces its table in docs/performance.md
    #[arg(long, value_enum, value_delimiter = ',')]
    rows: Vec<Row>,
    /// Kinds to measure
    #[arg(long, value_enum, value_delimiter = ',', default_values = ["apache", "oxkeeper", "bare"])]
    kinds: Vec<Kind>,
    /// Rounds per row and kind
    #[arg(long, default_value_t = 3)]
    rounds: usize,
    /// One round, short runs, 300 000 znodes: to see that it works, not for figures to keep
    #[arg(long)]
    quick: bool,
    /// Only print the results, and do not change the manual
    #[arg(long)]
    no_write: bool,
    /// Clients and servers speak TLS; rows load and single
    #[arg(long)]
    tls: bool,
    /// Compare with an earlier commit of this repository, or with an executable file, in pairs of short runs
    #[arg(long, value_name = "COMMIT", conflicts_with_all = ["rows", "tls"])]
    against: Option<String>,
    /// Pairs of runs for each load
    #[arg(long, default_value_t = 10, requires = "against")]
    pairs: usize,
    /// Only run the training load of `cargo xtask dist --pgo`
    #[arg(long, exclusive = true)]
    train: bool,
    #[command(flatten)]
    volumes: VolumeArgs,
}

/// How long and how often, after `--quick`.
#[derive(Debug)]
struct Effort {
    rounds: usize,
    /// Seconds of a measured run.
    seconds: u64,
    /// Most warming runs of each kind of load.
    warming_runs: usize,
    /// Znodes of the rows about memory and snapshots.
    znodes: u64,
    /// Connections of the row about very many.
    crowd: usize,
    /// Kills of a leader per round.
    kills: usize,
    /// With them the load is over TLS.
    certificates: Option<Certificates>,
}

impl Effort {
    /// Of a measured run, as the bench takes it.
    fn duration(&self) -> String {
        format!("{}s", self.seconds)
    }
}

impl CompareArgs {
    fn effort(&self) -> Outcome<Effort> {
        let certificates = self.tls.then(Certificates::make).transpose()?;
        let (rounds, seconds, warming_runs, znodes, crowd, kills) = if self.quick {
            (1, 3, 3, 300_000, 1000, 1)
        } else {
            (self.rounds, 5, 10, 1_000_000, 10_000, 3)
        };
        Ok(Effort { rounds, seconds, warming_runs, znodes, crowd, kills, certificates })
    }

    /// The name of a row's table in the pages. Other conditions than the default add a suffix.
    fn table_name(&self, row: Row) -> String {
        let has_volumes = row.is_on_volumes() || row == Row::Keeper;
        let volumes = if has_volumes { self.volumes.suffix() } else { String::new() };
        name(&row) + &volumes + if self.tls { "-tls" } else { "" }
    }

    fn rows(&self) -> Vec<Row> {
        match (self.rows.is_empty(), self.tls) {
            (false, _) => self.rows.clone(),
            (true, true) => vec![Row::Load, Row::Single],
            (true, false) => vec![
                Row::Volume,
                Row::Neighbours,
                Row::VolumeFailover,
                Row::AgedTree,
                Row::Load,
                Row::Clients,
                Row::Single,
                Row::Memory,
                Row::Large,
                Row::Join,
                Row::Failover,
                Row::ColdStart,
                Row::Snapshot,
            ],
        }
    }
}

/// The chore.
pub fn run(args: &CompareArgs) -> Outcome {
    if std::env::var_os("OXKEEPER_BIN").is_none() {
        tools::run(&mut cargo(&["build", "-q", "--profile", "dist", "-p", "oxkeeper"]))?;
    }
    if args.train {
        return training::run();
    }
    if let Some(commit) = &args.against {
        earlier::set_baseline(commit)?;
        return against::run(args.pairs, 2);
    }
    let has_other_rows = args.rows().iter().any(|row| *row != Row::Keeper);
    if has_other_rows && args.kinds.contains(&Kind::Apache) {
        install::run()?;
    }
    let effort = args.effort()?;
    let writes_pages = !args.no_write && !args.quick;
    let mut all = Samples::default();
    let mut failed = Vec::new();
    let with_servers: Vec<_> =
        args.kinds.iter().copied().filter(|kind| kind.has_servers()).collect();
    let mut on_volumes = Ensembles::new(&with_servers, &args.volumes);
    for row in args.rows() {
        println!("{row:?}");
        let mut samples = Samples::default();
        let outcome = if row.is_on_volumes() {
            on_volumes.measure(row, &effort, &mut samples)
        } else if row == Row::Keeper {
            on_volumes.stop();
            keeper::measure(&args.volumes, &effort, &mut samples)
        } else {
            on_volumes.stop();
            measure(row, &args.kinds, &effort, &mut samples)
        };
        match outcome {
            Err(failure) => {
                println!("  FAILED: {failure}");
                failed.push(format!("{row:?}: {failure}"));
            }
            Ok(()) if writes_pages => {
                let table = match row {
                    Row::Load | Row::Clients | Row::Mixes => load::table(&samples, &args.kinds),
                    Row::Keeper => keeper_table(args, &samples),
                    _ if row.has_own_method() => samples.for_manual(&with_servers),
                    _ => samples.for_manual(&args.kinds),
                };
                page::write(&args.table_name(row), &table)?;
            }
            Ok(()) => {}
        }
        if row == Row::Keeper {
            println!("\n{}", samples.for_manual(&keeper::KINDS));
        } else {
            all.append(samples);
        }
    }
    if has_other_rows {
        println!("\n{}", all.with_targets(&args.kinds));
    }
    if !failed.is_empty() {
        return Err(Failure(format!("not measured: {}", failed.join("; "))));
    }
    if writes_pages && !args.tls {
        write_summaries(args, &all)?;
    }
    Ok(())
}

/// Measures one row in all rounds.
fn measure(row: Row, kinds: &[Kind], effort: &Effort, samples: &mut Samples) -> Outcome {
    in_all_rounds(row, kinds, effort, samples)?;
    for _ in 0..effort.rounds {
        kinds.iter().try_for_each(|kind| alone(row, *kind, effort, samples))?;
    }
    Ok(())
}

/// What keeps its servers from round to round.
fn in_all_rounds(row: Row, kinds: &[Kind], effort: &Effort, samples: &mut Samples) -> Outcome {
    match row {
        Row::Load | Row::Clients | Row::Mixes => load::measure(row, kinds, effort, samples),
        Row::Single => load::single(kinds, effort, samples),
        Row::AgedTree => aged_tree::measure(kinds, effort, samples),
        Row::Snapshot => kinds.iter().filter(|kind| kind.has_servers()).try_for_each(|kind| {
            snapshot::measure(*kind, Tree::plain(10 * effort.znodes), effort, samples)
        }),
        Row::Scale => kinds
            .iter()
            .filter(|kind| **kind != Kind::Etcd)
            .try_for_each(|kind| trees::scale(*kind, effort, samples)),
        _ => Ok(()),
    }
}

/// One round of what takes fresh servers.
fn alone(row: Row, kind: Kind, effort: &Effort, samples: &mut Samples) -> Outcome {
    match row {
        _ if kind == Kind::Etcd => etcd::measure(row, effort, samples),
        Row::Memory => trees::restarts(kind, Tree::plain(effort.znodes), trees::MILLION, samples),
        Row::Large => {
            trees::restarts(kind, Tree::plain(10 * effort.znodes), trees::TEN_MILLION, samples)
        }
        _ if kind == Kind::Bare => Ok(()),
        Row::Load | Row::Clients | Row::Mixes | Row::Single | Row::Snapshot | Row::Scale => Ok(()),
        Row::Volume | Row::Neighbours | Row::VolumeFailover | Row::AgedTree | Row::Keeper => Ok(()),
        Row::Join => Join::usual(effort).measure(kind, effort, samples),
        Row::Children => trees::children(kind, effort, samples),
        Row::Crowds => crowds::measure(kind, effort, samples),
        Row::Failover => outage::failover(kind, effort, samples),
        Row::ColdStart => outage::cold_start(kind, samples),
    }
}

/// Writes the methods of the measured rows, and the summaries for which all figures were measured.
fn write_summaries(args: &CompareArgs, all: &Samples) -> Outcome {
    let rows = args.rows().into_iter().filter(|row| *row != Row::Keeper);
    let (own, others): (Vec<_>, Vec<_>) = rows.partition(|row| row.has_own_method());
    if !others.is_empty() {
        page::write("method", &method(args, &others))?;
    }
    if own.iter().any(|row| row.is_on_volumes()) && args.volumes.suffix().is_empty() {
        let volumes = args.volumes.description();
        page::write("volume-method", &format!("{volumes}\n{}", method(args, &own)))?;
        headline::write_table(all, &volumes)?;
    }
    headline::write_chart(all)
}

/// Says how the tables of these rows were measured.
fn method(args: &CompareArgs, rows: &[Row]) -> String {
    format!(
        "Measured on {} with `cargo xtask compare --rows {} --kinds {} --rounds {}`.\n",
        table::machine(),
        rows.iter().map(name).collect::<Vec<_>>().join(","),
        args.kinds.iter().map(name).collect::<Vec<_>>().join(","),
        args.rounds,
    )
}

/// The table of the row keeper, after a line that says how it was measured.
fn keeper_table(args: &CompareArgs, samples: &Samples) -> String {
    format!(
        "Measured on {} with `cargo xtask compare --rows keeper --rounds {}`.\n\n{}",
        table::machine(),
        args.rounds,
        samples.for_manual(&keeper::KINDS),
    )
}

/// The name of a row or a kind on the command line.
fn name(value: &impl ValueEnum) -> String {
    value.to_possible_value().map(|value| value.get_name().to_owned()).unwrap_or_default()
}
