//! Leadership transfer. Source: `docs/spec/quorum-protocol.md` 15.8.

use oxkeeper_proto::ServerId;
use oxkeeper_zab::{Input, Lost};

use crate::common::{Settings, TICK_MS, World};

fn serving(settings: &Settings) -> (World, ServerId) {
    let mut world = World::new(settings);
    world.ids().into_iter().for_each(|id| world.start(id));
    assert!(world.settle(10_000, World::all_serve));
    let leader = world.leader().expect("all serve");
    world.propose(leader);
    assert!(world.settle(TICK_MS, World::all_equal));
    (world, leader)
}

fn leads(world: &World, id: ServerId) -> bool {
    world.all_serve() && world.leader() == Some(id)
}

#[test]
fn the_named_member_leads_without_an_election() {
    let (mut world, leader) = serving(&Settings { voters: 5, observers: 1, ..Settings::default() });
    for to in world.ids().into_iter().filter(|id| *id != leader && *id != 6) {
        let from = world.leader().unwrap();
        world.propose(from);
        let (since, votes) = (world.now, world.slots.len());
        world.hand_over(from, Some(to));
        assert!(world.settle(2 * TICK_MS, |world| leads(world, to)), "{to} leads soon");
        assert!(world.now - since <= TICK_MS, "{} ms", world.now - since);
        assert!(world.slots.len() <= votes, "nobody votes");
    }
}

/// The old leader commits the requests that it has accepted, and the new one gets the others.
#[test]
fn what_is_under_way_is_neither_lost_nor_repeated() {
    let (mut world, leader) = serving(&Settings::default());
    let learner = world.ids().into_iter().find(|id| *id != leader).unwrap();
    for _ in 0..3 {
        world.propose(leader);
        world.forward(learner);
    }
    let epoch = world.zab(leader).epoch();
    world.hand_over(leader, None);
    world.forward(learner);
    let next = |world: &World| world.all_serve() && world.zab(leader).epoch() > epoch;
    assert!(world.settle(2 * TICK_MS, next));
    assert!(world.settle(2 * TICK_MS, World::all_equal));
    assert_eq!(world.server(leader).tree.len(), 8);
    assert!(world.server(learner).waiting.is_empty());
}

#[test]
fn a_member_that_is_not_there_gets_nothing() {
    let (mut world, leader) = serving(&Settings::default());
    let others: Vec<_> = world.ids().into_iter().filter(|id| *id != leader).collect();
    world.crash(others[0]);
    world.pass(10);
    world.hand_over(leader, Some(others[0]));
    world.pass(TICK_MS);
    assert!(leads(&world, leader), "asked for in vain");
    world.hand_over(leader, None);
    assert!(world.settle(4 * TICK_MS, |world| leads(world, others[1])));
}

/// Apache ZooKeeper ignores HANDOVER. If all followers do, they elect the next leader.
#[test]
fn members_without_handover_support_hold_an_election() {
    let mut world = World::new(&Settings::default());
    world.without_handover = [1, 2].into();
    world.ids().into_iter().for_each(|id| world.start(id));
    assert!(world.settle(10_000, World::all_serve));
    let leader = world.leader().unwrap();
    assert_eq!(leader, 3, "the highest id wins");
    world.propose(leader);
    world.hand_over(leader, None);
    assert!(world.settle(20 * TICK_MS, |world| {
        world.all_serve() && world.leader().is_some_and(|next| next != leader)
    }));
    assert_eq!(world.zab(leader).last_loss(), Some(&Lost::SteppedDown));
}

/// Only one of two followers supports HANDOVER. As the transferee, it would wait for the other
/// until `initLimit` ends.
#[test]
fn no_transferee_is_named_whose_quorum_lacks_handover_support() {
    let mut world = World::new(&Settings::default());
    world.without_handover = [2].into();
    world.ids().into_iter().for_each(|id| world.start(id));
    assert!(world.settle(10_000, World::all_serve));
    world.propose(3);
    assert!(world.settle(TICK_MS, World::all_equal));
    world.hand_over(3, None);
    assert!(world.settle(1_000, |world| world.zab(3).last_loss().is_some()));
    world.crash(3);
    assert!(world.settle(2 * TICK_MS, World::all_serve), "the others elect at once");
}

#[test]
fn a_leader_stays_if_the_others_have_no_quorum_without_it() {
    let (mut world, leader) = serving(&Settings { voters: 2, observers: 1, ..Settings::default() });
    world.without_handover = world.ids().into_iter().collect();
    world.hand_over(leader, None);
    world.pass(TICK_MS);
    assert!(leads(&world, leader));
    world.propose(leader);
    assert!(world.settle(TICK_MS, |world| world.server(leader).tree.len() == 2));
}

/// The transferee fails before the others connect to it.
#[test]
fn a_lost_transferee_costs_an_election_and_nothing_else() {
    let (mut world, leader) = serving(&Settings::default());
    let transferee = world.ids().into_iter().find(|id| *id != leader).unwrap();
    world.propose(leader);
    world.settle(1_000, World::all_equal);
    world.hand_over(leader, Some(transferee));
    world.crash(transferee);
    assert!(world.settle(20_000, World::all_serve));
    world.start(transferee);
    assert!(world.settle(20_000, |world| world.all_serve() && world.all_equal()));
    assert_eq!(world.server(transferee).tree.len(), 2);
}

#[test]
fn only_a_leader_can_give_leadership() {
    let (mut world, leader) = serving(&Settings::default());
    let learner = world.ids().into_iter().find(|id| *id != leader).unwrap();
    world.input(learner, Input::Handover(Some(learner)));
    world.pass(TICK_MS);
    assert!(leads(&world, leader));
}
