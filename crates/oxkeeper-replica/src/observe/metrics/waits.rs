//! Counts how often and how long clients have waited for one cause.

use std::sync::atomic::{AtomicU64, Ordering};

/// An fsync or a round trip counts as a wait above this duration, in µs.
const SLOW_US: u64 = 100_000;

/// The waits for one cause since the start.
#[derive(Debug, Default)]
pub struct Waits {
    count: AtomicU64,
    us: AtomicU64,
}

impl Waits {
    /// Adds a delay that this server imposes.
    pub fn add(&self, us: u64) {
        self.count.fetch_add(1, Ordering::Relaxed);
        self.us.fetch_add(us, Ordering::Relaxed);
    }

    /// Adds a step that every write needs, if it was slow.
    pub fn add_if_slow(&self, us: u64) {
        if us > SLOW_US {
            self.add(us);
        }
    }

    /// The number of waits.
    pub fn count(&self) -> u64 {
        self.count.load(Ordering::Relaxed)
    }

    /// Their whole duration in ms.
    pub fn ms(&self) -> u64 {
        self.us.load(Ordering::Relaxed) / 1000
    }
}
