//! Judges each manifest at the moment at which it reaches the store.

use oxkeeper_backup::read::Reader;
use oxkeeper_backup::verify::{Method, chains};
use oxkeeper_backup::{Catalog, Error, Manifest};
use oxkeeper_proto::Zxid;

use super::{Side, Timeline};
use crate::check::excuses::Excuse;
use crate::check::ledger::Ledger;
use crate::check::uploaded;
use crate::check::uploaded::BackupChecks;
use crate::cluster::Cluster;
use crate::run::Summary;
use crate::uploads::faulty_store::Change;
use crate::uploads::{Actor, Uploads};
use crate::violation::{Rule, Violation};

/// After this many intervals of undisturbed uploads, a clone must have seen that production lives.
const STEADY_INTERVALS: u64 = 14;

/// Whether a range of `manifest` includes the state after `zxid`.
pub(super) fn holds(manifest: &Manifest, zxid: Zxid) -> bool {
    manifest.ranges.iter().any(|it| (it.first().exact_from..=it.end.through).contains(&zxid))
}

/// The first and the last zxid of each range, its last time, and the number of its snapshots.
fn extent(manifest: &Manifest) -> Vec<(Zxid, Zxid, i64, usize)> {
    manifest
        .ranges
        .iter()
        .map(|it| (it.first().exact_from, it.end.through, it.to_ms(), it.snapshots.len()))
        .collect()
}

impl BackupChecks {
    /// Checks that a prune of a full store, which has just ended, has deleted expired data.
    pub fn check_freed(
        &self,
        ledger: &Ledger,
        summary: &mut Summary,
        uploads: &Uploads,
        manifest: &Manifest,
        chain: usize,
    ) -> Result<(), Violation> {
        // Damage can make the chain necessary again.
        if self.has_deletions() {
            return Ok(());
        }
        let chain = chains(manifest)[chain];
        if chain.check(Reader::new(&uploads.objects, manifest), Method::Stream).is_err() {
            summary.count_event("full store pruned");
            return Ok(());
        }
        let excuse = match uploads.limits.is_write_once {
            true => Some(Excuse::LockedStore),
            // On a slow store, the uploader wins the race for the manifest.
            false => (uploads.limits.latency_us > 0).then_some(Excuse::UnfinishedPrune),
        };
        if ledger.excuses.accept(excuse) {
            return Ok(());
        }
        let zxid = chain.snapshot.zxid;
        Err(Rule::Retention
            .broken(format!("a prune of a full store leaves the expired snapshot {zxid}")))
    }

    /// Notes since when production has uploaded to one timeline over a healthy store.
    pub(super) fn follow_production(&mut self, cluster: &Cluster, uploads: &Uploads) {
        let is_past = |at: u64| at + uploads.interval_us() < cluster.now;
        let is_healthy = is_past(uploads.troubled_at) && uploads.limits.latency_us == 0;
        let timeline = (uploads.uploaders().map(|(_, agent)| agent))
            .find(|it| is_healthy && is_past(it.hindered_at) && it.status.error.is_none())
            .and_then(|agent| agent.status.timeline);
        let steady = self.steady.filter(|(known, _)| Some(*known) == timeline);
        self.steady = steady.or(timeline.map(|timeline| (timeline, cluster.now)));
    }

    /// Checks a change that `actor` has just made to the store. Returns whether a timeline has
    /// got further transactions.
    pub(crate) fn check_store_change(
        &mut self,
        cluster: &Cluster,
        ledger: &Ledger,
        summary: &mut Summary,
        uploads: &Uploads,
        actor: Actor,
        change: &Change,
    ) -> Result<bool, Violation> {
        let name = match change {
            Change::Create(name, _) if name.contains("/manifests/") => name,
            Change::Delete(names) if names.iter().any(|name| name.contains("/objects/")) => {
                self.swept(names);
                return self
                    .check_deletion(cluster, ledger, summary, uploads, names)
                    .map(|()| false);
            }
            Change::Put(name, _) if name.contains(".part") => {
                let overdue_us = uploads.settings.overdue_ms() * 1000;
                self.snapshot_part_stored(cluster.now, name, overdue_us);
                return Ok(false);
            }
            _ => return Ok(false),
        };
        self.manifest_created(name, uploads.objects.objects.borrow().keys());
        let manifest = Manifest::decode(name, &uploads.objects.objects.borrow()[name])
            .map_err(|error| Rule::Uploaded.broken(error.to_string()).by(actor))?;
        let Some(known) = self.timelines.get(&manifest.id) else {
            self.check_new_timeline(cluster, ledger, summary, uploads, &manifest)
                .map_err(|it| it.by(actor))?;
            let (id, writers) = (manifest.id.clone(), [Side::of(actor)].into());
            self.timelines.insert(id, Timeline { manifest, writers, is_pruned: false });
            return Ok(false);
        };
        // A late request can write a generation again that was deleted long ago.
        let is_next = known.manifest.generation < manifest.generation;
        if !is_next && !self.has_deletions() {
            return Ok(false);
        }
        let retention_ms = |it: &Manifest| it.policy.as_ref()?.retention_ms;
        if retention_ms(&manifest) < retention_ms(&known.manifest)
            && !uploads.may_shorten
            && !self.has_deletions()
        {
            let text =
                format!("one member shortens the retention of timeline {}", manifest.timeline);
            return Err(Rule::Uploaded.broken(text).by(actor));
        }
        if manifest.policy.as_ref().is_some_and(|policy| !policy.requests.is_empty()) {
            summary.count_event("member asks for a shorter retention");
        }
        let prunes = actor == Actor::Operator && extent(&manifest) != extent(&known.manifest);
        let uploads_to_it = actor != Actor::Operator
            && (manifest.writer != known.manifest.writer
                || manifest.ranges != known.manifest.ranges);
        // In an emptied store, two uploaders can write one generation. The operator may then have
        // read the other one, which never had the newest transactions.
        let follows_other_upload = self.has_deletions()
            && (&manifest.writer, manifest.written_ms)
                != (&known.manifest.writer, known.manifest.written_ms);
        if is_next && !known.writers.contains(&Side::Clone) {
            if prunes {
                let was_unknown = |zxid| {
                    follows_other_upload
                        && manifest.highest_zxid() < zxid
                        && ledger.excuses.accept(Excuse::RepeatedGeneration)
                };
                let is_removed = |zxid| {
                    holds(&known.manifest, zxid) && !holds(&manifest, zxid) && !was_unknown(zxid)
                };
                self.check_retention(cluster, ledger, summary, uploads, &manifest, is_removed)?;
            } else if actor == Actor::Clone && uploads_to_it {
                self.check_takeover(cluster, summary, uploads, &manifest)?;
            }
        }
        let has_advanced = known.manifest.highest_zxid() < manifest.highest_zxid();
        let known = self.timelines.get_mut(&manifest.id).expect("it was found above");
        known.writers.extend(uploads_to_it.then_some(Side::of(actor)));
        known.is_pruned |= prunes;
        // A generation that was deleted from outside can be written again with other contents.
        if known.manifest.generation <= manifest.generation {
            known.manifest = manifest;
        }
        Ok(has_advanced)
    }

    /// A prune that cannot write the manifest deletes objects first. Checks that they have expired.
    fn check_deletion(
        &mut self,
        cluster: &Cluster,
        ledger: &Ledger,
        summary: &mut Summary,
        uploads: &Uploads,
        names: &[String],
    ) -> Result<(), Violation> {
        if uploads.troubled_at == 0 {
            return Ok(());
        }
        for manifest in Catalog::read(&uploads.objects).unwrap_or_default().timelines {
            let (mut broken, mut intact, mut was_broken) = (Vec::new(), Vec::new(), false);
            for chain in chains(&manifest) {
                let zxids = chain.snapshot.exact_from..=chain.end;
                match chain.check(Reader::new(&uploads.objects, &manifest), Method::Stream) {
                    Err(Error::Object { name, .. }) if names.contains(&name) => broken.push(zxids),
                    Err(error) if self.explains(&error) => was_broken = true,
                    _ => intact.push(zxids),
                }
            }
            if broken.is_empty() && !was_broken {
                continue;
            }
            let is_removed = |zxid| {
                broken.iter().any(|it| it.contains(&zxid))
                    && !intact.iter().any(|it| it.contains(&zxid))
            };
            let is_unprotected = names.iter().any(|name| self.unprotected.contains(name));
            let is_removed = |zxid| {
                is_removed(zxid)
                    && !(is_unprotected && ledger.excuses.accept(Excuse::RepeatedGeneration))
            };
            if is_removed(manifest.highest_zxid()) {
                let number = manifest.timeline;
                return Err(
                    Rule::Retention.broken(format!("a prune deletes the end of timeline {number}"))
                );
            }
            if !self.timelines[&manifest.id].writers.contains(&Side::Clone) {
                self.check_retention(cluster, ledger, summary, uploads, &manifest, is_removed)?;
            }
            self.expired.extend(names.iter().cloned());
        }
        Ok(())
    }

    /// Checks the first upload of the clone to a timeline of production.
    fn check_takeover(
        &self,
        cluster: &Cluster,
        summary: &mut Summary,
        uploads: &Uploads,
        manifest: &Manifest,
    ) -> Result<(), Violation> {
        let clone = uploads.clone.as_ref().expect("the clone has written");
        let long_ago = cluster.now.saturating_sub(STEADY_INTERVALS * uploads.interval_us());
        if let Some((timeline, since)) = self.steady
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
        summary.count_event("clone continues an unattended timeline");
        Ok(())
    }

    /// Checks that a prune has kept the transactions that were proposed within the retention.
    fn check_retention(
        &self,
        cluster: &Cluster,
        ledger: &Ledger,
        summary: &mut Summary,
        uploads: &Uploads,
        manifest: &Manifest,
        is_removed: impl Fn(Zxid) -> bool,
    ) -> Result<(), Violation> {
        // A clock may run a tenth too fast.
        let kept_ms = uploads.retention_ms as i64 * 9 / 10 - (uploads.tick_us() / 1000) as i64;
        let from = cluster.now.saturating_add_signed(-1000 * kept_ms);
        let moment = self.moments.iter().find(|moment| from <= moment.at);
        let Some(moment) = moment.filter(|_| uploaded::is_modelled(cluster, manifest)) else {
            return Ok(());
        };
        summary.count_event("prune compared with true time");
        let recent = ledger.clients.history.between(moment.proposed.0, i64::MAX);
        let mut recent = recent.iter().map(|txn| Zxid(txn.zxid));
        match recent.rfind(|zxid| is_removed(*zxid)) {
            None => Ok(()),
            Some(zxid) => Err(Rule::Retention.broken(format!(
                "a prune with a retention of {} ms removes {zxid} from timeline {}, which is less \
                 than {kept_ms} ms old",
                uploads.retention_ms, manifest.timeline
            ))),
        }
    }
}
