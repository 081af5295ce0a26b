//! `oxkeeper migrate convert`: writes a data directory from a snapshot of ClickHouse Keeper.

use std::path::{Path, PathBuf};
use std::process::ExitCode;

use clap::Args;
use oxkeeper_admin::migrate::memory;
use oxkeeper_cli_common::{Activity, Failure, OutputArgs, errln, outln, output, signals};
use oxkeeper_common::escape;
use oxkeeper_data_files::keeper::{self, ConvertError, LaterWrites, SnapshotFile, Summary};
use oxkeeper_data_files::new_directory::NewDirectory;
use oxkeeper_data_files::progress::TrackedFile;
use oxkeeper_data_files::text::shell_word;
use oxkeeper_host::units::{count, grouped, parse_size, scaled};
use serde_json::json;

const AFTER_HELP: &str = "\
The command writes the data directory of a new ensemble, from which Oxkeeper and Apache ZooKeeper \
can start. It keeps data, ACLs, versions, zxids, timestamps, sequence counters, containers and TTL \
znodes. It leaves out /keeper, sessions and ephemeral znodes. New zxids are above all old ones.

Only the snapshot is converted, so it must be newer than the last write. Stop the clients, send \
the four-letter command csnp to Keeper's leader, and stop Keeper when the snapshot is finished. \
The command refuses a snapshot if Keeper's changelog has later writes or is not found. It \
changes none of Keeper's files, never writes into a directory that holds data, and leaves nothing \
behind after a failure.

Exit codes: 0 success; 1 nothing was converted; 2 wrong arguments, or SNAPSHOT cannot be opened.

Example:
  oxkeeper migrate convert /var/lib/clickhouse/coordination/snapshots --to /var/lib/oxkeeper";

/// How to get a snapshot that has all writes.
const TAKE_SNAPSHOT: &str = "Stop Keeper's clients, send the four-letter command csnp to its \
                             leader, and convert the new snapshot when it is finished.";

/// Convert a snapshot of ClickHouse Keeper to the data directory of a new ensemble
#[derive(Args, Debug)]
#[command(after_help = AFTER_HELP)]
pub struct ConvertArgs {
    /// A snapshot file, or Keeper's snapshot directory to take its newest finished one
    snapshot: PathBuf,
    /// The dataDir of the new server. It must be missing, or hold no data; it may contain myid
    #[arg(long, value_name = "DIR")]
    to: PathBuf,
    /// The dataLogDir of the new server, to check that it holds no old logs
    #[arg(long, value_name = "DIR")]
    log_dir: Option<PathBuf>,
    /// Keeper's log_storage_path, to check for writes after the snapshot [default: the snapshot's
    /// directory, and `log` and `logs` next to it]
    #[arg(long, value_name = "DIR")]
    changelog_dir: Option<PathBuf>,
    /// Convert the snapshot even if Keeper may have later writes, which are then lost
    #[arg(long)]
    allow_lost_writes: bool,
    /// Refuse a snapshot that may need more memory than this [default: the available memory]
    #[arg(long, value_name = "MB", value_parser = parse_memory)]
    max_memory: Option<u64>,
    #[command(flatten)]
    output: OutputArgs,
}

/// Parses a size into bytes. A number without a unit is in MB.
fn parse_memory(text: &str) -> Result<u64, String> {
    let number = text.trim().trim_start_matches('+');
    scaled(number, 1_000_000).map_or_else(|| parse_size(text), Ok)
}

/// Runs the command.
pub fn run(args: &ConvertArgs) -> Result<ExitCode, Failure> {
    let snapshot =
        keeper::find_snapshot(&args.snapshot).map_err(|error| failure(&args.snapshot, error))?;
    signals::remove_scratch_first();
    let directory = NewDirectory::begin(&args.to, args.log_dir.as_deref())?;
    let (to, belongs_to_root) = (directory.path().to_owned(), directory.belongs_to_root());

    let activity = Activity::start("Converting the snapshot");
    let max_memory = args.max_memory.unwrap_or_else(memory::available);
    let converted = keeper::convert(TrackedFile::open(&snapshot.path, &activity)?, max_memory);
    let mut converted = converted.map_err(|error| failure(&snapshot.path, error))?;
    let mut warnings = std::mem::take(&mut converted.warnings);
    let log_index = snapshot.log_index.or(converted.log_index);
    let later_writes = check_changelog(args, &snapshot, log_index, &activity, &mut warnings)?;
    directory.write(&converted.state, &|written| {
        activity.set_message(format!("Writing znode {}", grouped(written)));
    })?;
    drop(activity);

    warnings.iter().for_each(|warning| errln!("warning: {}", escape::lines(warning)));
    let (summary, new_zxid) = (&converted.summary, converted.state.last_zxid());
    let steps = next_steps(&to, belongs_to_root);
    if args.output.is_json() {
        let mut document = json!(summary);
        document["snapshot"] = json!(snapshot.path.to_string_lossy());
        document["directory"] = json!(to.to_string_lossy());
        document["zxid"] = json!(summary.zxid.to_string());
        document["new_zxid"] = json!(new_zxid.to_string());
        document["later_writes"] = json!(later_writes);
        document["warnings"] = json!(warnings);
        document["next_steps"] = json!(steps);
        output::print(&output::json(&document));
    } else {
        print_summary(summary, &snapshot.path, &to);
        outln!("Keeper's last zxid was {}. New zxids follow {new_zxid}.\n\nNext:", summary.zxid);
        steps.iter().for_each(|step| outln!("  - {step}"));
    }
    // The process ends soon, and freeing millions of znodes one by one would take seconds.
    std::mem::forget(converted);
    Ok(ExitCode::SUCCESS)
}

/// Returns the number of writes after the snapshot, or `None` if that is unknown. Fails if writes
/// may be lost and the user has not allowed that.
fn check_changelog(
    args: &ConvertArgs,
    snapshot: &SnapshotFile,
    log_index: Option<u64>,
    activity: &Activity,
    warnings: &mut Vec<String>,
) -> Result<Option<u64>, Failure> {
    warnings.extend(snapshot.newer.iter().map(|name| {
        format!("The newer snapshot {name} was not used. It is unfinished, or another was named.")
    }));
    let changelogs = keeper::find_changelogs(&snapshot.path, args.changelog_dir.as_deref())?;
    if let Some(directory) = args.changelog_dir.as_ref().filter(|_| changelogs.is_empty()) {
        return Err(Failure::usage(format!("{} has no changelog files", directory.display()))
            .hint("Give --changelog-dir the log_storage_path of Keeper's configuration."));
    }
    let mut later = LaterWrites::after(log_index.unwrap_or(0));
    let mut remedy = TAKE_SNAPSHOT;
    if log_index.is_none() || changelogs.is_empty() {
        later.unknown = Some("no changelog was found for it".to_owned());
        remedy = "Keep the snapshot's file name, and name Keeper's log_storage_path with \
                  --changelog-dir.";
    } else {
        later.search(&changelogs, activity);
    }
    match later.loss() {
        Some(loss) if args.allow_lost_writes => {
            warnings.push(format!("{loss}. The new directory has only the snapshot."));
        }
        Some(loss) => {
            return Err(Failure::new(format!(
                "cannot convert {}: {loss}",
                snapshot.path.display()
            ))
            .hint(format!("{remedy} To accept the loss, add --allow-lost-writes.")));
        }
        None => {}
    }
    Ok(later.unknown.is_none().then_some(later.writes))
}

fn print_summary(summary: &Summary, snapshot: &Path, to: &Path) {
    let znodes = count(summary.znodes, "znode");
    outln!("Converted {znodes} from {} to {}.", shell_word(snapshot), shell_word(to));
    outln!(
        "Left out: /keeper, {} and {}.",
        count(summary.sessions_removed, "session"),
        count(summary.ephemerals_removed, "ephemeral znode")
    );
}

fn next_steps(to: &Path, belongs_to_root: bool) -> Vec<String> {
    let mut steps = vec![format!(
        "For an ensemble, copy {} into the dataDir of every member before you start any of them, \
         and give each its own myid file.",
        shell_word(&to.join("version-2"))
    )];
    if belongs_to_root {
        let to = shell_word(to);
        steps.push(format!("Give the files to the user of the server: chown -R USER: {to}"));
    }
    steps.push("Start the servers, and then the clients with the new addresses.".to_owned());
    steps
}

fn failure(source: &Path, error: ConvertError) -> Failure {
    let what = format!("cannot convert {}: {error}", source.display());
    let hint = match error {
        ConvertError::Io(_) => {
            return Failure::usage(what).hint("Check the path, and that this user may read it.");
        }
        ConvertError::NoSnapshot | ConvertError::Unfinished(_) => TAKE_SNAPSHOT,
        ConvertError::ZooKeeperSnapshot => "Oxkeeper reads ZooKeeper's data directory as it is.",
        ConvertError::UnknownVersion(_) => {
            "Check that the file is a snapshot of ClickHouse Keeper. For a higher version, lower \
             Keeper's write_snapshot_version and take a new snapshot. For a lower one, upgrade \
             Keeper. `oxkeeper migrate import` works without a snapshot."
        }
        ConvertError::DoesNotFit(_) => {
            "Delete or replace that znode in Keeper, and take a new snapshot."
        }
        ConvertError::TooLarge(_) => "Use a machine with more memory, or raise --max-memory.",
        _ => "Use the snapshot of another Keeper member, or take a new one with the command csnp.",
    };
    Failure::new(what).hint(hint)
}
