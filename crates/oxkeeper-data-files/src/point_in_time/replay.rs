//! Replays one snapshot and the logs after it up to a zxid.
//!
//! The server's own loader does the work, so that a hole in the logs is found by the same rules
//! as in a start.

use std::path::Path;

use oxkeeper_proto::snapshot::{Database, DigestCheck, NodeRecord, SnapshotDigest, SnapshotSink};
use oxkeeper_proto::txn::Payload;
use oxkeeper_proto::{Acl, Zxid};
use oxkeeper_state::StateDatabase;
use oxkeeper_storage::snapshot_end::SnapshotEnd;
use oxkeeper_storage::{LoadOptions, ReadOnlyDisk, StorageError, Until, load_until};

use super::Position;
use crate::progress::NoProgress;
use crate::{MAX_RECORD_BYTES, snapshot};

/// Reads a whole snapshot, and returns the last transaction whose effects may be in it. Returns
/// `None` if it is damaged.
pub(super) fn end_of_snapshot(zxid: Zxid, path: &Path) -> Option<Zxid> {
    let mut end = SnapshotEnd::default();
    let info = snapshot::read(path, &NoProgress, &mut end).ok()?.ok()?;
    Some(end.finish(zxid, info.digest))
}

/// One replay, and how far it has come.
pub(super) struct Replay {
    pub database: StateDatabase,
    /// No later transaction belongs to the tree.
    bound: Zxid,
    stats: SnapshotEnd,
    /// The last transaction whose effects may be in the snapshot; `None` until that is read.
    pub snapshot_end: Option<Zxid>,
    /// The last transaction up to the bound that was applied, or the snapshot.
    pub last: Position,
    /// The transaction at which the replay was stopped.
    pub next: Option<Position>,
    /// The number of transactions after the bound that were applied. See [`Until::overshot`].
    pub overshot: u8,
    pub transactions: u64,
    pub digests_compared: u64,
}

impl Replay {
    /// Loads `snapshot`, and applies the logs up to `bound`. An error may be about a later part.
    pub fn run(
        disk: &ReadOnlyDisk,
        snapshot: &str,
        skipped: &[String],
        bound: Zxid,
    ) -> (Replay, Option<StorageError>) {
        let mut replay = Replay {
            database: StateDatabase::with_unknown_settings(),
            bound,
            stats: SnapshotEnd::default(),
            snapshot_end: None,
            last: Position { zxid: Zxid::ZERO, time_ms: None },
            next: None,
            overshot: 0,
            transactions: 0,
            digests_compared: 0,
        };
        let options = LoadOptions {
            skip_lone_checks: true,
            record_limit: MAX_RECORD_BYTES,
            recent: 0,
            ..LoadOptions::default()
        };
        let mut until = Until::new(bound);
        let error = load_until(disk, &options, snapshot, skipped, &mut until, &mut replay).err();
        (replay.next, replay.overshot) = (until.next.map(Position::of), until.overshot);
        (replay, error)
    }
}

impl SnapshotSink for &mut Replay {
    fn session(&mut self, id: i64, timeout_ms: i32) {
        self.database.session(id, timeout_ms);
    }

    fn acl(&mut self, id: i64, acl: Vec<Acl>) {
        self.database.acl(id, acl);
    }

    fn node(&mut self, node: NodeRecord<'_>) -> Result<(), String> {
        self.stats.note(&node);
        self.database.node(node)
    }

    fn digest_of(node: &NodeRecord<'_>) -> u64 {
        StateDatabase::digest_of(node)
    }

    fn node_digested(&mut self, node: NodeRecord<'_>, digest: u64) -> Result<(), String> {
        self.stats.note(&node);
        self.database.node_digested(node, digest)
    }
}

impl Database for &mut Replay {
    fn snapshot_loaded(
        &mut self,
        zxid: Zxid,
        digest: Option<SnapshotDigest>,
    ) -> Result<(), String> {
        self.database.snapshot_loaded(zxid, digest)?;
        let end = self.stats.finish(zxid, digest);
        (self.snapshot_end, self.last.zxid) = (Some(end), zxid);
        if end <= self.bound { Ok(()) } else { Err(format!("it is fuzzy up to {end}")) }
    }

    fn has_confirmed_digest(&self) -> bool {
        self.database.has_confirmed_digest()
    }

    fn apply(&mut self, payload: &Payload<'_>, bytes: &[u8]) -> Result<DigestCheck, String> {
        let position = Position::of(payload.header);
        if position.zxid <= self.bound {
            self.last = position;
            self.transactions += 1;
        }
        let check = self.database.apply(payload, bytes)?;
        self.digests_compared += u64::from(check != DigestCheck::NotCompared);
        Ok(check)
    }

    fn expect(&self, next: &mut dyn Iterator<Item = &Payload<'_>>) {
        self.database.expect(next);
    }
}
