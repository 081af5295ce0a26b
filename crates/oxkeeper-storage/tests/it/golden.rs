//! Reads files recorded from Apache ZooKeeper 3.8.0 and 3.9.5, and reproduces them byte for byte.

use oxkeeper_proto::snapshot::{
    NodeRecord, SnapshotSink, StatPersisted, put_node, put_nodes_end, put_tables,
};
use oxkeeper_proto::txn::Payload;
use oxkeeper_proto::{Acl, Zxid};
use oxkeeper_storage::log_file::{DEFAULT_RECORD_LIMIT, LogFile, Step};
use oxkeeper_storage::snapshot_reader::read_stream;
use oxkeeper_storage::{
    Compression, Dir, Disk, LogOptions, MemDisk, Sections, SnapshotWriter, TxnLog, names,
    read_snapshot,
};
use serde_json::Value;

use crate::common::{disk_of, from_hex, json, load_state, recorded, vectors};

/// Returns the disk, name and `records.json` entry of each recorded file whose name has `prefix`.
fn recorded_files(prefix: &str) -> Vec<(MemDisk, String, Value)> {
    let mut files = Vec::new();
    let mut add = |directory: &std::path::Path, records: &Value| {
        let disk = disk_of(directory);
        for name in disk.list(Dir::Logs).unwrap() {
            if name.starts_with(prefix) {
                files.push((disk.clone(), name.clone(), records[&name].clone()));
            }
        }
    };
    for name in recorded() {
        let directory = vectors().join(&name);
        add(&directory.join("data"), &json(&directory.join("records.json")));
    }
    let trunc = vectors().join("ensemble-3.9.5-trunc");
    let records = json(&trunc.join("records.json"));
    for part in ["before", "after"] {
        add(&trunc.join(part), &records[part]);
    }
    files
}

fn payloads(disk: &MemDisk, name: &str) -> Vec<(u64, Vec<u8>)> {
    let file = disk.open(Dir::Logs, name).unwrap();
    let mut log = LogFile::new(file, true, DEFAULT_RECORD_LIMIT).unwrap();
    let mut found = Vec::new();
    while let Step::Record { offset, payload } = log.step().unwrap() {
        found.push((offset, payload.to_vec()));
    }
    found
}

#[test]
fn logs_have_the_recorded_offsets_checksums_and_payloads() {
    let files = recorded_files("log.");
    assert!(files.len() > 20, "{}", files.len());
    for (disk, name, records) in files {
        let found = payloads(&disk, &name);
        let records = records["records"].as_array().unwrap();
        assert_eq!(found.len(), records.len(), "{name}");
        for ((offset, payload), record) in found.iter().zip(records) {
            assert_eq!(*offset, record["offset"].as_u64().unwrap(), "{name}");
            assert_eq!(payload.len() as u64, record["len"].as_u64().unwrap(), "{name}");
            // Only a prefix of long payloads is recorded.
            let hex = record["payloadHex"].as_str().unwrap();
            match hex.strip_suffix("...") {
                Some(start) => assert!(payload.starts_with(&from_hex(start)), "{name}"),
                None => assert_eq!(*payload, from_hex(hex), "{name}"),
            }
            let adler = format!("{:#x}", simd_adler32::adler32(&&payload[..]));
            assert_eq!(adler, record["adler32"].as_str().unwrap(), "{name}");
        }
    }
}

#[test]
fn payloads_decode_and_encode_to_the_same_bytes() {
    let mut lone_checks = 0;
    for (disk, name, _) in recorded_files("log.") {
        for (offset, bytes) in payloads(&disk, &name) {
            match Payload::decode(&bytes) {
                Ok(payload) => {
                    let mut again = Vec::new();
                    payload.encode(&mut again);
                    assert_eq!(again, bytes, "{name} at {offset}");
                }
                Err(_) => lone_checks += 1,
            }
        }
    }
    assert_eq!(lone_checks, 1, "only the recorded poison does not decode");
}

#[test]
fn logs_written_again_have_the_same_bytes_up_to_the_padding() {
    for (disk, name, _) in recorded_files("log.") {
        let found = payloads(&disk, &name);
        let first = names::log_zxid(&name).unwrap();
        let ours = MemDisk::new("ours");
        let mut log = TxnLog::open(ours.clone(), LogOptions::default(), Zxid(first.0 - 1)).unwrap();
        for (_, payload) in &found {
            let zxid = oxkeeper_proto::txn::payload_zxid(payload).unwrap();
            log.append(zxid, payload).unwrap();
        }
        log.sync().unwrap();
        let logs = ours.list(Dir::Logs).unwrap().into_iter().filter(|n| n.starts_with("log."));
        assert_eq!(logs.collect::<Vec<_>>(), [&name[..]]);
        let (ours, theirs) =
            (ours.bytes(Dir::Logs, &name).unwrap(), disk.bytes(Dir::Logs, &name).unwrap());
        let end = log.file_len() as usize;
        assert_eq!(ours[..end], theirs[..end], "{name}");
        assert!(ours[end..].iter().chain(&theirs[end..]).all(|byte| *byte == 0), "{name}");
    }
}

/// Collects the body of a snapshot in file order, so that it can be written again.
#[derive(Default)]
struct Body {
    sessions: Vec<(i64, i32)>,
    acls: Vec<(i64, Vec<Acl>)>,
    nodes: Vec<(String, Option<Vec<u8>>, i64, StatPersisted)>,
}

impl SnapshotSink for Body {
    fn session(&mut self, id: i64, timeout_ms: i32) {
        self.sessions.push((id, timeout_ms));
    }
    fn acl(&mut self, id: i64, acl: Vec<Acl>) {
        self.acls.push((id, acl));
    }
    fn node(&mut self, node: NodeRecord<'_>) -> Result<(), String> {
        let data = node.data.map(<[u8]>::to_vec);
        self.nodes.push((node.path.into_owned(), data, node.acl, node.stat));
        Ok(())
    }
}

impl Body {
    fn encode(&self) -> Vec<u8> {
        let mut out = Vec::new();
        let acls = self.acls.iter().map(|(id, acl)| (*id, &acl[..]));
        put_tables(&mut out, self.sessions.iter().copied(), acls);
        for (path, data, acl, stat) in &self.nodes {
            put_node(&mut out, path, data.as_deref(), *acl, stat);
        }
        put_nodes_end(&mut out);
        out
    }
}

fn hex(zxid: Zxid) -> Value {
    Value::String(format!("{zxid:#x}"))
}

#[test]
fn snapshots_have_the_recorded_sessions_acls_nodes_and_sections() {
    let files = recorded_files("snapshot.");
    assert!(files.len() > 25, "{}", files.len());
    for (disk, name, record) in files {
        if record.is_null() {
            assert_eq!(name, "snapshot.31.snappy", "the only one recorded without its content");
            continue;
        }
        let mut body = Body::default();
        let info = read_snapshot(&disk, &name, &mut body, DEFAULT_RECORD_LIMIT).unwrap();
        assert_eq!(info.zxid, names::snapshot_zxid(&name).unwrap());
        assert_eq!(info.len, record["size"].as_u64().unwrap(), "{name}");
        let sessions = record["sessions"].as_object().unwrap();
        assert_eq!(body.sessions.len(), sessions.len(), "{name}");
        for (id, timeout_ms) in &body.sessions {
            assert_eq!(sessions[&format!("{id:#x}")], *timeout_ms, "{name}");
        }
        let acls = record["acls"].as_object().unwrap();
        assert_eq!(body.acls.len(), acls.len(), "{name}");
        for (id, acl) in &body.acls {
            assert_eq!(acls[&id.to_string()].as_array().unwrap().len(), acl.len(), "{name}");
        }
        assert_eq!(record["nodeCount"], body.nodes.len(), "{name}");
        // The znodes of large snapshots are not recorded.
        let nodes = record["nodesInFileOrder"].as_array();
        for ((path, data, acl, stat), node) in body.nodes.iter().zip(nodes.into_iter().flatten()) {
            assert_eq!(node["path"], **path, "{name}");
            assert_eq!(node["acl"], *acl, "{name} {path}");
            let data_len = data.as_ref().map_or(-1, |data| data.len() as i64);
            assert!(node["dataLen"].is_null() || node["dataLen"] == data_len, "{name} {path}");
            assert_eq!(node["stat"]["pzxid"], stat.pzxid, "{name} {path}");
            assert_eq!(node["stat"]["ephemeralOwner"], stat.ephemeral_owner, "{name} {path}");
        }
        assert_eq!(info.digest.map(|d| hex(d.zxid)).as_ref(), record["digest"].get("zxid"));
        let last = info.last_zxid.map(hex).unwrap_or_default();
        assert_eq!(last, record.get("lastZxid").cloned().unwrap_or_default(), "{name}");
    }
}

#[test]
fn snapshots_written_again_have_the_same_bytes() {
    for (disk, name, _) in recorded_files("snapshot.") {
        let compression = Compression::of_name(&name);
        let mut body = Body::default();
        let info = read_snapshot(&disk, &name, &mut body, DEFAULT_RECORD_LIMIT).unwrap();
        let ours = MemDisk::new("ours");
        let mut writer = SnapshotWriter::create(ours.clone(), info.zxid, compression).unwrap();
        for part in body.encode().chunks(1000) {
            writer.write(part).unwrap();
        }
        let sections = Sections { digest: info.digest, last_zxid: info.last_zxid };
        assert_eq!(writer.finish(&sections).unwrap(), name);
        let ours_bytes = ours.bytes(Dir::Snapshots, &name).unwrap();
        // Compressors may differ in their output, so compare the uncompressed streams.
        if compression == Compression::None {
            assert_eq!(ours_bytes, disk.bytes(Dir::Snapshots, &name).unwrap(), "{name}");
        } else {
            let mut again = Body::default();
            let read = read_snapshot(&ours, &name, &mut again, DEFAULT_RECORD_LIMIT).unwrap();
            assert_eq!((read.len, again.encode()), (info.len, body.encode()), "{name}");
        }
    }
}

#[test]
fn every_byte_of_a_snapshot_is_guarded() {
    let path = vectors().join("standalone-3.9.5-alltxns/data/version-2/snapshot.0");
    let bytes = std::fs::read(path).unwrap();
    let read = |bytes: &[u8]| {
        read_stream(bytes, "stream", &mut Body::default(), DEFAULT_RECORD_LIMIT).map(|_| ())
    };
    read(&bytes).unwrap();
    for at in (0..8).chain(16..bytes.len()) {
        let mut damaged = bytes.clone();
        damaged[at] ^= 0x10;
        assert!(read(&damaged).is_err(), "a flipped bit in byte {at} goes unnoticed");
    }
    // A stream that is truncated at the end of a section is valid, with fewer sections.
    let whole = [bytes.len(), bytes.len() - 21, bytes.len() - 54];
    for len in 0..bytes.len() {
        assert_eq!(read(&bytes[..len]).is_ok(), whole.contains(&len), "cut to {len}");
    }
}

/// Compares the data, zxids and versions of all znodes. The state's own tests compare the rest.
fn assert_tree(state: &oxkeeper_state::State, expected: &Value, what: &str) {
    let expected = expected.as_object().unwrap();
    assert_eq!(state.tree.len(), expected.len(), "{what}");
    for (path, want) in expected {
        let node = state.tree.lookup(path).unwrap_or_else(|| panic!("{what}: no {path}"));
        let stat = state.tree.stat(node);
        for (name, value) in [
            ("czxid", stat.czxid),
            ("mzxid", stat.mzxid),
            ("pzxid", stat.pzxid),
            ("cversion", stat.cversion.into()),
            ("dataLength", stat.data_length.into()),
        ] {
            assert_eq!(want["stat"][name], value, "{what}: {name} of {path}");
        }
        let data = match &want["data"] {
            Value::Null => None,
            Value::String(text) => Some(text.clone().into_bytes()),
            hex => Some(from_hex(hex["hex"].as_str().unwrap())),
        };
        assert_eq!(state.tree.data(node), data.as_deref(), "{what}: data of {path}");
    }
}

#[test]
fn every_recorded_directory_loads_to_its_tree() {
    let mut loaded = 0;
    for name in recorded() {
        if name == "standalone-3.8.0-check-poison" {
            continue; // see `a_lone_check_is_refused_and_can_be_skipped`
        }
        let directory = vectors().join(&name);
        let (state, info) = load_state(&disk_of(&directory.join("data"))).unwrap();
        assert_tree(&state, &json(&directory.join("expected.json"))["tree"], &name);
        assert_eq!(state.digest_mismatches(), 0, "{name}");
        assert_eq!(info.warnings, Vec::<String>::new(), "{name}");
        loaded += 1;
    }
    assert_eq!(loaded, 15);
}
