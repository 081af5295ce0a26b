//! Counts the busiest of any number of paths in a table of fixed size.
//!
//! This is the Space-Saving algorithm (Metwally, Agrawal and El Abbadi, 2005). A new path replaces
//! the one with the smallest count, and inherits that count as its possible error. A path with more
//! than one in [`MAX_PATHS`] of all samples is therefore always in the table. The sessions of each
//! path are counted in the same way.

use std::cmp::Reverse;
use std::collections::BTreeSet;
use std::net::SocketAddr;

use oxkeeper_proto::SessionId;

use super::Sample;
use crate::Map;

/// The number of paths that a table has room for.
pub const MAX_PATHS: usize = 1024;
/// The number of sessions that are counted for each path.
const COUNTED_CLIENTS: usize = 32;
/// The number of sessions that are reported for each path.
const REPORTED_CLIENTS: usize = 5;

/// The estimated traffic of one path. All figures but `requests` and `overcount` cover the time
/// since the path last entered the table.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct HotPath {
    /// The path, with `*` for the parts in which sequential siblings differ.
    pub path: String,
    /// The sum of `reads`, `writes` and `overcount`.
    pub requests: u64,
    /// The part of `requests` that may belong to other paths, which this one has replaced.
    pub overcount: u64,
    /// The number of reads, syncs and operations on watches.
    pub reads: u64,
    /// The number of writes, and of checks in a multi.
    pub writes: u64,
    /// Bytes of the data, names and stats that the reads have returned.
    pub read_bytes: u64,
    /// Bytes of the write requests.
    pub written_bytes: u64,
    /// The busiest sessions, the busiest first.
    pub clients: Vec<HotClient>,
}

/// The requests of one session on one path.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct HotClient {
    /// The session.
    pub session: SessionId,
    /// The address of its latest connection.
    pub address: SocketAddr,
    /// Its requests since it was last among the counted sessions, so none of another session.
    pub requests: u64,
    /// The count of the session that it has replaced.
    inherited: u64,
}

impl HotPath {
    fn add(&mut self, sample: &Sample) {
        let Sample { session, address, weight, .. } = *sample;
        let (count, bytes) = match sample.is_write {
            true => (&mut self.writes, &mut self.written_bytes),
            false => (&mut self.reads, &mut self.read_bytes),
        };
        *count += weight;
        *bytes = bytes.saturating_add(sample.bytes.saturating_mul(weight));
        self.requests += weight;

        let new = HotClient { session, address, requests: weight, inherited: 0 };
        let count = |client: &HotClient| client.requests + client.inherited;
        if let Some(known) = self.clients.iter_mut().find(|client| client.session == session) {
            (known.address, known.requests) = (address, known.requests + weight);
        } else if self.clients.len() < COUNTED_CLIENTS {
            self.clients.push(new);
        } else if let Some(least) = self.clients.iter_mut().min_by_key(|client| count(client)) {
            *least = HotClient { inherited: count(least), ..new };
        }
    }
}

/// The counts of one sampling.
#[derive(Debug, Default)]
pub(super) struct Table {
    /// The operations on all paths, including those that are no longer in the table.
    pub requests: u64,
    entries: Vec<HotPath>,
    /// The index of each path in `entries`.
    by_path: Map<String, usize>,
    /// The `requests` and the index of each entry.
    by_count: BTreeSet<(u64, usize)>,
}

impl Table {
    /// Counts a sample under `path`.
    pub fn add(&mut self, path: &str, sample: &Sample) {
        self.requests += sample.weight;
        let index = self.by_path.get(path).copied().unwrap_or_else(|| self.insert(path));
        let entry = &mut self.entries[index];
        self.by_count.remove(&(entry.requests, index));
        entry.add(sample);
        self.by_count.insert((entry.requests, index));
    }

    /// Gives `path` a free entry or the one with the smallest count, and returns its index.
    fn insert(&mut self, path: &str) -> usize {
        let mut new = HotPath { path: path.to_owned(), ..HotPath::default() };
        let index = match self.by_count.first() {
            Some(&(least, index)) if self.entries.len() == MAX_PATHS => {
                (new.requests, new.overcount) = (least, least);
                self.by_path.remove(&std::mem::replace(&mut self.entries[index], new).path);
                index
            }
            _ => {
                self.entries.push(new);
                self.entries.len() - 1
            }
        };
        self.by_path.insert(path.to_owned(), index);
        index
    }

    /// Returns the `limit` paths with the most requests.
    pub fn busiest(self, limit: usize) -> Vec<HotPath> {
        let mut paths = self.entries;
        let key = |it: &HotPath| (Reverse(it.requests), it.overcount);
        paths.sort_unstable_by(|a, b| key(a).cmp(&key(b)).then_with(|| a.path.cmp(&b.path)));
        paths.truncate(limit);
        for HotPath { clients, .. } in &mut paths {
            clients.sort_unstable_by_key(|client| (Reverse(client.requests), client.session));
            clients.truncate(REPORTED_CLIENTS);
        }
        paths
    }
}
