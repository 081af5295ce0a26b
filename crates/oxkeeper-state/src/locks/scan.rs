//! Searches the tree for locks in short steps, and keeps only the most urgent ones.
//!
//! The search visits the tree's slots in order. It tallies the children of a narrow znode at once.
//! Those of a wide znode are tallied as their own slots come up, so only wide znodes need memory
//! between steps. The tree may change meanwhile, so the result is not exact at one zxid.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use super::{Summary, Tally, names};
use crate::{NodeId, OwnerKind, Tree};

/// Maximum number of entries in a [`Listing`].
pub const MAX_LISTED: usize = 10_000;
/// The listing ends when its paths have this many bytes.
const MAX_PATH_BYTES: usize = 1 << 20;
/// A znode with more children than this is wide.
const MAX_NARROW: u32 = 2048;
/// Reading this many bytes of a name counts as much work as visiting a znode.
const BYTES_PER_WORK: usize = 64;

/// A lock, semaphore, election, role or registry.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Listed {
    /// The facts that decide its place in the list.
    #[serde(flatten)]
    pub summary: Summary,
    /// The path of its znode.
    pub path: String,
}

/// The result of a search.
#[derive(Debug, Default, Serialize, Deserialize)]
pub struct Listing {
    /// The entries, the most urgent first.
    pub locks: Vec<Listed>,
    /// The number of less urgent entries that did not fit.
    pub omitted: usize,
    /// The number of entries that the caller may not see.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub hidden_paths: usize,
}

fn is_zero(count: &usize) -> bool {
    *count == 0
}

/// Names a znode between steps, during which another znode may take its slot.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Key {
    czxid: i64,
    slot: u32,
}

impl Key {
    fn of(tree: &Tree, node: NodeId) -> Key {
        Key { czxid: tree.persisted(node).czxid, slot: node.slot() }
    }

    fn node(self, tree: &Tree) -> Option<NodeId> {
        tree.at_slot(self.slot).filter(|node| Key::of(tree, *node) == self)
    }
}

/// A search in progress.
#[derive(Debug, Default)]
pub struct LockScan {
    top: String,
    /// The slots that are still to visit.
    slots: std::ops::Range<u32>,
    wide: BTreeMap<Key, Tally>,
    /// The znodes that are summarized last, because they need the tally of a wide znode.
    deferred: BTreeSet<Key>,
    best: BTreeSet<(Summary, Key)>,
    /// The znodes in `listing`. One that became wide during the search can be in `best` twice.
    listed: BTreeSet<Key>,
    listing: Listing,
    path_bytes: usize,
    /// The work of the current step.
    work: usize,
}

impl LockScan {
    /// Begins a search at and below the path `top`, which need not exist.
    pub fn begin(tree: &Tree, top: String) -> LockScan {
        LockScan { top, slots: 0..tree.slots(), ..LockScan::default() }
    }

    /// Visits about `budget` znodes. Returns the result when the search is complete. An entry
    /// for which `shows` is false is only counted.
    pub fn step(
        &mut self,
        tree: &Tree,
        budget: usize,
        mut shows: impl FnMut(&Listed) -> bool,
    ) -> Option<Listing> {
        let Some(top) = tree.lookup(&self.top) else { return Some(Listing::default()) };
        self.work = 0;
        while self.work <= budget {
            self.work += 1;
            if let Some(slot) = self.slots.next() {
                let Some(node) = tree.at_slot(slot) else { continue };
                self.visit(tree, top, node);
            } else if let Some(key) = self.deferred.pop_first() {
                let Some(node) = key.node(tree) else { continue };
                let (summary, _) = self.summarize(tree, node);
                self.offer(tree, top, node, summary);
            } else if self.path_bytes < MAX_PATH_BYTES
                && let Some((summary, key)) = self.best.pop_first()
            {
                let Some(node) = key.node(tree).filter(|_| self.listed.insert(key)) else {
                    continue;
                };
                let entry = Listed { summary, path: tree.path(node) };
                self.work += entry.path.len() / BYTES_PER_WORK;
                if shows(&entry) {
                    self.path_bytes += entry.path.len();
                    self.listing.locks.push(entry);
                } else {
                    self.listing.hidden_paths += 1;
                }
            } else {
                self.listing.omitted += self.best.len();
                return Some(std::mem::take(&mut self.listing));
            }
        }
        None
    }

    fn visit(&mut self, tree: &Tree, top: NodeId, node: NodeId) {
        if let Some(parent) = tree.parent(node).filter(|parent| is_wide(tree, *parent)) {
            let key = Key::of(tree, parent);
            self.work += add(self.wide.entry(key).or_default(), tree, node);
            self.deferred.insert(key);
        }
        if is_ephemeral(tree, node) {
            let name = tree.name(node);
            self.work += name.len() / BYTES_PER_WORK;
            self.offer(tree, top, node, names::is_role(name).then_some(Summary::ROLE));
        } else if tree.child_count(node) > 0 {
            match self.summarize(tree, node) {
                (summary, false) => self.offer(tree, top, node, summary),
                (_, true) => {
                    self.deferred.insert(Key::of(tree, node));
                }
            }
        }
    }

    /// Returns the entry of `node`, and whether that depends on the tally of a wide znode.
    fn summarize(&mut self, tree: &Tree, node: NodeId) -> (Option<Summary>, bool) {
        let (name, mut needs_wide) = (tree.name(node), false);
        self.work += name.len() / BYTES_PER_WORK;
        let mut tally = |node| {
            if is_wide(tree, node) {
                needs_wide = true;
                return self.wide.get(&Key::of(tree, node)).copied().unwrap_or_default();
            }
            let mut tally = Tally::default();
            tree.child_ids(node).for_each(|child| self.work += add(&mut tally, tree, child));
            tally
        };
        let summary =
            tally(node).summary(name, |name| Some(tally(tree.child(tree.parent(node)?, name)?)));
        (summary, needs_wide)
    }

    /// Keeps an entry if it lies within `top`, and is among the most urgent so far.
    fn offer(&mut self, tree: &Tree, top: NodeId, node: NodeId, summary: Option<Summary>) {
        let Some(summary) = summary else { return };
        let ancestors = std::iter::successors(Some(node), |node| tree.parent(*node));
        if top != Tree::ROOT && !ancestors.inspect(|_| self.work += 1).any(|node| node == top) {
            return;
        }
        self.best.insert((summary, Key::of(tree, node)));
        if self.best.len() > MAX_LISTED {
            self.best.pop_last();
            self.listing.omitted += 1;
        }
    }
}

fn is_wide(tree: &Tree, node: NodeId) -> bool {
    tree.child_count(node) > MAX_NARROW
}

fn is_ephemeral(tree: &Tree, node: NodeId) -> bool {
    matches!(tree.owner_kind(node), OwnerKind::Ephemeral(_))
}

/// Adds `child` to a tally, and returns the work.
fn add(tally: &mut Tally, tree: &Tree, child: NodeId) -> usize {
    let name = tree.name(child);
    tally.add(name, is_ephemeral(tree, child), tree.persisted(child).ctime);
    1 + name.len() / BYTES_PER_WORK
}

#[cfg(test)]
mod tests {
    use oxkeeper_proto::snapshot::StatPersisted;

    use super::*;
    use crate::{NewNode, OPEN_ACL};

    /// Adds the znode `name` with `count` sequential ephemeral children.
    fn queue(tree: &mut Tree, name: &str, prefix: &str, count: usize) -> NodeId {
        let mut insert = |parent, name: &str, ephemeral_owner| {
            let czxid = tree.len() as i64;
            let stat = StatPersisted { czxid, ctime: czxid, ephemeral_owner, ..Default::default() };
            tree.insert(parent, &NewNode { name, data: None, acl: OPEN_ACL, stat }).unwrap()
        };
        let parent = insert(Tree::ROOT, name, 0);
        for number in 0..count {
            insert(parent, &format!("{prefix}{number:010}"), 1);
        }
        parent
    }

    #[test]
    fn the_longest_waits_are_kept_among_more_locks_than_fit() {
        let mut tree = Tree::new(1);
        queue(&mut tree, "registry", "member_", 3000);
        queue(&mut tree, "readers", "read-", 5);
        for number in 0..MAX_LISTED {
            queue(&mut tree, &format!("held{number}"), "lock-", 1);
        }
        queue(&mut tree, "stuck", "lock-", 2);
        queue(&mut tree, "pool", &"a".repeat(22), 2);
        queue(&mut tree, "pool-__lock__", "a__lock__", 3000);
        let mut scan = LockScan::begin(&tree, "/".to_owned());
        let listing = loop {
            if let Some(listing) = scan.step(&tree, 100, |_| true) {
                break listing;
            }
            assert!(scan.work < 200 && scan.wide.len() <= 3 && scan.best.len() <= MAX_LISTED);
        };
        let first = listing.locks[..3].iter().map(|it| (&*it.path, it.summary.contenders.0));
        assert_eq!(Vec::from_iter(first), [("/stuck", 2), ("/pool", 3002), ("/readers", 5)]);
        assert_eq!((listing.locks.len(), listing.omitted), (MAX_LISTED, 4));
    }

    #[test]
    fn a_znode_that_takes_the_slot_of_a_lock_is_not_listed() {
        let mut tree = Tree::new(1);
        let gone = queue(&mut tree, "gone", "lock-", 2);
        queue(&mut tree, "stays", "lock-", 2);
        let mut scan = LockScan::begin(&tree, "/".to_owned());
        while scan.best.is_empty() {
            scan.step(&tree, 0, |_| true);
        }
        tree.remove(gone);
        for name in ["a", "b", "c"] {
            queue(&mut tree, name, "", 0);
        }
        let locks = scan.step(&tree, 1000, |_| true).unwrap().locks;
        assert_eq!(Vec::from_iter(locks.iter().map(|it| &it.path)), ["/stays"]);
    }
}
