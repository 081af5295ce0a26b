//! A heavy client's pipeline is short while a quiet client is active, and only then.

use super::{heard, run, with_client};
use crate::world::World;

const SMALL: &str = "set /a x";

fn send(world: &mut World, name: &str, request: &str, count: usize) {
    run(world, &format!("{name}: {}", vec![request; count].join("; ")));
}

/// Client A is heavy on server 1, while client B sends `count` requests at a time on `server`.
fn beside(server: i64, request: &str, count: usize) -> World {
    let mut world = with_client("ensemble 3 observers 1", 1);
    run(&mut world, &format!("B connects {server}"));
    for _ in 0..2 {
        send(&mut world, "A", SMALL, 100);
        send(&mut world, "B", request, count);
        run(&mut world, "pass 100");
    }
    world
}

/// Returns how many of client A's requests are in flight at once. All must be answered in the end.
fn in_flight(world: &mut World, request: &str, count: usize) -> i64 {
    heard(world, "A");
    run(world, "hold 1 2 3 | A: set /a first");
    send(world, "A", request, count);
    let requests = world.replica(1).shared().outstanding() - 1;
    run(world, "release 1 2 3");
    assert_eq!(heard(world, "A")[1..], vec![format!("{request} -> ok"); count]);
    requests
}

#[test]
fn a_quiet_writer_on_any_member_shortens_a_heavy_pipeline() {
    for server in 1..=4 {
        let mut world = beside(server, SMALL, 1);
        assert!(in_flight(&mut world, SMALL, 300) < 80);
        assert!(in_flight(&mut world, "sync", 300) < 80);
        assert_eq!(in_flight(&mut world, "fill /a 200000", 4), 1);
    }
}

#[test]
fn a_quiet_reader_shortens_a_heavy_pipeline_on_its_member() {
    assert!(in_flight(&mut beside(1, "get /a", 1), SMALL, 300) < 80);
}

#[test]
fn neither_pings_nor_an_equally_heavy_client_shorten_a_pipeline() {
    assert_eq!(in_flight(&mut beside(1, "ping", 1), SMALL, 300), 300);
    assert_eq!(in_flight(&mut beside(2, SMALL, 50), SMALL, 300), 300);
}

#[test]
fn a_heavy_client_gets_its_whole_pipeline_back_when_it_is_alone() {
    let mut world = beside(2, SMALL, 1);
    run(&mut world, "pass 5000");
    assert_eq!(in_flight(&mut world, SMALL, 300), 300);
}

#[test]
fn slow_disks_allow_a_deep_pipeline_beside_a_quiet_client() {
    let mut world = beside(2, SMALL, 1);
    for _ in 0..25 {
        run(&mut world, "pass 900 | hold 1 2 3 | B: set /a x");
        send(&mut world, "A", SMALL, 30);
        run(&mut world, "pass 20 | release 1 2 3");
    }
    assert!((500..1000).contains(&in_flight(&mut world, "fill /a 500", 1000)));
}
