//! The rules that make a client learn of a disconnect before its session expires.
//!
//! Source: `docs/spec/failover.md` 5.

use std::collections::BTreeMap;
use std::sync::atomic::Ordering;

use oxkeeper_proto::quorum::{Packet, PacketKind};

use crate::check::excuses::Excuse;
use crate::check::ledger::Ledger;
use crate::cluster::Cluster;
use crate::features::Feature;
use crate::net::{ConnId, Kind};
use crate::run::Summary;
use crate::server::{Process, Server};
use crate::violation::{Rule, Violation};

/// The time that a few messages in a row may take on a healthy network, in µs.
pub(super) const NETWORK_SLACK: u64 = 250_000;

/// The observations of the whole ensemble. Times are true times in µs.
#[derive(Debug, Default)]
pub struct Leases {
    /// The observations of the last process of each server.
    pub(super) processes: Vec<ProcessLease>,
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

impl Leases {
    /// Creates the check for this many servers.
    pub fn new(servers: usize) -> Leases {
        Leases { processes: vec![ProcessLease::default(); servers], ..Leases::default() }
    }

    /// Forgets the observations of a server's earlier process.
    pub fn process_starts(&mut self, server: usize) {
        self.processes[server] = ProcessLease::default();
    }

    /// Whether an expiry of the session was committed.
    pub fn has_expired(&self, session: i64) -> bool {
        self.expired.contains_key(&session)
    }

    /// A follower introduces itself to its leader.
    pub(super) fn follow_introduction(&mut self, cluster: &Cluster, server: usize) {
        let Some(process) = &cluster.servers[server].process else { return };
        if let Some(link) = process.port.leader() {
            self.apache_elects_at.insert(link, self.processes[server].apache_elects_at);
        }
    }

    /// A leader sends NEWLEADER on `link`. Before it serves, it must learn of that learner's delay.
    pub(super) fn follow_new_leader(&mut self, cluster: &Cluster, server: usize, link: ConnId) {
        let at = self.apache_elects_at.remove(&link).unwrap_or(0);
        if cluster.servers[server].process.as_ref().is_some_and(|it| !it.seen.serving) {
            let own = &mut self.processes[server].apache_elects_at;
            *own = at.max(*own);
        }
    }

    /// Notes whether a fault is in force that can make a leader seem silent.
    pub(super) fn follow_silence(&mut self, cluster: &Cluster) {
        let is_paused =
            |server: &Server| cluster.now < server.paused_until.max(server.frozen_until);
        let is_sound =
            (0..cluster.servers.len()).all(|a| (0..a).all(|b| cluster.net.lines.is_sound(a, b)));
        if !is_sound
            || cluster.servers.iter().any(is_paused)
            || cluster.net.slow > 0
            || cluster.now < cluster.net.delayed_until
            || !cluster.faults.silent.is_empty()
            || cluster.faults.slow_stream.is_some_and(|link| cluster.conns.contains_key(&link))
        {
            self.silent_at = Some(cluster.now);
        }
    }

    /// For how many ms a leader that begins now may delay the expiry of inherited sessions.
    pub(super) fn allowed_expiry_delay_ms(&self, cluster: &Cluster) -> u64 {
        if !cluster.plan.features.has(Feature::LeaderTimeout) {
            return 0;
        }
        let longest = cluster.plan.sync_limit_us() + cluster.plan.tick_us();
        let timeout_ms =
            |at| cluster.plan.features.failover(at, cluster.plan.tick_ms).leader_timeout_ms;
        let timeout =
            1000 * u64::from((0..cluster.servers.len()).map(timeout_ms).max().unwrap_or(0));
        // The usual delays of a healthy network can exceed a very short leader timeout.
        let silent_at = if timeout < NETWORK_SLACK { Some(cluster.now) } else { self.silent_at };
        let until = silent_at.map_or(0, |at| at + longest * 5 / 4 + NETWORK_SLACK);
        until.saturating_sub(cluster.now).min(longest) / 1000
    }

    /// Notes the time of the expiries that have just been committed.
    pub(super) fn follow_expiries(&mut self, cluster: &Cluster, ledger: &mut Ledger) {
        let checks = &mut ledger.clients;
        for session in checks.newly_expired.drain(..) {
            self.expired.entry(session).or_insert((cluster.now, checks.generation));
        }
    }

    /// Checks that a server does not answer a session that has expired elsewhere.
    ///
    /// A client that has pinged on time since `punctual_since` must be disconnected first. Any other
    /// client may have caused the expiry by its silence, and the server may answer it for the rest
    /// of its lease.
    pub fn check_not_expired(
        &self,
        cluster: &Cluster,
        ledger: &Ledger,
        server: usize,
        session: i64,
        timeout_ms: i32,
        punctual_since: u64,
    ) -> Result<(), Violation> {
        let Some(&(expired_at, generation)) = self.expired.get(&session) else {
            return Ok(());
        };
        let timeout = timeout_ms as u64 * 1000;
        let is_unpunctual =
            expired_at < punctual_since + timeout && cluster.now <= expired_at + timeout;
        let excuse = self.excuse_for_expiry(cluster, expired_at.saturating_sub(timeout));
        if generation != ledger.clients.generation
            || ledger.excuses.accept(excuse.or(is_unpunctual.then_some(Excuse::UnpunctualClient)))
        {
            return Ok(());
        }
        Err(Rule::Lease.broken(format!(
            "s{} answers {session:#x}, which expired {} ms ago; its timeout is {timeout_ms} ms",
            server + 1,
            (cluster.now - expired_at) / 1000
        )))
    }

    /// Notes which servers have lost contact with each other or with an application.
    pub(super) fn follow_contact(&mut self, cluster: &Cluster, ledger: &Ledger) {
        for client in cluster.plan.clients..cluster.clients.len() {
            let conn = cluster.clients[client].working();
            let Some(conn) = conn.filter(|conn| is_close_blocked(cluster, *conn)) else { continue };
            let is_second_fault = cluster.now < self.divided_at + cluster.plan.tick_ms * 1000;
            let blocked = self.blocked.entry(conn).or_default();
            if blocked.at + NETWORK_SLACK < cluster.now {
                blocked.is_second_fault = is_second_fault;
            }
            blocked.at = cluster.now;
        }
        if !cluster.are_servers_in_contact() {
            self.divided_at = cluster.now;
            if has_replaced_leader_without_timeout(cluster, ledger) {
                self.replaced_leader_at = cluster.now;
            }
        }
    }

    /// The assumption of `docs/guarantees.md` that does not hold for an expired session whose
    /// client still trusts the connection `conn`, if there is one.
    pub(super) fn broken_assumption(
        &self,
        cluster: &Cluster,
        session: i64,
        timeout: u64,
        conn: ConnId,
    ) -> Option<Excuse> {
        let (expired_at, _) = self.expired.get(&session)?;
        self.excuse_for_expiry(cluster, expired_at.saturating_sub(timeout)).or_else(|| {
            let blocked = self.blocked.get(&conn)?;
            (blocked.is_second_fault && cluster.now <= blocked.at + NETWORK_SLACK)
                .then_some(Excuse::BlockedDisconnect)
        })
    }

    /// The reason for which no lease could cover a session whose timeout began at `since`.
    fn excuse_for_expiry(&self, cluster: &Cluster, since: u64) -> Option<Excuse> {
        if cluster.servers.iter().any(|server| since < server.clock.stood_until()) {
            return Some(Excuse::ClockStood);
        }
        (since < self.replaced_leader_at).then_some(Excuse::NoQuickFailover)
    }

    /// Checks that no lease has ended while all servers were healthy and in contact.
    pub(super) fn check_lease_disconnects(
        &mut self,
        cluster: &Cluster,
        ledger: &Ledger,
        summary: &mut Summary,
    ) -> Result<(), Violation> {
        let healthy = cluster.now - self.divided_at.max(ledger.disturbed_at);
        for (index, server) in cluster.servers.iter().enumerate() {
            let Some(process) = &server.process else { continue };
            let count = process.lease_disconnects();
            if std::mem::replace(&mut self.processes[index].disconnects, count) == count {
                continue;
            }
            summary.count_event("lease ended");
            if ledger.is_overdue(
                cluster.now,
                self.divided_at,
                cluster.plan.tick_us() + NETWORK_SLACK,
            ) {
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

#[derive(Debug, Default)]
struct BlockedClose {
    /// When that was last so.
    at: u64,
    /// Whether the servers had lost contact with each other before it began.
    is_second_fault: bool,
}

/// The observations of one process. Times are true times in µs.
#[derive(Clone, Debug, Default)]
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

/// Whether a leader that trusts its connections until `syncLimit` serves after a later one began.
fn has_replaced_leader_without_timeout(cluster: &Cluster, ledger: &Ledger) -> bool {
    let newest = ledger.leaders.keys().next_back().copied();
    let processes = cluster.servers.iter().filter_map(|server| server.process.as_ref());
    let mut leaders = processes.filter(|it| it.seen.leads()).filter_map(|it| it.replica().zab());
    leaders.any(|zab| zab.failover().leader_timeout_ms == 0 && Some(zab.epoch()) < newest)
}

/// Whether a server cannot tell a client that it has closed this connection.
fn is_close_blocked(cluster: &Cluster, id: ConnId) -> bool {
    cluster.conns.get(&id).is_some_and(|conn| {
        let [node, index] = conn.nodes;
        let server = &cluster.servers[index];
        cluster.net.lines.is_cut(index, node, Kind::Client)
            || cluster.now < server.paused_until.max(server.frozen_until)
            || cluster.faults.silent.contains(&id)
    })
}
