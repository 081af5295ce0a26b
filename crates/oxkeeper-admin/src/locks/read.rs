//! Reads the znodes of one lock, semaphore or role with an ordinary session.

use std::time::Duration;

use oxkeeper_client::{Client, Error, ErrorCode, Stat};
use oxkeeper_live_tree::link::Link;
use oxkeeper_live_tree::path::{join, parent};
use oxkeeper_live_tree::walk::{Options, Walk, Znode};
use oxkeeper_state::locks::names;
use tokio::time::timeout;

use super::{Contender, Queue, Recipe, counter_problem};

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

impl Queue {
    /// Reads the first `limit` contenders of the lock that `path` is, or is a part of. The server
    /// enforces ACLs.
    ///
    /// # Errors
    ///
    /// Fails if `path` cannot be listed, if the connection is lost, or after 30 seconds.
    pub async fn read(client: &Client, path: &str, limit: usize) -> Result<Queue, Error> {
        timeout(TIME_LIMIT, Queue::resolve(client, path, limit))
            .await
            .unwrap_or(Err(Error::Timeout))
    }

    async fn resolve(client: &Client, mut path: &str, limit: usize) -> Result<Queue, Error> {
        if stat(client, path).await?.ephemeral_owner != 0 {
            let mut alone = Queue::new(parent(path));
            alone.examine(client, &[name(path).to_owned()]).await?;
            alone.conclude();
            if matches!(alone.recipe, Recipe::Role | Recipe::Inferred)
                && !names::is_kazoo_lease(name(path))
            {
                return Ok(Queue { path: path.to_owned(), ..alone });
            }
            // Only its siblings show whether a contender holds the lock.
            path = parent(path);
        }
        let queue = Queue::list(client, path, limit).await?;
        let Some(mut semaphore) = queue.semaphore(client, limit).await? else { return Ok(queue) };
        semaphore.omitted += semaphore.contenders.len().saturating_sub(limit);
        semaphore.contenders.truncate(limit);
        Ok(Queue { path: queue.path, ..semaphore })
    }

    /// Reads the whole semaphore, if this is the list of its leases, its mutex or their parent.
    async fn semaphore(&self, client: &Client, limit: usize) -> Result<Option<Queue>, Error> {
        let beside = |path: &str, name: &str| join(parent(path), name);
        let is_empty = self.contenders.is_empty();
        let is_mutex = is_empty || matches!(self.recipe, Recipe::KazooLock | Recipe::CuratorMutex);
        let own = if self.recipe == Recipe::CuratorSemaphore {
            self.recipe
        } else {
            Recipe::KazooSemaphore
        };
        let places = [
            names::leases_beside(name(&self.path))
                .filter(|_| is_mutex)
                .map(|(recipe, leases)| (recipe, beside(&self.path, leases))),
            Some((own, self.path.clone())),
            is_empty.then(|| (Recipe::CuratorSemaphore, join(&self.path, names::CURATOR_LEASES))),
        ];
        for (recipe, path) in places.into_iter().flatten() {
            let leases = match path == self.path {
                true => Ok(self.clone()),
                false => Queue::list(client, &path, limit).await,
            };
            let mut leases = match leases {
                Ok(leases) if leases.are_leases_of(recipe) => leases,
                Err(Error::Refused(ErrorCode::NoAuth)) if !is_empty => {
                    let mut unknown = self.clone();
                    unknown.contenders.iter_mut().for_each(|it| it.holds = false);
                    unknown.problems.push(format!(
                        "This may be the inner mutex of a semaphore, but ACLs hide {path}."
                    ));
                    return Ok(Some(unknown));
                }
                Ok(_) | Err(Error::Refused(ErrorCode::NoNode | ErrorCode::NoAuth)) => continue,
                Err(error) => return Err(error),
            };
            let path = beside(&path, &names::mutex_beside(recipe, name(&path)));
            let mutex = match Queue::list(client, &path, limit).await {
                Ok(mutex) => Some(mutex),
                // kazoo's mutex stays, but Curator's is a container that goes when it is empty.
                Err(Error::Refused(ErrorCode::NoNode)) if recipe == Recipe::KazooSemaphore => {
                    continue;
                }
                Err(Error::Refused(ErrorCode::NoNode)) => Some(Queue::new(&path)),
                Err(Error::Refused(ErrorCode::NoAuth)) => None,
                Err(error) => return Err(error),
            };
            leases.add_inner_mutex(recipe, mutex);
            return Ok(Some(leases));
        }
        Ok(None)
    }

    fn are_leases_of(&self, recipe: Recipe) -> bool {
        match recipe {
            // kazoo counts every child as a lease, but the contender of a lock may be waiting.
            Recipe::KazooSemaphore => {
                self.recipe == Recipe::Inferred
                    && !self.contenders.iter().any(|it| it.recipe.has_holders())
            }
            _ => self.recipe == recipe,
        }
    }

    /// Reads the contenders below `path`, or all its ephemeral children if none is sequential.
    async fn list(client: &Client, path: &str, limit: usize) -> Result<Queue, Error> {
        let (stat, mut queue) = (stat(client, path).await?, Queue::new(path));
        // A client's cversion counts creates and deletes, and the counter only the creates.
        let counter = stat.cversion.wrapping_add(stat.num_children).cast_unsigned() / 2;
        queue.problems.extend(counter_problem(path, counter.cast_signed()));
        if stat.num_children > MAX_CHILDREN {
            queue.omitted = stat.num_children as usize;
            queue.problems.push(format!(
                "The {} children of {path} were not listed, because the limit is {MAX_CHILDREN}.",
                stat.num_children
            ));
            return Ok(queue);
        }
        let mut names = client.get_children(path, false).await?;
        if names.iter().any(|name| names::split(name).is_some()) {
            // A lease or a role has no number, but may be the holder for which the others wait.
            let is_holder = |name: &&String| names::is_kazoo_lease(name) || names::is_role(name);
            let holders = Vec::from_iter(names.iter().filter(is_holder).cloned());
            let ordered = names::in_order(names).into_iter().map(|(_, name)| name);
            names = holders.into_iter().chain(ordered).collect();
        } else {
            names.sort_unstable();
        }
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
    async fn examine(&mut self, client: &Client, names: &[String]) -> Result<usize, Error> {
        let paths = names.iter().map(|name| join(&self.path, name)).collect();
        let mut walk = Walk::of_all(&Link::new(client), paths, Options::STATS.only_tops());
        let (mut found, mut with_data, mut persistent) = (Vec::new(), Vec::new(), 0);
        for name in names {
            let Some(Znode { path, stat, error, .. }) = next(&mut walk).await? else { continue };
            // Nothing suggests that a hidden znode with an ordinary name is ephemeral.
            if error.is_some()
                && names::split(name).is_none()
                && !names::is_kazoo_lease(name)
                && !names::is_role(name)
            {
                persistent += 1;
                continue;
            }
            let contender = Contender::new(&self.path, name, stat);
            // Recipes go by names, so a persistent znode with such a name blocks the lock too.
            if contender.is_persistent() && !contender.recipe.has_holders() {
                persistent += 1;
                continue;
            }
            let has_data = stat.is_some_and(|it| (1..=MAX_DATA_BYTES).contains(&it.data_length));
            with_data.extend(has_data.then_some(path));
            found.push((contender, has_data));
        }
        let mut walk = Walk::of_all(&Link::new(client), with_data, Options::DATA.only_tops());
        for (mut contender, has_data) in found {
            if has_data {
                let Some(znode) = next(&mut walk).await? else { continue };
                contender.data = znode.data.and_then(|data| String::from_utf8(data).ok());
            }
            self.contenders.push(contender);
        }
        Ok(persistent)
    }
}

/// Returns the next znode unless it is gone. Only an ACL may have refused it.
async fn next(walk: &mut Walk<'_>) -> Result<Option<Znode>, Error> {
    let znode = walk.next_any().await.map_err(|(_, error)| error)?.filter(|it| !it.is_gone());
    match znode.as_ref().and_then(|znode| znode.error.clone()) {
        None | Some(Error::Refused(ErrorCode::NoAuth)) => Ok(znode),
        Some(error) => Err(error),
    }
}

async fn stat(client: &Client, path: &str) -> Result<Stat, Error> {
    client.exists(path, false).await?.ok_or(Error::Refused(ErrorCode::NoNode))
}

/// Returns the last name of a path.
pub(super) fn name(path: &str) -> &str {
    path.rsplit('/').next().unwrap_or_default()
}
