//! The bounds of a server's client port, and the reasons for which it may close a connection.

use oxkeeper_replica::flow::pause::{Limit, Pause};
use oxkeeper_replica::replica::slow_readers;
use oxkeeper_replica::{Client, Service};
use oxkeeper_state::serve::work;

use crate::check::excuses::Excuse;
use crate::check::ledger::Ledger;
use crate::clients::ops::Op;
use crate::clients::port::Accepted;
use crate::cluster::Cluster;
use crate::net::ConnId;
use crate::run::Summary;
use crate::violation::{Rule, Violation};

/// Upper bound of the bytes that a server counts for a request in addition to its frame.
const REQUEST_OVERHEAD: usize = 400;

/// Checks a server after a connection's task has submitted this many `requests`.
pub fn check_flow(
    cluster: &Cluster,
    summary: &mut Summary,
    server: usize,
    client: &Client,
    requests: usize,
    pause: Option<Pause>,
) -> Result<(), Violation> {
    let Some(process) = &cluster.servers[server].process else { return Ok(()) };
    let broken = |text| Err(Rule::Bounds.broken(format!("s{} {text}", server + 1)));
    if let Some(limit) = process.shared.fair_limit(cluster.clocks(server).mono_ms)
        && limit < requests.saturating_sub(1) * work::REQUEST
    {
        return broken(format!("takes {requests} requests under a limit of {limit} units"));
    }
    if pause.and_then(Pause::limit) == Some(Limit::Fairness) {
        summary.count_event("pipeline filled the fair window");
    }
    if client.has_backlog() {
        summary.count_event("output taken in parts");
    }
    // A read in progress holds notifications back.
    let may_need_blocks = |it: &Client| it.has_backlog() || it.queued() > 0;
    let bytes = slow_readers::shared_memory(&process.shared);
    if bytes > 0 && !process.clients.values().any(|it| may_need_blocks(&it.client)) {
        return broken(format!("keeps {bytes} bytes of notifications that all have read"));
    }
    let bytes = process.shared.output_budget.charged();
    let may_reserve = |it: &Client| it.has_large_output() || it.queued() > 0;
    if bytes > 0 && !process.clients.values().any(|it| may_reserve(&it.client)) {
        return broken(format!("reserves {bytes} bytes for replies that no client awaits"));
    }
    Ok(())
}

/// Checks the bytes of the requests in flight on a server. The request that crosses the limit of a
/// pool is still admitted.
pub fn check_admitted(cluster: &Cluster, ledger: &Ledger, server: usize) -> Result<(), Violation> {
    let longest = ledger.longest_request;
    let Some(process) = &cluster.servers[server].process else { return Ok(()) };
    let limits = cluster.plan.features.flow_limits;
    let most = limits.server_bytes + limits.light_server_bytes + 2 * (longest + REQUEST_OVERHEAD);
    match process.shared.admitted_bytes() {
        bytes if bytes <= most => Ok(()),
        bytes => Err(Rule::Bounds.broken(format!(
            "s{} has {bytes} bytes of requests in flight, and {most} are allowed",
            server + 1
        ))),
    }
}

/// Checks that the server has a reason to close a connection with a session. The amount that
/// its client sends or reads is no reason.
pub fn check_close(
    cluster: &Cluster,
    ledger: &Ledger,
    server: usize,
    id: ConnId,
) -> Result<(), Violation> {
    let Some(process) = &cluster.servers[server].process else { return Ok(()) };
    let Some(Accepted { client, opened_at, lease_disconnects, .. }) = process.clients.get(&id)
    else {
        return Ok(());
    };
    let (session, checks) = (client.session(), &ledger.clients);
    let silent_ms = cluster.clocks(server).mono_ms.saturating_sub(client.heard_ms());
    let has_reason = session == 0
        || *opened_at <= process.changed_at
        || process.shared.service() != Service::Full
        // `check_lease_disconnects` checks that the lease had a reason to end.
        || *lease_disconnects < process.lease_disconnects()
        || client.timeout_ms() as u64 <= silent_ms
        || ledger.banned.contains(&session)
        || ledger.sheddable.contains(&id)
        || checks.lives.ending.contains(&session)
        || checks.presented.get(&session).is_some_and(|times| *times > 1)
        || checks.writes.any(session, |asked| matches!(*asked.op, Op::Close));
    let excuse = client.is_closed_by_ending_session().then_some(Excuse::EndingSession);
    match has_reason || ledger.excuses.accept(excuse.or(ledger.guard_excuse(id))) {
        true => Ok(()),
        false => Err(Rule::Overload.broken(format!(
            "s{} closes the connection of {session:#x} for no reason",
            server + 1
        ))),
    }
}
