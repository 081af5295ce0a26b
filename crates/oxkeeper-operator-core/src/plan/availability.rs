//! The condition `Available`: whether the ensemble serves, and if not, what would bring it back.

use super::view::View;
use crate::api::BackupStatus;
use crate::model::{Check, Pod};

/// The reason while the ensemble forms for the first time.
pub const STARTING: &str = "Starting";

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
        return Check::pass("QuorumServing", format!("{} leads a quorum.", leader.identity.name));
    }
    // Pods stay ready through an ordinary change of the leader, which is no outage.
    let may_serve = |pod: &Pod| pod.is_serving() || pod.ready_since.is_some();
    if count(may_serve) >= view.quorum() {
        let message = format!("The operator cannot confirm a leader. {}", view.main_problem());
        return Check::unknown("LeaderUnknown", message.trim_end());
    }
    let Some(id) = &view.record.ensemble_id else {
        let reason = if view.goal.adopt { "NoQuorum" } else { STARTING };
        return Check::fail(
            reason,
            format!("The members have no quorum yet. {}", view.main_problem()),
        );
    };
    let (members, empty) = (view.members().len(), count(Pod::is_empty));
    let restorable = backup.map_or_else(String::new, |backup| {
        let BackupStatus { timeline, zxid, last_restorable_time: time } = backup;
        format!(" The backup has timeline {timeline}, at least up to {zxid} at {time}.")
    });
    let copy = view.seen.pods.iter().find(|pod| pod.has_data() && !view.is_foreign(pod));
    if let Some(name) = copy.filter(|_| empty == members).map(|pod| &pod.identity.name) {
        let message = format!(
            "No voter has data, but {name}, which has no vote, has a copy.{restorable} Keep its \
             claims. Copy its version-2 directories to a voter's volumes, and recover from there."
        );
        Check::fail("OnlyNonVoterHasData", message)
    } else if empty == members {
        let message = format!(
            "No member has data.{restorable} Create a restore task with the ensembleId \"{id}\", \
             and with a timeline or with empty: true."
        );
        Check::fail("AllDataLost", message)
    } else if members - empty < view.quorum() {
        let message = format!(
            "{empty} of {members} members have no data. {}{restorable} Do not delete any other \
             claim. Create a recover task with the survivor that has the highest zxid.",
            survivors(view)
        );
        Check::fail("MajorityLost", message)
    } else {
        Check::fail("NoQuorum", format!("The members have no quorum. {}", view.main_problem()))
    }
}

/// Lists the members that have the recorded ensemble's data, or that may have it.
fn survivors(view: &View<'_>) -> String {
    let describe = |member| {
        let name = view.goal.pod_name(member);
        match view.seen.pod(member).and_then(|pod| Some((pod, pod.answer()?))) {
            None => Some(format!("possibly {name}, which does not answer")),
            Some((pod, answer)) if answer.is_empty || view.is_foreign(pod) => None,
            Some((_, answer)) => Some(format!("{name} at zxid {:#x}", answer.zxid.unwrap_or(0))),
        }
    };
    let survivors: Vec<_> = view.members().filter_map(describe).collect();
    match survivors.as_slice() {
        [] => "There is no survivor.".to_owned(),
        [one] => format!("The survivor is {one}."),
        _ => format!("The survivors are {}.", survivors.join("; ")),
    }
}
