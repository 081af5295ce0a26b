//! Chooses a member's timeline, and watches the other timelines of its store.

use std::collections::BTreeMap;

use super::follow::Timeline;
use super::log_tail::LogTail;
use super::proof::{Kinship, Proof};
use super::view::View;
use super::{Source, Uploader};
use crate::origin::Origin;
use crate::{Catalog, Error, Manifest, Store, catalog};

/// The uploading member looks at the other timelines once in this many intervals.
const LOOK_INTERVALS: u64 = 6;
/// A timeline that has not changed for this many looks has no uploader.
const QUIET_LOOKS: u64 = 6;
/// A timeline without an uploader is read only once in this many looks.
const QUIET_PERIOD: u64 = 20;

/// The other timelines of the store.
#[derive(Debug, Default)]
pub(super) struct Neighbors {
    due_ms: u64,
    /// The time of each one's last upload, and the number of looks since that has changed.
    seen: BTreeMap<u32, (i64, u64)>,
    tail: LogTail,
}

impl Uploader {
    /// Finds the timeline that holds this member's history, or begins one.
    pub(super) async fn choose(
        &mut self,
        store: &dyn Store,
        source: &mut impl Source,
        view: &View,
    ) -> Result<Timeline, Error> {
        let catalog = Catalog::load(store).await?;
        let last_id = self.last_id.clone().or_else(|| source.remembered_timeline());
        let is_last = |manifest: &Manifest| Some(&manifest.id) == last_id.as_ref();
        let is_rejected = |manifest: &&Manifest| self.rejected.contains(&manifest.id);
        let left = catalog.timelines.iter().rfind(is_rejected).map(|manifest| manifest.timeline);
        let mut candidates: Vec<_> =
            catalog.timelines.iter().rev().filter(|it| !is_rejected(it)).collect();
        // The newer timeline of a clone agrees with this history too, until either side writes.
        candidates.sort_by_key(|manifest| !is_last(manifest));
        let mut possible = None;
        for manifest in candidates {
            let proof = Proof::find(&mut self.tail, &source.disk(), view, manifest);
            if proof.agrees() {
                return Ok(Timeline::new(manifest.clone()));
            }
            // This member may lag, or another one may be able to continue the timeline.
            let is_likely = Kinship::of(view, manifest) != Kinship::Unknown
                || manifest.timeline == catalog.highest
                || is_last(manifest);
            if proof == Proof::Missing && is_likely && left < Some(manifest.timeline) {
                possible.get_or_insert(manifest);
            }
        }
        if let Some(manifest) = possible {
            return Ok(Timeline::new(manifest.clone()));
        }
        if let Some(id) = last_id.as_ref().filter(|_| !catalog.timelines.iter().any(is_last)) {
            self.health.timeline_lost(source.mono_ms(), id);
        }
        let parent = catalog.timelines.iter().filter(|it| match Kinship::of(view, it) {
            Kinship::Same => true,
            Kinship::Unknown => is_last(it),
            // A member that is started standalone gets a recovery number of its own.
            Kinship::Recovered => view.position.alone,
            Kinship::Foreign => false,
        });
        let forked_from = parent.max_by_key(|it| is_last(it)).map(|parent| parent.timeline);
        let earlier = catalog
            .timelines
            .iter()
            .max_by_key(|it| (Some(it.timeline) == forked_from, it.written_ms));
        self.inherit_policy(store, source, view, earlier).await?;
        let timeline = self.begin(store, source, view, catalog.highest + 1, forked_from).await?;
        for (number, error) in &catalog.unreadable {
            tracing::warn!("The backup cannot continue timeline {number}, because {error}");
        }
        Ok(timeline)
    }

    async fn begin(
        &mut self,
        store: &dyn Store,
        source: &mut impl Source,
        view: &View,
        number: u32,
        forked_from: Option<u32>,
    ) -> Result<Timeline, Error> {
        let mut manifest = Manifest {
            timeline: number,
            id: self.packer.unique(),
            ensemble: view.ensemble.clone(),
            origin: Some(Origin { forked_from, ..Origin::default() }),
            ..Manifest::default()
        };
        if let Some(parent) = forked_from {
            // This comes first, because a write that fails may still take effect.
            self.health.forked(source.mono_ms(), parent, number);
        }
        let owner = self.packer.unique();
        self.clock.observe(&manifest, source.mono_ms(), source.wall_ms());
        self.write(store, source, view, &owner, &mut manifest).await?;
        tracing::info!("The backup begins timeline {number}");
        let mut timeline = Timeline::new(manifest);
        (timeline.is_active, timeline.owner) = (true, Some(owner));
        Ok(timeline)
    }

    /// Reports other servers that upload to the store. Returns true if a member of this ensemble
    /// has begun a newer timeline, so that both would upload everything.
    pub(super) async fn look_at_neighbors(
        &mut self,
        store: &dyn Store,
        source: &mut impl Source,
        view: &View,
        timeline: &mut Timeline,
    ) -> Result<bool, Error> {
        let (own, neighbors) = (timeline.manifest.timeline, &mut timeline.neighbors);
        if source.mono_ms() < neighbors.due_ms {
            return Ok(false);
        }
        let pause_ms = (LOOK_INTERVALS * self.settings.interval_ms).max(2 * self.slow_round_ms);
        neighbors.due_ms = source.mono_ms() + pause_ms;
        for number in catalog::numbers(store).await?.into_iter().filter(|number| *number != own) {
            if let Some((_, looks)) = neighbors.seen.get_mut(&number) {
                *looks += 1;
                if *looks > QUIET_LOOKS && !looks.is_multiple_of(QUIET_PERIOD) {
                    continue;
                }
            }
            // A timeline that cannot be read must not stop this one.
            let Ok(Some(other)) = catalog::load(store, number, 0, &mut Vec::new()).await else {
                continue;
            };
            let before = neighbors.seen.get(&number).map(|(written_ms, _)| *written_ms);
            if before == Some(other.written_ms) {
                continue;
            }
            let Some(view) = view.renewed(source)? else { break };
            neighbors.seen.insert(number, (other.written_ms, 0));
            let is_rejected = self.rejected.contains(&other.id);
            let proof = Proof::find(&mut neighbors.tail, &source.disk(), &view, &other);
            if proof == Proof::SameEnsemble && own < number && !is_rejected {
                return Ok(true);
            }
            // Single snapshots and earlier releases leave no origin.
            let Some(origin) = other.origin.filter(|_| proof != Proof::SameEnsemble) else {
                continue;
            };
            let is_recent = view.wall_ms.abs_diff(other.written_ms) < QUIET_LOOKS * pause_ms;
            if before.is_some() || origin.forked_from == Some(own) && is_recent {
                self.health.shared(source.mono_ms() + QUIET_LOOKS * pause_ms, own, number);
            }
        }
        neighbors.due_ms = source.mono_ms() + pause_ms;
        Ok(false)
    }
}
