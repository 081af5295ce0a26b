//! A restore of a time gives a state that production had while a clock showed that time.
//!
//! The checker keeps its own record of the clocks and the history, and uses no time of the backup.

use oxkeeper_backup::jumps::TOLERANCE_MS;
use oxkeeper_backup::select::Refusal;
use oxkeeper_backup::{Catalog, Manifest, Point, Until};
use oxkeeper_proto::Zxid;

use super::Side;
use crate::check::excuses::Excuse;
use crate::check::ledger::Ledger;
use crate::check::uploaded;
use crate::check::uploaded::BackupChecks;
use crate::cluster::Cluster;
use crate::run::Summary;
use crate::uploads::{Actor, Uploads};
use crate::violation::{Rule, Violation};

/// The number of past times that each check of a timeline selects.
const PROBES: usize = 4;
/// An uploader must run for this many moments before and after a jump to notice it.
const WATCHED_MOMENTS: usize = 15;

/// The clocks and the history at one true time.
#[derive(Debug)]
pub(super) struct Moment {
    /// The true time in µs.
    pub at: u64,
    /// The wall clock of every server, followed by one that never jumps.
    walls_ms: Vec<i64>,
    /// Every member that serves has applied this zxid.
    applied: Zxid,
    /// No later zxid has been proposed.
    pub proposed: Zxid,
    /// Whether a member uploads undisturbed.
    is_watched: bool,
}

/// Whether a clock showed `time_ms` at moment number `nth`.
fn shows(moments: &[Moment], nth: usize, time_ms: i64, slack_ms: i64) -> bool {
    moments[nth].walls_ms.iter().any(|wall_ms| (wall_ms - time_ms).abs() <= slack_ms)
}

/// Whether the clocks have jumped over `time_ms` at moment number `nth`, and no uploader watched.
/// That looks exactly like a pause without writes. So does a new leader whose clock is ahead.
fn skips_unwatched(moments: &[Moment], nth: usize, time_ms: i64) -> bool {
    let around = |count| &moments[nth.saturating_sub(count)..moments.len().min(nth + count + 1)];
    let walls_ms = || around(1).iter().flat_map(|moment| &moment.walls_ms);
    walls_ms().any(|it| *it < time_ms)
        && walls_ms().any(|it| time_ms < *it)
        && !around(WATCHED_MOMENTS).iter().all(|moment| moment.is_watched)
}

impl BackupChecks {
    /// Records the clocks and the history, and whether production uploads undisturbed.
    pub(crate) fn record_moment(&mut self, cluster: &Cluster, ledger: &Ledger, uploads: &Uploads) {
        let all = 0..cluster.servers.len();
        let usual = all.clone().map(|server| cluster.wall_without_jumps_ms(server));
        let skew_ms = usual.clone().max().unwrap_or(0) - usual.clone().min().unwrap_or(0);
        let walls_ms =
            all.clone().map(|it| cluster.clocks(it).wall_ms).chain(usual.take(1)).collect();
        let error_ms =
            |server| cluster.clocks(server).wall_ms - cluster.wall_without_jumps_ms(server);
        self.clock_errors_ms.extend(all.clone().map(error_ms));
        let own = all.filter(|server| !cluster.servers[*server].foreign);
        let applied = own.filter_map(|server| served_zxid(cluster, uploads, server)).min();
        let last = self.moments.last();
        let applied = applied.or(last.map(|it| it.applied)).unwrap_or_default();
        let proposed = ledger.clients.history.last_logged();
        self.follow_production(cluster, uploads);
        let is_watched = self.steady.is_some();
        self.moments.push(Moment { at: cluster.now, walls_ms, applied, proposed, is_watched });
        self.skew_ms = self.skew_ms.max(skew_ms);
    }

    /// The precision that the rules demand of times, in ms.
    pub(super) fn time_slack_ms(&self, cluster: &Cluster, uploads: &Uploads) -> i64 {
        let tolerance_ms = if cluster.faults.clock_jumped { TOLERANCE_MS } else { 0 };
        self.skew_ms + (uploads.interval_us().max(uploads.tick_us()) / 1000) as i64 + tolerance_ms
    }

    /// Whether a clock has jumped, or a change of the leader or the uploader can look like a jump.
    pub(super) fn has_wrong_clock(&self, cluster: &Cluster) -> bool {
        cluster.faults.clock_jumped || self.skew_ms >= TOLERANCE_MS
    }

    /// Whether `refusal` is right for a time that a status calls restorable.
    pub(super) fn may_refuse_time(&self, cluster: &Cluster, refusal: &Refusal) -> bool {
        self.has_wrong_clock(cluster)
            && !matches!(refusal, Refusal::Failed(error) if !self.explains(error))
    }

    /// Selects some times that the clocks have shown, and checks those that are not refused.
    pub(super) fn check_past_times(
        &self,
        cluster: &Cluster,
        ledger: &Ledger,
        summary: &mut Summary,
        uploads: &Uploads,
        catalog: &Catalog,
        manifest: &Manifest,
    ) -> Result<(), Violation> {
        let moments = &self.moments;
        for (nth, moment) in moments.iter().enumerate().rev().step_by(moments.len() / PROBES + 1) {
            let time_ms = moment.walls_ms[nth % moment.walls_ms.len()];
            let until = Until::Time(time_ms);
            if let Ok(point) = catalog.select(&uploads.objects, Some(manifest.timeline), until) {
                self.check_point_in_time(cluster, ledger, uploads, time_ms, point)?;
                summary.count_event("past time selected");
            }
        }
        Ok(())
    }

    /// Checks that production had the state `point` at `time_ms`. After a jump, another state is
    /// allowed if the commands warn of it.
    pub(super) fn check_point_in_time(
        &self,
        cluster: &Cluster,
        ledger: &Ledger,
        uploads: &Uploads,
        time_ms: i64,
        Point { manifest, zxid, range }: Point<'_>,
    ) -> Result<(), Violation> {
        if !uploaded::is_modelled(cluster, manifest)
            || uploaded::is_forgotten(ledger, uploads, zxid)
            || self.timelines[&manifest.id].writers.contains(&Side::Clone)
        {
            return Ok(());
        }
        let (history, moments) = (&ledger.clients.history, &self.moments);
        let slack_ms = self.time_slack_ms(cluster, uploads);
        // An uploader whose clock is set back restates the end of its range on the new clock.
        let errors_ms = self.clock_errors_ms.iter().filter(|_| time_ms == range.complete_ms);
        let times_ms: Vec<_> =
            errors_ms.map(|error_ms| time_ms - error_ms).chain([time_ms]).collect();
        let had_state = |nth: usize| {
            let proposed = moments.get(nth + 1).map_or(zxid, |next| next.proposed);
            history.between(zxid.0, moments[nth].applied.0).is_empty()
                && history.between(proposed.0, zxid.0).is_empty()
        };
        let all = || (0..moments.len()).rev();
        let shown =
            || all().filter(|nth| times_ms.iter().any(|it| shows(moments, *nth, *it, slack_ms)));
        if shown().any(had_state) {
            return Ok(());
        }
        let is_skipped =
            |nth: &usize| times_ms.iter().any(|it| skips_unwatched(moments, *nth, *it));
        let is_doubted = cluster.faults.clock_jumped && range.clock.doubt(time_ms, zxid).is_some();
        let excuse = match all().filter(is_skipped).any(had_state) {
            true => Some(Excuse::UnwatchedJump),
            false => is_doubted.then_some(Excuse::ClockJump),
        };
        if ledger.excuses.accept(excuse) {
            return Ok(());
        }
        let last_shown = shown().next().map(|nth| moments[nth].applied.to_string());
        Err(Rule::PointInTime.broken(format!(
            "the time {time_ms} selects {zxid} of timeline {}, but clocks showed it at {}. The \
             range has {} to {}, and the times {} to {}: {:?}",
            manifest.timeline,
            last_shown.as_deref().unwrap_or("no zxid"),
            range.first().exact_from,
            range.end.through,
            range.from_ms(),
            range.to_ms(),
            range.clock
        )))
    }
}

/// Returns the zxid that the uploader of `server` takes for the newest, if that server serves.
fn served_zxid(cluster: &Cluster, uploads: &Uploads, server: usize) -> Option<Zxid> {
    let seen = uploads.agent(Actor::Member(server))?.window.borrow().position;
    // A process can be paused just after it began to serve, before its uploader has seen that.
    Some(seen.or_else(|| cluster.upload_position(server))?.committed)
}
