//! Converts snapshots that a small writer makes according to the specification.

use std::io::Write;

use oxkeeper_proto::{Acl, Zxid};
use oxkeeper_state::OwnerKind;

use super::compression::block_checksum;
use super::*;

const MEMORY: u64 = 16 << 20;

#[derive(Clone, Default)]
struct Znode {
    path: Vec<u8>,
    data: Vec<u8>,
    acl: u64,
    owner: i64,
    children: i32,
    sequence: i64,
    ttl_ms: Option<i64>,
}

fn znode(path: &str, children: i32) -> Znode {
    Znode { path: path.into(), children, ..Znode::default() }
}

fn put_string(out: &mut Vec<u8>, value: &[u8]) {
    let mut len = value.len();
    while len >= 0x80 {
        out.push(len as u8 | 0x80);
        len >>= 7;
    }
    out.push(len as u8);
    out.extend(value);
}

/// Appends each value as a little-endian number of `width` bytes.
fn put(out: &mut Vec<u8>, width: usize, values: &[i64]) {
    values.iter().for_each(|value| out.extend(&value.to_le_bytes()[..width]));
}

/// A snapshot at log index 70 and zxid 50, up to its number of znodes. ACL 3 has a digest entry.
fn head(version: u8, znodes: i64) -> Vec<u8> {
    let mut out = vec![version, 25, 2];
    put(&mut out, 8, &[70, 1, 0, 50]);
    out.push(4);
    put(&mut out, 8, &[-1, 9, 1]);
    put(&mut out, if version >= 7 { 4 } else { 8 }, &[3]);
    put(&mut out, 8, &[1]);
    put(&mut out, 4, &[31]);
    put_string(&mut out, b"digest");
    put_string(&mut out, b"ann:hash");
    put(&mut out, 8, &[znodes]);
    out
}

fn put_znode(out: &mut Vec<u8>, version: u8, znode: &Znode) {
    let old = usize::from(version == 5);
    put_string(out, &znode.path);
    put_string(out, &znode.data);
    put(out, if version >= 7 { 4 } else { 8 }, &[znode.acl as i64]);
    put(out, old, &[0]);
    put(out, 8, &[11, 12, 13, 14]);
    put(out, 4, &[15, 16, 17]);
    put(out, 8, &[znode.owner]);
    put(out, 4 * old, &[znode.data.len() as i64]);
    put(out, 4, &[znode.children.into()]);
    put(out, 8, &[60]);
    put(out, if version >= 7 { 8 } else { 4 }, &[znode.sequence]);
    put(out, 8 * old, &[200]);
    if version >= 8 {
        out.push(znode.ttl_ms.is_some().into());
        put(out, 8, znode.ttl_ms.as_slice());
    }
}

/// A snapshot of `znodes`, `/keeper` and the root, with one session.
fn snapshot(version: u8, znodes: &[Znode]) -> Vec<u8> {
    let mut out = head(version, znodes.len() as i64 + 2);
    let built_in = [znode("/keeper", 0), znode("/", 1)];
    znodes.iter().chain(&built_in).for_each(|znode| put_znode(&mut out, version, znode));
    put(&mut out, 8, &[1, 8, 30_000, 0]);
    out
}

fn sample(version: u8) -> Vec<u8> {
    let guarded = Znode { acl: 3, data: vec![7; 300], ..znode("/a/b", 0) };
    let ephemeral = Znode { owner: 8, ..znode("/a/e", 0) };
    snapshot(version, &[guarded, ephemeral, Znode { sequence: 1234, ..znode("/a", 2) }])
}

fn zstd(content: &[u8]) -> Vec<u8> {
    let mut encoder = zstd::Encoder::new(Vec::new(), 3).unwrap();
    encoder.include_checksum(true).unwrap();
    encoder.write_all(content).unwrap();
    encoder.finish().unwrap()
}

fn lz4_blocks(content: &[u8]) -> Vec<u8> {
    let block = |part: &[u8]| {
        let (mut stored, payload) = (vec![0x82], lz4_flex::block::compress(part));
        put(&mut stored, 4, &[payload.len() as i64 + 9, part.len() as i64]);
        stored.extend(payload);
        [block_checksum(&stored).to_vec(), stored].concat()
    };
    content.chunks(250).flat_map(block).collect()
}

fn refusal(file: &[u8]) -> String {
    convert(file, MEMORY).map(|converted| converted.summary).unwrap_err().to_string()
}

#[test]
fn every_version_and_compression_gives_the_same_state() {
    let mut digests = Vec::new();
    for version in 5..=9 {
        let plain = sample(version);
        let files = [zstd(&plain), lz4_blocks(&plain), plain];
        for (file, compression) in
            files.iter().zip([Compression::Zstd, Compression::Lz4, Compression::None])
        {
            let Converted { state, summary, log_index, warnings } =
                convert(&file[..], MEMORY).unwrap();
            assert_eq!((summary.format_version, summary.compression), (version, compression));
            assert_eq!((summary.znodes, summary.ephemerals_removed), (3, 1));
            assert_eq!((summary.sessions_removed, log_index, warnings), (1, Some(70), vec![]));
            assert_eq!((summary.zxid, state.last_zxid()), (Zxid(60), Zxid::new(1000, 60)));
            let [a, b] = ["/a", "/a/b"].map(|path| state.tree.lookup(path).unwrap());
            let stat = state.tree.persisted(a);
            assert_eq!((stat.czxid, stat.mzxid, stat.ctime, stat.mtime), (11, 12, 13, 14));
            assert_eq!(
                (stat.version, stat.cversion, stat.aversion, stat.pzxid),
                (15, 1234, 17, 60)
            );
            let acl = |node| state.acls.get(state.tree.acl(node)).unwrap();
            assert_eq!(acl(a), Acl::open_unsafe());
            assert_eq!(acl(b), [Acl::new(31, "digest", "ann:hash")]);
            assert_eq!(state.tree.data(b), Some(&[7; 300][..]));
            assert_eq!(["/keeper", "/a/e"].map(|path| state.tree.lookup(path)), [None; 2]);
            digests.push(state.digest());
        }
    }
    assert!(digests.iter().all(|digest| *digest == digests[0]));
}

#[test]
fn a_block_that_clickhouse_has_compressed_is_read() {
    // The column file of a TinyLog table in ClickHouse 18.16, whose only value is a test snapshot.
    let hex = "\
        11cdc29780fa1dbe36ea76761692318b820d0100007a0200005206320264000100120107000f02000f130323\
        0023044d0900130908000402001305090033022f630a00063500043d00660368e5cf8b0108000f0200050430\
        00000200f01d022f6228000102030405060708090a0b0c0d0e0f101112131415161718191a1b1c1d1e1f2021\
        2223242526273000000200100205000808000378000408000f020005043800000200b4022f61087265636f72\
        64652d01052e010508000350000408000f02000504300000020080072f6b65657065720c000f0200362f012f\
        4b001a08600100020017041400001c0004b00010081d005100000030750700050001f2020664696765737408\
        616e6e3a68617368281f000f02000a500000000000";
    let byte = |at| u8::from_str_radix(&hex[at..at + 2], 16).unwrap();
    let file: Vec<_> = (0..hex.len()).step_by(2).map(byte).collect();
    let tree = convert(&file[..], MEMORY).unwrap().state.tree;
    assert_eq!(tree.data(tree.lookup("/a").unwrap()), Some(&b"recorded"[..]));
}

#[test]
fn a_truncated_file_is_refused() {
    for file in [zstd(&sample(8)), lz4_blocks(&sample(8)), sample(8)] {
        for len in 0..file.len() {
            assert!(convert(&file[..len], MEMORY).is_err(), "{len} of {} bytes", file.len());
        }
        assert_eq!(refusal(&file[..file.len() - 1]), "the file is truncated");
    }
}

#[test]
fn a_flipped_bit_in_a_compressed_file_never_changes_the_result() {
    let digest = convert(&sample(8)[..], MEMORY).unwrap().state.digest();
    for mut file in [zstd(&sample(8)), lz4_blocks(&sample(8))] {
        for at in 0..file.len() {
            file[at] ^= 4;
            let converted = convert(&file[..], MEMORY);
            assert!(converted.map_or(true, |it| it.state.digest() == digest), "byte {at}");
            file[at] ^= 4;
        }
        *file.last_mut().unwrap() ^= 1;
        assert!(refusal(&file).contains("checksum"));
    }
}

#[test]
fn other_formats_are_refused() {
    for version in [0, 4, 10, 255] {
        assert!(refusal(&zstd(&sample(version))).contains(&format!("version is {version},")));
    }
    assert!(refusal(b"ZKSN\0\0\0\x02").contains("snapshot of ZooKeeper"));
    assert!(refusal(&[sample(6), vec![0, 0]].concat()).contains("after the end"));
}

#[test]
fn a_znode_that_cannot_be_converted_is_named() {
    let a = || znode("/a", 0);
    let cases = [
        (vec![znode("/a/b", 0)], "orphaned znodes below \"/a\""),
        (vec![znode("/a/b", 0), Znode { owner: 8, ..a() }], "orphaned znodes below \"/a\""),
        (vec![a(), a()], "\"/a\" occurs twice"),
        (vec![znode("/", 0)], "two root"),
        (vec![znode("/a\n", 0)], "does not allow the path \"/a\\n\""),
        (vec![Znode { path: b"/\xff".into(), ..a() }], "not UTF-8"),
        (vec![Znode { acl: 4, ..a() }], "ACL of the znode \"/a\""),
        (vec![Znode { sequence: 1 << 31, ..a() }], "counter of the znode \"/a\""),
        (vec![Znode { ttl_ms: Some(1 << 40), ..a() }], "TTL of the znode \"/a\""),
        (vec![Znode { ttl_ms: Some(1), ..znode("/zookeeper", 0) }], "never delete"),
    ];
    for (znodes, expected) in cases {
        let message = refusal(&snapshot(8, &znodes));
        assert!(message.contains(expected), "{message}");
    }
}

#[test]
fn containers_and_ttl_znodes_keep_their_type_and_needed_settings_are_named() {
    let container = Znode { owner: i64::MIN, data: vec![0; 2 << 20], ..znode("/c", 5) };
    let file = snapshot(9, &[container, Znode { ttl_ms: Some(500), ..znode("/t", 0) }]);
    let Converted { state, warnings, .. } = convert(&file[..], MEMORY).unwrap();
    let kinds = ["/c", "/t"].map(|path| state.tree.owner_kind(state.tree.lookup(path).unwrap()));
    assert_eq!(kinds, [OwnerKind::Container, OwnerKind::Ttl { ttl_ms: 500 }]);
    for expected in ["extendedTypesEnabled", "jute.maxbuffer=", "wrong number of children"] {
        assert!(warnings.iter().any(|warning| warning.contains(expected)), "{warnings:?}");
    }
}

#[test]
fn a_keeper_that_was_a_zookeeper_loses_the_old_members() {
    let config = Znode { data: b"server.1=old".into(), ..znode("/zookeeper/config", 0) };
    let file = snapshot(6, &[config, Znode { acl: u64::MAX, ..znode("/zookeeper", 1) }]);
    let tree = convert(&file[..], MEMORY).unwrap().state.tree;
    assert_eq!(tree.data(tree.lookup("/zookeeper/config").unwrap()), Some(&b""[..]));
    assert!(tree.lookup("/zookeeper/quota").is_some());
}

#[test]
fn endless_content_ends_at_the_memory_limit() {
    struct Repeating(Vec<u8>, usize);
    impl io::Read for Repeating {
        fn read(&mut self, buf: &mut [u8]) -> io::Result<usize> {
            let len = (&self.0[self.1..]).read(buf)?;
            self.1 = (self.1 + len) % self.0.len();
            Ok(len)
        }
    }
    let record = |znode: Znode| {
        let mut out = Vec::new();
        put_znode(&mut out, 6, &znode);
        (head(6, -1), out)
    };
    let endless_sessions = ([head(6, 0), vec![0xff; 8]].concat(), vec![0; 4096]);
    let endless_acls = ([&head(6, 0)[..52], &[0xff; 8]].concat(), vec![0; 4096]);
    let long_path = ([head(6, 1), vec![0x80, 0x80, 0x80, 0x40]].concat(), vec![b'/'; 4096]);
    let (kept, skipped) = (record(znode("/a", 0)), record(znode("/keeper", 0)));
    for (start, repeated) in [kept, skipped, endless_sessions, endless_acls, long_path] {
        let result = convert(io::Read::chain(&start[..], Repeating(repeated, 0)), 1 << 20);
        assert!(matches!(result, Err(ConvertError::TooLarge(_))), "{result:?}");
    }
}

/// Records with these operations, from the log index `first` on.
fn changelog(first: i64, operations: &[i32]) -> Vec<u8> {
    let mut out = Vec::new();
    for (index, operation) in (first..).zip(operations) {
        put(&mut out, 8, &[1]);
        out.push(2);
        put(&mut out, 8, &[index, 1]);
        put(&mut out, 4, &[1]);
        put(&mut out, 8, &[49, 8]);
        out.extend([8, 1, *operation].map(i32::to_be_bytes).concat());
        out.extend([0; 29]);
    }
    out
}

#[test]
fn only_writes_after_the_snapshot_are_a_loss() {
    let loss = |file: &[u8]| {
        let mut later = LaterWrites::after(70);
        later.read(file).map(|()| later.loss()).map_err(|error| error.to_string())
    };
    let quiet = changelog(69, &[1, 5, 11, -11, 997]);
    assert_eq!(loss(&[quiet.clone(), vec![0; 100]].concat()), Ok(None));
    assert_eq!(loss(&quiet[..quiet.len() - 1]), Err("the file is truncated".to_owned()));
    assert!(loss(&changelog(75, &[11])).unwrap().unwrap().contains("71 to 74 are missing"));

    // Keeper flushes the frame of its current file, and does not end it.
    let mut encoder = zstd::Encoder::new(Vec::new(), 3).unwrap();
    encoder.write_all(&changelog(70, &[5, 14, 11, 12345])).unwrap();
    encoder.flush().unwrap();
    assert!(loss(encoder.get_ref()).unwrap().unwrap().contains("has 2 writes"));
}
