//! Replaces outdated pods: first those that do not work, then the followers, and then the leader.

use super::Step;
use super::shape::wait_for_certificate;
use super::view::{STUCK_TIME, View};
use crate::model::{Action, EDITED, Pod, Seconds, Shape, Template};

/// The time that a stopped container gets to start again by itself.
const RESTART_TIME: Seconds = 10;
/// The same time if the new template has been tried, and no pod has started with it.
const HEALING_TIME: Seconds = 300;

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
    // Its anti-affinity may be what keeps the other pods from starting.
    if is_waiting && view.record.ensemble_id.is_none() && view.is_unready_for(pod, STUCK_TIME) {
        return Some("is outdated and has never served");
    }
    if is_down && !pod.is_serving() {
        let updated = || view.member_pods().filter(|it| !is_outdated(view, it, &shape.template));
        let is_doubtful = updated().next().is_some() && updated().all(|it| it.stopped.is_some());
        let may_heal = pod.is_scheduled && !view.is_unready_for(pod, HEALING_TIME);
        return (!is_doubtful || !may_heal).then_some("is outdated and not running");
    }
    (view.is_unready_for(pod, STUCK_TIME) && can_be_spared(view, pod, &shape.template))
        .then_some("is outdated and does not become ready")
}

/// Whether a server that runs, but is not ready, may be stopped.
///
/// It may be unready only because others are down, and they need it to form a quorum again. It
/// therefore stays unless the pods with the new template do at least as well as it does.
fn can_be_spared(view: &View<'_>, pod: &Pod, template: &Template) -> bool {
    let others = || view.member_pods().filter(|other| other.ordinal != pod.ordinal);
    let does_as_well = |other: &Pod| match pod.is_serving() {
        true => other.ready_since.is_some(),
        false => other.stopped.is_none() && other.answer.is_ok(),
    };
    let is_settled = view.member_pods().count() == view.members().len()
        && others()
            .all(|it| !it.is_deleting && (is_outdated(view, it, template) || does_as_well(it)));

    // A server that fails its probe, or that does not answer, can still be part of a quorum.
    let shows_quorum = |other: &Pod| other.is_serving() || other.ready_since.is_some();
    let may_be_needed = pod.is_serving() || (pod.answer.is_err() && others().any(shows_quorum));
    let serving = others().filter(|other| view.serves(other)).count();
    is_settled && (!may_be_needed || serving >= view.quorum().min(others().count()))
}

/// Evicts the next outdated member, once all members serve.
pub fn replace(view: &View<'_>, shape: &Shape) -> Option<Step> {
    let outdated = || view.member_pods().filter(|pod| is_outdated(view, pod, &shape.template));
    let pod = outdated().max_by_key(|pod| (!pod.is_leading(), pod.ordinal))?;
    if let Some(wait) = wait_for_certificate(view).or_else(|| view.wait_for(view.members())) {
        return Some(wait);
    }
    let role = if pod.is_leading() { "leader" } else { "follower" };
    let (name, members) = (&pod.identity.name, view.members().len());
    let number = members - outdated().count() + 1;
    let cause = if pod.template.revision == EDITED { ", which was changed by hand" } else { "" };
    let message = format!("Replacing the {role} {name} (pod {number} of {members}){cause}.");
    Some(Step::act(Action::EvictPod(pod.identity.clone()), "ReplacingPod", message))
}
