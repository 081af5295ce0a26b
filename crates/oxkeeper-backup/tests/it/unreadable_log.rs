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
