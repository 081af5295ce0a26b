//! Builds a state from a snapshot, node by node as the snapshot is read.
//!
//! Source: `docs/spec/storage-formats.md` 6.2, 7.5.

use foldhash::quality::FixedState;
use hashbrown::HashMap;
use oxkeeper_proto::snapshot::{NodeRecord, SnapshotSink};
use oxkeeper_proto::{Acl, SessionId, Zxid};

use crate::apply::split_path;
use crate::digest::node_digest;
use crate::exactness::Trust;
use crate::state::{CONFIG_NODE, Options, State};
use crate::tree::{AddedTwice, NewNode, NodeId, Tree};

fn added_twice(tree: &Tree, twice: AddedTwice) -> String {
    format!("znode {:?} occurs twice in the snapshot", tree.path(twice.0))
}

/// Receives the body of a snapshot; [`StateLoader::finish`] gives the state.
#[derive(Debug)]
pub struct StateLoader {
    pub(crate) state: State,
    root_seen: bool,
    /// The largest zxid of a transaction that has left a trace in a stat.
    newest: Zxid,
    /// The path of the node that was loaded last.
    path: String,
    /// The last node and its ancestors, each with the length of its path. One of them is usually
    /// the parent of the next node.
    line: Vec<(usize, NodeId)>,
    /// A cache of recently used parents that were not in `line`, by path.
    parents: HashMap<Box<str>, NodeId, FixedState>,
}

/// Maximum number of entries in the cache of parents. A full cache is cleared.
const PARENTS: usize = 4096;
/// A parent with a longer path is not remembered, or the paths could take as much as the tree.
const MAX_PARENT_BYTES: usize = 1024;

impl StateLoader {
    /// Creates an empty loader. See [`State::new`] for `seed`.
    pub fn new(seed: u64, options: Options) -> StateLoader {
        let mut state = State::bare(seed, options);
        state.tree.begin_load();
        let parents = HashMap::with_hasher(FixedState::with_seed(seed));
        let line = vec![(0, Tree::ROOT)];
        StateLoader {
            state,
            root_seen: false,
            newest: Zxid::ZERO,
            path: String::new(),
            line,
            parents,
        }
    }

    /// Returns the state after `zxid`, which is the snapshot's name or the zxid of a SNAP packet.
    /// The error says what the snapshot lacks.
    ///
    /// The snapshot is treated as fuzzy with an unknown end. Digests are therefore compared only
    /// from the first equal one on, unless [`State::expect_digest`] gives the end.
    pub fn finish(self, zxid: Zxid) -> Result<State, String> {
        let mut state = self.finish_for_replay(zxid)?;
        state.tree.end_start();
        state.trust = Trust::Unknown;
        Ok(state)
    }

    /// The state of a snapshot file, ready for the replay of the log, which
    /// [`crate::tree::Tree::end_start`] must follow. It is presumed to be exact once the replay has
    /// reached every zxid in its stats.
    pub(crate) fn finish_for_replay(self, zxid: Zxid) -> Result<State, String> {
        if !self.root_seen {
            return Err("the snapshot has no root znode".to_owned());
        }
        let mut state = self.state;
        state.tree.flush_load().map_err(|twice| added_twice(&state.tree, twice))?;
        state.tree.end_load();
        state.recount_quotas();
        state.acls.drop_unused();
        state.last_zxid = zxid;
        state.trust = Trust::Presumed { newest: self.newest };
        Ok(state)
    }

    fn root(&mut self, node: &NodeRecord<'_>) -> Result<(), String> {
        if std::mem::replace(&mut self.root_seen, true) {
            return Err("the snapshot has two root znodes".to_owned());
        }
        let tree = &mut self.state.tree;
        tree.set_data(Tree::ROOT, node.data);
        tree.set_acl(Tree::ROOT, node.acl);
        tree.update_stat(Tree::ROOT, |stat| *stat = node.stat);
        Ok(())
    }

    fn child(&mut self, node: &NodeRecord<'_>) -> Result<(), String> {
        let path = &*node.path;
        let wrong = |what: &str| Err(format!("znode {path:?} in the snapshot {what}"));
        let Some((parent_path, name)) = split_path(path) else {
            return wrong("has an invalid path");
        };
        if !self.root_seen {
            return wrong("comes before the root");
        }
        let Some(parent) = self.parent(parent_path)? else {
            return wrong("has no parent");
        };
        let new = NewNode { name, data: node.data, acl: node.acl, stat: node.stat };
        let id = self.state.tree.insert_loading(parent, &new);
        self.path.push_str(&path[parent_path.len()..]);
        self.line.push((path.len(), id));
        self.state.register_owner(id, node.stat.ephemeral_owner);
        self.state.path_bytes += path.len() as u64;
        Ok(())
    }
}

impl StateLoader {
    /// Finds the parent node at `path`, and makes it the last entry of `self.line`.
    fn parent(&mut self, path: &str) -> Result<Option<NodeId>, String> {
        if self.path.as_bytes().starts_with(path.as_bytes())
            && let Ok(at) = self.line.binary_search_by_key(&path.len(), |(len, _)| *len)
        {
            self.line.truncate(at + 1);
            self.path.truncate(path.len());
            return Ok(Some(self.line[at].1));
        }
        let found = match self.parents.get(path) {
            Some(known) => *known,
            None => {
                let tree = &mut self.state.tree;
                tree.flush_load().map_err(|twice| added_twice(tree, twice))?;
                let Some(found) = tree.lookup(path) else { return Ok(None) };
                if self.parents.len() == PARENTS {
                    self.parents.clear();
                }
                if path.len() <= MAX_PARENT_BYTES {
                    self.parents.insert(path.into(), found);
                }
                found
            }
        };
        self.path.clear();
        self.path.push_str(path);
        // The root stays.
        self.line.truncate(1);
        self.line.push((path.len(), found));
        Ok(Some(found))
    }
}

impl SnapshotSink for StateLoader {
    fn session(&mut self, id: SessionId, timeout_ms: i32) {
        self.state.sessions.insert(id, timeout_ms);
        self.state.ending.loaded(id, timeout_ms);
    }

    fn acl(&mut self, id: i64, acl: Vec<Acl>) {
        self.state.acls.restore(id, acl.into());
    }

    fn node(&mut self, node: NodeRecord<'_>) -> Result<(), String> {
        let digest = if self.state.options.digests { Self::digest_of(&node) } else { 0 };
        self.node_digested(node, digest)
    }

    fn digest_of(node: &NodeRecord<'_>) -> u64 {
        node_digest(&node.path, node.data, &node.stat)
    }

    fn node_digested(&mut self, node: NodeRecord<'_>, digest: u64) -> Result<(), String> {
        if node.path.is_empty() {
            self.root(&node)?
        } else {
            self.child(&node)?
        }
        let newest = Zxid(node.stat.czxid.max(node.stat.mzxid).max(node.stat.pzxid));
        self.state.highest_earlier_zxid = self.state.highest_earlier_zxid.max(newest);
        // The mzxid of the configuration node is a version, which no transaction needs to have.
        if newest > self.newest && node.path != CONFIG_NODE {
            self.newest = newest;
        }
        self.state.acls.reserve(node.acl);
        self.state.acls.retain(node.acl);
        if self.state.options.digests {
            self.state.digest = self.state.digest.wrapping_add(digest);
            self.state.offsets.add(&node.path, self.state.hashed_len(node.data), digest);
        }
        Ok(())
    }
}
