//! Listings and the search for znodes to reap, in pages between which the state changes.

use oxkeeper_proto::{Encode, OpCode};

use super::world::*;
use crate::page::Page;
use crate::prepare::{Prepared, ReapSearch};
use crate::quota::{QUOTA_ROOT, QuotaTotals, limits_path, stats_path};

/// A session of a server whose id is above 127.
const NEGATIVE: i64 = -5 << 56;

/// Returns the items of each page.
fn pages<T, C>(mut page: impl FnMut(Option<C>) -> Page<T, C>) -> Vec<Vec<T>> {
    let (mut pages, mut from) = (Vec::new(), None);
    loop {
        let Page { items, next } = page(from);
        pages.push(items);
        from = next;
        if from.is_none() {
            return pages;
        }
    }
}

fn run_as(world: &mut World, session: i64, op: OpCode, body: &[u8]) {
    let Prepared::Txn(payload) = world.prepare(session, op.code(), body) else { panic!("{op:?}") };
    world.apply(&payload);
}

#[test]
fn lasting_ephemerals_and_sessions_are_listed_once_while_another_session_ends() {
    let mut world = World::new();
    for session in [NEGATIVE, 1, 2] {
        run_as(&mut world, session, OpCode::CreateSession, &4000.to_bytes());
    }
    for n in 0..12 {
        let session = [2, 1, NEGATIVE][n % 3];
        run_as(&mut world, session, OpCode::Create, &create(&format!("/e{n}"), None, 1));
    }
    assert_eq!((world.state.ephemerals_count(), world.state.ephemerals_count_of(1)), (12, 4));
    let sessions = pages(|from| world.state.sessions_page(from, 2));
    assert_eq!(sessions, [vec![(NEGATIVE, 4000), (1, 4000)], vec![(2, 4000)]]);

    let listed = pages(|from| {
        let page = world.state.ephemerals_page(from, 3);
        assert!(page.items.len() <= 3);
        if page.items.iter().any(|(session, _)| *session == 1) {
            run_as(&mut world, 1, OpCode::CloseSession, &[]);
        }
        page
    });
    let paths: Vec<_> = listed.concat().into_iter().map(|(_, path)| path).collect();
    assert_eq!(paths, ["/e2", "/e5", "/e8", "/e11", "/e1", "/e4", "/e0", "/e3", "/e6", "/e9"]);
    assert_eq!(world.state.ephemerals_count(), 8);
}

#[test]
fn a_long_path_counts_as_many_entries() {
    let mut world = World::new();
    for n in 0..3 {
        world.run(OpCode::Create, &create(&format!("/{}{n}", "x".repeat(10_000)), None, 1));
    }
    assert_eq!(pages(|from| world.state.ephemerals_page(from, 100)).len(), 3);
}

#[test]
fn the_pages_of_quotas_add_up_to_the_totals() {
    let mut world = World::new();
    world.make("/a");
    world.make(&format!("{QUOTA_ROOT}/a"));
    for n in 0..20 {
        let path = format!("/a/q{n}");
        world.run(OpCode::Create, &create(&path, Some(b"abc"), 0));
        world.make(&format!("{QUOTA_ROOT}{path}"));
        world.run(OpCode::Create, &create(&limits_path(&path), Some(b"count=5,bytes=100"), 0));
        world.run(OpCode::Create, &create(&stats_path(&path), Some(b"count=0,bytes=0"), 0));
    }
    world.run(OpCode::Delete, &delete(&limits_path("/a/q7"), -1));
    let listed = pages(|from| world.state.quotas_page(from, 20));
    assert!(listed.iter().all(|page| page.len() <= 3));
    let mut total = QuotaTotals::default();
    listed.concat().into_iter().for_each(|(_, quota)| total.include(quota));
    assert_eq!(total, QuotaTotals { count_limit: 95, bytes_limit: 1900, count: 19, bytes: 57 });
    assert_eq!(total, world.state.quota_totals()["a"]);
}

#[test]
fn a_search_for_znodes_to_reap_also_counts_those_that_are_not_due() {
    let mut world = World::new();
    for n in 0..10 {
        world.run(OpCode::CreateContainer, &create(&format!("/c{n}"), None, 4));
        let ttl_ms = if n % 3 == 0 { 1 } else { 1_000_000 };
        world.run(OpCode::CreateTtl, &create_ttl(&format!("/t{n}"), 5, ttl_ms));
    }
    let search = ReapSearch::begin(&world.state, world.time_ms + 2, world.prepare.settings());
    let found = pages(|from| from.unwrap_or(search).page(&world.state, 4));
    assert_eq!(found, [vec![], vec![], vec!["/t0"], vec!["/t3"], vec!["/t6", "/t9"]]);
}

#[test]
fn a_container_that_is_emptied_during_a_search_is_left_for_the_next() {
    let mut world = World::new();
    for path in ["/first", "/outer"] {
        world.run(OpCode::CreateContainer, &create(path, None, 4));
    }
    world.make("/outer/child");
    let begin =
        |world: &World| ReapSearch::begin(&world.state, world.time_ms, world.prepare.settings());
    let rest = begin(&world).page(&world.state, 1).next.unwrap();
    world.run(OpCode::Delete, &delete("/outer/child", -1));
    assert_eq!(rest.page(&world.state, 9), Page { items: vec![], next: None });
    assert_eq!(begin(&world).page(&world.state, 9).items, ["/outer"]);
}
