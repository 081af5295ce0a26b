//! Estimates the size of the reply to a read without answering it.

use oxkeeper_proto::client::ReadRequest;
use oxkeeper_proto::{Decode, OpCode, Reader};
use oxkeeper_state::State;

/// Bytes of a reply without data: the length prefix, the header and a stat, rounded up.
const FIXED_BYTES: usize = 100;

/// Returns about how many bytes the reply to a read takes, or `None` if that is not cheap to tell.
///
/// `largest_write` is the size of the largest write that the read waits for. That write may be
/// what the read returns.
pub(super) fn reply_bytes(
    state: &State,
    op: i32,
    body: &[u8],
    largest_write: usize,
) -> Option<usize> {
    let node = || state.tree.lookup(&ReadRequest::decode(&mut Reader::new(body)).ok()?.path);
    let variable = match OpCode::from_code(op)? {
        OpCode::GetData => {
            let data = node().and_then(|node| state.tree.data(node));
            data.map_or(0, <[u8]>::len).max(largest_write)
        }
        OpCode::GetChildren | OpCode::GetChildren2 => {
            let names = node().into_iter().flat_map(|node| state.tree.children(node));
            names.map(|(_, name)| 4 + name.len()).sum::<usize>() + largest_write
        }
        OpCode::Ping
        | OpCode::Exists
        | OpCode::AddWatch
        | OpCode::CheckWatches
        | OpCode::RemoveWatches
        | OpCode::GetAllChildrenNumber => 0,
        _ => return None,
    };
    Some(FIXED_BYTES + variable)
}
