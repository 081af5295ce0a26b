//! Fault injection for [`MemDisk`].

use super::inode::{Directory, Inode};
use super::{Inner, LCG, MemDisk};
use crate::disk::Dir;

/// The files for which a sync reports success without making anything durable.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Lie {
    /// The contents and names of logs.
    Logs,
    /// All files and names.
    Everything,
}

impl Lie {
    pub(super) fn affects(self, name: &str) -> bool {
        self == Lie::Everything || name.starts_with("log.") || name == "tmp-next-log"
    }
}

/// A pending fault that sends a write of a log or snapshot to the wrong position.
#[derive(Clone, Copy, Debug)]
struct Misdirection {
    /// Counts down the eligible writes. The fault occurs at 1.
    nth: u64,
    /// Distance from the intended offset, in sectors. It may be negative.
    sectors: i64,
    /// Selects the file that receives the write. 0 means the intended file.
    file: usize,
}

/// The injected faults of a disk. By default there are none.
#[derive(Debug, Default)]
pub(super) struct Faults {
    write: Option<u64>,
    sync: Option<u64>,
    read: Option<u64>,
    /// The number of disk changes until the power fails. `Some(0)` means that it has failed.
    crash_point: Option<u64>,
    full: bool,
    pub lie: Option<Lie>,
    misdirection: Option<Misdirection>,
    tears_sectors: bool,
    /// Inodes of files that a misdirected write has damaged.
    damaged: Vec<usize>,
}

impl Faults {
    /// Clears the faults that apply only to the current process.
    fn forget(&mut self) {
        (self.write, self.sync, self.read, self.crash_point) = (None, None, None, None);
        self.misdirection = None;
    }

    /// Counts one change toward the crash point, and returns whether the power is still on.
    pub fn has_power(&mut self) -> bool {
        if let Some(left) = &mut self.crash_point {
            *left = left.saturating_sub(1);
        }
        self.crash_point != Some(0)
    }

    pub fn is_full(&self) -> bool {
        self.full
    }

    pub fn write_fails(&mut self) -> bool {
        strikes(&mut self.write) || self.full
    }

    pub fn sync_fails(&mut self) -> bool {
        strikes(&mut self.sync)
    }

    pub fn read_fails(&mut self) -> bool {
        strikes(&mut self.read)
    }
}

/// Counts down to an injected fault, and returns true when it is due.
fn strikes(fault: &mut Option<u64>) -> bool {
    match fault {
        Some(1) => {
            *fault = None;
            true
        }
        Some(left) => {
            *left -= 1;
            false
        }
        None => false,
    }
}

impl Inner {
    /// Whether a read overlaps the unreadable range of the file.
    pub(super) fn cannot_read(&self, inode: usize, offset: u64, len: usize) -> bool {
        let end = offset + len as u64;
        let touched = |(from, to): (u64, u64)| offset < to && from < end;
        self.inodes[inode].unreadable.is_some_and(touched)
    }

    /// Returns an RNG that is seeded from the disk's counters.
    pub(super) fn choose(&self) -> impl FnMut(u64) -> u64 + use<> {
        let mut seed = self.counters.bytes ^ self.counters.syncs;
        move |n: u64| {
            seed = seed.wrapping_mul(LCG.0).wrapping_add(LCG.1);
            (seed >> 33) % n
        }
    }

    /// If a misdirected write is due, writes `bytes` to a wrong position and returns true.
    pub(super) fn misdirected(
        &mut self,
        path: &str,
        inode: usize,
        offset: usize,
        bytes: &[u8],
    ) -> bool {
        let name = path.rsplit('/').next().unwrap_or_default();
        let is_small = name.ends_with("seams") || name == "tmp-next-epoch";
        if !name.starts_with("log.") && !name.starts_with("tmp-") || is_small {
            return false;
        }
        let Some(misdirection) = &mut self.faults.misdirection else { return false };
        if misdirection.nth > 1 {
            misdirection.nth -= 1;
            return false;
        }
        let Misdirection { sectors, file, .. } = *misdirection;
        self.faults.misdirection = None;
        let others = self.snapshots.visible.iter().chain(&self.logs.visible);
        let others = others.filter(|(name, at)| is_log_or_snapshot(name) && **at != inode);
        let others: Vec<usize> = others.map(|(_, at)| *at).collect();
        let target = match file {
            0 => inode,
            _ if others.is_empty() => inode,
            _ => others[file % others.len()],
        };
        self.faults.damaged.extend([inode, target]);
        let at = (offset as i64 + sectors * super::SECTOR as i64).max(0) as usize;
        self.inodes[target].damage(&|content| {
            let end = content.len().min(at + bytes.len());
            if at < end {
                content[at..end].copy_from_slice(&bytes[..end - at]);
            }
        });
        true
    }
}

fn is_log_or_snapshot(name: &str) -> bool {
    name.starts_with("log.") || name.starts_with("snapshot.")
}

impl MemDisk {
    /// Simulates a power loss. `choose(n)` must return a number below `n`, and decides which
    /// unsynced changes survive. Open files become unusable, and one-time faults are cleared.
    pub fn crash(&mut self, mut choose: impl FnMut(u64) -> u64) {
        let mut inner = self.lock();
        inner.incarnation += 1;
        inner.faults.forget();
        let within = std::mem::take(&mut inner.faults.tears_sectors);
        let Inner { inodes, snapshots, logs, .. } = &mut *inner;
        snapshots.crash(&mut choose);
        logs.crash(&mut choose);
        inodes.iter_mut().for_each(|inode| inode.crash(within, &mut choose));
    }

    /// Simulates `kill -9`: open files become unusable, but no written data is lost.
    pub fn kill(&mut self) {
        let mut inner = self.lock();
        inner.incarnation += 1;
        inner.faults.forget();
    }

    /// Makes the `nth` next write, counted from 1, fail with "no space left" after half its bytes.
    pub fn fail_write(&self, nth: u64) {
        self.lock().faults.write = Some(nth);
    }

    /// Makes the `nth` next sync of a file or directory fail, counted from 1. As on Linux, the
    /// dirty pages then count as clean: all stay visible, but only some are ever durable.
    pub fn fail_sync(&self, nth: u64) {
        self.lock().faults.sync = Some(nth);
    }

    /// Makes the `nth` next read, counted from 1, fail with an I/O error like a bad sector.
    pub fn fail_read(&self, nth: u64) {
        self.lock().faults.read = Some(nth);
    }

    /// Cuts the power before the `nth` next change, counted from 1. That change and all later ones
    /// fail. [`MemDisk::crash`] decides which earlier ones survive.
    pub fn lose_power_at(&self, nth: u64) {
        self.lock().faults.crash_point = Some(nth);
    }

    /// Whether the power loss of [`MemDisk::lose_power_at`] has happened.
    pub fn has_lost_power(&self) -> bool {
        self.lock().faults.crash_point == Some(0)
    }

    /// Whether an injected read error is still to come.
    pub fn read_fault_pending(&self) -> bool {
        self.lock().faults.read.is_some()
    }

    /// Simulates bit rot by durably flipping the bits of `mask` in one byte of a file.
    ///
    /// # Panics
    /// If there is no such file or byte.
    pub fn flip(&self, dir: Dir, name: &str, offset: usize, mask: u8) {
        let mut inner = self.lock();
        let inode = *inner.directory(dir).visible.get(name).expect("the file exists");
        let inode = &mut inner.inodes[inode];
        inode.visible[offset] ^= mask;
        inode.durable[offset] ^= mask;
    }

    /// Sets whether the disk is full. On a full disk, creating a file fails, and each write fails
    /// after half of its bytes.
    pub fn set_full(&self, full: bool) {
        self.lock().faults.full = full;
    }

    /// Makes syncs only pretend to persist the files that `lie` selects. `None` restores real
    /// syncs, and persists the changes that earlier syncs skipped.
    pub fn set_lie(&self, lie: Option<Lie>) {
        let mut inner = self.lock();
        inner.faults.lie = lie;
        if lie.is_none() {
            inner.inodes.iter_mut().for_each(Inode::persist_reported);
            inner.snapshots.persist_reported();
            inner.logs.persist_reported();
        }
    }

    /// Shifts the `nth` next write to a log or snapshot (temporary files included) by `sectors` *
    /// 512 bytes. The write goes to the intended file if `file` is 0, and otherwise to another log
    /// or snapshot. Nothing is written at the intended offset, and no file grows.
    pub fn misdirect_write(&self, nth: u64, sectors: i64, file: usize) {
        self.lock().faults.misdirection = Some(Misdirection { nth, sectors, file });
    }

    /// Makes the next power loss leave partly written sectors, which a correct disk never does.
    pub fn tear_sectors(&self) {
        self.lock().faults.tears_sectors = true;
    }

    /// Makes all writes to a file durable, like the kernel's background writeback.
    pub fn write_back(&self, dir: Dir, name: &str) {
        let mut inner = self.lock();
        if let Some(inode) = inner.directory(dir).visible.get(name).copied() {
            inner.inodes[inode].keep_all();
        }
    }

    /// Returns which files the disk only pretends to sync; see [`MemDisk::set_lie`].
    pub fn lie(&self) -> Option<Lie> {
        self.lock().faults.lie
    }

    /// Whether a misdirected write or a power loss with torn sectors is pending.
    pub fn damage_pending(&self) -> bool {
        let inner = self.lock();
        inner.faults.misdirection.is_some() || inner.faults.tears_sectors
    }

    /// Lists the files that misdirected writes have missed or hit, under their current names.
    pub fn misdirected(&self) -> Vec<(Dir, String)> {
        let inner = self.lock();
        let logs = inner.logs.visible.iter().map(|(name, inode)| (Dir::Logs, name, inode));
        let snapshots = inner.snapshots.visible.iter();
        let all = snapshots.map(|(name, inode)| (Dir::Snapshots, name, inode)).chain(logs);
        let damaged = all.filter(|(_, _, inode)| inner.faults.damaged.contains(inode));
        damaged.map(|(dir, name, _)| (dir, name.clone())).collect()
    }

    /// Corrupts a file durably by applying `change`. Returns false if the file does not exist.
    pub fn damage(&self, dir: Dir, name: &str, change: &dyn Fn(&mut Vec<u8>)) -> bool {
        let mut inner = self.lock();
        let Some(inode) = inner.directory(dir).visible.get(name).copied() else { return false };
        inner.inodes[inode].damage(change);
        true
    }

    /// Makes reads of the bytes `from..to` fail. Returns false if the file does not exist.
    pub fn make_unreadable(&self, dir: Dir, name: &str, from: u64, to: u64) -> bool {
        let mut inner = self.lock();
        let Some(inode) = inner.directory(dir).visible.get(name).copied() else { return false };
        inner.inodes[inode].unreadable = Some((from, to));
        true
    }

    /// Simulates the permanent loss of a file. Returns false if the file does not exist.
    pub fn vanish(&self, dir: Dir, name: &str) -> bool {
        let mut inner = self.lock();
        let directory = inner.directory(dir);
        directory.durable.remove(name);
        directory.visible.remove(name).is_some()
    }

    /// Simulates replacing the disk with an empty one. Open files become unusable.
    pub fn replace_by_empty(&self) {
        let mut inner = self.lock();
        inner.incarnation += 1;
        inner.inodes.clear();
        (inner.snapshots, inner.logs) = (Directory::default(), Directory::default());
        inner.initialize = false;
        inner.faults = Faults::default();
    }

    /// Returns an independent disk with the visible contents of this one.
    pub fn copy(&self) -> MemDisk {
        let inner = self.lock();
        let copy = MemDisk::new(&inner.name);
        {
            let mut to = copy.lock();
            to.two_directories = inner.two_directories;
            to.inodes = inner.inodes.iter().map(Inode::seen).collect();
            to.snapshots = inner.snapshots.seen();
            to.logs = inner.logs.seen();
            to.initialize = inner.initialize;
        }
        copy
    }

    /// Imitates `O_DIRECT`: appends to a newly created file are padded with zeros to 4 KiB blocks.
    pub fn write_in_blocks(&self) {
        self.lock().blocks = true;
    }
}
