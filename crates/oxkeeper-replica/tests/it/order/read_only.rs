//! A server serves an exact tree or none, also in read-only mode and during a transfer.

use oxkeeper_proto::Zxid;
use oxkeeper_proto::keeper::Features;
use oxkeeper_replica::Service;

use super::{run, with_client};

#[test]
fn a_server_without_a_leader_serves_no_fuzzy_tree() {
    for (fuzzy, service) in [(false, Service::ReadOnly), (true, Service::None)] {
        let mut world = with_client("ensemble 3 read-only", 1);
        run(&mut world, "isolate 1");
        if fuzzy {
            // This imitates a start from a fuzzy snapshot that ends beyond the log.
            world.replica(1).shared().state.write().expect_digest(Zxid::new(1, 99), 0);
        }
        run(&mut world, "pass 3000");
        assert_eq!(world.replica(1).service(), service);
    }
}

#[test]
fn read_only_mode_does_not_offer_the_keeper_writes_of_the_last_leader() {
    let mut world = with_client("ensemble 3 read-only", 1);
    assert_eq!(world.replica(1).shared().keeper_features(), Features::ALL);
    run(&mut world, "isolate 1 | pass 3000");
    assert_eq!(world.replica(1).service(), Service::ReadOnly);
    assert_eq!(world.replica(1).shared().keeper_features(), Features::READS);
}

#[test]
fn a_learner_that_gets_a_snapshot_during_a_transfer_serves_nobody_until_it_is_up_to_date() {
    let mut world = with_client("ensemble 3 snapshots", 3);
    world.lines.clear();
    run(&mut world, "handover 3 2");
    let of_1: Vec<_> = world.lines.iter().filter(|line| line.starts_with("1 ")).collect();
    let expected = [
        "1 has received a tree of 2",
        "1 is follower and does not serve",
        "1 saves a snapshot",
        "1 is follower and serves",
    ];
    assert_eq!(of_1, expected);
}
