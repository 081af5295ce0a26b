//! Moves names and data out of sparse pages, so that resident memory follows the live bytes.
//!
//! A block does not know its znode, so a pass visits all znodes. The changes that free blocks drive
//! it in short steps, and it therefore also runs during a replay.

use super::Tree;
use super::blobs::Blob;

/// A pass begins when the unused bytes exceed the used ones divided by this.
const UNUSED_DIVISOR: usize = 8;
/// A pass ends before the used bytes divided by this have been freed.
const FREED_DIVISOR: usize = 16;
/// Maximum number of znodes that one step visits.
const MAX_STEP: usize = 2048;

impl Tree {
    /// Compacts in proportion to the size of the block that a change has freed.
    #[inline]
    pub(super) fn compact_after_freeing(&mut self, freed_bytes: usize) {
        let used = self.blobs.paged_bytes();
        if self.compacted_slots.is_none() && used / UNUSED_DIVISOR < self.blobs.unused_bytes() {
            self.blobs.drain_sparse_pages();
            self.compacted_slots = Some(0);
        }
        if self.compacted_slots.is_some() {
            let slots = freed_bytes * FREED_DIVISOR * self.slots() as usize / used.max(1);
            self.compact(slots.clamp(1, MAX_STEP));
        }
    }

    /// Takes one step of an unfinished pass, for a tree that no longer changes. Returns whether
    /// further steps are needed.
    pub fn continue_compaction(&mut self) -> bool {
        self.compact(MAX_STEP);
        self.compacted_slots.is_some()
    }

    fn compact(&mut self, slots: usize) {
        let Some(first) = self.compacted_slots else { return };
        let end = first.saturating_add(slots as u32).min(self.slots());
        for slot in first..end {
            if self.nodes.try_get(slot).is_some_and(|node| node.blob != Blob::NONE) {
                let node = self.nodes.get_mut(slot);
                node.blob = self.blobs.move_if_draining(node.blob);
            }
        }
        self.compacted_slots = (end < self.slots()).then_some(end);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::NewNode;

    fn value(number: usize, len: usize) -> Vec<u8> {
        number.to_le_bytes().repeat(len / 8)
    }

    fn tree_of(count: usize, len: usize) -> Tree {
        let mut tree = Tree::new(1);
        for number in 0..count {
            let (name, data) = (number.to_string(), value(number, len));
            let new = NewNode { name: &name, data: Some(&data), acl: 1, stat: Default::default() };
            tree.insert(Tree::ROOT, &new).unwrap();
        }
        tree
    }

    fn is_compact(tree: &Tree) -> bool {
        tree.blobs.memory() < tree.blobs.live_bytes() * 5 / 4 + (4 << 20)
    }

    #[test]
    fn values_that_shrink_again_and_again_leave_no_sparse_pages() {
        let (mut tree, mut lens) = (tree_of(20_000, 1000), vec![1000; 20_000]);
        for (round, len) in [936, 872, 808, 744, 680].into_iter().enumerate() {
            // One value in twenty stays behind in each round.
            for number in (0..lens.len()).filter(|number| round < number % 20) {
                let node = tree.child(Tree::ROOT, &number.to_string()).unwrap();
                tree.set_data(node, Some(&value(number, len)));
                lens[number] = len;
                assert!(is_compact(&tree), "round {round}, znode {number}");
            }
        }
        for (number, (node, name)) in tree.children(Tree::ROOT).enumerate() {
            assert_eq!(name, number.to_string());
            assert_eq!(tree.data(node).unwrap(), value(number, lens[number]));
        }
    }

    #[test]
    fn a_partial_cleanup_frees_its_memory() {
        let mut tree = tree_of(100_000, 200);
        for number in (0..100_000).filter(|number| number % 10 != 0) {
            tree.remove(tree.child(Tree::ROOT, &number.to_string()).unwrap());
        }
        while tree.continue_compaction() {}
        assert!(is_compact(&tree));
        for number in (0..100_000).step_by(10) {
            let node = tree.child(Tree::ROOT, &number.to_string()).unwrap();
            assert_eq!(tree.data(node).unwrap(), value(number, 200));
        }
    }
}
