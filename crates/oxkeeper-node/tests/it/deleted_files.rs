//! A running server notices that its files were deleted, and saves its data again.

use oxkeeper_node::{Done, FileState, Inventory, Op, SnapshotStep, Started, load_state};
use oxkeeper_proto::txn::{Payload, Txn, TxnHeader};
use oxkeeper_proto::{OpCode, Zxid};
use oxkeeper_replica::Input;
use oxkeeper_storage::acknowledged::{self, Found};
use oxkeeper_storage::epochs::EpochFiles;
use oxkeeper_storage::{Dir, Disk, LogOptions, MemDisk, TxnLog};
use oxkeeper_zab::{DiskRequest, Proposal};

use crate::common::{server, standalone, store_settings};
use crate::roles::member_config;

struct Server {
    started: Started<MemDisk>,
    disk: MemDisk,
    /// The changes that the server has reported.
    states: Vec<FileState>,
}

impl Server {
    fn with_writes(count: usize) -> Server {
        let disk = MemDisk::with_two_directories("server");
        let mut server = Server { started: standalone(&disk), disk, states: Vec::new() };
        (0..count).for_each(|_| server.write());
        server
    }

    fn execute(&mut self, op: Op<MemDisk>) -> Vec<Done<MemDisk>> {
        let mut all = Vec::new();
        self.started.store.execute([op], &mut |done| all.push(done)).unwrap();
        all
    }

    fn handle(&mut self, all: Vec<Done<MemDisk>>) {
        for done in all {
            match done {
                Done::Files(state) => self.states.push(state),
                Done::TakeSnapshot(job) => {
                    let history = job.history();
                    let SnapshotStep::Complete(complete) = job.run().unwrap() else {
                        panic!("the snapshot was abandoned")
                    };
                    self.execute(Op::Publish { history, complete: Some(complete) });
                }
                _ => {}
            }
        }
    }

    fn write(&mut self) {
        let (zxid, op) = (self.started.store.appended().0.max(0) + 1, OpCode::SetData);
        let header = TxnHeader { client_id: 7, cxid: 1, zxid, time_ms: 1, kind: op.code() };
        let txn = Txn::SetData { op, path: "/".into(), data: Some(b"x"), version: zxid as i32 };
        let (payload, mut bytes) = (Payload { header, txn, digest: None }, Vec::new());
        payload.encode(&mut bytes);
        let append = DiskRequest::Append(Proposal { zxid: Zxid(zxid), payload: bytes.into() });
        let all = self.execute(Op::Request(append));
        self.started.shared.state.write().apply(&payload, &mut (), false);
        self.handle(all);
    }

    fn check(&mut self) {
        let (inventory, mut all) = (Inventory::take(&self.disk).unwrap(), Vec::new());
        self.started.store.check_files(&inventory, &mut |done| all.push(done)).unwrap();
        self.handle(all);
    }

    fn delete(&self, prefix: &str) {
        for dir in [Dir::Snapshots, Dir::Logs] {
            for name in self.disk.list(dir).unwrap().iter().filter(|it| it.starts_with(prefix)) {
                self.disk.vanish(dir, name);
            }
        }
    }

    fn watermark_after_a_loss_of_power(&self) -> Zxid {
        let mut disk = self.disk.copy();
        disk.crash(|_| 0);
        let Ok(Found::Intact(watermark)) = acknowledged::read(&disk) else {
            panic!("nothing shows that transactions are missing")
        };
        watermark.zxid
    }

    fn last_after_a_loss_of_power(&self) -> i64 {
        let mut disk = self.disk.copy();
        disk.crash(|_| 0);
        load_state(&disk, &store_settings().load, &|_| {}).unwrap().history.last_zxid.0
    }
}

#[test]
fn rolls_and_snapshots_raise_no_alarm() {
    let mut server = Server::with_writes(0);
    for _ in 0..20 {
        server.check();
        server.write();
    }
    assert_eq!(server.states, []);
}

#[test]
fn deleted_files_are_reported_and_saved_again() {
    for prefix in ["", "log.", "snapshot.", "acknowledged"] {
        let mut server = Server::with_writes(1);
        server.delete(prefix);
        server.check();
        server.check();
        assert_eq!(server.states, [FileState::Deleted, FileState::Intact], "{prefix:?}");
        assert_eq!(server.last_after_a_loss_of_power(), 1, "{prefix:?}");
        server.write();
        assert_eq!(server.last_after_a_loss_of_power(), 2, "{prefix:?}");
    }
}

#[test]
fn files_that_no_start_needs_may_be_deleted() {
    let mut server = Server::with_writes(20);
    assert!(server.disk.vanish(Dir::Snapshots, "snapshot.0"));
    assert!(server.disk.vanish(Dir::Logs, "log.1"));
    server.check();
    assert_eq!(server.states, []);
}

#[test]
fn a_truncation_that_finds_the_files_deleted_leaves_a_lost_tail() {
    let mut server = Server::with_writes(2);
    server.delete("");
    let all = server.execute(Op::Request(DiskRequest::TruncateLog(Zxid(1))));
    let reloaded = all.into_iter().find_map(|done| match done {
        Done::Input(Input::Reloaded(_, history)) => Some((history.last_zxid, history.lost_tail)),
        _ => None,
    });
    assert_eq!(reloaded, Some((Zxid::ZERO, Some(Zxid(1)))));
    assert_eq!(server.watermark_after_a_loss_of_power(), Zxid(1));
}

/// Otherwise the member would restart with the newest epoch and no history, and win the election.
#[test]
fn an_epoch_that_is_saved_before_the_next_check_leaves_a_lost_tail() {
    let mut server = Server::with_writes(2);
    server.delete("");
    server.execute(Op::Request(DiskRequest::SaveAcceptedEpoch(3)));
    server.execute(Op::Request(DiskRequest::SaveCurrentEpoch(3)));
    assert_eq!(server.watermark_after_a_loss_of_power(), Zxid(2));
}

/// Otherwise the member would restart from that snapshot, and vote as if it had acknowledged no more.
#[test]
fn a_snapshot_that_is_published_before_the_next_check_does_not_hide_the_deletion() {
    for writes_during_snapshot in [0, 1] {
        let mut server = Server::with_writes(1);
        let job = server.execute(Op::Snapshot).into_iter().find_map(|done| match done {
            Done::TakeSnapshot(job) => Some(job),
            _ => None,
        });
        let history = job.as_ref().unwrap().history();
        let SnapshotStep::Complete(complete) = job.unwrap().run().unwrap() else {
            panic!("the snapshot was abandoned")
        };
        (0..writes_during_snapshot).for_each(|_| server.write());
        ["log.", "snapshot.", "acknowledged"].into_iter().for_each(|prefix| server.delete(prefix));
        server.execute(Op::Publish { history, complete: Some(complete) });
        if writes_during_snapshot == 0 {
            server.write();
            assert_eq!(server.last_after_a_loss_of_power(), 2);
        } else {
            assert_eq!(server.watermark_after_a_loss_of_power(), Zxid(2));
        }
    }
}

#[test]
fn a_restored_watermark_covers_the_log_even_without_force_sync() {
    let disk = MemDisk::with_two_directories("server");
    let options = LogOptions { force_sync: false, ..store_settings().log };
    let mut log = TxnLog::open(disk.clone(), options, Zxid(2)).unwrap();
    assert!(disk.vanish(Dir::Logs, acknowledged::ACKNOWLEDGED));
    EpochFiles::new(disk.clone()).save_current(3, &mut log).unwrap();
    assert!(matches!(acknowledged::read(&disk), Ok(Found::Intact(it)) if it.zxid == Zxid(2)));
}

#[test]
fn a_member_without_history_files_does_not_keep_its_current_epoch() {
    let disk = MemDisk::new("member");
    disk.put(Dir::Snapshots, "currentEpoch", b"3");
    for _ in 0..2 {
        let epochs = server(&disk, Some(member_config())).epochs.unwrap();
        assert_eq!((epochs.accepted, epochs.current), (3, 0));
    }
}
