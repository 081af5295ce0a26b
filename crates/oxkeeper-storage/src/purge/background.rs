//! A purge that runs in parallel with the log thread, in small steps.
//!
//! Appends, log rolls and periodic snapshots only add files, so they never conflict with a purge or
//! wait for one. A TRUNC or the installation of a leader's snapshot may remove the snapshots that
//! the purge relies on. The log thread therefore suspends the purge during these two operations,
//! and the purge chooses its files again afterwards.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use super::{Keep, Plan, Purged};
use crate::disk::Disk;
use crate::error::StorageError;
use crate::real_disk::RemovedFile;

/// Starts the purges of a running server, and suspends them while the history is truncated,
/// replaced or loaded. Clones share their state.
#[derive(Clone, Debug)]
pub struct Purger<D> {
    disk: D,
    /// Locked while a purge removes files.
    suspensions: Arc<Mutex<Suspensions>>,
    /// The file that a purge is freeing in steps.
    removed: Arc<Mutex<Option<RemovedFile>>>,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
struct Suspensions {
    /// Number of calls of [`Purger::suspend`] so far.
    count: u64,
    active: bool,
}

impl<D: Disk> Purger<D> {
    /// Creates a purger for `disk`, without any I/O.
    pub fn new(disk: D) -> Self {
        Purger { disk, suspensions: Arc::default(), removed: Arc::default() }
    }

    /// Creates a job that keeps the same files as [`purge`](super::purge). No I/O happens until
    /// [`PurgeJob::step`] is called.
    pub fn job(&self, retain: usize) -> PurgeJob<D> {
        PurgeJob { purger: self.clone(), retain, plan: None, purged: Purged::default() }
    }

    /// Stops all removals until [`Purger::resume`]. It waits for one step at most, and all earlier
    /// removals are durable when it returns. Call it before the history is truncated, replaced or
    /// loaded.
    pub fn suspend(&self) {
        let mut suspensions = self.lock();
        *suspensions = Suspensions { count: suspensions.count + 1, active: true };
    }

    /// Lets purges continue. Do not call this after a TRUNC or SNAP that has failed halfway.
    pub fn resume(&self) {
        self.lock().active = false;
    }

    /// Frees the rest of the file that a suspended purge was freeing in steps.
    pub fn free_removed(&self) {
        self.swap_removed(None);
    }

    fn swap_removed(&self, file: Option<RemovedFile>) -> Option<RemovedFile> {
        std::mem::replace(&mut self.removed.lock().unwrap_or_else(PoisonError::into_inner), file)
    }

    fn lock(&self) -> MutexGuard<'_, Suspensions> {
        self.suspensions.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// The result of [`PurgeJob::step`].
#[derive(Debug, PartialEq, Eq)]
pub enum PurgeStep {
    /// The purge needs another step.
    More,
    /// The purge has ended, and has removed these files.
    Done(Purged),
}

/// A purge in progress. It may be dropped between any two steps.
#[derive(Debug)]
pub struct PurgeJob<D> {
    purger: Purger<D>,
    retain: usize,
    /// The files to remove, and `Purger::suspensions` at planning time, to detect a stale plan.
    plan: Option<(Plan, Suspensions)>,
    purged: Purged,
}

impl<D: Disk> PurgeJob<D> {
    /// Runs one step, which either chooses the files to remove or removes up to `max_files` of
    /// them. Does nothing while purges are suspended.
    ///
    /// # Errors
    ///
    /// Any error ends the job. After a failed sync, the server must stop.
    pub fn step(&mut self, max_files: usize) -> Result<PurgeStep, StorageError> {
        let disk = &self.purger.disk;
        let suspensions = self.purger.lock();
        let now = *suspensions;
        if now.active {
            return Ok(PurgeStep::More);
        }
        if let Some((plan, planned_at)) = &mut self.plan
            && *planned_at == now
            && !plan.has_outdated_pin(disk)?
        {
            plan.removed = self.purger.swap_removed(None);
            plan.remove_some(disk, max_files, &mut self.purged)?;
            let is_done = plan.is_done();
            self.purger.swap_removed(plan.removed.take());
            return Ok(match is_done {
                true => PurgeStep::Done(std::mem::take(&mut self.purged)),
                false => PurgeStep::More,
            });
        }
        // Unlock, so that the log thread does not wait while a large directory is listed.
        drop(suspensions);
        self.plan = match Plan::new(disk, Keep::usual(self.retain), |_| true) {
            Ok(plan) => Some((plan, now)),
            // A concurrent TRUNC or SNAP may have removed a listed file. The next step plans again.
            Err(_) if *self.purger.lock() != now => None,
            Err(error) => return Err(error),
        };
        Ok(PurgeStep::More)
    }
}
