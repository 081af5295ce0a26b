//! Reads the transaction logs that a server would replay at its next start.
//!
//! Snapshots are not read: loading one next to a running server could exhaust the memory.

use std::path::{Path, PathBuf};
use std::thread::sleep;
use std::time::Duration;

use oxkeeper_config::ServerConfig;
use oxkeeper_data::files::{self, Kind};
use oxkeeper_data::log;
use oxkeeper_data::progress::NoProgress;
use oxkeeper_proto::Zxid;

use crate::Finding;
use crate::text::{counted, quote};

const OF: &str = "data";
/// The pause before damage is confirmed by a second read. A running server may have been writing
/// or purging the log during the first.
const REREAD_PAUSE: Duration = Duration::from_millis(200);

/// Checks the checksums and the continuity of the logs since the newest snapshot. Returns `None` if
/// there are no logs yet.
pub fn check(config: &ServerConfig) -> Option<Finding> {
    let (snapshots, logs) = (config.data.snapshot_dir(), config.data.txn_log_dir());
    let result = read(&snapshots, &logs).or_else(|_| {
        sleep(REREAD_PAUSE);
        read(&snapshots, &logs)
    });
    match result {
        Ok(0) => None,
        Ok(count) => Some(Finding::ok(
            OF,
            format!(
                "no damage in {} since the last snapshot; snapshots were not read (see `oxkeeper \
                 snapshot verify`)",
                counted(count, "transaction log")
            ),
        )),
        Err(finding) => Some(finding),
    }
}

/// Returns the number of logs that were read and found intact.
fn read(snapshot_dir: &Path, log_dir: &Path) -> Result<usize, Finding> {
    let snapshot = files::newest(Kind::Snapshot, snapshot_dir).ok();
    let snapshot = snapshot.and_then(|path| Kind::Snapshot.zxid(&path));
    let logs: Vec<PathBuf> = match log_dir.is_dir() {
        true => files::all(Kind::Log, &[log_dir.to_owned()]).unwrap_or_default(),
        false => Vec::new(),
    };
    // The last log that begins at or before the snapshot may continue after it.
    let first = logs.iter().rposition(|path| Kind::Log.zxid(path) <= snapshot).unwrap_or(0);
    let remedy = format!(
        "run `oxkeeper log verify {}` for details. A member can copy the data from the others: \
         see \"Replacing a member's data\" in the manual. For a standalone server, see `oxkeeper \
         log repair --help`",
        quote(&log_dir.to_string_lossy())
    );
    let (mut last, mut gap) = (snapshot, None);
    for path in &logs[first..] {
        let ending = log::scan(path, &NoProgress, |_, header, _| {
            let zxid = Zxid(header.zxid);
            if let Some(previous) = last.filter(|last| *last < zxid)
                && previous.0 + 1 != zxid.0
                && zxid.counter() > 1
            {
                gap.get_or_insert(format!(
                    "the transactions between {previous} and {zxid} are missing"
                ));
            }
            last = last.max(Some(zxid));
            Ok(())
        });
        let ending = ending.map_err(|error| {
            let what = format!("cannot read a transaction log: {error}");
            Finding::warning(OF, what, "run this check as the user that runs the server")
        })?;
        if let Some(problem) = ending.problem().or(gap.take()) {
            return Err(Finding::problem(OF, format!("{}: {problem}", path.display()), remedy));
        }
    }
    Ok(logs.len() - first)
}
