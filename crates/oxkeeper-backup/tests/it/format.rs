//! Backups of format version 1 stay readable, by Oxkeeper and with standard tools.

use std::io::Read;

use flate2::read::MultiGzDecoder;
use oxkeeper_backup::store::MemoryStore;
use oxkeeper_backup::{Manifest, Until};
use oxkeeper_proto::Zxid;
use oxkeeper_state::{Options, StateDatabase};
use oxkeeper_storage::{Dir, LoadOptions, MemDisk, load};

use crate::member::*;

/// A backup that format version 1 has written: a name and its bytes in hexadecimal on each line.
/// It must never be regenerated.
const VERSION_1: &str = include_str!("version-1.txt");

fn version_1() -> MemoryStore {
    let store = MemoryStore::default();
    for (name, hex) in VERSION_1.lines().filter_map(|line| line.split_once(' ')) {
        let byte = |at| u8::from_str_radix(&hex[at..at + 2], 16).unwrap();
        let bytes = (0..hex.len()).step_by(2).map(byte).collect();
        store.objects.borrow_mut().insert(name.to_owned(), bytes);
    }
    store
}

#[test]
fn a_backup_of_version_1_restores() {
    let tree = tree(&version_1(), Until::End).unwrap();
    assert_eq!((tree.state.last_zxid(), tree.transactions), (Zxid::new(1, 4), 4));
    assert!(tree.count_compared && tree.state.tree.lookup("/n100000004x").is_some());
}

#[test]
fn decompressed_objects_are_the_files_of_a_data_directory() {
    let disk = MemDisk::new("by hand");
    for (name, bytes) in version_1().objects.borrow().iter() {
        let file: Vec<_> = name.rsplit('/').next().unwrap().splitn(3, '.').take(2).collect();
        let place = match file[0] {
            "log" => Dir::Logs,
            "snapshot" if name.contains(".part") => Dir::Snapshots,
            _ => continue,
        };
        let mut contents = disk.bytes(place, &file.join(".")).unwrap_or_default();
        MultiGzDecoder::new(&bytes[..]).read_to_end(&mut contents).unwrap();
        disk.put(place, &file.join("."), &contents);
    }
    let make = || StateDatabase::new(0, Options::default());
    assert_eq!(load(&disk, &LoadOptions::default(), make).unwrap().last_zxid, Zxid::new(1, 4));
}

#[test]
fn a_newer_format_is_refused_by_name() {
    let error = Manifest::decode("manifest.json", br#"{"format":2,"other":true}"#).unwrap_err();
    assert!(error.to_string().contains("format version 2"), "{error}");
}
