//! Gives the [guard](crate::guard) its figures and requests, and carries out its verdicts.

use oxkeeper_proto::extensions::{Notice, UNSOLICITED};
use oxkeeper_proto::{ServerId, SessionId};
use oxkeeper_state::prepare::Growth;
use oxkeeper_zab::Input::{ScarceMemory, SpareMemory};
use oxkeeper_zab::Zab;

use super::proposals::Requester;
use super::{Now, Output, Replica};
use crate::client::Client;
use crate::guard::decisions::Write;
use crate::guard::levels::{Guarding, Server, adopt_accounts};
use crate::guard::writes::Verdict;
use crate::guard::{Level, MemorySample, Mode, Pressure, UserGrowth};

impl Replica {
    fn guarded(&self) -> Server<'_> {
        let (zab, local_sessions) = (self.zab(), self.local_sessions.len());
        Server { shared: &self.shared, events: self.events(), zab, local_sessions }
    }

    fn guard(&mut self) -> (&mut Guarding, Server<'_>) {
        let (zab, local_sessions) = (self.sequencer.zab(), self.local_sessions.len());
        let events = &self.role_events.log;
        (&mut self.guarding, Server { shared: &self.shared, events, zab, local_sessions })
    }

    /// The users that have grown most since the memory became low, largest first.
    pub fn largest_users(&self) -> Vec<UserGrowth> {
        let connections = &self.connections;
        self.guarding.largest_users(
            self.guarded(),
            |session| Some(connections.current(session)?.peer.ip()),
            |id| connections.by_id(id).map(|client| (client.session(), client.peer.ip())),
        )
    }

    /// The pressure of the last measurement, by which Zab sizes its queues.
    pub fn memory_pressure(&self) -> Pressure {
        self.memory_pressure
    }

    pub(super) fn on_disk_level(&mut self, now: Now, level: Level, out: &mut Vec<Output>) {
        let has_changed = self.guarding.set_disk_level(level);
        self.update_guard(now);
        // A flood could fill the disk before the next regular probe tells the leader.
        if has_changed && self.zab().is_some_and(Zab::may_report_unsolicited) {
            self.report_sessions(now, UNSOLICITED, out);
        }
    }

    pub(super) fn on_memory(&mut self, now: Now, sample: MemorySample, out: &mut Vec<Output>) {
        let is_serving = self.is_serving();
        let (guard, server) = self.guard();
        guard.set_sample(server, sample, is_serving, now.mono_ms);
        self.forget_ended_sessions(4096);
        self.update_guard(now);
        self.disconnect_refused_clients(now);
        let pressure = sample.pressure();
        if std::mem::replace(&mut self.memory_pressure, pressure) != pressure {
            self.zab_input(now, SpareMemory(pressure == Pressure::Spare), out);
            self.zab_input(now, ScarceMemory(pressure == Pressure::Scarce), out);
        }
    }

    #[inline]
    pub(super) fn update_guard_if_outdated(&mut self, now: Now) {
        if self.guarding.is_outdated {
            self.update_guard(now);
        }
    }

    /// Updates the levels, and reports what has changed or was refused.
    pub(super) fn update_guard(&mut self, now: Now) {
        let has_tree = !self.has_dropped_tree();
        let (guard, server) = self.guard();
        guard.update(server, now.mono_ms);
        if has_tree {
            guard.report_levels(server, now);
        }
        let refusals = self.shared.watches.lock().take_refusals();
        if let Some((count, id)) = refusals {
            self.guarded().report_watches(now, count, self.connections.by_id(id).map(|it| &**it));
            // The table may refuse a watch before the level says so.
            if self.shared.guard.mode() == Mode::Enforce {
                self.guarding.recovery.note_shortage(now.mono_ms);
            }
        }
    }

    /// Appends this server's notice to a probe, or to the answer to one.
    pub(super) fn with_guard_notice(&self, mut data: Vec<u8>) -> Vec<u8> {
        self.guarding.notice(self.guarded()).encode(&mut data);
        data
    }

    /// Handles the notice of a `learner`, or with `None` that of the leader.
    pub(super) fn on_guard_notice(&mut self, now: Now, learner: Option<ServerId>, data: &[u8]) {
        let notice = Notice::of(data);
        self.guarding.take_notice(learner, notice.as_ref(), now.mono_ms);
        self.update_guard(now);
        if let Some(notice) = notice {
            adopt_accounts(self.guarded(), learner, &notice);
        }
    }

    /// Returns the verdict and the effect of a write, unless it passes. A forwarded write has no
    /// `client`.
    #[inline]
    pub(super) fn guard_verdict(
        &mut self,
        now: Now,
        Requester { session, ids, .. }: Requester<'_>,
        client: Option<&Client>,
        op: i32,
        body: &[u8],
    ) -> Option<(Verdict, Growth)> {
        if !self.guarding.judges_writes() {
            return None;
        }
        let write = Write { session, ids, host: client.map(|it| it.peer.ip()), op, body };
        let (verdict, growth) = self.guarding.judge_write(&self.shared, write, now.mono_ms)?;
        self.guarded().report_write(now, op, client, verdict, &growth);
        (self.shared.guard.mode() == Mode::Enforce).then_some((verdict, growth))
    }

    /// Whether the client's host may have the new `session`, which is then counted.
    pub(super) fn admits_session(&mut self, now: Now, client: &Client, session: SessionId) -> bool {
        if !self.guarding.judges_sessions() {
            return true;
        }
        // Checking more sessions than are added keeps the ended ones few.
        self.forget_ended_sessions(8);
        let (host, is_local) = (client.peer.ip(), self.makes_local_sessions());
        let (guard, server) = self.guard();
        if let Some(resource) = guard.judge_session(server, host, is_local, now.mono_ms) {
            server.report_session(now, client, resource);
            if server.shared.guard.mode() == Mode::Enforce {
                return false;
            }
        }
        guard.add_session(session, host);
        true
    }

    fn forget_ended_sessions(&mut self, count: usize) {
        let is_pending = |id| self.local_sessions.contains(id) || self.in_flight.contains(id);
        self.guarding.forget_ended_sessions(&self.shared, count, is_pending);
    }

    /// Closes a session's connection, so that its client tries again. The session lives on.
    pub(super) fn close_for_guard(&mut self, client: &Client) {
        tracing::trace!(target: "guard", closed = client.id, "Closed a connection");
        self.disconnect_session(client.session());
    }

    /// Once there has been room for a while, disconnects each client that was refused.
    fn disconnect_refused_clients(&mut self, now: Now) {
        let Some(is_due) = self.guarding.recovery.due(now.mono_ms) else { return };
        let clients = self.connections.sessions().map(|(_, client)| client);
        let due = clients.filter(|it| is_due(it.id) && it.was_refused());
        for client in Vec::from_iter(due.cloned()) {
            tracing::info!(
                "Closing {client:?}, so that it repeats what the guard has refused. There is room \
                 again, and its session lives on"
            );
            self.close_for_guard(&client);
        }
    }
}
