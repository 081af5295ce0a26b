//! Helps loops over very many znodes: builds their paths cheaply, and prefetches their entries.

use smallvec::SmallVec;

use super::index::KeyHash;
use super::{NodeId, Tree};

/// Builds the paths of many znodes in one buffer. Consecutive siblings share the parent's path.
///
/// No znode may be inserted while it is in use, because that can give the parent's id to another.
#[derive(Debug, Default)]
pub(crate) struct PathBuffer {
    path: String,
    parent: Option<NodeId>,
    /// Length of the parent's path with the slash after it.
    prefix_len: usize,
}

impl PathBuffer {
    /// Returns the path of `node`, which must not be the root.
    pub(crate) fn path(&mut self, tree: &Tree, node: NodeId) -> &str {
        let parent = tree.parent(node).expect("the root has no siblings");
        if self.parent.replace(parent) != Some(parent) {
            self.path.clear();
            tree.push_path(parent, &mut self.path);
            self.path.push('/');
            self.prefix_len = self.path.len();
        }
        self.path.truncate(self.prefix_len);
        self.path.push_str(tree.name(node));
        &self.path
    }
}

impl Tree {
    /// Prefetches the index entries of the znodes in `slots` into the CPU cache. Done for a batch,
    /// the cache misses overlap; removing the znodes one by one would pay for each in turn.
    pub(crate) fn prefetch_index(&self, slots: &[u32]) {
        let nodes = slots.iter().filter_map(|slot| self.at_slot(*slot)).map(|node| self.node(node));
        let keys: SmallVec<KeyHash, 64> =
            nodes.map(|node| self.index.hash(node.parent, self.blobs.name(node.blob))).collect();
        self.index.touch(&keys);
    }
}
