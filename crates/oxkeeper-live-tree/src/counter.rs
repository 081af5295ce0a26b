//! Reads and raises the counter from which a parent numbers its sequential children.

use oxkeeper_client::{ANY_VERSION, Acl, Client, CreateMode, Error, Operation, Stat};
use oxkeeper_proto::extensions::copying::counter_data;

use crate::request::{refusal, sent};

/// From this gap on, a counter is first raised by [`jump`]. A smaller one takes a single multi anyway.
pub const JUMP_GAP: u32 = 100;

/// The number that the next sequential child of a znode gets: how many children it has ever had.
pub fn next_sequence(stat: &Stat) -> u32 {
    // Each create and each delete raises the cversion that clients see, which may have wrapped.
    stat.cversion.wrapping_add(stat.num_children).cast_unsigned() / 2
}

/// The operations that raise the counter of the parent of `child` by one, on any server.
/// Send both in one multi, so that no other client can find the child.
pub fn increment<'a>(child: &'a str, acl: &'a [Acl]) -> [Operation<'a>; 2] {
    [
        Operation::Create { path: child, data: None, acl, mode: CreateMode::Persistent },
        Operation::Delete { path: child, version: ANY_VERSION },
    ]
}

/// Asks the leader to raise the counter of `parent` to `next` in one transaction, by creating and
/// deleting its `child`. Returns how many numbers are still missing, if `parent` can be read. A
/// leader that cannot do this raises the counter by one.
///
/// A refusal is no error here: [`increment`] would get the same.
pub async fn jump(
    client: &Client,
    (parent, child): (&str, &str),
    acl: &[Acl],
    next: u32,
) -> Result<Option<u32>, Error> {
    let data = counter_data(next.try_into().unwrap_or(i32::MAX));
    let mode = CreateMode::Persistent;
    let create = Operation::Create { path: child, data: Some(&data), acl, mode };
    refusal(sent(client.multi(&[create, increment(child, acl)[1]])).await)?;
    match client.exists(parent, false).await {
        Ok(stat) => Ok(stat.map(|stat| next.saturating_sub(next_sequence(&stat)))),
        Err(Error::Refused(_)) => Ok(None),
        Err(error) => Err(error),
    }
}
