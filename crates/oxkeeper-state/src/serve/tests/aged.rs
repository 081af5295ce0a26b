//! Lists whose children were created among those of other znodes.

use oxkeeper_proto::keeper::{ChildFilter, KeeperRead};

use super::keeper::{lines, list, multi, recursive};
use super::steps::{Random, normalized};
use super::*;

const CHILDREN: usize = 1500;

/// The children of `/together` were created in one run, and those of `/0` to `/19` in turn.
fn aged() -> World {
    let mut world = World::new();
    world.make("/together");
    (0..CHILDREN).for_each(|child| world.make(&format!("/together/{child}")));
    (0..20).for_each(|parent| world.make(&format!("/{parent}")));
    for child in 0..CHILDREN {
        let mode = [CreateMode::Persistent, CreateMode::Ephemeral][child % 2];
        for parent in 0..20 {
            world.create(&format!("/{parent}/{child}"), Some(&[7; 100]), Acl::open_unsafe(), mode);
        }
    }
    assert!(world.state.tree.has_scattered_children(world.state.tree.lookup("/0").unwrap()));
    world
}

/// Deletes, creates and overwrites some children of `/0` and `/1`.
fn churn(world: &mut World, random: &mut Random) {
    for _ in 0..random.below(100) {
        let path = format!("/{}/{}", random.below(2), random.below(CHILDREN as u64));
        match world.state.tree.lookup(&path) {
            None => world.make(&path),
            Some(_) if random.below(3) == 0 => world.set(&path, None),
            Some(_) => world.delete(&path),
        }
    }
}

fn keeper_lists(path: &str) -> [KeeperRead<'_>; 4] {
    let all = KeeperRead::new(OpCode::FilteredList, path);
    let ephemerals = KeeperRead { filter: ChildFilter::Ephemeral, ..all.clone() };
    [all, ephemerals, list(path), recursive(path, u32::MAX)]
}

#[test]
fn scattered_children_count_as_more_work_before_any_is_read() {
    let world = aged();
    for (path, expected) in [("/together", Served::Done), ("/0", Served::TooCostly)] {
        for (dialect, op, body) in [
            (Dialect::ZooKeeper, OpCode::GetChildren, path_and_watch(path, 0)),
            (Dialect::ZooKeeper, OpCode::GetAllChildrenNumber, path.to_owned().to_bytes()),
            (Dialect::ZooKeeper, OpCode::MultiRead, multi_read(&[(8, path)])),
            (Dialect::Keeper, OpCode::FilteredList, keeper_lists(path)[0].to_bytes()),
        ] {
            let serve = |call: &ReadCall<'_>| call.serve(dialect, 2 * CHILDREN, &mut Vec::new());
            let (served, work) = world.with_call(op, &body, serve);
            assert_eq!(served, expected, "{op:?} {path}");
            assert_eq!(CHILDREN <= work, served == Served::Done, "{op:?} {path}: {work}");
        }
    }
}

#[test]
fn a_long_read_of_scattered_children_shows_the_state_in_which_it_began() {
    let (mut world, mut random) = (aged(), Random(1));
    for limit in [100, 1000, 3000].repeat(5) {
        for (op, body) in [
            (OpCode::GetChildren2, path_and_watch("/0", 0)),
            (OpCode::MultiRead, multi_read(&[(8, "/0"), (8, "/1"), (8, "/0")])),
        ] {
            let at_once = world.serve(9, op.code(), &body);
            assert_eq!(world.read_in_steps((op, &body), limit, |_| {}), at_once);
            let stepwise = world.read_in_steps((op, &body), limit, |it| churn(it, &mut random));
            assert_eq!(normalized(op, &stepwise), normalized(op, &at_once));
        }
    }
}

#[test]
fn a_stream_of_scattered_children_shows_the_state_in_which_it_began() {
    let (mut world, mut random) = (aged(), Random(1));
    let body = multi(&[keeper_lists("/0"), keeper_lists("/1")].concat());
    for (limit, whole_bytes) in [(300, usize::MAX), (3000, 0), (5000, usize::MAX)].repeat(3) {
        let expected = world.keeper_read(OpCode::MultiRead, &body, usize::MAX).unwrap();
        let (mut read, mut reply) = (world.begin_stream(&body, whole_bytes), Vec::new());
        loop {
            churn(&mut world, &mut random);
            let part = world.step_stream(&mut read, &body, limit);
            reply.extend(part.bytes);
            if part.is_last {
                break;
            }
        }
        assert_eq!(lines(&reply), lines(&expected));
    }
}
