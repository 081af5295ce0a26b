//! Reads a list of siblings so that its cache misses overlap.
//!
//! Siblings that lie close together in memory are read by following their links. At a
//! [waypoint](super::shortcuts), a sample shows whether the next ones are *scattered* instead.
//! Those are read a *window* at a time: the nodes of many runs in turn, and then their names.
//! Either way, the siblings are returned in the order of their links.

use std::hint::black_box;
use std::iter::successors;

use super::blobs::Block;
use super::node::{NONE, Node};
use super::shortcuts::{SPACING, is_waypoint};
use super::{NodeId, Tree};

/// The number of runs in a window whose siblings the reader may not want.
const MIN_RUNS: usize = 16;
/// Maximum number of runs in a window. More would hardly let more misses overlap.
const MAX_RUNS: usize = 128;
/// Maximum number of znodes that a window takes from one run. A longer run ends the window.
const MAX_RUN_LEN: usize = 8 * SPACING as usize;
/// The number of names that are prefetched together. Many more would evict each other from the TLB.
const BATCH: usize = 256;

/// The number of consecutive siblings that show whether a part of a list is scattered.
const SAMPLE: usize = 32;
/// The number of runs from one sample to the next, as long as the siblings are close together.
const RUNS_PER_SAMPLE: usize = 64;
/// A sample is scattered if its nodes and names lie in more regions of memory than this.
const MAX_REGIONS: u32 = 10;
/// The size of a region, which is that of a page of virtual memory.
const REGION_BYTES: u64 = 4096;

/// An iterator over a znode and the siblings after it, with their names.
#[derive(Debug)]
pub(crate) struct Siblings<'a> {
    tree: &'a Tree,
    /// The siblings of the current window that have not been returned yet.
    window: std::vec::IntoIter<(NodeId, Block<'a>)>,
    /// The slot of the first sibling after `window`, or `NONE`.
    after_window: u32,
    /// The number of links to follow before the next sample is taken.
    until_sample: usize,
    /// The number of siblings that the reader is expected to take after `window`.
    expected: usize,
    prefetches_records: bool,
}

impl<'a> Siblings<'a> {
    /// Begins at `first`. `expected` is the number of siblings that the reader will probably take.
    /// It only decides how far to read ahead.
    pub(crate) fn new(tree: &'a Tree, first: Option<NodeId>, expected: usize) -> Self {
        Siblings {
            tree,
            window: Default::default(),
            after_window: first.map_or(NONE, NodeId::slot),
            until_sample: 0,
            expected,
            prefetches_records: false,
        }
    }

    /// Also prefetches the stats and ACL ids of scattered siblings.
    pub(crate) fn with_records(self) -> Self {
        Siblings { prefetches_records: true, ..self }
    }

    pub(super) fn tree(&self) -> &'a Tree {
        self.tree
    }

    /// The sibling that is returned next.
    #[inline]
    pub(super) fn peek(&self) -> Option<NodeId> {
        let in_window = self.window.as_slice().first().map(|(node, _)| *node);
        in_window.or((self.after_window != NONE).then_some(NodeId(self.after_window)))
    }

    /// Makes `node`, which may have another parent, the next one to be returned.
    #[inline]
    pub(super) fn seek(&mut self, node: NodeId) {
        if self.peek() != Some(node) {
            (self.window, self.after_window) = (Default::default(), node.0);
            self.until_sample = 0;
        }
    }

    /// Reads a window from the waypoint `after_window` on, if the siblings there are scattered.
    #[inline(never)]
    fn read_window_if_scattered(&mut self) {
        let tree = self.tree;
        if !tree.is_scattered_from(self.after_window) {
            self.until_sample = RUNS_PER_SAMPLE * SPACING as usize;
            return;
        }
        let runs = (self.expected / SPACING as usize).clamp(MIN_RUNS, MAX_RUNS);
        let window = tree.walk_runs(self.after_window, runs);
        self.expected = self.expected.saturating_sub(window.len());
        let (last, _) = window.last().expect("a window has its waypoint");
        self.after_window = tree.node(*last).next;
        self.window = window.into_iter();
        self.prefetch(self.window.len() % BATCH);
    }

    /// Prefetches the next `count` siblings of the window.
    #[inline(never)]
    fn prefetch(&self, count: usize) {
        let batch = &self.window.as_slice()[..count];
        Block::prefetch(batch.iter().map(|(_, block)| *block));
        if self.prefetches_records {
            self.tree.prefetch_records(batch.iter().map(|(node, _)| *node));
        }
    }
}

impl<'a> Iterator for Siblings<'a> {
    type Item = (NodeId, &'a [u8]);

    #[inline(always)]
    fn next(&mut self) -> Option<Self::Item> {
        loop {
            if self.window.len() > 0 {
                if self.window.len().is_multiple_of(BATCH) {
                    self.prefetch(BATCH);
                }
                return self.window.next().map(|(node, block)| (node, block.name()));
            }
            let slot = self.after_window;
            if slot == NONE {
                return None;
            }
            if self.until_sample == 0 && is_waypoint(slot) {
                self.read_window_if_scattered();
                continue;
            }
            self.until_sample = self.until_sample.saturating_sub(1);
            let node = self.tree.nodes.get(slot);
            self.after_window = node.next;
            return Some((NodeId(slot), self.tree.blobs.name(node.blob)));
        }
    }
}

/// A run of siblings that is being walked.
#[derive(Clone, Copy, Debug, Default)]
struct Run {
    /// The position of the run in its window.
    number: u32,
    /// The slot that is read next, and the slot at which the following run begins.
    next: u32,
    end: u32,
}

impl Tree {
    /// Whether some of the children are scattered, according to samples all over their list.
    pub(crate) fn has_scattered_children(&self, parent: NodeId) -> bool {
        if (self.child_count(parent) as usize) < SAMPLE {
            return false;
        }
        let first = self.child_ids(parent).map(NodeId::slot).find(|slot| is_waypoint(*slot));
        let waypoints = successors(first, |at| linked(self.shortcuts.next(*at)));
        waypoints.step_by(RUNS_PER_SAMPLE).any(|waypoint| self.is_scattered_from(waypoint))
    }

    /// Prefetches the names, stats and ACL ids of `nodes`, which are siblings, if they are
    /// scattered. Those that were deleted are skipped.
    pub(crate) fn prefetch_siblings(&self, nodes: &[NodeId]) {
        let live = || nodes.iter().filter_map(|node| self.at_slot(node.0));
        if nodes.len() < SAMPLE || !live().next().is_some_and(|it| self.is_scattered_from(it.0)) {
            return;
        }
        let blocks: Vec<_> = live().map(|node| self.blobs.block_of(self.node(node).blob)).collect();
        Block::prefetch(blocks.into_iter());
        self.prefetch_records(live());
    }

    fn prefetch_records(&self, nodes: impl Iterator<Item = NodeId>) {
        let records = nodes.filter_map(|node| self.record(self.node(node)));
        black_box(records.fold(0, |all, it| all ^ it.stat.czxid ^ it.acl ^ i64::from(it.children)));
    }

    /// Whether the [`SAMPLE`] that begins with the znode in `slot` is scattered.
    fn is_scattered_from(&self, slot: u32) -> bool {
        // Each region sets one bit. A prime keeps the starts of blob pages from sharing a few bits.
        let bit = |offset: u64| 1 << (offset / REGION_BYTES % 61);
        let (mut nodes, mut names) = (0_u64, 0_u64);
        successors(Some(slot), |at| linked(self.nodes.get(*at).next)).take(SAMPLE).any(|at| {
            nodes |= bit(u64::from(at) * size_of::<Node>() as u64);
            names |= bit(self.blobs.offset(self.nodes.get(at).blob));
            MAX_REGIONS < nodes.count_ones() + names.count_ones()
        })
    }

    /// Returns the consecutive siblings from `waypoint` on, up to the end of `max_runs` runs.
    fn walk_runs(&self, mut waypoint: u32, max_runs: usize) -> Vec<(NodeId, Block<'_>)> {
        let (mut runs, mut unfinished) = ([Run::default(); MAX_RUNS], 0);
        while unfinished < max_runs && waypoint != NONE {
            let end = self.shortcuts.next(waypoint);
            runs[unfinished] = Run { number: unfinished as u32, next: waypoint, end };
            (waypoint, unfinished) = (end, unfinished + 1);
        }

        // Each round takes one node from every unfinished run. No branch depends on a single node,
        // because a mispredicted one would keep the CPU from loading the others.
        let mut found = Vec::with_capacity(2 * unfinished * SPACING as usize);
        let (mut lengths, mut rounds) = ([0; MAX_RUNS], 0);
        let mut nodes = [self.node(Tree::ROOT); MAX_RUNS];
        while unfinished > 0 && rounds < MAX_RUN_LEN {
            rounds += 1;
            for (node, run) in nodes.iter_mut().zip(&runs[..unfinished]) {
                *node = self.nodes.get(run.next);
            }
            let round = &nodes[..unfinished];
            // The loop that only loads is the one in which most misses overlap.
            black_box(round.iter().fold(0, |all, node| all ^ node.next));
            found.extend(
                runs.iter().zip(round).map(|(run, node)| (run.number, NodeId(run.next), node.blob)),
            );
            unfinished = 0;
            for (index, node) in round.iter().enumerate() {
                let run = Run { next: node.next, ..runs[index] };
                (runs[unfinished], lengths[run.number as usize]) = (run, rounds);
                unfinished += usize::from(run.next != run.end);
            }
        }

        // A counting sort by run restores the order of the links.
        let mut total = 0;
        let mut positions = lengths.map(|len| {
            total += len;
            total - len
        });
        let mut ordered = vec![(Tree::ROOT, Block::default()); total];
        for (number, node, blob) in found {
            ordered[positions[number as usize]] = (node, self.blobs.block_of(blob));
            positions[number as usize] += 1;
        }
        if unfinished > 0 {
            // The runs after the first unfinished one would leave a gap.
            ordered.truncate(positions[runs[0].number as usize]);
        }
        ordered
    }
}

fn linked(slot: u32) -> Option<u32> {
    (slot != NONE).then_some(slot)
}

#[cfg(test)]
mod tests;
