//! Compares point-in-time reads of generated directories with the trees that produced them.

use std::collections::BTreeMap;
use std::fs;

use oxkeeper_proto::txn::{CreateMode, CreateTxn, DIGEST_VERSION, Payload, Txn, TxnDigest};
use oxkeeper_proto::{Acl, OpCode};
use oxkeeper_state::Walk;
use oxkeeper_storage::log_file::{HEADER, put_record};
use oxkeeper_storage::{Compression, RealDisk, Sections, SnapshotDigest, SnapshotWriter};
use tempfile::TempDir;

use super::*;
use crate::snapshot::{self, Input};

/// The time of the first transaction. It is before any file was written.
const START_MS: i64 = 1_000_000;

/// Writes a data directory, and remembers the tree after each transaction.
struct Site {
    dir: TempDir,
    state: State,
    log: Option<(Zxid, Vec<u8>)>,
    time_ms: i64,
    /// The time and the export of each state.
    expected: BTreeMap<Zxid, (i64, Vec<String>)>,
}

fn export(state: &State) -> Vec<String> {
    let mut lines = Vec::new();
    let mut push = |line: &str| lines.push(line.to_owned());
    snapshot::export(&Input::tree(state, ""), &NoProgress, &mut push).unwrap();
    lines
}

impl Site {
    fn new() -> Site {
        let (dir, expected) = (tempfile::tempdir().unwrap(), BTreeMap::new());
        fs::create_dir(dir.path().join("version-2")).unwrap();
        let mut site = Site { dir, state: State::new(0), log: None, time_ms: START_MS, expected };
        site.snapshot(0, Compression::None, true);
        site
    }

    fn path(&self, name: &str) -> PathBuf {
        self.dir.path().join("version-2").join(name)
    }

    fn log(&mut self, zxid: Zxid, txn: Txn<'_>) {
        self.time_ms += 10;
        let (time_ms, kind) = (self.time_ms, txn.kind());
        let header = TxnHeader { client_id: 7, cxid: 0, zxid: zxid.0, time_ms, kind };
        let mut payload = Payload { header, txn, digest: None };
        self.state.apply(&payload, &mut (), false);
        let tree = self.state.digest() as i64;
        payload.digest = Some(TxnDigest { version: DIGEST_VERSION, tree });
        let mut bytes = Vec::new();
        payload.encode(&mut bytes);
        let (first, mut log) = self.log.take().unwrap_or((zxid, HEADER.to_vec()));
        put_record(&mut log, &bytes);
        fs::write(self.path(&format!("log.{first:x}")), &log).unwrap();
        self.log = Some((first, log));
        self.expected.insert(zxid, (time_ms, export(&self.state)));
    }

    fn create(&mut self, zxid: Zxid) {
        let create = CreateTxn {
            op: OpCode::Create,
            path: format!("/n{zxid:x}").into(),
            data: Some(b"data"),
            acl: Acl::open_unsafe().to_vec().into(),
            mode: CreateMode::Persistent,
            parent_cversion: -1,
        };
        let parent_cversion = self.state.tree.len() as i32;
        self.log(zxid, Txn::Create(CreateTxn { parent_cversion, ..create }));
    }

    fn creates(&mut self, number: u32) {
        (0..number).for_each(|_| self.create(Zxid(self.state.last_zxid().0 + 1)));
    }

    /// Writes the present tree under the name `zxid`, which makes it fuzzy if that is earlier, and
    /// begins a new log.
    fn snapshot(&mut self, zxid: i64, compression: Compression, has_digest: bool) {
        let disk = RealDisk::open_unlocked(self.dir.path(), self.dir.path()).unwrap();
        let mut writer = SnapshotWriter::create(disk, Zxid(zxid), compression).unwrap();
        let (mut walk, mut bytes) = (Walk::begin(&self.state), Vec::new());
        walk.put_tables(&mut bytes);
        while !walk.step(&self.state, u32::MAX, usize::MAX, &mut bytes) {}
        writer.write(&bytes).unwrap();
        let (zxid, tree) = (self.state.last_zxid(), self.state.digest() as i64);
        let digest = has_digest.then_some(SnapshotDigest { zxid, version: DIGEST_VERSION, tree });
        writer.finish(&Sections { digest, last_zxid: None }).unwrap();
        self.log = None;
    }

    /// Transactions 1 to 15, an exact snapshot at 5, and one that is fuzzy from 8 to 10.
    fn usual() -> Site {
        let mut site = Site::new();
        site.creates(5);
        site.snapshot(5, Compression::Gzip, true);
        site.creates(5);
        site.snapshot(8, Compression::Snappy, true);
        site.creates(5);
        site
    }

    fn remove(&self, names: &[&str]) {
        names.iter().for_each(|name| fs::remove_file(self.path(name)).unwrap());
    }

    /// Inverts the byte `distance` bytes before the end of a file.
    fn flip(&self, name: &str, distance: usize) {
        let mut bytes = fs::read(self.path(name)).unwrap();
        *bytes.iter_mut().nth_back(distance).unwrap() ^= 0xff;
        fs::write(self.path(name), bytes).unwrap();
    }

    fn time(&self, zxid: i64) -> i64 {
        self.expected[&Zxid(zxid)].0
    }

    fn read(&self, until: Until) -> Result<TreeAt, ReadError> {
        let files = Files::find(self.dir.path(), None).unwrap();
        read(Source::Files(&files), until, ReadOptions::default())
    }

    /// Checks that `until` gives the tree after `zxid`.
    #[track_caller]
    fn check(&self, until: Until, zxid: i64) -> TreeAt {
        let tree = self.read(until).unwrap();
        assert_eq!(tree.state.last_zxid(), Zxid(zxid));
        assert_eq!((tree.time_ms.unwrap(), export(&tree.state)), self.expected[&Zxid(zxid)]);
        tree
    }

    /// Returns the nearest zxids of a refusal, and checks that each is accepted in both forms.
    #[track_caller]
    fn nearest(&self, until: Until) -> [Option<i64>; 2] {
        let (ReadError::Outside { before, after } | ReadError::Damaged { before, after, .. }) =
            self.read(until).unwrap_err()
        else {
            panic!("the files are readable")
        };
        [before, after].map(|position| {
            let Position { zxid, time_ms } = position?;
            assert_eq!(self.read(Until::Zxid(zxid)).unwrap().state.last_zxid(), zxid);
            assert!(time_ms.is_none_or(|time_ms| self.read(Until::Time(time_ms)).is_ok()));
            Some(zxid.0)
        })
    }
}

#[test]
fn every_zxid_and_time_gives_its_tree_from_the_newest_exact_snapshot() {
    let site = Site::usual();
    for zxid in 1..=15 {
        let tree = site.check(Until::Zxid(Zxid(zxid)), zxid);
        let snapshot = if zxid < 5 {
            0
        } else if zxid < 10 {
            5
        } else {
            8
        };
        assert_eq!((tree.snapshot, tree.warnings), (Zxid(snapshot), vec![]), "{zxid}");
        site.check(Until::Time(site.time(zxid)), zxid);
        if zxid < 15 {
            site.check(Until::Time(site.time(zxid + 1) - 1), zxid);
        }
    }
    assert_eq!(site.check(Until::End, 15).transactions, 7);
}

#[test]
fn a_point_outside_the_files_is_refused_with_the_nearest() {
    let site = Site::usual();
    assert_eq!(site.nearest(Until::Zxid(Zxid(16))), [Some(15), None]);
    assert_eq!(site.nearest(Until::Time(site.time(15) + 1)), [Some(15), None]);
    assert_eq!(site.nearest(Until::Time(START_MS)), [None, Some(1)]);
    site.remove(&["snapshot.0", "log.1"]);
    assert_eq!(site.nearest(Until::Zxid(Zxid(4))), [None, Some(5)]);
    assert_eq!(site.nearest(Until::Time(site.time(4))), [None, Some(6)]);
    site.remove(&["snapshot.5.gz"]);
    assert_eq!(site.nearest(Until::Zxid(Zxid(9))), [None, Some(10)]);
    assert_eq!(site.nearest(Until::Time(site.time(9))), [None, Some(10)]);
}

#[test]
fn damage_matters_only_between_the_snapshot_and_the_point() {
    let site = Site::usual();
    site.flip("log.1", 5);
    site.flip("log.b", 5);
    site.check(Until::Zxid(Zxid(14)), 14);
    site.check(Until::Time(site.time(13)), 13);
    site.check(Until::Time(site.time(6)), 6);
    site.check(Until::Zxid(Zxid(4)), 4);
    assert!(matches!(site.read(Until::End), Err(ReadError::Damaged { .. })));
    assert_eq!(site.nearest(Until::End), [Some(14), None]);
}

#[test]
fn an_older_snapshot_replaces_a_damaged_one_only_if_the_logs_lead_past_it() {
    let site = Site::usual();
    site.flip("snapshot.8.snappy", 20);
    let tree = site.check(Until::End, 15);
    assert!(tree.skipped_damage && tree.warnings[0].contains("snapshot.8.snappy"));
    site.remove(&["log.6", "log.b"]);
    assert!(matches!(site.read(Until::End), Err(ReadError::Damaged { .. })));
}

#[test]
fn a_missing_end_of_an_epoch_is_found_by_the_digest_after_it() {
    let mut site = Site::new();
    site.creates(3);
    site.log = None;
    site.creates(2);
    site.log = None;
    let next = Zxid::new(2, 1);
    site.create(next);
    site.creates(3);
    site.check(Until::Zxid(Zxid::new(2, 0)), 5);
    site.check(Until::Time(site.time(5) + 1), 5);
    assert_eq!(site.nearest(Until::Zxid(Zxid(6))), [Some(5), Some(next.0)]);
    site.remove(&["log.4"]);
    site.check(Until::Zxid(Zxid(3)), 3);
    for until in [Until::Time(site.time(5)), Until::Zxid(next), Until::End] {
        assert!(matches!(site.read(until), Err(ReadError::Damaged { .. })), "{until:?}");
        assert_eq!(site.nearest(until), [Some(3), None]);
    }
}

#[test]
fn a_snapshot_that_may_hide_a_later_change_yields_to_an_older_one() {
    let mut site = Site::new();
    site.creates(3);
    let acl = vec![Acl::new(1, "world", "anyone")];
    site.log(Zxid(4), Txn::SetAcl { path: "/n1".into(), acl, version: 1 });
    site.snapshot(2, Compression::None, false);
    site.creates(1);
    assert_eq!(site.check(Until::Zxid(Zxid(3)), 3).snapshot, Zxid(0));
    assert_eq!(site.check(Until::Zxid(Zxid(4)), 4).snapshot, Zxid(2));
    site.remove(&["snapshot.0"]);
    assert_eq!(site.read(Until::Zxid(Zxid(3))).unwrap().warnings.len(), 1);
}

#[test]
fn a_time_ends_before_the_first_later_transaction_even_if_the_clock_went_back() {
    let mut site = Site::new();
    site.creates(5);
    site.time_ms = START_MS;
    site.creates(2);
    site.snapshot(7, Compression::None, true);
    site.creates(5);
    site.check(Until::Time(site.time(3)), 3);
    site.check(Until::Time(site.time(5)), 10);
}

#[test]
fn logs_may_be_in_another_directory_of_any_name() {
    let site = Site::usual();
    let logs = tempfile::tempdir().unwrap();
    for name in ["log.1", "log.6", "log.b"] {
        fs::rename(site.path(name), logs.path().join(name)).unwrap();
    }
    assert!(!Files::find(site.dir.path(), None).unwrap().log_after().has_more);
    assert_eq!(site.nearest(Until::Zxid(Zxid(3))), [Some(0), Some(5)]);
    assert_eq!(site.nearest(Until::Zxid(Zxid(12))), [None, None]);
    assert_eq!(site.nearest(Until::Time(site.time(12))), [None, None]);
    assert!(site.read(Until::End).unwrap().warnings[0].contains("is fuzzy up to 0xa"));
    let files = Files::find(&site.path("snapshot.5.gz"), Some(logs.path())).unwrap();
    assert!(files.log_after().has_more);
    let tree = read(Source::Files(&files), Until::End, ReadOptions::default()).unwrap();
    assert_eq!((tree.snapshot, export(&tree.state)), (Zxid(5), export(&site.state)));
}
