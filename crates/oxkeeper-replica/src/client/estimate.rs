//! Estimates the reply to a read, and the work of answering it, without answering it.

use std::borrow::Cow;

use oxkeeper_proto::{Decode, OpCode, Reader};
use oxkeeper_state::serve::{estimate_names, work};
use oxkeeper_state::{State, Tree};

/// Bytes of a reply without data: the length prefix, the header and a stat, rounded up.
const FIXED_BYTES: usize = 100;

/// The expected cost of a read.
#[derive(Clone, Copy, Debug)]
pub(super) struct Estimate {
    /// The expected size of the reply, in bytes.
    pub bytes: usize,
    /// Units of [`work`], excluding copying the reply. `None` if there is no cheap estimate.
    pub work: Option<usize>,
}

/// Estimates a read in constant time, or returns `None` if that is not possible.
///
/// `largest_write` is the size of the largest write that the read waits for. The reply may contain
/// that write's data.
pub(super) fn of_read(
    state: &State,
    op: i32,
    body: &[u8],
    largest_write: usize,
) -> Option<Estimate> {
    if op == OpCode::MultiRead.code() {
        return None;
    }
    let tree = &state.tree;
    let node = Cow::<str>::decode(&mut Reader::new(body)).ok().and_then(|path| tree.lookup(&path));
    let children = node.map_or(0, |node| tree.child_count(node) as usize);
    let (bytes, visited) = match OpCode::from_code(op)? {
        OpCode::GetData => {
            let data = node.and_then(|node| tree.data(node));
            (data.map_or(0, <[u8]>::len).max(largest_write), Some(0))
        }
        OpCode::GetChildren | OpCode::GetChildren2 | OpCode::FilteredList => {
            (node.map_or(0, |node| estimate_names(state, node)) + largest_write, Some(children))
        }
        OpCode::GetAllChildrenNumber => {
            (0, (children == 0 || node == Some(Tree::ROOT)).then_some(0))
        }
        OpCode::Ping
        | OpCode::Exists
        | OpCode::AddWatch
        | OpCode::CheckWatches
        | OpCode::RemoveWatches => (0, Some(0)),
        _ => return None,
    };
    let acl = node.and_then(|node| state.acls.get(tree.acl(node))).map_or(0, <[_]>::len);
    let work = visited.map(|visited| work::REQUEST + work::parse(body.len()) + acl + visited);
    Some(Estimate { bytes: FIXED_BYTES + bytes, work })
}
