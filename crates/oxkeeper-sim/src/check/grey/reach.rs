//! A well-behaved client that could reach a working quorum throughout does not expire.
//!
//! A working quorum is one whose members run, have healthy disks, and have sound lines to each other
//! and to the client. The rule does not ask whether they have elected a leader, or which members
//! the client uses. It covers clients that try all members in turn, and after a short
//! [pause](super::pause) of the leader also those that stay with one member.

use std::collections::BTreeMap;

use oxkeeper_proto::ServerId;

use crate::check::grey::pause::Pauses;
use crate::check::leases::{Leases, NETWORK_SLACK};
use crate::check::ledger::Ledger;
use crate::clients::SimClient;
use crate::clients::session::Purpose;
use crate::cluster::Cluster;
use crate::features::Feature;
use crate::grey::plan::Activity;
use crate::net::Kind;
use crate::violation::{Rule, Violation};

/// A client may wait for faulty members for this part of its timeout. It then still has time for a
/// healthy one, although it leaves a silent member only after two thirds.
const LOST_PART: u64 = 8;

/// The observations for this rule. Times are in µs.
#[derive(Debug, Default)]
pub(super) struct Reach {
    /// For each client, its session and since when it could reach a working quorum.
    since: BTreeMap<usize, (i64, u64)>,
    /// The sessions whose expiry a leader has proposed in spite of the rule. A leader that is cut off
    /// may do that, as long as the proposal is never committed.
    wronged: BTreeMap<i64, Violation>,
}

impl Reach {
    /// Notes which clients can reach a working quorum now.
    pub(super) fn follow_reach(&mut self, cluster: &Cluster, ledger: &Ledger) {
        let clients = cluster.bystanders(Activity::Roaming);
        if clients.is_empty() {
            return;
        }
        let working = working_members(cluster);
        for index in clients {
            let client = &cluster.clients[index];
            let session = client.session.id;
            let can_reach = session != 0 && can_reach(cluster, ledger, client, &working);
            let since = self.since.entry(index).or_insert((session, cluster.now));
            if since.0 != session || !can_reach {
                *since = (session, cluster.now);
            }
        }
    }

    /// Whether the rule covers the session of this client now.
    pub(super) fn is_in_reach(&self, cluster: &Cluster, pauses: &Pauses, client: usize) -> bool {
        let (session, timeout) =
            (cluster.clients[client].session.id, cluster.clients[client].timeout_us());
        let is_after_pause = pauses.protects(session);
        // A fast clock makes the timeout shorter, and a slow one longer.
        let window = timeout * 10 / 9 + cluster.plan.tick_us();
        let since = self.since.get(&client);
        is_after_pause
            || since.is_some_and(|(id, since)| *id == session && since + window < cluster.now)
    }

    /// Notes that `leader` has proposed the expiry of a session.
    pub(super) fn follow_expiry_in_reach(
        &mut self,
        cluster: &Cluster,
        pauses: &Pauses,
        leader: usize,
        session: i64,
    ) {
        self.wronged.remove(&session);
        let Some(index) = cluster.clients.iter().position(|it| it.session.id == session) else {
            return;
        };
        if self.is_in_reach(cluster, pauses, index) {
            let violation = Rule::ReachableQuorum.broken(format!(
                "s{} lets {session:#x} expire at {} ms, although client {index} could reach a \
                 working quorum throughout; its timeout is {} ms",
                leader + 1,
                cluster.now / 1000,
                cluster.clients[index].timeout_us() / 1000
            ));
            self.wronged.insert(session, violation);
        }
    }

    /// Checks that no such expiry was committed.
    pub(super) fn check_reach(&self, leases: &Leases) -> Result<(), Violation> {
        let mut wronged = self.wronged.iter();
        let committed = wronged.find(|(session, _)| leases.has_expired(**session));
        committed.map_or(Ok(()), |(_, violation)| Err(violation.clone()))
    }
}

/// Returns the servers that run, have healthy disks and reach each other. The search is greedy.
fn working_members(cluster: &Cluster) -> Vec<usize> {
    let works = |at: &usize| {
        let server = &cluster.servers[*at];
        server.is_up() && !server.foreign && cluster.is_fit(*at) && !cluster.is_blank(*at)
    };
    let mut members: Vec<_> = (0..cluster.servers.len()).filter(works).collect();
    loop {
        let faults =
            |a: &usize| members.iter().filter(|b| !cluster.net.lines.is_sound(*a, **b)).count();
        match members.iter().copied().max_by_key(faults).filter(|worst| faults(worst) > 0) {
            Some(worst) => members.retain(|member| *member != worst),
            None => return members,
        }
    }
}

fn can_reach(cluster: &Cluster, ledger: &Ledger, client: &SimClient, working: &[usize]) -> bool {
    let is_reached =
        |at: usize| working.contains(&at) && !cluster.is_blocked(client.node, at, Kind::Client);
    // The last third of the timeout must cover a ping interval and a reconnect.
    let has_time = cluster.plan.tick_us() / 2 + NETWORK_SLACK <= client.timeout_us() / 3;
    // Without the quick failover, a leader that wakes up may expire sessions before it reads
    // their pings, as in Apache ZooKeeper.
    let leader = ledger.leaders.values().next_back().map(|(leader, _)| *leader);
    let waits_for_leader = leader.is_some_and(|at| {
        let server = &cluster.servers[at];
        cluster.plan.features.failover(at, cluster.plan.tick_ms).leader_timeout_ms == 0
            && cluster.now < server.paused_until.max(server.frozen_until)
    });
    has_time
        && !waits_for_leader
        && cluster.now < cluster.plan.work_end
        && cluster.net.slow == 0
        && cluster.disaster.is_none()
        && ledger.is_quorum(cluster, is_reached)
        && !loses_time(cluster, ledger, client, is_reached)
}

/// Whether the client uses a member at which it may lose its session on any server.
fn loses_time(
    cluster: &Cluster,
    ledger: &Ledger,
    client: &SimClient,
    is_reached: impl Fn(usize) -> bool,
) -> bool {
    let Some(link) = client.link(Purpose::Work) else { return false };
    let leader = ledger.leaders.values().next_back().map(|(leader, _)| *leader);
    let is_faulty = !is_reached(link.server)
        || leader.is_some_and(|leader| !cluster.net.lines.is_sound(link.server, leader));
    // The leader cannot notice that an observer behind an observer master has gone silent.
    let has_master = cluster.plan.features.has(Feature::ObserverMasters)
        && !ledger.members.newest().is_voter(link.server as ServerId + 1);
    if has_master && (is_faulty || !(0..cluster.servers.len()).all(is_reached)) {
        return true;
    }
    is_faulty && !link.established && link.heard + client.timeout_us() / LOST_PART < cluster.now
}
