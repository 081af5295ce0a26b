//! A committed write is always on some disk that was not lost, in its history or set aside.
//!
//! Histories are linear, so it is enough to look for the last committed write of each: that of the
//! ensemble, that of an ensemble that empty servers have formed, and that of a survivor whose
//! history a recovery has overruled.

use std::collections::BTreeSet;

use oxkeeper_node::load_state;
use oxkeeper_proto::Zxid;
use oxkeeper_storage::{MemDisk, names, set_aside};

use crate::check::ledger::Ledger;
use crate::check::storage;
use crate::cluster::Cluster;
use crate::run::Summary;
use crate::violation::{Rule, Violation};

/// Checks that files of `before` were removed only with purging on, and that nothing is lost.
pub fn check_reclaimed(
    cluster: &Cluster,
    ledger: &Ledger,
    summary: &mut Summary,
    server: usize,
    before: &BTreeSet<String>,
) -> Result<(), Violation> {
    let after = cluster.history_files(server);
    let Some(gone) = before.difference(&after).next() else { return Ok(()) };
    let broken = |why| Err(Rule::Kept.broken(format!("s{} removes {gone}{why}", server + 1)));
    if cluster.plan.disk.space.retain.is_none() {
        return broken(" although purging is off");
    }
    summary.count_event("disk space reclaimed");
    if after.iter().filter_map(|name| names::snapshot_zxid(name)).count() == 1 {
        summary.count_event("disk space reclaimed down to one snapshot");
    }
    let me = &cluster.servers[server];
    if me.trust.corruption.is_none()
        && Zxid::ZERO < me.durable
        && !storage::loads_whole(cluster, ledger, server)?
    {
        return broken(", and a start would not find all that is durable");
    }
    Ok(())
}

/// Checks the disks after a history was loaded, truncated or replaced.
pub fn check_kept(
    cluster: &Cluster,
    ledger: &Ledger,
    summary: &mut Summary,
) -> Result<(), Violation> {
    let committed = ledger.committed;
    let mut own = cluster.servers.iter().filter(|server| !server.foreign);
    if !cluster.awaits_recovery() && !own.any(|server| committed <= server.reported_durable()) {
        return Err(Rule::Kept.broken(format!("no disk has {committed}, which was committed")));
    }
    let Some(disaster) = &cluster.disaster else { return Ok(()) };
    for (zxid, lost) in [(disaster.foreign_committed, true), (disaster.overruled, false)] {
        // The recovered ensemble skips many epochs, which tells its history from these two.
        let end = disaster.recovered.map_or(Zxid(i64::MAX), |epoch| Zxid::new(epoch, 0));
        let holds = |last: Zxid| zxid <= last && last < end;
        let mut disks = (0..cluster.servers.len()).filter(|at| disaster.lost[*at] == lost);
        if zxid == Zxid::ZERO || disks.clone().any(|at| holds(cluster.servers[at].durable)) {
            continue;
        }
        if !disks.any(|at| has_set_aside(cluster, at, &holds)) {
            let whose = if lost { "the empty servers" } else { "the ensemble" };
            return Err(Rule::Kept.broken(format!(
                "{whose} committed {zxid}, and no history or set-aside entry has it"
            )));
        }
        summary.count_event("last copy found in set-aside history");
    }
    Ok(())
}

/// Whether a server has set aside a history that loads, and whose last zxid passes `holds`.
fn has_set_aside(cluster: &Cluster, server: usize, holds: &dyn Fn(Zxid) -> bool) -> bool {
    let disk = cluster.servers[server].disk.mem.copy();
    let entries = set_aside::list(&disk).unwrap_or_default();
    entries.iter().filter(|entry| holds(entry.last)).any(|entry| {
        let target = MemDisk::new("extracted");
        set_aside::extract(&disk, entry.number, &target).is_ok()
            && load_state(&target, &cluster.store_settings().load, &|_| {}).is_ok_and(|loaded| {
                holds(loaded.history.last_zxid) && loaded.state.last_digest_mismatch().is_none()
            })
    })
}
