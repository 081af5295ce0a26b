//! A distributed lock and a leader election.

mod contender;
mod election;
mod guard;
mod names;
mod renewal;
mod retry;

use oxkeeper_proto::recipes::{self, Recipe};
use thiserror::Error;

pub use self::election::Election;
pub use self::guard::{LockGuard, LockState};
pub use self::names::Naming;
pub(super) use self::renewal::Renewals;
use crate::{Acl, Client, CreateMode, Error, ErrorCode, Stat};

/// Maximum size of a contender's path and data. A server answers an oversized request by closing
/// the connection, so the contender would repeat its create forever.
const MAX_BYTES: usize = 64 << 10;

/// Why a [`Lock`] or an [`Election`] failed. A lost connection is never the reason, because they
/// wait for the next one.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum LockError {
    /// The session has ended, or a server has refused a request. The usual codes are
    /// `SessionExpired`, `NoAuth`, `BadArguments` for an invalid path, and `NoNode` if the chroot
    /// does not exist.
    #[error(transparent)]
    Request(#[from] Error),
    /// The lock's znode has had 2³¹ − 1 children, so their numbers no longer give an order.
    #[error("the path has run out of sequence numbers; delete it while it has no children")]
    SequenceExhausted,
    /// The path and the data have more than 64 KiB together.
    #[error("the path and the data of a contender may have at most 64 KiB together")]
    TooLarge,
}

/// An exclusive lock, which contenders get in the order of their arrival.
///
/// ```no_run
/// use oxkeeper_client::{Client, Lock, LockError};
///
/// # async fn write_report(_token: i64) {}
/// async fn report(client: &Client) -> Result<(), LockError> {
///     let guard = Lock::new(client, "/locks/report").acquire().await?;
///     tokio::select! {
///         biased;
///         state = guard.interrupted() => eprintln!("the report is incomplete: {state:?}"),
///         () = write_report(guard.token()) => {}
///     }
///     guard.release().await
/// }
/// ```
///
/// **Unlike a mutex, this lock can be taken away.** Stop the work when [`LockGuard::interrupted`]
/// returns. A paused process cannot do that, so also give [`LockGuard::token`] to the resource that
/// the lock protects.
///
/// Each call of [`Lock::acquire`] is a contender with an ephemeral sequential znode of its own. So
/// the lock is not reentrant, and it also excludes other tasks of the same session. See [`Naming`]
/// before you share a path with Curator or kazoo.
///
/// # Effects on the session
///
/// A session with a contender pings twelve times in each session timeout. Each holder sends a read
/// as often, and all holders share one write that changes nothing. If that write is pending and the
/// server answers no request for about a third of the timeout, the client moves to the next server.
///
/// A contender watches its own znode and its predecessor's. These watches end with those znodes,
/// and their events also appear in [`Client::events`].
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Lock {
    client: Client,
    path: String,
    data: Vec<u8>,
    acl: Vec<Acl>,
    naming: Naming,
    /// The mode with which a missing `path` is created.
    mode: CreateMode,
}

impl Lock {
    /// Describes the lock at `path`, without sending a request. A contender creates that znode and
    /// its ancestors if they are missing. They are persistent, because kazoo relies on that.
    pub fn new(client: &Client, path: impl Into<String>) -> Lock {
        Lock {
            client: client.clone(),
            path: path.into(),
            data: Vec::new(),
            acl: Acl::open_unsafe(),
            naming: Naming::CuratorMutex,
            mode: CreateMode::Persistent,
        }
    }

    /// Sets the data of the contender's znode, such as a host name. By default it is empty.
    #[must_use]
    pub fn with_data(self, data: impl Into<Vec<u8>>) -> Lock {
        Lock { data: data.into(), ..self }
    }

    /// Sets the ACL of all znodes that this lock creates. The default is [`Acl::open_unsafe`].
    ///
    /// A contender needs READ, CREATE and DELETE on the lock's path, and READ on its own znode. If
    /// it may not read its predecessor, it polls instead of watching.
    #[must_use]
    pub fn with_acl(self, acl: &[Acl]) -> Lock {
        Lock { acl: acl.to_vec(), ..self }
    }

    /// Sets the form of the contender's name. The default is [`Naming::CuratorMutex`].
    #[must_use]
    pub fn with_naming(self, naming: Naming) -> Lock {
        Lock { naming, ..self }
    }

    /// Creates a missing lock path as a container, which the servers delete once it is empty. Use
    /// this for a lock for each key, unless kazoo uses the same path. Ancestors stay persistent.
    #[must_use]
    pub fn with_container(self) -> Lock {
        Lock { mode: CreateMode::Container, ..self }
    }

    /// Waits for the lock. It keeps waiting while the client is disconnected or read-only. If
    /// another client deletes the contender's znode, the contender joins the queue again.
    ///
    /// You can drop the future at any time, for example with [`tokio::time::timeout`]. The znode is
    /// then deleted in the background, as soon as the client is connected.
    ///
    /// # Errors
    ///
    /// See [`LockError`].
    pub async fn acquire(&self) -> Result<LockGuard, LockError> {
        let guard = self.contend(true).await?;
        Ok(guard.expect("a contender that waits ends with the lock or with an error"))
    }

    /// Like [`Lock::acquire`], but returns `None` if another contender is ahead. It still waits for
    /// a connection.
    ///
    /// # Errors
    ///
    /// See [`LockError`].
    pub async fn try_acquire(&self) -> Result<Option<LockGuard>, LockError> {
        self.contend(false).await
    }

    async fn contend(&self, waits: bool) -> Result<Option<LockGuard>, LockError> {
        if !self.path.starts_with('/') || (self.path != "/" && self.path.ends_with('/')) {
            return Err(Error::Refused(ErrorCode::BadArguments).into());
        }
        if self.path.len() + self.data.len() > MAX_BYTES {
            return Err(LockError::TooLarge);
        }
        while let Some(guard) = contender::reach_front(self, waits).await? {
            if guard.resumed().await {
                return Ok(Some(guard));
            }
            guard.release().await?;
        }
        Ok(None)
    }

    fn child(&self, name: &str) -> String {
        format!("{}/{name}", if self.path == "/" { "" } else { &self.path })
    }

    /// Lists the children of the lock's znode, which need not exist.
    async fn children(&self) -> Result<Vec<String>, Error> {
        self.children_of(&self.path).await
    }

    async fn children_of(&self, path: &str) -> Result<Vec<String>, Error> {
        let list = || self.client.get_children(path, false);
        Ok(retry::if_exists(retry::repeat(&self.client, list).await)?.unwrap_or_default())
    }

    /// Returns the path of a holder that has no place in the queue: a semaphore's lease, or a role
    /// of another session. `children` are those of the lock's znode.
    async fn unordered_holder(&self, children: &[String]) -> Result<Option<String>, Error> {
        if children.iter().any(|name| name == recipes::CURATOR_LEASES) {
            let path = self.child(recipes::CURATOR_LEASES);
            if let Some(lease) = names::queue(self.children_of(&path).await?).first() {
                return Ok(Some(format!("{path}/{lease}")));
            }
        }
        if let Some(lease) = children.iter().find(|name| recipes::is_kazoo_lease(name)) {
            let mutex = recipes::mutex_beside(Recipe::KazooSemaphore, &self.path);
            if self.stat(&mutex).await?.is_some() {
                return Ok(Some(self.child(lease)));
            }
        }
        let own = self.client.session().map_or(0, |it| it.id);
        for path in children.iter().filter(|it| recipes::is_role(it)).map(|it| self.child(it)) {
            if self.stat(&path).await?.is_some_and(|it| ![0, own].contains(&it.ephemeral_owner)) {
                return Ok(Some(path));
            }
        }
        Ok(None)
    }

    /// Returns the stat of a znode. One that the ACLs hide counts as ephemeral, to be safe.
    async fn stat(&self, path: &str) -> Result<Option<Stat>, Error> {
        match retry::repeat(&self.client, || self.client.exists(path, false)).await {
            Err(Error::Refused(ErrorCode::NoAuth)) => {
                Ok(Some(Stat { ephemeral_owner: -1, ..Stat::default() }))
            }
            result => result,
        }
    }

    /// Makes the session's later reads show all writes that the leader has received.
    async fn sync(&self) -> Result<(), Error> {
        retry::repeat(&self.client, || self.client.sync("/")).await
    }
}
