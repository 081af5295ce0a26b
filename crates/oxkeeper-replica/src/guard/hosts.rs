//! Counts the sessions that each host has created on this server since the memory became low.
//!
//! Source: `docs/spec/guard.md` 4.

use std::collections::{BTreeMap, VecDeque};
use std::net::IpAddr;

use oxkeeper_proto::SessionId;
use oxkeeper_state::memory::{CONNECTION_BYTES, SESSION_BYTES};

/// A session counts with a connection, because its client may resume it at any time.
const BYTES: i64 = (SESSION_BYTES + CONNECTION_BYTES) as i64;
/// Every host may grow by this many bytes, so that an operator can always connect and clean up.
pub const MIN_SHARE: i64 = 32 * BYTES;

/// The new sessions of each host.
#[derive(Debug, Default)]
pub struct Hosts {
    /// The number of all sessions when the counting began.
    earlier_sessions: usize,
    /// The counted sessions, in the order in which they are checked for their end.
    sessions: VecDeque<(SessionId, IpAddr)>,
    counts: BTreeMap<IpAddr, usize>,
}

impl Hosts {
    pub fn new(earlier_sessions: usize) -> Hosts {
        Hosts { earlier_sessions, ..Hosts::default() }
    }

    pub fn add(&mut self, session: SessionId, host: IpAddr) {
        self.sessions.push_back((session, host));
        *self.counts.entry(host).or_default() += 1;
    }

    /// The growth of a host in bytes, while `all_sessions` exist. Sessions that have only replaced
    /// earlier ones do not count.
    pub fn growth(&self, host: IpAddr, all_sessions: usize) -> i64 {
        let count = self.counts.get(&host).copied().unwrap_or(0);
        count.min(all_sessions.saturating_sub(self.earlier_sessions)) as i64 * BYTES
    }

    pub fn iter(&self) -> impl Iterator<Item = IpAddr> {
        self.counts.keys().copied()
    }

    /// Checks up to `count` sessions, and forgets those that have ended.
    pub fn forget_ended(&mut self, count: usize, exists: impl Fn(SessionId) -> bool) {
        for _ in 0..count.min(self.sessions.len()) {
            let Some((session, host)) = self.sessions.pop_front() else { return };
            if exists(session) {
                self.sessions.push_back((session, host));
            } else if let Some(count @ 2..) = self.counts.remove(&host) {
                self.counts.insert(host, count - 1);
            }
        }
    }
}
