//! Sessions whose ephemerals do not fit into one record, and closeSession records without a list.

use bytes::Bytes;
use oxkeeper_proto::snapshot::{BodyDecoder, StatPersisted};
use oxkeeper_proto::txn::{Payload, Txn};
use oxkeeper_proto::{OpCode, Zxid};

use super::world::*;
use crate::prepare::close::Deleted;
use crate::prepare::{PrepareSettings, Prepared};
use crate::{Change, Changes, Options, Outcome, State, StateLoader, Walk};

const LIMIT: usize = 256;
const OTHER: i64 = SESSION + 1;
const PARENTS: [&str; 3] = ["/a", "/b", "/c"];

/// A world in which [`SESSION`] owns `/a/e0` to `/c/e19`.
fn world() -> World {
    let mut world =
        World::with_settings(PrepareSettings { max_txn_bytes: LIMIT, ..Default::default() });
    PARENTS.iter().for_each(|parent| world.make(parent));
    for n in 0..20 {
        for parent in PARENTS {
            world.run(OpCode::Create, &create(&format!("{parent}/e{n}"), None, 1));
        }
    }
    world
}

/// Prepares a request and its repeated deletes, as a leader does.
fn propose(world: &mut World, session: i64, op: OpCode, body: &[u8]) -> Vec<Bytes> {
    let Prepared::Txn(payload) = world.prepare(session, op.code(), body) else { panic!("{op:?}") };
    let mut log = vec![payload];
    while world.prepare.has_repeated_deletes() {
        world.zxid += 1;
        log.push(world.prepare.repeated_deletes(&world.state, Zxid(world.zxid), world.time_ms));
    }
    assert!(log.iter().all(|payload| payload.len() <= LIMIT));
    log
}

fn replay(state: &mut State, log: &[Bytes]) {
    for payload in log {
        state.apply(&Payload::decode(payload).unwrap(), &mut (), false);
    }
}

fn load(body: &[u8], zxid: Zxid) -> State {
    let mut loader = StateLoader::new(2, Options::default());
    let (mut at, mut decoder) = (0, BodyDecoder::new(LIMIT));
    while at < body.len() {
        let (item, len) = decoder.next(&body[at..]).unwrap().unwrap();
        at += len;
        item.give(&mut loader).unwrap();
    }
    loader.finish(zxid).unwrap()
}

#[test]
fn a_large_session_ends_in_one_transaction_that_fits() {
    let mut world = world();
    let log = propose(&mut world, SESSION, OpCode::CloseSession, &[]);
    assert_eq!(log[0][32..36], [0xff; 4], "the list is null");
    let close = Payload::decode(&log[0]).unwrap();
    assert!(close.digest.is_some());
    assert_eq!(world.apply(&log[0]), Outcome::SessionClosed);
    assert_eq!(world.state.ephemerals_count(), 0);
    let mut repeated = 0;
    for payload in &log[1..] {
        let Payload { header, txn: Txn::Multi(deletes), .. } = Payload::decode(payload).unwrap()
        else {
            panic!("repeated deletes are multis")
        };
        assert_eq!((header.client_id, header.cxid), (0, 0), "they answer no request");
        repeated += deletes.len();
        world.apply(payload);
    }
    assert_eq!(repeated, 60);
    for parent in PARENTS {
        assert_eq!((world.stat(parent).num_children, world.stat(parent).cversion), (0, 40));
    }
}

#[test]
fn a_list_is_written_exactly_if_it_fits() {
    let close = |limit| {
        let mut world = world();
        world.prepare.settings_mut().max_txn_bytes = limit;
        let Prepared::Txn(payload) = world.prepare(SESSION, OpCode::CloseSession.code(), &[])
        else {
            panic!("a close is never refused")
        };
        (payload.len(), world.prepare.has_repeated_deletes())
    };
    let (needed, _) = close(usize::MAX);
    assert_eq!([close(needed), close(needed - 1)], [(needed, false), (48, true)]);
}

#[test]
fn requests_around_a_large_close_see_its_effects_before_it_is_applied() {
    let mut world = world();
    let steps = [
        (SESSION, OpCode::Create, create("/a/late", None, 1)),
        (SESSION, OpCode::SetData, set_data("/a/e1", Some(b"x"), 0)),
        (OTHER, OpCode::Delete, delete("/b/e2", -1)),
        (OTHER, OpCode::Create, create("/b/e2", None, 1)),
        (SESSION, OpCode::CloseSession, vec![]),
        (SESSION, OpCode::CloseSession, vec![]),
        (OTHER, OpCode::Delete, delete("/a", -1)),
        (OTHER, OpCode::Create, create("/c/e3", None, 0)),
    ];
    let mut log = Vec::new();
    for (session, op, body) in steps {
        log.extend(propose(&mut world, session, op, &body));
    }
    for payload in log {
        let outcome = world.apply(&payload);
        assert!(!matches!(outcome, Outcome::Failed(_)), "{outcome:?}");
    }
    assert_eq!(world.state.tree.lookup("/a"), None);
    assert_eq!((world.stat("/b").num_children, world.stat("/c").num_children), (1, 1));
    assert_eq!(world.stat("/b/e2").ephemeral_owner, OTHER);
}

#[test]
fn another_request_discards_repeated_deletes() {
    let mut world = world();
    world.prepare(SESSION, OpCode::CloseSession.code(), &[]);
    assert!(world.prepare.has_repeated_deletes());
    world.prepare(OTHER, OpCode::Create.code(), &create("/a/e0", None, 0));
    assert!(!world.prepare.has_repeated_deletes());
}

#[test]
fn a_large_close_is_replayed_exactly_wherever_the_snapshot_was() {
    for written in 0..world().state.tree.len() as u32 {
        let mut world = world();
        let (mut walk, mut body) = (Walk::begin(&world.state), Vec::new());
        walk.imitate_fuzzy();
        walk.put_tables(&mut body);
        assert!(!walk.step(&world.state, written, usize::MAX, &mut body));
        let log = propose(&mut world, SESSION, OpCode::CloseSession, &[]);
        replay(&mut world.state, &log);
        assert!(walk.step(&world.state, u32::MAX, usize::MAX, &mut body));
        let mut loaded = load(&body, walk.zxid());
        replay(&mut loaded, &log);
        assert_eq!(loaded.digest(), world.state.digest(), "after {written} znodes");
    }
}

/// Apache ZooKeeper's snapshots also hold znodes that were created after the snapshot began.
#[test]
fn a_replay_restores_a_znode_that_another_session_created_after_a_large_close() {
    let mut world = world();
    let mut log =
        propose(&mut world, SESSION, OpCode::SetData, &set_data("/b/e7", Some(b"old"), 0));
    log.extend(propose(&mut world, SESSION, OpCode::CloseSession, &[]));
    log.extend(propose(&mut world, OTHER, OpCode::Create, &create("/b/e7", Some(b"new"), 1)));
    replay(&mut world.state, &log);
    let digest = world.state.digest();
    let (mut walk, mut body) = (Walk::begin(&world.state), Vec::new());
    walk.put_tables(&mut body);
    assert!(walk.step(&world.state, u32::MAX, usize::MAX, &mut body));
    let mut loaded = load(&body, Zxid(world.zxid - log.len() as i64));
    replay(&mut loaded, &log);
    assert_eq!(loaded.tree.data(loaded.tree.lookup("/b/e7").unwrap()), Some(&b"new"[..]));
    assert_eq!(loaded.digest(), digest);
}

#[test]
fn changed_and_new_ephemerals_are_repeated_first() {
    let repeated = |max_bytes, max_optional_bytes| {
        let mut deleted = Deleted::with_capacity(0);
        for (czxid, version) in [(1, 0), (2, 1), (3, 0), (4, 0)] {
            let stat = StatPersisted { czxid, mzxid: czxid, version, ..Default::default() };
            deleted.add(&State::new(1).tree, None, &format!("/e{czxid}"), &stat);
        }
        deleted.into_repeated(&State::new(1).tree, max_bytes, max_optional_bytes)
    };
    // Each delete takes 15 bytes. That of `/e1` is the one that raises the parent's pzxid.
    assert_eq!(repeated(60, 45), ["/e2", "/e1", "/e4"]);
    assert_eq!(repeated(60, 0), ["/e2", "/e1"]);
    assert_eq!(repeated(15, 0), ["/e2"]);
    assert_eq!(repeated(30, 60), ["/e2", "/e1"]);
}

#[test]
fn without_close_session_txn_the_digest_follows_the_header() {
    let mut world = world();
    world.prepare.settings_mut().close_session_lists_paths = false;
    let log = propose(&mut world, SESSION, OpCode::CloseSession, &[]);
    assert_eq!(log.iter().map(Bytes::len).collect::<Vec<_>>(), [32 + 12]);
    assert!(Payload::decode(&log[0]).unwrap().digest.is_some());
    world.apply(&log[0]);
    assert_eq!(world.state.ephemerals_count(), 0);
}

#[test]
fn a_very_large_close_reports_each_deletion_once_and_updates_each_parent() {
    struct Reported(Vec<String>);
    impl Changes for Reported {
        fn changed(&mut self, change: &Change<'_>) {
            self.0.push(change.path.to_owned());
        }
    }
    let mut world = World::new();
    PARENTS.iter().for_each(|parent| world.make(parent));
    let parents = ["", "/a", "/b", "/c"];
    let mut paths: Vec<_> = (0..12_000).map(|n| format!("{}/e{n}", parents[n / 7 % 4])).collect();
    let creates: Vec<_> =
        paths.iter().map(|path| (OpCode::Create, create(path, None, 1))).collect();
    world.run(OpCode::Multi, &multi(&creates));
    world.prepare.settings_mut().max_txn_bytes = LIMIT;
    let log = propose(&mut world, SESSION, OpCode::CloseSession, &[]);
    let (close, mut deleted) = (Payload::decode(&log[0]).unwrap(), Reported(Vec::new()));
    world.state.apply(&close, &mut deleted, false);
    for parent in ["/", "/a", "/b", "/c"] {
        assert_eq!(world.stat(parent).pzxid, close.header.zxid, "{parent}");
    }
    for payload in &log[1..] {
        world.state.apply(&Payload::decode(payload).unwrap(), &mut deleted, false);
    }
    assert_eq!((world.state.digest_mismatches(), world.state.ephemerals_count()), (0, 0));
    paths.sort_unstable();
    deleted.0.sort_unstable();
    assert!(deleted.0 == paths, "{} deletions were reported", deleted.0.len());
}

#[test]
fn a_close_keeps_no_path_of_a_parent_and_repeats_only_what_its_limit_allows() {
    let mut world = World::new();
    let top = format!("/{}", "x".repeat(100));
    world.make(&top);
    for n in 10..60 {
        world.make(&format!("{top}/{n}"));
        world.run(OpCode::Create, &create(&format!("{top}/{n}/e"), None, 1));
    }
    let settings = world.prepare.settings_mut();
    (settings.max_txn_bytes, settings.max_repeated_bytes) = (LIMIT, 400);
    let mut log = propose(&mut world, SESSION, OpCode::CloseSession, &[]);
    assert_eq!(log.len(), 1 + 3, "each delete takes 118 bytes, and one fits into a record");
    assert_eq!(world.prepare.overlay.path_bytes(), 0);

    // Later requests see the parents without their children, also between two applies.
    log.extend(propose(&mut world, OTHER, OpCode::Delete, &delete(&format!("{top}/10"), -1)));
    world.apply(&log.remove(0));
    log.extend(propose(&mut world, OTHER, OpCode::Delete, &delete(&format!("{top}/59"), -1)));
    log.iter().for_each(|payload| drop(world.apply(payload)));
    assert_eq!((world.stat(&top).num_children, world.state.digest_mismatches()), (48, 0));
}

#[test]
fn the_share_of_a_list_is_above_the_whole_exactly_if_the_list_does_not_fit() {
    let mut world = world();
    let list: usize = world.state.ephemerals(SESSION).map(|path| 4 + path.len()).sum();
    let mut share = |limit| {
        world.prepare.settings_mut().max_txn_bytes = 48 + limit;
        world.prepare.list_share(&world.state, SESSION, 10)
    };
    assert_eq!([share(2 * list), share(list), share(list - 1)], [5, 10, 11]);
}
