//! Decides what happens to each znode. Nothing here sends a request.

use std::collections::{BTreeSet, HashMap};

use oxkeeper_admin::migrate::import::hides_digest;
use oxkeeper_admin::migrate::trees::next_sequence;
use oxkeeper_client::Acl;
use oxkeeper_state::{OwnerKind, acl, path};

use super::live::{Content, Live, LiveTree};
use super::saved::Saved;

/// The flags that affect the difference.
#[derive(Clone, Copy, Debug, Default)]
pub struct Options {
    pub delete_extra: bool,
    pub skip_counters: bool,
    pub change_ephemeral_parents: bool,
}

/// What the restore does with one znode.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Action {
    /// The znode is as in the backup, or it is an existing ancestor of the subtree.
    Nothing,
    Create,
    Change {
        data: bool,
        acl: bool,
    },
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
    /// A live ephemeral, which cannot have children, has the path of one of its ancestors.
    BelowEphemeral,
    /// It is ephemeral in the backup, but not on the servers.
    WasEphemeral,
}

/// One path that the backup or the servers have.
#[derive(Clone, Debug)]
pub struct Entry<'a> {
    pub path: String,
    /// The index of the parent's entry, which is always lower.
    pub parent: Option<usize>,
    pub saved: Option<&'a Saved<'a>>,
    pub live: Option<Live>,
    pub action: Action,
    /// Whether the live ACL may differ in password hashes that the servers hide.
    pub has_hidden_acl: bool,
    /// How far the sequence counter is below the backup's, once the missing children are created.
    pub counter_gap: u32,
}

impl Entry<'_> {
    /// The live znode, if it exists and can be read.
    pub fn content(&self) -> Option<&Content> {
        match &self.live {
            Some(Live::Readable(content)) => Some(content),
            _ => None,
        }
    }

    /// The ACL in the backup. It is empty if the backup lacks the znode.
    pub fn saved_acl(&self) -> &[Acl] {
        self.saved.map_or(&[], |saved| saved.acl)
    }

    /// Whether the znode lies above the subtree.
    pub fn is_ancestor(&self) -> bool {
        self.saved.is_some_and(|saved| saved.is_ancestor)
    }

    /// Whether the backup has it as a container or with a TTL, so that servers may delete it.
    pub fn can_expire(&self) -> bool {
        self.saved.is_some_and(|it| matches!(it.kind, OwnerKind::Container | OwnerKind::Ttl { .. }))
    }

    fn is_ephemeral(&self) -> bool {
        self.content().is_some_and(|content| content.stat.ephemeral_owner != 0)
    }
}

/// The backup compared with the servers.
#[derive(Clone, Debug)]
pub struct Diff<'a> {
    /// All paths, each parent before its children.
    pub entries: Vec<Entry<'a>>,
    /// For each entry, whether it has a live ephemeral below it.
    above_ephemeral: Vec<bool>,
    pub options: Options,
}

impl<'a> Diff<'a> {
    /// Compares `saved`, a list from [`collect`](super::saved::collect), with the live znodes.
    pub fn new(saved: &'a [Saved<'a>], live: LiveTree, options: Options) -> Diff<'a> {
        let entries = merge(saved, live);
        let mut above_ephemeral = vec![false; entries.len()];
        for (at, entry) in entries.iter().enumerate().rev() {
            if let Some(parent) = entry.parent {
                above_ephemeral[parent] |= above_ephemeral[at] || entry.is_ephemeral();
            }
        }
        let mut diff = Diff { entries, above_ephemeral, options };
        for at in 0..diff.entries.len() {
            (diff.entries[at].action, diff.entries[at].has_hidden_acl) = diff.decide(at);
        }
        diff.find_counter_gaps();
        diff
    }

    /// Whether the data and the ACL of an existing znode must stay as they are.
    pub fn is_protected(&self, at: usize) -> bool {
        self.entries[at].is_ancestor()
            || (self.above_ephemeral[at] && !self.options.change_ephemeral_parents)
    }

    /// By how much the restore raises the counter of `entry`.
    pub fn raise(&self, entry: &Entry<'_>) -> u32 {
        if self.options.skip_counters { 0 } else { entry.counter_gap }
    }

    /// Whether the restore would write anything.
    pub fn has_changes(&self) -> bool {
        self.entries.iter().any(|entry| {
            matches!(entry.action, Action::Create | Action::Change { .. } | Action::Delete)
                || self.raise(entry) > 0
        })
    }

    /// Returns the action, and whether hidden hashes have limited the comparison of the ACLs.
    fn decide(&self, at: usize) -> (Action, bool) {
        let entry = &self.entries[at];
        let Some(saved) = entry.saved else { return (self.decide_extra(at), false) };
        let was_ephemeral = matches!(saved.kind, OwnerKind::Ephemeral(_));
        let action = match &entry.live {
            None if was_ephemeral => Action::Omit,
            None => match entry.parent.map(|parent| self.entries[parent].action) {
                Some(Action::Unreadable | Action::Unknown) => Action::Unknown,
                Some(Action::Skip(Reason::Ephemeral | Reason::BelowEphemeral)) => {
                    Action::Skip(Reason::BelowEphemeral)
                }
                _ => Action::Create,
            },
            Some(_) if entry.is_ephemeral() && was_ephemeral => Action::Keep(Reason::Ephemeral),
            Some(_) if entry.is_ephemeral() => Action::Skip(Reason::Ephemeral),
            Some(_) if saved.is_ancestor => Action::Nothing,
            Some(Live::Unreadable) if was_ephemeral => Action::Keep(Reason::Ephemeral),
            Some(Live::Unreadable) => Action::Unreadable,
            Some(_) if was_ephemeral => Action::Skip(Reason::WasEphemeral),
            Some(Live::Readable(content)) => {
                let is_same_acl = same_acl(saved, content);
                let (data, acl) = (!content.has_saved_data, is_same_acl == Some(false));
                let action = match data || acl {
                    false => Action::Nothing,
                    true if self.is_protected(at) => Action::Skip(Reason::AboveEphemeral),
                    true => Action::Change { data, acl },
                };
                return (action, is_same_acl.is_none());
            }
        };
        (action, false)
    }

    fn decide_extra(&self, at: usize) -> Action {
        let entry = &self.entries[at];
        if entry.is_ephemeral() {
            Action::Keep(Reason::Ephemeral)
        } else if !self.options.delete_extra {
            Action::Keep(Reason::Extra)
        } else if self.above_ephemeral[at] {
            Action::Keep(Reason::AboveEphemeral)
        } else if entry.content().is_none() {
            Action::Unreadable
        } else {
            Action::Delete
        }
    }

    fn find_counter_gaps(&mut self) {
        // Every create counts, so the restored children close a part of the gap by themselves.
        let mut created = vec![0_u32; self.entries.len()];
        let mut gets_numbered_child = vec![false; self.entries.len()];
        for entry in self.entries.iter().filter(|entry| entry.action == Action::Create) {
            if let Some(parent) = entry.parent {
                created[parent] += 1;
                gets_numbered_child[parent] |= ends_with_sequence_number(&entry.path);
            }
        }
        for (at, entry) in self.entries.iter_mut().enumerate() {
            let Some(saved) = entry.saved else { continue };
            let next = match (entry.action, entry.content()) {
                (Action::Create, _) => 0,
                // An existing ancestor matters only if it could issue the restored name again.
                _ if saved.is_ancestor && !gets_numbered_child[at] => continue,
                (
                    Action::Nothing | Action::Change { .. } | Action::Skip(Reason::AboveEphemeral),
                    Some(content),
                ) => next_sequence(&content.stat),
                _ => continue,
            };
            entry.counter_gap =
                saved.next_sequence.saturating_sub(next.saturating_add(created[at]));
        }
    }
}

/// Returns one entry for each path: first those of the backup, then the others.
fn merge<'a>(saved: &'a [Saved<'a>], mut live: LiveTree) -> Vec<Entry<'a>> {
    let entry = |path, parent, saved, live| Entry {
        path,
        parent,
        saved,
        live,
        action: Action::Nothing,
        has_hidden_acl: false,
        counter_gap: 0,
    };
    let of_backup =
        |it: &'a Saved<'a>| entry(it.path.clone(), it.parent, Some(it), live.remove(&it.path));
    let mut entries: Vec<_> = saved.iter().map(of_backup).collect();
    let mut extra: Vec<_> = live.into_iter().collect();
    if extra.is_empty() {
        return entries;
    }
    extra.sort_unstable_by(|one, other| one.0.cmp(&other.0));
    let paths = saved.iter().map(|it| &*it.path).chain(extra.iter().map(|(path, _)| &**path));
    let index: HashMap<&str, usize> = paths.zip(0..).collect();
    let parent_of = |path: &str| index.get(path::parent(path)?).copied();
    let parents: Vec<_> = extra.iter().map(|(path, _)| parent_of(path)).collect();
    for ((path, live), parent) in extra.into_iter().zip(parents) {
        entries.push(entry(path, parent, None, Some(live)));
    }
    entries
}

/// Whether both ACLs have the same entries. `None` if only hidden password hashes could tell.
fn same_acl(saved: &Saved<'_>, live: &Content) -> Option<bool> {
    if saved.acl == live.acl || BTreeSet::from_iter(saved.acl) == BTreeSet::from_iter(&live.acl) {
        return Some(true);
    }
    let redacted = |list| acl::redacted(list).collect::<BTreeSet<_>>();
    if !live.acl.iter().any(hides_digest) || redacted(saved.acl) != redacted(&live.acl) {
        return Some(false);
    }
    let stat = &live.stat;
    let is_untouched =
        (stat.czxid, stat.ctime, stat.aversion) == (saved.czxid, saved.ctime, saved.aversion);
    is_untouched.then_some(true)
}

fn ends_with_sequence_number(path: &str) -> bool {
    path.bytes().rev().take_while(u8::is_ascii_digit).count() >= 10
}
