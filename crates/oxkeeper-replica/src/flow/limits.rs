//! Throttles of the client port (`docs/spec/client-protocol.md` 16).

use oxkeeper_api::settings::LimitSettings;

/// Back-pressure limits on bytes and work. A connection that reaches one is paused. Only
/// `unread_bytes` closes connections, because notifications cannot be paused.
///
/// A server has at most `server_bytes + light_server_bytes` bytes in flight, plus one request for
/// each of the two, plus `free_bytes` for each connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct FlowLimits {
    /// New writes and syncs wait once this server has this many bytes of them in flight.
    pub server_bytes: usize,
    /// A connection takes no more input once its unanswered requests total this many bytes.
    pub connection_bytes: usize,
    /// A connection with fewer bytes than this unanswered is light: it does not wait for
    /// `server_bytes`.
    pub light_connection_bytes: usize,
    /// Extra bytes beyond `server_bytes`, shared by connections within `light_connection_bytes`.
    pub light_server_bytes: usize,
    /// A connection's reads wait while its unread output exceeds this many bytes. If the reads
    /// before a write are expected to return more, they must be pinned, or the write waits.
    pub output_bytes: usize,
    /// A connection holds about this many bytes of requests, and of replies, without a grant.
    pub free_bytes: usize,
    /// The memory in which large writes arrive, and again that for large reads.
    pub upload_bytes: usize,
    /// The memory for pipelined input that is not admitted yet. It saves system calls, and nobody waits for
    /// it: while it is used up, the input stays in the sockets.
    pub spare_bytes: usize,
    /// The slowest clients are closed before the unread notifications of all take this much memory.
    pub unread_bytes: usize,
    /// Maximum bytes of shared notifications that are copied for one socket at once.
    pub notification_part_bytes: usize,
    /// Units of [`work`](oxkeeper_state::serve::work) that one read may do at once. A
    /// costlier read is answered in steps. If the reads before a write are expected to exceed this
    /// limit, they must be pinned, or the write waits. A connection also waits while its multis in
    /// flight exceed the limit.
    pub step_work: usize,
    /// Units of work in writes and syncs that a connection may have in flight even while quiet
    /// clients are active, in addition to one request.
    pub fair_work: usize,
}

impl FlowLimits {
    /// The limits of a real server, which stay far below [`oxkeeper_zab::MAX_QUEUED_BYTES`].
    pub const DEFAULT: FlowLimits = FlowLimits {
        server_bytes: 32 << 20,
        connection_bytes: 8 << 20,
        light_connection_bytes: 64 << 10,
        light_server_bytes: 16 << 20,
        output_bytes: 1 << 20,
        free_bytes: 2 << 10,
        upload_bytes: 64 << 20,
        spare_bytes: 64 << 20,
        unread_bytes: 256 << 20,
        notification_part_bytes: 60 << 10,
        step_work: 16_384,
        fair_work: 160,
    };
}

/// A token bucket in front of session requests; without a token the connection is closed.
#[derive(Debug)]
pub struct ConnectionThrottle {
    tokens: i64,
    capacity: i64,
    fill_ms: u64,
    fill_count: i64,
    filled_ms: u64,
}

impl ConnectionThrottle {
    /// Creates a throttle whose bucket is full.
    pub fn new(settings: &LimitSettings) -> Self {
        ConnectionThrottle {
            tokens: settings.connection_tokens,
            capacity: settings.connection_tokens,
            fill_ms: settings.connection_fill_ms.max(1),
            fill_count: settings.connection_fill_count,
            filled_ms: 0,
        }
    }

    /// Takes `weight` tokens, if there are that many. Always succeeds when the throttle is off.
    pub fn take(&mut self, now_ms: u64, weight: i64) -> bool {
        if self.capacity <= 0 {
            return true;
        }
        let fills = now_ms.saturating_sub(self.filled_ms) / self.fill_ms;
        if fills > 0 {
            let filled = (fills.min(i64::MAX as u64) as i64).saturating_mul(self.fill_count);
            self.tokens = self.tokens.saturating_add(filled).min(self.capacity);
            self.filled_ms += fills * self.fill_ms;
        }
        if self.tokens < weight {
            return false;
        }
        self.tokens -= weight;
        true
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn tokens_run_out_and_come_back_with_time() {
        let settings =
            LimitSettings { connection_tokens: 2, connection_fill_ms: 10, ..Default::default() };
        let mut throttle = ConnectionThrottle::new(&settings);
        assert!(throttle.take(0, 1) && throttle.take(0, 1));
        assert!(!throttle.take(9, 1));
        assert!(throttle.take(10, 1));
        assert!(!throttle.take(10, 1));
    }

    #[test]
    fn a_throttle_that_is_off_never_refuses() {
        let mut throttle = ConnectionThrottle::new(&LimitSettings::default());
        assert!((0..1000).all(|_| throttle.take(0, 3)));
    }
}
