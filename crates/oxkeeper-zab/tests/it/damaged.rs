//! A member whose files are damaged. Source: `docs/spec/quorum-protocol.md` 4.1.

use oxkeeper_proto::identity::{EnsembleId, Identity, Standing};
use oxkeeper_proto::quorum::{
    NO_VOTE, Notification, Packet, PacketKind, ServerState, ack_epoch_data,
};
use oxkeeper_proto::{Encode, Epochs, ServerId, Zxid};
use oxkeeper_zab::{
    Config, Damage, DiskRequest, ElectionRequest, History, IdentityAtStart, Input, Output,
    PortRequest, Zab,
};

use crate::common::alone::{Alone, config, to_leader, vote};

const START_MS: u64 = 1_000;

fn history(damage: Damage) -> History {
    let lost_tail = Some(Zxid::new(0, Zxid::COUNTER_END));
    History { lost_tail, damage: Some(damage), ..History::default() }
}

/// A damaged member whose files show no epoch, and its first outputs.
fn start(config: Config, damage: Damage) -> (Alone, Vec<Output>) {
    let mut out = Vec::new();
    let zab = Zab::new(config, Epochs::default(), history(damage), START_MS, &mut out);
    (Alone { zab, now: START_MS }, out)
}

/// The notification of `from`, which leads or follows `leader` in epoch 2.
fn settled(from: ServerId, leader: ServerId) -> Notification {
    let state = if from == leader { ServerState::Leading } else { ServerState::Following };
    vote(state, leader, Zxid::new(1, 9), 7, 2)
}

fn writes(out: &[Output]) -> bool {
    out.iter().any(|output| matches!(output, Output::Disk(_)))
}

/// Gives the member the snapshot of leader 3 in epoch 2, and returns its answer to NEWLEADER.
fn synchronize(server: &mut Alone) -> Vec<Output> {
    [2, 3].into_iter().for_each(|from| _ = server.notify(from, settled(from, 3)));
    server.input(Input::LeaderConnected);
    let out = server.leader_says(PacketKind::LeaderInfo, Zxid::new(2, 0));
    let [Output::Port(PortRequest::ToLeader(ack))] = &out[..] else { panic!("{out:?}") };
    assert_eq!(*ack, Packet::with(PacketKind::AckEpoch, Zxid::ZERO, ack_epoch_data(None)));
    assert!(!writes(&server.leader_says(PacketKind::Snap, Zxid::new(2, 4))));
    assert!(!writes(&server.input(Input::SnapshotReceived)));
    server.leader_says(PacketKind::NewLeader, Zxid::new(2, 0))
}

#[test]
fn a_damaged_member_does_not_vote_and_does_not_look_empty() {
    let (mut server, out) = start(config(1, 3, 0), Damage::HistoryAndPromise);
    let [Output::Election(ElectionRequest::Notify { notification, .. }), _] = &out[..] else {
        panic!("{out:?}")
    };
    assert_eq!((notification.leader, notification.peer_epoch), (NO_VOTE, 1));
    for from in [2, 3] {
        let out = server.notify(from, vote(ServerState::Looking, 2, Zxid::new(1, 9), 5, 1));
        assert!(out.is_empty(), "{out:?}");
    }
    server.notify(3, settled(3, 3));
    assert_eq!(server.zab.leader(), None, "a leader alone is no quorum without this member");
}

#[test]
fn a_damaged_member_writes_first_when_it_has_the_leaders_tree() {
    let (mut server, _) = start(config(1, 3, 0), Damage::History);
    let out = synchronize(&mut server);
    assert!(matches!(out[..], [Output::Disk(DiskRequest::ReplaceDamaged(2))]), "{out:?}");
    assert!(server.zab.is_damaged());
    let out = server.input(Input::DamagedReplaced(2));
    assert_eq!(to_leader(&out), [(PacketKind::Ack, Zxid::new(2, 0))]);
    assert_eq!((server.zab.is_damaged(), server.zab.lost_tail()), (false, None));
    assert_eq!((server.zab.accepted_epoch(), server.zab.epoch()), (2, 2));
}

#[test]
fn an_observer_that_keeps_its_history_in_memory_replaces_its_damaged_files() {
    let mut config = config(4, 3, 1);
    config.observers.in_memory = true;
    let out = synchronize(&mut start(config, Damage::History).0);
    assert!(matches!(out[..], [Output::Disk(DiskRequest::ReplaceDamaged(2))]), "{out:?}");
}

#[test]
fn without_room_a_damaged_member_asks_for_the_tree_ever_more_rarely() {
    let (mut server, _) = start(config(1, 3, 0), Damage::History);
    for pause_ms in [1_000, 2_000, 4_000, 8_000, 16_000, 30_000, 30_000] {
        synchronize(&mut server);
        let out = server.input(Input::NoRoomToReplace);
        assert!(to_leader(&out).is_empty() && server.zab.lacks_room());
        server.input(Input::Reloaded(history(Damage::History)));
        assert_eq!(server.zab.next_timeout(), Some(server.now + pause_ms));
        server.timeout();
        assert!(!server.zab.lacks_room());
    }
    synchronize(&mut server);
    server.input(Input::DamagedReplaced(2));
    assert!(!server.zab.is_damaged());
}

/// Server 5 may be a prospective leader that has counted the lost promise. If this member helped
/// leader 3 to commit, server 5 could later establish its epoch without that commit.
#[test]
fn a_member_that_has_lost_its_promise_waits_for_every_voter_or_for_init_limit() {
    let hears_a_quorum = |server: &mut Alone| {
        [2, 3, 4].into_iter().for_each(|from| _ = server.notify(from, settled(from, 3)));
        server.zab.leader()
    };
    assert_eq!(hears_a_quorum(&mut start(config(1, 5, 0), Damage::History).0), Some(3));

    let waiting = || {
        let (mut server, _) = start(config(1, 5, 0), Damage::HistoryAndPromise);
        assert_eq!(hears_a_quorum(&mut server), None);
        server
    };
    let abstains = vote(ServerState::Looking, NO_VOTE, Zxid::ZERO, 1, 1);
    let competes = vote(ServerState::Looking, 5, Zxid::new(1, 9), 9, 1);
    for (fifth, leader) in [(settled(5, 3), Some(3)), (abstains, Some(3)), (competes, None)] {
        let mut server = waiting();
        server.notify(5, fifth);
        assert_eq!(hears_a_quorum(&mut server), leader);
    }
    let mut server = waiting();
    server.now = START_MS + 10 * 200;
    assert_eq!(hears_a_quorum(&mut server), Some(3));
}

#[test]
fn the_stored_ensemble_id_binds_a_damaged_member() {
    let confirmed =
        |id| Identity { id: EnsembleId(id), standing: Standing::Confirmed, ..Identity::default() };
    let mut config = config(1, 3, 0);
    let (stored, fresh) = (confirmed(7), EnsembleId(99));
    config.members.identity = Some(IdentityAtStart { stored, fresh, recover: false });
    let (mut server, _) = start(config, Damage::HistoryAndPromise);
    for from in [2, 3] {
        let identity = Some(Box::new(confirmed(8)));
        server.notify(from, Notification { identity, ..settled(from, 3) });
    }
    assert_eq!(server.zab.leader(), None);

    // Nor does it follow a leader that shows its id only on the quorum port.
    [2, 3].into_iter().for_each(|from| _ = server.notify(from, settled(from, 3)));
    server.input(Input::LeaderConnected);
    let out = server.leader_sends(PacketKind::Identity, Zxid::ZERO, confirmed(8).to_bytes().into());
    assert!(server.zab.leader().is_none() && !writes(&out), "{out:?}");
}
