//! The condition `Available`: whether clients can connect, and if not, what would bring it back.

use super::founding;
use super::view::{STUCK_TIME, View};
use crate::api::BackupStatus;
use crate::model::{Check, Pod, Search, Timeline};

/// The reason while the ensemble forms for the first time.
pub const STARTING: &str = "Starting";

/// The number of timelines that a message describes.
const LISTED_TIMELINES: usize = 5;

/// Returns the id for the status. A placeholder is shown only while a task may have to name it.
pub fn ensemble_id(view: &View<'_>, available: &Check) -> Option<String> {
    let is_needed = available.passed == Some(false) && available.reason != STARTING;
    let stored = view.seen.record.as_ref().and_then(|record| record.guarding_id());
    let placeholder = view.record.guarding_id().filter(|id| is_needed && stored == Some(id));
    view.record.ensemble_id.as_ref().or(placeholder).cloned()
}

/// Returns the condition. `backup` is the last known point that can be restored.
pub fn check(view: &View<'_>, backup: Option<&BackupStatus>) -> Check {
    let count = |test: fn(&Pod) -> bool| view.member_pods().filter(|pod| test(pod)).count();
    if let Some(pod) = view.seen.pods.iter().find(|pod| pod.is_leading() && view.is_foreign(pod)) {
        let (pod, name) = (&pod.identity.name, &view.goal.name);
        let message = format!(
            "{pod} leads an ensemble other than the recorded one. {} Run a recover task on a \
             survivor, or delete the ConfigMap {name}-members to accept the new ensemble.",
            survivors(view)
        );
        return Check::fail("EnsembleChanged", message);
    }
    if let Some(leader) = view.leader {
        let message = format!("{} leads a quorum.", leader.identity.name);
        return closed_service(view).unwrap_or(Check::pass("QuorumServing", message));
    }
    // Pods stay ready through an ordinary change of the leader, which is no outage.
    let may_serve = |pod: &Pod| pod.is_serving() || pod.ready_since.is_some();
    if count(may_serve) >= view.quorum() {
        let message = format!("The operator cannot confirm a leader. {}", view.main_problem());
        return Check::unknown("LeaderUnknown", message.trim_end());
    }
    let search = view.record.search.as_ref();
    let is_restoring = search.is_some_and(|search| search.restore.is_some());
    let Some(id) = view.record.guarding_id().filter(|_| !is_restoring) else {
        let reason = if view.goal.adopt { "NoQuorum" } else { STARTING };
        return Check::fail(
            reason,
            format!("The members have no quorum yet. {}", view.main_problem()),
        );
    };
    let (members, empty) = (view.members().len(), count(Pod::is_empty));
    let restorable = describe_backup(view, backup);
    if let Some(check) = search.and_then(|search| searching(view, search, &restorable)) {
        return check;
    }
    let copy = view.seen.pods.iter().find(|pod| pod.has_data() && !view.is_foreign(pod));
    if let Some(name) = copy.filter(|_| empty == members).map(|pod| &pod.identity.name) {
        let message = format!(
            "No voter has data, but {name}, which has no vote, has a copy.{restorable} Keep its \
             claims. Copy its version-2 directories to a voter's volumes, and recover from there."
        );
        Check::fail("OnlyNonVoterHasData", message)
    } else if empty == members {
        let message = format!("No member has data.{restorable} {}", offer_restore(id));
        Check::fail("AllDataLost", message)
    } else if view.seen.running_tasks().any(|task| task.spec.restore.is_some())
        && count(|pod| pod.ensemble_id().is_some()) == 0
    {
        // A pod that does not answer, or has data without an id, is being restored.
        Check::fail("NoQuorum", format!("A restore task is running. {}", view.main_problem()))
    } else if possible_votes(view) < view.quorum() {
        let message = format!(
            "{empty} of {members} members have no data. {}{restorable} Do not delete any other \
             claim. {}",
            survivors(view),
            offer_recovery(view)
        );
        Check::fail("MajorityLost", message)
    } else {
        Check::fail("NoQuorum", format!("The members have no quorum. {}", view.main_problem()))
    }
}

/// Says why the Service sends no client to an ensemble that serves, if that is so.
fn closed_service(view: &View<'_>) -> Option<Check> {
    if view.seen.pods.iter().any(|pod| pod.ready_since.is_some()) {
        return if view.seen.is_client_service_empty { view.seen.services.clone() } else { None };
    }
    let blocked = view.member_pods().find(|pod| pod.unready_cause.is_some());
    // The probes of a new quorum succeed a few seconds after the operator has seen it.
    let is_early = |pod: &Pod| pod.unready_since.is_some() && !view.is_unready_for(pod, STUCK_TIME);
    let reason = match blocked.is_none() && view.member_pods().any(is_early) {
        true => STARTING,
        false => "NoReadyPod",
    };
    let problem = blocked.and_then(|pod| view.problem(pod.ordinal));
    let problem = problem.unwrap_or_else(|| view.main_problem());
    let message = format!(
        "The members have a quorum, but no pod is ready, so the Service is empty. {problem}"
    );
    Some(Check::fail(reason, message))
}

/// Says what the search for an earlier ensemble waits for, unless the members have shown enough.
fn searching(view: &View<'_>, search: &Search, backup: &str) -> Option<Check> {
    if view.seen.pods.iter().any(Pod::has_data) {
        return None;
    }
    let offer = offer_restore(&search.placeholder);
    if let Some(claim) = founding::unexamined(search, view.seen).min_by_key(|claim| claim.ordinal) {
        let found = format!(
            "The claim {} existed before, and may hold the data of an earlier ensemble.{backup}",
            claim.identity.name
        );
        if claim.ordinal < view.members().end || view.seen.pod(claim.ordinal).is_some() {
            let message = format!(
                "{found} No new ensemble starts until its pod has examined it. You can then \
                 recover, restore or start empty. {}",
                view.problem(claim.ordinal).unwrap_or_default()
            );
            return Some(Check::fail(STARTING, message));
        }
        let message = format!(
            "{found} To examine it, raise replicas to {}. You can also go on without it. {offer}",
            claim.ordinal.saturating_add(1)
        );
        return Some(Check::fail("ClaimsNotExamined", message));
    }
    let has_found = view.record.rebuilt_at.is_some();
    if has_found && view.members().all(|it| view.seen.pod(it).is_some_and(Pod::is_empty)) {
        return None;
    }
    Some(if has_found {
        let problem = view.main_problem();
        let message =
            format!("An earlier ensemble has existed.{backup} A restore needs all pods. {problem}");
        Check::fail("NoQuorum", message)
    } else if let Some(Err(_)) = view.seen.timelines {
        let message = format!(
            "No ensemble starts, because backup.url may hold an earlier one.{backup} Repair the \
             access, and delete the pods if you change a Secret. You can also go on without \
             looking. {offer}"
        );
        Check::fail("BackupNotExamined", message)
    } else {
        let problem = view.main_problem();
        Check::fail(STARTING, format!("Looking for an earlier ensemble at backup.url. {problem}"))
    })
}

/// Returns the size of the largest group of members that may have the data of one ensemble.
fn possible_votes(view: &View<'_>) -> usize {
    let votes = |id| {
        let lost = view.member_pods().filter(|pod| pod.is_empty() || pod.is_foreign_to(id));
        view.members().len() - lost.count()
    };
    let ids = view.member_pods().filter_map(Pod::ensemble_id);
    ids.chain(view.record.ensemble_id.as_deref()).map(Some).map(votes).max().unwrap_or(votes(None))
}

fn offer_restore(id: &str) -> String {
    format!(
        "Create a restore task with the ensembleId \"{id}\" and a timeline, or with empty: true to \
         start without any data."
    )
}

fn offer_recovery(view: &View<'_>) -> String {
    let with_data = || view.member_pods().filter(|pod| pod.has_data());
    let newest = with_data().filter_map(|pod| pod.answer()?.zxid).max();
    let is_newer = |it: &&Timeline| newest < it.end.as_ref().map(|(zxid, _)| *zxid);
    let id = view.record.ensemble_id.as_deref().or(with_data().find_map(Pod::ensemble_id));
    if view.member_pods().filter(|pod| pod.answer.is_ok()).count() < view.members().len() {
        "A member that does not answer may have the newest data, so try to start it before you \
         create a recover task."
            .to_owned()
    } else if with_data().any(|pod| pod.is_foreign_to(id)) {
        "The zxids of different ensembles cannot be compared. Create a recover task with a \
         survivor of the ensemble that you want."
            .to_owned()
    } else if let Some(newer) = view.seen.known_timelines().iter().rfind(is_newer) {
        format!(
            "Timeline {} ends at a higher zxid than every survivor. To get its writes, see \"The \
             backup is newer than the volumes\" in the manual. A recover task continues without them.",
            newer.number
        )
    } else {
        "Create a recover task with the survivor that has the highest zxid.".to_owned()
    }
}

/// Returns what is known of the backup. Each sentence has a space before it.
fn describe_backup(view: &View<'_>, reported: Option<&BackupStatus>) -> String {
    let reported = reported.map(|BackupStatus { timeline, zxid, last_restorable_time: time }| {
        format!(" The ensemble wrote timeline {timeline}, at least up to {zxid} at {time}.")
    });
    let listed = match &view.seen.timelines {
        None if view.goal.has_backup => " The backup has not been read yet.".to_owned(),
        None => String::new(),
        Some(Err(error)) => format!(" The backup cannot be read. {error}"),
        Some(Ok(timelines)) if timelines.is_empty() => " The backup is empty.".to_owned(),
        Some(Ok(timelines)) => {
            let newest = timelines.iter().rev().take(LISTED_TIMELINES).map(describe_timeline);
            let more = (timelines.len() > LISTED_TIMELINES)
                .then(|| "and older ones, which `oxkeeper backup list` shows".to_owned());
            format!(" The backup has {}.", newest.chain(more).collect::<Vec<_>>().join("; "))
        }
    };
    reported.unwrap_or_default() + &listed
}

fn describe_timeline(timeline: &Timeline) -> String {
    let id = timeline.ensemble_id.as_ref().map(|id| format!(" of ensemble {id}"));
    let fork = timeline.forked_from.map(|it| format!(" (forked from {it}, perhaps by a copy)"));
    let end = timeline.end.as_ref().map(|(zxid, time)| format!("up to {zxid:#x} at {time}"));
    let end = end.as_deref().unwrap_or("without a point to restore");
    format!(
        "timeline {}{}{}, {end}",
        timeline.number,
        id.unwrap_or_default(),
        fork.unwrap_or_default()
    )
}

/// Lists the members that have data or may have it, apart from those that serve another ensemble.
fn survivors(view: &View<'_>) -> String {
    let describe = |member| {
        let name = view.goal.pod_name(member);
        match view.seen.pod(member).and_then(|pod| Some((pod, pod.answer()?))) {
            None => Some(format!("possibly {name}, which does not answer")),
            Some((pod, answer))
                if answer.is_empty || (view.is_foreign(pod) && pod.is_serving()) =>
            {
                None
            }
            Some((pod, answer)) => {
                let id =
                    pod.ensemble_id().filter(|_| answer.ensemble_id != view.record.ensemble_id);
                let id = id.map(|id| format!(" of ensemble {id}")).unwrap_or_default();
                Some(format!("{name} at zxid {:#x}{id}", answer.zxid.unwrap_or(0)))
            }
        }
    };
    let survivors: Vec<_> = view.members().filter_map(describe).collect();
    match survivors.as_slice() {
        [] => "There is no survivor.".to_owned(),
        [one] => format!("The survivor is {one}."),
        _ => format!("The survivors are {}.", survivors.join("; ")),
    }
}
