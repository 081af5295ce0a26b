//! Holds the tree of a snapshot in memory, with children in the order of Apache ZooKeeper's tools.
//! The data of the znodes is kept only on request.

use std::collections::HashMap;
use std::hash::BuildHasher;
use std::path::Path;

use hashbrown::{DefaultHashBuilder, HashTable};
use oxkeeper_proto::Acl;
use oxkeeper_proto::snapshot::{NodeRecord, SnapshotSink, StatPersisted};

use crate::Error;
use crate::java::{sort_as_hash_set, string_hash};
use crate::progress::Progress;
use crate::snapshot::{Damage, read};

/// Buckets of the set in which a znode of the reference has its children.
const CHILDREN: usize = 8;
const QUOTAS: &str = "/zookeeper/quota";
const LIMITS: &str = "/zookeeper_limits";
const STATS: &str = "/zookeeper_stats";
/// No node.
const NONE: u32 = u32::MAX;

/// Which znode: an index in [`Tree::nodes`]. Parents come before their children.
pub type Id = u32;

/// A znode.
#[derive(Debug)]
pub struct Node {
    /// Of its path.
    hash: u64,
    /// Where its name begins in [`Tree::names`].
    name: usize,
    name_len: u32,
    parent: Id,
    first_child: Id,
    last_child: Id,
    /// The next child of its parent.
    next: Id,
    /// Number of children.
    pub children: u32,
    /// Bytes of data.
    pub data_len: u32,
    /// Where its data begins in [`Tree::data`], if data is kept.
    data: usize,
    /// As stored.
    pub stat: StatPersisted,
}

/// Sums over a znode and all below it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Sum {
    /// Znodes.
    pub znodes: u64,
    /// Bytes of data.
    pub bytes: u64,
}

/// All znodes and sessions of a snapshot.
#[derive(Default)]
pub struct Tree {
    /// The root first.
    pub nodes: Vec<Node>,
    names: String,
    data: Vec<u8>,
    with_data: bool,
    by_path: HashTable<Id>,
    hasher: DefaultHashBuilder,
    /// Parent of the last znode and its path: siblings mostly follow each other.
    parent: (Id, String),
    /// Session and timeout in ms, in the order of the file.
    pub sessions: Vec<(i64, i32)>,
    /// Znodes by owner field.
    pub owned: HashMap<i64, u64>,
}

impl SnapshotSink for Tree {
    fn session(&mut self, id: i64, timeout_ms: i32) {
        self.sessions.push((id, timeout_ms));
    }

    fn acl(&mut self, _: i64, _: Vec<Acl>) {}

    fn node(&mut self, node: NodeRecord<'_>) -> Result<(), String> {
        let path = &*node.path;
        let parent = match path.rfind('/') {
            None => NONE,
            Some(slash) => self.parent_at(&path[..slash]).ok_or_else(|| {
                format!("unable to find parent {} of path {path}", &path[..slash])
            })?,
        };
        let id = match self.find(path) {
            Some(id) => id,
            None => self.add(path, parent)?,
        };
        self.nodes[id as usize].stat = node.stat;
        self.set_data(id, node.data.unwrap_or_default());
        if node.stat.ephemeral_owner != 0 {
            *self.owned.entry(node.stat.ephemeral_owner).or_default() += 1;
        }
        Ok(())
    }
}

impl Tree {
    /// Reads a snapshot, with what is wrong with it.
    pub fn read(
        path: &Path,
        with_data: bool,
        progress: &dyn Progress,
    ) -> Result<(Tree, Option<Damage>), Error> {
        let mut tree = Tree { with_data, ..Tree::default() };
        let damage = read(path, progress, &mut tree)?.err();
        tree.count_quotas();
        Ok((tree, damage))
    }

    /// The znode with this path; the root's is empty or `/`.
    pub fn find(&self, path: &str) -> Option<Id> {
        let path = if path == "/" { "" } else { path };
        let hash = self.hasher.hash_one(path);
        self.by_path.find(hash, |id| self.has_path(*id, path)).copied()
    }

    /// Its last name; of the root an empty one.
    pub fn name(&self, id: Id) -> &str {
        let node = &self.nodes[id as usize];
        &self.names[node.name..node.name + node.name_len as usize]
    }

    /// Its path, the root's being empty.
    pub fn label(&self, id: Id) -> String {
        let mut names = Vec::new();
        let mut next = id;
        while next != 0 {
            names.push(self.name(next));
            next = self.nodes[next as usize].parent;
        }
        names.iter().rev().flat_map(|name| ["/", name]).collect()
    }

    /// Its data, if that was asked for.
    pub fn data(&self, id: Id) -> &[u8] {
        let node = &self.nodes[id as usize];
        &self.data[node.data..node.data + node.data_len as usize]
    }

    /// Its children in the order of the reference.
    pub fn children(&self, id: Id) -> Vec<Id> {
        let mut children = Vec::with_capacity(self.nodes[id as usize].children as usize);
        let mut next = self.nodes[id as usize].first_child;
        while next != NONE {
            children.push((string_hash(self.name(next)), next));
            next = self.nodes[next as usize].next;
        }
        sort_as_hash_set(&mut children, CHILDREN, |(hash, _)| *hash);
        children.into_iter().map(|(_, id)| id).collect()
    }

    /// Sums over every znode and all below it.
    pub fn sums(&self) -> Vec<Sum> {
        let own = |node: &Node| Sum { znodes: 1, bytes: node.data_len.into() };
        let mut sums: Vec<Sum> = self.nodes.iter().map(own).collect();
        for id in (1..self.nodes.len()).rev() {
            let (below, parent) = (sums[id], self.nodes[id].parent as usize);
            sums[parent].znodes += below.znodes;
            sums[parent].bytes += below.bytes;
        }
        sums
    }

    /// How many names the path of each znode has.
    pub fn depths(&self) -> Vec<u32> {
        let mut depths = vec![0; self.nodes.len()];
        for id in 1..self.nodes.len() {
            depths[id] = depths[self.nodes[id].parent as usize] + 1;
        }
        depths
    }

    fn parent_at(&mut self, path: &str) -> Option<Id> {
        if self.parent.1 != path || self.nodes.is_empty() {
            self.parent = (self.find(path)?, path.to_owned());
        }
        Some(self.parent.0)
    }

    fn add(&mut self, path: &str, parent: Id) -> Result<Id, String> {
        let id = u32::try_from(self.nodes.len()).ok().filter(|id| *id != NONE);
        let id = id.ok_or("more than 4 billion znodes")?;
        if (id == 0) != (parent == NONE) {
            return Err(format!(
                "the znode {path:?} is out of place: a snapshot starts with its only root"
            ));
        }
        let name = path.rfind('/').map_or("", |slash| &path[slash + 1..]);
        let hash = self.hasher.hash_one(path);
        self.nodes.push(Node {
            hash,
            name: self.names.len(),
            name_len: name.len() as u32,
            parent,
            first_child: NONE,
            last_child: NONE,
            next: NONE,
            children: 0,
            data_len: 0,
            data: 0,
            stat: StatPersisted::default(),
        });
        self.names.push_str(name);
        if parent != NONE {
            let above = &mut self.nodes[parent as usize];
            above.children += 1;
            let last = std::mem::replace(&mut above.last_child, id);
            match last {
                NONE => above.first_child = id,
                last => self.nodes[last as usize].next = id,
            }
        }
        let nodes = &self.nodes;
        self.by_path.insert_unique(hash, id, |id| nodes[*id as usize].hash);
        Ok(id)
    }

    fn set_data(&mut self, id: Id, data: &[u8]) {
        let node = &mut self.nodes[id as usize];
        node.data_len = data.len() as u32;
        if self.with_data {
            node.data = self.data.len();
            self.data.extend_from_slice(data);
        }
    }

    fn has_path(&self, id: Id, path: &str) -> bool {
        let (mut next, mut rest) = (id, path);
        while next != 0 {
            let before = rest.strip_suffix(self.name(next)).and_then(|rest| rest.strip_suffix('/'));
            let Some(before) = before else { return false };
            (next, rest) = (self.nodes[next as usize].parent, before);
        }
        rest.is_empty()
    }

    /// The reference counts anew, when it loads a tree, what each quota is about.
    pub(super) fn count_quotas(&mut self) {
        let Some(quotas) = self.find(QUOTAS) else { return };
        let mut open = vec![quotas];
        let mut limited = Vec::new();
        while let Some(id) = open.pop() {
            let children = self.children(id);
            if children.is_empty() {
                let path = self.label(id);
                if let Some(end) = path.find(LIMITS).filter(|_| path.ends_with(LIMITS)) {
                    limited.push(path[QUOTAS.len()..end].to_owned());
                }
            }
            open.extend(children);
        }
        if limited.is_empty() {
            return;
        }
        let sums = self.sums();
        for path in limited {
            let Some(stats) = self.find(&format!("{QUOTAS}{path}{STATS}")) else { continue };
            let Sum { znodes, bytes } =
                self.find(&path).map_or(Sum::default(), |id| sums[id as usize]);
            self.set_data(stats, format!("count={znodes},bytes={bytes}").as_bytes());
        }
    }
}
