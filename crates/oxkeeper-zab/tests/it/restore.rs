//! An operator replaces the ensemble's tree. Source: `docs/spec/operations.md` 3.5.

use oxkeeper_zab::Lost;

use crate::common::{Settings, TICK_MS, World};

fn serving(settings: &Settings) -> World {
    let mut world = World::new(settings);
    world.ids().into_iter().for_each(|id| world.start(id));
    assert!(world.settle(10_000, World::all_serve));
    world
}

#[test]
fn the_leaders_new_tree_is_soon_that_of_all() {
    let mut world = serving(&Settings { voters: 5, observers: 1, ..Settings::default() });
    let leader = world.leader().unwrap();
    for _ in 0..3 {
        world.propose(leader);
    }
    world.restore(leader, 0);
    let restored = |world: &World| {
        let has =
            |id| world.server(id).tree.last().is_some_and(|last| *last.payload == *b"restored");
        world.all_serve() && world.ids().into_iter().all(has)
    };
    assert!(world.settle(4 * TICK_MS, restored));
    assert_eq!(world.server(leader).tree.len(), 4, "what was under way comes before it");
    assert_eq!(world.zab(leader).last_loss(), Some(&Lost::Restored));
}

#[test]
fn a_leader_that_fails_meanwhile_takes_its_new_tree_along() {
    let mut world = serving(&Settings::default());
    let leader = world.leader().unwrap();
    world.propose(leader);
    assert!(world.settle(TICK_MS, World::all_equal));
    world.restore(leader, 0);
    world.crash(leader);
    let others_serve = |world: &World| world.leader().is_some_and(|next| next != leader);
    assert!(world.settle(10 * TICK_MS, others_serve));
    world.propose(world.leader().unwrap());
    world.start(leader);
    assert!(world.settle(20 * TICK_MS, |world| world.all_serve() && world.all_equal()));
    assert_eq!(world.server(leader).tree.len(), 2);
}

#[test]
fn only_a_leader_restores() {
    let mut world = serving(&Settings::default());
    let follower = world.ids().into_iter().find(|id| Some(*id) != world.leader()).unwrap();
    world.restore(follower, 0);
    world.pass(4 * TICK_MS);
    assert!(world.all_serve() && world.server(follower).tree.is_empty());
}

#[test]
fn the_ensemble_goes_on_in_an_epoch_above_the_backups() {
    for crashes in [false, true] {
        let mut world = serving(&Settings::default());
        let leader = world.leader().unwrap();
        world.restore(leader, 70);
        assert!(world.settle(TICK_MS, |world| !world.server(leader).disk.snapshots.is_empty()));
        if crashes {
            world.crash(leader);
            world.start(leader);
        }
        assert!(world.settle(20 * TICK_MS, |world| world.all_serve() && world.all_equal()));
        assert_eq!(world.server(leader).tree.len(), 1);
        assert_eq!(world.zab(leader).epoch(), 71);
    }
}

#[test]
fn the_others_go_on_if_the_leaders_disk_hangs_during_a_restore() {
    let mut world = serving(&Settings::default());
    let leader = world.leader().unwrap();
    world.stalled.insert(leader);
    world.restore(leader, 0);
    let others_serve = |world: &World| world.leader().is_some_and(|next| next != leader);
    assert!(world.settle(70 * TICK_MS, others_serve));
}
