//! The prunes and verifications that run in parallel with the uploads.

use oxkeeper_backup::read::Reader;
use oxkeeper_backup::verify::{Method, due_chains};
use oxkeeper_backup::{Catalog, Error, retention};

use super::{Task, Uploads};
use crate::violation::{Rule, Violation};
use crate::world::World;

impl World<'_> {
    /// Begins a prune or a verification of some timeline.
    pub(super) fn maintain(&mut self, uploads: &mut Uploads) -> Result<Task<()>, Violation> {
        let broken = |error| Rule::Uploaded.broken(format!("the operator finds that {error}"));
        let Catalog { mut timelines, .. } = Catalog::read(&uploads.objects).map_err(broken)?;
        if timelines.is_empty() {
            return Ok(Box::pin(async {}));
        }
        let manifest = timelines.swap_remove(uploads.dice.below(timelines.len() as u64) as usize);
        let machine = uploads.uploaders().next().map_or(0, |(server, _)| server);
        let (store, now_ms) = (uploads.store.clone(), self.clocks(machine).wall_ms);
        if uploads.dice.one_in(2) {
            self.check_uploaded(uploads)?;
            self.summary.count_event("backup pruned");
            let keep_from_ms = now_ms - uploads.retention_ms as i64;
            return Ok(Box::pin(async move {
                // The store may fail, and the next prune makes up for it.
                let _ = retention::prune(&store, manifest.timeline, keep_from_ms).await;
            }));
        }
        let reader = Reader::new(&uploads.objects, &manifest);
        for chain in due_chains(&manifest) {
            match chain.check(reader, Method::Stream) {
                // Real verifications are hours apart, so the uploaders must notice this unaided.
                Err(error) if uploads.seen.explains(&error) => return Ok(Box::pin(async {})),
                result => result.map_err(broken)?,
            };
        }
        // Now and then a chain is called damaged, which makes the uploader add a snapshot.
        let damage = (uploads.dice.one_in(5) && self.now < self.plan.faults_end)
            .then_some(Error::Conflict { timeline: 0 });
        if damage.is_some() {
            uploads.seen.damage_recorded_at = self.now;
        }
        Ok(Box::pin(async move {
            for chain in due_chains(&manifest) {
                let result = (Method::Stream, now_ms);
                let _ = chain.record(&store, manifest.timeline, result, damage.as_ref()).await;
            }
        }))
    }
}
