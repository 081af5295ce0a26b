//! A write that waits for an ending session delays only the requests that must follow it, and
//! sessions that close together take turns.

use super::{heard, run, with_client};
use crate::world::World;

const THREE: &str = "ensemble 3 failover close-at-once 0";
const NOTHING: [&str; 0] = [];
/// Client A is at a standalone server, at the leader, and at a follower.
const SETUPS: [(&str, i64); 3] = [("standalone close-at-once 0", 1), (THREE, 3), (THREE, 1)];

/// Returns a world in which A waits to create `/e`, an ephemeral of an ending session. B and C are
/// at the same server. The deletes begin only when time passes.
fn with_waiting_write(rules: &str, server: i64) -> World {
    let mut world = with_client(rules, server);
    for name in ["B", "C", "O"] {
        run(&mut world, &format!("{name} connects {server}"));
        heard(&mut world, name);
    }
    run(&mut world, "O: create /e old ephemeral | O: close | A: create /e new");
    assert_eq!(heard(&mut world, "A"), NOTHING);
    world
}

#[test]
fn other_sessions_write_sync_and_connect_meanwhile() {
    for (rules, server) in SETUPS {
        let mut world = with_waiting_write(rules, server);
        run(&mut world, &format!("B: set /a b; sync / | D connects {server}"));
        assert_eq!(heard(&mut world, "B"), ["set /a b -> ok", "sync / -> ok"]);
        assert_eq!(heard(&mut world, "D").len(), 1);
        run(&mut world, "pass 50");
        assert_eq!(heard(&mut world, "A"), ["create /e new -> ok"]);
    }
}

#[test]
fn later_writes_of_the_same_session_keep_their_order() {
    for (rules, server) in SETUPS {
        let mut world = with_waiting_write(rules, server);
        run(&mut world, "A: set /a new | B: get /a | pass 50");
        assert_eq!(heard(&mut world, "B"), ["get /a -> \"old\""]);
        assert_eq!(heard(&mut world, "A"), ["create /e new -> ok", "set /a new -> ok"]);
    }
}

#[test]
fn the_syncs_of_one_learner_keep_their_order() {
    let mut world = with_waiting_write(THREE, 1);
    run(&mut world, "A: sync / | B: sync /; set /a b | C: set /a c");
    assert_eq!(heard(&mut world, "C"), ["set /a c -> ok"]);
    assert_eq!(heard(&mut world, "B"), NOTHING);
    run(&mut world, "pass 50 | C: get /a");
    assert_eq!(heard(&mut world, "A"), ["create /e new -> ok", "sync / -> ok"]);
    assert_eq!(heard(&mut world, "B"), ["sync / -> ok", "set /a b -> ok"]);
    assert_eq!(heard(&mut world, "C"), ["get /a -> \"b\""]);
}

#[test]
fn the_session_moves_only_after_its_waiting_write() {
    for (from, to) in [(1, 2), (1, 3), (3, 1)] {
        let mut world = with_waiting_write(THREE, from);
        run(&mut world, &format!("D resumes {to} as A"));
        assert_eq!(heard(&mut world, "D"), NOTHING);
        run(&mut world, "pass 50 | D: sync /; get /e");
        assert_eq!(heard(&mut world, "D").last().unwrap(), "get /e -> \"new\"");
    }
}

#[test]
fn the_next_leader_carries_out_a_waiting_write() {
    for (server, change) in [(1, "crash 3"), (1, "handover 3 2"), (3, "handover 3 2")] {
        let mut world = with_waiting_write(THREE, server);
        run(&mut world, &format!("A: set /e newer | B: set /a b | {change} | settle | pass 50"));
        assert_eq!(heard(&mut world, "A"), ["create /e new -> ok", "set /e newer -> ok"]);
        assert_eq!(heard(&mut world, "B"), ["set /a b -> ok"]);
    }
}

#[test]
fn no_write_is_overtaken_while_an_observer_may_be_behind_its_link() {
    let mut world = with_waiting_write(&format!("{THREE} observers 1"), 1);
    run(&mut world, "crash 4 | B: set / b | C: set /a c");
    assert_eq!(heard(&mut world, "C"), NOTHING);
    run(&mut world, "pass 50");
    assert_eq!(heard(&mut world, "B"), ["set / b -> ok"]);
    assert_eq!(heard(&mut world, "C"), ["set /a c -> ok"]);
}

#[test]
fn other_sessions_go_on_after_the_leader_is_lost() {
    for server in [1, 2] {
        let mut world = with_waiting_write(THREE, server);
        run(&mut world, "crash 3 | settle | B: set /a b");
        assert_eq!(heard(&mut world, "B"), ["set /a b -> ok"]);
        assert_eq!(heard(&mut world, "A"), NOTHING);
        run(&mut world, "pass 50");
        assert!(heard(&mut world, "O").contains(&"close -> ok".to_owned()));
    }
}

#[test]
fn a_session_does_not_expire_while_it_waits_for_a_close() {
    let mut world = with_waiting_write("standalone close-at-once 0", 1);
    run(&mut world, "D connects 1 400 | hold 1 | D: set / d | D vanishes");
    run(&mut world, "D resumes 1 400 | pass 2000 | release 1 | pass 50");
    assert_eq!(heard(&mut world, "D").last().unwrap(), "the same session, timeout 400 ms");
}

/// Connects `count` clients to `server`, each with one ephemeral, and returns their names.
fn owners(world: &mut World, server: i64, count: usize) -> Vec<String> {
    let names: Vec<_> = (0..count).map(|number| format!("O{number}")).collect();
    for name in &names {
        run(world, &format!("{name} connects {server} | {name}: create /{name} x ephemeral"));
        heard(world, name);
    }
    names
}

#[test]
fn closes_with_many_ephemerals_in_total_are_proposed_in_turns() {
    for server in [1, 3] {
        let mut world = with_client("ensemble 3 close-at-once 16", server);
        let owners = owners(&mut world, server, 10);
        run(&mut world, "hold");
        owners.iter().for_each(|name| run(&mut world, &format!("{name}: close")));
        assert_eq!(world.replica(3).outstanding_proposals(), 3);
        run(&mut world, "A: set /a new; close");
        assert_eq!(world.replica(3).outstanding_proposals(), 5);
        run(&mut world, "release");
        owners.iter().for_each(|name| assert_eq!(heard(&mut world, name)[0], "close -> ok"));
    }
}

#[test]
fn very_many_large_sessions_do_not_block_an_unrelated_parent() {
    let mut world = with_client("standalone close-at-once 0", 1);
    let owners = owners(&mut world, 1, 70);
    owners.iter().for_each(|name| run(&mut world, &format!("{name}: close")));
    run(&mut world, "A: create /a/b x | A: ls /a");
    assert_eq!(heard(&mut world, "A"), ["create /a/b x -> ok", "ls /a -> [\"b\"]"]);
    run(&mut world, "pass 1000");
    owners.iter().for_each(|name| assert_eq!(heard(&mut world, name)[0], "close -> ok"));
}

const READ_BETWEEN_WRITES: &str = "A: set /a one; get /e; set /a two";

/// Returns a world in which A is at `server`, and O, at the leader, owns `/e` and `/f`.
fn with_owner(server: i64) -> World {
    let mut world = with_client(THREE, server);
    run(&mut world, "O connects 3 | O: create /e old ephemeral; create /f old ephemeral");
    world
}

#[test]
fn a_read_between_two_writes_waits_for_a_close_that_has_begun() {
    for server in [1, 3] {
        let mut world = with_owner(server);
        run(&mut world, &format!("O: close | {READ_BETWEEN_WRITES} | pass 50"));
        let answers = ["set /a one -> ok", "get /e -> NoNode", "set /a two -> ok"];
        assert_eq!(heard(&mut world, "A"), answers);
    }
}

#[test]
fn a_read_between_two_writes_that_were_taken_before_a_close_precedes_its_deletes() {
    let mut world = with_owner(1);
    run(&mut world, &format!("mute 1 | {READ_BETWEEN_WRITES} | O: close | unmute 1 | pass 50"));
    let answers = ["set /a one -> ok", "get /e -> \"old\"", "set /a two -> ok"];
    assert_eq!(heard(&mut world, "A"), answers);
}

#[test]
fn a_session_whose_paths_do_not_fit_into_a_record_ends_in_steps() {
    for (rules, server) in
        [("standalone", 1), ("ensemble 3 failover", 1), ("ensemble 3 failover", 3)]
    {
        let mut world = with_client(&format!("{rules} max-buffer 500"), server);
        let owner = owners(&mut world, server, 1).remove(0);
        for number in 0..4 {
            run(&mut world, &format!("{owner}: create /{number:0300} x ephemeral"));
        }
        // Only a close in steps makes this write wait.
        run(&mut world, &format!("{owner}: close | A: create /{owner} new"));
        assert_eq!(heard(&mut world, "A"), NOTHING);
        run(&mut world, "pass 50");
        assert_eq!(heard(&mut world, "A"), [format!("create /{owner} new -> ok")]);
    }
}

#[test]
fn closes_with_long_paths_are_proposed_in_turns() {
    let mut world = with_client("ensemble 3 max-buffer 500", 3);
    let owners = owners(&mut world, 3, 4);
    for name in &owners {
        run(&mut world, &format!("{name}: create /{name:x<300} x ephemeral"));
    }
    run(&mut world, "hold");
    owners.iter().for_each(|name| run(&mut world, &format!("{name}: close")));
    assert_eq!(world.replica(3).outstanding_proposals(), 1);
    run(&mut world, "release");
    for name in &owners {
        assert!(heard(&mut world, name).contains(&"close -> ok".to_owned()));
    }
}
