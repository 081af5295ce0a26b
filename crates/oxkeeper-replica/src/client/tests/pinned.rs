//! Reads between pipelined writes. The tests play the replica.

use oxkeeper_proto::client::MultiHeader;
use oxkeeper_proto::keeper::KeeperRead;
use oxkeeper_state::apply::Outcome;

use super::back_pressure::{Peer, set_data};
use super::keeper::read_flags;
use super::turns::{NOTIFICATION, create, server, turns};
use super::*;

/// Bytes of the reply to a getChildren of the server's `children`, whose names have four bytes.
const fn list_bytes(children: usize) -> usize {
    16 + 4 + 8 * children
}

fn send_read(peer: &mut Peer, op: OpCode, watch: bool) {
    let part =
        |op, out: &mut Vec<u8>| KeeperRead { watch, ..KeeperRead::new(op, "/a") }.encode(out);
    request(&mut peer.input, peer.next_xid, op, |out| match op {
        OpCode::MultiRead => {
            for _ in 0..5 {
                MultiHeader { kind: OpCode::GetData.code(), done: false, err: -1 }.encode(out);
                part(OpCode::GetData, out);
            }
            MultiHeader::END.encode(out);
        }
        OpCode::FilteredList => part(op, out),
        _ => part(OpCode::GetData, out),
    });
    peer.next_xid += 1;
}

/// Sends `count` writes with a read between each two of them.
fn interleave(peer: &mut Peer, count: usize, read: OpCode) -> &mut Peer {
    for _ in 1..count {
        send_read(peer.send(1, OpCode::SetData, 0), read, true);
    }
    peer.send(1, OpCode::SetData, 0)
}

fn keeper_peer(shared: &Shared, id: u64) -> Peer {
    let mut peer = Peer::new(shared, id);
    read_flags(&mut peer, 1);
    peer.run(shared);
    peer.receive();
    peer
}

/// Takes all output, with the task's turns in between.
fn frames(shared: &Shared, peer: &mut Peer) -> Vec<(i32, usize)> {
    let mut frames = peer.receive();
    while peer.client.has_backlog() {
        frames.extend(turns(shared, peer).concat());
    }
    frames
}

#[test]
fn the_estimate_of_a_multi_read_samples_no_more_lists_than_its_work_allows() {
    let shared = server(100);
    let estimate = |lists: usize, max_work| {
        let mut body = Vec::new();
        for _ in 0..lists {
            MultiHeader { kind: OpCode::GetChildren.code(), done: false, err: -1 }
                .encode(&mut body);
            KeeperRead::new(OpCode::GetChildren, "/a").encode(&mut body);
        }
        MultiHeader::END.encode(&mut body);
        let (state, op) = (shared.state.read(), OpCode::MultiRead.code());
        crate::client::estimate::of_read(&state, op, &body, 0, max_work).unwrap()
    };
    let tenth_list = |max_work| estimate(10, max_work).bytes - estimate(9, max_work).bytes;
    assert_eq!([tenth_list(usize::MAX), tenth_list(400)], [100 + 100 * 8, 100 + 100 * 64]);
    assert!(estimate(10, 400).can_pin);
}

#[test]
fn cheap_reads_of_every_kind_stop_no_write() {
    let (shared, _) = connected();
    set_data(&shared, 10);
    for (id, op) in (2..).zip([OpCode::MultiRead, OpCode::GetAcl, OpCode::GetChildren]) {
        assert_eq!(
            interleave(&mut Peer::new(&shared, id), 100, op).run_turns(&shared),
            100,
            "{op:?}"
        );
    }
}

#[test]
fn each_long_list_shows_the_tree_between_its_two_writes_and_keeps_its_place() {
    for (op, stat) in [(OpCode::GetChildren, 0), (OpCode::FilteredList, 68)] {
        let shared = server(1000);
        let mut peer = keeper_peer(&shared, 2);
        assert_eq!(interleave(&mut peer, 3, op).run(&shared), 3);
        for xid in [1, 3, 5] {
            create(&shared, Some(&peer), &format!("/a/new{xid}"));
            peer.complete(&shared, xid);
        }
        let mut frames = frames(&shared, &mut peer);
        let xids: Vec<_> = frames.iter().map(|(xid, _)| *xid).collect();
        assert_eq!(xids, [1, 2, NOTIFICATION, 3, 4, NOTIFICATION, 5]);
        frames.retain(|(xid, _)| [2, 4].contains(xid));
        assert_eq!(frames, [(2, list_bytes(1001) + stat), (4, list_bytes(1002) + stat)]);
        assert_eq!(shared.outstanding(), 0);
    }
}

#[test]
fn pinned_replies_take_no_memory_until_the_client_reads() {
    let (shared, _) = connected();
    let mut peer = Peer::new(&shared, 2);
    assert_eq!(interleave(&mut peer, 10, OpCode::MultiRead).run(&shared), 10);
    (1..20).step_by(2).for_each(|xid| peer.complete(&shared, xid));
    set_data(&shared, 0);
    peer.run(&shared);
    assert!(peer.client.memory() < 64 << 10);
    assert_eq!(shared.output_budget.charged() / 3_000_000, 9, "each reply is reserved");
    let frames = frames(&shared, &mut peer);
    assert!(frames.iter().map(|(xid, _)| *xid).eq(1..20));
    assert!(frames.iter().all(|(xid, len)| (xid % 2 == 0) == (*len > 3_000_000)));
}

#[test]
fn writes_wait_while_the_server_has_no_pin_left() {
    let shared = server(1000);
    let [mut first, mut second] = [2, 3].map(|id| Peer::new(&shared, id));
    assert_eq!(interleave(&mut first, 17, OpCode::GetChildren).run_turns(&shared), 17);
    assert_eq!(interleave(&mut second, 3, OpCode::GetChildren).run(&shared), 1);
    assert_eq!(second.run(&shared), 0);
    let pauses = shared.metrics.connection_pauses.iter().filter(|(_, count)| *count > 0);
    assert!(pauses.eq([("queued_reads", 1)]));
    first.client.disconnected(&shared);
    assert_eq!(second.run(&shared), 2);
}

#[test]
fn a_write_waits_for_a_read_whose_view_could_keep_too_much_memory() {
    let (shared, _) = connected();
    set_data(&shared, 1_000_000);
    assert_eq!(interleave(&mut Peer::new(&shared, 2), 10, OpCode::MultiRead).run(&shared), 1);
}

#[test]
fn multi_reads_that_have_grown_since_their_estimate_are_all_answered() {
    let (shared, _) = connected();
    set_data(&shared, 10);
    let mut peer = Peer::new(&shared, 2);
    assert_eq!(interleave(&mut peer, 270, OpCode::MultiRead).run_turns(&shared), 270);
    set_data(&shared, 100_000);
    (1..540).step_by(2).for_each(|xid| peer.complete(&shared, xid));
    assert!(peer.client.memory() < 4 << 20, "{}", peer.client.memory());
    assert!(frames(&shared, &mut peer).iter().map(|(xid, _)| *xid).eq(1..540));
}

#[test]
fn a_pinned_read_of_keeper_has_the_reply_that_it_would_have_had_at_once() {
    let reads = [OpCode::Exists, OpCode::GetData, OpCode::GetChildren2, OpCode::FilteredList];
    let reply = |is_pinned: bool| {
        let shared = server(1000);
        let mut peer = keeper_peer(&shared, 2);
        request(&mut peer.send(1, OpCode::SetData, 0).input, 2, OpCode::MultiRead, |out| {
            for (op, path) in reads.into_iter().flat_map(|op| [(op, "/a"), (op, "/missing")]) {
                MultiHeader { kind: op.code(), done: false, err: -1 }.encode(out);
                KeeperRead { watch: true, ..KeeperRead::new(op, path) }.encode(out);
            }
            MultiHeader::END.encode(out);
        });
        peer.send(is_pinned.into(), OpCode::SetData, 0).run(&shared);
        peer.complete(&shared, 1);
        if is_pinned {
            assert_eq!(peer.client.queued(), 1);
            set_data(&shared, 0);
            create(&shared, None, "/a/later");
        }
        let mut bytes = Vec::new();
        for _ in 0..100 {
            let mut output = Vec::new();
            peer.client.take_output(&mut output);
            bytes.extend(output);
            peer.run(&shared);
        }
        bytes
    };
    assert!(reply(true).len() > 600_000 && reply(true) == reply(false));
}

#[test]
fn a_list_before_the_end_of_its_session_is_answered_before_the_close() {
    let shared = server(1000);
    let mut peer = Peer::new(&shared, 2);
    send_read(peer.send(1, OpCode::SetData, 0), OpCode::GetChildren, false);
    assert_eq!(peer.send(1, OpCode::CloseSession, 0).run(&shared), 2);
    peer.complete(&shared, 1);
    peer.client.complete(&shared, &shared.state.read(), 3, &Outcome::Failed(0), 0);
    let (mut bytes, mut output) = (0, Vec::new());
    while !peer.client.take_output(&mut output) {
        bytes += std::mem::take(&mut output).len();
        peer.run(&shared);
    }
    assert_eq!(bytes + output.len(), 20 + 4 + list_bytes(1000) + 20);
}

#[test]
fn a_connection_is_closed_if_the_tree_of_its_pinned_read_is_replaced() {
    let shared = server(1000);
    let mut peer = Peer::new(&shared, 2);
    interleave(&mut peer, 2, OpCode::GetChildren).run(&shared);
    peer.complete(&shared, 1);
    assert_eq!(peer.receive(), [(1, 16)]);
    *shared.state.write() = State::new(1);
    peer.run(&shared);
    let mut output = Vec::new();
    assert!(peer.client.take_output(&mut output) && output.is_empty());
}
