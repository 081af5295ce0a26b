//! Startup must report every loss of acknowledged transactions, and never report a false one.

use oxkeeper_proto::Zxid;
use oxkeeper_state::State;
use oxkeeper_storage::HistoryRelation::Unknown;
use oxkeeper_storage::log_file::put_record;
use oxkeeper_storage::{
    ClosedDirectory, Dir, Disk, DiskFile, HoleEvidence, LoadOptions, Loaded, LogOptions, LostTail,
    MemDisk, OnLostTail, StorageError, TxnLog, WatermarkSync,
};

use crate::common::{
    Rng, append, data_files, initialized_disk, load_state, load_with, open_log, payload, put_log,
    put_snapshot, snapshot, try_snapshot, z,
};

/// Bytes of a header, and of a record as [`append`] writes them.
const HEADER: usize = 16;
const RECORD: usize = 73;

fn load_as(disk: &MemDisk, on_lost_tail: OnLostTail) -> Result<(State, Loaded<()>), StorageError> {
    load_with(disk, &LoadOptions { on_lost_tail, ..LoadOptions::default() })
}

/// A member in epoch 0 with snapshot.0 and 200 acknowledged records in log.1.
fn member() -> MemDisk {
    history(MemDisk::new("server"))
}

fn history(disk: MemDisk) -> MemDisk {
    put_snapshot(&disk, Zxid::ZERO);
    append(&disk, Zxid::ZERO, (1..=200).map(Zxid));
    WatermarkSync::open(&disk).unwrap().sync().unwrap();
    disk
}

fn zero(disk: &MemDisk, at: usize, len: usize) {
    let file = disk.open_for_write(Dir::Logs, "log.1").unwrap();
    file.write_at(&vec![0; len], at as u64).unwrap();
    file.sync().unwrap();
}

/// Returns the offset of the length field in the record after `last`.
fn length_after(last: usize) -> usize {
    HEADER + last * RECORD + 8
}

fn refusal(disk: &MemDisk) -> LostTail {
    let before = disk.list(Dir::Logs).unwrap();
    let error = load_state(disk).map(|(_, loaded)| loaded.last_zxid);
    assert_eq!(disk.list(Dir::Logs).unwrap(), before, "a refusal touches nothing");
    match error {
        Err(StorageError::LostTail(lost)) => lost,
        other => panic!("{other:?}"),
    }
}

/// After the operator repairs currentEpoch, startup must still know how far the log reached.
#[test]
fn an_invalid_current_epoch_does_not_discard_the_watermark() {
    let disk = member();
    let files = ClosedDirectory::new(disk.clone());
    assert_eq!(files.load_epochs(Zxid(200)).unwrap().current, 0);
    let notes = || disk.bytes(Dir::Logs, "acknowledged").zip(disk.bytes(Dir::Logs, "seams"));
    let before = notes().unwrap();
    disk.put(Dir::Snapshots, "currentEpoch", b"64");
    load_state(&disk).unwrap();
    assert!(matches!(files.load_epochs(Zxid(200)), Err(StorageError::Epoch { .. })));
    assert_eq!(notes(), Some(before));
}

#[test]
fn four_zero_bytes_do_not_hide_what_was_acknowledged() {
    let disk = member();
    zero(&disk, length_after(20), 4);
    let lost = refusal(&disk);
    assert_eq!((lost.last, lost.to, lost.offset), (Zxid(20), Zxid(200), 16 + 20 * 73));
    let text = load_state(&disk).err().unwrap().to_string();
    for word in [
        "log.1, byte 1476",
        "intact records resume at byte 1549 with 0x16",
        "180 transactions",
        "0x15 to 0xc8",
        "oxkeeper.acceptLostTail=true",
        "put it back",
    ] {
        assert!(text.contains(word), "{text:?} lacks {word:?}");
    }
}

#[test]
fn a_member_goes_on_without_a_vote_and_says_so_again_until_it_is_synchronized() {
    let mut disk = member();
    zero(&disk, length_after(20), 4);
    let (_, loaded) = load_as(&disk, OnLostTail::Report).unwrap();
    assert_eq!((loaded.last_zxid, loaded.lost_tail), (Zxid(20), Some(Zxid(200))));
    let (text, kept) = (&loaded.warnings[0], "damaged.log.1.1476");
    assert!(text.contains("180 transactions") && text.contains(kept), "{text}");
    let bytes = disk.bytes(Dir::Logs, kept).unwrap();
    assert_eq!(bytes.len(), 180 * RECORD, "what was behind the hole is kept");
    assert_eq!(disk.bytes(Dir::Logs, "log.1").unwrap().len(), HEADER + 20 * RECORD);

    // The member receives some of the missing transactions, and is then killed.
    append(&disk, Zxid(20), (21..=60).map(Zxid));
    disk.kill();
    let (_, loaded) = load_as(&disk, OnLostTail::Report).unwrap();
    assert_eq!((loaded.last_zxid, loaded.lost_tail), (Zxid(60), Some(Zxid(200))));
    assert_eq!(refusal(&disk).last, Zxid(60));

    // The leader has no further transactions, so NEWLEADER clears the loss.
    let mut log = open_log(&disk, Zxid(60));
    log.save_current_epoch(1).unwrap();
    let (_, loaded) = load_state(&disk).unwrap();
    assert_eq!((loaded.last_zxid, loaded.lost_tail), (Zxid(60), None));
    assert_eq!(loaded.warnings, Vec::<String>::new());
    assert_eq!(disk.bytes(Dir::Logs, kept).unwrap(), bytes);
}

#[test]
fn a_lost_tail_that_comes_back_is_not_lost() {
    let disk = member();
    zero(&disk, length_after(20), 4);
    load_as(&disk, OnLostTail::Report).unwrap();
    append(&disk, Zxid(20), (21..=200).map(Zxid));
    assert_eq!(load_state(&disk).unwrap().1.last_zxid, Zxid(200));
}

#[test]
fn an_operator_can_go_on_without_the_tail() {
    let disk = member();
    zero(&disk, length_after(20), 4);
    let (_, loaded) = load_as(&disk, OnLostTail::Accept).unwrap();
    assert_eq!((loaded.last_zxid, loaded.lost_tail), (Zxid(20), None));
    let text = &loaded.warnings[0];
    assert!(text.contains("acceptLostTail") && text.contains("damaged.log.1.1476"), "{text}");
    let (_, loaded) = load_state(&disk).unwrap();
    assert_eq!((loaded.last_zxid, loaded.warnings), (Zxid(20), vec![]));
}

#[test]
fn every_way_to_lose_the_tail_is_noticed() {
    type Loss = fn(&MemDisk);
    let losses: [(&str, Loss, i64, &str); 8] = [
        ("a zeroed block", |disk| zero(disk, 4096, 4096), 55, "records resume"),
        ("a zeroed end", |disk| zero(disk, 4096, 200 * RECORD), 55, "no end marker"),
        ("an end byte", |disk| zero(disk, HEADER + 100 * RECORD - 1, 1), 99, "records resume"),
        (
            "the last end byte",
            |disk| zero(disk, HEADER + 200 * RECORD - 1, 1),
            199,
            "no end marker",
        ),
        ("the last length", |disk| zero(disk, length_after(199), 4), 199, "no record follows"),
        ("a shorter file", |disk| truncate(disk, HEADER + 150 * RECORD), 150, "no record follows"),
        ("an emptied file", |disk| truncate(disk, 0), 0, "log.1 is empty"),
        ("no file", |disk| disk.remove(Dir::Logs, "log.1").unwrap(), 0, "there is no log"),
    ];
    for two in [false, true] {
        for (what, lose, last, found) in losses {
            let disk = match two {
                true => history(MemDisk::with_two_directories("server")),
                false => member(),
            };
            lose(&disk);
            let lost = refusal(&disk);
            assert_eq!((lost.last, lost.to), (Zxid(last), Zxid(200)), "{what}");
            assert!(lost.found.contains(found), "{what}: {lost}");
            for _ in 0..2 {
                let (_, loaded) = load_as(&disk, OnLostTail::Report).unwrap();
                let got = (loaded.last_zxid, loaded.lost_tail);
                assert_eq!(got, (Zxid(last), Some(Zxid(200))), "{what}");
            }
            let (_, loaded) = load_as(&disk, OnLostTail::Accept).unwrap();
            assert_eq!((loaded.last_zxid, loaded.lost_tail), (Zxid(last), None), "{what}");
            append(&disk, Zxid(last), (last + 1..=last + 5).map(Zxid));
            let (_, loaded) = load_state(&disk).unwrap();
            assert_eq!((loaded.last_zxid, loaded.warnings), (Zxid(last + 5), vec![]), "{what}");
        }
    }
}

fn truncate(disk: &MemDisk, len: usize) {
    disk.open_for_write(Dir::Logs, "log.1").unwrap().set_len(len as u64).unwrap();
}

#[test]
fn a_removed_newest_log_after_another_is_noticed() {
    let disk = member();
    append(&disk, Zxid(200), (201..=210).map(Zxid));
    disk.remove(Dir::Logs, "log.c9").unwrap();
    let lost = refusal(&disk);
    assert_eq!((lost.last, lost.to), (Zxid(200), Zxid(210)));
    assert!(lost.file.ends_with("log.1"), "{lost}");
}

#[test]
fn a_removed_snapshot_is_made_up_for_by_the_log_or_noticed() {
    let disk = member();
    put_snapshot(&disk, Zxid(150));
    disk.remove(Dir::Snapshots, "snapshot.96").unwrap();
    assert_eq!(load_state(&disk).unwrap().1.last_zxid, Zxid(200));
    // An installed snapshot has no older log that could replace it.
    let disk = member();
    open_log(&disk, Zxid(200)).install_snapshot(snapshot(&disk, z(4, 100)), Unknown).unwrap();
    disk.remove(Dir::Snapshots, "snapshot.400000064").unwrap();
    assert_eq!(refusal(&disk).to, z(4, 100));
    append(&disk, z(4, 100), [z(5, 1)]);
    assert!(matches!(load_state(&disk), Err(StorageError::NoSnapshot { .. })));
    let trust = LoadOptions { trust_empty: true, ..LoadOptions::default() };
    let error = load_with(&disk, &trust).err().unwrap();
    assert!(
        matches!(error, StorageError::Hole { evidence: HoleEvidence::Known(known), .. } if known == z(4, 100))
    );
}

#[test]
fn a_directory_of_apache_has_no_watermark_and_no_error() {
    let disk = initialized_disk();
    let records: Vec<Vec<u8>> = (1..=9).map(|n| payload(Zxid(n), 60, 9)).collect();
    put_log(&disk, Zxid(1), &records);
    let (_, loaded) = load_state(&disk).unwrap();
    assert_eq!((loaded.last_zxid, loaded.warnings), (Zxid(9), vec![]));
    // Without a watermark, the records after a hole may or may not have been acknowledged. They
    // count as lost, also at the next startup.
    zero(&disk, length_after(4), 4);
    assert_eq!(refusal(&disk).to, Zxid(9));
    for _ in 0..2 {
        let (_, loaded) = load_as(&disk, OnLostTail::Report).unwrap();
        assert_eq!((loaded.last_zxid, loaded.lost_tail), (Zxid(4), Some(Zxid(9))));
    }
}

#[test]
fn a_watermark_from_before_another_program_used_the_directory_says_nothing() {
    let disk = member();
    // Another program has entered an epoch and truncated the log.
    disk.put(Dir::Snapshots, "currentEpoch", b"1");
    truncate(&disk, HEADER + 150 * RECORD);
    let (_, loaded) = load_state(&disk).unwrap();
    assert_eq!((loaded.last_zxid, loaded.warnings), (Zxid(150), vec![]));
    // Later appends are protected by the watermark again.
    append(&disk, Zxid(150), (151..=160).map(Zxid));
    disk.remove(Dir::Logs, "log.97").unwrap();
    assert_eq!(refusal(&disk).to, Zxid(160));
}

#[test]
fn a_damaged_watermark_is_a_warning() {
    let disk = member();
    for slot in [0, 512] {
        disk.flip(Dir::Logs, "acknowledged", slot + 17, 1);
    }
    let (_, loaded) = load_state(&disk).unwrap();
    assert!(loaded.warnings[0].contains("acknowledged is damaged"), "{:?}", loaded.warnings);
    assert_eq!(load_state(&disk).unwrap().1.warnings, Vec::<String>::new());
    // One of the two records is enough.
    let disk = member();
    disk.flip(Dir::Logs, "acknowledged", 17, 1);
    truncate(&disk, HEADER + 150 * RECORD);
    assert!(refusal(&disk).to >= Zxid(199));
}

#[test]
fn the_watermark_is_exact_after_a_kill_and_not_below_its_last_sync_after_a_loss_of_power() {
    for seed in 0..60 {
        let mut rng = Rng(seed);
        let mut disk = initialized_disk();
        let mut log = open_log(&disk, Zxid::ZERO);
        let watermark = WatermarkSync::open(&disk).unwrap();
        assert!(watermark.sync().unwrap() && !watermark.clone().sync().unwrap());
        let mut durable = Zxid::ZERO;
        for zxid in (1..=40).map(Zxid) {
            log.append(zxid, &payload(zxid, 60, 9)).unwrap();
            if rng.below(3) == 0 {
                log.sync().unwrap();
                let changed = rng.below(3) == 0;
                if changed {
                    assert!(watermark.sync().unwrap());
                    durable = zxid;
                }
            }
        }
        log.sync().unwrap();
        let killed = rng.below(2) == 0;
        if killed {
            disk.kill();
        } else {
            disk.crash(|n| rng.below(n));
        }
        for name in data_files(&disk).iter().filter(|name| name.starts_with("log.")) {
            disk.remove(Dir::Logs, name).unwrap();
        }
        match load_state(&disk).map(|(_, loaded)| loaded.warnings) {
            Err(StorageError::LostTail(lost)) => {
                assert!(durable <= lost.to && (!killed || lost.to == Zxid(40)), "seed {seed}");
            }
            other => assert_eq!((other.unwrap(), killed, durable), (vec![], false, Zxid::ZERO)),
        }
    }
}

/// With `forceSync=no`, the operator accepts losing data. A power failure of the whole ensemble
/// must not keep all its members from voting.
#[test]
fn without_force_sync_a_loss_of_power_is_no_loss_of_what_was_acknowledged() {
    for seed in 0..100 {
        let mut rng = Rng(seed);
        let mut disk = initialized_disk();
        let options = LogOptions { force_sync: false, ..LogOptions::default() };
        let mut log = TxnLog::open(disk.clone(), options, Zxid::ZERO).unwrap();
        let watermark = WatermarkSync::open(&disk).unwrap();
        for _ in 0..40 {
            let mut next = Zxid(log.appended().0 + 1);
            match rng.below(8) {
                0 => {
                    next = z(next.epoch() + 1, 1);
                    log.save_current_epoch(next.epoch()).unwrap();
                }
                1 => drop(log.roll().unwrap()),
                2 => drop(watermark.sync().unwrap()),
                _ => {}
            }
            log.append(next, &payload(next, 60, 9)).unwrap();
            log.sync().unwrap();
        }
        disk.crash(|n| rng.below(n));
        load_state(&disk).unwrap_or_else(|error| panic!("seed {seed}: {error}"));
    }
}

/// Sectors of the last, unacknowledged batch may persist in any order, so intact records can follow
/// a hole.
#[test]
fn records_after_a_hole_in_the_last_batch_are_torn_and_those_further_away_are_damage() {
    let torn = |far: u64| {
        let disk = member();
        let end = (HEADER + 200 * RECORD) as u64;
        let mut record = Vec::new();
        put_record(&mut record, &payload(Zxid(202), 60, 9));
        let file = disk.open_for_write(Dir::Logs, "log.1").unwrap();
        file.write_at(&record, end + far).unwrap();
        disk
    };
    let disk = torn(RECORD as u64);
    let (_, loaded) = load_state(&disk).unwrap();
    assert_eq!((loaded.last_zxid, loaded.lost_tail), (Zxid(200), None));
    assert_eq!(disk.bytes(Dir::Logs, "log.1").unwrap().len(), HEADER + 200 * RECORD);
    append(&disk, Zxid(200), [Zxid(201), Zxid(202)]);
    assert_eq!(load_state(&disk).unwrap().1.last_zxid, Zxid(202));
    let disk = torn(20 << 20);
    assert_eq!(refusal(&disk).to, Zxid(202));
    let (_, loaded) = load_as(&disk, OnLostTail::Report).unwrap();
    assert_eq!(loaded.lost_tail, Some(Zxid(202)));
}

#[test]
fn bytes_that_only_look_like_records_are_none() {
    // One zxid is too old, and the others are too far ahead for their offset.
    for zxid in [Zxid(150), Zxid(10_000_000), z(70_000, 1)] {
        let disk = member();
        let mut record = Vec::new();
        put_record(&mut record, &payload(zxid, 60, 9));
        let file = disk.open_for_write(Dir::Logs, "log.1").unwrap();
        file.write_at(&record, 20 << 20).unwrap();
        let (_, loaded) = load_state(&disk).unwrap();
        assert_eq!((loaded.last_zxid, loaded.lost_tail), (Zxid(200), None));
    }
}

#[test]
fn a_truncation_lowers_the_watermark_before_the_log() {
    for nth in 1.. {
        let mut rng = Rng(nth);
        let mut disk = member();
        let mut log = open_log(&disk, Zxid(200));
        disk.lose_power_at(nth);
        let done = log.truncate(Zxid(150), Unknown).is_ok();
        disk.crash(|n| rng.below(n));
        let (_, loaded) = load_state(&disk).unwrap_or_else(|error| panic!("{nth}: {error}"));
        let whole = if done { Zxid(150) } else { Zxid(200) };
        assert!([Zxid(150), whole].contains(&loaded.last_zxid), "{nth}: {}", loaded.last_zxid);
        if done {
            break;
        }
    }
    // Later appends are protected by the watermark again.
    let disk = member();
    open_log(&disk, Zxid(200)).truncate(Zxid(150), Unknown).unwrap();
    append(&disk, Zxid(150), [Zxid(151)]);
    disk.remove(Dir::Logs, "log.97").unwrap();
    assert_eq!(refusal(&disk).to, Zxid(151));
}

/// Interrupts the recovery from a lost tail at every point. The next startup must report the loss,
/// and the bytes after the hole must be saved.
#[test]
fn a_crash_anywhere_in_setting_a_damaged_end_aside_loses_nothing() {
    for nth in 1.. {
        let mut finished = false;
        for seed in 0..12 {
            let mut rng = Rng(nth * 100 + seed);
            let mut disk = member();
            zero(&disk, length_after(20), 4);
            disk.lose_power_at(nth);
            finished = load_as(&disk, OnLostTail::Report).is_ok();
            disk.crash(|n| rng.below(n));
            let (_, loaded) = load_as(&disk, OnLostTail::Report).unwrap();
            assert_eq!((loaded.last_zxid, loaded.lost_tail), (Zxid(20), Some(Zxid(200))));
            let kept = disk.bytes(Dir::Logs, "damaged.log.1.1476").unwrap();
            assert_eq!(kept.len(), 180 * RECORD, "change {nth}, seed {seed}");
        }
        if finished {
            break;
        }
    }
}

/// Runs random log operations with kills, power losses and any pattern of lost unsynced sectors. No
/// acknowledged transaction may be lost, and no startup may report a loss.
#[test]
fn no_plain_crash_looks_like_a_loss() {
    for seed in 0..600 {
        let mut rng = Rng(seed);
        let mut disk = initialized_disk();
        disk.put(Dir::Snapshots, "acceptedEpoch", b"1000");
        let (mut last, mut acknowledged) = (Zxid::ZERO, Zxid::ZERO);
        for incarnation in 0..5 {
            let files = ClosedDirectory::new(disk.clone());
            let at = format!("seed {seed}, life {incarnation}");
            let (_, loaded) = load_state(&disk).unwrap_or_else(|error| panic!("{at}: {error}"));
            assert!(acknowledged <= loaded.last_zxid && loaded.last_zxid <= last, "{at}");
            last = loaded.last_zxid;
            files.load_epochs(last).unwrap_or_else(|error| panic!("{at}: {error}"));
            let mut server = Incarnation { disk: disk.clone(), last, acknowledged: last };
            disk.lose_power_at(1 + rng.below(80));
            let _ = server.work(&mut rng);
            (last, acknowledged) = (server.last.max(server.acknowledged), server.acknowledged);
            if rng.below(3) == 0 {
                disk.kill();
            } else {
                disk.crash(|n| rng.below(n));
            }
        }
    }
}

struct Incarnation {
    disk: MemDisk,
    /// The newest transaction that the disk may have.
    last: Zxid,
    /// The newest transaction that the disk must have.
    acknowledged: Zxid,
}

impl Incarnation {
    fn work(&mut self, rng: &mut Rng) -> Result<(), StorageError> {
        let options = LogOptions { preallocate_kib: 4, ..LogOptions::default() };
        let mut log = TxnLog::open(self.disk.clone(), options.clone(), self.last)?;
        let watermark = WatermarkSync::open(&self.disk)?;
        for _ in 0..30 {
            let at = log.appended();
            match rng.below(12) {
                0 => {
                    log.roll()?;
                    self.acknowledged = log.synced();
                }
                1 => {
                    watermark.sync()?;
                }
                2 => {
                    crate::common::prepare(&mut log)?;
                }
                3 if rng.below(2) == 0 => {
                    log.sync()?;
                    self.acknowledged = log.synced();
                    let next = z(at.epoch() + 1, 1);
                    log.announce_current_epoch(next.epoch())?;
                    log.save_current_epoch(next.epoch())?;
                    log.append(next, &payload(next, 60, 9))?;
                    self.last = next;
                }
                4 if rng.below(3) == 0 => {
                    let installed = z(at.epoch() + 1, 7);
                    self.last = installed;
                    log.announce_current_epoch(installed.epoch())?;
                    // The leader's history may replace acknowledged transactions.
                    self.acknowledged = log.synced().min(installed);
                    log.install_snapshot(try_snapshot(&self.disk, installed)?, Unknown)?;
                    self.acknowledged = installed;
                    log.save_current_epoch(installed.epoch())?;
                }
                5 if rng.below(2) == 0 && 2 < at.counter() => {
                    log.sync()?;
                    let truncate = Zxid(at.0 - rng.below(2) as i64);
                    self.acknowledged = truncate.min(log.synced());
                    match log.truncate(truncate, Unknown) {
                        Err(StorageError::CannotTruncate { .. }) => {}
                        result => drop(result?),
                    }
                    let (_, loaded) = load_state(&self.disk)?;
                    self.last = loaded.last_zxid;
                    self.acknowledged = loaded.last_zxid;
                    log = TxnLog::open(self.disk.clone(), options.clone(), loaded.last_zxid)?;
                }
                _ => {
                    for _ in 0..rng.below(4) {
                        let next = Zxid(log.appended().0 + 1);
                        log.append(next, &payload(next, 40 + rng.below(900) as usize, 9))?;
                        self.last = next;
                    }
                    if rng.below(2) == 0 {
                        log.sync()?;
                        self.acknowledged = log.synced();
                    }
                }
            }
        }
        Ok(())
    }
}

/// Three logs, three epochs, two snapshots, all of it acknowledged up to 3.40.
fn three_logs() -> MemDisk {
    let disk = initialized_disk();
    disk.put(Dir::Snapshots, "acceptedEpoch", b"3");
    disk.put(Dir::Snapshots, "currentEpoch", b"3");
    append(&disk, Zxid::ZERO, (1..=40).map(|n| z(1, n)).chain((1..=10).map(|n| z(2, n))));
    put_snapshot(&disk, z(1, 20));
    append(&disk, z(2, 10), (11..=60).map(|n| z(2, n)));
    append(&disk, z(2, 60), (1..=40).map(|n| z(3, n)));
    WatermarkSync::open(&disk).unwrap().sync().unwrap();
    disk
}

/// Zeroes, truncates, corrupts or removes files at random. Startup must load the whole history,
/// fail, or report the loss, and the next startup must do the same.
#[test]
fn no_damage_shrinks_the_history_in_silence() {
    let mut counts = [0; 3];
    for seed in 0..500 {
        let mut rng = Rng(seed);
        let disk = three_logs();
        let files = data_files(&disk);
        for _ in 0..1 + rng.below(2) {
            let name = &files[rng.below(files.len() as u64) as usize];
            let Ok(file) = disk.open_for_write(Dir::Logs, name) else { continue };
            let len = file.len().unwrap().clamp(1, 7000);
            let (at, size) = (rng.below(len), 1 + rng.below([1, 4, 600][seed as usize % 3]));
            match rng.below(6) {
                0 => disk.remove(Dir::Logs, name).unwrap(),
                1 => file.set_len(at).unwrap(),
                2 if at < file.len().unwrap() => {
                    disk.flip(Dir::Logs, name, at as usize, 1 << rng.below(8));
                }
                _ => file.write_at(&vec![0; size as usize], at).unwrap(),
            }
        }
        let mut outcome = None;
        for _ in 0..2 {
            let result = load_as(&disk, OnLostTail::Report);
            let now = result.map(|(_, loaded)| (loaded.last_zxid, loaded.lost_tail)).ok();
            match now {
                None => counts[0] += 1,
                Some((last, None)) => {
                    assert_eq!(last, z(3, 40), "seed {seed}");
                    counts[1] += 1;
                }
                Some((last, lost)) => {
                    assert!(last < z(3, 40) && lost == Some(z(3, 40)), "seed {seed}");
                    counts[2] += 1;
                }
            }
            assert!(outcome.is_none_or(|before| before == now), "seed {seed}");
            outcome = Some(now);
        }
    }
    assert!(counts.iter().all(|count| *count > 30), "{counts:?}");
}
