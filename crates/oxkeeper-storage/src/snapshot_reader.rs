//! Reading snapshot files. Source: `docs/spec/storage-formats.md` 6.

use std::io::{self, Read};

use oxkeeper_proto::snapshot::{BodyDecoder, NodeRecord, SnapshotSink};
use oxkeeper_proto::{Acl, Decode, Reader, Zxid};
use simd_adler32::Adler32;

use crate::container::{Compression, Decompressor, GZIP_MAGIC, SNAPPY_MAGIC};
use crate::decoded_ahead::decode_ahead;
use crate::disk::{Dir, Disk, DiskError, DiskFile, read_small};
use crate::error::{SnapshotProblem, StorageError};
use crate::read_ahead::read_ahead;
use crate::snapshot_writer::HEADER;
use crate::{listing, names};

/// How much is read and decoded at once, in bytes.
const CHUNK: usize = 1 << 20;
/// A snapshot of at least this many bytes is read and decoded on two further threads.
const LARGE: u64 = 8 << 20;
/// Every valid uncompressed snapshot ends with these bytes.
const END: [u8; 5] = [0, 0, 0, 1, b'/'];
/// Length of a seal, which ends each section and consists of a checksum and the string "/".
const SEAL: usize = 13;
const LONG: usize = 8;
const DIGEST: usize = 20;
/// Maximum number of bytes examined after the body's checksum. Old digest sections vary in length.
const TAIL_LIMIT: usize = 256;

pub use oxkeeper_proto::snapshot::SnapshotDigest;

/// The metadata of a snapshot.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SnapshotInfo {
    /// Name of the file; empty for a stream.
    pub name: String,
    /// The zxid in the file name. The snapshot contains every transaction up to it.
    pub zxid: Zxid,
    /// The tree digest, or `None` if the snapshot has no digest of a known version.
    pub digest: Option<SnapshotDigest>,
    /// The last zxid applied when writing ended, or `None` if the snapshot does not record it.
    pub last_zxid: Option<Zxid>,
    /// Length of the uncompressed stream.
    pub len: u64,
}

/// The snapshots of a directory, newest first.
pub fn snapshot_files<D: Disk>(disk: &D) -> Result<Vec<(Zxid, String)>, StorageError> {
    let mut files = listing::list(disk, Dir::Snapshots)?;
    files.reverse();
    Ok(files)
}

/// Finds the newest snapshot at or below `zxid` that [looks valid](looks_valid).
pub(crate) fn newest_valid<D: Disk>(
    disk: &D,
    zxid: Zxid,
) -> Result<Option<(Zxid, String)>, StorageError> {
    for (at, name) in snapshot_files(disk)? {
        if at <= zxid && looks_valid(disk, &name)? {
            return Ok(Some((at, name)));
        }
    }
    Ok(None)
}

/// Checks cheaply, from its first or last bytes, whether a file may be a complete snapshot.
pub fn looks_valid<D: Disk>(disk: &D, name: &str) -> Result<bool, StorageError> {
    Ok(match Compression::of_name(name) {
        Compression::Gzip => read_small(disk, Dir::Snapshots, name, 2)? == GZIP_MAGIC,
        Compression::Snappy => read_small(disk, Dir::Snapshots, name, 8)? == SNAPPY_MAGIC,
        Compression::None => {
            let file = disk.open(Dir::Snapshots, name)?;
            let (len, mut end) = (file.len()?, [0; END.len()]);
            len >= 10 && file.read_at(&mut end, len - END.len() as u64)? == END.len() && end == END
        }
    })
}

/// Reads the snapshot `name` into `sink` and verifies all checksums. After an error, `sink` may be
/// partly filled and must be discarded. `max_len` limits the length of strings and buffers.
pub fn read_snapshot<D: Disk>(
    disk: &D,
    name: &str,
    sink: &mut impl SnapshotSink,
    max_len: usize,
) -> Result<SnapshotInfo, StorageError> {
    let mut info = read_file(disk, name, sink, max_len)?;
    info.name = name.to_owned();
    info.zxid = names::snapshot_zxid(name).unwrap_or_default();
    Ok(info)
}

/// Reads the snapshot `name` on this thread, so that reading ends as soon as `sink` refuses a node.
pub(crate) fn read_in_order<D: Disk>(
    disk: &D,
    name: &str,
    sink: &mut impl SnapshotSink,
    max_len: usize,
) -> Result<SnapshotInfo, StorageError> {
    let source = FileSource { file: disk.open(Dir::Snapshots, name)?, offset: 0 };
    let source = Decompressor::new(Compression::of_name(name), source);
    read_stream(source, &disk.path(Dir::Snapshots, name), sink, max_len)
}

fn read_file<D: Disk>(
    disk: &D,
    name: &str,
    sink: &mut impl SnapshotSink,
    max_len: usize,
) -> Result<SnapshotInfo, StorageError> {
    let (path, file) = (disk.path(Dir::Snapshots, name), disk.open(Dir::Snapshots, name)?);
    if file.len()? < LARGE {
        return read_in_order(disk, name, sink, max_len);
    }
    let decoded = read_ahead(&file, |source| {
        let source = Decompressor::new(Compression::of_name(name), source);
        decode_ahead(sink, |batcher| read_stream(source, &path, batcher, max_len))
    });
    match decoded {
        Ok(result) => result,
        Err(mut refused) => read_in_order(disk, name, &mut refused, max_len),
    }
}

/// A sink that discards everything, for verifying a snapshot.
#[derive(Debug)]
pub struct Discard;

impl SnapshotSink for Discard {
    fn session(&mut self, _: i64, _: i32) {}
    fn acl(&mut self, _: i64, _: Vec<Acl>) {}
    fn node(&mut self, _: NodeRecord<'_>) -> Result<(), String> {
        Ok(())
    }
}

/// Reads and verifies an uncompressed snapshot stream, like [`read_snapshot`]. Errors use `label`
/// as the file name. The result has no name and zxid 0.
pub fn read_stream(
    source: impl Read,
    label: &str,
    sink: &mut impl SnapshotSink,
    max_len: usize,
) -> Result<SnapshotInfo, StorageError> {
    let mut stream = Stream {
        source,
        label,
        buf: vec![0; CHUNK],
        start: 0,
        end: 0,
        offset: 0,
        ended: false,
        adler: Adler32::new(),
    };
    stream.header()?;
    stream.body(sink, max_len)?;
    stream.sections()
}

/// Reads a file front to back.
pub(crate) struct FileSource<F> {
    pub file: F,
    pub offset: u64,
}

impl<F: DiskFile> Read for FileSource<F> {
    fn read(&mut self, buf: &mut [u8]) -> io::Result<usize> {
        let len = self.file.read_at(buf, self.offset).map_err(io::Error::other)?;
        self.offset += len as u64;
        Ok(len)
    }
}

/// A sliding window over the uncompressed bytes of a snapshot.
struct Stream<'a, R> {
    source: R,
    label: &'a str,
    /// `buf[start..end]` is read and not yet used.
    buf: Vec<u8>,
    start: usize,
    end: usize,
    /// Offset of `buf[start]` in the stream.
    offset: u64,
    ended: bool,
    /// The checksum of all bytes consumed so far.
    adler: Adler32,
}

impl<R: Read> Stream<'_, R> {
    fn problem(&self, problem: SnapshotProblem) -> StorageError {
        StorageError::Snapshot { file: self.label.to_owned(), offset: self.offset, problem }
    }

    /// Reads more bytes into `buf`, growing it if needed. Returns false at the end of the stream.
    fn more(&mut self) -> Result<bool, StorageError> {
        if self.ended {
            return Ok(false);
        }
        self.buf.copy_within(self.start..self.end, 0);
        self.end -= self.start;
        self.start = 0;
        if self.end > self.buf.len() / 2 {
            let size = self.buf.len() * 2;
            self.buf.resize(size, 0);
        }
        match self.source.read(&mut self.buf[self.end..]) {
            Ok(0) => self.ended = true,
            Ok(len) => self.end += len,
            Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
            Err(error) => return Err(self.read_error(error)),
        }
        Ok(!self.ended)
    }

    /// Separates disk errors, which the decompressors pass through, from damaged compressed data.
    fn read_error(&self, error: io::Error) -> StorageError {
        match error.get_ref().and_then(|inner| inner.downcast_ref::<DiskError>()) {
            Some(error) => StorageError::Disk(error.clone()),
            None => self.problem(SnapshotProblem::Compressed(error.to_string())),
        }
    }

    /// Makes `len` bytes available, fewer only at the end of the stream.
    fn window(&mut self, len: usize) -> Result<&[u8], StorageError> {
        while self.end - self.start < len && self.more()? {}
        Ok(&self.buf[self.start..self.end.min(self.start + len)])
    }

    /// Consumes `len` buffered bytes, and adds them to the checksum.
    fn advance(&mut self, len: usize) {
        self.adler.write(&self.buf[self.start..self.start + len]);
        self.start += len;
        self.offset += len as u64;
    }

    fn header(&mut self) -> Result<(), StorageError> {
        let window = self.window(HEADER.len())?;
        if window.len() < HEADER.len() {
            return Err(self.problem(SnapshotProblem::Cut));
        }
        // No reader checks the dbid that follows the magic number and the version.
        if window[..8] != HEADER[..8] {
            let mut fields = Reader::new(window);
            let (magic, version) = (fields.int().unwrap_or(0) as u32, fields.int().unwrap_or(0));
            return Err(self.problem(SnapshotProblem::Header { magic, version }));
        }
        self.advance(HEADER.len());
        Ok(())
    }

    /// Decodes the body item by item, and updates the checksum once per window.
    fn body(&mut self, sink: &mut impl SnapshotSink, max_len: usize) -> Result<(), StorageError> {
        let mut decoder = BodyDecoder::new(max_len);
        loop {
            let mut used = 0;
            let result = feed(&mut decoder, &self.buf[self.start..self.end], &mut used, sink);
            self.advance(used);
            if result.map_err(|problem| self.problem(problem))? {
                return Ok(());
            }
            if !self.more()? {
                return Err(self.problem(SnapshotProblem::Cut));
            }
        }
    }

    /// Reads the checksum and "/" that end a section. The checksum must match all preceding bytes.
    fn seal(&mut self) -> Result<(), StorageError> {
        let computed = self.adler.finish();
        let window = self.window(SEAL)?;
        if window.len() < SEAL {
            return Err(self.problem(SnapshotProblem::Cut));
        }
        let stored = Reader::new(window).long().unwrap_or(0) as u64;
        if stored != u64::from(computed) || window[8..] != END {
            return Err(self.problem(SnapshotProblem::Checksum { stored, computed }));
        }
        self.advance(SEAL);
        Ok(())
    }

    /// Verifies the body's checksum, and reads the optional sections. They have no tags, so the
    /// remaining length decides which sections are present.
    fn sections(mut self) -> Result<SnapshotInfo, StorageError> {
        self.seal()?;
        let len = self.window(TAIL_LIMIT)?.len();
        let (mut digest, mut last_zxid) = (None, None);
        const BOTH: usize = DIGEST + SEAL + LONG + SEAL;
        match len {
            0 => {}
            33 | BOTH => digest = self.digest_section()?,
            21 => {}
            // Digests before version 2 are strings and cannot be compared.
            34..TAIL_LIMIT if self.has_old_digest() => return self.into_info(None, None),
            _ => return Err(self.problem(SnapshotProblem::Sections { len })),
        }
        if len == 21 || len == BOTH {
            last_zxid = Some(self.last_zxid_section()?);
        }
        self.into_info(digest, last_zxid)
    }

    fn into_info(
        self,
        digest: Option<SnapshotDigest>,
        last_zxid: Option<Zxid>,
    ) -> Result<SnapshotInfo, StorageError> {
        let (name, zxid, len) = (String::new(), Zxid::ZERO, self.offset);
        Ok(SnapshotInfo { name, zxid, digest, last_zxid, len })
    }

    fn has_old_digest(&self) -> bool {
        let mut fields = Reader::new(&self.buf[self.start..self.end]);
        fields.long().is_ok() && fields.int().is_ok_and(|version| version < 2)
    }

    fn digest_section(&mut self) -> Result<Option<SnapshotDigest>, StorageError> {
        let mut fields = Reader::new(self.window(DIGEST)?);
        let fields = (i64::decode(&mut fields), fields.int(), fields.long());
        let (Ok(zxid), Ok(version), Ok(tree)) = fields else {
            return Err(self.problem(SnapshotProblem::Cut));
        };
        self.advance(DIGEST);
        self.seal()?;
        Ok((version == 2).then_some(SnapshotDigest { zxid: Zxid(zxid), version, tree }))
    }

    fn last_zxid_section(&mut self) -> Result<Zxid, StorageError> {
        let Ok(zxid) = Reader::new(self.window(LONG)?).long() else {
            return Err(self.problem(SnapshotProblem::Cut));
        };
        self.advance(LONG);
        self.seal()?;
        Ok(Zxid(zxid))
    }
}

/// Passes the complete items in `window` to `sink`, and returns true at the end of the body. `used`
/// counts the consumed bytes, even after an error.
fn feed(
    decoder: &mut BodyDecoder,
    window: &[u8],
    used: &mut usize,
    sink: &mut impl SnapshotSink,
) -> Result<bool, SnapshotProblem> {
    while let Some((item, len)) = decoder.next(&window[*used..]).map_err(SnapshotProblem::Body)? {
        // A refused znode is not counted in `used`, so the error has the offset of its start.
        let ended = item.give(sink).map_err(SnapshotProblem::Node)?;
        *used += len;
        if ended {
            return Ok(true);
        }
    }
    Ok(false)
}
