//! The rules about ensemble ids, scaling and `oxkeeper recover`.

use oxkeeper_proto::quorum::ServerState;
use oxkeeper_proto::{Epoch, Zxid};
use oxkeeper_zab::{DiskRequest, RECOVERY_EPOCH_GAP, Vote, Zab};

use crate::check::ledger::Ledger;
use crate::cluster::Cluster;
use crate::disaster::Disaster;
use crate::steps::Step;
use crate::violation::{Rule, Violation};

/// Checks the first leader after `oxkeeper recover`.
pub fn check_first_leader(
    ledger: &Ledger,
    disaster: &Disaster,
    server: usize,
    epoch: Epoch,
) -> Result<(), Violation> {
    if server == disaster.survivor && epoch <= disaster.backup_epoch {
        return Err(Rule::Recovery.broken(format!(
            "s{} leads the recovered ensemble in epoch {epoch}, but the backup has seen {}",
            server + 1,
            disaster.backup_epoch
        )));
    }
    if epoch <= disaster.survived.epoch() + RECOVERY_EPOCH_GAP {
        return Err(Rule::Recovery.broken(format!(
            "s{} leads the recovered ensemble in epoch {epoch}, which skips too few epochs after {}",
            server + 1,
            disaster.survived
        )));
    }
    let last = ledger.deliveries.last_committed_in(server, Zxid(i64::MAX));
    if last < disaster.survived {
        return Err(Rule::Recovery.broken(format!(
            "s{} leads the recovered ensemble with the writes up to {last}, but s{} had {}",
            server + 1,
            disaster.survivor + 1,
            disaster.survived
        )));
    }
    Ok(())
}

/// Checks after a step that a server does not serve a second history. It could otherwise
/// acknowledge writes there, or has given up its data for it.
pub fn check_one_history(cluster: &Cluster, server: usize) -> Result<(), Violation> {
    let me = &cluster.servers[server];
    let zab = me.process.as_ref().and_then(|process| process.replica().zab());
    let Some(zab) = zab.filter(|zab| zab.serving() && !me.foreign) else { return Ok(()) };
    let identity = zab.identity();
    if cluster.plan.shape.begins_standalone() && identity.founded
        || cluster.scaling.id.is_some_and(|id| id != identity.id)
    {
        let (number, id) = (server + 1, identity.id);
        return Err(Rule::OneHistory.broken(format!("s{number} serves a second ensemble, {id}")));
    }
    Ok(())
}

/// Checks after a step that a survivor has kept the id of its ensemble.
pub fn check_identity(cluster: &Cluster, server: usize) -> Result<(), Violation> {
    let me = &cluster.servers[server];
    let (Some(disaster), Some(zab)) = (&cluster.disaster, me.zab()) else { return Ok(()) };
    let foreign = disaster.is_foreign(server, zab.ensemble_id());
    if foreign && !me.foreign && !disaster.lost[server] && me.durable > Zxid::ZERO {
        return Err(
            Rule::Identity.broken(format!("s{} has given up the id of its ensemble", server + 1))
        );
    }
    Ok(())
}

/// Checks that an empty server that has heard of the survivor's data does not elect an empty
/// leader.
pub fn check_founder(cluster: &Cluster, server: usize, step: Step) -> Result<(), Violation> {
    let me = &cluster.servers[server];
    let has_elected =
        step.before.state == ServerState::Looking && step.seen.state != ServerState::Looking;
    let is_for_empty = |vote: Vote| vote.peer_epoch == 0 && vote.zxid <= Zxid::ZERO;
    let empty = me.zab().filter(|zab| zab.epoch() == 0 && zab.applied() <= Zxid::ZERO);
    let founds = has_elected && empty.and_then(Zab::vote).is_some_and(is_for_empty);
    let has_heard = me.process.as_ref().is_some_and(|it| it.has_heard_of_data);
    let has_data = |it: &Disaster| Zxid::ZERO < cluster.servers[it.survivor].durable;
    if founds && has_heard && cluster.disaster.as_ref().is_some_and(has_data) {
        let what = format!("s{} elects an empty leader, although it has heard of data", server + 1);
        return Err(Rule::Identity.broken(what));
    }
    Ok(())
}

/// Checks that a survivor changes its history only for a leader of its own ensemble.
pub fn check_source(
    cluster: &Cluster,
    server: usize,
    request: &DiskRequest,
) -> Result<(), Violation> {
    let me = &cluster.servers[server];
    let survivor = cluster.disaster.as_ref().is_some_and(|it| !it.lost[server]) && !me.foreign;
    let changes = matches!(
        request,
        DiskRequest::Append(_)
            | DiskRequest::Truncate(_)
            | DiskRequest::TruncateLog(_)
            | DiskRequest::SaveSnapshot
            | DiskRequest::ReplaceDamaged(_)
    );
    let link = me.process.as_ref().and_then(|process| process.port.leader());
    let Some(link) = link.filter(|_| survivor && changes).and_then(|id| cluster.conns.get(&id))
    else {
        return Ok(());
    };
    let leader = &cluster.servers[link.nodes[1]];
    match leader.foreign && leader.is_running(link.incarnations[1]) {
        false => Ok(()),
        true => Err(Rule::Identity.broken(format!(
            "s{} asks its disk to {request:?} for s{}, which is of another ensemble",
            server + 1,
            link.nodes[1] + 1
        ))),
    }
}
