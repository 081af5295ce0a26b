//! The names of contenders' znodes, and their order.

use crate::client::session::random;

/// The texts that precede the sequence number in the name of a contender.
const MARKERS: [&str; 4] = ["lock-", "latch-", "__lock__", "__rlock__"];

/// The form of a contender's name, which decides whether other libraries notice the contender.
///
/// This crate waits for contenders of all three forms and for kazoo's `ReadLock`, and ignores other
/// children. Curator and kazoo understand only their own form. **With the wrong form, they can take
/// a lock that is held.** With the right one, they need no setting.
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
            Naming::Kazoo => format!("{id}__lock__"),
        }
    }
}

/// Returns the sequence number in the name of a contender, or `None` for another name.
pub(super) fn sequence(name: &str) -> Option<i32> {
    MARKERS.iter().find_map(|marker| {
        let (_, number) = name.rsplit_once(marker)?;
        number.parse().ok().filter(|parsed: &i32| format!("{parsed:010}") == number)
    })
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
            "a__lock__1500000000",
        ];
        let others = ["config", "lock-1", "job-0000000000", "lock-+000000001", "lock-9999999999"];
        let children = expected.iter().rev().chain(&others).map(|name| name.to_string());
        assert_eq!(queue(children.collect()), expected);
    }
}
