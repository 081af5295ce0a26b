//! Maps the records of a transaction back to the operations of a request with Keeper's writes.
//!
//! The server that has the client does this, from the request and the transaction alone.
//! Source: `docs/spec/keeper-extensions.md` 3.

use oxkeeper_proto::keeper::KeeperWrite;
use oxkeeper_proto::txn::Txn;

use super::parse::{Operation, parse};
use crate::Outcome;

/// Returns the outcome of the request `op` with `body`, given the outcome of applying its `txn`.
/// Returns `None` if `txn` cannot have been made from this request.
pub fn keeper_outcome(op: i32, body: &[u8], txn: &Txn<'_>, applied: Outcome) -> Option<Outcome> {
    let mut records = match (txn, applied) {
        // A failed multi has one record for each operation.
        (_, failed @ (Outcome::Failed(_) | Outcome::MultiFailed(_))) => return Some(failed),
        (Txn::Multi(records), Outcome::Multi(outcomes)) => records.iter().zip(outcomes),
        (txn, outcome) => std::slice::from_ref(txn).iter().zip(vec![outcome]),
    };
    let mut next = |operation: Operation<'_>| match operation {
        Operation::Keeper(write) => take(&write, records.by_ref().map(|(record, _)| record)),
        _ => records.next().map(|(_, outcome)| outcome),
    };
    let outcome = match parse(op, body).ok()? {
        Operation::Multi(parts) => {
            Outcome::Multi(parts.into_iter().map(next).collect::<Option<_>>()?)
        }
        operation => next(operation)?,
    };
    records.next().is_none().then_some(outcome)
}

/// Consumes the records of one write. The last of them has its path, or is a check of `/`.
fn take<'a, 'b: 'a>(
    write: &KeeperWrite<'_>,
    records: impl Iterator<Item = &'a Txn<'b>>,
) -> Option<Outcome> {
    let mut changed = Vec::new();
    for record in records {
        let path = record.path()?;
        let is_check = matches!(record, Txn::Check { .. });
        if !is_check {
            changed.push(path.to_owned());
        }
        if (is_check && path == "/") || path == write.path() {
            return Some(Outcome::Keeper {
                op: write.op(),
                path: write.path().to_string(),
                changed,
            });
        }
    }
    None
}
