//! Closing a session at once, however many ephemerals it owns.
//!
//! A session ends with one closeSession transaction: every server deletes the paths that the
//! record lists, and then all other ephemerals that it knows for the session. No reader and no
//! later leader can therefore find a live session that has lost some of its ephemerals.
//!
//! The list matters only when the log is replayed over a fuzzy snapshot, such as Apache ZooKeeper
//! writes (ZOOKEEPER-3145). That snapshot can hold a parent from before the close without the
//! deleted child, or a znode that another session has created at the same path since. If the list
//! does not fit into the record, the record has none, and *repeated deletes* follow it directly:
//! multis that delete the same paths again. On an exact tree they find nothing and only raise the
//! parents' pzxid. In a replay they do the work of the list.
//!
//! This pauses the server if there are very many. [`super::close_steps`] deletes them in batches
//! before the close instead, but only if all members can hide the state between two batches.
//!
//! Source: `docs/spec/storage-formats.md` 3.4, 8.

use std::borrow::Cow;
use std::collections::VecDeque;

use bytes::Bytes;
use foldhash::fast::FixedState;
use hashbrown::HashMap;
use oxkeeper_proto::snapshot::StatPersisted;
use oxkeeper_proto::txn::Txn;
use oxkeeper_proto::{OpCode, SessionId, Zxid};

use super::attempt::Attempt;
use super::size::{self, Size};
use super::{Prepare, WriteRequest};
use crate::apply::PREFETCHED;
use crate::tree::PathBuffer;
use crate::{NodeId, State, Tree, path};

/// Deletes that are not [`Ephemeral::essential`] are repeated only up to this total, in bytes,
/// newest ephemeral first. A replay needs them only for znodes created while the snapshot was
/// being written.
const MAX_OPTIONAL_BYTES: usize = 16 << 20;

/// Where the path of an ephemeral is found. Most paths of a large session are never needed, so
/// they are built only on demand.
#[derive(Debug)]
enum Source {
    /// In the tree.
    Stored(NodeId),
    /// At this index of [`Deleted::proposed`].
    Proposed(u32),
}

/// The parent of an ephemeral. The path of a stored one is not kept, because the paths of all
/// parents together can be far larger than the tree.
#[derive(Debug, PartialEq, Eq, Hash)]
enum Parent {
    /// The parent of a [`Source::Stored`].
    Stored(NodeId),
    /// The path of the parent of a [`Source::Proposed`].
    Proposed(String),
}

/// An ephemeral that a close deletes.
#[derive(Debug)]
struct Ephemeral {
    source: Source,
    czxid: i64,
    /// Bytes of its delete inside a multi.
    delete_bytes: u32,
    /// A replay may need this delete however old the znode is: it is the one that raises its
    /// parent's pzxid, or the log may hold a setData or setACL of the znode.
    essential: bool,
}

/// All ephemerals that a close deletes.
#[derive(Debug)]
pub(super) struct Deleted {
    ephemerals: Vec<Ephemeral>,
    /// The paths of those that a pending proposal creates or changes.
    proposed: Vec<String>,
    /// The number of deleted children, by their parent.
    parents: HashMap<Parent, u32, FixedState>,
    /// Bytes of all paths in the list of a closeSession.
    list_bytes: usize,
}

impl Deleted {
    pub(super) fn with_capacity(ephemerals: usize) -> Deleted {
        Deleted {
            ephemerals: Vec::with_capacity(ephemerals),
            proposed: Vec::new(),
            parents: HashMap::default(),
            list_bytes: 0,
        }
    }

    /// Adds the ephemeral at `path`. `stored` is its znode, unless a proposal has changed it.
    pub(super) fn add(
        &mut self,
        tree: &Tree,
        stored: Option<NodeId>,
        path: &str,
        stat: &StatPersisted,
    ) {
        let parent = match stored.and_then(|node| tree.parent(node)) {
            Some(node) => Parent::Stored(node),
            None => Parent::Proposed(parent_of(path).to_owned()),
        };
        let children = self.parents.entry(parent).or_default();
        *children += 1;
        let essential =
            *children == 1 || stat.mzxid != stat.czxid || stat.version != 0 || stat.aversion != 0;
        let source = stored.map(Source::Stored).unwrap_or_else(|| {
            self.proposed.push(path.to_owned());
            Source::Proposed(self.proposed.len() as u32 - 1)
        });
        let delete_bytes = delete_bytes(path).try_into().unwrap_or(u32::MAX);
        self.ephemerals.push(Ephemeral { source, czxid: stat.czxid, delete_bytes, essential });
        self.list_bytes += size::string(path);
    }

    pub(super) fn len(&self) -> usize {
        self.ephemerals.len()
    }

    /// Returns the paths of `ephemerals`, in their order.
    pub(super) fn into_paths(mut self, tree: &Tree) -> impl Iterator<Item = String> {
        let mut paths = PathBuffer::default();
        self.ephemerals.into_iter().map(move |node| match node.source {
            Source::Stored(node) => paths.path(tree, node).to_owned(),
            Source::Proposed(index) => std::mem::take(&mut self.proposed[index as usize]),
        })
    }

    /// Chooses the paths whose deletes are repeated: essential ones up to `max_bytes`, then the
    /// newest of the others while the total is within `max_optional_bytes`.
    pub(super) fn into_repeated(
        mut self,
        tree: &Tree,
        max_bytes: usize,
        max_optional_bytes: usize,
    ) -> VecDeque<String> {
        // Slots are mostly in the order of creation, and a stable sort is linear for sorted input.
        self.ephemerals.sort_by_key(|node| (node.essential, node.czxid));
        self.ephemerals.reverse();
        let mut bytes = 0;
        let fits = |node: &&Ephemeral| {
            bytes += node.delete_bytes as usize;
            bytes <= if node.essential { max_bytes } else { max_optional_bytes.min(max_bytes) }
        };
        let count = self.ephemerals.iter().take_while(fits).count();
        self.ephemerals.truncate(count);
        self.into_paths(tree).collect()
    }
}

impl Attempt<'_> {
    /// Ends the requester's session, and its ephemerals with it.
    pub(super) fn close_session<'b>(&mut self) -> Txn<'b> {
        let (zxid, session, tree) = (self.zxid(), self.request.session, &self.state.tree);
        let mut deleted = self.overlay.close(self.state, zxid, session);
        self.shrink_parents(&deleted);
        if !self.settings.close_session_lists_paths {
            return Txn::CloseSession { paths: None };
        }
        if self.size.try_reserve(size::INT + deleted.list_bytes) {
            let mut paths: Vec<_> = deleted.into_paths(tree).map(Cow::Owned).collect();
            paths.sort_unstable();
            return Txn::CloseSession { paths: Some(paths) };
        }
        tracing::info!(
            session = format_args!("{session:#x}"),
            ephemerals = deleted.ephemerals.len(),
            "Closing a session in several transactions, because its ephemeral znodes do not fit \
             into one"
        );
        self.size.try_reserve(size::INT);
        let longest = Size::new(self.settings.max_txn_bytes).left() - size::INT;
        // A path from a time with a higher limit may not fit even alone.
        deleted.ephemerals.retain(|node| node.delete_bytes as usize <= longest);
        let max_bytes = self.settings.max_repeated_bytes;
        self.unlisted = Some(deleted.into_repeated(tree, max_bytes, MAX_OPTIONAL_BYTES));
        Txn::CloseSession { paths: Some(Vec::new()) }
    }

    /// Takes the ephemerals out of their parents. The order of the parents has no effect.
    pub(super) fn shrink_parents(&mut self, deleted: &Deleted) {
        let (zxid, state) = (self.zxid(), self.state);
        for (parent, count) in &deleted.parents {
            let path = match parent {
                Parent::Stored(node) => Cow::Owned(state.tree.path(*node)),
                Parent::Proposed(path) => Cow::Borrowed(path.as_str()),
            };
            self.overlay.remove_children(state, zxid, &path, *count);
        }
    }
}

impl Prepare {
    /// Returns the share of one record that the list of the session's applied ephemerals needs, in
    /// units of which a record has `units`. The result is above `units` if the list does not fit.
    pub fn list_share(&self, state: &State, session: SessionId, units: usize) -> usize {
        let capacity = Size::new(self.settings.max_txn_bytes).left() - size::INT;
        let (mut paths, mut bytes) = (PathBuffer::default(), 0);
        for node in state.ephemeral_nodes(session) {
            bytes += size::string(paths.path(&state.tree, node));
            if capacity < bytes {
                break;
            }
        }
        bytes.saturating_mul(units).div_ceil(capacity)
    }

    /// Whether [`Prepare::repeated_deletes`] must be proposed next. This is the case after a
    /// closeSession whose paths did not fit into its record.
    ///
    /// Preparing any other request discards the remaining deletes, because that request may
    /// create one of their paths again.
    pub fn has_repeated_deletes(&self) -> bool {
        !self.repeated.is_empty()
    }

    /// Returns the payload of the next multi of repeated deletes, as transaction `zxid` of the
    /// server itself. It must be proposed.
    ///
    /// # Panics
    /// If [`Prepare::has_repeated_deletes`] is false, or if `state` has been replaced since the
    /// close and has a znode at one of the paths.
    pub fn repeated_deletes(&mut self, state: &State, zxid: Zxid, time_ms: i64) -> Bytes {
        self.overlay.settle(state);
        let mut size = Size::new(self.settings.max_txn_bytes);
        size.try_reserve(size::INT);
        let mut deletes = Vec::new();
        while let Some(path) =
            self.repeated.pop_front_if(|path| size.try_reserve(delete_bytes(path)))
        {
            deletes.push(Txn::Delete { op: OpCode::Delete, path: Cow::Owned(path) });
        }
        assert!(!deletes.is_empty(), "a delete is waiting, and each one fits into a transaction");
        for batch in deletes.chunks(PREFETCHED) {
            let mut paths = batch.iter().filter_map(Txn::path);
            state.tree.prefetch(paths.clone());
            let found = paths.any(|path| self.overlay.exists(state, path));
            assert!(!found, "a repeated delete finds no znode");
        }
        if self.repeated.is_empty() {
            self.repeated = VecDeque::new();
        }
        let mut last_parent = None;
        for parent_path in deletes.iter().filter_map(Txn::path).map(parent_of) {
            if last_parent.replace(parent_path) != Some(parent_path) {
                self.overlay.remove_children(state, zxid, parent_path, 0);
            }
        }
        let op = OpCode::Multi.code();
        let request = WriteRequest {
            session: 0,
            cxid: 0,
            op,
            body: &[],
            ids: &[],
            zxid,
            time_ms,
            reads_root_checks: true,
        };
        self.payload(state, &request, Txn::Multi(deletes), &size)
    }
}

/// Turns the empty path list of an encoded closeSession into a null list.
///
/// Apache ZooKeeper logs all ephemerals that a list omits in a single line, which for a million
/// paths can exhaust its heap. With a null list it deletes them silently and still finds the
/// digest.
pub(super) fn with_null_list(payload: &[u8]) -> Bytes {
    const COUNT: std::ops::Range<usize> = 32..36;
    let mut payload = payload.to_vec();
    payload[COUNT].copy_from_slice(&(-1_i32).to_be_bytes());
    payload.into()
}

/// Bytes of a delete inside a multi.
pub(super) fn delete_bytes(path: &str) -> usize {
    size::PART_HEADER + size::string(path)
}

fn parent_of(ephemeral: &str) -> &str {
    path::parent(ephemeral).expect("the root is no ephemeral")
}
