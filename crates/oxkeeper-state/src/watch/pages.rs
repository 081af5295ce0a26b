//! Lists the watches in bounded steps. See [`crate::page`].

use std::hash::BuildHasher;

use smallvec::SmallVec;

use super::entries::PathEntry;
use super::{Modes, NULL_PATH, WatchTable, WatcherId};
use crate::page::Page;

/// Bytes that one watcher of a path counts towards the budget of a page.
const WATCHER_BYTES: usize = 32;

/// The watches of one connection at one path.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ListedWatch {
    /// The connection.
    pub watcher: WatcherId,
    /// The path. The null path is given as `null`, as Apache ZooKeeper prints it.
    pub path: String,
    /// The modes of the watches.
    pub modes: Modes,
}

impl WatchTable {
    /// Lists the paths that have data, exists or persistent watches, with their watchers. Neither
    /// is sorted. The null path is given as `null`, as Apache ZooKeeper prints it. `from` is
    /// `None` for the first page.
    pub fn paths_page(
        &self,
        from: Option<usize>,
        budget: usize,
    ) -> Page<(String, Vec<WatcherId>), usize> {
        // Free slots are entries too: there may be millions of them in a row.
        let slots = self.paths.slots_from(from.unwrap_or(0));
        Page::fill(
            slots,
            budget,
            |(slot, _)| slot,
            |(_, entry), items| {
                let Some(entry) = entry.filter(|entry| entry.counts.data > 0) else { return 0 };
                let watchers = entry
                    .watches
                    .iter()
                    .filter(|watch| watch.modes().intersects(Modes::DATA_TABLE))
                    .map(|watch| self.watchers.get(watch.watcher()).id);
                let path = shown_path(entry);
                items.push((path.to_owned(), watchers.collect()));
                path.len() + WATCHER_BYTES * entry.counts.data.max(entry.counts.child) as usize
            },
        )
    }

    /// Lists the watches at or below `top`, path by path. `from` is 0 for the first page.
    pub fn watches_page(
        &self,
        top: Option<&str>,
        from: u64,
        budget: usize,
    ) -> Page<ListedWatch, u64> {
        // A position is the slot of a path, followed by the slot of a watcher.
        let entries = self.paths.slots_from((from >> 32) as usize).flat_map(|(slot, entry)| {
            let first = (slot as u64) << 32;
            let entry = entry.filter(|entry| is_below(top, entry));
            let watches = entry.into_iter().flat_map(|entry| entry.watches.iter());
            let mut positions: SmallVec<u64, 4> = watches
                .map(|it| first | u64::from(it.watcher()))
                .filter(|it| from <= *it)
                .collect();
            positions.sort_unstable();
            // Free slots and other paths count towards the budget too.
            positions.extend(entry.is_none().then_some(first));
            positions.into_iter().map(move |position| (position, entry))
        });
        let visit = |(position, entry): (u64, Option<&PathEntry>), items: &mut Vec<_>| {
            entry.map_or(0, |entry| self.list(entry, position as u32, items))
        };
        Page::fill(entries, budget, |(position, _)| position, visit)
    }

    /// Like [`Self::watches_page`], but visits only the watches of `watcher`.
    pub fn watches_page_of(
        &self,
        watcher: WatcherId,
        top: Option<&str>,
        from: u64,
        budget: usize,
    ) -> Page<ListedWatch, u64> {
        let Some(&slot) = self.by_id.get(&watcher) else {
            return Page { items: Vec::new(), next: None };
        };
        let paths = self.watchers.get(slot).paths.iter_from(from, |it| self.hasher.hash_one(it));
        let visit = |(_, path), items: &mut Vec<_>| {
            let entry = self.paths.get(path);
            if is_below(top, entry) { self.list(entry, slot, items) } else { 0 }
        };
        Page::fill(paths, budget, |(position, _)| position, visit)
    }

    /// Adds the watch of the watcher in `slot` to `items`, and returns the bytes that it copied.
    fn list(&self, entry: &PathEntry, slot: u32, items: &mut Vec<ListedWatch>) -> usize {
        let (watcher, modes) = (self.watchers.get(slot).id, entry.watches.modes(slot));
        items.push(ListedWatch { watcher, path: shown_path(entry).to_owned(), modes });
        entry.path.len()
    }

    /// Returns the number of the watches of `watcher`. Each kind at a path counts as one.
    pub fn count_of(&self, watcher: WatcherId) -> usize {
        self.by_id.get(&watcher).map_or(0, |&slot| self.watchers.get(slot).watches)
    }
}

fn shown_path(entry: &PathEntry) -> &str {
    if *entry.path == *NULL_PATH { "null" } else { &entry.path }
}

fn is_below(top: Option<&str>, entry: &PathEntry) -> bool {
    top.is_none_or(|top| crate::path::contains(top, &entry.path))
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::*;

    #[test]
    fn a_connections_lasting_watches_are_listed_once_while_its_set_grows_and_shrinks() {
        let mut table = WatchTable::new(1);
        let lasting = Vec::from_iter((0..1000).map(|n| format!("/lasting/{n:04}")));
        lasting.iter().for_each(|path| table.add(1, &[], path, Modes::DATA));
        let (mut listed, mut from, mut pages) = (Vec::new(), Some(0), 0);
        while let Some(position) = from {
            let page = table.watches_page_of(1, Some("/lasting"), position, 150);
            listed.extend(page.items.into_iter().map(|it| it.path));
            (from, pages) = (page.next, pages + 1);
            for path in (0..8000).map(|n| format!("/{n}")) {
                if !table.remove(1, &path, crate::watch::WatchKind::Any) {
                    table.add(1, &[], &path, Modes::DATA);
                }
            }
        }
        listed.sort();
        assert!(listed == lasting && pages > 6, "{} in {pages} pages", listed.len());
    }

    #[test]
    fn pages_stay_within_their_budget_and_list_each_lasting_watch_once() {
        let mut table = WatchTable::new(1);
        for n in 0..100 {
            table.add(n % 3, &[], &format!("/p{n}"), Modes::DATA);
            table.add(7, &[], &format!("/p{}", n / 2), Modes::CHILD);
            table.add(8, &[], &format!("/gone{n}"), Modes::DATA);
        }
        table.add(1, &[], "/p0", Modes::DATA);
        table.add(1, &[], NULL_PATH, Modes::DATA);
        assert_eq!([7, 8, 9].map(|watcher| table.count_of(watcher)), [50, 100, 0]);

        let (mut listed, mut pages, mut from) = (BTreeMap::new(), 0, None);
        loop {
            let page = table.paths_page(from, 10);
            pages += 1;
            for (path, mut watchers) in page.items {
                watchers.sort_unstable();
                assert_eq!(listed.insert(path, watchers), None);
            }
            table.unregister(8);
            from = page.next;
            if from.is_none() {
                break;
            }
        }
        assert!(pages > 20, "201 slots, free or not, were listed in {pages} pages");
        listed.retain(|path, _| !path.starts_with("/gone"));
        let whole = table.by_path().into_iter().map(|(path, ids)| (path.to_owned(), ids));
        assert_eq!(listed, whole.collect());
    }
}
