//! `backup list`: shows the timelines of a backup, and the points that can be restored.

use clap::Args;
use oxkeeper_backup::manifest::Range;
use oxkeeper_backup::object::Object;
use oxkeeper_backup::verify::{self, Chain};
use oxkeeper_backup::{Manifest, Store};
use oxkeeper_cli::backup::StoreArgs;
use oxkeeper_cli::{Activity, OutputArgs, Verdict, errln, out, outln, output};
use oxkeeper_config::report::HexZxid;
use oxkeeper_data::text::size;
use oxkeeper_files::escape;
use serde::Serialize;

use crate::Outcome;
use crate::common::{Timestamp, fields, indented, no_timeline};

const AFTER_HELP: &str = "\
For each timeline, the command shows the ranges in which any time or zxid can be restored. Each row \
of a range is a chain: a snapshot and the transactions up to the next one. The times and zxids can \
be passed to `oxkeeper backup restore` as they are printed.

The command needs no key for an encrypted backup. It shows the results of earlier verifications, \
and checks no data itself; use `oxkeeper backup verify` for that.

Exit codes: 0 success, also for an empty backup; 1 the store or a timeline cannot be read.

Examples:
  oxkeeper backup list --config zoo.cfg
  oxkeeper backup list --store s3://backups/zk -o json | jq -r '.timelines[].ranges[].to'";

/// List the ranges of time that can be restored, their sizes and their verifications
#[derive(Args, Debug)]
#[command(after_help = AFTER_HELP)]
pub struct ListArgs {
    #[command(flatten)]
    store: StoreArgs,
    #[command(flatten)]
    output: OutputArgs,
}

#[derive(Serialize)]
struct Listing {
    store: String,
    timelines: Vec<Timeline>,
    unreadable: Vec<Unreadable>,
    warnings: Vec<String>,
}

#[derive(Serialize)]
struct Unreadable {
    timeline: u32,
    error: String,
}

#[derive(Serialize)]
struct Timeline {
    timeline: u32,
    ensemble_id: Option<String>,
    last_upload: Timestamp,
    last_upload_by: String,
    stored_bytes: u64,
    /// `age`, `none` or `mixed`; `None` if no object tells.
    encryption: Option<&'static str>,
    ranges: Vec<RangeEntry>,
    gaps: Vec<Gap>,
}

#[derive(Serialize)]
struct RangeEntry {
    from: Timestamp,
    to: Timestamp,
    from_zxid: HexZxid,
    to_zxid: HexZxid,
    stored_bytes: u64,
    chains: Vec<ChainEntry>,
}

/// A time between two ranges, in which nothing can be restored.
#[derive(Serialize)]
struct Gap {
    from: Timestamp,
    to: Timestamp,
}

#[derive(Serialize)]
struct ChainEntry {
    snapshot_zxid: HexZxid,
    snapshot_time: Timestamp,
    to_zxid: HexZxid,
    stored_bytes: u64,
    verified: Option<Verification>,
    damage: Option<String>,
}

#[derive(Serialize)]
struct Verification {
    time: Timestamp,
    /// `restore` or `stream`.
    method: &'static str,
    to_zxid: HexZxid,
    /// When the tree was last built and compared.
    restored: Option<Timestamp>,
}

/// Runs `oxkeeper backup list`.
pub fn run(args: &ListArgs) -> Outcome {
    let backup = args.store.open()?;
    let catalog = backup.catalog()?;
    let is_wanted = |number: u32| backup.timeline.is_none_or(|wanted| wanted == number);
    let activity = Activity::start(format!("Reading the indexes of {}", backup.name));
    let timelines = catalog.timelines.iter().filter(|manifest| is_wanted(manifest.timeline));
    let unreadable = catalog.unreadable.iter().filter(|(number, _)| is_wanted(*number));
    let listing = Listing {
        store: backup.name.clone(),
        timelines: timelines.map(|manifest| timeline(&*backup.store, manifest)).collect(),
        unreadable: unreadable
            .map(|(timeline, error)| Unreadable { timeline: *timeline, error: error.to_string() })
            .collect(),
        warnings: catalog.warnings.iter().map(ToString::to_string).collect(),
    };
    drop(activity);
    let is_empty = listing.timelines.is_empty() && listing.unreadable.is_empty();
    if is_empty && backup.timeline.is_some() {
        return Err(no_timeline(&backup, &catalog));
    }
    if args.output.is_json() {
        out!("{}", output::json(&listing));
    } else if is_empty {
        outln!("There is no backup at {}: nothing has been uploaded to it.", listing.store);
    } else {
        out!("{}", listing.timelines.iter().map(text).collect::<Vec<_>>().join("\n"));
    }
    for Unreadable { timeline, error } in &listing.unreadable {
        errln!("error: timeline {timeline} cannot be read: {}", escape::field(error));
    }
    Ok(Verdict::of(listing.unreadable.is_empty()))
}

fn timeline(store: &dyn Store, manifest: &Manifest) -> Timeline {
    let chains = verify::chains(manifest);
    let ranges: Vec<_> = manifest.restorable().map(|it| range(it, &chains)).collect();
    Timeline {
        timeline: manifest.timeline,
        ensemble_id: manifest.ensemble.as_ref().map(|ensemble| ensemble.id.clone()),
        last_upload: Timestamp(manifest.written_ms),
        last_upload_by: manifest.writer.clone(),
        stored_bytes: manifest.ranges.iter().map(Range::stored_bytes).fold(0, u64::saturating_add),
        encryption: encryption(store, manifest),
        gaps: ranges.windows(2).map(|pair| Gap { from: pair[0].to, to: pair[1].from }).collect(),
        ranges,
    }
}

fn range(range: &Range, chains: &[Chain<'_>]) -> RangeEntry {
    let first = range.first().exact_from;
    let chain = |chain: &Chain<'_>| ChainEntry {
        snapshot_zxid: HexZxid(chain.snapshot.zxid),
        snapshot_time: Timestamp(chain.snapshot.taken_ms),
        to_zxid: HexZxid(chain.end),
        stored_bytes: chain.stored_bytes(),
        verified: chain.snapshot.verified.map(|it| Verification {
            time: Timestamp(it.time_ms),
            method: if it.restored_ms == Some(it.time_ms) { "restore" } else { "stream" },
            to_zxid: HexZxid(it.zxid),
            restored: it.restored_ms.map(Timestamp),
        }),
        damage: chain.snapshot.damage.clone(),
    };
    RangeEntry {
        from: Timestamp(range.from_ms()),
        to: Timestamp(range.to_ms()),
        from_zxid: HexZxid(first),
        to_zxid: HexZxid(range.end.last.max(first)),
        stored_bytes: range.stored_bytes(),
        chains: chains.iter().filter(|it| std::ptr::eq(it.range, range)).map(chain).collect(),
    }
}

/// Tells the encryption from the names of the recent logs, and of the oldest and newest snapshot.
fn encryption(store: &dyn Store, manifest: &Manifest) -> Option<&'static str> {
    let mut snapshots = manifest.snapshots();
    let parts = [snapshots.next(), snapshots.next_back()].into_iter().flatten().flat_map(|it| {
        // Finding damage is the job of `verify`.
        pollster::block_on(it.index.read_index::<Object>(store, manifest)).unwrap_or_default()
    });
    let logs = manifest.ranges.iter().flat_map(|range| &range.logs).filter(|log| log.level == 0);
    let objects = parts.chain(logs.map(|log| log.object.clone()));
    let kinds = objects.map(|object| if object.name.ends_with(".age") { "age" } else { "none" });
    kinds.reduce(|one, other| if one == other { one } else { "mixed" })
}

fn text(timeline: &Timeline) -> String {
    let Timeline { last_upload, last_upload_by, .. } = timeline;
    let encryption = match timeline.encryption {
        Some("mixed") => "age, but some objects are not encrypted",
        other => other.unwrap_or("unknown"),
    };
    let ensemble = timeline.ensemble_id.as_deref();
    let mut text = format!("Timeline {}\n", timeline.timeline);
    text += &fields(&[
        ("Ensemble id", ensemble.unwrap_or("none (standalone, or Apache ZooKeeper)").to_owned()),
        ("Last upload", format!("{last_upload} ({}) by {last_upload_by}", last_upload.ago())),
        ("Size", size(timeline.stored_bytes)),
        ("Encryption", encryption.to_owned()),
    ]);
    if timeline.ranges.is_empty() {
        text += "\n  No point can be restored yet.\n";
    }
    for (number, range) in timeline.ranges.iter().enumerate() {
        text += &format!("\n{}", indented(&range_text(range)));
        if let Some(Gap { from, to }) = timeline.gaps.get(number) {
            text += &format!("\n  Gap: nothing between {from} and {to} can be restored.\n");
        }
    }
    text
}

fn range_text(range: &RangeEntry) -> String {
    let RangeEntry { from, to, from_zxid: HexZxid(first), to_zxid: HexZxid(last), .. } = range;
    let bytes = size(range.stored_bytes);
    let mut text = format!("Restorable from {from} to {to} (zxids {first} to {last}, {bytes})\n");
    let row = |chain: &ChainEntry| {
        vec![
            chain.snapshot_time.to_string(),
            chain.snapshot_zxid.0.to_string(),
            chain.to_zxid.0.to_string(),
            size(chain.stored_bytes),
            verification_text(chain),
        ]
    };
    let header = ["SNAPSHOT TAKEN", "FROM ZXID", "TO ZXID", ">SIZE", "VERIFIED"];
    text += &indented(&output::table(&header, range.chains.iter().map(row)));
    for chain in &range.chains {
        if let Some(damage) = &chain.damage {
            let (zxid, damage) = (chain.snapshot_zxid.0, escape::field(damage));
            text += &format!("  The chain from {zxid} is damaged: {damage}.\n");
        }
    }
    text
}

fn verification_text(chain: &ChainEntry) -> String {
    let verified = match (&chain.damage, &chain.verified) {
        (Some(_), _) => return "DAMAGED".to_owned(),
        (None, None) => return "never".to_owned(),
        (None, Some(verified)) => verified,
    };
    let mut text = format!("{} by {}", verified.time.ago(), verified.method);
    if verified.to_zxid < chain.to_zxid {
        text += &format!(", up to {}", verified.to_zxid.0);
    }
    if let Some(restored) = verified.restored.filter(|restored| *restored != verified.time) {
        text += &format!("; {} by restore", restored.ago());
    }
    text
}
