//! What a write must do, by `docs/spec/client-protocol.md` 8, 9 and 14: the transaction that it becomes
//! on top of the history before it, its effects on the model, and its reply.

mod keeper;

use std::rc::Rc;

use oxkeeper_proto::client::MultiHeader;
use oxkeeper_proto::extensions::copying::counter_in;
use oxkeeper_proto::txn::{CreateMode, CreateTxn, Txn};
use oxkeeper_proto::{Acl, Encode, ErrorCode, OpCode};

use crate::check::lockdown;
use crate::check::model::{Change, Model, Node, Owner, split};
use crate::check::quota::{limits_path, number, stats_path};
use crate::check::size::{list_fits, longest};
use crate::clients::ops::{AclChoice, BEN, Create, Mode, Op};
use keeper::Position;

/// May read data and children.
pub const READ: i32 = 1;
const WRITE: i32 = 2;
const CREATE: i32 = 4;
const DELETE: i32 = 8;
/// May change the list of permissions.
pub const ADMIN: i32 = 16;

/// Settings of the ensemble that decide whether a write succeeds.
#[derive(Clone, Copy, Debug, Default)]
pub struct Rules {
    /// `extendedTypesEnabled`.
    pub extended_types: bool,
    /// `enforceQuota`.
    pub enforce_quota: bool,
    /// Maximum bytes of a transaction.
    pub max_txn_bytes: usize,
    /// `closeSessionTxn.enabled`.
    pub lists_ephemerals: bool,
}

/// Whether a session may write, or the error that it gets.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Standing {
    /// For every write but the creation of an ephemeral znode.
    pub any: Result<(), ErrorCode>,
    /// For the creation of an ephemeral znode.
    pub ephemeral: Result<(), ErrorCode>,
}

impl Standing {
    /// The session may do everything.
    pub const GOOD: Standing = Standing { any: Ok(()), ephemeral: Ok(()) };

    /// Every write fails with `code`.
    pub fn refused(code: ErrorCode) -> Standing {
        Standing { any: Err(code), ephemeral: Err(code) }
    }

    /// Only the creation of an ephemeral znode fails, with `code`.
    pub fn without_ephemerals(code: ErrorCode) -> Standing {
        Standing { any: Ok(()), ephemeral: Err(code) }
    }
}

/// Error and body of a reply.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[allow(missing_docs)]
pub struct Reply {
    pub err: i32,
    pub body: Vec<u8>,
    /// More follows, which each server has for itself.
    pub open: bool,
}

/// Does the list grant any of `wanted` to everybody, or to [`BEN`] if it is him?
pub fn permits(acl: &[Acl], wanted: i32, ben: bool) -> bool {
    let means = |entry: &Acl| match entry.id.scheme.as_str() {
        "world" => true,
        _ => ben && entry.id.id == BEN.1,
    };
    acl.iter().any(|entry| entry.perms & wanted != 0 && means(entry))
}

/// A write that is being tried on the model.
#[derive(Debug)]
pub struct Attempt<'m> {
    /// What it is tried on; what fails is left for the caller to take back.
    pub model: &'m mut Model,
    /// Settings.
    pub rules: Rules,
    /// Of its transaction.
    pub zxid: i64,
    /// Of its transaction, in ms.
    pub time: i64,
    /// Whose.
    pub session: i64,
    /// Is it [`BEN`]?
    pub ben: bool,
    /// Whether the leader that has prepared the write applies the inheritance marker.
    pub inherits_acls: bool,
    /// May the session write, or why not?
    pub standing: Standing,
    /// The leader has refused the whole write for its size, and was entitled to.
    pub(super) is_too_large: bool,
    /// The records of the logged transaction, which show the leader's choice where it has one.
    pub(super) logged: &'m [Txn<'m>],
    /// Bytes of the records for the descendants that recursive removals have deleted so far.
    pub(super) descendant_bytes: usize,
    /// The state whose usage counts for quotas.
    pub quota_at: i64,
    /// What changes.
    pub changes: Vec<Change>,
}

/// Of one operation: its transaction, and the body of its reply.
type Done<'a> = (Txn<'a>, Vec<u8>);

fn ensure(holds: bool, code: ErrorCode) -> Result<(), ErrorCode> {
    if holds { Ok(()) } else { Err(code) }
}

fn version_fits(stored: i32, expected: i32) -> Result<(), ErrorCode> {
    ensure(expected == -1 || expected == stored, ErrorCode::BadVersion)
}

impl Attempt<'_> {
    /// The transaction that the request must become, and the reply that it must get.
    pub fn make<'a>(&mut self, op: &'a Op) -> (Txn<'a>, Reply) {
        let result = match op {
            // A leader refuses the write of a session that has moved without looking at it.
            _ if self.standing.any == Err(ErrorCode::SessionMoved) => Err(ErrorCode::SessionMoved),
            _ if self.is_too_large => Err(ErrorCode::BadArguments),
            Op::Multi(ops) => return self.multi(ops),
            Op::Close => Ok(self.close()),
            Op::KeeperWrite(write) => self.keeper_alone(op, write),
            op => self.one(op),
        };
        match result {
            Ok((txn, body)) => (txn, Reply { body, ..Reply::default() }),
            Err(code) => (Txn::Error(code.code()), Reply { err: code.code(), ..Reply::default() }),
        }
    }

    fn one<'a>(&mut self, op: &'a Op) -> Result<Done<'a>, ErrorCode> {
        match op {
            Op::Create(create) => self.create(create),
            Op::Delete { path, version } => self.delete(path, *version),
            Op::SetData { path, data, version } => self.set_data(path, data, *version),
            Op::SetAcl { path, acl, version } => self.set_acl(path, *acl, *version),
            Op::Check { path, version } => self.check(path, *version),
            _ => Err(ErrorCode::Unimplemented),
        }
    }

    fn node(&self, path: &str) -> Result<Node, ErrorCode> {
        self.model.get(path).cloned().ok_or(ErrorCode::NoNode)
    }

    fn permit(&self, node: &Node, wanted: i32) -> Result<(), ErrorCode> {
        ensure(permits(&node.acl, wanted, self.ben), ErrorCode::NoAuth)
    }

    fn expand(&self, choice: AclChoice) -> Result<Vec<Acl>, ErrorCode> {
        if choice == AclChoice::Creator {
            ensure(self.ben, ErrorCode::InvalidAcl)?;
            return Ok(vec![Acl::new(31, "digest", BEN.1)]);
        }
        let mut entries = choice.entries();
        entries.dedup();
        Ok(entries.into_iter().map(|(perms, scheme, id)| Acl::new(perms, scheme, id)).collect())
    }

    fn create<'a>(&mut self, create: &'a Create) -> Result<Done<'a>, ErrorCode> {
        let ttl = matches!(create.mode, Mode::Ttl { .. });
        ensure(!ttl || self.rules.extended_types, ErrorCode::Unimplemented)?;
        match create.mode {
            Mode::Ephemeral => self.standing.ephemeral?,
            _ => self.standing.any?,
        }
        let mut acl = self.expand(create.acl)?;
        let (above, _) = split(&create.path);
        let parent = self.node(above)?;
        self.permit(&parent, CREATE)?;
        if self.inherits_acls && create.acl == AclChoice::Open {
            acl = lockdown::inherited(self.model, above).unwrap_or(acl);
        }
        let path = match create.sequential {
            true => format!("{}{:010}", create.path, parent.created),
            false => create.path.clone(),
        };
        ensure(self.model.get(&path).is_none(), ErrorCode::NodeExists)?;
        let barren = matches!(parent.owner, Owner::Session(_));
        ensure(!barren, ErrorCode::NoChildrenForEphemerals)?;
        self.quota(&path, 1, create.data.len() as i64)?;
        let (mode, owner) = match create.mode {
            Mode::Plain => (CreateMode::Persistent, Owner::Nobody),
            Mode::Ephemeral => (CreateMode::Ephemeral, Owner::Session(self.session)),
            Mode::Container => (CreateMode::Container, Owner::Container),
            Mode::Ttl { ms } => (CreateMode::Ttl { ttl_ms: ms }, Owner::Ttl(ms)),
        };
        let data = Some(&create.data[..]);
        let node = Node::new(data, Rc::from(&acl[..]), owner, self.zxid, self.time);
        let mut body = Vec::new();
        path.encode(&mut body);
        if create.op() != OpCode::Create {
            node.stat().encode(&mut body);
        }
        let raised = counter_in(&create.data).filter(|_| self.permit(&parent, ADMIN).is_ok());
        let parent_cversion = (parent.created + 1).max(raised.unwrap_or(0));
        self.model.create(self.zxid, &path, node, &mut self.changes);
        self.model.set_created(self.zxid, above, parent_cversion);
        let op = create.op();
        let txn = CreateTxn { op, path: path.into(), data, acl: acl.into(), mode, parent_cversion };
        Ok((Txn::Create(txn), body))
    }

    fn delete<'a>(&mut self, path: &'a str, version: i32) -> Result<Done<'a>, ErrorCode> {
        self.standing.any?;
        let parent = self.node(split(path).0)?;
        self.permit(&parent, DELETE)?;
        let node = self.node(path)?;
        version_fits(node.version, version)?;
        ensure(node.children == 0, ErrorCode::NotEmpty)?;
        self.model.delete(self.zxid, path, &mut self.changes);
        Ok((Txn::Delete { op: OpCode::Delete, path: path.into() }, Vec::new()))
    }

    fn set_data<'a>(
        &mut self,
        path: &'a str,
        data: &'a [u8],
        version: i32,
    ) -> Result<Done<'a>, ErrorCode> {
        self.standing.any?;
        let node = self.node(path)?;
        self.permit(&node, WRITE)?;
        self.quota(path, 0, data.len() as i64 - node.bytes() as i64)?;
        version_fits(node.version, version)?;
        let (zxid, time) = (self.zxid, self.time);
        self.model.set_data(zxid, time, path, Some(data), &mut self.changes);
        let after = self.node(path)?;
        let version = after.version;
        let txn =
            Txn::SetData { op: OpCode::SetData, path: path.into(), data: Some(data), version };
        Ok((txn, after.stat().to_bytes()))
    }

    fn set_acl<'a>(
        &mut self,
        path: &'a str,
        choice: AclChoice,
        version: i32,
    ) -> Result<Done<'a>, ErrorCode> {
        self.standing.any?;
        let mut acl = self.expand(choice)?;
        let node = self.node(path)?;
        self.permit(&node, ADMIN)?;
        version_fits(node.aversion, version)?;
        if self.inherits_acls {
            acl = lockdown::after_set_acl(self.model, path, choice, acl);
        }
        self.model.set_acl(self.zxid, path, Rc::from(&acl[..]));
        let after = self.node(path)?;
        let version = after.aversion;
        Ok((Txn::SetAcl { path: path.into(), acl, version }, after.stat().to_bytes()))
    }

    fn check<'a>(&mut self, path: &'a str, version: i32) -> Result<Done<'a>, ErrorCode> {
        self.standing.any?;
        let node = self.node(path)?;
        self.permit(&node, READ)?;
        version_fits(node.version, version)?;
        Ok((Txn::Check { path: path.into(), version: node.version + 1 }, Vec::new()))
    }

    /// All or nothing; the caller takes back what a failed one has done so far.
    fn multi<'a>(&mut self, ops: &'a [Op]) -> (Txn<'a>, Reply) {
        let mut parts = Vec::new();
        let mut body = Vec::new();
        for (nth, op) in ops.iter().enumerate() {
            let position = Position { ops: &ops[..=nth], records: parts.len() };
            let result = match op {
                _ if self.is_refused_for_size(position.ops) => Err(ErrorCode::BadArguments),
                Op::KeeperWrite(write) => self.keeper(write, position),
                op => self.one(op).map(|(txn, reply)| (vec![txn], reply)),
            };
            match result {
                Ok((records, reply)) => {
                    let kind = match op.code() {
                        OpCode::CreateContainer | OpCode::CreateTtl => OpCode::Create2,
                        code => code,
                    };
                    MultiHeader { kind: kind.code(), done: false, err: 0 }.encode(&mut body);
                    body.extend(reply);
                    parts.extend(records);
                }
                Err(code) => return failed_multi(ops.len(), nth, code),
            }
        }
        MultiHeader::END.encode(&mut body);
        (Txn::Multi(parts), Reply { body, ..Reply::default() })
    }

    /// Whether the leader has failed the operation with index `nth` with `code`.
    fn logs_error(&self, nth: usize, code: ErrorCode) -> bool {
        self.logged.get(nth) == Some(&Txn::Error(code.code()))
    }

    /// Whether the leader has refused the last of `ops` for the size of their multi, and was
    /// entitled to.
    fn is_refused_for_size(&self, ops: &[Op]) -> bool {
        self.logs_error(ops.len() - 1, ErrorCode::BadArguments)
            && self.rules.max_txn_bytes < longest(ops) + self.descendant_bytes
    }

    fn close<'a>(&mut self) -> Done<'a> {
        let paths = self.model.ephemerals(self.session, i64::MAX);
        let paths: Vec<_> = paths.into_iter().map(|path| path.to_owned().into()).collect();
        let listed = if list_fits(&paths, self.rules.max_txn_bytes) { paths } else { Vec::new() };
        (Txn::CloseSession { paths: self.rules.lists_ephemerals.then_some(listed) }, Vec::new())
    }

    /// Hard limits, by the usage at [`Attempt::quota_at`].
    fn quota(&self, path: &str, count: i64, bytes: i64) -> Result<(), ErrorCode> {
        if !self.rules.enforce_quota {
            return Ok(());
        }
        let text =
            |path: &str| self.model.at(path, self.quota_at).and_then(|node| node.data.clone());
        let Some(quota) = self.model.quota_of(path, self.quota_at) else { return Ok(()) };
        let (Some(limits), Some(used)) = (text(&limits_path(quota)), text(&stats_path(quota)))
        else {
            return Ok(());
        };
        let exceeds = |limit: &str, used: i64, more: i64| {
            let limit = number(&limits, limit);
            more != 0 && limit > -1 && used + more > limit
        };
        let refused = exceeds("countHardLimit", number(&used, "count"), count)
            || exceeds("byteHardLimit", number(&used, "bytes"), bytes);
        ensure(!refused, ErrorCode::QuotaExceeded)
    }
}

/// The operation `nth` has failed: those before it count for nothing, those behind it are not tried.
fn failed_multi<'a>(len: usize, nth: usize, code: ErrorCode) -> (Txn<'a>, Reply) {
    let inconsistent = ErrorCode::RuntimeInconsistency.code();
    let mut body = Vec::new();
    let mut parts = Vec::new();
    for part in 0..len {
        let err = match part.cmp(&nth) {
            std::cmp::Ordering::Less => 0,
            std::cmp::Ordering::Equal => code.code(),
            std::cmp::Ordering::Greater => inconsistent,
        };
        parts.push(Txn::Error(err));
        MultiHeader { kind: OpCode::Error.code(), done: false, err }.encode(&mut body);
        err.encode(&mut body);
    }
    MultiHeader::END.encode(&mut body);
    (Txn::Multi(parts), Reply { body, ..Reply::default() })
}

/// Does the committed transaction say what the expected one does?
pub fn agree(expected: &Txn<'_>, committed: &Txn<'_>) -> bool {
    match (expected, committed) {
        (Txn::Multi(parts), Txn::Multi(others)) if has_failed(expected) => {
            // What stands before the failed operation is of no account.
            let code = |txn: &Txn<'_>| if let Txn::Error(code) = txn { *code } else { 0 };
            parts.iter().map(code).eq(others.iter().map(code))
        }
        (Txn::CloseSession { paths: Some(paths) }, Txn::CloseSession { paths: Some(others) }) => {
            let mut others = others.clone();
            others.sort_unstable();
            *paths == others
        }
        _ => expected == committed,
    }
}

/// Does the transaction change nothing?
pub fn has_failed(txn: &Txn<'_>) -> bool {
    match txn {
        Txn::Error(_) => true,
        Txn::Multi(parts) => parts.iter().any(|part| matches!(part, Txn::Error(_))),
        _ => false,
    }
}
