//! The purge thread, which removes old snapshots and logs without delaying the log thread.

use std::sync::Arc;
use std::sync::mpsc::{Receiver, RecvTimeoutError};
use std::time::{Duration, Instant};

use oxkeeper_storage::{DiskError, PurgeJob, PurgeStep, Purged, Purger, RealDisk, StorageError};

use super::DiskSettings;
use crate::base::lifecycle::Lifecycle;

/// The target of this module's log lines, which log filters may name.
const TARGET: &str = "oxkeeper_server::driver::disk";
/// Maximum number of files removed in one step. A TRUNC or SNAP waits for the step in progress.
const MAX_STEP_FILES: usize = 64;
/// Shortest pause after a step, so that a suspended purge does not spin.
const MIN_PAUSE: Duration = Duration::from_millis(1);
/// Longest pause after a step.
const MAX_PAUSE: Duration = Duration::from_millis(100);

/// Starts the thread that purges at once, and then at the configured interval or when `due`
/// receives a message. The thread ends when the sender is dropped.
pub(super) fn schedule(
    purger: Purger<RealDisk>,
    settings: DiskSettings,
    due: Receiver<()>,
    lifecycle: &Arc<Lifecycle>,
) -> std::io::Result<()> {
    if settings.purge_interval.is_zero() {
        tracing::info!(
            target: "oxkeeper_server::server",
            "Purge task is not scheduled. Old snapshots and transaction logs accumulate unless \
             you set autopurge.purgeInterval or run `oxkeeper purge`"
        );
        return Ok(());
    }
    let server = lifecycle.clone();
    lifecycle.spawn("purge", move || {
        loop {
            match run_paced(purger.job(settings.purge_retain), &server) {
                Ok(Some(purged)) => log_result(Ok(purged)),
                Ok(None) => return,
                // A file that cannot be read or removed does no harm until the next purge.
                Err(StorageError::Disk(error)) if !error.op.starts_with("sync") => {
                    log_result(Err(error));
                }
                Err(error) => return server.fail(error),
            }
            if due.recv_timeout(settings.purge_interval) == Err(RecvTimeoutError::Disconnected) {
                return;
            }
        }
    })
}

/// Runs `job`, and pauses after each step for as long as the step took, which leaves half of the
/// disk's time to the log. Returns `None` if the server stops or fails first.
fn run_paced(
    mut job: PurgeJob<RealDisk>,
    lifecycle: &Lifecycle,
) -> Result<Option<Purged>, StorageError> {
    while lifecycle.failure().is_none() {
        let begun = Instant::now();
        if let PurgeStep::Done(purged) = job.step(MAX_STEP_FILES)? {
            return Ok(Some(purged));
        }
        if !lifecycle.sleep(begun.elapsed().clamp(MIN_PAUSE, MAX_PAUSE)) {
            break;
        }
    }
    Ok(None)
}

/// Logs how a purge has ended.
fn log_result(result: Result<Purged, DiskError>) {
    match result {
        Ok(purged) => tracing::info!(
            target: TARGET,
            snapshots = purged.snapshots.len(),
            logs = purged.logs.len(),
            "Finished purging old snapshots and transaction logs"
        ),
        Err(error) => tracing::warn!(
            target: TARGET,
            %error,
            "Cannot purge old snapshots and transaction logs. The server will try again after \
             autopurge.purgeInterval; watch the free disk space"
        ),
    }
}
