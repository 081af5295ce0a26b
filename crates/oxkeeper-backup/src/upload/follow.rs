//! Decides whether a member uploads to its timeline, stands by, or leaves it.
//!
//! A member may upload only if its history is proven to be the timeline's. Unless it also knows
//! that the last uploader belongs to its own running ensemble, it first writes a claim, and takes
//! over only if no uploader answers. That keeps a clone out of the timeline of a live ensemble.

use oxkeeper_proto::{Epoch, Zxid};

use super::audits::Audits;
use super::choice::Neighbors;
use super::proof::{Kinship, Proof, uploader_epoch};
use super::standby::Standby;
use super::uploader::Next;
use super::view::View;
use super::{Position, Source, Uploader};
use crate::{Error, Manifest, Store, catalog};

/// Each interrupted snapshot doubles the time until a member takes over again, this often at most.
/// Otherwise two members on a slow store would keep interrupting each other's snapshots.
const MAX_DOUBLINGS: u32 = 4;
/// The number of intervals for which a claim waits. A live uploader sees it within one.
const CLAIM_INTERVALS: u64 = 3;
/// The interval of another uploader counts for a claim only up to this many ms.
const MAX_ANSWER_MS: u64 = 600_000;
/// A member that does not upload reads the manifest once in this many intervals.
const READ_INTERVALS: u64 = 6;
/// The requests between two manifests take at most about as long as this many reads of a manifest.
pub(super) const READS_PER_ROUND: u64 = 6;

/// The timeline that a member follows.
#[derive(Default)]
pub(super) struct Timeline {
    /// The newest manifest that is known.
    pub manifest: Manifest,
    /// When it was read or written. `None` if it must be read again before it is used.
    pub read_ms: Option<u64>,
    /// Why the last attempt to read it has failed, if it has.
    pub read_error: Option<Error>,
    /// Whether this member uploads.
    pub is_active: bool,
    /// The [`Position::history`] that is proven to be this timeline's. While the server keeps that
    /// history, the member may also go on after a gap.
    pub proven: Option<u64>,
    /// The only zxid at which the proof holds, if the server has not reached the timeline's last
    /// epoch. It may still commit a transaction where the timeline says that there is none.
    proven_only_at: Option<Zxid>,
    /// The [`crate::origin::Origin::owner`] that is known to be this member's ensemble.
    pub owner: Option<String>,
    /// The last [`Manifest::writer`] that was known to be of this ensemble. It stands in for the
    /// owner in the manifests of earlier releases.
    own_writer: Option<String>,
    /// The member has found that it cannot continue the last range, and waits for another to do so.
    pub gap_since_ms: Option<u64>,
    /// Since when a claim has had no answer.
    pub claimed_ms: Option<u64>,
    /// When a member without proof has found that the store accepts writes, and nobody uploads.
    pub writable_ms: Option<u64>,
    /// When it has last confirmed that the store accepts writes.
    probed_ms: u64,
    /// The longest estimate of a round since the last upload. Other members wait longer on a slow
    /// store, so their time must not run out at the moment at which it becomes fast again.
    slowest_round_ms: u64,
    pub audits: Audits,
    pub neighbors: Neighbors,
    /// The end of the backup when the member found itself behind it, and since when it has been.
    pub behind: Option<(Zxid, u64)>,
    /// The generation and the local history that were last compared, and when.
    compared: Option<((u64, u64), u64)>,
    /// The different epochs of this server and of a live uploader, and when they were first seen.
    other_epoch: Option<([Option<Epoch>; 2], u64)>,
    /// The server's last zxid, and when it has reached that. A member that is cut off commits nothing.
    last_commit: (Zxid, u64),
    /// The end at which a live uploader has stayed although this server is further, and since when.
    pub stalled: Option<(Zxid, u64)>,
    standby: Standby,
}

impl Timeline {
    pub fn new(manifest: Manifest) -> Timeline {
        Timeline { manifest, ..Timeline::default() }
    }

    /// Whether the last uploader is known to belong to this member's ensemble.
    fn is_owner(&self) -> bool {
        match &self.manifest.origin {
            Some(origin) => Some(&origin.owner) == self.owner.as_ref(),
            None => Some(&self.manifest.writer) == self.own_writer.as_ref(),
        }
    }

    pub fn is_claimed(&self) -> bool {
        self.manifest.origin.as_ref().is_some_and(|origin| origin.claimed)
    }

    /// Whether the last uploader served in an older epoch than this server does. It may be cut off,
    /// and cannot know of this server's newest transactions.
    pub fn has_outdated_uploader(&self, view: &View) -> bool {
        uploader_epoch(&self.manifest).is_some_and(|epoch| Some(epoch) < view.epoch())
    }

    /// Drops a proof that held only at another zxid than `committed`.
    pub fn expire_proof(&mut self, committed: Zxid) {
        if self.proven_only_at.take_if(|zxid| *zxid != committed).is_some() {
            (self.proven, self.compared) = (None, None);
        }
    }

    /// Returns the server's zxid if the timeline ends in a later epoch without transactions. The
    /// server may still use the zxids in between for writes that the timeline will never have.
    pub fn proven_until(&self) -> Option<Zxid> {
        self.proven_only_at.filter(|zxid| self.end() <= Some(*zxid))
    }

    fn end(&self) -> Option<Zxid> {
        self.manifest.ranges.last().map(|range| range.end.last)
    }
}

impl Uploader {
    /// Keeps the status of the backup current while the server has no quorum.
    pub(super) async fn watch(
        &mut self,
        store: &dyn Store,
        source: &mut impl Source,
        timeline: &mut Timeline,
    ) -> Result<Next, Error> {
        // Without a quorum, this member reads too rarely to notice an outage of the store. Its wait
        // for the other members therefore starts again.
        timeline.writable_ms = None;
        let pause_ms = READ_INTERVALS * self.settings.interval_ms;
        if timeline.read_ms.is_some_and(|read_ms| source.mono_ms() < read_ms + pause_ms) {
            return Ok(Next::Wait);
        }
        Ok(self.refresh(store, source, None, timeline).await?.unwrap_or(Next::Wait))
    }

    pub(super) async fn follow(
        &mut self,
        store: &dyn Store,
        source: &mut impl Source,
        view: &View,
        timeline: &mut Timeline,
    ) -> Result<Next, Error> {
        let now_ms = source.mono_ms();
        let (patience_ms, interval_ms) = (self.patience_ms(Some(view)), self.settings.interval_ms);
        if timeline.last_commit.0 != view.position.committed {
            timeline.last_commit = (view.position.committed, now_ms);
        }
        let silence_ms = 2 * self.settings.heartbeat_ms();
        if !timeline.is_active {
            timeline.standby.committed(now_ms, view.position.committed, &timeline.manifest);
        }
        let is_overdue = |standby: &Standby| {
            standby.lag_ms(now_ms) >= patience_ms || standby.silence_ms(now_ms) >= silence_ms
        };
        let is_fresh = match timeline.read_ms {
            None => false,
            // This notices a claim, and keeps the known manifest out of a store that was emptied.
            Some(_) if timeline.is_active => {
                !self.is_round_due(now_ms) || catalog::is_newest(store, &timeline.manifest).await?
            }
            Some(read_ms) if is_overdue(&timeline.standby) && !self.lacks_key() => {
                now_ms < read_ms + interval_ms / 5
            }
            // A member that waits longer because of a slow read must notice a faster store in time.
            Some(read_ms) if timeline.standby.lag_ms(now_ms) >= self.settings.takeover_ms() => {
                now_ms < read_ms + interval_ms
            }
            Some(read_ms) => now_ms < read_ms + READ_INTERVALS * interval_ms,
        };
        if !is_fresh && let Some(next) = self.refresh(store, source, Some(view), timeline).await? {
            return Ok(next);
        }
        if self.has_other_history(source, view, timeline)? {
            return Ok(Next::Leave);
        }
        self.follow_policy(store, source, view, timeline, !is_fresh).await?;
        if let Some(next) = self.wait_while_behind(source, view, timeline) {
            // Reading the manifest has taken time, so `now_ms` may be too early.
            let silence_ms = timeline.standby.silence_ms(source.mono_ms());
            let is_silent = silence_ms >= self.settings.heartbeat_ms();
            if next == Next::Leave && is_silent && !view.position.alone {
                return self.leave_if_abandoned(store, source, timeline).await;
            }
            return Ok(next);
        }
        timeline.is_active &= timeline.proven.is_some();
        if !timeline.is_active && (is_fresh || !is_overdue(&timeline.standby)) {
            return Ok(Next::Wait);
        }
        if self.look_at_neighbors(store, source, view, timeline).await? {
            return Ok(Next::Leave);
        }
        if self.lacks_key() {
            return Ok(Next::Wait);
        }
        if !timeline.is_active
            && let Some(next) = self.take_over(store, source, view, timeline).await?
        {
            return Ok(next);
        }
        timeline.slowest_round_ms = self.slow_round_ms;
        self.round(store, source, view, timeline, now_ms).await
    }

    /// Returns for how long another uploader may make no progress before this member takes over.
    pub(super) fn patience_ms(&self, view: Option<&View>) -> u64 {
        match self.lost_races {
            0 if view.is_some_and(|view| view.position.alone) && !self.has_rival => 0,
            races => (self.settings.takeover_ms() << races).max(self.slow_round_ms),
        }
    }

    /// Updates what is proven about the timeline, and returns true if it is not this server's.
    fn has_other_history(
        &mut self,
        source: &mut impl Source,
        view: &View,
        timeline: &mut Timeline,
    ) -> Result<bool, Error> {
        let (Position { history, committed, .. }, now_ms) = (view.position, source.mono_ms());
        let is_kin =
            matches!(Kinship::of(view, &timeline.manifest), Kinship::Same | Kinship::Unknown);
        // A snapshot from a leader or a restore may have brought any other history.
        timeline.proven.take_if(|proven| *proven != history);
        timeline.expire_proof(committed);
        let subject = (timeline.manifest.generation, history);
        let is_compared = timeline.compared.is_some_and(|(compared, at_ms)| {
            let is_recent = now_ms < at_ms + self.settings.interval_ms / 2;
            compared == subject && (timeline.proven.is_some() || is_recent)
        });
        if is_kin && (is_compared || timeline.proven.is_some() && timeline.is_owner()) {
            return Ok(false);
        }
        let proof = Proof::find(&mut self.tail, &source.disk(), view, &timeline.manifest);
        if view.renewed(source)?.is_none() {
            timeline.proven.take_if(|_| !is_kin);
            return Ok(false);
        }
        timeline.compared = (timeline.end() <= Some(committed)).then_some((subject, now_ms));
        timeline.proven = proof.agrees().then_some(history).or(timeline.proven.filter(|_| is_kin));
        let through = timeline.manifest.ranges.last().map(|range| range.end.through);
        if proof.agrees() && Some(committed) < through {
            timeline.proven_only_at = Some(committed);
        }
        if let Some(origin) = timeline.manifest.origin.as_ref().filter(|_| proof.agrees())
            && (proof == Proof::SameEnsemble || origin.site.directory == view.site.directory)
        {
            timeline.owner = Some(origin.owner.clone());
        }
        if proof == Proof::SameEnsemble {
            timeline.own_writer = Some(timeline.manifest.writer.clone());
        }
        Ok(proof == Proof::Different)
    }

    /// Returns `None` unless the timeline ends after this server's history. A follower lags for a
    /// moment, but a server whose data was replaced stays behind.
    fn wait_while_behind(
        &self,
        source: &mut impl Source,
        view: &View,
        timeline: &mut Timeline,
    ) -> Option<Next> {
        let (Position { committed, alone, .. }, now_ms) = (view.position, source.mono_ms());
        timeline.behind = timeline.behind.filter(|(end, _)| committed < *end);
        let end = timeline.end().filter(|end| committed < *end)?;
        let (_, since_ms) = *timeline.behind.get_or_insert((end, now_ms));
        let heartbeat_ms = self.settings.heartbeat_ms();
        // While another member uploads in this epoch, lag is by far the likelier cause.
        let is_kin = Kinship::of(view, &timeline.manifest) == Kinship::Same;
        let silence_ms = timeline.standby.silence_ms(now_ms);
        let is_lagging = match timeline.proven {
            Some(_) => silence_ms < 2 * heartbeat_ms,
            None => {
                is_kin
                    && (end.epoch() == committed.epoch() || timeline.last_commit.1 <= since_ms)
                    && silence_ms < heartbeat_ms
            }
        };
        let limit_ms = if is_lagging { 10 * heartbeat_ms } else { self.settings.stuck_ms() };
        // A leader that was replaced can still commit what its followers have acknowledged before.
        let may_be_cut_off = is_kin && committed.epoch() < end.epoch();
        let cut_off_ms = if may_be_cut_off { view.position.sync_limit_ms } else { 0 };
        let is_lost = alone || now_ms >= since_ms + limit_ms.max(cut_off_ms);
        // The position may be older than the manifest.
        let is_current = source.position().is_some_and(|now| now.committed < end);
        Some(if is_lost && is_current { Next::Leave } else { Next::Wait })
    }

    /// Leaves a silent timeline once its uploader has had time to write to a working store. An
    /// outage of the store would otherwise make a member that only lags begin a second timeline.
    async fn leave_if_abandoned(
        &mut self,
        store: &dyn Store,
        source: &impl Source,
        timeline: &mut Timeline,
    ) -> Result<Next, Error> {
        let since_ms = self.probe_store(store, source, timeline).await?;
        let due_ms = since_ms + self.settings.interval_ms + timeline.slowest_round_ms;
        if Some(due_ms) <= timeline.read_ms {
            self.write_probe(store, timeline).await?;
            return Ok(Next::Leave);
        }
        // The next step reads the manifest again.
        timeline.read_ms.take_if(|_| due_ms <= source.mono_ms());
        Ok(Next::Wait)
    }

    /// Returns since when the store is known to accept writes. It tries a write in each interval,
    /// because a store that is full for a while still answers this member's reads.
    async fn probe_store(
        &mut self,
        store: &dyn Store,
        source: &impl Source,
        timeline: &mut Timeline,
    ) -> Result<u64, Error> {
        let is_due = timeline.probed_ms + self.settings.interval_ms <= source.mono_ms();
        if timeline.writable_ms.is_none() || is_due {
            self.write_probe(store, timeline).await?;
            timeline.probed_ms = source.mono_ms();
        }
        Ok(*timeline.writable_ms.get_or_insert(source.mono_ms()))
    }

    /// Fails unless the store accepts a write. A member repeats this at the end of its wait, because
    /// a store that has filled up meanwhile has also stopped the others.
    async fn write_probe(&mut self, store: &dyn Store, timeline: &Timeline) -> Result<(), Error> {
        let name = format!("write-probe-{}", self.packer.unique());
        // A nearly full store may accept a smaller object.
        store.put(&name, timeline.manifest.encode()).await?;
        // Without the permission to delete, one small object stays.
        let _ = store.delete(vec![name]).await;
        Ok(())
    }

    /// Tries to replace an uploader that is overdue. Returns `None` if this member uploads now.
    async fn take_over(
        &mut self,
        store: &dyn Store,
        source: &mut impl Source,
        view: &View,
        timeline: &mut Timeline,
    ) -> Result<Option<Next>, Error> {
        let now_ms = source.mono_ms();
        let theirs_ms = timeline.manifest.origin.as_ref().map_or(0, |origin| origin.interval_ms);
        let interval_ms = theirs_ms.min(MAX_ANSWER_MS).max(self.settings.interval_ms);
        let claim_ms = CLAIM_INTERVALS * interval_ms + self.slow_round_ms;
        let wait_ms = 2 * self.patience_ms(Some(view));
        if timeline.proven.is_none() {
            timeline.gap_since_ms.get_or_insert(now_ms);
        }
        let waits_for_others = timeline.gap_since_ms.is_some_and(|since| now_ms < since + wait_ms);
        if waits_for_others && !view.position.alone || view.renewed(source)?.is_none() {
            return Ok(Some(Next::Wait));
        }
        if timeline.proven.is_none() {
            // A member that has proof comes first. Its time counts only while the store accepts
            // writes, and it may have to claim the timeline.
            if !view.position.alone {
                self.probe_store(store, source, timeline).await?;
            }
            // A claim shows that there is such a member. It may then find a gap, and wait again.
            let claimant_ms = if timeline.is_claimed() { claim_ms + wait_ms } else { 0 };
            let round_ms = self.settings.interval_ms.max(timeline.slowest_round_ms);
            let limit_ms = claim_ms + claimant_ms + round_ms;
            let is_over = timeline.writable_ms.is_none_or(|since_ms| since_ms + limit_ms <= now_ms);
            let leaves = is_over && timeline.compared.is_some();
            if leaves && !view.position.alone {
                self.write_probe(store, timeline).await?;
            }
            return Ok(Some(if leaves { Next::Leave } else { Next::Wait }));
        }
        if !timeline.is_owner() {
            // An earlier release answers no claim. It shows itself only if it has writes to upload.
            if !timeline.is_claimed() && timeline.manifest.origin.is_some() {
                let mut manifest = timeline.manifest.clone();
                manifest.origin.get_or_insert_default().claimed = true;
                catalog::commit(store, &mut manifest).await?;
                (timeline.manifest, timeline.claimed_ms) = (manifest, None);
            }
            if now_ms < *timeline.claimed_ms.get_or_insert(source.mono_ms()) + claim_ms {
                return Ok(Some(Next::Wait));
            }
            timeline.owner = None;
        }
        timeline.writable_ms = None;
        (timeline.is_active, self.round_ms, self.stuck_since_ms) = (true, 0, None);
        let number = timeline.manifest.timeline;
        tracing::info!("This server takes over the backup of timeline {number}");
        Ok(None)
    }

    /// Reads the manifest again. Returns `None` if the member stays with the timeline.
    async fn refresh(
        &mut self,
        store: &dyn Store,
        source: &mut impl Source,
        view: Option<&View>,
        timeline: &mut Timeline,
    ) -> Result<Option<Next>, Error> {
        let (known, began_ms) = (&timeline.manifest, source.mono_ms());
        let expected = known.generation + u64::from(self.conflicts.count > 0);
        let manifest = match catalog::load(store, known.timeline, expected, &mut Vec::new()).await {
            Ok(Some(manifest)) if manifest.id == known.id => manifest,
            Err(error) if !error.is_damage() => {
                return Err(timeline.read_error.insert(error).clone());
            }
            _ => return Ok(Some(Next::Lost)),
        };
        let now_ms = source.mono_ms();
        timeline.read_error = None;
        self.slow_round_ms =
            (READS_PER_ROUND * (now_ms - began_ms)).min(2 * self.settings.heartbeat_ms());
        timeline.slowest_round_ms = timeline.slowest_round_ms.max(self.slow_round_ms);
        let has_other_writer = manifest.writer != self.writer
            && (&manifest.writer, manifest.written_ms) != (&known.writer, known.written_ms);
        self.clock.observe(&manifest, now_ms, source.wall_ms());
        timeline.standby.observe(now_ms, &manifest, self.patience_ms(view));
        if timeline.is_owner() {
            timeline.own_writer = Some(known.writer.clone());
        }
        let has_new_end =
            manifest.ranges.last().map(|it| it.end) != known.ranges.last().map(|it| it.end);
        (timeline.manifest, timeline.read_ms) = (manifest, Some(now_ms));
        if !timeline.is_owner() && has_new_end {
            timeline.proven = None;
        }
        if has_other_writer {
            self.yield_to_writer(timeline);
            if view.is_some_and(|view| self.is_other_ensemble(view, timeline, now_ms)) {
                return Ok(Some(Next::Leave));
            }
        }
        if !timeline.is_active || view.is_none() {
            self.error = None;
        }
        Ok(None)
    }

    /// Notes that another process has just uploaded.
    fn yield_to_writer(&mut self, timeline: &mut Timeline) {
        if std::mem::take(&mut timeline.is_active) {
            let interrupted = u32::from(self.job.is_some());
            self.lost_races = (self.lost_races + interrupted).min(MAX_DOUBLINGS);
            self.has_rival = true;
            tracing::info!("{} has taken over the backup", timeline.manifest.writer.escape_debug());
        } else if timeline.manifest.snapshot_since.is_none() {
            self.lost_races = self.lost_races.saturating_sub(1);
        }
        (timeline.gap_since_ms, timeline.claimed_ms, timeline.writable_ms) = (None, None, None);
        timeline.slowest_round_ms = self.slow_round_ms;
    }

    /// Whether the process that has just uploaded cannot belong to this server's ensemble. Members
    /// of one ensemble serve in different epochs for at most `syncLimit`.
    fn is_other_ensemble(&self, view: &View, timeline: &mut Timeline, now_ms: u64) -> bool {
        if timeline.is_owner() {
            return false;
        }
        let origin = timeline.manifest.origin.as_ref();
        if view.position.alone {
            return origin.is_none_or(|origin| origin.site.directory != view.site.directory);
        }
        let cut_off_ms =
            if timeline.has_outdated_uploader(view) { view.position.sync_limit_ms } else { 0 };
        let margin_ms = cut_off_ms + self.slow_round_ms;
        // A clone can have elected a leader for the same epoch. Its writes are then never uploaded.
        let end = timeline.manifest.ranges.last().map_or(Zxid::ZERO, |range| range.end.through);
        let is_stalled =
            end < view.position.committed && timeline.manifest.snapshot_since.is_none();
        timeline.stalled.take_if(|(earlier, _)| *earlier != end || !is_stalled);
        let limit_ms = 2 * self.settings.heartbeat_ms() + margin_ms;
        if is_stalled && timeline.stalled.get_or_insert((end, now_ms)).1 + limit_ms <= now_ms {
            return true;
        }
        let epochs = [view.epoch(), uploader_epoch(&timeline.manifest)];
        if origin.is_none() && epochs[1].is_none() {
            return false;
        }
        timeline.other_epoch.take_if(|(earlier, _)| *earlier != epochs);
        let (_, since_ms) = *timeline.other_epoch.get_or_insert((epochs, now_ms));
        let may_be_cut_off = epochs[0] < epochs[1] && timeline.last_commit.1 <= since_ms;
        epochs[0] != epochs[1]
            && !may_be_cut_off
            && (epochs[1] < epochs[0] || since_ms + view.position.sync_limit_ms <= now_ms)
            && since_ms + self.settings.stuck_ms() + margin_ms <= now_ms
    }
}
