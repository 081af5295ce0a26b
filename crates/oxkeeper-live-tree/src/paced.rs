//! Walks a subtree at a limited pace and within limits, for callers that must not burden an
//! ensemble or wait for a tree of any size. [`crate::bulk`] walks completely, at full speed.
//!
//! The walk is breadth-first, and sends only standard reads, so the server enforces ACLs. It reads
//! the stat of a znode before it lists the children. Drop the future to cancel the walk.

mod search;
mod sizes;
#[cfg(test)]
mod tests;

use std::collections::VecDeque;
use std::ops::ControlFlow;
use std::sync::Arc;
use std::time::Duration;

use oxkeeper_client::{Client, Error, ErrorCode, Reply, Stat};
use oxkeeper_host::units::plain_count;
use serde::Serialize;
use tokio::time::{Instant, sleep, timeout};

pub use self::search::{Match, Matches, Search, contains, fits, search};
pub use self::sizes::{ChildSize, Sizes, sizes};
use crate::path::join;
use crate::pipeline::{Visit, Walk};

/// The number of znodes that are requested together, between two pauses.
const BATCH: usize = 128;
/// Maximum number of paths in each list of a [`Coverage`].
const MAX_EXAMPLES: usize = 100;

/// The limits of one walk.
#[derive(Clone, Copy, Debug)]
pub struct Limits {
    /// Maximum number of znodes to visit. It also bounds the names that are kept in memory.
    pub znodes: u64,
    /// The children of a znode that has more than this many are counted, but not listed.
    pub children: u64,
    /// Maximum duration of the walk.
    pub time: Duration,
    /// Maximum number of znodes that are visited per second.
    pub per_second: u32,
}

impl Default for Limits {
    fn default() -> Limits {
        let time = Duration::from_secs(20);
        Limits { znodes: 100_000, children: 100_000, time, per_second: 10_000 }
    }
}

/// The reason why a walk ended early.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Stop {
    /// It reached [`Limits::znodes`].
    Znodes,
    /// It reached [`Limits::time`].
    Time,
    /// The caller had found enough.
    Matches,
    /// A request failed with this message, for example because the connection was lost.
    Failed(String),
}

/// A znode whose children were not listed, because it has more than [`Limits::children`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Unlisted {
    /// Its path.
    pub path: String,
    /// The number of its children.
    pub children: u64,
}

/// The parts of a subtree that a walk has seen and missed.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub struct Coverage {
    /// The number of znodes that were visited.
    pub visited: u64,
    /// The number of znodes that are known to exist, but were not visited. They may have children.
    pub unvisited: u64,
    /// The number of znodes whose ACL forbids reading them.
    pub unreadable: u64,
    /// The paths of the first 100 of them.
    pub unreadable_paths: Vec<String>,
    /// The first 100 znodes that have too many children to list.
    pub unlisted: Vec<Unlisted>,
    /// Why the walk ended early, if it did.
    pub stop: Option<Stop>,
}

impl Coverage {
    /// Whether every znode of the subtree was read.
    pub fn is_complete(&self) -> bool {
        self.unvisited == 0 && self.unreadable == 0
    }

    /// Describes the parts that were missed, in whole sentences.
    pub fn problems(&self, limits: &Limits) -> Vec<String> {
        let mut problems = Vec::new();
        if let Some(first) = self.unreadable_paths.first() {
            problems.push(match self.unreadable {
                1 => format!("The ACL of {first} does not allow this session to read it."),
                count => format!(
                    "The ACLs of {count} znodes, such as {first}, do not allow this session to \
                     read them."
                ),
            });
        }
        problems.extend(self.unlisted.iter().map(|Unlisted { path, children }| {
            format!(
                "The {children} children of {path} were not visited, because the limit for one \
                 znode is {}.",
                limits.children
            )
        }));
        if let Some(stop) = self.stop.as_ref().filter(|_| self.unvisited > 0) {
            let reason = match stop {
                Stop::Znodes => format!("at its limit of {} znodes", limits.znodes),
                Stop::Time => format!("at its time limit of {:?}", limits.time),
                Stop::Matches => "at its limit of matches".to_owned(),
                Stop::Failed(error) => format!("because a request failed ({error})"),
            };
            let left = plain_count(self.unvisited as usize, "znode");
            problems.push(format!("The walk stopped {reason}, and left out at least {left}."));
        }
        problems
    }
}

/// One znode of a walk.
#[derive(Debug)]
pub struct Znode<'a> {
    /// Its path.
    pub path: &'a str,
    /// Its stat, unless it is gone or its ACL forbids reading the stat.
    pub stat: Option<Stat>,
    /// Its data, if that was requested and could be read.
    pub data: Option<&'a [u8]>,
    /// The number of its children, whether or not they will be visited.
    pub children: u64,
    /// Whether it was deleted after its parent had been listed.
    pub is_gone: bool,
    /// Whether its ACL forbade a request.
    pub is_unreadable: bool,
}

/// Passes `top` and its descendants to `visit`, parents first, until that returns `Break`.
///
/// # Errors
///
/// Fails if not even the stat of `top` can be read. Later failures are in the [`Coverage`].
pub async fn walk(
    client: &Client,
    top: &str,
    limits: &Limits,
    with_data: bool,
    visit: &mut (dyn FnMut(&Znode<'_>) -> ControlFlow<()> + Send),
) -> Result<Coverage, Error> {
    let started = Instant::now();
    let stat = client.exists(top, false).within(limits.time).await?;
    stat.ok_or(Error::Refused(ErrorCode::NoNode))?;
    let coverage = Coverage { unvisited: 1, ..Coverage::default() };
    let queue = VecDeque::new();
    let mut walker = Walker { client, limits, with_data, visit, queue, admitted: 1, coverage };
    let left = limits.time.saturating_sub(started.elapsed());
    let stop = timeout(left, walker.run(top)).await.unwrap_or(Err(Stop::Time)).err();
    Ok(Coverage { stop: stop.or(walker.coverage.stop), ..walker.coverage })
}

/// The state of a walk. It is consistent at every await, so the walk can be cut off at any time.
struct Walker<'a> {
    client: &'a Client,
    limits: &'a Limits,
    with_data: bool,
    visit: &'a mut (dyn FnMut(&Znode<'_>) -> ControlFlow<()> + Send),
    /// The parent's path and the name of each znode to visit. Siblings share the path.
    queue: VecDeque<(Arc<str>, String)>,
    /// The number of znodes that have ever been queued.
    admitted: u64,
    coverage: Coverage,
}

/// The requests for a znode that depend on its stat.
struct FollowUp {
    path: String,
    stat: Stat,
    data: Option<Reply<(Option<Vec<u8>>, Stat)>>,
    names: Option<Reply<Vec<String>>>,
}

impl Walker<'_> {
    async fn run(&mut self, top: &str) -> Result<(), Stop> {
        let mut batch = vec![top.to_owned()];
        while !batch.is_empty() {
            let started = Instant::now();
            let pause = Duration::from_secs(batch.len() as u64) / self.limits.per_second.max(1);
            self.visit_all(batch).await?;
            let next = self.queue.drain(..self.queue.len().min(BATCH));
            batch = next.map(|(parent, name)| join(&parent, &name)).collect();
            if !batch.is_empty() {
                sleep(pause.saturating_sub(started.elapsed())).await;
            }
        }
        Ok(())
    }

    async fn visit_all(&mut self, paths: Vec<String>) -> Result<(), Stop> {
        let client = self.client;
        let mut requests = Walk::new(2 * BATCH, paths);
        while let Some(request) = requests.next(|path: &String| client.exists(path, false)) {
            match request {
                Visit::First(path, stat) => match stat.await {
                    Ok(Some(stat)) => {
                        let follow_up = self.follow_up(path, stat);
                        let bytes = if follow_up.data.is_some() { stat.data_length } else { 0 };
                        let names = if follow_up.names.is_some() { stat.num_children } else { 0 };
                        requests.follow_up(follow_up, bytes, names);
                    }
                    Ok(None) => self.missed(&path, None, Error::Refused(ErrorCode::NoNode))?,
                    Err(error) => self.missed(&path, None, error)?,
                },
                Visit::FollowUp(follow_up) => self.finish(follow_up).await?,
            }
        }
        Ok(())
    }

    fn follow_up(&mut self, path: String, stat: Stat) -> FollowUp {
        let children = u64::from(stat.num_children.unsigned_abs());
        let mut names = None;
        if children > self.limits.children {
            if self.coverage.unlisted.len() < MAX_EXAMPLES {
                self.coverage.unlisted.push(Unlisted { path: path.clone(), children });
            }
        } else if children > 0 && self.admitted >= self.limits.znodes {
            self.coverage.stop = Some(Stop::Znodes);
        } else if children > 0 {
            names = Some(self.client.get_children(&path, false));
        }
        let has_data = self.with_data && stat.data_length > 0;
        let data = has_data.then(|| self.client.get_data(&path, false));
        FollowUp { path, stat, data, names }
    }

    async fn finish(&mut self, follow_up: FollowUp) -> Result<(), Stop> {
        let FollowUp { path, stat, data, names } = follow_up;
        let data = match data {
            Some(reply) => match reply.await {
                Ok((data, _)) => data,
                Err(error) => return self.missed(&path, Some(stat), error),
            },
            None => None,
        };
        let children = match names {
            Some(reply) => match reply.await {
                Ok(names) => self.admit(&path, names),
                Err(error) => return self.missed(&path, Some(stat), error),
            },
            None => u64::from(stat.num_children.unsigned_abs()),
        };
        let (path, stat, data) = (path.as_str(), Some(stat), data.as_deref());
        self.report(&Znode { path, stat, data, children, is_gone: false, is_unreadable: false })
    }

    /// Queues as many children as the limit allows, and returns the number of all of them.
    fn admit(&mut self, parent: &str, mut names: Vec<String>) -> u64 {
        let count = names.len() as u64;
        let allowed = count.min(self.limits.znodes.saturating_sub(self.admitted));
        if allowed < count {
            self.coverage.stop = Some(Stop::Znodes);
        }
        names.sort_unstable();
        let parent = Arc::<str>::from(parent);
        let names = names.into_iter().take(allowed as usize);
        self.queue.extend(names.map(|name| (parent.clone(), name)));
        self.admitted += allowed;
        count
    }

    /// Reports a znode that is gone or unreadable. Any other error ends the walk.
    fn missed(&mut self, path: &str, stat: Option<Stat>, error: Error) -> Result<(), Stop> {
        let is_gone = match error {
            Error::Refused(ErrorCode::NoNode) => true,
            Error::Refused(ErrorCode::NoAuth) => false,
            error => return Err(Stop::Failed(error.to_string())),
        };
        if !is_gone {
            self.coverage.unreadable += 1;
            if self.coverage.unreadable_paths.len() < MAX_EXAMPLES {
                self.coverage.unreadable_paths.push(path.to_owned());
            }
        }
        let stat = stat.filter(|_| !is_gone);
        let children = stat.map_or(0, |stat| u64::from(stat.num_children.unsigned_abs()));
        self.report(&Znode { path, stat, data: None, children, is_gone, is_unreadable: !is_gone })
    }

    fn report(&mut self, znode: &Znode<'_>) -> Result<(), Stop> {
        self.coverage.visited += u64::from(!znode.is_gone);
        self.coverage.unvisited = self.coverage.unvisited + znode.children - 1;
        match (self.visit)(znode) {
            ControlFlow::Continue(()) => Ok(()),
            ControlFlow::Break(()) => Err(Stop::Matches),
        }
    }
}
