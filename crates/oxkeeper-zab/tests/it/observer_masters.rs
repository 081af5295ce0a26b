//! Followers that serve observers in place of the leader.

use oxkeeper_proto::ServerId;
use oxkeeper_proto::quorum::ServerState;
use oxkeeper_zab::LinkId;

use crate::common;
use crate::common::{Event, Settings, World};

/// Three voters, and observers that serve.
fn observed(observers: i64) -> World {
    let mut world = World::new(&Settings { observers, masters: true, ..Settings::default() });
    world.ids().into_iter().for_each(|id| world.start(id));
    assert!(world.settle(60_000, World::all_serve));
    world
}

fn leader(world: &World) -> ServerId {
    world.leader().expect("someone leads")
}

fn master(world: &World, observer: ServerId) -> ServerId {
    world.zab(observer).observer_master().expect("it observes")
}

fn link(world: &World, observer: ServerId) -> LinkId {
    world.server(observer).my_link.expect("it has a master")
}

/// Runs the ensemble, but delivers no packet to the learner on the link `held`.
fn run_without(world: &mut World, held: LinkId) {
    let goes = |event: &Event| !matches!(event, Event::ToLearner(link) if *link == held);
    while let Some(event) = world.events().into_iter().find(goes) {
        world.run(event);
    }
}

#[test]
fn observers_spread_over_the_followers_and_leave_the_leader_alone() {
    let world = observed(12);
    assert_eq!(world.zab(leader(&world)).learners().count(), 2);
    let followers = world.ids().into_iter().filter(|id| *id <= 3 && *id != leader(&world));
    let served: Vec<_> = followers.map(|id| world.zab(id).learners().count()).collect();
    assert_eq!(served.iter().sum::<usize>(), 12);
    assert!(served.iter().all(|served| 2 < *served), "{served:?}");
}

#[test]
fn an_observer_turns_to_the_next_follower_when_its_own_is_gone() {
    let mut world = observed(1);
    let first = master(&world, 4);
    world.crash(first);
    assert!(world.settle(60_000, |world| {
        world.server(4).serving && world.all_serve() && master(world, 4) != first
    }));
    assert_ne!(master(&world, 4), leader(&world));
}

/// The observer has commits that are still on their way to its new master. A truncation would show
/// its clients an older state, and would reload the whole tree.
#[test]
fn an_observer_that_is_ahead_of_its_next_master_is_not_truncated() {
    let mut world = observed(1);
    let (leader, first) = (leader(&world), master(&world, 4));
    let second = 6 - leader - first;
    let held = link(&world, second);
    for _ in 0..3 {
        world.propose(leader);
        run_without(&mut world, held);
    }
    let ahead = world.zab(4).applied();
    assert!(world.zab(second).applied() < ahead);
    // The observer's link breaks. Both followers are up, so it tries the next master in its order.
    world.partition(4, first);
    while world.zab(4).observer_master() != Some(second) || world.server(4).my_link.is_none() {
        run_without(&mut world, held);
        world.now = world.next_deadline().unwrap_or(world.now).max(world.now);
    }
    run_without(&mut world, held);
    assert!(!world.server(4).serving, "it waits for its master to have the same");
    assert_eq!(world.zab(4).applied(), ahead);
    assert!(world.settle(60_000, |world| world.all_serve() && world.all_equal()));
    assert_eq!(world.zab(second).sync_counts().trunc, 0);
    assert_eq!(world.zab(second).sync_counts().diff, 1);
}

/// The syncs of a master's own clients and of its observers share one queue.
#[test]
fn every_sync_gets_its_own_answer_after_what_it_must_see() {
    let mut world = observed(2);
    let (leader, follower) = (leader(&world), master(&world, 4));
    for round in 0..30 {
        world.propose(leader);
        for id in [4, follower, 5, 4, follower].into_iter().cycle().skip(round % 5).take(5) {
            // The world checks what is applied when the answer comes.
            world.sync(id);
        }
        if round % 3 == 0 {
            world.settle(0, |_| false);
        }
    }
    world.settle(0, |_| false);
    assert!([4, 5, follower].into_iter().all(|id| world.server(id).syncs.is_empty()));
}

#[test]
fn what_observers_forward_reaches_the_leader() {
    let mut world = observed(2);
    world.forward(4);
    world.forward(5);
    assert!(world.settle(0, |world| world.server(5).tree.len() == 2 && world.all_equal()));
    assert!([4, 5].into_iter().all(|id| world.server(id).waiting.is_empty()), "both are answered");
}

/// No follower exists that could serve the observers, so the leader serves them itself.
#[test]
fn observers_of_a_single_voter_turn_to_it() {
    let settings = Settings { voters: 1, observers: 1, masters: true, ..Settings::default() };
    let mut world = World::new(&settings);
    world.start(1);
    world.start(2);
    assert!(world.settle(60_000, |world| world.all_serve() && world.server(2).serving));
    assert_eq!(world.zab(2).observer_master(), Some(1));
}

/// The observer runs with `syncEnabled=false`.
#[test]
fn an_observer_that_keeps_its_history_in_memory_writes_all_of_it_before_it_votes() {
    let settings = Settings { observers: 1, in_memory: true, dynamic: true, ..Settings::default() };
    let mut world = World::new(&settings);
    world.ids().into_iter().for_each(|id| world.start(id));
    assert!(world.settle(60_000, World::all_serve));
    for _ in 0..3 {
        world.propose(leader(&world));
    }
    assert!(world.settle(0, |world| world.server(4).tree.len() == 3));
    // The observer keeps its history in memory through a change of leader.
    world.crash(leader(&world));
    assert!(world.settle(60_000, World::all_serve));
    assert_eq!(world.zab(4).applied().counter(), 3);
    let disk = &world.server(4).disk;
    assert!(disk.log.is_empty() && disk.current == 0);

    world.ids().into_iter().for_each(|id| world.start(id));
    assert!(world.settle(60_000, World::all_serve));
    let leader = leader(&world);
    assert!(world.change_members(leader, &common::ensemble(4, 0)));
    let votes = |world: &World| {
        world.all_serve() && world.zab(4).state() == ServerState::Following && world.all_equal()
    };
    assert!(world.settle(60_000, votes));
    world.crash(4);
    world.start(4);
    assert_eq!(world.server(4).tree.len(), 4);
    assert_eq!(world.zab(4).epoch(), world.zab(leader).epoch());
}

/// A follower also writes its history when it synchronizes, but a leader has no such step.
#[test]
fn a_promoted_observer_writes_its_history_before_it_leads() {
    let settings = Settings { observers: 1, in_memory: true, dynamic: true, ..Settings::default() };
    let mut world = World::new(&settings);
    world.ids().into_iter().for_each(|id| world.start(id));
    assert!(world.settle(60_000, World::all_serve));
    let first = leader(&world);
    world.propose(first);
    assert!(world.change_members(first, &common::ensemble(4, 0)));
    assert!(world.settle(60_000, |world| world.server(4).tree.len() == 2));
    world.crash(first);
    assert!(world.settle(60_000, |world| world.leader() == Some(4) && world.all_serve()));
    world.crash(4);
    world.start(4);
    assert_eq!(world.server(4).tree.len(), 2);
}

/// A SNAP would disconnect the clients that the observer has held through the election.
#[test]
fn a_master_keeps_more_proposals_in_memory_for_the_hold_time() {
    const HOLD_MS: u64 = 10_000;
    for (delay_ms, reads_log) in [(0, false), (HOLD_MS, true)] {
        let settings =
            Settings { observers: 1, masters: true, commit_log_count: 2, ..Settings::default() };
        let mut world = World::new(&settings);
        world.servers.values_mut().for_each(|server| server.config.failover.hold_ms = HOLD_MS);
        let write = |world: &mut World, count| {
            (0..count).for_each(|_| world.propose(leader(world)));
            world.pass(1);
        };
        world.ids().into_iter().for_each(|id| world.start(id));
        assert!(world.settle(60_000, World::all_serve));
        write(&mut world, 1);
        world.crash(4);
        world.pass(delay_ms);
        write(&mut world, 10);
        world.start(4);
        let is_reading = |world: &World| world.servers.values().any(|it| !it.reads.is_empty());
        assert!(world.settle(60_000, |world| world.all_serve() || is_reading(world)));
        assert_eq!(is_reading(&world), reads_log, "after {delay_ms} ms");
    }
}
