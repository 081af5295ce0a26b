//! An uploader that cannot read its log gives the other members one turn, and then begins a range.

use oxkeeper_backup::Catalog;
use oxkeeper_backup::store::MemoryStore;
use oxkeeper_proto::Zxid;
use oxkeeper_storage::{Dir, names};

use crate::member::*;
use crate::ruled_store::{Ruled, refuse_if};

/// Returns an active uploader with three transactions in the store, and a fourth in a damaged log.
fn damaged_member(store: &MemoryStore) -> Member {
    let mut member = Member::new(1, 1);
    member.work(store, 3, 1);
    member.server.snapshot();
    member.server.write(1);
    member.server.disk.put(Dir::Logs, &names::log(member.server.last()), &[1; 100]);
    member
}

#[test]
fn a_member_without_proof_stays_in_the_timeline() {
    let store = MemoryStore::default();
    let (mut damaged, mut unproven) = (damaged_member(&store), Member::new(1, 2));
    unproven.server.state.set_last_zxid(damaged.server.last());
    run_all(&mut [&mut unproven, &mut damaged], &store, 20_000);
    assert_eq!(Catalog::read(&store).unwrap().timelines.len(), 1);
    assert_restores_all(&store, &damaged.server, damaged.server.last());
}

#[test]
fn a_member_with_the_transactions_gets_its_turn_after_an_outage_of_the_store() {
    let store = MemoryStore::default();
    let (mut damaged, mut intact) = (damaged_member(&store), Member::new(1, 2));
    for _ in 0..4 {
        intact.server.write(1);
        intact.server.now_ms += INTERVAL_MS;
    }
    damaged.run(&store, 1_000);
    damaged.run(&Ruled(&store, |_: &str, _: &str| refuse_if(true)), 10_000);
    run_all(&mut [&mut damaged, &mut intact], &store, 10_000);
    assert_eq!(manifest(&store, 1).ranges.len(), 1);
    assert_restores_all(&store, &intact.server, Zxid::new(1, 1));
}

#[test]
fn one_new_range_gets_past_a_damaged_record() {
    for (intact, writes_meanwhile) in [(0, 0), (0, 1), (2, 0), (2, 1)] {
        let (store, mut member) = (MemoryStore::default(), Member::new(1, 1));
        member.work(&store, 3, 1);
        member.server.write(intact);
        let last_intact = member.server.last();
        member.server.write(1);
        member.server.damage_last_record();
        member.server.write(2);
        member.work(&store, 30, writes_meanwhile);
        assert_eq!(member.uploader.status().error.as_ref().map(ToString::to_string), None);
        member.work(&store, 3, 1);
        member.run(&store, INTERVAL_MS);

        let ranges = manifest(&store, 1).ranges;
        let ends: Vec<Zxid> = ranges.iter().map(|range| range.end.last).collect();
        assert_eq!(ends, [last_intact, member.server.last()]);
        assert_restores_all(&store, &member.server, ranges[1].first().zxid);
    }
}
