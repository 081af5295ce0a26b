//! Shows who holds a lock and who waits for it.
//!
//! Servers know nothing about locks. Clients agree that the sequential ephemeral child with the
//! lowest number holds the lock, and this module applies the same rule.

mod discover;
mod names;

use std::time::Duration;

use oxkeeper_client::{Client, Error, ErrorCode, Stat};
use oxkeeper_live_tree::path::{join, parent};
use serde::Serialize;
use tokio::time::timeout;

pub use self::discover::{Discovered, Found, discover, discover_by_walk};
pub use self::names::{Mode, Recipe};
use crate::answers::session_id;
use crate::sessions::Clients;

/// The children of a znode that has more than this many are not listed.
const MAX_CHILDREN: i32 = 100_000;
/// The search for contenders ends after this many persistent children, as in a queue of work items.
const MAX_PERSISTENT: usize = 1000;
/// Longer data is not fetched. Recipes store a host name or an id.
const MAX_DATA_BYTES: i32 = 1024;
/// The number of children that are requested together.
const BATCH: usize = 256;
/// Maximum duration of [`Queue::read`].
const TIME_LIMIT: Duration = Duration::from_secs(30);

/// One znode of a queue.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Contender {
    /// The name of the znode.
    pub name: String,
    /// The number at the end of the name.
    pub sequence: i32,
    /// The recipe that the name belongs to.
    pub recipe: Recipe,
    /// Whether it wants the lock alone.
    pub mode: Mode,
    /// Whether it holds the lock, or leads. Otherwise it waits.
    pub holds: bool,
    /// The Unix time in milliseconds at which it joined the queue, unless its ACL hides that.
    pub since_ms: Option<i64>,
    /// The owner's session id in hexadecimal, unless the znode is persistent or unreadable.
    pub session: Option<String>,
    /// Its data, if that is UTF-8 of between 1 and 1,024 bytes. It often names the host.
    pub data: Option<String>,
    /// Whether the owner has a connection. It is `None` before [`Queue::add_connections`], and if
    /// a member that might have the connection did not answer.
    pub is_connected: Option<bool>,
    /// The address of the owner's connection.
    pub from: Option<String>,
    /// The name of the server that has the connection.
    pub server: Option<String>,
    /// The identities of the connection.
    pub identities: Option<Vec<String>>,
}

/// The contenders for one lock, semaphore or leadership.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Queue {
    /// The path of the lock.
    pub path: String,
    /// The recipe, or [`Recipe::Inferred`] unless all contenders have the same one.
    pub recipe: Recipe,
    /// The first contenders, in their order. The holders come first.
    pub contenders: Vec<Contender>,
    /// The number of later children that were not examined.
    pub omitted: usize,
    /// One sentence for each part that is missing, and for each holder that needs attention.
    pub problems: Vec<String>,
}

impl Queue {
    /// Reads the first `limit` contenders below `path`. The server enforces ACLs.
    ///
    /// # Errors
    ///
    /// Fails if `path` cannot be listed, if the connection is lost, or after 30 seconds.
    pub async fn read(client: &Client, path: &str, limit: usize) -> Result<Queue, Error> {
        let read = async {
            let mut queue = Queue::list(client, path, limit).await?;
            queue.check_last_lease(client).await;
            Ok(queue)
        };
        timeout(TIME_LIMIT, read).await.unwrap_or(Err(Error::Timeout))
    }

    async fn list(client: &Client, path: &str, limit: usize) -> Result<Queue, Error> {
        let stat = client.exists(path, false).await?.ok_or(Error::Refused(ErrorCode::NoNode))?;
        let (contenders, problems) = (Vec::new(), Vec::new());
        let recipe = Recipe::Inferred;
        let mut queue = Queue { path: path.to_owned(), recipe, contenders, omitted: 0, problems };
        if stat.num_children > MAX_CHILDREN {
            queue.omitted = stat.num_children as usize;
            queue.problems.push(format!(
                "The {} children of {path} were not listed, because the limit is {MAX_CHILDREN}.",
                stat.num_children
            ));
            return Ok(queue);
        }
        let names = names::in_order(client.get_children(path, false).await?);
        let (mut rest, mut persistent) = (&names[..], 0);
        while !rest.is_empty() && queue.contenders.len() < limit && persistent < MAX_PERSISTENT {
            let count = rest.len().min(BATCH).min(limit - queue.contenders.len());
            persistent += queue.examine(client, &rest[..count]).await?;
            rest = &rest[count..];
        }
        queue.omitted = rest.len();
        if persistent >= MAX_PERSISTENT && !rest.is_empty() {
            queue.problems.push(format!(
                "The search for contenders stopped after {persistent} persistent children, so \
                 {path} is probably not a lock."
            ));
        }
        queue.conclude();
        Ok(queue)
    }

    /// Adds the contenders among `names`, and returns the number of other persistent znodes.
    async fn examine(&mut self, client: &Client, names: &[(i32, String)]) -> Result<usize, Error> {
        let mut stats = Vec::new();
        for (_, name) in names {
            stats.push(client.exists(&join(&self.path, name), false));
        }
        let (mut found, mut persistent) = (Vec::new(), 0);
        for ((sequence, name), reply) in names.iter().zip(stats) {
            let stat = match reply.await {
                Ok(None) => continue,
                Ok(stat) => stat,
                Err(Error::Refused(ErrorCode::NoAuth)) => None,
                Err(error) => return Err(error),
            };
            let contender = Contender::new(name, *sequence, stat);
            // Recipes go by names, so a persistent znode with such a name blocks the lock too.
            if contender.is_persistent() && contender.recipe == Recipe::Inferred {
                persistent += 1;
                continue;
            }
            let has_data = stat.is_some_and(|it| (1..=MAX_DATA_BYTES).contains(&it.data_length));
            let data = has_data.then(|| client.get_data(&join(&self.path, name), false));
            found.push((contender, data));
        }
        for (mut contender, data) in found {
            if let Some(reply) = data {
                contender.data = match reply.await {
                    Ok((data, _)) => data.and_then(|data| String::from_utf8(data).ok()),
                    Err(Error::Refused(ErrorCode::NoNode)) => continue,
                    Err(Error::Refused(ErrorCode::NoAuth)) => None,
                    Err(error) => return Err(error),
                };
            }
            self.contenders.push(contender);
        }
        Ok(persistent)
    }

    /// Marks the holders, and notes what is unusual about the contenders.
    fn conclude(&mut self) {
        let Some(first) = self.contenders.first() else { return };
        if self.contenders.iter().all(|other| other.recipe == first.recipe) {
            self.recipe = first.recipe;
        }
        let readers = self.contenders.iter().take_while(|it| it.mode == Mode::Shared).count();
        let last = self.contenders[readers.max(1) - 1].sequence;
        // A Curator writer that also takes the read lock gives both znodes the same number.
        let is_twin =
            |it: &&Contender| it.sequence == last && it.recipe == Recipe::CuratorReadWriteLock;
        let twins = self.contenders[readers.max(1)..].iter().take_while(is_twin).count();
        self.contenders[..readers.max(1) + twins].iter_mut().for_each(|holder| holder.holds = true);
        let all = &self.contenders;
        if let Some(stuck) = all.iter().find(|it| it.is_persistent()) {
            self.problems.push(format!(
                "{} is persistent, so it keeps its place until a client deletes it.",
                join(&self.path, &stuck.name)
            ));
        }
        if all.iter().any(|it| it.since_ms.is_none()) {
            let problem = "ACLs do not allow this session to read the owners of some contenders.";
            self.problems.push(problem.to_owned());
        }
        if all.iter().any(|it| it.sequence < 0) {
            self.problems.push(format!(
                "The sequence counter of {} has wrapped. The contenders are shown in the order of \
                 their creation, but clients that compare the names may choose another holder.",
                self.path
            ));
        }
    }

    /// Corrects the newest lease of a Curator semaphore. A client creates its lease before one is
    /// free, and holds the mutex `locks` next to `leases` for as long as it waits.
    async fn check_last_lease(&mut self, client: &Client) {
        if self.recipe != Recipe::CuratorSemaphore || self.omitted > 0 {
            return;
        }
        let mutex = Queue::list(client, &join(parent(&self.path), "locks"), 1).await;
        if let (Ok(mutex), Some(lease)) = (mutex, self.contenders.last_mut())
            && let Some(holder) = mutex.contenders.first()
            && holder.session.is_some()
            && holder.session == lease.session
            && holder.since_ms <= lease.since_ms
        {
            lease.holds = false;
        }
    }

    /// Adds each owner's connection, and reports the holders that have none. Ask for `clients`
    /// after the queue was read, or a new session will seem to have no connection.
    pub fn add_connections(&mut self, clients: &Clients) {
        for contender in &mut self.contenders {
            let Some(session) = &contender.session else { continue };
            let owner = session_id(session).and_then(|id| clients.sessions.get(&id));
            if let Some(owner) = owner.filter(|owner| owner.from.is_some()) {
                contender.is_connected = Some(true);
                (contender.from, contender.server) = (owner.from.clone(), owner.server.clone());
                contender.identities = owner.identities.clone();
            } else if clients.has_all_connections {
                contender.is_connected = Some(false);
                if contender.holds {
                    self.problems.push(format!(
                        "The holder, session {session}, has no connection. Unless it reconnects, \
                         it loses the lock when its session expires."
                    ));
                }
            }
        }
        if self.contenders.iter().any(|it| it.session.is_some() && it.is_connected.is_none()) {
            self.problems.extend(clients.gaps.iter().cloned());
        }
    }
}

impl Contender {
    fn new(name: &str, sequence: i32, stat: Option<Stat>) -> Contender {
        let (recipe, mode) = names::recognize(names::split(name).map_or(name, |parts| parts.0));
        let owner = stat.map(|stat| stat.ephemeral_owner).filter(|owner| *owner != 0);
        Contender {
            name: name.to_owned(),
            sequence,
            recipe,
            mode,
            holds: false,
            since_ms: stat.map(|stat| stat.ctime),
            session: owner.map(|owner| format!("{owner:#x}")),
            data: None,
            is_connected: None,
            from: None,
            server: None,
            identities: None,
        }
    }

    fn is_persistent(&self) -> bool {
        self.since_ms.is_some() && self.session.is_none()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::sessions::Session;

    /// A queue whose contenders have these prefixes, and the sessions 1, 2 and so on.
    fn queue(prefixes: &[&str]) -> Queue {
        let contender = |(prefix, number): (&&str, i32)| {
            let stat = Stat { ephemeral_owner: number.into(), ..Stat::default() };
            Contender::new(&format!("{prefix}{number:010}"), number, Some(stat))
        };
        let contenders = prefixes.iter().zip(1..).map(contender).collect();
        let (path, recipe, problems) = ("/l".to_owned(), Recipe::Inferred, Vec::new());
        let mut queue = Queue { path, recipe, contenders, omitted: 0, problems };
        queue.conclude();
        queue
    }

    #[test]
    fn readers_hold_together_until_the_first_writer() {
        let holds = |prefixes| Vec::from_iter(queue(prefixes).contenders.iter().map(|it| it.holds));
        assert_eq!(holds(&["read-", "read-", "write-", "read-"]), [true, true, false, false]);
        assert_eq!(holds(&["write-", "read-", "write-"]), [true, false, false]);
        assert_eq!(queue(&["a__lock__", "b__rlock__"]).recipe, Recipe::KazooLock);
        assert_eq!(queue(&["a__lock__", "member-"]).recipe, Recipe::Inferred);
    }

    #[test]
    fn a_curator_writer_that_also_reads_holds_both_locks() {
        for prefixes in [["__READ__", "__WRIT__", "__READ__"], ["__WRIT__", "__READ__", "__READ__"]]
        {
            let mut queue = queue(&prefixes);
            queue.contenders[1].sequence = queue.contenders[0].sequence;
            queue.conclude();
            let holds = queue.contenders.iter().map(|it| it.holds);
            assert_eq!(Vec::from_iter(holds), [true, true, false], "{prefixes:?}");
        }
    }

    #[test]
    fn a_holder_is_called_disconnected_only_if_all_members_answered() {
        let waiter = Session { from: Some("10.0.0.7:5".to_owned()), ..Session::default() };
        for (has_all_connections, expected, problem) in
            [(true, Some(false), "The holder, session 0x1, has no"), (false, None, "A gap")]
        {
            let (sessions, gaps) = ([(2, waiter.clone())].into(), vec!["A gap.".to_owned()]);
            let clients = Clients { sessions, has_all_connections, gaps, ..Clients::default() };
            let mut queue = queue(&["lock-", "lock-"]);
            queue.add_connections(&clients);
            assert_eq!(queue.contenders[0].is_connected, expected);
            assert_eq!(queue.contenders[1].from, waiter.from);
            assert!(queue.problems.len() == 1 && queue.problems[0].starts_with(problem));
        }
    }
}
