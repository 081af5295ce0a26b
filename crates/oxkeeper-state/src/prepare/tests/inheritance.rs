//! The inheritance of ACLs below a znode that has the marker.

use oxkeeper_proto::client::{AclEntry, OPEN_UNSAFE};
use oxkeeper_proto::{Acl, Encode, ErrorCode, OpCode, lockdown};

use super::world::*;
use crate::Outcome;
use crate::prepare::{PrepareSettings, Prepared, ReapSearch};

/// Everybody may do everything except deleting, and children inherit that.
fn marked() -> Vec<AclEntry<'static>> {
    vec![entry(23, "world", "anyone"), entry(0, "ip", "0.0.0.3")]
}

fn stored() -> Vec<Acl> {
    vec![Acl::new(23, "world", "anyone"), lockdown::marker()]
}

/// The list with which a request stores exactly `world:anyone` with `perms`.
fn twice(perms: i32) -> Option<Vec<AclEntry<'static>>> {
    Some(vec![entry(perms, "world", "anyone"); 2])
}

/// The ACL of a top that may be nested, in which everybody has `perms`.
fn declared(perms: i32) -> Option<Vec<AclEntry<'static>>> {
    let markers = [entry(0, "ip", "0.0.0.3"), entry(0, "ip", "0.0.0.4")];
    Some([&[entry(perms, "world", "anyone")], &markers[..]].concat())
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
fn any_other_acl_is_kept_and_the_search_ends_at_an_open_znode() {
    let mut world = with_marked_app(World::new());
    world.run(OpCode::Create, &create_with("/app/twice", None, twice(31), 0));
    world.run(OpCode::Create, &create_with("/app/own", None, anyone(15), 0));
    world.make("/app/twice/child");
    world.run(OpCode::SetAcl, &set_acl("/app/twice/child", anyone(15), -1));
    world.make("/app/twice/child/leaf");
    world.run(OpCode::SetAcl, &set_acl("/app/twice", anyone(31), -1));
    assert_eq!(world.acl("/app/own"), [Acl::new(15, "world", "anyone")]);
    for path in ["/app/twice", "/app/twice/child/leaf"] {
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
        (OpCode::SetAcl, set_acl("/app", twice(31), -1)),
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

#[test]
fn the_nearest_marked_znode_counts_below_an_acl_of_its_own() {
    let mut world = with_marked_app(World::new());
    world.run(OpCode::Create, &create_with("/app/fence", None, anyone(21), 0));
    world.run(OpCode::Create, &create_with("/app/fence/own", None, anyone(21), 0));
    world.make("/app/fence/own/job");
    assert_eq!(world.acl("/app/fence/own/job"), stored());
    world.run(OpCode::SetAcl, &set_acl("/app/fence/own", anyone(31), -1));
    assert_eq!(world.acl("/app/fence/own"), stored());
}

#[test]
fn only_a_top_keeps_its_marker_and_only_an_exact_list_removes_it() {
    let mut world = with_marked_app(World::new());
    world.make("/app/copy");
    world.run(OpCode::Create, &create_with("/app/keys", None, declared(29), 0));
    let keys = world.acl("/app/keys").to_vec();
    world.make("/app/keys/key");
    assert_eq!(world.acl("/app/keys/key"), &keys[..2]);
    for (path, before) in [("/app", stored()), ("/app/copy", stored()), ("/app/keys", keys)] {
        world.run(OpCode::SetAcl, &set_acl(path, anyone(31), -1));
        assert_eq!(world.acl(path), before, "{path}");
        world.run(OpCode::SetAcl, &set_acl(path, anyone(17), -1));
        let kept = if path == "/app/copy" { &[] } else { &before[1..] };
        assert_eq!(world.acl(path), [&[Acl::new(17, "world", "anyone")], kept].concat(), "{path}");
    }
    for path in ["/app/keys", "/app"] {
        world.run(OpCode::SetAcl, &set_acl(path, twice(17), -1));
        assert_eq!(world.acl(path), [Acl::new(17, "world", "anyone")], "{path}");
    }
}

#[test]
fn a_top_is_not_reaped() {
    let mut world = World::new();
    let marked = Some(vec![entry(31, "world", "anyone"), entry(0, "ip", "0.0.0.3")]);
    for (path, acl) in [("/app", marked.clone()), ("/old", marked), ("/app/copy", anyone(31))]
        .into_iter()
        .chain([("/app/nested", declared(31))])
    {
        world.run(OpCode::CreateContainer, &create_with(path, None, acl, 4));
        world.make(&format!("{path}/lock"));
        world.run(OpCode::Delete, &delete(&format!("{path}/lock"), -1));
    }
    let search = ReapSearch::begin(&world.state, 0, &PrepareSettings::default());
    assert_eq!(search.page(&world.state, usize::MAX).items, ["/app/copy"]);
    // A znode can become a top after the search has found it.
    for path in ["/old", "/app/nested"] {
        let prepared =
            world.prepare(0, OpCode::DeleteContainer.code(), &path.to_owned().to_bytes());
        assert!(matches!(prepared, Prepared::Refused(ErrorCode::BadVersion)), "{path}");
    }
}
