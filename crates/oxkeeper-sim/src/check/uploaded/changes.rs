//! Judges each manifest at the moment at which it reaches the store.

use oxkeeper_backup::Manifest;
use oxkeeper_proto::Zxid;

use super::{Side, Timeline};
use crate::uploads::faulty_store::Change;
use crate::uploads::{Actor, Uploads};
use crate::violation::{Rule, Violation};
use crate::world::World;

/// After this many intervals of undisturbed uploads, a clone must have seen that production lives.
const STEADY_INTERVALS: u64 = 14;

/// Whether a range of `manifest` includes the state after `zxid`.
pub(super) fn holds(manifest: &Manifest, zxid: Zxid) -> bool {
    manifest.ranges.iter().any(|it| (it.first().exact_from..=it.end.through).contains(&zxid))
}

impl World<'_> {
    /// Notes since when production has uploaded to one timeline over a healthy store.
    pub(super) fn follow_production(&self, uploads: &mut Uploads) {
        let is_past = |at: u64| at + uploads.interval_us() < self.now;
        let is_healthy = is_past(uploads.troubled_at) && uploads.limits.latency_us == 0;
        let timeline = (uploads.uploaders().map(|(_, agent)| agent))
            .find(|it| is_healthy && is_past(it.hindered_at) && it.status.error.is_none())
            .and_then(|agent| agent.status.timeline);
        let steady = uploads.seen.steady.filter(|(known, _)| Some(*known) == timeline);
        uploads.seen.steady = steady.or(timeline.map(|timeline| (timeline, self.now)));
    }

    /// Checks a change that `actor` has just made to the store.
    pub(crate) fn check_store_change(
        &mut self,
        uploads: &mut Uploads,
        actor: Actor,
        change: &Change,
    ) -> Result<(), Violation> {
        let name = match change {
            Change::Create(name, _) if name.contains("/manifests/") => name,
            Change::Delete(names) if names.iter().any(|name| name.contains("/objects/")) => {
                uploads.seen.true_claims.clear();
                return Ok(());
            }
            _ => return Ok(()),
        };
        let manifest = Manifest::decode(name, &uploads.objects.objects.borrow()[name])
            .map_err(|error| Rule::Uploaded.broken(error.to_string()).by(actor))?;
        let Some(known) = uploads.seen.timelines.get(&manifest.id) else {
            self.check_new_timeline(uploads, &manifest).map_err(|it| it.by(actor))?;
            let (id, writers) = (manifest.id.clone(), [Side::of(actor)].into());
            uploads.seen.timelines.insert(id, Timeline { manifest, writers, is_pruned: false });
            return Ok(());
        };
        // A late request can write a generation again that was deleted long ago.
        let is_next = known.manifest.generation < manifest.generation;
        if !is_next && !uploads.seen.has_deletions() {
            return Ok(());
        }
        let prunes = actor == Actor::Operator
            && manifest.snapshots().ne(known.manifest.snapshots())
            && manifest.swept_below > 0;
        let uploads_to_it = actor != Actor::Operator
            && (manifest.writer != known.manifest.writer
                || manifest.ranges != known.manifest.ranges);
        if is_next && !known.writers.contains(&Side::Clone) {
            if prunes {
                self.check_retention(uploads, &known.manifest, &manifest)?;
            } else if actor == Actor::Clone && uploads_to_it {
                self.check_takeover(uploads, &manifest)?;
            }
        }
        let known = uploads.seen.timelines.get_mut(&manifest.id).expect("it was found above");
        known.writers.extend(uploads_to_it.then_some(Side::of(actor)));
        known.is_pruned |= prunes;
        if is_next {
            known.manifest = manifest;
        }
        Ok(())
    }

    /// Checks the first upload of the clone to a timeline of production.
    fn check_takeover(&mut self, uploads: &Uploads, manifest: &Manifest) -> Result<(), Violation> {
        let clone = uploads.clone.as_ref().expect("the clone has written");
        let long_ago = self.now.saturating_sub(STEADY_INTERVALS * uploads.interval_us());
        if let Some((timeline, since)) = uploads.seen.steady
            && timeline == manifest.timeline
            && since <= clone.starts_at.max(long_ago)
        {
            return Err(Rule::Takeover.broken(format!(
                "the clone writes timeline {timeline}, to which production has uploaded since {} \
                 ms: {:?}",
                since / 1000,
                clone.plan
            )));
        }
        self.summary.count_event("clone continues an unattended timeline");
        Ok(())
    }

    /// Checks that a prune has kept the transactions that were proposed within the retention.
    fn check_retention(
        &mut self,
        uploads: &Uploads,
        before: &Manifest,
        after: &Manifest,
    ) -> Result<(), Violation> {
        // A clock may run a tenth too fast.
        let kept_ms = uploads.retention_ms as i64 * 9 / 10 - self.time_slack_ms(uploads);
        let from = self.now.saturating_add_signed(-1000 * kept_ms);
        let moment = uploads.seen.moments.iter().find(|moment| from <= moment.at);
        let Some(moment) = moment.filter(|_| self.is_modelled(before)) else { return Ok(()) };
        self.summary.count_event("prune compared with true time");
        let recent = self.checks.clients.history.between(moment.proposed.0, i64::MAX);
        let mut recent = recent.iter().map(|txn| Zxid(txn.zxid));
        match recent.rfind(|zxid| holds(before, *zxid) && !holds(after, *zxid)) {
            None => Ok(()),
            Some(zxid) => Err(Rule::Retention.broken(format!(
                "a prune with a retention of {} ms removes {zxid} from timeline {}, which is less \
                 than {kept_ms} ms old",
                uploads.retention_ms, after.timeline
            ))),
        }
    }
}
