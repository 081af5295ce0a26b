//! A restore needs only the objects of its point, and reads few of the later ones.

use std::cell::Cell;
use std::collections::BTreeMap;
use std::future::ready;

use oxkeeper_backup::replay::{ReplayOptions, tree_at};
use oxkeeper_backup::restore::{Prepared, prepare, readable_catalog};
use oxkeeper_backup::store::{Listing, MemoryStore, Pending};
use oxkeeper_backup::upload::{Settings, Source, Uploader};
use oxkeeper_backup::{Error, Store, StoreError, Until};
use oxkeeper_proto::txn::{CreateMode, Txn};
use oxkeeper_proto::{OpCode, Zxid};
use oxkeeper_state::{Options, OwnerKind, OwnerRules, State};

use crate::member::*;

/// A read-only store that fails each request for whose name the function returns true.
struct Refusing<'a>(&'a MemoryStore, &'a dyn Fn(&str) -> bool);

/// A store that is unavailable for the first request of the objects whose names contain the text.
struct Throttled<'a>(&'a MemoryStore, &'a str, Cell<bool>);

impl Store for Throttled<'_> {
    fn get(&self, name: &str) -> Pending<Vec<u8>> {
        if name.contains(self.1) && !self.2.replace(true) {
            return Box::pin(ready(Err(StoreError::Unavailable("503 SlowDown".to_owned()))));
        }
        self.0.get(name)
    }

    fn list(&self, folder: &str) -> Pending<Listing> {
        self.0.list(folder)
    }

    fn put(&self, _: &str, _: Vec<u8>) -> Pending<()> {
        forbidden()
    }

    fn create(&self, _: &str, _: Vec<u8>) -> Pending<()> {
        forbidden()
    }

    fn delete(&self, _: Vec<String>) -> Pending<()> {
        forbidden()
    }
}

fn forbidden<T: 'static>() -> Pending<T> {
    Box::pin(ready(Err(StoreError::Failed("403 Forbidden".to_owned()))))
}

impl Store for Refusing<'_> {
    fn get(&self, name: &str) -> Pending<Vec<u8>> {
        if self.1(name) { forbidden() } else { self.0.get(name) }
    }

    fn list(&self, folder: &str) -> Pending<Listing> {
        if self.1(folder) { forbidden() } else { self.0.list(folder) }
    }

    fn put(&self, _: &str, _: Vec<u8>) -> Pending<()> {
        forbidden()
    }

    fn create(&self, _: &str, _: Vec<u8>) -> Pending<()> {
        forbidden()
    }

    fn delete(&self, _: Vec<String>) -> Pending<()> {
        forbidden()
    }
}

fn restore(store: &dyn Store, until: Until) -> Result<(State, Prepared), Error> {
    let catalog = readable_catalog(store)?;
    let point = catalog.select(store, Some(1), until).unwrap();
    let mut state = tree_at(store, point, ReplayOptions::default())?.state;
    let prepared = prepare(store, point, &[], &mut state, 2000, &|_| {})?;
    Ok((state, prepared))
}

const QUEUES: [&str; 3] = ["/a", "/b", "/c"];

fn counter(state: &State, path: &str) -> i32 {
    state.tree.persisted(state.tree.lookup(path).unwrap()).cversion
}

fn counters(state: &State) -> [i32; 3] {
    QUEUES.map(|queue| counter(state, queue))
}

/// A backup that ends with the creation of the empty [`QUEUES`], and that point.
fn queues() -> (MemoryStore, Member, Until) {
    let (store, mut member) = (MemoryStore::default(), Member::new(1, 1));
    member.run(&store, 2 * INTERVAL_MS);
    let [.., point] = QUEUES.map(|queue| member.server.create(queue));
    member.run(&store, INTERVAL_MS);
    (store, member, Until::Zxid(point))
}

fn delete(member: &mut Member, path: &str) {
    member.server.commit(Txn::Delete { op: OpCode::Delete, path: path.into() }, true);
}

/// Uploads a log that issues one number under `queue`. Returns a part of the log's name.
fn issue(store: &MemoryStore, member: &mut Member, queue: &str) -> String {
    let path = format!("{queue}/item-{:010}", counter(&member.server.state, queue));
    let zxid = member.server.create(&path);
    delete(member, &path);
    member.run(store, INTERVAL_MS);
    format!("/log.{:x}.", zxid.0)
}

#[test]
fn no_object_after_the_point_is_needed() {
    let (store, mut member, point) = queues();
    let (time_ms, before) = (member.server.wall_ms() - 1, store.objects.borrow().clone());
    member.server.enter_epoch(2);
    for _ in 0..12 {
        issue(&store, &mut member, "/a");
    }
    let is_later = |name: &str| name.contains("/log.") && !before.contains_key(name);
    for until in [point, Until::Time(time_ms)] {
        let (state, prepared) = restore(&Refusing(&store, &is_later), until).unwrap();
        assert_eq!(counters(&state), [0; 3]);
        assert!(prepared.unread.unwrap().to_string().contains("403 Forbidden"));
    }
}

#[test]
fn an_older_snapshot_replaces_one_that_the_store_refuses() {
    let (store, mut member, _) = queues();
    member.work(&store, 26, 1);
    let newest = format!("/snapshot.{:x}.", manifest(&store, 1).ranges[0].newest().zxid.0);
    let refusing = Refusing(&store, &|name| name.contains(&newest));
    let catalog = readable_catalog(&refusing).unwrap();
    let point = catalog.select(&refusing, None, Until::End).unwrap();
    let tree = tree_at(&refusing, point, ReplayOptions::default()).unwrap();
    assert_eq!((tree.state.digest(), tree.warnings.len()), (member.server.state.digest(), 1));
}

#[test]
fn members_that_miss_different_logs_get_different_and_lower_zxids() {
    let (store, mut member, point) = queues();
    let logs = ["/a", "/a", "/b", "/b", "/c"].map(|queue| issue(&store, &mut member, queue));
    let (complete, _) = restore(&store, point).unwrap();
    assert_eq!(counters(&complete), [2, 2, 1]);
    let [one, other] = [(1, [1, 2, 1]), (3, [2, 1, 1])].map(|(log, expected)| {
        let refusing = Refusing(&store, &|name| name.contains(&logs[log]));
        let (state, prepared) = restore(&refusing, point).unwrap();
        assert_eq!((counters(&state), prepared.unread.is_some()), (expected, true));
        prepared.zxid
    });
    assert!(one != other && one.max(other) < complete.last_zxid());
}

#[test]
fn an_unavailable_object_fails_the_restore() {
    let (store, mut member, point) = queues();
    let log = issue(&store, &mut member, "/a");
    Member::new(2, 2).work(&store, 5, 1);
    for name in [&*log, "timeline-2/manifest"] {
        let result = restore(&Throttled(&store, name, Cell::new(false)), point);
        assert!(matches!(result, Err(Error::Store(StoreError::Unavailable(_)))), "{name}");
    }
}

#[test]
fn refused_manifests_affect_only_their_own_timeline() {
    let (store, _, point) = queues();
    Member::new(2, 2).work(&store, 5, 1);
    let rules: [&dyn Fn(&str) -> bool; 3] = [
        &|name| name.starts_with("timeline-2"),
        &|name| name.starts_with("timeline-2") && name.ends_with(".json"),
        &|name| name == "timeline-2/manifests" || name == "timeline-1/manifest.json",
    ];
    for rule in rules {
        let catalog = readable_catalog(&Refusing(&store, rule)).unwrap();
        let [(2, error)] = &catalog.unreadable[..] else { panic!("{catalog:?}") };
        assert!(error.to_string().contains("403") && catalog.timeline(2).is_none(), "{error}");
        assert_eq!(counters(&restore(&Refusing(&store, rule), point).unwrap().0), [0; 3]);
    }
}

#[test]
fn skipping_superseded_logs_loses_no_sequence_number() {
    let (store, mut member, _) = queues();
    let mut history = BTreeMap::from([(member.server.last(), [0; 3])]);
    for step in 0..120_u64 {
        let draw = crc32fast::hash(&step.to_be_bytes()) as usize;
        let queue = QUEUES[draw % 7 % 3];
        if draw % 5 == 1 {
            // A recreated parent counts from 0 again.
            delete(&mut member, queue);
            member.server.create(queue);
        }
        if step % 25 == 24 {
            member.uploader = uploader(step);
            member.run(&store, 10 * INTERVAL_MS);
        }
        issue(&store, &mut member, queue);
        history.insert(member.server.last(), counters(&member.server.state));
        if step % 25 == 24 {
            member.work(&store, 9, 1);
        }
    }
    for zxid in history.keys() {
        let highest = [0, 1, 2].map(|at| history.range(zxid..).map(|it| it.1[at]).max().unwrap());
        assert_eq!(counters(&restore(&store, Until::Zxid(*zxid)).unwrap().0), highest, "{zxid}");
    }
}

#[test]
fn a_thousand_later_logs_of_busy_queues_take_few_requests() {
    let (store, mut member) = (MemoryStore::default(), Member::new(1, 1));
    let settings = Settings::new("server".to_owned(), 1, INTERVAL_MS, 100 * INTERVAL_MS);
    member.uploader = Uploader::new(settings);
    member.run(&store, 2 * INTERVAL_MS);
    let [.., point] = QUEUES.map(|queue| member.server.create(queue));
    for queue in QUEUES.iter().cycle().take(1026) {
        issue(&store, &mut member, queue);
    }
    let requests = Cell::new(0);
    let count = |_: &str| {
        requests.set(requests.get() + 1);
        false
    };
    let (state, _) = restore(&Refusing(&store, &count), Until::Zxid(point)).unwrap();
    assert_eq!(counters(&state), [342; 3]);
    println!("The restore took {} requests.", requests.get());
    assert!(requests.get() < 40);
}

#[test]
fn ttl_znodes_of_both_formats_are_restored_from_logs_and_snapshots() {
    for emulate_353_ttl in [false, true] {
        let (store, mut member) = (MemoryStore::default(), Member::new(1, 1));
        let owners = OwnerRules { extended_types: true, emulate_353_ttl };
        member.server.state = State::with_options(0, Options { digests: true, owners });
        member.server.enter_epoch(1);
        member.run(&store, 2 * INTERVAL_MS);
        let mut txn = member.server.create_txn("/lease", CreateMode::Ttl { ttl_ms: 900 });
        let Txn::Create(create) = &mut txn else { unreachable!() };
        create.op = OpCode::CreateTtl;
        let created: Zxid = member.server.commit(txn, true);
        member.work(&store, 26, 1);
        assert!(created < tree(&store, Until::End).unwrap().snapshot);
        for until in [Until::Zxid(created), Until::End] {
            let tree = restore(&store, until).unwrap().0.tree;
            let kind = tree.lookup("/lease").map(|node| tree.owner_kind(node));
            assert_eq!((kind, tree.owner_rules()), (Some(OwnerKind::Ttl { ttl_ms: 900 }), owners));
        }
    }
}
