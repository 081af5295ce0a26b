//! Removes what the retention window no longer needs.
//!
//! The manifest is changed first, and objects are deleted afterwards, so an interrupted run leaves
//! only garbage, which the next one deletes. Source: `docs/spec/backup-format.md` 6.

use std::collections::BTreeSet;
use std::hash::{DefaultHasher, Hash, Hasher};

use crate::catalog::{self, folder};
use crate::manifest::{End, Range, Snapshot};
use crate::object::{Object, generation_of};
use crate::read::children;
use crate::{Error, Manifest, Store};

/// What a prune has done, or would do.
#[derive(Clone, Debug, Default)]
pub struct Pruned {
    /// The manifest afterwards.
    pub manifest: Manifest,
    /// The number of snapshots that were removed from it.
    pub snapshots: usize,
    /// The stored bytes of those snapshots and of the removed logs.
    pub bytes: u64,
    /// The number of objects that were deleted, including those of interrupted uploads.
    pub objects: usize,
}

/// Removes from `manifest` what is not needed to restore any time from `keep_from_ms` on.
///
/// The newest chain without known damage and the newest verified chain always stay.
pub fn plan(manifest: &Manifest, keep_from_ms: i64) -> Pruned {
    let is_sound = |range: &Range, snapshot: &Snapshot| {
        snapshot.damage.is_none() && snapshot.exact_from <= range.end.through
    };
    let has_sound = |range: &Range| range.snapshots.iter().any(|it| is_sound(range, it));
    let last_sound = manifest.ranges.iter().rposition(has_sound).unwrap_or(0);
    let verified = manifest.snapshots().rfind(|snapshot| snapshot.verified.is_some());
    let mut ranges = Vec::new();
    for (number, range) in manifest.ranges.iter().enumerate() {
        let is_base = |it: &Snapshot| it.taken_ms <= keep_from_ms && is_sound(range, it);
        let first_kept = match keep_from_ms <= range.to_ms() || last_sound <= number {
            true => range.snapshots.iter().rposition(is_base).unwrap_or(0),
            false => range.snapshots.len(),
        };
        let dropped = &range.snapshots[..first_kept];
        if let Some(at) = dropped.iter().position(|snapshot| Some(snapshot) == verified) {
            ranges.push(verified_part(range, &dropped[at]));
        }
        if let Some(first) = range.snapshots.get(first_kept) {
            let mut kept = range.clone();
            kept.snapshots.drain(..first_kept);
            kept.logs.retain(|log| first.zxid < log.last);
            ranges.push(kept);
        }
    }
    let pruned = Manifest { ranges, ..manifest.clone() };
    let bytes = |manifest: &Manifest| manifest.ranges.iter().map(Range::stored_bytes).sum::<u64>();
    Pruned {
        snapshots: manifest.snapshots().count() - pruned.snapshots().count(),
        bytes: bytes(manifest).saturating_sub(bytes(&pruned)),
        objects: 0,
        manifest: pruned,
    }
}

/// The part of `range` that was verified together with `snapshot`, as a range of its own.
fn verified_part(range: &Range, snapshot: &Snapshot) -> Range {
    let until = snapshot.verified.map_or(snapshot.exact_from, |verified| verified.zxid);
    let mut logs = range.logs.clone();
    logs.retain(|log| snapshot.zxid < log.last && log.after < until);
    let last = logs.last().map_or(snapshot.zxid, |log| log.last);
    Range {
        id: range.id,
        snapshots: vec![snapshot.clone()],
        logs,
        end: End { last, fingerprint: None, through: last.max(until) },
        complete_ms: i64::min(snapshot.taken_ms, range.complete_ms),
        recorded: range.recorded.filter(|recorded| recorded.zxid <= last.max(until)),
    }
}

/// Carries out the [`plan`] for a timeline, and deletes the objects that no manifest can name again.
pub async fn prune(store: &dyn Store, timeline: u32, keep_from_ms: i64) -> Result<Pruned, Error> {
    let (mut snapshots, mut bytes) = (0, 0);
    let manifest = catalog::update(store, timeline, |manifest| {
        let pruned = plan(manifest, keep_from_ms);
        (snapshots, bytes) = (snapshots.max(pruned.snapshots), bytes.max(pruned.bytes));
        *manifest = pruned.manifest;
        let unused = manifest.snapshot_since.unwrap_or(manifest.generation + 1);
        manifest.swept_below = manifest.swept_below.max(unused);
        true
    })
    .await?;
    let objects = sweep(store, &manifest).await?;
    Ok(Pruned { manifest, snapshots, bytes, objects })
}

/// A short form of a name, since a timeline can have a million objects. A collision only keeps an
/// object that could be deleted.
fn short(name: &str) -> u64 {
    let mut hasher = DefaultHasher::new();
    name.hash(&mut hasher);
    hasher.finish()
}

/// The objects that a manifest names.
#[derive(Default)]
struct Named {
    names: BTreeSet<u64>,
    /// The highest generation of any index that is damaged. The objects that it lists are older.
    unknown_until: Option<u64>,
}

impl Named {
    async fn of(store: &dyn Store, manifest: &Manifest) -> Result<Named, Error> {
        let mut named = Named::default();
        for snapshot in manifest.snapshots() {
            let parts = snapshot.index.read_index::<Object>(store, manifest).await;
            let parts = named.listed_by(&snapshot.index, parts)?;
            named.names.extend(parts.iter().map(|part| short(&part.name)));
        }
        let mut open: Vec<_> = manifest.ranges.iter().flat_map(|it| it.logs.clone()).collect();
        while let Some(segment) = open.pop() {
            let listed = match segment.level {
                0 => Ok(Vec::new()),
                _ => children(store, manifest, &segment).await,
            };
            open.extend(named.listed_by(&segment.object, listed)?);
        }
        Ok(named)
    }

    /// Adds `index`, and returns its entries. If it is damaged, they may still be of use to someone
    /// who repairs the backup.
    fn listed_by<T>(
        &mut self,
        index: &Object,
        entries: Result<Vec<T>, Error>,
    ) -> Result<Vec<T>, Error> {
        self.names.insert(short(&index.name));
        match entries {
            Err(error) if error.is_damage() => {
                let generation = generation_of(&index.name).unwrap_or(u64::MAX);
                self.unknown_until = self.unknown_until.max(Some(generation));
                Ok(Vec::new())
            }
            entries => entries,
        }
    }
}

async fn sweep(store: &dyn Store, manifest: &Manifest) -> Result<usize, Error> {
    let named = Named::of(store, manifest).await?;
    let top = folder(manifest.timeline);
    let mut deleted = 0;
    for shard in store.list(&format!("{top}/objects")).await?.folders {
        let mut names = store.list(&format!("{top}/objects/{shard}")).await?.objects;
        names.retain(|name| {
            let is_old = |it: u64| it < manifest.swept_below && Some(it) > named.unknown_until;
            generation_of(name).is_some_and(is_old)
                && !named.names.contains(&short(&format!("objects/{shard}/{name}")))
        });
        if !names.is_empty() {
            deleted += names.len();
            let names = names.iter().map(|name| format!("{top}/objects/{shard}/{name}"));
            store.delete(names.collect()).await?;
        }
    }
    Ok(deleted)
}

/// Deletes a whole timeline, which no server may be uploading to. Returns the number of objects.
pub async fn delete_timeline(store: &dyn Store, timeline: u32) -> Result<usize, Error> {
    // An interrupted deletion must leave a timeline that is empty rather than damaged.
    let emptied = catalog::update(store, timeline, |manifest| {
        manifest.ranges.clear();
        true
    });
    match emptied.await {
        Err(error) if !error.is_damage() => return Err(error),
        _ => {}
    }
    let top = folder(timeline);
    let shards = store.list(&format!("{top}/objects")).await?.folders;
    let shards = shards.into_iter().map(|shard| format!("{top}/objects/{shard}"));
    let mut deleted = 0;
    for folder in shards.chain([format!("{top}/manifests"), top.clone()]) {
        let names = store.list(&folder).await?.objects;
        deleted += names.len();
        store.delete(names.iter().map(|name| format!("{folder}/{name}")).collect()).await?;
    }
    Ok(deleted)
}
