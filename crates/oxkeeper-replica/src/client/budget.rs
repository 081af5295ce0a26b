//! Bounds the memory that the unsent output of all connections takes together.
//!
//! Back-pressure bounds each connection's output, but always allows one reply of up to 64 MiB, and
//! a client may open many connections (CVE-2026-100302). So any output of at least `LARGE_OUTPUT`
//! bytes is *charged* to a server-wide budget until all of it is written to the socket. While the
//! budget is exhausted, reads with large replies wait. Small replies never do. The driver keeps
//! stalled clients from exhausting the budget: it moves their output elsewhere, or closes them.

use std::fmt;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use oxkeeper_state::watch::WatcherId;

use super::Connection;
use super::input_budget::InputBudget;
use super::long_reads::LongReadQueue;
use crate::Map;
use crate::sync::{AtomicUsize, Mutex};

/// Output smaller than this many bytes does not count towards the budget. Ordinary requests thus
/// avoid the budget's counter, which all threads share.
pub(super) const LARGE_OUTPUT: usize = 64 << 10;

/// The server's budget for unsent output.
pub struct OutputBudget {
    limit: AtomicUsize,
    charged: AtomicUsize,
    /// Connections whose next read waits for the budget. Take this lock after all others.
    waiting: Mutex<Map<WatcherId, Arc<dyn Connection>>>,
    /// The reads whose replies are built in steps.
    pub(super) long_reads: Arc<LongReadQueue>,
    /// The reads above `jute.maxbuffer`, which stay in memory until their replies are built.
    pub(super) long_requests: Arc<InputBudget>,
}

impl fmt::Debug for OutputBudget {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} of {} bytes of output", self.charged(), self.limit())
    }
}

impl OutputBudget {
    pub(crate) fn new(limit: usize) -> Arc<OutputBudget> {
        Arc::new(OutputBudget {
            limit: limit.into(),
            charged: AtomicUsize::new(0),
            waiting: Mutex::default(),
            long_reads: Arc::default(),
            long_requests: Arc::default(),
        })
    }

    /// The budget in bytes. The last reply that is admitted may push the total above it.
    pub fn limit(&self) -> usize {
        self.limit.load(Ordering::Relaxed)
    }

    /// Changes the budget, which shrinks as the data grows. The guard calls this regularly, which
    /// also makes up for a wake-up that a release has missed while the limit changed.
    pub(crate) fn set_limit(&self, limit: usize) {
        self.limit.store(limit, Ordering::Relaxed);
        if !self.is_exhausted() {
            self.wake_waiting();
        }
    }

    fn wake_waiting(&self) {
        let waiting = std::mem::take(&mut *self.waiting.lock());
        waiting.into_values().for_each(|connection| connection.wake());
    }

    /// The bytes of unsent output that count towards the budget, summed over all connections.
    pub fn charged(&self) -> usize {
        self.charged.load(Ordering::Relaxed)
    }

    /// Whether large replies must wait.
    pub fn is_exhausted(&self) -> bool {
        self.charged() >= self.limit()
    }

    /// Whether so much is charged that stalled clients must release their share.
    pub fn is_half_used(&self) -> bool {
        self.charged() >= self.limit() / 2
    }

    /// Raises `charge` to `bytes` and returns true. If the budget is exhausted, returns false
    /// instead, and wakes `connection` as soon as there is capacity again.
    pub(super) fn reserve(
        self: &Arc<Self>,
        charge: &mut Charge,
        bytes: usize,
        (id, connection): (WatcherId, &Arc<dyn Connection>),
    ) -> bool {
        // `release` lowers `charged` before it takes this lock, so no wake-up is lost.
        let mut waiting = self.waiting.lock();
        if self.is_exhausted() {
            waiting.insert(id, connection.clone());
            return false;
        }
        charge.set(self, bytes.max(charge.bytes));
        true
    }

    /// Stops waking a connection that has ended.
    pub(super) fn forget(&self, id: WatcherId) {
        self.waiting.lock().remove(&id);
    }

    fn release(&self, bytes: usize) {
        let before = self.charged.fetch_sub(bytes, Ordering::Relaxed);
        if before >= self.limit() && before - bytes < self.limit() {
            self.wake_waiting();
        }
    }
}

/// The bytes that one buffer counts towards an [`OutputBudget`]. They are released on drop.
#[derive(Debug, Default)]
pub(super) struct Charge {
    bytes: usize,
    budget: Option<Arc<OutputBudget>>,
}

impl Charge {
    pub fn is_empty(&self) -> bool {
        self.bytes == 0
    }

    /// Moves up to `bytes` of this charge to a new one.
    pub fn split_off(&mut self, bytes: usize) -> Charge {
        let bytes = bytes.min(self.bytes);
        self.bytes -= bytes;
        Charge { bytes, budget: self.budget.clone() }
    }

    /// Sets the charge to the buffer's size of `bytes`, even if that exceeds the budget.
    pub fn set(&mut self, budget: &Arc<OutputBudget>, bytes: usize) {
        let bytes = if bytes < LARGE_OUTPUT { 0 } else { bytes };
        if bytes > self.bytes {
            self.budget.get_or_insert_with(|| budget.clone());
            budget.charged.fetch_add(bytes - self.bytes, Ordering::Relaxed);
        } else if bytes < self.bytes {
            budget.release(self.bytes - bytes);
        }
        self.bytes = bytes;
    }
}

impl Drop for Charge {
    fn drop(&mut self) {
        if let Some(budget) = &self.budget {
            budget.release(self.bytes);
        }
    }
}
