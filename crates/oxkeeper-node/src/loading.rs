//! Loads the state and the history from the data directory, at startup and after a TRUNC.

use oxkeeper_proto::snapshot::{Database, DigestCheck, NodeRecord, SnapshotDigest, SnapshotSink};
use oxkeeper_proto::txn::Payload;
use oxkeeper_proto::{Acl, Zxid};
use oxkeeper_state::{Options, State, StateDatabase};
use oxkeeper_storage::purge::urgent;
use oxkeeper_storage::{Damage, Disk, LoadOptions, LoggedTxn, StorageError, is_disk_full, load};
use oxkeeper_zab::{History, Proposal};

use crate::store::StoreSettings;

/// How a data directory is read.
#[derive(Clone, Copy, Debug)]
pub struct LoadSettings {
    /// The loader's limits, and the kinds of damage that it tolerates.
    pub options: LoadOptions,
    /// The seed of the state's hash tables; see [`State::new`].
    pub seed: u64,
    /// Whether digests are computed, and how `ephemeralOwner` is interpreted.
    pub state: Options,
}

/// The result of loading a data directory.
#[derive(Debug)]
pub struct LoadedState {
    /// The state after the last logged transaction.
    pub state: State,
    /// The last logged zxid and the newest proposals.
    pub history: History,
    /// Set if the files are damaged. The state and the history are then empty.
    pub damage: Option<Damage>,
    /// The log on disk is known to have no gap from this zxid to its end.
    pub contiguous_from: Zxid,
    /// The caller must write a snapshot before it serves.
    pub needs_snapshot: bool,
    /// The number of transactions that were replayed on top of the snapshot.
    pub replayed: u64,
    /// The total size of the replayed transactions.
    pub replayed_bytes: u64,
    /// The size that the loaded snapshot would have without compression.
    pub snapshot_bytes: u64,
    /// The name of the newest log, and the offset at which its last record ends.
    pub log_tail: Option<(String, u64)>,
    /// Problems that did not prevent the load, for the caller to log.
    pub warnings: Vec<String>,
}

/// The progress of a load. The driver uses it to time the phases.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Milestone {
    /// The load begins.
    Begun,
    /// The snapshot has been read.
    SnapshotRead,
    /// The log after the snapshot has been replayed, which completes the load.
    Loaded {
        /// The number of replayed transactions.
        replayed: u64,
    },
}

/// Wraps a database, and calls `snapshot_read` when the snapshot has been loaded.
struct ReportingDatabase<'a> {
    database: StateDatabase,
    snapshot_read: &'a dyn Fn(),
}

impl SnapshotSink for ReportingDatabase<'_> {
    fn session(&mut self, id: i64, timeout_ms: i32) {
        self.database.session(id, timeout_ms);
    }

    fn acl(&mut self, id: i64, acl: Vec<Acl>) {
        self.database.acl(id, acl);
    }

    fn node(&mut self, node: NodeRecord<'_>) -> Result<(), String> {
        self.database.node(node)
    }

    fn digest_of(node: &NodeRecord<'_>) -> u64 {
        StateDatabase::digest_of(node)
    }

    fn node_digested(&mut self, node: NodeRecord<'_>, digest: u64) -> Result<(), String> {
        self.database.node_digested(node, digest)
    }
}

impl Database for ReportingDatabase<'_> {
    fn snapshot_loaded(
        &mut self,
        zxid: Zxid,
        digest: Option<SnapshotDigest>,
    ) -> Result<(), String> {
        self.database.snapshot_loaded(zxid, digest)?;
        (self.snapshot_read)();
        Ok(())
    }

    fn has_confirmed_digest(&self) -> bool {
        self.database.has_confirmed_digest()
    }

    fn apply(&mut self, payload: &Payload<'_>, bytes: &[u8]) -> Result<DigestCheck, String> {
        self.database.apply(payload, bytes)
    }

    fn expect(&self, next: &mut dyn Iterator<Item = &Payload<'_>>) {
        self.database.expect(next);
    }
}

/// Loads the newest valid snapshot and replays the log after it. Reports progress to `reached`.
pub fn load_state<D: Disk>(
    disk: &D,
    settings: &LoadSettings,
    reached: &dyn Fn(Milestone),
) -> Result<LoadedState, StorageError> {
    reached(Milestone::Begun);
    let snapshot_read = || reached(Milestone::SnapshotRead);
    let make = || ReportingDatabase {
        database: StateDatabase::new(settings.seed, settings.state),
        snapshot_read: &snapshot_read,
    };
    let loaded = load(disk, &settings.options, make)?;
    reached(Milestone::Loaded { replayed: loaded.replayed });
    let recent = loaded.recent.into_iter().map(proposal).collect();
    let snapshot_bytes = loaded.database.database.snapshot_bytes();
    let mut state = loaded.database.database.into_state();
    if let Some(end) = loaded.snapshot.as_ref().and_then(|info| info.last_zxid) {
        state.note_snapshot_end(end);
    }
    state.set_last_zxid(loaded.last_zxid);
    let damage = loaded.damage.as_ref().map(|damage| match damage.has_accepted_epoch {
        true => oxkeeper_zab::Damage::History,
        false => oxkeeper_zab::Damage::HistoryAndPromise,
    });
    Ok(LoadedState {
        state,
        history: History {
            last_zxid: loaded.last_zxid,
            recent,
            lost_tail: loaded.lost_tail,
            damage,
        },
        damage: loaded.damage,
        contiguous_from: loaded.contiguous_from,
        needs_snapshot: loaded.needs_snapshot,
        replayed: loaded.replayed,
        replayed_bytes: loaded.replayed_bytes,
        snapshot_bytes,
        log_tail: loaded.log_tail,
        warnings: loaded.warnings,
    })
}

/// As [`load_state`], but with purging on, a load that fails on a full disk is repeated after a
/// purge. A load needs space on a copy-on-write file system, or to save a damaged log.
pub fn load_at_start<D: Disk>(
    disk: &D,
    settings: &StoreSettings,
    reached: &dyn Fn(Milestone),
) -> Result<LoadedState, StorageError> {
    match (load_state(disk, &settings.load, reached), settings.purge_retain) {
        (Err(StorageError::Disk(error)), Some(retain)) if is_disk_full(&error) => {
            urgent::purge_unloaded(disk, retain, settings.load.options.record_limit)?;
            load_state(disk, &settings.load, reached)
        }
        (loaded, _) => loaded,
    }
}

/// Converts a logged transaction to a Zab proposal.
pub(crate) fn proposal(logged: LoggedTxn) -> Proposal {
    Proposal { zxid: logged.zxid, payload: logged.payload }
}
