//! A temporary directory for files with znode data, which a signal handler can remove too.

use std::fs::{self, DirBuilder};
use std::io;
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};
use std::sync::{Mutex, MutexGuard, PoisonError};

use oxkeeper_storage::RealDisk;

/// The directory of all data files below dataDir and dataLogDir.
pub(crate) const VERSION: &str = "version-2";

/// The directories that exist now, each with the parents that were created for it, innermost first.
static EXISTING: Mutex<Vec<(PathBuf, Vec<PathBuf>)>> = Mutex::new(Vec::new());

/// A new directory with mode 0700 and an empty `version-2` in it. Dropping it removes it, and the
/// parents that were created for it if they are empty.
#[derive(Debug)]
pub struct Scratch {
    path: PathBuf,
}

impl Scratch {
    /// Creates the directory `path`, which must not exist, and its missing parents.
    pub fn create(path: PathBuf) -> io::Result<Scratch> {
        let mut existing = existing();
        let parents: Vec<_> = missing_ancestors(&path).map(Path::to_owned).collect();
        // Others may need to pass through the outer parents, so only the innermost is private.
        let mut created = parents.iter().enumerate().rev().try_for_each(|(depth, parent)| {
            DirBuilder::new().mode(if depth == 0 { 0o700 } else { 0o777 }).create(parent)
        });
        created = created.and_then(|()| DirBuilder::new().mode(0o700).create(&path));
        if let Err(error) = created {
            remove_if_empty(&parents);
            return Err(error);
        }
        existing.push((path.clone(), parents));
        drop(existing);
        let scratch = Scratch { path };
        DirBuilder::new().mode(0o700).create(scratch.files())?;
        Ok(scratch)
    }

    /// The `version-2` directory in it.
    pub fn files(&self) -> PathBuf {
        self.path.join(VERSION)
    }

    /// The directory as a data directory.
    pub fn disk(&self) -> io::Result<RealDisk> {
        RealDisk::open_unlocked(&self.path, &self.path).map_err(io::Error::other)
    }

    /// Runs `action`, and delays [`remove_all_before`] until it has ended.
    pub fn uninterrupted<T>(&self, action: impl FnOnce() -> T) -> T {
        let _existing = existing();
        action()
    }
}

impl Drop for Scratch {
    fn drop(&mut self) {
        for (path, parents) in existing().extract_if(.., |(path, _)| *path == self.path) {
            remove(&path, &parents);
        }
    }
}

/// The ancestors of `path` that do not exist, innermost first.
pub(crate) fn missing_ancestors(path: &Path) -> impl Iterator<Item = &Path> {
    let is_missing = |it: &&Path| !it.as_os_str().is_empty() && it.symlink_metadata().is_err();
    path.ancestors().skip(1).take_while(is_missing)
}

fn existing() -> MutexGuard<'static, Vec<(PathBuf, Vec<PathBuf>)>> {
    EXISTING.lock().unwrap_or_else(PoisonError::into_inner)
}

fn remove(path: &Path, parents: &[PathBuf]) {
    // After a signal, the main thread may still create a file while the others are removed.
    for _ in 0..3 {
        if fs::remove_dir_all(path).is_ok() {
            break;
        }
    }
    remove_if_empty(parents);
}

fn remove_if_empty(directories: &[PathBuf]) {
    directories.iter().for_each(|directory| drop(fs::remove_dir(directory)));
}

/// Removes every [`Scratch`], and calls `exit`, which ends the process. Other threads can neither
/// create nor publish anything meanwhile.
pub fn remove_all_before(exit: impl FnOnce()) {
    let existing = existing();
    existing.iter().for_each(|(path, parents)| remove(path, parents));
    exit();
}
