//! Applies the log on top of a snapshot, and checks it for missing transactions.
//!
//! The [continuity rule](crate::continuity) cannot always rule out a gap at a change of epoch. The
//! replay then checks the tree digests from the new epoch's first record on. If they are also
//! inconclusive, the record is accepted as in Apache ZooKeeper, and the possible gap is recorded.
//! A later match excuses a mismatch, because Apache ZooKeeper logs a wrong digest for some requests.

use std::collections::VecDeque;
use std::ops::ControlFlow;

use bytes::Bytes;
use oxkeeper_proto::snapshot::{Database, DigestCheck};
use oxkeeper_proto::txn::{Payload, TxnHeader};
use oxkeeper_proto::{DecodeError, Zxid};

use crate::continuity::{Continuity, PreviousZxids};
use crate::disk::{Dir, Disk};
use crate::error::{HoleEvidence, LogProblem, StorageError};
use crate::load::{LoadOptions, LoggedTxn};
use crate::log_batch::{Batch, for_each_batch};
use crate::log_reader::{LogReader, LogRecord};
use crate::tail;

/// Number of transactions whose znodes the database may prefetch together.
const PREFETCH_COUNT: usize = 64;
/// Maximum number of transactions applied after the target zxid; see [`Until::overshot`].
const PROOF_TRANSACTIONS: u8 = 2;
/// Fewer than [`LoadOptions::recent`] transactions are kept if they total more bytes than this.
const MAX_RECENT_BYTES: usize = 8 << 20;

/// The target zxid of [`load_until`](crate::load::load_until), and what the replay found after it.
#[derive(Debug)]
pub struct Until {
    zxid: Zxid,
    /// Whether the database is at exactly `zxid`.
    is_reached: bool,
    /// The first transaction after the target zxid, or `None` if the replay saw none.
    pub next: Option<TxnHeader>,
    /// The number of transactions applied after the target zxid. If the target lies between two
    /// epochs, the replay continues into the new epoch, whose digests can reveal that the end of
    /// the old epoch is missing. If this is not 0, the caller must load the database again.
    pub overshot: u8,
}

impl Until {
    /// Ends a replay after the transaction `zxid`.
    pub fn new(zxid: Zxid) -> Until {
        Until { zxid, is_reached: false, next: None, overshot: 0 }
    }

    /// Records `header` as the next transaction. Returns true if the replay must stop before it.
    fn stops_at(&mut self, header: TxnHeader) -> bool {
        if header.zxid <= self.zxid.0 {
            self.is_reached = header.zxid == self.zxid.0;
            return false;
        }
        self.next.get_or_insert(header);
        let stops = self.is_reached || self.overshot == PROOF_TRANSACTIONS;
        self.overshot += u8::from(!stops);
        stops
    }
}

/// A change of epoch at which transactions may be missing.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Unproven {
    /// The last zxid of the old epoch.
    pub before: Zxid,
    /// The first zxid of the new epoch.
    pub after: Zxid,
}

/// The state of a replay.
pub(crate) struct Replay<'a> {
    options: &'a LoadOptions,
    previous_zxids: PreviousZxids,
    /// The zxids of the newer snapshots that were skipped.
    snapshots: Vec<Zxid>,
    /// Last zxid of the history so far.
    pub last: Zxid,
    /// Whether the replay has stopped at its target zxid, before the end of the log.
    pub stopped: bool,
    /// Number of transactions applied.
    pub replayed: u64,
    /// The total size of the applied transactions.
    pub replayed_bytes: u64,
    /// The log is proven to be complete from this zxid to `last`.
    pub contiguous_from: Zxid,
    /// The first change of epoch at which a gap could not be ruled out.
    pub unproven: Option<Unproven>,
    /// Whether a change of epoch stays unproven, even if the next digest matches.
    has_lasting_doubt: bool,
    /// Whether the last compared digest matched the tree. The snapshot's own counts as the first.
    digests_agree: bool,
    /// A possible gap before a new epoch. A matching digest clears it. It is an error if the
    /// replay ends after a mismatch.
    suspected_hole: Option<StorageError>,
    /// The most recent batches. Their first `recent_skipped` records precede a possible gap.
    recent: VecDeque<Batch>,
    recent_skipped: usize,
    pub warnings: Vec<String>,
}

impl<'a> Replay<'a> {
    /// Starts after the snapshot at `last`. `snapshots` has the zxids of newer, skipped snapshots.
    pub fn new(
        options: &'a LoadOptions,
        previous_zxids: PreviousZxids,
        last: Zxid,
        snapshots: Vec<Zxid>,
    ) -> Self {
        Replay {
            options,
            previous_zxids,
            snapshots,
            last,
            stopped: false,
            replayed: 0,
            replayed_bytes: 0,
            contiguous_from: last,
            unproven: None,
            has_lasting_doubt: false,
            digests_agree: false,
            suspected_hole: None,
            recent: VecDeque::new(),
            recent_skipped: 0,
            warnings: Vec::new(),
        }
    }

    /// Applies the records of `reader` up to `until`.
    pub fn run<D: Disk>(
        &mut self,
        disk: &D,
        reader: &mut LogReader<D>,
        database: &mut impl Database,
        until: &mut Until,
    ) -> Result<(), StorageError> {
        self.digests_agree = database.has_confirmed_digest();
        until.is_reached = self.last == until.zxid;
        let replayed = for_each_batch(reader, |batch| {
            let mut payloads = Vec::with_capacity(PREFETCH_COUNT);
            for first in (0..batch.len()).step_by(PREFETCH_COUNT) {
                payloads.clear();
                let records = batch.records(first).take(PREFETCH_COUNT);
                payloads.extend(records.map(|record| Payload::decode(record.payload)));
                self.apply_some(disk, (&batch, first), &payloads, database, until)?;
                if self.stopped {
                    return Ok(ControlFlow::Break(()));
                }
            }
            self.remember(batch);
            Ok(ControlFlow::Continue(()))
        });
        self.check_suspected_hole().and(replayed)
    }

    /// Fails if the digests have differed since a possible gap.
    fn check_suspected_hole(&mut self) -> Result<(), StorageError> {
        self.suspected_hole.take_if(|_| !self.digests_agree).map_or(Ok(()), Err)
    }

    /// Applies `payloads`, which are the decoded records of `batch` from index `first` on.
    fn apply_some<D: Disk>(
        &mut self,
        disk: &D,
        (batch, first): (&Batch, usize),
        payloads: &[Result<Payload<'_>, DecodeError>],
        database: &mut impl Database,
        until: &mut Until,
    ) -> Result<(), StorageError> {
        database.expect(&mut payloads.iter().flatten());
        for ((payload, record), number) in payloads.iter().zip(batch.records(first)).zip(first..) {
            let record = &record;
            let is_proven = match self.previous_zxids.continuity(self.last, record) {
                Continuity::Proven => true,
                Continuity::Unproven => false,
                Continuity::Gap(known) => {
                    let evidence = known.map_or(HoleEvidence::Zxids, HoleEvidence::Known);
                    return Err(hole(record, self.last, evidence));
                }
            };
            if payload.as_ref().is_ok_and(|payload| until.stops_at(payload.header)) {
                self.stopped = true;
                break;
            }
            let digest = self.apply(record, payload, database)?;
            if !is_proven && !self.prove_epoch_change(disk, record, digest)? {
                self.recent.clear();
                self.recent_skipped = number;
            }
            if digest != DigestCheck::NotCompared {
                self.digests_agree = digest == DigestCheck::Equal;
                self.suspected_hole.take_if(|_| self.digests_agree);
                // A gap whose changes are all overwritten later looks like a wrong digest.
                self.has_lasting_doubt |= self.suspected_hole.is_some();
                self.unproven.take_if(|_| !self.has_lasting_doubt);
                // A match after the target does not confirm the tree at the target.
                if until.overshot > 0 {
                    self.check_suspected_hole()?;
                }
            }
            self.last = record.zxid;
            self.replayed += 1;
            self.replayed_bytes += record.payload.len() as u64;
        }
        Ok(())
    }

    fn apply(
        &mut self,
        record: &LogRecord<'_>,
        payload: &Result<Payload<'_>, DecodeError>,
        database: &mut impl Database,
    ) -> Result<DigestCheck, StorageError> {
        let problem = |problem| {
            let (file, offset) = (record.file.to_owned(), record.offset);
            StorageError::Log { file, offset, problem }
        };
        match payload {
            Ok(payload) => database
                .apply(payload, record.payload)
                .map_err(|reason| problem(LogProblem::Apply(reason))),
            Err(error) if is_lone_check(error) && self.options.skip_lone_checks => {
                self.warnings.push(format!(
                    "Skipped transaction {} ({}, byte {}) because oxkeeper.skipLoneChecks=true is \
                     set. It is a check outside of a multi, which changes no data.",
                    record.zxid, record.file, record.offset
                ));
                Ok(DigestCheck::NotCompared)
            }
            Err(error) if is_lone_check(error) => Err(problem(LogProblem::LoneCheck)),
            Err(error) => Err(problem(LogProblem::Record(error.clone()))),
        }
    }

    /// Checks for a gap before `record`, which begins an epoch and has just been applied. Returns
    /// true if its digest rules out a gap, and false if undecided. Fails on evidence of a gap.
    fn prove_epoch_change<D: Disk>(
        &mut self,
        disk: &D,
        record: &LogRecord<'_>,
        digest: DigestCheck,
    ) -> Result<bool, StorageError> {
        // A matching digest rules out a gap, unless a skipped snapshot lies between the two
        // records. That snapshot may hold session changes, which digests do not cover.
        if digest == DigestCheck::Equal && !self.had_snapshot_before(record.zxid) {
            return Ok(true);
        }
        // An epoch often begins with failed retries. They have no digest, so a later one decides.
        let is_postponed = digest != DigestCheck::Equal && self.digests_agree;
        self.has_lasting_doubt |= !is_postponed || self.had_snapshot_before(record.zxid);
        if is_postponed {
            self.suspected_hole
                .get_or_insert_with(|| hole(record, self.last, HoleEvidence::Digests));
        }
        // Damage can make the previous file appear to end early, so search the rest of it.
        if record.previous_in_file.is_none()
            && let Some((name, end)) = record.previous_file
            && let limit = self.options.record_limit
            && let file = disk.open(Dir::Logs, name)?
            && let Some(stranded) = tail::find_stranded(file, *end, self.last, limit)?
            && stranded.first < record.zxid
        {
            return Err(hole(record, self.last, HoleEvidence::Known(stranded.last)));
        }
        self.unproven.get_or_insert(Unproven { before: self.last, after: record.zxid });
        self.contiguous_from = Zxid(record.zxid.0 - 1);
        Ok(false)
    }

    /// Whether a skipped snapshot lies between `self.last` and `next`. Such a snapshot holds a
    /// transaction that the log lacks, or came from a leader whose history differed from this log.
    fn had_snapshot_before(&self, next: Zxid) -> bool {
        self.snapshots.iter().any(|zxid| self.last < *zxid && *zxid < next)
    }

    /// Adds `batch` to `recent`, and drops the batches that are no longer needed.
    fn remember(&mut self, batch: Batch) {
        self.recent.push_back(batch);
        let mut len: usize = self.recent.iter().map(Batch::len).sum();
        let mut bytes: usize = self.recent.iter().map(Batch::bytes).sum();
        while let Some(oldest) = self.recent.front()
            && (len - oldest.len() >= self.options.recent
                || bytes - oldest.bytes() >= MAX_RECENT_BYTES)
        {
            len -= oldest.len();
            bytes -= oldest.bytes();
            self.recent.pop_front();
            self.recent_skipped = 0;
        }
    }

    /// The last transactions, in order and without a hole.
    pub fn take_recent(&mut self) -> Vec<LoggedTxn> {
        let recent = std::mem::take(&mut self.recent);
        let skipped = self.recent_skipped;
        let len = recent.iter().map(Batch::len).sum::<usize>() - skipped;
        let all = recent.iter().flat_map(|batch| batch.records(0));
        let last = all.skip(skipped + len.saturating_sub(self.options.recent));
        last.map(|record| LoggedTxn {
            zxid: record.zxid,
            payload: Bytes::copy_from_slice(record.payload),
        })
        .collect()
    }
}

fn hole(record: &LogRecord<'_>, previous: Zxid, evidence: HoleEvidence) -> StorageError {
    let (file, offset) = (record.file.to_owned(), record.offset);
    StorageError::Hole { file, offset, found: record.zxid, previous, evidence }
}

fn is_lone_check(error: &DecodeError) -> bool {
    matches!(error, DecodeError::BadValue { what: "transaction type", value: 13, at: 32 })
}
