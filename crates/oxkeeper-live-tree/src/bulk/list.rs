//! Lists a subtree with pipelined requests.
//!
//! The standard way is a getChildren for every znode. With ClickHouse Keeper's extensions, a list
//! includes the stats of the children, so a leaf needs no request. That list fails if any child is
//! unreadable. The parent is then listed in the standard way, so both ways give the same result.
//!
//! Keeper's recursive list is of no use here, because it silently omits unreadable znodes, which
//! must be reported.

use std::collections::HashMap;
use std::convert::Infallible;

use oxkeeper_client::keeper::{Children, Feature, ListOptions};
use oxkeeper_client::{Error, ErrorCode, Reply, Stat};

use super::{Bulk, Failed, WINDOW};
use crate::path::{self, join};
use crate::pipeline::{Visit, Walk};
use crate::request::is_lost;

/// A subtree by its paths: the children of each, sorted, or why they are not known.
#[derive(Debug)]
pub struct Subtree {
    /// The uppermost path.
    pub top: String,
    /// Those that went away meanwhile are not there.
    pub children: HashMap<String, Result<Vec<String>, Error>>,
}

impl Subtree {
    /// Every path, parents first, in the order of a table of contents.
    pub fn paths(&self) -> Vec<String> {
        let mut paths = Vec::with_capacity(self.children.len());
        let mut stack = vec![self.top.clone()];
        while let Some(path) = stack.pop() {
            let below = self.below(&path);
            paths.push(path);
            stack.extend(below.into_iter().rev());
        }
        paths
    }

    /// Paths of the children that are known.
    pub fn below(&self, path: &str) -> Vec<String> {
        let names = self.children.get(path).and_then(|names| names.as_ref().ok());
        let paths = names.into_iter().flatten().map(|name| join(path, name));
        paths.filter(|path| self.children.contains_key(path)).collect()
    }

    /// Whose children are not known, with the reasons.
    pub fn refused(&self) -> Vec<Failed> {
        let reason = |(path, names): (&String, &Result<_, Error>)| {
            names.as_ref().err().map(|error| (path.clone(), error.clone()))
        };
        let mut refused: Vec<_> = self.children.iter().filter_map(reason).collect();
        refused.sort_unstable_by(|a, b| a.0.cmp(&b.0));
        refused
    }
}

/// The length of the data of those znodes whose stats came with a list, by path.
pub type Sizes = HashMap<String, u32>;

/// A list that has been requested.
enum Pending {
    Names(Reply<Vec<String>>),
    WithStats(Reply<Children>),
}

impl Pending {
    /// Returns the names of the children, each with its stat if that was requested.
    async fn listed(self) -> Result<Vec<(String, Option<Stat>)>, Error> {
        Ok(match self {
            Pending::Names(reply) => reply.await?.into_iter().map(|name| (name, None)).collect(),
            Pending::WithStats(reply) => {
                reply.await?.iter().map(|child| (child.name.into_owned(), child.stat)).collect()
            }
        })
    }
}

/// A znode whose children are to be listed.
struct Parent {
    path: String,
    /// The depth below the top of the subtree.
    level: usize,
    /// Whether to request the stats of the children.
    with_stats: bool,
}

impl Bulk<'_> {
    /// Returns whether a command on the subtree `top` may use `feature`.
    pub(super) async fn may_use(&self, feature: Feature, top: &str) -> Result<bool, Failed> {
        if !self.extensions {
            return Ok(false);
        }
        match self.retry(self.client.features(), || self.client.features()).await {
            Err(error) if is_lost(&error) => Err((top.to_owned(), error)),
            features => Ok(features.is_ok_and(|features| features.has(feature))),
        }
    }

    /// Returns the paths of a subtree, down to `levels` (at least 1) below its top. Znodes that are
    /// deleted before they are listed are left out.
    pub async fn list(&self, top: &str, watch: bool, levels: usize) -> Result<Subtree, Failed> {
        self.walk(top, watch, levels, &mut |_, _| ()).await
    }

    /// Like [`Bulk::list`], and passes each stat that came with a list to `seen`, with its path.
    pub async fn walk(
        &self,
        top: &str,
        watch: bool,
        levels: usize,
        seen: &mut (dyn FnMut(&str, &Stat) + Send),
    ) -> Result<Subtree, Failed> {
        (self.progress)(&format!("Listing {top}: 0 znodes"));
        // To be watched, a leaf needs a request of its own anyway.
        let is_extended = !watch && self.may_use(Feature::ListWithData, top).await?;
        let at =
            |path, level| Parent { path, level, with_stats: is_extended && level + 1 < levels };
        let (mut children, mut reported) = (HashMap::new(), None);
        let mut walk = Walk::<_, _, Infallible>::new(WINDOW, vec![at(top.to_owned(), 0)]);
        let list = |parent: &Parent| {
            let (client, path) = (&self.client, &parent.path);
            let options = ListOptions { stats: true, ..ListOptions::default() };
            let reply = match parent.with_stats {
                true => Pending::WithStats(client.list_with_data(path, options)),
                false => Pending::Names(client.get_children(path, watch)),
            };
            reply.listed()
        };
        while let Some(Visit::First(parent, reply)) = walk.next(list) {
            self.report(&mut reported, || format!("Listing {top}: {} znodes", children.len()));
            let answer = self.retry(reply, || list(&parent)).await;
            let Parent { path, level, with_stats } = parent;
            let mut listed = match answer {
                Ok(listed) => listed,
                // A child is unreadable, the reply is too large, or the client has moved to a
                // server without the extension.
                Err(error) if with_stats && !is_lost(&error) => {
                    walk.todo.push(Parent { path, level, with_stats: false });
                    continue;
                }
                Err(Error::Refused(ErrorCode::NoNode)) if path != top => continue,
                Err(error) if path == top || is_lost(&error) => return Err((path, error)),
                Err(error) => {
                    children.insert(path, Err(error));
                    continue;
                }
            };
            listed.sort_unstable_by(|a, b| a.0.cmp(&b.0));
            for (name, stat) in &listed {
                let child = join(&path, name);
                stat.iter().for_each(|stat| seen(&child, stat));
                if level + 1 == levels || stat.is_some_and(|stat| self.is_leaf(&child, &stat)) {
                    children.insert(child, Ok(Vec::new()));
                } else {
                    walk.todo.push(at(child, level + 1));
                }
            }
            children.insert(path, Ok(listed.into_iter().map(|(name, _)| name).collect()));
        }
        Ok(Subtree { top: top.to_owned(), children })
    }

    fn is_leaf(&self, path: &str, stat: &Stat) -> bool {
        // ClickHouse Keeper does not count the children of its own znode /keeper.
        stat.num_children == 0 && path::graft(self.chroot, path) != oxkeeper_proto::keeper::ROOT
    }
}
