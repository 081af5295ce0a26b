//! The members and what each of them does now.

use std::fmt;
use std::sync::Arc;

use oxkeeper_proto::ServerId;
use oxkeeper_proto::ensemble::{EnsembleConfig, HostPort, Role};

use crate::ensemble::{Inspector, Server, unknown_addresses};
use crate::tasks::join_all;

/// The members and their present roles. It is displayed as a table.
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
        let ask = |server| inspector.clone().introduce_member(server);
        View { config, servers: join_all(found.servers.into_iter().map(ask)).await }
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
        self.servers.iter().find(|server| server.mode() == Some("leader"))?.id
    }
}

/// A table, and whether the ensemble could lose a member.
impl fmt::Display for View {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut rows =
            vec![["ID", "PART", "STATE", "ZXID", "VERSION", "CLIENTS", "PEERS"].map(str::to_owned)];
        for ((id, spec), server) in self.config.servers.iter().zip(&self.servers) {
            let part = match (spec.role, self.config.weight(*id)) {
                (Role::Observer, _) => "observer".to_owned(),
                (Role::Participant, 1) => "participant".to_owned(),
                (Role::Participant, weight) => format!("participant, weight {weight}"),
            };
            let or_dash = |text: Option<String>| text.unwrap_or_else(|| "-".to_owned());
            let clients = spec.client.as_ref().map(ToString::to_string);
            let peers = spec.addresses.iter().map(|address| {
                let quorum = HostPort { host: address.host.clone(), port: address.quorum_port };
                format!("{quorum}:{}", address.election_port)
            });
            let peers = peers.collect::<Vec<_>>().join("|");
            let zxid = server.summary.zxid.map(|zxid| zxid.to_string());
            rows.push([
                id.to_string(),
                part,
                server.role().to_owned(),
                or_dash(zxid),
                or_dash(server.summary.version.clone()),
                or_dash(clients),
                peers,
            ]);
        }
        let width = |column: usize| rows.iter().map(|row| row[column].len()).max().unwrap_or(0);
        let widths: Vec<_> = (0..7).map(width).collect();
        for row in &rows {
            let cells = row.iter().zip(&widths).map(|(cell, width)| format!("{cell:width$}"));
            writeln!(f, "{}", cells.collect::<Vec<_>>().join("  ").trim_end())?;
        }
        writeln!(f, "\n{}", self.margin())
    }
}

impl View {
    fn margin(&self) -> String {
        // Nothing can be said of the quorum while the state of a member is unknown.
        let margin = unknown_addresses(&self.servers)
            .unwrap_or_else(|| margin(&self.config, |id| self.serves(id)));
        format!("{margin} Configuration version {:x}.", self.config.version)
    }
}

/// What the ensemble can bear.
pub fn margin(config: &EnsembleConfig, serves: impl Fn(ServerId) -> bool) -> String {
    let voters: Vec<_> = config.voters().collect();
    let up: Vec<_> = voters.iter().copied().filter(|id| serves(*id)).collect();
    let bears = |one: ServerId, two: ServerId| {
        config.is_quorum(|id| id != one && id != two && up.contains(&id))
    };
    let what = if !config.is_quorum(|id| up.contains(&id)) {
        "no quorum: nobody can write"
    } else if up.iter().all(|one| up.iter().all(|two| bears(*one, *two))) {
        "any two of them may fail"
    } else if up.iter().all(|id| bears(*id, *id)) {
        "any one of them may fail"
    } else {
        "if one more fails, nobody can write"
    };
    format!("{} of {} participants serve: {what}.", up.len(), voters.len())
}

#[cfg(test)]
mod tests {
    use oxkeeper_proto::Zxid;

    use super::*;
    use crate::answers::Summary;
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
                mode: mode.map(str::to_owned),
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
            all.to_string(),
            "\
ID  PART         STATE      ZXID         VERSION  CLIENTS        PEERS
1   participant  follower   0x100000007  3.9.5    0.0.0.0:2181   zk-0:2888:3888
2   participant  leader     0x100000007  3.9.5    0.0.0.0:2181   zk-1:2888:3888
3   participant  follower   0x100000007  3.9.5    0.0.0.0:2181   zk-2:2888:3888
4   observer     no answer  -            -        10.0.0.4:2182  zk-3:2888:3888

3 of 3 participants serve: any one of them may fail. Configuration version 100000000.
"
        );
        let two = view([None, Some("leader"), Some("follower"), None]).margin();
        assert!(two.starts_with("2 of 3 participants serve: if one more fails, nobody can write."));
        assert!(view([None, None, Some("read-only"), None]).margin().contains("no quorum"));
    }

    #[test]
    fn members_without_a_known_address_are_not_reported_as_a_lost_quorum() {
        let mut view = view([Some("leader"), None, None, None]);
        view.servers[1] = Server { id: Some(2), ..Server::default() };
        assert!(view.margin().contains("clients of server 2 connect"), "{view}");
        assert!(!view.margin().contains("no quorum"), "{view}");
    }

    #[test]
    fn five_members_bear_the_loss_of_two() {
        let line = |id: u64| format!("server.{id}=zk-{id}:2888:3888:participant;2181\n");
        let text: String = (1..=5).map(line).collect();
        let server = |id| Server {
            id: Some(id),
            address: Some(HostPort { host: "zk".to_owned(), port: 2181 }),
            summary: Summary { mode: Some("follower".to_owned()), ..Summary::default() },
            ..Server::default()
        };
        let servers = (1..=5).map(server).collect();
        let view = View { config: EnsembleConfig::parse(&text).unwrap(), servers };
        assert!(view.margin().starts_with("5 of 5 participants serve: any two of them may fail."));
    }
}
