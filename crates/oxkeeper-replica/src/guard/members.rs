//! Exchanges the guard's state between members, at the end of lease probes and their answers.
//!
//! Apache ZooKeeper and earlier releases ignore these bytes. Source: `docs/spec/guard.md` 5.

use std::collections::BTreeMap;

use oxkeeper_proto::jute::put_string;
use oxkeeper_proto::{Encode, Reader, ServerId, SessionId};
use oxkeeper_state::memory::{Ledger, Thresholds};
use oxkeeper_zab::Zab;

use super::Level;

const VERSION: i32 = 1;
/// Maximum number of subtrees in a notice, and of sessions.
const MAX_ACCOUNTS: usize = 8;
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

/// The message that a learner and the leader send to each other.
#[derive(Debug, PartialEq, Eq)]
pub struct Notice {
    /// A learner sends its own resources, and the leader those of the ensemble.
    pub resources: Resources,
    /// The largest accounts of the sender's ledger, which a restarted member lacks.
    pub subtrees: Vec<(String, i64)>,
    pub writers: Vec<(SessionId, i64)>,
}

fn put_list<T>(data: &mut Vec<u8>, items: &[T], put: impl Fn(&mut Vec<u8>, &T)) {
    (items.len() as i32).encode(data);
    items.iter().for_each(|item| put(data, item));
}

fn read_list<T>(r: &mut Reader<'_>, read: impl Fn(&mut Reader<'_>) -> Option<T>) -> Option<Vec<T>> {
    let count = r.int().ok().filter(|count| *count <= MAX_ACCOUNTS as i32)?;
    (0..count).map(|_| read(r)).collect()
}

/// Reads a size that is small enough for all arithmetic on it.
fn read_size(r: &mut Reader<'_>) -> Option<i64> {
    r.long().ok().filter(|bytes| (0..=Thresholds::NONE.margin).contains(bytes))
}

impl Notice {
    pub fn new(resources: Resources, ledger: Option<&Ledger>) -> Notice {
        let Some(ledger) = ledger else {
            return Notice { resources, subtrees: Vec::new(), writers: Vec::new() };
        };
        let mut name_bytes = 0;
        let subtrees =
            ledger.largest_subtrees(MAX_ACCOUNTS).into_iter().map_while(|(name, bytes)| {
                name_bytes += name.len();
                (name_bytes <= MAX_NAME_BYTES).then(|| (name.to_owned(), bytes))
            });
        Notice {
            resources,
            subtrees: subtrees.collect(),
            writers: ledger.largest_writers(MAX_ACCOUNTS),
        }
    }

    pub fn encode(&self, data: &mut Vec<u8>) {
        let Resources { memory: (smallest, thresholds), disk: (shortest, level) } = self.resources;
        VERSION.encode(data);
        [smallest, thresholds.full, thresholds.margin, shortest]
            .iter()
            .for_each(|it| it.encode(data));
        (level as i32).encode(data);
        put_list(data, &self.subtrees, |data, (name, bytes)| {
            put_string(data, name);
            bytes.encode(data);
        });
        put_list(data, &self.writers, |data, (session, bytes)| {
            session.encode(data);
            bytes.encode(data);
        });
    }

    /// Decodes a notice. Returns `None` if it is missing, malformed or of another version.
    pub fn of(data: &[u8]) -> Option<Notice> {
        let r = &mut Reader::new(data);
        r.int().ok().filter(|version| *version == VERSION)?;
        let smallest = r.long().ok()?;
        let full = r.long().ok()?.clamp(-Thresholds::NONE.full, Thresholds::NONE.full);
        let resources = Resources {
            memory: (smallest, Thresholds { full, margin: read_size(r)? }),
            disk: (r.long().ok()?, *LEVELS.get(r.int().ok()? as usize)?),
        };
        let subtrees = read_list(r, |r| Some((r.string().ok()?.into_owned(), read_size(r)?)))?;
        let writers = read_list(r, |r| Some((r.long().ok()?, read_size(r)?)))?;
        Some(Notice { resources, subtrees, writers })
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
    fn only_a_whole_notice_is_decoded() {
        let (subtrees, writers) = (vec![("junk".to_owned(), 7)], vec![(-3, 4)]);
        let (notice, mut data) = (Notice { resources: SMALL, subtrees, writers }, Vec::new());
        notice.encode(&mut data);
        assert_eq!(Notice::of(&data), Some(notice));
        assert!((0..data.len()).all(|len| Notice::of(&data[..len]).is_none()));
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
