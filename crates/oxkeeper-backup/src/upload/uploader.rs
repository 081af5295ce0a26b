//! The state of one member's uploader, and the step that drives it.

use std::collections::BTreeSet;

use oxkeeper_proto::Zxid;

use super::clock::ClockWatch;
use super::follow::Timeline;
use super::log_tail::LogTail;
use super::problems::Health;
use super::round::SnapshotJob;
use super::view::View;
use super::{Settings, Source, Status};
use crate::catalog::Refusals;
use crate::health::Problems;
use crate::object::Packer;
use crate::policy::Policy;
use crate::{Error, Manifest, Store, StoreError, catalog};

/// After this many conflicts with a manifest that cannot be found, the store is at fault.
const MAX_CONFLICTS: u32 = 3;

/// The backup of one member. Call [`Uploader::step`] repeatedly.
pub struct Uploader {
    pub(super) settings: Settings,
    /// The policy that the next upload records.
    pub(super) policy: Policy,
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
    /// When a request to the store last failed.
    pub(super) store_failed_ms: u64,
    /// Whether the snapshot gets a step before the next round, even if that round is due.
    pub(super) is_snapshots_turn: bool,
    /// How long a round may take on this store, judged by the last read of a manifest.
    pub(super) slow_round_ms: u64,
    pub(super) timeline: Option<Timeline>,
    /// The id of the last timeline that was proven to hold this server's history.
    pub(super) last_id: Option<String>,
    /// The ids of the timelines that this member has left.
    pub(super) rejected: BTreeSet<String>,
    /// How often another member has recently interrupted the upload of a snapshot.
    pub(super) lost_races: u32,
    /// Whether another process has ever taken over from this one.
    pub(super) has_rival: bool,
    pub(super) conflicts: Conflicts,
    /// Why the last step has failed, unless one has succeeded since.
    pub(super) error: Option<Error>,
    pub(super) health: Health,
    pub(super) status: Status,
    pub(super) problems: Problems,
    last_view: Option<View>,
    /// No request is made before this time, after a failure.
    retry_ms: u64,
    /// The refusals of the store that have been logged.
    logged: Refusals,
}

/// The failed attempts to replace one generation of a manifest.
#[derive(Debug, Default)]
pub(super) struct Conflicts {
    generation: Option<u64>,
    pub count: u32,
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
    /// The timeline has disappeared. It may return, as when a file system is mounted again.
    Lost,
}

impl Uploader {
    /// An uploader that has not contacted the store yet.
    pub fn new(settings: Settings) -> Uploader {
        assert!(settings.index_entries >= 2 && settings.object_bytes > 0, "invalid settings");
        Uploader {
            writer: format!("{} ({:016x})", settings.name, settings.token),
            packer: Packer::new(settings.token),
            policy: Policy::default().combined_with(&settings.policy, None),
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
            store_failed_ms: 0,
            is_snapshots_turn: false,
            slow_round_ms: 0,
            timeline: None,
            last_id: None,
            conflicts: Conflicts::default(),
            error: None,
            health: Health::default(),
            last_view: None,
            logged: Refusals::default(),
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
        (self.round_ms, self.retry_ms, self.is_snapshots_turn) = (0, 0, false);
    }

    /// Does what is due, and returns the time until the next step in ms. The future may be dropped
    /// at any point, together with the uploader.
    pub async fn step(&mut self, store: &dyn Store, source: &mut impl Source) -> u64 {
        let pause_ms = (self.settings.interval_ms / 10).max(1);
        let began_ms = source.mono_ms();
        if began_ms < self.retry_ms {
            return pause_ms;
        }
        let (view, result) = match View::of(source, self.last_view.as_ref()) {
            Ok(view) => {
                self.last_view = view.clone().or(self.last_view.take());
                let result = self.work(store, source, view.as_ref()).await;
                (view, result)
            }
            Err(error) => (None, Err(error)),
        };
        let next_ms = match self.count_conflict(result) {
            Ok(Next::Continue | Next::Leave) => 0,
            Ok(Next::Wait | Next::Lost) => pause_ms,
            Err(Error::Conflict { .. }) => {
                self.round_ms = 0;
                1
            }
            Err(error) => {
                self.status.failures += 1;
                if matches!(error, Error::Store(_)) {
                    self.store_failed_ms = source.mono_ms();
                }
                self.error = Some(error);
                // A longer pause would add to the writes that are lost with all disks.
                (self.round_ms, self.retry_ms) = (0, source.mono_ms() + 4 * pause_ms);
                pause_ms
            }
        };
        // The server has gone on while this step waited for the store, or failed to reach it.
        if let Some((timeline, now)) = self.timeline.as_mut().zip(source.position()) {
            timeline.expire_proof(now.committed);
        }
        self.report(source, view.as_ref(), began_ms);
        next_ms
    }

    /// Turns a conflict into a failure if the winner's manifest never appears.
    fn count_conflict(&mut self, result: Result<Next, Error>) -> Result<Next, Error> {
        let generation = self.timeline.as_ref().map(|timeline| timeline.manifest.generation);
        if self.conflicts.generation != generation {
            self.conflicts = Conflicts { generation, count: 0 };
        }
        let Err(Error::Conflict { timeline }) = result else { return result };
        if self.conflicts.count < MAX_CONFLICTS {
            self.conflicts.count += 1;
            return result;
        }
        Err(Error::Store(StoreError::Failed(format!(
            "the store says that the next manifest of timeline {timeline} exists, but does not \
             return it. Check that the store and any proxy support conditional puts"
        ))))
    }

    async fn work(
        &mut self,
        store: &dyn Store,
        source: &mut impl Source,
        view: Option<&View>,
    ) -> Result<Next, Error> {
        let mut timeline = match (self.timeline.take(), view) {
            (Some(timeline), _) => timeline,
            (None, Some(view)) => self.choose(store, source, view).await?,
            (None, None) => return Ok(Next::Wait),
        };
        let result = match view {
            Some(view) => self.follow(store, source, view, &mut timeline).await,
            None => self.watch(store, source, &mut timeline).await,
        };
        let id = &timeline.manifest.id;
        if let Ok(next @ (Next::Leave | Next::Lost)) = result {
            if next == Next::Leave {
                self.rejected.insert(id.clone());
            } else if self.last_id.as_ref() == Some(id) {
                self.health.timeline_lost(source.mono_ms(), id);
            }
            (self.job, self.repair_from, self.stuck_since_ms, self.round_ms) =
                (None, None, None, 0);
            return result;
        }
        if timeline.proven.is_some() {
            if self.last_id.as_ref() != Some(id) {
                source.remember_timeline(self.last_id.insert(id.clone()));
            }
            if let Some(range) = timeline.manifest.ranges.last() {
                source.keep_logs_from(range.end.last);
            }
            // A store that refuses writes is audited too, but not one that answers nothing.
            if timeline.read_ms.is_some() {
                let Timeline { audits, manifest, is_active, .. } = &mut timeline;
                if audits.step(store, source, &self.settings, manifest, *is_active).await {
                    (timeline.read_ms, self.round_ms) = (None, 0);
                }
            }
        }
        if result.is_err() {
            // An outage of the store may also have kept the other members from acting.
            (timeline.read_ms, timeline.claimed_ms, timeline.writable_ms) = (None, None, None);
            timeline.stalled = None;
        }
        if !timeline.is_active {
            self.job = None;
        }
        self.timeline = Some(timeline);
        result
    }

    /// Writes `manifest` as an upload of this process, which also refuses any claim.
    pub(super) async fn write(
        &mut self,
        store: &dyn Store,
        source: &mut impl Source,
        view: &View,
        owner: &str,
        manifest: &mut Manifest,
    ) -> Result<(), Error> {
        let (mono_ms, wall_ms) = (source.mono_ms(), source.wall_ms());
        manifest.writer.clone_from(&self.writer);
        // Other members recognize progress by a change of this time.
        manifest.written_ms = wall_ms + i64::from(wall_ms == manifest.written_ms);
        manifest.policy = Some(self.policy.clone());
        let origin = manifest.origin.get_or_insert_default();
        (origin.site, origin.epoch) = (view.site.clone(), view.epoch());
        origin.interval_ms = self.settings.interval_ms;
        (origin.owner, origin.claimed) = (owner.to_owned(), false);
        self.clock.stamp(manifest, mono_ms, wall_ms);
        let Refusals { copy, delete } = catalog::commit(store, manifest).await?;
        (self.written_ms, self.error) = (mono_ms, None);
        if let Some(error) = copy.filter(|_| self.logged.copy.is_none()) {
            tracing::warn!(
                "The backup goes on without a current copy of its manifest, which is normal on a \
                 write-once store: {error}"
            );
            self.logged.copy = Some(error);
        }
        if let Some(error) = delete.filter(|_| self.logged.delete.is_none()) {
            tracing::warn!(
                "The backup cannot delete its old manifests, so each upload leaves one in the \
                 store: {error}"
            );
            self.logged.delete = Some(error);
        }
        Ok(())
    }
}
