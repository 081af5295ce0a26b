//! Frees the space of a removed file in small steps.
//!
//! Freeing a large file at once can block the disk for hundreds of milliseconds, above all on a
//! file system that is mounted with `discard`. The transaction log would wait for that long.

use std::fs::File;
use std::os::unix::fs::MetadataExt;

/// A file whose name was durably removed. Dropping it frees its remaining space at once.
#[derive(Debug)]
pub struct RemovedFile(pub(super) File);

impl RemovedFile {
    /// Frees up to `bytes` at the end of the file. Returns the file if it needs another step.
    ///
    /// A file that has another hard link, or that anyone else has open, is closed unchanged. It may
    /// be history that was set aside, or a backup may still be reading it.
    pub(crate) fn free(self, bytes: u64) -> Option<RemovedFile> {
        let metadata = self.0.metadata().ok()?;
        let rest = metadata.len().checked_sub(bytes)?;
        let is_unshared = metadata.nlink() == 0 && is_only_handle(&self.0);
        (is_unshared && self.0.set_len(rest).is_ok()).then_some(self)
    }
}

/// Whether it is certain that no process has another handle to `file`. The kernel grants a write
/// lease only in that case.
#[cfg(target_os = "linux")]
#[allow(unsafe_code)]
fn is_only_handle(file: &File) -> bool {
    use std::os::fd::AsRawFd;

    use libc::{F_SETLEASE, F_UNLCK, F_WRLCK, SIGURG, c_int};

    /// The `libc` crate lacks this constant for most targets.
    const F_SETSIG: c_int = 10;
    // SAFETY: `file` keeps the descriptor open, and these commands take an integer, not a pointer.
    let set = |command, value: c_int| unsafe { libc::fcntl(file.as_raw_fd(), command, value) == 0 };
    // An open during the lease sends a signal. SIGIO would end the process, but SIGURG is ignored.
    set(F_SETSIG, SIGURG) && set(F_SETLEASE, F_WRLCK) && set(F_SETLEASE, F_UNLCK)
}

#[cfg(not(target_os = "linux"))]
fn is_only_handle(_file: &File) -> bool {
    false
}

#[cfg(test)]
#[cfg(target_os = "linux")]
mod tests {
    use std::{fs, iter};

    use crate::{Dir, Disk, DiskFile, RealDisk};

    const LEN: u64 = 1050;

    fn disk_with_log() -> (tempfile::TempDir, RealDisk) {
        let dir = tempfile::tempdir().unwrap();
        let disk = RealDisk::open(dir.path(), dir.path(), true).unwrap();
        disk.create(Dir::Logs, "log.1").unwrap().set_len(LEN).unwrap();
        (dir, disk)
    }

    /// Removes a file, and returns the number of steps that freed it.
    fn remove(disk: &RealDisk, name: &str) -> usize {
        let mut file = disk.remove_gradually(Dir::Logs, name).unwrap();
        assert!(disk.open(Dir::Logs, name).unwrap_err().is_not_found());
        iter::from_fn(|| file.take().map(|rest| file = rest.free(100))).count()
    }

    #[test]
    fn an_unshared_file_is_freed_in_steps() {
        let (_dir, disk) = disk_with_log();
        assert_eq!(remove(&disk, "log.1"), 11);
    }

    #[test]
    fn a_reader_keeps_the_whole_file() {
        let (_dir, disk) = disk_with_log();
        let reader = disk.open(Dir::Logs, "log.1").unwrap();
        remove(&disk, "log.1");
        assert_eq!(reader.len().unwrap(), LEN);
    }

    #[test]
    fn removing_a_link_keeps_the_whole_file() {
        let (_dir, disk) = disk_with_log();
        let path = |name| disk.path(Dir::Logs, name);
        fs::hard_link(path("log.1"), path("hard")).unwrap();
        std::os::unix::fs::symlink(path("log.1"), path("symbolic")).unwrap();
        for name in ["hard", "symbolic"] {
            remove(&disk, name);
            assert_eq!(fs::metadata(path("log.1")).unwrap().len(), LEN);
        }
    }
}
