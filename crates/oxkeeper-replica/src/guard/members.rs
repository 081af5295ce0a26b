//! Exchanges the guard's state between members, at the end of lease probes and their answers.
//!
//! Apache ZooKeeper and earlier releases ignore these bytes. Source: `docs/spec/guard.md` 5.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use oxkeeper_proto::ServerId;
use oxkeeper_proto::extensions::Notice;
use oxkeeper_state::memory::{Ledger, Thresholds};

use super::Level;

/// Subtrees are left out of a notice once their names exceed this many bytes together.
const MAX_NAME_BYTES: usize = 256;
const LEVELS: [Level; 4] = [Level::Normal, Level::Low, Level::Short, Level::Full];
/// The thresholds of a silent member count for this many ticks, so that the data still fits into it
/// after a restart.
const MEMORY_TICKS: u64 = 30;

/// The members, as far as the guard needs to know them.
pub trait Ensemble {
    /// Whether this server is the leader.
    fn leads(&self) -> bool;
    fn is_voter(&self, member: ServerId) -> bool;
    /// Whether a member is this leader, or is connected to it.
    fn follows_now(&self, member: ServerId) -> bool;
    /// Whether the members that are `included` form a quorum.
    fn is_quorum(&self, included: &dyn Fn(ServerId) -> bool) -> bool;
}

/// The memory and the disk level of a member or of the ensemble, each with the member that has it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Resources {
    /// The thresholds for the live bytes of the state that follow from a member's own limit.
    pub memory: (ServerId, Thresholds),
    /// The same for the available memory of a machine. Oxkeeper 0.4.0 does not report it.
    pub machine: Option<(ServerId, Thresholds)>,
    /// The bytes of watches and connections, which only this member has.
    pub local_bytes: i64,
    /// See [`Levels::full_since`](oxkeeper_state::memory::rules::Levels::full_since).
    pub full_since: Option<i64>,
    pub disk: (ServerId, Level),
}

impl Resources {
    /// Reads the resources from a member's notice.
    pub fn of(notice: &Notice) -> Resources {
        let thresholds = Thresholds { full: notice.full_bytes, margin: notice.margin_bytes };
        Resources {
            memory: (notice.memory_member, thresholds),
            machine: notice.machine.map(|(id, full, margin)| (id, Thresholds { full, margin })),
            local_bytes: notice.local_bytes,
            full_since: notice.full_since,
            disk: (notice.disk_member, LEVELS[usize::from(notice.disk_level)]),
        }
    }

    /// Builds a notice with the largest accounts of `ledger`, which a restarted member lacks.
    pub fn notice(self, ledger: Option<&Ledger>) -> Notice {
        let mut name_bytes = 0;
        let largest = ledger.into_iter().flat_map(|it| it.largest_subtrees(Notice::MAX_ACCOUNTS));
        let subtrees = largest.map_while(|(name, bytes)| {
            name_bytes += name.len();
            (name_bytes <= MAX_NAME_BYTES).then(|| (name.to_owned(), bytes))
        });
        Notice {
            memory_member: self.memory.0,
            full_bytes: self.memory.1.full,
            margin_bytes: self.memory.1.margin,
            disk_member: self.disk.0,
            disk_level: self.disk.1 as u8,
            machine: self.machine.map(|(member, it)| (member, it.full, it.margin)),
            local_bytes: self.local_bytes,
            full_since: self.full_since,
            lacks_log: false,
            subtrees: subtrees.collect(),
            writers: ledger.map(|it| it.largest_writers(Notice::MAX_ACCOUNTS)).unwrap_or_default(),
        }
    }
}

/// The resources of the other voters.
#[derive(Debug, Default)]
pub struct Voters {
    /// Their thresholds, each with the time of its notice in ms. A new leader begins with those that
    /// it had from the last one.
    memory: BTreeMap<ServerId, (Thresholds, u64)>,
    /// Leader: the last notice of each.
    learners: BTreeMap<ServerId, Resources>,
    /// Learner: the resources of the ensemble, if the leader has a guard.
    ensemble: Option<Resources>,
}

impl Voters {
    /// Takes the resources of a `learner`, or with `None` those that the leader has sent. A member
    /// without a guard has no `resources`.
    pub fn update(&mut self, learner: Option<ServerId>, resources: Option<Resources>, now_ms: u64) {
        let is_other = |member: &ServerId| learner.is_some_and(|learner| learner != *member);
        self.memory.retain(|member, _| is_other(member));
        self.learners.retain(|member, _| is_other(member));
        self.ensemble = if learner.is_none() { resources } else { None };
        if let Some(resources @ Resources { memory: (smallest, thresholds), .. }) = resources {
            self.memory.insert(learner.unwrap_or(smallest), (thresholds, now_ms));
            self.learners.extend(learner.map(|learner| (learner, resources)));
        }
    }

    /// Forgets old notices, and the members that are not other voters.
    pub fn expire(&mut self, now_ms: u64, tick_ms: u64, is_other_voter: impl Fn(ServerId) -> bool) {
        self.memory.retain(|member, (_, at_ms)| {
            now_ms <= *at_ms + MEMORY_TICKS * tick_ms && is_other_voter(*member)
        });
        self.learners.retain(|member, _| self.memory.contains_key(member));
    }

    /// The resources by which a server with the resources `own` judges writes. A standalone server
    /// has no `ensemble`.
    pub fn deciding(&self, own: Resources, ensemble: Option<&dyn Ensemble>) -> Resources {
        let leader = ensemble.filter(|it| it.leads());
        let others = self.memory.iter().map(|(member, (thresholds, _))| (*member, *thresholds));
        let memory = [own.memory].into_iter().chain(others).min_by_key(|(_, it)| it.short());
        let (machine, disk) = match leader {
            None => (self.ensemble.and_then(|it| it.machine), self.ensemble.map(|it| it.disk)),
            Some(ensemble) => (
                self.of_machines(own, ensemble),
                self.of_quorum(own, ensemble, |it| Some(it.disk), |level| level),
            ),
        };
        let (memory, disk) = (memory.unwrap_or(own.memory), disk.unwrap_or(own.disk));
        // A learner that has restarted must close connections before its leader refuses their writes.
        let of_leader =
            if leader.is_none() { self.ensemble.and_then(|it| it.full_since) } else { None };
        let full_since = own.full_since.into_iter().chain(of_leader).min();
        Resources { memory, machine: machine.or(own.machine), disk, full_since, ..own }
    }

    /// The thresholds that the machines of a quorum have room for. A member that has less lowers
    /// them as far as its own clients have caused that, so that the tree fits beside their watches.
    fn of_machines(
        &self,
        own: Resources,
        ensemble: &dyn Ensemble,
    ) -> Option<(ServerId, Thresholds)> {
        let quorum = self.of_quorum(own, ensemble, |it| it.machine, |it| Reverse(it.short()))?;
        let lowered = [&own].into_iter().chain(self.learners.values()).filter_map(|it| {
            let (member, actual) =
                it.machine.filter(|(member, _)| ensemble.follows_now(*member))?;
            let floor = quorum.1.without(it.local_bytes);
            Some((member, if actual.short() < floor.short() { floor } else { actual }))
        });
        [quorum].into_iter().chain(lowered).min_by_key(|(_, it)| it.short())
    }

    /// The best `value` that a quorum of the connected voters has, by its lowest `rank`. Other
    /// programs can fill a single disk or machine, and the ensemble serves on without that member.
    /// An unknown value counts as the leader's.
    fn of_quorum<T: Copy, R: Ord>(
        &self,
        own: Resources,
        ensemble: &dyn Ensemble,
        value: impl Fn(Resources) -> Option<(ServerId, T)>,
        rank: impl Fn(T) -> R,
    ) -> Option<(ServerId, T)> {
        let own = value(own)?;
        let of = |member| self.learners.get(&member).and_then(|it| value(*it)).unwrap_or(own);
        let is_enough = |best| {
            ensemble.is_quorum(&|it| ensemble.follows_now(it) && rank(of(it).1) <= rank(best))
        };
        let all = [own].into_iter().chain(self.learners.values().filter_map(|it| value(*it)));
        all.filter(|(member, it)| ensemble.follows_now(*member) && is_enough(*it))
            .min_by_key(|(_, it)| rank(*it))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SMALL: Resources = Resources {
        memory: (2, Thresholds { full: -5, margin: 9 }),
        machine: Some((3, Thresholds { full: 70, margin: 8 })),
        local_bytes: 0,
        full_since: None,
        disk: (2, Level::Full),
    };

    #[test]
    fn a_notice_carries_the_resources_of_a_member_with_or_without_a_memory_limit() {
        for resources in [
            Resources { local_bytes: 7, full_since: Some(80), ..SMALL },
            Resources { memory: (2, Thresholds::NONE), machine: None, ..SMALL },
        ] {
            let mut data = Vec::new();
            resources.notice(None).encode(&mut data);
            assert_eq!(Notice::of(&data).as_ref().map(Resources::of), Some(resources));
        }
    }

    #[test]
    fn the_memory_of_a_dead_voter_counts_only_for_a_while() {
        let own = Resources { memory: (1, Thresholds::NONE), ..SMALL };
        let mut voters = Voters::default();
        voters.update(Some(2), Some(SMALL), 0);
        let smallest = [MEMORY_TICKS, MEMORY_TICKS + 1].map(|now_ms| {
            voters.expire(now_ms, 1, |_| true);
            voters.deciding(own, None).memory.0
        });
        assert_eq!(smallest, [2, 1]);
    }
}
