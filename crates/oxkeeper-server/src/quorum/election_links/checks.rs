//! Finds out, for monitoring, whether the peers with an election connection still respond.
//!
//! An election connection stays open if the peer's process is frozen, so the peer is tested with
//! [`handshake::check`]. These checks are made on request, and have no effect on elections.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use oxkeeper_api::report::LinkError;
use oxkeeper_names as names;
use oxkeeper_proto::ServerId;
use oxkeeper_proto::ensemble::{EnsembleConfig, HostPort};
use parking_lot::{Condvar, Mutex};
use tokio::runtime::Handle;

use super::{ElectionConfig, ElectionEvent, Reach, handshake};
use crate::net::link_errors::LinkErrors;

/// Callers wait this long for a check, and then get the previous result. The commands of `oxkeeper`
/// ask `zabstate` to find an AdminServer at the default port, and give up after 700 ms.
const WAIT_LIMIT: Duration = Duration::from_millis(250);
/// A peer that has not answered a check after this time counts as not responding.
const ANSWER_LIMIT: Duration = Duration::from_secs(1);
/// A check is given up after this time. Until then, a late answer still counts.
const CHECK_LIMIT: Duration = Duration::from_secs(10);
/// The result of a check is reused for this time, which limits the rate of checks.
const REUSE: Duration = Duration::from_secs(1);

/// The peers with an election connection, and the checks of whether they respond.
pub struct PeerChecks {
    /// The results of the periodic probes.
    pub reach: Arc<Reach>,
    config: ElectionConfig,
    runtime: Handle,
    peers: Mutex<BTreeMap<ServerId, Peer>>,
    finished: Condvar,
}

#[derive(Default)]
struct Peer {
    /// Only Oxkeeper is checked, because Apache ZooKeeper would log a warning for each check.
    is_oxkeeper: bool,
    /// When the check in progress began.
    checking: Option<Instant>,
    /// When the last check ended, and whether the peer responded.
    last: Option<(Instant, bool)>,
}

impl Peer {
    /// Returns the time until which callers wait for the check in progress. They do not wait for a
    /// peer that has just failed a check.
    fn awaited_until(&self) -> Option<Instant> {
        let has_failed = self.last.is_some_and(|(at, ok)| !ok && at.elapsed() < CHECK_LIMIT);
        self.checking.filter(|_| !has_failed).map(|begun| begun + WAIT_LIMIT)
    }

    /// Returns `None` if the peer cannot be checked, or while its first check is undecided.
    fn responds(&self) -> Option<bool> {
        let is_overdue = self.checking.is_some_and(|begun| ANSWER_LIMIT <= begun.elapsed());
        let responds = if is_overdue { Some(false) } else { self.last.map(|(_, ok)| ok) };
        responds.filter(|_| self.is_oxkeeper)
    }
}

impl PeerChecks {
    /// Creates the checks of a server. They run on the current runtime.
    pub(super) fn new(config: ElectionConfig) -> PeerChecks {
        let (reach, peers, finished) = Default::default();
        PeerChecks { reach, config, runtime: Handle::current(), peers, finished }
    }

    /// The last errors of this server's links.
    pub fn errors(&self) -> &LinkErrors {
        &self.config.access.errors
    }

    /// Whether this server logs in to its peers with SASL, or requires that of them.
    pub fn uses_logins(&self) -> bool {
        let logins = &self.config.access.logins;
        logins.logs_in() || logins.are_required()
    }

    /// Returns the last error of each link that keeps failing. That of a real connection is
    /// preferred to that of a probe.
    pub fn link_errors(&self) -> Vec<LinkError> {
        let mut errors = self.errors().of_election();
        let is_known = |probe: &LinkError, errors: &[LinkError]| {
            errors.iter().any(|it| it.server_id == probe.server_id && it.port == probe.port)
        };
        for probe in self.reach.errors() {
            if !is_known(&probe, &errors) {
                errors.push(probe);
            }
        }
        errors
    }

    /// Follows the election connections, and notes which peers run Oxkeeper.
    pub(super) fn note(&self, event: &ElectionEvent) {
        self.reach.note(event);
        match *event {
            ElectionEvent::Link { peer, up } => self.errors().election_linked(peer, up),
            ElectionEvent::Notified { from, .. } => self.errors().forget(from),
        }
        let mut peers = self.peers.lock();
        match event {
            ElectionEvent::Link { peer, up: true } => drop(peers.insert(*peer, Peer::default())),
            ElectionEvent::Link { peer, up: false } => drop(peers.remove(peer)),
            ElectionEvent::Notified { from, notification } => {
                if let Some(peer) = peers.get_mut(from) {
                    peer.is_oxkeeper |= notification.identity.is_some();
                }
            }
        }
    }

    /// Returns those of the `wanted` members that have an election connection, and whether each
    /// responds. That is `None` if it is not known. Blocks for up to a quarter of a second.
    pub fn check(
        self: &Arc<Self>,
        members: &EnsembleConfig,
        wanted: &[ServerId],
    ) -> BTreeMap<ServerId, Option<bool>> {
        let mut peers = self.peers.lock();
        for id in wanted {
            let (Some(peer), Some(spec)) = (peers.get_mut(id), members.servers.get(id)) else {
                continue;
            };
            let addresses = spec.election_addresses().filter(|it| !names::is_wildcard(&it.host));
            let addresses: Vec<_> = addresses.collect();
            peer.is_oxkeeper &= !addresses.is_empty();
            let is_due = peer.last.is_none_or(|(at, _)| REUSE <= at.elapsed());
            if peer.is_oxkeeper && peer.checking.is_none() && is_due {
                let begun = *peer.checking.insert(Instant::now());
                self.runtime.spawn(self.clone().run(*id, addresses, begun));
            }
        }
        let limit = Instant::now() + WAIT_LIMIT;
        while let Some(until) = wanted.iter().filter_map(|id| peers.get(id)?.awaited_until()).max()
            && !self.finished.wait_until(&mut peers, until.min(limit)).timed_out()
        {}
        wanted.iter().filter_map(|id| Some((*id, peers.get(id)?.responds()))).collect()
    }

    async fn run(self: Arc<Self>, id: ServerId, addresses: Vec<HostPort>, begun: Instant) {
        let responds = handshake::check(&self.config, &addresses, CHECK_LIMIT).await.is_ok();
        // The election connection may have been replaced meanwhile.
        if let Some(peer) = self.peers.lock().get_mut(&id).filter(|it| it.checking == Some(begun)) {
            (peer.checking, peer.last) = (None, Some((Instant::now(), responds)));
        }
        self.finished.notify_all();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_silent_peer_delays_an_answer_only_briefly_and_fails_after_a_second() {
        let begun = Instant::now();
        let mut peer = Peer { is_oxkeeper: true, checking: Some(begun), last: None };
        assert!(peer.awaited_until().unwrap() <= begun + Duration::from_millis(350));
        assert_eq!(peer.responds(), None);
        peer.last = Some((begun, true));
        assert_eq!(peer.responds(), Some(true));
        peer.checking = Some(begun - ANSWER_LIMIT);
        assert_eq!(peer.responds(), Some(false));
    }
}
