//! The transaction log of a running server: every proposal it has accepted, in zxid order.
//!
//! `append` only buffers; a proposal is durable once `sync` has returned a zxid at or above its own.
//! A process never appends to a file that it found: the first record opens `log.<its zxid>`.
//!
//! A new file is prepared under a temporary name, header and zeros on disk, and renamed when its
//! first record comes. So no crash can leave a log without its header, which Apache cannot start
//! on, nor an empty one.
//!
//! Zeros are written ahead of the records, in small steps: a sync then overwrites bytes that the
//! file system has allocated already and needs no journal commit; and no append waits for the 64
//! MiB that Apache reserves at once. While batches are long there are none: they would double what the disk has
//! to write, and every few batches would make the file longer all the same.

use std::time::Duration;

use oxkeeper_proto::txn::payload_zxid;
use oxkeeper_proto::{Epoch, Zxid};

use crate::HistoryRelation;
use crate::acknowledged::WatermarkWriter;
use crate::continuity::PreviousZxids;
use crate::disk::{Dir, Disk, DiskError, DiskFile};
use crate::epochs::current_epoch;
use crate::error::StorageError;
use crate::installation::Installation;
use crate::log_file::{BATCH_LIMIT, DEFAULT_RECORD_LIMIT, HEADER, RECORD_OVERHEAD, put_record};
use crate::names;
use crate::set_aside::{self, Cause, Replacement};
use crate::snapshot_writer::CompleteSnapshot;
use crate::truncation::{self, Truncated};

/// Zeros are written ahead in steps of this size: a step costs less than half a millisecond more
/// than a sync without one, 4 MiB at once ten.
const PREALLOCATE_STEP: u64 = 256 << 10;
/// Batches that are usually as long as this get no zeros ahead, in bytes.
const LARGE_BATCH: usize = 48 << 10;
/// How far ahead [`TxnLog::prepare`] goes while nobody waits.
const PREALLOCATE_AHEAD: u64 = 4 << 20;
/// A batch buffer that has grown beyond this many bytes is freed after use, so that a burst does not
/// pin memory. Writing so much takes far longer than allocating it again.
const MAX_KEPT_BATCH: usize = 8 << 20;
/// Name of a file that is being prepared.
const SPARE: &str = "tmp-next-log";

/// How the log is written.
#[derive(Clone, Debug)]
pub struct LogOptions {
    /// `preAllocSize` in KiB: upper bound of the zeros written ahead; <= 0: none.
    pub preallocate_kib: i64,
    /// `forceSync`: false acknowledges without a sync, and loses data on a crash. What may be lost is
    /// not noted in the [mark](crate::acknowledged): losing it is what the operator has chosen.
    pub force_sync: bool,
    /// Longest payload accepted, in bytes; what readers accept.
    pub record_limit: usize,
}

impl Default for LogOptions {
    fn default() -> Self {
        LogOptions { preallocate_kib: 65536, force_sync: true, record_limit: DEFAULT_RECORD_LIMIT }
    }
}

/// What a [`TxnLog::sync`] has done.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Synced {
    /// Everything up to this zxid is durable. The zxid the log was opened with, if nothing was
    /// appended since.
    pub zxid: Zxid,
    /// Records of this batch.
    pub records: usize,
    /// Bytes of this batch, without zeros.
    pub bytes: usize,
    /// How long the disk took for fdatasync alone, for `fsync.warningthresholdms`.
    pub took: Duration,
}

/// The log of one server process.
pub struct TxnLog<D: Disk> {
    disk: D,
    options: LogOptions,
    file: Option<Open<D::File>>,
    spare: Option<Open<D::File>>,
    /// Records not yet written, encoded.
    batch: Vec<u8>,
    /// Ends in `batch` of the parts that are written and synced one by one; the last part is open.
    parts: Vec<usize>,
    batch_records: usize,
    /// Bytes of a batch lately: a moving average.
    average_batch: usize,
    /// First zxid in `batch`; names a new file.
    batch_first: Zxid,
    appended: Zxid,
    synced: Zxid,
    watermark: WatermarkWriter<D>,
    previous_zxids: PreviousZxids,
    /// The first failure. Whatever the disk holds after it is unknown, so nothing is tried again.
    poisoned: Option<StorageError>,
}

struct Open<F> {
    file: F,
    /// Where the next record goes.
    position: u64,
    /// Zeros are written up to here.
    zeroed: u64,
}

impl<D: Disk> TxnLog<D> {
    /// A log whose history so far ends with `last`, from [`load`](crate::load::load), behind the
    /// [epochs](crate::EpochFiles::load) of an ensemble member. Opens no log file, but makes the
    /// [mark](crate::acknowledged) say at least `last`, durably: this server will vote with it. (Not
    /// with `forceSync=no`: older files may never have been synced.)
    pub fn open(disk: D, options: LogOptions, last: Zxid) -> Result<Self, StorageError> {
        let mut previous_zxids = PreviousZxids::read(&disk)?.unwrap_or_default();
        previous_zxids.prune(&disk)?;
        set_aside::remove_incomplete(&disk)?;
        let durable = if options.force_sync { last } else { Zxid::ZERO };
        let watermark = WatermarkWriter::open(&disk, durable, current_epoch(&disk)?.unwrap_or(0))?;
        Ok(TxnLog {
            disk,
            options,
            file: None,
            spare: None,
            batch: Vec::new(),
            parts: Vec::new(),
            batch_records: 0,
            average_batch: 0,
            batch_first: last,
            appended: last,
            synced: last,
            watermark,
            previous_zxids,
            poisoned: None,
        })
    }

    /// The last zxid appended, durable or not.
    pub fn appended(&self) -> Zxid {
        self.appended
    }

    /// The last durable zxid. Never above [`TxnLog::appended`].
    pub fn synced(&self) -> Zxid {
        self.synced
    }

    /// Bytes of records (and header) in the present file, for [`RollPolicy`](crate::RollPolicy).
    pub fn file_len(&self) -> u64 {
        self.file.as_ref().map_or(0, |open| open.position)
    }

    /// Queues a payload. Refused, and nothing changed, if the log would get a hole, go backwards,
    /// or have a record that no reader accepts.
    pub fn append(&mut self, zxid: Zxid, payload: &[u8]) -> Result<(), StorageError> {
        self.check_poison()?;
        if payload.len() > self.options.record_limit {
            let limit = self.options.record_limit;
            let reason = format!(
                "its {} bytes exceed the limit of {limit} bytes that follows from jute.maxbuffer",
                payload.len()
            );
            return Err(StorageError::BadRecord { zxid, reason });
        }
        match payload_zxid(payload) {
            Ok(inside) if inside == zxid => {}
            Ok(inside) => {
                let reason = format!("its header has the zxid {inside}");
                return Err(StorageError::BadRecord { zxid, reason });
            }
            Err(error) => {
                return Err(StorageError::BadRecord { zxid, reason: error.to_string() });
            }
        }
        if !zxid.may_follow(self.appended) {
            return Err(StorageError::OutOfOrder { offered: zxid, previous: self.appended });
        }
        if self.batch.is_empty() {
            self.batch_first = zxid;
        }
        let part = self.batch.len() - self.parts.last().copied().unwrap_or(0);
        if part > 0 && part + payload.len() + RECORD_OVERHEAD > BATCH_LIMIT {
            self.parts.push(self.batch.len());
        }
        put_record(&mut self.batch, payload);
        self.batch_records += 1;
        self.appended = zxid;
        Ok(())
    }

    /// Writes all that is queued, in one call (one per 4 MiB), and makes it durable; then notes in the
    /// [mark](crate::acknowledged) that it may be acknowledged.
    ///
    /// After a failure the log is dead: this and every later call returns that failure.
    pub fn sync(&mut self) -> Result<Synced, StorageError> {
        self.check_poison()?;
        let (records, bytes) = (self.batch_records, self.batch.len());
        let mut took = Duration::ZERO;
        if records > 0 {
            took = self.write_batch().map_err(|error| self.poison(error.into()))?;
            self.forget_batch();
            self.synced = self.appended;
        }
        Ok(Synced { zxid: self.synced, records, bytes, took })
    }

    /// Does a little of the work that the next syncs would have to do: prepares a file, or writes
    /// zeros ahead. For moments when nothing is queued; returns false when there is nothing to do.
    pub fn prepare(&mut self) -> Result<bool, StorageError> {
        self.check_poison()?;
        self.prepare_step().map_err(|error| self.poison(error.into()))
    }

    /// Ends the present file, after a sync of what is queued. The next record opens a new one.
    pub fn roll(&mut self) -> Result<Synced, StorageError> {
        let synced = self.sync()?;
        if let Some(Open { file, .. }) = self.file.take()
            && !self.options.force_sync
        {
            // A loss of power may take the end of the history, but not leave a hole before a later file.
            file.sync().map_err(|error| self.poison(error.into()))?;
        }
        Ok(synced)
    }

    /// Everything appended is durable, and is what this server has in the epoch it enters: from here
    /// on no more than that counts as acknowledged.
    pub(crate) fn enter_epoch(&mut self, epoch: Epoch) -> Result<(), StorageError> {
        self.sync()?;
        let known = self.watermark.watermark().zxid.min(self.synced);
        let durable = if self.options.force_sync { self.synced } else { known };
        self.watermark.set(durable, epoch).map_err(|error| self.poison(error.into()))
    }

    /// TRUNC: keeps everything up to and including `zxid`; removes what is newer, logs and
    /// snapshots, after the history has been [set aside](crate::set_aside).
    ///
    /// Refused with [`StorageError::CannotTruncate`], and nothing touched, if no snapshot at or below
    /// `zxid` is left to replay from, or no record of it. Every step is durable before the next,
    /// newest first, so a crash between them leaves a history without holes that the leader cuts
    /// again. Load again afterwards, and open a new log.
    pub fn truncate(
        &mut self,
        zxid: Zxid,
        relation: HistoryRelation,
    ) -> Result<Truncated, StorageError> {
        self.roll()?;
        let limit = self.options.record_limit;
        match truncation::truncate(&self.disk, zxid, limit, relation, &mut self.watermark) {
            Ok(truncated) => {
                self.begin_at(truncated.last);
                self.previous_zxids.prune(&self.disk).map_err(|error| self.poison(error))?;
                Ok(truncated)
            }
            Err(error @ StorageError::CannotTruncate { .. }) => Err(error),
            Err(error) => Err(self.poison(error)),
        }
    }

    /// Gives a snapshot of a state that came from the leader its name, and makes it the whole history:
    /// every other snapshot and every log goes, and this log goes on behind it. Returns the name.
    ///
    /// The old history is [set aside](crate::set_aside) first, unless the snapshot is known to contain
    /// it. If the log ends with the snapshot's zxid, and there is no evidence that the histories
    /// differ, nothing is removed. A crash leaves the old history or the new one, which the next
    /// [`load`](crate::load::load) completes. What was appended and not synced is forgotten.
    pub fn install_snapshot(
        &mut self,
        snapshot: CompleteSnapshot<D>,
        relation: HistoryRelation,
    ) -> Result<String, StorageError> {
        self.check_poison()?;
        let differs =
            self.set_aside_for(&snapshot, relation).map_err(|error| self.poison(error))?;
        let same = snapshot.zxid() == self.synced && self.batch.is_empty() && !differs;
        let installed = if same { self.publish(snapshot) } else { self.replace_history(snapshot) };
        installed.map_err(|error| self.poison(error))
    }

    /// Sets the history aside if need be. Returns whether there is evidence that `snapshot` belongs
    /// to a different history.
    fn set_aside_for(
        &mut self,
        snapshot: &CompleteSnapshot<D>,
        relation: HistoryRelation,
    ) -> Result<bool, StorageError> {
        // An entry shares the bytes of the present file, so later records go into a new one.
        if let Some(open) = self.file.take().filter(|_| !self.options.force_sync) {
            open.file.sync()?;
        }
        let replacement = Replacement {
            cause: Cause::Snap,
            zxid: snapshot.zxid(),
            snapshot: Some(snapshot.temporary_name()),
            relation,
            record_limit: self.options.record_limit,
        };
        Ok(set_aside::keep(&self.disk, &replacement)?.is_some_and(|entry| entry.needs_attention()))
    }

    fn publish(&mut self, snapshot: CompleteSnapshot<D>) -> Result<String, StorageError> {
        let name = snapshot.publish()?;
        self.watermark.set(self.synced, self.watermark.watermark().epoch)?;
        Ok(name)
    }

    fn replace_history(&mut self, snapshot: CompleteSnapshot<D>) -> Result<String, StorageError> {
        let installation = Installation::begin(&self.disk, &snapshot)?;
        let name = snapshot.publish()?;
        self.watermark.set(installation.zxid, self.watermark.watermark().epoch)?;
        installation.finish(&self.disk)?;
        self.previous_zxids = PreviousZxids::default();
        self.begin_at(installation.zxid);
        Ok(name)
    }

    /// The next record follows `last`, in a new file.
    fn begin_at(&mut self, last: Zxid) {
        self.forget_batch();
        self.file = None;
        (self.batch_first, self.appended, self.synced) = (last, last, last);
    }

    fn forget_batch(&mut self) {
        if self.batch.capacity() > MAX_KEPT_BATCH {
            self.batch = Vec::new();
        }
        self.batch.clear();
        self.parts.clear();
        self.batch_records = 0;
    }

    fn check_poison(&self) -> Result<(), StorageError> {
        self.poisoned.clone().map_or(Ok(()), Err)
    }

    fn poison(&mut self, error: StorageError) -> StorageError {
        self.poisoned = Some(error.clone());
        error
    }

    /// Bytes written ahead in one step; 0 if the setting says none.
    fn step(&self) -> u64 {
        u64::try_from(self.options.preallocate_kib)
            .unwrap_or(0)
            .saturating_mul(1024)
            .min(PREALLOCATE_STEP)
    }

    /// Do zeros ahead save more than they cost?
    fn should_preallocate(&self) -> bool {
        self.step() > 0 && self.average_batch < LARGE_BATCH
    }

    fn write_batch(&mut self) -> Result<Duration, DiskError> {
        let mut open = match self.file.take() {
            Some(open) => open,
            None => self.begin_file()?,
        };
        let step = self.step();
        let mut took = Duration::ZERO;
        let (mut start, len) = (0, self.batch.len());
        self.average_batch = (7 * self.average_batch + len.min(PREALLOCATE_STEP as usize)) / 8;
        let should_preallocate = self.should_preallocate();
        self.parts.push(len);
        for end in std::mem::take(&mut self.parts) {
            let new_position = open.position + (end - start) as u64;
            // The last part takes its zeros along in the same write.
            let mut bytes = start..end;
            if end == len && should_preallocate && new_position > open.zeroed {
                let zeroed = new_position.next_multiple_of(step);
                self.batch.resize(end + (zeroed - new_position) as usize, 0);
                open.zeroed = zeroed;
                bytes = start..self.batch.len();
            }
            let bytes = &self.batch[bytes];
            if !self.options.force_sync {
                open.file.write_at(bytes, open.position)?;
            } else if step == 0 {
                open.file.write_at(bytes, open.position)?;
                took += open.file.sync()?;
            } else {
                took += open.file.append_durably(bytes, open.position)?;
            }
            (open.position, start) = (new_position, end);
        }
        self.file = Some(open);
        if self.options.force_sync {
            // Before anybody is told.
            self.watermark.advance(self.appended)?;
        }
        Ok(took)
    }

    /// The prepared file under its real name. One sync of the directory makes that name durable and
    /// what `seams` says of it; without either nothing in the file is acknowledged.
    fn begin_file(&mut self) -> Result<Open<D::File>, DiskError> {
        let open = match self.spare.take() {
            Some(open) => open,
            None => self.make_spare()?,
        };
        self.previous_zxids.begin_file(&self.disk, self.batch_first, self.synced)?;
        self.disk.rename(Dir::Logs, SPARE, &names::log(self.batch_first))?;
        self.disk.sync_dir(Dir::Logs)?;
        Ok(open)
    }

    fn make_spare(&self) -> Result<Open<D::File>, DiskError> {
        let file = self.disk.create(Dir::Logs, SPARE)?;
        let mut bytes = HEADER.to_vec();
        bytes.resize(HEADER.len().max(self.step() as usize), 0);
        file.write_at(&bytes, 0)?;
        file.sync()?;
        Ok(Open { file, position: HEADER.len() as u64, zeroed: bytes.len() as u64 })
    }

    fn prepare_step(&mut self) -> Result<bool, DiskError> {
        let step = self.step();
        let ahead =
            PREALLOCATE_AHEAD.min(u64::try_from(self.options.preallocate_kib).unwrap_or(0) << 10);
        let should_preallocate = self.should_preallocate();
        match &mut self.file {
            None if self.spare.is_none() => self.spare = Some(self.make_spare()?),
            Some(open) if should_preallocate && open.zeroed < open.position + ahead => {
                let from = open.zeroed.max(open.position);
                open.file.zero_durably(from, step as usize)?;
                open.zeroed = from + step;
            }
            _ => return Ok(false),
        }
        Ok(true)
    }
}

#[cfg(test)]
mod tests {
    use oxkeeper_proto::txn::{Payload, Txn, TxnHeader};

    use super::*;
    use crate::MemDisk;

    #[test]
    fn the_batch_buffer_gives_back_the_memory_of_a_burst() {
        let mut log = TxnLog::open(MemDisk::new("a"), LogOptions::default(), Zxid::ZERO).unwrap();
        for zxid in 1..=20 {
            let header = TxnHeader { client_id: 7, cxid: 1, zxid, time_ms: 0, kind: -1 };
            let mut payload = Vec::new();
            Payload { header, txn: Txn::Error(-101), digest: None }.encode(&mut payload);
            payload.resize(1_000_000, 1);
            log.append(Zxid(zxid), &payload).unwrap();
        }
        assert_eq!(log.sync().unwrap().records, 20);
        assert!(log.batch.capacity() <= 8 << 20, "{}", log.batch.capacity());
    }
}
