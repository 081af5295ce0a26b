//! Empty servers that may not found an ensemble. Source: `docs/spec/kubernetes.md` 8.6.

use oxkeeper_proto::ServerId;
use oxkeeper_proto::quorum::ServerState;
use oxkeeper_zab::Input;

use crate::common::{Settings, World};

const LONG_MS: u64 = 60_000;

fn start_waiting(world: &mut World, id: ServerId) {
    world.servers.get_mut(&id).unwrap().config.members.may_found = false;
    world.start(id);
}

#[test]
fn empty_servers_elect_no_leader_until_they_may() {
    for voters in [1, 3] {
        let mut world = World::new(&Settings { voters, ..Settings::default() });
        (1..=voters).for_each(|id| start_waiting(&mut world, id));
        world.pass(LONG_MS);
        assert!((1..=voters).all(|id| world.zab(id).elections() == 0));
        (1..=voters).for_each(|id| world.input(id, Input::MayFound(true)));
        assert!(world.settle(LONG_MS, World::all_serve));
    }
}

#[test]
fn a_waiting_server_does_not_follow_an_empty_leader() {
    let mut world = World::new(&Settings::default());
    start_waiting(&mut world, 1);
    world.start(2);
    assert!(!world.settle(LONG_MS, |world| world.zab(1).state() != ServerState::Looking));
    assert!(world.zab(2).elections() > 0);
}

#[test]
fn a_waiting_server_joins_an_ensemble_that_it_has_led() {
    let mut world = World::new(&Settings::default());
    (1..=3).for_each(|id| world.start(id));
    assert!(world.settle(LONG_MS, World::all_serve));
    let leader = world.leader().unwrap();
    world.propose(leader);
    world.pass(100);
    world.lose_disk(leader);
    start_waiting(&mut world, leader);
    assert!(world.settle(LONG_MS, |world| world.all_serve() && world.all_equal()));
    assert!(!world.server(leader).tree.is_empty());
}
