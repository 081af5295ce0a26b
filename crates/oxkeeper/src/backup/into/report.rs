//! The difference and the result of a restore, as `-o json` prints them.

use oxkeeper_cli_common::errln;
use oxkeeper_client::Acl;
use oxkeeper_common::escape::field;
use oxkeeper_data_files::text;
use oxkeeper_live_tree::restore::diff::{Action, Diff, Reason};
use oxkeeper_live_tree::restore::plan::{MAX_BATCH_BYTES, Plan, counter_step_bytes};
use oxkeeper_live_tree::restore::problem::Problem;
use oxkeeper_live_tree::restore::saved::Subtree;
use oxkeeper_live_tree::restore::value::{MAX_SHOWN_BYTES, Value};
use oxkeeper_state::{OwnerKind, acl};
use serde::Serialize;

use super::list::List;

/// The rate that the estimate for raising counters assumes, in sequence numbers per second. It is
/// about that of Apache ZooKeeper on a busy machine, so that the estimate is rarely too low.
pub const COUNTER_RATE: u64 = 15_000;

/// How far a restore has come.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Status {
    /// There is nothing to change.
    Unchanged,
    /// The plan was only shown.
    #[default]
    Planned,
    /// The user has answered no.
    Declined,
    /// The restore has stopped before its first write.
    Refused,
    /// The restore has stopped after a write, or the result differs from the backup.
    Failed,
    Restored,
}

#[derive(Default, Serialize)]
pub struct Report<'a> {
    pub status: Status,
    /// The full path of the subtree.
    pub path: String,
    pub servers: String,
    pub timeline: u32,
    pub zxid: String,
    /// The time of the last transaction before the point, if it is known.
    pub time: Option<String>,
    pub backup_ensemble_id: Option<String>,
    pub live_ensemble_id: Option<String>,
    /// Whether all changes are one transaction.
    pub atomic: bool,
    pub create: List<'a, Created>,
    pub change: List<'a, Changed>,
    pub delete: List<'a, String>,
    /// The znodes that only the servers have, and that stay.
    pub keep: List<'a, Left>,
    /// The znodes that still differ from the backup afterwards.
    pub not_restored: List<'a, Left>,
    /// The znodes whose kind differs from the backup afterwards, or may differ.
    pub kinds: List<'a, Kinds>,
    /// The sequence counters that are below the backup's.
    pub counters: List<'a, Counter>,
    pub counters_skipped: bool,
    /// The sum of the `steps` of all counters.
    pub counter_steps: u64,
    /// An estimate of the time that raising them takes.
    pub counter_seconds: u64,
    /// An estimate of the bytes that raising them adds to each transaction log.
    pub counter_log_bytes: u64,
    pub temporary_acls: List<'a, String>,
    /// The znodes whose ACL could be compared only without its password hashes.
    pub hidden_acls: List<'a, String>,
    /// The znodes whose ACL a lock-down decides, in place of the backup.
    pub locked_down: List<'a, String>,
    /// The number of ephemeral znodes of the backup that are not recreated.
    pub backup_ephemerals: u64,
    /// The number of znodes that could not be read back.
    pub unconfirmed: usize,
    pub problems: List<'a, Described>,
    pub warnings: Vec<String>,
}

#[derive(Debug, Serialize)]
pub struct Created {
    pub path: String,
    pub kind: &'static str,
    pub data: Data,
}

#[derive(Debug, Serialize)]
pub struct Changed {
    pub path: String,
    /// The live data version.
    pub version: i32,
    /// Whether the restore overwrites another znode than that of the backup, with the same path.
    pub recreated: bool,
    pub data: Option<Sides<Data>>,
    /// The ACLs, without password hashes.
    pub acl: Option<Sides<Vec<String>>>,
}

#[derive(Debug, Serialize)]
pub struct Sides<T> {
    pub live: T,
    pub backup: T,
}

#[derive(Debug, Serialize)]
pub struct Data {
    /// The size, or `None` for null data.
    pub bytes: Option<usize>,
    /// The data, if it is short text.
    pub text: Option<String>,
}

#[derive(Debug, Serialize)]
pub struct Left {
    pub path: String,
    #[serde(serialize_with = "reason_name")]
    pub reason: Reason,
}

#[derive(Debug, Serialize)]
pub struct Kinds {
    pub path: String,
    pub backup: &'static str,
    pub live: &'static str,
}

#[derive(Debug, Serialize)]
pub struct Counter {
    pub path: String,
    /// The lowest sequence number that the backup does not show as issued.
    pub next: u32,
    /// The number of children that must be created and deleted to reach it.
    pub steps: u32,
}

#[derive(Debug, Serialize)]
pub struct Described {
    pub path: String,
    pub cause: &'static str,
    pub message: String,
}

impl<'a> Report<'a> {
    /// Adds the difference and the plan.
    pub fn describe(&mut self, diff: &'a Diff<'a>, plan: &Plan) {
        self.atomic = plan.is_atomic(diff, MAX_BATCH_BYTES);
        self.counters_skipped = diff.options.skip_counters;
        let action = |at: usize| diff.entries[at].action;
        let with = |wanted| diff.znodes().filter(move |at| action(*at) == wanted);
        let path = |at| Some(diff.path(at));
        self.create = List::new(with(Action::Create), |at| {
            let saved = diff.saved(at)?;
            let (kind, data) = (kind_name(saved.kind), Data::saved(&saved.data));
            Some(Created { path: diff.path(at), kind, data })
        });
        self.change = List::new(diff.znodes(), |at| changed(diff, at));
        self.delete = List::new(with(Action::Delete), path);
        self.keep = List::new(diff.znodes(), move |at| match action(at) {
            Action::Keep(reason) => Some(Left { path: diff.path(at), reason }),
            _ => None,
        });
        self.not_restored = List::new(diff.znodes(), move |at| match action(at) {
            Action::Skip(reason) => Some(Left { path: diff.path(at), reason }),
            _ => None,
        });
        let lost_kinds = plan.lost_kinds.clone();
        self.kinds = List::new(diff.znodes(), move |at| {
            let has_lost_kind = lost_kinds.binary_search(&at).is_ok();
            let live = has_lost_kind.then_some("persistent").or(other_kind(diff, at))?;
            Some(Kinds { path: diff.path(at), backup: kind_name(diff.saved(at)?.kind), live })
        });
        self.counters = List::new(diff.znodes(), |at| {
            let (next, steps) = (diff.saved(at)?.next_sequence, diff.entries[at].counter_gap);
            (steps > 0).then(|| Counter { path: diff.path(at), next, steps })
        });
        for Counter { path, steps, .. } in self.counters.iter() {
            self.counter_steps += u64::from(steps);
            self.counter_log_bytes += u64::from(steps) * counter_step_bytes(&path) as u64;
        }
        self.counter_seconds = self.counter_steps.div_ceil(COUNTER_RATE);
        self.temporary_acls = List::new(diff.znodes().filter(|at| plan.temporary[*at]), path);
        let hidden = diff.znodes().filter(|at| diff.entries[*at].has_hidden_acl);
        self.hidden_acls = List::new(hidden, path);
        self.locked_down = List::new(diff.znodes().filter(|at| diff.is_locked_down(*at)), path);
        self.backup_ephemerals = with(Action::Omit).count() as u64;
    }

    /// The number of recreated znodes that the restore overwrites.
    pub fn overwritten(&self) -> u64 {
        self.change.iter().filter(|changed| changed.recreated).count() as u64
    }

    /// Adds a warning, and prints it on standard error.
    pub fn warn(&mut self, warning: String) {
        errln!("warning: {}", field(&warning));
        self.warnings.push(warning);
    }

    /// Records the problems that end the restore.
    pub fn set_problems(&mut self, subtree: &'a Subtree, problems: Vec<Problem>) {
        self.problems = List::new(0..problems.len(), move |index| {
            let Problem { at, cause } = problems[index];
            Some(Described {
                path: subtree.path(at),
                cause: cause.name(),
                message: cause.to_string(),
            })
        });
    }

    /// Whether both ensemble ids are known and differ.
    pub fn is_other_ensemble(&self) -> bool {
        let ids = self.backup_ensemble_id.as_ref().zip(self.live_ensemble_id.as_ref());
        ids.is_some_and(|(backup, live)| backup != live)
    }
}

impl Data {
    fn saved(value: &Value) -> Data {
        Data::new((value.length(), value.whole()))
    }

    fn new((bytes, data): (Option<usize>, Option<&[u8]>)) -> Data {
        let short = data.filter(|data| data.len() <= MAX_SHOWN_BYTES);
        Data { bytes, text: short.and_then(|data| str::from_utf8(data).ok()).map(str::to_owned) }
    }
}

/// The change of an existing znode, if it has one. The removal of temporary ACL entries is one too.
fn changed(diff: &Diff<'_>, at: usize) -> Option<Changed> {
    let live = diff.content(at)?;
    let (data, acl) = match diff.entries[at].action {
        Action::Change { data, acl } => (data, acl),
        action if action != Action::Delete && diff.has_temporary_entry(at) => (false, false),
        _ => return None,
    };
    let new_acl = acl.then(|| diff.restored_acl(at)).or(live.acl.without_temporary.as_deref());
    Some(Changed {
        path: diff.path(at),
        version: live.version,
        recreated: (data || acl) && !live.is_saved_znode,
        data: diff.saved(at).filter(|_| data).map(|saved| Sides {
            live: Data::new(diff.live.data(live)),
            backup: Data::saved(&saved.data),
        }),
        acl: new_acl.map(|new| Sides { live: acl_text(&live.acl.entries), backup: acl_text(new) }),
    })
}

/// The kind of an existing znode, if it differs from the backup's or may differ.
fn other_kind(diff: &Diff<'_>, at: usize) -> Option<&'static str> {
    let live = diff.content(at)?;
    match diff.entries[at].action {
        Action::Skip(Reason::Ephemeral) => Some("ephemeral"),
        Action::Skip(Reason::WasEphemeral) => Some("persistent"),
        // Clients cannot tell containers and TTL znodes from persistent ones.
        _ if diff.can_expire(at) && !diff.is_ancestor(at) && !live.is_saved_znode => {
            Some("unknown")
        }
        _ => None,
    }
}

fn kind_name(kind: OwnerKind) -> &'static str {
    match kind {
        OwnerKind::None => "persistent",
        OwnerKind::Container => "container",
        OwnerKind::Ttl { .. } => "ttl",
        OwnerKind::Ephemeral(_) => "ephemeral",
    }
}

fn acl_text(list: &[Acl]) -> Vec<String> {
    let redacted = acl::redacted(list).map(|(perms, scheme, id)| Acl::new(perms, scheme, &id));
    text::acls(&redacted.collect::<Vec<_>>())
}

fn reason_name<S: serde::Serializer>(reason: &Reason, serializer: S) -> Result<S::Ok, S::Error> {
    serializer.serialize_str(match reason {
        Reason::Extra => "not_in_backup",
        Reason::Ephemeral => "ephemeral",
        Reason::AboveEphemeral => "above_ephemeral",
        Reason::LockedDown => "locked_down",
        Reason::BelowEphemeral => "below_ephemeral",
        Reason::WasEphemeral => "was_ephemeral",
        Reason::Recreated => "recreated",
        Reason::BelowRecreated => "below_recreated",
    })
}
