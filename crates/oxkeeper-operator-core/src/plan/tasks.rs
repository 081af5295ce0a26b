//! Accepts or rejects tasks, and carries them out.
//!
//! A task acts only after its phase `Running` has been stored. Its expectations are therefore
//! checked once, against the state before its own first change.

use super::scaling::FAULT_TOLERANT;
use super::{Step, histories, volumes};

use super::view::View;
use crate::api::{Phase, Recover, ReplaceVolume, Restore, TaskSpec, TaskStatus};
use crate::model::{Action, Claim, Identity, Ordinal, Pod, Task};

/// What the tasks of a cluster need now.
#[derive(Default)]
pub struct Tasks {
    /// The statuses that have changed.
    pub statuses: Vec<(Identity, TaskStatus)>,
    /// A command to run in a pod. It does not depend on the StatefulSet.
    pub command: Option<Step>,
    /// The next action of a volume replacement.
    pub replacement: Option<Step>,
    /// The reason why a task has not ended.
    pub waiting: Option<Step>,
}

/// The next step of one task.
enum Next {
    /// The task keeps its phase for this reason.
    Wait(String),
    /// The task's expectations hold. It may delete the claims with these UIDs.
    Accept(Vec<String>),
    Command(Step),
    Replace(Step),
    Succeed(String),
    /// A pending task is rejected, and a running one has failed.
    Refuse(String),
}

/// Advances all tasks. Where two of them want to act, the older one goes first.
pub fn advance(view: &View<'_>) -> Tasks {
    let mut tasks = Tasks::default();
    for task in &view.seen.tasks {
        let mut status = task.status.clone();
        (status.phase, status.message) = match next(view, task) {
            Next::Wait(message) => (status.phase, message),
            Next::Accept(claim_uids) => {
                status.claim_uids = claim_uids;
                (Phase::Running, "The task has started.".to_owned())
            }
            Next::Command(step) => {
                tasks.command.get_or_insert(step);
                continue;
            }
            Next::Replace(step) => {
                let message = step.progress.message.clone();
                tasks.replacement.get_or_insert(step);
                (Phase::Running, message)
            }
            Next::Succeed(message) => (Phase::Succeeded, message),
            Next::Refuse(message) if is_pending(task) => (Phase::Rejected, message),
            Next::Refuse(message) => (Phase::Failed, message),
        };
        if !status.phase.is_final() {
            let message =
                format!("The task {} has not ended. {}", task.identity.name, status.message);
            tasks.waiting.get_or_insert(Step::wait("TaskInProgress", message));
        }
        if status != task.status {
            tasks.statuses.push((task.identity.clone(), status));
        }
    }
    tasks
}

fn is_pending(task: &Task) -> bool {
    task.status.phase == Phase::Pending
}

/// Waits while an older task of the same kind has not ended.
fn wait_for_older(view: &View<'_>, task: &Task, is_alike: fn(&TaskSpec) -> bool) -> Option<Next> {
    let first = &view.seen.tasks.iter().find(|other| is_alike(&other.spec))?.identity;
    let message = format!("The task {} came first. Delete it if it is wrong.", first.name);
    (*first != task.identity).then_some(Next::Wait(message))
}

fn next(view: &View<'_>, task: &Task) -> Next {
    // A task from before a rebuild was a decision about other volumes, even if its values still fit.
    let is_earlier = view.record.rebuilt_at.is_some_and(|time| task.created < time)
        || view.record.rebuilt_at != view.seen.record.as_ref().and_then(|it| it.rebuilt_at);
    if task.is_copy || (is_earlier && is_pending(task)) {
        let cause = match task.is_copy {
            true => "The task is a restored copy of an earlier one",
            false => "The task is from before the cluster was rebuilt",
        };
        return Next::Refuse(format!(
            "{cause}, so it does not run. Read the cluster's status, and write a new task if one \
             is needed."
        ));
    }
    let spec = &task.spec;
    (spec.restart.as_ref().map(|_| restart(view, task)))
        .or_else(|| spec.snapshot.as_ref().map(|_| snapshot(view, task)))
        .or_else(|| spec.replace_volume.as_ref().map(|spec| replace_volume(view, task, spec)))
        .or_else(|| spec.recover.as_ref().map(|spec| recover(view, task, spec)))
        .or_else(|| spec.restore.as_ref().map(|spec| restore(view, task, spec)))
        .unwrap_or_else(|| {
            Next::Refuse("The task has no operation that this operator knows.".into())
        })
}

/// The rollout replaces the pods, because it counts those that are older than the task as outdated.
fn restart(view: &View<'_>, task: &Task) -> Next {
    if is_pending(task) {
        if view.record.search.is_some() && view.record.rebuilt_at.is_none() {
            return Next::Wait(
                "Waiting until the operator knows whether the cluster is new.".into(),
            );
        }
        return Next::Accept(Vec::new());
    }
    if let Some(wait) = view.wait_for(view.members()) {
        return Next::Wait(wait.progress.message);
    }
    match view.member_pods().filter(|pod| pod.created <= task.created).count() {
        0 => Next::Succeed("All members have restarted.".to_owned()),
        left => Next::Wait(format!("{left} of {} pods must still restart.", view.record.members)),
    }
}

fn snapshot(view: &View<'_>, task: &Task) -> Next {
    if !view.goal.has_backup {
        return Next::Refuse("The cluster has no backup. Set spec.backup.url first.".to_owned());
    }
    // An outdated pod may lack the backup settings.
    match view.leader.filter(|leader| leader.template.revision == view.goal.revision) {
        None => Next::Wait("Waiting for a leader that matches the cluster's spec.".to_owned()),
        Some(_) if is_pending(task) => Next::Accept(Vec::new()),
        Some(leader) => {
            let action = Action::Snapshot { pod: leader.ordinal, task: task.identity.clone() };
            Next::Command(Step::act(
                action,
                "TakingSnapshot",
                "Uploading a snapshot to the backup.",
            ))
        }
    }
}

fn replace_volume(view: &View<'_>, task: &Task, spec: &ReplaceVolume) -> Next {
    let name = &spec.member;
    let Some(ordinal) = view.goal.ordinal(name) else {
        return Next::Refuse(format!("replaceVolume.member: {name} is not a pod of this cluster."));
    };
    let is_member = view.members().contains(&ordinal);
    let is_old = |claim: &&Claim| task.status.claim_uids.contains(&claim.identity.uid);
    let old: Vec<_> = view.seen.claims_of(ordinal).filter(is_old).collect();
    if !is_pending(task) && old.is_empty() {
        return match view.problem(ordinal).filter(|_| is_member) {
            Some(problem) => Next::Wait(problem),
            None if is_member => Next::Succeed(format!("{name} serves with new volumes.")),
            None => Next::Succeed(format!("The old claims of {name} are deleted.")),
        };
    }
    if is_member && view.record.members < FAULT_TOLERANT {
        return Next::Refuse(format!(
            "The ensemble cannot continue without the data of {name}. Raise replicas to \
             {FAULT_TOLERANT} first."
        ));
    }
    if is_pending(task) {
        if view.seen.data_claim(ordinal).is_none_or(|claim| claim.identity.uid != spec.claim_uid) {
            return Next::Refuse(format!(
                "replaceVolume.claimUid is not the UID of the data claim of {name}. The volume may \
                 have been replaced already. The cluster's status has the current UID."
            ));
        }
        if let Some(refusal @ Next::Refuse(_)) = keep_unnamed_history(view, ordinal, spec) {
            return refusal;
        }
        let uids = view.seen.claims_of(ordinal).map(|claim| claim.identity.uid.clone());
        return Next::Accept(uids.collect());
    }
    if let Some(reason) = volumes::reason_to_keep(view, ordinal) {
        return Next::Wait(reason);
    }
    let runs = view.seen.pod(ordinal).is_some_and(|pod| pod.is_scheduled && !pod.is_deleting);
    let can_be_kept = runs || old.iter().any(|claim| !claim.is_deleting);
    if let Some(next) = keep_unnamed_history(view, ordinal, spec).filter(|_| can_be_kept) {
        return next;
    }
    if old.iter().any(|claim| !claim.is_deleting) {
        let action = Action::DeleteClaims(old.iter().map(|claim| claim.identity.clone()).collect());
        let message = format!("Deleting the claims of {name} for the task {}.", task.identity.name);
        return Next::Replace(Step::act(action, "DeletingClaims", message));
    }
    let Some(pod) = view.seen.pod(ordinal).filter(|pod| pod.is_scheduled && !pod.is_deleting)
    else {
        let problem = view.problem(ordinal).filter(|_| is_member).unwrap_or_default();
        return Next::Wait(format!("Waiting until the old claims are gone. {problem}"));
    };
    let is_down = pod.unready_since.is_some() && !pod.is_serving();
    let stop = if is_down { Action::DeletePod } else { Action::EvictPod };
    let message = format!("Replacing the pod {name}, so that it gets new volumes.");
    Next::Replace(Step::act(stop(pod.identity.clone()), "ReplacingPod", message))
}

/// Stops a replacement that could delete the last copy of a write, unless it names that history.
fn keep_unnamed_history(view: &View<'_>, ordinal: Ordinal, spec: &ReplaceVolume) -> Option<Next> {
    let history = histories::at_risk(view, ordinal)
        .filter(|history| spec.discard_history.as_ref() != Some(&history.name))?;
    let message = format!(
        "{} Its volumes may hold the only copy of some writes. See \"A volume has another history\" \
         in the manual. To give that data up, replace this task by one with discardHistory: \"{}\".",
        history.description, history.name
    );
    Some(if history.is_foreign { Next::Refuse(message) } else { Next::Wait(message) })
}

fn recover(view: &View<'_>, task: &Task, spec: &Recover) -> Next {
    let name = &spec.survivor;
    let Some(ordinal) = view.goal.ordinal(name).filter(|it| view.members().contains(it)) else {
        return Next::Refuse(format!("recover.survivor: {name} is not a member of this cluster."));
    };
    if let Some(leader) = view.leader.map(|leader| &leader.identity.name) {
        return if view.seen.pod(ordinal).is_some_and(|pod| view.is_foreign(pod)) && is_pending(task)
        {
            Next::Refuse(format!(
                "{leader} leads a quorum, and {name} belongs to another ensemble. See \"A volume has \
                 another history\" in the manual."
            ))
        } else if is_pending(task) {
            Next::Refuse(format!("{leader} leads a quorum, so there is nothing to recover."))
        } else {
            Next::Succeed(format!("The ensemble serves again, and {leader} leads it."))
        };
    }
    let Some((pod, answer)) = view.seen.pod(ordinal).and_then(|pod| Some((pod, pod.answer()?)))
    else {
        return Next::Wait(view.problem(ordinal).unwrap_or_default());
    };
    // Two recoveries could give the same zxids to different writes.
    if let Some(wait) = wait_for_older(view, task, |spec| spec.recover.is_some()) {
        return wait;
    }
    let is_recovering = |pod: &&Pod| pod.answer().is_some_and(|answer| answer.is_recovering);
    let recovering = view.member_pods().find(is_recovering).or(pod.is_serving().then_some(pod));
    if let Some(name) = recovering.map(|pod| &pod.identity.name) {
        return Next::Wait(format!("Waiting until a majority of the members has joined {name}."));
    }
    let expected = i64::from_str_radix(spec.zxid.trim_start_matches("0x"), 16).ok();
    let zxid = answer.zxid.unwrap_or(0);
    if answer.is_empty {
        Next::Refuse(format!("recover.survivor: {name} has no data."))
    } else if expected != Some(zxid) {
        Next::Refuse(format!(
            "recover.zxid is {}, but {name} is at {zxid:#x}. Read the cluster's status, and create \
             a new task if a recovery is still needed.",
            spec.zxid
        ))
    } else if is_pending(task) {
        Next::Accept(Vec::new())
    } else {
        let action = Action::Recover { pod: ordinal, task: task.identity.clone() };
        let message = format!("Recovering the ensemble from {name} at {zxid:#x}.");
        Next::Command(Step::act(action, "Recovering", message))
    }
}

/// The pods do the work: while the task runs, their template lets them start a new ensemble.
fn restore(view: &View<'_>, task: &Task, spec: &Restore) -> Next {
    if view.record.guarding_id() != Some(&spec.ensemble_id) {
        return if is_pending(task) || view.record.ensemble_id.is_none() {
            let cause = match view.record.search {
                Some(_) => "Use the one that begins with \"unknown-\", and not one of the backup.",
                None => "That ensemble may have been replaced already.",
            };
            Next::Refuse(format!(
                "restore.ensembleId is not the ensembleId in the cluster's status. {cause}"
            ))
        } else {
            let origin = match spec.empty {
                true => "without data".to_owned(),
                false => format!("from timeline {}", spec.point.timeline),
            };
            Next::Succeed(format!(
                "A new ensemble has formed {origin}. Restart the clients: their sessions are gone."
            ))
        };
    }
    if !is_pending(task) && view.leader.is_none() {
        return Next::Wait(format!(
            "Waiting for the new ensemble. To restore another point, delete this task first. {}",
            view.main_problem()
        ));
    }
    if let Some(wait) = wait_for_older(view, task, |spec| spec.restore.is_some()) {
        return wait;
    }
    if !is_pending(task) && view.leader.is_some_and(|leader| leader.ensemble_id().is_none()) {
        return Next::Wait("Waiting until the new ensemble has an id.".to_owned());
    }
    let is_involved = |pod: &&Pod| view.members().contains(&pod.ordinal) || !view.is_foreign(pod);
    if let Some(pod) = view.seen.pods.iter().filter(is_involved).find(|pod| pod.has_data()) {
        let name = &pod.identity.name;
        return Next::Refuse(format!(
            "{name} has data, and a restore never replaces data. See \"Restoring an ensemble\" in \
             the manual before you delete any claim."
        ));
    }
    if !spec.empty && spec.point.url.is_empty() && !view.goal.has_backup {
        return Next::Refuse("No backup is named. Set the cluster's spec.backup.url.".to_owned());
    }
    // The pod beyond the recorded members may have been given a vote, and may have a copy.
    let pods = view.seen.set.as_ref().map_or(0, |set| set.shape.pods).max(view.record.members);
    match (0..pods).find(|member| view.seen.pod(*member).is_none_or(|pod| pod.answer.is_err())) {
        Some(member) => Next::Wait(format!(
            "Every member must confirm that it has no data. {}",
            view.problem(member).unwrap_or_default()
        )),
        None => Next::Accept(Vec::new()),
    }
}
