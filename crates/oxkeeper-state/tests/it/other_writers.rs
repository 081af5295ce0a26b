//! Transactions of servers with another character set, or another format of TTL znodes.

use oxkeeper_proto::OpCode;
use oxkeeper_proto::snapshot::StatPersisted;
use oxkeeper_proto::txn::{CreateMode, Payload, Txn, TxnDigest};
use oxkeeper_state::digest::{counts, finish};
use oxkeeper_state::{Options, OwnerKind, OwnerRules, State, StateDatabase, Walk};

use crate::common::{acl, create, delete, load, payload, plain_tree};

/// Hashes the whole tree, with `?` for each character of a path that is above `highest`.
fn digest_up_to(state: &State, highest: char) -> u64 {
    let of_node = |path: &str, data: Vec<u8>, stat: &StatPersisted| {
        let letters = path.trim_end_matches('/').chars();
        let bytes = letters.map(|it| if it > highest { b'?' } else { it as u8 }).chain(data);
        finish(crc32fast::hash(&bytes.collect::<Vec<_>>()), stat)
    };
    let nodes = plain_tree(state).into_iter().filter(|(path, _)| counts(path));
    nodes.map(|(path, node)| of_node(&path, node.data.unwrap_or_default(), &node.stat)).sum()
}

/// Applies `txn` to `leader`, and returns its record.
fn propose<'a>(leader: &mut State, txn: Txn<'a>, digest: impl Fn(&State) -> u64) -> Payload<'a> {
    let mut record = payload(1, leader.last_zxid().0 + 1, txn);
    leader.apply(&record, &mut (), false);
    record.digest = Some(TxnDigest { version: 2, tree: digest(leader) as i64 });
    record
}

fn set<'a>(path: &'a str, data: &'a [u8]) -> Txn<'a> {
    Txn::SetData { op: OpCode::SetData, path: path.into(), data: Some(data), version: 1 }
}

fn create_as(path: &str, mode: CreateMode) -> Txn<'_> {
    let Txn::Create(mut txn) = create(OpCode::Create, path, -1) else { unreachable!() };
    txn.mode = mode;
    Txn::Create(txn)
}

fn emulating(emulate_353_ttl: bool) -> State {
    let owners = OwnerRules { extended_types: true, emulate_353_ttl };
    State::with_options(1, Options { digests: true, owners })
}

#[test]
fn digests_in_ascii_and_latin1_match_unless_the_data_differs() {
    for highest in ['\u{7f}', '\u{ff}'] {
        let digest = |state: &State| digest_up_to(state, highest);
        let (mut leader, mut follower) = (State::new(1), State::new(2));
        let paths = ["/köln", "/köln/東京", "/köln/plain", "/zookeeper/quota/köln"];
        let changes = [
            set("/köln", &[7; 5000]),
            Txn::SetAcl { path: "/köln/東京".into(), acl: acl(1), version: 1 },
            Txn::Multi(vec![delete("/köln/plain"), set("/köln/東京", b"")]),
        ];
        for txn in paths.map(|path| create(OpCode::Create, path, -1)).into_iter().chain(changes) {
            follower.apply(&propose(&mut leader, txn, digest), &mut (), false);
            assert_eq!(follower.logged_digest(), digest(&leader));
        }
        // The next leader uses UTF-8.
        follower.apply(&propose(&mut leader, set("/köln", b"a"), State::digest), &mut (), false);
        assert_eq!((follower.digest_mismatches(), follower.logged_digest()), (0, leader.digest()));

        let (mut walk, mut body) = (Walk::begin(&leader), Vec::new());
        walk.put_tables(&mut body);
        assert!(walk.step(&leader, u32::MAX, 1 << 20, &mut body));
        assert!(load(&body, leader.last_zxid()).unwrap().has_digest(digest(&leader)));

        let record = propose(&mut leader, set("/köln", b"b"), digest);
        follower.apply(&Payload { txn: set("/köln", b"c"), ..record }, &mut (), false);
        assert_eq!(follower.digest_mismatches(), 1);
    }
}

#[test]
fn ttl_znodes_get_the_format_that_their_leader_has_used() {
    let ttl = CreateMode::Ttl { ttl_ms: 900 };
    for is_old in [false, true] {
        for mut reader in [emulating(true), StateDatabase::with_unknown_settings().into_state()] {
            let mut leader = emulating(is_old);
            let replaced = create_as("/b", CreateMode::Persistent);
            let multi = vec![create_as("/b", ttl), delete("/b"), replaced, create_as("/a/c", ttl)];
            for txn in [create_as("/a", ttl), Txn::Multi(multi)] {
                reader.apply(&propose(&mut leader, txn, State::digest), &mut (), false);
            }
            reader.infer_owner_rules();
            reader.prepare_for_restore();
            assert_eq!((reader.digest_mismatches(), plain_tree(&reader)), (0, plain_tree(&leader)));
            let kinds: Vec<_> = reader.ttl_nodes().map(|it| reader.tree.owner_kind(it)).collect();
            assert_eq!(kinds, [OwnerKind::Ttl { ttl_ms: 900 }; 2]);

            let record = propose(&mut leader, create_as("/d", ttl), State::digest);
            let txn = create_as("/d", CreateMode::Ttl { ttl_ms: 901 });
            reader.apply(&Payload { txn, ..record }, &mut (), false);
            assert_eq!(reader.digest_mismatches(), 1);
        }
    }
}

#[test]
fn ephemerals_of_servers_with_high_ids_are_not_taken_for_ttl_znodes() {
    for session in [128, 200, 255].map(|server: i64| (server << 56) + 900) {
        let mut state = StateDatabase::with_unknown_settings().into_state();
        state.apply(&payload(session, 1, Txn::CreateSession { timeout_ms: 4000 }), &mut (), false);
        state.apply(&payload(session, 2, create_as("/e", CreateMode::Ephemeral)), &mut (), false);
        state.infer_owner_rules();
        state.forget_sessions();
        assert_eq!(state.prepare_for_restore().orphaned_ephemerals, 1, "{session:#x}");
    }
}
