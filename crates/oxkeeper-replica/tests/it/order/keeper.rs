//! ClickHouse Keeper's writes are offered only under a leader that serves them.

use oxkeeper_proto::keeper::Features;

use super::{heard, run, start, with_client};

#[test]
fn a_leader_without_the_writes_closes_only_the_connections_that_were_promised_them() {
    let mut world = with_client("ensemble 3 failover no-keeper-writes 2", 1);
    run(&mut world, "B connects 1 | B: get /keeper/feature_flags");
    heard(&mut world, "B");
    run(&mut world, "crash 3 | settle | A: get /a");
    assert_eq!(world.replica(1).shared().keeper_features(), Features::READS);
    assert_eq!(heard(&mut world, "A"), ["get /a -> \"old\""]);
    assert_eq!(heard(&mut world, "B"), ["is closed"]);
}

#[test]
fn an_observer_master_passes_on_the_offer_of_its_leader() {
    for (rule, offered) in [("", Features::ALL), (" no-keeper-writes 3", Features::READS)] {
        let world = start(&format!("ensemble 3 observers 1 masters{rule}"));
        let master = world.replica(4).zab().and_then(|zab| zab.observer_master());
        assert!(matches!(master, Some(1 | 2)), "{master:?}");
        assert_eq!(world.replica(4).shared().keeper_features(), offered);
    }
}
