//! Reports the sessions of live clients to the leader, which restarts their timeouts.
//!
//! Source: `docs/spec/failover.md` 6.

use bytes::Bytes;
use oxkeeper_proto::SessionId;
use oxkeeper_proto::quorum::decode_touches;

use super::{Now, Replica};
use crate::session::Owner;

impl Replica {
    /// Encodes the global sessions whose clients were active since the last report. A client that
    /// waits for its handshake cannot ping, and counts as active.
    pub(super) fn next_report(&mut self, now: Now, max_bytes: usize) -> Bytes {
        let Replica { connections, in_flight, local_sessions, touches, .. } = self;
        let new = in_flight.new_sessions().filter(|(client, _)| connections.contains(client));
        touches.extend(new.map(|(_, touch)| touch).chain(connections.resuming_sessions()));
        let global = connections.sessions().filter(|(id, _)| !local_sessions.contains(*id));
        touches.next_report(global.map(|(_, client)| &**client), max_bytes, now.mono_ms)
    }

    /// Prepares the first report of a role. For the clients that have stayed connected, it says
    /// what their reconnects would have told the leader.
    pub(super) fn begin_reports(&mut self, now: Now) {
        // Reports after the last renewal of the lease may be lost. An observer master may also
        // have been about to pass on a slightly older one.
        let confirmed_ms = self.shared.lease.confirmed_ms().min(now.mono_ms);
        self.touches.restart(confirmed_ms.saturating_sub(self.shared.settings.tick_ms / 3));
        // The previous leader may not have committed a timeout that a reconnect has raised.
        let state = self.shared.state.read();
        let timeouts = self.connections.sessions().map(|(id, client)| (id, client.timeout_ms()));
        let is_raised = |(id, ms): &(SessionId, i32)| state.session(*id).is_some_and(|it| it < *ms);
        self.touches.extend(timeouts.filter(is_raised));
        drop(state);
        if self.leading.is_some() {
            let report = self.next_report(now, usize::MAX);
            self.on_report(now, Owner::Local, &report);
        }
    }

    /// Restarts the timeouts of the reported sessions. An observer master passes them on instead.
    pub(super) fn on_report(&mut self, now: Now, from: Owner, report: &[u8]) {
        if let Some(leading) = &mut self.leading {
            for (session, timeout_ms) in decode_touches(report) {
                leading.tracker.report(session, from, timeout_ms, now.mono_ms);
            }
        } else {
            let state = self.shared.state.read();
            for (session, timeout_ms) in decode_touches(report) {
                // The leader times a new session from its proposal, which may wait for a slow disk.
                if self.touches.accepts_unknown() || state.session(session).is_some() {
                    self.touches.insert(session, timeout_ms);
                }
            }
        }
    }
}
