//! Measures the age of snapshots without trusting a wall clock.
//!
//! Uploaders count the age on their monotonic clocks, and hand it on in [`Manifest::ages_ms`]. Time
//! in which no uploader runs is not counted, so an age can be too low, which only keeps more.
//! Source: `docs/spec/backup-format.md` 6.

use std::collections::BTreeMap;

use crate::Manifest;
use crate::jumps::TOLERANCE_MS;
use crate::retention::Window;

/// The ages of a timeline's snapshots, as one process knows them.
#[derive(Clone, Debug, Default)]
pub struct Ages {
    /// For the name of each snapshot's index, the earliest time on this process's monotonic clock
    /// at which the snapshot is known to have existed. It may be negative.
    since_ms: BTreeMap<String, i128>,
}

impl Ages {
    /// Takes a manifest that was read before the monotonic time `mono_ms`.
    pub fn observe(&mut self, manifest: &Manifest, mono_ms: u64) {
        // An older release drops the ages. Those that this process has counted beat an estimate.
        let is_known = manifest.snapshots().any(|it| self.since_ms.contains_key(&it.index.name));
        match manifest.ages_ms.is_empty() && !is_known {
            true => self.merge(manifest, &estimate(manifest), mono_ms),
            false => self.merge(manifest, &manifest.ages_ms, mono_ms),
        }
    }

    /// Writes the ages at `mono_ms` into `manifest`. A snapshot that was never observed is new.
    pub(crate) fn stamp(&mut self, manifest: &mut Manifest, mono_ms: u64) {
        self.merge(manifest, &manifest.ages_ms, mono_ms);
        manifest.ages_ms = self.at(mono_ms).map(|(name, age)| (name.clone(), age)).collect();
    }

    /// Returns the window that keeps the last `retention_ms` by both clocks.
    pub fn window(&self, retention_ms: u64, mono_ms: u64, wall_ms: i64) -> Window {
        let old = self.at(mono_ms).filter(|(_, age_ms)| retention_ms <= *age_ms);
        Window {
            keep_from_ms: wall_ms.saturating_sub_unsigned(retention_ms),
            old: Some(old.map(|(name, _)| name.clone()).collect()),
        }
    }

    fn at(&self, mono_ms: u64) -> impl Iterator<Item = (&String, u64)> {
        let age = move |since_ms: i128| u64::try_from(i128::from(mono_ms) - since_ms).unwrap_or(0);
        self.since_ms.iter().map(move |(name, since_ms)| (name, age(*since_ms)))
    }

    fn merge(&mut self, manifest: &Manifest, ages_ms: &BTreeMap<String, u64>, mono_ms: u64) {
        let entries = manifest.snapshots().map(|snapshot| {
            let name = &snapshot.index.name;
            let stored = i128::from(mono_ms) - ages_ms.get(name).map_or(0, |it| i128::from(*it));
            (name.clone(), self.since_ms.get(name).map_or(stored, |known| stored.min(*known)))
        });
        self.since_ms = entries.collect();
    }
}

/// Returns the time that the uploaders of later timelines have counted since `manifest` was last
/// written, in ms. This lets a timeline age after its own servers are gone.
pub fn idle_ms(timelines: &[Manifest], manifest: &Manifest) -> u64 {
    let later = timelines.iter().filter(|other| manifest.timeline < other.timeline);
    let ages = later.flat_map(|other| {
        let snapshots = other.snapshots().filter(|it| manifest.written_ms < it.taken_ms);
        snapshots.filter_map(|it| other.ages_ms.get(&it.index.name))
    });
    ages.copied().max().unwrap_or(0)
}

/// Estimates the ages in a manifest that has none, from the intervals between its snapshots.
///
/// The longest interval may be a jump of the writer's clock, and so may one more for each time that
/// the clock has gone back. These count only as much as the longest of the others.
fn estimate(manifest: &Manifest) -> BTreeMap<String, u64> {
    let times: Vec<_> =
        manifest.snapshots().map(|it| it.taken_ms).chain([manifest.written_ms]).collect();
    let intervals: Vec<_> = times.windows(2).map(|it| it[1].saturating_sub(it[0])).collect();
    let jumps = 1 + intervals.iter().filter(|it| **it < -TOLERANCE_MS).count();
    let mut sorted = intervals.clone();
    sorted.sort_unstable();
    let longest_ms = sorted.into_iter().nth_back(jumps).unwrap_or(0);
    let mut age_ms = 0u64;
    let ages = manifest.snapshots().rev().zip(intervals.into_iter().rev()).map(|(it, interval)| {
        age_ms = age_ms.saturating_add_signed(interval.min(longest_ms).max(0));
        (it.index.name.clone(), age_ms)
    });
    ages.collect()
}
