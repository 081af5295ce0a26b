//! Shows the whole tree through a [`ReadView`], for the long reads of ClickHouse Keeper.
//!
//! Before the writer first changes a znode, it saves a pre-image. A read finds znodes with
//! [`ReadView::lookup`] and [`ReadView::next_child`], and can look at each of them until the view
//! is closed.

use std::sync::Arc;

use oxkeeper_proto::Stat;
use parking_lot::Mutex;

use super::{NodeSet, Position, ReadView, Siblings, Source};
use crate::{AclId, NodeId, Tree};

/// Maximum bytes of the pre-images of all views. Beyond it the tree gives up the oldest views.
pub(super) const MAX_PRE_IMAGE_BYTES: usize = 256 << 20;
/// Bytes that a pre-image takes in addition to its name and data, roughly.
const PRE_IMAGE_OVERHEAD: usize = 300;

/// A znode as it was when the view was opened.
#[derive(Debug)]
pub(super) struct PreImage {
    name: Box<[u8]>,
    stat: Stat,
    acl: AclId,
    data: Option<Box<[u8]>>,
}

/// A znode of a view.
#[derive(Clone, Copy)]
pub(crate) struct Entry<'a> {
    tree: &'a Tree,
    node: NodeId,
    saved: Option<&'a PreImage>,
}

impl<'a> Entry<'a> {
    #[inline]
    pub(crate) fn name(self) -> &'a [u8] {
        let live = || self.tree.blobs.name(self.tree.node(self.node).blob);
        self.saved.map_or_else(live, |saved| &saved.name)
    }

    pub(crate) fn stat(self) -> Stat {
        self.saved.map_or_else(|| self.tree.stat(self.node), |saved| saved.stat)
    }

    pub(crate) fn has_children(self) -> bool {
        let live = || self.tree.child_count(self.node) > 0;
        self.saved.map_or_else(live, |saved| saved.stat.num_children > 0)
    }

    #[inline]
    pub(crate) fn acl(self) -> AclId {
        self.saved.map_or_else(|| self.tree.acl(self.node), |saved| saved.acl)
    }

    #[inline]
    pub(crate) fn data(self) -> Option<&'a [u8]> {
        self.saved.map_or_else(|| self.tree.data(self.node), |saved| saved.data.as_deref())
    }
}

impl ReadView {
    /// Returns the znode that was at `path`, like [`Tree::lookup`].
    pub(crate) fn lookup(&self, tree: &Tree, path: &str) -> Option<NodeId> {
        let is_old = |node: &NodeId| self.is_old(*node);
        let survivor = tree.lookup(path).filter(is_old);
        if survivor.is_some() || self.deleted.is_empty() {
            return survivor;
        }
        path.strip_prefix('/')?.split('/').try_fold(Tree::ROOT, |parent, name| {
            let deleted = || self.deleted_names.get(&(parent, name.as_bytes().into())).copied();
            tree.child(parent, name).filter(is_old).or_else(deleted)
        })
    }

    /// Shows a znode that [`Self::lookup`] or [`Self::next_child`] has returned.
    pub(crate) fn entry<'a>(&'a self, tree: &'a Tree, node: NodeId) -> Entry<'a> {
        Entry { tree, node, saved: self.pre_images.get(&node) }
    }

    /// Returns the next child that `parent` had. Until it returns `None` or [`Self::end_children`]
    /// is called, no other parent or source may be read. `siblings` keeps what was read ahead, so
    /// all calls of one step should pass the same one.
    #[inline]
    pub(crate) fn next_child(
        &mut self,
        siblings: &mut Siblings<'_>,
        parent: NodeId,
    ) -> Option<NodeId> {
        let source = Source::Children(parent);
        let (child, next) = match self.position(siblings.tree(), source) {
            Position::Live(child) => {
                self.yielded.insert(child);
                siblings.seek(child);
                siblings.next();
                let next = siblings.peek().filter(|next| self.is_old(*next));
                (child, next.map_or(Position::Saved(0), Position::Live))
            }
            Position::Saved(first) => {
                let deleted = self.deleted.get(&parent).map_or(&[][..], |all| &all[first..]);
                let Some(at) = deleted.iter().position(|node| !self.yielded.contains(*node)) else {
                    self.end_children();
                    return None;
                };
                (deleted[at], Position::Saved(first + at + 1))
            }
        };
        self.current = Some((source, next));
        Some(child)
    }

    /// Skips the remaining children of the current parent.
    pub(crate) fn end_children(&mut self) {
        (self.current, self.yielded) = (None, NodeSet::default());
    }

    /// Saves the pre-image of a znode that is about to change, if the view shows that znode as a
    /// whole. Returns whether it does.
    pub(super) fn save_entry(&mut self, tree: &Tree, node: NodeId) -> bool {
        if !self.is_whole || self.added.contains(node) {
            return false;
        }
        self.pre_images.entry(node).or_insert_with(|| {
            let live = Entry { tree, node, saved: None };
            let (name, data, stat, acl) = (live.name(), live.data(), live.stat(), live.acl());
            self.pre_image_bytes += PRE_IMAGE_OVERHEAD + 2 * name.len() + stat.data_length as usize;
            PreImage { name: name.into(), stat, acl, data: data.map(Box::from) }
        });
        true
    }
}

impl Tree {
    /// Opens a view of the whole tree as it is now. Dropping it closes it.
    pub(crate) fn open_whole_view(&self) -> Arc<Mutex<ReadView>> {
        self.add_read_view(ReadView { is_whole: true, ..ReadView::default() })
    }

    /// Tells the open views that the stat, the ACL or the children of `node` are about to change.
    #[inline]
    pub(in crate::tree) fn note_change(&mut self, node: NodeId) {
        self.update_read_views(|view, tree| {
            view.save_entry(tree, node);
        });
    }
}
