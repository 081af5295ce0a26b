//! The part of the backup that is restored: the subtree and its ancestors.

use std::cell::RefCell;
use std::collections::HashMap;
use std::rc::Rc;

use oxkeeper_client::Acl;
use oxkeeper_state::stand_in::summary_of;
use oxkeeper_state::{NodeId, OwnerKind, State};

use super::paths::{Paths, ROOT};
use super::temporary;
use super::value::Value;
use crate::acl::{CLOSED_ACL, or_open};
use crate::path::{is_system, join};

/// A znode of the backup.
#[derive(Clone, Debug)]
pub struct Saved {
    /// The data, or its hash.
    pub data: Value,
    /// The ACL to restore, without temporary entries.
    pub acl: Rc<Vec<Acl>>,
    /// Whether the znode is persistent, ephemeral, a container, or has a TTL.
    pub kind: OwnerKind,
    /// The zxid of its creation.
    pub czxid: i64,
    /// The time of its creation, in ms since 1970.
    pub ctime: i64,
    pub(super) aversion: i32,
    /// The lowest sequence number that the backup does not show as issued.
    pub next_sequence: u32,
}

/// The znodes to restore. All parts of the restore name a znode by its index in `paths`.
#[derive(Debug)]
pub struct Subtree {
    /// The paths of `saved`, followed by those that were only found on the servers.
    pub paths: RefCell<Paths>,
    /// The ancestors from the root down, and then the subtree depth first, sorted by name.
    pub saved: Vec<Saved>,
    /// The index of the subtree's top. The ancestors before it are created if they are missing,
    /// but never changed.
    pub top: usize,
    /// The last transaction before the restored point.
    pub zxid: i64,
}

impl Subtree {
    /// Copies the subtree of `top` and its ancestors from an abridged tree, without `/zookeeper`.
    pub fn collect(state: &State, top: NodeId) -> Subtree {
        let tree = &state.tree;
        let mut line: Vec<_> = std::iter::successors(Some(top), |it| tree.parent(*it)).collect();
        let (mut paths, mut acls) = (Paths::default(), HashMap::new());
        let mut saved = Vec::with_capacity(line.len() + tree.descendants_count(top) as usize);
        let top = line.len() - 1;
        let mut todo = Vec::from_iter(line.pop().map(|root| (root, ROOT as u32)));
        while let Some((node, parent)) = todo.pop() {
            let at = match saved.is_empty() {
                true => ROOT,
                false => paths.add(parent as usize, tree.name(node)),
            };
            let (stat, id) = (tree.persisted(node), tree.acl(node));
            let acl = acls.entry(id).or_insert_with(|| Rc::new(restorable(state.acls.get(id))));
            saved.push(Saved {
                data: Value::of_summary(tree.data(node).map(summary_of)),
                acl: Rc::clone(acl),
                kind: tree.owner_kind(node),
                czxid: stat.czxid,
                ctime: stat.ctime,
                aversion: stat.aversion,
                next_sequence: stat.cversion.try_into().unwrap_or(0),
            });
            if let Some(towards_top) = line.pop() {
                todo.push((towards_top, at as u32));
                continue;
            }
            let first = todo.len();
            let children =
                tree.children(node).filter(|(_, name)| at != ROOT || !is_system(&join("/", name)));
            todo.extend(children.map(|(child, _)| (child, at as u32)));
            todo[first..].sort_unstable_by(|one, other| tree.name(other.0).cmp(tree.name(one.0)));
        }
        Subtree { paths: RefCell::new(paths), saved, top, zxid: state.last_zxid().0 }
    }

    /// The absolute path of a znode.
    pub fn path(&self, at: usize) -> String {
        self.paths.borrow().path(at)
    }

    /// Raises the counter of the znode at `path`, if the backup has it, to `next`.
    pub fn raise_counter(&mut self, path: &str, next: i32) {
        if let Some(saved) = self.paths.get_mut().find(path).and_then(|at| self.saved.get_mut(at)) {
            saved.next_sequence = saved.next_sequence.max(next.try_into().unwrap_or(0));
        }
    }
}

/// The ACL that a znode gets if the backup has `stored` for it.
fn restorable(stored: Option<&[Acl]>) -> Vec<Acl> {
    match stored {
        None => CLOSED_ACL.to_vec(),
        // The point may lie within an earlier restore, or after one that was killed.
        Some(acl) => temporary::removed_from(acl).unwrap_or_else(|| or_open(acl.to_vec())),
    }
}
