//! A [healthy majority](super::majority) soon has a leader, and each of its members serves.

use oxkeeper_proto::quorum::ServerState;

use crate::check::excuses::Excuse;
use crate::check::ledger::Ledger;
use crate::check::majority::linked_to;
use crate::cluster::Cluster;
use crate::features::Feature;
use crate::net::{ConnId, Kind};
use crate::plan::Plan;
use crate::run::Summary;
use crate::violation::{Rule, Violation};

/// The observations for these rules. Times are in µs.
#[derive(Debug, Default)]
pub struct Availability {
    /// When a healthy server last led with a quorum.
    led: u64,
    /// When each server last served, or was not expected to.
    served: Vec<u64>,
}

impl Availability {
    /// Gives `learner` this many more µs, because a fault has delayed its snapshot by as much.
    pub fn allow_delay(&mut self, cluster: &Cluster, ledger: &Ledger, learner: usize, delay: u64) {
        if let Some(served) = self.served.get_mut(learner) {
            let since = ledger.member_disturbed_at(learner).max(ledger.hindered.at());
            *served = (since.max(*served) + delay).min(cluster.now);
        }
    }

    /// Checks for how long no server has led, and each has not served.
    pub fn check_service(
        &mut self,
        cluster: &Cluster,
        ledger: &Ledger,
        summary: &mut Summary,
    ) -> Result<(), Violation> {
        let now = cluster.now;
        self.served.resize(cluster.servers.len(), now);
        for (index, server) in cluster.servers.iter().enumerate() {
            let leads = server.process.as_ref().is_some_and(|process| process.seen.leads());
            if leads && ledger.majority.is_healthy(index) {
                self.led = now;
            }
            let serves = |process: &crate::server::Process| process.replica().is_serving();
            if server.process.as_ref().is_none_or(serves) || cluster.is_turned_away(index) {
                self.served[index] = now;
            }
        }
        let since = self.led.max(ledger.majority_disturbed_at());
        let away = now - since.max(ledger.hindered.at());
        let ticks = |us: u64, plan: &Plan| us / (plan.tick_ms * 1000);
        let longest = &mut summary.longest_without_leader;
        *longest = (*longest).max(ticks(away, &cluster.plan));
        if ledger.has_lasted(now, since, cluster.plan.leader_within_us()) {
            return Err(Rule::Liveness.broken(format!(
                "a majority was healthy for {} ms, and has no leader: {}",
                away / 1000,
                cluster.describe()
            )));
        }
        for (server, &served) in self.served.iter().enumerate() {
            let since = served.max(ledger.member_disturbed_at(server));
            let away = now - since.max(ledger.hindered.at());
            let longest = &mut summary.longest_without_service;
            *longest = (*longest).max(ticks(away, &cluster.plan));
            if ledger.has_lasted(now, since, cluster.plan.service_within_us()) {
                return Err(Rule::Liveness.broken(format!(
                    "a majority was healthy for {} ms, and its member s{} does not serve: {}",
                    away / 1000,
                    server + 1,
                    cluster.describe()
                )));
            }
        }
        Ok(())
    }
}

/// Whether a fault is in force that concerns all servers.
fn has_common_fault(cluster: &Cluster) -> bool {
    // A latency far below a tick is no reason to miss a limit, unless the tree is large.
    let is_large = cluster.plan.shape.large_values;
    let harmless_us = if is_large { 0 } else { cluster.plan.tick_us() / 20 };
    harmless_us < cluster.net.slow || cluster.awaits_operator() || cluster.awaits_survivor()
}

/// Whether the running servers form a quorum, and their machines, disks and links are healthy.
fn is_undisturbed(cluster: &Cluster, ledger: &Ledger) -> bool {
    cluster.net.slow == 0
        && cluster.faults.stalled_reader.1 <= cluster.now
        && ledger.can_agree(cluster, |id| {
            let server = (id - 1) as usize;
            cluster.servers[server].is_up() && !cluster.is_blank(server)
        })
        && (0..cluster.servers.len()).all(|a| {
            let sound = |b: usize| !cluster.servers[b].is_up() || cluster.net.lines.is_sound(a, b);
            !cluster.servers[a].is_up() || cluster.is_fit(a) && (0..a).all(sound)
        })
}

/// Whether a member has a link to a peer that has vanished during a synchronization, and no close
/// has reached it. It may then wait for `initLimit`, as Apache ZooKeeper does.
fn waits_for_vanished_peer(cluster: &Cluster, ledger: &Ledger) -> bool {
    let waits = |server: usize, link| {
        cluster.servers[server].process.as_ref().is_some_and(|it| match it.seen.state {
            ServerState::Leading => !ledger.leader_roles.is_up_to_date(server, link),
            _ => !it.seen.serving,
        })
    };
    let is_waited_on = |id: &ConnId| {
        let link = cluster.conns.get(id).filter(|link| link.kind == Kind::Quorum);
        link.is_some_and(|link| (0..2).any(|end| link.open[end] && waits(link.nodes[end], *id)))
    };
    let joins_faulty_peer = |server: usize| {
        let is_healthy = |server| ledger.majority.is_healthy(server);
        is_healthy(server)
            && linked_to(cluster, server).is_some_and(|peer| !is_healthy(peer))
            && cluster.servers[server].process.as_ref().is_some_and(|it| !it.seen.serving)
    };
    cluster.plan.features.has(Feature::LongInitLimit)
        && (cluster.faults.silent.iter().any(is_waited_on)
            || (0..cluster.servers.len()).any(joins_faulty_peer))
}

/// Notes whether a fault is in force, and so whether the time limits of the rules are armed.
pub fn follow_disturbance(cluster: &Cluster, ledger: &mut Ledger, summary: &mut Summary) {
    if has_common_fault(cluster) {
        ledger.disturb(cluster.now);
    } else if !is_undisturbed(cluster, ledger) {
        ledger.disturbed_at = cluster.now;
    }
    ledger.follow_majority(cluster);
    if waits_for_vanished_peer(cluster, ledger) {
        ledger.hindered.note(Excuse::VanishedPeer, cluster.now);
    }
    if cluster.is_during_faults() {
        let healthy_us = cluster.now - ledger.majority_disturbed_at().max(ledger.hindered.at());
        summary.armed.count("Liveness", cluster.plan.leader_within_us() < healthy_us);
        summary.armed.count("Answered", cluster.plan.answer_within_us() < healthy_us);
    }
}
