//! Counts the live bytes of a tree, and frees the slots of deleted znodes.

use super::node::{Node, Record};
use super::{NodeId, Tree};

impl Tree {
    /// The bytes of a znode and its entry in the index, without its name, data and full stat.
    pub(crate) const NODE_BYTES: usize = size_of::<Node>() + 9;

    /// The bytes of the znodes. Unlike [`Tree::memory`], it leaves out free slots, and the
    /// shortcuts, whose size depends on the slots.
    pub(crate) fn live_bytes(&self) -> usize {
        let stats = self.records.len() * size_of::<Record>() + self.origins.live_bytes();
        self.len * Tree::NODE_BYTES + stats + self.blobs.live_bytes()
    }

    /// The bytes that the next change of a znode adds, because it expands the short form of its stat.
    pub(crate) fn stat_growth(&self, node: NodeId) -> usize {
        if self.node(node).stamp.record().is_none() { size_of::<Record>() } else { 0 }
    }

    /// Frees the memory that the deletion of very many znodes has left unused.
    pub fn shrink(&mut self) {
        self.nodes.shrink();
        self.records.shrink();
        self.origins.shrink();
    }
}
