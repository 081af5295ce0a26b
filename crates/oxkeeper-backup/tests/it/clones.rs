//! Copies of a server's disk, which have its ensemble id and the start of its history.

use oxkeeper_backup::health::Problem;
use oxkeeper_backup::replay::{ReplayOptions, tree_at};
use oxkeeper_backup::store::MemoryStore;
use oxkeeper_backup::upload::{Settings, Source, Uploader};
use oxkeeper_backup::{Catalog, Manifest, Until};
use oxkeeper_proto::txn::{CreateMode, Txn};
use oxkeeper_storage::{Dir, Disk};

use crate::member::*;
use crate::ruled_store::{Ruled, refuse_if};

/// Returns a server whose writes are all uploaded, and a copy of it that has not started yet.
fn original_and_copy(store: &MemoryStore, alone: bool, addresses: [&str; 2]) -> [Member; 2] {
    let [mut original, mut copy] = [1, 2].map(|token| Member::new(u64::from(!alone), token));
    for (member, address) in [&mut original, &mut copy].into_iter().zip(addresses) {
        member.server.alone = alone;
        member.server.site.members.extend((!alone).then(|| address.to_owned()));
        member.server.write(5);
    }
    original.run(store, 3_000);
    copy.server.now_ms = original.server.now_ms;
    copy.server.remembered.clone_from(&original.server.remembered);
    if !alone {
        copy.server.enter_epoch(2);
    }
    [original, copy]
}

fn assert_holds(store: &MemoryStore, timeline: u32, member: &Member) {
    let catalog = Catalog::read(store).unwrap();
    let point = catalog.select(store, Some(timeline), Until::End).unwrap();
    let state = tree_at(store, point, ReplayOptions::default()).unwrap().state;
    assert_eq!(state.digest(), member.server.state.digest());
    assert_eq!(point.manifest.ranges.len(), 1);
}

#[test]
fn a_clone_never_takes_the_timeline_of_a_live_server_and_both_report_it() {
    for (alone, address) in [(false, "other:2888"), (false, "zk:2888"), (true, "")] {
        for writes in [0, 1] {
            let store = MemoryStore::default();
            let [mut original, mut clone] = original_and_copy(&store, alone, ["zk:2888", address]);
            for second in 0..30 {
                clone.server.create(&format!("/clone{second}"));
                run_all(&mut [&mut clone, &mut original], &store, 500);
                original.server.write(writes);
                run_all(&mut [&mut clone, &mut original], &store, 500);
            }
            run_all(&mut [&mut clone, &mut original], &store, 2_000);
            assert_holds(&store, 1, &original);
            assert_holds(&store, 2, &clone);
            assert_eq!(manifest(&store, 2).origin.unwrap().forked_from, Some(1));
            assert_eq!([original.problems(), clone.problems()], [[Problem::OtherHistory]; 2]);
        }
    }
}

#[test]
fn a_clone_at_other_addresses_leaves_the_timeline_to_an_ensemble_that_is_down() {
    let store = MemoryStore::default();
    let [mut original, mut clone] = original_and_copy(&store, false, ["zk:2888", "other:2888"]);
    clone.work(&store, 20, 1);
    (original.uploader, original.server.now_ms) = (uploader(3), clone.server.now_ms);
    original.work(&store, 5, 1);
    original.run(&store, 1_000);
    assert_holds(&store, 1, &original);
    assert_holds(&store, 2, &clone);
}

#[test]
fn a_disk_that_has_moved_continues_its_timeline() {
    for alone in [false, true] {
        let store = MemoryStore::default();
        let [_, mut moved] = original_and_copy(&store, alone, ["zk:2888"; 2]);
        for _ in 0..8 {
            moved.work(&store, 1, 1);
            assert_eq!(moved.problems(), []);
        }
        assert_holds(&store, 1, &moved);
    }
}

#[test]
fn an_ensemble_that_is_restored_from_older_files_begins_a_timeline() {
    let store = MemoryStore::default();
    let [mut original, mut restored] = original_and_copy(&store, false, ["zk:2888"; 2]);
    original.work(&store, 3, 2);
    let before = manifest(&store, 1);
    restored.server.site = original.server.site.clone();
    restored.server.now_ms = original.server.now_ms;
    restored.work(&store, 15, 1);
    assert_eq!(manifest(&store, 1), before);
    assert_holds(&store, 2, &restored);
    assert_eq!(restored.problems(), [Problem::OtherHistory]);
}

#[test]
fn a_history_that_was_replaced_while_the_server_ran_needs_new_proof() {
    let store = MemoryStore::default();
    let [mut member, mut older] = original_and_copy(&store, false, ["zk:2888"; 2]);
    member.work(&store, 3, 2);
    let before = manifest(&store, 1);
    older.server.commit(older.server.create_txn("/restored", CreateMode::Persistent), false);
    older.server.snapshot();
    (older.server.history, older.server.now_ms) = (1, member.server.now_ms);
    member.server = older.server;
    member.work(&store, 15, 1);
    assert_eq!(manifest(&store, 1), before);
    assert_holds(&store, 2, &member);
}

#[test]
fn a_members_disk_that_runs_standalone_shares_no_timeline_with_the_ensemble() {
    let store = MemoryStore::default();
    let [mut original, mut clone] = original_and_copy(&store, false, ["zk:2888"; 2]);
    clone.server.state.set_last_zxid(original.server.last());
    (clone.server.alone, clone.server.site.members) = (true, Vec::new());
    clone.run(&store, 10_000);
    original.server.now_ms = clone.server.now_ms;
    run_all(&mut [&mut original, &mut clone], &store, 20_000);
    original.work(&store, 3, 1);
    assert_holds(&store, 1, &original);
    assert_holds(&store, 2, &clone);
}

#[test]
fn a_clone_with_a_shorter_interval_waits_for_the_answer_of_the_original() {
    let store = MemoryStore::default();
    let [mut original, mut clone] = original_and_copy(&store, true, [""; 2]);
    original.run(&store, 300);
    clone.uploader = Uploader::new(Settings::new("clone".to_owned(), 2, 100, 20_000));
    clone.server.write(1);
    run_all(&mut [&mut clone, &mut original], &store, 5_000);
    assert_holds(&store, 1, &original);
    assert_holds(&store, 2, &clone);
}

#[test]
fn a_clone_leaves_the_timeline_to_a_busy_server_of_an_earlier_release() {
    for alone in [false, true] {
        let store = MemoryStore::default();
        let [mut original, mut clone] = original_and_copy(&store, alone, ["zk:2888"; 2]);
        clone.server.create("/clone");
        for _ in 0..15 {
            for (name, bytes) in store.objects.borrow_mut().iter_mut() {
                if name.starts_with("timeline-1/manifest") {
                    let manifest = Manifest::decode(name, bytes).unwrap();
                    *bytes = Manifest { origin: None, ..manifest }.encode();
                }
            }
            clone.run(&store, 2_000);
            original.work(&store, 2, 1);
        }
        assert_holds(&store, 1, &original);
        assert_holds(&store, 2, &clone);
    }
}

#[test]
fn files_from_many_epochs_ago_get_a_backup_soon() {
    let store = MemoryStore::default();
    let [mut original, mut restored] = original_and_copy(&store, false, ["zk:2888"; 2]);
    original.server.enter_epoch(5);
    original.work(&store, 3, 2);
    restored.server.now_ms = original.server.now_ms;
    restored.work(&store, 9, 1);
    assert_holds(&store, 2, &restored);
}

#[test]
fn the_only_uploader_continues_after_a_snapshot_from_the_same_leader() {
    let store = MemoryStore::default();
    let [mut member, _] = original_and_copy(&store, false, ["zk:2888"; 2]);
    let server = &mut member.server;
    server.commit(server.create_txn("/missed", CreateMode::Persistent), false);
    server.snapshot();
    server.disk.remove(Dir::Logs, "log.100000001").unwrap();
    member.uploader = uploader(3);
    member.work(&store, 10, 1);
    assert_eq!((manifest(&store, 1).ranges.len(), member.problems()), (2, Vec::new()));
}

#[test]
fn a_clone_loses_its_proof_when_it_writes_in_an_epoch_that_the_timeline_has_skipped() {
    for overtakes in [false, true] {
        let store = MemoryStore::default();
        let [mut original, mut clone] = original_and_copy(&store, false, ["zk:2888"; 2]);
        original.server.enter_epoch(3);
        run_all(&mut [&mut original, &mut clone], &store, 3_000);
        assert_eq!(clone.uploader.status().timeline, Some(1));
        clone.server.create("/clone");
        if overtakes {
            clone.server.enter_epoch(4);
        }
        clone.work(&store, 40, 1);
        clone.run(&store, 1_000);
        assert_holds(&store, 1, &original);
        assert_holds(&store, 2, &clone);
    }
}

#[test]
fn a_member_without_proof_waits_for_a_claimant_that_finds_a_gap() {
    let store = MemoryStore::default();
    let [_, mut claimant] = original_and_copy(&store, false, ["zk:2888"; 2]);
    let server = &mut claimant.server;
    server.commit(server.create_txn("/missed", CreateMode::Persistent), false);
    server.snapshot();
    let mut unproven = Member::new(1, 3);
    unproven.server.state.set_last_zxid(server.last());
    unproven.run(&store, 3_000);
    run_all(&mut [&mut unproven, &mut claimant], &store, 10_000);
    assert_eq!(Catalog::read(&store).unwrap().timelines.len(), 1);
    assert_eq!(manifest(&store, 1).ranges.len(), 2);
}

#[test]
fn a_member_without_proof_waits_for_one_whose_server_writes_a_snapshot() {
    let store = MemoryStore::default();
    let [mut proven, _] = original_and_copy(&store, false, ["zk:2888"; 2]);
    let server = &mut proven.server;
    server.commit(server.create_txn("/missed", CreateMode::Persistent), false);
    server.write(1);
    server.writes_snapshots = false;
    let mut unproven = Member::new(1, 3);
    unproven.server.state.set_last_zxid(server.last());
    run_all(&mut [&mut unproven, &mut proven], &store, 10_000);
    proven.server.snapshot();
    run_all(&mut [&mut unproven, &mut proven], &store, 3_000);
    assert_eq!(Catalog::read(&store).unwrap().timelines.len(), 1);
    assert_eq!(manifest(&store, 1).ranges.len(), 2);
}

#[test]
fn a_member_without_proof_waits_for_one_whose_log_does_not_advance() {
    let store = MemoryStore::default();
    let [mut proven, _] = original_and_copy(&store, false, ["zk:2888"; 2]);
    // The next idle heartbeat then comes before the other member starts.
    proven.run(&store, 6_000);
    let server = &mut proven.server;
    server.commit(server.create_txn("/missed", CreateMode::Persistent), false);
    let mut unproven = Member::new(1, 3);
    unproven.server.state.set_last_zxid(server.last());
    proven.run(&store, 4_000);
    run_all(&mut [&mut unproven, &mut proven], &store, 20_000);
    assert_eq!(Catalog::read(&store).unwrap().timelines.len(), 1);
    assert_eq!(manifest(&store, 1).ranges.len(), 2);
}

#[test]
fn the_same_epoch_and_digest_prove_nothing_for_a_clone_that_lacks_a_session() {
    let store = MemoryStore::default();
    let [mut original, mut clone] = original_and_copy(&store, false, ["zk:2888"; 2]);
    original.server.commit(Txn::CreateSession { timeout_ms: 4_000 }, true);
    original.server.enter_epoch(2);
    original.run(&store, 2_000);
    assert_eq!(original.uploader.status().zxid, Some(clone.server.last()));
    clone.run(&store, 2_000);
    assert_eq!(clone.uploader.status().timeline, None);
}

#[test]
fn a_member_that_is_cut_off_in_an_old_epoch_begins_no_timeline() {
    let store = MemoryStore::default();
    let [mut cut_off, mut other] = original_and_copy(&store, false, ["zk:2888"; 2]);
    other.work(&store, 8, 1);
    cut_off.server.now_ms = other.server.now_ms;
    for _ in 0..40 {
        other.server.write(1);
        run_all(&mut [&mut cut_off, &mut other], &store, 1_000);
    }
    assert_eq!(Catalog::read(&store).unwrap().timelines.len(), 1);
}

#[test]
fn a_deposed_leader_that_commits_once_more_begins_no_timeline_within_the_sync_limit() {
    let store = MemoryStore::default();
    let [mut deposed, mut other] = original_and_copy(&store, false, ["zk:2888"; 2]);
    other.work(&store, 8, 1);
    (deposed.uploader, deposed.server.sync_limit_ms) = (uploader(3), 20_000);
    run_all(&mut [&mut deposed, &mut other], &store, 200);
    deposed.server.write(1);
    run_all(&mut [&mut deposed, &mut other], &store, 19_000);
    assert_eq!(Catalog::read(&store).unwrap().timelines.len(), 1);
}

#[test]
fn a_member_without_proof_waits_for_one_that_still_takes_the_store_for_slow() {
    let store = MemoryStore::default();
    let [_, mut proven] = original_and_copy(&store, false, ["zk:2888"; 2]);
    let mut unproven = Member::new(1, 3);
    proven.server.write(1);
    unproven.server.state.set_last_zxid(proven.server.last());
    // The store's refusal of writes keeps the member without proof from leaving meanwhile.
    for (member, ms) in [(&mut unproven, 40_000), (&mut proven, 100)] {
        let waited_ms = member.server.waited_ms.clone();
        let rule = |kind: &str, _: &str| {
            waited_ms.set(waited_ms.get() + u64::from(kind == "list after") * 2_000);
            refuse_if(kind == "put")
        };
        member.run(&Ruled(&store, rule), ms);
    }
    run_all(&mut [&mut unproven, &mut proven], &store, 12_000);
    assert_eq!(Catalog::read(&store).unwrap().timelines.len(), 1);
    assert_holds(&store, 1, &proven);
}

#[test]
fn a_member_with_proof_takes_over_in_time_although_only_its_own_read_was_slow() {
    let store = MemoryStore::default();
    let [_, mut proven] = original_and_copy(&store, false, ["zk:2888"; 2]);
    let mut unproven = Member::new(1, 3);
    proven.server.write(1);
    unproven.server.state.set_last_zxid(proven.server.last());
    unproven.run(&store, 4_000);
    let waited_ms = proven.server.waited_ms.clone();
    let slow = |kind: &str, _: &str| {
        waited_ms.set(waited_ms.get() + u64::from(kind == "list after") * 2_000);
        Ok(())
    };
    proven.run(&Ruled(&store, slow), 100);
    run_all(&mut [&mut unproven, &mut proven], &store, 12_000);
    assert_eq!(Catalog::read(&store).unwrap().timelines.len(), 1);
    assert_holds(&store, 1, &proven);
}

#[test]
fn a_member_without_proof_stays_if_the_store_fills_up_during_its_wait() {
    let store = MemoryStore::default();
    let [_, mut proven] = original_and_copy(&store, false, ["zk:2888"; 2]);
    let mut unproven = Member::new(1, 3);
    proven.server.write(1);
    unproven.server.state.set_last_zxid(proven.server.last());
    unproven.run(&store, 5_000);
    let full = Ruled(&store, |kind: &str, _: &str| refuse_if(matches!(kind, "put" | "create")));
    run_all(&mut [&mut unproven, &mut proven], &full, 10_000);
    run_all(&mut [&mut unproven, &mut proven], &store, 6_000);
    assert_eq!(Catalog::read(&store).unwrap().timelines.len(), 1);
    assert_holds(&store, 1, &proven);
}

#[test]
fn a_member_without_proof_stays_if_the_store_is_full_only_in_the_middle_of_its_wait() {
    for full_after_ms in (2_000..7_000).step_by(250) {
        let store = MemoryStore::default();
        let [_, mut proven] = original_and_copy(&store, false, ["zk:2888"; 2]);
        let mut unproven = Member::new(1, 3);
        proven.server.write(1);
        unproven.server.state.set_last_zxid(proven.server.last());
        unproven.run(&store, full_after_ms);
        let full = Ruled(&store, |kind: &str, _: &str| refuse_if(matches!(kind, "put" | "create")));
        unproven.run(&full, 3_000);
        // The others have found the store full, and get time to try again.
        unproven.run(&store, 2_000);
        let timelines = Catalog::read(&store).unwrap().timelines.len();
        assert_eq!(timelines, 1, "the store was full after {full_after_ms} ms");
    }
}

#[test]
fn an_uploader_that_is_cut_off_is_not_taken_for_another_ensemble_within_the_sync_limit() {
    let store = MemoryStore::default();
    let [mut cut_off, mut other] = original_and_copy(&store, false, ["zk:2888"; 2]);
    other.server.sync_limit_ms = 40_000;
    other.server.write(1);
    run_all(&mut [&mut cut_off, &mut other], &store, 40_000);
    cut_off.server.serves = false;
    run_all(&mut [&mut cut_off, &mut other], &store, 10_000);
    assert_eq!(Catalog::read(&store).unwrap().timelines.len(), 1);
    assert_holds(&store, 1, &other);
}

#[test]
fn an_outage_of_the_store_restarts_the_wait_for_an_uploader_that_lacks_a_members_writes() {
    let store = MemoryStore::default();
    let [mut lagging, mut other] = original_and_copy(&store, false, ["zk:2888"; 2]);
    // The backup has no transaction of this epoch, so nothing proves that they form one ensemble.
    lagging.server.enter_epoch(2);
    other.server.write(1);
    run_all(&mut [&mut lagging, &mut other], &store, 10_000);
    let outage = Ruled(&store, |_: &str, _: &str| refuse_if(true));
    run_all(&mut [&mut lagging, &mut other], &outage, 30_000);
    run_all(&mut [&mut lagging, &mut other], &store, 15_000);
    assert_eq!(Catalog::read(&store).unwrap().timelines.len(), 1);

    // An uploader that never gets these writes belongs to a clone.
    run_all(&mut [&mut lagging, &mut other], &store, 30_000);
    assert_holds(&store, 2, &other);
}

#[test]
fn an_uploader_of_an_older_epoch_does_not_advance_the_restorable_time() {
    let store = MemoryStore::default();
    let [mut cut_off, mut other] = original_and_copy(&store, false, ["zk:2888"; 2]);
    other.run(&store, 100);
    let written_ms = other.server.wall_ms();
    other.server.write(1);
    run_all(&mut [&mut cut_off, &mut other], &store, 5_000);
    assert!(written_ms < manifest(&store, 1).ranges[0].complete_ms);
    assert!(other.uploader.status().complete_ms.unwrap() < written_ms);
}

#[test]
fn a_reconfiguration_that_replaces_every_address_keeps_the_timeline() {
    let store = MemoryStore::default();
    let [_, mut member] = original_and_copy(&store, false, ["zk:2888"; 2]);
    member.run(&store, 200);
    member.server.site.members = vec!["new:2888".to_owned()];
    member.work(&store, 10, 1);
    assert_holds(&store, 1, &member);
}

#[test]
fn a_member_that_starts_after_every_address_was_replaced_during_an_outage_keeps_the_timeline() {
    let store = MemoryStore::default();
    let [mut member, mut newcomer] = original_and_copy(&store, false, ["zk:2888", "new:2888"]);
    member.server.site.members.clone_from(&newcomer.server.site.members);
    member.server.enter_epoch(2);
    for server in [&mut member.server, &mut newcomer.server] {
        server.write(1);
        server.reconfigured = Some(server.last());
    }
    for second in 0..30 {
        member.server.write(1);
        newcomer.server.write(1);
        let flaky = Ruled(&store, |_: &str, _: &str| refuse_if(second < 4));
        run_all(&mut [&mut newcomer, &mut member], &flaky, 1_000);
    }
    run_all(&mut [&mut newcomer, &mut member], &store, 2_000);
    assert_eq!(Catalog::read(&store).unwrap().timelines.len(), 1);
    assert_holds(&store, 1, &member);
}

#[test]
fn a_reconfigured_clone_does_not_take_the_timeline_of_a_live_ensemble() {
    let store = MemoryStore::default();
    let [mut original, mut clone] = original_and_copy(&store, false, ["zk:2888", "other:2888"]);
    for second in 0..60 {
        clone.server.create(&format!("/clone{second}"));
        clone.server.reconfigured.get_or_insert(clone.server.last());
        run_all(&mut [&mut clone, &mut original], &store, 1_000);
    }
    run_all(&mut [&mut clone, &mut original], &store, 2_000);
    assert_holds(&store, 1, &original);
    assert_holds(&store, 2, &clone);
}

#[test]
fn a_member_without_proof_waits_while_the_logs_after_the_first_snapshot_are_uploaded() {
    let store = MemoryStore::default();
    let (mut uploading, mut unproven) = (Member::new(1, 1), Member::new(1, 2));
    uploading.server.write(1);
    uploading.server.snapshot();
    // The digest of this snapshot is older than its name, so only the last write makes it exact.
    let bytes = uploading.server.disk.bytes(Dir::Snapshots, "snapshot.100000001").unwrap();
    uploading.server.disk.put(Dir::Snapshots, "snapshot.200000000", &bytes);
    uploading.server.enter_epoch(2);
    uploading.server.write(1_000);
    let waited_ms = uploading.server.waited_ms.clone();
    let slow = Ruled(&store, |kind: &str, name: &str| {
        let is_log = kind == "put" && name.contains("/log.");
        waited_ms.set(waited_ms.get() + u64::from(is_log) * INTERVAL_MS);
        Ok(())
    });
    for _ in 0..45 {
        pollster::block_on(uploading.uploader.step(&slow, &mut uploading.server));
        uploading.server.write(1);
        unproven.server.state.set_last_zxid(uploading.server.last());
        unproven.run(&store, INTERVAL_MS);
    }
    assert!(!manifest(&store, 1).ranges[0].is_restorable(), "the upload is still catching up");
    assert_eq!(Catalog::read(&store).unwrap().timelines.len(), 1);
}

#[test]
fn a_snapshot_that_a_clone_writes_during_a_slow_read_proves_nothing() {
    let store = MemoryStore::default();
    let [mut original, mut clone] = original_and_copy(&store, false, ["zk:2888"; 2]);
    original.server.commit(Txn::CreateSession { timeout_ms: 4_000 }, true);
    original.run(&store, 2_000);
    // The uploader takes the position before it reads the store, and lists the files afterward.
    let [_, mut later] = original_and_copy(&MemoryStore::default(), false, ["zk:2888"; 2]);
    later.server.disk = clone.server.disk.clone();
    later.server.create("/clone");
    later.server.snapshot();
    clone.run(&store, 2_000);
    assert_eq!(clone.uploader.status().timeline, None);
}

#[test]
fn a_clone_claims_no_zxid_that_it_may_still_use_and_none_after_its_first_write() {
    let store = MemoryStore::default();
    let [mut original, mut clone] = original_and_copy(&store, false, ["zk:2888"; 2]);
    original.server.enter_epoch(3);
    run_all(&mut [&mut original, &mut clone], &store, 5_000);
    assert_eq!(original.uploader.status().zxid, Some(original.server.last()));
    assert_eq!(clone.uploader.status().zxid, Some(clone.server.last()));

    let gone = Ruled(&store, |_: &str, _: &str| refuse_if(true));
    clone.run(&gone, 8_000);
    clone.server.write(1);
    clone.run(&gone, 1_000);
    let status = clone.uploader.status();
    assert_eq!((status.zxid, status.complete_ms), (None, None));
}
