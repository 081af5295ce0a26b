//! Reads and raises the counter from which a parent numbers its sequential children.

use oxkeeper_client::{ANY_VERSION, Acl, CreateMode, Operation, Stat};

/// The number that the next sequential child of a znode gets: how many children it has ever had.
pub fn next_sequence(stat: &Stat) -> u32 {
    // Each create and each delete raises the cversion that clients see, which may have wrapped.
    stat.cversion.wrapping_add(stat.num_children).cast_unsigned() / 2
}

/// The operations that raise the counter of the parent of `child` by one, since no request sets it.
/// Send both in one multi, so that no other client can find the child.
pub fn increment<'a>(child: &'a str, acl: &'a [Acl]) -> [Operation<'a>; 2] {
    [
        Operation::Create { path: child, data: None, acl, mode: CreateMode::Persistent },
        Operation::Delete { path: child, version: ANY_VERSION },
    ]
}
