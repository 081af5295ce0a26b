//! The rules that make a client learn of a disconnect before its session expires.
//!
//! Source: `docs/spec/failover.md` 5.

use std::collections::BTreeMap;
use std::sync::atomic::Ordering;

use oxkeeper_proto::quorum::{Packet, PacketKind};

use crate::features::Feature;
use crate::net::{ConnId, Kind};
use crate::server::{Process, Server};
use crate::violation::{Rule, Violation};
use crate::world::World;

/// The time that a few messages in a row may take on a healthy network, in µs.
pub(super) const NETWORK_SLACK: u64 = 250_000;

/// The observations of the whole ensemble. Times are true times in µs.
#[derive(Debug, Default)]
pub struct LeaseChecks {
    /// When the expiry of each session was committed, and the generation of the history then.
    expired: BTreeMap<i64, (u64, u64)>,
    /// For each quorum link, [`ProcessLease::apache_elects_at`] of its learner when it was opened.
    apache_elects_at: BTreeMap<ConnId, u64>,
    /// When the servers were last not all in contact.
    divided_at: u64,
    /// When a fault could last have kept a server from hearing another that had not closed its link.
    silent_at: Option<u64>,
    /// When a replaced leader with `oxkeeper.leaderTimeout=0` was last serving.
    replaced_leader_at: u64,
    /// The connections of applications whose close could not have reached the client.
    blocked: BTreeMap<ConnId, BlockedClose>,
}

impl LeaseChecks {
    /// Whether an expiry of the session was committed.
    pub fn has_expired(&self, session: i64) -> bool {
        self.expired.contains_key(&session)
    }
}

#[derive(Debug, Default)]
struct BlockedClose {
    /// When that was last so.
    at: u64,
    /// Whether the servers had lost contact with each other before it began.
    is_second_fault: bool,
}

/// The observations of one process. Times are true times in µs.
#[derive(Debug, Default)]
pub struct ProcessLease {
    /// When it last handled a ping of its leader.
    pub leader_heard_at: u64,
    /// The same before its current step, in which a ping may arrive after the role has ended.
    pub leader_heard_before_step: u64,
    /// When Apache ZooKeeper would have given up a silent leader that this process, or one of the
    /// learners that made it the leader, has left earlier.
    pub apache_elects_at: u64,
    /// The value of [`Process::lease_disconnects`] at the last check.
    disconnects: u64,
}

impl ProcessLease {
    /// The process has left a silent leader. A fifth of `syncLimit` is allowed for clock drift.
    pub fn left_silent_leader(&mut self, sync_limit_us: u64) {
        let at = self.leader_heard_before_step + sync_limit_us * 4 / 5;
        self.apache_elects_at = self.apache_elects_at.max(at);
    }
}

impl Process {
    /// The number of connections that it has closed at the end of their lease.
    pub fn lease_disconnects(&self) -> u64 {
        self.shared.metrics.session_lease_disconnects_total.load(Ordering::Relaxed)
    }
}

/// Whether a packet is a lease probe or the answer to one.
pub fn is_probe(packet: &Packet) -> bool {
    packet.known_kind() == Some(PacketKind::Revalidate)
        && packet.data.as_ref().is_some_and(|data| data.starts_with(&i64::MIN.to_be_bytes()))
}

impl World<'_> {
    /// A follower introduces itself to its leader.
    pub(super) fn follow_introduction(&mut self, server: usize) {
        let Some(process) = &self.servers[server].process else { return };
        if let Some(link) = process.port.leader() {
            self.checks.leases.apache_elects_at.insert(link, process.lease.apache_elects_at);
        }
    }

    /// A leader sends NEWLEADER on `link`. Before it serves, it must learn of that learner's delay.
    pub(super) fn follow_new_leader(&mut self, server: usize, link: ConnId) {
        let at = self.checks.leases.apache_elects_at.remove(&link).unwrap_or(0);
        if let Some(process) = self.servers[server].process.as_mut().filter(|it| !it.seen.serving) {
            process.lease.apache_elects_at = process.lease.apache_elects_at.max(at);
        }
    }

    /// Notes whether a fault is in force that can make a leader seem silent.
    pub(super) fn follow_silence(&mut self) {
        let is_paused = |server: &Server| self.now < server.paused_until.max(server.frozen_until);
        let is_sound =
            (0..self.servers.len()).all(|a| (0..a).all(|b| self.net.lines.is_sound(a, b)));
        if !is_sound
            || self.servers.iter().any(is_paused)
            || self.net.slow > 0
            || self.now < self.net.delayed_until
            || !self.faults.silent.is_empty()
            || self.faults.slow_stream.is_some_and(|link| self.conns.contains_key(&link))
        {
            self.checks.leases.silent_at = Some(self.now);
        }
    }

    /// For how many ms a leader that begins now may delay the expiry of inherited sessions.
    pub(super) fn allowed_expiry_delay_ms(&self) -> u64 {
        if !self.plan.features.has(Feature::LeaderTimeout) {
            return 0;
        }
        let longest = self.plan.sync_limit_us() + self.plan.tick_us();
        let timeout_ms = |at| self.plan.features.failover(at, self.plan.tick_ms).leader_timeout_ms;
        let timeout = 1000 * u64::from((0..self.servers.len()).map(timeout_ms).max().unwrap_or(0));
        // The usual delays of a healthy network can exceed a very short leader timeout.
        let silent_at =
            if timeout < NETWORK_SLACK { Some(self.now) } else { self.checks.leases.silent_at };
        let until = silent_at.map_or(0, |at| at + longest * 5 / 4 + NETWORK_SLACK);
        until.saturating_sub(self.now).min(longest) / 1000
    }

    /// Notes the time of the expiries that have just been committed.
    pub(super) fn follow_expiries(&mut self) {
        let checks = &mut self.checks.clients;
        for session in checks.newly_expired.drain(..) {
            self.checks.leases.expired.entry(session).or_insert((self.now, checks.generation));
        }
    }

    /// Checks that a server does not answer a session that has expired elsewhere.
    ///
    /// A client that has pinged on time since `punctual_since` must be disconnected first. Any other
    /// client may have caused the expiry by its silence, and the server may answer it for the rest
    /// of its lease.
    pub fn check_not_expired(
        &self,
        server: usize,
        session: i64,
        timeout_ms: i32,
        punctual_since: u64,
    ) -> Result<(), Violation> {
        let Some(&(expired_at, generation)) = self.checks.leases.expired.get(&session) else {
            return Ok(());
        };
        let timeout = timeout_ms as u64 * 1000;
        if generation != self.checks.clients.generation
            || self.has_clock_stood(expired_at.saturating_sub(timeout))
            || expired_at.saturating_sub(timeout) < self.checks.leases.replaced_leader_at
        {
            return Ok(());
        }
        let is_punctual = punctual_since + timeout <= expired_at;
        if !is_punctual && self.now <= expired_at + timeout {
            return Ok(());
        }
        Err(Rule::Lease.broken(format!(
            "s{} answers {session:#x}, which expired {} ms ago; its timeout is {timeout_ms} ms",
            server + 1,
            (self.now - expired_at) / 1000
        )))
    }

    /// Whether any monotonic clock has stood still after `since`. No lease can allow for that.
    fn has_clock_stood(&self, since: u64) -> bool {
        self.servers.iter().any(|server| since < server.clock.stood_until())
    }

    /// Whether all servers run, serve in one epoch, and reach each other without delay.
    pub(super) fn are_servers_in_contact(&self) -> bool {
        let mut epochs = self.servers.iter().map(|server| {
            let runs = server.paused_until.max(server.frozen_until) <= self.now;
            let process = server.process.as_ref().filter(|it| runs && it.seen.serving)?;
            Some(process.replica().zab().map(|zab| zab.epoch()))
        });
        epochs.next().flatten().is_some_and(|first| epochs.all(|epoch| epoch == Some(first)))
            && self.faults.silent.is_empty()
            && self.net.delayed_until <= self.now
            && (0..self.servers.len()).all(|a| (0..a).all(|b| self.net.lines.is_sound(a, b)))
    }

    /// Notes which servers have lost contact with each other or with an application.
    pub(super) fn follow_contact(&mut self) {
        for client in self.plan.clients..self.clients.len() {
            let conn = self.clients[client].working();
            let Some(conn) = conn.filter(|conn| self.is_close_blocked(*conn)) else { continue };
            let leases = &mut self.checks.leases;
            let is_second_fault = self.now < leases.divided_at + self.plan.tick_ms * 1000;
            let blocked = leases.blocked.entry(conn).or_default();
            if blocked.at + NETWORK_SLACK < self.now {
                blocked.is_second_fault = is_second_fault;
            }
            blocked.at = self.now;
        }
        if !self.are_servers_in_contact() {
            self.checks.leases.divided_at = self.now;
            if self.has_replaced_leader_without_timeout() {
                self.checks.leases.replaced_leader_at = self.now;
            }
        }
    }

    /// Whether a leader that trusts its connections until `syncLimit` serves after a later one began.
    fn has_replaced_leader_without_timeout(&self) -> bool {
        let newest = self.checks.leaders.keys().next_back().copied();
        let processes = self.servers.iter().filter_map(|server| server.process.as_ref());
        let mut leaders =
            processes.filter(|it| it.seen.leads()).filter_map(|it| it.replica().zab());
        leaders.any(|zab| zab.failover().leader_timeout_ms == 0 && Some(zab.epoch()) < newest)
    }

    /// Whether a server cannot tell a client that it has closed this connection.
    fn is_close_blocked(&self, id: ConnId) -> bool {
        self.conns.get(&id).is_some_and(|conn| {
            let [node, index] = conn.nodes;
            let server = &self.servers[index];
            self.net.lines.is_cut(index, node, Kind::Client)
                || self.now < server.paused_until.max(server.frozen_until)
                || self.faults.silent.contains(&id)
        })
    }

    /// The assumption of `docs/guarantees.md` that does not hold for an expired session whose
    /// client still trusts the connection `conn`, if there is one.
    pub(super) fn broken_assumption(
        &self,
        session: i64,
        timeout: u64,
        conn: ConnId,
    ) -> Option<&'static str> {
        let (expired_at, _) = self.checks.leases.expired.get(&session)?;
        if self.has_clock_stood(expired_at.saturating_sub(timeout)) {
            return Some("lock overlap after a clock stood still");
        }
        if expired_at.saturating_sub(timeout) < self.checks.leases.replaced_leader_at {
            return Some("lock overlap under a replaced leader with leaderTimeout=0");
        }
        let blocked = self.checks.leases.blocked.get(&conn)?;
        (blocked.is_second_fault && self.now <= blocked.at + NETWORK_SLACK)
            .then_some("lock overlap after a second fault kept the disconnect from the client")
    }

    /// Checks that no lease has ended while all servers were healthy and in contact.
    pub(super) fn check_lease_disconnects(&mut self) -> Result<(), Violation> {
        let healthy = self.now - self.checks.leases.divided_at.max(self.faults.disturbed);
        for (index, server) in self.servers.iter_mut().enumerate() {
            let Some(process) = &mut server.process else { continue };
            let count = process.lease_disconnects();
            if std::mem::replace(&mut process.lease.disconnects, count) == count {
                continue;
            }
            self.summary.count_event("lease ended");
            if healthy > self.plan.tick_ms * 1000 + NETWORK_SLACK {
                return Err(Rule::Overload.broken(format!(
                    "nothing was wrong for {} ms, and the lease of s{} has ended",
                    healthy / 1000,
                    index + 1
                )));
            }
        }
        Ok(())
    }
}
