//! A leader holds requests back instead of exceeding its queue limit.

use bytes::Bytes;
use oxkeeper_proto::jute::{put_int, put_string};
use oxkeeper_proto::quorum::{Packet, PacketKind, Request};
use oxkeeper_proto::txn::{Payload, Txn};
use oxkeeper_proto::{ErrorCode, OpCode, Zxid};

use super::{heard, run, start, with_client};
use crate::world::World;

const SMALL_QUEUES: &str = "ensemble 3 observers 1 queue-limit 100000";
const FILL: &str = "fill /a 10000";

/// Client A sends three times the queue limit, and a sync and a read before a last write.
fn burst(world: &mut World) {
    run(world, &format!("A: {}", [FILL; 30].join("; ")));
    run(world, "A: set /a one; sync; get /a; set /a two");
}

fn assert_burst_answered(world: &mut World) {
    let mut answers = vec![format!("{FILL} -> ok"); 30];
    let last = ["set /a one -> ok", "sync -> ok", "get /a -> \"one\"", "set /a two -> ok"];
    answers.extend(last.map(str::to_owned));
    assert_eq!(heard(world, "A"), answers);
}

fn assert_no_role_ended(world: &World) {
    for id in 1..=3 {
        let loss = world.replica(id).zab().and_then(|zab| zab.last_loss());
        assert!(loss.is_none(), "server {id}: {loss:?}");
    }
}

#[test]
fn a_burst_waits_for_slow_disks() {
    // The slow disks are both followers', the leader's, or that of a follower outside the quorum.
    for slow in ["1 2", "3", "2"] {
        for server in [1, 3, 4] {
            let mut world = with_client(SMALL_QUEUES, server);
            run(&mut world, &format!("hold {slow}"));
            burst(&mut world);
            run(&mut world, &format!("release {slow}"));
            assert_no_role_ended(&world);
            assert_burst_answered(&mut world);
        }
    }
}

/// The fixed cost of a queue entry is larger than the payload of these proposals.
#[test]
fn a_burst_of_tiny_writes_waits_for_a_slow_follower() {
    let mut world = with_client("ensemble 3 queue-limit 10000", 1);
    run(&mut world, "hold 2");
    run(&mut world, &format!("A: {}", ["delete /none"; 200].join("; ")));
    run(&mut world, "release 2");
    assert_no_role_ended(&world);
    assert_eq!(heard(&mut world, "A").len(), 200);
}

#[test]
fn a_burst_goes_on_once_a_hanging_follower_is_given_up() {
    let mut world = with_client(SMALL_QUEUES, 1);
    run(&mut world, "stall 2");
    burst(&mut world);
    run(&mut world, "pass 1200");
    assert_burst_answered(&mut world);
}

/// The writes exceed the queue limit within `syncLimit`, but are too slow to count as a burst.
#[test]
fn a_slow_minority_delays_no_write_and_gets_back_in() {
    for (fault, repair) in [("freeze", "thaw"), ("stall", "flow"), ("hold", "release")] {
        // The disk of the leader is slow for a shorter time, which its queue can bridge.
        let own_disk = (fault == "hold").then_some((3, 9));
        for (member, writes) in [(2, 18), (4, 18)].into_iter().chain(own_disk) {
            let mut world = with_client(SMALL_QUEUES, 1);
            run(&mut world, &format!("{fault} {member}"));
            for write in 0..writes {
                run(&mut world, &format!("pass 50 | A: {FILL}"));
                assert_eq!(
                    heard(&mut world, "A"),
                    [format!("{FILL} -> ok")],
                    "{fault} {member}, {write}"
                );
            }
            run(&mut world, &format!("A: set /a new | {repair} {member} | settle"));
            run(&mut world, &format!("B connects {member} | B: get /a"));
            assert_eq!(heard(&mut world, "B")[1..], ["get /a -> \"new\""]);
        }
    }
}

#[test]
fn held_requests_survive_a_leadership_transfer() {
    for server in 1..=4 {
        let mut world = with_client(SMALL_QUEUES, server);
        run(&mut world, "hold 1 2");
        burst(&mut world);
        run(&mut world, "handover 3 2 | release 1 2 | settle");
        assert_eq!(world.replica(2).mode_name(), Some("leader"));
        assert_burst_answered(&mut world);
    }
}

#[test]
fn connections_with_held_requests_are_closed_when_the_role_ends() {
    let mut world = with_client(SMALL_QUEUES, 3);
    run(&mut world, "hold 1 2");
    burst(&mut world);
    run(&mut world, "B connects 3 | isolate 3");
    assert_eq!(heard(&mut world, "A"), ["is closed"]);
    assert_eq!(heard(&mut world, "B"), ["is closed"]);
}

#[test]
fn a_session_without_held_requests_resumes_at_once() {
    let mut world = with_client(SMALL_QUEUES, 3);
    run(&mut world, "B connects 1 | hold 1 2");
    burst(&mut world);
    run(&mut world, "B resumes 2");
    assert_eq!(heard(&mut world, "B")[1..], ["the same session, timeout 30000 ms"]);
}

/// Fills the leader's queues with writes of A, whose timeout is 400 ms. The attempt to resume the
/// session comes before that timeout ends, and waits until after it.
fn resume_while_congested(attempt: &str) -> World {
    let mut world = start(SMALL_QUEUES);
    run(&mut world, "A connects 3 400 | A: create /a old | hold 1 2");
    burst(&mut world);
    run(&mut world, &format!("pass 350 | {attempt} | pass 350 | release 1 2"));
    world
}

#[test]
fn a_resume_that_waits_for_held_requests_keeps_its_session_alive() {
    for server in [1, 3, 4] {
        let mut world = resume_while_congested(&format!("A resumes {server} 400"));
        let heard = heard(&mut world, "A");
        let resumed = "the same session, timeout 400 ms";
        assert!(heard.iter().any(|line| line == resumed), "server {server}: {heard:?}");
    }
}

#[test]
fn a_wrong_password_that_waits_for_held_requests_keeps_no_session_alive() {
    let world = resume_while_congested("B guesses 3 as A");
    assert_eq!(world.replica(3).tracker().unwrap().len(), 0);
}

#[test]
fn a_standalone_server_holds_requests_back_while_its_disk_is_behind() {
    let mut world = with_client("standalone", 1);
    let names: Vec<_> = (0..60).map(|number| format!("C{number}")).collect();
    names.iter().for_each(|name| run(&mut world, &format!("{name} connects 1")));
    run(&mut world, "hold");
    for (number, name) in names.iter().enumerate() {
        let bytes = if number < 33 { 1_000_000 } else { 60_000 };
        run(&mut world, &format!("{name}: fill /a {bytes}"));
    }
    assert!(world.replica(1).outstanding_proposals() < names.len());
    run(&mut world, "A: set /a new; sync; get /a | release");
    assert_eq!(heard(&mut world, "A"), ["set /a new -> ok", "sync -> ok", "get /a -> \"new\""]);
    for name in names {
        assert!(heard(&mut world, &name)[1].ends_with("-> ok"));
    }
}

#[test]
fn the_deletes_of_a_large_session_do_not_overflow_the_queues() {
    for in_steps in [false, true] {
        let mut world = with_client(&format!("{SMALL_QUEUES} max-buffer 5000 observers 1"), 1);
        let path = |number| format!("/{}{number}", "x".repeat(4000));
        for number in 0..60 {
            run(&mut world, &format!("A: create {} data ephemeral", path(number)));
        }
        // While a member is missing, a session ends at once, and its deletes are repeated.
        if !in_steps {
            run(&mut world, "crash 4");
        }
        run(&mut world, "B connects 3 | hold | A: close");
        run(&mut world, &format!("B: create {} data | release", path(59)));
        if in_steps {
            run(&mut world, "pass 200");
        }
        run(&mut world, &format!("B: exists {}", path(59)));
        assert_no_role_ended(&world);
        let answers = heard(&mut world, "B");
        assert!(answers.len() == 3 && answers[1..].iter().all(|line| line.ends_with("-> ok")));
        let deletes = |payload: &Bytes| match Payload::decode(payload).expect("a payload") {
            Payload { header, txn: Txn::Multi(parts), .. }
                if (header.client_id != 0) == in_steps =>
            {
                parts.len()
            }
            _ => 0,
        };
        assert_eq!(world.log(3).iter().map(|it| deletes(&it.payload)).sum::<usize>(), 60);
    }
}

#[test]
fn a_follower_reports_more_sessions_than_fit_into_one_packet() {
    let mut world = start("ensemble 3 max-buffer 120");
    let names: Vec<_> = (0..35).map(|number| format!("C{number}")).collect();
    names.iter().for_each(|name| run(&mut world, &format!("{name} connects 1 1500")));
    for _ in 0..30 {
        names.iter().for_each(|name| run(&mut world, &format!("{name}: ping")));
        run(&mut world, "pass 100");
    }
    assert_eq!(world.replica(3).tracker().unwrap().len(), names.len());
}

/// Apache ZooKeeper followers do not limit the bytes that they forward.
#[test]
fn writes_beyond_a_full_backlog_fail_in_their_turn() {
    let mut world = with_client(SMALL_QUEUES, 1);
    run(&mut world, "hold 1 2 | A: fill /a 30000");
    // A delete with 16 MiB of padding, whose transaction is small. All packets share the bytes.
    let mut body = Vec::new();
    put_string(&mut body, "/none");
    put_int(&mut body, -1);
    body.resize(16 << 20, 0);
    let (session, op) = (world.session_of("A"), OpCode::Delete.code());
    let mut data = Vec::new();
    Request { session, cxid: 9, op, body: &body }.encode(&mut data);
    let data = Bytes::from(data);
    for _ in 0..70 {
        world.learner_sends(1, Packet::with(PacketKind::Request, Zxid(-1), data.clone()));
    }
    assert!(world.replica(3).backlog_bytes() < 65 * data.len());
    run(&mut world, "release 1 2");
    let error = |payload: &Bytes| match Payload::decode(payload).expect("a payload").txn {
        Txn::Error(code) => ErrorCode::from_code(code),
        _ => None,
    };
    let errors: Vec<_> = world.log(3).iter().filter_map(|it| error(&it.payload)).collect();
    assert_eq!(errors, [&[ErrorCode::NoNode; 64][..], &[ErrorCode::ThrottledOp; 6]].concat());
    assert_no_role_ended(&world);
}

#[test]
fn a_session_that_expires_while_its_close_waits_is_closed_once() {
    let mut world = with_client(SMALL_QUEUES, 1);
    run(&mut world, "B connects 1 300");
    let session = world.session_of("B");
    run(&mut world, "hold | A: fill /a 30000");
    assert!(world.replica(3).is_congested());
    run(&mut world, "B: close");
    world.vanish("B");
    run(&mut world, "pass 800 | release | pass 100");
    assert_no_role_ended(&world);
    let closes = |payload: &Bytes| {
        let Payload { header, txn, .. } = Payload::decode(payload).expect("a payload");
        header.client_id == session && matches!(txn, Txn::CloseSession { .. })
    };
    assert_eq!(world.log(3).iter().filter(|it| closes(&it.payload)).count(), 1);
}

#[test]
fn a_handshake_that_waits_at_the_leader_keeps_its_session_alive() {
    let mut world = with_client(SMALL_QUEUES, 3);
    run(&mut world, "B connects 3 400 | hold 1 2");
    burst(&mut world);
    run(&mut world, "B: set /a late | B resumes 3 400 | pass 800 | release | pass 50");
    assert_eq!(heard(&mut world, "B").last().unwrap(), "the same session, timeout 400 ms");
}
