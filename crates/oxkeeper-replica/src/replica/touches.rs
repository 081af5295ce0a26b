//! Collects the active sessions that a learner reports to the leader in its PING replies.
//!
//! Each entry, a *touch*, restarts the timeout of one session at the leader.

use bytes::Bytes;
use oxkeeper_proto::SessionId;
use oxkeeper_proto::quorum::{decode_touches, put_touch};

use crate::Map;
use crate::client::Client;

/// The size of one entry of a PING reply: a session id and its timeout.
const TOUCH_BYTES: usize = 12;
/// A report with this many entries takes no further unknown session, so that a faulty observer
/// cannot fill its master's memory.
const MAX_UNKNOWN: usize = 65_536;

#[derive(Debug, Default)]
pub(super) struct Touches {
    /// The timeouts of active sessions without a connection here. Either the connection has ended,
    /// or it belongs to an observer that this follower serves.
    unconnected: Map<SessionId, i32>,
    /// Encoded session heartbeats that did not fit into the last PING reply.
    unsent: Bytes,
    /// The next report covers the activity since this time.
    since_ms: u64,
}

impl Touches {
    /// Adds sessions and their timeouts to the next report.
    pub fn extend(&mut self, touches: impl IntoIterator<Item = (SessionId, i32)>) {
        self.unconnected.extend(touches);
    }

    pub fn insert(&mut self, session: SessionId, timeout_ms: i32) {
        self.unconnected.insert(session, timeout_ms);
    }

    /// Whether the next report has capacity for a session that this server has not applied.
    pub fn accepts_unknown(&self) -> bool {
        self.unconnected.len() < MAX_UNKNOWN
    }

    /// Whether the client has sent anything since the last report. Reports overlap by one
    /// millisecond, so that a request at the very time of a report is not lost.
    pub fn is_active(&self, client: &Client) -> bool {
        self.since_ms <= client.heard_ms() + 1
    }

    /// Makes the very next report cover all activity since `since_ms`.
    pub fn restart(&mut self, since_ms: u64) {
        let unsent = std::mem::take(&mut self.unsent);
        self.extend(decode_touches(&unsent));
        self.since_ms = since_ms;
    }

    pub fn clear(&mut self) {
        let Touches { unconnected, unsent, since_ms: _ } = self;
        unconnected.clear();
        unsent.clear();
    }

    /// Returns the data of the next PING reply. A report above `max_bytes`, which the leader would
    /// refuse, is spread over several replies.
    pub fn next_report<'a>(
        &mut self,
        connected: impl Iterator<Item = &'a Client>,
        max_bytes: usize,
        now_ms: u64,
    ) -> Bytes {
        if self.unsent.is_empty() {
            let mut data = Vec::new();
            for (session, timeout_ms) in self.unconnected.drain() {
                put_touch(&mut data, session, timeout_ms);
            }
            for client in connected.filter(|client| self.is_active(client)) {
                put_touch(&mut data, client.session(), client.timeout_ms());
            }
            (self.unsent, self.since_ms) = (data.into(), now_ms);
        }
        let max_touches = (max_bytes / TOUCH_BYTES).max(1);
        self.unsent.split_to(self.unsent.len().min(max_touches * TOUCH_BYTES))
    }
}
