//! When a write may be refused for its size, and when a closeSession may omit its paths.
//!
//! The model does not repeat the leader's exact arithmetic. A transaction above the limit breaks
//! [`Rule::Bounds`](crate::Rule::Bounds) when it is logged, and a refusal is accepted only close to
//! the limit or above it.

use std::borrow::Cow;

use oxkeeper_proto::ErrorCode;
use oxkeeper_proto::txn::Txn;

use crate::clients::ops::Op;

/// Bytes of a transaction's header and digest, and of the count of a multi or a path list.
const FRAME: usize = 48;
/// Upper bound of the bytes by which one operation is longer in a transaction than in a request
/// of its own: a sequence number, a parent's cversion, and an expanded ACL.
const GROWTH: usize = 64;
/// Bytes of one failed operation in a multi.
const ERROR_PART: usize = 12;

/// Bytes of the record in a multi that deletes `path`.
pub fn delete_bytes(path: &str) -> usize {
    12 + path.len()
}

/// Upper bound of the bytes of a transaction that holds these operations, without the descendants
/// that its recursive removals delete.
pub fn longest(ops: &[Op]) -> usize {
    let mut bytes = Vec::new();
    ops.iter().for_each(|op| op.put(&mut bytes, 0));
    FRAME + bytes.len() + GROWTH * ops.len()
}

/// Whether `txn` refuses `op` as a whole for its size, and `op` is large enough to justify that.
pub fn is_refused(op: &Op, txn: &Txn<'_>, max_txn_bytes: usize) -> bool {
    let bytes = || match op {
        Op::Multi(ops) => FRAME + ERROR_PART * ops.len(),
        op => longest(std::slice::from_ref(op)),
    };
    *txn == Txn::Error(ErrorCode::BadArguments.code()) && max_txn_bytes < bytes()
}

/// Whether a closeSession with these paths fits into a transaction.
pub fn list_fits(paths: &[Cow<'_, str>], max_txn_bytes: usize) -> bool {
    FRAME + paths.iter().map(|path| 4 + path.len()).sum::<usize>() <= max_txn_bytes
}
