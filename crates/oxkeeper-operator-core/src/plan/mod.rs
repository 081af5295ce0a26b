//! Decides the next step for one ensemble, and computes its status.
//!
//! The operator remembers no progress. Each step follows from the spec and from one observation,
//! so it can be interrupted anywhere. `docs/internals/operator.md` gives the reasons for the rules.

mod availability;
mod founding;
mod histories;
mod obstacles;
mod rebalance;
mod record;
mod rollout;
mod scaling;
mod shape;
#[cfg(test)]
mod simulation;
mod status;
mod tasks;
mod view;
mod volumes;

pub use self::status::status;
use self::view::View;
use crate::model::{Action, Check, Difference, Goal, LOCK_TIME, Observation, Plan, Seconds, Shape};

/// The reason for a certificate that still works, but should have been renewed.
pub const EXPIRES_SOON: &str = "ExpiresSoon";
/// The reason for a valid certificate that a running server has not loaded.
pub const NOT_RELOADED: &str = "NotReloaded";

/// An action, or a reason to wait.
#[derive(Clone, Debug)]
struct Step {
    action: Option<Action>,
    progress: Check,
}

impl Step {
    fn act(action: Action, reason: &'static str, message: impl Into<String>) -> Step {
        Step { action: Some(action), progress: Check::fail(reason, message) }
    }

    fn wait(reason: &'static str, message: impl Into<String>) -> Step {
        Step { action: None, progress: Check::fail(reason, message) }
    }

    fn into_plan(self) -> Plan {
        let Step { action, progress } = self;
        Plan { record: None, tasks: vec![], objects: None, expansions: vec![], action, progress }
    }
}

/// Returns the next step. `now` is the time at which the observation began.
pub fn plan(goal: &Goal, seen: &Observation, now: Seconds) -> Plan {
    if let Some(wait) = obstacles::find(goal, seen, now) {
        return wait.into_plan();
    }
    let view = View::new(goal, seen, now);
    let mut plan = match seen.set.as_ref().filter(|set| !set.is_managed) {
        Some(set) => {
            let message = format!("Taking over the StatefulSet {}.", goal.name);
            Step::act(Action::Adopt(set.identity.clone()), "Adopting", message).into_plan()
        }
        None => manage(&view),
    };
    let mut record = view.record;
    if let Some(Action::Scale { members, .. }) = plan.action {
        // A new voter is recorded first, so that a recreated StatefulSet gives it a pod.
        record.members = record.members.max(members);
    }
    if let Some(Action::Rebalance { ready_since, .. }) = plan.action {
        // The attempt is recorded first, so that a failure does not disconnect clients in a loop.
        record.rebalanced_for = Some(ready_since);
    }
    record.locked_until = plan.action.is_some().then_some(now + LOCK_TIME);
    plan.record = Some(record).filter(|record| Some(record) != seen.record.as_ref());
    plan
}

/// Plans for a cluster whose StatefulSet is the operator's, or does not exist.
fn manage(view: &View<'_>) -> Plan {
    let shape = shape::next(view);
    let tasks = tasks::advance(view);
    let unrenderable = shape::missing_secret(view.goal, &shape.template);
    let objects = unrenderable.is_none().then(|| shape.clone());
    let step = (tasks.command.or(unrenderable))
        .or_else(|| update_set(view, &shape))
        .or_else(|| rollout::repair(view, &shape))
        .or(tasks.replacement)
        .or_else(|| scaling::grow(view, &shape))
        .or_else(|| rollout::replace(view, &shape))
        .or_else(|| shape::pending_modes(view, &shape.template))
        .or_else(|| scaling::shrink_or_wait(view))
        .or(tasks.waiting)
        .or_else(|| rebalance::after_restarts(view))
        .unwrap_or_else(|| Step {
            action: None,
            progress: Check::pass("UpToDate", "All members match the spec."),
        });
    let expansions = volumes::expansions(view);
    Plan { tasks: tasks.statuses, objects, expansions, ..step.into_plan() }
}

/// Brings the StatefulSet to `shape`. Returns `None` once new pods are sure to be made from it.
fn update_set(view: &View<'_>, shape: &Shape) -> Option<Step> {
    let Some(set) = &view.seen.set else {
        let message = format!("Creating the StatefulSet with replicas: {}.", shape.pods);
        return Some(Step::act(Action::CreateSet(shape.clone()), "CreatingStatefulSet", message));
    };
    if set.is_deleting || !set.is_observed {
        let message = "Waiting for Kubernetes to process the last change of the StatefulSet. If \
                       this lasts, read its events with `kubectl describe statefulset`.";
        // A controller that cannot create a pod may never report, so a correction must not wait.
        if set.is_deleting || set.difference == Difference::None {
            return Some(Step::wait("WaitingForStatefulSet", message));
        }
    }
    if set.difference == Difference::Immutable {
        let action = Action::OrphanSet(set.identity.clone(), shape.clone());
        let message =
            "Recreating the StatefulSet to change an immutable field. Its pods keep running.";
        return Some(Step::act(action, "RecreatingStatefulSet", message));
    }
    (set.shape != *shape || set.difference == Difference::Mutable).then(|| {
        let action = Action::UpdateSet(set.identity.clone(), shape.clone());
        Step::act(action, "UpdatingStatefulSet", shape::describe_change(&set.shape, shape))
    })
}
