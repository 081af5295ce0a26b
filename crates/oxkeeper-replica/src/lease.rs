//! The lease: how long a member may serve a session without hearing from the ensemble.
//!
//! A client holds its locks for as long as its pings are answered. A member must therefore
//! disconnect the client before the session could expire elsewhere. The replica renews the lease,
//! and connections check the lease too, because they answer pings even while the replica task
//! hangs. Source: `docs/spec/failover.md` 5.

use std::sync::atomic::Ordering;

use crate::sync::AtomicU64;

/// Lease durations are rounded down to this fraction of a tick, so that the leases of many
/// different session timeouts end together, in one pass over the connections.
const STEPS_PER_TICK: u64 = 20;

/// The cause of a disconnect at the end of the lease, for the log.
pub const ENDED: &str = "this server has lost contact with the leader or the quorum, and the \
                         session could soon expire there. The client can resume it on another server";

/// The result of the renewals so far.
#[derive(Clone, Copy)]
struct Terms {
    /// The latest time at which this server is known to have reached a leader with a quorum. It is
    /// `u64::MAX` if no other server can expire a session.
    confirmed_ms: u64,
    /// Whether the leader counts session timeouts from `confirmed_ms` if this server goes silent.
    /// If false, each timeout counts from the client's last ping.
    is_extended: bool,
}

impl Terms {
    fn pack(self) -> u64 {
        self.confirmed_ms << 1 | u64::from(self.is_extended)
    }

    fn unpack(word: u64) -> Terms {
        // The signed shift restores the highest bit of `u64::MAX`. No real time comes near it.
        let confirmed_ms = (word.cast_signed() >> 1).cast_unsigned();
        Terms { confirmed_ms, is_extended: word & 1 == 1 }
    }
}

/// Limits how long this server may serve global sessions without hearing from the ensemble.
#[derive(Debug)]
pub struct Lease {
    tick_ms: u64,
    /// The [`Terms`] in one word, so that no connection combines the time of one renewal with the
    /// duration of another. Only the replica changes them.
    terms: AtomicU64,
}

impl Lease {
    /// Creates a lease that never ends, as on a standalone server.
    pub fn unlimited(tick_ms: u64) -> Lease {
        Lease { tick_ms, terms: Terms { confirmed_ms: u64::MAX, is_extended: true }.pack().into() }
    }

    fn terms(&self) -> Terms {
        Terms::unpack(self.terms.load(Ordering::Relaxed))
    }

    fn set(&self, terms: Terms) {
        self.terms.store(terms.pack(), Ordering::Relaxed);
    }

    /// The time of the last renewal, in ms.
    pub fn confirmed_ms(&self) -> u64 {
        self.terms().confirmed_ms
    }

    /// Whether, if this server goes silent, the leader gives its clients a full session timeout.
    pub fn is_extended(&self) -> bool {
        self.terms().is_extended
    }

    /// Records contact with a leader that had a quorum at `confirmed_ms`.
    pub fn renew(&self, confirmed_ms: u64, is_extended: bool) {
        self.set(Terms { confirmed_ms: confirmed_ms.max(self.confirmed_ms()), is_extended });
    }

    /// Makes the lease count from `now_ms` at the latest, also if it was unlimited.
    pub fn limit(&self, now_ms: u64) {
        let terms = self.terms();
        self.set(Terms { confirmed_ms: terms.confirmed_ms.min(now_ms), ..terms });
    }

    /// How long the lease of a session with this timeout lasts after a renewal, in ms.
    pub fn duration_ms(&self, timeout_ms: i32) -> u64 {
        self.duration_under(self.terms(), timeout_ms)
    }

    fn duration_under(&self, terms: Terms, timeout_ms: i32) -> u64 {
        // Use at least two ticks, because a shorter lease could end between two renewals.
        let timeout_ms = u64::from(timeout_ms.unsigned_abs()).max(2 * self.tick_ms);
        // The client needs the rest of its timeout to move to another server. If the lease is not
        // extended, a third of the timeout may already have passed since the last ping.
        let ms = match terms.is_extended {
            true => timeout_ms * 2 / 3,
            false => timeout_ms / 2,
        };
        ms - ms % self.tick_ms.div_ceil(STEPS_PER_TICK)
    }

    /// When a session with this timeout must be disconnected, unless the lease is renewed, in ms.
    pub fn end_ms(&self, timeout_ms: i32) -> u64 {
        let terms = self.terms();
        terms.confirmed_ms.saturating_add(self.duration_under(terms, timeout_ms))
    }
}
