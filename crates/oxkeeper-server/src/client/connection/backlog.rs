//! Sends output that is taken in parts, such as the notifications of a large transaction.
//!
//! Thousands of connections may have such output at once. Only a few write at a time, so that the
//! links to the peers and the other clients never wait for all of them. A connection that is far
//! behind does not queue: the writes that cause its notifications then slow down instead.

use tokio::task::yield_now;

use super::{LONG_WRITE, Task};
use crate::client::close_reason::CloseReason;

/// The number of connections that send their backlog before all other tasks run.
pub const AT_ONCE: usize = 16;
/// The bytes after which one of those connections lets the next one send.
const TURN_BYTES: usize = 64 << 10;

impl Task<'_> {
    /// Sends the next parts of the backlog, and buffers the requests that have arrived meanwhile.
    pub(super) async fn send_backlog(&mut self) -> Result<(), CloseReason> {
        let (_permit, limit) = match self.client.is_far_behind() {
            true => (None, LONG_WRITE),
            false => (self.port.backlog_turns.acquire().await.ok(), TURN_BYTES),
        };
        let mut sent = 0;
        while sent < limit
            && let (written @ 1.., true) = self.write()?
        {
            sent += written;
        }
        yield_now().await;
        // The pings of a client with full output are not parsed.
        if self.read_ahead().await || self.input_is_full() {
            self.keep_alive();
        }
        Ok(())
    }
}
