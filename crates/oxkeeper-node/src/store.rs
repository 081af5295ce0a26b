//! The disk queue of one server. It executes all operations that must be ordered with log appends.
//!
//! A server has one [`Store`], which one thread uses at a time. After an error the content of the
//! disk is unknown, so the server must end. Only a restart reads the disk again.
//! Source: `docs/spec/operations.md` 9.3.

mod snapshots;

use std::sync::Arc;
use std::time::Duration;

use oxkeeper_proto::{Epochs, Zxid};
use oxkeeper_replica::{Input, Shared};
use oxkeeper_storage::{
    Disk, FileState, Inventory, LogOptions, OnDamage, OnLostTail, Preallocation, Purger,
    RollPolicy, RollSettings, Space, StorageError, Synced, TxnLog, WatermarkSync, identity, names,
};
use oxkeeper_zab::{DiskRequest, HistoryRelation, Input as Z};

pub(crate) use self::snapshots::log_published;
use self::snapshots::{Cause, Schedule};
use crate::loading::{LoadSettings, Milestone, load_state};
use crate::old_proposals::OldProposals;
use crate::snapshot::{FinishedSnapshot, SnapshotJob, SnapshotSettings};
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
    /// Starts the snapshot of `oxkeeper save`, as soon as no other snapshot is running.
    /// It also makes up for files that were deleted, moved or replaced.
    Snapshot,
    /// Starts a snapshot for the backup or a download, as soon as no other snapshot is running. It
    /// is skipped if files of the history were deleted, moved or replaced.
    BackupSnapshot,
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
    /// files were deleted or replaced.
    Outdated,
    /// A snapshot was not begun. An error gives a reason that will not pass by itself. Without
    /// one, the directory is unusable, its files have changed, or the tree is being replaced.
    NotBegun(Option<StorageError>),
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

/// The history that a start has found on the disk.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Found {
    /// The log is known to have no gap from this zxid on.
    pub proven_from: Zxid,
    /// The history's last zxid.
    pub last: Zxid,
    /// Whether the start has replayed transactions that no snapshot has.
    pub is_ahead_of_snapshot: bool,
    /// The epochs of an ensemble member.
    pub epochs: Option<Epochs>,
}

/// Identifies the history on the disk. It changes with each truncation, reload and installed
/// snapshot. A periodic snapshot that began in an earlier history must not be published.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct HistoryId(u64);

/// The disk queue.
pub struct Store<D: Disk> {
    disk: D,
    log: TxnLog<D>,
    roll: RollPolicy,
    settings: StoreSettings,
    shared: Arc<Shared>,
    old_proposals: OldProposals<D>,
    space: SpaceKeeper<D>,
    /// True from a reload to the next append or epoch. The replica may still have the previous
    /// tree.
    reloaded: bool,
    schedule: Schedule,
    history: HistoryId,
    /// How the incoming history relates to the one on disk, from the last `DiskRequest::Replacing`.
    /// A reload does not reset this, because the snapshot that follows a truncation needs it too.
    relation: HistoryRelation,
    /// True while the history is being replaced, so the tree in memory may not match the files.
    replacing: bool,
    /// The value of the last [`Input::OpenLogLost`].
    has_lost_log: bool,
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
        Found { proven_from, last, is_ahead_of_snapshot, epochs }: Found,
        shared: Arc<Shared>,
        space: SpaceKeeper<D>,
        roll: RollPolicy,
        random: Box<dyn FnMut() -> u64 + Send>,
    ) -> Result<Store<D>, StorageError> {
        let old_proposals = OldProposals::new(disk.clone(), shared.clone(), proven_from, &settings);
        let mut log = TxnLog::open(disk.clone(), settings.log.clone(), last)?;
        log.remember_small_files(epochs);
        Ok(Store {
            log,
            space,
            disk,
            roll,
            settings,
            shared,
            old_proposals,
            reloaded: false,
            schedule: Schedule::new(is_ahead_of_snapshot),
            history: HistoryId::default(),
            relation: HistoryRelation::Unknown,
            replacing: false,
            has_lost_log: false,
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

    /// Compares a recent `inventory` with the files that this server has written, and reports a
    /// change. Call it every few seconds, between two batches.
    pub fn check_files(
        &mut self,
        inventory: &Inventory,
        done: &mut impl FnMut(Done<D>),
    ) -> Result<(), StorageError> {
        if self.replacing {
            return Ok(());
        }
        let changed = self.log.check_files(inventory)?;
        // A new log does not end the loss, because a start could not bridge the gap before it.
        let is_lost = self.log.file_state() != FileState::Intact
            && (self.has_lost_log || self.log.has_lost_open_log());
        if std::mem::replace(&mut self.has_lost_log, is_lost) != is_lost {
            done(Done::Input(Input::OpenLogLost(is_lost)));
        }
        if let Some(state) = changed {
            done(Done::Files(state));
        }
        Ok(())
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
            Op::Publish { history, complete } => self.end_snapshot(history, complete, done),
            Op::RollLog => self.log.roll().map(drop),
            Op::Snapshot => self.want_snapshot(Cause::Operator, done),
            Op::BackupSnapshot => self.want_snapshot(Cause::Backup, done),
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
                self.log.save_accepted_epoch(epoch)?;
                answer(Z::AcceptedEpochSaved(epoch));
            }
            DiskRequest::PrepareCurrentEpoch(epoch) => self.log.announce_current_epoch(epoch)?,
            DiskRequest::SaveCurrentEpoch(epoch) => {
                self.log.save_current_epoch(epoch)?;
                self.reloaded = false;
                answer(Z::CurrentEpochSaved(epoch));
            }
            DiskRequest::SaveSnapshot => self.save_snapshot(done)?,
            DiskRequest::ReplaceDamaged(_) => unreachable!("an open directory is not damaged"),
            DiskRequest::Truncate(zxid) => match self.log.truncate(zxid, self.relation) {
                Ok(_) => self.reload(done)?,
                Err(error @ StorageError::CannotTruncate { .. }) => {
                    tracing::warn!("{error}. Asking the leader for a snapshot instead");
                    self.replacing = false;
                    answer(Z::TruncateFailed);
                }
                Err(error) => return Err(error),
            },
            DiskRequest::TruncateLog(zxid) => self.truncate_log(zxid, done)?,
            DiskRequest::SaveIdentity(identity) => {
                self.log.save_identity(identity)?;
                answer(Z::IdentitySaved);
            }
            DiskRequest::Replacing(relation) => {
                self.relation = relation;
                self.replacing = true;
            }
            DiskRequest::EndRecovery => identity::remove_request(&self.disk)?,
            DiskRequest::Reload => self.reload(done)?,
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
        match self.log.truncate(zxid, self.relation) {
            Ok(truncated) if truncated.last == zxid && truncated.removed.iter().all(is_log) => {
                self.history.0 += 1;
                self.replacing = false;
                done(Done::Input(Input::Zab(Z::LogTruncated(zxid))));
                Ok(())
            }
            Ok(_) | Err(StorageError::CannotTruncate { .. }) => self.reload(done),
            Err(error) => Err(error),
        }
    }

    /// Replaces the tree by the one in the files. If those were deleted or cut short, the server
    /// has a lost tail, and does not vote until it is synchronized.
    fn reload(&mut self, done: &mut impl FnMut(Done<D>)) -> Result<(), StorageError> {
        self.history.0 += 1;
        self.replacing = false;
        self.reloaded = true;
        // A load removes temporary files, and may shorten the newest log.
        self.log.prepare_reload()?;
        let mut settings = self.settings.load;
        // Damage ends the server, and its next start deals with it.
        settings.options.on_damage = OnDamage::Refuse;
        if settings.options.on_lost_tail == OnLostTail::Accept {
            // The operator has accepted only the loss that the start has found.
            settings.options.on_lost_tail = OnLostTail::Report;
        }
        let loaded = {
            let done = std::cell::RefCell::new(&mut *done);
            let reached = |milestone| (done.borrow_mut())(Done::Reached(milestone));
            load_state(&self.disk, &settings, &reached)?
        };
        self.log.reopen(loaded.history.last_zxid)?;
        self.old_proposals.prove_from(loaded.contiguous_from);
        done(Done::Input(Input::Reloaded(Box::new(loaded.state), loaded.history)));
        Ok(())
    }
}
