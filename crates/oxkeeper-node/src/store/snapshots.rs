//! Decides when the disk queue begins a snapshot, and whether it publishes one.
//!
//! Files that vanish under a running server may be an accident or the first half of a restore. So a
//! deletion never causes a snapshot. Source: `docs/spec/storage-formats.md` 5.2 and 10.14.

use oxkeeper_proto::Zxid;
use oxkeeper_replica::Input;
use oxkeeper_state::Walk;
use oxkeeper_storage::{CompleteSnapshot, Dir, Disk, FileState, Inventory, Roll, StorageError};
use oxkeeper_zab::{HistoryRelation, Input as Z};

use super::{Done, HistoryId, Store};
use crate::snapshot::{FinishedSnapshot, Purpose, SnapshotJob};
use crate::space::Urgency;

/// How often a leader's snapshot is written if its unfinished file is deleted each time.
const INSTALL_ATTEMPTS: usize = 3;

/// The reason for a snapshot in the background. A later variant is allowed in more situations.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Cause {
    /// The start has replayed transactions, and the server is standalone or leads. It needs all
    /// files of the history.
    Start,
    /// The backup or a download needs a snapshot. It needs all files of the history.
    Backup,
    /// The log has grown. As in Apache ZooKeeper, this snapshot is also due after a deletion.
    #[default]
    Growth,
    /// `oxkeeper save` has asked for it. It also makes up for replaced files.
    Operator,
}

/// The snapshots that are running or waiting.
#[derive(Debug, Default)]
pub(super) struct Schedule {
    /// The cause of the running snapshot, or of the last one.
    running: Cause,
    /// The snapshot that must start when the running one ends.
    next: Option<Cause>,
    /// Whether the transactions that the start has replayed still await their snapshot.
    is_due_after_start: bool,
    /// The last zxid before the log was rolled for a snapshot that has not begun yet.
    rolled_at: Option<Zxid>,
}

impl Schedule {
    pub fn new(is_due_after_start: bool) -> Schedule {
        Schedule { is_due_after_start, ..Schedule::default() }
    }
}

impl<D: Disk> Store<D> {
    /// Begins a new log or a snapshot if one is due.
    pub(super) fn roll_if_due(
        &mut self,
        done: &mut impl FnMut(Done<D>),
    ) -> Result<(), StorageError> {
        let has_tree = !self.replacing && !self.reloaded;
        let needs_space = self.space.wants_snapshot() && has_tree;
        let decision = match needs_space {
            true => Roll::LogAndSnapshot,
            false => self.roll.decide(self.log.file_len()),
        };
        if decision != Roll::No {
            self.log.roll()?;
        }
        if decision == Roll::LogAndSnapshot {
            self.restart_interval();
        }
        if self.space.running.is_some() {
            return Ok(());
        }
        if decision == Roll::LogAndSnapshot {
            self.schedule.rolled_at.get_or_insert(self.log.appended());
        }
        if needs_space || has_tree && self.has_applied_rolled_log() {
            self.schedule.rolled_at = None;
            self.begin_snapshot(Cause::Growth, done)
        } else if self.schedule.is_due_after_start && has_tree && self.shared.is_leading() {
            // As in Apache ZooKeeper, a learner takes none, or restarts could fill its disk.
            // The log is not rolled. It began at or before this snapshot, so the two are a whole
            // history even if the tree lags behind the log.
            self.schedule.is_due_after_start = false;
            self.begin_snapshot(Cause::Start, done)
        } else {
            Ok(())
        }
    }

    /// Whether the log was rolled for a snapshot, and the tree has all transactions before the roll.
    ///
    /// The last of them are not committed yet at the roll. Scripts back up only the newest snapshot
    /// and the newest log, and a snapshot that began earlier would leave a gap between the two.
    fn has_applied_rolled_log(&self) -> bool {
        // A truncation may have removed the end of the rolled log.
        let end = self.schedule.rolled_at.map(|zxid| zxid.min(self.log.appended()));
        end.is_some_and(|end| end <= self.shared.state.read().last_zxid())
    }

    /// Begins a snapshot now, or when the running one has ended.
    pub(super) fn want_snapshot(
        &mut self,
        cause: Cause,
        done: &mut impl FnMut(Done<D>),
    ) -> Result<(), StorageError> {
        if self.space.running.is_none() {
            return self.begin_snapshot(cause, done);
        }
        self.schedule.next = self.schedule.next.max(Some(cause));
        Ok(())
    }

    fn begin_snapshot(
        &mut self,
        cause: Cause,
        done: &mut impl FnMut(Done<D>),
    ) -> Result<(), StorageError> {
        if cause == Cause::Operator || self.log.has_lost_open_file() {
            self.check_files_now(done)?;
        }
        let is_unsettled = cause == Cause::Operator && !self.shared.has_role();
        let refusal = if is_unsettled && self.log.has_lost_tail() {
            let reason = "acknowledged transactions are missing from this server's memory too, \
                          so it cannot save them. It gets them from a leader";
            let path = self.disk.path(Dir::Logs, "");
            Some(StorageError::Directory { path, reason: reason.to_owned() })
        } else if is_unsettled && self.reloaded || !self.is_allowed(cause) {
            // After a reload, a member without a role may still have its previous tree.
            None
        } else if let Some(refusal) = self.log.prepare_snapshot()? {
            Some(refusal)
        } else {
            self.schedule.running = cause;
            let urgency = match cause {
                Cause::Growth => Urgency::Regular,
                Cause::Operator if self.log.file_state() != FileState::Intact => Urgency::Rescue,
                _ => Urgency::Optional,
            };
            let mut job = self.snapshot(Purpose::Periodic);
            // The other causes may need a snapshot that is newer than the one of that transaction.
            if matches!(cause, Cause::Start | Cause::Growth) {
                job.name_after_last_transaction();
            }
            done(Done::TakeSnapshot(self.space.begin(job, urgency)?));
            return Ok(());
        };
        if cause == Cause::Growth {
            self.space.skip_snapshot();
        }
        done(Done::NotBegun(refusal));
        Ok(())
    }

    fn is_allowed(&self, cause: Cause) -> bool {
        match cause {
            Cause::Start | Cause::Backup => self.log.may_publish() && self.log.has_whole_history(),
            Cause::Growth => self.log.may_publish(),
            Cause::Operator => {
                self.log.may_publish() || self.log.file_state() == FileState::Replaced
            }
        }
    }

    /// Publishes the result of a snapshot in the background, and begins the next one.
    pub(super) fn end_snapshot(
        &mut self,
        history: HistoryId,
        finished: Option<FinishedSnapshot<D>>,
        done: &mut impl FnMut(Done<D>),
    ) -> Result<(), StorageError> {
        let complete = finished.and_then(FinishedSnapshot::take);
        self.space.running = None;
        if self.log.has_lost_open_file() {
            self.check_files_now(done)?;
        }
        let cause = self.schedule.running;
        let is_current = history == self.history && !self.replacing;
        match complete.filter(|_| is_current && self.is_allowed(cause)) {
            Some(complete) => self.publish(complete, done)?,
            None => done(Done::Outdated),
        }
        // A truncation has ended this snapshot. The start's logs are still needed.
        self.schedule.is_due_after_start |= cause == Cause::Start && !is_current;
        match self.schedule.next.take() {
            Some(cause) => self.begin_snapshot(cause, done),
            None => Ok(()),
        }
    }

    fn publish(
        &mut self,
        complete: CompleteSnapshot<D>,
        done: &mut impl FnMut(Done<D>),
    ) -> Result<(), StorageError> {
        let zxid = complete.zxid();
        match self.log.publish(complete)? {
            Some(name) => self.published(zxid, name, done)?,
            None => done(Done::Outdated),
        }
        Ok(())
    }

    /// Installs the tree in memory as the new history. The replica waits until it is durable.
    pub(super) fn save_snapshot(
        &mut self,
        done: &mut impl FnMut(Done<D>),
    ) -> Result<(), StorageError> {
        self.history.0 += 1;
        self.replacing = false;
        done(Done::SnapshotBegun);
        let mut complete = self.write_for_install()?;
        for _ in 1..INSTALL_ATTEMPTS {
            if !complete.is_in_place() {
                // Dropping it removes the temporary name, which the next attempt uses.
                drop(complete);
                complete = self.write_for_install()?;
            }
        }
        let (zxid, replaced) = (complete.zxid(), self.log.appended());
        let name = self.log.install_snapshot(complete, self.relation)?;
        if replaced != zxid || self.relation != HistoryRelation::Same {
            self.old_proposals.prove_from(zxid);
        }
        self.restart_interval();
        self.published(zxid, name, done)?;
        done(Done::Input(Input::Zab(Z::SnapshotSaved)));
        Ok(())
    }

    fn write_for_install(&self) -> Result<CompleteSnapshot<D>, StorageError> {
        let complete = self.snapshot(Purpose::Install).finish()?;
        Ok(complete.expect("nobody replaces the state while the role waits for its snapshot"))
    }

    fn snapshot(&self, purpose: Purpose) -> SnapshotJob<D> {
        let (disk, shared) = (self.disk.clone(), self.shared.clone());
        SnapshotJob::new(disk, shared, self.settings.snapshot, self.history, purpose)
    }

    /// Counts the log towards the next snapshot from here on.
    fn restart_interval(&mut self) {
        let snapshot_bytes = Walk::snapshot_bytes(&self.shared.state.read());
        self.roll.rolled(snapshot_bytes, (self.random)());
    }

    fn published(
        &mut self,
        zxid: Zxid,
        name: String,
        done: &mut impl FnMut(Done<D>),
    ) -> Result<(), StorageError> {
        log_published(zxid, &name);
        self.schedule.is_due_after_start = false;
        self.schedule.rolled_at.take_if(|rolled_at| *rolled_at <= zxid);
        self.space.published(&name, done);
        // An operator who waits for the snapshot then finds the state that it has led to.
        if self.schedule.running == Cause::Operator || self.log.file_state() != FileState::Intact {
            self.check_files_now(done)?;
        }
        done(Done::Published { zxid, name });
        Ok(())
    }

    fn check_files_now(&mut self, done: &mut impl FnMut(Done<D>)) -> Result<(), StorageError> {
        Inventory::take(&self.disk).map_or(Ok(()), |inventory| self.check_files(&inventory, done))
    }
}

pub(crate) fn log_published(zxid: Zxid, name: &str) {
    // Keep Apache ZooKeeper's wording, because scripts wait for this log line.
    tracing::info!("Snapshotting: {zxid} to {name}");
}
