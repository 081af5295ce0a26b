//! Reads a member's data directories as its server would at a start, without changing them.

use std::fmt::Display;
use std::fs;
use std::path::{Path, PathBuf};

use oxkeeper_proto::snapshot::{Database, DigestCheck, NodeRecord, SnapshotDigest, SnapshotSink};
use oxkeeper_proto::txn::Payload;
use oxkeeper_proto::{Acl, Zxid};
use oxkeeper_server::config::ServerConfig;
use oxkeeper_state::{Options, OwnerRules, StateDatabase};
use oxkeeper_storage::identity::Stored;
use oxkeeper_storage::log_reader::{files_from, log_files};
use oxkeeper_storage::{
    Disk, EpochFiles, LoadOptions, LogReader, OnLostTail, Place, ReadOnlyDisk, StorageError,
    identity, names,
};

use crate::failure::Failure;

/// The contents of a pair of data directories that a server can start from.
#[derive(Clone, Debug, Default)]
pub struct History {
    /// `None` if no Oxkeeper release with ensemble ids has served from the directories.
    pub ensemble_id: Option<String>,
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
    /// Reads the directories of `config`, and refuses those that are empty, damaged or a standalone
    /// server's.
    ///
    /// The tree is not built while the server runs: in a container, a second tree could exceed the
    /// memory limit that the command shares with the server.
    pub fn read(config: &ServerConfig, is_running: bool) -> Result<History, Failure> {
        let data = &config.data;
        let shown = data.data_dir.display();
        let empty = || {
            Failure::new(format!("{shown} has no data to recover from")).hint(
                "Run this command on a member that still has its data. `oxkeeper status` shows \
                 the zxid of each member.",
            )
        };
        if ![data.snapshot_dir(), data.txn_log_dir()].iter().any(|dir| has_history(dir)) {
            return Err(empty());
        }
        let history = History::load(config, &data.data_dir, &data.log_dir, !is_running)
            .map_err(|error| damaged(&shown, &error))?;
        if history.last_zxid <= Zxid::ZERO {
            return Err(empty());
        }
        if history.current_epoch == 0 {
            return Err(Failure::new(format!("{shown} has the data of a standalone server")).hint(
                "It needs no recovery. To make an ensemble of it, start this server first, and \
                 then the empty members one at a time.",
            ));
        }
        Ok(history)
    }

    /// Loads any pair of directories with the storage settings of `config`.
    pub fn load(
        config: &ServerConfig,
        data_dir: &Path,
        log_dir: &Path,
        build_tree: bool,
    ) -> Result<History, StorageError> {
        let disk = ReadOnlyDisk::open(data_dir, log_dir)?;
        let options = LoadOptions {
            trust_empty: config.storage.trust_empty_snapshot,
            autocreate: false,
            skip_lone_checks: config.storage.skip_lone_checks,
            // The server may get a higher `jute.maxbuffer` from flags that this command cannot see.
            record_limit: config.max_record().max(crate::data::files::LONGEST),
            recent: 0,
            on_lost_tail: match config.storage.accept_lost_tail {
                true => OnLostTail::Accept,
                false => OnLostTail::Refuse,
            },
        };
        let owners = OwnerRules {
            extended_types: config.rules.extended_types,
            emulate_353_ttl: config.rules.emulate_353_ttl,
        };
        let state_options = Options { digests: config.storage.digests, owners };
        let make = || Survey {
            tree: build_tree.then(|| StateDatabase::new(0, state_options)),
            last_time_ms: 0,
            snapshot_end: Zxid::ZERO,
        };
        let loaded = oxkeeper_storage::load(&disk, &options, make)?;
        let epochs = EpochFiles::new(disk.clone()).load(loaded.last_zxid)?;
        let Survey { tree, mut last_time_ms, snapshot_end } = loaded.database;
        if loaded.replayed == 0 {
            last_time_ms = logged_time(&disk, loaded.last_zxid, &options).unwrap_or(last_time_ms);
        }
        let snapshot = loaded.snapshot.map(|snapshot| (snapshot.zxid, snapshot.name));
        Ok(History {
            ensemble_id: match identity::read(&disk)? {
                Stored::Identity(identity) => identity.confirmed().map(|id| id.to_string()),
                Stored::Missing | Stored::Damaged => None,
            },
            last_zxid: loaded.last_zxid,
            last_time_ms: (last_time_ms > 0).then_some(last_time_ms),
            fuzzy_until: (loaded.last_zxid < snapshot_end).then_some(snapshot_end),
            znodes: tree.map(|tree| tree.into_state().tree.len() as u64 + 1),
            files: needed_files(&disk, snapshot)?,
            current_epoch: epochs.current,
        })
    }
}

/// Whether a `version-2` directory has a snapshot or a log. One that cannot be listed may have.
fn has_history(directory: &Path) -> bool {
    match fs::read_dir(directory) {
        Ok(entries) => entries.flatten().any(|entry| {
            let name = entry.file_name();
            let name = name.to_string_lossy();
            names::log_zxid(&name).or(names::snapshot_zxid(&name)).is_some()
        }),
        Err(error) => error.kind() != std::io::ErrorKind::NotFound,
    }
}

fn damaged(directory: &impl Display, error: &StorageError) -> Failure {
    let keep = "Keep these files whatever the line above advises: they may be the last copy.";
    let hint = match error {
        StorageError::LostTail(_) => {
            "If no other member has more, start this server once with \
             oxkeeper.acceptLostTail=true and run this command again."
        }
        _ => {
            "Run this command on another member that has its data, or see \
             docs/data-tools.md for repairs."
        }
    };
    Failure::new(format!("the data in {directory} cannot be used for a recovery: {error}"))
        .hint(format!("{keep}\n{hint}"))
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
    for place in [Place::Snapshots, Place::Logs] {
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

    fn apply(&mut self, payload: &Payload<'_>, bytes: &[u8]) -> Result<DigestCheck, String> {
        self.last_time_ms = payload.header.time_ms;
        self.tree.as_mut().map_or(Ok(DigestCheck::NotCompared), |tree| tree.apply(payload, bytes))
    }
}
