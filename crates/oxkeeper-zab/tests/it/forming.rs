//! A new leader waits only for a quorum that can still come, and writes its epochs in parallel.

use oxkeeper_proto::Zxid;
use oxkeeper_proto::quorum::{PacketKind, ServerState};
use oxkeeper_zab::{Config, Input};

use crate::common::alone::{Alone, config, to_learner, vote};

/// With this `initLimit`, a wait for it lasts for hours.
const INIT_LIMIT: u64 = 30_000;
/// Twice `syncLimit`, in ms.
const SOON_MS: u64 = 2_000;

/// Server 3 of three is elected, and server 2 has reported its epoch on link 1.
fn elected() -> Alone {
    let config = Config { init_limit: INIT_LIMIT, ..config(3, 3, 0) };
    let mut server = Alone::new(config, 1, 1, &[(1, 1)]).lead();
    let out = server.info(1, 2, 1);
    assert_eq!(to_learner(&out, 1), [(PacketKind::LeaderInfo, Zxid::new(2, 0))]);
    server
}

/// Performs the first `count` of the steps from [`elected`] to the ACK of NEWLEADER.
fn after_steps(count: usize) -> Alone {
    let steps: [fn(&mut Alone); 3] = [
        |server| drop(server.input(Input::AcceptedEpochSaved(2))),
        |server| drop(server.ack_epoch(1, Zxid::new(1, 1), Some(1))),
        |server| drop(server.input(Input::CurrentEpochSaved(2))),
    ];
    let mut server = elected();
    steps[..count].iter().for_each(|step| step(&mut server));
    server
}

fn leads_after(server: &mut Alone, ms: u64) -> bool {
    let end = server.now + ms;
    while server.zab.leader() == Some(3) && server.zab.next_timeout().is_some_and(|at| at <= end) {
        server.timeout();
    }
    server.zab.leader() == Some(3) && server.zab.state() == ServerState::Leading
}

#[test]
fn the_role_ends_at_every_stage_when_the_only_follower_leaves() {
    for count in 0..=3 {
        let mut server = after_steps(count);
        server.input(Input::LearnerClosed(1));
        assert!(!leads_after(&mut server, 0), "after {count} steps");
    }
}

#[test]
fn failures_as_a_follower_do_not_lengthen_the_first_wait() {
    let config = Config { init_limit: INIT_LIMIT, ..config(3, 3, 0) };
    let mut server = Alone::new(config, 1, 1, &[(1, 1)]);
    for _ in 0..10 {
        for (from, state) in [(1, ServerState::Following), (2, ServerState::Leading)] {
            server.notify(from, vote(state, 2, Zxid::new(1, 1), 1, 1));
        }
        assert_eq!(server.zab.leader(), Some(2));
        server.input(Input::LeaderConnected);
        server.input(Input::LeaderClosed);
        server.timeout();
    }
    server.notify(2, vote(ServerState::Looking, 3, Zxid::new(1, 1), 99, 1));
    server.timeout();
    assert!(leads_after(&mut server, 0));
    assert!(!leads_after(&mut server, SOON_MS));
}

#[test]
fn the_role_goes_on_while_the_other_follower_is_connected() {
    let mut server = after_steps(3);
    server.info(2, 1, 1);
    server.input(Input::LearnerClosed(1));
    server.ack_epoch(2, Zxid::new(1, 1), Some(1));
    server.ack(2, Zxid::new(2, 0));
    assert!(server.zab.serving());
}

#[test]
fn a_connected_follower_has_init_limit_to_synchronize() {
    let mut server = after_steps(3);
    assert!(leads_after(&mut server, 100 * SOON_MS));
    server.ack(1, Zxid::new(2, 0));
    assert!(server.zab.serving());
}

#[test]
fn a_follower_that_had_accepted_the_epoch_before_cannot_keep_the_leader_waiting() {
    let mut server = after_steps(1);
    server.ack_epoch(1, Zxid::new(1, 1), None);
    assert!(!leads_after(&mut server, SOON_MS));
}

#[test]
fn a_replaced_leader_that_connects_first_does_not_waste_the_epoch() {
    let refusing = || {
        let mut server = after_steps(1);
        server.ack_epoch(1, Zxid::new(1, 2), Some(1));
        server
    };
    assert!(!leads_after(&mut refusing(), SOON_MS));
    let mut server = refusing();
    server.info(2, 1, 1);
    server.ack_epoch(2, Zxid::new(1, 1), Some(1));
    server.input(Input::CurrentEpochSaved(2));
    server.ack(2, Zxid::new(2, 0));
    assert!(server.zab.serving());
}

#[test]
fn the_role_ends_when_an_epoch_file_hangs() {
    for count in [0, 2] {
        assert!(!leads_after(&mut after_steps(count), SOON_MS), "after {count} steps");
    }
}

#[test]
fn no_follower_is_synchronized_before_the_leader_has_saved_accepted_epoch() {
    let mut server = elected();
    assert_eq!(to_learner(&server.ack_epoch(1, Zxid::new(1, 1), Some(1)), 1), []);
    let sent = to_learner(&server.input(Input::AcceptedEpochSaved(2)), 1);
    assert_eq!(sent.last(), Some(&(PacketKind::NewLeader, Zxid::new(2, 0))));
}

#[test]
fn the_leader_does_not_serve_before_it_has_saved_current_epoch() {
    let mut server = after_steps(2);
    server.info(2, 1, 1);
    server.ack_epoch(2, Zxid::new(1, 1), Some(1));
    for link in [1, 2] {
        server.ack(link, Zxid::new(2, 0));
    }
    assert!(!server.zab.serving());
    server.input(Input::CurrentEpochSaved(2));
    assert!(server.zab.serving());
}
