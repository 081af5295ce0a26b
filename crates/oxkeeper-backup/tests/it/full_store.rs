//! A store that refuses writes because it is full can still be pruned.

use std::future::ready;

use oxkeeper_backup::retention::{self, Window};
use oxkeeper_backup::store::{Listing, MemoryStore, Pending};
use oxkeeper_backup::upload::Source;
use oxkeeper_backup::{Store, StoreError, Until};
use oxkeeper_proto::Zxid;
use pollster::block_on;

use crate::member::*;

/// A store that refuses writes while it holds at least this many logs and parts of snapshots.
struct Quota<'a>(&'a MemoryStore, usize);

fn data_objects(store: &MemoryStore) -> usize {
    store.objects.borrow().keys().filter(|name| !name.contains(".json")).count()
}

impl Quota<'_> {
    fn refusal(&self) -> Option<Pending<()>> {
        let full = StoreError::Failed("the store is full".to_owned());
        (self.1 <= data_objects(self.0)).then(|| Box::pin(ready(Err(full))) as _)
    }
}

impl Store for Quota<'_> {
    fn put(&self, name: &str, bytes: Vec<u8>) -> Pending<()> {
        self.refusal().unwrap_or_else(|| self.0.put(name, bytes))
    }

    fn create(&self, name: &str, bytes: Vec<u8>) -> Pending<()> {
        self.refusal().unwrap_or_else(|| self.0.create(name, bytes))
    }

    fn get(&self, name: &str) -> Pending<Vec<u8>> {
        self.0.get(name)
    }

    fn list(&self, folder: &str) -> Pending<Listing> {
        self.0.list(folder)
    }

    fn delete(&self, names: Vec<String>) -> Pending<()> {
        self.0.delete(names)
    }
}

#[test]
fn a_full_store_is_pruned_and_keeps_the_window() {
    for (excess, succeeds) in [(0, true), (20, true), (usize::MAX, false)] {
        let (store, mut member) = (MemoryStore::default(), Member::new(1, 1));
        member.work(&store, 70, 1);
        let keep_from_ms = member.server.wall_ms() - 20_000;
        let kept = Zxid(member.server.last().0 - 19);
        let full = Quota(&store, data_objects(&store).saturating_sub(excess));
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
    block_on(retention::delete_timeline(&Quota(&store, 0), 1)).unwrap();
    assert!(store.objects.borrow().keys().all(|name| name.starts_with("timeline-2/")));
    tree(&store, Until::End).unwrap();
}
