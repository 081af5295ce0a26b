//! The members change while the ensemble serves. Source: `docs/spec/quorum-protocol.md` 15.

use bytes::Bytes;
use oxkeeper_proto::ServerId;
use oxkeeper_proto::ensemble::{EnsembleConfig, Role};
use oxkeeper_proto::quorum::ServerState;
use oxkeeper_zab::{Input, Membership};

use crate::common::alone::{Alone, config, to_learner, vote};
use crate::common::{Settings, World, ensemble};

/// Three of five servers are voters and serve. The other two only know the same configuration.
fn three_of_five() -> World {
    let mut world = World::new(&Settings { voters: 5, dynamic: true, ..Settings::default() });
    let three = members(&[1, 2, 3], &[]);
    for server in world.servers.values_mut() {
        server.config.members = Membership::dynamic(three.clone(), None);
    }
    world.ids().into_iter().for_each(|id| world.start(id));
    assert!(world.settle(10_000, World::all_serve), "all follow, two of them without a vote");
    world
}

fn members(voters: &[ServerId], observers: &[ServerId]) -> EnsembleConfig {
    let mut config = ensemble(5, 0);
    config.servers.retain(|id, _| voters.contains(id) || observers.contains(id));
    for id in observers {
        config.servers.get_mut(id).expect("one of five").role = Role::Observer;
    }
    config
}

fn in_force(world: &World, voters: &[ServerId]) -> bool {
    let knows = |id| world.zab(id).members().committed().voters().eq(voters.iter().copied());
    world.ids().into_iter().filter(|id| world.is_up(*id)).all(knows)
}

/// Changes the members; writes go on before, during and after.
fn change(world: &mut World, config: &EnsembleConfig) {
    let leader = world.leader().expect("one serves");
    world.propose(leader);
    assert!(world.change_members(leader, config));
    world.propose(leader);
    let voters: Vec<_> = config.voters().collect();
    let done = |world: &World| world.all_serve() && in_force(world, &voters);
    assert!(world.settle(10_000, done), "{voters:?} are not in force");
    let leader = world.leader().expect("one serves");
    world.propose(leader);
    assert!(world.settle(10_000, World::all_equal));
}

#[test]
fn a_first_leader_gives_the_members_a_version() {
    let world = three_of_five();
    for id in world.ids() {
        assert_eq!(world.zab(id).members().committed().version, 0x1_0000_0000, "server {id}");
    }
}

#[test]
fn a_change_is_committed_by_both_sides_or_not_at_all() {
    let mut world = three_of_five();
    let leader = world.leader().unwrap();
    let joined = members(&[1, 2, 3, 4, 5], &[]);
    // Only two servers log the change: a quorum of the old three, but not of the new five.
    world.stalled.extend([4, 5]);
    let other = (1..4).find(|id| *id != leader).unwrap();
    world.stalled.insert(other);
    assert!(world.change_members(leader, &joined));
    world.pass(300);
    assert!(world.zab(leader).members().proposed().is_some(), "two of five are no quorum");
    world.stalled.clear();
    assert!(world.settle(5_000, |world| in_force(world, &[1, 2, 3, 4, 5])));
}

#[test]
fn one_joins_and_one_leaves() {
    let mut world = three_of_five();
    let leader = world.leader().unwrap();
    change(&mut world, &members(&[1, 2, 3, 4], &[]));
    assert_eq!(world.leader(), Some(leader), "nobody asked for another leader");
    let leaving = (1..4).find(|id| *id != leader).unwrap();
    let rest: Vec<_> = (1..5).filter(|id| *id != leaving).collect();
    change(&mut world, &members(&rest, &[]));
    assert_eq!(world.zab(leaving).state(), ServerState::Following, "without a vote");
}

#[test]
fn a_voter_becomes_an_observer_and_a_voter_again() {
    let mut world = three_of_five();
    let leader = world.leader().unwrap();
    let other = (1..4).find(|id| *id != leader).unwrap();
    let rest: Vec<_> = (1..4).filter(|id| *id != other).collect();
    change(&mut world, &members(&rest, &[other]));
    assert_eq!(world.zab(other).state(), ServerState::Observing);
    change(&mut world, &members(&[1, 2, 3], &[]));
    assert_eq!(world.zab(other).state(), ServerState::Following);
    assert_eq!(world.leader(), Some(leader));
}

/// The commit names the next leader, so there is no election and no timeout.
#[test]
fn a_leader_that_leaves_names_the_next_and_follows_it() {
    let mut world = three_of_five();
    let leader = world.leader().unwrap();
    let elections = world.slots.len();
    let rest: Vec<_> = (1..4).filter(|id| *id != leader).collect();
    let since = world.now;
    change(&mut world, &members(&rest, &[]));
    let next = world.leader().unwrap();
    assert!(rest.contains(&next), "{next} leads");
    assert_eq!(world.zab(leader).leader(), Some(next), "it follows without a vote");
    assert!(world.now - since < 400, "{} ms without a leader", world.now - since);
    assert!(world.slots.len() <= elections, "no votes are under way");
}

/// The next leader finds the unfinished reconfig in its log, and completes it.
#[test]
fn a_change_interrupted_by_a_crash_is_completed() {
    let mut world = three_of_five();
    let leader = world.leader().unwrap();
    assert!(world.change_members(leader, &members(&[1, 2, 3, 4, 5], &[])));
    let logged = |world: &World| {
        let has = |id| world.server(id).disk.log.iter().any(|logged| logged.members().is_some());
        world.ids().into_iter().filter(|id| has(*id)).count() > 3
    };
    assert!(world.settle(5_000, logged));
    world.ids().into_iter().for_each(|id| world.crash(id));
    world.ids().into_iter().filter(|id| *id != leader).for_each(|id| world.start(id));
    assert!(world.settle(20_000, |world| world.all_serve() && in_force(world, &[1, 2, 3, 4, 5])));
}

/// A server with an old or partial configuration learns the current one from answers to its vote.
#[test]
fn a_server_that_was_away_learns_who_the_members_are() {
    let mut world = three_of_five();
    let leader = world.leader().unwrap();
    let away = (1..4).find(|id| *id != leader).unwrap();
    world.crash(away);
    change(&mut world, &members(&[1, 2, 3, 4, 5], &[]));
    world.start(away);
    assert!(world.settle(10_000, |world| world.all_serve() && in_force(world, &[1, 2, 3, 4, 5])));
}

/// A removed server restarts with an unversioned configuration. A server that was down for long
/// sends it an outdated one, in which the two are a quorum. They must not form a second ensemble.
#[test]
fn members_that_the_log_has_seen_replaced_do_not_decide_alone() {
    let version = |version, voters: &[ServerId]| EnsembleConfig { version, ..members(voters, &[]) };
    let mut settings = config(3, 3, 0);
    settings.members = Membership::dynamic(version(0, &[1, 2, 3, 4, 5]), None);
    settings.members.recover(version(0x5_0000_00d9, &[1, 2, 4, 5]));
    let mut server = Alone::new(settings, 8, 8, &[(8, 1)]);
    let mut notification = vote(ServerState::Looking, 1, server.zab.applied(), 1, 4);
    let old = version(0x1_0000_0000, &[1, 2, 3]);
    notification.config = Some(Bytes::from(old.to_string()));
    server.input(Input::Notified { from: 1, notification });
    let members = server.zab.members();
    assert_eq!(members.committed().version, old.version, "it may be all that there is");
    assert!(!members.is_quorum(|id| id == 1 || id == 3));
    assert!(members.is_quorum(|id| id != 5));
}

/// Server 3 leads with weight 0 and proposes to get a weight; only server 2 logs that. Both then
/// need the vote of server 1, which knows nothing of the change. (Simulator seed 7701725.)
#[test]
fn a_candidate_without_weight_is_supported_if_another_member_votes_for_it() {
    let weights = "\ngroup.1=1:2:3\nweight.1=1\nweight.2=1\nweight.3=0";
    let text = ensemble(3, 0).to_string() + weights;
    let mut config = config(1, 3, 0);
    config.members = Membership::dynamic(EnsembleConfig::parse(&text).unwrap(), None);
    let mut server = Alone::new(config, 1, 1, &[(1, 1)]);
    let for_3 = vote(ServerState::Looking, 3, oxkeeper_proto::Zxid::new(1, 5), 1, 1);
    server.input(Input::Notified { from: 3, notification: for_3.clone() });
    server.timeout();
    assert_eq!(server.zab.leader(), None, "its own word is not enough");
    server.input(Input::Notified { from: 2, notification: for_3 });
    server.timeout();
    assert_eq!(server.zab.leader(), Some(3));
}

/// The change looks possible while a member that has just been demoted is still a follower.
#[test]
fn a_change_that_needs_an_observer_does_not_block_writes_for_ever() {
    let mut world = three_of_five();
    change(&mut world, &members(&[1, 2, 3, 4], &[5]));
    let leader = world.leader().unwrap();
    assert!(world.change_members(leader, &members(&[1, 2, 3], &[4, 5])));
    assert!(world.settle(1_000, |world| world.zab(leader).members().proposed().is_none()));
    assert!(world.change_members(leader, &members(&[leader, 4, 5], &[])));
    let is_decided = |world: &World| {
        world.all_serve() && world.leader().is_some_and(|id| world.zab(id).outstanding() == 0)
    };
    assert!(world.settle(20_000, is_decided));
}

/// The only voter has stored the proposed members, but has failed before it logged the change.
#[test]
fn a_change_that_only_the_new_voter_has_logged_does_not_delay_the_election() {
    use oxkeeper_proto::{Zxid, quorum::NO_VOTE};
    let version = |version, voters: &[ServerId]| EnsembleConfig { version, ..members(voters, &[]) };
    for (logged, leader) in [(1, None), (2, Some(1))] {
        let mut settings = config(1, 1, 0);
        let proposed = version(0x1_0000_0002, &[1, 2]);
        settings.members = Membership::dynamic(version(0x1_0000_0000, &[1]), Some(proposed));
        let mut server = Alone::new(settings, 1, 1, &[(1, 1)]);
        server.notify(2, vote(ServerState::Looking, NO_VOTE, Zxid::new(1, logged), 1, 1));
        server.timeout();
        server.timeout();
        assert_eq!(server.zab.leader(), leader);
    }
}

/// Server 1 needs three votes of the proposed members. Server 4 has a newer history, so the vote of
/// server 2 decides whether it can get them.
#[test]
fn a_change_that_needs_a_voter_without_data_is_dropped_unless_it_is_logged() {
    use oxkeeper_proto::{Zxid, quorum::NO_VOTE};
    let version = |version, voters: &[ServerId]| EnsembleConfig { version, ..members(voters, &[]) };
    let keeps_change = |log: &[(u32, u32)], last_of_2: Zxid| {
        let mut settings = config(1, 3, 0);
        let proposed = version(0x1_0000_0002, &[1, 2, 3, 4]);
        settings.members = Membership::dynamic(version(0x1_0000_0000, &[1, 2, 3]), Some(proposed));
        let mut server = Alone::new(settings, 1, 1, log);
        server.notify(4, vote(ServerState::Looking, NO_VOTE, Zxid::new(1, 3), 1, 1));
        server.notify(2, vote(ServerState::Looking, 2, last_of_2, 1, last_of_2.epoch().into()));
        server.timeout();
        server.zab.members().proposed().is_some()
    };
    assert!(!keeps_change(&[(1, 1)], Zxid::ZERO));
    assert!(keeps_change(&[(1, 1)], Zxid::new(1, 1)), "server 2 can still complete the change");
    assert!(keeps_change(&[(1, 1), (1, 2)], Zxid::ZERO), "a logged change may be committed");
}

/// A new voter with a newer epoch supports no old voter, and cannot be elected itself.
#[test]
fn a_new_voter_does_not_enter_an_epoch_before_the_leader() {
    use oxkeeper_proto::Zxid;
    use oxkeeper_proto::quorum::PacketKind::NewLeader;
    let version = |version, voters: &[ServerId]| EnsembleConfig { version, ..members(voters, &[]) };
    let mut settings = config(1, 1, 0);
    let (last, proposed) = (Zxid::new(1, 1), version(0x1_0000_0001, &[1, 2]));
    settings.members = Membership::dynamic(version(0x1_0000_0000, &[1]), Some(proposed));
    let mut server = Alone::new(settings, 1, 1, &[(1, 1)]);
    server.notify(2, vote(ServerState::Looking, 1, last, 1, 1));
    server.timeout();
    server.info(1, 2, 1);
    server.input(Input::AcceptedEpochSaved(2));
    assert_eq!(to_learner(&server.ack_epoch(1, last, Some(1)), 1), []);
    let sent = to_learner(&server.input(Input::CurrentEpochSaved(2)), 1);
    assert_eq!(sent.last(), Some(&(NewLeader, Zxid::new(2, 0))));
}
