//! Decides which claims grow and when one may be deleted, and reports those that differ from the spec.

use super::shape::wait_for_certificate;
use super::view::{STUCK_TIME, View};
use crate::model::{Check, Claim, Identity, Ordinal, Pod, VolumeGoal};

/// Returns the claims of existing members and pods, with what the spec asks of each.
fn in_use<'a>(view: &View<'a>) -> impl Iterator<Item = (&'a Claim, &'a VolumeGoal)> {
    let is_used = |claim: &&Claim| {
        view.members().contains(&claim.ordinal) || view.seen.pod(claim.ordinal).is_some()
    };
    let claims = view.seen.claims.iter().filter(is_used);
    claims.filter_map(|claim| Some((claim, view.goal.volumes.get(claim.volume)?)))
}

/// Returns the claims that are too small, with their new sizes. Only a bound claim can grow.
///
/// A request that the driver has refused is lowered. Kubernetes allows that above the capacity.
pub fn expansions(view: &View<'_>) -> Vec<(Identity, u64)> {
    in_use(view)
        .filter(|(claim, _)| claim.capacity.is_some() && !claim.is_deleting)
        .filter(|(claim, wanted)| {
            claim.requested < wanted.size
                || (is_refused(claim, wanted) && claim.requested > wanted.size)
        })
        .map(|(claim, wanted)| (claim.identity.clone(), wanted.size))
        .collect()
}

/// Whether a claim is too small because its driver has refused to expand it.
fn is_refused(claim: &Claim, wanted: &VolumeGoal) -> bool {
    claim.is_resize_refused && claim.capacity < Some(wanted.size)
}

/// Says why a task must not delete the claims of a member yet.
pub fn reason_to_keep(view: &View<'_>, ordinal: Ordinal) -> Option<String> {
    let (pod, name) = (view.seen.pod(ordinal), view.goal.pod_name(ordinal));
    let others = view.members().filter(|other| *other != ordinal);
    // A quorum has every committed write, so two members that are down need not wait for each other.
    let is_down = pod.is_some_and(|pod| !pod.is_serving() && view.is_unready_for(pod, STUCK_TIME));
    let stable = others.clone().filter(|other| view.wait_for(*other..=*other).is_none()).count();
    if let Some(wait) = view.wait_for(others).filter(|_| !is_down || stable < view.quorum()) {
        return Some(format!("The other members must serve. {}", wait.progress.message));
    }
    if pod.and_then(Pod::answer).is_some_and(|answer| answer.has_last_copy) {
        return Some(format!(
            "{name} has set aside data that may be the last copy of committed writes. Examine it \
             with `oxkeeper log set-aside` in the pod, and remove it there first."
        ));
    }
    let is_damaged = |pod: &&Pod| pod.answer().is_some_and(|it| it.damage.is_some());
    let is_sound = pod.is_some_and(|pod| view.serves(pod) && !is_damaged(&pod));
    if let Some(other) = view.member_pods().find(is_damaged).filter(|_| is_sound) {
        let other = &other.identity.name;
        return Some(format!("{other} reports a problem with its data. Repair that first."));
    }
    wait_for_certificate(view).map(|wait| wait.progress.message)
}

/// Returns the condition `VolumesReady`.
pub fn check(view: &View<'_>) -> Check {
    // An expansion in progress must not hide a refused one, which allows the spec to be corrected.
    let problems = in_use(view).filter_map(|(claim, wanted)| problem(claim, wanted));
    if let Some(problem) = problems.min_by_key(|problem| problem.reason == "Expanding") {
        return problem;
    }
    let is_full =
        |pod: &&Pod| pod.stopped.as_ref().is_some_and(|it| it.contains("No space left on device"));
    if let Some(name) = view.seen.pods.iter().find(is_full).map(|pod| &pod.identity.name) {
        let message = format!(
            "{name} has stopped because a volume is full. Raise storage.log.size or \
             storage.data.size. The condition AllMembersReady has the server's message."
        );
        return Check::fail("VolumeFull", message);
    }
    let is_guarded = |pod: &&Pod| pod.answer().is_some_and(|answer| answer.is_disk_full);
    if let Some(name) = view.seen.pods.iter().find(is_guarded).map(|pod| &pod.identity.name) {
        let message = format!(
            "A volume of {name} is full, so writes may be refused. Raise storage.log.size or \
             storage.data.size. `oxkeeper status` in the pod shows the details."
        );
        return Check::fail("VolumeFull", message);
    }
    let lacks_claim = |member: &u32| view.seen.claims_of(*member).count() < view.goal.volumes.len();
    match view.members().find(lacks_claim).map(|member| view.goal.pod_name(member)) {
        Some(pod) => Check::fail(
            "ClaimMissing",
            format!("A claim of {pod} does not exist. Kubernetes creates it with the pod."),
        ),
        None => Check::pass("VolumesReady", "All claims are bound, and match the spec."),
    }
}

fn problem(claim: &Claim, wanted: &VolumeGoal) -> Option<Check> {
    let name = &claim.identity.name;
    let other_class = wanted.class.as_ref().filter(|_| wanted.class != claim.class);
    let (reason, text) = if claim.is_deleting {
        ("ClaimDeleted", "is being deleted. Its data is gone once its pod stops.".to_owned())
    } else if claim.capacity.is_none() {
        let class = other_class.map_or("", |_| "It has an earlier storage class. ");
        let advice = format!(
            "{class}If this lasts, run `kubectl describe pvc {name}`. Keep a claim that names a \
             volume or a snapshot, because its data may still arrive. For any other, a new class or \
             size applies only once the claim is created again."
        );
        ("ClaimNotBound", format!("has no volume. {advice}"))
    } else if let Some(class) = other_class {
        let advice = "Run a replaceVolume task for each member.";
        ("StorageClassDiffers", format!("does not have the storage class {class}. {advice}"))
    } else if is_refused(claim, wanted) {
        let state = claim.resize_message.as_deref().unwrap_or("see its events");
        let advice = "If the size is wrong, lower it again.";
        ("ExpansionRefused", format!("was not expanded by its storage driver ({state}). {advice}"))
    } else if claim.capacity < Some(wanted.size) {
        let state = claim.resize_message.as_ref().map(|text| format!(" ({text})"));
        let advice = "If its driver expands only unmounted volumes, run a restart task.";
        ("Expanding", format!("is being expanded{}. {advice}", state.unwrap_or_default()))
    } else {
        return None;
    };
    Some(Check::fail(reason, format!("The claim {name} {text}")))
}
