//! Every point that a continuous backup can restore is the model's tree at that zxid, and the
//! backup reaches the last write once the faults are over.
//!
//! Each chain is replayed. Its transactions must be the committed ones, none missing, and the
//! replay compares every digest. The whole tree is compared at both ends and at some points between.

use oxkeeper_backup::read::Reader;
use oxkeeper_backup::replay::{Moment, Replay, ReplayOptions};
use oxkeeper_backup::verify::{Chain, chains};
use oxkeeper_backup::{Catalog, Manifest};
use oxkeeper_proto::Zxid;
use oxkeeper_state::State;

use crate::check::tree;
use crate::uploads::Uploads;
use crate::violation::{Rule, Violation};
use crate::world::World;

/// The whole tree is compared after every transaction whose zxid is a multiple of this.
const COMPARED_EVERY: i64 = 64;

impl World<'_> {
    /// Whether the backup, if there is one, can restore the state in which all servers are now.
    pub fn is_uploaded(&self) -> bool {
        let Some(uploads) = &self.uploads else { return true };
        let last = self.checks.clients.history.between(0, i64::MAX).last().map_or(0, |it| it.zxid);
        Catalog::read(&uploads.objects).is_ok_and(|catalog| {
            let own = catalog.timelines.iter().filter(|manifest| self.is_modelled(manifest));
            own.flat_map(Manifest::restorable).any(|range| last <= range.end.through.0)
        })
    }

    /// Checks the backup as it is at this moment, if the run has one.
    pub fn check_backup(&mut self) -> Result<(), Violation> {
        let Some(mut uploads) = self.uploads.take() else { return Ok(()) };
        let result = self.check_uploaded(&mut uploads);
        self.uploads = Some(uploads);
        result
    }

    /// Checks every timeline that has changed since the last time.
    pub fn check_uploaded(&mut self, uploads: &mut Uploads) -> Result<(), Violation> {
        let broken = |what: String| Rule::Uploaded.broken(what);
        let catalog = Catalog::read(&uploads.objects).map_err(|error| broken(error.to_string()))?;
        if let Some((_, error)) = catalog.unreadable.first() {
            return Err(broken(error.to_string()));
        }
        for manifest in &catalog.timelines {
            let in_timeline = |what| broken(format!("timeline {}: {what}", manifest.timeline));
            let end = manifest.restorable().next_back().map_or(Zxid(-1), |it| it.end.through);
            let before = uploads.checked.insert(manifest.id.clone(), (manifest.generation, end));
            let checked_end = before.map_or(Zxid(-1), |(_, end)| end);
            if end < checked_end {
                return Err(in_timeline(format!("it has gone back from {checked_end} to {end}")));
            }
            if before.is_none() && manifest.timeline > 1 {
                let is_expected = self.disaster.is_some() || self.plan.shape.is_standalone();
                self.summary.count_event(match is_expected {
                    true => "further backup timeline",
                    false => "backup timeline split without a recovery",
                });
            }
            for chain in chains(manifest) {
                let reader = Reader::new(&uploads.objects, manifest);
                let checked = match checked_end < chain.end || checked_end <= chain.snapshot.zxid {
                    true => self.check_chain(uploads, manifest, reader, chain),
                    // Its objects never change, but a prune may have deleted one.
                    false => (chain.check(reader, oxkeeper_backup::verify::Method::Stream))
                        .map(drop)
                        .map_err(|error| error.to_string()),
                };
                match checked {
                    Err(_) if uploads.has_unproven_source => {
                        self.summary.count_event("backup of a damaged log of Apache's");
                    }
                    checked => checked.map_err(in_timeline)?,
                }
                if checked_end < chain.snapshot.zxid {
                    let restarts =
                        chain.snapshot == chain.range.first() && manifest.gap_ms.is_some();
                    self.summary.count_event(match restarts {
                        true => "backup range after a gap",
                        false => "backup chain compared with the model",
                    });
                }
            }
        }
        Ok(())
    }

    /// Whether a timeline belongs to the ensemble that the model describes, and not to one that
    /// empty servers have formed.
    fn is_modelled(&self, manifest: &Manifest) -> bool {
        self.disaster.as_ref().is_none_or(|disaster| {
            manifest.ensemble.as_ref().is_some_and(|it| it.id == disaster.id.to_string())
        })
    }

    fn check_chain(
        &self,
        uploads: &Uploads,
        manifest: &Manifest,
        reader: Reader<'_>,
        Chain { range, snapshot, end }: Chain<'_>,
    ) -> Result<(), String> {
        let clients = &self.checks.clients;
        // A recovery may have given up transactions that were committed, and that the backup has.
        let is_forgotten = |zxid: Zxid| {
            uploads.forgotten.is_some_and(|(kept, next)| kept < zxid && zxid < next)
                && !clients.history.is_state(zxid.0)
        };
        let is_known = |zxid| self.is_modelled(manifest) && !is_forgotten(zxid);
        let compare = |state: &State, zxid: Zxid| match is_known(zxid) {
            true => tree::difference_at(state, &clients.model, zxid.0)
                .map_or(Ok(()), |difference| Err(format!("at {zxid}, {difference}"))),
            false => Ok(()),
        };
        let mut result = Ok(());
        let mut previous = snapshot.zxid;
        let mut observe = |moment: Moment<'_>, state: &State| {
            let Moment::After(payload) = moment else { return };
            let zxid = Zxid(payload.header.zxid);
            let committed = clients.history.between(previous.0, zxid.0);
            if result.is_ok() && is_known(zxid) {
                if is_forgotten(previous) && previous.counter() != 0
                    || committed.len() != 1
                    || committed[0].zxid != zxid.0
                {
                    result = Err(format!("{zxid} follows {previous}, unlike in the history"));
                } else if snapshot.exact_from <= zxid && zxid.0 % COMPARED_EVERY == 0 {
                    result = compare(state, zxid);
                }
            }
            previous = zxid;
        };
        let text = |error: oxkeeper_backup::Error| error.to_string();
        let mut replay =
            Replay::begin(reader, range, snapshot, ReplayOptions::default()).map_err(text)?;
        replay.advance(snapshot.exact_from, &mut observe).map_err(text)?;
        compare(replay.state(), snapshot.exact_from)?;
        replay.advance(end, &mut observe).map_err(text)?;
        result.and_then(|()| compare(replay.state(), end))
    }
}
