//! When a tree that was loaded from a snapshot is exact, and how a fuzzy backup is repaired.

use oxkeeper_proto::snapshot::{
    BodyDecoder, Database, DigestCheck, SnapshotDigest, StatPersisted, put_node, put_nodes_end,
    put_tables,
};
use oxkeeper_proto::txn::{Payload, Txn, TxnDigest};
use oxkeeper_proto::{Acl, OpCode, Zxid};
use oxkeeper_state::{Options, RestoreRepairs, State, StateDatabase, Walk};

use crate::common::{acl, create, load, payload, plain_tree};

/// Five transactions that each create a znode, with their digests, and the state after them.
fn history() -> (Vec<Payload<'static>>, State) {
    let (mut state, mut log) = (State::new(1), Vec::new());
    for (zxid, path) in (1..).zip(["/a", "/b", "/c", "/d", "/e"]) {
        let mut payload = payload(1, zxid, create(OpCode::Create, path, zxid as i32));
        state.apply(&payload, &mut (), false);
        payload.digest = Some(TxnDigest { version: 2, tree: state.digest() as i64 });
        log.push(payload);
    }
    (log, state)
}

fn body_of(state: &State) -> Vec<u8> {
    let (mut walk, mut body) = (Walk::begin(state), Vec::new());
    walk.put_tables(&mut body);
    assert!(walk.step(state, u32::MAX, usize::MAX, &mut body));
    body
}

/// A database that has read `body` from a snapshot file named `name`.
fn database(body: &[u8], name: i64, section: Option<(Zxid, u64)>, digests: bool) -> StateDatabase {
    let mut database = StateDatabase::new(1, Options { digests, ..Options::default() });
    let (mut at, mut decoder) = (0, BodyDecoder::new(1 << 20));
    while at < body.len() {
        let (item, len) = decoder.next(&body[at..]).unwrap().unwrap();
        at += len;
        item.give(&mut database).unwrap();
    }
    let section =
        section.map(|(zxid, tree)| SnapshotDigest { zxid, version: 2, tree: tree as i64 });
    database.snapshot_loaded(Zxid(name), section).unwrap();
    database
}

#[test]
fn a_fuzzy_snapshot_is_exact_only_when_the_log_reaches_its_end() {
    let (log, live) = history();
    let body = body_of(&live);
    for section in [Some((Zxid(5), live.digest())), Some((Zxid::ZERO, 0)), None] {
        for (digests, log_end) in
            [true, false].into_iter().flat_map(|on| [(on, 2), (on, 4), (on, 5)])
        {
            let mut database = database(&body, 2, section, digests);
            for payload in &log[2..log_end] {
                assert_ne!(database.apply(payload, &[]), Ok(DigestCheck::Unequal));
            }
            let state = database.into_state();
            let case = format!("section {section:?}, digests {digests}, log to {log_end}");
            assert_eq!((state.is_exact(), state.digest_mismatches()), (log_end == 5, 0), "{case}");
        }
    }
}

/// Apache ZooKeeper changes the znodes before it records the digest, so its snapshot can hold the
/// transaction after the one that the digest section names.
#[test]
fn a_digest_section_that_lags_by_one_transaction_causes_no_mismatch() {
    let (log, live) = history();
    let before_last = log[3].digest.unwrap().tree as u64;
    let mut database = database(&body_of(&live), 2, Some((Zxid(4), before_last)), true);
    for payload in &log[2..] {
        assert_ne!(database.apply(payload, &[]), Ok(DigestCheck::Unequal));
    }
    let state = database.into_state();
    assert_eq!((state.is_verified(), state.digest_mismatches()), (true, 0));
}

/// Loads a snapshot whose digest section names zxid 5, but which already lacks `/a/child`, whose
/// delete has zxid 6. The parent was written before that, so no stat shows the delete. Returns the
/// state after zxid 5, and the delete.
fn snapshot_with_a_hidden_delete() -> (State, Payload<'static>) {
    let (mut live, mut log) = (State::new(1), Vec::new());
    let creates = [("/a", 1), ("/b", 2), ("/c", 3), ("/a/child", 1), ("/d", 4)];
    for (zxid, (path, cversion)) in (1..).zip(creates) {
        let mut payload = payload(1, zxid, create(OpCode::Create, path, cversion));
        live.apply(&payload, &mut (), false);
        payload.digest = Some(TxnDigest { version: 2, tree: live.digest() as i64 });
        log.push(payload);
    }
    let section = Some((Zxid(5), live.digest()));
    let delete = || Txn::Delete { op: OpCode::Delete, path: "/a/child".into() };
    // With the zxid of the create, the delete leaves the parent's stat as it is.
    let mut fuzzy = load(&body_of(&live), Zxid(5)).unwrap();
    fuzzy.apply(&payload(1, 4, delete()), &mut (), false);
    let mut delete = payload(1, 6, delete());
    live.apply(&delete, &mut (), false);
    delete.digest = Some(TxnDigest { version: 2, tree: live.digest() as i64 });

    let mut database = database(&body_of(&fuzzy), 4, section, true);
    database.apply(&log[4], &[]).unwrap();
    (database.into_state(), delete)
}

#[test]
fn a_delete_right_after_the_digest_section_causes_no_mismatch() {
    let (mut state, delete) = snapshot_with_a_hidden_delete();
    state.apply(&delete, &mut (), false);
    assert!(state.is_verified());
    let mismatches = (state.first_digest_mismatch(), state.last_digest_mismatch());
    assert_eq!((state.digest_mismatches(), mismatches), (0, (None, None)));
}

#[test]
fn a_tree_that_differs_from_the_digest_section_is_reported_unless_the_next_record_matches() {
    let (mut state, _) = snapshot_with_a_hidden_delete();
    let first = |state: &State| state.first_digest_mismatch().map(|mismatch| mismatch.zxid);
    assert_eq!((state.digest_mismatches(), first(&state)), (1, Some(Zxid(5))));
    let mut other = payload(1, 6, Txn::Error(-101));
    let expected = state.first_digest_mismatch().unwrap().expected;
    other.digest = Some(TxnDigest { version: 2, tree: expected as i64 });
    state.apply(&other, &mut (), false);
    assert_eq!((state.digest_mismatches(), first(&state)), (2, Some(Zxid(5))));
}

#[test]
fn a_snapshot_without_traces_of_later_transactions_is_exact_without_a_log() {
    let (_, mut live) = history();
    live.set_config_node(b"server.1=...", Zxid::new(9, 0).0, 1, &mut ());
    // No section, and the stale one of a leader that has just begun.
    for section in [None, Some((Zxid(4), 77))] {
        for digests in [true, false] {
            let mut state = database(&body_of(&live), 5, section, digests).into_state();
            assert!(state.is_exact() && !state.is_verified(), "{section:?} {digests}");
            state.note_snapshot_end(Zxid(6));
            assert!(!state.is_exact());
            state.apply(&payload(1, 6, Txn::Error(-101)), &mut (), false);
            assert!(state.is_exact());
        }
    }
    let empty = State::new(1);
    assert!(database(&body_of(&empty), 0, Some((Zxid::ZERO, 0)), true).into_state().is_exact());
}

#[test]
fn a_streamed_tree_is_still_not_exact_after_it_is_saved_and_loaded() {
    let (_, live) = history();
    let streamed = load(&body_of(&live), Zxid(5)).unwrap();
    let section = Walk::begin(&streamed).finish(&streamed).digest;
    let mut state = database(&body_of(&streamed), 5, section, true).into_state();
    assert!(!state.is_exact());
    let mut next = payload(1, 6, Txn::Error(-101));
    next.digest = Some(TxnDigest { version: 2, tree: live.digest() as i64 });
    state.apply(&next, &mut (), false);
    assert!(state.is_verified());
}

#[test]
fn a_snapshot_of_an_unfinished_replay_is_fuzzy_up_to_the_same_zxid() {
    let (_, live) = history();
    let section = Some((Zxid(5), live.digest()));
    let state = database(&body_of(&live), 2, section, true).into_state();
    let walk = Walk::begin(&state);
    let end = walk.finish(&state);
    assert_eq!((walk.zxid(), end.digest, end.last_zxid), (Zxid(2), section, Zxid(5)));
}

#[test]
fn a_streamed_tree_is_exact_when_it_is_marked_and_then_reports_mismatches() {
    let (_, live) = history();
    let mut state = load(&body_of(&live), Zxid(5)).unwrap();
    assert!(!state.is_exact());
    state.mark_exact();
    assert!(state.is_exact());
    let mut wrong = payload(1, 6, Txn::CreateSession { timeout_ms: 4000 });
    wrong.digest = Some(TxnDigest { version: 2, tree: 5 });
    state.apply(&wrong, &mut (), false);
    assert_eq!(state.digest_mismatches(), 1);
}

#[test]
fn a_fuzzy_backup_loses_its_orphaned_ephemerals_and_opens_no_acl() {
    let (mut body, known) = (Vec::new(), acl(1));
    put_tables(&mut body, [(7, 4000)].into_iter(), [(1, &known[..])].into_iter());
    let stat = |ephemeral_owner, aversion| StatPersisted {
        czxid: 9,
        ephemeral_owner,
        aversion,
        ..StatPersisted::default()
    };
    put_node(&mut body, "", Some(b""), -1, &StatPersisted::default());
    put_node(&mut body, "/owned", None, 1, &stat(7, 1));
    put_node(&mut body, "/orphan", None, 1, &stat(8, 0));
    put_node(&mut body, "/unknown-acl", None, 2, &stat(0, 0));
    put_node(&mut body, "/opened-acl", None, -1, &stat(0, 1));
    put_nodes_end(&mut body);
    let mut state = load(&body, Zxid(3)).unwrap();

    let lost_acls = vec!["/unknown-acl".to_owned(), "/opened-acl".to_owned()];
    assert_eq!(state.prepare_for_restore(), RestoreRepairs { orphaned_ephemerals: 1, lost_acls });
    assert_eq!(state.prepare_for_restore(), RestoreRepairs::default());
    assert!(state.is_verified());
    let closed = vec![Acl::new(0, "world", "anyone")];
    let acls: Vec<_> = plain_tree(&state).into_values().map(|node| node.acl).collect();
    assert_eq!(acls, [acl(0), closed.clone(), known, closed]);
    assert_eq!(load(&body_of(&state), Zxid(3)).unwrap().digest(), state.digest());
}
