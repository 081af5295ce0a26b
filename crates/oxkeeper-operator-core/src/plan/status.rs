//! Computes the status of a cluster.

use super::view::View;
use super::{EXPIRES_SOON, availability, rollout, volumes};
use crate::api::{ClusterStatus, Condition, MemberStatus};
use crate::model::{
    Check, Failures, Goal, Observation, Ordinal, Plan, Pod, Seconds, Template, timestamp,
};
use crate::readiness::{self, Prospect, RETRY_TIME};

/// The time after which a pod that is missing or not ready makes an updating cluster degraded.
const STALL_TIME: Seconds = 90;
/// The further time before a cluster is stalled if a pod or a task may only be slow. A new node, an
/// image or a large restore can take minutes.
const SLOW_START_TIME: Seconds = 300;

/// The reasons to wait that only a person can remove.
const NEEDS_A_PERSON: [&str; 7] = [
    "SelectorInUse",
    "NotAdopted",
    "LayoutDiffers",
    "MembersDiffer",
    "MembersUnknown",
    "SecretStillNeeded",
    "WaitingForCertificate",
];

/// The reasons of `Available` for which the user must decide how to continue.
const NEEDS_A_TASK: [&str; 5] =
    ["AllDataLost", "MajorityLost", "OnlyNonVoterHasData", "EnsembleChanged", "ClaimsNotExamined"];

/// Returns the status for an observation and its plan.
pub fn status(
    goal: &Goal,
    seen: &Observation,
    plan: &Plan,
    failures: &Failures,
    previous: &ClusterStatus,
    now: Seconds,
) -> ClusterStatus {
    let view = View::new(goal, seen, now);
    // Empty pods know nothing of the timeline that would restore them.
    let reported = seen.restorable.clone().filter(|_| view.leader.is_some());
    let backup = reported.or_else(|| previous.backup.clone()).filter(|_| goal.has_backup);
    let available = availability::check(&view, backup.as_ref());
    let missing = missing_pod(seen);
    let pod_missing_since =
        missing.map(|_| previous.pod_missing_since.clone().unwrap_or_else(|| timestamp(now)));
    let refused = missing.filter(|_| pod_missing_since <= Some(timestamp(now - STALL_TIME)));
    let mut progress = failures.change.clone().unwrap_or_else(|| progress(&view, plan, previous));
    if let (Some(ordinal), "WaitingForMember" | "WaitingForStatefulSet") =
        (refused, progress.reason)
    {
        progress = pod_not_created(goal, ordinal);
    }
    let checks = [
        ("Available", Some(available.clone())),
        ("AllMembersReady", Some(all_members_ready(&view))),
        ("UpToDate", Some(progress.clone())),
        ("VolumesReady", failures.expansion.clone().or_else(|| Some(volumes::check(&view)))),
        ("CertificateValid", seen.certificate.clone()),
        ("BackupReady", seen.backup.clone()),
        ("ServicesReady", seen.services.clone()),
        ("NoProblems", seen.problems.clone()),
    ];
    let ready = ready(&view, &checks);
    let mut conditions: Vec<_> = (checks.into_iter())
        .filter_map(|(kind, check)| {
            Some(check?.condition(kind, goal.generation, &previous.conditions, now))
        })
        .collect();

    let is_stalled = failures.change.is_some()
        || refused.is_some()
        || NEEDS_A_PERSON.contains(&progress.reason)
        || seen.pods.iter().any(|pod| has_failed(&view, pod));
    let is_settling = conditions.iter().all(|it| it.status == "True" || is_transient(it, now));
    let health = match available.passed {
        Some(false) if available.reason == availability::STARTING && !is_stalled => "Starting",
        Some(false) => "Unavailable",
        None => "Unknown",
        Some(true) if goal.paused => "Paused",
        Some(true) if conditions.iter().all(|it| it.status == "True") => "Healthy",
        Some(true) if is_stalled || (progress.passed == Some(true) && !is_settling) => "Degraded",
        Some(true) if previous.health == "Starting" => "Starting",
        Some(true) => "Updating",
    };
    let prospect = prospect(&view, health, &available, &progress);
    let is_blocked = NEEDS_A_PERSON.contains(&progress.reason) || failures.change.is_some();
    let ready = if is_blocked { progress } else { ready };
    conditions.extend(readiness::conditions(
        ready,
        prospect,
        goal.generation,
        &previous.conditions,
        now,
    ));
    let takes_clients =
        |pod: &&Pod| view.serves(pod) && !pod.is_deleting && pod.unready_cause.is_none();
    let serving = view.member_pods().filter(takes_clients).count();
    let others = seen.pods.iter().map(|pod| pod.ordinal).filter(|it| !view.members().contains(it));
    ClusterStatus {
        observed_generation: goal.generation,
        health: health.to_owned(),
        ready: format!("{serving}/{}", view.members().len()),
        leader: view.leader.map(|pod| pod.identity.name.clone()),
        connect_string: goal.connect_string.clone(),
        ensemble_id: availability::ensemble_id(&view, &available),
        members: view.members().chain(others).map(|ordinal| member(&view, ordinal)).collect(),
        backup,
        pod_missing_since,
        conditions,
    }
}

/// Returns the condition `Ready`, which repeats the most important check that has not passed.
/// A mere warning does not hold up the applications that wait for the cluster.
fn ready(view: &View<'_>, checks: &[(&str, Option<Check>)]) -> Check {
    let matches_spec = view.members().end == view.goal.replicas
        && view.members().all(|ordinal| member(view, ordinal).up_to_date);
    let is_harmless = |kind: &str, check: &Check| {
        check.passed == Some(true)
            || kind == "NoProblems"
            || check.reason == EXPIRES_SOON
            || (kind == "UpToDate" && view.goal.paused && matches_spec)
    };
    let checks = checks.iter().filter_map(|(kind, check)| Some((*kind, check.as_ref()?)));
    let failed = checks.filter(|(kind, check)| !is_harmless(kind, check));
    match failed.min_by_key(|(kind, _)| !["Available", "UpToDate"].contains(kind)) {
        Some((_, check)) => check.clone(),
        None => Check::pass("Ready", "All members serve, and match the spec."),
    }
}

fn prospect(view: &View<'_>, health: &str, available: &Check, progress: &Check) -> Prospect {
    let may_be_slow = |pod: &Pod| {
        let state = pod.stopped.as_deref().unwrap_or_default();
        pod.unready_since.is_some()
            && !["BackOff", "Err", "Invalid", "exit code"].iter().any(|word| state.contains(word))
    };
    // cert-manager may be about to issue the certificate.
    let needs_person =
        NEEDS_A_PERSON.contains(&progress.reason) && progress.reason != "WaitingForCertificate";
    if needs_person || (NEEDS_A_TASK.contains(&available.reason) && view.seen.tasks.is_empty()) {
        Prospect::Stalled
    } else if view.goal.paused {
        Prospect::Paused
    } else if matches!(health, "Starting" | "Updating") {
        Prospect::Progressing
    } else if view.seen.running_tasks().next().is_some() || view.seen.pods.iter().any(may_be_slow) {
        Prospect::Retrying(SLOW_START_TIME)
    } else {
        Prospect::Retrying(RETRY_TIME)
    }
}

/// Returns the first pod that the StatefulSet should have, and lacks.
fn missing_pod(seen: &Observation) -> Option<Ordinal> {
    (0..seen.set.as_ref()?.shape.pods).find(|ordinal| seen.pod(*ordinal).is_none())
}

fn pod_not_created(goal: &Goal, ordinal: Ordinal) -> Check {
    let (pod, set) = (goal.pod_name(ordinal), &goal.name);
    let message = format!(
        "Kubernetes has not created the pod {pod}. A quota or an admission policy may refuse it or \
         its claims. `kubectl describe statefulset {set}` shows why."
    );
    Check::fail("PodNotCreated", message)
}

/// Whether a false condition only says that a recent change has not taken effect yet.
fn is_transient(condition: &Condition, now: Seconds) -> bool {
    ["WaitingForBackup", "Expanding"].contains(&condition.reason.as_str())
        && timestamp(now - STALL_TIME) < condition.last_transition_time
}

/// Whether a pod has been unready for long, or its node has stopped reporting.
fn has_failed(view: &View<'_>, pod: &Pod) -> bool {
    let has_lost_node = pod.ready_since.or(pod.unready_since).is_none() && pod.answer.is_err();
    has_lost_node || view.is_unready_for(pod, STALL_TIME)
}

/// Returns the condition `UpToDate`. A change is complete only when its last pod serves.
fn progress(view: &View<'_>, plan: &Plan, previous: &ClusterStatus) -> Check {
    let was_complete =
        previous.conditions.iter().any(|it| it.kind == "UpToDate" && it.status == "True");
    let has_just_ended = plan.progress.passed == Some(true) && !was_complete;
    match view.members().find_map(|member| view.problem(member)).filter(|_| has_just_ended) {
        Some(problem) => Check::fail("WaitingForMember", problem),
        None => plan.progress.clone(),
    }
}

fn all_members_ready(view: &View<'_>) -> Check {
    let problems: Vec<_> = view.members().filter_map(|member| view.problem(member)).collect();
    let damage =
        |pod: &Pod| Some(format!("{}: {}", pod.identity.name, pod.answer()?.damage.as_ref()?));
    let damages: Vec<_> = view.member_pods().filter_map(damage).collect();
    if let Some(gap) = view.gap_in_voters() {
        gap
    } else if !problems.is_empty() {
        Check::fail("MemberNotReady", [problems, damages].concat().join(" "))
    } else if !damages.is_empty() {
        Check::fail("DataNeedsAttention", damages.join(" "))
    } else {
        Check::pass("AllMembersReady", "All members serve clients.")
    }
}

fn member(view: &View<'_>, ordinal: Ordinal) -> MemberStatus {
    let Goal { revision, tls, sasl, .. } = view.goal.clone();
    let wanted = Template { revision, tls, sasl, reconfig: view.record.reconfig };
    let pod = view.seen.pod(ordinal);
    let role = match pod {
        Some(pod) if pod.is_leading() => "leader",
        Some(pod) if pod.is_serving() && view.members().contains(&ordinal) => "follower",
        Some(pod) if pod.is_serving() => "non-voter",
        Some(pod) if pod.is_empty() => "empty",
        Some(pod) if pod.has_data() => "not-serving",
        Some(pod) if pod.stopped.is_none() && !pod.is_deleting => "unreachable",
        _ => "down",
    };
    MemberStatus {
        name: view.goal.pod_name(ordinal),
        role: role.to_owned(),
        zxid: pod.and_then(|pod| pod.answer()?.zxid).map(|zxid| format!("{zxid:#x}")),
        claim_uid: view.seen.data_claim(ordinal).map(|claim| claim.identity.uid.clone()),
        up_to_date: pod.is_some_and(|pod| !rollout::is_outdated(view, pod, &wanted)),
    }
}
