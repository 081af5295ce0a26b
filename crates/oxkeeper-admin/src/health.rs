//! Decides whether an ensemble is serving.
//!
//! A false "no quorum" sends operators to disaster recovery, so this module keeps "it is down"
//! apart from "it could not be asked". A timeout, a failed TLS handshake, a name that does not
//! resolve and a missing address all leave the state of a server unknown.

mod tolerance;

use oxkeeper_host::units::plain_count;
use oxkeeper_proto::ensemble::EnsembleConfig;
use serde::Serialize;

use crate::answers::Mode;
use crate::diagnosis::why_unavailable;
use crate::ensemble::{Server, State, Unreachable, voters_in};
use crate::problem::Kind;
use crate::situation::Situation;
use crate::text::server_list;

/// Whether an ensemble is serving.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum Availability {
    /// A server reports a quorum, or a standalone server is serving.
    Serving,
    /// The servers are known to be down or not serving.
    NotServing,
    /// Too few servers could be asked, or their answers contradict each other.
    Unknown,
}

/// The conclusion from the answers of all servers.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Health {
    /// Whether the ensemble is serving.
    pub availability: Availability,
    /// The conclusion and its grounds, in whole sentences.
    pub summary: String,
}

impl Health {
    /// Judges `servers`. Without `config` they are only those that the user has named, so the
    /// ensemble may have more members.
    pub fn of(config: Option<&EnsembleConfig>, servers: &[Server]) -> Health {
        let health = Health::as_reported(config, servers);
        let is_reassuring = health.availability == Availability::Serving
            && Situation::of(config, servers).is_none();
        match config.filter(|_| is_reassuring).and_then(|config| doubt(config, servers)) {
            Some(summary) => Health { availability: Availability::Unknown, summary },
            None => health,
        }
    }

    /// Like [`Health::of`], but believes a member that reports a quorum while others time out. This
    /// is for a caller that has just opened a session, which needs a quorum.
    pub(crate) fn as_reported(config: Option<&EnsembleConfig>, servers: &[Server]) -> Health {
        let (availability, summary) = match config {
            Some(config) => of_members(config, servers),
            None => of_named(servers),
        };
        let Some(situation) = Situation::of(config, servers) else {
            return Health { availability, summary };
        };
        let (availability, summary) = match situation.kind {
            Kind::EmptyMembers => (availability, format!("{} {summary}", situation.summary)),
            Kind::LostMajority => (Availability::NotServing, situation.summary),
            // The members that the leader has lost may have a quorum of their own.
            Kind::CutOffLeader if !any_serves(servers) => {
                (Availability::Unknown, situation.summary)
            }
            _ => (availability, situation.summary),
        };
        Health { availability, summary }
    }
}

/// Whether a server is standalone or reports a quorum. The members of an epoch do not count if its
/// leader reports that it is cut off.
pub(crate) fn any_serves(servers: &[Server]) -> bool {
    let cut_off = servers.iter().filter(|server| server.reported().cut_off_ms.is_some());
    let ended: Vec<_> = cut_off.map(Server::epoch).collect();
    servers.iter().any(|server| server.is_working() && !ended.contains(&server.epoch()))
}

/// Returns one line for each of `servers` that is not serving or could not be asked, with the
/// reason.
pub fn reasons(servers: &[Server]) -> Vec<String> {
    let line = |server: &Server| Some(why_unavailable(server, servers)?.to_string());
    servers.iter().filter_map(line).collect()
}

fn of_members(config: &EnsembleConfig, servers: &[Server]) -> (Availability, String) {
    let up = voters_in(config, servers, &[State::Serving]);
    let unknown = voters_in(config, servers, &[State::Unknown]);
    let count = format!("{} of {} participants", up.len(), config.voters().count());
    let witness = servers.iter().find(|server| State::of(server) == State::Serving);
    if !config.is_quorum(|id| up.contains(&id) || unknown.contains(&id)) {
        return match witness {
            None => (
                Availability::NotServing,
                format!("{count} serve: there is no quorum, and clients cannot write."),
            ),
            // A leader notices only after syncLimit ticks that its followers have vanished.
            Some(witness) => (
                Availability::Unknown,
                format!(
                    "Only {count} are confirmed to serve, but {} still reports a quorum. Run \
                     the command again, with all members in --connect.",
                    witness.name()
                ),
            ),
        };
    }
    if unknown.is_empty() {
        return (
            Availability::Serving,
            format!("{count} serve{}.", tolerance::describe(config, servers, &up)),
        );
    }
    let unknown = server_list(&unknown);
    match witness {
        Some(_) => (
            Availability::Serving,
            format!(
                "The ensemble has a quorum. {count} are confirmed to serve; the state of \
                 {unknown} is unknown."
            ),
        ),
        None => (
            Availability::Unknown,
            format!("The state of the ensemble is unknown, because {unknown} could not be asked."),
        ),
    }
}

/// Says why a reported quorum may be gone. A member keeps reporting its quorum for several seconds
/// after its leader or most of its peers have frozen.
fn doubt(config: &EnsembleConfig, servers: &[Server]) -> Option<String> {
    let member = |id| servers.iter().find(|server| server.id == Some(id));
    let why = |id| member(id)?.unreachable.as_ref();
    let times_out = |id| matches!(why(id), Some(Unreachable::Timeout(_)));
    if !config.is_quorum(|id| !times_out(id) && why(id) != Some(&Unreachable::Refused)) {
        return Some(format!(
            "A member still reports a quorum, but too few answer to confirm it: the state of {} is \
             unknown. That happens if members are frozen, or cannot be reached from this host.",
            server_list(&voters_in(config, servers, &[State::Unknown]))
        ));
    }
    if servers.iter().any(Server::leads) {
        return None;
    }
    // Apache ZooKeeper does not name its leader, which must then be one of the silent members.
    let named = servers.iter().filter(|it| it.serves()).find_map(|it| it.reported().leader);
    let candidates =
        named.map_or_else(|| voters_in(config, servers, &[State::Unknown]), |id| vec![id]);
    (!candidates.is_empty() && candidates.into_iter().all(times_out)).then(|| {
        "The followers still report a quorum, but their leader does not answer. It is frozen, so \
         that writes wait for an election, or it cannot be reached from this host."
            .to_owned()
    })
}

fn of_named(servers: &[Server]) -> (Availability, String) {
    let count = |state| servers.iter().filter(|server| State::of(server) == state).count();
    let (running, down, unknown) =
        (count(State::NotServing), count(State::Down), count(State::Unknown));
    if count(State::Serving) > 0 {
        let summary = match servers.iter().any(|server| server.mode() == Some(Mode::Standalone)) {
            true => "This is a standalone server: no other server takes over if it fails.",
            false if unknown > 0 && !servers.iter().any(Server::leads) => {
                "A member reports a quorum, but no leader has answered. The member list could not \
                 be read, so only the servers in --connect are shown."
            }
            false => {
                "The ensemble has a quorum. Its member list could not be read, so only the \
                      servers in --connect are shown."
            }
        };
        return (Availability::Serving, summary.to_owned());
    }
    if running + down == 0 {
        let summary = "The state is unknown, because no server could be asked. The servers may \
                       be healthy.";
        return (Availability::Unknown, summary.to_owned());
    }
    let read_only = servers.iter().filter(|server| server.mode() == Some(Mode::ReadOnly)).count();
    let parts = [
        (running.saturating_sub(read_only), "running but not serving"),
        (read_only, "read-only"),
        (down, "down"),
        (unknown, "unknown"),
    ];
    let parts = parts.iter().filter(|(count, _)| *count > 0);
    let parts: Vec<_> = parts.map(|(count, state)| format!("{count} {state}")).collect();
    let found = format!(
        "No serving server was found among the {} in --connect: {}.",
        plain_count(servers.len(), "server"),
        parts.join(", ")
    );
    match (unknown, servers.len()) {
        (1.., _) => (
            Availability::Unknown,
            format!("{found} Those that could not be asked may be serving."),
        ),
        (0, 1) => (
            Availability::NotServing,
            format!(
                "{} is {}. If it is a member of an ensemble, the other members may still be \
                 serving: name them all in --connect.",
                servers[0].address.as_ref().map_or_else(|| servers[0].name(), ToString::to_string),
                match (down, read_only) {
                    (1, _) => "down",
                    (_, 1) => "read-only",
                    _ => "running but not serving",
                }
            ),
        ),
        (0, _) => (
            Availability::NotServing,
            format!("{found} If these are all the members, the ensemble has lost its quorum."),
        ),
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use oxkeeper_client::HostPort;

    use super::*;
    use oxkeeper_api::report::Report;

    /// One server for each letter: Leader, Serving, Observing, Not serving, Down, Timeout, or ? for
    /// no address.
    fn servers(letters: &str) -> Vec<Server> {
        let server = |(id, letter)| {
            let mut server = Server { id: Some(id), ..Server::default() };
            server.address = (letter != '?').then(|| HostPort { host: "zk".into(), port: 2181 });
            match letter {
                'S' => server.summary.mode = Some(Mode::Follower),
                'L' => server.summary.mode = Some(Mode::Leader),
                'O' => server.summary.mode = Some(Mode::Observer),
                'D' => server.unreachable = Some(Unreachable::Refused),
                'T' => server.unreachable = Some(Unreachable::Timeout(Duration::from_secs(2))),
                _ => {}
            }
            server
        };
        (1..).zip(letters.chars()).map(server).collect()
    }

    fn config(size: usize) -> EnsembleConfig {
        let lines: String = (1..=size).map(|id| format!("server.{id}=zk{id}:1:2\n")).collect();
        EnsembleConfig::parse(&lines).unwrap()
    }

    #[test]
    fn members_that_cannot_be_asked_are_never_a_lost_quorum() {
        use Availability::{NotServing, Serving, Unknown};
        for (letters, availability, part) in [
            ("SSS", Serving, "3 of 3 participants serve: a quorum can spare any one, but"),
            ("SSSSS", Serving, "a quorum can spare any two, but"),
            ("SSD", Serving, "if one more fails"),
            ("STT", Unknown, "too few answer to confirm it"),
            ("SST", Unknown, "their leader does not answer"),
            ("LST", Serving, "the state of server 3 is unknown"),
            ("S??", Serving, "has a quorum"),
            ("SDT", Unknown, "too few answer to confirm it"),
            ("SDD", Unknown, "server 1 still reports a quorum"),
            ("LSO", Serving, "2 of 3 participants serve: if one more fails"),
            ("LDO", Unknown, "Only 1 of 3 participants"),
            ("NTT", Unknown, "could not be asked"),
            ("NDT", NotServing, "no quorum"),
            ("NDD", NotServing, "no quorum"),
        ] {
            let health = Health::of(Some(&config(letters.len())), &servers(letters));
            assert_eq!(health.availability, availability, "{letters}");
            assert!(health.summary.contains(part), "{letters}: {health:?}");
            assert_eq!(health.summary.contains("no quorum"), availability == NotServing);
        }
    }

    #[test]
    fn without_a_member_list_only_the_named_servers_are_judged() {
        use Availability::{NotServing, Serving, Unknown};
        for (letters, availability, part) in [
            ("S", Serving, "member list could not be read"),
            ("TT", Unknown, "no server could be asked"),
            ("NTT", Unknown, "1 running but not serving, 2 unknown"),
            ("D", NotServing, "the other members may still be serving"),
            ("NDD", NotServing, "If these are all the members"),
        ] {
            let health = Health::of(None, &servers(letters));
            assert_eq!(health.availability, availability, "{letters}");
            assert!(health.summary.contains(part), "{letters}: {health:?}");
        }
    }

    #[test]
    fn a_leader_that_takes_no_clients_counts_towards_the_quorum() {
        let mut servers = servers("SSN");
        servers[2].report = Some(Report { in_quorum: true, ..Report::default() });
        assert!(Health::of(Some(&config(3)), &servers).summary.starts_with("3 of 3"));
    }
}
