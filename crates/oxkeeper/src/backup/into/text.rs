//! The difference and the result of a restore, as text for people.

use oxkeeper_common::escape::field;
use oxkeeper_host::units::{count, grouped, size};
use oxkeeper_live_tree::restore::diff::Reason;

use super::list::List;
use super::report::{COUNTER_RATE, Changed, Counter, Created, Data, Kinds, Left, Report};

/// Maximum number of lines of one list. JSON has the complete lists.
const MAX_LINES: usize = 20;
/// Raising counters gets a warning if it is estimated to take this many seconds.
const LONG_COUNT_SECONDS: u64 = 10;

/// The difference, list by list.
pub fn difference(report: &Report<'_>) -> String {
    let time = report.time.as_ref().map(|time| format!(", {time}")).unwrap_or_default();
    let mut text = format!(
        "Subtree: {}\nBackup:  timeline {}, zxid {}{time}\nServers: {}\n",
        field(&report.path),
        report.timeline,
        report.zxid,
        field(&report.servers),
    );
    text += &section("Create {}:", &report.create, created);
    text += &section("Change {} (live -> backup):", &report.change, changed);
    text += &section("Delete {} that the backup lacks:", &report.delete, |it| format!("- {it}"));
    let has_extra = report.keep.iter().any(|it| it.reason == Reason::Extra);
    let keep = match has_extra {
        true => "Keep {} that the backup lacks (--delete-extra deletes such znodes):",
        false => "Keep {} that the backup does not restore:",
    };
    text += &section(keep, &report.keep, kept);
    text += &section("Do not restore {}:", &report.not_restored, not_restored);
    text += &section("The kind of {} is not restored:", &report.kinds, kinds);
    let counters = match report.counters_skipped {
        true => "Do not raise the sequence counter of {}, so numbers may be issued again:",
        false => "Raise the sequence counter of {}, so that no number is issued again:",
    };
    text += &section(counters, &report.counters, counter);
    text += &section(
        "The ACL of {} would lock the restore out. Until it ends, an added entry gives access to \
         its own identity only:",
        &report.temporary_acls,
        String::clone,
    );
    text += &section(
        "The password hashes in the ACL of {} were not compared, which needs ADMIN permission:",
        &report.hidden_acls,
        String::clone,
    );
    text += &section(
        "A lock-down decides the ACL of {}, in place of the backup:",
        &report.locked_down,
        String::clone,
    );
    if report.backup_ephemerals > 0 {
        let znodes = count(report.backup_ephemerals, "ephemeral znode");
        text += &format!("\nThe backup also has {znodes}. Ephemeral znodes are not recreated.\n");
    }
    text
}

/// What applying the difference means for clients.
pub fn consequences(report: &Report<'_>) -> String {
    let mut lines = vec![""];
    if !report.create.is_empty() {
        lines.push("Created znodes start at version 0, with new zxids and times.");
    }
    if !report.change.is_empty() {
        lines.push("The versions of changed znodes go on counting.");
    }
    lines.push(match report.atomic {
        true => "The restore is atomic: it is one transaction.",
        false => {
            "The restore is not atomic: it takes several transactions, and clients see the states \
             between them. If it is interrupted, run it again."
        }
    });
    if !report.atomic && !report.counters.is_empty() && !report.counters_skipped {
        lines.push(
            "Until it ends, a new sequential znode can get a number that was used before. Stop \
             the clients that create such znodes here.",
        );
    }
    lines.join("\n") + "\n"
}

/// The warning for counters that take long to raise, if there are any.
pub fn counter_warning(report: &Report<'_>) -> Option<String> {
    let time = match report.counter_seconds {
        _ if report.counters_skipped => return None,
        ..LONG_COUNT_SECONDS => return None,
        seconds @ ..120 => count(seconds, "second"),
        seconds @ ..7200 => count(seconds / 60, "minute"),
        seconds => count(seconds / 3600, "hour"),
    };
    Some(format!(
        "unless the leader runs Oxkeeper 0.7 or later and you have the permission ADMIN, \
         raising the sequence counters creates and deletes {}. At a cautious {} a second that \
         takes {time}, and it adds about {} to each server's transaction log. The data is restored \
         first. Pass --skip-counters if your applications can accept sequence numbers that were \
         used before.",
        count(report.counter_steps, "temporary znode"),
        grouped(COUNTER_RATE),
        size(report.counter_log_bytes),
    ))
}

/// The warnings about live znodes that only share their path with a znode of the backup.
pub fn recreated_warnings(report: &Report<'_>) -> Vec<String> {
    let kept = report.not_restored.iter().filter(|it| it.reason == Reason::Recreated).count();
    let (overwritten, mut warnings) = (report.overwritten(), Vec::new());
    if kept > 0 {
        warnings.push(format!(
            "the restore leaves out {}. A client or an earlier restore has created another znode \
             at each of these paths. Pass --overwrite-recreated to replace its data and ACL.",
            count(kept as u64, "recreated znode")
        ));
    }
    if overwritten > 0 {
        warnings.push(format!(
            "the restore overwrites {}. Such a znode only shares its path with the znode of the \
             backup, and loses its own data and ACL.",
            count(overwritten, "recreated znode")
        ));
    }
    warnings
}

/// The last line if there is nothing to write.
pub fn unchanged(report: &Report<'_>) -> String {
    let is_equal = report.keep.is_empty()
        && report.not_restored.is_empty()
        && report.counters.is_empty()
        && report.hidden_acls.is_empty();
    let except = if is_equal { "" } else { ", except as listed above" };
    format!("\nNothing to change: {} is as in the backup{except}.\n", field(&report.path))
}

/// The last lines of a successful restore.
pub fn restored(report: &Report<'_>) -> String {
    let counters = if report.counters_skipped { 0 } else { report.counters.len() };
    let mut text = format!(
        "\nRestored {} and read it back: {} created, {} changed, {} deleted, {} raised.\n",
        field(&report.path),
        count(report.create.len() as u64, "znode"),
        grouped(report.change.len() as u64),
        grouped(report.delete.len() as u64),
        count(counters as u64, "sequence counter"),
    );
    if !report.not_restored.is_empty() {
        let znodes = count(report.not_restored.len() as u64, "znode");
        text += &format!("The restore has left out {znodes}, as listed above.\n");
    }
    if report.unconfirmed > 0 {
        let znodes = count(report.unconfirmed as u64, "znode");
        text += &format!("The restored ACLs do not let these credentials read {znodes} back.\n");
    }
    text
}

/// The problems, as indented lines for an error message.
pub fn problems(report: &Report<'_>) -> String {
    lines(&report.problems, |it| format!("{}: {}", it.path, it.message))
}

/// A list under a heading, in which `{}` stands for the number of znodes.
fn section<T>(heading: &str, items: &List<'_, T>, line: impl Fn(&T) -> String) -> String {
    if items.is_empty() {
        return String::new();
    }
    let heading = heading.replace("{}", &count(items.len() as u64, "znode"));
    format!("\n{heading}{}\n", lines(items, line))
}

/// Escapes and indents the first lines of a list. Each begins with a line end.
fn lines<T>(items: &List<'_, T>, line: impl Fn(&T) -> String) -> String {
    let shown = items.iter().take(MAX_LINES);
    let mut text: String = shown.map(|item| format!("\n  {}", field(&line(&item)))).collect();
    if items.len() > MAX_LINES {
        let more = grouped((items.len() - MAX_LINES) as u64);
        text += &format!("\n  ... and {more} more (-o json lists all)");
    }
    text
}

fn created(Created { path, kind, data: content }: &Created) -> String {
    match *kind {
        "persistent" => format!("+ {path}  {}", data(content)),
        kind => format!("+ {path}  {}  ({kind})", data(content)),
    }
}

fn changed(changed: &Changed) -> String {
    let mut line = format!("~ {}", changed.path);
    if let Some(sides) = &changed.data {
        line += &format!("  data {} -> {}", data(&sides.live), data(&sides.backup));
    }
    if let Some(sides) = &changed.acl {
        line += &format!("  ACL {} -> {}", sides.live.join(","), sides.backup.join(","));
        if sides.live == sides.backup {
            line += " (another password)";
        }
    }
    if changed.recreated {
        line += "  (recreated: this overwrites another znode)";
    }
    line
}

fn data(data: &Data) -> String {
    match (&data.text, data.bytes) {
        (Some(text), _) => format!("{text:?}"),
        (None, Some(bytes)) => count(bytes as u64, "byte"),
        (None, None) => "null".to_owned(),
    }
}

fn kept(Left { path, reason }: &Left) -> String {
    match reason {
        Reason::Ephemeral => format!("= {path}  (ephemeral, never deleted)"),
        Reason::AboveEphemeral => format!("= {path}  (has an ephemeral znode below it)"),
        Reason::LockedDown => format!("= {path}  (the top of a lock-down is at or below it)"),
        _ => format!("= {path}"),
    }
}

fn not_restored(Left { path, reason }: &Left) -> String {
    let why = match reason {
        Reason::AboveEphemeral => {
            "its data or ACL differs, but it has an ephemeral znode below it; \
             --change-ephemeral-parents restores it"
        }
        Reason::LockedDown => "it is locked down",
        Reason::BelowEphemeral => "one of its ancestors is now an ephemeral znode",
        Reason::Recreated => "it was created again, and is another znode now",
        Reason::BelowRecreated => "a sequential znode above it was created again",
        Reason::WasEphemeral => "it is ephemeral in the backup",
        Reason::Ephemeral | Reason::Extra => "it is now an ephemeral znode",
    };
    format!("! {path}  ({why})")
}

fn kinds(Kinds { path, backup, live }: &Kinds) -> String {
    let now = match (*backup, *live) {
        (_, "unknown") => "created again since, and clients cannot see as which kind",
        ("ttl", "persistent") => "persistent here, because the servers lack extendedTypesEnabled",
        ("container", "persistent") => "persistent here, because the servers have no containers",
        (_, "persistent") => "persistent on the servers",
        _ => "ephemeral on the servers",
    };
    format!("{path}  ({backup} in the backup; {now})")
}

fn counter(Counter { path, next, steps }: &Counter) -> String {
    format!("{path}  by {} to {}", grouped(u64::from(*steps)), grouped(u64::from(*next)))
}
