//! Each member of a healthy majority answers every request on an open connection.

use std::collections::BTreeMap;

use crate::check::ledger::Ledger;
use crate::cluster::Cluster;
use crate::net::{ConnId, Kind};
use crate::violation::{Rule, Violation};

/// The observations for this rule.
#[derive(Debug, Default)]
pub struct Answers {
    /// When each connection was last unable to carry an answer, in µs.
    blocked_at: BTreeMap<ConnId, u64>,
}

impl Answers {
    /// Checks that no request on an open connection has waited too long at a member of a healthy
    /// majority.
    pub fn check_answered(&mut self, cluster: &Cluster, ledger: &Ledger) -> Result<(), Violation> {
        // The replies for a client that reads nothing may use up the budget of its server.
        let (stalled, until) = cluster.faults.stalled_reader;
        let stalled = cluster.conns.get(&stalled).filter(|_| cluster.now < until);
        let stalled_server = stalled.map(|conn| conn.nodes[1]);
        for (index, client) in cluster.clients.iter().enumerate() {
            for link in &client.links {
                let (Some(oldest), Some(conn)) = (link.sent.front(), cluster.conns.get(&link.conn))
                else {
                    continue;
                };
                let [node, server] = conn.nodes;
                let cut = |from, to| cluster.net.lines.is_cut(from, to, Kind::Client);
                if !link.established
                    || !conn.open[1]
                    || cut(node, server)
                    || cut(server, node)
                    || stalled_server == Some(server)
                {
                    self.blocked_at.insert(link.conn, cluster.now);
                }
                let blocked_at = self.blocked_at.get(&link.conn).copied();
                let since = link.waits_since.max(oldest.at).max(blocked_at.unwrap_or(0));
                let since = since.max(ledger.member_disturbed_at(server));
                if ledger.has_lasted(cluster.now, since, cluster.plan.answer_within_us()) {
                    let waited = cluster.now - since;
                    return Err(Rule::Answered.broken(format!(
                        "a majority was healthy for {} ms, and its member s{} has neither answered \
                         {} {} of client {index} nor closed its connection",
                        waited / 1000,
                        server + 1,
                        oldest.op.name(),
                        oldest.xid
                    )));
                }
            }
        }
        Ok(())
    }
}
