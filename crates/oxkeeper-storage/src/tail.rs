//! Searches a log for intact records after its apparent end.
//!
//! Four zero bytes in a length field are enough to make a log appear to end. A reader of the whole
//! history must therefore check the rest of the file.

use oxkeeper_proto::Zxid;
use oxkeeper_proto::txn::payload_zxid;

use crate::disk::{Dir, Disk, DiskError, DiskFile, copy_bytes};
use crate::error::StorageError;
use crate::log_file::{LogFile, RECORD_END, RECORD_HEAD, RECORD_OVERHEAD, be_u32, be_u64};
use crate::names::{self, TEMPORARY};

/// Bytes of a transaction's header.
const TXN_HEADER: usize = 32;
/// Maximum number of leading zero bytes in a record: the upper half of its 8-byte checksum field,
/// and three bytes of the Adler-32 in the lower half.
const ZEROS: usize = 7;
/// The search gives up after checksumming this many bytes that turn out not to be records. Only
/// data that was crafted to look like records comes near the limit.
const CHECKSUM_BUDGET: usize = 256 << 20;
/// The search ignores a record that is more than this many epochs ahead of the last readable one.
const NEAR_EPOCHS: u32 = 1 << 16;
/// Size of one read, in bytes.
const CHUNK: usize = 1 << 20;

/// Intact records that follow a damaged part of a log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StrandedRecords {
    /// The zxid of the first record.
    pub first: Zxid,
    /// The offset of the first record.
    pub offset: u64,
    /// The zxid of the last record.
    pub last: Zxid,
    /// The offset at which the last record ends.
    pub end: u64,
}

/// Searches a log for intact records with zxids above `last`. The search starts at `end`, the
/// offset where the log appears to end. It makes one pass and skips zeros quickly. `limit` is the
/// maximum payload length.
pub fn find_stranded<F: DiskFile>(
    file: F,
    end: u64,
    last: Zxid,
    limit: usize,
) -> Result<Option<StrandedRecords>, StorageError> {
    let mut log = LogFile::new(file, false, limit)?;
    log.skip_to(end);
    let (mut stranded, mut after) = (None::<StrandedRecords>, last);
    let mut budget = CHECKSUM_BUDGET;
    while let Some((zxid, len)) = next_intact(&mut log, end, last, after, &mut budget)? {
        let offset = log.position;
        log.position += (len + RECORD_OVERHEAD) as u64;
        after = zxid;
        let stranded =
            stranded.get_or_insert(StrandedRecords { first: zxid, offset, last: zxid, end: 0 });
        (stranded.last, stranded.end) = (zxid, log.position);
    }
    Ok(stranded)
}

/// Moves to the next intact record above the zxid `after`, and returns its zxid and length.
fn next_intact<F: DiskFile>(
    log: &mut LogFile<F>,
    end: u64,
    last: Zxid,
    after: Zxid,
    budget: &mut usize,
) -> Result<Option<(Zxid, usize)>, StorageError> {
    loop {
        if log.have(RECORD_OVERHEAD + TXN_HEADER)? < RECORD_OVERHEAD + TXN_HEADER {
            return Ok(None);
        }
        let (skipped, candidate) = next_candidate(log.ahead(), log.limit);
        log.position += skipped as u64;
        let Some(len) = candidate else { continue };
        let size = len + RECORD_OVERHEAD;
        // Much ordinary data looks like the length of a long record, so the cheap checks come
        // before the record is buffered and its checksum is computed.
        if let Ok(zxid) = payload_zxid(&log.ahead()[RECORD_HEAD..])
            && after < zxid
            && is_near(last, zxid, log.position - end)
            && log.end_byte(len)? == Some(RECORD_END)
            && log.have(size)? >= size
            && has_valid_checksum(&log.ahead()[..size], budget)
        {
            return Ok(Some((zxid, len)));
        }
        if *budget == 0 {
            return Ok(None);
        }
        log.position += 1;
    }
}

/// Finds the next possible record in `bytes`. Returns the number of bytes to skip, and the record's
/// payload length, or `None` if no record was found.
fn next_candidate(bytes: &[u8], limit: usize) -> (usize, Option<usize>) {
    let mut at = 0;
    while at + RECORD_OVERHEAD + TXN_HEADER <= bytes.len() {
        let ahead = &bytes[at..];
        if ahead[0] != 0 {
            at += 1;
            continue;
        }
        let zeros = leading_zeros(ahead);
        if ZEROS < zeros {
            at += zeros - ZEROS;
            continue;
        }
        let len = be_u32(&ahead[8..]) as usize;
        if 4 <= zeros && (TXN_HEADER..=limit).contains(&len) {
            return (at, Some(len));
        }
        at += 1;
    }
    (at.min(bytes.len()), None)
}

fn leading_zeros(bytes: &[u8]) -> usize {
    // Comparing whole blocks is fast for zeros, and stops early for other data.
    const BLOCK: [u8; 4096] = [0; 4096];
    let blocks = bytes.as_chunks().0.iter().take_while(|block| **block == BLOCK).count();
    let rest = &bytes[blocks * BLOCK.len()..];
    blocks * BLOCK.len() + rest.iter().take_while(|byte| **byte == 0).count()
}

/// Whether the record's checksum is valid. If not, its payload is deducted from `budget`.
fn has_valid_checksum(record: &[u8], budget: &mut usize) -> bool {
    let payload = &record[RECORD_HEAD..record.len() - 1];
    let is_valid = be_u64(record) == u64::from(simd_adler32::adler32(&payload));
    if !is_valid {
        *budget = budget.saturating_sub(payload.len());
    }
    is_valid
}

/// Whether `distance` bytes could have held all transactions between `last` and `zxid`.
fn is_near(last: Zxid, zxid: Zxid, distance: u64) -> bool {
    let most = distance / (RECORD_OVERHEAD + TXN_HEADER) as u64 + 1;
    let counted = if last.epoch() == zxid.epoch() { last.counter() } else { 0 };
    zxid.epoch() - last.max(Zxid::ZERO).epoch() <= NEAR_EPOCHS
        && u64::from(zxid.counter().saturating_sub(counted)) <= most
}

/// Returns the offset after the last nonzero byte, if there is one at or after `from`.
pub fn last_byte<F: DiskFile>(file: &F, from: u64) -> Result<Option<u64>, DiskError> {
    let (mut offset, mut last) = (from, None);
    let mut chunk = vec![0; CHUNK];
    loop {
        let read = file.read_at(&mut chunk, offset)?;
        if leading_zeros(&chunk[..read]) < read
            && let Some(at) = chunk[..read].iter().rposition(|byte| *byte != 0)
        {
            last = Some(offset + at as u64 + 1);
        }
        offset += read as u64;
        if read < chunk.len() {
            return Ok(last);
        }
    }
}

/// Durably copies the log `name` from `offset` on, without trailing zeros, to a `damaged.*` file.
/// Returns that file's name, or `None` if there were only zeros.
pub fn save_damaged<D: Disk>(
    disk: &D,
    name: &str,
    offset: u64,
) -> Result<Option<String>, DiskError> {
    let log = disk.open(Dir::Logs, name)?;
    let Some(end) = last_byte(&log, offset)? else { return Ok(None) };
    let aside = names::damaged(name, offset);
    let temporary = format!("{TEMPORARY}{aside}");
    copy_bytes(&log, &disk.create(Dir::Logs, &temporary)?, offset..end)?;
    disk.rename(Dir::Logs, &temporary, &aside)?;
    disk.sync_dir(Dir::Logs)?;
    Ok(Some(aside))
}
