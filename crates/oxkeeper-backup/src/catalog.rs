//! Reads and replaces manifests.
//!
//! Each generation of a manifest is a new object, written with a conditional put, so only one of
//! two writers can replace a given generation. A copy of the newest one makes the loss of either
//! object visible and harmless. Source: `docs/spec/backup-format.md` 4.

use crate::{Error, Manifest, Store, StoreError};

/// Old generations are deleted together when there are more than this many.
const MAX_GENERATIONS: usize = 12;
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
        let number = |name: &String| {
            let number = name.strip_prefix("timeline-")?.parse().ok()?;
            (*name == folder(number) && number < u32::MAX).then_some(number)
        };
        let mut numbers: Vec<u32> =
            store.list("").await?.folders.iter().filter_map(number).collect();
        numbers.sort_unstable();
        let mut catalog = Catalog::default();
        for number in numbers {
            match load(store, number, &mut catalog.warnings).await {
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

async fn generations(store: &dyn Store, timeline: u32) -> Result<Vec<u64>, Error> {
    let listing = store.list(&format!("{}/manifests", folder(timeline))).await?;
    let number = |name: &String| {
        let digits = name.strip_suffix(".json").filter(|digits| digits.len() == 12)?;
        digits.parse().ok()
    };
    Ok(listing.objects.iter().filter_map(number).collect())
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
pub(crate) async fn load(
    store: &dyn Store,
    timeline: u32,
    warnings: &mut Vec<Error>,
) -> Result<Option<Manifest>, Error> {
    let (mut listed, mut looked_again) = (None, false);
    loop {
        // The copy is written last, so in this order it is never newer than an intact listing.
        let copy = get(store, timeline, &copy_name(timeline)).await?;
        let newest = generations(store, timeline).await?.into_iter().max();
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

/// Writes `manifest` as the generation after its own, and updates that number.
///
/// # Errors
///
/// After any error, including [`Error::Conflict`], the change may have taken effect or not. The
/// caller must read the manifest again.
pub(crate) async fn commit(store: &dyn Store, manifest: &mut Manifest) -> Result<(), Error> {
    let timeline = manifest.timeline;
    manifest.generation += 1;
    let bytes = manifest.encode();
    match store.create(&generation_name(timeline, manifest.generation), bytes.clone()).await {
        Err(StoreError::AlreadyExists(_)) => return Err(Error::Conflict { timeline }),
        other => other?,
    }
    // The put also succeeds if this generation was written and deleted long ago.
    let mut all = generations(store, timeline).await?;
    if all.iter().any(|generation| *generation > manifest.generation) {
        return Err(Error::Conflict { timeline });
    }
    store.put(&copy_name(timeline), bytes).await?;
    if all.len() > MAX_GENERATIONS {
        all.retain(|generation| generation + KEPT_GENERATIONS <= manifest.generation);
        let names = all.into_iter().map(|generation| generation_name(timeline, generation));
        // The next commit tries again, and a backup must not stop for lack of this permission.
        if let Err(error) = store.delete(names.collect()).await {
            tracing::debug!("Cannot delete old manifests: {error}");
        }
    }
    Ok(())
}

/// Reads the newest manifest of a timeline that must exist.
pub(crate) async fn load_existing(store: &dyn Store, timeline: u32) -> Result<Manifest, Error> {
    let manifest = load(store, timeline, &mut Vec::new()).await?;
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
    for _ in 0..ATTEMPTS {
        let mut manifest = load_existing(store, timeline).await?;
        if !change(&mut manifest) {
            return Ok(manifest);
        }
        match commit(store, &mut manifest).await {
            Err(Error::Conflict { .. }) => {}
            result => return result.map(|()| manifest),
        }
    }
    Err(Error::Conflict { timeline })
}
