//! Adds one exact snapshot to a backup, whether or not a server uploads to it continuously.

use std::io::Read;

use oxkeeper_proto::Zxid;
use oxkeeper_proto::txn::DIGEST_VERSION;
use pollster::block_on;

use super::snapshot_file::SnapshotUpload;
use crate::manifest::{End, Ensemble, Range, Recorded, Snapshot};
use crate::object::Packer;
use crate::policy::ends_encrypted;
use crate::read::Reader;
use crate::{Catalog, Error, Manifest, Store, catalog};

/// [`Manifest::writer`] of a timeline that holds only single snapshots.
pub(crate) const WRITER: &str = "oxkeeper backup now";
/// The size of a part before compression, in bytes.
const PART_BYTES: usize = 4 << 20;
/// A timeline that was written less than this long ago is taken to have an uploader, in ms.
const ACTIVE_MS: i64 = 150_000;

/// A snapshot that the caller has checked to be exact.
#[derive(Clone, Debug)]
pub struct SingleSnapshot {
    /// Its zxid, digest and znode count.
    pub recorded: Recorded,
    /// The ensemble that it comes from, if that is known.
    pub ensemble: Option<Ensemble>,
    /// When it was taken, in ms since 1970.
    pub taken_ms: i64,
    /// A random number that no other process uses.
    pub token: u64,
}

/// Where a snapshot has been added.
#[derive(Clone, Debug)]
pub struct Added {
    /// The timeline's number.
    pub timeline: u32,
    /// The entry in the manifest.
    pub snapshot: Snapshot,
}

/// Uploads the uncompressed snapshot `stream`.
///
/// It joins the range that has its zxid and digest. Otherwise it follows the other single snapshots
/// of the same ensemble, or begins a timeline. While an uploader may be about to reach its zxid,
/// `wait` is called; it pauses and returns whether to look again.
///
/// # Errors
///
/// If the backup is encrypted and `store` has no key, nothing is written.
pub fn add_snapshot(
    store: &dyn Store,
    single: &SingleSnapshot,
    stream: &mut dyn Read,
    wait: &mut dyn FnMut() -> bool,
) -> Result<Added, Error> {
    add_snapshot_to(store, None, single, stream, wait)
}

/// Like [`add_snapshot`], for a server whose timeline is known. The snapshot then joins no timeline
/// of other servers, even if a clone has the same state.
pub fn add_snapshot_to(
    store: &dyn Store,
    own: Option<u32>,
    single: &SingleSnapshot,
    stream: &mut dyn Read,
    wait: &mut dyn FnMut() -> bool,
) -> Result<Added, Error> {
    let zxid = single.recorded.zxid;
    let mut packer = Packer::new(single.token);
    let (manifest, range) = loop {
        let mut catalog = Catalog::read(store)?;
        let all = catalog.timelines.clone();
        catalog
            .timelines
            .retain(|it| it.writer == WRITER || own.is_none_or(|own| own == it.timeline));
        // A missing key is also the likeliest reason for a log that cannot be read.
        let found = find_range(store, &catalog, single)
            .or_else(|error| refuse_plaintext(store, &all).and(Err(error)))?;
        if let Some((manifest, range)) = found {
            // Servers decide about their own timeline, and may have turned encryption off.
            let is_single = manifest.writer == WRITER;
            refuse_plaintext(store, if is_single { &all } else { std::slice::from_ref(manifest) })?;
            break (manifest.clone(), Some(range));
        }
        let mut related = catalog.timelines.iter().filter(|it| may_be_related(it, single));
        let is_catching_up = |manifest: &Manifest| {
            let is_starting = manifest.ranges.last().is_none_or(|range| range.recorded.is_none());
            manifest.writer != WRITER
                && single.taken_ms - ACTIVE_MS < manifest.written_ms
                && (is_starting || manifest.highest_zxid() < zxid)
        };
        if related.clone().any(is_catching_up) && wait() {
            continue;
        }
        refuse_plaintext(store, &all)?;
        let is_earlier = |it: &&Manifest| it.writer == WRITER && it.highest_zxid() <= zxid;
        if let Some(manifest) = related.rfind(is_earlier) {
            break (manifest.clone(), None);
        }
        let mut manifest = Manifest {
            timeline: catalog.highest + 1,
            id: packer.unique(),
            ensemble: single.ensemble.clone(),
            writer: WRITER.to_owned(),
            written_ms: single.taken_ms,
            ..Manifest::default()
        };
        block_on(catalog::commit(store, &mut manifest))?;
        break (manifest, None);
    };
    let file = ("to upload".to_owned(), Box::new(stream) as Box<dyn Read>);
    let mut upload =
        SnapshotUpload::new(file, (zxid, zxid), single.taken_ms, &manifest, &mut packer);
    let snapshot = loop {
        if let Some(done) = block_on(upload.step(store, &manifest, &mut packer, PART_BYTES))? {
            break done;
        }
    };
    let timeline = manifest.timeline;
    let is_added = |manifest: &Manifest| manifest.snapshots().any(|it| it.index == snapshot.index);
    let written = block_on(catalog::update(store, timeline, |newest| {
        newest.id == manifest.id
            && newest.swept_below <= upload.generation
            && !is_added(newest)
            && insert(newest, range, single, &snapshot)
    }))?;
    match is_added(&written) {
        true => Ok(Added { timeline, snapshot }),
        false => Err(Error::Conflict { timeline }),
    }
}

/// Fails if `store` would write plaintext although one of `timelines` is encrypted.
fn refuse_plaintext(store: &dyn Store, timelines: &[Manifest]) -> Result<(), Error> {
    if store.encrypt(&[]).is_some() {
        return Ok(());
    }
    for manifest in timelines.iter().rev() {
        let is_demanded = manifest.policy.as_ref().is_some_and(|it| it.protection().encrypted);
        if is_demanded || block_on(ends_encrypted(store, manifest))? {
            return Err(Error::Local(format!(
                "timeline {} of the backup is encrypted, and no key was given to encrypt the \
                 snapshot. Pass the servers' public keys with --age-recipients, or their zoo.cfg \
                 with --config",
                manifest.timeline
            )));
        }
    }
    Ok(())
}

fn may_be_related(manifest: &Manifest, single: &SingleSnapshot) -> bool {
    manifest.ensemble.as_ref().zip(single.ensemble.as_ref()).is_none_or(|(a, b)| a.id == b.id)
}

/// Finds the range that has the snapshot's digest at its zxid, and returns its id.
fn find_range<'a>(
    store: &dyn Store,
    catalog: &'a Catalog,
    single: &SingleSnapshot,
) -> Result<Option<(&'a Manifest, u64)>, Error> {
    let Recorded { zxid, digest, .. } = single.recorded;
    for manifest in catalog.timelines.iter().rev().filter(|it| may_be_related(it, single)) {
        let holds = |range: &&Range| range.first().zxid <= zxid && zxid <= range.end.through;
        let Some(range) = manifest.ranges.iter().rfind(holds) else { continue };
        // After the last transaction, elections raise the zxid without changing the tree.
        let has_same_tree = |it: &Recorded| it.zxid == zxid || range.end.last <= zxid.min(it.zxid);
        let mut stored = range.recorded.filter(has_same_tree).and_then(|it| it.digest);
        // In a mixed ensemble, the leader's digest in the log can differ from the uploader's.
        let is_recorded = stored.is_some();
        let log = range.logs.iter().rfind(|log| log.after < zxid).filter(|_| stored != digest);
        if let Some(log) = log {
            // At the start of an epoch, the digest is that of the last transaction before it.
            let after = if zxid.counter() == 0 { log.after } else { Zxid(zxid.0 - 1) };
            let reader = Reader::new(store, manifest);
            let read = reader.transactions(range, (after, zxid), &mut |payload| {
                let digest = payload.digest.filter(|digest| digest.version == DIGEST_VERSION);
                stored = digest.map(|digest| digest.tree as u64);
                Ok(())
            });
            if !is_recorded {
                read?;
            }
        }
        if digest.is_some() && stored == digest {
            return Ok(Some((manifest, range.id)));
        }
    }
    Ok(None)
}

/// Adds the snapshot to the range with the id `range`, or as a range of its own.
fn insert(
    manifest: &mut Manifest,
    range: Option<u64>,
    single: &SingleSnapshot,
    snapshot: &Snapshot,
) -> bool {
    let zxid = snapshot.zxid;
    let Some(id) = range else {
        let is_last = manifest.writer == WRITER && manifest.highest_zxid() <= zxid;
        manifest.written_ms = single.taken_ms;
        manifest.ranges.push(Range {
            id: manifest.generation + 1,
            snapshots: vec![snapshot.clone()],
            logs: Vec::new(),
            end: End { last: zxid, fingerprint: None, through: zxid },
            complete_ms: single.taken_ms,
            recorded: Some(single.recorded),
            clock: Default::default(),
        });
        if !is_last {
            manifest.ranges.pop();
        }
        return is_last;
    };
    let holds = |it: &&mut Range| it.id == id && it.first().zxid <= zxid && zxid <= it.end.through;
    let Some(range) = manifest.ranges.iter_mut().rfind(holds) else { return false };
    let at = range.snapshots.partition_point(|earlier| earlier.zxid <= zxid);
    range.snapshots.insert(at, snapshot.clone());
    if zxid == range.end.through {
        range.complete_ms = range.complete_ms.max(single.taken_ms);
    }
    true
}
