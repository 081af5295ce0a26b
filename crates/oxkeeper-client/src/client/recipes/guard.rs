//! The holder's view of a lock.

use std::time::Instant;

use tokio::sync::{oneshot, watch};
use tokio::task::JoinHandle;
use tokio::time::sleep_until;

use super::LockError;
use crate::client::lock;
use crate::{ANY_VERSION, Client, Reply, State};

/// Whether the owner of a [`LockGuard`] may act.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum LockState {
    /// The client is connected, and its session cannot have expired.
    Held,
    /// The client is disconnected or read-only, or [`LockGuard::valid_until`] has passed. Stop the
    /// work, because another client may get the lock. If the state returns to `Held`, no other
    /// client has had the lock in between.
    Suspended,
    /// The session has ended, the znode was deleted, or a server has refused to confirm the lock.
    /// This state is final. A refusal because of a full disk only suspends the lock.
    ///
    /// A lock is also lost if no server answers for longer than the session timeout. If the session
    /// turns out to be alive, the znode is then deleted, even while the guard exists.
    Lost,
}

/// The result of a holder's latest successful check of its znode.
#[derive(Clone, Copy, Debug)]
pub(super) struct Confirmation {
    /// The number of the connection on which the znode was seen.
    pub(super) connection: u64,
    /// The earliest time at which the session can expire.
    pub(super) until: Instant,
}

/// The znode of a contender.
#[derive(Clone, Debug)]
pub(super) struct Znode {
    pub(super) path: String,
    pub(super) czxid: i64,
}

/// An acquired [`Lock`](super::Lock), or the leadership of an [`Election`](super::Election).
///
/// Dropping the guard releases the lock in the background, after a reconnection if necessary.
/// Before the program exits, await [`LockGuard::release`] or [`Client::close`]. Otherwise the next
/// contender may have to wait for the session to expire.
///
/// The futures of all methods can be dropped at any time.
#[derive(Debug)]
#[must_use = "dropping the guard releases the lock"]
#[non_exhaustive]
pub struct LockGuard {
    pub(super) client: Client,
    pub(super) znode: Znode,
    /// The contender's task closes this channel when the lock is lost.
    pub(super) confirmations: watch::Receiver<Option<Confirmation>>,
    /// Passes the delete request to the task, which repeats it if necessary.
    pub(super) stop: Option<oneshot::Sender<Reply<()>>>,
    pub(super) task: JoinHandle<Result<(), LockError>>,
}

impl LockGuard {
    /// Returns the fencing token, which is the `czxid` of the holder's znode. Each later holder has
    /// a higher one, even if the lock's path was deleted in between. Send it with each request to
    /// the protected resource, and let the resource refuse a token below the highest it has seen.
    pub fn token(&self) -> i64 {
        self.znode.czxid
    }

    /// Returns the path of the holder's znode. To protect a write to ZooKeeper itself, put it into
    /// a [`Client::multi`] with a [check](crate::Operation::Check) of this path.
    pub fn path(&self) -> &str {
        &self.znode.path
    }

    /// Returns the current state. It reads the clock, so it also notices that the process or the
    /// runtime has just been blocked for too long.
    pub fn state(&self) -> LockState {
        if self.is_lost() {
            return LockState::Lost;
        }
        let is_connected = self.client.state() == State::Connected;
        let connection = lock(&self.client.shared.lease).connection;
        let is_current =
            |it: Confirmation| it.connection == connection && Instant::now() < it.until;
        match is_connected && self.confirmations.borrow().is_some_and(is_current) {
            true => LockState::Held,
            false => LockState::Suspended,
        }
    }

    /// Returns the earliest time at which the session can expire, or `None` if the lock is lost.
    /// While all is well, it stays about two thirds of the session timeout ahead.
    ///
    /// Work that cannot pause may go on through a suspension, if it ends safely before this time.
    /// Until then, another client gets the lock only if the znode is deleted or an operator closes
    /// the session. This assumes a session timeout of at least two ticks, or four behind an
    /// observer master, and a clock that keeps running.
    pub fn valid_until(&self) -> Option<Instant> {
        let confirmation = *self.confirmations.borrow();
        confirmation.filter(|_| !self.is_lost()).map(|it| it.until)
    }

    /// Waits until the lock is suspended or lost, and returns that state.
    pub async fn interrupted(&self) -> LockState {
        self.wait_for(|state| state != LockState::Held).await
    }

    /// Waits for the end of a suspension. Returns `true` if the lock is held, and `false` if it is
    /// lost, as it is after one session timeout without a server.
    #[must_use = "the lock may be lost"]
    pub async fn resumed(&self) -> bool {
        self.wait_for(|state| state != LockState::Suspended).await == LockState::Held
    }

    /// Releases the lock, and waits until the znode is deleted or the session has ended. While the
    /// client is disconnected, that takes until it reconnects.
    ///
    /// Success does not mean that the lock was held until now. [`LockGuard::state`] says that.
    ///
    /// # Errors
    ///
    /// Fails if a server has refused to confirm the lock, or refuses to delete the znode. In the
    /// latter case, the znode stays until the session ends.
    pub async fn release(mut self) -> Result<(), LockError> {
        self.start_release();
        (&mut self.task).await.map_err(|_| self.client.ended())?
    }

    /// Queues the delete at once, so that it precedes the session's next request.
    fn start_release(&mut self) {
        if let Some(stop) = self.stop.take() {
            let _ = stop.send(self.client.delete(self.path(), ANY_VERSION));
        }
    }

    fn is_lost(&self) -> bool {
        self.confirmations.has_changed().is_err() || self.client.state().is_final()
    }

    async fn wait_for(&self, is_wanted: impl Fn(LockState) -> bool) -> LockState {
        let (mut confirmations, mut states) = (self.confirmations.clone(), self.client.states());
        loop {
            let state = self.state();
            if is_wanted(state) {
                return state;
            }
            let until = self.valid_until().unwrap_or_else(Instant::now);
            tokio::select! {
                _ = confirmations.changed() => {}
                Ok(()) = states.changed() => {}
                () = sleep_until(until.into()), if state == LockState::Held => {}
            }
        }
    }
}

impl Drop for LockGuard {
    fn drop(&mut self) {
        self.start_release();
    }
}
