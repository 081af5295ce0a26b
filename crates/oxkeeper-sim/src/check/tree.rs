//! A server's tree beside the model of it.

use oxkeeper_state::{OwnerKind, State, Tree};

use crate::check::model::{Model, Owner};

/// The difference of two states whose znodes are equal.
pub const SESSIONS_DIFFER: &str = "the sessions differ";

/// The tree's digest with the sessions, which are not part of it and must be the same everywhere, too.
pub fn digest(state: &State) -> u64 {
    let sessions = state.sessions().map(|(id, timeout_ms)| {
        (id as u64 ^ timeout_ms as u64).wrapping_mul(0x9e37_79b9_7f4a_7c15)
    });
    sessions.fold(state.digest(), u64::wrapping_add)
}

/// How the state differs from what the model is now; `None`: in nothing.
pub fn difference(state: &State, model: &Model) -> Option<String> {
    difference_at(state, model, i64::MAX)
}

/// How the state differs from what the model was after `zxid`, or `None` if it does not.
pub fn difference_at(state: &State, model: &Model, zxid: i64) -> Option<String> {
    let tree = &state.tree;
    let mut open = vec![Tree::ROOT];
    let mut count = 0;
    while let Some(node) = open.pop() {
        open.extend(tree.children(node).map(|(child, _)| child));
        let path = tree.path(node);
        let path = if path.is_empty() { "/" } else { &path };
        // Each server writes the configuration itself.
        if path == "/zookeeper/config" {
            continue;
        }
        count += 1;
        let Some(right) = model.at(path, zxid) else {
            return Some(format!("{path} is there, where nothing is right"));
        };
        let owner = match tree.owner_kind(node) {
            OwnerKind::None => Owner::Nobody,
            OwnerKind::Container => Owner::Container,
            OwnerKind::Ttl { ttl_ms } => Owner::Ttl(ttl_ms),
            OwnerKind::Ephemeral(session) => Owner::Session(session),
        };
        let (data, stat) = (tree.data(node), tree.stat(node));
        if (data, owner) != (right.data.as_deref(), right.owner) || stat != right.stat() {
            return Some(format!(
                "{path} is {data:?} {owner:?} {stat:?}, where {right:?} is right"
            ));
        }
        if state.acls.get(tree.acl(node)) != Some(&*right.acl) {
            return Some(format!("{path} has another ACL than {:?}", right.acl));
        }
    }
    if count != model.all_at(zxid).count() {
        let missing = model.all_at(zxid).find(|(path, _)| tree.lookup(path).is_none());
        return Some(format!("{} is missing", missing.map_or("nothing", |(path, _)| path)));
    }
    (!state.sessions().eq(model.sessions_at(zxid))).then(|| SESSIONS_DIFFER.to_owned())
}
