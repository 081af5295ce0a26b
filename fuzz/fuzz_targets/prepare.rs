//! Requests as clients send them, or learners forward them, to a leader: what is prepared can be
//! read, applied and answered, and has the digest that was predicted.
//!
//! Input: one byte, how many transactions are proposed before one is applied; then pieces: operation
//! (4 bytes), session (1 byte), time (1 byte), and the request record behind its length of two bytes.
#![no_main]

use std::collections::VecDeque;

use libfuzzer_sys::fuzz_target;
use oxkeeper_fuzz::{Pieces, reload};
use oxkeeper_proto::client::Id;
use oxkeeper_proto::txn::Payload;
use oxkeeper_proto::{OpCode, Zxid};
use oxkeeper_state::State;
use oxkeeper_state::prepare::{
    Prepare, PrepareSettings, Prepared, ReapSearch, WriteRequest, parses,
};
use oxkeeper_state::reply::put_reply;

fuzz_target!(|data: &[u8]| {
    let mut pieces = Pieces(data);
    let mode = pieces.byte();
    let settings = PrepareSettings {
        extended_types: mode & 0x10 == 0,
        enforce_quota: mode & 0x20 == 0,
        multi_create2_as_create: mode & 0x40 != 0,
        ..PrepareSettings::default()
    };
    let mut state = State::new(1);
    let mut prepare = Prepare::new(&state, settings);
    let ids = [Id::new("ip", "127.0.0.1"), Id::new("digest", "a:b")];
    let (mut proposed, mut zxid) = (VecDeque::new(), 0);
    while !pieces.0.is_empty() {
        let op = pieces.int();
        let (session, time) = (pieces.byte(), pieces.byte());
        let Some(body) = pieces.piece() else { break };
        let request = WriteRequest {
            session: session.into(),
            cxid: zxid as i32,
            op,
            body,
            ids: &ids,
            zxid: Zxid(zxid + 1),
            time_ms: i64::from(time) << 8,
            reads_root_checks: time % 2 == 0,
        };
        match prepare.prepare(&state, &request) {
            Prepared::Txn(payload) => {
                assert!(op != OpCode::Sync.code() && parses(op, body));
                zxid += 1;
                proposed.push_back((op, payload));
            }
            Prepared::Refused(_) => {}
        }
        while proposed.len() > usize::from(mode & 7) {
            apply_oldest(&mut state, &mut prepare, &mut proposed);
        }
    }
    while !proposed.is_empty() {
        apply_oldest(&mut state, &mut prepare, &mut proposed);
    }
    let reap =
        PrepareSettings { reap_never_used_ms: 1, extended_types: true, ..Default::default() };
    let _ = ReapSearch::begin(&state, 1 << 40, &reap).page(&state, usize::MAX);
    reload(&state);
});

fn apply_oldest<P: AsRef<[u8]>>(
    state: &mut State,
    prepare: &mut Prepare,
    proposed: &mut VecDeque<(i32, P)>,
) {
    let Some((op, bytes)) = proposed.pop_front() else { return };
    let payload = Payload::decode(bytes.as_ref()).expect("what was prepared can be read");
    let mut again = Vec::new();
    payload.encode(&mut again);
    assert_eq!(again, bytes.as_ref());
    let outcome = state.apply(&payload, &mut (), true);
    assert_eq!(state.last_digest_mismatch(), None, "{payload:?}");
    prepare.applied(Zxid(payload.header.zxid));
    put_reply(&mut Vec::new(), 1, state.last_zxid(), op, &outcome);
}
