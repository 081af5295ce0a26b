//! A leader answers a sync after the writes that came before it and before those that came later.

use oxkeeper_proto::quorum::{Packet, PacketKind};
use oxkeeper_proto::{OpCode, Zxid};
use oxkeeper_zab::{Effect, Input, Output};

use crate::common::alone::{Alone, to_learner};
use crate::common::{proposal, request};

const TICK_MS: u64 = 200;

fn sync() -> Packet {
    request(OpCode::Sync.code(), 7)
}

/// Server 3 leads server 2 on link 1.
fn serving() -> Alone {
    let mut server = Alone::serving();
    server.ack(1, Zxid::new(2, 0));
    server
}

#[test]
fn a_sync_that_waits_for_a_quorum_is_done_before_a_later_write_commits() {
    let mut server = serving();
    server.now += TICK_MS + 1;
    server.input(Input::Sync(sync()));
    // This sync comes after the ping, so the ACK below does not count as the ping's answer for it.
    server.now += 1;
    server.input(Input::Sync(sync()));
    server.input(Input::Propose(proposal(2, 1)));
    server.input(Input::Flushed(Zxid::new(2, 1)));
    let name = |output: &Output| match output {
        Output::Replica(Effect::SyncDone) => Some("sync"),
        Output::Replica(Effect::Apply(_)) => Some("write"),
        _ => None,
    };
    let order: Vec<_> = server.ack(1, Zxid::new(2, 1)).iter().filter_map(name).collect();
    assert_eq!(order, ["sync", "sync", "write"]);
}

#[test]
fn a_draining_leader_does_not_answer_a_sync_after_a_write_that_it_drops() {
    let mut server = serving();
    server.input(Input::Propose(proposal(2, 1)));
    server.input(Input::Handover(Some(2)));
    let out = server.learner_says(1, Packet::bare(PacketKind::Handover, Zxid::ZERO));
    assert!(out.iter().any(|output| matches!(output, Output::Replica(Effect::Drain))));
    server.learner_says(1, request(OpCode::SetData.code(), 7));
    server.learner_says(1, sync());
    server.input(Input::Flushed(Zxid::new(2, 1)));
    let sent = to_learner(&server.ack(1, Zxid::new(2, 1)), 1);
    let kinds: Vec<_> = sent.into_iter().map(|(kind, _)| kind).collect();
    assert_eq!(kinds, [PacketKind::Commit, PacketKind::Handover]);
}
