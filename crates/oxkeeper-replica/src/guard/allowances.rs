//! Keeps one client from using up the reserve of a short disk with the requests that still pass.
//!
//! Writes, new sessions and failing deletes all take log space. Source: `docs/spec/guard.md` 3.

use std::collections::BTreeMap;
use std::net::IpAddr;

use oxkeeper_proto::SessionId;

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

/// For each recent spender, the time in ms at which it has its whole burst again.
#[derive(Debug, Default)]
pub struct Allowances(BTreeMap<Spender, u64>);

impl Allowances {
    /// Whether the allowance covers a request of `len` bytes.
    pub fn covers(&self, spender: Spender, len: usize, now_ms: u64) -> bool {
        self.paid_ms(spender, len, now_ms) <= now_ms + BURST_BYTES * MS_PER_BYTE
    }

    /// Pays for a request of `len` bytes.
    pub fn spend(&mut self, spender: Spender, len: usize, now_ms: u64) {
        self.0.insert(spender, self.paid_ms(spender, len, now_ms));
    }

    fn paid_ms(&self, spender: Spender, len: usize, now_ms: u64) -> u64 {
        let earlier_ms = self.0.get(&spender).copied().unwrap_or(0);
        now_ms.max(earlier_ms) + (len as u64 + RECORD_BYTES) * MS_PER_BYTE
    }

    /// Forgets the spenders that have their whole burst again.
    pub fn forget_paid(&mut self, now_ms: u64) {
        self.0.retain(|_, paid_ms| now_ms < *paid_ms);
    }
}
