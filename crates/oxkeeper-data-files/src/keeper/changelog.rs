//! Finds the writes in Keeper's changelog that came after a snapshot.
//!
//! The changelog holds requests and not their results, so it is not replayed. A record counts as a
//! write unless it is known to change nothing that a conversion keeps.

use std::io::{self, BufRead, ErrorKind, Read};
use std::path::PathBuf;

use oxkeeper_host::units::count;

use super::{ConvertError, compression};
use crate::progress::{Progress, TrackedFile};

/// The highest version of a record whose layout is known.
const MAX_RECORD_VERSION: u8 = 2;
/// Raft's types of records for the members of the cluster, which hold no request.
const MEMBERSHIP_TYPES: [i32; 2] = [2, 3];
/// The bytes of a request record up to its operation: session, length, xid and operation.
const REQUEST_HEAD_BYTES: usize = 20;
/// Maximum number of bytes after the request in a record: its time, zxid, digest and xid.
/// A record with more may hold further requests.
const MAX_REQUEST_TAIL_BYTES: u64 = 40;
/// The operations that change no persistent znode: those of sessions and watches, and the reads,
/// which Keeper logs if `quorum_reads` is on.
const HARMLESS_OPERATIONS: [i32; 23] = [
    -11, 3, 4, 6, 8, 9, 11, 12, 13, 16, 17, 18, 22, 100, 101, 105, 106, 500, 501, 504, 506, 507,
    997,
];

/// What the changelog holds after a snapshot.
#[derive(Debug)]
pub struct LaterWrites {
    /// The index of the last log entry in the snapshot.
    snapshot_index: u64,
    /// The highest index up to which the snapshot and the records so far have no gap.
    complete_through: u64,
    /// The highest index of any record so far.
    last_index: Option<u64>,
    /// The number of later records that may have changed a persistent znode.
    pub writes: u64,
    /// The first reason why there may be more of them.
    pub unknown: Option<String>,
}

impl LaterWrites {
    /// Begins a search for writes after the log entry `snapshot_index`.
    pub fn after(snapshot_index: u64) -> LaterWrites {
        LaterWrites {
            snapshot_index,
            complete_through: snapshot_index,
            last_index: None,
            writes: 0,
            unknown: None,
        }
    }

    /// Searches the result of [`find_changelogs`](super::find_changelogs).
    pub fn search(&mut self, changelogs: &[(u64, PathBuf)], progress: &dyn Progress) {
        let snapshot_index = self.snapshot_index;
        for (_, path) in changelogs.iter().filter(|(last, _)| snapshot_index < *last) {
            let file = TrackedFile::open(path, progress).map_err(|error| error.to_string());
            let read = file.and_then(|file| self.read(file).map_err(|error| error.to_string()));
            if let Err(why) = read {
                self.unknown.get_or_insert(format!("{} cannot be read: {why}", path.display()));
            }
        }
        if let Some(last) = self.last_index.filter(|last| *last < snapshot_index) {
            self.unknown.get_or_insert(format!(
                "the changelog ends at entry {last}, before the snapshot's {snapshot_index}, so it \
                 is truncated or belongs to another server"
            ));
        }
    }

    /// Searches one changelog file. The files must be passed oldest first.
    ///
    /// # Errors
    ///
    /// Fails if the file is damaged, or ends inside a record. The records before that are counted.
    pub fn read(&mut self, file: impl Read) -> Result<(), ConvertError> {
        let mut content = compression::open_changelog(file)?;
        loop {
            match content.fill_buf() {
                Ok([]) => return Ok(()),
                // Keeper leaves the zstd frame of the current file open.
                Err(error) if error.kind() == ErrorKind::UnexpectedEof => return Ok(()),
                filled => filled?,
            };
            let checksum = u64::from_le_bytes(array(&mut content)?);
            let [version] = array(&mut content)?;
            let index = u64::from_le_bytes(array(&mut content)?);
            if (checksum, version, index) == (0, 0, 0) {
                return expect_preallocated(content);
            }
            if MAX_RECORD_VERSION < version {
                let what = format!("a record has the unknown version {version}");
                return Err(ConvertError::Damaged(what));
            }
            let _term: [u8; 8] = array(&mut content)?;
            let kind = i32::from_le_bytes(array(&mut content)?);
            let len = u64::from_le_bytes(array(&mut content)?);
            let mut record = content.by_ref().take(len);
            let head =
                if len < REQUEST_HEAD_BYTES as u64 { None } else { Some(array(&mut record)?) };
            let is_request = len > 0 && !MEMBERSHIP_TYPES.contains(&kind);
            self.note(index, is_request && !head.is_some_and(|head| is_harmless(head, len)));
            io::copy(&mut record, &mut io::sink())?;
            if record.limit() > 0 {
                return Err(ConvertError::Truncated);
            }
        }
    }

    fn note(&mut self, index: u64, is_write: bool) {
        self.last_index = self.last_index.max(Some(index));
        if index <= self.snapshot_index {
            return;
        }
        self.writes += u64::from(is_write);
        if self.complete_through < index - 1 && self.unknown.is_none() {
            let (first, last) = (self.complete_through + 1, index - 1);
            self.unknown = Some(format!("the log entries {first} to {last} are missing"));
        }
        self.complete_through = self.complete_through.max(index);
    }

    /// Describes the loss that a conversion of the snapshot would cause. Returns `None` if there is
    /// none.
    pub fn loss(&self) -> Option<String> {
        let writes = count(self.writes, "write");
        match (self.writes, &self.unknown) {
            (0, None) => None,
            (0, Some(why)) => Some(format!("Keeper may have writes after the snapshot: {why}")),
            (_, None) => Some(format!("Keeper's changelog has {writes} after the snapshot")),
            (_, Some(_)) => {
                Some(format!("Keeper's changelog has at least {writes} after the snapshot"))
            }
        }
    }
}

/// Checks that the rest of a file is zeros, as space that was allocated in advance is.
fn expect_preallocated(mut content: impl BufRead) -> Result<(), ConvertError> {
    loop {
        let len = match content.fill_buf() {
            Ok([]) => return Ok(()),
            Err(error) if error.kind() == ErrorKind::UnexpectedEof => return Ok(()),
            Ok(bytes) if bytes.iter().any(|byte| *byte != 0) => {
                return Err(ConvertError::Damaged("records follow a region of zeros".to_owned()));
            }
            filled => filled?.len(),
        };
        content.consume(len);
    }
}

/// Whether a record of `len` bytes that begins with `head` is one harmless request.
fn is_harmless(head: [u8; REQUEST_HEAD_BYTES], len: u64) -> bool {
    let [_, _, _, _, _, _, _, _, a, b, c, d, _, _, _, _, e, f, g, h] = head;
    let request_end = 12 + u64::from(u32::from_be_bytes([a, b, c, d]));
    let is_single = len.checked_sub(request_end).is_some_and(|tail| tail <= MAX_REQUEST_TAIL_BYTES);
    is_single && HARMLESS_OPERATIONS.contains(&i32::from_be_bytes([e, f, g, h]))
}

fn array<const N: usize>(reader: &mut impl Read) -> io::Result<[u8; N]> {
    let mut bytes = [0; N];
    reader.read_exact(&mut bytes)?;
    Ok(bytes)
}
