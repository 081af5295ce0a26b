//! A well-behaved client that could reach a working quorum throughout does not expire.
//!
//! A working quorum is one whose members run, have healthy disks, and have sound lines to each other
//! and to the client. The rule does not ask whether they have elected a leader, or which members
//! the client uses. It covers clients that try all members in turn, and after a short
//! [pause](super::pause) of the leader also those that stay with one member.

use std::collections::BTreeMap;

use oxkeeper_proto::ServerId;

use crate::check::excuses::{Excuse, LastExcuse};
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
    /// The period in which each client could reach a working quorum.
    spans: BTreeMap<usize, Span>,
    /// The sessions whose expiry a leader has proposed in spite of the rule. A leader that is cut off
    /// may do that, as long as the proposal is never committed.
    wronged: BTreeMap<i64, (Violation, Option<Excuse>)>,
}

/// The time since when a client with this session could reach a working quorum.
#[derive(Debug)]
struct Span {
    session: i64,
    since: u64,
    excuse: LastExcuse,
}

/// Whether the rule covers a session.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Cover {
    /// The client could not reach a working quorum throughout.
    None,
    /// The rule applies, but a limit of the product may end the session.
    Excused(Excuse),
    /// The session must not expire.
    Full,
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
            let is_reached = |at: usize| {
                working.contains(&at) && !cluster.is_blocked(client.node, at, Kind::Client)
            };
            let new = || Span { session, since: cluster.now, excuse: LastExcuse::default() };
            let span = self.spans.entry(index).or_insert_with(new);
            if span.session != session
                || session == 0
                || !can_reach(cluster, ledger, client, is_reached)
            {
                *span = new();
            } else if let Some(excuse) = excuse(cluster, ledger, client, is_reached) {
                span.excuse.note(excuse, cluster.now);
            }
        }
    }

    /// Whether the rule covers the session of this client now.
    pub(super) fn cover(
        &self,
        cluster: &Cluster,
        ledger: &Ledger,
        pauses: &Pauses,
        client: usize,
    ) -> Cover {
        let session = cluster.clients[client].session.id;
        match pauses.protects_since(session) {
            Some(since) if ledger.has_had_full_queue(since) => {
                return Cover::Excused(Excuse::FullQueue);
            }
            Some(_) => return Cover::Full,
            None => {}
        }
        // A fast clock makes the timeout shorter, and a slow one longer.
        let window = cluster.clients[client].timeout_us() * 10 / 9 + cluster.plan.tick_us();
        match self.spans.get(&client) {
            Some(span) if span.session == session && span.since + window < cluster.now => {
                span.excuse.since(cluster.now - window).map_or(Cover::Full, Cover::Excused)
            }
            _ => Cover::None,
        }
    }

    /// Notes that `leader` has proposed the expiry of a session.
    pub(super) fn follow_expiry_in_reach(
        &mut self,
        cluster: &Cluster,
        ledger: &Ledger,
        pauses: &Pauses,
        leader: usize,
        session: i64,
    ) {
        self.wronged.remove(&session);
        let Some(index) = cluster.clients.iter().position(|it| it.session.id == session) else {
            return;
        };
        let excuse = match self.cover(cluster, ledger, pauses, index) {
            Cover::None => return,
            Cover::Excused(excuse) => Some(excuse),
            Cover::Full => None,
        };
        let violation = Rule::ReachableQuorum.broken(format!(
            "s{} lets {session:#x} expire at {} ms, although client {index} could reach a \
                 working quorum throughout; its timeout is {} ms",
            leader + 1,
            cluster.now / 1000,
            cluster.clients[index].timeout_us() / 1000
        ));
        self.wronged.insert(session, (violation, excuse));
    }

    /// Checks that no such expiry was committed.
    pub(super) fn check_reach(&self, ledger: &Ledger, leases: &Leases) -> Result<(), Violation> {
        let committed = self.wronged.iter().find(|(session, (_, excuse))| {
            leases.has_expired(**session) && !ledger.excuses.accept(*excuse)
        });
        committed.map_or(Ok(()), |(_, (violation, _))| Err(violation.clone()))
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

/// Whether the client can reach a working quorum in time. `is_reached` selects its members.
fn can_reach(
    cluster: &Cluster,
    ledger: &Ledger,
    client: &SimClient,
    is_reached: impl Fn(usize) -> bool,
) -> bool {
    // The last third of the timeout must cover a ping interval and a reconnect.
    let has_time = cluster.plan.tick_us() / 2 + NETWORK_SLACK <= client.timeout_us() / 3;
    // Such a client would lose its session on any server.
    let waits_in_vain = client.link(Purpose::Work).is_some_and(|link| {
        !link.established
            && link.heard + client.timeout_us() / LOST_PART < cluster.now
            && is_faulty(cluster, ledger, link.server, &is_reached)
    });
    has_time
        && !waits_in_vain
        && cluster.now < cluster.plan.work_end
        && cluster.net.slow == 0
        && cluster.disaster.is_none()
        && ledger.is_quorum(cluster, is_reached)
}

/// The limit of the product that may cost the client its session now, if there is one.
fn excuse(
    cluster: &Cluster,
    ledger: &Ledger,
    client: &SimClient,
    is_reached: impl Fn(usize) -> bool,
) -> Option<Excuse> {
    // Without the quick failover, a leader that was paused or cut off may expire sessions before it
    // reads their pings, as in Apache ZooKeeper.
    let waits_for_leader = ledger.newest_leader().is_some_and(|at| {
        let server = &cluster.servers[at];
        let is_cut_off = (0..cluster.servers.len())
            .any(|other| is_reached(other) && !cluster.net.lines.is_sound(other, at));
        cluster.plan.features.failover(at, cluster.plan.tick_ms).leader_timeout_ms == 0
            && (is_cut_off || cluster.now < server.paused_until.max(server.frozen_until))
    });
    if waits_for_leader {
        return Some(Excuse::NoQuickFailover);
    }
    let member = client.link(Purpose::Work)?.server;
    let has_master = cluster.plan.features.has(Feature::ObserverMasters)
        && !ledger.members.newest().is_voter(member as ServerId + 1);
    let has_fault = is_faulty(cluster, ledger, member, &is_reached)
        || !(0..cluster.servers.len()).all(is_reached);
    (has_master && has_fault).then_some(Excuse::ObserverMaster)
}

/// Whether `member` is outside the working quorum, or has a faulty line to the leader.
fn is_faulty(
    cluster: &Cluster,
    ledger: &Ledger,
    member: usize,
    is_reached: impl Fn(usize) -> bool,
) -> bool {
    !is_reached(member)
        || ledger.newest_leader().is_some_and(|leader| !cluster.net.lines.is_sound(member, leader))
}
