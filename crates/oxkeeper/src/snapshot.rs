//! `oxkeeper snapshot`: examines and compares snapshots with [`oxkeeper_data::snapshot`].

use std::path::{Path, PathBuf};

use clap::{Args, Subcommand};
use oxkeeper_cli::{Failure, Format, Out, OutputArgs, ProgressBar, Verdict, errln, out, outln};
use oxkeeper_data::compare::Change;
use oxkeeper_data::files::{self, Kind};
use oxkeeper_data::snapshot::{self, Damage, Difference};
use oxkeeper_data::text::{count, grouped};

use crate::log::print_json_line;

const AFTER_HELP: &str = "\
These commands read the snapshots (snapshot.*, also .gz and .snappy) of Oxkeeper and of Apache \
ZooKeeper, and change nothing. The server may be running. A directory (dataDir, or the version-2 \
directory in it) stands for its newest snapshot, and in `verify` for all of them. Transaction \
logs are not read, so writes after the snapshot are not included.

Files are streamed, whatever their size. `verify` needs up to 64 MiB of memory, `compare` about \
40 bytes for each znode of LEFT, and `export --ncdu` about 150 bytes for each znode.

Exit codes: 0 success; 1 a snapshot is damaged, or the snapshots differ; 2 wrong arguments, or a \
file cannot be read.

Examples:
  oxkeeper snapshot verify /var/lib/oxkeeper
  oxkeeper snapshot big /var/lib/oxkeeper
  oxkeeper snapshot compare zk-0/snapshot.5 zk-1/snapshot.5
  oxkeeper snapshot export snapshot.5 | jq -r 'select(.path == \"/app\") | .data | @base64d'";

/// Inspect, verify, compare and export snapshots
#[derive(Args, Debug)]
#[command(after_help = AFTER_HELP)]
pub struct SnapshotArgs {
    #[command(subcommand)]
    task: Task,
}

#[derive(Subcommand, Debug)]
enum Task {
    /// Count the znodes, data, sessions and ACLs in a snapshot
    Summary(ReadArgs),
    /// Check that snapshots are intact
    Verify(ReadArgs),
    /// List the znodes that differ between two snapshots
    Compare(CompareArgs),
    /// Print every znode as one line of JSON, with its data in base64
    #[command(after_help = "The output is JSON with either value of -o.")]
    Export(ExportArgs),
    /// List the largest znodes, those with the most children, and the largest subtrees
    Big(BigArgs),
}

#[derive(Args, Debug)]
struct ReadArgs {
    /// Snapshots, or directories that contain them
    #[arg(value_name = "FILE", required = true)]
    files: Vec<PathBuf>,
    #[command(flatten)]
    output: OutputArgs,
}

#[derive(Args, Debug)]
struct CompareArgs {
    /// The first snapshot, or a directory. Znodes that only it has are marked with -
    left: PathBuf,
    /// The second snapshot, or a directory. Znodes that only it has are marked with +
    right: PathBuf,
    /// Compare only data and ACLs. Use this for snapshots of different ensembles, whose zxids,
    /// versions and timestamps differ
    #[arg(long)]
    ignore_stat: bool,
    #[command(flatten)]
    output: OutputArgs,
}

#[derive(Args, Debug)]
struct ExportArgs {
    /// A snapshot, or a directory for its newest snapshot
    #[arg(value_name = "FILE")]
    file: PathBuf,
    /// Print only names and sizes, as one JSON document that `ncdu -f` can browse
    #[arg(long)]
    ncdu: bool,
    #[command(flatten)]
    _output: OutputArgs,
}

#[derive(Args, Debug)]
struct BigArgs {
    /// A snapshot, or a directory for its newest snapshot
    #[arg(value_name = "FILE")]
    file: PathBuf,
    /// The number of entries in each list
    #[arg(short = 'n', long, default_value_t = 10, value_name = "N")]
    lines: usize,
    /// The depth of the subtrees whose data is added up: 2 means paths such as /app/config
    #[arg(long, default_value_t = 2, value_name = "N",
        value_parser = clap::value_parser!(u16).range(1..=100))]
    depth: u16,
    #[command(flatten)]
    output: OutputArgs,
}

/// Runs one of the subcommands.
pub fn run(args: &SnapshotArgs) -> Result<Verdict, Failure> {
    match &args.task {
        Task::Summary(args) => summary(args),
        Task::Verify(args) => verify(args),
        Task::Compare(args) => compare(args),
        Task::Export(args) => export(args),
        Task::Big(args) => big(args),
    }
}

fn summary(args: &ReadArgs) -> Result<Verdict, Failure> {
    let mut verdict = Verdict::Fine;
    for argument in &args.files {
        let path = files::newest(Kind::Snapshot, argument)?;
        let (summary, damage) = snapshot::summarize(&path, &ProgressBar)?;
        match args.output.format() {
            Format::Json => print_json_line(&summary),
            Format::Text => out!("{}", summary.text()),
        }
        verdict = verdict.and(report_damage(&path, damage));
    }
    Ok(verdict)
}

fn verify(args: &ReadArgs) -> Result<Verdict, Failure> {
    let mut verdict = Verdict::Fine;
    for path in files::all(Kind::Snapshot, &args.files)? {
        let report = snapshot::verify(&path, &ProgressBar);
        let Some(report) = files::unless_purged(report, &path, &args.files)? else { continue };
        verdict = verdict.and(Verdict::of(report.whole));
        match args.output.format() {
            Format::Json => print_json_line(&report),
            Format::Text => outln!("{}", report.text()),
        }
    }
    Ok(verdict)
}

fn compare(args: &CompareArgs) -> Result<Verdict, Failure> {
    let left = files::newest(Kind::Snapshot, &args.left)?;
    let right = files::newest(Kind::Snapshot, &args.right)?;
    let mut out = Out::new();
    let mut print = |difference: &Difference<'_>| {
        let Difference { path, change, parts } = difference;
        match (args.output.format(), change) {
            (Format::Json, _) => out.json(difference),
            (Format::Text, Change::OnlyLeft) => out.line(format_args!("- {path}")),
            (Format::Text, Change::OnlyRight) => out.line(format_args!("+ {path}")),
            (Format::Text, Change::Differs) => {
                out.line(format_args!("~ {path} ({})", parts.join(", ")));
            }
        }
    };
    let compared = snapshot::compare([&left, &right], !args.ignore_stat, &ProgressBar, &mut print)?;
    if !args.output.is_json() {
        out.line(format_args!(
            "{} equal, {} differ, {} only in LEFT (-), {} only in RIGHT (+)",
            count(compared.equal, "znode"),
            grouped(compared.differing),
            grouped(compared.only_left),
            grouped(compared.only_right)
        ));
    }
    out.flush();
    let verdict = Verdict::of(compared.differing + compared.only_left + compared.only_right == 0);
    let [left_damage, right_damage] = compared.damage;
    Ok(verdict.and(report_damage(&left, left_damage)).and(report_damage(&right, right_damage)))
}

fn export(args: &ExportArgs) -> Result<Verdict, Failure> {
    let path = files::newest(Kind::Snapshot, &args.file)?;
    let damage = if args.ncdu {
        oxkeeper_scripts::toolkit::export_ncdu(&path)?
    } else {
        let mut out = Out::new();
        snapshot::export(&path, &ProgressBar, &mut |line| out.json_text(line))?
    };
    Ok(report_damage(&path, damage))
}

fn big(args: &BigArgs) -> Result<Verdict, Failure> {
    let path = files::newest(Kind::Snapshot, &args.file)?;
    let (usage, damage) = snapshot::usage(&path, args.lines, args.depth, &ProgressBar)?;
    match args.output.format() {
        Format::Json => print_json_line(&usage),
        Format::Text => out!("{}", usage.text(args.depth)),
    }
    Ok(report_damage(&path, damage))
}

/// Warns that the output is incomplete if the snapshot is damaged.
fn report_damage(path: &Path, damage: Option<Damage>) -> Verdict {
    let Some(damage) = damage else { return Verdict::Fine };
    errln!(
        "error: {}: {damage}\n  The output may be incomplete or wrong. Use an older snapshot, or \
         one of another member.",
        path.display()
    );
    Verdict::Wrong
}
