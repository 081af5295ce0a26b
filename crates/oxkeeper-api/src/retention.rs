//! Decides which events a full history keeps. Servers and tools use the same rule.

use std::collections::BTreeMap;

/// Returns the figure by which events of one kind are compared. A larger one is graver.
pub fn gravity(value: Option<u64>, duration_ms: Option<u64>, count: Option<u64>) -> u64 {
    value.or(duration_ms).or(count).unwrap_or(0)
}

/// How many times an event counts when the kind that takes the most space is chosen.
fn weight(kind: &str) -> usize {
    match kind {
        // These are routine, or a single client can cause any number of them.
        "snapshot" | "member_joined" | "request_too_large" | "large_child_list" => 16,
        "guard_refused" => 16,
        "slow_fsync" | "election_retried" | "following" | "observing" => 4,
        "quota_exceeded" | "no_auth" => 16,
        _ => 1,
    }
}

/// Shortens `events`, which are oldest first, to `capacity`. `describe` returns the name of an
/// event's kind and its [`gravity`].
///
/// The kind that takes the most space loses the least grave events of its older half. A flood
/// therefore displaces its own kind, and leaves both its worst and its latest events.
pub fn keep_gravest<T>(events: &mut Vec<T>, capacity: usize, describe: impl Fn(&T) -> (&str, u64)) {
    if events.len() <= capacity {
        return;
    }
    // For each kind: the number of events to drop, and the gravity and the index of each event.
    let mut kinds = BTreeMap::<&str, (usize, Vec<(u64, usize)>)>::new();
    for (index, (kind, gravity)) in events.iter().map(describe).enumerate() {
        kinds.entry(kind).or_default().1.push((gravity, index));
    }
    for _ in capacity..events.len() {
        let largest =
            kinds.iter_mut().max_by_key(|(kind, (drops, all))| (all.len() - drops) * weight(kind));
        let (_, (drops, _)) = largest.expect("a history above its capacity is not empty");
        *drops += 1;
    }
    let mut is_kept = vec![true; events.len()];
    for (drops, mut candidates) in kinds.into_values().filter(|(drops, _)| *drops > 0) {
        candidates.truncate(drops.midpoint(candidates.len()));
        candidates.sort_unstable();
        candidates[..drops].iter().for_each(|(_, index)| is_kept[*index] = false);
    }
    let mut is_kept = is_kept.into_iter();
    events.retain(|_| is_kept.next() == Some(true));
}
