//! Finds the znodes that may be locks: the parents of sequential ephemeral znodes.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::ops::ControlFlow;

use oxkeeper_client::{Client, Error};
use oxkeeper_live_tree::paced::{Limits, Znode, walk};
use oxkeeper_live_tree::path::parent;
use serde::Serialize;
use tokio::time::timeout;

use super::names::{self, Recipe};
use crate::answers::Dump;
use crate::ensemble::{DUMP, Inspector, QueryError, Server, Unreachable, followers_first};
use crate::problems::Problems;

/// A znode with sequential ephemeral children.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Found {
    /// Its path.
    pub path: String,
    /// The recipe, or [`Recipe::Inferred`] unless all children have the same one.
    pub recipe: Recipe,
    /// The number of these children.
    pub contenders: usize,
}

/// The locks and elections that have a contender at the moment.
#[derive(Clone, Debug, Default, Serialize)]
pub struct Discovered {
    /// The queues, longest first.
    pub queues: Vec<Found>,
    /// Whether any list was read. If not, the empty `queues` means nothing.
    pub is_known: bool,
    /// One sentence for each part that is missing.
    pub problems: Vec<String>,
}

/// The queues by their paths.
#[derive(Default)]
struct Parents(BTreeMap<String, Found>);

impl Parents {
    fn add(&mut self, ephemeral: &str) {
        let name = ephemeral.rsplit('/').next().unwrap_or_default();
        let Some((prefix, _)) = names::split(name) else { return };
        let (path, recipe) = (parent(ephemeral).to_owned(), names::recognize(prefix).0);
        let found = self.0.entry(path.clone()).or_insert(Found { path, recipe, contenders: 0 });
        found.contenders += 1;
        if found.recipe != recipe {
            found.recipe = Recipe::Inferred;
        }
    }

    fn finish(self, problems: Vec<String>) -> Discovered {
        let mut queues: Vec<_> = self.0.into_values().collect();
        queues.sort_by_key(|queue| Reverse(queue.contenders));
        Discovered { queues, is_known: true, problems }
    }
}

/// Finds the queues in one server's list of all ephemeral znodes (`dump`), which ignores ACLs.
pub async fn discover(inspector: &Inspector, servers: &[Server]) -> Discovered {
    let mut failures = Vec::new();
    for server in followers_first(servers) {
        let dump = match &server.unreachable {
            Some(unreachable) => Err(unreachable.clone().into()),
            None => exact_dump(inspector, server).await,
        };
        match dump {
            Ok(dump) => {
                let mut parents = Parents::default();
                dump.ephemerals.values().flatten().for_each(|path| parents.add(path));
                return parents.finish(Vec::new());
            }
            Err(reason) => failures.push((server, reason)),
        }
    }
    failures.sort_by_key(|(server, _)| server.id);
    let mut problems = Problems::default();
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
    let mut add = |znode: &Znode<'_>| {
        if znode.path != top && znode.stat.is_some_and(|stat| stat.ephemeral_owner != 0) {
            parents.add(znode.path);
        }
        ControlFlow::Continue(())
    };
    let coverage = walk(client, top, limits, false, &mut add).await?;
    Ok(parents.finish(coverage.problems(limits)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_parents_of_sequential_names_are_queues() {
        let mut parents = Parents::default();
        for path in ["/a/lock-0000000001", "/b/lock-0000000001", "/b/x0000000002", "/c/owner"] {
            parents.add(path);
        }
        let found =
            |path: &str, recipe, contenders| Found { path: path.into(), recipe, contenders };
        assert_eq!(
            parents.finish(Vec::new()).queues,
            [found("/b", Recipe::Inferred, 2), found("/a", Recipe::PlainLock, 1)]
        );
    }
}
