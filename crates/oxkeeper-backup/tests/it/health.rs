//! The status says "restorable" only while that is true, whatever happens to the store.

use std::cell::{Cell, RefCell};
use std::future::ready;

use oxkeeper_backup::health::Problem;
use oxkeeper_backup::retention::{self, Window};
use oxkeeper_backup::store::{Listing, ManifestLock, MemoryStore, Pending};
use oxkeeper_backup::{Store, StoreError, Until};
use pollster::block_on;

use crate::member::*;
use crate::ruled_store::{Ruled, refuse_if};

fn backup(seconds: usize) -> (MemoryStore, Member) {
    let (store, mut member) = (MemoryStore::default(), Member::new(1, 1));
    member.work(&store, seconds, 2);
    assert_is_current(&store, &member);
    assert_eq!(member.problems(), []);
    (store, member)
}

fn assert_is_current(store: &MemoryStore, member: &Member) {
    assert_eq!(member.uploader.status().zxid, Some(member.server.last()));
    assert_eq!(tree(store, Until::End).unwrap().state.digest(), member.server.state.digest());
}

#[test]
fn an_emptied_store_is_reported_and_filled_again() {
    for (writes, restarts) in [(0, false), (1, false), (1, true)] {
        let (store, mut member) = backup(5);
        store.objects.borrow_mut().clear();
        if restarts {
            member.uploader = uploader(2);
        }
        member.work(&store, 3, writes);
        assert_eq!(member.problems(), [Problem::HistoryLost]);
        assert_is_current(&store, &member);
    }
}

#[test]
fn a_member_without_a_quorum_notices_an_emptied_store() {
    let (store, mut member) = backup(5);
    member.server.serves = false;
    store.objects.borrow_mut().clear();
    member.run(&store, 7_000);
    assert_eq!(member.problems(), [Problem::NotRestorable, Problem::HistoryLost]);
    assert_eq!(member.uploader.status().complete_ms, None);
}

#[test]
fn a_timeline_that_returns_is_continued() {
    let (store, mut member) = backup(5);
    let before = manifest(&store, 1).id;
    member.work(&MemoryStore::default(), 4, 1);
    member.work(&store, 5, 1);
    assert_eq!((manifest(&store, 1).id, member.problems()), (before, Vec::new()));
    assert_is_current(&store, &member);
}

#[test]
fn the_loss_of_any_object_of_the_newest_chain_is_reported_and_repaired() {
    let names: Vec<_> = backup(11).0.objects.borrow().keys().cloned().collect();
    assert!(names.iter().any(|name| name.contains("/index.")));
    for name in names.iter().filter(|name| name.contains("/objects/")) {
        let (store, mut member) = backup(11);
        member.server.writes_snapshots = false;
        store.objects.borrow_mut().remove(name).unwrap();
        member.run(&store, 4_000);
        assert_eq!(member.problems(), [Problem::NotRestorable], "{name}");
        assert_eq!(member.uploader.status().complete_ms, None);
        member.server.snapshot();
        member.work(&store, 3, 1);
        assert_eq!((member.problems(), member.uploader.status().damaged_chains), (Vec::new(), 1));
        assert_is_current(&store, &member);
    }
}

#[test]
fn the_loss_of_an_older_chain_is_reported() {
    let (store, mut member) = backup(30);
    store.objects.borrow_mut().retain(|name, _| !name.contains("/snapshot.0."));
    member.run(&store, 20_000);
    assert_eq!(member.uploader.status().damaged_chains, 1);
    assert_is_current(&store, &member);
}

#[test]
fn a_store_that_is_slower_than_the_interval_gets_its_snapshots() {
    let (store, mut member) = (MemoryStore::default(), Member::new(1, 1));
    let waited_ms = member.server.waited_ms.clone();
    let slow = Ruled(&store, |_: &str, _: &str| {
        waited_ms.set(waited_ms.get() + 400);
        Ok(())
    });
    while waited_ms.get() < 120_000 {
        member.server.write(1);
        member.server.now_ms += block_on(member.uploader.step(&slow, &mut member.server));
    }
    assert!(manifest(&store, 1).snapshots().count() > 2);
}

#[test]
fn snapshots_that_the_store_refuses_are_reported_and_do_not_stop_the_logs() {
    let (store, mut member) = backup(5);
    let rule = |kind: &str, name: &str| refuse_if(kind == "put" && name.contains(".part"));
    member.work(&Ruled(&store, rule), 25, 1);
    assert_eq!(member.problems(), [Problem::OldSnapshot]);
    assert_is_current(&store, &member);
    member.work(&store, 2, 1);
    assert_eq!(member.problems(), []);

    let mut new = Member::new(1, 1);
    new.work(&Ruled(&MemoryStore::default(), rule), 8, 1);
    assert_eq!(new.problems(), [Problem::NotRestorable]);
}

#[test]
fn backup_run_expects_no_snapshot_of_a_large_tree_until_the_log_is_as_large() {
    let (store, mut member) = (MemoryStore::default(), Member::new(1, 1));
    (member.server.writes_snapshots, member.server.is_external) = (false, true);
    member.server.write(400);
    member.server.snapshot();
    member.work(&store, 100, 1);
    assert_eq!(member.problems(), []);
    assert_is_current(&store, &member);
    member.work(&store, 100, 20);
    assert_eq!(member.problems(), [Problem::OldSnapshot]);
    member.server.snapshot();
    member.work(&store, 3, 1);
    assert_eq!(member.problems(), []);
}

#[test]
fn a_write_once_store_works_and_its_old_manifests_are_not_listed() {
    let (store, mut member) = (MemoryStore::default(), Member::new(1, 1));
    let listed_after = RefCell::new(Vec::new());
    let write_once = Ruled(&store, |kind: &str, name: &str| {
        listed_after.borrow_mut().extend((kind == "list after").then(|| name.to_owned()));
        refuse_if(kind == "delete" || kind == "put" && store.objects.borrow().contains_key(name))
    });
    member.work(&write_once, 60, 1);
    listed_after.take();
    member.work(&write_once, 10, 1);
    assert!(listed_after.take().into_iter().min().unwrap().as_str() > "000000000020");
    assert_eq!((member.uploader.status().failures, member.problems()), (0, Vec::new()));
    assert_is_current(&store, &member);
}

#[test]
fn endless_conflicts_are_a_failure() {
    let (store, mut member) = backup(3);
    let attempts = Cell::new(0);
    let conflicting = Ruled(&store, |kind: &str, name: &str| {
        attempts.set(attempts.get() + u32::from(kind == "create"));
        if kind == "create" { Err(StoreError::AlreadyExists(name.to_owned())) } else { Ok(()) }
    });
    member.work(&conflicting, 8, 1);
    assert!(member.uploader.status().error.is_some() && attempts.get() < 30);
    assert_eq!(member.problems(), [Problem::Behind]);
}

type Put = Option<(String, Vec<u8>)>;

/// The store of one process, on which the put of a manifest can time out and arrive later.
#[derive(Default)]
struct Late {
    store: MemoryStore,
    times_out: Cell<bool>,
    in_flight: RefCell<Put>,
}

thread_local! {
    static UNANSWERED: &'static RefCell<Put> = Box::leak(Box::default());
}

impl Store for Late {
    fn put(&self, name: &str, bytes: Vec<u8>) -> Pending<()> {
        self.store.put(name, bytes)
    }

    fn create(&self, name: &str, bytes: Vec<u8>) -> Pending<()> {
        if !self.times_out.get() {
            return self.store.create(name, bytes);
        }
        self.in_flight.replace(Some((name.to_owned(), bytes)));
        Box::pin(ready(refuse_if(true)))
    }

    fn get(&self, name: &str) -> Pending<Vec<u8>> {
        self.store.get(name)
    }

    fn list(&self, folder: &str) -> Pending<Listing> {
        self.store.list(folder)
    }

    fn delete(&self, names: Vec<String>) -> Pending<()> {
        self.store.delete(names)
    }

    fn lock_manifests(&self) -> Pending<ManifestLock> {
        Box::pin(ready(Ok(Box::new(UNANSWERED.with(|put| *put).borrow_mut()) as ManifestLock)))
    }
}

#[test]
fn a_manifest_that_arrives_late_does_not_undo_a_prune() {
    let (store, mut member) = backup(25);
    let late = Late { store: store.clone(), times_out: true.into(), ..Late::default() };
    member.work(&late, 1, 1);
    late.times_out.set(false);
    assert!(
        block_on(retention::prune(&late, 1, &Window::by_wall_clock(i64::MAX))).unwrap().objects > 0
    );
    store.objects.borrow_mut().extend([late.in_flight.take().unwrap()]);
    assert_eq!(tree(&store, Until::End).unwrap().state.digest(), member.server.state.digest());
}

#[test]
fn a_member_without_proof_does_not_leave_while_the_store_is_full() {
    let (store, mut first) = backup(3);
    let mut second = Member::new(1, 2);
    // The second member has received these transactions in a snapshot.
    first.server.write(1);
    second.server.state.set_last_zxid(first.server.last());
    second.server.now_ms = first.server.now_ms;
    let full = Ruled(&store, |kind: &str, _: &str| refuse_if(matches!(kind, "put" | "create")));
    run_all(&mut [&mut second, &mut first], &full, 30_000);
    run_all(&mut [&mut second, &mut first], &store, 10_000);
    assert!(store.objects.borrow().keys().all(|name| name.starts_with("timeline-1/")));
}

#[test]
fn truncated_and_unreadable_objects_are_not_restorable() {
    for unreadable in [".part", "", "nothing"] {
        let (store, mut member) = backup(5);
        member.server.writes_snapshots = false;
        if unreadable == "nothing" {
            let mut objects = store.objects.borrow_mut();
            objects.iter_mut().find(|(name, _)| name.contains("/log.")).unwrap().1.clear();
        }
        let rule = |kind: &str, name: &str| refuse_if(kind == "get" && name.contains(unreadable));
        member.run(&Ruled(&store, rule), 11_000);
        assert_eq!(member.problems(), [Problem::NotRestorable], "{unreadable}");
    }
}

#[test]
fn a_store_that_keeps_losing_snapshots_is_not_flooded() {
    let (store, mut member) = backup(3);
    for _ in 0..60 {
        store.objects.borrow_mut().retain(|name, _| !name.contains(".part"));
        member.work(&store, 1, 1);
    }
    assert!((4..10).contains(&manifest(&store, 1).snapshots().count()));
}

#[test]
fn a_backlog_reaches_a_slow_store_with_several_logs_for_each_manifest() {
    let (store, mut member) = backup(3);
    let (waited_ms, logs) = (member.server.waited_ms.clone(), Cell::new(0));
    let slow = Ruled(&store, |kind: &str, name: &str| {
        logs.set(logs.get() + u64::from(kind == "put" && name.contains("/log.")));
        waited_ms.set(waited_ms.get() + INTERVAL_MS);
        Ok(())
    });
    let before = manifest(&store, 1).generation;
    (member.uploader, member.server.writes_snapshots) = (uploader(2), false);
    member.server.write(400);
    while manifest(&store, 1).highest_zxid() < member.server.last() {
        assert!(member.server.now_ms + waited_ms.get() < 300_000);
        member.server.now_ms += block_on(member.uploader.step(&slow, &mut member.server));
    }
    assert_eq!(tree(&store, Until::End).unwrap().state.digest(), member.server.state.digest());
    assert!(manifest(&store, 1).generation - before < logs.get());
}
