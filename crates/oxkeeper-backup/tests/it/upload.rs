//! What is uploaded, by whom, and to which timeline.

use std::cell::Cell;

use oxkeeper_backup::select::Refusal;
use oxkeeper_backup::store::MemoryStore;
use oxkeeper_backup::upload::Role;
use oxkeeper_backup::{Catalog, Until};
use oxkeeper_proto::Zxid;
use oxkeeper_proto::txn::CreateMode;
use oxkeeper_storage::log_reader::log_files;
use oxkeeper_storage::pinned_logs::PinnedLogs;
use oxkeeper_storage::snapshot_reader::snapshot_files;
use oxkeeper_storage::{Dir, Disk, names, purge};

use crate::member::*;
use crate::ruled_store::{Ruled, refuse_if};

#[test]
fn every_transaction_can_be_restored_across_epochs_snapshots_and_indexes() {
    let (store, mut member) = (MemoryStore::default(), Member::new(1, 1));
    for epoch in 2..5 {
        member.work(&store, 16, 3);
        member.server.enter_epoch(epoch);
    }
    member.run(&store, 2_000);
    let [range] = &manifest(&store, 1).ranges[..] else { panic!("one range") };
    assert!(range.snapshots.len() > 1 && range.logs.iter().any(|log| log.level == 2));
    assert_eq!(range.end.through, Zxid::new(4, 0));
    assert_restores_all(&store, &member.server, Zxid::new(1, 3));
    assert!(tree(&store, Until::End).unwrap().count_compared);
}

#[test]
fn only_committed_transactions_are_uploaded() {
    let (store, mut member) = (MemoryStore::default(), Member::new(1, 1));
    member.work(&store, 2, 2);
    member.server.write(6);
    member.server.committed = Some(Zxid::new(1, 7));
    member.run(&store, 3_000);
    assert_eq!(manifest(&store, 1).highest_zxid(), Zxid::new(1, 7));
    (member.server.committed, member.server.serves) = (None, false);
    member.run(&store, 3_000);
    assert_eq!(manifest(&store, 1).highest_zxid(), Zxid::new(1, 7));
}

#[test]
fn a_standby_takes_over_within_two_intervals_and_without_a_gap() {
    for id in [1, 0] {
        let store = MemoryStore::default();
        let (mut first, mut second) = (Member::new(id, 1), Member::new(id, 2));
        for _ in 0..50 {
            first.server.write(1);
            second.server.write(1);
            run_all(&mut [&mut first, &mut second], &store, 100);
        }
        assert_eq!(second.uploader.status().role, Role::Standby);
        assert_eq!(second.uploader.status().uploaded_bytes, 0);
        for _ in 0..40 {
            second.server.write(1);
            second.run(&store, 100);
            let behind = second.server.last().0 - manifest(&store, 1).highest_zxid().0;
            assert!(behind < 20, "{behind} transactions of 100 ms each are missing");
        }
        second.run(&store, 1_000);
        assert_eq!(manifest(&store, 1).ranges.len(), 1);
        assert_restores_all(&store, &second.server, Zxid::new(1, 1));
    }
}

#[test]
fn an_idle_ensemble_writes_only_heartbeats_and_a_standby_takes_them_over() {
    let store = MemoryStore::default();
    let (mut first, mut second) = (Member::new(1, 1), Member::new(1, 2));
    run_all(&mut [&mut first, &mut second], &store, 3_000);
    let before = manifest(&store, 1).generation;
    run_all(&mut [&mut first, &mut second], &store, 60_000);
    assert_eq!(manifest(&store, 1).generation, before + 5);
    second.run(&store, 60_000);
    assert!(
        second.server.now_ms as i64 - (manifest(&store, 1).ranges[0].to_ms() - START_MS) <= 12_000
    );
}

/// After a SNAP, Apache ZooKeeper keeps a log whose end the leader may never have had.
#[test]
fn the_uncommitted_end_of_a_log_that_a_snap_has_replaced_is_not_uploaded() {
    let (store, mut member) = (MemoryStore::default(), Member::new(0, 1));
    member.work(&store, 3, 2);
    member.server.create("/never-committed");
    let mut leader = Server::new(0);
    leader.now_ms = 0;
    for _ in 0..3 {
        leader.write(2);
        leader.now_ms += INTERVAL_MS;
    }
    member.server.state = leader.state;
    member.server.enter_epoch(2);
    member.server.snapshot();
    member.work(&store, 8, 1);
    let manifest = manifest(&store, 1);
    assert_eq!(manifest.ranges[0].end.last, Zxid::new(1, 6));
    assert!(manifest.gap_ms.is_some());
    assert_eq!(tree(&store, Until::End).unwrap().state.digest(), member.server.state.digest());
}

#[test]
fn transactions_that_only_a_snapshot_has_brought_are_a_gap() {
    let (store, mut member) = (MemoryStore::default(), Member::new(1, 1));
    member.work(&store, 3, 2);
    let txn = member.server.create_txn("/missed", CreateMode::Persistent);
    let missed = member.server.commit(txn, false);
    member.server.enter_epoch(2);
    member.server.snapshot();
    member.work(&store, 8, 1);
    let catalog = Catalog::read(&store).unwrap();
    let Err(Refusal::Outside { before, after }) = catalog.select(&store, None, Until::Zxid(missed))
    else {
        panic!("the transaction is in no range");
    };
    assert_eq!(before.map(|bound| bound.zxid), Some(Zxid::new(1, 6)));
    assert_restores_all(&store, &member.server, after.unwrap().zxid);
}

#[test]
fn a_snap_is_a_gap_even_after_a_purge_has_removed_its_snapshot() {
    let (store, mut member) = (MemoryStore::default(), Member::new(1, 1));
    member.work(&store, 3, 2);
    let server = &mut member.server;
    let missed = server.commit(server.create_txn("/missed", CreateMode::Persistent), false);
    server.enter_epoch(2);
    server.snapshot();
    server.write(2);
    server.snapshot();
    for (_, name) in snapshot_files(&server.disk).unwrap().iter().skip(1) {
        server.disk.remove(Dir::Snapshots, name).unwrap();
    }
    member.work(&store, 8, 1);
    let catalog = Catalog::read(&store).unwrap();
    let Err(Refusal::Outside { after, .. }) = catalog.select(&store, None, Until::Zxid(missed))
    else {
        panic!("the transaction is in no range");
    };
    assert_restores_all(&store, &member.server, after.unwrap().zxid);
}

#[test]
fn another_history_gets_a_timeline_of_its_own_and_does_not_hide_the_first() {
    for (old, new) in [(1, 2), (0, 0), (1, 1)] {
        let (store, mut member) = (MemoryStore::default(), Member::new(old, 1));
        member.work(&store, 3, 2);
        let objects = store.objects.borrow().clone();
        let mut empty = Member::new(new, 2);
        empty.server.now_ms = member.server.now_ms;
        empty.work(&store, 40, 1);
        assert!(objects.iter().all(|(name, bytes)| store.objects.borrow()[name] == *bytes));
        assert_eq!(manifest(&store, 2).highest_zxid(), empty.server.last());
        let catalog = Catalog::read(&store).unwrap();
        let refusal = catalog.select(&store, None, Until::End).unwrap_err();
        assert!(matches!(refusal, Refusal::Ambiguous(both) if both == [1, 2]));
    }
}

#[test]
fn a_restarted_process_without_an_ensemble_id_finds_its_timeline() {
    let (store, mut member) = (MemoryStore::default(), Member::new(0, 1));
    member.run(&store, 2_000);
    for token in 2..5 {
        member.uploader = uploader(token);
        member.work(&store, 4, 2);
    }
    assert_eq!(Catalog::read(&store).unwrap().timelines.len(), 1);
    assert_restores_all(&store, &member.server, Zxid::new(1, 1));
}

#[test]
fn a_damaged_local_snapshot_is_not_uploaded() {
    let (store, mut member) = (MemoryStore::default(), Member::new(1, 1));
    member.server.write(40);
    member.server.snapshot();
    let name = names::snapshot(member.server.last(), Default::default());
    member.server.disk.flip(Dir::Snapshots, &name, 2_500, 1);
    member.server.writes_snapshots = false;
    member.run(&store, 10_000);
    assert!(manifest(&store, 1).ranges.is_empty());
    assert!(member.uploader.status().error.is_some());
    member.server.write(1);
    member.server.snapshot();
    member.run(&store, 2_000);
    assert_eq!(tree(&store, Until::End).unwrap().state.digest(), member.server.state.digest());
}

#[test]
fn a_timeline_that_begins_while_it_is_read_is_not_damaged() {
    let added = MemoryStore::default();
    Member::new(1, 1).work(&added, 2, 2);
    for reads in 0..10 {
        // The folder of a timeline appears before its first manifest.
        let store = MemoryStore::default();
        store.objects.borrow_mut().insert("timeline-1/manifests/.partial".to_owned(), Vec::new());
        // Another uploader adds its first objects after `reads` reads.
        let reads_left = Cell::<usize>::new(reads);
        let overtaken = Ruled(&store, |kind: &str, _: &str| {
            refuse_if(matches!(kind, "put" | "create" | "delete"))?;
            if reads_left.replace(reads_left.get().saturating_sub(1)) == 0 {
                store.objects.borrow_mut().extend(added.objects.borrow().clone());
            }
            Ok(())
        });
        let catalog = Catalog::read(&overtaken).unwrap();
        assert!(catalog.unreadable.is_empty(), "after {reads} reads: {:?}", catalog.unreadable);
    }
}

#[test]
fn a_purge_keeps_what_is_not_uploaded_up_to_the_limit() {
    for (limit, ranges) in [(u64::MAX, 1), (1_000, 2)] {
        let (store, mut member) = (MemoryStore::default(), Member::new(1, 1));
        member.work(&store, 3, 2);
        let gone = Ruled(&store, |_: &str, _: &str| refuse_if(true));
        for _ in 0..8 {
            member.work(&gone, 1, 5);
            member.server.snapshot();
        }
        assert!(member.uploader.status().error.is_some());
        let disk = member.server.disk.clone();
        PinnedLogs { from: member.server.kept_from.unwrap(), limit }.write(&disk).unwrap();
        purge(&disk, 3).unwrap();
        member.work(&store, 8, 1);
        assert_eq!(manifest(&store, 1).ranges.len(), ranges);
        assert_eq!(member.uploader.status().gap_ms.is_some(), ranges == 2);
        assert!(member.uploader.status().error.is_none());
        PinnedLogs { from: member.server.kept_from.unwrap(), limit }.write(&disk).unwrap();
        purge(&disk, 3).unwrap();
        assert!(log_files(&disk).unwrap().len() <= 4);
    }
}

/// A new ensemble serves a moment before its id is confirmed on each member's disk.
#[test]
fn members_that_learn_their_ensemble_id_late_share_one_timeline() {
    for (first_id, second_id) in [(0, 1), (1, 0)] {
        let store = MemoryStore::default();
        let (mut first, mut second) = (Member::new(first_id, 1), Member::new(second_id, 2));
        for Member { server, uploader } in [&mut first, &mut second] {
            pollster::block_on(uploader.step(&store, server));
        }
        let id = Server::new(1).disk.bytes(Dir::Snapshots, "ensemble").unwrap();
        for member in [&first, &second] {
            member.server.disk.put(Dir::Snapshots, "ensemble", &id);
        }
        run_all(&mut [&mut first, &mut second], &store, 3_000);
        assert_eq!(Catalog::read(&store).unwrap().timelines.len(), 1);
        assert!(manifest(&store, 1).ensemble.is_some());
    }
}

#[test]
fn a_follower_that_lags_for_long_begins_no_timeline() {
    let store = MemoryStore::default();
    let (mut first, mut second) = (Member::new(1, 1), Member::new(1, 2));
    for _ in 0..60 {
        first.server.write(1);
        run_all(&mut [&mut first, &mut second], &store, INTERVAL_MS);
    }
    assert_eq!(Catalog::read(&store).unwrap().timelines.len(), 1);
}
