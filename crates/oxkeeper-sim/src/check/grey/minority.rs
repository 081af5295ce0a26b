//! A slow minority or a stalled client does not delay the writes of a healthy client.

use std::collections::BTreeSet;

use crate::check::grey::contact::{Contact, View};
use crate::clients::session::Purpose;
use crate::grey::plan::Activity;
use crate::net::Kind;
use crate::violation::{Rule, Violation};
use crate::world::World;

/// The time that a small write may take among the traffic of the other clients, in µs.
const WRITE_WITHIN: u64 = 1_500_000;

/// The observations for this rule. Times are in µs.
#[derive(Debug, Default)]
pub(super) struct HealthyWrites {
    /// For each server, when it was last not a healthy member under a healthy leader.
    unhealthy_at: Vec<u64>,
    /// The members that are slow, or whose link has been full ever since they were.
    lagging: BTreeSet<usize>,
    /// When the leaders last completed half a queue of proposals.
    flooded_at: u64,
    /// The bytes that they have proposed since.
    proposed_bytes: usize,
}

impl World<'_> {
    /// Counts a proposal. A write may wait behind a flood for as long as that flood advances by half
    /// a queue in the time limit. Only runs with tiny queues reach this rate.
    pub fn follow_proposed_bytes(&mut self, bytes: usize) {
        let writes = &mut self.checks.grey.writes;
        writes.proposed_bytes += bytes;
        if self.plan.shape.limits.queued_bytes / 2 <= writes.proposed_bytes {
            (writes.flooded_at, writes.proposed_bytes) = (self.now, 0);
        }
    }

    /// Whether writes may be waiting behind such a flood.
    pub(super) fn is_flooded(&self) -> bool {
        self.now <= self.checks.grey.writes.flooded_at + WRITE_WITHIN
    }

    /// Checks that no small write has waited too long while its member, the leader and a quorum
    /// were healthy.
    pub(super) fn check_healthy_writes(&mut self, view: &View) -> Result<(), Violation> {
        for client in self.bystanders(Activity::SmallWrites) {
            self.follow_health(view, self.clients[client].node);
            let link = self.clients[client].link(Purpose::Work).filter(|link| link.established);
            let is_long_ago = |at: u64| at + WRITE_WITHIN < self.now;
            let was_healthy =
                |server: usize| is_long_ago(self.checks.grey.writes.unhealthy_at[server]);
            let is_armed = link.is_some_and(|link| was_healthy(link.server))
                && !self.is_flooded()
                && self.is_quorum(was_healthy);
            if self.is_during_faults() {
                self.summary.armed.count("Minority", is_armed);
            }
            let Some((link, oldest)) = link.and_then(|link| Some((link, link.sent.front()?)))
            else {
                continue;
            };
            if is_armed
                && oldest.at + WRITE_WITHIN < self.now
                && self.conns.get(&link.conn).is_some_and(|conn| conn.open[1])
            {
                return Err(Rule::Minority.broken(format!(
                    "{} of client {client} has waited for {} ms at s{}, although a quorum is \
                     healthy: {:?}",
                    oldest.op.name(),
                    (self.now - oldest.at) / 1000,
                    link.server + 1,
                    view.members
                )));
            }
        }
        Ok(())
    }

    /// Notes which servers are not healthy, as the client at `node` sees them.
    fn follow_health(&mut self, view: &View, node: usize) {
        self.checks.grey.writes.unhealthy_at.resize(self.servers.len(), self.now);
        let works = self.net.slow == 0
            && self.has_working_leader(view)
            && self.is_quorum(|server| view.members[server] == Contact::Healthy);
        for (server, contact) in view.members.iter().enumerate() {
            let link = self.servers[server].process.as_ref().and_then(|it| it.port.leader());
            let link = link.and_then(|link| self.conns.get(&link));
            let lagging = &mut self.checks.grey.writes.lagging;
            if *contact != Contact::Healthy {
                lagging.insert(server);
            } else if link.is_none_or(|link| link.pipes[0].outbox.is_empty()) {
                lagging.remove(&server);
            }
            if !works || lagging.contains(&server) || self.is_blocked(node, server, Kind::Client) {
                self.checks.grey.writes.unhealthy_at[server] = self.now;
            }
        }
    }
}
