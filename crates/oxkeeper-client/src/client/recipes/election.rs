//! A leader election, which is a lock whose holder others can look up.

use super::retry::{if_exists, repeat};
use super::{Lock, LockError, LockGuard, Naming, names};
use crate::{Acl, Client};

/// A leader election. The candidate that has waited longest leads, under the rules of [`Lock`].
///
/// ```no_run
/// use oxkeeper_client::{Client, Election, LockError};
///
/// # async fn schedule_jobs(_token: i64) {}
/// /// Leads whenever it is elected, until the session ends.
/// async fn run(client: &Client) -> Result<(), LockError> {
///     let election = Election::new(client, "/scheduler/leader");
///     loop {
///         let leadership = election.campaign("host-1:8080").await?;
///         tokio::select! {
///             biased;
///             _ = leadership.interrupted() => {}
///             () = schedule_jobs(leadership.token()) => {}
///         }
///         leadership.release().await?;
///     }
/// }
/// ```
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Election {
    lock: Lock,
}

impl Election {
    /// Describes the election at `path`, as [`Lock::new`] does.
    pub fn new(client: &Client, path: impl Into<String>) -> Election {
        Election { lock: Lock::new(client, path).with_naming(Naming::CuratorLatch) }
    }

    /// Sets the ACL of all znodes that this election creates. See [`Lock::with_acl`].
    #[must_use]
    pub fn with_acl(self, acl: &[Acl]) -> Election {
        Election { lock: self.lock.with_acl(acl) }
    }

    /// Sets the form of the candidate's name. The default is [`Naming::CuratorLatch`].
    #[must_use]
    pub fn with_naming(self, naming: Naming) -> Election {
        Election { lock: self.lock.with_naming(naming) }
    }

    /// Waits until this candidate leads. [`Election::leader`] then shows `id` to other clients.
    /// Release or drop the guard to resign, and drop the future to withdraw.
    ///
    /// # Errors
    ///
    /// Fails as [`Lock::acquire`] does.
    pub async fn campaign(&self, id: impl Into<Vec<u8>>) -> Result<LockGuard, LockError> {
        self.lock.clone().with_data(id).acquire().await
    }

    /// Returns the id of the first candidate, or `None` if there is none. It waits for a connection.
    ///
    /// That candidate may be suspended or dead. Only its guard tells a candidate that it may act.
    ///
    /// # Errors
    ///
    /// Fails if the session has ended, or without READ on the path and on the candidate's znode.
    pub async fn leader(&self) -> Result<Option<Vec<u8>>, LockError> {
        let Lock { client, .. } = &self.lock;
        self.lock.sync().await?;
        while let Some(first) = names::queue(self.lock.children().await?).first() {
            let path = self.lock.child(first);
            let read = repeat(client, || client.get_data(&path, false)).await;
            if let Some((id, _)) = if_exists(read)? {
                return Ok(Some(id.unwrap_or_default()));
            }
        }
        Ok(None)
    }
}
