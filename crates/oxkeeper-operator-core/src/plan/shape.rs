//! Chooses the number of pods and the template that the StatefulSet should have now.

use super::view::{STUCK_TIME, View};
use super::{EXPIRES_SOON, NOT_RELOADED, Step, scaling};
use crate::api::{Mode, QuorumSasl, TlsMode};
use crate::model::{Bootstrap, Goal, Pod, Shape, Template};

/// Returns the shape that is the next step toward the spec.
pub fn next(view: &View<'_>) -> Shape {
    let is_healthy = view.wait_for(view.members()).is_none();
    let may_raise_tls = is_healthy && wait_for_certificate(view).is_none();
    let template = Template {
        revision: view.goal.revision.clone(),
        tls: next_mode(view, view.goal.tls, |template| template.tls, may_raise_tls),
        sasl: next_mode(view, view.goal.sasl, |template| template.sasl, is_healthy),
        reconfig: view.record.reconfig,
    };
    let pods = scaling::pod_count(view, &template);
    Shape { pods, members: view.record.members, template, bootstrap: bootstrap(view) }
}

/// Returns the mode nearest to `wanted` that is at most one step from that of every pod.
fn next_mode<M: Mode>(view: &View<'_>, wanted: M, of: fn(&Template) -> M, may_raise: bool) -> M {
    let (set, pods) = (view.seen.set.as_ref(), &view.seen.pods);
    // Before the ensemble has formed, there is no quorum to keep.
    let is_inactive = |pod: &Pod| pod.is_empty() || pod.stopped.is_some();
    if view.record.ensemble_id.is_none() && !view.goal.adopt && pods.iter().all(is_inactive) {
        return wanted;
    }
    // Pods may be created from the current template at any moment, so it counts like one of them.
    let current = set.map(|set| &set.shape.template);
    // A pod that cannot communicate with the leader is no part of the quorum, whatever its state.
    let is_left_behind = |pod: &Pod| {
        let is_far = |other: &Template| of(other).step().abs_diff(of(&pod.template).step()) > 1;
        (is_inactive(pod) && current.is_some_and(is_far))
            || view.leader.is_some_and(|leader| is_far(&leader.template))
    };
    let templates =
        pods.iter().filter(|pod| !is_left_behind(pod)).map(|pod| &pod.template).chain(current);
    let steps = templates.map(|template| of(template).step());
    let (Some(lowest), Some(highest)) = (steps.clone().min(), steps.max()) else { return wanted };

    let is_stuck = pods.iter().any(|pod| view.is_unready_for(pod, STUCK_TIME) && pod.has_data());
    let must_keep = set.is_some_and(|set| !set.is_observed)
        || (scaling::must_grow_first(view) && !is_stuck)
        || pods.iter().any(Pod::may_be_apache);
    if must_keep {
        return current.map_or(M::STEPS[highest].0, of);
    }
    let limit = if may_raise { lowest + 1 } else { highest.min(lowest + 1) };
    M::STEPS[wanted.step().max(highest.saturating_sub(1)).min(limit)].0
}

/// Waits while a pod with TLS could not start with the certificate that the spec names.
pub fn wait_for_certificate(view: &View<'_>) -> Option<Step> {
    let check = view.seen.certificate.as_ref().filter(|check| check.passed == Some(false))?;
    let is_usable = [EXPIRES_SOON, NOT_RELOADED].contains(&check.reason);
    (!is_usable).then(|| Step::wait("WaitingForCertificate", &check.message))
}

fn bootstrap(view: &View<'_>) -> Bootstrap {
    let Some(id) = view.record.guarding_id() else {
        let is_migrating = view.seen.pods.iter().any(Pod::may_be_apache);
        let restore = view.goal.restore.clone().filter(|_| !is_migrating);
        return Bootstrap { restore, replaces: None };
    };
    let mut tasks = view.seen.running_tasks().filter_map(|task| task.spec.restore.as_ref());
    let restore = match tasks.find(|task| task.ensemble_id == *id) {
        Some(task) => Some((!task.empty).then(|| task.point.clone())),
        None => view.record.search.as_ref().and_then(|search| search.restore.clone()).map(Some),
    };
    restore.map(|restore| Bootstrap { restore, replaces: Some(id.clone()) }).unwrap_or_default()
}

/// Waits if the spec has dropped a Secret that the steps toward its modes still need.
pub fn missing_secret(goal: &Goal, template: &Template) -> Option<Step> {
    let (feature, field) = if template.tls != TlsMode::Plain && !goal.has_certificate {
        ("TLS", "tls.secret or tls.issuerRef")
    } else if template.sasl != QuorumSasl::Disabled && !goal.has_jaas {
        ("SASL", "sasl.jaasSecret")
    } else {
        return None;
    };
    let message = format!(
        "{feature} is turned off in steps, which need {field}. Set it again, and remove it once \
         the cluster is up to date."
    );
    Some(Step::wait("SecretStillNeeded", message))
}

/// Says why the modes of a completed rollout do not advance to those of the spec.
pub fn pending_modes(view: &View<'_>, template: &Template) -> Option<Step> {
    if (template.tls, template.sasl) == (view.goal.tls, view.goal.sasl) {
        return None;
    }
    let message = "Waiting until the pods of the previous TLS or SASL mode have terminated.";
    let wait = wait_for_certificate(view).or_else(|| view.wait_for(view.members()));
    Some(wait.unwrap_or_else(|| Step::wait("WaitingForMember", message)))
}

/// Returns the message for an update of the StatefulSet.
pub fn describe_change(old: &Shape, new: &Shape) -> String {
    let (before, after) = (&old.template, &new.template);
    let changes = [
        (old.pods != new.pods, format!("replicas is {}", new.pods)),
        (old.members != new.members, format!("the number of voters is {}", new.members)),
        (before.revision != after.revision, "the pod template follows the new spec".to_owned()),
        (before.tls != after.tls, format!("tls.mode is {}", after.tls.name())),
        (before.sasl != after.sasl, format!("sasl.quorum is {}", after.sasl.name())),
        (before.reconfig != after.reconfig, "reconfiguration is enabled".to_owned()),
        (old.bootstrap != new.bootstrap, describe_bootstrap(&new.bootstrap)),
    ];
    let changes: Vec<_> = changes.into_iter().filter_map(|(is, text)| is.then_some(text)).collect();
    if changes.is_empty() {
        return "Updating the StatefulSet to match the spec. This restarts no pod.".to_owned();
    }
    format!("Updating the StatefulSet: {}.", changes.join(", and "))
}

fn describe_bootstrap(bootstrap: &Bootstrap) -> String {
    match (&bootstrap.restore, &bootstrap.replaces) {
        (Some(point), _) => format!("empty pods restore timeline {}", point.timeline),
        (None, Some(_)) => "empty pods start a new ensemble".to_owned(),
        (None, None) => "empty pods copy the data from the leader".to_owned(),
    }
}
