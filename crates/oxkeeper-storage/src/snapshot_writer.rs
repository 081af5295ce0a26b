//! Writing snapshot files. Source: `docs/spec/storage-formats.md` 6.

use oxkeeper_proto::Zxid;
use oxkeeper_proto::jute::{put_int, put_long, put_string};
use simd_adler32::Adler32;

use crate::container::{Compression, Compressor};
use crate::direct_file::MAX_WRITE;
use crate::disk::{Dir, Disk, DiskError, DiskFile, Link};
use crate::error::StorageError;
use crate::names;
use crate::snapshot_reader::SnapshotDigest;

/// First 16 bytes of the stream: "ZKSN", version 2, dbid -1.
pub const HEADER: [u8; 16] = *b"ZKSN\0\0\0\x02\xff\xff\xff\xff\xff\xff\xff\xff";
/// Output is buffered until it has this many bytes.
const WRITE_SIZE: usize = 256 << 10;
/// An [urgent](SnapshotWriter::make_urgent) snapshot writes up to this many bytes at once. The
/// margin is for the piece that crosses the limit.
const MAX_URGENT_WRITE_SIZE: usize = MAX_WRITE - 2 * WRITE_SIZE;
/// Bytes written between two syncs. Where direct writes are unavailable, a single final sync would
/// flush the whole snapshot at once, and delay the syncs of the log.
const SYNC_EVERY: u64 = 8 << 20;

/// The optional sections after the znodes (`docs/spec/storage-formats.md` 6.1).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Sections {
    /// The tree digest and the zxid at which it was computed. Set only with `digest.enabled`.
    pub digest: Option<SnapshotDigest>,
    /// With `serializeLastProcessedZxid.enabled`: the last zxid applied when writing ended. Apache
    /// ZooKeeper can read this section only if the file also has a digest.
    pub last_zxid: Option<Zxid>,
}

/// Writes a snapshot under a temporary name, and renames it once it is complete and durable.
/// Dropping the writer before [`SnapshotWriter::complete`] removes the file.
pub struct SnapshotWriter<D: Disk> {
    disk: D,
    zxid: Zxid,
    compression: Compression,
    file: Option<D::File>,
    temporary: String,
    adler: Adler32,
    compressor: Compressor,
    written: u64,
    synced: u64,
    is_urgent: bool,
}

impl<D: Disk> SnapshotWriter<D> {
    /// Starts a snapshot of the state after `zxid`: the last zxid applied when the caller *begins*
    /// to serialize.
    pub fn create(disk: D, zxid: Zxid, compression: Compression) -> Result<Self, StorageError> {
        Self::create_as(names::TEMPORARY, disk, zxid, compression)
    }

    /// Starts a snapshot for [`TxnLog::install_snapshot`](crate::TxnLog::install_snapshot). It has
    /// its own temporary name, because a periodic snapshot of the same zxid may be in progress.
    pub fn create_for_install(
        disk: D,
        zxid: Zxid,
        compression: Compression,
    ) -> Result<Self, StorageError> {
        Self::create_as(names::TEMPORARY_INSTALL, disk, zxid, compression)
    }

    fn create_as(
        prefix: &str,
        disk: D,
        zxid: Zxid,
        compression: Compression,
    ) -> Result<Self, StorageError> {
        assert!(Zxid::ZERO <= zxid, "a state that never was synced has no snapshot");
        let temporary = format!("{prefix}{}", names::snapshot(zxid, compression));
        let file = disk.create(Dir::Snapshots, &temporary).map_err(StorageError::SnapshotWrite)?;
        let mut writer = SnapshotWriter {
            disk,
            zxid,
            compression,
            file: Some(file),
            temporary,
            adler: Adler32::new(),
            compressor: Compressor::new(compression),
            written: 0,
            synced: 0,
            is_urgent: false,
        };
        writer.write(&HEADER)?;
        Ok(writer)
    }

    /// Uses the disk's whole throughput from now on, because the server waits for this snapshot.
    /// Otherwise the writes are small, so that the log's flushes never wait long behind one.
    pub fn make_urgent(&mut self) {
        self.is_urgent = true;
    }

    /// The bytes that are buffered before a write. An urgent snapshot needs long writes, because
    /// each one waits for the disk's latency. They grow with the file, so a small one needs little
    /// memory.
    fn write_size(&self) -> usize {
        let urgent = if self.is_urgent { self.written as usize / 4 } else { 0 };
        urgent.clamp(WRITE_SIZE, MAX_URGENT_WRITE_SIZE)
    }

    /// Appends bytes of the body (`oxkeeper_proto::snapshot`). The body may be split anywhere.
    pub fn write(&mut self, bytes: &[u8]) -> Result<(), StorageError> {
        self.adler.write(bytes);
        self.compressor.push(bytes);
        if self.write_size() <= self.compressor.compressed().len() {
            self.flush().map_err(StorageError::SnapshotWrite)?;
        }
        Ok(())
    }

    /// The number of bytes in the file so far.
    pub fn written(&self) -> u64 {
        self.written
    }

    /// Completes and publishes the snapshot, and returns its name. Tests use it to make a
    /// directory.
    #[cfg(feature = "test-support")]
    pub fn finish(self, sections: &Sections) -> Result<String, StorageError> {
        self.complete(sections)?.publish()
    }

    /// Writes the checksums and `sections`, and syncs the file under its temporary name.
    pub fn complete(mut self, sections: &Sections) -> Result<CompleteSnapshot<D>, StorageError> {
        self.seal()?;
        if let Some(digest) = sections.digest {
            let mut section = Vec::with_capacity(20);
            put_long(&mut section, digest.zxid.0);
            put_int(&mut section, digest.version);
            put_long(&mut section, digest.tree);
            self.write(&section)?;
            self.seal()?;
        }
        if let Some(last) = sections.last_zxid {
            self.write(&last.0.to_be_bytes())?;
            self.seal()?;
        }
        self.compressor.finish();
        self.flush().map_err(StorageError::SnapshotWrite)?;
        if let Some(file) = &self.file {
            // Remove the padding of the last direct write.
            file.set_len(self.written).map_err(StorageError::SnapshotWrite)?;
            file.sync().map_err(StorageError::SnapshotWrite)?;
        }
        Ok(CompleteSnapshot(self))
    }

    fn seal(&mut self) -> Result<(), StorageError> {
        let mut seal = Vec::with_capacity(13);
        put_long(&mut seal, self.adler.finish().into());
        put_string(&mut seal, "/");
        self.write(&seal)
    }

    fn flush(&mut self) -> Result<(), DiskError> {
        let Some(file) = &self.file else { return Ok(()) };
        let compressed = self.compressor.compressed();
        file.write_direct(compressed, self.written)?;
        self.written += compressed.len() as u64;
        compressed.clear();
        if self.written - self.synced >= SYNC_EVERY && !(self.is_urgent && file.is_direct()) {
            file.sync()?;
            self.synced = self.written;
        }
        Ok(())
    }

    fn publish(&mut self) -> Result<String, DiskError> {
        let name = names::snapshot(self.zxid, self.compression);
        crate::pairing::expect_snapshot(&self.disk, &name)?;
        self.disk.rename(Dir::Snapshots, &self.temporary, &name)?;
        self.file = None;
        self.disk.sync_dir(Dir::Snapshots)?;
        Ok(name)
    }
}

/// Identifies a snapshot file by its length and its last bytes. With every compression, those bytes
/// include a checksum of the whole contents.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Fingerprint(String);

impl Fingerprint {
    pub fn of<F: DiskFile>(file: &F) -> Result<Fingerprint, DiskError> {
        let (len, mut end) = (file.len()?, [0; 24]);
        let read = file.read_at(&mut end, len.saturating_sub(24))?;
        Ok(Fingerprint(format!("{len} {:08x}", crc32fast::hash(&end[..read]))))
    }

    pub fn as_str(&self) -> &str {
        &self.0
    }
}

/// A durable snapshot under a temporary name, which startup never loads. Dropping it removes the
/// file.
pub struct CompleteSnapshot<D: Disk>(SnapshotWriter<D>);

impl<D: Disk> std::fmt::Debug for CompleteSnapshot<D> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "snapshot of {}", self.0.zxid)
    }
}

impl<D: Disk> CompleteSnapshot<D> {
    /// Gives the snapshot its final name, and returns that name. The log must already hold every
    /// transaction that the snapshot may contain, including transactions after the snapshot's zxid.
    pub(crate) fn publish(mut self) -> Result<String, StorageError> {
        self.0.publish().map_err(StorageError::SnapshotWrite)
    }

    /// Returns the zxid that the snapshot is named after.
    pub fn zxid(&self) -> Zxid {
        self.0.zxid
    }

    /// Returns the final file name.
    pub(crate) fn name(&self) -> String {
        names::snapshot(self.0.zxid, self.0.compression)
    }

    /// Returns the file name that is used until the snapshot is published.
    pub(crate) fn temporary_name(&self) -> &str {
        &self.0.temporary
    }

    /// Whether the file is still there under its temporary name. A move to another disk can leave
    /// a partial copy in its place.
    pub fn is_in_place(&self) -> bool {
        let SnapshotWriter { disk, temporary, written, file: Some(file), .. } = &self.0 else {
            return false;
        };
        match Link::of(disk, Dir::Snapshots, temporary, file) {
            Link::Same => true,
            Link::Missing => false,
            // On a volume without stable inode numbers, this is the file itself.
            Link::Replaced => {
                let len = disk.open(Dir::Snapshots, temporary).and_then(|copy| copy.len());
                len.is_ok_and(|len| len == *written)
            }
        }
    }

    /// Returns a value that distinguishes this snapshot from others with the same name.
    pub(crate) fn fingerprint(&self) -> Result<Fingerprint, DiskError> {
        self.0.file.as_ref().map_or_else(|| Ok(Fingerprint::default()), Fingerprint::of)
    }
}

impl<D: Disk> Drop for SnapshotWriter<D> {
    fn drop(&mut self) {
        // Ignore a failure: the temporary file is never loaded, and the next startup removes it.
        if self.file.take().is_some() {
            let _ = self.disk.remove(Dir::Snapshots, &self.temporary);
        }
    }
}
