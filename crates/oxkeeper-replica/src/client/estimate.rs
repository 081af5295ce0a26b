//! Estimates the reply to a read, and the work of answering it, without answering it.

use std::borrow::Cow;

use oxkeeper_proto::client::{Acl, MultiHeader};
use oxkeeper_proto::keeper::{ChildFilter, KeeperRead};
use oxkeeper_proto::{Decode, OpCode, Reader};
use oxkeeper_state::serve::{estimate_names, work};
use oxkeeper_state::{State, Tree};

use crate::flow::budget::LARGE_OUTPUT;

/// Bytes of a reply without data: the length prefix, the header and a stat, rounded up.
pub(super) const FIXED_BYTES: usize = 100;
/// A longer list is costly however its children lie in memory, so that is not examined.
const MAX_SAMPLED_CHILDREN: usize = 16_384;
/// The assumed bytes of a child in a list whose names are not sampled.
const UNSAMPLED_NAME_BYTES: usize = 64;

/// The expected cost of a read.
#[derive(Clone, Copy, Debug)]
pub(super) struct Estimate {
    /// The expected size of the reply, in bytes.
    pub bytes: usize,
    /// Units of [`work`], excluding copying the reply. `None` if there is no cheap estimate.
    pub work: Option<usize>,
    /// Whether the read can be [pinned](super::pinned). A list that looks at each child cannot.
    pub can_pin: bool,
}

/// Estimates a read in a time that follows the length of its request, or returns `None` if that is
/// not possible.
///
/// `largest_write` is the size of the largest write that the read waits for. The reply may contain
/// that write's data. Once the work of a multiRead exceeds `max_work`, the children of its further
/// lists are only counted, because sampling thousands of lists would hold the state's lock for long.
pub(super) fn of_read(
    state: &State,
    op: i32,
    body: &[u8],
    largest_write: usize,
    max_work: usize,
) -> Option<Estimate> {
    let mut body = Reader::new(body);
    let estimator = Estimator { state, largest_write, samples_children: true };
    match OpCode::from_code(op)? {
        OpCode::MultiRead => of_multi_read(estimator, &mut body, max_work),
        OpCode::FilteredList => of_part(estimator, &KeeperRead::decode(op, &mut body).ok()?),
        op => of_path(estimator, op, Cow::<str>::decode(&mut body).ok().as_deref()),
    }
}

/// The inputs of an estimate other than the request; see [`of_read`].
#[derive(Clone, Copy)]
struct Estimator<'a> {
    state: &'a State,
    largest_write: usize,
    samples_children: bool,
}

fn of_multi_read(
    mut estimator: Estimator<'_>,
    body: &mut Reader<'_>,
    max_work: usize,
) -> Option<Estimate> {
    let (mut bytes, mut work) = (FIXED_BYTES, work::REQUEST);
    while let MultiHeader { kind, done: false, .. } = MultiHeader::decode(body).ok()? {
        let part = of_part(estimator, &KeeperRead::decode(kind, body).ok()?)?;
        // A multiRead that outgrows its estimate may be pinned, so every part must allow that.
        if !part.can_pin {
            return None;
        }
        bytes += part.bytes;
        work += part.work?;
        estimator.samples_children = work <= max_work;
    }
    Some(Estimate { bytes, work: Some(work), can_pin: true })
}

fn of_part(estimator: Estimator<'_>, read: &KeeperRead<'_>) -> Option<Estimate> {
    let estimate = of_path(estimator, read.op, Some(&read.path))?;
    Some(Estimate { can_pin: read.filter == ChildFilter::All, ..estimate })
}

fn of_path(estimator: Estimator<'_>, op: OpCode, path: Option<&str>) -> Option<Estimate> {
    let Estimator { state, largest_write, samples_children } = estimator;
    let tree = &state.tree;
    let node = path.and_then(|path| tree.lookup(path));
    let children = node.map_or(0, |node| tree.child_count(node) as usize);
    let acl = node.and_then(|node| state.acls.get(tree.acl(node))).unwrap_or_default();
    let (bytes, visited) = match op {
        OpCode::GetData => {
            let data = node.and_then(|node| tree.data(node));
            (data.map_or(0, <[u8]>::len).max(largest_write), Some(0))
        }
        OpCode::GetAcl => {
            let entry_bytes = |entry: &Acl| 12 + entry.id.scheme.len() + entry.id.id.len();
            (acl.iter().map(entry_bytes).sum::<usize>().max(largest_write), Some(0))
        }
        OpCode::GetChildren | OpCode::GetChildren2 | OpCode::FilteredList if !samples_children => {
            (children * UNSAMPLED_NAME_BYTES + largest_write, Some(children))
        }
        OpCode::GetChildren | OpCode::GetChildren2 | OpCode::FilteredList => {
            let visited = node.map_or(0, |node| work::children(tree, node, MAX_SAMPLED_CHILDREN));
            (node.map_or(0, |node| estimate_names(state, node)) + largest_write, Some(visited))
        }
        OpCode::GetAllChildrenNumber => {
            (0, (children == 0 || node == Some(Tree::ROOT)).then_some(0))
        }
        OpCode::GetEphemerals | OpCode::WhoAmI => (LARGE_OUTPUT, None),
        OpCode::Ping
        | OpCode::Exists
        | OpCode::AddWatch
        | OpCode::CheckWatches
        | OpCode::RemoveWatches => (0, Some(0)),
        _ => return None,
    };
    let lookup = work::REQUEST + work::parse(path.map_or(0, str::len)) + acl.len();
    let work = visited.map(|visited| lookup + visited);
    Some(Estimate { bytes: FIXED_BYTES + bytes, work, can_pin: true })
}
