//! Estimates what a write would add to the state, so that the guard can judge it.
//!
//! The estimate uses the applied state and assumes that the write succeeds, so any member can make
//! it. Source: `docs/spec/guard.md` 3.

use std::collections::BTreeMap;

use oxkeeper_proto::client::{AclEntry, Id};
use oxkeeper_proto::jute::DEFAULT_MAX_BUFFER;
use oxkeeper_proto::keeper::KeeperWrite;

use super::parse::{Operation, parse};
use crate::auth::AuthSettings;
use crate::memory::{parent_of, subtree_of};
use crate::{State, Tree, acl};

/// The effect of one write request on the live bytes.
#[derive(Debug, Default)]
pub struct Growth {
    /// The added bytes. They are negative if the state shrinks.
    pub bytes: i64,
    /// The further bytes of the stats that it expands, by changing znodes for the first time.
    pub stat_bytes: i64,
    /// The name of the top-level znode of its first change.
    pub subtree: Option<String>,
    /// The number of operations, if the request is a multi.
    pub operations: Option<usize>,
    /// Whether it does more than to delete, to check, or to change sessions or members.
    pub stores: bool,
    /// Whether it deletes a znode that is missing, has another version, or has children left.
    pub may_fail: bool,
    /// Whether it consists only of checks, like the write with which a holder confirms its lock.
    pub only_checks: bool,
}

impl Growth {
    /// Estimates a request. One that is malformed has no effect.
    pub fn of(state: &State, auth: &AuthSettings, op: i32, body: &[u8], ids: &[Id]) -> Growth {
        let Ok(operation) = parse(op, body) else { return Growth::default() };
        let (growth, changed) = Default::default();
        let mut estimate = Estimate { state, auth, ids, growth, changed, acl_bytes: 0 };
        estimate.operation(&operation);
        Growth { only_checks: only_checks(&operation), ..estimate.growth }
    }
}

struct Estimate<'a> {
    state: &'a State,
    auth: &'a AuthSettings,
    ids: &'a [Id],
    growth: Growth,
    /// The data lengths after the earlier operations of a multi; `None` for a deleted znode.
    changed: BTreeMap<&'a str, Option<usize>>,
    /// The encoded size of the ACLs that were expanded so far, which bounds the work.
    acl_bytes: usize,
}

fn only_checks(operation: &Operation<'_>) -> bool {
    match operation {
        Operation::Multi(parts) => parts.iter().all(only_checks),
        Operation::Keeper(KeeperWrite::CheckNotExists(_) | KeeperWrite::CheckStat(..))
        | Operation::Check { .. } => true,
        _ => false,
    }
}

fn znode_bytes(path: &str, data_len: usize) -> usize {
    Tree::NODE_BYTES + path.rsplit('/').next().map_or(0, str::len) + data_len
}

impl<'a> Estimate<'a> {
    fn operation(&mut self, operation: &'a Operation<'_>) {
        match operation {
            Operation::Create(it) => {
                let path = it.path.as_deref().unwrap_or_default();
                self.create(path, it.data, it.acl.as_deref(), it.flags);
            }
            Operation::Keeper(KeeperWrite::CreateIfNotExists(it)) => {
                self.create(&it.path, it.data, it.acl.as_deref(), it.flags);
            }
            Operation::SetData { path, data, .. } => {
                self.set_data(path.as_deref().unwrap_or_default(), data.map_or(0, <[u8]>::len));
            }
            Operation::SetAcl { path, acl, .. } => {
                let State { tree, acls, .. } = self.state;
                let freed = tree.lookup(path).map_or(0, |node| acls.freed_bytes(tree.acl(node)));
                let added = self.added_acl_bytes(acl.as_deref());
                self.rewrite(path, added, freed);
            }
            Operation::Delete { path, version } => {
                let path = path.as_deref().unwrap_or_default();
                // The earlier operations of a multi may have deleted the children.
                self.growth.may_fail |= !self.can_delete(path, *version, self.changed.len());
                self.delete(path);
            }
            Operation::Keeper(KeeperWrite::RemoveRecursive { path, .. }) => self.delete(path),
            // It frees nothing if the znode has children or another version, and still succeeds.
            Operation::Keeper(KeeperWrite::TryRemove(it)) => {
                match self.can_delete(&it.path, it.version, 0) {
                    true => self.delete(&it.path),
                    false => drop(self.changed.insert(&it.path, None)),
                }
            }
            Operation::Multi(parts) => {
                self.growth.operations = Some(parts.len());
                parts.iter().for_each(|part| self.operation(part));
            }
            Operation::Keeper(KeeperWrite::CheckNotExists(_) | KeeperWrite::CheckStat(..))
            | Operation::Check { .. }
            | Operation::DeleteContainer { .. }
            | Operation::BadMulti
            | Operation::Reconfig
            | Operation::CreateSession { .. }
            | Operation::CloseSession => {}
        }
    }

    fn create(
        &mut self,
        path: &'a str,
        data: Option<&[u8]>,
        acl: Option<&[AclEntry<'_>]>,
        flags: i32,
    ) {
        let is_sequential = matches!(flags, 2 | 3 | 6);
        let len = data.map_or(0, <[u8]>::len);
        self.growth.stores = true;
        if !is_sequential {
            // Applications rely on NodeExists when they make sure that a path exists.
            if self.data_len(path).is_some() {
                return;
            }
            self.changed.insert(path, Some(len));
        }
        let added = znode_bytes(path, len) + self.added_acl_bytes(acl);
        self.add(parent_of(path), added, 0);
    }

    fn set_data(&mut self, path: &'a str, len: usize) {
        // A missing znode counts as empty, because its create may be in flight.
        self.rewrite(path, len, self.data_len(path).unwrap_or(0));
        self.changed.insert(path, Some(len));
    }

    fn rewrite(&mut self, path: &str, added: usize, freed: usize) {
        let tree = &self.state.tree;
        self.growth.stores = true;
        self.growth.stat_bytes += tree.lookup(path).map_or(0, |node| tree.stat_growth(node)) as i64;
        self.add(path, added, freed);
    }

    fn can_delete(&self, path: &str, version: i32, max_children: usize) -> bool {
        let tree = &self.state.tree;
        tree.lookup(path).map(|node| tree.stat(node)).is_some_and(|stat| {
            stat.num_children as usize <= max_children && [-1, stat.version].contains(&version)
        })
    }

    fn delete(&mut self, path: &'a str) {
        let freed = self.data_len(path).map_or(0, |len| znode_bytes(path, len));
        self.add(parent_of(path), 0, freed);
        self.changed.insert(path, None);
    }

    fn data_len(&self, path: &str) -> Option<usize> {
        let tree = &self.state.tree;
        let applied = || Some(tree.data(tree.lookup(path)?).map_or(0, <[u8]>::len));
        self.changed.get(path).copied().unwrap_or_else(applied)
    }

    fn added_acl_bytes(&mut self, entries: Option<&[AclEntry<'_>]>) -> usize {
        const MAX_BYTES: usize = 2 * DEFAULT_MAX_BUFFER;
        if self.acl_bytes == MAX_BYTES {
            return 0;
        }
        match acl::expand(self.auth, entries, self.ids, MAX_BYTES - self.acl_bytes) {
            Ok(Some(list)) => {
                self.acl_bytes += acl::encoded_len(&list);
                self.state.acls.added_bytes(&list)
            }
            // The request is invalid or has huge ACLs, so its further lists are not expanded.
            other => {
                self.acl_bytes = MAX_BYTES;
                other.map_or(0, |_| MAX_BYTES)
            }
        }
    }

    fn add(&mut self, path: &str, added: usize, freed: usize) {
        self.growth.subtree.get_or_insert_with(|| subtree_of(path).to_owned());
        self.growth.bytes += added as i64 - freed as i64;
    }
}
