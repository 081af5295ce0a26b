//! Reads and writes of a connection that uses ClickHouse Keeper's extensions.
//!
//! Each transaction has the predicted digest, and maps back to the request that it was made from.
//! A read that takes several steps, with writes between them, has the reply of a read in one step.
//!
//! Input: one byte, how many transactions are proposed before one is applied and how large a reply
//! may be; then pieces: operation (4 bytes), session (1 byte), the work of a step (1 byte), and the
//! request record after its length of two bytes.
#![no_main]

use std::collections::VecDeque;

use libfuzzer_sys::fuzz_target;
use oxkeeper_fuzz::{Pieces, reload};
use oxkeeper_proto::client::{Id, RequestHeader, MultiReadLimits};
use oxkeeper_proto::txn::Payload;
use oxkeeper_proto::{OpCode, Zxid};
use oxkeeper_state::State;
use oxkeeper_state::auth::AuthSettings;
use oxkeeper_state::prepare::{Prepare, PrepareSettings, Prepared, WriteRequest, keeper_outcome};
use oxkeeper_state::reply::put_reply;
use oxkeeper_state::serve::{Dialect, KeeperStream, ReadCall, ReadContext, Served, StreamLimits};
use oxkeeper_state::watch::WatchTable;
use parking_lot::Mutex;

/// The reads whose reply does not depend on the watches that earlier reads have set.
const READS: [OpCode; 8] = [
    OpCode::Exists,
    OpCode::GetData,
    OpCode::GetChildren,
    OpCode::GetChildren2,
    OpCode::MultiRead,
    OpCode::FilteredList,
    OpCode::ListWithData,
    OpCode::ListRecursive,
];

struct Server<'a> {
    state: State,
    prepare: Prepare,
    watches: Mutex<WatchTable>,
    /// The operation, the request record and the transaction of each proposal.
    proposed: VecDeque<(i32, &'a [u8], Vec<u8>)>,
    zxid: i64,
    reading: Vec<Reading<'a>>,
}

/// A read in progress.
struct Reading<'a> {
    read: KeeperStream,
    header: RequestHeader,
    body: &'a [u8],
    context: ReadContext<'a>,
    /// The work of one step.
    work: usize,
    /// The reply so far, and the reply that was built at once.
    reply: Vec<u8>,
    whole: Vec<u8>,
}

fuzz_target!(|data: &[u8]| {
    let mut pieces = Pieces(data);
    let mode = pieces.byte();
    let settings = PrepareSettings {
        extended_types: true,
        enforce_quota: true,
        max_txn_bytes: if mode & 0x10 == 0 { 1 << 20 } else { 300 },
        ..PrepareSettings::default()
    };
    let (all_ids, auth) = ([Id::new("digest", "a:b")], AuthSettings::default());
    let refusal = std::cell::Cell::default();
    let state = State::new(1);
    let mut server = Server {
        prepare: Prepare::new(&state, settings),
        state,
        watches: Mutex::new(WatchTable::new(1)),
        proposed: VecDeque::new(),
        zxid: 0,
        reading: Vec::new(),
    };
    while !pieces.0.is_empty() {
        let (op, session, work) = (pieces.int(), pieces.byte(), pieces.byte());
        let Some(body) = pieces.piece() else { break };
        let max_response_bytes = if mode & 0x20 == 0 { 1 << 20 } else { 200 };
        let context = ReadContext {
            watcher: session.into(),
            session: session.into(),
            // Only odd sessions are authenticated, so that ACLs refuse some requests.
            ids: &all_ids[..usize::from(session & 1)],
            settings: &auth,
            limits: MultiReadLimits { max_ops: 1000, max_response_bytes },
            reads: &(),
            memory: &(),
            refusal: &refusal,
        };
        match READS.iter().any(|read| read.code() == op) {
            true => server.read(op, body, &context, work.into()),
            false => server.propose(op, body, &context),
        }
        server.apply(usize::from(mode & 7));
        server.step_reads();
    }
    server.apply(0);
    while !server.reading.is_empty() {
        server.step_reads();
    }
    reload(&server.state);
});

impl<'a> Server<'a> {
    fn read(&mut self, op: i32, body: &'a [u8], context: &ReadContext<'a>, work: usize) {
        let (state, watches, header) = (&self.state, &self.watches, RequestHeader { xid: 1, op });
        let call = ReadCall { state, watches, header, body, context };
        let (mut whole, mut bounded) = (Vec::new(), Vec::new());
        assert_eq!(call.serve(Dialect::Keeper, usize::MAX, &mut whole).0, Served::Done);
        assert_eq!(whole[..4], (whole.len() as u32 - 4).to_be_bytes());
        match call.serve(Dialect::Keeper, work, &mut bounded).0 {
            Served::Done => assert_eq!(bounded, whole),
            served => assert_eq!((served, bounded.len()), (Served::TooCostly, 0)),
        }
        if Dialect::Keeper.streams(op) {
            let limits = StreamLimits { whole_bytes: 4 * work, recursive_bytes: usize::MAX };
            let read = KeeperStream::begin(Dialect::Keeper, &call, limits);
            let (context, reply) = (*context, Vec::new());
            self.reading.push(Reading { read, header, body, context, work, reply, whole });
        }
    }

    fn step_reads(&mut self) {
        let (state, watches) = (&self.state, &self.watches);
        self.reading.retain_mut(|reading| {
            let Reading { header, body, context, work, .. } = *reading;
            let call = ReadCall { state, watches, header, body, context: &context };
            let part = reading.read.step(&call, work).expect("the state was not replaced");
            reading.reply.extend(part.bytes);
            if part.is_last {
                // A list may have another order, so the bytes are compared as a multiset.
                reading.reply[20..].sort_unstable();
                reading.whole[20..].sort_unstable();
                assert_eq!(reading.reply, reading.whole);
            }
            !part.is_last
        });
    }

    fn propose(&mut self, op: i32, body: &'a [u8], context: &ReadContext<'_>) {
        let (session, ids, zxid) = (context.session, context.ids, Zxid(self.zxid + 1));
        let request = WriteRequest {
            session,
            cxid: 1,
            op,
            body,
            ids,
            zxid,
            time_ms: zxid.0,
            reads_root_checks: true,
        };
        if let Prepared::Txn(payload) = self.prepare.prepare(&self.state, &request) {
            self.zxid += 1;
            self.proposed.push_back((op, body, payload.to_vec()));
        }
    }

    /// Applies the oldest proposals until only `left` remain.
    fn apply(&mut self, left: usize) {
        let count = self.proposed.len().saturating_sub(left);
        for (op, body, bytes) in self.proposed.drain(..count) {
            let payload = Payload::decode(&bytes).expect("a prepared transaction can be read");
            let mut outcome = self.state.apply(&payload, &mut (), true);
            assert_eq!(self.state.last_digest_mismatch(), None, "{payload:?}");
            self.prepare.applied(Zxid(payload.header.zxid));
            if OpCode::from_code(op).is_some_and(OpCode::is_keeper_extension) {
                let kind = OpCode::from_code(payload.header.kind);
                assert!(kind.is_some_and(|kind| !kind.is_keeper_extension()), "{payload:?}");
                outcome = keeper_outcome(op, body, &payload.txn, outcome)
                    .unwrap_or_else(|| panic!("{payload:?} does not fit its request"));
            }
            put_reply(&mut Vec::new(), 1, self.state.last_zxid(), op, &outcome);
        }
    }
}
