//! Watches the free disk space for the disk queue.
//!
//! As a disk fills, snapshots and purges first come earlier, in parallel with the queue. If the log
//! still reaches the reserve, the queue itself [reclaims](reclaim) space, which delays the writes.
//! Only if that fails does the level rise, so that the replica refuses writes.

mod budget;
mod reclaim;

use std::collections::BTreeSet;
use std::sync::Arc;

use oxkeeper_api::settings::GuardMode;
use oxkeeper_proto::Zxid;
use oxkeeper_replica::guard::Level;
use oxkeeper_replica::{Input, Shared};
use oxkeeper_state::Walk;
use oxkeeper_storage::purge::urgent;
use oxkeeper_storage::snapshot_reader::snapshot_files;
use oxkeeper_storage::{
    ClosedDirectory, Compression, Dir, Disk, DiskFile, Purger, Space, StorageError, TxnLog, ballast,
};

use self::budget::{Budget, is_half_full, unit};
use self::reclaim::Goal;
pub(crate) use self::reclaim::Snapshots;
use crate::snapshot::{Room, SnapshotJob};
use crate::store::{Done, StoreSettings};

/// The target of the log lines about disk space.
pub(crate) const TARGET: &str = "oxkeeper_node::space";
/// A start needs about this many free bytes for its small files and the first log.
const START_BYTES: u64 = 256 << 10;

/// How a snapshot in the background deals with a lack of space.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Urgency {
    /// It leaves the reserve free. Without the guard, a full disk ends the server.
    Regular,
    /// It leaves the reserve free, and a full disk never ends the server.
    Optional,
    /// It may use the reserve, because files are missing. A full disk never ends the server.
    Rescue,
}

/// The room that a leader's snapshot needs if no old file may be removed for it. `uncompressed` is
/// its size without compression.
pub(crate) fn room_beside_old_files<D: Disk>(
    disk: &D,
    settings: &StoreSettings,
    uncompressed: u64,
) -> Room {
    let is_plain = settings.snapshot.compression == Compression::None;
    let spare = disk.space(Dir::Snapshots).map_or(0, unit) / 4;
    Room { bytes: if is_plain { uncompressed } else { 0 }, spare }
}

/// The state of a server's disks. All sizes are in bytes.
pub(crate) struct SpaceKeeper<D: Disk> {
    disk: D,
    shared: Arc<Shared>,
    settings: StoreSettings,
    is_member: bool,
    one_volume: bool,
    pub purger: Purger<D>,
    /// The periodic snapshot in progress.
    pub running: Option<SnapshotJob<D>>,
    /// The last measurement of the log's disk, or `None` if it has no size or the guard is off.
    budget: Option<Budget>,
    /// The last measurement of the snapshots' disk.
    data: Option<Space>,
    level: Level,
    /// See [`Budget::burst`].
    burst: u64,
    /// The expected size of the next snapshot.
    snapshot_bytes: u64,
    /// The expected size of a snapshot file, in percent of its uncompressed size.
    file_percent: u64,
    /// The log that was written since the last snapshot began.
    since_snapshot: u64,
    /// The log that was written since `snapshot_bytes` was estimated.
    since_estimate: u64,
    /// The log and the snapshots that were written since the last early purge.
    since_purge: u64,
    /// Whether the log has preallocated space since the last append.
    has_preallocated: bool,
    /// Whether an append must try to reclaim space, although writes are already refused.
    retries: bool,
    /// Whether a snapshot would end the shortage, but must begin in the order of the disk queue.
    awaits_snapshot: bool,
    /// The lowest number of snapshots that a warning has named.
    fewest_kept: usize,
    /// The snapshots that have failed their verification, so that they are read only once.
    damaged: BTreeSet<String>,
}

impl<D: Disk> SpaceKeeper<D> {
    /// `replayed` is the size of the log after the newest snapshot, and `uncompressed` is the size
    /// of that snapshot without compression.
    pub fn new(
        disk: D,
        shared: Arc<Shared>,
        settings: StoreSettings,
        is_member: bool,
        replayed: u64,
        uncompressed: u64,
    ) -> Self {
        let mut keeper = SpaceKeeper {
            one_volume: disk.one_volume(),
            purger: Purger::new(disk.clone()),
            data: disk.space(Dir::Snapshots),
            disk,
            shared,
            settings,
            is_member,
            running: None,
            budget: None,
            level: Level::Normal,
            burst: 0,
            snapshot_bytes: 0,
            file_percent: 100,
            since_snapshot: replayed,
            since_estimate: 0,
            since_purge: 0,
            has_preallocated: false,
            retries: true,
            awaits_snapshot: false,
            fewest_kept: usize::MAX,
            damaged: BTreeSet::new(),
        };
        if let Some((_, newest)) = snapshot_files(&keeper.disk).unwrap_or_default().first() {
            keeper.learn_compression(newest, uncompressed);
        }
        keeper.estimate();
        keeper.measure(0);
        keeper
    }

    /// Frees space after the load, before anything is written. The history ends at `last`, and
    /// `log_tail` is [`LoadedState::log_tail`](crate::LoadedState::log_tail).
    pub fn start(
        &mut self,
        last: Zxid,
        log_tail: Option<(String, u64)>,
    ) -> Result<(), StorageError> {
        if !self.one_volume {
            let wanted = self.data.map_or(0, unit).min(START_BYTES);
            self.make_room(wanted)?;
        }
        let Some(budget) = self.measure(0).filter(|it| it.room() == 0) else { return Ok(()) };
        if let Some((name, end)) = log_tail {
            urgent::trim_log(&self.disk, &name, end)?;
        }
        let mut goal = Goal::for_log(budget, self.level, 0, last, Snapshots::AtStart);
        if budget.space.free < START_BYTES {
            goal.min_gain = 1;
        }
        let directory = ClosedDirectory::new(self.disk.clone());
        self.reclaim(goal, &mut |snapshot| directory.publish(snapshot).map(Some))
    }

    /// The most bytes that one fsync may write.
    pub fn max_batch(&self) -> u64 {
        self.budget.map_or(u64::MAX, |it| unit(it.space) / 4)
    }

    /// Records that `bytes` have waited for the log at once.
    pub fn note_burst(&mut self, bytes: u64) {
        self.burst = self.burst.max(bytes);
    }

    /// Makes room for the queued records of `log`. Measures only if the log takes new space.
    pub fn before_sync(
        &mut self,
        log: &mut TxnLog<D>,
        snapshots: Snapshots,
        done: &mut impl FnMut(Done<D>),
    ) -> Result<(), StorageError> {
        let bytes = log.queued_bytes();
        self.since_snapshot += bytes;
        self.since_estimate += bytes;
        self.since_purge += bytes;
        let Some(budget) = self.budget else { return Ok(()) };
        // Small files let a purge free the log in parts, and a TRUNC copies the newest one.
        if budget.space.total / 32 < log.file_len() {
            log.close_file()?;
        }
        let grows = std::mem::take(&mut self.has_preallocated) || log.must_grow();
        // The estimate takes the state's lock, so a disk with much room leaves it to the polls.
        if (unit(budget.space) / 16).max(budget.room() / 8) < self.since_estimate {
            self.estimate();
            self.retries = true;
        } else if !grows && !self.awaits_snapshot {
            return Ok(());
        }
        self.check(log, snapshots, done)
    }

    /// Takes note of the changes that others have made. `data` is the space for snapshots.
    pub fn poll(
        &mut self,
        data: Option<Space>,
        log: &mut TxnLog<D>,
        done: &mut impl FnMut(Done<D>),
    ) -> Result<(), StorageError> {
        (self.data, self.retries) = (data, true);
        if self.level < Level::Short {
            self.burst -= self.burst / 64;
        }
        self.estimate();
        self.check(log, Snapshots::None, done)?;
        let Some(budget) = self.budget else { return Ok(()) };
        let separate = data.filter(|_| !self.one_volume).map(|space| (Dir::Snapshots, space));
        for (dir, space) in separate.into_iter().chain([(Dir::Logs, budget.space)]) {
            if let Some(bytes) = budget::ballast(space).filter(|bytes| *bytes < budget.room()) {
                ballast::hold(&self.disk, dir, bytes)?;
            }
            self.release_ballast(dir, space)?;
        }
        Ok(())
    }

    fn release_ballast(&self, dir: Dir, space: Space) -> Result<(), StorageError> {
        if space.free < unit(space) / 2 {
            ballast::release(&self.disk, dir)?;
        }
        Ok(())
    }

    /// Measures the log's disk, reclaims space if it is short, and reports a new level.
    fn check(
        &mut self,
        log: &mut TxnLog<D>,
        snapshots: Snapshots,
        done: &mut impl FnMut(Done<D>),
    ) -> Result<(), StorageError> {
        let queued = log.queued_bytes();
        self.awaits_snapshot = false;
        if let Some(budget) = self.measure(queued).filter(|it| it.space.free < it.floor(self.level))
        {
            self.release_ballast(Dir::Logs, budget.space)?;
            let goal = Goal::for_log(budget, self.level, queued, log.synced(), snapshots);
            if (std::mem::take(&mut self.retries) || self.level < Level::Short)
                && self.settings.purge_retain.is_some()
                // Another program's files are not this server's to purge or to replace.
                && log.may_publish()
            {
                // Closing the file at each attempt would waste the last space on small files.
                let closes = log.file_len() == 0 || goal.min_gain / 2 <= log.file_len();
                if closes {
                    log.close_file()?;
                }
                let goal = Goal { is_log_closed: closes && log.file_len() == 0, ..goal };
                self.reclaim(goal, &mut |snapshot| log.publish(snapshot))?;
            }
            self.measure(queued);
        }
        let mut level = Level::Normal;
        if let Some(budget) = self.budget {
            level = budget.level(self.level);
            if self.awaits_snapshot && level == Level::Short {
                // The next append would wait for that snapshot, so nothing need be refused yet.
                level = self.level.clamp(Level::Low, Level::Short);
            }
            if !self.one_volume && self.data.is_some_and(|it| self.lacks_snapshot_room(it)) {
                level = level.max(Level::Low);
            }
            if let Some(job) = self.running.as_ref().filter(|_| self.is_pressed()) {
                job.make_urgent();
            }
            log.limit_preallocation(unit(budget.space).min(budget.space.free) / 16);
        }
        if std::mem::replace(&mut self.level, level) != level {
            done(Done::Input(Input::DiskLevel(level)));
        }
        Ok(())
    }

    /// Whether a separate disk cannot take the next snapshot. With purging on, a snapshot makes its
    /// own room.
    fn lacks_snapshot_room(&self, data: Space) -> bool {
        let needed = if self.settings.purge_retain.is_some() { 0 } else { self.unwritten() };
        data.free < needed + unit(data) / 4
    }

    fn measure(&mut self, queued: u64) -> Option<Budget> {
        let space = self.space(Dir::Logs);
        let holds_snapshot = self.one_volume && self.settings.purge_retain.is_some();
        self.budget = space.map(|space| Budget {
            space: Space { free: space.free.saturating_sub(queued), ..space },
            burst: self.burst,
            for_snapshot: if holds_snapshot { self.unwritten() } else { 0 },
        });
        self.budget
    }

    /// Measures `dir`, unless the guard is off.
    pub fn space(&self, dir: Dir) -> Option<Space> {
        (self.shared.guard.mode() != GuardMode::Off).then(|| self.disk.space(dir)).flatten()
    }

    /// The part of the next snapshot that takes no space yet.
    fn unwritten(&self) -> u64 {
        self.snapshot_bytes.saturating_sub(self.running.as_ref().map_or(0, SnapshotJob::written))
    }

    fn estimate(&mut self) {
        let bytes = Walk::snapshot_bytes(&self.shared.state.read());
        (self.snapshot_bytes, self.since_estimate) = (bytes * self.file_percent / 100, 0);
    }

    /// Compares the snapshot `name` with its `uncompressed` size.
    fn learn_compression(&mut self, name: &str, uncompressed: u64) {
        if self.settings.snapshot.compression != Compression::None
            && let Ok(len) = self.disk.open(Dir::Snapshots, name).and_then(|file| file.len())
        {
            self.file_percent = (len * 125).div_ceil(uncompressed.max(1)).min(100);
        }
    }

    /// Whether the log may preallocate space now.
    pub fn may_prepare(&mut self, log: &mut TxnLog<D>) -> bool {
        let Some(budget) = self.measure(0) else { return true };
        log.limit_preallocation(unit(budget.space) / 16);
        self.has_preallocated = unit(budget.space) / 16 < budget.room();
        self.has_preallocated
    }

    /// Whether the log since the last snapshot takes too much of its disk.
    pub fn wants_snapshot(&self) -> bool {
        let interval =
            |it: Budget| it.snapshot_interval(self.snapshot_bytes, self.settings.purge_retain);
        self.running.is_none()
            && (self.awaits_snapshot
                || self.budget.is_some_and(|it| interval(it) < self.since_snapshot))
    }

    /// Whether the log may reach the reserve before a paced snapshot is complete.
    fn is_pressed(&self) -> bool {
        let is_pressed = |it: Budget| it.room() / 8 < self.since_snapshot;
        self.settings.purge_retain.is_some() && self.budget.is_some_and(is_pressed)
    }

    /// Registers a periodic snapshot, and limits it to the space that it may take.
    pub fn begin(
        &mut self,
        job: SnapshotJob<D>,
        urgency: Urgency,
    ) -> Result<SnapshotJob<D>, StorageError> {
        self.since_snapshot = 0;
        let mut room = (urgency != Urgency::Regular).then_some(Room { bytes: 0, spare: 0 });
        if let Some((budget, data)) = self.budget.zip(self.data) {
            // Without purges a snapshot frees nothing, so it must not cause refusals.
            let takes_from_log = self.one_volume && self.settings.purge_retain.is_none();
            let spare = if takes_from_log { budget.reserve() } else { unit(data) / 4 };
            let is_awaited = std::mem::take(&mut self.awaits_snapshot);
            let spare = if is_awaited || urgency == Urgency::Rescue { 0 } else { spare };
            if data.free < 4 * (self.snapshot_bytes + self.since_estimate) + unit(data) {
                self.estimate();
                self.make_room(self.snapshot_bytes + 2 * spare)?;
            }
            room = Some(Room { bytes: self.snapshot_bytes, spare });
        }
        Ok(self.running.insert(job.within(room)).clone())
    }

    /// Waits for another interval, because the snapshot that was due cannot be taken. Otherwise
    /// every batch would begin a new log.
    pub fn skip_snapshot(&mut self) {
        self.since_snapshot = 0;
        self.awaits_snapshot = false;
    }

    /// Records the new snapshot `name`, and asks for a purge if the disk needs one.
    pub fn published(&mut self, name: &str, done: &mut impl FnMut(Done<D>)) {
        self.damaged.remove(name);
        let uncompressed = Walk::snapshot_bytes(&self.shared.state.read());
        self.learn_compression(name, uncompressed);
        self.since_purge += self.snapshot_bytes;
        self.data = self.disk.space(Dir::Snapshots);
        let Some(budget) = self.measure(0) else { return };
        let is_due = |space: Space| is_half_full(space) && unit(space) / 4 < self.since_purge;
        if self.settings.purge_retain.is_some()
            && (is_due(budget.space) || self.data.is_some_and(is_due))
        {
            self.since_purge = 0;
            done(Done::PurgeDue);
        }
    }

    /// Makes room for a snapshot that replaces the history.
    pub fn before_install(&mut self) -> Result<(), StorageError> {
        self.since_snapshot = 0;
        self.estimate();
        let Some(data) = self.space(Dir::Snapshots) else { return Ok(()) };
        let wanted = self.snapshot_bytes + unit(data) / 4;
        if data.free < wanted + self.snapshot_bytes {
            // A periodic snapshot belongs to the old history.
            drop(self.running.as_ref().and_then(SnapshotJob::end));
            ballast::release(&self.disk, Dir::Snapshots)?;
            self.disk.wait_for_removals();
        }
        self.make_room(wanted)
    }

    /// Purges until the disk of the snapshots has `wanted` free bytes, as far as that is possible.
    fn make_room(&mut self, wanted: u64) -> Result<(), StorageError> {
        match self.space(Dir::Snapshots) {
            Some(space) if space.free < wanted => {
                self.reclaim(Goal::for_data(space, wanted), &mut |_| Ok(None))
            }
            _ => Ok(()),
        }
    }
}
