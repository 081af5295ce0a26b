//! Turns the tree at a point into the data directory of a new ensemble.
//!
//! Applications use zxids as fencing tokens and sequence numbers as unique names, so neither may
//! be issued twice. Source: `docs/spec/backup-format.md` 7.

use std::collections::BTreeMap;

use oxkeeper_proto::snapshot::SnapshotDigest;
use oxkeeper_proto::txn::DIGEST_VERSION;
use oxkeeper_proto::{Epoch, Zxid};
use oxkeeper_state::state::CONFIG_NODE;
use oxkeeper_state::{State, Walk};
use oxkeeper_storage::snapshot_threads::write_chunks;
use oxkeeper_storage::{ClosedDirectory, Compression, Disk, Sections, SnapshotWriter};

pub use crate::sequences::later_sequence_numbers;
pub use crate::tolerant::readable_catalog;
use crate::{Error, Manifest, Point, Store};

/// A restored ensemble begins this many epochs above the backup's highest, which leaves room for
/// elections that were never uploaded.
pub const EPOCH_MARGIN: Epoch = 1000;
/// The counter of the new zxid stays below this, since a higher one would soon use up the epoch.
const COUNTER_LIMIT: u32 = 1 << 31;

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
    /// The first unreadable object after the point. Its sequence numbers may be issued again.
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
    let mut raised = BTreeMap::new();
    let read = later_sequence_numbers(store, point, restored, progress, &mut |parent, next| {
        if state.raise_sequence_counter(parent, next) {
            raised.insert(parent.to_owned(), next);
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
    let zxid = Zxid::new(epoch, first_counter(state.last_zxid(), &raised, unread.is_none()));
    state.set_last_zxid(zxid);
    let (ephemerals, lost_acls) = (repairs.orphaned_ephemerals, repairs.lost_acls);
    Ok(Prepared { zxid, sessions, ephemerals, counters: raised.len(), lost_acls, unread })
}

/// The counter of the zxid at which a tree begins that was restored to `point`.
///
/// Members with different trees must not claim the same zxid, or the leader would not replace
/// their data. They differ if they were restored to different points by mistake, while the backup
/// grew, or while an object was unreadable. A member that has read everything gets the higher zxid,
/// so that an election prefers it.
fn first_counter(point: Zxid, raised: &BTreeMap<String, i32>, is_complete: bool) -> u32 {
    const HALF: u32 = COUNTER_LIMIT / 2;
    if raised.is_empty() {
        return point.counter() % HALF;
    }
    let mut hash = crc32fast::Hasher::new();
    hash.update(&point.0.to_be_bytes());
    for (parent, next) in raised {
        hash.update(parent.as_bytes());
        hash.update(&next.to_be_bytes());
    }
    hash.finalize() % HALF + if is_complete { HALF } else { 0 }
}

/// Writes `state` as a snapshot file that Apache ZooKeeper reads too. Returns its name. `progress`
/// is called with the number of znodes written so far.
pub fn write_snapshot<D: Disk>(
    disk: &D,
    state: &State,
    progress: &dyn Fn(u64),
) -> Result<String, Error> {
    /// The size of the chunks that [`write_chunks`] expects.
    const STEP_BYTES: usize = 256 << 10;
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
    let snapshot = writer.complete(&Sections { digest, last_zxid: digest.map(|_| zxid) })?;
    Ok(ClosedDirectory::new(disk.clone()).publish(snapshot)?)
}

/// Writes the snapshot and the epoch files of a [prepared](prepare) tree to an empty `disk`.
pub fn write_directory<D: Disk>(
    disk: &D,
    state: &State,
    progress: &dyn Fn(u64),
) -> Result<(), Error> {
    write_snapshot(disk, state, progress)?;
    // Loading creates both missing files with the epoch of the history.
    ClosedDirectory::new(disk.clone()).load_epochs(state.last_zxid())?;
    Ok(())
}
