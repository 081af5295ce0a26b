//! A leader refuses only the writes that a shortage or deleted logs allow it to refuse.

use oxkeeper_replica::replica::RefusedWrite;
use oxkeeper_state::State;

use crate::check::ledger::Ledger;
use crate::clients::ops::Op;
use crate::cluster::Cluster;
use crate::disk::trust::CorruptionKind;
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
    let lacks_logs = !refused.is_empty() && lacks_intact_logs(cluster, ledger, server);
    let checks = &mut ledger.clients;
    checks.shortages.has_lacked_logs |= lacks_logs;
    checks.shortages.follow_disk(process.shared.guard.status().disk.own_level);
    for write in refused {
        match *write {
            RefusedWrite::Forwarded(zxid) => {
                summary.count_event("forwarded write refused by the guard");
                // An ensemble of emptied servers uses the same zxids for other writes.
                checks.refused_at.extend((!me.foreign).then_some((zxid.0, lacks_logs)));
            }
            RefusedWrite::Local { connection, xid } => {
                summary.count_event("write refused by the guard");
                let op = checks.writes.refuse(connection, xid);
                let znode = |path: &str| version_and_children(&process.shared.state.read(), path);
                if !op
                    .is_some_and(|op: &Op| lacks_logs || checks.shortages.may_refuse_in(op, znode))
                {
                    return Err(
                        Rule::Guard.broken(format!("s{} refuses {xid}: {op:?}", server + 1))
                    );
                }
            }
        }
    }
    Ok(())
}

/// Whether files were deleted, and `leader` cannot know of a quorum with intact logs. It must then
/// refuse every write (`docs/spec/storage-formats.md` 10.14).
pub fn lacks_intact_logs(cluster: &Cluster, ledger: &Ledger, leader: usize) -> bool {
    let has_lost_files = |server: usize| {
        let corruption = cluster.servers[server].trust.corruption.as_ref();
        corruption.is_some_and(|it| it.kind == CorruptionKind::Forgot)
    };
    // A learner reports on its log when it begins to serve. A tick later, that has arrived.
    let has_reported = |server: usize| {
        let process = cluster.servers[server]
            .process
            .as_ref()
            .filter(|it| it.seen.serving && it.changed_at + cluster.plan.tick_us() < cluster.now);
        let link = process.and_then(|it| cluster.conns.get(&it.port.leader()?));
        link.is_some_and(|it| it.nodes[1] == leader && it.is_flowing(cluster.now))
            && cluster.net.lines.is_sound(server, leader)
    };
    (0..cluster.servers.len()).any(has_lost_files)
        && !ledger.is_quorum(cluster, |server| {
            !has_lost_files(server) && (server == leader || has_reported(server))
        })
}

/// The version and the number of children of a znode.
fn version_and_children(state: &State, path: &str) -> Option<(i32, i32)> {
    let stat = state.tree.stat(state.tree.lookup(path)?);
    Some((stat.version, stat.num_children))
}
