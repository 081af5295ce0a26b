//! Reads how much memory this process uses, and how much it may use.

use oxkeeper_common::bounded;

use crate::{control_group, machine};

/// How large the anonymous memory of this process may become, in bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Headroom {
    /// The present size, as in [`anonymous_bytes`].
    pub resident: u64,
    /// The least that a control group leaves to this process. The group's other processes, its
    /// sockets and its tmpfs files take from its limit.
    pub in_groups: Option<u64>,
    /// The limit of the group that leaves `in_groups`.
    pub tightest_group_limit: Option<u64>,
    /// The lowest limit of a control group.
    pub group_limit: Option<u64>,
    /// `resident` plus the available memory of the machine.
    pub on_machine: Option<u64>,
    /// The free swap space, plus what this process has in swap.
    pub swap: u64,
}

/// Measures the headroom. Unlike the use, it changes only if others grow or a limit changes.
pub fn headroom() -> Headroom {
    let before = anonymous_bytes().unwrap_or(0);
    let groups = control_group::own_limits().into_iter().map(|group| {
        let stat = bounded::read_to_string(group.directory.join("memory.stat"));
        (group.limit, unreclaimable_bytes(&stat.unwrap_or_default()))
    });
    let (groups, available) = (Vec::from_iter(groups), machine::available_memory());
    // What this process takes or frees between the readings must not count as used by others.
    let resident = anonymous_bytes().unwrap_or(0);
    let own = resident.max(before);
    let left = |(limit, used): (u64, u64)| limit.saturating_sub(used.saturating_sub(own));
    let group_limit = groups.iter().map(|(limit, _)| *limit).min();
    let tightest = groups.into_iter().map(|group| (left(group), group.0)).min();
    let (in_groups, tightest_group_limit) = tightest.unzip();
    let on_machine = available.map(|bytes| own + bytes);
    let swap = machine::free_swap().unwrap_or(0) + status_bytes(&["VmSwap:"]).unwrap_or(0);
    Headroom { resident, in_groups, tightest_group_limit, group_limit, on_machine, swap }
}

/// Returns the resident bytes of this process without mapped files, which the kernel can drop.
pub fn anonymous_bytes() -> Option<u64> {
    status_bytes(&["RssAnon:", "VmRSS:"])
}

/// Returns the first of these fields that `/proc/self/status` has.
fn status_bytes(names: &[&str]) -> Option<u64> {
    crate::process::size_field("/proc/self/status", names)
}

/// Adds up the memory in a group's `memory.stat` that the kernel cannot simply drop.
fn unreclaimable_bytes(stat: &str) -> u64 {
    const KEYS: [&str; 5] =
        ["active_anon", "inactive_anon", "unevictable", "sock", "slab_unreclaimable"];
    // In version 1, only the keys with this prefix include the groups below.
    let prefix = if stat.contains("total_active_anon ") { "total_" } else { "" };
    let lines = stat.lines().filter_map(|line| line.strip_prefix(prefix)?.split_once(' '));
    lines.filter(|(key, _)| KEYS.contains(key)).filter_map(|(_, it)| it.parse::<u64>().ok()).sum()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_page_cache_is_not_counted_as_use() {
        let v1 = "active_anon 1\ntotal_cache 900\ntotal_active_anon 5\ntotal_inactive_anon 20\n";
        let v2 = "anon 22\nfile 900\nsock 3\nactive_anon 2\ninactive_anon 20\nactive_file 900\n";
        assert_eq!([v1, v2].map(unreclaimable_bytes), [25, 25]);
    }
}
