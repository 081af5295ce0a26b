//! Apache ZooKeeper keeps the empty `snapshot.0` when a leader sends it a snapshot. If that later
//! snapshot is lost, the log must not be replayed onto the empty tree.

use oxkeeper_node::{LoadedState, load_state};
use oxkeeper_proto::Zxid;
use oxkeeper_storage::log_file::{DEFAULT_RECORD_LIMIT, HEADER, put_record};
use oxkeeper_storage::{Dir, LogReader, MemDisk, StorageError};

use crate::common::store_settings;

/// The bytes of a file in a recorded directory of Apache ZooKeeper.
macro_rules! recorded {
    ($name:literal) => {
        include_bytes!(concat!(
            "../../../oxkeeper-storage/tests/vectors/storage/ensemble-3.9.5-server2/data/version-2/",
            $name
        ))
    };
}

/// The position of the zxid in a transaction header.
const ZXID_BYTES: std::ops::Range<usize> = 12..20;
/// The position of the type, which ends the header.
const TYPE_OFFSET: usize = 28;
const ERROR: i32 = -1;
const NO_NODE: i32 = -101;

/// Returns a recorded directory whose log lacks its first `lost` transactions. The others are moved
/// to the start of epoch 2, so that their zxids show no gap. With `after_error`, they follow a
/// failed transaction, which has no digest.
fn disk_without(lost: usize, after_error: bool) -> Result<MemDisk, StorageError> {
    let recorded = MemDisk::new("recorded");
    recorded.put(Dir::Logs, "log.100000001", recorded!("log.100000001"));
    let mut reader = LogReader::new(recorded, Zxid::ZERO, DEFAULT_RECORD_LIMIT)?;
    let mut payloads = Vec::new();
    while let Some(record) = reader.next_record()? {
        payloads.push(record.payload.to_vec());
    }
    payloads.drain(..lost);
    if after_error {
        let header = &payloads[0][..TYPE_OFFSET];
        payloads.insert(0, [header, &ERROR.to_be_bytes(), &NO_NODE.to_be_bytes()].concat());
    }
    let mut log = HEADER.to_vec();
    for (counter, payload) in (1..).zip(&mut payloads) {
        payload[ZXID_BYTES].copy_from_slice(&Zxid::new(2, counter).0.to_be_bytes());
        put_record(&mut log, payload);
    }
    let disk = MemDisk::new("member");
    disk.put(Dir::Snapshots, "snapshot.0", recorded!("snapshot.0"));
    disk.put(Dir::Logs, "log.200000001", &log);
    Ok(disk)
}

fn load_without(lost: usize, after_error: bool) -> Result<LoadedState, StorageError> {
    load_state(&disk_without(lost, after_error)?, &store_settings().load, &|_| {})
}

#[test]
fn the_log_replaces_a_torn_snapshot_unless_that_lies_between_two_epochs() {
    for after_error in [false, true] {
        let load_beside = |torn| {
            let disk = disk_without(0, after_error).unwrap();
            disk.put(Dir::Snapshots, torn, &recorded!("snapshot.0")[..100]);
            load_state(&disk, &store_settings().load, &|_| {}).map(|it| it.history.last_zxid)
        };
        let whole = load_without(0, after_error).unwrap().history.last_zxid;
        assert_eq!(load_beside("snapshot.200000005").unwrap(), whole);
        assert!(matches!(load_beside("snapshot.100000005"), Err(StorageError::Unbridged { .. })));
    }
}

#[test]
fn a_log_that_starts_from_the_empty_tree_loads_in_any_epoch() {
    for after_error in [false, true] {
        assert_eq!(load_without(0, after_error).unwrap().history.last_zxid.epoch(), 2);
    }
}

#[test]
fn a_log_that_continues_a_lost_snapshot_is_refused() {
    for after_error in [false, true] {
        let error = load_without(10, after_error).err();
        assert!(
            matches!(error, Some(StorageError::Hole { previous: Zxid::ZERO, .. })),
            "{error:?}"
        );
    }
}
