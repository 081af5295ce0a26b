//! Loads damaged directories, and compares the result with recordings of Apache ZooKeeper 3.9.5.
//! Both must load the same history or fail, except where the specification differs on purpose.

use std::path::Path;

use oxkeeper_proto::Zxid;
use oxkeeper_storage::error::LogProblem;
use oxkeeper_storage::{
    Dir, Disk, DiskFile, LoadOptions, MAX_RECORD_BYTES, MemDisk, OnLostTail, StorageError,
    find_stranded,
};
use serde_json::Value;

use crate::common::{
    Rng, disk_of, from_hex, initialized_disk, json, load_state, load_with, payload, put_log,
    vectors,
};

fn damaged(case: &Value) -> MemDisk {
    let base = vectors().join(case["base"].as_str().unwrap());
    let disk = disk_of(&base.join("data"));
    for op in case["ops"].as_array().unwrap() {
        let name = Path::new(op[1].as_str().unwrap()).file_name().unwrap().to_str().unwrap();
        let open = || disk.open_for_write(Dir::Logs, name).unwrap();
        match op[0].as_str().unwrap() {
            "write" => {
                let bytes = from_hex(op[3].as_str().unwrap());
                open().write_at(&bytes, op[2].as_u64().unwrap()).unwrap();
            }
            "truncate" => open().set_len(op[2].as_u64().unwrap()).unwrap(),
            "create" => disk.put(Dir::Logs, name, &from_hex(op[2].as_str().unwrap())),
            "unlink" => disk.remove(Dir::Logs, name).unwrap(),
            other => panic!("unknown operation {other}"),
        }
    }
    disk
}

fn case(name: &str) -> MemDisk {
    damaged(&json(&vectors().join("corruption/operations.json"))[name])
}

#[test]
fn damaged_directories_start_or_are_refused_as_by_3_9_5() {
    let operations = json(&vectors().join("corruption/operations.json"));
    let outcomes = json(&vectors().join("corruption/outcomes.json"));
    let mut checked = 0;
    for (name, case) in operations.as_object().unwrap() {
        let want = &outcomes[name]["3.9.5"];
        let disk = damaged(case);
        let mut result = load_state(&disk);
        checked += 1;
        match name.as_str() {
            // Apache ZooKeeper starts and silently loses the rest of the file.
            "mid_eor_zero" | "mid_len_zero" => {
                assert!(matches!(result, Err(StorageError::LostTail(_))), "{name}");
                let accept =
                    LoadOptions { on_lost_tail: OnLostTail::Accept, ..LoadOptions::default() };
                result = load_with(&disk, &accept);
                assert_eq!(want["starts"], result.is_ok(), "{name}: {:?}", result.err());
            }
            // Apache ZooKeeper takes the format from its settings, and Oxkeeper from the file.
            "closetxn_off" | "digest_off" => {
                assert!(want["starts"] == false && result.is_ok(), "{name}");
                continue;
            }
            _ => assert_eq!(want["starts"], result.is_ok(), "{name}: {:?}", result.err()),
        }
        let Ok((mut state, loaded)) = result else { continue };
        // A standalone server does this at startup.
        state.remove_orphan_ephemerals();
        // Apache's node count has the root twice, as "" and as "/".
        let (zxid, nodes) = (format!("{}", loaded.last_zxid), (state.tree.len() + 1).to_string());
        if name == "mid_len_zero" {
            // Apache ZooKeeper had already ended a session when its result was recorded, so the
            // recording has one more transaction and one fewer ephemeral znode.
            assert_eq!((zxid.as_str(), nodes.as_str()), ("0x14", "21"));
            continue;
        }
        assert_eq!(want["zxid"], zxid, "{name}");
        assert_eq!(want["nodes"], nodes, "{name}");
    }
    assert_eq!(checked, 26);
}

#[test]
fn a_refusal_says_where_and_what_and_what_to_do() {
    let refusal = |name| load_state(&case(name)).err().unwrap();
    let check = |name, words: &[&str]| {
        let text = refusal(name).to_string();
        for word in words {
            assert!(text.contains(word), "{name}: {text:?} lacks {word:?}");
        }
        assert_eq!(refusal(name).exit_code(), 1);
    };
    check("mid_crc", &["log.1", "byte 5132", "checksum", "sets damaged files aside"]);
    check("mid_len_huge", &["log.1", "byte 5132", "2147483647", "limit 2097150"]);
    check("mid_len_minus1", &["log.1", "-1 bytes"]);
    check("tail_log_half_header", &["log.100", "8 bytes", "move the file away"]);
    check("tail_log_zeros", &["log.100", "0x00000000", "ZKLG"]);
    check("log_hole", &["log.68", "byte 16", "from 0x46 to 0x68"]);
    check("snap_none", &["no valid snapshot", "log.1", "snapshot.trust.empty"]);
    check("snap_all_cut", &["no valid snapshot", "log.1"]);
}

#[test]
fn damage_that_looks_like_an_end_is_reported() {
    for name in ["tail_eor_zero", "tail_torn_cut", "tail_torn_zeros"] {
        let (_, loaded) = load_state(&case(name)).unwrap();
        assert_eq!(loaded.warnings.len(), 1, "{name}: {:?}", loaded.warnings);
        assert!(loaded.warnings[0].contains("log.1"), "{:?}", loaded.warnings);
    }
    let (_, loaded) = load_state(&case("snap_newest_crc")).unwrap();
    assert!(loaded.warnings[0].contains("snapshot.85"), "{:?}", loaded.warnings);
}

/// As ZOOKEEPER-1621: a crash must not leave a directory that cannot start.
#[test]
fn an_empty_newest_log_is_removed() {
    let disk = case("tail_log_empty");
    load_state(&disk).unwrap();
    assert!(!disk.list(Dir::Logs).unwrap().contains(&"log.100".to_owned()));
}

#[test]
fn a_lone_check_is_refused_and_can_be_skipped() {
    let disk = disk_of(&vectors().join("standalone-3.8.0-check-poison/data"));
    let error = load_state(&disk).err().unwrap();
    assert!(matches!(error, StorageError::Log { problem: LogProblem::LoneCheck, .. }), "{error}");
    assert!(error.to_string().contains("oxkeeper.skipLoneChecks=true"), "{error}");
    let options = LoadOptions { skip_lone_checks: true, ..LoadOptions::default() };
    let (_, loaded) = load_with(&disk, &options).unwrap();
    assert!(loaded.warnings[0].contains("check outside of a multi"), "{:?}", loaded.warnings);
}

#[test]
fn random_damage_never_panics() {
    let base = vectors().join("standalone-3.9.5-restarted-rolled/data");
    let mut rng = Rng(0x9e37_79b9_7f4a_7c15);
    let mut random = |n| rng.below(n);
    for _ in 0..300 {
        let disk = disk_of(&base);
        let names = disk.list(Dir::Logs).unwrap();
        let name = &names[random(names.len() as u64) as usize];
        let file = disk.open_for_write(Dir::Logs, name).unwrap();
        let len = file.len().unwrap().clamp(1, 10_000);
        if random(4) == 0 {
            file.set_len(random(len)).unwrap();
        } else {
            file.write_at(&[random(256) as u8, random(256) as u8], random(len)).unwrap();
        }
        let _ = load_state(&disk);
    }
}

/// Files written under a higher `jute.maxbuffer` are intact, so the error must not advise removal.
#[test]
fn what_is_only_too_long_names_the_limit_that_would_do() {
    let options = |record_limit| LoadOptions { record_limit, ..LoadOptions::default() };
    let refusal = |disk: &MemDisk| load_with(disk, &options(4096)).err().unwrap().to_string();
    let check = |text: &str, words: &[&str]| {
        for word in words {
            assert!(text.contains(word), "{text:?} lacks {word:?}");
        }
        assert!(!text.contains("move") && !text.contains("delete"), "{text}");
    };
    let disk = initialized_disk();
    let long = vec![payload(Zxid(1), 60, 9), payload(Zxid(2), 3_000_001, 9)];
    put_log(&disk, Zxid(1), &long);
    check(&refusal(&disk), &["log.1, byte 89", "3000001 bytes", "4096", "jute.maxbuffer=1500001"]);
    assert_eq!(load_with(&disk, &options(3_000_002)).unwrap().1.last_zxid, Zxid(2));
}

/// A record of zeros looks like one that a crash has torn, but only near the end of the log.
#[test]
fn a_high_limit_does_not_make_damage_far_from_the_end_a_torn_write() {
    let disk = initialized_disk();
    let records: Vec<_> = (1..=9).map(|zxid| payload(Zxid(zxid), 1_000_000, 9)).collect();
    put_log(&disk, Zxid(1), &records);
    disk.open_for_write(Dir::Logs, "log.1").unwrap().write_at(&[0; 512], 1024).unwrap();
    let options = LoadOptions { record_limit: MAX_RECORD_BYTES, ..LoadOptions::default() };
    let error = load_with(&disk, &options).err().unwrap();
    let StorageError::Log { problem, .. } = &error else { panic!("{error}") };
    assert!(matches!(problem, LogProblem::Checksum { .. }), "{error}");
}

/// Each value looks like many records of 8 MiB, which would use up the budget for checksums.
#[test]
fn a_high_limit_does_not_hide_the_records_after_damage() {
    let disk = initialized_disk();
    let mut decoys = payload(Zxid(1), 6_000, 0x42);
    for decoy in decoys[64..].as_chunks_mut::<64>().0 {
        decoy[..12].copy_from_slice(&[0, 0, 0, 0, 1, 1, 1, 1, 0, 0x80, 0, 0]);
    }
    put_log(&disk, Zxid(1), &[decoys, payload(Zxid(2), 9 << 20, 0x42)]);
    let log = disk.open_for_write(Dir::Logs, "log.1").unwrap();
    log.write_at(&[0; 12], 16).unwrap();
    let found = find_stranded(log, 16, Zxid::ZERO, MAX_RECORD_BYTES).unwrap();
    assert_eq!(found.map(|it| it.first), Some(Zxid(2)));
}

#[test]
fn a_length_that_is_garbage_is_damage() {
    let disk = initialized_disk();
    put_log(&disk, Zxid(1), &[payload(Zxid(1), 60, 9), payload(Zxid(2), 60, 9)]);
    disk.flip(Dir::Logs, "log.1", 16 + 73 + 9, 0x40);
    let error = load_state(&disk).err().unwrap();
    let StorageError::Log { problem, .. } = &error else { panic!("{error}") };
    assert!(matches!(problem, LogProblem::Length { .. }), "{error}");
    assert!(!error.to_string().contains("jute.maxbuffer"), "{error}");
}
