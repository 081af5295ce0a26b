//! Asks the [guard](crate::guard) about writes and new sessions, and carries out its verdicts.

use std::net::IpAddr;

use oxkeeper_proto::{OpCode, SessionId};
use oxkeeper_state::memory::Ledger;
use oxkeeper_state::prepare::Growth;

use crate::client::Client;
use crate::guard::allowances::Spender;
use crate::guard::hosts::{self, Hosts};
use crate::guard::writes::{Verdict, Writer};
use crate::guard::{Level, Mode};
use crate::replica::proposals::Requester;
use crate::replica::{Now, Replica};

/// The requests that take nothing from an allowance of log space, apart from deletes.
const FREE: [OpCode; 3] = [OpCode::CloseSession, OpCode::CreateSession, OpCode::Reconfig];

impl Replica {
    /// Returns the verdict and the effect of a write, unless it passes. A forwarded write has no
    /// `client`.
    #[inline]
    pub(in crate::replica) fn guard_verdict(
        &mut self,
        now: Now,
        from: Requester<'_>,
        client: Option<&Client>,
        op: i32,
        body: &[u8],
    ) -> Option<(Verdict, Growth)> {
        if self.guarding.rules.apply() {
            self.judge_write(now, from, client, op, body)
        } else {
            None
        }
    }

    #[cold]
    fn judge_write(
        &mut self,
        now: Now,
        from: Requester<'_>,
        client: Option<&Client>,
        op: i32,
        body: &[u8],
    ) -> Option<(Verdict, Growth)> {
        let mode = self.shared.guard.mode();
        if mode == Mode::Off || from.ids.iter().any(|id| id.scheme == "super") {
            return None;
        }
        let (state, guarding) = (self.shared.state.read(), &mut self.guarding);
        // A leak must not escape its host's account by resuming its sessions on another member.
        if let (Some(client), Some(hosts), Some(since)) =
            (client, &mut guarding.hosts, guarding.short_since)
            && state.ledger().and_then(|it| it.beginning_of(from.session)) > Some(since)
        {
            hosts.add(from.session, client.peer.ip(), true);
        }
        let growth = Growth::of(&state, &self.shared.settings.auth, op, body, from.ids);
        let is_cleanup = !growth.stores && !growth.may_fail && growth.bytes < 0;
        let pays = Level::Short <= guarding.rules.disk
            && !is_cleanup
            && !FREE.map(OpCode::code).contains(&op);
        let (spender, len) = (Spender::Session(from.session), body.len());
        let total = state.ledger().map_or(0, Ledger::total);
        let host_grown = guarding
            .hosts
            .as_ref()
            .and_then(|hosts| Some(hosts.charged(hosts.of_late_session(from.session)?).min(total)));
        let writer = Writer {
            grown: state.ledger().map_or(0, |ledger| ledger.of_writer(from.session)),
            host_grown,
            may_log: !pays || guarding.allowances.covers(spender, len, now.mono_ms),
            is_forwarded: client.is_none(),
        };
        let verdict = guarding.rules.verdict(state.live_bytes(), writer, len, &growth);
        drop(state);
        let Some(verdict) = verdict else {
            if pays {
                self.guarding.allowances.spend(spender, len, now.mono_ms);
            }
            return None;
        };
        self.report_refused_write(now, from.session, client, op, (&growth, verdict));
        (mode == Mode::Enforce).then_some((verdict, growth))
    }

    /// Closes a session's connection, so that its client tries again. The session lives on.
    pub(in crate::replica) fn close_for_guard(&mut self, client: &Client) {
        tracing::trace!(target: "guard", closed = client.id, "Closed a connection");
        self.disconnect_session(client.session());
    }

    /// Once there has been room for a while, disconnects each client that was refused.
    pub(super) fn disconnect_refused_clients(&mut self, now: Now) {
        let Some(is_due) = self.guarding.recovery.due(now.mono_ms) else { return };
        let clients = self.connections.sessions().map(|(_, client)| client);
        for client in
            Vec::from_iter(clients.filter(|it| is_due(it.id) && it.was_refused()).cloned())
        {
            tracing::info!(
                "Closing {client:?}, so that it repeats what the guard has refused. There is room \
                 again, and its session lives on"
            );
            self.close_for_guard(&client);
        }
    }

    /// Whether the client's host may have the new `session`, which is then counted.
    pub(in crate::replica) fn admits_session(
        &mut self,
        now: Now,
        client: &Client,
        session: SessionId,
    ) -> bool {
        if self.guarding.hosts.is_none() && !self.guarding.rules.apply() {
            return true;
        }
        // Checking more sessions than are added keeps the ended ones few.
        self.forget_ended_sessions(8);
        let (host, mode) = (client.peer.ip(), self.shared.guard.mode());
        let pays = Level::Short <= self.guarding.rules.disk && !self.makes_local_sessions();
        let reason = if self.has_too_many_sessions(host) {
            Some("the memory is short and its host has had its share")
        } else if pays && !self.guarding.allowances.covers(Spender::Host(host), 0, now.mono_ms) {
            Some("a disk is nearly full and its host opens many sessions")
        } else {
            None
        };
        match reason {
            Some(reason) if mode != Mode::Off => self.report_refused_session(now, client, reason),
            None if pays => self.guarding.allowances.spend(Spender::Host(host), 0, now.mono_ms),
            _ => {}
        }
        if reason.is_some() && mode == Mode::Enforce {
            return false;
        }
        let is_late = Level::Short <= self.guarding.rules.memory;
        self.guarding.hosts.iter_mut().for_each(|hosts| hosts.add(session, host, is_late));
        true
    }

    pub(super) fn has_too_many_sessions(&self, host: IpAddr) -> bool {
        let of_host = |hosts: &Hosts| hosts.session_bytes(host, self.session_count());
        let bytes = self.guarding.hosts.as_ref().map_or(0, of_host);
        hosts::MIN_SHARE <= bytes
            && self.guarding.rules.is_above_host_share(bytes, self.guarding.state_bytes)
    }

    /// Charges the growth of new sessions to their hosts.
    pub(super) fn charge_hosts(&mut self) {
        if !self.shared.state.read().ledger().is_some_and(Ledger::has_charges) {
            return;
        }
        let charges = self.shared.state.write().keep_ledger(true).map(Ledger::take_charges);
        let allowance = self.guarding.rules.thresholds.allowance();
        if let Some(hosts) = &mut self.guarding.hosts {
            for (session, bytes) in charges.unwrap_or_default() {
                hosts.charge(session, bytes, allowance);
            }
        }
    }

    pub(super) fn forget_ended_sessions(&mut self, count: usize) {
        self.charge_hosts();
        let Some(hosts) = &mut self.guarding.hosts else { return };
        let state = self.shared.state.read();
        hosts.forget_ended(count, |id| {
            state.session(id).is_some()
                || self.local_sessions.contains(id)
                || self.in_flight.contains(id)
        });
    }
}
