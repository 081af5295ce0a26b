//! Gives the [guard](crate::guard) its figures and requests, and carries out its verdicts.

use std::sync::atomic::{AtomicU64, Ordering};

use oxkeeper_api::settings::GuardMode;
use oxkeeper_proto::client::Id;
use oxkeeper_proto::extensions::{Notice, UNSOLICITED};
use oxkeeper_proto::quorum::ServerState;
use oxkeeper_proto::{ServerId, SessionId};
use oxkeeper_state::memory::rules::{Resource, Verdict};
use oxkeeper_state::memory::{Ledger, SESSION_BYTES};
use oxkeeper_state::prepare::Growth;
use oxkeeper_zab::Input::{ScarceMemory, SpareMemory};
use oxkeeper_zab::Zab;

use super::proposals::Requester;
use super::{Now, Output, Replica};
use crate::client::Client;
use crate::guard::decisions::Write;
use crate::guard::levels::{Figures, Orders};
use crate::guard::members::Ensemble;
use crate::guard::reports::{MAX_USERS, Refused, Report};
use crate::guard::{Level, MemorySample, MemoryUse, Pressure, User, UserGrowth};

impl Ensemble for Zab {
    fn leads(&self) -> bool {
        self.state() == ServerState::Leading
    }

    fn is_voter(&self, member: ServerId) -> bool {
        self.members().is_voter(member)
    }

    fn follows_now(&self, member: ServerId) -> bool {
        Zab::follows_now(self, member)
    }

    fn is_quorum(&self, included: &dyn Fn(ServerId) -> bool) -> bool {
        self.members().is_quorum(included)
    }
}

fn ensemble(zab: Option<&Zab>) -> Option<&dyn Ensemble> {
    zab.map(|zab| zab as &dyn Ensemble)
}

impl Replica {
    fn guard_figures(&self) -> Figures {
        let shared = &self.shared;
        let state = shared.state.read();
        let watches = shared.watches.lock();
        let sessions = state.sessions().len() + self.local_sessions.len();
        let used = MemoryUse {
            znodes: state.znode_bytes() as i64,
            acls: state.acls.live_bytes() as i64,
            sessions: (sessions * SESSION_BYTES) as i64,
            watches: watches.watch_bytes() as i64,
            connections: watches.connection_bytes() as i64,
            overhead: 0,
        };
        Figures {
            me: shared.settings.server,
            tick_ms: shared.settings.tick_ms,
            mode: shared.guard.mode(),
            used,
            state_bytes: state.live_bytes(),
            sessions,
            last_zxid: state.last_zxid(),
        }
    }

    /// The users that have grown most since the memory became low, largest first.
    pub fn largest_users(&self) -> Vec<UserGrowth> {
        let sessions = self.guard_figures().sessions;
        let watchers = self.shared.watches.lock().largest_watchers(MAX_USERS);
        let watchers = watchers.into_iter().filter_map(|(id, bytes, is_refused)| {
            let client = self.connections.by_id(id)?;
            let user = User::Watcher(client.session(), client.peer.ip());
            Some(UserGrowth { user, bytes, is_refused })
        });
        let state = self.shared.state.read();
        // The ledger does not see the end of a local session.
        let host_of = |session| match self.connections.current(session) {
            Some(client) => Some(Some(client.peer.ip())),
            None => state.session(session).map(|_| None),
        };
        self.guarding.largest_users(state.ledger(), watchers.collect(), sessions, host_of)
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
        let live = self.guard_figures().used.live();
        self.guarding.set_sample(sample, live, self.is_serving(), now.mono_ms);
        self.shared.guard.set_memory_limit(sample.left_by_group().try_into().unwrap_or(0));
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
        self.charge_hosts();
        let figures = self.guard_figures();
        let orders = self.guarding.update(&figures, ensemble(self.sequencer.zab()), now.mono_ms);
        self.carry_out(orders, figures.mode == GuardMode::Enforce);
        if !self.has_dropped_tree() {
            for report in self.guarding.changed_levels(figures.mode) {
                self.record_report(now, report);
            }
        }
        let refusals = self.shared.watches.lock().take_refusals();
        if let Some((count, id)) = refusals {
            let refused = Refused::watches(count, self.connections.by_id(id).map(|it| it.sender()));
            self.report_refused(now, refused, &self.shared.metrics.guard_refused_watches_total);
            // The table may refuse a watch before the level says so.
            if figures.mode == GuardMode::Enforce {
                self.guarding.recovery.note_shortage(now.mono_ms);
            }
        }
    }

    fn carry_out(&self, orders: Orders, is_enforced: bool) {
        let Orders { status, taken, watch_thresholds: [own, machine], needs_ledger } = orders;
        let shared = &self.shared;
        if shared.state.read().ledger().is_some() != needs_ledger {
            shared.state.write().keep_ledger(needs_ledger);
        }
        shared.watches.lock().set_thresholds(own, machine, is_enforced);
        shared.guard.publish(status, taken, is_enforced);
        let output_bytes = shared.settings.limits.unsent_output_bytes;
        shared.output_budget.set_limit(shared.guard.fit(output_bytes));
        shared.spare.set_limits(0, shared.guard.fit(shared.settings.flow.spare_bytes));
    }

    fn record_report(&self, now: Now, Report { event, line }: Report) {
        if self.events().record(now, event) {
            line.log();
        }
    }

    fn report_refused(&self, now: Now, refused: Refused, counter: &AtomicU64) {
        let count = refused.count;
        if let Some(report) = refused.report(self.shared.guard.mode()) {
            counter.fetch_add(count, Ordering::Relaxed);
            self.record_report(now, report);
        }
    }

    /// Passes the growth of new sessions from the ledger to the accounts of their hosts.
    fn charge_hosts(&mut self) {
        if self.shared.state.read().ledger().is_some_and(Ledger::has_charges) {
            let charges = self.shared.state.write().keep_ledger(true).map(Ledger::take_charges);
            self.guarding.charge_hosts(charges.unwrap_or_default());
        }
    }

    /// Appends this server's notice to a probe, or to the answer to one.
    pub(super) fn with_guard_notice(&self, mut data: Vec<u8>) -> Vec<u8> {
        let state = self.shared.state.read();
        let me = self.shared.settings.server;
        let notice = self.guarding.notice(me, ensemble(self.zab()), state.ledger());
        Notice { lacks_log: self.lacks_log(), ..notice }.encode(&mut data);
        data
    }

    /// Handles the notice of a `learner`, or with `None` that of the leader.
    pub(super) fn on_guard_notice(&mut self, now: Now, learner: Option<ServerId>, data: &[u8]) {
        let notice = Notice::of(data);
        self.guarding.take_notice(learner, notice.as_ref(), now.mono_ms);
        self.update_guard(now);
        if let Some(notice) = notice {
            if notice.lacks_log && learner.is_none() {
                // The clients that the leader refuses must be disconnected here afterward.
                self.guarding.recovery.note_shortage(now.mono_ms);
            }
            self.adopt_accounts(learner, &notice);
        }
    }

    /// Takes over the accounts in the first notice that has any. It ignores an observer's notice,
    /// because an observer with little memory has counted for longer than the voters.
    fn adopt_accounts(&self, learner: Option<ServerId>, notice: &Notice) {
        let state = &self.shared.state;
        let is_new = state.read().ledger().is_some_and(|it| !it.has_adopted());
        if is_new
            && !notice.subtrees.is_empty()
            && learner.is_none_or(|id| self.zab().is_some_and(|zab| zab.members().is_voter(id)))
            && let Some(ledger) = state.write().keep_ledger(true)
        {
            ledger.adopt(&notice.subtrees, &notice.writers);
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
        if self.refuses_for_lost_logs(now, op) {
            let (state, auth) = (self.shared.state.read(), &self.shared.settings.auth);
            return Some((
                Verdict::Refuse(Resource::Disk),
                Growth::of(&state, auth, op, body, ids),
            ));
        }
        if !self.guarding.judges_writes() {
            return None;
        }
        let mode = self.shared.guard.mode();
        if mode == GuardMode::Off || ids.iter().any(Id::is_super) {
            return None;
        }
        let state = self.shared.state.read();
        let ledger = state.ledger();
        let growth = Growth::of(&state, &self.shared.settings.auth, op, body, ids);
        // This member has counted its own new sessions. The ledger would mistake the upgrade of an
        // old local session for its beginning.
        let is_own = (session >> 56) as u8 == self.shared.settings.server as u8;
        let write = Write {
            session,
            host: client.map(|it| it.peer.ip()),
            op,
            len: body.len(),
            growth: &growth,
            began_elsewhere: ledger.filter(|_| !is_own).and_then(|it| it.beginning_of(session)),
            grown: ledger.map_or(0, |ledger| ledger.of_writer(session)),
            all_grown: ledger.map_or(0, Ledger::total),
            state_bytes: state.live_bytes(),
        };
        drop(state);
        let verdict = self.guarding.judge_write(write, now.mono_ms)?;
        let refused = Refused::write(op, client.map(Client::sender), verdict, &growth);
        self.report_refused(now, refused, &self.shared.metrics.guard_refused_writes_total);
        (mode == GuardMode::Enforce).then_some((verdict, growth))
    }

    /// Whether the client's host may have the new `session`, which is then counted.
    pub(super) fn admits_session(&mut self, now: Now, client: &Client, session: SessionId) -> bool {
        if !self.guarding.judges_sessions() {
            return true;
        }
        // Checking more sessions than are added keeps the ended ones few.
        self.forget_ended_sessions(8);
        let host = client.peer.ip();
        let is_local = self.makes_local_sessions();
        let Figures { sessions, mode, .. } = self.guard_figures();
        if let Some(resource) = self.guarding.judge_session(host, is_local, sessions, now.mono_ms) {
            let refused = Refused::session(client.sender(), resource);
            self.report_refused(now, refused, &self.shared.metrics.guard_refused_sessions_total);
            if mode == GuardMode::Enforce {
                return false;
            }
        }
        self.guarding.add_session(session, host);
        true
    }

    fn forget_ended_sessions(&mut self, count: usize) {
        self.charge_hosts();
        let state = self.shared.state.read();
        let is_pending = |id| self.local_sessions.contains(id) || self.in_flight.contains(id);
        self.guarding
            .forget_ended_sessions(count, |id| state.session(id).is_some() || is_pending(id));
    }

    /// Closes a session's connection, so that its client tries again. The session lives on.
    pub(super) fn close_for_guard(&mut self, client: &Client) {
        client.note_closed_by_guard();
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
