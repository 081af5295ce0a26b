//! Compares a later difference with the one that the user has confirmed. Nothing here sends a
//! request.

use std::collections::{BTreeMap, HashMap};

use oxkeeper_client::Acl;

use super::diff::{Action, Diff, Entry, Reason};
use super::plan::has_temporary_entry;
use super::problem::{Cause, Problem};

/// The znodes that may have a temporary ACL entry, with their ACL in the backup.
pub type Granted<'a> = BTreeMap<&'a str, &'a [Acl]>;

/// Removes from `now` the writes that `shown` does not have. Returns the znodes that `shown` writes
/// and that another client has changed since.
///
/// A version alone does not reveal a znode that was deleted and created again, so this also
/// compares the zxid of its creation. `has_written` says that a part of `shown` may be applied.
pub fn restrict(
    now: &mut Diff<'_>,
    shown: &Diff<'_>,
    granted: &Granted<'_>,
    has_written: bool,
) -> Vec<Problem> {
    let shown = by_path(shown);
    let mut problems = Vec::new();
    for at in 0..now.entries.len() {
        let entry = &now.entries[at];
        let before = shown.get(&*entry.path).copied();
        let action = without_temporary_entry(entry, granted);
        let is_parent_deleted =
            entry.parent.is_some_and(|parent| now.entries[parent].action == Action::Delete);
        let allowed = match before {
            Some(before) => allowed(before, entry, action, has_written),
            None => (!is_parent_deleted).then_some(Action::Nothing),
        };
        if allowed.is_none() {
            problems.push(Problem::new(&entry.path, Cause::Changed));
        }
        let entry = &mut now.entries[at];
        entry.action = allowed.unwrap_or(Action::Nothing);
        entry.counter_gap = entry.counter_gap.min(before.map_or(0, |before| before.counter_gap));
    }
    problems
}

/// The action for `entry` if the restore's own temporary ACL entry does not count as a difference.
fn without_temporary_entry(entry: &Entry<'_>, granted: &Granted<'_>) -> Action {
    let own = granted.get(&*entry.path).zip(entry.content());
    match (entry.action, own.filter(|(saved, live)| has_temporary_entry(saved, &live.acl))) {
        (Action::Change { .. } | Action::Skip(Reason::AboveEphemeral), Some((_, live)))
            if live.has_saved_data =>
        {
            Action::Nothing
        }
        (Action::Change { .. }, Some(_)) => Action::Change { data: true, acl: false },
        (action, _) => action,
    }
}

/// Returns the part of `action` that the user has confirmed, or `None` for a conflict.
fn allowed(
    before: &Entry<'_>,
    now: &Entry<'_>,
    action: Action,
    has_written: bool,
) -> Option<Action> {
    let stats = before.content().zip(now.content()).map(|(old, new)| (old.stat, new.stat));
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
    let shown = by_path(shown);
    let (mut problems, mut unconfirmed) = (Vec::new(), 0);
    let mut lacks_child = vec![false; now.entries.len()];
    for (at, entry) in now.entries.iter().enumerate().rev() {
        let differs = match entry.action {
            // The servers remove empty containers and expired znodes, as they should.
            Action::Create => !entry.can_expire() || lacks_child[at],
            Action::Change { .. } | Action::Delete => true,
            Action::Skip(_)
                if shown.get(&*entry.path).map(|it| it.action) != Some(entry.action) =>
            {
                true
            }
            Action::Unreadable | Action::Unknown => {
                unconfirmed += 1;
                false
            }
            _ => now.raise(entry) > 0,
        };
        if differs {
            problems.push(Problem::new(&entry.path, Cause::Differs));
            if let Some(parent) = entry.parent {
                lacks_child[parent] = true;
            }
        }
    }
    problems.reverse();
    (problems, unconfirmed)
}

fn by_path<'d, 'a>(diff: &'d Diff<'a>) -> HashMap<&'d str, &'d Entry<'a>> {
    diff.entries.iter().map(|entry| (&*entry.path, entry)).collect()
}
