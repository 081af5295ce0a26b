//! Reads the transaction logs that a server would replay at its next start.
//!
//! Snapshots are not read: loading one next to a running server could exhaust the memory.

use std::fs;
use std::io::ErrorKind;
use std::path::PathBuf;
use std::thread::sleep;
use std::time::Duration;

use oxkeeper_config::ServerConfig;
use oxkeeper_data_files::files::{self, Kind};
use oxkeeper_data_files::log;
use oxkeeper_data_files::progress::NoProgress;
use oxkeeper_host::units::plain_count;
use oxkeeper_proto::Zxid;
use oxkeeper_storage::verdict::{End, Evidence, MAY_BE_A_COPY, MissingLogs, Verdict};
use oxkeeper_storage::{ClosedDirectory, MAX_RECORD_BYTES, ReadOnlyDisk, StorageError};

use crate::Finding;
use crate::text::quote;

const OF: &str = "data";
/// The pause before damage is confirmed by a second read. A running server may have been writing
/// or purging the log during the first.
const REREAD_PAUSE: Duration = Duration::from_millis(200);

/// Checks the checksums and the continuity of the logs since the newest snapshot, the epoch files,
/// and that the snapshot and the last acknowledged transaction exist. Returns `None` if there are
/// no logs yet.
pub fn check(config: &ServerConfig) -> Option<Finding> {
    let result = read(config).or_else(|_| {
        sleep(REREAD_PAUSE);
        read(config)
    });
    match result {
        Ok(0) => None,
        Ok(count) => Some(Finding::ok(
            OF,
            format!(
                "no damage in {} since the last snapshot; snapshots were not read (see `oxkeeper \
                 snapshot verify`)",
                plain_count(count, "transaction log")
            ),
        )),
        Err(finding) => Some(finding),
    }
}

/// Returns the number of logs that were read and found intact.
fn read(config: &ServerConfig) -> Result<usize, Finding> {
    let (snapshot_dir, log_dir) = (&config.data.snapshot_dir(), &config.data.txn_log_dir());
    let unreadable =
        |what| Finding::warning(OF, what, "run this check as the user that runs the server");
    for directory in [snapshot_dir, log_dir] {
        // Files that this user cannot list must not be reported as missing.
        if let Err(error) = fs::read_dir(directory)
            && error.kind() == ErrorKind::PermissionDenied
        {
            return Err(unreadable(format!("cannot list {}: {error}", directory.display())));
        }
    }
    let disk = open(config);
    let evidence = disk.as_ref().and_then(|disk| Evidence::read(disk, MAX_RECORD_BYTES).ok());
    let snapshot = files::newest(Kind::Snapshot, snapshot_dir).ok();
    let snapshot = snapshot.and_then(|path| Kind::Snapshot.zxid(&path));
    let logs: Vec<PathBuf> = match log_dir.is_dir() {
        true => files::all(Kind::Log, std::slice::from_ref(log_dir)).unwrap_or_default(),
        false => Vec::new(),
    };
    // The last log that begins at or before the snapshot may continue after it.
    let first = logs.iter().rposition(|path| Kind::Log.zxid(path) <= snapshot).unwrap_or(0);
    let remedy = format!(
        "run `oxkeeper log verify {}` for details. A member copies the data from the others at \
         its next start: see \"A member has damaged files\" in the manual. For a standalone \
         server, see `oxkeeper log repair --help`",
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
        let ending = ending
            .map_err(|error| unreadable(format!("cannot read a transaction log: {error}")))?;
        if let Some(problem) = ending.problem().or(gap.take()) {
            return Err(Finding::problem(OF, format!("{}: {problem}", path.display()), remedy));
        }
    }
    if snapshot.is_none() && last.is_some() && !config.storage.trust_empty_snapshot {
        return Err(Finding::problem(
            OF,
            format!(
                "{} has transaction logs, but {} has no snapshot, so the server cannot load them",
                log_dir.display(),
                snapshot_dir.display()
            ),
            "check dataDir, or restore the snapshots. If the data comes from ZooKeeper 3.4, which \
             may not have written a snapshot, set snapshot.trust.empty=true for the first start",
        ));
    }
    let last = last.unwrap_or(Zxid::ZERO);
    if let Some(disk) = disk.filter(|_| config.quorum.is_some())
        && let Err(StorageError::Epoch { file, problem }) =
            ClosedDirectory::new(disk).load_epochs(last)
    {
        let remedy = "see \"A member has damaged files\" in the manual";
        return Err(Finding::problem(OF, format!("{file}: {problem}"), remedy));
    }
    let end = End { has_snapshot: snapshot.is_some(), last, stranded: None };
    let loss = match evidence.map(|it| it.verdict(end)) {
        Some(Verdict::Lost { to, logs }) => judge_loss(config, last, to, logs),
        _ => None,
    };
    loss.map_or(Ok(logs.len() - first), Err)
}

/// Opens the directories for reading their small files.
fn open(config: &ServerConfig) -> Option<ReadOnlyDisk> {
    let data = &config.data;
    // A start creates a missing directory, and then finds none of these files in it.
    let data_dir = if data.snapshot_dir().is_dir() { &data.data_dir } else { &data.log_dir };
    let log_dir = if data.txn_log_dir().is_dir() { &data.log_dir } else { &data.data_dir };
    ReadOnlyDisk::open(data_dir, log_dir).ok()
}

/// Says what the next start does about a history that ends at `last`, but once reached `to`.
fn judge_loss(
    config: &ServerConfig,
    last: Zxid,
    to: Zxid,
    logs: Option<MissingLogs>,
) -> Option<Finding> {
    let log_dir = config.data.txn_log_dir();
    let log_dir = log_dir.display();
    let short = |extent: &str| {
        format!(
            "the server has acknowledged transactions {extent}, but its snapshots and the logs in \
             {log_dir} end at {last}"
        )
    };
    let (what, check) = match logs {
        Some(logs) => (format!("{log_dir}: {}", logs.describe()), "check".to_owned()),
        None if to.counter() == Zxid::COUNTER_END => {
            (short("in another log directory"), "check".to_owned())
        }
        None => (short(&format!("up to {to}")), format!("{MAY_BE_A_COPY}. Otherwise check")),
    };
    Some(match &config.quorum {
        // With syncEnabled=false, an observer keeps its transactions in memory only.
        Some(quorum) if !quorum.observers.sync_enabled => return None,
        _ if config.storage.accept_lost_tail => Finding::warning(
            OF,
            what,
            "restore the missing files before the next start, or oxkeeper.acceptLostTail=true \
             gives up these transactions",
        ),
        Some(_) => Finding::warning(
            OF,
            what,
            format!(
                "{check} dataDir and dataLogDir. This member gets the missing transactions from \
                 the leader, and does not vote until then"
            ),
        ),
        None => Finding::problem(
            OF,
            format!("{what}, so it refuses to start"),
            format!(
                "{check} dataDir and dataLogDir, or restore the missing files. To accept the loss, \
                 start the server once with oxkeeper.acceptLostTail=true"
            ),
        ),
    })
}
