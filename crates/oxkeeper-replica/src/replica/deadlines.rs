//! Passes the deadlines of the sessions from one leader to the next.
//!
//! A new leader cannot know when the sessions were last heard of, so it restarts their timeouts.
//! Repeated elections would thus keep the locks of a dead client for ever. A leader that survives
//! its replacement therefore tells its successor when each session would have expired.
//! Source: `docs/spec/failover.md` 6.

use bytes::Bytes;
use oxkeeper_proto::extensions::{DEADLINES, Deadlines, SessionDeadline};
use oxkeeper_proto::quorum::Packet;
use oxkeeper_proto::{ServerId, Zxid};
use oxkeeper_zab::Zab;

use super::leading::Leading;
use super::leading::contacts::Contacts;
use super::work::ClientWork;
use super::{Now, Output, Replica, Sequencer};
use crate::session::{Due, SessionTracker};
use crate::shared::ClientPortSettings;

/// A former leader's knowledge of the sessions, which it keeps until it serves again.
#[derive(Debug)]
pub(super) struct FormerLeading {
    pub tracker: SessionTracker,
    contacts: Contacts,
    expiry_start_ms: u64,
}

/// One packet of a former leader's deadlines.
#[derive(Debug)]
pub(super) struct PassedDeadlines {
    /// When the packet arrived, in ms. Its times count from then.
    arrived_ms: u64,
    deadlines: Deadlines,
}

impl Leading {
    /// Ends the leadership. Also returns the waiting requests of local clients.
    pub fn end(self) -> (FormerLeading, impl Iterator<Item = ClientWork>) {
        let Leading { tracker, contacts, expiry_start_ms, backlog, .. } = self;
        (FormerLeading { tracker, contacts, expiry_start_ms }, backlog.into_client_work())
    }

    /// Continues the timeouts where the previous leader has left them, once its members serve again.
    /// Until then, a live client may have no server through which it could reach this leader.
    fn continue_timeouts(&mut self, now_ms: u64, settings: &ClientPortSettings) {
        let serves =
            |id: &ServerId| *id == settings.server || self.contacts.probed.contains_key(id);
        let first = self.passed_deadlines.first();
        if !first.is_some_and(|it| it.deadlines.members.iter().all(serves)) {
            return;
        }
        // Reports and handshakes that have waited for this leader may still be on their way.
        let earliest_ms = now_ms + settings.tick_ms / 4;
        let waited_until_ms = now_ms.min(self.expiry_start_ms);
        for PassedDeadlines { arrived_ms, deadlines } in std::mem::take(&mut self.passed_deadlines)
        {
            let mut outage = Contacts::default();
            let confirmed_ms = arrived_ms.saturating_sub(deadlines.unconfirmed_ms);
            let end_ms = waited_until_ms.max(arrived_ms);
            outage.record_gap(confirmed_ms, end_ms, settings);
            for passed in deadlines.sessions {
                let SessionDeadline { session, timeout_ms, .. } = passed;
                let touched_ms = arrived_ms.saturating_sub(passed.silent_ms);
                let due = Due { session, owner: None, timeout_ms, touched_ms };
                let deadline_ms = arrived_ms + passed.remaining_ms;
                let extended_ms = match outage.timeout_start_ms(&due, settings.tick_ms) {
                    Some(start_ms) => start_ms + due.timeout_ms + 1,
                    // If its member could not keep the client, it needs time to reconnect.
                    None if confirmed_ms < due.alive_until_ms() => end_ms + due.timeout_ms / 3,
                    None => 0,
                };
                self.tracker.continue_timeout(due, deadline_ms.max(extended_ms).max(earliest_ms));
            }
            if earliest_ms < self.expiry_start_ms
                && arrived_ms + deadlines.expiry_delay_ms <= now_ms
            {
                tracing::info!("Session expiry is no longer delayed: the previous leader is back");
                self.expiry_start_ms = now_ms;
            }
        }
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
        let epochs = self.zab().and_then(Zab::epochs_since_leadership);
        let (Some(mut former), Some(epochs)) = (self.former_leading.take(), epochs) else { return };
        if epochs != 1 {
            // The deadlines lack the heartbeats that the leaders in between have received.
            return self.send_deadlines(now, Bytes::new(), out);
        }
        for (session, client) in self.connections.sessions() {
            former.tracker.touch(session, None, client.heard_ms());
        }
        // Reporting older heartbeats again would give them a later time.
        self.touches.restart(self.times.unavailable_since_ms);
        let FormerLeading { tracker, mut contacts, expiry_start_ms } = former;
        let (settings, confirmed_ms) = (&self.shared.settings, self.shared.lease.confirmed_ms());
        contacts.end(confirmed_ms, settings.tick_ms);
        let members: Vec<_> = contacts.probed.keys().copied().collect();
        let start_ms = |due: Due| contacts.timeout_start_ms(&due, settings.tick_ms);
        let all = tracker.deadlines(start_ms).map(|(due, deadline_ms)| SessionDeadline {
            session: due.session,
            timeout_ms: due.timeout_ms,
            silent_ms: now.mono_ms.saturating_sub(due.touched_ms),
            remaining_ms: deadline_ms.saturating_sub(now.mono_ms),
        });
        let mut all = all.collect::<Vec<_>>().into_iter();
        let per_packet = (settings.limits.max_buffer / 2).div_ceil(SessionDeadline::BYTES).max(1);
        for _ in 0..all.len().div_ceil(per_packet).max(1) {
            let part = Deadlines {
                expiry_delay_ms: expiry_start_ms.saturating_sub(now.mono_ms),
                unconfirmed_ms: now.mono_ms.saturating_sub(confirmed_ms),
                members: members.clone(),
                sessions: all.by_ref().take(per_packet).collect(),
            };
            self.send_deadlines(now, part.to_bytes().into(), out);
        }
    }

    /// Gives the leader the deadlines of this server, or those that a learner has sent.
    pub(super) fn send_deadlines(&mut self, now: Now, data: Bytes, out: &mut Vec<Output>) {
        if self.is_leader() {
            return self.on_deadlines(now, &data);
        }
        let packet = Packet { kind: DEADLINES, zxid: Zxid::ZERO, data: Some(data), auth: None };
        self.zab_input(now, oxkeeper_zab::Input::Forward(packet), out);
    }

    /// Leader: handles a DEADLINES packet, which also shows that an earlier leader is alive.
    fn on_deadlines(&mut self, now: Now, data: &[u8]) {
        let (Some(leading), Sequencer::Ensemble(zab)) = (&mut self.leading, &mut self.sequencer)
        else {
            return;
        };
        let follows_silence = now.mono_ms < leading.expiry_start_ms;
        if follows_silence && data.is_empty() {
            // Leaders are replaced faster than they return, which restarts all timeouts each time.
            zab.raise_leader_timeout(zab.sync_limit_ms().try_into().unwrap_or(u32::MAX));
        } else if follows_silence && leading.passed_deadlines.is_empty() {
            // A silent leader must still be replaced well within the shortest lease.
            let state = self.shared.state.read();
            let limits = state.sessions().map(|(_, timeout_ms)| timeout_ms.unsigned_abs() / 3);
            let doubled_ms = zab.failover().leader_timeout_ms.saturating_mul(2);
            zab.raise_leader_timeout(limits.fold(doubled_ms, u32::min));
        }
        // A faulty peer must not fill the memory. A dropped packet leaves restarted timeouts.
        let sizes = leading.passed_deadlines.iter().map(|it| 1 + it.deadlines.sessions.len());
        let has_capacity = sizes.sum::<usize>() <= 2 * leading.tracker.len();
        if has_capacity && let Some(mut deadlines) = Deadlines::of(data) {
            let members = zab.members().committed().servers.keys().copied();
            deadlines.members = members.filter(|id| deadlines.members.contains(id)).collect();
            leading.passed_deadlines.push(PassedDeadlines { arrived_ms: now.mono_ms, deadlines });
            leading.continue_timeouts(now.mono_ms, &self.shared.settings);
        }
    }

    /// Leader: records that a probe of `server` has arrived, so it serves and reports its clients.
    pub(super) fn note_member_serves(&mut self, now: Now, server: ServerId) {
        let is_member = self.zab().is_some_and(|zab| zab.members().contains(server));
        if let Some(leading) = self.leading.as_mut().filter(|_| is_member) {
            leading.contacts.probed.insert(server, now.mono_ms);
            leading.continue_timeouts(now.mono_ms, &self.shared.settings);
        }
    }
}
