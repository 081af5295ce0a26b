//! The znodes that a report is about: those of a snapshot file or of a tree in memory, all or one
//! subtree.

use std::borrow::Cow;
use std::cell::Cell;
use std::path::Path;

use oxkeeper_proto::snapshot::{NodeRecord, SnapshotSink};
use oxkeeper_proto::{Acl, Zxid};
use oxkeeper_state::State;
use oxkeeper_state::path::contains;

use super::{Damage, read};
use crate::Error;
use crate::files::Kind;
use crate::progress::Progress;

/// The bytes of a snapshot file besides its sessions, ACLs and znodes: the header, the two counts,
/// the end of the znodes, and the seal.
const FRAME_BYTES: u64 = 16 + 8 + 5 + 13;
/// The bytes of a znode in a snapshot file besides its path and its data.
const RECORD_BYTES: u64 = 76;

/// A snapshot file or a tree, and the part of it to read.
#[derive(Debug)]
pub struct Input<'a> {
    origin: Origin<'a>,
    /// The top of the subtree; empty for the root.
    top: &'a str,
    has_top: Cell<bool>,
}

#[derive(Clone, Copy, Debug)]
enum Origin<'a> {
    File(&'a Path),
    Tree(&'a State, &'a str),
}

/// The figures of an [`Input`] that was read to its end.
pub(super) struct Totals {
    pub last_zxid: Option<Zxid>,
    pub stream_bytes: u64,
}

impl<'a> Input<'a> {
    /// A snapshot file, which is streamed.
    pub fn file(path: &'a Path) -> Input<'a> {
        Input { origin: Origin::File(path), top: "", has_top: Cell::new(false) }
    }

    /// A tree in memory. Reports call it `name`.
    pub fn tree(state: &'a State, name: &'a str) -> Input<'a> {
        Input { origin: Origin::Tree(state, name), top: "", has_top: Cell::new(false) }
    }

    /// Limits the input to the znode `path` and its descendants.
    pub fn subtree(self, path: &'a str) -> Input<'a> {
        Input { top: path.trim_end_matches('/'), ..self }
    }

    /// Whether the top of the subtree was among the znodes that have been read.
    pub fn has_subtree(&self) -> bool {
        self.has_top.get()
    }

    /// The name for reports.
    pub fn name(&self) -> String {
        match self.origin {
            Origin::File(path) => path.display().to_string(),
            Origin::Tree(_, name) => name.to_owned(),
        }
    }

    pub(super) fn top(&self) -> &'a str {
        self.top
    }

    /// The zxid of the tree, or the one in the name of the file.
    pub(super) fn zxid(&self) -> Option<Zxid> {
        match self.origin {
            Origin::File(path) => Kind::Snapshot.zxid(path),
            Origin::Tree(state, _) => Some(state.last_zxid()),
        }
    }

    /// Passes all sessions and ACLs and the znodes of the subtree to `sink`, parents first.
    pub(super) fn read(
        &self,
        progress: &dyn Progress,
        sink: &mut impl SnapshotSink,
    ) -> Result<Result<Totals, Damage>, Error> {
        self.read_below(self.top, progress, sink)
    }

    /// Like [`Input::read`], for the subtree `top` instead of the input's own.
    pub(super) fn read_below(
        &self,
        top: &str,
        progress: &dyn Progress,
        sink: &mut impl SnapshotSink,
    ) -> Result<Result<Totals, Damage>, Error> {
        let mut filter = Filter { input: self, top, sink };
        Ok(match self.origin {
            Origin::File(path) => read(path, progress, &mut filter)?
                .map(|info| Totals { last_zxid: info.last_zxid, stream_bytes: info.len }),
            Origin::Tree(state, _) => walk(state, top, &mut filter).map_err(Damage::of_znode),
        })
    }
}

/// Passes a subtree of `state` to `sink`, with the children of each znode sorted by name.
fn walk(state: &State, top: &str, sink: &mut impl SnapshotSink) -> Result<Totals, String> {
    let tree = &state.tree;
    let mut stream_bytes =
        FRAME_BYTES + state.approximate_data_size() + RECORD_BYTES * tree.len() as u64;
    for (id, timeout_ms) in state.sessions() {
        stream_bytes += 12;
        sink.session(id, timeout_ms);
    }
    for (id, acl) in state.acls.entries() {
        sink.acl(id, acl.to_vec());
    }
    let mut path = top.to_owned();
    // Each entry is a znode with the length of its parent's path, which `path` begins with.
    let mut pending = Vec::from_iter(tree.lookup(super::shown(top)).map(|node| (node, None)));
    while let Some((node, parent_len)) = pending.pop() {
        if let Some(parent_len) = parent_len {
            path.truncate(parent_len);
            path.extend(["/", tree.name(node)]);
        }
        let (data, acl, stat) = (tree.data(node), tree.acl(node), tree.persisted(node));
        sink.node(NodeRecord { path: Cow::Borrowed(&path), data, acl, stat })?;
        let mut children: Vec<_> = tree.children(node).collect();
        children.sort_unstable_by_key(|(_, name)| *name);
        pending.extend(children.into_iter().rev().map(|(child, _)| (child, Some(path.len()))));
    }
    Ok(Totals { last_zxid: Some(state.last_zxid()), stream_bytes })
}

/// Drops the znodes outside the subtree `top`.
struct Filter<'a, S> {
    input: &'a Input<'a>,
    top: &'a str,
    sink: &'a mut S,
}

impl<S: SnapshotSink> SnapshotSink for Filter<'_, S> {
    fn session(&mut self, id: i64, timeout_ms: i32) {
        self.sink.session(id, timeout_ms);
    }

    fn acl(&mut self, id: i64, acl: Vec<Acl>) {
        self.sink.acl(id, acl);
    }

    fn node(&mut self, node: NodeRecord<'_>) -> Result<(), String> {
        if node.path == self.input.top {
            self.input.has_top.set(true);
        }
        match self.top.is_empty() || contains(self.top, &node.path) {
            true => self.sink.node(node),
            false => Ok(()),
        }
    }
}
