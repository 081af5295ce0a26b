//! Shows whole znodes through a [`ReadView`], for lists that return more than names.
//!
//! Before the writer first changes a znode that [`Source::Entries`] or [`Source::Subtree`] covers,
//! it saves a pre-image. A list walks the children of a parent with [`ReadView::next_child`], and
//! can look each of them up again until the view is closed.

use oxkeeper_proto::Stat;

use super::{NodeSet, Position, ReadView, Source};
use crate::{AclId, NodeId, Tree};

/// A znode as it was when the view was opened.
#[derive(Debug)]
pub(super) struct PreImage {
    name: Box<[u8]>,
    stat: Stat,
    acl: AclId,
    /// Not saved for a [`Source::Subtree`].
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
    /// Looks up a znode that [`Self::next_child`] has returned.
    pub(crate) fn entry<'a>(&'a self, tree: &'a Tree, node: NodeId) -> Entry<'a> {
        Entry { tree, node, saved: self.pre_images.get(&node) }
    }

    /// Returns the next child that `parent` had. Until it returns `None` or [`Self::end_children`]
    /// is called, no other parent or source may be read.
    #[inline]
    pub(crate) fn next_child(&mut self, tree: &Tree, parent: NodeId) -> Option<NodeId> {
        let source = Source::Children(parent);
        let position = match self.current {
            Some((_, position)) => position,
            None => self.start(tree, source),
        };
        let (child, next) = match position {
            Position::Live(child) => {
                self.yielded.insert(child);
                (child, self.after(tree, source, child))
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

    /// Saves the pre-image of a znode that is about to change, if a list needs it. Returns whether
    /// one does.
    pub(super) fn save_entry(&mut self, tree: &Tree, node: NodeId) -> bool {
        if !self.has_entries && !self.has_subtree || self.added.contains(node) {
            return false;
        }
        if self.pre_images.contains_key(&node) {
            return true;
        }
        let parent = tree.parent(node);
        let with_data = parent.is_some_and(|it| self.saved.contains_key(&Source::Entries(it)));
        let mut ancestors = std::iter::successors(parent, |above| tree.parent(*above));
        let is_top = |ancestor| self.saved.contains_key(&Source::Subtree(ancestor));
        let is_needed = with_data || self.has_subtree && ancestors.any(is_top);
        if is_needed {
            let live = Entry { tree, node, saved: None };
            let data = live.data().filter(|_| with_data).map(Box::from);
            let (name, stat, acl) = (live.name().into(), live.stat(), live.acl());
            self.pre_images.insert(node, PreImage { name, stat, acl, data });
        }
        is_needed
    }
}

impl Tree {
    /// Tells the open views that the stat, the ACL or the children of `node` are about to change.
    #[inline]
    pub(in crate::tree) fn note_change(&mut self, node: NodeId) {
        self.update_read_views(|view, tree| {
            view.save_entry(tree, node);
        });
    }
}
