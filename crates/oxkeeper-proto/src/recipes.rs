//! Recognizes the names that lock and election recipes give their znodes.
//!
//! The client's lock and the diagnostics share this table.

/// The recipe that a contender's name belongs to.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
#[cfg_attr(feature = "serde", serde(rename_all = "snake_case"))]
pub enum Recipe {
    /// Curator's `InterProcessMutex`, which its `LeaderSelector` uses too.
    CuratorMutex,
    /// Curator's `InterProcessReadWriteLock`.
    CuratorReadWriteLock,
    /// Curator's `LeaderLatch`.
    CuratorLeaderLatch,
    /// The leases of Curator's `InterProcessSemaphoreV2`.
    CuratorSemaphore,
    /// kazoo's `Lock`, `ReadLock`, `WriteLock` and `Election`, whose names are alike.
    KazooLock,
    /// The locks of ZooKeeper's own recipes.
    PlainLock,
    /// The leader election of ZooKeeper's own recipes.
    PlainElection,
    /// kazoo's `Semaphore`.
    KazooSemaphore,
    /// Hive's locks on tables and partitions.
    HiveLock,
    /// A role that belongs to the owner of one plain ephemeral znode.
    Role,
    /// The instances of a service, which do not wait for each other.
    ServiceRegistry,
    /// Unknown or mixed names, which do not show a holder.
    #[cfg_attr(feature = "serde", serde(other))]
    Inferred,
}

impl Recipe {
    /// Returns a short description for a table.
    pub fn label(self) -> &'static str {
        match self {
            Recipe::CuratorMutex => "Curator mutex",
            Recipe::CuratorReadWriteLock => "Curator read/write lock",
            Recipe::CuratorLeaderLatch => "Curator leader latch",
            Recipe::CuratorSemaphore => "Curator semaphore",
            Recipe::KazooLock => "kazoo lock or election",
            Recipe::PlainLock => "lock recipe",
            Recipe::PlainElection => "election recipe",
            Recipe::KazooSemaphore => "kazoo semaphore",
            Recipe::HiveLock => "Hive lock",
            Recipe::Role => "role",
            Recipe::ServiceRegistry => "service registry",
            Recipe::Inferred => "unknown",
        }
    }

    /// Whether the layout shows who holds it.
    pub fn has_holders(self) -> bool {
        !matches!(self, Recipe::ServiceRegistry | Recipe::Inferred)
    }

    /// Whether its clients take the lock beside an earlier contender of another recipe, and have no
    /// setting that changes this.
    pub fn ignores_other_recipes(self) -> bool {
        matches!(self, Recipe::CuratorReadWriteLock | Recipe::HiveLock)
    }

    /// Whether this is certainly an election, in which a long wait is normal.
    pub fn is_election(self) -> bool {
        matches!(self, Recipe::CuratorLeaderLatch | Recipe::PlainElection)
    }
}

/// The way in which a contender wants the lock.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize), serde(rename_all = "snake_case"))]
pub enum Mode {
    /// Alone.
    Exclusive,
    /// Together with other readers or leases.
    Shared,
}

impl Mode {
    /// Returns `exclusive` or `shared`.
    pub fn label(self) -> &'static str {
        match self {
            Mode::Exclusive => "exclusive",
            Mode::Shared => "shared",
        }
    }
}

/// Splits the name of a sequential znode into its prefix and its number.
///
/// The number is formatted as `%010d`, and is negative after the parent's counter has wrapped. Most
/// prefixes end in `-` themselves, so a `-` before ten digits is a sign only after a separator.
pub fn split(name: &str) -> Option<(&str, i32)> {
    // A random name can end in ten digits by chance.
    if is_kazoo_lease(name) {
        return None;
    }
    let (prefix, digits) = name.split_at_checked(name.len().checked_sub(10)?)?;
    if !digits.strip_prefix('-').unwrap_or(digits).bytes().all(|byte| byte.is_ascii_digit()) {
        return None;
    }
    if let Some(shorter) = prefix.strip_suffix('-')
        && (shorter.is_empty() || shorter.ends_with(['-', '_']) || digits == "2147483648")
        && digits.starts_with(['1', '2'])
    {
        return Some((shorter, name[shorter.len()..].parse().ok()?));
    }
    Some((prefix, digits.parse().ok()?))
}

/// Returns the recipe and the mode of a name without its number.
pub fn recognize(prefix: &str) -> (Recipe, Mode) {
    // Curator puts `_c_`, a UUID and `-` before its names.
    const UUID_LENGTH: usize = 36;
    let curator = prefix.strip_prefix("_c_").and_then(|rest| rest.get(UUID_LENGTH..));
    let ends = |word: &str| {
        prefix.strip_suffix(word).is_some_and(|rest| rest.is_empty() || rest.ends_with('-'))
    };
    match curator {
        Some("-lock-") => (Recipe::CuratorMutex, Mode::Exclusive),
        Some("-latch-") => (Recipe::CuratorLeaderLatch, Mode::Exclusive),
        Some("-lease-") => (Recipe::CuratorSemaphore, Mode::Shared),
        _ if ends("__READ__") => (Recipe::CuratorReadWriteLock, Mode::Shared),
        _ if ends("__WRIT__") => (Recipe::CuratorReadWriteLock, Mode::Exclusive),
        _ if prefix.ends_with("__lock__") => (Recipe::KazooLock, Mode::Exclusive),
        _ if prefix.ends_with("__rlock__") => (Recipe::KazooLock, Mode::Shared),
        _ if prefix == "LOCK-SHARED-" => (Recipe::HiveLock, Mode::Shared),
        _ if prefix == "LOCK-EXCLUSIVE-" => (Recipe::HiveLock, Mode::Exclusive),
        // Finagle's server sets, and HiveServer2.
        _ if ends("member_") || prefix.ends_with(";sequence=") => {
            (Recipe::ServiceRegistry, Mode::Shared)
        }
        // Accumulo.
        _ if prefix.starts_with("zlock#") => (Recipe::PlainLock, Mode::Exclusive),
        _ if ends("read-") || ends("read-lock-") || ends("shared-lock-") => {
            (Recipe::PlainLock, Mode::Shared)
        }
        _ if ends("lock-") || ends("write-") || is_write_lock(prefix) => {
            (Recipe::PlainLock, Mode::Exclusive)
        }
        _ if ends("n_") => (Recipe::PlainElection, Mode::Exclusive),
        _ => (Recipe::Inferred, Mode::Exclusive),
    }
}

/// Returns the recipe and the number of a name that holds a place in a lock's queue.
pub fn contender(name: &str) -> Option<(Recipe, i32)> {
    let (prefix, number) = split(name)?;
    let (recipe, _) = recognize(prefix);
    // A name such as `mylock-` proves no recipe, but it is safer to wait for it.
    let may_contend = prefix.ends_with("lock-") || prefix.ends_with("latch-");
    (recipe.has_holders() || may_contend).then_some((recipe, number))
}

/// The child of a Curator semaphore that has its leases.
pub const CURATOR_LEASES: &str = "leases";

/// Whether `name` has the form of a lease of kazoo's semaphore: a random UUID without dashes.
pub fn is_kazoo_lease(name: &str) -> bool {
    name.len() == 32 && name.bytes().all(|byte| byte.is_ascii_hexdigit())
}

/// Whether an ephemeral znode of this name stands for a role. The first three names are those of
/// Hadoop, Kafka and HBase.
pub fn is_role(name: &str) -> bool {
    let names = ["ActiveStandbyElectorLock", "controller", "master", "leader", "lock"];
    names.iter().any(|role| name.eq_ignore_ascii_case(role))
}

/// Returns the recipe and the name of the leases' parent, if `name` may be a semaphore's inner
/// mutex. The two znodes are siblings.
pub fn leases_beside(name: &str) -> Option<(Recipe, &str)> {
    match name {
        "locks" => Some((Recipe::CuratorSemaphore, CURATOR_LEASES)),
        _ => Some((
            Recipe::KazooSemaphore,
            name.strip_suffix("-__lock__").filter(|rest| !matches!(*rest, "" | "." | ".."))?,
        )),
    }
}

/// Returns the name of the inner mutex of a semaphore whose leases are the children of `name`.
pub fn mutex_beside(recipe: Recipe, name: &str) -> String {
    match recipe {
        Recipe::CuratorSemaphore => "locks".to_owned(),
        _ => format!("{name}-__lock__"),
    }
}

/// Whether this is `x-<session>-`, the prefix of the `WriteLock` that comes with Apache ZooKeeper.
fn is_write_lock(prefix: &str) -> bool {
    let session = prefix.strip_prefix("x-").and_then(|rest| rest.strip_suffix('-'));
    session.is_some_and(|session| session.parse::<i64>().is_ok())
}

/// Returns the sequential names with their numbers, in the order of their creation.
pub fn in_order(names: Vec<String>) -> Vec<(i32, String)> {
    let numbered = names.into_iter().filter_map(|name| Some((split(&name)?.1, name)));
    let mut numbered: Vec<_> = numbered.collect();
    numbered.sort_unstable();
    // The counter wraps, so the numbers lie on a circle. The oldest follows the widest gap.
    let count = numbered.len();
    let gap = |at: &usize| {
        numbered[*at].0.wrapping_sub(numbered[(at + count - 1) % count].0).cast_unsigned()
    };
    let oldest = (0..count).rev().max_by_key(gap).unwrap_or(0);
    numbered.rotate_left(oldest);
    numbered
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_names_of_the_common_recipes_are_recognized() {
        let curator = |name| format!("_c_0b4f6e0a-2c0f-4d0e-9d55-5f2c7d1a9e33-{name}");
        let kazoo = |name| format!("9f1c2b7e0d8a4c55b1e2a3f4c5d6e7f8{name}");
        for (prefix, recipe, mode) in [
            (curator("lock-"), Recipe::CuratorMutex, Mode::Exclusive),
            (curator("__READ__"), Recipe::CuratorReadWriteLock, Mode::Shared),
            (curator("__WRIT__"), Recipe::CuratorReadWriteLock, Mode::Exclusive),
            (curator("latch-"), Recipe::CuratorLeaderLatch, Mode::Exclusive),
            (curator("lease-"), Recipe::CuratorSemaphore, Mode::Shared),
            (kazoo("__lock__"), Recipe::KazooLock, Mode::Exclusive),
            (kazoo("__rlock__"), Recipe::KazooLock, Mode::Shared),
            (kazoo("-read-"), Recipe::PlainLock, Mode::Shared),
            ("x-72057594037927936-".to_owned(), Recipe::PlainLock, Mode::Exclusive),
            ("n_".to_owned(), Recipe::PlainElection, Mode::Exclusive),
            ("thread-".to_owned(), Recipe::Inferred, Mode::Exclusive),
        ] {
            for number in [0, 7, 1_500_000_000, i32::MAX, i32::MIN, -1_500_000_000, -7] {
                assert_eq!(split(&format!("{prefix}{number:010}")), Some((&*prefix, number)));
            }
            assert_eq!(recognize(&prefix), (recipe, mode), "{prefix}");
        }
        for name in ["", "lock-1", "lock-+000000001", "aé000000001", "lock-9999999999"] {
            assert_eq!(split(name), None, "{name}");
        }
    }

    #[test]
    fn the_order_follows_the_counter_when_it_wraps() {
        for numbers in [[3, 9, 10], [i32::MAX - 1, i32::MAX, i32::MIN], [-2, -1, 0]] {
            let names =
                ["c", "b", "a"].iter().zip(numbers).map(|(id, n)| format!("{id}-lock-{n:010}"));
            let names = names.rev().chain(["other".to_owned()]).collect();
            assert!(in_order(names).into_iter().map(|(number, _)| number).eq(numbers));
        }
    }
}
