//! Replaces outdated pods: first those that do not work, then the followers, and then the leader.

use super::Step;
use super::view::{STUCK_TIME, View};
use crate::model::{Action, Pod, Seconds, Shape, Template};

/// The time that a stopped container gets to start again by itself.
const RESTART_TIME: Seconds = 10;

/// Whether a pod differs from `template`, or is older than a restart task.
pub fn is_outdated(view: &View<'_>, pod: &Pod, template: &Template) -> bool {
    let mut restarts = view.seen.running_tasks().filter(|task| task.spec.restart.is_some());
    pod.template != *template || restarts.any(|task| pod.created <= task.created)
}

/// Deletes one pod that does not work, if a new one would be different. This needs no quorum,
/// because the new template may be what restores it.
pub fn repair(view: &View<'_>, shape: &Shape) -> Option<Step> {
    let may_stop = |pod: &&Pod| !pod.is_deleting && !view.seen.has_deleted_claim(pod.ordinal);
    view.seen.pods.iter().rev().filter(may_stop).find_map(|pod| {
        let reason = reason_to_delete(view, pod, shape)?;
        let message = format!("Deleting the pod {}, which {reason}.", pod.identity.name);
        Some(Step::act(Action::DeletePod(pod.identity.clone()), "RepairingPod", message))
    })
}

fn reason_to_delete(view: &View<'_>, pod: &Pod, shape: &Shape) -> Option<&'static str> {
    let is_down = pod.stopped.is_some() && view.is_unready_for(pod, RESTART_TIME);
    let lacks_claim = view.seen.claims_of(pod.ordinal).count() < view.goal.volumes.len();
    if is_down && !pod.is_scheduled && lacks_claim {
        return Some("waits for a claim that was deleted");
    }
    let is_waiting = pod.is_empty() && view.leader.is_none();
    if pod.bootstrap != shape.bootstrap && (is_down || is_waiting) && !pod.is_serving() {
        return Some("does not serve, and has outdated restore settings");
    }
    if !is_outdated(view, pod, &shape.template) {
        return None;
    }
    if is_down && !pod.is_serving() {
        return Some("is outdated and not running");
    }
    // A running server may be unready only because others are down. It is the last one that could
    // form a quorum with them, so it stays unless the new template is seen to start.
    let allows_it = |other: &Pod| {
        let is_old = is_outdated(view, other, &shape.template);
        let works = if pod.is_serving() {
            view.serves(other) && (is_old || other.ready_since.is_some())
        } else {
            is_old || (other.stopped.is_none() && other.answer.is_ok())
        };
        works && !other.is_deleting
    };
    let mut others = view.members().filter(|other| *other != pod.ordinal);
    (view.is_unready_for(pod, STUCK_TIME)
        && others.all(|other| view.seen.pod(other).is_some_and(allows_it)))
    .then_some("is outdated and does not become ready")
}

/// Evicts the next outdated member, once all members serve.
pub fn replace(view: &View<'_>, shape: &Shape) -> Option<Step> {
    let outdated = || view.member_pods().filter(|pod| is_outdated(view, pod, &shape.template));
    let pod = outdated().max_by_key(|pod| (!pod.is_leading(), pod.ordinal))?;
    if let Some(wait) = view.wait_for(view.members()) {
        return Some(wait);
    }
    let role = if pod.is_leading() { "leader" } else { "follower" };
    let (name, members) = (&pod.identity.name, view.members().len());
    let number = members - outdated().count() + 1;
    let message = format!("Replacing the {role} {name} (pod {number} of {members}).");
    Some(Step::act(Action::EvictPod(pod.identity.clone()), "ReplacingPod", message))
}
