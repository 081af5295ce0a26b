//! All log files as one sequence of records. Source: `docs/spec/storage-formats.md` 4.

use oxkeeper_proto::Zxid;
use oxkeeper_proto::txn::payload_zxid;

use crate::continuity::PreviousZxids;
use crate::disk::{Dir, Disk, DiskFile};
use crate::error::{LogProblem, StorageError};
use crate::listing;
use crate::log_file::{BATCH_LIMIT, DEFAULT_RECORD_LIMIT, EndOfLog, LogFile, Step};

/// Lists the first zxid and the name of each log, oldest first.
pub fn log_files<D: Disk>(disk: &D) -> Result<Vec<(Zxid, String)>, StorageError> {
    Ok(listing::list(disk, Dir::Logs)?)
}

/// Selects the last log that begins before `from`, and all later ones.
pub fn files_from(files: Vec<(Zxid, String)>, from: Zxid) -> Vec<(Zxid, String)> {
    let older = files.iter().take_while(|(zxid, _)| *zxid < from).count();
    files.into_iter().skip(older.saturating_sub(1)).collect()
}

/// A record of the log.
#[derive(Debug, PartialEq, Eq)]
pub struct LogRecord<'a> {
    /// The zxid in the payload's header.
    pub zxid: Zxid,
    /// Path of the log file that holds the record.
    pub file: &'a str,
    /// The byte offset at which the record starts in `file`.
    pub offset: u64,
    /// The payload, checksum verified.
    pub payload: &'a [u8],
    /// The zxid in the name of the file.
    pub file_zxid: Zxid,
    /// The highest zxid read from `file` before this record, including skipped records. `None` for
    /// the first record read from `file`.
    pub previous_in_file: Option<Zxid>,
    /// The name of the log that was read before `file`, and the offset at which its records end.
    pub previous_file: Option<&'a (String, u64)>,
}

/// A log file that ends with an incomplete record.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Unfinished {
    /// Name of the file.
    pub name: String,
    /// The byte offset at which the last complete record ends.
    pub offset: u64,
    /// How the last record is incomplete.
    pub end: EndOfLog,
    /// Whether this file is the newest log.
    pub newest: bool,
}

/// Reads the records of all logs in order, and skips duplicates. A follower of Apache ZooKeeper
/// 3.8.6 logs proposals again if it loses its leader while it synchronizes.
///
/// It may read the log of a running server, up to a zxid that was synced before reading began.
// A replay uses the reader on a second thread. The alignment prevents false sharing.
#[repr(align(128))]
pub struct LogReader<D: Disk> {
    disk: D,
    from: Zxid,
    limit: usize,
    /// The logs that are not opened yet, newest first.
    left: Vec<(Zxid, String)>,
    current: Option<Current<D::File>>,
    /// The highest zxid read.
    reached: Option<Zxid>,
    /// The payload length of the last record read.
    last_len: usize,
    /// Name of the last file that was read to its end, and where its records end.
    ended: Option<(String, u64)>,
    unfinished: Vec<Unfinished>,
    empty_newest: Option<String>,
}

struct Current<F> {
    file_zxid: Zxid,
    name: String,
    file: LogFile<F>,
    /// The highest zxid read from `file` so far.
    last: Option<Zxid>,
}

impl<D: Disk> LogReader<D> {
    /// Creates a reader of the records with zxid >= `from`. `limit` is the maximum payload length.
    ///
    /// An empty newest log is ignored. A crash or a disk fault can leave one.
    pub fn new(disk: D, from: Zxid, limit: usize) -> Result<Self, StorageError> {
        let mut files = log_files(&disk)?;
        let mut empty_newest = None;
        if let Some((_, name)) = files.last()
            && disk.open(Dir::Logs, name)?.is_empty()?
        {
            empty_newest = files.pop().map(|(_, name)| name);
        }
        let mut left = files_from(files, from);
        left.reverse();
        Ok(LogReader {
            disk,
            from,
            limit,
            left,
            current: None,
            reached: None,
            last_len: 0,
            ended: None,
            unfinished: Vec::new(),
            empty_newest,
        })
    }

    /// Creates a reader of the records after the snapshot at `zxid`. It does not open the last log
    /// that begins at or before `zxid`, if `previous_zxids` proves that the snapshot covers it.
    pub(crate) fn after_snapshot(
        disk: D,
        zxid: Zxid,
        previous_zxids: &PreviousZxids,
        limit: usize,
    ) -> Result<Self, StorageError> {
        let mut reader = LogReader::new(disk, Zxid(zxid.0.saturating_add(1)), limit)?;
        if let [later @ .., (next, name), (oldest, _)] = &reader.left[..]
            && *oldest <= zxid
            && previous_zxids.follows_at_most(*next, zxid)
        {
            // A crash can leave a listed log without a record. The history may then have gone on in
            // a log with a lower name, about which that entry says nothing.
            let mut log =
                LogFile::new(reader.disk.open(Dir::Logs, name)?, later.is_empty(), limit)?;
            if matches!(log.step()?, Step::Record { payload, .. } if payload_zxid(payload) == Ok(*next))
            {
                reader.left.pop();
            }
        }
        Ok(reader)
    }

    /// Makes the reader also return the records of its first file that precede `from`.
    pub fn include_earlier(&mut self) {
        self.from = Zxid(i64::MIN);
    }

    /// Skips to the record at `offset` in the reader's first log. Skips nothing if that log is not
    /// named after `file_zxid`. Call this before the first record is read.
    pub fn skip_to(&mut self, file_zxid: Zxid, offset: u64) -> Result<(), StorageError> {
        if self.current.is_none()
            && self.open_next()?
            && let Some(current) = self.current.as_mut().filter(|it| it.file_zxid == file_zxid)
        {
            current.file.skip_to(offset.max(current.file.position()));
        }
        Ok(())
    }

    /// The next record, or `None` after the last one.
    pub fn next_record(&mut self) -> Result<Option<LogRecord<'_>>, StorageError> {
        loop {
            let Some((offset, len)) = self.advance()? else { return Ok(None) };
            self.last_len = len;
            // `advance` returns a position instead of the payload, because the borrow checker
            // cannot see that a skipped record is no longer borrowed.
            let Some(current) = &mut self.current else { return Ok(None) };
            let zxid = payload_zxid(current.file.payload_at(offset, len))
                .map_err(|error| current.file.problem_at(offset, LogProblem::Record(error)))?;
            let previous_in_file = current.last;
            current.last = previous_in_file.max(Some(zxid));
            let again = Some(zxid) <= self.reached;
            self.reached = self.reached.max(Some(zxid));
            if self.from <= zxid && !again {
                let Some(Current { file_zxid, file, .. }) = &self.current else { return Ok(None) };
                return Ok(Some(LogRecord {
                    zxid,
                    file: file.path(),
                    offset,
                    payload: file.payload_at(offset, len),
                    file_zxid: *file_zxid,
                    previous_in_file,
                    previous_file: self.ended.as_ref(),
                }));
            }
        }
    }

    /// Returns the offset and payload length of the next record, without filtering by zxid.
    fn advance(&mut self) -> Result<Option<(u64, usize)>, StorageError> {
        loop {
            if self.current.is_none() && !self.open_next()? {
                return Ok(None);
            }
            let Some(current) = &mut self.current else { return Ok(None) };
            match current.file.step()? {
                Step::Record { offset, payload } => return Ok(Some((offset, payload.len()))),
                Step::End(end) => {
                    let (offset, newest) = (current.file.position(), self.left.is_empty());
                    let name = current.name.clone();
                    if end.is_unfinished() {
                        let name = name.clone();
                        self.unfinished.push(Unfinished { name, offset, end, newest });
                    }
                    self.ended = Some((name, offset));
                    self.current = None;
                }
            }
        }
    }

    /// Opens the next log. Returns false if no log is left.
    fn open_next(&mut self) -> Result<bool, StorageError> {
        let Some((file_zxid, name)) = self.left.pop() else { return Ok(false) };
        let file = self.disk.open(Dir::Logs, &name)?;
        let newest = self.left.is_empty();
        let file = LogFile::new(file, newest, self.limit)?;
        self.current = Some(Current { file_zxid, name, file, last: None });
        Ok(true)
    }

    /// Returns the newest log's name and the end offset of its records, or `None` until it is read.
    pub fn newest_end(&self) -> Option<&(String, u64)> {
        self.ended.as_ref().filter(|_| self.left.is_empty() && self.current.is_none())
    }

    /// Returns the payload length of the last record that was read, even if it was skipped.
    pub(crate) fn last_len(&self) -> usize {
        self.last_len
    }

    /// Returns the name of the newest log if that file is empty.
    pub fn empty_newest(&self) -> Option<&str> {
        self.empty_newest.as_deref()
    }

    /// Lists the logs read so far that end with an incomplete record.
    pub fn unfinished(&self) -> &[Unfinished] {
        &self.unfinished
    }
}

/// Rewrites and syncs the last batch of the newest log, whose records end at `end`. With
/// `truncate`, it also removes the bytes after `end`, which would stop a later reader. `last_len`
/// is the payload length of the last record, which is the whole batch if it is a long one.
///
/// The batch must be durable before the server votes or leads, but the previous process may not
/// have synced it. A sync alone is not enough: after a failed sync, the kernel keeps the pages in
/// its cache but does not write them again.
pub(crate) fn sync_tail<D: Disk>(
    disk: &D,
    name: &str,
    end: u64,
    truncate: bool,
    last_len: usize,
) -> Result<(), StorageError> {
    let file = disk.open_for_write(Dir::Logs, name)?;
    if truncate {
        file.set_len(end)?;
    }
    let unsure = BATCH_LIMIT.saturating_add(last_len.max(DEFAULT_RECORD_LIMIT)) as u64;
    let start = end.saturating_sub(unsure);
    let mut bytes = vec![0; (end - start) as usize];
    let len = file.read_at(&mut bytes, start)?;
    file.write_at(&bytes[..len], start)?;
    file.sync()?;
    disk.sync_dir(Dir::Logs)?;
    Ok(())
}
