//! Checks one request step by step, in the same order as Apache ZooKeeper.
//!
//! Every operation makes all its checks before its first change; only a multi has changes to roll
//! back. Source of the orders: `docs/spec/client-protocol.md` 8, 9.

use std::borrow::Cow;
use std::collections::VecDeque;

use oxkeeper_proto::client::{AclEntry, perms};
use oxkeeper_proto::txn::Txn;
use oxkeeper_proto::{Acl, ErrorCode, OpCode, Zxid};

use super::overlay::{Overlay, Record};
use super::parse::Operation;
use super::size::{self, Excess, Size};
use super::{PrepareSettings, SessionCheck, WriteRequest, reap};
use crate::ending::ENDING_TIMEOUT_MS;
use crate::quota::{self, Exceeded, Track};
use crate::state::CONFIG_NODE;
use crate::{State, acl, path};

/// A request that is being turned into a transaction.
pub(super) struct Attempt<'a> {
    pub(super) overlay: &'a mut Overlay,
    /// Receives the path on which a quota has refused the request.
    pub(super) over_quota: &'a mut Option<String>,
    /// The limit of a quota that it exceeds.
    pub(super) exceeded: &'a mut Option<Box<Exceeded>>,
    /// Receives the ephemeral znode that is in the way of a create, and its owner.
    pub(super) occupied: &'a mut Option<(String, oxkeeper_proto::SessionId)>,
    /// Receives the parent that has no sequence number left for a create.
    pub(super) exhausted: &'a mut Option<String>,
    /// Receives the reason for a NoAuth.
    pub(super) denial: &'a mut Option<Box<acl::Denial>>,
    pub(super) state: &'a State,
    pub(super) request: &'a WriteRequest<'a>,
    pub(super) settings: &'a PrepareSettings,
    pub(super) session: SessionCheck,
    /// Bytes of the transaction so far.
    pub(super) size: Size,
    /// Set by a closeSession whose paths do not fit: the paths whose deletes must be repeated.
    pub(super) unlisted: Option<VecDeque<String>>,
}

impl Attempt<'_> {
    /// Checks `operation`, and records its changes in the overlay. An error changes nothing.
    pub(super) fn operation<'b>(&mut self, operation: Operation<'b>) -> Result<Txn<'b>, ErrorCode> {
        match operation {
            Operation::Create(create) => self.create(create),
            Operation::Delete { path, version } => self.delete(path, version),
            Operation::DeleteContainer { path } => self.delete_container(path),
            Operation::SetData { path, data, version } => {
                self.set_data(path.unwrap_or_default(), data, version)
            }
            Operation::SetAcl { path, acl, version } => self.set_acl(path, acl, version),
            Operation::Check { path, version } => {
                self.check(path.ok_or(ErrorCode::MarshallingError)?, version)
            }
            Operation::Keeper(write) => self.keeper_alone(write),
            Operation::Multi(parts) => self.multi(parts),
            Operation::BadMulti => Err(ErrorCode::MarshallingError),
            // An ensemble whose members can change uses `Prepare::prepare_reconfig` instead.
            Operation::Reconfig if self.settings.nothing_to_reconfigure => {
                self.check_session(false)?;
                Err(ErrorCode::Unimplemented)
            }
            Operation::Reconfig => Err(ErrorCode::ReconfigDisabled),
            Operation::CreateSession { timeout_ms } => {
                self.size.reserve(size::INT)?;
                // With `minSessionTimeout=0` a client may ask for the timeout of an ending session.
                let timeout_ms = if timeout_ms == ENDING_TIMEOUT_MS { 1 } else { timeout_ms };
                Ok(Txn::CreateSession { timeout_ms })
            }
            Operation::CloseSession => Ok(self.close_session()),
        }
    }

    pub(super) fn zxid(&self) -> Zxid {
        self.request.zxid
    }

    /// Checks that the session is alive and has not moved. With `ephemeral`, it must also be
    /// global.
    pub(super) fn check_session(&self, ephemeral: bool) -> Result<(), ErrorCode> {
        if self.overlay.is_closing(self.request.session) {
            return Err(ErrorCode::SessionExpired);
        }
        if ephemeral { self.session.ephemeral } else { self.session.any }
    }

    pub(super) fn get(&self, path: &str) -> Result<Record, ErrorCode> {
        self.overlay.get(self.state, path).ok_or(ErrorCode::NoNode)
    }

    /// Whether the requester has one of the permissions `wanted` on a znode.
    pub(super) fn may(&self, record: &Record, wanted: i32) -> bool {
        acl::permits_node(
            &self.settings.auth,
            record.acl.list(self.state),
            wanted,
            self.request.ids,
        )
    }

    /// Fails with NoAuth, and notes the reason, unless [`Self::may`] holds for the znode `path`.
    pub(super) fn permit(
        &mut self,
        path: &str,
        record: &Record,
        wanted: i32,
    ) -> Result<(), ErrorCode> {
        if self.may(record, wanted) {
            return Ok(());
        }
        std::hint::cold_path();
        *self.denial = Some(Box::new(acl::Denial { path: path.to_owned(), wanted }));
        Err(ErrorCode::NoAuth)
    }

    /// Returns the ACL to store. Expansion stops as soon as the list cannot fit into the
    /// transaction, which bounds the memory that a short request can take.
    pub(super) fn expand(
        &mut self,
        entries: Option<&[AclEntry<'_>]>,
    ) -> Result<Vec<Acl>, ErrorCode> {
        let (auth, ids) = (&self.settings.auth, self.request.ids);
        let expanded = acl::expand(auth, entries, ids, self.size.left())?;
        expanded.ok_or_else(|| self.size.refuse(Excess::Acl))
    }

    pub(super) fn delete<'b>(
        &mut self,
        path: Option<Cow<'b, str>>,
        version: i32,
    ) -> Result<Txn<'b>, ErrorCode> {
        self.check_session(false)?;
        let path = path.ok_or(ErrorCode::MarshallingError)?;
        if path::is_protected(&path) {
            return Err(ErrorCode::BadArguments);
        }
        let (parent_path, _) = path::split(&path).ok_or(ErrorCode::BadArguments)?;
        let parent = self.get(parent_path)?;
        self.permit(parent_path, &parent, perms::DELETE)?;
        let node = self.get(&path)?;
        check_version(node.stat.version, version)?;
        if node.children > 0 {
            return Err(ErrorCode::NotEmpty);
        }
        self.size.reserve(size::string(&path))?;
        self.remove(parent_path, parent, &path, &node);
        Ok(Txn::Delete { op: OpCode::Delete, path })
    }

    /// Prepares the server's deletion of a container or TTL node, after checking again that it is
    /// due.
    fn delete_container<'b>(&mut self, path: Cow<'b, str>) -> Result<Txn<'b>, ErrorCode> {
        if path::is_protected(&path) {
            return Err(ErrorCode::BadArguments);
        }
        let (parent_path, _) = path::split(&path).ok_or(ErrorCode::BadArguments)?;
        let node = self.get(&path)?;
        if node.children > 0 {
            return Err(ErrorCode::NotEmpty);
        }
        let kind = self.state.tree.owner_rules().kind(node.stat.ephemeral_owner);
        let (now_ms, never_used_ms) = (self.request.time_ms, self.settings.reap_never_used_ms);
        if !reap::is_due(kind, &node.stat, now_ms, never_used_ms) || self.is_top(&path) {
            return Err(ErrorCode::BadVersion);
        }
        let parent = self.get(parent_path)?;
        self.size.reserve(size::string(&path))?;
        self.remove(parent_path, parent, &path, &node);
        Ok(Txn::Delete { op: OpCode::DeleteContainer, path })
    }

    /// Deletes a node; the parent's create counter stays.
    pub(super) fn remove(&mut self, parent_path: &str, parent: Record, path: &str, node: &Record) {
        let zxid = self.zxid();
        let mut changed = parent.clone();
        changed.children -= 1;
        changed.stat.pzxid = changed.stat.pzxid.max(zxid.0);
        self.overlay.put(zxid, path, Some(node), None);
        self.overlay.put(zxid, parent_path, Some(&parent), Some(changed));
    }

    fn set_data<'b>(
        &mut self,
        path: Cow<'b, str>,
        data: Option<&'b [u8]>,
        version: i32,
    ) -> Result<Txn<'b>, ErrorCode> {
        self.check_session(false)?;
        if !path::is_valid(&path) {
            return Err(ErrorCode::BadArguments);
        }
        let node = self.get(&path)?;
        self.permit(&path, &node, perms::WRITE)?;
        if !quota::accepts(&path, data) {
            return Err(ErrorCode::BadArguments);
        }
        let len = data.map_or(0, <[u8]>::len);
        self.check_quota(&path, 0, len as i64 - node.data_len as i64)?;
        check_version(node.stat.version, version)?;
        self.size.reserve(size::string(&path) + size::buffer(data) + size::INT)?;
        let mut changed = node.clone();
        changed.data_len = len;
        changed.prefix = self.overlay.prefix(&path, data);
        changed.stat.version = self.next(node.stat.version);
        changed.stat.mzxid = self.zxid().0;
        changed.stat.mtime = self.request.time_ms;
        let version = changed.stat.version;
        self.overlay.put(self.zxid(), &path, Some(&node), Some(changed));
        Ok(Txn::SetData { op: OpCode::SetData, path, data, version })
    }

    /// The version after this one.
    fn next(&self, version: i32) -> i32 {
        match version.wrapping_add(1) {
            -1 if self.settings.versions_skip_any => 0,
            next => next,
        }
    }

    /// Writes the new membership into `/zookeeper/config`.
    pub(super) fn reconfig<'b>(&mut self, text: &'b [u8]) -> Result<Txn<'b>, ErrorCode> {
        let node = self.get(CONFIG_NODE)?;
        self.permit(CONFIG_NODE, &node, perms::WRITE)?;
        if text.len() > size::MAX_CONFIG_BYTES {
            return Err(self.size.refuse(Excess::Config));
        }
        let record = size::string(CONFIG_NODE) + size::buffer(Some(text)) + size::INT;
        self.size.reserve(size::NEXT_LEADER + record)?;
        let mut changed = node.clone();
        changed.data_len = text.len();
        changed.stat.version = -1;
        changed.stat.mzxid = self.zxid().0;
        changed.stat.mtime = self.request.time_ms;
        self.overlay.put(self.zxid(), CONFIG_NODE, Some(&node), Some(changed));
        let (op, path) = (OpCode::Reconfig, CONFIG_NODE.into());
        Ok(Txn::SetData { op, path, data: Some(text), version: -1 })
    }

    fn set_acl<'b>(
        &mut self,
        path: Cow<'b, str>,
        entries: Option<Vec<AclEntry<'b>>>,
        version: i32,
    ) -> Result<Txn<'b>, ErrorCode> {
        self.check_session(false)?;
        if !path::is_valid(&path) {
            return Err(ErrorCode::BadArguments);
        }
        let acl = self.expand(entries.as_deref())?;
        let node = self.get(&path)?;
        self.permit(&path, &node, perms::ADMIN)?;
        check_version(node.stat.aversion, version)?;
        let acl = self.acl_to_set(&path, entries.as_deref(), acl);
        self.size.reserve(size::string(&path) + size::acl(&acl) + size::INT)?;
        let mut changed = node.clone();
        changed.acl = self.overlay.new_acl(self.zxid(), &acl);
        changed.stat.aversion = self.next(node.stat.aversion);
        let version = changed.stat.aversion;
        self.overlay.put(self.zxid(), &path, Some(&node), Some(changed));
        Ok(Txn::SetAcl { path, acl, version })
    }

    fn check<'b>(&mut self, path: Cow<'b, str>, version: i32) -> Result<Txn<'b>, ErrorCode> {
        self.check_session(false)?;
        if !path::is_valid(&path) {
            return Err(ErrorCode::BadArguments);
        }
        let node = self.get(&path)?;
        self.permit(&path, &node, perms::READ)?;
        check_version(node.stat.version, version)?;
        self.size.reserve(size::string(&path) + size::INT)?;
        Ok(Txn::Check { path, version: self.next(node.stat.version) })
    }

    /// Prepares a multi, in which each operation sees the effects of the earlier ones.
    ///
    /// If one fails, all are rolled back, and that operation and each later one get an error entry.
    /// A `MarshallingError`, such as for a null id, fails the request as a whole, as in Apache
    /// ZooKeeper.
    fn multi<'b>(&mut self, parts: Vec<Operation<'b>>) -> Result<Txn<'b>, ErrorCode> {
        let count = parts.len();
        let mut txns = Vec::with_capacity(count);
        let mut failed = None;
        self.size.reserve(size::INT)?;
        self.overlay.begin();
        for (index, part) in parts.into_iter().enumerate() {
            let before = self.size.used();
            if let Err(code) = self.part(part, &mut txns) {
                self.size.release_to(before);
                failed = Some(code);
                // A failed multi has one record for each operation, also for a recursive removal.
                if txns.len() != index {
                    txns = vec![Txn::Error(0); index];
                }
                break;
            }
        }
        match failed {
            None => self.overlay.commit(),
            Some(_) => self.overlay.roll_back(),
        }
        match failed {
            None => Ok(Txn::Multi(txns)),
            Some(ErrorCode::MarshallingError) => Err(ErrorCode::MarshallingError),
            Some(code) => self.failed_multi(txns, code, count),
        }
    }

    /// Appends the records of one operation of a multi.
    fn part<'b>(&mut self, part: Operation<'b>, txns: &mut Vec<Txn<'b>>) -> Result<(), ErrorCode> {
        self.size.reserve(size::PART_HEADER)?;
        if let Operation::Keeper(write) = part {
            return self.keeper(write, txns);
        }
        let txn = self.operation(part)?;
        txns.push(self.for_old_members(txn));
        Ok(())
    }

    /// Builds the record of a multi of `count` operations, of which the one after `txns` has
    /// failed.
    fn failed_multi<'b>(
        &mut self,
        mut txns: Vec<Txn<'b>>,
        code: ErrorCode,
        count: usize,
    ) -> Result<Txn<'b>, ErrorCode> {
        let errors = (count - txns.len()) * size::ERROR_PART;
        if self.size.excess.is_some() || !self.size.try_reserve(errors) {
            // The operations before the failed one are never applied, and their result is error 0.
            // Logging that result in their place gives the same reply from a short record.
            txns.fill(Txn::Error(0));
            self.size.clear();
            self.size.reserve(size::INT + count * size::ERROR_PART)?;
        }
        txns.push(Txn::Error(code.code()));
        txns.resize(count, Txn::Error(ErrorCode::RuntimeInconsistency.code()));
        Ok(Txn::Multi(txns))
    }

    fn for_old_members<'b>(&self, mut txn: Txn<'b>) -> Txn<'b> {
        if let Txn::Create(create) = &mut txn
            && create.op == OpCode::Create2
            && self.settings.multi_create2_as_create
        {
            create.op = OpCode::Create;
        }
        txn
    }

    /// Notes an exceeded limit, and fails if it is a hard one. Writes in flight are not counted.
    pub(super) fn check_quota(
        &mut self,
        path: &str,
        count: i64,
        bytes: i64,
    ) -> Result<(), ErrorCode> {
        if !self.settings.enforce_quota {
            return Ok(());
        }
        let Some(quota) = self.state.quota_of(path) else { return Ok(()) };
        let track = |path: &str| {
            let node = self.state.tree.lookup(path)?;
            Some(Track::parse(self.state.tree.data(node).unwrap_or_default()))
        };
        let Some(limits) = track(&quota::limits_path(quota)) else { return Ok(()) };
        let counts = count != 0 && (limits.count > -1 || limits.count_hard() > -1);
        let weighs = bytes != 0 && (limits.bytes > -1 || limits.bytes_hard() > -1);
        if !counts && !weighs {
            return Ok(());
        }
        let Some(used) = track(&quota::stats_path(quota)) else { return Ok(()) };
        // Sums wrap around, as in Apache ZooKeeper.
        let count = counts.then(|| used.count.wrapping_add(count));
        let bytes = weighs.then(|| used.bytes.wrapping_add(bytes));
        let exceeds = |unit, usage: Option<i64>, limit_name, limit: i64| {
            let usage = usage.filter(|usage| limit > -1 && *usage > limit)?;
            Some(Box::new(Exceeded { path: quota.to_owned(), unit, usage, limit_name, limit }))
        };
        let hard = exceeds("count", count, "hardCountLimit", limits.count_hard())
            .or_else(|| exceeds("bytes", bytes, "hardByteLimit", limits.bytes_hard()));
        let is_refused = hard.is_some();
        *self.exceeded = hard
            .or_else(|| exceeds("count", count, "softCountLimit", limits.count))
            .or_else(|| exceeds("bytes", bytes, "softByteLimit", limits.bytes))
            .or_else(|| self.exceeded.take());
        if is_refused {
            *self.over_quota = Some(path.to_owned());
            return Err(ErrorCode::QuotaExceeded);
        }
        Ok(())
    }
}

/// -1 matches every version; other negative numbers are compared as they are.
pub(super) fn check_version(stored: i32, expected: i32) -> Result<(), ErrorCode> {
    if expected == -1 || expected == stored { Ok(()) } else { Err(ErrorCode::BadVersion) }
}
