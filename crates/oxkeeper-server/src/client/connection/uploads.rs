//! Makes a large request wait for one of its host's [slots](crate::client::upload_slots).

use std::pin::pin;

use oxkeeper_replica::guard::Level;

use super::Task;
use crate::client::liveness;
use crate::client::upload_slots::LARGE_REQUEST;

impl Task<'_> {
    /// Whether the rest of the next request must stay in the socket for now.
    pub(super) fn lacks_upload_slot(&self) -> bool {
        let guard = &self.port.shared.guard;
        guard.is_refusing()
            && self.greeted
            && self.upload_slot.is_none()
            && LARGE_REQUEST.max(self.input.len()) < liveness::next_frame_len(&self.input)
            && Level::Short <= guard.status().memory.level
    }

    /// Waits for a slot or a wake-up. The client's pings are behind its request, so it counts as
    /// alive.
    pub(super) async fn wait_for_upload_slot(&mut self) {
        self.input.shrink_to_fit();
        let mut slot = pin!(self.port.upload_slots.take(self.client.peer.ip()));
        while self.lacks_upload_slot() {
            tokio::select! {
                biased;
                slot = &mut slot => self.upload_slot = Some(slot),
                () = self.checks.due(self.client) => self.keep_alive(),
                () = self.socket.notify.notified() => return,
            }
        }
    }
}
