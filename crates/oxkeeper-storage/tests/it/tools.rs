//! Tests the features of the log reader that only tools use.

use oxkeeper_proto::Zxid;
use oxkeeper_storage::log_file::{HEADER, LogFile, RECORD_END, Step, put_record};
use oxkeeper_storage::{Dir, Disk, MemDisk, StorageError};

use crate::common::payload;

/// A log with these payload lengths, as bytes.
fn log(lengths: &[usize]) -> Vec<u8> {
    let mut bytes = HEADER.to_vec();
    for (len, zxid) in lengths.iter().zip(1..) {
        put_record(&mut bytes, &payload(Zxid(zxid), *len, 7));
    }
    bytes
}

fn open(bytes: &[u8], limit: usize) -> LogFile<impl oxkeeper_storage::DiskFile + use<>> {
    let disk = MemDisk::new("tools");
    disk.put(Dir::Logs, "log.1", bytes);
    LogFile::new(disk.open(Dir::Logs, "log.1").unwrap(), false, limit).unwrap()
}

#[test]
fn a_damaged_record_is_shown_as_it_stands() {
    let mut bytes = log(&[20, 20]);
    bytes[HEADER.len() + 40] ^= 1;
    *bytes.last_mut().unwrap() = 9;
    let mut log = open(&bytes, 1000);
    assert!(matches!(log.step(), Err(StorageError::Log { .. })));
    let first = log.step_as_is().unwrap().unwrap();
    assert_ne!(first.checksum, u64::from(simd_adler32::adler32(&first.payload)));
    assert_eq!((first.offset, first.end), (16, Some(RECORD_END)));
    assert_eq!(log.step_as_is().unwrap().unwrap().end, Some(9));
    assert_eq!(log.step_as_is().unwrap(), None);
    let cut = bytes.len() - 1;
    let mut log = open(&bytes[..cut], 1000);
    log.step_as_is().unwrap();
    assert_eq!(log.step_as_is().unwrap().unwrap().end, None);
    assert_eq!(log.step_as_is().unwrap(), None);
}

#[test]
fn a_record_above_the_limit_is_read_when_the_limit_is_raised() {
    let mut log = open(&log(&[20, 5000, 20]), 1000);
    let mut lengths = Vec::new();
    loop {
        match log.step() {
            Ok(Step::Record { payload, .. }) => lengths.push(payload.len()),
            Ok(Step::End(_)) => break,
            Err(error) => {
                assert!(error.to_string().contains("an intact record of"), "{error}");
                log.raise_limit(10_000);
            }
        }
    }
    assert_eq!(lengths.len(), 3);
    assert_eq!(lengths[1], 5000);
}
