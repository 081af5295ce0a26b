//! Whenever a status says that a time is restorable, a restore of that time succeeds and equals the
//! model. Each claim is checked when it appears, and again after every deletion.

use oxkeeper_backup::replay::{ReplayOptions, tree_at};
use oxkeeper_backup::select::Refusal;
use oxkeeper_backup::{Catalog, Point, Until};
use oxkeeper_proto::Zxid;

use super::Side;
use super::changes::holds;
use crate::check::excuses::Excuse;
use crate::check::ledger::Ledger;
use crate::check::uploaded::BackupChecks;
use crate::cluster::Cluster;
use crate::features::Feature;
use crate::run::Summary;
use crate::uploads::{Actor, Uploads};
use crate::violation::{Rule, Violation};

/// The rounds within which an uploader that reaches the store must notice a change by others.
const NOTICED_WITHIN_ROUNDS: u64 = 15;
/// Runs without `backup-faults` have long chains, so they check only one in this many claims.
const SAMPLED_ONE_IN: i64 = 7;
/// The outcome for a claim that a prune has overtaken. Another rule judges that prune.
const PRUNED: &str = "restorable time pruned since";
/// The outcome for a claim whose time is ambiguous.
const BY_ZXID: &str = "ambiguous time restored by zxid";

/// The last restorable point according to a status.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Claim {
    side: Side,
    pub timeline: u32,
    pub zxid: Zxid,
    time_ms: i64,
}

impl Claim {
    pub fn of(uploads: &Uploads, actor: Actor) -> Option<Claim> {
        let status = &uploads.agent(actor)?.status;
        let (timeline, zxid, time_ms) = (status.timeline?, status.zxid?, status.complete_ms?);
        Some(Claim { side: Side::of(actor), timeline, zxid, time_ms })
    }

    /// Whether the other side has continued the timeline since. A slow commit, or a clock that is
    /// behind, dates its writes before the claimed time. This side sees them only with its next read.
    fn is_overtaken(self, checks: &BackupChecks) -> bool {
        checks.timelines.values().any(|it| {
            let is_clones = it.writers.contains(&Side::Clone);
            let has_written = it.manifest.ranges.last().is_some_and(|it| self.zxid < it.end.last);
            it.manifest.timeline == self.timeline
                && match self.side {
                    // An idle clone moves the restorable time on, past writes of production.
                    Side::Production => is_clones,
                    Side::Clone => !is_clones && has_written,
                }
        })
    }
}

/// A status that has been wrong since others have changed the store. Times are in µs.
#[derive(Clone, Copy, Debug)]
pub(super) struct FalseClaim {
    since: u64,
    checked_at: u64,
}

impl BackupChecks {
    /// Notes that the clone writes, which can make its claims of a zxid after `last` false.
    pub fn clone_writes_after(&mut self, last: Zxid) {
        self.true_claims.retain(|claim| claim.side != Side::Clone || claim.zxid <= last);
    }

    /// Checks the status of an actor that has just run.
    pub(crate) fn check_status(
        &mut self,
        cluster: &Cluster,
        ledger: &Ledger,
        summary: &mut Summary,
        uploads: &Uploads,
        actor: Actor,
    ) -> Result<(), Violation> {
        let checks_all = cluster.plan.features.has(Feature::BackupFaults);
        let claim = Claim::of(uploads, actor)
            .filter(|claim| checks_all || claim.time_ms % SAMPLED_ONE_IN == 0)
            .filter(|claim| !self.true_claims.contains(claim));
        let known = self.false_claims.remove(&actor);
        let Some(claim) = claim else { return Ok(()) };
        if let Some(known) = known.filter(|it| cluster.now < it.checked_at + 2 * uploads.round_us())
        {
            self.false_claims.insert(actor, known);
            return Ok(());
        }
        let violation = match self.restore_claim(cluster, ledger, uploads, claim) {
            Ok(event) => {
                summary.count_event(event);
                self.true_claims.insert(claim);
                return Ok(());
            }
            Err(violation) => violation,
        };
        let hindered_at = uploads.agent(actor).map_or(0, |agent| agent.hindered_at);
        let since = known.map_or(cluster.now, |known| known.since);
        let since = since.max(hindered_at).max(uploads.troubled_at).max(self.deleted_at);
        let excuse = match self.has_deletions() {
            true => Some(Excuse::UnnoticedDeletion),
            false => claim.is_overtaken(self).then_some(Excuse::CloneTookTimeline),
        };
        if cluster.now < since + NOTICED_WITHIN_ROUNDS * uploads.round_us()
            && ledger.excuses.accept(excuse)
        {
            self.false_claims.insert(actor, FalseClaim { since, checked_at: cluster.now });
            return Ok(());
        }
        let Claim { timeline, zxid, time_ms, .. } = claim;
        Err(violation
            .by(format!("{actor} calls {time_ms} ({zxid}) of timeline {timeline} restorable")))
    }

    /// Restores a claimed point, and returns the name of the outcome for the summary.
    pub(super) fn restore_claim(
        &self,
        cluster: &Cluster,
        ledger: &Ledger,
        uploads: &Uploads,
        Claim { side, timeline, zxid, time_ms }: Claim,
    ) -> Result<&'static str, Violation> {
        let broken = |what: String| Rule::Restorable.broken(what);
        let store = &uploads.objects;
        let catalog = Catalog::read(store).map_err(|error| broken(error.to_string()))?;
        let manifest = catalog.timeline(timeline).ok_or_else(|| broken("it is gone".to_owned()))?;
        // The simulated retention is shorter than the time between two looks of a standby.
        let is_pruned = self.timelines[&manifest.id].is_pruned;
        if is_pruned && !holds(manifest, zxid) && zxid < manifest.highest_zxid() {
            return Ok(PRUNED);
        }
        let has_expired = is_pruned
            && manifest.restorable().next_back().is_some_and(|it| time_ms < it.first().taken_ms);
        let select = |until| catalog.select(store, Some(timeline), until);
        let restore = |point: Point<'_>| {
            let tree = tree_at(store, point, ReplayOptions::default())?;
            // An election changes no tree, and a clone's election may have chosen the same epoch.
            let is_clones = self.timelines[&manifest.id].writers.contains(&Side::Clone);
            let history = &ledger.clients.history;
            let is_election_of_other_side = match side {
                Side::Clone => !is_clones && history.between(zxid.0, point.zxid.0).is_empty(),
                Side::Production => {
                    is_clones && uploads.clone.as_ref().is_some_and(|it| it.shared <= zxid)
                }
            };
            let is_claimed_state =
                point.zxid.counter() == 0 && zxid < point.zxid && is_election_of_other_side;
            let at = if is_claimed_state { zxid } else { point.zxid };
            Ok(self.compare_restored(cluster, ledger, uploads, (side, manifest), &tree.state, at))
        };
        let point = select(Until::Time(time_ms));
        if let (Ok(point), Side::Production) = (&point, side) {
            self.check_point_in_time(cluster, ledger, uploads, time_ms, *point)?;
        }
        let by_zxid = || select(Until::Zxid(zxid)).and_then(restore);
        let is_doubted = cluster.faults.clock_jumped
            && point.as_ref().is_ok_and(|it| it.range.clock.doubt(time_ms, it.zxid).is_some());
        let has_jumped = || ledger.excuses.accept(Excuse::ClockJump);
        let (restored, outcome) = match point.and_then(restore) {
            Ok(Err(_)) if side == Side::Clone && is_doubted && has_jumped() => (by_zxid(), BY_ZXID),
            Err(Refusal::Outside { .. }) if has_expired => (by_zxid(), PRUNED),
            Err(refusal) if self.may_refuse_time(cluster, &refusal) && has_jumped() => {
                (by_zxid(), BY_ZXID)
            }
            restored => (restored, "restorable time restored"),
        };
        match restored {
            Ok(Ok(())) => Ok(outcome),
            Err(Refusal::Failed(error)) if self.has_expired(&error) => Ok(PRUNED),
            _ if uploads.has_unproven_source
                && ledger.excuses.accept(Excuse::UnprovenApacheLog) =>
            {
                Ok("backup of a damaged log of Apache's")
            }
            Ok(Err(difference)) => Err(broken(difference)),
            Err(refusal) => Err(broken(format!("the restore is refused: {refusal:?}"))),
        }
    }
}
