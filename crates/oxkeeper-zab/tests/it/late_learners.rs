//! A learner that joins a busy leader gets a DIFF, although `commitLogCount` writes pass meanwhile.

use oxkeeper_proto::Zxid;
use oxkeeper_proto::quorum::PacketKind;
use oxkeeper_zab::{Config, Failover, Input, LinkId, LogRead, Output};

use crate::common::alone::{Alone, config, to_learner};
use crate::common::proposal;

const HOLD_MS: u64 = 300;
/// More than `commitLogCount`.
const WRITES: u32 = 600;

/// Server 3 leads epoch 2 with server 2, and has committed [`WRITES`]. Server 1 is absent.
fn busy_leader(hold_ms: u64) -> Alone {
    let failover = Failover { hold_ms, leader_timeout_ms: 0 };
    let config = Config { failover, ..config(3, 3, 0) };
    let mut server = Alone::new(config, 1, 1, &[(1, 1)]).lead().send_new_leader();
    server.ack(1, Zxid::new(2, 0));
    commit(&mut server, WRITES);
    server
}

fn commit(server: &mut Alone, writes: u32) {
    for _ in 0..writes {
        let zxid = server.zab.next_zxid().unwrap();
        server.input(Input::Propose(proposal(zxid.epoch(), zxid.counter())));
        server.input(Input::Flushed(zxid));
        server.ack(1, zxid);
    }
}

/// Server 1 joins with only the first write of the epoch.
fn join(server: &mut Alone, link: LinkId) -> Vec<Output> {
    server.info(link, 1, 2);
    server.ack_epoch(link, Zxid::new(2, 1), None)
}

fn log_read(out: &[Output]) -> Option<LogRead> {
    out.iter()
        .find_map(|output| if let Output::ReadLog(read) = output { Some(*read) } else { None })
}

fn assert_diff(out: &[Output], last: u32) {
    let packets = to_learner(out, 2);
    assert_eq!(packets.first(), Some(&(PacketKind::Diff, Zxid::new(2, last))));
    let proposals = packets.iter().filter(|(kind, _)| *kind == PacketKind::Proposal);
    assert!(proposals.map(|(_, zxid)| zxid.counter()).eq(2..=last));
}

#[test]
fn a_member_that_may_still_hold_its_clients_gets_a_diff_from_memory() {
    assert_diff(&join(&mut busy_leader(HOLD_MS), 2), WRITES);
}

#[test]
fn the_memory_is_released_after_the_hold_time() {
    let mut server = busy_leader(HOLD_MS);
    let end = server.now + HOLD_MS;
    while server.now < end {
        server.timeout();
    }
    assert!(log_read(&join(&mut server, 2)).is_some());
}

#[test]
fn the_memory_is_released_when_all_members_have_joined() {
    let mut server = busy_leader(HOLD_MS);
    join(&mut server, 2);
    commit(&mut server, 1);
    assert!(log_read(&join(&mut server, 3)).is_some());
}

#[test]
fn writes_that_are_committed_while_the_log_is_read_leave_no_gap() {
    let mut server = busy_leader(0);
    let read = log_read(&join(&mut server, 2)).unwrap();
    commit(&mut server, WRITES);
    let logged = (1..=read.to.counter()).map(|counter| proposal(2, counter)).collect();
    assert_diff(&server.input(Input::LogRead { link: 2, proposals: Some(logged) }), 2 * WRITES);
}
