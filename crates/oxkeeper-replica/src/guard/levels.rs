//! Keeps the levels up to date, and passes them to the parts that act on them.

use oxkeeper_proto::extensions::Notice;
use oxkeeper_proto::quorum::ServerState;
use oxkeeper_proto::{ServerId, Zxid};
use oxkeeper_state::State;
use oxkeeper_state::memory::{SESSION_BYTES, Thresholds};
use oxkeeper_zab::Zab;

use super::allowances::Allowances;
use super::budget::proposal_window;
use super::hosts::Hosts;
use super::members::{Resources, Voters};
use super::recovery::Recovery;
use super::writes::{Bound, Rules};
use super::{Level, MemorySample, MemoryUse, Mode, Shortage, Status};
use crate::events::EventLog;
use crate::shared::Shared;

/// All that the guard knows of its server.
#[derive(Clone, Copy)]
pub struct Server<'a> {
    pub shared: &'a Shared,
    pub events: &'a EventLog,
    /// It is `None` on a standalone server.
    pub zab: Option<&'a Zab>,
    pub local_sessions: usize,
}

impl<'a> Server<'a> {
    pub(super) fn session_count(self) -> usize {
        self.shared.state.read().sessions().len() + self.local_sessions
    }

    fn leader(self) -> Option<&'a Zab> {
        self.zab.filter(|zab| zab.state() == ServerState::Leading)
    }

    fn is_voter(self, member: ServerId) -> bool {
        self.zab.is_some_and(|zab| zab.members().is_voter(member))
    }

    fn memory_use(self, overhead: i64) -> MemoryUse {
        let sessions = self.session_count();
        let (state, watches) = (self.shared.state.read(), self.shared.watches.lock());
        MemoryUse {
            znodes: state.znode_bytes() as i64,
            acls: state.acls.live_bytes() as i64,
            sessions: (sessions * SESSION_BYTES) as i64,
            watches: watches.watch_bytes() as i64,
            connections: watches.connection_bytes() as i64,
            overhead,
        }
    }
}

/// The part of the guard that the replica's task owns.
#[derive(Debug, Default)]
pub struct Guarding {
    pub(super) status: Status,
    /// The last measurement, by this server's own limit and by its machine, each with its overhead.
    samples: Option<[(MemorySample, i64); 2]>,
    pub(super) rules: Rules,
    /// The level by the voters' own limits alone.
    limit_level: Level,
    /// The last applied zxid when the memory became short, for as long as it is.
    pub(super) short_since: Option<Zxid>,
    pub recovery: Recovery,
    voters: Voters,
    pub(super) allowances: Allowances,
    /// Present while the memory is low.
    pub(super) hosts: Option<Hosts>,
    /// The live bytes of the state at the last update.
    pub(super) state_bytes: i64,
    /// Whether the state has changed enough for another update.
    pub is_outdated: bool,
    /// See [`proposal_window`]. It is `None` unless the guard is enforced.
    window: Option<usize>,
    /// The levels of the memory and the disks that were logged last.
    pub(super) logged: [Level; 2],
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

    /// Sets the level of this server's disks, and returns whether it was another one.
    pub fn set_disk_level(&mut self, level: Level) -> bool {
        std::mem::replace(&mut self.status.disk.own_level, level) != level
    }

    /// Takes a measurement. While a member synchronizes, its resident memory includes a tree that it
    /// does not count, so it has an overhead only if it `is_serving`.
    pub fn set_sample(
        &mut self,
        server: Server<'_>,
        sample: MemorySample,
        is_serving: bool,
        now_ms: u64,
    ) {
        self.allowances.forget_paid(now_ms);
        let live = server.memory_use(0).live();
        let measured = |it: MemorySample| (it, if is_serving { it.overhead(live) } else { 0 });
        self.samples = Some([sample, sample.of_machine()].map(measured));
        let (tightest, overhead) = measured(sample.tightest());
        self.status.sample = Some(MemorySample { is_limited: sample.is_limited, ..tightest });
        self.status.used.overhead = overhead;
        server.shared.guard.set_memory_limit(sample.left_by_group().try_into().unwrap_or(0));
    }

    /// Counts the memory, finds the levels, and publishes them.
    pub fn update(&mut self, server: Server<'_>, now_ms: u64) {
        let shared = server.shared;
        self.charge_hosts(shared);
        self.status.used = server.memory_use(self.status.used.overhead);
        self.state_bytes = shared.state.read().live_bytes();
        let is_other_voter = |id| id != shared.settings.server && server.is_voter(id);
        self.voters.expire(now_ms, shared.settings.tick_ms, is_other_voter);
        self.find_levels(server);
        self.keep_accounts(server);
        self.is_outdated = false;

        let is_enforced = shared.guard.mode() == Mode::Enforce;
        self.window = is_enforced.then(|| proposal_window(self.rules.thresholds, self.state_bytes));
        let used = self.status.used;
        let [own, machine] = self.own_thresholds(used.watches + used.connections);
        shared.watches.lock().set_thresholds(own, machine, is_enforced);
        let was_refusing = shared.guard.is_refusing();
        let taken = self
            .samples
            .map_or(0, |[(sample, _), _]| sample.for_buffers().sixteenths_taken(used.live()));
        shared.guard.publish(self.status, taken, is_enforced);
        if was_refusing || shared.guard.is_refusing() {
            self.recovery.note_shortage(now_ms);
        }
        let output_bytes = shared.settings.limits.unsent_output_bytes;
        shared.output_budget.set_limit(shared.guard.fit(output_bytes));
    }

    fn find_levels(&mut self, server: Server<'_>) {
        let Resources { memory: limit, machine, disk: (shortest, disk), full_since, .. } =
            self.voters.deciding(self.own_resources(server), server.leader());
        let (smallest, thresholds) =
            machine.filter(|(_, it)| it.short() < limit.1.short()).unwrap_or(limit);
        let (limit, used) = (limit.1, self.state_bytes);
        let [own_limit, own_machine] = self.own_thresholds(used);
        let Guarding { status, rules, limit_level, .. } = self;
        let own_level = status.memory.own_level.next(own_limit.min(own_machine), used);
        *limit_level = limit_level.next(limit, used);
        let level = rules.memory.next(thresholds, used).max(*limit_level);
        let full_since = (*limit_level == Level::Full).then(|| full_since.unwrap_or(used));
        *rules = Rules { memory: level, disk, thresholds, limit, full_since };
        status.is_exhausted =
            disk == Level::Full || rules.are_allowances_spent(used, Bound::NewSession);
        let shortage = |level, own_level, member| {
            let member = (Level::Normal < level && server.zab.is_some()).then_some(member);
            Shortage { level, own_level, member }
        };
        status.memory = shortage(level, own_level, smallest);
        status.disk = shortage(disk, status.disk.own_level, shortest);
    }

    /// Begins or ends the accounts of subtrees, sessions and hosts, as the levels require.
    fn keep_accounts(&mut self, server: Server<'_>) {
        let (state, level) = (&server.shared.state, self.rules.memory);
        let needs_ledger = Level::Low <= level || self.rules.apply();
        if state.read().ledger().is_some() != needs_ledger {
            state.write().keep_ledger(needs_ledger);
        }
        if level < Level::Short && self.short_since.is_some() {
            self.hosts.iter_mut().for_each(Hosts::end_shortage);
        }
        self.short_since = (Level::Short <= level)
            .then(|| self.short_since.unwrap_or_else(|| state.read().last_zxid()));
        let hosts = self.hosts.take();
        self.hosts = (Level::Low <= level)
            .then(|| hosts.unwrap_or_else(|| Hosts::new(server.session_count())));
    }

    /// This server's thresholds by its own limit and by its machine, for one kind of use that has
    /// `bytes` now.
    fn own_thresholds(&self, bytes: i64) -> [Thresholds; 2] {
        let others = self.status.used.live() - bytes;
        self.samples.map_or([Thresholds::NONE; 2], |samples| {
            samples.map(|(sample, overhead)| sample.thresholds().without(others + overhead))
        })
    }

    fn own_resources(&self, server: Server<'_>) -> Resources {
        let me = server.shared.settings.server;
        let [own, machine] = self.own_thresholds(self.state_bytes);
        let disk = (me, self.status.disk.own_level);
        let local_bytes = self.status.used.watches + self.status.used.connections;
        Resources {
            memory: (me, own),
            machine: Some((me, machine)),
            local_bytes,
            full_since: self.rules.full_since,
            disk,
        }
    }

    /// The notice for the other members: a learner's own resources, or those of a leader's ensemble.
    pub fn notice(&self, server: Server<'_>) -> Notice {
        let own = self.own_resources(server);
        let resources = server.leader().map_or(own, |zab| self.voters.deciding(own, Some(zab)));
        resources.notice(server.shared.state.read().ledger())
    }

    /// Takes the notice of a `learner`, or with `None` that of the leader.
    pub fn take_notice(&mut self, learner: Option<ServerId>, notice: Option<&Notice>, now_ms: u64) {
        self.voters.update(learner, notice.map(Resources::of), now_ms);
    }
}

/// Takes over the accounts in the first notice that has any. It ignores an observer's notice,
/// because an observer with little memory has counted for longer than the voters.
pub fn adopt_accounts(server: Server<'_>, learner: Option<ServerId>, notice: &Notice) {
    let state = &server.shared.state;
    let is_new = state.read().ledger().is_some_and(|it| !it.has_adopted());
    if is_new
        && !notice.subtrees.is_empty()
        && learner.is_none_or(|id| server.is_voter(id))
        && let Some(ledger) = state.write().keep_ledger(true)
    {
        ledger.adopt(&notice.subtrees, &notice.writers);
    }
}
