//! The log on top of a snapshot: applied, and checked for transactions that are missing.
//!
//! Inside an epoch the numbers say it. At a seam, where an epoch begins, it must be proven: by what
//! `seams` says of the file, or by the digest that the leader put into the record. Where neither says
//! anything the record is taken, as Apache takes it, and remembered as unproven.

use std::collections::VecDeque;
use std::ops::ControlFlow;

use bytes::Bytes;
use oxkeeper_proto::snapshot::{Database, DigestCheck};
use oxkeeper_proto::txn::{Payload, TxnHeader};
use oxkeeper_proto::{DecodeError, Zxid};

use crate::continuity::{Continuity, PreviousZxids};
use crate::disk::{Dir, Disk};
use crate::error::{LogProblem, StorageError};
use crate::load::{LoadOptions, LoggedTxn};
use crate::log_batch::{Batch, for_each_batch};
use crate::log_reader::{LogReader, LogRecord};
use crate::tail;

/// Transactions that the database learns of before the first of them is applied.
const PREFETCH_COUNT: usize = 64;
/// The number of transactions after a change of epoch in which a bounded replay looks for a digest.
const PROOF_TRANSACTIONS: u8 = 2;

/// The bound of [`load_until`](crate::load::load_until), and what the replay found beyond it.
#[derive(Debug)]
pub struct Until {
    zxid: Zxid,
    /// Whether the database is at exactly `zxid`.
    is_reached: bool,
    /// The first transaction after the bound.
    pub next: Option<TxnHeader>,
    /// The number of transactions after the bound that were applied. If the bound lies between two
    /// epochs, only digests of the new one can show that the end of the old one is not missing.
    pub overshot: u8,
}

impl Until {
    /// Ends a replay after the transaction `zxid`.
    pub fn new(zxid: Zxid) -> Until {
        Until { zxid, is_reached: false, next: None, overshot: 0 }
    }

    /// Notes the next transaction, and returns whether the replay ends without applying it.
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

/// A seam at which transactions may be missing.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Unproven {
    /// The last zxid before it.
    pub before: Zxid,
    /// The first one behind it.
    pub after: Zxid,
}

/// What a replay has come to.
pub(crate) struct Replay<'a> {
    options: &'a LoadOptions,
    previous_zxids: PreviousZxids,
    /// What newer snapshots are known to hold, though they cannot be read.
    snapshots: Vec<Zxid>,
    /// Last zxid of the history so far.
    pub last: Zxid,
    /// Whether the replay has stopped at its bound, before the end of the log.
    pub stopped: bool,
    /// Transactions applied.
    pub replayed: u64,
    /// From here to `last` every transaction is in the log, for sure.
    pub contiguous_from: Zxid,
    /// The first seam that nothing proves.
    pub unproven: Option<Unproven>,
    /// Whether the last digest that could be compared was equal. An empty tree counts as equal.
    digests_agree: bool,
    /// The error for an epoch whose first record has no digest, in case the next digest differs.
    suspected_hole: Option<StorageError>,
    /// The last records, and how many of the first batch are not among them.
    recent: VecDeque<Batch>,
    recent_skipped: usize,
    pub warnings: Vec<String>,
}

impl<'a> Replay<'a> {
    /// Stands at `last`, the zxid of the snapshot; `snapshots` are newer ones that were passed over.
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
            contiguous_from: last,
            unproven: None,
            digests_agree: false,
            suspected_hole: None,
            recent: VecDeque::new(),
            recent_skipped: 0,
            warnings: Vec::new(),
        }
    }

    /// Applies all that `reader` gives.
    pub fn run<D: Disk>(
        &mut self,
        disk: &D,
        reader: &mut LogReader<D>,
        database: &mut impl Database,
        until: &mut Until,
    ) -> Result<(), StorageError> {
        self.digests_agree = database.began_empty();
        until.is_reached = self.last == until.zxid;
        for_each_batch(reader, |batch| {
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
        })
    }

    /// Applies the records of a batch from the `first` on, as many as there are decoded `payloads`.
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
                Continuity::Gap(known) => return Err(hole(record, self.last, known)),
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
                if let Some(hole) = self.suspected_hole.take().filter(|_| !self.digests_agree) {
                    return Err(hole);
                }
            }
            self.last = record.zxid;
            self.replayed += 1;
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

    /// `record` is the first of its epoch and applied. Is it proven that nothing is missing before it?
    fn prove_epoch_change<D: Disk>(
        &mut self,
        disk: &D,
        record: &LogRecord<'_>,
        digest: DigestCheck,
    ) -> Result<bool, StorageError> {
        // Sessions are not in the digest: it cannot speak for what a lost snapshot had in this place.
        if digest == DigestCheck::Equal && !self.had_snapshot_before(record.zxid) {
            return Ok(true);
        }
        if digest == DigestCheck::Unequal && self.digests_agree {
            return Err(hole(record, self.last, None));
        }
        if digest == DigestCheck::NotCompared && self.digests_agree {
            self.suspected_hole.get_or_insert_with(|| hole(record, self.last, None));
        }
        // An older file that was damaged looks as if it ended early. Its rest may still be there.
        if record.previous_in_file.is_none()
            && let Some((name, end)) = record.previous_file
            && let limit = self.options.record_limit
            && let file = disk.open(Dir::Logs, name)?
            && let Some(stranded) = tail::find_stranded(file, *end, self.last, limit)?
            && stranded.first < record.zxid
        {
            return Err(hole(record, self.last, Some(stranded.last)));
        }
        self.unproven.get_or_insert(Unproven { before: self.last, after: record.zxid });
        self.contiguous_from = Zxid(record.zxid.0 - 1);
        Ok(false)
    }

    /// Whether there was a snapshot between `last` and `next`: with a transaction that is missing here, or
    /// a leader's, which replaced a history that had another end.
    fn had_snapshot_before(&self, next: Zxid) -> bool {
        self.snapshots.iter().any(|zxid| self.last < *zxid && *zxid < next)
    }

    /// Keeps the batch as long as it may have some of the last transactions.
    fn remember(&mut self, batch: Batch) {
        self.recent.push_back(batch);
        let mut len: usize = self.recent.iter().map(Batch::len).sum();
        while let Some(oldest) = self.recent.front()
            && len - oldest.len() >= self.options.recent
        {
            len -= oldest.len();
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

fn hole(record: &LogRecord<'_>, previous: Zxid, known: Option<Zxid>) -> StorageError {
    let (file, offset) = (record.file.to_owned(), record.offset);
    StorageError::Hole { file, offset, found: record.zxid, previous, known }
}

fn is_lone_check(error: &DecodeError) -> bool {
    matches!(error, DecodeError::BadValue { what: "transaction type", value: 13, at: 32 })
}
