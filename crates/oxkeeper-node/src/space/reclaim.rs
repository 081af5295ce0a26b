//! Frees disk space at once, while the writes wait. With purging off, it does nothing.
//!
//! The steps go from the harmless to the costly, and end as soon as there is enough space:
//!
//! 1. a usual purge, repeated after finishing the snapshot in progress;
//! 2. fewer snapshots than `autopurge.snapRetainCount`, down to one that was read back;
//! 3. a new snapshot, after which the log is not needed;
//! 4. set-aside entries of this ensemble that show no sign of lost writes;
//! 5. the logs that a backup has not uploaded.

use std::cell::RefCell;

use oxkeeper_api::settings::GuardMode;
use oxkeeper_proto::Zxid;
use oxkeeper_replica::guard::Level;
use oxkeeper_storage::purge::{Keep, urgent};
use oxkeeper_storage::snapshot_reader::{Discard, snapshot_files};
use oxkeeper_storage::{
    CompleteSnapshot, Compression, Dir, Disk, HistoryRelation, Purged, Space, StorageError,
    read_snapshot, set_aside,
};

use super::budget::{Budget, unit};
use super::{SpaceKeeper, TARGET};
use crate::snapshot::{Purpose, Room, SnapshotJob, SnapshotSettings};
use crate::store::{HistoryId, log_published};

/// Gives a snapshot its final name, and returns that name unless the snapshot was discarded.
type Publish<'a, D> = dyn FnMut(CompleteSnapshot<D>) -> Result<Option<String>, StorageError> + 'a;

/// The snapshots that may be published outside the order of the disk queue.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Snapshots {
    /// None, because the tree may not belong to the history on disk.
    None,
    /// Those of the tree that has just been loaded.
    AtStart,
    /// Those of this history. An append is unanswered, so a member cannot replace its tree.
    Of(HistoryId),
}

/// The space to free, and the means that are safe now.
#[derive(Clone, Copy, Debug)]
pub(super) struct Goal {
    pub dir: Dir,
    /// The free bytes that are wanted. The log also wants room for the next snapshot on its disk.
    pub wanted: u64,
    /// A costly step is taken only if it frees this many bytes. Otherwise a disk that another
    /// program has filled would lose its older snapshots for nothing.
    pub min_gain: u64,
    /// The last durable zxid.
    pub log_end: Zxid,
    pub is_log_closed: bool,
    pub snapshots: Snapshots,
}

impl Goal {
    /// Makes room for `queued` bytes of the closed log above the floor of `budget`.
    pub fn for_log(
        budget: Budget,
        level: Level,
        queued: u64,
        log_end: Zxid,
        snapshots: Snapshots,
    ) -> Goal {
        Goal {
            dir: Dir::Logs,
            wanted: budget.floor(level) - budget.for_snapshot + queued,

            min_gain: unit(budget.space) / 4,
            log_end,
            is_log_closed: true,
            snapshots,
        }
    }

    /// Makes room on the disk of the snapshots, only by removing files.
    pub fn for_data(space: Space, wanted: u64) -> Goal {
        Goal {
            dir: Dir::Snapshots,
            wanted,

            min_gain: wanted.saturating_sub(space.free).min(unit(space) / 4),
            log_end: Zxid::ZERO,
            is_log_closed: false,
            snapshots: Snapshots::None,
        }
    }

    fn keep(&self, snapshots: usize, pinned_logs: bool) -> Keep {
        Keep { snapshots, pinned_logs, log_end: self.is_log_closed.then_some(self.log_end) }
    }
}

impl<D: Disk> SpaceKeeper<D> {
    pub(super) fn reclaim(
        &mut self,
        goal: Goal,
        publish: &mut Publish<'_, D>,
    ) -> Result<(), StorageError> {
        let Some(retain) = self.settings.purge_retain else { return Ok(()) };
        self.purger.suspend();
        self.purger.free_removed();
        match self.take_steps(goal, Keep::usual(retain).snapshots, publish) {
            // As in any purge, a file that cannot be read or removed does no harm.
            Err(StorageError::Disk(error)) if !error.op.starts_with("sync") => {
                if self.level < Level::Short {
                    tracing::warn!(target: TARGET, %error, "Cannot free disk space");
                }
            }
            result => result?,
        }
        self.purger.resume();
        Ok(())
    }

    fn take_steps(
        &mut self,
        goal: Goal,
        retain: usize,
        publish: &mut Publish<'_, D>,
    ) -> Result<(), StorageError> {
        self.purge(goal.keep(retain, true))?;
        if self.shared.guard.mode() != GuardMode::Enforce || self.is_reached(goal) {
            return Ok(());
        }
        if let (Some(job), Snapshots::Of(history)) = (self.running.clone(), goal.snapshots) {
            match job.history() == history {
                true => self.finish(job, goal, publish)?,
                false => drop(job.end()),
            }
        }
        self.thin_out(goal, retain)?;
        if !self.is_reached(goal) && self.snapshot_helps(goal)? {
            let fits = self.make_room_for_snapshot(retain)?;
            let usual = self.settings.snapshot.compression;
            match (goal.snapshots, fits) {
                (Snapshots::None, true) => {
                    self.awaits_snapshot = true;
                    return Ok(());
                }
                (_, true) => self.write_snapshot(goal, usual, publish)?,
                // It may still fit. Every server reads a snapshot according to its file name.
                (Snapshots::AtStart, false) => {
                    self.write_snapshot(goal, Compression::Gzip, publish)?
                }
                (_, false) => {}
            }
            self.thin_out(goal, retain)?;
        }
        self.remove_set_aside(goal)?;
        if !self.is_reached(goal) && self.purge_helps(goal, false)? {
            let logs = self.purge(goal.keep(1, false))?.logs.len();
            if logs > 0 {
                tracing::warn!(
                    target: TARGET,
                    "Purged {logs} transaction logs that the backup may not have uploaded, because \
                     the disk is almost full. Unless another member has them, the backup will have \
                     a gap and restart with a snapshot"
                );
            }
        }
        Ok(())
    }

    fn is_reached(&self, goal: Goal) -> bool {
        self.disk.wait_for_removals();
        let snapshot = if goal.dir == Dir::Logs && self.one_volume { self.unwritten() } else { 0 };
        self.disk.space(goal.dir).is_none_or(|space| goal.wanted + snapshot <= space.free)
    }

    fn purge(&mut self, keep: Keep) -> Result<Purged, StorageError> {
        let (disk, limit) = (&self.disk, self.settings.load.options.record_limit);
        let damaged = RefCell::new(&mut self.damaged);
        urgent::purge(disk, keep, |name| {
            if damaged.borrow().contains(name) {
                return false;
            }
            let read = read_snapshot(disk, name, &mut Discard, limit);
            if let Err(StorageError::Snapshot { .. }) = read {
                damaged.borrow_mut().insert(name.to_owned());
            }
            read.is_ok()
        })
    }

    /// Whether enough would be freed by keeping only the newest snapshot.
    fn purge_helps(&self, goal: Goal, keeps_pinned: bool) -> Result<bool, StorageError> {
        let Some((newest, _)) = snapshot_files(&self.disk)?.into_iter().next() else {
            return Ok(false);
        };
        let keep = goal.keep(1, keeps_pinned);
        Ok(goal.min_gain <= urgent::bytes_before(&self.disk, goal.dir, newest, keep)?)
    }

    /// Keeps as many snapshots as `goal` allows, but no more than `retain`.
    fn thin_out(&mut self, goal: Goal, retain: usize) -> Result<(), StorageError> {
        self.purge(goal.keep(retain, true))?;
        if self.is_reached(goal) || !self.purge_helps(goal, true)? {
            return Ok(());
        }
        let (mut kept, mut removed) = (snapshot_files(&self.disk)?.len().min(retain), 0);
        while 1 < kept && !self.is_reached(goal) {
            kept -= kept.div_ceil(8);
            removed += self.purge(goal.keep(kept, true))?.snapshots.len();
        }
        if 0 < removed && kept < self.fewest_kept {
            self.fewest_kept = kept;
            tracing::warn!(
                target: TARGET,
                "The disk of {} has room for only {kept} of the {retain} snapshots of \
                 autopurge.snapRetainCount and their logs, so older ones were purged. No data is \
                 lost. Enlarge the disk; see \"Sizing\" in the manual",
                self.disk.path(goal.dir, "")
            );
        }
        Ok(())
    }

    /// Whether a snapshot of the tree would free clearly more than it takes.
    fn snapshot_helps(&mut self, goal: Goal) -> Result<bool, StorageError> {
        self.estimate();
        let zxid = self.shared.state.read().last_zxid();
        let snapshots = snapshot_files(&self.disk)?;
        let newest = snapshots.iter().find(|(_, name)| !self.damaged.contains(name));
        let newest = newest.map_or(Zxid::ZERO, |(zxid, _)| *zxid);
        let bytes = |zxid| urgent::bytes_before(&self.disk, goal.dir, zxid, goal.keep(1, false));
        let cost = if self.one_volume { self.snapshot_bytes } else { 0 };
        Ok(goal.dir == Dir::Logs
            && newest < zxid
            && bytes(newest)? + cost + goal.min_gain <= bytes(zxid)?)
    }

    /// Returns whether the next snapshot fits.
    fn make_room_for_snapshot(&mut self, retain: usize) -> Result<bool, StorageError> {
        let Some(data) = self.disk.space(Dir::Snapshots) else { return Ok(true) };
        let goal = Goal::for_data(data, self.unwritten());
        self.thin_out(goal, retain)?;
        self.remove_set_aside(goal)?;
        Ok(self.is_reached(goal))
    }

    fn write_snapshot(
        &mut self,
        goal: Goal,
        compression: Compression,
        publish: &mut Publish<'_, D>,
    ) -> Result<(), StorageError> {
        let settings = SnapshotSettings { compression, ..self.settings.snapshot };
        self.since_snapshot = 0;
        let (disk, shared) = (self.disk.clone(), self.shared.clone());
        let job = SnapshotJob::new(disk, shared, settings, HistoryId::default(), Purpose::Periodic);
        self.finish(job.within(Some(Room { bytes: 0, spare: 0 })), goal, publish)
    }

    /// Finishes `job`, and publishes the snapshot if it continues the history on disk.
    fn finish(
        &mut self,
        job: SnapshotJob<D>,
        goal: Goal,
        publish: &mut Publish<'_, D>,
    ) -> Result<(), StorageError> {
        let Some(complete) = job.finish()? else { return Ok(()) };
        // A member with a slow disk applies transactions before it has logged them. Any other tree
        // that is ahead of the log may be a restored one, or may need newer epoch files.
        let zxid = complete.zxid();
        let continues =
            zxid <= goal.log_end || self.is_member && zxid.epoch() == goal.log_end.epoch();
        if continues && let Some(name) = publish(complete)? {
            log_published(zxid, &name);
            self.damaged.remove(&name);
        }
        Ok(())
    }

    fn remove_set_aside(&self, goal: Goal) -> Result<(), StorageError> {
        for entry in set_aside::list(&self.disk)? {
            let is_routine = !entry.needs_attention() && entry.relation == HistoryRelation::Same;
            if is_routine && goal.min_gain <= entry.bytes && !self.is_reached(goal) {
                set_aside::remove(&self.disk, entry.number)?;
                tracing::warn!(
                    target: TARGET,
                    "Removed set-aside entry {} (history up to {}), because the disk is almost \
                     full and {}",
                    entry.number,
                    entry.last,
                    entry.reason()
                );
            }
        }
        Ok(())
    }
}
