//! The checks, effects and log records of ClickHouse Keeper's writes, by
//! `docs/spec/keeper-extensions.md` 3.
//!
//! The specification leaves open the order in which a subtree is deleted, and which of its errors
//! comes first. The model takes the choice that the logged transaction shows, if it is allowed.

use std::collections::BTreeSet;

use oxkeeper_proto::txn::Txn;
use oxkeeper_proto::{Encode, ErrorCode, OpCode, Stat};

use super::{Attempt, CREATE, DELETE, READ, ensure, version_fits};
use crate::check::model::{Owner, split};
use crate::check::size::{delete_bytes, longest};
use crate::clients::keeper::KeeperWrite;
use crate::clients::ops::{Create, Mode, Op};

/// The position of an operation in its request and in the transaction.
#[derive(Clone, Copy)]
pub(super) struct Position<'a> {
    /// The operations of the request, up to and including this one.
    pub ops: &'a [Op],
    /// The number of records that the earlier operations have made.
    pub records: usize,
}

impl Attempt<'_> {
    /// Returns the transaction and the reply body of a write outside a multi.
    pub(super) fn keeper_alone<'a>(
        &mut self,
        op: &'a Op,
        write: &'a KeeperWrite,
    ) -> Result<(Txn<'a>, Vec<u8>), ErrorCode> {
        let position = Position { ops: std::slice::from_ref(op), records: 0 };
        let (mut records, body) = self.keeper(write, position)?;
        let is_single = matches!(records[..], [Txn::Create(_) | Txn::Delete { .. }]);
        Ok((if is_single { records.remove(0) } else { Txn::Multi(records) }, body))
    }

    /// Applies a write to the model. Returns its records and the body of its result.
    pub(super) fn keeper<'a>(
        &mut self,
        write: &'a KeeperWrite,
        position: Position<'_>,
    ) -> Result<(Vec<Txn<'a>>, Vec<u8>), ErrorCode> {
        match write {
            KeeperWrite::CreateIfNotExists(Create { mode: Mode::Ephemeral, .. }) => {
                self.standing.ephemeral?;
            }
            _ => self.standing.any?,
        }
        let (mut records, mut body) = (Vec::new(), Vec::new());
        match write {
            KeeperWrite::CheckNotExists { path, version } => {
                if let Some(node) = self.model.get(path) {
                    self.permit(node, READ)?;
                    ensure(*version != -1 && *version != node.version, ErrorCode::NodeExists)?;
                }
            }
            KeeperWrite::CreateIfNotExists(create) => {
                records.extend(self.create_if_absent(create)?);
                create.path.encode(&mut body);
            }
            KeeperWrite::RemoveRecursive { path, limit } => {
                records = self.remove_recursive(path, *limit, position)?;
            }
            KeeperWrite::CheckStat { path, version, stat } => {
                let node = self.node(path)?;
                self.permit(&node, READ)?;
                version_fits(node.version, *version)?;
                ensure(stat_fits(&node.stat(), stat), ErrorCode::BadVersion)?;
            }
            KeeperWrite::TryRemove { path, version } => match self.delete(path, *version) {
                Ok((delete, _)) => records.push(delete),
                Err(ErrorCode::NoNode | ErrorCode::BadVersion | ErrorCode::NotEmpty) => {}
                Err(code) => return Err(code),
            },
        }
        if records.is_empty() {
            let path = if self.model.get(write.path()).is_some() { write.path() } else { "/" };
            records.push(Txn::Check { path: path.into(), version: 0 });
        }
        Ok((records, body))
    }

    fn create_if_absent<'a>(&mut self, create: &'a Create) -> Result<Option<Txn<'a>>, ErrorCode> {
        let is_simple = matches!(create.mode, Mode::Plain | Mode::Ephemeral) && !create.sequential;
        if is_simple && self.model.get(&create.path).is_some() {
            return Ok(None);
        }
        let parent = self.node(split(&create.path).0)?;
        self.permit(&parent, CREATE)?;
        ensure(!matches!(parent.owner, Owner::Session(_)), ErrorCode::NoChildrenForEphemerals)?;
        ensure(is_simple, ErrorCode::BadArguments)?;
        self.create(create).map(|(txn, _)| Some(txn))
    }

    fn remove_recursive<'a>(
        &mut self,
        top: &str,
        limit: u32,
        position: Position<'_>,
    ) -> Result<Vec<Txn<'a>>, ErrorCode> {
        ensure(top != "/", ErrorCode::BadArguments)?;
        let Some(parent) = self.model.get(split(top).0) else { return Ok(Vec::new()) };
        self.permit(parent, DELETE)?;
        let Some(node) = self.model.get(top) else { return Ok(Vec::new()) };
        let below: Vec<_> = self.model.descendants(top, i64::MAX).collect();
        let bytes: usize = below.iter().map(|(path, _)| delete_bytes(path)).sum();
        let too_many = !below.is_empty() && (limit as usize) < 1 + below.len();
        let longest = longest(position.ops) + self.descendant_bytes + bytes;
        let may_not_fit = !below.is_empty() && self.rules.max_txn_bytes < longest;
        let is_logged = self.logs_error(position.ops.len() - 1, ErrorCode::NotEmpty);
        ensure(!(is_logged && (too_many || may_not_fit)), ErrorCode::NotEmpty)?;
        self.permit(node, DELETE)?;
        below.iter().try_for_each(|(_, node)| self.permit(node, DELETE))?;
        ensure(!too_many, ErrorCode::NotEmpty)?;

        // In reverse order of paths, children come before their parents.
        let mut paths: Vec<_> = below.iter().rev().map(|(path, _)| (*path).to_owned()).collect();
        paths = self.logged_order(&paths, position.records).unwrap_or(paths);
        paths.push(top.to_owned());
        self.descendant_bytes += bytes;
        let delete = |path: String| {
            self.model.delete(self.zxid, &path, &mut self.changes);
            Txn::Delete { op: OpCode::Delete, path: path.into() }
        };
        Ok(paths.into_iter().map(delete).collect())
    }

    /// The order of `paths` in the logged records from index `first` on. Returns `None` unless
    /// these records delete exactly those znodes, each before its parent.
    fn logged_order(&self, paths: &[String], first: usize) -> Option<Vec<String>> {
        let mut left: BTreeSet<&str> = paths.iter().map(String::as_str).collect();
        let mut order = Vec::new();
        for record in self.logged.get(first..first + paths.len())? {
            let Txn::Delete { path, .. } = record else { return None };
            if !left.remove(&**path) || left.iter().any(|other| split(other).0 == path) {
                return None;
            }
            order.push(path.to_string());
        }
        Some(order)
    }
}

/// Whether each field of `pattern` is -1 or equals that of `stat`.
fn stat_fits(stat: &Stat, pattern: &Stat) -> bool {
    let longs = |it: &Stat| [it.czxid, it.mzxid, it.ctime, it.mtime, it.ephemeral_owner, it.pzxid];
    let ints = |it: &Stat| [it.version, it.cversion, it.aversion, it.data_length, it.num_children];
    let fields = |it: &Stat| longs(it).into_iter().chain(ints(it).map(i64::from));
    fields(stat).zip(fields(pattern)).all(|(field, wanted)| wanted == -1 || wanted == field)
}
