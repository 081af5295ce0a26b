//! Every timeline holds either the history of production or that of the clone.
//!
//! Each chain is replayed. Its transactions must be the committed ones, none missing, and the
//! replay compares every digest. The whole tree is compared at both ends and at some points between.

use oxkeeper_backup::read::Reader;
use oxkeeper_backup::replay::{Moment, Replay, ReplayOptions};
use oxkeeper_backup::verify::{Chain, Method, chains};
use oxkeeper_backup::{Catalog, Error, Manifest};
use oxkeeper_proto::Zxid;
use oxkeeper_state::State;

use super::Side;
use crate::check::excuses::Excuse;
use crate::check::ledger::Ledger;
use crate::check::uploaded;
use crate::check::uploaded::BackupChecks;
use crate::cluster::Cluster;
use crate::run::Summary;
use crate::uploads::Uploads;
use crate::violation::{Rule, Violation};

/// The whole tree is compared after every transaction whose zxid is a multiple of this.
const COMPARED_EVERY: i64 = 64;

impl BackupChecks {
    /// Checks every timeline.
    pub fn check_uploaded(
        &mut self,
        cluster: &Cluster,
        ledger: &Ledger,
        summary: &mut Summary,
        uploads: &Uploads,
    ) -> Result<(), Violation> {
        let broken = |what: String| Rule::Uploaded.broken(what);
        let catalog = Catalog::read(&uploads.objects).map_err(|error| broken(error.to_string()))?;
        if let Some((_, error)) = catalog.unreadable.first()
            && !self.has_deletions()
        {
            return Err(broken(error.to_string()));
        }
        for manifest in &catalog.timelines {
            let mut differences = Vec::new();
            let writers = self.timelines[&manifest.id].writers.clone();
            let side = writers.into_iter().find(|side| {
                let result =
                    self.check_timeline(cluster, ledger, summary, uploads, *side, manifest);
                result.map_err(|what| differences.push(what)).is_ok()
            });
            match side {
                Some(Side::Production) => {
                    self.check_past_times(cluster, ledger, summary, uploads, &catalog, manifest)?
                }
                Some(Side::Clone) => summary.count_event("clone's timeline compared"),
                None => {
                    let what = differences.join(", and ");
                    return Err(broken(format!("timeline {}: {what}", manifest.timeline)));
                }
            }
        }
        Ok(())
    }

    /// Checks that a whole timeline holds the history of `side`.
    fn check_timeline(
        &mut self,
        cluster: &Cluster,
        ledger: &Ledger,
        summary: &mut Summary,
        uploads: &Uploads,
        side: Side,
        manifest: &Manifest,
    ) -> Result<(), String> {
        let key = (manifest.id.clone(), side);
        let end = manifest.restorable().next_back().map_or(Zxid(-1), |it| it.end.through);
        let checked_end = self.checked.get(&key).copied().unwrap_or(Zxid(-1));
        if end < checked_end && !self.has_deletions() {
            return Err(format!("it has gone back from {checked_end} to {end}"));
        }
        for chain in chains(manifest) {
            let reader = Reader::new(&uploads.objects, manifest);
            let checked = match checked_end < chain.end || checked_end <= chain.snapshot.zxid {
                true => self.check_chain(cluster, ledger, uploads, (side, manifest), chain),
                // Its objects never change, but a prune may have deleted one.
                false => chain.check(reader, Method::Stream).map(|_| Ok(())),
            };
            match checked {
                Err(error) if self.explains(&error) => continue,
                Err(_) | Ok(Err(_))
                    if uploads.has_unproven_source
                        && ledger.excuses.accept(Excuse::UnprovenApacheLog) => {}
                checked => checked.map_err(|error| error.to_string())??,
            }
            if checked_end < chain.snapshot.zxid {
                let restarts = chain.snapshot == chain.range.first() && manifest.gap_ms.is_some();
                summary.count_event(match restarts {
                    true => "backup range after a gap",
                    false => "backup chain compared with the model",
                });
            }
        }
        self.checked.insert(key, end);
        Ok(())
    }

    /// Replays a chain. The inner error is a difference from the history of `side`.
    fn check_chain(
        &self,
        cluster: &Cluster,
        ledger: &Ledger,
        uploads: &Uploads,
        (side, manifest): (Side, &Manifest),
        Chain { range, snapshot, end }: Chain<'_>,
    ) -> Result<Result<(), String>, Error> {
        let compare = |state: &State, zxid| {
            self.compare_restored(cluster, ledger, uploads, (side, manifest), state, zxid)
        };
        let clone = uploads.clone.as_ref().filter(|_| side == Side::Clone);
        let mut result = Ok(());
        let mut previous = snapshot.zxid;
        let mut observe = |moment: Moment<'_>, state: &State| {
            let Moment::After(payload) = moment else { return };
            let zxid = Zxid(payload.header.zxid);
            let previous = std::mem::replace(&mut previous, zxid);
            let is_cloned = clone.is_some_and(|clone| clone.shared < zxid);
            let is_known = !is_cloned
                && uploaded::is_modelled(cluster, manifest)
                && !uploaded::is_forgotten(ledger, uploads, zxid);
            let committed = ledger.clients.history.between(previous.0, zxid.0);
            let follows = matches!(committed, [only] if only.zxid == zxid.0)
                && (previous.counter() == 0 || !uploaded::is_forgotten(ledger, uploads, previous));
            if result.is_err() {
                return;
            }
            if is_known && !follows {
                result = Err(format!("{zxid} follows {previous}, unlike in the history"));
            } else if snapshot.exact_from <= zxid && (is_cloned || zxid.0 % COMPARED_EVERY == 0) {
                result = compare(state, zxid);
            }
        };
        let reader = Reader::new(&uploads.objects, manifest);
        let mut replay = Replay::begin(reader, range, snapshot, ReplayOptions::default())?;
        replay.advance(snapshot.exact_from, &mut observe)?;
        let first = compare(replay.state(), snapshot.exact_from);
        replay.advance(end, &mut observe)?;
        Ok(first.and(result).and_then(|()| compare(replay.state(), end)))
    }
}
