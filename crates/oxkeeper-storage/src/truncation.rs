//! Removes uncommitted transactions for a TRUNC. Source: `docs/spec/storage-formats.md` 5.3.

use oxkeeper_proto::Zxid;
use oxkeeper_proto::txn::payload_zxid;

use crate::HistoryRelation;
use crate::acknowledged::WatermarkWriter;
use crate::disk::{Dir, Disk, DiskFile, copy_bytes};
use crate::error::{LogProblem, StorageError};
use crate::log_file::{LogFile, Step};
use crate::log_reader::{LogReader, log_files};
use crate::names::{self, TEMPORARY};
use crate::set_aside::{self, Cause, Place, Replacement, RoutineTail};
use crate::snapshot_reader::{newest_valid, snapshot_files};
use crate::tail::last_byte;

/// The free bytes that a truncation needs besides its copies, for the note of a set-aside entry.
const SMALL_FILES: u64 = 1024;

/// The result of a truncation.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Truncated {
    /// The last remaining zxid, of either a record or the newest snapshot.
    pub last: Zxid,
    /// Names of the files removed.
    pub removed: Vec<String>,
}

/// Returns the tail after `zxid` if removing it is routine: it belongs to this ensemble, no snapshot
/// has a part of it, and nothing suggests that it was committed.
pub(crate) fn routine_tail<D: Disk>(
    disk: &D,
    zxid: Zxid,
    near: Option<Place>,
    record_limit: usize,
    relation: HistoryRelation,
) -> Result<Option<RoutineTail>, StorageError> {
    if relation != HistoryRelation::Same
        || snapshot_files(disk)?.iter().any(|(at, _)| zxid < *at)
        || newest_valid(disk, zxid)?.is_none()
    {
        return Ok(None);
    }
    RoutineTail::find(disk, zxid, near, record_limit)
}

/// Sets the `tail` after `zxid` aside, and removes it from the log. Also returns whether the log in
/// which it began was shortened in place, so that an open handle can go on with it.
pub(crate) fn remove_tail<D: Disk>(
    disk: &D,
    zxid: Zxid,
    tail: &RoutineTail,
    record_limit: usize,
    watermark: &mut WatermarkWriter<D>,
) -> Result<(Truncated, bool), StorageError> {
    let (name, stays) = (names::log(tail.start.log), tail.start.log <= zxid);
    let is_copied = stays && set_aside::shares_log(disk, &name)?;
    let copied = if is_copied { tail.start.offset } else { 0 };
    check_space(disk, zxid, tail.bytes + copied, "the removed transactions")?;
    tail.keep(disk, record_limit)?;
    lower_watermark(watermark, zxid)?;
    let mut removed = Vec::new();
    remove_logs_after(disk, zxid, &mut removed)?;
    if stays {
        shorten(disk, &name, tail.start.offset)?;
    }
    Ok((Truncated { last: zxid, removed }, stays && !is_copied))
}

/// Sets the whole history aside, and truncates it; see [`crate::TxnLog::truncate`].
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

    if let Some((_, name)) = logs.iter().rfind(|(first, _)| *first <= zxid) {
        check_space(disk, zxid, disk.open(Dir::Logs, name)?.len()?, name)?;
    }

    let cause = Cause::Trunc;
    set_aside::keep(disk, &Replacement { cause, zxid, snapshot: None, relation, record_limit })?;

    lower_watermark(watermark, zxid)?;
    let mut removed = Vec::new();
    for (_, name) in snapshots.into_iter().filter(|(at, _)| zxid < *at) {
        remove(disk, Dir::Snapshots, name, &mut removed)?;
    }
    remove_logs_after(disk, zxid, &mut removed)?;
    let mut last = base;
    // If a log has only a header, the last record is in an earlier file.
    for (_, name) in logs.iter().rev().filter(|(first, _)| *first <= zxid) {
        if let Some(found) = truncate_file(disk, name, zxid, record_limit)? {
            last = last.max(found);
            break;
        }
    }
    Ok(Truncated { last, removed })
}

fn check_space<D: Disk>(disk: &D, zxid: Zxid, bytes: u64, of: &str) -> Result<(), StorageError> {
    if disk.space(Dir::Logs).is_some_and(|space| space.free < bytes + SMALL_FILES) {
        let reason = format!("the disk has no room for a copy of {of}");
        return Err(StorageError::CannotTruncate { zxid, reason });
    }
    Ok(())
}

/// Call this before removing a record, or a restart after a crash would report it as lost.
fn lower_watermark<D: Disk>(
    watermark: &mut WatermarkWriter<D>,
    zxid: Zxid,
) -> Result<(), StorageError> {
    let acknowledged = watermark.watermark();
    Ok(watermark.set(acknowledged.zxid.min(zxid), acknowledged.epoch)?)
}

/// Removes the logs that begin after `zxid`, newest first, so that a crash leaves no gap.
fn remove_logs_after<D: Disk>(
    disk: &D,
    zxid: Zxid,
    removed: &mut Vec<String>,
) -> Result<(), StorageError> {
    let mut later = log_files(disk)?.into_iter().rev().take_while(|(first, _)| zxid < *first);
    later.try_for_each(|(_, name)| remove(disk, Dir::Logs, name, removed))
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
    shorten(disk, name, end)?;
    Ok(last)
}

/// Durably removes the bytes from `end` on from a log.
fn shorten<D: Disk>(disk: &D, name: &str, end: u64) -> Result<(), StorageError> {
    let file = disk.open_for_write(Dir::Logs, name)?;
    if set_aside::shares_log(disk, name)? && last_byte(&file, end)?.is_some() {
        // A set-aside entry hard-links this log and needs all of it, so swap in a truncated copy.
        let temporary = format!("{TEMPORARY}{name}");
        copy_bytes(&file, &disk.create(Dir::Logs, &temporary)?, 0..end)?;
        disk.rename(Dir::Logs, &temporary, name)?;
        return Ok(disk.sync_dir(Dir::Logs)?);
    }
    file.set_len(end)?;
    file.sync()?;
    Ok(())
}
