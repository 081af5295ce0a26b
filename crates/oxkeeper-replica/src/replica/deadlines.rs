//! Passes the deadlines of the sessions from one leader to the next.
//!
//! A new leader cannot know when the sessions were last heard of, so it restarts their timeouts.
//! Repeated elections would thus keep the locks of a dead client for ever. A leader that survives
//! its replacement therefore tells its successor when each session would have expired.
//! Source: `docs/spec/failover.md` 6.

use oxkeeper_proto::quorum::Packet;
use oxkeeper_proto::{Encode, Reader, Zxid};
use oxkeeper_zab::{DEADLINES, Zab};

use super::leading::Leading;
use super::leading::contacts::Contacts;
use super::work::ClientWork;
use super::{Now, Output, Replica, Sequencer};
use crate::session::{Due, SessionTracker};

/// The encoded size of a session's id, timeout, silence and remaining time.
const ENTRY_BYTES: usize = 20;

/// A former leader's knowledge of the sessions, which it keeps until it serves again.
#[derive(Debug)]
pub(super) struct FormerLeading {
    pub tracker: SessionTracker,
    contacts: Contacts,
    expiry_start_ms: u64,
}

fn put_duration(data: &mut Vec<u8>, ms: u64) {
    i32::try_from(ms).unwrap_or(i32::MAX).encode(data);
}

fn read_duration(reader: &mut Reader<'_>) -> Option<u64> {
    reader.int().ok()?.try_into().ok()
}

/// Reads a session and its remaining time.
fn read_entry(reader: &mut Reader<'_>, now_ms: u64) -> Option<(Due, u64)> {
    let (session, timeout_ms) = (reader.long().ok()?, read_duration(reader)?);
    let touched_ms = now_ms.saturating_sub(read_duration(reader)?);
    Some((Due { session, owner: None, timeout_ms, touched_ms }, read_duration(reader)?))
}

impl Leading {
    /// Ends the leadership. Also returns the waiting requests of local clients.
    pub fn end(self) -> (FormerLeading, impl Iterator<Item = ClientWork>) {
        let Leading { tracker, contacts, expiry_start_ms, backlog, .. } = self;
        (FormerLeading { tracker, contacts, expiry_start_ms }, backlog.into_client_work())
    }
}

impl Replica {
    /// Leader: when the timeouts of the inherited sessions start or have started, in ms.
    pub fn expiry_start_ms(&self) -> Option<u64> {
        self.leading.as_ref().map(|leading| leading.expiry_start_ms)
    }

    /// If this server led the previous epoch, gives its deadlines to the present leader. Call it
    /// when a role begins to serve, before the lease is renewed.
    pub(super) fn pass_on_deadlines(&mut self, now: Now, out: &mut Vec<Output>) {
        let applies = self.zab().is_some_and(Zab::passes_on_deadlines);
        let Some(mut former) = self.former_leading.take().filter(|_| applies) else { return };
        let (settings, now_ms) = (&self.shared.settings, now.mono_ms);
        for (session, client) in self.connections.sessions() {
            former.tracker.touch(session, None, client.heard_ms());
        }
        former.contacts.end(self.shared.lease.confirmed_ms(), now_ms, settings);
        let start_ms = |due: Due| former.contacts.timeout_start_ms(&due, settings.tick_ms);
        let mut deadlines = former.tracker.deadlines(start_ms).collect::<Vec<_>>().into_iter();
        let per_packet = (settings.limits.max_buffer / ENTRY_BYTES).max(2) - 1;
        for _ in 0..deadlines.len().div_ceil(per_packet).max(1) {
            let mut data = Vec::new();
            put_duration(&mut data, former.expiry_start_ms.saturating_sub(now_ms));
            for (due, deadline_ms) in deadlines.by_ref().take(per_packet) {
                due.session.encode(&mut data);
                put_duration(&mut data, due.timeout_ms);
                put_duration(&mut data, now_ms.saturating_sub(due.touched_ms));
                put_duration(&mut data, deadline_ms.saturating_sub(now_ms));
            }
            if self.is_leader() {
                self.on_deadlines(now, &data);
            } else {
                let packet = Packet {
                    kind: DEADLINES,
                    zxid: Zxid::ZERO,
                    data: Some(data.into()),
                    auth: None,
                };
                self.zab_input(now, oxkeeper_zab::Input::Forward(packet), out);
            }
        }
    }

    /// Leader: continues the timeouts of the sessions where the previous leader has left them.
    pub(super) fn on_deadlines(&mut self, now: Now, data: &[u8]) {
        let (Some(leading), Sequencer::Ensemble(zab)) = (&mut self.leading, &mut self.sequencer)
        else {
            return;
        };
        let (mut reader, now_ms) = (Reader::new(data), now.mono_ms);
        let Some(delay_ms) = read_duration(&mut reader) else { return };
        // Reports and handshakes that have waited for this leader may still be on their way.
        let min_ms = self.shared.settings.tick_ms / 4;
        while let Some((due, remaining_ms)) = read_entry(&mut reader, now_ms) {
            leading.tracker.continue_timeout(due, now_ms + remaining_ms.max(min_ms));
        }
        if now_ms + delay_ms + min_ms < leading.expiry_start_ms {
            tracing::info!("The previous leader is back, so its silence no longer delays expiry");
            leading.expiry_start_ms = now_ms + delay_ms;
            // A silent leader must still be replaced well within the shortest lease.
            let state = self.shared.state.read();
            let timeouts = state.sessions().map(|(_, timeout_ms)| timeout_ms.unsigned_abs());
            zab.raise_leader_timeout(timeouts.min().map_or(u32::MAX, |ms| ms / 3));
        }
    }
}
