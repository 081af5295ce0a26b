//! `oxkeeper backup history`: lists every change of one znode with
//! [`oxkeeper_data_files::backups::znode_history`], or those of a subtree.

mod recursive;
mod show;
#[cfg(test)]
mod tests;

use clap::Args;
use oxkeeper_backup::{Catalog, Error, Until};
use oxkeeper_cli_common::point_in_time::TimeOrZxid;
use oxkeeper_cli_common::time::iso;
use oxkeeper_cli_common::{Activity, Failure, Out, OutputArgs, Verdict, errln};
use oxkeeper_data_files::backups::query::{self, Query, Selection};
use oxkeeper_data_files::backups::znode_history::{self, Event};
use oxkeeper_data_files::progress::{NoProgress, Progress};
use oxkeeper_host::units::count;

use self::recursive::RecursiveArgs;
use crate::backup::source::parse_path;
use crate::backup::store::{Backup, StoreArgs};

const AFTER_HELP: &str = "\
Each change is shown with its time, zxid and session, and with the data, ACL and version before \
and after it. Failed requests and changes of the znode's children are not listed. A gap in the \
backup is reported, and so is any difference of the znode across it.

Text shows the first 200 bytes of data. With -o json, each change or gap is one line of JSON with \
the full data.

With --recursive, the command lists the changes of the whole subtree, without data. Changes of one \
kind by one session form one entry until it pauses for 5 seconds, so a recursive delete is one \
entry. An entry shows the restore command that undoes it, in which you replace SERVERS.

Examples:
  oxkeeper backup history /prod/config --store /var/backups/oxkeeper
  oxkeeper backup history /prod/config --config zoo.cfg --since \"2 hours ago\"
  oxkeeper backup history /prod --config zoo.cfg --recursive --kind delete";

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
    subtree: RecursiveArgs,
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
    let query = Query { path: &args.path, since, until };
    if query.is_reversed() {
        return Err(Failure::usage("--since is later than --until").hint("Swap the two values."));
    }
    let backup = args.store.open()?;
    let catalog = backup.catalog()?;
    let selection = select(&backup, &catalog, query)?;
    if args.subtree.recursive {
        return recursive::run(args, &backup, &selection);
    }
    let Selection { manifest, query, .. } = selection;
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
    let end = end.map_err(|error| incomplete(&backup, error))?;
    let end = match (until, end) {
        (Until::End, None) => " At the end it does not exist.".to_owned(),
        (Until::End, Some(znode)) => format!(" At the end it has version {}.", znode.version),
        _ => String::new(),
    };
    let (changes, span) = (count(changes, "change"), span(&selection));
    errln!("{changes} of {} in timeline {}, {span}.{end}", args.path, manifest.timeline);
    Ok(Verdict::Fine)
}

fn incomplete(backup: &Backup, error: Error) -> Failure {
    let failure = backup.failure(error);
    Failure { what: format!("the history is incomplete: {}", failure.what), ..failure }
}

/// Chooses the timeline, and reports on standard error what may surprise about the choice.
fn select<'a>(
    backup: &Backup,
    catalog: &'a Catalog,
    query: Query<'a>,
) -> Result<Selection<'a>, Failure> {
    let now_ms = oxkeeper_backup_store::wall_ms();
    let selection = query::select(&*backup.store, catalog, backup.timeline, query, now_ms)
        .map_err(|error| backup.refusal(catalog, error.point, error.refusal))?;
    if let Some(doubt) = &selection.doubt {
        errln!("warning: {doubt}. Use --zxid to name an exact state.");
    }
    if !selection.older_timelines.is_empty() {
        let flags = selection.older_timelines.iter().map(|number| format!("--timeline {number}"));
        let flags = flags.collect::<Vec<_>>().join(" or ");
        errln!("For the changes before the last restore, pass {flags}.");
    }
    if selection.has_clock_jumps && matches!(query.until, Until::Time(_)) {
        errln!(
            "warning: the leader's clock has jumped in this timeline, so some times may be wrong."
        );
    }
    Ok(selection)
}

/// The times that the history covers, as the end of a sentence.
fn span(selection: &Selection<'_>) -> String {
    let name = |point| match point {
        Until::Zxid(zxid) => format!("zxid {zxid}"),
        Until::Time(ms) => iso(ms),
        Until::End => "the end".to_owned(),
    };
    format!("from {} to {}", name(selection.from), name(selection.to))
}
