//! Keeps the [guard](crate::guard)'s levels up to date, and exchanges them with the other members.

mod decisions;
mod reporting;

use oxkeeper_proto::extensions::{Notice, UNSOLICITED};
use oxkeeper_proto::{ServerId, Zxid};
use oxkeeper_state::State;
use oxkeeper_state::memory::{SESSION_BYTES, Thresholds};
use oxkeeper_zab::Zab;

use super::{Now, Output, Replica};
use crate::guard::allowances::Allowances;
use crate::guard::budget::proposal_window;
use crate::guard::hosts::Hosts;
use crate::guard::members::{Resources, Voters};
use crate::guard::recovery::Recovery;
use crate::guard::writes::Rules;
use crate::guard::{Level, MemorySample, MemoryUse, Mode, Shortage, Status};

/// The number of counted sessions that one measurement checks for their end.
const SESSION_CHECKS: usize = 4096;

/// The replica's part of the guard.
#[derive(Debug, Default)]
pub(super) struct Guarding {
    status: Status,
    /// The last measurement, by this server's own limit and by its machine, each with its overhead.
    samples: Option<[(MemorySample, i64); 2]>,
    rules: Rules,
    /// The level by the voters' own limits alone.
    limit_level: Level,
    /// The last applied zxid when the memory became short, for as long as it is.
    short_since: Option<Zxid>,
    recovery: Recovery,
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

    /// This server's thresholds by its own limit and by its machine, for one kind of use that has
    /// `bytes` now.
    fn own_thresholds(&self, bytes: i64) -> [Thresholds; 2] {
        let others = self.status.used.live() - bytes;
        self.samples.map_or([Thresholds::NONE; 2], |samples| {
            samples.map(|(sample, overhead)| sample.thresholds().without(others + overhead))
        })
    }
}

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
        let (is_serving, live) = (self.is_serving(), self.memory_use().live());
        let measured = |it: MemorySample| (it, if is_serving { it.overhead(live) } else { 0 });
        self.guarding.samples = Some([sample, sample.of_machine()].map(measured));
        let (tightest, overhead) = measured(sample.tightest());
        let status = &mut self.guarding.status;
        status.sample = Some(MemorySample { is_limited: sample.is_limited, ..tightest });
        status.used.overhead = overhead;
        self.forget_ended_sessions(SESSION_CHECKS);
        self.guarding.allowances.forget_paid(now.mono_ms);
        self.update_guard(now);
        self.disconnect_refused_clients(now);
    }

    #[inline]
    pub(super) fn update_guard_if_outdated(&mut self, now: Now) {
        if self.guarding.is_outdated {
            self.update_guard(now);
        }
    }

    /// Counts the memory, finds the levels, and passes them to all that act on them.
    pub(super) fn update_guard(&mut self, now: Now) {
        self.charge_hosts();
        let (used, state_bytes) = (self.memory_use(), self.shared.state.read().live_bytes());
        (self.guarding.status.used, self.guarding.state_bytes) = (used, state_bytes);
        let (settings, zab) = (&self.shared.settings, self.sequencer.zab());
        let is_other_voter =
            |id| id != settings.server && zab.is_some_and(|it| it.members().is_voter(id));
        self.guarding.voters.expire(now.mono_ms, settings.tick_ms, is_other_voter);
        let Resources { memory: limit, machine, disk: (shortest, disk) } =
            self.deciding_resources();
        let (smallest, thresholds) =
            machine.filter(|(_, it)| it.short() < limit.1.short()).unwrap_or(limit);
        let [own_limit, own_machine] = self.guarding.own_thresholds(state_bytes);
        let (limit, sessions) = (limit.1, self.session_count());

        let (guarding, shared) = (&mut self.guarding, &self.shared);
        let Guarding { status, rules, limit_level, .. } = guarding;
        let own_level = status.memory.own_level.next(own_limit.min(own_machine), state_bytes);
        *limit_level = limit_level.next(limit, state_bytes);
        let level = rules.memory.next(thresholds, state_bytes).max(*limit_level);
        let full_since =
            (*limit_level == Level::Full).then(|| rules.full_since.unwrap_or(state_bytes));
        *rules = Rules { memory: level, disk, thresholds, limit, full_since };
        status.is_exhausted = disk == Level::Full || rules.are_allowances_spent(state_bytes, 1);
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
        guarding.short_since = (Level::Short <= level)
            .then(|| guarding.short_since.unwrap_or_else(|| shared.state.read().last_zxid()));
        let hosts = guarding.hosts.take();
        guarding.hosts =
            (Level::Low <= level).then(|| hosts.unwrap_or_else(|| Hosts::new(sessions)));
        guarding.window = is_enforced.then(|| proposal_window(thresholds, state_bytes));
        guarding.is_outdated = false;
        let [own, machine] = guarding.own_thresholds(used.watches + used.connections);
        shared.watches.lock().set_thresholds(own, machine, is_enforced);
        let was_refusing = shared.guard.is_refusing();
        shared.guard.publish(guarding.status, is_enforced);
        if was_refusing || shared.guard.is_refusing() {
            guarding.recovery.note_shortage(now.mono_ms);
        }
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
        let [own, machine] = guarding.own_thresholds(guarding.state_bytes);
        Resources {
            memory: (me, own),
            machine: Some((me, machine)),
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
