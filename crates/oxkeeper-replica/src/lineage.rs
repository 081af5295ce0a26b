//! Detects whether two trees come from unrelated histories.
//!
//! A directory of Apache ZooKeeper has no ensemble id, and every new ensemble uses the same zxids.
//! Only the znodes show whether such a directory belongs to a leader's ensemble.
//! Source: `docs/spec/quorum-protocol.md` 4.3.

use oxkeeper_state::{NodeId, State, Tree};

/// Whether a client has created a top-level znode that is not ephemeral.
pub fn has_client_znodes(state: &State) -> bool {
    top_level(state).any(|(node, _)| state.session(state.tree.owner(node)).is_none())
}

/// Whether `theirs` cannot be a later state of the history that has led to `ours`.
///
/// One common session or top-level znode is enough to count as related, because the end of our log
/// may be uncommitted. With nothing in common, `theirs` can be a later state only if it has deleted
/// every top-level znode that `ours` ever had. The root's cversion and pzxid in `theirs` show
/// whether there were enough deletions, and whether they came late enough.
pub fn are_unrelated(ours: &State, theirs: &State) -> bool {
    let creation = |state: &State, node| {
        let stat = state.tree.persisted(node);
        (stat.czxid, stat.ctime)
    };
    let is_shared = |(node, name)| {
        let same_name = theirs.tree.child(Tree::ROOT, name);
        same_name.is_some_and(|other| creation(theirs, other) == creation(ours, node))
    };
    if !has_client_znodes(ours)
        || top_level(ours).any(is_shared)
        || ours.sessions().any(|(session, _)| theirs.session(session).is_some())
    {
        return false;
    }
    // The stored cversion counts the children that were created.
    let [our_root, their_root] = [ours, theirs].map(|state| state.tree.persisted(Tree::ROOT));
    let deleted = i64::from(their_root.cversion) - top_level(theirs).count() as i64;
    deleted < i64::from(our_root.cversion) || their_root.pzxid <= our_root.pzxid
}

/// The children of the root that clients have created.
fn top_level(state: &State) -> impl Iterator<Item = (NodeId, &str)> {
    state.tree.children(Tree::ROOT).filter(|(_, name)| *name != "zookeeper")
}
