//! `oxkeeper backup history`: lists every change of one znode with
//! [`oxkeeper_data::znode_history`].

mod show;

use clap::Args;
use oxkeeper_backup::select::Refusal;
use oxkeeper_backup::{Catalog, Manifest, Until};
use oxkeeper_cli::point_in_time::TimeOrZxid;
use oxkeeper_cli::time::iso;
use oxkeeper_cli::{Activity, Failure, Out, OutputArgs, Verdict, errln};
use oxkeeper_data::progress::{NoProgress, Progress};
use oxkeeper_data::znode_history::{self, Event, Query};
use oxkeeper_host::units::count;

use crate::backup::{Backup, StoreArgs};
use crate::source::parse_path;

const AFTER_HELP: &str = "\
Each change is shown with its time, zxid and session, and with the data, ACL and version before \
and after it. Failed requests and changes of the znode's children are not listed. A gap in the \
backup is reported, and so is any difference of the znode across it.

Text shows the first 200 bytes of data. With -o json, each change or gap is one line of JSON with \
the full data.

Examples:
  oxkeeper backup history /prod/config --store /var/backups/oxkeeper
  oxkeeper backup history /prod/config --config zoo.cfg --since \"2 hours ago\"";

/// List every change of a znode: when, by which session, before and after
#[derive(Args, Debug)]
#[command(after_help = AFTER_HELP)]
pub struct HistoryArgs {
    /// The path of the znode
    #[arg(value_parser = parse_path)]
    path: String,
    /// Leave out the changes before this zxid or time, such as 0x100000005, 2026-11-23T16:37:05Z,
    /// "yesterday 14:30" or "1 hour ago"
    #[arg(long, value_name = "TIME|ZXID", value_parser = TimeOrZxid::parse)]
    #[arg(allow_hyphen_values = true)]
    since: Option<TimeOrZxid>,
    /// Leave out the changes after this zxid or time
    #[arg(long, value_name = "TIME|ZXID", value_parser = TimeOrZxid::parse)]
    #[arg(allow_hyphen_values = true)]
    until: Option<TimeOrZxid>,
    #[command(flatten)]
    output: OutputArgs,
    #[command(flatten)]
    store: StoreArgs,
}

/// Prints the history.
pub fn run(args: &HistoryArgs) -> Result<Verdict, Failure> {
    let since = match &args.since {
        None => Until::End,
        Some(TimeOrZxid::Zxid(zxid)) => Until::Zxid(*zxid),
        Some(TimeOrZxid::Time(time)) => {
            time.echo();
            Until::Time(time.ms)
        }
    };
    let until = args.until.as_ref().map_or(Until::End, TimeOrZxid::resolve);
    let is_reversed = match (since, until) {
        (Until::Time(since), Until::Time(until)) => until < since,
        (Until::Zxid(since), Until::Zxid(until)) => until < since,
        _ => false,
    };
    if is_reversed {
        return Err(Failure::usage("--since is later than --until").hint("Swap the two values."));
    }
    let query = Query { path: &args.path, since, until };
    let backup = args.store.open()?;
    let catalog = backup.catalog()?;
    let manifest = timeline(&backup, &catalog, query)?;
    let span = span(manifest, query);
    let query = Query { until: end_of_query(&backup, &catalog, manifest, until), ..query };
    let (mut out, mut changes) = (Out::new(), 0);
    // A spinner would garble the changes that are printed to the same terminal.
    let activity = (!std::io::IsTerminal::is_terminal(&std::io::stdout()))
        .then(|| Activity::start(format!("Reading {}", backup.name)));
    let progress: &dyn Progress = activity.as_ref().map_or(&NoProgress, |activity| activity);
    let end = znode_history::follow(&*backup.store, manifest, query, progress, &mut |event| {
        changes += u64::from(matches!(event, Event::Change(_)));
        match args.output.is_json() {
            true => out.json(&show::json(&args.path, manifest.timeline, &event)),
            false => out.text(show::text(&event)),
        }
        if activity.is_none() {
            out.flush();
        }
    });
    drop(activity);
    out.flush();
    let end = end.map_err(|error| {
        let failure = backup.failure(error);
        Failure { what: format!("the history is incomplete: {}", failure.what), ..failure }
    })?;
    let end = match (until, end) {
        (Until::End, None) => " At the end it does not exist.".to_owned(),
        (Until::End, Some(znode)) => format!(" At the end it has version {}.", znode.version),
        _ => String::new(),
    };
    let changes = count(changes, "change");
    errln!("{changes} of {} in timeline {}{span}.{end}", args.path, manifest.timeline);
    Ok(Verdict::Fine)
}

/// Converts a time to a zxid if a clock has jumped, since the history would otherwise end at the
/// first transaction with a wrong time. In doubt, it returns the latest zxid that may be meant.
fn end_of_query(backup: &Backup, catalog: &Catalog, manifest: &Manifest, until: Until) -> Until {
    let has_jumps = manifest.ranges.iter().any(|range| !range.clock.jumps.is_empty());
    if !has_jumps || !matches!(until, Until::Time(_)) {
        return until;
    }
    errln!("warning: the leader's clock has jumped in this timeline, so some times may be wrong.");
    let zxid = match catalog.select(&*backup.store, Some(manifest.timeline), until) {
        Ok(point) => Some(point.zxid),
        Err(Refusal::ClockJump { choices, .. }) => choices.last().map(|choice| choice.zxid),
        Err(Refusal::Outside { after: None, .. }) => Some(manifest.highest_zxid()),
        Err(_) => None,
    };
    zxid.map_or(until, Until::Zxid)
}

/// Chooses the timeline that has a part of the queried span. Among several, the newest is chosen
/// only if it continues the others, as in a restore.
fn timeline<'a>(
    backup: &Backup,
    catalog: &'a Catalog,
    query: Query<'_>,
) -> Result<&'a Manifest, Failure> {
    let refuse = |refusal| backup.refusal(catalog, Until::End, refusal);
    let mut fitting = catalog.candidates(backup.timeline).map_err(refuse)?;
    fitting.retain(|manifest| manifest.restorable().any(|range| query.overlaps(range)));
    match &fitting[..] {
        [] => {
            let point = if query.since == Until::End { query.until } else { query.since };
            Ok(backup.select(catalog, point)?.manifest)
        }
        [only] => Ok(only),
        [older @ .., newest] => {
            let end = catalog.select(&*backup.store, None, Until::End);
            if !end.is_ok_and(|end| end.manifest.timeline == newest.timeline) {
                let numbers = fitting.iter().map(|manifest| manifest.timeline).collect();
                return Err(refuse(Refusal::Ambiguous(numbers)));
            }
            let flags: Vec<_> =
                older.iter().map(|it| format!("--timeline {}", it.timeline)).collect();
            errln!("For the changes before the last restore, pass {}.", flags.join(" or "));
            Ok(newest)
        }
    }
}

/// The times that the history covers, as the end of a sentence.
fn span(manifest: &Manifest, query: Query<'_>) -> String {
    let mut ranges = manifest.restorable();
    let Some(first) = ranges.next() else { return String::new() };
    let (from_ms, to_ms) = (first.from_ms(), ranges.next_back().unwrap_or(first).to_ms());
    let from = match query.since {
        Until::Zxid(zxid) if first.first().zxid < zxid => format!("zxid {zxid}"),
        Until::Time(since) => iso(since.max(from_ms)),
        _ => iso(from_ms),
    };
    let to = match query.until {
        Until::Zxid(zxid) if zxid <= manifest.highest_zxid() => format!("zxid {zxid}"),
        Until::Time(until) => iso(until.min(to_ms)),
        _ => iso(to_ms),
    };
    format!(", from {from} to {to}")
}
