//! Changes the number of voters, one at a time. Every voter has a pod at every moment.

use super::view::View;
use super::{Step, founding, rollout};
use crate::model::{Action, Pod, Shape, Template};

/// The smallest ensemble that keeps its quorum while one member is away.
pub const FAULT_TOLERANT: u32 = 3;

/// Whether the ensemble can grow now, and a rollout before that would interrupt its service.
pub fn must_grow_first(view: &View<'_>) -> bool {
    let current = view.seen.set.as_ref().map(|set| &set.shape.template);
    let mut templates = view.member_pods().map(|pod| &pod.template).chain(current);
    let modes = |template: &Template| (template.reconfig, template.tls, template.sasl);
    let is_uniform = (templates.next())
        .is_some_and(|first| first.reconfig && templates.all(|other| modes(other) == modes(first)));
    let is_too_small = view.record.members < FAULT_TOLERANT && FAULT_TOLERANT <= view.goal.replicas;
    is_too_small && is_uniform && view.record.ensemble_id.is_some()
}

fn is_growing(view: &View<'_>, template: &Template) -> bool {
    // A new pod that does not become ready would use up the disruption budget.
    if view.seen.running_tasks().any(|task| task.spec.replace_volume.is_some()) {
        return false;
    }
    let is_rolled_out = (template.tls, template.sasl) == (view.goal.tls, view.goal.sasl)
        && !view.member_pods().any(|pod| rollout::is_outdated(view, pod, template));
    let may_grow = template.reconfig && view.record.ensemble_id.is_some();
    must_grow_first(view) || (view.record.members < view.goal.replicas && may_grow && is_rolled_out)
}

/// Returns the number of pods: one for each voter, and one for the member that is being added.
pub fn pod_count(view: &View<'_>, template: &Template) -> u32 {
    if view.knows_members() {
        return view.record.members + u32::from(is_growing(view, template));
    }
    // Without a leader's word, any pod may be a voter.
    let current = match &view.seen.set {
        Some(set) => Some(set.shape.pods),
        None => view.seen.pods.last().map(|pod| pod.ordinal + 1),
    };
    // Only its own pod can examine a claim, so raising `replicas` during a search starts that pod.
    let unexamined = view.record.search.iter().flat_map(|it| founding::unexamined(it, view.seen));
    let wanted = unexamined.map(|claim| claim.ordinal).filter(|it| *it < view.goal.replicas).max();
    let pods = current.max(wanted.filter(|_| template.reconfig).map(|last| last + 1));
    pods.unwrap_or(0).max(view.record.members).max(view.members().end)
}

/// Gives the next pod a vote, once it has synchronized without one.
pub fn grow(view: &View<'_>, shape: &Shape) -> Option<Step> {
    if !is_growing(view, &shape.template) {
        return None;
    }
    let (joining, members) = (view.record.members, view.record.members + 1);
    if let Some(wait) = wait_for_all(view).or_else(|| view.wait_for(joining..members)) {
        return Some(wait);
    }
    let name = view.goal.pod_name(joining);
    let is_outdated = |pod: &&Pod| pod.template != shape.template;
    if let Some(pod) = view.seen.pod(joining).filter(is_outdated) {
        let message = format!("Replacing the outdated pod {name} before it gets a vote.");
        return Some(Step::act(Action::EvictPod(pod.identity.clone()), "ReplacingPod", message));
    }
    let message = format!("Adding {name} as voter {members} of {}.", view.goal.replicas);
    Some(Step::act(Action::Scale { pod: view.leader?.ordinal, members }, "AddingMember", message))
}

/// Removes the last voter if there are too many, or says why their number cannot change yet.
pub fn shrink_or_wait(view: &View<'_>) -> Option<Step> {
    if view.goal.replicas == view.record.members && view.goal.replicas == view.members().end {
        let name =
            &view.seen.pods.iter().find(|pod| pod.ordinal >= view.record.members)?.identity.name;
        let message = format!("Waiting until {name}, which has no vote, has terminated.");
        return Some(Step::wait("WaitingForMember", message));
    }
    if view.record.ensemble_id.is_none() {
        let (name, members) = (&view.goal.name, view.record.members);
        let message = format!(
            "replicas can change once the ensemble has formed with its {members} first members. \
             See the condition Available. To begin with another number, delete the cluster {name} \
             and the ConfigMap {name}-members, keep the claims, and create the cluster again."
        );
        return Some(Step::wait("WaitingForEnsemble", message));
    }
    if let Some(wait) = wait_for_all(view) {
        return Some(wait);
    }
    let Some(last) = view.members().next_back().filter(|last| view.goal.replicas <= *last) else {
        return Some(Step::wait(
            "TaskInProgress",
            "Members are added once no volume is being replaced.",
        ));
    };
    let (leader, name) = (view.leader?.ordinal, view.goal.pod_name(last));
    if leader == last {
        // Pod 0 is never removed, so the leader moves only once.
        let to = view.goal.pod_name(0);
        let message = format!("Moving the leadership to {to}, because {name} will be removed.");
        return Some(Step::act(Action::TransferLeader { to: 0 }, "TransferringLeader", message));
    }
    let message = format!("Removing {name} from the voters. Its claims are kept.");
    Some(Step::act(Action::Scale { pod: leader, members: last }, "RemovingMember", message))
}

/// Waits until all voters serve, and the leader confirms who they are.
fn wait_for_all(view: &View<'_>) -> Option<Step> {
    view.wait_for(view.members()).or_else(|| {
        let message = "The leader does not report its voters. Upgrade the image before scaling.";
        (!view.knows_members()).then(|| Step::wait("MembersUnknown", message))
    })
}
