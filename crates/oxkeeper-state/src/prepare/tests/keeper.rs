//! ClickHouse Keeper's writes, their records and their results.

use oxkeeper_proto::txn::{Payload, Txn};
use oxkeeper_proto::{Decode, Encode, ErrorCode, OpCode, Stat, Zxid};

use super::world::*;
use crate::Outcome;
use crate::prepare::{
    PrepareSettings, Prepared, WriteCost, WriteRequest, audit_records, keeper_outcome,
};

type Request = (OpCode, Vec<u8>);

fn remove_recursive(path: &str, limit: i32) -> Request {
    (OpCode::RemoveRecursive, delete(path, limit))
}

fn plain_create(path: &str) -> Request {
    (OpCode::Create, create(path, None, 0))
}

fn keeper_multi(parts: &[Request]) -> Request {
    (OpCode::KeeperMulti, multi(parts))
}

fn done(op: OpCode, path: &str, changed: &[&str]) -> Outcome {
    let changed = changed.iter().map(|path| path.to_string()).collect();
    Outcome::Keeper { op, path: path.to_owned(), changed }
}

fn failed(code: ErrorCode) -> Outcome {
    Outcome::Failed(code.code())
}

impl World {
    /// Prepares all requests before the first is applied. Returns the outcome of the last.
    fn pipeline(&mut self, requests: &[(i64, Request)]) -> Outcome {
        let mut prepare = |(session, (op, body)): &(i64, Request)| match self.prepare(
            *session,
            op.code(),
            body,
        ) {
            Prepared::Txn(payload) => payload,
            Prepared::Refused(code) => panic!("{op:?} was refused: {code}"),
        };
        let payloads: Vec<_> = requests.iter().map(&mut prepare).collect();
        let applied = payloads.iter().map(|payload| self.apply(payload)).collect::<Vec<_>>().pop();
        let txn = Payload::decode(payloads.last().unwrap()).unwrap().txn;
        let (_, (op, body)) = requests.last().unwrap();
        keeper_outcome(op.code(), body, &txn, applied.unwrap()).unwrap()
    }

    fn keeper(&mut self, request: Request) -> Outcome {
        self.pipeline(&[(SESSION, request)])
    }

    fn with_paths(paths: &[&str]) -> World {
        let mut world = World::new();
        paths.iter().for_each(|path| world.make(path));
        world
    }
}

#[test]
fn a_write_without_effect_succeeds_and_changes_nothing() {
    let mut world = World::with_paths(&["/a", "/a/b"]);
    let any = Stat::from_bytes(&[0xff; 68]).unwrap();
    let check_stat = |stat: Stat| [check("/a", -1), stat.to_bytes()].concat();
    let digest = world.state.digest();
    for (op, path, body) in [
        (OpCode::CheckNotExists, "/no/no", check("/no/no", -1)),
        (OpCode::CheckNotExists, "/a", check("/a", 7)),
        (OpCode::CheckStat, "/a", check_stat(world.stat("/a"))),
        (OpCode::CheckStat, "/a", check_stat(Stat { num_children: 1, ..any })),
        (OpCode::CreateIfNotExists, "/a", create_with("/a", Some(b"other"), None, 1)),
        (OpCode::TryRemove, "/a", delete("/a", -1)),
        (OpCode::TryRemove, "/a/b", delete("/a/b", 7)),
        (OpCode::TryRemove, "/no/no", delete("/no/no", -1)),
        (OpCode::RemoveRecursive, "/no/no", delete("/no/no", 9)),
    ] {
        assert_eq!(world.keeper((op, body)), done(op, path, &[]));
    }
    for (op, body, code) in [
        (OpCode::CheckNotExists, check("/a", 0), ErrorCode::NodeExists),
        (OpCode::CheckStat, check_stat(Stat { pzxid: 0, ..any }), ErrorCode::BadVersion),
        (OpCode::CreateIfNotExists, create("/a", None, 2), ErrorCode::BadArguments),
        (OpCode::CreateIfNotExists, create("/no/no", None, 0), ErrorCode::NoNode),
        (OpCode::RemoveRecursive, delete("/a", 1), ErrorCode::NotEmpty),
        (OpCode::RemoveRecursive, delete("/zookeeper", 9), ErrorCode::BadArguments),
        (OpCode::TryRemove, delete("a", -1), ErrorCode::BadArguments),
    ] {
        assert_eq!(world.keeper((op, body)), failed(code), "{op:?}");
    }
    assert_eq!(world.state.digest(), digest);
}

#[test]
fn a_write_without_effect_logs_a_check_that_holds_and_that_its_server_can_read() {
    for (reads_root_checks, for_absent) in [(true, "/"), (false, "/absent")] {
        let mut world = World::with_paths(&["/a"]);
        let parts = [
            (OpCode::CreateIfNotExists, create("/a", None, 0)),
            (OpCode::CheckNotExists, check("/absent", -1)),
        ];
        let (op, body) = (OpCode::KeeperMulti.code(), &multi(&parts));
        let zxid = Zxid(world.state.last_zxid().0 + 1);
        let request = WriteRequest {
            session: SESSION,
            cxid: 1,
            op,
            body,
            ids: &[],
            zxid,
            time_ms: 1,
            reads_root_checks,
        };
        let Prepared::Txn(payload) = world.prepare.prepare(&world.state, &request) else {
            panic!("the multi was refused");
        };
        let txn = Payload::decode(&payload).unwrap().txn;
        let checks = ["/a", for_absent].map(|path| Txn::Check { path: path.into(), version: 0 });
        assert_eq!(txn, Txn::Multi(checks.into()));
        let results = vec![done(parts[0].0, "/a", &[]), done(parts[1].0, "/absent", &[])];
        let outcome = keeper_outcome(op, body, &txn, world.apply(&payload));
        assert_eq!(outcome, Some(Outcome::Multi(results)));
    }
}

#[test]
fn a_recursive_removal_sees_what_is_proposed_and_not_applied() {
    let mut world = World::with_paths(&["/a", "/a/gone", "/a/again", "/a/again/old", "/ab"]);
    world.pipeline(&[(9, (OpCode::Create, create("/a/ephemeral", None, 1)))]);
    let requests = [
        (SESSION, (OpCode::Delete, delete("/a/gone", -1))),
        (SESSION, remove_recursive("/a/again", 2)),
        (SESSION, plain_create("/a/again")),
        (SESSION, plain_create("/a/again/new")),
        (SESSION, plain_create("/ab/other")),
        (9, (OpCode::CloseSession, vec![])),
        // This multi builds the index of pending children, and is rolled back.
        (SESSION, keeper_multi(&[remove_recursive("/a", 9), plain_create("/no/no")])),
        (SESSION, plain_create("/a/last")),
        (SESSION, remove_recursive("/a", 4)),
    ];
    let removed = ["/a/again/new", "/a/last", "/a/again", "/a"];
    assert_eq!(world.pipeline(&requests), done(OpCode::RemoveRecursive, "/a", &removed));
    assert_eq!((world.state.tree.lookup("/a"), world.stat("/ab").num_children), (None, 1));
}

#[test]
fn requests_after_a_pending_removal_find_none_of_its_znodes() {
    let mut world = World::with_paths(&["/a", "/a/b", "/a/b/c"]);
    world.pipeline(&[(9, (OpCode::Create, create("/a/b/ephemeral", None, 1)))]);
    let again = [plain_create("/a"), plain_create("/a/b"), plain_create("/a/b/ephemeral")];
    let requests = [
        (SESSION, remove_recursive("/a", 4)),
        (9, (OpCode::CloseSession, vec![])),
        (SESSION, keeper_multi(&again)),
        (SESSION, (OpCode::SetData, set_data("/a/b/c", None, -1))),
        (SESSION, remove_recursive("/a", 3)),
    ];
    let removed = ["/a/b/ephemeral", "/a/b", "/a"];
    assert_eq!(world.pipeline(&requests), done(OpCode::RemoveRecursive, "/a", &removed));
    assert_eq!(world.state.tree.lookup("/a"), None);
}

#[test]
fn a_multi_has_one_result_for_each_operation() {
    let mut world = World::with_paths(&["/a", "/a/b", "/c"]);
    let absent = (OpCode::CreateIfNotExists, create("/a", None, 0));
    let parts = [remove_recursive("/a", 9), (OpCode::Delete, delete("/c", -1)), absent.clone()];
    let failing = [&parts[..], &[(OpCode::CheckNotExists, check("/a", -1)), absent]].concat();
    assert_eq!(world.keeper(keeper_multi(&failing)), Outcome::MultiFailed(vec![0, 0, 0, -110, -2]));
    let refused = world.run(OpCode::Multi, &multi(&parts));
    assert_eq!(refused, failed(ErrorCode::MarshallingError));
    let outcome = world.keeper(keeper_multi(&parts));
    let removed = done(OpCode::RemoveRecursive, "/a", &["/a/b", "/a"]);
    let created = done(OpCode::CreateIfNotExists, "/a", &["/a"]);
    assert_eq!(outcome, Outcome::Multi(vec![removed, Outcome::Deleted, created]));
    let audited = audit_records(OpCode::KeeperMulti.code(), &multi(&parts), &outcome);
    let audited: Vec<_> = audited.iter().map(|it| (it.operation, it.znode.as_deref())).collect();
    let expected = [("delete", "/a/b"), ("delete", "/a"), ("delete", "/c"), ("create", "/a")];
    assert_eq!(audited, expected.map(|(operation, path)| (operation, Some(path))));
}

#[test]
fn a_subtree_stays_whole_if_a_znode_forbids_its_removal_or_it_exceeds_a_transaction() {
    let mut world = World::with_settings(PrepareSettings { max_txn_bytes: 299, ..<_>::default() });
    world.make("/a");
    (10..24).for_each(|n| world.make(&format!("/a/{n}")));
    let (op, body) = remove_recursive("/a", -1);
    assert_eq!(WriteCost::of(&world.state.tree, op, &body, 100).znodes, 15);
    assert_eq!(world.keeper((op, body.clone())), failed(ErrorCode::NotEmpty));
    world.run(OpCode::Delete, &delete("/a/10", -1));
    world.run(OpCode::SetAcl, &set_acl("/a/11", anyone(31 - 8), -1));
    assert_eq!(world.keeper((op, body.clone())), failed(ErrorCode::NoAuth));
    world.run(OpCode::Delete, &delete("/a/11", -1));
    assert!(
        matches!(world.keeper((op, body)), Outcome::Keeper { changed, .. } if changed.len() == 13)
    );
}

#[test]
fn a_higher_jute_maxbuffer_does_not_allow_a_larger_removal() {
    let settings = PrepareSettings { max_txn_bytes: 32 << 20, ..<_>::default() };
    let mut world = World::with_settings(settings);
    world.make("/a");
    (0..21).for_each(|n| world.make(&format!("/a/{n}{}", "x".repeat(100_000))));
    assert_eq!(world.keeper(remove_recursive("/a", -1)), failed(ErrorCode::NotEmpty));
}
