//! Copies watches, ephemerals, sessions and quotas out of a running server without stalling it.
//!
//! Each listing takes its lock for one page at a time, and pauses in between. Sorting and grouping
//! happen without any lock. A listing is therefore not a snapshot of one moment: it has everything
//! that exists from its start to its end, and may have what comes or goes meanwhile.
//!
//! All of this blocks, so it must not run on a thread that serves clients.

use std::collections::{BTreeMap, HashMap, HashSet};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use oxkeeper_proto::SessionId;
use oxkeeper_replica::Replica;
use oxkeeper_replica::session::SessionTracker;
use oxkeeper_state::State;
use oxkeeper_state::page::Page;
use oxkeeper_state::quota::QuotaTotals;
use oxkeeper_state::watch::WatcherId;

use super::{REPLICA_TIMEOUT, View};
use crate::driver::task::IoHandles;
use crate::monitor::four_letter::{Shown, WatchesBySession};

/// The budget of one page, in entries. It takes well under a millisecond.
const PAGE: usize = 2048;
/// The pause between two pages. The locks are not fair, so without it the listing could take its
/// lock again before a waiting thread has woken up.
const PAUSE: Duration = Duration::from_micros(50);
/// The bytes of one listed watch without its path. A listed path takes twice as many.
const LISTED_BYTES: usize = 50;

/// A listing of expiry times is given up when it has found each session this often on average.
const MAX_VISITS: usize = 8;

/// A monotonic expiry time in ms, and a session that is filed under it.
type Expiry = (u64, SessionId);
/// A path, and the connections that watch it.
type WatchedPath = (String, Vec<WatcherId>);

/// Calls `page` until the listing is complete, and returns all items.
fn collect<T, C>(mut page: impl FnMut(Option<C>) -> Page<T, C>) -> Vec<T> {
    let (mut all, mut from) = (Vec::new(), None);
    loop {
        let Page { items, next } = page(from);
        all.extend(items);
        if next.is_none() {
            return all;
        }
        from = next;
        std::thread::sleep(PAUSE);
    }
}

/// Groups consecutive items that have the same key, and sorts each group.
fn group<K: PartialEq, V: Ord>(items: Vec<(K, V)>) -> Vec<(K, Vec<V>)> {
    let mut groups: Vec<(K, Vec<V>)> = Vec::new();
    for (key, value) in items {
        match groups.last_mut() {
            Some((last, values)) if *last == key => values.push(value),
            _ => groups.push((key, vec![value])),
        }
    }
    for (_, values) in &mut groups {
        values.sort_unstable();
        values.dedup();
    }
    groups
}

/// Lists the sessions of a tracker by expiry time and id, beginning at `from`.
fn expiry_page(tracker: &SessionTracker, from: Option<Expiry>) -> Page<Expiry, Expiry> {
    let (from_ms, from_id) = from.unwrap_or((0, SessionId::MIN));
    let buckets = tracker.buckets().skip_while(|(at_ms, _)| *at_ms < from_ms);
    let mut entries = buckets.flat_map(|(at_ms, sessions)| {
        let first = if at_ms == from_ms { from_id } else { SessionId::MIN };
        sessions.range(first..).map(move |session| (at_ms, *session))
    });
    Page { items: entries.by_ref().take(PAGE).collect(), next: entries.next() }
}

/// Keeps only the last entry of each session. A session that is heard from during a listing moves
/// to a later expiry time, where the listing finds it again.
fn keep_latest(entries: &mut Vec<Expiry>) {
    let mut seen = HashSet::new();
    entries.reverse();
    entries.retain(|(_, session)| seen.insert(*session));
    entries.reverse();
}

impl View<'_> {
    /// Returns the sessions of the tracker that `select` picks, by monotonic expiry time in ms.
    pub(super) fn expiry_buckets(
        &self,
        select: fn(&Replica) -> Option<&SessionTracker>,
    ) -> Vec<(u64, Vec<SessionId>)> {
        let mut listed = 0;
        let mut entries = collect(|from| {
            let look = move |replica: &Replica, _: &IoHandles| {
                // The role may have ended since the previous page.
                let Some(tracker) = select(replica) else {
                    return Some(Page { items: Vec::new(), next: None });
                };
                // With a very short tick, sessions could move ahead as fast as they are listed.
                let makes_progress = listed <= MAX_VISITS * tracker.len().max(PAGE);
                makes_progress.then(|| expiry_page(tracker, from))
            };
            listed += PAGE;
            self.inspector.ask(REPLICA_TIMEOUT, look).flatten().unwrap_or_else(|| {
                tracing::warn!(
                    "The answer to a dump command may lack sessions, because the server was too \
                     busy to list them all. Run the command again"
                );
                Page { items: Vec::new(), next: None }
            })
        });
        keep_latest(&mut entries);
        group(entries)
    }

    /// Returns all global sessions and their timeouts in ms, by id.
    pub(super) fn known_sessions(&self) -> Vec<(SessionId, i32)> {
        collect(|from| self.port.shared.state.read().sessions_page(from, PAGE))
    }

    /// Returns the sorted paths of the ephemerals of each session, by session.
    pub(super) fn ephemerals(&self) -> Shown<Vec<(SessionId, Vec<String>)>> {
        self.collect_shown(|state, from| state.ephemerals_page(from, PAGE), |(_, path)| path)
            .map(group)
    }

    /// Like [`collect`], but holds the state's lock for each page, and only counts the items whose
    /// `path` the caller may not see.
    fn collect_shown<T, C>(
        &self,
        page: impl Fn(&State, Option<C>) -> Page<T, C>,
        path: fn(&T) -> &String,
    ) -> Shown<Vec<T>> {
        let mut hidden_paths = 0;
        let list = collect(|from| {
            let state = self.port.shared.state.read();
            let (mut page, mut visibility) = (page(&state, from), self.visibility(&state));
            hidden_paths += page.items.extract_if(.., |it| !visibility.shows(path(it))).count();
            page
        });
        Shown { list, hidden_paths }
    }

    /// Returns limits and usage of the quotas by namespace.
    pub(super) fn quota_totals(&self) -> BTreeMap<String, QuotaTotals> {
        let mut totals = BTreeMap::<_, QuotaTotals>::new();
        collect::<(), _>(|from| {
            let Page { items, next } = self.port.shared.state.read().quotas_page(from, PAGE);
            for (name, quota) in items {
                totals.entry(name).or_default().include(quota);
            }
            self.inspector.quota_pages.fetch_add(1, Ordering::Relaxed);
            Page { items: Vec::new(), next }
        });
        totals
    }

    /// Returns the paths that each connection watches, with its session.
    pub(super) fn list_watches_by_session(&self) -> Shown<WatchesBySession> {
        let (Shown { list: paths, hidden_paths }, sessions) = self.watched_paths();
        let mut by_watcher = BTreeMap::<_, Vec<_>>::new();
        for (path, watchers) in paths {
            let path = Arc::<str>::from(path);
            for watcher in watchers {
                by_watcher.entry(watcher).or_default().push(path.clone());
            }
        }
        let session = |watcher| sessions.get(&watcher).copied().unwrap_or_default();
        let list = by_watcher.into_iter().map(|(watcher, paths)| (session(watcher), paths));
        Shown { list: list.collect(), hidden_paths }
    }

    /// Returns the sessions that watch each path.
    pub(super) fn list_watches_by_path(&self) -> Shown<Vec<(String, Vec<SessionId>)>> {
        let (paths, sessions) = self.watched_paths();
        let session = |watcher| sessions.get(&watcher).copied().unwrap_or_default();
        let sessions_of = |watchers: Vec<WatcherId>| watchers.into_iter().map(session).collect();
        let entry = |(path, watchers)| (path, sessions_of(watchers));
        paths.map(|paths| paths.into_iter().map(entry).collect())
    }

    /// Whether a list of all watches and its text fit into the memory. A list by session repeats a
    /// path for each of its watchers.
    pub(super) fn watch_list_fits(&self, is_by_session: bool) -> bool {
        let bytes_of = |(path, watchers): &WatchedPath| {
            let copies = 1 + if is_by_session { watchers.len() } else { 1 };
            copies * path.len() + LISTED_BYTES * (2 + watchers.len())
        };
        let pages = collect(|from| {
            let Page { items, next } = self.watched_page(&self.port.shared.state.read(), from);
            Page { items: vec![items.iter().map(bytes_of).sum::<usize>()], next }
        });
        pages.into_iter().sum::<usize>() / 2 <= self.port.shared.guard.max_reply_bytes()
    }

    /// The replica locks the watches once for each transaction. The state's lock keeps a listing
    /// from getting a page in between every two transactions of a batch.
    fn watched_page(&self, _locked: &State, from: Option<usize>) -> Page<WatchedPath, usize> {
        self.port.shared.watches.lock().paths_page(from, PAGE)
    }

    /// Returns the watched paths with their watchers, both sorted, and the watchers' sessions.
    fn watched_paths(&self) -> (Shown<Vec<WatchedPath>>, HashMap<WatcherId, SessionId>) {
        let before = self.port.clients();
        let mut shown =
            self.collect_shown(|state, from| self.watched_page(state, from), |(path, _)| path);
        let paths = &mut shown.list;
        paths.sort_unstable_by(|(one, _), (other, _)| one.cmp(other));
        // A path whose watches fired and were set again during the listing may be there twice.
        paths.dedup_by(|(one, _), (other, _)| one == other);
        paths.iter_mut().for_each(|(_, watchers)| watchers.sort_unstable());
        // Connections may have been opened or closed during the listing.
        let clients = before.into_iter().chain(self.port.clients());
        (shown, clients.map(|client| (client.id, client.session())).collect())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_session_that_is_heard_from_during_a_listing_is_listed_once() {
        let count = 3 * PAGE as i64;
        let mut tracker = SessionTracker::new(1000);
        (0..count).for_each(|session| tracker.insert(session, 5000, None, 0));
        let mut entries = collect(|from| {
            let page = expiry_page(&tracker, from);
            assert!(page.items.len() <= PAGE);
            // The first is listed already, and the last is not yet.
            tracker.touch(0, None, 1000);
            tracker.touch(count - 1, None, 1000);
            page
        });
        keep_latest(&mut entries);
        assert_eq!(group(entries), [(6000, (1..count - 1).collect()), (7000, vec![0, count - 1])]);
    }
}
