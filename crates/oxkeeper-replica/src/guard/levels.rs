//! Finds the levels from a server's figures, and returns the orders that follow from them.

use oxkeeper_proto::extensions::Notice;
use oxkeeper_proto::{ServerId, Zxid};
use oxkeeper_state::memory::rules::{self, Levels};
use oxkeeper_state::memory::{Ledger, Thresholds};

use super::allowances::Allowances;
use super::hosts::Hosts;
use super::members::{Ensemble, Resources, Voters};
use super::recovery::Recovery;
use super::{GuardMode, Level, MemorySample, MemoryUse, Shortage, Status};

/// The figures of a server at one moment.
#[derive(Clone, Copy, Debug, Default)]
pub struct Figures {
    pub me: ServerId,
    pub tick_ms: u64,
    pub mode: GuardMode,
    /// The live bytes. The guard finds the overhead itself.
    pub used: MemoryUse,
    /// The live bytes that all members have, without local sessions, watches and connections.
    pub state_bytes: i64,
    /// The number of sessions, including local ones.
    pub sessions: usize,
    pub last_zxid: Zxid,
}

/// What the replica must carry out after an update.
#[derive(Clone, Copy, Debug)]
pub struct Orders {
    /// The levels to publish.
    pub status: Status,
    /// The sixteenths by which the buffers shrink.
    pub taken: usize,
    /// The thresholds for the watch table, by the own limit and by the machine's.
    pub watch_thresholds: [Thresholds; 2],
    /// Whether the state must attribute its growth.
    pub needs_ledger: bool,
}

/// The part of the guard that the replica's task owns.
#[derive(Debug, Default)]
pub struct Guarding {
    pub(super) status: Status,
    /// The last measurement, by this server's own limit and by its machine, each with its overhead.
    samples: Option<[(MemorySample, i64); 2]>,
    pub(super) levels: Levels,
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
    /// See [`Thresholds::proposal_window`]. It is `None` unless the guard is enforced.
    window: Option<usize>,
    /// Whether the guard could refuse requests after the last update.
    was_refusing: bool,
    /// The levels of the memory and the disks that were logged last.
    pub(super) logged: [Level; 2],
}

impl Guarding {
    /// Notes that transactions were applied. This is all that the guard does for most batches.
    #[inline]
    pub fn applied(&mut self, state_bytes: i64) {
        let changed = (state_bytes - self.state_bytes).abs();
        self.is_outdated |= self.levels.thresholds.update_step() < changed;
    }

    /// Whether the leader must wait for commits while `bytes` of proposals are uncommitted.
    pub fn delays_proposals(&self, bytes: usize) -> bool {
        self.window.is_some_and(|window| window < bytes)
    }

    /// Sets the level of this server's disks, and returns whether it was another one.
    pub fn set_disk_level(&mut self, level: Level) -> bool {
        std::mem::replace(&mut self.status.disk.own_level, level) != level
    }

    /// Takes a measurement with `live` bytes. While a member synchronizes, its resident memory
    /// includes a tree that it does not count, so it has an overhead only if it `is_serving`.
    pub fn set_sample(&mut self, sample: MemorySample, live: i64, is_serving: bool, now_ms: u64) {
        self.allowances.forget_paid(now_ms);
        let measured = |it: MemorySample| (it, if is_serving { it.overhead(live) } else { 0 });
        self.samples = Some([sample, sample.of_machine()].map(measured));
        let (tightest, overhead) = measured(sample.tightest());
        self.status.sample = Some(MemorySample { is_limited: sample.is_limited, ..tightest });
        self.status.used.overhead = overhead;
    }

    /// Finds the levels. A standalone server has no `ensemble`.
    pub fn update(
        &mut self,
        figures: &Figures,
        ensemble: Option<&dyn Ensemble>,
        now_ms: u64,
    ) -> Orders {
        let used = MemoryUse { overhead: self.status.used.overhead, ..figures.used };
        self.status.used = used;
        self.state_bytes = figures.state_bytes;
        let is_other_voter = |id| id != figures.me && ensemble.is_some_and(|it| it.is_voter(id));
        self.voters.expire(now_ms, figures.tick_ms, is_other_voter);
        self.find_levels(figures.me, ensemble);
        self.keep_accounts(figures);
        self.is_outdated = false;

        let is_enforced = figures.mode == GuardMode::Enforce;
        self.window = is_enforced.then(|| self.levels.thresholds.proposal_window(self.state_bytes));
        let is_refusing = is_enforced && self.status.is_short();
        if std::mem::replace(&mut self.was_refusing, is_refusing) || is_refusing {
            self.recovery.note_shortage(now_ms);
        }
        let for_buffers = self.samples.map(|[(sample, _), _]| sample.for_buffers());
        Orders {
            status: self.status,
            taken: for_buffers.map_or(0, |sample| sample.sixteenths_taken(used.live())),
            watch_thresholds: self.own_thresholds(used.watches + used.connections),
            needs_ledger: Level::Low <= self.levels.memory || self.levels.are_short(),
        }
    }

    fn find_levels(&mut self, me: ServerId, ensemble: Option<&dyn Ensemble>) {
        let Resources { memory: limit, machine, disk: (shortest, disk), full_since, .. } =
            self.voters.deciding(self.own_resources(me), ensemble);
        let machine = machine.filter(|(_, it)| it.short() < limit.1.short());
        self.status.machines_decide = machine.is_some();
        let (smallest, thresholds) = machine.unwrap_or(limit);
        let (_, limit) = limit;
        let used = self.state_bytes;
        let [own_limit, own_machine] = self.own_thresholds(used);
        let Guarding { status, levels, limit_level, .. } = self;
        let own_level = status.memory.own_level.next(own_limit.min(own_machine), used);
        *limit_level = limit_level.next(limit, used);
        let level = levels.memory.next(thresholds, used).max(*limit_level);
        let full_since = (*limit_level == Level::Full).then(|| full_since.unwrap_or(used));
        *levels = Levels { memory: level, disk, thresholds, limit, full_since };
        status.is_exhausted =
            disk == Level::Full || rules::are_allowances_spent(levels, used, true);
        let shortage = |level, own_level, member| {
            let member = (Level::Normal < level && ensemble.is_some()).then_some(member);
            Shortage { level, own_level, member }
        };
        status.memory = shortage(level, own_level, smallest);
        status.disk = shortage(disk, status.disk.own_level, shortest);
    }

    /// Begins or ends the accounts of hosts, as the levels require.
    fn keep_accounts(&mut self, figures: &Figures) {
        let level = self.levels.memory;
        if level < Level::Short && self.short_since.is_some() {
            self.hosts.iter_mut().for_each(Hosts::end_shortage);
        }
        self.short_since =
            (Level::Short <= level).then(|| self.short_since.unwrap_or(figures.last_zxid));
        let hosts = self.hosts.take();
        self.hosts =
            (Level::Low <= level).then(|| hosts.unwrap_or_else(|| Hosts::new(figures.sessions)));
    }

    /// This server's thresholds by its own limit and by its machine, for one kind of use that has
    /// `bytes` now.
    fn own_thresholds(&self, bytes: i64) -> [Thresholds; 2] {
        let others = self.status.used.live() - bytes;
        self.samples.map_or([Thresholds::NONE; 2], |samples| {
            samples.map(|(sample, overhead)| sample.thresholds().without(others + overhead))
        })
    }

    fn own_resources(&self, me: ServerId) -> Resources {
        let [own, machine] = self.own_thresholds(self.state_bytes);
        let disk = (me, self.status.disk.own_level);
        let local_bytes = self.status.used.watches + self.status.used.connections;
        Resources {
            memory: (me, own),
            machine: Some((me, machine)),
            local_bytes,
            full_since: self.levels.full_since,
            disk,
        }
    }

    /// The notice for the other members: a learner's own resources, or those of a leader's ensemble.
    pub fn notice(
        &self,
        me: ServerId,
        ensemble: Option<&dyn Ensemble>,
        ledger: Option<&Ledger>,
    ) -> Notice {
        let own = self.own_resources(me);
        let leads = ensemble.is_some_and(Ensemble::leads);
        if leads { self.voters.deciding(own, ensemble) } else { own }.notice(ledger)
    }

    /// Takes the notice of a `learner`, or with `None` that of the leader.
    pub fn take_notice(&mut self, learner: Option<ServerId>, notice: Option<&Notice>, now_ms: u64) {
        self.voters.update(learner, notice.map(Resources::of), now_ms);
    }
}
