//! Keeps an account of the sessions that each host has created on this server since the memory became
//! low. Source: `docs/spec/guard.md` 4.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::net::IpAddr;

use oxkeeper_proto::SessionId;

#[derive(Debug)]
struct NewSession {
    host: IpAddr,
    /// Whether the memory was already short at its creation.
    is_late: bool,
    /// The part of its growth that counts for its host.
    charged: i64,
}

#[derive(Debug, Default)]
struct Host {
    sessions: usize,
    /// The allowances that its sessions have used, including the ended ones, in bytes.
    charged: i64,
}

/// The new sessions of each host.
#[derive(Debug, Default)]
pub struct Hosts {
    /// The number of all sessions when the counting began.
    earlier_sessions: usize,
    sessions: BTreeMap<SessionId, NewSession>,
    /// The session that is checked next for its end.
    next_checked: SessionId,
    hosts: BTreeMap<IpAddr, Host>,
}

impl Hosts {
    pub fn new(earlier_sessions: usize) -> Hosts {
        Hosts { earlier_sessions, ..Hosts::default() }
    }

    /// Counts a session, unless it is counted already.
    pub fn add(&mut self, session: SessionId, host: IpAddr, is_late: bool) {
        if let Entry::Vacant(entry) = self.sessions.entry(session) {
            entry.insert(NewSession { host, is_late, charged: 0 });
            self.hosts.entry(host).or_default().sessions += 1;
        }
    }

    /// Charges the growth of a new session to its host, up to one `allowance`. Hosts are shared, so
    /// a single culprit must not use up the account.
    pub fn charge(&mut self, session: SessionId, bytes: i64, allowance: i64) {
        let Some(session) = self.sessions.get_mut(&session) else { return };
        let bytes = bytes.min(allowance - session.charged).max(0);
        session.charged += bytes;
        self.hosts.entry(session.host).or_default().charged += bytes;
    }

    /// Gives all hosts their allowances back, so that they do not pay in a later shortage.
    pub fn end_shortage(&mut self) {
        self.sessions.values_mut().for_each(|it| (it.is_late, it.charged) = (false, 0));
        self.hosts.values_mut().for_each(|it| it.charged = 0);
        self.hosts.retain(|_, it| 0 < it.sessions);
    }

    /// The bytes that the new sessions of a host have added to the tree.
    pub fn charged(&self, host: IpAddr) -> i64 {
        self.hosts.get(&host).map_or(0, |it| it.charged)
    }

    /// The host of a session that began while the memory was short.
    pub fn of_late_session(&self, session: SessionId) -> Option<IpAddr> {
        self.sessions.get(&session).filter(|it| it.is_late).map(|it| it.host)
    }

    /// The number of a host's new sessions, while `all_sessions` exist. Sessions that have
    /// only replaced earlier ones do not count.
    pub fn new_sessions(&self, host: IpAddr, all_sessions: usize) -> usize {
        let count = self.hosts.get(&host).map_or(0, |it| it.sessions);
        count.min(all_sessions.saturating_sub(self.earlier_sessions))
    }

    pub fn iter(&self) -> impl Iterator<Item = IpAddr> {
        self.hosts.keys().copied()
    }

    /// Checks up to `count` sessions, and forgets those that have ended.
    pub fn forget_ended(&mut self, count: usize, exists: impl Fn(SessionId) -> bool) {
        let (next, all) = (self.next_checked, &self.sessions);
        let checked = all.range(next..).chain(all.range(..next)).take(count).map(|(id, _)| *id);
        for id in Vec::from_iter(checked) {
            self.next_checked = id.wrapping_add(1);
            if !exists(id)
                && let Some(ended) = self.sessions.remove(&id)
                && let Some(host) = self.hosts.get_mut(&ended.host)
            {
                host.sessions -= 1;
                if host.sessions == 0 && host.charged == 0 {
                    self.hosts.remove(&ended.host);
                }
            }
        }
    }
}
