//! Reads the fingerprints of one side, with many requests in flight.

use oxkeeper_client::{Client, Error};
use oxkeeper_state::{State, Tree};

use super::{Fingerprint, Fingerprints, Hasher, Side, WINDOW};
use crate::keeper::unless_refused;
use crate::path::join;
use crate::pipeline::{Visit, Walk, pipelined};

impl Side {
    pub(super) async fn read(&self, hasher: &Hasher) -> Result<Fingerprints, Error> {
        match self {
            Side::Live(client) => read_live(client, hasher).await,
            Side::Offline(state) => Ok(read_offline(state, hasher)),
        }
    }

    /// None: it is not there.
    pub(super) async fn look(
        &self,
        hasher: &Hasher,
        paths: &[String],
    ) -> Result<Vec<Option<Fingerprint>>, Error> {
        let client = match self {
            Side::Live(client) => client,
            Side::Offline(state) => {
                let look = |path: &String| hasher.offline(state, path, state.tree.lookup(path)?);
                return Ok(paths.iter().map(look).collect());
            }
        };
        client.sync("/").await?;
        let mut fingerprints = Vec::with_capacity(paths.len());
        let requests = (0..paths.len()).map(|at| (at, hasher.ask(client, &paths[at])));
        for (at, asked) in pipelined(WINDOW, requests) {
            fingerprints.push(
                hasher.take(client, &paths[at], asked).await?.map(|(fingerprint, _)| fingerprint),
            );
        }
        Ok(fingerprints)
    }
}

async fn read_live(client: &Client, hasher: &Hasher) -> Result<Fingerprints, Error> {
    client.sync("/").await?;
    let mut fingerprints = Fingerprints::new();
    let mut walk = Walk::new(WINDOW, vec!["/".to_owned()]);
    while let Some(visit) = walk.next(|path| hasher.ask(client, path)) {
        match visit {
            Visit::First(path, asked) => {
                let Some((fingerprint, children)) = hasher.take(client, &path, asked).await? else {
                    continue;
                };
                if hasher.wants(&path) {
                    fingerprints.push((path.as_str().into(), fingerprint));
                }
                if children > 0 {
                    walk.follow_up((client.get_children(&path, false), path), 0, children);
                }
            }
            Visit::FollowUp((names, path)) => {
                let names = unless_refused(names.await)?.unwrap_or_default();
                walk.todo.extend(names.iter().map(|name| join(&path, name)));
            }
        }
    }
    Ok(fingerprints)
}

fn read_offline(state: &State, hasher: &Hasher) -> Fingerprints {
    let mut fingerprints = Fingerprints::with_capacity(state.tree.len());
    let mut todo = vec![(Tree::ROOT, "/".to_owned())];
    while let Some((node, path)) = todo.pop() {
        let children = state.tree.children(node);
        todo.extend(children.map(|(child, name)| (child, join(&path, name))));
        if hasher.wants(&path)
            && let Some(fingerprint) = hasher.offline(state, &path, node)
        {
            fingerprints.push((path.into(), fingerprint));
        }
    }
    fingerprints
}
