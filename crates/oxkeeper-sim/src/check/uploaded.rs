//! The rules of the continuous backup.
//!
//! | module | rule |
//! |---|---|
//! | `chains` | Every timeline holds one history, without a missing transaction. |
//! | `status` | A time that a status calls restorable can be restored, and equals the model. |
//! | `times` | A restore of a time gives the state of that time. |
//! | `changes` | A clone takes no timeline from production, and a prune keeps the retention. |
//! | `alarms` | Every reported problem has a cause, and the backup is healthy after the faults. |

mod alarms;
mod chains;
mod changes;
mod status;
mod times;

use std::collections::{BTreeMap, BTreeSet};

use oxkeeper_backup::{Error, Manifest, catalog};
use oxkeeper_proto::Zxid;
use oxkeeper_state::State;

use self::status::{Claim, FalseClaim};
use self::times::Moment;
use crate::check::excuses::Excuse;
use crate::check::ledger::Ledger;
use crate::check::tree;
use crate::cluster::Cluster;
use crate::uploads::clone::FIRST_ZNODE;
use crate::uploads::{Actor, Uploads};

/// One of the two histories of a run with a clone.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Side {
    Production,
    Clone,
}

impl Side {
    fn of(actor: Actor) -> Side {
        if actor == Actor::Clone { Side::Clone } else { Side::Production }
    }
}

/// The observations about one timeline.
#[derive(Debug)]
struct Timeline {
    /// The newest manifest.
    manifest: Manifest,
    /// The sides that have uploaded to it.
    writers: BTreeSet<Side>,
    /// Whether a prune has removed a snapshot.
    is_pruned: bool,
}

/// The observations for the rules of the backup. Times are true times in µs.
#[derive(Debug, Default)]
pub struct BackupChecks {
    /// When the operator last called a chain damaged.
    pub damage_recorded_at: u64,
    /// When a server last had no room for a snapshot.
    pub snapshot_skipped_at: u64,
    /// When that server was the one that uploads.
    pub uploader_skipped_at: u64,
    /// When a part of a snapshot last reached a timeline whose end was not restorable.
    needed_snapshot_part_at: u64,
    /// When a part last arrived of a snapshot after its timeline's end, which begins a new range.
    range_snapshot_part_at: u64,
    /// When the first part of each snapshot reached the store, by the start of the parts' names.
    snapshots_begun_at: BTreeMap<String, u64>,
    /// When a part last arrived of a snapshot whose upload alone has taken too long.
    overdue_snapshot_part_at: u64,
    /// The timelines by their ids.
    timelines: BTreeMap<String, Timeline>,
    /// The zxid up to which a timeline is known to hold the history of a side.
    checked: BTreeMap<(String, Side), Zxid>,
    /// The objects that were deleted from outside.
    deleted: BTreeSet<String>,
    /// When that last happened.
    deleted_at: u64,
    /// The objects of expired chains that a prune has deleted before it could write the manifest.
    expired: BTreeSet<String>,
    /// The objects that prunes have deleted.
    swept: BTreeSet<String>,
    /// The objects that a timeline had when one of its deleted manifests was created again.
    unprotected: BTreeSet<String>,
    /// The claims that were found true since an object was last deleted.
    true_claims: BTreeSet<Claim>,
    /// The uploaders that have not noticed a deletion yet.
    false_claims: BTreeMap<Actor, FalseClaim>,
    moments: Vec<Moment>,
    /// The largest difference between two wall clocks so far, without their jumps, in ms.
    skew_ms: i64,
    /// The amounts by which jumps have made a wall clock wrong so far, in ms.
    clock_errors_ms: BTreeSet<i64>,
    /// The timeline to which production uploads over a healthy store, and since when it has.
    steady: Option<(u32, u64)>,
    /// Why no member could continue the first timeline, if one has left it for that reason.
    lost_proof: Option<Excuse>,
    /// The sides that have reported another history.
    reported_fork: BTreeSet<Side>,
}

impl BackupChecks {
    /// Notes that objects were deleted from outside.
    pub fn deleted(&mut self, now: u64, names: impl IntoIterator<Item = String>) {
        self.deleted.extend(names);
        // A late request can now bring back an old manifest, which names pruned objects.
        self.deleted.append(&mut self.swept);
        self.deleted_at = now;
        self.true_claims.clear();
    }

    /// Notes that a prune has deleted objects.
    fn swept(&mut self, names: &[String]) {
        for name in names {
            let known =
                if self.unprotected.contains(name) { &mut self.deleted } else { &mut self.swept };
            known.insert(name.clone());
        }
        self.true_claims.clear();
    }

    /// Notes that the manifest `name` was created beside the objects `stored`. If one of that name
    /// was deleted from outside, a prune may still rely on it, and delete what the new one names.
    fn manifest_created<'a>(&mut self, name: &str, stored: impl Iterator<Item = &'a String>) {
        if self.deleted.contains(name) {
            let folder = name.split_inclusive('/').next().unwrap_or(name);
            self.unprotected.extend(stored.filter(|it| it.starts_with(folder)).cloned());
            self.deleted.append(&mut self.swept);
        }
    }

    /// Notes that the part `name` of a snapshot has reached the store. An upload of more than
    /// `overdue_us` is a cause for an alarm.
    fn snapshot_part_stored(&mut self, now: u64, name: &str, overdue_us: u64) {
        let snapshot = name.split(".part").next().unwrap_or(name).to_owned();
        if *self.snapshots_begun_at.entry(snapshot).or_insert(now) + overdue_us < now {
            self.overdue_snapshot_part_at = now;
        }
        let zxid = name.split('.').nth(1).and_then(|hex| i64::from_str_radix(hex, 16).ok());
        for Timeline { manifest, .. } in self.timelines.values() {
            if !name.starts_with(&format!("{}/", catalog::folder(manifest.timeline))) {
                continue;
            }
            if manifest.restorable().next_back().is_none_or(|it| it.newest().damage.is_some()) {
                self.needed_snapshot_part_at = now;
            }
            if Some(manifest.highest_zxid().0) < zxid {
                self.range_snapshot_part_at = now;
            }
        }
    }

    /// Whether `error` is about an object that was deleted from outside, or that has expired.
    pub fn explains(&self, error: &Error) -> bool {
        matches!(error, Error::Object { name, .. } if self.deleted.contains(name))
            || self.has_expired(error)
    }

    fn has_expired(&self, error: &Error) -> bool {
        matches!(error, Error::Object { name, .. } if self.expired.contains(name))
    }

    /// Whether any object was deleted from outside.
    pub fn has_deletions(&self) -> bool {
        !self.deleted.is_empty()
    }

    /// Compares a tree that was restored from `manifest` with the one that `side` had at `zxid`.
    fn compare_restored(
        &self,
        cluster: &Cluster,
        ledger: &Ledger,
        uploads: &Uploads,
        (side, manifest): (Side, &Manifest),
        state: &State,
        zxid: Zxid,
    ) -> Result<(), String> {
        let difference = match &uploads.clone {
            Some(clone) if side == Side::Clone && clone.shared < zxid => {
                let known = clone.digests.range(..=zxid).next_back();
                let differs = known.is_some_and(|(_, digest)| *digest != tree::digest(state));
                differs.then(|| "the tree is not the clone's".to_owned())
            }
            _ if state.tree.lookup(FIRST_ZNODE).is_some() => {
                Some("the tree has the clone's writes".to_owned())
            }
            _ if !is_modelled(cluster, manifest) || is_forgotten(ledger, uploads, zxid) => None,
            // A timeline may pass between two histories that differ only in sessions without
            // znodes. No application sees that, because a restore removes all sessions.
            _ => tree::difference_at(state, &ledger.clients.model, zxid.0).filter(|it| {
                let is_clones = self.timelines[&manifest.id].writers.contains(&Side::Clone);
                let is_after_fork = uploads.clone.as_ref().is_some_and(|it| it.shared < zxid);
                !(it == tree::SESSIONS_DIFFER
                    && is_clones
                    && is_after_fork
                    && ledger.excuses.accept(Excuse::CloneDiffersInSessions))
            }),
        };
        difference.map_or(Ok(()), |difference| Err(format!("at {zxid}, {difference}")))
    }
}

/// Whether a timeline belongs to the ensemble that the model describes, and not to one that
/// empty servers have formed.
pub fn is_modelled(cluster: &Cluster, manifest: &Manifest) -> bool {
    cluster.disaster.as_ref().is_none_or(|disaster| {
        manifest.ensemble.as_ref().is_some_and(|it| it.id == disaster.id.to_string())
    })
}

/// Whether a recovery has given up `zxid`, which was committed and may be in the backup.
pub fn is_forgotten(ledger: &Ledger, uploads: &Uploads, zxid: Zxid) -> bool {
    uploads.forgotten.is_some_and(|(kept, next)| kept < zxid && zxid < next)
        && !ledger.clients.history.is_state(zxid.0)
}
