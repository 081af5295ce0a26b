//! Estimates how many znodes a write touches, so that a connection's share can be limited.

use oxkeeper_proto::OpCode;
use oxkeeper_proto::keeper::KeeperWrite;

use super::parse::{Operation, parse};
use crate::Tree;

/// A write that may touch many znodes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct WriteCost {
    /// The operations of a multi, and the descendants that recursive removals find in the tree.
    pub znodes: usize,
    /// Whether the request contains one of ClickHouse Keeper's writes.
    pub uses_keeper: bool,
}

impl WriteCost {
    /// Estimates a request. Descendants are counted only until `enough` znodes are exceeded. An
    /// ordinary single write and a malformed request have the default cost.
    pub fn of(tree: &Tree, op: OpCode, body: &[u8], enough: usize) -> WriteCost {
        if !matches!(op, OpCode::Multi | OpCode::KeeperMulti | OpCode::RemoveRecursive) {
            return WriteCost::default();
        }
        let parts = match parse(op.code(), body) {
            Ok(Operation::Multi(parts)) => parts,
            Ok(write @ Operation::Keeper(_)) => vec![write],
            _ => return WriteCost::default(),
        };
        let mut cost = WriteCost { znodes: parts.len(), uses_keeper: false };
        for part in parts {
            let Operation::Keeper(write) = part else { continue };
            cost.uses_keeper = true;
            if let KeeperWrite::RemoveRecursive { path, .. } = write {
                cost.add_descendants(tree, &path, enough);
            }
        }
        cost
    }

    fn add_descendants(&mut self, tree: &Tree, path: &str, enough: usize) {
        let mut parents = Vec::from_iter(tree.lookup(path));
        while let Some(parent) = parents.pop() {
            self.znodes = self.znodes.saturating_add(tree.child_count(parent) as usize);
            if enough < self.znodes {
                return;
            }
            parents.extend(tree.child_ids(parent).filter(|node| tree.child_count(*node) > 0));
        }
    }
}
