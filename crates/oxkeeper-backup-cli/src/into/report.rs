//! The difference and the result of a restore, as `-o json` prints them.

use oxkeeper_cli::errln;
use oxkeeper_client::Acl;
use oxkeeper_data::text;
use oxkeeper_files::escape::field;
use oxkeeper_state::{OwnerKind, acl};
use serde::Serialize;

use super::diff::{Action, Diff, Entry, Reason};
use super::live::MAX_SHOWN_BYTES;
use super::plan::{MAX_BATCH_BYTES, Plan, counter_step_bytes};
use super::problem::Problem;

/// The rate that the estimate for raising counters assumes, in sequence numbers per second.
pub const COUNTER_RATE: u64 = 100_000;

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

#[derive(Debug, Default, Serialize)]
pub struct Report {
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
    pub create: Vec<Created>,
    pub change: Vec<Changed>,
    pub delete: Vec<String>,
    /// The znodes that only the servers have, and that stay.
    pub keep: Vec<Left>,
    /// The znodes that still differ from the backup afterwards.
    pub not_restored: Vec<Left>,
    /// The znodes whose kind differs from the backup afterwards, or may differ.
    pub kinds: Vec<Kinds>,
    /// The sequence counters that are below the backup's.
    pub counters: Vec<Counter>,
    pub counters_skipped: bool,
    /// The sum of the `steps` of all counters.
    pub counter_steps: u64,
    /// An estimate of the time that raising them takes.
    pub counter_seconds: u64,
    /// An estimate of the bytes that raising them adds to each transaction log.
    pub counter_log_bytes: u64,
    pub temporary_acls: Vec<String>,
    /// The znodes whose ACL could be compared only without its password hashes.
    pub hidden_acls: Vec<String>,
    /// The number of ephemeral znodes of the backup that are not recreated.
    pub backup_ephemerals: u64,
    /// The number of znodes that could not be read back.
    pub unconfirmed: usize,
    pub problems: Vec<Described>,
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

impl Report {
    /// Adds the difference and the plan.
    pub fn describe(&mut self, diff: &Diff<'_>, plan: &Plan) {
        self.atomic = plan.is_atomic(diff, MAX_BATCH_BYTES);
        self.counters_skipped = diff.options.skip_counters;
        for (at, entry) in diff.entries.iter().enumerate() {
            let path = || entry.path.clone();
            self.describe_action(entry);
            if let Some(saved) = entry.saved {
                let has_lost_kind = plan.lost_kinds.binary_search(&at).is_ok();
                if let Some(live) = has_lost_kind.then_some("persistent").or(other_kind(entry)) {
                    self.kinds.push(Kinds { path: path(), backup: kind_name(saved.kind), live });
                }
                if entry.counter_gap > 0 {
                    let (next, steps) = (saved.next_sequence, entry.counter_gap);
                    self.counters.push(Counter { path: path(), next, steps });
                    self.counter_steps += u64::from(steps);
                    self.counter_log_bytes += u64::from(steps) * counter_step_bytes(entry) as u64;
                }
            }
            self.temporary_acls.extend(plan.temporary[at].then(path));
            self.hidden_acls.extend(entry.has_hidden_acl.then(path));
        }
        self.counter_seconds = self.counter_steps.div_ceil(COUNTER_RATE);
    }

    fn describe_action(&mut self, entry: &Entry<'_>) {
        let path = || entry.path.clone();
        match (entry.action, entry.saved, entry.content()) {
            (Action::Create, Some(saved), _) => {
                let (kind, data) = (kind_name(saved.kind), Data::whole(saved.data));
                self.create.push(Created { path: path(), kind, data });
            }
            (Action::Change { data, acl }, Some(saved), Some(live)) => {
                let length = live.stat.data_length.try_into().unwrap_or(0);
                let data = data.then(|| Sides {
                    live: Data::new(live.data_start.as_deref(), length),
                    backup: Data::whole(saved.data),
                });
                let acl =
                    acl.then(|| Sides { live: acl_text(&live.acl), backup: acl_text(saved.acl) });
                self.change.push(Changed { path: path(), version: live.stat.version, data, acl });
            }
            (Action::Delete, ..) => self.delete.push(path()),
            (Action::Keep(reason), ..) => self.keep.push(Left { path: path(), reason }),
            (Action::Skip(reason), ..) => self.not_restored.push(Left { path: path(), reason }),
            (Action::Omit, ..) => self.backup_ephemerals += 1,
            _ => {}
        }
    }

    /// Adds a warning, and prints it on standard error.
    pub fn warn(&mut self, warning: String) {
        errln!("warning: {}", field(&warning));
        self.warnings.push(warning);
    }

    /// Adds the problems that end the restore.
    pub fn add_problems(&mut self, problems: &[Problem]) {
        self.problems.extend(problems.iter().map(|Problem { path, cause }| Described {
            path: path.clone(),
            cause: cause.name(),
            message: cause.to_string(),
        }));
    }

    /// Whether both ensemble ids are known and differ.
    pub fn is_other_ensemble(&self) -> bool {
        let ids = self.backup_ensemble_id.as_ref().zip(self.live_ensemble_id.as_ref());
        ids.is_some_and(|(backup, live)| backup != live)
    }
}

impl Data {
    fn whole(data: Option<&[u8]>) -> Data {
        Data::new(data, data.map_or(0, <[u8]>::len))
    }

    fn new(start: Option<&[u8]>, length: usize) -> Data {
        let short = start.filter(|_| length <= MAX_SHOWN_BYTES);
        let text = short.and_then(|bytes| str::from_utf8(bytes).ok()).map(str::to_owned);
        Data { bytes: start.map(|_| length), text }
    }
}

/// The kind of an existing znode, if it differs from the backup's or may differ.
fn other_kind(entry: &Entry<'_>) -> Option<&'static str> {
    let (saved, live) = entry.saved.zip(entry.content())?;
    match entry.action {
        Action::Skip(Reason::Ephemeral) => Some("ephemeral"),
        Action::Skip(Reason::WasEphemeral) => Some("persistent"),
        // Clients cannot tell containers and TTL znodes from persistent ones.
        _ if entry.can_expire() && !saved.is_ancestor && saved.czxid != live.stat.czxid => {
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
    let redacted = acl::redacted(list).map(|(perms, scheme, id)| Acl::new(perms, scheme, &*id));
    text::acls(&redacted.collect::<Vec<_>>())
}

fn reason_name<S: serde::Serializer>(reason: &Reason, serializer: S) -> Result<S::Ok, S::Error> {
    serializer.serialize_str(match reason {
        Reason::Extra => "not_in_backup",
        Reason::Ephemeral => "ephemeral",
        Reason::AboveEphemeral => "above_ephemeral",
        Reason::BelowEphemeral => "below_ephemeral",
        Reason::WasEphemeral => "was_ephemeral",
    })
}
