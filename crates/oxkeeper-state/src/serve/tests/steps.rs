//! Reads whose work is limited, and those that are answered in steps.

use super::*;

impl World {
    pub(super) fn with_call<T>(
        &self,
        op: OpCode,
        body: &[u8],
        with: impl FnOnce(&ReadCall<'_>) -> T,
    ) -> T {
        let context = self.context();
        let (state, watches) = (&self.state, &self.watches);
        let header = RequestHeader { xid: 9, op: op.code() };
        with(&ReadCall { state, watches, header, body, context: &context })
    }

    pub(super) fn delete(&mut self, path: &str) {
        self.apply(Txn::Delete { op: OpCode::Delete, path: path.into() });
    }

    pub(super) fn set(&mut self, path: &str, data: Option<&[u8]>) {
        self.apply(Txn::SetData { op: OpCode::SetData, path: path.into(), data, version: 1 });
    }

    /// Answers a read in steps of `limit`, and calls `between` before each of them.
    pub(super) fn read_in_steps(
        &mut self,
        (op, body): (OpCode, &[u8]),
        limit: usize,
        mut between: impl FnMut(&mut World),
    ) -> Vec<u8> {
        let mut read = self.with_call(op, body, |call| LongRead::begin(Dialect::ZooKeeper, call));
        loop {
            between(self);
            let (step, work) = read.step(&self.state, &(), limit);
            assert!(work <= limit + 2 * work::EPHEMERAL, "{work} units in a step of {limit}");
            match step {
                Step::Continues => {}
                Step::Done(reply) => return reply,
                Step::Lost => panic!("the state was not replaced"),
            }
        }
    }
}

/// `/p` with 100 ephemeral children.
fn crowded() -> World {
    let mut world = World::new();
    world.make("/p");
    for n in 0..100 {
        world.create(
            &format!("/p/{n:02}"),
            Some(b"data"),
            Acl::open_unsafe(),
            CreateMode::Ephemeral,
        );
    }
    world
}

fn costly_reads() -> [(OpCode, Vec<u8>); 5] {
    [
        (OpCode::GetChildren, path_and_watch("/p", 1)),
        (OpCode::GetChildren2, path_and_watch("/p", 1)),
        (OpCode::GetAllChildrenNumber, "/p".to_owned().to_bytes()),
        (OpCode::GetEphemerals, "/p/1".to_owned().to_bytes()),
        (
            OpCode::MultiRead,
            multi_read(&[(4, "/p/07"), (8, "/p"), (4, "/no"), (8, "/p"), (8, "/")]),
        ),
    ]
}

#[test]
fn a_read_that_exceeds_its_limit_gives_up_early_and_has_no_effect() {
    let world = crowded();
    for (op, body) in costly_reads() {
        let mut out = Vec::new();
        let (served, work) =
            world.with_call(op, &body, |call| call.serve(Dialect::ZooKeeper, 50, &mut out));
        assert_eq!(served, Served::TooCostly, "{op:?}");
        assert!(work <= 60 && out.is_empty() && world.watches.lock().is_empty(), "{op:?}");
    }
    for (op, body) in costly_reads() {
        let (served, work) = world
            .with_call(op, &body, |call| call.serve(Dialect::ZooKeeper, 5000, &mut Vec::new()));
        assert!(served == Served::Done && work >= 100, "{op:?}: {work}");
    }
}

#[test]
fn long_names_and_large_data_count_as_work() {
    let mut world = World::new();
    world.make(&format!("/{}", "n".repeat(20_000)));
    world.create("/big", Some(&[0; 20_000]), Acl::open_unsafe(), CreateMode::Persistent);
    for (op, body) in [
        (OpCode::GetChildren, path_and_watch("/", 0)),
        (OpCode::MultiRead, multi_read(&[(8, "/")])),
        (OpCode::MultiRead, multi_read(&[(4, "/big")])),
    ] {
        let (served, _) =
            world.with_call(op, &body, |call| call.serve(Dialect::ZooKeeper, 50, &mut Vec::new()));
        assert_eq!(served, Served::TooCostly);
    }
}

#[test]
fn a_reply_in_steps_has_the_bytes_of_a_reply_at_once() {
    let mut world = crowded();
    for max_response_bytes in [0, 3, 700, 1216, 1217] {
        world.multi_read.max_response_bytes = max_response_bytes;
        for (op, body) in costly_reads() {
            let stepwise = world.read_in_steps((op, &body), 7, |_| {});
            assert_eq!(stepwise, world.serve(9, op.code(), &body), "{op:?} {max_response_bytes}");
        }
    }
}

#[test]
fn a_long_read_sets_its_watch_when_it_begins_and_is_lost_with_its_state() {
    let world = crowded();
    let mut read = world.with_call(OpCode::GetChildren, &path_and_watch("/p", 1), |call| {
        LongRead::begin(Dialect::ZooKeeper, call)
    });
    assert_eq!(world.modes("/p"), Modes::CHILD);
    assert_eq!(read.step(&crowded().state, &(), 10).0, Step::Lost);
}

/// Splits a reply into what must be equal byte for byte, and its lists, which are sorted.
pub(super) fn normalized(op: OpCode, reply: &[u8]) -> (Vec<u8>, Vec<Vec<String>>) {
    let mut r = Reader::new(reply);
    let (mut fixed, mut lists) = (r.take(20).unwrap().to_vec(), Vec::new());
    let failed = fixed[16..] != [0; 4];
    match op {
        OpCode::GetChildren2 | OpCode::GetEphemerals if !failed => lists.push(r.vec().unwrap()),
        OpCode::MultiRead => loop {
            let header = MultiHeader::decode(&mut r).unwrap();
            header.encode(&mut fixed);
            match header.kind {
                _ if header.done => break,
                8 => lists.push(r.vec().unwrap()),
                4 => {
                    r.buffer().unwrap().encode(&mut fixed);
                    Stat::decode(&mut r).unwrap().encode(&mut fixed);
                }
                _ => put_int(&mut fixed, r.int().unwrap()),
            }
        },
        _ => {}
    }
    fixed.extend(r.rest());
    lists.iter_mut().for_each(|list: &mut Vec<String>| list.sort());
    (fixed, lists)
}

pub(super) struct Random(pub u64);

impl Random {
    pub(super) fn below(&mut self, n: u64) -> u64 {
        self.0 =
            self.0.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
        (self.0 >> 33) % n
    }

    fn path(&mut self, max_depth: u64) -> String {
        (0..=self.below(max_depth)).map(|_| format!("/{}", self.below(3))).collect()
    }

    /// Creates, deletes or overwrites a znode, if that is possible at a random path.
    fn change(&mut self, world: &mut World) {
        let (path, tree) = (self.path(3), &world.state.tree);
        let data = vec![self.below(256) as u8; self.below(4) as usize];
        let data = (self.below(5) > 0).then_some(&data[..]);
        let parent = path::parent(&path).and_then(|parent| tree.lookup(parent));
        match tree.lookup(&path) {
            Some(node) if tree.child_count(node) == 0 && self.below(3) > 0 => world.delete(&path),
            Some(_) => world.set(&path, data),
            None if parent.is_some_and(|parent| tree.owner(parent) == 0) => {
                let mode = [CreateMode::Persistent, CreateMode::Ephemeral][self.below(2) as usize];
                world.create(&path, data, Acl::open_unsafe(), mode);
            }
            None => {}
        }
    }
}

#[test]
fn a_reply_in_steps_shows_the_state_in_which_it_began_whatever_changes_meanwhile() {
    let (mut world, mut random) = (World::new(), Random(1));
    for round in 0..5000 {
        let path = random.path(2);
        let (op, body) = match random.below(4) {
            0 => (OpCode::GetChildren2, path_and_watch(&path, 0)),
            1 => (OpCode::GetAllChildrenNumber, path.to_bytes()),
            2 => {
                (OpCode::GetEphemerals, path[..1 + random.below(2) as usize].to_owned().to_bytes())
            }
            _ => {
                let paths: Vec<String> = (0..6).map(|_| random.path(2)).collect();
                let parts = paths.iter().map(|path| (4 + 4 * random.below(2) as i32, &path[..]));
                (OpCode::MultiRead, multi_read(&parts.collect::<Vec<_>>()))
            }
        };
        let at_once = world.serve(9, op.code(), &body);
        let most_changes = [2, 10, 100][random.below(3) as usize];
        let stepwise = world.read_in_steps((op, &body), 1, |world| {
            (0..random.below(most_changes)).for_each(|_| random.change(world));
        });
        assert_eq!(normalized(op, &stepwise), normalized(op, &at_once), "round {round}: {op:?}");
    }
}

#[test]
fn set_watches_in_steps_does_what_it_does_at_once() {
    let paths: Vec<String> = (0..120).map(|n| format!("/p/{n:02}")).collect();
    let paths: Vec<&str> = paths.iter().map(String::as_str).collect();
    let body = set_watches(50, &paths, &[], &paths);
    let (at_once, stepwise) = (crowded(), crowded());
    let (mut out, mut at, mut steps) = (Vec::new(), WatchesPosition::default(), 0);
    while let (Served::Continues(next), work) =
        stepwise.with_call(OpCode::SetWatches, &body, |call| call.resume(at, 100, &mut out))
    {
        assert!(work < 100 + work::REQUEST + work::WATCH && next.paths() > at.paths());
        (at, steps) = (next, steps + 1);
    }
    assert!(steps > 20);
    assert_eq!(out, at_once.serve(9, OpCode::SetWatches.code(), &body));
    assert!(paths.iter().all(|path| stepwise.modes(path) == at_once.modes(path)));
}
