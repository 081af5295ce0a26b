//! Rules of the protocol, one server at a time.

use oxkeeper_proto::ensemble::EnsembleConfig;
use oxkeeper_proto::quorum::{LearnerInfo, PROTOCOL_VERSION, Packet, PacketKind, ServerState};
use oxkeeper_proto::{Encode, ServerId, Zxid};
use oxkeeper_zab::{Config, DiskRequest, Effect, Input, Membership, Output, PortRequest};

use crate::common::alone::{Alone, appended, config, to_leader, to_learner, vote};
use crate::common::{ensemble, proposal};

fn applied(out: &[Output]) -> Vec<Zxid> {
    out.iter()
        .filter_map(|output| match output {
            Output::Replica(Effect::Apply(proposal)) => Some(proposal.zxid),
            _ => None,
        })
        .collect()
}

/// If a crash could lose an accepted epoch, two leaders could use the same one.
#[test]
fn an_epoch_is_promised_only_when_it_is_saved() {
    let mut follower = Alone::follower(1, 1, &[(1, 1)]);
    let out = follower.leader_says(PacketKind::LeaderInfo, Zxid::new(2, 0));
    assert!(matches!(out[..], [Output::Disk(DiskRequest::SaveAcceptedEpoch(2))]), "{out:?}");
    let out = follower.input(Input::AcceptedEpochSaved(2));
    assert_eq!(to_leader(&out), [(PacketKind::AckEpoch, Zxid::new(1, 1))]);

    let mut leader = Alone::leader(1, 1, &[(1, 1)]);
    let out = leader.info(1, 2, 1);
    assert!(matches!(out[..], [.., Output::Disk(DiskRequest::SaveAcceptedEpoch(2))]), "{out:?}");
    assert!(leader.ack_epoch(1, Zxid::new(1, 1), Some(1)).is_empty());
    let out = leader.input(Input::AcceptedEpochSaved(2));
    assert!(matches!(out[..], [Output::Disk(DiskRequest::SaveCurrentEpoch(2)), ..]), "{out:?}");
}

/// Some voters may have moved on to another leader. This one must give up soon, so that its
/// remaining followers can join them.
#[test]
fn a_leader_to_whom_no_quorum_turns_waits_a_little_at_first_and_as_long_as_it_may_later() {
    let mut leader = Alone::leader(1, 1, &[(1, 1)]);
    let mut lasted = Vec::new();
    for round in 2..5 {
        let began = leader.now;
        while leader.zab.state() == ServerState::Leading {
            leader.timeout();
        }
        lasted.push(leader.now - began);
        while leader.zab.state() != ServerState::Leading {
            leader.notify(2, vote(ServerState::Looking, 3, Zxid::new(1, 1), round, 1));
            leader.timeout();
        }
    }
    let init_limit_ms = 10 * 200;
    assert_eq!(lasted, [init_limit_ms / 2, init_limit_ms, init_limit_ms]);
}

/// Leader 3 of five voters and an observer, whose followers 1 and 2 and observer 6 have NEWLEADER.
fn five_and_an_observer() -> Alone {
    with_new_leader_sent(config(3, 5, 1))
}

fn with_new_leader_sent(config: Config) -> Alone {
    let mut server = Alone::leader_of_two(config);
    server.ack_epoch(1, Zxid::new(1, 1), Some(1));
    server.ack_epoch(2, Zxid::new(1, 1), Some(1));
    server.input(Input::CurrentEpochSaved(2));
    server.input(Input::LearnerConnected(6));
    let info = LearnerInfo { server: 6, protocol: PROTOCOL_VERSION, config_version: 0 };
    let info = Packet::with(PacketKind::ObserverInfo, Zxid::new(1, 0), info.to_bytes());
    server.learner_says(6, info);
    server.ack_epoch(6, Zxid::new(1, 1), Some(1));
    server
}

#[test]
fn a_leader_serves_only_when_a_quorum_has_acknowledged_new_leader() {
    let mut server = five_and_an_observer();
    server.ack(1, Zxid::new(2, 0));
    assert!(!server.zab.serving(), "two of five");
    let out = server.ack(2, Zxid::new(2, 0));
    assert!(server.zab.serving());
    assert_eq!(to_learner(&out, 1)[0], (PacketKind::UpToDate, Zxid(-1)));
}

#[test]
fn the_ack_of_an_observer_counts_in_no_quorum() {
    let mut server = five_and_an_observer();
    server.ack(6, Zxid::new(2, 0));
    server.ack(1, Zxid::new(2, 0));
    assert!(!server.zab.serving(), "two voters of five");
    server.ack(2, Zxid::new(2, 0));
    assert!(server.zab.serving());
    server.input(Input::Propose(proposal(2, 1)));
    server.input(Input::Flushed(Zxid::new(2, 1)));
    server.ack(1, Zxid::new(2, 1));
    assert_eq!(applied(&server.ack(6, Zxid::new(2, 1))), []);
    assert_eq!(applied(&server.ack(2, Zxid::new(2, 1))), [Zxid::new(2, 1)]);
}

/// An ACK also covers all earlier proposals.
#[test]
fn commits_leave_in_the_order_of_the_zxids() {
    let mut server = Alone::serving();
    for counter in 1..=3 {
        server.input(Input::Propose(proposal(2, counter)));
    }
    server.input(Input::Flushed(Zxid::new(2, 3)));
    let out = server.ack(1, Zxid::new(2, 2));
    let commits = [Zxid::new(2, 1), Zxid::new(2, 2)];
    assert_eq!(to_learner(&out, 1), commits.map(|zxid| (PacketKind::Commit, zxid)));
    assert_eq!(applied(&out), commits);
}

#[test]
fn a_commit_that_skips_a_proposal_ends_the_role() {
    let mut server = Alone::synchronizing(2, &[]);
    server.leader_says(PacketKind::NewLeader, Zxid::new(2, 0));
    server.input(Input::CurrentEpochSaved(2));
    server.leader_says(PacketKind::UpToDate, Zxid(-1));
    assert_eq!(appended(&server.proposes(2, 1)), [Zxid::new(2, 1)]);
    server.proposes(2, 2);
    let out = server.leader_says(PacketKind::Commit, Zxid::new(2, 2));
    assert!(matches!(out[0], Output::Port(PortRequest::CloseLeader)), "{out:?}");
}

/// The extra proposals in the log of an older epoch were never committed.
#[test]
fn a_newer_epoch_beats_a_longer_log() {
    let mut server = Alone::new(config(3, 3, 0), 2, 1, &[(1, 1), (1, 2), (1, 3)]);
    server.notify(1, vote(ServerState::Looking, 1, Zxid::new(1, 2), 1, 2));
    server.timeout();
    assert_eq!(server.zab.leader(), Some(1));
}

/// The server's vote has no weight now, but a pending reconfig may need it.
#[test]
fn a_server_without_weight_supports_an_equal_one_that_may_lead() {
    assert_eq!(whom_server_3_supports(Membership::fixed(weighted("0"))), Some(2));
}

/// A reconfig gives the server a weight, but members that lack the reconfig would never vote for
/// that server.
#[test]
fn a_server_that_is_to_have_a_weight_supports_an_equal_one_that_has_one() {
    let proposed = EnsembleConfig { version: 0x1_0000_0001, ..weighted("1") };
    let members = Membership::dynamic(weighted("0"), Some(proposed));
    assert_eq!(whom_server_3_supports(members), Some(2));
}

/// Three servers, the last one with this weight.
fn weighted(weight: &str) -> EnsembleConfig {
    let mut ensemble = ensemble(3, 0);
    ensemble.set("group.1", "1:2:3", false).expect("a weight");
    ensemble.set("weight.3", weight, false).expect("a weight");
    ensemble
}

/// Returns the vote of server 3 after the others, with equal histories, have voted for server 2.
fn whom_server_3_supports(members: Membership) -> Option<ServerId> {
    let config = Config { members, ..config(3, 3, 0) };
    let mut server = Alone::new(config, 1, 1, &[(1, 1)]);
    for from in [1, 2] {
        server.notify(from, vote(ServerState::Looking, 2, Zxid::new(1, 1), 1, 1));
    }
    server.timeout();
    server.zab.leader()
}

/// The leader fails before the disk reports the failed truncation. The server must still ask the
/// next leader for a snapshot, or it would get the same TRUNC again.
#[test]
fn a_truncation_that_fails_after_the_end_of_its_role_is_remembered() {
    let mut server = Alone::follower(1, 1, &[(1, 1), (1, 2)]);
    server.leader_says(PacketKind::LeaderInfo, Zxid::new(2, 0));
    server.input(Input::AcceptedEpochSaved(2));
    server.leader_says(PacketKind::Trunc, Zxid::new(1, 1));
    server.input(Input::LeaderClosed);
    assert!(!server.zab.needs_snapshot());
    server.input(Input::TruncateFailed);
    assert!(server.zab.needs_snapshot());
}

/// An overflow of the counter would produce a zxid of the next epoch.
#[test]
fn an_epoch_has_no_zxid_after_the_counters_end() {
    let mut config = config(3, 5, 1);
    config.limits.last_counter = 2;
    let mut server = with_new_leader_sent(config);
    assert_eq!(server.zab.next_zxid(), None, "it does not serve yet");
    server.ack(1, Zxid::new(2, 0));
    server.ack(2, Zxid::new(2, 0));
    for counter in [1, 2] {
        assert_eq!(server.zab.next_zxid(), Some(Zxid::new(2, counter)));
        server.input(Input::Propose(proposal(2, counter)));
    }
    assert_eq!(server.zab.next_zxid(), None);
}
