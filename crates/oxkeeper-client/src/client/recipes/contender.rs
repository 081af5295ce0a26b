//! The task of one contender: it joins the queue, waits, confirms the lock, and leaves.
//!
//! The task owns the znode. The application's future and guard only hold a channel to it, so the
//! task cleans up wherever they are dropped.

use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use tokio::sync::{mpsc, oneshot, watch};
use tokio::time::{sleep, timeout, timeout_at};

use super::guard::{Confirmation, Znode};
use super::renewal::renew;
use super::retry::{PAUSE, if_exists, is_transient, repeat, writable};
use super::{Lock, LockError, LockGuard, names};
use crate::ErrorCode::{BadArguments, NoAuth, NoNode, NodeExists, SessionExpired};
use crate::client::lock;
use crate::client::session::TICKS_PER_TIMEOUT;
use crate::{ANY_VERSION, CreateMode, Error, Event, EventKind, Reply};

/// Interval at which a predecessor is read if its ACL forbids a watch.
const POLL: Duration = Duration::from_millis(500);

/// Starts a contender, and returns its guard once it is the first in the queue. The guard is
/// suspended until the first confirmation. Without `waits`, returns `None` if another is ahead.
pub(super) async fn reach_front(lock: &Lock, waits: bool) -> Result<Option<LockGuard>, LockError> {
    let client = lock.client.clone();
    writable(&client).await?;
    let (stop, stopped) = oneshot::channel();
    let (grant, granted) = oneshot::channel();
    let (confirm, confirmations) = watch::channel(None);
    let run = Contender::new(lock.clone()).run(waits, grant, confirm, stopped);
    // The task must live as long as the session, which the caller's runtime may not.
    let task = client.shared.runtime.spawn(run);
    match granted.await {
        Ok(znode) => Ok(Some(LockGuard { client, znode, confirmations, stop: Some(stop), task })),
        Err(_) => task.await.map_err(|_| client.ended())?.map(|()| None),
    }
}

/// Why a holder has lost its lock.
#[derive(PartialEq)]
enum Loss {
    Deleted,
    /// No server has answered for longer than the session timeout.
    CutOff,
}

struct Contender {
    lock: Lock,
    events: mpsc::UnboundedReceiver<Event>,
    /// The unique start of this contender's name.
    prefix: String,
    /// The path of the znode, once it is known.
    path: Option<String>,
    /// The number of creates without a reply. Each may have made a znode.
    unanswered_creates: usize,
}

impl Contender {
    fn new(lock: Lock) -> Contender {
        lock.client.shared.contenders.fetch_add(1, Ordering::Relaxed);
        let prefix = lock.naming.unique_prefix(lock.client.session().map_or(0, |it| it.id));
        Contender { events: lock.client.events(), lock, prefix, path: None, unanswered_creates: 0 }
    }

    async fn run(
        mut self,
        waits: bool,
        grant: oneshot::Sender<Znode>,
        confirm: watch::Sender<Option<Confirmation>>,
        mut stopped: oneshot::Receiver<Reply<()>>,
    ) -> Result<(), LockError> {
        let front = tokio::select! {
            biased;
            _ = &mut stopped => Ok(None),
            front = self.queue(waits) => front,
        };
        let Ok(Some(znode)) = front else { return front.and(self.leave().await) };
        let _ = grant.send(znode.clone());
        let (held, delete) = tokio::select! {
            biased;
            delete = &mut stopped => (Ok(()), delete),
            held = self.hold(&znode, confirm) => {
                self.events.close();
                // The application has been told to stop long ago, and may never drop its guard.
                if held == Ok(Loss::CutOff) {
                    return self.leave().await;
                }
                // If the znode still exists, it stays until the application has stopped its work.
                (held.map(drop), stopped.await)
            }
        };
        if let Ok(delete) = delete
            && if_exists(delete.await).is_ok()
        {
            self.path = None;
        }
        self.leave().await.and(unless_expired(held))
    }

    /// Whether the lock's znode has had 2³¹ − 1 children, after which Oxkeeper refuses to number one.
    async fn is_counter_at_end(&self) -> bool {
        let stat = self.lock.client.exists(&self.lock.path, false).await;
        // A client sees twice the counter, less the number of children.
        matches!(stat, Ok(Some(stat)) if stat.cversion.wrapping_add(stat.num_children) == -2)
    }

    /// Returns this contender's znode once no other is ahead of it.
    async fn queue(&mut self, waits: bool) -> Result<Option<Znode>, LockError> {
        loop {
            // After a reconnection, a member of Apache ZooKeeper may not have applied the create.
            if self.unanswered_creates > 0 {
                self.lock.sync().await?;
            }
            let children = self.lock.children().await?;
            let queue = names::queue(children.clone());
            let Some(place) = queue.iter().position(|name| name.starts_with(&self.prefix)) else {
                let created = self.create().await;
                let is_refused = created == Err(Error::Refused(crate::ErrorCode::BadArguments));
                if is_refused && self.is_counter_at_end().await {
                    return Err(LockError::SequenceExhausted);
                }
                created?;
                continue;
            };
            let path = self.lock.child(&queue[place]);
            self.path = Some(path.clone());
            if !names::is_ordered(&queue[place]) {
                return Err(LockError::SequenceExhausted);
            }
            let ahead = match queue[..place].last() {
                Some(ahead) => Some(self.lock.child(ahead)),
                None => self.lock.unordered_holder(&children).await?,
            };
            let is_overtaken = || queue.iter().any(|name| names::overtakes(name, &queue[place]));
            match ahead {
                None if !is_overtaken() => {
                    if let Some(czxid) = self.watch(&path).await? {
                        return Ok(Some(Znode { path, czxid }));
                    }
                }
                _ if !waits => return Ok(None),
                Some(ahead) => self.wait_for_deletion(&path, &ahead).await?,
                // The other contender may hold the lock already, so this one queues behind it.
                None => self.delete(&path).await?,
            }
        }
    }

    /// Tries once to create the znode. The next list of the children shows the result.
    async fn create(&mut self) -> Result<(), Error> {
        let Lock { client, data, acl, .. } = &self.lock;
        let path = self.lock.child(&self.prefix);
        self.unanswered_creates += 1;
        let created = client.create(&path, Some(data), acl, CreateMode::EphemeralSequential).await;
        if created.as_ref().is_err_and(is_transient) {
            sleep(PAUSE).await;
            return Ok(());
        }
        if matches!(created, Ok(_) | Err(Error::Refused(_))) {
            self.unanswered_creates -= 1;
        }
        self.path = if_exists(created)?;
        match &self.path {
            None => self.create_parents().await,
            // The contender would not find such a znode, and would create one after the other.
            Some(path) if names::sequence(path).is_none() => {
                Err(Error::BadReply(format!("{path} has no 32-bit sequence number")))
            }
            Some(_) => Ok(()),
        }
    }

    /// Creates the lock's path. It starts at the bottom, because the ACLs of existing ancestors
    /// may forbid even the attempt.
    async fn create_parents(&self) -> Result<(), Error> {
        let Lock { client, path: own, acl, mode, .. } = &self.lock;
        let mut missing = vec![own.as_str()];
        while let Some(&path) = missing.last() {
            let mode = if path == own { *mode } else { CreateMode::Persistent };
            let create = || client.create(path, Some(b""), acl, mode);
            let parent = path.rsplit_once('/').map_or("", |(parent, _)| parent);
            match repeat(client, create).await {
                Ok(_) | Err(Error::Refused(NodeExists)) => missing.truncate(missing.len() - 1),
                Err(Error::Refused(NoNode)) if !parent.is_empty() => missing.push(parent),
                Err(error) => return Err(error),
            }
        }
        Ok(())
    }

    /// Waits until this contender's znode or its predecessor's is gone.
    async fn wait_for_deletion(&mut self, own: &str, ahead: &str) -> Result<(), Error> {
        while self.watch(own).await?.is_some() {
            let limit = match self.watch(ahead).await {
                Ok(None) => break,
                // The application can remove the watch, and a new ACL can suppress its event.
                Ok(Some(_)) => self.session_timeout(),
                Err(Error::Refused(NoAuth)) => POLL,
                Err(error) => return Err(error),
            };
            self.wait_for_event(&[own, ahead], limit).await;
        }
        Ok(())
    }

    /// Watches a znode and returns its `czxid`, if it exists. Unlike `exists`, `get_data` leaves no
    /// watch on a missing znode, where it would never fire.
    async fn watch(&self, path: &str) -> Result<Option<i64>, Error> {
        let client = &self.lock.client;
        let found = if_exists(repeat(client, || client.get_data(path, true)).await)?;
        Ok(found.map(|(_, stat)| stat.czxid))
    }

    /// Confirms the lock again and again, and returns when it is lost.
    async fn hold(
        &mut self,
        znode: &Znode,
        confirm: watch::Sender<Option<Confirmation>>,
    ) -> Result<Loss, Error> {
        let mut events = std::mem::replace(&mut self.events, self.lock.client.events());
        // The deletion counts at once, even while a check is pending.
        let deleted = async {
            while let Some(event) = events.recv().await {
                if let Event::Changed { kind: EventKind::NodeDeleted, path, .. } = event
                    && path == znode.path
                {
                    break;
                }
            }
        };
        tokio::select! {
            biased;
            () = deleted => Ok(Loss::Deleted),
            result = self.keep_confirming(znode, &confirm) => result,
        }
    }

    /// Publishes each renewal of the lease after which the znode still exists.
    async fn keep_confirming(
        &mut self,
        znode: &Znode,
        confirm: &watch::Sender<Option<Confirmation>>,
    ) -> Result<Loss, Error> {
        let mut answered = Instant::now();
        loop {
            let interval = self.session_timeout() / TICKS_PER_TIMEOUT;
            let cut_off = answered + interval + self.session_timeout();
            let check = self.confirm_once(znode, confirm, interval);
            let Ok(result) = timeout_at(cut_off.into(), check).await else {
                return Ok(Loss::CutOff);
            };
            match result {
                Ok(None) => return Ok(Loss::Deleted),
                Ok(Some(sent)) => {
                    answered = Instant::now();
                    let rest = interval.saturating_sub(sent.elapsed());
                    self.wait_for_event(&[&znode.path], rest).await;
                }
                Err(error) if is_transient(&error) => sleep(PAUSE).await,
                Err(error) => return Err(error),
            }
        }
    }

    /// Returns the time at which the renewal was sent, or `None` if the znode is gone.
    async fn confirm_once(
        &self,
        znode: &Znode,
        confirm: &watch::Sender<Option<Confirmation>>,
        interval: Duration,
    ) -> Result<Option<Instant>, Error> {
        let client = &self.lock.client;
        writable(client).await?;
        let renewal = renew(client, &znode.path, interval).await;
        let until = match renewal.until {
            // The server's guard refuses the write while a disk is short. The lock stays valid
            // until its last confirmation runs out, and the guard may lift before that.
            Err(Error::Refused(BadArguments)) => None,
            until => until?,
        };
        // Only a pending renewal makes the session leave a server that does not answer the read.
        let keep_renewing = async {
            loop {
                sleep(interval).await;
                renew(client, &znode.path, interval).await;
            }
        };
        let found = tokio::select! {
            found = client.get_data(&znode.path, true) => if_exists(found),
            never = keep_renewing => never,
        };
        match found {
            Ok(Some((_, stat))) if stat.czxid == znode.czxid => {}
            Ok(_) => return Ok(None),
            // Another client has changed the ACL, which does not free the lock.
            Err(Error::Refused(NoAuth)) => {}
            Err(error) => return Err(error),
        }
        let connection = renewal.connection;
        if let Some(until) = until
            && lock(&client.shared.lease).connection == connection
        {
            confirm.send_replace(Some(Confirmation { connection, until }));
        }
        Ok(Some(renewal.sent))
    }

    /// Waits for a change of one of `paths` or of the session's state, for at most `limit`.
    async fn wait_for_event(&mut self, paths: &[&str], limit: Duration) {
        let relevant = async {
            while let Some(Event::Changed { path, .. }) = self.events.recv().await
                && !paths.contains(&path.as_str())
            {}
        };
        let _ = timeout(limit, relevant).await;
    }

    /// Deletes every znode that this contender may have created.
    async fn leave(&mut self) -> Result<(), LockError> {
        self.events.close();
        let delete_all = async {
            if let Some(path) = &self.path {
                self.delete(path).await?;
            }
            if self.unanswered_creates > 0 {
                self.lock.sync().await?;
                for name in self.lock.children().await? {
                    if name.starts_with(&self.prefix) {
                        self.delete(&self.lock.child(&name)).await?;
                    }
                }
            }
            Ok(())
        };
        unless_expired(delete_all.await)
    }

    async fn delete(&self, path: &str) -> Result<(), Error> {
        let client = &self.lock.client;
        if_exists(repeat(client, || client.delete(path, ANY_VERSION)).await).map(drop)
    }

    fn session_timeout(&self) -> Duration {
        self.lock.client.session_timeout().expect("a contender starts after the first connection")
    }
}

impl Drop for Contender {
    fn drop(&mut self) {
        self.lock.client.shared.contenders.fetch_sub(1, Ordering::Relaxed);
    }
}

/// Counts the end of the session as a success, because the servers then delete the znode.
fn unless_expired(result: Result<(), Error>) -> Result<(), LockError> {
    match result {
        Err(Error::Refused(SessionExpired)) => Ok(()),
        result => Ok(result?),
    }
}
