//! The loss of the members file or of the whole namespace, and what comes back afterward.

use super::{TICK, World};
use crate::api::{ClusterStatus, TaskStatus};
use crate::model::Ordinal;

/// Where the objects of a rebuilt namespace come from.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Source {
    /// The manifests of the cluster and its tasks are applied again.
    Git,
    /// The stored objects are created again, with the members file and without their status.
    Velero,
}

impl World {
    /// Causes a disaster, unless an action is under way or the operator has yet to see the ensemble.
    pub fn cause_disaster(&mut self) {
        if self.is_locked() || !(self.is_recorded() || self.is_forgotten) {
            return;
        }
        if self.chance(30) {
            self.store_down_until = self.within(40 * TICK);
        }
        let Some(source) = self.pick(&[None, Some(Source::Git), Some(Source::Velero)]) else {
            return self.lose_record();
        };
        let share = self.pick(&[0, 40, 70, 100]);
        let volumes: Vec<_> = (0..6).filter(|_| self.chance(share)).collect();
        self.rebuild(source, &volumes);
        for ordinal in volumes {
            let delay = self.pick(&[1, 1, 60 * TICK]);
            let (binds, age) = (self.within(delay), self.pick(&[0, 0, 1, 5]));
            let Some(claim) = self.claims.get_mut(&ordinal) else { continue };
            claim.binds = binds;
            // The snapshots were taken at different times, though under the same voters.
            if let Some(data) = claim.data.as_mut().filter(|it| self.last_reconfig < it.zxid - age)
            {
                data.zxid -= age;
            }
        }
    }

    pub fn is_locked(&self) -> bool {
        self.record.as_ref().and_then(|(record, _)| record.locked_until) > Some(self.now)
    }

    pub fn lose_record(&mut self) {
        (self.record, self.is_forgotten, self.last_fault) = (None, true, self.now + 1);
        self.events.push("LostRecord");
    }

    /// Replaces the namespace by one in which all UIDs are new, and only `volumes` have their data.
    pub fn rebuild(&mut self, source: Source, volumes: &[Ordinal]) {
        self.events.push("RebuiltNamespace");
        (self.goal.uid, self.status) = (self.next_number().to_string(), ClusterStatus::default());
        (self.last_fault, self.last_rebuild) = (self.now + 1, self.now);
        self.pods.clear();
        if let Some(ensemble) = &mut self.ensemble {
            (ensemble.leader, ensemble.recovering) = (None, None);
        }
        for (ordinal, mut claim) in std::mem::take(&mut self.claims) {
            claim.object.identity = self.identity(claim.object.identity.name);
            if volumes.contains(&ordinal) && !claim.object.is_deleting {
                self.claims.insert(ordinal, claim);
            }
        }
        let set = self.set.take();
        if source == Source::Git {
            self.lose_record();
        } else if let Some(set) = set {
            self.create_set(set.object.shape, set.size, true);
        }
        for mut task in std::mem::take(&mut self.tasks) {
            task.identity = self.identity(task.identity.name);
            (task.status, task.is_copy) = (TaskStatus::default(), source == Source::Velero);
            // Velero can create a task long after its cluster.
            task.created = if task.is_copy { self.within(20 * TICK) } else { self.now };
            self.events.push("ReplayedTask");
            self.tasks.push(task);
        }
        // If nothing but the manifests is left, this is a first installation.
        let is_first = source == Source::Git && !self.has_earlier_data();
        self.replayed_tasks = if is_first { 0 } else { self.tasks.len() };
    }
}
