//! A disk in memory that can crash, for the simulator and for tests.
//!
//! It keeps a visible and a durable version of each file and directory. [`MemDisk::crash`] reverts
//! to the durable version plus some unsynced changes, chosen by the caller's random numbers. It is
//! deterministic, because it uses no clock, no randomness of its own, and only ordered maps.

use std::io;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use crate::disk::{Dir, Disk, DiskError, DiskFile, Space};

mod capacity;
mod faults;
mod inode;

pub use capacity::Capacity;
use faults::Faults;
pub use faults::Lie;
use inode::{Change, Directory, Inode, Rename, write_into};

/// The number of bytes that a disk writes atomically.
pub const SECTOR: usize = 512;

/// The alignment of `O_DIRECT` writes, in bytes.
const BLOCK: usize = 4096;

/// Multiplier and increment of the RNG that decides which bytes survive a failed sync. It is seeded
/// from the [`Counters`], so equal operations give equal disks.
const LCG: (u64, u64) = (6_364_136_223_846_793_005, 1_442_695_040_888_963_407);

/// A disk in memory. Clones are handles of the same disk.
#[derive(Clone, Debug, Default)]
pub struct MemDisk(Arc<Mutex<Inner>>);

#[derive(Debug, Default)]
struct Inner {
    name: String,
    two_directories: bool,
    inodes: Vec<Inode>,
    snapshots: Directory,
    logs: Directory,
    initialize: bool,
    /// Increases with each crash or kill, which invalidates all open files.
    incarnation: u64,
    /// Whether direct writes are padded to blocks; see [`MemDisk::write_in_blocks`].
    blocks: bool,
    faults: Faults,
    capacity: Option<Capacity>,
    counters: Counters,
    read_bytes: u64,
}

/// How much work a [`MemDisk`] has done.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Counters {
    /// Calls of `write_at`.
    pub writes: u64,
    /// Bytes passed to `write_at`.
    pub bytes: u64,
    /// Calls of `sync` and `sync_dir`.
    pub syncs: u64,
}

impl MemDisk {
    /// Creates an empty disk with one directory. Its paths begin with `name`.
    pub fn new(name: &str) -> Self {
        let disk = MemDisk::default();
        disk.lock().name = name.to_owned();
        disk
    }

    /// Creates an empty disk with a separate log directory.
    pub fn with_two_directories(name: &str) -> Self {
        let disk = MemDisk::new(name);
        disk.lock().two_directories = true;
        disk
    }

    fn lock(&self) -> MutexGuard<'_, Inner> {
        // Ignore poisoning: a panic fails the other thread's test, but leaves the disk usable.
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// How much work was done so far.
    pub fn counters(&self) -> Counters {
        self.lock().counters
    }

    /// The number of bytes that reads have returned so far.
    pub fn read_bytes(&self) -> u64 {
        self.lock().read_bytes
    }

    /// Creates or replaces a file durably, bypassing injected faults.
    pub fn put(&self, dir: Dir, name: &str, bytes: &[u8]) {
        let mut inner = self.lock();
        inner.inodes.push(Inode::durable(bytes));
        let inode = inner.inodes.len() - 1;
        let directory = inner.directory(dir);
        directory.visible.insert(name.to_owned(), inode);
        directory.durable.insert(name.to_owned(), inode);
    }

    /// Returns the contents of a file, including unsynced writes, or `None` if it does not exist.
    pub fn bytes(&self, dir: Dir, name: &str) -> Option<Vec<u8>> {
        let mut inner = self.lock();
        let inode = *inner.directory(dir).visible.get(name)?;
        Some(inner.inodes[inode].visible.clone())
    }

    /// Creates the `initialize` marker.
    pub fn put_initialize(&self) {
        self.lock().initialize = true;
    }

    fn error(&self, op: &'static str, dir: Dir, name: &str, kind: io::ErrorKind) -> DiskError {
        DiskError::new(op, self.path(dir, name), kind.into())
    }

    fn change(&self, op: &'static str, dir: Dir, name: &str) -> Result<(), DiskError> {
        let powered = self.lock().faults.has_power();
        if powered { Ok(()) } else { Err(no_power(op, self.path(dir, name))) }
    }

    /// Looks up the file `name`, then atomically unlinks it as `from` and links it as `to`.
    fn relink(
        &self,
        op: &'static str,
        dir: Dir,
        name: &str,
        from: Option<&str>,
        to: Option<&str>,
    ) -> Result<(), DiskError> {
        self.change(op, dir, name)?;
        let missing = self.error(op, dir, name, io::ErrorKind::NotFound);
        let mut inner = self.lock();
        let directory = inner.directory(dir);
        let inode = *directory.visible.get(name).ok_or(missing)?;
        directory.change(Rename { from: from.map(Into::into), to: to.map(Into::into), inode });
        Ok(())
    }

    fn file(&self, dir: Dir, name: &str, inode: usize, created: bool) -> MemFile {
        let path = self.path(dir, name);
        let incarnation = self.lock().incarnation;
        MemFile { disk: self.clone(), dir, path, inode, incarnation, created }
    }
}

impl Inner {
    fn directory(&mut self, dir: Dir) -> &mut Directory {
        match dir {
            Dir::Logs if self.two_directories => &mut self.logs,
            _ => &mut self.snapshots,
        }
    }
}

fn no_power(op: &'static str, path: String) -> DiskError {
    DiskError::new(op, path, io::Error::other("the power is lost"))
}

impl Disk for MemDisk {
    type File = MemFile;

    fn one_directory(&self) -> bool {
        !self.lock().two_directories
    }

    fn path(&self, dir: Dir, name: &str) -> String {
        let inner = self.lock();
        let directory = match dir {
            Dir::Logs if inner.two_directories => "logs",
            _ => "data",
        };
        format!("{}/{directory}/version-2/{name}", inner.name)
    }

    fn list(&self, dir: Dir) -> Result<Vec<String>, DiskError> {
        Ok(self.lock().directory(dir).visible.keys().cloned().collect())
    }

    fn open(&self, dir: Dir, name: &str) -> Result<MemFile, DiskError> {
        let inode = self.lock().directory(dir).visible.get(name).copied();
        match inode {
            Some(inode) => Ok(self.file(dir, name, inode, false)),
            None => Err(self.error("open", dir, name, io::ErrorKind::NotFound)),
        }
    }

    fn open_for_write(&self, dir: Dir, name: &str) -> Result<MemFile, DiskError> {
        self.open(dir, name)
    }

    fn create(&self, dir: Dir, name: &str) -> Result<MemFile, DiskError> {
        self.change("create", dir, name)?;
        if self.lock().faults.is_full() {
            return Err(self.error("create", dir, name, io::ErrorKind::StorageFull));
        }
        let existing = self.lock().directory(dir).visible.get(name).copied();
        let inode = match existing {
            Some(inode) => {
                let mut inner = self.lock();
                inner.inodes[inode].visible.clear();
                inner.inodes[inode].pending.push(Change::SetLen(0));
                inode
            }
            None => {
                let mut inner = self.lock();
                inner.inodes.push(Inode::default());
                let inode = inner.inodes.len() - 1;
                let change = Rename { from: None, to: Some(name.to_owned()), inode };
                inner.directory(dir).change(change);
                inode
            }
        };
        Ok(self.file(dir, name, inode, true))
    }

    fn rename(&self, dir: Dir, from: &str, to: &str) -> Result<(), DiskError> {
        self.relink("rename", dir, from, Some(from), Some(to))
    }

    fn remove(&self, dir: Dir, name: &str) -> Result<(), DiskError> {
        self.relink("remove", dir, name, Some(name), None)
    }

    fn sync_dir(&self, dir: Dir) -> Result<(), DiskError> {
        self.change("sync directory", dir, "")?;
        let mut inner = self.lock();
        inner.counters.syncs += 1;
        if inner.faults.sync_fails() {
            drop(inner);
            let error = io::Error::other("injected failure of fsync");
            return Err(DiskError::new("sync directory", self.path(dir, ""), error));
        }
        let lie = inner.faults.lie;
        let directory = inner.directory(dir);
        match lie {
            None => directory.sync(),
            Some(lie) => directory.sync_except(|name| lie.affects(name)),
        }
        Ok(())
    }

    fn link(&self, dir: Dir, from: &str, to: &str) -> Result<(), DiskError> {
        self.relink("link", dir, from, None, Some(to))
    }

    fn space(&self, dir: Dir) -> Option<Space> {
        self.lock().space(dir)
    }

    fn take_initialize(&self) -> Result<bool, DiskError> {
        Ok(std::mem::take(&mut self.lock().initialize))
    }
}

/// An open file of a [`MemDisk`].
#[derive(Debug)]
pub struct MemFile {
    disk: MemDisk,
    dir: Dir,
    path: String,
    inode: usize,
    incarnation: u64,
    created: bool,
}

impl MemFile {
    fn lock(&self, op: &'static str) -> Result<MutexGuard<'_, Inner>, DiskError> {
        let inner = self.disk.lock();
        if inner.incarnation != self.incarnation {
            let error = io::Error::other("the process that opened this file is dead");
            return Err(DiskError::new(op, self.path.clone(), error));
        }
        Ok(inner)
    }

    fn name(&self) -> &str {
        self.path.rsplit('/').next().unwrap_or_default()
    }

    /// Pads a write to whole blocks, and returns the aligned offset and the padded bytes. Returns
    /// `None` if this file does not imitate `O_DIRECT`.
    fn in_blocks(&self, bytes: &[u8], offset: u64) -> Result<Option<(u64, Vec<u8>)>, DiskError> {
        let inner = self.lock("write")?;
        if !inner.blocks || !self.created {
            return Ok(None);
        }
        let before = offset as usize % BLOCK;
        let start = offset as usize - before;
        let content = &inner.inodes[self.inode].visible;
        let mut blocks = content.get(start..offset as usize).unwrap_or_default().to_vec();
        blocks.resize(before, 0);
        blocks.extend_from_slice(bytes);
        blocks.resize(blocks.len().next_multiple_of(BLOCK), 0);
        Ok(Some((start as u64, blocks)))
    }
}

impl DiskFile for MemFile {
    fn path(&self) -> &str {
        &self.path
    }

    fn id(&self) -> Option<(u64, u64)> {
        Some((0, self.inode as u64))
    }

    fn len(&self) -> Result<u64, DiskError> {
        Ok(self.lock("read the length of")?.inodes[self.inode].visible.len() as u64)
    }

    fn read_at(&self, buf: &mut [u8], offset: u64) -> Result<usize, DiskError> {
        let mut inner = self.lock("read")?;
        if inner.faults.read_fails() || inner.cannot_read(self.inode, offset, buf.len()) {
            let error = io::Error::other("injected read error");
            return Err(DiskError::new("read", self.path.clone(), error));
        }
        let content = &inner.inodes[self.inode].visible;
        let start = content.len().min(offset as usize);
        let len = buf.len().min(content.len() - start);
        buf[..len].copy_from_slice(&content[start..start + len]);
        inner.read_bytes += len as u64;
        Ok(len)
    }

    fn write_at(&self, bytes: &[u8], offset: u64) -> Result<(), DiskError> {
        let mut inner = self.lock("write")?;
        if !inner.faults.has_power() {
            return Err(no_power("write", self.path.clone()));
        }
        inner.counters.writes += 1;
        inner.counters.bytes += bytes.len() as u64;
        let fits = inner.max_len(self.dir, self.inode).saturating_sub(offset);
        let fits = fits.min(bytes.len() as u64) as usize;
        let fails = inner.faults.write_fails();
        let full = fails || fits < bytes.len();
        let written = &bytes[..if fails { fits / 2 } else { fits }];
        if !inner.misdirected(&self.path, self.inode, offset as usize, written) {
            let inode = &mut inner.inodes[self.inode];
            write_into(&mut inode.visible, offset as usize, written);
            inode.pending.push(Change::Write { offset: offset as usize, bytes: written.to_vec() });
        }
        if full {
            let error = io::ErrorKind::StorageFull.into();
            return Err(DiskError::new("write", self.path.clone(), error));
        }
        Ok(())
    }

    fn set_len(&self, len: u64) -> Result<(), DiskError> {
        let mut inner = self.lock("set the length of")?;
        if !inner.faults.has_power() {
            return Err(no_power("set the length of", self.path.clone()));
        }
        let inode = &mut inner.inodes[self.inode];
        inode.visible.resize(len as usize, 0);
        inode.pending.push(Change::SetLen(len as usize));
        Ok(())
    }

    fn sync(&self) -> Result<Duration, DiskError> {
        let mut inner = self.lock("sync")?;
        if !inner.faults.has_power() {
            return Err(no_power("sync", self.path.clone()));
        }
        inner.counters.syncs += 1;
        let failed = inner.faults.sync_fails();
        let mut choose = inner.choose();
        let lies = inner.faults.lie.is_some_and(|lie| lie.affects(self.name()));
        let inode = &mut inner.inodes[self.inode];
        if failed {
            inode.fail_sync(&mut choose);
            let error = io::Error::other("injected failure of fdatasync");
            return Err(DiskError::new("sync", self.path.clone(), error));
        }
        if lies {
            inode.sync_falsely();
        } else {
            inode.keep_all();
        }
        Ok(Duration::ZERO)
    }

    fn write_direct(&self, bytes: &[u8], offset: u64) -> Result<(), DiskError> {
        let blocks = self.in_blocks(bytes, offset)?;
        match blocks {
            Some((start, blocks)) => self.write_at(&blocks, start),
            None => self.write_at(bytes, offset),
        }
    }

    fn append_durably(&self, bytes: &[u8], offset: u64) -> Result<Duration, DiskError> {
        self.write_direct(bytes, offset)?;
        self.sync()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const LOGS: Dir = Dir::Logs;

    #[test]
    fn what_is_synced_survives_and_what_is_not_may_not() {
        let mut disk = MemDisk::new("a");
        let file = disk.create(LOGS, "f").unwrap();
        file.write_at(b"one", 0).unwrap();
        file.sync().unwrap();
        disk.sync_dir(LOGS).unwrap();
        file.write_at(b"two", 3).unwrap();
        let other = disk.create(LOGS, "g").unwrap();
        other.sync().unwrap();
        disk.crash(|n| if n == 4 { 0 } else { n - 1 });
        assert_eq!(disk.list(LOGS).unwrap(), ["f"]);
        assert_eq!(disk.bytes(LOGS, "f").unwrap(), b"one");
        assert!(file.write_at(b"x", 0).is_err(), "handles of the dead process are dead");
    }

    #[test]
    fn a_failed_sync_leaves_bytes_that_reads_show_and_a_crash_takes() {
        let mut lost = 0;
        for len in 1..40 {
            let mut disk = MemDisk::new("a");
            let file = disk.create(LOGS, "f").unwrap();
            disk.sync_dir(LOGS).unwrap();
            file.write_at(&vec![1; len * 100], 0).unwrap();
            disk.fail_sync(1);
            assert!(file.sync().is_err());
            file.sync().unwrap();
            assert_eq!(disk.bytes(LOGS, "f").unwrap(), vec![1; len * 100]);
            disk.crash(|n| n - 1);
            lost += usize::from(disk.bytes(LOGS, "f").unwrap() != vec![1; len * 100]);
        }
        assert!((20..40).contains(&lost), "{lost}");
    }

    #[test]
    fn a_length_outlives_a_failed_sync_once_a_later_one_succeeds() {
        for nth in 1..40 {
            let mut disk = MemDisk::new("a");
            disk.put(LOGS, "f", &vec![1; nth * 100]);
            let file = disk.open_for_write(LOGS, "f").unwrap();
            file.set_len(10).unwrap();
            disk.fail_sync(1);
            assert!(file.sync().is_err());
            file.sync().unwrap();
            disk.crash(|n| n - 1);
            assert_eq!(disk.bytes(LOGS, "f").unwrap(), [1; 10]);
        }
    }

    #[test]
    fn a_sector_has_what_was_written_before_into_it() {
        for nth in 0..100 {
            let mut disk = MemDisk::new("a");
            disk.put(LOGS, "f", &[0; SECTOR]);
            let file = disk.open_for_write(LOGS, "f").unwrap();
            file.write_at(&[1; 400], 0).unwrap();
            file.write_at(&[2; 100], 0).unwrap();
            let mut number = nth;
            // Choose `Survival::Sectors`, and then random sectors.
            disk.crash(|n| {
                number = number * 5 + 1;
                if n == 4 { 2 } else { number / 7 % n }
            });
            let left = disk.bytes(LOGS, "f").unwrap();
            assert!(left[0] != 2 || left[100] == 1, "{left:?}");
        }
    }
}
