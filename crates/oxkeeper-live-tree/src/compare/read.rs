//! Reads the fingerprints of one side.

use oxkeeper_client::Error;
use oxkeeper_state::{State, Tree};

use super::{Fingerprint, Fingerprints, Hasher, Side};
use crate::link::{Remote, cause};
use crate::path::join;
use crate::walk::{Options, Order, Walk};

impl Side {
    pub(super) async fn read(&self, hasher: &Hasher) -> Result<Fingerprints, Error> {
        let remote = match self {
            Side::Live(remote) => remote,
            Side::Offline(state) => return Ok(read_offline(state, hasher)),
        };
        let options = Options { order: Order::Unsorted, ..hasher.options() };
        let mut walk = walk_after_sync(remote, vec!["/".to_owned()], options).await?;
        let mut fingerprints = Fingerprints::new();
        while let Some(znode) = walk.next_any().await.map_err(cause)? {
            if hasher.wants(&znode.path) {
                let path = znode.path.as_str().into();
                fingerprints.extend(hasher.live(znode)?.map(|fingerprint| (path, fingerprint)));
            }
        }
        Ok(fingerprints)
    }

    /// None: it is not there.
    pub(super) async fn look(
        &self,
        hasher: &Hasher,
        paths: &[String],
    ) -> Result<Vec<Option<Fingerprint>>, Error> {
        let remote = match self {
            Side::Live(remote) => remote,
            Side::Offline(state) => {
                let look = |path: &String| hasher.offline(state, path, state.tree.lookup(path)?);
                return Ok(paths.iter().map(look).collect());
            }
        };
        let mut walk =
            walk_after_sync(remote, paths.to_vec(), hasher.options().only_tops()).await?;
        let mut fingerprints = Vec::with_capacity(paths.len());
        while let Some(znode) = walk.next_any().await.map_err(cause)? {
            fingerprints.push(hasher.live(znode)?);
        }
        Ok(fingerprints)
    }
}

async fn walk_after_sync(
    remote: &Remote,
    tops: Vec<String>,
    options: Options,
) -> Result<Walk<'_>, Error> {
    let link = remote.link();
    link.sync().await.map_err(cause)?;
    Ok(Walk::of_all(&link, tops, options))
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
