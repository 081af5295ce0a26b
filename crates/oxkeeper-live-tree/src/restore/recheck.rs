//! Compares a later difference with the one that the user has confirmed. Nothing here sends a
//! request.

use std::collections::BTreeSet;

use oxkeeper_client::perms;

use super::diff::{Action, Diff};
use super::problem::{Cause, Problem};
use crate::acl::of_anyone;

/// Removes from `now` the writes that `shown` does not have. Returns the znodes that `shown` writes
/// and that another client has changed since.
///
/// A version alone does not reveal a znode that was deleted and created again, so this also
/// compares the zxid of its creation. `has_written` says that a part of `shown` may be applied.
pub fn restrict(now: &mut Diff<'_>, shown: &Diff<'_>, has_written: bool) -> Vec<Problem> {
    let mut problems = Vec::new();
    for at in 0..now.entries.len() {
        let is_parent_deleted =
            now.parent(at).is_some_and(|parent| now.entries[parent].action == Action::Delete);
        let allowed = match (shown.known_action(at), now.known_action(at)) {
            (_, None) => continue,
            (Some(_), _) => allowed(shown, now, at, has_written),
            (None, _) => (!is_parent_deleted).then_some(Action::Nothing),
        };
        if allowed.is_none() {
            problems.push(Problem::new(at, Cause::Changed));
        }
        let shown_gap = shown.entries.get(at).map_or(0, |before| before.counter_gap);
        let entry = &mut now.entries[at];
        entry.action = allowed.unwrap_or(Action::Nothing);
        entry.counter_gap = entry.counter_gap.min(shown_gap);
    }
    problems
}

/// Keeps only the writes that destroy nothing, and that a second run could not make once the
/// temporary entries of the znodes `granted` are gone: their missing children and their counters.
pub fn restrict_to_locked(now: &mut Diff<'_>, granted: &BTreeSet<usize>) {
    let mut is_locked = vec![false; now.entries.len()];
    for at in 0..now.entries.len() {
        let is_created = now.entries[at].action == Action::Create
            && now.parent(at).is_some_and(|parent| is_locked[parent]);
        is_locked[at] = granted.contains(&at)
            && (is_created || now.has_temporary_entry(at))
            && of_anyone(now.restored_acl(at)) & perms::ADMIN == 0;
        if !is_created {
            now.entries[at].action = Action::Nothing;
        }
        if !is_locked[at] {
            now.entries[at].counter_gap = 0;
        }
    }
}

/// Returns the part of a znode's action that the user has confirmed, or `None` for a conflict.
fn allowed(shown: &Diff<'_>, now: &Diff<'_>, at: usize, has_written: bool) -> Option<Action> {
    let (before, action) = (&shown.entries[at], now.entries[at].action);
    let stats = shown.content(at).zip(now.content(at));
    let stats = stats.filter(|(old, new)| old.czxid == new.czxid);
    let same_version = stats.is_some_and(|(old, new)| old.version == new.version);
    let same_aversion = stats.is_some_and(|(old, new)| old.aversion == new.aversion);
    match (before.action, action) {
        (Action::Create, Action::Create) => Some(action),
        (Action::Delete, Action::Delete) => (same_version && same_aversion).then_some(action),
        (Action::Change { data: had_data, acl: had_acl }, Action::Change { data, acl }) => {
            let is_data_allowed = !data || (had_data && same_version);
            let is_acl_allowed = !acl || (had_acl && same_aversion);
            (is_data_allowed && is_acl_allowed).then_some(action)
        }
        (Action::Create | Action::Change { .. }, Action::Nothing) => Some(Action::Nothing),
        // The restored ACL may not let this session read the znode.
        (Action::Create | Action::Change { acl: true, .. }, Action::Unreadable) if has_written => {
            Some(Action::Nothing)
        }
        (Action::Create | Action::Change { .. } | Action::Delete, _) => None,
        _ => Some(Action::Nothing),
    }
}

/// Checks the difference after the restore. Returns the znodes that are not as planned, and the
/// number of znodes that could not be read back.
pub fn confirm(now: &Diff<'_>, shown: &Diff<'_>) -> (Vec<Problem>, usize) {
    let (mut problems, mut unconfirmed) = (Vec::new(), 0);
    let mut lacks_child = vec![false; now.entries.len()];
    for at in now.znodes().rev() {
        let entry = &now.entries[at];
        let differs = match entry.action {
            // The servers remove empty containers and expired znodes, as they should.
            Action::Create => !now.can_expire(at) || lacks_child[at],
            Action::Change { .. } | Action::Delete => true,
            Action::Skip(_) if shown.known_action(at) != Some(entry.action) => true,
            Action::Unreadable | Action::Unknown => {
                unconfirmed += 1;
                false
            }
            _ => now.raise(entry) > 0,
        };
        if differs {
            problems.push(Problem::new(at, Cause::Differs));
            if let Some(parent) = now.parent(at) {
                lacks_child[parent] = true;
            }
        }
    }
    problems.reverse();
    (problems, unconfirmed)
}
