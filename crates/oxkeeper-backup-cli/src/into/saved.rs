//! The part of the backup that is restored: the subtree and its ancestors.

use std::collections::HashMap;
use std::sync::LazyLock;

use oxkeeper_admin::migrate::trees::is_system;
use oxkeeper_client::Acl;
use oxkeeper_state::{NodeId, OwnerKind, State, Tree};

/// Replaces an ACL that the backup lacks. Only the super user can access such a znode.
pub static CLOSED_ACL: LazyLock<[Acl; 1]> = LazyLock::new(|| [Acl::new(0, "world", "anyone")]);
/// Replaces an empty ACL, which allows everything but which no server accepts from a client.
static OPEN_ACL: LazyLock<Vec<Acl>> = LazyLock::new(Acl::open_unsafe);

/// A znode of the backup.
#[derive(Clone, Debug)]
pub struct Saved<'a> {
    pub path: String,
    /// The index of its parent in the list of [`collect`]. The root has none.
    pub parent: Option<usize>,
    /// Whether it lies above the subtree. It is then created if it is missing, but never changed.
    pub is_ancestor: bool,
    pub data: Option<&'a [u8]>,
    pub acl: &'a [Acl],
    pub kind: OwnerKind,
    pub czxid: i64,
    pub ctime: i64,
    pub aversion: i32,
    /// The lowest sequence number that the backup does not show as issued.
    pub next_sequence: u32,
}

/// Lists the ancestors of `top` and its subtree, each parent before its children. `/zookeeper` is
/// left out.
pub fn collect(state: &State, top: NodeId) -> Vec<Saved<'_>> {
    let tree = &state.tree;
    let saved = |node: NodeId, path: String, parent: Option<usize>, is_ancestor: bool| {
        let stat = tree.persisted(node);
        let acl = match state.acls.get(tree.acl(node)) {
            None => &CLOSED_ACL[..],
            Some([]) => &OPEN_ACL[..],
            Some(acl) => acl,
        };
        Saved {
            path,
            parent,
            is_ancestor,
            data: tree.data(node),
            acl,
            kind: tree.owner_kind(node),
            czxid: stat.czxid,
            ctime: stat.ctime,
            aversion: stat.aversion,
            next_sequence: stat.cversion.try_into().unwrap_or(0),
        }
    };
    let mut list = Vec::new();
    for node in ancestors(tree, top) {
        list.push(saved(node, tree.path(node), list.len().checked_sub(1), true));
    }
    let mut todo = vec![(top, tree.path(top), list.len().checked_sub(1))];
    while let Some((node, path, parent)) = todo.pop() {
        let mut children: Vec<_> = tree.children(node).collect();
        children.sort_unstable_by_key(|(_, name)| *name);
        for (child, name) in children.into_iter().rev() {
            let path = child_path(&path, name);
            if !is_system(&path) {
                todo.push((child, path, Some(list.len())));
            }
        }
        list.push(saved(node, path, parent, false));
    }
    list
}

/// The ancestors of `node`, from the root down.
fn ancestors(tree: &Tree, node: NodeId) -> impl Iterator<Item = NodeId> {
    let upwards = std::iter::successors(tree.parent(node), |node| tree.parent(*node));
    upwards.collect::<Vec<_>>().into_iter().rev()
}

/// The path of the child `name` of `parent`.
pub fn child_path(parent: &str, name: &str) -> String {
    [parent.trim_end_matches('/'), "/", name].concat()
}

/// Raises the counters of `list` to those in `later`, which maps paths to next sequence numbers.
pub fn raise_counters(list: &mut [Saved<'_>], later: &HashMap<String, i32>) {
    for saved in list {
        let next = later.get(&saved.path).and_then(|next| u32::try_from(*next).ok());
        saved.next_sequence = saved.next_sequence.max(next.unwrap_or(0));
    }
}
