//! Conflicts between the history of a leader and that of a learner.

use oxkeeper_proto::Zxid;
use oxkeeper_proto::quorum::{PacketKind, ServerState};
use oxkeeper_zab::{DiskRequest, Input, Lost, Misbehaved, Output};

use crate::common::alone::{Alone, closes, to_leader, to_learner, vote};
use crate::common::{Settings, World, proposal};

/// Four of five servers lose their disks, start again and commit. If their leader stepped down for
/// the newer epoch of the fifth, those commits would be lost. Apache ZooKeeper also leaves the
/// fifth out (`QuorumZxidSyncTest.testBehindLeader`).
#[test]
fn a_newer_history_does_not_unseat_a_leader_that_serves() {
    let mut world = World::new(&Settings { voters: 5, ..Settings::default() });
    let disk = &mut world.servers.get_mut(&5).expect("the fifth").disk;
    (disk.accepted, disk.current) = (5, 5);
    disk.log.extend((1..=3).map(|counter| proposal(5, counter)));
    (1..=4).for_each(|id| world.start(id));
    assert!(world.settle(10_000, World::all_serve));
    let leader = world.leader().expect("a leader");
    (0..3).for_each(|_| world.propose(leader));
    world.pass(1_000);
    world.start(5);
    world.pass(10_000);
    assert_eq!(world.leader(), Some(leader));
    assert_eq!(world.zab(leader).epoch(), 1, "the ensemble goes on");
    for id in 1..=4 {
        assert!(world.server(id).serving);
        assert_eq!(world.server(id).tree, world.check.committed);
    }
    assert!(!world.server(5).serving);
    assert_eq!(world.server(5).disk.log.len(), 3, "the old history is untouched");
    assert!(world.zab(leader).refused_newer_histories() > 0);
    assert!(world.zab(5).refused_newer_histories() > 0);
}

/// A learner that has only accepted a newer epoch has no data that the leader lacks. The leader
/// steps down only if the learner's vote for itself proves that.
#[test]
fn a_leader_steps_down_for_a_promise_only_on_evidence() {
    let mut leader = Alone::serving();
    let out = leader.info(2, 1, 7);
    assert!(leader.zab.serving(), "nobody knows its history");
    assert_eq!(to_learner(&out, 2), [(PacketKind::LeaderInfo, Zxid::new(2, 0))]);
    leader.input(Input::LearnerClosed(2));

    // A vote for another server says nothing about the learner's own history.
    leader.notify(1, vote(ServerState::Looking, 2, Zxid::new(1, 1), 9, 1));
    leader.info(3, 1, 7);
    assert!(leader.zab.serving());
    leader.input(Input::LearnerClosed(3));

    // The learner's own history is newer.
    for (zxid, epoch) in [(Zxid::new(7, 1), 7), (Zxid::new(2, 9), 2)] {
        leader.notify(1, vote(ServerState::Looking, 1, zxid, 10, epoch));
        let refused = leader.zab.refused_newer_histories();
        leader.info(4, 1, 7);
        assert!(leader.zab.serving());
        assert_eq!(leader.zab.refused_newer_histories(), refused + 1);
        leader.input(Input::LearnerClosed(4));
    }

    // A reported history is used once, so a learner that reconnects must have voted again.
    leader.notify(1, vote(ServerState::Looking, 1, Zxid::new(1, 1), 11, 1));
    leader.info(5, 1, 7);
    assert!(!leader.zab.serving());
    let why = leader.zab.last_loss().expect("a reason");
    assert_eq!(*why, Lost::PromisedNewer { server: 1, theirs: 7, ours: 2 });
}

/// An uncommitted tail can be newer than the elected server's history without any data loss. So no
/// error is reported before the epoch is established: the learner returns, and joins or leads.
#[test]
fn a_leader_to_be_accuses_nobody_of_a_newer_history() {
    let mut leader = Alone::leader(1, 1, &[(1, 1)]);
    leader.info(1, 2, 1);
    leader.notify(1, vote(ServerState::Looking, 1, Zxid::new(1, 4), 9, 1));
    leader.info(2, 1, 7);
    assert_eq!(leader.zab.state(), ServerState::Leading);
    assert_eq!(leader.zab.refused_newer_histories(), 0);
}

/// A learner must not acknowledge an older epoch than the one that it has accepted.
#[test]
fn a_leader_takes_no_ack_of_an_epoch_older_than_the_promise() {
    let mut leader = Alone::serving();
    leader.info(2, 1, 7);
    assert!(closes(&leader.ack_epoch(2, Zxid::new(1, 1), Some(1)), 2));
}

/// A server that needs a snapshot reports zxid 0, so the leader cannot see that it is ahead. The
/// server must compare its history with the leader's vote itself.
#[test]
fn a_server_that_needs_a_snapshot_refuses_a_leader_that_is_behind_it() {
    let mut server = Alone::needs_snapshot(Zxid::new(1, 1), 1);
    server.leader_says(PacketKind::LeaderInfo, Zxid::new(3, 0));
    let out = server.input(Input::AcceptedEpochSaved(3));
    assert_eq!(to_leader(&out), []);
    let (theirs, ours) = (Zxid::new(1, 1), Zxid::new(1, 2));
    let error = Misbehaved::BehindLearner { epoch: 1, theirs, ours };
    assert_eq!(server.zab.last_loss(), Some(&Lost::Leader { leader: 3, error }));

    // No refusal if the leader is equally new or established, or if the ACKEPOCH does not count.
    for (zxid, peer_epoch, epoch) in
        [(Zxid::new(1, 2), 1, 3), (Zxid::new(1, 1), 2, 3), (Zxid::new(1, 1), 1, 2)]
    {
        let mut server = Alone::needs_snapshot(zxid, peer_epoch);
        let mut out = server.leader_says(PacketKind::LeaderInfo, Zxid::new(epoch, 0));
        if epoch == 3 {
            out = server.input(Input::AcceptedEpochSaved(3));
        }
        assert_eq!(to_leader(&out), [(PacketKind::AckEpoch, Zxid::ZERO)]);
    }
}

/// A leader without any transaction answers zxid 0 with an empty DIFF, which the server must refuse.
/// If the leader needed this server for its quorum, they would repeat that for ever.
#[test]
fn a_server_that_needs_a_snapshot_reports_less_than_a_leader_without_transactions() {
    let mut server = Alone::needs_snapshot(Zxid::ZERO, 2);
    let out = server.leader_says(PacketKind::LeaderInfo, Zxid::new(2, 0));
    assert_eq!(to_leader(&out), [(PacketKind::AckEpoch, Zxid(-1))]);

    // With zxid -1, the first ACKEPOCH of an epoch would not count for the leader's quorum.
    let mut server = Alone::needs_snapshot(Zxid::ZERO, 2);
    server.leader_says(PacketKind::LeaderInfo, Zxid::new(3, 0));
    let out = server.input(Input::AcceptedEpochSaved(3));
    assert_eq!(to_leader(&out), [(PacketKind::AckEpoch, Zxid::ZERO)]);
}

/// Apache ZooKeeper trusts `currentEpoch.tmp` after a crash. If it were written before the history
/// of older epochs, a member with part of epoch 2 would claim epoch 3, and outrank the members that
/// have all of epoch 2.
#[test]
fn an_epoch_is_announced_only_after_all_history_before_it() {
    let mut server = Alone::synchronizing(3, &[(1, 1)]);
    for (epoch, counter) in [(1, 2), (2, 1), (2, 2)] {
        server.proposes(epoch, counter);
        server.leader_says(PacketKind::Commit, Zxid::new(epoch, counter));
    }
    // The server is in epoch 2 already, so that epoch is not announced.
    let out = server.leader_says(PacketKind::NewLeader, Zxid::new(3, 0));
    assert_eq!(
        told_to_the_disk(&out),
        ["append 0x100000002", "append 0x200000001", "append 0x200000002"]
    );

    let mut server = Alone::follower(1, 1, &[(1, 1)]);
    server.leader_says(PacketKind::LeaderInfo, Zxid::new(3, 0));
    server.input(Input::AcceptedEpochSaved(3));
    server.leader_says(PacketKind::Diff, Zxid::new(2, 2));
    for (epoch, counter) in [(1, 2), (2, 1), (2, 2)] {
        server.proposes(epoch, counter);
        server.leader_says(PacketKind::Commit, Zxid::new(epoch, counter));
    }
    let out = server.leader_says(PacketKind::NewLeader, Zxid::new(3, 0));
    assert_eq!(
        told_to_the_disk(&out),
        ["append 0x100000002", "announce 2", "append 0x200000001", "append 0x200000002"]
    );
}

fn told_to_the_disk(out: &[Output]) -> Vec<String> {
    let told = |output: &Output| match output {
        Output::Disk(DiskRequest::Append(proposal)) => Some(format!("append {}", proposal.zxid)),
        Output::Disk(DiskRequest::PrepareCurrentEpoch(epoch)) => Some(format!("announce {epoch}")),
        _ => None,
    };
    out.iter().filter_map(told).collect()
}
