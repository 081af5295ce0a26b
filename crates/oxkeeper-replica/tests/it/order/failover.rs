//! Clients stay connected through an election, and a majority replaces a silent leader.
//!
//! The hold is longer than `syncLimit`, which is 1,000 ms. The leader timeout is 300 ms.

use oxkeeper_proto::failover::is_move_record;
use oxkeeper_proto::txn::Payload;

use super::{has_session, heard, run, start, with_client};
use crate::world::World;

const THREE: &str = "ensemble 3 failover";
const NOTHING: [&str; 0] = [];

/// The number of move records in the log of a server.
fn move_records(world: &World, server: i64) -> usize {
    let log = world.log(server).iter();
    let payloads = log.map(|it| Payload::decode(&it.payload).expect("a valid transaction"));
    payloads.filter(is_move_record).count()
}

/// The number of transactions in the log of a server.
fn logged(world: &World, server: i64) -> usize {
    world.log(server).len()
}

#[test]
fn a_write_that_the_leader_never_got_is_sent_to_the_next_one() {
    for server in [1, 2] {
        let mut world = with_client(THREE, server);
        run(&mut world, &format!("mute {server} | A: set /a one; get /a | crash 3"));
        run(&mut world, &format!("unmute {server} | A: set /a two | settle"));
        assert_eq!(
            heard(&mut world, "A"),
            ["set /a one -> ok", "get /a -> \"one\"", "set /a two -> ok"]
        );
    }
}

#[test]
fn a_write_that_survives_is_answered_once_and_only_when_it_is_committed() {
    for server in [1, 2] {
        let mut world = with_client(THREE, server);
        run(&mut world, &format!("B connects {server} | B: get /a watch"));
        heard(&mut world, "B");
        // Only server 1 logs the proposal, and its ACK is lost.
        run(&mut world, "hold 1 3 | stall 2 | A: set /a new | mute 1 | release 1");
        let before = logged(&world, 1);
        run(&mut world, "crash 3 | flow 2 | unmute 1 | B: get /a");
        assert_eq!(heard(&mut world, "A"), NOTHING);
        assert_eq!(heard(&mut world, "B"), ["get /a -> \"old\""]);

        run(&mut world, "settle | B: get /a");
        assert_eq!(heard(&mut world, "A"), ["set /a new -> ok"]);
        let heard = heard(&mut world, "B");
        assert!(heard.len() == 2 && heard[1] == "get /a -> \"new\"", "{heard:?}");
        assert_eq!(logged(&world, 1), before);
    }
}

#[test]
fn a_member_that_cannot_reach_a_quorum_disconnects_its_clients_soon() {
    let mut world = with_client(THREE, 1);
    run(&mut world, "crash 3 2 | pass 200");
    assert_eq!(heard(&mut world, "A"), ["is closed"]);
}

#[test]
fn a_hold_outlasts_the_replacement_of_an_election_connection() {
    let mut world = with_client(THREE, 1);
    run(&mut world, "freeze 2 | crash 3 | pass 300 | isolate 1 | pass 100 | heal | pass 200");
    assert_eq!(heard(&mut world, "A"), NOTHING);
}

#[test]
fn a_hold_ends_at_sync_limit_and_at_a_third_of_the_session_timeout() {
    let mut world = with_client(THREE, 1);
    run(&mut world, "B connects 1 1500 | freeze 2 | crash 3 | pass 499");
    assert_eq!(heard(&mut world, "B").len(), 1);
    run(&mut world, "pass 1");
    assert_eq!(heard(&mut world, "B"), ["is closed"]);
    assert_eq!(heard(&mut world, "A"), NOTHING);
    run(&mut world, "pass 500");
    assert_eq!(heard(&mut world, "A"), ["is closed"]);
}

#[test]
fn clients_are_disconnected_after_a_snapshot_and_by_the_same_leader_of_an_earlier_release() {
    let mut world = with_client("ensemble 3 failover snapshots", 1);
    run(&mut world, "crash 3 | settle");
    assert_eq!(heard(&mut world, "A"), ["is closed"]);

    let mut world = with_client("ensemble 3 failover earlier-release 3", 1);
    run(&mut world, "isolate 1 | heal | settle");
    assert_eq!(heard(&mut world, "A"), ["is closed"]);
}

#[test]
fn the_write_of_a_connection_that_its_session_has_left_is_not_sent_again() {
    let mut world = with_client(THREE, 1);
    // Server 1 hears nothing of the move. B finds that the write has had no effect.
    run(&mut world, "mute 1 | stall 1 | A: set /a stale | B resumes 2 as A | B: sync /; get /a");
    assert_eq!(heard(&mut world, "B").last().unwrap(), "get /a -> \"old\"");
    run(&mut world, "crash 3 | unmute 1 | flow 1 | settle | B: set /b x; get /a");
    assert_eq!(heard(&mut world, "A"), ["is closed"]);
    assert_eq!(heard(&mut world, "B").last().unwrap(), "get /a -> \"old\"");
}

#[test]
fn a_connection_whose_move_record_may_be_lost_is_closed() {
    let mut world = with_client(THREE, 1);
    run(&mut world, "hold 2 3 | stall 1 | B resumes 2 as A");
    assert_eq!(heard(&mut world, "B").len(), 1);
    run(&mut world, "crash 3");
    assert_eq!(heard(&mut world, "B"), ["is closed"]);
}

#[test]
fn only_a_move_away_from_a_learner_is_logged() {
    let mut world = with_client(THREE, 3);
    run(&mut world, "A resumes 1 | A resumes 1");
    assert_eq!(move_records(&world, 3), 0);
    run(&mut world, "A resumes 2 | A resumes 3");
    assert_eq!(move_records(&world, 3), 2);
    heard(&mut world, "A");
    run(&mut world, "A: set /a new");
    assert_eq!(heard(&mut world, "A"), ["set /a new -> ok"]);

    let mut world = with_client("ensemble 3", 1);
    run(&mut world, "A resumes 2");
    assert_eq!(move_records(&world, 3), 0);
}

#[test]
fn nobody_is_disconnected_at_the_end_of_the_zxid_counter() {
    for server in [1, 2, 3] {
        let mut world = with_client("ensemble 3 failover last-counter 5", server);
        let writes: Vec<_> = (0..12).map(|number| format!("set /a {number}")).collect();
        run(&mut world, &format!("A: {} | pass 2000", writes.join("; ")));
        let answers: Vec<_> = writes.iter().map(|write| format!("{write} -> ok")).collect();
        assert_eq!(heard(&mut world, "A"), answers);
        assert_eq!(logged(&world, 3), 14);
        assert_eq!(world.log(3).last().unwrap().zxid.epoch(), 3);
    }
}

#[test]
fn a_majority_replaces_a_silent_leader_and_observers_follow() {
    for server in [1, 4] {
        let mut world = with_client("ensemble 3 failover observers 1", server);
        run(&mut world, "freeze 3 | A: set /a new | pass 290");
        assert_eq!(world.replica(1).leader(), Some(3));
        run(&mut world, "pass 400");
        assert_eq!(world.replica(server).leader(), Some(2));
        assert_eq!(heard(&mut world, "A"), ["set /a new -> ok"]);
    }
}

#[test]
fn one_member_that_hears_nothing_disturbs_nobody() {
    let mut world = with_client(THREE, 1);
    run(&mut world, "stall 1 | pass 800 | flow 1 | pass 2000 | A: set /a new");
    assert_eq!(heard(&mut world, "A"), ["set /a new -> ok"]);
    assert_eq!(world.log(3).last().unwrap().zxid.epoch(), 1);
    // A member that leaves holds its clients, so they would not show that it has.
    assert!(world.replica(1).zab().unwrap().last_loss().is_none());
}

#[test]
fn followers_that_were_stopped_themselves_keep_their_leader() {
    let mut world = start(THREE);
    run(&mut world, "freeze | pass 700 | thaw 1 2 | pass 50 | thaw 3 | pass 2000");
    assert_eq!(world.replica(3).zab().unwrap().epoch(), 1);
}

#[test]
fn a_leader_that_is_cut_off_disconnects_its_clients_before_their_sessions_can_expire() {
    let mut world = with_client(THREE, 3);
    // The next leader is elected after 300 ms at the earliest, and expires B 400 ms later.
    run(&mut world, "B connects 3 400 | mute 1 2 | stall 1 2 | pass 270");
    assert_eq!(heard(&mut world, "B")[1..], ["is closed"]);
    assert_eq!(heard(&mut world, "A"), NOTHING, "a long session is in no danger yet");
}

#[test]
fn a_leader_with_long_sessions_waits_for_paused_followers_until_sync_limit() {
    let mut world = with_client(THREE, 3);
    run(&mut world, "freeze 1 | freeze 2 | A: set /a new | pass 800");
    assert_eq!(heard(&mut world, "A"), NOTHING);
    run(&mut world, "pass 400");
    assert_eq!(heard(&mut world, "A"), ["is closed"]);
}

#[test]
fn a_member_without_heartbeats_restores_the_timing_of_sync_limit() {
    let mut world = start("ensemble 5 failover except 1");
    run(&mut world, "freeze 5 | pass 800");
    assert!((1..=4).all(|server| world.replica(server).leader() == Some(5)));
}

#[test]
fn after_a_silent_leader_no_session_expires_before_sync_limit_and_its_timeout() {
    // In the last two cases, the final leader has restarted and never suspected the silent one.
    for election in [
        "pass 900",
        "pass 700 | handover 2 1 | pass 200",
        "crash 2 | start 2 | pass 900",
        "pass 600 | crash 2 | start 2 | pass 300",
    ] {
        let mut world = start(THREE);
        run(&mut world, &format!("A connects 3 1000 | freeze 3 | {election}"));
        assert!(world.replica(1).is_serving() && world.replica(2).is_serving(), "{election}");
        run(&mut world, "pass 1100");
        assert!(has_session(&world, 1, "A"), "{election}");
        run(&mut world, "pass 300");
        assert!(!has_session(&world, 1, "A"), "{election}");
    }
}

#[test]
fn after_a_killed_leader_a_session_expires_after_its_timeout() {
    let mut world = start(THREE);
    run(&mut world, "A connects 3 1000 | crash 3 | settle | pass 1000");
    assert!(has_session(&world, 1, "A"));
    run(&mut world, "pass 200");
    assert!(!has_session(&world, 1, "A"));
}

#[test]
fn a_leader_that_freezes_while_it_synchronizes_members_is_replaced_as_quickly() {
    for joining in [
        // The cases: member 1 gets no packet; its disk is stalled; both followers' disks are.
        "crash 1 | stall 1 | start 1",
        "crash 1 | A: set /a new | hold 1 | start 1",
        "crash | hold 1 2 | start",
    ] {
        let mut world = with_client(THREE, 3);
        run(&mut world, &format!("{joining} | pass 700"));
        assert_eq!(world.replica(1).leader(), Some(3), "{joining}");
        assert!(!world.replica(1).is_serving(), "{joining}");
        run(&mut world, "freeze 3 | release 1 2 | pass 400 | flow 1 | pass 300");
        assert_eq!(world.replica(1).leader(), Some(2), "{joining}");
    }
}

#[test]
fn an_observer_holds_its_clients_without_election_connections() {
    let mut world = with_client("ensemble 3 failover observers 1", 4);
    run(&mut world, "crash 3 | isolate 4 | A: set /a new | pass 400 | heal | settle");
    assert_eq!(heard(&mut world, "A"), ["set /a new -> ok"]);
}

#[test]
fn a_leader_that_can_send_but_not_receive_is_replaced() {
    let mut world = with_client(THREE, 1);
    run(&mut world, "mute 1 2 | pass 650");
    assert!(
        [1, 2].iter().all(|server| world.replica(*server).zab().unwrap().last_loss().is_some())
    );
}

#[test]
fn a_member_that_is_dropped_for_its_stalled_disk_lets_its_clients_go_at_once() {
    let mut world = with_client(THREE, 1);
    run(&mut world, "hold 1 | B connects 3 | pass 1050");
    assert_eq!(heard(&mut world, "A"), ["is closed"]);
}

#[test]
fn a_handshake_that_is_given_up_during_a_hold_does_not_move_the_session() {
    for (home, other) in [(1, 2), (2, 1)] {
        let mut world = with_client(THREE, home);
        run(&mut world, &format!("hold 1 2 | crash 3 | B resumes {other} as A | B vanishes"));
        run(&mut world, "release | settle | A: set /a new");
        assert_eq!(heard(&mut world, "A"), ["set /a new -> ok"], "server {home}");
        assert_eq!(move_records(&world, 1), 0, "server {home}");
    }
}
