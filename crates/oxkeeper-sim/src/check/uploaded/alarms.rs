//! Every problem and every further timeline has a cause. After the faults, the backup of each
//! history reaches its last write, and both sides of a fork have reported it.

use oxkeeper_backup::health::Problem;
use oxkeeper_backup::manifest::End;
use oxkeeper_backup::{Catalog, Manifest};
use oxkeeper_proto::Zxid;
use oxkeeper_storage::LogReader;

use super::Side;
use super::status::Claim;
use crate::check::excuses::Excuse;
use crate::check::ledger::Ledger;
use crate::check::uploaded;
use crate::check::uploaded::BackupChecks;
use crate::cluster::Cluster;
use crate::run::Summary;
use crate::uploads::agent::Agent;
use crate::uploads::{Actor, Uploads};
use crate::violation::{Rule, Violation};

/// The problems that must end by themselves once their cause is gone.
const TRANSIENT: [Problem; 3] = [Problem::NotRestorable, Problem::Behind, Problem::OldSnapshot];
/// The intervals for which such a problem may outlast its cause.
const CLEARED_WITHIN_INTERVALS: u64 = 40;
/// The rounds that a member with proof may need to take over.
const CONTINUED_WITHIN_ROUNDS: u64 = 10;

/// Whether the log of an uploader's server has the last transaction of a range, if it is readable.
///
/// A further record where the range has none voids that proof. Apache ZooKeeper leaves such
/// uncommitted records, and nothing tells them from the writes of a clone.
fn has_logged(agent: &Agent, end: End) -> Option<bool> {
    let disk = agent.window.borrow().disk.copy();
    let mut log = LogReader::new(disk, end.last, usize::MAX >> 1).ok()?;
    let has_last = log.next_record().ok()??.zxid == end.last;
    Some(has_last && log.next_record().ok().flatten().is_none_or(|next| end.through < next.zxid))
}

/// Whether the log of an uploader's server has a damaged record after the end of a range.
fn is_damaged_after(agent: &Agent, end: End) -> bool {
    let disk = agent.window.borrow().disk.copy();
    let Ok(mut log) = LogReader::new(disk, end.last, usize::MAX >> 1) else { return false };
    loop {
        match log.next_record() {
            Ok(Some(_)) => {}
            Ok(None) => return false,
            Err(_) => return true,
        }
    }
}

impl BackupChecks {
    /// Whether the run has a second history, or one that its files cannot connect with the first.
    fn has_other_history(&self, cluster: &Cluster, ledger: &Ledger, uploads: &Uploads) -> bool {
        uploads.clone.is_some()
            || cluster.disaster.is_some()
            || !ledger.clients.restores.is_empty()
            || uploads.has_unproven_source && ledger.excuses.accept(Excuse::UnprovenApacheLog)
            || ledger.excuses.accept(self.lost_proof)
    }

    /// Accepts that a member leaves the first timeline if no member that has served for a while can
    /// continue it: snapshots from leaders and purges may have removed its last transaction.
    /// A member with a damaged log continues it in time only if the store works meanwhile.
    fn note_lost_proof(&mut self, cluster: &Cluster, ledger: &Ledger, uploads: &Uploads) {
        if self.has_other_history(cluster, ledger, uploads) {
            return;
        }
        let catalog = Catalog::read(&uploads.objects).unwrap_or_default();
        let end = catalog.timeline(1).and_then(|it| it.ranges.last()).map(|range| range.end);
        let is_long_ago = |at: u64| at + CONTINUED_WITHIN_ROUNDS * uploads.round_us() < cluster.now;
        let has_proof = |agent: &Agent| {
            is_long_ago(agent.hindered_at)
                && (agent.status.timeline == Some(1) && is_long_ago(agent.searched_at)
                    || end.is_some_and(|end| {
                        end.fingerprint.is_some() && has_logged(agent, end) == Some(true)
                    }))
        };
        let is_delayed = |agent: &Agent| {
            !is_long_ago(uploads.troubled_at) && end.is_some_and(|end| is_damaged_after(agent, end))
        };
        let agents = uploads.servers().filter_map(|actor| uploads.agent(actor));
        let with_proof: Vec<_> = agents.filter(|agent| has_proof(agent)).collect();
        if with_proof.is_empty() {
            self.lost_proof = Some(Excuse::LostProof);
        } else if with_proof.into_iter().all(is_delayed) {
            self.lost_proof = Some(Excuse::DamagedProof);
        }
    }

    /// Checks the first manifest of a timeline.
    pub(super) fn check_new_timeline(
        &mut self,
        cluster: &Cluster,
        ledger: &Ledger,
        summary: &mut Summary,
        uploads: &Uploads,
        manifest: &Manifest,
    ) -> Result<(), Violation> {
        if manifest.timeline == 1 {
            return Ok(());
        }
        summary.count_event("further backup timeline");
        self.note_lost_proof(cluster, ledger, uploads);
        match self.has_deletions() || self.has_other_history(cluster, ledger, uploads) {
            true => Ok(()),
            false => Err(Rule::FalseAlarm
                .broken(format!("timeline {} begins without a cause", manifest.timeline))),
        }
    }

    /// Checks the warnings and the problems of an actor that has just run.
    pub(crate) fn check_alarms(
        &mut self,
        cluster: &Cluster,
        ledger: &Ledger,
        summary: &mut Summary,
        uploads: &Uploads,
        actor: Actor,
        warning: Option<String>,
    ) -> Result<(), Violation> {
        if let Some(warning) = warning {
            let has_cause = self.has_wrong_clock(cluster)
                || self.has_deletions()
                || uploads.limits.is_write_once
                || uploads.troubled_at > 0
                || self.has_other_history(cluster, ledger, uploads);
            if !has_cause {
                return Err(Rule::FalseAlarm.broken(format!("{actor} warns: {warning}")));
            }
        }
        if uploads.agent(actor).is_some_and(|it| it.problems.contains_key(&Problem::OtherHistory)) {
            self.note_lost_proof(cluster, ledger, uploads);
        }
        let Some(agent) = uploads.agent(actor) else { return Ok(()) };
        for (problem, message) in &agent.problems {
            if !self.has_cause(cluster, ledger, uploads, *problem, agent.hindered_at) {
                let name = problem.name();
                return Err(Rule::FalseAlarm.broken(format!("{actor} reports {name}: {message}")));
            }
        }
        if agent.problems.contains_key(&Problem::OtherHistory)
            && self.reported_fork.insert(Side::of(actor))
            && self.reported_fork.len() == 2
        {
            summary.count_event("fork reported on both sides");
        }
        Ok(())
    }

    fn has_cause(
        &self,
        cluster: &Cluster,
        ledger: &Ledger,
        uploads: &Uploads,
        problem: Problem,
        hindered_at: u64,
    ) -> bool {
        match problem {
            Problem::HistoryLost => self.has_deletions(),
            Problem::OtherHistory => self.has_other_history(cluster, ledger, uploads),
            Problem::PolicyDiffers => uploads.misconfigured.is_some(),
            Problem::ClockJump => self.has_wrong_clock(cluster),
            _ if TRANSIENT.contains(&problem) => {
                let store_at = uploads.troubled_at.max(self.damage_recorded_at);
                let mut cause_at = store_at.max(hindered_at).max(ledger.healthy_since());
                if problem == Problem::NotRestorable {
                    // A large first snapshot or repair takes many intervals, even on a healthy store.
                    // `unfinished` catches an upload that never ends. Neither can begin while the
                    // snapshot does not fit on the uploader's disk.
                    cause_at =
                        cause_at.max(self.needed_snapshot_part_at).max(self.uploader_skipped_at);
                }
                if problem == Problem::Behind {
                    cause_at = cause_at.max(self.range_snapshot_part_at);
                }
                if problem == Problem::OldSnapshot {
                    cause_at =
                        cause_at.max(self.overdue_snapshot_part_at).max(self.snapshot_skipped_at);
                }
                cluster.now < cause_at + CLEARED_WITHIN_INTERVALS * uploads.interval_us()
                    || uploads.limits.latency_us > 0
                    || uploads.clone.is_some()
                    || cluster.disaster.is_some()
            }
            _ => false,
        }
    }

    /// Describes what the backup must still achieve before the run can end, if anything.
    pub fn unfinished(
        &self,
        cluster: &Cluster,
        ledger: &Ledger,
        uploads: &Uploads,
    ) -> Option<String> {
        for actor in uploads.servers() {
            let Some(agent) = uploads.agent(actor).filter(|it| it.serves()) else { continue };
            if self.false_claims.contains_key(&actor)
                || TRANSIENT.iter().any(|problem| agent.problems.contains_key(problem))
            {
                return Some(format!("the backup of {actor} is {}", agent.describe()));
            }
        }
        if let Some(clone) = &uploads.clone {
            // A deletion may have removed all traces of the other side.
            let reported = &self.reported_fork;
            if reported.len() < 2 && !self.has_deletions() {
                return Some(format!("the backup's fork is reported only by {reported:?}"));
            }
            if clone.writes == 0
                || !self.restores(cluster, ledger, uploads, Side::Clone, clone.state.last_zxid())
            {
                return Some("the backup lacks the last write of the clone".to_owned());
            }
        }
        let last = ledger.clients.history.between(0, i64::MAX).last().map_or(0, |it| it.zxid);
        let is_done = self.restores(cluster, ledger, uploads, Side::Production, Zxid(last));
        (!is_done).then(|| "the backup lacks the last write".to_owned())
    }

    /// Whether an uploader of `side` rightly says that its backup reaches `last`.
    fn restores(
        &self,
        cluster: &Cluster,
        ledger: &Ledger,
        uploads: &Uploads,
        side: Side,
        last: Zxid,
    ) -> bool {
        let is_modelled = |timeline| {
            Catalog::read(&uploads.objects).is_ok_and(|all| {
                all.timeline(timeline).is_some_and(|it| uploaded::is_modelled(cluster, it))
            })
        };
        let actors = uploads.servers().filter(|actor| Side::of(*actor) == side);
        actors.filter_map(|actor| Claim::of(uploads, actor)).any(|claim| {
            last <= claim.zxid
                && (side == Side::Clone || is_modelled(claim.timeline))
                && self.restore_claim(cluster, ledger, uploads, claim).is_ok()
        })
    }
}
