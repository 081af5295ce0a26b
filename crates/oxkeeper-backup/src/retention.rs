//! Removes what the retention window no longer needs.
//!
//! The manifest is changed first, and objects are deleted afterwards, so an interrupted run leaves
//! only garbage, which the next one deletes. Only a store that refuses the manifest gets the
//! opposite order. Source: `docs/spec/backup-format.md` 6.

mod full_store;

use std::collections::BTreeSet;
use std::hash::{DefaultHasher, Hash, Hasher};

use self::full_store::Obsolete;
use crate::catalog::{self, folder};
use crate::jumps::{LeaderClock, is_clearly_before};
use crate::manifest::{End, Range, Segment, Snapshot};
use crate::object::{Object, generation_of};
use crate::read::children;
use crate::{Error, Manifest, Store, StoreError};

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

/// The times that must stay restorable. [`crate::age::Ages::window`] makes one that is safe from a
/// wrong clock.
#[derive(Clone, Debug)]
pub struct Window {
    /// The start of the window by the wall clock, in ms since 1970.
    pub(crate) keep_from_ms: i64,
    /// The snapshots whose counted age exceeds the window, by the names of their indexes. It is
    /// `None` if the wall clock alone decides.
    pub(crate) old: Option<BTreeSet<String>>,
}

impl Window {
    /// Returns the window from `keep_from_ms` on, for a caller who knows that all clocks were right.
    pub fn by_wall_clock(keep_from_ms: i64) -> Window {
        Window { keep_from_ms, old: None }
    }

    fn is_counted_old(&self, snapshot: &Snapshot) -> bool {
        self.old.as_ref().is_none_or(|old| old.contains(&snapshot.index.name))
    }

    fn begins_after(&self, snapshot: &Snapshot) -> bool {
        snapshot.taken_ms <= self.keep_from_ms && self.is_counted_old(snapshot)
    }

    /// Returns whether `range`, which the ranges `later` follow, has ended before the window.
    fn excludes(&self, range: &Range, later: &[Range]) -> bool {
        let mut later = later.iter().flat_map(|range| &range.snapshots);
        let ends_with_snapshot =
            range.logs.is_empty() && range.complete_ms <= range.newest().taken_ms;
        let is_dated =
            self.old.is_none() || ends_with_snapshot && self.is_counted_old(range.newest());
        is_dated && range.to_ms() < self.keep_from_ms
            || self.old.is_some() && later.any(|it| self.begins_after(it))
    }
}

/// Removes from `manifest` what is not needed to restore any time in `window`.
///
/// The newest chain without known damage and the newest verified chain always stay.
pub fn plan(manifest: &Manifest, window: &Window) -> Pruned {
    let is_sound = |range: &Range, snapshot: &Snapshot| {
        snapshot.damage.is_none() && snapshot.exact_from <= range.end.through
    };
    let has_sound = |range: &Range| range.snapshots.iter().any(|it| is_sound(range, it));
    let last_sound = manifest.ranges.iter().rposition(has_sound).unwrap_or(0);
    let verified = manifest.snapshots().rfind(|snapshot| snapshot.verified.is_some());
    let mut ranges = Vec::new();
    for (number, range) in manifest.ranges.iter().enumerate() {
        let is_base = |it: &Snapshot| window.begins_after(it) && is_sound(range, it);
        let has_expired = window.excludes(range, &manifest.ranges[number + 1..]);
        let first_kept = match !has_expired || last_sound <= number {
            true => range.snapshots.iter().rposition(is_base).unwrap_or(0),
            false => range.snapshots.len(),
        };
        let dropped = &range.snapshots[..first_kept];
        if let Some(at) = dropped.iter().position(|snapshot| Some(snapshot) == verified) {
            ranges.push(verified_part(range, &dropped[at]));
        }
        if first_kept < range.snapshots.len() {
            ranges.push(later_part(range, first_kept));
        }
    }
    let mut ages_ms = manifest.ages_ms.clone();
    let kept = ranges.iter().flat_map(|range| &range.snapshots);
    let kept: BTreeSet<_> = kept.map(|snapshot| &snapshot.index.name).collect();
    ages_ms.retain(|name, _| kept.contains(name));
    let pruned = Manifest { ranges, ages_ms, ..manifest.clone() };
    let bytes = |manifest: &Manifest| manifest.ranges.iter().map(Range::stored_bytes).sum::<u64>();
    Pruned {
        snapshots: manifest.snapshots().count() - pruned.snapshots().count(),
        bytes: bytes(manifest).saturating_sub(bytes(&pruned)),
        objects: 0,
        manifest: pruned,
    }
}

/// The part of `range` that begins with snapshot number `first_kept`.
fn later_part(range: &Range, first_kept: usize) -> Range {
    let mut kept = range.clone();
    kept.snapshots.drain(..first_kept);
    let first = &mut kept.snapshots[0];
    first.taken_ms = start_ms(range, first);
    kept.logs.retain(|log| first.zxid < log.last);
    if let Some(dropped) = last_log_before(range, first) {
        kept.clock.jumps.retain(|jump| dropped.last <= jump.after);
    }
    kept
}

/// The last log that a part of `range` does not need if that part begins with `snapshot`.
fn last_log_before<'a>(range: &'a Range, snapshot: &Snapshot) -> Option<&'a Segment> {
    range.logs.iter().rfind(|log| log.last <= snapshot.zxid)
}

/// The time of `snapshot` as the first one of a part of `range`.
///
/// An uploader whose clock is behind dates a snapshot too early. Once the objects before it are
/// pruned, it would answer for their times. It therefore gets the latest time that they prove.
fn start_ms(range: &Range, snapshot: &Snapshot) -> i64 {
    let earliest_ms =
        last_log_before(range, snapshot).map_or(range.began_ms(), |log| log.latest_ms);
    if is_clearly_before(snapshot.taken_ms, earliest_ms) { earliest_ms } else { snapshot.taken_ms }
}

/// The part of `range` that was verified together with `snapshot`, as a range of its own.
fn verified_part(range: &Range, snapshot: &Snapshot) -> Range {
    let until = snapshot.verified.map_or(snapshot.exact_from, |verified| verified.zxid);
    let mut logs = range.logs.clone();
    logs.retain(|log| snapshot.zxid < log.last && log.after < until);
    let last = logs.last().map_or(snapshot.zxid, |log| log.last);
    let begin = logs.first().map_or(last, |log| log.after);
    let mut jumps = range.clock.jumps.clone();
    jumps.retain(|jump| (begin..last).contains(&jump.after));
    // A part with transactions ends with the last of them, whatever the uploader's clock showed.
    let complete_ms = if logs.is_empty() { snapshot.taken_ms.min(range.complete_ms) } else { 0 };
    Range {
        id: range.id,
        snapshots: vec![Snapshot { taken_ms: start_ms(range, snapshot), ..snapshot.clone() }],
        logs,
        end: End { last, fingerprint: None, through: last.max(until) },
        complete_ms,
        recorded: range.recorded.filter(|recorded| recorded.zxid <= last.max(until)),
        clock: LeaderClock { jumps, latest_ms: None, uploader_ahead_ms: 0, ..range.clock.clone() },
    }
}

/// Carries out the [`plan`] for a timeline, and deletes the objects that no manifest can name again.
///
/// # Errors
///
/// If the store refuses every write, the manifest still names the expired chains, although their
/// data is deleted. The next successful prune removes them.
pub async fn prune(store: &dyn Store, timeline: u32, window: &Window) -> Result<Pruned, Error> {
    let (mut snapshots, mut bytes, mut objects) = (0, 0, 0);
    let mut change = |manifest: &mut Manifest| {
        let pruned = plan(manifest, window);
        (snapshots, bytes) = (snapshots.max(pruned.snapshots), bytes.max(pruned.bytes));
        *manifest = pruned.manifest;
        let unused = manifest.snapshot_since.unwrap_or(manifest.generation + 1);
        manifest.swept_below = manifest.swept_below.max(unused);
        true
    };
    let mut written = catalog::update(store, timeline, &mut change).await;
    for kind in Obsolete::ALL {
        // Stores have no common answer for being full, so any failure may mean that.
        if matches!(written, Err(Error::Store(_))) {
            objects += kind.delete(store, timeline, window).await?;
            written = catalog::update(store, timeline, &mut change).await;
        }
    }
    let manifest = written.map_err(|error| match error {
        Error::Store(cause) if objects > 0 => Error::Store(StoreError::Failed(format!(
            "{cause}. Expired objects were deleted all the same ({objects}), but the manifest still \
             names them. Repeat the same prune when the store accepts writes"
        ))),
        error => error,
    })?;
    objects += sweep(store, &manifest).await?;
    // A store may lock manifests, and the uploader reports that.
    if let Err(error) = catalog::delete_old_generations(store, &manifest).await {
        tracing::debug!("Cannot delete old manifests: {error}");
    }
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
            catalog::ensure_not_replaced(store, manifest).await?;
            deleted += names.len();
            let names = names.iter().map(|name| format!("{top}/objects/{shard}/{name}"));
            store.delete(names.collect()).await?;
        }
    }
    Ok(deleted)
}

/// Deletes a whole timeline, which no server may be uploading to. Returns the number of objects.
pub async fn delete_timeline(store: &dyn Store, timeline: u32) -> Result<usize, Error> {
    // An interrupted deletion should leave a timeline that is empty rather than damaged. A full
    // store accepts that manifest only after some objects are gone.
    let mut is_empty = false;
    let top = folder(timeline);
    let mut shards = store.list(&format!("{top}/objects")).await?.folders;
    shards.sort_unstable();
    let shards = shards.into_iter().map(|shard| format!("{top}/objects/{shard}"));
    let mut deleted = 0;
    for folder in shards.chain([format!("{top}/manifests"), top.clone()]) {
        if !is_empty && folder != top {
            is_empty = empty(store, timeline).await?;
        }
        let names = store.list(&folder).await?.objects;
        deleted += names.len();
        store.delete(names.iter().map(|name| format!("{folder}/{name}")).collect()).await?;
    }
    Ok(deleted)
}

/// Removes all ranges from the manifest, if it is readable. Returns false if the store refuses.
async fn empty(store: &dyn Store, timeline: u32) -> Result<bool, Error> {
    let emptied = catalog::update(store, timeline, |manifest| {
        manifest.ranges.clear();
        true
    });
    match emptied.await {
        Err(Error::Store(_)) => Ok(false),
        Err(error) if !error.is_damage() => Err(error),
        _ => Ok(true),
    }
}
