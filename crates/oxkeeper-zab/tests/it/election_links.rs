//! Elections while connections open and close, as they do when servers start together.

use oxkeeper_proto::Zxid;
use oxkeeper_proto::failover::Heartbeat;
use oxkeeper_proto::quorum::ServerState;
use oxkeeper_zab::{ElectionRequest, Input, Output};

use crate::common::alone::{Alone, config, vote};

#[test]
fn a_new_connection_gets_the_current_vote() {
    let looking = Alone::new(config(1, 3, 0), 1, 1, &[]);
    for (mut server, leader) in [(looking, 1), (Alone::follower(1, 1, &[]), 3)] {
        let out = server.input(Input::ElectionLink { peer: 2, up: true });
        let [Output::Election(ElectionRequest::Notify { to: 2, notification })] = &out[..] else {
            panic!("{out:?}");
        };
        assert_eq!((notification.state, notification.leader), (server.zab.state() as i32, leader));
    }
}

#[test]
fn a_replayed_vote_does_not_confirm_a_suspicion() {
    let mut config = config(1, 3, 0);
    config.failover.leader_timeout_ms = 100;
    let mut server = Alone::new(config, 1, 1, &[(1, 1)]).follow();
    server.input(Input::FromLeader(Heartbeat { timeout_ms: 100, logs_moves: true }.packet()));
    while server.timeout().is_empty() {}
    let looking = vote(ServerState::Looking, 2, Zxid::new(1, 1), 8, 1);
    server.input(Input::ElectionLink { peer: 2, up: true });
    server.notify(2, looking.clone());
    assert_eq!(server.zab.leader(), Some(3));
    server.notify(2, looking);
    assert_eq!(server.zab.leader(), None);
}

/// A server with fast elections that is connected to `peers`.
fn connected(me: i64, peers: &[i64]) -> Alone {
    let mut config = config(me, 3, 0);
    config.fast_election = true;
    let mut server = Alone::new(config, 1, 1, &[(1, 1)]);
    for &peer in peers {
        server.input(Input::ElectionLink { peer, up: true });
    }
    server
}

/// Delivers a LOOKING vote, and returns the server's leader.
fn votes(server: &mut Alone, from: i64, candidate: i64, round: i64) -> Option<i64> {
    server.notify(from, vote(ServerState::Looking, candidate, Zxid::new(1, 1), round, 1));
    server.zab.leader()
}

#[test]
fn a_role_ends_if_the_only_other_elector_votes_for_a_latecomer() {
    for (me, other) in [(1, 2), (2, 1)] {
        let mut server = connected(me, &[other]);
        assert_eq!(votes(&mut server, other, 2, 1), Some(2));
        server.input(Input::ElectionLink { peer: 3, up: true });
        assert_eq!(votes(&mut server, 3, 3, 1), Some(2));
        assert_eq!(votes(&mut server, other, 2, 1), Some(2));
        assert_eq!(votes(&mut server, other, 3, 1), Some(3));
    }
}

/// A new round would discard the votes of the others, just before their election ends.
#[test]
fn a_superseded_server_starts_no_round_of_its_own() {
    let mut server = connected(1, &[2]);
    assert_eq!(votes(&mut server, 2, 2, 1), Some(2));
    for round in 1..10 {
        let mut out = server.notify(2, vote(ServerState::Looking, 3, Zxid::new(1, 1), round, 1));
        if server.zab.leader().is_none() {
            out.extend(server.timeout());
        }
        for output in out {
            if let Output::Election(ElectionRequest::Notify { notification, .. }) = output {
                assert_eq!(notification.election_epoch, round);
            }
        }
        assert_eq!(server.zab.leader(), Some(3));
        // Each failed role makes the pause before the next election longer.
        assert_eq!(votes(&mut server, 2, 2, round + 1), None);
        server.timeout();
        assert_eq!(server.zab.leader(), Some(2));
    }
}

#[test]
fn a_server_stops_dialing_a_killed_leader_when_another_begins_the_next_election() {
    let mut server = connected(1, &[2, 3]);
    votes(&mut server, 2, 3, 1);
    votes(&mut server, 3, 3, 1);
    server.input(Input::ElectionLink { peer: 3, up: false });
    assert_eq!(server.zab.leader(), Some(3));
    assert_eq!(votes(&mut server, 2, 2, 2), Some(2));
}

#[test]
fn an_election_does_not_wait_for_a_voter_that_follows_the_winner_already() {
    let mut server = connected(2, &[1, 3]);
    assert_eq!(votes(&mut server, 3, 3, 1), None);
    server.notify(1, vote(ServerState::Following, 3, Zxid::new(1, 1), 1, 1));
    assert_eq!(server.zab.leader(), Some(3));
}
