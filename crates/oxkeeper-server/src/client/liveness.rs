//! Decides whether a client is alive while the server does not parse its pings.
//!
//! A connection's task stops taking input when back-pressure holds it or its socket is full. It
//! then looks for other evidence several times per session timeout:
//!
//! | the task waits for | the client counts as alive if |
//! |---|---|
//! | the server | a request has arrived or is still arriving, and the socket is open |
//! | the socket | the socket has taken bytes, or bytes have arrived |
//!
//! So the timeout of a dead client starts when the server has taken its last request. A client
//! that pings but never reads expires after [`MAX_UNREAD_TIMEOUTS`].

use std::pin::Pin;
use std::time::Duration;

use oxkeeper_proto::OpCode;
use oxkeeper_replica::Client;
use tokio::time::{Instant, Sleep, sleep};

/// Checks per session timeout.
const CHECKS_PER_TIMEOUT: u32 = 8;
/// The shortest and the longest time between two checks.
const CHECK_PERIOD: (Duration, Duration) = (Duration::from_millis(10), Duration::from_millis(500));
/// A request of more bytes than this may need longer than a ping interval on a slow link.
const LONG_REQUEST: usize = 4 << 10;
/// A client that has read nothing for this many session timeouts is hung, even if it still pings.
/// Client libraries give up a connection on which they have received nothing for one timeout.
const MAX_UNREAD_TIMEOUTS: u32 = 10;

/// The timer of a connection's checks. It keeps running across wake-ups, so that frequent wake-ups
/// cannot postpone a check, and it is allocated only when a connection first waits.
#[derive(Default)]
pub(super) struct CheckTimer(Option<Pin<Box<Sleep>>>);

impl CheckTimer {
    /// Waits until the next check is due; for ever if the connection has no session.
    pub async fn due(&mut self, client: &Client) {
        if client.session() == 0 {
            return std::future::pending().await;
        }
        let period = (timeout(client) / CHECKS_PER_TIMEOUT).clamp(CHECK_PERIOD.0, CHECK_PERIOD.1);
        let timer = self.0.get_or_insert_with(|| Box::pin(sleep(period)));
        timer.as_mut().await;
        timer.as_mut().reset(Instant::now() + period);
    }
}

/// The client's session timeout.
pub(super) fn timeout(client: &Client) -> Duration {
    Duration::from_millis(client.timeout_ms().max(0) as u64)
}

/// Whether arriving bytes are a heartbeat of a client that has read nothing for `unread_for`.
pub(super) fn input_counts(client: &Client, unread_for: Duration) -> bool {
    unread_for < timeout(client) * MAX_UNREAD_TIMEOUTS
}

/// Whether `input` begins with a long request, whose parts count as heartbeats because the client
/// cannot send a ping in the middle of it. Authentication never counts as a heartbeat.
pub(super) fn begins_long_request(input: &[u8]) -> bool {
    let op = || Some(i32::from_be_bytes(*input.get(8..)?.first_chunk()?));
    next_frame_len(input) > LONG_REQUEST
        && op().is_some_and(|op| op != OpCode::Auth.code() && op != OpCode::Sasl.code())
}

pub(super) fn next_frame_len(input: &[u8]) -> usize {
    input.first_chunk().map_or(0, |prefix| u32::from_be_bytes(*prefix) as usize)
}
