//! A write that waits for an ending session delays only the requests that must follow it.

use super::{heard, run, with_client};
use crate::world::World;

const THREE: &str = "ensemble 3 failover close-in-steps";
const NOTHING: [&str; 0] = [];
/// Client A is at a standalone server, at the leader, and at a follower.
const PLACES: [(&str, i64); 3] = [("solo close-in-steps", 1), (THREE, 3), (THREE, 1)];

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
    for (rules, server) in PLACES {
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
    for (rules, server) in PLACES {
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
fn no_write_is_overtaken_while_a_member_may_run_other_software() {
    let mut world = with_waiting_write(THREE, 1);
    run(&mut world, "crash 2 | B: set / b | C: set /a c");
    assert_eq!(heard(&mut world, "C"), NOTHING);
    run(&mut world, "pass 50");
    assert_eq!(heard(&mut world, "B"), ["set / b -> ok"]);
    assert_eq!(heard(&mut world, "C"), ["set /a c -> ok"]);
}
