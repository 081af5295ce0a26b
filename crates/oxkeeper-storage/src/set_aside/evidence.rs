//! Decides whether a history that is about to be replaced must be set aside, and whether there is
//! evidence that the new history lacks committed writes.
//!
//! The evidence is circumstantial: a server does not record which transactions were committed, and
//! under [`HistoryRelation::Unknown`] equal zxids need not mean equal transactions. A history
//! without such evidence becomes a routine entry, which is pruned as newer entries are added.

use std::collections::BTreeSet;

use oxkeeper_proto::snapshot::{NodeRecord, SnapshotSink};
use oxkeeper_proto::txn::{CreateMode, Payload, Txn};
use oxkeeper_proto::{Acl, Epoch, Zxid};

use super::note::{Cause, Evidence};
use crate::HistoryRelation;
use crate::disk::{Dir, Disk, read_small};
use crate::epochs::current_epoch;
use crate::error::StorageError;
use crate::log_reader::LogReader;
use crate::snapshot_reader::{newest_valid, read_in_order};
use crate::snapshot_writer::Fingerprint;

/// `oxkeeper recover` raises the epoch by at least this much, so such a jump indicates a recovery.
const RECOVERY_EPOCH_GAP: Epoch = 1000;
/// Proposals that span more than this time cannot all be uncommitted, because a leader without a
/// quorum steps down much sooner.
const MAX_UNCOMMITTED_SPAN_MS: i64 = 10 * 60 * 1000;

/// A TRUNC or SNAP that is about to happen.
#[derive(Clone, Copy)]
pub(crate) struct Replacement<'a> {
    pub cause: Cause,
    /// The last zxid of the new history.
    pub zxid: Zxid,
    /// The temporary file name of the leader's snapshot, or `None` for a TRUNC.
    pub snapshot: Option<&'a str>,
    pub relation: HistoryRelation,
    pub record_limit: usize,
}

/// The findings about a history that must be set aside.
pub(super) struct Survey {
    pub last: Zxid,
    pub evidence: Option<Evidence>,
    pub fingerprint: u32,
}

impl Survey {
    /// Examines the history on `disk`. Returns `None` if it is empty or fully contained in `new`.
    pub fn of<D: Disk>(disk: &D, new: &Replacement<'_>) -> Result<Option<Survey>, StorageError> {
        let mut old = OldHistory::read(disk, new)?;
        let last = old.last;
        if !old.has_records && last <= Zxid::ZERO && !old.has_znodes {
            return Ok(None);
        }
        let foreign = new.relation == HistoryRelation::Foreign;
        if new.cause == Cause::Trunc && last <= new.zxid && !foreign {
            return Ok(None);
        }
        // A snapshot whose zxid has counter 0 holds no transaction of that epoch, so it may be
        // ahead of the new history in name only.
        let only_named_later = old.snapshot.counter() == 0
            && (new.relation == HistoryRelation::Same || old.snapshot_changed <= new.zxid);
        let evidence = if foreign {
            Some(Evidence::Foreign)
        } else if follows_recovery(disk, last, new.zxid)? && last != new.zxid {
            Some(Evidence::Recovered)
        } else if old.tail.looks_committed || new.zxid < old.snapshot && !only_named_later {
            // An old snapshot beyond `new.zxid` counts, as snapshots hold only committed writes.
            Some(Evidence::CommittedTail)
        } else if new.relation == HistoryRelation::Unknown
            && (old.is_unrelated_to(disk, new)? || old.is_other_standalone(disk, new)?)
        {
            Some(Evidence::UnrelatedTree)
        } else {
            None
        };
        // In one ensemble, an epoch has one leader. A later zxid of the same epoch therefore
        // implies all of the old history.
        let continued = last <= new.zxid && last.max(Zxid::ZERO).epoch() == new.zxid.epoch();
        if new.relation == HistoryRelation::Same && continued && evidence.is_none() {
            return Ok(None);
        }
        let fingerprint = std::mem::take(&mut old.fingerprint).finalize();
        Ok(Some(Survey { last, evidence, fingerprint }))
    }
}

/// Whether the history that ends at `new` replaces the one that ends at `old` after a recovery.
pub(super) fn follows_recovery<D: Disk>(
    disk: &D,
    old: Zxid,
    new: Zxid,
) -> Result<bool, StorageError> {
    let old_epoch = old.max(Zxid::ZERO).epoch().max(current_epoch(disk)?.unwrap_or(0));
    let new_epoch = new.max(Zxid::ZERO).epoch().max(accepted_epoch(disk)?);
    Ok(new_epoch.saturating_sub(old_epoch) >= RECOVERY_EPOCH_GAP)
}

/// Reads acceptedEpoch, the epoch of the leader that sent the TRUNC or SNAP. Returns 0 if unknown.
fn accepted_epoch<D: Disk>(disk: &D) -> Result<Epoch, StorageError> {
    match read_small(disk, Dir::Snapshots, "acceptedEpoch", 16) {
        Ok(bytes) => Ok(String::from_utf8_lossy(&bytes).trim().parse().unwrap_or(0)),
        Err(error) if error.is_not_found() => Ok(0),
        Err(error) => Err(error.into()),
    }
}

/// A summary of the newest snapshot and the log after it.
#[derive(Default)]
struct OldHistory {
    last: Zxid,
    /// Zxid of the newest snapshot.
    snapshot: Zxid,
    /// The highest `mzxid` or `pzxid` among the znodes read from the newest snapshot.
    snapshot_changed: Zxid,
    has_records: bool,
    /// Whether the snapshot has a znode besides the root and the `/zookeeper` subtree.
    has_znodes: bool,
    /// The latest time of any transaction or znode seen.
    time_ms: i64,
    /// How many children of the root were ever created.
    root_creates: i32,
    tail: Tail,
    fingerprint: crc32fast::Hasher,
}

impl OldHistory {
    fn read<D: Disk>(disk: &D, new: &Replacement<'_>) -> Result<Self, StorageError> {
        let mut old = OldHistory::default();
        let snapshot = newest_valid(disk, Zxid(i64::MAX))?;
        if let Some((zxid, name)) = &snapshot {
            let fingerprint = Fingerprint::of(&disk.open(Dir::Snapshots, name)?)?;
            old.fingerprint.update(fingerprint.as_str().as_bytes());
            (old.snapshot, old.last) = (*zxid, *zxid);
        }
        match old.read_log(disk, new) {
            // A damaged log is a reason to keep the files, not to refuse the leader's history.
            Err(StorageError::Log { .. }) => old.has_records = true,
            result => result?,
        }
        let Some((_, name)) = snapshot else { return Ok(old) };
        // Scanning all znodes is needed in two cases only: to find the latest timestamp if the log
        // has no records, and to find the latest change if the snapshot is ahead of `new`.
        let is_ahead = new.zxid < old.snapshot;
        let whole = (!old.has_records || is_ahead) && new.relation == HistoryRelation::Unknown;
        let read = visit(disk, &name, new.record_limit, |node| {
            let changed = Zxid(node.stat.mzxid.max(node.stat.pzxid));
            old.snapshot_changed = old.snapshot_changed.max(changed);
            if is_root(&node.path) {
                // In a fuzzy snapshot, the root's `cversion` may include creates after `old.last`.
                if Zxid(node.stat.pzxid) <= old.last {
                    old.root_creates = old.root_creates.max(node.stat.cversion);
                }
            } else if !is_system(&node.path) {
                old.has_znodes = true;
                old.time_ms = old.time_ms.max(node.stat.mtime).max(node.stat.ctime);
            }
            whole || !old.has_znodes
        })?;
        if !read {
            (old.has_znodes, old.snapshot_changed) = (true, old.snapshot);
        }
        Ok(old)
    }

    fn read_log<D: Disk>(&mut self, disk: &D, new: &Replacement<'_>) -> Result<(), StorageError> {
        let from = Zxid(self.snapshot.0.saturating_add(1));
        let mut reader = LogReader::new(disk.clone(), from, new.record_limit)?;
        while let Some(record) = reader.next_record()? {
            (self.last, self.has_records) = (record.zxid, true);
            self.fingerprint.update(record.payload);
            let Ok(payload) = Payload::decode(record.payload) else { continue };
            self.time_ms = self.time_ms.max(payload.header.time_ms);
            self.count_root_creates(&payload.txn);
            if new.zxid < record.zxid {
                self.tail.add(record.zxid, &payload);
            }
        }
        Ok(())
    }

    fn count_root_creates(&mut self, txn: &Txn<'_>) {
        match txn {
            Txn::Create(create) if is_top_level(&create.path) => {
                self.root_creates = self.root_creates.max(create.parent_cversion);
            }
            Txn::Multi(parts) => parts.iter().for_each(|part| self.count_root_creates(part)),
            Txn::Create(_)
            | Txn::Delete { .. }
            | Txn::SetData { .. }
            | Txn::SetAcl { .. }
            | Txn::Check { .. }
            | Txn::CreateSession { .. }
            | Txn::CloseSession { .. }
            | Txn::Error(_) => {}
        }
    }

    /// Whether this is a standalone server's history with znodes, and the leader's snapshot has a
    /// change that it lacks, although it has used that zxid. Servers that ran standalone at the
    /// same time have similar zxids and times, so only an exact comparison tells them apart.
    fn is_other_standalone<D: Disk>(
        &self,
        disk: &D,
        new: &Replacement<'_>,
    ) -> Result<bool, StorageError> {
        let has_znodes = self.has_znodes || self.root_creates > 0;
        let is_standalone = has_znodes && self.last.max(Zxid::ZERO).epoch() == 0;
        let Some(theirs) = new.snapshot.filter(|_| is_standalone) else { return Ok(false) };
        let changes = |node: &NodeRecord<'_>| {
            let stat = &node.stat;
            let is_client = !is_root(&node.path) && !is_system(&node.path);
            let both = [(Zxid(stat.czxid), stat.ctime), (Zxid(stat.mzxid), stat.mtime)];
            both.into_iter().filter(move |_| is_client)
        };
        // A tree that was restored as `snapshot.0` has zxids above the last one of its history.
        let (mut own, mut used) = (None, self.last);
        if let Some((_, name)) = newest_valid(disk, Zxid(i64::MAX))? {
            visit(disk, &name, new.record_limit, |node| {
                used = changes(node).fold(used, |used, (zxid, _)| used.max(zxid));
                true
            })?;
            own = Some(name);
        }
        let mut newest = None;
        visit(disk, theirs, new.record_limit, |node| {
            newest = newest.max(changes(node).filter(|(zxid, _)| *zxid <= used).max());
            true
        })?;
        let Some(change @ (zxid, time_ms)) = newest else { return Ok(false) };
        let mut found = false;
        if let Some(name) = own {
            visit(disk, &name, new.record_limit, |node| {
                found = changes(node).any(|own| own == change);
                !found
            })?;
        }
        let logged_time = || -> Result<_, StorageError> {
            let mut reader = LogReader::new(disk.clone(), zxid, new.record_limit)?;
            let record = reader.next_record()?.filter(|record| record.zxid == zxid);
            Ok(record.and_then(|it| Some(Payload::decode(it.payload).ok()?.header.time_ms)))
        };
        match logged_time() {
            Err(StorageError::Log { .. }) => Ok(!found),
            logged => Ok(!found && logged? != Some(time_ms)),
        }
    }

    /// Whether the leader's snapshot contradicts this history. The scan stops at a znode that this
    /// history created, which is usually the first client znode in the snapshot.
    fn is_unrelated_to<D: Disk>(
        &self,
        disk: &D,
        new: &Replacement<'_>,
    ) -> Result<bool, StorageError> {
        let Some(name) = new.snapshot else { return Ok(false) };
        let (mut shared, mut zxid_reused) = (false, false);
        // Counts the top-level znodes that the leader's history had created up to `self.last`.
        let mut earlier_root_creates = 0_i64;
        let read = visit(disk, name, new.record_limit, |node| {
            let created = Zxid(node.stat.czxid);
            if is_root(&node.path) {
                earlier_root_creates += i64::from(node.stat.cversion);
            } else if is_system(&node.path) {
                // System znodes prove nothing, because every ensemble has them.
            } else if created <= self.last {
                shared = node.stat.ctime <= self.time_ms;
                zxid_reused |= !shared;
            } else if created <= new.zxid && is_top_level(&node.path) {
                earlier_root_creates -= 1;
            }
            !shared
        })?;
        let creates_missing = earlier_root_creates < i64::from(self.root_creates);
        Ok(read && !shared && (zxid_reused || creates_missing))
    }
}

/// A summary of the old log's transactions that lie after the last zxid of the new history.
#[derive(Default)]
pub(super) struct Tail {
    /// The epoch and the timestamp (ms) of the first transaction in the tail.
    first: Option<(Epoch, i64)>,
    /// The sessions that were created in the tail and have no other transaction yet.
    new_sessions: BTreeSet<i64>,
    pub looks_committed: bool,
}

impl Tail {
    pub fn add(&mut self, zxid: Zxid, payload: &Payload<'_>) {
        if self.looks_committed {
            return;
        }
        let (session, time_ms) = (payload.header.client_id, payload.header.time_ms);
        let (epoch, since) = *self.first.get_or_insert((zxid.epoch(), time_ms));
        // A second epoch proves a commit: a leader commits earlier epochs before it proposes.
        self.looks_committed =
            epoch < zxid.epoch() || time_ms.saturating_sub(since) > MAX_UNCOMMITTED_SPAN_MS;
        if let Txn::CreateSession { .. } = payload.txn {
            self.new_sessions.insert(session);
        } else if self.new_sessions.remove(&session) {
            // A client writes only after its session is committed, so this write proves a commit.
            // Exceptions: an expiry, and an ephemeral create (or its error) that upgrades a local
            // session.
            self.looks_committed |= match &payload.txn {
                Txn::Create(create) => create.mode != CreateMode::Ephemeral,
                Txn::CloseSession { .. } | Txn::Multi(_) | Txn::Error(_) => false,
                Txn::Delete { .. }
                | Txn::SetData { .. }
                | Txn::SetAcl { .. }
                | Txn::Check { .. }
                | Txn::CreateSession { .. } => true,
            };
        }
    }
}

/// Calls `look` for each znode of a snapshot, until `look` returns false. The result is false if
/// damage in the snapshot ended the scan.
fn visit<D: Disk>(
    disk: &D,
    name: &str,
    limit: usize,
    look: impl FnMut(&NodeRecord<'_>) -> bool,
) -> Result<bool, StorageError> {
    struct Visitor<F> {
        look: F,
        stopped: bool,
    }
    impl<F: FnMut(&NodeRecord<'_>) -> bool> SnapshotSink for Visitor<F> {
        fn session(&mut self, _: i64, _: i32) {}
        fn acl(&mut self, _: i64, _: Vec<Acl>) {}
        fn node(&mut self, node: NodeRecord<'_>) -> Result<(), String> {
            self.stopped = !(self.look)(&node);
            if self.stopped { Err(String::new()) } else { Ok(()) }
        }
    }
    let mut visitor = Visitor { look, stopped: false };
    match read_in_order(disk, name, &mut visitor, limit) {
        Ok(_) => Ok(true),
        Err(StorageError::Snapshot { .. }) => Ok(visitor.stopped),
        Err(error) => Err(error),
    }
}

fn is_root(path: &str) -> bool {
    path.is_empty() || path == "/"
}

fn is_system(path: &str) -> bool {
    path.strip_prefix("/zookeeper").is_some_and(|rest| rest.is_empty() || rest.starts_with('/'))
}

fn is_top_level(path: &str) -> bool {
    path.rfind('/') == Some(0)
}
