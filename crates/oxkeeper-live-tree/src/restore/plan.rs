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

use oxkeeper_client::{CreateMode, ErrorCode, perms};
use oxkeeper_proto::lockdown::has_marker;
use oxkeeper_state::OwnerKind;

use super::diff::{Action, Diff};
use super::problem::{Cause, Problem};

/// Maximum size of a multi, in bytes: half of the default `jute.maxbuffer`.
pub const MAX_BATCH_BYTES: usize = 512 << 10;
/// Maximum number of operations in a multi. Other clients wait while a server applies it.
const MAX_BATCH_OPERATIONS: usize = 4000;
/// Upper bound of the bytes of an operation besides its path, data and ACL.
const OPERATION_BYTES: usize = 48;
/// The bytes that are reserved for the identities to which a server expands a temporary entry.
const TEMPORARY_ENTRY_BYTES: usize = 512;
/// The child that is created and deleted in one multi to raise the counter of its parent.
pub const COUNTER_CHILD: &str = "oxkeeper-restore-counter";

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
    /// Creates and deletes [`COUNTER_CHILD`] this many times.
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
        let multis = self.batches(diff, max_bytes).take(2).count();
        let removals = diff.znodes().filter(|at| diff.has_temporary_entry(*at)).count();
        self.set_acls.len() + multis + removals <= 1 && !self.temporary.contains(&true)
    }

    /// Splits the steps into multis of at most `max_bytes`. A larger step is a batch by itself.
    pub(super) fn batches(
        &self,
        diff: &Diff<'_>,
        max_bytes: usize,
    ) -> impl Iterator<Item = Vec<Step>> {
        let mut steps = self.steps.iter().copied();
        let mut next = steps.next();
        std::iter::from_fn(move || {
            let (mut batch, mut bytes, mut operations) = (Vec::new(), 0, 0);
            while let Some(step) = next {
                let (each_bytes, each_operations) = self.cost(diff, step);
                let fitting = (max_bytes.saturating_sub(bytes) / each_bytes)
                    .min((MAX_BATCH_OPERATIONS - operations) / each_operations)
                    .max(usize::from(batch.is_empty()));
                if fitting == 0 {
                    break;
                }
                let times = match step {
                    Step::Raise(at, times) if times as usize > fitting => {
                        batch.push(Step::Raise(at, fitting as u32));
                        next = Some(Step::Raise(at, times - fitting as u32));
                        break;
                    }
                    Step::Raise(_, times) => times as usize,
                    _ => 1,
                };
                batch.push(step);
                bytes += times * each_bytes;
                operations += times * each_operations;
                next = steps.next();
            }
            (!batch.is_empty()).then_some(batch)
        })
    }

    /// The bytes and the operations of a step. For a counter, those of raising it by one.
    fn cost(&self, diff: &Diff<'_>, step: Step) -> (usize, usize) {
        let path = diff.path(step.entry());
        let base = OPERATION_BYTES + path.len();
        let data = diff.saved(step.entry()).and_then(|saved| saved.data.length()).unwrap_or(0);
        match step {
            Step::Create(at) => {
                let acl = diff.acl_to_send(at);
                let sizes = acl.iter().map(|it| it.id.scheme.len() + it.id.id.len());
                let acl: usize = sizes.map(|size| size + 12).sum();
                (base + data + acl + usize::from(self.temporary[at]) * TEMPORARY_ENTRY_BYTES, 1)
            }
            Step::SetData(_) => (base + data, 1),
            Step::Delete(_) => (base, 1),
            Step::Raise(..) => (counter_step_bytes(&path), 2),
        }
    }
}

/// The approximate bytes of the create and the delete that raise the counter of `path` by one.
pub fn counter_step_bytes(path: &str) -> usize {
    2 * (OPERATION_BYTES + path.len() + COUNTER_CHILD.len())
}

impl Step {
    /// The index of the entry that the step is about.
    pub fn entry(self) -> usize {
        let (Step::Create(at) | Step::SetData(at) | Step::Delete(at) | Step::Raise(at, _)) = self;
        at
    }
}
