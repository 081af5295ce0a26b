//! The snapshot directory notices that its log directory is missing, and raises no false alarm.

use oxkeeper_proto::Zxid;
use oxkeeper_storage::pairing::{DATA_MARKER, LOG_MARKER};
use oxkeeper_storage::{
    ClosedDirectory, Dir, Disk, LoadOptions, MemDisk, OnLostTail, StorageError, WatermarkSync,
};

use crate::common::{
    Rng, append, load_state, load_with, open_log, payload, put_snapshot, try_snapshot,
};

/// A server with two directories, which has acknowledged the transactions up to 9.
fn server() -> MemDisk {
    let disk = MemDisk::with_two_directories("server");
    put_snapshot(&disk, Zxid::ZERO);
    write(&disk, 0, 9);
    disk
}

fn write(disk: &MemDisk, after: i64, last: i64) {
    append(disk, Zxid(after), (after + 1..=last).map(Zxid));
    WatermarkSync::open(disk).unwrap().sync().unwrap();
}

type Volume = Vec<(String, Vec<u8>)>;

/// Replaces the files of the log directory, and returns the previous ones.
fn mount(disk: &MemDisk, volume: &[(String, Vec<u8>)]) -> Volume {
    let mut previous = Volume::new();
    for name in disk.list(Dir::Logs).unwrap() {
        previous.push((name.clone(), disk.bytes(Dir::Logs, &name).unwrap()));
        disk.vanish(Dir::Logs, &name);
    }
    volume.iter().for_each(|(name, bytes)| disk.put(Dir::Logs, name, bytes));
    previous
}

fn is_refused(disk: &MemDisk) -> bool {
    matches!(load_state(&disk.copy()), Err(StorageError::LostTail(_)))
}

fn last(disk: &MemDisk) -> i64 {
    load_state(disk).unwrap().1.last_zxid.0
}

/// Starts a server, and returns whether it knows of a loss.
fn start(disk: &MemDisk, on_lost_tail: OnLostTail) -> bool {
    let options = LoadOptions { on_lost_tail, ..LoadOptions::default() };
    let (_, loaded) = load_with(disk, &options).unwrap();
    open_log(disk, loaded.last_zxid);
    loaded.lost_tail.is_some()
}

#[test]
fn an_empty_log_directory_is_refused_until_the_volume_returns() {
    let disk = server();
    let volume = mount(&disk, &[]);
    let text = load_state(&disk).err().unwrap().to_string();
    for word in ["has none", "volume is mounted", "oxkeeper.acceptLostTail=true"] {
        assert!(text.contains(word), "{text:?} lacks {word:?}");
    }
    mount(&disk, &volume);
    assert_eq!(last(&disk), 9);
}

#[test]
fn a_member_knows_of_the_loss_after_every_restart_until_the_volume_returns() {
    let disk = server();
    let volume = mount(&disk, &[]);
    assert!(start(&disk, OnLostTail::Report) && start(&disk, OnLostTail::Report));
    mount(&disk, &volume);
    assert_eq!(last(&disk), 9);
}

#[test]
fn an_accepted_loss_is_not_reported_again() {
    let disk = server();
    mount(&disk, &[]);
    start(&disk, OnLostTail::Accept);
    assert_eq!(last(&disk), 0);
    write(&disk, 0, 2);
    assert_eq!(last(&disk), 2);
}

#[test]
fn a_volume_that_returns_after_the_server_has_used_another_is_refused() {
    let disk = server();
    let first = mount(&disk, &[]);
    start(&disk, OnLostTail::Accept);
    write(&disk, 0, 20);
    mount(&disk, &first);
    assert!(is_refused(&disk));
}

#[test]
fn a_watermark_below_the_mount_point_does_not_hide_the_next_missing_mount() {
    let disk = server();
    let volume = mount(&disk, &[]);
    start(&disk, OnLostTail::Report);
    let mount_point = mount(&disk, &volume);
    disk.put(Dir::Snapshots, "currentEpoch", b"2");
    mount(&disk, &mount_point);
    assert!(start(&disk, OnLostTail::Report));
}

#[test]
fn a_volume_that_returns_to_a_synchronized_member_is_refused_at_every_start() {
    let disk = server();
    let mut volume = mount(&disk, &[]);
    start(&disk, OnLostTail::Report);
    let mut log = open_log(&disk, Zxid::ZERO);
    log.save_current_epoch(1).unwrap();
    assert!(!is_refused(&disk));
    volume.retain(|(name, _)| name != "acknowledged");
    mount(&disk, &volume);
    assert!(load_state(&disk).is_err() && load_state(&disk).is_err());
}

#[test]
fn a_move_of_the_logs_can_be_undone_with_all_logs() {
    let only_logs = |volume: &Volume| -> Volume {
        volume.iter().filter(|(name, _)| name.starts_with("log.")).cloned().collect()
    };
    let disk = server();
    let first = mount(&disk, &[]);
    mount(&disk, &only_logs(&first));
    start(&disk, OnLostTail::Refuse);
    let second = mount(&disk, &first);
    assert!(!is_refused(&disk), "nothing was written to the second directory");
    mount(&disk, &second);
    write(&disk, 9, 12);
    let second = mount(&disk, &first);
    assert!(is_refused(&disk));
    mount(&disk, &[first, only_logs(&second)].concat());
    assert_eq!(last(&disk), 12);
}

#[test]
fn logs_may_be_moved_without_the_other_files() {
    let disk = server();
    let mut logs = mount(&disk, &[]);
    logs.retain(|(name, _)| name.starts_with("log."));
    mount(&disk, &logs);
    assert_eq!(last(&disk), 9);
    write(&disk, 9, 12);
    mount(&disk, &[]);
    assert!(is_refused(&disk), "the new directory is the partner now");
}

#[test]
fn a_server_that_has_never_logged_needs_no_log_directory() {
    let disk = MemDisk::with_two_directories("server");
    put_snapshot(&disk, Zxid::ZERO);
    open_log(&disk, Zxid::ZERO);
    mount(&disk, &[]);
    assert_eq!(last(&disk), 0);
}

#[test]
fn the_marker_lapses_when_another_release_writes_a_snapshot() {
    let (disk, other) = (server(), MemDisk::new("other"));
    put_snapshot(&other, Zxid(9));
    disk.put(Dir::Snapshots, "snapshot.9", &other.bytes(Dir::Snapshots, "snapshot.9").unwrap());
    mount(&disk, &[]);
    assert_eq!(last(&disk), 9);
}

#[test]
fn a_damaged_marker_does_not_stop_a_server() {
    for (dir, name) in [(Dir::Snapshots, DATA_MARKER), (Dir::Logs, LOG_MARKER)] {
        let disk = server();
        disk.flip(dir, name, 20, 1);
        assert_eq!(last(&disk), 9);
        open_log(&disk, Zxid(9));
        mount(&disk, &[]);
        assert!(is_refused(&disk), "the start has written {name} again");
    }
}

#[test]
fn a_loss_of_power_during_a_snapshot_keeps_the_pair() {
    for (nth, seed) in (1..20).flat_map(|nth| (0..10).map(move |seed| (nth, seed))) {
        let (mut disk, mut rng) = (server(), Rng(seed));
        disk.lose_power_at(nth);
        let directory = ClosedDirectory::new(disk.clone());
        let _ = try_snapshot(&disk, Zxid(5)).and_then(|snapshot| directory.publish(snapshot));
        disk.crash(|n| rng.below(n));
        assert_eq!(last(&disk), 9);
        mount(&disk, &[]);
        assert!(is_refused(&disk), "{nth}");
    }
}

#[test]
fn the_old_logs_below_a_missing_mount_are_refused() {
    let disk = server();
    let below = mount(&disk, &[]);
    mount(&disk, &below);
    start(&disk, OnLostTail::Refuse);
    let copy = mount(&disk, &below);
    assert!(!is_refused(&disk), "nothing was written to the copy");
    mount(&disk, &copy);
    write(&disk, 9, 12);
    mount(&disk, &below);
    assert!(is_refused(&disk));
}

#[test]
fn a_log_without_records_does_not_hide_deleted_logs() {
    for kept in ["seams", LOG_MARKER] {
        let disk = server();
        let mut header = disk.bytes(Dir::Logs, "log.1").unwrap();
        header[16..].fill(0);
        let mut volume = mount(&disk, &[]);
        volume.retain(|(name, _)| name == kept);
        volume.push(("log.a".to_owned(), header));
        mount(&disk, &volume);
        assert!(is_refused(&disk), "{kept}");
    }
}

#[test]
fn a_new_log_restores_the_watermark_first() {
    for nth in 1..30 {
        let mut disk = MemDisk::new("server");
        put_snapshot(&disk, Zxid::ZERO);
        let mut log = open_log(&disk, Zxid::ZERO);
        log.append(Zxid(1), &payload(Zxid(1), 60, 9)).unwrap();
        log.roll().unwrap();
        assert!(disk.vanish(Dir::Logs, "log.1") && disk.vanish(Dir::Logs, "acknowledged"));
        disk.lose_power_at(nth);
        log.append(Zxid(2), &payload(Zxid(2), 60, 9)).unwrap();
        let _ = log.sync();
        disk.crash(|_| 0);
        assert!(disk.bytes(Dir::Logs, "log.2").is_none() || load_state(&disk).is_err(), "{nth}");
    }
}
