//! State to snapshot, in small steps, while transactions go on.
//!
//! Each step needs the state for a moment only, so neither readers nor the writer wait. The result
//! is nevertheless exactly the state at [`Walk::begin`]: sessions and the ACL table are shared
//! copy-on-write, and the writer saves the pre-image of each node that it changes before the walk
//! has written it. Nodes are written by slot, unwritten ancestors first, so every parent precedes
//! its children. Which nodes belong to the snapshot does not depend on the zxids in their stats.

mod tables;

use std::sync::Arc;

use oxkeeper_proto::Zxid;
use oxkeeper_proto::snapshot::{put_node, put_nodes_end};
use parking_lot::Mutex;
use smallvec::SmallVec;

use self::tables::Tables;
use crate::exactness::Trust;
use crate::state::State;
use crate::tree::{FrozenView, NodeId, Tree};

/// When pre-images take more bytes than this, the walk writes their nodes first, to free them.
const BACKLOG_BYTES: usize = 4 << 20;

/// A node's unwritten ancestors are written at once up to this many bytes. They may be the whole
/// tree.
const MAX_LINE_BYTES: usize = 1 << 20;

/// The smallest value of [`Walk::usual_memory_limit`].
const MIN_MEMORY_LIMIT: usize = 64 << 20;

/// A snapshot being taken. Every step must get the state that the walk began with: a state that is
/// loaded again needs a new walk.
///
/// A walk holds at most one pre-image per unwritten node, and frees them when it is dropped.
/// [`Walk::limit_memory`] limits their total size.
#[derive(Debug)]
pub struct Walk {
    zxid: Zxid,
    tables: Box<Tables>,
    /// The nodes that are not written yet; shared with the tree's writer.
    view: Arc<Mutex<FrozenView>>,
    /// The number of slots when the walk began. Higher slots hold only newer nodes.
    slots: u32,
    next: u32,
    nodes: u64,
    /// `None` for a fuzzy walk, whose sections describe the state at its end.
    end: Option<WalkEnd>,
}

/// The content of the sections that follow the nodes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct WalkEnd {
    /// Content of the digest section: the walk's zxid and the tree digest after it. If the state
    /// was itself an unfinished replay, this is a later zxid, or zxid 0 if no digest is known.
    /// `None`: digests are off, and there is no section.
    pub digest: Option<(Zxid, u64)>,
    /// Content of the last zxid section.
    pub last_zxid: Zxid,
}

impl WalkEnd {
    /// The sections of a snapshot that holds `state` as it is now, under the zxid `last`.
    fn of(state: &State, last: Zxid) -> WalkEnd {
        let (digest, end) = match state.trust {
            Trust::Exact => ((last, state.digest()), last),
            Trust::FuzzyUntil { at, expected } => ((at, expected), at),
            Trust::Presumed { newest } => ((Zxid::ZERO, 0), newest),
            Trust::Unknown => ((Zxid::ZERO, 0), last),
        };
        WalkEnd { digest: state.digests_enabled().then_some(digest), last_zxid: end.max(last) }
    }
}

/// The last parent and its path, cached because siblings are often consecutive. It is not kept
/// between steps, because the parent may be deleted meanwhile.
struct Parent {
    node: NodeId,
    path: String,
}

impl Walk {
    /// Begins a snapshot of `state` as it is now.
    pub fn begin(state: &State) -> Walk {
        Walk::begin_at(state, state.last_zxid())
    }

    /// Like [`Walk::begin`], but names the snapshot after [`State::last_transaction`].
    pub fn begin_at_last_transaction(state: &State) -> Walk {
        Walk::begin_at(state, state.last_transaction())
    }

    fn begin_at(state: &State, zxid: Zxid) -> Walk {
        Walk {
            zxid,
            tables: Box::new(Tables::of(state)),
            view: state.tree.freeze(),
            slots: state.tree.slots(),
            next: 0,
            nodes: 0,
            end: Some(WalkEnd::of(state, zxid)),
        }
    }

    /// The memory limit that a server gives its walks: half the size of the snapshot, and at least
    /// 64 MiB.
    pub fn usual_memory_limit(state: &State) -> usize {
        (Walk::snapshot_bytes(state) as usize / 2).max(MIN_MEMORY_LIMIT)
    }

    /// The approximate size of an uncompressed snapshot of `state`.
    pub fn snapshot_bytes(state: &State) -> u64 {
        // A znode has 76 bytes in addition to its path and data, and a session has 12.
        let fixed = 128 + 76 * state.tree.len() + 12 * state.sessions().len();
        state.approximate_data_size() + (fixed + state.acls.encoded_bytes()) as u64
    }

    /// Abandons the walk as soon as its pre-images take more than `bytes`, which happens when the
    /// tree changes much faster than the walk advances. The caller must then check
    /// [`Walk::is_abandoned`] before each step, while it holds the state.
    pub fn limit_memory(&mut self, bytes: usize) {
        self.view.lock().set_limit(bytes);
    }

    /// Makes the snapshot fuzzy, like those of Apache ZooKeeper: each node is written as it is when
    /// the walk comes to it. This exists to test the replay rules. Call it before the state
    /// changes.
    #[cfg(feature = "test-support")]
    pub fn imitate_fuzzy(&mut self) {
        self.view.lock().make_fuzzy();
        self.end = None;
    }

    /// Whether the memory limit was exceeded. The snapshot cannot be completed then.
    pub fn is_abandoned(&self) -> bool {
        !self.view.lock().is_open()
    }

    /// Approximate number of bytes that the pre-images take.
    pub fn memory(&self) -> usize {
        self.view.lock().saved_bytes()
    }

    /// Whether pre-images pile up, so that the caller should not pause between steps.
    pub fn has_backlog(&self) -> bool {
        self.memory() > BACKLOG_BYTES
    }

    /// The zxid that names the snapshot: replay starts after it.
    pub fn zxid(&self) -> Zxid {
        self.zxid
    }

    /// Nodes written so far.
    pub fn nodes(&self) -> u64 {
        self.nodes
    }

    /// Appends sessions and ACL table, which come before the nodes.
    ///
    /// # Panics
    ///
    /// If [`Walk::step_tables`] was called before.
    pub fn put_tables(&self, out: &mut Vec<u8>) {
        self.tables.put_all(out);
    }

    /// Appends the next part of what [`Walk::put_tables`] appends: at most `max_entries` entries
    /// and about `max_bytes`. It does not need the state. Returns true once the tables are
    /// complete; later calls append nothing.
    pub fn step_tables(&mut self, max_entries: u32, max_bytes: usize, out: &mut Vec<u8>) -> bool {
        self.tables.put_some(max_entries, max_bytes, out)
    }

    /// Appends nodes until about `max_nodes` are visited or `max_bytes` are appended. The last node
    /// and its ancestors may exceed these limits. Returns true once it has also appended the marker
    /// that ends the nodes.
    ///
    /// # Panics
    ///
    /// If the walk [is abandoned](Walk::is_abandoned).
    pub fn step(
        &mut self,
        state: &State,
        max_nodes: u32,
        max_bytes: usize,
        out: &mut Vec<u8>,
    ) -> bool {
        let mut view = self.view.lock();
        assert!(view.is_open(), "an abandoned walk is not continued");
        let full = out.len().saturating_add(max_bytes);
        let mut parent = Parent { node: Tree::ROOT, path: String::new() };
        for _ in 0..max_nodes {
            if self.next >= self.slots || out.len() >= full {
                break;
            }
            let node = if view.saved_bytes() > BACKLOG_BYTES {
                view.any_saved().expect("the saved bytes belong to a node")
            } else {
                NodeId::from_slot(self.next)
            };
            let (written, left) =
                put_with_ancestors(&mut view, &state.tree, node, &mut parent, out);
            self.nodes += written as u64;
            self.next += u32::from(left == 0 && node == NodeId::from_slot(self.next));
        }
        let done = self.next >= self.slots;
        if done {
            assert_eq!(view.saved_bytes(), 0, "every pre-image is written");
            put_nodes_end(out);
        }
        done
    }

    /// The content of the sections that follow the nodes. The state must be the one of the last
    /// step or later.
    pub fn finish(&self, state: &State) -> WalkEnd {
        self.end.unwrap_or_else(|| WalkEnd::of(state, state.last_zxid()))
    }
}

impl Drop for Walk {
    fn drop(&mut self) {
        // Freeing many pre-images takes a while, and the writer must not wait for the lock
        // meanwhile.
        let view = std::mem::take(&mut *self.view.lock());
        drop(view);
    }
}

/// Writes `node` unless it is written already or not part of the snapshot, and its unwritten
/// ancestors before it. Returns the number of nodes written, and the number of those that are
/// left because of [`MAX_LINE_BYTES`].
fn put_with_ancestors(
    view: &mut FrozenView,
    tree: &Tree,
    node: NodeId,
    parent: &mut Parent,
    out: &mut Vec<u8>,
) -> (usize, usize) {
    let mut unwritten = SmallVec::<NodeId, 16>::new();
    let mut next = Some(node);
    while let Some(node) = next.filter(|node| view.contains(tree, *node)) {
        unwritten.push(node);
        next = view.parent(tree, node);
    }
    let start = out.len();
    for (written, node) in unwritten.iter().rev().enumerate() {
        if MAX_LINE_BYTES < out.len() - start {
            return (written, unwritten.len() - written);
        }
        match view.take_record(*node) {
            Some(record) => out.extend_from_slice(&record.bytes),
            None => put_from_tree(view, tree, *node, parent, out),
        }
    }
    (unwritten.len(), 0)
}

/// Writes a node whose path and data have not changed since the beginning.
fn put_from_tree(
    view: &mut FrozenView,
    tree: &Tree,
    node: NodeId,
    parent: &mut Parent,
    out: &mut Vec<u8>,
) {
    let (stat, acl) = view.take_stat(tree, node);
    let above = tree.parent(node).unwrap_or(Tree::ROOT);
    if above != parent.node {
        parent.node = above;
        parent.path.clear();
        tree.push_path(above, &mut parent.path);
    }
    let parent_len = parent.path.len();
    if node != Tree::ROOT {
        parent.path.push('/');
        parent.path.push_str(tree.name(node));
    }
    put_node(out, &parent.path, tree.data(node), acl, &stat);
    parent.path.truncate(parent_len);
}
