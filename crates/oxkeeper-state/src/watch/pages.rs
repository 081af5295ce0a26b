//! Lists the watches in bounded steps, for `wchc`, `wchp` and `cons`. See [`crate::page`].

use super::{Modes, NULL_PATH, WatchTable, WatcherId};
use crate::page::Page;

/// Bytes that one watcher of a path counts towards the budget of a page.
const WATCHER_BYTES: usize = 32;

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
                let path = if *entry.path == *NULL_PATH { "null" } else { &*entry.path };
                items.push((path.to_owned(), watchers.collect()));
                path.len() + WATCHER_BYTES * entry.counts.data.max(entry.counts.child) as usize
            },
        )
    }

    /// Returns the number of paths at which `watcher` has a watch of any kind.
    pub fn paths_of(&self, watcher: WatcherId) -> usize {
        self.by_id.get(&watcher).map_or(0, |&slot| self.watchers.get(slot).paths.len())
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::*;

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
        assert_eq!([7, 8, 9].map(|watcher| table.paths_of(watcher)), [50, 100, 0]);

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
