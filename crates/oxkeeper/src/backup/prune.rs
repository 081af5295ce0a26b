//! `backup prune`: applies the retention to a timeline, or deletes a whole timeline.

mod delete;

use std::time::Duration;

use clap::Args;
use oxkeeper_api::report::HexZxid;
use oxkeeper_backup::age::{self, Ages};
use oxkeeper_backup::policy::longer_retention;
use oxkeeper_backup::retention::{self, Window};
use oxkeeper_backup::verify::{self, Chain};
use oxkeeper_backup::{Catalog, Manifest};
use oxkeeper_cli_common::{Activity, Failure, OutputArgs, Table, Verdict, errln, out, output};
use oxkeeper_host::units::{count, exact_duration, size};
use serde::Serialize;

use crate::backup::common::{Timestamp, indented, recorded_retention_ms, table_within};
use crate::backup::store::{Backup, StoreArgs};
use crate::backup::{Outcome, timeline};

/// A retention of up to this many ms is waited out if the counted ages do not cover it.
const MAX_WAIT_MS: u64 = 5_000;

const AFTER_HELP: &str = "\
The command removes the chains that are not needed to restore any time within the retention, and \
the objects of interrupted uploads. The newest intact chain and the last verified chain always \
stay. It prunes the timeline of --timeline, or that of the server of --config, or else the one that \
was written last. Servers may be uploading meanwhile, and the store may be full.

A chain is removed only if both this machine's clock and the age that the backup has recorded put it \
outside the retention. That age does not grow while nothing uploads; --trust-clock ignores it.

Servers prune their own timeline by oxkeeper.backup.retention, and never touch another. Use \
--delete-timeline for a timeline that you no longer need, such as the one from before a restore. It \
refuses a timeline that was written in the last five minutes, and the only one that can be restored.

Examples:
  oxkeeper backup prune --config zoo.cfg --dry-run
  oxkeeper backup prune --store /mnt/backup/zk --retention 30d
  oxkeeper backup prune --store /mnt/backup/zk --timeline 1 --delete-timeline";

/// Remove what is older than the retention, or a whole timeline
#[derive(Args, Debug)]
#[command(after_help = AFTER_HELP)]
pub struct PruneArgs {
    /// How far back any time must stay restorable, such as 36h or 7d; 0 keeps everything
    /// [default: oxkeeper.backup.retention of --config, or the recorded one if that file has none.
    /// The file of an ensemble's member never shortens the recorded one]
    #[arg(long, value_name = "DURATION", value_parser = oxkeeper_config::parse_duration)]
    retention: Option<Duration>,
    /// Judge the age of chains by the clocks alone, also if the backup does not confirm it
    #[arg(long, conflicts_with = "delete_timeline")]
    trust_clock: bool,
    /// Show what would be removed, and change nothing
    #[arg(long)]
    dry_run: bool,
    /// Delete the whole timeline that --timeline names
    #[arg(long, requires = "timeline", conflicts_with = "retention")]
    delete_timeline: bool,
    /// Delete the timeline without asking for confirmation
    #[arg(long, short)]
    yes: bool,
    #[command(flatten)]
    store: StoreArgs,
    #[command(flatten)]
    output: OutputArgs,
}

#[derive(Serialize)]
struct Report {
    store: String,
    timeline: u32,
    dry_run: bool,
    /// The start of the retention window; `None` if everything is kept.
    keep_from: Option<Timestamp>,
    chains: Vec<Decision>,
    removed_snapshots: usize,
    removed_bytes: u64,
    /// `None` in a dry run.
    deleted_objects: Option<usize>,
}

#[derive(Serialize)]
struct Decision {
    snapshot_zxid: HexZxid,
    snapshot_time: Timestamp,
    to_zxid: HexZxid,
    stored_bytes: u64,
    kept: bool,
    reason: Reason,
}

#[derive(Clone, Copy, Serialize)]
#[serde(rename_all = "snake_case")]
enum Reason {
    Expired,
    Newest,
    NewestIntact,
    WithinRetention,
    LastVerified,
    AgeUnconfirmed,
}

/// Runs `oxkeeper backup prune`.
pub fn run(args: &PruneArgs) -> Outcome {
    let backup = args.store.open()?;
    if args.delete_timeline {
        return delete::run(args, &backup);
    }
    let catalog = backup.catalog();
    let chosen = catalog.as_ref().ok().and_then(|catalog| timeline::choose(&backup, catalog).ok());
    if args.retention.is_none() && backup.settings.is_none() {
        return Err(unknown_retention(chosen.and_then(recorded_retention_ms)));
    }
    let catalog = catalog?;
    let manifest = timeline::choose(&backup, &catalog)?;
    let retention_ms = retention_ms(args, &backup, manifest)?;
    for (number, error) in catalog.unreadable.iter().filter(|_| backup.timeline.is_none()) {
        errln!("warning: timeline {number} cannot be read, and is not pruned: {error}.");
    }
    let window_ms = i64::try_from(retention_ms).unwrap_or(i64::MAX);
    let keep_from = (window_ms > 0).then(|| Timestamp((Timestamp::now().0 - window_ms).max(0)));
    let keep_from_ms = keep_from.map_or(i64::MIN, |time| time.0);
    let mut window = Window::by_wall_clock(keep_from_ms);
    let by_clock = retention::plan(manifest, &window);
    if keep_from.is_some() && !args.trust_clock {
        window =
            confirmed_window(&catalog, manifest, (keep_from_ms, retention_ms), by_clock.snapshots);
    }
    let pruned = if args.dry_run {
        retention::plan(manifest, &window)
    } else {
        let _activity = Activity::start(format!("Pruning timeline {}", manifest.timeline));
        let pruned = retention::prune(&*backup.store, manifest.timeline, &window);
        pollster::block_on(pruned).map_err(|error| backup.failure(error))?
    };
    let report = Report {
        store: backup.name.clone(),
        timeline: manifest.timeline,
        dry_run: args.dry_run,
        keep_from,
        chains: decisions(manifest, &pruned.manifest, &by_clock.manifest, keep_from_ms),
        removed_snapshots: pruned.snapshots,
        removed_bytes: pruned.bytes,
        deleted_objects: (!args.dry_run).then_some(pruned.objects),
    };
    out!("{}", if args.output.is_json() { output::json(&report) } else { text(&report) });
    Ok(Verdict::Fine)
}

/// Returns the retention of the flag, of `--config` or of the manifest.
/// One member's file must not shorten the backup, and the setting's default is never used.
fn retention_ms(args: &PruneArgs, backup: &Backup, manifest: &Manifest) -> Result<u64, Failure> {
    let ms = |time: Duration| u64::try_from(time.as_millis()).unwrap_or(u64::MAX);
    if let Some(given) = args.retention {
        return Ok(ms(given));
    }
    let settings = backup.settings.as_ref().filter(|settings| settings.sets_retention);
    let configured_ms = settings.map(|settings| ms(settings.backup.retention));
    let decides_alone = settings.is_some_and(|settings| settings.members.len() < 2);
    let recorded_ms = recorded_retention_ms(manifest).filter(|_| !decides_alone);
    let retention_ms = longer_retention(configured_ms, recorded_ms);
    if configured_ms.is_some() && configured_ms != retention_ms {
        errln!(
            "warning: the backup keeps more than --config says. To prune more, use --retention."
        );
    }
    retention_ms.ok_or_else(|| unknown_retention(None))
}

fn unknown_retention(recorded_ms: Option<u64>) -> Failure {
    let example = match recorded_ms {
        Some(ms) => format!("--retention {}, as the last uploader had it", exact_duration(ms)),
        None => "--retention 7d".to_owned(),
    };
    Failure::usage("the retention is not known").hint(format!(
        "Say how far back the backup must reach, for example with {example}, or pass --config with \
         a zoo.cfg that sets oxkeeper.backup.retention."
    ))
}

/// Returns the window that the counted ages confirm. By the clock, `expired` snapshots would go.
fn confirmed_window(
    catalog: &Catalog,
    manifest: &Manifest,
    (keep_from_ms, retention_ms): (i64, u64),
    expired: usize,
) -> Window {
    let mut ages = Ages::default();
    ages.observe(manifest, 0);
    let now_ms = keep_from_ms.saturating_add_unsigned(retention_ms);
    let window = ages.window(retention_ms, age::idle_ms(&catalog.timelines, manifest), now_ms);
    if MAX_WAIT_MS < retention_ms || expired <= retention::plan(manifest, &window).snapshots {
        return window;
    }
    // The recorded ages are those of the last upload, which matters for so short a retention.
    std::thread::sleep(Duration::from_millis(retention_ms));
    ages.window(retention_ms, retention_ms, now_ms)
}

/// Says for each chain of `before` whether `after` still has it, and why. `by_clock` has the chains
/// that the wall clock alone would keep.
fn decisions(
    before: &Manifest,
    after: &Manifest,
    by_clock: &Manifest,
    keep_from_ms: i64,
) -> Vec<Decision> {
    let chains = verify::chains(before);
    let last_verified = chains.iter().rposition(|chain| chain.snapshot.verified.is_some());
    let decide = |(number, chain): (usize, &Chain<'_>)| {
        let is_in = |all: &Manifest| all.snapshots().any(|it| it.index == chain.snapshot.index);
        let kept = is_in(after);
        // A damaged chain is no substitute for the one before it.
        let later = &chains[number + 1..];
        let next = later.iter().find(|it| it.snapshot.damage.is_none());
        let next = next.filter(|next| std::ptr::eq(next.range, chain.range));
        let ends_ms = next.map_or(chain.range.to_ms(), |next| next.snapshot.taken_ms);
        let reason = match () {
            () if !kept => Reason::Expired,
            () if !is_in(by_clock) => Reason::AgeUnconfirmed,
            () if later.is_empty() => Reason::Newest,
            () if keep_from_ms <= ends_ms => Reason::WithinRetention,
            () if Some(number) == last_verified => Reason::LastVerified,
            () => Reason::NewestIntact,
        };
        Decision {
            snapshot_zxid: HexZxid(chain.snapshot.zxid),
            snapshot_time: Timestamp(chain.snapshot.taken_ms),
            to_zxid: HexZxid(chain.end),
            stored_bytes: chain.stored_bytes(),
            kept,
            reason,
        }
    };
    chains.iter().enumerate().map(decide).collect()
}

fn text(report: &Report) -> String {
    let mut text = match report.keep_from {
        Some(time) => {
            format!("Timeline {}: keeping every point from {time} on.\n", report.timeline)
        }
        None => format!("Timeline {}: the retention 0 keeps everything.\n", report.timeline),
    };
    let row = |chain: &Decision| {
        let action = match chain.reason {
            Reason::Expired => "remove: older than the retention",
            Reason::Newest => "keep: the newest chain",
            Reason::NewestIntact => "keep: no later chain is intact",
            Reason::WithinRetention => "keep: within the retention",
            Reason::AgeUnconfirmed => "keep: its age is not confirmed",
            Reason::LastVerified => "keep: the last verified chain",
        };
        let (from, to) = (chain.snapshot_zxid.0.to_string(), chain.to_zxid.0.to_string());
        vec![chain.snapshot_time.to_string(), from, to, size(chain.stored_bytes), action.to_owned()]
    };
    if !report.chains.is_empty() {
        let header = ["SNAPSHOT TAKEN", "FROM ZXID", "TO ZXID", ">SIZE", "ACTION"];
        text += &indented(&table_within(2, Table::new(&header, report.chains.iter().map(row))));
    }
    if report.chains.iter().any(|chain| matches!(chain.reason, Reason::AgeUnconfirmed)) {
        text += "The backup has recorded less time than this machine's clock shows: a clock has\n\
                 jumped, or nothing was uploading. If the times above are right, add --trust-clock.\n";
    }
    let chains = count(report.removed_snapshots as u64, "chain");
    let removed = format!("{chains} ({})", size(report.removed_bytes));
    text + &match report.deleted_objects {
        None => format!("Would remove {removed}. Nothing was changed.\n"),
        Some(0) if report.removed_snapshots == 0 => "There was nothing to remove.\n".to_owned(),
        Some(objects) => {
            format!("Removed {removed}, and deleted {}.\n", count(objects as u64, "object"))
        }
    }
}
