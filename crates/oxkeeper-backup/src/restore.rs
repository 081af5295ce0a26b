//! Turns the tree at a point into the data directory of a new ensemble.
//!
//! Applications use zxids as fencing tokens and sequence numbers as unique names, so neither may
//! be issued twice. Source: `docs/spec/backup-format.md` 7.

use oxkeeper_proto::snapshot::{NodeRecord, SnapshotDigest, SnapshotSink};
use oxkeeper_proto::txn::{DIGEST_VERSION, Txn};
use oxkeeper_proto::{Acl, Epoch, Zxid};
use oxkeeper_state::state::CONFIG_NODE;
use oxkeeper_state::{State, Walk};
use oxkeeper_storage::snapshot_threads::write_chunks;
use oxkeeper_storage::{Compression, Disk, EpochFiles, Sections, SnapshotWriter};

use crate::object::generation_of;
use crate::read::Reader;
use crate::{Error, Manifest, Point, Store};

/// A restored ensemble begins this many epochs above the backup's highest, which leaves room for
/// elections that were never uploaded.
pub const EPOCH_MARGIN: Epoch = 1000;
/// The number of digits that a sequential create appends to a name.
const SEQUENCE_DIGITS: usize = 10;
/// Each raise of a sequence counter adds this to the counter of the new zxid. It is a large prime,
/// so that a later point with fewer raises does not arrive at the same sum.
const RAISE_WEIGHT: u32 = 1_000_003;

/// The epoch of an ensemble that is restored from a backup with these timelines. Returns `None`
/// if the epochs are used up.
pub fn next_epoch<'a>(timelines: impl IntoIterator<Item = &'a Manifest>) -> Option<Epoch> {
    let highest = timelines.into_iter().map(|manifest| manifest.highest_zxid().epoch()).max();
    let epoch = highest.unwrap_or(0).checked_add(EPOCH_MARGIN)?;
    (epoch < i32::MAX as Epoch - EPOCH_MARGIN).then_some(epoch)
}

/// The timelines among `timelines` whose ensembles may have been restored from that of `point`.
pub fn restored_later<'a>(timelines: &'a [Manifest], point: Point<'_>) -> Vec<&'a Manifest> {
    let lowest = point.zxid.epoch().saturating_add(EPOCH_MARGIN);
    let is_restored = |manifest: &&Manifest| {
        manifest.timeline != point.manifest.timeline
            && manifest.ranges.first().is_some_and(|range| range.first().zxid.epoch() >= lowest)
    };
    timelines.iter().filter(is_restored).collect()
}

/// Reports the sequence numbers that were issued after `point`, as far as its timeline and the
/// timelines `restored` show them.
///
/// `raise` is called with the path of a parent (`/` for the root) and a number from which its next
/// sequence numbers are unused. It may be called many times for one parent. After an error, the
/// numbers of later transactions are unknown.
pub fn later_sequence_numbers(
    store: &dyn Store,
    point: Point<'_>,
    restored: &[&Manifest],
    progress: &dyn Fn(u64),
    raise: &mut dyn FnMut(&str, i32),
) -> Result<(), Error> {
    let mut result = Ok(());
    for manifest in [point.manifest].into_iter().chain(restored.iter().copied()) {
        match sequence_numbers_after(store, manifest, point.zxid, progress, raise) {
            Err(error) if error.is_damage() => result = result.and(Err(error)),
            read => read?,
        }
    }
    result
}

fn sequence_numbers_after(
    store: &dyn Store,
    manifest: &Manifest,
    zxid: Zxid,
    progress: &dyn Fn(u64),
    raise: &mut dyn FnMut(&str, i32),
) -> Result<(), Error> {
    let reader = Reader::new(store, manifest).with_progress(progress);
    for range in manifest.ranges.iter().filter(|range| zxid < range.end.through) {
        let first = range.first();
        // The first snapshot of a restored ensemble is the restored tree, which has issued nothing.
        let is_restored_tree = generation_of(&first.index.name).is_some_and(|it| it <= 1)
            && first.zxid.epoch() >= zxid.epoch().saturating_add(EPOCH_MARGIN);
        if zxid < first.zxid && !is_restored_tree {
            // The transactions before this range are missing, so only its counters tell.
            reader.snapshot(first, &mut Counters(raise))?;
        }
        reader.transactions(range, (zxid.max(first.zxid), range.end.last), &mut |payload| {
            let parts = match &payload.txn {
                Txn::Multi(parts) if parts.iter().any(|it| matches!(it, Txn::Error(_))) => &[][..],
                Txn::Multi(parts) => parts,
                txn => std::slice::from_ref(txn),
            };
            for part in parts {
                if let Txn::Create(create) = part
                    && let Some((parent, name)) = create.path.rsplit_once('/')
                    && sequence_number(name) == Some(create.parent_cversion.wrapping_sub(1))
                {
                    raise(if parent.is_empty() { "/" } else { parent }, create.parent_cversion);
                }
            }
            Ok(())
        })?;
    }
    Ok(())
}

fn sequence_number(name: &str) -> Option<i32> {
    let digits = name.get(name.len().checked_sub(SEQUENCE_DIGITS)?..)?;
    digits.bytes().all(|byte| byte.is_ascii_digit()).then(|| digits.parse().ok())?
}

/// Reports the counter of every znode that has had a child.
struct Counters<'a>(&'a mut dyn FnMut(&str, i32));

impl SnapshotSink for Counters<'_> {
    fn session(&mut self, _: i64, _: i32) {}

    fn acl(&mut self, _: i64, _: Vec<Acl>) {}

    fn node(&mut self, node: NodeRecord<'_>) -> Result<(), String> {
        if node.stat.cversion > 0 {
            (self.0)(if node.path.is_empty() { "/" } else { &node.path }, node.stat.cversion);
        }
        Ok(())
    }
}

/// What [`prepare`] has changed in a tree.
#[derive(Clone, Debug, Default)]
pub struct Prepared {
    /// The zxid at which the new ensemble begins.
    pub zxid: Zxid,
    /// The number of sessions that were removed.
    pub sessions: usize,
    /// The number of ephemeral znodes that were removed with them.
    pub ephemerals: usize,
    /// The number of znodes whose sequence counter was raised.
    pub counters: usize,
    /// The znodes whose ACL the snapshot lacks. Only the super user can access them now.
    pub lost_acls: Vec<String>,
    /// Damage after the point. Sequence numbers that were issued after it may be issued again.
    pub unread: Option<Error>,
}

/// Makes `state`, the tree at `point`, fit for a new ensemble that begins in `epoch`.
///
/// Sessions and ephemeral znodes are removed, because their clients have seen a later state.
/// Sequence counters are raised as [`later_sequence_numbers`] reports them.
pub fn prepare(
    store: &dyn Store,
    point: Point<'_>,
    restored: &[&Manifest],
    state: &mut State,
    epoch: Epoch,
    progress: &dyn Fn(u64),
) -> Result<Prepared, Error> {
    let mut raised = std::collections::BTreeSet::new();
    let mut raises = 0u32;
    let read = later_sequence_numbers(store, point, restored, progress, &mut |parent, next| {
        if state.raise_sequence_counter(parent, next) {
            raises = raises.wrapping_add(1);
            if !raised.contains(parent) {
                raised.insert(parent.to_owned());
            }
        }
    });
    let unread = match read {
        Err(error) if !error.is_damage() => return Err(error),
        read => read.err(),
    };
    let config = state.tree.lookup(CONFIG_NODE).and_then(|node| state.tree.data(node));
    if config.is_some_and(|members| !members.is_empty()) {
        // Otherwise clients of a standalone copy would discover the original ensemble's servers.
        state.set_config_node(b"", 0, 0, &mut ());
    }
    let sessions = state.forget_sessions();
    let repairs = state.prepare_for_restore();
    // Members with different trees must not claim the same zxid. They differ if they were restored
    // to different points by mistake, or while the backup grew. The highest counters are left out,
    // since they would use up the epoch at once.
    let counter = state.last_zxid().counter().wrapping_add(raises.wrapping_mul(RAISE_WEIGHT));
    let zxid = Zxid::new(epoch, counter % (1 << 31));
    state.set_last_zxid(zxid);
    let (ephemerals, lost_acls) = (repairs.orphaned_ephemerals, repairs.lost_acls);
    Ok(Prepared { zxid, sessions, ephemerals, counters: raised.len(), lost_acls, unread })
}

/// Writes `state` as a snapshot file that Apache ZooKeeper reads too. Returns its name. `progress`
/// is called with the number of znodes written so far.
pub fn write_snapshot<D: Disk>(
    disk: &D,
    state: &State,
    progress: &dyn Fn(u64),
) -> Result<String, Error> {
    /// Small enough for one write that bypasses the page cache.
    const STEP_BYTES: usize = 768 << 10;
    let zxid = state.last_zxid();
    let mut writer = SnapshotWriter::create(disk.clone(), zxid, Compression::None)?;
    let (mut walk, mut chunk) = (Walk::begin(state), Vec::new());
    walk.put_tables(&mut chunk);
    let mut done = walk.step(state, u32::MAX, STEP_BYTES, &mut chunk);
    writer.write(&chunk)?;
    if !done {
        let chunks = std::iter::from_fn(|| {
            let mut chunk = (!done).then(|| Vec::with_capacity(STEP_BYTES + STEP_BYTES / 4))?;
            done = walk.step(state, u32::MAX, STEP_BYTES, &mut chunk);
            progress(walk.nodes());
            Some(chunk)
        });
        write_chunks(chunks, &mut writer)?;
    }
    let digest = SnapshotDigest { zxid, version: DIGEST_VERSION, tree: state.digest() as i64 };
    let digest = state.digests_enabled().then_some(digest);
    Ok(writer.finish(&Sections { digest, last_zxid: digest.map(|_| zxid) })?)
}

/// Writes the snapshot and the epoch files of a [prepared](prepare) tree to an empty `disk`.
pub fn write_directory<D: Disk>(
    disk: &D,
    state: &State,
    progress: &dyn Fn(u64),
) -> Result<(), Error> {
    write_snapshot(disk, state, progress)?;
    // Loading creates both missing files with the epoch of the history.
    EpochFiles::new(disk.clone()).load(state.last_zxid())?;
    Ok(())
}
