//! Counts the znodes and bytes of a subtree in short steps, exactly as they were at one zxid.
//!
//! A scan walks the subtree depth first. If the writer is about to delete or overwrite a znode that
//! the walk has not counted, the writer counts it first. So the scan needs no pre-images. Its
//! memory is one bit for each znode of the tree, the largest children so far, and a partial sum for
//! each child below which the writer has counted.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BinaryHeap};
use std::sync::Arc;

use oxkeeper_proto::Zxid;
use parking_lot::Mutex;

use super::{NONE, NodeId, NodeSet, ReadView, Tree};
use crate::State;
use crate::serve::work;

/// The size of a znode together with all znodes below it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Size {
    /// The number of znodes.
    pub znodes: u64,
    /// The sum of the lengths of their data.
    pub bytes: u64,
}

impl std::ops::AddAssign for Size {
    fn add_assign(&mut self, other: Size) {
        self.znodes += other.znodes;
        self.bytes += other.bytes;
    }
}

/// The result of a [`SizeScan`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SubtreeSizes {
    /// The last transaction that the figures include.
    pub zxid: Zxid,
    /// The size of the subtree, including its top.
    pub total: Size,
    /// The number of children of the top.
    pub children: u32,
    /// The names and sizes of the largest children by znodes and of the largest by bytes. They are
    /// sorted by falling znodes, then by falling bytes, and then by name.
    pub largest: Vec<(String, Size)>,
}

/// The result of one [`SizeScan::step`].
#[derive(Debug, PartialEq, Eq)]
pub enum ScanStep {
    /// More steps are needed.
    Continues,
    /// The subtree is counted. Call [`SizeScan::finish`], which needs no lock on the state.
    Done,
    /// The tree was replaced, so the scan cannot be completed.
    Lost,
}

/// A count of one subtree in progress. Dropping it ends the count.
#[derive(Debug)]
pub struct SizeScan {
    view: Arc<Mutex<ReadView>>,
    zxid: Zxid,
    children: u32,
}

impl SizeScan {
    /// Begins to count the subtree at `path`, or returns `None` if there is no such znode. The
    /// result names the `limit` largest children by each measure.
    pub fn begin(state: &State, path: &str, limit: usize) -> Option<SizeScan> {
        let tree = &state.tree;
        let top = tree.lookup(path)?;
        let walk = SizeWalk {
            top,
            cursor: Some(Cursor::Enter(top)),
            branch: top,
            counted: vec![0; tree.slots().div_ceil(64) as usize],
            total: Size::default(),
            partial: BTreeMap::new(),
            by_znodes: Ranking { limit, kept: BinaryHeap::new() },
            by_bytes: Ranking { limit, kept: BinaryHeap::new() },
        };
        let view = ReadView { sizes: Some(Box::new(walk)), ..ReadView::default() };
        let (zxid, children) = (state.last_zxid(), tree.child_count(top));
        Some(SizeScan { view: tree.add_read_view(view), zxid, children })
    }

    /// Continues for about `limit` units of [`work`], and for at least one znode.
    pub fn step(&mut self, state: &State, limit: usize) -> ScanStep {
        if !state.tree.has_read_view(&self.view) {
            return ScanStep::Lost;
        }
        let ReadView { sizes, added, .. } = &mut *self.view.lock();
        let walk = sizes.as_mut().expect("the view of a scan has a walk");
        let mut spent = 0;
        while let Some(cursor) = walk.cursor {
            if limit.max(1) <= spent {
                return ScanStep::Continues;
            }
            spent += walk.advance(&state.tree, added, cursor);
        }
        ScanStep::Done
    }

    /// Returns the result.
    ///
    /// # Panics
    ///
    /// If no step has returned [`ScanStep::Done`].
    pub fn finish(self) -> SubtreeSizes {
        let walk = self.view.lock().sizes.take().expect("the view of a scan has a walk");
        assert!(walk.cursor.is_none(), "the scan is complete");
        let mut ranks = walk.by_znodes.kept.into_vec();
        let by_bytes = walk.by_bytes.kept.into_iter();
        ranks.extend(by_bytes.map(|(Reverse((bytes, n)), name)| (Reverse((n, bytes)), name)));
        ranks.sort_unstable();
        ranks.dedup();
        let child = |(Reverse((znodes, bytes)), name): Rank| (name, Size { znodes, bytes });
        let largest = ranks.into_iter().map(child).collect();
        SubtreeSizes { zxid: self.zxid, total: walk.total, children: self.children, largest }
    }
}

/// The two measures and the name of a child. A larger child has a smaller rank.
type Rank = (Reverse<(u64, u64)>, String);

/// The `limit` largest children so far. The smallest of them is at the top of the heap.
#[derive(Debug)]
struct Ranking {
    limit: usize,
    kept: BinaryHeap<Rank>,
}

impl Ranking {
    fn offer(&mut self, measures: (u64, u64), name: &str) {
        let key = Reverse(measures);
        if self.kept.len() < self.limit {
            self.kept.push((key, name.to_owned()));
        } else if let Some(mut last) = self.kept.peek_mut()
            && (key, name) < (last.0, last.1.as_str())
        {
            *last = (key, name.to_owned());
        }
    }
}

/// The next move of a walk. Climbing is a move of its own, because a client chooses the depth.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Cursor {
    /// Count this znode, and go on to its children.
    Enter(NodeId),
    /// Go on to the next sibling or the parent of this znode, whose subtree is counted.
    Leave(NodeId),
}

/// The part of a scan that the writer shares. A *branch* is a child of the top with its subtree.
#[derive(Debug)]
pub(super) struct SizeWalk {
    top: NodeId,
    /// `None` when the whole subtree is counted.
    cursor: Option<Cursor>,
    /// The branch that the walk has entered last.
    branch: NodeId,
    /// One bit for each slot that the tree had when the scan began.
    counted: Vec<u64>,
    total: Size,
    /// The sums of the branches that are partly counted.
    partial: BTreeMap<NodeId, Size>,
    by_znodes: Ranking,
    by_bytes: Ranking,
}

impl SizeWalk {
    /// Makes one move, and returns its [`work`].
    fn advance(&mut self, tree: &Tree, added: &NodeSet, cursor: Cursor) -> usize {
        match cursor {
            Cursor::Enter(node) => {
                if tree.parent(node) == Some(self.top) {
                    self.branch = node;
                }
                self.count(tree, node, self.branch);
                let first = tree.child_ids(node).next().filter(|child| !added.contains(*child));
                self.cursor = Some(first.map_or(Cursor::Leave(node), Cursor::Enter));
                1
            }
            Cursor::Leave(node) => {
                self.cursor = self.after(tree, added, node);
                let is_branch = tree.parent(node) == Some(self.top);
                if is_branch { 1 + self.rank(tree, node) } else { 1 }
            }
        }
    }

    /// The move that follows the subtree of `node`.
    fn after(&self, tree: &Tree, added: &NodeSet, node: NodeId) -> Option<Cursor> {
        let links = tree.node(node);
        // New znodes are appended, so no old sibling follows a new one.
        let has_sibling = links.next != NONE && !added.contains(NodeId(links.next));
        (node != self.top).then_some(match has_sibling {
            true => Cursor::Enter(NodeId(links.next)),
            false => Cursor::Leave(NodeId(links.parent)),
        })
    }

    /// Adds `node` to the total and to the sum of `branch`, unless it is counted already.
    fn count(&mut self, tree: &Tree, node: NodeId, branch: NodeId) {
        let (word, bit) = (&mut self.counted[node.0 as usize / 64], 1 << (node.0 % 64));
        if *word & bit != 0 {
            return;
        }
        *word |= bit;
        let size = Size { znodes: 1, bytes: tree.data(node).map_or(0, <[u8]>::len) as u64 };
        self.total += size;
        if node != self.top {
            *self.partial.entry(branch).or_default() += size;
        }
    }

    /// Ranks a branch that is completely counted, unless that was done before. Returns the work.
    fn rank(&mut self, tree: &Tree, branch: NodeId) -> usize {
        let Some(Size { znodes, bytes }) = self.partial.remove(&branch) else { return 0 };
        let name = tree.name(branch);
        self.by_znodes.offer((znodes, bytes), name);
        self.by_bytes.offer((bytes, znodes), name);
        1 + work::parse(name.len())
    }

    /// Counts a znode that is older than the scan, before its data changes.
    pub(super) fn before_change(&mut self, tree: &Tree, node: NodeId) {
        if self.cursor.is_none() {
            return;
        }
        let mut line = std::iter::successors(Some(node), |below| tree.parent(*below));
        if node == self.top {
            self.count(tree, node, node);
        } else if let Some(branch) = line.find(|above| tree.parent(*above) == Some(self.top)) {
            self.count(tree, node, branch);
            if tree.child_count(branch) == 0 {
                self.rank(tree, branch);
            }
        }
    }

    /// Counts a childless znode that is older than the scan, before it is deleted.
    pub(super) fn before_delete(&mut self, tree: &Tree, added: &NodeSet, node: NodeId) {
        self.before_change(tree, node);
        if let Some(Cursor::Enter(at) | Cursor::Leave(at)) = self.cursor
            && at == node
        {
            self.cursor = self.after(tree, added, node);
        }
    }
}

#[cfg(test)]
mod tests;
