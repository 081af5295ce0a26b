//! One upload of the active member: logs first, then a part of a snapshot, and the manifest last.

use oxkeeper_proto::Zxid;
use oxkeeper_storage::snapshot_reader::{looks_valid, snapshot_files};
use oxkeeper_storage::{Dir, Disk, DiskFile};

use super::follow::{READS_PER_ROUND, Timeline};
use super::log_tail::{Batch, Tail};
use super::proof::Kinship;
use super::snapshot_file::{self, SnapshotUpload};
use super::uploader::Next;
use super::view::View;
use super::{Source, Uploader};
use crate::manifest::{End, Ensemble, Range, Recorded, Segment, Snapshot};
use crate::{Error, Manifest, Store};

/// Maximum number of logs between two manifests. It bounds the work that a lost race wastes.
const MAX_LOGS: usize = 16;
/// The highest level of an index. Pruning removes an index of this level only as a whole.
const MAX_LEVEL: u8 = 2;

/// A snapshot on its way into the manifest.
pub(super) struct SnapshotJob {
    upload: SnapshotUpload<'static>,
    /// The length of the local file.
    length: u64,
    finished: Option<Snapshot>,
    /// Whether it begins a new range, rather than shortening the replay of the last one.
    begins_range: bool,
    /// The id of the last range when the upload began.
    range: Option<u64>,
    ensemble: Option<Ensemble>,
    /// The [`super::Position::history`] that the file belongs to.
    history: u64,
}

/// The result of the logs' part of a round.
enum Logs {
    /// The range has all that was committed.
    Complete,
    /// More can be uploaded at once.
    More,
    /// The local log has no more for now.
    Waiting,
    /// The local files cannot continue the range.
    Gap,
    /// The timeline holds another history.
    Foreign,
}

impl Uploader {
    pub(super) fn is_round_due(&self, now_ms: u64) -> bool {
        self.round_ms <= now_ms && !(self.is_snapshots_turn && self.job.is_some())
    }

    /// Uploads the new transactions if a round was due at `now_ms`, and else a part of a snapshot.
    pub(super) async fn round(
        &mut self,
        store: &dyn Store,
        source: &mut impl Source,
        view: &View,
        timeline: &mut Timeline,
        now_ms: u64,
    ) -> Result<Next, Error> {
        let mut manifest = timeline.manifest.clone();
        let damage = timeline.audits.mark(&mut manifest);
        let is_due = self.is_round_due(now_ms);
        self.is_snapshots_turn = false;
        self.job.take_if(|job| !job.fits(view, &manifest));
        let (mut next, mut snapshot, mut begins_range) = (Next::Wait, Ok(()), false);
        if is_due {
            self.round_ms = now_ms + self.settings.interval_ms;
            let restarts = self.job.as_ref().is_some_and(|job| job.begins_range);
            let logs = match restarts {
                true => Logs::Waiting,
                false => self.upload_logs(store, source, view, &mut manifest).await?,
            };
            match logs {
                Logs::Foreign => return Ok(Next::Leave),
                Logs::Gap if manifest == timeline.manifest => {
                    if let Some(next) = self.restart(source, view, timeline)? {
                        return Ok(next);
                    }
                    begins_range = true;
                }
                Logs::Gap | Logs::More => (self.round_ms, next) = (0, Next::Continue),
                // After the others have had their turn, a log that stays behind ends in a new range.
                Logs::Waiting => {
                    begins_range = timeline.gap_since_ms.is_some() && self.stuck_since_ms.is_some();
                }
                Logs::Complete => timeline.gap_since_ms = None,
            }
            let continues = matches!(logs, Logs::Complete | Logs::More);
            if continues && self.job.is_none() && self.is_snapshot_due(view, &manifest) {
                // The logs must reach the manifest even if no snapshot can be opened.
                snapshot = self.begin_snapshot(source, view, &manifest, false);
            }
        } else {
            // A part has a step of its own, so that its failure never discards uploaded logs.
            self.continue_snapshot(store, source, &mut manifest, view).await?;
        }
        if self.job.as_ref().is_some_and(|job| job.finished.is_none()) {
            next = Next::Continue;
        }
        let is_heartbeat = is_due
            && (self.job.is_some()
                || begins_range
                || manifest.writer != self.writer
                || manifest.origin.is_none()
                || manifest.policy.as_ref() != Some(&self.policy)
                || timeline.is_claimed()
                || self.error.is_some()
                || self.written_ms + self.settings.heartbeat_ms() <= now_ms);
        if is_heartbeat || !damage.is_empty() || has_news(&timeline.manifest, &manifest) {
            manifest.snapshot_since = self.job.as_ref().map(|job| job.upload.generation);
            let owner = timeline.owner.get_or_insert_with(|| self.packer.unique());
            self.write(store, source, view, owner, &mut manifest).await?;
            (timeline.manifest, timeline.read_ms) = (manifest, Some(now_ms));
            timeline.audits.clear_findings();
            for error in damage {
                tracing::error!(
                    "The backup is damaged: {}. Check what deletes objects in the store, and run \
                     `oxkeeper backup list` to see what can be restored",
                    error.to_string().escape_debug()
                );
            }
            // The job ends only now, because a failed commit must be repeated with its result.
            if self.job.take_if(|job| !job.fits(view, &timeline.manifest)).is_some() {
                (self.round_ms, next) = (0, Next::Continue);
            }
        }
        if is_due && self.job.is_some() {
            // On a slow store the next round is due already. The snapshot gets at least one step,
            // and as much time as this round, up to an interval, unless logs are waiting.
            self.is_snapshots_turn = true;
            if self.round_ms != 0 {
                let end_ms = source.mono_ms();
                let share_ms = (end_ms - now_ms).min(self.settings.interval_ms);
                self.round_ms = self.round_ms.max(end_ms + share_ms);
            }
        }
        snapshot.map(|()| next)
    }

    /// Uploads the transactions up to the position in `view`, and adds them to `manifest`.
    async fn upload_logs(
        &mut self,
        store: &dyn Store,
        source: &mut impl Source,
        view: &View,
        manifest: &mut Manifest,
    ) -> Result<Logs, Error> {
        let committed = view.position.committed;
        let began_ms = source.mono_ms();
        // A slow store would hardly catch up if it spent most of its time on manifests. A claim
        // must be answered soon, though.
        let is_claimed = manifest.origin.as_ref().is_some_and(|origin| origin.claimed);
        let manifest_ms = if is_claimed { 0 } else { self.slow_round_ms / READS_PER_ROUND };
        for batches in 0..MAX_LOGS {
            let Some(range) = manifest.ranges.last() else { return Ok(Logs::Gap) };
            let before = range.end;
            let tail =
                self.tail.read(&source.disk(), before, committed, self.settings.object_bytes);
            if view.renewed(source)?.is_none() {
                return Ok(Logs::Waiting);
            }
            let batch = match tail {
                Ok(Tail::Continues(batch)) => batch,
                Ok(Tail::Gap) => return Ok(Logs::Gap),
                Ok(Tail::Behind) => return Ok(Logs::Waiting),
                Ok(Tail::Diverged) => return Ok(Logs::Foreign),
                // An error would discard the earlier batches. The next round meets it again.
                Err(_) if batches > 0 => break,
                Err(error) if self.is_stuck(began_ms) => {
                    tracing::warn!("The backup cannot read the transaction log: {error}");
                    return Ok(Logs::Gap);
                }
                Err(error) => return Err(error),
            };
            let is_complete = committed <= batch.end.through;
            if batch.end.through == before.through && !is_complete {
                return Ok(if self.is_stuck(began_ms) { Logs::Gap } else { Logs::Waiting });
            }
            self.stuck_since_ms = None;
            if view.ensemble.is_some() && (batch.matched || manifest.ensemble.is_none()) {
                manifest.ensemble.clone_from(&view.ensemble);
            }
            self.append(store, manifest, batch).await?;
            if is_complete {
                let range = manifest.ranges.last_mut().expect("it was continued above");
                if range.end.through == committed {
                    let (digest, znodes) = (view.position.digest, view.position.znodes);
                    range.recorded = Some(Recorded { zxid: committed, digest, znodes });
                    range.complete_ms = range.complete_ms.max(view.wall_ms);
                }
                return Ok(Logs::Complete);
            }
            if source.mono_ms() >= began_ms + self.settings.interval_ms.max(manifest_ms) {
                break;
            }
        }
        Ok(Logs::More)
    }

    /// Notes that the log has not advanced, and returns whether that has lasted too long.
    fn is_stuck(&mut self, now_ms: u64) -> bool {
        *self.stuck_since_ms.get_or_insert(now_ms) + self.settings.stuck_ms() <= now_ms
    }

    /// Uploads a batch as the next log of the last range, and moves older entries into indexes.
    async fn append(
        &mut self,
        store: &dyn Store,
        manifest: &mut Manifest,
        batch: Batch,
    ) -> Result<(), Error> {
        self.clock.append(manifest, &batch.log);
        let mut range = manifest.ranges.pop().expect("a batch continues a range");
        let generation = manifest.generation;
        if !batch.log.is_empty() {
            let name = self.packer.name(&format!("log.{:x}", batch.first), generation);
            let object = self.packer.put_data(store, manifest, &name, &batch.log).await?;
            range.logs.push(Segment {
                level: 0,
                after: range.end.last,
                last: batch.end.last,
                latest_ms: batch.latest_ms,
                stored_bytes: object.bytes,
                file_bytes: batch.log.len() as u64,
                object,
            });
        }
        while let Some(start) = range.logs.len().checked_sub(self.settings.index_entries)
            && let [first, .., last] = &range.logs[start..]
            && first.level == last.level
            && first.level < MAX_LEVEL
        {
            let entries = &range.logs[start..];
            let name = self.packer.name(&format!("index.{:x}", first.after), generation);
            let index = Segment {
                object: self.packer.put_index(store, manifest, &name, entries).await?,
                level: first.level + 1,
                after: first.after,
                last: last.last,
                latest_ms: entries.iter().map(|it| it.latest_ms).fold(0, i64::max),
                stored_bytes: entries.iter().map(|it| it.stored_bytes).sum(),
                file_bytes: entries.iter().map(|it| it.file_bytes).sum(),
            };
            range.logs.splice(start.., [index]);
        }
        range.end = batch.end;
        manifest.ranges.push(range);
        Ok(())
    }

    /// Handles a range that this member cannot continue. Returns `None` if the manifest must show
    /// the other members that this one is beginning a new range.
    fn restart(
        &mut self,
        source: &mut impl Source,
        view: &View,
        timeline: &mut Timeline,
    ) -> Result<Option<Next>, Error> {
        let manifest = &timeline.manifest;
        let may_restart = manifest.ranges.is_empty() || view.position.alone;
        if !may_restart && timeline.gap_since_ms.is_none() {
            timeline.gap_since_ms = Some(source.mono_ms());
            if !self.have_others_had_turn(view, source.mono_ms()) {
                // Another member may have the transactions that this one lacks.
                timeline.is_active = false;
                return Ok(Some(Next::Wait));
            }
        }
        if Kinship::of(view, manifest) == Kinship::Recovered {
            return Ok(Some(Next::Leave));
        }
        self.job = None;
        self.begin_snapshot(source, view, manifest, true)?;
        if self.job.is_some() {
            return Ok(None);
        }
        self.round_ms = source.mono_ms() + self.settings.interval_ms / 5;
        if self.is_stuck(source.mono_ms()) {
            return Err(Error::Local(
                "the backup needs a new snapshot to begin with, but the data directory has none \
                 that is intact and recent enough"
                    .to_owned(),
            ));
        }
        // Members without proof would begin another timeline while the server writes the snapshot.
        let shows_progress = !may_restart
            && source.writes_snapshots_on_request()
            && self.written_ms + self.settings.interval_ms <= source.mono_ms();
        Ok((!shows_progress).then_some(Next::Wait))
    }

    /// Whether this member has been stuck and silent on a working store for so long that any other
    /// could have taken over. A further wait would make members without proof begin a new timeline.
    fn have_others_had_turn(&self, view: &View, now_ms: u64) -> bool {
        self.stuck_since_ms.is_some_and(|stuck_ms| {
            let since_ms = stuck_ms.max(self.written_ms).max(self.store_failed_ms);
            since_ms + self.settings.stuck_ms().max(2 * self.patience_ms(Some(view))) <= now_ms
        })
    }

    pub(super) fn is_snapshot_due(&self, view: &View, manifest: &Manifest) -> bool {
        let Some(range) = manifest.ranges.last() else { return false };
        let newest = range.newest();
        let log_bytes = range.log_bytes_after_snapshot();
        let age_ms = view.wall_ms.abs_diff(newest.taken_ms);
        // Repairs that are damaged in turn come ever less often, or they would flood the store.
        let damaged = range.snapshots.iter().rev().take_while(|it| it.damage.is_some()).count();
        let pause_ms = self.settings.interval_ms * ((1 << damaged.saturating_sub(1).min(20)) - 1);
        damaged > 0 && age_ms >= pause_ms.min(self.settings.snapshot_interval_ms)
            || newest.exact_from < range.end.last
                && (age_ms >= self.settings.snapshot_interval_ms
                    || log_bytes > self.settings.snapshot_log_bytes.max(4 * newest.file_bytes))
    }

    /// Begins to upload the newest local snapshot if it is recent enough, or asks for a new one.
    fn begin_snapshot(
        &mut self,
        source: &mut impl Source,
        view: &View,
        manifest: &Manifest,
        begins_range: bool,
    ) -> Result<(), Error> {
        let (disk, now_ms) = (source.disk(), source.mono_ms());
        let lowest = match manifest.ranges.last() {
            // A new timeline has no record of earlier clock jumps, so it begins after them.
            None => match self.clock.last_jump().filter(|after| *after < view.position.committed) {
                Some(after) if source.writes_snapshots_on_request() => Zxid(after.0 + 1),
                _ => Zxid::ZERO,
            },
            Some(range) if begins_range => Zxid(range.end.through.0 + 1),
            Some(range) if range.newest().damage.is_some() => {
                range.newest().zxid.max(*self.repair_from.get_or_insert(range.end.last))
            }
            Some(range) => Zxid(range.newest().exact_from.0 + 1),
        };
        let mut found = None;
        for (zxid, name) in snapshot_files(&disk)? {
            if (lowest..=view.position.committed).contains(&zxid) && looks_valid(&disk, &name)? {
                let file = (name.clone(), disk.open(Dir::Snapshots, &name)?.len()?);
                found = Some((zxid, file)).filter(|(_, file)| Some(file) != self.unusable.as_ref());
                break;
            }
        }
        let asked_ms = self.requested_ms.filter(|at| now_ms < at + self.settings.heartbeat_ms());
        if asked_ms.is_none() && found.is_none() {
            self.requested_ms = Some(now_ms);
            if begins_range && self.stuck_since_ms.is_some() {
                // The open log may be damaged, and no record after the damage can be read.
                source.request_new_log();
            }
            source.request_snapshot();
            return Ok(());
        }
        let Some((zxid, (name, length))) = found else { return Ok(()) };
        let stream = snapshot_file::open(&disk, &name)?;
        let Some(now) = view.renewed(source)? else { return Ok(()) };
        let (file, zxids) = ((name, stream), (zxid, now.position.committed));
        if begins_range {
            self.clock.begin_range(now.position.committed, now_ms);
        }
        self.job = Some(SnapshotJob {
            upload: SnapshotUpload::new(file, zxids, source.wall_ms(), manifest, &mut self.packer),
            length,
            finished: None,
            begins_range,
            range: manifest.ranges.last().map(|range| range.id),
            ensemble: view.ensemble.clone(),
            history: view.position.history,
        });
        (self.requested_ms, self.repair_from) = (None, None);
        Ok(())
    }

    /// Uploads a part of the snapshot, and adds a finished one to `manifest`.
    async fn continue_snapshot(
        &mut self,
        store: &dyn Store,
        source: &impl Source,
        manifest: &mut Manifest,
        view: &View,
    ) -> Result<(), Error> {
        let Some(job) = &mut self.job else { return Ok(()) };
        if job.finished.is_none() {
            let part_bytes = self.settings.object_bytes;
            match job.upload.step(store, manifest, &mut self.packer, part_bytes).await {
                Ok(finished) => {
                    (job.finished, self.health.snapshot_progress_ms) = (finished, source.mono_ms());
                }
                Err(error @ Error::Local(_)) => {
                    self.unusable = self.job.take().map(|job| (job.upload.file, job.length));
                    return Err(error);
                }
                Err(error) => return Err(error),
            }
        }
        let Some(snapshot) = job.finished.clone() else { return Ok(()) };
        match manifest.ranges.last_mut() {
            Some(range) if !job.begins_range => {
                if snapshot.exact_from <= range.end.through {
                    range.snapshots.push(snapshot);
                }
            }
            before => {
                if let Some(before) = before {
                    tracing::warn!(
                        "The backup restarts with the snapshot of zxid {}, because no member has \
                         the transactions after {} any more. The time in between cannot be restored",
                        snapshot.zxid,
                        before.end.last
                    );
                    manifest.gap_ms = Some(view.wall_ms);
                }
                let end = End { last: snapshot.zxid, fingerprint: None, through: snapshot.zxid };
                // Transactions may have followed the snapshot before its upload began.
                let is_current = snapshot.zxid == job.upload.committed();
                let complete_ms = if is_current { snapshot.taken_ms } else { 0 };
                manifest.ensemble = job.ensemble.clone().or(manifest.ensemble.take());
                manifest.ranges.push(Range {
                    id: manifest.generation + 1,
                    snapshots: vec![snapshot],
                    logs: Vec::new(),
                    end,
                    complete_ms,
                    recorded: None,
                    clock: Default::default(),
                });
                self.stuck_since_ms = None;
            }
        }
        Ok(())
    }
}

impl SnapshotJob {
    /// Whether the snapshot can still be added to `manifest`.
    fn fits(&self, view: &View, manifest: &Manifest) -> bool {
        let zxid = self.upload.zxid();
        let range = manifest.ranges.last();
        let is_added =
            |it: &Snapshot| self.finished.as_ref().is_some_and(|own| own.index == it.index);
        self.ensemble == view.ensemble
            && self.history == view.position.history
            && manifest.swept_below <= self.upload.generation
            && range.map(|range| range.id) == self.range
            && !manifest.snapshots().any(is_added)
            && range.is_none_or(|range| match self.begins_range {
                true => range.end.through < zxid,
                false => range.newest().zxid <= zxid,
            })
    }
}

/// Whether `new` lets more be restored than `old`. A later time alone waits for the heartbeat.
fn has_news(old: &Manifest, new: &Manifest) -> bool {
    let summary = |manifest: &Manifest| {
        let range = manifest.ranges.last();
        range.map(|it| (it.id, it.end, it.snapshots.len(), it.recorded.is_some()))
    };
    summary(old) != summary(new) || old.ensemble != new.ensemble
}
