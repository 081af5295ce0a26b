//! A leader whose log stands still gives up after `syncLimit` if its proposals wait, and later if
//! its followers commit them. The others then go on without it.

use std::collections::BTreeMap;

use oxkeeper_proto::Zxid;

use crate::check::excuses::Excuse;
use crate::check::ledger::Ledger;
use crate::cluster::Cluster;
use crate::plan::{INIT_LIMIT, SYNC_LIMIT};
use crate::violation::{Rule, Violation};

/// A leader whose followers commit without it outlasts a hang of its disk for this many ticks.
pub const DEAD_DISK_TICKS: u64 = 30;

/// The observations for this rule.
#[derive(Debug, Default)]
pub struct Hangs {
    /// For each process whose disk hangs while its proposals wait: the last committed zxid, and
    /// since when that has been so, in ms.
    uncommitted: BTreeMap<(usize, u64), (Zxid, u64)>,
}

impl Hangs {
    /// A leader that has run, and whose log has stood still too long, leads no more.
    pub fn check_hang(&mut self, cluster: &Cluster, server: usize) -> Result<(), Violation> {
        let hangs =
            cluster.servers[server].hangs_until > cluster.now && !cluster.runs_standalone(server);
        let (now, longest) = (cluster.clocks(server).mono_ms, longest_append(cluster));
        let Some(process) = &cluster.servers[server].process else { return Ok(()) };
        let stuck = process.queue.append_since().filter(|_| hangs);
        let waits = stuck.is_some() && process.replica().outstanding_proposals() > 0;
        let key = (server, cluster.servers[server].incarnation);
        let earlier = self.uncommitted.remove(&key);
        let uncommitted = waits.then(|| {
            let applied = process.shared.state.read().last_zxid();
            earlier.filter(|(zxid, _)| *zxid == applied).unwrap_or((applied, now))
        });
        self.uncommitted.extend(uncommitted.map(|since| (key, since)));
        let blocks_writes = uncommitted.is_some_and(|(_, ms)| ms + longest < now);
        let dead_ms = longest + DEAD_DISK_TICKS * cluster.plan.tick_ms;
        match stuck {
            Some(since) if process.seen.leads() && (blocks_writes || since + dead_ms < now) => {
                Err(Rule::Liveness.broken(format!(
                    "s{} still leads although its log has stood still for {} ms",
                    server + 1,
                    now - since
                )))
            }
            _ => Ok(()),
        }
    }
}

/// So long may an append of the leader take by its clock, with room for what else the simulator
/// does, in ms.
fn longest_append(cluster: &Cluster) -> u64 {
    2 * (SYNC_LIMIT + 3) * cluster.plan.tick_ms
}

/// Checks an outage that has outlasted its time limit since the disk of `hung` began to hang.
pub fn check_outage(
    cluster: &Cluster,
    ledger: &Ledger,
    hung: usize,
    restores: bool,
) -> Result<(), Violation> {
    // A reconfiguration that was on its way when the hang began may need this server's weight.
    let waits_for_restore = restores && INIT_LIMIT < cluster.plan.init_limit;
    if !ledger.others_suffice(cluster, hung)
        || waits_for_restore && ledger.excuses.accept(Excuse::RestoreWaitsForDisk)
    {
        return Ok(());
    }
    Err(Rule::Liveness.broken(format!(
        "the disk of s{} hangs, and the others do not go on: {}",
        hung + 1,
        cluster.describe()
    )))
}
