//! Keeps the members file in step with what the leader reports.

use super::{founding, histories};
use crate::model::{Goal, Observation, Pod, Record, Seconds};

/// Returns the members file as it should be now, and the confirmed leader of its ensemble.
pub fn update<'a>(goal: &Goal, seen: &'a Observation, now: Seconds) -> (Record, Option<&'a Pod>) {
    let mut record = valid(seen).cloned().unwrap_or_else(|| first(goal, seen));
    record.layout.clone_from(&goal.layout);

    let leader = seen.pods.iter().find(|pod| {
        let is_expected = !pod.is_foreign_to(record.ensemble_id.as_deref());
        pod.is_leading()
            && has_quorum(pod, seen, record.members)
            && (is_expected || may_replace(pod, goal, seen, &record))
    });
    if let Some(last) = leader.and_then(Pod::voters).and_then(<[_]>::last) {
        record.members = last.saturating_add(1);
    }
    // While an Apache server remains, the way back must stay open.
    if !seen.pods.iter().any(Pod::may_be_apache) {
        if let Some(id) = leader.and_then(Pod::ensemble_id) {
            record.ensemble_id = Some(id.to_owned());
        }
        record.reconfig |= leader.is_some() && goal.replicas != record.members;
    }
    founding::update(&mut record, goal, seen, leader.is_some(), now);
    histories::update(&mut record, seen, leader);
    (record, leader)
}

/// Returns the stored members file, unless it describes nothing that still exists.
pub fn valid(seen: &Observation) -> Option<&Record> {
    let has_nothing = seen.set.is_none() && seen.pods.is_empty() && seen.claims.is_empty();
    // A file from an earlier adoption is outdated, because somebody else has run the pods since.
    let is_adoption = seen.set.as_ref().is_some_and(|set| !set.is_managed);
    seen.record.as_ref().filter(|it| !is_adoption && (it.ensemble_id.is_some() || !has_nothing))
}

/// Returns the members file of a cluster that has none.
fn first(goal: &Goal, seen: &Observation) -> Record {
    let (members, reconfig) = match &seen.set {
        Some(set) if set.is_managed => (set.shape.members, set.shape.template.reconfig),
        Some(set) => (set.shape.pods, set.shape.template.reconfig),
        None => (goal.replicas, true),
    };
    Record { members, reconfig, ..Record::default() }
}

/// Whether a majority of the leader's voters serves with the same member list. A leader that has
/// been cut off may still report that it leads.
fn has_quorum(leader: &Pod, seen: &Observation, recorded: u32) -> bool {
    let voters = leader.voters().map_or_else(|| (0..recorded).collect(), <[_]>::to_vec);
    let agrees = |pod: &&Pod| {
        pod.is_serving()
            && !pod.is_foreign_to(leader.ensemble_id())
            && pod.voters().is_none_or(|own| own == voters)
    };
    voters.iter().filter_map(|voter| seen.pod(*voter)).filter(agrees).count() > voters.len() / 2
}

/// Whether a task has allowed the ensemble of `leader` to replace the recorded one.
fn may_replace(leader: &Pod, goal: &Goal, seen: &Observation, record: &Record) -> bool {
    let follows = |pod: &Pod| pod.is_serving() && pod.ensemble_id() == leader.ensemble_id();
    let is_restored = |pod: &Pod| pod.bootstrap.replaces == record.ensemble_id && follows(pod);
    let mut survivors = (seen.running_tasks())
        .filter_map(|task| seen.pod(goal.ordinal(&task.spec.recover.as_ref()?.survivor)?));
    seen.pods.iter().any(is_restored) || survivors.any(follows)
}
