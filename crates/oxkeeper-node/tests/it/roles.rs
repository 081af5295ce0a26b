//! Roles that follow each other within one step of a node.

use oxkeeper_node::{Event, Node, PortEvent};
use oxkeeper_proto::ensemble::EnsembleConfig;
use oxkeeper_proto::quorum::{NOTIFICATION_VERSION, Notification, Packet, PacketKind, ServerState};
use oxkeeper_proto::{ServerId, Zxid};
use oxkeeper_replica::Input;
use oxkeeper_storage::MemDisk;
use oxkeeper_zab::{Input as Z, Membership};

use crate::common;
use crate::common::{Calls, NOW};

/// Server 1 of three, with an empty disk.
fn member() -> Node {
    common::server(&MemDisk::new("d"), Some(member_config())).node
}

pub fn member_config() -> oxkeeper_zab::Config {
    let mut ensemble = EnsembleConfig::default();
    for id in 1..=3 {
        ensemble.set(&format!("server.{id}"), "host:2888:3888:participant", false).unwrap();
    }
    oxkeeper_zab::Config {
        me: 1,
        members: Membership::fixed(ensemble),
        tick_ms: 2000,
        init_limit: 10,
        sync_limit: 5,
        commit_log_count: 500,
        force_snapshot_sync: false,
        observers: oxkeeper_zab::ObserverRules::default(),
        fast_election: true,
        failover: oxkeeper_zab::Failover::default(),
        keeper_writes: true,
        limits: oxkeeper_zab::Limits::default(),
    }
}

/// `from` votes for server 3.
fn vote(from: ServerId, state: ServerState, round: i64) -> Event {
    let notification = Notification {
        state: state as i32,
        leader: 3,
        zxid: Zxid::ZERO,
        election_epoch: round,
        peer_epoch: 0,
        version: NOTIFICATION_VERSION,
        config: None,
        identity: None,
    };
    Event::Input(Input::Zab(Z::Notified { from, notification }))
}

fn step(node: &mut Node, calls: &mut Calls, events: Vec<Event>) {
    events.into_iter().for_each(|event| node.handle(NOW, event));
    node.finish(NOW, calls);
}

/// The other servers already vote while this one still follows. A bad packet ends its role, and the
/// election completes at once. The new role has not connected yet, so no remaining event of the
/// step can come from its leader.
#[test]
fn events_of_an_ended_role_do_not_reach_the_role_that_began_in_the_same_step() {
    let (mut node, mut calls) = (member(), Calls::default());
    let found = [(2, ServerState::Following), (3, ServerState::Leading)];
    let found = found.map(|(from, state)| vote(from, state, 7)).into();
    step(&mut node, &mut calls, found);
    let [(first, 3)] = calls.dialed[..] else { panic!("{:?}", calls.dialed) };
    let early = [2, 3].map(|from| vote(from, ServerState::Looking, 8)).into();
    step(&mut node, &mut calls, early);

    let wrong = Packet::bare(PacketKind::UpToDate, Zxid(-1));
    let later = Packet::bare(PacketKind::Commit, Zxid::new(1, 1));
    let events = [
        PortEvent::LeaderConnected,
        PortEvent::FromLeader(vec![wrong, later.clone()]),
        PortEvent::FromLeader(vec![later]),
        PortEvent::LeaderClosed,
    ];
    let events = events.map(|event| Event::Port { role: first, event }).into();
    step(&mut node, &mut calls, events);
    assert_eq!(calls.hung_up, 1, "one role has ended");
    let [_, (second, 3)] = calls.dialed[..] else { panic!("{:?}", calls.dialed) };
    assert_ne!(first, second);
    assert_eq!(node.replica().leader(), Some(3));
}
