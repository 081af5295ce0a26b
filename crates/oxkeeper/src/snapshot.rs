//! `oxkeeper snapshot`: examines and compares snapshots with [`oxkeeper_data_files::snapshot`].

use std::path::PathBuf;

use clap::{Args, Subcommand};
use oxkeeper_cli_common::point_in_time::TimeOrZxid;
use oxkeeper_cli_common::{
    Failure, Format, Out, OutputArgs, ProgressBar, Verdict, out, outln, terminal,
};
use oxkeeper_data_files::compare::Change;
use oxkeeper_data_files::files::{self, Kind};
use oxkeeper_data_files::snapshot::{self, Difference};
use oxkeeper_host::units::{count, grouped};

use crate::backup::source::{Request, SourceArgs};
use crate::log::print_json_line;

const AFTER_HELP: &str = "\
These commands read the files of Oxkeeper and of Apache ZooKeeper, and change nothing. The server \
may be running. A SOURCE is a snapshot (snapshot.*, also .gz and .snappy), a directory (dataDir, \
or the version-2 directory in it), or the folder or URL of a backup. The transaction log after the \
snapshot is read too: to its end, or up to --until. If a command has several sources, a snapshot \
file stands for its own state unless you pass --until. `verify` checks only snapshots.

Applying a log takes as much memory as a server needs for the tree. Without a log, or with \
--no-log, files are streamed: `verify` needs up to 64 MiB, `compare` about 40 bytes for each znode \
of LEFT, and `export --ncdu` about 150 bytes for each znode.

Exit codes: 0 success; 1 a file is damaged, or the trees differ; 2 wrong arguments, a file cannot \
be read, or the source does not hold the point or the path.

Examples:
  oxkeeper snapshot verify /var/lib/oxkeeper
  oxkeeper snapshot big /var/lib/oxkeeper
  oxkeeper snapshot compare zk-0/snapshot.5 zk-1/snapshot.5
  oxkeeper snapshot compare /var/lib/oxkeeper --left-until \"1 hour ago\"
  oxkeeper snapshot export /var/lib/oxkeeper --path /app --until \"1 hour ago\"
  oxkeeper snapshot export snapshot.5 | jq -r 'select(.path == \"/app\") | .data | @base64d'";

const COMPARE_HELP: &str = "\
A directory or a backup stands for its latest state. A snapshot file stands for its own state: the \
log after it is read only if you give a point for that side.";

/// Inspect, verify, compare and export snapshots, also at a point in time
#[derive(Args, Debug)]
#[command(after_help = AFTER_HELP)]
pub struct SnapshotArgs {
    #[command(subcommand)]
    task: Task,
}

#[derive(Subcommand, Debug)]
enum Task {
    /// Count the znodes, data, sessions and ACLs
    Summary(SummaryArgs),
    /// Check that snapshots are intact
    Verify(ReadArgs),
    /// List the znodes that differ between two sources, or two points of one
    #[command(after_help = COMPARE_HELP)]
    Compare(Box<CompareArgs>),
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
struct SummaryArgs {
    /// Snapshots, data directories, or backups [default: the backup of --store or --config]
    #[arg(value_name = "SOURCE")]
    sources: Vec<PathBuf>,
    #[command(flatten)]
    output: OutputArgs,
    #[command(flatten)]
    read: SourceArgs,
}

#[derive(Args, Debug)]
struct CompareArgs {
    /// The first snapshot, data directory or backup. Znodes that only it has are marked with -
    /// [default: the backup of --store or --config]
    left: Option<PathBuf>,
    /// The second one. Znodes that only it has are marked with + [default: LEFT]
    #[arg(required_unless_present_any = ["left_until", "right_until"])]
    right: Option<PathBuf>,
    /// Like --until, for LEFT alone
    #[arg(long, value_name = "TIME|ZXID", value_parser = TimeOrZxid::parse)]
    #[arg(allow_hyphen_values = true, conflicts_with = "no_log")]
    left_until: Option<TimeOrZxid>,
    /// Like --until, for RIGHT alone
    #[arg(long, value_name = "TIME|ZXID", value_parser = TimeOrZxid::parse)]
    #[arg(allow_hyphen_values = true, conflicts_with = "no_log")]
    right_until: Option<TimeOrZxid>,
    /// The dataLogDir of RIGHT, if that is another server's. --log-dir then applies to LEFT alone
    #[arg(long, value_name = "DIR", conflicts_with = "no_log")]
    right_log_dir: Option<PathBuf>,
    /// Compare only data and ACLs. Use this for snapshots of different ensembles, whose zxids,
    /// versions and timestamps differ
    #[arg(long)]
    ignore_stat: bool,
    #[command(flatten)]
    output: OutputArgs,
    #[command(flatten)]
    read: SourceArgs,
}

#[derive(Args, Debug)]
struct ExportArgs {
    /// A snapshot, a data directory, or a backup [default: the backup of --store or --config]
    source: Option<PathBuf>,
    /// Print only names and sizes, as one JSON document that `ncdu -f` can browse
    #[arg(long)]
    ncdu: bool,
    #[command(flatten)]
    _output: OutputArgs,
    #[command(flatten)]
    read: SourceArgs,
}

#[derive(Args, Debug)]
struct BigArgs {
    /// A snapshot, a data directory, or a backup [default: the backup of --store or --config]
    source: Option<PathBuf>,
    /// The number of entries in each list
    #[arg(short = 'n', long, default_value_t = 10, value_name = "N")]
    lines: usize,
    /// The depth of the subtrees whose data is added up: 2 means paths such as /app/config.
    /// With --path, it counts from that znode
    #[arg(long, default_value_t = 2, value_name = "N",
        value_parser = clap::value_parser!(u16).range(1..=100))]
    depth: u16,
    #[command(flatten)]
    output: OutputArgs,
    #[command(flatten)]
    read: SourceArgs,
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

fn summary(args: &SummaryArgs) -> Result<Verdict, Failure> {
    let mut verdict = Verdict::Fine;
    let request = args.read.request(None);
    for number in 0..args.sources.len().max(1) {
        let source = args.sources.get(number).map(PathBuf::as_path);
        let is_one_of_several = args.sources.len() > 1;
        let opened = args.read.open(Request { source, is_one_of_several, ..request })?;
        let input = opened.input();
        let (summary, damage) = snapshot::summarize(&input, &ProgressBar)?;
        opened.check_path(&input, damage.as_ref())?;
        match args.output.format() {
            Format::Json => print_json_line(&summary),
            Format::Text => out!("{}", terminal::fit(&summary.text())),
        }
        verdict = verdict.and(opened.verdict(damage));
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
    let both = Request { is_one_of_several: true, ..args.read.request(args.left.as_deref()) };
    let until = |own: &Option<TimeOrZxid>| own.as_ref().map(TimeOrZxid::resolve).or(both.until);
    let left = args.read.open(Request { until: until(&args.left_until), ..both })?;
    let right = args.read.open(Request {
        source: args.right.as_deref().or(both.source),
        until: until(&args.right_until),
        log_dir: args.right_log_dir.as_deref().or(both.log_dir),
        ..both
    })?;
    let inputs = [&left.input(), &right.input()];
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
    let compared = snapshot::compare(inputs, !args.ignore_stat, &ProgressBar, &mut print)?;
    let [left_damage, right_damage] = compared.damage;
    if !inputs[1].has_subtree() {
        left.check_path(inputs[0], left_damage.as_ref().or(right_damage.as_ref()))?;
    }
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
    Ok(verdict.and(left.verdict(left_damage)).and(right.verdict(right_damage)))
}

fn export(args: &ExportArgs) -> Result<Verdict, Failure> {
    let opened = args.read.open(args.read.request(args.source.as_deref()))?;
    let (input, mut out) = (opened.input(), Out::new());
    let damage = match args.ncdu {
        true => snapshot::export_ncdu(&input, &ProgressBar, &mut |text| out.text(text))?,
        false => snapshot::export(&input, &ProgressBar, &mut |line| out.json_text(line))?,
    };
    out.flush();
    opened.check_path(&input, damage.as_ref())?;
    Ok(opened.verdict(damage))
}

fn big(args: &BigArgs) -> Result<Verdict, Failure> {
    let opened = args.read.open(args.read.request(args.source.as_deref()))?;
    let input = opened.input();
    let (usage, damage) = snapshot::usage(&input, args.lines, args.depth, &ProgressBar)?;
    opened.check_path(&input, damage.as_ref())?;
    match args.output.format() {
        Format::Json => print_json_line(&usage),
        Format::Text => out!("{}", terminal::fit(&usage.text(args.depth))),
    }
    Ok(opened.verdict(damage))
}
