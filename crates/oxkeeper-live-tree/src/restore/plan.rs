//! Turns a difference into requests, in an order that the ACLs allow. Nothing here sends one.
//!
//! A multi cannot set an ACL, so a restore has up to three phases:
//!
//! 1. Existing znodes get the backup's ACL, so that restored data is never under a wider one.
//! 2. Multis create, change and delete znodes, and raise the sequence counters.
//! 3. Temporary ACL entries are removed, including those that an earlier restore has left.
//!
//! A temporary entry gives the restoring identity, and no other, access to a znode whose ACL in the
//! backup would lock the restore out. An ACL with the inheritance marker gets none.

use oxkeeper_client::{Acl, CreateMode, ErrorCode, perms};
use oxkeeper_proto::lockdown::has_marker;
use oxkeeper_state::OwnerKind;

use super::diff::{Action, Diff};
use super::problem::{Cause, Problem};
use super::temporary;
use crate::write::{Change, Cost, fits_multi};

/// Maximum size of a multi, in bytes: half of the default `jute.maxbuffer`.
pub const MAX_BATCH_BYTES: usize = 512 << 10;

/// What the servers allow this session. The lists have one element for each entry of the [`Diff`].
#[derive(Clone, Debug)]
pub struct Rights {
    /// The permissions under the live ACL. Only those that the restore needs are meaningful.
    pub live: Vec<i32>,
    /// The permissions that are certain under the backup's ACL.
    pub saved: Vec<i32>,
    /// Whether the servers reject the backup's ACL.
    pub invalid_acl: Vec<bool>,
    /// Whether the servers can create containers.
    pub containers: bool,
    /// Whether the servers can create znodes with a TTL.
    pub ttls: bool,
}

/// A write of the second phase, with the index of its entry.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Step {
    Create(usize),
    SetData(usize),
    Delete(usize),
    /// Raises the sequence counter by this many.
    Raise(usize, u32),
}

/// The requests of a restore.
#[derive(Clone, Debug, Default)]
pub struct Plan {
    /// The entries whose ACL is set in the first phase.
    pub set_acls: Vec<usize>,
    pub(super) steps: Vec<Step>,
    /// For each entry, whether it gets a temporary ACL entry.
    pub temporary: Vec<bool>,
    /// The entries that become persistent znodes, because the servers do not support their kind.
    pub lost_kinds: Vec<usize>,
    /// The reasons why the plan cannot be carried out.
    pub problems: Vec<Problem>,
}

/// Returns, for each entry, the permissions that the second phase needs on that znode.
pub fn needed_permissions(diff: &Diff<'_>) -> Vec<i32> {
    let mut needed = vec![0; diff.entries.len()];
    for (at, entry) in diff.entries.iter().enumerate() {
        match (entry.action, diff.parent(at)) {
            (Action::Create, Some(parent)) => needed[parent] |= perms::CREATE,
            (Action::Delete, Some(parent)) => needed[parent] |= perms::DELETE,
            (Action::Change { data: true, .. }, _) => needed[at] |= perms::WRITE,
            _ => {}
        }
        if diff.raise(entry) > 0 {
            needed[at] |= perms::CREATE | perms::DELETE;
        }
    }
    needed
}

impl Plan {
    /// Plans the requests for `diff`.
    pub fn new(diff: &Diff<'_>, rights: &Rights) -> Plan {
        let mut plan = Plan { temporary: vec![false; diff.entries.len()], ..Plan::default() };
        let needed = needed_permissions(diff);
        for at in diff.znodes() {
            if let Err(cause) = plan.arrange_access(diff, rights, at, needed[at]) {
                plan.problems.push(Problem::new(at, cause));
            }
        }
        let entries = || diff.znodes().map(|at| (at, &diff.entries[at]));
        for (at, entry) in entries() {
            match (entry.action, diff.saved(at)) {
                (Action::Create, Some(saved)) => {
                    let is_supported = match saved.kind {
                        OwnerKind::Container => rights.containers,
                        OwnerKind::Ttl { .. } => rights.ttls,
                        _ => true,
                    };
                    if !is_supported {
                        plan.lost_kinds.push(at);
                    }
                    plan.steps.push(Step::Create(at));
                }
                (Action::Change { data: true, .. }, _) => plan.steps.push(Step::SetData(at)),
                _ => {}
            }
        }
        // Deletes and counters come after the creates, because the servers may remove a container
        // that is empty between two multis. The data is also back before a long count begins.
        let deleted = entries().rev().filter(|(_, entry)| entry.action == Action::Delete);
        plan.steps.extend(deleted.map(|(at, _)| Step::Delete(at)));
        let gaps = entries().map(|(at, entry)| (diff.raise(entry), at));
        let mut raised: Vec<_> = gaps.filter(|(gap, _)| *gap > 0).collect();
        raised.sort_unstable();
        plan.steps.extend(raised.into_iter().map(|(gap, at)| Step::Raise(at, gap)));
        plan
    }

    /// The mode with which a znode of the backup is created.
    pub fn mode(&self, diff: &Diff<'_>, at: usize) -> CreateMode {
        match diff.subtree.saved[at].kind {
            _ if self.lost_kinds.binary_search(&at).is_ok() => CreateMode::Persistent,
            OwnerKind::Container => CreateMode::Container,
            OwnerKind::Ttl { ttl_ms } => CreateMode::Ttl(ttl_ms),
            _ => CreateMode::Persistent,
        }
    }

    /// Decides which ACL one znode has during the second phase.
    fn arrange_access(
        &mut self,
        diff: &Diff<'_>,
        rights: &Rights,
        at: usize,
        needed: i32,
    ) -> Result<(), Cause> {
        let entry = &diff.entries[at];
        // To continue after a lost connection, the restore must be able to read unfinished znodes.
        let is_locked_out = needed != 0 && (needed | perms::READ) & !rights.saved[at] != 0;
        let lacking = needed & !rights.live[at];
        let is_admin = rights.live[at] & perms::ADMIN != 0;
        // Whatever is created below a marked znode would inherit its temporary entry, and keep it.
        let is_marked = has_marker(diff.restored_acl(at));
        match entry.action {
            Action::Unreadable => return Err(Cause::NoPermission(perms::READ)),
            Action::Create | Action::Change { acl: true, .. } if rights.invalid_acl[at] => {
                return Err(Cause::Refused(ErrorCode::InvalidAcl));
            }
            Action::Create | Action::Change { acl: true, .. } if is_locked_out && is_marked => {
                return Err(Cause::NoPermission((needed | perms::READ) & !rights.saved[at]));
            }
            Action::Create => self.temporary[at] = is_locked_out,
            Action::Change { acl: true, .. } if !is_admin => {
                return Err(Cause::NoPermission(perms::ADMIN));
            }
            Action::Change { acl: true, .. } => {
                self.temporary[at] = is_locked_out;
                self.set_acls.push(at);
            }
            _ if lacking == 0 => {}
            Action::Nothing | Action::Change { .. }
                if is_admin && !is_marked && !diff.is_protected(at) =>
            {
                self.temporary[at] = true;
                self.set_acls.push(at);
            }
            _ => return Err(Cause::NoPermission(lacking)),
        }
        Ok(())
    }

    /// Whether the whole restore is one transaction, if a multi may have `max_bytes`.
    pub fn is_atomic(&self, diff: &Diff<'_>, max_bytes: usize) -> bool {
        let multis =
            usize::from(!self.steps.is_empty()) + usize::from(self.is_split(diff, max_bytes));
        let removals = diff.znodes().filter(|at| diff.has_temporary_entry(*at)).count();
        self.set_acls.len() + multis + removals <= 1 && !self.temporary.contains(&true)
    }

    /// Whether the second phase needs more than one request of `max_bytes`.
    pub(super) fn is_split(&self, diff: &Diff<'_>, max_bytes: usize) -> bool {
        let mut total = Cost::default();
        self.steps.iter().any(|step| {
            total = total + self.cost(diff, *step);
            total.operations > 1 && !fits_multi(total, max_bytes)
        })
    }

    /// The cost that the writer will find for a step, at most.
    fn cost(&self, diff: &Diff<'_>, step: Step) -> Cost {
        let path = diff.path(step.entry());
        let data = diff.saved(step.entry()).and_then(|saved| saved.data.length()).unwrap_or(0);
        match step {
            Step::Create(at) => Cost::of(&path, data, &self.acl(diff, at, true)),
            Step::SetData(_) => Cost::of(&path, data, &[]),
            Step::Delete(_) => Change::DELETE.cost(&path),
            Step::Raise(_, times) => Change::RaiseCounter(times).cost(&path),
        }
    }

    /// The ACL that is sent for a znode. See [`temporary::added_to`] for `has_credentials`.
    pub(super) fn acl(&self, diff: &Diff<'_>, at: usize, has_credentials: bool) -> Vec<Acl> {
        match self.temporary[at] {
            true => temporary::added_to(diff.restored_acl(at), has_credentials),
            false => diff.acl_to_send(at).to_vec(),
        }
    }
}

/// The approximate bytes of the create and the delete that raise the counter of `path` by one.
pub fn counter_step_bytes(path: &str) -> usize {
    Change::RaiseCounter(1).cost(path).bytes
}

impl Step {
    /// The index of the entry that the step is about.
    pub fn entry(self) -> usize {
        let (Step::Create(at) | Step::SetData(at) | Step::Delete(at) | Step::Raise(at, _)) = self;
        at
    }
}
