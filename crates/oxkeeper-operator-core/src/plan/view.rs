//! The conclusions that all rules draw from an observation.

use std::ops::Range;

use super::scaling::FAULT_TOLERANT;
use super::{Step, histories, record};
use crate::api::Phase;
use crate::model::{
    Answer, Check, Claim, Goal, Observation, Ordinal, Pod, Record, Role, Seconds, Task, Timeline,
};

/// The time after which a running server that is not ready is no longer in an ordinary election.
pub const STUCK_TIME: Seconds = 30;

/// An observation, with the members file as it should be now.
pub struct View<'a> {
    pub goal: &'a Goal,
    pub seen: &'a Observation,
    pub now: Seconds,
    pub record: Record,
    /// The leader of the recorded ensemble, if a quorum confirms it.
    pub leader: Option<&'a Pod>,
    voters: u32,
}

impl Pod {
    /// Returns the server's answer, if it gave one.
    pub(super) fn answer(&self) -> Option<&Answer> {
        self.answer.as_ref().ok()
    }

    pub(super) fn ensemble_id(&self) -> Option<&str> {
        self.answer()?.ensemble_id.as_deref()
    }

    pub(super) fn voters(&self) -> Option<&[Ordinal]> {
        self.answer()?.voters.as_deref()
    }

    /// Whether the server says that it leads or follows, in whichever ensemble.
    pub(super) fn is_serving(&self) -> bool {
        self.answer().is_some_and(|answer| answer.role != Role::NotServing)
    }

    pub(super) fn is_leading(&self) -> bool {
        self.answer().is_some_and(|answer| answer.role == Role::Leader)
    }

    /// Whether the server says that it has data.
    pub(super) fn has_data(&self) -> bool {
        self.answer().is_some_and(|answer| !answer.is_empty)
    }

    /// Whether the server says that it has no data.
    pub(super) fn is_empty(&self) -> bool {
        self.answer().is_some_and(|answer| answer.is_empty)
    }

    /// Whether the server names an ensemble other than `id`.
    pub(super) fn is_foreign_to(&self, id: Option<&str>) -> bool {
        self.ensemble_id().zip(id).is_some_and(|(own, id)| own != id)
    }

    /// Whether the pod is left from before an adoption, and may run Apache ZooKeeper.
    pub(super) fn may_be_apache(&self) -> bool {
        self.template.revision.is_empty() || self.answer().is_some_and(|answer| answer.is_apache)
    }
}

impl Observation {
    pub(super) fn pod(&self, ordinal: Ordinal) -> Option<&Pod> {
        self.pods.iter().find(|pod| pod.ordinal == ordinal)
    }

    pub(super) fn claims_of(&self, ordinal: Ordinal) -> impl Iterator<Item = &Claim> {
        self.claims.iter().filter(move |claim| claim.ordinal == ordinal)
    }

    pub(super) fn data_claim(&self, ordinal: Ordinal) -> Option<&Claim> {
        self.claims_of(ordinal).find(|claim| claim.volume == 0)
    }

    /// Whether stopping this pod would complete the deletion of one of its claims.
    pub(super) fn has_deleted_claim(&self, ordinal: Ordinal) -> bool {
        self.claims_of(ordinal).any(|claim| claim.is_deleting)
    }

    /// Returns the timelines of the backup, or none if it was not read.
    pub(super) fn known_timelines(&self) -> &[Timeline] {
        self.timelines.as_ref().and_then(|listed| listed.as_deref().ok()).unwrap_or_default()
    }

    pub(super) fn running_tasks(&self) -> impl Iterator<Item = &Task> {
        self.tasks.iter().filter(|task| task.status.phase == Phase::Running && !task.is_copy)
    }
}

impl<'a> View<'a> {
    pub fn new(goal: &'a Goal, seen: &'a Observation, now: Seconds) -> View<'a> {
        let (record, leader) = record::update(goal, seen, now);
        // If the quorum was lost just after a change of the voters, only the members know of it.
        let newest = (seen.pods.iter())
            .filter(|pod| pod.has_data() && !pod.is_foreign_to(record.ensemble_id.as_deref()))
            .filter_map(|pod| Some((pod.answer()?.zxid, pod.voters()?.last()?.saturating_add(1))))
            .max();
        let voters = newest.filter(|_| leader.is_none()).map_or(record.members, |(_, count)| count);
        View { goal, seen, now, record, leader, voters }
    }

    /// Returns the ordinals of the voters, according to the leader or to the newest data.
    pub fn members(&self) -> Range<Ordinal> {
        0..self.voters
    }

    /// Returns the pods of the voters, as far as they exist.
    pub fn member_pods(&self) -> impl DoubleEndedIterator<Item = &'a Pod> {
        self.seen.pods.iter().filter(|pod| pod.ordinal < self.voters)
    }

    pub fn quorum(&self) -> usize {
        self.members().len() / 2 + 1
    }

    pub fn is_foreign(&self, pod: &Pod) -> bool {
        pod.is_foreign_to(self.record.ensemble_id.as_deref())
    }

    /// Whether a pod's server leads or follows in the recorded ensemble.
    pub fn serves(&self, pod: &Pod) -> bool {
        pod.is_serving() && !self.is_foreign(pod)
    }

    /// Whether the leader has just confirmed that the voters are [`View::members`].
    pub fn knows_members(&self) -> bool {
        let voters = self.leader.and_then(Pod::voters);
        voters.is_some_and(|voters| voters.iter().copied().eq(self.members()))
    }

    /// Whether the pod's own node has reported it as not ready for at least `time`.
    pub fn is_unready_for(&self, pod: &Pod, time: Seconds) -> bool {
        pod.unready_since.is_some_and(|since| since + time <= self.now)
    }

    /// Says why a member does not serve clients, or is about to stop, and what to do.
    pub fn problem(&self, ordinal: Ordinal) -> Option<String> {
        let name = self.goal.pod_name(ordinal);
        let Some(pod) = self.seen.pod(ordinal) else {
            let set = &self.goal.name;
            return Some(format!(
                "The pod {name} does not exist yet. If this lasts, run `kubectl describe \
                 statefulset {set}`."
            ));
        };
        Some(if pod.is_deleting {
            format!("{name} is terminating. If this lasts, check its node.")
        } else if self.seen.has_deleted_claim(ordinal) && pod.is_scheduled {
            let is_compared = self.leader.is_some() && histories::at_risk(self, ordinal).is_none();
            let advice = match is_compared && self.voters >= FAULT_TOLERANT {
                true => "Delete the pod only while the other members serve.",
                false => {
                    "It may be the only copy, so set persistentVolumeReclaimPolicy: Retain on its \
                     volumes before you delete the pod."
                }
            };
            format!(
                "A claim of {name} is being deleted, so its data is gone once the pod is deleted. \
                 {advice}"
            )
        } else if pod.stopped.as_ref().is_some_and(|it| it.contains("existing pods anti-affinity"))
        {
            format!(
                "{name} has no node, because the anti-affinity of running pods keeps it away. Add a \
                 node. If you have already set antiAffinity: soft, delete a pod that is not up to \
                 date, which may interrupt the service."
            )
        } else if let Some(reason) = &pod.stopped {
            let reason = reason.trim_end_matches('.');
            format!("{name} is not running ({reason}). See `kubectl describe pod {name}`.")
        } else if let Err(error) = &pod.answer {
            let error = error.trim_end_matches('.');
            format!(
                "{name} does not answer ({error}). If this lasts, check its log, its node and the \
                 network policies."
            )
        } else if self.is_foreign(pod) {
            format!(
                "{name} has the data of another ensemble, which may be its only copy. Keep its claims, \
                 and see \"A volume has another history\" in the manual."
            )
        } else if pod.is_empty() {
            format!("{name} has no data, and waits for a leader. See `kubectl logs {name}`.")
        } else if !pod.is_serving() {
            format!("{name} has not synchronized with a leader. See `kubectl logs {name}`.")
        } else if let Some(cause) = &pod.unready_cause {
            format!(
                "{name} serves, but gets no clients, because {cause}. See `kubectl describe pod {name}`."
            )
        } else if pod.ready_since.is_none() {
            format!("{name} serves, but is not ready yet. See `kubectl describe pod {name}`.")
        } else {
            return None;
        })
    }

    /// Returns the likely cause of a missing quorum. Members that answer only suffer from it.
    pub fn main_problem(&self) -> String {
        let is_silent = |it: &Ordinal| self.seen.pod(*it).is_none_or(|pod| pod.answer.is_err());
        let mut members = self.members().filter(is_silent).chain(self.members());
        members.find_map(|member| self.problem(member)).unwrap_or_default()
    }

    /// Reports a member that somebody has removed from the middle of the list.
    pub fn gap_in_voters(&self) -> Option<Check> {
        let voters = self.leader?.voters()?;
        let name = self.goal.pod_name(self.members().find(|member| !voters.contains(member))?);
        let message = format!("{name} is not a voter. Add it again with `oxkeeper members add`.");
        Some(Check::fail("MembersDiffer", message))
    }

    /// Waits until these pods have served for `minReadySeconds`, under a confirmed leader.
    pub fn wait_for(&self, ordinals: impl Iterator<Item = Ordinal> + Clone) -> Option<Step> {
        if let Some(progress) = self.gap_in_voters() {
            return Some(Step { action: None, progress });
        }
        if let Some(problem) = ordinals.clone().find_map(|ordinal| self.problem(ordinal)) {
            return Some(Step::wait("WaitingForMember", problem));
        }
        let min_ready = self.goal.min_ready;
        let is_new = |pod: &&Pod| pod.ready_since.is_none_or(|since| self.now < since + min_ready);
        if let Some(pod) = ordinals.filter_map(|ordinal| self.seen.pod(ordinal)).find(is_new) {
            let name = &pod.identity.name;
            let message = format!("Waiting until {name} has been ready for {min_ready} seconds.");
            return Some(Step::wait("WaitingForMember", message));
        }
        let message = "Waiting until the members agree on a leader. See the condition Available.";
        self.leader.is_none().then(|| Step::wait("WaitingForLeader", message))
    }
}
