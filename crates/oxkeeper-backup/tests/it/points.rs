//! Points in time, restores for a new ensemble, and single snapshots.

use oxkeeper_backup::manifest::Recorded;
use oxkeeper_backup::replay::{ReplayOptions, tree_at};
use oxkeeper_backup::select::Refusal;
use oxkeeper_backup::store::MemoryStore;
use oxkeeper_backup::upload::{SingleSnapshot, Source, add_snapshot};
use oxkeeper_backup::{Catalog, Until, restore};
use oxkeeper_proto::txn::{CreateMode, Txn};
use oxkeeper_proto::{OpCode, Zxid};
use oxkeeper_state::{Options, State, StateDatabase};
use oxkeeper_storage::{Dir, LoadOptions, MemDisk, load, names};

use crate::member::*;

#[test]
fn a_time_means_the_state_before_the_first_later_transaction() {
    let (store, mut member) = (MemoryStore::default(), Member::new(1, 1));
    member.run(&store, 2_000);
    let mut times = Vec::new();
    for second in 0..40 {
        if second == 25 {
            member.server.enter_epoch(2);
        }
        let before = member.server.state.digest();
        member.server.write(2);
        times.push((member.server.wall_ms(), before, member.server.state.digest()));
        member.run(&store, INTERVAL_MS);
    }
    for (time_ms, before, after) in times {
        assert_eq!(tree(&store, Until::Time(time_ms - 1)).unwrap().state.digest(), before);
        assert_eq!(tree(&store, Until::Time(time_ms)).unwrap().state.digest(), after);
    }
}

#[test]
fn a_point_outside_the_backup_is_refused_with_bounds_that_are_accepted() {
    let (store, mut member) = (MemoryStore::default(), Member::new(1, 1));
    member.server.write(3);
    member.server.snapshot();
    member.work(&store, 3, 2);
    member.server.enter_epoch(2);
    member.work(&store, 3, 2);
    let catalog = Catalog::read(&store).unwrap();
    let outside = [i64::MIN, START_MS - 1, START_MS + 60_000, i64::MAX].map(Until::Time);
    let zxids = [Zxid(-1), Zxid::new(1, 2), Zxid::new(1, 99), Zxid::new(3, 1), Zxid(i64::MAX)];
    for until in outside.into_iter().chain(zxids.map(Until::Zxid)) {
        let Err(Refusal::Outside { before, after }) = catalog.select(&store, None, until) else {
            panic!("{until:?} is not in the backup");
        };
        assert!(before.or(after).is_some());
        for bound in before.into_iter().chain(after) {
            tree(&store, Until::Time(bound.time_ms)).unwrap();
            tree(&store, Until::Zxid(bound.zxid)).unwrap();
        }
    }
}

#[test]
fn a_restored_directory_repeats_no_zxid_and_no_sequence_number() {
    let (store, mut member) = (MemoryStore::default(), Member::new(1, 1));
    let server = &mut member.server;
    server.commit(Txn::CreateSession { timeout_ms: 5_000 }, true);
    server.commit(server.create_txn("/lock", CreateMode::Ephemeral), true);
    server.create("/plain");
    server.create("/queue");
    let point = server.create("/queue/item-0000000000");
    server.create("/plain/later");
    for number in 1..4 {
        let path = format!("/queue/item-{number:010}");
        server.create(&path);
        server.commit(Txn::Delete { op: OpCode::Delete, path: path.into() }, true);
    }
    server.enter_epoch(5);
    member.work(&store, 3, 1);

    let catalog = Catalog::read(&store).unwrap();
    let point = catalog.select(&store, None, Until::Zxid(point)).unwrap();
    let mut state = tree_at(&store, point, ReplayOptions::default()).unwrap().state;
    let epoch = restore::next_epoch(&catalog.timelines).unwrap();
    let prepared = restore::prepare(&store, point, &[], &mut state, epoch, &|_| {}).unwrap();
    assert_eq!((prepared.sessions, prepared.ephemerals, prepared.counters), (1, 1, 1));
    let disk = MemDisk::new("restored");
    restore::write_directory(&disk, &state, &|_| {}).unwrap();

    let make = || StateDatabase::new(0, Options::default());
    let loaded = load(&disk, &LoadOptions::default(), make).unwrap();
    assert_eq!(loaded.last_zxid.epoch(), 1005);
    assert_eq!(disk.bytes(Dir::Snapshots, "currentEpoch").unwrap(), b"1005");
    let state = loaded.database.into_state();
    let counter = |path| state.tree.persisted(state.tree.lookup(path).unwrap()).cversion;
    assert_eq!((counter("/queue"), counter("/plain")), (4, 0));
    assert!(state.tree.lookup("/lock").is_none() && state.sessions().len() == 0);
    assert!(state.is_verified() && state.digest_mismatches() == 0);
}

/// Restores timeline 1 at `zxid` for a new ensemble.
fn prepared(store: &MemoryStore, zxid: Zxid) -> State {
    let catalog = Catalog::read(store).unwrap();
    let point = catalog.select(store, Some(1), Until::Zxid(zxid)).unwrap();
    let mut state = tree_at(store, point, ReplayOptions::default()).unwrap().state;
    let epoch = restore::next_epoch(&catalog.timelines).unwrap();
    let restored = restore::restored_later(&catalog.timelines, point);
    restore::prepare(store, point, &restored, &mut state, epoch, &|_| {}).unwrap();
    state
}

#[test]
fn a_second_restore_skips_the_sequence_numbers_of_the_first() {
    let (store, mut member) = (MemoryStore::default(), Member::new(1, 1));
    let point = member.server.create("/queue");
    member.work(&store, 3, 1);

    let mut restored = Member::new(2, 2);
    restored.server.state = prepared(&store, point);
    restored.server.snapshot();
    restored.server.enter_epoch(restored.server.last().epoch() + 1);
    for number in 0..3 {
        restored.server.create(&format!("/queue/item-{number:010}"));
    }
    restored.work(&store, 5, 1);

    let state = prepared(&store, point);
    assert_eq!(state.tree.persisted(state.tree.lookup("/queue").unwrap()).cversion, 3);
    assert!(state.last_zxid() > restored.server.last());
}

#[test]
fn restores_from_a_growing_backup_have_the_same_zxid_only_with_the_same_tree() {
    let (store, mut member) = (MemoryStore::default(), Member::new(1, 1));
    let point = member.server.create("/queue");
    member.work(&store, 3, 1);
    let early = prepared(&store, point);
    member.work(&store, 3, 1);
    assert_eq!(prepared(&store, point).last_zxid(), early.last_zxid());

    let next = member.server.create("/queue/item-0000000000");
    member.work(&store, 3, 1);
    let late = prepared(&store, point);
    assert_ne!(late.digest(), early.digest());
    assert_ne!(late.last_zxid(), early.last_zxid());
    assert_ne!(late.last_zxid(), prepared(&store, next).last_zxid());
}

fn add(store: &MemoryStore, server: &mut Server, token: u64) -> u32 {
    server.snapshot();
    let (zxid, digest) = (server.last(), Some(server.state.digest()));
    let file = server.disk.bytes(Dir::Snapshots, &names::snapshot(zxid, Default::default()));
    let recorded = Recorded { zxid, digest, znodes: None };
    let single = SingleSnapshot { recorded, ensemble: None, taken_ms: server.wall_ms(), token };
    add_snapshot(store, &single, &mut &file.unwrap()[..], &mut || false).unwrap().timeline
}

#[test]
fn a_single_snapshot_joins_its_own_history_and_no_other() {
    let (store, mut member) = (MemoryStore::default(), Member::new(1, 1));
    member.work(&store, 3, 2);
    assert_eq!(add(&store, &mut member.server, 10), 1);
    member.work(&store, 3, 2);
    assert_eq!(manifest(&store, 1).snapshots().count(), 2);
    assert_restores_all(&store, &member.server, Zxid::new(1, 2));

    let mut other = Server::new(0);
    other.create("/other");
    other.write(4);
    assert_eq!(add(&store, &mut other, 11), 2);
    other.write(20);
    assert_eq!(add(&store, &mut other, 12), 2);
    assert_eq!(manifest(&store, 2).ranges.len(), 2);
}
