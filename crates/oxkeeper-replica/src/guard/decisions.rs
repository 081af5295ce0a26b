//! Adds the accounts of hosts and of log space to a write or a new session, and applies the rules.

use std::net::IpAddr;

use oxkeeper_proto::{SessionId, Zxid};
use oxkeeper_state::memory::rules::{self, Resource, Verdict, Writer};
use oxkeeper_state::prepare::Growth;

use super::Level;
use super::allowances::Spender;
use super::hosts::Hosts;
use super::levels::Guarding;

/// A write that is about to be proposed or forwarded, with the figures of the state.
#[derive(Clone, Copy, Debug)]
pub struct Write<'a> {
    pub session: SessionId,
    /// The client's address, unless a learner has forwarded the write.
    pub host: Option<IpAddr>,
    pub op: i32,
    /// The bytes of the request.
    pub len: usize,
    pub growth: &'a Growth,
    /// The zxid at which the session began, if another member has created it since the memory
    /// became low.
    pub began_elsewhere: Option<Zxid>,
    /// The growth of this session since the memory became low.
    pub grown: i64,
    /// The growth of all sessions since then.
    pub all_grown: i64,
    /// The live bytes of the state.
    pub state_bytes: i64,
}

impl Guarding {
    /// Whether any write can be refused.
    #[inline]
    pub fn judges_writes(&self) -> bool {
        self.levels.are_short()
    }

    /// Whether new sessions are counted.
    pub fn judges_sessions(&self) -> bool {
        self.hosts.is_some() || self.levels.are_short()
    }

    /// Returns the verdict on a write, unless it passes.
    pub fn judge_write(&mut self, write: Write<'_>, now_ms: u64) -> Option<Verdict> {
        let Write { session, host, len, growth, .. } = write;
        // A leak must not escape its host's account by resuming its sessions on another member.
        if let (Some(host), Some(hosts), Some(since)) = (host, &mut self.hosts, self.short_since)
            && write.began_elsewhere > Some(since)
        {
            hosts.add(session, host, true);
        }
        let pays = rules::takes_log_allowance(&self.levels, write.op, growth);
        let spender = Spender::Session(session);
        let of_host = |hosts: &Hosts| Some(hosts.charged(hosts.of_late_session(session)?));
        let host_grown = self.hosts.as_ref().and_then(of_host);
        let writer = Writer {
            grown: write.grown,
            host_grown: host_grown.map(|bytes| bytes.min(write.all_grown)),
            may_log: !pays || self.allowances.covers(spender, len, now_ms),
            is_forwarded: host.is_none(),
        };
        let verdict = rules::judge_write(&self.levels, write.state_bytes, writer, len, growth);
        if verdict.is_none() && pays {
            self.allowances.spend(spender, len, now_ms);
        }
        verdict
    }

    /// Returns the resource that `host` lacks for another session, if any, while the server has
    /// this many `sessions`. A local session takes no log space.
    pub fn judge_session(
        &mut self,
        host: IpAddr,
        is_local: bool,
        sessions: usize,
        now_ms: u64,
    ) -> Option<Resource> {
        let count = self.hosts.as_ref().map_or(0, |hosts| hosts.new_sessions(host, sessions));
        if rules::has_too_many_sessions(&self.levels, self.state_bytes, count) {
            return Some(Resource::Memory);
        }
        if Level::Short <= self.levels.disk && !is_local {
            if !self.allowances.covers(Spender::Host(host), 0, now_ms) {
                return Some(Resource::Disk);
            }
            self.allowances.spend(Spender::Host(host), 0, now_ms);
        }
        None
    }

    /// Counts a new session for its host.
    pub fn add_session(&mut self, session: SessionId, host: IpAddr) {
        if let Some(hosts) = &mut self.hosts {
            hosts.add(session, host, Level::Short <= self.levels.memory);
        }
    }

    /// Charges the growth of new sessions to their hosts.
    pub fn charge_hosts(&mut self, charges: impl IntoIterator<Item = (SessionId, i64)>) {
        if let Some(hosts) = &mut self.hosts {
            for (session, bytes) in charges {
                hosts.charge(session, bytes, self.levels.thresholds.allowance());
            }
        }
    }

    /// Checks up to `count` of the hosts' sessions for their end.
    pub fn forget_ended_sessions(&mut self, count: usize, exists: impl Fn(SessionId) -> bool) {
        if let Some(hosts) = &mut self.hosts {
            hosts.forget_ended(count, exists);
        }
    }
}
