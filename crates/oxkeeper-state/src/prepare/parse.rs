//! Bodies of write requests, decoded.

use std::borrow::Cow;

use oxkeeper_proto::client::{AclEntry, DeleteContainerRequest, MultiHeader, ReconfigRequest};
use oxkeeper_proto::keeper::KeeperWrite;
use oxkeeper_proto::{Decode, DecodeError, ErrorCode, OpCode, Reader};

/// A create of any kind, as asked for.
#[derive(Debug)]
pub(super) struct Create<'a> {
    pub(super) op: OpCode,
    /// `None` for a null path, which fails later with `MarshallingError` (-5).
    pub(super) path: Option<Cow<'a, str>>,
    pub(super) data: Option<&'a [u8]>,
    pub(super) acl: Option<Vec<AclEntry<'a>>>,
    pub(super) flags: i32,
    /// -1 unless the request was a createTTL.
    pub(super) ttl_ms: i64,
}

/// A decoded write request.
#[derive(Debug)]
pub(super) enum Operation<'a> {
    Create(Create<'a>),
    Delete {
        /// `None` for a null path, which fails later with `MarshallingError` (-5).
        path: Option<Cow<'a, str>>,
        version: i32,
    },
    DeleteContainer {
        path: Cow<'a, str>,
    },
    SetData {
        /// `None` for a null path. Outside a multi, it fails like an empty path.
        path: Option<Cow<'a, str>>,
        data: Option<&'a [u8]>,
        version: i32,
    },
    SetAcl {
        path: Cow<'a, str>,
        acl: Option<Vec<AclEntry<'a>>>,
        version: i32,
    },
    /// Only inside a multi.
    Check {
        /// `None` for a null path, which makes the multi fail before any operation is prepared.
        path: Option<Cow<'a, str>>,
        version: i32,
    },
    Keeper(KeeperWrite<'a>),
    Multi(Vec<Operation<'a>>),
    /// A multi that is malformed or has forbidden content. Unlike other malformed requests, it uses
    /// a zxid.
    BadMulti,
    Reconfig,
    CreateSession {
        timeout_ms: i32,
    },
    CloseSession,
}

impl Operation<'_> {
    /// Whether this is a create, delete, setData or check with a null path.
    fn has_null_path(&self) -> bool {
        matches!(
            self,
            Operation::Create(Create { path: None, .. })
                | Operation::Delete { path: None, .. }
                | Operation::SetData { path: None, .. }
                | Operation::Check { path: None, .. }
        )
    }

    fn makes_ephemeral(&self) -> bool {
        match self {
            // Flag 1 is ephemeral, and flag 3 is ephemeral and sequential.
            Operation::Create(Create { op, flags, .. }) => {
                matches!((op, flags), (OpCode::Create | OpCode::Create2, 1 | 3))
            }
            Operation::Keeper(write) => match write {
                KeeperWrite::CreateIfNotExists(create) => create.flags == 1,
                KeeperWrite::CheckNotExists(_) | KeeperWrite::CheckStat(..) => false,
                KeeperWrite::RemoveRecursive { .. } | KeeperWrite::TryRemove(_) => false,
            },
            Operation::Multi(parts) => parts.iter().any(Operation::makes_ephemeral),
            Operation::Delete { .. }
            | Operation::SetData { .. }
            | Operation::SetAcl { .. }
            | Operation::Check { .. }
            | Operation::DeleteContainer { .. }
            | Operation::BadMulti
            | Operation::Reconfig
            | Operation::CreateSession { .. }
            | Operation::CloseSession => false,
        }
    }
}

/// Whether the body of a write can be parsed. If not, the leader would make no transaction of it,
/// so a learner answers with `MarshallingError` (-5) itself.
///
/// A malformed multi counts as parsed, because the leader does make a transaction of it. The
/// exception is a multi that fails on a null ACL.
pub fn parses(op: i32, body: &[u8]) -> bool {
    !matches!(parse(op, body), Err(ErrorCode::MarshallingError))
}

/// Whether the request creates an ephemeral node, on its own or inside a multi.
pub fn makes_ephemeral(op: i32, body: &[u8]) -> bool {
    parse(op, body).is_ok_and(|operation| operation.makes_ephemeral())
}

/// Decodes a single write or one operation of a multi. Returns its path, and whether it is a
/// sequential create. Returns `None` if it is malformed or names no path.
pub(crate) fn write_target<'a>(op: OpCode, r: &mut Reader<'a>) -> Option<(Cow<'a, str>, bool)> {
    let operation = if op == OpCode::SetAcl { parse_set_acl(r) } else { parse_part(r, op)? };
    match operation.ok()? {
        // These are the flags of persistent, ephemeral and TTL znodes that are sequential.
        Operation::Create(Create { path, flags, .. }) => Some((path?, matches!(flags, 2 | 3 | 6))),
        Operation::Delete { path, .. }
        | Operation::SetData { path, .. }
        | Operation::Check { path, .. } => Some((path?, false)),
        Operation::SetAcl { path, .. } => Some((path, false)),
        Operation::Keeper(write) => Some((write.path().clone(), false)),
        _ => None,
    }
}

/// Decodes a write request. Fails with `Unimplemented` if `op` is not a write.
pub(super) fn parse(op: i32, body: &[u8]) -> Result<Operation<'_>, ErrorCode> {
    let op = OpCode::from_code(op).ok_or(ErrorCode::Unimplemented)?;
    let mut r = Reader::new(body);
    let operation = match op {
        OpCode::Multi | OpCode::KeeperMulti => match parse_multi(&mut r, op) {
            Err(Spoiled::NullAcl) => return Err(ErrorCode::MarshallingError),
            parsed => Ok(parsed.unwrap_or(Operation::BadMulti)),
        },
        OpCode::SetAcl => parse_set_acl(&mut r),
        OpCode::DeleteContainer => DeleteContainerRequest::decode(&mut r)
            .map(|DeleteContainerRequest { path }| Operation::DeleteContainer { path }),
        OpCode::Reconfig => ReconfigRequest::decode(&mut r).map(|_| Operation::Reconfig),
        OpCode::CreateSession => r.int().map(|timeout_ms| Operation::CreateSession { timeout_ms }),
        OpCode::CloseSession => Ok(Operation::CloseSession),
        OpCode::Check => return Err(ErrorCode::Unimplemented),
        _ => parse_part(&mut r, op).ok_or(ErrorCode::Unimplemented)?,
    };
    operation.map_err(|_| ErrorCode::MarshallingError)
}

/// Decodes an operation that a multi may contain, and returns `None` for any other. Except for
/// check, these are also valid on their own.
fn parse_part<'a>(r: &mut Reader<'a>, op: OpCode) -> Option<Result<Operation<'a>, DecodeError>> {
    Some(match op {
        OpCode::Create | OpCode::Create2 | OpCode::CreateContainer | OpCode::CreateTtl => {
            parse_create(r, op)
        }
        OpCode::Delete => parse_delete(r),
        OpCode::SetData => parse_set_data(r),
        OpCode::Check => parse_check(r),
        _ if op.is_keeper_extension() && op.needs_quorum() => {
            KeeperWrite::decode(op, r).map(Operation::Keeper)
        }
        _ => return None,
    })
}

// These records are read field by field to allow a null path. Apache ZooKeeper decodes one without
// an error, and the request fails later, after it has used a zxid.

fn parse_create<'a>(r: &mut Reader<'a>, op: OpCode) -> Result<Operation<'a>, DecodeError> {
    Ok(Operation::Create(Create {
        op,
        path: r.opt_string()?,
        data: r.buffer()?,
        acl: r.opt_vec()?,
        flags: r.int()?,
        ttl_ms: if op == OpCode::CreateTtl { r.long()? } else { -1 },
    }))
}

fn parse_delete<'a>(r: &mut Reader<'a>) -> Result<Operation<'a>, DecodeError> {
    Ok(Operation::Delete { path: r.opt_string()?, version: r.int()? })
}

fn parse_set_data<'a>(r: &mut Reader<'a>) -> Result<Operation<'a>, DecodeError> {
    Ok(Operation::SetData { path: r.opt_string()?, data: r.buffer()?, version: r.int()? })
}

fn parse_check<'a>(r: &mut Reader<'a>) -> Result<Operation<'a>, DecodeError> {
    Ok(Operation::Check { path: r.opt_string()?, version: r.int()? })
}

/// Decodes a setACL. A null path is treated as an empty one, which is invalid too.
fn parse_set_acl<'a>(r: &mut Reader<'a>) -> Result<Operation<'a>, DecodeError> {
    let path = r.opt_string()?.unwrap_or_default();
    Ok(Operation::SetAcl { path, acl: r.opt_vec()?, version: r.int()? })
}

/// The reason why a whole multi fails with `MarshallingError` (-5).
enum Spoiled {
    /// It cannot be decoded, or has forbidden content such as a null path. It uses a zxid.
    Malformed,
    /// A create has a null ACL. Apache ZooKeeper fails on that before it assigns a zxid.
    NullAcl,
}

/// Only a multi of the `kind` [`OpCode::KeeperMulti`] may contain Keeper's writes.
fn parse_multi<'a>(r: &mut Reader<'a>, kind: OpCode) -> Result<Operation<'a>, Spoiled> {
    let mut parts = Vec::new();
    let (mut null_path, mut reads) = (false, false);
    loop {
        let header = MultiHeader::decode(r).map_err(|_| Spoiled::Malformed)?;
        if header.done {
            // Apache ZooKeeper looks at all paths before it tries the first operation.
            let spoiled = null_path || reads;
            return if spoiled { Err(Spoiled::Malformed) } else { Ok(Operation::Multi(parts)) };
        }
        let is_known = |op: &OpCode| kind == OpCode::KeeperMulti || !op.is_keeper_extension();
        let op = OpCode::from_code(header.kind).filter(is_known).ok_or(Spoiled::Malformed)?;
        // Apache ZooKeeper's decoder accepts reads too. It fails on a mixture of reads and writes,
        // once it has decoded an operation of the second kind.
        if parts.is_empty() && matches!(op, OpCode::GetData | OpCode::GetChildren) {
            r.opt_string().and_then(|_| r.bool()).map_err(|_| Spoiled::Malformed)?;
            reads = true;
            continue;
        }
        let part = parse_part(r, op).ok_or(Spoiled::Malformed)?;
        let mut part = part.map_err(|_| Spoiled::Malformed)?;
        if let Operation::Create(create) = &mut part {
            settle_in_multi(create)?;
        }
        if reads {
            return Err(Spoiled::Malformed);
        }
        null_path |= part.has_null_path();
        parts.push(part);
    }
}

/// Applies Apache ZooKeeper's special rules for the flags of a create inside a multi, as observed
/// with 3.9.5.
///
/// Flag 4 turns any create into a createContainer. A createTTL without a TTL flag is a plain
/// create. In the other creates, an unknown flag, a null ACL or a TTL flag fails the whole request,
/// and they are checked in this order.
fn settle_in_multi(create: &mut Create<'_>) -> Result<(), Spoiled> {
    if create.op != OpCode::CreateTtl {
        match create.flags {
            0..=6 if create.acl.is_none() => return Err(Spoiled::NullAcl),
            0..=4 => {}
            _ => return Err(Spoiled::Malformed),
        }
    }
    match (create.op, create.flags) {
        (OpCode::CreateTtl, 5 | 6) => {}
        (_, 4) => (create.op, create.ttl_ms) = (OpCode::CreateContainer, -1),
        (OpCode::CreateTtl, _) => (create.op, create.ttl_ms) = (OpCode::Create, -1),
        _ => {}
    }
    Ok(())
}
