//! The situations in which the operator changes nothing at all.

use super::{Step, record};
use crate::model::{Difference, Goal, LOCK_TIME, Observation, Seconds, StatefulSet};

/// Returns the first reason to wait.
pub fn find(goal: &Goal, seen: &Observation, now: Seconds) -> Option<Step> {
    if goal.paused {
        let message =
            "The operator changes nothing and runs no task. Remove spec.paused to resume.";
        return Some(Step::wait("Paused", message));
    }
    // A lock that lies far in the future was written with a wrong clock.
    let locked_until = seen.record.as_ref().and_then(|record| record.locked_until);
    if locked_until.is_some_and(|end| now < end && end <= now + 4 * LOCK_TIME) {
        let message = format!("Waiting up to {LOCK_TIME} seconds for an earlier action to end.");
        return Some(Step::wait("ActionInProgress", message));
    }
    changed_layout(goal, seen).or_else(|| match &seen.set {
        Some(set) => unusable_set(goal, set),
        None if seen.pods.is_empty() => unsafe_start(goal, seen),
        None => None,
    })
}

/// The API server keeps these fields immutable, but a cluster can be deleted and created again.
fn changed_layout(goal: &Goal, seen: &Observation) -> Option<Step> {
    // `storage.log.enabled` sorts last, and also changes the default of `layout.dataLogDir`.
    let mut recorded = record::valid(seen)?.layout.iter().rev();
    let (field, value) =
        recorded.find(|(field, old)| goal.layout.get(*field).is_some_and(|new| new != *old))?;
    let message = format!(
        "The existing data was written with {field}: {value}. Delete this resource with \
         --cascade=orphan, and create it with that value. To start without that data, choose \
         another name."
    );
    Some(Step::wait("LayoutDiffers", message))
}

fn unsafe_start(goal: &Goal, seen: &Observation) -> Option<Step> {
    if let Some(pod) = &seen.unrelated_pod {
        let message = format!(
            "The pod {pod} has the labels that select this cluster's members, so its Services \
             would send clients there. Create the cluster with another name or layout.selector."
        );
        return Some(Step::wait("SelectorInUse", message));
    }
    let lacks_logs = goal.volumes.len() > 1 && seen.claims.iter().all(|claim| claim.volume == 0);
    let claim = &seen.claims.first().filter(|_| lacks_logs && seen.record.is_none())?.identity.name;
    let message = format!(
        "The claim {claim} exists without a log claim, so the members would not find their logs. \
         Create the cluster with storage.log.enabled: false, or create the log claims too."
    );
    Some(Step::wait("LayoutDiffers", message))
}

fn unusable_set(goal: &Goal, set: &StatefulSet) -> Option<Step> {
    let name = &goal.name;
    if !set.is_managed && !goal.adopt {
        let message = format!(
            "The StatefulSet {name} exists, and the operator did not create it. Run \
             `oxkeeper-operator adopt {name}` to take it over, or give this cluster another name."
        );
        return Some(Step::wait("NotAdopted", message));
    }
    if !set.is_managed && set.shape.pods == 0 {
        let message = format!("The StatefulSet {name} has no pods. Start them before adopting it.");
        return Some(Step::wait("NotAdopted", message));
    }
    if let Difference::Layout(difference) = &set.difference {
        let message = format!(
            "{difference} Delete this resource with --cascade=orphan, and create it with the \
             layout that `oxkeeper-operator adopt {name}` prints."
        );
        return Some(Step::wait("LayoutDiffers", message));
    }
    None
}
