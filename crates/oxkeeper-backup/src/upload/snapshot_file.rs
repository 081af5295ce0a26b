//! Uploads a local snapshot file in parts, so that transactions can be uploaded in between.
//!
//! The file's own checksum is verified on the way, because a damaged or unfinished snapshot must
//! not become the base of a backup.

use std::io::{self, Read};

use oxkeeper_proto::Zxid;
use oxkeeper_proto::snapshot::Database;
use oxkeeper_state::{Options, StateDatabase};
use oxkeeper_storage::container::Decompressor;
use oxkeeper_storage::snapshot_reader::read_stream;
use oxkeeper_storage::{Compression, Dir, Disk, DiskFile};
use simd_adler32::Adler32;

use crate::manifest::Snapshot;
use crate::object::{Object, Packer};
use crate::{Error, Manifest, Store};

/// A seal: the Adler-32 of all bytes before it as a long, and the string "/".
const SEAL_BYTES: usize = 13;
/// The digest section and its seal.
const DIGEST_BYTES: usize = 20 + SEAL_BYTES;
/// The last zxid section and its seal.
const LAST_ZXID_BYTES: usize = 8 + SEAL_BYTES;
/// The longest end of a file that is looked at: the first seal and both sections.
const TAIL_BYTES: usize = SEAL_BYTES + DIGEST_BYTES + LAST_ZXID_BYTES;

/// Follows the checksum of a snapshot stream, and keeps its last bytes.
#[derive(Default)]
struct Seals {
    /// The checksum of all bytes before `tail`.
    adler: Adler32,
    tail: Vec<u8>,
}

impl Seals {
    fn push(&mut self, bytes: &[u8]) {
        let (early, late) = bytes.split_at(bytes.len().saturating_sub(TAIL_BYTES));
        let passed = (self.tail.len() + late.len()).saturating_sub(TAIL_BYTES);
        self.adler.write(&self.tail[..passed]);
        self.adler.write(early);
        self.tail.drain(..passed);
        self.tail.extend_from_slice(late);
    }

    /// The bytes after a right seal, if one ends `distance` bytes before the end of the stream.
    fn after_seal(&self, distance: usize) -> Option<&[u8]> {
        let (before, rest) =
            self.tail.split_at(self.tail.len().checked_sub(distance + SEAL_BYTES)?);
        let mut adler = self.adler.clone();
        adler.write(before);
        rest.strip_prefix(&u64::from(adler.finish()).to_be_bytes())?.strip_prefix(b"\0\0\0\x01/")
    }

    /// The zxid after which the digest section describes the tree, if the file says so.
    fn digest_zxid(&self) -> Option<Zxid> {
        let section = self.after_seal(DIGEST_BYTES + LAST_ZXID_BYTES);
        let zxid = section.or_else(|| self.after_seal(DIGEST_BYTES))?.first_chunk()?;
        Some(Zxid(i64::from_be_bytes(*zxid))).filter(|zxid| Zxid::ZERO < *zxid)
    }

    /// The last zxid that was applied when the file was finished, if the file says so.
    fn last_zxid(&self) -> Option<Zxid> {
        Some(Zxid(i64::from_be_bytes(*self.after_seal(LAST_ZXID_BYTES)?.first_chunk()?)))
    }
}

/// Whether `bytes` are a whole snapshot without sessions, to which no client has written.
fn is_empty_database(bytes: &[u8]) -> bool {
    let mut database = StateDatabase::new(0, Options::default());
    read_stream(bytes, "", &mut database, bytes.len()).is_ok()
        && database.snapshot_loaded(Zxid::ZERO, None).is_ok()
        && database.began_empty()
        && database.into_state().sessions().len() == 0
}

/// Reads a file up to the length that it had when it was opened.
struct FileReader<F> {
    file: F,
    offset: u64,
    length: u64,
}

impl<F: DiskFile> Read for FileReader<F> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let wanted = (buffer.len() as u64).min(self.length - self.offset) as usize;
        let read = self.file.read_at(&mut buffer[..wanted], self.offset);
        let read = read.map_err(io::Error::other)?;
        self.offset += read as u64;
        Ok(read)
    }
}

/// Opens the snapshot `name` as an uncompressed stream. It stays readable if it is purged.
pub(super) fn open<D: Disk + 'static>(disk: &D, name: &str) -> Result<Box<dyn Read>, Error> {
    let file = disk.open(Dir::Snapshots, name)?;
    let reader = FileReader { length: file.len()?, file, offset: 0 };
    Ok(Box::new(Decompressor::new(Compression::of_name(name), reader)))
}

/// The upload of one snapshot.
pub(super) struct SnapshotUpload<'a> {
    /// The file's name, for messages.
    pub file: String,
    /// The generation in which the upload began.
    pub generation: u64,
    stream: Box<dyn Read + 'a>,
    zxid: Zxid,
    /// The file holds no effect of a later transaction.
    committed: Zxid,
    taken_ms: i64,
    /// The start of the names of its objects.
    name: String,
    seals: Seals,
    parts: Vec<Object>,
    /// A part that was read, and that the store has not accepted yet.
    unsent: Vec<u8>,
    file_bytes: u64,
    /// Whether it is the snapshot with which a new ensemble starts. It is exact without saying so.
    is_empty: bool,
}

impl<'a> SnapshotUpload<'a> {
    /// Begins the upload of a snapshot of `zxid` that was complete when `committed` was the last
    /// committed zxid, at `taken_ms`.
    pub fn new(
        (file, stream): (String, Box<dyn Read + 'a>),
        (zxid, committed): (Zxid, Zxid),
        taken_ms: i64,
        manifest: &Manifest,
        packer: &mut Packer,
    ) -> SnapshotUpload<'a> {
        SnapshotUpload {
            file,
            generation: manifest.generation,
            stream,
            zxid,
            committed,
            taken_ms,
            name: packer.name(&format!("snapshot.{zxid:x}"), manifest.generation),
            seals: Seals::default(),
            parts: Vec::new(),
            unsent: Vec::new(),
            file_bytes: 0,
            is_empty: false,
        }
    }

    /// The zxid in the file's name.
    pub fn zxid(&self) -> Zxid {
        self.zxid
    }

    /// The last committed zxid when the upload began.
    pub fn committed(&self) -> Zxid {
        self.committed
    }

    /// Uploads the next part, or after the last one the index. Returns the finished snapshot.
    ///
    /// # Errors
    ///
    /// After [`Error::Local`] the file is unusable. After any other error the call can be repeated.
    pub async fn step(
        &mut self,
        store: &dyn Store,
        manifest: &Manifest,
        packer: &mut Packer,
        part_bytes: usize,
    ) -> Result<Option<Snapshot>, Error> {
        let unusable = |why: &str| Error::Local(format!("the snapshot {} {why}", self.file));
        if self.unsent.is_empty() {
            let read = (&mut self.stream).take(part_bytes as u64).read_to_end(&mut self.unsent);
            read.map_err(|error| unusable(&format!("cannot be read: {error}")))?;
            self.seals.push(&self.unsent);
            if self.file_bytes == 0 && self.zxid <= Zxid::new(1, 0) && self.zxid.counter() == 0 {
                self.is_empty = is_empty_database(&self.unsent);
            }
            self.file_bytes += self.unsent.len() as u64;
        }
        if !self.unsent.is_empty() {
            // A put that is repeated must not replace an object whose first reply was lost, since
            // the earlier request may still arrive, with other encrypted bytes.
            let name = format!("{}.part{:06}-{}", self.name, self.parts.len(), packer.unique());
            self.parts.push(packer.put_data(store, manifest, &name, &self.unsent).await?);
            self.unsent.clear();
            return Ok(None);
        }
        if self.seals.after_seal(0).is_none() {
            return Err(unusable("is damaged or unfinished: its checksum is wrong"));
        }
        // Apache ZooKeeper changes a znode before it records the zxid, so the file can hold one
        // transaction more than its sections say.
        let end = self.seals.digest_zxid().map(|it| it.max(self.seals.last_zxid().unwrap_or(it)));
        let end = end.filter(|end| self.zxid <= *end).map(|end| Zxid(end.0.saturating_add(1)));
        let end = if self.is_empty { Some(self.zxid) } else { end };
        let name = format!("{}.index-{}", self.name, packer.unique());
        Ok(Some(Snapshot {
            zxid: self.zxid,
            exact_from: end.map_or(self.committed, |end| end.min(self.committed)),
            taken_ms: self.taken_ms,
            index: packer.put_index(store, manifest, &name, &self.parts).await?,
            stored_bytes: self.parts.iter().map(|part| part.bytes).sum(),
            file_bytes: self.file_bytes,
            verified: None,
            damage: None,
        }))
    }
}
