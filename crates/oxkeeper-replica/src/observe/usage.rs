//! Counts what each client host asks of this server, in a fixed amount of memory.
//!
//! A request changes only the statistics of its own connection. The connection adds their growth
//! to its host in [`Client::report_usage`](crate::Client::report_usage): when it ends, and when the
//! driver asks, which it does every few seconds and before it shows the hosts. The numbers of
//! ephemerals and watches are kept by the state and the watch table.

mod heaviest;

use std::collections::VecDeque;
use std::hash::BuildHasher;
use std::net::{IpAddr, SocketAddr};

use foldhash::fast::FixedState;
use oxkeeper_proto::{ErrorCode, SessionId};
use parking_lot::Mutex;

pub use self::heaviest::Heaviest;

/// Maximum number of hosts that are counted separately.
const MAX_HOSTS: usize = 2048;
/// Maximum number of pairs of a writer and a path whose notifications are counted.
const MAX_HERDS: usize = 1024;
/// The number of closed connections that have written, and whose addresses are remembered.
const MAX_CLOSED_WRITERS: usize = 1024;
/// A longer path of a herd is cut, and ends with `...`.
const MAX_PATH_BYTES: usize = 512;
/// In deciding which hosts to keep, this many bytes weigh as much as one request.
const BYTES_PER_REQUEST: u64 = 1024;
/// A change is counted as a herd if it notifies at least this many of the server's clients.
pub(crate) const MIN_HERD: u64 = 2;

/// Returns the name of an error code, such as `NoNode`, or else its number.
pub fn error_name(code: i32) -> String {
    ErrorCode::from_code(code).map_or_else(|| code.to_string(), |known| format!("{known:?}"))
}

/// The number of failed requests for each error code.
///
/// `exists` on a missing znode is an answer, not a failure. A multi fails once, with its cause.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Failures(Vec<(i32, u64)>);

impl Failures {
    /// The codes that have occurred, with their counts.
    pub fn iter(&self) -> impl Iterator<Item = (i32, u64)> + '_ {
        self.0.iter().copied()
    }

    /// The number of all failed requests.
    pub fn total(&self) -> u64 {
        self.iter().map(|(_, count)| count).sum()
    }

    fn of(&self, code: i32) -> u64 {
        self.iter().find(|(known, _)| *known == code).map_or(0, |(_, count)| count)
    }

    pub(crate) fn add(&mut self, code: i32, count: u64) {
        // A leader can send any number, and the list must stay short. -1 is ZooKeeper's SystemError.
        let code = ErrorCode::from_code(code).map_or(-1, ErrorCode::code);
        match self.0.iter_mut().find(|(known, _)| *known == code) {
            Some((_, sum)) => *sum += count,
            None if count > 0 => self.0.push((code, count)),
            None => {}
        }
    }
}

/// The traffic of one connection or host.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Traffic {
    /// Requests of all kinds, including handshakes, pings and syncs.
    pub requests: u64,
    /// Reads.
    pub reads: u64,
    /// Bytes of the replies to reads.
    pub read_bytes: u64,
    /// Writes.
    pub writes: u64,
    /// Bytes of the write requests.
    pub written_bytes: u64,
    /// Sessions that were opened or resumed.
    pub connects: u64,
    /// Requests that were answered with an error.
    pub failures: Failures,
}

impl Traffic {
    fn weight(&self) -> u64 {
        self.requests + (self.read_bytes + self.written_bytes) / BYTES_PER_REQUEST
    }

    fn add_growth(&mut self, before: &Traffic, now: &Traffic) {
        self.requests += now.requests - before.requests;
        self.reads += now.reads - before.reads;
        self.read_bytes += now.read_bytes - before.read_bytes;
        self.writes += now.writes - before.writes;
        self.written_bytes += now.written_bytes - before.written_bytes;
        self.connects += now.connects - before.connects;
        for (code, count) in now.failures.iter() {
            self.failures.add(code, count - before.failures.of(code));
        }
    }
}

/// The notifications about one path that one session has caused among this server's clients.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Herd {
    /// The session that made the changes, on any server. It is 0 for the ensemble's own deletions.
    pub writer: SessionId,
    /// The path that the notifications name.
    pub path: String,
    /// The number of notifications.
    pub notifications: u64,
}

/// The counters of one server since its start. No other lock is taken while one of these is held.
#[derive(Debug)]
pub struct Usage {
    hosts: Mutex<Heaviest<IpAddr, Traffic>>,
    /// The key is a hash of the writer and the path, so that counting copies no path.
    herds: Mutex<Heaviest<u64, Herd>>,
    closed_writers: Mutex<VecDeque<(SessionId, SocketAddr)>>,
    failures: Mutex<Failures>,
    hasher: FixedState,
}

impl Usage {
    /// Creates empty counters. Clients must not know the hash `seed`.
    pub(crate) fn new(seed: u64) -> Usage {
        Usage {
            hosts: Mutex::new(Heaviest::new(MAX_HOSTS, seed)),
            herds: Mutex::new(Heaviest::new(MAX_HERDS, seed)),
            closed_writers: Mutex::default(),
            failures: Mutex::default(),
            hasher: FixedState::with_seed(seed),
        }
    }

    /// The failed requests of all clients.
    pub fn failures(&self) -> Failures {
        self.failures.lock().clone()
    }

    /// The traffic that connections have reported for the busiest hosts.
    pub fn hosts(&self) -> Heaviest<IpAddr, Traffic> {
        self.hosts.lock().clone()
    }

    /// The changes that have caused the most notifications.
    pub fn herds(&self) -> Heaviest<u64, Herd> {
        self.herds.lock().clone()
    }

    /// The last closed connections that have written. They give a [`Herd::writer`] its address.
    pub fn closed_writers(&self) -> Vec<(SessionId, SocketAddr)> {
        self.closed_writers.lock().iter().copied().collect()
    }

    /// Lets past traffic count less in deciding what to keep. Call it every few seconds.
    pub fn age(&self) {
        self.hosts.lock().age();
        self.herds.lock().age();
    }

    pub(crate) fn add_failures(&self, code: i32, count: u64) {
        self.failures.lock().add(code, count);
    }

    /// Adds the growth of one connection's traffic to its host.
    pub(crate) fn add_traffic(&self, host: IpAddr, before: &Traffic, now: &Traffic) {
        self.hosts.lock().add(host, now.weight() - before.weight()).add_growth(before, now);
    }

    pub(crate) fn add_closed_writer(&self, session: SessionId, address: SocketAddr) {
        let mut writers = self.closed_writers.lock();
        if writers.len() == MAX_CLOSED_WRITERS {
            writers.pop_front();
        }
        writers.push_back((session, address));
    }

    pub(crate) fn add_herd(&self, writer: SessionId, path: &str, notifications: u64) {
        let mut herds = self.herds.lock();
        let herd = herds.add(self.hasher.hash_one((writer, path)), notifications);
        if herd.notifications == 0 {
            let end = (0..=path.len().min(MAX_PATH_BYTES)).rfind(|end| path.is_char_boundary(*end));
            let kept = &path[..end.unwrap_or(0)];
            herd.path = [kept, if kept.len() < path.len() { "..." } else { "" }].concat();
            herd.writer = writer;
        }
        herd.notifications += notifications;
    }
}
