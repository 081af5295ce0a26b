//! Lists the paths that a request names, without executing it, for statistics by path.

use std::borrow::Cow;

use oxkeeper_proto::client::{Id, MultiHeader, perms};
use oxkeeper_proto::keeper::KeeperRead;
use oxkeeper_proto::{Decode, OpCode, Reader};

use crate::auth::AuthSettings;
use crate::prepare::write_target;
use crate::serve::estimate_names;
use crate::{State, acl};

/// Maximum number of operations of one request that are decoded, which bounds the time taken.
const MAX_OPERATIONS: usize = 32_768;
/// Maximum bytes of a multiRead that are decoded. Unlike a multi, it consists mostly of paths.
const MAX_MULTI_READ_BYTES: usize = 4 << 20;
/// An ACL that takes more comparisons to check is assumed to permit a read. Clients choose the
/// length of an ACL, and an estimate cannot be made in steps.
const MAX_ACL_COMPARISONS: usize = 256;
/// Bytes of an encoded stat.
const STAT_BYTES: usize = 68;
/// Number of children from which the size of their data is extrapolated.
const SAMPLED_CHILDREN: usize = 16;

/// One operation on one path.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Target<'a> {
    /// A read, a sync, or an operation on a watch.
    Read(KeeperRead<'a>),
    /// A write, or a check in a multi.
    Write {
        /// The path as the client has sent it.
        path: Cow<'a, str>,
        /// Whether this is a create that appends a sequence number to `path`.
        is_sequential: bool,
        /// The size of the operation's request record.
        bytes: usize,
    },
}

/// The operations of one request.
#[derive(Debug, Default)]
pub struct Targets<'a> {
    /// The operations in their order, up to the first that is malformed or has a null path.
    pub operations: Vec<Target<'a>>,
    /// The extrapolated number of further operations, if the request is too long to be decoded.
    pub omitted: usize,
}

impl<'a> Targets<'a> {
    /// Decodes a request. Those without a path, such as pings, have no operations, and neither has
    /// setWatches, which only repeats earlier requests.
    pub fn of(op: OpCode, body: &'a [u8]) -> Targets<'a> {
        let mut r = Reader::new(body);
        let single = match op {
            OpCode::Multi => return Targets::of_multi(body, body.len(), Target::write),
            OpCode::MultiRead => {
                return Targets::of_multi(body, MAX_MULTI_READ_BYTES, Target::read);
            }
            OpCode::Exists | OpCode::GetData | OpCode::GetChildren | OpCode::GetChildren2 => {
                Target::read(op, &mut r)
            }
            _ if op.is_keeper_extension() && op.is_read() => Target::read(op, &mut r),
            OpCode::GetAcl
            | OpCode::GetAllChildrenNumber
            | OpCode::GetEphemerals
            | OpCode::AddWatch
            | OpCode::CheckWatches
            | OpCode::RemoveWatches
            | OpCode::Sync => r.string().ok().map(|path| Target::Read(KeeperRead::new(op, path))),
            _ if op.needs_quorum() => Target::write(op, &mut r),
            _ => None,
        };
        Targets { operations: Vec::from_iter(single), omitted: 0 }
    }

    fn of_multi(
        body: &'a [u8],
        max_bytes: usize,
        decode: fn(OpCode, &mut Reader<'a>) -> Option<Target<'a>>,
    ) -> Targets<'a> {
        let mut r = Reader::new(&body[..body.len().min(max_bytes)]);
        let (mut operations, mut decoded_bytes) = (Vec::new(), 0);
        while operations.len() < MAX_OPERATIONS
            && let Ok(MultiHeader { kind, done: false, .. }) = MultiHeader::decode(&mut r)
            && let Some(target) = OpCode::from_code(kind).and_then(|op| decode(op, &mut r))
        {
            operations.push(target);
            decoded_bytes = r.position();
        }
        let is_cut = operations.len() == MAX_OPERATIONS || max_bytes < body.len();
        let left = if is_cut { body.len() - decoded_bytes } else { 0 };
        let omitted = left.saturating_mul(operations.len()) / decoded_bytes.max(1);
        Targets { operations, omitted }
    }
}

impl<'a> Target<'a> {
    fn read(op: OpCode, r: &mut Reader<'a>) -> Option<Target<'a>> {
        KeeperRead::decode(op.code(), r).ok().map(Target::Read)
    }

    fn write(op: OpCode, r: &mut Reader<'a>) -> Option<Target<'a>> {
        let start = r.position();
        let (path, is_sequential) = write_target(op, r)?;
        Some(Target::Write { path, is_sequential, bytes: r.position() - start })
    }
}

/// Estimates the bytes of data, names and stats that `read` would return now to a client with the
/// identities `ids`. The size of a list is extrapolated from its first children, and a recursive
/// list counts only its first level. A read that would fail returns nothing.
pub fn result_bytes(
    state: &State,
    read: &KeeperRead<'_>,
    settings: &AuthSettings,
    ids: &[Id],
) -> usize {
    let tree = &state.tree;
    let may_read = |node: &_| {
        let acl = state.acls.get(tree.acl(*node));
        MAX_ACL_COMPARISONS < acl.map_or(0, <[_]>::len) * ids.len()
            || acl::permits_node(settings, acl, perms::READ, ids)
    };
    let Some(node) = tree.lookup(&read.path).filter(may_read) else { return 0 };
    let data = |node| tree.data(node).map_or(0, <[u8]>::len);
    let children = tree.child_count(node) as usize;
    match read.op {
        OpCode::Exists | OpCode::GetAcl => STAT_BYTES,
        OpCode::GetData => STAT_BYTES + data(node),
        OpCode::GetChildren => estimate_names(state, node),
        OpCode::GetChildren2 | OpCode::FilteredList => STAT_BYTES + estimate_names(state, node),
        OpCode::ListWithData => {
            let sample: usize = tree.child_ids(node).take(SAMPLED_CHILDREN).map(data).sum();
            let mean =
                if read.with_data { sample / children.clamp(1, SAMPLED_CHILDREN) } else { 0 };
            let each = mean + if read.with_stat { STAT_BYTES } else { 0 };
            children.saturating_mul(each).saturating_add(STAT_BYTES + estimate_names(state, node))
        }
        OpCode::ListRecursive => {
            let each = read.path.len() + estimate_names(state, node) / children.max(1);
            children.min(read.limit as usize).saturating_mul(each)
        }
        _ => 0,
    }
}
