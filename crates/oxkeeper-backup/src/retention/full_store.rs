//! Frees space in a store that is too full to accept the manifest of a prune.
//!
//! Without a new manifest, nothing stops an uploader from adding objects that it has just written.
//! So only objects that are known to be obsolete are deleted here. Indexes stay, because they tell
//! the next prune what belongs to the timeline.

use super::{Window, plan, sweep};
use crate::object::Object;
use crate::read::children;
use crate::{Error, Manifest, Store, catalog};

/// The number of manifests that stay for readers. An ordinary prune keeps more, so it leaves some
/// space to free here.
const KEPT_GENERATIONS: usize = 2;

/// A kind of object that can be deleted before the manifest is changed.
#[derive(Clone, Copy, Debug)]
pub(super) enum Obsolete {
    /// Old manifests, and objects that an earlier prune has released.
    Garbage,
    /// The parts of expired snapshots.
    Snapshots,
    /// Expired logs.
    Logs,
}

impl Obsolete {
    /// The kinds in the order of deletion. A write that fails only once costs nothing but garbage.
    pub const ALL: [Obsolete; 3] = [Obsolete::Garbage, Obsolete::Snapshots, Obsolete::Logs];

    /// Deletes the objects of this kind, and returns their number.
    pub async fn delete(
        self,
        store: &dyn Store,
        timeline: u32,
        window: &Window,
    ) -> Result<usize, Error> {
        let manifest = catalog::load_existing(store, timeline, 0).await?;
        let kept = plan(&manifest, window).manifest;
        match self {
            Obsolete::Garbage => garbage(store, &manifest).await,
            Obsolete::Snapshots => snapshots(store, &manifest, &kept).await,
            Obsolete::Logs => logs(store, &manifest, &kept).await,
        }
    }
}

async fn garbage(store: &dyn Store, manifest: &Manifest) -> Result<usize, Error> {
    let deleted = sweep(store, manifest).await?;
    let mut old = catalog::generations(store, manifest.timeline, 0).await?;
    old.retain(|generation| *generation <= manifest.generation);
    old.truncate(old.len().saturating_sub(KEPT_GENERATIONS));
    catalog::ensure_not_replaced(store, manifest).await?;
    // Recent manifests may be locked in a store whose older objects can be deleted.
    if let Err(error) = catalog::delete_generations(store, manifest.timeline, old).await {
        tracing::debug!("Cannot delete old manifests: {error}");
    }
    Ok(deleted)
}

async fn snapshots(store: &dyn Store, all: &Manifest, kept: &Manifest) -> Result<usize, Error> {
    let mut deleted = 0;
    for snapshot in all.snapshots().filter(|it| kept.snapshots().all(|own| own.index != it.index)) {
        let parts = unless_damaged(snapshot.index.read_index::<Object>(store, all).await)?;
        deleted += parts.len();
        store.delete(parts.iter().map(|part| part.path(all)).collect()).await?;
    }
    Ok(deleted)
}

async fn logs(store: &dyn Store, all: &Manifest, kept: &Manifest) -> Result<usize, Error> {
    let mut deleted = 0;
    let mut open = vec![all.ranges.iter().flat_map(|it| it.logs.clone()).collect::<Vec<_>>()];
    while let Some(mut segments) = open.pop() {
        // Two ranges can name the same log, one of them through an index.
        segments.retain(|it| {
            let mut needed = kept.ranges.iter().flat_map(|range| &range.logs);
            !needed.any(|log| log.after < it.last && it.after < log.last)
        });
        let (logs, indexes): (Vec<_>, Vec<_>) = segments.iter().partition(|it| it.level == 0);
        deleted += logs.len();
        store.delete(logs.iter().map(|log| log.object.path(all)).collect()).await?;
        for index in indexes {
            open.push(unless_damaged(children(store, all, index).await)?);
        }
    }
    Ok(deleted)
}

/// Treats a damaged index as an empty one. Its objects are left to the sweep.
fn unless_damaged<T>(entries: Result<Vec<T>, Error>) -> Result<Vec<T>, Error> {
    entries.or_else(|error| if error.is_damage() { Ok(Vec::new()) } else { Err(error) })
}
