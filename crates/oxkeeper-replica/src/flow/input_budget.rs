//! Bounds the memory of all requests above `jute.maxbuffer`, which are Keeper's multiReads.
//!
//! A request's bytes count from their arrival until the request is answered. While the total is at
//! the limit, the server keeps receiving only the oldest request, so that one can always finish.

use std::collections::BTreeMap;
use std::sync::Arc;

use parking_lot::Mutex;

use crate::connection::Connection;

/// Memory budget in bytes for all requests above `jute.maxbuffer`. Once it is used up, the server
/// pauses receiving such requests, except the oldest one and those within [`MODERATE_REQUEST`].
const LIMIT: usize = 64 << 20;
/// A request of up to this many bytes is paused only when the total reaches twice [`LIMIT`]. This
/// keeps the largest requests from starving smaller ones.
const MODERATE_REQUEST: usize = 16 << 20;

/// The memory budget for requests above `jute.maxbuffer`. Take this lock after all others.
#[derive(Default)]
pub(crate) struct InputBudget(Mutex<Shares>);

#[derive(Default)]
struct Shares {
    /// The bytes received so far for each request, keyed by order of arrival.
    bytes: BTreeMap<u64, usize>,
    total: usize,
    waiting: BTreeMap<u64, Arc<dyn Connection>>,
}

/// The bytes that one request counts towards the [`InputBudget`]. They are released on drop.
pub(crate) struct Share {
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
    /// Adds `bytes` to this request's share. If the budget is used up, returns false instead, and
    /// wakes `connection` when another request ends.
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
