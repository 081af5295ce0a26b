//! Detects a newest log that is well-formed but ends before the last acknowledged transaction.
//!
//! A truncated log has no damage of its own. Only the file `acknowledged` next to it shows the loss.

use std::fs;
use std::path::Path;

use oxkeeper_proto::Zxid;
use oxkeeper_storage::ReadOnlyDisk;
use oxkeeper_storage::acknowledged::{self, Found};

use crate::files;

/// The last zxid that the server has acknowledged, if `log` is its newest log.
///
/// Call this before reading the log, because a running server advances both.
pub fn acknowledged(log: &Path) -> Option<Zxid> {
    let log = std::path::absolute(log).ok()?;
    let directory = log.parent().filter(|directory| directory.ends_with("version-2"))?;
    files::Kind::Log.zxid(&log)?;
    // The server may start a new log at any time, so look for one only after reading the zxid.
    last_acknowledged(directory, directory).filter(|_| files::next_log(&log).is_none())
}

/// Returns the last zxid that the server with these two `version-2` directories has acknowledged.
/// Returns `None` if it has recorded none, or if Apache ZooKeeper has used the directories since.
///
/// Call this before listing the logs, because a running server advances both.
pub fn last_acknowledged(snapshot_dir: &Path, log_dir: &Path) -> Option<Zxid> {
    let disk = ReadOnlyDisk::open(log_dir.parent()?, log_dir.parent()?).ok()?;
    let Found::Intact(mark) = acknowledged::read(&disk).ok()? else { return None };
    let current_epoch = fs::read_to_string(snapshot_dir.join("currentEpoch")).ok();
    let current_epoch = current_epoch.and_then(|text| text.trim().parse::<u32>().ok());
    // In a later epoch, Apache ZooKeeper may have truncated the log for a good reason.
    current_epoch.is_none_or(|epoch| epoch <= mark.epoch).then_some(mark.zxid)
}

/// Describes the loss, if the records of `log` end at `last`, before `acknowledged`.
pub fn describe(log: &Path, last: Option<Zxid>, acknowledged: Option<Zxid>) -> Option<String> {
    let before = files::Kind::Log.zxid(log).map(|first| Zxid(first.0 - 1));
    let acknowledged = acknowledged.filter(|zxid| last.or(before) < Some(*zxid))?;
    // With a separate dataLogDir the snapshots are elsewhere, so the text names that exception.
    files::snapshot_of(log, acknowledged).is_none().then(|| {
        format!(
            "The server has acknowledged transactions up to {acknowledged}, but this log ends \
             before that. Unless a snapshot in a separate dataDir has the missing transactions, \
             this server has lost them."
        )
    })
}
