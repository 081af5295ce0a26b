//! Znodes, compactly: about 36 bytes each beside name and data.
//!
//! ```text
//! nodes    slab of 24-byte nodes, addressed by NodeId; siblings are linked
//! blobs    name and data of each node, one block
//! index    (parent, name) -> NodeId
//! records  full stat, ACL id and first child, only of nodes that changed since their creation
//! ```
//!
//! No full path is stored. Children are listed in the order of their creation (after a load: in the
//! order of the snapshot), which changes only with the children. Children that lie far apart in
//! memory are read many at a time (`siblings`), with the help of `shortcuts`.

mod blobs;
mod child_pages;
mod compaction;
mod extremes;
mod frozen;
mod index;
mod memory;
mod node;
mod paths;
mod read_view;
mod segment;
mod shortcuts;
mod siblings;

use std::num::NonZero;

use oxkeeper_proto::Stat;
use oxkeeper_proto::snapshot::StatPersisted;
use smallvec::SmallVec;

use crate::owner::{OwnerKind, OwnerRules};
use crate::path::cut_last;
use crate::slab::Slab;
use crate::{AclId, digest};
use blobs::{Blob, Blobs};
use extremes::Extremes;
pub(crate) use frozen::FrozenView;
use frozen::{Mutation, Views};
use index::{Index, KeyHash};
use node::{Digests, NONE, Node, Origins, Record, Stamp};
pub(crate) use paths::PathBuffer;
use read_view::ReadViews;
pub(crate) use read_view::{Entry, ReadView, Source};
pub use read_view::{ScanStep, Size, SizeScan, SubtreeSizes};
use shortcuts::Shortcuts;
pub(crate) use siblings::Siblings;

/// A znode of a [`Tree`]. Valid until the next mutation of the tree; afterwards it may name another
/// node, and must not be used.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct NodeId(u32);

impl NodeId {
    /// The slot number.
    pub(crate) fn slot(self) -> u32 {
        self.0
    }

    pub(crate) fn from_slot(slot: u32) -> NodeId {
        NodeId(slot)
    }
}

/// A znode to insert.
#[derive(Clone, Copy, Debug)]
pub struct NewNode<'a> {
    /// Last component of the path, not empty, without `/`.
    pub name: &'a str,
    /// Null and empty differ.
    pub data: Option<&'a [u8]>,
    /// An id of the ACL table.
    pub acl: AclId,
    /// As stored (cversion counts creations).
    pub stat: StatPersisted,
}

/// The error for a loaded node that has the same parent and name as another node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct AddedTwice(pub NodeId);

/// All znodes. Reading takes `&self`; only [`crate::State`] changes a tree.
#[derive(Debug)]
pub struct Tree {
    nodes: Slab<Node>,
    records: Slab<Record>,
    origins: Origins,
    blobs: Blobs,
    index: Index,
    shortcuts: Shortcuts,
    owners: OwnerRules,
    len: usize,
    data_bytes: u64,
    /// The path and id of the parent in the last change. It is cached because the next change often
    /// has the same parent.
    last_parent: (String, NodeId),
    /// The views of the snapshots in progress. Every change of a node is reported to them first.
    views: Views,
    /// The views of the long reads in progress.
    read_views: ReadViews,
    extremes: Extremes,
    /// The number of slots that the compaction in progress has visited.
    compacted_slots: Option<u32>,
    /// See [`Tree::new`].
    seed: u64,
}

impl Tree {
    /// The root node; it is always there.
    pub const ROOT: NodeId = NodeId(0);

    /// A tree that holds the root alone: no data, open ACL, all stats 0.
    ///
    /// `seed` only decides where entries lie in memory; it should be unknown to clients.
    pub fn new(seed: u64) -> Tree {
        Tree::with_owners(seed, OwnerRules::default())
    }

    pub(crate) fn with_owners(seed: u64, owners: OwnerRules) -> Tree {
        let mut tree = Tree {
            nodes: Slab::new(),
            records: Slab::new(),
            origins: Origins::new(),
            blobs: Blobs::new(),
            index: Index::new(seed),
            shortcuts: Shortcuts::new(),
            owners,
            len: 1,
            data_bytes: 0,
            last_parent: (String::new(), Tree::ROOT),
            views: Views::default(),
            read_views: ReadViews::default(),
            extremes: Extremes::default(),
            compacted_slots: None,
            seed,
        };
        let root = NewNode {
            name: "",
            data: Some(b""),
            acl: crate::OPEN_ACL,
            stat: StatPersisted::default(),
        };
        let blob = tree.blobs.insert(b"", root.data);
        let node = tree.new_node(blob, Tree::ROOT.0, &root);
        let index = tree.nodes.insert(node);
        assert_eq!(index, Tree::ROOT.0, "the root is the first node");
        tree
    }

    /// The node at `path`; "/" and "" are the root. Odd paths (`a`, `/a/`, `//`) name no node.
    pub fn lookup(&self, path: &str) -> Option<NodeId> {
        if path.is_empty() || path == "/" {
            return Some(Tree::ROOT);
        }
        let (from, names) =
            match path.strip_prefix(&self.last_parent.0).and_then(|rest| rest.strip_prefix('/')) {
                Some(names) => (self.last_parent.1, names),
                None => (Tree::ROOT, path.strip_prefix('/')?),
            };
        let mut names = names.as_bytes().split(|byte| *byte == b'/');
        names.try_fold(from, |node, name| self.find(self.index.hash(node.0, name), node.0, name))
    }

    /// Like `lookup`, for a node that is about to change. It caches the node's parent.
    pub(crate) fn lookup_by_parent(&mut self, path: &str) -> Option<NodeId> {
        match cut_last(path) {
            Some((parent, name)) if parent.len() > 1 => {
                let parent = self.lookup_parent(parent)?;
                self.child(parent, name)
            }
            _ => self.lookup(path),
        }
    }

    /// Like `lookup`, for a node whose children are about to change. It caches that node.
    pub(crate) fn lookup_parent(&mut self, path: &str) -> Option<NodeId> {
        if self.last_parent.0 != path {
            let node = self.lookup(path)?;
            self.last_parent.0.clear();
            self.last_parent.0.push_str(path);
            self.last_parent.1 = node;
        }
        Some(self.last_parent.1)
    }

    /// The child of that name.
    pub fn child(&self, parent: NodeId, name: &str) -> Option<NodeId> {
        self.find(self.index.hash(parent.0, name.as_bytes()), parent.0, name.as_bytes())
    }

    fn find(&self, hash: KeyHash, parent: u32, name: &[u8]) -> Option<NodeId> {
        let is = |index| {
            let node = self.nodes.get(index);
            node.parent == parent && self.blobs.name(node.blob) == name
        };
        self.index.find(hash, is).map(NodeId)
    }

    /// Prefetches the index entries and znodes of `paths` into the CPU cache. Done for a whole
    /// batch, the cache misses overlap; applying transactions one by one would pay for each in
    /// turn.
    pub(crate) fn prefetch<'a>(&self, paths: impl Iterator<Item = &'a str>) {
        let mut last = ("", Some(Tree::ROOT));
        let keys = paths.filter_map(|path| {
            let (parent, name) = cut_last(path)?;
            if parent != last.0 {
                last = (parent, self.lookup(parent));
            }
            Some(self.index.hash(last.1?.0, name.as_bytes()))
        });
        let keys: SmallVec<KeyHash, 64> = keys.collect();
        self.index.touch(&keys);
        let found = keys.iter().filter_map(|key| self.index.guess(*key));
        let found: SmallVec<u32, 64> = found.collect();
        let nodes: SmallVec<Node, 64> = found.iter().map(|node| *self.nodes.get(*node)).collect();
        for node in &nodes {
            let changed = self.record(node).map(|record| record.stat.version);
            std::hint::black_box((changed, self.blobs.name(node.blob).first()));
        }
    }

    /// The parent; `None` for the root.
    pub fn parent(&self, node: NodeId) -> Option<NodeId> {
        (node != Tree::ROOT).then(|| NodeId(self.node(node).parent))
    }

    /// The last component of the path; "" for the root.
    pub fn name(&self, node: NodeId) -> &str {
        std::str::from_utf8(self.blobs.name(self.node(node).blob))
            .expect("names are stored from str")
    }

    /// The full path; "/" for the root.
    pub fn path(&self, node: NodeId) -> String {
        let mut path = String::new();
        self.push_path(node, &mut path);
        if path.is_empty() {
            path.push('/');
        }
        path
    }

    /// Appends the full path; nothing for the root.
    pub fn push_path(&self, node: NodeId, out: &mut String) {
        // Recursion could overflow the stack, because clients choose the depth of the tree.
        let mut names = SmallVec::<NodeId, 16>::new();
        let mut next = node;
        while let Some(parent) = self.parent(next) {
            names.push(next);
            next = parent;
        }
        for node in names.into_iter().rev() {
            out.push('/');
            out.push_str(self.name(node));
        }
    }

    /// The data; null and empty differ.
    pub fn data(&self, node: NodeId) -> Option<&[u8]> {
        self.blobs.get(self.node(node).blob).1
    }

    /// The id of the ACL; the table may lack it (`docs/spec/storage-formats.md` 8.3).
    pub fn acl(&self, node: NodeId) -> AclId {
        let node = self.node(node);
        match self.record(node) {
            Some(record) => record.acl,
            None => self.origins.acl(node.stamp),
        }
    }

    /// The stat as stored.
    pub fn persisted(&self, node: NodeId) -> StatPersisted {
        let node = self.node(node);
        match self.record(node) {
            Some(record) => record.stat,
            None => self.origins.stat(node.stamp),
        }
    }

    /// The stat as clients see it (`docs/spec/client-protocol.md` 7.2).
    pub fn stat(&self, node: NodeId) -> Stat {
        let data_length = self.data(node).map_or(0, <[u8]>::len);
        self.owners.client_stat(&self.persisted(node), data_length, self.child_count(node))
    }

    /// The owner field as stored.
    pub fn owner(&self, node: NodeId) -> i64 {
        self.record(self.node(node)).map_or(0, |record| record.stat.ephemeral_owner)
    }

    /// The kind of the node, according to its owner field.
    pub fn owner_kind(&self, node: NodeId) -> OwnerKind {
        self.owners.kind(self.owner(node))
    }

    /// How owner fields are read.
    pub fn owner_rules(&self) -> OwnerRules {
        self.owners
    }

    /// Changes how owner fields are read. The caller updates the indexes by owner.
    pub(crate) fn set_owner_rules(&mut self, owners: OwnerRules) {
        self.owners = owners;
    }

    /// Number of children.
    pub fn child_count(&self, node: NodeId) -> u32 {
        self.record(self.node(node)).map_or(0, |record| record.children)
    }

    /// The children and their names, in an order that only changes with the children.
    pub fn children(&self, node: NodeId) -> impl Iterator<Item = (NodeId, &str)> {
        self.siblings_below(node).map(|(child, _)| (child, self.name(child)))
    }

    /// The children's names as they are stored, in the same order.
    pub(crate) fn child_names(&self, node: NodeId) -> impl Iterator<Item = &[u8]> {
        self.siblings_below(node).map(|(_, name)| name)
    }

    fn siblings_below(&self, parent: NodeId) -> Siblings<'_> {
        Siblings::new(self, self.child_ids(parent).next(), usize::MAX)
    }

    /// The children in the same order. Unlike [`Tree::children`], it reads no names and not ahead.
    pub(crate) fn child_ids(&self, node: NodeId) -> impl Iterator<Item = NodeId> {
        let id = |slot| (slot != NONE).then_some(NodeId(slot));
        let first = self.record(self.node(node)).and_then(|record| id(record.first_child));
        std::iter::successors(first, move |child| id(self.node(*child).next))
    }

    /// Number of nodes below `node`, at any depth.
    pub fn descendants_count(&self, node: NodeId) -> u32 {
        if node == Tree::ROOT {
            return self.len as u32 - 1;
        }
        let mut count = 0;
        self.visit_below(node, |_| count += 1);
        count
    }

    /// Calls `visit` for each node below `top`, parents first.
    pub(crate) fn visit_below(&self, top: NodeId, mut visit: impl FnMut(NodeId)) {
        let mut pending: Vec<NodeId> = vec![top];
        while let Some(node) = pending.pop() {
            for child in self.child_ids(node) {
                visit(child);
                if self.child_count(child) > 0 {
                    pending.push(child);
                }
            }
        }
    }

    /// Number of nodes, the root included.
    #[allow(clippy::len_without_is_empty)] // there is always a root
    pub fn len(&self) -> usize {
        self.len
    }

    /// Sum of the lengths of all data, in bytes.
    pub fn data_bytes(&self) -> u64 {
        self.data_bytes
    }

    /// Bytes of memory that it takes.
    pub fn memory(&self) -> usize {
        let stats = self.records.memory() + self.origins.memory();
        let indexes = self.index.memory() + self.shortcuts.memory();
        self.nodes.memory() + stats + self.blobs.memory() + indexes
    }

    /// Slots ever used; the slot of every node is below it.
    pub(crate) fn slots(&self) -> u32 {
        self.nodes.slots()
    }

    /// The node in a slot, if there is one.
    pub(crate) fn at_slot(&self, slot: u32) -> Option<NodeId> {
        self.nodes.try_get(slot).filter(|node| node.blob != Blob::NONE).map(|_| NodeId(slot))
    }

    /// The node's part of the tree digest. `path` is the node's.
    pub fn digest(&self, node: NodeId, path: &str) -> u64 {
        if !digest::counts(path) {
            return 0;
        }
        match self.record(self.node(node)) {
            Some(Record { digests: Some(kept), .. }) => kept.whole.get().into(),
            _ => digest::node_digest(path, self.data(node), &self.persisted(node)),
        }
    }

    /// [`digest::prefix`] of the node's path and data.
    pub(crate) fn digest_prefix(&self, node: NodeId, path: &str) -> u32 {
        let kept = self.record(self.node(node)).and_then(|record| record.digests);
        kept.map_or_else(|| digest::prefix(path, self.data(node)), |kept| kept.prefix)
    }

    fn node(&self, node: NodeId) -> &Node {
        self.nodes.get(node.0)
    }

    fn record(&self, node: &Node) -> Option<&Record> {
        node.stamp.record().map(|index| self.records.get(index))
    }
}

/// The methods that change the tree.
impl Tree {
    /// Until [`Tree::end_load`], nodes are added by [`Tree::insert_loading`] only.
    pub(crate) fn begin_load(&mut self) {
        self.index.begin_load(self.slots());
    }

    /// Adds a child like [`Tree::insert`]. Lookups find it only after [`Tree::flush_load`], which
    /// also detects duplicates.
    pub(crate) fn insert_loading(&mut self, parent: NodeId, new: &NewNode<'_>) -> NodeId {
        let hash = self.index.hash(parent.0, new.name.as_bytes());
        let node = self.add(parent, new);
        self.index.insert_loading(hash, node.0);
        self.link(parent, node.0);
        node
    }

    /// Makes all nodes added so far findable.
    pub(crate) fn flush_load(&mut self) -> Result<(), AddedTwice> {
        let (nodes, blobs) = (&self.nodes, &self.blobs);
        self.index.flush(same_key(nodes, blobs)).map_err(|twice| AddedTwice(NodeId(twice)))
    }

    /// Ends the load of a snapshot. All added nodes must have been flushed. The index keeps 8 more
    /// bytes for each node until [`Tree::end_start`], which makes inserts faster.
    pub(crate) fn end_load(&mut self) {
        self.index.end_load();
    }

    /// Frees the extra memory that the index uses during the load and the replay.
    pub(crate) fn end_start(&mut self) {
        self.index.end_start();
    }

    /// A new node, neither in the index nor linked.
    fn add(&mut self, parent: NodeId, new: &NewNode<'_>) -> NodeId {
        self.data_bytes += new.data.map_or(0, <[u8]>::len) as u64;
        self.len += 1;
        let blob = self.blobs.insert(new.name.as_bytes(), new.data);
        let node = self.new_node(blob, parent.0, new);
        let node = NodeId(self.nodes.insert(node));
        self.extremes.note_sequence(node, new.stat.cversion);
        node
    }

    /// Adds a child at the end of `parent`'s children, or returns `None` if the name is taken. The
    /// parent's stat is not touched.
    pub(crate) fn insert(&mut self, parent: NodeId, new: &NewNode<'_>) -> Option<NodeId> {
        let name = new.name.as_bytes();
        let hash = self.index.hash(parent.0, name);
        if self.find(hash, parent.0, name).is_some() {
            return None;
        }
        self.note_change(parent);
        let node = self.add(parent, new);
        self.preserve(node, Mutation::Added);
        self.note_added(node);
        let (nodes, blobs) = (&self.nodes, &self.blobs);
        self.index.insert(hash, node.0, |index, others| {
            let keys =
                others.iter().map(|other| nodes.get(*other)).map(|node| (node.parent, node.blob));
            // Two rounds, so that the processor fetches many nodes, and then many names, at once.
            let keys: Vec<(u32, Blob)> = keys.collect();
            keys.iter().map(|(parent, blob)| index.hash(*parent, blobs.name(*blob))).collect()
        });
        self.link(parent, node.0);
        Some(node)
    }

    /// An unlinked node.
    fn new_node(&mut self, blob: Blob, parent: u32, new: &NewNode<'_>) -> Node {
        let stamp = self.origins.retain(new.acl, &new.stat).unwrap_or_else(|| {
            Stamp::of_record(self.records.insert(Record::childless(new.acl, new.stat)))
        });
        Node { blob, parent, next: NONE, prev: NONE, stamp }
    }

    /// Removes a node and all below it. The parent's stat is not touched.
    pub(crate) fn remove(&mut self, node: NodeId) {
        assert!(node != Tree::ROOT, "the root is never removed");
        self.note_delete(node);
        let mut below = Vec::new();
        if self.child_count(node) > 0 {
            self.visit_below(node, |child| below.push(child));
        }
        self.unlink(node);
        for node in below.into_iter().rev().chain([node]) {
            self.free(node);
        }
    }

    /// Takes a node out of the index and frees its parts.
    fn free(&mut self, node: NodeId) {
        self.preserve(node, Mutation::Removed);
        if self.last_parent.1 == node {
            self.last_parent = (String::new(), Tree::ROOT);
        }
        let Node { blob, parent, stamp, .. } = *self.node(node);
        let hash = self.index.hash(parent, self.blobs.name(blob));
        self.index.remove(hash, node.0);
        self.shortcuts.remove(parent, node.0);
        self.data_bytes -= self.data(node).map_or(0, <[u8]>::len) as u64;
        self.len -= 1;
        let freed_bytes = self.blobs.paged_size(blob);
        self.blobs.release(blob);
        match stamp.record() {
            Some(record) => {
                self.records.release(record);
                self.extremes.forget(node);
            }
            None => self.origins.release(stamp),
        }
        self.nodes.get_mut(node.0).blob = Blob::NONE;
        self.nodes.release(node.0);
        self.compact_after_freeing(freed_bytes);
    }

    /// Replaces the data; the stat is not touched.
    pub(crate) fn set_data(&mut self, node: NodeId, data: Option<&[u8]>) {
        self.preserve(node, Mutation::Data);
        self.note_set_data(node);
        self.data_bytes -= self.data(node).map_or(0, <[u8]>::len) as u64;
        self.data_bytes += data.map_or(0, <[u8]>::len) as u64;
        let old = self.node(node).blob;
        let freed_bytes = self.blobs.paged_size(old);
        let blob = self.blobs.replace(old, data);
        let slot = self.nodes.get_mut(node.0);
        slot.blob = blob;
        if let Some(record) = slot.stamp.record() {
            self.records.get_mut(record).digests = None;
        }
        if blob != old {
            self.compact_after_freeing(freed_bytes);
        }
    }

    /// Replaces the ACL id; the stat is not touched.
    pub(crate) fn set_acl(&mut self, node: NodeId, acl: AclId) {
        if self.acl(node) != acl {
            self.preserve(node, Mutation::Acl);
            self.note_change(node);
            self.record_mut(node).acl = acl;
        }
    }

    /// Changes the stored stat.
    pub(crate) fn update_stat(&mut self, node: NodeId, change: impl FnOnce(&mut StatPersisted)) {
        self.preserve(node, Mutation::Stat);
        self.note_change(node);
        let record = self.record_mut(node);
        change(&mut record.stat);
        record.digests = None;
        let cversion = record.stat.cversion;
        self.extremes.note_sequence(node, cversion);
    }

    /// Changes the stored stat, and returns the node's new [digest](Tree::digest). It caches the
    /// CRC of path and data, which makes the next digest cheap.
    pub(crate) fn update_stat_digested(
        &mut self,
        node: NodeId,
        path: &str,
        change: impl FnOnce(&mut StatPersisted),
    ) -> u64 {
        if !digest::counts(path) {
            self.update_stat(node, change);
            return 0;
        }
        self.preserve(node, Mutation::Stat);
        self.note_change(node);
        let prefix = self.digest_prefix(node, path);
        let record = self.record_mut(node);
        change(&mut record.stat);
        let whole = digest::finish(prefix, &record.stat);
        record.digests = NonZero::new(whole as u32).map(|whole| Digests { prefix, whole });
        let cversion = record.stat.cversion;
        self.extremes.note_sequence(node, cversion);
        whole
    }

    /// The record of a node, made if it has none.
    fn record_mut(&mut self, node: NodeId) -> &mut Record {
        let slot = self.nodes.get_mut(node.0);
        let stamp = slot.stamp;
        let record = stamp.record().unwrap_or_else(|| {
            let record = Record::childless(self.origins.acl(stamp), self.origins.stat(stamp));
            self.origins.release(stamp);
            let index = self.records.insert(record);
            slot.stamp = Stamp::of_record(index);
            index
        });
        self.records.get_mut(record)
    }

    /// Appends `child` to the children of `parent`.
    fn link(&mut self, parent: NodeId, child: u32) {
        let record = self.record_mut(parent);
        record.children += 1;
        let first = record.first_child;
        if first == NONE {
            record.first_child = child;
            self.nodes.get_mut(child).prev = child;
        } else {
            let last = std::mem::replace(&mut self.nodes.get_mut(first).prev, child);
            self.nodes.get_mut(last).next = child;
            self.nodes.get_mut(child).prev = last;
        }
        self.shortcuts.append(parent.0, child);
        self.count_linked(parent, NodeId(child));
    }

    /// Takes `node` out of its parent's children.
    fn unlink(&mut self, node: NodeId) {
        let Node { parent, next, prev, .. } = *self.node(node);
        self.count_unlinked(NodeId(parent), node);
        let record = self.record_mut(NodeId(parent));
        record.children -= 1;
        let first = record.first_child;
        if first == node.0 {
            record.first_child = next;
        } else {
            self.nodes.get_mut(prev).next = next;
        }
        // Update `prev` of the next sibling, or of the first child if `node` was the last.
        let follower = if next != NONE { next } else { first };
        if follower != node.0 {
            self.nodes.get_mut(follower).prev = prev;
        }
    }
}

/// Whether two nodes have the same parent and name.
fn same_key<'a>(nodes: &'a Slab<Node>, blobs: &'a Blobs) -> impl Fn(u32, u32) -> bool + 'a {
    |one, other| {
        let (one, other) = (nodes.get(one), nodes.get(other));
        one.parent == other.parent && blobs.name(one.blob) == blobs.name(other.blob)
    }
}

#[cfg(test)]
mod tests;
