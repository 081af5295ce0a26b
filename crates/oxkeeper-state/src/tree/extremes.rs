//! Keeps track of the long child lists and the high sequence counters, so that monitoring finds
//! them without a scan of the tree.

use std::cmp::Reverse;
use std::collections::BTreeSet;

use foldhash::fast::FixedState;
use hashbrown::HashMap;

use super::{NodeId, Tree};
use crate::locks::COUNTER_NEAR_END;

/// The size of a child list is kept once it seems to have this many bytes. Most lists never do, so
/// they cost no memory.
const MIN_LIST_BYTES: u64 = 2048;
/// Maximum number of znodes that one query examines.
const MAX_EXAMINED: usize = 1024;

#[derive(Debug, Default)]
pub(super) struct Extremes {
    /// The encoded size of the children's names, which is never 0.
    list_bytes: HashMap<NodeId, u64, FixedState>,
    /// The keys of `list_bytes`, ordered by the logarithm of their size, which rarely changes.
    lists_by_size: BTreeSet<(u32, NodeId)>,
    high_sequences: BTreeSet<NodeId>,
}

impl Extremes {
    /// Takes note of the stored cversion of `node`, which never falls.
    #[inline]
    pub fn note_sequence(&mut self, node: NodeId, cversion: i32) {
        if COUNTER_NEAR_END <= cversion {
            self.high_sequences.insert(node);
        }
    }

    /// Forgets a znode whose slot is being freed.
    pub fn forget(&mut self, node: NodeId) {
        self.high_sequences.remove(&node);
        self.resize(node, |_| 0);
    }

    /// Changes the size of a child list. Returns false if that size is not kept.
    #[inline]
    fn resize(&mut self, parent: NodeId, change: impl FnOnce(u64) -> u64) -> bool {
        let Some(bytes) = self.list_bytes.get_mut(&parent) else { return false };
        let before = bytes.ilog2();
        *bytes = change(*bytes);
        let after = bytes.checked_ilog2();
        if after != Some(before) {
            self.lists_by_size.remove(&(before, parent));
            self.lists_by_size.extend(after.map(|after| (after, parent)));
            if after.is_none() {
                self.list_bytes.remove(&parent);
            }
        }
        true
    }
}

impl Tree {
    /// Returns the bytes that the names of the children take in a reply, with their lengths.
    pub fn child_list_bytes(&self, parent: NodeId) -> u64 {
        let kept = self.extremes.list_bytes.get(&parent).copied();
        // A list whose size is not kept has a few hundred names at most.
        kept.unwrap_or_else(|| self.child_ids(parent).map(|child| self.listed_bytes(child)).sum())
    }

    /// Like [`Tree::child_list_bytes`] in constant time, but it may be 0 for a few kilobytes.
    pub(crate) fn large_child_list_bytes(&self, parent: NodeId) -> usize {
        self.extremes.list_bytes.get(&parent).map_or(0, |bytes| *bytes as usize)
    }

    /// Returns the znodes whose child lists have at least `min_bytes`, and those sizes, largest
    /// first. A list of a few kilobytes may be missing.
    pub fn large_child_lists(&self, min_bytes: u64) -> Vec<(NodeId, u64)> {
        let lists = self.extremes.lists_by_size.range((min_bytes.max(1).ilog2(), Tree::ROOT)..);
        let sizes = lists.rev().take(MAX_EXAMINED).map(|&(_, it)| (it, self.child_list_bytes(it)));
        largest_first(sizes.filter(|(_, bytes)| min_bytes <= *bytes))
    }

    /// Returns the znodes whose sequence counters are near 2^31, and those counters, highest first.
    pub fn high_sequences(&self) -> Vec<(NodeId, u64)> {
        let nodes = self.extremes.high_sequences.iter().take(MAX_EXAMINED);
        largest_first(nodes.map(|&it| (it, self.persisted(it).cversion.unsigned_abs().into())))
    }

    /// Counts a child that has just been linked to `parent`.
    pub(super) fn count_linked(&mut self, parent: NodeId, child: NodeId) {
        let added = self.listed_bytes(child);
        if !self.extremes.resize(parent, |bytes| bytes + added)
            && MIN_LIST_BYTES <= added * u64::from(self.child_count(parent))
        {
            let bytes = self.child_list_bytes(parent);
            self.extremes.list_bytes.insert(parent, bytes);
            self.extremes.lists_by_size.insert((bytes.ilog2(), parent));
        }
    }

    /// Counts a child that is being unlinked from `parent`.
    pub(super) fn count_unlinked(&mut self, parent: NodeId, child: NodeId) {
        let removed = self.listed_bytes(child);
        self.extremes.resize(parent, |bytes| bytes - removed);
    }

    fn listed_bytes(&self, child: NodeId) -> u64 {
        4 + self.blobs.name(self.node(child).blob).len() as u64
    }
}

fn largest_first(values: impl Iterator<Item = (NodeId, u64)>) -> Vec<(NodeId, u64)> {
    let mut values: Vec<_> = values.collect();
    values.sort_by_key(|(_, value)| Reverse(*value));
    values
}
