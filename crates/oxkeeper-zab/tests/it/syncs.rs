//! A leader answers a sync only after confirming that no other leader has replaced it.
//! It answers after the writes that came before the sync and before those that came later.

use bytes::Bytes;
use oxkeeper_proto::quorum::{Packet, PacketKind};
use oxkeeper_proto::{OpCode, Zxid};
use oxkeeper_zab::{Effect, Forwarded, Input, Output};

use crate::common::alone::{Alone, config, to_learner};
use crate::common::{TICK_MS, proposal, request};

fn sync() -> Packet {
    request(OpCode::Sync.code(), 7)
}

fn done(out: &[Output]) -> usize {
    out.iter().filter(|output| matches!(output, Output::Replica(Effect::SyncDone))).count()
}

fn pong(server: &mut Alone) -> Vec<Output> {
    server.learner_says(1, Packet::with(PacketKind::Ping, Zxid::ZERO, Bytes::new()))
}

/// Server 3 leads server 2, which has just sent a packet.
fn serving() -> Alone {
    let mut server = Alone::serving();
    server.ack(1, Zxid::new(2, 0));
    server
}

#[test]
fn an_answer_from_before_the_sync_proves_nothing_however_recent() {
    let mut server = serving();
    server.timeout();
    pong(&mut server);
    assert_eq!(done(&server.input(Input::Sync(sync()))), 0);
    assert_eq!(done(&pong(&mut server)), 1);
}

/// Otherwise a replaced leader would answer from stale data for up to `syncLimit`.
#[test]
fn the_quorum_is_asked_first() {
    let mut server = serving();
    server.now += TICK_MS + 1;
    let out = server.input(Input::Sync(sync()));
    assert_eq!(done(&out), 0);
    assert_eq!(to_learner(&out, 1), [(PacketKind::Ping, Zxid::new(2, 0))]);
    let out = server.input(Input::Sync(sync()));
    assert!(out.is_empty(), "one question is enough");
    server.now += 30;
    assert_eq!(done(&pong(&mut server)), 1);
    assert_eq!(done(&pong(&mut server)), 1);
}

/// No follower answers, so the role ends and the sync is dropped.
#[test]
fn a_deposed_leader_answers_no_sync() {
    let mut server = serving();
    server.now += TICK_MS + 1;
    let (start, mut answered) = (server.now, 0);
    answered += done(&server.input(Input::Sync(sync())));
    let mut stopped = false;
    while server.zab.serving() {
        let out = server.timeout();
        answered += done(&out);
        stopped = out.iter().any(|output| matches!(output, Output::Replica(Effect::StopServing)));
        assert!(server.now <= start + 6 * TICK_MS);
    }
    assert_eq!(answered, 0);
    assert!(stopped);
}

/// A commit does not confirm leadership if its ACKs are older than the sync.
#[test]
fn after_outstanding_proposals_a_quorum_must_have_been_heard_too() {
    let mut server = serving();
    server.input(Input::Propose(proposal(2, 1)));
    server.ack(1, Zxid::new(2, 1));
    server.now += TICK_MS + 1;
    assert_eq!(done(&server.input(Input::Sync(sync()))), 0);
    let out = server.input(Input::Flushed(Zxid::new(2, 1)));
    assert!(out.iter().any(|output| matches!(output, Output::Replica(Effect::Apply(_)))));
    assert_eq!(done(&out), 0);
    assert_eq!(done(&pong(&mut server)), 1);
}

/// A packet may have been sent long before it arrives, by a learner that has left since.
#[test]
fn an_answer_that_was_long_under_way_proves_nothing_about_now() {
    let mut server = serving();
    let out = server.timeout();
    assert_eq!(to_learner(&out, 1), [(PacketKind::Ping, Zxid::new(2, 0))]);
    server.now += 2 * TICK_MS;
    pong(&mut server);
    let out = server.input(Input::Sync(sync()));
    assert_eq!(done(&out), 0);
    assert_eq!(to_learner(&out, 1), [(PacketKind::Ping, Zxid::new(2, 0))]);
    assert_eq!(done(&pong(&mut server)), 1);
}

/// A learner that acknowledges a proposal has read all packets before it.
#[test]
fn an_ack_of_a_proposal_that_follows_a_ping_proves_as_much_as_an_answer() {
    let mut server = serving();
    assert_eq!(done(&server.input(Input::Sync(sync()))), 0);
    server.input(Input::Propose(proposal(2, 1)));
    assert_eq!(done(&server.ack(1, Zxid::new(2, 1))), 1);
}

/// A sync that arrives while a ping is unanswered waits for the ping that follows the answer.
#[test]
fn waiting_syncs_share_one_ping() {
    let mut server = serving();
    server.now += TICK_MS + 1;
    assert_eq!(done(&server.input(Input::Sync(sync()))), 0);
    server.now += 1;
    for _ in 0..3 {
        assert!(server.input(Input::Sync(sync())).is_empty());
    }
    let out = pong(&mut server);
    // Only the first sync is answered, because the others arrived after the ping.
    assert_eq!(done(&out), 1);
    assert_eq!(to_learner(&out, 1), [(PacketKind::Ping, Zxid::new(2, 0))]);
    assert_eq!(done(&pong(&mut server)), 3);
}

/// By forwarding a sync, a learner shows that it still follows.
#[test]
fn a_follower_that_forwards_a_sync_counts_for_its_quorum() {
    let mut server = serving();
    server.now += 3 * TICK_MS;
    let out = server.learner_says(1, sync());
    assert_eq!(to_learner(&out, 1), [(PacketKind::Sync, Zxid::ZERO)]);
}

#[test]
fn a_single_voter_needs_nobody() {
    let mut server = Alone::new(config(1, 1, 0), 1, 1, &[(1, 1)]);
    server.timeout();
    server.input(Input::AcceptedEpochSaved(2));
    server.input(Input::CurrentEpochSaved(2));
    assert!(server.zab.serving());
    server.now += 100 * TICK_MS;
    assert_eq!(done(&server.input(Input::Sync(sync()))), 1);
}

/// Link 1 is serving or still synchronizing, and link 9 does not exist.
#[test]
fn a_decoded_request_has_the_same_effect_as_its_packet() {
    for (server, link) in [(serving as fn() -> Alone, 1), (serving, 9), (Alone::new_leader_sent, 1)]
    {
        for packet in [sync(), request(OpCode::Create.code(), 7)] {
            let expected = server().learner_says(link, packet.clone());
            let out = server().input(Input::Request(Forwarded::decode(link, packet).unwrap()));
            assert_eq!(format!("{out:?}"), format!("{expected:?}"));
            assert_eq!(out.is_empty(), link == 9);
        }
    }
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
