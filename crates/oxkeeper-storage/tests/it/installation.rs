//! Tests the installation of a leader's snapshot at every crash point, and the fallback from an
//! unreadable snapshot, which is allowed only if the log leads past it.

use oxkeeper_proto::Zxid;
use oxkeeper_state::{Options, State};
use oxkeeper_storage::HistoryRelation::Unknown;
use oxkeeper_storage::{
    ClosedDirectory, Compression, Dir, Disk, DiskFile, LoadOptions, MemDisk, OnDamage,
    SnapshotWriter, StorageError,
};

use crate::common;
use crate::common::{
    Rng, append, data_files, digested, load_state, load_with, open_log, payload, put_log,
    put_snapshot, snapshot, z,
};

fn install_snapshot(disk: &MemDisk, last: Zxid, zxid: Zxid) {
    open_log(disk, last).install_snapshot(snapshot(disk, zxid), Unknown).unwrap();
}

/// snapshot.0 and the log from 1.1 to 1.5, in epoch 1.
fn old_history(disk: &MemDisk) {
    disk.put(Dir::Snapshots, "currentEpoch", b"1");
    put_snapshot(disk, Zxid::ZERO);
    append(disk, Zxid::ZERO, (1..=3).map(|n| z(1, n)));
    append(disk, z(1, 3), [z(1, 4), z(1, 5)]);
    put_snapshot(disk, z(1, 2));
}

#[test]
fn an_installed_snapshot_replaces_all_that_was_there() {
    for disk in [MemDisk::new("server"), MemDisk::with_two_directories("server")] {
        old_history(&disk);
        put_snapshot(&disk, z(1, 5));
        install_snapshot(&disk, z(1, 5), z(4, 100));
        assert_eq!(data_files(&disk), ["snapshot.400000064"]);
        append(&disk, z(4, 100), [z(5, 1)]);
        let (_, loaded) = load_state(&disk).unwrap();
        assert_eq!((loaded.last_zxid, loaded.contiguous_from), (z(5, 1), z(4, 100)));
        assert!(disk.list(Dir::Snapshots).unwrap().iter().all(|name| name != "adopting"));
    }
}

#[test]
fn an_installation_is_not_finished_if_the_epoch_files_contradict_it() {
    let mut interrupted = 0;
    for failing in 1..12 {
        let mut disk = MemDisk::new("server");
        old_history(&disk);
        let complete = snapshot(&disk, z(4, 100));
        let mut log = open_log(&disk, z(1, 5));
        disk.fail_sync(failing);
        if log.install_snapshot(complete, Unknown).is_ok() {
            continue;
        }
        disk.kill();
        let files = || (data_files(&disk), disk.bytes(Dir::Snapshots, "adopting"));
        let before = files();
        if before.1.is_none() || !before.0.contains(&"snapshot.400000064".to_owned()) {
            continue;
        }
        interrupted += 1;
        disk.put(Dir::Snapshots, "currentEpoch", b"1");
        let options = LoadOptions { on_damage: OnDamage::Report, ..LoadOptions::default() };
        assert!(load_with(&disk, &options).unwrap().1.damage.is_some(), "sync {failing}");
        assert_eq!(files(), before, "sync {failing}");
    }
    assert!(interrupted > 0);
}

/// A failed directory sync ends the process, and the power fails during the restart. The snapshot's
/// name was visible but is lost, so the watermark must not have been raised to it.
#[test]
fn the_watermark_covers_an_installed_snapshot_only_when_its_name_is_durable() {
    for (failing, nth) in (1..12).flat_map(|failing| (1..12).map(move |nth| (failing, nth))) {
        let mut disk = MemDisk::new("server");
        old_history(&disk);
        let complete = snapshot(&disk, z(4, 100));
        let mut log = open_log(&disk, z(1, 5));
        disk.fail_sync(failing);
        if log.install_snapshot(complete, Unknown).is_ok() {
            continue;
        }
        disk.kill();
        disk.lose_power_at(nth);
        let _ = load_state(&disk);
        // All unsynced directory changes are lost, while all file contents survive.
        disk.crash(|n| n - 1);
        let (_, loaded) = load_state(&disk).unwrap();
        assert_eq!(loaded.lost_tail, None, "sync {failing} failed, power lost at {nth}");
    }
}

/// ZOOKEEPER-3642 on disk: if the snapshot from a SNAP is lost, the older history must not be
/// mistaken for the complete one.
#[test]
fn a_damaged_installed_snapshot_does_not_bring_back_the_old_history() {
    let disk = MemDisk::new("server");
    old_history(&disk);
    install_snapshot(&disk, z(1, 5), z(4, 100));
    append(&disk, z(4, 100), [z(5, 1)]);
    disk.flip(Dir::Snapshots, "snapshot.400000064", 40, 1);
    let error = load_state(&disk).err().unwrap();
    assert!(matches!(error, StorageError::AllSnapshotsBad { .. }), "{error}");
}

/// After a SNAP, Apache ZooKeeper keeps its older snapshots and logs, and later loads any that it
/// can read (ZOOKEEPER-3642 on disk).
#[test]
fn an_older_snapshot_is_taken_only_if_the_log_leads_past_the_newer_one() {
    let damage: [fn(&MemDisk); 2] = [
        |disk| disk.flip(Dir::Snapshots, "snapshot.400000064", 40, 1),
        |disk| {
            let file = disk.open_for_write(Dir::Snapshots, "snapshot.400000064").unwrap();
            file.set_len(30).unwrap();
        },
    ];
    for damage in damage {
        let disk = MemDisk::new("server");
        old_history(&disk);
        put_snapshot(&disk, z(4, 100));
        damage(&disk);
        let before = data_files(&disk);
        let error = load_state(&disk).err().unwrap();
        let StorageError::Unbridged { zxid, base, reached, next, .. } = &error else {
            panic!("{error}")
        };
        assert_eq!((*zxid, *base, *reached, *next), (z(4, 100), z(1, 2), z(1, 5), None));
        let text = error.to_string();
        for word in ["snapshot.400000064", "0x400000064", "0x100000005", "restore", "aside"] {
            assert!(text.contains(word), "{text}");
        }
        assert!(!text.contains("delete"), "{text}");
        // A log after the gap does not close it.
        put_log(&disk, z(5, 1), &[payload(z(5, 1), 60, 9)]);
        let error = load_state(&disk).err().unwrap();
        let StorageError::Unbridged { reached, next, .. } = &error else { panic!("{error}") };
        assert_eq!((*reached, *next), (z(1, 5), Some(z(5, 1))));
        assert_eq!(data_files(&disk).len(), before.len() + 1, "nothing was removed");
        disk.remove(Dir::Logs, "log.500000001").unwrap();
    }
}

#[test]
fn a_log_that_leads_past_a_bad_snapshot_replaces_it() {
    let disk = MemDisk::new("server");
    old_history(&disk);
    put_snapshot(&disk, z(1, 4));
    disk.flip(Dir::Snapshots, "snapshot.100000004", 40, 1);
    disk.put(Dir::Snapshots, "snapshot.100000005", b"cut off");
    let (_, loaded) = load_state(&disk).unwrap();
    assert_eq!((loaded.last_zxid, loaded.warnings.len()), (z(1, 5), 2), "{:?}", loaded.warnings);
}

#[test]
fn a_digest_proves_that_the_log_leads_past_a_bad_snapshot_of_another_epoch() {
    let (disk, state) = (MemDisk::new("server"), &mut State::with_options(1, Options::default()));
    put_snapshot(&disk, Zxid::ZERO);
    let records = |state: &mut State, zxids: &[Zxid]| -> Vec<Vec<u8>> {
        zxids.iter().map(|zxid| digested(state, *zxid, &format!("/n{zxid}"))).collect()
    };
    // The helper's snapshot has a different tree and no digest, so start without a snapshot.
    disk.remove(Dir::Snapshots, "snapshot.0").unwrap();
    let options = oxkeeper_storage::LoadOptions { trust_empty: true, ..Default::default() };
    put_log(&disk, z(0, 1), &records(state, &[z(0, 1), z(0, 2)]));
    put_log(&disk, z(1, 1), &records(state, &[z(1, 1), z(1, 2)]));
    disk.put(Dir::Snapshots, "snapshot.100000001", b"cut off");
    let (_, loaded) = common::load_with(&disk, &options).unwrap();
    assert_eq!((loaded.last_zxid, loaded.contiguous_from), (z(1, 2), Zxid::ZERO));
    assert_eq!(loaded.recent.len(), 4);
}

#[test]
fn a_digest_proves_no_epoch_change_across_a_damaged_snapshot() {
    // A closeSession may leave the digest unchanged. The log may lack one that the snapshot had, or
    // have one that a new leader discarded.
    let (disk, state) = (MemDisk::new("server"), &mut State::with_options(1, Options::default()));
    let options = oxkeeper_storage::LoadOptions { trust_empty: true, ..Default::default() };
    put_log(&disk, z(1, 1), &[digested(state, z(1, 1), "/a")]);
    put_log(&disk, z(3, 1), &[digested(state, z(3, 1), "/b")]);
    assert_eq!(common::load_with(&disk, &options).unwrap().1.last_zxid, z(3, 1));
    for name in ["snapshot.200000001", "snapshot.300000000"] {
        disk.put(Dir::Snapshots, name, b"cut off");
        let error = common::load_with(&disk, &options).unwrap_err();
        let StorageError::Unbridged { reached, next, .. } = error else { panic!("{error}") };
        assert_eq!((reached, next), (z(1, 1), Some(z(3, 1))));
        disk.remove(Dir::Snapshots, name).unwrap();
    }
}

#[test]
fn a_read_error_anywhere_in_a_start_is_an_error_of_the_disk() {
    for compression in [Compression::None, Compression::Gzip, Compression::Snappy] {
        let build = || {
            let disk = MemDisk::new("server");
            old_history(&disk);
            let whole = snapshot(&disk, z(1, 4));
            drop(whole);
            let body = disk.bytes(Dir::Snapshots, "snapshot.100000002").unwrap();
            let mut writer = SnapshotWriter::create(disk.clone(), z(1, 4), compression).unwrap();
            // Copy the body without its header and checksum.
            writer.write(&body[16..body.len() - 13]).unwrap();
            writer.finish(&Default::default()).unwrap();
            disk
        };
        assert_eq!(load_state(&build()).unwrap().1.snapshot.unwrap().zxid, z(1, 4));
        for nth in 1.. {
            let disk = build();
            disk.fail_read(nth);
            let result = load_state(&disk).map(|(_, loaded)| loaded.last_zxid);
            if disk.read_fault_pending() {
                assert_eq!(result.unwrap(), z(1, 5));
                assert!(nth > 8, "{nth}");
                break;
            }
            assert!(matches!(result, Err(StorageError::Disk(_))), "{nth}: {result:?}");
            assert_eq!(load_state(&disk).unwrap().1.last_zxid, z(1, 5), "nothing was harmed");
        }
    }
}

#[test]
fn a_read_error_in_a_truncation_or_a_purge_or_the_epochs_is_an_error_of_the_disk() {
    for nth in 1.. {
        let disk = MemDisk::new("server");
        old_history(&disk);
        let mut log = open_log(&disk, z(1, 5));
        disk.fail_read(nth);
        let result = log.truncate(z(1, 4), Unknown).map(|_| ());
        if disk.read_fault_pending() {
            break;
        }
        assert!(matches!(result, Err(StorageError::Disk(_))), "{nth}: {result:?}");
    }
    for nth in 1.. {
        let disk = MemDisk::new("server");
        old_history(&disk);
        disk.fail_read(nth);
        let result = oxkeeper_storage::purge(&disk, 3).map(|_| ());
        if disk.read_fault_pending() {
            break;
        }
        assert!(matches!(result, Err(StorageError::Disk(_))), "{nth}: {result:?}");
        assert_eq!(data_files(&disk).len(), 4);
    }
    for nth in 1.. {
        let disk = MemDisk::new("server");
        let files = ClosedDirectory::new(disk.clone());
        disk.put(Dir::Snapshots, "currentEpoch", b"1");
        disk.put(Dir::Snapshots, "currentEpoch.tmp", b"2");
        disk.fail_read(nth);
        let result = files.load_epochs(z(2, 1)).map(|_| ());
        if disk.read_fault_pending() {
            break;
        }
        assert!(matches!(result, Err(StorageError::Disk(_))), "{nth}: {result:?}");
    }
}

/// Crashes before each change of an installation, with many patterns of lost data. Startup must
/// find the whole old history or the new one, and a second startup must find the same.
#[test]
fn a_crash_anywhere_in_an_installation_leaves_the_old_history_or_the_new_one() {
    for (two, zxid) in [(false, z(4, 100)), (true, z(4, 100)), (false, z(1, 2)), (true, z(1, 3))] {
        let mut outcomes = [0, 0];
        for nth in 1.. {
            let mut finished = false;
            for seed in 0..24 {
                let (disk, done) = install_until(two, zxid, nth);
                finished = done;
                outcomes[usize::from(crash_and_check(disk, zxid, done, nth, seed))] += 1;
            }
            if finished {
                break;
            }
        }
        assert!(outcomes.iter().all(|count| *count > 20), "{outcomes:?}");
    }
}

fn install_until(two_directories: bool, zxid: Zxid, nth: u64) -> (MemDisk, bool) {
    let disk = match two_directories {
        true => MemDisk::with_two_directories("server"),
        false => MemDisk::new("server"),
    };
    old_history(&disk);
    put_snapshot(&disk, z(1, 5));
    let mut log = open_log(&disk, z(1, 5));
    let snapshot = snapshot(&disk, zxid);
    disk.lose_power_at(nth);
    let done = log.install_snapshot(snapshot, Unknown).is_ok();
    assert_ne!(done, disk.has_lost_power());
    (disk, done)
}

/// Says whether the new history was found.
fn crash_and_check(mut disk: MemDisk, zxid: Zxid, done: bool, nth: u64, seed: u64) -> bool {
    let mut rng = Rng(seed * 1000 + nth);
    disk.crash(|n| rng.below(n));
    // The first restart also loses power at a random point.
    disk.lose_power_at(1 + rng.below(12));
    let _ = load_state(&disk);
    disk.crash(|n| rng.below(n));
    let (_, loaded) = load_state(&disk).unwrap_or_else(|error| panic!("{nth} {seed}: {error}"));
    let new = loaded.last_zxid == zxid;
    assert!(new || (!done && loaded.last_zxid == z(1, 5)), "{nth} {seed}: {}", loaded.last_zxid);
    let files = data_files(&disk);
    if new {
        assert_eq!(files.len(), 1, "{nth} {seed}: {files:?}");
    } else {
        assert_eq!(files.len(), 5, "{nth} {seed}: {files:?}");
    }
    assert!(!disk.list(Dir::Snapshots).unwrap().contains(&"adopting".to_owned()));
    let (_, again) = load_state(&disk).unwrap();
    assert_eq!((again.last_zxid, again.warnings), (loaded.last_zxid, vec![]), "{nth} {seed}");
    new
}

/// Returns a disk whose installation was interrupted right after the snapshot was renamed.
fn half_installed() -> MemDisk {
    for nth in 1.. {
        let (mut disk, _) = install_until(false, z(4, 100), nth);
        disk.kill();
        let list = disk.list(Dir::Snapshots).unwrap();
        if list.contains(&"snapshot.400000064".to_owned()) {
            assert_eq!(data_files(&disk).len(), 6);
            return disk;
        }
    }
    unreachable!()
}

#[test]
fn an_installation_is_abandoned_if_the_directory_was_used_since() {
    type Other = fn(&MemDisk);
    let others: [Other; 4] = [
        |disk| put_log(disk, z(5, 1), &[payload(z(5, 1), 60, 9)]),
        |disk| put_snapshot(disk, z(4, 101)),
        // Another program has entered an epoch, and may have overwritten a listed log.
        |disk| disk.put(Dir::Snapshots, "currentEpoch", b"5"),
        |disk| disk.flip(Dir::Snapshots, "adopting", 30, 1),
    ];
    for other in others {
        let disk = half_installed();
        other(&disk);
        let before = data_files(&disk);
        let (_, loaded) = load_state(&disk).unwrap();
        assert!(z(4, 100) <= loaded.last_zxid);
        assert_eq!(data_files(&disk), before);
        assert!(!disk.list(Dir::Snapshots).unwrap().contains(&"adopting".to_owned()));
    }
}

#[test]
fn a_damaged_snapshot_of_a_half_done_installation_removes_nothing() {
    let disk = half_installed();
    disk.flip(Dir::Snapshots, "snapshot.400000064", 40, 1);
    let before = data_files(&disk);
    let error = load_state(&disk).err().unwrap();
    assert!(matches!(error, StorageError::Unbridged { .. }), "{error}");
    assert_eq!(data_files(&disk), before);
}

#[test]
fn an_installed_and_a_periodic_snapshot_of_one_zxid_do_not_share_a_file() {
    let disk = MemDisk::new("server");
    let make = [SnapshotWriter::create, SnapshotWriter::create_for_install];
    let writers = make.map(|make| make(disk.clone(), Zxid(5), Compression::None).unwrap());
    assert_eq!(disk.list(Dir::Snapshots).unwrap().len(), writers.len());
}
