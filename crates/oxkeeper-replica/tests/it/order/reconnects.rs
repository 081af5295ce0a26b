//! A write is answered by its own transaction, not by another one with the same session and xid.

use oxkeeper_proto::quorum::{Packet, PacketKind, Request};
use oxkeeper_proto::txn::TxnHeader;
use oxkeeper_proto::{Decode, OpCode, Zxid};

use super::{heard, run, start, with_client};

const RESUMED: &str = "the same session, timeout 30000 ms";

#[test]
fn a_write_never_gets_the_result_of_an_earlier_connection() {
    let ensemble = "ensemble 3 observers 1";
    let moves = (1..=4).flat_map(|from| (1..=4).map(move |to| (ensemble, from, to)));
    for (rules, from, to) in
        moves.chain([("standalone", 1, 1), ("ensemble 3 local-sessions", 1, 1)])
    {
        let mut world = with_client(rules, from);
        run(&mut world, "hold | A counts from 1 | A: set /a new | A vanishes");
        run(&mut world, &format!("A resumes {to} | A counts from 1 | A: set /none x; get /a"));
        run(&mut world, "release");
        let answers = [RESUMED, "set /none x -> NoNode", "get /a -> \"new\""];
        assert_eq!(heard(&mut world, "A"), answers, "{rules}, from {from} to {to}");
        let last = world.log(1).last().expect("a transaction");
        assert_eq!(TxnHeader::from_bytes(&last.payload).expect("a header").cxid, 1);
    }
}

#[test]
fn a_late_write_of_an_earlier_connection_answers_nothing_at_the_leader() {
    let mut world = with_client("ensemble 3", 1);
    run(&mut world, "mute 1 | A counts from 1 | A: badmulti | A vanishes | A resumes 3");
    run(&mut world, "hold | unmute 1 | A counts from 1 | A: set /a new | release");
    assert_eq!(heard(&mut world, "A"), [RESUMED, "set /a new -> ok"]);
}

/// Without move records, a follower cannot tell which connection the leader has refused.
#[test]
fn a_late_write_of_an_earlier_connection_answers_nothing_at_a_follower() {
    let mut world = with_client("ensemble 3", 1);
    run(&mut world, "mute 1 | A counts from 1 | A: badmulti | A vanishes | A resumes 2 | A: sync");
    run(&mut world, "hold | unmute 1 | A counts from 1 | A: set /a new | release");
    assert_eq!(heard(&mut world, "A"), [RESUMED, "sync -> ok", "is closed"]);
}

#[test]
fn a_late_write_on_a_closed_link_does_not_disconnect_the_session_at_an_observer_master() {
    let mut world = with_client("ensemble 3 observers 1 masters", 4);
    let master = world.replica(4).zab().and_then(|zab| zab.observer_master()).expect("a master");
    run(&mut world, &format!("mute 4 | A: set /a late | B resumes {master} as A"));
    world.close_link_of(4);
    run(&mut world, "unmute 4 | B: get /a");
    assert_eq!(heard(&mut world, "B"), [RESUMED, "get /a -> \"old\""]);
}

/// The leader sees an observer and its master as one server.
#[test]
fn an_observer_master_drops_a_late_write_of_a_session_that_has_left_the_observer() {
    let mut world = with_client("ensemble 3 observers 1 masters", 4);
    let master = world.replica(4).zab().and_then(|zab| zab.observer_master()).expect("a master");
    assert_ne!(master, 3);
    run(&mut world, "mute 4 | A counts from 1 | A: set /a late");
    run(&mut world, &format!("B resumes {master} as A | B: sync | hold | unmute 4"));
    run(&mut world, "B counts from 1 | B: set /none x; get /a | release");
    let answers = [RESUMED, "sync -> ok", "set /none x -> NoNode", "get /a -> \"old\""];
    assert_eq!(heard(&mut world, "B"), answers);
    assert_eq!(heard(&mut world, "A"), ["is closed"]);
    run(&mut world, "C resumes 4 as A | C: set /a new");
    assert_eq!(heard(&mut world, "C"), [RESUMED, "set /a new -> ok"]);
}

#[test]
fn an_observer_master_drops_a_late_write_while_it_asks_the_leader_about_the_session() {
    let mut world = with_client("ensemble 3 observers 1 masters", 4);
    let master = world.replica(4).zab().and_then(|zab| zab.observer_master()).expect("a master");
    run(&mut world, "mute 4 | A: set /a late | B resumes 3 as A | B: set /a new");
    run(&mut world, &format!("mute {master} | C resumes {master} as A | unmute 4 | unmute"));
    run(&mut world, "C: sync; get /a");
    assert_eq!(heard(&mut world, "C"), [RESUMED, "sync -> ok", "get /a -> \"new\""]);
}

#[test]
fn a_connection_that_its_session_has_left_never_gets_the_result_of_the_new_one() {
    for rules in ["ensemble 3 observers 1", "ensemble 3 observers 1 masters"] {
        let moves = [1, 2, 4].into_iter().flat_map(|from| (1..=4).map(move |to| (from, to)));
        for (from, to) in moves.filter(|(from, to)| from != to) {
            let mut world = with_client(rules, from);
            run(&mut world, &format!("B resumes {to} as A | B: sync | hold | B counts from 9"));
            run(&mut world, "B: set /a new | A counts from 9 | A: set /none x | release");
            let heard = heard(&mut world, "A");
            assert!(heard.iter().all(|line| !line.contains("->")), "{rules}, {from} to {to}");
            assert_eq!(heard[0], "is closed");
        }
    }
}

#[test]
fn a_learner_hears_of_a_move_that_happened_while_it_joined_the_next_leader() {
    let mut world = with_client("ensemble 3 observers 1", 4);
    run(&mut world, "C connects 3 | hold 1 2 | C: create /c c | handover 3 2 | mute 4");
    run(&mut world, "release 1 2 | B resumes 1 as A | B: sync | hold 1 2 3 | B counts from 9");
    run(&mut world, "B: set /a new | A counts from 9 | A: set /none x | unmute 4 | release");
    assert_eq!(heard(&mut world, "B"), [RESUMED, "sync -> ok", "set /a new -> ok"]);
    assert_eq!(heard(&mut world, "A"), ["is closed"]);
}

#[test]
fn a_connection_that_ends_during_its_handshake_does_not_shorten_the_session() {
    let mut world = start("ensemble 3");
    run(&mut world, "A connects 1 1000 | mute 2 | A resumes 2 1000");
    world.vanish_unnoticed("A");
    run(&mut world, "unmute 2 | pass 700");
    // An abandoned handshake extends the session by the timeout that server 2 has reported.
    world.abandon_handshake("A", 3, 1000);
    run(&mut world, "pass 700 | A resumes 3 1000");
    for _ in 0..10 {
        run(&mut world, "pass 300 | A: ping");
    }
    assert_eq!(heard(&mut world, "A")[2..], ["ping -> ok"; 10]);
}

#[test]
fn a_session_expiry_does_not_answer_a_write_with_xid_0() {
    // A muted follower loses its lease first. With held disks, the expiry closes the connection.
    for script in [
        "mute 1 | A: set /none x | pass 700",
        "hold | pass 700 | mute 1 | A: set /none x | release",
    ] {
        let mut world = start("ensemble 3");
        run(&mut world, &format!("A connects 1 400 | A counts from 0 | {script}"));
        assert_eq!(heard(&mut world, "A")[1..], ["is closed"], "{script}");
    }
}

#[test]
fn a_leadership_transfer_keeps_the_requests_that_wait_for_their_barrier() {
    let mut world = with_client("ensemble 3", 2);
    run(&mut world, "A resumes 1 | B connects 3 | hold 1 2 | B: create /b b | handover 3 2");
    run(&mut world, "A: set /a new; get /a | release 1 2 | settle");
    assert_eq!(heard(&mut world, "A"), [RESUMED, "set /a new -> ok", "get /a -> \"new\""]);
}

/// A removed leader proposes nothing more, so it must not decide that a session has expired.
#[test]
fn a_removed_leader_does_not_report_a_living_session_as_expired() {
    let mut refusals = 0;
    for silent_ms in (0..800).step_by(100) {
        let mut world = start("ensemble 3 reconfig");
        run(&mut world, "B connects 3 | A connects 3 400");
        let session = world.session_of("A");
        run(&mut world, &format!("A vanishes | pass {silent_ms} | hold 1 2 | B: remove 3"));
        // The followers acknowledge the change, but hear of its commit only later.
        run(&mut world, "stall 1 2 | release 1 2 | pass 190 | A resumes 3 | flow 1 2");
        assert!(!world.replica(1).zab().expect("a member").members().contains(3));
        let is_alive = world.replica(1).shared().state.read().session(session).is_some();
        let is_refused = heard(&mut world, "A").iter().any(|line| line.contains("expired"));
        assert!(!(is_alive && is_refused), "after {silent_ms} ms");
        refusals += usize::from(is_refused);
    }
    assert!(refusals > 0, "the longest silence expires the session");
}

/// The late REVALIDATE of the second connection makes server 1 the session's owner again.
#[test]
fn a_connection_is_not_resumed_by_the_answer_for_an_earlier_one() {
    let mut world = with_client("ensemble 3", 2);
    run(&mut world, "stall 1 | A vanishes | A resumes 1 | A vanishes");
    run(&mut world, "mute 1 | A resumes 1 | flow 1");
    assert_eq!(heard(&mut world, "A"), [""; 0]);
    run(&mut world, "unmute 1");
    assert_eq!(heard(&mut world, "A"), [RESUMED]);
}

#[test]
fn an_observer_master_drops_its_waiting_write_when_the_session_tries_the_observer() {
    for master in [1, 2] {
        let mut world = with_client("ensemble 3 observers 1 masters", 3);
        run(&mut world, &format!("A vanishes | A resumes {master} | mute {master}"));
        run(&mut world, "A: set /a late | A vanishes | A resumes 4 | A vanishes");
        run(&mut world, &format!("A resumes 3 | A: sync | unmute {master}"));
        run(&mut world, "B connects 3 | B: sync; get /a");
        assert_eq!(heard(&mut world, "B")[1..], ["sync -> ok", "get /a -> \"old\""]);
    }
}

#[test]
fn a_write_on_a_connection_that_its_session_has_left_does_not_close_the_new_one() {
    for rules in ["ensemble 3 observers 1 failover", "ensemble 3 observers 1 masters failover"] {
        let moves = [1, 2, 4].into_iter().flat_map(|from| (1..=4).map(move |to| (from, to)));
        for (from, to) in moves.filter(|(from, to)| from != to) {
            let mut world = with_client(rules, from);
            run(&mut world, &format!("B resumes {to} as A | B: sync | hold | A counts from 9"));
            run(&mut world, "A: set /a late | B counts from 9 | B: set /a new; get /a | release");
            let answers = [RESUMED, "sync -> ok", "set /a new -> ok", "get /a -> \"new\""];
            assert_eq!(heard(&mut world, "B"), answers, "{rules}, from {from} to {to}");
            assert_eq!(heard(&mut world, "A")[0], "is closed");
        }
    }
}

/// The old server forwards the write before it learns of the move, so the leader logs a refusal.
#[test]
fn the_refusal_of_a_late_write_does_not_close_the_new_connection() {
    let moves = [1, 2, 4].into_iter().flat_map(|from| (1..=4).map(move |to| (from, to)));
    for (from, to) in moves.filter(|(from, to)| from != to) {
        for (requests, answers) in [
            ("set /none x; get /a", ["set /none x -> NoNode", "get /a -> \"old\""]),
            ("set /a new; get /a", ["set /a new -> ok", "get /a -> \"new\""]),
            ("close", ["close -> ok", "is closed"]),
        ] {
            let mut world = with_client("ensemble 3 observers 1 failover", from);
            run(&mut world, &format!("mute {from} | A counts from 9 | A: set /a late"));
            run(&mut world, &format!("B resumes {to} as A | B: sync | hold | unmute {from}"));
            assert_eq!(heard(&mut world, "B"), [RESUMED, "sync -> ok"]);
            run(&mut world, &format!("B counts from 9 | B: {requests} | release"));
            assert_eq!(heard(&mut world, "B"), answers, "from {from} to {to}");
            assert_eq!(heard(&mut world, "A"), ["is closed"], "from {from} to {to}");
        }
    }
}

#[test]
fn the_refusal_of_a_late_write_does_not_close_the_new_connection_after_an_election() {
    let mut world = with_client("ensemble 3 failover", 1);
    run(&mut world, "mute 1 | A counts from 9 | A: set /a late | B resumes 2 as A | B: sync");
    run(&mut world, "hold | unmute 1 | mute 2 | B counts from 9 | B: set /a new; get /a");
    run(&mut world, "crash 3 | unmute 2 | release | settle");
    let answers = [RESUMED, "sync -> ok", "set /a new -> ok", "get /a -> \"new\""];
    assert_eq!(heard(&mut world, "B"), answers);
}

#[test]
fn a_resumed_session_reads_its_unanswered_write_on_every_member() {
    let ensembles = ["ensemble 3 observers 1", "ensemble 3 observers 1 masters failover"];
    let moves = ensembles
        .into_iter()
        .flat_map(|rules| (1..=4).flat_map(move |from| (1..=4).map(move |to| (rules, from, to))));
    let local = "ensemble 3 local-sessions";
    for (rules, from, to) in moves.chain([("standalone", 1, 1), (local, 1, 1), (local, 3, 3)]) {
        let mut world = with_client(rules, from);
        run(&mut world, &format!("hold | A: set /a new | A vanishes | A resumes {to}"));
        run(&mut world, "A: ping; get /a");
        assert_eq!(heard(&mut world, "A"), [RESUMED, "ping -> ok"], "{rules}, {from} to {to}");
        run(&mut world, "release");
        assert_eq!(heard(&mut world, "A"), ["get /a -> \"new\""], "{rules}, {from} to {to}");
    }
}

#[test]
fn a_read_that_waits_for_its_barrier_is_answered_after_an_election() {
    for server in [1, 2] {
        let mut world = with_client("ensemble 3 failover", server);
        run(&mut world, &format!("hold | A: set /a new | A vanishes | A resumes {server}"));
        run(&mut world, "A: get /a | crash 3 | release | settle");
        assert_eq!(heard(&mut world, "A"), [RESUMED, "get /a -> \"new\""]);
    }
}

#[test]
fn a_session_is_reported_as_expired_only_when_its_close_is_committed() {
    for server in [1, 3] {
        let mut world = start("ensemble 3");
        run(
            &mut world,
            &format!("A connects 3 400 | A vanishes | hold | pass 700 | A resumes {server}"),
        );
        assert_eq!(heard(&mut world, "A")[1..], ["is closed"]);
        run(&mut world, &format!("release | A resumes {server}"));
        assert!(heard(&mut world, "A")[0].contains("expired"));
    }
}

#[test]
fn a_resumed_session_does_not_wait_for_the_writes_of_others() {
    for rules in ["ensemble 3 failover", "ensemble 3 local-sessions"] {
        for server in [1, 3] {
            let mut world = with_client(rules, server);
            run(&mut world, "B connects 2 | hold | B: set /a new | A vanishes");
            run(&mut world, &format!("A resumes {server} | A: get /a"));
            assert_eq!(heard(&mut world, "A"), [RESUMED, "get /a -> \"old\""], "{rules}, {server}");
        }
    }
}

/// The learner handles the commit of the refusal and the HANDOVER packet in one batch.
#[test]
fn the_refusal_of_a_late_write_does_not_close_the_new_connection_during_a_transfer() {
    let mut world = with_client("ensemble 3 failover", 1);
    run(&mut world, "mute 1 | A counts from 9 | A: set /a late | B resumes 2 as A | B: sync");
    run(&mut world, "hold | unmute 1 | handover 3 1 | B counts from 9 | B: set /a new");
    run(&mut world, "stall 2 | release");
    world.deliver_batch(2);
    run(&mut world, "flow 2 | settle");
    assert_eq!(heard(&mut world, "B"), [RESUMED, "sync -> ok", "set /a new -> ok"]);
}

/// Moves A's session to B under leader 2, which logs no move records. A's server misses that epoch,
/// and then follows the first transfer to leader 1.
fn with_move_in_a_missed_epoch() -> crate::world::World {
    let mut world = with_client("ensemble 3 observers 1 failover except 2", 4);
    run(&mut world, "hold | A: set /a old | handover 3 1 | stall 4 | release");
    run(&mut world, "pass 250 | handover 1 2 | pass 50");
    assert_eq!(world.replica(3).leader(), Some(2));
    run(&mut world, "B resumes 3 as A | B: sync | handover 2 1 | pass 50 | flow 4 | settle");
    assert_eq!(heard(&mut world, "B"), [RESUMED, "sync -> ok"]);
    world
}

#[test]
fn a_refused_write_gets_no_other_result_after_a_missed_epoch() {
    let mut world = with_move_in_a_missed_epoch();
    run(&mut world, "B: set /a new | A counts from 9 | A: set /none x | pass 5000");
    run(&mut world, "B counts from 9 | B: set /a newer");
    assert_eq!(heard(&mut world, "A")[..2], ["set /a old -> ok", "is closed"]);
}

#[test]
fn the_new_connection_keeps_its_session_after_a_missed_epoch() {
    let mut world = with_move_in_a_missed_epoch();
    run(&mut world, "A: set /a late | B: get /a; set /a new | pass 5000");
    assert_eq!(heard(&mut world, "B"), ["get /a -> \"old\"", "set /a new -> ok"]);
}

/// Returns what A hears for a write after another server has become the owner of its session
/// without a move record. A member of Oxkeeper 0.2.0 can keep an abandoned connection through a
/// missed epoch, and becomes the owner if that connection writes first.
fn answer_after_an_unlogged_move(rules: &str) -> Vec<String> {
    let mut world = with_client(rules, 2);
    run(&mut world, "handover 3 1 | settle");
    let session = world.session_of("A");
    let mut write = Vec::new();
    Request { session, cxid: 77, op: OpCode::SetData.code(), body: &[] }.encode(&mut write);
    world.learner_sends(3, Packet::with(PacketKind::Request, Zxid(-1), write));
    run(&mut world, "settle");
    assert!(heard(&mut world, "A").is_empty(), "the connection survives the transfer");
    run(&mut world, "A: set /a new");
    heard(&mut world, "A")
}

#[test]
fn a_refusal_closes_its_own_connection_although_no_move_was_logged() {
    assert_eq!(answer_after_an_unlogged_move("ensemble 3 failover"), ["is closed"]);
}

#[test]
fn a_close_on_an_earlier_connection_never_gets_the_result_of_another_write() {
    let mut world = with_client("ensemble 3", 1);
    run(&mut world, "B resumes 2 as A | B: sync | hold | B counts from 1 | B: set /none x");
    run(&mut world, "A counts from 1 | A: close | release");
    assert_eq!(heard(&mut world, "A"), ["is closed"]);
}
