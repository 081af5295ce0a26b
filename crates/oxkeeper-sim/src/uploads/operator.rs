//! The prunes and verifications that run in parallel with the uploads.

use oxkeeper_backup::age::Ages;
use oxkeeper_backup::read::Reader;
use oxkeeper_backup::verify::{Method, chains, due_chains};
use oxkeeper_backup::{Catalog, Error, Manifest, retention};

use super::{Task, Uploads};
use crate::violation::{Rule, Violation};
use crate::world::World;

impl World<'_> {
    /// Begins a prune on a machine whose wall clock shows `wall_ms`.
    fn prune(&self, uploads: &mut Uploads, manifest: Manifest, wall_ms: i64) -> Task<()> {
        // A server counts ages between its prunes, and a command knows only those of the manifest.
        if uploads.rng.one_in(2) {
            uploads.ages = Ages::default();
        }
        let (store, timeline, mono_ms) =
            (uploads.store.clone(), manifest.timeline, self.cluster.now / 1000);
        uploads.ages.observe(&manifest, mono_ms);
        let window = uploads.ages.window(uploads.retention_ms, mono_ms, wall_ms);
        if uploads.is_reliable && uploads.limits.capacity.is_some() {
            let kept = retention::plan(&manifest, &window).manifest;
            let expired = chains(&manifest)
                .iter()
                .position(|chain| kept.snapshots().all(|it| it.index != chain.snapshot.index));
            uploads.must_free = expired.map(|chain| (manifest, chain));
        }
        Box::pin(async move {
            // The store may fail, and the next prune makes up for it.
            let _ = retention::prune(&store, timeline, &window).await;
        })
    }

    /// Begins a prune or a verification of some timeline.
    pub(super) fn maintain(&mut self, uploads: &mut Uploads) -> Result<Task<()>, Violation> {
        let broken = |error| Rule::Uploaded.broken(format!("the operator finds that {error}"));
        let Catalog { mut timelines, .. } = Catalog::read(&uploads.objects).map_err(broken)?;
        if timelines.is_empty() {
            return Ok(Box::pin(async {}));
        }
        let manifest = timelines.swap_remove(uploads.rng.below(timelines.len() as u64) as usize);
        let machine = uploads.uploaders().next().map_or(0, |(server, _)| server);
        let (store, now_ms) = (uploads.store.clone(), self.cluster.clocks(machine).wall_ms);
        if uploads.rng.one_in(2) {
            self.checks.backup.check_uploaded(
                &self.cluster,
                &self.ledger,
                &mut self.summary,
                uploads,
            )?;
            self.summary.count_event("backup pruned");
            return Ok(self.prune(uploads, manifest, now_ms));
        }
        let reader = Reader::new(&uploads.objects, &manifest);
        for chain in due_chains(&manifest) {
            match chain.check(reader, Method::Stream) {
                // Real verifications are hours apart, so the uploaders must notice this unaided.
                Err(error) if self.checks.backup.explains(&error) => return Ok(Box::pin(async {})),
                result => result.map_err(broken)?,
            };
        }
        // Now and then a chain is called damaged, which makes the uploader add a snapshot.
        let damage = (uploads.rng.one_in(5) && self.cluster.now < self.cluster.plan.faults_end)
            .then_some(Error::Conflict { timeline: 0 });
        if damage.is_some() {
            self.checks.backup.damage_recorded_at = self.cluster.now;
        }
        Ok(Box::pin(async move {
            for chain in due_chains(&manifest) {
                let result = (Method::Stream, now_ms);
                let _ = chain.record(&store, manifest.timeline, result, damage.as_ref()).await;
            }
        }))
    }
}
