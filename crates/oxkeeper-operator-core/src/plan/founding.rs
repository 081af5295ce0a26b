//! Decides whether a cluster without a recorded ensemble may found one.
//!
//! A rebuilt namespace has no members file either. Until an earlier ensemble is ruled out, the file
//! therefore has a placeholder for its id. Pods with data ignore it, and empty pods wait.

use super::record;
use crate::model::{
    Claim, Goal, Observation, PLACEHOLDER_PREFIX, Pod, Record, Search, Seconds, Timeline,
};

/// Begins, continues or ends the search in `record`, which already has the id of any leader.
pub fn update(
    record: &mut Record,
    goal: &Goal,
    seen: &Observation,
    has_leader: bool,
    now: Seconds,
) {
    let is_inherited =
        record.cluster_uid.replace(goal.uid.clone()).is_some_and(|it| it != goal.uid);
    if is_inherited {
        record.search = None;
        record.rebuilt_at =
            (record.ensemble_id.is_some() || record.rebuilt_at.is_some()).then_some(now);
    }
    let has_no_pods = seen.set.is_none() && seen.pods.is_empty();
    let is_adoption = seen.set.as_ref().is_some_and(|set| !set.is_managed)
        || seen.pods.iter().any(Pod::may_be_apache);
    let is_new = is_inherited || has_no_pods || record::valid(seen).is_none();
    if is_new && record.ensemble_id.is_none() && !has_leader && !is_adoption {
        let placeholder = format!("{PLACEHOLDER_PREFIX}{:.8}-{now:x}", goal.uid);
        let search = record.search.get_or_insert(Search { placeholder, ..Search::default() });
        search.claims = seen.claims.iter().map(|claim| claim.identity.uid.clone()).collect();
        search.restore = None;
    }

    // An ensemble that a search has not released comes from earlier data, or from a restore.
    let has_returned = is_new || (record.search.is_some() && record.ensemble_id.is_some());
    if has_returned && has_leader && !is_adoption {
        record.rebuilt_at.get_or_insert(now);
    }

    let Some(mut search) = record.search.take() else { return };
    search.restore.take_if(|point| Some(&*point) != goal.restore.as_ref());
    // Once a restore has begun, the data on the volumes may be its own.
    if search.restore.is_none() && seen.running_tasks().all(|task| task.spec.restore.is_none()) {
        if shows_earlier_ensemble(goal, seen) {
            record.rebuilt_at.get_or_insert(now);
        }
        let has_looked = unexamined(&search, seen).next().is_none()
            && (!goal.has_backup || matches!(seen.timelines, Some(Ok(_))));
        if has_looked && record.rebuilt_at.is_none() {
            // A restore keeps the placeholder. Without it, the waiting pods would start empty.
            let Some(point) = &goal.restore else { return };
            search.restore = Some(point.clone());
        }
    }
    record.search = record.ensemble_id.is_none().then_some(search);
}

/// Returns the claims from before the search whose servers have not said what is on them.
pub fn unexamined<'a>(search: &Search, seen: &'a Observation) -> impl Iterator<Item = &'a Claim> {
    let earlier = seen.claims.iter().filter(|claim| search.claims.contains(&claim.identity.uid));
    earlier.filter(|claim| seen.pod(claim.ordinal).is_none_or(|pod| pod.answer.is_err()))
}

fn shows_earlier_ensemble(goal: &Goal, seen: &Observation) -> bool {
    seen.pods.iter().any(Pod::has_data)
        || seen.reported_id.as_ref().is_some_and(|id| !id.starts_with(PLACEHOLDER_PREFIX))
        || seen.known_timelines().last().is_some_and(|last| !is_chosen(goal, last))
}

/// Whether `backup.restore` decides about a backup whose newest timeline is `last`. The field may
/// be left over from an earlier restore, but the ensemble from that has written a later timeline.
fn is_chosen(goal: &Goal, last: &Timeline) -> bool {
    let point = goal.restore.as_ref().filter(|_| !goal.restores_other_backup);
    point.is_some_and(|point| last.number <= point.timeline)
}
