//! Tests of the disk queue and of snapshot streams, on an in-memory disk.

use oxkeeper_node::{Done, Op, SnapshotStep, Started, StepSize, StreamStep, load_state};
use oxkeeper_proto::txn::{CreateMode, CreateTxn, Payload, Txn, TxnHeader};
use oxkeeper_proto::{Acl, OpCode, Zxid};
use oxkeeper_replica::Input;
use oxkeeper_state::State;
use oxkeeper_storage::{ClosedDirectory, MemDisk, PurgeStep, StorageError};
use oxkeeper_zab::{DiskRequest, History, HistoryRelation, Input as Z, Proposal};

use crate::common::{NOW, names, standalone, store_settings};

/// A transaction that changes nothing.
fn proposal(counter: u32) -> Proposal {
    let zxid = Zxid::new(0, counter);
    let header = TxnHeader { client_id: 7, cxid: 1, zxid: zxid.0, time_ms: 1, kind: -1 };
    let payload = Payload { header, txn: Txn::Error(-101), digest: None, author: &[] };
    let mut bytes = Vec::new();
    payload.encode(&mut bytes);
    Proposal { zxid, payload: bytes.into() }
}

fn append(counter: u32) -> Op<MemDisk> {
    Op::Request(DiskRequest::Append(proposal(counter)))
}

/// Executes `ops`. Returns their results as text, and the snapshot jobs that they started.
fn run(
    started: &mut Started<MemDisk>,
    ops: Vec<Op<MemDisk>>,
) -> Result<(Vec<String>, Vec<oxkeeper_node::SnapshotJob<MemDisk>>), StorageError> {
    let (mut texts, mut jobs) = (Vec::new(), Vec::new());
    started.store.execute(ops, &mut |done| match done {
        Done::Input(Input::Zab(Z::Flushed(zxid))) => texts.push(format!("flushed {zxid}")),
        Done::Input(Input::Zab(Z::AcceptedEpochSaved(epoch))) => {
            texts.push(format!("accepted {epoch}"));
        }
        Done::Input(Input::Reloaded(_, history)) => {
            texts.push(format!("reloaded {}", history.last_zxid));
        }
        Done::Published { zxid, .. } => texts.push(format!("published {zxid}")),
        Done::TakeSnapshot(job) => jobs.push(job),
        _ => {}
    })?;
    Ok((texts, jobs))
}

/// Appends and applies enough transactions for a snapshot, up to `last`, and returns that snapshot.
fn grow_to(server: &mut Started<MemDisk>, last: u32) -> oxkeeper_node::SnapshotJob<MemDisk> {
    run(server, (last - 3..=last).map(append).collect()).unwrap();
    server.shared.state.write().set_last_zxid(Zxid::new(0, last));
    run(server, Vec::new()).unwrap().1.pop().expect("snapCount is reached")
}

fn publish(server: &mut Started<MemDisk>, job: oxkeeper_node::SnapshotJob<MemDisk>) {
    let history = job.history();
    let SnapshotStep::Complete(complete) = job.run().unwrap() else { panic!("not complete") };
    run(server, vec![Op::Publish { history, complete: Some(complete) }]).unwrap();
}

#[test]
fn the_newest_snapshot_reaches_the_newest_log_however_late_the_commits_are() {
    for lag in 0..8 {
        let disk = MemDisk::new("d");
        let mut server = standalone(&disk);
        let mut counter = 0;
        let job = loop {
            counter += 1;
            assert!(counter < 20, "no snapshot begins with a lag of {lag}");
            let applied = u32::saturating_sub(counter - 1, lag);
            server.shared.state.write().set_last_zxid(Zxid::new(0, applied));
            if let Some(job) = run(&mut server, vec![append(counter)]).unwrap().1.pop() {
                break job;
            }
        };
        publish(&mut server, job);
        assert_eq!(names(&disk, "snapshot."), ["snapshot.0", "snapshot.3"], "lag {lag}");
        assert_eq!(names(&disk, "log.")[..2], ["log.1", "log.4"]);
    }
}

#[test]
fn a_snapshot_does_not_wait_for_transactions_that_were_truncated() {
    let mut server = standalone(&MemDisk::new("d"));
    assert!(run(&mut server, (1..=4).map(append).collect()).unwrap().1.is_empty());
    run(&mut server, vec![Op::Request(DiskRequest::Truncate(Zxid::new(0, 2)))]).unwrap();
    server.shared.state.write().set_last_zxid(Zxid::new(0, 2));
    let epoch = Op::Request(DiskRequest::SaveCurrentEpoch(1));
    assert_eq!(run(&mut server, vec![epoch]).unwrap().1.len(), 1);
}

#[test]
fn appends_are_durable_before_a_later_operation_begins() {
    let mut server = standalone(&MemDisk::new("d"));
    let save = Op::Request(DiskRequest::SaveAcceptedEpoch(3));
    let (texts, _) = run(&mut server, vec![append(1), append(2), save, append(3)]).unwrap();
    assert_eq!(texts, ["flushed 0x2", "accepted 3", "flushed 0x3"]);
}

#[test]
fn a_snapshot_of_a_replaced_history_is_not_published() {
    let cut = Zxid::new(0, 2);
    // A reload also removes the snapshot's temporary file. The other two requests leave it.
    for (request, answers) in [
        (DiskRequest::Truncate(cut), &["reloaded 0x2"][..]),
        (DiskRequest::TruncateLog(cut), &[]),
        (DiskRequest::Replacing(HistoryRelation::Unknown), &[]),
    ] {
        let disk = MemDisk::new("d");
        let mut server = standalone(&disk);
        let job = grow_to(&mut server, 4);
        let history = job.history();
        let SnapshotStep::Complete(complete) = job.run().unwrap() else { panic!("not complete") };
        let publish = Op::Publish { history, complete: Some(complete) };
        let (texts, _) = run(&mut server, vec![Op::Request(request), publish]).unwrap();
        assert_eq!(texts, answers);
        assert_eq!(names(&disk, "snapshot."), ["snapshot.0"]);
    }
}

#[test]
fn a_snapshot_whose_tree_is_replaced_under_it_is_given_up() {
    let disk = MemDisk::new("d");
    let mut server = standalone(&disk);
    let mut job = grow_to(&mut server, 4);
    let small = StepSize { nodes: 1, bytes: 1, chunk: 1 };
    assert!(matches!(job.step(small).unwrap(), SnapshotStep::More));
    replace_tree(&mut server);
    assert!(matches!(job.step(small).unwrap(), SnapshotStep::Outdated));
}

#[test]
fn a_stream_whose_tree_is_replaced_under_it_never_comes_to_its_end() {
    let mut server = standalone(&MemDisk::new("d"));
    // Simulator seed 7007767: a stream that had not made its first step sent the new tree.
    for steps in [0, 1] {
        let of = server.shared.state_id();
        let mut stream = oxkeeper_node::TreeStream::new(server.shared.clone(), of);
        let mut bytes = Vec::new();
        for _ in 0..steps {
            assert_eq!(stream.step(1, 1, &mut bytes), StreamStep::More);
        }
        replace_tree(&mut server);
        let sent = bytes.len();
        assert_eq!(stream.step(100, 100_000, &mut bytes), StreamStep::Outdated);
        assert_eq!(bytes.len(), sent, "nothing of the new tree went out");
    }
}

/// Applies a transaction to the server's state, without logging it.
fn apply(server: &Started<MemDisk>, txn: Txn<'_>) {
    let mut state = server.shared.state.write();
    let zxid = state.last_zxid().0 + 1;
    let header = TxnHeader { client_id: 7, cxid: 1, zxid, time_ms: 1, kind: txn.kind() };
    state.apply(&Payload { header, txn, digest: None, author: &[] }, &mut (), false);
}

/// Creates `count` znodes of 1 MiB.
fn create_large_znodes(server: &Started<MemDisk>, count: usize) {
    let data = vec![7; 1 << 20];
    for number in 0..count {
        let create = CreateTxn {
            op: OpCode::Create,
            path: format!("/{number}").into(),
            data: Some(&data),
            acl: Acl::open_unsafe().into(),
            mode: CreateMode::Persistent,
            parent_cversion: -1,
        };
        apply(server, Txn::Create(create));
    }
}

fn delete_large_znodes(server: &Started<MemDisk>, count: usize) {
    for number in 0..count {
        apply(server, Txn::Delete { op: OpCode::Delete, path: format!("/{number}").into() });
    }
}

#[test]
fn a_stalled_stream_or_snapshot_is_given_up_before_it_holds_a_copy_of_a_large_tree() {
    let mut server = standalone(&MemDisk::new("d"));
    create_large_znodes(&server, 70);
    let mut job = run(&mut server, vec![Op::Snapshot]).unwrap().1.pop().unwrap();
    let mut stream =
        oxkeeper_node::TreeStream::new(server.shared.clone(), server.shared.state_id());
    let small = StepSize { nodes: 1, bytes: 1, chunk: 1 };
    assert!(matches!(job.step(small).unwrap(), SnapshotStep::More));
    assert_eq!(stream.step(1, 1, &mut Vec::new()), StreamStep::More);
    delete_large_znodes(&server, 70);
    assert!(matches!(job.step(small).unwrap(), SnapshotStep::Outdated));
    assert_eq!(stream.step(1, 1, &mut Vec::new()), StreamStep::Outdated);
}

#[test]
fn a_snapshot_does_not_pause_while_it_has_a_backlog() {
    let mut server = standalone(&MemDisk::new("d"));
    create_large_znodes(&server, 6);
    let mut job = run(&mut server, vec![Op::Snapshot]).unwrap().1.pop().unwrap();
    let one_znode = StepSize { nodes: 1, bytes: 1, chunk: 1 };
    // These steps write the two entries of the ACL table, and the root.
    for _ in 0..3 {
        assert!(matches!(job.step(one_znode).unwrap(), SnapshotStep::More));
    }
    delete_large_znodes(&server, 6);
    let mut pauses = 0;
    while matches!(job.step(one_znode).unwrap(), SnapshotStep::More) {
        pauses += 1;
    }
    // Nine znodes are left. The first three large ones are written together, the last ends the job.
    assert_eq!(pauses, 6);
}

/// A server with 24 transactions, and a snapshot every few of them.
fn with_snapshots(disk: &MemDisk) -> Started<MemDisk> {
    let mut server = standalone(disk);
    for round in 1..=6 {
        let job = grow_to(&mut server, round * 4);
        publish(&mut server, job);
    }
    server
}

fn purge(server: &mut Started<MemDisk>) {
    let mut job = server.store.open().unwrap().purger().job(3);
    while job.step(1).unwrap() == PurgeStep::More {}
}

#[test]
fn a_purge_keeps_the_files_that_a_start_needs() {
    let disk = MemDisk::new("d");
    let mut server = with_snapshots(&disk);
    let before = names(&disk, "snapshot.").len();
    purge(&mut server);
    assert!(before > 3, "{before}");
    assert_eq!(names(&disk, "snapshot.").len(), 3);
    drop(server);
    let loaded = load_state(&disk, &store_settings().load, &|_| {}).unwrap();
    assert_eq!(loaded.history.last_zxid, Zxid::new(0, 24));
}

/// A truncation between two purges could remove the snapshots that the first purge relied on.
#[test]
fn a_truncation_between_two_purges_leaves_a_loadable_history() {
    let disk = MemDisk::new("d");
    let mut server = with_snapshots(&disk);
    let truncate = Op::Request(DiskRequest::Truncate(Zxid::new(0, 13)));
    purge(&mut server);
    run(&mut server, vec![truncate]).unwrap();
    purge(&mut server);
    drop(server);
    // The truncation was refused, because it needs an older snapshot that was purged.
    let loaded = load_state(&disk, &store_settings().load, &|_| {}).unwrap();
    assert_eq!(loaded.history.last_zxid, Zxid::new(0, 24));
}

#[test]
fn a_purge_in_progress_does_not_remove_the_snapshot_that_a_truncation_has_left() {
    let disk = MemDisk::new("d");
    let mut server = with_snapshots(&disk);
    let mut purge = server.store.open().unwrap().purger().job(3);
    assert_eq!(purge.step(1).unwrap(), PurgeStep::More);
    let truncate = Op::Request(DiskRequest::Truncate(Zxid::new(0, 13)));
    assert_eq!(run(&mut server, vec![truncate]).unwrap().0, ["reloaded 0xd"]);
    assert!((0..100).any(|_| purge.step(1).unwrap() != PurgeStep::More));
    assert_eq!(names(&disk, "snapshot."), ["snapshot.4", "snapshot.8", "snapshot.c"]);
}

#[test]
fn a_purge_removes_nothing_after_a_truncation_has_failed_halfway() {
    let disk = MemDisk::new("d");
    let mut server = with_snapshots(&disk);
    let mut purge = server.store.open().unwrap().purger().job(3);
    disk.fail_sync(1);
    let truncate = Op::Request(DiskRequest::Truncate(Zxid::new(0, 13)));
    assert!(run(&mut server, vec![truncate]).is_err());
    let before = names(&disk, "snapshot.");
    assert!((0..100).all(|_| purge.step(1).unwrap() == PurgeStep::More));
    assert_eq!(names(&disk, "snapshot."), before);
}

#[test]
fn large_tables_are_written_in_bounded_steps() {
    let disk = MemDisk::new("d");
    let mut server = standalone(&disk);
    for session in 1..=5_000 {
        let txn = Txn::CreateSession { timeout_ms: 4000 };
        let header =
            TxnHeader { client_id: session, cxid: 0, zxid: session, time_ms: 1, kind: txn.kind() };
        server.shared.state.write().apply(
            &Payload { header, txn, digest: None, author: &[] },
            &mut (),
            false,
        );
    }
    let mut stream =
        oxkeeper_node::TreeStream::new(server.shared.clone(), server.shared.state_id());
    let mut bytes = Vec::new();
    assert_eq!(stream.step(100, usize::MAX, &mut bytes), StreamStep::More);
    assert_eq!(bytes.len(), 4 + 100 * 12);

    let mut job = run(&mut server, vec![Op::Snapshot]).unwrap().1.pop().unwrap();
    let mut steps = 0;
    let complete = loop {
        match job.step(StepSize { nodes: 100, bytes: 1 << 20, chunk: 1 }).unwrap() {
            SnapshotStep::Complete(complete) => break complete,
            _ => steps += 1,
        }
    };
    assert!(steps >= 50, "{steps}");
    ClosedDirectory::new(disk.clone()).publish(complete.take().unwrap()).unwrap();
    let loaded = load_state(&disk, &store_settings().load, &|_| {}).unwrap();
    assert_eq!(loaded.state.sessions().len(), 5_000);
}

fn replace_tree(server: &mut Started<MemDisk>) {
    let state = Box::new(State::new(1));
    let input = Input::Reloaded(state, History::default());
    server.node.handle(NOW, oxkeeper_node::Event::Input(input));
}

#[test]
fn a_long_line_of_large_ancestors_is_streamed_in_pieces() {
    let server = standalone(&MemDisk::new("d"));
    let (data, paths) = (vec![1; 1 << 20], (1..=20).map(|depth| "/a".repeat(depth)));
    for path in paths.clone() {
        let create = CreateTxn {
            op: OpCode::Create,
            path: path.into(),
            data: Some(&data),
            acl: Acl::open_unsafe().into(),
            mode: CreateMode::Persistent,
            parent_cversion: -1,
        };
        apply(&server, Txn::Create(create));
    }
    let mut stream =
        oxkeeper_node::TreeStream::new(server.shared.clone(), server.shared.state_id());
    let mut out = Vec::new();
    stream.step(1, 1, &mut out);
    for path in paths.rev().take(5) {
        apply(&server, Txn::Delete { op: OpCode::Delete, path: path.into() });
    }
    let mut before = out.len();
    while stream.next_chunk(&mut out) == StreamStep::More {
        assert!(out.len() - std::mem::replace(&mut before, out.len()) < 3 << 20);
    }
    assert_eq!(out.len() >> 20, 20);
}
