//! A view of the tree as it was at one moment, kept by copy-on-write.
//!
//! A snapshot takes each node of the view once. Before the writer changes a node that has not been
//! taken yet, it saves what the change would destroy (the pre-image): stat and ACL id if only those
//! change, otherwise the node's whole snapshot record. A pre-image is freed when its node is taken.
//! Without a view, a change costs one comparison more.

use std::collections::BTreeMap;
use std::sync::Arc;

use oxkeeper_proto::snapshot::{StatPersisted, put_node};
use parking_lot::Mutex;

use super::{NodeId, Tree};
use crate::AclId;

/// Bytes that an entry of the pre-image maps is assumed to take, without the record's own bytes.
const ENTRY_BYTES: usize = 128;

/// Bytes of a snapshot record without its path and data: two lengths, the ACL id and the stat.
const RECORD_FIXED_BYTES: usize = 4 + 4 + 8 + 60;

/// The change that the writer is about to make to a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Mutation {
    /// The node is new. This one is reported after the change.
    Added,
    Stat,
    Acl,
    Data,
    Removed,
}

/// The views that are open on a tree. The lock lets readers of the tree add one; the writer has
/// exclusive access and does not take it.
pub(super) type Views = Mutex<Vec<Arc<Mutex<FrozenView>>>>;

/// The snapshot record of a node whose data has changed, or that was deleted.
#[derive(Debug)]
pub(crate) struct SavedRecord {
    parent: Option<NodeId>,
    /// As [`put_node`] encodes it.
    pub bytes: Vec<u8>,
}

/// The nodes of a tree at one moment that have not been taken yet. A [`NodeId`] here names the node
/// that had the slot at that moment. The default value is a closed view, which holds nothing.
#[derive(Debug, Default)]
pub(crate) struct FrozenView {
    /// One bit per slot, set if the tree's node in that slot is not to be read: it was taken, or
    /// saved in `records`, or added later. Slots beyond the end count as set.
    detached: Vec<u64>,
    stats: BTreeMap<NodeId, (StatPersisted, AclId)>,
    records: BTreeMap<NodeId, SavedRecord>,
    /// Approximate size of `stats` and `records`.
    saved_bytes: usize,
    /// The view is closed when `saved_bytes` exceeds this.
    max_saved_bytes: usize,
    /// Save only ACL ids, and let all other changes show through.
    fuzzy: bool,
    /// False once the view is closed; the tree then forgets it.
    open: bool,
}

impl FrozenView {
    pub(crate) fn is_open(&self) -> bool {
        self.open
    }

    pub(crate) fn set_limit(&mut self, max_saved_bytes: usize) {
        self.max_saved_bytes = max_saved_bytes;
    }

    #[cfg(feature = "test-support")]
    pub(crate) fn make_fuzzy(&mut self) {
        self.fuzzy = true;
    }

    pub(crate) fn saved_bytes(&self) -> usize {
        self.saved_bytes
    }

    /// A node that has a pre-image, preferably a whole record.
    pub(crate) fn any_saved(&self) -> Option<NodeId> {
        self.records.keys().next().or_else(|| self.stats.keys().next()).copied()
    }

    /// Whether the view has a node in this slot that has not been taken.
    pub(crate) fn contains(&self, tree: &Tree, node: NodeId) -> bool {
        match self.is_detached(node) {
            true => self.records.contains_key(&node),
            false => tree.at_slot(node.slot()).is_some(),
        }
    }

    /// The parent of a node that the view contains.
    pub(crate) fn parent(&self, tree: &Tree, node: NodeId) -> Option<NodeId> {
        match self.is_detached(node) {
            true => self.records[&node].parent,
            false => tree.parent(node),
        }
    }

    /// Takes a node that the view contains, if its whole record was saved.
    pub(crate) fn take_record(&mut self, node: NodeId) -> Option<SavedRecord> {
        if !self.is_detached(node) {
            return None;
        }
        let record = self.records.remove(&node).expect("the view contains the node");
        self.saved_bytes -= ENTRY_BYTES + record.bytes.len();
        Some(record)
    }

    /// Takes a node that has no saved record, and returns its stat and ACL id. Its path and data
    /// are still those in the tree.
    pub(crate) fn take_stat(&mut self, tree: &Tree, node: NodeId) -> (StatPersisted, AclId) {
        self.detach(node);
        match self.stats.remove(&node) {
            Some(saved) => {
                self.saved_bytes -= ENTRY_BYTES;
                saved
            }
            None => (tree.persisted(node), tree.acl(node)),
        }
    }

    fn is_detached(&self, node: NodeId) -> bool {
        let word = self.detached.get(node.slot() as usize / 64);
        word.is_none_or(|word| word >> (node.slot() % 64) & 1 != 0)
    }

    fn detach(&mut self, node: NodeId) {
        self.detached[node.slot() as usize / 64] |= 1 << (node.slot() % 64);
    }

    /// Saves what `mutation` of `node` would destroy.
    fn preserve(&mut self, tree: &Tree, node: NodeId, mutation: Mutation) {
        if self.is_detached(node) {
            return;
        }
        match mutation {
            Mutation::Added => self.detach(node),
            Mutation::Stat | Mutation::Data if self.fuzzy => {}
            Mutation::Removed if self.fuzzy => {
                self.take_stat(tree, node);
            }
            Mutation::Stat | Mutation::Acl => {
                self.stats.entry(node).or_insert_with(|| {
                    self.saved_bytes += ENTRY_BYTES;
                    (tree.persisted(node), tree.acl(node))
                });
            }
            Mutation::Data | Mutation::Removed => self.save_record(tree, node),
        }
        if self.saved_bytes > self.max_saved_bytes {
            *self = FrozenView::default();
        }
    }

    fn save_record(&mut self, tree: &Tree, node: NodeId) {
        let (stat, acl) = self.take_stat(tree, node);
        let (mut path, data) = (String::new(), tree.data(node));
        tree.push_path(node, &mut path);
        let len = RECORD_FIXED_BYTES + path.len() + data.map_or(0, <[u8]>::len);
        let mut bytes = Vec::with_capacity(len);
        put_node(&mut bytes, &path, data, acl, &stat);
        self.saved_bytes += ENTRY_BYTES + bytes.len();
        self.records.insert(node, SavedRecord { parent: tree.parent(node), bytes });
    }
}

impl Tree {
    /// Opens a view of the tree as it is now. The caller must close it when it is done.
    pub(crate) fn freeze(&self) -> Arc<Mutex<FrozenView>> {
        let view = Arc::new(Mutex::new(FrozenView {
            detached: vec![0; (self.slots() as usize).div_ceil(64)],
            max_saved_bytes: usize::MAX,
            open: true,
            ..FrozenView::default()
        }));
        let mut views = self.views.lock();
        // The writer forgets closed views too, but there may be no writes between two snapshots.
        views.retain(|view| Arc::strong_count(view) > 1);
        views.push(view.clone());
        view
    }

    /// Lets every open view save what `mutation` of `node` would destroy.
    #[inline]
    pub(super) fn preserve(&mut self, node: NodeId, mutation: Mutation) {
        if !self.views.get_mut().is_empty() {
            self.preserve_in_views(node, mutation);
        }
    }

    #[inline(never)]
    fn preserve_in_views(&mut self, node: NodeId, mutation: Mutation) {
        let mut views = std::mem::take(self.views.get_mut());
        views.retain(|view| {
            let mut view = view.lock();
            view.preserve(self, node, mutation);
            view.is_open()
        });
        *self.views.get_mut() = views;
    }
}
