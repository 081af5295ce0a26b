//! Carries out a plan. [`Plan`] explains the order of its parts, and the lock.

use std::time::{Duration, Instant};

use hyper::StatusCode;
use oxkeeper_operator_core::model::{
    Action, Check, Failures, Identity, OBSERVATION_LIMIT, Plan, Record,
};
use oxkeeper_operator_core::{quantity, render};
use serde_json::{Value, json};

use super::observe::Pass;
use super::worker::Worker;
use crate::adopt;
use crate::context::EventType;
use crate::error::{Error, Result};
use crate::objects::{CLAIM, CONFIG_MAP, POD, fingerprint, name_of, only};

/// The pause before a change is repeated grows by this much each time.
const PAUSE_STEP: Duration = Duration::from_secs(1);
/// The longest pause before a change is repeated.
const MAX_PAUSE: Duration = Duration::from_secs(10);
/// The reason for an eviction that the disruption budget delays. This is no failure.
const EVICTION_REFUSED: &str = "EvictionRefused";
/// The annotation of a pod that holds the time at which its members file was refreshed.
const REFRESH_ANNOTATION: &str = "oxkeeper.internal/members-refreshed";

/// The last attempt at a change. It paces repetitions, and keeps a failure visible between them.
pub struct Attempt {
    /// A fingerprint of the change.
    change: u64,
    ended: Instant,
    pause: Duration,
    failure: Option<Check>,
}

impl Attempt {
    /// Returns the time until the change may be repeated.
    pub fn remaining(&self) -> Duration {
        self.pause.saturating_sub(self.ended.elapsed())
    }

    /// Whether `change` may be tried now. An attempt at another change is forgotten.
    fn is_due(last: &mut Option<Attempt>, change: u64) -> bool {
        last.take_if(|last| last.change != change);
        last.as_ref().is_none_or(|last| last.remaining().is_zero())
    }

    /// Records an attempt. Returns its failure, unless the previous attempt had the same.
    fn record(last: &mut Option<Attempt>, change: u64, failure: Option<Check>) -> Option<Check> {
        let pause = last.as_ref().map_or(Duration::ZERO, |it| MAX_PAUSE.min(it.pause + PAUSE_STEP));
        let attempt = Attempt { change, ended: Instant::now(), pause, failure: failure.clone() };
        let previous = last.replace(attempt).and_then(|it| it.failure);
        failure.filter(|failure| Some(failure) != previous.as_ref())
    }
}

impl Worker {
    /// Carries out `plan`. If its action has to wait, the plan's progress is changed to say so.
    pub async fn execute(&mut self, pass: &Pass, plan: &mut Plan) -> Result<Failures> {
        let change = fingerprint(&(pass.cluster.generation, &plan.progress.message));
        // An action that has left its lock behind stays visible until it is planned again.
        let is_locked = plan.record.is_none()
            && pass.seen.record.as_ref().is_some_and(|it| it.locked_until > Some(pass.now));
        let is_due = !is_locked && Attempt::is_due(&mut self.memory.action, change);
        let action = plan.action.as_ref().filter(|_| is_due);
        let unlocked = plan.record.clone().map(|record| Record { locked_until: None, ..record });
        let record = if action.is_some() { &plan.record } else { &unlocked };
        let mut file = None;
        if let Some(new) = record.as_ref().filter(|_| *record != pass.seen.record) {
            file = Some(self.store_record(pass, pass.members_file.as_ref(), new).await?);
            if pass.seen.record.as_ref().is_some_and(|old| old.guarding_id() != new.guarding_id()) {
                self.refresh_members_file(pass).await;
            }
        }

        for (task, status) in &plan.tasks {
            if let Some(object) = pass.tasks.iter().find(|object| name_of(object) == task.name) {
                self.store_task(object, status).await?;
            }
        }
        if let Some(shape) = &plan.objects {
            self.support(pass, shape).await;
        }
        if !is_locked {
            self.expand(pass, &plan.expansions).await;
        }
        if let (Some(action), Some(file), Some(unlocked)) = (action, &file, &unlocked) {
            let result = self.act(pass, action).await;
            if !result.as_ref().is_err_and(may_take_effect)
                && let Err(error) = self.store_record(pass, Some(file), unlocked).await
            {
                tracing::debug!("The lock is left to expire. {error}");
            }
            self.report(pass, plan, change, result).await;
        }

        let failure_of = |attempt: &Option<Attempt>| attempt.as_ref()?.failure.clone();
        let mut failure = failure_of(&self.memory.action);
        if let Some(waiting) = failure.take_if(|check| check.reason == EVICTION_REFUSED) {
            plan.progress = waiting;
        }
        let unapplied = self.memory.supporting.failure.clone();
        let change = failure.or(unapplied.filter(|_| plan.objects.is_some() || is_locked));
        Ok(Failures { change, expansion: failure_of(&self.memory.expansion) })
    }

    /// Writes the members file, provided that it still equals `stored`.
    async fn store_record(
        &self,
        pass: &Pass,
        stored: Option<&Value>,
        record: &Record,
    ) -> Result<Value> {
        let mut file = render::members_file(&pass.cluster, record);
        let Some(stored) = stored else { return self.objects.create(&file).await };
        file["metadata"]["resourceVersion"] = stored["metadata"]["resourceVersion"].clone();
        self.objects.patch(CONFIG_MAP, name_of(&file), &file).await
    }

    /// Makes the kubelets update the mounted file of the pods that do not serve. They do that at once
    /// when a pod changes, and otherwise about once a minute, so a failure costs only time.
    async fn refresh_members_file(&self, pass: &Pass) {
        let patch =
            json!({"metadata": {"annotations": {REFRESH_ANNOTATION: pass.now.to_string()}}});
        let waiting = pass
            .seen
            .pods
            .iter()
            .filter(|pod| pod.answer.as_ref().ok().is_none_or(|it| it.is_empty));
        for pod in waiting {
            if let Err(error) = self.objects.patch(POD, &pod.identity.name, &patch).await {
                tracing::debug!("The pod will see the new members file later. {error}");
            }
        }
    }

    async fn act(&mut self, pass: &Pass, action: &Action) -> Result<()> {
        let cluster = &pass.cluster;
        if let Action::OrphanSet(_, shape) = action {
            self.try_successor(cluster, shape).await?;
        }
        ensure_fresh(pass)?;
        match action {
            Action::Adopt(set) => adopt::take_over(&self.objects, cluster, set).await,
            Action::CreateSet(shape) => self.store_set(cluster, None, shape).await,
            Action::UpdateSet(_, shape) => self.store_set(cluster, Some(&pass.set), shape).await,
            Action::OrphanSet(set, _) => self.orphan_set(set).await,
            Action::DeletePod(pod) => {
                self.objects.delete(POD, &pod.name, &only(&pod.uid, Some(&pod.version))).await
            }
            Action::EvictPod(pod) => self.objects.evict(pod).await,
            Action::DeleteClaims(claims) => {
                for claim in claims {
                    ensure_fresh(pass)?;
                    self.objects.delete(CLAIM, &claim.name, &only(&claim.uid, None)).await?;
                }
                Ok(())
            }
            Action::Scale { pod, members } => self.scale(pass, *pod, *members).await,
            Action::TransferLeader { to } => self.transfer_leader(pass, *to).await,
            Action::Rebalance { pod, .. } => self.rebalance(pass, *pod).await,
            Action::Recover { pod, task } => self.recover(pass, *pod, task).await,
            Action::Snapshot { pod, task } => self.snapshot(pass, *pod, task).await,
        }
    }

    /// Remembers the result of the plan's action, and publishes it.
    async fn report(&mut self, pass: &Pass, plan: &Plan, change: u64, result: Result<()>) {
        let Check { reason, message, .. } = &plan.progress;
        let is_persistent = self.memory.action.as_ref().is_some_and(|it| it.pause > 2 * PAUSE_STEP);
        // An action with an unknown result is not planned again if it succeeds.
        let is_first = self.memory.action.as_ref().is_none_or(|it| it.failure.is_none());
        if result.as_ref().err().is_none_or(|error| is_first && may_take_effect(error)) {
            self.context.event(&pass.object, EventType::Normal, reason, message).await;
        }
        let (severity, failure) = match (result, &plan.action) {
            (Ok(()), _) => {
                *self.metrics.actions.entry(reason).or_default() += 1;
                (EventType::Normal, None)
            }
            (Err(error), _) if error.is_stale() && !is_persistent => (EventType::Normal, None),
            (Err(error), Some(Action::EvictPod(pod)))
                if error.is(StatusCode::TOO_MANY_REQUESTS) =>
            {
                let message = format!(
                    "Waiting until the disruption budget allows the eviction of {}. If this lasts, \
                     see `kubectl get poddisruptionbudgets`.",
                    pod.name
                );
                (EventType::Normal, Some(Check::fail(EVICTION_REFUSED, message)))
            }
            (Err(error), _) => {
                self.metrics.errors += 1;
                let is_forbidden = matches!(error, Error::ExecForbidden);
                let reason = if is_forbidden { "ExecForbidden" } else { "ActionFailed" };
                let is_repeated = matches!(error, Error::Command { .. });
                let note = if is_repeated { "The operator will try again. " } else { "" };
                (EventType::Warning, Some(Check::fail(reason, format!("{note}{error}"))))
            }
        };
        if let Some(new) = Attempt::record(&mut self.memory.action, change, failure) {
            self.context.event(&pass.object, severity, new.reason, &new.message).await;
        }
    }

    async fn expand(&mut self, pass: &Pass, expansions: &[(Identity, u64)]) {
        let change =
            fingerprint(&Vec::from_iter(expansions.iter().map(|(it, size)| (&it.uid, size))));
        if !Attempt::is_due(&mut self.memory.expansion, change) {
            return;
        }
        let mut refusal = None;
        for (claim, bytes) in expansions {
            let size = quantity::format(*bytes);
            let patch = json!({
                "metadata": {"resourceVersion": claim.version},
                "spec": {"resources": {"requests": {"storage": size}}},
            });
            match self.objects.patch(CLAIM, &claim.name, &patch).await {
                Ok(_) => {
                    let message = format!("Expanding the claim {} to {size}.", claim.name);
                    self.context
                        .event(&pass.object, EventType::Normal, "ExpandingClaim", &message)
                        .await;
                }
                Err(error) if error.is_stale() => {}
                Err(error) => refusal = refusal.or(Some(error)),
            }
        }
        let advice = "If the size is wrong, lower it again. If the storage class cannot expand \
                      volumes, run a replaceVolume task for one member after the other.";
        let failure =
            refusal.map(|error| Check::fail("ExpansionRefused", format!("{error} {advice}")));
        if let Some(new) = Attempt::record(&mut self.memory.expansion, change, failure) {
            self.context.event(&pass.object, EventType::Warning, new.reason, &new.message).await;
        }
    }
}

fn ensure_fresh(pass: &Pass) -> Result<()> {
    if pass.began.elapsed().as_secs() < OBSERVATION_LIMIT.unsigned_abs() {
        return Ok(());
    }
    Err(Error::Outdated(format!(
        "An action was postponed, because examining the cluster took over {OBSERVATION_LIMIT} \
         seconds. If this lasts, check the API server's latency and the operator's CPU."
    )))
}

/// Whether an action that has failed in this way may still change the cluster.
fn may_take_effect(error: &Error) -> bool {
    match error {
        Error::Api { code, .. } => *code >= 500,
        // A command may have given up on a reconfiguration that is committed later.
        Error::Unanswered { .. } | Error::Command { .. } => true,
        Error::ExecForbidden | Error::Outdated(_) | Error::Other(_) => false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_repeated_failure_is_announced_once_and_does_not_delay_another_change() {
        let (mut last, failure) = (None, Some(Check::fail("ActionFailed", "It was refused.")));
        assert_eq!(Attempt::record(&mut last, 1, failure.clone()), failure);
        for _ in 0..20 {
            assert_eq!(Attempt::record(&mut last, 1, failure.clone()), None);
        }
        assert!(!Attempt::is_due(&mut last, 1));
        assert!(Attempt::is_due(&mut last, 2) && last.is_none());
    }
}
