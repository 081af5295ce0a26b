//! Lets a long read see parts of the tree as they were when it began, while the tree changes.
//!
//! A read names its [`Source`]s when it opens a view, and then takes their items in steps. The
//! writer records in every open view what the read could not find later:
//!
//! - the slots of new nodes, which the read skips;
//! - the item of each node that is deleted or overwritten, if it belongs to one of the sources.
//!
//! A source yields its surviving nodes first, and then the saved items of the nodes that it has
//! not yielded. Without an open view, a change of the tree costs one comparison more.
//!
//! A read that cannot name its sources beforehand opens a view of the whole tree ([`entries`]).
//! A view that only counts a subtree saves no items ([`sizes`]).

mod entries;
mod node_set;
mod sizes;

use std::collections::BTreeMap;
use std::sync::{Arc, Weak};

use foldhash::fast::FixedState;
use hashbrown::HashMap;
use oxkeeper_proto::SessionId;
use parking_lot::Mutex;

use super::node::NONE;
use super::{NodeId, Siblings, Tree};
use crate::State;
use crate::owner::OwnerKind;
pub(crate) use entries::Entry;
use entries::PreImage;
use node_set::NodeSet;
use sizes::SizeWalk;
pub use sizes::{ScanStep, Size, SizeScan, SubtreeSizes};

/// The open views of a tree. The lock lets readers add one; the writer does not need it.
pub(super) type ReadViews = Mutex<Vec<Weak<Mutex<ReadView>>>>;

/// A part of the tree that a read takes item by item.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) enum Source {
    /// One item: the data of the node.
    Data(NodeId),
    /// The name of each child.
    Children(NodeId),
    /// An empty item for each node below this one.
    Descendants(NodeId),
    /// The path of each ephemeral node of the session.
    Ephemerals(SessionId),
}

/// How far a source has been read.
#[derive(Clone, Copy, Debug)]
enum Position {
    /// This node of the tree is next. For ephemerals: the first one from this slot on.
    Live(NodeId),
    /// The saved item with this index is next.
    Saved(usize),
}

/// The item of a node that has changed, as it was when the view was opened.
type SavedItem = (NodeId, Box<[u8]>);

/// The sources of one read. A [`NodeId`] here names the node that had the slot when the view was
/// opened.
#[derive(Debug, Default)]
pub(crate) struct ReadView {
    /// Has a key for every source.
    saved: HashMap<Source, Vec<SavedItem>, FixedState>,
    /// Whether a source is [`Source::Descendants`], for which the writer must look at ancestors.
    has_descendants: bool,
    /// Whether the view shows the whole tree.
    is_whole: bool,
    /// Bytes of `pre_images` and their indexes, roughly.
    pre_image_bytes: usize,
    /// The deleted nodes of `pre_images`, by their parent and name.
    deleted_names: BTreeMap<(NodeId, Box<[u8]>), NodeId>,
    /// The nodes that have changed, if the view shows the whole tree.
    pre_images: HashMap<NodeId, PreImage, FixedState>,
    /// Those of `pre_images` that were deleted, by their parent.
    deleted: HashMap<NodeId, Vec<NodeId>, FixedState>,
    /// Slots that were given to new nodes.
    added: NodeSet,
    /// The source that is being read.
    current: Option<(Source, Position)>,
    /// The nodes that the current source has yielded.
    yielded: NodeSet,
    /// Reused for the paths of ephemerals.
    path: String,
    /// Present if the view belongs to a [`SizeScan`].
    sizes: Option<Box<SizeWalk>>,
}

impl ReadView {
    /// Passes the items of `source` to `take` until that returns false. Returns true if the source
    /// has ended, and false if it must be read again before any other source.
    pub(crate) fn read(
        &mut self,
        state: &State,
        source: Source,
        mut take: impl FnMut(&[u8]) -> bool,
    ) -> bool {
        let tree = &state.tree;
        let mut position = match self.current.take() {
            Some((_, position)) => position,
            None => self.start(tree, source),
        };
        loop {
            let wants_more = match position {
                Position::Live(node) => {
                    let Some((node, next)) = self.advance(state, source, node) else {
                        position = Position::Saved(0);
                        continue;
                    };
                    position = next;
                    if self.added.contains(node) {
                        continue;
                    }
                    self.yielded.insert(node);
                    take(item(tree, source, node, &mut self.path))
                }
                Position::Saved(index) => {
                    let Some((node, item)) = self.saved[&source].get(index) else {
                        self.yielded = NodeSet::default();
                        return true;
                    };
                    position = Position::Saved(index + 1);
                    self.yielded.contains(*node) || take(item)
                }
            };
            if !wants_more {
                self.current = Some((source, position));
                return false;
            }
        }
    }

    /// Passes the names of the next children of `parent` to `take`, as long as they are still in
    /// the tree. Returns false as soon as `take` does, and true if only deleted children remain.
    ///
    /// It is faster than [`Self::read`] and [`Self::next_child`], which continue where it stops.
    /// `expected` is the number of names that `take` will probably accept.
    #[inline]
    pub(crate) fn read_surviving_names(
        &mut self,
        tree: &Tree,
        parent: NodeId,
        expected: usize,
        mut take: impl FnMut(&[u8]) -> bool,
    ) -> bool {
        let source = Source::Children(parent);
        let Position::Live(first) = self.position(tree, source) else { return true };
        let (mut siblings, mut wants_more) = (Siblings::new(tree, Some(first), expected), true);
        // New nodes are appended, so no old sibling follows a new one.
        while wants_more && let Some((node, name)) = siblings.next().filter(|it| self.is_old(it.0))
        {
            self.yielded.insert(node);
            wants_more = take(name);
        }
        let next = siblings.peek().filter(|next| !wants_more && self.is_old(*next));
        self.current = Some((source, next.map_or(Position::Saved(0), Position::Live)));
        wants_more
    }

    /// How far `source` has been read. No other source may be in progress.
    #[inline]
    fn position(&self, tree: &Tree, source: Source) -> Position {
        self.current.map_or_else(|| self.start(tree, source), |(_, position)| position)
    }

    fn start(&self, tree: &Tree, source: Source) -> Position {
        let first = match source {
            Source::Data(node) => self.saved[&source].is_empty().then_some(node),
            Source::Children(top) | Source::Descendants(top) => {
                let survives = tree.at_slot(top.0).is_some() && !self.added.contains(top);
                survives.then(|| self.first_child(tree, top)).flatten()
            }
            Source::Ephemerals(_) => Some(NodeId(0)),
        };
        first.map_or(Position::Saved(0), Position::Live)
    }

    /// Returns the node at `Position::Live(at)`, and the position after it.
    fn advance(&self, state: &State, source: Source, at: NodeId) -> Option<(NodeId, Position)> {
        let Source::Ephemerals(session) = source else {
            return Some((at, self.after(&state.tree, source, at)));
        };
        let slot = *state.ephemerals.get(&session)?.range(at.0..).next()?;
        Some((NodeId(slot), Position::Live(NodeId(slot + 1))))
    }

    /// The position after `node` in a walk that visits parents before their children.
    fn after(&self, tree: &Tree, source: Source, mut node: NodeId) -> Position {
        let (Source::Children(top) | Source::Descendants(top)) = source else {
            return Position::Saved(0);
        };
        if let Source::Descendants(_) = source
            && let Some(child) = self.first_child(tree, node)
        {
            return Position::Live(child);
        }
        while node != top {
            // New nodes are appended, so no old sibling follows a new one.
            if let Some(sibling) = self.old(tree.node(node).next) {
                return Position::Live(sibling);
            }
            node = NodeId(tree.node(node).parent);
        }
        Position::Saved(0)
    }

    fn first_child(&self, tree: &Tree, node: NodeId) -> Option<NodeId> {
        self.old(tree.record(tree.node(node))?.first_child)
    }

    /// The node that a link of the tree points to, unless it is newer than the view.
    fn old(&self, slot: u32) -> Option<NodeId> {
        (slot != NONE && self.is_old(NodeId(slot))).then_some(NodeId(slot))
    }

    /// Whether a node of the tree was there when the view was opened.
    #[inline]
    fn is_old(&self, node: NodeId) -> bool {
        !self.added.contains(node)
    }

    /// Saves the item that `node` contributes to `source`, if the read has that source.
    fn save(&mut self, tree: &Tree, source: Source, node: NodeId) {
        if let Some(items) = self.saved.get_mut(&source)
            && (items.is_empty() || source != Source::Data(node))
        {
            items.push((node, item(tree, source, node, &mut self.path).into()));
        }
    }

    /// Saves the items of a childless node that is about to be deleted.
    fn before_delete(&mut self, tree: &Tree, node: NodeId) {
        if let Some(sizes) = &mut self.sizes {
            return sizes.before_delete(tree, &self.added, node);
        }
        let parent = NodeId(tree.node(node).parent);
        self.save_entry(tree, parent);
        if self.save_entry(tree, node) {
            self.deleted.entry(parent).or_default().push(node);
            self.deleted_names.insert((parent, tree.name(node).as_bytes().into()), node);
        }
        self.save(tree, Source::Data(node), node);
        self.save(tree, Source::Children(parent), node);
        if let OwnerKind::Ephemeral(session) = tree.owner_kind(node) {
            self.save(tree, Source::Ephemerals(session), node);
        }
        if self.has_descendants {
            for ancestor in std::iter::successors(Some(parent), |above| tree.parent(*above)) {
                self.save(tree, Source::Descendants(ancestor), node);
            }
        }
        if let Some((source @ (Source::Children(_) | Source::Descendants(_)), Position::Live(next))) =
            self.current
            && next == node
        {
            self.current = Some((source, self.after(tree, source, node)));
        }
    }
}

/// The item that `node` contributes to `source`. `path` is a buffer.
fn item<'a>(tree: &'a Tree, source: Source, node: NodeId, path: &'a mut String) -> &'a [u8] {
    match source {
        Source::Data(_) => tree.data(node).unwrap_or_default(),
        Source::Children(_) => tree.blobs.name(tree.node(node).blob),
        Source::Descendants(_) => &[],
        Source::Ephemerals(_) => {
            path.clear();
            tree.push_path(node, path);
            path.as_bytes()
        }
    }
}

impl Tree {
    /// Opens a view of `sources` as they are now. Dropping it closes it.
    pub(crate) fn open_read_view(
        &self,
        sources: impl Iterator<Item = Source>,
    ) -> Arc<Mutex<ReadView>> {
        let saved: HashMap<_, _, _> = sources.map(|source| (source, Vec::new())).collect();
        self.add_read_view(ReadView {
            has_descendants: saved.keys().any(|source| matches!(source, Source::Descendants(_))),
            saved,
            ..ReadView::default()
        })
    }

    fn add_read_view(&self, view: ReadView) -> Arc<Mutex<ReadView>> {
        let view = Arc::new(Mutex::new(view));
        let mut views = self.read_views.lock();
        views.retain(|view| view.strong_count() > 0);
        views.push(Arc::downgrade(&view));
        view
    }

    /// Whether this tree has kept `view` up to date. If not, the view must not be read.
    pub(crate) fn has_read_view(&self, view: &Arc<Mutex<ReadView>>) -> bool {
        self.read_views.lock().iter().any(|open| open.as_ptr() == Arc::as_ptr(view))
    }

    /// Tells the open views that `node` was added.
    #[inline]
    pub(super) fn note_added(&mut self, node: NodeId) {
        self.update_read_views(|view, _| view.added.insert(node));
    }

    /// Tells the open views that the data of `node` is about to change.
    #[inline]
    pub(super) fn note_set_data(&mut self, node: NodeId) {
        self.update_read_views(|view, tree| {
            if !view.added.contains(node) {
                view.save_entry(tree, node);
                view.save(tree, Source::Data(node), node);
                if let Some(sizes) = &mut view.sizes {
                    sizes.before_change(tree, node);
                }
            }
        });
    }

    /// Tells the open views that `node` and everything below it is about to be deleted.
    #[inline]
    pub(super) fn note_delete(&mut self, node: NodeId) {
        if !self.read_views.get_mut().is_empty() && self.child_count(node) > 0 {
            // Only a replay over a fuzzy snapshot does this, and such a tree serves no reads.
            self.read_views.get_mut().clear();
        }
        self.update_read_views(|view, tree| {
            if !view.added.contains(node) {
                view.before_delete(tree, node);
            }
        });
    }

    #[inline]
    fn update_read_views(&mut self, update: impl Fn(&mut ReadView, &Tree)) {
        if self.read_views.get_mut().is_empty() {
            return;
        }
        let mut views = std::mem::take(self.read_views.get_mut());
        // The oldest views have saved the most, so they are the ones to be given up.
        let mut bytes = 0;
        views.reverse();
        views.retain(|view| {
            let Some(view) = view.upgrade() else { return false };
            let mut view = view.lock();
            update(&mut view, self);
            bytes += view.pre_image_bytes;
            let is_kept = !view.is_whole || bytes <= entries::MAX_PRE_IMAGE_BYTES;
            if !is_kept {
                // Its connection may not run for a while, and the view counts towards no budget.
                *view = ReadView::default();
            }
            is_kept
        });
        views.reverse();
        *self.read_views.get_mut() = views;
    }
}
