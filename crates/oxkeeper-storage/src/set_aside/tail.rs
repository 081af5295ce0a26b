//! An entry that holds only the uncommitted tail of a log.
//!
//! A replaced leader usually has a few proposals that no quorum has logged. The rest of its history
//! stays, so keeping these proposals must not cost more than their size.
//!
//! ```text
//! set-aside.<n>.tail, in the log directory:  a note, zeros up to byte 512, and a log file
//! ```
//!
//! Oxkeeper 0.4.0 does not list such an entry, and skips its number.

use oxkeeper_proto::Zxid;
use oxkeeper_proto::txn::Payload;

use super::evidence::{self, follows_recovery};
use super::note::{Cause, Note};
use super::{Entry, TAIL, list, log_new, name_of, next_number, prune};
use crate::HistoryRelation;
use crate::disk::{Dir, Disk, DiskError, DiskFile, copy_bytes, read_small};
use crate::error::StorageError;
use crate::log_file::{HEADER, RECORD_OVERHEAD, put_record};
use crate::log_reader::LogReader;
use crate::names::{self, TEMPORARY};
use crate::snapshot_reader::newest_valid;
use crate::text_file;

const TITLE: &str = "oxkeeper set-aside tail 1";
/// The offset at which the copied log begins.
const NOTE_BYTES: usize = 512;
/// The records are written in pieces of about this many bytes.
const CHUNK: usize = 1 << 20;

/// The place of a record: the zxid in the name of its log, and its offset.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Place {
    pub log: Zxid,
    pub offset: u64,
}

/// The transactions after a zxid, which show no sign of having been committed.
#[derive(Debug)]
pub(crate) struct RoutineTail {
    /// The last zxid that stays.
    after: Zxid,
    first: Zxid,
    last: Zxid,
    /// The place of the first transaction.
    pub start: Place,
    /// The length of a log that holds only the tail.
    pub bytes: u64,
}

/// Reads from `start` on, or else from the beginning of the log that should contain `zxid`.
fn reader_at<D: Disk>(
    disk: &D,
    zxid: Zxid,
    start: Option<Place>,
    record_limit: usize,
) -> Result<LogReader<D>, StorageError> {
    let mut reader = LogReader::new(disk.clone(), Zxid(zxid.0.saturating_add(1)), record_limit)?;
    reader.include_earlier();
    if let Some(Place { log, offset }) = start {
        reader.skip_to(log, offset)?;
    }
    Ok(reader)
}

impl RoutineTail {
    /// Examines the log after the record `after`. `near` is a record at or before that one, if the
    /// caller knows one. Returns `None` if the log lacks `after`, ends there or is damaged, and if
    /// the tail may hold committed writes.
    pub fn find<D: Disk>(
        disk: &D,
        after: Zxid,
        near: Option<Place>,
        record_limit: usize,
    ) -> Result<Option<RoutineTail>, StorageError> {
        let mut reader = reader_at(disk, after, near, record_limit)?;
        let (mut has_base, mut tail) = (false, None);
        let mut signs = evidence::Tail::default();
        loop {
            let record = match reader.next_record() {
                Ok(Some(record)) => record,
                Ok(None) => break,
                Err(StorageError::Log { .. }) => return Ok(None),
                Err(error) => return Err(error),
            };
            let zxid = record.zxid;
            if zxid <= after {
                has_base = zxid == after;
                continue;
            }
            let Ok(payload) = Payload::decode(record.payload) else { return Ok(None) };
            signs.add(zxid, &payload);
            if signs.looks_committed {
                return Ok(None);
            }
            let start = Place { log: record.file_zxid, offset: record.offset };
            let bytes = HEADER.len() as u64;
            let tail =
                tail.get_or_insert(RoutineTail { after, first: zxid, last: zxid, start, bytes });
            tail.last = zxid;
            tail.bytes += (record.payload.len() + RECORD_OVERHEAD) as u64;
        }
        let Some(tail) = tail else { return Ok(None) };
        let has_base = has_base || newest_valid(disk, after)?.is_some_and(|(at, _)| at == after);
        Ok((has_base && !follows_recovery(disk, tail.last, after)?).then_some(tail))
    }

    /// Durably copies the tail into an entry, with two fsyncs.
    pub fn keep<D: Disk>(&self, disk: &D, record_limit: usize) -> Result<(), StorageError> {
        let mut entries = list(disk)?;
        // The leader repeats a TRUNC if this server has crashed during the first.
        let has_it = |it: &Entry| {
            it.is_tail
                && !it.needs_attention()
                && (it.replaced_by, it.last) == (self.after, self.last)
        };
        if entries.last().is_some_and(has_it) {
            // The crash may have come before the name was durable.
            return Ok(disk.sync_dir(Dir::Logs)?);
        }
        let note = Note {
            cause: Cause::Trunc,
            zxid: self.after,
            relation: HistoryRelation::Same,
            evidence: None,
            last: self.last,
            fingerprint: 0,
            time_ms: disk.now_ms(),
            files: vec![(names::log(self.first), self.bytes)],
        };
        let number = next_number(disk)?;
        let name = name_of(number, TAIL);
        let temporary = format!("{TEMPORARY}{name}");
        self.write(disk, &disk.create(Dir::Logs, &temporary)?, &note, record_limit)?;
        disk.rename(Dir::Logs, &temporary, &name)?;
        disk.sync_dir(Dir::Logs)?;

        let entry = entry(disk, number, &note);
        log_new(disk, &entry);
        entries.push(entry);
        prune(disk, &entries)
    }

    fn write<D: Disk>(
        &self,
        disk: &D,
        file: &D::File,
        note: &Note,
        record_limit: usize,
    ) -> Result<(), StorageError> {
        let mut bytes = text_file::seal(TITLE, &note.lines()).into_bytes();
        assert!(bytes.len() < NOTE_BYTES, "a note with one file is short");
        bytes.resize(NOTE_BYTES, 0);
        bytes.extend(HEADER);
        let mut reader = reader_at(disk, self.start.log, Some(self.start), record_limit)?;
        let mut offset = 0;
        while let Some(record) = reader.next_record()? {
            put_record(&mut bytes, record.payload);
            if CHUNK <= bytes.len() {
                file.write_at(&bytes, offset)?;
                offset += bytes.len() as u64;
                bytes.clear();
            }
        }
        file.write_at(&bytes, offset)?;
        file.sync()?;
        Ok(())
    }
}

/// Reads the note of the entry `number`. Returns `None` if it is damaged or of another version.
pub(super) fn read_note<D: Disk>(disk: &D, number: u64) -> Result<Option<Note>, DiskError> {
    let bytes = read_small(disk, Dir::Logs, &name_of(number, TAIL), NOTE_BYTES)?;
    let text = bytes.split(|byte| *byte == 0).next().unwrap_or_default();
    Ok(text_file::parse(text, TITLE).and_then(|lines| Note::parse(&lines)))
}

/// Describes the entry `number`, which has this note.
pub(super) fn entry<D: Disk>(disk: &D, number: u64, note: &Note) -> Entry {
    let path = disk.path(Dir::Logs, &name_of(number, TAIL));
    Entry { first: note.zxid, is_tail: true, ..note.entry(number, path) }
}

/// Writes the tail to `target` as a log, together with the live history before it. Returns false,
/// and writes only the tail, if that history has been purged or replaced.
pub(super) fn extract<D: Disk, T: Disk>(
    disk: &D,
    number: u64,
    target: &T,
) -> Result<bool, StorageError> {
    let source = disk.open(Dir::Logs, &name_of(number, TAIL))?;
    let len = source.len()?;
    let note = read_note(disk, number)?;
    // The records have checksums of their own, so they are worth reading without the note.
    let name = note.as_ref().and_then(|it| it.files.first());
    let name = name.map_or_else(|| names::log(Zxid(1)), |(name, _)| name.clone());
    copy_bytes(&source, &target.create(Dir::Logs, &name)?, len.min(NOTE_BYTES as u64)..len)?;

    let Some(after) = note.map(|it| it.zxid) else { return Ok(false) };
    let Some((base, snapshot)) = newest_valid(disk, after)? else { return Ok(false) };
    if base < after && !copy_log(disk, base, after, target)? {
        return Ok(false);
    }
    let source = disk.open(Dir::Snapshots, &snapshot)?;
    copy_bytes(&source, &target.create(Dir::Snapshots, &snapshot)?, 0..source.len()?)?;
    Ok(true)
}

/// Copies the live logs from the snapshot `base` up to the record `last`. Returns false, and copies
/// nothing, if they lack that record.
fn copy_log<D: Disk, T: Disk>(
    disk: &D,
    base: Zxid,
    last: Zxid,
    target: &T,
) -> Result<bool, StorageError> {
    let mut reader = reader_at(disk, base, None, crate::MAX_RECORD_BYTES)?;
    let (mut ends, mut reached) = (std::collections::BTreeMap::new(), base);
    while reached < last
        && let Some(record) = reader.next_record()?
    {
        reached = record.zxid;
        let end = record.offset + (record.payload.len() + RECORD_OVERHEAD) as u64;
        ends.insert(record.file_zxid, end);
    }
    if reached != last {
        return Ok(false);
    }
    for (first, end) in ends {
        let name = names::log(first);
        copy_bytes(&disk.open(Dir::Logs, &name)?, &target.create(Dir::Logs, &name)?, 0..end)?;
    }
    Ok(true)
}
