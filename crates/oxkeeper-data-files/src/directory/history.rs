//! Summarizes the history in a data directory: its last transaction, its ensemble and its files.

use std::path::PathBuf;

use oxkeeper_proto::snapshot::{Database, DigestCheck, NodeRecord, SnapshotDigest, SnapshotSink};
use oxkeeper_proto::txn::Payload;
use oxkeeper_proto::{Acl, Zxid};
use oxkeeper_state::{Options, StateDatabase};
use oxkeeper_storage::identity::Stored;
use oxkeeper_storage::log_reader::{files_from, log_files};
use oxkeeper_storage::{
    ClosedDirectory, Dir, Disk, LoadOptions, LogReader, ReadOnlyDisk, StorageError, identity, names,
};

/// The contents of a pair of data directories that a server can start from.
#[derive(Clone, Debug, Default)]
pub struct History {
    /// `None` if no Oxkeeper release with ensemble ids has served from the directories.
    pub ensemble_id: Option<String>,
    /// The last transaction in the snapshot and the logs.
    pub last_zxid: Zxid,
    /// When the last transaction was made, in ms since 1970. If only a snapshot holds it, this is
    /// the latest change of a znode.
    pub last_time_ms: Option<i64>,
    /// The zxid up to which the snapshot holds changes, if the log ends before it. The tree is then
    /// a mixture of several states, for example with half of a multi.
    pub fuzzy_until: Option<Zxid>,
    /// Counted as `srvr` does; `None` if the tree was not built.
    pub znodes: Option<u64>,
    /// The files that a start needs: the newest valid snapshot, the logs from there on, and the
    /// small files with epochs and the like.
    pub files: Vec<PathBuf>,
    /// `currentEpoch`; 0 if the directories never belonged to a member of an ensemble.
    pub current_epoch: u32,
}

impl History {
    /// Reads `disk` as a starting server would. The tree is built, and its znodes are counted, only
    /// if `tree` gives its options, because it takes as much memory as a server.
    pub fn survey(
        disk: &ReadOnlyDisk,
        options: &LoadOptions,
        tree: Option<Options>,
    ) -> Result<History, StorageError> {
        let make = || Survey {
            tree: tree.map(|options| StateDatabase::new(0, options)),
            last_time_ms: 0,
            snapshot_end: Zxid::ZERO,
        };
        let loaded = oxkeeper_storage::load(disk, options, make)?;
        let epochs = ClosedDirectory::new(disk.clone()).load_epochs(loaded.last_zxid)?;
        let Survey { tree, mut last_time_ms, snapshot_end } = loaded.database;
        if loaded.replayed == 0 {
            last_time_ms = logged_time(disk, loaded.last_zxid, options).unwrap_or(last_time_ms);
        }
        let snapshot = loaded.snapshot.map(|snapshot| (snapshot.zxid, snapshot.name));
        Ok(History {
            ensemble_id: match identity::read(disk)? {
                Stored::Identity(identity) => identity.confirmed().map(|id| id.to_string()),
                Stored::Missing | Stored::Damaged => None,
            },
            last_zxid: loaded.last_zxid,
            last_time_ms: (last_time_ms > 0).then_some(last_time_ms),
            fuzzy_until: (loaded.last_zxid < snapshot_end).then_some(snapshot_end),
            znodes: tree.map(|tree| tree.into_state().tree.len() as u64 + 1),
            files: needed_files(disk, snapshot)?,
            current_epoch: epochs.current,
        })
    }
}

/// The time of transaction `zxid`, if the log still has it.
fn logged_time(disk: &ReadOnlyDisk, zxid: Zxid, options: &LoadOptions) -> Option<i64> {
    let mut reader = LogReader::new(disk.clone(), zxid, options.record_limit).ok()?;
    let record = reader.next_record().ok()??;
    Some(Payload::decode(record.payload).ok()?.header.time_ms)
}

fn needed_files(
    disk: &ReadOnlyDisk,
    snapshot: Option<(Zxid, String)>,
) -> Result<Vec<PathBuf>, StorageError> {
    let (from, snapshot) = snapshot.map_or((Zxid::ZERO, None), |(zxid, name)| (zxid, Some(name)));
    let logs = files_from(log_files(disk)?, from);
    let is_needed = |name: &String| {
        if names::snapshot_zxid(name).is_some() {
            Some(name) == snapshot.as_ref()
        } else if names::log_zxid(name).is_some() {
            logs.iter().any(|(_, log)| log == name)
        } else {
            // With the request, a server that is started on the copy would begin a recovery.
            let others = [".", names::TEMPORARY, names::DAMAGED, names::SET_ASIDE];
            !others.iter().any(|prefix| name.starts_with(prefix))
                && name != identity::RECOVERY_REQUEST
        }
    };
    let mut files = Vec::new();
    for place in [Dir::Snapshots, Dir::Logs] {
        let names = disk.list(place)?.into_iter().filter(is_needed);
        files.extend(names.map(|name| PathBuf::from(disk.path(place, &name))));
        if disk.one_directory() {
            break;
        }
    }
    // A read-only disk also lists the files that a start would have made.
    files.retain(|path| path.is_file());
    Ok(files)
}

/// Notes the time of the latest change and the end of the snapshot, and passes everything on to
/// the tree if there is one.
struct Survey {
    tree: Option<StateDatabase>,
    last_time_ms: i64,
    /// The highest zxid in the stats and the digest section of the snapshot.
    snapshot_end: Zxid,
}

impl SnapshotSink for Survey {
    fn session(&mut self, id: i64, timeout_ms: i32) {
        if let Some(tree) = &mut self.tree {
            tree.session(id, timeout_ms);
        }
    }

    fn acl(&mut self, id: i64, acl: Vec<Acl>) {
        if let Some(tree) = &mut self.tree {
            tree.acl(id, acl);
        }
    }

    fn node(&mut self, node: NodeRecord<'_>) -> Result<(), String> {
        self.last_time_ms = self.last_time_ms.max(node.stat.mtime);
        self.snapshot_end = self.snapshot_end.max(Zxid(node.stat.mzxid.max(node.stat.pzxid)));
        self.tree.as_mut().map_or(Ok(()), |tree| tree.node(node))
    }
}

impl Database for Survey {
    fn snapshot_loaded(
        &mut self,
        zxid: Zxid,
        digest: Option<SnapshotDigest>,
    ) -> Result<(), String> {
        self.snapshot_end = self.snapshot_end.max(digest.map_or(zxid, |digest| digest.zxid));
        self.tree.as_mut().map_or(Ok(()), |tree| tree.snapshot_loaded(zxid, digest))
    }

    fn has_confirmed_digest(&self) -> bool {
        self.tree.as_ref().is_some_and(Database::has_confirmed_digest)
    }

    fn apply(&mut self, payload: &Payload<'_>, bytes: &[u8]) -> Result<DigestCheck, String> {
        self.last_time_ms = payload.header.time_ms;
        self.tree.as_mut().map_or(Ok(DigestCheck::NotCompared), |tree| tree.apply(payload, bytes))
    }
}
