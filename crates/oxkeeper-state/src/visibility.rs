//! Decides which znode names the monitoring interfaces may show to a caller without a login.
//!
//! Such a caller sees a path only if a client without any identity could find it with `ls`: every
//! ancestor that exists lets everybody read. Source: `docs/spec/diagnostics.md`, "Hidden paths".

use std::collections::BTreeMap;

use oxkeeper_proto::client::perms;

use crate::auth::AuthSettings;
use crate::{AclId, NodeId, State, Tree, acl};

/// The paths of one state that one caller may see.
///
/// Check a path under the same hold of the state's lock in which it was read. Otherwise its
/// protected ancestor may be gone.
#[derive(Debug)]
pub struct Visibility<'a> {
    state: &'a State,
    settings: &'a AuthSettings,
    is_authorized: bool,
    /// The ACLs that were checked so far. A client can make one very long.
    readable: BTreeMap<AclId, bool>,
}

impl<'a> Visibility<'a> {
    /// A caller that `is_authorized` sees all paths.
    pub fn new(state: &'a State, settings: &'a AuthSettings, is_authorized: bool) -> Self {
        Visibility { state, settings, is_authorized, readable: BTreeMap::new() }
    }

    /// Whether the caller may see `path`. It may be any text, because a client can watch any.
    pub fn shows(&mut self, path: &str) -> bool {
        path == "/" || self.shows_children(path.rsplit_once('/').map_or("", |(parent, _)| parent))
    }

    /// Whether the caller may see `path` and the names of its children.
    pub fn shows_children(&mut self, path: &str) -> bool {
        if self.is_authorized {
            return true;
        }
        let tree = &self.state.tree;
        let mut names = path.split('/').filter(|name| !name.is_empty());
        let mut nodes =
            std::iter::successors(Some(Tree::ROOT), |node| tree.child(*node, names.next()?));
        self.settings.enforcement_met(&[]) && nodes.all(|node| self.is_readable(node))
    }

    fn is_readable(&mut self, node: NodeId) -> bool {
        let (id, acls) = (self.state.tree.acl(node), &self.state.acls);
        let check = || acl::permits_node(self.settings, acls.get(id), perms::READ, &[]);
        *self.readable.entry(id).or_insert_with(check)
    }
}

#[cfg(test)]
mod tests {
    use oxkeeper_proto::Acl;

    use super::*;
    use crate::{NewNode, OPEN_ACL};

    /// Everybody may read `/open` and `/closed/inner`, but not `/closed`.
    fn state() -> State {
        let mut state = State::new(1);
        let closed = [Acl::new(perms::ALL, "digest", "a:b"), Acl::new(30, "world", "anyone")];
        let closed = state.acls.intern(&closed);
        let mut insert = |parent, name, acl| {
            let node = NewNode { name, data: None, acl, stat: Default::default() };
            state.tree.insert(parent, &node).unwrap()
        };
        insert(Tree::ROOT, "open", OPEN_ACL);
        let parent = insert(Tree::ROOT, "closed", closed);
        insert(parent, "inner", OPEN_ACL);
        state
    }

    #[test]
    fn a_path_is_hidden_if_any_ancestor_cannot_be_listed() {
        let (state, settings) = (state(), AuthSettings::default());
        let mut visibility = Visibility::new(&state, &settings, false);
        for path in ["/", "", "odd", "/open/a", "/closed", "/missing/closed/a"] {
            assert!(visibility.shows(path), "{path}");
        }
        for path in ["/closed/a", "/closed/inner/a", "/closed/a/b", "closed/a", "//closed//a/"] {
            assert!(!visibility.shows(path), "{path}");
            assert!(Visibility::new(&state, &settings, true).shows(path), "{path}");
        }
        assert!(visibility.shows_children("/open") && !visibility.shows_children("/closed"));
    }

    #[test]
    fn the_settings_count_as_they_do_for_a_client() {
        let skips = AuthSettings { skip_acl: true, ..AuthSettings::default() };
        assert!(Visibility::new(&state(), &skips, false).shows("/closed/a"));
        let enforces = AuthSettings { enforced_schemes: vec!["sasl".to_owned()], ..skips };
        assert!(!Visibility::new(&state(), &enforces, false).shows("/open"));
    }
}
