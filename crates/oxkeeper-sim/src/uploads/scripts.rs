//! [Scripted runs](crate::scripts) for the limits of the continuous backup.

use oxkeeper_backup::health::Problem;
use oxkeeper_backup::verify::{Method, chains};
use oxkeeper_backup::{Catalog, Error};

use super::clone::ClonePlan;
use super::faults::UploadFault;
use super::faulty_store::Condition;
use super::{Actor, UploadEvent, Uploads};
use crate::check::excuses::Excuse;
use crate::disk::rot::{Damage, Rot, Target};
use crate::faults::{DiskFault, Fault, NetworkFault};
use crate::features::Feature;
use crate::plan::Plan;
use crate::scripts::{SECOND, Script};
use crate::server::Death;
use crate::violation::{Rule, Violation};
use crate::world::{Event, World};

impl World<'_> {
    fn backup(&mut self) -> &mut Uploads {
        self.uploads.as_mut().expect("the script has a backup")
    }

    /// Lets time pass with a healthy store until `is_due` holds, but at most five seconds.
    fn pass_until(&mut self, is_due: impl Fn(&Uploads) -> bool) -> Result<(), Violation> {
        let end = self.cluster.now + 5 * SECOND;
        while self.cluster.now < end && !is_due(self.backup()) {
            self.pass_with_store(Condition::Healthy, 1)?;
        }
        Ok(())
    }

    /// Lets `us` pass in which the store has this condition.
    fn pass_with_store(&mut self, condition: Condition, us: u64) -> Result<(), Violation> {
        let end = self.cluster.now + us;
        while self.cluster.now < end {
            self.backup().condition = condition;
            self.step()?;
        }
        Ok(())
    }
}

fn isolate(server: usize) -> Fault {
    Fault::Network(NetworkFault::Isolate { server, us: 20 * SECOND, clients: true })
}

#[test]
fn the_proof_of_a_replaced_leader_does_not_prevent_a_second_timeline() {
    let play = |world: &mut World<'_>| {
        world.backup().hold_limit = 0;
        world.pass_with_store(Condition::Healthy, 2 * SECOND)?;
        let replaced = world.leader();
        world.suffer(isolate(replaced), 0)?;
        world.pass_with_store(Condition::Healthy, 6 * SECOND)?;
        // The others purge the last upload from their logs, and forget it in a restart.
        world.pass_with_store(Condition::Gone, 5 * SECOND)?;
        (0..3).filter(|it| *it != replaced).for_each(|server| world.crash(server, Death::Stop));
        world.pass_with_store(Condition::Healthy, 8 * SECOND)
    };
    let adjust = |plan: &mut Plan| {
        (plan.snap_count, plan.faults_end, plan.work_end) = (20, 26 * SECOND, 27 * SECOND);
        plan.features.use_default_failover();
    };
    let features = &[Feature::Uploads, Feature::LeaderTimeout];
    Script { voters: 3, features, tick_ms: 5_000, adjust, play }
        .needs(Excuse::LostProof, Rule::FalseAlarm);
}

#[test]
fn a_failing_store_and_damage_in_the_only_log_with_proof_cause_a_second_timeline() {
    let play = |world: &mut World<'_>| {
        world.pass_with_store(Condition::Healthy, 2 * SECOND)?;
        let leader = world.leader();
        // The followers get snapshots from the leader, so their logs lack the last upload.
        for server in (0..3).filter(|it| *it != leader) {
            world.pass_with_store(Condition::Gone, 4 * SECOND)?;
            world.suffer(Fault::Disk(DiskFault::Replace { server }), 0)?;
        }
        world.pass_with_store(Condition::Gone, 4 * SECOND)?;
        let place = world.rng.any();
        let rot = Rot { target: Target::NewestLog, damage: Damage::Flip, place, len: 1 };
        world.suffer(Fault::Disk(DiskFault::Rot { server: leader, rot, killed: false }), 0)?;
        // The outage restarts the leader's wait for its damaged log, so a follower acts first.
        let interval_us = world.backup().interval_us();
        world.pass_with_store(Condition::Healthy, 4 * interval_us)?;
        world.pass_with_store(Condition::Gone, interval_us)?;
        world.pass_with_store(Condition::Healthy, 20 * interval_us)
    };
    let adjust = |plan: &mut Plan| {
        (plan.snap_count, plan.faults_end, plan.work_end) = (100_000, 28 * SECOND, 29 * SECOND);
        (plan.disk.may_corrupt, plan.shape.force_snapshot_sync) = (true, true);
    };
    Script { voters: 3, features: &[Feature::Uploads], tick_ms: 500, adjust, play }
        .needs(Excuse::DamagedProof, Rule::FalseAlarm);
}

#[test]
fn a_member_that_is_cut_off_calls_no_epoch_of_an_idle_clone_restorable() {
    let play = |world: &mut World<'_>| {
        world.pass_with_store(Condition::Healthy, 2 * SECOND)?;
        let leader = world.leader();
        let uploader = world.backup().uploaders().next().map(|it| it.0);
        let Some(cut_off) = (0..3).find(|it| *it != leader && Some(*it) != uploader) else {
            return Ok(());
        };
        // The backup and this member end at the same write, and the others go on.
        world.suffer(isolate(cut_off), 0)?;
        let plan = ClonePlan {
            same_addresses: true,
            standalone: false,
            starts_after: 0,
            writes_after: 20,
            burst: 1,
        };
        let uploads = world.uploads.as_ref().expect("the script has a backup");
        let clone = world.cluster.copy_server(uploads, cut_off, plan);
        world.pass_with_store(Condition::Gone, SECOND)?;
        for server in (0..3).filter(|it| *it != cut_off) {
            world.cluster.servers[server].down_until = world.cluster.now + 10 * SECOND;
            world.crash(server, Death::Kill);
        }
        world.backup().clone = clone;
        world.pass_with_store(Condition::Healthy, 10 * SECOND)
    };
    let adjust = |plan: &mut Plan| (plan.faults_end, plan.work_end) = (26 * SECOND, 27 * SECOND);
    Script { voters: 3, features: &[Feature::BackupFaults], tick_ms: 2_000, adjust, play }
        .passes_with(&[Excuse::ClockJump]);
}

#[test]
fn a_prune_that_overlaps_with_the_emptying_of_the_store_deletes_new_objects() {
    let play = |world: &mut World<'_>| {
        let generation = |it: &Uploads| {
            Catalog::read(&it.objects).ok()?.timelines.first().map(|manifest| manifest.generation)
        };
        world.pass_with_store(Condition::Healthy, 3 * SECOND)?;
        // The uploader stands still while a prune writes the next generation, and then the prune.
        world.pass_until(|it| it.uploaders().any(|(_, agent)| agent.is_busy()))?;
        world.cluster.servers[0].paused_until = world.cluster.now + SECOND / 10;
        let before = generation(world.backup());
        world.after(0, Event::Backup(UploadEvent::Maintain));
        world.pass_until(|it| generation(it) != before)?;
        let prune = world.backup().operator.take();
        world.suffer(Fault::Upload(UploadFault::Empty), 0)?;
        world.backup().troubled_at = world.cluster.now;
        world.pass_until(|it| generation(it).is_some())?;
        let mut uploads = world.uploads.take().expect("the script has a backup");
        uploads.operator = prune;
        let result = world.poll_actor(&mut uploads, Actor::Operator);
        world.uploads = Some(uploads);
        result
    };
    let adjust = |plan: &mut Plan| (plan.faults_end, plan.work_end) = (30 * SECOND, 31 * SECOND);
    Script { voters: 1, features: &[Feature::BackupFaults], tick_ms: 200, adjust, play }
        .needs(Excuse::RepeatedGeneration, Rule::Retention);
}

#[test]
fn a_clone_calls_no_later_epoch_of_the_original_restorable() {
    let play = |world: &mut World<'_>| {
        // Without clients, the sessions expire and the next elections are followed by no write.
        for node in 3..3 + world.cluster.clients.len() {
            for a in 0..3 {
                let partition = NetworkFault::Partition { a, b: node, us: 21 * SECOND };
                world.suffer(Fault::Network(partition), 0)?;
            }
        }
        world.pass_with_store(Condition::Healthy, 8 * SECOND)?;
        let plan = ClonePlan {
            same_addresses: true,
            standalone: false,
            starts_after: 0,
            writes_after: 20,
            burst: 1,
        };
        let uploads = world.uploads.as_ref().expect("the script has a backup");
        let mut clone = world.cluster.copy_server(uploads, 0, plan).expect("the server is intact");
        // The backup ends in an empty epoch after that of the clone.
        for _ in 0..2 {
            world.crash(world.leader(), Death::Stop);
            world.pass_with_store(Condition::Healthy, 3 * SECOND)?;
        }
        clone.starts_at = world.cluster.now;
        world.backup().clone = Some(clone);
        let claimed = |it: &Uploads| it.agent(Actor::Clone)?.status.zxid;
        world.pass_until(|it| claimed(it).is_some())?;
        assert!(claimed(world.backup()).is_some(), "the clone has found no proof");
        // Its first write has a zxid before that epoch, and it cannot read the manifest again.
        let interval_us = world.backup().interval_us();
        world.pass_with_store(Condition::Gone, 8 * interval_us)?;
        world.backup().clone.as_mut().expect("it has started").plan.writes_after = 0;
        world.pass_with_store(Condition::Gone, SECOND)
    };
    let adjust = |plan: &mut Plan| {
        (plan.faults_end, plan.work_end) = (25 * SECOND, 26 * SECOND);
        plan.work.reap_interval_ms = 60_000;
    };
    Script { voters: 3, features: &[Feature::BackupFaults], tick_ms: 200, adjust, play }
        .passes_with(&[Excuse::ClockJump]);
}

#[test]
fn a_damaged_backup_is_rightly_reported_while_no_snapshot_fits_on_the_uploaders_disk() {
    let play = |world: &mut World<'_>| {
        world.pass_with_store(Condition::Healthy, SECOND)?;
        world.cluster.plan.disk.space.total = 1 << 10;
        world.pass_with_store(Condition::Healthy, SECOND)?;
        // This verification is the operator's last action, so nothing else explains the alarm.
        world.pass_until(|it| it.operator.is_some())?;
        let uploads = world.backup();
        let (store, catalog) = (uploads.store.clone(), Catalog::read(&uploads.objects).unwrap());
        uploads.operator = Some(Box::pin(async move {
            let newest = chains(&catalog.timelines[0]).pop().expect("a chain was uploaded");
            let damage = Error::Conflict { timeline: 0 };
            newest.record(&store, 1, (Method::Stream, 0), Some(&damage)).await.unwrap();
            std::future::pending().await
        }));
        let mut uploads = world.uploads.take().expect("the script has a backup");
        let result = world.poll_actor(&mut uploads, Actor::Operator);
        world.uploads = Some(uploads);
        result?;
        world.checks.backup.damage_recorded_at = world.cluster.now;
        let interval_us = world.backup().interval_us();
        world.pass_with_store(Condition::Healthy, 50 * interval_us)?;
        let problems = &world.backup().agent(Actor::Member(0)).expect("it runs").problems;
        assert!(problems.contains_key(&Problem::NotRestorable), "{problems:?}");
        Ok(())
    };
    let adjust = |plan: &mut Plan| {
        (plan.faults_end, plan.work_end, plan.pause_scale) = (31 * SECOND, 32 * SECOND, 12);
        plan.disk.space.retain = None;
    };
    let features = &[Feature::Uploads, Feature::SmallDisks];
    Script { voters: 3, features, tick_ms: 500, adjust, play }.passes_with(&[Excuse::ClockJump]);
}
