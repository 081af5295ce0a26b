//! A snapshot taken while transactions go on is the state at its beginning. Loaded and replayed, it
//! is the state at the end, and so is a fuzzy one.

use oxkeeper_proto::txn::{CreateMode, CreateTxn, Payload, Txn, TxnDigest};
use oxkeeper_proto::{OpCode, Zxid};
use oxkeeper_state::{Change, Changes, State, Walk, WalkEnd};
use proptest::collection::vec;
use proptest::prelude::*;

use crate::common::{acl, create, delete, load, payload, plain_tree};

const PATHS: [&str; 16] = [
    "/a",
    "/b",
    "/c",
    "/d",
    "/a/a",
    "/a/b",
    "/a/c",
    "/b/a",
    "/b/b",
    "/a/b/a",
    "/a/b/c",
    "/a/b/c/d",
    "/zookeeper/quota/a",
    LIMITS,
    STATS,
    "/zookeeper/x",
];

const LIMITS: &str = "/zookeeper/quota/a/zookeeper_limits";
const STATS: &str = "/zookeeper/quota/a/zookeeper_stats";

#[derive(Clone, Debug)]
struct Step {
    kind: u8,
    path: usize,
    len: usize,
    number: u8,
    session: i64,
    walk: u32,
}

fn steps(range: std::ops::Range<usize>) -> impl Strategy<Value = Vec<Step>> {
    let step = (0..16u8, 0..PATHS.len(), 0..40usize, 0..40u8, 1..3i64, 0..4u32).prop_map(
        |(kind, path, len, number, session, walk)| Step { kind, path, len, number, session, walk },
    );
    vec(step, range)
}

const BYTES: [u8; 40] = *b"0123456789012345678901234567890123456789";

/// Prepares `step` as a leader would: returns a transaction that succeeds on `state`, or an error.
fn prepare(state: &State, step: &Step) -> Txn<'static> {
    let path = PATHS[step.path];
    let tree = &state.tree;
    let (parent_path, name) = path.rsplit_once('/').unwrap();
    let parent = tree.lookup(parent_path);
    let node = tree.lookup(path);
    // A usage node is only right from its creation on, and while there are limits.
    let usage_kept = name == "zookeeper_limits" && tree.lookup(STATS).is_some();
    let plain = if path.starts_with("/zookeeper/quota") { 0 } else { step.kind };
    match (step.kind, parent, node) {
        (0..=6, Some(parent), None) => {
            let limits = tree.lookup(LIMITS);
            if tree.owner(parent) > 0 || (name == "zookeeper_stats" && limits.is_none()) {
                return Txn::Error(-108);
            }
            let (op, mode) = match plain {
                0..=1 => (OpCode::Create, CreateMode::Persistent),
                2 => (OpCode::Create, CreateMode::Ephemeral),
                3..=4 => (OpCode::Create2, CreateMode::Persistent),
                5 => (OpCode::CreateContainer, CreateMode::Container),
                _ => (OpCode::CreateTtl, CreateMode::Ttl { ttl_ms: 9 }),
            };
            Txn::Create(CreateTxn {
                op,
                path: path.into(),
                data: Some(&BYTES[..step.len]),
                acl: acl(step.number).into(),
                mode,
                parent_cversion: tree.persisted(parent).cversion + 1,
            })
        }
        (7..=9, _, Some(node)) if tree.child_count(node) == 0 && !usage_kept => {
            Txn::Delete { op: OpCode::Delete, path: path.into() }
        }
        (10..=11, _, Some(node)) if name != "zookeeper_stats" => Txn::SetData {
            op: OpCode::SetData,
            path: path.into(),
            data: (step.len > 2).then(|| &BYTES[..step.len]),
            version: tree.persisted(node).version + 1,
        },
        (12..=13, _, Some(node)) => Txn::SetAcl {
            path: path.into(),
            acl: acl(step.number),
            version: tree.persisted(node).aversion + 1,
        },
        (14, ..) => Txn::CreateSession { timeout_ms: 1000 },
        (15, ..) => {
            let paths = state.ephemerals(step.session).map(Into::into).collect();
            Txn::CloseSession { paths: Some(paths) }
        }
        _ => Txn::Error(-101),
    }
}

/// Prepares and applies `step`, and returns the payload that would be logged.
fn run(state: &mut State, step: &Step) -> Payload<'static> {
    let txn = prepare(state, step);
    let zxid = state.last_zxid().0 + 1;
    let error = matches!(txn, Txn::Error(_));
    // Some as multi: delete and create again in one transaction.
    let txn = match txn {
        Txn::Create(create)
            if step.number.is_multiple_of(5) && create.mode == CreateMode::Persistent =>
        {
            let path = create.path.clone();
            let again = CreateTxn { parent_cversion: create.parent_cversion + 1, ..create.clone() };
            Txn::Multi(vec![
                Txn::Create(create),
                Txn::Delete { op: OpCode::Delete, path },
                Txn::Create(again),
            ])
        }
        txn => txn,
    };
    let mut payload = payload(step.session, zxid, txn);
    state.apply(&payload, &mut (), false);
    if !error {
        payload.digest = Some(TxnDigest { version: 2, tree: state.digest() as i64 });
    }
    payload
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 400, failure_persistence: None, ..Default::default() })]

    /// Among others: no node names an ACL that the snapshot's table lacks (ZOOKEEPER-4846).
    #[test]
    fn a_snapshot_taken_amid_transactions_replays_to_the_live_state(
        before in steps(0..60),
        amid in steps(0..60),
        after in steps(0..10),
        fuzzy in any::<bool>(),
    ) {
        let mut live = State::new(3);
        for step in &before {
            run(&mut live, step);
        }
        let (mut walk, mut body, mut log) = (Walk::begin(&live), Vec::new(), Vec::new());
        if fuzzy {
            walk.imitate_fuzzy();
        }
        walk.put_tables(&mut body);
        let mut done = false;
        for step in &amid {
            log.push(run(&mut live, step));
            if !done {
                done = walk.step(&live, step.walk, 150, &mut body);
            }
        }
        while !done {
            done = walk.step(&live, 2, 1 << 20, &mut body);
        }
        let end = walk.finish(&live);
        prop_assert_eq!(end.last_zxid, if fuzzy { live.last_zxid() } else { walk.zxid() });
        let (at, digest) = end.digest.unwrap();
        prop_assert_eq!(at, end.last_zxid);
        for step in &after {
            log.push(run(&mut live, step));
        }

        let mut loaded = load(&body, walk.zxid()).unwrap();
        // Also before the replay no node names a list that the table lacks.
        plain_tree(&loaded);
        loaded.expect_digest(at, digest);
        for payload in log.iter().filter(|payload| Zxid(payload.header.zxid) > walk.zxid()) {
            loaded.apply(payload, &mut (), false);
        }
        prop_assert_eq!(loaded.last_digest_mismatch(), None);
        // A walk that ends at zxid 0 cannot record a digest.
        prop_assert!(loaded.is_exact() || at == Zxid::ZERO);
        prop_assert_eq!(loaded.digest(), live.digest());
        let (have, want) = (plain_tree(&loaded), plain_tree(&live));
        for (path, node) in &want {
            prop_assert_eq!(have.get(path), Some(node), "{}", path);
        }
        prop_assert_eq!(have.len(), want.len());
        prop_assert!(loaded.sessions().eq(live.sessions()));
        prop_assert!(loaded.sessions_with_ephemerals().eq(live.sessions_with_ephemerals()));
        prop_assert_eq!(loaded.approximate_data_size(), live.approximate_data_size());
        prop_assert_eq!(loaded.containers().len(), live.containers().len());
        prop_assert_eq!(loaded.ttl_nodes().len(), live.ttl_nodes().len());
    }

    /// Three walks overlap. Each writes the same bytes as a walk that nothing disturbs.
    #[test]
    fn a_snapshot_taken_amid_transactions_is_exactly_the_state_at_its_beginning(
        phases in vec(steps(0..50), 4),
    ) {
        let mut live = State::new(3);
        let mut running: Vec<Observed> = Vec::new();
        for (phase, steps) in phases.iter().enumerate() {
            if phase > 0 {
                running.push(Observed::begin(&live));
            }
            for step in steps {
                run(&mut live, step);
                if let Some(observed) = running.get_mut(step.len % 8) {
                    observed.step(&live, step.walk);
                }
            }
        }
        for mut observed in running {
            observed.step(&live, u32::MAX);
            prop_assert_eq!(&observed.body, &observed.expected_body);
            prop_assert_eq!(observed.walk.finish(&live), observed.expected_end);
        }
    }
}

/// A walk in progress, and what it must produce.
struct Observed {
    walk: Walk,
    body: Vec<u8>,
    done: bool,
    expected_body: Vec<u8>,
    expected_end: WalkEnd,
}

impl Observed {
    fn begin(state: &State) -> Observed {
        let (walk, mut body, last_zxid) = (Walk::begin(state), Vec::new(), state.last_zxid());
        walk.put_tables(&mut body);
        let expected_body = rest_of(&mut Walk::begin(state), state);
        assert_eq!(plain_tree(&load(&expected_body, last_zxid).unwrap()), plain_tree(state));
        let expected_end = WalkEnd { digest: Some((last_zxid, state.digest())), last_zxid };
        Observed { walk, body, done: false, expected_body, expected_end }
    }

    fn step(&mut self, state: &State, nodes: u32) {
        self.done = self.done || self.walk.step(state, nodes, usize::MAX, &mut self.body);
    }
}

/// The snapshot body of a walk that has made no step yet.
fn rest_of(walk: &mut Walk, state: &State) -> Vec<u8> {
    let mut body = Vec::new();
    walk.put_tables(&mut body);
    assert!(walk.step(state, u32::MAX, usize::MAX, &mut body));
    body
}

/// A restore, or a snapshot file under a low name, gives the state a zxid below those in its stats.
#[test]
fn znodes_whose_zxids_are_above_the_states_are_written() {
    let mut live = State::new(3);
    let high = Zxid::new(7, 1);
    live.apply(&payload(1, high.0, node(1, "/a", CreateMode::Persistent)), &mut (), false);
    let mut restored = load(&rest_of(&mut Walk::begin(&live), &live), Zxid::new(1, 1)).unwrap();
    assert_eq!(restored.highest_zxid(), high);
    live.set_last_zxid(Zxid::new(1, 1));
    assert_eq!(live.highest_zxid(), high);
    for state in [&mut live, &mut restored] {
        let again = load(&rest_of(&mut Walk::begin(state), state), Zxid::new(1, 1)).unwrap();
        assert_eq!(plain_tree(&again), plain_tree(state));
    }
}

/// The stack is too small for one call per level, however small its frame.
#[test]
#[expect(clippy::disallowed_types, reason = "only a new thread can have a small stack")]
fn cve_2026_115448_a_deep_tree_is_written_loaded_and_counted_without_recursion() {
    const DEPTH: usize = 2000;
    let check = || {
        let mut live = State::new(1);
        let path = "/d".repeat(DEPTH);
        for level in 1..=DEPTH {
            let txn = create(OpCode::Create, &path[..2 * level], -1);
            live.apply(&payload(1, level as i64, txn), &mut (), false);
        }
        let loaded = load(&rest_of(&mut Walk::begin(&live), &live), live.last_zxid()).unwrap();
        let top = loaded.tree.lookup("/d").unwrap();
        assert_eq!(loaded.tree.descendants_count(top) as usize, DEPTH - 1);
        assert_eq!(loaded.tree.path(loaded.tree.lookup(&path).unwrap()), path);
    };
    let thread = std::thread::Builder::new().stack_size(64 << 10);
    thread.spawn(check).unwrap().join().unwrap();
}

#[test]
fn an_acl_that_changes_during_a_snapshot_is_never_written_as_open() {
    let set_acl = |number: u8| Txn::SetAcl {
        path: "/secret".into(),
        acl: acl(number),
        version: number.into(),
    };
    for fuzzy in [false, true] {
        let mut live = State::new(3);
        live.apply(&payload(1, 1, node(1, "/secret", CreateMode::Persistent)), &mut (), false);
        live.apply(&payload(1, 2, set_acl(1)), &mut (), false);
        let mut walk = Walk::begin(&live);
        if fuzzy {
            walk.imitate_fuzzy();
        }
        live.apply(&payload(1, 3, set_acl(2)), &mut (), false);
        let loaded = load(&rest_of(&mut walk, &live), walk.zxid()).unwrap();
        assert_eq!(plain_tree(&loaded)["/secret"].acl, acl(1));
    }
}

/// Applies `txn` with the next zxid.
fn apply_next(state: &mut State, txn: Txn<'_>) {
    state.apply(&payload(1, state.last_zxid().0 + 1, txn), &mut (), false);
}

fn set_data<'a>(path: &'a str, data: &'a [u8]) -> Txn<'a> {
    Txn::SetData { op: OpCode::SetData, path: path.into(), data: Some(data), version: 1 }
}

/// A state with 16 znodes of 512 KiB below `/p`, and their paths.
fn large_znodes() -> (State, Vec<String>) {
    let (mut state, data) = (State::new(3), vec![7; 512 << 10]);
    apply_next(&mut state, create(OpCode::Create, "/p", -1));
    let paths: Vec<String> = (0..16).map(|number| format!("/p/{number}")).collect();
    for path in &paths {
        apply_next(&mut state, create(OpCode::Create, path, -1));
        apply_next(&mut state, set_data(path, &data));
    }
    (state, paths)
}

#[test]
fn a_backlog_of_pre_images_is_written_first_and_parents_still_precede_children() {
    let (mut live, paths) = large_znodes();
    let (expected, mut walk, mut body) = (plain_tree(&live), Walk::begin(&live), Vec::new());
    walk.put_tables(&mut body);
    for path in paths.iter().map(String::as_str).chain(["/p"]) {
        apply_next(&mut live, delete(path));
    }
    apply_next(&mut live, create(OpCode::Create, "/reuses-a-slot", -1));
    let memory = walk.memory();
    assert!(walk.has_backlog());
    walk.step(&live, 2, usize::MAX, &mut body);
    assert!(walk.memory() < memory - (512 << 10));
    while !walk.step(&live, 1, usize::MAX, &mut body) {}
    assert_eq!((walk.memory(), walk.nodes() as usize), (0, expected.len()));
    assert!(plain_tree(&load(&body, walk.zxid()).unwrap()) == expected);
}

#[test]
fn a_stalled_walk_is_abandoned_at_its_memory_limit_and_other_walks_go_on() {
    let (mut live, paths) = large_znodes();
    let (mut stalled, mut other) = (Walk::begin(&live), Observed::begin(&live));
    stalled.limit_memory(2 << 20);
    // A change of the stat alone does not copy the data, and a znode is copied only once.
    for path in &paths {
        apply_next(&mut live, create(OpCode::Create, &format!("{path}/child"), -1));
        apply_next(&mut live, set_data(&paths[0], &[1; 256 << 10]));
    }
    assert!(!stalled.is_abandoned() && stalled.memory() < 600 << 10);
    for path in &paths {
        apply_next(&mut live, set_data(path, b""));
        assert!(stalled.memory() <= 2 << 20);
    }
    assert!(stalled.is_abandoned());
    assert_eq!(stalled.memory(), 0);
    other.step(&live, u32::MAX);
    let tree_of = |body| plain_tree(&load(body, other.walk.zxid()).unwrap());
    assert!(tree_of(&other.body) == tree_of(&other.expected_body));
}

#[test]
fn a_walk_of_a_quiet_state_loads_to_it_without_replay() {
    let mut live = State::new(3);
    for (index, path) in PATHS.iter().enumerate() {
        let step = Step { kind: 0, path: index, len: 5, number: 1, session: 1, walk: 0 };
        run(&mut live, &step);
        assert!(live.tree.lookup(path).is_some());
    }
    let (mut walk, mut body) = (Walk::begin(&live), Vec::new());
    walk.put_tables(&mut body);
    assert!(walk.step(&live, u32::MAX, usize::MAX, &mut body));
    assert_eq!(walk.nodes() as usize, live.tree.len());
    let mut loaded = load(&body, walk.zxid()).unwrap();
    let (at, digest) = walk.finish(&live).digest.unwrap();
    loaded.expect_digest(at, digest);
    assert!(loaded.is_exact() && loaded.digest_mismatches() == 0);
    assert_eq!(plain_tree(&loaded), plain_tree(&live));
}

/// The state that a start makes of a snapshot and a log.
fn reloaded(walk: &mut Walk, live: &State, log: &[Payload<'_>]) -> State {
    let mut loaded = load(&rest_of(walk, live), walk.zxid()).unwrap();
    for payload in log.iter().filter(|payload| Zxid(payload.header.zxid) > walk.zxid()) {
        loaded.apply(payload, &mut (), false);
    }
    loaded
}

/// Returns the create of the root's child number `number`, counted from 1.
fn node(number: i32, path: &'static str, mode: CreateMode) -> Txn<'static> {
    let (op, path, acl) = (OpCode::Create2, path.into(), acl(0));
    Txn::Create(CreateTxn { op, path, data: None, acl: acl.into(), mode, parent_cversion: number })
}

/// ZOOKEEPER-3144: a snapshot was named after a createSession, but did not have that session yet.
/// The replay skipped it, and its ephemerals were deleted on this server only.
#[test]
fn a_session_that_opens_while_a_snapshot_is_taken_is_there_after_the_replay() {
    let opens = payload(7, 1, Txn::CreateSession { timeout_ms: 4000 });
    let creates = payload(7, 2, node(1, "/e", CreateMode::Ephemeral));
    for begin_after in 0..=2 {
        let mut live = State::new(3);
        let mut walk = Walk::begin(&live);
        for (number, payload) in [&opens, &creates].into_iter().enumerate() {
            live.apply(payload, &mut (), false);
            if number + 1 == begin_after {
                walk = Walk::begin(&live);
            }
        }
        assert_eq!(walk.zxid(), Zxid(begin_after as i64));
        let mut loaded = reloaded(&mut walk, &live, &[opens.clone(), creates.clone()]);
        assert_eq!(loaded.session(7), Some(4000), "begun after {begin_after}");
        loaded.remove_orphan_ephemerals();
        assert_eq!(plain_tree(&loaded), plain_tree(&live), "begun after {begin_after}");
    }
}

/// Panics when the second node is changed.
struct Interrupted(u32);

impl Changes for Interrupted {
    fn changed(&mut self, _: &Change<'_>) {
        self.0 += 1;
        assert!(self.0 < 2, "interrupted");
    }
}

/// ZOOKEEPER-3127: a multi's first operation set the last zxid. A snapshot that began then was
/// named after the multi but held only part of it, and the replay skipped the rest.
#[test]
fn a_snapshot_begun_amid_a_multi_is_named_by_the_zxid_before_it() {
    let mut live = State::new(3);
    live.apply(&payload(7, 1, Txn::CreateSession { timeout_ms: 4000 }), &mut (), false);
    let create = |(number, path)| node(number, path, CreateMode::Persistent);
    let nodes = [(1, "/a"), (2, "/b"), (3, "/c")].map(create);
    let multi = payload(7, 2, Txn::Multi(nodes.into()));
    let applied = std::panic::AssertUnwindSafe(|| live.apply(&multi, &mut Interrupted(0), false));
    assert!(std::panic::catch_unwind(applied).is_err());
    assert!(live.tree.lookup("/a").is_some() && live.tree.lookup("/c").is_none());
    let mut walk = Walk::begin(&live);
    assert_eq!(walk.zxid(), Zxid(1));
    let loaded = reloaded(&mut walk, &live, &[multi]);
    assert!(["/a", "/b", "/c"].iter().all(|path| loaded.tree.lookup(path).is_some()));
}

#[test]
fn tables_written_in_steps_are_those_of_the_beginning_while_sessions_and_acls_change() {
    let mut live = State::new(3);
    let add = |live: &mut State, number: i64| {
        let txn = Txn::CreateSession { timeout_ms: number as i32 };
        live.apply(&payload(number, live.last_zxid().0 + 1, txn), &mut (), false);
        let path = format!("/{number}");
        apply_next(live, create(OpCode::Create, &path, -1));
        let acl = vec![oxkeeper_proto::Acl::new(1, "digest", &path)];
        apply_next(live, Txn::SetAcl { path: path.as_str().into(), acl, version: 1 });
    };
    (1..=1000).for_each(|number| add(&mut live, 2 * number));
    let expected = rest_of(&mut Walk::begin(&live), &live);
    let (mut walk, mut body, mut steps) = (Walk::begin(&live), Vec::new(), 0);
    while !walk.step_tables(7, 200, &mut body) {
        steps += 1;
        // Some of these entries are written already, and some are not.
        let number = 2 * (steps * 37 % 1000 + 1);
        let close = payload(number, live.last_zxid().0 + 1, Txn::CloseSession { paths: None });
        live.apply(&close, &mut (), false);
        apply_next(&mut live, delete(&format!("/{number}")));
        add(&mut live, number + 1);
    }
    assert!(steps >= 2000 / 7, "{steps}");
    assert!(walk.step_tables(7, 200, &mut body));
    assert!(walk.step(&live, u32::MAX, usize::MAX, &mut body));
    assert!(body == expected);
}
