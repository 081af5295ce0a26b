//! The conditions `Ready`, `Reconciling` and `Stalled`, by which tools wait for a resource.
//!
//! They follow the kstatus convention, so the last two are listed only while they are true. A tool
//! gives up at `Stalled`. A failure that may end by itself must therefore last before it counts.

use crate::api::{Condition, Phase, TaskReport, TaskStatus};
use crate::model::{Check, Seconds, timestamp};

const READY: &str = "Ready";
const RECONCILING: &str = "Reconciling";
const STALLED: &str = "Stalled";
/// The types of the conditions that only summarize the others.
pub const SUMMARIES: [&str; 3] = [READY, RECONCILING, STALLED];
/// The reason of `Reconciling` during a failure.
const RETRYING: &str = "Retrying";
/// The usual time for which a failure is retried before it is called stalled.
pub const RETRY_TIME: Seconds = 60;

/// How a resource that is not ready will continue.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Prospect {
    /// The operator works on it, or waits for something ordinary.
    Progressing,
    /// Something has failed. The resource is stalled once that has lasted for this time.
    Retrying(Seconds),
    /// It needs a person.
    Stalled,
    /// The user has paused it.
    Paused,
}

/// Returns `Ready`, and then `Reconciling` or `Stalled` if one of them applies.
pub fn conditions(
    ready: Check,
    prospect: Prospect,
    generation: i64,
    previous: &[Condition],
    now: Seconds,
) -> Vec<Condition> {
    // A new spec may be the repair, so it starts without the failures of the old one.
    let earlier = |kind: &str| {
        previous.iter().find(|it| it.kind == kind && it.observed_generation == generation)
    };
    let has_failed_for = |time: Seconds| {
        let retrying = earlier(RECONCILING).filter(|it| it.reason == RETRYING);
        earlier(STALLED).is_some()
            || retrying.is_some_and(|it| it.last_transition_time <= timestamp(now - time))
    };
    let abnormal = match prospect {
        _ if ready.passed == Some(true) => None,
        Prospect::Paused => None,
        Prospect::Progressing => Some((RECONCILING, "Progressing")),
        Prospect::Retrying(time) if !has_failed_for(time) => Some((RECONCILING, RETRYING)),
        Prospect::Retrying(_) | Prospect::Stalled => Some((STALLED, ready.reason)),
    };
    let abnormal = abnormal.map(|(kind, reason)| {
        let same = earlier(kind).filter(|it| it.reason == reason).cloned();
        Check::pass(reason, &ready.message).condition(kind, generation, same.as_slice(), now)
    });
    [ready.condition(READY, generation, previous, now)].into_iter().chain(abnormal).collect()
}

/// Returns the status of a task as it is stored.
pub fn task(
    status: &TaskStatus,
    generation: i64,
    previous: &[Condition],
    now: Seconds,
) -> TaskReport {
    let reason = match status.phase {
        Phase::Pending => "Pending",
        Phase::Running => "Running",
        Phase::Succeeded => "Succeeded",
        Phase::Rejected => "Rejected",
        Phase::Failed => "Failed",
    };
    let passed = Some(status.phase == Phase::Succeeded);
    let ready = Check { passed, reason, message: status.message.clone() };
    let prospect = if status.phase.is_final() { Prospect::Stalled } else { Prospect::Progressing };
    let conditions = conditions(ready, prospect, generation, previous, now);
    TaskReport { status: status.clone(), observed_generation: generation, conditions }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn true_ones(conditions: &[Condition]) -> Vec<&str> {
        conditions.iter().filter(|it| it.status == "True").map(|it| it.kind.as_str()).collect()
    }

    #[test]
    fn only_a_lasting_failure_of_the_current_spec_is_stalled() {
        let (mut found, failing) = (Vec::new(), Prospect::Retrying(60));
        for (now, generation, prospect, expected) in [
            (0, 1, Prospect::Progressing, RECONCILING),
            (500, 1, failing, RECONCILING),
            (559, 1, failing, RECONCILING),
            (560, 1, failing, STALLED),
            (561, 1, failing, STALLED),
            (562, 2, failing, RECONCILING),
            (563, 2, Prospect::Stalled, STALLED),
        ] {
            found = conditions(Check::fail("Any", ""), prospect, generation, &found, now);
            assert_eq!(true_ones(&found), [expected], "at {now}");
        }
    }

    #[test]
    fn a_task_is_ready_only_once_it_has_succeeded() {
        for (phase, expected) in [
            (Phase::Pending, RECONCILING),
            (Phase::Running, RECONCILING),
            (Phase::Succeeded, READY),
            (Phase::Rejected, STALLED),
            (Phase::Failed, STALLED),
        ] {
            let report = task(&TaskStatus { phase, ..TaskStatus::default() }, 1, &[], 0);
            assert_eq!(true_ones(&report.conditions), [expected]);
        }
    }
}
