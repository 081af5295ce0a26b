//! Finds the servers that a member list leaves out: the other side of a split, and servers that
//! follow without a vote because they have not been added yet or were removed.
//!
//! Any other named address is an alias of a member or a load balancer, and is not shown.

use std::sync::Arc;
use std::time::Duration;

use oxkeeper_proto::ensemble::EnsembleConfig;

use crate::answers::Mode;
use crate::ensemble::{Ensemble, Inspector, Server};
use crate::join_all;
use crate::problem::Kind;
use crate::situation::{Situation, refuses_leader};

/// The time that an election gets to finish between two looks.
const SETTLE_TIME: Duration = Duration::from_millis(300);

/// Returns the result of `look`, but looks again before it shows a dispute about the leader, because
/// answers from before and after an ordinary election seem to be one.
pub async fn settled<F: Future<Output = Ensemble>>(mut look: impl FnMut() -> F) -> Ensemble {
    let seen = look().await;
    if !matches!(
        situation(&seen),
        Some(Kind::TwoLeaders | Kind::CutOffLeader | Kind::RefusedLeader)
    ) {
        return seen;
    }
    tokio::time::sleep(SETTLE_TIME).await;
    look().await
}

fn situation(seen: &Ensemble) -> Option<Kind> {
    Situation::of(seen.config.as_ref(), &seen.servers).map(|situation| situation.kind)
}

impl Inspector {
    /// As [`Inspector::look`], but also looks for servers that the member list does not have.
    /// They are appended to `found`, and to the result.
    pub async fn look_with_outsiders(self: &Arc<Self>, found: &mut Ensemble) -> Ensemble {
        let unlisted = self.introduce_unlisted(found);
        let (seen, unlisted) = tokio::join!(self.look_settled(found), unlisted);
        let seen = Arc::new(seen);
        self.append_other_sides(found, &seen, unlisted).await;
        match found.servers.len() == seen.servers.len() {
            true => Arc::unwrap_or_clone(seen),
            false => self.look(found).await,
        }
    }

    /// Appends the servers that the member list does not have to `found`. Asks no AdminServer.
    pub async fn add_outsiders(self: &Arc<Self>, found: &mut Ensemble) {
        let (seen, unlisted) =
            tokio::join!(self.look_at_client_ports(found), self.introduce_unlisted(found));
        self.append_other_sides(found, &Arc::new(seen), unlisted).await;
    }

    /// Returns the named servers whose addresses `found` does not have.
    pub fn unlisted(&self, found: &Ensemble) -> Vec<Server> {
        let named = &self.connect.servers;
        // A single named server is the one that has supplied the member list.
        let is_unlisted = |server: &Server| named.len() > 1 && !has_address_of(found, server);
        named.iter().cloned().map(Server::at).filter(is_unlisted).collect()
    }

    fn introduce_unlisted(
        self: &Arc<Self>,
        found: &Ensemble,
    ) -> impl Future<Output = Vec<Server>> + use<> {
        let asked = self.unlisted(found).into_iter().map(|server| self.clone().introduce(server));
        join_all(Vec::from_iter(asked))
    }

    async fn append_other_sides(
        self: &Arc<Self>,
        found: &mut Ensemble,
        seen: &Arc<Ensemble>,
        unlisted: Vec<Server>,
    ) {
        let doubtful = seen.servers.iter().filter(|server| may_follow_another(server, seen));
        let asked: Vec<_> = (unlisted.into_iter().chain(doubtful.cloned()))
            .map(|server| self.clone().other_side(server, seen.clone()))
            .collect();
        for server in join_all(asked).await.into_iter().flatten() {
            if !has_address_of(found, &server) {
                let Server { id, address, is_non_member, .. } = server;
                found.servers.push(Server { id, address, is_non_member, ..Server::default() });
            }
        }
    }

    /// As [`Inspector::look`], but [`settled`]. It also shows a standalone server only once, however
    /// many of the named addresses lead to it.
    pub async fn look_settled(self: &Arc<Self>, found: &mut Ensemble) -> Ensemble {
        let seen = settled(|| self.look(found)).await;
        match situation(&seen) {
            Some(Kind::Split) if found.config.is_none() && remove_aliases(found).await => {
                self.look(found).await
            }
            _ => seen,
        }
    }

    /// Returns the servers on the side of `server`, or none if it is a member on the side of `seen`.
    async fn other_side(self: Arc<Self>, server: Server, seen: Arc<Ensemble>) -> Vec<Server> {
        let (Some(ours), Some(address)) = (&seen.config, &server.address) else {
            return Vec::new();
        };
        if server.mode() == Some(Mode::Standalone) {
            return vec![server];
        }
        let is_unlisted = |it: &Server| it.id.is_some_and(|id| !ours.servers.contains_key(&id));
        if server.serves()
            && let Some(theirs) = self.config(address).await
            && (are_disjoint(ours, &theirs) || !ours.servers.keys().eq(theirs.servers.keys()))
        {
            let is_separate = are_disjoint(ours, &theirs);
            let mut side = self.introduce_all(&self.members(theirs, address.clone()).await).await;
            side.retain(|it| it.is_known() && (is_separate || is_unlisted(it)));
            // Without client addresses in the lists, equal ids can lead to the servers of `seen`.
            side.retain(|it| !is_separate || !has_address_of(&seen, it));
            // Member lists also differ during a rolling change, but then there is one leader.
            if side.iter().any(Server::leads) {
                return side;
            }
        }
        let id = |it: &Server| it.report.as_ref()?.ensemble_id.clone();
        let ids: Vec<_> = seen.servers.iter().filter_map(id).collect();
        let is_foreign = id(&server).is_some_and(|id| !ids.is_empty() && !ids.contains(&id));
        let is_rival = server.leads() || refuses_leader(&server, &seen.servers);
        if is_foreign || (is_rival && is_unlisted(&server)) {
            return vec![server];
        }
        let id = match server.id {
            _ if !server.serves() => return Vec::new(),
            None => self.configured_id(address).await,
            id => id,
        };
        Vec::from_iter(Some(Server { id, is_non_member: true, ..server }).filter(is_unlisted))
    }
}

/// Removes the servers whose address resolves to that of an earlier one. Returns whether any did.
async fn remove_aliases(found: &mut Ensemble) -> bool {
    let (count, mut known) = (found.servers.len(), Vec::new());
    for server in std::mem::take(&mut found.servers) {
        let sockets = match &server.address {
            Some(address) => oxkeeper_names::resolve(address).await.unwrap_or_default(),
            None => Vec::new(),
        };
        if !sockets.iter().any(|socket| known.contains(socket)) {
            found.servers.push(server);
        }
        known.extend(sockets);
    }
    found.servers.len() < count
}

fn has_address_of(ensemble: &Ensemble, server: &Server) -> bool {
    ensemble.servers.iter().any(|known| known.address == server.address)
}

/// Whether there is a sign that `server` follows another leader than the one of `seen`.
fn may_follow_another(server: &Server, seen: &Ensemble) -> bool {
    let follows = |server: &Server| server.mode() == Some(Mode::Follower);
    let Some(leader) = seen.leader().filter(|_| follows(server)) else { return false };
    if server.reported().leader.is_some() {
        return server.reported().leader != leader.id;
    }
    let followers = seen.servers.iter().filter(|server| follows(server)).count() as u64;
    match leader.metrics.count("synced_followers") {
        Some(synced) => synced < followers,
        None => leader.summary.zxid.is_some() && leader.summary.zxid != server.summary.zxid,
    }
}

/// Whether two member lists share no quorum address, as those of an ensemble and its clone.
fn are_disjoint(one: &EnsembleConfig, other: &EnsembleConfig) -> bool {
    let addresses = |config: &EnsembleConfig| -> Vec<_> {
        config.servers.values().flat_map(|spec| spec.quorum_addresses()).collect()
    };
    let others = addresses(other);
    !addresses(one).iter().any(|address| others.contains(address))
}
