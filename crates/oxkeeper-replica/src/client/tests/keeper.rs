//! Detection of ClickHouse Keeper's extensions, and 64-bit xids. The tests play the replica.

use oxkeeper_proto::Reader;
use oxkeeper_proto::client::MultiHeader;
use oxkeeper_proto::keeper::{self, KeeperRead};

use super::back_pressure::Peer;
use super::*;

pub(super) fn read_flags(peer: &mut Peer, xid: i32) {
    let read = KeeperRead::new(OpCode::GetData, keeper::FEATURE_FLAGS);
    request(&mut peer.input, xid, OpCode::GetData, |out| read.encode(out));
}

#[test]
fn the_flags_are_answered_after_all_earlier_requests_and_before_any_later_one_is_taken() {
    let (shared, _) = connected();
    shared.set_leader_serves_keeper_writes(true);
    let mut peer = Peer::new(&shared, 2);
    read_flags(peer.send(1, OpCode::SetData, 0), 2);
    peer.next_xid = 3;
    assert_eq!(peer.send(1, OpCode::TryRemove, 3).run(&shared), 1);
    assert_eq!(peer.client.keeper_features(), Features::NONE);
    peer.complete(&shared, 1);
    assert_eq!(peer.run(&shared), 1);
    assert_eq!(peer.receive(), [(1, 16), (2, 16 + 6 + 68)]);
    assert_eq!(peer.client.keeper_features(), Features::ALL);
}

#[test]
fn a_write_that_was_not_offered_closes_the_connection_and_never_reaches_the_replica() {
    for (served, op) in [(false, OpCode::TryRemove), (true, OpCode::KeeperMulti)] {
        let (shared, _) = connected();
        shared.set_leader_serves_keeper_writes(served);
        let mut peer = Peer::new(&shared, 2);
        read_flags(&mut peer, 7);
        assert_eq!(peer.send(1, op, 3).run(&shared), 0);
        assert!(peer.client.is_closing());
    }
}

#[test]
fn only_keepers_multi_read_may_be_longer_than_jute_maxbuffer() {
    let (shared, _) = connected();
    let read = KeeperRead::new(OpCode::GetData, format!("/{}", "n".repeat(100)));
    for (id, detects, op, reads, served) in [
        (2, true, OpCode::MultiRead, 20_000, true),
        (4, true, OpCode::GetData, 20_000, false),
        (6, true, OpCode::Multi, 20_000, false),
        (5, false, OpCode::MultiRead, 20_000, false),
    ] {
        let mut peer = Peer::new(&shared, id);
        if detects {
            read_flags(&mut peer, 1);
        }
        request(&mut peer.input, 2, op, |out| {
            for _ in 0..reads {
                MultiHeader { kind: read.op.code(), done: false, err: -1 }.encode(out);
                read.encode(out);
            }
            MultiHeader::END.encode(out);
        });
        if served {
            let input = std::mem::take(&mut peer.input);
            for part in input.chunks(65_000) {
                peer.input.extend(part);
                peer.run(&shared);
            }
            (0..50).for_each(|_| assert_eq!(peer.run(&shared), 0));
            assert_eq!(peer.receive()[1], (2, 16 + 9 * (reads + 1)));
        } else {
            let progress = peer.client.on_input(&shared, &peer.input[..100], 0, &mut Vec::new());
            assert!(progress.close.unwrap().contains("jute.maxbuffer"));
        }
    }
}

#[test]
fn a_small_multi_read_is_answered_while_unread_replies_exhaust_the_budget() {
    let mut settings = ClientPortSettings::default();
    settings.limits.unsent_output_bytes = 1 << 20;
    let (shared, _) = connected_to(settings);
    let ask = |id, op: OpCode, reads| {
        let mut peer = Peer::new(&shared, id);
        read_flags(&mut peer, 1);
        request(&mut peer.input, 2, OpCode::MultiRead, |out| {
            for _ in 0..reads {
                MultiHeader { kind: op.code(), done: false, err: -1 }.encode(out);
                KeeperRead::new(op, "/a").encode(out);
            }
            MultiHeader::END.encode(out);
        });
        (0..20).for_each(|_| assert_eq!(peer.run(&shared), 0));
        peer
    };
    let stuck = ask(2, OpCode::GetData, 1000);
    assert!(stuck.client.is_in_long_reply() && shared.output_budget.is_exhausted());
    assert!(stuck.client.memory() < 8 << 20);
    assert_eq!(ask(3, OpCode::Exists, 10).receive().len(), 2);
    assert_eq!(ask(4, OpCode::GetData, 1).receive().len(), 1);
    stuck.client.disconnected(&shared);
    assert_eq!(shared.output_budget.charged(), 0);
}

#[test]
fn replies_and_notifications_have_64_bit_xids_after_such_a_handshake() {
    let (shared, _) = connected();
    let client = Arc::new(Client::new(2, ([127, 0, 0, 1], 1).into(), 0, Arc::new(Idle)));
    // ClickHouse sends a length prefix that leaves out the byte after the version.
    let plain = connect();
    let handshake = [&[0, 0, 0, 45, 0, 0, 0, 11, 0], &plain[8..], &[1]].concat();
    let consumed = |input: &[u8]| client.on_input(&shared, input, 0, &mut Vec::new()).consumed;
    assert_eq!((consumed(&handshake[..49]), consumed(&handshake)), (0, 50));
    client.establish(&shared, 2, 10_000, false, 0);
    let mut input = Vec::new();
    let requests = [
        (1 << 40, OpCode::GetData),
        (-2, OpCode::Ping),
        (0, OpCode::Exists),
        (i64::MAX, OpCode::Exists),
    ];
    for (xid, op) in requests {
        put_frame(&mut input, |out| {
            xid.encode(out);
            op.code().encode(out);
            KeeperRead::new(OpCode::GetData, "/a").encode(out);
        });
    }
    let first_turn = consumed(&input);
    assert_eq!(first_turn + consumed(&input[first_turn..]), input.len());
    client.notify(&shared, Zxid(1), EventKind::NodeDeleted, "/a");
    let mut output = Vec::new();
    client.take_output(&mut output);
    let mut frames = Reader::new(&output);
    assert_eq!(frames.buffer().unwrap().unwrap()[..4], [0, 0, 0, 11]);
    for (xid, len) in [(1 << 40, 600_072), (-2, 0), (0, 68), (i64::MAX, 68), (-1, 14)] {
        let mut frame = Reader::new(frames.buffer().unwrap().unwrap());
        assert_eq!((frame.long(), frame.long(), frame.int()), (Ok(xid), Ok(1), Ok(0)));
        assert_eq!(frame.remaining(), len);
    }
    assert_eq!(frames.remaining(), 0);
}
