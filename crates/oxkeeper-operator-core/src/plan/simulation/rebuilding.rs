//! Single situations in which the members file or the namespace is lost.

use super::Simulation;
use super::disasters::Source;
use crate::api::{NoOptions, Phase, RestorePoint, TaskSpec};
use crate::model::Seconds;
use crate::plan::plan;

fn rebuilt(source: Source, volumes: &[u32]) -> Simulation {
    let mut simulation = Simulation::healthy(3);
    simulation.wait();
    simulation.world.rebuild(source, volumes);
    simulation
}

#[test]
fn a_first_installation_needs_no_task_no_restart_and_only_a_majority() {
    let mut simulation = Simulation::new(0, 3);
    (0..2).for_each(|_| simulation.tick(false));
    simulation.world.claims.get_mut(&2).unwrap().binds = Seconds::MAX;
    simulation.wait();
    assert_eq!(
        (simulation.reason("Available"), simulation.world.history.len()),
        ("QuorumServing", 1)
    );
}

#[test]
fn a_first_installation_waits_while_the_backup_cannot_be_read() {
    for starts_empty in [false, true] {
        let mut simulation = Simulation::new(0, 3);
        simulation.world.store_down_until = Seconds::MAX;
        simulation.wait();
        assert_eq!(simulation.reason("Available"), "BackupNotExamined");
        match starts_empty {
            true => simulation.world.create_task(simulation.world.restore_task()),
            false => simulation.world.store_down_until = 0,
        }
        simulation.wait();
        assert_eq!(simulation.world.status.health, "Healthy");
    }
}

#[test]
fn a_founding_that_the_previous_release_has_begun_continues() {
    let mut simulation = Simulation::new(0, 3);
    simulation.world.store_down_until = Seconds::MAX;
    simulation.tick(false);
    let (record, _) = simulation.world.record.as_mut().unwrap();
    (record.search, record.cluster_uid) = (None, None);
    simulation.wait();
    assert_eq!(simulation.world.status.health, "Healthy");
}

#[test]
fn a_backup_is_offered_instead_of_an_empty_tree() {
    for source in [Source::Git, Source::Velero] {
        let mut simulation = rebuilt(source, &[]);
        simulation.wait();
        assert_eq!(simulation.reason("Available"), "AllDataLost");
        assert!(simulation.world.status.conditions[0].message.contains("timeline 1 of"));
        simulation.converge();
        let world = &simulation.world;
        assert!(world.contains(world.data(0).unwrap(), world.backup[0]));
    }
}

#[test]
fn a_restore_point_that_stays_in_the_manifest_applies_only_once() {
    let mut simulation = rebuilt(Source::Git, &[]);
    simulation.world.goal.adopt = true;
    simulation.world.goal.restore = Some(RestorePoint { timeline: 1, ..Default::default() });
    simulation.wait();
    let world = &mut simulation.world;
    assert!(world.contains(world.data(0).unwrap(), world.backup[0]));
    world.rebuild(Source::Git, &[]);
    simulation.wait();
    assert_eq!(simulation.reason("Available"), "AllDataLost");
}

#[test]
fn a_claim_that_binds_late_is_examined_first() {
    for (has_data, reason) in [(true, "MajorityLost"), (false, "QuorumServing")] {
        let mut simulation = rebuilt(Source::Git, &[0]);
        simulation.world.backup.clear();
        let claim = simulation.world.claims.get_mut(&0).unwrap();
        (claim.binds, claim.data) = (Seconds::MAX, claim.data.filter(|_| has_data));
        simulation.wait();
        assert!(simulation.world.status.conditions[0].message.contains("datadir-zk-0"));
        simulation.world.claims.get_mut(&0).unwrap().binds = 0;
        simulation.wait();
        assert_eq!(simulation.reason("Available"), reason);
        simulation.converge();
    }
}

#[test]
fn a_claim_without_a_pod_is_examined_once_replicas_is_raised() {
    let mut simulation = rebuilt(Source::Git, &[2]);
    for (replicas, reason) in [(1, "ClaimsNotExamined"), (3, "MajorityLost")] {
        simulation.world.goal.replicas = replicas;
        simulation.wait();
        assert_eq!(simulation.reason("Available"), reason);
    }
}

#[test]
fn no_old_task_runs_even_if_its_values_fit() {
    for source in [Source::Git, Source::Velero] {
        let mut simulation = Simulation::healthy(3);
        simulation.wait();
        let world = &mut simulation.world;
        world.create_task(world.restore_task());
        world.create_task(world.recover_task());
        world.create_task(Some(TaskSpec { restart: Some(NoOptions {}), ..TaskSpec::default() }));
        world.rebuild(source, if source == Source::Git { &[0] } else { &[] });
        simulation.wait();
        assert_eq!(simulation.phases(), [Phase::Rejected; 3]);
    }
}

#[test]
fn an_uncompared_volume_is_replaced_only_if_the_task_names_its_history() {
    for (binds, name) in [(0, "999"), (Seconds::MAX, "unknown")] {
        let mut simulation = rebuilt(Source::Git, &[0, 1, 2]);
        let claim = simulation.world.claims.get_mut(&0).unwrap();
        let data = claim.data.as_mut().unwrap();
        (claim.binds, data.id, data.branch) = (binds, 999, 999);
        simulation.wait();
        for named in [None, Some("998"), Some(name)] {
            let mut task = simulation.world.replace_volume_task(0).unwrap();
            task.replace_volume.as_mut().unwrap().discard_history = named.map(str::to_owned);
            simulation.world.create_task(Some(task));
            simulation.wait();
            assert_eq!(simulation.world.has_copy(0), named == Some(name));
        }
    }
}

#[test]
fn a_volume_that_is_ahead_of_the_leader_is_kept() {
    let mut simulation = Simulation::healthy(3);
    simulation.world.ensemble.as_mut().unwrap().leader = Some(1);
    simulation.world.create_task(simulation.world.replace_volume_task(0));
    simulation.tick(false);
    let mut seen = simulation.world.observe();
    let answer = seen.pods[0].answer.as_mut().unwrap();
    (answer.role, answer.zxid) = (Default::default(), Some(0x7000));
    let plan = plan(&simulation.world.goal, &seen, simulation.world.now);
    assert!(plan.action.is_none() && plan.progress.message.contains("\"0x7000\""));
}

#[test]
fn a_pod_that_is_being_restored_is_not_offered_as_a_survivor() {
    let mut simulation = rebuilt(Source::Git, &[]);
    simulation.wait();
    simulation.world.create_task(simulation.world.restore_task());
    for _ in 0..200 {
        simulation.tick(false);
        assert_ne!(simulation.reason("Available"), "MajorityLost");
    }
    assert_eq!(simulation.phases(), [Phase::Succeeded]);
}
