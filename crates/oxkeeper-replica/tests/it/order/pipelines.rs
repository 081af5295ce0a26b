//! Pipelined requests of one connection keep their order and are all answered.

use oxkeeper_proto::Zxid;
use oxkeeper_proto::quorum::{Packet, PacketKind};

use super::{heard, run, with_client};

const PIPELINE: &str = "A: sync; get /a; set /a new; sync; get /a";
const ANSWERS: [&str; 5] =
    ["sync -> ok", "get /a -> \"old\"", "set /a new -> ok", "sync -> ok", "get /a -> \"new\""];

#[test]
fn a_leadership_transfer_keeps_the_order_of_syncs_and_writes() {
    for server in 1..=4 {
        let mut world = with_client("ensemble 3 observers 1", server);
        // Stalled disks keep the leader from finishing the transfer while the pipeline is sent.
        run(&mut world, "B connects 3 | hold 1 2 | B: create /b b | handover 3 2");
        run(&mut world, &format!("{PIPELINE} | release 1 2 | settle"));
        assert_eq!(world.replica(2).mode_name(), Some("leader"));
        assert_eq!(heard(&mut world, "A"), ANSWERS, "at server {server}");
    }
}

#[test]
fn requests_that_the_old_leader_never_got_keep_their_order() {
    let mut world = with_client("ensemble 3", 1);
    run(&mut world, "B connects 3 | hold 1 2 | B: create /b b | handover 3 2 | mute 1");
    run(&mut world, &format!("{PIPELINE} | release 1 2 | unmute 1 | settle"));
    assert_eq!(heard(&mut world, "A"), ANSWERS);
}

#[test]
fn a_write_does_not_overtake_a_sync_that_waits_for_a_quorum() {
    for (rules, server) in [("", 5), ("", 1), (" observers 1", 6), (" observers 1 masters", 6)] {
        let mut world = with_client(&format!("ensemble 5{rules}"), server);
        let master = world.replica(server).zab().and_then(|zab| zab.observer_master());
        let others = (1..=4).filter(|id| *id != server && Some(*id) != master);
        let others = others.map(|id| id.to_string()).collect::<Vec<_>>().join(" ");
        // The second pause makes the pipeline arrive after the ping that the first sync causes.
        run(&mut world, &format!("B connects 5 | mute {others} | pass 300 | B: sync | pass 10"));
        run(&mut world, &format!("{PIPELINE} | unmute {others} | pass 200"));
        assert_eq!(heard(&mut world, "A"), ANSWERS, "at server {server}{rules}");
    }
}

#[test]
fn a_follower_keeps_the_order_if_its_leader_answers_a_sync_late() {
    let mut world = with_client("ensemble 3", 1);
    run(&mut world, &format!("syncs late | {PIPELINE}"));
    assert_eq!(heard(&mut world, "A"), ANSWERS[..3]);
    run(&mut world, "syncs arrive");
    assert_eq!(heard(&mut world, "A"), ANSWERS[3..]);
}

#[test]
fn a_follower_keeps_the_order_if_its_leader_answers_a_sync_early() {
    let mut world = with_client("ensemble 3", 1);
    run(&mut world, "mute 1 | A: set /a new; sync; get /a");
    world.leader_sends(1, Packet::bare(PacketKind::Sync, Zxid::ZERO));
    run(&mut world, "unmute 1");
    assert_eq!(heard(&mut world, "A"), ANSWERS[2..]);
}

#[test]
fn a_refusal_answers_its_own_request_even_if_xids_repeat() {
    for (rules, server) in [("standalone", 1), ("ensemble 3", 1), ("ensemble 3", 3)] {
        let mut world = with_client(rules, server);
        run(&mut world, "hold | A counts from 7 | A: set /a new | A counts from 7 | A: malformed");
        run(&mut world, "A: sync; get /a | release");
        let answers = [ANSWERS[2], "malformed -> MarshallingError", ANSWERS[3], ANSWERS[4]];
        assert_eq!(heard(&mut world, "A"), answers, "{rules}, at server {server}");
    }
}

#[test]
fn refusals_keep_their_place_in_a_leadership_transfer() {
    let mut world = with_client("ensemble 3", 2);
    run(&mut world, "B connects 3 | hold 1 2 | B: create /b b | handover 3 2");
    run(&mut world, "A: set /a new; malformed; handover; sync; get /a | release 1 2 | settle");
    let refusals = ["malformed -> MarshallingError", "handover -> Unimplemented"];
    assert_eq!(heard(&mut world, "A"), [&ANSWERS[2..3], &refusals, &ANSWERS[3..]].concat());
}

#[test]
fn a_local_session_ends_after_its_earlier_requests_and_before_its_later_ones() {
    let mut world = with_client("ensemble 3 local-sessions", 1);
    run(&mut world, "B connects 3 | hold 1 2 | B: create /b b | handover 3 2");
    run(&mut world, "A: set /a new; close; sync; set /a late | release 1 2 | settle");
    assert_eq!(heard(&mut world, "A"), [ANSWERS[2], "close -> ok", "is closed"]);
    run(&mut world, "B: sync; get /a");
    assert_eq!(heard(&mut world, "B").last().map(String::as_str), Some(ANSWERS[4]));
    assert!(world.replica(1).local_sessions().is_empty());
}

#[test]
fn an_unreadable_revalidation_closes_the_connection_that_waits() {
    let mut world = with_client("ensemble 3", 1);
    run(&mut world, "mute 2 | B resumes 2 as A");
    world.leader_sends(2, Packet::with(PacketKind::Revalidate, Zxid(-1), vec![0; 3]));
    world.run();
    assert_eq!(heard(&mut world, "B"), ["is closed"]);
}
