//! Exchanges the guard's state between members, at the end of lease probes and their answers.
//!
//! Apache ZooKeeper and earlier releases ignore these bytes. Source: `docs/spec/guard.md` 5.

use std::collections::BTreeMap;

use oxkeeper_proto::ServerId;
use oxkeeper_proto::extensions::Notice;
use oxkeeper_state::memory::{Ledger, Thresholds};
use oxkeeper_zab::Zab;

use super::Level;

/// Subtrees are left out of a notice once their names exceed this many bytes together.
const MAX_NAME_BYTES: usize = 256;
const LEVELS: [Level; 4] = [Level::Normal, Level::Low, Level::Short, Level::Full];
/// The thresholds of a silent member count for this many ticks, so that the data still fits into it
/// after a restart.
const MEMORY_TICKS: u64 = 30;

/// The memory and the disk level of a member or of the ensemble, each with the member that has it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Resources {
    /// The thresholds are those for the live bytes of the state.
    pub memory: (ServerId, Thresholds),
    pub disk: (ServerId, Level),
}

impl Resources {
    /// Reads the resources from a member's notice.
    pub fn of(notice: &Notice) -> Resources {
        let thresholds = Thresholds { full: notice.full_bytes, margin: notice.margin_bytes };
        Resources {
            memory: (notice.memory_member, thresholds),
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
    /// Leader: their disk levels.
    disks: BTreeMap<ServerId, Level>,
    /// Learner: the ensemble's disk level, if the leader has a guard.
    ensemble_disk: Option<(ServerId, Level)>,
}

impl Voters {
    /// Takes the resources of a `learner`, or with `None` those that the leader has sent. A member
    /// without a guard has no `resources`.
    pub fn update(&mut self, learner: Option<ServerId>, resources: Option<Resources>, now_ms: u64) {
        let is_other = |member: &ServerId| learner.is_some_and(|learner| learner != *member);
        self.memory.retain(|member, _| is_other(member));
        self.disks.retain(|member, _| is_other(member));
        self.ensemble_disk = resources.filter(|_| learner.is_none()).map(|it| it.disk);
        if let Some(Resources { memory: (smallest, thresholds), disk: (_, level) }) = resources {
            self.memory.insert(learner.unwrap_or(smallest), (thresholds, now_ms));
            self.disks.extend(learner.map(|learner| (learner, level)));
        }
    }

    /// Forgets old notices, and the members that are not other voters.
    pub fn expire(&mut self, now_ms: u64, tick_ms: u64, is_other_voter: impl Fn(ServerId) -> bool) {
        self.memory.retain(|member, (_, at_ms)| {
            now_ms <= *at_ms + MEMORY_TICKS * tick_ms && is_other_voter(*member)
        });
        self.disks.retain(|member, _| self.memory.contains_key(member));
    }

    /// The resources by which a server with the resources `own` judges writes. `leader` is its
    /// state machine if it leads.
    pub fn deciding(&self, own: Resources, leader: Option<&Zab>) -> Resources {
        let others = self.memory.iter().map(|(member, (thresholds, _))| (*member, *thresholds));
        let memory = [own.memory].into_iter().chain(others).min_by_key(|(_, it)| it.short());
        let disk = leader.map_or(self.ensemble_disk, |zab| self.disk_of_quorum(own.disk, zab));
        Resources { memory: memory.unwrap_or(own.memory), disk: disk.unwrap_or(own.disk) }
    }

    /// The best level that a quorum of the connected voters has. Other programs can fill a single
    /// disk, and the ensemble serves on without that member. An unknown disk counts as the leader's.
    fn disk_of_quorum(&self, own: (ServerId, Level), zab: &Zab) -> Option<(ServerId, Level)> {
        let level_of = |member| self.disks.get(&member).copied().unwrap_or(own.1);
        let is_enough =
            |level| zab.members().is_quorum(|it| zab.follows_now(it) && level_of(it) <= level);
        let all =
            [own].into_iter().chain(self.disks.iter().map(|(member, level)| (*member, *level)));
        all.filter(|(member, level)| zab.follows_now(*member) && is_enough(*level))
            .min_by_key(|(_, level)| *level)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SMALL: Resources =
        Resources { memory: (2, Thresholds { full: -5, margin: 9 }), disk: (2, Level::Full) };

    #[test]
    fn a_notice_carries_the_resources_of_a_member_with_or_without_a_memory_limit() {
        for resources in [SMALL, Resources { memory: (2, Thresholds::NONE), ..SMALL }] {
            let mut data = Vec::new();
            resources.notice(None).encode(&mut data);
            assert_eq!(Notice::of(&data).as_ref().map(Resources::of), Some(resources));
        }
    }

    #[test]
    fn the_memory_of_a_dead_voter_counts_only_for_a_while() {
        let own = Resources { memory: (1, Thresholds::NONE), disk: (1, Level::Normal) };
        let mut voters = Voters::default();
        voters.update(Some(2), Some(SMALL), 0);
        let smallest = [MEMORY_TICKS, MEMORY_TICKS + 1].map(|now_ms| {
            voters.expire(now_ms, 1, |_| true);
            voters.deciding(own, None).memory.0
        });
        assert_eq!(smallest, [2, 1]);
    }
}
