//! Tests continuity at a change of epoch, where zxids cannot show that a transaction is missing.

use oxkeeper_proto::Zxid;
use oxkeeper_proto::snapshot::SnapshotDigest;
use oxkeeper_proto::txn::DIGEST_VERSION;
use oxkeeper_state::{Options, State, StateDatabase, Walk};
use oxkeeper_storage::HistoryRelation::Unknown;
use oxkeeper_storage::HoleEvidence::Known;
use oxkeeper_storage::log_file::DEFAULT_RECORD_LIMIT;
use oxkeeper_storage::{
    ClosedDirectory, Compression, Dir, Disk, DiskFile, HoleEvidence, LoadOptions, MemDisk,
    ReadOnlyDisk, Sections, SnapshotWriter, StorageError, TxnLog, Until, load_until, purge,
    read_range,
};

use crate::common::{
    Rng, append, digested, initialized_disk, load_state, load_with, open_log, payload, put_log,
    put_snapshot, snapshot, z,
};

fn records(zxids: impl IntoIterator<Item = Zxid>) -> Vec<Vec<u8>> {
    zxids.into_iter().map(|zxid| payload(zxid, 60, 9)).collect()
}

fn span(disk: &MemDisk, from: Zxid, to: Zxid, proven: Zxid) -> Option<(Zxid, Vec<Zxid>)> {
    let range = read_range(disk, from, to, proven, DEFAULT_RECORD_LIMIT, usize::MAX).unwrap()?;
    Some((range.base, range.proposals.into_iter().map(|proposal| proposal.zxid).collect()))
}

fn hole(disk: &MemDisk) -> (Zxid, Zxid, HoleEvidence) {
    match load_state(disk).map(|(_, loaded)| loaded.last_zxid) {
        Err(StorageError::Hole { previous, found, evidence, .. }) => (previous, found, evidence),
        other => panic!("{other:?}"),
    }
}

/// After a SNAP, Apache ZooKeeper keeps its old log. Here that ends at 1.5, the snapshot is 2.9,
/// and the log resumes at 3.1. A DIFF across the gap would spread it, as in ZOOKEEPER-4925.
#[test]
fn the_log_from_before_a_snap_is_not_joined_to_the_log_after_it() {
    for same_file in [false, true] {
        let disk = initialized_disk();
        put_snapshot(&disk, z(2, 9));
        let (before, after) = ((1..=5).map(|n| z(1, n)), (1..=4).map(|n| z(3, n)));
        if same_file {
            put_log(&disk, z(1, 1), &records(before.chain(after)));
        } else {
            put_log(&disk, z(1, 1), &records(before));
            put_log(&disk, z(3, 1), &records(after));
        }
        let (_, loaded) = load_state(&disk).unwrap();
        // Nothing proves that 3.1 directly follows 2.9.
        assert_eq!((loaded.last_zxid, loaded.contiguous_from), (z(3, 4), z(3, 0)));
        assert_eq!(loaded.recent[0].zxid, z(3, 1));
        let to = |from| span(&disk, from, z(3, 4), loaded.contiguous_from);
        for from in [z(1, 3), z(1, 5), z(2, 9), z(2, 12)] {
            assert_eq!(to(from), None, "{from}");
        }
        assert_eq!(to(z(3, 2)), Some((z(3, 2), vec![z(3, 3), z(3, 4)])));
        assert_eq!(span(&disk, z(1, 2), z(1, 3), z(3, 0)), Some((z(1, 2), vec![z(1, 3)])));
    }
}

#[test]
fn recent_proposals_begin_after_the_last_unproven_epoch_change() {
    let disk = initialized_disk();
    for epoch in 1..=3 {
        put_log(&disk, z(epoch, 1), &records((1..=3).map(|n| z(epoch, n))));
    }
    let (_, loaded) = load_state(&disk).unwrap();
    let recent: Vec<Zxid> = loaded.recent.iter().map(|proposal| proposal.zxid).collect();
    assert_eq!(recent, [z(3, 1), z(3, 2), z(3, 3)]);
    assert_eq!((loaded.contiguous_from, loaded.replayed), (z(3, 0), 9));
}

/// Logs three epochs with Oxkeeper's writer. The second begins in the middle of a file.
fn ours() -> MemDisk {
    let disk = initialized_disk();
    append(&disk, Zxid::ZERO, [z(1, 1), z(1, 2), z(2, 1), z(2, 2)]);
    append(&disk, z(2, 2), [z(3, 1), z(3, 2)]);
    disk
}

#[test]
fn a_log_of_our_own_is_proven_across_epochs() {
    let disk = ours();
    let (_, loaded) = load_state(&disk).unwrap();
    assert_eq!((loaded.last_zxid, loaded.contiguous_from), (z(3, 2), Zxid::ZERO));
    assert_eq!(loaded.recent.len(), 6);
    // Continuity is also proven for records that startup has not replayed.
    for proven in [Zxid::ZERO, z(3, 2)] {
        let all = vec![z(1, 2), z(2, 1), z(2, 2), z(3, 1), z(3, 2)];
        assert_eq!(span(&disk, z(1, 1), z(3, 2), proven), Some((z(1, 1), all)), "{proven}");
    }
    // The zxid of an installed snapshot can be the base of a DIFF, although no log has it.
    open_log(&disk, z(3, 2)).install_snapshot(snapshot(&disk, z(4, 7)), Unknown).unwrap();
    append(&disk, z(4, 7), [z(5, 1)]);
    let proven = load_state(&disk).unwrap().1.contiguous_from;
    assert_eq!(proven, z(4, 7));
    assert_eq!(span(&disk, z(4, 7), z(5, 1), proven), Some((z(4, 7), vec![z(5, 1)])));
    assert_eq!(span(&disk, z(4, 9), z(5, 1), proven), Some((z(4, 7), vec![z(5, 1)])));
    assert_eq!(span(&disk, z(3, 2), z(5, 1), proven), None);
    // A learner that sends zxid 0 is asking for a snapshot.
    assert_eq!(span(&ours(), Zxid::ZERO, z(3, 2), Zxid::ZERO), None);
}

#[test]
fn a_log_that_vanishes_under_a_running_server_leaves_a_hole_though_a_start_had_proven_all() {
    let disk = initialized_disk();
    append(&disk, Zxid::ZERO, [z(1, 1), z(1, 2)]);
    append(&disk, z(1, 2), [z(1, 3), z(1, 4)]);
    append(&disk, z(1, 4), [z(2, 1)]);
    let (_, loaded) = load_state(&disk).unwrap();
    assert_eq!(span(&disk, z(1, 1), z(2, 1), loaded.contiguous_from).unwrap().1.len(), 4);
    assert!(disk.vanish(Dir::Logs, "log.100000003"));
    assert_eq!(span(&disk, z(1, 1), z(2, 1), loaded.contiguous_from), None);
}

/// A misdirected write has put the start of a new log over an older one. All records are intact,
/// and no trace remains of the two overwritten transactions.
#[test]
fn a_log_that_begins_later_than_its_name_says_has_lost_what_was_there() {
    for noted in [true, false] {
        let disk = initialized_disk();
        append(&disk, Zxid::ZERO, [z(1, 1), z(1, 2)]);
        append(&disk, z(1, 2), [z(1, 3), z(1, 4)]);
        append(&disk, z(1, 4), [z(2, 1), z(2, 2)]);
        let newer = disk.bytes(Dir::Logs, "log.200000001").unwrap();
        disk.damage(Dir::Logs, "log.100000003", &|bytes| bytes.clone_from(&newer));
        if !noted {
            disk.remove(Dir::Logs, "seams").unwrap();
        }
        assert_eq!(hole(&disk), (z(1, 2), z(2, 1), Known(z(1, 3))), "{noted}");
        assert_eq!(span(&disk, z(1, 1), z(2, 2), z(1, 1)), None, "{noted}");
    }
}

/// A variant of ZOOKEEPER-4925. Startup had proven the log from 1.3 on, and purges then removed the
/// rest of that epoch. A learner at 1.3 got the next epoch and never the purged transactions.
#[test]
fn what_was_purged_since_the_proof_is_not_bridged() {
    for noted in [true, false] {
        let disk = initialized_disk();
        let mut last = append(&disk, Zxid::ZERO, (1..=3).map(|n| z(1, n)));
        last = append(&disk, last, (4..=6).map(|n| z(1, n)));
        append(&disk, last, (1..=3).map(|n| z(3, n)));
        if !noted {
            disk.remove(Dir::Logs, "seams").unwrap();
        }
        let proven = z(1, 3);
        assert!(span(&disk, z(1, 3), z(3, 3), proven).is_some());
        disk.remove(Dir::Logs, "log.100000001").unwrap();
        assert!(span(&disk, z(1, 3), z(3, 3), proven).is_some(), "1.4 is the next one");
        disk.remove(Dir::Logs, "log.100000004").unwrap();
        for from in [z(1, 3), z(1, 4), z(1, 6)] {
            let found = span(&disk, from, z(3, 3), proven);
            assert_eq!(found, None, "{from}");
        }
        // The entry in `seams` still proves that the remaining log follows 1.6.
        let found = span(&disk, z(1, 6), z(3, 3), z(1, 6));
        assert_eq!(found.is_some(), noted);
    }
}

#[test]
fn without_its_notes_our_log_is_taken_by_number_and_not_proven() {
    type Loss = fn(&MemDisk);
    let losses: [(Loss, usize); 3] = [
        (|disk| disk.remove(Dir::Logs, "seams").unwrap(), 0),
        (|disk| disk.flip(Dir::Logs, "seams", 20, 1), 1),
        // Apache ZooKeeper has entered an epoch since, and may have reused a listed log's name.
        (|disk| disk.put(Dir::Snapshots, "currentEpoch", b"7"), 0),
    ];
    for (lose, warnings) in losses {
        let disk = ours();
        lose(&disk);
        let (_, loaded) = load_state(&disk).unwrap();
        assert_eq!((loaded.last_zxid, loaded.contiguous_from), (z(3, 2), z(3, 0)));
        assert_eq!(loaded.warnings.len(), warnings, "{:?}", loaded.warnings);
        assert_eq!(load_state(&disk).unwrap().1.warnings, Vec::<String>::new());
        assert_eq!(span(&disk, z(1, 1), z(3, 2), z(3, 0)), None);
    }
}

#[test]
fn a_shortened_or_missing_older_log_is_noticed_across_epochs() {
    let cut = |name, len| {
        let disk = ours();
        disk.open_for_write(Dir::Logs, name).unwrap().set_len(len).unwrap();
        hole(&disk)
    };
    // A record has 73 bytes, a header 16.
    assert_eq!(cut("log.100000001", 16 + 3 * 73), (z(2, 1), z(3, 1), Known(z(2, 2))));
    assert_eq!(cut("log.100000001", 16), (Zxid::ZERO, z(3, 1), Known(z(2, 2))));
    let disk = ours();
    disk.remove(Dir::Logs, "log.100000001").unwrap();
    assert_eq!(hole(&disk), (Zxid::ZERO, z(3, 1), Known(z(2, 2))));
    let text = load_state(&disk).err().unwrap().to_string();
    assert!(text.contains("0x200000002") && text.contains("0x300000001"), "{text}");
    // An emptied log is detected by its missing header.
    let disk = ours();
    disk.open_for_write(Dir::Logs, "log.100000001").unwrap().set_len(0).unwrap();
    assert!(matches!(load_state(&disk), Err(StorageError::Log { .. })));
}

#[test]
fn records_after_a_hole_of_an_older_log_are_noticed_without_notes() {
    let disk = initialized_disk();
    put_log(&disk, z(1, 1), &records((1..=9).map(|n| z(1, n))));
    put_log(&disk, z(2, 1), &records([z(2, 1)]));
    load_state(&disk).unwrap();
    let file = disk.open_for_write(Dir::Logs, "log.100000001").unwrap();
    file.write_at(&[0; 4], 16 + 4 * 73 + 8).unwrap();
    assert_eq!(hole(&disk), (z(1, 4), z(2, 1), Known(z(1, 9))));
}

/// Writes an Apache-style log with digests for each of `epochs`, omitting the `lost` transactions.
fn with_digests(epochs: &[u32], lost: &[Zxid]) -> MemDisk {
    let disk = MemDisk::new("server");
    let mut state = State::with_options(1, Options::default());
    for epoch in epochs {
        let zxids: Vec<Zxid> = (1..=3).map(|n| z(*epoch, n)).collect();
        let logged = zxids.iter().map(|zxid| {
            let bytes = digested(&mut state, *zxid, &format!("/n{zxid}"));
            (!lost.contains(zxid)).then_some(bytes)
        });
        let logged: Vec<Vec<u8>> = logged.collect::<Vec<_>>().into_iter().flatten().collect();
        put_log(&disk, zxids[0], &logged);
    }
    disk
}

fn trusting() -> LoadOptions {
    LoadOptions { trust_empty: true, ..LoadOptions::default() }
}

#[test]
fn a_digest_proves_or_refutes_continuity() {
    let disk = with_digests(&[1, 2, 3], &[]);
    let (_, loaded) = load_with(&disk, &trusting()).unwrap();
    assert_eq!((loaded.last_zxid, loaded.contiguous_from), (z(3, 3), Zxid::ZERO));
    assert_eq!(loaded.recent.len(), 9);
    assert_eq!(span(&disk, z(1, 2), z(2, 1), z(1, 2)), Some((z(1, 2), vec![z(1, 3), z(2, 1)])));

    let disk = with_digests(&[1, 2, 3], &[z(2, 3)]);
    let error = load_with(&disk, &trusting()).err().unwrap();
    let StorageError::Hole { previous, found, .. } = error else { panic!("{error}") };
    assert_eq!((previous, found), (z(2, 2), z(3, 1)));
}

/// A mismatch proves a gap only after an earlier match, or after a snapshot of a known digest.
#[test]
fn a_digest_that_never_agreed_refutes_nothing() {
    let disk = MemDisk::new("server");
    let mut state = State::with_options(1, Options::default());
    digested(&mut state, z(0, 1), "/elsewhere");
    for epoch in [1, 2] {
        put_log(&disk, z(epoch, 1), &[digested(&mut state, z(epoch, 1), &format!("/n{epoch}"))]);
    }
    let options = LoadOptions { trust_empty: true, ..LoadOptions::default() };
    let (_, loaded) = load_with(&disk, &options).unwrap();
    assert_eq!((loaded.last_zxid, loaded.contiguous_from), (z(2, 1), z(2, 0)));
    put_snapshot(&disk, Zxid::ZERO);
    assert!(matches!(load_state(&disk), Err(StorageError::Hole { .. })));
}

/// A copy of only the newest snapshot and the newest log can lack a whole epoch between them.
#[test]
fn the_digest_of_a_snapshot_refutes_a_log_that_does_not_follow_it() {
    let load = |has_gap: bool, digest_error: u64| {
        let disk = MemDisk::new("server");
        let mut state = State::with_options(1, Options::default());
        let zxid = z(1, 1);
        digested(&mut state, zxid, "/saved");
        let (mut walk, mut body) = (Walk::begin(&state), Vec::new());
        walk.put_tables(&mut body);
        assert!(walk.step(&state, u32::MAX, usize::MAX, &mut body));
        drop(walk);
        let tree = (state.digest() + digest_error) as i64;
        let digest = Some(SnapshotDigest { zxid, version: DIGEST_VERSION, tree });
        let mut writer = SnapshotWriter::create(disk.clone(), zxid, Compression::None).unwrap();
        writer.write(&body).unwrap();
        let complete = writer.complete(&Sections { digest, last_zxid: None }).unwrap();
        ClosedDirectory::new(disk.clone()).publish(complete).unwrap();
        if has_gap {
            digested(&mut state, z(2, 1), "/lost");
        }
        put_log(&disk, z(3, 1), &[digested(&mut state, z(3, 1), "/later")]);
        load_state(&disk).map(|(_, loaded)| loaded.last_zxid)
    };
    assert_eq!(load(false, 0).unwrap(), z(3, 1));
    assert!(matches!(load(true, 0), Err(StorageError::Hole { .. })));
    // The writer of this snapshot computes other digests, so a mismatch shows nothing.
    assert_eq!(load(true, 1).unwrap(), z(3, 1));
}

/// Writes two epochs of three transactions. The first `wrong` of the second have a wrong digest.
fn with_wrong_digests(wrong: u32) -> MemDisk {
    let disk = MemDisk::new("server");
    let mut state = State::with_options(1, Options::default());
    for epoch in [1, 2] {
        let records = (1..=3).map(|n| {
            let mut bytes = digested(&mut state, z(epoch, n), &format!("/n{epoch}-{n}"));
            // The digest is the last field of a record.
            *bytes.last_mut().unwrap() ^= u8::from(epoch == 2 && n <= wrong);
            bytes
        });
        put_log(&disk, z(epoch, 1), &records.collect::<Vec<_>>());
    }
    disk
}

/// Apache ZooKeeper predicts a wrong digest for a few requests, and for those queued behind them.
#[test]
fn a_later_digest_confirms_the_tree_after_a_wrong_prediction() {
    let (right, _) = load_with(&with_wrong_digests(0), &trusting()).unwrap();
    for wrong in [1, 2] {
        let (state, loaded) = load_with(&with_wrong_digests(wrong), &trusting()).unwrap();
        assert_eq!(state.digest(), right.digest());
        // A gap whose changes were all overwritten looks the same, so no learner may cross it.
        assert_eq!((loaded.last_zxid, loaded.contiguous_from), (z(2, 3), z(2, 0)));
        assert_eq!(loaded.recent.len(), 3);
    }
}

#[test]
fn a_later_digest_confirms_no_earlier_tree() {
    let (disk, directory) = (with_wrong_digests(1), tempfile::tempdir().unwrap());
    put_snapshot(&disk, Zxid::ZERO);
    let logs = ["log.100000001", "log.200000001"];
    for (dir, name) in [(Dir::Snapshots, "snapshot.0"), (Dir::Logs, logs[0]), (Dir::Logs, logs[1])]
    {
        std::fs::write(directory.path().join(name), disk.bytes(dir, name).unwrap()).unwrap();
    }
    let load = |target| {
        let (path, logs) = (directory.path(), logs.map(String::from).into());
        let disk = ReadOnlyDisk::with_logs(path, path, logs, None);
        let (options, database) =
            (LoadOptions::default(), StateDatabase::new(1, Options::default()));
        load_until(&disk, &options, "snapshot.0", &[], &mut Until::new(target), database)
    };
    for target in [z(1, 4), z(2, 1)] {
        assert!(matches!(load(target), Err(StorageError::Hole { .. })), "{target}");
    }
    for target in [z(1, 3), z(2, 2)] {
        load(target).unwrap();
    }
}

#[test]
fn digests_that_differ_to_the_end_are_refused_with_both_causes() {
    let text = load_with(&with_wrong_digests(3), &trusting()).err().unwrap().to_string();
    assert!(text.contains("are missing, or the leader") && !text.contains("was removed"), "{text}");
}

/// A leader's snapshot at the start of its epoch has counter 0, which no transaction has.
#[test]
fn a_snapshot_of_an_epoch_without_transactions_is_no_contradiction() {
    let disk = ours();
    put_snapshot(&disk, z(4, 0));
    append(&disk, z(3, 2), [z(5, 1)]);
    let (_, loaded) = load_state(&disk).unwrap();
    assert_eq!((loaded.last_zxid, loaded.contiguous_from), (z(5, 1), z(4, 0)));
    // A log that begins after such a snapshot cannot prove how the previous epoch ended.
    let disk = ours();
    put_snapshot(&disk, z(4, 0));
    append(&disk, z(4, 0), [z(4, 1)]);
    assert_eq!(load_state(&disk).unwrap().1.contiguous_from, z(4, 0));
    disk.remove(Dir::Snapshots, "snapshot.400000000").unwrap();
    let (_, loaded) = load_state(&disk).unwrap();
    assert_eq!((loaded.last_zxid, loaded.contiguous_from), (z(4, 1), z(4, 0)));
}

#[test]
fn notes_of_logs_that_are_gone_are_dropped() {
    let disk = ours();
    let lines = || {
        let bytes = disk.bytes(Dir::Logs, "seams").unwrap();
        String::from_utf8(bytes).unwrap().lines().count() - 2
    };
    assert_eq!(lines(), 2);
    for counter in [1, 2, 3] {
        put_snapshot(&disk, z(4, counter));
    }
    purge(&disk, 3).unwrap();
    append(&disk, z(4, 3), [z(5, 1)]);
    assert_eq!(lines(), 2);
}

#[test]
fn a_new_log_costs_one_write_of_its_previous_zxid_and_one_directory_sync() {
    let disk = MemDisk::new("server");
    let mut log = open_log(&disk, Zxid::ZERO);
    while crate::common::prepare(&mut log).unwrap() {}
    let before = disk.counters();
    log.append(Zxid(1), &payload(Zxid(1), 60, 9)).unwrap();
    log.sync().unwrap();
    let after = disk.counters();
    // Writes: `seams`, the record, the watermark. Syncs: `seams`, the directory, the record, and
    // the watermark, which must reveal a deletion of this log after a loss of power.
    assert_eq!((after.writes - before.writes, after.syncs - before.syncs), (3, 4));
}

fn enter(epoch: u32, log: &mut TxnLog<MemDisk>) -> Result<(), StorageError> {
    log.announce_current_epoch(epoch)?;
    log.save_current_epoch(epoch)
}

/// Cuts the power at random points of appends, rolls and epoch changes. The file `seams` must stay
/// correct, and must prove the whole history that is loaded afterwards.
#[test]
fn the_previous_zxids_are_correct_after_any_crash() {
    for seed in 0..400 {
        let mut rng = Rng(seed);
        let mut disk = initialized_disk();
        let (mut last, mut history) = (Zxid::ZERO, vec![Zxid::ZERO]);
        let mut epoch = 0;
        for _ in 0..6 {
            let files = ClosedDirectory::new(disk.clone());
            disk.put(Dir::Snapshots, "acceptedEpoch", b"1000");
            files.load_epochs(last).unwrap();
            let mut log = open_log(&disk, last);
            disk.lose_power_at(1 + rng.below(60));
            for _ in 0..rng.below(30) {
                let next = match rng.below(5) {
                    0 => z(epoch + 1 + rng.below(2) as u32, 1),
                    _ => Zxid(last.0 + 1),
                };
                epoch = epoch.max(next.epoch());
                if next.counter() == 1 && enter(next.epoch(), &mut log).is_err() {
                    break;
                }
                if log.append(next, &payload(next, 60, 9)).is_err() {
                    break;
                }
                (last, _) = (next, history.push(next));
                let done = match rng.below(3) {
                    0 => log.roll().map(|_| ()),
                    1 => log.sync().map(|_| ()),
                    _ => Ok(()),
                };
                if done.is_err() {
                    break;
                }
            }
            disk.crash(|n| rng.below(n));
            let (_, loaded) = load_state(&disk).unwrap_or_else(|e| panic!("seed {seed}: {e}"));
            last = loaded.last_zxid;
            history.truncate(history.iter().position(|zxid| *zxid == last).unwrap() + 1);
            assert_eq!(loaded.contiguous_from, Zxid::ZERO, "seed {seed}");
            let recent = loaded.recent.iter().map(|proposal| proposal.zxid);
            assert!(recent.eq(history[1..].iter().copied()), "seed {seed}");
        }
    }
}

#[test]
fn unlisted_logs_of_several_epochs_after_snapshot_0_are_a_whole_history() {
    let disk = crate::common::initialized_disk();
    let last = crate::common::append(&disk, Zxid::ZERO, [Zxid::new(1, 1), Zxid::new(1, 2)]);
    let last = crate::common::append(&disk, last, [Zxid::new(2, 1)]);
    assert!(disk.vanish(Dir::Logs, "seams"));
    let log = open_log(&disk, last);
    assert!(log.has_whole_history());
    assert!(disk.vanish(Dir::Logs, "log.100000001"));
    assert!(!log.has_whole_history());
}
