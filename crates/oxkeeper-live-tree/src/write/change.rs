//! The kinds of writes, their sizes, and their requests.

use std::ops::Add;

use oxkeeper_client::{
    ANY_VERSION, Acl, Client, CreateMode, Error, Operation, Reply, Stat, keeper,
};
use oxkeeper_proto::extensions::copying::counter_data;
use oxkeeper_proto::lockdown::{has_marker, is_open};

use super::Write;
use crate::acl::{CLOSED_ACL, is_alike, or_open};
use crate::link::Pending;
use crate::path::join;
use crate::walk::Znode;

/// The child that is created and deleted in one multi to raise the counter of its parent.
const COUNTER_CHILD: &str = "oxkeeper-import-counter";
/// Upper bound of the bytes of an operation besides its path, data and ACL.
const OPERATION_BYTES: usize = 48;
/// The bytes that are reserved for the identities to which a server expands the scheme `auth`.
const AUTH_BYTES: usize = 512;

/// What happens to a znode. A `version` is the one that it must have, or [`ANY_VERSION`].
#[derive(Clone, Debug)]
#[allow(missing_docs, reason = "the fields are the arguments of the client's methods")]
pub enum Change {
    Create {
        data: Option<Vec<u8>>,
        acl: Vec<Acl>,
        mode: CreateMode,
    },
    SetData {
        data: Option<Vec<u8>>,
        version: i32,
    },
    SetAcl {
        acl: Vec<Acl>,
        version: i32,
    },
    Delete {
        version: i32,
    },
    /// Deletes it if it has this stat. This needs ClickHouse Keeper's CheckStat.
    DeleteUnchanged(Stat),
    /// Deletes its subtree if that has at most this many znodes. This needs ClickHouse Keeper's
    /// recursive removal.
    DeleteSubtree(u32),
    /// Raises its version by setting null data repeatedly, because no request sets a version.
    RaiseVersion {
        version: i32,
        times: u32,
    },
    /// Raises its sequence counter by this many, with a create and a delete for each number.
    RaiseCounter(u32),
    /// Asks the leader to raise its sequence counter to this number at once. A leader that cannot
    /// do so raises it by one.
    JumpCounter(u32),
}

/// An upper bound of the size of some changes.
#[derive(Clone, Copy, Debug, Default)]
pub struct Cost {
    /// Their bytes in a multi.
    pub bytes: usize,
    /// The number of their operations.
    pub operations: usize,
}

impl Cost {
    /// The cost of one operation on `path`.
    pub fn of(path: &str, data_bytes: usize, acl: &[Acl]) -> Cost {
        let entry = |Acl { id, .. }: &Acl| match id.scheme.as_str() {
            "auth" => AUTH_BYTES,
            scheme => scheme.len() + id.id.len() + 12,
        };
        let acl_bytes: usize = acl.iter().map(entry).sum();
        Cost { bytes: OPERATION_BYTES + path.len() + data_bytes + acl_bytes, operations: 1 }
    }

    fn times(self, times: u32) -> Cost {
        Cost { bytes: self.bytes * times as usize, operations: self.operations * times as usize }
    }
}

impl Add for Cost {
    type Output = Cost;

    fn add(self, other: Cost) -> Cost {
        Cost { bytes: self.bytes + other.bytes, operations: self.operations + other.operations }
    }
}

impl Change {
    /// Deletes a znode whatever its version is.
    pub const DELETE: Change = Change::Delete { version: ANY_VERSION };

    /// The cost of this change of the znode `path`.
    pub fn cost(&self, path: &str) -> Cost {
        let length = |data: &Option<Vec<u8>>| data.as_ref().map_or(0, Vec::len);
        match self {
            Change::Create { data, acl, .. } => Cost::of(path, length(data), acl),
            Change::SetData { data, .. } => Cost::of(path, length(data), &[]),
            Change::SetAcl { acl, .. } => Cost::of(path, 0, acl),
            Change::RaiseVersion { times, .. } => Cost::of(path, 0, &[]).times(*times),
            Change::RaiseCounter(times) => {
                Cost::of(path, COUNTER_CHILD.len(), &[]).times(2).times(*times)
            }
            _ => Cost::of(path, 0, &[]),
        }
    }

    /// If this is a repetition that exceeds `max`, removes and returns a first part that does not.
    pub(super) fn split_off_repetitions(&mut self, path: &str, max: Cost) -> Option<Change> {
        let fitting = |once: Change| {
            let once = once.cost(path);
            (max.bytes / once.bytes).clamp(1, max.operations / once.operations) as u32
        };
        match self {
            Change::RaiseVersion { version, times } => {
                let first = fitting(Change::DELETE);
                *times = times.checked_sub(first).filter(|rest| *rest > 0)?;
                let version = std::mem::replace(version, version.wrapping_add_unsigned(first));
                Some(Change::RaiseVersion { version, times: first })
            }
            Change::RaiseCounter(times) => {
                let first = fitting(Change::RaiseCounter(1));
                *times = times.checked_sub(first).filter(|rest| *rest > 0)?;
                Some(Change::RaiseCounter(first))
            }
            _ => None,
        }
    }

    pub(super) fn may_share_multi(&self) -> bool {
        use Change::{Create, Delete, RaiseCounter, SetData};
        matches!(self, Create { .. } | SetData { .. } | Delete { .. } | RaiseCounter(_))
    }

    /// Whether `znode` is as this change would have left it.
    pub(super) fn is_shown_by(&self, znode: &Znode) -> bool {
        let has_data = |data: &Option<Vec<u8>>| znode.error.is_none() && znode.data == *data;
        // In a lock-down, the leader replaces the open ACL.
        let has_acl = |sent: &[Acl]| {
            let stored = znode.acl.clone().map(or_open);
            stored.is_some_and(|it| is_alike(&it, sent) || (is_open(sent) && has_marker(&it)))
        };
        match self {
            Change::Create { data, acl, .. } => has_data(data) && has_acl(acl),
            Change::SetData { data, .. } => has_data(data),
            Change::SetAcl { acl, .. } => has_acl(acl),
            Change::Delete { .. } | Change::DeleteUnchanged(_) | Change::DeleteSubtree(_) => {
                znode.is_gone()
            }
            Change::RaiseVersion { version, times } => {
                znode.stat.is_some_and(|it| it.version >= version.wrapping_add_unsigned(*times))
            }
            Change::RaiseCounter(_) | Change::JumpCounter(_) => false,
        }
    }
}

/// Sends `writes` as one request.
pub(super) fn send(client: &Client, writes: &[Write]) -> Pending<Stat> {
    // Data near `jute.maxbuffer` fits into a plain request, but not into a multi.
    let [(path, change)] = writes else { return multi(client, writes) };
    match change {
        Change::Create { data, acl, mode } => {
            done(client.create(path, data.as_deref(), acl, *mode))
        }
        Change::SetData { data, version } => done(client.set_data(path, data.as_deref(), *version)),
        Change::SetAcl { acl, version } => Box::pin(client.set_acl(path, acl, *version)),
        Change::Delete { version } => done(client.delete(path, *version)),
        Change::DeleteSubtree(limit) => done(client.remove_recursive(path, *limit)),
        Change::DeleteUnchanged(stat) => {
            let delete = Operation::Delete { path, version: stat.version };
            done(client.keeper_multi(&[keeper::Operation::CheckStat { path, stat }, delete.into()]))
        }
        Change::JumpCounter(next) => {
            let data = counter_data((*next).try_into().unwrap_or(i32::MAX));
            done(client.multi(&create_and_delete(&join(path, COUNTER_CHILD), Some(&data))))
        }
        Change::RaiseVersion { version, times } => {
            let versions = (0..*times).map(|step| version.wrapping_add_unsigned(step));
            let sets = versions.map(|version| Operation::SetData { path, data: None, version });
            done(client.multi(&Vec::from_iter(sets)))
        }
        Change::RaiseCounter(_) => multi(client, writes),
    }
}

fn multi(client: &Client, writes: &[Write]) -> Pending<Stat> {
    let child = |(path, change): &Write| match change {
        Change::RaiseCounter(_) => join(path, COUNTER_CHILD),
        _ => String::new(),
    };
    let (children, mut operations) = (Vec::from_iter(writes.iter().map(child)), Vec::new());
    for ((path, change), child) in writes.iter().zip(&children) {
        match *change {
            Change::Create { ref data, ref acl, mode } => {
                operations.push(Operation::Create { path, data: data.as_deref(), acl, mode });
            }
            Change::SetData { ref data, version } => {
                operations.push(Operation::SetData { path, data: data.as_deref(), version });
            }
            Change::Delete { version } => operations.push(Operation::Delete { path, version }),
            Change::RaiseCounter(times) => {
                operations.extend(create_and_delete(child, None).repeat(times as usize));
            }
            _ => unreachable!("only the changes above may share a multi"),
        }
    }
    done(client.multi(&operations))
}

/// Both go into one multi, so that no other client can find the znode.
fn create_and_delete<'a>(path: &'a str, data: Option<&'a [u8]>) -> [Operation<'a>; 2] {
    let (acl, mode) = (&*CLOSED_ACL, CreateMode::Persistent);
    [Operation::Create { path, data, acl, mode }, Operation::Delete { path, version: ANY_VERSION }]
}

fn done<T: 'static>(reply: Reply<T>) -> Pending<Stat> {
    Box::pin(async { reply.await.map(|_| Stat::default()) })
}

/// Returns the index of the write that has made the request for `writes` fail, and its error.
pub(super) fn blame(writes: &[Write], error: Error) -> (usize, Error) {
    let (Error::Multi { at, code }, mut end) = (&error, 0) else { return (0, error) };
    let index = writes.iter().position(|(path, change)| {
        end += change.cost(path).operations;
        *at < end
    });
    (index.unwrap_or(0), Error::Refused(*code))
}
