//! Detects a newest log that is well-formed but ends before the last acknowledged transaction.
//!
//! A truncated log has no damage of its own. Only the file `acknowledged` next to it shows the loss.

use std::path::Path;

use oxkeeper_proto::Zxid;
use oxkeeper_storage::ReadOnlyDisk;
use oxkeeper_storage::verdict::{End, Evidence, MAY_BE_A_COPY, Verdict};

use crate::files;

/// Reads the small files next to `log`, if it is the newest log of a server.
///
/// Call this before reading the log, because a running server advances both.
pub fn evidence(log: &Path) -> Option<Evidence> {
    let log = std::path::absolute(log).ok()?;
    let directory = log.parent().filter(|directory| directory.ends_with("version-2"))?.parent()?;
    files::Kind::Log.zxid(&log)?;
    let evidence = Evidence::without_markers(&ReadOnlyDisk::open(directory, directory).ok()?);
    // The server may start a new log at any time, so look for one only after reading the zxid.
    evidence.ok().filter(|_| files::next_log(&log).is_none())
}

/// Describes the loss, if the records of `log` end at `last`, before the acknowledged ones do.
pub fn describe(
    log: &Path,
    data_dir: &Path,
    last: Option<Zxid>,
    evidence: Option<Evidence>,
) -> Option<String> {
    let last = last.or(files::Kind::Log.zxid(log).map(|first| Zxid(first.0 - 1)))?;
    let end = End { has_snapshot: true, last, stranded: None };
    let Verdict::Lost { to, .. } = evidence?.verdict(end) else { return None };
    let exception = match files::snapshot_in(data_dir, Zxid::ZERO) {
        Some(newest) if files::Kind::Snapshot.zxid(&newest) >= Some(to) => return None,
        Some(_) => "",
        None => ", unless a snapshot in a separate dataDir has them",
    };
    Some(format!(
        "The server has acknowledged transactions up to {to}, but this log ends before that. \
         {MAY_BE_A_COPY}. Otherwise this server has lost the missing transactions{exception}."
    ))
}
