//! A distributed lock and a leader election.

mod contender;
mod election;
mod guard;
mod names;
mod retry;

use thiserror::Error;

pub use self::election::Election;
pub use self::guard::{LockGuard, LockState};
pub use self::names::Naming;
use crate::{Acl, Client, Error, ErrorCode};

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
/// A session with a contender pings twelve times in each session timeout, and a holder sends a read
/// and a write that changes nothing as often. If that write is pending and the server answers no
/// request for about a third of the timeout, the client moves to the next server.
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
        let list = || self.client.get_children(&self.path, false);
        Ok(retry::if_exists(retry::repeat(&self.client, list).await)?.unwrap_or_default())
    }

    /// Makes the session's later reads show all writes that the leader has received.
    async fn sync(&self) -> Result<(), Error> {
        retry::repeat(&self.client, || self.client.sync("/")).await
    }
}
