//! ClickHouse Keeper's reads, at once and in steps.

use oxkeeper_proto::client::{EventKind, put_notification};
use oxkeeper_proto::keeper::{ChildFilter, KeeperRead};

use super::*;

impl World {
    pub(super) fn keeper_read(&self, op: OpCode, body: &[u8], limit: usize) -> Option<Vec<u8>> {
        let mut out = Vec::new();
        let serve = |call: &ReadCall<'_>| call.serve(Dialect::Keeper, limit, &mut out);
        let (served, _) = self.with_call(op, body, serve);
        (served == Served::Done).then_some(out)
    }

    fn keeper_error(&self, read: &KeeperRead<'_>) -> i32 {
        let reply = self.keeper_read(read.op, &read.to_bytes(), usize::MAX).unwrap();
        ReplyHeader::from_bytes(&reply[4..]).unwrap().err
    }

    pub(super) fn begin_stream(&self, body: &[u8], whole_bytes: usize) -> KeeperStream {
        let limits = StreamLimits { whole_bytes, recursive_bytes: usize::MAX };
        self.with_call(OpCode::MultiRead, body, |call| {
            KeeperStream::begin(Dialect::Keeper, call, limits)
        })
    }

    pub(super) fn step_stream(
        &self,
        read: &mut KeeperStream,
        body: &[u8],
        limit: usize,
    ) -> StreamPart {
        self.with_call(OpCode::MultiRead, body, |call| read.step(call, limit)).unwrap()
    }

    fn make_secret(&mut self, path: &str) {
        self.create(path, None, vec![Acl::new(31, "digest", "a:b")], CreateMode::Persistent);
    }
}

pub(super) fn list(path: &str) -> KeeperRead<'_> {
    KeeperRead { with_stat: true, with_data: true, ..KeeperRead::new(OpCode::ListWithData, path) }
}

pub(super) fn recursive(path: &str, limit: u32) -> KeeperRead<'_> {
    KeeperRead { limit, ..KeeperRead::new(OpCode::ListRecursive, path) }
}

pub(super) fn multi(reads: &[KeeperRead<'_>]) -> Vec<u8> {
    let mut body = Vec::new();
    for read in reads {
        MultiHeader { kind: read.op.code(), done: false, err: -1 }.encode(&mut body);
        read.encode(&mut body);
    }
    MultiHeader::END.encode(&mut body);
    body
}

/// Returns one line for each result of a multiRead and each znode in it, sorted within a result.
pub(super) fn lines(reply: &[u8]) -> Vec<String> {
    let (mut r, mut all) = (Reader::new(&reply[20..]), Vec::new());
    while let MultiHeader { kind, done: false, err } = Decode::decode(&mut r).unwrap() {
        all.push(format!("{kind} {err}"));
        if err != 0 {
            continue;
        }
        if kind == OpCode::GetData.code() {
            all.push(format!("{:?} {:?}", r.buffer(), Stat::decode(&mut r)));
            continue;
        }
        let mut names: Vec<String> = r.vec().unwrap();
        if kind == OpCode::ListRecursive.code() {
            assert!(names.is_sorted_by_key(|path| path.matches('/').count()), "{names:?}");
        } else {
            all.push(format!("{:?}", Stat::decode(&mut r).unwrap()));
        }
        if kind == OpCode::ListWithData.code() {
            let (stats, data) = (r.vec::<Stat>().unwrap(), r.vec::<Option<&[u8]>>().unwrap());
            assert_eq!((stats.len(), data.len()), (names.len(), names.len()));
            for (name, detail) in names.iter_mut().zip(stats.iter().zip(data)) {
                *name += &format!(" {detail:?}");
            }
        }
        names.sort();
        all.extend(names);
    }
    assert_eq!(r.remaining(), 0);
    all
}

#[test]
fn a_child_without_read_fails_a_list_that_reveals_it_and_is_left_out_of_a_recursive_one() {
    let mut world = World::new();
    ["/p", "/p/a", "/p/a/x"].into_iter().for_each(|path| world.make(path));
    world.make_secret("/p/secret");
    world.make("/p/secret/below");
    let names = KeeperRead::new(OpCode::FilteredList, "/p");
    let filtered = KeeperRead { filter: ChildFilter::Ephemeral, watch: true, ..names.clone() };
    assert_eq!([&names, &filtered, &list("/p")].map(|it| world.keeper_error(it)), [0, -102, -102]);
    assert!(world.watches.lock().is_empty());
    let body = multi(&[filtered, recursive("/p", 9), recursive("/p", 1), recursive("/p", 0)]);
    let reply = world.keeper_read(OpCode::MultiRead, &body, usize::MAX).unwrap();
    assert_eq!(lines(&reply), ["500 -102", "507 0", "/p/a", "/p/a/x", "507 0", "/p/a", "507 0"]);
}

#[test]
fn a_multi_read_sets_watches_only_when_it_is_answered() {
    let mut world = World::new();
    world.make("/p");
    (0..100).for_each(|n| world.make(&format!("/p/{n}")));
    let watch = |read| KeeperRead { watch: true, ..read };
    let absent = |op, path| watch(KeeperRead::new(op, path));
    let body =
        multi(&[absent(OpCode::Exists, "/e"), absent(OpCode::GetData, "/d"), watch(list("/p"))]);
    assert_eq!(world.keeper_read(OpCode::MultiRead, &body, 200), None);
    world.multi_read.max_response_bytes = 1000;
    let refused = world.keeper_read(OpCode::MultiRead, &body, 5000).unwrap();
    assert_eq!(refused[16..], (-8_i32).to_be_bytes());
    assert!(world.watches.lock().is_empty());
    world.multi_read.max_response_bytes = 0;
    let reply = world.keeper_read(OpCode::MultiRead, &body, 5000).unwrap();
    assert_eq!(lines(&reply)[..3], ["3 -101", "4 -101", "506 0"]);
    let modes = ["/e", "/d", "/p"].map(|path| world.modes(path));
    assert_eq!(modes, [Modes::DATA, Modes::NONE, Modes::CHILD]);
}

#[test]
fn lists_that_return_nothing_still_count_towards_the_limit() {
    let mut world = World::new();
    world.multi_read.max_response_bytes = 10_000;
    ["/open", "/secret", "/last"].into_iter().for_each(|path| world.make(path));
    for n in 0..100 {
        world.make(&format!("/open/{n}"));
        world.make_secret(&format!("/secret/{n}"));
        world.make(&format!("/last/{n}"));
    }
    world.make_secret("/last/secret");
    let filtered = |path| KeeperRead {
        filter: ChildFilter::Ephemeral,
        ..KeeperRead::new(OpCode::FilteredList, path)
    };
    for read in [filtered("/open"), recursive("/secret", 9), filtered("/last")] {
        let body = multi(&vec![read; 1000]);
        let part = world.step_stream(&mut world.begin_stream(&body, 1 << 20), &body, 40_000);
        assert!(part.is_last && part.bytes[16..] == (-8_i32).to_be_bytes());
    }
}

#[test]
fn a_connection_without_the_extensions_cannot_use_them() {
    let world = World::new();
    let reply = world.serve(9, OpCode::ListWithData.code(), &list("/").to_bytes());
    assert_eq!(reply[16..], (-6_i32).to_be_bytes());
    let in_multi = world.read(OpCode::MultiRead, &multi(&[list("/")]));
    assert_eq!(in_multi, Err(ErrorCode::MarshallingError));
}

/// Makes one random change to a small tree, in which slots and ACLs come and go.
fn change(world: &mut World, random: &mut u64) {
    let mut below = |bound: u64| {
        *random = random.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
        (*random >> 33) % bound
    };
    let path: String = (0..=below(3)).map(|_| format!("/{}", below(4))).collect();
    let data = vec![below(256) as u8; below(300) as usize];
    // The first two are readable, and the second is rarely in use twice.
    let acl = match below(8) {
        0..5 => Acl::open_unsafe(),
        5..7 => vec![Acl::new(1 | (below(1000) as i32) << 5, "world", "anyone")],
        _ => vec![Acl::new(31, "digest", "a:b")],
    };
    let tree = &world.state.tree;
    match (tree.lookup(&path).map(|node| tree.child_count(node)), below(4)) {
        (None, 0) if path.len() == 6 => world.create(&path, None, acl, CreateMode::Ephemeral),
        (None, _) => world.create(&path, Some(&data), acl, CreateMode::Persistent),
        (Some(0), 0 | 1) => world.delete(&path),
        (Some(_), 2) => world.apply(Txn::SetAcl { path: path.into(), acl, version: 1 }),
        (Some(_), _) => world.set(&path, Some(&data)),
    }
}

#[test]
fn lists_in_steps_show_the_tree_as_it_was_when_they_began() {
    let filtered = |filter| KeeperRead { filter, ..KeeperRead::new(OpCode::FilteredList, "/0/0") };
    let body = multi(&[
        recursive("/", u32::MAX),
        list("/0"),
        filtered(ChildFilter::Ephemeral),
        KeeperRead::new(OpCode::GetChildren2, "/0"),
        list("/1/1"),
        KeeperRead::new(OpCode::GetData, "/1/2/3"),
        KeeperRead::new(OpCode::GetData, "/3"),
        filtered(ChildFilter::Persistent),
        recursive("/2", u32::MAX),
        list("/0"),
    ]);
    let (mut world, mut random) = (World::new(), 1);
    let mut errors = std::collections::BTreeSet::new();
    for round in 0..500 {
        let expected = world.keeper_read(OpCode::MultiRead, &body, usize::MAX).unwrap();
        let mut read = world.begin_stream(&body, [0, 700, 1 << 20][round % 3]);
        let mut reply = Vec::new();
        loop {
            (0..round % 7).for_each(|_| change(&mut world, &mut random));
            let part = world.step_stream(&mut read, &body, 1 + round % 5);
            reply.extend(part.bytes);
            if part.is_last {
                break;
            }
        }
        assert_eq!((&reply[..20], lines(&reply)), (&expected[..20], lines(&expected)));
        errors.extend(lines(&reply).into_iter().filter(|line| line.starts_with("506 ")));
    }
    assert!(errors.contains("506 0") && errors.contains("506 -102"), "{errors:?}");
}

#[test]
fn a_watch_that_is_set_in_a_later_step_reports_the_change_that_it_has_missed() {
    let mut world = World::new();
    world.multi_read.max_ops = 0;
    ["/same", "/set", "/gone", "/parent"].into_iter().for_each(|path| world.make(path));
    let watch = |op, path| KeeperRead { watch: true, ..KeeperRead::new(op, path) };
    let mut reads = vec![watch(OpCode::Exists, "/first"); 1000];
    reads.extend(["/same", "/set", "/gone", "/new", "/secret"].map(|it| watch(OpCode::Exists, it)));
    reads.push(watch(OpCode::FilteredList, "/parent"));
    let body = multi(&reads);
    let mut read = world.begin_stream(&body, 1 << 20);
    world.step_stream(&mut read, &body, 1);
    world.set("/set", Some(b"x"));
    world.delete("/gone");
    ["/new", "/parent/child"].into_iter().for_each(|path| world.make(path));
    world.make_secret("/secret");
    let mut expected = Vec::new();
    for (kind, path) in [
        (EventKind::NodeDataChanged, "/set"),
        (EventKind::NodeDeleted, "/gone"),
        (EventKind::NodeCreated, "/new"),
        (EventKind::NodeChildrenChanged, "/parent"),
    ] {
        put_notification(&mut expected, world.state.last_zxid(), kind, path);
    }
    assert_eq!(world.step_stream(&mut read, &body, usize::MAX).notifications, expected);
    assert_eq!([world.modes("/same"), world.modes("/set")], [Modes::DATA, Modes::NONE]);
}

#[test]
fn the_oldest_reads_are_lost_when_all_views_together_have_saved_too_much() {
    let mut world = World::new();
    world.make("/big");
    world.set("/big", Some(&vec![0; 1 << 20]));
    let reads: Vec<_> = (0..260).map(|_| world.begin_stream(&multi(&[]), 0)).collect();
    world.delete("/big");
    assert!(reads[0].is_lost(&world.state) && !reads[10].is_lost(&world.state));
}
