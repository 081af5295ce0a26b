//! Finds the watches of all kinds by path and session, in bounded steps. See [`crate::page`].

use std::sync::Arc;

use foldhash::fast::FixedState;
use hashbrown::HashMap;
use oxkeeper_proto::SessionId;

use super::entries::PathEntry;
use super::{Modes, NULL_PATH, WatchTable, WatcherId};
use crate::page::Page;
use crate::path;

/// Maximum bytes of the paths of the listed watches. An answer repeats a path for each of its
/// watches, and a client chooses the length.
const MAX_PATH_BYTES: usize = 16 << 20;
/// Bytes that looking at one watch counts towards the budget of a page.
const WATCH_BYTES: usize = 64;

/// One watch that a [`WatchSearch`] has found.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct FoundWatch {
    /// The watched path. The null path is given as `null`, as Apache ZooKeeper prints it.
    pub path: Arc<str>,
    /// The session of the connection that has set the watch.
    pub session: SessionId,
    /// `data`, `children`, `persistent` or `persistent_recursive`.
    pub kind: &'static str,
}

/// A search in progress. It counts all matching watches, and keeps only the first that it finds.
#[derive(Debug)]
pub struct WatchSearch {
    top: Option<String>,
    sessions: HashMap<WatcherId, SessionId, FixedState>,
    limit: usize,
    next_slot: usize,
    total: usize,
    found: Vec<FoundWatch>,
    path_bytes: usize,
}

impl WatchSearch {
    /// Prepares a search for the watches of `connections`, which keeps at most `limit` of them.
    /// If `top` is given, only the watches at that path and below it match.
    pub fn new(
        top: Option<&str>,
        connections: impl IntoIterator<Item = (WatcherId, SessionId)>,
        limit: usize,
    ) -> WatchSearch {
        WatchSearch {
            top: top.map(str::to_owned),
            sessions: connections.into_iter().collect(),
            limit,
            next_slot: 0,
            total: 0,
            found: Vec::new(),
            path_bytes: 0,
        }
    }

    /// Searches the next page of `table`. Returns true if the search is complete.
    pub fn step(&mut self, table: &WatchTable, budget: usize) -> bool {
        if self.sessions.is_empty() {
            return true;
        }
        // Free slots are entries too: there may be millions of them in a row.
        let page = Page::<(), _>::fill(
            table.paths.slots_from(self.next_slot),
            budget,
            |(slot, _)| slot,
            |(_, entry), _| entry.map_or(0, |entry| self.visit(table, entry)),
        );
        self.next_slot = page.next.unwrap_or(usize::MAX);
        page.next.is_none()
    }

    /// Returns the number of matching watches, and those that were kept, sorted by path.
    pub fn finish(mut self) -> (usize, Vec<FoundWatch>) {
        let kept = self.found.len();
        self.found.sort_unstable();
        // A watch that fired and was set again during the search may have been found twice.
        self.found.dedup();
        (self.total - (kept - self.found.len()), self.found)
    }

    /// Adds the matching watches of one path. Returns the bytes that count towards the budget.
    fn visit(&mut self, table: &WatchTable, entry: &PathEntry) -> usize {
        let path = if *entry.path == *NULL_PATH { "null" } else { &*entry.path };
        if self.top.as_ref().is_some_and(|top| !path::contains(top, path)) {
            return path.len();
        }
        let (mut copy, mut visited) = (None::<Arc<str>>, 0);
        let mut add = |session: Option<&SessionId>, modes: Modes| {
            visited += 1;
            let Some(&session) = session else { return };
            for kind in modes.kinds() {
                self.total += 1;
                if self.found.len() < self.limit && self.path_bytes + path.len() <= MAX_PATH_BYTES {
                    self.path_bytes += path.len();
                    let path = copy.get_or_insert_with(|| path.into()).clone();
                    self.found.push(FoundWatch { path, session, kind });
                }
            }
        };
        // Go through the smaller side, because every connection may watch this one path.
        if self.sessions.len() < entry.counts.data.max(entry.counts.child) as usize {
            for (watcher, session) in &self.sessions {
                let slot = table.by_id.get(watcher);
                add(Some(session), slot.map_or(Modes::NONE, |slot| entry.watches.modes(*slot)));
            }
        } else {
            for watch in entry.watches.iter() {
                add(self.sessions.get(&table.watchers.get(watch.watcher()).id), watch.modes());
            }
        }
        path.len() + WATCH_BYTES * visited
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Searches for the watches of `watchers`, whose sessions are 100 more than their ids.
    fn search(table: &WatchTable, top: Option<&str>, watchers: &[u64]) -> Vec<String> {
        let connections = watchers.iter().map(|id| (*id, *id as i64 + 100));
        let mut search = WatchSearch::new(top, connections, 100);
        while !search.step(table, 1) {}
        let (total, found) = search.finish();
        assert_eq!(total, found.len());
        found.iter().map(|it| format!("{} {} {}", it.path, it.session, it.kind)).collect()
    }

    #[test]
    fn all_kinds_of_watches_are_found_by_path_and_by_session() {
        let mut table = WatchTable::new(1);
        table.add(1, &[], "/a", Modes::DATA | Modes::CHILD);
        table.add(2, &[], "/a", Modes::PERSISTENT);
        table.add(2, &[], "/a/b", Modes::RECURSIVE);
        table.add(1, &[], "/ab", Modes::CHILD);
        table.add(3, &[], NULL_PATH, Modes::PERSISTENT);
        let of_two = ["/a 102 persistent", "/a/b 102 persistent_recursive"];
        let below_a = ["/a 101 children", "/a 101 data", of_two[0], of_two[1]];
        assert_eq!(search(&table, Some("/a"), &[1, 2, 3]), below_a);
        assert_eq!(search(&table, None, &[2]), of_two);
        assert_eq!(search(&table, Some("/ab"), &[1, 2]), ["/ab 101 children"]);
        assert_eq!(search(&table, None, &[3]), ["null 103 persistent"]);
        assert_eq!(search(&table, Some("/"), &[9]), [""; 0]);
    }

    #[test]
    fn a_search_counts_all_watches_in_short_steps_and_keeps_only_its_limit() {
        let mut table = WatchTable::new(1);
        (0..20_000).for_each(|n| table.add(n % 4, &[], &format!("/p{}", n / 2), Modes::DATA));
        let mut search = WatchSearch::new(None, (0..4).map(|id| (id, id as i64)), 7);
        let mut before = 0;
        while !search.step(&table, 100) {
            assert!(search.total - before <= 100 && search.found.len() <= 7);
            before = search.total;
        }
        let (total, found) = search.finish();
        assert_eq!((total, found.len()), (20_000, 7));
    }

    #[test]
    fn many_watches_of_a_very_long_path_do_not_make_a_huge_answer() {
        let (mut table, path) = (WatchTable::new(1), "/".repeat(1 << 20));
        (0..40).for_each(|id| table.add(id, &[], &path, Modes::DATA));
        let mut search = WatchSearch::new(None, (0..40).map(|id| (id, id as i64)), 100);
        while !search.step(&table, 100) {}
        let (total, found) = search.finish();
        assert_eq!((total, found.len()), (40, MAX_PATH_BYTES >> 20));
    }
}
