//! The disk queue of one server. It executes all operations that must be ordered with log appends.
//!
//! A server has one [`Store`], which one thread uses at a time. After an error the content of the
//! disk is unknown, so the server must end. Only a restart reads the disk again.
//! Source: `docs/spec/operations.md` 9.3.

mod repair;

use std::sync::Arc;
use std::time::Duration;

use oxkeeper_proto::Zxid;
use oxkeeper_replica::{Input, Shared};
use oxkeeper_state::Walk;
use oxkeeper_storage::{
    CompleteSnapshot, Disk, EpochFiles, LogOptions, Preallocation, Purger, Roll, RollPolicy,
    RollSettings, Space, StorageError, Synced, TxnLog, WatermarkSync, identity, names,
};
use oxkeeper_zab::{DiskRequest, HistoryRelation, Input as Z};

use self::repair::Files;
use crate::inventory::FileState;
use crate::loading::{LoadSettings, Milestone, load_state};
use crate::old_proposals::OldProposals;
use crate::snapshot::{FinishedSnapshot, Purpose, SnapshotJob, SnapshotSettings};
use crate::space::{Snapshots, SpaceKeeper};

/// Appends share an fsync up to about this many bytes. The log copies a batch, so a long queue would
/// otherwise take its memory twice, and none of it would be acknowledged before its end.
const MAX_BATCH_BYTES: usize = 16 << 20;
/// The mean duration of the recent fsyncs is reported in steps of this many ms, so that a fast disk
/// causes no reports.
const FSYNC_STEP_MS: u64 = 10;

/// An operation for the disk queue. Operations are executed in order.
#[derive(Debug)]
pub enum Op<D: Disk> {
    /// A request of the replica.
    Request(DiskRequest),
    /// Gives a finished periodic snapshot its final name, unless the history was replaced since.
    Publish {
        /// The value of [`SnapshotJob::history`].
        history: HistoryId,
        /// The finished snapshot, or `None` if it was abandoned.
        complete: Option<FinishedSnapshot<D>>,
    },
    /// Starts a snapshot of the current state, as soon as no other snapshot is running.
    Snapshot,
    /// Closes the open log, so that the next transaction begins a new file.
    RollLog,
}

/// A result of the disk queue. Each is reported at once, without waiting for the rest of the batch.
#[derive(Debug)]
pub enum Done<D: Disk> {
    /// An input for the replica.
    Input(Input),
    /// The statistics of an fsync of the log. Its `Flushed` input has already been reported.
    Synced(Synced),
    /// A periodic snapshot was discarded, because it was abandoned, its history was replaced, or its
    /// directory is unusable.
    Outdated,
    /// A periodic snapshot is due. Run it in parallel with the queue, then queue [`Op::Publish`].
    TakeSnapshot(SnapshotJob<D>),
    /// The queue begins to write a snapshot that the replica waits for.
    SnapshotBegun,
    /// A snapshot is durable under its final name.
    Published {
        /// The snapshot's zxid.
        zxid: Zxid,
        /// The snapshot's file name.
        name: String,
    },
    /// The disk is filling up, so the next purge should begin now.
    PurgeDue,
    /// The condition of the data files has changed.
    Files(FileState),
    /// A reload of the data directory has made progress.
    Reached(Milestone),
}

/// Settings of the log and of snapshots.
#[derive(Clone, Debug)]
pub struct StoreSettings {
    /// Format and preallocation of the log.
    pub log: LogOptions,
    /// When a snapshot or a new log file is due.
    pub roll: RollSettings,
    /// `autopurge.snapRetainCount`, or `None` if purging is off.
    pub purge_retain: Option<usize>,
    /// `snapshotSizeFactor`.
    pub snapshot_size_factor: f64,
    /// A learner that lacks more bytes of the log than this gets a snapshot, if that fits its memory.
    /// It must not exceed half of the limit of a queue of proposals.
    pub max_diff_bytes: usize,
    /// The memory of this server until it is first measured.
    pub memory_bytes: usize,
    /// How snapshots are written.
    pub snapshot: SnapshotSettings,
    /// How the directory is loaded.
    pub load: LoadSettings,
}

/// The range of the history that the log on disk covers.
#[derive(Clone, Copy, Debug)]
pub(crate) struct LogEnds {
    /// The log is known to have no gap from this zxid on.
    pub proven_from: Zxid,
    /// The history's last zxid.
    pub last: Zxid,
}

/// Identifies the history on the disk. It changes with each truncation, reload and installed
/// snapshot. A periodic snapshot that began in an earlier history must not be published.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct HistoryId(u64);

/// The disk queue.
pub struct Store<D: Disk> {
    disk: D,
    log: TxnLog<D>,
    epochs: EpochFiles<D>,
    roll: RollPolicy,
    settings: StoreSettings,
    shared: Arc<Shared>,
    old_proposals: OldProposals<D>,
    space: SpaceKeeper<D>,
    /// True from a reload to the next append. The replica may still have the previous tree.
    reloaded: bool,
    /// Whether another snapshot must start when the running one ends.
    snapshot_wanted: bool,
    history: HistoryId,
    /// How the incoming history relates to the one on disk, from the last `DiskRequest::Replacing`.
    /// A reload does not reset this, because the snapshot that follows a truncation needs it too.
    relation: HistoryRelation,
    /// True while the history is being replaced, so the tree in memory may not match the files.
    replacing: bool,
    files: Files,
    /// The moving average of the durations of the log's fsyncs.
    recent_fsync: Duration,
    /// Randomizes the snapshot thresholds, so that members do not all take a snapshot at once.
    random: Box<dyn FnMut() -> u64 + Send>,
}

impl<D: Disk> std::fmt::Debug for Store<D> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let appended = self.log.appended();
        f.debug_struct("Store").field("appended", &appended).finish_non_exhaustive()
    }
}

impl<D: Disk> Store<D> {
    /// Opens the log to continue the loaded history.
    pub(crate) fn new(
        disk: D,
        settings: StoreSettings,
        LogEnds { proven_from, last }: LogEnds,
        shared: Arc<Shared>,
        space: SpaceKeeper<D>,
        roll: RollPolicy,
        random: Box<dyn FnMut() -> u64 + Send>,
    ) -> Result<Store<D>, StorageError> {
        let old_proposals = OldProposals::new(disk.clone(), shared.clone(), proven_from, &settings);
        Ok(Store {
            log: TxnLog::open(disk.clone(), settings.log.clone(), last)?,
            epochs: EpochFiles::new(disk.clone()),
            space,
            disk,
            roll,
            settings,
            shared,
            old_proposals,
            reloaded: false,
            snapshot_wanted: false,
            history: HistoryId::default(),
            relation: HistoryRelation::Unknown,
            replacing: false,
            files: Files::default(),
            recent_fsync: Duration::ZERO,
            random,
        })
    }

    /// Returns a reader of old proposals, which runs in parallel with the queue.
    pub fn old_proposals(&self) -> OldProposals<D> {
        self.old_proposals.clone()
    }

    /// Returns a handle that removes old snapshots and logs in parallel with the queue.
    pub fn purger(&self) -> Purger<D> {
        self.space.purger.clone()
    }

    /// Returns a handle for fsyncing the file `acknowledged` once a second, outside the queue.
    pub fn watermark_sync(&self) -> Result<WatermarkSync<D>, StorageError> {
        WatermarkSync::open(&self.disk)
    }

    /// The directory, for reading small files in parallel with the queue.
    pub fn disk(&self) -> D {
        self.disk.clone()
    }

    /// The zxid of the last append, which may not be durable yet.
    pub fn appended(&self) -> Zxid {
        self.log.appended()
    }

    /// Bytes of records in the current log file.
    pub fn log_file_len(&self) -> u64 {
        self.log.file_len()
    }

    /// Executes `ops` in order. Consecutive appends share one fsync. Any other operation begins
    /// only when the appends before it are durable.
    pub fn execute(
        &mut self,
        ops: impl IntoIterator<Item = Op<D>>,
        done: &mut impl FnMut(Done<D>),
    ) -> Result<(), StorageError> {
        let max_batch = self.space.max_batch().min(MAX_BATCH_BYTES as u64) as usize;
        let (mut appended_bytes, mut burst) = (0, 0);
        for op in ops {
            match op {
                Op::Request(DiskRequest::Append(proposal)) => {
                    self.log.append(proposal.zxid, &proposal.payload)?;
                    self.roll.appended(proposal.payload.len());
                    appended_bytes += proposal.queued_bytes();
                    burst += proposal.payload.len() as u64;
                    self.space.note_burst(burst);
                    if max_batch <= appended_bytes {
                        appended_bytes = 0;
                        self.sync(done)?;
                    }
                }
                op => {
                    if std::mem::take(&mut appended_bytes) > 0 {
                        self.sync(done)?;
                    }
                    self.execute_one(op, done)?;
                }
            }
        }
        if appended_bytes > 0 {
            self.sync(done)?;
        }
        self.roll_if_due(done)
    }

    /// Returns a job that prepares space for the log, if one is due at the monotonic time `now`.
    /// Call this after each batch, and run the job in parallel with the queue.
    pub fn prepare(&mut self, now: Duration) -> Result<Option<Preallocation<D>>, StorageError> {
        if self.log.can_prepare(now)? && self.space.may_prepare(&mut self.log) {
            return self.log.prepare(now);
        }
        Ok(None)
    }

    /// Notices space that others have taken or freed. Call it about twice a second. `data` is the
    /// space of the snapshot directory. Measure it outside the queue, because that disk may hang alone.
    pub fn poll_space(
        &mut self,
        data: Option<Space>,
        done: &mut impl FnMut(Done<D>),
    ) -> Result<(), StorageError> {
        self.space.poll(data, &mut self.log, done)?;
        self.roll_if_due(done)
    }

    fn sync(&mut self, done: &mut impl FnMut(Done<D>)) -> Result<(), StorageError> {
        self.reloaded = false;
        let snapshots = if self.replacing { Snapshots::None } else { Snapshots::Of(self.history) };
        self.space.before_sync(&mut self.log, snapshots, done)?;
        let synced = self.log.sync()?;
        self.note_fsync(synced.took, done);
        done(Done::Input(Input::Zab(Z::Flushed(synced.zxid))));
        done(Done::Synced(synced));
        Ok(())
    }

    fn note_fsync(&mut self, took: Duration, done: &mut impl FnMut(Done<D>)) {
        let rounded = |mean: Duration| mean.as_millis() as u64 / FSYNC_STEP_MS * FSYNC_STEP_MS;
        let before_ms = rounded(self.recent_fsync);
        self.recent_fsync = (3 * self.recent_fsync + took) / 4;
        let mean_ms = rounded(self.recent_fsync);
        if mean_ms != before_ms {
            done(Done::Input(Input::Zab(Z::RecentFsyncs(mean_ms))));
        }
    }

    fn execute_one(
        &mut self,
        op: Op<D>,
        done: &mut impl FnMut(Done<D>),
    ) -> Result<(), StorageError> {
        match op {
            Op::Request(
                request @ (DiskRequest::Truncate(_)
                | DiskRequest::TruncateLog(_)
                | DiskRequest::SaveSnapshot
                | DiskRequest::Reload),
            ) => {
                if matches!(request, DiskRequest::SaveSnapshot) {
                    self.space.before_install()?;
                }
                self.space.purger.suspend();
                // After a failure the history may be half replaced, so purges stay suspended.
                self.request(request, done)?;
                self.space.purger.resume();
                Ok(())
            }
            Op::Request(request) => self.request(request, done),
            Op::Publish { history, complete } => {
                let complete = complete.and_then(FinishedSnapshot::take);
                self.space.running = None;
                match complete.filter(|_| {
                    history == self.history && !self.replacing && self.files.can_take_snapshots()
                }) {
                    Some(complete) => self.publish(complete, done)?,
                    None => done(Done::Outdated),
                }
                if std::mem::take(&mut self.snapshot_wanted) {
                    self.begin_snapshot(done)?;
                }
                Ok(())
            }
            Op::RollLog => self.log.roll().map(drop),
            Op::Snapshot => {
                match self.space.running.is_some() {
                    true => self.snapshot_wanted = true,
                    false => self.begin_snapshot(done)?,
                }
                Ok(())
            }
        }
    }

    fn request(
        &mut self,
        request: DiskRequest,
        done: &mut impl FnMut(Done<D>),
    ) -> Result<(), StorageError> {
        let mut answer = |input| done(Done::Input(Input::Zab(input)));
        match request {
            DiskRequest::Append(proposal) => {
                // `execute` batches appends itself, so this is only a fallback.
                self.log.append(proposal.zxid, &proposal.payload)?;
                self.sync(done)?;
            }
            DiskRequest::SaveAcceptedEpoch(epoch) => {
                self.epochs.save_accepted(epoch)?;
                self.files.epochs.get_or_insert_default().accepted = epoch;
                answer(Z::AcceptedEpochSaved(epoch));
            }
            DiskRequest::PrepareCurrentEpoch(epoch) => self.epochs.announce_current(epoch)?,
            DiskRequest::SaveCurrentEpoch(epoch) => {
                self.epochs.save_current(epoch, &mut self.log)?;
                self.files.epochs.get_or_insert_default().current = epoch;
                answer(Z::CurrentEpochSaved(epoch));
            }
            DiskRequest::SaveSnapshot => self.save_snapshot(done)?,
            DiskRequest::Truncate(zxid) => {
                let lost = self.lost_by_deletion(zxid);
                match self.log.truncate(zxid, self.relation) {
                    Ok(_) => self.reload(lost, done)?,
                    Err(error @ StorageError::CannotTruncate { .. }) => {
                        tracing::warn!("{error}. Asking the leader for a snapshot instead");
                        self.replacing = false;
                        answer(Z::TruncateFailed);
                    }
                    Err(error) => return Err(error),
                }
            }
            DiskRequest::TruncateLog(zxid) => self.truncate_log(zxid, done)?,
            DiskRequest::SaveIdentity(identity) => {
                identity::save(&self.disk, &identity)?;
                self.files.identity = Some(identity);
                answer(Z::IdentitySaved);
            }
            DiskRequest::Replacing(relation) => {
                self.relation = relation;
                self.replacing = true;
            }
            DiskRequest::EndRecovery => identity::remove_request(&self.disk)?,
            DiskRequest::Reload => self.reload(self.lost_by_deletion(self.log.appended()), done)?,
        }
        Ok(())
    }

    /// Removes transactions that have never reached the tree. If that fails or changes the
    /// snapshots, the tree is reloaded, so that it is certain to match the files.
    fn truncate_log(
        &mut self,
        zxid: Zxid,
        done: &mut impl FnMut(Done<D>),
    ) -> Result<(), StorageError> {
        let is_log = |name: &String| names::log_zxid(name).is_some();
        let lost = self.lost_by_deletion(zxid);
        match self.log.truncate(zxid, self.relation) {
            Ok(truncated) if truncated.last == zxid && truncated.removed.iter().all(is_log) => {
                self.history.0 += 1;
                self.replacing = false;
                done(Done::Input(Input::Zab(Z::LogTruncated(zxid))));
                Ok(())
            }
            Ok(_) | Err(StorageError::CannotTruncate { .. }) => self.reload(lost, done),
            Err(error) => Err(error),
        }
    }

    /// Installs the tree in memory as the new history. The replica waits until it is durable.
    fn save_snapshot(&mut self, done: &mut impl FnMut(Done<D>)) -> Result<(), StorageError> {
        self.history.0 += 1;
        self.replacing = false;
        done(Done::SnapshotBegun);
        let Some(complete) = self.snapshot(Purpose::Install).finish()? else {
            panic!("nobody replaces the state while the role waits for its snapshot");
        };
        let (zxid, replaced) = (complete.zxid(), self.log.appended());
        let name = self.log.install_snapshot(complete, self.relation)?;
        if replaced != zxid || self.relation != HistoryRelation::Same {
            self.old_proposals.prove_from(zxid);
        }
        self.restart_interval();
        self.published(zxid, name, done);
        done(Done::Input(Input::Zab(Z::SnapshotSaved)));
        Ok(())
    }

    fn snapshot(&self, purpose: Purpose) -> SnapshotJob<D> {
        let (disk, shared) = (self.disk.clone(), self.shared.clone());
        SnapshotJob::new(disk, shared, self.settings.snapshot, self.history, purpose)
    }

    /// Replaces the tree by the one in the files. If they end before `lost`, the server has a lost
    /// tail, and does not vote until it is synchronized.
    fn reload(
        &mut self,
        lost: Option<Zxid>,
        done: &mut impl FnMut(Done<D>),
    ) -> Result<(), StorageError> {
        self.history.0 += 1;
        self.replacing = false;
        self.reloaded = true;
        // A load removes temporary files, and may shorten the newest log.
        self.log.roll()?;
        let mut loaded = {
            let done = std::cell::RefCell::new(&mut *done);
            let reached = |milestone| (done.borrow_mut())(Done::Reached(milestone));
            load_state(&self.disk, &self.settings.load, &reached)?
        };
        let last = loaded.history.last_zxid;
        self.log = TxnLog::open(self.disk.clone(), self.settings.log.clone(), last)?;
        if let Some(lost) = lost.filter(|zxid| last < *zxid) {
            loaded.history.lost_tail = loaded.history.lost_tail.max(Some(lost));
            self.log.record_lost_tail(lost, self.files.epochs.unwrap_or_default().current)?;
        }
        self.old_proposals.prove_from(loaded.contiguous_from);
        done(Done::Input(Input::Reloaded(Box::new(loaded.state), loaded.history)));
        Ok(())
    }

    fn roll_if_due(&mut self, done: &mut impl FnMut(Done<D>)) -> Result<(), StorageError> {
        let decision = match self.space.wants_snapshot() && !self.replacing && !self.reloaded {
            true => Roll::LogAndSnapshot,
            false => self.roll.decide(self.log.file_len()),
        };
        if decision == Roll::No {
            return Ok(());
        }
        self.log.roll()?;
        if decision == Roll::LogAndSnapshot {
            self.restart_interval();
            if self.space.running.is_none() {
                self.begin_snapshot(done)?;
            }
        }
        Ok(())
    }

    /// Counts the log towards the next snapshot from here on.
    fn restart_interval(&mut self) {
        let snapshot_bytes = Walk::snapshot_bytes(&self.shared.state.read());
        self.roll.rolled(snapshot_bytes, (self.random)());
    }

    fn begin_snapshot(&mut self, done: &mut impl FnMut(Done<D>)) -> Result<(), StorageError> {
        if self.files.can_take_snapshots() {
            done(Done::TakeSnapshot(self.space.begin(self.snapshot(Purpose::Periodic))?));
        } else {
            done(Done::Outdated);
        }
        Ok(())
    }

    fn publish(
        &mut self,
        complete: CompleteSnapshot<D>,
        done: &mut impl FnMut(Done<D>),
    ) -> Result<(), StorageError> {
        let zxid = complete.zxid();
        self.log.restore_deleted_watermark()?;
        if self.log.appended() < zxid {
            // The tree is ahead of the log, as on an observer with `syncEnabled=false`. Raise the
            // epoch files first: the server refuses to start from a snapshot of a newer epoch.
            self.epochs.cover(zxid.epoch())?;
        }
        self.published(zxid, complete.publish()?, done);
        Ok(())
    }

    fn published(&mut self, zxid: Zxid, name: String, done: &mut impl FnMut(Done<D>)) {
        log_published(zxid, &name);
        self.space.published(&name, done);
        done(Done::Published { zxid, name });
    }
}

pub(crate) fn log_published(zxid: Zxid, name: &str) {
    // Keep Apache ZooKeeper's wording, because scripts wait for this log line.
    tracing::info!("Snapshotting: {zxid} to {name}");
}
