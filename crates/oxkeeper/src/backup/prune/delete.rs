//! `backup prune --delete-timeline`.

use std::io::{self, BufRead, IsTerminal, Read};

use oxkeeper_backup::manifest::Range;
use oxkeeper_backup::{Catalog, Manifest, retention, verify};
use oxkeeper_cli_common::{Activity, Failure, Verdict, errln, out, outln, output};
use oxkeeper_host::units::{count, size};
use serde_json::json;

use super::PruneArgs;
use crate::backup::Outcome;
use crate::backup::common::{ACTIVE_MS, Timestamp, no_timeline};
use crate::backup::store::Backup;

/// Deletes the timeline of `--timeline`, after the checks and the confirmation.
pub fn run(args: &PruneArgs, backup: &Backup) -> Outcome {
    let number = backup.timeline.expect("--delete-timeline requires --timeline");
    let catalog = backup.catalog()?;
    let manifest = check(backup, &catalog, number)?;
    let bytes =
        manifest.map(|it| it.ranges.iter().map(Range::stored_bytes).fold(0, u64::saturating_add));
    let subject = format!("timeline {number} of {} ({})", backup.name, contents(manifest, bytes));
    let mut objects = None;
    if !args.dry_run {
        if !args.yes {
            confirm(&subject)?;
            // The question may have been open for a long time.
            check(backup, &backup.catalog()?, number)?;
        }
        let _activity = Activity::start(format!("Deleting timeline {number}"));
        let deleted = pollster::block_on(retention::delete_timeline(&*backup.store, number));
        objects = Some(deleted.map_err(|error| backup.failure(error))?);
    }
    match objects {
        _ if args.output.is_json() => {
            let report = json!({
                "store": backup.name,
                "timeline": number,
                "dry_run": args.dry_run,
                "removed_bytes": bytes,
                "deleted_objects": objects,
            });
            out!("{}", output::json(&report));
        }
        Some(objects) => outln!("Deleted {subject}: {}.", count(objects as u64, "object")),
        None => outln!("Would delete {subject}. Nothing was changed."),
    }
    Ok(Verdict::Fine)
}

/// Refuses a timeline that is in use or irreplaceable. Returns its manifest, if that is readable.
fn check<'a>(
    backup: &Backup,
    catalog: &'a Catalog,
    number: u32,
) -> Result<Option<&'a Manifest>, Failure> {
    let manifest = catalog.timeline(number);
    if manifest.is_none() && catalog.unreadable.iter().all(|(other, _)| *other != number) {
        return Err(no_timeline(backup, catalog));
    }
    if let Some(Manifest { written_ms, writer, .. }) = manifest
        && Timestamp(*written_ms).age_ms() < ACTIVE_MS
    {
        let (ago, writer) = (Timestamp(*written_ms).ago(), oxkeeper_common::escape::field(writer));
        return Err(Failure::new(format!("timeline {number} was written {ago} by {writer}")).hint(
            "A server may still be uploading to it. Stop the upload, and try again five minutes \
             later.",
        ));
    }
    let is_substitute = |other: &Manifest| {
        other.timeline != number
            && verify::chains(other).iter().any(|chain| chain.snapshot.damage.is_none())
    };
    let is_empty = manifest.is_some_and(|manifest| manifest.restorable().next().is_none());
    if !is_empty && !catalog.timelines.iter().any(is_substitute) {
        let what = format!("no timeline other than {number} can be restored from {}", backup.name);
        return Err(Failure::new(what).hint(
            "Deleting it would leave no backup. To discard the whole backup, delete its folder or \
             prefix with the tools of the store.",
        ));
    }
    Ok(manifest)
}

fn contents(manifest: Option<&Manifest>, bytes: Option<u64>) -> String {
    let Some(manifest) = manifest else { return "its manifest cannot be read".to_owned() };
    match (manifest.restorable().next(), manifest.restorable().next_back()) {
        (Some(first), Some(last)) => {
            let (from, to) = (Timestamp(first.from_ms()), Timestamp(last.to_ms()));
            format!("from {from} to {to}, {}", size(bytes.unwrap_or(0)))
        }
        _ => "no restorable point".to_owned(),
    }
}

/// Reads the answer from standard input, terminal or not. The end of input means no.
fn confirm(subject: &str) -> Result<(), Failure> {
    /// Longer lines are no answer, and endless input must not be read to its end.
    const MAX_ANSWER: u64 = 64;
    output::print_to_stderr(&format!("Delete {subject}? This cannot be undone. [y/N] "));
    let mut answer = String::new();
    let read = io::stdin().lock().take(MAX_ANSWER).read_line(&mut answer);
    if !io::stdin().is_terminal() || !answer.ends_with('\n') {
        // Nothing has echoed a newline.
        errln!("");
    }
    match read.is_ok() && matches!(answer.trim().to_ascii_lowercase().as_str(), "y" | "yes") {
        true => Ok(()),
        false => Err(Failure::new("the deletion was not confirmed, so nothing was deleted")
            .hint("Answer yes, or add --yes in a script.")),
    }
}
