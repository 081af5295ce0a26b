//! Pruning keeps the window, the newest chain and the last verified one.

use std::cell::Cell;

use oxkeeper_backup::read::Reader;
use oxkeeper_backup::retention::{self, Window};
use oxkeeper_backup::store::MemoryStore;
use oxkeeper_backup::upload::Source;
use oxkeeper_backup::verify::{Method, chains};
use oxkeeper_backup::{Catalog, Until};
use oxkeeper_proto::Zxid;
use pollster::block_on;

use crate::member::*;
use crate::ruled_store::Ruled;

#[test]
fn every_time_in_the_window_stays_restorable_and_the_store_stops_growing() {
    let (store, mut member) = (MemoryStore::default(), Member::new(1, 1));
    let mut counts = Vec::new();
    for _ in 0..8 {
        member.work(&store, 27, 1);
        let keep_from_ms = member.server.wall_ms() - 25_000;
        let digest = tree(&store, Until::Time(keep_from_ms)).unwrap().state.digest();
        block_on(retention::prune(&store, 1, &Window::by_wall_clock(keep_from_ms))).unwrap();
        assert_eq!(tree(&store, Until::Time(keep_from_ms)).unwrap().state.digest(), digest);
        counts.push(store.objects.borrow().keys().filter(|name| name.contains("/log.")).count());
    }
    assert!(counts.iter().all(|count| *count < 60), "{counts:?}");
    assert_restores_all(&store, &member.server, Zxid(member.server.last().0 - 24));
}

#[test]
fn the_last_verified_chain_and_the_newest_one_are_never_pruned() {
    let (store, mut member) = (MemoryStore::default(), Member::new(1, 1));
    member.work(&store, 10, 1);
    let verified = manifest(&store, 1);
    let chain = chains(&verified)[0];
    chain.check(Reader::new(&store, &verified), Method::Restore).unwrap();
    block_on(chain.record(&store, 1, (Method::Restore, START_MS), None)).unwrap();
    member.work(&store, 90, 1);
    for _ in 0..2 {
        let pruned =
            block_on(retention::prune(&store, 1, &Window::by_wall_clock(i64::MAX))).unwrap();
        assert_eq!(pruned.manifest.snapshots().count(), 2);
        let state = tree(&store, Until::Zxid(chain.end)).unwrap().state;
        assert_eq!(state.digest(), member.server.digests[&chain.end]);
        member.work(&store, 3, 1);
        assert_eq!(tree(&store, Until::End).unwrap().state.digest(), member.server.state.digest());
    }
}

#[test]
fn deleting_a_timeline_leaves_the_others() {
    let store = MemoryStore::default();
    for ensemble in [1, 2] {
        Member::new(ensemble, ensemble).work(&store, 3, 1);
    }
    block_on(retention::delete_timeline(&store, 1)).unwrap();
    assert!(store.objects.borrow().keys().all(|name| name.starts_with("timeline-2/")));
    assert!(Catalog::read(&store).unwrap().unreadable.is_empty());
    tree(&store, Until::End).unwrap();
}

#[test]
fn a_prune_of_a_deleted_timeline_spares_a_new_one_with_the_same_number() {
    // The first kind of request lists objects, and the second one lists manifests.
    for listing in ["list", "list after"] {
        let (store, new) = (MemoryStore::default(), MemoryStore::default());
        Member::new(1, 1).work(&store, 30, 1);
        Member::new(1, 2).work(&new, 3, 1);
        let has_begun_sweep = Cell::new(false);
        let rule = |kind: &str, name: &str| {
            has_begun_sweep.set(has_begun_sweep.get() || name == "timeline-1/objects");
            if kind == listing && has_begun_sweep.take() {
                store.objects.replace(new.objects.borrow().clone());
            }
            Ok(())
        };
        let _ = block_on(retention::prune(&Ruled(&store, rule), 1, &Window::by_wall_clock(0)));
        assert!(store.objects == new.objects, "{listing}");
    }
}
