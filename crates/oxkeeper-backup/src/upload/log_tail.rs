//! Reads the committed transactions that continue a range from the local log.
//!
//! Reporting a gap where there is none costs a snapshot, but missing one would corrupt the backup.
//! So a transaction is returned only if it is certain to follow the one before it.

use oxkeeper_proto::txn::TxnHeader;
use oxkeeper_proto::{Decode, Epoch, Zxid};
use oxkeeper_storage::acknowledged::{self, Found};
use oxkeeper_storage::continuity::{Continuity, PreviousZxids};
use oxkeeper_storage::log_file::{HEADER, put_record};
use oxkeeper_storage::log_reader::log_files;
use oxkeeper_storage::snapshot_reader::snapshot_files;
use oxkeeper_storage::{Disk, LogReader, LogRecord};

use crate::manifest::End;
use crate::{Error, MAX_RECORD_BYTES};

/// The length of a transaction's header: session, cxid, zxid, time and type.
const HEADER_BYTES: usize = 32;

/// How the local history relates to the end of a range.
#[derive(Debug)]
pub(super) enum Tail {
    /// It continues the range.
    Continues(Batch),
    /// It has not reached the end of the range.
    Behind,
    /// The local files do not prove what follows the range.
    Gap,
    /// It has another transaction with the range's last zxid.
    Diverged,
}

/// The next transactions of a range.
#[derive(Debug)]
pub(super) struct Batch {
    /// The transactions as a log file. It is empty if there are none.
    pub log: Vec<u8>,
    /// The zxid of the first one.
    pub first: Zxid,
    /// The latest of their times.
    pub latest_ms: i64,
    /// The end of the range after them.
    pub end: End,
    /// Whether the log has the range's last transaction itself, which proves the same history.
    pub matched: bool,
}

impl Batch {
    fn empty(end: End) -> Batch {
        Batch { log: Vec::new(), first: end.last, latest_ms: 0, end, matched: false }
    }
}

/// Remembers the position in the log between two reads.
#[derive(Debug, Default)]
pub(super) struct LogTail {
    /// The first zxid of a log file, and the offset and zxid of a record in it.
    bookmark: Option<(Zxid, u64, Zxid)>,
    /// An earlier epoch whose records in the log are known to be the committed ones.
    intact_epoch: Option<Epoch>,
}

fn fingerprint(payload: &[u8]) -> u32 {
    crc32fast::hash(&payload[..payload.len().min(HEADER_BYTES)])
}

/// Local facts that tell whether a snapshot from a leader has replaced a part of the history.
struct Evidence {
    previous_zxids: PreviousZxids,
    snapshots: Vec<Zxid>,
}

impl Evidence {
    /// Whether there is a snapshot with `after` < zxid <= `until`.
    fn has_snapshot(&self, after: Zxid, until: Zxid) -> bool {
        self.snapshots.iter().any(|zxid| after < *zxid && *zxid <= until)
    }

    /// Whether there never was such a snapshot. A purge removes the oldest snapshots first, and may
    /// keep their logs for the backup, so only an older snapshot proves that none was removed.
    fn never_had_snapshot(&self, after: Zxid, until: Zxid) -> bool {
        let none_removed = self.snapshots.iter().min().is_none_or(|oldest| *oldest <= after);
        none_removed && !self.has_snapshot(after, until)
    }
}

impl LogTail {
    /// Reads about `max_bytes` of the transactions after `end`, up to `committed`.
    pub fn read<D: Disk>(
        &mut self,
        disk: &D,
        end: End,
        committed: Zxid,
        max_bytes: usize,
    ) -> Result<Tail, Error> {
        if committed < end.last {
            return Ok(Tail::Behind);
        }
        let tail = self.read_from_end(disk, end, committed, max_bytes);
        if tail.is_ok() || end.fingerprint.is_some() {
            return tail;
        }
        // The range ends with a snapshot, so there is no record to compare, and it does not matter
        // whether the log before it is readable.
        if committed <= end.through {
            return Ok(Tail::Continues(Batch::empty(end)));
        }
        match log_files(disk)?.into_iter().find(|(first, _)| first.is_next(end.last)) {
            Some((first, _)) => self.read_from(disk, open(disk, first)?, end, committed, max_bytes),
            None => tail,
        }
    }

    /// Begins to read in the log that holds the range's last transaction.
    fn read_from_end<D: Disk>(
        &mut self,
        disk: &D,
        end: End,
        committed: Zxid,
        max_bytes: usize,
    ) -> Result<Tail, Error> {
        if let Some((file, offset, zxid)) = self.bookmark.take().filter(|it| it.2 <= end.last) {
            // The file may have been replaced, so the bookmark counts only if its record is there.
            let resumed = || -> Result<_, Error> {
                let mut reader = open(disk, end.last)?;
                reader.skip_to(file, offset)?;
                Ok(reader)
            };
            if resumed()?.next_record().is_ok_and(|it| it.is_some_and(|it| it.zxid == zxid)) {
                return self.read_from(disk, resumed()?, end, committed, max_bytes);
            }
        }
        self.read_from(disk, open(disk, end.last)?, end, committed, max_bytes)
    }

    fn read_from<D: Disk>(
        &mut self,
        disk: &D,
        mut reader: LogReader<D>,
        start: End,
        committed: Zxid,
        max_bytes: usize,
    ) -> Result<Tail, Error> {
        let mut scan = Scan::new(disk, start, committed)?;
        while !scan.is_complete() {
            let record = match reader.next_record() {
                Ok(Some(record)) => record,
                Ok(None) => return Ok(scan.finish_at_end_of_log()),
                // The server may be writing the record right now.
                Err(_) if !scan.batch.log.is_empty() => break,
                Err(error) => return Err(error.into()),
            };
            let zxid = record.zxid;
            let bookmark = Some((record.file_zxid, record.offset, zxid));
            scan.is_own = scan.evidence.previous_zxids.has_file(record.file_zxid);
            if zxid <= start.last {
                self.bookmark = bookmark;
                if zxid == start.last && !scan.match_end(&record) {
                    return Ok(Tail::Diverged);
                }
                continue;
            }
            if !scan.is_continued_by(&record) {
                return Ok(scan.finish_at_gap());
            }
            if committed < zxid {
                if committed.counter() == 0 {
                    scan.extend_to_committed();
                }
                break;
            }
            if !scan.is_own && !self.is_committed(disk, zxid, committed, &scan.evidence)? {
                return Ok(scan.finish_at_gap());
            }
            scan.push(&record);
            self.bookmark = bookmark;
            if scan.batch.log.len() >= max_bytes {
                break;
            }
        }
        Ok(Tail::Continues(scan.batch))
    }

    /// Whether the record `zxid` in a log of Apache ZooKeeper is certain to be committed.
    ///
    /// After a SNAP, Apache ZooKeeper keeps its old log, whose end may never have been committed.
    /// The only trace is a snapshot between the end of that epoch and the next record.
    fn is_committed<D: Disk>(
        &mut self,
        disk: &D,
        zxid: Zxid,
        committed: Zxid,
        evidence: &Evidence,
    ) -> Result<bool, Error> {
        if zxid.epoch() == committed.epoch()
            || self.intact_epoch == Some(zxid.epoch())
            || !evidence.has_snapshot(zxid, Zxid(i64::MAX))
        {
            return Ok(true);
        }
        let mut reader = LogReader::new(disk.clone(), zxid, MAX_RECORD_BYTES)?;
        let (mut last, mut next) = (zxid, Zxid(i64::MAX));
        while let Some(record) = reader.next_record()? {
            if record.zxid.epoch() != zxid.epoch() {
                next = record.zxid;
                break;
            }
            last = record.zxid;
        }
        let is_intact = evidence.never_had_snapshot(last, Zxid(next.0 - 1));
        self.intact_epoch = is_intact.then_some(zxid.epoch());
        Ok(is_intact)
    }
}

/// One pass over the log, which collects a batch.
struct Scan {
    evidence: Evidence,
    committed: Zxid,
    /// How far the log must reach. It is read before the records, because the log grows meanwhile.
    durable: Zxid,
    batch: Batch,
    /// Whether the local history is known to have the state at the end of the batch.
    has_end: bool,
    /// Whether Oxkeeper wrote the last record. It removes its logs when they become obsolete.
    is_own: bool,
}

impl Scan {
    fn new<D: Disk>(disk: &D, end: End, committed: Zxid) -> Result<Scan, Error> {
        let snapshots = snapshot_files(disk)?.into_iter().map(|(zxid, _)| zxid).collect();
        let evidence = Evidence { previous_zxids: PreviousZxids::read_current(disk)?, snapshots };
        let durable = match acknowledged::read(disk)? {
            Found::Intact(watermark) => watermark.zxid,
            Found::Missing | Found::Damaged => Zxid::ZERO,
        };
        let batch = Batch::empty(end);
        let has_end = evidence.has_snapshot(Zxid(end.last.0 - 1), end.through);
        Ok(Scan { evidence, committed, durable, batch, has_end, is_own: false })
    }

    /// Whether the batch reaches `committed`, and the log has confirmed or continued the range.
    fn is_complete(&self) -> bool {
        let Batch { end, matched, log, .. } = &self.batch;
        self.committed <= end.through && (*matched || !log.is_empty())
    }

    /// Compares the range's last transaction with its local record. Returns false if they differ.
    fn match_end(&mut self, record: &LogRecord<'_>) -> bool {
        let local = fingerprint(record.payload);
        let uploaded = self.batch.end.fingerprint.replace(local);
        (self.has_end, self.batch.matched) = (true, uploaded.is_some());
        uploaded.is_none_or(|uploaded| uploaded == local)
    }

    /// Whether `record` is certain to be the next transaction after the batch.
    fn is_continued_by(&self, record: &LogRecord<'_>) -> bool {
        let (end, evidence, zxid) = (self.batch.end, &self.evidence, record.zxid);
        let follows_last = match evidence.previous_zxids.continuity(end.last, record) {
            Continuity::Proven => true,
            Continuity::Unproven => self.has_end && evidence.never_had_snapshot(end.through, zxid),
            Continuity::Gap(_) => false,
        };
        end.through < zxid && (follows_last || zxid.is_next(end.through))
    }

    fn push(&mut self, record: &LogRecord<'_>) {
        let (batch, zxid) = (&mut self.batch, record.zxid);
        if batch.log.is_empty() {
            batch.log.extend_from_slice(&HEADER);
            batch.first = zxid;
        }
        put_record(&mut batch.log, record.payload);
        let time_ms = TxnHeader::from_bytes(record.payload).map_or(0, |it| it.time_ms);
        batch.latest_ms = batch.latest_ms.max(time_ms);
        let fingerprint = Some(fingerprint(record.payload));
        batch.end = End { last: zxid, fingerprint, through: zxid };
        self.has_end = true;
    }

    /// Notes that no transaction lies between the batch and `committed`, which begins an epoch.
    fn extend_to_committed(&mut self) {
        self.batch.end.through = self.batch.end.through.max(self.committed);
    }

    /// Returns the transactions before a gap, if there are any. The next read reports the gap.
    fn finish_at_gap(self) -> Tail {
        if self.batch.log.is_empty() { Tail::Gap } else { Tail::Continues(self.batch) }
    }

    /// Handles a log that ends before `committed`. It lags, an epoch has just begun, a snapshot
    /// has replaced the history, or the disk has lost the end of the log.
    fn finish_at_end_of_log(mut self) -> Tail {
        let through = self.batch.end.through;
        let only_apache_logs = self.evidence.previous_zxids == PreviousZxids::default();
        let is_whole = self.durable <= through || only_apache_logs;
        let begins_epoch = self.committed.counter() == 0 && self.has_end && is_whole;
        if self.evidence.has_snapshot(through, self.committed) && !(begins_epoch && self.is_own) {
            return self.finish_at_gap();
        }
        if begins_epoch {
            self.extend_to_committed();
        }
        Tail::Continues(self.batch)
    }
}

/// A reader at the start of the file that would hold the transaction `zxid`.
fn open<D: Disk>(disk: &D, zxid: Zxid) -> Result<LogReader<D>, Error> {
    let from = Zxid(zxid.0.saturating_add(1));
    let mut reader = LogReader::new(disk.clone(), from, MAX_RECORD_BYTES)?;
    reader.include_earlier();
    Ok(reader)
}
