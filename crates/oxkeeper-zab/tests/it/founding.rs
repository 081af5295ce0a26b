//! Empty servers that may not found an ensemble.
//! Source: `docs/spec/kubernetes.md` 8.6 and `docs/spec/quorum-protocol.md` 4.2.

use oxkeeper_proto::quorum::ServerState;
use oxkeeper_proto::{ServerId, Zxid};
use oxkeeper_zab::{Config, Input, Voted};

use crate::common::alone::{Alone, config, vote};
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
fn emptied_servers_that_know_their_voters_wait_for_all_of_them() {
    let mut world = World::new(&Settings::default());
    for id in [1, 2] {
        world.servers.get_mut(&id).unwrap().config.members.voted =
            Voted::new([1, 2, 3].into(), false);
        world.start(id);
    }
    world.pass(LONG_MS);
    assert_eq!(world.leader(), None);
    world.start(3);
    assert!(world.settle(LONG_MS, World::all_serve));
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

/// Servers 2 and 3 have lost their disks and have heard from server 1, which has then stopped.
fn after_the_survivor_has_stopped() -> World {
    let mut world = World::new(&Settings::default());
    (1..=3).for_each(|id| world.start(id));
    assert!(world.settle(LONG_MS, World::all_serve));
    world.propose(world.leader().unwrap());
    world.pass(100);
    world.check.split = true;
    world.crash(1);
    (2..=3).for_each(|id| drop(world.lose_disk(id)));
    for id in 1..=3 {
        world.start(id);
        world.pass(1_000);
    }
    world.crash(1);
    world
}

#[test]
fn empty_servers_that_have_heard_of_data_found_no_ensemble_until_their_next_start() {
    let mut world = after_the_survivor_has_stopped();
    assert!(!world.settle(LONG_MS, |world| world.leader().is_some()));
    (2..=3).for_each(|id| world.crash(id));
    (2..=3).for_each(|id| world.start(id));
    assert!(world.settle(LONG_MS, World::all_serve));
}

#[test]
fn they_found_one_when_every_voter_answers_and_is_empty() {
    let mut world = after_the_survivor_has_stopped();
    world.pass(LONG_MS);
    world.lose_disk(1);
    world.start(1);
    assert!(world.settle(2_000, World::all_serve));
}

#[test]
fn an_empty_candidate_waits_for_a_voter_that_is_not_connected_yet() {
    let mut server = Alone::new(Config { fast_election: true, ..config(3, 3, 0) }, 0, 0, &[]);
    server.input(Input::ElectionLink { peer: 2, up: true });
    server.notify(2, vote(ServerState::Looking, 3, Zxid::ZERO, 1, 0));
    assert_eq!(server.zab.state(), ServerState::Looking);
    server.timeout();
    assert_eq!(server.zab.state(), ServerState::Leading);
}

#[test]
fn a_survivor_that_follows_an_empty_leader_does_not_count_as_empty() {
    let mut server = Alone::new(config(2, 3, 0), 0, 0, &[]);
    server.notify(1, vote(ServerState::Looking, 1, Zxid::new(4, 9), 0, 4));
    for _ in 0..2 {
        server.notify(1, vote(ServerState::Following, 3, Zxid::ZERO, 1, 0));
        server.notify(3, vote(ServerState::Leading, 3, Zxid::ZERO, 1, 0));
    }
    assert_eq!(server.zab.state(), ServerState::Looking);
}
