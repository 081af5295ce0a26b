//! The time, which is an input of this crate.

/// The current time, as the driver has read it from its clocks.
#[derive(Clone, Copy, Debug)]
pub struct Now {
    /// Monotonic time in milliseconds, for deadlines.
    pub mono_ms: u64,
    /// Monotonic time in microseconds, for latency metrics.
    pub mono_us: u64,
    /// Wall-clock time in milliseconds since 1970, for the timestamps of znodes.
    pub wall_ms: i64,
}

impl Now {
    /// Creates a time from clocks that have millisecond precision.
    pub const fn from_ms(mono_ms: u64, wall_ms: i64) -> Now {
        Now { mono_ms, mono_us: mono_ms * 1000, wall_ms }
    }
}
