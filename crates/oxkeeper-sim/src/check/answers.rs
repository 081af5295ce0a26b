//! While nothing is wrong, every request on an open connection is answered.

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
    /// Checks that no request on an open connection has waited too long while nothing was wrong.
    pub fn check_answered(&mut self, cluster: &Cluster, ledger: &Ledger) -> Result<(), Violation> {
        for (index, client) in cluster.clients.iter().enumerate() {
            for link in &client.links {
                let (Some(oldest), Some(conn)) = (link.sent.front(), cluster.conns.get(&link.conn))
                else {
                    continue;
                };
                let [node, server] = conn.nodes;
                let cut = |from, to| cluster.net.lines.is_cut(from, to, Kind::Client);
                if !link.established || !conn.open[1] || cut(node, server) || cut(server, node) {
                    self.blocked_at.insert(link.conn, cluster.now);
                }
                let blocked_at = self.blocked_at.get(&link.conn).copied();
                let since = link.waits_since.max(oldest.at).max(blocked_at.unwrap_or(0));
                if ledger.is_overdue(cluster.now, since, cluster.plan.answer_within_us()) {
                    let waited = cluster.now - since.max(ledger.disturbed_at);
                    return Err(Rule::Answered.broken(format!(
                        "nothing was wrong for {} ms, and s{} has neither answered {} {} of client \
                         {index} nor closed its connection",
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
