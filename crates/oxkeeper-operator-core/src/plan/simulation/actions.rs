//! Carries out the operator's actions, and checks each against the true state.
//!
//! The real commands have safety checks of their own. The model leaves those out, so that they
//! cannot hide a wrong decision.

use super::World;
use crate::api::Phase;
use crate::model::{Action, Goal, Identity, Ordinal, Seconds, Shape, StatefulSet};

/// An action, with the spec and the time of the observation from which it was planned.
pub struct Request {
    pub action: Action,
    pub reason: &'static str,
    pub goal: Goal,
    pub observed: Seconds,
}

impl World {
    pub fn carry_out(&mut self, request: Request) {
        let had_quorum = self.has_quorum();
        if self.apply(&request).is_none() {
            return;
        }
        let Request { action, reason, observed, .. } = request;
        // Nobody can foresee a fault that follows the observation. Only the disruption budget
        // closes that gap, and only between an eviction and a drain.
        let is_unforeseeable = observed < self.last_fault
            || (observed < self.last_drain && !matches!(action, Action::EvictPod(_)));
        let is_restart = matches!(action, Action::EvictPod(_) | Action::DeletePod(_));
        let is_unavoidable = is_restart && self.voters() < 3;
        let is_repair =
            matches!(action, Action::DeletePod(_)) && observed <= self.last_without_quorum;
        self.history.push((reason, action));
        assert!(
            self.has_quorum() || !had_quorum || is_unforeseeable || is_unavoidable || is_repair,
            "the last action has cost the quorum"
        );
    }

    /// Returns `None` if a precondition fails.
    fn apply(&mut self, request: &Request) -> Option<()> {
        let is_undisturbed = self.last_fault <= request.observed;
        match &request.action {
            Action::Adopt(set) => self.change_set(set)?.is_managed = true,
            Action::CreateSet(shape) if self.set.is_none() => {
                self.create_set(shape.clone(), request.goal.volumes[0].size, true);
            }
            Action::CreateSet(_) => return None,
            Action::UpdateSet(set, shape) => self.update_set(set, shape, request.observed)?,
            Action::OrphanSet(set, _) => self.change_set(set)?.is_deleting = true,
            Action::DeletePod(pod) => self.terminate(self.find_pod(|it| it == pod)?),
            Action::EvictPod(pod) => self.evict(self.find_pod(|it| it.uid == pod.uid)?)?,
            Action::DeleteClaims(claims) => self.delete_claim(&claims[0], is_undisturbed)?,
            Action::Scale { members, .. } => self.scale(*members, is_undisturbed)?,
            Action::Rebalance { .. } => {}
            Action::TransferLeader { to } => {
                self.pods.get(to).filter(|pod| pod.is_serving)?;
                self.ensemble.as_mut()?.leader = Some(*to);
            }
            Action::Recover { pod, task } => {
                assert!(
                    self.tasks
                        .iter()
                        .any(|it| it.identity.uid == task.uid && it.spec.recover.is_some())
                );
                self.recover(*pod)?;
            }
            Action::Snapshot { task, .. } => {
                let task = self.tasks.iter_mut().find(|it| it.identity.uid == task.uid)?;
                task.status.phase = Phase::Succeeded;
            }
        }
        Some(())
    }

    /// Requests a recovery. The members of other ensembles set their histories aside.
    fn recover(&mut self, survivor: Ordinal) -> Option<()> {
        let own = self.data(survivor)?;
        let ensemble = self.ensemble.as_mut().filter(|it| it.leader.is_none())?;
        ensemble.recovering = Some(survivor);
        if ensemble.data.id != own.id {
            let data = self.fork(own);
            self.ensemble.as_mut()?.data = data;
        }
        for (_, claim) in self.claims.range_mut(..self.voters()) {
            claim.set_aside.extend(claim.data.take_if(|data| data.id != own.id));
        }
        Some(())
    }

    fn find_pod(&self, matches: impl Fn(&Identity) -> bool) -> Option<Ordinal> {
        self.pods.iter().find(|(_, pod)| matches(&pod.object.identity)).map(|(ordinal, _)| *ordinal)
    }

    fn change_set(&mut self, identity: &Identity) -> Option<&mut StatefulSet> {
        let version = self.next_number().to_string();
        let set = &mut self.set.as_mut().filter(|set| set.object.identity == *identity)?.object;
        (set.identity.version, set.is_observed) = (version, false);
        Some(set)
    }

    fn update_set(&mut self, identity: &Identity, shape: &Shape, observed: Seconds) -> Option<()> {
        let old = std::mem::replace(&mut self.change_set(identity)?.shape, shape.clone());
        assert!(self.voters().min(old.pods) <= shape.pods, "a voter loses its pod: {shape:?}");
        let has_served = self.recorded_id().is_some() && self.last_without_quorum < observed;
        assert!(
            !has_served
                || !self.modes_are_compatible(&old.template)
                || self.modes_are_compatible(&shape.template),
            "a TLS or SASL mode is skipped: {shape:?}"
        );
        Some(())
    }

    fn delete_claim(&mut self, identity: &Identity, is_undisturbed: bool) -> Option<()> {
        let mut asked = self.tasks.iter().filter_map(|task| task.spec.replace_volume.as_ref());
        assert!(asked.any(|task| task.claim_uid == identity.uid), "no task names this claim");
        let claim = self.claims.values_mut().find(|it| it.object.identity.uid == identity.uid)?;
        claim.object.is_deleting = true;
        let ordinal = claim.object.ordinal;
        if is_undisturbed {
            self.check_discarding(ordinal);
        }
        let is_kept = |it: &Ordinal| self.has_copy(*it) && !self.claims[it].object.is_deleting;
        let copies = (0..self.voters()).filter(is_kept).count();
        assert!(copies > self.voters() as usize / 2 || !is_undisturbed, "too few copies remain");
        Some(())
    }

    fn scale(&mut self, members: u32, is_undisturbed: bool) -> Option<()> {
        self.leader()?;
        assert_eq!(members.abs_diff(self.voters()), 1, "voters change one at a time");
        let can_reconfigure = self.pods.range(..members).all(|(_, pod)| {
            pod.object.template.reconfig && !pod.object.template.revision.is_empty()
        });
        assert!(can_reconfigure, "a member has a fixed member list, or runs Apache ZooKeeper");
        let has_pods = self.set.as_ref().is_some_and(|set| members <= set.cached.pods);
        assert!(has_pods || !is_undisturbed, "a voter has no pod");
        // Zab commits a new member list only with a quorum of it.
        let serving = self.pods.range(..members).filter(|(_, pod)| pod.is_serving).count();
        self.ensemble.as_mut().filter(|_| serving > members as usize / 2)?.data.voters = members;
        self.last_reconfig = self.last_reconfig.max(self.ensemble?.data.zxid);
        for (ordinal, _) in self.pods.iter().filter(|(_, pod)| pod.is_serving) {
            self.claims.get_mut(ordinal)?.data.as_mut()?.voters = members;
        }
        Some(())
    }
}
