//! Restores on a standalone server, and snapshots of a tree that is ahead of the log.

use oxkeeper_node::{Done, Event, Op, SnapshotStep, Started, load_state};
use oxkeeper_proto::{Epochs, Zxid};
use oxkeeper_replica::Input;
use oxkeeper_replica::replica::Restored;
use oxkeeper_state::State;
use oxkeeper_storage::{ClosedDirectory, MemDisk};
use oxkeeper_zab::{DiskRequest, HistoryRelation};

use crate::common;
use crate::common::{Calls, NOW, names, standalone};

/// Starts the restore of a backup that was taken at `zxid`. Returns the work for the disk.
fn restore(server: &mut Started<MemDisk>, zxid: Zxid) -> Vec<DiskRequest> {
    let mut backup = State::new(1);
    backup.set_last_zxid(zxid);
    let mut calls = Calls::default();
    server.node.handle(NOW, Event::Input(Input::Restore(Box::new(backup))));
    server.node.finish(NOW, &mut calls);
    calls.requests
}

/// Executes `ops` and any snapshot that they start, and passes the results to the node.
fn execute(server: &mut Started<MemDisk>, mut ops: Vec<Op<MemDisk>>) {
    while !ops.is_empty() {
        let Started { store, node, .. } = server;
        let batch = std::mem::take(&mut ops);
        let mut done = |done| match done {
            Done::Input(input) => node.handle(NOW, Event::Input(input)),
            Done::TakeSnapshot(job) => {
                let history = job.history();
                let SnapshotStep::Complete(complete) = job.run().unwrap() else { panic!() };
                ops.push(Op::Publish { history, complete: Some(complete) });
            }
            _ => {}
        };
        store.execute(batch, &mut done).unwrap();
    }
}

#[test]
fn a_standalone_server_goes_on_in_an_epoch_above_the_backups() {
    let disk = MemDisk::new("d");
    let mut server = standalone(&disk);
    let requests = restore(&mut server, Zxid::new(70, 9));
    execute(&mut server, requests.into_iter().map(Op::Request).collect());
    assert!(server.node.replica().is_serving());
    assert_eq!(standalone(&disk).shared.state.read().last_zxid(), Zxid::new(71, 0));
}

#[test]
fn a_second_restore_does_not_disturb_the_one_in_progress() {
    let mut server = standalone(&MemDisk::new("d"));
    let requests = restore(&mut server, Zxid::new(3, 1));
    assert!(restore(&mut server, Zxid::new(9, 1)).is_empty());
    execute(&mut server, requests.into_iter().map(Op::Request).collect());
    assert!(server.node.replica().is_serving());
    assert_eq!(server.node.replica().restored(), Restored::Done);
    assert_eq!(server.shared.state.read().last_zxid().epoch(), 4);
}

/// An observer with `syncEnabled=false` writes acceptedEpoch, but neither a log nor currentEpoch.
#[test]
fn a_snapshot_that_is_ahead_of_the_log_and_the_epoch_files_does_not_prevent_a_start() {
    let disk = MemDisk::new("d");
    let mut server = standalone(&disk);
    let epochs = ClosedDirectory::new(disk.clone());
    epochs.load_epochs(Zxid::ZERO).unwrap();
    let before = [DiskRequest::SaveAcceptedEpoch(5), DiskRequest::SaveCurrentEpoch(2)];
    execute(&mut server, before.map(Op::Request).into());
    server.shared.state.write().set_last_zxid(Zxid::new(5, 8));
    execute(&mut server, vec![Op::Snapshot]);
    let loaded = load_state(&disk, &common::store_settings().load, &|_| {}).unwrap();
    assert_eq!(loaded.history.last_zxid, Zxid::new(5, 8));
    assert_eq!(
        epochs.load_epochs(loaded.history.last_zxid).unwrap(),
        Epochs { accepted: 5, current: 5 }
    );
}

#[test]
fn a_leaders_tree_is_not_published_among_the_files_of_the_history_that_it_replaces() {
    let disk = MemDisk::new("d");
    let mut server = standalone(&disk);
    server.shared.state.write().set_last_zxid(Zxid::new(0, 8));
    execute(
        &mut server,
        vec![Op::Request(DiskRequest::Replacing(HistoryRelation::Unknown)), Op::Snapshot],
    );
    assert_eq!(names(&disk, "snapshot."), ["snapshot.0"]);
}
