//! The watch table, which decides which connections are notified of a change.
//!
//! A watch is a (connection, path) with a set of modes. It takes four bytes in a table of its path,
//! and four in a table of its connection. The cost of firing, removing and closing a connection
//! therefore depends only on the watches concerned:
//!
//! ```text
//! paths     path      -> { slot of a watcher, modes }
//! watchers  WatcherId -> { slot of a path }
//! ```
//!
//! Source: `docs/spec/client-protocol.md` 10.

mod definitions;
mod entries;
mod growth;
mod modes;
mod notify;
mod pages;
mod search;
mod slots;
mod stats;

use std::hash::BuildHasher;
use std::sync::Arc;

use foldhash::quality::FixedState;
use hashbrown::HashMap;
use oxkeeper_proto::client::Id;

use entries::{Counts, PathEntry, Slab, WatcherEntry, Watches};
pub use growth::watch_bytes;
use growth::{Account, Limit, connection_bytes};
pub use modes::{Modes, WatchKind};
pub use notify::Notifier;
pub use pages::ListedWatch;
pub use search::{FoundWatch, WatchSearch};
use slots::SlotSet;
pub use stats::WatchSummary;

/// Stands for null among watched paths; no path has a NUL.
pub(crate) const NULL_PATH: &str = "\0";

/// Names a connection, as the owner of watches. Never reused within a process.
pub type WatcherId = u64;

/// All watches of the connections of one server.
///
/// It lives behind a lock of its own: reads take it to set a watch, applying a transaction takes it
/// to find whom to notify.
#[derive(Debug)]
pub struct WatchTable {
    paths: Slab<PathEntry>,
    watchers: Slab<WatcherEntry>,
    /// Slots of `paths`.
    by_path: SlotSet,
    /// Slots of `watchers`.
    by_id: HashMap<WatcherId, u32, FixedState>,
    hasher: FixedState,
    /// The counts of all watches. If none is recursive, a change need not look at its ancestors.
    counts: Counts,
    /// Paths with a watch of the data table.
    data_paths: usize,
    /// The heap bytes that the entries of `paths` and `watchers` point to.
    bytes: usize,
    /// The number of the current notification step. A watcher that is marked with it has been
    /// notified already.
    step: u64,
    /// See [`WatchTable::connection_bytes`].
    connection_bytes: usize,
    limit: Limit,
}

impl Default for WatchTable {
    fn default() -> Self {
        WatchTable::new(0)
    }
}

impl WatchTable {
    /// Creates an empty table. `seed` only decides where entries lie in memory; clients should not
    /// know it.
    pub fn new(seed: u64) -> Self {
        let hasher = FixedState::with_seed(seed);
        WatchTable {
            paths: Slab::default(),
            watchers: Slab::default(),
            by_path: SlotSet::default(),
            by_id: HashMap::with_hasher(hasher.clone()),
            hasher,
            counts: Counts::default(),
            data_paths: 0,
            bytes: 0,
            step: 0,
            connection_bytes: 0,
            limit: Limit::default(),
        }
    }

    /// Whether the table has no watches.
    pub fn is_empty(&self) -> bool {
        self.paths.len() == 0
    }

    /// The allocated bytes, slightly underestimated.
    pub fn memory(&self) -> usize {
        self.paths.memory() + self.watchers.memory() + self.by_path.allocation_size() + self.bytes
    }

    /// Makes a connection known, or changes its identities. Notifications are filtered by what the
    /// identities may read when the change happens (10.4).
    pub fn register(&mut self, watcher: WatcherId, ids: Arc<Vec<Id>>) {
        let bytes = connection_bytes(&ids);
        self.connection_bytes += bytes;
        match self.by_id.get(&watcher) {
            Some(&slot) => {
                let who = self.watchers.get_mut(slot);
                let before = connection_bytes(&std::mem::replace(&mut who.ids, ids));
                who.account.add(bytes as i64 - before as i64, &self.limit);
                self.connection_bytes -= before;
            }
            None => {
                let (paths, counts) = (SlotSet::default(), Counts::default());
                let entry = WatcherEntry {
                    id: watcher,
                    ids,
                    paths,
                    counts,
                    watches: 0,
                    notified: 0,
                    wants_definitions: false,
                    account: Account::default(),
                };
                let slot = self.watchers.insert(entry);
                self.by_id.insert(watcher, slot);
            }
        }
    }

    /// Forgets a connection and all its watches.
    pub fn unregister(&mut self, watcher: WatcherId) {
        self.unregister_some(watcher, usize::MAX);
    }

    /// Removes the watches of a connection at up to `max_paths` paths. Returns true when it has
    /// none left, and then forgets the connection. The remaining watches still fire meanwhile.
    pub fn unregister_some(&mut self, watcher: WatcherId, max_paths: usize) -> bool {
        let Some(&slot) = self.by_id.get(&watcher) else { return true };
        let paths: Vec<u32> = self.watchers.get(slot).paths.iter().take(max_paths).collect();
        for path in paths {
            self.change(path, slot, |_| Modes::NONE);
        }
        let paths = &self.watchers.get(slot).paths;
        if !paths.is_empty() {
            return false;
        }
        self.bytes -= paths.allocation_size();
        self.connection_bytes -= connection_bytes(&self.watchers.get(slot).ids);
        self.by_id.remove(&watcher);
        self.watchers.remove(slot);
        true
    }

    /// Adds `modes` to the watch of `watcher` at `path`. Modes that it already has do not change.
    ///
    /// An unknown connection is first registered with the identities `ids`.
    pub fn add(&mut self, watcher: WatcherId, ids: &[Id], path: &str, modes: Modes) {
        let slot = match self.by_id.get(&watcher) {
            Some(&slot) => slot,
            None => {
                self.register(watcher, Arc::new(ids.to_vec()));
                self.by_id[&watcher]
            }
        };
        let path = self.intern(path);
        self.change(path, slot, |before| before | modes);
    }

    /// Whether `watcher` has a watch of this kind at exactly `path`, as checkWatches asks.
    pub fn contains(&self, watcher: WatcherId, path: &str, kind: WatchKind) -> bool {
        self.modes(watcher, path).intersects(kind.checked())
    }

    /// Removes the watches of this kind at exactly this path; false if there was none.
    pub fn remove(&mut self, watcher: WatcherId, path: &str, kind: WatchKind) -> bool {
        let Some((path, watcher)) = self.slots(watcher, path) else { return false };
        let before = self.change(path, watcher, |before| before.without(kind.removed()));
        before.intersects(kind.removed())
    }

    /// Returns the modes in which `watcher` watches exactly `path`.
    pub fn modes(&self, watcher: WatcherId, path: &str) -> Modes {
        let Some((path, watcher)) = self.slots(watcher, path) else { return Modes::NONE };
        self.paths.get(path).watches.modes(watcher)
    }

    /// Returns the slots of `path` and of `watcher`, if both are in the table.
    fn slots(&self, watcher: WatcherId, path: &str) -> Option<(u32, u32)> {
        Some((self.path_slot(path)?, *self.by_id.get(&watcher)?))
    }

    fn path_slot(&self, path: &str) -> Option<u32> {
        self.by_path.find(self.hasher.hash_one(path), |slot| *self.paths.get(slot).path == *path)
    }

    fn intern(&mut self, path: &str) -> u32 {
        if let Some(slot) = self.path_slot(path) {
            return slot;
        }
        let entry =
            PathEntry { path: path.into(), watches: Watches::None, counts: Counts::default() };
        let slot = self.paths.insert(entry);
        self.bytes += path.len();
        let hash_of = |slot| self.hasher.hash_one(&*self.paths.get(slot).path);
        self.by_path.insert(hash_of(slot), slot, hash_of);
        slot
    }

    /// Changes the modes of a watch, and returns the previous ones. A watch without modes is
    /// removed, and so is a path without watches.
    fn change(&mut self, path: u32, watcher: u32, to: impl FnOnce(Modes) -> Modes) -> Modes {
        let (at, who) = (self.paths.get_mut(path), self.watchers.get_mut(watcher));
        let before = at.watches.modes(watcher);
        let after = to(before);
        if before != after {
            self.bytes -= at.watches.memory() + who.paths.allocation_size();
            self.data_paths -= usize::from(at.counts.data > 0);
            let hash_of = |path: u32| self.hasher.hash_one(path);
            if after == Modes::NONE {
                at.watches.remove(watcher);
                who.paths.remove(hash_of(path), path, hash_of);
                who.account.add(-watch_bytes(&at.path), &self.limit);
            } else {
                at.watches.put(watcher, after);
            }
            if before == Modes::NONE {
                who.paths.insert(hash_of(path), path, hash_of);
                who.account.add(watch_bytes(&at.path), &self.limit);
            }
            for counts in [&mut at.counts, &mut who.counts, &mut self.counts] {
                counts.change(before, after);
            }
            who.watches = who.watches + after.count() - before.count();
            self.data_paths += usize::from(at.counts.data > 0);
            self.bytes += at.watches.memory() + who.paths.allocation_size();
        }
        if matches!(at.watches, Watches::None) {
            self.bytes -= at.path.len();
            let hash_of = |slot| self.hasher.hash_one(&*self.paths.get(slot).path);
            self.by_path.remove(hash_of(path), path, hash_of);
            self.paths.remove(path);
        }
        before
    }
}

#[cfg(test)]
mod tests;
