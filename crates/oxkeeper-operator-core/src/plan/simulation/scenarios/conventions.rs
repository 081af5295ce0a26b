//! What the status says when live objects differ from the spec.

use super::*;
use crate::model::{EDITED, Failures};
use crate::plan::status;

impl Simulation {
    /// Returns the type and the status of the last condition, which is the one that tools act on.
    fn summary(&self) -> (&str, &str) {
        let last = self.world.status.conditions.last().unwrap();
        (&last.kind, &last.status)
    }
}

#[test]
fn a_start_and_a_rollout_are_reconciling_until_they_are_complete() {
    let mut simulation = Simulation::new(0, 3);
    for revision in ["first", "second"] {
        simulation.world.goal.revision = revision.to_owned();
        for _ in 0..100 {
            simulation.tick(false);
            assert!(
                simulation.summary() == ("Reconciling", "True") || simulation.world.matches_spec()
            );
        }
        assert_eq!(simulation.summary(), ("Ready", "True"));
    }
    simulation.world.goal.paused = true;
    for (revision, is_ready) in [("second", "True"), ("third", "False")] {
        simulation.world.goal.revision = revision.to_owned();
        simulation.wait();
        assert_eq!(simulation.summary(), ("Ready", is_ready));
    }
}

#[test]
fn a_pod_that_a_quota_refuses_stalls_a_rollout_or_a_growth() {
    for (replicas, revision) in [(3, "second"), (5, "first")] {
        let mut simulation = Simulation::healthy(3);
        simulation.world.refuses_pods_until = Seconds::MAX;
        simulation.world.goal.replicas = replicas;
        simulation.world.goal.revision = revision.to_owned();
        simulation.wait();
        assert_eq!(simulation.world.status.health, "Degraded");
        assert_eq!(simulation.reason("Stalled"), "PodNotCreated");
        simulation.world.refuses_pods_until = 0;
        simulation.converge();
        assert_eq!(simulation.summary(), ("Ready", "True"));
    }
}

#[test]
fn only_the_edited_pod_is_replaced() {
    let mut simulation = Simulation::healthy(3);
    simulation.world.pods.get_mut(&1).unwrap().object.template.revision = EDITED.to_owned();
    simulation.converge();
    assert_eq!(simulation.stopped_pods(), ["zk-1"]);
}

#[test]
fn only_a_refused_request_is_lowered_and_never_to_the_capacity() {
    let world = &Simulation::healthy(3).world;
    let (mut goal, mut seen) = (world.goal.clone(), world.observe());
    seen.claims.iter_mut().for_each(|claim| claim.requested = 1000);
    seen.claims[1].is_resize_refused = true;
    for (size, lowered, is_reported) in [(1000, 0, true), (2, 1, true), (1, 0, false)] {
        goal.volumes[0].size = size;
        let plan = plan(&goal, &seen, world.now);
        assert_eq!(plan.expansions, vec![(seen.claims[1].identity.clone(), size); lowered]);
        let status = status(&goal, &seen, &plan, &Failures::default(), &world.status, world.now);
        assert_eq!(status.conditions.iter().any(|it| it.reason == "ExpansionRefused"), is_reported);
    }
}

#[test]
fn a_lost_majority_is_stalled_without_delay() {
    let mut simulation = Simulation::healthy(3);
    (0..2).for_each(|ordinal| simulation.world.lose_volume(ordinal));
    (0..10).for_each(|_| simulation.tick(false));
    assert_eq!(simulation.reason("Stalled"), "MajorityLost");
}

#[test]
fn a_full_volume_is_reported_although_the_guard_keeps_its_member_running() {
    let world = &Simulation::healthy(3).world;
    let (goal, mut seen) = (&world.goal, world.observe());
    seen.pods[1].answer.as_mut().unwrap().is_disk_full = true;
    let plan = plan(goal, &seen, world.now);
    let status = status(goal, &seen, &plan, &Failures::default(), &world.status, world.now);
    let volumes = status.conditions.iter().find(|it| it.kind == "VolumesReady").unwrap();
    assert_eq!((&*volumes.status, &*volumes.reason), ("False", "VolumeFull"));
    assert!(volumes.message.contains("zk-1"));
}
