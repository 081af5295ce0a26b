//! ClickHouse Keeper's writes, alone and inside a multi.

use oxkeeper_proto::client::{CheckRequest, CreateRequest, DeleteRequest, MultiHeader};
use oxkeeper_proto::keeper::{Feature, Features, KeeperWrite};
use oxkeeper_proto::{Acl, Encode, OpCode, Stat};

use crate::client::session::Effect;
use crate::client::{Client, Reply, Shared, entries, multi};
#[cfg(doc)]
use crate::{ANY_VERSION, Error, ErrorCode};

/// The expected stat that matches every stat. Replace the fields that [`Client::check_stat`] should
/// compare, as in `Stat { num_children: 0, ..ANY_STAT }`.
pub const ANY_STAT: Stat = Stat {
    czxid: -1,
    mzxid: -1,
    ctime: -1,
    mtime: -1,
    version: -1,
    cversion: -1,
    aversion: -1,
    ephemeral_owner: -1,
    data_length: -1,
    num_children: -1,
    pzxid: -1,
};

/// One operation of a [`Client::keeper_multi`]. It sees the effects of the operations before it.
/// Paths are relative to the chroot.
#[derive(Clone, Copy, Debug)]
#[non_exhaustive]
pub enum Operation<'a> {
    /// One of ZooKeeper's own operations.
    Standard(crate::Operation<'a>),
    /// Like [`Client::check_not_exists`].
    CheckNotExists {
        /// The path of the znode.
        path: &'a str,
        /// The data version that the znode must not have, or [`ANY_VERSION`].
        version: i32,
    },
    /// Like [`Client::check_stat`].
    CheckStat {
        /// The path of the znode.
        path: &'a str,
        /// The expected stat. A field that is -1 matches every value.
        stat: &'a Stat,
    },
    /// Like [`Client::create_if_not_exists`].
    CreateIfNotExists {
        /// The path of the znode.
        path: &'a str,
        /// The data of a new znode. `None` stores null.
        data: Option<&'a [u8]>,
        /// The ACL of a new znode, which must not be empty.
        acl: &'a [Acl],
        /// Whether a new znode is ephemeral instead of persistent.
        ephemeral: bool,
    },
    /// Like [`Client::try_remove`].
    TryRemove {
        /// The path of the znode.
        path: &'a str,
        /// The expected data version, or [`ANY_VERSION`].
        version: i32,
    },
    /// Like [`Client::remove_recursive`].
    RemoveRecursive {
        /// The top of the subtree.
        path: &'a str,
        /// The maximum number of znodes, including the top.
        limit: u32,
    },
}

impl<'a> From<crate::Operation<'a>> for Operation<'a> {
    fn from(operation: crate::Operation<'a>) -> Operation<'a> {
        Operation::Standard(operation)
    }
}

/// The result of one [`Operation`] of a successful multi.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Outcome {
    /// The result of an [`Operation::Standard`].
    Standard(crate::Outcome),
    /// One of Keeper's operations has succeeded. The server does not say whether it had an effect.
    Done,
}

impl<'a> Operation<'a> {
    /// Returns the request record of an extension, with the chroot in its path, and the feature
    /// that it needs. Returns `None` for a standard operation.
    fn record(self, shared: &Shared) -> Option<(KeeperWrite<'a>, Feature)> {
        Some(match self {
            Operation::Standard(_) => return None,
            Operation::CheckNotExists { path, version } => {
                let check = CheckRequest { path: shared.server_path(path), version };
                (KeeperWrite::CheckNotExists(check), Feature::CheckNotExists)
            }
            Operation::CheckStat { path, stat } => {
                let check = CheckRequest { path: shared.server_path(path), version: stat.version };
                (KeeperWrite::CheckStat(check, *stat), Feature::CheckStat)
            }
            Operation::CreateIfNotExists { path, data, acl, ephemeral } => {
                let (path, acl) = (shared.server_path(path), Some(entries(acl)));
                let create = CreateRequest { path, data, acl, flags: ephemeral.into() };
                (KeeperWrite::CreateIfNotExists(create), Feature::CreateIfNotExists)
            }
            Operation::TryRemove { path, version } => {
                let delete = DeleteRequest { path: shared.server_path(path), version };
                (KeeperWrite::TryRemove(delete), Feature::TryRemove)
            }
            Operation::RemoveRecursive { path, limit } => {
                let path = shared.server_path(path);
                (KeeperWrite::RemoveRecursive { path, limit }, Feature::RemoveRecursive)
            }
        })
    }
}

/// # ClickHouse Keeper's writes
///
/// Each of these fails with [`ErrorCode::Unimplemented`] if the connection lacks the
/// [extension](crate::keeper).
impl Client {
    /// Checks that a znode does not exist. With a `version` other than [`ANY_VERSION`], a znode of
    /// another version passes the check too. This needs [`Feature::CheckNotExists`].
    ///
    /// # Errors
    ///
    /// - [`ErrorCode::NodeExists`] if the check fails.
    /// - [`ErrorCode::NoAuth`] without the READ permission on an existing znode.
    pub fn check_not_exists(&self, path: &str, version: i32) -> Reply<()> {
        self.write(Operation::CheckNotExists { path, version })
    }

    /// Checks that a znode's stat equals `stat` in each field that is not -1. See [`ANY_STAT`].
    /// This needs [`Feature::CheckStat`].
    ///
    /// # Errors
    ///
    /// - [`ErrorCode::BadVersion`] if a field differs.
    /// - [`ErrorCode::NoNode`] if the znode does not exist.
    /// - [`ErrorCode::NoAuth`] without the READ permission on the znode.
    pub fn check_stat(&self, path: &str, stat: &Stat) -> Reply<()> {
        self.write(Operation::CheckStat { path, stat })
    }

    /// Creates a persistent or an `ephemeral` znode, unless it exists. An existing znode keeps its
    /// data, its ACL and its owner, and the reply does not say which case it was. This needs
    /// [`Feature::CreateIfNotExists`].
    ///
    /// # Errors
    ///
    /// Fails as [`Client::create`] does, but never with [`ErrorCode::NodeExists`].
    pub fn create_if_not_exists(
        &self,
        path: &str,
        data: Option<&[u8]>,
        acl: &[Acl],
        ephemeral: bool,
    ) -> Reply<()> {
        self.write(Operation::CreateIfNotExists { path, data, acl, ephemeral })
    }

    /// Deletes a znode if it exists, has the expected `version` and has no children. Otherwise it
    /// succeeds without an effect, and the reply does not say which case it was. This needs
    /// [`Feature::TryRemove`].
    ///
    /// # Errors
    ///
    /// - [`ErrorCode::NoAuth`] without the DELETE permission on the parent.
    pub fn try_remove(&self, path: &str, version: i32) -> Reply<()> {
        self.write(Operation::TryRemove { path, version })
    }

    /// Atomically deletes a znode and everything below it, including the ephemeral znodes of other
    /// sessions. It also succeeds if the znode does not exist. With a chroot, `/` is the chroot's
    /// znode, which is deleted too. This needs [`Feature::RemoveRecursive`].
    ///
    /// # Errors
    ///
    /// - [`ErrorCode::NotEmpty`] if the subtree has more than `limit` znodes, including its top, or
    ///   if its paths do not fit into one transaction of about 1 MB (`jute.maxbuffer`).
    /// - [`ErrorCode::NoAuth`] without the DELETE permission on the parent and on every znode of
    ///   the subtree. Unlike [`Client::delete`], this includes the leaves.
    /// - [`ErrorCode::BadArguments`] for the root, and for the servers' own znodes.
    pub fn remove_recursive(&self, path: &str, limit: u32) -> Reply<()> {
        self.write(Operation::RemoveRecursive { path, limit })
    }

    /// Like [`Client::multi`], but may also contain Keeper's writes. It needs the feature of each.
    ///
    /// ```no_run
    /// use oxkeeper_client::keeper::Operation;
    /// use oxkeeper_client::{Acl, Client, Error};
    ///
    /// /// Replaces the queue by an empty one, whether or not it exists.
    /// async fn reset(client: &Client) -> Result<(), Error> {
    ///     let (path, acl) = ("/queue", &Acl::open_unsafe());
    ///     let operations = [
    ///         Operation::RemoveRecursive { path, limit: 1000 },
    ///         Operation::CreateIfNotExists { path, data: None, acl, ephemeral: false },
    ///     ];
    ///     client.keeper_multi(&operations).await?;
    ///     Ok(())
    /// }
    /// ```
    ///
    /// # Errors
    ///
    /// Returns [`Error::Multi`] with the index and the code of the first operation that failed.
    pub fn keeper_multi(&self, operations: &[Operation<'_>]) -> Reply<Vec<Outcome>> {
        let (mut body, mut needs) = (Encoded(Vec::new()), Features::NONE);
        for operation in operations {
            if let Operation::Standard(operation) = operation {
                multi::put_operation(&mut body.0, operation, &self.shared);
            } else if let Some((write, feature)) = operation.record(&self.shared) {
                multi::put(&mut body.0, write.op(), &write);
                needs = needs.with(feature);
            }
        }
        MultiHeader::END.encode(&mut body.0);
        let is_standard: Vec<_> =
            operations.iter().map(|it| matches!(it, Operation::Standard(_))).collect();
        let shared = self.shared.clone();
        self.submit(OpCode::Multi, &body, needs, Effect::None, move |answer| {
            let outcomes = multi::outcomes(&answer?, &shared)?;
            if outcomes.len() != is_standard.len() {
                return Err(multi::wrong_count(is_standard.len()));
            }
            let outcome = |(outcome, is_standard)| match is_standard {
                true => Outcome::Standard(outcome),
                false => Outcome::Done,
            };
            Ok(outcomes.into_iter().zip(is_standard).map(outcome).collect())
        })
    }

    fn write(&self, operation: Operation<'_>) -> Reply<()> {
        let (write, feature) =
            operation.record(&self.shared).expect("only extensions are sent this way");
        let needs = Features::NONE.with(feature);
        self.submit(write.op(), &write, needs, Effect::None, |answer| answer.map(drop))
    }
}

/// A request body that is encoded already.
struct Encoded(Vec<u8>);

impl Encode for Encoded {
    fn encode(&self, out: &mut Vec<u8>) {
        out.extend_from_slice(&self.0);
    }
}
