//! Finds the locks of an ensemble, by a server's own search, from `dump`, or by a walk.

use std::collections::BTreeMap;
use std::ops::ControlFlow;
use std::time::Duration;

use oxkeeper_api::queries::LOCKS;
use oxkeeper_client::{Client, Error};
use oxkeeper_live_tree::path::{contains, join, parent};
use oxkeeper_live_tree::survey::{Limits, walk};
use oxkeeper_live_tree::walk::Znode;
use oxkeeper_state::locks::{Listed, Listing, Summary, Tally, names};
use serde::Serialize;
use tokio::time::timeout;

use super::read::name;
use super::{Rank, Recipe, counter_problem};
use crate::answers::Dump;
use crate::ensemble::{DUMP, Inspector, QueryError, Server, Unreachable, followers_first};
use crate::missing_answers::{MissingAnswers, hidden_paths};

/// How long a server may take for its search.
const MAX_DURATION: Duration = Duration::from_secs(60);
/// Maximum number of sequence counters that a list reports.
const MAX_COUNTERS: usize = 10;

/// A lock, semaphore, election, role or service registry.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Found {
    /// Its path.
    pub path: String,
    /// The recipe, or [`Recipe::Inferred`] unless all children have the same one.
    pub recipe: Recipe,
    /// The number of holders and waiters, or of instances.
    pub contenders: usize,
    /// Its group in the list.
    #[serde(skip)]
    pub rank: Rank,
    /// The Unix time in milliseconds at which its first waiter came, if the search has shown that.
    #[serde(skip)]
    pub waiting_since_ms: Option<i64>,
}

/// The locks and elections that have a contender at the moment.
#[derive(Clone, Debug, Default, Serialize)]
pub struct Discovered {
    /// The queues, contended locks first and service registries last.
    pub queues: Vec<Found>,
    /// The number of later queues that are left out.
    pub omitted: usize,
    /// Whether any list was read. If not, the empty `queues` means nothing.
    pub is_known: bool,
    /// One sentence for each part that is missing, and for each counter near its end.
    pub problems: Vec<String>,
}

impl Discovered {
    fn new(listing: Listing, mut problems: Vec<String>) -> Discovered {
        if listing.hidden_paths > 0 {
            problems.push(format!(
                "Cannot show all locks: {}. Name a lock's path to read it with your own credentials.",
                hidden_paths(listing.hidden_paths as u64)
            ));
        }
        let counters =
            listing.locks.iter().filter_map(|it| counter_problem(&it.path, it.summary.sequence));
        problems.extend(counters.take(MAX_COUNTERS));
        let found = |Listed { path, summary }| {
            let Summary { recipe, contenders, rank, waiting_since_ms, .. } = summary;
            Found { path, recipe, contenders: contenders.0, rank, waiting_since_ms }
        };
        let queues = listing.locks.into_iter().map(found).collect();
        Discovered { queues, omitted: listing.omitted, is_known: true, problems }
    }
}

/// Does the work of a server's search, from the paths of znodes.
#[derive(Default)]
struct Parents {
    tallies: BTreeMap<String, Tally>,
    roles: Vec<Listed>,
}

impl Parents {
    fn add(&mut self, path: &str, is_ephemeral: bool, created_ms: i64) {
        let tally = self.tallies.entry(parent(path).to_owned()).or_default();
        tally.add(name(path), is_ephemeral, created_ms);
        if is_ephemeral && names::is_role(name(path)) {
            self.roles.push(Listed { path: path.to_owned(), summary: Summary::ROLE });
        } else if names::leases_beside(name(path)).is_some() {
            // Even an empty mutex shows that its sibling is a semaphore.
            self.tallies.entry(path.to_owned()).or_default();
        }
    }

    fn finish(self, top: &str, problems: Vec<String>) -> Discovered {
        let mut locks = self.roles;
        for (path, tally) in &self.tallies {
            let sibling = |name: &str| self.tallies.get(&join(parent(path), name)).copied();
            let summary = tally.summary(name(path), sibling);
            locks.extend(summary.map(|summary| Listed { path: path.clone(), summary }));
        }
        locks.retain(|lock| contains(top, &lock.path));
        locks.sort_unstable();
        Discovered::new(Listing { locks, ..Listing::default() }, problems)
    }
}

/// Finds the queues at or below `top`, for the super user regardless of ACLs. Only a server that
/// has no search of its own is asked for all ephemeral znodes (`dump`).
pub async fn discover(inspector: &Inspector, servers: &[Server], top: &str) -> Discovered {
    let command = LOCKS.answered_by().request().with("path", top).lasting(MAX_DURATION);
    let (mut failures, mut without_search) = (Vec::new(), Vec::new());
    for server in followers_first(servers) {
        match inspector.ask_in_detail(server, &command, |it: &Listing| it.hidden_paths > 0).await {
            Ok(listing) => return Discovered::new(listing, Vec::new()),
            Err(_) if !server.is_ours() && server.unreachable.is_none() => {
                without_search.push(server)
            }
            // An earlier release checks the caller before the name of the command. A server that
            // has the search and denies it also denies `dump`.
            Err(QueryError::OldRelease(_) | QueryError::NotOpen) => without_search.push(server),
            Err(reason) => failures.push((server, reason)),
        }
    }
    for server in without_search {
        match exact_dump(inspector, server).await {
            Ok(dump) => {
                let mut parents = Parents::default();
                dump.ephemerals.values().flatten().for_each(|path| parents.add(path, true, 0));
                return parents.finish(top, Vec::new());
            }
            Err(reason) => failures.push((server, reason)),
        }
    }
    failures.sort_by_key(|(server, _)| server.id);
    let mut problems = MissingAnswers::default();
    for (server, reason) in failures {
        problems.add("the ephemeral znodes", server, reason);
    }
    Discovered { problems: problems.sentences(), ..Discovered::default() }
}

/// Prefers the super user's JSON, because the four-letter command escapes some characters of paths.
async fn exact_dump(inspector: &Inspector, server: &Server) -> Result<Dump, QueryError> {
    match timeout(inspector.limit, inspector.query(server, "dump")).await {
        Ok(Ok(Some(answer))) => Ok(Dump::of_json(&answer)),
        Ok(_) => inspector.ask(server, &DUMP).await,
        Err(_) => Err(Unreachable::Timeout(inspector.limit).into()),
    }
}

/// Finds the queues at or below `top` by walking the tree, as far as ACLs and `limits` allow.
///
/// # Errors
///
/// Fails if not even the stat of `top` can be read.
pub async fn discover_by_walk(
    client: &Client,
    top: &str,
    limits: &Limits,
) -> Result<Discovered, Error> {
    let mut parents = Parents::default();
    let mut add = |znode: &Znode| {
        // Other znodes do not count, and would take memory for each parent in the tree.
        let may_count =
            names::split(znode.name()).is_some() || names::leases_beside(znode.name()).is_some();
        if let Some(stat) = znode.stat.filter(|stat| may_count || stat.ephemeral_owner != 0) {
            parents.add(&znode.path, stat.ephemeral_owner != 0, stat.ctime);
        }
        ControlFlow::Continue(())
    };
    let coverage = walk(client, top, limits, false, &mut add).await?;
    Ok(parents.finish(top, coverage.problems(limits)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_parents_of_sequential_names_are_queues() {
        let mut parents = Parents::default();
        for path in ["/a/lock-0000000001", "/b/lock-0000000001", "/b/x0000000002", "/c/owner"] {
            parents.add(path, true, 0);
        }
        let queues = parents.finish("/", Vec::new()).queues;
        let found = Vec::from_iter(queues.iter().map(|it| (&*it.path, it.recipe, it.contenders)));
        assert_eq!(found, [("/a", Recipe::PlainLock, 1), ("/b", Recipe::Inferred, 2)]);
    }
}
