//! `oxkeeper snapshot`: examines and compares snapshots with [`oxkeeper_data::snapshot`].

use std::path::{Path, PathBuf};

use clap::{Args, Subcommand};
use oxkeeper_cli::{Failure, Format, Out, ProgressBar, Verdict};
use oxkeeper_data::compare::Change;
use oxkeeper_data::files::{self, Kind};
use oxkeeper_data::snapshot::{self, Damage, Difference};
use oxkeeper_data::text::{count, grouped};

const AFTER_HELP: &str = "\
FILE is a snapshot (snapshot.*, also .gz and .snappy), or a directory (dataDir, or the version-2 in
it) for the newest snapshot in it; for `verify` all of them. A server may run on the same files.
Nothing that is read is ever changed.

A file is read front to back, whatever its size. `verify` needs 64 MiB, `big` some bytes for each
parent, `compare` about 40 for each znode of LEFT, `export --ncdu` everything but the data.

Exit code: 0 all is well, 1 damaged or different, 2 wrong arguments or a file that cannot be read.

Examples:
  oxkeeper snapshot verify /var/lib/zookeeper
  oxkeeper snapshot big snapshot.100000001               what fills this ensemble?
  oxkeeper snapshot compare zk-0/snapshot.5 zk-1/snapshot.5
  oxkeeper snapshot export snapshot.5 | jq -r 'select(.path == \"/app\") | .data | @base64d'";

/// Look into snapshots, check and compare them
#[derive(Args, Debug)]
#[command(after_help = AFTER_HELP)]
pub struct SnapshotArgs {
    #[command(subcommand)]
    task: Task,
}

#[derive(Subcommand, Debug)]
enum Task {
    /// Count what is in it
    Summary(ReadArgs),
    /// Check that it is whole
    Verify(ReadArgs),
    /// Show what differs between two
    Compare(CompareArgs),
    /// Write every znode as a line of JSON, data in base64
    Export(ExportArgs),
    /// Show the largest znodes, the parents with most children, and which paths hold the data
    Big(BigArgs),
}

#[derive(Args, Debug)]
struct ReadArgs {
    /// Snapshots, or directories
    #[arg(value_name = "FILE", required = true)]
    files: Vec<PathBuf>,
    /// Text or JSON
    #[arg(short, long, value_name = "FORMAT", default_value = "text")]
    output: Format,
}

#[derive(Args, Debug)]
struct CompareArgs {
    /// One snapshot
    left: PathBuf,
    /// The other
    right: PathBuf,
    /// Data and ACLs only, not zxids, times and versions: for snapshots of two ensembles
    #[arg(long)]
    ignore_stat: bool,
    /// Text or JSON
    #[arg(short, long, value_name = "FORMAT", default_value = "text")]
    output: Format,
}

#[derive(Args, Debug)]
struct ExportArgs {
    /// A snapshot
    #[arg(value_name = "FILE")]
    file: PathBuf,
    /// Names and sizes as one document that `ncdu -f` shows
    #[arg(long)]
    ncdu: bool,
}

#[derive(Args, Debug)]
struct BigArgs {
    /// A snapshot
    #[arg(value_name = "FILE")]
    file: PathBuf,
    /// Lines in each list
    #[arg(short = 'n', long, default_value_t = 10, value_name = "N")]
    lines: usize,
    /// Names of a path by which data is summed
    #[arg(long, default_value_t = 2, value_name = "N",
        value_parser = clap::value_parser!(u16).range(1..=100))]
    depth: u16,
    /// Text or JSON
    #[arg(short, long, value_name = "FORMAT", default_value = "text")]
    output: Format,
}

/// `oxkeeper snapshot …`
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
    let mut out = Out::new();
    let mut verdict = Verdict::Fine;
    for argument in &args.files {
        let path = files::newest(Kind::Snapshot, argument)?;
        let (summary, damage) = snapshot::summarize(&path, &ProgressBar)?;
        match args.output {
            Format::Json => out.json(&summary),
            Format::Text => out.text(summary.text()),
        }
        out.flush();
        verdict = verdict.and(report_damage(&path, damage));
    }
    Ok(verdict)
}

fn verify(args: &ReadArgs) -> Result<Verdict, Failure> {
    let mut out = Out::new();
    let mut verdict = Verdict::Fine;
    for path in files::all(Kind::Snapshot, &args.files)? {
        let report = snapshot::verify(&path, &ProgressBar)?;
        verdict = verdict.and(Verdict::of(report.whole));
        match args.output {
            Format::Json => out.json(&report),
            Format::Text => out.line(report.text()),
        }
        out.flush();
    }
    Ok(verdict)
}

fn compare(args: &CompareArgs) -> Result<Verdict, Failure> {
    let left = files::newest(Kind::Snapshot, &args.left)?;
    let right = files::newest(Kind::Snapshot, &args.right)?;
    let mut out = Out::new();
    let mut print = |difference: &Difference<'_>| {
        let Difference { path, change, parts } = difference;
        match (args.output, change) {
            (Format::Json, _) => out.json(difference),
            (Format::Text, Change::OnlyLeft) => out.line(format_args!("- {path}")),
            (Format::Text, Change::OnlyRight) => out.line(format_args!("+ {path}")),
            (Format::Text, Change::Differs) => {
                out.line(format_args!("~ {path} ({})", parts.join(", ")));
            }
        }
    };
    let compared = snapshot::compare([&left, &right], !args.ignore_stat, &ProgressBar, &mut print)?;
    if args.output == Format::Text {
        out.line(format_args!(
            "{} alike, {} differ, {} only in the left one (-), {} only in the right one (+)",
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
    match args.output {
        Format::Json => Out::new().json(&usage),
        Format::Text => Out::new().text(usage.text(args.depth)),
    }
    Ok(report_damage(&path, damage))
}

/// Warns that the output is incomplete if the snapshot is damaged.
fn report_damage(path: &Path, damage: Option<Damage>) -> Verdict {
    let Some(damage) = damage else { return Verdict::Fine };
    eprintln!("error: {}: {damage}. What is shown is what stands before that.", path.display());
    Verdict::Wrong
}
