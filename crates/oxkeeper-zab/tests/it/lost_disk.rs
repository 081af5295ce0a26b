//! A member has lost its disk, and its peers remember that it has voted before.
//! Source: `docs/spec/quorum-protocol.md` 4.2.

use std::collections::BTreeSet;

use oxkeeper_proto::failover::SUSPECTING;
use oxkeeper_proto::identity::{EnsembleId, Identity, Standing};
use oxkeeper_proto::quorum::ServerState;
use oxkeeper_proto::{ServerId, Zxid};
use oxkeeper_zab::{DiskRequest, IdentityAtStart, Input, Output, Voted};

use crate::common::alone::{Alone, config, vote};

/// Server 3 of three, in epoch 1 with zxid 1.1, which has served with the members in `voted`.
fn server(voted: &[ServerId], lenient: bool) -> Alone {
    let mut config = config(3, 3, 0);
    config.members.voted = Voted::new(voted.iter().copied().collect(), lenient);
    Alone::new(config, 1, 1, &[(1, 1)])
}

/// The empty server `from` votes for server 3. Returns the resulting state of server 3.
fn supported_by_an_empty(server: &mut Alone, from: ServerId) -> ServerState {
    for (leader, zxid, epoch) in [(from, Zxid::ZERO, 0), (3, Zxid::new(1, 1), 1)] {
        server.notify(from, vote(ServerState::Looking, leader, zxid, 1, epoch));
    }
    server.timeout();
    server.zab.state()
}

#[test]
fn the_vote_of_a_member_that_lost_its_data_elects_no_leader() {
    let mut server = server(&[1, 2, 3], false);
    assert_eq!(supported_by_an_empty(&mut server, 2), ServerState::Looking);
    // The empty member's vote does not count in the state FOLLOWING either.
    server.notify(2, vote(ServerState::Following, 3, Zxid::new(1, 1), 1, 1));
    assert_eq!(server.zab.state(), ServerState::Looking);
    server.notify(1, vote(ServerState::Looking, 3, Zxid::new(1, 1), 1, 1));
    server.timeout();
    assert_eq!(server.zab.state(), ServerState::Leading, "server 1 has not forgotten");
}

/// A vote for itself would also show the member's history, but may be replaced before it is sent.
#[test]
fn a_member_that_suspects_a_leader_is_not_empty_any_more() {
    let mut server = server(&[1, 2, 3], false);
    assert_eq!(supported_by_an_empty(&mut server, 2), ServerState::Looking);
    let mut suspicion = vote(ServerState::Following, 1, Zxid::ZERO, 1, 1);
    suspicion.state = SUSPECTING;
    for notification in [suspicion, vote(ServerState::Looking, 3, Zxid::new(1, 1), 1, 1)] {
        server.input(Input::Notified { from: 2, notification });
    }
    server.timeout();
    assert_eq!(server.zab.state(), ServerState::Leading);
}

#[test]
fn a_member_with_the_ensemble_id_is_not_empty_any_more() {
    let own = Identity { id: EnsembleId(7), standing: Standing::Confirmed, ..Identity::default() };
    for (theirs, state) in
        [(Identity::default(), ServerState::Looking), (own.clone(), ServerState::Leading)]
    {
        let mut config = config(3, 3, 0);
        config.members.voted = Voted::new(BTreeSet::from([1, 2, 3]), false);
        config.members.identity =
            Some(IdentityAtStart { stored: own.clone(), fresh: EnsembleId(8), recover: false });
        let mut server = Alone::new(config, 1, 1, &[(1, 1)]);
        assert_eq!(supported_by_an_empty(&mut server, 2), ServerState::Looking);
        let mut notification = vote(ServerState::Looking, 3, Zxid::new(1, 1), 1, 1);
        notification.identity = Some(Box::new(theirs));
        server.input(Input::Notified { from: 2, notification });
        server.timeout();
        assert_eq!(server.zab.state(), state);
    }
}

#[test]
fn a_new_member_has_a_vote_at_once() {
    assert_eq!(supported_by_an_empty(&mut server(&[1, 3], false), 2), ServerState::Leading);
    assert_eq!(supported_by_an_empty(&mut server(&[], false), 2), ServerState::Leading);
}

#[test]
fn an_operator_can_let_the_votes_of_empty_members_count() {
    assert_eq!(supported_by_an_empty(&mut server(&[1, 2, 3], true), 2), ServerState::Leading);
}

/// ACKEPOCH may be the leader's first sign that the member is empty.
#[test]
fn an_epoch_is_not_acknowledged_by_a_member_that_lost_its_data() {
    let mut server = server(&[1, 2, 3], false);
    server.notify(1, vote(ServerState::Looking, 3, Zxid::new(1, 1), 1, 1));
    server.timeout();
    server.info(1, 2, 0);
    server.input(Input::AcceptedEpochSaved(2));
    let enters = |out: Vec<Output>| {
        out.iter().any(|output| matches!(output, Output::Disk(DiskRequest::SaveCurrentEpoch(2))))
    };
    assert!(!enters(server.ack_epoch(1, Zxid::ZERO, Some(0))));
    server.info(2, 1, 1);
    assert!(enters(server.ack_epoch(2, Zxid::new(1, 1), Some(1))));
}

/// A learner dials every 100 ms, whatever the tick is.
#[test]
fn a_leader_with_a_short_tick_waits_for_the_next_dial_of_a_member_with_data() {
    let mut config = config(3, 3, 0);
    config.members.voted = Voted::new(BTreeSet::from([1, 2, 3]), false);
    (config.tick_ms, config.init_limit) = (20, 100);
    let mut server = Alone::new(config, 1, 1, &[(1, 1)]);
    server.notify(1, vote(ServerState::Looking, 3, Zxid::new(1, 1), 1, 1));
    server.timeout();
    server.info(1, 2, 0);
    server.input(Input::AcceptedEpochSaved(2));
    server.ack_epoch(1, Zxid::ZERO, Some(0));
    let began = server.now;
    while server.zab.state() == ServerState::Leading {
        server.timeout();
    }
    let waited = server.now - began;
    assert!((101..1000).contains(&waited), "{waited} ms");
}

#[test]
fn a_serving_member_records_its_voters() {
    let mut server = Alone::new_leader_sent();
    let out = server.ack(1, Zxid::new(2, 0));
    let noted = out.iter().find_map(|output| match output {
        Output::Members(members) => Some(members.voted.ids().clone()),
        _ => None,
    });
    assert_eq!(noted, Some(BTreeSet::from([1, 2, 3])));
}
