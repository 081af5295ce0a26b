//! A correct server warns only of what a fault explains.

use crate::check::ledger::Ledger;
use crate::check::refusals::lacks_intact_logs;
use crate::cluster::Cluster;
use crate::disk::trust::CorruptionKind;
use crate::overheard;
use crate::server::Server;
use crate::violation::{Rule, Violation};

/// Parts of the warnings that servers give after the loss of a majority of disks.
const OF_RECOVERY: [&str; 3] = ["oxkeeper recover", "recovering ensemble", "lost their data"];

/// It has warned of nothing that it need not.
pub fn check_overheard(cluster: &Cluster, ledger: &Ledger, server: usize) -> Result<(), Violation> {
    match overheard::take() {
        Some(warning) if !may_warn_of_loss(cluster, ledger, server, &warning) => {
            Err(Rule::Accusation.broken(format!("s{} says: {warning}", server + 1)))
        }
        _ => Ok(()),
    }
}

/// Does it say that it lacks what it has acknowledged, as it must, or ask whether others do, and
/// one does?
pub fn may_warn_of_loss(cluster: &Cluster, ledger: &Ledger, server: usize, warning: &str) -> bool {
    let forgot = |server: &Server| {
        server
            .trust
            .corruption
            .as_ref()
            .is_some_and(|corruption| corruption.kind == CorruptionKind::Forgot)
    };
    let of_recovery = |text: &&str| warning.contains(text);
    let corrupt = cluster.servers[server].trust.corruption.is_some();
    // Apache ZooKeeper names snapshots after epochs without transactions, which then look
    // like committed history that the leader lacks. So do proposals that seem to span hours.
    let may_lose_history = cluster.disaster.is_some()
        || cluster.plan.heritage.is_some()
        || !ledger.clients.restores.is_empty()
        || cluster.servers[server].trust.misleading
        || cluster.faults.clock_jumped
        || corrupt;
    warning.contains("have voted before")
        || warning.contains("has heard that a member has data")
        || may_lose_history && warning.contains("is set aside as entry")
        || corrupt && warning.contains("is damaged")
        || corrupt && warning.contains("damaged files")
        || corrupt && warning.contains("were deleted while it was running")
        || warning.contains("Refusing all writes") && lacks_intact_logs(cluster, ledger, server)
        || corrupt && warning.contains("was deleted or moved before it was complete")
        // Deleted small files are written again before a snapshot, and a fault can fail that write.
        || corrupt && warning.contains("Discarded the snapshot") && warning.contains("no storage space")
        // A fault can destroy the only snapshot of a server that has no log yet.
        || corrupt && warning.contains("Resetting currentEpoch")
        // A damaged directory may hold parts of two histories. Other rules check that the
        // server does not go on with such a tree.
        || corrupt && warning.contains("Digest mismatch")
        || cluster.disaster.is_some() && OF_RECOVERY.iter().any(of_recovery)
        || warning.contains("Have other members lost their data?")
            && cluster.servers.iter().any(forgot)
        || corrupt && warning.contains("has acknowledged transactions")
}
