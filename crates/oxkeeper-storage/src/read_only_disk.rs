//! A disk that never changes a file, for tools that load a directory to inspect it.
//!
//! Loading cleans up after a crash. This disk discards those writes, and applies renames and
//! removals only in memory.

use std::collections::HashMap;
use std::path::Path;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use crate::disk::{Dir, Disk, DiskError, DiskFile};
use crate::error::StorageError;
use crate::real_disk::{RealDisk, RealFile};

/// A read-only view of data directories, which a running server may be using.
#[derive(Clone)]
pub struct ReadOnlyDisk {
    disk: RealDisk,
    /// Maps the new name of a renamed file to its real name, and a removed name to `None`.
    names: Arc<Mutex<Names>>,
    /// If set, these names replace the listing of the log directory.
    logs: Option<Vec<String>>,
    listener: Option<ReadListener>,
}

/// A callback that receives the length of each read.
pub type ReadListener = Arc<Mutex<dyn Fn(u64) + Send>>;

type Names = HashMap<(Dir, String), Option<String>>;

/// A file of a [`ReadOnlyDisk`].
pub struct ReadOnlyFile {
    /// The real file. `None` for a file from [`Disk::create`], which always reads as empty.
    file: Option<RealFile>,
    path: String,
    listener: Option<ReadListener>,
}

impl ReadOnlyDisk {
    /// Opens the existing `dataDir` and `dataLogDir`. Pass the paths without `version-2`.
    pub fn open(data_dir: &Path, log_dir: &Path) -> Result<Self, StorageError> {
        let disk = RealDisk::open_unlocked(data_dir, log_dir)?;
        Ok(ReadOnlyDisk { disk, names: Arc::default(), logs: None, listener: None })
    }

    /// Opens directories of any name, so that files can be read after they were copied out of
    /// `version-2`. The log directory appears to hold only `logs`.
    pub fn with_logs(
        snapshot_dir: &Path,
        log_dir: &Path,
        mut logs: Vec<String>,
        listener: Option<ReadListener>,
    ) -> Self {
        logs.sort_unstable();
        let disk = RealDisk::at(snapshot_dir, log_dir, true);
        ReadOnlyDisk { disk, names: Arc::default(), logs: Some(logs), listener }
    }

    fn names(&self) -> MutexGuard<'_, Names> {
        self.names.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns the key in `names`, which ignores `dir` if both directories are the same.
    fn key(&self, dir: Dir, name: &str) -> (Dir, String) {
        (if self.one_directory() { Dir::Logs } else { dir }, name.to_owned())
    }

    /// Returns the real name of a file, or `None` if it was removed from this view.
    fn real(&self, dir: Dir, name: &str) -> Option<String> {
        let names = self.names();
        names.get(&self.key(dir, name)).cloned().unwrap_or_else(|| Some(name.to_owned()))
    }

    fn name(&self, dir: Dir, name: &str, real: Option<String>) {
        self.names().insert(self.key(dir, name), real);
    }
}

impl Disk for ReadOnlyDisk {
    type File = ReadOnlyFile;

    fn one_directory(&self) -> bool {
        self.disk.one_directory()
    }

    fn path(&self, dir: Dir, name: &str) -> String {
        self.disk.path(dir, name)
    }

    fn list(&self, dir: Dir) -> Result<Vec<String>, DiskError> {
        let names = self.names();
        let mut list = match &self.logs {
            Some(logs) if dir == Dir::Logs => logs.clone(),
            _ => self.disk.list(dir)?,
        };
        list.retain(|name| !names.contains_key(&self.key(dir, name)));
        let (here, _) = self.key(dir, "");
        let new = names.iter().filter(|((at, _), real)| *at == here && real.is_some());
        list.extend(new.map(|((_, name), _)| name.clone()));
        list.sort_unstable();
        Ok(list)
    }

    fn open(&self, dir: Dir, name: &str) -> Result<ReadOnlyFile, DiskError> {
        let Some(real) = self.real(dir, name) else {
            let source = std::io::ErrorKind::NotFound.into();
            return Err(DiskError::new("open", self.path(dir, name), source));
        };
        let file = self.disk.open(dir, &real)?;
        let listener = self.listener.clone();
        Ok(ReadOnlyFile { path: file.path().to_owned(), file: Some(file), listener })
    }

    fn open_for_write(&self, dir: Dir, name: &str) -> Result<ReadOnlyFile, DiskError> {
        self.open(dir, name)
    }

    fn create(&self, dir: Dir, name: &str) -> Result<ReadOnlyFile, DiskError> {
        self.name(dir, name, None);
        Ok(ReadOnlyFile { path: self.path(dir, name), file: None, listener: None })
    }

    fn rename(&self, dir: Dir, from: &str, to: &str) -> Result<(), DiskError> {
        let real = self.real(dir, from);
        self.name(dir, from, None);
        self.name(dir, to, real);
        Ok(())
    }

    fn remove(&self, dir: Dir, name: &str) -> Result<(), DiskError> {
        self.name(dir, name, None);
        Ok(())
    }

    fn sync_dir(&self, _: Dir) -> Result<(), DiskError> {
        Ok(())
    }

    fn take_initialize(&self) -> Result<bool, DiskError> {
        Ok(false)
    }
}

impl DiskFile for ReadOnlyFile {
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

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    #[test]
    fn renames_and_removals_do_not_reach_the_real_files() {
        let dir = tempfile::tempdir().unwrap();
        let inner = dir.path().join("version-2");
        fs::create_dir(&inner).unwrap();
        for name in ["a", "b"] {
            fs::write(inner.join(name), name).unwrap();
        }
        let disk = ReadOnlyDisk::open(dir.path(), dir.path()).unwrap();
        disk.rename(Dir::Logs, "a", "c").unwrap();
        disk.remove(Dir::Logs, "b").unwrap();
        disk.create(Dir::Logs, "new").unwrap().write_at(b"x", 0).unwrap();
        assert_eq!(disk.list(Dir::Snapshots).unwrap(), ["c"]);
        assert!(disk.open(Dir::Logs, "a").is_err_and(|error| error.is_not_found()));
        let mut bytes = [0; 4];
        assert_eq!(disk.open(Dir::Logs, "c").unwrap().read_at(&mut bytes, 0).unwrap(), 1);
        assert_eq!(bytes[0], b'a');
        disk.open_for_write(Dir::Logs, "c").unwrap().set_len(0).unwrap();
        let mut there: Vec<_> =
            fs::read_dir(&inner).unwrap().map(|file| file.unwrap().file_name()).collect();
        there.sort_unstable();
        assert_eq!(there, ["a", "b"]);
        assert_eq!(fs::read(inner.join("a")).unwrap(), b"a");
    }
}
