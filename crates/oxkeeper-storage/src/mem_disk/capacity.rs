//! Gives a simulated disk a size. Each of two directories is then a volume of its own.

use std::collections::BTreeSet;

use super::{Inner, MemDisk};
use crate::disk::{Dir, Space};

/// The size of each volume of a [`MemDisk`].
#[derive(Clone, Copy, Debug)]
pub struct Capacity {
    /// The size in bytes.
    pub total: u64,
    /// The bytes that other programs use.
    pub foreign: u64,
    /// Whether writes beyond the size fail. Otherwise the disk only reports that it is full.
    pub is_enforced: bool,
}

impl MemDisk {
    /// Gives the disk a size. Existing files stay, even if they exceed it.
    pub fn set_capacity(&self, capacity: Capacity) {
        self.lock().capacity = Some(capacity);
    }

    /// The total length of the files in `dir`. Hard links count once.
    pub fn used(&self, dir: Dir) -> u64 {
        self.lock().used(dir)
    }
}

impl Inner {
    fn used(&mut self, dir: Dir) -> u64 {
        let inodes: BTreeSet<usize> = self.directory(dir).visible.values().copied().collect();
        inodes.into_iter().map(|inode| self.inodes[inode].visible.len() as u64).sum()
    }

    pub(super) fn space(&mut self, dir: Dir) -> Option<Space> {
        let Capacity { total, foreign, .. } = self.capacity?;
        Some(Space { free: total.saturating_sub(foreign + self.used(dir)), total })
    }

    /// The length to which a file in `dir` can grow.
    pub(super) fn max_len(&mut self, dir: Dir, inode: usize) -> u64 {
        let len = self.inodes[inode].visible.len() as u64;
        if self.capacity.is_none_or(|it| !it.is_enforced) {
            return u64::MAX;
        }
        self.space(dir).map_or(u64::MAX, |space| len + space.free)
    }
}
