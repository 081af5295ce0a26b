//! The pace of periodic snapshots, which share the disk and the CPU with the transaction log.
//!
//! Under heavy writes one snapshot follows the other, so together they may take only about a fifth
//! of the time. A small snapshot achieves that with long pauses. A large one would then take half a
//! minute and collect many pre-images. It pauses only briefly, and the next automatic snapshot
//! waits for the time that was saved.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use oxkeeper_node::{FinishedSnapshot, SnapshotJob, SnapshotStep, StepSize};
use oxkeeper_storage::{RealDisk, StorageError};
use parking_lot::Mutex;

use super::DiskStats;
use crate::base::lifecycle::Lifecycle;

/// Number of pieces after which a snapshot counts as large: about 32 MiB.
const SMALL_PIECES: u32 = 128;
/// While the log is written, a long pause is this many times as long as the last piece took.
const LONG_PAUSE_FACTOR: u32 = 4;
/// Longest pause after one piece.
const MAX_PAUSE: Duration = Duration::from_millis(10);
/// How often a waiting snapshot checks whether an operator has asked for it.
const REQUEST_POLL: Duration = Duration::from_millis(20);

/// Writes the periodic snapshots of a server, one at a time. Clones share their state.
#[derive(Clone)]
pub(super) struct Pacer {
    /// The shortest of the long pauses.
    min_pause: Duration,
    /// The earliest start of the next automatic snapshot.
    not_before: Arc<Mutex<Instant>>,
    stats: Arc<DiskStats>,
    lifecycle: Arc<Lifecycle>,
}

impl Pacer {
    pub(super) fn new(
        min_pause: Duration,
        stats: Arc<DiskStats>,
        lifecycle: Arc<Lifecycle>,
    ) -> Pacer {
        Pacer { min_pause, not_before: Arc::new(Mutex::new(Instant::now())), stats, lifecycle }
    }

    /// Waits for the time that the previous snapshot has saved, or until `is_requested` says that
    /// an operator waits for a snapshot. Returns false if the server stops first.
    pub(super) fn wait_for_turn(&self, is_requested: impl Fn() -> bool) -> bool {
        let not_before = *self.not_before.lock();
        while Instant::now() < not_before && !is_requested() {
            if !self.lifecycle.sleep(REQUEST_POLL) {
                return false;
            }
        }
        true
    }

    /// Writes a snapshot. Returns `None` if it was abandoned, or if the server stops first.
    pub(super) fn write(
        &self,
        mut job: SnapshotJob<RealDisk>,
    ) -> Result<Option<FinishedSnapshot<RealDisk>>, StorageError> {
        let logged = || self.stats.sync_processor_request_queued.load(Ordering::Relaxed);
        let mut before = logged();
        let mut pauses = Pauses::new(self.min_pause);
        let complete = loop {
            let begun = Instant::now();
            match job.step(StepSize::DEFAULT)? {
                SnapshotStep::More => {
                    let now = logged();
                    let has_writes = std::mem::replace(&mut before, now) != now;
                    let pause = match job.is_urgent() {
                        true => Duration::ZERO,
                        false => pauses.after_piece(begun.elapsed(), has_writes),
                    };
                    if !self.lifecycle.sleep(pause) {
                        break None;
                    }
                }
                SnapshotStep::Complete(complete) => break Some(complete),
                SnapshotStep::Outdated => break None,
            }
        };
        *self.not_before.lock() = Instant::now() + pauses.saved;
        Ok(complete)
    }
}

/// The pauses of one snapshot.
struct Pauses {
    min_pause: Duration,
    pieces: u32,
    /// By how much the pauses so far were shorter than long ones.
    saved: Duration,
}

impl Pauses {
    fn new(min_pause: Duration) -> Pauses {
        Pauses { min_pause, pieces: 0, saved: Duration::ZERO }
    }

    /// The pause after a piece that took `took`. `has_writes`: the log has grown since the last
    /// one.
    fn after_piece(&mut self, took: Duration, has_writes: bool) -> Duration {
        let yielded = if has_writes { took * LONG_PAUSE_FACTOR } else { Duration::ZERO };
        let long = yielded.min(MAX_PAUSE).max(self.min_pause);
        self.pieces = self.pieces.saturating_add(1);
        let pause = if self.pieces <= SMALL_PIECES { long } else { long.min(took / 2) };
        self.saved += long - pause;
        pause
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MS: Duration = Duration::from_millis(1);

    #[test]
    fn a_small_snapshot_makes_long_pauses_and_does_not_delay_the_next() {
        let mut pauses = Pauses::new(2 * MS);
        assert_eq!(pauses.after_piece(MS, true), 4 * MS);
        assert_eq!(pauses.after_piece(MS, false), 2 * MS);
        assert_eq!(pauses.after_piece(100 * MS, true), MAX_PAUSE);
        assert_eq!(pauses.saved, Duration::ZERO);
    }

    #[test]
    fn a_large_snapshot_is_faster_but_takes_no_larger_share_of_the_time() {
        let mut pauses = Pauses::new(2 * MS);
        let paused: Duration = (0..8_000).map(|_| pauses.after_piece(MS, true)).sum();
        assert!(paused < 8_000 * MS, "{paused:?}");
        assert_eq!(paused + pauses.saved, 4 * 8_000 * MS);
    }

    #[test]
    fn a_requested_snapshot_does_not_wait_for_its_turn() {
        let pacer = Pacer::new(MS, Arc::default(), Arc::new(Lifecycle::new(None)));
        *pacer.not_before.lock() += Duration::from_secs(3600);
        let polls = std::cell::Cell::new(0);
        assert!(pacer.wait_for_turn(|| polls.replace(polls.get() + 1) == 2));
        assert_eq!(polls.get(), 3);
    }
}
