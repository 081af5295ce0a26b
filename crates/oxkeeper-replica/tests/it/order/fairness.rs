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

/// Returns how many of client A's requests are in flight at once, after a burst has used up the
/// floor rate. All must be answered in the end.
fn in_flight(world: &mut World, request: &str, count: usize) -> i64 {
    send(world, "A", SMALL, 3500);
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
        assert!(in_flight(&mut world, SMALL, 300) < 160);
        assert!(in_flight(&mut world, "sync", 300) < 160);
        assert_eq!(in_flight(&mut world, "fill /a 200000", 4), 1);
    }
}

#[test]
fn a_quiet_reader_shortens_a_heavy_pipeline_on_its_member() {
    assert!(in_flight(&mut beside(1, "get /a", 1), SMALL, 300) < 160);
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
fn the_bytes_in_flight_do_not_matter_to_a_quiet_reader() {
    assert_eq!(in_flight(&mut beside(1, "get /a", 1), "fill /a 10000", 100), 100);
}

#[test]
fn a_slow_disk_gets_a_whole_pipeline_in_each_flush_beside_a_quiet_writer() {
    let mut world = beside(2, SMALL, 1);
    for flush_ms in [60, 45, 200, 50] {
        run(&mut world, "hold 1 2 3 | B: set /a x");
        send(&mut world, "A", "fill /a 10000", 200);
        assert_eq!(world.replica(1).shared().outstanding(), 200);
        run(&mut world, &format!("pass {flush_ms} | release 1 2 3"));
    }
}

#[test]
fn large_writes_have_a_bound_even_below_the_floor_rate() {
    let mut world = beside(2, SMALL, 1);
    run(&mut world, "hold 1 2 3");
    for _ in 0..6 {
        run(&mut world, "A: fill /a 1000000 | pass 60");
    }
    assert_eq!(world.replica(1).shared().outstanding(), 4);
}
