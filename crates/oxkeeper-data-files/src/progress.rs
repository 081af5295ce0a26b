//! Lets the caller follow how much of a file has been read, for example with a progress bar.

use std::io::{self, Read};
use std::path::Path;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use oxkeeper_storage::{DiskError, DiskFile, RealFile};

use crate::Error;

/// Receives the position in one file, in bytes, at each read. It is dropped with the file.
pub type PositionListener = Box<dyn Fn(u64) + Send + Sync>;

/// Observes the reading of files.
pub trait Progress {
    /// Called when a file of `len` bytes is opened. Returns `None` to ignore that file.
    fn begin(&self, path: &Path, len: u64) -> Option<PositionListener>;
}

/// Ignores all files.
#[derive(Clone, Copy, Debug)]
pub struct NoProgress;

impl Progress for NoProgress {
    fn begin(&self, _: &Path, _: u64) -> Option<PositionListener> {
        None
    }
}

/// Reports work on `len` bytes in several files or objects as if they were the one file `name`.
/// Call the result with the length of each piece that was read.
pub fn counter(
    progress: &dyn Progress,
    name: &Path,
    len: u64,
) -> impl Fn(u64) + Send + Sync + use<> {
    let (listener, position) = (progress.begin(name, len), AtomicU64::new(0));
    move |bytes| {
        if let Some(listener) = &listener {
            let before = position.fetch_add(bytes, Ordering::Relaxed);
            listener(before.saturating_add(bytes).min(len));
        }
    }
}

/// A read-only file that reports its position to a [`Progress`]. The writing methods of
/// [`DiskFile`] panic.
pub struct TrackedFile {
    file: RealFile,
    /// The position of the next [`Read::read`].
    offset: u64,
    listener: Option<PositionListener>,
}

impl TrackedFile {
    /// Opens a file for reading.
    pub fn open(path: &Path, progress: &dyn Progress) -> Result<TrackedFile, Error> {
        let file = RealFile::open(path)?;
        let listener = progress.begin(path, file.len()?);
        Ok(TrackedFile { file, offset: 0, listener })
    }

    fn report(&self, position: u64) {
        if let Some(listener) = &self.listener {
            listener(position);
        }
    }
}

impl Read for TrackedFile {
    fn read(&mut self, buf: &mut [u8]) -> io::Result<usize> {
        let len = self.file.read_at(buf, self.offset).map_err(io::Error::other)?;
        self.offset += len as u64;
        self.report(self.offset);
        Ok(len)
    }
}

impl DiskFile for TrackedFile {
    fn path(&self) -> &str {
        self.file.path()
    }

    fn len(&self) -> Result<u64, DiskError> {
        self.file.len()
    }

    fn read_at(&self, buf: &mut [u8], offset: u64) -> Result<usize, DiskError> {
        self.report(offset);
        self.file.read_at(buf, offset)
    }

    fn write_at(&self, _: &[u8], _: u64) -> Result<(), DiskError> {
        unreachable!("a tracked file is only read")
    }

    fn set_len(&self, _: u64) -> Result<(), DiskError> {
        unreachable!("a tracked file is only read")
    }

    fn sync(&self) -> Result<Duration, DiskError> {
        unreachable!("a tracked file is only read")
    }
}
