//! Reads a DIFF from the log, for a learner that needs older proposals than those in memory.
//! Source: `docs/spec/quorum-protocol.md` 10.4.

use bytes::Bytes;
use oxkeeper_proto::Zxid;

use crate::continuity::{Continuity, PreviousZxids};
use crate::disk::{Dir, Disk, DiskFile};
use crate::error::StorageError;
use crate::load::LoggedTxn;
use crate::log_reader::{LogReader, files_from, log_files};
use crate::snapshot_reader::newest_valid;

/// A DIFF up to this size is preferred even to a smaller snapshot, because a snapshot disconnects
/// the clients that a learner has kept through an election.
const SMALL_DIFF_BYTES: usize = 16 << 20;
/// The approximate memory of the leader's queued PROPOSAL and COMMIT, in addition to the payload.
const RECORD_OVERHEAD: usize = 512;

/// Returns the size up to which a DIFF from the learner's zxid `from` is preferred to a snapshot,
/// or `None` if the sizes of the files already rule out a DIFF.
///
/// The limit is `factor` (`snapshotSizeFactor`) times the newest snapshot's size. A factor of 0
/// means no limit, and a negative factor forbids a DIFF.
pub fn diff_limit<D: Disk>(
    disk: &D,
    from: Zxid,
    factor: f64,
) -> Result<Option<usize>, StorageError> {
    if factor < 0.0 {
        return Ok(None);
    }
    if factor == 0.0 {
        return Ok(Some(usize::MAX));
    }
    let Some((_, snapshot)) = newest_valid(disk, Zxid(i64::MAX))? else { return Ok(None) };
    let snapshot_len = disk.open(Dir::Snapshots, &snapshot)?.len()?;
    let limit = (snapshot_len as f64 * factor) as usize;
    // The first file is left out, because only a read shows how much of it follows `from`.
    let mut log_len = 0_u64;
    for (_, name) in files_from(log_files(disk)?, Zxid(from.0.saturating_add(1))).iter().skip(1) {
        log_len = log_len.saturating_add(disk.open(Dir::Logs, name)?.len()?);
    }
    Ok((log_len <= limit as u64).then_some(limit.max(SMALL_DIFF_BYTES)))
}

/// A piece of the log without holes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LogSpan {
    /// The last zxid that the learner shares with this server. It is lower than the learner's last
    /// zxid if this server lacks that transaction.
    pub base: Zxid,
    /// The records after `base`, in order.
    pub proposals: Vec<LoggedTxn>,
}

/// Reads the records with `from` < zxid <= `to`. The log must be synced up to `to`.
///
/// Returns `None` if the range is not fully in the log, may have a gap, or exceeds `max_bytes`. The
/// learner then needs a snapshot. Zxids alone cannot rule out a gap at a change of epoch.
/// Installing a leader's snapshot, for example, leaves such a gap.
///
/// The log is known to have been complete from `proven_from`, although a purge may have removed
/// files since. Pass [`Loaded::contiguous_from`](crate::Loaded::contiguous_from), or the zxid of a
/// snapshot that was installed later.
pub fn read_range<D: Disk>(
    disk: &D,
    from: Zxid,
    to: Zxid,
    proven_from: Zxid,
    record_limit: usize,
    max_bytes: usize,
) -> Result<Option<LogSpan>, StorageError> {
    let previous_zxids = PreviousZxids::read(disk)?.unwrap_or_default();
    // Also read the records before `from`, to find the last zxid that the learner shares.
    let mut reader = LogReader::new(disk.clone(), from, record_limit)?;
    reader.include_earlier();
    // The history contains `proven_from` even if the log does not. Zxid 0 is excluded, because a
    // learner also sends it to ask for a snapshot.
    let mut base = Some(proven_from).filter(|zxid| Zxid::ZERO < *zxid && *zxid <= from);
    let mut previous = base;
    // True if `previous` was read from the log. Otherwise a purge may have removed the records
    // after `previous`, so `proven_from` cannot rule out a gap before the next epoch.
    let mut in_log = false;
    let mut proposals = Vec::new();
    let mut bytes = 0;
    while let Some(record) = reader.next_record()? {
        let zxid = record.zxid;
        if zxid <= from {
            base = base.max(Some(zxid));
            (previous, in_log) = (base, base == Some(zxid));
            continue;
        } else if to < zxid {
            break;
        }
        let Some(before) = previous.replace(zxid) else { return Ok(None) };
        bytes += record.payload.len() + RECORD_OVERHEAD;
        let continuity = match previous_zxids.continuity(before, &record) {
            // A standalone Apache server has overflowed its counter into the next epoch. A DIFF
            // needs the same proof there as at any other change of epoch.
            Continuity::Proven if zxid.counter() == 0 => {
                previous_zxids.across_epochs(before, &record)
            }
            continuity => continuity,
        };
        let joined = match continuity {
            Continuity::Proven => true,
            Continuity::Unproven => proven_from <= before && (in_log || zxid.is_next(before)),
            // A gap counts even after `proven_from`: a log may have been lost after that proof.
            Continuity::Gap(_) => false,
        };
        if !joined || bytes > max_bytes {
            return Ok(None);
        }
        in_log = true;
        proposals.push(LoggedTxn { zxid, payload: Bytes::copy_from_slice(record.payload) });
        if zxid == to {
            break;
        }
    }
    match base {
        Some(base) if previous.is_some_and(|previous| to <= previous) => {
            Ok(Some(LogSpan { base, proposals }))
        }
        _ => Ok(None),
    }
}
