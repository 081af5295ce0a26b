//! Single situations, in which the exact actions matter.

mod conventions;

use super::Simulation;
use super::servers::{CRASHES, ISOLATED, NEVER_READY};
use crate::api::{Phase, QuorumSasl, RestorePoint, TlsMode};
use crate::model::{Action, Check, LOCK_TIME, Observation, Seconds};
use crate::plan::{EXPIRES_SOON, plan};

impl Simulation {
    pub fn healthy(replicas: u32) -> Simulation {
        let mut simulation = Simulation::new(0, replicas);
        simulation.converge();
        simulation.world.history.clear();
        simulation
    }

    /// Runs for five minutes without a user.
    pub fn wait(&mut self) {
        (0..100).for_each(|_| self.tick(false));
    }

    fn stopped_pods(&self) -> Vec<&str> {
        let actions = self.world.history.iter().filter_map(|(_, action)| match action {
            Action::EvictPod(pod) | Action::DeletePod(pod) => Some(pod.name.as_str()),
            _ => None,
        });
        actions.collect()
    }

    pub fn reason(&self, condition: &str) -> &str {
        &self.world.status.conditions.iter().find(|it| it.kind == condition).unwrap().reason
    }

    pub fn phases(&self) -> Vec<Phase> {
        self.world.tasks.iter().map(|task| task.status.phase).collect()
    }
}

#[test]
fn a_rollout_replaces_the_leader_last() {
    let mut simulation = Simulation::healthy(3);
    simulation.world.ensemble.as_mut().unwrap().leader = Some(1);
    simulation.world.goal.revision = "second".to_owned();
    simulation.converge();
    assert_eq!(simulation.stopped_pods(), ["zk-2", "zk-0", "zk-1"]);
}

#[test]
fn clients_are_spread_once_after_a_rollout_and_only_on_request() {
    for is_on in [false, true] {
        let mut simulation = Simulation::healthy(3);
        simulation.world.goal.rebalance_clients = is_on;
        simulation.world.goal.revision = "second".to_owned();
        simulation.converge();
        simulation.wait();
        let reasons = simulation.world.history.iter().map(|(reason, _)| *reason);
        let from_first = reasons.skip_while(|reason| *reason != "RebalancingClients");
        assert_eq!(from_first.count(), usize::from(is_on));
        assert_eq!(simulation.world.status.health, "Healthy");
    }
}

#[test]
fn a_bad_template_stops_one_pod_and_reverting_repairs_it() {
    for revision in [CRASHES, ISOLATED, NEVER_READY] {
        let mut simulation = Simulation::healthy(5);
        simulation.world.goal.revision = revision.to_owned();
        simulation.wait();
        assert_eq!(simulation.stopped_pods().len(), 1);
        assert_eq!(simulation.world.status.health, "Degraded");
        simulation.world.correct_spec();
        simulation.converge();
        assert_eq!(simulation.stopped_pods().len(), 2);
    }
}

#[test]
fn a_member_that_does_not_answer_blocks_rollouts_and_scaling() {
    for (replicas, revision) in [(5, "second"), (3, "first")] {
        let mut simulation = Simulation::healthy(5);
        simulation.world.ensemble.as_mut().unwrap().leader = Some(0);
        simulation.world.pods.get_mut(&4).unwrap().hidden_until = Seconds::MAX;
        simulation.world.goal.replicas = replicas;
        simulation.world.goal.revision = revision.to_owned();
        simulation.wait();
        assert_eq!((simulation.stopped_pods().len(), simulation.world.voters()), (0, 5));
        assert_eq!(simulation.reason("UpToDate"), "WaitingForMember");
    }
}

#[test]
fn one_member_grows_before_it_is_restarted() {
    let mut simulation = Simulation::healthy(1);
    (simulation.world.goal.replicas, simulation.world.goal.tls) = (3, TlsMode::Only);
    simulation.world.goal.revision = "second".to_owned();
    while simulation.stopped_pods().is_empty() && simulation.world.now < 1000 {
        simulation.tick(false);
    }
    assert_eq!(simulation.world.voters(), 3);
    simulation.converge();
}

#[test]
fn no_pod_is_stopped_whose_successor_lacks_a_usable_certificate() {
    let mut simulation = Simulation::new(0, 3);
    simulation.world.goal.tls = TlsMode::Only;
    simulation.converge();
    simulation.wait();
    let mut seen = simulation.world.observe();
    seen.pods[0].template.revision = "earlier".to_owned();
    for (problem, reason) in [("Expired", "WaitingForCertificate"), (EXPIRES_SOON, "ReplacingPod")]
    {
        seen.certificate = Some(Check::fail(problem, ""));
        assert_eq!(
            plan(&simulation.world.goal, &seen, simulation.world.now).progress.reason,
            reason
        );
    }
}

#[test]
fn no_action_begins_while_an_earlier_one_holds_the_lock() {
    let mut simulation = Simulation::healthy(3);
    simulation.wait();
    let (mut seen, now) = (simulation.world.observe(), simulation.world.now);
    seen.pods[0].template.revision = "earlier".to_owned();
    // The last lock was written with a wrong clock.
    for (end, is_held) in [(now + LOCK_TIME, true), (now, false), (now + 5 * LOCK_TIME, false)] {
        seen.record.as_mut().unwrap().locked_until = Some(end);
        let plan = plan(&simulation.world.goal, &seen, now);
        assert_eq!(plan.progress.reason == "ActionInProgress", is_held);
        assert_eq!(plan.action.is_none(), is_held);
    }
}

#[test]
fn expansion_restarts_no_pod() {
    let mut simulation = Simulation::healthy(3);
    let before = simulation.world.now;
    simulation.world.goal.volumes[0].size = 2;
    simulation.converge();
    assert!(simulation.world.pods.values().all(|pod| pod.object.created < before));
}

#[test]
fn a_rollout_does_not_complete_the_deletion_of_a_claim() {
    let mut simulation = Simulation::healthy(1);
    simulation.world.claims.get_mut(&0).unwrap().object.is_deleting = true;
    simulation.world.goal.revision = "second".to_owned();
    simulation.wait();
    simulation.world.pods.get_mut(&0).unwrap().starts = Seconds::MAX;
    simulation.wait();
    assert!(simulation.world.has_copy(0));
    assert_eq!(simulation.reason("VolumesReady"), "ClaimDeleted");
}

#[test]
fn lost_data_waits_for_a_task_that_cannot_be_applied_twice() {
    for (lost, reason) in [(2, "MajorityLost"), (3, "AllDataLost")] {
        let mut simulation = Simulation::healthy(3);
        (0..lost).for_each(|ordinal| simulation.world.lose_volume(ordinal));
        simulation.wait();
        assert_eq!((simulation.reason("Available"), simulation.world.history.len()), (reason, 0));
        simulation.converge();

        (0..lost).for_each(|ordinal| simulation.world.lose_volume(ordinal));
        simulation.world.create_task(Some(simulation.world.tasks[0].spec.clone()));
        simulation.wait();
        assert_eq!(simulation.phases(), [Phase::Succeeded, Phase::Rejected]);
        assert_eq!(simulation.reason("Available"), reason);
    }
}

#[test]
fn a_sidecar_that_empties_the_service_ends_availability_and_restarts_nothing() {
    let simulation = Simulation::healthy(3);
    let world = &simulation.world;
    let (mut seen, now) = (world.observe(), world.now + 3600);
    for pod in &mut seen.pods {
        (pod.ready_since, pod.unready_since) = (None, Some(world.now));
        pod.unready_cause = Some("its container proxy is not ready (Running)".to_owned());
    }
    let plan = crate::plan::plan(&world.goal, &seen, now);
    assert!(plan.action.is_none(), "{plan:?}");
    let failures = crate::model::Failures::default();
    let status = crate::plan::status(&world.goal, &seen, &plan, &failures, &world.status, now);
    let available = status.conditions.iter().find(|it| it.kind == "Available").unwrap();
    assert_eq!(
        [&available.status, &available.reason, &status.ready],
        ["False", "NoReadyPod", "0/3"]
    );
    assert!(available.message.contains("container proxy"), "{}", available.message);
}

#[test]
fn a_restore_needs_every_member_to_confirm_that_it_is_empty() {
    let mut simulation = Simulation::healthy(3);
    (0..2).for_each(|ordinal| simulation.world.lose_volume(ordinal));
    simulation.world.pods.get_mut(&2).unwrap().starts = Seconds::MAX;
    simulation.world.create_task(simulation.world.restore_task());
    simulation.wait();
    assert_eq!(simulation.phases(), [Phase::Pending]);
    simulation.world.pods.get_mut(&2).unwrap().starts = 0;
    simulation.wait();
    assert_eq!(simulation.phases(), [Phase::Rejected]);
}

#[test]
fn nothing_is_taken_over_without_adopt() {
    let mut simulation = Simulation::new(0, 3);
    simulation.world.install_apache();
    simulation.world.goal.adopt = false;
    simulation.wait();
    assert!(simulation.world.history.is_empty() && simulation.world.record.is_none());
    assert_eq!(simulation.reason("UpToDate"), "NotAdopted");
}

#[test]
fn no_pod_starts_with_another_layout_or_beside_unrelated_pods() {
    let mut simulation = Simulation::new(0, 3);
    simulation.world.goal.layout.insert("storage.log.enabled".into(), "false".into());
    simulation.converge();
    let mut goal = simulation.world.goal.clone();
    let mut seen = Observation { set: None, pods: vec![], ..simulation.world.observe() };
    let reason = |goal: &_, seen: &_| plan(goal, seen, 0).progress.reason;
    assert_eq!(reason(&goal, &seen), "CreatingStatefulSet");
    let shared = Observation { unrelated_pod: Some("other-0".into()), ..seen.clone() };
    assert_eq!(reason(&goal, &shared), "SelectorInUse");

    goal.layout.insert("storage.log.enabled".into(), "true".into());
    goal.volumes.extend_from_within(..);
    assert_eq!(reason(&goal, &seen), "LayoutDiffers");
    seen.record = None;
    assert_eq!(reason(&goal, &seen), "LayoutDiffers");
}

#[test]
fn the_manifest_of_an_adopted_cluster_can_restore_a_backup() {
    let mut goal = Simulation::new(0, 3).world.goal.clone();
    goal.has_backup = false;
    (goal.adopt, goal.restore) = (true, Some(RestorePoint { timeline: 1, ..Default::default() }));
    assert_eq!(
        plan(&goal, &Observation::default(), 0).objects.unwrap().bootstrap.restore,
        goal.restore
    );
}

#[test]
fn a_member_that_restarts_does_not_get_a_template_that_is_failing() {
    let mut simulation = Simulation::healthy(3);
    simulation.world.goal.revision = CRASHES.to_owned();
    simulation.wait();
    let world = &mut simulation.world;
    world.pods.values_mut().find(|pod| pod.is_serving).unwrap().starts = world.now + 90;
    simulation.wait();
    assert_eq!(
        (simulation.stopped_pods().len(), simulation.reason("Available")),
        (1, "QuorumServing")
    );
}

#[test]
fn two_members_of_five_that_cannot_start_get_new_volumes() {
    let mut simulation = Simulation::healthy(5);
    for ordinal in [1, 2] {
        simulation.world.pods.get_mut(&ordinal).unwrap().starts = Seconds::MAX;
        simulation.world.create_task(simulation.world.replace_volume_task(ordinal));
    }
    simulation.converge();
    assert_eq!(simulation.phases(), [Phase::Succeeded; 2]);
}

#[test]
fn a_volume_that_may_have_the_only_good_copy_is_not_replaced() {
    let mut simulation = Simulation::healthy(3);
    simulation.world.create_task(simulation.world.replace_volume_task(0));
    simulation.tick(false);
    for (damaged, has_last_copy, is_replaced) in
        [(0, false, true), (0, true, false), (1, false, false)]
    {
        let mut seen = simulation.world.observe();
        let answer = seen.pods[damaged].answer.as_mut().unwrap();
        (answer.damage, answer.has_last_copy) = (Some(String::new()), has_last_copy);
        assert_eq!(
            plan(&simulation.world.goal, &seen, simulation.world.now).action.is_some(),
            is_replaced
        );
    }
}

#[test]
fn a_silent_pod_with_an_outdated_mode_does_not_lower_that_of_the_quorum() {
    let mut simulation = Simulation::new(0, 3);
    simulation.world.goal.sasl = QuorumSasl::Required;
    simulation.converge();
    let mut seen = simulation.world.observe();
    let pod = seen.pods.iter_mut().find(|pod| !pod.is_leading()).unwrap();
    (pod.template.sasl, pod.answer) = (QuorumSasl::Disabled, Err("no answer".to_owned()));
    let shape = plan(&simulation.world.goal, &seen, simulation.world.now).objects.unwrap();
    assert_eq!(shape.template.sasl, QuorumSasl::Required);
}
