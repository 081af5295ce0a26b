//! The names of contenders' znodes, and their order.

use oxkeeper_proto::recipes;

use crate::client::session::random;

/// The form of a contender's name, which decides whether other libraries notice the contender.
///
/// This crate waits for the locks, elections and semaphores of Curator, kazoo, Hive and ZooKeeper's
/// own recipes, and for an ephemeral child with the name of a role, such as `leader`. It ignores
/// other children. Curator and kazoo understand only their own form. **With the wrong form, they
/// can take a lock that is held.** With the right one, they need no setting.
///
/// To have both on one path, use [`Naming::CuratorMutex`]. Give kazoo's `Lock` the argument
/// `extra_lock_patterns=["-lock-"]`, and give Curator's `InterProcessMutex` a
/// `StandardLockInternalsDriver` whose `fixForSorting` returns the last ten characters of a name.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Naming {
    /// `_c_<UUID>-lock-<number>`, as in Curator's `InterProcessMutex` and `LeaderSelector`.
    CuratorMutex,
    /// `_c_<UUID>-latch-<number>`, as in Curator's `LeaderLatch`.
    CuratorLatch,
    /// `<32 hex digits>__lock__<number>`, as in kazoo's `Lock` and `Election`.
    Kazoo,
    /// `_c_<UUID>-__WRIT__<number>`, as in the write lock of Curator's `InterProcessReadWriteLock`.
    CuratorWrite,
}

impl Naming {
    /// Returns a name without its sequence number. It is random, and the session id is mixed in
    /// because clones of one process or virtual machine draw the same random numbers.
    pub(super) fn unique_prefix(self, session: i64) -> String {
        let id = format!("{:016x}{:016x}", random(), random() ^ session.cast_unsigned());
        let uuid = [&id[..8], &id[8..12], &id[12..16], &id[16..20], &id[20..]].join("-");
        match self {
            Naming::CuratorMutex => format!("_c_{uuid}-lock-"),
            Naming::CuratorLatch => format!("_c_{uuid}-latch-"),
            Naming::CuratorWrite => format!("_c_{uuid}-__WRIT__"),
            Naming::Kazoo => format!("{id}__lock__"),
        }
    }
}

/// Returns the sequence number in the name of a contender, or `None` for another name.
pub(super) fn sequence(name: &str) -> Option<i32> {
    recipes::contender(name).map(|(_, number)| number)
}

/// Returns whether the contender `later` takes the lock although `first` is ahead of it.
pub(super) fn overtakes(later: &str, first: &str) -> bool {
    let recipe = |name| recipes::contender(name).map(|(recipe, _)| recipe);
    recipe(later).is_some_and(|it| it.ignores_other_recipes() && Some(it) != recipe(first))
}

/// Returns whether a contender's number shows its place. At the end of the counter, servers repeat
/// the highest number or give negative ones.
pub(super) fn is_ordered(name: &str) -> bool {
    sequence(name).is_some_and(|number| (0..i32::MAX).contains(&number))
}

/// Returns the contenders among `children`, with the holder first. Negative numbers come first,
/// because Curator and kazoo let such a contender take the lock.
pub(super) fn queue(mut children: Vec<String>) -> Vec<String> {
    children.retain(|name| sequence(name).is_some());
    children.sort_by_cached_key(|name| sequence(name));
    children
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn contenders_of_all_libraries_are_ordered_by_their_numbers() {
        let expected = [
            "z-lock--2147483648",
            "y__lock__-000000007",
            "x__rlock__0000000001",
            "_c_w-latch-0000000002",
            "lock-0000000003",
            "_c_v-__WRIT__0000000004",
            "LOCK-SHARED-0000000005",
            "mylock-0000000006",
            "a__lock__1500000000",
        ];
        let others = ["config", "lock-1", "job-0000000000", "lock-+000000001", "lock-9999999999"];
        let children = expected.iter().rev().chain(&others).map(|name| name.to_string());
        assert_eq!(queue(children.collect()), expected);
    }
}
