//! Keeps one client from using up the reserve of a short disk with the requests that still pass.
//!
//! Writes, new sessions and failing deletes all take log space. Source: `docs/spec/guard.md` 3.

use std::collections::BTreeMap;
use std::net::IpAddr;

use oxkeeper_proto::SessionId;

use crate::flow::debt::Debt;

/// The bytes that one spender may log at once.
const BURST_BYTES: u64 = 128 << 10;
/// After its burst, a spender may log one byte in this many ms, which allows a few small writes a second.
const MS_PER_BYTE: u64 = 2;
/// The bytes of a log record in addition to those of its request.
const RECORD_BYTES: u64 = 80;

/// The owner of an allowance.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Spender {
    /// A session pays for its writes.
    Session(SessionId),
    /// A host pays for its new sessions.
    Host(IpAddr),
}

/// The debts of the recent spenders, in ms.
#[derive(Debug, Default)]
pub struct Allowances(BTreeMap<Spender, Debt>);

impl Allowances {
    /// Whether the allowance covers a request of `len` bytes.
    pub fn covers(&self, spender: Spender, len: usize, now_ms: u64) -> bool {
        self.after(spender, len, now_ms).within(BURST_BYTES * MS_PER_BYTE) <= now_ms
    }

    /// Pays for a request of `len` bytes.
    pub fn spend(&mut self, spender: Spender, len: usize, now_ms: u64) {
        self.0.insert(spender, self.after(spender, len, now_ms));
    }

    fn after(&self, spender: Spender, len: usize, now_ms: u64) -> Debt {
        let debt = self.0.get(&spender).copied().unwrap_or_default();
        debt.plus((len as u64 + RECORD_BYTES) * MS_PER_BYTE, now_ms)
    }

    /// Forgets the spenders that have their whole burst again.
    pub fn forget_paid(&mut self, now_ms: u64) {
        self.0.retain(|_, debt| now_ms < debt.within(0));
    }
}
