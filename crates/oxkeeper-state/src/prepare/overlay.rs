//! Tracks, by path, the changes that are proposed but not applied yet.
//!
//! A record describes a node as it will be, as far as the checks and the digest need it: the stat,
//! the number of children, the length of the data, and the CRC of path and data. It never holds the
//! data. It stays until the last transaction that changed the node is applied. A failed multi rolls
//! its changes back with the undo list.
//!
//! The ephemerals of a closing session get no record: they are hidden by their owner, so that a
//! large session does not fill the overlay. Likewise, the znodes below a recursive removal are
//! hidden by their path.

mod children;

use std::collections::VecDeque;
use std::sync::Arc;

use foldhash::fast::FixedState;
use hashbrown::hash_map::EntryRef;
use hashbrown::{HashMap, HashSet};
use oxkeeper_proto::client::OPEN_UNSAFE;
use oxkeeper_proto::snapshot::StatPersisted;
use oxkeeper_proto::{Acl, SessionId, Zxid, lockdown};

use super::close::Deleted;
use crate::tree::PathBuffer;
use crate::{AclId, NodeId, OPEN_ACL, OwnerKind, State, digest, path};
use children::SiblingIndex;

/// Number of entries for which each collection keeps its memory. A larger one shrinks when it is
/// mostly empty, so that a burst does not pin memory.
const KEPT_CAPACITY: usize = 8192;

/// The ACL of a record.
#[derive(Clone, Debug)]
pub(super) enum AclRef {
    /// An id in the state's ACL table. It stays valid because no proposal changes the node's ACL.
    Stored(AclId),
    /// An ACL that a pending proposal sets.
    New(Arc<[Acl]>),
}

impl AclRef {
    /// The list, unless the table of `state` lacks it.
    pub(super) fn list<'a>(&'a self, state: &'a State) -> Option<&'a [Acl]> {
        match self {
            AclRef::New(list) => Some(list),
            AclRef::Stored(id) => state.acls.get(*id),
        }
    }
}

/// A node as it will be when all proposals are applied.
#[derive(Clone, Debug)]
pub(super) struct Record {
    pub(super) stat: StatPersisted,
    pub(super) children: u32,
    pub(super) data_len: usize,
    pub(super) acl: AclRef,
    /// See [`digest::prefix`]; 0 if digests are off or the node does not count.
    pub(super) prefix: u32,
}

#[derive(Clone, Debug)]
struct Entry {
    /// The last transaction that changed the node.
    zxid: Zxid,
    /// `None`: deleted.
    record: Option<Record>,
}

/// An addition of a transaction to the overlay, which is removed when that transaction is applied.
#[derive(Debug)]
enum Trace {
    Node(Arc<str>),
    /// This node of the state has lost children.
    Shrunk(NodeId),
    /// A path was added to the ephemerals that a close of this session must consider.
    Ephemeral(SessionId),
    Closing(SessionId),
    /// One more recursive removal of this path.
    Subtree(Arc<str>),
}

/// The information that is needed to roll the overlay back to the beginning of a multi.
#[derive(Debug)]
struct Undo {
    traces: usize,
    digest: u64,
    entries: Vec<(Arc<str>, Option<Entry>)>,
}

/// Changes proposed and not applied.
#[derive(Debug)]
pub(super) struct Overlay {
    nodes: HashMap<Arc<str>, Entry, FixedState>,
    /// Nodes of the state that have lost ephemerals: the zxid that deleted the last one, and the
    /// number of children that are left. They are kept without their paths, so that the end of a
    /// session needs no memory for those. An entry in `nodes` is newer, and takes precedence.
    shrunk: HashMap<NodeId, (Zxid, u32), FixedState>,
    /// In zxid order; the front is forgotten first.
    traces: VecDeque<(Zxid, Trace)>,
    /// Paths that became ephemerals of a session, in zxid order. Some may be gone again.
    ephemerals: HashMap<SessionId, VecDeque<Arc<str>>, FixedState>,
    closing: HashSet<SessionId, FixedState>,
    /// The number of recursive removals of each path. A node of the state below such a path is
    /// deleted, unless it has an entry in `nodes`.
    removed: HashMap<Arc<str>, usize, FixedState>,
    digest: u64,
    digests: bool,
    /// The last transaction that has given a znode the inheritance marker.
    marked_by: Zxid,
    undo: Option<Undo>,
    siblings: Option<SiblingIndex>,
}

impl Overlay {
    pub(super) fn new(state: &State) -> Overlay {
        let hasher = FixedState::default;
        Overlay {
            nodes: HashMap::with_hasher(hasher()),
            shrunk: HashMap::with_hasher(hasher()),
            traces: VecDeque::new(),
            ephemerals: HashMap::with_hasher(hasher()),
            closing: HashSet::with_hasher(hasher()),
            removed: HashMap::with_hasher(hasher()),
            digest: state.digest(),
            digests: state.digests_enabled(),
            marked_by: state.last_zxid(),
            undo: None,
            siblings: None,
        }
    }

    /// The tree digest after everything proposed.
    pub(super) fn digest(&self) -> u64 {
        self.digest
    }

    /// Drops the changes that `state` already includes.
    pub(super) fn settle(&mut self, state: &State) {
        self.applied(state.last_zxid());
        if self.traces.is_empty() {
            self.digest = state.digest();
        }
    }

    /// Drops what transactions up to `zxid` changed.
    pub(super) fn applied(&mut self, zxid: Zxid) {
        self.siblings.take_if(|index| index.used_by <= zxid);
        while let Some((_, trace)) = self.traces.pop_front_if(|(at, _)| *at <= zxid) {
            match trace {
                Trace::Node(path) => {
                    if let hashbrown::hash_map::Entry::Occupied(entry) = self.nodes.entry(path)
                        && entry.get().zxid <= zxid
                    {
                        let (path, _) = entry.remove_entry();
                        self.siblings.iter_mut().for_each(|index| index.update(&path, false));
                    }
                }
                Trace::Shrunk(node) => {
                    if self.shrunk.get(&node).is_some_and(|(last, _)| *last <= zxid) {
                        self.shrunk.remove(&node);
                    }
                }
                Trace::Ephemeral(session) => {
                    let Some(paths) = self.ephemerals.get_mut(&session) else { continue };
                    paths.pop_front();
                    if paths.is_empty() {
                        self.ephemerals.remove(&session);
                    }
                }
                Trace::Closing(session) => {
                    self.closing.remove(&session);
                }
                Trace::Subtree(path) => forget_removal(&mut self.removed, &path),
            }
        }
        if self.traces.capacity() > KEPT_CAPACITY && self.traces.len() < self.traces.capacity() / 8
        {
            self.shrink();
        }
    }

    /// Frees unused memory. Every entry of the other collections has a trace, so the traces
    /// decide for all of them.
    #[cold]
    fn shrink(&mut self) {
        let capacity = KEPT_CAPACITY.max(2 * self.traces.len());
        self.traces.shrink_to(capacity);
        self.nodes.shrink_to(capacity);
        self.shrunk.shrink_to(capacity);
        self.closing.shrink_to(capacity);
        self.removed.shrink_to(capacity);
        self.ephemerals.shrink_to(capacity);
        self.ephemerals.values_mut().for_each(|paths| paths.shrink_to(2 * paths.len()));
    }

    /// The node at `path`, if it will exist.
    pub(super) fn get(&self, state: &State, path: &str) -> Option<Record> {
        if !self.nodes.is_empty()
            && let Some(entry) = self.nodes.get(path)
        {
            return entry.record.clone();
        }
        self.lookup(state, path).map(|node| self.load(state, node, path))
    }

    /// Whether a node will exist at `path` when all proposals are applied.
    pub(super) fn exists(&self, state: &State, path: &str) -> bool {
        match self.nodes.get(path) {
            Some(entry) => entry.record.is_some(),
            None => self.lookup(state, path).is_some(),
        }
    }

    /// The ACLs that the existing node at `path` and its ancestors will have, from the node up.
    /// It leaves out those that the ACL table lacks, and is empty while no ACL has the marker.
    pub(super) fn acl_line<'a>(
        &'a self,
        state: &'a State,
        path: &'a str,
    ) -> impl Iterator<Item = &'a [Acl]> {
        let has_marker = state.acls.has_marker() || self.marked_by > state.last_zxid();
        let mut node = None;
        let paths = std::iter::successors(has_marker.then_some(path), |it| path::parent(it));
        paths.filter_map(move |path| {
            node = node.and_then(|below| state.tree.parent(below));
            match self.nodes.get(path).and_then(|entry| entry.record.as_ref()) {
                Some(record) => record.acl.list(state),
                None => {
                    node = node.or_else(|| state.tree.lookup(path));
                    state.acls.get(state.tree.acl(node?))
                }
            }
        })
    }

    /// Notes that the transaction `zxid` stores `acl`, and returns it for a record.
    pub(super) fn new_acl(&mut self, zxid: Zxid, acl: &[Acl]) -> AclRef {
        if acl == OPEN_UNSAFE {
            return AclRef::Stored(OPEN_ACL);
        }
        if lockdown::has_marker(acl) {
            self.marked_by = zxid;
        }
        AclRef::New(acl.into())
    }

    /// The node at `path` in `state`, unless a close or a recursive removal deletes it.
    fn lookup(&self, state: &State, path: &str) -> Option<NodeId> {
        state
            .tree
            .lookup(path)
            .filter(|node| !self.is_hidden(state, *node) && !self.is_removed(path))
    }

    /// Whether a node of `state` is an ephemeral of a closing session.
    fn is_hidden(&self, state: &State, node: NodeId) -> bool {
        let closes = |kind| matches!(kind, OwnerKind::Ephemeral(it) if self.closing.contains(&it));
        !self.closing.is_empty() && closes(state.tree.owner_kind(node))
    }

    /// Whether `path` is below a recursive removal.
    #[inline]
    fn is_removed(&self, path: &str) -> bool {
        let ancestors = || std::iter::successors(path::parent(path), |above| path::parent(above));
        !self.removed.is_empty() && ancestors().any(|above| self.removed.contains_key(above))
    }

    /// Deletes `nodes`, which are all descendants of `top` with their present records.
    pub(super) fn remove_descendants(&mut self, zxid: Zxid, top: &str, nodes: &[(String, Record)]) {
        for (path, node) in nodes {
            if self.nodes.contains_key(path.as_str()) {
                self.put(zxid, path, Some(node), None);
            } else if self.digests && digest::counts(path) {
                self.digest = self.digest.wrapping_sub(digest::finish(node.prefix, &node.stat));
            }
        }
        if !nodes.is_empty() {
            let top = Arc::<str>::from(top);
            *self.removed.entry(top.clone()).or_default() += 1;
            self.traces.push_back((zxid, Trace::Subtree(top)));
        }
    }

    fn load(&self, state: &State, node: NodeId, path: &str) -> Record {
        let counts = self.digests && digest::counts(path);
        let (mut stat, mut children) = (state.tree.persisted(node), state.tree.child_count(node));
        if !self.shrunk.is_empty()
            && let Some((zxid, left)) = self.shrunk.get(&node)
        {
            (stat.pzxid, children) = (stat.pzxid.max(zxid.0), *left);
        }
        Record {
            stat,
            children,
            data_len: state.tree.data(node).map_or(0, <[u8]>::len),
            acl: AclRef::Stored(state.tree.acl(node)),
            prefix: if counts { state.tree.digest_prefix(node, path) } else { 0 },
        }
    }

    /// Returns the CRC of path and data, or 0 if the tree digest will not need it.
    pub(super) fn prefix(&self, path: &str, data: Option<&[u8]>) -> u32 {
        if self.digests && digest::counts(path) { digest::prefix(path, data) } else { 0 }
    }

    /// Changes a node from `old`, which [`Overlay::get`] returned, to `new` by transaction `zxid`.
    pub(super) fn put(
        &mut self,
        zxid: Zxid,
        path: &str,
        old: Option<&Record>,
        new: Option<Record>,
    ) {
        self.change_digest(path, old, new.as_ref());
        let has_record = new.is_some();
        let entry = Entry { zxid, record: new };
        let (path, old) = match self.nodes.entry_ref(path) {
            EntryRef::Occupied(mut known) => {
                let old = known.insert(entry);
                (known.key().clone(), Some(old))
            }
            EntryRef::Vacant(new) => {
                let path = Arc::<str>::from(path);
                new.insert_with_key(path.clone(), entry);
                (path, None)
            }
        };
        self.siblings.iter_mut().for_each(|index| index.update(&path, has_record));
        if let Some(undo) = &mut self.undo {
            undo.entries.push((path.clone(), old));
        }
        self.traces.push_back((zxid, Trace::Node(path)));
    }

    fn change_digest(&mut self, path: &str, old: Option<&Record>, new: Option<&Record>) {
        if self.digests && digest::counts(path) {
            let part = |record: &Record| digest::finish(record.prefix, &record.stat);
            let (old, new) = (old.map_or(0, part), new.map_or(0, part));
            self.digest = self.digest.wrapping_sub(old).wrapping_add(new);
        }
    }

    /// Takes `count` ephemerals out of the node at `path`, and raises its pzxid to `zxid`.
    pub(super) fn remove_children(&mut self, state: &State, zxid: Zxid, path: &str, count: u32) {
        assert!(self.undo.is_none(), "a multi does not end a session");
        // A parent is missing only if it is an ephemeral that is gone itself. No server creates
        // children of ephemerals, but data written by other tools may have some.
        let Some(old) = self.get(state, path) else { return };
        let mut new = old.clone();
        new.children -= count;
        new.stat.pzxid = new.stat.pzxid.max(zxid.0);
        // A close looks only in `nodes` for the changes of an ephemeral.
        let is_plain = |node: &NodeId| {
            !self.nodes.contains_key(path)
                && !matches!(state.tree.owner_kind(*node), OwnerKind::Ephemeral(_))
        };
        let Some(node) = state.tree.lookup(path).filter(is_plain) else {
            return self.put(zxid, path, Some(&old), Some(new));
        };
        self.change_digest(path, Some(&old), Some(&new));
        self.shrunk.insert(node, (zxid, new.children));
        self.traces.push_back((zxid, Trace::Shrunk(node)));
    }

    /// Notes that `path` becomes an ephemeral of `session`.
    pub(super) fn add_ephemeral(&mut self, zxid: Zxid, session: SessionId, path: &str) {
        self.ephemerals.entry(session).or_default().push_back(path.into());
        self.traces.push_back((zxid, Trace::Ephemeral(session)));
    }

    /// Closes a session: its requests fail from here on, and its ephemerals are deleted. Returns
    /// the ephemerals; the caller must update their parents.
    pub(super) fn close(&mut self, state: &State, zxid: Zxid, session: SessionId) -> Deleted {
        assert!(self.undo.is_none(), "a multi does not close a session");
        self.traces.push_back((zxid, Trace::Closing(session)));
        if !self.closing.insert(session) {
            // An earlier close that is not applied yet has deleted them.
            return Deleted::with_capacity(0);
        }
        let mut deleted = Deleted::with_capacity(state.ephemerals_count_of(session));
        let mut paths = PathBuffer::default();
        // The future owner of these paths is in a record of the overlay, and not in the state.
        let mut changed: Vec<String> = Vec::new();
        for node in state.ephemeral_nodes(session) {
            let path = paths.path(&state.tree, node);
            if self.nodes.contains_key(path) {
                changed.push(path.to_owned());
                continue;
            }
            if self.is_removed(path) {
                continue;
            }
            if self.digests {
                self.digest = self.digest.wrapping_sub(state.tree.digest(node, path));
            }
            deleted.add(&state.tree, Some(node), path, &state.tree.persisted(node));
        }
        let proposed = self.ephemerals.get(&session).into_iter().flatten();
        changed.extend(proposed.map(|path| path.to_string()));
        for path in changed {
            // A path that occurs twice is found deleted the second time.
            if let Some(node) = self.get(state, &path)
                && state.tree.owner_rules().kind(node.stat.ephemeral_owner)
                    == OwnerKind::Ephemeral(session)
            {
                self.put(zxid, &path, Some(&node), None);
                deleted.add(&state.tree, None, &path, &node.stat);
            }
        }
        deleted
    }

    /// Whether a proposal has changed or deleted the node at `path` of the state.
    pub(super) fn has_changed(&self, path: &str) -> bool {
        self.nodes.contains_key(path) || self.is_removed(path)
    }

    /// Deletes an unchanged ephemeral of an ending session. It gets no record, because no write
    /// that depends on it is prepared while it is in the state. The caller must update its parent.
    pub(super) fn delete_ending(&mut self, state: &State, node: NodeId, path: &str) {
        if self.digests {
            self.digest = self.digest.wrapping_sub(state.tree.digest(node, path));
        }
    }

    /// Whether a closeSession of `session` is proposed and not applied.
    pub(super) fn is_closing(&self, session: SessionId) -> bool {
        !self.closing.is_empty() && self.closing.contains(&session)
    }

    /// Begins a multi, whose changes `roll_back` can undo.
    pub(super) fn begin(&mut self) {
        assert!(self.undo.is_none(), "a multi does not contain another");
        let (traces, digest) = (self.traces.len(), self.digest);
        self.undo = Some(Undo { traces, digest, entries: Vec::new() });
    }

    /// Keeps the changes since [`Overlay::begin`].
    pub(super) fn commit(&mut self) {
        self.undo = None;
    }

    /// Takes back the changes since [`Overlay::begin`].
    pub(super) fn roll_back(&mut self) {
        let Some(undo) = self.undo.take() else { return };
        self.digest = undo.digest;
        for (path, entry) in undo.entries.into_iter().rev() {
            let has_record = entry.as_ref().is_some_and(|entry| entry.record.is_some());
            self.siblings.iter_mut().for_each(|index| index.update(&path, has_record));
            match entry {
                Some(entry) => self.nodes.insert(path, entry),
                None => self.nodes.remove(&path),
            };
        }
        for (_, trace) in self.traces.drain(undo.traces..) {
            if let Trace::Subtree(path) = trace {
                forget_removal(&mut self.removed, &path);
            } else if let Trace::Ephemeral(session) = trace
                && let Some(paths) = self.ephemerals.get_mut(&session)
            {
                paths.pop_back();
                if paths.is_empty() {
                    self.ephemerals.remove(&session);
                }
            }
        }
    }

    /// The number of entries that the largest collection has memory for.
    pub(super) fn capacity(&self) -> usize {
        let maps = self.nodes.capacity().max(self.ephemerals.capacity());
        maps.max(self.closing.capacity()).max(self.traces.capacity())
    }

    /// Bytes of the paths that have a record.
    #[cfg(test)]
    pub(super) fn path_bytes(&self) -> usize {
        self.nodes.keys().map(|path| path.len()).sum()
    }

    /// Whether the overlay holds no pending change.
    #[cfg(test)]
    pub(super) fn is_empty(&self) -> bool {
        self.nodes.is_empty()
            && self.shrunk.is_empty()
            && self.traces.is_empty()
            && self.ephemerals.is_empty()
            && self.closing.is_empty()
            && self.removed.is_empty()
    }
}

fn forget_removal(removed: &mut HashMap<Arc<str>, usize, FixedState>, top: &str) {
    let count = removed.get_mut(top).expect("each trace of a removal is counted");
    *count -= 1;
    if *count == 0 {
        removed.remove(top);
    }
}
