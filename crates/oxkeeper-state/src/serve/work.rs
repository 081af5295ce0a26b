//! The units in which the work of reads is counted.
//!
//! Cores have no clock, so a connection's turn is bounded by counted work. One unit is about the
//! cost of visiting one znode that is in the CPU cache, or next to the previous one.

use crate::{NodeId, Tree};

/// The work of any request: decoding it, one lookup, and the header of its reply.
pub const REQUEST: usize = 8;
/// The work of setting or removing one watch.
pub const WATCH: usize = 32;
/// The work of building the path of one ephemeral znode, and of its share of the sorting.
pub(super) const EPHEMERAL: usize = 8;
/// The work of visiting one child that may lie anywhere in memory.
pub(super) const CHILD: usize = 4;
/// The further work of checking a child's ACL and kind for one of ClickHouse Keeper's lists.
pub(super) const CHILD_CHECK: usize = 4;

/// Bytes that one unit of work copies to memory that is new to the process.
const COPIED_BYTES: usize = 128;

/// The work of copying this many bytes.
pub const fn copy(bytes: usize) -> usize {
    bytes / COPIED_BYTES
}

/// The bytes that this much work copies.
pub const fn copyable(work: usize) -> usize {
    work.saturating_mul(COPIED_BYTES)
}

/// The work of parsing this many bytes of paths, and of hashing and looking up their components.
pub const fn parse(bytes: usize) -> usize {
    bytes / 16
}

/// The work of one child name of this length, in a read that counts its work as it goes.
pub(super) const fn name(bytes: usize) -> usize {
    CHILD + copy(bytes)
}

/// The work of visiting all children of `parent` in one go, without copying their names. It takes
/// samples of the children, unless their number alone exceeds `limit`.
pub fn children(tree: &Tree, parent: NodeId, limit: usize) -> usize {
    let count = tree.child_count(parent) as usize;
    if count <= limit && tree.has_scattered_children(parent) { count * CHILD } else { count }
}
