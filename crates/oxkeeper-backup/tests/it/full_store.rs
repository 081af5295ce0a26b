//! A store that refuses writes because it is full can still be pruned.

use oxkeeper_backup::retention::{self, Window};
use oxkeeper_backup::store::MemoryStore;
use oxkeeper_backup::upload::Source;
use oxkeeper_backup::{Store, Until};
use oxkeeper_proto::Zxid;
use pollster::block_on;

use crate::member::*;
use crate::ruled_store::{Ruled, refuse_if};

fn data_objects(store: &MemoryStore) -> usize {
    store.objects.borrow().keys().filter(|name| !name.contains(".json")).count()
}

/// A store that refuses writes while it holds at least `limit` logs and parts of snapshots.
fn with_quota(store: &MemoryStore, limit: usize) -> impl Store {
    Ruled(store, move |kind: &str, _: &str| {
        refuse_if(matches!(kind, "put" | "create") && limit <= data_objects(store))
    })
}

#[test]
fn a_full_store_is_pruned_and_keeps_the_window() {
    for (excess, succeeds) in [(0, true), (20, true), (usize::MAX, false)] {
        let (store, mut member) = (MemoryStore::default(), Member::new(1, 1));
        member.work(&store, 70, 1);
        let keep_from_ms = member.server.wall_ms() - 20_000;
        let kept = Zxid(member.server.last().0 - 19);
        let full = with_quota(&store, data_objects(&store).saturating_sub(excess));
        assert_eq!(
            block_on(retention::prune(&full, 1, &Window::by_wall_clock(keep_from_ms))).is_ok(),
            succeeds
        );
        member.work(&store, 5, 1);
        assert_restores_all(&store, &member.server, kept);
        if !succeeds {
            block_on(retention::prune(&store, 1, &Window::by_wall_clock(keep_from_ms))).unwrap();
        }
        let first = manifest(&store, 1).ranges[0].first().exact_from;
        assert!(first.counter() > 30);
        assert_restores_all(&store, &member.server, first);
    }
}

#[test]
fn a_timeline_is_deleted_from_a_full_store() {
    let store = MemoryStore::default();
    for ensemble in [1, 2] {
        Member::new(ensemble, ensemble).work(&store, 3, 1);
    }
    block_on(retention::delete_timeline(&with_quota(&store, 0), 1)).unwrap();
    assert!(store.objects.borrow().keys().all(|name| name.starts_with("timeline-2/")));
    tree(&store, Until::End).unwrap();
}

#[test]
fn a_member_that_lags_while_the_store_is_full_begins_no_timeline() {
    let store = MemoryStore::default();
    let (mut uploading, mut lagging) = (Member::new(1, 1), Member::new(1, 2));
    lagging.server.write(1);
    uploading.work(&store, 3, 1);
    run_all(&mut [&mut lagging, &mut uploading], &with_quota(&store, 0), 30 * INTERVAL_MS);
    run_all(&mut [&mut lagging, &mut uploading], &store, 5 * INTERVAL_MS);
    assert!(store.objects.borrow().keys().all(|name| name.starts_with("timeline-1/")));
}

#[test]
fn a_lagging_member_that_wakes_up_just_before_a_heartbeat_is_due_begins_no_timeline() {
    let store = MemoryStore::default();
    let (mut uploading, mut lagging) = (Member::new(1, 1), Member::new(1, 2));
    lagging.server.write(1);
    uploading.work(&store, 3, 1);
    lagging.run(&store, 100);
    lagging.server.now_ms += 12 * INTERVAL_MS - 150;
    let waited_ms = lagging.server.waited_ms.clone();
    let slow_and_full = Ruled(&store, move |kind: &str, _: &str| {
        waited_ms.set(waited_ms.get() + 100);
        refuse_if(matches!(kind, "put" | "create"))
    });
    lagging.run(&slow_and_full, 100);
    uploading.server.now_ms += 12 * INTERVAL_MS;
    run_all(&mut [&mut uploading, &mut lagging], &store, 5 * INTERVAL_MS);
    assert!(store.objects.borrow().keys().all(|name| name.starts_with("timeline-1/")));
}
