//! Tests the background purge, with other changes between its steps.

use oxkeeper_proto::Zxid;
use oxkeeper_storage::pinned_logs::PinnedLogs;
use oxkeeper_storage::{Dir, Disk, MemDisk, PurgeJob, PurgeStep, Purged, Purger, purge};

use crate::common::{Rng, append, data_files, load_state, put_snapshot};

/// Snapshots at 0, 2, .. 20, and a log of two records between each two of them.
fn history() -> MemDisk {
    let disk = MemDisk::with_two_directories("server");
    put_snapshot(&disk, Zxid::ZERO);
    for last in (0..20).step_by(2) {
        append(&disk, Zxid(last), [Zxid(last + 1), Zxid(last + 2)]);
        put_snapshot(&disk, Zxid(last + 2));
    }
    disk
}

fn finish(mut job: PurgeJob<MemDisk>) -> Purged {
    loop {
        if let PurgeStep::Done(purged) = job.step(2).unwrap() {
            return purged;
        }
    }
}

#[test]
fn steps_are_bounded_and_remove_the_same_files_as_a_whole_purge() {
    let disk = history();
    let mut job = Purger::new(disk.clone()).job(3);
    let purged = loop {
        let before = data_files(&disk).len();
        let step = job.step(2).unwrap();
        assert!(before - data_files(&disk).len() <= 2);
        if let PurgeStep::Done(purged) = step {
            break purged;
        }
    };
    assert_eq!((purged.snapshots.len(), purged.logs.len()), (8, 7));
    assert_eq!(purged, purge(&history(), 3).unwrap());
}

#[test]
fn a_step_ends_after_a_large_file() {
    let disk = history();
    disk.put(Dir::Snapshots, "snapshot.0", &vec![0; 5 << 20]);
    let (mut job, before) = (Purger::new(disk.clone()).job(3), data_files(&disk).len());
    for _ in 0..2 {
        assert_eq!(job.step(100).unwrap(), PurgeStep::More);
    }
    assert_eq!(data_files(&disk).len(), before - 1);
}

#[test]
fn a_suspended_purge_removes_nothing_and_chooses_again_afterwards() {
    let disk = history();
    let purger = Purger::new(disk.clone());
    let mut job = purger.job(3);
    assert_eq!(job.step(1).unwrap(), PurgeStep::More);
    purger.suspend();
    for newest in ["snapshot.14", "snapshot.12", "snapshot.10"] {
        disk.remove(Dir::Snapshots, newest).unwrap();
    }
    let before = data_files(&disk);
    (0..5).for_each(|_| assert_eq!(job.step(100).unwrap(), PurgeStep::More));
    assert_eq!(data_files(&disk), before);
    purger.resume();
    assert_eq!(finish(job).snapshots.last().unwrap(), "snapshot.8");
    assert_eq!(load_state(&disk).unwrap().1.last_zxid, Zxid(20));
}

#[test]
fn a_backup_pin_that_appears_or_moves_back_during_a_purge_is_respected() {
    for earlier in [None, Some(Zxid(19))] {
        let disk = history();
        let pin = |from| PinnedLogs { from, limit: u64::MAX }.write(&disk).unwrap();
        earlier.into_iter().for_each(pin);
        let mut job = Purger::new(disk.clone()).job(3);
        assert_eq!(job.step(1).unwrap(), PurgeStep::More);
        pin(Zxid(6));
        assert_eq!(finish(job).logs, ["log.1", "log.3"]);
    }
}

#[test]
fn each_step_is_durable() {
    for steps in 1..9 {
        let mut disk = history();
        let mut job = Purger::new(disk.clone()).job(3);
        (0..steps).for_each(|_| drop(job.step(2).unwrap()));
        let before = data_files(&disk);
        // All unsynced directory changes are lost.
        disk.crash(|n| n - 1);
        assert_eq!(data_files(&disk), before);
    }
}

#[test]
fn after_a_loss_of_power_every_snapshot_still_has_the_records_after_it() {
    for (nth, seed) in (1..25).flat_map(|nth| (0..4).map(move |seed| (nth, seed))) {
        let (mut disk, mut rng) = (history(), Rng(seed));
        let mut job = Purger::new(disk.clone()).job(3);
        disk.lose_power_at(nth);
        while matches!(job.step(3), Ok(PurgeStep::More)) {}
        disk.crash(|n| rng.below(n));
        for zxid in (0..=20).rev().step_by(2) {
            let name = format!("snapshot.{zxid:x}");
            if disk.bytes(Dir::Snapshots, &name).is_some() {
                assert_eq!(load_state(&disk).unwrap().1.last_zxid, Zxid(20), "{nth}: {name}");
                disk.remove(Dir::Snapshots, &name).unwrap();
            }
        }
    }
}
