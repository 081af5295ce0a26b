//! Remembers which subtrees and sessions have grown since the memory became low.
//!
//! Growth tells a leak from a large but steady application, which size alone does not.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use oxkeeper_proto::{SessionId, Zxid};

use super::subtree_of;

/// The name of the account for the top-level znodes that are newer than the ledger, with all that
/// is below them. It is the name of the root.
pub const NEW_SUBTREES: &str = "";
/// Maximum number of accounts of each kind. A full table forgets its smaller half.
const MAX_ACCOUNTS: usize = 2048;
/// Top-level znodes share an account if this many bytes of their names are equal.
const MAX_NAME_BYTES: usize = 255;
/// Growth is traced through this many levels below a top-level znode.
const MAX_LEVELS: usize = 8;

#[derive(Debug, Default)]
struct Account {
    /// The growth since the subtree was smallest.
    bytes: i64,
    /// The highest value of `bytes`.
    peak: i64,
    /// For each level below the top-level znode, the path that has grown most, and by how much more
    /// than all others together. This is Boyer and Moore's majority vote.
    leaders: Vec<(String, i64)>,
}

impl Account {
    fn vote(&mut self, path: &str, bytes: i64) {
        let ends = path.match_indices('/').map(|(at, _)| at).chain([path.len()]).skip(2);
        let mut prefixes = ends.take_while(|end| *end <= MAX_NAME_BYTES).map(|end| &path[..end]);
        for level in 0..MAX_LEVELS {
            let prefix = prefixes.next();
            if self.leaders.len() == level {
                let Some(prefix) = prefix else { return };
                self.leaders.push((prefix.to_owned(), 0));
            }
            let (leader, lead) = &mut self.leaders[level];
            *lead += if prefix == Some(leader.as_str()) { bytes } else { -bytes };
            if let Some(prefix) = prefix
                && *lead < 0
                && 0 < bytes
            {
                (*leader, *lead) = (prefix.to_owned(), bytes.min(-*lead));
            }
        }
    }
}

/// The growth of the state in bytes, by subtree and by session.
#[derive(Debug)]
pub struct Ledger {
    since: Zxid,
    subtrees: BTreeMap<Box<str>, Account>,
    /// A session is charged only for taking a subtree above its peak. Otherwise the producer of a
    /// steady queue would look like a leak.
    writers: BTreeMap<SessionId, i64>,
    /// The zxid at which each session that is newer than the ledger began.
    new_sessions: BTreeMap<SessionId, Zxid>,
    /// See [`Ledger::take_charges`].
    charges: Vec<(SessionId, i64)>,
    total: i64,
    has_adopted: bool,
}

fn key(name: &str) -> &str {
    &name[..name.floor_char_boundary(MAX_NAME_BYTES)]
}

fn largest<K>(accounts: impl Iterator<Item = (K, i64)>, count: usize) -> Vec<(K, i64)> {
    let mut all: Vec<_> = accounts.filter(|(_, bytes)| *bytes > 0).collect();
    all.sort_by_key(|(_, bytes)| Reverse(*bytes));
    all.truncate(count);
    all
}

fn forget_smaller_half<K: Ord, V>(accounts: &mut BTreeMap<K, V>, bytes: impl Fn(&V) -> i64) {
    if MAX_ACCOUNTS <= accounts.len() {
        let mut all = Vec::from_iter(std::mem::take(accounts));
        all.sort_by_key(|(_, account)| bytes(account));
        accounts.extend(all.drain(MAX_ACCOUNTS / 2..));
    }
}

impl Ledger {
    pub(super) fn new(since: Zxid) -> Ledger {
        let (subtrees, writers, new_sessions, charges) = Default::default();
        Ledger { since, subtrees, writers, new_sessions, charges, total: 0, has_adopted: false }
    }

    /// The growth below the top-level znode with this name.
    pub fn of_subtree(&self, name: &str) -> i64 {
        self.subtrees.get(key(name)).map_or(0, |account| account.bytes)
    }

    /// The deepest path that explains most of the growth below the top-level znode with this name.
    pub fn deepest_path(&self, name: &str) -> String {
        let deeper = self.subtrees.get(key(name)).and_then(|account| {
            account.leaders.iter().take_while(|(_, lead)| account.bytes / 2 < *lead).last()
        });
        deeper.map_or_else(|| format!("/{name}"), |(path, _)| path.clone())
    }

    /// The growth of the whole tree.
    pub fn total(&self) -> i64 {
        self.total
    }

    /// Returns the growth that each session has caused since the last call, also if it has ended.
    pub fn take_charges(&mut self) -> Vec<(SessionId, i64)> {
        std::mem::take(&mut self.charges)
    }

    /// Whether [`Self::take_charges`] would return any.
    pub fn has_charges(&self) -> bool {
        !self.charges.is_empty()
    }

    /// The growth that a session has caused. Others may have deleted its znodes, so it is limited
    /// to the growth of the whole tree.
    pub fn of_writer(&self, session: SessionId) -> i64 {
        self.writers.get(&session).map_or(0, |bytes| self.total.min(*bytes))
    }

    /// The `count` subtrees that have grown most, largest first.
    pub fn largest_subtrees(&self, count: usize) -> Vec<(&str, i64)> {
        largest(self.subtrees.iter().map(|(name, account)| (&**name, account.bytes)), count)
    }

    /// The `count` sessions that have caused the most growth, largest first.
    pub fn largest_writers(&self, count: usize) -> Vec<(SessionId, i64)> {
        largest(self.writers.iter().map(|(id, bytes)| (*id, self.total.min(*bytes))), count)
    }

    /// Whether [`Self::adopt`] was called. From then on, this ledger sees all that the others see.
    pub fn has_adopted(&self) -> bool {
        self.has_adopted
    }

    /// Takes over the accounts of another member, which may have seen more of the growth.
    pub fn adopt(&mut self, subtrees: &[(String, i64)], writers: &[(SessionId, i64)]) {
        self.has_adopted = true;
        for (name, bytes) in subtrees {
            self.add(name, (bytes - self.of_subtree(name)).max(0));
        }
        for &(session, bytes) in writers {
            self.writers.insert(session, bytes.max(self.of_writer(session)));
            self.total = self.total.max(bytes);
        }
    }

    /// Records a change at `path`, whose top-level znode was created at `czxid`.
    pub(super) fn record(&mut self, path: &str, czxid: Option<i64>, writer: SessionId, bytes: i64) {
        let name = subtree_of(path);
        self.total = (self.total + bytes).max(0);
        let mut above_peak = self.add(name, bytes);
        if let Some(account) = self.subtrees.get_mut(key(name)) {
            account.vote(path, bytes);
        }
        if czxid.is_some_and(|czxid| self.since.0 < czxid) {
            above_peak = above_peak.min(self.add(NEW_SUBTREES, bytes));
        }
        if above_peak > 0 {
            forget_smaller_half(&mut self.writers, |bytes| *bytes);
            *self.writers.entry(writer).or_default() += above_peak;
            match self.charges.last_mut() {
                Some((last, charged)) if *last == writer => *charged += above_peak,
                _ => self.charges.push((writer, above_peak)),
            }
        }
    }

    /// The zxid at which a session began, if it is newer than the ledger.
    pub fn beginning_of(&self, session: SessionId) -> Option<Zxid> {
        self.new_sessions.get(&session).copied()
    }

    pub(crate) fn note_new_session(&mut self, session: SessionId, zxid: Zxid) {
        self.new_sessions.insert(session, zxid);
    }

    pub(crate) fn forget_writer(&mut self, session: SessionId) {
        self.new_sessions.remove(&session);
        self.writers.remove(&session);
    }

    /// Changes an account, and returns by how much its peak has risen.
    fn add(&mut self, name: &str, bytes: i64) -> i64 {
        if bytes > 0 && !self.subtrees.contains_key(key(name)) {
            forget_smaller_half(&mut self.subtrees, |account| account.bytes);
            self.subtrees.insert(key(name).into(), Account::default());
        }
        let Some(account) = self.subtrees.get_mut(key(name)) else { return 0 };
        account.bytes = (account.bytes + bytes).max(0);
        let above_peak = (account.bytes - account.peak).max(0);
        account.peak += above_peak;
        above_peak
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_producer_of_a_steady_queue_does_not_grow() {
        let mut ledger = Ledger::new(Zxid(5));
        for _ in 0..100 {
            ledger.record("/queue", Some(1), 1, 100);
            ledger.record("/queue", Some(1), 2, -100);
            ledger.record("/leak", Some(2), 3, 10);
        }
        assert_eq!(ledger.largest_subtrees(9), [("leak", 1000)]);
        assert_eq!(ledger.largest_writers(9), [(3, 1000), (1, 100)]);
    }

    #[test]
    fn the_deepest_path_that_explains_the_growth_is_named() {
        let mut ledger = Ledger::new(Zxid(5));
        for n in 0..100 {
            ledger.record("/apps/billing/queue", Some(1), 1, 30);
            ledger.record(&format!("/apps/reports/jobs/{n}"), Some(1), 2, 100);
            ledger.record("/apps/billing/queue", Some(1), 1, -30);
        }
        assert_eq!(ledger.deepest_path("apps"), "/apps/reports/jobs");
        (0..100).for_each(|n| ledger.record(&format!("/apps/{n}"), Some(1), 3, 100));
        assert_eq!(ledger.deepest_path("apps"), "/apps");
    }

    #[test]
    fn endless_new_subtrees_add_up_and_do_not_displace_a_large_one() {
        let mut ledger = Ledger::new(Zxid(5));
        ledger.record("/leak", Some(1), 1, 500);
        (10..10_010).for_each(|n| ledger.record(&format!("/{n}"), Some(n), n, 1));
        assert_eq!(ledger.largest_subtrees(2), [(NEW_SUBTREES, 10_000), ("leak", 500)]);
        assert!(ledger.subtrees.len().max(ledger.writers.len()) <= MAX_ACCOUNTS);
    }
}
