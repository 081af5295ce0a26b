//! Keeps a second Oxkeeper server out of a data directory.
//!
//! The lock is an `flock` on the file `.oxkeeper.lock`, which Apache ZooKeeper ignores. On a volume
//! without locks, an abstract Unix socket that is named after the directory takes its place. Only
//! processes in the same network namespace see that socket.

use std::fs::{self, File};
use std::io::{self, ErrorKind};
use std::os::unix::net::{SocketAddr, UnixDatagram};
use std::path::Path;

use rustix::fs::FlockOperation::{NonBlockingLockExclusive, NonBlockingLockShared, Unlock};
use rustix::fs::{Access, access, flock};
use rustix::io::Errno;

use super::unusable;
use super::volume::Limitation;
use crate::error::StorageError;

/// The name of the lock file.
const LOCK_FILE: &str = ".oxkeeper.lock";

/// The exclusive use of one directory, until the value is dropped.
#[derive(Debug, Default)]
pub(super) struct DirectoryLock {
    files: Vec<File>,
    socket: Option<UnixDatagram>,
}

impl DirectoryLock {
    /// Locks `directory`. Fails if it is in use or not writable.
    pub(super) fn take(directory: &Path) -> Result<DirectoryLock, StorageError> {
        let mut lock = DirectoryLock::default();
        lock.acquire(directory).map_err(|error| match error.kind() {
            ErrorKind::WouldBlock | ErrorKind::AddrInUse => unusable(
                directory,
                "the directory is in use by another Oxkeeper process. Stop that process, or give \
                 this server its own dataDir and dataLogDir",
            ),
            _ => unusable(
                directory,
                format!(
                    "the directory is not writable: {error}. Check its owner, its permissions and \
                     the free space"
                ),
            ),
        })?;
        Ok(lock)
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
    use std::os::unix::fs::MetadataExt;

    let found = fs::metadata(directory)?;
    SocketAddr::from_abstract_name(format!("oxkeeper-lock-{}-{}", found.dev(), found.ino()))
}

/// Always fails, because only Linux has abstract sockets.
#[cfg(not(target_os = "linux"))]
fn socket_name(_directory: &Path) -> io::Result<SocketAddr> {
    Err(ErrorKind::Unsupported.into())
}
