//! Decides how many bytes of requests a learner may have on its link without a receipt.
//!
//! The window is what the link carries in one round trip plus a quarter of a tick. It thus keeps a
//! long link busy, while the queue in front of a narrow link stays short.

use std::collections::VecDeque;

use crate::core::Core;

/// The smallest window, with which each burst begins.
const MIN_BYTES: usize = 64 << 10;
/// The largest window on a link without delay. This much can be stuck if the link suddenly narrows.
const MAX_LOCAL_BYTES: u64 = 2 << 20;
/// The largest window grows by this many bytes for each ms of the round trip, which is 2 Gbit/s.
const MAX_BYTES_PER_MS: u64 = 256 << 10;
/// The window is at most this many times the bytes that were on the link together. A traffic shaper
/// lets a short burst pass at full speed, so a small sample proves little.
const MAX_GROWTH: u64 = 4;

/// The smallest window. It shrinks with the tiny queues of the simulator, so that it fills there.
fn min_bytes(core: &Core) -> usize {
    (core.config.limits.queued_bytes / 16).clamp(2, MIN_BYTES)
}

/// A receipt is requested after this many bytes. A full window therefore always awaits one.
fn receipt_bytes(core: &Core) -> usize {
    min_bytes(core) / 2
}

/// Between two receipts, this many bytes of small requests may overtake the waiting ones.
pub fn overtaking_bytes(core: &Core) -> usize {
    min_bytes(core) / 4
}

/// An unanswered request for a receipt.
#[derive(Clone, Debug, Hash)]
struct Awaited {
    sent_ms: u64,
    /// The bytes that were sent between the previous request for a receipt and this one.
    bytes: usize,
    /// The bytes that had no receipt when this one was requested.
    unconfirmed: usize,
}

/// The limit on the bytes without a receipt, and the measurements from which it follows.
#[derive(Clone, Debug, Default, Hash)]
pub struct Window {
    /// The size of the window, unless [`min_bytes`] is more.
    bytes: usize,
    /// When `bytes` becomes too old to be trusted.
    expires_ms: u64,
    /// The round trip of the link without this learner's requests on it.
    base_ms: u64,
    /// The bytes that were sent, and have no receipt.
    unconfirmed: usize,
    /// The part of `unconfirmed` for which no receipt is requested yet.
    unrequested: usize,
    awaited: VecDeque<Awaited>,
}

impl Window {
    /// Whether requests must wait. Otherwise one request of any size may be sent.
    pub fn is_full(&self, core: &Core) -> bool {
        self.bytes.max(min_bytes(core)) <= self.unconfirmed
    }

    /// Forgets an old window before a request of `bytes` is sent. Returns true if the caller must
    /// ask for a receipt first, because the one after a large request cannot show the round trip.
    pub fn restart_if_idle(&mut self, core: &Core, bytes: usize) -> bool {
        if core.now_ms < self.expires_ms || !self.awaited.is_empty() {
            return false;
        }
        self.bytes = 0;
        let is_large = receipt_bytes(core) < bytes;
        if is_large {
            self.await_receipt(core);
        }
        is_large
    }

    /// Counts a request that was sent. Returns true if the caller must now ask for a receipt.
    pub fn sent(&mut self, core: &Core, bytes: usize) -> bool {
        self.unconfirmed += bytes;
        self.unrequested += bytes;
        let is_due = receipt_bytes(core) <= self.unrequested;
        if is_due {
            self.await_receipt(core);
        }
        is_due
    }

    fn await_receipt(&mut self, core: &Core) {
        let (bytes, unconfirmed) = (std::mem::take(&mut self.unrequested), self.unconfirmed);
        self.awaited.push_back(Awaited { sent_ms: core.now_ms, bytes, unconfirmed });
    }

    /// Handles the oldest awaited receipt, and adapts the window to the time that it took.
    pub fn on_receipt(&mut self, core: &Core) {
        let Some(Awaited { sent_ms, bytes, unconfirmed }) = self.awaited.pop_front() else {
            return;
        };
        self.unconfirmed -= bytes;
        let took_ms = core.now_ms.saturating_sub(sent_ms);
        // If even the smallest window is slow, the link is long, or the receipts wait behind other
        // members' writes. A small window helps in neither case.
        let was_nearly_empty =
            unconfirmed - bytes < min_bytes(core) && bytes <= 4 * min_bytes(core);
        self.base_ms = if was_nearly_empty { took_ms } else { self.base_ms.min(took_ms) };
        let target_ms = self.base_ms + core.config.tick_ms.div_ceil(4);
        let carried = unconfirmed as u64;
        let fitting = (carried.saturating_mul(target_ms) / took_ms.max(1))
            .min(carried * MAX_GROWTH)
            .min(MAX_LOCAL_BYTES + MAX_BYTES_PER_MS * self.base_ms);
        let fitting = usize::try_from(fitting).unwrap_or(usize::MAX);
        // A prompt receipt for few bytes does not show that the link has become narrower.
        if self.bytes <= fitting || target_ms < took_ms || self.expires_ms <= core.now_ms {
            (self.bytes, self.expires_ms) = (fitting, core.now_ms + core.config.tick_ms);
        }
    }
}
