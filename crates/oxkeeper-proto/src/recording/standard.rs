//! Replaces ClickHouse Keeper's operations in a recording by the nearest standard ones, so that any
//! server can answer a replay.
//!
//! | operation | alone | in a multi or multiRead |
//! |---|---|---|
//! | FilteredList, ListWithData | getChildren2 | getChildren |
//! | ListRecursive | getChildren | getChildren |
//! | exists, getChildren2 | unchanged | getData, getChildren |
//! | CheckNotExists | exists | create and delete, as ClickHouse sends them to ZooKeeper |
//! | CheckStat | exists | check |
//! | CreateIfNotExists | create | create |
//! | TryRemove, RemoveRecursive | delete | delete |

use super::{Changes, operation, rewrite};
use crate::client::{CheckRequest, CreateRequest, DeleteRequest, MultiHeader, ReadRequest};
use crate::keeper::{KeeperRead, KeeperWrite};
use crate::{Decode, DecodeError, Encode, OpCode, Reader};

/// Maximum number of reads in a recorded multiRead. It is the default of `multiRead.maxOps`, which
/// does not apply to Keeper's form.
const MAX_READS: usize = 1000;
/// A recorded multiRead also ends at this size, because Keeper's form may exceed `jute.maxbuffer`.
const MAX_READ_BYTES: usize = 512 << 10;

/// The operation and the body of a request, or of a part of one.
type Request = (OpCode, Vec<u8>);

/// Like [`rewrite`], but returns only standard requests. There are none for a request that is not
/// recorded, and several for a long multiRead, which has no data.
pub(super) fn requests(
    op: OpCode,
    body: &[u8],
    changes: &mut dyn Changes,
) -> Result<Vec<Request>, DecodeError> {
    let r = &mut Reader::new(body);
    let mut rewritten = |op, body: &[u8]| -> Result<Vec<Request>, DecodeError> {
        Ok(rewrite(op, body, changes)?.map(|body| (op, body)).into_iter().collect())
    };
    let (op, body) = match op {
        OpCode::MultiRead => return multi_reads(r, changes),
        OpCode::Multi => return multi(r, changes),
        _ if !op.is_keeper_extension() => return rewritten(op, body),
        _ if op.is_read() => {
            let KeeperRead { path, watch, .. } = KeeperRead::decode(op.code(), r)?;
            let has_stat = op != OpCode::ListRecursive;
            let op = if has_stat { OpCode::GetChildren2 } else { OpCode::GetChildren };
            (op, ReadRequest { path, watch }.to_bytes())
        }
        _ => match KeeperWrite::decode(op, r)? {
            // Servers refuse a check outside a multi.
            KeeperWrite::CheckNotExists(check) | KeeperWrite::CheckStat(check, _) => {
                (OpCode::Exists, ReadRequest { path: check.path, watch: false }.to_bytes())
            }
            write => standard_parts(write).remove(0),
        },
    };
    rewritten(op, &body)
}

/// Returns the parts that stand for `write` in a multi. There is at least one.
fn standard_parts(write: KeeperWrite<'_>) -> Vec<Request> {
    let delete = |path| (OpCode::Delete, DeleteRequest { path, version: -1 }.to_bytes());
    match write {
        KeeperWrite::CheckNotExists(CheckRequest { path, .. }) => {
            let create = CreateRequest { path: path.clone(), data: None, acl: None, flags: 0 };
            vec![(OpCode::Create, create.to_bytes()), delete(path)]
        }
        KeeperWrite::CheckStat(check, _) => vec![(OpCode::Check, check.to_bytes())],
        KeeperWrite::CreateIfNotExists(create) => vec![(OpCode::Create, create.to_bytes())],
        KeeperWrite::TryRemove(DeleteRequest { path, .. })
        | KeeperWrite::RemoveRecursive { path, .. } => vec![delete(path)],
    }
}

fn put_header(out: &mut Vec<u8>, op: OpCode) {
    MultiHeader { kind: op.code(), done: false, err: -1 }.encode(out);
}

fn multi(r: &mut Reader<'_>, changes: &mut dyn Changes) -> Result<Vec<Request>, DecodeError> {
    let mut out = Vec::with_capacity(r.remaining());
    while let MultiHeader { kind, done: false, .. } = MultiHeader::decode(r)? {
        let Some(op) = OpCode::from_code(kind) else { return Ok(Vec::new()) };
        if op.is_keeper_extension() {
            for (op, body) in standard_parts(KeeperWrite::decode(op, r)?) {
                put_header(&mut out, op);
                operation(op, &mut Reader::new(&body), &mut out, changes)?;
            }
        } else {
            put_header(&mut out, op);
            if !operation(op, r, &mut out, changes)? {
                return Ok(Vec::new());
            }
        }
    }
    MultiHeader::END.encode(&mut out);
    Ok(vec![(OpCode::Multi, out)])
}

fn multi_reads(r: &mut Reader<'_>, changes: &mut dyn Changes) -> Result<Vec<Request>, DecodeError> {
    let (mut requests, mut out, mut count) = (Vec::new(), Vec::new(), 0);
    loop {
        let header = MultiHeader::decode(r)?;
        if header.done || count == MAX_READS || MAX_READ_BYTES <= out.len() {
            MultiHeader::END.encode(&mut out);
            requests.push((OpCode::MultiRead, std::mem::take(&mut out)));
            count = 0;
        }
        if header.done {
            return Ok(requests);
        }
        let KeeperRead { op, path, watch, .. } = KeeperRead::decode(header.kind, r)?;
        let is_list = !matches!(op, OpCode::Exists | OpCode::GetData);
        let op = if is_list { OpCode::GetChildren } else { OpCode::GetData };
        put_header(&mut out, op);
        ReadRequest { path: changes.path(op, &path).into(), watch }.encode(&mut out);
        count += 1;
    }
}
