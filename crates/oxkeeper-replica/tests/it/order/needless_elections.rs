//! An election that Apache ZooKeeper would not have held disconnects nobody.
//!
//! `syncLimit` is 1,000 ms, and the leader timeout is 300 ms.

use super::{heard, run, start, with_client};

const THREE: &str = "ensemble 3 failover";
const MASTERS: &str = "ensemble 3 failover observers 1 masters";

#[test]
fn a_replaced_leader_keeps_its_clients_and_their_writes_and_watches() {
    for meanwhile in ["B: ping", "B: set /b new"] {
        let mut world = with_client(THREE, 3);
        run(&mut world, "B connects 1 | B: create /b old | A: get /b watch");
        heard(&mut world, "A");
        // Only the old leader logs this write, so it must truncate its log.
        run(&mut world, "mute 1 2 | stall 1 2 | A: create /c once | freeze 3 | pass 350");
        run(&mut world, &format!("unmute 1 2 | flow | pass 200 | {meanwhile} | thaw 3 | settle"));
        assert_eq!(world.replica(3).leader(), Some(2));
        let heard = heard(&mut world, "A");
        assert_eq!(heard.len(), if meanwhile == "B: ping" { 1 } else { 2 }, "{heard:?}");
        assert_eq!(heard.last().unwrap(), "create /c once -> ok");
        assert_eq!(world.log(3), world.log(2));
    }
}

#[test]
fn a_replaced_leader_does_not_repeat_the_write_of_a_client_that_has_left() {
    let mut world = with_client(THREE, 3);
    run(&mut world, "mute 1 2 | stall 1 2 | A: set /a stale | freeze 3 | pass 350");
    run(
        &mut world,
        "unmute 1 2 | flow | pass 200 | B resumes 1 as A | thaw 3 | settle | B: get /a",
    );
    assert_eq!(heard(&mut world, "A"), ["is closed"]);
    assert_eq!(heard(&mut world, "B").last().unwrap(), "get /a -> \"old\"");
}

#[test]
fn a_member_that_returns_to_the_same_leader_carries_out_each_write_once() {
    for member in [1, 4] {
        // The write is lost, is committed unnoticed, or is still uncommitted at the return.
        for fault in ["mute X", "stall X", "hold 2 3"] {
            let mut world = with_client("ensemble 3 failover observers 1", member);
            let script =
                format!("{fault} | A: create /c once | isolate X | unmute X | flow | heal");
            run(&mut world, &script.replace('X', &member.to_string()));
            run(&mut world, "pass 300 | release | settle | A: set /a new");
            let expected = ["create /c once -> ok", "set /a new -> ok"];
            assert_eq!(heard(&mut world, "A"), expected, "{fault}, {member}");
            assert_eq!(world.log(3).len(), 4, "{fault}, {member}");
        }
    }
}

#[test]
fn an_observer_behind_a_master_keeps_its_clients() {
    for change in ["freeze 3", "crash 3", "handover 3 1"] {
        let mut world = with_client(MASTERS, 4);
        run(&mut world, &format!("{change} | A: set /a new | pass 900"));
        assert_eq!(heard(&mut world, "A"), ["set /a new -> ok"], "{change}");
    }
}

#[test]
fn an_observer_does_not_repeat_the_write_of_a_client_that_has_moved_to_its_master() {
    let mut world = with_client(MASTERS, 4);
    let master = world.replica(4).zab().unwrap().observer_master().unwrap();
    run(&mut world, &format!("mute 4 | stall 4 | A: set /a stale | B resumes {master} as A"));
    run(&mut world, "crash 3 | unmute 4 | flow 4 | settle | B: sync /; get /a");
    assert_eq!(heard(&mut world, "A"), ["is closed"]);
    assert_eq!(heard(&mut world, "B").last().unwrap(), "get /a -> \"old\"");
}

#[test]
fn a_move_from_an_observer_to_its_master_is_logged() {
    let mut world = with_client(MASTERS, 4);
    let master = world.replica(4).zab().unwrap().observer_master().unwrap();
    let before = world.replica(3).zab().unwrap().next_zxid().unwrap();
    run(&mut world, &format!("B resumes {master} as A | settle"));
    assert_eq!(world.replica(3).zab().unwrap().next_zxid().unwrap().0, before.0 + 1);
}

#[test]
fn after_a_needless_election_the_next_leader_may_pause_for_longer() {
    for (timeout_ms, epoch) in [(30_000, 2), (900, 3)] {
        let mut world = start(THREE);
        run(&mut world, &format!("A connects 1 {timeout_ms} | freeze 3 | pass 550 | thaw 3"));
        run(&mut world, "pass 100 | freeze 2 | pass 450 | thaw 2 | settle");
        assert_eq!(world.replica(1).zab().unwrap().epoch(), epoch, "{timeout_ms}");
    }
}

#[test]
fn a_replaced_leader_keeps_its_clients_after_epochs_without_a_write() {
    let mut world = start(THREE);
    run(&mut world, "A connects 1 | B connects 2 | C connects 3");
    for _ in 0..5 {
        let leader = world.replica(1).leader().unwrap();
        run(&mut world, &format!("freeze {leader} | pass 850 | thaw {leader} | pass 1200"));
    }
    assert_eq!(world.replica(1).zab().unwrap().epoch(), 6);
    assert_eq!(["A", "B", "C"].map(|client| heard(&mut world, client).len()), [1; 3]);
}

#[test]
fn a_leader_that_still_heard_its_followers_keeps_its_clients_too() {
    let mut world = with_client(THREE, 3);
    // Probes arrive, and are answered on the election port.
    run(&mut world, "stall 1 2 | A: set /a new | pass 350 | flow | settle");
    assert_eq!(world.replica(3).zab().unwrap().epoch(), 2);
    assert_eq!(heard(&mut world, "A"), ["set /a new -> ok"]);
}

#[test]
fn a_member_that_was_added_over_its_old_link_keeps_its_clients() {
    let mut world = start("ensemble 3 reconfig failover");
    run(&mut world, "B connects 3 | B: remove 1 | isolate 1 | heal | settle | A connects 1");
    run(&mut world, "B: add 1 | settle");
    assert_eq!(heard(&mut world, "B").last().unwrap(), "add 1 -> ok");
    heard(&mut world, "A");
    run(&mut world, "isolate 1 | heal | settle | A: create /c once");
    assert_eq!(heard(&mut world, "A"), ["create /c once -> ok"]);
}
