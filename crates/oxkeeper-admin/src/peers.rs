//! Asks each member for its member list, its vote and the peers that it can reach. Oxkeeper answers
//! also without a quorum.

use std::net::IpAddr;
use std::sync::Arc;

use oxkeeper_api::queries::ZAB_STATE;
use oxkeeper_client::{ConnectString, HostPort};
use oxkeeper_proto::ServerId;
use serde::{Deserialize, Serialize};

use crate::answers::Mode;
use crate::ensemble::{Ensemble, Inspector, Server};
use crate::missing_answers::MissingAnswers;

/// An entry of a server's member list.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Member {
    /// Its id.
    pub id: ServerId,
    /// `participant` or `observer`.
    pub role: String,
    /// Its client address, if the configuration states it. The host may be a wildcard.
    pub client_address: Option<String>,
    /// Its election address. Several are joined by `|`.
    pub election_address: Option<String>,
}

/// A server's vote in the current or the last election.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Vote {
    /// The server that it votes for.
    pub leader: ServerId,
    /// The last zxid of that server, in hexadecimal.
    pub zxid: Option<String>,
    /// The epoch of that server.
    pub epoch: Option<i64>,
    /// The round of the election.
    pub round: Option<i64>,
}

/// One member's view of the ensemble.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct PeerState {
    /// Its name, such as `server 3`.
    pub server: String,
    /// Its id.
    pub id: Option<ServerId>,
    /// Its member list.
    pub members: Vec<Member>,
    /// Its vote, if it has one.
    pub vote: Option<Vote>,
    /// The servers with which it has a working election or quorum connection.
    pub reachable: Vec<ServerId>,
}

/// The views of all members that answered. A standalone server has none.
#[derive(Clone, Debug, Default, Serialize)]
pub struct Peers {
    /// The views, in the order of the servers.
    pub servers: Vec<PeerState>,
    /// One sentence for each group of servers that did not answer.
    pub problems: Vec<String>,
}

/// The answer to `zabstate`.
#[derive(Deserialize)]
struct ZabState {
    members: Option<Vec<Member>>,
    vote: Option<Vote>,
    reachable: Option<Vec<ServerId>>,
}

impl Peers {
    /// Asks all servers.
    pub async fn ask(inspector: &Arc<Inspector>, servers: &[Server]) -> Peers {
        const WHAT: &str = "the vote and the reachable peers";
        let mut members = servers.to_vec();
        members.retain(|server| server.mode() != Some(Mode::Standalone));
        let command = ZAB_STATE.answered_by().request();
        let answers = inspector.ask_own_all::<ZabState>(&members, &command).await;
        let (mut problems, mut states) = (MissingAnswers::default(), Vec::new());
        for (server, answer) in members.iter().zip(answers) {
            match problems.take(WHAT, server, answer) {
                Some(ZabState { members: Some(members), vote, reachable: Some(reachable) }) => {
                    let (id, server) = (server.id, server.name());
                    states.push(PeerState { server, id, members, vote, reachable });
                }
                Some(ZabState { members: None, .. }) => {
                    problems.add(WHAT, server, "this release does not report them");
                }
                Some(_) => problems.add(WHAT, server, "it is too busy or stalled to report them"),
                None => {}
            }
        }
        Peers { servers: states, problems: problems.sentences() }
    }

    /// Returns every member that any server lists, in the order of the ids.
    pub fn members(&self) -> Vec<Member> {
        let mut members: Vec<_> = self.servers.iter().flat_map(|it| it.members.clone()).collect();
        members.sort_by_key(|member| member.id);
        members.dedup_by_key(|member| member.id);
        members
    }

    /// Completes an ensemble whose configuration could not be read, as without a quorum: gives the
    /// silent servers their ids, and adds the members that were not named. `seen` is the result of
    /// [`Inspector::look`], and the returned ensemble is the argument of the next one.
    ///
    /// The configuration stays `None`, because these lists have no weights and may be outdated.
    pub fn complete(&self, seen: &Ensemble) -> Ensemble {
        let mut servers: Vec<_> = seen.servers.iter().map(Server::without_answers).collect();
        let members = if seen.config.is_none() { self.members() } else { Vec::new() };
        let mut missing = Vec::new();
        for member in members {
            if servers.iter().any(|server| server.id == Some(member.id)) {
                continue;
            }
            let (id, address) = (Some(member.id), member.address());
            let election_host = member.election_host();
            let is_member = |server: &Server| match (&server.address, &address) {
                _ if server.id.is_some() => false,
                (Some(named), None) => {
                    election_host.as_ref().is_some_and(|it| is_same_host(&named.host, it))
                }
                (Some(named), Some(listed)) => {
                    named.port == listed.port && is_same_host(&named.host, &listed.host)
                }
                (None, _) => false,
            };
            let named: Vec<_> = (0..servers.len()).filter(|at| is_member(&servers[*at])).collect();
            match named[..] {
                [at] => servers[at].id = id,
                _ => missing.push(Server { id, address, ..Server::default() }),
            }
        }
        // A silent server that could not be identified is probably one of the missing members, and
        // must not be counted twice.
        if servers.iter().all(|server| server.id.is_some()) {
            servers.append(&mut missing);
        }
        servers.sort_by_key(|server| (server.id.is_none(), server.id));
        Ensemble { config: seen.config.clone(), servers }
    }
}

impl Member {
    /// Returns its client address, with the host of its election address in place of a wildcard.
    pub fn address(&self) -> Option<HostPort> {
        let HostPort { host, port } = first_address(self.client_address.as_deref()?)?;
        let host = if is_wildcard(&host) { self.election_host()? } else { host };
        Some(HostPort { host, port })
    }

    fn election_host(&self) -> Option<String> {
        let host = first_address(self.election_address.as_deref()?)?.host;
        (!is_wildcard(&host)).then_some(host)
    }
}

fn first_address(text: &str) -> Option<HostPort> {
    let first = text.split('|').next().filter(|first| !first.is_empty())?;
    first.parse::<ConnectString>().ok()?.servers.into_iter().next()
}

/// Whether two names are equal, except for a DNS search domain at the end of one of them.
fn is_same_host(one: &str, two: &str) -> bool {
    let extends =
        |long: &str, short| long.strip_prefix(short).is_some_and(|it: &str| it.starts_with('.'));
    one == two || extends(one, two) || extends(two, one)
}

fn is_wildcard(host: &str) -> bool {
    host.parse::<IpAddr>().is_ok_and(|ip| ip.is_unspecified())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_member_list_names_the_silent_servers_and_adds_the_others() {
        let member = |id, client: Option<&str>| Member {
            id,
            role: "participant".to_owned(),
            client_address: client.map(str::to_owned),
            election_address: Some(format!("zk{id}:3888")),
        };
        let members = vec![member(1, None), member(2, None), member(3, Some("0.0.0.0:2183"))];
        let (server, id) = ("server 1".to_owned(), Some(1));
        let state = PeerState { server, id, members, vote: None, reachable: Vec::new() };
        let peers = Peers { servers: vec![state], problems: Vec::new() };
        let at = |address| Server::at(first_address(address).unwrap());
        let servers = vec![at("zk2:2181"), Server { id, ..at("zk1:2181") }];
        let found = peers.complete(&Ensemble { config: None, servers });
        let show = |it: &Server| format!("{} {}", it.name(), it.address.as_ref().unwrap());
        assert_eq!(
            found.servers.iter().map(show).collect::<Vec<_>>(),
            ["server 1 zk1:2181", "server 2 zk2:2181", "server 3 zk3:2183"]
        );
        let servers =
            vec![at("zk2.svc:2181"), at("zk3.svc:2183"), Server { id, ..at("zk1.svc:2181") }];
        let found = peers.complete(&Ensemble { config: None, servers });
        assert_eq!(Vec::from_iter(found.servers.iter().map(|it| it.id)), [1, 2, 3].map(Some));
        // Forwarded ports do not show which silent server is which member.
        let servers =
            vec![at("localhost:1"), at("localhost:2"), Server { id, ..at("localhost:3") }];
        assert_eq!(peers.complete(&Ensemble { config: None, servers }).servers.len(), 3);
    }
}
