//! One log file, read record by record.
//!
//! ```text
//! log.<first zxid, hex>:  "ZKLG"  version: i32 = 2  dbid: i64 = 0  record*  zeros
//! record:                 adler32(payload): i64  length: i32  payload  0x42
//! ```
//!
//! `docs/spec/storage-formats.md` 4.1 distinguishes the end of a file from damage. In the newest
//! log, a record with a wrong checksum also counts as the end if some of its sectors were never
//! written. Such a record belongs to a batch that was never acknowledged; see [`EndOfLog::Torn`].

use oxkeeper_proto::jute::DEFAULT_MAX_BUFFER;

use crate::disk::DiskFile;
use crate::error::{LogProblem, StorageError};

/// Bytes before the first record.
pub const HEADER_LEN: usize = 16;
/// The first 16 bytes of every log.
pub const HEADER: [u8; HEADER_LEN] = *b"ZKLG\0\0\0\x02\0\0\0\0\0\0\0\0";
/// Bytes of a record besides its payload.
pub const RECORD_OVERHEAD: usize = 13;
/// Bytes before the payload.
pub(crate) const RECORD_HEAD: usize = 12;
/// The last byte of a record.
pub const RECORD_END: u8 = 0x42;
/// Default maximum length of a payload: twice the default `jute.maxbuffer`.
pub const DEFAULT_RECORD_LIMIT: usize = 2 * DEFAULT_MAX_BUFFER;
/// Maximum number of bytes written between two syncs, unless a single record is longer. A torn
/// write therefore lies within this distance of the end of the data.
pub const BATCH_LIMIT: usize = 4 << 20;
/// The number of bytes that a disk writes atomically.
const SECTOR: u64 = 512;
/// Size of one read, in bytes.
const CHUNK: usize = 1 << 20;

/// Appends a record.
pub fn put_record(out: &mut Vec<u8>, payload: &[u8]) {
    let checksum = u64::from(simd_adler32::adler32(&payload));
    out.extend_from_slice(&checksum.to_be_bytes());
    out.extend_from_slice(&(payload.len() as i32).to_be_bytes());
    out.extend_from_slice(payload);
    out.push(RECORD_END);
}

/// Why a file has no more records.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum EndOfLog {
    /// The file ends after a record.
    EndOfFile,
    /// Zeros follow the last record.
    Padding,
    /// The file ends inside a record.
    Truncated,
    /// The last record lacks the end byte [`RECORD_END`].
    NoEndByte,
    /// A crash interrupted a write: a record near the end of the newest log has all-zero sectors.
    Torn,
}

impl EndOfLog {
    /// Whether a record was begun and not finished.
    pub fn is_unfinished(self) -> bool {
        matches!(self, EndOfLog::Truncated | EndOfLog::NoEndByte | EndOfLog::Torn)
    }
}

/// The result of [`LogFile::step`].
#[derive(Debug, PartialEq, Eq)]
pub enum Step<'a> {
    /// A record with a valid checksum.
    Record {
        /// The record's offset in the file.
        offset: u64,
        /// The encoded transaction.
        payload: &'a [u8],
    },
    /// There are no more records. Further calls return the same value.
    End(EndOfLog),
}

/// A record whose payload lies within the file. Its checksum and end byte may be wrong.
#[derive(Debug, PartialEq, Eq)]
pub struct RecordAsIs<'a> {
    /// The record's offset in the file.
    pub offset: u64,
    /// The checksum field.
    pub checksum: u64,
    /// The encoded transaction, not verified against `checksum`.
    pub payload: &'a [u8],
    /// The byte that should be [`RECORD_END`], or `None` if the file ends before it.
    pub end: Option<u8>,
}

/// Reads one log file from its start.
pub struct LogFile<F> {
    file: F,
    /// True for the newest log, the only file in which a crash can leave a partly written batch.
    newest: bool,
    pub(crate) limit: usize,
    /// Buffered bytes of the file, starting at the file offset `buf_offset`.
    buf: Vec<u8>,
    buf_offset: u64,
    /// Where the next record starts.
    pub(crate) position: u64,
    file_end_seen: bool,
}

impl<F: DiskFile> LogFile<F> {
    /// Checks the header and moves to the first record. `limit` is the maximum payload length.
    pub fn new(file: F, newest: bool, limit: usize) -> Result<Self, StorageError> {
        let mut log = LogFile {
            file,
            newest,
            limit,
            buf: Vec::new(),
            buf_offset: 0,
            position: 0,
            file_end_seen: false,
        };
        if log.have(HEADER_LEN)? < HEADER_LEN {
            let len = log.buf.len() as u64;
            return Err(log.problem(LogProblem::ShortHeader { len }));
        }
        if log.buf[..4] != HEADER[..4] {
            let found = be_u32(&log.buf);
            return Err(log.problem(LogProblem::Magic { found }));
        }
        log.position = HEADER_LEN as u64;
        Ok(log)
    }

    /// Path of the file.
    pub fn path(&self) -> &str {
        self.file.path()
    }

    /// Returns the byte offset of the next record, or of the end of the last record.
    pub fn position(&self) -> u64 {
        self.position
    }

    /// Creates an error at the current position.
    pub fn problem(&self, problem: LogProblem) -> StorageError {
        self.problem_at(self.position, problem)
    }

    /// Creates an error at the byte `offset` of this file.
    pub fn problem_at(&self, offset: u64, problem: LogProblem) -> StorageError {
        StorageError::Log { file: self.file.path().to_owned(), offset, problem }
    }

    /// Returns the next record, or the reason why there is none.
    pub fn step(&mut self) -> Result<Step<'_>, StorageError> {
        match self.find_record()? {
            Err(end) => Ok(Step::End(end)),
            Ok(len) => {
                let offset = self.position;
                let start = (offset - self.buf_offset) as usize + RECORD_HEAD;
                self.position += (len + RECORD_OVERHEAD) as u64;
                Ok(Step::Record { offset, payload: &self.buf[start..start + len] })
            }
        }
    }

    /// Raises the maximum payload length to `len`, so that the next step can read a record that was
    /// [too long](LogProblem::TooLong).
    pub fn raise_limit(&mut self, len: usize) {
        self.limit = self.limit.max(len);
    }

    /// Moves forward to `offset`, which must not be before the current position.
    pub(crate) fn skip_to(&mut self, offset: u64) {
        let buffered = self.buf_offset + self.buf.len() as u64;
        if buffered < offset {
            self.buf.clear();
            self.buf_offset = offset;
        }
        self.position = offset;
    }

    /// Returns the payload of the record that the last [`LogFile::step`] read.
    pub(crate) fn payload_at(&self, offset: u64, len: usize) -> &[u8] {
        let start = (offset - self.buf_offset) as usize + RECORD_HEAD;
        &self.buf[start..start + len]
    }

    /// Returns the next record even if its checksum or end byte is wrong, or `None` at the end. An
    /// intact record may also exceed the length limit. Meant for tools that inspect damaged logs.
    pub fn step_as_is(&mut self) -> Result<Option<RecordAsIs<'_>>, StorageError> {
        let mut found = self.find_payload();
        if let Err(StorageError::Log { problem: LogProblem::TooLong { len, .. }, .. }) = found {
            self.raise_limit(len);
            found = self.find_payload();
        }
        let Ok(len) = found? else { return Ok(None) };
        let (offset, start) = (self.position, (self.position - self.buf_offset) as usize);
        let after = start + RECORD_HEAD + len;
        self.position += (len + RECORD_OVERHEAD).min(self.buf.len() - start) as u64;
        Ok(Some(RecordAsIs {
            offset,
            checksum: be_u64(&self.buf[start..]),
            payload: &self.buf[start + RECORD_HEAD..after],
            end: self.buf.get(after).copied(),
        }))
    }

    /// Buffers and verifies the record at the current position, and returns its payload's length.
    fn find_record(&mut self) -> Result<Result<usize, EndOfLog>, StorageError> {
        if let Some(end) = self.unfinished_long_record()? {
            return Ok(Err(end));
        }
        let len = match self.find_payload()? {
            Ok(len) if self.ahead().len() < len + RECORD_OVERHEAD => {
                return Ok(Err(EndOfLog::Truncated));
            }
            Ok(len) => len,
            Err(end) => return Ok(Err(end)),
        };
        let record = &self.ahead()[..len + RECORD_OVERHEAD];
        if record[len + RECORD_HEAD] != RECORD_END {
            return Ok(Err(EndOfLog::NoEndByte));
        }
        let stored = be_u64(record);
        let computed = simd_adler32::adler32(&&record[RECORD_HEAD..len + RECORD_HEAD]);
        if stored == u64::from(computed) {
            return Ok(Ok(len));
        }
        if self.newest && has_unwritten_sector(record, self.position) && self.near_the_end(len)? {
            return Ok(Err(EndOfLog::Torn));
        }
        Err(self.problem(LogProblem::Checksum { stored, computed }))
    }

    /// If the record at the current position is long and lacks its end byte, says how it ends.
    /// A damaged length field must not make a server buffer hundreds of MiB.
    fn unfinished_long_record(&mut self) -> Result<Option<EndOfLog>, StorageError> {
        if self.have(RECORD_HEAD)? < RECORD_HEAD {
            return Ok(None);
        }
        let len = be_u32(&self.ahead()[8..]) as usize;
        if len <= CHUNK || self.limit.min(i32::MAX as usize) < len {
            return Ok(None);
        }
        Ok(match self.end_byte(len)? {
            None => Some(EndOfLog::Truncated),
            Some(RECORD_END) => None,
            Some(_) => Some(EndOfLog::NoEndByte),
        })
    }

    /// Returns the byte that follows a payload of `len` bytes in the record at the current
    /// position, without buffering that payload. `None` if the file ends before it.
    pub(crate) fn end_byte(&self, len: usize) -> Result<Option<u8>, StorageError> {
        if let Some(buffered) = self.ahead().get(RECORD_HEAD + len) {
            return Ok(Some(*buffered));
        }
        let mut end = [0];
        let read = self.file.read_at(&mut end, self.position + (RECORD_HEAD + len) as u64)?;
        Ok((read == 1).then_some(end[0]))
    }

    /// Buffers the record at the current position, and returns its payload's length. The end byte
    /// is missing from the buffer if the file ends before it.
    fn find_payload(&mut self) -> Result<Result<usize, EndOfLog>, StorageError> {
        let have = self.have(RECORD_HEAD)?;
        if have < RECORD_HEAD {
            // The padding may be shorter than a record's header.
            let zeros = self.ahead().iter().all(|byte| *byte == 0);
            let end = match have {
                0 => EndOfLog::EndOfFile,
                _ if zeros => EndOfLog::Padding,
                _ => EndOfLog::Truncated,
            };
            return Ok(Err(end));
        }
        let (stored, found) = (be_u64(self.ahead()), be_u32(&self.ahead()[8..]) as i32);
        if found == 0 {
            return Ok(Err(EndOfLog::Padding));
        }
        let limit = self.limit;
        let Some(len) = usize::try_from(found).ok().filter(|len| *len <= limit) else {
            return Err(self.problem(self.beyond_limit(stored, found)?));
        };
        let whole = self.have(len + RECORD_OVERHEAD)? >= len + RECORD_HEAD;
        Ok(if whole { Ok(len) } else { Err(EndOfLog::Truncated) })
    }

    /// Decides whether a length above the limit is corrupt, or belongs to an intact record from a
    /// server with a higher limit. Reads the record in chunks.
    fn beyond_limit(&self, stored: u64, found: i32) -> Result<LogProblem, StorageError> {
        let limit = self.limit;
        let garbage = LogProblem::Length { found, limit };
        let Ok(len) = usize::try_from(found) else { return Ok(garbage) };
        let start = self.position + RECORD_HEAD as u64;
        if self.end_byte(len)? != Some(RECORD_END) {
            return Ok(garbage);
        }
        let (mut adler, mut done) = (simd_adler32::Adler32::new(), 0);
        let mut chunk = vec![0; CHUNK];
        while done < len {
            let wanted = CHUNK.min(len - done);
            let read = self.file.read_at(&mut chunk[..wanted], start + done as u64)?;
            if read < wanted {
                return Ok(garbage);
            }
            adler.write(&chunk[..read]);
            done += read;
        }
        let whole = stored == u64::from(adler.finish());
        Ok(if whole { LogProblem::TooLong { len, limit } } else { garbage })
    }

    /// The buffered bytes from the present position.
    pub(crate) fn ahead(&self) -> &[u8] {
        &self.buf[(self.position - self.buf_offset) as usize..]
    }

    /// Buffers at least `wanted` bytes from the current position, unless the file ends earlier.
    /// Returns the number of bytes available.
    pub(crate) fn have(&mut self, wanted: usize) -> Result<usize, StorageError> {
        let mut have = self.ahead().len();
        if have < wanted && !self.file_end_seen {
            let used = (self.position - self.buf_offset) as usize;
            self.buf.drain(..used);
            self.buf_offset = self.position;
            let size = wanted.max(CHUNK);
            self.buf.resize(size, 0);
            let read = self.file.read_at(&mut self.buf[have..], self.position + have as u64)?;
            have += read;
            self.file_end_seen = have < size;
            self.buf.truncate(have);
        }
        Ok(have)
    }

    /// Returns true if the file's nonzero data ends within one maximum batch of the current record.
    /// The record may then belong to the last batch, which a crash can leave partly written.
    fn near_the_end(&self, len: usize) -> Result<bool, StorageError> {
        // A longer record is a batch of its own, so a high limit must not widen this distance.
        let batch = BATCH_LIMIT + self.limit.min(DEFAULT_RECORD_LIMIT);
        let mut offset = self.position + (len + RECORD_OVERHEAD + batch) as u64;
        let mut chunk = vec![0; CHUNK];
        loop {
            let read = self.file.read_at(&mut chunk, offset)?;
            if chunk[..read].iter().any(|byte| *byte != 0) {
                return Ok(false);
            }
            if read < chunk.len() {
                return Ok(true);
            }
            offset += read as u64;
        }
    }
}

/// Whether the record is all zeros within any one sector, which suggests that the sector was never
/// written. The first four bytes of a record do not count, because they are always zero.
fn has_unwritten_sector(record: &[u8], offset: u64) -> bool {
    const ALWAYS_ZERO: usize = 4;
    let mut start = 0;
    while start < record.len() {
        let left_in_sector = SECTOR - (offset + start as u64) % SECTOR;
        let end = record.len().min(start + left_in_sector as usize);
        if end > ALWAYS_ZERO && record[start..end].iter().all(|byte| *byte == 0) {
            return true;
        }
        start = end;
    }
    false
}

/// Decodes a big-endian `u32`. Panics if `bytes` is too short.
pub(crate) fn be_u32(bytes: &[u8]) -> u32 {
    bytes[..4].iter().fold(0, |value, byte| value << 8 | u32::from(*byte))
}

/// Decodes a big-endian `u64`. Panics if `bytes` is too short.
pub(crate) fn be_u64(bytes: &[u8]) -> u64 {
    bytes[..8].iter().fold(0, |value, byte| value << 8 | u64::from(*byte))
}
