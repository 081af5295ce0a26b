//! The work of the log thread in a directory with very many logs.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use oxkeeper_proto::Zxid;
use oxkeeper_storage::HistoryRelation::Unknown;
use oxkeeper_storage::continuity::PreviousZxids;
use oxkeeper_storage::{Dir, Disk, DiskError, LogOptions, MemDisk, TxnLog, names, purge};

use crate::common::{
    Rng, data_files, initialized_disk, load_state, open_log, payload, put_log, put_snapshot,
    snapshot,
};

/// A disk that counts the names that are listed or looked up.
#[derive(Clone)]
struct Counting(MemDisk, Arc<AtomicU64>);

impl Disk for Counting {
    type File = <MemDisk as Disk>::File;

    fn one_directory(&self) -> bool {
        self.0.one_directory()
    }
    fn path(&self, dir: Dir, name: &str) -> String {
        self.0.path(dir, name)
    }
    fn list(&self, dir: Dir) -> Result<Vec<String>, DiskError> {
        let names = self.0.list(dir)?;
        self.1.fetch_add(names.len() as u64, Ordering::Relaxed);
        Ok(names)
    }
    fn open(&self, dir: Dir, name: &str) -> Result<Self::File, DiskError> {
        self.1.fetch_add(1, Ordering::Relaxed);
        self.0.open(dir, name)
    }
    fn open_for_write(&self, dir: Dir, name: &str) -> Result<Self::File, DiskError> {
        self.0.open_for_write(dir, name)
    }
    fn create(&self, dir: Dir, name: &str) -> Result<Self::File, DiskError> {
        self.0.create(dir, name)
    }
    fn rename(&self, dir: Dir, from: &str, to: &str) -> Result<(), DiskError> {
        self.0.rename(dir, from, to)
    }
    fn remove(&self, dir: Dir, name: &str) -> Result<(), DiskError> {
        self.0.remove(dir, name)
    }
    fn sync_dir(&self, dir: Dir) -> Result<(), DiskError> {
        self.0.sync_dir(dir)
    }
    fn take_initialize(&self) -> Result<bool, DiskError> {
        self.0.take_initialize()
    }
}

/// `count` logs of one record each, all of them in `seams`, and a snapshot before the first.
fn logs(count: i64) -> MemDisk {
    let disk = initialized_disk();
    let mut previous_zxids = "oxkeeper seams 1\n".to_owned();
    for zxid in 1..=count {
        put_log(&disk, Zxid(zxid), &[payload(Zxid(zxid), 60, 9)]);
        previous_zxids += &format!("{zxid:x} {:x}\n", zxid - 1);
    }
    previous_zxids += &format!("crc32 {:08x}\n", crc32fast::hash(previous_zxids.as_bytes()));
    disk.put(Dir::Logs, "seams", previous_zxids.as_bytes());
    disk
}

fn begin_log<D: Disk>(log: &mut TxnLog<D>, zxid: i64) {
    log.append(Zxid(zxid), &payload(Zxid(zxid), 60, 9)).unwrap();
    log.roll().unwrap();
}

#[test]
fn the_work_of_a_log_roll_does_not_depend_on_the_number_of_logs() {
    let work = |count| {
        let disk = Counting(logs(count), Arc::default());
        let mut log = TxnLog::open(disk.clone(), LogOptions::default(), Zxid(count)).unwrap();
        let so_far = || (disk.1.load(Ordering::Relaxed), disk.0.counters().bytes);
        let before = so_far();
        begin_log(&mut log, count + 1);
        let after = so_far();
        let previous_zxids = PreviousZxids::read(&disk).unwrap().unwrap();
        assert!(
            previous_zxids.has_file(Zxid(count + 1))
                && previous_zxids.has_file(Zxid(count - 4_000))
        );
        assert_eq!(load_state(&disk.0).unwrap().1.last_zxid, Zxid(count + 1));
        (after.0 - before.0, after.1 - before.1)
    };
    assert_eq!(work(9_000), work(18_000));
}

#[test]
fn a_running_server_forgets_the_previous_zxids_of_purged_and_truncated_logs() {
    let disk = logs(100);
    let noted = |zxid| PreviousZxids::read(&disk).unwrap().unwrap().has_file(Zxid(zxid));
    let mut log = open_log(&disk, Zxid(100));
    (90..93).for_each(|zxid| put_snapshot(&disk, Zxid(zxid)));
    purge(&disk, 3).unwrap();
    (101..=102).for_each(|zxid| begin_log(&mut log, zxid));
    assert!(!noted(1) && !noted(89) && noted(90));
    log.truncate(Zxid(95), Unknown).unwrap();
    begin_log(&mut log, 96);
    assert!(noted(96) && !noted(97));
}

#[test]
fn a_leaders_snapshot_replaces_many_logs_with_as_few_syncs_as_a_few_logs() {
    let syncs = |count| {
        let disk = logs(count);
        put_snapshot(&disk, Zxid(count - 1));
        let (mut log, complete) = (open_log(&disk, Zxid(count)), snapshot(&disk, Zxid(1_000)));
        let before = disk.counters().syncs;
        log.install_snapshot(complete, Unknown).unwrap();
        assert_eq!(data_files(&disk), [names::snapshot(Zxid(1_000), Default::default())]);
        disk.counters().syncs - before
    };
    assert_eq!(syncs(5), syncs(500));
}

/// Apache ZooKeeper ignores the file `adopting`, and replays whatever follows the newest snapshot.
#[test]
fn an_interrupted_installation_leaves_no_hole_after_the_snapshot() {
    for (nth, seed) in (1..70).flat_map(|nth| (0..4).map(move |seed| (nth, seed))) {
        let (mut disk, mut rng) = (logs(8), Rng(seed));
        let (mut log, complete) = (open_log(&disk, Zxid(8)), snapshot(&disk, Zxid(4)));
        disk.lose_power_at(nth);
        let _ = log.install_snapshot(complete, Unknown);
        disk.crash(|n| rng.below(n));
        let later = (4..=8).map(|zxid| disk.bytes(Dir::Logs, &names::log(Zxid(zxid))).is_some());
        assert!(later.is_sorted_by(|earlier, later| earlier >= later), "{nth}");
        assert!([Zxid(4), Zxid(8)].contains(&load_state(&disk).unwrap().1.last_zxid), "{nth}");
    }
}
