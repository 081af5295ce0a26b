//! Removes uncommitted transactions for a TRUNC. Source: `docs/spec/storage-formats.md` 5.3.

use oxkeeper_proto::Zxid;
use oxkeeper_proto::txn::payload_zxid;

use crate::HistoryRelation;
use crate::acknowledged::WatermarkWriter;
use crate::disk::{Dir, Disk, DiskFile, copy_bytes};
use crate::error::{LogProblem, StorageError};
use crate::log_file::{LogFile, Step};
use crate::log_reader::{LogReader, log_files};
use crate::names::TEMPORARY;
use crate::set_aside::{self, Cause, Replacement};
use crate::snapshot_reader::{newest_valid, snapshot_files};
use crate::tail::last_byte;

/// The result of a truncation.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Truncated {
    /// The last remaining zxid, of either a record or the newest snapshot.
    pub last: Zxid,
    /// Names of the files removed.
    pub removed: Vec<String>,
}

/// See [`TxnLog::truncate`](crate::TxnLog::truncate).
pub(crate) fn truncate<D: Disk>(
    disk: &D,
    zxid: Zxid,
    record_limit: usize,
    relation: HistoryRelation,
    watermark: &mut WatermarkWriter<D>,
) -> Result<Truncated, StorageError> {
    let snapshots = snapshot_files(disk)?;
    let Some((base, _)) = newest_valid(disk, zxid)? else {
        let reason = "no snapshot at or before that zxid is left".to_owned();
        return Err(StorageError::CannotTruncate { zxid, reason });
    };
    let logs = log_files(disk)?;
    if logs.is_empty() && base < zxid {
        let reason = "there is no log file".to_owned();
        return Err(StorageError::CannotTruncate { zxid, reason });
    }

    if base != zxid && !has_record(disk, zxid, record_limit)? {
        // Truncating to an earlier zxid would lose transactions that this server has acknowledged.
        let reason = "the log has no such transaction".to_owned();
        return Err(StorageError::CannotTruncate { zxid, reason });
    }

    let cause = Cause::Trunc;
    set_aside::keep(disk, &Replacement { cause, zxid, snapshot: None, relation, record_limit })?;

    // Lower the watermark first, or a restart after a crash would report the records as lost.
    let acknowledged = watermark.watermark();
    watermark.set(acknowledged.zxid.min(zxid), acknowledged.epoch)?;
    let mut removed = Vec::new();
    for (_, name) in snapshots.into_iter().filter(|(at, _)| zxid < *at) {
        remove(disk, Dir::Snapshots, name, &mut removed)?;
    }
    let kept = logs.iter().take_while(|(first, _)| *first <= zxid).count();
    for (_, name) in logs[kept..].iter().rev() {
        remove(disk, Dir::Logs, name.clone(), &mut removed)?;
    }
    let mut last = base;
    // If a log has only a header, the last record is in an earlier file.
    for (_, name) in logs[..kept].iter().rev() {
        if let Some(found) = truncate_file(disk, name, zxid, record_limit)? {
            last = last.max(found);
            break;
        }
    }
    Ok(Truncated { last, removed })
}

fn has_record<D: Disk>(disk: &D, zxid: Zxid, record_limit: usize) -> Result<bool, StorageError> {
    let mut reader = LogReader::new(disk.clone(), zxid, record_limit)?;
    Ok(reader.next_record()?.is_some_and(|record| record.zxid == zxid))
}

fn remove<D: Disk>(
    disk: &D,
    dir: Dir,
    name: String,
    removed: &mut Vec<String>,
) -> Result<(), StorageError> {
    disk.remove(dir, &name)?;
    disk.sync_dir(dir)?;
    removed.push(name);
    Ok(())
}

/// Removes the records above `zxid` from one log, and returns the last remaining zxid.
fn truncate_file<D: Disk>(
    disk: &D,
    name: &str,
    zxid: Zxid,
    record_limit: usize,
) -> Result<Option<Zxid>, StorageError> {
    let mut log = LogFile::new(disk.open(Dir::Logs, name)?, true, record_limit)?;
    let mut last = None;
    let mut end = log.position();
    loop {
        let (offset, found) = match log.step()? {
            Step::End(_) => break,
            Step::Record { offset, payload } => (offset, payload_zxid(payload)),
        };
        let found = found.map_err(|error| log.problem_at(offset, LogProblem::Record(error)))?;
        if zxid < found {
            break;
        }
        last = Some(found);
        end = log.position();
    }
    let file = disk.open_for_write(Dir::Logs, name)?;
    if set_aside::shares_log(disk, name)? && last_byte(&file, end)?.is_some() {
        // A set-aside entry hard-links this log and needs all of it, so swap in a truncated copy.
        let temporary = format!("{TEMPORARY}{name}");
        copy_bytes(&file, &disk.create(Dir::Logs, &temporary)?, 0..end)?;
        disk.rename(Dir::Logs, &temporary, name)?;
        disk.sync_dir(Dir::Logs)?;
        return Ok(last);
    }
    file.set_len(end)?;
    file.sync()?;
    Ok(last)
}
