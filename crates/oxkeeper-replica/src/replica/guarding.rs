//! Keeps the [guard](crate::guard)'s levels up to date, and asks it about writes and new sessions.

mod reporting;

use oxkeeper_proto::extensions::{Notice, UNSOLICITED};
use oxkeeper_proto::{OpCode, ServerId, SessionId};
use oxkeeper_state::State;
use oxkeeper_state::memory::{SESSION_BYTES, Thresholds};
use oxkeeper_state::prepare::Growth;
use oxkeeper_zab::Zab;

use super::proposals::Requester;
use super::{Now, Output, Replica};
use crate::client::Client;
use crate::guard::allowances::{Allowances, Spender};
use crate::guard::budget::proposal_window;
use crate::guard::hosts::{self, Hosts};
use crate::guard::members::{Resources, Voters};
use crate::guard::writes::{Cause, Rules};
use crate::guard::{Level, MemorySample, MemoryUse, Mode, Shortage, Status};

/// The number of counted sessions that one measurement checks for their end.
const SESSION_CHECKS: usize = 4096;

/// The replica's part of the guard.
#[derive(Debug, Default)]
pub(super) struct Guarding {
    status: Status,
    rules: Rules,
    voters: Voters,
    allowances: Allowances,
    /// Present while the memory is low.
    hosts: Option<Hosts>,
    /// The live bytes of the state at the last update.
    state_bytes: i64,
    /// Whether the state has changed enough for another update.
    is_outdated: bool,
    /// See [`proposal_window`]. It is `None` unless the guard is enforced.
    window: Option<usize>,
    /// The levels of the memory and the disks that were logged last.
    logged: [Level; 2],
}

impl Guarding {
    /// Notes that transactions were applied. This is all that the guard does for most batches.
    #[inline]
    pub fn applied(&mut self, state: &State) {
        let changed = (state.live_bytes() - self.state_bytes).abs();
        self.is_outdated |= self.rules.thresholds.margin / 256 < changed;
    }

    /// Whether the leader must wait for commits while `bytes` of proposals are uncommitted.
    pub fn delays_proposals(&self, bytes: usize) -> bool {
        self.window.is_some_and(|window| window < bytes)
    }

    /// Whether a request of `len` bytes may take log space. On a short disk, `spender` pays for it.
    fn may_log(&mut self, spender: Spender, len: usize, now: Now) -> bool {
        self.rules.disk < Level::Short || self.allowances.spend(spender, len, now.mono_ms)
    }

    /// This server's thresholds for one kind of use, which has `bytes` now.
    fn own_thresholds(&self, bytes: i64) -> Thresholds {
        let Status { sample, used, .. } = self.status;
        sample.map_or(Thresholds::NONE, |it| it.thresholds().without(used.total() - bytes))
    }
}

// Levels.
impl Replica {
    pub(super) fn on_disk_level(&mut self, now: Now, level: Level, out: &mut Vec<Output>) {
        let earlier = std::mem::replace(&mut self.guarding.status.disk.own_level, level);
        self.update_guard(now);
        // A flood could fill the disk before the next regular probe tells the leader.
        if earlier != level && self.zab().is_some_and(Zab::may_report_unsolicited) {
            self.report_sessions(now, UNSOLICITED, out);
        }
    }

    pub(super) fn on_memory_sample(&mut self, now: Now, sample: MemorySample) {
        // While a member synchronizes, its resident memory includes a tree that it does not count.
        let overhead =
            if self.is_serving() { sample.overhead(self.memory_use().live()) } else { 0 };
        let status = &mut self.guarding.status;
        (status.sample, status.used.overhead) = (Some(sample), overhead);
        self.forget_ended_sessions(SESSION_CHECKS);
        self.guarding.allowances.forget_paid(now.mono_ms);
        self.update_guard(now);
    }

    #[inline]
    pub(super) fn update_guard_if_outdated(&mut self, now: Now) {
        if self.guarding.is_outdated {
            self.update_guard(now);
        }
    }

    /// Counts the memory, finds the levels, and passes them to all that act on them.
    pub(super) fn update_guard(&mut self, now: Now) {
        let (used, state_bytes) = (self.memory_use(), self.shared.state.read().live_bytes());
        (self.guarding.status.used, self.guarding.state_bytes) = (used, state_bytes);
        let (settings, zab) = (&self.shared.settings, self.sequencer.zab());
        let is_other_voter =
            |id| id != settings.server && zab.is_some_and(|it| it.members().is_voter(id));
        self.guarding.voters.expire(now.mono_ms, settings.tick_ms, is_other_voter);
        let Resources { memory: (smallest, thresholds), disk: (shortest, disk) } =
            self.deciding_resources();
        let (own_thresholds, sessions) =
            (self.guarding.own_thresholds(state_bytes), self.session_count());

        let (guarding, shared) = (&mut self.guarding, &self.shared);
        let Guarding { status, rules, .. } = guarding;
        let own_level = status.memory.own_level.next(own_thresholds, state_bytes);
        let level = rules.memory.next(thresholds, state_bytes).max(own_level);
        let full_since = (level == Level::Full).then(|| rules.full_since.unwrap_or(state_bytes));
        *rules = Rules { memory: level, disk, thresholds, full_since };
        let shortage = |level, own_level, member| {
            let member = (Level::Normal < level && zab.is_some()).then_some(member);
            Shortage { level, own_level, member }
        };
        status.memory = shortage(level, own_level, smallest);
        status.disk = shortage(disk, status.disk.own_level, shortest);

        let is_enforced = shared.guard.mode() == Mode::Enforce;
        let needs_ledger = Level::Low <= level || rules.apply();
        if shared.state.read().ledger().is_some() != needs_ledger {
            shared.state.write().keep_ledger(needs_ledger);
        }
        let hosts = guarding.hosts.take();
        guarding.hosts =
            (Level::Low <= level).then(|| hosts.unwrap_or_else(|| Hosts::new(sessions)));
        guarding.window = is_enforced.then(|| proposal_window(thresholds, state_bytes));
        guarding.is_outdated = false;
        let for_watches = guarding.own_thresholds(used.watches + used.connections);
        shared.watches.lock().set_thresholds(for_watches, is_enforced);
        shared.guard.publish(guarding.status, is_enforced);
        let output_bytes = shared.settings.limits.unsent_output_bytes;
        shared.output_budget.set_limit(shared.guard.fit(output_bytes));
        if !self.has_dropped_tree() {
            self.report_levels(now);
        }
        self.report_refused_watches(now);
    }

    fn memory_use(&self) -> MemoryUse {
        let sessions = self.session_count();
        let (state, watches) = (self.shared.state.read(), self.shared.watches.lock());
        MemoryUse {
            znodes: state.znode_bytes() as i64,
            acls: state.acls.live_bytes() as i64,
            sessions: (sessions * SESSION_BYTES) as i64,
            watches: watches.watch_bytes() as i64,
            connections: watches.connection_bytes() as i64,
            overhead: self.guarding.status.used.overhead,
        }
    }

    fn session_count(&self) -> usize {
        self.shared.state.read().sessions().len() + self.local_sessions.len()
    }

    fn own_resources(&self) -> Resources {
        let (me, guarding) = (self.shared.settings.server, &self.guarding);
        Resources {
            memory: (me, guarding.own_thresholds(guarding.state_bytes)),
            disk: (me, guarding.status.disk.own_level),
        }
    }

    fn deciding_resources(&self) -> Resources {
        self.guarding.voters.deciding(self.own_resources(), self.zab().filter(|_| self.is_leader()))
    }

    /// Appends this server's notice to a probe, or to the answer to one.
    pub(super) fn with_guard_notice(&self, mut data: Vec<u8>) -> Vec<u8> {
        let resources =
            if self.is_leader() { self.deciding_resources() } else { self.own_resources() };
        resources.notice(self.shared.state.read().ledger()).encode(&mut data);
        data
    }

    /// Handles the notice of a `learner`, or with `None` that of the leader.
    pub(super) fn on_guard_notice(&mut self, now: Now, learner: Option<ServerId>, data: &[u8]) {
        let notice = Notice::of(data);
        self.guarding.voters.update(learner, notice.as_ref().map(Resources::of), now.mono_ms);
        self.update_guard(now);
        let Some(Notice { subtrees, writers, .. }) = notice else { return };
        let is_new = self.shared.state.read().ledger().is_some_and(|it| !it.has_adopted());
        // An observer with little memory has counted for longer than the voters.
        let is_voter = |id| self.zab().is_some_and(|zab| zab.members().is_voter(id));
        if is_new
            && !subtrees.is_empty()
            && learner.is_none_or(is_voter)
            && let Some(ledger) = self.shared.state.write().keep_ledger(true)
        {
            ledger.adopt(&subtrees, &writers);
        }
    }
}

// Decisions.
impl Replica {
    /// Returns the effect of a write if the guard refuses it. A forwarded write has no `client`.
    #[inline]
    pub(super) fn refused_growth(
        &mut self,
        now: Now,
        from: Requester<'_>,
        client: Option<&Client>,
        op: i32,
        body: &[u8],
    ) -> Option<Growth> {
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
    ) -> Option<Growth> {
        let mode = self.shared.guard.mode();
        if mode == Mode::Off || from.ids.iter().any(|id| id.scheme == "super") {
            return None;
        }
        let state = self.shared.state.read();
        let growth = Growth::of(&state, &self.shared.settings.auth, op, body, from.ids);
        let cause = self.guarding.rules.refusal(&state, from.session, body.len(), &growth);
        drop(state);
        let cause = cause.or_else(|| {
            let is_free = !growth.stores && !growth.may_fail && growth.bytes() < 0
                || [OpCode::CloseSession, OpCode::CreateSession, OpCode::Reconfig]
                    .map(OpCode::code)
                    .contains(&op);
            let spender = Spender::Session(from.session);
            (!is_free && !self.guarding.may_log(spender, body.len(), now)).then_some(Cause::Disk)
        })?;
        self.report_refused_write(now, from.session, client, op, (&growth, cause));
        (mode == Mode::Enforce).then_some(growth)
    }

    /// Whether the client's host may have the new `session`, which is then counted.
    pub(super) fn admits_session(&mut self, now: Now, client: &Client, session: SessionId) -> bool {
        if self.guarding.hosts.is_none() && !self.guarding.rules.apply() {
            return true;
        }
        // Checking more sessions than are added keeps the ended ones few.
        self.forget_ended_sessions(8);
        let (host, mode) = (client.peer.ip(), self.shared.guard.mode());
        let grown =
            self.guarding.hosts.as_ref().map_or(0, |it| it.growth(host, self.session_count()));
        let reason = if self.is_host_refused(grown) {
            Some("the memory is short and its host has had its share")
        } else {
            let fits =
                self.makes_local_sessions() || self.guarding.may_log(Spender::Host(host), 0, now);
            (!fits).then_some("a disk is nearly full and its host opens many sessions")
        };
        if let Some(reason) = reason.filter(|_| mode != Mode::Off) {
            self.report_refused_session(now, client, reason);
            if mode == Mode::Enforce {
                return false;
            }
        }
        self.guarding.hosts.iter_mut().for_each(|hosts| hosts.add(session, host));
        true
    }

    fn is_host_refused(&self, grown: i64) -> bool {
        hosts::MIN_SHARE <= grown && self.is_above_share(grown)
    }

    fn is_above_share(&self, grown: i64) -> bool {
        let Guarding { rules, state_bytes, .. } = self.guarding;
        Level::Short <= rules.memory && rules.thresholds.share(state_bytes) <= grown
    }

    fn forget_ended_sessions(&mut self, count: usize) {
        let Some(hosts) = &mut self.guarding.hosts else { return };
        let state = self.shared.state.read();
        hosts.forget_ended(count, |id| {
            state.session(id).is_some()
                || self.local_sessions.contains(id)
                || self.in_flight.contains(id)
        });
    }
}
