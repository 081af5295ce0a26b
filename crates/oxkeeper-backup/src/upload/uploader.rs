//! Decides which timeline a member belongs to, and whether it uploads or stands by.

use std::collections::BTreeSet;

use oxkeeper_proto::Zxid;

use super::clock::ClockWatch;
use super::log_tail::{LogTail, Tail};
use super::round::SnapshotJob;
use super::standby::Standby;
use super::{Position, Role, Settings, Source, Status, ensemble_of};
use crate::health::{Problem, Problems};
use crate::manifest::Ensemble;
use crate::object::Packer;
use crate::{Catalog, Error, Manifest, Store, catalog};

/// Each interrupted snapshot doubles the time until a member takes over again, this often at most.
/// Otherwise two members on a slow store would keep interrupting each other's snapshots.
const MAX_DOUBLINGS: u32 = 4;
/// The active member looks for a newer timeline of its ensemble once in this many heartbeats.
const SUCCESSOR_HEARTBEATS: u64 = 5;

/// The backup of one member. Call [`Uploader::step`] repeatedly.
pub struct Uploader {
    pub(super) settings: Settings,
    /// This process in [`Manifest::writer`].
    pub(super) writer: String,
    pub(super) packer: Packer,
    pub(super) tail: LogTail,
    pub(super) clock: ClockWatch,
    /// The snapshot that is being uploaded.
    pub(super) job: Option<SnapshotJob>,
    /// The name and length of the last local snapshot that could not be used.
    pub(super) unusable: Option<(String, u64)>,
    /// When the server was last asked for a snapshot, in monotonic ms.
    pub(super) requested_ms: Option<u64>,
    /// The end of the range when damage was reported in it. Only a snapshot from there on is
    /// certain to bypass the damage.
    pub(super) repair_from: Option<Zxid>,
    /// When the next round is due.
    pub(super) round_ms: u64,
    /// When this process last wrote a manifest.
    pub(super) written_ms: u64,
    /// Since when the local log has not yielded the committed transactions.
    pub(super) stuck_since_ms: Option<u64>,
    timeline: Option<Timeline>,
    /// The ids of the timelines that have turned out to hold another history.
    rejected: BTreeSet<String>,
    /// How often another member has recently interrupted the upload of a snapshot.
    lost_races: u32,
    /// Whether another process has ever taken over from this one.
    has_rival: bool,
    /// No request is made before this time, after a failure.
    retry_ms: u64,
    status: Status,
    problems: Problems,
}

/// The timeline that a member follows.
pub(super) struct Timeline {
    /// The newest manifest that is known.
    pub manifest: Manifest,
    /// When it was read or written. `None` if it must be read again before it is used.
    pub read_ms: Option<u64>,
    /// Whether this member uploads.
    pub is_active: bool,
    /// Whether the member is known to have had this history, so that it may go on after a gap.
    pub is_own: bool,
    /// The member has found that it cannot continue the last range, and waits for another to do so.
    pub gap_since_ms: Option<u64>,
    /// The end of the backup when the member found itself behind it, and since when it has been.
    behind: Option<(Zxid, u64)>,
    /// When the member last looked for a newer timeline.
    compared_ms: u64,
    standby: Standby,
}

/// What the ensemble ids say about a timeline.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Kinship {
    /// The ensemble and its last recovery are the same.
    Same,
    /// One side has no id, so the log must decide.
    Unknown,
    /// The ensemble has been recovered since, and may have reused zxids.
    Recovered,
    /// It is another ensemble.
    Foreign,
}

impl Kinship {
    pub fn of(local: Option<&Ensemble>, manifest: &Manifest) -> Kinship {
        match (local, &manifest.ensemble) {
            (Some(local), Some(stored)) if local.id != stored.id => Kinship::Foreign,
            (Some(local), Some(stored)) if local.recovery != stored.recovery => Kinship::Recovered,
            (Some(_), Some(_)) => Kinship::Same,
            _ => Kinship::Unknown,
        }
    }
}

/// A server's position, with the identity that it had there.
#[derive(Clone, Debug)]
pub(super) struct View {
    pub position: Position,
    pub ensemble: Option<Ensemble>,
    /// The wall clock just before the position was taken.
    pub wall_ms: i64,
}

impl View {
    pub fn of(source: &mut impl Source) -> Result<Option<View>, Error> {
        let wall_ms = source.wall_ms();
        let Some(position) = source.position().filter(|it| Zxid::ZERO <= it.committed) else {
            return Ok(None);
        };
        Ok(Some(View { position, ensemble: ensemble_of(&source.disk())?, wall_ms }))
    }

    /// The view now, if the server still has the same history. Files that were read since this view
    /// was taken may be used only then.
    pub fn renewed(&self, source: &mut impl Source) -> Result<Option<View>, Error> {
        Ok(View::of(source)?.filter(|now| {
            now.position.history == self.position.history
                && now.position.committed >= self.position.committed
                && now.ensemble == self.ensemble
        }))
    }
}

/// What a member does with its timeline after a round or a look at the manifest.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Next {
    /// It has more to upload at once.
    Continue,
    /// It waits for the next round.
    Wait,
    /// It looks for another timeline.
    Leave,
}

impl Uploader {
    /// An uploader that has not contacted the store yet.
    pub fn new(settings: Settings) -> Uploader {
        assert!(settings.index_entries >= 2 && settings.object_bytes > 0, "invalid settings");
        Uploader {
            writer: format!("{} ({:016x})", settings.name, settings.token),
            packer: Packer::new(settings.token),
            settings,
            tail: LogTail::default(),
            clock: ClockWatch::default(),
            job: None,
            unusable: None,
            requested_ms: None,
            repair_from: None,
            round_ms: 0,
            written_ms: 0,
            stuck_since_ms: None,
            timeline: None,
            rejected: BTreeSet::new(),
            lost_races: 0,
            has_rival: false,
            retry_ms: 0,
            status: Status::default(),
            problems: Problems::new(),
        }
    }

    /// The state of the backup after the last step.
    pub fn status(&self) -> &Status {
        &self.status
    }

    /// Returns the problems of the backup after the last step.
    pub fn problems(&self) -> &Problems {
        &self.problems
    }

    /// Makes the next step upload what is committed, however recent the last upload is.
    pub fn hurry(&mut self) {
        (self.round_ms, self.retry_ms) = (0, 0);
    }

    /// Does what is due, and returns the time until the next step in ms. The future may be dropped
    /// at any point, together with the uploader.
    pub async fn step(&mut self, store: &dyn Store, source: &mut impl Source) -> u64 {
        let pause_ms = (self.settings.interval_ms / 10).max(1);
        if source.mono_ms() < self.retry_ms {
            return pause_ms;
        }
        let result = match View::of(source) {
            Ok(Some(view)) => self.work(store, source, &view).await,
            Ok(None) => {
                self.status.role = Role::Waiting;
                return pause_ms;
            }
            Err(error) => Err(error),
        };
        self.status.uploaded_bytes = self.packer.stored_bytes;
        self.status.role = match &self.timeline {
            Some(timeline) if timeline.is_active => Role::Uploading,
            Some(_) => Role::Standby,
            None => Role::Waiting,
        };
        if let Some(Timeline { manifest, read_ms: Some(_), .. }) = &self.timeline {
            self.status.describe(manifest);
            let jump = self.clock.problem(manifest, source.mono_ms(), source.wall_ms());
            self.problems = jump.map(|text| (Problem::ClockJump, text)).into_iter().collect();
            if let Some(range) = manifest.ranges.last() {
                source.keep_logs_from(range.end.last);
            }
        }
        match result {
            Ok(Next::Continue | Next::Leave) => 0,
            Ok(Next::Wait) => pause_ms,
            Err(Error::Conflict { .. }) => {
                self.round_ms = 0;
                1
            }
            Err(error) => {
                self.status.failures += 1;
                self.status.error = Some(error);
                // A longer pause would add to the writes that are lost with all disks.
                (self.round_ms, self.retry_ms) = (0, source.mono_ms() + 4 * pause_ms);
                pause_ms
            }
        }
    }

    pub(super) fn succeeded(&mut self) {
        self.status.error = None;
    }

    async fn work(
        &mut self,
        store: &dyn Store,
        source: &mut impl Source,
        view: &View,
    ) -> Result<Next, Error> {
        let mut timeline = match self.timeline.take() {
            Some(timeline) => timeline,
            None => self.choose(store, source, view).await?,
        };
        let result = self.follow(store, source, view, &mut timeline).await;
        if matches!(result, Ok(Next::Leave)) {
            self.rejected.insert(timeline.manifest.id);
            (self.job, self.repair_from, self.stuck_since_ms, self.round_ms) =
                (None, None, None, 0);
            return result;
        }
        if result.is_err() {
            timeline.read_ms = None;
        }
        if !timeline.is_active {
            self.job = None;
        }
        self.timeline = Some(timeline);
        result
    }

    /// Finds the newest timeline that holds this member's history, or begins one.
    async fn choose(
        &mut self,
        store: &dyn Store,
        source: &mut impl Source,
        view: &View,
    ) -> Result<Timeline, Error> {
        let Catalog { mut timelines, unreadable, highest, .. } = Catalog::load(store).await?;
        timelines.retain(|manifest| !self.rejected.contains(&manifest.id));
        let mut possible = None;
        for manifest in timelines.into_iter().rev() {
            let kinship = Kinship::of(view.ensemble.as_ref(), &manifest);
            let tail = match manifest.ranges.last() {
                _ if kinship == Kinship::Same => return Ok(Timeline::new(manifest, true)),
                _ if kinship == Kinship::Foreign => continue,
                // A log that cannot be read proves nothing.
                Some(range) => (self.tail)
                    .read(&source.disk(), range.end, view.position.committed, 1)
                    .unwrap_or(Tail::Gap),
                None => Tail::Gap,
            };
            match tail {
                Tail::Continues(batch) if batch.matched => {
                    return Ok(Timeline::new(manifest, true));
                }
                Tail::Diverged => {}
                // Another member may be able to continue it.
                _ if kinship == Kinship::Recovered || manifest.timeline == highest => {
                    possible.get_or_insert(manifest);
                }
                _ => {}
            }
        }
        if let Some(manifest) = possible {
            // A new ensemble serves a moment before its members know its id.
            let is_unclaimed = manifest.ranges.is_empty() && manifest.ensemble.is_none();
            return Ok(Timeline::new(manifest, is_unclaimed));
        }
        for (number, error) in unreadable {
            tracing::warn!("The backup cannot continue timeline {number}, because {error}");
        }
        let mut manifest = Manifest {
            timeline: highest + 1,
            id: self.packer.unique(),
            ensemble: view.ensemble.clone(),
            writer: self.writer.clone(),
            written_ms: view.wall_ms,
            ..Manifest::default()
        };
        catalog::commit(store, &mut manifest).await?;
        tracing::info!("The backup begins timeline {}", manifest.timeline);
        self.written_ms = source.mono_ms();
        Ok(Timeline { is_active: true, ..Timeline::new(manifest, true) })
    }

    async fn follow(
        &mut self,
        store: &dyn Store,
        source: &mut impl Source,
        view: &View,
        timeline: &mut Timeline,
    ) -> Result<Next, Error> {
        let now_ms = source.mono_ms();
        let Position { committed, alone, .. } = view.position;
        let patience_ms = match self.lost_races {
            0 if alone && !self.has_rival => 0,
            races => self.settings.takeover_ms() << races,
        };
        let heartbeat_ms = self.settings.heartbeat_ms();
        if !timeline.is_active {
            timeline.standby.committed(now_ms, committed, &timeline.manifest);
        }
        let is_overdue = |standby: &Standby| {
            standby.lag_ms(now_ms) >= patience_ms || standby.silence_ms(now_ms) >= 2 * heartbeat_ms
        };
        let is_fresh =
            timeline.read_ms.is_some_and(|read_ms| match is_overdue(&timeline.standby) {
                _ if timeline.is_active => true,
                true => now_ms < read_ms + self.settings.interval_ms / 5,
                false => now_ms < read_ms + heartbeat_ms,
            });
        if !is_fresh && !self.refresh(store, source, timeline, patience_ms).await? {
            return Ok(Next::Leave);
        }
        let kinship = Kinship::of(view.ensemble.as_ref(), &timeline.manifest);
        if kinship == Kinship::Foreign {
            return Ok(Next::Leave);
        }
        let end = timeline.manifest.ranges.last().map_or(Zxid::ZERO, |range| range.end.last);
        timeline.behind = timeline.behind.filter(|(end, _)| committed < *end);
        if committed < end {
            // A follower lags for a moment. A server whose data was replaced stays behind.
            let (_, since_ms) = *timeline.behind.get_or_insert((end, now_ms));
            // While another member uploads the same history, lag is by far the likelier cause.
            let is_lagging = (timeline.is_own || kinship == Kinship::Same)
                && timeline.standby.silence_ms(now_ms) < 2 * heartbeat_ms;
            let limit_ms = if is_lagging { 10 * heartbeat_ms } else { self.settings.stuck_ms() };
            let is_lost = alone || now_ms >= since_ms + limit_ms;
            // The position may be older than the manifest.
            let is_current = source.position().is_some_and(|now| now.committed < end);
            return Ok(if is_lost && is_current { Next::Leave } else { Next::Wait });
        }
        if !timeline.is_active {
            let waits_for_others = timeline
                .gap_since_ms
                .is_some_and(|since_ms| now_ms < since_ms + patience_ms.max(1) * 2 && !alone);
            if is_fresh || waits_for_others || !is_overdue(&timeline.standby) {
                return Ok(Next::Wait);
            }
            (timeline.is_active, self.round_ms, self.stuck_since_ms) = (true, 0, None);
            tracing::info!(
                "This server takes over the backup of timeline {}",
                timeline.manifest.timeline
            );
        }
        if timeline.compared_ms + SUCCESSOR_HEARTBEATS * heartbeat_ms <= now_ms {
            timeline.compared_ms = now_ms;
            if self.has_successor(store, view, timeline.manifest.timeline).await? {
                return Ok(Next::Leave);
            }
        }
        self.round(store, source, view, timeline).await
    }

    /// Whether another member has begun a newer timeline for the same history, so that both would
    /// upload everything.
    async fn has_successor(
        &self,
        store: &dyn Store,
        view: &View,
        timeline: u32,
    ) -> Result<bool, Error> {
        Ok(Catalog::load(store).await?.timelines.iter().any(|other| {
            timeline < other.timeline
                && Kinship::of(view.ensemble.as_ref(), other) == Kinship::Same
                && !self.rejected.contains(&other.id)
        }))
    }

    /// Reads the manifest again. Returns false if the timeline is gone or unreadable.
    async fn refresh(
        &mut self,
        store: &dyn Store,
        source: &mut impl Source,
        timeline: &mut Timeline,
        patience_ms: u64,
    ) -> Result<bool, Error> {
        let known = &timeline.manifest;
        let manifest = match catalog::load(store, known.timeline, &mut Vec::new()).await {
            Ok(Some(manifest)) if manifest.id == known.id => manifest,
            Ok(_) => return Ok(false),
            Err(error) if error.is_damage() => return Ok(false),
            Err(error) => return Err(error),
        };
        let now_ms = source.mono_ms();
        if (&manifest.writer, manifest.written_ms) != (&known.writer, known.written_ms)
            && manifest.writer != self.writer
        {
            if std::mem::take(&mut timeline.is_active) {
                let interrupted = u32::from(self.job.is_some());
                self.lost_races = (self.lost_races + interrupted).min(MAX_DOUBLINGS);
                self.has_rival = true;
                tracing::info!("{} has taken over the backup", manifest.writer.escape_debug());
            } else if manifest.snapshot_since.is_none() {
                self.lost_races = self.lost_races.saturating_sub(1);
            }
            timeline.gap_since_ms = None;
        }
        if !timeline.is_active {
            self.succeeded();
        }
        self.clock.observe(&manifest, now_ms, source.wall_ms());
        timeline.standby.observe(now_ms, &manifest, patience_ms);
        (timeline.manifest, timeline.read_ms) = (manifest, Some(now_ms));
        Ok(true)
    }
}

impl Timeline {
    fn new(manifest: Manifest, is_own: bool) -> Timeline {
        Timeline {
            manifest,
            read_ms: None,
            is_active: false,
            is_own,
            gap_since_ms: None,
            behind: None,
            compared_ms: 0,
            standby: Standby::default(),
        }
    }
}
