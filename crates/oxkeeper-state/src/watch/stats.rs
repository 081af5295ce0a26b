//! The watch statistics for `wchs`, `wchc` and `wchp`. They cover data and exists watches,
//! including persistent ones. As in Apache ZooKeeper, child watches are not counted.

use std::collections::BTreeMap;

use super::{Modes, NULL_PATH, WatchTable, WatcherId};

/// The figures of `wchs`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct WatchSummary {
    /// Connections with a watch.
    pub connections: usize,
    /// Paths with a watch.
    pub paths: usize,
    /// Watches.
    pub total: usize,
}

impl WatchTable {
    /// The figures of `wchs`.
    pub fn summary(&self) -> WatchSummary {
        WatchSummary {
            connections: self.watchers.iter().filter(|who| who.counts.data > 0).count(),
            paths: self.data_paths,
            total: self.counts.data as usize,
        }
    }

    /// Watched paths and their watchers (`wchp`). The null path is printed as Apache ZooKeeper
    /// prints it.
    pub fn by_path(&self) -> BTreeMap<&str, Vec<WatcherId>> {
        let mut paths = BTreeMap::new();
        for path in self.paths.iter().filter(|path| path.counts.data > 0) {
            let mut watchers: Vec<_> = path
                .watches
                .iter()
                .filter(|watch| watch.modes().intersects(Modes::DATA_TABLE))
                .map(|watch| self.watchers.get(watch.watcher()).id)
                .collect();
            watchers.sort_unstable();
            let path = if *path.path == *NULL_PATH { "null" } else { &*path.path };
            paths.insert(path, watchers);
        }
        paths
    }

    /// Watchers and their watched paths (`wchc`).
    pub fn by_watcher(&self) -> BTreeMap<WatcherId, Vec<&str>> {
        let mut watchers = BTreeMap::<_, Vec<_>>::new();
        for (path, ids) in self.by_path() {
            for id in ids {
                watchers.entry(id).or_default().push(path);
            }
        }
        watchers
    }

    /// How many watches each watcher has, of whatever kind.
    pub fn counts(&self) -> BTreeMap<WatcherId, usize> {
        let watching = self.watchers.iter().filter(|who| !who.paths.is_empty());
        watching.map(|who| (who.id, who.paths.len())).collect()
    }

    /// Watches of both tables, for the `watch_count` metric: a persistent watch counts in each.
    pub fn watch_count(&self) -> usize {
        self.counts.data as usize + self.counts.child as usize
    }
}
