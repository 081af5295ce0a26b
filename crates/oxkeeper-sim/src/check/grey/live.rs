//! A live session never expires.
//!
//! A session is live while its client pings by the timeout that it was last granted, waits in a
//! handshake, or keeps dialing, at a member that is in contact with the leader. A narrow link is
//! contact, however much data waits for it.

use std::collections::BTreeMap;

use crate::check::grey::contact::{Contact, View};
use crate::check::leases::NETWORK_SLACK;
use crate::check::ledger::Ledger;
use crate::clients::SimClient;
use crate::clients::bystander::Bystander;
use crate::clients::session::Purpose;
use crate::cluster::Cluster;
use crate::grey::plan::Activity;
use crate::net::Kind;
use crate::violation::{Rule, Violation};

/// This many bytes and two more requests may be ahead of a session report on a narrow link. With
/// small queues it is a sixteenth of a queue. Source: `docs/spec/quorum-protocol.md` 13.1.
const BYTES_AHEAD: usize = 64 << 10;

/// The live sessions, by the index of their client.
#[derive(Debug, Default)]
pub(super) struct LiveSessions(BTreeMap<usize, Live>);

#[derive(Clone, Copy, Debug)]
struct Live {
    path: Path,
    since: u64,
    /// Whether the leader has had the time to learn that the client is there.
    is_known: bool,
}

/// The way from a client to the leader.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Path {
    session: i64,
    member: usize,
    leader: usize,
}

impl LiveSessions {
    /// Whether the rule covers the session of this client now.
    pub fn covers(&self, client: usize) -> bool {
        self.0.get(&client).is_some_and(|live| live.is_known)
    }

    /// Notes which sessions are live, and since when.
    pub(super) fn follow_live_sessions(&mut self, cluster: &Cluster, ledger: &Ledger, view: &View) {
        for (index, client) in cluster.clients.iter().enumerate() {
            let Some((path, delay)) = live_path(cluster, ledger, client, view) else {
                self.0.remove(&index);
                continue;
            };
            // A congested leader proposes an expiry some time after it has decided on it.
            let is_late = ledger.clients.lives.is_overdue(
                path.leader,
                cluster.clocks(path.leader).mono_ms,
                path.session,
            );
            let new = Live { path, since: cluster.now, is_known: false };
            let live = self.0.entry(index).or_insert(new);
            if live.path != path {
                *live = new;
            }
            live.is_known |= live.since + delay <= cluster.now && !is_late;
        }
    }

    /// Checks a session whose expiry `leader` has just proposed.
    pub(super) fn check_not_live(
        &self,
        cluster: &Cluster,
        ledger: &Ledger,
        leader: usize,
        session: i64,
    ) -> Result<(), Violation> {
        for (index, Live { path, since, is_known }) in &self.0 {
            if !is_known || (path.session, path.leader) != (session, leader) {
                continue;
            }
            let client = &cluster.clients[*index];
            let state = match client.link(Purpose::Work) {
                Some(link) if link.established => "is connected to",
                Some(_) => "waits in a handshake at",
                None => "keeps dialing",
            };
            return Err(Rule::LiveSession.broken(format!(
                "s{} lets {session:#x} expire while client {index} {state} s{}; it has been live \
                 there for {} ms, was granted {} ms, and began with {} ms",
                leader + 1,
                path.member + 1,
                (cluster.now - since) / 1000,
                client.timeout_us() / 1000,
                ledger.clients.model.sessions.get(&session).map_or(0, |it| it.timeout_ms)
            )));
        }
        Ok(())
    }
}

/// The path of a live session, and the µs that a sign of life may take on it.
fn live_path(
    cluster: &Cluster,
    ledger: &Ledger,
    client: &SimClient,
    view: &View,
) -> Option<(Path, u64)> {
    let (session, (leader, _)) = (client.session.id, view.leader?);
    let member = attended_member(cluster, client).filter(|_| session != 0)?;
    let transfer = match view.members[member] {
        Contact::None => return None,
        Contact::Slow(rate) => {
            let window = BYTES_AHEAD.min(cluster.plan.shape.limits.queued_bytes / 16);
            (window + 2 * ledger.longest_request) as u64 * 1_000_000 / rate
        }
        Contact::Healthy => 0,
    };
    // An observer and its master may each keep a report for a third of a tick.
    let delay = cluster.plan.tick_us() * 2 / 3 + NETWORK_SLACK + transfer;
    let is_live = delay < client.timeout_us() / 2 + NETWORK_SLACK / 2
        && cluster.accepts_clients(member)
        && !cluster.is_blocked(client.node, member, Kind::Client);
    is_live.then_some((Path { session, member, leader }, delay))
}

/// The member to which a client shows that it is alive.
fn attended_member(cluster: &Cluster, client: &SimClient) -> Option<usize> {
    let link = client.link(Purpose::Work);
    if let Some(link) = link {
        let conn = cluster.conns.get(&link.conn)?;
        if !cluster.servers[link.server].is_running(conn.incarnations[1]) || link.read_only {
            return None;
        }
        if link.established {
            let is_punctual = cluster.now <= link.sent_at + client.timeout_us() / 3;
            // A client that does not read cannot notice a close, and so does not reconnect.
            let served = cluster.servers[link.server].process.as_ref()?.clients.get(&link.conn);
            let ignores_close = cluster.faults.stalled_reader.0 == link.conn
                && served.is_some_and(|it| it.client.is_closing());
            return (is_punctual && !ignores_close).then_some(link.server);
        }
    }
    let stays =
        |it: &&Bystander| it.activity != Activity::Roaming && cluster.now < cluster.plan.work_end;
    let dialed = client.bystander.as_ref().filter(stays);
    let member = link.map(|link| link.server).or(dialed.map(|it| it.member))?;
    // A member must refuse a client that has seen more than it has.
    let applied = cluster.servers[member].process.as_ref()?.shared.state.read().last_zxid();
    (client.session.seen <= applied.0).then_some(member)
}
