//! Prepares space for the transaction log, in jobs that run on another thread.
//!
//! A flush that extends a file waits for the file system's journal, which takes two more device
//! writes in series. A flush that overwrites zeros is one device write. So the log keeps zeros after
//! its last record, and the next file is created before its first record arrives.
//!
//! At most one job exists at a time, and it owns its range of the file. The log calls
//! `Preallocator::finish` before it writes there, and `Preallocator::cancel` before it closes the
//! file. Zeros therefore never overwrite a record, and a closed file never changes.

use std::ops::Range;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use crate::direct_file::BLOCK;
use crate::disk::{Dir, Disk, DiskError, DiskFile, Link};
use crate::log_file::HEADER;

/// Temporary name of the next log file, until its first record is written.
pub(crate) const SPARE: &str = "tmp-next-log";
/// The log keeps zeros for this many average batches, and extends them when half are used. A flush
/// that overlaps with an extension waits for it, so extensions must be rare, but also short.
const BATCHES_AHEAD: u64 = 32;
/// Bytes of zeros that the log keeps even for tiny batches. A new file begins with half as many.
const MIN_AHEAD: u64 = 512 << 10;
/// Maximum bytes of zeros after the last record. A longer extension would delay flushes for long.
const MAX_AHEAD: u64 = 4 << 20;
/// Zeros pay only if the disk writes them this many times as fast as the log grows.
const MIN_SPEED_RATIO: u64 = 4;
/// While zeros do not pay, they get one part in this many of the time, to measure the disk again.
const RETRY_RATIO: u64 = 32;

/// A log file that is being written.
pub(crate) struct OpenLog<F> {
    pub file: Arc<F>,
    /// Where the next record goes.
    pub position: u64,
    /// The file offset at which the preallocated zeros end.
    pub zeroed: u64,
}

/// A job that creates the next log file, or extends the zeros of the current one.
///
/// Run it on another thread. If the log needs the result first, it runs the job itself.
pub struct Preallocation<D: Disk>(Arc<Mutex<Progress<D>>>);

enum Progress<D: Disk> {
    Due(Task<D>),
    Done(Result<Prepared<D::File>, DiskError>),
    Ended,
}

enum Task<D: Disk> {
    Spare { disk: D, len: u64 },
    Zeros { file: Arc<D::File>, range: Range<u64> },
}

enum Prepared<F> {
    Spare(OpenLog<F>),
    Zeros { range: Range<u64>, took: Duration },
}

impl<D: Disk> std::fmt::Debug for Preallocation<D> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Preallocation").finish_non_exhaustive()
    }
}

impl<D: Disk> Preallocation<D> {
    /// Does the job, unless it is done or cancelled. A later call of the log reports a failure.
    pub fn run(&self) {
        let mut progress = self.lock();
        *progress = match std::mem::replace(&mut *progress, Progress::Ended) {
            Progress::Due(Task::Spare { disk, len }) => {
                Progress::Done(create_spare(&disk, len).map(Prepared::Spare))
            }
            Progress::Due(Task::Zeros { file, range }) => {
                let took = file.zero_durably(range.start, (range.end - range.start) as usize);
                Progress::Done(took.map(|took| Prepared::Zeros { range, took }))
            }
            over => over,
        };
    }

    fn lock(&self) -> MutexGuard<'_, Progress<D>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn is_done(&self) -> bool {
        self.0.try_lock().is_ok_and(|progress| matches!(*progress, Progress::Done(_)))
    }

    /// Waits for the job if it is running, and keeps it from running later. Returns its result.
    fn end(self) -> Result<Option<Prepared<D::File>>, DiskError> {
        match std::mem::replace(&mut *self.lock(), Progress::Ended) {
            Progress::Done(result) => result.map(Some),
            Progress::Due(_) | Progress::Ended => Ok(None),
        }
    }
}

/// Creates a durable file of `len` bytes that has only the header and zeros.
fn create_spare<D: Disk>(disk: &D, len: u64) -> Result<OpenLog<D::File>, DiskError> {
    let file = disk.create(Dir::Logs, SPARE)?;
    let mut bytes = HEADER.to_vec();
    bytes.resize(HEADER.len().max(len as usize), 0);
    file.write_at(&bytes, 0)?;
    file.sync()?;
    Ok(OpenLog { file: Arc::new(file), position: HEADER.len() as u64, zeroed: bytes.len() as u64 })
}

/// Decides when a log gets a [`Preallocation`], and takes its result.
pub(crate) struct Preallocator<D: Disk> {
    disk: D,
    /// The bytes of zeros that the settings allow. Zero turns the extensions off.
    configured: u64,
    /// The bytes of zeros that the free space allows.
    pub limit: u64,
    /// The moving average of the bytes of a batch.
    average_batch: u64,
    spare: Option<OpenLog<D::File>>,
    /// The job that was handed out, and the offset from which it owns the current file.
    job: Option<(Preallocation<D>, u64)>,
    pace: Pace,
}

impl<D: Disk> Preallocator<D> {
    pub fn new(disk: D, configured: u64) -> Self {
        let pace = Pace::default();
        Preallocator {
            disk,
            configured,
            limit: u64::MAX,
            average_batch: 0,
            spare: None,
            job: None,
            pace,
        }
    }

    /// Whether the log keeps zeros after its records.
    pub fn is_on(&self) -> bool {
        self.configured > 0
    }

    /// Records that a batch of this many bytes was written.
    pub fn logged(&mut self, bytes: u64) {
        self.average_batch = (7 * self.average_batch + bytes) / 8;
        self.pace.logged += bytes;
    }

    /// The bytes of zeros that should follow the last record.
    fn ahead(&self) -> u64 {
        let wanted = (BATCHES_AHEAD * self.average_batch).clamp(MIN_AHEAD, MAX_AHEAD);
        wanted.min(self.configured).min(self.limit)
    }

    fn spare_len(&self) -> u64 {
        self.ahead().min(MIN_AHEAD / 2)
    }

    /// Whether [`Self::next_job`] would return a job. `open` is the current file.
    pub fn is_due(&self, open: Option<&OpenLog<D::File>>, now: Duration) -> bool {
        let lacks_zeros = |open: &OpenLog<_>| open.zeroed < open.position + self.ahead() / 2;
        self.job.is_none()
            && match open {
                None => self.spare.is_none(),
                Some(open) => self.is_on() && lacks_zeros(open) && self.pace.allows(now),
            }
    }

    pub fn next_job(
        &mut self,
        open: Option<&OpenLog<D::File>>,
        now: Duration,
    ) -> Option<Preallocation<D>> {
        if !self.is_due(open, now) {
            return None;
        }
        let (task, from) = match open {
            None => (Task::Spare { disk: self.disk.clone(), len: self.spare_len() }, 0),
            Some(open) => {
                // An append pads its last block, so the range begins with a whole one.
                let from = open.zeroed.max(open.position).next_multiple_of(BLOCK as u64);
                let to = (open.position + self.ahead()).next_multiple_of(BLOCK as u64);
                if to <= from {
                    return None;
                }
                self.pace.begin(now, to - from);
                (Task::Zeros { file: open.file.clone(), range: from..to }, from)
            }
        };
        let progress = Arc::new(Mutex::new(Progress::Due(task)));
        self.job = Some((Preallocation(progress.clone()), from));
        Some(Preallocation(progress))
    }

    /// Takes the result of the job if it is done. Never waits.
    pub fn poll(&mut self, open: Option<&mut OpenLog<D::File>>) -> Result<(), DiskError> {
        match &self.job {
            Some((job, _)) if job.is_done() => self.cancel(open),
            _ => Ok(()),
        }
    }

    /// Completes the job if it owns a part of `open` before the offset `end`.
    pub fn finish(&mut self, open: &mut OpenLog<D::File>, end: u64) -> Result<(), DiskError> {
        match &self.job {
            Some((job, from)) if *from < end => {
                job.run();
                self.cancel(Some(open))
            }
            _ => self.poll(Some(open)),
        }
    }

    /// Ends the job. Waits for it if it is running, and takes its result if it has one.
    pub fn cancel(&mut self, open: Option<&mut OpenLog<D::File>>) -> Result<(), DiskError> {
        let Some((job, _)) = self.job.take() else { return Ok(()) };
        match job.end()? {
            Some(Prepared::Spare(spare)) => self.spare = Some(spare),
            Some(Prepared::Zeros { range, took }) => {
                open.expect("a file stays open until its job has ended").zeroed = range.end;
                self.pace.measured(took);
            }
            None => {}
        }
        Ok(())
    }

    /// Returns the file [`SPARE`]. Creates it if no job has, or if it was deleted or replaced
    /// since.
    pub fn take_spare(&mut self) -> Result<OpenLog<D::File>, DiskError> {
        self.cancel(None)?;
        let is_there =
            |it: &OpenLog<_>| Link::of(&self.disk, Dir::Logs, SPARE, &*it.file) == Link::Same;
        let spare = self.spare.take().filter(is_there);
        spare.map_or_else(|| create_spare(&self.disk, self.spare_len()), Ok)
    }
}

impl<D: Disk> Drop for Preallocator<D> {
    fn drop(&mut self) {
        // The next log of this directory must not find a job running. No record depends on it.
        drop(self.job.take().map(|(job, _)| job.end()));
    }
}

/// Stops the zeros near the throughput of the volume, where they would take half of it.
#[derive(Debug, Default)]
struct Pace {
    /// When the last extension began, and its bytes.
    began: Duration,
    bytes: u64,
    /// The bytes of records since then.
    logged: u64,
    /// The seconds per byte of the last two extensions. The faster one counts, so that one stall of
    /// the disk does not stop the zeros.
    costs: [f64; 2],
}

impl Pace {
    fn begin(&mut self, now: Duration, bytes: u64) {
        (self.began, self.bytes, self.logged) = (now, bytes, 0);
    }

    fn measured(&mut self, took: Duration) {
        self.costs = [took.as_secs_f64() / self.bytes as f64, self.costs[0]];
    }

    fn allows(&self, now: Duration) -> bool {
        let bytes = (MIN_SPEED_RATIO * self.logged).min(RETRY_RATIO * self.bytes);
        let cost = self.costs[0].min(self.costs[1]);
        cost * bytes as f64 <= now.saturating_sub(self.began).as_secs_f64()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MB: u64 = 1_000_000;

    /// Logs `rate` MB/s for a minute on a disk that writes zeros at 100 MB/s, but stalls for 5 s in
    /// its tenth extension. Returns the zeros in percent of the log.
    fn zeros_percent(rate: u64) -> u64 {
        let (mut pace, mut extensions, mut left) = (Pace::default(), 0, 0_u64);
        for now in (0..60_000).map(Duration::from_millis) {
            pace.logged += rate * MB / 1000;
            left = left.saturating_sub(rate * MB / 1000);
            if left < 2 * MB && pace.allows(now) {
                (extensions, left) = (extensions + 1, left + 2 * MB);
                pace.begin(now, 2 * MB);
                pace.measured(Duration::from_millis(if extensions == 10 { 5000 } else { 20 }));
            }
        }
        100 * extensions * 2 / (60 * rate)
    }

    #[test]
    fn a_log_far_below_the_throughput_of_its_disk_always_has_zeros() {
        assert!(zeros_percent(5) >= 100 && zeros_percent(20) >= 100);
    }

    #[test]
    fn a_log_near_the_throughput_of_its_disk_gets_few_zeros() {
        assert!((1..=7).contains(&zeros_percent(50)), "{}", zeros_percent(50));
        assert!((1..=4).contains(&zeros_percent(100)), "{}", zeros_percent(100));
    }
}
