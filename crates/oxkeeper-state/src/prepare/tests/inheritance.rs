//! The inheritance of ACLs below a znode that has the marker.

use oxkeeper_proto::client::{AclEntry, OPEN_UNSAFE};
use oxkeeper_proto::{Acl, ErrorCode, OpCode};

use super::world::*;
use crate::Outcome;
use crate::prepare::{PrepareSettings, Prepared};

/// Everybody may do everything except deleting, and children inherit that.
fn marked() -> Vec<AclEntry<'static>> {
    vec![entry(23, "world", "anyone"), entry(0, "ip", "0.0.0.3")]
}

fn stored() -> Vec<Acl> {
    vec![Acl::new(23, "world", "anyone"), Acl::inheritance_marker()]
}

fn with_marked_app(mut world: World) -> World {
    world.run(OpCode::Create, &create_with("/app", None, Some(marked()), 0));
    world
}

#[test]
fn every_kind_of_create_inherits() {
    let mut world = with_marked_app(World::new());
    for (op, path, request) in [
        (OpCode::Create, "/app/s0000000000", create("/app/s", None, 2)),
        (OpCode::Create, "/app/plain", create("/app/plain", None, 0)),
        (OpCode::Create2, "/app/plain/e", create("/app/plain/e", None, 1)),
        (OpCode::CreateContainer, "/app/c", create("/app/c", None, 4)),
        (OpCode::CreateTtl, "/app/t", create_ttl("/app/t", 5, 1000)),
        (OpCode::CreateIfNotExists, "/app/k", create("/app/k", None, 0)),
    ] {
        world.run(op, &request);
        assert_eq!(world.acl(path), stored(), "{path}");
    }
}

#[test]
fn any_other_acl_is_kept_and_set_acl_never_inherits() {
    let mut world = with_marked_app(World::new());
    let twice = vec![entry(31, "world", "anyone"); 2];
    world.run(OpCode::Create, &create_with("/app/twice", None, Some(twice), 0));
    world.run(OpCode::Create, &create_with("/app/own", None, anyone(15), 0));
    world.make("/app/twice/child");
    world.make("/app/set");
    world.run(OpCode::SetAcl, &set_acl("/app/set", anyone(31), -1));
    assert_eq!(world.acl("/app/own"), [Acl::new(15, "world", "anyone")]);
    for path in ["/app/twice", "/app/twice/child", "/app/set"] {
        assert_eq!(world.acl(path), OPEN_UNSAFE, "{path}");
    }
}

#[test]
fn an_entry_with_permissions_is_no_marker() {
    let mut world = World::new();
    let acl = vec![entry(31, "world", "anyone"), entry(1, "ip", "0.0.0.3")];
    world.run(OpCode::Create, &create_with("/app", None, Some(acl), 0));
    world.make("/app/child");
    assert_eq!(world.acl("/app/child"), OPEN_UNSAFE);
}

#[test]
fn uncommitted_changes_count_also_inside_a_multi() {
    let mut world = World::new();
    world.make("/app");
    let plain = |path| (OpCode::Create, create(path, None, 0));
    let requests = [
        plain("/app/before"),
        (OpCode::SetAcl, set_acl("/app", Some(marked()), -1)),
        (OpCode::Multi, multi(&[plain("/app/a"), plain("/app/a/b")])),
        (OpCode::SetAcl, set_acl("/app", anyone(31), -1)),
        plain("/app/after"),
    ];
    for prepared in requests.map(|(op, body)| world.prepare(SESSION, op.code(), &body)) {
        let Prepared::Txn(payload) = prepared else { panic!("a request was refused") };
        world.apply(&payload);
    }
    assert_eq!(world.acl("/app/a/b"), stored());
    assert_eq!(world.acl("/app/before"), OPEN_UNSAFE);
    assert_eq!(world.acl("/app/after"), OPEN_UNSAFE);
}

#[test]
fn the_inherited_acl_counts_for_the_size_of_the_transaction() {
    let settings = PrepareSettings { max_txn_bytes: 2000, ..Default::default() };
    let mut world = World::with_settings(settings);
    let long = format!("{}:hash", "u".repeat(1200));
    let acl = [marked(), vec![entry(31, "digest", &long)]].concat();
    world.run(OpCode::Create, &create_with("/app", None, Some(acl), 0));
    let outcome = world.run(OpCode::Create, &create("/app/large", Some(&[0; 1000]), 0));
    assert_eq!(outcome, Outcome::Failed(ErrorCode::BadArguments.code()));
}
