//! `backup list`: shows the timelines of a backup, and the points that can be restored.

use clap::Args;
use oxkeeper_backup::manifest::Range;
use oxkeeper_backup::object::Object;
use oxkeeper_backup::verify::{self, Chain};
use oxkeeper_backup::{Manifest, Store, audit};
use oxkeeper_cli::{Activity, OutputArgs, Table, Verdict, errln, out, outln, output, terminal};
use oxkeeper_config::report::HexZxid;
use oxkeeper_files::escape;
use oxkeeper_host::units::{exact_duration, size};
use serde::Serialize;

use crate::Outcome;
use crate::backup::StoreArgs;
use crate::common::{
    Timestamp, fields, indented, no_timeline, recorded_retention_ms, table_within,
};

const AFTER_HELP: &str = "\
For each timeline, the command shows the ranges in which any time or zxid can be restored. Each row \
of a range is a chain: a snapshot and the transactions up to the next one. The times and zxids can \
be passed to `oxkeeper backup restore` as they are printed.

The command needs no key for an encrypted backup. It shows the results of earlier verifications, \
and checks that the objects of each chain exist. `oxkeeper backup verify` checks their contents.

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
    /// The public keys that the last uploader has recorded.
    age_recipients: Vec<String>,
    /// The retention that it has recorded. Zero keeps everything.
    retention_ms: Option<u64>,
    forked_from: Option<u32>,
    ranges: Vec<RangeEntry>,
    gaps: Vec<Gap>,
    /// The chains whose objects were not all found. They are part of no entry in `ranges`.
    incomplete_chains: Vec<ChainEntry>,
    clock_jumps: Vec<ClockJump>,
}

/// Two consecutive readings of the leader's clock, between which it has jumped.
#[derive(Serialize)]
struct ClockJump {
    after_zxid: HexZxid,
    from: Timestamp,
    to: Timestamp,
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
    let audited: Vec<_> = chains.iter().map(|it| (*it, missing(store, manifest, it))).collect();
    let same_range = audited.chunk_by(|one, other| std::ptr::eq(one.0.range, other.0.range));
    let complete = same_range.flat_map(|chains| chains.split(|(_, missing)| missing.is_some()));
    let ranges = complete.filter_map(|part| range(&Vec::from_iter(part.iter().map(|it| it.0))));
    let incomplete = audited.iter().filter(|(_, missing)| missing.is_some());
    let incomplete =
        incomplete.map(|(it, missing)| ChainEntry { damage: missing.clone(), ..chain(it) });
    let gaps = manifest.restorable().zip(manifest.restorable().skip(1));
    let gaps = gaps.map(|(before, after)| Gap {
        from: Timestamp(before.to_ms()),
        to: Timestamp(after.from_ms()),
    });
    let jumps = manifest.restorable().flat_map(|range| &range.clock.jumps).map(|jump| ClockJump {
        after_zxid: HexZxid(jump.after),
        from: Timestamp(jump.from_ms),
        to: Timestamp(jump.to_ms),
    });
    Timeline {
        timeline: manifest.timeline,
        ensemble_id: manifest.ensemble.as_ref().map(|ensemble| ensemble.id.clone()),
        last_upload: Timestamp(manifest.written_ms),
        last_upload_by: manifest.writer.clone(),
        stored_bytes: manifest.ranges.iter().map(Range::stored_bytes).fold(0, u64::saturating_add),
        encryption: encryption(store, manifest),
        age_recipients: manifest.policy.clone().unwrap_or_default().age_recipients,
        retention_ms: recorded_retention_ms(manifest),
        forked_from: manifest.origin.as_ref().and_then(|origin| origin.forked_from),
        ranges: ranges.collect(),
        gaps: gaps.collect(),
        incomplete_chains: incomplete.collect(),
        clock_jumps: jumps.collect(),
    }
}

/// Describes the first object of `chain` that is missing or cannot be read.
fn missing(store: &dyn Store, manifest: &Manifest, chain: &Chain<'_>) -> Option<String> {
    let number = chain.range.snapshots.iter().position(|it| std::ptr::eq(it, chain.snapshot))?;
    let found = pollster::block_on(audit::missing(store, manifest, chain.range, number));
    found.unwrap_or_else(Some).map(|error| error.to_string())
}

fn chain(chain: &Chain<'_>) -> ChainEntry {
    ChainEntry {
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
    }
}

/// Describes consecutive chains of one range. Returns `None` if there are none.
fn range(chains: &[Chain<'_>]) -> Option<RangeEntry> {
    let (Chain { range, snapshot, .. }, end) = (*chains.first()?, chains.last()?.end);
    let mut part = range.clone();
    if snapshot != range.first() || end < range.end.through {
        part.snapshots = chains.iter().map(|chain| chain.snapshot.clone()).collect();
        part.logs.retain(|log| snapshot.zxid < log.last && log.last <= end);
    }
    if end < range.end.through {
        (part.complete_ms, part.clock) = (snapshot.taken_ms, Default::default());
    }
    Some(RangeEntry {
        from: Timestamp(part.from_ms()),
        to: Timestamp(part.to_ms()),
        from_zxid: HexZxid(snapshot.exact_from),
        to_zxid: HexZxid(range.end.last.min(end).max(snapshot.exact_from)),
        stored_bytes: part.stored_bytes(),
        chains: chains.iter().map(chain).collect(),
    })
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
    let retention = match timeline.retention_ms {
        None => "not recorded".to_owned(),
        Some(0) => "everything is kept".to_owned(),
        Some(ms) => exact_duration(ms),
    };
    let mut lines = vec![
        ("Ensemble id", ensemble.unwrap_or("none (standalone, or Apache ZooKeeper)").to_owned()),
        ("Last upload", format!("{last_upload} ({}) by {last_upload_by}", last_upload.ago())),
        ("Size", size(timeline.stored_bytes)),
        ("Encryption", encryption.to_owned()),
        ("Retention", retention),
    ];
    let fork = |parent| ("Forked from", format!("timeline {parent}; this one may be a clone's"));
    lines.extend(timeline.forked_from.map(fork));
    text += &fields(&lines);
    if timeline.ranges.is_empty() && timeline.incomplete_chains.is_empty() {
        text += "\n  No point can be restored yet.\n";
    }
    let gap_text = |Gap { from, to }: &Gap| {
        format!("\n  Gap: nothing between {from} and {to} can be restored.\n")
    };
    let mut gaps = timeline.gaps.iter().peekable();
    for range in &timeline.ranges {
        while let Some(gap) = gaps.next_if(|gap| gap.to <= range.from) {
            text += &gap_text(gap);
        }
        text += &format!("\n{}", indented(&range_text(range)));
    }
    text.extend(gaps.map(gap_text));
    if !timeline.incomplete_chains.is_empty() {
        text += "\n  Incomplete chains, of which objects are missing or unreadable:\n";
        text += &indented(&chains_text(&timeline.incomplete_chains));
    }
    for ClockJump { after_zxid: HexZxid(zxid), from, to } in &timeline.clock_jumps {
        text +=
            &format!("\n  After zxid {zxid}, the leader's clock jumped\n  from {from} to {to}.\n");
    }
    terminal::fit(&text)
}

fn range_text(range: &RangeEntry) -> String {
    let RangeEntry { from, to, from_zxid: HexZxid(first), to_zxid: HexZxid(last), .. } = range;
    let bytes = size(range.stored_bytes);
    let text = format!("Restorable from {from} to {to} (zxids {first} to {last}, {bytes})\n");
    text + &chains_text(&range.chains)
}

fn chains_text(chains: &[ChainEntry]) -> String {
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
    // The caller indents the table once more.
    let mut text = indented(&table_within(4, Table::new(&header, chains.iter().map(row))));
    for chain in chains {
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
