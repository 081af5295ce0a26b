//! Decides when the clients that were refused are disconnected, so that their recipes start again.
//!
//! Source: `docs/spec/guard.md` 3.

/// There must have been room for this many ms.
const ROOM_MS: u64 = 10_000;
/// The disconnections are spread over this many ms.
const SPREAD_MS: u64 = 5_000;
/// A prime that sends consecutive connections to distant moments of that time.
const STRIDE_MS: u64 = 1_913;

/// The time since the last shortage.
#[derive(Debug, Default)]
pub struct Recovery {
    /// The last time of a shortage in ms, until all its refused clients are disconnected.
    short_at_ms: Option<u64>,
}

impl Recovery {
    /// Notes that requests may be refused now.
    pub fn note_shortage(&mut self, now_ms: u64) {
        self.short_at_ms = Some(now_ms);
    }

    /// If any connection is due, returns a test for the id of a connection.
    pub fn due(&mut self, now_ms: u64) -> Option<impl Fn(u64) -> bool + use<>> {
        let elapsed_ms = now_ms.checked_sub(self.short_at_ms? + ROOM_MS)?;
        if SPREAD_MS <= elapsed_ms {
            self.short_at_ms = None;
        }
        Some(move |id: u64| id.wrapping_mul(STRIDE_MS) % SPREAD_MS <= elapsed_ms)
    }
}
