//! Tells the volumes whose writes the ensemble has from those that may hold a last copy.
//!
//! A server compares its history with the leader's when it synchronizes, and reports what it had to
//! set aside. The members file remembers that result, because a failed volume cannot be asked.

use super::view::View;
use crate::model::{Claim, Observation, Ordinal, Pod, Record};

/// Data that is deleted only if a task names it.
pub struct History {
    /// The value for `replaceVolume.discardHistory`.
    pub name: String,
    /// A sentence that says what is known about the data.
    pub description: String,
    /// Whether it belongs to another ensemble, so that waiting changes nothing.
    pub is_foreign: bool,
}

/// Updates [`Record::compared_claims`]. `record` already has the id of `leader`.
pub fn update(record: &mut Record, seen: &Observation, leader: Option<&Pod>) {
    // A recovery or a restore continues without the writes that only the absent members have.
    let empty = seen.pods.iter().filter(|it| it.ordinal < record.members && it.is_empty()).count();
    let may_fork = seen.record.as_ref().is_some_and(|old| old.ensemble_id != record.ensemble_id)
        || seen.running_tasks().any(|task| task.spec.recover.is_some())
        || seen.pods.iter().filter_map(Pod::answer).any(|answer| answer.is_recovering)
        || (leader.is_none() && record.members as usize <= 2 * empty);
    let is_compared = |claim: &&Claim| {
        let verdict = seen.pod(claim.ordinal).zip(leader).and_then(|(pod, it)| compare(pod, it));
        verdict.unwrap_or(!may_fork && record.compared_claims.contains(&claim.identity.uid))
    };
    let compared = seen.claims.iter().filter(is_compared).map(|claim| claim.identity.uid.clone());
    record.compared_claims = compared.collect();
}

/// Whether `leader` has all writes of `pod`. Returns `None` if their answers do not tell.
fn compare(pod: &Pod, leader: &Pod) -> Option<bool> {
    let answer = pod.answer()?;
    if answer.has_last_copy || pod.is_foreign_to(leader.ensemble_id()) {
        Some(false)
    } else if pod.is_serving() || answer.is_empty {
        Some(true)
    } else {
        (leader.answer()?.zxid < answer.zxid).then_some(false)
    }
}

/// Returns the history on a member's volumes, unless the ensemble is known to have all of it.
pub fn at_risk(view: &View<'_>, ordinal: Ordinal) -> Option<History> {
    let is_compared = |claim: &Claim| view.record.compared_claims.contains(&claim.identity.uid);
    if view.seen.claims_of(ordinal).all(is_compared) {
        return None;
    }
    let (pod, member) = (view.seen.pod(ordinal), view.goal.pod_name(ordinal));
    let zxid = pod.and_then(Pod::answer).map(|answer| format!("{:#x}", answer.zxid.unwrap_or(0)));
    let foreign = pod.filter(|pod| view.is_foreign(pod)).and_then(Pod::ensemble_id);
    let (description, name) = match (foreign, zxid) {
        (Some(id), _) => (format!("{member} has the data of the other ensemble {id}."), id.into()),
        (None, Some(zxid)) => (
            format!("{member} has data up to {zxid}, and has not synchronized with the leader."),
            zxid,
        ),
        (None, None) => (
            format!("{member} does not answer, and its data was not compared with the ensemble's."),
            "unknown".to_owned(),
        ),
    };
    Some(History { name, description, is_foreign: foreign.is_some() })
}
