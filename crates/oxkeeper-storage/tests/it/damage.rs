//! Directories that cannot be loaded, and their replacement by a leader's snapshot.
//! Source: `docs/spec/storage-formats.md` 7.3.

use std::collections::BTreeMap;

use oxkeeper_proto::identity::{EnsembleId, Identity, Standing};
use oxkeeper_proto::{Epochs, Zxid};
use oxkeeper_storage::damage::{self, NewHistory};
use oxkeeper_storage::identity::{self, Stored};
use oxkeeper_storage::set_aside::{self, Evidence};
use oxkeeper_storage::{
    ClosedDirectory, Dir, Disk, LoadOptions, Loaded, MemDisk, OnDamage, OnLostTail, StorageError,
    names,
};

use crate::common::{Rng, append, data_files, load_with, put_log, put_snapshot, try_snapshot, z};

const LOG: &str = "log.300000001";
const SNAPSHOT: &str = "snapshot.200000005";
const LEADERS_ZXID: Zxid = Zxid(0x4_0000_0007);

type Files = BTreeMap<(Dir, String), Vec<u8>>;
type Harm = fn(&MemDisk);

/// Each kind of damage, with the file that it reports, and whether acceptedEpoch is
/// still known.
const HARMS: [(Harm, &str, bool); 9] = [
    (|disk| disk.flip(Dir::Logs, LOG, 70, 1), LOG, true),
    (|disk| disk.flip(Dir::Logs, LOG, 0, 1), LOG, true),
    (|disk| _ = disk.vanish(Dir::Logs, LOG), "log.300000004", true),
    (|disk| disk.flip(Dir::Snapshots, SNAPSHOT, 40, 1), "snapshot.*", true),
    (|disk| _ = disk.vanish(Dir::Snapshots, SNAPSHOT), "snapshot.*", true),
    (|disk| disk.put(Dir::Snapshots, "acceptedEpoch", b"\0"), "acceptedEpoch", false),
    (|disk| disk.put(Dir::Snapshots, "currentEpoch", b""), "currentEpoch", false),
    (|disk| disk.put(Dir::Snapshots, "currentEpoch", b"9"), "acceptedEpoch", false),
    (|disk| disk.put(Dir::Snapshots, "currentEpoch", b"2"), "currentEpoch", false),
];

/// A member in epoch 3 that has accepted epoch 4, with leftovers that a start would remove.
fn member(has_two_directories: bool) -> MemDisk {
    let new = if has_two_directories { MemDisk::with_two_directories } else { MemDisk::new };
    let disk = new("member");
    put_snapshot(&disk, z(2, 5));
    disk.put(Dir::Snapshots, "acceptedEpoch", b"4");
    disk.put(Dir::Snapshots, "currentEpoch", b"3");
    let last = append(&disk, z(2, 5), (1..=3).map(|counter| z(3, counter)));
    append(&disk, last, (4..=6).map(|counter| z(3, counter)));
    disk.put(Dir::Snapshots, "tmp-snapshot.300000006", b"unfinished");
    disk.put(Dir::Snapshots, "adopting", b"damaged");
    disk
}

fn start(disk: &MemDisk) -> Result<Loaded<()>, StorageError> {
    let options = LoadOptions {
        on_damage: OnDamage::Report,
        on_lost_tail: OnLostTail::Report,
        ..LoadOptions::default()
    };
    load_with(disk, &options).map(|(_, loaded)| loaded)
}

fn files(disk: &MemDisk) -> Files {
    let of = |dir| disk.list(dir).unwrap().into_iter().map(move |name| (dir, name));
    let all = of(Dir::Snapshots).chain(of(Dir::Logs));
    all.map(|(dir, name)| ((dir, name.clone()), disk.bytes(dir, &name).unwrap())).collect()
}

fn leaders_identity() -> Identity {
    Identity { id: EnsembleId(77), standing: Standing::Confirmed, ..Identity::default() }
}

fn replace(disk: &MemDisk) -> Result<Option<String>, StorageError> {
    let new = NewHistory { epoch: 5, identity: Some(leaders_identity()) };
    damage::replace(disk, &new, || try_snapshot(disk, LEADERS_ZXID).map(Some))
}

/// Asserts that `disk` has only the leader's history, and that its first entry has the old files.
fn assert_replaced(disk: &MemDisk, old: &Files) {
    let loaded = start(disk).unwrap();
    assert_eq!((loaded.damage, loaded.lost_tail, loaded.last_zxid), (None, None, LEADERS_ZXID));
    let epochs = ClosedDirectory::new(disk.clone()).load_epochs(LEADERS_ZXID).unwrap();
    assert_eq!(epochs, Epochs { accepted: 5, current: 5 });
    assert_eq!(identity::read(disk).unwrap(), Stored::Identity(leaders_identity()));
    assert_eq!(data_files(disk), ["snapshot.400000007"]);
    assert_eq!(set_aside::list(disk).unwrap()[0].evidence, Some(Evidence::Damaged));
    for ((dir, name), bytes) in old {
        let is_history = names::log_zxid(name).or(names::snapshot_zxid(name)).is_some();
        if is_history || name.ends_with("Epoch") || name == "acknowledged" {
            assert_eq!(disk.bytes(*dir, &format!("set-aside.1.{name}")).as_ref(), Some(bytes));
        }
    }
}

#[test]
fn damage_is_reported_as_the_loss_of_the_whole_history_and_changes_no_file() {
    for (nth, (harm, file, has_accepted_epoch)) in HARMS.into_iter().enumerate() {
        let disk = member(nth % 2 == 1);
        harm(&disk);
        let before = files(&disk);
        let loaded = start(&disk).unwrap();
        let damage = loaded.damage.unwrap_or_else(|| panic!("harm {nth} is not reported"));
        assert_eq!(damage.file, file, "harm {nth}");
        assert_eq!(damage.has_accepted_epoch, has_accepted_epoch, "harm {nth}");
        let accepted = if nth == 5 { 3 } else { 4 };
        assert_eq!(damage.epochs, Epochs { accepted, current: 3 }, "harm {nth}");
        assert_eq!((loaded.last_zxid, loaded.needs_snapshot), (Zxid::ZERO, false));
        assert_eq!(loaded.lost_tail, Some(Zxid::new(3, Zxid::COUNTER_END)));
        assert_eq!(files(&disk), before, "harm {nth}");
    }
}

#[test]
fn a_directory_that_loads_by_itself_is_not_damaged() {
    let disk = member(false);
    put_snapshot(&disk, z(3, 3));
    disk.flip(Dir::Snapshots, "snapshot.300000003", 40, 1);
    let loaded = start(&disk).unwrap();
    assert_eq!((loaded.damage, loaded.last_zxid), (None, z(3, 6)));
}

#[test]
fn disk_errors_and_newer_formats_still_stop_the_start() {
    let harms: [Harm; 5] = [
        |disk| _ = disk.make_unreadable(Dir::Logs, LOG, 20, 30),
        |disk| disk.flip(Dir::Snapshots, SNAPSHOT, 7, 1),
        |disk| {
            let mut bytes = disk.bytes(Dir::Snapshots, SNAPSHOT).unwrap();
            bytes.extend(b"a new section\0\0\0\x01/");
            disk.put(Dir::Snapshots, SNAPSHOT, &bytes);
        },
        |disk| {
            disk.flip(Dir::Logs, "log.300000004", 7, 1);
            disk.flip(Dir::Logs, "log.300000004", 70, 1);
        },
        |disk| {
            // The record is intact, and its type is unknown.
            let mut payload = crate::common::payload(z(3, 7), 60, 0);
            payload[28..32].copy_from_slice(&999_i32.to_be_bytes());
            put_log(disk, z(3, 7), &[payload]);
        },
    ];
    for (nth, harm) in harms.into_iter().enumerate() {
        let disk = member(false);
        harm(&disk);
        let is_newer = matches!(start(&disk).err().unwrap(), StorageError::NewerFormat { .. });
        assert_eq!(is_newer, (1..=3).contains(&nth), "harm {nth}");
    }
}

#[test]
fn zeros_after_a_snapshot_are_damage_and_no_newer_format() {
    let disk = member(false);
    let mut bytes = disk.bytes(Dir::Snapshots, SNAPSHOT).unwrap();
    bytes.resize(4096, 0);
    disk.put(Dir::Snapshots, SNAPSHOT, &bytes);
    assert!(start(&disk).unwrap().damage.is_some());
}

#[test]
fn a_crash_during_the_replacement_leaves_the_damage_or_the_whole_new_history() {
    for (nth, (harm, ..)) in HARMS.into_iter().enumerate() {
        for change in 1.. {
            let mut disk = member(nth % 2 == 0);
            harm(&disk);
            let old = files(&disk);
            disk.lose_power_at(change);
            let is_done = replace(&disk).is_ok();
            let mut rng = Rng(change * 100 + nth as u64);
            disk.crash(|n| rng.below(n));
            if start(&disk).unwrap().damage.is_some() {
                assert!(!is_done, "harm {nth}");
                replace(&disk).unwrap().unwrap();
            }
            assert_replaced(&disk, &old);
            if is_done {
                break;
            }
        }
    }
}

#[test]
fn a_replacement_that_is_repeated_before_it_has_removed_a_file_makes_one_entry() {
    let has_entry = |disk: &MemDisk| !set_aside::list(disk).unwrap().is_empty();
    let interrupted = (1..).map(|change| {
        let mut disk = member(false);
        HARMS[0].0(&disk);
        disk.lose_power_at(change);
        replace(&disk).unwrap_err();
        disk.crash(|_| 0);
        disk
    });
    let disk = interrupted.into_iter().find(has_entry).unwrap();
    replace(&disk).unwrap().unwrap();
    assert_eq!(set_aside::list(&disk).unwrap().len(), 1);
}

#[test]
fn without_room_the_damaged_files_stay_as_they_are() {
    let disk = member(true);
    HARMS[0].0(&disk);
    disk.remove(Dir::Snapshots, "tmp-snapshot.300000006").unwrap();
    let old = files(&disk);
    let new = NewHistory { epoch: 5, identity: None };
    assert_eq!(damage::replace(&disk, &new, || Ok(None)).unwrap(), None);
    assert_eq!(files(&disk), old);
    disk.set_full(true);
    assert_eq!(replace(&disk).unwrap(), None);
    disk.set_full(false);
    assert_eq!(files(&disk), old);
    replace(&disk).unwrap().unwrap();
    assert_replaced(&disk, &old);
}

#[test]
fn removing_the_entry_removes_its_small_files_too() {
    let disk = member(true);
    HARMS[0].0(&disk);
    replace(&disk).unwrap().unwrap();
    set_aside::remove(&disk, 1).unwrap();
    assert!(!files(&disk).keys().any(|(_, name)| name.starts_with(names::SET_ASIDE)));
}
