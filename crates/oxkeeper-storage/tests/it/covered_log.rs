//! Tests that a start leaves out the log before its snapshot if, and only if, `seams` proves that
//! the snapshot covers it.

use oxkeeper_proto::Zxid;
use oxkeeper_storage::log_file::{DEFAULT_RECORD_LIMIT, HEADER};
use oxkeeper_storage::{Dir, Disk, MemDisk, StorageError, names, read_range};

use crate::common::{append, initialized_disk, load_state, open_log, payload, put_snapshot, z};

/// The length of each record in the older log. A start reads less of all other files together.
const RECORD: u64 = 2_000_000;
const OLDER: &str = "log.100000001";

/// Writes a log from 1.1 to 1.4, a log of the two records from `next` on, and a snapshot.
fn directory(snapshot: Zxid, next: Zxid) -> MemDisk {
    let disk = initialized_disk();
    let mut log = open_log(&disk, Zxid::ZERO);
    for zxid in (1..=4).map(|n| z(1, n)) {
        log.append(zxid, &payload(zxid, RECORD as usize, 9)).unwrap();
    }
    log.sync().unwrap();
    drop(log);
    append(&disk, z(1, 4), [next, Zxid(next.0 + 1)]);
    put_snapshot(&disk, snapshot);
    disk
}

/// Loads `disk`, and returns the recent proposals and the number of bytes that were read.
fn load(disk: &MemDisk) -> (Vec<Zxid>, u64) {
    let before = disk.read_bytes();
    let (_, loaded) = load_state(disk).unwrap();
    (loaded.recent.iter().map(|it| it.zxid).collect(), disk.read_bytes() - before)
}

#[test]
fn a_start_reads_no_byte_of_a_log_that_its_snapshot_covers() {
    for (snapshot, next) in [(z(1, 4), z(1, 5)), (z(1, 4), z(3, 1)), (z(3, 0), z(3, 1))] {
        let (disk, last) = (directory(snapshot, next), Zxid(next.0 + 1));
        let (recent, bytes) = load(&disk);
        assert_eq!(recent, [next, last]);
        assert!(bytes < RECORD, "{snapshot} {next}: {bytes}");
        // A learner that is further behind still gets the older log.
        let diff = read_range(&disk, z(1, 2), last, snapshot, DEFAULT_RECORD_LIMIT, usize::MAX);
        assert_eq!(diff.unwrap().unwrap().proposals.len(), 4);
        assert!(disk.make_unreadable(Dir::Logs, OLDER, 0, u64::MAX));
        assert_eq!(load_state(&disk).unwrap().1.contiguous_from, snapshot);
    }
}

#[test]
fn a_log_with_records_after_the_snapshot_is_replayed() {
    for next in [z(1, 5), z(3, 1)] {
        assert_eq!(load(&directory(z(1, 3), next)).0, [z(1, 4), next, Zxid(next.0 + 1)]);
    }
}

#[test]
fn a_covered_log_is_read_unless_seams_is_valid() {
    let losses: [fn(&MemDisk); 4] = [
        |disk| disk.remove(Dir::Logs, "seams").unwrap(),
        |disk| disk.flip(Dir::Logs, "seams", 20, 1),
        |disk| disk.remove(Dir::Logs, "acknowledged").unwrap(),
        // Apache ZooKeeper has entered an epoch since.
        |disk| disk.put(Dir::Snapshots, "currentEpoch", b"7"),
    ];
    for lose in losses {
        let disk = directory(z(1, 4), z(1, 5));
        lose(&disk);
        assert!(4 * RECORD < load(&disk).1);
    }
}

#[test]
fn the_entry_of_a_log_without_a_record_proves_nothing() {
    let disk = directory(z(1, 4), z(1, 5));
    // A loss of power under forceSync=no has taken the records from 1.4 on.
    disk.put(Dir::Logs, &names::log(z(1, 5)), &HEADER);
    append(&disk, z(1, 3), (4..=7).map(|n| z(1, n)));
    assert_eq!(load(&disk).0, [z(1, 5), z(1, 6), z(1, 7)]);
}

#[test]
fn losses_after_a_covered_log_are_noticed() {
    let disk = directory(z(1, 4), z(2, 1));
    disk.damage(Dir::Logs, "log.200000001", &|bytes| bytes.truncate(16 + 73));
    assert!(matches!(load_state(&disk), Err(StorageError::LostTail(_))));

    let disk = directory(z(1, 4), z(2, 1));
    append(&disk, z(2, 2), [z(3, 1)]);
    assert!(disk.vanish(Dir::Logs, "log.200000001"));
    assert!(matches!(load_state(&disk), Err(StorageError::Hole { .. })));
}
