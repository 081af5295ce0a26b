//! `backup restore`: writes the data directory of a new ensemble, or hands over to [`crate::backup::into`].
//!
//! | module | job |
//! |---|---|
//! | `peers` | asks whether the ensemble is alive |
//! | `report` | prints the result |

mod peers;
mod report;
#[cfg(test)]
mod tests;

use std::path::{Path, PathBuf};

use clap::{ArgGroup, Args};
use oxkeeper_api::report::HexZxid;
use oxkeeper_backup::read::Reader;
use oxkeeper_backup::replay::znode_count;
use oxkeeper_backup::restore::{self, EPOCH_MARGIN};
use oxkeeper_backup::{Catalog, Manifest, Point, Store};
use oxkeeper_cli_common::{
    Activity, Failure, OutputArgs, Verdict, errln, out, output, servers, signals,
};
use oxkeeper_config::BackupSettings;
use oxkeeper_config::members_file::MembersFile;
use oxkeeper_data_files::new_directory::{Obstacle, Staging, Target};
use oxkeeper_data_files::progress;
use oxkeeper_host::units::grouped;
use oxkeeper_proto::{Epoch, Zxid};

use self::report::{Restored, Skipped};
use crate::backup::common::{ACTIVE_MS, Timestamp};
use crate::backup::into::IntoArgs;
use crate::backup::store::{Backup, PointArgs, StoreArgs};
use crate::backup::{Outcome, into};

const HEADING: &str = "Restoring to a data directory";
/// The highest epoch that `--epoch` accepts. It leaves room for elections and for a later restore.
const MAX_EPOCH: Epoch = i32::MAX as Epoch - 3 * EPOCH_MARGIN;

const AFTER_HELP: &str = "\
With --to, the command writes the data directory of a new ensemble, from which Oxkeeper and Apache \
ZooKeeper can start. Run it on every member before you start any of them, or copy one result to \
all. A member that joins later, or has lost its disk, starts with an empty dataDir instead; the \
dataDir of --config is refused while a quorum of its ensemble runs. The command never writes into a \
directory that holds data, and a failure leaves nothing behind. Sessions and ephemeral \
znodes are removed. Znodes keep the versions that they had at the point. Sequence counters are \
raised above every number that the backup shows as issued later. The new ensemble begins 1000 \
epochs above the backup's highest, so zxids never go back.

With --into, the command puts one subtree back into a running ensemble, after showing the \
difference. It uses ordinary writes, so sessions go on, watches fire, and versions and zxids grow. \
Ephemeral znodes are neither restored nor changed. A znode that was deleted and created again is \
another znode, and stays as it is. More than 8 MiB of data pass through a temporary file, whose \
directory TMPDIR selects.

--bootstrap is for init containers, in which every member runs the command before each start. It \
succeeds without a change if DIR or the log directory holds data, or if one of --peers serves or has \
been part of an ensemble. A replaced member then gets the current data from the leader. Nothing is \
restored either while the file in OXKEEPER_MEMBERS_FILE records an ensemble, unless \
OXKEEPER_REPLACES_ENSEMBLE has that ensemble's id. A timeline that a later one has replaced is \
refused, unless you add --epoch.

Examples:
  oxkeeper backup restore --config zoo.cfg --to /var/lib/oxkeeper
  oxkeeper backup restore --store s3://backups/zk --to ./restored --time \"yesterday 14:30\"
  oxkeeper backup restore --config zoo.cfg --into zk1:2181 --path /prod --time \"1 hour ago\"
  oxkeeper backup restore --store /mnt/backup/zk --timeline 1 --to /data \\
    --bootstrap --peers zk-0:2181,zk-1:2181,zk-2:2181";

/// Restore a point in time to a new data directory, or a subtree into a running ensemble
#[derive(Args, Debug)]
#[command(after_help = AFTER_HELP)]
#[command(group = ArgGroup::new("destination").required(true).args(["to", "into"]))]
pub struct RestoreArgs {
    #[command(flatten)]
    point: PointArgs,
    /// Accept a tree whose digest or znode count differs from what the server recorded
    #[arg(long)]
    ignore_mismatches: bool,
    /// The dataDir of the new server. It must be missing, or hold no data; it may contain myid
    #[arg(long, value_name = "DIR", help_heading = HEADING)]
    #[arg(conflicts_with_all = ["path", "dry_run", "delete_extra", "skip_counters"])]
    #[arg(conflicts_with_all = ["change_ephemeral_parents", "overwrite_recreated"])]
    to: Option<PathBuf>,
    /// The dataLogDir of the new server, to check that it holds no old logs [default: that of
    /// --config, if DIR is its dataDir]
    #[arg(long, value_name = "DIR", conflicts_with = "into", help_heading = HEADING)]
    log_dir: Option<PathBuf>,
    /// Begin in this epoch, if the old ensemble may have reached the default one [default: 1000
    /// above the backup's highest]
    #[arg(long, value_name = "N", conflicts_with = "into", help_heading = HEADING)]
    #[arg(value_parser = clap::value_parser!(u32).range(1..=i64::from(MAX_EPOCH)))]
    epoch: Option<Epoch>,
    /// Succeed without a change if DIR holds data or one of --peers serves. Requires --timeline
    #[arg(long, conflicts_with = "into", requires = "timeline", help_heading = HEADING)]
    bootstrap: bool,
    /// The client addresses of the members for --bootstrap, as host:port,host:port
    #[arg(long, value_name = "SERVERS", conflicts_with = "into", requires = "bootstrap")]
    #[arg(help_heading = HEADING)]
    peers: Option<String>,
    #[command(flatten)]
    into: IntoArgs,
    #[command(flatten)]
    store: StoreArgs,
    #[command(flatten)]
    output: OutputArgs,
}

/// Runs `oxkeeper backup restore`.
pub fn run(args: &RestoreArgs) -> Outcome {
    let Some(to) = &args.to else {
        return restore_into(args);
    };
    // An invalid file is reported when the store is opened, which `--bootstrap` may never do.
    let settings = args.store.config.as_deref().and_then(|file| BackupSettings::load(file).ok());
    let configured = settings.and_then(|it| it.data).map(|data| (data.data_dir, data.log_dir));
    let target = Target::new(to, args.log_dir.as_deref(), configured)?;
    let is_json = args.output.is_json();
    let text = match restore(args, &target)? {
        Ok(restored) if is_json => output::json(&restored),
        Ok(restored) => restored.text(),
        Err(skipped) if is_json => output::json(&skipped),
        Err(skipped) => skipped.message + "\n",
    };
    out!("{text}");
    Ok(Verdict::Fine)
}

/// Selects the point, and lets [`into::run`] restore a part of its tree.
fn restore_into(args: &RestoreArgs) -> Outcome {
    args.into.check()?;
    let backup = args.store.open()?;
    let until = args.point.resolve();
    let catalog = catalog(&backup)?;
    let point = backup.select(&catalog, until)?;
    into::run(&args.into, &backup, &catalog, point, args.ignore_mismatches, args.output.format())?;
    Ok(Verdict::Fine)
}

/// Restores to `target`. The inner error says why `--bootstrap` has nothing to do.
fn restore(args: &RestoreArgs, target: &Target) -> Result<Result<Restored, Skipped>, Failure> {
    // An empty server runs while it waits for a restore, and so leaves files.
    let permits_restore = |file: MembersFile| file.read().is_ok_and(|it| it.ensemble_id.is_none());
    if MembersFile::from_env().filter(|_| args.bootstrap).is_none_or(permits_restore) {
        target.clear_if_blank()?;
    }
    // A member with data must start even if the store is gone, so this comes first.
    if let Some(skipped) = check(args, target)? {
        return Ok(Err(skipped));
    }
    let backup = args.store.open()?;
    let until = args.point.resolve();
    let catalog = catalog(&backup)?;
    let point = backup.select(&catalog, until)?;
    let later = restore::restored_later(&catalog.timelines, point);
    refuse_replaced_timeline(args, &catalog, point, &later)?;
    let epoch = epoch(args, &catalog, point, &later)?;
    refuse_running_ensemble(args, target, &backup, epoch)?;
    refuse_late_member(args, target, &later)?;
    signals::remove_scratch_first();
    let staging = Staging::begin(target)?;
    let mut tree = backup.read(&catalog, until, args.ignore_mismatches)?;
    let (zxid, znodes_at_point) = (tree.state.last_zxid(), znode_count(&tree.state));

    let activity = Activity::start("Reading the later transactions");
    let name = Path::new("the later transactions");
    let progress = progress::counter(&activity, name, later_bytes(point, &later));
    let prepared =
        restore::prepare(&*backup.store, point, &later, &mut tree.state, epoch, &progress);
    drop(progress);
    let prepared = prepared.map_err(|error| backup.failure(error))?;
    let znodes = znode_count(&tree.state);
    staging.write(&tree.state, &|written| {
        activity.set_message(format!("Writing znode {} of {}", grouped(written), grouped(znodes)));
    })?;
    drop(activity);

    if let Some(skipped) = check(args, target)? {
        return Ok(Err(skipped));
    }
    let belongs_to_root = staging.belongs_to_root();
    staging.publish()?;

    let mut own = report::warnings_of(&prepared);
    own.extend(timeline_warnings(args, &catalog, point));
    own.iter().for_each(|warning| errln!("warning: {warning}."));
    let earlier = catalog.warnings.iter().map(ToString::to_string).chain(tree.warnings.clone());
    let snapshot = point.range.snapshots.iter().rfind(|snapshot| snapshot.zxid == tree.snapshot);
    let restored = Restored {
        restored: true,
        directory: target.data_dir.display().to_string(),
        store: backup.name.clone(),
        timeline: point.manifest.timeline,
        zxid: HexZxid(zxid),
        time: tree.time_ms.or_else(|| time_of(&*backup.store, point, zxid)).map(Timestamp),
        snapshot_zxid: HexZxid(tree.snapshot),
        snapshot_time: snapshot.map(|snapshot| Timestamp(snapshot.taken_ms)),
        transactions: tree.transactions,
        digests_compared: tree.digests_compared,
        znode_count_compared: tree.count_compared,
        znodes_at_point,
        znodes,
        sessions_removed: prepared.sessions as u64,
        ephemerals_removed: prepared.ephemerals as u64,
        counters_raised: prepared.counters as u64,
        new_zxid: HexZxid(prepared.zxid),
        epoch,
        lost_acls: prepared.lost_acls,
        warnings: earlier.chain(own).collect(),
        next_steps: match args.bootstrap {
            true => Vec::new(),
            false => report::next_steps(target, belongs_to_root, &tree.state),
        },
    };
    // The process ends soon, and freeing millions of znodes one by one would take seconds.
    std::mem::forget(tree);
    Ok(Ok(restored))
}

/// Reads the manifests. Only that of the restored timeline must be readable.
fn catalog(backup: &Backup) -> Result<Catalog, Failure> {
    let activity = Activity::start(format!("Reading the manifests of {}", backup.name));
    let catalog =
        restore::readable_catalog(&*backup.store).map_err(|error| backup.failure(error))?;
    drop(activity);
    for warning in &catalog.warnings {
        errln!("warning: {warning}. The other copy of this manifest is used instead.");
    }
    if let Some((number, error)) = catalog.unreadable.first()
        && let Some(readable) = catalog.timelines.last().filter(|_| backup.timeline.is_none())
    {
        return Err(backup.failure(error.clone()).hint(format!(
            "Timeline {number} may be the one that you need. To restore another one, name it, \
             as in --timeline {}.",
            readable.timeline
        )));
    }
    Ok(catalog)
}

/// Checks the directories, the members file and the peers. Returns why `--bootstrap` has nothing to
/// do, if so.
fn check(args: &RestoreArgs, target: &Target) -> Result<Option<Skipped>, Failure> {
    let peers = args.peers.as_deref().filter(|peers| !peers.is_empty());
    let peers = peers.map(servers::parse).transpose()?;
    let has_data = |obstacle: &Option<Obstacle>| {
        let directory = obstacle.as_ref().and_then(Obstacle::server_directory);
        directory.filter(|_| args.bootstrap).map(|found| Skipped::has_data(target, found))
    };
    let mut obstacle = target.obstacle()?;
    let file = MembersFile::from_env().filter(|_| args.bootstrap && has_data(&obstacle).is_none());
    let recorded_id = file.map_or(Ok(None), |file| file.read().map(|it| it.ensemble_id));
    if let Ok(Some(id)) = &recorded_id {
        return Ok(Some(Skipped::ensemble_recorded(target, id)));
    }
    if let Some(peers) = peers.filter(|_| has_data(&obstacle).is_none()) {
        let _activity = Activity::start("Asking the peers");
        if let Some(living) = peers::living(&peers.servers, &args.into.access()?)? {
            return Ok(Some(Skipped::peer_lives(target, &living)));
        }
        // Asking can take seconds, and the directory must be examined last.
        obstacle = target.obstacle()?;
    }
    if let Some(skipped) = has_data(&obstacle) {
        return Ok(Some(skipped));
    }
    // An unreadable file must not keep this member from joining peers that have the data.
    if let Err(error) = recorded_id {
        return Err(Failure::new(error.to_string()).hint(
            "An ensemble may exist, so nothing was restored. Repair the file and try again. If \
             members have lost their data, create an OxkeeperTask with `recover` or `restore`.",
        ));
    }
    obstacle.map_or(Ok(None), |obstacle| Err(oxkeeper_common::Error::from(obstacle).into()))
}

/// Refuses to restore the member of `--config` while a quorum of its ensemble runs. The member could
/// not join, and its epoch would win the next election against servers that have no ensemble id.
fn refuse_running_ensemble(
    args: &RestoreArgs,
    target: &Target,
    backup: &Backup,
    epoch: Epoch,
) -> Result<(), Failure> {
    let is_checked = target.is_configured && !args.bootstrap && args.epoch.is_none();
    let ensemble = backup.settings.as_ref().and_then(|settings| settings.ensemble.as_ref());
    let Some(ensemble) = ensemble.filter(|_| is_checked) else { return Ok(()) };
    let activity = Activity::start("Looking for running members");
    let running = peers::running(ensemble)?;
    drop(activity);
    if running.is_empty() {
        return Ok(());
    }
    let is_quorum = ensemble.is_quorum(|id| running.contains(&id));
    let running = oxkeeper_admin::text::server_list(&running);
    if !is_quorum {
        // These members may also be empty, or have just been restored.
        errln!(
            "warning: a minority is still running on {running}. A member that has kept its data \
             may have writes that the backup lacks. In that case, do not start this restored \
             member: leave its dataDir empty, and run `oxkeeper recover` on the survivor"
        );
        return Ok(());
    }
    Err(Failure::new(format!(
        "the ensemble is still running on {running}, so nothing was restored"
    ))
    .hint(format!(
        "To repair this member, start it with an empty dataDir: it copies the data from the \
             leader. To restore the whole ensemble, stop all members first. If they are stopped, \
             and a proxy keeps their election ports open, add --epoch {epoch}."
    )))
}

/// Refuses to restore a member while the backup shows that a restored ensemble may be running. This
/// also works without `--config`.
fn refuse_late_member(
    args: &RestoreArgs,
    target: &Target,
    restored: &[&Manifest],
) -> Result<(), Failure> {
    let active = restored.iter().rfind(|it| Timestamp(it.written_ms).age_ms() < ACTIVE_MS);
    let Some(active) = active.filter(|_| args.epoch.is_none() && target.is_member()) else {
        return Ok(());
    };
    let epoch = restore::next_epoch(restored.iter().copied()).unwrap_or(MAX_EPOCH);
    Err(Failure::new(format!(
        "a restored ensemble may be running: it wrote timeline {} {}",
        active.timeline,
        Timestamp(active.written_ms).ago()
    ))
    .hint(format!(
        "To add this member to that ensemble, start it with an empty dataDir. A restored member \
         could not join it. To restore the whole ensemble again, stop all \
         members and add --epoch {epoch}."
    )))
}

/// Refuses to let `--bootstrap` restore a timeline whose data has been restored before, because the
/// command stays in an init container. Any restore is refused if a later timeline is unreadable,
/// because its zxids could be issued again. `--epoch` consents, and is too low at any later loss.
fn refuse_replaced_timeline(
    args: &RestoreArgs,
    catalog: &Catalog,
    point: Point<'_>,
    later: &[&Manifest],
) -> Result<(), Failure> {
    if args.epoch.is_some() {
        return Ok(());
    }
    let number = point.manifest.timeline;
    let unreadable = catalog.unreadable.iter().rfind(|(other, _)| number < *other);
    let what = match (later.last().filter(|_| args.bootstrap), unreadable) {
        (Some(newer), _) => format!("timeline {} has replaced timeline {number}", newer.timeline),
        (None, Some((other, error))) => {
            format!("timeline {other} may have replaced timeline {number} ({error})")
        }
        (None, None) => return Ok(()),
    };
    // Each unreadable timeline may have begun with a restore, which skips epochs.
    let skipped = EPOCH_MARGIN.saturating_mul(2 * catalog.unreadable.len() as Epoch);
    let epoch = restore::next_epoch(&catalog.timelines).unwrap_or(MAX_EPOCH);
    let epoch = epoch.saturating_add(skipped).min(MAX_EPOCH);
    Err(Failure::new(format!("{what}, so nothing was restored")).hint(format!(
        "Restore the later timeline, which has the later writes. To go back to timeline {number} \
         on purpose, add --epoch {epoch}. In the chart that is backup.restore.epoch, and for the \
         operator the field `epoch` next to `timeline`."
    )))
}

/// Chooses the epoch of the new ensemble.
fn epoch(
    args: &RestoreArgs,
    catalog: &Catalog,
    point: Point<'_>,
    later: &[&Manifest],
) -> Result<Epoch, Failure> {
    // With `--bootstrap`, all members must get the same epoch, whatever other ensembles upload.
    let lowest = match args.bootstrap {
        true => restore::next_epoch(later.iter().copied().chain([point.manifest])),
        false => restore::next_epoch(&catalog.timelines),
    };
    let lowest = lowest.ok_or_else(|| {
        Failure::new("the backup has reached the highest epoch, so no higher zxids are left")
            .hint("Start an empty ensemble, and restore with --into and --path / instead.")
    })?;
    match args.epoch {
        Some(epoch) if epoch < lowest => {
            Err(Failure::usage(format!("--epoch {epoch} is too low: zxids could be issued twice"))
                .hint(format!("Use at least {lowest}, which is the default for this backup.")))
        }
        epoch => Ok(epoch.unwrap_or(lowest)),
    }
}

/// Looks up the time of the transaction `zxid`, for a point that needed no log.
fn time_of(store: &dyn Store, point: Point<'_>, zxid: Zxid) -> Option<i64> {
    let mut time_ms = None;
    let only = (Zxid(zxid.0 - 1), zxid);
    let read = Reader::new(store, point.manifest).transactions(point.range, only, &mut |payload| {
        time_ms = Some(payload.header.time_ms);
        Ok(())
    });
    read.ok().and(time_ms)
}

/// The approximate number of stored bytes that [`restore::prepare`] reads.
fn later_bytes(point: Point<'_>, restored: &[&Manifest]) -> u64 {
    let ranges = &point.manifest.ranges;
    let all = ranges.iter().chain(restored.iter().flat_map(|manifest| &manifest.ranges));
    let logs = all.flat_map(|range| &range.logs).filter(|log| point.zxid < log.last);
    let snapshots = ranges.iter().map(|range| range.first()).filter(|it| point.zxid < it.zxid);
    let sizes = logs.map(|log| log.stored_bytes).chain(snapshots.map(|it| it.stored_bytes));
    sizes.fold(0, u64::saturating_add)
}

/// Warns of what the timelines say about other ensembles.
fn timeline_warnings(args: &RestoreArgs, catalog: &Catalog, point: Point<'_>) -> Vec<String> {
    let (mut warnings, restored) = (Vec::new(), point.manifest);
    for (number, error) in &catalog.unreadable {
        warnings.push(format!(
            "timeline {number} cannot be read, so its zxids may be above the new ones, and its \
             sequence numbers may be issued again: {error}"
        ));
    }
    let latest = catalog.timelines.iter().max_by_key(|manifest| manifest.written_ms);
    let Some(latest) = latest else { return warnings };
    let (number, written) = (latest.timeline, Timestamp(latest.written_ms));
    if restored.written_ms < latest.written_ms {
        warnings.push(format!(
            "timeline {number} was written after timeline {}, last at {written}. Its changes are \
             not in this restore",
            restored.timeline
        ));
    }
    if written.age_ms() < ACTIVE_MS && !args.bootstrap {
        warnings.push(format!(
            "timeline {number} was written {}, so its ensemble may still be running. If the \
             restore replaces that ensemble, stop all its members first",
            written.ago()
        ));
    }
    warnings
}
