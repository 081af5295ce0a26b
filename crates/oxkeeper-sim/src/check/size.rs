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

/// A refusal for size.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Refusal {
    /// The request fails as a whole.
    Whole,
    /// The operation with this index in a multi fails.
    Part(usize),
}

/// Upper bound of the bytes of a transaction that holds these operations.
fn longest(ops: &[Op]) -> usize {
    let mut bytes = Vec::new();
    ops.iter().for_each(|op| op.put(&mut bytes, 0));
    FRAME + bytes.len() + GROWTH * ops.len()
}

/// The refusal that `txn` shows, if `op` is large enough to justify it.
pub fn refusal(op: &Op, txn: &Txn<'_>, max_txn_bytes: usize) -> Option<Refusal> {
    let refuses =
        |txn: &Txn<'_>| matches!(txn, Txn::Error(code) if *code == ErrorCode::BadArguments.code());
    let (bytes, refusal) = match (op, txn) {
        (Op::Multi(ops), Txn::Multi(parts)) => {
            let nth = parts.iter().position(refuses)?;
            (longest(ops.get(..=nth)?), Refusal::Part(nth))
        }
        (Op::Multi(ops), txn) if refuses(txn) => (FRAME + ERROR_PART * ops.len(), Refusal::Whole),
        (op, txn) if refuses(txn) => (longest(std::slice::from_ref(op)), Refusal::Whole),
        _ => return None,
    };
    (max_txn_bytes < bytes).then_some(refusal)
}

/// Whether a closeSession with these paths fits into a transaction.
pub fn list_fits(paths: &[Cow<'_, str>], max_txn_bytes: usize) -> bool {
    FRAME + paths.iter().map(|path| 4 + path.len()).sum::<usize>() <= max_txn_bytes
}
