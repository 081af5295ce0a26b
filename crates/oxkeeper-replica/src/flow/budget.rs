//! Bounds the memory that the replies of all connections take together.
//!
//! Back-pressure bounds each connection's output, but always allows one reply of up to 64 MiB, and
//! a client may open many connections (CVE-2026-100302). So a large reply is built only with a
//! `ReplyReservation`, which lasts until the socket has taken the reply. A `Claim` says how
//! much of the budget may be in use when it is granted, and what happens otherwise:
//!
//! | the read | is granted below | or else |
//! |---|---|---|
//! | is large, and will have a write or sync behind it | half of the limit | the write waits |
//! | can wait | the limit | it waits |
//! | is small, and will have a write or sync behind it | 1.5 times the limit | the write waits |
//! | cannot wait, and has outgrown its reservation | twice the limit | its connection is closed |
//!
//! A connection that waits holds reservations only for output that is already built. Every
//! reservation therefore ends without help from the budget: when a write commits, or when a socket
//! takes output. The driver moves the output of stalled clients elsewhere, or closes them.

use std::fmt;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use oxkeeper_state::watch::WatcherId;

use super::input_budget::InputBudget;
use super::long_reads::LongReadQueue;
use super::reply_bodies::ReplyBodies;
use crate::Map;
use crate::connection::Connection;
use crate::sync::{AtomicUsize, Mutex};

/// A connection's task needs no reservation for less output than this many bytes. Small replies
/// thus never wait, and avoid the budget's counter, which all threads share.
pub(crate) const LARGE_OUTPUT: usize = 64 << 10;

/// Whether a reply of `bytes` has outgrown a reservation of `expected` bytes. A smaller difference
/// is always granted, so that a few new children never cost a client its connection.
pub(crate) fn has_outgrown(expected: usize, bytes: usize) -> bool {
    expected.saturating_mul(2) < bytes
}

/// The server's budget for unsent output.
pub struct OutputBudget {
    limit: AtomicUsize,
    /// Outgrown replies may always exceed the limit by this many bytes, however small it is.
    min_overdraft: usize,
    charged: AtomicUsize,
    /// Connections whose next read waits for the budget. Take this lock after all others.
    waiting: Mutex<Map<WatcherId, Arc<dyn Connection>>>,
    /// The reads whose replies are built in steps.
    pub(crate) long_reads: Arc<LongReadQueue>,
    /// The reads above `jute.maxbuffer`, which stay in memory until their replies are built.
    pub(crate) long_requests: Arc<InputBudget>,
    /// The bodies of outgrown replies, which connections share.
    pub(crate) bodies: ReplyBodies,
}

/// The kind of read that asks for a reservation. The module's table has their rules.
#[derive(Clone, Copy)]
pub(crate) enum Claim<'a> {
    /// A read with a reply of this many bytes, behind which a write or sync is about to be queued.
    Planned(usize),
    /// A read of this connection, which is woken once the budget has capacity again.
    Waiting(WatcherId, &'a Arc<dyn Connection>),
    /// A read that must take effect now, or already has.
    Outgrown,
}

impl fmt::Debug for OutputBudget {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} of {} bytes of output", self.charged(), self.limit())
    }
}

impl OutputBudget {
    pub(crate) fn new(limit: usize, min_overdraft: usize) -> Arc<OutputBudget> {
        Arc::new(OutputBudget {
            limit: limit.into(),
            min_overdraft,
            charged: AtomicUsize::new(0),
            waiting: Mutex::default(),
            long_reads: Arc::default(),
            long_requests: Arc::default(),
            bodies: ReplyBodies::default(),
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

    /// The bytes of all reservations.
    pub fn charged(&self) -> usize {
        self.charged.load(Ordering::Relaxed)
    }

    /// Whether large replies must wait.
    pub fn is_exhausted(&self) -> bool {
        self.charged() >= self.limit()
    }

    /// Whether so much is reserved that stalled clients must release their share.
    pub fn is_half_used(&self) -> bool {
        self.charged() >= self.limit() / 2
    }

    /// Adds `bytes` to a reservation that has `held` bytes, if the rule of `claim` allows it.
    fn grant(&self, held: usize, bytes: usize, claim: Claim<'_>) -> bool {
        let limit = self.limit();
        let overdraft = limit.max(self.min_overdraft);
        let add_below = |end: usize| {
            let add = |charged| (charged < end).then_some(charged + bytes);
            self.charged.try_update(Ordering::Relaxed, Ordering::Relaxed, add).is_ok()
        };
        match claim {
            // A slow flush must not make all large reads wait.
            Claim::Planned(LARGE_OUTPUT..) => add_below(limit / 2),
            // Busy readers of large znodes must not cost a pipeline its shared flushes.
            Claim::Planned(_) => add_below(limit.saturating_add(overdraft / 2)),
            Claim::Waiting(id, connection) => {
                if add_below(limit) {
                    return true;
                }
                // `release` lowers `charged` before it takes this lock, so no wake-up is lost.
                let mut waiting = self.waiting.lock();
                let is_granted = add_below(limit);
                if !is_granted {
                    waiting.insert(id, connection.clone());
                }
                is_granted
            }
            // One reply may be larger than the whole budget, so its own bytes do not count.
            Claim::Outgrown => add_below(limit.saturating_add(overdraft).saturating_add(held)),
        }
    }

    /// Stops waking a connection that has ended.
    pub(crate) fn forget(&self, id: WatcherId) {
        self.waiting.lock().remove(&id);
    }

    fn release(&self, bytes: usize) {
        let before = self.charged.fetch_sub(bytes, Ordering::Relaxed);
        if before >= self.limit() && before - bytes < self.limit() {
            self.wake_waiting();
        }
    }
}

/// A part of an [`OutputBudget`], which returns to the budget when this value is dropped.
#[derive(Debug, Default)]
pub(crate) struct ReplyReservation {
    bytes: usize,
    budget: Option<Arc<OutputBudget>>,
}

impl ReplyReservation {
    pub fn bytes(&self) -> usize {
        self.bytes
    }

    /// Grows to at least `bytes`, if the rule of `claim` allows it. Returns whether it has that
    /// many.
    #[must_use]
    pub fn try_grow(&mut self, budget: &Arc<OutputBudget>, bytes: usize, claim: Claim<'_>) -> bool {
        if self.bytes < bytes && budget.grant(self.bytes, bytes - self.bytes, claim) {
            self.budget.get_or_insert_with(|| budget.clone());
            self.bytes = bytes;
        }
        bytes <= self.bytes
    }

    /// Grows to at least `bytes`, even beyond the limit. This is for the rest of a reply that was
    /// granted, and for output that no read has caused.
    pub fn overdraw(&mut self, budget: &Arc<OutputBudget>, bytes: usize) {
        if self.bytes < bytes {
            self.budget.get_or_insert_with(|| budget.clone());
            budget.charged.fetch_add(bytes - self.bytes, Ordering::Relaxed);
            self.bytes = bytes;
        }
    }

    /// Grows to `bytes` for a reply that cannot wait, and for which `expected` bytes were granted.
    /// After false, the connection must be closed.
    #[must_use]
    pub fn cover(&mut self, budget: &Arc<OutputBudget>, expected: usize, bytes: usize) -> bool {
        if has_outgrown(expected, bytes) {
            return self.try_grow(budget, bytes, Claim::Outgrown);
        }
        self.overdraw(budget, bytes);
        true
    }

    /// Returns all but `bytes` to the budget.
    pub fn shrink_to(&mut self, bytes: usize) {
        if let Some(budget) = self.budget.as_ref().filter(|_| bytes < self.bytes) {
            budget.release(self.bytes - bytes);
            self.bytes = bytes;
        }
    }

    /// Moves up to `bytes` of this reservation to a new one.
    pub fn split_off(&mut self, bytes: usize) -> ReplyReservation {
        let bytes = bytes.min(self.bytes);
        self.bytes -= bytes;
        ReplyReservation { bytes, budget: self.budget.as_ref().filter(|_| 0 < bytes).cloned() }
    }

    /// Takes over the bytes of `other`.
    pub fn absorb(&mut self, mut other: ReplyReservation) {
        self.bytes += std::mem::take(&mut other.bytes);
        if self.budget.is_none() {
            self.budget = other.budget.take();
        }
    }
}

impl Drop for ReplyReservation {
    fn drop(&mut self) {
        self.shrink_to(0);
    }
}
