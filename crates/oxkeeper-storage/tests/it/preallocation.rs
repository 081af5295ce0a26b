//! The jobs that prepare space for the log, at every moment at which their thread may run.

use std::time::Duration;

use oxkeeper_proto::Zxid;
use oxkeeper_storage::{Dir, LogOptions, MemDisk, Preallocation, TxnLog};

use crate::common::*;

fn started(options: LogOptions) -> (MemDisk, TxnLog<MemDisk>) {
    let disk = initialized_disk();
    disk.write_in_blocks();
    let mut log = TxnLog::open(disk.clone(), options, Zxid::ZERO).unwrap();
    write(&mut log, 100);
    (disk, log)
}

fn write(log: &mut TxnLog<MemDisk>, len: usize) {
    let zxid = Zxid(log.appended().0 + 1);
    log.append(zxid, &payload(zxid, len, 3)).unwrap();
    log.sync().unwrap();
}

fn next_job(log: &mut TxnLog<MemDisk>) -> Preallocation<MemDisk> {
    log.prepare(Duration::ZERO).unwrap().expect("a job is due")
}

fn zeros(disk: &MemDisk, log: &TxnLog<MemDisk>) -> u64 {
    disk.bytes(Dir::Logs, "log.1").unwrap().len() as u64 - log.file_len()
}

#[test]
fn no_flush_extends_the_file_whatever_the_size_of_its_batch() {
    for len in [100, 4096, 64 << 10, 1 << 20] {
        let (disk, mut log) = started(LogOptions::default());
        write(&mut log, len);
        let mut jobs = 0;
        for _ in 0..12 {
            jobs += usize::from(prepare(&mut log).unwrap());
            let (before, writes) = (zeros(&disk, &log), disk.counters().writes);
            write(&mut log, len);
            assert!((len as u64..=(4 << 20) + 4096).contains(&before), "{before} zeros for {len}");
            // The second write is that of the watermark, which is not synced.
            assert_eq!(disk.counters().writes - writes, 2);
        }
        assert!(jobs <= if len < 64 << 10 { 1 } else { 6 }, "{jobs} jobs for {len}");
    }
}

#[test]
fn a_late_job_never_overwrites_a_record() {
    let (disk, mut log) = started(LogOptions::default());
    let job = next_job(&mut log);
    for _ in 0..4 {
        write(&mut log, 100_000);
    }
    job.run();
    assert_eq!(load_state(&disk).unwrap().1.last_zxid, Zxid(5));
}

#[test]
fn a_late_job_changes_nothing_after_a_roll_or_after_the_end_of_its_log() {
    let (disk, mut log) = started(LogOptions::default());
    let zeros = next_job(&mut log);
    log.roll().unwrap();
    let spare = next_job(&mut log);
    drop(log);
    let before = disk.counters();
    zeros.run();
    spare.run();
    assert_eq!(disk.counters(), before);
}

#[test]
fn a_failed_job_ends_the_log() {
    let (disk, mut log) = started(LogOptions::default());
    let job = next_job(&mut log);
    disk.fail_sync(1);
    job.run();
    log.append(Zxid(2), &payload(Zxid(2), 0, 0)).unwrap();
    assert!(log.sync().is_err() && log.prepare(Duration::ZERO).is_err());
}

#[test]
fn the_setting_and_the_free_space_limit_the_zeros() {
    for (preallocate_kib, limit) in [(64, u64::MAX), (65536, 64 << 10)] {
        let (disk, mut log) = started(LogOptions { preallocate_kib, ..LogOptions::default() });
        log.limit_preallocation(limit);
        write(&mut log, 500_000);
        while prepare(&mut log).unwrap() {}
        assert!((64 << 10..68 << 10).contains(&zeros(&disk, &log)));
    }
}

#[test]
fn a_log_without_preallocation_or_without_syncs_has_no_zeros() {
    let default = LogOptions::default;
    for options in [
        LogOptions { preallocate_kib: 0, ..default() },
        LogOptions { force_sync: false, ..default() },
    ] {
        let (disk, mut log) = started(options);
        assert!(!prepare(&mut log).unwrap());
        assert_eq!(zeros(&disk, &log), 0);
    }
}
