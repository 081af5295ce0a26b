//! Explains a NodeExists that the ephemeral znode of a silent session has caused.
//!
//! A client that has restarted gets a new session, and finds its old znode until the old one expires.

use oxkeeper_proto::SessionId;

use super::{Now, Replica};
use crate::observe::events::Subject;

/// The shortest time between two log lines, in ms.
const PERIOD_MS: u64 = 60_000;

impl Replica {
    /// Logs the `owner` of the ephemeral znode `path`, if it has missed its pings.
    #[cold]
    pub(super) fn report_stale_owner(&mut self, now: Now, path: &str, owner: SessionId) {
        let session = self.leading.as_ref().and_then(|leading| leading.tracker.deadline_of(owner));
        let Some((due, deadline_ms)) = session else { return };
        let connection = self.connections.current(owner);
        let heard_ms = due.touched_ms.max(connection.map_or(0, |client| client.heard_ms()));
        let silent_ms = now.mono_ms.saturating_sub(heard_ms);
        // Clients ping after a third of the timeout, and a learner reports that within a tick.
        let has_missed = due.timeout_ms / 3 + self.shared.settings.tick_ms < silent_ms;
        if !has_missed || now.mono_ms < self.next_stale_owner_ms {
            return;
        }
        self.next_stale_owner_ms = now.mono_ms + PERIOD_MS;
        let left_ms = deadline_ms.max(heard_ms + due.timeout_ms).saturating_sub(now.mono_ms);
        let path = Subject::znode(path.as_bytes()).path.unwrap_or_default();
        tracing::warn!(
            name: oxkeeper_state::EXPECTED_WARNING,
            "A create failed with NodeExists, because the ephemeral znode {path:?} belongs to \
             session {owner:#x}, which has been silent for {} s and expires in about {} s. See \
             \"A restarted client finds its old znode\" in the manual",
            silent_ms / 1000,
            left_ms.div_ceil(1000)
        );
    }
}
