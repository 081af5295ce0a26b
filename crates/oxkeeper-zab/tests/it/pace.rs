//! Measures the time that a leader and a follower spend on each proposal. Run it with
//! `cargo test --release -p oxkeeper-zab --test it pace:: -- --ignored --nocapture`.

#![allow(clippy::disallowed_types, clippy::disallowed_methods, reason = "it measures")]

use std::time::Instant;

use bytes::Bytes;
use oxkeeper_proto::quorum::{Packet, PacketKind, ServerState};
use oxkeeper_proto::{Epochs, Zxid};
use oxkeeper_zab::{Config, Effect, History, Input, LinkId, Output, Proposal, Zab};

use crate::common::{alone, payload};

const COUNT: u32 = 400_000;

fn config(me: i64) -> Config {
    Config { tick_ms: 2_000, ..alone::config(me, 3, 0) }
}

fn vote(state: ServerState) -> Input {
    let notification = alone::vote(state, 3, Zxid::ZERO, 1, 0);
    Input::Notified { from: 2, notification }
}

fn leader() -> Zab {
    let mut server = alone::Alone::new(config(3), 0, 0, &[]).lead();
    server.info(1, 1, 0);
    server.info(2, 2, 0);
    server.input(Input::AcceptedEpochSaved(1));
    server.ack_epoch(1, Zxid::ZERO, Some(0));
    server.ack_epoch(2, Zxid::ZERO, Some(0));
    server.input(Input::CurrentEpochSaved(1));
    server.ack(1, Zxid::new(1, 0));
    server.ack(2, Zxid::new(1, 0));
    assert!(server.zab.serving());
    server.zab
}

fn ack(zab: &mut Zab, link: LinkId, zxid: Zxid, out: &mut Vec<Output>) {
    zab.handle(1_300, Input::FromLearner(link, Packet::bare(PacketKind::Ack, zxid)), out);
}

/// Proposes in groups: each group is flushed at once, and acknowledged one by one.
fn measure(group: u32) -> f64 {
    let mut zab = leader();
    let mut out = Vec::with_capacity(4096);
    let payload = Bytes::from(vec![0u8; 150]);
    let mut commits = 0;
    let start = Instant::now();
    for _ in 0..COUNT / group {
        let first = zab.next_zxid().expect("room").counter();
        for _ in 0..group {
            let zxid = zab.next_zxid().expect("room");
            let proposal = Proposal { zxid, payload: payload.clone() };
            zab.handle(1_300, Input::Propose(proposal), &mut out);
        }
        let last = first + group - 1;
        zab.handle(1_300, Input::Flushed(Zxid::new(1, last)), &mut out);
        for link in [1, 2] {
            for counter in first..=last {
                ack(&mut zab, link, Zxid::new(1, counter), &mut out);
            }
        }
        commits +=
            out.iter().filter(|output| matches!(output, Output::Replica(Effect::Apply(_)))).count();
        out.clear();
    }
    let took = start.elapsed();
    assert_eq!(commits as u32, COUNT / group * group);
    took.as_nanos() as f64 / commits as f64
}

fn measure_follower() -> f64 {
    let mut out = Vec::with_capacity(64);
    let mut zab = Zab::new(config(2), Epochs::default(), History::default(), 0, &mut out);
    for (from, state) in [(1, ServerState::Following), (3, ServerState::Leading)] {
        let Input::Notified { notification, .. } = vote(state) else { unreachable!() };
        zab.handle(0, Input::Notified { from, notification }, &mut out);
    }
    zab.handle(0, Input::LeaderConnected, &mut out);
    let mut says = |zab: &mut Zab, packet| zab.handle(0, Input::FromLeader(packet), &mut out);
    says(&mut zab, Packet::bare(PacketKind::LeaderInfo, Zxid::new(1, 0)));
    zab.handle(0, Input::AcceptedEpochSaved(1), &mut Vec::new());
    says(&mut zab, Packet::bare(PacketKind::Diff, Zxid::ZERO));
    says(&mut zab, Packet::bare(PacketKind::NewLeader, Zxid::new(1, 0)));
    zab.handle(0, Input::CurrentEpochSaved(1), &mut Vec::new());
    says(&mut zab, Packet::bare(PacketKind::UpToDate, Zxid(-1)));
    assert!(zab.serving());
    let payloads: Vec<_> =
        (1..=COUNT).map(|counter| payload(Zxid::new(1, counter), "some data")).collect();
    let start = Instant::now();
    for (counter, payload) in (1..=COUNT).zip(payloads) {
        let zxid = Zxid::new(1, counter);
        let packet = Packet::with(PacketKind::Proposal, zxid, payload);
        zab.handle(0, Input::FromLeader(packet), &mut out);
        zab.handle(0, Input::Flushed(zxid), &mut out);
        let packet = Packet::bare(PacketKind::Commit, zxid);
        zab.handle(0, Input::FromLeader(packet), &mut out);
        out.clear();
    }
    assert_eq!(zab.applied(), Zxid::new(1, COUNT));
    start.elapsed().as_nanos() as f64 / f64::from(COUNT)
}

#[test]
#[ignore = "a measurement"]
fn a_proposal_costs_less_than_two_microseconds() {
    for group in [1, 32, 1000] {
        let cost = measure(group);
        println!("leader, groups of {group}: {cost:.0} ns for a proposal");
        assert!(cost < 2_000.0);
    }
    let cost = measure_follower();
    println!("follower: {cost:.0} ns for a proposal");
    assert!(cost < 2_000.0);
}
