//! Keeps a second Oxkeeper server out of a data directory.
//!
//! The lock is an `flock` on the file `.oxkeeper.lock`, which Apache ZooKeeper ignores. On a volume
//! without locks, an abstract Unix socket that is named after the directory takes its place. Only
//! processes in the same network namespace see that socket.

use std::fs::{self, File};
use std::io::{self, ErrorKind};
use std::os::unix::fs::MetadataExt;
use std::os::unix::net::{SocketAddr, UnixDatagram};
use std::path::{Path, PathBuf};

use rustix::fs::FlockOperation::{NonBlockingLockExclusive, NonBlockingLockShared, Unlock};
use rustix::fs::{Access, access, flock};
use rustix::io::Errno;

use super::unusable;
use super::volume::Limitation;
use crate::error::StorageError;

/// The name of the lock file.
const LOCK_FILE: &str = ".oxkeeper.lock";

/// The exclusive use of one directory, until the value is dropped.
#[derive(Debug)]
pub(super) struct DirectoryLock {
    directory: PathBuf,
    /// The locked files. They stay open, so that no other file gets their inode numbers.
    files: Vec<File>,
    socket: Option<UnixDatagram>,
    /// The result of [`file_ids`] when the lock was taken.
    ids: Option<[(u64, u64); 2]>,
}

impl DirectoryLock {
    /// Locks `directory`. Fails if it is in use or not writable.
    pub(super) fn take(directory: &Path) -> Result<DirectoryLock, StorageError> {
        let mut lock = DirectoryLock::unlocked(directory);
        lock.acquire(directory).map_err(|error| refusal(directory, &error))?;
        Ok(lock)
    }

    /// Takes the lock again if the directory or its lock file is no longer the one that was locked.
    ///
    /// Fails only if another process has the lock. A directory that is missing or not writable is
    /// left for the next call, because no other server can start on it either.
    pub(super) fn renew(&mut self) -> Result<(), StorageError> {
        let is_held = self.ids.is_some() && self.ids == file_ids(&self.directory);
        if is_held || !self.directory.is_dir() {
            return Ok(());
        }
        let directory = self.directory.clone();
        // Release the old locks first, or they could pass for those of another process.
        *self = DirectoryLock::unlocked(&directory);
        match self.acquire(&directory) {
            Err(error) if is_in_use(&error) => Err(refusal(&directory, &error)),
            _ => Ok(()),
        }
    }

    fn unlocked(directory: &Path) -> DirectoryLock {
        DirectoryLock {
            directory: directory.to_owned(),
            files: Vec::new(),
            socket: None,
            ids: None,
        }
    }

    fn acquire(&mut self, directory: &Path) -> io::Result<()> {
        // Lock the directory too: a server of another user may be unable to open the lock file.
        let of_directory = self.lock_file(File::open(directory)?);
        let path = directory.join(LOCK_FILE);
        let create = || File::options().create(true).truncate(false).write(true).open(&path);
        let locked = match create() {
            Ok(file) => self.lock_file(file),
            // The lock file belongs to a different user, who ran a server here earlier.
            Err(error) if error.kind() == ErrorKind::PermissionDenied => {
                access(directory, Access::WRITE_OK)?;
                match File::open(&path).map(|file| self.lock_file(file)) {
                    // NFS grants an exclusive lock only on a file that is open for writing.
                    Err(_) | Ok(Err(Errno::BADF)) => {
                        if of_directory == Err(Errno::WOULDBLOCK) || is_locked(directory) {
                            return Err(ErrorKind::WouldBlock.into());
                        }
                        fs::remove_file(&path)?;
                        self.lock_file(create()?)
                    }
                    Ok(locked) => locked,
                }
            }
            Err(error) => return Err(error),
        };
        match locked {
            Ok(()) => {}
            Err(Errno::WOULDBLOCK) => return Err(ErrorKind::WouldBlock.into()),
            Err(_) => {
                match socket_name(directory).and_then(|name| UnixDatagram::bind_addr(&name)) {
                    Err(error) if error.kind() == ErrorKind::AddrInUse => return Err(error),
                    socket => self.socket = socket.ok(),
                }
                Limitation::NoLocks.log(directory);
            }
        }
        self.ids = file_ids(directory);
        Ok(())
    }

    fn lock_file(&mut self, file: File) -> Result<(), Errno> {
        flock(&file, NonBlockingLockExclusive)?;
        self.files.push(file);
        Ok(())
    }
}

impl Drop for DirectoryLock {
    fn drop(&mut self) {
        // Closing is not enough: a child process that is being started shares the descriptors
        // until its `exec`, and would keep the directory locked.
        for file in &self.files {
            let _ = flock(file, Unlock);
        }
    }
}

/// Returns the device and inode numbers of `directory` and its lock file, if both exist.
fn file_ids(directory: &Path) -> Option<[(u64, u64); 2]> {
    let id = |path: &Path| fs::metadata(path).ok().map(|found| (found.dev(), found.ino()));
    Some([id(directory)?, id(&directory.join(LOCK_FILE))?])
}

fn is_in_use(error: &io::Error) -> bool {
    matches!(error.kind(), ErrorKind::WouldBlock | ErrorKind::AddrInUse)
}

/// Explains why `directory` could not be locked.
fn refusal(directory: &Path, error: &io::Error) -> StorageError {
    if is_in_use(error) {
        let reason = "the directory is in use by another Oxkeeper process. Stop that process, or \
                      give this server its own dataDir and dataLogDir";
        return unusable(directory, reason);
    }
    let remedy = "Check its owner, its permissions and the free space";
    unusable(directory, format!("the directory is not writable: {error}. {remedy}"))
}

/// Whether an Oxkeeper server is known to be using the `version-2` directory `directory`.
pub fn is_locked(directory: &Path) -> bool {
    let path = directory.join(LOCK_FILE);
    // If this probe gets the lock, closing the file releases it again.
    let is_held = |file: File| flock(&file, NonBlockingLockShared) == Err(Errno::WOULDBLOCK);
    let connect = |name| UnixDatagram::unbound()?.connect_addr(&name);
    path.is_file()
        && (File::open(path).is_ok_and(is_held) || socket_name(directory).and_then(connect).is_ok())
}

#[cfg(target_os = "linux")]
fn socket_name(directory: &Path) -> io::Result<SocketAddr> {
    use std::os::linux::net::SocketAddrExt;

    let found = fs::metadata(directory)?;
    SocketAddr::from_abstract_name(format!("oxkeeper-lock-{}-{}", found.dev(), found.ino()))
}

/// Always fails, because only Linux has abstract sockets.
#[cfg(not(target_os = "linux"))]
fn socket_name(_directory: &Path) -> io::Result<SocketAddr> {
    Err(ErrorKind::Unsupported.into())
}
