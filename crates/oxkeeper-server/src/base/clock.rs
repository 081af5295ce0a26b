//! The two clocks of a server, read in one place.

use std::time::{Duration, Instant};

pub use oxkeeper_common::now_ms as wall_ms;
use oxkeeper_replica::Now;

/// Monotonic milliseconds since the process started, and the wall clock.
#[derive(Clone, Copy, Debug)]
pub struct Clock {
    start: Instant,
}

impl Clock {
    /// Starts counting now.
    pub fn start() -> Clock {
        Clock { start: Instant::now() }
    }

    /// Monotonic ms.
    pub fn mono_ms(&self) -> u64 {
        self.start.elapsed().as_millis() as u64
    }

    /// Monotonic microseconds.
    pub fn mono_us(&self) -> u64 {
        self.start.elapsed().as_micros() as u64
    }

    /// Both clocks.
    pub fn now(&self) -> Now {
        let mono_us = self.mono_us();
        Now { mono_ms: mono_us / 1000, mono_us, wall_ms: wall_ms() }
    }

    /// The instant of a monotonic ms value.
    pub fn instant(&self, mono_ms: u64) -> Instant {
        self.start + Duration::from_millis(mono_ms)
    }
}
