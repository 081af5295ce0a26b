//! A learner keeps the queue on the way to its leader short, and the link busy.

use std::collections::VecDeque;

use oxkeeper_proto::quorum::{Packet, PacketKind, Request, RevalidateReply, RevalidateRequest};
use oxkeeper_proto::{Decode, Encode, OpCode, SessionId, Zxid};
use oxkeeper_zab::{Config, Input, Output, PortRequest};

use crate::common::alone::{Alone, config, to_learner};

/// A follower with a tick of two seconds, under a leader that announces no extension.
fn follower() -> Alone {
    let config = Config { tick_ms: 2000, ..config(1, 3, 0) };
    let mut server = Alone::new(config, 1, 1, &[]).follow().begin_diff(2);
    server.leader_says(PacketKind::NewLeader, Zxid::new(2, 0));
    server.input(Input::CurrentEpochSaved(2));
    server.leader_says(PacketKind::UpToDate, Zxid(-1));
    server
}

fn request(session: SessionId, op: OpCode, bytes: usize) -> Packet {
    let mut data = Vec::new();
    Request { session, cxid: 1, op: op.code(), body: &vec![0; bytes] }.encode(&mut data);
    Packet::with(PacketKind::Request, Zxid(-1), data)
}

fn revalidate(session: SessionId) -> Packet {
    let data = RevalidateRequest { session, timeout_ms: 0 }.to_bytes();
    Packet::with(PacketKind::Revalidate, Zxid(-1), data)
}

/// Apache ZooKeeper's answer to a REVALIDATE for an unknown session.
fn refusal(packet: &Packet) -> Input {
    let session = RevalidateRequest::from_bytes(packet.data.as_ref().unwrap()).unwrap().session;
    let data = RevalidateReply { session, valid: false }.to_bytes();
    Input::FromLeader(Packet::with(PacketKind::Revalidate, Zxid(-1), data))
}

fn sent(out: Vec<Output>) -> Vec<Packet> {
    let packet = |output| match output {
        Output::Port(PortRequest::ToLeader(packet)) => Some(packet),
        _ => None,
    };
    out.into_iter().filter_map(packet).collect()
}

/// Sends as many requests of `size` bytes as a link carries in 20 s, through an unlimited buffer.
/// Returns the time that this took, and the longest time that a packet spent in the buffer, in ms.
fn upload(server: &mut Alone, size: usize, bytes_per_ms: usize, round_trip_ms: u64) -> (u64, u64) {
    let (write, mut missing) = (request(7, OpCode::SetData, size), 20_000 * bytes_per_ms / size);
    let (start_ms, mut free_us, mut longest_ms) = (server.now, 0, 0);
    let mut inputs = VecDeque::from(vec![(start_ms, Input::Forward(write.clone())); missing]);
    while let Some((at_ms, input)) = inputs.pop_front() {
        server.now = at_ms;
        for packet in sent(server.input(input)) {
            free_us = free_us.max(at_ms * 1000);
            if packet.kind == write.kind {
                free_us += (size * 1000 / bytes_per_ms) as u64;
                missing -= 1;
            } else {
                inputs.push_back((free_us / 1000 + round_trip_ms, refusal(&packet)));
            }
            longest_ms = longest_ms.max(free_us / 1000 - at_ms);
        }
    }
    assert_eq!(missing, 0);
    (free_us / 1000 - start_ms, longest_ms)
}

#[test]
fn an_upload_fills_the_link_but_not_its_buffer() {
    for (size, rate) in [(1000, 250), (20_000, 2000), (500_000, 2000), (1_000_000, 40_000)] {
        for round_trip_ms in [0, 30, 200] {
            let (took_ms, waited_ms) = upload(&mut follower(), size, rate, round_trip_ms);
            let case = format!("{size} B, {rate} B/ms, {round_trip_ms} ms: {took_ms}, {waited_ms}");
            assert!(took_ms < 22_000 && waited_ms < 1100, "{case}");
        }
    }
}

#[test]
fn the_window_follows_a_link_that_changes() {
    let mut server = follower();
    upload(&mut server, 100_000, 40_000, 0);
    assert!(upload(&mut server, 100_000, 2000, 0).1 < 1500);
    server.now += 2000;
    assert!(upload(&mut server, 100_000, 250, 0).1 < 1400);
    let (took_ms, _) = upload(&mut server, 100_000, 2000, 600);
    assert!(took_ms < 28_000, "{took_ms}");
}

#[test]
fn only_packets_whose_order_has_no_meaning_overtake_an_upload() {
    let mut server = follower();
    let large = request(7, OpCode::SetData, 500_000);
    server.input(Input::Forward(large.clone()));
    let waiting = [
        large,
        request(7, OpCode::Sync, 0),
        revalidate(7),
        request(8, OpCode::Sync, 0),
        request(8, OpCode::Delete, 0),
    ];
    for packet in waiting.clone() {
        assert!(sent(server.input(Input::Forward(packet))).is_empty());
    }
    for packet in [revalidate(i64::MIN), revalidate(9), request(9, OpCode::Delete, 0)] {
        assert_eq!(sent(server.input(Input::Forward(packet.clone()))), [packet]);
    }
    // Receipts that were never requested do no harm.
    let later = (0..9).flat_map(|_| sent(server.input(refusal(&revalidate(0)))));
    assert!(later.filter(|packet| *packet != revalidate(0)).eq(waiting));
}

#[test]
fn a_leader_sends_a_receipt_without_involving_its_sessions() {
    let out = Alone::serving().learner_says(1, revalidate(0));
    assert_eq!((out.len(), to_learner(&out, 1)), (1, vec![(PacketKind::Revalidate, Zxid(-1))]));
}

#[test]
fn uploads_of_different_sessions_take_turns() {
    let mut server = follower();
    let write = |session| request(session, OpCode::SetData, 100_000);
    for session in [6, 7, 7, 7, 8, 8, 8] {
        server.input(Input::Forward(write(session)));
    }
    let later = (0..9).flat_map(|_| sent(server.input(refusal(&revalidate(0)))));
    assert!(later.filter(|packet| *packet != revalidate(0)).eq([7, 8, 7, 8, 7, 8].map(write)));
}
