//! Finds out what a file system supports, by running the server's own file operations on it.

use std::fs::{self, File};
use std::hash::{BuildHasher, RandomState};
use std::io::{self, ErrorKind};
use std::path::Path;

use rustix::fs::{FlockOperation, flock};
use rustix::io::Errno;

use super::RealDisk;
use crate::disk::{Dir, Disk, DiskError, DiskFile, Space};

/// A feature that a volume lacks. The server runs without it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Limitation {
    /// `flock` fails, as on NFS 3 without a lock daemon.
    NoLocks,
    /// `fsync` of a directory is not supported, as on some SMB and FUSE mounts.
    NoDirectorySync,
    /// Hard links are not supported.
    NoHardLinks,
}

impl Limitation {
    /// Says what the volume of `directory` lacks, and what follows from that.
    pub fn describe(self, directory: &Path) -> String {
        let what = match self {
            Limitation::NoLocks => {
                "file locks, so a second server in another container or on another host is not \
                 kept out"
            }
            Limitation::NoDirectorySync => {
                "directory sync, so the file system decides whether a new file survives a power \
                 failure"
            }
            Limitation::NoHardLinks => "hard links, so a history that is set aside is copied",
        };
        format!("{} is on a volume without {what}", directory.display())
    }

    /// Says what the operator should do.
    pub fn advice(self) -> &'static str {
        match self {
            Limitation::NoLocks => "make sure that only one server uses this directory",
            Limitation::NoDirectorySync => "prefer a local disk or a block device",
            Limitation::NoHardLinks => "keep enough space free for copies of the data",
        }
    }

    pub(super) fn log(self, directory: &Path) {
        tracing::warn!("{}; {}", self.describe(directory), self.advice());
    }
}

/// Measures the file system of `directory`. Returns `None` if that fails or it reports no size.
pub(super) fn space(directory: &Path) -> Option<Space> {
    let disk = rustix::fs::statvfs(directory).ok().filter(|disk| disk.f_blocks > 0)?;
    let has_more = disk.f_bavail < disk.f_bfree && may_use_reserved_blocks(directory);
    // ext4 keeps 2 % of the device, but at most 4,096 blocks, even from root. The device is a little
    // larger than `f_blocks`.
    let for_root = disk.f_bfree.saturating_sub((disk.f_blocks / 40).min(4096));
    let free = if has_more { for_root.max(disk.f_bavail) } else { disk.f_bavail };
    let bytes = |blocks: u64| blocks.saturating_mul(disk.f_frsize).min(u64::MAX / 8);
    Some(Space { free: bytes(free), total: bytes(disk.f_blocks) })
}

/// On ext4, root can go on writing for gigabytes after `df` shows no available space.
fn may_use_reserved_blocks(directory: &Path) -> bool {
    rustix::process::geteuid().is_root()
        && rustix::fs::statfs(directory).is_ok_and(|disk| disk.f_type == 0xEF53)
}

/// Syncs a directory or a file. Returns false if the file system has no such operation. Every
/// other failure, such as an I/O error, is an error.
pub(super) fn sync_if_supported(path: &Path) -> io::Result<bool> {
    let Err(error) = File::open(path)?.sync_all() else { return Ok(true) };
    match Errno::from_io_error(&error) {
        Some(Errno::INVAL | Errno::NOTSUP | Errno::NOSYS | Errno::BADF) => Ok(false),
        _ => Err(error),
    }
}

/// Syncs an ancestor of `version-2`. Skips the sync if the server may not read that directory.
pub(super) fn sync_parent(directory: &Path) -> io::Result<()> {
    match sync_if_supported(directory) {
        Err(error) if error.kind() == ErrorKind::PermissionDenied => Ok(()),
        synced => synced.map(drop),
    }
}

/// Tries every file operation that a server needs on two small test files in `directory`, and then
/// removes the files. A server that is running there ignores them.
///
/// # Errors
///
/// Returns the first failure that would also stop a server.
pub fn probe(directory: &Path) -> Result<Vec<Limitation>, DiskError> {
    let disk = RealDisk::at(directory, directory, super::sync_directory(directory)?);
    // Use a random name, because a process id is not unique among containers.
    let unique = RandomState::new().hash_one(0);
    let names = [1, 2].map(|number| format!(".oxkeeper-check-{unique:x}-{number}"));
    let found = try_operations(&disk, &names);
    for name in names {
        // Files remain only if the probe failed. Report that failure, not a cleanup error.
        let _ = fs::remove_file(directory.join(name));
    }
    found
}

fn try_operations(
    disk: &RealDisk,
    [first, second]: &[String; 2],
) -> Result<Vec<Limitation>, DiskError> {
    const BLOCK: usize = 4096;
    let dir = Dir::Logs;
    let locks = {
        let file = disk.create(dir, second)?;
        flock(&file.file, FlockOperation::NonBlockingLockExclusive).is_ok()
    };
    // Like a transaction log, the file is filled, renamed while it is open, and then overwritten.
    let log = disk.create(dir, first)?;
    log.write_at(&[0; BLOCK], 0)?;
    log.sync()?;
    disk.rename(dir, first, second)?;
    log.append_durably(b"record", 0)?;
    log.zero_durably(BLOCK as u64, BLOCK)?;
    drop(log);

    let log = disk.open_for_write(dir, second)?;
    log.set_len(1)?;
    log.read_at(&mut [0], 0)?;
    log.sync()?;
    drop(log);

    disk.list(dir)?;
    let directory = disk.directory(dir);
    let links = fs::hard_link(directory.join(second), directory.join(first)).is_ok();
    if links {
        disk.remove(dir, first)?;
    }
    disk.remove(dir, second)?;
    let features = [
        (locks, Limitation::NoLocks),
        (disk.0.syncs_directories, Limitation::NoDirectorySync),
        (links, Limitation::NoHardLinks),
    ];
    Ok(features.into_iter().filter(|(works, _)| !works).map(|(_, lack)| lack).collect())
}
