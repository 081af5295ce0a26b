//! Shows the server's loader a selection of existing files, and discards everything it writes.
//!
//! Unlike [`oxkeeper_storage::ReadOnlyDisk`], it works in directories of any name, so that files
//! can be read after they were copied out of `version-2`.

use std::io::ErrorKind;
use std::path::PathBuf;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use oxkeeper_storage::{Disk, DiskError, DiskFile, Place, RealFile};

/// Marks an interrupted installation of a snapshot, which would make the loader ignore the
/// selection.
const ADOPTING: &str = "adopting";

/// Is called with the length of each read.
pub(super) type ReadListener = Arc<Mutex<dyn Fn(u64) + Send>>;

/// The files that the loader sees.
#[derive(Clone, Default)]
pub(super) struct Selection {
    pub snapshot_dir: PathBuf,
    pub log_dir: PathBuf,
    /// The snapshot to begin with, if any.
    pub snapshot: Option<String>,
    /// Newer snapshots that cannot be used. They appear to be empty, so that the loader demands
    /// proof that the logs lead past them.
    pub skipped: Vec<String>,
    pub logs: Vec<String>,
    pub listener: Option<ReadListener>,
}

/// A file of a [`Selection`].
pub(super) struct SelectedFile {
    /// `None` for a file that appears to be empty.
    file: Option<RealFile>,
    path: String,
    listener: Option<ReadListener>,
}

impl Selection {
    fn full_path(&self, place: Place, name: &str) -> PathBuf {
        match place {
            Place::Snapshots => self.snapshot_dir.join(name),
            Place::Logs => self.log_dir.join(name),
        }
    }
}

impl Disk for Selection {
    type File = SelectedFile;

    fn one_directory(&self) -> bool {
        false
    }

    fn path(&self, place: Place, name: &str) -> String {
        self.full_path(place, name).display().to_string()
    }

    fn list(&self, place: Place) -> Result<Vec<String>, DiskError> {
        let mut names = match place {
            Place::Snapshots => self.skipped.iter().chain(&self.snapshot).cloned().collect(),
            Place::Logs => self.logs.clone(),
        };
        names.sort_unstable();
        Ok(names)
    }

    fn open(&self, place: Place, name: &str) -> Result<SelectedFile, DiskError> {
        if name == ADOPTING {
            return Err(DiskError::new("open", self.path(place, name), ErrorKind::NotFound.into()));
        }
        let is_skipped = self.skipped.iter().any(|skipped| skipped == name);
        let file = (!is_skipped).then(|| RealFile::open(&self.full_path(place, name)));
        let (path, listener) = (self.path(place, name), self.listener.clone());
        Ok(SelectedFile { file: file.transpose()?, path, listener })
    }

    fn open_for_write(&self, place: Place, name: &str) -> Result<SelectedFile, DiskError> {
        self.create(place, name)
    }

    fn create(&self, place: Place, name: &str) -> Result<SelectedFile, DiskError> {
        Ok(SelectedFile { file: None, path: self.path(place, name), listener: None })
    }

    fn rename(&self, _: Place, _: &str, _: &str) -> Result<(), DiskError> {
        Ok(())
    }

    fn remove(&self, _: Place, _: &str) -> Result<(), DiskError> {
        Ok(())
    }

    fn sync_dir(&self, _: Place) -> Result<(), DiskError> {
        Ok(())
    }

    fn take_initialize(&self) -> Result<bool, DiskError> {
        Ok(false)
    }
}

impl DiskFile for SelectedFile {
    fn path(&self) -> &str {
        &self.path
    }

    fn len(&self) -> Result<u64, DiskError> {
        self.file.as_ref().map_or(Ok(0), DiskFile::len)
    }

    fn read_at(&self, buf: &mut [u8], offset: u64) -> Result<usize, DiskError> {
        let len = self.file.as_ref().map_or(Ok(0), |file| file.read_at(buf, offset))?;
        if let Some(listener) = &self.listener {
            listener.lock().unwrap_or_else(PoisonError::into_inner)(len as u64);
        }
        Ok(len)
    }

    fn write_at(&self, _: &[u8], _: u64) -> Result<(), DiskError> {
        Ok(())
    }

    fn set_len(&self, _: u64) -> Result<(), DiskError> {
        Ok(())
    }

    fn sync(&self) -> Result<Duration, DiskError> {
        Ok(Duration::ZERO)
    }
}
