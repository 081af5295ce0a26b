//! Reads and replaces manifests.
//!
//! Each generation of a manifest is a new object, written with a conditional put, so only one of
//! two writers can replace a given generation. A copy of the newest one makes the loss of either
//! object visible and harmless. Source: `docs/spec/backup-format.md` 4.

use crate::store::{ManifestLock, Pending};
use crate::{Error, Manifest, Store, StoreError};

/// Old generations are deleted together, once in this many generations.
const DELETE_PERIOD: u64 = 8;
/// A writer lists only this many earlier generations, so that a store which keeps them all, or
/// their delete markers, does not slow it down. A prune deletes older ones.
const LISTED_GENERATIONS: u64 = 32;
/// This many generations are kept then, for readers that have just listed them.
const KEPT_GENERATIONS: u64 = 4;
/// How often a change is repeated after another writer has come first.
const ATTEMPTS: u32 = 20;

/// The folder of a timeline.
pub fn folder(timeline: u32) -> String {
    format!("timeline-{timeline}")
}

fn generation_name(timeline: u32, generation: u64) -> String {
    format!("{}/manifests/{generation:012}.json", folder(timeline))
}

fn copy_name(timeline: u32) -> String {
    format!("{}/manifest.json", folder(timeline))
}

/// All timelines of a backup.
#[derive(Clone, Debug, Default)]
pub struct Catalog {
    /// The manifests that could be read, by ascending number.
    pub timelines: Vec<Manifest>,
    /// The timelines whose manifest cannot be read.
    pub unreadable: Vec<(u32, Error)>,
    /// Damage that has no effect, because a manifest and its copy replace each other.
    pub warnings: Vec<Error>,
    /// The highest number that a folder has.
    pub(crate) highest: u32,
}

impl Catalog {
    /// Reads the newest manifest of every timeline, and blocks until the store has answered.
    pub fn read(store: &dyn Store) -> Result<Catalog, Error> {
        pollster::block_on(Catalog::load(store))
    }

    pub(crate) async fn load(store: &dyn Store) -> Result<Catalog, Error> {
        let mut catalog = Catalog::default();
        for number in numbers(store).await? {
            match load(store, number, 0, &mut catalog.warnings).await {
                Ok(Some(manifest)) => catalog.timelines.push(manifest),
                Ok(None) => continue,
                Err(error) if error.is_damage() => catalog.unreadable.push((number, error)),
                Err(error) => return Err(error),
            }
            catalog.highest = number;
        }
        Ok(catalog)
    }

    /// The manifest of the timeline with this number.
    pub fn timeline(&self, number: u32) -> Option<&Manifest> {
        self.timelines.iter().find(|manifest| manifest.timeline == number)
    }
}

/// Lists the numbers of the timelines in ascending order.
pub(crate) async fn numbers(store: &dyn Store) -> Result<Vec<u32>, Error> {
    let number = |name: &String| {
        let number = name.strip_prefix("timeline-")?.parse().ok()?;
        (*name == folder(number) && number < u32::MAX).then_some(number)
    };
    let mut numbers: Vec<u32> = store.list("").await?.folders.iter().filter_map(number).collect();
    numbers.sort_unstable();
    Ok(numbers)
}

/// Lists the generations from `lowest` on, in ascending order.
pub(crate) async fn generations(
    store: &dyn Store,
    timeline: u32,
    lowest: u64,
) -> Result<Vec<u64>, Error> {
    let after = format!("{:012}.json", lowest.saturating_sub(1));
    let names = store.list_after(&format!("{}/manifests", folder(timeline)), &after).await?;
    let number = |name: &String| {
        let digits = name.strip_suffix(".json").filter(|digits| digits.len() == 12)?;
        digits.parse().ok()
    };
    let mut generations: Vec<u64> = names.iter().filter_map(number).collect();
    generations.sort_unstable();
    Ok(generations)
}

/// Finds the newest generation. This takes one request if it is `expected` or a later one.
async fn newest(store: &dyn Store, timeline: u32, expected: u64) -> Result<Option<u64>, Error> {
    let listed = generations(store, timeline, expected).await?.pop();
    if listed.is_some() || expected == 0 {
        return Ok(listed);
    }
    // A listing on NFS can lack a file that another machine has just written.
    match store.get(&generation_name(timeline, expected)).await {
        Ok(_) => Ok(Some(expected)),
        Err(StoreError::NotFound(_)) => Ok(generations(store, timeline, 0).await?.pop()),
        Err(error) => Err(error.into()),
    }
}

/// Whether the store still has `manifest`, and no later generation.
pub(crate) async fn is_newest(store: &dyn Store, manifest: &Manifest) -> Result<bool, Error> {
    let Manifest { timeline, generation, .. } = *manifest;
    // The contents are compared, because a new timeline can have the number of a deleted one.
    let stored = store.get(&generation_name(timeline, generation));
    let later = generations(store, timeline, generation + 1).await;
    match stored.await {
        Ok(bytes) => Ok(later?.is_empty() && bytes == manifest.encode()),
        Err(StoreError::NotFound(_)) => Ok(false),
        Err(error) => Err(error.into()),
    }
}

/// Reads one manifest. The inner error is damage, and the outer one a failure of the store.
async fn get(
    store: &dyn Store,
    timeline: u32,
    name: &str,
) -> Result<Result<Manifest, Error>, Error> {
    let manifest = match store.get(name).await {
        Ok(bytes) => Manifest::decode(name, &bytes),
        Err(error @ StoreError::NotFound(_)) => Err(error.into()),
        Err(error) => return Err(error.into()),
    };
    Ok(manifest.and_then(|manifest| {
        let own_names = [copy_name(timeline), generation_name(timeline, manifest.generation)];
        match manifest.timeline == timeline && own_names.iter().any(|own| own == name) {
            true => Ok(manifest),
            false => Err(Error::object(name, "is the manifest of another timeline or generation")),
        }
    }))
}

/// Reads the newest manifest of a timeline. Returns `None` if the timeline does not exist.
/// `expected` is a generation that has probably been written, or 0.
pub(crate) async fn load(
    store: &dyn Store,
    timeline: u32,
    expected: u64,
    warnings: &mut Vec<Error>,
) -> Result<Option<Manifest>, Error> {
    let (mut listed, mut looked_again) = (None, false);
    loop {
        // The copy is written last, so in this order it is never newer than an intact listing.
        let copy = get(store, timeline, &copy_name(timeline)).await?;
        let expected = copy.as_ref().map_or(0, |copy| copy.generation).max(expected);
        let newest = newest(store, timeline, expected).await?;
        let name = generation_name(timeline, newest.unwrap_or(1));
        let original = get(store, timeline, &name).await?;
        if original.is_err() && newest.is_some() && listed != newest {
            // A fast writer may have deleted it after the listing.
            listed = newest;
            continue;
        }
        return match (original, copy) {
            (Ok(original), Ok(copy)) if original.id != copy.id => {
                let problem = format!("and {} belong to different backups", copy_name(timeline));
                Err(Error::object(&name, problem))
            }
            (Ok(original), Ok(copy)) if original.generation >= copy.generation => {
                Ok(Some(original))
            }
            (original, Ok(copy)) if Some(copy.generation) >= newest => {
                let name = generation_name(timeline, copy.generation);
                let damage = original.err().filter(|_| Some(copy.generation) == newest);
                warnings.push(damage.unwrap_or_else(|| Error::object(&name, "is missing")));
                Ok(Some(copy))
            }
            (Ok(original), copy) => {
                // The first generation has no copy for a moment.
                warnings.extend(copy.err().filter(|_| original.generation > 1));
                Ok(Some(original))
            }
            (Err(_), _) if newest.is_none() && is_empty(store, timeline).await? => Ok(None),
            // Another writer may have begun the timeline after the listing.
            (Err(_), _) if newest.is_none() && !std::mem::replace(&mut looked_again, true) => {
                continue;
            }
            (Err(error), _) => Err(error),
        };
    }
}

async fn is_empty(store: &dyn Store, timeline: u32) -> Result<bool, Error> {
    let objects = format!("{}/objects", folder(timeline));
    for shard in store.list(&objects).await?.folders {
        if !store.list(&format!("{objects}/{shard}")).await?.objects.is_empty() {
            return Ok(false);
        }
    }
    Ok(store.list(&folder(timeline)).await?.objects.is_empty())
}

/// The optional requests of a commit that the store has refused, as a write-once store does.
#[derive(Debug, Default)]
pub(crate) struct Refusals {
    /// The copy of the manifest was not replaced.
    pub copy: Option<StoreError>,
    /// Old generations were not deleted.
    pub delete: Option<StoreError>,
}

/// Writes `manifest` as the generation after its own, and updates that number.
///
/// # Errors
///
/// After any error, including [`Error::Conflict`], the change may have taken effect or not. The
/// caller must read the manifest again.
pub(crate) async fn commit(store: &dyn Store, manifest: &mut Manifest) -> Result<Refusals, Error> {
    commit_locked(store, &mut store.lock_manifests().await?, manifest).await
}

async fn commit_locked(
    store: &dyn Store,
    unanswered: &mut ManifestLock,
    manifest: &mut Manifest,
) -> Result<Refusals, Error> {
    manifest.generation += 1;
    let Manifest { timeline, generation, .. } = *manifest;
    let (name, bytes) = (generation_name(timeline, generation), manifest.encode());
    // A put that has timed out may still arrive, and a store without conditional puts would let it
    // replace this one. So that put is repeated first, and this change goes into a later generation.
    unanswered.take_if(|(earlier, _)| *earlier != name);
    let sent = unanswered.get_or_insert_with(|| (name.clone(), bytes.clone())).1.clone();
    let is_own = sent == bytes;
    let is_created = match store.create(&name, sent).await {
        Ok(()) => true,
        Err(StoreError::AlreadyExists(_)) => false,
        Err(error) => return Err(error.into()),
    };
    unanswered.take();
    if !is_created || !is_own {
        return Err(Error::Conflict { timeline });
    }
    // The put also succeeds if this generation was written and deleted long ago.
    let listed =
        generations(store, timeline, generation.saturating_sub(LISTED_GENERATIONS)).await?;
    if listed.last() > Some(&generation) {
        return Err(Error::Conflict { timeline });
    }
    let copy = store.put(&copy_name(timeline), bytes).await.err();
    let delete = match generation.is_multiple_of(DELETE_PERIOD) {
        true => delete_generations(store, timeline, outdated(listed, generation)).await.err(),
        false => None,
    };
    Ok(Refusals { copy, delete })
}

/// Deletes all but the newest generations, oldest first, because a lock on them expires first.
pub(crate) async fn delete_old_generations(
    store: &dyn Store,
    manifest: &Manifest,
) -> Result<(), Error> {
    let all = generations(store, manifest.timeline, 0).await?;
    ensure_not_replaced(store, manifest).await?;
    Ok(delete_generations(store, manifest.timeline, outdated(all, manifest.generation)).await?)
}

/// Fails unless the store still has `manifest` or a successor of it. Call it between a listing and
/// a deletion, because a new timeline in an emptied store gets the folder of the old one.
pub(crate) async fn ensure_not_replaced(
    store: &dyn Store,
    manifest: &Manifest,
) -> Result<(), Error> {
    let stored = load_existing(store, manifest.timeline, manifest.generation).await?;
    match stored.id == manifest.id && manifest.generation <= stored.generation {
        true => Ok(()),
        false => Err(Error::Conflict { timeline: manifest.timeline }),
    }
}

fn outdated(listed: Vec<u64>, newest: u64) -> Vec<u64> {
    listed.into_iter().filter(|old| old + KEPT_GENERATIONS <= newest).collect()
}

/// Deletes the manifests of the generations `old`.
pub(crate) fn delete_generations(store: &dyn Store, timeline: u32, old: Vec<u64>) -> Pending<()> {
    store.delete(old.into_iter().map(|old| generation_name(timeline, old)).collect())
}

/// Reads the newest manifest of a timeline that must exist.
pub(crate) async fn load_existing(
    store: &dyn Store,
    timeline: u32,
    expected: u64,
) -> Result<Manifest, Error> {
    let manifest = load(store, timeline, expected, &mut Vec::new()).await?;
    manifest.ok_or_else(|| Error::object(&copy_name(timeline), "is missing"))
}

/// Applies `change` to the newest manifest of a timeline, and writes the result if `change`
/// returns true. It is called again whenever another writer has come first, and must allow for
/// its earlier result having been written.
pub(crate) async fn update(
    store: &dyn Store,
    timeline: u32,
    mut change: impl FnMut(&mut Manifest) -> bool,
) -> Result<Manifest, Error> {
    // Finding the newest generation can take long, so the uploader is not locked out meanwhile.
    let mut expected = load_existing(store, timeline, 0).await?.generation;
    for _ in 0..ATTEMPTS {
        // On a slow store, this process's uploader would otherwise win every attempt.
        let mut lock = store.lock_manifests().await?;
        let mut manifest = load_existing(store, timeline, expected).await?;
        if !change(&mut manifest) {
            return Ok(manifest);
        }
        match commit_locked(store, &mut lock, &mut manifest).await {
            Err(Error::Conflict { .. }) => expected = manifest.generation,
            result => return result.map(|_| manifest),
        }
    }
    Err(Error::Conflict { timeline })
}
