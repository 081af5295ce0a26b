//! multiRead: several reads at one point of the state, each with its own success.
//!
//! A small request can ask for gigabytes (CVE-2026-100302), so [`MultiReadLimits`] bound it.
//! Source: `docs/spec/client-protocol.md` 9.3.

use std::borrow::Cow;

use oxkeeper_proto::client::{MultiHeader, MultiReadLimits};
use oxkeeper_proto::{Encode, ErrorCode, OpCode, Reader};

use super::{Read, decode, estimate_names, work};
use crate::reply::put_error_part;
use crate::{NodeId, State};

/// Bytes of one result besides its data or names, at most: a header, a length and a stat.
const RESULT_OVERHEAD: usize = 81;
/// Longest reply whatever the limits are. The length of a frame is a signed 32-bit number.
pub(super) const MAX_REPLY_BYTES: usize = i32::MAX as usize - 1024;

/// Estimates how many bytes answering the multiRead in `body` appends to the output, including
/// the bytes that are dropped again when it exceeds a limit. ACLs are not considered.
pub fn estimate_multi_read(limits: &MultiReadLimits, state: &State, body: &[u8]) -> usize {
    let (mut bytes, mut payload) = (0, 0);
    for (op, path) in parse(limits, &mut Reader::new(body)).unwrap_or_default() {
        let node = path.and_then(|path| state.tree.lookup(&path));
        let size = node.map_or(0, |node| match op {
            OpCode::GetData => data_len(state, node),
            _ => estimate_names(state, node),
        });
        payload += size;
        bytes += RESULT_OVERHEAD + size;
        if exceeds(payload, limits.max_response_bytes) || bytes > MAX_REPLY_BYTES {
            break;
        }
    }
    bytes
}

/// Returns the reads of a request, each with its path, which may be null.
fn parse<'a>(limits: &MultiReadLimits, r: &mut Reader<'a>) -> Result<Vec<Part<'a>>, ErrorCode> {
    let mut parts = Vec::new();
    loop {
        let header: MultiHeader = decode(r)?;
        if header.done {
            break;
        }
        let op = OpCode::from_code(header.kind);
        let op = op.filter(|op| matches!(op, OpCode::GetData | OpCode::GetChildren));
        parts.push((op.ok_or(ErrorCode::MarshallingError)?, decode(r)?));
        let _watch: bool = decode(r)?;
    }
    if exceeds(parts.len(), limits.max_ops) { Err(ErrorCode::BadArguments) } else { Ok(parts) }
}

type Part<'a> = (OpCode, Option<Cow<'a, str>>);

pub(super) fn exceeds(amount: usize, limit: i64) -> bool {
    usize::try_from(limit).is_ok_and(|limit| 0 < limit && limit < amount)
}

pub(super) fn data_len(state: &State, node: NodeId) -> usize {
    state.tree.data(node).map_or(0, <[u8]>::len)
}

/// The size of a child's name as Apache ZooKeeper counts it: 4, and 1 for each of its characters.
pub(super) fn name_size(name: &[u8]) -> usize {
    match name.is_ascii() {
        true => 4 + name.len(),
        false => 4 + name.iter().filter(|byte| *byte & 0xc0 != 0x80).count(),
    }
}

/// The sum of [`name_size`] for an encoded vector of names, or 0 if a long read has left a gap.
fn names_size(vector: &[u8]) -> usize {
    let mut r = Reader::new(vector.get(4..).unwrap_or_default());
    std::iter::from_fn(|| r.buffer().ok().flatten()).map(name_size).sum()
}

impl Read<'_> {
    /// Gives up before the first part if all parts together exceed the limit of work or get no
    /// memory, so that no part is counted twice in the statistics. Otherwise lifts the limit.
    fn afford_parts(&self, parts: &[Part<'_>], out: &[u8]) -> Result<(), ErrorCode> {
        let tree = &self.state.tree;
        let mut needed = 0;
        let mut payload = 0;
        for (op, path) in parts {
            let Some(node) = path.as_ref().and_then(|path| tree.lookup(path)) else { continue };
            let bytes = match op {
                OpCode::GetData => data_len(self.state, node),
                _ => {
                    needed += work::children(tree, node, self.limit.get());
                    tree.large_child_list_bytes(node)
                }
            };
            needed += work::copy(bytes);
            self.afford(needed)?;
            if !exceeds(payload, self.context.limits.max_response_bytes) {
                payload += bytes;
            }
        }
        self.reserve(out, payload)?;
        self.limit.set(usize::MAX);
        Ok(())
    }

    /// Only getData and getChildren may occur, else the whole request fails. No watch is set.
    pub(super) fn multi_read(
        &self,
        r: &mut Reader<'_>,
        out: &mut Vec<u8>,
    ) -> Result<(), ErrorCode> {
        let limits = self.context.limits;
        let (before, mut payload) = (out.len(), 0);
        let parts = parse(&limits, r)?;
        if self.limit.get() < usize::MAX {
            self.afford_parts(&parts, out)?;
        }
        self.spend(parts.len() * work::REQUEST);
        for (op, path) in parts {
            let path = path.ok_or(ErrorCode::MarshallingError)?;
            let start = out.len();
            MultiHeader { kind: op.code(), done: false, err: 0 }.encode(out);
            let result_at = out.len();
            let size = match op {
                OpCode::GetData => self.put_data(&path, out).map(|node| data_len(self.state, node)),
                _ => self.put_children(&path, out).map(|_| names_size(&out[result_at..])),
            };
            match size {
                Ok(size) => payload += size,
                Err(code) if self.gave_up.get().is_some() => return Err(code),
                Err(code) => {
                    out.truncate(start);
                    put_error_part(out, code.code());
                }
            }
            if exceeds(payload, limits.max_response_bytes) || out.len() - before > MAX_REPLY_BYTES {
                return Err(ErrorCode::BadArguments);
            }
        }
        MultiHeader::END.encode(out);
        Ok(())
    }
}
