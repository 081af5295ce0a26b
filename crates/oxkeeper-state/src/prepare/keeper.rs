//! Turns ClickHouse Keeper's writes into Apache ZooKeeper's transaction records.
//!
//! A write that changes nothing becomes a check record, which every server applies without looking
//! at the tree. A recursive removal becomes one delete record for each znode, with the top last.
//! Source: `docs/spec/keeper-extensions.md` 3.

use std::borrow::Cow;

use oxkeeper_proto::client::{CheckRequest, CreateRequest, DeleteRequest, perms};
use oxkeeper_proto::jute::DEFAULT_MAX_BUFFER;
use oxkeeper_proto::keeper::KeeperWrite;
use oxkeeper_proto::txn::Txn;
use oxkeeper_proto::{ErrorCode, OpCode, Stat};

use super::attempt::{Attempt, check_version};
use super::overlay::Record;
use super::parse::Create;
use super::size;
use crate::{OwnerKind, path};

/// A recursive removal never makes a transaction longer than the default limit. While
/// `jute.maxbuffer` is being raised, a tiny request could otherwise shut out the Apache ZooKeeper
/// members that still have the default. This also bounds the time for which a removal delays other
/// clients.
const MAX_REMOVAL_TXN_BYTES: usize = 2 * DEFAULT_MAX_BUFFER;

impl Attempt<'_> {
    /// Prepares a write outside a multi.
    pub(super) fn keeper_alone<'b>(
        &mut self,
        write: KeeperWrite<'b>,
    ) -> Result<Txn<'b>, ErrorCode> {
        self.size.reserve(size::INT + size::PART_HEADER)?;
        let mut records = Vec::new();
        self.keeper(write, &mut records)?;
        // A check record is valid only inside a multi.
        let is_plain = matches!(records[..], [Txn::Create(_) | Txn::Delete { .. }]);
        Ok(if is_plain { records.remove(0) } else { Txn::Multi(records) })
    }

    /// Appends the records of a write, for the first of which a header is reserved already. On an
    /// error it appends none, and changes nothing.
    pub(super) fn keeper<'b>(
        &mut self,
        write: KeeperWrite<'b>,
        records: &mut Vec<Txn<'b>>,
    ) -> Result<(), ErrorCode> {
        let is_ephemeral =
            matches!(write, KeeperWrite::CreateIfNotExists(CreateRequest { flags: 1, .. }));
        self.check_session(is_ephemeral)?;
        let path = write.path().clone();
        if !path::is_valid(&path) {
            return Err(ErrorCode::BadArguments);
        }
        let before = records.len();
        match write {
            KeeperWrite::CheckNotExists(check) => self.check_not_exists(&check)?,
            KeeperWrite::CheckStat(check, stat) => self.check_stat(&check, &stat)?,
            KeeperWrite::CreateIfNotExists(create) => records.extend(self.create_absent(create)?),
            KeeperWrite::TryRemove(delete) => records.extend(self.try_remove(delete)?),
            KeeperWrite::RemoveRecursive { path, limit } => {
                self.remove_recursive(&path, limit, records)?;
            }
        }
        if records.len() == before {
            records.push(self.without_effect(path)?);
        }
        Ok(())
    }

    /// Returns the record of a write without effect, which is a check that always holds.
    ///
    /// ClickHouse's converter repeats each logged multi as a request, with the versions lowered by
    /// one, and silently drops it if a check fails. So the check needs a znode that exists, and the
    /// version 0, which becomes "any version".
    fn without_effect<'b>(&mut self, path: Cow<'b, str>) -> Result<Txn<'b>, ErrorCode> {
        let uses_root = self.request.reads_root_checks && !self.overlay.exists(self.state, &path);
        let path = if uses_root { Cow::Borrowed("/") } else { path };
        self.size.reserve(size::string(&path) + size::INT)?;
        Ok(Txn::Check { path, version: 0 })
    }

    fn check_not_exists(&mut self, check: &CheckRequest<'_>) -> Result<(), ErrorCode> {
        let Ok(node) = self.get(&check.path) else { return Ok(()) };
        self.permit(&check.path, &node, perms::READ)?;
        match check_version(node.stat.version, check.version) {
            Ok(()) => Err(ErrorCode::NodeExists),
            Err(_) => Ok(()),
        }
    }

    fn check_stat(&mut self, check: &CheckRequest<'_>, expected: &Stat) -> Result<(), ErrorCode> {
        let node = self.get(&check.path)?;
        self.permit(&check.path, &node, perms::READ)?;
        check_version(node.stat.version, check.version)?;
        let rules = self.state.tree.owner_rules();
        let actual = rules.client_stat(&node.stat, node.data_len, node.children);
        let mut pairs = fields(expected).into_iter().zip(fields(&actual));
        let fits = pairs.all(|(expected, actual)| expected == -1 || expected == actual);
        if fits { Ok(()) } else { Err(ErrorCode::BadVersion) }
    }

    fn create_absent<'b>(
        &mut self,
        request: CreateRequest<'b>,
    ) -> Result<Option<Txn<'b>>, ErrorCode> {
        let CreateRequest { path, data, acl, flags } = request;
        // Only a persistent or an ephemeral znode, without a sequence number.
        let has_valid_flags = matches!(flags, 0 | 1);
        // ClickHouse sends this for every ancestor of a path, also below a read-only root. No
        // permission is needed, because `exists` tells any client whether a znode is there.
        if has_valid_flags && self.overlay.exists(self.state, &path) {
            return Ok(None);
        }
        let parent_path = path::parent(&path).unwrap_or("/");
        let parent = self.get(parent_path)?;
        self.permit(parent_path, &parent, perms::CREATE)?;
        let kind = self.state.tree.owner_rules().kind(parent.stat.ephemeral_owner);
        if matches!(kind, OwnerKind::Ephemeral(_)) {
            return Err(ErrorCode::NoChildrenForEphemerals);
        }
        if !has_valid_flags {
            return Err(ErrorCode::BadArguments);
        }
        let create = Create { op: OpCode::Create, path: Some(path), data, acl, flags, ttl_ms: -1 };
        self.create(create).map(Some)
    }

    fn try_remove<'b>(&mut self, request: DeleteRequest<'b>) -> Result<Option<Txn<'b>>, ErrorCode> {
        match self.delete(Some(request.path), request.version) {
            Err(ErrorCode::NoNode | ErrorCode::BadVersion | ErrorCode::NotEmpty) => Ok(None),
            other => other.map(Some),
        }
    }

    fn remove_recursive(
        &mut self,
        top: &str,
        limit: u32,
        records: &mut Vec<Txn<'_>>,
    ) -> Result<(), ErrorCode> {
        let parent_path = path::parent(top).filter(|_| !path::is_protected(top));
        let parent_path = parent_path.ok_or(ErrorCode::BadArguments)?;
        let Ok(parent) = self.get(parent_path) else { return Ok(()) };
        self.permit(parent_path, &parent, perms::DELETE)?;
        let Ok(node) = self.get(top) else { return Ok(()) };
        self.size.reserve(size::string(top))?;
        let nodes = self.subtree(top, node, limit as usize)?;
        // The parents inside the subtree need no update, because they are deleted too.
        self.overlay.remove_descendants(self.zxid(), top, &nodes[1..]);
        self.remove(parent_path, parent, top, &nodes[0].1);
        let paths = nodes.into_iter().rev().map(|(path, _)| Cow::Owned(path));
        records.extend(paths.map(|path| Txn::Delete { op: OpCode::Delete, path }));
        Ok(())
    }

    /// Returns the znodes of a subtree level by level, and reserves the deletes of all but the top.
    /// Fails with `NotEmpty` if they are more than `limit` or do not fit into the transaction.
    fn subtree(
        &mut self,
        top: &str,
        node: Record,
        limit: usize,
    ) -> Result<Vec<(String, Record)>, ErrorCode> {
        let mut nodes = vec![(top.to_owned(), node)];
        let mut next = 0;
        while let Some((path, node)) = nodes.get(next) {
            next += 1;
            self.permit(path, node, perms::DELETE)?;
            let count = node.children as usize;
            if count == 0 {
                continue;
            }
            let left = self.size.left().min(MAX_REMOVAL_TXN_BYTES.saturating_sub(self.size.used()));
            // This lower bound keeps the work within what a transaction can hold.
            let least_bytes = size::PART_HEADER + size::string(path) + "/x".len();
            if limit < nodes.len() + count || left / least_bytes < count {
                return Err(ErrorCode::NotEmpty);
            }
            let children = self.overlay.children(self.state, self.zxid(), path, node, left);
            let bytes: usize =
                children.iter().map(|(path, _)| size::PART_HEADER + size::string(path)).sum();
            if children.len() < count || left < bytes {
                return Err(ErrorCode::NotEmpty);
            }
            self.size.reserve(bytes)?;
            nodes.extend(children);
        }
        Ok(nodes)
    }
}

fn fields(stat: &Stat) -> [i64; 11] {
    let Stat { czxid, mzxid, ctime, mtime, ephemeral_owner, pzxid, .. } = *stat;
    let Stat { version, cversion, aversion, data_length, num_children, .. } = *stat;
    let [a, b, c, d, e] = [version, cversion, aversion, data_length, num_children].map(i64::from);
    [czxid, mzxid, ctime, mtime, ephemeral_owner, pzxid, a, b, c, d, e]
}
