//! Decides what happens to each znode. Nothing here sends a request.

use std::collections::BTreeSet;

use oxkeeper_client::Acl;
use oxkeeper_proto::lockdown::has_marker;
use oxkeeper_state::{OwnerKind, acl};

use super::live::{Content, Live, LiveTree};
use super::saved::{Saved, Subtree};
use crate::acl::CLOSED_ACL;
use crate::acl::{hides_digest, is_alike};
use crate::lockdown::{Above, Choice, to_send};

/// The flags and facts that affect the difference.
#[derive(Clone, Copy, Debug, Default)]
pub struct Options {
    /// Deletes the znodes that the backup lacks.
    pub delete_extra: bool,
    /// Raises no sequence counter.
    pub skip_counters: bool,
    /// Also changes znodes that have a live ephemeral below them.
    pub change_ephemeral_parents: bool,
    /// Also changes znodes that are [`Reason::Recreated`].
    pub overwrite_recreated: bool,
    /// Whether the servers do not continue the history of the backup. See [`is_other_history`].
    pub is_other_history: bool,
}

/// What the restore does with one znode.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Action {
    /// The znode is as in the backup, or it is an existing ancestor of the subtree.
    Nothing,
    /// The znode is missing on the servers.
    Create,
    /// The znode is overwritten.
    Change {
        /// Whether its data differs.
        data: bool,
        /// Whether its ACL differs.
        acl: bool,
    },
    /// The znode exists only on the servers, and is deleted.
    Delete,
    /// The znode exists only on the servers, and stays.
    Keep(Reason),
    /// The znode differs from the backup, but is left as it is.
    Skip(Reason),
    /// The znode is an ephemeral of the backup, and is not recreated.
    Omit,
    /// The znode may not be read, so it cannot be compared.
    Unreadable,
    /// The znode lies below an unreadable one, so it is not known whether it exists.
    Unknown,
}

/// Why a znode is left as it is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Reason {
    /// The backup lacks it, and `--delete-extra` is not set.
    Extra,
    /// It is ephemeral on the servers.
    Ephemeral,
    /// It has a live ephemeral below it.
    AboveEphemeral,
    /// It is the top of a lock-down, or has one below it.
    LockedDown,
    /// A live ephemeral, which cannot have children, has the path of one of its ancestors.
    BelowEphemeral,
    /// It is ephemeral in the backup, but not on the servers.
    WasEphemeral,
    /// It was created after the point, and only shares its path with the znode of the backup.
    Recreated,
    /// One of its ancestors is a sequential znode whose number now belongs to another znode.
    BelowRecreated,
}

/// The decision about one path.
#[derive(Clone, Copy, Debug)]
pub struct Entry {
    /// The write, or the reason why there is none.
    pub action: Action,
    /// Whether the live ACL may differ in password hashes that the servers hide.
    pub has_hidden_acl: bool,
    /// How far the sequence counter is below the backup's, once the missing children are created.
    pub counter_gap: u32,
    /// Whether the znode has a live ephemeral below it.
    is_above_ephemeral: bool,
    /// Whether a persistent live znode below it has other data than in the backup, or is not there.
    is_above_other_data: bool,
}

/// The backup compared with the servers.
#[derive(Debug)]
pub struct Diff<'a> {
    /// The znodes of the backup.
    pub subtree: &'a Subtree,
    /// The znodes on the servers.
    pub live: LiveTree,
    /// One entry for each of [`Subtree::paths`], so all differences of a restore use the same indices.
    pub entries: Vec<Entry>,
    /// The znodes that only the servers have, sorted by path.
    extra: Vec<u32>,
    /// The ACL that each znode of the backup gets. It is empty if neither side has a lock-down.
    choices: Vec<Choice>,
    /// The options with which the actions were chosen.
    pub options: Options,
}

impl<'a> Diff<'a> {
    /// Compares the backup with the live znodes.
    pub fn new(subtree: &'a Subtree, live: LiveTree, options: Options) -> Diff<'a> {
        let paths = subtree.paths.borrow();
        let extra = (subtree.saved.len()..paths.len()).filter(|at| live.get(*at).is_some());
        let mut extra: Vec<_> = extra.map(|at| at as u32).collect();
        extra.sort_by(|one, other| paths.compare(*one as usize, *other as usize));
        let entry = Entry {
            action: Action::Nothing,
            has_hidden_acl: false,
            counter_gap: 0,
            is_above_ephemeral: false,
            is_above_other_data: false,
        };
        let (entries, choices) = (vec![entry; paths.len()], Vec::new());
        let mut diff = Diff { subtree, live, entries, extra, choices, options };
        for at in (0..paths.len()).rev() {
            if let Some(parent) = paths.parent(at) {
                diff.entries[parent].is_above_ephemeral |=
                    diff.entries[at].is_above_ephemeral || diff.is_ephemeral(at);
                let differs = diff.content(at).is_some_and(|content| {
                    !content.is_ephemeral && (diff.saved(at).is_none() || !content.has_saved_data)
                });
                diff.entries[parent].is_above_other_data |=
                    diff.entries[at].is_above_other_data || differs;
            }
        }
        let is_marked =
            |at| has_marker(diff.saved_acl(at)) || diff.live_acl(at).is_some_and(has_marker);
        if (0..paths.len()).any(is_marked) {
            diff.decide_with_lock_downs();
        } else {
            (0..paths.len()).for_each(|at| diff.record_decision(at));
        }
        diff.find_counter_gaps();
        diff
    }

    fn record_decision(&mut self, at: usize) {
        (self.entries[at].action, self.entries[at].has_hidden_acl) = self.decide(at);
    }

    /// Decides parents first, because a znode's ACL depends on those that its ancestors end up with.
    fn decide_with_lock_downs(&mut self) {
        let mut below = Vec::<Above>::with_capacity(self.entries.len());
        let mut tops = Vec::new();
        for at in 0..self.entries.len() {
            let above = self.parent(at).map(|parent| below[parent].clone()).unwrap_or_default();
            if self.saved(at).is_some() {
                self.choices.push(above.choose(self.saved_acl(at), self.live_acl(at)));
            }
            self.record_decision(at);
            let acl = match self.entries[at].action {
                Action::Create | Action::Change { acl: true, .. } => self.restored_acl(at),
                // An unreadable znode is not open, so the search goes on above it.
                _ => self.live_acl(at).unwrap_or(&*CLOSED_ACL),
            };
            if self.entries[at].action == Action::Delete && above.target.is_top(acl) {
                tops.push(at);
            }
            below.push(above.below(self.saved_acl(at), acl));
        }
        // The application would create a deleted top again, under the ACL of the znode above it.
        for top in tops {
            let mut next = Some(top);
            while let Some(at) = next.filter(|at| self.entries[*at].action == Action::Delete) {
                self.entries[at].action = Action::Keep(Reason::LockedDown);
                next = self.parent(at);
            }
        }
    }

    /// The znodes of the backup and then those that only the servers have, parents first.
    pub fn znodes(&self) -> impl DoubleEndedIterator<Item = usize> {
        (0..self.subtree.saved.len()).chain(self.extra.iter().map(|at| *at as usize))
    }

    /// The action for a znode that the backup has, or that the servers had at this comparison.
    pub fn known_action(&self, at: usize) -> Option<Action> {
        (self.saved(at).is_some() || self.live.get(at).is_some()).then(|| self.entries[at].action)
    }

    /// The absolute path of a znode.
    pub fn path(&self, at: usize) -> String {
        self.subtree.path(at)
    }

    pub(super) fn parent(&self, at: usize) -> Option<usize> {
        self.subtree.paths.borrow().parent(at)
    }

    /// The znode of the backup, if there is one.
    pub fn saved(&self, at: usize) -> Option<&'a Saved> {
        self.subtree.saved.get(at)
    }

    /// The live znode, if it exists and can be read.
    pub fn content(&self, at: usize) -> Option<&Content> {
        self.live.content(at)
    }

    /// The ACL in the backup. It is empty if the backup lacks the znode.
    pub fn saved_acl(&self, at: usize) -> &'a [Acl] {
        self.saved(at).map_or(&[], |saved| saved.acl.as_slice())
    }

    /// The ACL on the servers without temporary entries, if the znode exists and can be read.
    fn live_acl(&self, at: usize) -> Option<&[Acl]> {
        let acl = &self.content(at)?.acl;
        Some(acl.without_temporary.as_deref().unwrap_or(&acl.entries))
    }

    /// The ACL that the restore aims at: that of the backup, unless a lock-down decides.
    pub fn restored_acl(&self, at: usize) -> &[Acl] {
        match (self.choices.get(at), self.live_acl(at)) {
            (Some(Choice::Inherited(acl)), _) => acl,
            (Some(Choice::Live), Some(acl)) => acl,
            _ => self.saved_acl(at),
        }
    }

    /// The list that gives the znode its [`Diff::restored_acl`].
    pub(super) fn acl_to_send(&self, at: usize) -> &[Acl] {
        match self.choices.get(at) {
            Some(Choice::Inherited(acl)) => to_send(acl),
            _ => self.restored_acl(at),
        }
    }

    /// Whether a lock-down gives a restored znode another ACL than it has in the backup.
    pub fn is_locked_down(&self, at: usize) -> bool {
        let is_restored = match self.entries[at].action {
            Action::Create => true,
            Action::Nothing | Action::Change { .. } => !self.is_ancestor(at),
            _ => false,
        };
        is_restored && !is_alike(self.restored_acl(at), self.saved_acl(at))
    }

    /// Whether the znode lies above the subtree.
    pub fn is_ancestor(&self, at: usize) -> bool {
        at < self.subtree.top
    }

    /// Whether the backup has it as a container or with a TTL, so that servers may delete it.
    pub fn can_expire(&self, at: usize) -> bool {
        let kind = self.saved(at).map(|saved| saved.kind);
        matches!(kind, Some(OwnerKind::Container | OwnerKind::Ttl { .. }))
    }

    /// Whether the live ACL has temporary entries. They are removed whatever the action is.
    pub fn has_temporary_entry(&self, at: usize) -> bool {
        self.content(at).is_some_and(|content| content.acl.without_temporary.is_some())
    }

    /// Whether the data and the ACL of an existing znode must stay as they are.
    pub fn is_protected(&self, at: usize) -> bool {
        self.is_ancestor(at)
            || (self.entries[at].is_above_ephemeral && !self.options.change_ephemeral_parents)
    }

    /// By how much the restore raises the counter of `entry`.
    pub fn raise(&self, entry: &Entry) -> u32 {
        if self.options.skip_counters { 0 } else { entry.counter_gap }
    }

    /// Whether the restore would write anything.
    pub fn has_changes(&self) -> bool {
        self.entries.iter().enumerate().any(|(at, entry)| {
            matches!(entry.action, Action::Create | Action::Change { .. } | Action::Delete)
                || self.raise(entry) > 0
                || self.has_temporary_entry(at)
        })
    }

    fn is_ephemeral(&self, at: usize) -> bool {
        self.content(at).is_some_and(|content| content.is_ephemeral)
    }

    fn ends_with_sequence_number(&self, at: usize) -> bool {
        let paths = self.subtree.paths.borrow();
        paths.name(at).bytes().rev().take_while(u8::is_ascii_digit).count() >= 10
    }

    /// Whether a live znode stays because it is not the znode of the backup.
    ///
    /// In another history no znode is, so an equal path is taken to mean the same thing there. That
    /// does not hold for a sequential znode, whose name the servers have chosen.
    fn stays_as_recreated(&self, at: usize, live: &Content) -> bool {
        let line = std::iter::successors(Some(at), |at| self.parent(*at));
        let mut line = line.take_while(|at| !self.is_ancestor(*at));
        !live.is_saved_znode
            && !self.options.overwrite_recreated
            && (!self.options.is_other_history || line.any(|at| self.ends_with_sequence_number(at)))
    }

    /// Returns the action, and whether hidden hashes have limited the comparison of the ACLs.
    fn decide(&self, at: usize) -> (Action, bool) {
        let Some(saved) = self.saved(at) else { return (self.decide_extra(at), false) };
        let was_ephemeral = matches!(saved.kind, OwnerKind::Ephemeral(_));
        let action = match self.live.get(at) {
            None if was_ephemeral => Action::Omit,
            None => self.parent(at).map_or(Action::Create, |parent| self.decide_missing(parent)),
            Some(_) if self.is_ephemeral(at) && was_ephemeral => Action::Keep(Reason::Ephemeral),
            Some(_) if self.is_ephemeral(at) => Action::Skip(Reason::Ephemeral),
            Some(_) if self.is_ancestor(at) => Action::Nothing,
            Some(Live::Unreadable) if was_ephemeral => Action::Keep(Reason::Ephemeral),
            Some(Live::Unreadable) => Action::Unreadable,
            Some(_) if was_ephemeral => Action::Skip(Reason::WasEphemeral),
            Some(Live::Readable(content)) => {
                let is_same_acl = match self.choices.get(at) {
                    Some(Choice::Live) => Some(true),
                    Some(Choice::Inherited(_)) => Some(false),
                    _ => same_acl(saved, content),
                };
                let (data, acl) = (!content.has_saved_data, is_same_acl == Some(false));
                let action = match data || acl {
                    // A queue item can consist of its children alone.
                    false
                        if self.entries[at].is_above_other_data
                            && self.ends_with_sequence_number(at)
                            && self.stays_as_recreated(at, content) =>
                    {
                        Action::Skip(Reason::Recreated)
                    }
                    // This includes the znodes that an interrupted restore has created.
                    false => Action::Nothing,
                    true if self.stays_as_recreated(at, content) => Action::Skip(Reason::Recreated),
                    true if self.is_protected(at) => Action::Skip(Reason::AboveEphemeral),
                    true => Action::Change { data, acl },
                };
                return (action, is_same_acl.is_none());
            }
        };
        (action, false)
    }

    /// The action for a child of `parent` that only the backup has.
    fn decide_missing(&self, parent: usize) -> Action {
        let is_other_item = |at: usize| {
            self.entries[at].action == Action::Skip(Reason::Recreated)
                && self.ends_with_sequence_number(at)
        };
        match self.entries[parent].action {
            Action::Unreadable | Action::Unknown => Action::Unknown,
            Action::Skip(Reason::Ephemeral | Reason::BelowEphemeral) => {
                Action::Skip(Reason::BelowEphemeral)
            }
            _ if std::iter::successors(Some(parent), |at| self.parent(*at)).any(is_other_item) => {
                Action::Skip(Reason::BelowRecreated)
            }
            _ => Action::Create,
        }
    }

    fn decide_extra(&self, at: usize) -> Action {
        if self.live.get(at).is_none() {
            Action::Nothing
        } else if self.is_ephemeral(at) {
            Action::Keep(Reason::Ephemeral)
        } else if !self.options.delete_extra {
            Action::Keep(Reason::Extra)
        } else if self.entries[at].is_above_ephemeral {
            Action::Keep(Reason::AboveEphemeral)
        } else if self.content(at).is_none() {
            Action::Unreadable
        } else {
            Action::Delete
        }
    }

    fn find_counter_gaps(&mut self) {
        // Every create counts, so the restored children close a part of the gap by themselves.
        let all = &self.subtree.saved;
        let mut created = vec![0_u32; all.len()];
        for at in (0..all.len()).filter(|at| self.entries[*at].action == Action::Create) {
            if let Some(parent) = self.parent(at) {
                created[parent] += 1;
            }
        }
        for (at, saved) in all.iter().enumerate() {
            // The only child of an ancestor that the restore can create is the next znode.
            let gets_numbered_child = || created[at] > 0 && self.ends_with_sequence_number(at + 1);
            let next = match (self.entries[at].action, self.content(at)) {
                (Action::Create, _) => 0,
                // An existing ancestor matters only if it could issue the restored name again.
                _ if self.is_ancestor(at) && !gets_numbered_child() => continue,
                (
                    Action::Nothing
                    | Action::Change { .. }
                    | Action::Skip(Reason::AboveEphemeral | Reason::Recreated),
                    Some(content),
                ) => content.next_sequence,
                _ => continue,
            };
            self.entries[at].counter_gap =
                saved.next_sequence.saturating_sub(next.saturating_add(created[at]));
        }
    }
}

/// Whether there is proof that the servers do not continue the history of the backup.
///
/// Standalone servers and Apache ZooKeeper have no ensemble id, but a znode from before the point
/// that the backup lacks is proof too. An ensemble that was restored with `--to` has a new id, and is
/// recognized by its znodes.
pub fn is_other_history(subtree: &Subtree, live: &LiveTree, has_other_id: bool) -> bool {
    let all = (0..subtree.paths.borrow().len()).filter_map(|at| live.content(at));
    let mut old = all.filter(|content| (1..=subtree.zxid).contains(&content.czxid)).peekable();
    (has_other_id || old.peek().is_some()) && !old.any(|content| content.is_saved_znode)
}

/// Whether both ACLs have the same entries, apart from temporary ones. `None` if only hidden password
/// hashes could tell.
fn same_acl(saved: &Saved, live: &Content) -> Option<bool> {
    let old = saved.acl.as_slice();
    let new = live.acl.without_temporary.as_deref().unwrap_or(&live.acl.entries);
    if old == new || BTreeSet::from_iter(old) == BTreeSet::from_iter(new) {
        return Some(true);
    }
    let redacted = |list| acl::redacted(list).collect::<BTreeSet<_>>();
    if !new.iter().any(hides_digest) || redacted(old) != redacted(new) {
        return Some(false);
    }
    (live.is_saved_znode && live.aversion == saved.aversion).then_some(true)
}
