//! Lists the children that a znode will have when all proposals are applied.

use std::collections::BTreeSet;
use std::sync::Arc;

use oxkeeper_proto::Zxid;

use super::{Overlay, Record};
use crate::State;

/// The paths that have a record in the overlay, sorted so that siblings are adjacent. Only
/// recursive removals need it, so it is built on demand and dropped when they are applied.
#[derive(Debug)]
pub(super) struct SiblingIndex {
    /// Pairs of a path's number of slashes and the path.
    paths: BTreeSet<(usize, Arc<str>)>,
    /// The last transaction that has used the index.
    pub used_by: Zxid,
}

fn key(path: Arc<str>) -> (usize, Arc<str>) {
    (path.bytes().filter(|byte| *byte == b'/').count(), path)
}

impl SiblingIndex {
    /// Notes whether `path` has a record from now on.
    pub fn update(&mut self, path: &Arc<str>, has_record: bool) {
        match has_record {
            true => self.paths.insert(key(path.clone())),
            false => self.paths.remove(&key(path.clone())),
        };
    }
}

impl Overlay {
    /// Returns the children of `parent`, which is at `path` and is not the root, for transaction
    /// `zxid`. It returns only some of them if their paths have more than `max_bytes` in total.
    pub(in crate::prepare) fn children(
        &mut self,
        state: &State,
        zxid: Zxid,
        path: &str,
        parent: &Record,
        max_bytes: usize,
    ) -> Vec<(String, Record)> {
        let (tree, count) = (&state.tree, parent.children as usize);
        // If the znode was deleted and created again, none of the tree's children is left.
        let stored = tree.lookup(path).filter(|it| tree.persisted(*it).czxid == parent.stat.czxid);
        let is_removed = self.removed.contains_key(path) || self.is_removed(path);
        let (mut children, mut bytes) = (Vec::with_capacity(count), 0);
        for (node, name) in stored.into_iter().flat_map(|stored| tree.children(stored)) {
            let child = [path, "/", name].concat();
            let record = match self.nodes.get(&*child) {
                Some(entry) => entry.record.clone(),
                None if is_removed || self.is_hidden(state, node) => None,
                None => Some(self.load(state, node, &child)),
            };
            if let Some(record) = record {
                bytes += child.len();
                children.push((child, record));
            }
            if children.len() == count || max_bytes < bytes {
                return children;
            }
        }
        let index = self.siblings.get_or_insert_with(|| {
            let present = self.nodes.iter().filter(|(_, entry)| entry.record.is_some());
            SiblingIndex { paths: present.map(|(it, _)| key(it.clone())).collect(), used_by: zxid }
        });
        index.used_by = zxid;
        let first = key([path, "/"].concat().into());
        for (depth, child) in index.paths.range(first.clone()..) {
            let name = child.strip_prefix(&*first.1).filter(|_| *depth == first.0);
            let Some(name) = name.filter(|_| bytes <= max_bytes) else { break };
            if stored.is_none_or(|stored| tree.child(stored, name).is_none()) {
                let record =
                    self.nodes[child].record.clone().expect("an indexed path has a record");
                bytes += child.len();
                children.push((child.to_string(), record));
            }
        }
        debug_assert!(children.len() == count || max_bytes < bytes, "{path} has {count} children");
        children
    }
}
