//! The few file operations that log, snapshots and epoch files need.
//!
//! Nothing is durable without a sync. A file's contents need [`DiskFile::sync`], and a creation,
//! rename or removal needs [`Disk::sync_dir`].

use std::io;
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use crate::error::StorageError;
use crate::real_disk::RemovedFile;

/// Which of the two directories a file is in. They may be the same directory.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Dir {
    /// `dataDir/version-2`: snapshots and epoch files.
    Snapshots,
    /// `dataLogDir/version-2`: transaction logs.
    Logs,
}

/// A file operation that failed. Always names the path.
#[derive(Clone, Debug, thiserror::Error)]
#[error("cannot {op} {path}: {source}")]
pub struct DiskError {
    /// The operation that failed, as a verb.
    pub op: &'static str,
    /// The file or directory.
    pub path: String,
    /// The underlying I/O error.
    pub source: Arc<io::Error>,
}

impl DiskError {
    /// Creates the error for a failed operation `op` on `path`.
    pub fn new(op: &'static str, path: impl Into<String>, source: io::Error) -> Self {
        DiskError { op, path: path.into(), source: Arc::new(source) }
    }

    /// Whether the file does not exist.
    pub fn is_not_found(&self) -> bool {
        self.source.kind() == io::ErrorKind::NotFound
    }
}

/// Whether an operation has failed because the disk is full.
pub fn is_disk_full(error: &DiskError) -> bool {
    matches!(error.source.kind(), io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded)
}

/// The space of a file system, in bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Space {
    /// The space that this process can still use.
    pub free: u64,
    /// The size of the file system.
    pub total: u64,
}

/// An open file. Reading and writing are by offset, so one handle serves both.
pub trait DiskFile: Send + Sync {
    /// Returns the file's path, for messages.
    fn path(&self) -> &str;
    /// Returns the device and the inode number, or `None` if they are unknown.
    fn id(&self) -> Option<(u64, u64)> {
        None
    }
    /// Length in bytes.
    fn len(&self) -> Result<u64, DiskError>;
    /// Whether the file has no bytes.
    fn is_empty(&self) -> Result<bool, DiskError> {
        self.len().map(|len| len == 0)
    }
    /// Reads from `offset` until `buf` is full or the file ends. Returns the number of bytes read.
    fn read_at(&self, buf: &mut [u8], offset: u64) -> Result<usize, DiskError>;
    /// Writes all of `bytes` at `offset`, growing the file if needed.
    fn write_at(&self, bytes: &[u8], offset: u64) -> Result<(), DiskError>;
    /// Truncates the file to `len`, or extends it with zeros.
    fn set_len(&self, len: u64) -> Result<(), DiskError>;
    /// Makes the bytes and the length durable (fdatasync). Returns how long that took.
    fn sync(&self) -> Result<Duration, DiskError>;
    /// Writes `bytes` at `offset`, bypassing the page cache if possible. The write is durable only
    /// after [`DiskFile::sync`]. It may add up to 4 KiB of zero padding, which can grow the file,
    /// so the file must hold no data after the written range.
    fn write_direct(&self, bytes: &[u8], offset: u64) -> Result<(), DiskError> {
        self.write_at(bytes, offset)
    }
    /// Whether [`DiskFile::write_direct`] has bypassed the page cache so far.
    fn is_direct(&self) -> bool {
        false
    }
    /// Writes `bytes` at `offset` durably, and returns how long the disk took. The write may add up
    /// to 4 KiB of zero padding, so the file must hold no data after the written range.
    fn append_durably(&self, bytes: &[u8], offset: u64) -> Result<Duration, DiskError> {
        self.write_at(bytes, offset)?;
        self.sync()
    }
    /// Durably writes up to `len` zeros to unused space at `offset`, and returns how long that took.
    /// Another thread may append to the blocks before `offset` meanwhile.
    fn zero_durably(&self, offset: u64, len: usize) -> Result<Duration, DiskError> {
        self.write_at(&vec![0; len], offset)?;
        self.sync()
    }
}

/// A snapshot directory and a log directory. Clones are cheap and refer to the same disk.
pub trait Disk: Clone + Send {
    /// An open file of this disk.
    type File: DiskFile;

    /// Whether snapshots and logs share one directory.
    fn one_directory(&self) -> bool;
    /// The path of a file, for messages.
    fn path(&self, dir: Dir, name: &str) -> String;
    /// All file names of a directory, in byte order.
    fn list(&self, dir: Dir) -> Result<Vec<String>, DiskError>;
    /// Opens an existing file for reading.
    fn open(&self, dir: Dir, name: &str) -> Result<Self::File, DiskError>;
    /// Opens an existing file for reading and writing. If this user may only read the file, a
    /// writable copy replaces it first. Handles opened earlier still refer to the original.
    fn open_for_write(&self, dir: Dir, name: &str) -> Result<Self::File, DiskError>;
    /// Creates a file, or empties an existing one.
    fn create(&self, dir: Dir, name: &str) -> Result<Self::File, DiskError>;
    /// Renames within a directory, replacing `to`.
    fn rename(&self, dir: Dir, from: &str, to: &str) -> Result<(), DiskError>;
    /// Removes a file.
    fn remove(&self, dir: Dir, name: &str) -> Result<(), DiskError>;
    /// Removes a large file. If possible, it returns the file, so that the caller can free the
    /// space in steps.
    fn remove_gradually(&self, dir: Dir, name: &str) -> Result<Option<RemovedFile>, DiskError> {
        self.remove(dir, name).map(|()| None)
    }
    /// Persists all earlier file creations, renames and removals in `dir`.
    fn sync_dir(&self, dir: Dir) -> Result<(), DiskError>;
    /// Removes the `initialize` marker from dataLogDir, and returns whether it existed.
    fn take_initialize(&self) -> Result<bool, DiskError>;
    /// Hard-links or copies `from` to `to` in the same directory. `to` must not exist. The two
    /// files may share their bytes, so neither may be changed in place afterwards. The default
    /// implementation copies.
    fn link(&self, dir: Dir, from: &str, to: &str) -> Result<(), DiskError> {
        copy_file(self, dir, from, to)
    }
    /// Fails unless `dir` exists, and this user may list it and create files in it.
    fn check_access(&self, _dir: Dir) -> Result<(), DiskError> {
        Ok(())
    }
    /// Locks a directory again if it, or its lock file, was deleted or replaced. Fails with
    /// [`StorageError::Directory`] if another process has locked it meanwhile.
    fn renew_locks(&self) -> Result<(), StorageError> {
        Ok(())
    }
    /// Measures the file system of `dir`. Returns `None` if it reports no size.
    fn space(&self, _dir: Dir) -> Option<Space> {
        None
    }
    /// Whether snapshots and logs are on the same file system.
    fn one_volume(&self) -> bool {
        self.one_directory()
    }
    /// Waits until the space of the files that [`Disk::remove`] has removed is free.
    fn wait_for_removals(&self) {}
    /// The time in milliseconds since 1970, for notes to operators; `None` without a clock.
    fn now_ms(&self) -> Option<i64> {
        None
    }
}

/// Whether a name still refers to a file that is open.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Link {
    /// It does, or nothing shows otherwise.
    Same,
    /// The name does not exist.
    Missing,
    /// The name refers to another file, which may be a copy.
    Replaced,
}

impl Link {
    /// Compares `file` with the file `name`.
    pub fn of<D: Disk>(disk: &D, dir: Dir, name: &str, file: &D::File) -> Link {
        match disk.open(dir, name).map(|named| named.id().zip(file.id())) {
            Ok(Some((named, open))) if named != open => Link::Replaced,
            Err(error) if error.is_not_found() => Link::Missing,
            _ => Link::Same,
        }
    }
}

/// Syncs the snapshot directory and, if it is a different one, the log directory.
pub(crate) fn sync_both<D: Disk>(disk: &D) -> Result<(), DiskError> {
    disk.sync_dir(Dir::Snapshots)?;
    if disk.one_directory() { Ok(()) } else { disk.sync_dir(Dir::Logs) }
}

/// Treats "file not found" as success.
pub(crate) fn ignore_missing(result: Result<(), DiskError>) -> Result<(), DiskError> {
    result.or_else(|error| if error.is_not_found() { Ok(()) } else { Err(error) })
}

/// Removes a file durably, if it exists.
pub(crate) fn remove_durably<D: Disk>(disk: &D, dir: Dir, name: &str) -> Result<(), DiskError> {
    match disk.remove(dir, name) {
        Ok(()) => disk.sync_dir(dir),
        failed => ignore_missing(failed),
    }
}

/// Copies a file within a directory. The name is durable after the next [`Disk::sync_dir`].
pub(crate) fn copy_file<D: Disk>(
    disk: &D,
    dir: Dir,
    from: &str,
    to: &str,
) -> Result<(), DiskError> {
    let source = disk.open(dir, from)?;
    copy_bytes(&source, &disk.create(dir, to)?, 0..source.len()?)
}

/// Copies the bytes `range` of `source` into the empty file `target`, and syncs `target`.
pub(crate) fn copy_bytes(
    source: &impl DiskFile,
    target: &impl DiskFile,
    range: Range<u64>,
) -> Result<(), DiskError> {
    const CHUNK: u64 = 1 << 20;
    let mut buffer = vec![0; (range.end - range.start).min(CHUNK) as usize];
    for offset in range.clone().step_by(CHUNK as usize) {
        let chunk = &mut buffer[..(range.end - offset).min(CHUNK) as usize];
        if source.read_at(chunk, offset)? < chunk.len() {
            return Err(DiskError::new("read", source.path(), io::ErrorKind::UnexpectedEof.into()));
        }
        target.write_at(chunk, offset - range.start)?;
        // Dirty pages count against a container's memory limit.
        if (offset - range.start) / CHUNK % 8 == 7 {
            target.sync()?;
        }
    }
    target.sync().map(drop)
}

/// Replaces the small file `name`: writes and syncs `temporary`, then renames it. Until the next
/// [`Disk::sync_dir`], a crash leaves either the old or the new contents.
pub(crate) fn replace_file<D: Disk>(
    disk: &D,
    dir: Dir,
    temporary: &str,
    name: &str,
    bytes: &[u8],
) -> Result<(), DiskError> {
    let replace = || {
        let file = disk.create(dir, temporary)?;
        file.write_at(bytes, 0)?;
        file.sync()?;
        disk.rename(dir, temporary, name)
    };
    // Another program may have deleted the temporary file during the sync.
    replace().or_else(|error| if error.is_not_found() { replace() } else { Err(error) })
}

/// Reads the first `limit` bytes of a file, or all of a shorter one.
pub fn read_small<D: Disk>(
    disk: &D,
    dir: Dir,
    name: &str,
    limit: usize,
) -> Result<Vec<u8>, DiskError> {
    let file = disk.open(dir, name)?;
    let mut bytes = vec![0; limit];
    let len = file.read_at(&mut bytes, 0)?;
    bytes.truncate(len);
    Ok(bytes)
}
