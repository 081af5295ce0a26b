//! The members and what each of them does now.

use std::fmt;
use std::time::Duration;

use oxkeeper_client::Access;
use oxkeeper_proto::ServerId;
use oxkeeper_proto::ensemble::{EnsembleConfig, HostPort, Role, ServerSpec};

use crate::answers::Summary;
use crate::four_letter;

/// How long a member may take to say what it does.
const LIMIT: Duration = Duration::from_secs(1);

/// How members are reached.
#[derive(Clone, Debug)]
pub struct Way {
    /// The server that was asked first. Its host counts for members that name none for their clients, or one that
    /// means another machine wherever it is read; its port for those that tell no port with TLS, if there is TLS.
    pub first: HostPort,
    pub access: Access,
}

/// What a member says of itself.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct State {
    /// Empty if it serves nobody.
    pub summary: Summary,
    /// Does anything answer there?
    pub answers: bool,
}

/// All members.
#[derive(Debug)]
pub struct View {
    /// The configuration of the ensemble.
    pub config: EnsembleConfig,
    /// The state of each member.
    pub states: Vec<(ServerId, State)>,
}

impl View {
    /// Asks all members at the same time.
    pub fn of(config: EnsembleConfig, way: &Way) -> View {
        let states = std::thread::scope(|scope| {
            let asked: Vec<_> = config
                .servers
                .iter()
                .map(|(id, spec)| (*id, scope.spawn(|| State::of(spec, way))))
                .collect();
            let answer = |(id, thread): (_, std::thread::ScopedJoinHandle<'_, State>)| {
                (id, thread.join().unwrap_or_default())
            };
            asked.into_iter().map(answer).collect()
        });
        View { config, states }
    }

    /// Does the member serve?
    pub fn serves(&self, id: ServerId) -> bool {
        let serves = |state: &State| state.mode().is_some_and(|mode| mode != "read-only");
        self.states.iter().any(|(other, state)| *other == id && serves(state))
    }

    /// Who leads.
    pub fn leader(&self) -> Option<ServerId> {
        let leads = |(_, state): &&(ServerId, State)| state.mode() == Some("leader");
        self.states.iter().find(leads).map(|(id, _)| *id)
    }
}

/// Where a member's clients connect.
pub fn client_address(spec: &ServerSpec, way: &Way) -> Option<HostPort> {
    let (host, port) = match (&spec.secure_client, &spec.client) {
        (Some(secure), _) if way.access.is_tls() => (Some(&secure.host), secure.port),
        (_, client) if way.access.is_tls() => {
            (client.as_ref().map(|client| &client.host), way.first.port)
        }
        (_, client) => client.as_ref().map(|client| (Some(&client.host), client.port))?,
    };
    let named = host.filter(|host| *host != "0.0.0.0" && *host != "::");
    let peer = spec.addresses.first().map(|address| &address.host);
    let host = named.or(peer).unwrap_or(&way.first.host).clone();
    Some(HostPort { host, port })
}

impl State {
    /// Asks the server.
    pub fn of(spec: &ServerSpec, way: &Way) -> State {
        let Some(address) = client_address(spec, way) else { return State::default() };
        match four_letter::ask(&way.access, &address, "srvr", LIMIT) {
            Ok(answer) => State { summary: Summary::read(&answer), answers: true },
            Err(_) => State::default(),
        }
    }

    /// `leader`, `follower`, `observer`, `read-only`. Without it, it serves nobody.
    pub fn mode(&self) -> Option<&str> {
        self.summary.mode.as_deref()
    }

    fn name(&self) -> &str {
        match self.mode() {
            Some(mode) => mode,
            None if self.answers => "not serving",
            None => "no answer",
        }
    }
}

/// A table, and whether the ensemble could lose a member.
impl fmt::Display for View {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut rows =
            vec![["ID", "PART", "STATE", "ZXID", "VERSION", "CLIENTS", "PEERS"].map(str::to_owned)];
        for (id, state) in &self.states {
            let spec = &self.config.servers[id];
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
            let zxid = state.summary.zxid.map(|zxid| zxid.to_string());
            rows.push([
                id.to_string(),
                part,
                state.name().to_owned(),
                or_dash(zxid),
                or_dash(state.summary.version.clone()),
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
        let margin = margin(&self.config, |id| self.serves(id));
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

    const TEXT: &str = "server.1=zk-0:2888:3888:participant;0.0.0.0:2181\n\
                        server.2=zk-1:2888:3888:participant;0.0.0.0:2181\n\
                        server.3=zk-2:2888:3888:participant;0.0.0.0:2181\n\
                        server.4=zk-3:2888:3888:observer;10.0.0.4:2182\nversion=100000000";

    fn view(modes: [Option<&str>; 4]) -> View {
        let state = |mode: Option<&str>| State {
            summary: Summary {
                mode: mode.map(str::to_owned),
                zxid: mode.map(|_| Zxid::new(1, 7)),
                version: mode.map(|_| "3.9.5".to_owned()),
                ..Summary::default()
            },
            answers: mode.is_some(),
        };
        let states = (1..).zip(modes.map(state)).collect();
        View { config: EnsembleConfig::parse(TEXT).unwrap(), states }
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
    fn five_members_bear_the_loss_of_two() {
        let line = |id: u64| format!("server.{id}=zk-{id}:2888:3888:participant;2181\n");
        let text: String = (1..=5).map(line).collect();
        let state = || State {
            summary: Summary { mode: Some("follower".to_owned()), ..Summary::default() },
            answers: true,
        };
        let states = (1..=5).map(|id| (id, state())).collect();
        let view = View { config: EnsembleConfig::parse(&text).unwrap(), states };
        assert!(view.margin().starts_with("5 of 5 participants serve: any two of them may fail."));
    }

    #[test]
    fn clients_of_all_addresses_find_the_server_where_its_peers_do() {
        let config = EnsembleConfig::parse(TEXT).unwrap();
        let way =
            Way { first: HostPort { host: "here".to_owned(), port: 1 }, access: Access::default() };
        let address = |id| client_address(&config.servers[&id], &way).unwrap().to_string();
        assert_eq!((address(1), address(4)), ("zk-0:2181".to_owned(), "10.0.0.4:2182".to_owned()));
    }
}
