//! A slow minority or a stalled client does not delay the writes of a healthy client.

use std::collections::BTreeSet;

use crate::check::excuses::Excuse;
use crate::check::grey::contact;
use crate::check::grey::contact::{Contact, View};
use crate::check::ledger::Ledger;
use crate::clients::session::Purpose;
use crate::cluster::Cluster;
use crate::grey::plan::Activity;
use crate::net::Kind;
use crate::run::Summary;
use crate::violation::{Rule, Violation};

/// The time that a small write may take among the traffic of the other clients, in µs.
const WRITE_WITHIN: u64 = 1_500_000;

/// The observations for this rule. Times are in µs.
#[derive(Debug, Default)]
pub struct HealthyWrites {
    /// For each server, when it was last not a healthy member under a healthy leader.
    unhealthy_at: Vec<u64>,
    /// The members that are slow, or whose link has been full ever since they were.
    lagging: BTreeSet<usize>,
    /// When the leaders last completed half a queue of proposals.
    flooded_at: u64,
    /// The bytes that they have proposed since.
    proposed_bytes: usize,
}

impl HealthyWrites {
    /// Counts a proposal. A write may wait behind a flood for as long as that flood advances by half
    /// a queue in the time limit. Only runs with tiny queues reach this rate.
    pub fn follow_proposed_bytes(&mut self, cluster: &Cluster, bytes: usize) {
        self.proposed_bytes += bytes;
        if cluster.plan.shape.limits.queued_bytes / 2 <= self.proposed_bytes {
            (self.flooded_at, self.proposed_bytes) = (cluster.now, 0);
        }
    }

    /// Whether writes may be waiting behind such a flood.
    pub(super) fn is_flooded(&self, cluster: &Cluster) -> bool {
        cluster.now <= self.flooded_at + WRITE_WITHIN
    }

    /// Checks that no small write has waited too long while its member, the leader and a quorum
    /// were healthy.
    pub(super) fn check_healthy_writes(
        &mut self,
        cluster: &Cluster,
        ledger: &Ledger,
        summary: &mut Summary,
        view: &View,
    ) -> Result<(), Violation> {
        for client in cluster.bystanders(Activity::SmallWrites) {
            self.follow_health(cluster, ledger, view, cluster.clients[client].node);
            let link = cluster.clients[client].link(Purpose::Work).filter(|link| link.established);
            let is_long_ago = |at: u64| at + WRITE_WITHIN < cluster.now;
            let was_healthy = |server: usize| is_long_ago(self.unhealthy_at[server]);
            let is_armed = link.is_some_and(|link| was_healthy(link.server))
                && ledger.is_quorum(cluster, was_healthy);
            if cluster.is_during_faults() {
                summary.armed.count("Minority", is_armed && !self.is_flooded(cluster));
            }
            let Some((link, oldest)) = link.and_then(|link| Some((link, link.sent.front()?)))
            else {
                continue;
            };
            if is_armed
                && oldest.at + WRITE_WITHIN < cluster.now
                && cluster.conns.get(&link.conn).is_some_and(|conn| conn.open[1])
                && !(self.is_flooded(cluster) && ledger.excuses.accept(Excuse::PacedFlood))
            {
                return Err(Rule::Minority.broken(format!(
                    "{} of client {client} has waited for {} ms at s{}, although a quorum is \
                     healthy: {:?}",
                    oldest.op.name(),
                    (cluster.now - oldest.at) / 1000,
                    link.server + 1,
                    view.members
                )));
            }
        }
        Ok(())
    }

    /// Notes which servers are not healthy, as the client at `node` sees them.
    fn follow_health(&mut self, cluster: &Cluster, ledger: &Ledger, view: &View, node: usize) {
        self.unhealthy_at.resize(cluster.servers.len(), cluster.now);
        let works = cluster.net.slow == 0
            && contact::has_working_leader(cluster, view)
            && ledger.is_quorum(cluster, |server| view.members[server] == Contact::Healthy);
        for (server, contact) in view.members.iter().enumerate() {
            let link = cluster.servers[server].process.as_ref().and_then(|it| it.port.leader());
            let link = link.and_then(|link| cluster.conns.get(&link));
            let lagging = &mut self.lagging;
            if *contact != Contact::Healthy {
                lagging.insert(server);
            } else if link.is_none_or(|link| link.pipes[0].outbox.is_empty()) {
                lagging.remove(&server);
            }
            if !works || lagging.contains(&server) || cluster.is_blocked(node, server, Kind::Client)
            {
                self.unhealthy_at[server] = cluster.now;
            }
        }
    }
}
