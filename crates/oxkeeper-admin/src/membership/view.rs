//! The members and what each of them does now.

use std::sync::Arc;

use oxkeeper_proto::ServerId;
use oxkeeper_proto::ensemble::{EnsembleConfig, HostPort, Role, ServerSpec};
use serde::{Serialize, Serializer};

use crate::diagnosis::why_unavailable;
use crate::ensemble::{Inspector, Server, unknown_addresses};
use crate::health::{self, Health};

/// The members and their present roles. It is serialized as the output of
/// `oxkeeper members -o json`.
#[derive(Debug)]
pub struct View {
    /// The configuration of the ensemble.
    pub config: EnsembleConfig,
    /// The answers of the members, in the order of their ids.
    pub servers: Vec<Server>,
}

impl View {
    /// Finds the members of `config`, and asks all of them in parallel.
    pub(crate) async fn of(inspector: &Arc<Inspector>, config: EnsembleConfig) -> View {
        let found = inspector.members(config.clone(), inspector.connect.servers[0].clone()).await;
        View { config, servers: inspector.introduce_all(&found).await }
    }

    /// Returns the member with this id.
    pub fn member(&self, id: ServerId) -> Option<&Server> {
        self.servers.iter().find(|server| server.id == Some(id))
    }

    /// Whether this member accepts writes.
    pub fn serves(&self, id: ServerId) -> bool {
        self.member(id).is_some_and(Server::serves)
    }

    /// Returns the id of the leader.
    pub fn leader(&self) -> Option<ServerId> {
        self.servers.iter().find(|server| server.leads())?.id
    }

    /// Returns whether the members are serving, and how many more may fail.
    pub fn health(&self) -> Health {
        Health::as_reported(Some(&self.config), &self.servers)
    }

    fn members(&self) -> impl Iterator<Item = Member<'_>> {
        self.config.servers.iter().zip(&self.servers).map(|((id, spec), server)| Member {
            id: *id,
            role: if spec.role == Role::Observer { "observer" } else { "participant" },
            weight: if spec.role == Role::Observer { 0 } else { self.config.weight(*id) },
            state: server.is_known().then(|| server.role()),
            zxid: server.summary.zxid.map(|zxid| zxid.to_string()),
            version: server.summary.version.as_deref(),
            address: server.address.as_ref().map(ToString::to_string),
            configured_address: spec.client.as_ref().map(ToString::to_string),
            peer_addresses: peer_addresses(spec),
            problem: why_unavailable(server, &self.servers).map(|problem| problem.text()),
        })
    }
}

/// One member. Its fields are keys of `oxkeeper members -o json`.
#[derive(Serialize)]
struct Member<'a> {
    id: ServerId,
    role: &'static str,
    weight: i64,
    state: Option<&'a str>,
    zxid: Option<String>,
    version: Option<&'a str>,
    /// The client address at which the member was asked.
    address: Option<String>,
    /// The client address in its `server.N` line.
    configured_address: Option<String>,
    peer_addresses: Vec<String>,
    problem: Option<String>,
}

fn peer_addresses(spec: &ServerSpec) -> Vec<String> {
    let addresses = spec.addresses.iter().map(|address| {
        let quorum = HostPort { host: address.host.clone(), port: address.quorum_port };
        format!("{quorum}:{}", address.election_port)
    });
    addresses.collect()
}

impl Serialize for View {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        #[derive(Serialize)]
        struct Json<'a> {
            #[serde(flatten)]
            health: Health,
            config_version: String,
            leader: Option<ServerId>,
            members: Vec<Member<'a>>,
        }
        let json = Json {
            health: self.health(),
            config_version: format!("{:x}", self.config.version),
            leader: self.leader(),
            members: self.members().collect(),
        };
        json.serialize(serializer)
    }
}

impl View {
    /// The headings of [`View::rows`].
    pub const HEADER: [&str; 7] = ["ID", "ROLE", "STATE", "ZXID", "VERSION", "CLIENTS", "PEERS"];

    /// Returns the cells of a table with one row for each member.
    pub fn rows(&self) -> Vec<Vec<String>> {
        let mut rows = Vec::new();
        for member in self.members() {
            let role = match (member.role, member.weight) {
                ("observer", _) | (_, 1) => member.role.to_owned(),
                (role, weight) => format!("{role}, weight {weight}"),
            };
            let or_dash = |text: Option<&str>| text.unwrap_or("-").to_owned();
            rows.push(vec![
                member.id.to_string(),
                role,
                or_dash(member.state),
                or_dash(member.zxid.as_deref()),
                or_dash(member.version),
                or_dash(member.configured_address.or(member.address).as_deref()),
                member.peer_addresses.join("|"),
            ]);
        }
        rows
    }

    /// Returns lines that say how many members may fail, and why some are not serving.
    pub fn notes(&self) -> String {
        let version = self.config.version;
        let mut text = format!("{} Configuration version {version:x}.\n", self.health().summary);
        text.extend(health::reasons(&self.servers).iter().map(|reason| format!("! {reason}\n")));
        text.extend(unknown_addresses(&self.servers).iter().map(|hint| format!("{hint}\n")));
        text
    }
}

#[cfg(test)]
mod tests {
    use oxkeeper_proto::Zxid;

    use super::*;
    use crate::answers::{Mode, Summary};
    use crate::ensemble::Unreachable;

    const TEXT: &str = "server.1=zk-0:2888:3888:participant;0.0.0.0:2181\n\
                        server.2=zk-1:2888:3888:participant;0.0.0.0:2181\n\
                        server.3=zk-2:2888:3888:participant;0.0.0.0:2181\n\
                        server.4=zk-3:2888:3888:observer;10.0.0.4:2182\nversion=100000000";

    fn view(modes: [Option<&str>; 4]) -> View {
        let server = |(id, mode): (ServerId, Option<&str>)| Server {
            id: Some(id),
            address: Some(HostPort { host: "zk".to_owned(), port: 2181 }),
            summary: Summary {
                mode: mode.and_then(Mode::read),
                zxid: mode.map(|_| Zxid::new(1, 7)),
                version: mode.map(|_| "3.9.5".to_owned()),
                ..Summary::default()
            },
            unreachable: mode.is_none().then_some(Unreachable::Refused),
            ..Server::default()
        };
        let servers = (1..).zip(modes).map(server).collect();
        View { config: EnsembleConfig::parse(TEXT).unwrap(), servers }
    }

    #[test]
    fn members_are_a_table_with_what_the_ensemble_can_bear() {
        let all = view([Some("follower"), Some("leader"), Some("follower"), None]);
        assert_eq!(
            all.rows().iter().map(|row| row.join(", ")).collect::<Vec<_>>(),
            [
                "1, participant, follower, 0x100000007, 3.9.5, 0.0.0.0:2181, zk-0:2888:3888",
                "2, participant, leader, 0x100000007, 3.9.5, 0.0.0.0:2181, zk-1:2888:3888",
                "3, participant, follower, 0x100000007, 3.9.5, 0.0.0.0:2181, zk-2:2888:3888",
                "4, observer, no answer, -, -, 10.0.0.4:2182, zk-3:2888:3888",
            ]
        );
        assert_eq!(
            all.notes(),
            "\
3 of 3 participants serve: a quorum can spare any one, but the links from servers 1, 2 and 3 are \
untested. Configuration version 100000000.
! server 4: no answer: connection refused: nothing is listening on its client port
"
        );
    }

    #[test]
    fn members_without_a_known_address_are_not_reported_as_a_lost_quorum() {
        let mut view = view([Some("leader"), None, None, None]);
        view.servers[1] = Server { id: Some(2), ..Server::default() };
        let text = view.notes();
        assert!(text.contains("no client address for server 2"), "{text}");
        assert!(!text.contains("no quorum"), "{text}");
    }

    #[test]
    fn json_has_the_members_and_the_conclusion() {
        let view = view([Some("follower"), Some("leader"), None, None]);
        let json = serde_json::to_value(view).unwrap();
        assert_eq!((&json["availability"], &json["leader"]), (&"serving".into(), &2.into()));
        assert_eq!(json["members"][2]["state"], "no answer");
        assert_eq!(json["members"][3]["role"], "observer");
    }
}
