//! Ensemble ids, and the recovery from a lost majority.
//! Source: `docs/spec/quorum-protocol.md` 4.3, 4.4.

use std::collections::BTreeSet;

use oxkeeper_proto::identity::{EnsembleId, Standing};
use oxkeeper_proto::quorum::ServerState;
use oxkeeper_proto::{ServerId, Zxid};
use oxkeeper_zab::{HistoryRelation, Input, Membership, Proposal, RECOVERY_EPOCH_GAP};

use crate::common;
use crate::common::random::Random;
use crate::common::{Event, Settings, World};

const LONG_MS: u64 = 60_000;

/// An ensemble that serves and has three writes. Only the servers in `with_ids` exchange ids.
fn serving(settings: &Settings, with_ids: &[ServerId]) -> World {
    let mut world = World::new(settings);
    world.with_ids.extend(with_ids);
    world.ids().into_iter().for_each(|id| world.start(id));
    assert!(world.settle(LONG_MS, World::all_serve));
    write(&mut world, 3);
    world
}

fn write(world: &mut World, count: usize) {
    let leader = world.leader().unwrap();
    (0..count).for_each(|_| world.propose(leader));
    world.pass(100);
}

fn ids(world: &World) -> BTreeSet<Option<EnsembleId>> {
    let up = world.ids().into_iter().filter(|id| world.is_up(*id));
    up.map(|id| world.server(id).disk.identity.confirmed()).collect()
}

fn the_id(world: &World) -> EnsembleId {
    let ids = ids(world);
    assert_eq!(ids.len(), 1, "the members disagree: {ids:?}");
    ids.first().unwrap().expect("the ensemble has an id")
}

fn restart(world: &mut World, id: ServerId) {
    world.crash(id);
    world.start(id);
    assert!(world.settle(LONG_MS, World::all_serve));
    world.pass(100);
}

/// Stops all servers, and gives the `lost` ones empty disks. Returns the history of server 1.
fn lose(world: &mut World, lost: &[ServerId]) -> Vec<Proposal> {
    let history = world.server(1).tree.clone();
    world.check.split = true;
    for id in world.ids() {
        let server = world.servers.get_mut(&id).unwrap();
        if lost.contains(&id) && server.config.members.is_dynamic() {
            let mut config = server.config.members.committed().as_ref().clone();
            config.version = 0;
            server.config.members = Membership::dynamic(config, None);
        }
        match lost.contains(&id) {
            true => drop(world.lose_disk(id)),
            false => world.crash(id),
        }
    }
    history
}

/// The empty servers form an ensemble of their own, go through `epochs` epochs, and take writes.
fn form_another(world: &mut World, empty: &[ServerId], epochs: u32) {
    empty.iter().for_each(|id| world.start(*id));
    assert!(world.settle(LONG_MS, World::all_serve));
    (1..epochs).for_each(|_| restart(world, world.leader().unwrap()));
    write(world, 5);
}

fn snapshots_sent(world: &World) -> u64 {
    let up = world.ids().into_iter().filter(|id| world.is_up(*id));
    up.map(|id| world.zab(id).sync_counts().snap).sum()
}

fn recover(world: &mut World, id: ServerId) {
    world.servers.get_mut(&id).unwrap().disk.recover = true;
    world.input(id, Input::Recovery(Some(0)));
}

fn assert_all_serve(world: &mut World, history: &[Proposal]) {
    let done = |world: &World| world.all_serve() && world.all_equal();
    assert!(world.settle(2 * LONG_MS, done), "{}", world.trace.lines.join("\n"));
    world.pass(100);
    for id in world.ids().into_iter().filter(|id| world.is_up(*id)) {
        assert_eq!(world.server(id).tree, history, "server {id}");
        assert!(!world.server(id).disk.recover && !world.zab(id).is_recovering());
    }
    the_id(world);
}

#[test]
fn a_new_ensemble_has_one_id_that_outlives_its_leaders() {
    for masters in [false, true] {
        let settings = Settings { observers: 1, masters, ..Settings::default() };
        let mut world = serving(&settings, &[1, 2, 3, 4]);
        let id = the_id(&world);
        for _ in 0..3 {
            let leader = world.leader().unwrap();
            restart(&mut world, leader);
        }
        assert_eq!(the_id(&world), id);
    }
}

#[test]
fn a_rolling_upgrade_in_any_order_gives_one_id() {
    for order in [[1, 2, 3], [1, 3, 2], [2, 1, 3], [2, 3, 1], [3, 1, 2], [3, 2, 1]] {
        let mut world = serving(&Settings::default(), &[]);
        for (nth, id) in order.into_iter().enumerate() {
            world.with_ids.insert(id);
            restart(&mut world, id);
            assert!(nth > 0 || ids(&world) == BTreeSet::from([None]), "one of three is no quorum");
        }
        the_id(&world);
    }
}

/// Servers crash at any step, and come back with or without ids, as in upgrades and rollbacks.
#[test]
fn two_ids_are_never_confirmed_for_one_history() {
    for seed in 0..300 {
        let mut rng = Random::new(seed);
        let mut world =
            World::new(&Settings { voters: 3 + 2 * (seed as i64 % 2), ..Settings::default() });
        let mut confirmed = BTreeSet::new();
        for _ in 0..1_500 {
            let id = rng.pick(&world.ids()).unwrap();
            match (rng.below(100), rng.pick(&world.events())) {
                (0, _) => world.crash(id),
                (1..8, _) if !world.is_up(id) => {
                    match rng.chance(700) {
                        true => world.with_ids.insert(id),
                        false => world.with_ids.remove(&id),
                    };
                    world.start(id);
                }
                (8..12, _) => world.propose(id),
                (_, Some(event)) => world.run(event),
                (_, None) => world.now = world.next_deadline().unwrap_or(0).max(world.now),
            }
            // A directory without any transaction is not bound to its id.
            let disks = world.servers.values().map(|server| &server.disk);
            let bound = disks.filter(|disk| Zxid::ZERO < disk.load(1).1.last_zxid);
            confirmed.extend(bound.filter_map(|disk| disk.identity.confirmed()));
            assert!(confirmed.len() <= 1, "seed {seed}: {confirmed:?}");
        }
        for id in world.ids() {
            world.crash(id);
            world.with_ids.insert(id);
            world.start(id);
        }
        assert!(world.settle(LONG_MS, World::all_serve), "seed {seed}");
        world.pass(100);
        the_id(&world);
    }
}

#[test]
fn a_survivor_never_follows_the_ensemble_that_empty_servers_formed() {
    for epochs in [1, 3] {
        let mut world = serving(&Settings::default(), &[1, 2, 3]);
        let ours = the_id(&world);
        let history = lose(&mut world, &[2, 3]);
        form_another(&mut world, &[2, 3], epochs);
        let theirs = the_id(&world);
        world.start(1);
        world.pass(10_000);
        assert_eq!(world.zab(1).foreign_members(), [(2, theirs), (3, theirs)]);
        assert_eq!(world.zab(2).foreign_members(), [(1, ours)]);
        // The survivor's vote does not form a quorum with a member of the other ensemble either.
        world.crash(3);
        world.pass(10_000);
        assert_eq!(world.leader(), None);
        assert_eq!(world.server(1).tree, history);
        assert!(world.server(1).disk.replaced.is_empty());
    }
}

/// The learner must check the id itself, and not rely on the election to do so.
#[test]
fn a_survivor_refuses_a_foreign_leader_that_it_was_told_to_elect() {
    let mut world = serving(&Settings::default(), &[1, 2, 3]);
    let history = lose(&mut world, &[2, 3]);
    form_another(&mut world, &[2, 3], 3);
    world.crash(2);
    world.pass(2_000);
    world.start(1);
    world.forge_votes(3, 1_000);
    world.pass(10_000);
    assert!(world.zab(1).elections() > 0);
    assert_eq!((world.leader(), &world.server(1).tree), (None, &history));
}

#[test]
fn without_ids_the_replaced_history_is_of_unknown_lineage() {
    let mut world = serving(&Settings::default(), &[1, 2, 3]);
    lose(&mut world, &[2, 3]);
    world.with_ids = BTreeSet::from([1]);
    world.servers.get_mut(&3).unwrap().config.force_snapshot_sync = true;
    form_another(&mut world, &[2, 3], 1);
    world.start(1);
    assert!(world.settle(LONG_MS, |world| world.all_serve() && world.all_equal()));
    assert_eq!(world.server(1).disk.replaced, [HistoryRelation::Unknown]);
}

#[test]
fn recover_brings_the_ensemble_back_in_any_order() {
    let orders = [[1, 2, 3], [1, 3, 2], [2, 1, 3], [2, 3, 1], [3, 1, 2], [3, 2, 1]];
    let cases = orders.into_iter().flat_map(|order| (0..16).map(move |bits| (order, bits)));
    for (order, bits) in cases {
        let [dynamic, had_id, formed, while_stopped] = [1, 2, 4, 8].map(|bit| bits & bit != 0);
        let settings = Settings { dynamic, ..Settings::default() };
        let mut world = serving(&settings, if had_id { &[1, 2, 3] } else { &[] });
        let history = lose(&mut world, &[2, 3]);
        world.with_ids.extend([1, 2, 3]);
        if formed {
            form_another(&mut world, &[2, 3], 3);
            [2, 3].into_iter().for_each(|id| world.crash(id));
        }
        if while_stopped || !had_id {
            recover(&mut world, 1);
        }
        for id in order {
            world.start(id);
            world.pass(3_000);
        }
        if !while_stopped && had_id {
            recover(&mut world, 1);
        }
        assert_all_serve(&mut world, &history);
        assert!(RECOVERY_EPOCH_GAP < world.zab(1).epoch());
        if formed {
            assert_eq!(world.server(2).disk.replaced, [HistoryRelation::Foreign]);
            assert_eq!(world.server(3).disk.replaced, [HistoryRelation::Foreign]);
        }
    }
}

#[test]
fn recover_survives_crashes_at_any_step() {
    for seed in 0..200 {
        let mut rng = Random::new(seed);
        let settings = Settings { dynamic: seed % 2 == 0, ..Settings::default() };
        let mut world = serving(&settings, &[1, 2, 3]);
        let history = lose(&mut world, &[2, 3]);
        form_another(&mut world, &[2, 3], 2);
        recover(&mut world, 1);
        for _ in 0..400 {
            let id = rng.pick(&world.ids()).unwrap();
            match (rng.below(100), rng.pick(&world.events())) {
                (0..3, _) => world.crash(id),
                (3..20, _) => world.start(id),
                (_, Some(event)) => world.run(event),
                (_, None) => world.now = world.next_deadline().unwrap_or(0).max(world.now),
            }
        }
        world.ids().into_iter().for_each(|id| world.start(id));
        assert_all_serve(&mut world, &history);
    }
}

#[test]
fn the_newest_survivor_wins_wherever_recover_runs() {
    let mut world = serving(&Settings { voters: 5, ..Settings::default() }, &[1, 2, 3, 4, 5]);
    world.crash(2);
    write(&mut world, 2);
    let history = lose(&mut world, &[3, 4, 5]);
    recover(&mut world, 2);
    world.start(1);
    world.start(2);
    world.pass(1_000);
    [3, 4, 5].into_iter().for_each(|id| world.start(id));
    assert_all_serve(&mut world, &history);
}

#[test]
fn a_leader_that_hears_of_the_recovery_after_choosing_its_epoch_skips_epochs_too() {
    let mut world = serving(&Settings { voters: 5, ..Settings::default() }, &[1, 2, 3, 4, 5]);
    world.crash(2);
    write(&mut world, 2);
    let history = lose(&mut world, &[3, 4, 5]);
    recover(&mut world, 2);
    let accepted = world.server(1).disk.accepted;
    [1, 3, 4].into_iter().for_each(|id| world.start(id));
    // A vote for server 1 does not show that the voter has lost its data.
    world.slots.clear();
    world.forge_votes(1, 1);
    assert!(world.settle(LONG_MS, |world| accepted < world.server(1).disk.accepted));
    world.start(2);
    let notification = world.slots.remove(&(2, 1)).expect("server 2 has sent its vote");
    world.input(1, Input::Notified { from: 2, notification });
    assert_all_serve(&mut world, &history);
    assert!(RECOVERY_EPOCH_GAP < world.zab(1).epoch());
}

#[test]
fn recover_changes_nothing_in_an_ensemble_that_has_a_quorum() {
    let mut world = serving(&Settings::default(), &[1, 2, 3]);
    world.crash(1);
    write(&mut world, 2);
    let (history, epoch) = (world.server(2).tree.clone(), world.zab(2).epoch());
    recover(&mut world, 1);
    world.start(1);
    assert_all_serve(&mut world, &history);
    assert_eq!(world.zab(1).epoch(), epoch);
}

#[test]
fn a_recovering_survivor_refuses_a_leader_without_an_id() {
    let mut world = serving(&Settings::default(), &[1, 2, 3]);
    let history = lose(&mut world, &[2, 3]);
    world.with_ids = BTreeSet::from([1]);
    form_another(&mut world, &[2, 3], 2);
    recover(&mut world, 1);
    world.start(1);
    world.pass(10_000);
    assert_eq!(world.zab(1).refused_without_id(), [world.leader().unwrap()]);
    assert_eq!(world.server(1).tree, history);
}

#[test]
fn overruled_members_wait_for_the_survivor_until_one_of_them_is_recovered() {
    let mut world = serving(&Settings::default(), &[1, 2, 3]);
    lose(&mut world, &[2, 3]);
    form_another(&mut world, &[2, 3], 1);
    let history = world.server(2).tree.clone();
    recover(&mut world, 1);
    world.start(1);
    let overruled =
        |id, world: &World| world.server(id).disk.identity.standing == Standing::Abandoned;
    assert!(world.settle(LONG_MS, |world| overruled(2, world) && overruled(3, world)));
    world.crash(1);
    world.pass(10_000);
    assert_eq!(world.leader(), None);
    recover(&mut world, 2);
    assert_all_serve(&mut world, &history);
}

#[test]
fn of_two_recoveries_with_different_ids_one_wins_for_good() {
    let mut world = serving(&Settings { voters: 5, ..Settings::default() }, &[]);
    let history = lose(&mut world, &[3, 4, 5]);
    world.with_ids.extend(1..=5);
    [1, 2].into_iter().for_each(|id| recover(&mut world, id));
    world.ids().into_iter().for_each(|id| world.start(id));
    assert_all_serve(&mut world, &history);
}

/// The survivor's zxids also occur in the new ensemble, so a DIFF would leave it with a wrong tree.
#[test]
fn a_survivor_without_an_id_gets_a_snapshot_from_an_ensemble_that_began_empty() {
    let mut world = serving(&Settings::default(), &[]);
    lose(&mut world, &[2, 3]);
    world.with_ids.extend([1, 2, 3]);
    form_another(&mut world, &[2, 3], 1);
    let history = world.server(2).tree.clone();
    world.start(1);
    assert_all_serve(&mut world, &history);
    assert_eq!(world.server(1).disk.replaced, [HistoryRelation::Unknown]);
}

/// Server 1 has znodes up to `last`, and no id. Servers 2 and 3 have founded an ensemble.
fn grown_without_the_old_server(last: Zxid) -> (World, Vec<Proposal>) {
    let mut world = World::new(&Settings::default());
    world.with_ids.extend([1, 2, 3]);
    world.check.split = true;
    let history = vec![common::proposal(last.epoch(), last.counter())];
    let disk = &mut world.servers.get_mut(&1).unwrap().disk;
    (disk.accepted, disk.current) = (last.epoch(), last.epoch());
    (disk.log, disk.has_znodes) = (history.clone(), true);
    form_another(&mut world, &[2, 3], 1);
    (world, history)
}

#[test]
fn a_server_that_ran_alone_refuses_new_members_that_began_empty_until_it_is_recovered() {
    for epoch in [0, 2] {
        let (mut world, history) = grown_without_the_old_server(Zxid::new(epoch, 1));
        let theirs = the_id(&world);
        world.start(1);
        world.pass(10_000);
        assert_eq!(world.zab(1).foreign_members(), [(2, theirs), (3, theirs)]);
        recover(&mut world, 1);
        assert_all_serve(&mut world, &history);
    }
}

#[test]
fn a_leader_with_a_copy_of_a_standalone_history_does_not_call_it_empty() {
    let mut world = World::new(&Settings { force_snapshot_sync: true, ..Settings::default() });
    world.with_ids.extend([1, 2, 3]);
    world.check.split = true;
    let history = vec![common::proposal(0, 1)];
    let disk = &mut world.servers.get_mut(&1).unwrap().disk;
    (disk.log, disk.has_znodes) = (history.clone(), true);
    [1, 3].into_iter().for_each(|id| world.start(id));
    assert!(world.settle(LONG_MS, |world| world.server(3).tree == history));
    // The leader is lost while the snapshot is being saved, so its id and its epoch are not saved.
    world.stalled.insert(3);
    world.pass(100);
    world.crash(1);
    world.pass(100);
    world.stalled.clear();
    world.start(2);
    assert!(world.settle(LONG_MS, World::all_serve));
    assert!(!world.zab(3).identity().founded);
    world.start(1);
    assert_all_serve(&mut world, &history);
}

#[test]
fn a_recovery_continues_above_the_epoch_of_the_backup_whichever_survivor_leads() {
    let mut world = serving(&Settings { voters: 5, ..Settings::default() }, &[1, 2, 3, 4, 5]);
    world.crash(2);
    write(&mut world, 2);
    let history = lose(&mut world, &[3, 4, 5]);
    [1, 2].into_iter().for_each(|id| world.start(id));
    world.input(2, Input::Recovery(Some(7_000)));
    world.pass(1_000);
    [3, 4, 5].into_iter().for_each(|id| world.start(id));
    assert_all_serve(&mut world, &history);
    assert!(7_000 < world.zab(1).epoch());
}

/// With `zookeeper.db.autocreate=false` an empty server starts at zxid -1, and has no vote.
#[test]
fn empty_servers_that_may_not_create_a_database_take_part_in_a_recovery() {
    let mut world = serving(&Settings::default(), &[1, 2, 3]);
    let history = lose(&mut world, &[2, 3]);
    for id in [2, 3] {
        world.servers.get_mut(&id).unwrap().disk.untrusted = true;
        world.start(id);
    }
    world.start(1);
    world.pass(10_000);
    assert_eq!(world.leader(), None);
    recover(&mut world, 1);
    assert_all_serve(&mut world, &history);
}

#[test]
fn an_older_survivor_does_not_lead_the_recovery_that_a_newer_one_has_requested() {
    let mut world = serving(&Settings { voters: 5, ..Settings::default() }, &[1, 2, 3, 4, 5]);
    world.crash(2);
    write(&mut world, 2);
    let history = lose(&mut world, &[3, 4, 5]);
    recover(&mut world, 1);
    world.start(1);
    world.start(2);
    world.pass(1_000);
    // Server 1 falls silent, and server 2 starts a new round that the empty servers join.
    (2..=5).for_each(|id| assert!(world.cut.insert((1, id))));
    let notification = common::alone::vote(ServerState::Looking, 3, Zxid::ZERO, 50, 0);
    world.input(2, Input::Notified { from: 3, notification });
    world.mute_links = true;
    [3, 4].into_iter().for_each(|id| world.start(id));
    world.pass(10_000);
    assert_eq!(world.leader(), None);
    world.mute_links = false;
    world.heal();
    assert_all_serve(&mut world, &history);
}

/// A server that sees a quorum in the first vote it gets is FOLLOWING before its own vote arrives.
#[test]
fn a_leader_that_the_recovering_server_already_follows_skips_epochs_too() {
    let mut world = serving(&Settings::default(), &[1, 2, 3]);
    let history = lose(&mut world, &[]);
    recover(&mut world, 1);
    [1, 2].into_iter().for_each(|id| world.start(id));
    let notification = world.slots.remove(&(2, 1)).expect("server 2 has sent its vote");
    world.input(1, Input::Notified { from: 2, notification });
    while world.zab(1).state() == ServerState::Looking {
        world.slots.remove(&(1, 2));
        world.now += 1;
        world.run(Event::Timeout(1));
    }
    assert_eq!(world.zab(1).state(), ServerState::Following);
    assert_all_serve(&mut world, &history);
    assert!(RECOVERY_EPOCH_GAP < world.zab(2).epoch());
    assert_ne!(world.zab(2).identity().recovery, 0);
}

/// The newer survivor follows a leader that the empty servers have elected while it was down.
#[test]
fn an_older_survivor_does_not_join_a_recovery_because_the_newer_one_follows_it() {
    let mut world = serving(&Settings { voters: 5, ..Settings::default() }, &[1, 2, 3, 4, 5]);
    world.crash(2);
    write(&mut world, 2);
    lose(&mut world, &[3, 4, 5]);
    [2, 3, 4].into_iter().for_each(|id| world.start(id));
    let (zxid, epoch) = (world.zab(2).applied(), world.zab(2).applied().epoch());
    let mut notification = common::alone::vote(ServerState::Following, 2, zxid, 1, epoch.into());
    let mut identity = world.zab(2).identity().clone();
    identity.recovering = true;
    notification.identity = Some(Box::new(identity));
    world.mute_links = true;
    world.input(2, Input::Notified { from: 1, notification });
    world.pass(10_000);
    assert_eq!(world.leader(), None);
}

/// Both recoveries skip to the same epoch, so equal zxids name different transactions.
#[test]
fn the_survivor_of_another_recovery_gets_a_snapshot_and_keeps_its_history() {
    let mut world = serving(&Settings::default(), &[1, 2, 3]);
    let before = lose(&mut world, &[3]);
    recover(&mut world, 1);
    [1, 3].into_iter().for_each(|id| world.start(id));
    assert_all_serve(&mut world, &before);
    write(&mut world, 2);
    lose(&mut world, &[3]);
    recover(&mut world, 2);
    [2, 3].into_iter().for_each(|id| world.start(id));
    assert_all_serve(&mut world, &before);
    write(&mut world, 5);
    let history = world.server(2).tree.clone();
    world.start(1);
    assert_all_serve(&mut world, &history);
    assert_eq!(world.server(1).disk.replaced.last(), Some(&HistoryRelation::Foreign));
}

#[test]
fn recover_overrules_an_ensemble_that_has_removed_the_survivor() {
    let mut world = serving(&Settings { dynamic: true, ..Settings::default() }, &[1, 2, 3]);
    let history = lose(&mut world, &[2, 3]);
    form_another(&mut world, &[2, 3], 1);
    let mut pair = common::ensemble(3, 0);
    pair.servers.remove(&1);
    assert!(world.change_members(world.leader().unwrap(), &pair));
    world.pass(1_000);
    recover(&mut world, 1);
    world.start(1);
    assert_all_serve(&mut world, &history);
    assert!(world.zab(2).members().is_voter(1));
}

/// Servers 2 and 3 are a quorum that does not know the id. (Simulator seed 9201233.)
#[test]
fn a_leader_without_an_id_waits_for_a_slow_learner_that_has_one() {
    let mut world = serving(&Settings::default(), &[1, 2, 3]);
    let id = the_id(&world);
    world.ids().into_iter().for_each(|id| world.crash(id));
    for id in [2, 3] {
        world.servers.get_mut(&id).unwrap().disk.identity = Default::default();
    }
    world.stalled.extend([1, 2]);
    world.ids().into_iter().for_each(|id| world.start(id));
    world.pass(600);
    world.stalled.remove(&2);
    world.pass(200);
    assert_eq!(world.leader(), Some(3));
    world.stalled.clear();
    assert!(world.settle(LONG_MS, World::all_serve));
    world.pass(100);
    assert_eq!(the_id(&world), id);
}

/// The empty server votes only to help the recovery. (Simulator seed 9300643.)
#[test]
fn a_server_that_may_not_create_a_database_founds_no_ensemble_when_the_survivor_fails() {
    let mut world = serving(&Settings::default(), &[1, 2, 3]);
    lose(&mut world, &[2, 3]);
    world.servers.get_mut(&2).unwrap().disk.untrusted = true;
    recover(&mut world, 1);
    world.stalled.insert(1);
    [1, 2].into_iter().for_each(|id| world.start(id));
    world.pass(1_000);
    world.crash(1);
    world.start(3);
    world.pass(LONG_MS);
    assert_eq!(world.leader(), None);
}

/// The member may hold the last copy of writes that the survivor lacked. (Seed 9407779.)
#[test]
fn a_member_that_has_missed_the_recovery_keeps_its_history() {
    let mut world = serving(&Settings::default(), &[1, 2, 3]);
    world.crash(1);
    write(&mut world, 2);
    world.start(1);
    let history = lose(&mut world, &[3]);
    recover(&mut world, 1);
    [1, 3].into_iter().for_each(|id| world.start(id));
    assert_all_serve(&mut world, &history);
    let before = snapshots_sent(&world);
    world.start(2);
    assert_all_serve(&mut world, &history);
    assert_eq!(world.server(2).disk.replaced.last(), Some(&HistoryRelation::Foreign));
    // A TRUNC would leave dropped writes in its tree if one of its snapshots held them.
    assert_eq!(snapshots_sent(&world), before + 1);
}

/// It has files from a requested snapshot, or from a time with `syncEnabled=true`.
#[test]
fn an_observer_in_memory_that_has_missed_the_recovery_keeps_its_files() {
    let settings = Settings { observers: 1, ..Settings::default() };
    let mut world = serving(&settings, &[1, 2, 3, 4]);
    let history = lose(&mut world, &[2, 3]);
    world.servers.get_mut(&4).unwrap().config.observers.in_memory = true;
    recover(&mut world, 1);
    [1, 2, 3].into_iter().for_each(|id| world.start(id));
    assert_all_serve(&mut world, &history);
    world.start(4);
    assert_all_serve(&mut world, &history);
    assert_eq!(world.server(4).disk.replaced.last(), Some(&HistoryRelation::Foreign));
}

#[test]
fn an_observer_master_sends_a_snapshot_to_an_observer_with_an_unrelated_history() {
    let mut world = serving(&Settings { observers: 1, masters: true, ..Settings::default() }, &[]);
    lose(&mut world, &[1, 2, 3]);
    world.with_ids.extend([1, 2, 3, 4]);
    form_another(&mut world, &[1, 2, 3], 1);
    let (history, before) = (world.server(2).tree.clone(), snapshots_sent(&world));
    world.start(4);
    assert_all_serve(&mut world, &history);
    assert_eq!(snapshots_sent(&world), before + 1);
}

/// Server 2 has the epoch of the overruled ensemble but none of its transactions. The survivor
/// learns that ensemble's id only from server 2, and server 3 joins only if the id is on its list.
#[test]
fn an_overruled_member_without_transactions_keeps_the_id_over_a_restart() {
    let mut world = serving(&Settings::default(), &[1, 2, 3]);
    let history = lose(&mut world, &[2, 3]);
    [2, 3].into_iter().for_each(|id| world.start(id));
    assert!(world.settle(LONG_MS, World::all_serve));
    world.pass(100);
    let overruled = the_id(&world);
    let empty = world.server(2).disk.clone();
    write(&mut world, 2);
    [2, 3].into_iter().for_each(|id| world.crash(id));
    let disk = &mut world.servers.get_mut(&2).unwrap().disk;
    *disk = empty;
    disk.identity.standing = Standing::Abandoned;
    world.start(2);
    assert_eq!(world.zab(2).identity().id, overruled);
    recover(&mut world, 1);
    world.start(1);
    assert_all_serve(&mut world, &history);
    world.start(3);
    assert_all_serve(&mut world, &history);
}

/// Starts a server on a directory that `oxkeeper backup restore` has written in `epoch`.
fn start_restored(world: &mut World, id: ServerId, epoch: u32) {
    world.check.split = true;
    world.lose_disk(id);
    let disk = &mut world.servers.get_mut(&id).unwrap().disk;
    (disk.accepted, disk.current) = (epoch, epoch);
    disk.snapshots = vec![(Zxid::new(epoch, 0), Vec::new())];
    (disk.identity.id, disk.identity.standing) = (EnsembleId(id as u64), Standing::Proposed(epoch));
    world.start(id);
}

#[test]
fn a_member_that_was_restored_alone_neither_replaces_nor_stops_the_others() {
    for seed in 0..30 {
        let (mut world, mut rng) = (serving(&Settings::default(), &[]), Random::new(seed));
        for id in world.ids() {
            world.with_ids.insert(id);
            restart(&mut world, id);
        }
        start_restored(&mut world, 3, 1_010);
        for writes in 3..8 {
            let stopped = [&[1][..], &[2], &[1, 2], &[1, 3], &[3, 2, 1]][rng.below(5)];
            stopped.iter().for_each(|id| world.crash(*id));
            for id in stopped {
                world.pass(rng.below(3_000) as u64);
                world.start(*id);
            }
            assert!(world.settle(LONG_MS, |world| {
                // They would refuse it afterward, but lose the time of an election.
                assert!(![1, 2].map(|id| world.zab(id).leader()).contains(&Some(3)), "seed {seed}");
                [1, 2].iter().all(|id| world.server(*id).serving)
            }));
            assert!(!world.server(3).serving, "seed {seed}");
            assert_eq!([1, 2].map(|id| world.server(id).tree.len()), [writes; 2], "seed {seed}");
            write(&mut world, 1);
        }
    }
}

#[test]
fn members_that_were_restored_together_agree_on_one_id() {
    let mut world = World::new(&Settings::default());
    world.with_ids.extend([1, 2, 3]);
    for batch in [&[1, 2][..], &[3]] {
        batch.iter().for_each(|id| start_restored(&mut world, *id, 1_001));
        assert!(world.settle(LONG_MS, World::all_serve));
        write(&mut world, 1);
        the_id(&world);
    }
}

#[test]
fn a_request_for_recovery_that_meets_a_leader_of_the_same_ensemble_is_reported_as_dropped() {
    for is_first in [true, false] {
        let mut world = serving(&Settings::default(), &[1, 2, 3]);
        world.crash(1);
        if is_first {
            (2..=3).for_each(|id| world.crash(id));
        }
        world.pass(5_000);
        world.start(1);
        world.input(1, Input::Recovery(Some(0)));
        if is_first {
            world.start(2);
        }
        assert!(world.settle(LONG_MS, World::all_serve));
        // The server may read the request once more before its disk has removed it.
        world.input(1, Input::Recovery(Some(0)));
        assert_eq!(RECOVERY_EPOCH_GAP < world.zab(1).epoch(), is_first);
        assert_eq!(world.zab(1).has_dropped_recovery(), !is_first);
    }
}

/// Each has run standalone, so equal zxids name different transactions. Server 3 leads.
#[test]
fn former_standalone_servers_get_a_snapshot_whatever_their_zxid_is() {
    for (masters, writes) in [(false, [3, 3, 3, 3]), (false, [1, 2, 3, 5]), (true, [3, 3, 3, 2])] {
        let mut world = World::new(&Settings { observers: 1, masters, ..Settings::default() });
        world.with_ids.extend([1, 2, 3, 4]);
        world.check.split = true;
        for (id, writes) in (1..).zip(writes) {
            let write = |counter| {
                let zxid = Zxid::new(0, counter);
                Proposal { zxid, payload: common::payload(zxid, &format!("only on {id}")) }
            };
            let disk = &mut world.servers.get_mut(&id).unwrap().disk;
            (disk.log, disk.has_znodes) = ((1..=writes).map(write).collect(), true);
        }
        let history = world.server(3).disk.log.clone();
        [3, 2, 1, 4].into_iter().for_each(|id| world.start(id));
        assert_all_serve(&mut world, &history);
        for id in [1, 2, 4] {
            assert_eq!(world.server(id).disk.replaced, [HistoryRelation::Unknown], "server {id}");
        }
    }
}
