//! The watch table's entries for paths and connections, in slabs addressed by `u32`.

use std::hash::BuildHasher;
use std::sync::Arc;

use foldhash::quality::FixedState;
use hashbrown::HashTable;
use oxkeeper_proto::client::Id;

use super::growth::Account;
use super::slots::SlotSet;
use super::{Modes, WatcherId};

/// A hash table with at most this capacity is never shrunk.
const SMALL: usize = 14;

/// Whether a hash table is empty enough to be shrunk.
pub(super) fn is_sparse(len: usize, capacity: usize) -> bool {
    SMALL < capacity && len < capacity / 4
}

/// One connection's watch at a path: the connection's slot, with the modes in the lowest bits.
#[derive(Clone, Copy, Debug)]
pub(super) struct Watch(u32);

impl Watch {
    fn new(watcher: u32, modes: Modes) -> Watch {
        assert!(watcher.leading_zeros() >= Modes::BITS, "fewer than 2^27 connections");
        Watch(watcher << Modes::BITS | modes.bits())
    }

    pub(super) fn watcher(self) -> u32 {
        self.0 >> Modes::BITS
    }

    pub(super) fn modes(self) -> Modes {
        Modes::from_low_bits(self.0)
    }

    fn hash(&self) -> u64 {
        hash(self.watcher())
    }
}

/// Hashes a watcher's slot. It uses no seed, because it decides the order in which watchers are
/// notified.
fn hash(watcher: u32) -> u64 {
    FixedState::default().hash_one(watcher)
}

/// The watches of a path. Most paths have one.
#[derive(Debug, Default)]
pub(super) enum Watches {
    #[default]
    None,
    One(Watch),
    Many(Box<HashTable<Watch>>),
}

impl Watches {
    pub(super) fn iter(&self) -> impl Iterator<Item = Watch> {
        let (one, many) = match self {
            Watches::None => (None, None),
            Watches::One(watch) => (Some(watch), None),
            Watches::Many(table) => (None, Some(table.iter())),
        };
        one.into_iter().chain(many.into_iter().flatten()).copied()
    }

    /// Returns the modes in which `watcher` watches this path.
    pub(super) fn modes(&self, watcher: u32) -> Modes {
        let is = |watch: &Watch| watch.watcher() == watcher;
        let found = match self {
            Watches::None => None,
            Watches::One(watch) => Some(*watch).filter(is),
            Watches::Many(table) => table.find(hash(watcher), is).copied(),
        };
        found.map_or(Modes::NONE, Watch::modes)
    }

    /// Adds the watch of `watcher`, or replaces it.
    pub(super) fn put(&mut self, watcher: u32, modes: Modes) {
        let new = Watch::new(watcher, modes);
        match self {
            Watches::One(other) if other.watcher() != watcher => {
                let mut table = HashTable::new();
                for watch in [*other, new] {
                    table.insert_unique(watch.hash(), watch, Watch::hash);
                }
                *self = Watches::Many(Box::new(table));
            }
            Watches::None | Watches::One(_) => *self = Watches::One(new),
            Watches::Many(table) => {
                let is = |watch: &Watch| watch.watcher() == watcher;
                table.entry(new.hash(), is, Watch::hash).insert(new);
            }
        }
    }

    /// Takes away the watch of `watcher`, which has one here.
    pub(super) fn remove(&mut self, watcher: u32) {
        match self {
            Watches::Many(table) if table.len() > 1 => {
                let found = table.find_entry(hash(watcher), |watch| watch.watcher() == watcher);
                found.expect("the watcher has a watch here").remove();
                if is_sparse(table.len(), table.capacity()) {
                    table.shrink_to_fit(Watch::hash);
                }
            }
            _ => *self = Watches::None,
        }
    }

    /// Bytes that it points to.
    pub(super) fn memory(&self) -> usize {
        match self {
            Watches::Many(table) => size_of::<HashTable<Watch>>() + table.allocation_size(),
            _ => 0,
        }
    }
}

/// The numbers of watches in the data table and in the child table, and of recursive watches.
#[derive(Debug, Default)]
pub(super) struct Counts {
    pub(super) data: u32,
    pub(super) child: u32,
    pub(super) recursive: u32,
}

impl Counts {
    /// Updates the counts for a watch whose modes change from `before` to `after`.
    pub(super) fn change(&mut self, before: Modes, after: Modes) {
        let counts = [
            (&mut self.data, Modes::DATA_TABLE),
            (&mut self.child, Modes::CHILD_TABLE),
            (&mut self.recursive, Modes::RECURSIVE),
        ];
        for (count, modes) in counts {
            *count += u32::from(after.intersects(modes));
            *count -= u32::from(before.intersects(modes));
        }
    }
}

/// A watched path.
#[derive(Debug)]
pub(super) struct PathEntry {
    pub(super) path: Box<str>,
    pub(super) watches: Watches,
    pub(super) counts: Counts,
}

/// A connection.
#[derive(Debug)]
pub(super) struct WatcherEntry {
    pub(super) id: WatcherId,
    pub(super) ids: Arc<Vec<Id>>,
    /// Slots of the paths that it watches.
    pub(super) paths: SlotSet,
    pub(super) counts: Counts,
    /// The number of its watches. Each kind at a path counts as one.
    pub(super) watches: usize,
    /// The last step in which it was notified.
    pub(super) notified: u64,
    /// See [`WatchTable::report_definitions`](super::WatchTable::report_definitions).
    pub(super) wants_definitions: bool,
    /// The bytes of its watches and identities, as if it shared no path with other connections.
    pub(super) account: Account,
}

/// A slab that drops the values that are removed, and knows which slots are free.
#[derive(Debug)]
pub(super) struct Slab<T>(crate::slab::Slab<Option<T>>);

impl<T> Default for Slab<T> {
    fn default() -> Self {
        Slab(crate::slab::Slab::new())
    }
}

impl<T> Slab<T> {
    pub(super) fn len(&self) -> usize {
        self.0.len()
    }

    /// The allocated bytes, including free slots, but not the memory that the values point to.
    pub(super) fn memory(&self) -> usize {
        self.0.memory()
    }

    /// See [`crate::slab::Slab::shrink`].
    pub(super) fn shrink(&mut self) {
        self.0.shrink();
    }

    pub(super) fn insert(&mut self, value: T) -> u32 {
        self.0.insert(Some(value))
    }

    pub(super) fn remove(&mut self, slot: u32) {
        *self.0.get_mut(slot) = None;
        self.0.release(slot);
    }

    pub(super) fn get(&self, slot: u32) -> &T {
        self.0.get(slot).as_ref().expect("the slot is in use")
    }

    pub(super) fn get_mut(&mut self, slot: u32) -> &mut T {
        self.0.get_mut(slot).as_mut().expect("the slot is in use")
    }

    /// The slots from `first` on with their numbers, including the free ones.
    pub(super) fn slots_from(&self, first: usize) -> impl Iterator<Item = (usize, Option<&T>)> {
        (first..self.0.slots() as usize)
            .map(|slot| (slot, self.0.try_get(slot as u32).and_then(Option::as_ref)))
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = &T> {
        self.slots_from(0).filter_map(|(_, value)| value)
    }
}
