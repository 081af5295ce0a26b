//! The guard refuses only what a shortage allows it to refuse.

use oxkeeper_replica::replica::RefusedWrite;
use oxkeeper_state::State;

use crate::check::ledger::Ledger;
use crate::clients::ops::Op;
use crate::cluster::Cluster;
use crate::run::Summary;
use crate::violation::{Rule, Violation};

/// Checks the writes that `server` has refused in its last step, and enters them in the ledger.
pub fn check(
    cluster: &Cluster,
    ledger: &mut Ledger,
    summary: &mut Summary,
    server: usize,
    refused: &[RefusedWrite],
) -> Result<(), Violation> {
    let me = &cluster.servers[server];
    let Some(process) = &me.process else { return Ok(()) };
    let checks = &mut ledger.clients;
    checks.shortages.follow_disk(process.shared.guard.status().disk.own_level);
    for write in refused {
        match *write {
            RefusedWrite::Forwarded(zxid) => {
                summary.count_event("forwarded write refused by the guard");
                // An ensemble of emptied servers uses the same zxids for other writes.
                checks.refused_at.extend((!me.foreign).then_some(zxid.0));
            }
            RefusedWrite::Local { connection, xid } => {
                summary.count_event("write refused by the guard");
                let op = checks.writes.refuse(connection, xid);
                let znode = |path: &str| version_and_children(&process.shared.state.read(), path);
                if !op.is_some_and(|op: &Op| checks.shortages.may_refuse_in(op, znode)) {
                    return Err(
                        Rule::Guard.broken(format!("s{} refuses {xid}: {op:?}", server + 1))
                    );
                }
            }
        }
    }
    Ok(())
}

/// The version and the number of children of a znode.
fn version_and_children(state: &State, path: &str) -> Option<(i32, i32)> {
    let stat = state.tree.stat(state.tree.lookup(path)?);
    Some((stat.version, stat.num_children))
}
