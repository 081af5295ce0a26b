//! Walks a subtree within limits, for callers that must not wait for a tree of any size.
//!
//! The walk is depth-first, so it keeps only the names along its current branch. It is pipelined
//! like the shell's `find`, and the server enforces ACLs. Drop the future to cancel it.

mod search;
mod sizes;
#[cfg(test)]
mod tests;

use std::ops::ControlFlow;
use std::time::Duration;

use oxkeeper_client::{Client, Error, ErrorCode};
use oxkeeper_host::units::plain_count;
use serde::Serialize;
use tokio::time::{Instant, timeout};

pub use self::search::{Match, Matches, Search, contains, fits, search};
pub use self::sizes::{ChildSize, Sizes, sizes};
use crate::link::{Link, cause};
use crate::walk::{Options, Walk, Znode};

/// Maximum number of paths in each list of a [`Coverage`].
const MAX_EXAMPLES: usize = 100;

/// The limits of one walk.
#[derive(Clone, Copy, Debug)]
pub struct Limits {
    /// Maximum number of znodes to visit.
    pub znodes: u64,
    /// The children of a znode that has more than this many are counted, but not listed. This
    /// bounds the names that are kept in memory.
    pub children: u64,
    /// Maximum duration of the walk.
    pub time: Duration,
}

impl Default for Limits {
    fn default() -> Limits {
        Limits { znodes: 10_000_000, children: 100_000, time: Duration::from_secs(20) }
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
    /// Counts a znode. Any error but a missing or unreadable znode ends the walk.
    fn add(&mut self, znode: &Znode, limits: &Limits) -> Result<(), Stop> {
        if self.visited >= limits.znodes {
            return Err(Stop::Znodes);
        }
        let (path, children) = (&znode.path, znode.children());
        match &znode.error {
            None | Some(Error::Refused(ErrorCode::NoNode)) => {}
            Some(Error::Refused(ErrorCode::NoAuth)) => {
                self.unreadable += 1;
                if self.unreadable_paths.len() < MAX_EXAMPLES {
                    self.unreadable_paths.push(path.clone());
                }
            }
            Some(error) => return Err(Stop::Failed(error.to_string())),
        }
        let is_unlisted = children > limits.children && znode.names().is_empty();
        if is_unlisted && self.unlisted.len() < MAX_EXAMPLES {
            self.unlisted.push(Unlisted { path: path.clone(), children });
        }
        self.visited += u64::from(!znode.is_gone());
        self.unvisited = (self.unvisited + children).saturating_sub(1);
        Ok(())
    }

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

/// Passes `top` and its descendants to `visit`, parents first, until that returns `Break`. The
/// client must have no chroot.
///
/// # Errors
///
/// Fails if not even the stat of `top` can be read. Later failures are in the [`Coverage`].
pub async fn walk(
    client: &Client,
    top: &str,
    limits: &Limits,
    with_data: bool,
    visit: &mut (dyn FnMut(&Znode) -> ControlFlow<()> + Send),
) -> Result<Coverage, Error> {
    let started = Instant::now();
    let link = Link { extensions: true, ..Link::new(client) };
    let stat = timeout(limits.time, link.retry(top, || client.exists(top, false))).await;
    stat.map_err(|_| Error::Timeout)?.map_err(cause)?.ok_or(Error::Refused(ErrorCode::NoNode))?;
    let options =
        Options { data: with_data, max_children: limits.children, verb: "", ..Options::STATS };
    let mut walk = Walk::new(&link, top, options);
    let mut coverage = Coverage { unvisited: 1, ..Coverage::default() };
    let visit_all = async {
        while let Some(znode) =
            walk.next_any().await.map_err(|it| Stop::Failed(it.1.to_string()))?
        {
            coverage.add(&znode, limits)?;
            visit(&znode).continue_value().ok_or(Stop::Matches)?;
        }
        Ok(())
    };
    let left = limits.time.saturating_sub(started.elapsed());
    let stop = timeout(left, visit_all).await.unwrap_or(Err(Stop::Time)).err();
    Ok(Coverage { stop, ..coverage })
}
