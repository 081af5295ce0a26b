//! The files and directories of a simulated disk, each with a visible and a durable version.

use std::collections::BTreeMap;

use super::SECTOR;

#[derive(Clone, Debug, Default)]
pub(super) struct Inode {
    pub visible: Vec<u8>,
    pub durable: Vec<u8>,
    pub pending: Vec<Change>,
    /// Number of `pending` changes that a sync has falsely reported as durable.
    pub reported: usize,
    /// Bytes in this range cannot be read.
    pub unreadable: Option<(u64, u64)>,
}

#[derive(Clone, Debug)]
pub(super) enum Change {
    Write { offset: usize, bytes: Vec<u8> },
    SetLen(usize),
}

#[derive(Clone, Debug, Default)]
pub(super) struct Directory {
    pub visible: BTreeMap<String, usize>,
    pub durable: BTreeMap<String, usize>,
    pub pending: Vec<Rename>,
    /// Number of `pending` changes that a sync has falsely reported as durable.
    pub reported: usize,
}

/// An atomic change of a directory: `inode` loses the name `from` and gains the name `to`.
#[derive(Clone, Debug)]
pub(super) struct Rename {
    pub from: Option<String>,
    pub to: Option<String>,
    pub inode: usize,
}

pub(super) fn write_into(content: &mut Vec<u8>, offset: usize, bytes: &[u8]) {
    let end = offset + bytes.len();
    if content.len() < end {
        content.resize(end, 0);
    }
    content[offset..end].copy_from_slice(bytes);
}

impl Change {
    pub fn apply(&self, content: &mut Vec<u8>) {
        match self {
            Change::Write { offset, bytes } => write_into(content, *offset, bytes),
            Change::SetLen(len) => content.resize(*len, 0),
        }
    }
}

impl Rename {
    pub fn apply(&self, names: &mut BTreeMap<String, usize>) {
        if let Some(from) = &self.from
            && names.get(from) == Some(&self.inode)
        {
            names.remove(from);
        }
        if let Some(to) = &self.to {
            names.insert(to.clone(), self.inode);
        }
    }
}

impl Directory {
    pub fn change(&mut self, change: Rename) {
        change.apply(&mut self.visible);
        self.pending.push(change);
    }

    /// Returns a copy of this directory, as if all its changes had been synced.
    pub fn seen(&self) -> Directory {
        let (visible, durable) = (self.visible.clone(), self.visible.clone());
        Directory { visible, durable, ..Directory::default() }
    }

    /// Makes all pending changes durable.
    pub fn sync(&mut self) {
        self.pending.clear();
        self.reported = 0;
        self.durable.clone_from(&self.visible);
    }

    /// Persists the pending changes. Changes to names that match `lies` only appear to be synced.
    pub fn sync_except(&mut self, lies: impl Fn(&str) -> bool) {
        let lied = |name: &Option<String>| name.as_deref().is_some_and(&lies);
        for change in std::mem::take(&mut self.pending) {
            if lied(&change.from) || lied(&change.to) {
                self.pending.push(change);
            } else {
                change.apply(&mut self.durable);
            }
        }
        self.reported = self.pending.len();
    }

    /// Persists the changes that `sync_except` only pretended to sync.
    pub fn persist_reported(&mut self) {
        let reported = std::mem::take(&mut self.reported);
        self.pending.drain(..reported).for_each(|change| change.apply(&mut self.durable));
    }

    /// Simulates a power loss. `choose(n)` must return a number below `n`.
    pub fn crash(&mut self, choose: &mut dyn FnMut(u64) -> u64) {
        for change in std::mem::take(&mut self.pending) {
            if choose(2) == 0 {
                change.apply(&mut self.durable);
            }
        }
        self.reported = 0;
        self.visible.clone_from(&self.durable);
    }
}

/// How much of an inode's unsynced changes a crash keeps.
enum Survival {
    Nothing,
    /// The changes up to a random byte survive, so the last write may be torn anywhere.
    Prefix,
    /// A random subset of the written sectors survives.
    Sectors,
    /// Random prefixes of sectors survive, as on a disk whose sector writes are not atomic.
    Bytes,
    Everything,
}

impl Inode {
    /// Creates a file whose contents are durable.
    pub fn durable(bytes: &[u8]) -> Inode {
        Inode { visible: bytes.to_vec(), durable: bytes.to_vec(), ..Inode::default() }
    }

    /// Returns a copy of this file, as if all its writes had been synced.
    pub fn seen(&self) -> Inode {
        Inode { unreadable: self.unreadable, ..Inode::durable(&self.visible) }
    }

    /// Simulates a power loss. If `within` is true, sectors may be left partly written. `choose(n)`
    /// must return a number below `n`.
    pub fn crash(&mut self, within: bool, choose: &mut dyn FnMut(u64) -> u64) {
        let pending = std::mem::take(&mut self.pending);
        self.reported = 0;
        if within && !pending.is_empty() {
            self.keep(Survival::Bytes, &pending, choose);
        } else {
            self.lose(&pending, choose);
        }
        self.visible.clone_from(&self.durable);
    }

    /// Makes all pending changes durable.
    pub fn keep_all(&mut self) {
        self.reported = self.pending.len();
        self.persist_reported();
    }

    /// Pretends to sync the pending writes. Really syncs them if a `SetLen` is pending too.
    pub fn sync_falsely(&mut self) {
        if self.pending.iter().any(|change| matches!(change, Change::SetLen(_))) {
            return self.keep_all();
        }
        self.reported = self.pending.len();
    }

    /// Persists the first `reported` pending changes, which a sync has already claimed are durable.
    pub fn persist_reported(&mut self) {
        let reported = std::mem::take(&mut self.reported);
        self.pending.drain(..reported).for_each(|change| change.apply(&mut self.durable));
    }

    /// Applies `change` to both the visible and the durable contents.
    pub fn damage(&mut self, change: &dyn Fn(&mut Vec<u8>)) {
        change(&mut self.visible);
        change(&mut self.durable);
    }

    /// Simulates a failed sync. All writes stay visible, but only a random part is ever durable. A
    /// new length stays pending for the next sync, as it would in the file system's journal.
    pub fn fail_sync(&mut self, choose: &mut dyn FnMut(u64) -> u64) {
        // The failure does not affect changes that an earlier sync has reported as durable.
        self.persist_reported();
        let pending = std::mem::take(&mut self.pending);
        self.lose(&pending, choose);
        if pending.iter().any(|change| matches!(change, Change::SetLen(_))) {
            self.pending.push(Change::SetLen(self.visible.len()));
        }
    }

    /// Makes an arbitrary part of `pending` durable.
    fn lose(&mut self, pending: &[Change], choose: &mut dyn FnMut(u64) -> u64) {
        if pending.is_empty() {
            return;
        }
        let survival = match choose(4) {
            0 => Survival::Nothing,
            1 => Survival::Prefix,
            2 => Survival::Sectors,
            _ => Survival::Everything,
        };
        self.keep(survival, pending, choose);
    }

    fn keep(&mut self, survival: Survival, pending: &[Change], choose: &mut dyn FnMut(u64) -> u64) {
        match survival {
            Survival::Nothing => {}
            Survival::Prefix => self.keep_prefix(pending, choose),
            Survival::Sectors => self.keep_sectors(pending, false, choose),
            Survival::Bytes => self.keep_sectors(pending, true, choose),
            Survival::Everything => pending.iter().for_each(|c| c.apply(&mut self.durable)),
        }
    }

    fn keep_prefix(&mut self, pending: &[Change], choose: &mut dyn FnMut(u64) -> u64) {
        let whole = choose(pending.len() as u64) as usize;
        pending[..whole].iter().for_each(|change| change.apply(&mut self.durable));
        if let Change::Write { offset, bytes } = &pending[whole] {
            let kept = choose(bytes.len() as u64 + 1) as usize;
            write_into(&mut self.durable, *offset, &bytes[..kept]);
        }
    }

    /// Persists random sectors of `pending`. A persisted sector includes all earlier writes to it.
    fn keep_sectors(&mut self, pending: &[Change], torn: bool, choose: &mut dyn FnMut(u64) -> u64) {
        let mut seen = self.durable.clone();
        for change in pending {
            change.apply(&mut seen);
            match change {
                Change::SetLen(_) if choose(2) == 0 => change.apply(&mut self.durable),
                Change::SetLen(_) => {}
                Change::Write { offset, bytes } => {
                    let mut start = offset - offset % SECTOR;
                    while start < offset + bytes.len() {
                        let end = seen.len().min(start + SECTOR);
                        let len = end - start;
                        let kept = if torn { choose(len as u64 + 1) as usize } else { len };
                        if choose(2) == 0 {
                            write_into(&mut self.durable, start, &seen[start..start + kept]);
                        }
                        start = end;
                    }
                }
            }
        }
    }
}
