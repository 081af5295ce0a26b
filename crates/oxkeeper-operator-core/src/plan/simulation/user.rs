//! What users and failures do to the cluster.

use super::servers::{CRASHES, ISOLATED, NEVER_READY};
use super::{TICK, World};
use crate::api::{
    ClusterStatus, Mode, NoOptions, Phase, QuorumSasl, Recover, ReplaceVolume, Restore,
    RestorePoint, TaskSpec, TlsMode,
};
use crate::model::{Ordinal, Shape, Task};

impl World {
    /// Creates a StatefulSet of Apache servers with a fixed member list, to be adopted.
    pub fn install_apache(&mut self) {
        let pods = self.goal.replicas;
        self.create_set(Shape { pods, members: pods, ..Shape::default() }, 1, false);
        self.goal.adopt = true;
    }

    /// May edit the spec or create a task, and causes a fault in `fault_rate` of 100 calls.
    pub fn disturb(&mut self, fault_rate: u32) {
        let ordinal = self.pick(&[0, 0, 1, 1, 2, 2, 3, 4]);
        if self.chance(8) {
            self.edit_spec();
        }
        if self.chance(fault_rate / 3) {
            self.interfere(ordinal);
        }
        if self.chance(3) {
            self.create_random_task(ordinal);
        }
        if self.chance(4) && self.evict(ordinal).is_some() {
            self.last_drain = self.now + 1;
        }
        if self.chance(fault_rate) {
            self.fail(ordinal);
        }
        if self.chance(10) {
            self.follow_advice();
        }
    }

    /// Lets a quota refuse pods for a while, or edits one of the operator's pods by hand.
    fn interfere(&mut self, ordinal: Ordinal) {
        if self.chance(50) {
            self.refuses_pods_until = self.within(40 * TICK);
        } else if let Some(pod) = self.pods.get_mut(&ordinal)
            && !["", CRASHES, ISOLATED, NEVER_READY].contains(&&*pod.object.template.revision)
        {
            pod.object.template.revision = crate::model::EDITED.to_owned();
        }
    }

    fn edit_spec(&mut self) {
        self.goal.generation += 1;
        self.goal.paused = self.chance(3);
        match self.pick(&[0, 0, 0, 1, 1, 2, 3, 4]) {
            0 => self.goal.replicas = self.pick(&[1, 2, 3, 3, 4, 5, 5]),
            1 => {
                let revisions = ["first", "second", "third", CRASHES, ISOLATED, NEVER_READY];
                self.goal.revision = self.pick(&revisions).to_owned();
            }
            2 => self.goal.tls = self.pick(&TlsMode::STEPS).0,
            3 => self.goal.sasl = self.pick(&QuorumSasl::STEPS).0,
            _ => self.goal.volumes[0].size += 1,
        }
    }

    /// Replaces a spec that cannot work.
    pub fn correct_spec(&mut self) {
        self.goal.paused = false;
        if [CRASHES, ISOLATED, NEVER_READY].contains(&self.goal.revision.as_str()) {
            self.goal.revision = "first".to_owned();
        }
    }

    fn fail(&mut self, ordinal: Ordinal) {
        let (kind, end) = (self.pick(&[0, 0, 1, 1, 2, 2, 3, 4, 4, 5, 6]), self.within(20 * TICK));
        // Until the id is recorded, it is the pods that keep a second ensemble from forming.
        let is_recorded = self.is_recorded();
        let Some(pod) = self.pods.get_mut(&ordinal) else { return };
        match kind {
            0 => return pod.hidden_until = end,
            1 => pod.starts = end,
            2 => self.terminate(ordinal),
            // The pod's node is off, so the pod stays in Terminating.
            3 => (pod.object.is_deleting, pod.starts, pod.ends) = (true, end, end),
            4 if is_recorded => self.lose_volume(ordinal),
            5 if is_recorded => (0..=ordinal).for_each(|ordinal| self.lose_volume(ordinal)),
            // The cluster is deleted and created again.
            6 if self.set.take_if(|set| set.object.is_managed).is_some() => {
                self.goal.uid = self.next_number().to_string();
                self.status = ClusterStatus::default();
                (0..10).for_each(|ordinal| self.terminate(ordinal));
            }
            _ => return,
        }
        self.last_fault = self.now + 1;
    }

    pub fn lose_volume(&mut self, ordinal: Ordinal) {
        self.pods.remove(&ordinal);
        self.claims.remove(&ordinal);
    }

    fn create_random_task(&mut self, ordinal: Ordinal) {
        let spec = match self.pick(&[0, 1, 2, 2, 3, 4, 5]) {
            0 => Some(TaskSpec { restart: Some(NoOptions {}), ..TaskSpec::default() }),
            1 => Some(TaskSpec { snapshot: Some(NoOptions {}), ..TaskSpec::default() }),
            2 => self.replace_volume_task(ordinal),
            3 => self.recover_task(),
            4 => self.restore_task(),
            // An old manifest is applied again.
            _ => self.tasks.first().map(|task| task.spec.clone()),
        };
        self.create_task(spec);
    }

    pub fn create_task(&mut self, spec: Option<TaskSpec>) {
        let (identity, created) = (self.identity(format!("task-{}", self.tasks.len())), self.now);
        self.tasks.extend(spec.map(|spec| Task { identity, created, spec, ..Task::default() }));
    }

    /// Creates the task that the status asks for, from the values in the status alone.
    pub fn follow_advice(&mut self) {
        self.answer_tasks();
        let conditions = &self.status.conditions;
        // Returns the pod whose name directly precedes `advice` in a message.
        let pod_that = |advice: &str| {
            conditions
                .iter()
                .find_map(|it| it.message.split_once(advice)?.0.rsplit_once("zk-")?.1.parse().ok())
        };
        let spec = match conditions.first().map(|it| it.reason.as_str()) {
            // The status says to retain the volumes first if they may have the only copy.
            Some(reason)
                if let Some(ordinal) = pod_that(" is being deleted, so")
                    && (reason != "QuorumServing" || !self.is_being_replaced(ordinal)) =>
            {
                self.last_fault = self.now + 1;
                return self.terminate(ordinal);
            }
            Some("MajorityLost") => self.recover_task(),
            Some("AllDataLost" | "ClaimsNotExamined") => self.restore_task(),
            Some("EnsembleChanged") if !self.is_recorded() && !self.is_locked() => {
                return self.lose_record();
            }
            Some("OnlyNonVoterHasData") => return self.copy_files_to_first_member(),
            _ if let Some(ordinal) = pod_that(" has the data of another")
                && !self.is_being_replaced(ordinal) =>
            {
                self.replace_volume_task(ordinal)
            }
            _ => return,
        };
        let mut open = self.tasks.iter().filter(|task| !task.status.phase.is_final());
        if !open.any(|task| Some(&task.spec) == spec.as_ref()) {
            self.create_task(spec);
        }
    }

    fn is_being_replaced(&self, ordinal: Ordinal) -> bool {
        let open = self.tasks.iter().filter(|task| !task.status.phase.is_final());
        let mut specs = open.filter_map(|task| task.spec.replace_volume.as_ref());
        specs.any(|spec| spec.member == self.goal.pod_name(ordinal))
    }

    /// Gives up the data about which a volume replacement asks, after some hesitation.
    fn answer_tasks(&mut self) {
        for index in 0..self.tasks.len() {
            let Some(mut spec) = self.tasks[index].spec.replace_volume.clone() else { continue };
            let message = self.tasks[index].status.message.clone();
            if let Some((_, name)) = message.split_once("discardHistory: ")
                && self.chance(30)
            {
                let task = &mut self.tasks[index];
                (task.status.phase, task.status.message) = (Phase::Failed, String::new());
                task.identity.version = "deleted".to_owned();
                spec.discard_history = Some(name.trim_matches(['"', '.']).to_owned());
                self.create_task(Some(TaskSpec {
                    replace_volume: Some(spec),
                    ..TaskSpec::default()
                }));
                self.events.push("NamedHistory");
            } else if message.contains("oxkeeper log set-aside")
                && self.chance(30)
                && let Some(claim) = self.claims.get_mut(&self.goal.ordinal(&spec.member).unwrap())
            {
                claim.set_aside.clear();
            }
        }
    }

    fn copy_files_to_first_member(&mut self) {
        let copy = (0..=5).find(|it| self.has_copy(*it)).and_then(|it| self.data(it));
        let copy = copy.or_else(|| {
            self.pods.keys().find_map(|it| self.data(*it)).filter(|_| self.recorded_id().is_none())
        });
        if let Some(claim) = self.claims.get_mut(&0) {
            claim.data = claim.data.or(copy);
        }
        // A copy from before the ensemble grew makes its server the only voter.
        let is_alone = self.has_copy(0) && !(1..self.voters()).any(|it| self.has_copy(it));
        if is_alone && self.data(0).is_some_and(|data| data.voters == 1) {
            self.ensemble.as_mut().unwrap().data.voters = 1;
        }
    }

    pub fn replace_volume_task(&self, ordinal: Ordinal) -> Option<TaskSpec> {
        let status = self.status.members.get(ordinal as usize)?.clone();
        let task = ReplaceVolume {
            member: status.name,
            claim_uid: status.claim_uid?,
            discard_history: None,
        };
        Some(TaskSpec { replace_volume: Some(task), ..TaskSpec::default() })
    }

    pub fn recover_task(&self) -> Option<TaskSpec> {
        let status = self.status.members.iter().find(|member| member.zxid.is_some())?.clone();
        let task = Recover { survivor: status.name, zxid: status.zxid? };
        Some(TaskSpec { recover: Some(task), ..TaskSpec::default() })
    }

    pub fn restore_task(&self) -> Option<TaskSpec> {
        let point = RestorePoint { timeline: self.backup.len() as u32, ..RestorePoint::default() };
        let task = Restore {
            ensemble_id: self.status.ensemble_id.clone()?,
            empty: self.backup.is_empty(),
            point,
        };
        Some(TaskSpec { restore: Some(task), ..TaskSpec::default() })
    }
}
