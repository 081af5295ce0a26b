//! Finds the voters that this server could not reach if an election began now.
//!
//! Followers do not need each other while the leader lives, so a firewall between them would go
//! unnoticed, and so would a login that one of them refuses. The probes have no effect on
//! elections. Source: `docs/spec/operations.md` 3.8.

use std::collections::BTreeMap;
use std::io::ErrorKind;
use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use oxkeeper_api::report::{LinkError, UnreachableVoter};
use oxkeeper_names as names;
use oxkeeper_proto::ensemble::HostPort;
use oxkeeper_proto::failover::SUSPECTING;
use oxkeeper_proto::quorum::InitialMessage;
use oxkeeper_proto::{Encode, ServerId};
use parking_lot::Mutex;
use tokio::net::TcpSocket;
use tokio::task::JoinSet;
use tokio::time::{Instant, timeout};

use super::{Actor, ElectionEvent, NO_ID, handshake};
use crate::net::link_errors::{ELECTION, Failure, QUORUM, address_list};

/// The time between two rounds of probes.
pub const PROBE_INTERVAL: Duration = Duration::from_secs(4);
/// The time for one probe, within which TCP repeats a lost packet twice.
const PROBE_LIMIT: Duration = Duration::from_millis(3800);
/// An election connection that has delivered a frame within this time needs no probe.
const HEARD_WITHIN: Duration = Duration::from_secs(3);
/// The time until an accepted login is tried again on the same election connection. Each login is
/// a line in the peer's log, and may be a request to the KDC.
const LOGIN_INTERVAL: Duration = Duration::from_secs(300);
/// A port is reported after this many failed probes in a row. One failure may be due to a pause of
/// this server.
const MIN_FAILURES: u32 = 2;

/// The error of a probe that has timed out.
const NO_ANSWER: &str = "no answer (connection timed out)";

/// The results of the probes.
#[derive(Default)]
pub struct Reach(Mutex<BTreeMap<ServerId, Peer>>);

#[derive(Default)]
struct Peer {
    /// Whether its last vote has shown that it runs Oxkeeper, which does not log a probe.
    is_oxkeeper: bool,
    /// Whether its current election connection has delivered a notification.
    has_spoken: bool,
    /// Whether its election port has answered a probe since its election connection last changed.
    has_answered: bool,
    /// When it accepted the last login, unless its election connection has changed since.
    logged_in: Option<Instant>,
    election: Failures,
    login: Failures,
    quorum: Failures,
}

/// The probes of one port that have failed in a row.
#[derive(Default)]
struct Failures {
    /// When the first began, and their number.
    run: Option<(Instant, u32)>,
    /// When the port last counted as working. A probe that began earlier proves nothing.
    cleared: Option<Instant>,
    /// The error of the last probe.
    last: Option<Failure>,
}

impl Failures {
    fn clear(&mut self) {
        *self = Failures { run: None, cleared: Some(Instant::now()), last: None };
    }

    fn note(&mut self, begun: Instant, has_answered: bool) {
        if has_answered {
            self.clear();
        } else if self.cleared <= Some(begun) {
            self.run.get_or_insert((begun, 0)).1 += 1;
        }
    }

    fn keep_error(&mut self, addresses: &[HostPort], error: &dyn std::fmt::Display) {
        self.last = Some(Failure::after(self.last.as_ref(), address_list(addresses), error));
    }

    fn reported_ms(&self) -> Option<u64> {
        let (since, count) = self.run?;
        (MIN_FAILURES <= count).then(|| since.elapsed().as_millis() as u64)
    }
}

impl Peer {
    /// Whether to probe the election port, if the peer has not been heard lately. Apache ZooKeeper
    /// logs each probe that arrives, so it gets at most one, and only after a sign of trouble.
    fn needs_election_probe(&self, is_linked: bool) -> bool {
        self.is_oxkeeper || !self.has_answered && (!is_linked || self.quorum.run.is_some())
    }

    /// Whether to try a login. Apache ZooKeeper would dial a server without an id back.
    fn needs_login_probe(&self) -> bool {
        let is_due = self.logged_in.is_none_or(|at| LOGIN_INTERVAL <= at.elapsed());
        self.is_oxkeeper && self.has_spoken && is_due
    }
}

impl Reach {
    /// Returns the voters whose probes keep failing.
    pub fn unreachable(&self) -> Vec<UnreachableVoter> {
        let describe = |(id, peer): (&ServerId, &Peer)| {
            let mut voter = UnreachableVoter::default();
            voter.server_id = *id;
            voter.election_port_ms = peer.election.reported_ms().or(peer.login.reported_ms());
            voter.quorum_port_ms = peer.quorum.reported_ms();
            voter.election_port_ms.or(voter.quorum_port_ms).map(|_| voter)
        };
        self.0.lock().iter().filter_map(describe).collect()
    }

    /// Returns the voters that have accepted the last login.
    pub fn logged_in_to(&self) -> Vec<ServerId> {
        let peers = self.0.lock();
        peers.iter().filter_map(|(id, peer)| peer.logged_in.and(Some(*id))).collect()
    }

    /// Returns the last error of each port whose probes keep failing.
    pub(super) fn errors(&self) -> Vec<LinkError> {
        let mut errors = Vec::new();
        for (id, peer) in self.0.lock().iter() {
            for (port, probes) in
                [(ELECTION, &peer.election), (ELECTION, &peer.login), (QUORUM, &peer.quorum)]
            {
                if let (Some(failing_ms), Some(last)) = (probes.reported_ms(), &probes.last) {
                    let mut error = last.report(Some(*id), port);
                    error.failing_ms = failing_ms;
                    errors.push(error);
                }
            }
        }
        errors
    }

    /// Follows the election connections, so that a restarted voter is reachable at once.
    pub(super) fn note(&self, event: &ElectionEvent) {
        match event {
            ElectionEvent::Link { peer, .. } => self.update(*peer, |peer| {
                (peer.has_spoken, peer.has_answered, peer.logged_in) = (false, false, None);
                peer.login.clear();
            }),
            ElectionEvent::Notified { from, notification } => self.update(*from, |peer| {
                if notification.state < SUSPECTING {
                    peer.is_oxkeeper = notification.identity.is_some();
                }
                // A connection alone proves nothing, because a frozen process still accepts one.
                if !std::mem::replace(&mut peer.has_spoken, true) {
                    peer.election.clear();
                    peer.quorum.clear();
                }
            }),
        }
    }

    fn update(&self, id: ServerId, change: impl FnOnce(&mut Peer)) {
        self.0.lock().get_mut(&id).map(change);
    }
}

impl Actor {
    /// Makes [`Reach`] follow the other voters. An observer follows none.
    pub(super) fn track_voters(&self) {
        let (members, me) = (self.members.committed(), self.config.me);
        let mut peers = self.reach.0.lock();
        let mut earlier = std::mem::take(&mut *peers);
        let others = members.voters().filter(|id| *id != me && members.is_voter(me));
        peers.extend(others.map(|id| (id, earlier.remove(&id).unwrap_or_default())));
    }

    /// Starts one round of probes. `leader` is `None` unless this server is in a quorum.
    pub(super) fn probe_voters(&mut self, leader: Option<ServerId>) {
        let (reach, begun) = (self.reach.clone(), Instant::now());
        self.resolve_members();
        for (&id, peer) in reach.0.lock().iter_mut() {
            let (link, addresses) = (self.link(id), self.addresses(id));
            let is_linked = link.is_some();
            let heard = link.and_then(|link| link.liveness().heard());
            let is_heard = heard.is_some_and(|heard| begun < heard + HEARD_WITHIN);
            let met_at = self.met.lock().get(id).and_then(|contact| contact.address);
            if !self.config.access.logins.logs_in() {
                peer.logged_in = None;
                peer.login.clear();
            } else if peer.needs_login_probe() && !addresses.is_empty() {
                self.probe_login(id, addresses.clone(), met_at);
            }
            if is_heard || addresses.is_empty() || !peer.needs_election_probe(is_linked) {
                peer.election.clear();
            } else {
                let (reach, config) = (reach.clone(), self.config.clone());
                self.tasks.spawn(async move {
                    let result =
                        handshake::check_at(&config, &addresses, met_at, PROBE_LIMIT).await;
                    reach.update(id, |peer| {
                        peer.has_answered = result.is_ok();
                        peer.election.note(begun, result.is_ok());
                        match result {
                            Err(error) if error.kind() == ErrorKind::TimedOut => {
                                peer.election.keep_error(&addresses, &NO_ANSWER);
                            }
                            Err(error) => peer.election.keep_error(&addresses, &error),
                            Ok(()) => {}
                        }
                    });
                });
            }
            // Only a leader listens on its quorum port, and it would log the probe. Without a
            // quorum any voter may be about to lead, so only a failing port is probed then.
            if leader.map_or(peer.quorum.run.is_none(), |leader| leader == id) {
                peer.quorum.clear();
            } else if let Some(spec) = self.members.committed().servers.get(&id) {
                let reach = reach.clone();
                let addresses: Vec<_> = spec.quorum_addresses().collect();
                self.tasks.spawn(async move {
                    let is_blocked = is_blocked(addresses.clone(), met_at).await;
                    reach.update(id, |peer| {
                        peer.quorum.note(begun, !is_blocked);
                        if is_blocked {
                            peer.quorum.keep_error(&addresses, &NO_ANSWER);
                        }
                    });
                });
            }
        }
    }

    /// Logs in to the election port of a voter, whose quorum port checks logins in the same way.
    ///
    /// The probe announces neither an id nor an address. The peer therefore closes the connection
    /// after the login, and keeps its election connection to this server.
    fn probe_login(&mut self, id: ServerId, addresses: Vec<HostPort>, met_at: Option<IpAddr>) {
        let (reach, config, begun) = (self.reach.clone(), self.config.clone(), Instant::now());
        let (protocol, wildcard) = (InitialMessage::V1, "0.0.0.0:1".to_owned());
        let message = InitialMessage { protocol, server: NO_ID, addresses: wildcard }.to_bytes();
        self.tasks.spawn(async move {
            let result = handshake::call(&config, id, &addresses, met_at, &message).await;
            reach.update(id, |peer| {
                if Some(begun) < peer.login.cleared {
                    return;
                }
                peer.logged_in = result.is_ok().then_some(begun);
                peer.login.note(begun, result.is_ok());
                if let Err(error) = result {
                    peer.login.keep_error(&addresses, &error);
                }
            });
        });
    }

    /// Looks up the addresses of the other members, if a refused connection may have been theirs.
    fn resolve_members(&mut self) {
        let errors = self.config.access.errors.clone();
        if !errors.has_refusals() {
            return;
        }
        let others = self.members.committed().servers.keys().filter(|id| **id != self.config.me);
        let members = Vec::from_iter(others.map(|id| (*id, self.addresses(*id))));
        self.tasks.spawn(async move {
            let mut hosts = BTreeMap::<_, Vec<_>>::new();
            for (id, addresses) in members {
                for address in addresses {
                    let found = names::resolve(&address).await.unwrap_or_default();
                    hosts.entry(id).or_default().extend(found.iter().map(SocketAddr::ip));
                }
            }
            errors.set_hosts(hosts);
        });
    }
}

/// Whether a port neither accepts nor refuses a connection at any of its known addresses. As for a
/// real connection, `met_at` stands in for a name that is unknown or stale.
async fn is_blocked(addresses: Vec<HostPort>, met_at: Option<IpAddr>) -> bool {
    let mut targets = Vec::new();
    for address in addresses.iter().filter(|address| !names::is_wildcard(&address.host)) {
        targets.extend(names::resolve(address).await.unwrap_or_default());
        let met_at = met_at.filter(|_| address.host.parse::<IpAddr>().is_err());
        targets.extend(met_at.map(|ip| SocketAddr::new(ip, address.port)));
    }
    targets.sort_unstable();
    targets.dedup();
    let connect = |target: SocketAddr| {
        let socket =
            if target.is_ipv4() { TcpSocket::new_v4() } else { TcpSocket::new_v6() }.ok()?;
        // A socket can connect to itself, which must not keep a leader on this host off its port.
        socket.set_reuseaddr(true).ok()?;
        Some(timeout(PROBE_LIMIT, socket.connect(target)))
    };
    let mut attempts: JoinSet<_> = targets.into_iter().filter_map(connect).collect();
    let has_tried = !attempts.is_empty();
    while let Some(attempt) = attempts.join_next().await {
        if let Ok(Ok(result)) = attempt
            && result.err().is_none_or(|error| error.kind() == ErrorKind::ConnectionRefused)
        {
            return false;
        }
    }
    has_tried
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_repeated_failures_since_the_last_contact_are_reported() {
        let (mut port, earlier) = (Failures::default(), Instant::now() - PROBE_LIMIT);
        port.clear();
        port.note(earlier, false);
        port.note(Instant::now(), false);
        assert_eq!(port.reported_ms(), None);
        port.note(Instant::now(), false);
        assert!(port.reported_ms().is_some());
        port.note(Instant::now(), true);
        assert_eq!(port.reported_ms(), None);
    }

    #[test]
    fn apache_zookeeper_is_probed_only_without_a_connection_and_until_it_answers() {
        let mut peer = Peer::default();
        assert!(!peer.needs_election_probe(true) && peer.needs_election_probe(false));
        peer.has_answered = true;
        assert!(!peer.needs_election_probe(false));
    }
}
