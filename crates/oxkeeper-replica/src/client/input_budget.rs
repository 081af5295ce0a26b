//! Bounds the memory of all requests above `jute.maxbuffer`, which are Keeper's multiReads.
//!
//! A request is charged for the bytes that have arrived, until it is answered. While the sum is at
//! the limit, only the oldest request is received further, so one of them can always finish.

use std::collections::BTreeMap;
use std::sync::Arc;

use parking_lot::Mutex;

use super::Connection;

/// The total bytes of long requests at which all but the oldest wait.
const LIMIT: usize = 64 << 20;
/// A request of up to this many bytes waits only at twice [`LIMIT`], so that the longest requests
/// cannot keep it waiting.
const MODERATE_REQUEST: usize = 16 << 20;

/// The server's budget for long requests. Its lock is taken after all others.
#[derive(Default)]
pub(super) struct InputBudget(Mutex<Shares>);

#[derive(Default)]
struct Shares {
    /// The bytes of each request by order of arrival, and their sum.
    bytes: BTreeMap<u64, usize>,
    total: usize,
    waiting: BTreeMap<u64, Arc<dyn Connection>>,
}

/// The bytes of one request in the [`InputBudget`]. Dropping it releases them.
pub(super) struct Share {
    budget: Arc<InputBudget>,
    number: u64,
    limit: usize,
}

impl InputBudget {
    /// Adds a request that will have `len` bytes.
    pub fn join(self: &Arc<Self>, len: usize) -> Share {
        let mut shares = self.0.lock();
        let number = shares.bytes.last_key_value().map_or(0, |(last, _)| last + 1);
        shares.bytes.insert(number, 0);
        let limit = if len <= MODERATE_REQUEST { 2 * LIMIT } else { LIMIT };
        Share { budget: self.clone(), number, limit }
    }
}

impl Share {
    /// Charges `bytes` more. Returns false if they must wait; `connection` is then woken when
    /// another request has ended.
    pub fn grow(&self, bytes: usize, connection: &Arc<dyn Connection>) -> bool {
        let mut shares = self.budget.0.lock();
        if self.limit <= shares.total && shares.bytes.keys().next() != Some(&self.number) {
            shares.waiting.insert(self.number, connection.clone());
            return false;
        }
        shares.total += bytes;
        *shares.bytes.entry(self.number).or_default() += bytes;
        true
    }

    /// Whether other requests wait for memory, and this one does not.
    pub fn delays_others(&self) -> bool {
        let waiting = &self.budget.0.lock().waiting;
        !waiting.is_empty() && !waiting.contains_key(&self.number)
    }
}

impl Drop for Share {
    fn drop(&mut self) {
        let mut shares = self.budget.0.lock();
        shares.total -= shares.bytes.remove(&self.number).unwrap_or(0);
        std::mem::take(&mut shares.waiting).into_values().for_each(|connection| connection.wake());
    }
}
