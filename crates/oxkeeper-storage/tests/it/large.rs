//! Large files are read on a second thread, which must not change the result.

use oxkeeper_proto::Zxid;
use oxkeeper_proto::snapshot::{StatPersisted, put_node, put_nodes_end, put_tables};
use oxkeeper_state::{Options, StateLoader};
use oxkeeper_storage::log_file::DEFAULT_RECORD_LIMIT;
use oxkeeper_storage::snapshot_reader::read_stream;
use oxkeeper_storage::{
    Compression, Dir, Disk, MemDisk, Sections, SnapshotWriter, StorageError, read_snapshot,
};

use crate::common::{append, load_state, payload, put_log, put_snapshot};

/// Writes a snapshot of 9 MB whose last znode is `last`, and returns its name.
fn snapshot(disk: &MemDisk, last: &str, compression: Compression) -> String {
    let mut body = Vec::new();
    put_tables(&mut body, [(5, 4000)].into_iter(), [].into_iter());
    put_node(&mut body, "", Some(b""), -1, &StatPersisted::default());
    put_node(&mut body, "/a", None, -1, &StatPersisted::default());
    for n in 0..9_000 {
        let path = format!("/a/{n}");
        put_node(&mut body, &path, Some(&[n as u8; 1000]), -1, &StatPersisted::default());
    }
    put_node(&mut body, last, Some(b"last"), -1, &StatPersisted::default());
    put_nodes_end(&mut body);
    let mut writer = SnapshotWriter::create(disk.clone(), Zxid(9), compression).unwrap();
    writer.write(&body).unwrap();
    writer.finish(&Sections::default()).unwrap()
}

fn loader() -> StateLoader {
    StateLoader::new(1, Options::default())
}

#[test]
fn a_large_snapshot_gives_the_same_tree_and_the_same_errors_as_its_stream() {
    let disk = MemDisk::new("large");
    for (last, flip) in [
        ("/a/last", None),
        ("/a/17", None),
        ("/nowhere/last", None),
        ("/a/last", Some(5_000_000)),
        ("/a/last", Some(60)),
    ] {
        let name = snapshot(&disk, last, Compression::None);
        if let Some(at) = flip {
            disk.damage(Dir::Snapshots, &name, &|bytes| bytes[at] ^= 1);
        }
        let (mut by_stream, mut by_file) = (loader(), loader());
        let bytes = disk.bytes(Dir::Snapshots, &name).unwrap();
        let path = disk.path(Dir::Snapshots, &name);
        let streamed = read_stream(&bytes[..], &path, &mut by_stream, DEFAULT_RECORD_LIMIT);
        let read = read_snapshot(&disk, &name, &mut by_file, DEFAULT_RECORD_LIMIT);
        match (streamed, read) {
            (Ok(streamed), Ok(read)) => {
                assert_eq!(streamed.len, read.len);
                let trees = (by_stream.finish(Zxid(9)), by_file.finish(Zxid(9)));
                match trees {
                    (Ok(one), Ok(other)) => {
                        assert_eq!((one.digest(), one.tree.len()), (other.digest(), 9_003));
                        assert_eq!((last, flip), ("/a/last", None));
                    }
                    (one, other) => {
                        assert_eq!(one.unwrap_err(), other.unwrap_err());
                        assert_eq!(last, "/a/17");
                    }
                }
            }
            (streamed, read) => {
                assert!(flip.is_some() || last == "/nowhere/last");
                assert_eq!(streamed.unwrap_err().to_string(), read.unwrap_err().to_string());
            }
        }
    }
}

#[test]
fn a_long_log_gives_all_its_records_and_the_last_ones_again() {
    let disk = MemDisk::new("long");
    put_snapshot(&disk, Zxid::ZERO);
    let last = append(&disk, Zxid::ZERO, (1..=100_000).map(Zxid));
    append(&disk, last, (100_001..=100_100).map(Zxid));
    let (_, loaded) = load_state(&disk).unwrap();
    assert_eq!((loaded.replayed, loaded.last_zxid), (100_100, Zxid(100_100)));
    let recent: Vec<i64> = loaded.recent.iter().map(|txn| txn.zxid.0).collect();
    assert!(recent.into_iter().eq(99_601..=100_100));
}

#[test]
fn what_is_wrong_far_into_a_long_log_is_found_where_it_is() {
    let disk = MemDisk::new("long");
    put_snapshot(&disk, Zxid::ZERO);
    let zxids = (1..=100_000).filter(|zxid| *zxid != 90_000);
    let payloads: Vec<Vec<u8>> = zxids.map(|zxid| payload(Zxid(zxid), 60, 9)).collect();
    put_log(&disk, Zxid(1), &payloads);
    match load_state(&disk).map(|(_, loaded)| loaded.last_zxid) {
        Err(StorageError::Hole { previous, found, offset, .. }) => {
            let record = 12 + payloads[0].len() as u64 + 1;
            assert_eq!((previous, found), (Zxid(89_999), Zxid(90_001)));
            assert_eq!(offset, 16 + 89_999 * record);
        }
        other => panic!("{other:?}"),
    }
}
